//! JSON answers about stops: `red raise`, `red drill`, `red report`, `red show`.
//!
//! Three sources know about a stop. The sentinel stores the RED in its outbox, the actuator blocks the scope with a
//! HOLD, and the journal records a latch. `red show` asks all three. The sentinel closes a RED once it has seen the
//! stop complete.

use redlatch_types::IntentDigest;
use serde::{Deserialize, Serialize};

use super::Decimal;

/// `red raise`: the RED, which is now stored in the sentinel's outbox.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct RedConfirmation {
    /// Number of the RED in the sentinel's outbox.
    pub outbox_epoch: Decimal,
    /// The id with which the order can be repeated.
    pub order_id: String,
    /// Name of the organism.
    pub organism: String,
    /// The scope of the RED, which can differ from the name in the order.
    pub scope: String,
    /// All scopes that the RED stops. A stop of an intent also stops its proposer.
    pub stopped: Vec<String>,
    /// Why everything is stopped, if the order has named something narrower.
    pub note: Option<String>,
    /// For each repository in which others can push past the git gate, why. No stop holds them back. Empty if no node
    /// answers.
    #[serde(default)]
    pub open: Vec<String>,
}

/// `red drill`: the landing that a RED has undone, and the reset that waits for persons.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct DrillReport {
    /// Name of the repository.
    pub repository: String,
    /// Full name of the scratch branch.
    pub r#ref: String,
    /// Digest of the landing's intent.
    #[serde(with = "super::as_text")]
    pub intent: IntentDigest,
    /// Number of the RED in the sentinel's outbox.
    pub outbox_epoch: Decimal,
    /// Digest of the reset's intent.
    #[serde(with = "super::as_text")]
    pub reset: IntentDigest,
}

/// `red report`: the REDs that were raised for readings out of bounds.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct SignalReds {
    /// The numbers of these REDs in the sentinel's outbox.
    pub reds: Vec<Decimal>,
}

/// `red show`: the stop as seen by the sentinel, the journal and the actuator.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct StopReport {
    /// What the sentinel reports.
    pub outbox: SourceReply<OutboxReport>,
    /// What the journal reports.
    pub latches: SourceReply<Vec<LatchView>>,
    /// What the actuator reports.
    pub hold: SourceReply<HoldView>,
    /// The pushes that a git gate has claimed, and whose outcome it has not reported. Empty if no node answers.
    #[serde(default)]
    pub unsettled: Vec<String>,
    /// For each repository in which others can push past the git gate, why. No stop holds them back. Empty if no node
    /// answers.
    #[serde(default)]
    pub open: Vec<String>,
}

/// The answer of one source, or why it did not answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum SourceReply<T> {
    /// The source has not answered.
    Silent {
        /// Why it has not answered.
        error: String,
    },
    /// The source's answer.
    Seen(T),
}

impl<T> SourceReply<T> {
    /// The answer, if there is one.
    pub fn seen(&self) -> Option<&T> {
        match self {
            SourceReply::Seen(answer) => Some(answer),
            SourceReply::Silent { .. } => None,
        }
    }

    /// Why there is no answer.
    pub fn error(&self) -> Option<&str> {
        match self {
            SourceReply::Seen(_) => None,
            SourceReply::Silent { error } => Some(error),
        }
    }
}

/// The sentinel's outbox.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OutboxReport {
    /// Number of the latest RED. 0 if there was none.
    pub head: Decimal,
    /// A text for people that says whether the state of the outbox lets the sentinel sign GREEN.
    pub health: String,
    /// The REDs that are not closed.
    pub open: Vec<OutboxEntry>,
    /// The signals and alarms that have caused a RED independently of any intent, each with its RED.
    pub raised_for: Vec<RedCauseView>,
}

/// A signal or kind of alarm, and the RED that it caused.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RedCauseView {
    /// Name of the signal or alarm.
    pub name: String,
    /// Number of the RED in the sentinel's outbox.
    pub outbox_epoch: Decimal,
}

/// A RED that is not closed yet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OutboxEntry {
    /// Number of the RED. `None` if this build cannot read the entry. Such an entry stops everything.
    pub outbox_epoch: Option<Decimal>,
    /// What the RED stops.
    pub scope: String,
    /// Why it was raised.
    pub reason: String,
    /// The person or operator who has ordered it.
    pub ordered_by: Option<String>,
    /// When the sentinel has got that order.
    pub ordered_at: Option<String>,
    /// How far the stop has come: `chained`, `latched`, `terminal` or `closed`. Before these stages, the RED is
    /// `unsigned` while the sentinel's hardware token fails to sign.
    pub progress: String,
    /// Number of the latch.
    pub latch: Option<Decimal>,
}

/// A latch in the journal.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct LatchView {
    /// Number of the latch.
    pub latch: Decimal,
    /// Number of the RED in the sentinel's outbox.
    pub outbox_epoch: Decimal,
    /// What it stops.
    pub scopes: Vec<String>,
    /// Why its RED was raised.
    pub reason: String,
    /// The officer who has ordered the RED. `None` if the sentinel has raised it by itself, or has not named the
    /// officer.
    pub ordered_by: Option<String>,
    /// When the sentinel has got that order.
    pub ordered_at: Option<String>,
    /// Position of the leaf that has latched the RED.
    pub latched_at: Decimal,
    /// Position of the leaf that has completed the stop.
    pub terminal_at: Option<Decimal>,
    /// Position of the sentinel's acknowledgement.
    pub acknowledged_at: Option<Decimal>,
    /// The rollbacks that it has ordered.
    pub rollbacks: Vec<RollbackView>,
}

/// A rollback that a latch ordered.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct RollbackView {
    /// Id of the transaction.
    pub transaction: String,
    /// Digest of the intent.
    pub intent: String,
    /// Realm and path of the resource, with a blank between them.
    pub resource: String,
    /// `ordered`, `done`, `failed` or `outcome_unknown`.
    pub state: String,
    /// The executor's explanation of the outcome.
    pub detail: String,
    /// Position of the order in the journal.
    pub ordered_at: Decimal,
    /// Position of the executor's answer.
    pub answered_at: Option<Decimal>,
    /// The command that reverts the landing after the reset, if the rollback has failed and is still open.
    pub revert_command: Option<String>,
}

/// What the actuator blocks now.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HoldView {
    /// The blocked scopes.
    pub held: Vec<String>,
    /// State of the actuator's connection to the sentinel.
    pub sentinel: String,
    /// Number of the latest RED that the actuator has stored.
    pub seen_outbox_epoch: Decimal,
}
