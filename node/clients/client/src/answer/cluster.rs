//! JSON answers about an organism and its processes: `init`, `dev`, `status`, `node new`, `node rejoin`, `found agree`,
//! `found start` and `console`.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Decimal;

/// `init --dev`: the new organism.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct CreatedOrganism {
    /// The folder with its files.
    pub folder: String,
    /// Id of the organism.
    pub organism: String,
    /// Name of the organism's journal.
    pub origin: String,
    /// Whether it is a development organism.
    pub development: bool,
}

/// `dev`: all processes are ready.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct RunningOrganism {
    /// Whether all processes are ready.
    pub ready: bool,
    /// The folder of the organism.
    pub folder: String,
    /// The nodes.
    pub nodes: Vec<StartedProcess>,
    /// Verifiers, actuator and sentinel.
    pub parties: Vec<StartedProcess>,
}

/// `console`, `console watch` and `serve`: the server is listening.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ListeningServer {
    /// The address to open in a browser. For a person's own console, the address contains the access key.
    pub url: String,
}

/// A process started by `dev`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct StartedProcess {
    /// Its name.
    pub name: String,
    /// Its role.
    pub role: String,
    /// Its process id.
    pub pid: u32,
    /// Path of its log.
    pub log: String,
    /// Listen addresses, by purpose.
    #[serde(flatten)]
    pub listen: BTreeMap<String, String>,
}

/// State of the whole organism.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OrganismState {
    /// Nothing is stopped, every repository can land, and a RED would take effect.
    Green,
    /// Work can land, but persons or the root must repair or decide something that weakens a protection.
    Attention,
    /// A RED is open, or something is latched, frozen or held.
    Stopped,
    /// Nothing can land in some repository, or a RED would not take effect.
    #[default]
    Unavailable,
}

impl OrganismState {
    /// The word in the text output.
    pub fn word(self) -> &'static str {
        match self {
            OrganismState::Green => "green",
            OrganismState::Attention => "attention",
            OrganismState::Stopped => "stopped",
            OrganismState::Unavailable => "unavailable",
        }
    }
}

/// What a problem means for the organism, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "with descriptions, the JSON schema would no longer be a plain list of words")]
#[schemars(rename = "Effect")]
pub enum ProblemEffect {
    Stopped,
    Unavailable,
    Attention,
    Degraded,
}

impl ProblemEffect {
    /// The word in the text output.
    pub fn word(self) -> &'static str {
        match self {
            ProblemEffect::Stopped => "stopped",
            ProblemEffect::Unavailable => "unavailable",
            ProblemEffect::Attention => "attention",
            ProblemEffect::Degraded => "degraded",
        }
    }
}

/// A reason why the organism is not green, or needs attention.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Problem {
    /// How bad it is.
    pub effect: ProblemEffect,
    /// `role/name`. Empty unless one party is the cause.
    pub party: String,
    /// Empty if it concerns all repositories.
    pub repository: String,
    /// What is wrong.
    pub text: String,
    /// What to do.
    pub next: String,
}

