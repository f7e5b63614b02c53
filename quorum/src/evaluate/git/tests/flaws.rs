//! The evaluator `git` on histories with objects that git no longer writes.

use redlatch_fakes::git::flawed_commit;

use super::*;

#[tokio::test]
async fn judges_a_change_on_a_history_with_harmless_flaws() {
    let world = World::new();
    let judge = async |folder: &str| {
        let old = flawed_commit(&world.source(), folder);
        let new = world.commit(&[("b", b"new")], &[&old]);
        world.offer(&new);
        world.judge(&old, &new).await
    };
    assert_eq!(judge("src").await.expect("fetched").objections, [""; 0]);
    // The mode `040000` is still a folder, so the rules see the file that the change deletes.
    let objections = judge("ci").await.expect("fetched").objections.join("; ");
    assert!(objections.contains("ci/a"), "{objections}");
}

#[tokio::test]
async fn fetches_no_history_with_a_harmful_flaw() {
    let world = World::new();
    let first = flawed_commit(&world.source(), ".git");
    let old = world.commit(&[("a", b"one")], &[&first]);
    let new = world.commit(&[("a", b"two")], &[&old]);
    world.offer(&new);
    let fault = world.judge(&old, &new).await.expect_err("refused");
    assert!(fault.starts_with("git fetch failed"), "{fault}");
}
