//! The sentinel's metrics, under the names in docs/reference/metrics.md. No verdict or RED depends
//! on them. This file also builds the short status report that callers of the sentinel get.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use redlatch_base::world::Monotonic;
use redlatch_proto::v1::PartyReport;
use redlatch_service::diagnostics::{Counter, CounterName, Gauge, GaugeName, Registry};
use redlatch_types::OutboxEpoch;
use redlatch_types::records::VerdictKind;

use crate::delivery::DeliveryError;

/// Answers about intents: GREEN, WITHHELD, or silent if there was no verdict. Labels: `kind`.
const VERDICTS: CounterName = CounterName::new("redlatch_sentinel_verdicts_total");
/// REDs raised: by rule, order, alarm (two heads that contradict each other) or signal. Labels: `cause`.
const REDS: CounterName = CounterName::new("redlatch_sentinel_reds_total");
/// Deliveries of REDs and acknowledgements to the actuator and to each node, followers included: answered, failed,
/// late, not_trusted. Labels: `target`, `result`.
const DELIVERIES: CounterName = CounterName::new("redlatch_sentinel_deliveries_total");
/// Beats sent to the actuator. Labels: `result`.
const BEATS: CounterName = CounterName::new("redlatch_sentinel_beats_total");
/// Number of the last RED in the outbox.
const LAST_RED: GaugeName = GaugeName::new("redlatch_sentinel_outbox_head_number");
/// REDs whose stop is not complete or not acknowledged in the journal.
const OPEN: GaugeName = GaugeName::new("redlatch_sentinel_outbox_unacknowledged_count");
/// Time since this process first saw the oldest of these REDs, or 0.
const OLDEST: GaugeName = GaugeName::new("redlatch_sentinel_outbox_oldest_age_milliseconds");
/// Time since the actuator answered a beat. Beyond 1000, executors with a hold line deny.
const BEAT_AGE: GaugeName = GaugeName::new("redlatch_sentinel_beat_age_milliseconds");
/// Age of the last test pulse that reached the journal through the actuator. Before the first one, age of the process.
const PULSE_AGE: GaugeName = GaugeName::new("redlatch_sentinel_stop_path_age_milliseconds");
/// Writer generation of the outbox. Each start adds one.
const GENERATION: GaugeName = GaugeName::new("redlatch_sentinel_writer_generation_number");

/// After this long without an answered beat, the sentinel reports that the actuator does not answer.
const BEAT_AGE_MAX: Duration = Duration::from_secs(3);

/// Label of an answer without a verdict.
pub(crate) const SILENT: &str = "silent";

/// Why a RED was raised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RedOrigin {
    /// A rule of the sentinel.
    Rule,
    /// A signed order.
    Order,
    /// Two tree heads that contradict each other.
    Alarm,
    /// A signal that is out of bounds or stale.
    Signal,
}

impl RedOrigin {
    const ALL: [RedOrigin; 4] = [RedOrigin::Rule, RedOrigin::Order, RedOrigin::Alarm, RedOrigin::Signal];

    /// The cause as a metric label.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            RedOrigin::Rule => "rule",
            RedOrigin::Order => "order",
            RedOrigin::Alarm => "alarm",
            RedOrigin::Signal => "signal",
        }
    }
}

/// The result of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallOutcome {
    /// The receiver answered.
    Answered,
    /// Receiver and sentinel do not accept each other's certificates.
    NotTrusted,
    /// The call took too long.
    TimedOut,
    /// Any other failure.
    Failed,
}

impl CallOutcome {
    /// The result of this call.
    pub(crate) fn of<T>(answer: &Result<T, DeliveryError>) -> CallOutcome {
        match answer {
            Ok(_) => CallOutcome::Answered,
            Err(DeliveryError::NotTrusted(_)) => CallOutcome::NotTrusted,
            Err(DeliveryError::TimedOut) => CallOutcome::TimedOut,
            Err(DeliveryError::Failed) => CallOutcome::Failed,
        }
    }

    const fn word(self) -> &'static str {
        match self {
            CallOutcome::Answered => "answered",
            CallOutcome::NotTrusted => "not_trusted",
            CallOutcome::TimedOut => "late",
            CallOutcome::Failed => "failed",
        }
    }
}

/// The sentinel's metrics.
pub(crate) struct SentinelMetrics {
    registry: Registry,
    last_red: Gauge,
    open: Gauge,
    oldest: Gauge,
    beat_age: Gauge,
    pulse_age: Gauge,
    times: Mutex<StartTimes>,
}

/// Start times for the ages, by this process's clock.
struct StartTimes {
    /// When this process first saw each entry that is not acknowledged.
    open: BTreeMap<OutboxEpoch, Monotonic>,
    /// When the actuator last answered a beat. Before the first answer, when the process started.
    beat: Monotonic,
}

