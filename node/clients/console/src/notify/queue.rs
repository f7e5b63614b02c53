//! The messages that wait for the webhook: which message is next, and when a failed message is sent again.
//!
//! `notify` reports every current event in each poll. So the queue remembers the ids of the events, and queues only
//! one message for each id. This file does no I/O, and reads no clock.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::world::Monotonic;

/// Most messages that wait.
const WAITING_MAX: usize = 256;
/// How long an event is remembered after it was last seen.
const REMEMBERED_FOR: Duration = Duration::from_secs(60 * 60);
/// Pause after the first failed attempt. It doubles up to [`PAUSE_MAX`].
const PAUSE_MIN: Duration = Duration::from_secs(5);
const PAUSE_MAX: Duration = Duration::from_secs(60);
/// A message is not sent any more after this time.
const AGE_MAX: Duration = Duration::from_secs(10 * 60);

/// Urgent messages are sent first and dropped last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Urgency {
    Normal,
    /// About a stop, a drift or an outage.
    Urgent,
}

/// A message about one event.
#[derive(Debug)]
pub(super) struct WebhookMessage {
    /// The same for each attempt, and in every console of the organism.
    pub(super) id: String,
    pub(super) body: Vec<u8>,
    /// Number of failed attempts.
    pub(super) attempts: u32,
    urgency: Urgency,
    queued_at: Monotonic,
    due: Monotonic,
}

/// The messages that wait, and the events that have already had a message.
#[derive(Debug, Default)]
pub(super) struct MessageQueue {
    /// By the event's id.
    last_seen: BTreeMap<String, Monotonic>,
    waiting: Vec<WebhookMessage>,
}

impl MessageQueue {
    /// Queues the message about an event, unless the event has already had a message. Returns whether another message
    /// was dropped to make room.
    pub(super) fn add(&mut self, id: String, urgency: Urgency, body: impl FnOnce() -> Vec<u8>, now: Monotonic) -> bool {
        if self.last_seen.insert(id.clone(), now).is_some() {
            return false;
        }
        self.last_seen.retain(|_, seen_at| now.since(*seen_at) < REMEMBERED_FOR);
        let is_full = self.waiting.len() >= WAITING_MAX;
        if is_full {
            self.remove_oldest();
        }
        self.waiting.push(WebhookMessage { id, body: body(), attempts: 0, urgency, queued_at: now, due: now });
        is_full
    }

    /// Removes the oldest message that is not urgent. If all messages are urgent, removes the oldest of them.
    fn remove_oldest(&mut self) {
        let waiting = self.waiting.iter().enumerate();
        let oldest = waiting.min_by_key(|(_, message)| (message.urgency, message.queued_at));
        if let Some(at) = oldest.map(|(at, _)| at) {
            self.waiting.remove(at);
        }
    }

    /// Takes a message that is due. Urgent messages come first.
    pub(super) fn take_due(&mut self, now: Monotonic) -> Option<WebhookMessage> {
        let due = self.waiting.iter().enumerate();
        let due = due.filter(|(_, it)| it.due <= now);
        let next = due.min_by_key(|(_, message)| (Reverse(message.urgency), message.due));
        let at = next.map(|(at, _)| at)?;
        Some(self.waiting.remove(at))
    }

    /// Time until a message is due. `None` if no message waits.
    pub(super) fn pause(&self, now: Monotonic) -> Option<Duration> {
        self.waiting.iter().map(|it| it.due.since(now)).min()
    }

    /// Queues a message again after a failed attempt. Returns `false` if the message is too old.
    pub(super) fn retry(&mut self, failed: WebhookMessage, now: Monotonic) -> bool {
        let growth = 1 << failed.attempts.min(8);
        let due = now.plus(PAUSE_MIN.saturating_mul(growth).min(PAUSE_MAX));
        let is_in_time = due.since(failed.queued_at) <= AGE_MAX;
        if is_in_time {
            self.waiting.push(WebhookMessage { attempts: failed.attempts.saturating_add(1), due, ..failed });
        }
        is_in_time
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(queue: &mut MessageQueue, id: &str, urgency: Urgency, now: Monotonic) -> bool {
        queue.add(id.to_owned(), urgency, Vec::new, now)
    }

    fn take(queue: &mut MessageQueue, now: Monotonic) -> Option<String> {
        queue.take_due(now).map(|it| it.id)
    }

    #[test]
    fn each_event_has_one_message_and_stops_come_first() {
        let (mut queue, now) = (MessageQueue::default(), Monotonic::now());
        for _ in 0..2 {
            add(&mut queue, "approval", Urgency::Normal, now);
            add(&mut queue, "red", Urgency::Urgent, now);
        }
        assert_eq!(take(&mut queue, now).as_deref(), Some("red"));
        assert_eq!(take(&mut queue, now).as_deref(), Some("approval"));
        assert_eq!(take(&mut queue, now), None);
        add(&mut queue, "red", Urgency::Urgent, now);
        assert_eq!(queue.pause(now), None, "the event had its message");
    }

    #[test]
    fn a_full_queue_drops_the_oldest_approval() {
        let (mut queue, start) = (MessageQueue::default(), Monotonic::now());
        add(&mut queue, "red", Urgency::Urgent, start);
        let mut now = start;
        for number in 1..WAITING_MAX {
            now = now.plus(Duration::from_millis(1));
            assert!(!add(&mut queue, &number.to_string(), Urgency::Normal, now));
        }
        assert!(add(&mut queue, "one more", Urgency::Normal, now));
        assert_eq!(queue.waiting.len(), WAITING_MAX);
        assert_eq!(take(&mut queue, now).as_deref(), Some("red"));
        assert_eq!(take(&mut queue, now).as_deref(), Some("2"));
    }

    #[test]
    fn retries_with_growing_pauses_for_ten_minutes() {
        let (mut queue, start) = (MessageQueue::default(), Monotonic::now());
        add(&mut queue, "red", Urgency::Urgent, start);
        let (mut now, mut pauses) = (start, Vec::new());
        while let Some(failed) = queue.take_due(now) {
            if queue.retry(failed, now) {
                let pause = queue.pause(now).expect("it waits");
                pauses.push(pause.as_secs());
                now = now.plus(pause);
            }
        }
        assert_eq!(pauses[..6], [5, 10, 20, 40, 60, 60]);
        let total: u64 = pauses.iter().sum();
        assert!((540..=600).contains(&total), "{pauses:?}");
    }
}
