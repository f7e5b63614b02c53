//! How missions end, and what no mission may do.

use redlatch_journal::development::genesis_at;
use redlatch_types::event::Event;
use redlatch_types::limits::{MISSION_LEVEL, TEAM_LEVEL};

use super::*;

pub(super) const FAILED: MissionDecision = MissionDecision::Close(MissionDisposition::Failed);

/// The close packet of the last mission that ended.
pub(super) fn last_packet(world: &World) -> MissionEnd {
    let packets = world.events.iter().rev().find_map(|event| match event {
        Event::Mission { record: event } => match &event.change {
            MissionChange::Closed(packet) => Some((**packet).clone()),
            _ => None,
        },
        _ => None,
    });
    packets.expect("a mission must have ended")
}

#[test]
pub(crate) fn ksp_g6_no_success_over_an_open_branch() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    prove_all(&mut world, mission);
    open(&mut world, mission, &blocker("late-doubt"));
    let refusal = refused_act(&mut world, mission, complete());
    assert_eq!(refusal, Refusal::MissionBlocked);
    alice_says(&mut world, mission, FAILED);
    let packet = last_packet(&world);
    assert_eq!(packet.disposition, MissionDisposition::Failed);
    assert_eq!(packet.open_branches, [1]);
}

#[test]
fn ksp_g6_a_founder_ends_a_mission_over_an_open_branch() {
    for disposition in [MissionDisposition::Failed, MissionDisposition::Cancelled, MissionDisposition::Superseded] {
        let mut world = World::with_runner();
        let mission = world.start_mission(brief());
        world.propose_mission(MissionBrief { supersedes: Some(mission), ..brief() });
        open(&mut world, mission, &blocker("late-doubt"));
        alice_says(&mut world, mission, MissionDecision::Close(disposition));
        prove_reset(&mut world, mission);
        let packet = last_packet(&world);
        assert_eq!(packet.disposition, disposition);
        assert_eq!(packet.open_branches, [1]);
    }
}

#[test]
fn ksp_g6_the_close_packet_says_what_the_mission_leaves() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let spend = MissionAct::Spend { amount: 60, purpose: Text::lossy("a domain") };
    world.act(mission, spend);
    prove_all(&mut world, mission);
    world.act(mission, complete());
    let packet = last_packet(&world);
    assert_eq!(packet.disposition, MissionDisposition::Complete);
    assert!(packet.proofs.iter().all(Option::is_some));
    assert!(packet.open_branches.is_empty() && packet.ended_intents.is_empty());
    assert_eq!(packet.spent, 60);
    let notes = [LongText::lossy("the notes are in the wiki")];
    assert_eq!(packet.carry_forward, notes);
}

/// A blocker that is opened while the mission closes: the first command wins.
#[test]
fn ksp_g6_of_a_blocker_and_a_completion_the_first_counts() {
    for blocker_first in [true, false] {
        let mut world = World::with_runner();
        let mission = world.start_mission(brief());
        prove_all(&mut world, mission);
        let branch = MissionAct::Branch(Box::new(blocker("late-doubt")));
        let branch = world.act_command(AGENT, "agent", mission, branch);
        let closing = world.act_command(AGENT, "agent", mission, complete());
        let (commands, expected) = match blocker_first {
            true => (vec![branch, closing], Refusal::StaleHead),
            false => (vec![closing, branch], Refusal::UnknownMission),
        };
        let outcomes = world.apply_together(commands);
        assert!(outcomes[0].reply.is_ok());
        assert_eq!(outcomes[1].reply, Err(expected));
        assert_eq!(slot(&world).is_some(), blocker_first);
    }
}

#[test]
pub(crate) fn ksp_g7_no_success_without_the_reset_proof() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    world.land_for(mission, NO_COMMIT, 1);
    prove_tests(&mut world, mission);
    alice_says(&mut world, mission, MissionDecision::Approve);
    world.claim_value(mission, digest("gone"));
    let reset = brief().steps.remove(3);
    let empty = world.changed_readback(mission, &reset, RUNNER, |it| {
        it.content_digest = digest("gone");
        it.result = Text::default();
    });
    assert_eq!(world.refused(empty), Refusal::NotProven);
    let refusal = refused_act(&mut world, mission, complete());
    assert_eq!(refusal, Refusal::NotProven);
    assert_eq!(slot(&world), Some(mission));
}

