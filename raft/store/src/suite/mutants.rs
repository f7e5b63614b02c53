//! Tests the test suite of the parent module: it must catch each simulated engine that breaks one promise of `Engine`
//! on purpose, as real stores have done.

use std::sync::{Arc, Mutex};

use super::*;

/// The promise that an engine breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    /// Treats `Synced` as `Buffered`.
    DropsSync,
    /// Starts the fsync and answers before it ends.
    AnswersBeforeSync,
    /// Writes a batch before an earlier one.
    Reorders,
    /// Splits a batch into two, so a power loss can keep only the first half.
    HalvesBatches,
    /// Has a log per family, so a sync covers only its own batch.
    SyncsAlone,
    /// Retries a failed fsync and believes the second answer.
    RetriesSync,
    /// Reports a failed write and continues.
    GoesOnAfterFailedWrite,
    /// Reports success on a full disk.
    SwallowsFull,
    /// When it deletes a range, it also deletes the key at the range's exclusive end.
    DeletesRangeEnd,
    /// Drops the damaged end of its log and continues.
    OpensDamaged,
}

#[derive(Clone, Debug)]
struct BrokenEngine {
    flaw: Flaw,
    inner: SimEngine,
    /// Batches that the flaws `Reorders` and `SyncsAlone` have acknowledged, but not written yet.
    delayed: Arc<Mutex<Vec<WriteBatch>>>,
}

struct BrokenStore {
    flaw: Flaw,
    disk: SimDisk,
}

impl StoreUnderTest for BrokenStore {
    type Engine = BrokenEngine;
    fn open(&self) -> Result<BrokenEngine, StorageFault> {
        let opened = match self.disk.open() {
            Err(StorageFault::Corrupt { .. }) if self.flaw == Flaw::OpensDamaged => {
                self.disk.rollback(&self.disk.image());
                self.disk.open()
            }
            opened => opened,
        };
        Ok(BrokenEngine { flaw: self.flaw, inner: opened?, delayed: Arc::default() })
    }
    fn disk(&self) -> Option<&SimDisk> {
        Some(&self.disk)
    }
}

impl BrokenEngine {
    /// Writes to the disk directly. A fault then does not stop the inner engine. The same is true of `sync` below.
    fn append_batch(&self, batch: WriteBatch) -> Result<(), StorageFault> {
        self.inner.disk().append_batch(self.inner.boot(), batch)
    }

    async fn sync(&self) -> Result<(), StorageFault> {
        self.inner.disk().sync(self.inner.boot()).await
    }

    /// Writes the delayed batches. Every read calls this first, so that reads do not reveal the delay.
    fn append_delayed(&self) {
        for batch in self.delayed.lock().expect("no panic").drain(..) {
            #[expect(clippy::let_underscore_must_use, reason = "the next write notices the fault")]
            let _ = self.append_batch(batch);
        }
    }
}

impl Engine for BrokenEngine {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageFault> {
        self.append_delayed();
        self.inner.get(family, key)
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<Row>, StorageFault> {
        self.append_delayed();
        self.inner.scan(family, from, to, limit)
    }

    fn last(&self, family: Family) -> Result<Option<Row>, StorageFault> {
        self.append_delayed();
        self.inner.last(family)
    }

    fn write(
        &self,
        batch: WriteBatch,
        durability: Durability,
    ) -> impl Future<Output = Result<(), StorageFault>> + Send + 'static {
        let this = self.clone();
        async move { this.write_with_flaw(batch, durability).await }
    }

    fn record_fault(&self, fault: StorageFault) -> StorageFault {
        self.inner.record_fault(fault)
    }

    fn failed(&self) -> impl Future<Output = StorageFault> + Send + 'static {
        self.inner.failed()
    }
}

