//! The governance in force: roster, safety kernel, constitution and keys. A process outside the
//! cluster rebuilds it from proven events of the journal.
//!
//! ```text
//!   genesis ─▶ GovernanceInForce ──RosterChanged · ConstitutionAmended · EpochPublished, each proven──▶ updated
//!                                ──RootActed, signed by the root in force──▶ next organism epoch
//! ```
//!
//! Each roster, constitution and act of the root names its predecessor: by an epoch, a digest, or
//! the number and the replaced kernel. If a process misses one of these events, it refuses the next
//! event of the same kind. It cannot notice in this way that the latest event is missing. For that
//! it must compare its state with what a majority of nodes reports.
//!
//! The epoch of the quorum's key only grows, and the key becomes void when its verifiers are replaced. A newer
//! autonomy epoch is accepted even if earlier events are missing, so that a stop never waits for them.
//!
//! After the nodes have lost the journal, the root signs a recovery, which begins a new history. It lists the earlier
//! acts that the restored journal lacks. All counters continue after its `last_number`, which no epoch has reached. So
//! a process arrives at the same governance whether or not it has seen the lost changes.
//!
//! The journal has already checked every event. This module checks only the order.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use crate::bytes::{Digest, PublicKey};
use crate::event::{Event, GovernanceChange};
use crate::ids::{AutonomyEpoch, KeyEpoch, Name, RosterEpoch, SubjectId};
use crate::proven::ProvenEvent;
use crate::records::{
    ActorKind, ClientIdentity, Constitution, Genesis, JournalRecovery, RootAct, Roster, SafetyKernel, Text,
    TlsAdmission,
};
use crate::sign::{Envelope, SignatureScope};

mod kept;
mod vouched;

pub use kept::{HistoryStart, KeptLeaves, NewHistory};
pub use vouched::VouchedLeaves;

/// The quorum's key in force.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct ActiveKey {
    /// Version of the key.
    #[n(0)]
    pub epoch: KeyEpoch,
    /// The group's public key.
    #[n(1)]
    pub group_key: PublicKey,
    /// Digest of the public key package.
    #[n(2)]
    pub public_key_package_digest: Digest,
}

/// The governance in force up to one leaf of the journal.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct GovernanceInForce {
    /// All relevant leaves before this position are applied.
    #[n(0)]
    pub next: u64,
    /// The organism and its epoch.
    #[n(1)]
    pub scope: SignatureScope,
    /// The roster.
    #[n(2)]
    pub roster: Roster,
    /// The kernel.
    #[n(3)]
    pub kernel: SafetyKernel,
    /// The constitution.
    #[n(4)]
    pub constitution: Constitution,
    /// The autonomy epoch.
    #[n(5)]
    pub autonomy_epoch: AutonomyEpoch,
    /// The quorum's key, if it has one.
    #[n(6)]
    pub quorum_key: Option<ActiveKey>,
    /// Number of acts of the root so far.
    #[n(7)]
    pub root_acts: u64,
    /// Position after the last `EpochPublished` leaf that was applied. Such leaves at earlier positions are ignored.
    #[n(8)]
    pub epoch_next: u64,
    /// Positions of the root's acts after the last `EpochPublished` leaf. Each act raised the autonomy epoch by one.
    #[n(9)]
    pub acts_since: Vec<u64>,
    /// Keys of the sentinels that the root has replaced. A RED that one of them has signed
    /// may still be in progress.
    #[n(10)]
    pub former_sentinels: Vec<PublicKey>,
    /// The latest key epoch of the quorum, even if that key has ended. The next key gets the next
    /// epoch.
    #[n(11)]
    pub last_key_epoch: KeyEpoch,
    /// Subjects with an admission. Not encoded if empty, so that builds below
    /// [`crate::limits::ADMISSION_LEVEL`] can read the bytes.
    #[n(12)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub admitted: BTreeMap<SubjectId, AdmittedSubject>,
    /// Path or URL of each repository that persons have added. Not encoded if empty.
    #[n(13)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub repositories: BTreeMap<Name, Text>,
}

