//! `new_verifiers_make_a_key`: after the root has replaced a verifier, no intent except a reset is decided, prepared
//! or committed until the verifiers have generated a new key in a key ceremony.

use redlatch_promises::acts::CoveringStops;

use super::Invariant;
use crate::observations::{Fact, RunObservations};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "new_verifiers_make_a_key",
    statement: "only a reset is decided between the replacement of a verifier and the next key ceremony",
    reason: "until all four verifiers have taken part, one of them may still cosign for the replaced ones",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let journal = &observed.journal;
    let is_reset =
        |at: &u64| journal.acts.by_position.get(at).is_some_and(|act| matches!(act.cover, CoveringStops::Reset(_)));
    for (acted_at, _) in journal.replacements.acts.iter().filter(|(_, it)| it.has_verifier) {
        let ceremony = journal.replacements.ceremonies.range(*acted_at..).next().copied();
        let mut between = observed.facts.range(*acted_at..ceremony.unwrap_or(u64::MAX));
        if let Some((at, fact)) = between.find(|(at, fact)| matches!(fact, Fact::Positive { .. }) && !is_reset(at)) {
            return Err(format!("{fact:?} at {at}, but the verifiers of the act at {acted_at} have no key"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, IntentDigest};

    use super::*;
    use crate::observations::Step;
    use crate::replacement::Replaced;

    #[test]
    fn accepts_a_commit_only_after_the_ceremony() {
        let mut observed = RunObservations::default();
        observed.journal.replacements.acts.insert(5, Replaced { has_verifier: true, ..Replaced::default() });
        let commit = Fact::Positive { step: Step::Committed, intent: IntentDigest(Digest::ZERO), transaction: None };
        observed.facts.insert(7, commit);
        assert!(check(&observed).is_err());
        observed.journal.replacements.ceremonies.insert(6);
        assert_eq!(check(&observed), Ok(()));
    }
}
