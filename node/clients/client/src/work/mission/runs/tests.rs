//! Tests of what people and agents read about a mission with runs.

use redlatch_journal::mission::{MissionPosition, OpenPanel, WorkerRun};
use redlatch_kit::id;
use redlatch_types::records::{Contract, LongText, MissionBasis, MissionDecision, ReviewVerdict, RunEnd, RunOrder};
use redlatch_types::{IntentDigest, MissionNumber};

use super::super::facts::MissionFacts;
use super::super::question::tests::mission;
use super::super::question::{QuestionText, unsigned_answer};
use super::super::show::{next_step, persons};
use super::super::terms::tests::{brief, organism};
use super::*;

/// A mission of `agent` in which `zed` executes the first run. Its step has these further keys.
pub(in crate::work::mission) fn running(keys: &str) -> MissionFacts {
    let mut facts = MissionFacts { brief: brief(keys), ..mission(true) };
    facts.summary.next = "run".to_owned();
    let state = &mut facts.state;
    state.scope.steps = facts.brief.steps.iter().map(Contract::summary).collect();
    state.scope.places = facts.brief.places.clone();
    (state.proofs, state.readiness) = (vec![None; facts.brief.steps.len()], None);
    (state.agent, state.work.principal) = (id("zed"), Some(id("agent")));
    state.work.run = Some(WorkerRun {
        id: Digest::ZERO,
        position: PositionId::Step(0),
        attempt: 1,
        epoch: 1,
        terms: state.current_work().expect("work").clone(),
        worker: id("zed"),
        phase: RunPhase::Executing,
        since: 0,
        packet: None,
        commit: None,
        approver: None,
    });
    facts
}

pub(in crate::work::mission) fn event(head: u64, change: MissionChange) -> MissionEventRecord {
    MissionEventRecord { mission: MissionNumber(7), event_number: head, change, basis: MissionBasis::Journal }
}

fn ended(head: u64) -> MissionEventRecord {
    event(
        head,
        MissionChange::Run {
            id: Digest::ZERO,
            change: RunChange::Ended { end: RunEnd::BaseMoved, failed_check: None },
        },
    )
}

#[test]
fn the_confirmation_shows_the_task_and_its_terms() {
    let facts = running("panel = ['zed', 'ada']\ndeadline = 90\npaths = ['src']");
    let mut reading = QuestionText::new(&facts);
    reading.push_scope(&facts).expect("a scope");
    let text = reading.to_text();
    for line in [
        "task for the work: repair it",
        "worker: zed",
        "fallback workers: ada",
        "reviewers: rev",
        "checks: test",
        "paths: src",
        "attempts: 5",
        "provider hosts: ada.example, rev.example, zed.example",
        "chair: rev",
        "deadline: 90 seconds",
    ] {
        assert!(text.contains(&format!("step 1, {line}\n")), "{line} in {text}");
    }
}