/// What a service that accepts TLS connections needs to know about an admitted subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct AdmittedSubject {
    /// Position of the leaf that these facts come from. Earlier leaves about the subject are ignored.
    #[n(0)]
    pub position: u64,
    /// The kind of subject.
    #[n(1)]
    pub kind: ActorKind,
    /// SHA-256 of its TLS key.
    #[n(2)]
    pub pin: Digest,
    /// The end of its admission.
    #[n(3)]
    pub expires_at: u64,
    /// Whether it is revoked.
    #[n(4)]
    pub is_revoked: bool,
}

impl AdmittedSubject {
    /// Returns the admissions in a list of subjects that the nodes have reported. Skips subjects without an admission.
    /// The list does not say which leaf an admission comes from, so each gets the position 0.
    pub fn of_all(subjects: &[ClientIdentity]) -> impl Iterator<Item = (&SubjectId, AdmittedSubject)> {
        subjects.iter().filter_map(|subject| {
            Some((&subject.subject_id, AdmittedSubject::of(subject, subject.admission.as_deref()?, 0)))
        })
    }

    /// A subject's admission, as the leaf at `position` states it.
    pub fn of(subject: &ClientIdentity, admission: &TlsAdmission, position: u64) -> AdmittedSubject {
        AdmittedSubject {
            position,
            kind: subject.actor_kind,
            pin: admission.pin(),
            expires_at: admission.expires_at,
            is_revoked: subject.revoked_at.is_some(),
        }
    }
}

/// What a proven event changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GovernanceUpdate {
    /// Nothing: the event is not relevant here, or it was applied before.
    Nothing,
    /// Something other than the roster, for example the constitution.
    Rules,
    /// The roster. From now on receipts need the signatures of other keys.
    Roster,
    /// The root has acted: it may have replaced keys and pins, and the organism epoch is higher.
    Root,
}

/// Why a proven event is not applied. Nothing has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NotApplied {
    /// An earlier event is missing.
    #[error("it does not follow the last known change")]
    OutOfOrder,
    /// The roster replaces a pinned party. Only the root may do that.
    #[error("it replaces a pinned party without the root")]
    OtherPins,
    /// The root in force has not signed the act.
    #[error("it is not signed by the root in force")]
    NotByTheRoot,
}

impl GovernanceInForce {
    /// The governance that a genesis puts into force. The caller has verified the genesis'
    /// signature.
    pub fn of_genesis(genesis: &Genesis) -> GovernanceInForce {
        let active = genesis.activations.last();
        GovernanceInForce {
            next: 0,
            scope: genesis.scope(),
            roster: genesis.roster.clone(),
            kernel: genesis.kernel.clone(),
            constitution: genesis.constitution.clone(),
            autonomy_epoch: active.map(|it| it.activated_autonomy_epoch).unwrap_or_default(),
            quorum_key: None,
            root_acts: 0,
            epoch_next: 0,
            acts_since: Vec::new(),
            former_sentinels: Vec::new(),
            last_key_epoch: KeyEpoch(0),
            admitted: BTreeMap::new(),
            repositories: BTreeMap::new(),
        }
    }

    /// Whether an event changes the governance in force. Every process that follows the journal must apply such an
    /// event.
    pub fn is_changed_by(event: &Event) -> bool {
        event.governance_change().is_some()
    }

    /// Whether an event may be applied only after all earlier changes of the governance. A new autonomy epoch, an
    /// admission and an added repository may be applied in any order. So a stop or a revocation never waits for the
    /// witnesses to cosign an earlier change.
    pub fn needs_order(event: &Event) -> bool {
        use GovernanceChange::{Epoch, Repository, Subject};
        let change = event.governance_change();
        change.is_some_and(|change| !matches!(change, Epoch(_) | Subject { .. } | Repository(_)))
    }

