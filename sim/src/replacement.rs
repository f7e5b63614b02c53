//! The replacement of a lost verifier, sentinel or actuator by an act of the root.
//!
//! The first half of this file builds such acts for the scenarios. The second half collects what the journal's leaves
//! say about them, for the invariants.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_journal::State;
use redlatch_types::event::Event;
use redlatch_types::records::{JournalTreeHead, RootAct, Roster, Text};
use redlatch_types::{Digest, Envelope, OutboxEpoch, PublicKey, SigningKey};

use crate::organism::{ACTUATOR, Organism, SENTINEL};
use crate::party_faults::Party;

/// The server of a party. Each server has its own keys, and keeps the party's name and address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Server {
    /// The party.
    pub party: Party,
    /// Numbers the party's servers. The server from the founding has the number 0.
    pub number: u64,
}

impl Server {
    /// The key with which the party signs records.
    pub fn key(self, organism: &Organism) -> SigningKey {
        organism.party_key(&self.key_name())
    }

    /// The key with which a verifier cosigns heads.
    pub fn witness_key(self, organism: &Organism) -> SigningKey {
        organism.party_key(&format!("{} witness", self.key_name()))
    }

    fn key_name(self) -> String {
        match self.number {
            0 => self.party.to_owned(),
            number => format!("{} {number}", self.party),
        }
    }
}

impl Organism {
    /// The act that puts these servers into the roster of a running journal. `None` before the genesis.
    pub fn replacing_act(&self, state: &State, servers: &[Server]) -> Option<RootAct> {
        let governance = state.authority.governance.as_ref()?;
        let mut act = RootAct {
            number: governance.root_acts + 1,
            previous_kernel_digest: governance.kernel.digest(),
            kernel: governance.kernel.clone(),
            roster: Roster { roster_epoch: governance.roster.roster_epoch.next(), ..governance.roster.clone() },
            old_outbox_root: None,
            reason: Text::lossy("servers are lost"),
            persons: None,
            added_builds: Vec::new(),
            added_policies: Vec::new(),
            recovery: None,
        };
        self.seat_servers(&mut act, state.size_and_root(), servers);
        Some(act)
    }

    /// Puts the keys of these servers into an act's roster and kernel, and lists the old keys. `kept` is the last
    /// tree head that the act keeps. The new servers get no admissions, because the simulated world has no TLS.
    pub(crate) fn seat_servers(&self, act: &mut RootAct, kept: JournalTreeHead, servers: &[Server]) {
        let before = act.roster.clone();
        for server in servers {
            let key = server.key(self).public_key();
            if server.party == SENTINEL {
                act.roster.sentinel.key = key;
                act.old_outbox_root = Some(Digest::ZERO);
                if let Some(recovery) = &mut act.recovery {
                    recovery.outbox_epoch = OutboxEpoch(0);
                    recovery.outbox_root = Digest::ZERO;
                }
            } else if server.party == ACTUATOR {
                act.roster.actuator.key = key;
            }
            for seat in act.roster.verifiers.iter_mut().filter(|verifier| verifier.verifier_id.as_str() == server.party)
            {
                seat.vote_key = key;
                seat.witness_key = server.witness_key(self).public_key();
            }
        }
        act.kernel.sentinel_identity_binary_policy_digest = act.roster.sentinel.pin_digest();
        act.kernel.safety_actuator_identity_binary_policy_digest = act.roster.actuator.pin_digest();
        act.record_replacement(&before, kept, None, None);
    }
}

/// What an act of the root has replaced. It follows from the rosters, and not from the act's own list.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replaced {
    /// The keys that were in the previous roster, and are not in the act's roster.
    pub(crate) old_keys: BTreeSet<PublicKey>,
    /// The old keys that the act lists.
    pub(crate) stated_keys: BTreeSet<PublicKey>,
    /// Whether the act replaces a verifier.
    pub(crate) has_verifier: bool,
    /// Whether the act replaces the sentinel.
    pub(crate) has_sentinel: bool,
}

/// What the leaves say about the keys of verifiers, sentinel and actuator, by position.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replacements {
    pub(crate) acts: BTreeMap<u64, Replaced>,
    /// Pairs of a leaf's position and a key that has signed a record in that leaf.
    pub(crate) signers: BTreeSet<(u64, PublicKey)>,
    /// The positions at which a new key of the quorum was activated.
    pub(crate) ceremonies: BTreeSet<u64>,
    /// The last roster.
    pub(crate) roster: Option<Roster>,
}

impl Replacements {
    pub(crate) fn take(&mut self, position: u64, event: &Event) {
        self.signers.extend(signed_records(event).into_iter().map(|it| (position, it.key)));
        match event {
            Event::Bootstrapped { genesis, .. } => self.roster = Some(genesis.roster.clone()),
            Event::QuorumKeyActivated { .. } => _ = self.ceremonies.insert(position),
            Event::RootActed { act, .. } => {
                self.acts.extend(self.roster.as_ref().map(|it| (position, replaced(it, act))))
            }
            _ => {}
        }
        if let Some(roster) = event.roster() {
            self.roster = Some(roster.clone());
        }
    }
}

fn replaced(before: &Roster, act: &RootAct) -> Replaced {
    let keys = |roster: &Roster| -> BTreeSet<PublicKey> {
        let verifiers = roster.verifiers.iter().flat_map(|verifier| [verifier.vote_key, verifier.witness_key]);
        verifiers.chain([roster.sentinel.key, roster.actuator.key]).collect()
    };
    let old_keys = &keys(before) - &keys(&act.roster);
    Replaced {
        stated_keys: act.replacement().into_iter().flat_map(|it| it.parties).flat_map(|it| it.old_keys).collect(),
        has_verifier: before.verifiers.iter().any(|it| old_keys.contains(&it.vote_key)),
        has_sentinel: old_keys.contains(&before.sentinel.key),
        old_keys,
    }
}

/// The records in an event that a verifier, the sentinel or the actuator has signed.
fn signed_records(event: &Event) -> Vec<&Envelope> {
    match event {
        Event::Authorized { authorization } => authorization.votes().iter().chain([&authorization.green]).collect(),
        Event::QuorumKeyActivated { confirmations, .. } => confirmations.iter().collect(),
        Event::StopPathProven { pulse, confirmation: heard, .. } => vec![pulse, heard],
        Event::RedLatched { envelope: record, .. }
        | Event::SafetyPrepared { envelope: record, .. }
        | Event::OutboxAcknowledged { envelope: record, .. }
        | Event::BootCounted { envelope: record, .. } => vec![record],
        _ => Vec::new(),
    }
}
