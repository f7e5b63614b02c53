//! The mandate: exactly what a RED stops.
//!
//! ```text
//!   verdict in the RED ─────────────┐
//!   intent that it is about, if any ┴─▶ mandate() ─▶ scopes to stop · verbs · rollback plan of the intent
//! ```
//!
//! Each [`NegativeVerb`] only takes something away, so a mandate cannot permit anything. The rollback plan is a part of
//! the intent, and a RED can ask for no other.
//!
//! The journal and the actuator call the same function and require equal results. If something in the RED is unknown or
//! unreadable, or if the RED asks for a plan that is not the intent's, the mandate stops everything. A reader
//! that does not understand a RED must never stop less than the sentinel asked for.

use std::fmt;

use minicbor::{Decode, Encode};

use crate::bytes::{Bytes, Digest};
use crate::codec::Canonical;
use crate::limits::ADMISSION_LEVEL;
use crate::reach::Reach;
use crate::records::{Intent, RedScope, RedVerdict};

/// Something that a stop may do. There is nothing else.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(index_only)]
pub enum NegativeVerb {
    /// Stop the scope.
    #[n(1)]
    Freeze,
    /// Raise the autonomy epoch, which voids everything issued before.
    #[n(2)]
    FenceEpoch,
    /// Revoke grants in scope.
    #[n(3)]
    Revoke,
    /// Abort PREPARED transactions in scope.
    #[n(4)]
    AbortPrepare,
    /// Demote grants in scope.
    #[n(5)]
    Demote,
    /// Roll back committed effects in scope by the intent's plan.
    #[n(6)]
    Rollback,
}

impl NegativeVerb {
    const ALL: [NegativeVerb; 6] = [
        NegativeVerb::Freeze,
        NegativeVerb::FenceEpoch,
        NegativeVerb::Revoke,
        NegativeVerb::AbortPrepare,
        NegativeVerb::Demote,
        NegativeVerb::Rollback,
    ];

    /// The verb's number in a [`RedVerdict`].
    pub fn number(self) -> u64 {
        self as u64 + 1
    }

    /// The verb for a word that `Display` writes.
    pub fn from_word(word: &str) -> Option<NegativeVerb> {
        NegativeVerb::ALL.into_iter().find(|verb| verb.to_string() == word)
    }

    /// The verb for a number. `None` for a number that this build does not know. No positive verb
    /// has a number.
    pub fn from_number(number: u64) -> Option<NegativeVerb> {
        NegativeVerb::ALL.into_iter().find(|verb| verb.number() == number)
    }
}

impl fmt::Display for NegativeVerb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            NegativeVerb::Freeze => "freeze",
            NegativeVerb::FenceEpoch => "fence_epoch",
            NegativeVerb::Revoke => "revoke",
            NegativeVerb::AbortPrepare => "abort_prepare",
            NegativeVerb::Demote => "demote",
            NegativeVerb::Rollback => "rollback",
        })
    }
}

/// What a latch stops. It never changes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Mandate {
    /// Scopes to stop, ascending.
    #[n(0)]
    pub scopes: Vec<RedScope>,
    /// Allowed verbs, ascending. They always include `Freeze` and `FenceEpoch`.
    #[n(1)]
    pub verbs: Vec<NegativeVerb>,
    /// The rollback plan, if the RED asks for one and it is the intent's.
    #[n(2)]
    pub rollback_candidate_plan_digest: Option<Digest>,
}

impl Mandate {
    /// The widest mandate: stop everything and raise the epoch, but revoke and roll back nothing.
    pub fn everything() -> Mandate {
        Mandate {
            scopes: vec![RedScope::Everything],
            verbs: vec![NegativeVerb::Freeze, NegativeVerb::FenceEpoch],
            rollback_candidate_plan_digest: None,
        }
    }