    /// Whether this leaf was applied before, or is older than what was applied.
    pub fn has_applied(&self, event: &Event, position: u64) -> bool {
        match event.governance_change() {
            Some(GovernanceChange::Epoch(_)) => position < self.epoch_next,
            Some(GovernanceChange::Subject { subject, .. }) => {
                let admitted = self.admitted.get(&subject.subject_id);
                admitted.is_some_and(|it| position <= it.position)
            }
            Some(GovernanceChange::Repository(it)) => self.repositories.get(&it.name) == Some(&it.url),
            _ => position < self.next,
        }
    }

    /// Applies a proven event.
    ///
    /// # Errors
    /// [`NotApplied`] if the event is not a valid next change. Nothing has changed then.
    pub fn take(&mut self, proven: &ProvenEvent) -> Result<GovernanceUpdate, NotApplied> {
        self.apply(proven.event(), proven.index())
    }

    /// Applies an event that the caller has proven, or will prove before it uses the result. The changes that may come
    /// in any order return early, so they do not advance `next`.
    fn apply(&mut self, event: &Event, position: u64) -> Result<GovernanceUpdate, NotApplied> {
        if self.has_applied(event, position) {
            return Ok(GovernanceUpdate::Nothing);
        }
        let Some(change) = event.governance_change() else {
            return Ok(GovernanceUpdate::Nothing);
        };
        let applied = match change {
            GovernanceChange::Epoch(epoch) => {
                // The autonomy epoch only rises, so it is accepted in any order. A stop must not
                // wait for a missing event.
                self.set_published_epoch(epoch, position);
                return Ok(GovernanceUpdate::Rules);
            }
            GovernanceChange::Subject { subject, admission } => {
                let admitted = AdmittedSubject::of(subject, admission, position);
                self.admitted.insert(subject.subject_id.clone(), admitted);
                return Ok(GovernanceUpdate::Rules);
            }
            GovernanceChange::Repository(added) => {
                self.repositories.insert(added.name.clone(), added.url.clone());
                return Ok(GovernanceUpdate::Rules);
            }
            GovernanceChange::Roster(roster) => self.apply_roster(roster)?,
            GovernanceChange::Constitution(constitution) => {
                if constitution.previous_constitution_digest != self.constitution.digest() {
                    return Err(NotApplied::OutOfOrder);
                }
                self.constitution = constitution.clone();
                GovernanceUpdate::Rules
            }
            GovernanceChange::KeyActivated { epoch, group_key, package_digest } => {
                if self.quorum_key.as_ref().is_some_and(|it| it.epoch >= epoch) {
                    return Err(NotApplied::OutOfOrder);
                }
                self.last_key_epoch = self.last_key_epoch.max(epoch);
                self.quorum_key = Some(ActiveKey { epoch, group_key, public_key_package_digest: package_digest });
                GovernanceUpdate::Rules
            }
            GovernanceChange::KeyVoided(epoch) => {
                // Take the epoch from the event, because this process may have missed the key's activation.
                self.last_key_epoch = self.last_key_epoch.max(epoch);
                self.quorum_key = None;
                GovernanceUpdate::Rules
            }
            GovernanceChange::RootAct { act, envelope } => self.apply_root_act(act, envelope)?,
        };
        self.next = position.saturating_add(1);
        if applied == GovernanceUpdate::Root {
            self.after_root_act(event.recovery(), position);
        }
        Ok(applied)
    }

    /// Raises the autonomy epoch for the act of the root at `position`. A recovery also lowers the positions of the
    /// admissions.
    fn after_root_act(&mut self, recovery: Option<&JournalRecovery>, position: u64) {
        if recovery.is_some() {
            // The new history uses the positions of the lost leaves again. An admission that kept the position of a
            // lost leaf would make `has_applied` ignore new leaves about its subject.
            for subject in self.admitted.values_mut() {
                subject.position = subject.position.min(position);
            }
        }
        match recovery {
            // A later epoch was published, which already includes this act.
            _ if position < self.epoch_next => {}
            Some(it) => self.set_published_epoch(AutonomyEpoch(it.last_number).next(), position),
            None => {
                self.autonomy_epoch = self.autonomy_epoch.next();
                self.acts_since.push(position);
            }
        }
    }

