//! Keeps an index of the whole journal, so that pages can list and search past actions without asking a node. A
//! background task adds the new leaves to the index.
//!
//! ```text
//!   nodes: new leaves ─▶ index ─▶ pages
//!                          ↕
//!                        a file in the cache, so that the next start reads only newer leaves
//! ```
//!
//! The index trusts the nodes, and checks no proof. Nothing that a person signs comes from the index.

pub(crate) mod index;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use minicbor::{Decode, Encode};
use redlatch_base::file::{self, Access};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::tail::{Tail, TailPoll};
use redlatch_client::{Client, Failure};
use redlatch_terminal::CommonOptions;
use redlatch_terminal::output::note;
use redlatch_types::event::Event;
use redlatch_types::{Canonical, Digest};

use index::HistoryIndex;

/// The name of the file in the cache. Change the name whenever a saved field changes its meaning, so that old files are
/// not read.
const CACHE_FILE: &str = "history-1.cbor";
/// Pause between two polls.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long connections are used before the configuration is read again.
const CLIENT_LIFETIME: Duration = Duration::from_secs(60);
/// The file is written again when the journal has grown by more than this fraction of its saved size: 50 means 1/50.
const GROWTH_BETWEEN_SAVES: u64 = 50;

/// The index, and how far it reaches.
#[derive(Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct CachedHistory {
    #[n(0)]
    pub(crate) index: HistoryIndex,
    /// The number of leaves that were read.
    #[n(1)]
    pub(crate) size: u64,
    /// Identifies the indexed journal by its organism and by the number of its history, which changes with a recovery.
    #[n(2)]
    journal: String,
    /// The digest of the last leaf that was read.
    #[n(3)]
    last_leaf: Option<Digest>,
    /// Whether this build could not read a leaf.
    #[cbor(skip)]
    pub(crate) has_gaps: bool,
    /// Whether the latest poll has reached the end of the journal.
    #[cbor(skip)]
    pub(crate) is_caught_up: bool,
}

impl CachedHistory {
    /// Empties the index if it was built from a different journal.
    fn switch_to(&mut self, journal: String) {
        if self.journal != journal {
            *self = CachedHistory { journal, ..CachedHistory::default() };
        }
    }

    /// Adds the next leaf to the index, or accepts a repeat of the last known leaf. Any other leaf shows that the nodes
    /// have a different journal. In that case, empties the index and returns `false`.
    fn add_leaf(&mut self, position: u64, leaf: &[u8]) -> bool {
        let digest = Some(Digest::of(leaf));
        if position == self.size {
            match Event::from_canonical(leaf) {
                Ok(event) => self.index.apply(position, &event),
                Err(_) => self.has_gaps = true,
            }
            self.size = position + 1;
            self.last_leaf = digest;
        } else if digest != self.last_leaf {
            *self = CachedHistory::default();
        }
        self.size > 0
    }

    /// Reads the file, which holds a digest and then the encoded history. A missing or damaged file gives an empty
    /// history.
    fn load(path: &Path) -> CachedHistory {
        let bytes = std::fs::read(path).unwrap_or_default();
        let checked = bytes.split_first_chunk().filter(|(digest, rest)| Digest::of(rest).0 == **digest);
        checked.and_then(|(_, rest)| minicbor::decode(rest).ok()).unwrap_or_default()
    }

    fn save(&self, path: &Path) {
        // Do not save an index with gaps, so that a newer build reads the leaves that this build could not decode.
        if self.has_gaps {
            return;
        }
        let bytes = self.to_canonical();
        if let Err(error) = file::replace_file(path, &[&Digest::of(&bytes).0, &bytes[..]].concat(), Access::Private) {
            note(&format!("the next start will read the whole journal again: {error}"));
        }
    }
}

/// The history that pages read while it grows.
#[derive(Clone, Default)]
pub(crate) struct SharedHistory(Arc<RwLock<CachedHistory>>);

impl SharedHistory {
    /// Locks the history for reading. Never take a second guard while holding this one, because that can deadlock.
    pub(crate) fn read(&self) -> RwLockReadGuard<'_, CachedHistory> {
        self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut CachedHistory) -> T) -> T {
        change(&mut self.0.write().unwrap_or_else(PoisonError::into_inner))
    }

    /// Reads the journal until the process ends.
    pub(crate) async fn follow(self, common: CommonOptions, cache: PathBuf) {
        let path = cache.join(CACHE_FILE);
        let loaded = tokio::task::block_in_place(|| CachedHistory::load(&path));
        let mut saved_size = loaded.size;
        self.change(|it| *it = loaded);
        loop {
            // Drop the error, because the status line on each page already says why no node answers.
            if self.follow_for_a_while(&common, &path, &mut saved_size).await.is_err() {
                self.change(|it| it.is_caught_up = false);
                world::sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Polls for new leaves with one client for `CLIENT_LIFETIME`. `saved_size` is the number of leaves at the last
    /// save.
    async fn follow_for_a_while(
        &self,
        common: &CommonOptions,
        path: &Path,
        saved_size: &mut u64,
    ) -> Result<(), Failure> {
        let client = common.client("approver")?;
        let until = Monotonic::now().plus(CLIENT_LIFETIME);
        while Monotonic::now() < until {
            self.read_new_leaves(&client.for_call().await?, until).await?;
            let size = self.read().size;
            if size.abs_diff(*saved_size) > *saved_size / GROWTH_BETWEEN_SAVES {
                tokio::task::block_in_place(|| self.read().save(path));
                *saved_size = size;
            }
            world::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn read_new_leaves(&self, client: &Client, until: Monotonic) -> Result<(), Failure> {
        self.change(|it| it.switch_to(client.journal()));
        // Read the last known leaf again, so that `add_leaf` notices another journal.
        let mut leaves = Tail::until_end(&client.nodes, self.read().size.saturating_sub(1));
        while Monotonic::now() < until {
            let deadline = Monotonic::now().plus(client.deadline());
            match leaves.poll(deadline).await? {
                TailPoll::Leaf(it) if self.change(|history| history.add_leaf(it.position, &it.leaf)) => {}
                // `add_leaf` has emptied the index, so the next poll starts at the first leaf.
                TailPoll::Leaf(_) => break,
                TailPoll::NoNewLeaf => {
                    // Before the deadline, `Nothing` means the end of the journal. After it, it may mean a timeout.
                    self.change(|history| history.is_caught_up = Monotonic::now() < deadline);
                    break;
                }
                TailPoll::Unreachable(error) => return Err(error.into()),
            }
        }
        Ok(())
    }
}
