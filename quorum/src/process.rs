//! Builds a complete verifier over any store, and starts its parts in order.
//!
//! ```text
//!   find own seat ─▶ decrypt key shares ─▶ store boot number ─▶ activate stored key ─▶ serve ─▶ background tasks
//!     └─ not in the known roster: read the journal to its end, then look again
//! ```
//!
//! The boot number is durable before the verifier sends anything, so a rolled back store can be detected. The start
//! does not wait for peers or nodes. Until they have confirmed this boot, the verifier refuses to vote.

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use rand_chacha::ChaCha20Rng;
use rand_core::RngCore;
use redlatch_ballot::records::BootRecord;
use redlatch_ballot::witness::WitnessRecord;
use redlatch_ballot::{BallotRules, InactiveShare, OwnSeat, Verifier};
use redlatch_base::key_value::Store;
use redlatch_base::keys::sign_until_success;
use redlatch_base::transport::{Credentials, Dialer, Link, Listener, Routes, TransportError};
use redlatch_base::{PeerIdentity, Role, setup, world};
use redlatch_link::follow::{Follower, FollowerTrust};
use redlatch_link::nodes::Nodes;
use redlatch_service::diagnostics::{Condition, Probes, Readiness, Registry};
use redlatch_service::passphrase::Passphrase;
use redlatch_service::running::RunningService;
use redlatch_types::policy::Policy;
use redlatch_types::records::{BootClaim, Genesis, JournalTreeHead};
use redlatch_types::{Digest, Envelope, KeyEpoch, OrganismId, Signed, SigningKey, VerifierId};

use crate::alarm::Alarm;
use crate::ballot_history;
use crate::boot_registrar::BootRegistrar;
use crate::ceremony::{self, CeremonyParts, CeremonyRunner};
use crate::current_trust::CurrentTrust;
use crate::driver::{self, BallotWriter};
use crate::evaluate::EvaluatorSet;
use crate::journal_applier::JournalApplier;
use crate::metrics::VerifierMetrics;
use crate::newcomer::{self, JournalProgress};
use crate::outbox::OutboxMemory;
use crate::peers::{self, BootClaims, Peer};
use crate::service::{self, CONNECTING_ROLES, ServiceContext, VerifierService};
use crate::signer::{Signer, SignerParts};
use crate::start::StartFailure;
use crate::store::{self, StorageError};
use crate::vault::{StretchCost, Vault};
use crate::witness::{StoredWitness, WitnessParts};

/// The parts from which a verifier is built.
pub struct VerifierParts<S> {
    /// The store of its votes, key shares and boot number.
    pub store: S,
    /// The signed genesis: the record that founded the organism and names its first verifiers.
    pub genesis: Envelope,
    /// The trust policy: the keys that must sign a journal receipt.
    pub policy: Policy,
    /// Signs votes, commitments, shares and ceremony messages.
    pub vote_key: SigningKey,
    /// Cosigns tree heads. It signs nothing else.
    pub witness_key: SigningKey,
    /// Decrypts the key shares in the store.
    pub passphrase: Passphrase,
    /// The cost of deriving a key from the passphrase. Used only if the store is new.
    pub stretch_cost: StretchCost,
    /// The evaluators, which judge each intent.
    pub evaluator_set: EvaluatorSet,
    /// The TLS certificate. It names the role verifier and a verifier of the roster.
    pub credentials: Credentials,
    /// The address to listen on for nodes and other verifiers.
    pub address: SocketAddr,
    /// `host:port` of the nodes' client listeners, by name.
    pub nodes: BTreeMap<String, String>,
    /// `host:port` of the other verifiers, by name.
    pub peers: BTreeMap<String, String>,
    /// `host:port` of the sentinel. The verifier reports to it if the nodes sign two histories of the journal.
    pub sentinel: Option<String>,
    /// The source of all random values.
    pub rng: ChaCha20Rng,
    /// The registry for its metrics.
    pub metrics: Registry,
    /// The registry for its readiness conditions.
    pub readiness: Readiness,
}

/// A running verifier.
pub struct VerifierProcess {
    address: SocketAddr,
    alarm: Alarm,
    boot_number: u64,
    running: RunningService,
}

/// The readiness conditions of the verifier. `/readyz` shows them by name.
struct ReadinessConditions {
    peers: Condition,
    boot: Condition,
    key: Condition,
    witness: Condition,
    outbox: Condition,
}

