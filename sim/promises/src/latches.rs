//! Checks the promise of a stop: from a latch until its reset, no [`StoppableAct`] in the latch's scope happens.
//! Results and approvals that a stopped party has signed before the latch never count again, not even after the reset.
//!
//! A reset is itself an intent. It may take its steps only once every stop is complete, and only if no other stop
//! covers the same scopes. A stopped person may approve a reset only if too few other persons remain.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::records::RedScope;
use redlatch_types::{IntentDigest, LatchNumber, StopNumber, SubjectId};

use crate::acts::{CoveringStops, SignedLeaf, StoppableAct};
use crate::facts::Fact;

/// By intent of a reset: the stops that the reset names.
pub type Resets = BTreeMap<IntentDigest, BTreeSet<StopNumber>>;

/// Checks only the steps of intents, by the scopes that each intent itself names. [`check_acts`] can check all kinds of
/// acts.
///
/// # Errors
/// The first positive step in a stopped scope.
pub fn check(facts: &BTreeMap<u64, Fact>, resets: &Resets) -> Result<(), String> {
    let mut covers = BTreeMap::from_iter(
        resets.iter().map(|(intent, stop_numbers)| (*intent, CoveringStops::Reset(stop_numbers.clone()))),
    );
    let mut intents = BTreeMap::new();
    let mut acts = BTreeMap::new();
    // An intent that changes the organism gets no scopes here, so every stop covers it, unless it is a reset.
    let changes_organism = |scope: &RedScope| matches!(scope, RedScope::ActionClass(class) if !class.is_operational());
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
                covers.insert(*intent, CoveringStops::Scopes(scopes.clone()));
            }
            continue;
        };
        let cover = intent.and_then(|it| covers.get(it)).cloned().unwrap_or(CoveringStops::AnyStop);
        acts.insert(*position, StoppableAct { description: format!("{fact:?}"), cover, void_prerequisite: None });
    }
    check_acts(facts, &acts)
}

/// Checks the acts of a journal against its facts. Both are listed by position.
///
/// # Errors
/// The first act that a stop should have prevented.
pub fn check_acts(facts: &BTreeMap<u64, Fact>, acts: &BTreeMap<u64, StoppableAct>) -> Result<(), String> {
    let mut stops = StopsInForce::default();
    for (position, fact) in facts {
        stops.apply(fact);
        let Some(StoppableAct { description, cover, void_prerequisite }) = acts.get(position) else {
            continue;
        };
        if stops.forbid(cover) {
            return Err(format!("{description} at {position}, although its scope is stopped"));
        }
        if let Some(SignedLeaf { signer, position: signed }) = void_prerequisite {
            return Err(format!(
                "{description} at {position} counts leaf {signed} by {signer}, although a stop has voided it"
            ));
        }
    }
    Ok(())
}

/// What is stopped at a position.
#[derive(Default)]
struct StopsInForce<'a> {
    /// The scopes of each stop.
    stopped: BTreeMap<StopNumber, &'a BTreeSet<RedScope>>,
    /// Latches whose stop is not complete.
    pending: BTreeSet<LatchNumber>,
}

impl<'a> StopsInForce<'a> {
    fn apply(&mut self, fact: &'a Fact) {
        match fact {
            Fact::Latched { number, stop, scopes, .. } => {
                self.stopped.insert(*stop, scopes);
                self.pending.insert(*number);
            }
            Fact::RootActed { stop, scopes } => {
                self.stopped.insert(*stop, scopes);
            }
            Fact::Terminal(number) => {
                self.pending.remove(number);
            }
            Fact::Reset(stop_numbers) => self.stopped.retain(|stop, _| !stop_numbers.contains(stop)),
            _ => {}
        }
    }

    /// Whether the stops forbid an act with this cover.
    fn forbid(&self, cover: &CoveringStops) -> bool {
        let stopped = || self.stopped.values().copied().flatten();
        match cover {
            CoveringStops::Scopes(scopes) => stopped().any(|it| scopes.contains(it)),
            CoveringStops::AnyStop => !self.stopped.is_empty(),
            CoveringStops::Reset(stop_numbers) => !self.pending.is_empty() || self.leaves_scope_stopped(stop_numbers),
            CoveringStops::ResetApproval { person, required, eligible } => {
                let is_free = |subject: &&SubjectId| {
                    let named = RedScope::Subject((*subject).clone());
                    stopped().all(|scope| *scope != named)
                };
                // A stopped person must not approve if enough free persons could do so.
                !is_free(&person) && eligible.iter().filter(is_free).count() as u64 >= *required
            }
        }
    }

    /// Whether a reset of the `named` stops would open a scope that some other stop also covers.
    fn leaves_scope_stopped(&self, named: &BTreeSet<StopNumber>) -> bool {
        let (ending, remaining): (Vec<_>, Vec<_>) = self.stopped.iter().partition(|(stop, _)| named.contains(stop));
        let opened: BTreeSet<&RedScope> = ending.into_iter().flat_map(|(_, scopes)| *scopes).collect();
        let opens_everything = opened.contains(&RedScope::Everything);
        let mut still_stopped = remaining.into_iter().flat_map(|(_, scopes)| *scopes);
        still_stopped.any(|scope| opens_everything || *scope == RedScope::Everything || opened.contains(scope))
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
            stop: StopNumber(number),
            scopes: BTreeSet::from([RedScope::Subject(name(subject))]),
        }
    }

    fn stop_numbers(numbers: &[u64]) -> BTreeSet<StopNumber> {
        numbers.iter().copied().map(StopNumber).collect()
    }

    fn by(subject: &str) -> CoveringStops {
        CoveringStops::Scopes(BTreeSet::from([RedScope::Subject(name(subject))]))
    }

    /// Whether an act may follow these facts.
    fn allows(facts: &[Fact], cover: CoveringStops) -> bool {
        let (description, void_prerequisite) = (String::new(), None);
        let acts = BTreeMap::from([(facts.len() as u64, StoppableAct { description, cover, void_prerequisite })]);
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
        assert!(allows(&[], CoveringStops::AnyStop));
        assert!(!allows(&[latched(1, "other")], CoveringStops::AnyStop));
    }

    #[test]
    fn accepts_an_act_after_the_reset_of_every_ground() {
        let after = |last| allows(&[latched(1, "one"), latched(2, "one"), last], by("one"));
        assert!(after(Fact::Reset(stop_numbers(&[1, 2]))));
        assert!(!after(Fact::Reset(stop_numbers(&[1]))));
        assert!(!after(Fact::Terminal(LatchNumber(2))));
    }

    #[test]
    fn rejects_a_reset_that_is_too_early_or_incomplete() {
        let decided = |named: &[u64], first_complete: u64| {
            let mut facts = vec![latched(1, "one"), latched(2, "other"), latched(3, "other")];
            facts.extend((first_complete..=3).map(|it| Fact::Terminal(LatchNumber(it))));
            allows(&facts, CoveringStops::Reset(stop_numbers(named)))
        };
        assert!(decided(&[1], 1) && decided(&[2, 3], 1));
        assert!(!decided(&[2], 1) && !decided(&[2, 3], 2));
    }

    #[test]
    fn a_stopped_person_approves_a_reset_only_if_too_few_others_remain() {
        let approves = |person, required| {
            let eligible = BTreeSet::from(["one", "other"].map(name));
            let approval = CoveringStops::ResetApproval { person: name(person), required, eligible };
            allows(&[latched(1, "one")], approval)
        };
        assert!(approves("other", 1) && approves("one", 2));
        assert!(!approves("one", 1));
    }
}
