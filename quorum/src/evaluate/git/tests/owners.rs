//! Tests that a proposer cannot hide an owned path: each verifier finds the owners again.

use std::time::Duration;

use redlatch_service::diagnostics::Registry;
use redlatch_types::records::{IntentNote, OwnedTarget, OwnerRule, Owners, PathRules, VoteVerdict};

use super::*;
use crate::evaluate::EvaluatorSet;
use crate::metrics::VerifierMetrics;

fn rule(pattern: &str, person: &str) -> OwnerRule {
    let owners = Owners::new(1, [person.parse().expect("a name")]);
    OwnerRule { realm: "repo".parse().expect("a name"), owned: OwnedTarget::Paths(Text::lossy(pattern)), owners }
}

#[tokio::test]
async fn neither_votes_for_nor_confirms_a_landing_that_lacks_an_owner() {
    let world = World::new();
    let quarantine = world.quarantine();
    let by_rules: Arc<dyn Evaluator> = Arc::new(evaluator(Arc::clone(&quarantine), Symlinks::Reject));
    let evaluator_set = EvaluatorSet::new(vec![by_rules], Duration::from_secs(600))
        .with_request_evaluator(Arc::new(RequestEvaluator(quarantine)));
    let metrics = VerifierMetrics::new(&Registry::new(), evaluator_set.names());
    let verifier = "va".parse().expect("a name");
    let pay = rule("/pay", "anna");
    let old = world.commit(&[("pay", b"one")], &[]);
    let beside = world.commit(&[("pay", b"one"), ("a", b"two")], &[&old]);
    let moved = world.commit(&[("a", b"one")], &[&old]);
    let executable = world.commit_raw(&[("100755", b"pay", b"one")], &old);
    for (old, new, names_anna, expected) in [
        (old.as_str(), &beside, false, VoteVerdict::Approve),
        (old.as_str(), &moved, false, VoteVerdict::Reject),
        (old.as_str(), &moved, true, VoteVerdict::Approve),
        (old.as_str(), &executable, false, VoteVerdict::Reject),
        ("", &beside, true, VoteVerdict::Reject),
    ] {
        world.offer(new);
        let [old, new] = [old, new.as_str()].map(|it| hex::decode(it).expect("hex"));
        let mut case = changed_case(&old, &new, Vec::new(), |it, _| {
            it.set_notes(
                Vec::from_iter(names_anna.then(|| IntentNote::Owners(pay.clone()))),
                redlatch_types::limits::LATEST_LEVEL,
            );
        });
        case.path_rules = PathRules::new([pay.clone(), rule("/web/", "ben")]);
        assert_eq!(evaluator_set.confirm(&case, &verifier).await.expect("looked").verdict(), expected);
        let vote = evaluator_set.evaluate(&Arc::new(case), &verifier, &metrics).await.expect("a vote");
        assert_eq!(vote.findings.verdict(), expected);
    }
}