/// The state that was read from the store, after this boot's number was stored.
struct LoadedState {
    vault: Arc<Vault>,
    trust: FollowerTrust,
    /// The first leaf of the journal that was not read yet.
    next_leaf: u64,
    rules: BallotRules,
    seat: OwnSeat,
    verifier: Verifier,
    shares: Vec<InactiveShare>,
    /// The highest key epoch of which the store has held a share.
    share_epoch: KeyEpoch,
    witness_record: Option<WitnessRecord>,
}

impl VerifierProcess {
    /// Starts a verifier.
    pub async fn start<S: Store>(parts: VerifierParts<S>) -> Result<VerifierProcess, StartFailure> {
        let conditions = ReadinessConditions {
            peers: parts
                .readiness
                .condition("peers", "fewer than two other verifiers have confirmed this boot")
                .also_known_as("fellows"),
            boot: parts.readiness.condition("boot", "the journal has not counted this boot yet"),
            key: parts.readiness.condition("key", "the quorum's key is not in force here yet"),
            witness: parts.readiness.condition("witness", "not started yet"),
            outbox: parts.readiness.condition("outbox", "not started yet"),
        };
        let mut parts = parts;
        let loaded = load_state(&mut parts).await?;
        let claim = boot_claim(&loaded, &mut parts.rng).await;
        let listener = Listener::bind(
            parts.address,
            &parts.credentials,
            &CONNECTING_ROLES,
            service::limits(parts.evaluator_set.deadline()),
        )
        .await?;
        let address = listener.address();
        let boot_number = loaded.verifier.boot_number();
        let trust = loaded.trust.clone();
        let assembled = AssembledVerifier::new(&mut parts, claim, loaded)?;
        let has_key = assembled.applier.adopt(&trust).await?;
        let routes = Routes::new().service(VerifierService::server(Arc::clone(&assembled.context)));
        let mut running = RunningService::default();
        running.serve(listener, routes);
        let alarm = assembled.applier.alarm.clone();
        assembled.spawn_tasks(conditions, has_key, &mut running);
        Ok(VerifierProcess { address, alarm, boot_number, running })
    }

    /// The address on which nodes and other verifiers connect.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The number of this boot. The first boot has number 1.
    pub fn boot_number(&self) -> u64 {
        self.boot_number
    }

    /// Runs until `stop` resolves. Then it waits for the calls in progress.
    ///
    /// # Errors
    /// [`StartFailure::Fatal`] as soon as the verifier must stop. [`StartFailure::Transport`] if the server ends by
    /// itself.
    pub async fn run(self, stop: impl Future<Output = ()> + Send) -> Result<(), StartFailure> {
        Ok(self.running.run(self.alarm.raised(), stop).await?)
    }
}

/// Finds this verifier's seat, reads its state from the store, and stores the number of this boot.
async fn load_state<S: Store>(parts: &mut VerifierParts<S>) -> Result<LoadedState, StartFailure> {
    let store = parts.store.clone();
    let followed = world::blocking(move || store::follower_state(&store)).await?;
    let next_leaf = followed.as_ref().map_or(0, |it| it.next);
    let genesis = own_genesis(&parts.genesis, &parts.credentials, &parts.policy)?;
    let trust = FollowerTrust::resume(parts.policy.clone(), &genesis, followed.map(|it| it.trust))
        .map_err(|error| StartFailure::setting("policy", error.to_string()))?;
    let JournalProgress { trust, next_leaf } = match own_seat(parts, &trust) {
        // A later roster, which was not read yet, may name this verifier.
        Err(StartFailure::NotAVerifier(_) | StartFailure::WrongKey | StartFailure::WrongWitnessKey) => {
            newcomer::catch_up(parts, trust, next_leaf).await?
        }
        _ => JournalProgress { trust, next_leaf },
    };
    let SeatAndRules { seat, rules } = own_seat(parts, &trust)?;
    let organism = rules.scope().organism_id;
    let identifier = seat.identifier;
    let vault = open_vault(parts, organism, &seat).await?;
    let store = parts.store.clone();
    let share_vault = Arc::clone(&vault);
    let reading = world::blocking(move || {
        ballot_history::save_grants(&store, &genesis.grants)?;
        ballot_history::save_subjects(&store, &genesis.subjects)?;
        let stored = store::startup_state(&store, &share_vault, organism, identifier)?;
        let shares = store::shares(&store, &share_vault, organism, identifier)?;
        let witness_record = store::witness_record(&store)?;
        Ok::<_, StorageError>((stored, shares, witness_record))
    });
    let (stored, shares, witness_record) = reading.await?;
    let share_epoch = stored.share_epoch;
    // Start without a key share, because a share is activated later. The effects store the number of this boot.
    let (verifier, effects) = Verifier::start(rules.clone(), seat.clone(), None, &stored)?;
    let writer = BallotWriter::new(parts.store.clone(), Arc::clone(&vault));
    driver::run_effects(&writer, effects, None).await?;
    Ok(LoadedState { vault, trust, next_leaf, rules, seat, verifier, shares, share_epoch, witness_record })
}

