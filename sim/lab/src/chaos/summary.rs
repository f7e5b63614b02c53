//! Turns the record of a chaos run into its report: checks each promise, and computes the figures about REDs and
//! faults. This module does no I/O.

use redlatch_base::build_id;
use redlatch_client::answer::{
    self, ChaosFault, ChaosGap, ChaosLanding, ChaosLeader, ChaosPromise, ChaosRed, ChaosReport, Decimal,
};
use redlatch_types::records::{CALLS, RELEASES};

use super::check::{JournalIndex, PROMISES, Promise, PromiseOutcome, RaceResult};
use super::race;
use super::record::{EndedFault, Gap, RecordedRed, RunRecord, SeenLeader};
use super::schedule::ExpectedLandings;

/// The state of a promise that was kept, and the verdict of a complete run that has broken no promise.
pub(super) const HELD: &str = "held";
pub(super) const BROKEN: &str = "broken";
/// The maximum number of findings that the report lists for one promise. One cause often has hundreds of effects.
const FINDINGS_MAX: usize = 10;

pub(super) fn report(record: &RunRecord) -> ChaosReport {
    let journal = JournalIndex::at_the_end(record);
    let promises: Vec<ChaosPromise> = PROMISES.iter().map(|it| promise(it, record, &journal)).collect();
    let is_complete = !record.is_interrupted && !record.journals.is_empty() && record.landed().next().is_some();
    let verdict = match (promises.iter().any(|it| it.state == BROKEN), is_complete) {
        (true, _) => BROKEN,
        (false, true) => HELD,
        (false, false) => "incomplete",
    };
    let leaders = record.leaders.iter().map(|(term, SeenLeader { at, node })| ChaosLeader {
        at_ms: Decimal(*at),
        node: node.clone(),
        term: Decimal(*term),
    });
    let landings = record.attempts.iter().map(|attempt| ChaosLanding {
        at_ms: Decimal(attempt.ended),
        took_ms: Decimal(attempt.ended - attempt.begun),
        branch: attempt.branch.clone(),
        failure: attempt.answer.clone().err(),
    });
    // The record stores each start of an effector's program as a move of its resource.
    let starts = |prefix| {
        let moves = record.moves.iter();
        count(moves.filter(|it| it.branch.starts_with(prefix)).count())
    };
    ChaosReport {
        verdict: verdict.to_owned(),
        promises,
        organism: record.organism.clone(),
        date: record.date.clone(),
        build: build_id::build_id().to_owned(),
        seed: record.seed.map(Decimal),
        nodes: answer::count(record.nodes),
        duration_ms: Decimal(record.duration),
        gaps: Gap::ALL.map(|it| gap(it, record, &journal)).into(),
        faults: record.faults.iter().map(|it| fault(it, record)).collect(),
        not_injected: record.not_injected.clone(),
        reds: record.reds.iter().map(|it| red(it, record, &journal)).collect(),
        leaders: leaders.collect(),
        landings: landings.collect(),
        approvals: count(record.approvals.len()),
        missions: Decimal(record.missions),
        backups: count(record.backups.len()),
        calls: starts(CALLS),
        promotions: starts(RELEASES),
    }
}

/// What the run prints after each round.
pub(super) struct LatestRound {
    pub(super) red: Option<ChaosRed>,
    /// The fault during which that RED was raised.
    pub(super) fault: Option<ChaosFault>,
}

pub(super) fn latest(record: &RunRecord) -> LatestRound {
    let last = record.reds.last();
    let during = record.faults.last().filter(|fault| last.is_some_and(|it| it.ordered <= fault.wait_ended));
    LatestRound {
        red: last.map(|last| red(last, record, &JournalIndex::default())),
        fault: during.map(|it| fault(it, record)),
    }
}

/// The gap with the fewest latches so far.
pub(super) fn least_hit_gap(record: &RunRecord) -> Gap {
    let journal = JournalIndex::so_far(record);
    // In a tie, the first gap in this list wins. The narrowest gaps come first, because the REDs of the rounds with
    // faults hit the wider gaps anyway.
    let gaps = [Gap::Commit, Gap::Prepare, Gap::Move, Gap::Claim, Gap::Authorize];
    let least = gaps.into_iter().min_by_key(|it| gap(*it, record, &journal).hits);
    least.unwrap_or(Gap::Commit)
}

