//! Builds an executor's `Gate` from its configuration file, `gate.toml`. The git hooks, the relay and the effector each
//! load one at their start, and services reload it from time to time.
//!
//! The state folder stores the rosters and subjects that the gate has learned, and the locked database `GateState`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::config::{self, Sources};
use redlatch_base::exit::Failure;
use redlatch_base::key_value::StoreError;
use redlatch_base::transport::{Credentials, Dialer};
use redlatch_base::{file, keys, setup};
use redlatch_client::{Client, ClientConfig};
use redlatch_gate::config::GateConfig;
use redlatch_gate::rules::binding::GateIdentity;
use redlatch_gate::rules::subjects::KnownSubjects;
use redlatch_gate::state::GateState;
use redlatch_gate::{ExecutorHost, Gate, GateError, GateParts, GateTimeLimits, gate_config_error};
use redlatch_link::nodes::{self, Nodes};
use redlatch_service::store::{DataFolder, RedbStore};
use redlatch_terminal::output::note;
use redlatch_types::checkpoint::{DeploymentStage, Origin};
use redlatch_types::records::{ActorKind, ClientIdentity, Genesis};
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::{Digest, Name, OrganismId, SigningKey, SubjectId};

use super::sentinel::SentinelSignal;
use super::subjects;

/// Timeout for following roster changes, for a gate that does not know its own subject yet.
const ROSTER_TIMEOUT: Duration = Duration::from_secs(2);

/// Name of an empty file in the state folder. If the file exists, the state has no open claim. Opening the state
/// removes the file, and `note_settled` creates it again.
const SETTLED_FILE: &str = "settled";

/// A gate, with everything else that was read from its configuration.
pub struct LoadedGate {
    /// Asks the nodes and the actuator, and judges their answers.
    pub gate: Gate,
    /// The gate's TLS certificate.
    pub credentials: Credentials,
    /// The configured genesis.
    genesis: Genesis,
    /// The subjects stored in the state folder.
    subjects: KnownSubjects,
    /// Folder for the gate's state.
    pub state: PathBuf,
    /// Address for health checks and metrics of the service, if configured.
    pub diagnostics: Option<String>,
    /// How long a ref of a candidate or of evidence stays after nothing needs it.
    pub unused_refs: Duration,
    /// The sentinel that gets the service's reports, if configured.
    pub sentinel: Option<SentinelSignal>,
}

/// Stores rosters in the gate's state folder. Prints messages to standard error.
struct StateFolderHost {
    state: PathBuf,
    genesis: Genesis,
}

impl ExecutorHost for StateFolderHost {
    fn store_rosters(&self, rosters: &RosterChain) -> Result<(), Failure> {
        redlatch_client::rosters::store(&self.state, &self.genesis, rosters)
    }

    fn notify(&self, what: &str) {
        note(&format!("redlatch: {what}"));
    }
}

impl LoadedGate {
    /// Loads a gate that handles pushes. Fails if the gate's own subject is revoked.
    ///
    /// # Errors
    /// [`Failure`] for the first missing or inconsistent setting.
    pub async fn load(path: &Path) -> Result<LoadedGate, Failure> {
        let loaded = LoadedGate::read(path).await?;
        loaded.check_own_subject()?;
        Ok(loaded)
    }

    /// Loads a gate and follows the roster, to settle earlier pushes and rollbacks. Unlike `load`, this accepts a
    /// revoked gate, because such a gate may still roll back.
    pub async fn open(path: &Path) -> Result<LoadedGate, Failure> {
        let mut loaded = LoadedGate::read(path).await?;
        loaded.gate.catch_up().await?;
        Ok(loaded)
    }

    /// The subjects that the gate has stored. Asks no node.
    pub fn stored_subjects(&self) -> &KnownSubjects {
        &self.subjects
    }

    /// Asks the nodes for the current subjects, and stores the answer. A majority must agree. Returns the subjects that
    /// are not revoked.
    ///
    /// # Errors
    /// [`GateError::Unavailable`] if no majority answers. [`GateError::Failed`] if the answer cannot be stored, or if
    /// this gate is revoked.
    pub async fn subjects(&mut self) -> Result<Vec<ClientIdentity>, GateError> {
        let agreed = self.gate.subjects().await?.subjects;
        self.subjects = subjects::store(&self.state, &self.genesis, agreed.values())?;
        self.check_own_subject()?;
        let is_live = |subject: &ClientIdentity| !self.subjects.is_revoked(&subject.subject_id);
        Ok(agreed.into_values().filter(is_live).collect())
    }

