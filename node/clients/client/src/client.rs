//! The client of one subject: its keys, its connections to the nodes, and its signed commands.
//!
//! Each operation, such as a landing, begins with `for_call`. That returns a clone of the client with a fresh deadline,
//! after fetching the roster's changes from the nodes and verifying them one by one from the genesis.

mod leaves;
pub mod request;
mod signer;
mod subjects;

use std::path::Path;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rand_core::RngCore;
use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::transport::{Credentials, Dialer, Link, ListenerKind};
use redlatch_base::validity::Validity;
use redlatch_base::world::{self, Monotonic};
use redlatch_base::{PeerIdentity, Role, keys, setup};
use redlatch_gate::hold_line::HoldLine;
use redlatch_link::founding::FoundingNode;
use redlatch_link::nodes::{CallError, ClusterMember, Nodes, Retry, SubmitOutcome};
use redlatch_types::command::RawCommand;
use redlatch_types::event::Reply;
use redlatch_types::limits::INTENT_TTL_MS_MAX;
use redlatch_types::records::{ClientIdentity, Genesis, Ingress, Intent, NodeStatement, RosterNode};
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::{Canonical, Digest, EventId, NodeId, Refusal, SignatureScope, Signed, SigningKey};

use crate::authenticator;
use crate::config::{ClientConfig, MissionSources, is_unset};
use crate::failure::Failure;
use crate::in_force::InForce;
use crate::progress::{Progress, Reporter};
use request::RequestIdentity;

pub use signer::SubjectSigner;

/// Timeout for fetching roster changes. After this time, the command continues with the known roster.
const ROSTER_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a client trusts that the roster has not changed. A later call fetches the changes first.
const ROSTER_AGE_MAX: Duration = Duration::from_secs(10);

/// How long the nodes may take before a call reports that it waits.
const NOTICE_DELAY: Duration = Duration::from_secs(3);

/// The default deadline of a call.
pub const DEADLINE: Duration = Duration::from_secs(15);

/// How long the first call waits for a `redlatch dev` that is starting, and has not locked its folder yet.
const DEV_START_WAIT: Duration = Duration::from_millis(300);

/// The deadline of a call after `redlatch dev` has ended. The call runs anyway, because it may need no node.
const DEV_ENDED_DEADLINE: Duration = Duration::from_millis(200);

/// How often a command is signed and sent at most, if the journal refuses it as expired.
const SUBMIT_ATTEMPTS_MAX: usize = 3;

/// The longest time limit of a command. No intent lives longer, and a huge limit would overflow a clock.
pub(crate) const TIME_LIMIT_MAX: Duration = Duration::from_millis(INTENT_TTL_MS_MAX);

/// The time limit for a number of seconds that the user gives.
pub fn time_limit(seconds: u64) -> Duration {
    Duration::from_secs(seconds).min(TIME_LIMIT_MAX)
}

/// Connections to the nodes, on behalf of one subject.
///
/// One client serves concurrent calls, and each call has the whole deadline for itself. A clone shares the connections.
pub struct Client {
    /// The nodes of the roster, for questions that this crate has no call for.
    pub nodes: Nodes,
    /// The root-signed beginning of the organism.
    pub genesis: Arc<Genesis>,
    config: Arc<ClientConfig>,
    dialer: Dialer,
    /// The rosters from the genesis to the newest proven one.
    rosters: Arc<RosterChain>,
    /// The newest roster that any clone has proven.
    roster_cache: Arc<Mutex<Option<RosterCache>>>,
    reporter: Reporter,
    /// The interface, such as the command line, that proposals record as their source.
    ingress: Ingress,
    /// Total time that the nodes may take for all answers.
    deadline: Duration,
    /// Set by [`Client::without_waiting_for_ended_dev`], until any clone sees that the organism runs.
    dev_has_ended: Arc<AtomicBool>,
    /// The part of the deadline that is used up.
    spent_micros: AtomicU64,
    /// This call's request. `None` until the journal may have received it.
    sent: Mutex<Option<SentRequest>>,
}

