//! Wrong clocks for simulated processes: ahead or behind, too fast or too slow.
//!
//! ```text
//!   set_clock(process, ahead, percent) ─▶ wall: the true time plus an offset
//!                                      └▶ monotonic, and every wait: a percentage of the true speed, never back
//! ```
//!
//! A process without a setting uses the simulation's own clock. The clock of one process has no effect on other
//! processes, or on the order in which the simulation runs its tasks.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use madsim::task::NodeId;

thread_local! {
    static CLOCKS: RefCell<BTreeMap<NodeId, SkewedClock>> = const { RefCell::new(BTreeMap::new()) };
}

/// One wrong clock.
#[derive(Clone, Copy)]
struct SkewedClock {
    ahead_ms: i64,
    percent: u32,
    /// When this speed was set, by the true clock.
    since: Instant,
    /// What the process's clock showed at that moment.
    shown: Instant,
}

impl SkewedClock {
    fn monotonic(&self, now: Instant) -> Instant {
        let passed = now.saturating_duration_since(self.since);
        self.shown + passed * self.percent / 100
    }
}

/// Sets the clock of a simulated process: how many milliseconds its wall clock is ahead, and its speed in percent of
/// the true speed, at least 1.
pub fn set_clock(process: NodeId, ahead_ms: i64, percent: u32) {
    let now = Instant::now();
    CLOCKS.with_borrow_mut(|clocks| {
        let shown = clocks.get(&process).map_or(now, |it| it.monotonic(now));
        let clock = SkewedClock { ahead_ms, percent: percent.max(1), since: now, shown };
        clocks.insert(process, clock);
    });
}

/// Returns the clock of the calling process, if it was set.
fn own_clock() -> Option<SkewedClock> {
    CLOCKS.with_borrow(|clocks| {
        // `madsim::plugin::node` fails outside a task, so call it only if some process has a wrong clock.
        if clocks.is_empty() {
            return None;
        }
        clocks.get(&madsim::plugin::node()).copied()
    })
}

/// Returns the wall time that the calling process sees.
pub(super) fn wall(true_ms: u64) -> u64 {
    own_clock().map_or(true_ms, |clock| true_ms.saturating_add_signed(clock.ahead_ms))
}

/// Returns what the calling process's monotonic clock shows at the true time `now`.
pub fn monotonic(now: Instant) -> Instant {
    own_clock().map_or(now, |it| it.monotonic(now))
}

/// Returns how much true time passes while the calling process's clock advances by `span`.
pub fn true_duration(span: Duration) -> Duration {
    own_clock().map_or(span, |clock| span.checked_mul(100).map_or(Duration::MAX, |long| long / clock.percent))
}

#[cfg(test)]
mod tests {
    use madsim::runtime::Runtime;

    use super::super::{Monotonic, now_unix_ms, sleep};
    use super::*;

    #[test]
    fn skews_one_process_and_never_moves_its_clock_back() {
        Runtime::new().block_on(async {
            let handle = madsim::runtime::Handle::current();
            let process = handle.create_node().build();
            set_clock(process.id(), -60_000, 50);
            let (began, wall) = (Monotonic::now(), now_unix_ms());
            let theirs = process.spawn(async move {
                let begun = Monotonic::now();
                let behind = wall.saturating_sub(now_unix_ms());
                sleep(Duration::from_secs(4)).await;
                (begun, begun.elapsed(), behind)
            });
            let (begun, elapsed, behind) = theirs.await.expect("the task must not panic");
            assert!(elapsed >= Duration::from_secs(4) && elapsed < Duration::from_millis(4_050));
            assert!(began.elapsed() >= Duration::from_secs(8), "it is slow");
            assert!(behind > 59_000, "its wall clock is behind");
            set_clock(process.id(), 0, 100);
            let later = process.spawn(async { Monotonic::now() });
            let later = later.await.expect("the task must not panic");
            assert!(later.since(begun) >= elapsed, "it went back");
        });
    }
}
