//! JSON answers about stops: `red raise`, `red report`, `red show`.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `red raise`: the RED, which is now stored in the sentinel's outbox.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Raised {
    pub outbox_epoch: Decimal,
    pub order_id: String,
    pub scope: String,
    /// A warning if the nodes do not know the name in the scope.
    pub note: Option<String>,
}

/// `red report`: the REDs that were raised for readings out of bounds.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Readings {
    pub reds: Vec<Decimal>,
}

/// `red show`: the stop as seen by the sentinel, the journal and the actuator.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Stop {
    pub outbox: View<Outbox>,
    pub latches: View<Vec<Latch>>,
    pub hold: View<Hold>,
    /// The pushes that a gate has claimed, and whose outcome it has not reported. Empty if no node answers.
    #[serde(default)]
    pub unsettled: Vec<String>,
}

/// The answer of one source, or why it did not answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum View<T> {
    Silent { error: String },
    Seen(T),
}

impl<T> View<T> {
    /// The answer, if there is one.
    pub fn seen(&self) -> Option<&T> {
        match self {
            View::Seen(answer) => Some(answer),
            View::Silent { .. } => None,
        }
    }

    /// Why there is no answer.
    pub fn error(&self) -> Option<&str> {
        match self {
            View::Seen(_) => None,
            View::Silent { error } => Some(error),
        }
    }
}

/// The sentinel's outbox.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Outbox {
    /// Number of the latest RED. 0 if there was none.
    pub head: Decimal,
    /// Whether the outbox lets the sentinel say GREEN, for people.
    pub health: String,
    pub open: Vec<OutboxEntry>,
    /// Signals and alarms that caused a RED without any intent, each with its RED.
    pub raised_for: Vec<Cause>,
}

/// A signal or kind of alarm, and the RED that it caused.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cause {
    pub name: String,
    pub outbox_epoch: Decimal,
}

/// A RED that is not closed yet.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OutboxEntry {
    /// `None` if this build cannot read the entry. Such an entry stops everything.
    pub outbox_epoch: Option<Decimal>,
    pub scope: String,
    pub reason: String,
    /// `chained`, `latched`, `terminal` or `closed`. Before these, `unsigned` while the sentinel's token fails.
    pub progress: String,
    pub latch: Option<Decimal>,
}

/// A latch in the journal. The three `…_at` fields are positions.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Latch {
    pub latch: Decimal,
    pub outbox_epoch: Decimal,
    pub scopes: Vec<String>,
    pub reason: String,
    /// `None` if the sentinel has raised the RED by itself, or has not named the officer.
    pub ordered_by: Option<String>,
    pub latched_at: Decimal,
    pub terminal_at: Option<Decimal>,
    pub acknowledged_at: Option<Decimal>,
    pub rollbacks: Vec<Rollback>,
}

/// A rollback that a latch ordered. The two `…_at` fields are positions.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Rollback {
    pub transaction: String,
    pub intent: String,
    pub resource: String,
    /// `ordered`, `done`, `failed` or `outcome_unknown`.
    pub state: String,
    /// The executor's explanation of the outcome.
    pub detail: String,
    pub ordered_at: Decimal,
    pub answered_at: Option<Decimal>,
}

/// What the actuator blocks now.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Hold {
    /// The blocked scopes.
    pub held: Vec<String>,
    /// State of the actuator's connection to the sentinel.
    pub sentinel: String,
    /// Number of the latest RED that the actuator has stored.
    pub seen_outbox_epoch: Decimal,
}
