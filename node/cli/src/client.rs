//! The client of one subject: its configuration, its keys, its connections to the nodes, and its signed commands.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rand_core::RngCore;
use redlatch_gate::hold_line::HoldLine;
use redlatch_journal::IndexKey;
use redlatch_link::config::{self, Sources};
use redlatch_link::exit::{ExitCode, Failure, ProcessError};
use redlatch_link::founding::FoundingNode;
use redlatch_link::nodes::{self, CallError, Member, Nodes, Retry, Submitted, rosters};
use redlatch_link::transport::{Credentials, Dialer, Link, Tls};
use redlatch_link::validity::Validity;
use redlatch_link::waiting::waiting_for;
use redlatch_link::world::{self, Monotonic};
use redlatch_link::{PeerIdentity, Role, keys, setup};
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::checkpoint::Origin;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Accepted, Event, Reply};
use redlatch_types::limits::INTENT_TTL_MS_MAX;
use redlatch_types::proven;
use redlatch_types::receipt::{Receipt, ReceiptError, verify_for};
use redlatch_types::records::{
    CausalEnvelopeV1, ChallengeRequestV1, ClientIdentityV1, GenesisV1, MissionCommandV1,
    ProposalV1, RosterNode, SovereignActionIntentV1, StatusV1, WithdrawalV1,
};
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::{
    Bytes, Canonical, Digest, Envelope, NodeId, Record, Refusal, Scope, Signed, SigningKey,
};
use serde::{Deserialize, Serialize};

use crate::approve::authenticator;
use crate::found::configs::is_unset;
use crate::in_force::InForce;
pub(crate) use crate::mission::MissionSources;
use crate::output::note;
use crate::request::Request;
use crate::{Common, init, receipt};

/// Variables that begin with `REDLATCH_` but are not configuration keys.
pub(crate) const RESERVED: &[&str] = &["REDLATCH_DIR"];

/// Timeout for following roster changes. After it the command continues with the roster it knows.
const ROSTER_TIMEOUT: Duration = Duration::from_secs(2);

/// Pause before asking again for a leaf that the node does not have yet.
const LEAF_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// How often a command is signed and sent at most, if the journal refuses it as expired.
const STAMPS_MAX: usize = 3;

/// The longest time limit of a command: no intent lives longer. A clock cannot add every number of seconds.
const TIME_LIMIT_MAX: Duration = Duration::from_millis(INTENT_TTL_MS_MAX);

/// The time limit for a number of seconds that the user gives.
pub(crate) fn time_limit(seconds: u64) -> Duration {
    Duration::from_secs(seconds).min(TIME_LIMIT_MAX)
}

/// A client's configuration file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct ClientConfig {
    /// The root-signed genesis, which names the first nodes.
    pub(crate) genesis: PathBuf,
    /// The trust policy for verifying receipts.
    pub(crate) policy: PathBuf,
    /// The subject's signing key.
    pub(crate) signing_key: PathBuf,
    /// `host:port` of each node's client listener, by node name.
    pub(crate) nodes: BTreeMap<String, String>,
    /// `host:port` of each verifier, by name. Operators need them to see which one is missing, and to recover a lost
    /// journal.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) verifiers: BTreeMap<String, String>,
    /// `host:port` of the sentinel. Operators and persons need it to stop something.
    pub(crate) sentinel: String,
    /// `host:port` of the actuator's hold line.
    pub(crate) actuator: String,
    /// A person's software authenticator. Development organisms only.
    pub(crate) authenticator: PathBuf,
    /// Folder that stores roster changes. If empty, none are stored.
    pub(crate) state: PathBuf,
    /// Folder with the backup on this machine, of which `status` shows the age.
    #[serde(skip_serializing_if = "is_unset")]
    pub(crate) backup: PathBuf,
    /// What a runner may read for missions.
    #[serde(skip_serializing_if = "MissionSources::is_empty")]
    pub(crate) missions: MissionSources,
    /// Certificate, key, authority and pinned peers.
    pub(crate) tls: Tls,
}

