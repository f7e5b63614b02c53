//! Builds a complete verifier over any store, and starts its parts in order.
//!
//! ```text
//!   find own seat ─▶ decrypt key shares ─▶ store boot number ─▶ activate stored key ─▶ serve ─▶ background tasks
//!     └─ not in the known roster: read the journal to its end, then look again
//! ```
//!
//! A *seat* is this verifier's entry in the roster. The *terms* are the roster and rules under which it votes. `Trust`
//! is what receipts from the journal have proven to it so far.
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
use redlatch_ballot::{InactiveShare, OwnSeat, Terms, Verifier};
use redlatch_base::key_value::Store;
use redlatch_base::keys::seal_when_able;
use redlatch_base::transport::{Credentials, Dialer, Link, Listener, Routes, TransportError};
use redlatch_base::{PeerIdentity, Role, setup, world};
use redlatch_link::follow::{Follower, Trust};
use redlatch_link::nodes::Nodes;
use redlatch_service::diagnostics::{Condition, Probes, Readiness, Registry};
use redlatch_service::passphrase::Passphrase;
use redlatch_service::running::Running;
use redlatch_types::policy::Policy;
use redlatch_types::records::{BootClaim, Genesis, JournalHead};
use redlatch_types::{Digest, Envelope, KeyEpoch, OrganismId, Signed, SigningKey, VerifierId};

use crate::activation::Activation;
use crate::alarm::Alarm;
use crate::ballot_history;
use crate::boot_counter::BootCounter;
use crate::ceremony::{self, CeremonyRunner};
use crate::current_trust::CurrentTrust;
use crate::driver::{self, BallotWriter};
use crate::evaluate::Panel;
use crate::metrics::VerifierMetrics;
use crate::newcomer;
use crate::outbox::OutboxMemory;
use crate::peers::{self, Boots, Peer};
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
    /// Cosigns heads of the journal. It signs nothing else.
    pub witness_key: SigningKey,
    /// Decrypts the key shares in the store.
    pub passphrase: Passphrase,
    /// The cost of deriving a key from the passphrase. Used only if the store is new.
    pub stretch_cost: StretchCost,
    /// The evaluators, which judge each intent.
    pub panel: Panel,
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
    generation: u64,
    running: Running,
}

/// The readiness conditions of the verifier. `/readyz` shows them by name.
struct Conditions {
    peers: Condition,
    boot: Condition,
    key: Condition,
    witness: Condition,
    outbox: Condition,
}