    /// Returns the mandate that a journal of this feature level latches. Builds below `ADMISSION_LEVEL` cannot read a
    /// scope that names a repository. So below that level, a mandate with such a scope stops everything.
    #[must_use]
    pub fn at_level(self, feature_level: u64) -> Mandate {
        let is_repository = |scope: &RedScope| matches!(scope, RedScope::Repository(_));
        if feature_level < ADMISSION_LEVEL && self.scopes.iter().any(is_repository) {
            Mandate::everything()
        } else {
            self
        }
    }

    /// Digest of the whole mandate.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }

    /// Digest of the scopes.
    pub fn scope_digest(&self) -> Digest {
        Digest::of(&self.scopes.to_canonical())
    }

    /// Digest of the verbs.
    pub fn verbs_digest(&self) -> Digest {
        Digest::of(&self.verbs.to_canonical())
    }

    /// Whether the mandate rolls back the effect of this intent, by the intent's plan.
    ///
    /// A RED about one intent also stops its proposer, but it rolls back only that intent. The
    /// proposer's other effects are not rolled back. A RED on a repository stops the promotions of its
    /// releases, but rolls back only effects in that repository.
    pub fn rolls_back(&self, intent: &Intent) -> bool {
        let is_intent = |scope: &RedScope| matches!(scope, RedScope::Intent(_));
        let names_intent = self.scopes.iter().any(is_intent);
        let scopes = self.scopes.iter().filter(|it| !names_intent || is_intent(it));
        // At `ADMISSION_LEVEL`, the reach of a release's promotion does not include its source repository yet.
        self.verbs.contains(&NegativeVerb::Rollback) && Reach::of_intent_at(intent, ADMISSION_LEVEL).meets(scopes)
    }

    /// Whether the mandate stops this intent.
    pub fn covers(&self, intent: &Intent) -> bool {
        Reach::of_intent(intent).meets(&self.scopes)
    }
}

/// Whether `scope` covers `intent`.
pub fn covers(scope: &RedScope, intent: &Intent) -> bool {
    Reach::of_intent(intent).contains(scope)
}

/// Computes the mandate of a RED.
///
/// `verdict` has the bytes from the outbox entry. `source` is the frozen intent that the entry
/// names, if the journal has it. The result is [`Mandate::everything`] if this build cannot read or
/// does not know a part of the verdict, or if the rollback plan is not the intent's.
pub fn mandate(verdict: &Bytes, source: Option<&Intent>) -> Mandate {
    readable_mandate(verdict, source).unwrap_or_else(Mandate::everything)
}

/// Computes the mandate that the verdict asks for. Returns `None` if a part of the verdict is unreadable or unknown, or
/// if the verdict refers to an intent or a rollback plan that does not match `source`.
fn readable_mandate(verdict: &Bytes, source: Option<&Intent>) -> Option<Mandate> {
    let verdict = RedVerdict::from_canonical(&verdict.0).ok()?;
    let scope = RedScope::from_kind_and_value(verdict.scope_kind, &verdict.scope_value)?;
    let mut scopes = vec![scope.clone()];
    if let RedScope::Intent(digest) = scope {
        // A RED about one intent also stops its proposer. Otherwise a subject could cause one new
        // epoch for each of its intents.
        let intent = source.filter(|it| it.digest() == digest)?;
        scopes.push(RedScope::Subject(intent.proposer_subject_id.clone()));
    }
    let mut verbs = vec![NegativeVerb::Freeze, NegativeVerb::FenceEpoch];
    for number in &verdict.negative_verbs {
        verbs.push(NegativeVerb::from_number(*number)?);
    }
    let rollback = verdict.rollback_candidate_plan_digest;
    if verbs.contains(&NegativeVerb::Rollback) || rollback.is_some() {
        let intent = source?;
        if rollback != Some(intent.rollback.digest(&intent.payload)) {
            return None;
        }
        verbs.push(NegativeVerb::Rollback);
    }
    verbs.sort();
    verbs.dedup();
    scopes.sort();
    scopes.dedup();
    Some(Mandate { scopes, verbs, rollback_candidate_plan_digest: rollback })
}