#[test]
fn ksp_g7_without_reset_steps_the_founder_signs_that_and_the_packet_cites_it() {
    let mut world = World::with_runner();
    let mission = world.propose_mission(short_brief());
    let statement = world.mission(mission).scope.no_reset_statement();
    let mut silent = world.mission(mission).clone();
    silent.no_reset = None;
    let question = silent.question(&MissionDecision::Confirm).expect("a question");
    let mut alice = world.take_alice();
    let answer = world.answer_to(question, mission, &mut alice, MissionDecision::Confirm);
    world.alice = Some(alice.authenticator);
    assert_eq!(world.refused(RawCommand::AnswerMission(Box::new(answer))), Refusal::CandidateMismatch);

    alice_says(&mut world, mission, MissionDecision::Confirm);
    prove_short(&mut world, mission);
    world.act(mission, complete());
    let packet = last_packet(&world);
    assert!(packet.cites_no_reset());
    assert_eq!(packet.proofs[2..], [statement]);
}

#[test]
fn ksp_g7_a_packet_cites_no_statement_that_no_founder_has_signed() {
    let mut world = World::with_runner();
    let draft = world.propose_mission(short_brief());
    world.act(draft, MissionAct::Cancel);
    assert_eq!(last_packet(&world).proofs, [None, None]);

    let with_reset = world.start_mission(brief());
    alice_says(&mut world, with_reset, MissionDecision::WaiveCleanup(MissionDisposition::Failed));
    assert_eq!(last_packet(&world).proofs, [None; 4]);
}

#[test]
fn ksp_g7_a_brief_from_before_level_11_keeps_its_question_and_its_packet() {
    let mut world = World::with_runner_at(TEAM_LEVEL - 1);
    let mission = world.propose_mission(short_brief());
    let signed_before = world.alice_answers(mission, MissionDecision::Confirm);
    world.raise_level(TEAM_LEVEL);
    world.ok(signed_before);
    prove_short(&mut world, mission);
    world.act(mission, complete());
    assert_eq!(last_packet(&world).proofs.len(), 2);
}

#[test]
fn ksp_g7_the_end_of_a_mission_ends_its_intents() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief_without_reset());
    let landing = landing_for(&mut world, mission, MAIN, NO_COMMIT, 1);
    let landing = world.freeze(landing);
    world.prepare(landing);
    alice_says(&mut world, mission, FAILED);
    assert_eq!(last_packet(&world).ended_intents, [landing]);
    assert!(world.state.authority.intents.is_empty());
    world.land(MAIN, NO_COMMIT, 2);
}

#[test]
pub(crate) fn ksp_g7_an_effect_without_outcome_prevents_the_end() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    let landing = landing_for(&mut world, mission, MAIN, NO_COMMIT, 1);
    let landing = world.freeze(landing);
    let (id, marker) = world.commit(landing);
    let claim = world.claim(id, marker);
    world.ok(claim);
    let early = world.alice_answers(mission, FAILED);
    assert_eq!(world.refused(early), Refusal::WrongState);
    let outcome = world.outcome(id, marker, OutcomeKind::Failed, NO_COMMIT);
    world.ok(outcome);
    alice_says(&mut world, mission, FAILED);
}

#[test]
fn ksp_g11_every_event_of_a_mission_is_a_leaf_without_gaps() {
    let mut world = World::with_runner();
    let mission = world.start_mission(brief());
    prove_all(&mut world, mission);
    world.act(mission, complete());
    let heads = world.events.iter().filter_map(|event| match event {
        Event::Mission { record: event } if event.mission == mission => Some(event.event_number),
        _ => None,
    });
    let heads: Vec<u64> = heads.collect();
    let expected: Vec<u64> = (1..=heads.len() as u64).collect();
    assert_eq!(heads, expected);
}

/// The export writes the records from the leaves, so the state needs only their number.
#[test]
pub(crate) fn ksp_g11_an_operator_confirms_records_of_ended_missions_only() {
    let mut world = World::with_runner();
    let cancelled = world.propose_mission(brief());
    let open = world.start_mission(brief_without_reset());
    world.act(cancelled, MissionAct::Cancel);
    assert_eq!(last_packet(&world).end_number, 1);
    let record = |head, count| MissionCommand {
        mission: MissionNumber(0),
        event_number: head,
        act: MissionAct::Record { count },
    };
    let early = world.mission_command(GOVERNOR, "governor", &record(0, 2));
    assert_eq!(world.refused(early), Refusal::WrongState);
    let by_agent = world.mission_command(AGENT, "agent", &record(0, 1));
    assert_eq!(world.refused(by_agent), Refusal::Unauthorized);
    world.confirm_records(1);
    let late = world.mission_command(GOVERNOR, "governor", &record(0, 1));
    assert_eq!(world.refused(late), Refusal::StaleHead);
    alice_says(&mut world, open, FAILED);
    assert_eq!(last_packet(&world).end_number, 2);
    world.confirm_records(2);
    let missions = world.state.authority.missions.as_ref();
    let counts = missions.map(|it| (it.ended(), it.recorded));
    assert_eq!(counts, Some((2, 2)));
}

