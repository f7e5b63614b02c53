//! Checks after a chaos run whether redlatch has kept its promises, which `PROMISES` lists.
//!
//! Each check compares the answers that clients have received, the journals of the nodes, and the moves of the
//! branches. It reads only the run's record, and does no I/O.
//!
//! One event counts as earlier than another only if the observer has seen its end before the beginning of the other. So
//! a slow observer may miss a violation, but never reports a false one.

mod journal;
#[cfg(test)]
mod tests;

use redlatch_promises::{latches, steps};
use redlatch_types::event::Event;
use redlatch_types::records::RequestEnd;

use super::page::clock;
use super::race;
use super::record::{AcknowledgedLanding, EndedFault, RunRecord, SeenLeaf};
use super::schedule::ExpectedLandings;
pub(super) use journal::{JournalIndex, RaceResult};

/// A promise, and its check.
pub(super) struct Promise {
    pub(super) name: &'static str,
    pub(super) statement: &'static str,
    pub(super) check: fn(&RunRecord, &JournalIndex) -> PromiseOutcome,
}

pub(super) struct PromiseOutcome {
    /// How many things the check has examined.
    pub(super) examined: usize,
    pub(super) violations: Vec<String>,
}

pub(super) const PROMISES: [Promise; 9] = [
    Promise {
        name: "nothing_lost",
        statement: "Nothing that was acknowledged is lost, and all nodes have one journal.",
        check: nothing_lost,
    },
    Promise {
        name: "nothing_after_latch",
        statement: "After a latch, nothing in its scope is authorized, prepared, committed, claimed or counted, except its reset.",
        check: nothing_after_latch,
    },
    Promise {
        name: "late_moves",
        statement: "A claim from before a latch moves its ref or starts its program only within the freshness limit.",
        check: late_moves,
    },
    Promise { name: "used_once", statement: "No permission is used twice, or out of order.", check: used_once },
    Promise {
        name: "moves_have_markers",
        statement: "Every moved ref and every started program has its marker and its claim.",
        check: moves_have_markers,
    },
    Promise {
        name: "statuses_fresh",
        statement: "No status is older than what was acknowledged before it was asked for.",
        check: statuses_fresh,
    },
    Promise {
        name: "service_goes_on",
        statement: "Landings go on without one node or one verifier, and over a slow link.",
        check: service_goes_on,
    },
    Promise {
        name: "service_returns",
        statement: "Landings return without people after a fault, unless the fault must stop everything.",
        check: service_returns,
    },
    Promise {
        name: "requests_end",
        statement: "Every landing request ends, and lands at most once.",
        check: requests_end,
    },
];

fn nothing_lost(record: &RunRecord, journal: &JournalIndex) -> PromiseOutcome {
    let mut violations: Vec<String> =
        record.backup_failure.iter().map(|it| format!("the backup fails: {it}")).collect();
    if record.journals.is_empty() {
        return PromiseOutcome { examined: 0, violations };
    }
    let differs = |(position, event): &(&u64, &Event)| journal.events.get(position) != Some(event);
    for (node, events) in &record.journals {
        let first_difference = events.iter().find(differs);
        violations.extend(first_difference.map(|(at, _)| format!("the journal of {node} has another leaf at {at}")));
    }
    let end = journal.events.last_key_value().map_or(0, |(at, _)| at + 1);
    // Each leaf that a node has shown during the run must be in the final journal. The exceptions are leaves that were
    // appended while the final journals were being read.
    let seen =
        record.leaves.range(..end.max(record.size_before_final_read)).map(|(position, leaf)| (position, &leaf.event));
    let lost = seen.clone().find(differs);
    violations.extend(lost.map(|(at, event)| format!("the leaf {} at {at} was shown, and is gone", event.word())));
    let acknowledged =
        record.attempts.iter().filter_map(|attempt| Some((&attempt.branch, attempt.answer.clone().ok()?)));
    for (branch, AcknowledgedLanding { intent, position }) in acknowledged.clone() {
        let landing = journal.landings.get(&intent);
        if landing.and_then(|it| it.committed) != Some(position) {
            violations.push(format!("the landing {intent} was acknowledged at {position}, and has no COMMIT there"));
        } else if let Some(tip) = record.tips.get(branch)
            && !journal.allows_tip(branch, &tip.commit, position)
        {
            violations.push(format!("{branch} has lost the landing {intent}"));
        }
    }
    let answers = record.approvals.iter().chain(&record.backups);
    let missing = answers.clone().filter(|it| it.position >= end);
    violations.extend(
        missing.map(|answer| format!("an answer named the position {}, which the journal lacks", answer.position)),
    );
    let unlatched = record.reds.iter().filter(|red| !journal.events.values().any(|it| race::latches(it, red.number)));
    if !record.is_interrupted {
        violations.extend(unlatched.map(|red| format!("RED {} was accepted, and is not latched", red.number)));
    }
    let examined = seen.count() + acknowledged.count() + answers.count() + record.reds.len();
    PromiseOutcome { examined, violations }
}

