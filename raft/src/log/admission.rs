//! *Admits* the commands of an entry while the entry is being written: decodes them and checks their signatures
//! (`redlatch_journal::admit`). Applying the entry later needs only the result.
//!
//! ```text
//!   append ─┬─▶ fsync ─▶ majority ─▶ apply ──▶ take ◀──────────────┐ usually finished before
//!           └─▶ begin ──▶ another thread: decode, every signature ─┘
//! ```
//!
//! The log store calls `begin` when it appends an entry, and the state machine calls `take` when it applies the entry.
//! `begin` admits a short batch on the calling thread, because switching to another thread and back would take about as
//! long as the work.
//!
//! Admission reads no state, so an early check gives the same result as a late one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use openraft::EntryPayload;
use redlatch_base::Ignore;
use redlatch_base::world;
use redlatch_journal::{Command, EntryId, admit};
use redlatch_types::Refusal;
use tokio::sync::oneshot;

use crate::log::batch::Batch;
use crate::log::config::{Entry, LogId};

/// Most entries whose admission has begun and whose result is not taken yet. Further entries are
/// admitted when they are applied.
const ADMISSIONS_MAX: usize = 32;

/// Most bytes of a batch that is admitted without another thread. That is one or two commands, and
/// never more than a few signatures.
const SHORT_BYTES_MAX: usize = 2 << 10;

/// A batch with every signature checked.
#[derive(Debug)]
pub(crate) struct AdmittedBatch {
    /// The entry that holds the batch.
    pub(crate) entry: EntryId,
    /// The result of each command, in order.
    pub(crate) commands: Vec<Result<Command, Refusal>>,
}

#[derive(Debug)]
struct PendingAdmission {
    log_id: LogId,
    result: oneshot::Receiver<Option<AdmittedBatch>>,
}

/// Batches that are being admitted, by log index.
#[derive(Debug, Default)]
pub(crate) struct EarlyAdmissions {
    /// Whether entries are admitted early. This is off until a state machine exists that takes the results.
    enabled: AtomicBool,
    running: Mutex<BTreeMap<u64, PendingAdmission>>,
}

impl EarlyAdmissions {
    /// Starts early admission. The state machine calls this when it opens.
    pub(crate) fn enable(&self) {
        self.enabled.store(true, Ordering::Relaxed);
    }

    /// Starts to admit entries whose fsync has begun.
    pub(crate) fn begin(&self, entries: &[Entry]) {
        if !self.enabled.load(Ordering::Relaxed) {
            return;
        }
        for entry in entries {
            let EntryPayload::Normal(batch) = &entry.payload else {
                continue;
            };
            let (sender, result) = oneshot::channel();
            {
                let mut running = self.running();
                // If the index is in the map already, the log was truncated there. The new entry replaces the old one,
                // and so needs no further room.
                let has_room = running.len() < ADMISSIONS_MAX || running.contains_key(&entry.log_id.index);
                if !has_room {
                    continue;
                }
                running.insert(entry.log_id.index, PendingAdmission { log_id: entry.log_id, result });
            }
            if is_quick(batch) {
                sender
                    .send(admit_batch(batch, &entry.log_id))
                    .ignore("the receiver is in `running`, or a later entry has replaced it");
                continue;
            }
            let batch = batch.clone();
            let log_id = entry.log_id;
            world::spawn(async move {
                let admitted = world::blocking(move || admit_batch(&batch, &log_id)).await;
                sender.send(admitted).ignore("if the entry was truncated, no task waits for the result");
            });
        }
    }

    /// Returns the admitted batch of an entry. If there is no early result, this admits the batch now.
    ///
    /// Returns `None` if the batch is malformed, or was built in another term. The reason for the second case is that a
    /// deposed leader's batch must not take effect late.
    pub(crate) async fn take(&self, log_id: LogId, batch: &Batch) -> Option<AdmittedBatch> {
        let early = {
            let mut running = self.running();
            let later = running.split_off(&log_id.index.saturating_add(1));
            let early = running.remove(&log_id.index);
            // Earlier entries are applied already, so their results are not needed.
            *running = later;
            early
        };
        // Compare the log ids, because the early result may belong to a truncated entry with the same index.
        if let Some(early) = early
            && early.log_id == log_id
            && let Ok(admitted) = early.result.await
        {
            return admitted;
        }
        if is_quick(batch) {
            return admit_batch(batch, &log_id);
        }
        let batch = batch.clone();
        world::blocking(move || admit_batch(&batch, &log_id)).await
    }

