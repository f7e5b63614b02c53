//! Follows the journal, and applies its current roster, constitution, quorum key and epoch to this verifier.
//!
//! ```text
//!   leaves ─▶ changes, each proven by a receipt ─▶ store ─▶ new rules for votes, and an active key share
//!          ─▶ at the end: compare with a majority of the nodes ─▶ read again if a node left something out
//! ```
//!
//! A `Condition` shows operators whether the verifier is ready.
//!
//! Proven state is stored, so after a restart no node has to prove it again. A key share cannot sign until a receipt
//! proves the activation of its key. Otherwise some verifiers could sign with a key that others never confirmed. The
//! verifier votes only under the rules that it has proven itself.
//!
//! Some changes need a restart of the process: other verifiers, another organism epoch, and a voided quorum key. The
//! reason is that the key ceremony runs under the roster with which the process started.
//!
//! After the nodes have lost the journal, an act of the root begins a new history of it:
//!
//! ```text
//!   act ─▶ store the trust in the new history, with position 0 ─▶ restart ─▶ read the journal from the first leaf
//!       ─▶ each act that has begun a history, in order ─▶ the witness switches ─▶ store the position
//! ```
//!
//! The new history may lack leaves that were read before, so the journal is read again from its start. If the verifier
//! was offline during several recoveries, its witness switches to all their histories in order. Until then the witness
//! cosigns no head.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rand_chacha::ChaCha20Rng;
use rand_core::RngCore;
use redlatch_ballot::witness::HistorySwitchError;
use redlatch_ballot::{BallotRules, InactiveShare, OwnSeat};
use redlatch_base::key_value::Store;
use redlatch_base::world::{self, Monotonic};
use redlatch_link::follow::{EventBatch, EventInterest, FollowedEvent, Follower, FollowerTrust, SyncState};
use redlatch_service::diagnostics::Condition;
use redlatch_types::event::Event;
use redlatch_types::records::{AddedRepository, AutonomyGrant, ClientIdentity};
use redlatch_types::{Digest, HumanKeyId};

use crate::alarm::{Alarm, FatalCause};
use crate::ballot_history;
use crate::boot_registrar::BootRegistrar;
use crate::ceremony::CeremonyRunner;
use crate::signer::Signer;
use crate::store::{self, StorageError, StoredFollowerState};
use crate::vault::Vault;
use crate::witness::StoredWitness;

/// Pause between two reads of the journal. A read calls no node while the journal does not grow.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How often the end of the journal is compared with a majority of the nodes.
const COMPARE_INTERVAL: Duration = Duration::from_secs(5);
/// How long the comparison may take.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(3);
/// The position in the journal is stored after so many leaves, even if nothing else changed.
const SAVE_EVERY_LEAVES: u64 = 1_024;

/// Why this verifier stops following the journal.
#[derive(Debug)]
enum HaltReason {
    /// The process must stop.
    Fatal(FatalCause),
    /// The alarm has stopped the process already.
    Stopping,
    /// The witness does not switch to a new history. The process keeps running, so that operators can ask for its last
    /// head.
    SwitchRefused(HistorySwitchError),
}

impl From<FatalCause> for HaltReason {
    fn from(cause: FatalCause) -> HaltReason {
        HaltReason::Fatal(cause)
    }
}

/// Applies the state of the journal to the parts of the verifier.
pub(crate) struct JournalApplier<S> {
    pub(crate) store: S,
    pub(crate) vault: Arc<Vault>,
    /// The rules with which the process started.
    pub(crate) rules: BallotRules,
    pub(crate) seat: OwnSeat,
    pub(crate) signer: Arc<Signer<S>>,
    pub(crate) ceremony_runner: Arc<CeremonyRunner<S>>,
    pub(crate) boot_registrar: Arc<BootRegistrar<S>>,
    pub(crate) witness: Arc<StoredWitness<S>>,
    pub(crate) alarm: Alarm,
    /// True if a majority of the nodes confirms that the journal was read to its end, and the journal has no quorum
    /// key. A key ceremony begins only then.
    pub(crate) journal_has_no_key: AtomicBool,
}