fn nothing_after_latch(_: &RunRecord, journal: &JournalIndex) -> PromiseOutcome {
    let violation = latches::check_acts(&journal.facts, &journal.acts.by_position).err();
    PromiseOutcome { examined: journal.latches.len(), violations: violation.into_iter().collect() }
}

/// Finds each claimed landing that a later latch covers. Its ref may still move, but only within the git gate's
/// freshness limit after that latch.
fn late_moves(record: &RunRecord, journal: &JournalIndex) -> PromiseOutcome {
    let mut examined = 0;
    let mut violations = Vec::new();
    for landing in journal.landings.values() {
        let Some(claimed) = landing.claimed else {
            continue;
        };
        let mut later_latches = journal.latches.range(claimed..);
        let latch = later_latches.find(|(_, scopes)| !scopes.is_disjoint(&landing.scopes));
        let Some(SeenLeaf { at: latched_at, .. }) = latch.and_then(|(at, _)| record.leaves.get(at)) else {
            continue;
        };
        let moved = journal.move_of(record, landing);
        // The ref has moved at some time between `after` and `before`. If that was certainly before the latch, the
        // landing does not test the promise.
        examined += usize::from(moved.is_none_or(|it| it.before > *latched_at));
        if let Some(moved) = moved.filter(|moved| moved.after > latched_at + record.freshness) {
            violations.push(format!("{} moved at least {} ms after a latch", moved.branch, moved.after - latched_at));
        }
    }
    PromiseOutcome { examined, violations }
}

fn used_once(_: &RunRecord, journal: &JournalIndex) -> PromiseOutcome {
    let checks = [steps::check_single_use, steps::check_order];
    let violations = checks.iter().filter_map(|check| check(&journal.steps).err());
    PromiseOutcome {
        examined: journal.steps.values().filter(|it| it.is_positive()).count(),
        violations: violations.collect(),
    }
}

fn moves_have_markers(record: &RunRecord, journal: &JournalIndex) -> PromiseOutcome {
    if record.journals.is_empty() {
        return PromiseOutcome { examined: 0, violations: Vec::new() };
    }
    let from_first_leaf = 0;
    let without_marker =
        record.moves.iter().filter(|moved| !journal.allows_tip(&moved.branch, &moved.to, from_first_leaf));
    let violations = without_marker.map(|moved| {
        format!("at {}, {} moved to \"{}\" without a claimed marker", clock(moved.before), moved.branch, moved.to)
    });
    PromiseOutcome { examined: record.moves.len(), violations: violations.collect() }
}