/// A request that the journal may have received. If the call fails, the failure reports this event id.
#[derive(Clone, Copy)]
struct SentRequest {
    event_id: EventId,
    /// Whether the caller has supplied the event id.
    is_repeat: bool,
}

/// The rosters that a client has proven, the connections to their nodes, and when the client last asked for changes.
#[derive(Clone)]
struct RosterCache {
    fetched_at: Monotonic,
    rosters: Arc<RosterChain>,
    nodes: Nodes,
}

impl Clone for Client {
    fn clone(&self) -> Client {
        Client {
            nodes: self.nodes.clone(),
            genesis: Arc::clone(&self.genesis),
            config: Arc::clone(&self.config),
            dialer: self.dialer.clone(),
            rosters: Arc::clone(&self.rosters),
            roster_cache: Arc::clone(&self.roster_cache),
            reporter: self.reporter.clone(),
            ingress: self.ingress,
            deadline: self.deadline,
            dev_has_ended: Arc::clone(&self.dev_has_ended),
            spent_micros: AtomicU64::new(0),
            sent: Mutex::default(),
        }
    }
}

/// Locks a value that is only replaced as a whole, so a panic cannot leave it broken.
fn locked<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Issue and expiry times of a command, in state time: the journal's own clock. They come from a signed status, because
/// local clocks may be wrong.
#[derive(Clone, Copy, Debug)]
pub struct Stamp {
    /// The organism and its epoch.
    pub scope: SignatureScope,
    /// When the command is issued.
    pub state_time: u64,
    /// When it expires.
    pub expires_at: u64,
}

impl Client {
    /// Reads the files that the configuration names. Asks no node.
    ///
    /// # Errors
    /// [`Failure`] that names the invalid file or key.
    pub fn open(config: ClientConfig) -> Result<Client, Failure> {
        if (config.nodes.is_empty() && is_unset(&config.tls.roster)) || config.genesis.as_os_str().is_empty() {
            let text = "no configuration: `nodes` or `genesis` is not set";
            return Err(Failure::usage(text).hint("pass --config PATH, or --dir DIR for a development organism"));
        }
        let genesis = setup::read_genesis(&config.genesis)?.record().clone();
        let credentials = Credentials::load(&config.tls)?;
        Client::of_files(config, genesis, credentials)
    }

    /// Like [`Client::open`], for a service that has read these files before its runtime started.
    ///
    /// # Errors
    /// [`Failure`] if the stored rosters or an address cannot be used.
    pub fn of_files(config: ClientConfig, genesis: Genesis, credentials: Credentials) -> Result<Client, Failure> {
        let dialer = Dialer::new(credentials);
        let rosters = crate::rosters::read(&config.state, &genesis)?;
        Ok(Client {
            nodes: Nodes::of_roster(&dialer, rosters.roster(), &config.nodes)?,
            genesis: Arc::new(genesis),
            config: Arc::new(config),
            dialer,
            rosters: Arc::new(rosters),
            roster_cache: Arc::default(),
            reporter: Reporter::default(),
            ingress: Ingress::Cli,
            deadline: DEADLINE,
            dev_has_ended: Arc::default(),
            spent_micros: AtomicU64::new(0),
            sent: Mutex::default(),
        })
    }

    /// A client with the same connections, in whose calls the nodes may take this long for all their answers.
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> Client {
        let deadline = deadline.min(TIME_LIMIT_MAX);
        Client { deadline, ..self.clone() }
    }

    /// A client with the same connections. If `redlatch dev` has ended, its calls give up within a second, until the
    /// organism runs again. [`Client::raise_red`] keeps the whole deadline.
    #[must_use]
    pub fn without_waiting_for_ended_dev(&self) -> Client {
        Client { dev_has_ended: Arc::new(self.config.has_dev_ended().into()), ..self.clone() }
    }

