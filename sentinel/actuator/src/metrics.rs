//! The actuator's metrics, under the names in docs/reference/metrics.md. No decision of the actuator
//! depends on them.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use redlatch_base::world::Monotonic;
use redlatch_service::diagnostics::{Counter, CounterName, Gauge, GaugeName, Histogram, HistogramName, Registry};
use redlatch_types::{Digest, LatchNumber, OutboxEpoch};

use crate::attempts::SafetyCommand;
use crate::verify_red::NotAuthentic;

/// REDs received and stored.
const SEEN: CounterName = CounterName::new("redlatch_actuator_reds_seen_total");
/// Outbox number of the last stored RED.
const LAST: GaugeName = GaugeName::new("redlatch_actuator_last_red_number");
/// Scopes in HOLD. *Everything* counts as one.
const HELD: GaugeName = GaugeName::new("redlatch_actuator_hold_scopes_count");
/// Beats received from the sentinel.
const BEATS: CounterName = CounterName::new("redlatch_actuator_sentinel_beats_total");
/// REDs, beats and pulses that arrived on the sentinel's listener and are not the sentinel's: wrong_key,
/// wrong_organism, bad_signature. Labels: `reason`.
const REFUSED: CounterName = CounterName::new("redlatch_actuator_refused_total");
/// Permit beats sent to executors and operators.
const PERMITS: CounterName = CounterName::new("redlatch_actuator_permit_beats_total");
/// Latches whose stop is not complete.
const WORKING: GaugeName = GaugeName::new("redlatch_actuator_latches_working_count");
/// Safety attempts started.
const BEGUN: CounterName = CounterName::new("redlatch_actuator_attempts_begun_total");
/// Safety attempts ended: terminal, or rebased (another attempt replaced it). Labels: `result`.
const ENDED: CounterName = CounterName::new("redlatch_actuator_attempts_ended_total");
/// Safety commands sent to the nodes: accepted, the code of a refusal, or none. Labels: `command`, `answer`.
const COMMANDS: CounterName = CounterName::new("redlatch_actuator_commands_total");
/// Time from the proof of a latch to the proof that its stop is complete. Stops that an earlier process began are not
/// counted.
const TERMINAL: HistogramName = HistogramName::new("redlatch_actuator_latch_to_terminal_seconds");

/// Histogram bounds for the duration of stops, in seconds. A stop takes a few round trips, or as
/// long as the cluster is down.
const DURATION_BOUNDS: &[f64] = &[0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 300.0, 900.0];

/// Result of an attempt: another attempt for the same latch replaced it.
const REBASED: &str = "rebased";
/// Result of an attempt: the stop is proven to be complete.
const COMPLETE: &str = "terminal";
/// Answer to a command: the node accepted it.
pub(crate) const ACCEPTED: &str = "accepted";
/// Answer to a command: no node has answered.
pub(crate) const NO_ANSWER: &str = "none";
/// The command that sends a test pulse.
pub(crate) const PROVE: &str = "prove";
/// All results of [`command_label`], and [`PROVE`].
const COMMANDS_ALL: [&str; 5] = ["store", "prepare", "claim", "finish", PROVE];

/// The actuator's metrics.
pub(crate) struct ActuatorMetrics {
    registry: Registry,
    reds: Counter,
    last_red: Gauge,
    held_scopes: Gauge,
    beats: Counter,
    permits: Counter,
    running_stops: Gauge,
    attempts: Counter,
    stop_duration: Histogram,
    active_stops: Mutex<BTreeMap<LatchNumber, MeasuredStop>>,
}

/// A latch whose stop is in progress.
struct MeasuredStop {
    /// The current attempt.
    attempt: Digest,
    /// When this process started the stop. `None` if an earlier process started it.
    since: Option<Monotonic>,
}

impl ActuatorMetrics {
    /// Registers the metrics. `active_stops` lists the stops that an earlier process began, each with the digest
    /// of its current attempt.
    pub(crate) fn new(
        registry: &Registry,
        active_stops: impl Iterator<Item = (LatchNumber, Digest)>,
    ) -> ActuatorMetrics {
        let counter = |name, help| registry.counter(name, help, &[]);
        let gauge = |name, help| registry.gauge(name, help, &[]);
        let taken_over = |(latch, attempt)| {
            let since = None;
            (latch, MeasuredStop { attempt, since })
        };
        let metrics = ActuatorMetrics {
            reds: counter(SEEN, "REDs received and stored."),
            last_red: gauge(LAST, "Outbox number of the last RED stored."),
            held_scopes: gauge(HELD, "Scopes that HOLD covers."),
            beats: counter(BEATS, "Beats received from the sentinel."),
            permits: counter(PERMITS, "Permit beats sent to executors."),
            running_stops: gauge(WORKING, "Latches whose stop is not complete."),
            attempts: counter(BEGUN, "Safety attempts started."),
            stop_duration: registry.histogram(
                TERMINAL,
                "Time from the proof of a latch to the proof that its stop is complete.",
                DURATION_BOUNDS,
                &[],
            ),
            registry: registry.clone(),
            active_stops: Mutex::new(active_stops.map(taken_over).collect()),
        };
        metrics.running_stops.set(metrics.lock().len());
        // Create all counters now, so that they are visible from the start.
        for result in [REBASED, COMPLETE] {
            metrics.ended(result);
        }
        for command in COMMANDS_ALL {
            metrics.commands(command, ACCEPTED);
        }
        for reason in NotAuthentic::ALL {
            metrics.refusals(reason);
        }
        metrics
    }