/// The state that was read from the store, after this boot's number was stored.
struct LoadedState {
    vault: Arc<Vault>,
    trust: Trust,
    /// The first leaf of the journal that was not read yet.
    next_leaf: u64,
    terms: Terms,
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
        let conditions = Conditions {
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
            service::limits(parts.panel.deadline()),
        )
        .await?;
        let address = listener.address();
        let generation = loaded.verifier.generation();
        let trust = loaded.trust.clone();
        let assembled = Assembled::new(&mut parts, claim, loaded)?;
        let has_key = assembled.activation.adopt(&trust).await?;
        let routes = Routes::new().service(VerifierService::server(Arc::clone(&assembled.context)));
        let mut running = Running::default();
        running.serve(listener, routes);
        let alarm = assembled.activation.alarm.clone();
        assembled.spawn_tasks(conditions, has_key, &mut running);
        Ok(VerifierProcess { address, alarm, generation, running })
    }

    /// The address on which nodes and other verifiers connect.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The number of this boot. The first boot has number 1.
    pub fn generation(&self) -> u64 {
        self.generation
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
    let followed = world::blocking(move || store::followed(&store)).await?;
    let next_leaf = followed.as_ref().map_or(0, |it| it.next);
    let genesis = own_genesis(&parts.genesis, &parts.credentials, &parts.policy)?;
    let trust = Trust::resume(parts.policy.clone(), &genesis, followed.map(|it| it.trust))
        .map_err(|error| StartFailure::setting("policy", error.to_string()))?;
    let (trust, next_leaf) = match own_seat(parts, &trust) {
        // A later roster, which was not read yet, may name this verifier.
        Err(StartFailure::NotAVerifier(_) | StartFailure::WrongKey | StartFailure::WrongWitnessKey) => {
            newcomer::catch_up(parts, trust, next_leaf).await?
        }
        _ => (trust, next_leaf),
    };
    let (terms, seat) = own_seat(parts, &trust)?;
    let organism = terms.scope().organism_id;
    let identifier = seat.identifier;
    let vault = open_vault(parts, organism, &seat).await?;
    let store = parts.store.clone();
    let share_vault = Arc::clone(&vault);
    let reading = world::blocking(move || {
        ballot_history::save_grants(&store, &genesis.grants)?;
        ballot_history::save_subjects(&store, &genesis.subjects)?;
        let stored = store::stored(&store, &share_vault, organism, identifier)?;
        let shares = store::shares(&store, &share_vault, organism, identifier)?;
        let witness_record = store::witnessed(&store)?;
        Ok::<_, StorageError>((stored, shares, witness_record))
    });
    let (stored, shares, witness_record) = reading.await?;
    let share_epoch = stored.share_epoch;
    // Start without a key share, because a share is activated later. The effects store the number of this boot.
    let (verifier, effects) = Verifier::start(terms.clone(), seat.clone(), None, &stored)?;
    let writer = BallotWriter::new(parts.store.clone(), Arc::clone(&vault));
    driver::run_effects(&writer, effects, None).await?;
    Ok(LoadedState { vault, trust, next_leaf, terms, seat, verifier, shares, share_epoch, witness_record })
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
        world::blocking(move || store::vault(&store, &passphrase, cost, (organism, &verifier), rng).map(Arc::new));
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

/// Finds this verifier's seat in the roster in force. Its name and both keys must match the certificate and key files.
fn own_seat<S>(parts: &VerifierParts<S>, trust: &Trust) -> Result<(Terms, OwnSeat), StartFailure> {
    let identity = parts.credentials.identity();
    let terms = Terms::in_force(trust.in_force())?;
    let is_own_name = |it: &VerifierId| identity.role == Role::Verifier && it.as_str() == identity.name;
    if !terms.roster().verifiers.iter().any(|it| is_own_name(&it.verifier_id)) {
        return Err(StartFailure::NotAVerifier(identity.short()));
    }
    let seat = OwnSeat::find(&terms, parts.vote_key.clone()).filter(|it| is_own_name(&it.verifier_id));
    let seat = seat.ok_or(StartFailure::WrongKey)?;
    let witness_key = parts.witness_key.public_key();
    let mut seats = terms.roster().verifiers.iter();
    if !seats.any(|it| is_own_name(&it.verifier_id) && it.witness_key == witness_key) {
        return Err(StartFailure::WrongWitnessKey);
    }
    Ok((terms, seat))
}

/// The parts of the running verifier.
struct Assembled<S> {
    context: Arc<ServiceContext<S>>,
    activation: Arc<Activation<S>>,
    nodes: Nodes,
    follower: Follower,
    peers: Vec<Peer>,
    sentinel: Option<Link>,
    /// Whether this verifier starts the key ceremonies. The one with identifier 1 does.
    leads_ceremony: bool,
    rng: ChaCha20Rng,
}

/// Returns the head of the journal that the root named when it last replaced lost parties. A new witness cosigns only a
/// journal that extends this *kept head*. Returns `None` if there was no replacement, or if a later recovery may have
/// lost that head.
fn kept_head(trust: &Trust) -> Option<JournalHead> {
    let replacement = trust.in_force().roster.replacement()?;
    // Every roster before a recovery has a number of at most `last_number`.
    let is_of_this_history =
        trust.history_start().is_none_or(|it| it.recovery.last_number < replacement.roster_epoch.0);
    is_of_this_history.then_some(replacement.kept)
}

fn witness_parts<S: Store>(
    parts: &VerifierParts<S>,
    current_trust: CurrentTrust,
    verifier_id: &VerifierId,
    (metrics, alarm): (&VerifierMetrics, &Alarm),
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
    (verifier, vault): (Verifier, &Arc<Vault>),
    policy: CurrentTrust,
    verifier_id: &VerifierId,
    (metrics, alarm): (&VerifierMetrics, &Alarm),
) -> SignerParts<S> {
    SignerParts {
        store: parts.store.clone(),
        vault: Arc::clone(vault),
        verifier,
        rng: world::fork(&mut parts.rng),
        policy,
        panel: parts.panel.clone(),
        verifier_id: verifier_id.clone(),
        alarm: alarm.clone(),
        metrics: metrics.clone(),
    }
}

fn ceremony_runner<S: Store>(
    parts: &mut VerifierParts<S>,
    vault: &Arc<Vault>,
    (terms, seat): (&Terms, &OwnSeat),
    (boot, shares): (BootRecord, &[InactiveShare]),
    alarm: &Alarm,
) -> Arc<CeremonyRunner<S>> {
    Arc::new(CeremonyRunner::new(
        (parts.store.clone(), Arc::clone(vault)),
        terms.clone(),
        seat.clone(),
        boot,
        alarm.clone(),
        shares,
        world::fork(&mut parts.rng),
    ))
}

impl<S: Store> Assembled<S> {
    fn new(
        parts: &mut VerifierParts<S>,
        claim: Signed<BootClaim>,
        loaded: LoadedState,
    ) -> Result<Assembled<S>, StartFailure> {
        let terms = &loaded.terms;
        let seat = &loaded.seat;
        let vault = loaded.vault;
        let dialer = Dialer::new(parts.credentials.clone());
        let current_trust = CurrentTrust::new(loaded.trust.policy().clone());
        let sentinel = sentinel(&dialer, terms, parts.sentinel.as_deref())?;
        let kept_head = kept_head(&loaded.trust);
        let follower = Follower::new(&dialer, &parts.nodes, loaded.trust, loaded.next_leaf)?;
        let nodes = follower.nodes().clone();
        warn_of_unknown_peers(&parts.peers, terms, &seat.verifier_id);
        let peers = peers::peers(&dialer, terms, &seat.verifier_id, &parts.peers)?;
        let alarm = Alarm::new("verifier");
        let boot = loaded.verifier.boot_record(loaded.share_epoch);
        let ceremony_runner = ceremony_runner(parts, &vault, (terms, seat), (boot, &loaded.shares), &alarm);
        let boots = Boots::new(parts.store.clone(), terms.clone(), claim, alarm.clone());
        let boots = Arc::new(boots);
        let metrics = VerifierMetrics::new(&parts.metrics, parts.panel.names());
        let reporting = (&metrics, &alarm);
        let witness = witness_parts(parts, current_trust.clone(), &seat.verifier_id, reporting);
        let witness = Arc::new(StoredWitness::resume(witness, loaded.witness_record.as_ref(), kept_head)?);
        let signer = signer_parts(parts, (loaded.verifier, &vault), current_trust, &seat.verifier_id, reporting);
        let signer = Arc::new(Signer::new(signer));
        let boot_counter = BootCounter::new(&boots, &signer, &nodes);
        let activation = Arc::new(Activation {
            store: parts.store.clone(),
            vault,
            terms: terms.clone(),
            seat: seat.clone(),
            signer: Arc::clone(&signer),
            ceremony_runner: Arc::clone(&ceremony_runner),
            boot_counter: Arc::new(boot_counter),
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
        Ok(Assembled {
            context,
            activation,
            nodes,
            follower,
            peers,
            sentinel,
            leads_ceremony: seat.identifier == 1,
            rng: world::fork(&mut parts.rng),
        })
    }

    /// Starts the background tasks. `has_key` tells whether the quorum has a key already.
    fn spawn_tasks(self, conditions: Conditions, has_key: bool, running: &mut Running) {
        let Assembled { context, activation, nodes, follower, peers, sentinel, leads_ceremony, rng } = self;
        let memory = OutboxMemory {
            store: activation.store.clone(),
            sentinel: activation.terms.roster().sentinel.key,
            signer: Arc::clone(&context.signer),
            alarm: activation.alarm.clone(),
        };
        let outbox_task = memory.keep(sentinel.clone(), conditions.outbox);
        let signing = (activation.terms.scope(), activation.seat.key.clone());
        let witness_task = Arc::clone(&context.witness).watch(sentinel, signing, conditions.witness);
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
        running.spawn(Arc::clone(&activation.boot_counter).count(conditions.boot));
        for peer in &peers {
            running.spawn(ceremony::deliver_messages(Arc::clone(&ceremony_runner), peer.clone()));
        }
        if leads_ceremony {
            let shared_activation = Arc::clone(&activation);
            let boots = Arc::clone(&context.boots);
            let may_begin =
                move || shared_activation.journal_has_no_key.load(Ordering::Acquire) && boots.all_confirmed();
            let ceremony_task = ceremony::lead(Arc::clone(&ceremony_runner), nodes.clone(), may_begin);
            running.spawn(ceremony_task);
        } else if let Some(leader) = peers.iter().find(|it| it.identifier == 1) {
            running.spawn(ceremony::confirm(ceremony_runner, leader.clone()));
        }
        if has_key {
            conditions.key.met();
        }
        running.spawn(activation.follow(follower, rng, conditions.key));
    }
}

/// The link to the sentinel of the roster in force, if its address is configured.
fn sentinel(dialer: &Dialer, terms: &Terms, address: Option<&str>) -> Result<Option<Link>, TransportError> {
    let Some(address) = address else {
        tracing::warn!(
            "`sentinel` is not set: this verifier cannot report two histories or a lost outbox to the sentinel"
        );
        return Ok(None);
    };
    let name = terms.roster().sentinel.name.as_str();
    let peer = PeerIdentity::new(dialer.identity().organism, Role::Sentinel, name)
        .map_err(|_| TransportError::NotAnAddress(address.to_owned()))?;
    dialer.channel(address, &peer).map(Some)
}

/// Warns of configured addresses whose names are not in the roster. This is not an error, because a verifier may join
/// later or may have left. But the name could also be mistyped, so it deserves a warning.
fn warn_of_unknown_peers(addresses: &BTreeMap<String, String>, terms: &Terms, own: &VerifierId) {
    let is_peer = |name: &String| {
        let mut all = terms.roster().verifiers.iter();
        all.any(|it| it.verifier_id != *own && it.verifier_id.as_str() == name)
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
        generation: loaded.verifier.generation(),
        boot,
        key_epoch: loaded.share_epoch,
    };
    seal_when_able(loaded.terms.scope(), &loaded.seat.key, claim)
        .await
        .open()
        .expect("an envelope that was just signed must be valid")
}
