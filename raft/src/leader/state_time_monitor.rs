//! Checks whether the leader lets state time move. State time is the journal's clock, and a tick is
//! the command that moves it, with clock readings of a majority. Pure.
//!
//! A tick alone proves nothing, because the leader chooses which readings it contains, and those
//! clocks may stand still. So a tick counts only if it brings state time close to this node's own
//! clock, or if state time has moved at least half as far as this node's clock. The second rule is
//! for a node whose clock is ahead of all others. Such a node must not complain about an honest
//! leader.

use std::time::Duration;

use redlatch_journal::authority::Clock;
use redlatch_link::world::Monotonic;
use redlatch_types::TickNumber;
use redlatch_types::limits::CLOCK_SKEW_MS_MAX;

use crate::planted::Bug;

/// The leader is at fault if state time stands still for this long while something could expire. An
/// honest leader writes a tick at least every ten seconds.
pub const STATE_TIME_STALL_MAX: Duration = Duration::from_secs(15);

/// The last tick that counted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StateTimeMonitor {
    clock: Clock,
    /// When this node first saw it.
    at: Monotonic,
}

impl StateTimeMonitor {
    /// Starts without a tick.
    pub(crate) fn new(now: Monotonic) -> StateTimeMonitor {
        let clock = Clock::default();
        StateTimeMonitor { clock, at: now }
    }

    /// Checks state time while this node's wall clock shows `wall_ms`. Returns the last tick that
    /// counted if no other tick has counted for too long.
    pub(crate) fn check(&mut self, now: Monotonic, wall_ms: u64, clock: Clock) -> Option<TickNumber> {
        if clock.tick != self.clock.tick && self.counts(now, wall_ms, clock.state_time) {
            *self = StateTimeMonitor { clock, at: now };
        }
        (now.since(self.at) >= STATE_TIME_STALL_MAX).then_some(self.clock.tick)
    }

    /// Whether a tick that moves state time to `state_time` counts.
    fn counts(&self, now: Monotonic, wall_ms: u64, state_time: u64) -> bool {
        let is_near = wall_ms.saturating_sub(state_time) <= CLOCK_SKEW_MS_MAX;
        let progress = Duration::from_millis(state_time.saturating_sub(self.clock.state_time));
        is_near || progress * 2 >= now.since(self.at) || Bug::AnyTickCounts.planted()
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
            let clock = Clock { tick: TickNumber(tick), state_time: START_MS + progress_ms };
            self.state_time_monitor.check(now, wall_ms, clock).map(|it| it.0)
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
