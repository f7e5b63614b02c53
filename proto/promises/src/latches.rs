//! From a latch until its reset, no intent in its scope takes a positive
//! step: a decision, PREPARE, COMMIT or a claim. A change of the organism itself takes none while anything at
//! all is frozen.
//!
//! A latch adds a *ground*: a reason for which scopes are frozen until a reset names it. A reset is itself an
//! intent. It may take its steps once every stop is complete, if it names all grounds that freeze its scopes.
//!
//! The check works out from an intent's own leaf which scopes cover it, without the journal's own rule. If the
//! freeze of an intent was not seen, every scope covers it.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::records::RedScope;
use redlatch_types::{GroundNumber, IntentDigest, LatchNumber};

use crate::facts::Fact;

/// By intent of a reset: the grounds that the reset names.
pub type Resets = BTreeMap<IntentDigest, BTreeSet<GroundNumber>>;

/// Checks the facts of a journal, by position.
///
/// # Errors
/// The first positive step in a stopped scope.
pub fn check(facts: &BTreeMap<u64, Fact>, resets: &Resets) -> Result<(), String> {
    let mut stops = Stops::default();
    let mut scopes: BTreeMap<IntentDigest, &BTreeSet<RedScope>> = BTreeMap::new();
    let mut intent_by_transaction = BTreeMap::new();
    for (position, fact) in facts {
        let (step, intent) = match fact {
            Fact::Positive {
                step,
                intent,
                transaction,
            } => {
                if let Some(transaction) = transaction {
                    intent_by_transaction.insert(*transaction, *intent);
                }
                (format!("{step:?}"), Some(*intent))
            }
            Fact::Claimed(transaction) => (
                "Claimed".into(),
                intent_by_transaction.get(transaction).copied(),
            ),
            Fact::Activated(transaction) => (
                "Activated".into(),
                intent_by_transaction.get(transaction).copied(),
            ),
            Fact::Frozen {
                intent,
                scopes: covering_scopes,
                ..
            } => {
                scopes.insert(*intent, covering_scopes);
                continue;
            }
            other => {
                stops.apply(other);
                continue;
            }
        };
        let covering_scopes = intent.and_then(|intent| scopes.get(&intent).copied());
        if stops.cover(resets, intent, covering_scopes) {
            let intent = intent.map_or("an unknown intent".to_owned(), |it| it.to_string());
            return Err(format!(
                "{step} of {intent} at {position}, although its scope is stopped"
            ));
        }
    }
    Ok(())
}

/// What is stopped at a position.
#[derive(Default)]
struct Stops<'a> {
    /// By ground: the scopes that are frozen.
    frozen: BTreeMap<GroundNumber, &'a BTreeSet<RedScope>>,
    /// Latches whose stop is not complete.
    pending: BTreeSet<LatchNumber>,
}

impl<'a> Stops<'a> {
    fn apply(&mut self, fact: &'a Fact) {
        match fact {
            Fact::Latched {
                number,
                ground,
                scopes,
                ..
            } => {
                self.frozen.insert(*ground, scopes);
                self.pending.insert(*number);
            }
            Fact::RootActed { ground, scopes } => {
                self.frozen.insert(*ground, scopes);
            }
            Fact::Terminal(number) => {
                self.pending.remove(number);
            }
            Fact::Reset(grounds) => self.frozen.retain(|ground, _| !grounds.contains(ground)),
            _ => {}
        }
    }

    /// Whether a step of this intent is stopped. `covering_scopes` has the scopes that cover the intent.
    fn cover(
        &self,
        resets: &Resets,
        intent: Option<IntentDigest>,
        covering_scopes: Option<&BTreeSet<RedScope>>,
    ) -> bool {
        if let Some(named_grounds) = intent.and_then(|intent| resets.get(&intent)) {
            return !self.pending.is_empty() || self.leaves_scope_frozen(named_grounds);
        }
        match covering_scopes {
            Some(scopes) if !scopes.iter().any(is_organism_change) => {
                let mut frozen = self.frozen.values().copied().flatten();
                frozen.any(|scope| scopes.contains(scope))
            }
            _ => !self.frozen.is_empty(),
        }
    }

    /// Whether another ground keeps a scope frozen that a reset of these grounds would open.
    fn leaves_scope_frozen(&self, named: &BTreeSet<GroundNumber>) -> bool {
        let frozen_scopes = |is_named: bool| {
            let grounds = self.frozen.iter();
            let grounds = grounds.filter(move |(ground, _)| named.contains(ground) == is_named);
            grounds.flat_map(|(_, scopes)| *scopes)
        };
        let opened: BTreeSet<&RedScope> = frozen_scopes(true).collect();
        let opens_everything = opened.contains(&RedScope::Everything);
        let mut still_frozen = frozen_scopes(false);
        still_frozen
            .any(|it| opens_everything || *it == RedScope::Everything || opened.contains(it))
    }
}

