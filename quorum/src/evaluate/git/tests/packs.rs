//! Tests what a verifier does with a git gate's pack.

use redlatch_link::candidate_pack::{PackStatement, SignedPack};
use redlatch_proto::v1;

use super::*;

/// A verifier that has fetched the returned commit, and has started three processes.
async fn verifier_with_base() -> (World, Arc<Quarantine>, String) {
    let world = World::new();
    world.record_starts();
    let base = world.commit(&[("a", b"one")], &[]);
    world.offer(&base);
    let quarantine = world.quarantine();
    quarantine.prefetch(&hex::decode(&base).expect("hex"), &[]).await.expect("fetched");
    (world, quarantine, base)
}

/// A git pack of a commit, without the objects of `base`.
fn objects_above(world: &World, base: &str, commit: &str) -> Vec<u8> {
    let name = world.git(&["pack-objects", "--revs", "-q", "sent"], format!("{commit}\n^{base}\n").as_bytes());
    std::fs::read(world.source().join(format!("sent-{name}.pack"))).expect("a pack")
}

fn signed(commit: &str, objects: Vec<u8>, evidence: &[&[u8]]) -> SignedPack {
    let statement = PackStatement {
        repository: "repo".parse().expect("a name"),
        candidates: vec![Bytes(hex::decode(commit).expect("hex"))],
        objects: Digest::of(&objects),
        evidence: evidence.iter().map(|it| Digest::of(it)).collect(),
        made_at: 0,
    };
    let statement = Envelope::sign(scope(), &key(7), &statement).to_canonical();
    let evidence = evidence.iter().map(|it| it.to_vec()).collect();
    SignedPack::open(v1::CandidatePack { statement, objects, evidence }).expect("a valid pack")
}

fn pack_files(world: &World) -> usize {
    std::fs::read_dir(world.folder.path().join("quarantine/sha1.git/objects/pack")).expect("a folder").count()
}

#[tokio::test]
async fn a_pack_replaces_the_fetches_of_a_commit_and_of_its_receipt() {
    let (world, quarantine, old) = verifier_with_base().await;
    let new = world.commit(&[("a", b"two")], &[&old]);
    quarantine.receive(&signed(&new, objects_above(&world, &old, &new), &[])).await.expect("stored");
    quarantine.receive(&signed(&new, Vec::new(), &[b"receipt"])).await.expect("stored");

    let evidence = [Digest::of(b"receipt")];
    let landing = LandingRefs { candidate: &object_id(&new), evidence: &evidence };
    assert_eq!(quarantine.evidence(landing, &evidence[0]).await.expect("known"), b"receipt");
    expect_approval(&evaluator(quarantine, Symlinks::Reject), &old, &new).await;
    assert_eq!(world.starts()[3..], ["index-pack"]);
}

#[tokio::test]
async fn a_pack_without_its_commit_creates_no_ref() {
    let (world, quarantine, old) = verifier_with_base().await;
    let other = world.commit(&[("a", b"two")], &[&old]);
    let named = world.commit(&[("a", b"three")], &[&old]);
    quarantine.receive(&signed(&named, objects_above(&world, &old, &other), &[])).await.expect_err("not offered");
    assert!(!world.folder.path().join("quarantine/sha1.git/refs/redlatch/candidate").join(&named).exists());
}

#[tokio::test]
async fn an_incomplete_or_malformed_pack_leaves_nothing_and_causes_a_fetch() {
    let (world, quarantine, old) = verifier_with_base().await;
    let files = pack_files(&world);
    let parent = world.commit(&[("a", b"two")], &[&old]);
    let child = world.commit(&[("a", b"three")], &[&parent]);
    let malformed = world.commit_raw(&[("100644", b".git", b"x")], &old);
    let incomplete = signed(&child, objects_above(&world, &parent, &child), &[]);
    let others =
        [signed(&malformed, objects_above(&world, &old, &malformed), &[]), signed(&child, b"PACK".to_vec(), &[])];
    for pack in others.iter().chain([&incomplete]) {
        quarantine.receive(pack).await.expect_err("not offered");
        assert_eq!(pack_files(&world), files);
    }
    world.offer(&child);
    quarantine.receive(&incomplete).await.expect("fetched");
    let starts = world.starts().len();
    expect_approval(&evaluator(quarantine, Symlinks::Reject), &old, &child).await;
    assert_eq!(world.starts().len(), starts);
}

#[tokio::test]
async fn the_history_is_fetched_once_and_then_serves_the_first_pack() {
    let world = World::new();
    world.record_starts();
    let quarantine = world.quarantine();
    let fetches = || world.starts().iter().filter(|it| *it == "fetch").count();
    quarantine.fetch_history().await.expect("an empty repository");
    assert_eq!(fetches(), 0);
    let old = world.commit(&[("a", b"one")], &[]);
    world.git(&["update-ref", "HEAD", &old], b"");
    quarantine.fetch_history().await.expect("fetched");
    world.quarantine().fetch_history().await.expect("known after a restart");

    let new = world.commit(&[("a", b"two")], &[&old]);
    quarantine.receive(&signed(&new, objects_above(&world, &old, &new), &[])).await.expect("stored");
    let evaluator = evaluator(quarantine, Symlinks::Reject);
    expect_approval(&evaluator, &old, &new).await;
    assert_eq!(fetches(), 1);
    judge_by(&evaluator, "", &old).await.expect_err("the head is no candidate");
}
