//! Tests that a proposer cannot hide refused work from the journal: the evaluator lists the changed lines again.

use redlatch_link::rebuild::Rebuild;
use redlatch_types::records::{AuthorityVariant, ChangedLines, LandingContents, LandingMethod, RequestedLanding};

use super::*;

#[tokio::test]
async fn rejects_a_commit_that_changes_other_lines_than_its_proposal_lists() {
    let world = World::new();
    let old = world.commit(&[("a", b"one")], &[]);
    let new = world.commit(&[("a", b"one\nrefused")], &[&old]);
    world.offer(&new);
    let evaluator = evaluator(world.quarantine(), Symlinks::Reject);
    expect_approval(&evaluator, &old, &new).await;
    let [old, new] = [old, new].map(|it| Bytes(hex::decode(it).expect("hex")));
    let git = evaluator.quarantine.git(ObjectFormat::Sha1).await.expect("a clone");
    let actual = changed_lines::between(&git, &old, &new).await.expect("git runs");
    for (listed, objections) in [(actual.expect("few lines"), 0), (ChangedLines::default(), 1)] {
        let contents = LandingContents::new(new.clone(), Some(Vec::new()));
        let contents = Box::new(contents.with_lines(Some(&listed)));
        let case = changed_case(&old.0, &new.0, Vec::new(), |it, _| it.contents = Some(contents));
        assert_eq!(evaluator.evaluate(&case).await.expect("looked").objections.len(), objections);
    }
}

#[tokio::test]
async fn rejects_a_commit_that_restores_undone_work_unless_persons_decide() {
    let world = World::new();
    let root = world.commit(&[("a", b"a")], &[]);
    let bad = world.commit(&[("a", b"a"), ("bad", b"bad")], &[&root]);
    let head = world.commit(&[("a", b"a"), ("bad", b"bad"), ("child", b"child")], &[&bad]);
    let before = world.commit(&[("a", b"moved on")], &[&root]);
    let landed = world.commit(&[("a", b"moved on"), ("bad", b"bad")], &[&before]);
    let message = format!("Undo {landed}\n\nThe stop with latch 1 has ordered the files of {before}.");
    let revert = world.git(&["commit-tree", &format!("{before}^{{tree}}"), "-p", &landed, "-m", &message], b"");
    world.offer(&head);
    let [base, head, onto] = [root, head, revert].map(|it| Bytes(hex::decode(it).expect("hex")));
    let request = RequestedLanding {
        request_id: Digest::ZERO,
        method: LandingMethod::Rebase,
        base,
        head,
        requested_at: 1_800_000_000_000,
        pull_request: None,
        asker: None,
    };
    let evaluator = RequestEvaluator(world.quarantine());
    let mut source = evaluator.0.git(ObjectFormat::Sha1).await.expect("a clone");
    source.folder = world.source();
    let built = Rebuild::new(&source, &request, &onto).reapplying_undone().commit().await.expect("no conflict");
    world.offer(&hex::encode(&built.0));
    for (variant, expected) in [
        (AuthorityVariant::AgentQuorum, "the commit restores work that a stop has undone"),
        (AuthorityVariant::Human, ""),
    ] {
        let case = changed_case(&onto.0, &built.0, Vec::new(), |it, _| {
            it.required_authority_variant = variant;
            it.request = Some(Box::new(request.clone()));
        });
        assert_eq!(evaluator.evaluate(&case).await.expect("looked").objections.concat(), expected);
    }
}