impl SentinelMetrics {
    /// Metrics of a sentinel that delivers to these receivers.
    pub(crate) fn new<'a>(registry: &Registry, targets: impl Iterator<Item = &'a str>) -> SentinelMetrics {
        let gauge = |name, help| registry.gauge(name, help, &[]);
        let metrics = SentinelMetrics {
            last_red: gauge(LAST_RED, "Number of the last RED in the outbox."),
            open: gauge(OPEN, "REDs whose stop is not complete and acknowledged."),
            oldest: gauge(OLDEST, "Time since this process first saw the oldest unacknowledged RED."),
            beat_age: gauge(BEAT_AGE, "Time since the actuator answered a beat."),
            pulse_age: gauge(
                PULSE_AGE,
                "Age of the last test pulse that reached the journal; before the first, the age of this process.",
            ),
            registry: registry.clone(),
            times: Mutex::new(StartTimes { open: BTreeMap::new(), beat: Monotonic::now() }),
        };
        // Create all counters now, so that they are visible from the start.
        for verdict in VerdictKind::ALL {
            metrics.verdicts(verdict.word());
        }
        metrics.verdicts(SILENT);
        for origin in RedOrigin::ALL {
            metrics.reds(origin);
        }
        for target in targets {
            metrics.deliveries(target, CallOutcome::Answered);
        }
        metrics.beats(CallOutcome::Answered);
        metrics
    }

    fn verdicts(&self, kind: &str) -> Counter {
        let help = "Answers about intents, by kind.";
        self.registry.counter(VERDICTS, help, &[("kind", kind)])
    }

    fn reds(&self, origin: RedOrigin) -> Counter {
        let help = "REDs raised, by cause.";
        let labels = [("cause", origin.word())];
        self.registry.counter(REDS, help, &labels)
    }

    fn deliveries(&self, target: &str, outcome: CallOutcome) -> Counter {
        let help = "Calls that bring REDs and acknowledgements, by target and result.";
        let labels = [("target", target), ("result", outcome.word())];
        self.registry.counter(DELIVERIES, help, &labels)
    }

    fn beats(&self, outcome: CallOutcome) -> Counter {
        let help = "Beats to the actuator, by result.";
        let labels = [("result", outcome.word())];
        self.registry.counter(BEATS, help, &labels)
    }

    pub(crate) fn set_generation(&self, generation: u64) {
        let help = "Writer generation of the outbox.";
        self.registry.gauge(GENERATION, help, &[]).set(generation);
    }

    /// Counts an answer about an intent: the name of a verdict, or `silent`.
    pub(crate) fn count_verdict(&self, kind: &str) {
        self.verdicts(kind).increment();
    }

    /// Counts a raised RED.
    pub(crate) fn count_red(&self, origin: RedOrigin) {
        self.reds(origin).increment();
    }

    /// Counts a call that delivered REDs or acknowledgements.
    pub(crate) fn count_delivery(&self, target: &str, outcome: CallOutcome) {
        self.deliveries(target, outcome).increment();
    }

    /// Sets the age of the last test pulse that reached the journal, in milliseconds.
    pub(crate) fn set_pulse_age(&self, age: u64) {
        self.pulse_age.set(age);
    }

    /// Counts a beat and its result.
    pub(crate) fn count_beat(&self, outcome: CallOutcome) {
        if outcome == CallOutcome::Answered {
            self.lock().beat = Monotonic::now();
        }
        self.beats(outcome).increment();
    }

    /// Updates the metrics of the outbox, and the age of the last answered beat. `open` lists the REDs whose stop is
    /// not complete or not acknowledged.
    pub(crate) fn update_metrics(&self, last_red: OutboxEpoch, open: &[OutboxEpoch]) {
        let now = Monotonic::now();
        let mut times = self.lock();
        times.open.retain(|number, _| open.contains(number));
        for number in open {
            times.open.entry(*number).or_insert(now);
        }
        let oldest = times.open.values().map(|since| now.since(*since)).max();
        let beat = now.since(times.beat);
        drop(times);
        self.last_red.set(last_red.0);
        self.open.set(open.len());
        self.oldest.set(oldest.unwrap_or(Duration::ZERO).as_millis());
        self.beat_age.set(beat.as_millis());
    }

    /// Builds the status report for callers: the number of open REDs, and why the sentinel is not ready.
    /// `unhealthy_reason` says why the outbox allows no GREEN.
    pub(crate) fn report(&self, unhealthy_reason: Option<&str>) -> PartyReport {
        let times = self.lock();
        let is_unanswered = times.beat.elapsed() > BEAT_AGE_MAX;
        let unanswered = is_unanswered.then(|| "the actuator does not answer it".to_owned());
        let unhealthy = unhealthy_reason.map(|why| format!("its outbox allows no GREEN: {why}"));
        PartyReport {
            open_reds: u64::try_from(times.open.len()).unwrap_or(u64::MAX),
            unready: unanswered.or(unhealthy).unwrap_or_default(),
            ..PartyReport::default()
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, StartTimes> {
        self.times.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_age_covers_only_open_entries() {
        let registry = Registry::new();
        let metrics = SentinelMetrics::new(&registry, ["n1"].into_iter());
        metrics.update_metrics(OutboxEpoch(2), &[OutboxEpoch(1), OutboxEpoch(2)]);
        let first = |metrics: &SentinelMetrics| metrics.lock().open[&OutboxEpoch(1)];
        let since = first(&metrics);
        metrics.update_metrics(OutboxEpoch(3), &[OutboxEpoch(1), OutboxEpoch(3)]);
        assert_eq!(first(&metrics), since, "the time must stay that of the first sight");
        assert_eq!(metrics.lock().open.len(), 2);
        metrics.update_metrics(OutboxEpoch(3), &[]);
        let text = registry.render();
        for line in [
            "outbox_head_number 3",
            "outbox_unacknowledged_count 0",
            "outbox_oldest_age_milliseconds 0",
            "deliveries_total{target=\"n1\",result=\"answered\"} 0",
        ] {
            assert!(text.contains(&format!("redlatch_sentinel_{line}\n")), "{line} must be in {text}");
        }
    }

    #[test]
    fn only_an_answered_beat_resets_the_beat_age() {
        let metrics = SentinelMetrics::new(&Registry::new(), std::iter::empty());
        let started_at = metrics.lock().beat;
        for outcome in [CallOutcome::TimedOut, CallOutcome::NotTrusted, CallOutcome::Failed] {
            metrics.count_beat(outcome);
            assert_eq!(metrics.lock().beat, started_at);
        }
        metrics.count_beat(CallOutcome::Answered);
        assert_ne!(metrics.lock().beat, started_at);
    }
}
