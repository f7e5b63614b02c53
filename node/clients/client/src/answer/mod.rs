//! The answers of the commands: one type for each result. The client library returns these types. With `-o json`, the
//! tool `redlatch` prints an answer unchanged, as JSON.
//!
//! 64-bit integers are always strings in JSON, because many readers round large numbers from 2^53 on (RFC 8259 §6).
//! These are epochs, positions, sizes and times of the journal, and their type is [`Decimal`]. List lengths, exit codes
//! and process ids have at most 32 bits and are numbers, as are fractions. So the JSON type of a field never depends on
//! its value. docs/reference/output.md describes the format.
//!
//! Only an [`JsonAnswer`] can be printed. The list at the end of this file names every answer, and the tests check each
//! one. `make docs` copies the doc comments to the reference manual. That is why the doc comment of each answer begins
//! with the commands that print the answer.

mod audit;
mod autonomy;
mod backup;
mod bench;
mod block;
mod call;
mod chaos;
mod check;
mod cluster;
mod event;
mod failure;
mod founding;
mod governance;
mod host;
mod install;
mod intent;
mod intent_report;
mod manifest;
mod mission;
mod prediction;
mod queue;
mod receipt;
mod recovery;
mod rehearsal;
mod release;
mod stop;

use std::fmt;
use std::str::FromStr;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

pub use audit::{AuditedBranch, AuditedCheck, AuditedCommit, AuditedMove, PublishedReceipts};
pub use autonomy::{AutonomyReport, AutonomyRow, EvidenceRuleView, MetricSpec, WrongLanding};
pub use backup::{FalseMeasurement, ListedJournal, ListedJournals, ReplayedJournal, SavedJournal, VerifiedJournal};
pub use bench::{
    BenchComparison, BenchMachine, BenchRun, ComparedRow, ComparedRows, ComparedRun, DecisionTimes, GrowthPoint,
    GrowthReport, RecoveryTimes,
};
pub use block::{BlockCheck, ListedBlock, ListedBlocks};
pub use call::{Actions, CallOutcomeView, CheckedActions, DefinedAction};
pub use chaos::{
    ChaosFault, ChaosGap, ChaosLanding, ChaosLeader, ChaosPromise, ChaosRed, ChaosReport, ChaosSweep, ChaosWeek,
};
pub use check::{CheckLog, CheckTry, CommitChecks};
pub use cluster::{
    AskedVerifier, CertificateExpiry, CreatedOrganism, FoundingAnswer, ListeningServer, MovedRef, NewNode,
    NodeStatusView, OrganismState, OrganismStatus, PendingRollback, PinnedPartyReport, Problem, ProblemEffect,
    RejoinedNode, RepositoryDrift, RosterPins, RunningOrganism, StartedProcess, UnlistedBuild, UnresolvedAction,
};
pub use event::{EventView, LeafView};
pub use failure::{FailureAnswer, FailureView};
pub use founding::{AbsenceTolerance, EnrolledParty, FoundingPlan, NewEnrolment, SignedFounding};
pub use governance::{
    AdmittedParty, AppliedAct, DraftedAct, GovernanceReport, GovernedDecider, GovernedGrant, GovernedKey, GovernedNode,
    GovernedOwners, GovernedRepository, GovernedStop, GovernedSubject, KeyStatus, PartyBuild, ReleasedBuilds,
    ResetKeys, SeatedVerifier, SignedAct, UpgradeReport,
};
pub use host::{
    AskedPeer, Diagnosis, DoctorFinding, InstalledCertificate, IssuedCertificate, IssuedCertificates, Severity,
};
pub use install::{AttachedProject, InstalledParty, InvitedParty};
pub use intent::{
    ApprovedIntent, AttestedCommand, CreatedAuthenticator, DeclinedIntent, EffectClaimView, EffectReportView,
    EnrolledPasskeys, GateClaim, GateClaims, GateIdentity, InstalledGate, LandedCommit, LiveIntent, LiveIntents,
    Location, NewKey, OpenClaims, ProposedIntent, RaisedLevel, SubmittedIntent,
};
pub use intent_report::{
    DecisionView, FindingsView, IntentLeaf, IntentReport, SentinelVerdictView, VerifierAdvice, VoteView,
};
pub use manifest::{ConnectedAgent, Fact, Manifest};
pub use mission::{
    ExportedMissions, LiveMission, LiveMissions, MissionChanged, MissionContract, MissionEvent, MissionNextStep,
    MissionReport, MissionRun, MissionTerm, MissionUpdate, MissionUsage, MissionWait, RunLog,
};
pub use prediction::{PredictedOutcome, Prediction, PredictionReason, Predictions, ReasonCause, ReasonCount};
pub use queue::{Queue, QueueEntry};
pub use receipt::{FetchedReceipt, InvalidProof, PolicyUpdated, ValidReceipt};
pub use recovery::{RecoveryInventory, RestoredStores};
pub use rehearsal::{ForgeRehearsal, TriedAssumption};
pub use release::{ReleaseFile, ReleaseManifest, ReleaseReport, ReleaseResult, VerifiedRelease};
pub use stop::{
    DrillReport, HoldView, LatchView, OutboxEntry, OutboxReport, RedCauseView, RedConfirmation, RollbackView,
    SignalReds, SourceReply, StopReport,
};

