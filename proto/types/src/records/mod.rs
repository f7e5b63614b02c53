//! The records of redlatch, one file for each noun.
//!
//! These rules hold for all records:
//!
//! - A record is a CBOR map with integer keys. A key never gets another meaning.
//! - New data gets an optional member with a new key. An absent member is not encoded, so old bytes stay the same.
//! - A record has no signature field. The signature is in the [`crate::Envelope`] around the
//!   record. A record that the journal itself builds has no signature either: the receipt of its
//!   leaf proves it.
//! - A record never contains its own digest. [`crate::Digest::of`] computes it from the
//!   canonical bytes.
//! - Enum numbers start at 1. Zero would be an unset value, and is refused.
//! - Times are milliseconds of state time since the Unix epoch. If a field's name contains `clock`,
//!   its time is from the sender's own clock.

mod action;
mod admission;
mod alarm;
mod ballot;
mod base;
mod beat;
mod binding;
mod block;
mod bundled;
mod call;
mod check;
mod check_options;
mod class;
mod clause;
mod client;
mod decision;
mod declined;
mod effect;
mod evidence;
mod findings;
mod forge;
mod forge_ci;
mod founding;
mod gate;
mod genesis;
mod governance;
mod grievance;
mod human;
mod intent;
mod mission;
mod mission_event;
mod notes;
mod old_tests;
mod owned_paths;
mod owners;
mod pulse;
mod queue;
mod red;
mod refs;
mod release;
mod repeats;
mod replacement;
mod rollback;
mod root;
mod roster;
mod run;
mod safety;
mod served_paths;
mod status;
mod step_terms;
mod time;
mod transaction;
mod untested;
mod usage;
mod verdict;

pub use action::*;
pub use admission::*;
pub use alarm::*;
pub use ballot::*;
pub use base::*;
pub use beat::*;
pub use binding::*;
pub use block::*;
pub use bundled::*;
pub use call::*;
pub use check::*;
pub use check_options::*;
pub use class::*;
pub use clause::*;
pub use client::*;
pub use decision::*;
pub use declined::*;
pub use effect::*;
pub use evidence::*;
pub use findings::*;
pub use forge::*;
pub use forge_ci::*;
pub use founding::*;
pub use gate::*;
pub use genesis::*;
pub use governance::*;
pub use grievance::*;
pub use human::*;
pub use intent::*;
pub use mission::*;
pub use mission_event::*;
pub use notes::*;
pub use old_tests::*;
pub use owned_paths::PathRules;
pub use owners::*;
pub use pulse::*;
pub use queue::*;
pub use red::*;
pub use refs::{FENCES, GateReport, PullRequestLink, RefProtection, TAGS};
pub use release::*;
pub use repeats::RepeatRule;
pub use replacement::*;
pub use rollback::*;
pub use root::*;
pub use roster::*;
pub use run::*;
pub use safety::*;
pub use served_paths::*;
pub use status::*;
pub use step_terms::{BadTerms, PanelTerms, SeatRole, SeatTerms, StepAccess, StepTerms, WorkTerms};
pub use time::*;
pub use transaction::*;
pub use untested::*;
pub use usage::*;
pub use verdict::*;

pub use crate::stored::{KernelName, LegacyNotes, ReplacementStatement, says_only_too_large};

/// Gives each record type its name in the signed bytes. A name is never used for another type.
macro_rules! record {
    ($($ty:ty = $name:literal;)*) => {
        /// The names of all record types that can be signed.
        pub const TYPES: &[&str] = &[$($name,)*];

        $(impl crate::sign::Record for $ty {
            const TYPE: &'static str = $name;
        })*
    };
}

record! {
    Genesis = "genesis";
    CommandHeader = "causal-envelope";
    SentinelVerdict = "sentinel-verdict";
    RedRecord = "sentinel-red-outbox";
    OutboxAck = "outbox-ack";
    SentinelBeat = "sentinel-beat";
    VerifierVote = "vote";
    QuorumDecision = "agent-quorum-decision";
    KeyConfirmation = "quorum-key-confirmation";
    EffectClaim = "effect-claim";
    EffectOutcome = "effect-outcome";
    SafetyCapability = "safety-capability";
    ClockReading = "clock-reading";
    NodeStatement = "status";
    GateReceipt = "gate-receipt";
    CandidatePush = "candidate-push";
    BootClaim = "boot-claim";
    ChangeConfirmation = "change-confirmation";
    GateReport = "gate-report";
    RaiseOrder = "raise-order";
    PermitBeat = "permit-beat";
    RootAct = "root-act";
    FeatureSupport = "feature-support";
    Rejoin = "rejoin";
    ForkReport = "heads-contradict";
    TestPulse = "test-pulse";
    PulseConfirmation = "pulse-heard";
    Grievance = "grievance";
    FoundingBundle = "founding-bundle";
    FoundingConsent = "founding-word";
    Readback = "readback";
}
