//! Tests that a proposer cannot hide refused work from the journal: the evaluator lists the changed lines again.

use redlatch_types::records::{ChangedLinesV1, ContentsV1};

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
    for (listed, objections) in [(actual.expect("few lines"), 0), (ChangedLinesV1::default(), 1)] {
        let contents =
            ContentsV1 { tree: new.clone(), ancestors_optional: Some(Vec::new()), rebased_from_optional: None };
        let contents = Box::new(contents.with_lines(Some(&listed)));
        let case = changed_case(&old.0, &new.0, Vec::new(), |it, _| it.contents_optional = Some(contents));
        assert_eq!(evaluator.evaluate(&case).await.expect("looked").against.len(), objections);
    }
}
