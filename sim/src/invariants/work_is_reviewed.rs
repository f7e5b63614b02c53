//! `work_is_reviewed`: if a worker does a mission's step, only the approved commit of the open run may be frozen,
//! decided or landed on that step's ref. The commit lands only once.
//!
//! The check relies on two facts of the simulated world: only a mission's own landings move its refs, and all its steps
//! have the same workers and reviewers.

use redlatch_types::records::{MissionChange, OutcomeKind, RunChange, WorkTerms};
use redlatch_types::{Bytes, IntentDigest};

use super::Invariant;
use crate::journal::Journal;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "work_is_reviewed",
    statement: "a worker's commit lands once, and only after a confirmed reviewer has approved it in a run that is still open",
    reason: "a worker must not judge its own work",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let journal = &observed.journal;
    let mut work = journal.missions.values().filter_map(|event| match &event.change {
        MissionChange::Drafted(scope) => scope.steps.iter().find_map(|step| step.terms.work.as_deref()),
        _ => None,
    });
    work.try_for_each(|it| check_work(journal, it))
}

/// Checks all intents that move the ref of these terms.
fn check_work(journal: &Journal, terms: &WorkTerms) -> Result<(), String> {
    let commit_of = |intent: IntentDigest| {
        let wanted = &journal.landings.get(&intent)?.wanted;
        (wanted.reference == terms.branch.reference).then_some(&wanted.new)
    };
    for (position, step) in &journal.intent_steps {
        let is_freeze_or_positive = step.is_positive() || journal.freeze_requests.contains_key(position);
        let commit = step.intent.and_then(commit_of).filter(|_| is_freeze_or_positive);
        if commit.is_some() && commit != approved_at(journal, terms, *position) {
            return Err(format!("a commit without approval is {} at {position}", step.step));
        }
    }
    let mut landed = Vec::new();
    for (position, report) in &journal.reported {
        let commit = commit_of(report.intent).filter(|_| report.outcome == OutcomeKind::Done && !report.is_rollback);
        if commit.is_some_and(|it| landed.contains(&it)) {
            return Err(format!("a commit lands again at {position}"));
        }
        landed.extend(commit);
    }
    Ok(())
}

/// The commit that may land at this position of the journal: the last delivered commit, if a reviewer who is not a
/// worker has approved it. `None` if there is no such approval, or if the run has ended or landed since.
fn approved_at<'a>(journal: &'a Journal, terms: &WorkTerms, position: u64) -> Option<&'a Bytes> {
    let mut is_approved = false;
    // Read backwards, so the approval comes before the delivery that it belongs to.
    for (_, event) in journal.missions.range(..position).rev() {
        match &event.change {
            MissionChange::Run { change: RunChange::Approved(by), .. } => {
                is_approved = terms.reviewers.contains(by) && !terms.workers.contains(by);
            }
            MissionChange::Run { change: RunChange::Delivered { commit }, .. } => {
                return is_approved.then_some(commit);
            }
            MissionChange::Run { change: RunChange::Ended { .. }, .. } | MissionChange::Landed(_) => return None,
            _ => {}
        }
    }
    None
}
