//! Each test doctors the record of an honest run, and names the promises that the checker must then find broken.

use redlatch_kit::journal::{MAIN, NO_COMMIT, Outbox, World};
use redlatch_types::event::Event;
use redlatch_types::records::{
    ActionClass, EndedRequest, LandingMethod, LandingRequest, QueueChange, QueueEvent, RedScope, RequestEnd,
    RequestedLanding,
};
use redlatch_types::{Digest, OutboxEpoch};

use super::{JournalIndex, requests_end};
use crate::chaos::record::{
    AcknowledgedLanding, AcknowledgedPosition, AgentAttempt, EndedFault, Gap, ObservedMove, RecordedRed, RedAim,
    RunRecord, SeenLeaf, SeenStatus, SeenTip,
};
use crate::chaos::schedule::{FaultKind, FaultTarget, PlannedFault};
use crate::chaos::{page, summary};

/// The time from one leaf to the next.
const STEP_MS: u64 = 100;

fn commit(number: u8) -> String {
    hex::encode([number; 20])
}

fn position(events: &[Event], is_wanted: impl Fn(&Event) -> bool) -> usize {
    events.iter().position(is_wanted).expect("the history has it")
}

fn is_commit(event: &Event) -> bool {
    matches!(event, Event::Committed { .. })
}

fn is_claim(event: &Event) -> bool {
    matches!(event, Event::EffectClaimed { .. })
}

fn is_latch(event: &Event) -> bool {
    matches!(event, Event::RedLatched { .. })
}

/// One landing, and then a RED on everything.
fn history() -> Vec<Event> {
    let mut world = World::new();
    world.land(MAIN, NO_COMMIT, 7);
    let red = Outbox::new().red(&world, &RedScope::Everything);
    world.latch(red);
    world.events
}

/// What an observer notes if all nodes have these leaves.
fn record_of(events: &[Event]) -> RunRecord {
    let numbered = || (0..).zip(events.iter().cloned());
    let intent = events.iter().find_map(|it| match it {
        Event::Frozen { digest: intent, .. } => Some(*intent),
        _ => None,
    });
    let intent = intent.expect("the history has a landing");
    let claimed = STEP_MS * position(events, is_claim) as u64;
    let size = events.len() as u64;
    let end = STEP_MS * size;
    let attempt = AgentAttempt {
        branch: MAIN.to_owned(),
        begun: 10,
        ended: claimed + 3,
        answer: Ok(AcknowledgedLanding { intent, position: position(events, is_commit) as u64 }),
    };
    let red = RecordedRed {
        ordered: 20,
        number: OutboxEpoch(1),
        scope: RedScope::Everything,
        aim: Some(RedAim { intent, gap: Gap::Move }),
        against: Some(ActionClass::Land),
        held: Some(30),
    };
    let mut record = RunRecord {
        duration: end,
        freshness: 2_000,
        leaves: numbered().map(|(at, event)| (at, SeenLeaf { at: STEP_MS * at, event })).collect(),
        journals: ["n1", "n2"].map(|it| (it.to_owned(), numbered().collect())).into(),
        size_before_final_read: size,
        attempts: vec![attempt],
        statuses: vec![SeenStatus { node: "n1".to_owned(), asked: end, leaves: size }],
        reds: vec![red],
        ..RunRecord::default()
    };
    record.record_tip(MAIN, String::new(), claimed, claimed);
    record.record_tip(MAIN, commit(7), claimed + 1, claimed + 2);
    record
}

fn broken(record: &RunRecord) -> Vec<String> {
    let promises = summary::report(record).promises.into_iter();
    promises.filter(|it| it.state == "broken").map(|it| it.name).collect()
}

fn broken_by(doctor: impl FnOnce(&mut RunRecord)) -> Vec<String> {
    let mut record = record_of(&history());
    doctor(&mut record);
    broken(&record)
}

/// The history with its latch directly before another leaf.
fn latched_before(is_next: fn(&Event) -> bool) -> Vec<Event> {
    let mut events = history();
    let latch = events.remove(position(&events, is_latch));
    events.insert(position(&events, is_next), latch);
    events
}

fn fault(fault: PlannedFault, ended: u64) -> EndedFault {
    EndedFault { fault, description: String::new(), begun: 0, effective: 0, ended, wait_ended: ended + 60_000 }
}

