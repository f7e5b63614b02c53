//! JSON answers about an organism and its processes: `init`, `dev`, `status`, `node new`, `node rejoin`, `console`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `init --dev`: the new organism.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct CreatedOrganism {
    pub(crate) folder: String,
    pub(crate) organism: String,
    /// Name of the organism's journal.
    pub(crate) origin: String,
    pub(crate) development: bool,
}

/// `dev`: all processes are ready.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Running {
    pub(crate) ready: bool,
    pub(crate) folder: String,
    pub(crate) nodes: Vec<Process>,
    /// Verifiers, actuator and sentinel.
    pub(crate) parties: Vec<Process>,
}

/// `console`: the page is served.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Serving {
    /// The address to open. It contains the key of a person's own console.
    pub(crate) url: String,
}

/// A process started by `dev`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Process {
    pub(crate) name: String,
    pub(crate) role: String,
    pub(crate) pid: u32,
    pub(crate) log: String,
    /// Listen addresses, by purpose.
    #[serde(flatten)]
    pub(crate) listen: BTreeMap<String, String>,
}

/// State of the whole organism.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum State {
    /// Nothing is stopped, a majority with a leader answers, and no needed party is known to be down.
    Green,
    /// Something is latched, frozen or held.
    Stopped,
    /// No majority answers, there is no leader, or a needed party is known to be down.
    #[default]
    Unavailable,
}

impl State {
    /// The word in the text output.
    pub(crate) fn word(self) -> &'static str {
        match self {
            State::Green => "green",
            State::Stopped => "stopped",
            State::Unavailable => "unavailable",
        }
    }
}

/// `status`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Status {
    pub(crate) organism: String,
    pub(crate) organism_name: String,
    pub(crate) development: bool,
    pub(crate) state: State,
    /// The history of the journal. 0 until a recovery begins another one.
    pub(crate) history: Decimal,
    /// The act of the root that began the history. `None` in the first one.
    pub(crate) begun_by: Option<Decimal>,
    /// Age of the last backup on this machine. `None` if the configuration names no backup, or if there is none yet.
    pub(crate) backup_age_ms: Option<Decimal>,
    /// The autonomy mode in force: who may decide which actions.
    pub(crate) mode: String,
    pub(crate) autonomy_epoch: Decimal,
    pub(crate) quorum_key_epoch: Decimal,
    pub(crate) roster_epoch: Decimal,
    pub(crate) constitution_epoch: Decimal,
    pub(crate) feature_level: Decimal,
    pub(crate) live_intents: Decimal,
    pub(crate) live_transactions: Decimal,
    /// Age of the last successful test of the stop path, by the clock of the most up-to-date node. `None` if no test
    /// succeeded yet, or if the stop path is not tested.
    pub(crate) stop_path_age_ms: Option<Decimal>,
    /// Whether that test is recent enough for positive decisions.
    pub(crate) stop_path_proven: bool,
    /// Latches and freezes that stop something, for people.
    pub(crate) stops: BTreeSet<String>,
    pub(crate) rollbacks: Vec<PendingRollback>,
    pub(crate) nodes: Vec<Node>,
    /// The sentinel and the actuator.
    pub(crate) parties: Vec<Pinned>,
    /// Empty if the configuration has no address of a verifier.
    pub(crate) verifiers: Vec<AskedVerifier>,
    /// TLS certificates of the caller and of every process that answered.
    pub(crate) certificates: Vec<Certificate>,
    /// What operators should do next after an outage, or after a recovery.
    pub(crate) hints: Vec<String>,
}

/// Whether a verifier answers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct AskedVerifier {
    pub(crate) name: String,
    /// Why it does not answer. Empty if it does.
    pub(crate) note: String,
}

/// Expiry of a process's TLS certificate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Certificate {
    /// `role/name`.
    pub(crate) holder: String,
    /// Milliseconds since 1970.
    pub(crate) expires_at_ms: Decimal,
    /// What the operators must do about it, or empty.
    pub(crate) note: String,
}

/// What the roster pins for a party.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Pins {
    /// The party's signing key.
    pub(crate) key: String,
    /// Digest of the list of builds that the party may run.
    pub(crate) builds: String,
    /// Digest of the policy by which the party must judge.
    pub(crate) policy: String,
}

/// What a pinned party says it runs, and whether that matches the roster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Pinned {
    pub(crate) name: String,
    pub(crate) pins: Pins,
    pub(crate) build_id: Option<String>,
    /// Digest of the policy that the party uses.
    pub(crate) policy: Option<String>,
    /// `None` if the party did not answer.
    pub(crate) as_pinned: Option<bool>,
    /// What differs from the pins, or why the party did not answer.
    pub(crate) note: String,
}

/// A rollback that a stop has ordered. It is shown until people reset the stop.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct PendingRollback {
    pub(crate) latch: Decimal,
    pub(crate) intent: String,
    pub(crate) resource: String,
    /// `ordered`, `done`, `failed` or `outcome_unknown`.
    pub(crate) state: String,
}

/// The status of a node, or why it did not answer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) address: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) unreachable: Option<String>,
    /// Whether the node has missed a recovery. Nothing that it shows counts.
    pub(crate) earlier_history: bool,
    pub(crate) role: String,
    /// The node's seat in its own latest roster.
    pub(crate) standing: String,
    /// The next membership change that Raft needs to match the roster, according to the leader.
    pub(crate) membership: String,
    pub(crate) leader: String,
    pub(crate) term: Decimal,
    pub(crate) last_log: Decimal,
    pub(crate) applied: Decimal,
    pub(crate) tree_size: Decimal,
    /// Number of leaves that a majority of the nodes has signed.
    pub(crate) cosigned_size: Decimal,
    /// Number of leaves that enough witnesses have signed too.
    pub(crate) witnessed_size: Decimal,
    pub(crate) witnesses_missing: bool,
    pub(crate) state_time_ms: Decimal,
    pub(crate) clock_skew_ms: Decimal<i64>,
    pub(crate) clock_fit: bool,
    /// REDs that the node has received, but the journal has not latched yet.
    pub(crate) held_reds: Decimal,
    /// Why the node no longer signs the journal. Empty if it still does.
    pub(crate) degraded: String,
    /// What to do about the node's disk or archive folder. Empty if nothing.
    pub(crate) disk: String,
    pub(crate) build_id: String,
    /// Digest of the replicated state, and the number of leaves that it covers.
    pub(crate) state_digest: String,
    pub(crate) state_digest_size: Decimal,
}

/// `found agree` and `found start`: who has agreed to the beginning of the journal.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct FoundingAnswer {
    pub(crate) organism: String,
    /// The fingerprint of the bundle.
    pub(crate) bundle: String,
    /// Who has agreed or begun, for example `person/anna`.
    pub(crate) party: String,
    /// Whether the journal has begun.
    pub(crate) begun: bool,
    /// Parties that have not agreed yet.
    pub(crate) missing: Vec<String>,
}

/// `node new`: the new node. No roster names it yet.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct NewNode {
    pub(crate) node: String,
    pub(crate) number: Decimal,
    /// Path of the node's configuration file.
    pub(crate) config: String,
}

/// `node rejoin`: the node's return, as the journal recorded it.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct RejoinedNode {
    pub(crate) node: String,
    pub(crate) number: Decimal,
    pub(crate) seat: String,
    pub(crate) roster_epoch: Decimal,
}