/// Connections to the nodes, on behalf of one subject.
pub(crate) struct Client {
    pub(crate) nodes: Nodes,
    pub(crate) genesis: GenesisV1,
    /// Total time that the nodes may take for all answers.
    deadline: Duration,
    /// Time that they have taken so far, in microseconds.
    spent: AtomicU64,
    dialer: Dialer,
    members: Vec<Member>,
    /// `host:port` of every node by name, including nodes that joined after the genesis.
    addresses: BTreeMap<String, String>,
    /// The rosters from the genesis to the newest proven one.
    rosters: RosterChain,
    state: PathBuf,
    backup: PathBuf,
    signing_key: PathBuf,
    policy: PathBuf,
    authenticator: PathBuf,
    verifiers: BTreeMap<String, String>,
    sentinel: String,
    actuator: String,
    missions: MissionSources,
}

/// An enrolled subject with its signing key.
pub(crate) struct Signer {
    /// The subject's enrolment record.
    pub(crate) subject: ClientIdentityV1,
    key: SigningKey,
}

/// Issue and expiry times of a command, in state time: the journal's own clock. They come from a signed status, because
/// local clocks may be wrong.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stamp {
    pub(crate) scope: Scope,
    pub(crate) state_time: u64,
    pub(crate) expires_at: u64,
}

impl Client {
    /// Reads the file in `--config`, or the file of `--as` (default: `subject`) in `--dir`.
    ///
    /// # Errors
    /// [`Failure`] that names the invalid file or key.
    pub(crate) fn open(common: &Common, subject: &str) -> Result<Client, Failure> {
        let file = match (&common.config, &common.dir) {
            (Some(file), _) => Some(file.clone()),
            (None, Some(dir)) => {
                let name = common.subject.as_deref().unwrap_or(subject);
                let file = dir.join("clients").join(name).join("client.toml");
                if file.is_file() {
                    init::check_not_copied(dir, &file)?;
                }
                Some(file)
            }
            (None, None) => None,
        };
        let mut sources = Sources::of_process(file.as_deref(), RESERVED)?;
        if common.config.is_none() && common.dir.is_some() {
            // The working directory may belong to another party and have files with the same names.
            sources = sources.relative_to_file();
        }
        let config: ClientConfig = config::load(&sources)?;
        if config.nodes.is_empty() || config.genesis.as_os_str().is_empty() {
            let text = "no configuration: `nodes` or `genesis` is not set";
            return Err(Failure::new(ExitCode::Usage, text)
                .hint("pass --config PATH, or --dir DIR for a development organism"));
        }
        let genesis = setup::read_genesis(&config.genesis)?.record().clone();
        let dialer = Dialer::new(Credentials::load(&config.tls)?);
        let rosters = crate::rosters::read(&config.state, &genesis)?;
        let members = nodes::members(rosters.roster(), &config.nodes);
        Ok(Client {
            nodes: Nodes::new(&dialer, &members)?,
            genesis,
            deadline: time_limit(common.deadline),
            spent: AtomicU64::new(0),
            dialer,
            members,
            addresses: config.nodes,
            rosters,
            state: config.state,
            backup: config.backup,
            signing_key: config.signing_key,
            policy: config.policy,
            authenticator: config.authenticator,
            verifiers: config.verifiers,
            sentinel: config.sentinel,
            actuator: config.actuator,
            missions: config.missions,
        })
    }

    /// Like [`Client::open`], but follows roster changes first. If no node answers, continues with the known roster.
    ///
    /// # Errors
    /// [`Failure`] as from [`Client::open`], and if the nodes show a conflicting history.
    pub(crate) async fn current(common: &Common, subject: &str) -> Result<Client, Failure> {
        let mut client = Client::open(common, subject)?;
        match client.follow().await {
            Err(failure) if failure.code == ExitCode::Error => Err(failure),
            // The command itself reports unreachable nodes.
            Ok(()) | Err(_) => Ok(client),
        }
    }

    /// The value of `--deadline`: total time that the nodes may take for all answers.
    pub(crate) fn deadline(&self) -> Duration {
        self.deadline
    }

    /// The part of `--deadline` that is not used up yet.
    pub(crate) fn left(&self) -> Duration {
        let spent = Duration::from_micros(self.spent.load(Ordering::Relaxed));
        self.deadline.saturating_sub(spent)
    }

    /// Resets the used time to zero. Long-running commands call this, and steps that must not fail because earlier
    /// answers were slow.
    pub(crate) fn restart_deadline(&self) {
        self.spent.store(0, Ordering::Relaxed);
    }