fn statuses_fresh(record: &RunRecord, _: &JournalIndex) -> PromiseOutcome {
    let shown = record.leaves.iter().map(|(position, leaf)| (leaf.at, *position));
    let landed = record
        .attempts
        .iter()
        .filter_map(|attempt| attempt.answer.as_ref().ok().map(|landing| (attempt.ended, landing.position)));
    let answered = record.approvals.iter().chain(&record.backups).map(|answer| (answer.at, answer.position));
    // Each pair has a time, and a position of the journal that was acknowledged at that time.
    let mut acknowledgements: Vec<(u64, u64)> = shown.chain(landed).chain(answered).collect();
    acknowledgements.sort_unstable();
    // Each entry gets the highest position that was acknowledged until then.
    let mut highest = 0_u64;
    for (_, position) in &mut acknowledgements {
        highest = highest.max(*position);
        *position = highest;
    }
    let stale = record.statuses.iter().filter_map(|status| {
        let earlier_count = acknowledgements.partition_point(|(at, _)| *at < status.asked);
        let (_, position) = acknowledgements[..earlier_count].last()?;
        let at = clock(status.asked);
        let node = &status.node;
        let leaves = status.leaves;
        (leaves <= *position)
            .then(|| format!("at {at}, {node} signed a status of {leaves} leaves, without leaf {position}"))
    });
    PromiseOutcome { examined: record.statuses.len(), violations: stale.collect() }
}

fn service_goes_on(record: &RunRecord, _: &JournalIndex) -> PromiseOutcome {
    let faults = record.faults.iter().filter(|injected| injected.fault.expected() == ExpectedLandings::GoesOn);
    let has_landed = |fault: &EndedFault| {
        record.landed().any(|landing| landing.begun > fault.effective && landing.ended <= fault.ended)
    };
    let stalled = faults.clone().filter(|it| !has_landed(it));
    let violations = stalled.map(|fault| format!("nothing landed during {}", describe(fault)));
    PromiseOutcome { examined: faults.count(), violations: violations.collect() }
}

fn service_returns(record: &RunRecord, _: &JournalIndex) -> PromiseOutcome {
    let violations = record.faults.iter().filter_map(|injected| match injected.fault.expected() {
        ExpectedLandings::Stops => {
            let has_landed = record.landed().any(|landing| landing.begun > injected.ended);
            has_landed.then(|| format!("a landing passed after {}", describe(injected)))
        }
        _ => {
            let has_returned = record.landing_after(injected.ended).is_some_and(|at| at <= injected.wait_ended);
            (!has_returned).then(|| {
                format!(
                    "nothing landed for {} s after {}",
                    (injected.wait_ended - injected.ended) / 1_000,
                    describe(injected)
                )
            })
        }
    });
    let stall = record.stall.iter().map(|problem| format!("the organism did not become whole again: {problem}"));
    PromiseOutcome { examined: record.faults.len(), violations: violations.chain(stall).collect() }
}

fn requests_end(record: &RunRecord, journal: &JournalIndex) -> PromiseOutcome {
    let wait = &record.queue_wait;
    let violations = journal.requests.iter().filter_map(|(id, request)| {
        // A request is late if it was submitted before the run's final wait, and has not ended during that wait.
        let is_late = request.submitted < wait.start && request.ends.iter().all(|(at, _)| *at >= wait.end);
        let flaw = match (&request.claims[..], &request.ends[..]) {
            ([_, _, ..], _) => "was claimed twice",
            (_, [_, _, ..]) => "has ended twice",
            ([claimed], [(ended, _)]) if claimed > ended => "was claimed after its end",
            ([], [(_, RequestEnd::Landed)]) => "has landed without a claim",
            _ if is_late => "did not end in time",
            _ => return None,
        };
        Some(format!("the request {id} at {} {flaw}", request.submitted))
    });
    PromiseOutcome { examined: journal.requests.len(), violations: violations.collect() }
}

/// Describes a fault for the text of a violation.
fn describe(fault: &EndedFault) -> String {
    format!("the fault at {} ({}: {})", clock(fault.begun), fault.fault.kind.word(), fault.description)
}
