//! Compares this node's clock with state time. State time stands still between ticks, so the node compares only at a
//! tick.
//!
//! If the clock is more than 2 s off, the node cosigns no new commits until the clock is within that limit at a later
//! tick. If the clock stays off for 10 s, the node reports `clock_unfit`.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_raft::shared::WallClock;
use redlatch_types::TickNumber;
use redlatch_types::limits::{CLOCK_SKEW_MS_MAX, CLOCK_UNFIT_AFTER_MS};

/// The node's clock, and its difference from state time.
#[derive(Debug)]
pub struct ClockFitness {
    clock: WallClock,
    last: Mutex<LastComparison>,
}

#[derive(Debug, Default)]
struct LastComparison {
    /// The last compared tick. 0 before the first one.
    tick: TickNumber,
    /// Own clock minus state time at that tick.
    skew_ms: i64,
    /// Since when the clock has been outside the limit at every tick. `None` while the clock is fit.
    unfit_since: Option<Monotonic>,
    is_unfit_too_long: bool,
}

impl ClockFitness {
    /// The clock counts as fit until the first comparison. `last_tick` is the last tick that was applied
    /// before this start. It is not compared, because its age is unknown.
    pub fn new(clock: WallClock, last_tick: TickNumber) -> ClockFitness {
        let last = LastComparison { tick: last_tick, ..LastComparison::default() };
        ClockFitness { clock, last: Mutex::new(last) }
    }

    /// The current time.
    pub fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    /// Compares the clock with the last tick, unless this tick was compared before. The genesis is
    /// not a tick.
    pub fn compare(&self, tick: TickNumber, state_time_ms: u64) {
        let now_ms = self.clock.now_ms();
        let at = Monotonic::now();
        self.compare_at(tick, state_time_ms, now_ms, at);
    }

    fn compare_at(&self, tick: TickNumber, state_time_ms: u64, now_ms: u64, at: Monotonic) {
        let mut last = self.lock();
        if tick <= last.tick {
            return;
        }
        last.tick = tick;
        last.skew_ms = difference(now_ms, state_time_ms);
        if last.skew_ms.unsigned_abs() <= CLOCK_SKEW_MS_MAX {
            last.unfit_since = None;
            last.is_unfit_too_long = false;
            return;
        }
        let since = *last.unfit_since.get_or_insert(at);
        last.is_unfit_too_long = at.since(since) >= Duration::from_millis(CLOCK_UNFIT_AFTER_MS);
    }

    /// Whether the clock was within the limit at the last tick.
    pub fn is_fit(&self) -> bool {
        self.lock().unfit_since.is_none()
    }

    /// Whether the node must report `clock_unfit`.
    pub fn is_unfit_too_long(&self) -> bool {
        self.lock().is_unfit_too_long
    }

    /// Own clock minus state time at the last tick, in milliseconds.
    pub fn skew_ms(&self) -> i64 {
        self.lock().skew_ms
    }

    fn lock(&self) -> MutexGuard<'_, LastComparison> {
        // The values are plain, so they stay usable after a panic elsewhere.
        self.last.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// `a - b`, limited to the range of the type.
fn difference(a: u64, b: u64) -> i64 {
    let signed = |distance: u64| i64::try_from(distance).unwrap_or(i64::MAX);
    if a >= b { signed(a - b) } else { -signed(b - a) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fitness() -> ClockFitness {
        ClockFitness::new(WallClock::new(|| 0), TickNumber(0))
    }

    #[test]
    fn a_clock_is_fit_within_two_seconds_of_state_time() {
        let at = Monotonic::now();
        for (now_ms, fit) in [(12_000, true), (12_001, false), (8_000, true), (7_999, false)] {
            let fitness = fitness();
            fitness.compare_at(TickNumber(1), 10_000, now_ms, at);
            assert_eq!(fitness.is_fit(), fit, "{now_ms}");
        }
    }

    #[test]
    fn reports_an_unfit_clock_after_ten_seconds_until_a_good_tick() {
        let fitness = fitness();
        let begun = Monotonic::now();
        let later = begun.plus(Duration::from_millis(CLOCK_UNFIT_AFTER_MS));
        fitness.compare_at(TickNumber(1), 10_000, 0, begun);
        assert!(!fitness.is_fit() && !fitness.is_unfit_too_long());
        fitness.compare_at(TickNumber(2), 20_000, 0, later);
        assert!(fitness.is_unfit_too_long());
        fitness.compare_at(TickNumber(3), 21_000, 21_000, later);
        assert!(fitness.is_fit() && !fitness.is_unfit_too_long());
    }

    #[test]
    fn ignores_the_tick_from_before_this_boot() {
        let fitness = ClockFitness::new(WallClock::new(|| 0), TickNumber(7));
        fitness.compare(TickNumber(7), 10_000);
        assert!(fitness.is_fit());
        fitness.compare(TickNumber(8), 10_000);
        assert!(!fitness.is_fit());
    }

    #[test]
    fn ignores_the_genesis_and_repeated_ticks() {
        let fitness = fitness();
        let at = Monotonic::now();
        fitness.compare_at(TickNumber(0), 10_000, 99_000, at);
        fitness.compare_at(TickNumber(1), 10_000, 10_000, at);
        fitness.compare_at(TickNumber(1), 10_000, 99_000, at);
        assert!(fitness.is_fit());
    }
}