    /// Asks the nodes, with the rest of `--deadline` as the timeout. Only time spent waiting for nodes counts, not time
    /// spent waiting for a person or git. If the wait is long, a message on standard error says so.
    pub(crate) async fn ask<T>(&self, question: impl AsyncFnOnce(Duration) -> T) -> T {
        let _waiting = waiting_for("an answer from the nodes");
        let begun = Monotonic::now();
        let answer = question(self.left()).await;
        let spent = u64::try_from(begun.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.spent.fetch_add(spent, Ordering::Relaxed);
        answer
    }

    /// Follows roster changes as far as any node can prove them, and stores them.
    ///
    /// # Errors
    /// [`Failure`] if no node answers, or if the nodes show a conflicting history.
    pub(crate) async fn follow(&mut self) -> Result<(), Failure> {
        let deadline = self.left().min(ROSTER_TIMEOUT);
        let roster_chain = &mut self.rosters;
        let followed =
            rosters::follow(&self.dialer, &self.addresses, roster_chain, deadline).await?;
        for (node, why) in &followed.refused {
            note(&format!(
                "ignored an unproven roster change from {node}: {why}"
            ));
        }
        if followed.taken > 0 {
            if !self.state.as_os_str().is_empty() {
                crate::rosters::keep(&self.state, &self.genesis, &self.rosters)?;
            }
            self.members = nodes::members(self.rosters.roster(), &self.addresses);
            self.nodes = Nodes::new(&self.dialer, &self.members)?;
        }
        if let Some(first) = &followed.first {
            self.nodes.prefer_node(first);
        }
        Ok(())
    }

    /// The rosters from the genesis to the newest proven one.
    pub(crate) fn rosters(&self) -> &RosterChain {
        &self.rosters
    }

    /// The organism, and the number of its journal's history. A restored journal begins a new one.
    pub(crate) fn journal(&self) -> String {
        format!("{}/{}", self.rosters.origin().organism, self.history())
    }

    /// The history of the journal after the newest proven act of the root. Nodes in an earlier one are not asked.
    pub(crate) fn history(&self) -> u64 {
        self.rosters.origin().history
    }

    /// The folder with the backup on this machine, if it is configured.
    pub(crate) fn backup(&self) -> Option<&Path> {
        Some(self.backup.as_path()).filter(|it| !is_unset(it))
    }

    /// What this runner may read for missions, by its configuration.
    pub(crate) fn mission_sources(&self) -> &MissionSources {
        &self.missions
    }

    /// Path of the configured trust policy.
    pub(crate) fn policy_file(&self) -> &Path {
        &self.policy
    }

    /// Holder and validity of the certificate that this process uses.
    pub(crate) fn certificate(&self) -> (String, Validity) {
        let credentials = self.dialer.credentials();
        (credentials.identity().short(), credentials.validity())
    }

    /// A link to the sentinel, not connected yet. Its pinned key is enough even if its certificate has expired, because
    /// a RED must always get through.
    ///
    /// # Errors
    /// [`Failure`] if the configuration has no sentinel address.
    pub(crate) fn sentinel(&self) -> Result<Link, Failure> {
        let name = self.rosters.roster().sentinel.name.as_str();
        self.link("sentinel", Role::Sentinel, name, &self.sentinel)
    }

    /// Whether the configuration has the address of a verifier.
    pub(crate) fn has_verifiers(&self) -> bool {
        !self.verifiers.is_empty()
    }

    /// A link to a verifier, not connected yet.
    ///
    /// # Errors
    /// [`Failure`] if the configuration has no address for it.
    pub(crate) fn verifier(&self, name: &str) -> Result<Link, Failure> {
        let address = self.verifiers.get(name).map_or("", String::as_str);
        self.link(&format!("verifiers.{name}"), Role::Verifier, name, address)
    }

    /// Checks that the actuator does not hold anything that covers `intent`.
    ///
    /// # Errors
    /// [`Failure`] if the actuator holds it, does not permit it `within` this time, or is not configured.
    pub(crate) async fn permits(
        &self,
        intent: &SovereignActionIntentV1,
        within: Duration,
    ) -> Result<(), Failure> {
        let line = HoldLine::new(&self.dialer, self.rosters.roster(), &self.actuator)
            .map_err(|what| Failure::new(ExitCode::Usage, format!("`actuator`: {what}")))?;
        Ok(line.permits(intent, within).await?)
    }

    /// A link to the actuator's hold line, not connected yet.
    ///
    /// # Errors
    /// [`Failure`] if the configuration has no actuator address.
    pub(crate) fn hold_line(&self) -> Result<Link, Failure> {
        let name = self.rosters.roster().actuator.name.as_str();
        self.link("actuator", Role::Actuator, name, &self.actuator)
    }

    fn link(&self, key: &str, role: Role, name: &str, address: &str) -> Result<Link, Failure> {
        if address.is_empty() {
            let text = format!("`{key}` is not set in the configuration");
            return Err(Failure::new(ExitCode::Usage, text)
                .hint(format!("set `{key}` to the {role}'s host:port")));
        }
        let organism = self.genesis.organism_id();
        let peer = PeerIdentity::new(organism, role, name)
            .map_err(|error| Failure::new(ExitCode::Usage, error.to_string()))?;
        match role {
            Role::Sentinel => Ok(self.dialer.red_line(address, &peer)?),
            _ => Ok(self.dialer.channel(address, &peer)?),
        }
    }

    /// A separate connection to a single node.
    ///
    /// # Errors
    /// [`Failure`] if no node has this name.
    pub(crate) fn node(&self, name: &str) -> Result<Nodes, Failure> {
        let one = self.members.iter().find(|member| member.name == name);
        let one =
            one.ok_or_else(|| Failure::new(ExitCode::Usage, format!("no node is named {name}")))?;
        Ok(Nodes::new(&self.dialer, std::slice::from_ref(one))?)
    }

    /// The voters of the newest proven roster. Each must have an address: a voter left out could be the only one that
    /// knows of a RED.
    ///
    /// # Errors
    /// [`Failure`] that names the first voter without an address.
    pub(crate) fn voters(&self) -> Result<Vec<(NodeId, &str)>, Failure> {
        let named =
            |node: &'_ RosterNode| self.members.iter().any(|it| it.name == node.name.as_str());
        let roster = self.rosters.roster();
        match roster.voters().find(|node| !named(node)) {
            None => Ok(roster
                .voters()
                .map(|node| (node.node_id, node.name.as_str()))
                .collect()),
            Some(node) => Err(Failure::new(
                ExitCode::Usage,
                format!(
                    "`nodes.{}` is not set; every voter must be asked",
                    node.name
                ),
            )),
        }
    }

    /// A separate connection to one node of the given roster.
    ///
    /// # Errors
    /// [`Failure`] if the configuration has no address for it.
    pub(crate) fn node_of_roster(&self, node: &RosterNode) -> Result<Nodes, Failure> {
        let name = node.name.as_str();
        let address = self.addresses.get(name).cloned().ok_or_else(|| {
            Failure::new(ExitCode::Usage, format!("`nodes.{name}` is not set"))
                .hint("set it to the host:port of the node's client listener")
        })?;
        let member = Member {
            name: name.to_owned(),
            address,
            record_key: node.record_key,
        };
        Ok(Nodes::new(&self.dialer, &[member])?)
    }

    /// The service of every node that begins the journal, not connected yet.
    ///
    /// # Errors
    /// [`Failure`] if an address cannot be used.
    pub(crate) fn founding_nodes(&self) -> Result<Vec<FoundingNode>, Failure> {
        let node = |it: &Member| FoundingNode::new(&self.dialer, &it.name, &it.address);
        let nodes: Result<Vec<FoundingNode>, _> = self.members.iter().map(node).collect();
        Ok(nodes?)
    }

    /// New connections to the same nodes.
    ///
    /// # Errors
    /// [`Failure`] as from [`Client::open`].
    pub(crate) fn another_connection(&self) -> Result<Nodes, Failure> {
        Ok(Nodes::new(&self.dialer, &self.members)?)
    }

    /// The configured signing key. Asks no node, so a stop can be ordered while the whole cluster is down.
    ///
    /// # Errors
    /// [`Failure`] if the key cannot be read.
    pub(crate) fn key(&self) -> Result<SigningKey, Failure> {
        Ok(keys::load_key(&self.signing_key)?)
    }

    /// The subject with the configured key. Asks the nodes only if the genesis does not enrol it.
    ///
    /// # Errors
    /// [`Failure`] if the key or the subject does not exist, or if no node answers about a later enrolment.
    pub(crate) async fn signer_by_genesis(&self) -> Result<Signer, Failure> {
        match self.signer_among(&self.genesis.subjects) {
            Err(failure) if failure.code == ExitCode::Refused => Ok(self.signer().await?.0),
            found => found,
        }
    }

    /// Fetches the current rules and parties, and finds the subject with the configured key among them.
    ///
    /// # Errors
    /// [`Failure`] if the key or the subject does not exist, or if no node answers.
    pub(crate) async fn signer(&self) -> Result<(Signer, InForce), Failure> {
        let in_force = self.in_force().await?;
        Ok((self.signer_among(&in_force.subjects)?, in_force))
    }

    fn signer_among(&self, subjects: &[ClientIdentityV1]) -> Result<Signer, Failure> {
        let key = self.key()?;
        let public = key.public_key();
        let enrolled = subjects
            .iter()
            .find(|it| it.public_key == public && it.revoked_at_optional.is_none());
        let subject = enrolled.cloned().ok_or_else(|| {
            let path = self.signing_key.display();
            Failure::new(
                ExitCode::Refused,
                format!("no subject is enrolled with the key in {path}"),
            )
            .hint("set `signing_key` to the key of an enrolled subject")
        })?;
        Ok(Signer { subject, key })
    }

    /// Fetches the current rules and parties from any node. They are not proven.
    ///
    /// # Errors
    /// [`Failure`] if no node answers.
    pub(crate) async fn in_force(&self) -> Result<InForce, Failure> {
        let governance = self.ask(async |left| self.nodes.governance(left).await);
        InForce::read(&governance.await?)
    }

    /// The configured authenticator of a person.
    ///
    /// # Errors
    /// [`Failure`] if none is configured.
    pub(crate) fn authenticator(&self) -> Result<&Path, Failure> {
        if self.authenticator.as_os_str().is_empty() {
            return Err(authenticator::missing(self.genesis.kind));
        }
        Ok(&self.authenticator)
    }

    /// Fetches a leaf with its receipt, and verifies the receipt with the configured trust policy. Returns the event,
    /// and the journal that it belongs to.
    ///
    /// # Errors
    /// [`Failure`] if no majority signs it in time, or if the proof is invalid.
    pub(crate) async fn proven(&self, at: At) -> Result<(Event, Origin), Failure> {
        let receipt = self.ask(async |left| self.nodes.receipt(at, left).await);
        self.verified(&receipt.await?)
    }

    /// Fetches position and bytes of a leaf, without a proof. If a node does not have the leaf yet, asks another one.
    ///
    /// # Errors
    /// [`CallError`]; [`CallError::Absent`] if no node had it in time.
    pub(crate) async fn leaf(&self, key: &IndexKey) -> Result<(u64, Vec<u8>), CallError> {
        self.ask(async |left| {
            let until = Monotonic::now().plus(left);
            loop {
                let left = until.since(Monotonic::now());
                let found = self.nodes.leaf(At::IndexKey(key.to_bytes()), left);
                match found.await {
                    Err(CallError::Absent(_)) if left > LEAF_RETRY_PAUSE => {
                        self.nodes.prefer_next_node();
                        world::sleep(LEAF_RETRY_PAUSE).await;
                    }
                    found => return found,
                }
            }
        })
        .await
    }

    /// The event that a receipt proves under the configured trust policy, and the journal that it belongs to.
    ///
    /// # Errors
    /// [`Failure`]. [`ExitCode::Error`] means that the proof is invalid; other codes mean that it could not be checked.
    pub(crate) fn verified(&self, receipt: &str) -> Result<(Event, Origin), Failure> {
        let bad = |what: String| {
            Failure::new(
                ExitCode::Error,
                format!("invalid receipt from a node: {what}"),
            )
            .hint("stop here, and show this message to the operators of the nodes")
        };
        let policy = receipt::policy(&self.policy)?;
        let policy = self.rosters.policy(&policy).map_err(|error| {
            Failure::new(ExitCode::Usage, error.to_string())
                .hint("update the trust policy: redlatch trust-policy update")
        })?;
        let proof = Receipt::parse(receipt.as_bytes()).map_err(|error| bad(error.to_string()))?;
        let event = Event::from_canonical(&proof.leaf).map_err(|error| bad(error.to_string()))?;
        let required_signers = proven::required_signers(Some(&event));
        let verified =
            verify_for(&proof, &policy, required_signers).map_err(|error| match error {
                ReceiptError::Invalid(why) => bad(why.to_string()),
                // More nodes may still sign it.
                ReceiptError::NotMet(why) => {
                    let text = format!("the receipt has too few signatures so far: {why}");
                    Failure::new(ExitCode::Unavailable, text).hint("try again in a moment")
                }
            })?;
        Ok((event, verified.origin))
    }

    /// Fetches a fresh signed status from any node of the current history.
    ///
    /// # Errors
    /// [`CallError`].
    pub(crate) async fn status(&self) -> Result<Signed<StatusV1>, CallError> {
        let history = self.history();
        self.ask(async |left| self.nodes.fetch_status_since(history, random(), left).await)
            .await
    }

    /// Fetches the state time, and returns issue and expiry times for commands that are valid for `ttl_ms`.
    ///
    /// # Errors
    /// [`CallError`].
    pub(crate) async fn stamp(&self, ttl_ms: u64) -> Result<Stamp, CallError> {
        let status = self.status().await?;
        let state_time = status.record().state_time;
        Ok(Stamp {
            scope: *status.scope(),
            state_time,
            expires_at: state_time.saturating_add(ttl_ms),
        })
    }

    /// Submits a command that the journal answers the same way each time, and retries until there is an answer.
    ///
    /// # Errors
    /// [`Failure`]. A refusal by the journal is not an error here.
    pub(crate) async fn submit(&self, command: &RawCommand) -> Result<Submitted, Failure> {
        let (bytes, retry) = (command.to_canonical(), Retry::SameAnswer);
        let submitted = self.send(&bytes, &retry);
        let repeat =
            "run the same command again: a repeat has no second effect and gets the same answer";
        submitted
            .await
            .map_err(|error| with_repeat_hint(&error, repeat))
    }

    async fn send(&self, bytes: &[u8], retry: &Retry) -> Result<Submitted, CallError> {
        let submit = async |left| self.nodes.submit(bytes, retry, left, Duration::ZERO).await;
        self.ask(submit).await
    }

    /// Submits the command that `command` builds for a stamp. An idle cluster's state time stands still, so a new
    /// command can already be expired. The refused attempt moves state time on, and the command is signed again.
    ///
    /// # Errors
    /// [`Failure`]. A refusal by the journal is not an error here.
    pub(crate) async fn submit_stamped(
        &self,
        signer: &Signer,
        request: &Request,
        ttl_ms: u64,
        mut command: impl FnMut(&Stamp) -> Vec<u8>,
    ) -> Result<Submitted, Failure> {
        let event = request.event;
        let retry = Retry::ByKey(signer.subject.subject_id.clone(), event);
        let repeat = format!("run it again with --event-id {event} to get the first outcome");
        request.announce();
        let mut stamps = 1;
        loop {
            let stamp = self.stamp(ttl_ms).await?;
            let bytes = command(&stamp);
            let submitted = self.send(&bytes, &retry).await;
            let submitted = submitted.map_err(|error| with_repeat_hint(&error, &repeat))?;
            let expired = submitted.reply == Reply::Refused(Refusal::Expired);
            if !expired || stamps == STAMPS_MAX {
                return Ok(submitted);
            }
            stamps += 1;
        }
    }
}

/// The failure for a missing answer. If the command may have been applied, `repeat` says how to find out.
fn with_repeat_hint(error: &CallError, repeat: &str) -> Failure {
    let failure = error.failure();
    match error {
        CallError::Indeterminate(_) => failure.hint(repeat),
        _ => failure,
    }
}

impl Signer {
    /// Builds a signed FreezeIntent command.
    pub(crate) fn freeze(
        &self,
        stamp: &Stamp,
        request: &Request,
        proposal: &ProposalV1,
    ) -> Vec<u8> {
        let payload = Bytes(proposal.to_canonical());
        let envelope = self.envelope(stamp, request, &payload);
        RawCommand::FreezeIntent(envelope, payload).to_canonical()
    }