    fn check_own_subject(&self) -> Result<(), Failure> {
        let own = &self.gate.identity().subject;
        if !self.subjects.is_revoked(own) {
            return Ok(());
        }
        Err(gate_config_error(&format!("signing_key belongs to executor {own}, which is revoked"))
            .hint("enrol a new executor for this repository and configure its key"))
    }

    /// Opens and locks the gate's state. Waits at most `wait` for another hook.
    ///
    /// # Errors
    /// [`StoreError::Locked`] if another hook keeps the lock; other [`StoreError`]s for a damaged or unreadable store.
    pub async fn state(&self, wait: Duration) -> Result<GateState<RedbStore>, StoreError> {
        open_state(&self.state, wait).await
    }

    /// Records that the state has no open claim. `_held` proves that the caller holds the state's lock.
    pub fn note_settled(&self, _locked: &GateState<RedbStore>) {
        std::fs::File::create(self.state.join(SETTLED_FILE))
            .ignore("a failure is harmless: without the file, the next push opens the state and looks for itself");
    }

    /// Whether the state is known to have no open claim. This lets a caller avoid opening the state, which takes six
    /// disk syncs. No landing relies on this answer.
    pub fn is_settled(&self) -> bool {
        self.state.join(SETTLED_FILE).exists()
    }

    /// Reads the configuration and all its files. Asks the nodes only if the stored rosters or subjects do not fit the
    /// configuration, for example if the gate does not know its own subject.
    async fn read(path: &Path) -> Result<LoadedGate, Failure> {
        let config = read(path)?;
        let genesis = setup::read_genesis(&config.genesis)?.record().clone();
        let credentials = Credentials::load(&config.tls)?;
        let organism = genesis.organism_id();
        if credentials.organism() != organism {
            return Err(gate_config_error("the certificate and the genesis belong to different organisms"));
        }
        let policy = setup::read_policy(&config.policy)?;
        check_policy(policy.origin(), organism, genesis.origin().stage)?;
        check_hold_line(&config.hold_line, genesis.origin().stage)?;
        let key = keys::load_key(&config.signing_key)?;
        let repository =
            Name::new(&config.repository).map_err(|error| gate_config_error(&format!("repository: {error}")))?;
        let dialer = Dialer::new(credentials.clone());
        let mut rosters = redlatch_client::rosters::read(&config.state, &genesis)?;
        if rosters.policy(&policy).is_err() {
            // The policy may be for a later roster, or a later history, than the stored rosters.
            let followed = follow_rosters(&config, &genesis, &dialer, &mut rosters).await;
            followed.map_err(no_known_roster)?;
        }
        let mut subjects = subjects::read(&config.state, &genesis)?;
        if own_subject(&subjects, &key, &repository).is_none() {
            subjects = learn_subjects(&config, &genesis, &dialer, &mut rosters).await?;
        }
        let subject = own_subject(&subjects, &key, &repository)
            .ok_or_else(|| gate_config_error("signing_key belongs to no executor enrolled for this repository"))?;
        let identity = GateIdentity { organism, repository, subject };
        let roster = rosters.roster();
        let sentinel = SentinelSignal::new(&dialer, &config.sentinel, roster, &identity.repository)?;
        let mut gate = Gate::new(GateParts {
            identity,
            key,
            dialer,
            policy,
            rosters,
            nodes: config.nodes,
            actuator: Some(config.hold_line).filter(|it| !it.is_empty()),
            time_limits: GateTimeLimits {
                freshness: Duration::from_millis(config.freshness_ms),
                hold_line_freshness: Duration::from_millis(config.hold_line_freshness_ms),
                deadline: Duration::from_millis(config.deadline_ms),
            },
            host: Box::new(StateFolderHost { state: config.state.clone(), genesis: genesis.clone() }),
        })?;
        // The configured addresses may be those of a later roster.
        if gate.check_addresses().is_err() {
            gate.catch_up().await?;
        }
        Ok(LoadedGate {
            gate,
            credentials,
            genesis,
            subjects,
            state: config.state,
            unused_refs: Duration::from_millis(config.unused_refs_ms),
            diagnostics: Some(config.diagnostics).filter(|it| !it.is_empty()),
            sentinel,
        })
    }
}