/// `status`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct OrganismStatus {
    /// Id of the organism.
    pub organism: String,
    /// Name of the organism.
    pub organism_name: String,
    /// Whether it is a development organism.
    pub development: bool,
    /// Whether its class is "one server". Absent if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub one_server: bool,
    /// The state of the whole organism.
    pub state: OrganismState,
    /// The reasons for `state`, and what else needs attention. The worst comes first.
    #[serde(default)]
    pub problems: Vec<Problem>,
    /// Number of the journal's history. It is 0 until a recovery begins a new history.
    pub history: Decimal,
    /// The act of the root that began the history. `None` in the first history.
    pub begun_by: Option<Decimal>,
    /// Age of the last backup on this machine. `None` if no backup is configured, or no backup exists yet.
    pub backup_age_ms: Option<Decimal>,
    /// Age in milliseconds of the last backup that each subject has reported to the leader, by `role/name`. Nothing
    /// proves these reports.
    #[serde(default)]
    pub reported_backups: BTreeMap<String, Decimal>,
    /// The autonomy mode in force: who may decide which actions. Empty if no node reports the mode. The epochs,
    /// `feature_level` and the counts are then unknown, and are given as 0.
    pub mode: String,
    /// The autonomy epoch.
    pub autonomy_epoch: Decimal,
    /// Epoch of the verifiers' group key.
    pub quorum_key_epoch: Decimal,
    /// Version of the roster.
    pub roster_epoch: Decimal,
    /// Version of the constitution.
    pub constitution_epoch: Decimal,
    /// The feature level in force.
    pub feature_level: Decimal,
    /// Number of live intents. A finished action counts for 24 more hours, so that a stop can undo it.
    pub live_intents: Decimal,
    /// Number of transactions of the live intents.
    pub live_transactions: Decimal,
    /// Age of the last successful test of the stop path, by the clock of the most up-to-date node. `None` if no test
    /// succeeded yet, or if the stop path is not tested.
    pub stop_path_age_ms: Option<Decimal>,
    /// Whether that test is recent enough for positive decisions.
    pub stop_path_proven: bool,
    /// A text for people about each latch or freeze that stops something.
    pub stops: BTreeSet<String>,
    /// The rollbacks that stops have ordered.
    pub rollbacks: Vec<PendingRollback>,
    /// What each node reports.
    pub nodes: Vec<NodeStatusView>,
    /// The sentinel and the actuator.
    pub parties: Vec<PinnedPartyReport>,
    /// Whether each verifier answers. Empty if the configuration has no address of a verifier.
    pub verifiers: Vec<AskedVerifier>,
    /// TLS certificates of the caller, of every process that answered, and of the subjects that have called the leader.
    pub certificates: Vec<CertificateExpiry>,
    /// What operators should do next after an outage, or after a recovery.
    pub hints: Vec<String>,
    /// Repositories without a named check. A receipt for any command counts there.
    pub unchecked_repositories: Vec<String>,
    /// For each named check, a sentence that says how it protects its tests.
    #[serde(default)]
    pub protections: Vec<String>,
    /// The nodes, verifiers, sentinel and actuator that share a server, by the server's address. Only an operator's
    /// configuration has all addresses.
    #[serde(default)]
    pub shared_servers: BTreeMap<String, Vec<String>>,
    /// Where a repository differs from the journal, or may come to differ.
    #[serde(default)]
    pub drifts: Vec<RepositoryDrift>,
    /// The pushes that a git gate has claimed, and whose outcome it has not reported.
    #[serde(default)]
    pub unsettled: Vec<String>,
    /// The actions whose outcome is unknown. Each blocks its resource until persons resolve it.
    #[serde(default)]
    pub unresolved: Vec<UnresolvedAction>,
    /// The nodes, verifiers and services whose builds are not in the roster's lists.
    #[serde(default)]
    pub unlisted_builds: Vec<UnlistedBuild>,
}

/// A party whose build is not in the roster's list of approved builds for its role.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UnlistedBuild {
    /// `node`, `verifier`, `gate` (also an effector), `runner`, `brain` or `agent` (a worker or reviewer).
    pub role: String,
    /// Name of the party.
    pub name: String,
    /// SHA-256 of its program.
    pub build_id: String,
    /// Whether the build is certainly unlisted. False if the roster has only the digest of the list, so that the list
    /// may still contain the build.
    pub is_certain: bool,
}

/// Whether a verifier answers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AskedVerifier {
    /// Name of the verifier.
    pub name: String,
    /// Why the verifier does not answer. Empty if it answers.
    pub note: String,
}

/// Expiry of a process's TLS certificate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CertificateExpiry {
    /// `role/name`.
    pub holder: String,
    /// When the certificate expires, in milliseconds since 1970.
    pub expires_at_ms: Decimal,
    /// What the operators must do about it, or empty.
    pub note: String,
}

/// What the roster pins for a party.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RosterPins {
    /// The party's signing key.
    pub key: String,
    /// Digest of the list of builds that the party may run.
    pub builds: String,
    /// Digest of the policy by which the party must judge.
    pub policy: String,
}

/// What a pinned party says it runs, and whether that matches the roster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PinnedPartyReport {
    /// Name of the party.
    pub name: String,
    /// What the roster pins.
    pub pins: RosterPins,
    /// SHA-256 of its program.
    pub build_id: Option<String>,
    /// Digest of the policy that the party uses.
    pub policy: Option<String>,
    /// Whether it runs what the roster pins. `None` if the party did not answer.
    pub as_pinned: Option<bool>,
    /// What differs from the pins, or why the party did not answer.
    pub note: String,
}

