//! The evidence rule for grants, modes and releases.
//!
//! A test is `pub(crate)` if `planted.rs` runs it again with a planted bug.

mod builds;
pub(super) mod cases;
mod drills;
mod founded;
mod gate_specs;
pub(super) mod grants;
mod ladder;
pub(super) mod measurements;
pub(super) mod modes;
pub(super) mod releases;
pub(super) mod reviewers;
pub(super) mod rule;
mod runner_builds;

use redlatch_journal::evidence::{EvidenceJob, MissingEvidence, Shortfall, TrackRecord};
use redlatch_journal::summary::summary;
use redlatch_types::command::RawCommand;
use redlatch_types::limits::*;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

const DAY_SECONDS: u64 = DAY_MS / 1_000;

/// Alters a record.
type Change<T> = fn(&mut T);

/// The agent is at A1, and its measured cases meet the spec.
fn measured() -> (World, Vec<IntentDigest>) {
    measured_at(LATEST_LEVEL)
}

fn measured_at(level: u64) -> (World, Vec<IntentDigest>) {
    let mut world = World::with_rule_at(level, |_| {});
    let cases = world.land_cases(1..=3);
    world.measure("agent");
    (world, cases)
}

/// The agent has just earned A3.
fn earned() -> (World, Vec<IntentDigest>) {
    earned_at(LATEST_LEVEL)
}

fn earned_at(level: u64) -> (World, Vec<IntentDigest>) {
    let (mut world, cases) = measured_at(level);
    for tier in [Tier::A2, Tier::A3] {
        world.make_change(world.promotion_to(tier));
    }
    (world, cases)
}

fn standing(world: &World, subject: &str) -> TrackRecord {
    let all = world.ledger().cases.track_records(&world.state.authority);
    all.into_iter().find(|it| it.subject == id(subject)).unwrap()
}

/// Cases, approvals and errors.
fn numbers(world: &World, subject: &str) -> [u64; 3] {
    let counts = standing(world, subject).counts;
    [counts.cases, counts.approvals, counts.errors]
}

fn demotions(world: &World) -> Vec<(SubjectId, u64)> {
    Vec::from_iter(world.ledger().cases.demotions(&world.state.authority))
}

fn jobs(world: &World, subject: &str) -> Vec<EvidenceJob> {
    world.state.authority.evidence_jobs(&world.governance().subjects[&id(subject)])
}

fn propose(world: &mut World, change: impl FnOnce(&World) -> ActionPayload) -> Result<IntentDigest, Refusal> {
    world.freeze_as("governor", &world.change(change(world)))
}

/// The evidence for whose lack the journal refuses a change.
#[track_caller]
fn missing(world: &mut World, change: impl FnOnce(&World) -> ActionPayload) -> MissingEvidence {
    let change = change(world);
    let missing = world.state.authority.evidence_for(&change, true).unwrap_err();
    assert_eq!(world.refused_change(change), missing.refusal());
    missing
}

fn no_measurement() -> MissingEvidence {
    MissingEvidence::Measurement(id("agent"))
}

fn more_cases(count: u64) -> MissingEvidence {
    MissingEvidence::Cases {
        subject: id("agent"),
        part: "land on repo:refs/heads/".to_owned(),
        shortfall: Shortfall::Cases(count),
    }
}

fn to_a2(world: &World) -> ActionPayload {
    world.promotion_to(Tier::A2)
}

fn restoration(world: &World, tier: Tier) -> ActionPayload {
    let grant = RestoredGrant { grant_id: world.grant("agent"), subject_id: id("agent"), tier };
    ActionPayload::GrantChange(Box::new(GrantPayload::Restore(RestorationPayload {
        grants: vec![grant],
        dataset_digest: digest("any file"),
        rollback_digest: digest("rollback"),
    })))
}

fn mode_at(mode: Mode, activates_at: u64) -> ActionPayload {
    ActionPayload::ModeActivate(ModePayload {
        mode,
        activates_at,
        gate_receipts_digest: digest("any file"),
        rollback_plan_digest: digest("rollback"),
    })
}

/// Replaces the agent's grant by a first one, after `change` has altered its terms.
fn regrant(world: &mut World, change: impl FnOnce(&mut AutonomyGrant)) {
    let first = world.promotion(|it| {
        (it.replaces, it.grant.max_tier) = (None, Tier::A1);
        change(&mut it.grant);
    });
    world.make_change(revoke(world, "agent"));
    world.make_change(first);
}