/// Opens the vault, which encrypts the key shares. The boot number is stored later, so a wrong passphrase changes
/// nothing.
async fn open_vault<S: Store>(
    parts: &mut VerifierParts<S>,
    organism: OrganismId,
    seat: &OwnSeat,
) -> Result<Arc<Vault>, StartFailure> {
    let store = parts.store.clone();
    let rng = world::fork(&mut parts.rng);
    let verifier = seat.verifier_id.clone();
    let cost = parts.stretch_cost;
    // The passphrase is moved out of `parts`, so it is erased as soon as the vault is open.
    let passphrase = std::mem::replace(&mut parts.passphrase, Passphrase::new(Vec::new()));
    let opening =
        world::blocking(move || store::vault(&store, &passphrase, cost, organism, &verifier, rng).map(Arc::new));
    Ok(opening.await?)
}

/// Decodes the genesis. Checks that the certificate names a verifier of its organism, and that the policy fits.
pub(crate) fn own_genesis(
    genesis: &Envelope,
    credentials: &Credentials,
    policy: &Policy,
) -> Result<Genesis, StartFailure> {
    let genesis = setup::own_genesis(genesis, credentials, policy)?;
    let identity = credentials.identity();
    if identity.role != Role::Verifier {
        return Err(StartFailure::NotAVerifier(identity.short()));
    }
    Ok(genesis)
}

struct SeatAndRules {
    seat: OwnSeat,
    rules: BallotRules,
}

/// Finds this verifier's seat in the roster in force. Its name and both keys must match the certificate and key files.
fn own_seat<S>(parts: &VerifierParts<S>, trust: &FollowerTrust) -> Result<SeatAndRules, StartFailure> {
    let identity = parts.credentials.identity();
    let rules = BallotRules::in_force(trust.in_force())?;
    let is_own_name = |name: &VerifierId| identity.role == Role::Verifier && name.as_str() == identity.name;
    if !rules.roster().verifiers.iter().any(|it| is_own_name(&it.verifier_id)) {
        return Err(StartFailure::NotAVerifier(identity.short()));
    }
    let seat = OwnSeat::find(&rules, parts.vote_key.clone()).filter(|it| is_own_name(&it.verifier_id));
    let seat = seat.ok_or(StartFailure::WrongKey)?;
    let witness_key = parts.witness_key.public_key();
    let mut seats = rules.roster().verifiers.iter();
    if !seats.any(|verifier| is_own_name(&verifier.verifier_id) && verifier.witness_key == witness_key) {
        return Err(StartFailure::WrongWitnessKey);
    }
    Ok(SeatAndRules { seat, rules })
}

/// The parts of the running verifier.
struct AssembledVerifier<S> {
    context: Arc<ServiceContext<S>>,
    applier: Arc<JournalApplier<S>>,
    nodes: Nodes,
    follower: Follower,
    peers: Vec<Peer>,
    sentinel: Option<Link>,
    /// Whether this verifier starts the key ceremonies. The one with identifier 1 does.
    initiates_ceremonies: bool,
    rng: ChaCha20Rng,
}

/// Returns the tree head that the root named when it last replaced lost parties. A new witness cosigns only a
/// journal that extends this head. Returns `None` if there was no replacement, or if a later recovery may have
/// lost that head.
fn required_tree_head(trust: &FollowerTrust) -> Option<JournalTreeHead> {
    let replacement = trust.in_force().roster.replacement()?;
    // Every roster before a recovery has a number of at most `last_number`.
    let is_of_this_history =
        trust.history_start().is_none_or(|start| start.recovery.last_number < replacement.roster_epoch.0);
    is_of_this_history.then_some(replacement.kept)
}

