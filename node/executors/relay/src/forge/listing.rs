//! Keeps the list of open pull requests current. docs/operate/forges.md#rate-limits has the arithmetic.
//!
//! Each item of GitHub's list repeats its repository, so any push changes every page. A long list is therefore read
//! whole only now and then. In between, the relay reads the pull requests that have changed last.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::world::Monotonic;

use super::api::PAGE_LENGTH;
use super::{Api, ApiError, PullRequest};

/// What each full page adds to the pause between two reads of the whole list.
const PAUSE_PER_PAGE: Duration = Duration::from_secs(6);
/// Most pages of changes. After more changes, the whole list is read.
const CHANGED_PAGES_MAX: usize = 4;

/// The open pull requests. In a long list, a closed one stays until the next read of the whole list.
#[derive(Default)]
pub(crate) struct OpenPulls {
    known: BTreeMap<u64, PullRequest>,
    listed_at: Option<Monotonic>,
}

impl OpenPulls {
    /// Asks the forge. The pull request that has changed last comes first.
    pub(crate) async fn refresh(&mut self, api: &Api) -> Result<Vec<PullRequest>, ApiError> {
        let pause = PAUSE_PER_PAGE * u32::try_from(self.known.len() / PAGE_LENGTH).unwrap_or(0);
        if self.listed_at.is_none_or(|it| it.elapsed() >= pause) || !self.read_changes(api).await? {
            self.known = api.open_pull_requests().await?.into_iter().map(|it| (it.number, it)).collect();
            self.listed_at = Some(Monotonic::now());
        }
        let mut all = Vec::from_iter(self.known.values().cloned());
        all.sort_by_key(|it| Reverse((it.updated_at, it.number)));
        Ok(all)
    }

    /// Returns whether it has read all changes.
    async fn read_changes(&mut self, api: &Api) -> Result<bool, ApiError> {
        let mut changed = Vec::new();
        for page in 1..=CHANGED_PAGES_MAX {
            let pulls = api.last_changed_pull_requests(page).await?;
            let is_complete = pulls.last().is_none_or(|it| self.known.get(&it.number) == Some(it));
            changed.extend(pulls.into_iter().map(|it| (it.number, it)));
            if is_complete {
                self.known.extend(changed);
                return Ok(true);
            }
        }
        Ok(false)
    }
}
