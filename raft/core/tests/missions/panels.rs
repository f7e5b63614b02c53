//! Several agents answer under seal, and a chair decides.

use redlatch_types::limits::RUN_GRACE_SECONDS;

use super::runs::{duties, next_event, sources, stall};
use super::*;

const MEMBERS: [&str; 3] = ["worker", "fallback", "other"];

/// A world at this step, with an open panel.
pub(super) fn with_panel(step: Contract) -> World {
    World::with_work(with_panel_terms(step))
}

pub(crate) fn with_panel_terms(mut step: Contract) -> Contract {
    step.terms.panel = Some(Box::new(PanelTerms {
        members: MEMBERS.map(id).to_vec(),
        chair: id("reviewer"),
        time_limit_seconds: 60,
        hosts: Vec::new(),
        repository: id("repo"),
    }));
    step
}

pub(super) fn panel(world: &World) -> Digest {
    let progress = world.mission(WORK).current_progress().unwrap();
    progress.panel.as_ref().unwrap().id
}

/// A member records the seal of this author's answer.
pub(crate) fn seal(world: &mut World, member: &str, author: &str) -> Result<(), Refusal> {
    let seal = review_answer(ReviewVerdict::Approve).seal(&panel(world), &id(author), &digest("salt"));
    world.report_about(panel(world), member, RunAct::Seal(seal))
}

fn reveal(world: &mut World, member: &str, verdict: ReviewVerdict) -> Result<(), Refusal> {
    world.report_about(panel(world), member, RunAct::Reveal { answer: review_answer(verdict), salt: digest("salt") })
}

pub(crate) fn choose(world: &mut World, chair: &str, verdict: ReviewVerdict) -> Result<(), Refusal> {
    world.report_about(panel(world), chair, RunAct::Choose(review_answer(verdict)))
}

pub(crate) fn all_answer(world: &mut World) {
    for member in MEMBERS {
        seal(world, member, member).unwrap();
    }
    for member in MEMBERS {
        reveal(world, member, ReviewVerdict::Approve).unwrap();
    }
}

#[test]
pub(crate) fn each_answer_is_sealed_before_any_is_shown() {
    let (mut world, approve) = (with_panel(work_contract(|_| {})), ReviewVerdict::Approve);
    seal(&mut world, "worker", "worker").unwrap();
    assert_eq!(reveal(&mut world, "worker", approve), Err(Refusal::WrongState));
    assert_eq!(seal(&mut world, "worker", "worker"), Err(Refusal::WrongState));
    assert_eq!(seal(&mut world, "reviewer", "reviewer"), Err(Refusal::Unauthorized));
    seal(&mut world, "fallback", "fallback").unwrap();
    seal(&mut world, "other", "worker").unwrap();
    assert_eq!(reveal(&mut world, "worker", ReviewVerdict::Reject), Err(Refusal::CandidateMismatch));
    reveal(&mut world, "worker", approve).unwrap();
    assert_eq!(reveal(&mut world, "other", approve), Err(Refusal::CandidateMismatch), "a copied seal");
    assert_eq!(choose(&mut world, "reviewer", approve), Err(Refusal::WrongState));
}

#[test]
fn the_first_run_waits_for_the_plan_of_the_chair() {
    let (mut world, approve) = (with_panel(work_contract(|_| {})), ReviewVerdict::Approve);
    all_answer(&mut world);
    assert_eq!(world.mission(WORK).work.run, None);
    assert_eq!(choose(&mut world, "worker", approve), Err(Refusal::Unauthorized));
    let no_reason = RunAct::Choose(ReviewAnswer { findings: Vec::new(), ..review_answer(approve) });
    assert_eq!(world.report_about(panel(&world), "reviewer", no_reason), Err(Refusal::Incomplete));
    let plan = next_event(&world);
    choose(&mut world, "reviewer", approve).unwrap();
    assert_eq!(sources(&mut world), [plan]);
}

#[test]
fn after_its_time_limit_a_panel_needs_two_answers() {
    let mut world = with_panel(blocker("any").contract);
    seal(&mut world, "worker", "worker").unwrap();
    world.pass_seconds(60 + RUN_GRACE_SECONDS);
    assert_eq!(stall(&world), Some(StallCause::Unanswered));
    alice_says(&mut world, WORK, MissionDecision::Approve);
    seal(&mut world, "worker", "worker").unwrap();
    seal(&mut world, "other", "other").unwrap();
    world.pass_seconds(60 + RUN_GRACE_SECONDS);
    assert_eq!(seal(&mut world, "fallback", "fallback"), Err(Refusal::WrongState));
    assert_eq!(duties(&world, "other"), [DutyKind::Reveal]);
    assert_replays(&world);
}

#[test]
fn a_step_is_not_proven_while_a_red_stops_its_chair_or_after_a_rejection() {
    let mut world = with_panel(blocker("any").contract);
    let claim = MissionAct::Claim(StepClaim { value: digest("solved"), note: LongText::default(), used: Vec::new() });
    all_answer(&mut world);
    let latch = world.latch(Outbox::new().red(&world, &RedScope::Subject(id("agent"))));
    assert_eq!(duties(&world, "reviewer"), []);
    assert_eq!(choose(&mut world, "reviewer", ReviewVerdict::Reject), Err(Refusal::RedLatched));
    assert_eq!(world.act_as("agent", claim), Err(Refusal::WrongState));
    world.stop(latch);
    world.make_change(reset(&[1]));
    choose(&mut world, "reviewer", ReviewVerdict::Reject).unwrap();
    assert_eq!(stall(&world), Some(StallCause::Rejected));
    let step = world.mission(WORK).current_step();
    assert_eq!((step, world.mission(WORK).path[0].proof), (Some(0), None));
}

#[test]
fn a_panel_takes_no_seal_after_a_recovery_that_has_lost_its_answers() {
    let mut world = with_panel(work_contract(|_| {}));
    let backup = Backup::of(&world);
    all_answer(&mut world);
    backup.recover(&mut world, |_| {});
    assert_eq!(seal(&mut world, "worker", "worker"), Err(Refusal::StaleScope));
}
