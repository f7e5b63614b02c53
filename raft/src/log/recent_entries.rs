//! The newest entries of the log, in memory.
//!
//! openraft reads each entry again for every follower and to apply it. Without this copy each read
//! would search the engine, check the checksum and copy the batch. The log store answers from here
//! only while the engine works, and never for an entry that is not written yet.

use std::collections::VecDeque;

use openraft::EntryPayload;

use crate::log::config::Entry;

/// Most entries that are kept. At most three are on their way to the followers at once.
const ENTRIES_MAX: usize = 64;

/// About how many bytes of batches are kept.
const BYTES_MAX: usize = 4 << 20;

/// The end of the log. Its entries have consecutive indexes.
#[derive(Debug, Default)]
pub(crate) struct RecentEntries {
    entries: VecDeque<Entry>,
    bytes: usize,
}

impl RecentEntries {
    /// Adds the new last entry of the log.
    pub(crate) fn push(&mut self, entry: Entry) {
        let last = self.entries.back().map(|last| last.log_id.index);
        if last.is_some_and(|last| last.checked_add(1) != Some(entry.log_id.index)) {
            self.clear();
        }
        self.bytes += byte_len(&entry);
        self.entries.push_back(entry);
        while self.entries.len() > ENTRIES_MAX || self.bytes > BYTES_MAX {
            let Some(oldest) = self.entries.pop_front() else {
                break;
            };
            self.bytes -= byte_len(&oldest);
        }
    }

    /// Forgets everything. The log store calls this when it deletes entries at either end of the log.
    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Returns the entries of `[from, to)`, and stops after the entry with which their size reaches `bytes_max`.
    /// `None` if the range is empty, or the entry at `from` is not kept here.
    pub(crate) fn range(&self, from: u64, to: u64, bytes_max: usize) -> Option<Vec<Entry>> {
        let first = self.entries.front()?.log_id.index;
        let skipped = usize::try_from(from.checked_sub(first)?).ok()?;
        if from >= to || skipped >= self.entries.len() {
            return None;
        }
        let mut bytes = 0;
        let mut wanted = Vec::new();
        for entry in self.entries.iter().skip(skipped) {
            if entry.log_id.index >= to || bytes >= bytes_max {
                break;
            }
            bytes += byte_len(entry);
            wanted.push(entry.clone());
        }
        Some(wanted)
    }
}

fn byte_len(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(batch) => batch.byte_len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::log::batch::Batch;
    use crate::log::config::LogId;

    fn entry(index: u64, bytes: usize) -> Entry {
        Entry {
            log_id: LogId::new_term_index(1, index),
            payload: EntryPayload::Normal(Batch::from_log(vec![0; bytes])),
        }
    }

    fn indexes(recent: &RecentEntries, from: u64, to: u64, bytes_max: usize) -> Option<Vec<u64>> {
        let entries = recent.range(from, to, bytes_max)?;
        Some(entries.iter().map(|entry| entry.log_id.index).collect())
    }

    #[test]
    fn returns_a_range_only_if_its_first_entry_is_kept() {
        let mut recent = RecentEntries::default();
        assert_eq!(indexes(&recent, 0, 9, usize::MAX), None);
        (5..=8).for_each(|index| recent.push(entry(index, 10)));
        assert_eq!(indexes(&recent, 5, 9, usize::MAX), Some(vec![5, 6, 7, 8]));
        assert_eq!(indexes(&recent, 6, 8, usize::MAX), Some(vec![6, 7]));
        assert_eq!(indexes(&recent, 7, u64::MAX, usize::MAX), Some(vec![7, 8]));
        for (from, to) in [(4, 9), (9, 10), (6, 6), (7, 6)] {
            assert_eq!(indexes(&recent, from, to, usize::MAX), None);
        }
        assert_eq!(indexes(&recent, 5, 9, 1), Some(vec![5]));
        assert_eq!(indexes(&recent, 5, 9, 20), Some(vec![5, 6]));
    }

    #[test]
    fn keeps_few_entries_and_few_bytes() {
        let mut recent = RecentEntries::default();
        (0..100).for_each(|index| recent.push(entry(index, 1)));
        assert_eq!(recent.entries.len(), ENTRIES_MAX);
        recent.push(entry(100, BYTES_MAX));
        assert_eq!(indexes(&recent, 100, 101, 1), Some(vec![100]));
        assert_eq!(recent.entries.len(), 1);
        recent.push(entry(101, 1));
        assert_eq!((recent.entries.len(), recent.bytes), (1, 1));
    }

    #[test]
    fn starts_again_after_a_gap() {
        let mut recent = RecentEntries::default();
        recent.push(entry(1, 1));
        recent.push(entry(7, 1));
        assert_eq!(indexes(&recent, 1, 9, usize::MAX), None);
        assert_eq!(indexes(&recent, 7, 9, usize::MAX), Some(vec![7]));
    }
}