#[test]
pub(crate) fn ksp_g12_the_privacy_receipt_lists_the_used_places_of_the_scope() {
    let mut world = World::with_runner();
    let with_more = MissionBrief { places: vec![id("another-host"), id("repo")], ..brief_without_reset() };
    let mission = world.start_mission(with_more);
    world.land_for(mission, NO_COMMIT, 1);
    let claim =
        MissionAct::Claim(StepClaim { value: digest("value"), note: LongText::default(), used: vec![id("a-tracker")] });
    let refusal = refused_act(&mut world, mission, claim);
    assert_eq!(refusal, Refusal::Unauthorized);
    let mut elsewhere = blocker("elsewhere");
    elsewhere.contract.place = id("a-tracker");
    let branch = MissionAct::Branch(Box::new(elsewhere));
    let refusal = refused_act(&mut world, mission, branch);
    assert_eq!(refusal, Refusal::Incomplete);
    alice_says(&mut world, mission, FAILED);
    assert_eq!(last_packet(&world).used, brief().places);
}

/// The agent's proposal to change a reference of `money/books`.
fn payment(world: &World, reference: &str) -> ActionProposal {
    let mut proposal = world.proposal("agent", reference, NO_COMMIT, 1);
    proposal.audience = id("money/books");
    if let ActionPayload::Land(land) = &mut proposal.payload {
        land.resource.repository = id("money/books");
    }
    proposal
}

/// Nothing lifts this rule: neither a mode, an enrolled realm nor a person's decision.
#[test]
pub(crate) fn ksp_g14_effects_on_money_are_refused() {
    let mut world = World::with_runner();
    for subject in world.governance_mut().subjects.values_mut() {
        subject.scopes.push(id("money/books"));
    }
    let mut proposal = payment(&world, MAIN);
    proposal.applicable_grant_id = None;
    for mode in [Mode::HumanGated, Mode::PolicyAutonomous, Mode::FullAutonomy] {
        world.governance_mut().epoch.active_mode = mode;
        let payment = world.freeze_command(AGENT, "agent", &proposal);
        assert_eq!(world.refused(payment), Refusal::NotSupported, "{mode}");
    }
}

/// Below the feature level of missions, an intent on money can be frozen.
#[test]
fn ksp_g14_an_older_intent_on_money_is_never_decided() {
    let mut world = World::with_runner();
    let older = world.freeze_landing(MAIN, NO_COMMIT, 1);
    let live = world.state.authority.intents.get_mut(&older);
    let intent = &mut live.expect("the intent must be live").intent;
    if let ActionPayload::Land(land) = &mut intent.payload {
        land.resource.repository = id("money/books");
    }
    let authorization = world.authorization(older, &approvals());
    let decided = RawCommand::Authorize(Box::new(authorization));
    assert_eq!(world.refused(decided), Refusal::NotSupported);
}

/// Below the feature level of missions, an effect on money can be committed and claimed.
#[test]
fn ksp_g14_an_older_effect_on_money_is_never_claimed() {
    let mut parties = parties();
    parties.repository = id("money/books");
    let mut world = World::founded_by(&genesis_at(parties, MISSION_LEVEL - 1));
    let [claimed, waiting] = [MAIN, "refs/heads/next"].map(|reference| {
        let proposal = payment(&world, reference);
        let frozen = world.freeze_command(AGENT, "agent", &proposal);
        let frozen = world.freeze(frozen);
        let (id, marker) = world.commit(frozen);
        world.claim(id, marker)
    });
    let accepted = world.ok(claimed.clone());
    world.raise_level(MISSION_LEVEL);
    assert_eq!(world.refused(waiting), Refusal::NotSupported);
    // The gate may already have made this effect.
    assert_eq!(world.ok(claimed), accepted);
}

/// Below the feature level of missions, any intent can have the name of a later mission.
#[test]
fn an_older_intent_with_the_name_of_a_draft_goes_on() {
    let mut world = World::with_runner();
    let older = world.freeze_landing(MAIN, NO_COMMIT, 1);
    let live = world.state.authority.intents.get_mut(&older);
    let intent = &mut live.expect("the intent must be live").intent;
    intent.mission_id = Some(MissionNumber(1).id());
    let draft = world.propose_mission(brief());
    world.act(draft, MissionAct::Cancel);
    assert!(world.state.authority.intents.contains_key(&older));
}