impl BrokenEngine {
    async fn write_with_flaw(&self, batch: WriteBatch, durability: Durability) -> Result<(), StorageFault> {
        let synced = durability == Durability::Synced;
        match self.flaw {
            Flaw::DropsSync => self.inner.write(batch, Durability::Buffered).await,
            Flaw::OpensDamaged => self.inner.write(batch, durability).await,
            Flaw::AnswersBeforeSync => self.inner.write(batch, durability).now_or_never().unwrap_or(Ok(())),
            Flaw::Reorders => self.write_before_earlier(batch, durability).await,
            Flaw::HalvesBatches => {
                let mut first = WriteBatch::new();
                let mut second = WriteBatch::new();
                let half = batch.ops().len() / 2;
                for (at, op) in batch.into_ops().into_iter().enumerate() {
                    push(if at < half { &mut first } else { &mut second }, op);
                }
                self.inner.write(first, Durability::Buffered).await?;
                self.inner.write(second, durability).await
            }
            Flaw::SyncsAlone => {
                if synced {
                    let written = self.inner.write(batch, durability).await;
                    self.append_delayed();
                    return written;
                }
                self.delayed.lock().expect("no panic").push(batch);
                self.inner.write(WriteBatch::new(), durability).await
            }
            Flaw::RetriesSync => {
                self.inner.write(batch, Durability::Buffered).await?;
                if synced && self.sync().await.is_err() { self.sync().await } else { Ok(()) }
            }
            Flaw::GoesOnAfterFailedWrite => {
                // The read only checks that the engine has not stopped.
                self.inner.get(Family::Meta, b"fuse")?;
                self.append_batch(batch)?;
                if synced { self.inner.write(WriteBatch::new(), durability).await } else { Ok(()) }
            }
            Flaw::SwallowsFull => match self.inner.write(batch, durability).await {
                Err(StorageFault::Full { .. }) => Ok(()),
                written => written,
            },
            Flaw::DeletesRangeEnd => {
                let mut wrong = WriteBatch::new();
                for op in batch.into_ops() {
                    if let Op::DeleteRange { family, to, .. } = &op {
                        wrong.delete(*family, to.clone());
                    }
                    push(&mut wrong, op);
                }
                self.inner.write(wrong, durability).await
            }
        }
    }

    /// Delays a buffered batch, and writes the next batch before it.
    async fn write_before_earlier(&self, batch: WriteBatch, durability: Durability) -> Result<(), StorageFault> {
        let earlier = std::mem::take(&mut *self.delayed.lock().expect("no panic"));
        if durability != Durability::Synced && earlier.is_empty() {
            self.delayed.lock().expect("no panic").push(batch);
            return self.inner.write(WriteBatch::new(), durability).await;
        }
        let first = self.inner.write(batch, Durability::Buffered).await;
        for batch in earlier {
            self.inner.write(batch, Durability::Buffered).await?;
        }
        first?;
        self.inner.write(WriteBatch::new(), durability).await
    }
}

fn push(batch: &mut WriteBatch, op: Op) {
    match op {
        Op::Put { family, key, value } => batch.put(family, key, value),
        Op::Delete { family, key } => batch.delete(family, key),
        Op::DeleteRange { family, from, to } => batch.delete_range(family, from, to),
    }
}

#[test]
fn every_broken_engine_is_caught() {
    let expected = [
        (Flaw::DropsSync, "synced_survives_power_loss"),
        (Flaw::AnswersBeforeSync, "acknowledged_only_after_sync"),
        (Flaw::Reorders, "power_loss_keeps_a_prefix"),
        (Flaw::HalvesBatches, "a_batch_is_whole"),
        (Flaw::SyncsAlone, "synced_covers_earlier_buffered"),
        (Flaw::RetriesSync, "a_failed_sync_is_final"),
        (Flaw::GoesOnAfterFailedWrite, "a_failed_write_is_final"),
        (Flaw::SwallowsFull, "a_full_disk_is_final"),
        (Flaw::DeletesRangeEnd, "ranges_are_half_open"),
        (Flaw::OpensDamaged, "a_damaged_log_is_refused"),
    ];
    for (flaw, expected_check) in expected {
        let failures = failures(|| BrokenStore { flaw, disk: SimDisk::new() });
        assert!(
            failures.iter().any(|(check, _)| *check == expected_check),
            "{expected_check} must catch {flaw:?}; failed checks: {failures:?}"
        );
    }
}