    /// Sets the autonomy epoch to `epoch`, which the leaf at `position` has published, plus one for each act of the
    /// root that was applied at a later position.
    fn set_published_epoch(&mut self, epoch: AutonomyEpoch, position: u64) {
        self.acts_since.retain(|act| *act > position);
        let later_acts = self.acts_since.iter();
        self.autonomy_epoch = later_acts.fold(epoch, |epoch, _| epoch.next());
        self.epoch_next = position.saturating_add(1);
    }

    fn apply_roster(&mut self, roster: &Roster) -> Result<GovernanceUpdate, NotApplied> {
        if roster.roster_epoch != self.roster.roster_epoch.next() {
            return Err(NotApplied::OutOfOrder);
        }
        let pinned = |roster: &Roster| (roster.sentinel.clone(), roster.actuator.clone());
        if pinned(roster) != pinned(&self.roster) {
            return Err(NotApplied::OtherPins);
        }
        if roster.nodes == self.roster.nodes && roster.builds == self.roster.builds {
            // Neither the nodes nor the builds differ, so this roster comes from a change of the verifiers. Such a
            // change needs a new quorum key, even if it seats the same four verifiers again. The old key therefore ends
            // here, even if someone withholds the event that voided it.
            self.quorum_key = None;
        }
        self.replace_roster(roster);
        Ok(GovernanceUpdate::Roster)
    }

    /// Puts the roster into force. If the verifiers change, their key ends, even if someone
    /// withholds the event that voided it.
    fn replace_roster(&mut self, roster: &Roster) {
        if self.roster.verifiers != roster.verifiers {
            self.quorum_key = None;
        }
        self.roster = roster.clone();
    }

    /// What the next act of the root is checked against.
    pub fn root_in_force(&self) -> RootInForce {
        RootInForce {
            scope: self.scope,
            key: self.kernel.pinned_external_root_key,
            kernel_digest: self.kernel.digest(),
            acts: self.root_acts,
            roster_epoch: self.roster.roster_epoch,
        }
    }

    /// Checks that the root in force has signed this act as its next one.
    pub fn check_root_act(&self, act: &RootAct, envelope: &Envelope) -> Result<(), NotApplied> {
        self.root_in_force().check(act, envelope)
    }

    fn apply_root_act(&mut self, act: &RootAct, envelope: &Envelope) -> Result<GovernanceUpdate, NotApplied> {
        self.check_root_act(act, envelope)?;
        if act.only_adds_pins() {
            self.root_acts = act.number;
            self.replace_roster(&act.roster);
            return Ok(GovernanceUpdate::Roster);
        }
        self.scope = self.root_in_force().after(act).scope;
        self.constitution = self.constitution.after_root_act(act);
        self.kernel = act.kernel.clone();
        if act.replaces_sentinel() {
            self.former_sentinels.push(self.roster.sentinel.key);
        }
        self.replace_roster(&act.roster);
        self.root_acts = act.number;
        if let Some(recovery) = &act.recovery {
            self.quorum_key = None;
            self.last_key_epoch = KeyEpoch(recovery.last_number);
        }
        Ok(GovernanceUpdate::Root)
    }
}

/// What the next act of the offline root is checked against: the root's key, and the kernel, counters and epochs that
/// the act must continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RootInForce {
    /// The organism and its epoch.
    pub scope: SignatureScope,
    /// The root's key.
    pub key: PublicKey,
    /// Digest of the kernel in force.
    pub kernel_digest: Digest,
    /// Number of acts so far.
    pub acts: u64,
    /// The roster in force.
    pub roster_epoch: RosterEpoch,
}

