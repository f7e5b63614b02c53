//! Reports of gates, tags, the plan `revert`, and the adoption of a head.

use redlatch_types::records::*;
use redlatch_types::*;

use super::rollback::stop_and_undo;
use super::world::*;

fn of_relay() -> GateReport {
    GateReport { is_relay: true, ..GateReport::first(id("repo")) }
}

fn frozen(world: &mut World, proposal: &ActionProposal) -> Result<(), Refusal> {
    let command = world.freeze_command(AGENT, "agent", proposal);
    world.apply(command).reply.map(drop)
}

/// A landing with this plan. No grant covers a tag, so persons decide that.
fn landing(world: &World, reference: &str, old: u8, rollback: RollbackPlan) -> ActionProposal {
    let (proposal, is_tag) = (world.proposal("agent", reference, old, 9), reference.starts_with(TAGS));
    ActionProposal {
        applicable_grant_id: proposal.applicable_grant_id.filter(|_| !is_tag),
        asks_persons: is_tag.then_some(true),
        rollback,
        ..proposal
    }
}

#[test]
fn only_the_gate_of_a_repository_reports_and_no_report_is_replayed() {
    let (mut world, first) = (World::new(), of_relay());
    assert_eq!(world.refused(world.gate_report(&first, AGENT)), Refusal::Unauthorized);
    assert_eq!(world.refused(world.gate_report(&GateReport::first(id("other")), GATE)), Refusal::Unauthorized);
    world.ok(world.gate_report(&first, GATE));
    assert_eq!(world.apply(world.gate_report(&first, GATE)).events, []);
    let weakened = GateReport { previous_digest: first.digest(), weakness: Text::lossy("open"), ..of_relay() };
    world.ok(world.gate_report(&weakened, GATE));
    assert_eq!(world.refused(world.gate_report(&first, GATE)), Refusal::StaleHead);
    assert_replays(&world);
}

#[test]
pub(crate) fn a_landing_creates_a_tag_and_moves_no_tag_or_fence() {
    let mut world = World::new();
    for (reference, old, plan, expected) in [
        ("refs/tags/v1", NO_COMMIT, RollbackPlan::FreezeRef, Ok(())),
        ("refs/tags/v2", 7, RollbackPlan::FreezeRef, Err(Refusal::UnlandableCandidate)),
        ("refs/tags/v3", NO_COMMIT, RollbackPlan::MoveRefBack, Err(Refusal::NotSupported)),
        ("refs/heads/redlatch-fence/1", NO_COMMIT, RollbackPlan::FreezeRef, Err(Refusal::UnlandableCandidate)),
    ] {
        let proposal = landing(&world, reference, old, plan);
        assert_eq!(frozen(&mut world, &proposal), expected, "{reference}");
    }
}

#[test]
fn an_intent_has_only_a_plan_that_its_gate_can_carry_out() {
    let mut world = World::new();
    let [back, revert] =
        [RollbackPlan::MoveRefBack, RollbackPlan::Revert].map(|it| landing(&world, MAIN, NO_COMMIT, it));
    assert_eq!(frozen(&mut world, &revert), Err(Refusal::NotSupported));
    world.ok(world.gate_report(&of_relay(), GATE));
    assert_eq!(frozen(&mut world, &back), Err(Refusal::NotSupported));
    assert_eq!(frozen(&mut world, &revert), Ok(()));
}

#[test]
fn reverts_leave_the_journal_at_the_new_commit() {
    let mut world = World::new();
    world.land(MAIN, NO_COMMIT, 6);
    world.ok(world.gate_report(&of_relay(), GATE));
    let intents = [7, 8].map(|new| {
        let proposal = ActionProposal { rollback: RollbackPlan::Revert, ..world.proposal("other", MAIN, new - 1, new) };
        let command = world.freeze_command(OTHER_AGENT, "other", &proposal);
        let intent = world.freeze(command);
        let (id, marker) = world.commit(intent);
        world.ok(world.claim(id, marker));
        world.ok(world.outcome(id, marker, OutcomeKind::Done, new));
        intent
    });
    let orders = stop_and_undo(&mut world, &mut Outbox::new(), &RedScope::Subject(id("other")), intents[0]);
    assert_eq!(orders.len(), 2);
    for (order, new) in orders.iter().zip([10, 11]) {
        let unmoved = world.rollback_report(order, OutcomeKind::Done, &order.new, GATE);
        assert_eq!(world.refused(unmoved), Refusal::CandidateMismatch);
        let revert = world.moved(MAIN, 0, new);
        world.ok(world.rollback_report(order, OutcomeKind::Done, &revert.new, GATE));
        assert_eq!(world.state.authority.tip_of(&revert.resource), Some(&revert.new));
    }
    assert_replays(&world);
}

#[test]
pub(crate) fn an_adoption_names_both_heads_and_waits_for_open_claims() {
    let mut world = World::new();
    let adoption = |world: &World, old, new| ActionPayload::AdoptHead(world.moved(MAIN, old, new));
    world.land(MAIN, NO_COMMIT, 7);
    assert_eq!(world.refused_change(adoption(&world, 6, 9)), Refusal::StaleHead);
    let intent = world.freeze_landing(MAIN, 7, 8);
    let (id, marker) = world.commit(intent);
    world.ok(world.claim(id, marker));
    assert_eq!(world.refused_change(adoption(&world, 7, 9)), Refusal::ResourceReserved);
    world.ok(world.outcome(id, marker, OutcomeKind::Done, 8));
    world.make_change(adoption(&world, 8, 9));
    world.land(MAIN, 9, 10);
    assert_replays(&world);
}

#[test]
fn an_adoption_waits_for_the_reset_of_a_red() {
    let mut world = World::new();
    world.land(MAIN, NO_COMMIT, 7);
    let red = Outbox::new().red(&world, &RedScope::Subject(id("agent")));
    let latch = world.latch(red);
    world.stop(latch);
    let adoption = ActionPayload::AdoptHead(world.moved(MAIN, 7, 8));
    let intent = world.freeze_change(adoption);
    let command = world.human_authorization(intent, Vec::new());
    assert_eq!(world.refused(command), Refusal::Frozen);
}

#[test]
fn persons_decide_which_refs_are_protected() {
    let mut world = World::new();
    let protection =
        RefProtection { repository: id("repo"), ref_prefixes: vec![Text::lossy(MAIN)], allows_submodules: false };
    let twice = world.amendment(|it| it.protections = vec![protection.clone(); 2]);
    assert_eq!(world.refused_change(twice), Refusal::KernelFloor);
    let intent = world.freeze_change(world.amendment(|it| it.protections = vec![protection]));
    assert_eq!(world.intent(intent).required_authority_variant, AuthorityVariant::Human);
}
