//! The evaluator `evidence` computes the blocks of a landing again.

use redlatch_kit::journal::unit_check;
use redlatch_types::records::{BlockReceipt, BlockScope, CheckRule, RepositoryBlock};

use super::*;

#[tokio::test]
async fn rejects_a_hidden_block_and_a_wrong_resolution_hash() {
    let world = World::new();
    let old = world.commit(&[("pay", b"1"), ("a", b"1")], &[]);
    let new = world.commit(&[("a", b"1")], &[&old]);
    world.offer(&new);
    let [from, to] = [&old, &new].map(|it| hex::decode(it).expect("hex"));
    let checks = [unit_check(), CheckRule { name: "audit".parse().expect("a name"), ..unit_check() }];
    let landing = land_case(&from, &to, Vec::new());
    let judge = async |path: &str, receipts: usize, lie: fn(&mut BlockScope)| {
        let block = RepositoryBlock {
            name: "pay".parse().expect("a name"),
            branch: landing.intent().payload.land().expect("a landing").resource.clone(),
            paths: vec![Text::lossy(path)],
            checks: checks[1..].to_vec(),
            boundary_version: 1,
            contract_version: 1,
            risk: None,
        };
        let mut scope = block.resolve(&["pay".to_owned()], "");
        lie(&mut scope);
        let evidence = checks[..receipts].iter().map(|check| {
            let checked = CheckReport {
                definition_digest: check.digest(),
                notes: None,
                base_commit: Bytes(from.clone()),
                is_redefined: false,
                traffic: None,
                old_tests: None,
                request_id: EventId(Digest::ZERO),
                blocks: vec![scope.clone()],
            };
            let file = receipt(&new, &key(7), |it| it.check = Some(checked));
            attach(&world, &file);
            Digest::of(&file)
        });
        let mut case = changed_case(&from, &to, evidence.collect(), |intent, _| {
            if scope.is_touched {
                intent.blocks = vec![BlockReceipt { scope, checks: Vec::new() }];
            }
        });
        case.checks = checks.clone().map(|it| (it, BTreeSet::from([key(7).public_key()]))).into();
        case.blocks = vec![block];
        let config = EvidenceConfig { constitution_runners: Some(true), ..EvidenceConfig::default() };
        let evaluator = config.evaluator(&world.quarantine(), super::scope().organism_id).expect("valid");
        evaluator.evaluate(&case).await.expect("looked").objections.join("; ")
    };
    assert_eq!(judge("pay", 2, |_| {}).await, "");
    assert_eq!(judge("elsewhere", 1, |_| {}).await, "");
    let hidden = judge("pay", 1, |it| it.is_touched = false).await;
    assert!(hidden.contains("files of block pay") && hidden.contains("audit has no passed"), "{hidden}");
    // The runner has signed the hash of no files, but the block has the file `a`.
    assert!(judge("a", 1, |_| {}).await.contains("resolution hashes"));
}