/// A rollback that a stop has ordered. It is shown until people reset the stop.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PendingRollback {
    /// Number of the latch.
    pub latch: Decimal,
    /// Digest of the intent.
    pub intent: String,
    /// Realm and path of the resource, with a blank between them.
    pub resource: String,
    /// `ordered`, `done`, `failed` or `outcome_unknown`.
    pub state: String,
}

/// The status of a node, or why it did not answer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeStatusView {
    /// Name of the node.
    pub name: String,
    /// The address at which the tool has asked it.
    pub address: String,
    /// Why the node did not answer, or why it is in quarantine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unreachable: Option<String>,
    /// Whether the node has missed a recovery. If so, what it reports is about an earlier history, and is ignored.
    pub earlier_history: bool,
    /// Its Raft role, or `quarantined`.
    pub role: String,
    /// The node's seat in the latest roster that it has applied: `voter`, `learner`, `returning` or `outside`.
    pub standing: String,
    /// The next membership change that Raft needs to match the roster, according to the leader.
    pub membership: String,
    /// The current leader, as far as this node knows.
    pub leader: String,
    /// The Raft term.
    pub term: Decimal,
    /// Index of the last entry in its log.
    pub last_log: Decimal,
    /// Index of the last entry that it has applied.
    pub applied: Decimal,
    /// Number of leaves in its journal.
    pub tree_size: Decimal,
    /// Number of leaves that a majority of the nodes has signed.
    pub cosigned_size: Decimal,
    /// Number of leaves that enough witnesses have signed too.
    pub witnessed_size: Decimal,
    /// Whether receipts wait for witnesses.
    pub witnesses_missing: bool,
    /// State time, in milliseconds since 1970.
    pub state_time_ms: Decimal,
    /// The node's clock minus state time. The difference may be negative, and grows between ticks.
    pub clock_skew_ms: Decimal<i64>,
    /// Whether its clock is close enough to state time.
    pub clock_fit: bool,
    /// Number of REDs that the node has received, but the journal has not latched yet.
    pub held_reds: Decimal,
    /// Why the node no longer signs the journal. Empty if it still does.
    pub degraded: String,
    /// What operators must do about the node's disk or archive folder. After a recovery, it also names the nodes that
    /// must still be restored. Empty if there is nothing to do.
    pub disk: String,
    /// SHA-256 of its program.
    pub build_id: String,
    /// What its program prints for `--version`.
    #[serde(default)]
    pub version: String,
    /// Digest of the replicated state.
    pub state_digest: String,
    /// Number of leaves that this digest covers.
    pub state_digest_size: Decimal,
}

/// `found agree` and `found start`: who has agreed to the beginning of the journal.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct FoundingAnswer {
    /// Id of the organism.
    pub organism: String,
    /// The fingerprint of the bundle.
    pub bundle: String,
    /// The party that has agreed, or has started the journal, for example `person/anna`.
    pub party: String,
    /// Whether the journal has begun.
    pub begun: bool,
    /// Parties that have not agreed yet.
    pub missing: Vec<String>,
}

/// `node new`: the new node. No roster names it yet.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct NewNode {
    /// Name of the node.
    pub node: String,
    /// Raft number of the node.
    pub number: Decimal,
    /// Path of the node's configuration file.
    pub config: String,
}

/// `node rejoin`: the node's return, as the journal recorded it.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct RejoinedNode {
    /// Name of the node.
    pub node: String,
    /// Raft number of the node.
    pub number: Decimal,
    /// `voter` or `learner`.
    pub seat: String,
    /// Version of the roster.
    pub roster_epoch: Decimal,
}

/// What a git gate has reported about its repository.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RepositoryDrift {
    /// Name of the repository.
    pub repository: String,
    /// `moved`, `weakened` or `unknown`.
    pub kind: String,
    /// The difference in words.
    pub text: String,
    /// The ref, if the drift is the move of one ref.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved: Option<MovedRef>,
}

/// A ref that has moved without its git gate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct MovedRef {
    /// Its full name.
    pub r#ref: String,
    /// The head that the journal has recorded. Empty if the ref did not exist.
    pub from: String,
    /// The head that the git gate has seen. Empty if the ref is deleted.
    pub to: String,
}

/// An action whose executor does not know whether it has happened.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct UnresolvedAction {
    /// The id that `propose resolve` takes.
    pub transaction: String,
    /// Its intent.
    pub intent: String,
    /// What it does, for people.
    pub action: String,
    /// Whether a resolution must also name the head of a ref.
    pub moves_ref: bool,
}