fn witness_parts<S: Store>(
    parts: &VerifierParts<S>,
    current_trust: CurrentTrust,
    verifier_id: &VerifierId,
    metrics: &VerifierMetrics,
    alarm: &Alarm,
) -> WitnessParts<S> {
    WitnessParts {
        store: parts.store.clone(),
        current_trust,
        key: parts.witness_key.clone(),
        verifier_id: verifier_id.clone(),
        alarm: alarm.clone(),
        metrics: metrics.clone(),
    }
}

fn signer_parts<S: Store>(
    parts: &mut VerifierParts<S>,
    verifier: Verifier,
    vault: &Arc<Vault>,
    policy: CurrentTrust,
    verifier_id: &VerifierId,
    metrics: &VerifierMetrics,
    alarm: &Alarm,
) -> SignerParts<S> {
    SignerParts {
        store: parts.store.clone(),
        vault: Arc::clone(vault),
        verifier,
        rng: world::fork(&mut parts.rng),
        policy,
        evaluator_set: parts.evaluator_set.clone(),
        verifier_id: verifier_id.clone(),
        alarm: alarm.clone(),
        metrics: metrics.clone(),
    }
}

fn ceremony_runner<S: Store>(
    parts: &mut VerifierParts<S>,
    vault: &Arc<Vault>,
    rules: &BallotRules,
    seat: &OwnSeat,
    boot: BootRecord,
    shares: &[InactiveShare],
    alarm: &Alarm,
) -> Arc<CeremonyRunner<S>> {
    let ceremony_parts = CeremonyParts {
        store: parts.store.clone(),
        vault: Arc::clone(vault),
        rules: rules.clone(),
        seat: seat.clone(),
        boot,
        alarm: alarm.clone(),
        rng: world::fork(&mut parts.rng),
    };
    Arc::new(CeremonyRunner::new(ceremony_parts, shares))
}

impl<S: Store> AssembledVerifier<S> {
    fn new(
        parts: &mut VerifierParts<S>,
        claim: Signed<BootClaim>,
        loaded: LoadedState,
    ) -> Result<AssembledVerifier<S>, StartFailure> {
        let rules = &loaded.rules;
        let seat = &loaded.seat;
        let vault = loaded.vault;
        let dialer = Dialer::new(parts.credentials.clone());
        let current_trust = CurrentTrust::new(loaded.trust.policy().clone());
        let sentinel = sentinel(&dialer, rules, parts.sentinel.as_deref())?;
        let required_tree_head = required_tree_head(&loaded.trust);
        let follower = Follower::new(&dialer, &parts.nodes, loaded.trust, loaded.next_leaf)?;
        let nodes = follower.nodes().clone();
        warn_of_unknown_peers(&parts.peers, rules, &seat.verifier_id);
        let peers = peers::peers(&dialer, rules, &seat.verifier_id, &parts.peers)?;
        let alarm = Alarm::new("verifier");
        let boot = loaded.verifier.boot_record(loaded.share_epoch);
        let ceremony_runner = ceremony_runner(parts, &vault, rules, seat, boot, &loaded.shares, &alarm);
        let boots = BootClaims::new(parts.store.clone(), rules.clone(), claim, alarm.clone());
        let boots = Arc::new(boots);
        let metrics = VerifierMetrics::new(&parts.metrics, parts.evaluator_set.names());
        let witness = witness_parts(parts, current_trust.clone(), &seat.verifier_id, &metrics, &alarm);
        let witness = Arc::new(StoredWitness::resume(witness, loaded.witness_record.as_ref(), required_tree_head)?);
        let signer = signer_parts(parts, loaded.verifier, &vault, current_trust, &seat.verifier_id, &metrics, &alarm);
        let signer = Arc::new(Signer::new(signer));
        let boot_registrar = BootRegistrar::new(&boots, &signer, &nodes);
        let applier = Arc::new(JournalApplier {
            store: parts.store.clone(),
            vault,
            rules: rules.clone(),
            seat: seat.clone(),
            signer: Arc::clone(&signer),
            ceremony_runner: Arc::clone(&ceremony_runner),
            boot_registrar: Arc::new(boot_registrar),
            witness: Arc::clone(&witness),
            alarm,
            journal_has_no_key: AtomicBool::new(false),
        });
        let context = Arc::new(ServiceContext {
            store: parts.store.clone(),
            name: seat.verifier_id.to_string(),
            signer,
            ceremony_runner,
            boots,
            witness,
            metrics,
            credentials: parts.credentials.clone(),
            routines: parts.readiness.routines().clone(),
        });
        Ok(AssembledVerifier {
            context,
            applier,
            nodes,
            follower,
            peers,
            sentinel,
            initiates_ceremonies: seat.identifier == 1,
            rng: world::fork(&mut parts.rng),
        })
    }

