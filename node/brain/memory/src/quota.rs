//! Limits the bytes that one subject adds to a store. Opening, restoring and importing a store ignore the quota.
//!
//! A subject with a full quota can still release its locks and withdraw its promotions.

use std::sync::Arc;

use redlatch_brain_model::record::RecordKind;

use crate::entry::RecordEntry;
use crate::error::Error;

/// How much larger a record may be than the lock or promotion that it ends.
const ENDING_EXTRA_BYTES: u64 = 1_024;

/// Whether `entry` ends `previous`, and is small enough. Such records cannot fill the store, because only one record
/// can follow `previous`.
fn ends_lock_or_promotion(entry: &RecordEntry, previous: &RecordEntry) -> bool {
    let ends_previous = match (entry.body.kind, previous.body.kind) {
        // A revision with 0 minutes releases a lock.
        (RecordKind::Lock, RecordKind::Lock) => entry.body.minutes == Some(0) && previous.body.minutes != Some(0),
        kinds => kinds == (RecordKind::Rejection, RecordKind::Promotion),
    };
    ends_previous && entry.size() <= previous.size() + ENDING_EXTRA_BYTES
}

/// Refuses a record that would take its author over the quota, unless the record ends a lock or a promotion.
pub(crate) fn check(entry: &RecordEntry, stored: &[Arc<RecordEntry>], quota_bytes: u64) -> Result<(), Error> {
    let author = &entry.body.author;
    let size = entry.size();
    let used: u64 = stored.iter().filter(|it| it.body.author == *author).map(|it| it.size()).sum();
    let previous = stored.iter().find(|earlier| entry.body.of.as_ref() == Some(&earlier.id));
    if used + size <= quota_bytes || previous.is_some_and(|it| ends_lock_or_promotion(entry, it)) {
        return Ok(());
    }
    Err(Error::Refused(format!(
        "{author} has used {used} of {quota_bytes} bytes for records, and this record needs {size}: ask an operator to \
         raise `quota_bytes` in brain.toml; you can still read, and release your locks"
    )))
}
