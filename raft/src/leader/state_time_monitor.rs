//! Checks whether the leader's ticks move state time. `tasks/depose.rs` calls this pure code regularly, and
//! complains about the leader if a tick is missing.
//!
//! A tick alone proves nothing, because the leader chooses which readings it contains, and those
//! clocks may stand still. So a tick counts only if it brings state time close to this node's own
//! clock, or if state time has moved at least half as far as this node's clock. The second rule is
//! for a node whose clock is ahead of all others. Such a node must not complain about an honest
//! leader.
//!
//! At higher feature levels the leader ticks only when needed. At lower levels it ticks regularly
//! while anything can expire.

use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_journal::authority::{Authority, StateClock};
use redlatch_model::deadlines::{has_deadlines, is_tick_due, ticks_on_demand};
use redlatch_types::TickNumber;
use redlatch_types::limits::CLOCK_SKEW_MS_MAX;

use crate::planted::Bug;

/// The leader is at fault if state time stands still for this long while a tick is due. While ticks are due, an honest
/// leader writes a tick at least every ten seconds.
pub const STATE_TIME_STALL_MAX: Duration = Duration::from_secs(15);
/// How long after a deadline the leader may take for its tick.
const DEADLINE_GRACE_MS: u64 = 5_000;
/// If ticks have disagreed with this node's clock for this long, and no majority has deposed the leader, then this
/// node's clock is the wrong one. The node then stops applying the strict rule of `tick_counts`.
const STRICT_RULE_ENDS_AFTER: Duration = Duration::from_secs(60);

/// Remembers the last tick that counted, to tell when the next one is overdue.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StateTimeMonitor {
    /// The journal's clock after that tick.
    clock: StateClock,
    /// When this node first saw that tick.
    at: Monotonic,
    /// Since when no tick has agreed with this node's clock. `None` if the latest tick agreed.
    /// A disagreement alone is no fault, because after a restart the ticks may just be old.
    skewed_since: Option<Monotonic>,
}

impl StateTimeMonitor {
    /// Starts without a tick.
    pub(crate) fn new(now: Monotonic) -> StateTimeMonitor {
        StateTimeMonitor { clock: StateClock::default(), at: now, skewed_since: None }
    }

    /// If a tick is overdue, returns the number of the last tick that counted. `wall_ms` is this node's wall clock.
    pub(crate) fn missing_tick(&mut self, now: Monotonic, wall_ms: u64, authority: &Authority) -> Option<TickNumber> {
        let on_demand = ticks_on_demand(authority);
        let stalled = self.check(now, wall_ms, authority.clock, on_demand);
        // A lasting disagreement makes a tick due, because this node's clock counts as unfit until a new tick agrees
        // with it.
        let is_skewed = self.skewed_since.is_some_and(|since| now.since(since) >= STATE_TIME_STALL_MAX);
        stalled.filter(|_| {
            if on_demand {
                is_skewed || is_tick_due(authority, wall_ms.saturating_sub(DEADLINE_GRACE_MS))
            } else {
                has_deadlines(authority)
            }
        })
    }

    /// Judges the journal's latest tick. If no tick has counted for `STATE_TIME_STALL_MAX`, returns the number of the
    /// last tick that did.
    fn check(&mut self, now: Monotonic, wall_ms: u64, clock: StateClock, on_demand: bool) -> Option<TickNumber> {
        if clock.tick != self.clock.tick {
            let is_skewed = wall_ms.abs_diff(clock.state_time) > CLOCK_SKEW_MS_MAX;
            self.skewed_since = is_skewed.then_some(self.skewed_since.unwrap_or(now));
            let is_strict =
                on_demand && self.skewed_since.is_none_or(|since| now.since(since) < STRICT_RULE_ENDS_AFTER);
            if self.tick_counts(now.since(self.at), wall_ms, clock.state_time, is_strict) {
                self.clock = clock;
                self.at = now;
            }
        }
        (now.since(self.at) >= STATE_TIME_STALL_MAX).then_some(self.clock.tick)
    }