/// Latches the world's first RED, about one subject.
fn latch_subject(world: &mut World, subject: &str, verbs: &[NegativeVerb]) -> LatchNumber {
    let verbs = Vec::from_iter(verbs.iter().map(|it| it.number()));
    let verdict = Outbox::verdict(&RedScope::Subject(id(subject)), &verbs, None);
    let entry = Outbox::new().push(world.scope(), None, verdict.to_canonical());
    world.latch(RawCommand::LatchRed(vec![entry]))
}

fn stop_subject(world: &mut World, subject: &str, verbs: &[NegativeVerb]) {
    let latch = latch_subject(world, subject, verbs);
    world.stop(latch);
}

fn reset_all(world: &mut World) {
    world.pass_seconds(1);
    world.make_change(reset(&Vec::from_iter(world.state.authority.stops.keys().map(|it| it.0))));
}

fn withdraw(world: &mut World, intent_digest: IntentDigest) {
    let payload = Withdrawal { intent_digest, reason: Text::default() }.to_canonical();
    let record = world.envelope_record("agent", &payload);
    world.ok(RawCommand::Withdraw {
        envelope: Envelope::sign(world.scope(), &key(AGENT), &record),
        payload: Bytes(payload),
    });
}

/// A subject's record, to change it without a decision.
fn identity<'a>(world: &'a mut World, subject: &str) -> &'a mut ClientIdentity {
    world.governance_mut().subjects.get_mut(&id(subject)).unwrap()
}

/// Checks what persons read before they sign.
#[track_caller]
fn assert_says(world: &World, intent: IntentDigest, part: &str) {
    let text = summary(&world.intent(intent), &intent);
    assert!(text.contains(part), "{part} is not in {text}");
}

#[track_caller]
#[test]
fn an_agent_earns_a3_with_60_cases_and_not_with_59_and_loses_it_after_reverts() {
    let mut world = World::with_rule(|it| *it = EvidenceRequirements::new(it.runners.clone()));
    let cases = world.land_cases(1..=59);
    world.pass_seconds(DAY_SECONDS);
    world.measure("agent");
    assert_eq!(missing(&mut world, to_a2), more_cases(1));

    world.land_cases([60]);
    world.pass_seconds(DAY_SECONDS);
    world.measure("agent");
    let promotion = propose(&mut world, to_a2).unwrap();
    assert_says(&world, promotion, "cases: 60\n  approvals: 60\n  errors: 0\n  upper bound: 4.8703%");
    for tier in [Tier::A2, Tier::A3] {
        world.make_change(world.promotion_to(tier));
    }
    let alone = world.freeze_landing(MAIN, NO_COMMIT, 61);
    world.finish_landing(alone);
    assert_eq!(numbers(&world, "agent"), [60, 60, 0]);
    assert_eq!(demotions(&world), []);

    // The state has forgotten the first case by now.
    assert!(!world.state.authority.intents.contains_key(&cases[0]));
    world.mark_wrong(cases[0]);
    world.mark_wrong(alone);
    assert_eq!(standing(&world, "agent").upper_bound_ppm, 76_640);
    assert_eq!(demotions(&world), [(id("agent"), 2)]);
    stop_subject(&mut world, "agent", &[NegativeVerb::Demote]);
    assert_eq!(demotions(&world), []);
    reset_all(&mut world);
    assert_eq!(world.refused_change(restoration(&world, Tier::A3)), Refusal::KernelFloor);
    world.make_change(restoration(&world, Tier::A2));
    assert_eq!(world.freeze_as("agent", &world.proposal("agent", MAIN, 61, 62)), Err(Refusal::Unauthorized));
    world.measure("agent");
    assert_eq!(missing(&mut world, |it| it.promotion_to(Tier::A3)), more_cases(60));

    let audit = world.ledger().cases;
    assert_eq!((audit.recomputed, audit.false_reports), (6, Vec::new()));
    assert_replays(&world);
}

#[test]
fn a_snapshot_keeps_measurements_canaries_seals_and_candidates() {
    let (mut world, _) = earned();
    let landing = world.freeze_as("other", &world.case_proposal(4)).unwrap();
    world.seal_verdict(landing, ReviewVerdict::Approve).unwrap();
    world.open_release(&release_manifest());
    world.pass_release();
    assert_eq!(redlatch_journal::State::from_bytes(&world.state.to_bytes()).unwrap(), world.state);
}
