//! `green_before_decisions`: the sentinel states GREEN for an intent after its freeze and before its decision.

use super::Invariant;
use crate::journal::{DecisionSeen, Journal, KeyRole};
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "green_before_decisions",
    statement: "every decision has the sentinel's GREEN for that intent, stated after its freeze",
    reason: "the sentinel must have judged exactly the bytes that are decided",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let journal = &observed.journal;
    journal.decisions.iter().try_for_each(|(position, decision)| {
        check_decision(journal, *position, decision).map_err(|what| format!("the decision at {position}: {what}"))
    })
}

fn check_decision(journal: &Journal, position: u64, decision: &DecisionSeen) -> Result<(), String> {
    let intent = decision.intent;
    let mut earlier_steps = journal.intent_steps.range(..position);
    // The freeze is the step that produces the intent's digest, which the decision then consumes.
    let freeze = earlier_steps.find(|(_, step)| step.produces == intent.0);
    let Some((frozen_at, _)) = freeze else {
        return Err(format!("no earlier leaf has frozen intent {intent}"));
    };
    let Some((signer, green_intent, issued_ms)) = decision.green else {
        return Err("it has no GREEN".into());
    };
    if journal.key_roles.get(&signer) != Some(&KeyRole::Sentinel) {
        return Err("its GREEN has a signature by another key than the sentinel's".into());
    }
    if green_intent != intent {
        return Err(format!("its GREEN is about intent {green_intent}, not about {intent}"));
    }
    // All three times are state time: the time in the journal's ticks.
    let (frozen_ms, decided_ms) = (journal.time_at(*frozen_at), journal.time_at(position));
    if !(frozen_ms..=decided_ms).contains(&issued_ms) {
        return Err(format!(
            "its GREEN was issued at {issued_ms} ms, not between freeze ({frozen_ms} ms) and decision ({decided_ms} ms)"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use redlatch_types::records::{AuthorityVariant, RatificationLabel};
    use redlatch_types::{Digest, IntentDigest, PublicKey};

    use super::*;
    use crate::journal::testing::{intent_step, observed};

    const SENTINEL: PublicKey = PublicKey([1; 32]);
    const FROZEN_MS: u64 = 50;
    const DECIDED_MS: u64 = 60;

    fn intent(word: &str) -> IntentDigest {
        IntentDigest(Digest::of(word.as_bytes()))
    }

    /// A history in which one intent is frozen and decided.
    fn decided(green: Option<(PublicKey, &str, u64)>) -> RunObservations {
        let mut observed = observed([intent_step("frozen", "i", None, "i")]);
        let journal = &mut observed.journal;
        journal.clock = [(0, FROZEN_MS), (1, DECIDED_MS)].into();
        journal.key_roles.insert(SENTINEL, KeyRole::Sentinel);
        let decision = DecisionSeen {
            intent: intent("i"),
            by: AuthorityVariant::Human,
            asked: None,
            label: (AuthorityVariant::AgentQuorum, RatificationLabel::QuorumRatified),
            green: green.map(|(key, word, at)| (key, intent(word), at)),
            votes: Vec::new(),
            seal_list: BTreeSet::new(),
            counted: BTreeSet::new(),
        };
        journal.decisions.insert(1, decision);
        observed
    }

    #[test]
    fn accepts_only_the_sentinels_green_for_this_intent() {
        let verdict = |green| check(&decided(green));
        assert_eq!(verdict(Some((SENTINEL, "i", FROZEN_MS))), Ok(()));
        assert!(verdict(None).is_err());
        assert!(verdict(Some((PublicKey([2; 32]), "i", FROZEN_MS))).is_err());
        assert!(verdict(Some((SENTINEL, "other", FROZEN_MS))).is_err());
    }

    #[test]
    fn accepts_only_a_green_issued_between_freeze_and_decision() {
        let verdict = |issued_ms| check(&decided(Some((SENTINEL, "i", issued_ms))));
        assert_eq!(verdict(DECIDED_MS), Ok(()));
        assert!(verdict(FROZEN_MS - 1).is_err());
        assert!(verdict(DECIDED_MS + 1).is_err());
    }

    #[test]
    fn reports_a_decision_on_an_intent_that_was_never_frozen() {
        let mut observed = decided(Some((SENTINEL, "i", FROZEN_MS)));
        observed.journal.intent_steps.clear();
        let error = check(&observed).expect_err("the intent must be missing");
        assert!(error.contains("no earlier leaf has frozen"), "{error}");
    }
}
