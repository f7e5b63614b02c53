//! Before a mission opens: brief, readiness, confirmation, queue and slot.

use redlatch_journal::Authority;
use redlatch_types::limits::{MISSION_BYTES_MAX, MISSION_DRAFTS_PER_SUBJECT_MAX, MISSION_STEPS_MAX, MISSIONS_LIVE_MAX};

use super::*;

fn ready_until(world: &World, expires_at: u64) -> MissionReadiness {
    MissionReadiness {
        tools: vec![Text::lossy("git")],
        access: Vec::new(),
        cost: 10,
        fallbacks: Vec::new(),
        consents: Vec::new(),
        expires_at: world.now() + expires_at,
    }
}

fn queue(authority: &Authority) -> Vec<MissionNumber> {
    let missions = authority.missions.as_ref();
    missions.map_or(Vec::new(), |it| it.queue.clone())
}

#[test]
pub(crate) fn ksp_g1_of_two_missions_in_one_entry_one_takes_the_slot() {
    let mut world = World::with_runner();
    let first = world.propose_mission(brief());
    let second = world.propose_mission(brief());
    let race = [second, first].map(|it| world.alice_answers(it, MissionDecision::Confirm));
    let outcomes = world.apply_together(Vec::from(race));
    assert!(outcomes.iter().all(|it| it.reply.is_ok()));
    assert_eq!(slot(&world), Some(second));
    assert_eq!(queue(&world.state.authority), [first]);
}

#[test]
fn ksp_g1_the_oldest_mission_that_is_ready_takes_the_free_slot() {
    let mut world = World::with_runner();
    let first = world.start_mission(brief_without_reset());
    let stopped = world.start_mission(brief());
    let late = world.propose_mission(brief());
    let soon_over = ready_until(&world, MINUTE);
    world.act(late, MissionAct::Ready(soon_over));
    alice_says(&mut world, late, MissionDecision::Confirm);
    let ready = world.start_mission(brief());
    let red = Outbox::new().red(&world, &RedScope::Mission(stopped.id()));
    world.latch(red);
    world.tick(world.now() + 2 * MINUTE);
    let failed = MissionDecision::Close(MissionDisposition::Failed);
    alice_says(&mut world, first, failed);
    assert_eq!(slot(&world), Some(ready));
    assert_eq!(queue(&world.state.authority), [stopped, late]);
}

#[test]
fn a_mission_of_a_revoked_agent_opens_only_for_another_agent() {
    let mut world = World::with_runner();
    let mission = world.propose_mission(brief());
    let agent = world.governance_mut().subjects.get_mut(&id("agent"));
    agent.expect("the agent must be enrolled").revoked_at = Some(START);
    alice_says(&mut world, mission, MissionDecision::Confirm);
    assert_eq!(slot(&world), None);
    let assign = MissionAct::Assign(id("other"));
    let given = world.act_command(OWNER, "alice", mission, assign);
    world.ok(given);
    assert_eq!(slot(&world), Some(mission));
}

#[test]
fn ksp_gt1_a_brief_without_a_field_is_refused_by_name() {
    let mut world = World::with_runner();
    type Change = fn(&mut MissionBrief);
    let cases: [(Change, MissingField); 12] = [
        (|it| it.goal = LongText::default(), MissingField::Goal),
        (|it| it.steps.clear(), MissingField::Steps),
        (|it| it.steps.reverse(), MissingField::Steps),
        (|it| it.steps.truncate(2), MissingField::Acceptance),
        (|it| it.contacts = vec![id("bob"), id("alice")], MissingField::Contacts),
        (|it| it.places.push(id("a-host")), MissingField::Places),
        (|it| it.places.clear(), MissingField::Place),
        (|it| it.steps[0].claim = Text::default(), MissingField::Claim),
        (|it| it.steps[1].expected = Text::lossy("failed"), MissingField::Expected),
        (|it| it.steps[1].verifiers.clear(), MissingField::Verifiers),
        (|it| it.steps[3] = contract(StepPhase::Reset, ProofMethod::Judgement, "token", "yes"), MissingField::Reset),
        (|it| it.steps[0].phase = StepPhase::Readiness, MissingField::Readiness),
    ];
    for (change, missing) in cases {
        let mut changed = brief();
        change(&mut changed);
        assert_eq!(changed.check(), Err(missing));
        let act = MissionAct::New(Box::new(changed));
        let refusal = refused_act(&mut world, MissionNumber(1), act);
        assert_eq!(refusal, Refusal::Incomplete, "{missing}");
    }
}

#[test]
fn a_readiness_record_needs_filled_entries_time_and_a_covered_cost() {
    let mut world = World::with_runner();
    let mission = world.propose_mission(brief());
    type Change = fn(&mut MissionReadiness);
    let cases: [(Change, Refusal); 4] = [
        (|it| it.tools.push(Text::default()), Refusal::Incomplete),
        (|it| it.access = vec![Text::default()], Refusal::Incomplete),
        (|it| it.expires_at = START, Refusal::Expired),
        (|it| it.cost = 101, Refusal::BudgetExceeded),
    ];
    for (change, expected) in cases {
        let mut readiness = ready_until(&world, MINUTE);
        change(&mut readiness);
        let refusal = refused_act(&mut world, mission, MissionAct::Ready(readiness));
        assert_eq!(refusal, expected);
    }
}

