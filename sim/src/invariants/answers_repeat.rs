//! `answers_repeat`: a command that is repeated word for word gets the first answer, whatever has happened
//! since.

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "answers_repeat",
    statement: "a repeated command gets its first answer",
    reason: "clients repeat a command after a lost answer",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let mut answers = observed.promises.answers.iter();
    match answers.find(|(_, distinct_answers)| distinct_answers.len() > 1) {
        None => Ok(()),
        Some((key, distinct_answers)) => Err(format!("command {key} got different answers: {distinct_answers:?}")),
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, EventId};

    use super::*;

    #[test]
    fn rejects_two_answers_to_one_command() {
        let (one, other) = (EventId(Digest::of(b"one")), EventId(Digest::of(b"other")));
        let mut observed = RunObservations::default();
        for (key, distinct_answers) in [(one, "frozen"), (one, "frozen"), (other, "refused")] {
            observed.promises.answer(key, distinct_answers.into());
        }
        assert_eq!(check(&observed), Ok(()));
        observed.promises.answer(one, "refused".into());
        assert!(check(&observed).is_err());
    }
}
