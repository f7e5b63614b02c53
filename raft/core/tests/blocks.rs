//! Blocks.

use redlatch_journal::replay::decide_again;
use redlatch_types::command::RawCommand;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

const INSIDE: &str = "pay/card.rs";
const OUTSIDE: &str = "payroll.rs";

fn audit() -> CheckRule {
    CheckRule { name: id("audit"), defining_paths: vec![Text::lossy("audit.sh")], ..unit_check() }
}

fn block() -> RepositoryBlock {
    RepositoryBlock {
        name: id("pay"),
        branch: GitRef { repository: id("repo"), reference: Text::lossy(MAIN) },
        paths: vec![Text::lossy("pay")],
        checks: vec![audit()],
        boundary_version: 1,
        contract_version: 1,
        risk: None,
    }
}

pub(super) fn ratify(change: impl FnOnce(&mut RepositoryBlock)) -> ActionPayload {
    let mut block = block();
    change(&mut block);
    ActionPayload::BlockChange(Box::new(BlockPayload::Ratify(block)))
}

fn archive() -> ActionPayload {
    ActionPayload::BlockChange(Box::new(BlockPayload::Archive { repository: id("repo"), name: id("pay") }))
}

fn new_boundary() -> ActionPayload {
    ratify(|it| (it.paths[0], it.boundary_version) = (Text::lossy("**"), 2))
}

fn new_contract() -> ActionPayload {
    ratify(|it| (it.checks[0].time_limit_seconds, it.contract_version) = (9, 2))
}

fn world() -> World {
    let mut world = World::with_check();
    world.make_change(ratify(|_| {}));
    world
}

/// Requests a check. Returns the passed receipt for a commit that changes `path`, after `change` has altered it.
fn receipt(
    world: &mut World,
    land: &LandPayload,
    check: &CheckRule,
    path: &str,
    change: fn(&mut CheckReport),
) -> Envelope {
    let request =
        CheckRequest { land: land.clone(), base: None, definition_digest: check.digest(), pull_request: None };
    let payload = request.to_canonical();
    let record = world.envelope_record("agent", &payload);
    world.ok(RawCommand::RequestCheck {
        envelope: Envelope::sign(world.scope(), &key(AGENT), &record),
        payload: Bytes(payload),
    });
    let constitution = world.governance().constitution;
    let mut checked = CheckReport {
        definition_digest: check.digest(),
        notes: None,
        base_commit: land.old.clone(),
        is_redefined: false,
        traffic: None,
        old_tests: None,
        request_id: world.state.authority.checks[&request.job_id()].request_id,
        blocks: constitution.ratified_blocks(&check.repository).map(|it| it.resolve(&[path.to_owned()], "")).collect(),
    };
    change(&mut checked);
    gate_receipt(world, land.new.0[0], |it| (it.gate_id, it.check) = (check.name.clone(), Some(checked)), RUNNER)
}

/// A landing that changes `path`, with the receipts of these checks.
fn landing(world: &mut World, (old, new): (u8, u8), path: &str, checks: &[CheckRule]) -> ActionProposal {
    let mut it = world.proposal("agent", MAIN, old, new);
    (it.expected_boundary_version, it.expected_contract_version) =
        world.governance().constitution.versions_for(&it.payload);
    for check in checks {
        let receipt = receipt(world, it.payload.land().unwrap(), check, path, |_| {});
        it.evidence.push(receipt.evidence_digest());
        world.ok(RawCommand::ReportCheck(receipt));
    }
    it.evidence.sort();
    it
}

fn freeze(world: &mut World, proposal: &ActionProposal) -> Result<IntentDigest, Refusal> {
    let command = world.freeze_command(AGENT, "agent", proposal);
    match world.apply(command).reply? {
        event::Acceptance::Frozen(digest) => Ok(digest),
        other => panic!("{other:?}"),
    }
}