/// A client with the identity of the gate that this file configures.
pub fn client(path: &Path) -> Result<Client, redlatch_client::Failure> {
    let gate = read(path)?;
    let config = ClientConfig {
        genesis: gate.genesis,
        policy: gate.policy,
        signing_key: gate.signing_key,
        nodes: gate.nodes,
        state: gate.state,
        tls: gate.tls,
        ..ClientConfig::default()
    };
    Client::open(config)
}

/// Demands the hold line outside development. Without it, a push could pass that the actuator already blocks.
fn check_hold_line(address: &str, stage: DeploymentStage) -> Result<(), Failure> {
    if address.is_empty() && stage != DeploymentStage::Development {
        return Err(gate_config_error("`hold_line` is not set").hint("write the actuator's host, with the port 7701"));
    }
    Ok(())
}

/// Checks that the trust policy is for the journal of this organism.
fn check_policy(policy: &Origin, organism: OrganismId, stage: DeploymentStage) -> Result<(), Failure> {
    if policy.organism != organism {
        return Err(gate_config_error("the trust policy belongs to another organism than the genesis"));
    }
    if !stage.leads_to(policy.stage) {
        let name_of = |stage| match stage {
            DeploymentStage::Production => "production",
            DeploymentStage::Development => "development",
            DeploymentStage::OneServer | DeploymentStage::Grown(_) => "one-server",
        };
        return Err(gate_config_error(&format!(
            "the trust policy is for a {} organism, but the genesis is for a {} organism",
            name_of(policy.stage),
            name_of(stage)
        )));
    }
    Ok(())
}

/// The gate enrolled for this repository with this key, even if it is revoked.
fn own_subject(subjects: &KnownSubjects, key: &SigningKey, repository: &Name) -> Option<SubjectId> {
    let own = subjects.holder(&key.public_key())?;
    let is_gate = own.actor_kind == ActorKind::Gate && own.scopes.contains(repository);
    is_gate.then(|| own.subject_id.clone())
}

/// Opens the state in this folder. Waits at most `wait` for another process.
pub async fn open_state(folder: &Path, wait: Duration) -> Result<GateState<RedbStore>, StoreError> {
    let open = || {
        let locked = DataFolder::open(folder)?;
        // If the file stayed, a later push would not look for the claims that this process leaves open.
        let settled_file = folder.join(SETTLED_FILE);
        if settled_file.exists() {
            std::fs::remove_file(&settled_file).map_err(redlatch_base::file::FileError::io("remove", &settled_file))?;
        }
        RedbStore::open(locked)
    };
    GateState::lock(open, wait).await
}

/// Returns the digest of each file from which a gate is loaded, or `None` for an unreadable file. As long as these
/// digests stay the same, a service need not reload its gate.
pub fn file_digests(path: &Path) -> Result<Vec<Option<Digest>>, Failure> {
    let GateConfig { state, genesis, policy, signing_key, tls, .. } = read(path)?;
    let stored = [redlatch_client::rosters::FILE, subjects::FILE].map(|it| state.join(it));
    let configured = [path.to_owned(), genesis, policy, signing_key, tls.certificate, tls.authority];
    Ok(configured.iter().chain(&stored).map(|it| file::digest_file(it).ok()).collect())
}

/// Follows the roster before the gate starts, and stores it.
async fn follow_rosters(
    config: &GateConfig,
    genesis: &Genesis,
    dialer: &Dialer,
    rosters: &mut RosterChain,
) -> Result<(), Failure> {
    nodes::rosters::follow(dialer, &config.nodes, rosters, ROSTER_TIMEOUT).await?;
    redlatch_client::rosters::store(&config.state, genesis, rosters)
}

/// Adds the context to a failure to fetch later rosters: the trust policy fits none of the stored rosters.
fn no_known_roster(failure: Failure) -> Failure {
    Failure {
        text: format!(
            "the trust policy fits no roster that this executor knows, and the nodes did not show later ones: {}",
            failure.text
        ),
        ..failure
    }
}

