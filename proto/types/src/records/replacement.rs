//! What an act of the root states when it replaces lost parties: their old and new keys, and the last tree head that
//! the root knew.
//!
//! Every later roster keeps the statement, until the next replacement overwrites it.

use std::collections::BTreeMap;
use std::fmt;

use minicbor::{Decode, Encode};

use super::admission::TlsAdmission;
use super::base::words;
use super::root::{JournalTreeHead, RootAct};
use super::roster::{PinnedParty, Roster};
use crate::bytes::{Digest, PublicKey};
use crate::ids::{Name, RosterEpoch};
use crate::stored::ReplacementStatement;

words! {
    /// The role of a party in the roster.
    PartyRole {
        /// A node.
        1 Node "node",
        /// A verifier.
        2 Verifier "verifier",
        /// The sentinel.
        3 Sentinel "sentinel",
        /// The actuator.
        4 Actuator "actuator",
    }
}

/// The root's statement about the parties that one act replaces.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Replacement {
    /// The roster that the act has put into force.
    #[n(0)]
    pub roster_epoch: RosterEpoch,
    /// The last tree head that the root knew. New witnesses cosign only a journal that extends it.
    #[n(1)]
    pub kept: JournalTreeHead,
    /// Each party whose keys change, ascending by role and name.
    #[n(2)]
    pub parties: Vec<ReplacedParty>,
    /// TLS key and address of the sentinel, if this act or an earlier one has replaced it.
    #[n(3)]
    pub sentinel: Option<TlsAdmission>,
    /// The same for the actuator. `address` is its HOLD line, and `peer_address` its RED line.
    #[n(4)]
    pub actuator: Option<TlsAdmission>,
}

/// The signing keys of one name, before and after an act of the root.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ReplacedParty {
    /// The party's role.
    #[n(0)]
    pub role: PartyRole,
    /// The party's name.
    #[n(1)]
    pub name: Name,
    /// The keys before the act. They stay valid only for leaves before the act. Empty if the name is new.
    #[n(2)]
    pub old_keys: Vec<PublicKey>,
    /// The keys after the act. Empty if the name leaves the roster.
    #[n(3)]
    pub new_keys: Vec<PublicKey>,
}

impl PinnedParty {
    /// Makes `policy` the party's only allowed policy.
    pub fn pin_policy(&mut self, policy: Digest) {
        self.policy_digest = policy;
        self.added_policies.clear();
    }
}

impl Roster {
    /// The statement of the latest act that has replaced parties. `None` if the roster stores no readable statement.
    pub fn replacement(&self) -> Option<Replacement> {
        self.actuator.replacement.read()
    }

    /// Stores a statement in place of the previous one.
    pub fn set_replacement(&mut self, replacement: &Replacement) {
        self.actuator.replacement = ReplacementStatement::new(replacement);
    }

    /// TLS key and address of the sentinel. `None` if only the configurations have them.
    pub fn sentinel_admission(&self) -> Option<TlsAdmission> {
        self.replacement()?.sentinel
    }

    /// TLS key and addresses of the actuator. `None` if only the configurations have them.
    pub fn actuator_admission(&self) -> Option<TlsAdmission> {
        self.replacement()?.actuator
    }

    /// The parties that have other keys than in `before`, ascending by role and name.
    pub fn replaced_since(&self, before: &Roster) -> Vec<ReplacedParty> {
        // For each party, its keys in `before` (side 0) and in this roster (side 1).
        let mut keys: BTreeMap<(PartyRole, &Name), [Vec<PublicKey>; 2]> = BTreeMap::new();
        for (side, roster) in [before, self].into_iter().enumerate() {
            for node in &roster.nodes {
                keys.entry((PartyRole::Node, &node.name)).or_default()[side] =
                    vec![node.log_key, node.cosigner_key, node.record_key];
            }
            for verifier in &roster.verifiers {
                keys.entry((PartyRole::Verifier, &verifier.verifier_id.0)).or_default()[side] =
                    vec![verifier.vote_key, verifier.witness_key];
            }
            for (role, party) in [(PartyRole::Sentinel, &roster.sentinel), (PartyRole::Actuator, &roster.actuator)] {
                keys.entry((role, &party.name)).or_default()[side] = vec![party.key];
            }
        }
        keys.into_iter()
            .map(|((role, name), [old_keys, new_keys])| ReplacedParty { role, name: name.clone(), old_keys, new_keys })
            .filter(|party| party.old_keys != party.new_keys)
            .collect()
    }
}

impl RootAct {
    /// The statement of this act. `None` if its roster only keeps an earlier one.
    pub fn replacement(&self) -> Option<Replacement> {
        self.roster.replacement().filter(|replacement| replacement.roster_epoch == self.roster.roster_epoch)
    }

    /// Stores the statement in the act's roster, unless the act changes neither a party's keys nor the admission of the
    /// sentinel or actuator. Call this once the act's roster is complete. `before` is the roster at `kept`.
    /// `sentinel` and `actuator` are the new admissions of these parties, and `None` keeps the previous admission.
    pub fn record_replacement(
        &mut self,
        before: &Roster,
        kept: JournalTreeHead,
        sentinel: Option<TlsAdmission>,
        actuator: Option<TlsAdmission>,
    ) {
        let roster = &mut self.roster;
        let parties = roster.replaced_since(before);
        let keeps_admissions = sentinel.is_none() && actuator.is_none() && roster.replacement() == before.replacement();
        if parties.is_empty() && keeps_admissions {
            return;
        }
        let replacement = Replacement {
            roster_epoch: roster.roster_epoch,
            kept,
            parties,
            sentinel: sentinel.or_else(|| roster.sentinel_admission()),
            actuator: actuator.or_else(|| roster.actuator_admission()),
        };
        roster.set_replacement(&replacement);
    }
}