#[test]
fn a_founder_reads_the_findings_and_only_the_cause_that_the_answer_signs() {
    let mut facts = running("");
    let mut contract = facts.brief.steps[1].summary();
    contract.digest = StallCause::Attempts.digest();
    let position = MissionPosition { branch: Some(1), ..facts.state.path[0].clone() };
    facts.state.path.push(position);
    facts.state.work.progress.entry(PositionId::Step(0)).or_default().findings = vec![5, 6, 7, 8, 9];
    facts.events = vec![ended(9)];
    let mut question = |cause| {
        let branch = OpenBranch {
            number: 1,
            kind: BranchKind::Stalled,
            is_blocking: true,
            cause: id(cause),
            contract: contract.clone(),
            amount: 40,
        };
        facts.state.branches.insert(1, branch);
        let mut reading = QuestionText::new(&facts);
        reading.push_current(&facts).map(|()| reading.to_text())
    };
    let text = question("attempts").expect("a question");
    for part in [
        "the last attempt has failed",
        "base_moved",
        "earlier findings: not shown here",
        "if yes: ",
        "it grows by 40, to 40",
        AFTER_NO,
        "--outcome failed",
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
    assert!(question("cleanup").is_err());
}

#[test]
fn a_judge_answers_only_after_the_panel_and_reads_its_decision() {
    let mut facts = running("[[steps]]\njudge = 'a'\nclaim = 'b'\npanel = ['zed', 'ada']");
    facts.state.proofs[0] = Some(Digest::ZERO);
    let is_asked = |it: &MissionFacts| unsigned_answer(it, MissionDecision::Approve, Text::default()).is_ok();
    assert!(!is_asked(&facts));
    facts.state.work.progress.entry(PositionId::Step(1)).or_default().plan = Some(9);
    facts.events =
        vec![event(9, MissionChange::Run { id: Digest::ZERO, change: RunChange::Chosen(ReviewVerdict::Approve) })];
    let mut reading = QuestionText::new(&facts);
    reading.push_current(&facts).expect("a question");
    assert!(is_asked(&facts) && reading.to_text().contains("panel_chosen"));
}

#[test]
fn next_names_the_phase_and_its_party_and_no_act_of_the_worker_service() {
    let (mut facts, (mut rules, _)) = (running("panel = ['zed', 'ada']"), organism());
    let next = |facts: &MissionFacts| {
        let it = next_step(facts, &rules).expect("a step");
        assert_eq!(it.command.as_deref(), Some("redlatch mission watch m7"));
        format!("{}: {}", it.run.expect("a run").phase, join(&it.who))
    };
    assert_eq!(next(&facts), "executing: zed");
    facts.state.work.run.as_mut().expect("a run").phase = RunPhase::Review;
    assert_eq!(next(&facts), "review: rev");
    facts.summary.next = "complete".to_owned();
    next(&facts);
    facts.summary.next = "panel".to_owned();
    facts.state.work.progress.entry(PositionId::Step(0)).or_default().panel = Some(OpenPanel {
        id: Digest::ZERO,
        stage: PanelStage::Sealing,
        since: 0,
        seals: [(id("zed"), Digest::ZERO)].into(),
        answers: [].into(),
        epoch: 1,
    });
    assert_eq!(next(&facts), "judging: ada");
    let fallback = rules.subjects.iter_mut().find(|it| it.subject_id.as_str() == "ada");
    fallback.expect("enrolled").person = Some(id("deputy"));
    assert_eq!(persons("judge", &facts.state, &rules), ["approver"]);
}

#[test]
fn a_note_has_the_end_of_the_run_and_then_the_report() {
    let (text, list) = (LongText::lossy("no"), vec![Text::lossy("a")]);
    let debrief = Debrief { outcome: text.clone(), deviations: list.clone(), ..Debrief::default() };
    let failed = describe_change(
        &RunChange::Ended { end: RunEnd::Lost, failed_check: None },
        Some(&RunAct::Fail { end: RunEnd::Lost, debrief }),
    );
    assert_eq!(failed, "lost: no; deviation: a");
    let answer = ReviewAnswer { verdict: ReviewVerdict::Change, summary: text, findings: list, release: None };
    let chosen = describe_change(&RunChange::Chosen(answer.verdict), Some(&RunAct::Choose(answer)));
    assert_eq!(chosen, "CHANGE: no; reason: a");
}

#[test]
fn a_later_landing_does_not_count_for_a_run_that_has_ended() {
    let dispatch = RunChange::Dispatched(RunOrder { worker: id("zed"), attempt: 1, cost: 0 });
    let mut events = vec![
        event(1, MissionChange::Run { id: Digest::ZERO, change: dispatch }),
        event(3, MissionChange::Landed(IntentDigest(Digest::ZERO))),
    ];
    assert_eq!(last(&events).expect("a run").phase, "landed");
    events.insert(1, ended(2));
    assert_eq!(last(&events).expect("a run").phase, "archived");
}