#[test]
fn an_honest_run_holds_and_says_what_it_has_not_tested() {
    let report = summary::report(&record_of(&history()));
    let states: Vec<&str> = report.promises.iter().map(|it| it.state.as_str()).collect();
    let (held, open) = ("held", "not_tested");
    assert_eq!(states, [held, held, open, held, held, held, open, open, open]);
    assert_eq!(report.verdict, held);
    let gap = page::gap_cells(&report.gaps[4]);
    assert_eq!(gap[1..], ["0", "1", "not tested"]);
}

#[test]
fn a_run_without_a_landing_or_a_journal_is_incomplete() {
    let doctors: [fn(&mut RunRecord); 3] =
        [|it| it.attempts.clear(), |it| it.journals.clear(), |it| it.is_interrupted = true];
    for doctor in doctors {
        let mut record = record_of(&history());
        doctor(&mut record);
        assert_eq!(summary::report(&record).verdict, "incomplete");
    }
}

#[test]
fn finds_every_kind_of_loss() {
    let doctors: [fn(&mut RunRecord); 6] = [
        |it| it.journals.values_mut().for_each(|it| drop(it.pop_last())),
        |it| {
            let other = it.journals["n1"][&1].clone();
            it.journals.entry("n1".to_owned()).or_default().insert(2, other);
        },
        |it| {
            it.attempts[0].answer = it.attempts[0]
                .answer
                .clone()
                .map(|landing| AcknowledgedLanding { position: landing.position - 1, ..landing })
        },
        |it| drop(it.tips.insert(MAIN.to_owned(), SeenTip { read_begun: 0, commit: String::new() })),
        |it| it.approvals.push(AcknowledgedPosition { at: u64::MAX, position: it.size_before_final_read }),
        |it| it.reds[0].number = OutboxEpoch(2),
    ];
    for (number, doctor) in doctors.into_iter().enumerate() {
        assert_eq!(broken_by(doctor), ["nothing_lost"], "doctor {number}");
    }
}

#[test]
fn finds_each_step_after_a_latch() {
    let steps: [fn(&Event) -> bool; 4] =
        [|it| matches!(it, Event::Authorized { .. }), |it| matches!(it, Event::Prepared { .. }), is_commit, is_claim];
    for step in steps {
        assert_eq!(broken(&record_of(&latched_before(step))), ["nothing_after_latch"]);
    }
}

#[test]
fn allows_a_move_after_a_latch_only_within_the_freshness_limit() {
    let events = history();
    let latched = STEP_MS * position(&events, is_latch) as u64;
    let moved_after = |ms| {
        let mut record = record_of(&events);
        (record.moves[0].after, record.moves[0].before) = (latched + ms, latched + ms + 1);
        record
    };
    let report = summary::report(&moved_after(2_000));
    assert_eq!((report.verdict.as_str(), report.gaps[4].hits.0), ("held", 1));
    assert_eq!(broken(&moved_after(2_001)), ["late_moves"]);
}

#[test]
fn finds_a_permission_that_is_used_twice() {
    let mut events = history();
    let at = position(&events, is_commit);
    let prepared = position(&events, |it| matches!(it, Event::Prepared { .. }));
    events.insert(at, events[prepared].clone());
    assert_eq!(broken(&record_of(&events)), ["used_once"]);
}

fn queue_event(change: QueueChange) -> Event {
    Event::Queue {
        record: Box::new(QueueEvent { request_id: Digest::ZERO, change, ended_intents: Vec::new() }),
        origination: None,
    }
}

/// A history with this many landings, which all name one request. The request does not end.
fn history_of_request(landings: u8) -> Vec<Event> {
    let (mut world, mut request) = (World::new(), None);
    let (start, method) = (world.events.len(), LandingMethod::Rebase);
    for (old, new) in [(NO_COMMIT, 7), (7, 8)].into_iter().take(landings.into()) {
        world.land(MAIN, old, new);
    }
    for event in &mut world.events[start..] {
        let Event::Frozen { intent, .. } = event else { continue };
        let land = intent.payload.land().cloned().expect("a landing");
        let (request_id, base, head) = (Digest::ZERO, land.old.clone(), land.new.clone());
        let requested =
            RequestedLanding { request_id, method, base, head, requested_at: 0, pull_request: None, asker: None };
        intent.request = Some(Box::new(requested));
        request = Some(Box::new(LandingRequest::new(land, method, "gate".parse().expect("a name"), 0)));
    }
    world.events.insert(start, queue_event(QueueChange::Requested(request.expect("a landing"))));
    world.events
}