    /// A client with the same connections, whose calls wait for the deadline even if `redlatch dev` has ended.
    pub(crate) fn with_whole_deadline(&self) -> Client {
        Client { dev_has_ended: Arc::default(), ..self.clone() }
    }

    /// Whether calls give up early, because `redlatch dev` has ended and nothing has started since.
    pub(crate) fn has_dev_ended(&self) -> bool {
        if self.dev_has_ended.load(Ordering::Relaxed) && !self.config.has_dev_ended() {
            self.dev_has_ended.store(false, Ordering::Relaxed);
        }
        self.dev_has_ended.load(Ordering::Relaxed)
    }

    /// A client with the same connections, whose calls report their progress.
    #[must_use]
    pub fn with_reporter(&self, reporter: Reporter) -> Client {
        Client { reporter, ..self.clone() }
    }

    /// The client for one call: it has the whole deadline, and the newest proven roster. If no node answers, it
    /// has the known roster.
    ///
    /// # Errors
    /// [`Failure`] if the nodes show a conflicting history.
    pub async fn for_call(&self) -> Result<Client, Failure> {
        self.with_rosters_within(ROSTER_AGE_MAX).await
    }

    /// Fetches the changes of the roster now, for all later calls.
    pub async fn refresh_rosters(&self) -> Result<(), Failure> {
        self.with_rosters_within(Duration::ZERO).await.map(drop)
    }

    /// A clone with the newest rosters. Asks the nodes for changes, unless a clone has asked within `age_max`.
    async fn with_rosters_within(&self, age_max: Duration) -> Result<Client, Failure> {
        let mut client = self.clone();
        let roster_cache = locked(&self.roster_cache).clone();
        if roster_cache.is_none() && self.has_dev_ended() {
            world::sleep(DEV_START_WAIT).await;
        }
        if let Some(RosterCache { fetched_at, rosters, nodes }) = roster_cache {
            client.rosters = rosters;
            client.nodes = nodes;
            if fetched_at.elapsed() < age_max {
                return Ok(client);
            }
        }
        match client.update_rosters().await {
            Err(failure) if failure.code == ExitCode::Error => return Err(failure),
            // Ignore unreachable nodes here, because the call itself will report them.
            Ok(()) | Err(_) => client.share_rosters(),
        }
        Ok(client)
    }

    /// Lets later calls begin with this call's rosters, unless another call has proven newer rosters.
    fn share_rosters(&self) {
        let mut roster_cache = locked(&self.roster_cache);
        let links = |rosters: &RosterChain| rosters.links().len();
        if roster_cache.as_ref().is_none_or(|cached| links(&cached.rosters) <= links(&self.rosters)) {
            *roster_cache = Some(RosterCache {
                fetched_at: Monotonic::now(),
                rosters: Arc::clone(&self.rosters),
                nodes: self.nodes.clone(),
            });
        }
    }

    /// Adds the event id of this call's request to its failure.
    pub(crate) fn with_event_id(&self, failure: Failure) -> Failure {
        let Some(SentRequest { event_id, is_repeat }) = *locked(&self.sent) else {
            return failure;
        };
        Failure { event_id: Some(event_id), is_repeat, ..failure }
    }

    /// Receives the progress of this client's calls.
    pub fn reporter(&self) -> &Reporter {
        &self.reporter
    }

    pub(crate) fn report(&self, progress: Progress) {
        self.reporter.report(progress);
    }

    /// Total time that the nodes may take for all answers.
    pub fn deadline(&self) -> Duration {
        if self.has_dev_ended() { self.deadline.min(DEV_ENDED_DEADLINE) } else { self.deadline }
    }

    /// The part of the deadline that is not used up yet.
    pub fn left(&self) -> Duration {
        let spent = Duration::from_micros(self.spent_micros.load(Ordering::Relaxed));
        self.deadline().saturating_sub(spent)
    }

    /// Makes the whole deadline available again. Long-running commands call this. So do steps that must not fail just
    /// because earlier answers were slow.
    pub fn restart_deadline(&self) {
        self.spent_micros.store(0, Ordering::Relaxed);
    }