/// A 64-bit integer that is a decimal string in JSON. Parsing accepts only the shortest form, so it rejects a leading
/// zero or plus sign.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Decimal<T = u64>(pub T);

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

/// The length of a list as a 32-bit number. A larger length becomes `u32::MAX`.
pub fn count(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}

/// An answer that the tool can print as JSON.
pub trait JsonAnswer: Serialize {}

/// Implements [`JsonAnswer`] for each type, and lets the tests visit all of them.
macro_rules! answers {
    ($($answer:ident),* $(,)?) => {
        $(impl JsonAnswer for $answer {})*

        #[cfg(test)]
        fn visit_all(visitor: &mut impl tests::Visitor) {
            $(visitor.visit::<$answer>(stringify!($answer));)*
        }
    };
}

answers![
    Actions,
    AdmittedParty,
    AppliedAct,
    ApprovedIntent,
    AttachedProject,
    AttestedCommand,
    AuditedBranch,
    AutonomyReport,
    BenchComparison,
    BenchRun,
    CallOutcomeView,
    ChaosReport,
    ChaosSweep,
    ChaosWeek,
    CheckLog,
    CheckedActions,
    CommitChecks,
    ComparedRows,
    CreatedAuthenticator,
    CreatedOrganism,
    DecisionTimes,
    DeclinedIntent,
    Diagnosis,
    DraftedAct,
    DrillReport,
    EffectClaimView,
    EffectReportView,
    EnrolledPasskeys,
    ExportedMissions,
    FailureAnswer,
    FetchedReceipt,
    ForgeRehearsal,
    FoundingAnswer,
    FoundingPlan,
    GateClaims,
    GateIdentity,
    GovernanceReport,
    GrowthReport,
    InstalledCertificate,
    InstalledGate,
    InstalledParty,
    IntentReport,
    InvalidProof,
    InvitedParty,
    IssuedCertificates,
    KeyStatus,
    LandedCommit,
    LeafView,
    ListedBlocks,
    ListedJournals,
    ListeningServer,
    LiveIntents,
    LiveMissions,
    Manifest,
    MissionChanged,
    MissionNextStep,
    MissionReport,
    MissionUpdate,
    NewEnrolment,
    NewKey,
    NewNode,
    OpenClaims,
    OrganismStatus,
    PolicyUpdated,
    Prediction,
    Predictions,
    ProposedIntent,
    PublishedReceipts,
    Queue,
    QueueEntry,
    RaisedLevel,
    RecoveryInventory,
    RecoveryTimes,
    RedConfirmation,
    RejoinedNode,
    ReleaseReport,
    ReplayedJournal,
    ResetKeys,
    RestoredStores,
    RunningOrganism,
    SavedJournal,
    SignalReds,
    SignedAct,
    SignedFounding,
    StopReport,
    SubmittedIntent,
    UpgradeReport,
    ValidReceipt,
    VerifiedJournal,
    VerifiedRelease,
    WrongLanding,
];

/// An answer as one line of JSON.
pub fn json<T: JsonAnswer>(answer: &T) -> String {
    // Serializing cannot fail, because all maps in the answers have string keys.
    serde_json::to_string(answer).unwrap_or_else(|error| format!("{{\"error\":\"{error}\"}}"))
}

/// Writes an id as its text, and reads it back.
mod as_text {
    use super::*;

    pub(super) fn serialize<S: Serializer>(id: &impl fmt::Display, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(id)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>, T: FromStr<Err: fmt::Display>>(
        deserializer: D,
    ) -> Result<T, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

/// Writes the number of a mission as `m7`, and reads it back.
mod as_mission {
    use redlatch_types::MissionNumber;

    use super::*;

    pub(super) fn serialize<S: Serializer>(number: &MissionNumber, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&number.id())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<MissionNumber, D::Error> {
        let text = String::deserialize(deserializer)?;
        let number = text.strip_prefix('m').and_then(|it| it.parse().ok());
        number.map(MissionNumber).ok_or_else(|| D::Error::custom("expected a mission such as m7"))
    }
}

#[cfg(test)]
mod tests;