#[test]
fn ksp_g8_only_a_new_mission_changes_a_confirmed_scope() {
    let mut world = World::with_runner();
    let old = world.start_mission(brief_without_reset());
    let scope = world.mission(old).scope.clone();
    let superseded = || MissionDecision::Close(MissionDisposition::Superseded);
    let early = world.alice_answers(old, superseded());
    assert_eq!(world.refused(early), Refusal::WrongState, "no mission replaces it");
    let wider = MissionBrief { budget: 200, supersedes: Some(old), ..brief() };
    let new = world.start_mission(wider);
    world.land_for(old, NO_COMMIT, 1);
    assert_eq!(world.mission(old).scope, scope);
    alice_says(&mut world, old, superseded());
    assert_eq!(slot(&world), Some(new));
}

/// The scope is locked once the mission is in the queue.
#[test]
fn ksp_g15_only_a_person_locks_a_scope() {
    let mut world = World::with_runner();
    let mission = world.propose_mission(brief());
    let again = ready_until(&world, MINUTE);
    world.act(mission, MissionAct::Ready(again));
    world.tick(world.now() + 1_000);
    assert_eq!(slot(&world), None);
    assert!(queue(&world.state.authority).is_empty());
    alice_says(&mut world, mission, MissionDecision::Confirm);
    assert_eq!(slot(&world), Some(mission));
}

#[test]
fn only_missions_land_on_the_refs_that_the_constitution_lists() {
    let mut world = World::with_runner();
    let main = ResourceScope { repository: id("repo"), ref_prefix: Text::lossy(MAIN) };
    world.make_change(world.amendment(|it| it.mission_refs = vec![main]));
    let proposal = world.proposal("agent", MAIN, NO_COMMIT, 1);
    let alone = world.freeze_command(AGENT, "agent", &proposal);
    assert_eq!(world.refused(alone), Refusal::UnknownMission);
    let mission = world.start_mission(brief());
    let landing = landing_for(&mut world, mission, MAIN, NO_COMMIT, 1);
    world.ok(landing);
    world.freeze_landing("refs/heads/side", NO_COMMIT, 1);
}

#[test]
fn prd_n04_of_two_briefs_for_one_number_one_is_stale() {
    let mut world = World::with_runner();
    let new = || MissionAct::New(Box::new(brief()));
    let first = world.act_command(AGENT, "agent", MissionNumber(1), new());
    let second = world.act_command(OTHER_AGENT, "other", MissionNumber(1), new());
    let outcomes = world.apply_together(vec![first, second]);
    assert!(outcomes[0].reply.is_ok());
    assert_eq!(outcomes[1].reply, Err(Refusal::StaleHead));
}

#[test]
fn one_agent_alone_cannot_take_all_places() {
    let mut world = World::with_runner();
    let new = || MissionAct::New(Box::new(brief()));
    let most = MISSION_DRAFTS_PER_SUBJECT_MAX as u64;
    for number in 1..=most {
        world.act(MissionNumber(number), new());
    }
    let next = MissionNumber(most + 1);
    assert_eq!(refused_act(&mut world, next, new()), Refusal::LimitExceeded);
    let by_another = world.act_command(OTHER_AGENT, "other", next, new());
    world.ok(by_another);
    world.act(MissionNumber(1), MissionAct::Cancel);
    world.act(next.next(), new());
}

#[test]
fn an_organism_has_a_limited_number_of_live_missions() {
    let mut world = World::with_runner();
    let first = world.start_mission(brief_without_reset());
    let most = MISSIONS_LIVE_MAX as u64;
    let missions = world.state.authority.missions.as_mut();
    let missions = missions.expect("a mission must be live");
    let copy = missions.live[&first].clone();
    let copies = (first.0 + 1..=most).map(|it| (MissionNumber(it), copy.clone()));
    missions.live.extend(copies);
    missions.last = MissionNumber(most);
    let next = MissionNumber(most + 1);
    let new = || MissionAct::New(Box::new(brief()));
    let early = world.act_command(OTHER_AGENT, "other", next, new());
    assert_eq!(world.refused(early), Refusal::LimitExceeded);
    let cancelled = MissionDecision::Close(MissionDisposition::Cancelled);
    alice_says(&mut world, first, cancelled);
    let proposed = world.act_command(OTHER_AGENT, "other", next, new());
    world.ok(proposed);
}

#[test]
fn a_brief_has_a_limited_number_of_steps() {
    let with_steps = |count: usize| {
        let mut long = brief();
        let work = long.steps[0].clone();
        let more = count - long.steps.len();
        long.steps.splice(0..0, vec![work; more]);
        long
    };
    assert_eq!(with_steps(MISSION_STEPS_MAX).check(), Ok(()));
    let too_long = with_steps(MISSION_STEPS_MAX + 1);
    assert_eq!(too_long.check(), Err(MissingField::Steps));
}

#[test]
fn the_texts_of_a_command_have_a_limited_size() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let text = LongText::lossy(&"x".repeat(1_024));
    let most = MISSION_BYTES_MAX / 1_024;
    let notes = |count| MissionAct::Complete { carry_forward: vec![text.clone(); count] };
    // The texts alone have the maximum size, so the command is larger.
    let refusal = refused_act(&mut world, mission, notes(most));
    assert_eq!(refusal, Refusal::LimitExceeded);
    let refusal = refused_act(&mut world, mission, notes(most - 1));
    assert_eq!(refusal, Refusal::NotProven, "its size is allowed");
}

#[test]
fn an_agent_cancels_a_draft_and_no_confirmed_mission() {
    let mut world = World::with_runner();
    let draft = world.propose_mission(brief());
    world.act(draft, MissionAct::Cancel);
    assert!(world.state.authority.mission(draft).is_none());
    let open = world.start_mission(brief());
    let queued = world.start_mission(brief());
    for mission in [open, queued] {
        let refusal = refused_act(&mut world, mission, MissionAct::Cancel);
        assert_eq!(refusal, Refusal::WrongState);
    }
}
