//! Boots of verifiers: each boot has a number that grows. A verifier whose disk was restored to an
//! earlier state repeats a number, and the journal refuses its claim.
//!
//! A test is `pub(super)` if `planted.rs` runs it again with a planted bug, to prove that it fails
//! then.

use redlatch_types::event::Acceptance;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

const FIRST_VERIFIER_KEY: u8 = VERIFIERS[0].1;

/// Moves state time by one second.
fn tick_one_second(world: &mut World) {
    world.tick(world.now() + 1_000);
}

#[test]
pub(super) fn refuses_a_boot_number_that_was_counted_before() {
    let mut world = World::new();
    for (generation, boot) in [(1, "first"), (2, "second"), (5, "fifth")] {
        let claim = world.boot(FIRST_VERIFIER_KEY, generation, boot);
        assert_eq!(world.ok(claim), Acceptance::BootCounted { boot: generation });
        tick_one_second(&mut world);
    }
    for (generation, boot) in [(0, "none"), (2, "second"), (4, "skipped"), (5, "a copy")] {
        let claim = world.boot(FIRST_VERIFIER_KEY, generation, boot);
        assert_eq!(world.refused(claim), Refusal::RolledBack, "{boot}");
    }
}

#[test]
fn a_repeated_boot_claim_is_accepted_without_a_new_leaf() {
    let mut world = World::new();
    let claim = world.boot(FIRST_VERIFIER_KEY, 3, "third");
    let first = world.ok(claim.clone());
    let leaves = world.leaves.len();
    assert_eq!(world.ok(claim.clone()), first);
    assert_eq!(world.leaves.len(), leaves);
    tick_one_second(&mut world);
    assert_eq!(world.ok(claim), first);
}

#[test]
fn accepts_one_boot_for_each_verifier_and_tick() {
    let mut world = World::new();
    let (first, second) = (world.boot(FIRST_VERIFIER_KEY, 1, "1"), world.boot(FIRST_VERIFIER_KEY, 2, "2"));
    world.ok(first);
    assert_eq!(world.refused(second.clone()), Refusal::TooEarly);
    tick_one_second(&mut world);
    world.ok(second);
}

#[test]
fn refuses_boots_of_other_parties() {
    let mut world = World::new();
    // Another verifier, a node and the sentinel sign a claim in the name of the first verifier.
    for signer in [VERIFIERS[1].1, node_key(1), SENTINEL] {
        let claim = world.boot(signer, 1, "first");
        assert_eq!(world.refused(claim), Refusal::Unauthorized);
    }
}

#[test]
fn a_replaced_verifier_starts_its_boot_count_again() {
    let mut world = World::new();
    let old = world.boot(FIRST_VERIFIER_KEY, 9, "ninth");
    world.ok(old.clone());
    let mut verifiers = world.governance().roster.verifiers;
    let new_key = 27;
    verifiers[0].vote_key = key(new_key).public_key();
    world.make_change(ActionPayload::VerifierSetChange(verifiers));
    assert_eq!(world.refused(old), Refusal::Unauthorized);
    let new = world.boot(new_key, 1, "first");
    assert_eq!(world.ok(new), Acceptance::BootCounted { boot: 1 });
    let counted_keys: Vec<_> = world.state.authority.boots.keys().copied().collect();
    assert_eq!(counted_keys, [key(new_key).public_key()]);
}