    /// Starts the background tasks. `has_key` tells whether the quorum has a key already.
    fn spawn_tasks(self, conditions: ReadinessConditions, has_key: bool, running: &mut RunningService) {
        let AssembledVerifier { context, applier, nodes, follower, peers, sentinel, initiates_ceremonies, rng } = self;
        let memory = OutboxMemory {
            store: applier.store.clone(),
            sentinel: applier.rules.roster().sentinel.key,
            signer: Arc::clone(&context.signer),
            alarm: applier.alarm.clone(),
        };
        let outbox_task = memory.run(sentinel.clone(), conditions.outbox);
        let vote_key = applier.seat.key.clone();
        let witness_task =
            Arc::clone(&context.witness).watch(sentinel, applier.rules.scope(), vote_key, conditions.witness);
        let ceremony_runner = Arc::clone(&context.ceremony_runner);
        running.spawn(peers::announce_boot(
            Arc::clone(&context.boots),
            Arc::clone(&context.signer),
            peers.clone(),
            conditions.peers,
        ));
        running.spawn(witness_task);
        running.spawn(outbox_task);
        running.spawn(Arc::clone(&context.signer).report_troubles(context.routines.clone()));
        running.spawn(Arc::clone(&context.signer).probe_sources(Probes::new(&context.routines)));
        running.spawn(Arc::clone(&applier.boot_registrar).register(conditions.boot));
        for peer in &peers {
            running.spawn(ceremony::deliver_messages(Arc::clone(&ceremony_runner), peer.clone()));
        }
        if initiates_ceremonies {
            let shared_applier = Arc::clone(&applier);
            let boots = Arc::clone(&context.boots);
            let may_begin = move || shared_applier.journal_has_no_key.load(Ordering::Acquire) && boots.all_confirmed();
            let ceremony_task = ceremony::lead(Arc::clone(&ceremony_runner), nodes.clone(), may_begin);
            running.spawn(ceremony_task);
        } else if let Some(initiator) = peers.iter().find(|it| it.identifier == 1) {
            running.spawn(ceremony::confirm(ceremony_runner, initiator.clone()));
        }
        if has_key {
            conditions.key.met();
        }
        running.spawn(applier.follow(follower, rng, conditions.key));
    }
}

/// The link to the sentinel of the roster in force, if its address is configured.
fn sentinel(dialer: &Dialer, rules: &BallotRules, address: Option<&str>) -> Result<Option<Link>, TransportError> {
    let Some(address) = address else {
        tracing::warn!(
            "`sentinel` is not set: this verifier cannot report two histories or a lost outbox to the sentinel"
        );
        return Ok(None);
    };
    let name = rules.roster().sentinel.name.as_str();
    let peer = PeerIdentity::new(dialer.identity().organism, Role::Sentinel, name)
        .map_err(|_| TransportError::NotAnAddress(address.to_owned()))?;
    dialer.channel(address, &peer).map(Some)
}

/// Warns of configured addresses whose names are not in the roster. This is not an error, because a verifier may join
/// later or may have left. But the name could also be mistyped, so it deserves a warning.
fn warn_of_unknown_peers(addresses: &BTreeMap<String, String>, rules: &BallotRules, own: &VerifierId) {
    let is_peer = |name: &String| {
        let mut all = rules.roster().verifiers.iter();
        all.any(|verifier| verifier.verifier_id != *own && verifier.verifier_id.as_str() == name)
    };
    for name in addresses.keys().filter(|name| !is_peer(name)) {
        tracing::warn!(%name, "`peers` has an address for a name that is no other verifier of the roster");
    }
}

/// The signed claim that announces this boot to the peers and the journal. If the key is on a hardware token that is
/// absent, waits until the token signs.
async fn boot_claim(loaded: &LoadedState, rng: &mut ChaCha20Rng) -> Signed<BootClaim> {
    // A random id. It distinguishes two boots that have the same number, as happens with a copied disk.
    let mut boot = Digest::ZERO;
    rng.fill_bytes(&mut boot.0);
    let claim = BootClaim {
        verifier_id: loaded.seat.verifier_id.clone(),
        generation: loaded.verifier.boot_number(),
        boot,
        key_epoch: loaded.share_epoch,
    };
    sign_until_success(loaded.rules.scope(), &loaded.seat.key, claim)
        .await
        .open()
        .expect("an envelope that was just signed must be valid")
}
