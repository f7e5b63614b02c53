//! Keeps the list of open pull requests current. docs/operate/forges.md#rate-limits has the arithmetic.
//!
//! Each item of GitHub's list includes the data of its repository. So any push changes every page, and no page can come
//! from the cache. The relay therefore reads a long list completely only now and then. In between, it reads only the
//! most recently changed pull requests.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::world::Monotonic;

use super::api::PAGE_LENGTH;
use super::{ApiError, ForgeApi, PullRequest};

/// What each full page adds to the pause between two reads of the whole list.
const PAUSE_PER_PAGE: Duration = Duration::from_secs(6);
/// Most pages of recently changed pull requests to read. If more have changed, the whole list is read.
const CHANGED_PAGES_MAX: usize = 4;

/// The open pull requests. In a long list, a closed pull request stays until the next read of the whole list.
#[derive(Default)]
pub(crate) struct OpenPulls {
    known: BTreeMap<u64, PullRequest>,
    /// When the whole list was last read.
    listed_at: Option<Monotonic>,
}

impl OpenPulls {
    /// Updates the list from the forge, and returns it with the most recently changed pull request first.
    pub(crate) async fn refresh(&mut self, api: &ForgeApi) -> Result<Vec<PullRequest>, ApiError> {
        let pause = PAUSE_PER_PAGE * u32::try_from(self.known.len() / PAGE_LENGTH).unwrap_or(0);
        let is_full_read_due = self.listed_at.is_none_or(|it| it.elapsed() >= pause);
        if is_full_read_due || !self.read_changes(api).await? {
            self.known = api.open_pull_requests().await?.into_iter().map(|pull| (pull.number, pull)).collect();
            self.listed_at = Some(Monotonic::now());
        }
        let mut all = Vec::from_iter(self.known.values().cloned());
        all.sort_by_key(|pull| Reverse((pull.updated_at, pull.number)));
        Ok(all)
    }

    /// Reads the recently changed pull requests into the list. Returns `false`, and changes nothing, if they fill more
    /// than `CHANGED_PAGES_MAX` pages.
    async fn read_changes(&mut self, api: &ForgeApi) -> Result<bool, ApiError> {
        let mut changed = Vec::new();
        for page in 1..=CHANGED_PAGES_MAX {
            let pulls = api.last_changed_pull_requests(page).await?;
            // If the page's last pull request is unchanged, all older ones are unchanged too.
            let is_complete = pulls.last().is_none_or(|pull| self.known.get(&pull.number) == Some(pull));
            changed.extend(pulls.into_iter().map(|pull| (pull.number, pull)));
            if is_complete {
                self.known.extend(changed);
                return Ok(true);
            }
        }
        Ok(false)
    }
}
