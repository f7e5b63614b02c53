//! The TLS keys, expiries and addresses of the parties and subjects that the journal has admitted, as far as this
//! process has learned of them.
//!
//! ```text
//!   proven roster, admitted subjects ─▶ Directory ─┬▶ handshake: is this key admitted for this name?
//!                                                  └▶ address of a node or verifier, unless the configuration has one
//! ```
//!
//! An address is only a hint: the key decides who has answered. The directory verifies nothing, so its callers must
//! pass in only rosters and subjects that they have verified.
//!
//! When the root replaces a party, the configuration files still hold the old pin and address. So after the first
//! replacement, a party with an admission may use only the admitted key, and a link also tries the admitted address.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use redlatch_types::in_force::AdmittedSubject;
use redlatch_types::records::{Replacement, Roster, TlsAdmission};
use redlatch_types::{Canonical, SubjectId};
use tokio::sync::Notify;

use super::{Tls, TransportError};
use crate::certificate::ProcessCertificate;
use crate::file;
use crate::identity::{PeerIdentity, Role};

/// The kinds of listener for which an admission gives an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerKind {
    /// A node, for all callers except nodes.
    Node,
    /// A node, for the other nodes.
    Peer,
    /// A verifier.
    Verifier,
}

/// The known admissions.
#[derive(Debug, Default)]
pub struct Directory {
    known: RwLock<KnownAdmissions>,
    /// Signals that a handshake has refused a peer that claims to be a node.
    unknown_node: Notify,
    /// Wakes the open connections after each change, so that they check whether their peer has been replaced.
    changed: Notify,
}

#[derive(Debug, Default)]
struct KnownAdmissions {
    roster: Option<Arc<Roster>>,
    /// The latest replacement in that roster.
    replacement: Option<Replacement>,
    subjects: BTreeMap<String, AdmittedSubject>,
    /// Whether a gate, runner or brain that has an admission may use only the admitted key.
    pins_services: bool,
}

impl KnownAdmissions {
    /// The admissions of all seats of a role, by name.
    fn seats(&self, role: Role) -> impl Iterator<Item = (&str, &TlsAdmission)> {
        let roster = self.roster.iter();
        let nodes = roster.clone().flat_map(|it| &it.nodes);
        let nodes = nodes.map(|node| (Role::Node, node.name.as_str(), node.admission.as_deref()));
        let verifiers = roster.clone().flat_map(|it| &it.verifiers);
        let verifiers =
            verifiers.map(|verifier| (Role::Verifier, verifier.verifier_id.as_str(), verifier.admission.as_deref()));
        // The admissions of sentinel and actuator are in the replacement, so they exist only after one.
        let sentinel_and_actuator = roster.zip(&self.replacement).flat_map(|(roster, replacement)| {
            [
                (Role::Sentinel, roster.sentinel.name.as_str(), replacement.sentinel.as_ref()),
                (Role::Actuator, roster.actuator.name.as_str(), replacement.actuator.as_ref()),
            ]
        });
        let seats =
            nodes.chain(verifiers).chain(sentinel_and_actuator).filter(move |(seat_role, ..)| *seat_role == role);
        seats.filter_map(|(_, name, admission)| Some((name, admission?)))
    }

    fn seat(&self, peer: &PeerIdentity) -> Option<&TlsAdmission> {
        self.seats(peer.role).find(|(name, _)| *name == peer.name).map(|(_, admission)| admission)
    }

    /// Whether the root has given this peer's seat to an admitted party with another name.
    fn has_lost_seat(&self, peer: &PeerIdentity) -> bool {
        if matches!(peer.role, Role::Sentinel | Role::Actuator) {
            return self.seats(peer.role).any(|(name, _)| name != peer.name);
        }
        let parties = self.replacement.iter().flat_map(|it| &it.parties);
        let changed_names = BTreeSet::from_iter(parties.map(|it| it.name.as_str()));
        // The replacement lists this peer, the roster has no seat for it, and another listed party of its role is
        // admitted.
        changed_names.contains(peer.name.as_str())
            && self.roster.as_ref().is_some_and(|it| !it.has_seat(&peer.name))
            && self.seats(peer.role).any(|(name, _)| changed_names.contains(name))
    }
}

impl Directory {
    /// The directory at the start of a process. A party that has joined later begins with the roster of its admission.
    pub(super) fn load(config: &Tls) -> Result<Directory, TransportError> {
        let directory = Directory::default();
        let path = &config.roster;
        if !path.as_os_str().is_empty() {
            let what = "roster";
            let bytes = file::read_file(path).map_err(|source| TransportError::File { what, source })?;
            let roster = Roster::from_canonical(&bytes);
            directory.learn_roster(&roster.map_err(|_| TransportError::NotARoster { path: path.clone() })?);
        }
        Ok(directory)
    }

