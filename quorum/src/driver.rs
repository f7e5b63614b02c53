//! Executes the effects that [`redlatch_ballot::Verifier`] returns: writes to the store, then the answer.
//!
//! Ballots that write at the same time share one sync of the disk:
//!
//! ```text
//!   ballot 1 ─▶ sync ─▶ answer
//!   ballot 2 ─▶ waits ───▶┐
//!   ballot 3 ───▶ waits ─▶┴ one sync ─▶ both answers
//! ```

use std::sync::{Arc, MutexGuard, PoisonError};

use redlatch_ballot::verifier::BallotAnswer;
use redlatch_ballot::{Row, VerifierEffect};
use redlatch_base::Ignore;
use redlatch_base::key_value::{Store, StoreError};
use redlatch_base::world;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::sync::{Mutex, oneshot};

use crate::store::{self, NewFindings, StorageError};
use crate::vault::Vault;

/// Writes ballots to the store. Ballots that arrive during a sync share the next one.
pub(crate) struct BallotWriter<S> {
    store: S,
    vault: Arc<Vault>,
    waiting: std::sync::Mutex<Vec<WaitingWrite>>,
    /// The call that holds this lock writes the rows of all waiting calls.
    writing: Mutex<()>,
}

/// The rows of a call that waits for the disk.
struct WaitingWrite {
    rows: Vec<Row>,
    findings: Option<NewFindings>,
    /// Signals that the rows are durable. If the write fails, it is dropped without a signal.
    written: oneshot::Sender<()>,
}

impl<S: Store> BallotWriter<S> {
    pub(crate) fn new(store: S, vault: Arc<Vault>) -> BallotWriter<S> {
        BallotWriter { store, vault, waiting: std::sync::Mutex::default(), writing: Mutex::new(()) }
    }

    /// Writes rows durably. Writes `findings`, the reasons for a new vote, in the same transaction as the vote.
    async fn write(&self, rows: Vec<Row>, findings: Option<NewFindings>) -> Result<(), StorageError> {
        let (written, mut outcome) = oneshot::channel();
        self.waiting().push(WaitingWrite { rows, findings, written });
        let _guard = self.writing.lock().await;
        match outcome.try_recv() {
            // An earlier call has written these rows together with its own rows.
            Ok(()) => return Ok(()),
            Err(TryRecvError::Closed) => {
                let failed = "the write of several ballots failed";
                return Err(StoreError::Failed(failed.into()).into());
            }
            // No call has taken these rows yet, so this call writes all waiting rows.
            Err(TryRecvError::Empty) => {}
        }
        let group = std::mem::take(&mut *self.waiting());
        let mut rows = Vec::new();
        let mut findings = Vec::new();
        let mut calls = Vec::new();
        for write in group {
            rows.extend(write.rows);
            findings.extend(write.findings);
            calls.push(write.written);
        }
        persist(&self.store, &self.vault, rows, findings).await?;
        for call in calls {
            call.send(()).ignore("sending fails only if that call has stopped waiting");
        }
        Ok(())
    }

    fn waiting(&self) -> MutexGuard<'_, Vec<WaitingWrite>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Executes the effects one by one and returns the answer among them. Writes `findings`, the reasons for a new vote,
/// in the same transaction as the vote.
///
/// The caller must let no other call about the same intent begin before this one has ended. Rows are replaced as a
/// whole, so a concurrent call could overwrite a newer row with an older one.
///
/// # Errors
/// The store failed. Later effects were not executed, and the caller must not use the `Verifier` again.
pub(crate) async fn run_effects<S: Store>(
    writer: &BallotWriter<S>,
    effects: Vec<VerifierEffect>,
    mut findings: Option<NewFindings>,
) -> Result<Option<BallotAnswer>, StorageError> {
    let mut reply = None;
    for effect in effects {
        match effect {
            VerifierEffect::Persist(rows) => writer.write(rows, findings.take()).await?,
            VerifierEffect::Send(answer) => reply = Some(answer),
        }
    }
    Ok(reply)
}

/// Writes rows durably, on a thread for blocking calls.
pub(crate) async fn persist<S: Store>(
    store: &S,
    vault: &Arc<Vault>,
    rows: Vec<Row>,
    findings: Vec<NewFindings>,
) -> Result<(), StorageError> {
    let store = store.clone();
    let vault = Arc::clone(vault);
    world::blocking(move || store::persist(&store, &vault, &rows, &findings)).await
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::pin::pin;

    use futures::future::join_all;
    use futures::poll;
    use rand_chacha::ChaCha20Rng;
    use rand_core::SeedableRng;
    use redlatch_ballot::messages::CeremonyId;
    use redlatch_ballot::records::CeremonyRecord;
    use redlatch_service::passphrase::Passphrase;
    use redlatch_service::store::{SimDisk, SimStore, SyncFailure};
    use redlatch_types::{Digest, KeyEpoch, OrganismId, RosterEpoch};

    use super::*;
    use crate::vault::StretchCost;

    fn writer(disk: &SimDisk) -> BallotWriter<SimStore> {
        let cost = StretchCost { memory_kib: 8, passes: 1 };
        let (passphrase, name) = (Passphrase::new("one".into()), "va".parse().expect("a name"));
        let rng = ChaCha20Rng::from_seed([1; 32]);
        let (vault, _) = Vault::create(&passphrase, cost, OrganismId(Digest::ZERO), &name, rng).expect("a vault");
        BallotWriter::new(disk.open().expect("the disk must open"), Arc::new(vault))
    }

    fn row(number: u8) -> Row {
        let ceremony =
            CeremonyId { nonce: Digest([number; 32]), roster_epoch: RosterEpoch(1), quorum_key_epoch: KeyEpoch(1) };
        Row::Ceremony(CeremonyRecord { ceremony })
    }

    /// Starts three writes while another call writes, and returns their results.
    async fn write_together(writer: &BallotWriter<SimStore>) -> Vec<bool> {
        let earlier = writer.writing.lock().await;
        let writes = (1..=3).map(|number| writer.write(vec![row(number)], None));
        let mut writes = pin!(join_all(writes));
        assert!(poll!(&mut writes).is_pending(), "they must wait");
        drop(earlier);
        writes.await.iter().map(Result::is_ok).collect()
    }

    #[tokio::test]
    async fn concurrent_writes_share_one_sync() {
        let disk = SimDisk::new();
        let writer = writer(&disk);
        let before = disk.syncs();
        assert_eq!(write_together(&writer).await, [true; 3]);
        assert_eq!(disk.syncs(), before + 1);
        disk.crash();
        let store = disk.open().unwrap();
        for number in 1..=3 {
            let stored = store.get(redlatch_base::key_value::Table("signer"), &row(number).key());
            assert!(stored.unwrap().is_some(), "row {number} must be durable");
        }
    }

    #[tokio::test]
    async fn a_failed_sync_fails_every_write_that_shares_it() {
        let disk = SimDisk::new();
        let writer = writer(&disk);
        disk.fail_next_sync(SyncFailure::Lost);
        assert_eq!(write_together(&writer).await, [false; 3]);
    }
}
