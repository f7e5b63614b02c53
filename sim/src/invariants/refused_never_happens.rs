//! `refused_never_happens`: if a client was told that nothing happened, its command left no leaf in the
//! journal. The answers "refused" and "unavailable" say that nothing happened. The answer "indeterminate" does not.

use super::Invariant;
use crate::observations::{Fact, RunObservations};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "refused_never_happens",
    statement: "a command answered with \"nothing happened\" leaves no leaf at any time",
    reason: "clients rely on that answer and try something else",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let happened = observed.facts.iter().find_map(|(position, fact)| match fact {
        Fact::Frozen { event, .. } | Fact::Withdrawn { event, .. } => {
            observed.promises.without_effect.contains(event).then_some((position, event))
        }
        _ => None,
    });
    match happened {
        None => Ok(()),
        Some((position, event)) => {
            Err(format!("command {event} has a leaf at {position}, but was answered with \"nothing happened\""))
        }
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, EventId, IntentDigest};

    use super::*;

    #[test]
    fn rejects_a_leaf_of_a_refused_command() {
        let (event, intent) = (EventId(Digest::of(b"e")), IntentDigest(Digest::of(b"i")));
        let mut observed = RunObservations::default();
        observed.facts.insert(4, Fact::Withdrawn { event, intent });
        observed.promises.nothing_happened(EventId(Digest::of(b"other")));
        observed.promises.mark_unknown(event);
        assert_eq!(check(&observed), Ok(()), "unknown is not absent");
        observed.promises.unknown.clear();
        observed.promises.nothing_happened(event);
        assert!(check(&observed).is_err());
    }
}
