//! Keeps all repositories of one relay within the rate limits. docs/operate/forges.md#rate-limits has the arithmetic.
//!
//! The relay's loops ask `Pace` how long to pause. The pauses grow with the number of repositories. `Pace` also counts
//! the writing calls to GitHub, which have a limit of their own.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use redlatch_base::world::Monotonic;

use super::ForgeKind;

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

    /// This many milliseconds, multiplied by the number of repositories.
    fn for_each_repository(&self, millis: u64) -> Duration {
        Duration::from_millis(millis) * self.repositories.load(Ordering::Relaxed)
    }

    /// Pause between two polls of the pull requests. It is longer on GitLab, where a call uses up the rate limit even
    /// if its answer is unchanged.
    pub(crate) fn requests_interval(&self, kind: ForgeKind) -> Duration {
        self.for_each_repository(if kind == ForgeKind::Gitlab { 1_200 } else { 500 }).max(Duration::from_secs(2))
    }

    /// How often the refs are compared with the journal. The sentinel expects a report every minute.
    pub(crate) fn comparison_interval(&self) -> Duration {
        self.for_each_repository(1_000).clamp(Duration::from_secs(10), MINUTE)
    }

    /// How often the rules of the forge are read.
    pub(crate) fn rules_interval(&self) -> Duration {
        self.for_each_repository(12_000).max(MINUTE)
    }

    /// Pause between two listings of all refs. It grows with `foreign_refs`, the number of refs that the forge itself
    /// keeps, such as `refs/pull/1/head`.
    pub(crate) fn listing_interval(foreign_refs: usize) -> Duration {
        (Duration::from_millis(50) * foreign_refs.try_into().unwrap_or(u32::MAX)).min(HOUR)
    }

    /// Whether the writing calls of both the last minute and the last hour are below this percentage of their limit.
    pub(super) fn has_room(&self, now: Monotonic, percent: usize) -> bool {
        is_below(&self.writes.lock().unwrap_or_else(PoisonError::into_inner), now, percent)
    }

    /// Returns whether a writing call may be made now, and if so, counts it.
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