    /// Sets the last stored RED and the number of held scopes.
    pub(crate) fn set_hold(&self, last: OutboxEpoch, scopes: usize) {
        self.last_red.set(last.0);
        self.held_scopes.set(scopes);
    }

    /// Counts REDs that are stored.
    pub(crate) fn count_reds(&self, reds: usize) {
        self.reds.add(reds as u64);
    }

    /// Counts a beat of the sentinel.
    pub(crate) fn count_beat(&self) {
        self.beats.increment();
    }

    /// Counts a message on the sentinel's line that the sentinel did not sign.
    pub(crate) fn count_refusal(&self, reason: NotAuthentic) {
        self.refusals(reason).increment();
    }

    fn refusals(&self, reason: NotAuthentic) -> Counter {
        let help = "Messages on the RED line that the pinned sentinel did not sign, by reason.";
        let labels = [("reason", reason.word())];
        self.registry.counter(REFUSED, help, &labels)
    }

    /// Counts a permit beat.
    pub(crate) fn count_permit(&self) {
        self.permits.increment();
    }

    /// Records the current attempt for a latch. Counts the attempt if it is new, and counts the attempt that it
    /// replaces as rebased.
    pub(crate) fn record_attempt(&self, latch: LatchNumber, attempt: Digest) {
        let mut active_stops = self.lock();
        match active_stops.get_mut(&latch) {
            Some(stop) if stop.attempt == attempt => return,
            Some(stop) => {
                stop.attempt = attempt;
                self.ended(REBASED).increment();
            }
            None => {
                let since = Some(Monotonic::now());
                active_stops.insert(latch, MeasuredStop { attempt, since });
            }
        }
        self.attempts.increment();
        self.running_stops.set(active_stops.len());
    }

    /// Records that a stop is complete.
    pub(crate) fn record_complete(&self, latch: LatchNumber) {
        let mut active_stops = self.lock();
        let Some(stop) = active_stops.remove(&latch) else {
            return;
        };
        self.running_stops.set(active_stops.len());
        self.ended(COMPLETE).increment();
        if let Some(since) = stop.since {
            self.stop_duration.observe_span(since.elapsed());
        }
    }

    /// Counts the answer to a command: [`ACCEPTED`], the code of a refusal, or [`NO_ANSWER`].
    pub(crate) fn count_answer(&self, command: &'static str, answer: &str) {
        self.commands(command, answer).increment();
    }

    fn commands(&self, command: &str, answer: &str) -> Counter {
        let help = "Safety commands sent to the nodes, by command and answer.";
        let labels = [("command", command), ("answer", answer)];
        self.registry.counter(COMMANDS, help, &labels)
    }

    fn ended(&self, result: &str) -> Counter {
        let help = "Safety attempts ended, by result.";
        self.registry.counter(ENDED, help, &[("result", result)])
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<LatchNumber, MeasuredStop>> {
        self.active_stops.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) const fn command_label(command: &SafetyCommand) -> &'static str {
    match command {
        SafetyCommand::Store(_) => "store",
        SafetyCommand::Prepare(_) => "prepare",
        SafetyCommand::Claim(_) => "claim",
        SafetyCommand::Finish(_) => "finish",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_each_attempt_once_and_measures_only_stops_of_this_process() {
        let registry = Registry::new();
        let attempt = |byte| Digest([byte; 32]);
        let taken_over = (LatchNumber(1), attempt(1));
        let metrics = ActuatorMetrics::new(&registry, [taken_over].into_iter());
        metrics.record_attempt(LatchNumber(1), attempt(1));
        metrics.record_attempt(LatchNumber(1), attempt(2));
        metrics.record_attempt(LatchNumber(2), attempt(3));
        metrics.record_attempt(LatchNumber(2), attempt(3));
        let assert_shown = |line: &str| {
            let text = registry.render();
            assert!(text.contains(&format!("redlatch_actuator_{line}\n")), "{line} must be in {text}");
        };
        assert_shown("attempts_begun_total 2");
        assert_shown("attempts_ended_total{result=\"rebased\"} 1");
        assert_shown("latches_working_count 2");
        for latch in [1, 2, 2] {
            metrics.record_complete(LatchNumber(latch));
        }
        assert_shown("attempts_ended_total{result=\"terminal\"} 2");
        assert_shown("latches_working_count 0");
        assert_shown("latch_to_terminal_seconds_count 1");
    }
}
