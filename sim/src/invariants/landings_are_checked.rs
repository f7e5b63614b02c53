//! `landings_are_checked`: a landing is frozen only with a passed receipt for each check that its branch and its blocks need.

use redlatch_types::records::AuthorityVariant;

use super::Invariant;
use crate::history::History;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "landings_are_checked",
    statement: "a landing binds the blocks in force and has a passed receipt for each required check, and persons decide if one is waived, redefined or weakened",
    reason: "otherwise an agent chooses what is checked",
    check,
};

fn check(history: &History) -> Result<(), String> {
    let journal = &history.journal;
    if let Some(position) = journal.stale_landings.first() {
        return Err(format!("the landing at {position} expects other blocks"));
    }
    for (position, intent, check) in &journal.required_checks {
        let reported = journal.check_results.range(..position).map(|(_, it)| it);
        let mut frozen = reported.filter(|(digest, _)| intent.evidence.contains(digest));
        let candidate = intent.payload.land().map(|it| it.candidate_digest());
        let passed = frozen.find_map(|(_, receipt)| {
            receipt.check(&candidate?).ok()?;
            receipt.check_optional.as_ref().filter(|it| it.definition_digest == check.digest())
        });
        let is_for_persons = match passed {
            Some(it) => {
                it.is_redefined
                    || it
                        .old_tests_optional
                        .iter()
                        .any(|it| it.failure_optional.is_some() || it.change_optional.is_some())
            }
            None if intent.waived_checks.contains(&check.name) => true,
            None => {
                return Err(format!("the landing at {position} has not passed {}", check.name));
            }
        };
        if is_for_persons && intent.required_authority_variant != AuthorityVariant::Human {
            return Err(format!(
                "no person decides the landing at {position}, which waives, redefines or weakens {}",
                check.name
            ));
        }
    }
    Ok(())
}
