//! Decisions by policy: the constitution's clauses, and receipts of the runners that they name.

use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, DecisionBasis, Event};
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// A world in which the policy decides a landing if the runner's receipt says that gate `unit`
/// passed.
fn world_with_clause() -> World {
    let mut world = World::new();
    let change = world.amendment(|c| c.set_policy_clauses(vec![landing_clause()]));
    world.make_change(change);
    world
}

#[test]
fn m1_l16_a_policy_decides_by_its_clauses_and_says_policy_ratified() {
    let mut world = world_with_clause();
    let passed = gate_receipt(&world, 1, |_| {}, RUNNER);
    let digest = freeze_with_evidence(&mut world, &[&passed]);
    assert_eq!(world.intent(digest).required_authority_variant, AuthorityVariant::Policy);
    let command = policy_authorization(&mut world, digest, vec![passed]);
    let Acceptance::Authorized(capability) = world.ok(command) else {
        panic!("the intent must be decided");
    };
    let Some(Event::Authorized { authorization: body }) = world.events.last() else {
        panic!("the last event must be the decision");
    };
    assert_eq!(body.decision.label, RatificationLabel::PolicyRatified);
    let DecisionBasis::Policy { decision, .. } = &body.basis else {
        panic!("{:?}", body.basis);
    };
    assert_eq!(decision.matched_clauses, [id("unit-tested")]);
    world.ok(RawCommand::Prepare { intent_digest: digest, capability_id: capability });
}

#[test]
fn a_policy_counts_only_frozen_receipts_of_the_clauses_gates_and_runners() {
    let mut world = world_with_clause();
    let passed = gate_receipt(&world, 1, |_| {}, RUNNER);
    let stranger = gate_receipt(&world, 1, |_| {}, AGENT);
    let other_gate = gate_receipt(&world, 1, |r| r.gate_id = id("lint"), RUNNER);
    let other_commit = gate_receipt(&world, 2, |_| {}, RUNNER);
    let failed = gate_receipt(&world, 1, |r| r.verdict_and_findings.exit_code = Some(1), RUNNER);
    let all_receipts = [&passed, &stranger, &other_gate, &other_commit, &failed];
    let digest = freeze_with_evidence(&mut world, &all_receipts);
    let mut refused = |receipts: Vec<Envelope>| {
        let command = policy_authorization(&mut world, digest, receipts);
        world.refused(command)
    };
    assert_eq!(refused(Vec::new()), Refusal::InsufficientQuorum);
    assert_eq!(refused(vec![stranger]), Refusal::InsufficientQuorum);
    assert_eq!(refused(vec![other_gate]), Refusal::InsufficientQuorum);
    assert_eq!(refused(vec![other_commit]), Refusal::CandidateMismatch);
    assert_eq!(refused(vec![failed]), Refusal::CandidateMismatch);
    assert_eq!(refused(vec![passed.clone(), passed.clone()]), Refusal::CandidateMismatch);
    let not_in_evidence = gate_receipt(&world, 1, |r| r.receipt_id = other_digest(), RUNNER);
    let command = policy_authorization(&mut world, digest, vec![not_in_evidence]);
    assert_eq!(world.refused(command), Refusal::CandidateMismatch, "the receipt must be in the frozen evidence");
    let command = policy_authorization(&mut world, digest, vec![passed]);
    world.ok(command);
}

fn other_digest() -> Digest {
    digest("another")
}

#[test]
fn a_policy_decides_nothing_that_its_clauses_do_not_name() {
    let mut world = World::new();
    let digest = world.freeze_landing(MAIN, NO_COMMIT, 1);
    let command = policy_authorization(&mut world, digest, Vec::new());
    assert_eq!(world.refused(command), Refusal::WrongVariant);
}

/// A policy decides only with a grant. Without one a person decides.
#[test]
fn m1_i13_a_policy_decides_nothing_for_an_intent_that_lost_its_grant() {
    let mut world = world_with_clause();
    let passed = gate_passed(&world);
    let digest = freeze_with_evidence(&mut world, &[&passed]);
    let command = policy_authorization(&mut world, digest, vec![passed]);
    let live = world.state.authority.intents.get_mut(&digest);
    live.expect("the intent must be live").intent.applicable_grant_id = None;
    assert_eq!(world.refused(command), Refusal::Unauthorized);
}

#[test]
fn a_receipt_of_another_organism_or_organism_epoch_decides_nothing() {
    let mut world = world_with_clause();
    let scope = world.scope();
    let passed = gate_passed(&world);
    let record = GateReceipt::from_canonical(&passed.body.0).expect("the receipt must decode");
    let elsewhere = SignatureScope { organism_id: OrganismId(digest("elsewhere")), ..scope };
    let earlier_epoch = SignatureScope { organism_epoch: scope.organism_epoch - 1, ..scope };
    for scope in [elsewhere, earlier_epoch] {
        let foreign = Envelope::sign(scope, &key(RUNNER), &record);
        let digest = freeze_with_evidence(&mut world, &[&foreign]);
        let command = policy_authorization(&mut world, digest, vec![foreign]);
        assert_eq!(world.refused(command), Refusal::WrongOrganism);
    }
}
