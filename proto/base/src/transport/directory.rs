//! The admissions that this process knows: TLS keys and addresses that follow from the journal.
//!
//! ```text
//!   proven roster, admitted subjects ─▶ Directory ─┬▶ handshake: is this key admitted for this name?
//!                                                  └▶ address of a node or verifier, unless the configuration has one
//! ```
//!
//! An address is only a hint: the key decides who has answered. The caller proves what it passes in.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use redlatch_types::in_force::AdmittedV1;
use redlatch_types::records::{AdmissionV1, RosterV1};
use redlatch_types::{Canonical, SubjectId};
use tokio::sync::Notify;

use super::{Tls, TransportError};
use crate::certificate::Leaf;
use crate::file;
use crate::identity::Role;

/// A kind of listener whose address an admission has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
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
    known: RwLock<Known>,
    unknown_node: Notify,
}

#[derive(Debug, Default)]
struct Known {
    roster: Option<Arc<RosterV1>>,
    subjects: BTreeMap<String, AdmittedV1>,
}

impl Known {
    /// The admissions of all nodes, or of all verifiers, by name.
    fn seats(&self, role: Role) -> impl Iterator<Item = (&str, &AdmissionV1)> {
        let roster = self.roster.iter();
        let nodes = roster.clone().flat_map(|it| &it.nodes);
        let nodes = nodes.map(|it| (Role::Node, it.name.as_str(), &it.admission_optional));
        let verifiers = roster.flat_map(|it| &it.verifiers);
        let verifiers = verifiers.map(|it| (Role::Verifier, it.verifier_id.as_str(), &it.admission_optional));
        let seats = nodes.chain(verifiers).filter(move |(seat_role, ..)| *seat_role == role);
        seats.filter_map(|(_, name, admission)| Some((name, admission.as_deref()?)))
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
            let roster = RosterV1::from_canonical(&bytes);
            directory.learn_roster(&roster.map_err(|_| TransportError::NotARoster { path: path.clone() })?);
        }
        Ok(directory)
    }

    /// Takes the admissions of a roster, unless a later one is known. Forgets the parties that have left.
    pub fn learn_roster(&self, roster: &RosterV1) {
        let known = &mut self.write().roster;
        if known.as_ref().is_none_or(|it| it.roster_epoch < roster.roster_epoch) {
            *known = Some(Arc::new(roster.clone()));
        }
    }

    /// Replaces the admitted subjects.
    pub fn learn_subjects<'a>(&self, subjects: impl Iterator<Item = (&'a SubjectId, AdmittedV1)>) {
        let subjects = subjects.map(|(id, it)| (id.to_string(), it)).collect();
        self.write().subjects = subjects;
    }

    /// The latest known roster.
    pub fn roster(&self) -> Option<Arc<RosterV1>> {
        self.read().roster.clone()
    }

    /// `host:port` of each listener of this kind, by name. A configured address overrides an admitted one.
    pub fn addresses(&self, service: Service, configured: &BTreeMap<String, String>) -> BTreeMap<String, String> {
        let role = match service {
            Service::Node | Service::Peer => Role::Node,
            Service::Verifier => Role::Verifier,
        };
        let known = self.read();
        let admitted = known.seats(role).map(|(name, it)| match service {
            Service::Peer => (name.to_owned(), it.peer_address.to_string()),
            Service::Node | Service::Verifier => (name.to_owned(), it.address.to_string()),
        });
        // One malformed address must not keep a process from calling the other parties.
        let usable = admitted.filter(|(_, address)| super::check_address(address).is_ok());
        usable.chain(configured.clone()).collect()
    }

    /// Whether an admission binds the certificate's key, role and name, and lasts as long as the certificate.
    pub fn admits(&self, leaf: &Leaf) -> bool {
        self.admitted_until(leaf).is_some_and(|end| leaf.validity().expires_at_ms <= end)
    }

    /// The end of the admission that binds the certificate's key, role and name.
    pub fn admitted_until(&self, leaf: &Leaf) -> Option<u64> {
        let role = leaf.identity.role;
        let name = leaf.identity.name.as_str();
        let known = self.read();
        let subject = known.subjects.get(name).filter(|it| Role::of_subject(it.kind) == role);
        let seat = known.seats(role).find(|(seat_name, _)| *seat_name == name);
        let subject = subject.map(|it| (it.pin, it.expires_at));
        let admitted = subject.or(seat.map(|(_, it)| (it.pin(), it.expires_at)));
        admitted.and_then(|(pin, expires_at)| (pin == leaf.spki).then_some(expires_at))
    }

    /// Records that a handshake has refused a peer that calls itself a node.
    pub fn note_unknown_node(&self) {
        self.unknown_node.notify_one();
    }

    /// Waits for such a peer. This process may have missed the roster that admits it.
    pub async fn unknown_node_called(&self) {
        self.unknown_node.notified().await;
    }

    fn read(&self) -> RwLockReadGuard<'_, Known> {
        // The values are replaced as a whole, so they stay usable after a panic elsewhere.
        self.known.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Known> {
        self.known.write().unwrap_or_else(PoisonError::into_inner)
    }
}