/// Asks the nodes for the current subjects. Needed if this gate was enrolled or got a new key after the genesis.
async fn learn_subjects(
    config: &GateConfig,
    genesis: &Genesis,
    dialer: &Dialer,
    rosters: &mut RosterChain,
) -> Result<KnownSubjects, Failure> {
    let with_context = |failure: Failure| Failure {
        text: format!(
            "the genesis enrols no executor for this repository with this signing_key, \
             and the nodes did not show later executors: {}",
            failure.text
        ),
        ..failure
    };
    let followed = follow_rosters(config, genesis, dialer, rosters).await;
    followed.map_err(with_context)?;
    let roster = rosters.roster();
    let nodes = Nodes::of_roster(dialer, roster, &config.nodes)?;
    let voters: Vec<&str> = roster.voters().map(|it| it.name.as_str()).collect();
    let names = voters.iter().copied();
    let within = Duration::from_millis(config.deadline_ms);
    let agreed = redlatch_gate::subjects::fetch_subjects(&nodes, names, roster.majority(), within).await;
    let agreed =
        agreed.map_err(|too_few| with_context(too_few.to_gate_error(voters.len(), "who is enrolled").into()))?;
    subjects::store(&config.state, genesis, agreed.subjects.values())
}

/// Reads and checks the configuration file. Resolves its relative paths from the file's folder.
pub fn read(path: &Path) -> Result<GateConfig, Failure> {
    let mut config: GateConfig = config::load(&Sources::none().file(path))?;
    let folder = path.parent().unwrap_or(Path::new(""));
    let required = [
        ("state", &mut config.state),
        ("genesis", &mut config.genesis),
        ("policy", &mut config.policy),
        ("signing_key", &mut config.signing_key),
        ("tls.certificate", &mut config.tls.certificate),
        ("tls.key", &mut config.tls.key),
        ("tls.authority", &mut config.tls.authority),
    ];
    for (key, file) in required {
        if file.as_os_str().is_empty() {
            return Err(gate_config_error(&format!("`{key}` is not set")));
        }
        *file = folder.join(&*file);
    }
    let freshness_limits = [config.freshness_ms, config.hold_line_freshness_ms];
    if freshness_limits.iter().any(|ms| !(1..=60_000).contains(ms)) || config.deadline_ms == 0 {
        return Err(gate_config_error(
            "freshness_ms and hold_line_freshness_ms must be 1 to 60000, and deadline_ms at least 1",
        ));
    }
    Ok(config)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_what_differs_between_policy_and_genesis() {
        let (organism, other) = (OrganismId(Digest::ZERO), OrganismId(Digest([1; 32])));
        let policy = Origin { stage: DeploymentStage::Development, organism, history: 0 };
        assert_eq!(check_policy(&policy, organism, DeploymentStage::Development), Ok(()));
        let on_one_server = |stage| check_policy(&Origin { stage, ..policy }, organism, DeploymentStage::OneServer);
        assert!(
            on_one_server(DeploymentStage::Grown(7)).is_ok() && on_one_server(DeploymentStage::Production).is_err()
        );
        let fault = |organism, stage| {
            let failure = check_policy(&policy, organism, stage).expect_err("must differ");
            failure.to_string()
        };
        let stage = fault(organism, DeploymentStage::Production);
        assert!(stage.contains("for a development organism"), "{stage}");
        let organism = fault(other, DeploymentStage::Development);
        assert!(organism.contains("another organism"), "{organism}");
    }

    #[test]
    fn only_a_development_gate_may_lack_the_hold_line() {
        let stages = [DeploymentStage::Development, DeploymentStage::OneServer, DeploymentStage::Production];
        assert_eq!(stages.map(|it| check_hold_line("", it).is_ok()), [true, false, false]);
        assert!(check_hold_line("actuator:7701", DeploymentStage::Production).is_ok());
    }

    #[test]
    fn the_sample_file_is_valid() {
        let sample = Path::new("../../../deploy/config/gate.toml");
        let config: GateConfig = config::load(&Sources::none().file(sample)).expect("valid");
        assert_eq!(config.nodes.len(), 3);
        let default = GateConfig::default();
        assert_eq!(config.freshness_ms, default.freshness_ms);
        assert_eq!(config.hold_line_freshness_ms, default.hold_line_freshness_ms);
        assert_eq!(default.hold_line_freshness_ms, 1_000);
    }
}
