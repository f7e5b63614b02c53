//! Checks after a chaos run whether redlatch has kept its *promises*, which `PROMISES` lists.
//!
//! Each check compares the answers that clients have received, the journals of the nodes, and the moves of the
//! branches. It reads only the run's record, and does no I/O. A *case* is one thing that a check has examined, and a
//! *finding* describes a violation.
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
use super::record::{Injected, Record};
use super::schedule::Expected;
pub(super) use journal::Journal;

/// A promise, and its check.
pub(super) struct Promise {
    pub(super) name: &'static str,
    pub(super) statement: &'static str,
    pub(super) check: fn(&Record, &Journal) -> Checked,
}

/// The result of a check: the number of cases, and the findings.
pub(super) type Checked = (usize, Vec<String>);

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

fn nothing_lost(record: &Record, journal: &Journal) -> Checked {
    let mut findings: Vec<String> = record.backup_failure.iter().map(|it| format!("the backup fails: {it}")).collect();
    if record.journals.is_empty() {
        return (0, findings);
    }
    let differs = |(position, event): &(&u64, &Event)| journal.events.get(position) != Some(event);
    for (node, events) in &record.journals {
        let first_difference = events.iter().find(differs);
        findings.extend(first_difference.map(|(at, _)| format!("the journal of {node} has another leaf at {at}")));
    }
    let end = journal.events.last_key_value().map_or(0, |(at, _)| at + 1);
    // Each leaf that a node has shown during the run must be in the final journal. The exceptions are leaves that were
    // appended while the final journals were being read.
    let seen = record.leaves.range(..end.max(record.awaited)).map(|(position, (_, event))| (position, event));
    let lost = seen.clone().find(differs);
    findings.extend(lost.map(|(at, it)| format!("the leaf {} at {at} was shown, and is gone", it.word())));
    let acknowledged = record.attempts.iter().filter_map(|it| Some((&it.branch, it.told.clone().ok()?)));
    for (branch, (intent, position)) in acknowledged.clone() {
        let landing = journal.landings.get(&intent);
        if landing.and_then(|it| it.committed) != Some(position) {
            findings.push(format!("the landing {intent} was acknowledged at {position}, and has no COMMIT there"));
        } else if let Some((_, head)) = record.heads.get(branch)
            && !journal.follows(branch, head, position)
        {
            findings.push(format!("{branch} has lost the landing {intent}"));
        }
    }
    let answers = record.approvals.iter().chain(&record.backups);
    let missing = answers.clone().filter(|it| it.position >= end);
    findings.extend(missing.map(|it| format!("an answer named the position {}, which the journal lacks", it.position)));
    let unlatched = record.reds.iter().filter(|red| !journal.events.values().any(|it| race::latches(it, red.number)));
    if !record.is_interrupted {
        findings.extend(unlatched.map(|it| format!("RED {} was accepted, and is not latched", it.number)));
    }
    (seen.count() + acknowledged.count() + answers.count() + record.reds.len(), findings)
}

fn nothing_after_latch(_: &Record, journal: &Journal) -> Checked {
    let finding = latches::check_acts(&journal.facts, &journal.acts.by_position).err();
    (journal.latches.len(), finding.into_iter().collect())
}

/// Finds each claimed landing that a later latch covers. Its ref may still move, but only within the git gate's
/// freshness limit after that latch.
fn late_moves(record: &Record, journal: &Journal) -> Checked {
    let mut cases = 0;
    let mut findings = Vec::new();
    for landing in journal.landings.values() {
        let Some(claimed) = landing.claimed else {
            continue;
        };
        let mut later_latches = journal.latches.range(claimed..);
        let latch = later_latches.find(|(_, scopes)| !scopes.is_disjoint(&landing.scopes));
        let Some((latched_at, _)) = latch.and_then(|(at, _)| record.leaves.get(at)) else {
            continue;
        };
        let moved = journal.move_of(record, landing);
        // The ref has moved at some time between `after` and `before`. If that was certainly before the latch, the
        // landing does not test the promise.
        cases += usize::from(moved.is_none_or(|it| it.before > *latched_at));
        if let Some(moved) = moved.filter(|it| it.after > latched_at + record.freshness) {
            findings.push(format!("{} moved at least {} ms after a latch", moved.branch, moved.after - latched_at));
        }
    }
    (cases, findings)
}

fn used_once(_: &Record, journal: &Journal) -> Checked {
    let checks = [steps::check_single_use, steps::check_order];
    let findings = checks.iter().filter_map(|check| check(&journal.steps).err());
    (journal.steps.values().filter(|it| it.is_positive()).count(), findings.collect())
}

fn moves_have_markers(record: &Record, journal: &Journal) -> Checked {
    if record.journals.is_empty() {
        return (0, Vec::new());
    }
    let from_first_leaf = 0;
    let unmarked = record.moves.iter().filter(|it| !journal.follows(&it.branch, &it.to, from_first_leaf));
    let findings = unmarked
        .map(|it| format!("at {}, {} moved to \"{}\" without a claimed marker", clock(it.before), it.branch, it.to));
    (record.moves.len(), findings.collect())
}

fn statuses_fresh(record: &Record, _: &Journal) -> Checked {
    let shown = record.leaves.iter().map(|(position, (at, _))| (*at, *position));
    let landed =
        record.attempts.iter().filter_map(|it| it.told.as_ref().ok().map(|(_, position)| (it.ended, *position)));
    let answered = record.approvals.iter().chain(&record.backups).map(|it| (it.at, it.position));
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
    (record.statuses.len(), stale.collect())
}

fn service_goes_on(record: &Record, _: &Journal) -> Checked {
    let faults = record.faults.iter().filter(|it| it.fault.expected() == Expected::GoesOn);
    let has_landed = |fault: &Injected| record.landed().any(|it| it.begun > fault.effective && it.ended <= fault.ended);
    let stalled = faults.clone().filter(|it| !has_landed(it));
    let findings = stalled.map(|it| format!("nothing landed during {}", name(it)));
    (faults.count(), findings.collect())
}

fn service_returns(record: &Record, _: &Journal) -> Checked {
    let findings = record.faults.iter().filter_map(|it| match it.fault.expected() {
        Expected::Stops => {
            let has_landed = record.landed().any(|landing| landing.begun > it.ended);
            has_landed.then(|| format!("a landing passed after {}", name(it)))
        }
        _ => {
            let has_returned = record.landing_after(it.ended).is_some_and(|at| at <= it.left);
            (!has_returned).then(|| format!("nothing landed for {} s after {}", (it.left - it.ended) / 1_000, name(it)))
        }
    });
    let stall = record.stall.iter().map(|it| format!("the organism did not become whole again: {it}"));
    (record.faults.len(), findings.chain(stall).collect())
}

fn requests_end(record: &Record, journal: &Journal) -> Checked {
    let wait = &record.queue_wait;
    let findings = journal.requests.iter().filter_map(|(id, request)| {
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
    (journal.requests.len(), findings.collect())
}

/// Describes a fault for a finding.
fn name(fault: &Injected) -> String {
    format!("the fault at {} ({}: {})", clock(fault.begun), fault.fault.kind.word(), fault.description)
}