fn promise(promise: &Promise, record: &RunRecord, journal: &JournalIndex) -> ChaosPromise {
    let PromiseOutcome { examined, violations: mut findings } = (promise.check)(record, journal);
    let state = match (findings.is_empty(), examined) {
        (false, _) => BROKEN,
        (true, 0) => "not_tested",
        (true, _) => HELD,
    };
    if findings.len() > FINDINGS_MAX {
        let omitted = findings.drain(FINDINGS_MAX..).count();
        findings.push(format!("and {omitted} more"));
    }
    ChaosPromise {
        name: promise.name.to_owned(),
        statement: promise.statement.to_owned(),
        state: state.to_owned(),
        checked: count(examined),
        findings,
    }
}

/// Counts the REDs that were latched in this gap, and who has won the races aimed at it. The RED wins if it
/// was latched in this gap or an earlier one, and the action had no effect.
fn gap(gap: Gap, record: &RunRecord, journal: &JournalIndex) -> ChaosGap {
    let mut red_won = 0;
    let mut landing_won = 0;
    let mut hits = 0;
    for red in &record.reds {
        let Some(RaceResult { hit_gap, has_moved }) = race_of(red, record, journal) else {
            continue;
        };
        hits += u64::from(hit_gap == Some(gap));
        if red.aim.is_some_and(|aim| aim.gap == gap) {
            if !has_moved && hit_gap.is_some_and(|hit_gap| hit_gap <= gap) {
                red_won += 1;
            } else {
                landing_won += 1;
            }
        }
    }
    ChaosGap {
        before: gap.word().to_owned(),
        red_won: Decimal(red_won),
        landing_won: Decimal(landing_won),
        hits: Decimal(hits),
    }
}

/// `None` if there was no race.
fn race_of(red: &RecordedRed, record: &RunRecord, journal: &JournalIndex) -> Option<RaceResult> {
    journal.race(record, red.aim?.intent, latch_position(red, record)?)
}

fn latch_position(red: &RecordedRed, record: &RunRecord) -> Option<u64> {
    let latch = record.leaves.iter().find(|(_, leaf)| race::latches(&leaf.event, red.number));
    latch.map(|(position, _)| *position)
}

fn red(red: &RecordedRed, record: &RunRecord, journal: &JournalIndex) -> ChaosRed {
    let hit_gap = race_of(red, record, journal).and_then(|it| it.hit_gap);
    let [hold_ms, latch_ms] = times(red, record);
    ChaosRed {
        at_ms: Decimal(red.ordered),
        scope: red.scope.to_string(),
        against: red.against.map(|it| it.to_string()),
        aimed_before: red.aim.map(|aim| aim.gap.word().to_owned()),
        latched_before: hit_gap.map(|it| it.word().to_owned()),
        hold_ms,
        latch_ms,
    }
}

/// The times from the order of a RED to its HOLD and to its latch.
fn times(red: &RecordedRed, record: &RunRecord) -> [Option<Decimal>; 2] {
    let latched = latch_position(red, record).map(|position| record.leaves[&position].at);
    [red.held, latched].map(|at| Some(Decimal(at?.saturating_sub(red.ordered))))
}

fn fault(fault: &EndedFault, record: &RunRecord) -> ChaosFault {
    let red = record.reds.iter().find(|it| it.ordered >= fault.begun);
    let [hold_ms, latch_ms] = red.map(|it| times(it, record)).unwrap_or_default();
    let expected = fault.fault.expected();
    let next = record.landing_after(fault.ended).filter(|_| expected != ExpectedLandings::Stops);
    // The first leader was elected before any fault.
    let leaders = record.leaders.values().skip(1);
    let elections = leaders.filter(|leader| (fault.begun..=fault.wait_ended).contains(&leader.at));
    ChaosFault {
        kind: fault.fault.kind.word(),
        description: fault.description.clone(),
        expected: expected.word().to_owned(),
        begun_at_ms: Decimal(fault.begun),
        ended_at_ms: Decimal(fault.ended),
        hold_ms,
        latch_ms,
        next_landing_ms: next.map(|at| Decimal(at - fault.ended)),
        elections: count(elections.count()),
    }
}

fn count(number: usize) -> Decimal {
    Decimal(number as u64)
}
