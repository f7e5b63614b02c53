//! `persons_decide`: an intent that persons decide ends only once, and its end follows from the last answer of each
//! person. It is authorized only if enough persons approve. It is declined only if too few persons are left who could
//! approve. Only persons whose scopes include the intent's realm count. If the resource has owners, enough of the
//! approvers must be owners.

use std::collections::BTreeSet;

use redlatch_types::SubjectId;
use redlatch_types::records::Owners;

use super::Invariant;
use crate::observations::RunObservations;
use crate::persons::Ending;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "persons_decide",
    statement: "the last answers of enough persons approve an authorized intent, and a declined one is never authorized",
    reason: "a decline must never permit anything, and one person must not end what others can approve",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let mut ended = BTreeSet::new();
    for (position, ending) in &observed.journal.persons.endings {
        let checked = match ended.insert(ending.intent) {
            true => check_ending(ending),
            false => Err("the intent has ended before".into()),
        };
        checked.map_err(|what| format!("the end of an intent at {position}: {what}: {ending:?}"))?;
    }
    Ok(())
}

fn check_ending(ending: &Ending) -> Result<(), String> {
    let persons_who_answered = |approves: bool| -> BTreeSet<SubjectId> {
        let answers = ending.last_answers.iter();
        let same = answers.filter(|(_, answer)| **answer == approves);
        same.map(|(person, _)| person.clone()).collect()
    };
    if ending.is_approved {
        if !ending.counted.is_subset(&persons_who_answered(true)) {
            return Err("a person counts as an approver and has not approved last".into());
        }
        if !are_enough(ending, &(&ending.counted & &ending.eligible)) {
            return Err("too few eligible persons or owners have approved".into());
        }
    } else {
        let not_declined = &ending.eligible - &persons_who_answered(false);
        if are_enough(ending, &not_declined) {
            return Err(format!("{not_declined:?} could still approve"));
        }
    }
    Ok(())
}

/// Whether the approvals of `persons` would reach the required number, and the number of each group of owners.
fn are_enough(ending: &Ending, persons: &BTreeSet<SubjectId>) -> bool {
    let is_met =
        |group: &Owners| group.persons.iter().filter(|it| persons.contains(*it)).count() as u64 >= group.approvals;
    persons.len() as u64 >= ending.required && ending.owners.iter().all(is_met)
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, IntentDigest};

    use super::*;

    fn persons(names: &[&str]) -> BTreeSet<SubjectId> {
        names.iter().map(|name| name.parse().unwrap()).collect()
    }

    /// The end of an intent that two of the persons a, b and c must approve.
    fn ending(approving: &[&str], declining: &[&str], counted: &[&str]) -> Ending {
        let approvals = persons(approving).into_iter().map(|it| (it, true));
        let declines = persons(declining).into_iter().map(|it| (it, false));
        Ending {
            intent: IntentDigest(Digest::ZERO),
            is_approved: !counted.is_empty(),
            last_answers: approvals.chain(declines).collect(),
            counted: persons(counted),
            eligible: persons(&["a", "b", "c"]),
            required: 2,
            owners: Vec::new(),
        }
    }

    fn verdict(endings: &[Ending]) -> Result<(), String> {
        let mut observed = RunObservations::default();
        observed.journal.persons.endings = (0..).zip(endings.iter().cloned()).collect();
        check(&observed)
    }

    #[test]
    fn accepts_ends_that_follow_from_the_last_answers() {
        assert_eq!(verdict(&[ending(&["a", "b"], &["c"], &["a", "b"])]), Ok(()));
        assert_eq!(verdict(&[ending(&["a"], &["b", "c"], &[])]), Ok(()));
    }

    #[test]
    fn rejects_a_decline_that_counts_as_an_approval() {
        assert!(verdict(&[ending(&["a"], &["b"], &["a", "b"])]).is_err());
    }

    #[test]
    fn rejects_a_decision_by_too_few_persons() {
        assert!(verdict(&[ending(&["a"], &[], &["a"])]).is_err());
    }

    #[test]
    fn rejects_a_decision_by_an_outsider_or_without_the_owner() {
        let owned_by_c = |it| Ending { owners: vec![Owners::new(1, persons(&["c"]))], ..it };
        assert!(verdict(&[ending(&["a", "d"], &[], &["a", "d"])]).is_err());
        assert!(verdict(&[owned_by_c(ending(&["a", "b"], &[], &["a", "b"]))]).is_err());
        assert_eq!(verdict(&[owned_by_c(ending(&[], &["c"], &[]))]), Ok(()));
    }

    #[test]
    fn rejects_an_end_while_enough_persons_could_approve() {
        assert!(verdict(&[ending(&[], &["a"], &[])]).is_err());
    }

    #[test]
    fn rejects_a_decision_on_a_declined_intent() {
        let declined = ending(&[], &["a", "b"], &[]);
        let approved = ending(&["a", "b"], &[], &["a", "b"]);
        assert!(verdict(&[declined, approved]).is_err());
    }
}
