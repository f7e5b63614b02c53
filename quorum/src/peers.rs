//! Connects to the three other verifiers, and exchanges boot claims with them.
//!
//! ```text
//!   claim (signed number of this boot) ─▶ each peer ─▶ the latest claim of this verifier that the peer remembers
//!       two peers remember no later boot ─▶ this boot may vote        any peer remembers a later boot ─▶ stop
//! ```
//!
//! A rolled back or copied disk has forgotten votes and nonces, but peers remember the later boots. Once a peer proves
//! a later boot, the proof is stored, and no process starts from the store again. A peer cannot stop a healthy
//! verifier: it must show a claim that this verifier's own key has signed. The journal remembers boots too: see
//! [`crate::boot_registrar`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_ballot::BallotRules;
use redlatch_base::key_value::Store;
use redlatch_base::transport::{Dialer, ListenerKind, TransportError};
use redlatch_base::world;
use redlatch_base::{PeerIdentity, Role, client_type};
use redlatch_proto::v1;
use redlatch_proto::v1::verifier_client::VerifierClient;
use redlatch_service::diagnostics::Condition;
use redlatch_types::records::{BootClaim, RosterVerifier};
use redlatch_types::{Canonical, Envelope, Refusal, Signed, VerifierId};

use crate::alarm::{Alarm, FatalCause};
use crate::signer::Signer;
use crate::store::{self, StorageError};

/// How long a peer may take to answer.
pub(crate) const CALL_DEADLINE: Duration = Duration::from_secs(5);
/// Pause before peers are asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// How many peers must confirm a boot. A decision needs two other verifiers anyway.
const CONFIRMATIONS: usize = 2;

type Client = client_type!(VerifierClient);

/// A connection to another verifier.
#[derive(Clone)]
pub(crate) struct Peer {
    pub(crate) verifier_id: VerifierId,
    pub(crate) identifier: u16,
    client: Client,
}

impl Peer {
    fn new(dialer: &Dialer, verifier: &RosterVerifier, address: &str) -> Result<Peer, TransportError> {
        let refuse = |_| TransportError::NotAnAddress(address.to_owned());
        let organism = dialer.identity().organism;
        let name = verifier.verifier_id.to_string();
        let peer = PeerIdentity::new(organism, Role::Verifier, name).map_err(refuse)?;
        let link = dialer.channel(address, &peer)?;
        let client = VerifierClient::with_interceptor(link.channel(), link.interceptor());
        Ok(Peer { verifier_id: verifier.verifier_id.clone(), identifier: verifier.identifier, client })
    }

    /// Sends a ceremony message. Returns whether the peer has accepted or refused it, or `None` if the peer did not
    /// answer.
    pub(crate) async fn ceremony(&self, message: v1::ceremony_request::Message) -> Option<Result<(), Refusal>> {
        let request = v1::CeremonyRequest { message: Some(message) };
        let mut client = self.client.clone();
        let call = world::timeout(CALL_DEADLINE, client.ceremony(request)).await;
        let answer = call.ok()?.ok()?.into_inner();
        Some(match answer.refusal {
            None => Ok(()),
            // A newer version can send a code that is unknown here. Treat it as a refusal too.
            Some(code) => Err(code.parse().unwrap_or(Refusal::NotSupported)),
        })
    }

    /// Sends this verifier's claim. Returns the latest claim of this verifier that the peer remembers, or `None` if the
    /// call fails.
    async fn boot(&self, claim: Vec<u8>) -> Option<Vec<u8>> {
        let mut client = self.client.clone();
        let request = v1::BootRequest { claim };
        let call = world::timeout(CALL_DEADLINE, client.boot(request)).await;
        Some(call.ok()?.ok()?.into_inner().remembered)
    }
}

/// Creates a connection to each peer that has an address.
pub(crate) fn peers(
    dialer: &Dialer,
    rules: &BallotRules,
    own: &VerifierId,
    addresses: &BTreeMap<String, String>,
) -> Result<Vec<Peer>, TransportError> {
    dialer.directory().learn_roster(rules.roster());
    let addresses = dialer.directory().addresses(ListenerKind::Verifier, addresses);
    let others = rules.roster().verifiers.iter();
    others
        .filter(|it| it.verifier_id != *own)
        .filter_map(|verifier| Some((verifier, addresses.get(verifier.verifier_id.as_str())?)))
        .map(|(it, address)| Peer::new(dialer, it, address))
        .collect()
}

/// The boot of this verifier, and the boots of its peers.
pub(crate) struct BootClaims<S> {
    store: S,
    rules: BallotRules,
    own: Signed<BootClaim>,
    alarm: Alarm,
    /// Peers that remember no later boot of this verifier.
    confirmed: Mutex<BTreeSet<VerifierId>>,
}

