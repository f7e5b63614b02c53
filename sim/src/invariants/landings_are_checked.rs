//! `landings_are_checked`: a landing is frozen only with a passed receipt for each check that its branch and its blocks need.
//!
//! Persons must decide the landing if it waives a required check, redefines the check, or weakens an old test.

use redlatch_types::records::AuthorityVariant;

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "landings_are_checked",
    statement: "a landing binds the blocks in force and has a passed receipt for each required check, and persons decide if one is waived, redefined or weakened",
    reason: "otherwise an agent chooses what is checked",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let journal = &observed.journal;
    if let Some(position) = journal.stale_landings.first() {
        return Err(format!("the landing at {position} expects other blocks"));
    }
    for (position, intent, check) in &journal.required_checks {
        let reported = journal.check_results.range(..position).map(|(_, it)| it);
        let mut cited_by_intent = reported.filter(|(digest, _)| intent.evidence.contains(digest));
        let candidate = intent.payload.land().map(|it| it.candidate_digest());
        // The result of this check, from a receipt that shows that the candidate has passed.
        let passed = cited_by_intent.find_map(|(_, receipt)| {
            receipt.check(&candidate?).ok()?;
            receipt.check.as_ref().filter(|result| result.definition_digest == check.digest())
        });
        let needs_persons = match passed {
            Some(result) => {
                let mut old_tests = result.old_tests.iter();
                let weakens_tests = old_tests.any(|tests| tests.failure.is_some() || tests.change.is_some());
                result.is_redefined || weakens_tests
            }
            None if intent.waived_checks.contains(&check.name) => true,
            None => {
                return Err(format!("the landing at {position} has not passed {}", check.name));
            }
        };
        if needs_persons && intent.required_authority_variant != AuthorityVariant::Human {
            return Err(format!(
                "no person decides the landing at {position}, which waives, redefines or weakens {}",
                check.name
            ));
        }
    }
    Ok(())
}
