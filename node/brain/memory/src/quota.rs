//! Limits the bytes that one subject adds to a store. Opening, restoring and importing a store ignore the quota.
//!
//! A *withdrawal* is a record that releases a lock, or rejects the promotion of a note. It is accepted even over the
//! quota, so that a subject with a full quota can still end its locks and promotions.

use std::sync::Arc;

use redlatch_brain_model::record::RecordKind;

use crate::entry::Entry;
use crate::error::Error;

/// A withdrawal may be this many bytes larger than the record that it withdraws.
const WITHDRAWAL_EXTRA_BYTES: u64 = 1_024;

/// Whether `entry` is a withdrawal of `previous`, and is small enough. Withdrawals cannot fill the store, because only
/// one record can follow `previous`.
fn withdraws(entry: &Entry, previous: &Entry) -> bool {
    let ends_previous = match (entry.body.kind, previous.body.kind) {
        // A revision with 0 minutes releases a lock.
        (RecordKind::Lock, RecordKind::Lock) => entry.body.minutes == Some(0) && previous.body.minutes != Some(0),
        kinds => kinds == (RecordKind::Rejection, RecordKind::Promotion),
    };
    ends_previous && entry.size() <= previous.size() + WITHDRAWAL_EXTRA_BYTES
}

/// Refuses a record that would take its author over the quota, unless the record is a withdrawal.
pub(crate) fn check(entry: &Entry, stored: &[Arc<Entry>], quota_bytes: u64) -> Result<(), Error> {
    let author = &entry.body.author;
    let size = entry.size();
    let used: u64 = stored.iter().filter(|it| it.body.author == *author).map(|it| it.size()).sum();
    let previous = stored.iter().find(|it| entry.body.of.as_ref() == Some(&it.id));
    if used + size <= quota_bytes || previous.is_some_and(|it| withdraws(entry, it)) {
        return Ok(());
    }
    Err(Error::Refused(format!(
        "{author} has used {used} of {quota_bytes} bytes for records, and this record needs {size}: ask an operator to \
         raise `quota_bytes` in brain.toml; you can still read, and release your locks"
    )))
}
