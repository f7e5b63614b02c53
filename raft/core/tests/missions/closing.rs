//! An end without success waits for the cleanup, and a mere record voids no answer.

use redlatch_types::limits::{CLOSING_LEVEL, LATEST_LEVEL, RUN_GRACE_SECONDS};

use super::close::{FAILED, last_packet};
use super::panels::with_panel_terms;
use super::red::{order_rollback, report_failure};
use super::runs::{OPEN_PHASES, duties, ends, run_at_level, run_in, stall};
use super::*;

const WAIVED: MissionDecision = MissionDecision::WaiveCleanup(MissionDisposition::Cancelled);

fn opened(brief: MissionBrief) -> World {
    let mut world = World::with_crew();
    world.start_mission(brief);
    world
}

fn give_up() -> MissionAct {
    MissionAct::GiveUp(Text::lossy("it cannot work"))
}

fn note() -> MissionAct {
    MissionAct::Note(LongText::lossy("a note"))
}

fn refused_answer(world: &mut World, decision: MissionDecision) -> Refusal {
    let answer = world.alice_answers(WORK, decision);
    world.refused(answer)
}

#[test]
pub(crate) fn ksp_g7_an_end_without_success_waits_for_the_reset() {
    let mut world = opened(brief());
    let (next, unopened) = (world.start_mission(short_brief()), world.start_mission(brief()));
    alice_says(&mut world, unopened, FAILED);
    assert_eq!(last_packet(&world).waived, None);
    open(&mut world, WORK, &blocker("any"));
    alice_says(&mut world, WORK, MissionDecision::Close(MissionDisposition::Cancelled));
    assert_eq!((slot(&world), world.mission(WORK).current_step()), (Some(WORK), Some(3)));
    assert_eq!(refused_answer(&mut world, FAILED), Refusal::NotProven);
    prove_reset(&mut world, WORK);
    let packet = last_packet(&world);
    assert_eq!((packet.disposition, packet.open_branches), (MissionDisposition::Cancelled, vec![1]));
    assert_eq!(Vec::from_iter(packet.proofs.iter().map(Option::is_some)), [false, false, false, true]);
    assert_eq!(slot(&world), Some(next));
    world.act(next, give_up());
    assert_eq!(slot(&world), None, "it has nothing to clean");
    assert_replays(&world);
}

#[test]
pub(crate) fn a_closing_mission_ends_its_intents_and_starts_nothing() {
    let mut world = run_in(RunPhase::MergeWait);
    let landing = world.freeze_run().unwrap();
    world.prepare(landing);
    world.act(WORK, give_up());
    assert!(!world.state.authority.intents.contains_key(&landing));
    let branch = MissionAct::Branch(Box::new(blocker("any")));
    for act in [MissionAct::Spend { amount: 1, purpose: Text::lossy("more") }, branch, complete(), give_up()] {
        assert_eq!(world.act_as("worker", act), Err(Refusal::WrongState));
    }
    assert_eq!(world.freeze_run(), Err(Refusal::UnknownMission));
}

#[test]
fn ksp_g7_a_close_ends_the_run_at_once_and_waits_for_its_checkout() {
    for phase in &OPEN_PHASES[1..] {
        let mut world = run_in(*phase);
        alice_says(&mut world, WORK, FAILED);
        assert_eq!(ends(&world), [RunEnd::Interrupted]);
        assert_eq!((duties(&world, "worker"), duties(&world, "reviewer")), (vec![DutyKind::Clean], vec![]));
        if *phase >= RunPhase::Review {
            world.pass_seconds(RUN_GRACE_SECONDS);
            assert_eq!(stall(&world), Some(StallCause::Cleanup));
        }
        if *phase == RunPhase::Review {
            alice_says(&mut world, WORK, MissionDecision::Approve);
        } else {
            world.report_as("worker", RunAct::Clean).unwrap();
        }
        assert_eq!(last_packet(&world).disposition, MissionDisposition::Failed);
        assert_replays(&world);
    }
}

#[test]
fn a_close_ends_the_panel_and_opens_no_other() {
    let mut world =
        opened(MissionBrief { steps: brief().steps.into_iter().map(with_panel_terms).collect(), ..brief() });
    assert_eq!(duties(&world, "worker"), [DutyKind::Seal]);
    world.act(WORK, give_up());
    assert_eq!(duties(&world, "worker"), []);
    assert_eq!(world.state.authority.mission_next_act(WORK), Some(NextAct::Claim));
}

