//! Checks the promise of a stop: from a latch until its reset, no [`Act`] in the latch's scope happens. Results and
//! approvals that a stopped party has signed before the latch never count again, not even after the reset.
//!
//! A latch adds a *ground*: a reason that keeps some scopes frozen until a reset names the ground. A reset is itself an
//! intent. It may take its steps only once every stop is complete, and only if no other ground keeps the same scopes
//! frozen. A stopped person may approve a reset only if too few other persons remain.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::records::RedScope;
use redlatch_types::{GroundNumber, IntentDigest, LatchNumber, SubjectId};

use crate::acts::{Act, Cover};
use crate::facts::Fact;

/// By intent of a reset: the grounds that the reset names.
pub type Resets = BTreeMap<IntentDigest, BTreeSet<GroundNumber>>;

/// Checks only the steps of intents, by the scopes that each intent itself names. [`check_acts`] can check all kinds of
/// acts.
///
/// # Errors
/// The first positive step in a stopped scope.
pub fn check(facts: &BTreeMap<u64, Fact>, resets: &Resets) -> Result<(), String> {
    let mut covers = BTreeMap::from_iter(resets.iter().map(|(it, grounds)| (*it, Cover::Reset(grounds.clone()))));
    let mut intents = BTreeMap::new();
    let mut acts = BTreeMap::new();
    // An intent that changes the organism gets no scopes here, so every stop covers it, unless it is a reset.
    let changes_organism = |it: &RedScope| matches!(it, RedScope::ActionClass(class) if !class.is_operational());
    for (position, fact) in facts {
        let intent = if let Fact::Positive { intent, transaction, .. } = fact {
            intents.extend(transaction.map(|it| (it, *intent)));
            Some(intent)
        } else if let Fact::Claimed(transaction) | Fact::Activated(transaction) = fact {
            intents.get(transaction)
        } else {
            if let Fact::Frozen { intent, scopes, .. } = fact
                && !scopes.iter().any(changes_organism)
            {
                covers.insert(*intent, Cover::Scopes(scopes.clone()));
            }
            continue;
        };
        let cover = intent.and_then(|it| covers.get(it)).cloned().unwrap_or(Cover::AnyStop);
        acts.insert(*position, Act { what: format!("{fact:?}"), cover, void: None });
    }
    check_acts(facts, &acts)
}