impl<S: Store> JournalApplier<S> {
    /// Applies the rules in force. Returns whether the quorum has a key.
    ///
    /// # Errors
    /// [`StorageError`] if the store, or the key share in it, cannot be used.
    pub(crate) async fn adopt(&self, trust: &FollowerTrust) -> Result<bool, StorageError> {
        let rules = BallotRules::in_force(trust.in_force()).map_err(|_| StorageError::Unreadable("roster in force"))?;
        let Some(key) = rules.quorum_key().cloned() else {
            self.signer.adopt(trust, rules, None).await;
            return Ok(false);
        };
        let store = self.store.clone();
        let organism = rules.scope().organism_id;
        let vault = Arc::clone(&self.vault);
        let identifier = self.seat.identifier;
        let shares = world::blocking(move || store::shares(&store, &vault, organism, identifier)).await?;
        let is_in_force = |share: &&InactiveShare| share.epoch() == key.epoch && share.group_key() == key.group_key;
        let share = shares.iter().find(is_in_force).map(|it| it.activate(&key));
        let share = share.transpose()?;
        if share.is_none() {
            tracing::error!(
                "this verifier has no share of the quorum key, so it cannot vote: replace it with `redlatch key replace`"
            );
        }
        tracing::info!(epoch = %key.epoch, group_key = %key.group_key, "the quorum key is in force");
        self.signer.adopt(trust, rules, share).await;
        self.ceremony_runner.end();
        Ok(true)
    }

    /// Follows the journal until the process ends.
    pub(crate) async fn follow(self: Arc<Self>, mut follower: Follower, mut rng: ChaCha20Rng, condition: Condition) {
        let mut saved_position = follower.position();
        let mut next_comparison = Monotonic::now();
        loop {
            match follower.read_batch_if_changed(|event| self.wanted(event)).await {
                Ok(batch) => {
                    if let Err(halt) = self.apply_batch(&batch, &follower, &mut saved_position, &condition).await {
                        self.halt(halt, &condition);
                        return;
                    }
                    if !batch.at_end {
                        continue;
                    }
                    if Monotonic::now() >= next_comparison && self.compare(&mut follower, &mut rng, &condition).await {
                        next_comparison = Monotonic::now().plus(world::poll_pause(COMPARE_INTERVAL));
                    }
                }
                Err(error) => tracing::debug!(%error, "cannot read the journal; retrying"),
            }
            world::sleep(world::poll_pause(POLL_INTERVAL)).await;
        }
    }

    fn halt(&self, halt: HaltReason, condition: &Condition) {
        match halt {
            HaltReason::Fatal(cause) => self.alarm.raise(cause),
            HaltReason::Stopping => {}
            HaltReason::SwitchRefused(why) => {
                tracing::error!(%why, "the witness does not enter the new history of the journal");
                let hint = "recover again with the head of this verifier, or replace it";
                condition.unmet(format!("{why}: {hint}"));
            }
        }
    }

    /// Compares what this verifier has read with the state that a majority of the nodes confirms. Returns true if the
    /// verifier has read all of it. Also updates `condition` and `journal_has_no_key`.
    async fn compare(&self, follower: &mut Follower, rng: &mut ChaCha20Rng, condition: &Condition) -> bool {
        let mut nonce = Digest::ZERO;
        rng.fill_bytes(&mut nonce.0);
        let sync_state = match follower.read_point(nonce, COMPARE_TIMEOUT).await {
            Ok(point) => follower.compare(&point, None),
            Err(error) => {
                tracing::debug!(%error, "cannot compare the journal with a majority of the nodes; retrying");
                SyncState::Behind
            }
        };
        let has_key = follower.trust().in_force().quorum_key.is_some();
        let is_complete = sync_state == SyncState::CaughtUp;
        match sync_state {
            SyncState::Incomplete => {
                condition.unmet("a node leaves out journal entries that a majority confirms: reading from another node")
            }
            SyncState::CaughtUp if has_key => condition.met(),
            SyncState::CaughtUp | SyncState::Behind => {}
        }
        self.journal_has_no_key.store(is_complete && !has_key, Ordering::Release);
        is_complete
    }

    /// Stores grants, subjects, repositories and revoked keys. This must happen before the position is stored, or a
    /// crash could lose them.
    async fn save_proven_records(&self, batch: &EventBatch) -> Result<(), FatalCause> {
        let proven = batch.events.iter().filter_map(|(_, followed)| match followed {
            FollowedEvent::Proven(proven) => Some(proven.event()),
            FollowedEvent::Unproven(_) => None,
        });
        let grants: Vec<_> = proven.clone().filter_map(grant).cloned().collect();
        let keys: Vec<_> = proven.clone().filter_map(revoked_key).collect();
        let repositories: Vec<_> = proven.clone().filter_map(repository).cloned().collect();
        let subjects: Vec<_> = proven.filter_map(subject).cloned().collect();
        if grants.is_empty() && subjects.is_empty() && keys.is_empty() && repositories.is_empty() {
            return Ok(());
        }
        let store = self.store.clone();
        let saving = world::blocking(move || {
            ballot_history::save_grants(&store, &grants)?;
            ballot_history::save_revoked_keys(&store, &keys)?;
            ballot_history::save_repositories(&store, &repositories)?;
            ballot_history::save_subjects(&store, &subjects)
        });
        saving.await.map_err(|error| FatalCause::Storage(error.to_string()))
    }