    /// Whether a tick that moves state time to `state_time` counts. `elapsed` is the time since the last tick that
    /// counted.
    ///
    /// With `is_strict`, state time may lag behind `elapsed` by at most `STATE_TIME_STALL_MAX`. Ticks on demand can be
    /// far apart, and half of a long idle time would be too little progress.
    fn tick_counts(&self, elapsed: Duration, wall_ms: u64, state_time: u64, is_strict: bool) -> bool {
        let is_near = wall_ms.saturating_sub(state_time) <= CLOCK_SKEW_MS_MAX;
        let progress = Duration::from_millis(state_time.saturating_sub(self.clock.state_time));
        // State time may lose at most what it has moved, so it must move at least half as far as this node's clock.
        let lag_max = if is_strict { progress.min(STATE_TIME_STALL_MAX) } else { progress };
        is_near || progress + lag_max >= elapsed || Bug::AnyTickCounts.planted()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// State time when the tests begin.
    const START_MS: u64 = 1_000_000;

    /// A node that has just seen tick 1, and its wall clock at that time.
    struct Node {
        started: Monotonic,
        state_time_monitor: StateTimeMonitor,
        ahead_ms: u64,
    }

    impl Node {
        fn new(ahead_ms: u64) -> Node {
            let started = Monotonic::now();
            let mut node = Node { started, state_time_monitor: StateTimeMonitor::new(started), ahead_ms };
            assert_eq!(node.check(0, 1, 0), None);
            node
        }

        /// After this many seconds the given tick arrives, and state time has moved by this many
        /// milliseconds.
        fn check(&mut self, after_s: u64, tick: u64, progress_ms: u64) -> Option<u64> {
            let now = self.started.plus(Duration::from_secs(after_s));
            let wall_ms = START_MS + self.ahead_ms + after_s * 1_000;
            let clock = StateClock { tick: TickNumber(tick), state_time: START_MS + progress_ms };
            self.state_time_monitor.check(now, wall_ms, clock, true).map(|it| it.0)
        }

        /// When the leader is first at fault, if a tick each second moves state time by this many
        /// milliseconds.
        fn first_fault_s(&mut self, step_ms: u64) -> Option<u64> {
            (1..60).find(|it| self.check(*it, 1 + it, it * step_ms).is_some())
        }
    }

    #[test]
    fn reports_stalled_time_after_fifteen_seconds_without_a_tick() {
        let mut node = Node::new(0);
        assert_eq!(node.check(14, 1, 0), None);
        assert_eq!(node.check(15, 1, 0), Some(1));
        assert_eq!(node.check(16, 2, 16_000), None);
        assert_eq!(node.check(31, 2, 16_000), Some(2));
    }

    #[test]
    fn ignores_ticks_that_move_time_too_slowly() {
        // Ticks within two seconds of the own clock count.
        assert_eq!(Node::new(0).first_fault_s(0), Some(17));
        assert_eq!(Node::new(0).first_fault_s(400), Some(18));
        assert_eq!(Node::new(0).first_fault_s(500), None);
    }

    #[test]
    fn ignores_a_tick_that_covers_only_most_of_an_idle_hour() {
        assert_eq!(Node::new(0).check(3_600, 2, 3_500_000), Some(1));
        assert_eq!(Node::new(60_000).check(3_600, 2, 3_600_000), None);
    }

    #[test]
    fn a_fast_clock_forgives_the_time_lost_when_the_others_were_corrected() {
        let mut node = Node::new(0);
        assert_eq!(node.check(40, 2, 10_000), Some(1));
        assert_eq!(node.check(100, 3, 70_000), None);
    }

    #[test]
    fn a_fast_clock_does_not_blame_an_honest_leader() {
        assert_eq!(Node::new(3_600_000).first_fault_s(1_000), None);
    }

    #[test]
    fn does_not_blame_a_leader_after_clocks_were_set_back() {
        let mut node = Node::new(0);
        // All clocks were an hour ahead.
        assert!((1..60).all(|it| node.check(it, 1 + it, 3_600_000).is_none()));
    }
}