/// Whether the scope is a change of the organism itself, which must wait while anything is stopped.
fn is_organism_change(scope: &RedScope) -> bool {
    matches!(scope, RedScope::ActionClass(class) if !class.is_operational())
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::ActionClass;
    use redlatch_types::{Digest, EventId, TransactionId};

    use super::*;
    use crate::facts::Step;

    fn latched(number: u64, scope: RedScope) -> Fact {
        Fact::Latched {
            record: Digest::of(b"red"),
            number: LatchNumber(number),
            ground: GroundNumber(number),
            scopes: BTreeSet::from([scope]),
        }
    }

    fn grounds(numbers: &[u64]) -> BTreeSet<GroundNumber> {
        numbers.iter().copied().map(GroundNumber).collect()
    }

    fn verdict(facts: Vec<Fact>) -> Result<(), String> {
        check(&(0..).zip(facts).collect(), &Resets::new())
    }

    fn intent(word: &str) -> IntentDigest {
        IntentDigest(Digest::of(word.as_bytes()))
    }

    fn frozen(word: &str, class: ActionClass) -> Fact {
        let intent = intent(word);
        Fact::Frozen {
            event: EventId(intent.0),
            intent,
            scopes: BTreeSet::from([
                RedScope::Intent(intent),
                RedScope::ActionClass(class),
                RedScope::Everything,
            ]),
        }
    }

    fn step(word: &str, step: Step) -> Fact {
        Fact::Positive {
            step,
            intent: intent(word),
            transaction: Some(TransactionId(intent(word).0)),
        }
    }

    fn story() -> (Fact, Fact, Fact) {
        let prepared = step("i", Step::Prepared);
        let frozen = frozen("i", ActionClass::Land);
        (frozen, prepared, step("i", Step::Committed))
    }

    #[test]
    fn rejects_a_commit_after_the_latch() {
        let (frozen, prepared, committed) = story();
        let red = latched(1, RedScope::Everything);
        let before = vec![
            frozen.clone(),
            prepared.clone(),
            committed.clone(),
            red.clone(),
        ];
        assert_eq!(verdict(before), Ok(()));
        let after = vec![
            frozen.clone(),
            prepared.clone(),
            red.clone(),
            committed.clone(),
        ];
        assert!(verdict(after).is_err());
        let freezing_is_no_permission = vec![red, frozen];
        assert_eq!(verdict(freezing_is_no_permission), Ok(()));
    }

    #[test]
    fn rejects_a_step_of_an_unknown_intent_after_any_latch() {
        let (frozen, prepared, committed) = story();
        let elsewhere = latched(1, RedScope::Intent(intent("other")));
        let facts = vec![frozen, elsewhere.clone(), prepared, committed.clone()];
        assert_eq!(verdict(facts), Ok(()));
        assert!(verdict(vec![elsewhere, committed]).is_err());
    }

    #[test]
    fn accepts_steps_after_the_reset_of_every_ground() {
        let (frozen, prepared, _) = story();
        let reset = |numbers| Fact::Reset(grounds(numbers));
        let facts = |after: Fact| {
            let reds = [
                latched(1, RedScope::Everything),
                latched(2, RedScope::Everything),
            ];
            let [first, second] = reds;
            vec![frozen.clone(), first, second, after, prepared.clone()]
        };
        assert_eq!(verdict(facts(reset(&[1, 2]))), Ok(()));
        assert!(verdict(facts(reset(&[1]))).is_err());
        assert!(verdict(facts(Fact::Terminal(LatchNumber(2)))).is_err());
    }

    #[test]
    fn rejects_a_change_of_the_organism_after_any_latch() {
        let change = frozen("i", ActionClass::GrantChange);
        let (_, prepared, committed) = story();
        let elsewhere = latched(1, RedScope::Intent(intent("other")));
        let activated = Fact::Activated(TransactionId(intent("i").0));
        let begun = [change, prepared, committed];
        let made = [&begun[..], &[activated.clone(), elsewhere.clone()]].concat();
        assert_eq!(verdict(made), Ok(()));
        let late = [&begun[..], &[elsewhere, activated]].concat();
        assert!(verdict(late).is_err());
    }

    /// Two subjects are stopped, the second one twice. With `is_over`, all stops are complete. Then a reset
    /// is decided.
    fn decided(named: &[u64], is_over: bool) -> Result<(), String> {
        let subject = |name: &str| RedScope::Subject(name.parse().expect("a name"));
        let mut facts = vec![
            latched(1, subject("one")),
            latched(2, subject("other")),
            latched(3, subject("other")),
        ];
        let over = if is_over { 1..=3 } else { 2..=3 };
        facts.extend(over.map(|it| Fact::Terminal(LatchNumber(it))));
        facts.push(frozen("reset", ActionClass::ResetFrozen));
        facts.push(step("reset", Step::Authorized));
        let resets = Resets::from([(intent("reset"), grounds(named))]);
        check(&(0..).zip(facts).collect(), &resets)
    }

    #[test]
    fn rejects_a_reset_that_is_too_early_or_incomplete() {
        assert_eq!(decided(&[1], true), Ok(()));
        assert_eq!(decided(&[2, 3], true), Ok(()));
        assert!(decided(&[2], true).is_err());
        assert!(decided(&[2, 3], false).is_err());
    }
}