fn land(world: &mut World, commits: (u8, u8), path: &str) {
    let proposal = landing(world, commits, path, &[unit_check(), audit()]);
    let intent = freeze(world, &proposal).unwrap();
    let (id, marker) = world.commit(intent);
    world.ok(world.claim(id, marker));
    world.ok(world.outcome(id, marker, OutcomeKind::Done, commits.1));
}

#[test]
pub(crate) fn a_landing_that_touches_a_block_needs_its_checks() {
    let mut world = world();
    let outside = landing(&mut world, (7, 1), OUTSIDE, &[unit_check()]);
    let intent = freeze(&mut world, &outside).unwrap();
    assert_eq!(world.intent(intent).blocks, []);
    for (commit, path, check) in [(2, INSIDE, unit_check()), (3, "audit.sh", unit_check()), (4, INSIDE, audit())] {
        let proposal = landing(&mut world, (7, commit), path, &[check]);
        assert_eq!(freeze(&mut world, &proposal), Err(Refusal::CheckMissing));
    }

    let proposal = landing(&mut world, (7, 5), INSIDE, &[unit_check(), audit()]);
    let intent = freeze(&mut world, &proposal).unwrap();
    world.commit(intent);
    let Some(event::Event::Committed { marker }) = world.events.last() else { panic!("no marker") };
    let BlockReceipt { scope, checks } = &marker.blocks[0];
    assert_eq!(*scope, block().resolve(&[INSIDE.to_owned()], ""));
    assert!(checks[0].0 == audit().name && proposal.evidence.contains(&checks[0].1));
}

#[test]
fn without_a_receipt_every_block_counts_as_touched() {
    let mut world = world();
    let mut proposal = landing(&mut world, (7, 1), OUTSIDE, &[]);
    proposal.waived_checks = vec![id("unit")];
    assert_eq!(freeze(&mut world, &proposal), Err(Refusal::CheckMissing));
    proposal.waived_checks.insert(0, id("audit"));
    let intent = freeze(&mut world, &proposal).map(|it| world.intent(it)).unwrap();
    assert_eq!(intent.required_authority_variant, AuthorityVariant::Human);
    assert_eq!(intent.blocks[0].checks, []);
}

#[test]
pub(crate) fn a_changed_block_makes_open_candidates_stale() {
    for change in [new_boundary(), new_contract(), archive()] {
        let mut world = world();
        let proposal = landing(&mut world, (7, 1), OUTSIDE, &[unit_check()]);
        let intent = freeze(&mut world, &proposal).unwrap();
        let transaction = world.prepare(intent);
        world.make_change(change);
        assert_eq!(world.refused(RawCommand::Commit(transaction)), Refusal::StaleScope);
        assert_eq!(freeze(&mut world, &proposal), Err(Refusal::StaleScope));
        let with_old_receipt =
            ActionProposal { evidence: proposal.evidence, ..landing(&mut world, (7, 1), OUTSIDE, &[]) };
        assert_eq!(freeze(&mut world, &with_old_receipt), Err(Refusal::CheckMissing));
    }
}

#[test]
fn receipts_and_envelopes_name_the_blocks_in_force() {
    let mut world = world();
    let moved = world.moved(MAIN, 7, 1);
    let changes: [fn(&mut CheckReport); 2] = [|it| it.blocks.clear(), |it| it.blocks[0].contract_version += 1];
    for change in changes {
        let receipt = receipt(&mut world, &moved, &unit_check(), OUTSIDE, change);
        assert_eq!(world.refused(RawCommand::ReportCheck(receipt)), Refusal::StaleScope);
    }
    let proposal = landing(&mut world, (7, 1), OUTSIDE, &[unit_check()]);
    for (named, refusal) in [(digest("other"), Some(Refusal::CandidateMismatch)), (proposal.block_id().unwrap(), None)]
    {
        let payload = proposal.to_canonical();
        let mut record = world.envelope_record("agent", &payload);
        record.block_id = Some(named);
        let command = RawCommand::FreezeIntent {
            envelope: Envelope::sign(world.scope(), &key(AGENT), &record),
            payload: Bytes(payload),
        };
        assert_eq!(world.apply(command).reply.err(), refusal);
    }
}

