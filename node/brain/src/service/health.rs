//! Reports the state of each repository as metrics and as remarks in `/readyz`. The runtime updates these whenever it
//! advances its schedule.

use std::collections::BTreeMap;
use std::time::Duration;

use redlatch_base::routine::RoutinePlan;
use redlatch_base::world::Monotonic;
use redlatch_service::diagnostics::{
    Condition, CounterName, Diagnostics, Gauge, GaugeName, Histogram, HistogramName, Registry,
};

use super::schedule::{CallAccess, JobKind, JobVerdict, RepositoryStatus};

/// Loads, ingests and checkpoints: done, stale, late, failed or cancelled. Labels: `kind`, `result`.
const JOBS: CounterName = CounterName::new("redlatch_brain_jobs_total");
/// Brains in memory.
const LOADED: GaugeName = GaugeName::new("redlatch_brain_loaded_count");
/// Waiting and running writes.
const WRITES: GaugeName = GaugeName::new("redlatch_brain_queued_writes_count");
/// Brains in each troubled state. See docs/operate/brain.md#troubles. Labels: `state`.
const TROUBLED: GaugeName = GaugeName::new("redlatch_brain_troubled_count");
/// How long work has waited to start. An ingest waits for a worker, a read for a snapshot, and a write for a snapshot
/// and for earlier writes. Labels: `kind`.
const WAITS: HistogramName = HistogramName::new("redlatch_brain_wait_seconds");
/// Age of the oldest job that has not started, or 0. See docs/operate/brain.md#jobs.
const OLDEST_WAIT: GaugeName = GaugeName::new("redlatch_brain_oldest_wait_milliseconds");
const WAIT_BUCKETS: &[f64] = &[0.01, 0.1, 1.0, 5.0, 15.0, 60.0, 300.0, 900.0];

/// An idle service may be silent for any time.
const PLAN: RoutinePlan =
    RoutinePlan { silence_max: Some(Duration::MAX), ..RoutinePlan::new("brains", "keep its snapshots current") };

struct TroubledState {
    word: &'static str,
    applies: fn(&RepositoryStatus) -> bool,
}

const TROUBLES: [TroubledState; 3] = [
    TroubledState { word: "degraded_persistence", applies: |it| it.is_degraded },
    TroubledState { word: "running_after_timeout", applies: |it| it.is_late },
    TroubledState { word: "ingest_failed", applies: |it| it.is_failing },
];

/// Records the time from its creation until it is dropped. So the wait of a caller that gives up is recorded too.
pub(super) struct WaitTimer {
    histogram: Histogram,
    started: Monotonic,
}

impl Drop for WaitTimer {
    fn drop(&mut self) {
        self.histogram.observe_span(self.started.elapsed());
    }
}

pub(super) struct Health {
    metrics: Registry,
    /// The readiness condition. Troubles only add remarks to it, and never fail it: one troubled repository must not
    /// take the others out of service.
    condition: Condition,
    loaded: Gauge,
    writes: Gauge,
    troubled: [Gauge; 3],
    oldest_wait: Gauge,
    ingest_waits: Histogram,
    read_waits: Histogram,
    write_waits: Histogram,
}

impl Health {
    pub(super) fn new(diagnostics: &Diagnostics) -> Health {
        let metrics = diagnostics.metrics.clone();
        let waits = |kind: &str| metrics.histogram(WAITS, "Time before the start.", WAIT_BUCKETS, &[("kind", kind)]);
        let routine = diagnostics.readiness.routines().add(PLAN, "");
        Health {
            condition: diagnostics.readiness.condition_of(routine, "not started yet"),
            loaded: metrics.gauge(LOADED, "Brains in memory.", &[]),
            writes: metrics.gauge(WRITES, "Waiting and running writes.", &[]),
            troubled: TROUBLES.map(|state| metrics.gauge(TROUBLED, "Brains in this state.", &[("state", state.word)])),
            oldest_wait: metrics.gauge(OLDEST_WAIT, "Age of the oldest ingest that has not started.", &[]),
            ingest_waits: waits("ingest"),
            read_waits: waits("read"),
            write_waits: waits("write"),
            metrics,
        }
    }

    pub(super) fn count(&self, kind: JobKind, verdict: JobVerdict) {
        let labels = [("kind", kind.word()), ("result", verdict.word())];
        self.metrics.counter(JOBS, "Jobs that have ended.", &labels).increment();
    }

    pub(super) fn begin_wait(&self, access: CallAccess) -> WaitTimer {
        let waits = if access == CallAccess::Write { &self.write_waits } else { &self.read_waits };
        WaitTimer { histogram: waits.clone(), started: Monotonic::now() }
    }

    /// Records how long each request for an ingest has waited. Call it when a job of this repository has just started.
    pub(super) fn count_waits(&self, status: &RepositoryStatus, now_ms: u64) {
        for ticket in status.tickets.iter().filter(|it| it.is_running()) {
            self.ingest_waits.observe_span(Duration::from_millis(ticket.waited_ms(now_ms)));
        }
    }

    /// Updates the gauges, and the remarks in `/readyz`.
    pub(super) fn update(&self, repositories: &BTreeMap<String, RepositoryStatus>, now_ms: u64) {
        let waiting = repositories.values().flat_map(|it| it.tickets.iter()).filter(|it| it.is_waiting());
        self.oldest_wait.set(waiting.map(|it| it.waited_ms(now_ms)).max().unwrap_or(0));
        self.loaded.set(repositories.values().filter(|it| it.is_loaded).count());
        self.writes.set(repositories.values().map(|it| it.writes).sum::<usize>());
        let mut remarks = Vec::new();
        for (TroubledState { word, applies }, gauge) in TROUBLES.iter().zip(&self.troubled) {
            let troubled = Vec::from_iter(repositories.iter().filter(|(_, status)| applies(status)));
            gauge.set(troubled.len());
            remarks.extend(troubled.iter().map(|(name, status)| match &status.job {
                Some(job) if status.is_late => {
                    format!("{name}: {word} ({} {})", job.kind.word(), job.id)
                }
                _ => format!("{name}: {word}"),
            }));
        }
        if remarks.is_empty() { self.condition.met() } else { self.condition.failing(remarks.join(", ")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_shows_before_the_ingest_starts() {
        let (health, mut status) = (Health::new(&Diagnostics::default()), RepositoryStatus::default());
        let oldest = |status: &RepositoryStatus| {
            health.update(&BTreeMap::from([("a".to_owned(), status.clone())]), 700);
            health.oldest_wait.value()
        };
        status.tickets.open(None, &mut 0, 200);
        assert_eq!(oldest(&status), 500);
        status.tickets.start(600);
        assert_eq!(oldest(&status), 0);
    }
}