    /// Adopts the admissions of a roster, if that roster is newer than the known one. Forgets the parties that have
    /// left.
    pub fn learn_roster(&self, roster: &Roster) {
        let mut known = self.write();
        if known.roster.as_ref().is_none_or(|current| current.roster_epoch < roster.roster_epoch) {
            known.roster = Some(Arc::new(roster.clone()));
            known.replacement = roster.replacement();
            drop(known);
            self.changed.notify_waiters();
        }
    }

    /// Replaces the admitted subjects.
    pub fn learn_subjects<'a>(&self, subjects: impl Iterator<Item = (&'a SubjectId, AdmittedSubject)>) {
        let subjects = subjects.map(|(id, it)| (id.to_string(), it)).collect();
        self.write().subjects = subjects;
        self.changed.notify_waiters();
    }

    /// Accepts only the admitted key of an admitted gate, runner or brain from now on.
    pub fn pin_services(&self) {
        self.write().pins_services = true;
        self.changed.notify_waiters();
    }

    /// Whether the journal has replaced the key of this certificate with another key. A replaced key is refused even if
    /// the configuration pins it, or the certificate authority has signed it.
    pub fn is_replaced(&self, certificate: &ProcessCertificate) -> bool {
        let known = self.read();
        let peer = &certificate.identity;
        if matches!(peer.role, Role::Gate | Role::Runner | Role::Brain) {
            return known.pins_services && known.subjects.get(&peer.name).is_some_and(|it| it.pin != certificate.spki);
        }
        known.replacement.is_some()
            && (known.seat(peer).is_some_and(|it| it.pin() != certificate.spki) || known.has_lost_seat(peer))
    }

    /// Waits until [`Directory::is_replaced`] holds.
    pub async fn until_replaced(&self, certificate: &ProcessCertificate) {
        loop {
            // Subscribe first, so that a change during the check is not missed.
            let changed = self.changed.notified();
            if self.is_replaced(certificate) {
                return;
            }
            changed.await;
        }
    }

    /// The admitted address at which `peer` serves a caller of this role. `None` before the first replacement.
    pub fn address_after_replacement(&self, caller: Role, peer: &PeerIdentity) -> Option<String> {
        let known = self.read();
        let admission = known.seat(peer).filter(|_| known.replacement.is_some())?;
        let address = match (caller, peer.role) {
            (Role::Node, Role::Node) | (Role::Sentinel, Role::Actuator) => &admission.peer_address,
            _ => &admission.address,
        };
        Some(address.to_string()).filter(|it| super::check_address(it).is_ok())
    }

    /// The latest known roster.
    pub fn roster(&self) -> Option<Arc<Roster>> {
        self.read().roster.clone()
    }

    /// `host:port` of each listener of this kind, by name. A configured address overrides an admitted one.
    pub fn addresses(&self, kind: ListenerKind, configured: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let role = match kind {
            ListenerKind::Node | ListenerKind::Peer => Role::Node,
            ListenerKind::Verifier => Role::Verifier,
        };
        let known = self.read();
        let admitted = known.seats(role).map(|(name, admission)| match kind {
            ListenerKind::Peer => (name.to_owned(), admission.peer_address.to_string()),
            ListenerKind::Node | ListenerKind::Verifier => (name.to_owned(), admission.address.to_string()),
        });
        // One malformed address must not keep a process from calling the other parties.
        let usable = admitted.filter(|(_, address)| super::check_address(address).is_ok());
        usable.chain(configured.clone()).collect()
    }

    /// Whether an admission matches the certificate's key, role and name, and lasts at least as long as the
    /// certificate.
    pub fn admits(&self, certificate: &ProcessCertificate) -> bool {
        self.admitted_until(certificate).is_some_and(|end| certificate.validity().expires_at_ms <= end)
    }

    /// Returns when the admission that matches the certificate's key, role and name expires. `None` if none matches.
    pub fn admitted_until(&self, certificate: &ProcessCertificate) -> Option<u64> {
        let role = certificate.identity.role;
        let name = certificate.identity.name.as_str();
        let known = self.read();
        let subject = known.subjects.get(name).filter(|it| Role::of_subject(it.kind) == role);
        let seat = known.seat(&certificate.identity);
        let subject = subject.map(|subject| (subject.pin, subject.expires_at));
        let admitted = subject.or(seat.map(|seat| (seat.pin(), seat.expires_at)));
        admitted.and_then(|(pin, expires_at)| (pin == certificate.spki).then_some(expires_at))
    }

    /// Records that a handshake has refused a peer that calls itself a node.
    pub fn note_unknown_node(&self) {
        self.unknown_node.notify_one();
    }

    /// Waits until a handshake refuses a peer that calls itself a node. This process may have missed the roster that
    /// admits the peer, so the caller then fetches newer rosters.
    pub async fn unknown_node_called(&self) {
        self.unknown_node.notified().await;
    }

    fn read(&self) -> RwLockReadGuard<'_, KnownAdmissions> {
        // The values are replaced as a whole, so they stay usable after a panic elsewhere.
        self.known.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, KnownAdmissions> {
        self.known.write().unwrap_or_else(PoisonError::into_inner)
    }
}