    /// Builds a signed Withdraw command.
    pub(crate) fn withdraw(
        &self,
        stamp: &Stamp,
        request: &Request,
        withdrawal: &WithdrawalV1,
    ) -> Vec<u8> {
        let payload = Bytes(withdrawal.to_canonical());
        let envelope = self.envelope(stamp, request, &payload);
        RawCommand::Withdraw(envelope, payload).to_canonical()
    }

    /// Builds a signed OpenChallenge command.
    pub(crate) fn challenge(
        &self,
        stamp: &Stamp,
        request: &Request,
        question: &ChallengeRequestV1,
    ) -> Vec<u8> {
        let payload = Bytes(question.to_canonical());
        let envelope = self.envelope(stamp, request, &payload);
        RawCommand::OpenChallenge(envelope, payload).to_canonical()
    }

    /// Builds a signed command about a mission.
    pub(crate) fn mission(
        &self,
        stamp: &Stamp,
        request: &Request,
        command: &MissionCommandV1,
    ) -> Vec<u8> {
        let payload = Bytes(command.to_canonical());
        let envelope = self.envelope(stamp, request, &payload);
        RawCommand::Mission(envelope, payload).to_canonical()
    }

    /// The failure of a command that needs a repository, if the subject may use none.
    pub(crate) fn no_repository(&self) -> Failure {
        let subject = &self.subject.subject_id;
        let text = format!("{subject} is enrolled for no repository");
        Failure::new(ExitCode::Usage, text)
            .hint("configure the key of a subject that is enrolled for the repository")
    }