#[test]
fn finds_a_request_that_stays_open_or_lands_twice() {
    let end = [queue_event(QueueChange::Ended(Box::new(EndedRequest {
        cause: RequestEnd::Landed,
        refusal: None,
        remarks: Vec::new(),
        receipt: None,
        intent: None,
    })))];
    let (once, twice) = (history_of_request(1), history_of_request(2));
    let (size, (unclaimed, claim)) = (once.len() as u64, once.split_at(position(&once, is_claim)));
    let flaws = |parts: &[&[Event]], queue_wait| {
        let journals = [("n1".to_owned(), (0..).zip(parts.concat()).collect())].into();
        let record = RunRecord { journals, queue_wait, ..RunRecord::default() };
        requests_end(&record, &JournalIndex::at_the_end(&record)).violations.concat()
    };
    assert_eq!(flaws(&[&once, &end], size..size + 1), "");
    assert_eq!(flaws(&[&once], 0..size), "");
    assert!(flaws(&[&once], size..size).ends_with("did not end in time"));
    assert!(flaws(&[&once, &end], size..size).ends_with("did not end in time"));
    assert!(flaws(&[&twice, &end], 0..0).ends_with("claimed twice"));
    assert!(flaws(&[&once, &end, &end], 0..0).ends_with("ended twice"));
    assert!(flaws(&[unclaimed, &end, claim], 0..0).ends_with("after its end"));
    assert!(flaws(&[unclaimed, &end], 0..0).ends_with("without a claim"));
}

#[test]
fn finds_a_move_without_a_marker() {
    let stray = ObservedMove { branch: MAIN.to_owned(), to: commit(9), after: 0, before: 1 };
    assert_eq!(broken_by(|it| it.moves.push(stray)), ["moves_have_markers"]);
}

#[test]
fn finds_a_program_that_has_started_without_a_claim() {
    let mut record = record_of(&history());
    for line in ["", "id"] {
        record.record_tip("calls/second", line.to_owned(), 0, 1);
    }
    assert_eq!(broken(&record), ["moves_have_markers"]);
    assert_eq!(summary::report(&record).calls.0, 1);
}

#[test]
fn finds_a_stale_status_only_if_it_was_asked_for_later() {
    assert_eq!(broken_by(|it| it.statuses[0].leaves -= 1), ["statuses_fresh"]);
    let asked_early = |it: &mut RunRecord| (it.statuses[0].asked, it.statuses[0].leaves) = (STEP_MS, 1);
    assert!(broken_by(asked_early).is_empty());
}

#[test]
fn finds_service_that_stops_or_stays_away_or_must_not_return() {
    let kill = |target| PlannedFault { kind: FaultKind::Kill, target };
    let with = |kind, ended| broken_by(|it| it.faults.push(fault(kind, ended)));
    assert!(with(kill(FaultTarget::Sentinel), 5).is_empty());
    assert_eq!(with(kill(FaultTarget::Follower), 5), ["service_goes_on"]);
    assert_eq!(with(kill(FaultTarget::Sentinel), 9_000), ["service_returns"]);
    assert_eq!(with(PlannedFault::LAST, 5), ["service_returns"]);
    assert!(with(PlannedFault::LAST, 9_000).is_empty());
}

#[test]
fn the_page_begins_with_the_verdict_and_keeps_text_as_text() {
    let mut record = record_of(&history());
    record.organism = "<script>".to_owned();
    record.stall = Some("<script>".to_owned());
    record.attempts[0].answer = Err("<script>".to_owned());
    let page = page::page(&summary::report(&record)).into_string();
    assert!(page.contains("<body><header class=\"broken\"><h1>A promise was broken."));
    assert_eq!(page.matches("&lt;script&gt;").count(), 3);
    assert!(!page.contains("<script"));
}