    /// Asks the nodes, with the rest of the deadline as the timeout. Only time spent waiting for nodes counts, not time
    /// spent waiting for a person or git. A long wait is reported.
    pub async fn ask<T>(&self, question: impl AsyncFnOnce(Duration) -> T) -> T {
        let begun = Monotonic::now();
        let mut asked = pin!(question(self.left()));
        let answer = match world::timeout(NOTICE_DELAY, &mut asked).await {
            Ok(answer) => answer,
            Err(_) => {
                self.report(Progress::WaitingForNodes);
                asked.await
            }
        };
        let spent = u64::try_from(begun.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.spent_micros.fetch_add(spent, Ordering::Relaxed);
        answer
    }

    /// Fetches roster changes as far as any node can prove them, and stores them.
    ///
    /// # Errors
    /// [`Failure`] if no node answers, or if the nodes show a conflicting history.
    pub async fn update_rosters(&mut self) -> Result<(), Failure> {
        let deadline = self.left().min(ROSTER_TIMEOUT);
        let roster_chain = Arc::make_mut(&mut self.rosters);
        let changes = self.nodes.follow_rosters(&self.dialer, &self.config.nodes, roster_chain, deadline).await?;
        for (node, why) in &changes.refused {
            let text = format!("ignored an unproven roster change from {node}: {why}");
            self.reporter.notice(text);
        }
        if changes.taken > 0 {
            if !self.config.state.as_os_str().is_empty() {
                crate::rosters::store(&self.config.state, &self.genesis, &self.rosters)?;
            }
            self.nodes = Nodes::of_roster(&self.dialer, self.rosters.roster(), &self.config.nodes)?;
        }
        if let Some(first) = &changes.first {
            self.nodes.prefer_node(first);
        }
        Ok(())
    }

    /// The rosters from the genesis to the newest proven one.
    pub fn rosters(&self) -> &RosterChain {
        &self.rosters
    }

    /// Identifies the journal as `ORGANISM/HISTORY`. A recovery begins a history with a new number.
    pub fn journal(&self) -> String {
        format!("{}/{}", self.rosters.origin().organism, self.history())
    }

    /// The number of the journal's history, according to the newest proven act of the root. The client ignores nodes
    /// that are still in an earlier history.
    pub fn history(&self) -> u64 {
        self.rosters.origin().history
    }

    /// The folder with the backup on this machine, if it is configured.
    pub fn backup(&self) -> Option<&Path> {
        Some(self.config.backup.as_path()).filter(|it| !is_unset(it))
    }

    /// What this runner may read for missions, by its configuration.
    pub(crate) fn mission_sources(&self) -> &MissionSources {
        &self.config.missions
    }

    /// The configuration.
    pub fn config(&self) -> &ClientConfig {
        &self.config
    }

    /// Path of the configured trust policy.
    pub fn policy_file(&self) -> &Path {
        &self.config.policy
    }

    /// The certificate and key that this client connects with.
    pub fn credentials(&self) -> &Credentials {
        self.dialer.credentials()
    }

    /// Holder and validity of the certificate that this process uses.
    pub fn certificate(&self) -> (String, Validity) {
        let credentials = self.dialer.credentials();
        (credentials.identity().short(), credentials.validity())
    }

    /// A link to the sentinel, not connected yet. Its pinned key is enough even if its certificate has expired, because
    /// a RED must always get through.
    ///
    /// # Errors
    /// [`Failure`] if the configuration has no sentinel address.
    pub fn sentinel(&self) -> Result<Link, Failure> {
        let name = self.rosters.roster().sentinel.name.as_str();
        self.link("sentinel", Role::Sentinel, name, &self.config.sentinel)
    }

    /// Whether this client can call the verifiers. It can if their addresses are configured, or if it is an operator
    /// and the roster has the addresses of all verifiers.
    pub(crate) fn has_verifiers(&self) -> bool {
        if !self.config.verifiers.is_empty() {
            return true;
        }
        self.dialer.identity().role == Role::Operator
            && self.rosters.roster().verifiers.iter().all(|it| it.admission.is_some())
    }

    /// A link to a verifier, not connected yet.
    ///
    /// # Errors
    /// [`Failure`] if the configuration has no address for it.
    pub fn verifier(&self, name: &str) -> Result<Link, Failure> {
        let addresses = self.dialer.directory().addresses(ListenerKind::Verifier, &self.config.verifiers);
        let address = addresses.get(name).map_or("", String::as_str);
        self.link(&format!("verifiers.{name}"), Role::Verifier, name, address)
    }

    /// Checks that the actuator does not hold anything that covers `intent`.
    ///
    /// # Errors
    /// [`Failure`] if the actuator blocks the intent, does not permit it `within` this time, or is not configured.
    pub(crate) async fn permits(&self, intent: &Intent, within: Duration) -> Result<(), Failure> {
        let line = HoldLine::new(&self.dialer, self.rosters.roster(), &self.config.actuator)
            .map_err(|what| Failure::usage(format!("`actuator`: {what}")))?;
        Ok(line.permits(intent, within).await?)
    }

    /// A link to the actuator's hold line, not connected yet.
    ///
    /// # Errors
    /// [`Failure`] if the configuration has no actuator address.
    pub fn hold_line(&self) -> Result<Link, Failure> {
        let name = self.rosters.roster().actuator.name.as_str();
        self.link("actuator", Role::Actuator, name, &self.config.actuator)
    }

    /// A link to a party, not connected yet. `key` is the configuration key of `address`, for the error message.
    pub(crate) fn link(&self, key: &str, role: Role, name: &str, address: &str) -> Result<Link, Failure> {
        if address.is_empty() {
            let text = format!("`{key}` is not set in the configuration");
            return Err(Failure::usage(text).hint(format!("set `{key}` to the {role}'s host:port")));
        }
        let organism = self.genesis.organism_id();
        let peer = PeerIdentity::new(organism, role, name).map_err(|error| Failure::usage(error.to_string()))?;
        match role {
            Role::Sentinel => Ok(self.dialer.red_line(address, &peer)?),
            _ => Ok(self.dialer.channel(address, &peer)?),
        }
    }

    /// A separate connection to a single node.
    ///
    /// # Errors
    /// [`Failure`] if no node has this name.
    pub fn node(&self, name: &str) -> Result<Nodes, Failure> {
        let member = self.nodes.members().find(|member| member.name == name);
        let member = member.ok_or_else(|| Failure::usage(format!("no node is named {name}")))?;
        Ok(Nodes::new(&self.dialer, std::slice::from_ref(member))?)
    }

    /// The voters of the newest proven roster. Each must have an address: a voter left out could be the only one that
    /// knows of a RED.
    ///
    /// # Errors
    /// [`Failure`] that names the first voter without an address.
    pub fn voters(&self) -> Result<Vec<(NodeId, &str)>, Failure> {
        let has_address = |node: &'_ RosterNode| self.nodes.members().any(|it| it.name == node.name.as_str());
        let roster = self.rosters.roster();
        match roster.voters().find(|node| !has_address(node)) {
            None => Ok(roster.voters().map(|node| (node.node_id, node.name.as_str())).collect()),
            Some(node) => Err(Failure::usage(format!("`nodes.{}` is not set; every voter must be asked", node.name))),
        }
    }

    /// A separate connection to one node of the given roster.
    ///
    /// # Errors
    /// [`Failure`] if the configuration has no address for it.
    pub fn node_of_roster(&self, node: &RosterNode) -> Result<Nodes, Failure> {
        let name = node.name.as_str();
        let mut addresses = self.dialer.directory().addresses(ListenerKind::Node, &self.config.nodes);
        let address = addresses.remove(name).ok_or_else(|| {
            Failure::usage(format!("`nodes.{name}` is not set"))
                .hint("set it to the host:port of the node's client listener")
        })?;
        let member = ClusterMember { name: name.to_owned(), address, record_key: node.record_key };
        Ok(Nodes::new(&self.dialer, &[member])?)
    }

    /// A link to each node's founding service, through which a new journal is started. The links are not connected yet.
    ///
    /// # Errors
    /// [`Failure`] if an address cannot be used.
    pub fn founding_nodes(&self) -> Result<Vec<FoundingNode>, Failure> {
        let node = |member: &ClusterMember| FoundingNode::new(&self.dialer, &member.name, &member.address);
        let nodes: Result<Vec<FoundingNode>, _> = self.nodes.members().map(node).collect();
        Ok(nodes?)
    }

    /// New connections to the same nodes.
    pub fn another_connection(&self) -> Result<Nodes, Failure> {
        let members: Vec<ClusterMember> = self.nodes.members().cloned().collect();
        Ok(Nodes::new(&self.dialer, &members)?)
    }

    /// The configured signing key. Asks no node, so a stop can be ordered while the whole cluster is down.
    pub fn key(&self) -> Result<SigningKey, Failure> {
        Ok(keys::load_key(&self.config.signing_key)?)
    }

    /// Finds the subject with the configured key, in the genesis if possible. A subject of the genesis is found even if
    /// no node answers. If a node does answer, the subject gets its current scopes.
    ///
    /// # Errors
    /// [`Failure`] if the key or the subject does not exist, or if no node answers about a later enrolment.
    pub(crate) async fn signer_by_genesis(&self) -> Result<SubjectSigner, Failure> {
        let mut signer = match self.signer_among(&self.genesis.subjects) {
            // The genesis does not enrol this key, so look for a later enrolment.
            Err(failure) if failure.code == ExitCode::Refused => return Ok(self.signer().await?.0),
            found => found?,
        };
        if let Ok((current, _)) = self.with_deadline(self.left().min(ROSTER_TIMEOUT)).signer().await {
            signer.subject.scopes = current.subject.scopes;
        }
        Ok(signer)
    }

    /// Fetches the current rules and parties, and finds the subject with the configured key among them.
    ///
    /// # Errors
    /// [`Failure`] if the key or the subject does not exist, or if no node answers.
    pub async fn signer(&self) -> Result<(SubjectSigner, InForce), Failure> {
        let in_force = self.in_force().await?;
        Ok((self.signer_among(&in_force.subjects)?, in_force))
    }

    fn signer_among(&self, subjects: &[ClientIdentity]) -> Result<SubjectSigner, Failure> {
        let key = self.key()?;
        let public = key.public_key();
        let enrolled = subjects.iter().find(|subject| subject.public_key == public && subject.revoked_at.is_none());
        let subject = enrolled.cloned().ok_or_else(|| {
            let path = self.config.signing_key.display();
            let revoked = subjects.iter().find(|it| it.public_key == public);
            let cause =
                revoked.map(|subject| format!(", because {} is revoked", subject.subject_id)).unwrap_or_default();
            Failure::new(ExitCode::Refused, format!("no subject is enrolled with the key in {path}{cause}"))
                .hint("set `signing_key` to the key of an enrolled subject")
        })?;
        let ingress = self.ingress;
        Ok(SubjectSigner { subject, key, ingress })
    }

    /// Fetches the current rules and parties from any node. They are not proven.
    pub async fn in_force(&self) -> Result<InForce, Failure> {
        let governance = self.ask(async |time_left| self.nodes.governance(time_left).await);
        InForce::read(&governance.await?)
    }

    /// The configured authenticator of a person.
    ///
    /// # Errors
    /// [`Failure`] if none is configured.
    pub fn authenticator(&self) -> Result<&Path, Failure> {
        if self.config.authenticator.as_os_str().is_empty() {
            return Err(authenticator::missing(self.genesis.kind));
        }
        Ok(&self.config.authenticator)
    }

    /// Fetches a fresh signed status from any node of the current history.
    pub async fn signed_status(&self) -> Result<Signed<NodeStatement>, CallError> {
        let history = self.history();
        self.ask(async |time_left| self.nodes.fetch_status_since(history, random(), time_left).await).await
    }

    /// Fetches the state time, and returns issue and expiry times for commands that are valid for `ttl_ms`.
    pub async fn stamp(&self, ttl_ms: u64) -> Result<Stamp, CallError> {
        let status = self.signed_status().await?;
        let state_time = status.record().state_time;
        Ok(Stamp { scope: *status.scope(), state_time, expires_at: state_time.saturating_add(ttl_ms) })
    }

    /// Submits a command, and retries until there is an answer. Use this only for a command that is safe to repeat,
    /// because the journal gives the same answer each time.
    ///
    /// # Errors
    /// [`Failure`]. A refusal by the journal is not an error here.
    pub async fn submit(&self, command: &RawCommand) -> Result<SubmitOutcome, Failure> {
        let bytes = command.to_canonical();
        let retry = Retry::SameAnswer;
        let submitted = self.send(&bytes, &retry);
        let repeat = "run the same command again: a repeat has no second effect and gets the same answer";
        submitted.await.map_err(|error| with_repeat_hint(&error, repeat))
    }

    async fn send(&self, bytes: &[u8], retry: &Retry) -> Result<SubmitOutcome, CallError> {
        let receipt_wait = Duration::ZERO;
        let submit = async |time_left| self.nodes.submit(bytes, retry, time_left, receipt_wait).await;
        self.ask(submit).await
    }

    /// Submits the command that `command` builds for a stamp. An idle cluster's state time does not advance, so a new
    /// command can already be expired. The refused attempt advances state time, so the command is then built again with
    /// a new stamp.
    ///
    /// # Errors
    /// [`Failure`]. A refusal by the journal is not an error here.
    pub async fn submit_stamped(
        &self,
        signer: &SubjectSigner,
        request: &RequestIdentity,
        ttl_ms: u64,
        mut command: impl FnMut(&Stamp) -> Vec<u8>,
    ) -> Result<SubmitOutcome, Failure> {
        let event = request.event;
        let retry = Retry::ByKey { subject: signer.subject.subject_id.clone(), event };
        let repeat = format!("run it again with --event-id {event} to get the first outcome");
        if request.is_new {
            self.report(Progress::EventId(event));
        }
        let mut attempt = 1;
        loop {
            let stamp = self.stamp(ttl_ms).await?;
            let bytes = command(&stamp);
            let submitted = self.send(&bytes, &retry).await;
            if request.is_new && matches!(submitted, Ok(_) | Err(CallError::Indeterminate(_))) {
                *locked(&self.sent) = Some(SentRequest { event_id: event, is_repeat: false });
            }
            let submitted = submitted.map_err(|error| with_repeat_hint(&error, &repeat))?;
            let expired = submitted.reply == Reply::Refused(Refusal::Expired);
            if !expired || attempt == SUBMIT_ATTEMPTS_MAX {
                return Ok(submitted);
            }
            attempt += 1;
        }
    }
}

/// Converts a missing answer into a failure. If the command may have been applied, `repeat` becomes the hint.
fn with_repeat_hint(error: &CallError, repeat: &str) -> Failure {
    let failure = Failure::from(error.failure());
    match error {
        CallError::Indeterminate(_) => failure.hint(repeat),
        _ => failure,
    }
}

/// Returns 32 random bytes.
pub fn random() -> Digest {
    let mut bytes = [0; 32];
    world::rng().fill_bytes(&mut bytes);
    Digest(bytes)
}

#[cfg(test)]
mod tests {

    use super::*;

    /// `--wait` and `--deadline` accept every number.
    #[test]
    fn no_time_limit_ends_at_once() {
        let now = Monotonic::now();
        assert!(now.plus(time_limit(u64::MAX)) > now);
        assert_eq!(time_limit(120), Duration::from_secs(120));
    }
}
