//! Only a head that a protected ref has reached counts, and only until a stop undoes it.

use redlatch_journal::evidence::MissingEvidence;
use redlatch_types::limits::{LATEST_LEVEL, SCOPE_LEVEL};
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// The check `unit` covers these branches too.
const SCRATCH: &str = "refs/heads/main-scratch";
const NEW: &str = "refs/heads/main-new";

fn branch(reference: &str) -> GitRef {
    GitRef { repository: id("repo"), reference: Text::lossy(reference) }
}

fn protect(world: &mut World, prefixes: &[&str]) {
    let protection = RefProtection {
        repository: id("repo"),
        ref_prefixes: prefixes.iter().map(|it| Text::lossy(it)).collect(),
        allows_submodules: false,
    };
    world.make_change(world.amendment(|it| it.protections = vec![protection]));
}

fn land_checked(world: &mut World, reference: &str, old: u8, new: u8) {
    let proposal = world.checked(world.proposal("agent", reference, old, new), |_| {});
    let intent = world.freeze_as("agent", &proposal).unwrap();
    world.finish_landing(intent);
}

/// Whether the journal accepts commit 1 of [`SCRATCH`] as the base of a new branch.
fn is_base(world: &mut World) -> bool {
    let mut proposal = world.proposal("agent", NEW, NO_COMMIT, 2);
    proposal.base = Some(BaseBranch { reference: Text::lossy(SCRATCH), head: Bytes(vec![1; 20]) });
    let request = world.request_check(&proposal);
    world.apply(request).reply.is_ok()
}

#[test]
pub(super) fn a_free_branch_has_no_head_and_is_no_base() {
    let mut world = World::with_check();
    protect(&mut world, &[NEW]);
    land_checked(&mut world, SCRATCH, NO_COMMIT, 1);
    assert!(!is_base(&mut world));
    land_checked(&mut world, SCRATCH, 7, 1);
    assert_eq!(world.state.authority.tip_of(&branch(SCRATCH)), None);

    protect(&mut world, &[NEW, SCRATCH]);
    assert!(!is_base(&mut world), "the branch has reached its head while it was free");
    land_checked(&mut world, SCRATCH, 8, 1);
    assert!(is_base(&mut world));
    protect(&mut world, &[NEW]);
    assert!(!is_base(&mut world));
}

#[test]
fn the_raise_to_level_10_forgets_the_head_of_a_free_branch() {
    let mut world = World::with_check_at(SCOPE_LEVEL - 1);
    protect(&mut world, &[NEW]);
    land_checked(&mut world, SCRATCH, NO_COMMIT, 1);
    assert!(is_base(&mut world), "level 9 keeps its rule");
    world.raise_level(LATEST_LEVEL);
    assert!(!is_base(&mut world));
}

fn manifest_of(commit: u8) -> CandidateManifest {
    CandidateManifest { commit: Bytes(vec![commit; 20]), ..release_manifest() }
}

fn draft(world: &mut World, commit: u8) -> Result<(), Refusal> {
    let number = world.state.authority.missions.as_ref().map_or(0, |it| it.last.0) + 1;
    let brief = MissionAct::New(Box::new(manifest_of(commit).brief(id("agent"), None)));
    let command = world.act_command(AGENT, "agent", MissionNumber(number), brief);
    world.apply(command).reply.map(drop)
}

fn land(world: &mut World, old: u8, new: u8) -> IntentDigest {
    let proposal = ActionProposal {
        applicable_grant_id: None,
        asks_persons: Some(true),
        ..world.proposal("other", MAIN, old, new)
    };
    let intent = world.freeze_as("agent", &proposal).unwrap();
    world.finish_approved(intent)
}

/// Commit 3 lands on commit 1, and a release of `released` passes. A stop undoes the landing, and persons reset it.
fn after_rollback(released: u8) -> World {
    let mut world = World::with_measurers();
    let landing = land(&mut world, 1, 3);
    world.open_release(&manifest_of(released));
    world.pass_release();
    let latch = world.latch(Outbox::new().red_with_rollback(&world, &RedScope::Intent(landing), landing));
    world.stop(latch);
    let order = world.state.authority.rollbacks.values().next().unwrap().order.clone();
    assert_eq!(draft(&mut world, 2), Err(Refusal::UnlandableCandidate), "the rollback is not done");
    world.ok(world.rollback_report(&order, OutcomeKind::Done, &order.old, GATE));
    world.make_change(reset(&[1]));
    world
}

#[test]
pub(super) fn a_rollback_voids_the_open_release_and_later_ones_of_its_commit() {
    // The landing may also have brought commit 2.
    for released in [2, 3] {
        let mut world = after_rollback(released);
        assert_eq!(world.open_candidate().check_passed(), Err(MissingEvidence::Undone));
        assert_eq!(world.freeze_release(ReleaseChannel::Canary), Err(Refusal::UnlandableCandidate));
        assert!(redlatch_journal::replay::decide_again(&world.leaves).is_ok());
    }
    let mut world = after_rollback(1);
    world.promote_release(ReleaseChannel::Canary);
    assert_eq!(draft(&mut world, 3), Err(Refusal::UnlandableCandidate));
    land(&mut world, 1, 3);
    assert_eq!(draft(&mut world, 3), Ok(()));
}

#[test]
fn nothing_is_released_from_a_free_branch() {
    let mut world = World::with_measurers();
    world.open_release(&manifest_of(1));
    world.pass_release();
    protect(&mut world, &["refs/heads/release/"]);
    assert_eq!(world.freeze_release(ReleaseChannel::Canary), Err(Refusal::UnlandableCandidate));
    assert_eq!(draft(&mut world, 1), Err(Refusal::UnlandableCandidate));
}