/// Checks the acts of a journal against its facts. Both are listed by position.
///
/// # Errors
/// The first act that a stop should have prevented.
pub fn check_acts(facts: &BTreeMap<u64, Fact>, acts: &BTreeMap<u64, Act>) -> Result<(), String> {
    let mut stops = Stops::default();
    for (position, fact) in facts {
        stops.apply(fact);
        let Some(Act { what, cover, void }) = acts.get(position) else {
            continue;
        };
        if stops.forbid(cover) {
            return Err(format!("{what} at {position}, although its scope is stopped"));
        }
        if let Some((signer, signed)) = void {
            return Err(format!(
                "{what} at {position} counts leaf {signed} by {signer}, although a stop has voided it"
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
            Fact::Latched { number, ground, scopes, .. } => {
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

    /// Whether the stops forbid an act with this cover.
    fn forbid(&self, cover: &Cover) -> bool {
        let frozen = || self.frozen.values().copied().flatten();
        match cover {
            Cover::Scopes(scopes) => frozen().any(|it| scopes.contains(it)),
            Cover::AnyStop => !self.frozen.is_empty(),
            Cover::Reset(grounds) => !self.pending.is_empty() || self.leaves_scope_frozen(grounds),
            Cover::ResetApproval(person, required, able) => {
                let is_free = |subject: &&SubjectId| {
                    let named = RedScope::Subject((*subject).clone());
                    frozen().all(|scope| *scope != named)
                };
                // A stopped person must not approve if enough free persons could do so.
                !is_free(&person) && able.iter().filter(is_free).count() as u64 >= *required
            }
        }
    }

    /// Whether a reset of the `named` grounds would open a scope that some other ground also freezes.
    fn leaves_scope_frozen(&self, named: &BTreeSet<GroundNumber>) -> bool {
        let frozen_scopes = |is_named: bool| {
            let grounds = self.frozen.iter();
            let grounds = grounds.filter(move |(ground, _)| named.contains(ground) == is_named);
            grounds.flat_map(|(_, scopes)| *scopes)
        };
        let opened: BTreeSet<&RedScope> = frozen_scopes(true).collect();
        let opens_everything = opened.contains(&RedScope::Everything);
        let mut still_frozen = frozen_scopes(false);
        still_frozen.any(|it| opens_everything || *it == RedScope::Everything || opened.contains(it))
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;

    fn name(text: &str) -> SubjectId {
        text.parse().expect("a name")
    }

    fn latched(number: u64, subject: &str) -> Fact {
        Fact::Latched {
            record: Digest::of(b"red"),
            number: LatchNumber(number),
            ground: GroundNumber(number),
            scopes: BTreeSet::from([RedScope::Subject(name(subject))]),
        }
    }

    fn grounds(numbers: &[u64]) -> BTreeSet<GroundNumber> {
        numbers.iter().copied().map(GroundNumber).collect()
    }

    fn by(subject: &str) -> Cover {
        Cover::Scopes(BTreeSet::from([RedScope::Subject(name(subject))]))
    }

    /// Whether an act may follow these facts.
    fn allows(facts: &[Fact], cover: Cover) -> bool {
        let (what, void) = (String::new(), None);
        let acts = BTreeMap::from([(facts.len() as u64, Act { what, cover, void })]);
        let facts = facts.iter().cloned().chain([Fact::Other("act")]);
        check_acts(&(0..).zip(facts).collect(), &acts).is_ok()
    }

    #[test]
    fn judges_a_step_of_an_unknown_intent_by_the_facts_alone() {
        let claim = Fact::Claimed(redlatch_types::TransactionId(redlatch_types::Digest::ZERO));
        let verdict = |facts: [Fact; 2]| check(&(0..).zip(facts).collect(), &Resets::new());
        assert!(verdict([claim.clone(), latched(1, "agent")]).is_ok());
        assert!(verdict([latched(1, "agent"), claim]).is_err());
    }

    #[test]
    fn rejects_an_act_in_the_scope_of_a_latch() {
        assert!(allows(&[], by("one")));
        assert!(allows(&[latched(1, "other")], by("one")));
        assert!(!allows(&[latched(1, "one")], by("one")));
    }

    #[test]
    fn rejects_a_change_of_the_organism_after_any_latch() {
        assert!(allows(&[], Cover::AnyStop));
        assert!(!allows(&[latched(1, "other")], Cover::AnyStop));
    }

    #[test]
    fn accepts_an_act_after_the_reset_of_every_ground() {
        let after = |last| allows(&[latched(1, "one"), latched(2, "one"), last], by("one"));
        assert!(after(Fact::Reset(grounds(&[1, 2]))));
        assert!(!after(Fact::Reset(grounds(&[1]))));
        assert!(!after(Fact::Terminal(LatchNumber(2))));
    }

    #[test]
    fn rejects_a_reset_that_is_too_early_or_incomplete() {
        let decided = |named: &[u64], first_complete: u64| {
            let mut facts = vec![latched(1, "one"), latched(2, "other"), latched(3, "other")];
            facts.extend((first_complete..=3).map(|it| Fact::Terminal(LatchNumber(it))));
            allows(&facts, Cover::Reset(grounds(named)))
        };
        assert!(decided(&[1], 1) && decided(&[2, 3], 1));
        assert!(!decided(&[2], 1) && !decided(&[2, 3], 2));
    }

    #[test]
    fn a_stopped_person_approves_a_reset_only_if_too_few_others_remain() {
        let approves = |person, required| {
            let able = BTreeSet::from(["one", "other"].map(name));
            let approval = Cover::ResetApproval(name(person), required, able);
            allows(&[latched(1, "one")], approval)
        };
        assert!(approves("other", 1) && approves("one", 2));
        assert!(!approves("one", 1));
    }
}