impl RootInForce {
    /// The root of a genesis.
    pub fn of_genesis(genesis: &Genesis) -> RootInForce {
        GovernanceInForce::of_genesis(genesis).root_in_force()
    }

    /// Checks that the root has signed this act, and that the act is the next one.
    pub fn check(&self, act: &RootAct, envelope: &Envelope) -> Result<(), NotApplied> {
        match &act.recovery {
            Some(recovery) => self.before(recovery)?.check_next(act, envelope),
            None => self.check_next(act, envelope),
        }
    }

    /// Returns the state against which the act with this recovery is checked.
    ///
    /// First applies the earlier acts that the recovery lists, except those that are applied already. Then sets the
    /// organism epoch, the number of acts and the roster epoch to the recovery's `last_number`.
    ///
    /// # Errors
    /// [`NotApplied`] if an earlier act is missing or invalid, or if one of those three numbers is above `last_number`.
    pub fn before(&self, recovery: &JournalRecovery) -> Result<RootInForce, NotApplied> {
        let mut root = *self;
        for envelope in &recovery.earlier_acts {
            let signed = envelope.open::<RootAct>().map_err(|_| NotApplied::NotByTheRoot)?;
            let act = signed.record();
            if act.number <= root.acts {
                continue;
            }
            if *signed.key() != root.key {
                return Err(NotApplied::NotByTheRoot);
            }
            // If this act is itself a recovery, the acts that it lists came earlier in this loop or were applied
            // before.
            root = root.follow(act, envelope)?;
        }
        let last = recovery.last_number;
        let highest = root.acts.max(root.scope.organism_epoch);
        let highest = highest.max(root.roster_epoch.0).max(self.roster_epoch.0);
        if root.acts != recovery.root_acts || highest > last {
            return Err(NotApplied::OutOfOrder);
        }
        Ok(RootInForce {
            scope: SignatureScope { organism_epoch: last, ..root.scope },
            acts: last,
            roster_epoch: RosterEpoch(last),
            ..root
        })
    }

    /// Checks the next act, and returns the state after it. Other events may have changed the roster since the previous
    /// act. So the epoch of the replaced roster is derived from the act itself, unless the act is a recovery.
    fn follow(mut self, act: &RootAct, envelope: &Envelope) -> Result<RootInForce, NotApplied> {
        if act.recovery.is_none() {
            let replaced = act.roster.roster_epoch.0.saturating_sub(1);
            self.roster_epoch = RosterEpoch(replaced);
        }
        self.check(act, envelope)?;
        Ok(self.after(act))
    }

    fn check_next(&self, act: &RootAct, envelope: &Envelope) -> Result<(), NotApplied> {
        let signed = envelope.open::<RootAct>().map_err(|_| NotApplied::NotByTheRoot)?;
        let by_root =
            *signed.key() == self.key && signed.scope().organism_id == self.scope.organism_id && signed.record() == act;
        if !by_root {
            return Err(NotApplied::NotByTheRoot);
        }
        let follows = *signed.scope() == self.scope
            && act.number == self.acts.saturating_add(1)
            && act.previous_kernel_digest == self.kernel_digest
            && act.roster.roster_epoch == self.roster_epoch.next();
        if !follows {
            return Err(NotApplied::OutOfOrder);
        }
        Ok(())
    }

    /// The state of the root after an act that was checked.
    #[must_use]
    pub fn after(&self, act: &RootAct) -> RootInForce {
        // An act that only adds builds or repositories keeps the organism epoch. Every other act raises it by one.
        let raised_by = u64::from(!act.only_adds_pins());
        let recovery = act.recovery.as_ref();
        let epoch = recovery.map_or(self.scope.organism_epoch, |it| it.last_number);
        RootInForce {
            scope: SignatureScope { organism_epoch: epoch.saturating_add(raised_by), ..self.scope },
            key: act.kernel.pinned_external_root_key,
            kernel_digest: act.kernel.digest(),
            acts: act.number,
            roster_epoch: act.roster.roster_epoch,
        }
    }
}