    fn running(&self) -> MutexGuard<'_, BTreeMap<u64, PendingAdmission>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether the batch should be admitted on the calling thread, because that is quicker than switching threads.
///
/// On the leader that built the batch, this is so only if all its commands are admitted already. The leader sends an
/// entry to its followers only after `begin` has returned, so it must not check signatures in `begin`.
fn is_quick(batch: &Batch) -> bool {
    match batch.unadmitted() {
        Some(unadmitted) => unadmitted == 0,
        None => batch.byte_len() <= SHORT_BYTES_MAX,
    }
}

/// Decodes a batch and checks every signature in it. `None` if the batch is malformed or was built
/// in another term than its entry.
pub(crate) fn admit_batch(batch: &Batch, log_id: &LogId) -> Option<AdmittedBatch> {
    let content = batch.decode().ok()?;
    if content.term != log_id.leader_id.term {
        return None;
    }
    // Reuse the results for the commands that this process has admitted already.
    let mut earlier_results = batch.take_admitted().into_iter();
    let mut admit_once = |bytes: &[u8]| earlier_results.next().flatten().map_or_else(|| admit(bytes), Ok);
    Some(AdmittedBatch {
        entry: EntryId { term: content.term, leader: content.leader, index: log_id.index },
        commands: content.commands.into_iter().map(&mut admit_once).collect(),
    })
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use futures::FutureExt;
    use redlatch_types::Canonical;
    use redlatch_types::command::RawCommand;

    use super::*;
    use crate::log::batch::BatchContent;

    fn entry(term: u64, index: u64, commands: Vec<Vec<u8>>) -> Entry {
        let content = BatchContent { term, leader: 1, commands };
        Entry {
            log_id: LogId::new_term_index(term, index),
            payload: EntryPayload::Normal(Batch::new(&content).expect("small")),
        }
    }

    fn batch(entry: &Entry) -> &Batch {
        match &entry.payload {
            EntryPayload::Normal(batch) => batch,
            other => panic!("{other:?}"),
        }
    }

    fn enabled() -> EarlyAdmissions {
        let admissions = EarlyAdmissions::default();
        admissions.enable();
        admissions
    }

    fn checkpoint() -> Vec<u8> {
        RawCommand::Checkpoint.to_canonical()
    }

    #[tokio::test]
    async fn early_admission_gives_the_same_result_as_late_admission() {
        let admissions = enabled();
        let first = entry(3, 7, vec![checkpoint(), vec![0xff]]);
        let late = admit_batch(batch(&first), &first.log_id).expect("the batch must be admitted");
        admissions.begin(std::slice::from_ref(&first));
        let early = admissions.take(first.log_id, batch(&first)).await;
        let early = early.expect("the batch must be admitted");
        assert_eq!(early.entry, late.entry);
        assert_eq!(early.commands, late.commands);
        assert_eq!(early.commands[1], Err(Refusal::NotCanonical));
    }

    #[tokio::test]
    async fn needs_no_other_thread_for_a_short_or_admitted_batch() {
        let admissions = enabled();
        let long = vec![vec![0xff; SHORT_BYTES_MAX]];
        let is_ready = |entry: &Entry| {
            admissions.begin(std::slice::from_ref(entry));
            let taken = admissions.take(entry.log_id, batch(entry)).now_or_never();
            taken.is_some()
        };
        assert!(is_ready(&entry(3, 7, vec![checkpoint()])));
        assert!(!is_ready(&entry(3, 8, long.clone())));
        let by_leader = |admitted| {
            let mut entry = entry(3, 9, long.clone());
            entry.payload = EntryPayload::Normal(batch(&entry).clone().with_admitted(admitted));
            entry
        };
        assert!(is_ready(&by_leader(vec![Some(Command::Checkpoint)])));
        assert!(!is_ready(&by_leader(vec![None])), "a leader must not check signatures before it sends the entry");
    }

    #[tokio::test]
    async fn admits_the_entry_that_replaced_a_truncated_one() {
        let admissions = enabled();
        let truncated = entry(3, 7, vec![vec![0xff]]);
        let replacement = entry(4, 7, vec![checkpoint()]);
        admissions.begin(&[truncated.clone(), replacement.clone()]);
        let result = admissions.take(replacement.log_id, batch(&replacement)).await;
        assert_eq!(result.expect("the batch must be admitted").commands, [Ok(Command::Checkpoint)]);
        // The admission began for an entry that was truncated. The applied entry is admitted
        // separately.
        admissions.begin(&[truncated]);
        let result = admissions.take(replacement.log_id, batch(&replacement)).await;
        assert_eq!(result.expect("the batch must be admitted").commands, [Ok(Command::Checkpoint)]);
    }

    #[tokio::test]
    async fn bounds_running_admissions_and_drops_skipped_ones() {
        let admissions = enabled();
        let many: Vec<Entry> = (0..100).map(|n| entry(3, n, vec![checkpoint()])).collect();
        admissions.begin(&many);
        assert_eq!(admissions.running().len(), ADMISSIONS_MAX);
        let late_entry = &many[90];
        let result = admissions.take(late_entry.log_id, batch(late_entry)).await;
        assert_eq!(result.expect("the batch must be admitted").entry.index, 90);
        assert!(admissions.running().is_empty());
    }

    #[test]
    fn does_not_admit_a_batch_of_another_term() {
        let wrong = entry(3, 7, vec![checkpoint()]);
        let log_id = LogId::new_term_index(4, 7);
        assert!(admit_batch(batch(&wrong), &log_id).is_none());
        assert!(admit_batch(&Batch::from_log(vec![9]), &log_id).is_none());
    }
}