impl<S: Store> BootClaims<S> {
    pub(crate) fn new(store: S, rules: BallotRules, own: Signed<BootClaim>, alarm: Alarm) -> BootClaims<S> {
        BootClaims { store, rules, own, alarm, confirmed: Mutex::new(BTreeSet::new()) }
    }

    /// Handles a peer's claim: its signed statement that it runs this boot. Returns the latest claim of that peer.
    pub(crate) async fn receive(&self, claim: &[u8]) -> Result<v1::BootResponse, Refusal> {
        let claim = Envelope::from_canonical(claim).map_err(|_| Refusal::NotCanonical)?;
        let claim = self.open(&claim).ok_or(Refusal::Unauthorized)?;
        if claim.record().verifier_id == self.own.record().verifier_id {
            return Err(Refusal::Unauthorized);
        }
        let store = self.store.clone();
        let latest = world::blocking(move || store::remember_boot(&store, &claim)).await;
        let remembered = latest.map_err(|error: StorageError| {
            self.alarm.raise(FatalCause::Storage(error.to_string()));
            Refusal::NotSupported
        })?;
        Ok(v1::BootResponse { remembered: remembered.to_canonical() })
    }

    /// The claim of this boot.
    pub(crate) fn own(&self) -> &Signed<BootClaim> {
        &self.own
    }

    /// Opens a claim if the verifier that it names has signed it.
    fn open(&self, claim: &Envelope) -> Option<Signed<BootClaim>> {
        let signed = claim.open::<BootClaim>().ok()?;
        let verifier = self.rules.roster().verifier_by_vote_key(signed.key())?;
        let authentic = verifier.verifier_id == signed.record().verifier_id && *signed.scope() == self.rules.scope();
        authentic.then_some(signed)
    }

    /// Whether every peer has confirmed this boot. A key ceremony needs all four verifiers.
    pub(crate) fn all_confirmed(&self) -> bool {
        self.confirmed().len() + 1 == self.rules.roster().verifiers.len()
    }

    fn confirmed(&self) -> MutexGuard<'_, BTreeSet<VerifierId>> {
        self.confirmed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks the claim of this verifier that a peer remembers. Returns false if it is invalid or names a later boot.
    async fn confirm(&self, peer: &VerifierId, remembered: &[u8]) -> bool {
        let claim = Envelope::from_canonical(remembered).ok();
        let claim = claim.and_then(|claim| self.open(&claim)).filter(|claim| claim.key() == self.own.key());
        let Some(claim) = claim else {
            return false;
        };
        let theirs = claim.record();
        let evidence = claim.envelope();
        let is_latest = self.is_latest(peer.as_str(), theirs, evidence).await;
        if is_latest {
            self.confirmed().insert(peer.clone());
        }
        is_latest
    }

    /// Whether this boot is the latest one, given the boot `theirs` of this verifier that `who` (a peer or the journal)
    /// remembers. `evidence` is the signed claim of `theirs`.
    ///
    /// A later boot, or another boot with the same number, proves that the store was rolled back or copied. Then this
    /// process stops, and the store is never used again.
    pub(crate) async fn is_latest(&self, who: &str, theirs: &BootClaim, evidence: &Envelope) -> bool {
        let ours = self.own.record();
        let is_later =
            theirs.generation > ours.generation || (theirs.generation == ours.generation && theirs.boot != ours.boot);
        if is_later {
            // Store the proof before stopping. Each restart raises the boot number, so without the proof a later boot
            // could overtake the remembered number, and pass this check.
            let store = self.store.clone();
            let evidence = evidence.clone();
            let saved = world::blocking(move || store::save_rollback(&store, &evidence)).await;
            if let Err(error) = saved {
                tracing::error!(%error, "cannot store the proof that this store was rolled back");
            }
            self.alarm.raise(FatalCause::RolledBack {
                who: who.to_owned(),
                remembered: theirs.generation,
                boot_number: ours.generation,
            });
        }
        !is_later
    }
}

/// Sends the claim of this boot to every peer until all have confirmed it. Tells the signer as soon as `CONFIRMATIONS`
/// peers have confirmed it.
pub(crate) async fn announce_boot<S: Store>(
    boots: Arc<BootClaims<S>>,
    signer: Arc<Signer<S>>,
    peers: Vec<Peer>,
    condition: Condition,
) {
    let claim = boots.own.envelope().to_canonical();
    while !boots.all_confirmed() {
        for peer in &peers {
            if boots.confirmed().contains(&peer.verifier_id) {
                continue;
            }
            if let Some(remembered) = peer.boot(claim.clone()).await
                && !boots.confirm(&peer.verifier_id, &remembered).await
            {
                tracing::warn!(peer = %peer.verifier_id, "the peer does not confirm this boot");
            }
        }
        if boots.confirmed().len() >= CONFIRMATIONS {
            signer.set_boot_confirmed();
            condition.met();
        }
        world::sleep(RETRY_PAUSE).await;
    }
}