    /// Lets the witness switch to the histories that acts of the root have begun. Returns false at an act that is newer
    /// than the rules with which this process started. The process must then restart, and read the journal from the
    /// first leaf.
    async fn switch_histories(&self, batch: &EventBatch) -> Result<bool, HaltReason> {
        for (_, followed) in &batch.events {
            let FollowedEvent::Proven(proven) = followed else {
                continue;
            };
            let Some(recovery) = proven.event().recovery() else {
                continue;
            };
            // A recovery raises the organism epoch above its `last_number`. So this one is not in `self.rules` yet.
            if recovery.last_number >= self.rules.scope().organism_epoch {
                return Ok(false);
            }
            let switched = self.witness.switch_history(recovery).await.map_err(|_| HaltReason::Stopping)?;
            switched.map_err(HaltReason::SwitchRefused)?;
        }
        Ok(true)
    }

    /// Selects the events that the follower must deliver besides the changes of the trust: grants (intents refer to
    /// them by id), subjects (their keys can become invalid), revoked approval keys, repositories, new histories, and
    /// boots of this verifier.
    fn wanted(&self, event: &Event) -> EventInterest {
        let is_stored = grant(event).is_some() || subject(event).is_some() || revoked_key(event).is_some();
        if is_stored || repository(event).is_some() || event.recovery().is_some() {
            return EventInterest::Proof;
        }
        self.boot_registrar.wanted(event)
    }

    async fn save_position(&self, next: u64, trust: &FollowerTrust) -> Result<(), FatalCause> {
        let followed = StoredFollowerState { next, trust: trust.stored().clone() };
        let store = self.store.clone();
        let saving = world::blocking(move || store::save_follower_state(&store, &followed));
        saving.await.map_err(|error| FatalCause::Storage(error.to_string()))
    }

    /// Stores and applies what was read. Fails if the process must stop or restart.
    async fn apply_batch(
        &self,
        batch: &EventBatch,
        follower: &Follower,
        saved_position: &mut u64,
        condition: &Condition,
    ) -> Result<(), HaltReason> {
        let trust = follower.trust();
        self.save_proven_records(batch).await?;
        for (_, followed) in &batch.events {
            self.boot_registrar.handle_event(followed).await;
        }
        if !self.switch_histories(batch).await? {
            self.save_position(0, trust).await?;
            return Err(FatalCause::NeedsRestart.into());
        }
        let has_new_trust = batch.trust.is_some();
        if has_new_trust || batch.is_outside(*saved_position, SAVE_EVERY_LEAVES) {
            self.save_position(batch.next, trust).await?;
            *saved_position = batch.next;
        }
        if has_new_trust {
            self.boot_registrar.set_nodes(follower.nodes());
            let same_verifiers = trust.in_force().scope == self.rules.scope()
                && trust.in_force().roster.verifiers == self.rules.roster().verifiers;
            // All four verifiers must generate the next key under the same roster, and each uses the roster with which
            // its process started. So restart if a key is needed and the roster has changed since the start.
            let other_roster = trust.in_force().roster.roster_epoch != self.rules.roster().roster_epoch;
            let needs_new_key = trust.in_force().quorum_key.is_none() && other_roster;
            if !same_verifiers || needs_new_key {
                return Err(FatalCause::NeedsRestart.into());
            }
            let has_key = self.adopt(trust).await.map_err(|error| match error {
                StorageError::Share(error) => FatalCause::Share(error.to_string()),
                other => FatalCause::Storage(other.to_string()),
            })?;
            if has_key {
                condition.met();
            } else {
                condition.unmet("the quorum's key is not in force here yet");
            }
        }
        Ok(())
    }
}

fn grant(event: &Event) -> Option<&AutonomyGrant> {
    match event {
        Event::GrantGiven { grant, .. } | Event::GrantDemoted { grant, .. } => Some(grant),
        _ => None,
    }
}

fn subject(event: &Event) -> Option<&ClientIdentity> {
    match event {
        Event::SubjectChanged { subject } => Some(subject),
        _ => None,
    }
}

fn repository(event: &Event) -> Option<&AddedRepository> {
    match event {
        Event::RepositoryAdded { repository } => Some(repository),
        _ => None,
    }
}

fn revoked_key(event: &Event) -> Option<HumanKeyId> {
    match event {
        Event::HumanKeyChanged { key } => key.revoked_at.map(|_| key.id()),
        _ => None,
    }
}
