//! Tests what a verifier has before a ballot: prefetches, and objects that it has checked.

use super::*;

/// A source with a commit and its child, which is not offered yet.
fn landing() -> (World, String, String) {
    let world = World::new();
    world.record_starts();
    let old = world.commit(&[("a", b"one")], &[]);
    let new = world.commit(&[("a", b"two")], &[&old]);
    (world, old, new)
}

#[tokio::test]
async fn a_ballot_starts_no_process_after_an_early_fetch() {
    let (world, old, new) = landing();
    world.offer(&new);
    attach(&world, b"one");
    let (quarantine, evidence) = (world.quarantine(), [Digest::of(b"one")]);
    for _ in 0..2 {
        quarantine.prefetch(&hex::decode(&new).expect("hex"), &evidence).await.expect("fetched");
    }
    assert_eq!(world.starts(), ["init", "cat-file", "fetch"]);
    let landing = LandingRefs { candidate: &object_id(&new), evidence: &evidence };
    assert_eq!(quarantine.evidence(landing, &evidence[0]).await.expect("known"), b"one");
    expect_approval(&evaluator(quarantine, Symlinks::Reject), &old, &new).await;
    assert_eq!(world.starts().len(), 3);
}

#[tokio::test]
async fn a_failed_or_stalled_early_fetch_decides_nothing() {
    let (world, old, new) = landing();
    let quarantine = world.quarantine();
    let evaluator = evaluator(Arc::clone(&quarantine), Symlinks::Reject);
    quarantine.prefetch(&hex::decode(&new).expect("hex"), &[]).await.expect_err("not offered");
    judge_by(&evaluator, &old, &new).await.expect_err("not offered");
    world.offer(&new);
    expect_approval(&evaluator, &old, &new).await;

    let _stalled = quarantine.running_prefetch.lock().await;
    let next = world.commit(&[("a", b"three")], &[&new]);
    world.offer(&next);
    expect_approval(&evaluator, &new, &next).await;
}

#[tokio::test]
async fn a_ballot_does_not_wait_for_a_hint_with_other_refs() {
    let (world, old, new) = landing();
    world.offer(&new);
    let quarantine = world.quarantine();
    quarantine.prefetch(&hex::decode(&new).expect("hex"), &[Digest::of(b"other")]).await.expect_err("not attached");
    let _stalled = quarantine.running_prefetch.lock().await;
    expect_approval(&evaluator(Arc::clone(&quarantine), Symlinks::Reject), &old, &new).await;
}

#[tokio::test]
async fn the_first_fetch_goes_on_after_its_ballot() {
    cancel_first_fetch(false).await;
}

#[tokio::test]
async fn the_first_fetch_goes_on_after_its_hint() {
    cancel_first_fetch(true).await;
}

/// Cancels the ballot or the prefetch that has started the first fetch, and expects that the fetch still brings the
/// commit.
async fn cancel_first_fetch(is_hint: bool) {
    let (world, old, new) = landing();
    world.offer(&new);
    let quarantine = world.quarantine();
    let evaluator = evaluator(Arc::clone(&quarantine), Symlinks::Reject);
    let hold = world.programs().join("hold");
    std::fs::write(&hold, "").expect("written");
    let is_fetching = || std::fs::read_to_string(world.programs().join("starts")).is_ok_and(|it| it.contains("fetch"));
    let mut caller = Box::pin(async {
        if is_hint {
            quarantine.prefetch(&hex::decode(&new).expect("hex"), &[]).await
        } else {
            judge_by(&evaluator, &old, &new).await.map(drop).map_err(|it| it.to_string())
        }
    });
    while !is_fetching() {
        assert!(futures::poll!(&mut caller).is_pending());
        tokio::task::yield_now().await;
    }
    drop(caller);
    std::fs::remove_file(hold).expect("removed");
    drop(quarantine.first_fetch.lock().await);
    world.git(&["update-ref", "-d", &format!("refs/redlatch/candidate/{new}")], b"");
    expect_approval(&evaluator, &old, &new).await;
}

#[tokio::test]
async fn a_checked_object_keeps_its_kind_and_its_limit() {
    let (world, _, new) = landing();
    world.offer(&new);
    let (quarantine, id) = (world.quarantine(), object_id(&new));
    for (kind, max) in [("blob", 1_000), ("commit", 1)] {
        let mut objects =
            quarantine.candidate_reader(LandingRefs { candidate: &id, evidence: &[] }).await.expect("fetched");
        let content = objects.read("commit", &id, 1_000).await.expect("read");
        assert_eq!(objects.read("commit", &id, 1_000).now_or_never().and_then(Result::ok), Some(content));
        assert!(objects.read(kind, &id, max).await.is_err());
    }
}