    /// Signs a record as this subject.
    pub(crate) fn seal<T: Record>(&self, scope: Scope, record: &T) -> Envelope {
        Envelope::seal(scope, &self.key, record)
    }

    fn envelope(&self, stamp: &Stamp, request: &Request, payload: &Bytes) -> Envelope {
        let subject = &self.subject;
        let record = CausalEnvelopeV1 {
            correlation_id: request.correlation(),
            ..CausalEnvelopeV1::new(
                request.event,
                subject.subject_id.clone(),
                subject.actor_kind,
                &payload.0,
                stamp.state_time,
                stamp.expires_at,
            )
        };
        Envelope::seal(stamp.scope, &self.key, &record)
    }
}

/// Returns 32 random bytes.
pub(crate) fn random() -> Digest {
    let mut bytes = [0; 32];
    world::rng().fill_bytes(&mut bytes);
    Digest(bytes)
}

/// The failure that ends this process after the journal refused its command.
pub(crate) fn refused(refusal: Refusal) -> Failure {
    Failure::new(ExitCode::Refused, format!("refused: {refusal}")).hint(refusal.hint())
}

/// The failure for an answer that does not fit the command.
pub(crate) fn unexpected_answer(accepted: &Accepted) -> Failure {
    let text = format!("unexpected answer from a node: {accepted:?}");
    Failure::new(ExitCode::Error, text)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn the_sample_file_is_valid() {
        let sample = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../deploy/config/client.toml");
        let config: ClientConfig = config::load(&Sources::none().file(sample)).expect("valid");
        assert_eq!((config.nodes.len(), config.verifiers.len()), (3, 4));
    }

    #[test]
    fn a_configuration_can_list_what_missions_may_read() {
        let sources = Sources::none().flag("missions.hosts", "example.org,localhost");
        let config: ClientConfig = config::load(&sources).expect("valid");
        assert_eq!(config.missions.hosts, ["example.org", "localhost"]);
        // Otherwise an earlier build could not read a new file.
        let unset = config::print(&ClientConfig::default()).expect("printed");
        for table in ["missions", "verifiers", "backup"] {
            assert!(!unset.contains(table), "{unset}");
        }
    }

    /// `--wait` and `--deadline` accept every number.
    #[test]
    fn no_time_limit_ends_at_once() {
        let now = Monotonic::now();
        assert!(now.plus(time_limit(u64::MAX)) > now);
        assert_eq!(time_limit(120), Duration::from_secs(120));
    }

    #[test]
    fn a_refusal_has_its_own_exit_code_and_hint() {
        let failure = refused(Refusal::Frozen);
        assert_eq!(failure.code, ExitCode::Refused);
        assert!(failure.to_string().contains("frozen"), "{failure}");
        assert_eq!(failure.hint.as_deref(), Some(Refusal::Frozen.hint()));
    }
}
