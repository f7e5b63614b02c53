//! Who may act on a mission, and what persons answer.

use redlatch_types::ChallengeId;
use redlatch_types::limits::MISSION_EVENTS_MAX;

use super::*;

/// A brief with Bob as a contact, and Bob's authenticator. Bob's key may decide nothing.
fn world_with_contact() -> (World, Person, MissionBrief) {
    let mut world = World::with_runner();
    let keys = world.governance_mut().human_keys.values_mut();
    for stored in keys.filter(|it| it.key.subject_id.as_str() == "bob") {
        stored.key.scopes.clear();
    }
    let brief = MissionBrief { contacts: vec![id("bob")], ..short_brief() };
    (world, bob(), brief)
}

fn says(world: &World, mission: MissionNumber, person: &mut Person, decision: MissionDecision) -> RawCommand {
    let answer = world.mission_answer(mission, person, decision);
    RawCommand::AnswerMission(Box::new(answer))
}

fn prove_notes(world: &mut World, mission: MissionNumber) {
    world.claim_value(mission, digest("content"));
    let reading = world.readback(mission, &short_brief().steps[0], digest("content"));
    world.ok(reading);
}

#[test]
pub(crate) fn ksp_g9_a_contact_confirms_and_accepts_and_decides_nothing_else() {
    let (mut world, mut bob, brief) = world_with_contact();
    let mission = world.propose_mission(brief);
    let confirmed = says(&world, mission, &mut bob, MissionDecision::Confirm);
    world.ok(confirmed);
    assert_eq!(slot(&world), None, "a contact cannot start a mission");
    alice_says(&mut world, mission, MissionDecision::Confirm);
    assert_eq!(slot(&world), Some(mission));
    for decision in
        [MissionDecision::Close(MissionDisposition::Failed), MissionDecision::Close(MissionDisposition::Cancelled)]
    {
        let answer = says(&world, mission, &mut bob, decision);
        assert_eq!(world.refused(answer), Refusal::ApproverExcluded);
    }
    prove_notes(&mut world, mission);
    let accepted = says(&world, mission, &mut bob, MissionDecision::Approve);
    world.ok(accepted);
    assert_eq!(world.mission(mission).current_step(), None);
}

#[test]
fn ksp_g9_a_founder_alone_does_not_confirm_for_a_contact() {
    let (mut world, _, brief) = world_with_contact();
    let mission = world.propose_mission(brief);
    alice_says(&mut world, mission, MissionDecision::Confirm);
    assert_eq!(slot(&world), None);
}

#[test]
fn a_no_before_the_start_asks_for_a_new_readiness_record() {
    let mut world = World::with_runner();
    let first = world.start_mission(brief_without_reset());
    let second = world.start_mission(brief());
    alice_says(&mut world, second, MissionDecision::Decline);
    assert_eq!(world.mission(second).readiness, None);
    let cancelled = MissionDecision::Close(MissionDisposition::Cancelled);
    alice_says(&mut world, first, cancelled);
    assert_eq!(slot(&world), None, "the second mission is not confirmed");
}

#[test]
fn a_no_to_a_claim_starts_a_new_attempt() {
    let mut world = World::with_runner();
    let mission = world.start_mission(short_brief());
    prove_notes(&mut world, mission);
    world.claim_value(mission, digest("README"));
    alice_says(&mut world, mission, MissionDecision::Decline);
    let position = &world.mission(mission).path[0];
    assert_eq!((position.attempt, &position.claim), (2, &None));
    assert_eq!(world.mission(mission).current_step(), Some(1));
    let next = |world: &World| world.state.authority.mission_next_act(mission);
    assert_eq!(next(&world), Some(NextAct::Claim), "the agent acts first");
    world.claim_value(mission, digest("a better README"));
    assert_eq!(next(&world), Some(NextAct::Judge));
}

#[test]
pub(crate) fn prd_n03_another_agent_cannot_extend_a_mission() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let spend = || MissionAct::Spend { amount: 1, purpose: Text::lossy("a domain") };
    let foreign = world.act_command(OTHER_AGENT, "other", mission, spend());
    assert_eq!(world.refused(foreign), Refusal::Unauthorized);
    let assign = || MissionAct::Assign(id("other"));
    let taken = world.act_command(OTHER_AGENT, "other", mission, assign());
    assert_eq!(world.refused(taken), Refusal::Unauthorized);
    let position = world.mission(mission).path.clone();
    let given = world.act_command(OWNER, "alice", mission, assign());
    world.ok(given);
    assert_eq!(world.mission(mission).path, position);
    let now_its_own = world.act_command(OTHER_AGENT, "other", mission, spend());
    world.ok(now_its_own);
}

#[test]
fn ksp_g9_a_contact_cannot_give_the_work_away() {
    let (mut world, _, brief) = world_with_contact();
    let mission = world.propose_mission(brief);
    let assign = MissionAct::Assign(id("other"));
    let given = world.act_command(DEPUTY, "bob", mission, assign);
    assert_eq!(world.refused(given), Refusal::Unauthorized);
}

