//! Keeps all repositories of one relay within the rate limits. docs/operate/forges.md#rate-limits has the arithmetic.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use redlatch_base::world::Monotonic;

use super::Kind;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(60 * 60);
/// Most writing calls in each period. GitHub allows 80 and 500.
const WRITES_MAX: [(Duration, usize); 2] = [(MINUTE, 75), (HOUR, 480)];

/// What the repositories of one relay share.
#[derive(Default)]
pub(crate) struct Pace {
    repositories: AtomicU32,
    /// The times of the last hour's writing calls to GitHub.
    writes: Mutex<VecDeque<Monotonic>>,
}

impl Pace {
    pub(crate) fn set_repositories(&self, count: usize) {
        self.repositories.store(count.try_into().unwrap_or(u32::MAX), Ordering::Relaxed);
    }

    pub(crate) fn repositories(&self) -> usize {
        self.repositories.load(Ordering::Relaxed) as usize
    }

    fn for_each_repository(&self, millis: u64) -> Duration {
        Duration::from_millis(millis) * self.repositories.load(Ordering::Relaxed)
    }

    /// Pause between two looks at the pull requests. GitLab also counts a call whose answer is unchanged.
    pub(crate) fn requests_interval(&self, kind: Kind) -> Duration {
        self.for_each_repository(if kind == Kind::Gitlab { 1_200 } else { 500 }).max(Duration::from_secs(2))
    }

    /// How often the refs are compared with the journal. The sentinel expects a report every minute.
    pub(crate) fn survey_interval(&self) -> Duration {
        self.for_each_repository(1_000).clamp(Duration::from_secs(10), MINUTE)
    }

    /// How often the rules of the forge are read.
    pub(crate) fn rules_interval(&self) -> Duration {
        self.for_each_repository(12_000).max(MINUTE)
    }

    /// Pause after a listing of all refs that has shown this many of the forge's own, such as `refs/pull/1/head`.
    pub(crate) fn listing_interval(foreign_refs: usize) -> Duration {
        (Duration::from_millis(50) * foreign_refs.try_into().unwrap_or(u32::MAX)).min(HOUR)
    }

    /// Whether each period has used less than this share of its writing calls.
    pub(super) fn has_room(&self, now: Monotonic, percent: usize) -> bool {
        is_below(&self.writes.lock().unwrap_or_else(PoisonError::into_inner), now, percent)
    }

    /// Counts a writing call. Returns false if the call must wait.
    pub(super) fn admit_write(&self, now: Monotonic) -> bool {
        let mut writes = self.writes.lock().unwrap_or_else(PoisonError::into_inner);
        writes.retain(|it| now.since(*it) < HOUR);
        let is_admitted = is_below(&writes, now, 100);
        writes.extend(is_admitted.then_some(now));
        is_admitted
    }
}

fn is_below(writes: &VecDeque<Monotonic>, now: Monotonic, percent: usize) -> bool {
    let within = |period| writes.iter().filter(|it| now.since(**it) < period).count();
    WRITES_MAX.iter().all(|(period, most)| within(*period) < most * percent / 100)
}