#[test]
pub(crate) fn a_receipt_is_fresh_until_its_files_or_versions_change() {
    let mut world = world();
    let fresh = |world: &World| world.state.authority.fresh_block_receipts(block().branch.id()).count();
    land(&mut world, (7, 1), INSIDE);
    land(&mut world, (1, 2), OUTSIDE);
    assert_eq!(fresh(&world), 1);
    world.make_change(ActionPayload::AdoptHead(world.moved(MAIN, 2, 3)));
    land(&mut world, (3, 4), OUTSIDE);
    assert_eq!(fresh(&world), 0);
    land(&mut world, (4, 5), INSIDE);
    assert_eq!(fresh(&world), 1);
    world.make_change(new_contract());
    assert_eq!(fresh(&world), 0);
    assert_eq!(
        decide_again(&world.leaves).expect("replayed").authority.block_receipts,
        world.state.authority.block_receipts
    );
}

#[test]
pub(crate) fn only_persons_change_blocks_and_each_must_be_valid() {
    let mut world = world();
    let with_grant = ActionProposal { applicable_grant_id: Some(world.grant("agent")), ..world.change(archive()) };
    assert_eq!(freeze(&mut world, &with_grant), Err(Refusal::WrongVariant));
    for (change, refusal) in [
        (world.amendment(|it| it.blocks.clear()), Refusal::KernelFloor),
        (ratify(|it| it.paths[0] = Text::lossy("../a")), Refusal::KernelFloor),
        (ratify(|it| it.checks.clear()), Refusal::KernelFloor),
        (ratify(|it| it.name = id("same-check")), Refusal::KernelFloor),
        (ratify(|_| {}), Refusal::WrongState),
        (
            ratify(|it| (it.paths, it.boundary_version) = (vec![Text::lossy(&"a".repeat(1_024)); 64], 2)),
            Refusal::LimitExceeded,
        ),
    ] {
        assert_eq!(world.refused_change(change), refusal);
    }

    world.make_change(archive());
    assert_eq!(world.refused_change(archive()), Refusal::WrongState);
    assert_eq!(world.refused_change(ratify(|_| {})), Refusal::StaleScope);
    let proposal = landing(&mut world, (7, 1), INSIDE, &[unit_check()]);
    freeze(&mut world, &proposal).unwrap();
}

#[test]
fn the_resolution_hash_covers_the_files_of_the_block_and_no_others() {
    let hash = |inside: &str, outside: &str| {
        block().resolve(&[], &format!("{inside}\t{INSIDE}\0{outside}\t{OUTSIDE}\0")).resolution_hash
    };
    assert_eq!(hash("blob 1", "blob 2"), hash("blob 1", "blob 3"));
    assert_ne!(hash("blob 1", "blob 2"), hash("blob 3", "blob 2"));
}

#[test]
fn a_run_ends_when_a_block_changes_and_its_gate_waits_for_the_checks_of_the_block() {
    let mut world = World::with_work(work_contract(|_| {}));
    world.run_until(RunPhase::MergeWait);
    let ended = MissionChange::Run {
        id: world.last_run().id,
        change: RunChange::Ended { end: RunEnd::StaleScope, failed_check: None },
    };
    world.make_change(ratify(|_| {}));
    assert!(world.events.iter().any(|it| matches!(it, event::Event::Mission { record: it } if it.change == ended)));

    for path in [INSIDE, OUTSIDE] {
        world.run_until(RunPhase::Gate);
        let commits = (1, world.run_commit());
        landing(&mut world, commits, path, &[unit_check()]);
        assert_eq!(world.last_run().phase == RunPhase::Gate, path == INSIDE);
        landing(&mut world, commits, path, &[audit()]);
        assert_eq!(world.review_as("reviewer", ReviewVerdict::Change), Ok(()));
    }
}
