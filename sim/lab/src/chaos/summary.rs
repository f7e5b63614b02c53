//! Turns the record of a chaos run into its report: checks each promise, and computes the figures about REDs and
//! faults. This module does no I/O.
//!
//! Each RED is aimed at a *gap*, the time between two steps of an action. It *hits* the gap in which it is really
//! latched.

use redlatch_base::build_id;
use redlatch_client::answer::{
    self, ChaosFault, ChaosGap, ChaosLanding, ChaosLeader, ChaosPromise, ChaosRed, ChaosReport, Decimal,
};
use redlatch_types::records::{CALLS, RELEASES};

use super::check::{Journal, PROMISES, Promise};
use super::race;
use super::record::{Gap, Injected, Record, Red};
use super::schedule::Expected;

/// The state of a promise that was kept, and the verdict of a complete run that has broken no promise.
pub(super) const HELD: &str = "held";
pub(super) const BROKEN: &str = "broken";
/// The maximum number of findings that the report lists for one promise. One cause often has hundreds of effects.
const FINDINGS_MAX: usize = 10;

pub(super) fn report(record: &Record) -> ChaosReport {
    let journal = Journal::at_the_end(record);
    let promises: Vec<ChaosPromise> = PROMISES.iter().map(|it| promise(it, record, &journal)).collect();
    let is_complete = !record.is_interrupted && !record.journals.is_empty() && record.landed().next().is_some();
    let verdict = match (promises.iter().any(|it| it.state == BROKEN), is_complete) {
        (true, _) => BROKEN,
        (false, true) => HELD,
        (false, false) => "incomplete",
    };
    let leaders = record.leaders.iter().map(|(term, (at, node))| ChaosLeader {
        at_ms: Decimal(*at),
        node: node.clone(),
        term: Decimal(*term),
    });
    let landings = record.attempts.iter().map(|it| ChaosLanding {
        at_ms: Decimal(it.ended),
        took_ms: Decimal(it.ended - it.begun),
        branch: it.branch.clone(),
        failure: it.told.clone().err(),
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

/// Returns the last RED, and the fault during which it was raised, if any. The run prints these after each round.
pub(super) fn latest(record: &Record) -> (Option<ChaosRed>, Option<ChaosFault>) {
    let last = record.reds.last();
    let during = record.faults.last().filter(|fault| last.is_some_and(|it| it.ordered <= fault.left));
    (last.map(|it| red(it, record, &Journal::default())), during.map(|it| fault(it, record)))
}

/// The gap with the fewest latches so far.
pub(super) fn least_hit_gap(record: &Record) -> Gap {
    let journal = Journal::so_far(record);
    // In a tie, the first gap in this list wins. The narrowest gaps come first, because the REDs of the rounds with
    // faults hit the wider gaps anyway.
    let gaps = [Gap::Commit, Gap::Prepare, Gap::Move, Gap::Claim, Gap::Authorize];
    let least = gaps.into_iter().min_by_key(|it| gap(*it, record, &journal).hits);
    least.unwrap_or(Gap::Commit)
}

fn promise(promise: &Promise, record: &Record, journal: &Journal) -> ChaosPromise {
    let (checked, mut findings) = (promise.check)(record, journal);
    let state = match (findings.is_empty(), checked) {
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
        checked: count(checked),
        findings,
    }
}

/// Counts the REDs that have hit this gap, and who has won the races that were aimed at it. The RED wins if it was
/// latched in this gap or an earlier one, and the action had no effect.
fn gap(gap: Gap, record: &Record, journal: &Journal) -> ChaosGap {
    let mut red_won = 0;
    let mut landing_won = 0;
    let mut hits = 0;
    for red in &record.reds {
        let Some((hit_gap, has_moved)) = race_of(red, record, journal) else {
            continue;
        };
        hits += u64::from(hit_gap == Some(gap));
        if red.aim.is_some_and(|(_, aimed)| aimed == gap) {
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

/// Returns the gap that a RED has hit, and whether the raced action has moved its ref. Returns `None` if there was no
/// race. `Journal::race` has the details.
fn race_of(red: &Red, record: &Record, journal: &Journal) -> Option<(Option<Gap>, bool)> {
    let (intent, _) = red.aim?;
    let (position, _) = latch_of(red, record)?;
    journal.race(record, intent, position)
}

/// Position and time of a RED's latch.
fn latch_of(red: &Red, record: &Record) -> Option<(u64, u64)> {
    let mut leaves = record.leaves.iter();
    let latch = leaves.find(|(_, (_, event))| race::latches(event, red.number));
    latch.map(|(position, (at, _))| (*position, *at))
}

fn red(red: &Red, record: &Record, journal: &Journal) -> ChaosRed {
    let hit_gap = race_of(red, record, journal).and_then(|(gap, _)| gap);
    let [hold_ms, latch_ms] = times(red, record);
    ChaosRed {
        at_ms: Decimal(red.ordered),
        scope: red.scope.to_string(),
        against: red.against.map(|it| it.to_string()),
        aimed_before: red.aim.map(|(_, gap)| gap.word().to_owned()),
        latched_before: hit_gap.map(|it| it.word().to_owned()),
        hold_ms,
        latch_ms,
    }
}

/// The times from the order of a RED to its HOLD and to its latch.
fn times(red: &Red, record: &Record) -> [Option<Decimal>; 2] {
    let latched = latch_of(red, record).map(|(_, at)| at);
    [red.held, latched].map(|at| Some(Decimal(at?.saturating_sub(red.ordered))))
}

fn fault(fault: &Injected, record: &Record) -> ChaosFault {
    let red = record.reds.iter().find(|it| it.ordered >= fault.begun);
    let [hold_ms, latch_ms] = red.map(|it| times(it, record)).unwrap_or_default();
    let expected = fault.fault.expected();
    let next = record.landing_after(fault.ended).filter(|_| expected != Expected::Stops);
    // The first leader was elected before any fault.
    let leaders = record.leaders.values().skip(1);
    let elections = leaders.filter(|(at, _)| (fault.begun..=fault.left).contains(at));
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
