//! The proof test of the stop path: the sentinel sends test pulses along the path that a RED takes,
//! and tracks the age of the last pulse that arrived.
//!
//! ```text
//!   due ─▶ TestPulse ─▶ actuator ─▶ journal ─▶ StopPathProven, proven ─▶ age = now - time of sending
//! ```
//!
//! A pulse has arrived only when its leaf is proven. Each pulse contains the latest time of the journal's clock
//! (`state_time`) that the sentinel knows. Ages are measured with the monotonic clock of the process that sent the
//! pulse. So this file ignores the pulses of an earlier process, although the journal accepts them.

use std::collections::BTreeMap;

use redlatch_types::event::Event;
use redlatch_types::limits::{PROOF_TEST_AGE_MS_MAX, PROOF_TEST_EVERY_MS, TICK_AGE_MS_MAX};
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::TestPulse;

/// Pause before a pulse is sent again, in milliseconds.
pub const PULSE_AGAIN_MS: u64 = 2_000;
/// Most pulses that are pending at a time.
const SENT_MAX: usize = 8;

/// The pending pulses, and the last one that arrived.
#[derive(Debug, Clone, Default)]
pub struct Pulses {
    /// When the next pulse is due.
    due: u64,
    /// When each pulse was first sent, by the state time that it names.
    sent: BTreeMap<u64, u64>,
    /// When the latest proven pulse was sent.
    last_arrived: Option<u64>,
}

impl Pulses {
    /// The pulse to send at `now`. `None` if none is due. `state_time` is the latest known state
    /// time.
    pub fn handle_timeout(&mut self, now: u64, state_time: u64) -> Option<TestPulse> {
        if now < self.due {
            return None;
        }
        self.due = now.saturating_add(PULSE_AGAIN_MS);
        self.sent.entry(state_time).or_insert(now);
        while self.sent.len() > SENT_MAX {
            self.sent.pop_first();
        }
        Some(TestPulse { state_time })
    }

    /// Records the proof that a pulse arrived. Returns the time at which the pulse was sent. `None` if the event
    /// is not about a pending pulse of this process.
    pub fn handle_event(&mut self, event: &ProvenEvent) -> Option<u64> {
        let Event::StopPathProven { pulse_time: pulse_state_time, recorded_at: arrival_state_time, .. } = event.event()
        else {
            return None;
        };
        let sent_at = self.sent.get(pulse_state_time).copied()?;
        self.sent.retain(|state_time, _| state_time > pulse_state_time);
        self.last_arrived = self.last_arrived.max(Some(sent_at));
        // After a long idle time the first pulse names an old state time, so the journal counts it
        // as old. Its arrival has produced a newer state time. So leave `due` unchanged, and the next pulse follows
        // soon.
        let is_outdated = arrival_state_time.saturating_sub(*pulse_state_time) > 2 * PROOF_TEST_EVERY_MS;
        if !is_outdated {
            self.due = sent_at.saturating_add(PROOF_TEST_EVERY_MS);
        }
        Some(sent_at)
    }

    /// How long ago the latest proven pulse was sent, in milliseconds. `None` if none has arrived
    /// since the start.
    pub fn age(&self, now: u64) -> Option<u64> {
        self.last_arrived.map(|sent_at| now.saturating_sub(sent_at))
    }

    /// Whether the last proven pulse is recent enough for the journal.
    pub fn is_proven(&self, now: u64) -> bool {
        self.age(now).is_some_and(|age| age <= PROOF_TEST_AGE_MS_MAX)
    }
}

/// How far state time is ahead of this machine's clock, in milliseconds. Negative if it is behind.
///
/// `arrival_state_time` is the state time at which the journal accepted a pulse. `sent_clock` and `read_clock`
/// are this machine's clock when the pulse was sent, and when its proof was read. Any state time between those
/// two counts as no skew. State time may also lag by the age of the journal's last tick.
pub fn clock_skew(arrival_state_time: u64, sent_clock: u64, read_clock: u64) -> i64 {
    let earliest = sent_clock.saturating_sub(TICK_AGE_MS_MAX);
    let ahead = arrival_state_time.saturating_sub(read_clock);
    let behind = earliest.saturating_sub(arrival_state_time);
    let millis = |span: u64| i64::try_from(span).unwrap_or(i64::MAX);
    millis(ahead) - millis(behind)
}
