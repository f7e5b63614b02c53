//! The JSON output of the tool: one type for each answer.
//!
//! ```text
//!   command ─▶ an answer of this module ─▶ output::print ─▶ text for people, or one line of JSON
//! ```
//!
//! 64-bit integers are always strings in JSON, because many readers round large numbers from 2^53 on (RFC 8259 §6).
//! These are epochs, positions, sizes and times of the journal, and their type is [`Decimal`]. List lengths, exit codes
//! and process ids have at most 32 bits and are numbers, as are fractions. So the JSON type of a field never depends on
//! its value. docs/reference/output.md describes the format.
//!
//! Only an [`Answer`] can be printed. The list at the end of this file names every answer, and the tests check each
//! one.

mod backup;
mod bench;
mod cluster;
mod event;
mod founding;
mod governance;
mod host;
mod install;
mod intent;
mod intent_report;
mod mission;
mod receipt;
mod recovery;
mod stop;

use std::fmt;
use std::str::FromStr;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub(crate) use backup::{
    ListedJournal, ListedJournals, ReplayedJournal, SavedJournal, VerifiedJournal,
};
pub(crate) use bench::{
    Bench, ComparedRow, ComparedRun, Comparison, DecisionTimes, GrowthPoint, GrowthReport, Machine,
    RecoveryTimes,
};
pub(crate) use cluster::{
    AskedVerifier, Certificate, CreatedOrganism, FoundingAnswer, NewNode, Node, PendingRollback,
    Pinned, Pins, Process, RejoinedNode, Running, Serving, State, Status,
};
pub(crate) use event::{EventView, Leaf};
pub(crate) use founding::{Enrolled, EnrolledParty, FoundingPlan, Missing, SignedFounding};
pub(crate) use governance::{
    AppliedAct, DraftedAct, Governed, GovernedDecider, GovernedGrant, GovernedGround, GovernedKey,
    GovernedNode, GovernedSubject, KeyStatus, SeatedVerifier, SignedAct,
};
pub(crate) use host::{
    AskedPeer, Diagnosis, InstalledCertificate, IssuedCertificate, IssuedCertificates, Severity,
    Trouble,
};
pub(crate) use install::InstalledParty;
pub(crate) use intent::{
    Approved, Attested, Claimed, CreatedAuthenticator, Declined, EnrolledPasskeys, GateClaim,
    GateClaims, GateIdentity, Installed, Landed, Level, LiveIntent, LiveIntents, NewKey,
    OpenClaims, Proposed, Reported, Submitted,
};
pub(crate) use intent_report::{
    Advice, Decision, Finding, IntentLeaf, IntentReport, Sentinel, Vote,
};
pub(crate) use mission::{
    ExportedMissions, LiveMission, LiveMissions, MissionChanged, MissionContract, MissionEvent,
    MissionReport, NextStep,
};
pub(crate) use receipt::{Invalid, PolicyUpdated, Proof, Valid};
pub(crate) use recovery::{Collected, RestoredStores};
pub(crate) use stop::{
    Cause, Hold, Latch, Outbox, OutboxEntry, Raised, Readings, Rollback, Stop, View,
};

/// A 64-bit integer that is a decimal string in JSON. Only the shortest decimal form is read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Decimal<T = u64>(pub(crate) T);

impl From<u64> for Decimal {
    fn from(number: u64) -> Decimal {
        Decimal(number)
    }
}

impl<T: fmt::Display> fmt::Display for Decimal<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<T: fmt::Display> Serialize for Decimal<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de, T: FromStr + fmt::Display> Deserialize<'de> for Decimal<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let number = text.parse().ok().filter(|it: &T| it.to_string() == text);
        let number = number.ok_or_else(|| D::Error::custom("expected an integer as decimal text"));
        number.map(Decimal)
    }
}

/// The length of a list as a 32-bit number.
pub(crate) fn count(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}

/// An answer that the tool can print as JSON.
pub(crate) trait Answer: Serialize {}

/// Implements [`Answer`] for each type, and lets the tests visit all of them.
macro_rules! answers {
    ($($answer:ident),* $(,)?) => {
        $(impl Answer for $answer {})*

        #[cfg(test)]
        fn visit_all(visitor: &mut impl tests::Visitor) {
            $(visitor.visit::<$answer>(stringify!($answer));)*
        }
    };
}

answers![
    AppliedAct,
    Approved,
    Attested,
    Comparison,
    Bench,
    Claimed,
    Collected,
    DecisionTimes,
    Declined,
    Diagnosis,
    DraftedAct,
    CreatedAuthenticator,
    Enrolled,
    EnrolledPasskeys,
    ExportedMissions,
    FoundingPlan,
    Governed,
    GrowthReport,
    Installed,
    InstalledParty,
    InstalledCertificate,
    Invalid,
    IssuedCertificates,
    KeyStatus,
    Landed,
    Leaf,
    Level,
    ListedJournals,
    LiveIntents,
    LiveMissions,
    MissionChanged,
    MissionReport,
    NextStep,
    CreatedOrganism,
    FoundingAnswer,
    NewKey,
    NewNode,
    OpenClaims,
    PolicyUpdated,
    GateClaims,
    GateIdentity,
    Proof,
    Proposed,
    Raised,
    Readings,
    RecoveryTimes,
    ReplayedJournal,
    Reported,
    RejoinedNode,
    RestoredStores,
    Running,
    IntentReport,
    SavedJournal,
    Serving,
    SignedAct,
    SignedFounding,
    Status,
    Stop,
    Submitted,
    Valid,
    VerifiedJournal,
];

#[cfg(test)]
mod tests;