#[test]
pub(crate) fn prd_n14_a_repeat_with_an_old_head_changes_nothing() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let spend = || MissionAct::Spend { amount: 60, purpose: Text::lossy("a domain") };
    let first = world.act_command(AGENT, "agent", mission, spend());
    let second = world.act_command(AGENT, "agent", mission, spend());
    world.ok(first.clone());
    assert_eq!(world.refused(second), Refusal::StaleHead);
    world.ok(first);
    assert_eq!(world.mission(mission).spent, 60);
}

#[test]
fn prd_n14_an_answer_counts_once() {
    let mut world = World::with_runner();
    let mission = world.propose_mission(brief());
    let answer = world.alice_answers(mission, MissionDecision::Confirm);
    world.ok(answer.clone());
    assert_eq!(world.refused(answer), Refusal::StaleHead);
}

/// An answer to a question that has changed since.
#[test]
pub(crate) fn prd_n15_an_answer_to_another_question_is_refused() {
    let mut world = World::with_runner();
    let mission = world.propose_mission(brief());
    let question = digest("another scope");
    let answer = world.answer_to(question, mission, &mut alice(), MissionDecision::Confirm);
    let answer = RawCommand::AnswerMission(Box::new(answer));
    assert_eq!(world.refused(answer), Refusal::CandidateMismatch);
    let early = world.alice_answers(mission, MissionDecision::Confirm);
    let readiness = MissionReadiness {
        tools: vec![Text::lossy("another tool")],
        access: Vec::new(),
        cost: 100,
        fallbacks: Vec::new(),
        consents: Vec::new(),
        expires_at: world.now() + MINUTE,
    };
    world.act(mission, MissionAct::Ready(readiness));
    assert_eq!(world.refused(early), Refusal::StaleHead);
}

/// The brief names the first agent only.
#[test]
fn prd_n15_the_question_about_the_scope_contains_the_agent() {
    let mut world = World::with_runner();
    let mission = world.propose_mission(brief());
    let asked = world.mission(mission).question(&MissionDecision::Confirm);
    world.act(mission, MissionAct::Assign(id("other")));
    let other = world.mission(mission).question(&MissionDecision::Confirm);
    assert_ne!(asked, other);
}

#[test]
fn prd_n15_a_signed_answer_cannot_be_altered() {
    let mut world = World::with_runner();
    let mission = world.propose_mission(brief());
    let signed = world.mission_answer(mission, &mut alice(), MissionDecision::Confirm);
    type Change = fn(&mut MissionAnswer);
    let cases: [Change; 4] = [
        |it| it.decision = MissionDecision::Close(MissionDisposition::Cancelled),
        |it| it.reason = Text::lossy("another reason"),
        |it| it.question = digest("another question"),
        |it| it.assertion.challenge_id = ChallengeId(digest("another value")),
    ];
    for change in cases {
        let mut altered = signed.clone();
        change(&mut altered);
        let altered = RawCommand::AnswerMission(Box::new(altered));
        assert_eq!(world.refused(altered), Refusal::BadAssertion);
    }
}

#[test]
fn prd_n16_a_revoked_key_answers_nothing() {
    let mut world = World::with_runner();
    let mission = world.propose_mission(brief());
    let answer = world.alice_answers(mission, MissionDecision::Confirm);
    for stored in world.governance_mut().human_keys.values_mut() {
        stored.key.revoked_at = Some(START);
    }
    assert_eq!(world.refused(answer), Refusal::ApproverExcluded);
}

#[test]
pub(crate) fn prd_n20_a_person_never_judges_their_own_work() {
    let mut world = World::with_runner();
    let mission = world.start_mission(short_brief());
    prove_notes(&mut world, mission);
    world.act(mission, MissionAct::Assign(id("alice")));
    let own = world.alice_answers(mission, MissionDecision::Approve);
    assert_eq!(world.refused(own), Refusal::SelfAuthorization);
    let by_bob = says(&world, mission, &mut bob(), MissionDecision::Approve);
    world.ok(by_bob);
    assert_eq!(world.mission(mission).current_step(), None);
}

/// Persons read all events of a mission before they answer. So an agent cannot write events until no
/// person can end the mission any more.
#[test]
fn a_person_ends_a_mission_that_has_too_many_events() {
    let mut world = World::with_runner();
    let mission = world.start_mission(short_brief());
    let missions = world.state.authority.missions.as_mut();
    let live = missions.and_then(|it| it.live.get_mut(&mission));
    live.expect("the mission must be live").event_number = MISSION_EVENTS_MAX;
    let spend = MissionAct::Spend { amount: 1, purpose: Text::lossy("a domain") };
    let refusal = refused_act(&mut world, mission, spend);
    assert_eq!(refusal, Refusal::LimitExceeded);
    let cancelled = MissionDecision::Close(MissionDisposition::Cancelled);
    alice_says(&mut world, mission, cancelled);
    assert_eq!(slot(&world), None);
}
