//! Tests that a proposer cannot hide declined work from the journal: the gate compares the listed contents.

use redlatch_kit::{NO_COMMIT, bob};
use redlatch_types::Bytes;
use redlatch_types::command::RawCommand;
use redlatch_types::records::{ActionPayload, ActionProposal, LandingContents};

use crate::bench::Bench;

#[tokio::test(flavor = "multi_thread")]
async fn refuses_a_landing_that_brings_more_than_it_lists() {
    let bench = Bench::new().await;
    let [a, b, c] = bench.first_commits();
    bench.cluster.world(|world| {
        let without_grant = ActionProposal {
            applicable_grant_id: None,
            asks_persons: Some(true),
            ..world.proposal("agent", "refs/heads/declined", NO_COMMIT, 9)
        };
        let intent = world.freeze_as("alice", &without_grant).unwrap();
        let challenge = world.challenge(intent, &bob());
        let decline = world.decline(challenge, &mut bob(), "no");
        world.ok(RawCommand::RecordDecline(Box::new(decline)));
    });
    let id = |name: &str| Bytes(hex::decode(bench.git(&["rev-parse", name]).ok().trim()).unwrap());
    let tree = |commit: &str| id(&format!("{commit}^{{tree}}"));
    // Each branch is new, so the gate compares with the default branch.
    let land = |reference: &str, tree: Bytes, ancestors: Vec<Bytes>| {
        let mut shared = bench.cluster.lock();
        let mut proposal = shared.world.proposal("agent", reference, NO_COMMIT, 1);
        if let ActionPayload::Land(land) = &mut proposal.payload {
            land.new = id(c);
        }
        proposal.contents = Some(Box::new(LandingContents::new(tree, Some(ancestors))));
        let intent = shared.world.freeze_as("agent", &proposal).unwrap();
        shared.world.commit(intent);
        drop(shared);
        bench.land(intent, c, reference)
    };
    bench.bare(&["symbolic-ref", "HEAD", "refs/heads/main"]).ok();
    land("refs/heads/x", tree(a), vec![id(b), tree(b)]).refused("contents_mismatch");
    land("refs/heads/y", tree(c), Vec::new()).refused("contents_mismatch");
    land("refs/heads/z", tree(c), vec![id(b), tree(b)]).ok();
}