#[test]
fn the_close_packet_says_what_a_founder_has_waived() {
    let mut running = run_at_level(CLOSING_LEVEL - 1, RunPhase::Executing);
    assert_eq!(refused_answer(&mut running, WAIVED), Refusal::FeatureLevel);
    running.raise_level(LATEST_LEVEL);
    for (mut world, steps, workers) in [(running, vec![], vec![id("worker")]), (opened(brief()), vec![3], vec![])] {
        let success = MissionDecision::WaiveCleanup(MissionDisposition::Complete);
        assert_eq!(refused_answer(&mut world, success), Refusal::WrongState);
        alice_says(&mut world, WORK, WAIVED);
        assert_eq!(last_packet(&world).waived, Some(PendingCleanup { steps, workers }));
        assert_replays(&world);
    }
}

#[test]
pub(crate) fn only_a_founder_ends_a_stopped_closing_mission() {
    let mut world = run_in(RunPhase::Executing);
    world.act(WORK, give_up());
    world.latch(Outbox::new().red(&world, &RedScope::Mission(WORK.id())));
    world.report_as("worker", RunAct::Clean).unwrap();
    assert_eq!(world.state.authority.mission_next_act(WORK), Some(NextAct::Advance));
    alice_says(&mut world, WORK, WAIVED);
    assert_eq!(last_packet(&world).waived, None);
}

#[test]
pub(crate) fn ksp_g6_giving_up_over_a_blocker_asks_a_founder() {
    let mut world = opened(short_brief());
    open(&mut world, WORK, &blocker("any"));
    let before = world.mission(WORK).clone();
    world.act(WORK, give_up());
    assert_eq!(stall(&world), Some(StallCause::GiveUp));
    assert_eq!(refused_act(&mut world, WORK, give_up()), Refusal::MissionBlocked);
    alice_says(&mut world, WORK, MissionDecision::Decline);
    assert_eq!((&world.mission(WORK).path, &world.mission(WORK).branches), (&before.path, &before.branches));
    world.act(WORK, give_up());
    alice_says(&mut world, WORK, MissionDecision::Approve);
    assert_eq!(last_packet(&world).disposition, MissionDisposition::Failed);
    assert_replays(&world);
}

#[test]
pub(crate) fn an_answer_outlives_records_and_no_other_answer() {
    let mut world = run_at_level(CLOSING_LEVEL - 1, RunPhase::Review);
    let early = world.alice_answers(WORK, FAILED);
    world.act(WORK, note());
    assert_eq!(world.refused(early), Refusal::StaleHead, "below the level");
    world.raise_level(LATEST_LEVEL);
    let answer = world.alice_answers(WORK, FAILED);
    let meter = ProgramUsage { program: digest("program"), cost: 1, usage: ModelUsage::default() };
    for act in [RunAct::Reserve(meter.clone()), RunAct::Settle(meter), RunAct::NoVerdict(Text::lossy("no key"))] {
        world.report_as("reviewer", act).unwrap();
    }
    world.report_as("worker", RunAct::Clean).unwrap();
    world.ok(answer);
    assert_replays(&world);

    // A no keeps the digest of the question, so only the head refuses the second one.
    let mut world = opened(short_brief());
    solve(&mut world, WORK);
    let [first, second] = [(); 2].map(|()| world.alice_answers(WORK, MissionDecision::Decline));
    world.act(WORK, note());
    world.ok(first.clone());
    world.act(WORK, note());
    assert_eq!([first, second].map(|it| world.refused(it)), [Refusal::StaleHead; 2]);
}

#[test]
fn a_stopped_founder_waives_nothing() {
    let mut world = opened(brief());
    world.latch(Outbox::new().red(&world, &RedScope::Subject(id("alice"))));
    assert_eq!(refused_answer(&mut world, WAIVED), Refusal::RedLatched);
    assert_eq!(slot(&world), Some(WORK));
}

#[test]
fn a_declined_give_up_renews_no_deadline() {
    let mut brief = short_brief();
    brief.steps[0].terms.deadline_seconds = Some(100);
    let mut world = opened(brief);
    open(&mut world, WORK, &blocker("any"));
    world.pass_seconds(60);
    world.act(WORK, give_up());
    alice_says(&mut world, WORK, MissionDecision::Decline);
    world.pass_seconds(60);
    assert_eq!(stall(&world), Some(StallCause::Deadline));
}

#[test]
fn an_unblocked_rollback_does_not_keep_a_closing_mission() {
    let mut world = run_in(RunPhase::MergeWait);
    let landing = world.freeze_run().unwrap();
    let landed = world.finish_landing(landing);
    world.act(WORK, give_up());
    let order = order_rollback(&mut world, landed);
    report_failure(&mut world, &order);
    world.make_change(reset(&[1]));
    alice_says(&mut world, WORK, MissionDecision::Unblock { branch: 1 });
    world.report_as("worker", RunAct::Clean).unwrap();
    assert_eq!(slot(&world), None);
}
