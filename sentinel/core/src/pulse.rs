//! The proof test of the stop path: the sentinel sends test pulses along the way of a RED, and
//! measures how long ago one arrived.
//!
//! ```text
//!   due ─▶ TestPulseV1 ─▶ actuator ─▶ journal ─▶ StopPathProven, proven ─▶ age = now - time of sending
//! ```
//!
//! A pulse has arrived only when its leaf is proven. It names the latest *state time*, the
//! journal's clock, that the sentinel knows. Ages come from the monotonic clock of the process that
//! sent the pulse. So pulses of an earlier process count in the journal, but not here.

use std::collections::BTreeMap;

use redlatch_types::event::Event;
use redlatch_types::limits::{PROOF_TEST_AGE_MS_MAX, PROOF_TEST_EVERY_MS, TICK_AGE_MS_MAX};
use redlatch_types::proven::ProvenEvent;
use redlatch_types::records::TestPulseV1;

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
    pub fn handle_timeout(&mut self, now: u64, state_time: u64) -> Option<TestPulseV1> {
        if now < self.due {
            return None;
        }
        self.due = now.saturating_add(PULSE_AGAIN_MS);
        self.sent.entry(state_time).or_insert(now);
        while self.sent.len() > SENT_MAX {
            self.sent.pop_first();
        }
        Some(TestPulseV1 { state_time })
    }

    /// Takes the proof that a pulse arrived. Returns when the pulse was sent, if this process sent
    /// it.
    pub fn handle_event(&mut self, event: &ProvenEvent) -> Option<u64> {
        let Event::StopPathProven(as_of, known_at, ..) = event.event() else {
            return None;
        };
        let sent_at = self.sent.get(as_of).copied()?;
        self.sent.retain(|state_time, _| state_time > as_of);
        self.last_arrived = self.last_arrived.max(Some(sent_at));
        // After a long idle time the first pulse names an old state time, so the journal counts it
        // as old. Its arrival has produced a newer state time, so send another pulse soon.
        let is_outdated = known_at.saturating_sub(*as_of) > 2 * PROOF_TEST_EVERY_MS;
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
/// `known_at` is the state time at which the journal took the pulse. The result allows for the age
/// of the last tick and for the time between sending and reading.
pub fn clock_skew(known_at: u64, sent_clock: u64, read_clock: u64) -> i64 {
    let earliest = sent_clock.saturating_sub(TICK_AGE_MS_MAX);
    let ahead = known_at.saturating_sub(read_clock);
    let behind = earliest.saturating_sub(known_at);
    let millis = |span: u64| i64::try_from(span).unwrap_or(i64::MAX);
    millis(ahead) - millis(behind)
}
