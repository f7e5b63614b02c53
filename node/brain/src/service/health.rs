//! Shows the state of the brains as metrics, and as remarks of `/readyz`.

use std::collections::BTreeMap;

use redlatch_service::diagnostics::{Condition, CounterName, Diagnostics, Gauge, GaugeName, Registry};

use super::schedule::{Kind, Status, Verdict};

const JOBS: CounterName = CounterName::new("redlatch_brain_jobs_total");
const LOADED: GaugeName = GaugeName::new("redlatch_brain_loaded_count");
const WRITES: GaugeName = GaugeName::new("redlatch_brain_queued_writes_count");
const TROUBLED: GaugeName = GaugeName::new("redlatch_brain_troubled_count");

type Trouble = (&'static str, fn(&Status) -> bool);

const TROUBLES: [Trouble; 3] = [
    ("degraded_persistence", |it| it.is_degraded),
    ("running_after_timeout", |it| it.is_late),
    ("ingest_failed", |it| it.is_failing),
];

pub(super) struct Health {
    metrics: Registry,
    /// It is always met: one troubled brain must not take the others out of service.
    condition: Condition,
    loaded: Gauge,
    writes: Gauge,
    troubled: [Gauge; 3],
}

impl Health {
    pub(super) fn new(diagnostics: &Diagnostics) -> Health {
        let metrics = diagnostics.metrics.clone();
        Health {
            condition: diagnostics.readiness.condition("brains", "not started yet"),
            loaded: metrics.gauge(LOADED, "Brains in memory.", &[]),
            writes: metrics.gauge(WRITES, "Waiting and running writes.", &[]),
            troubled: TROUBLES.map(|it| metrics.gauge(TROUBLED, "Brains in this state.", &[("state", it.0)])),
            metrics,
        }
    }

    pub(super) fn count(&self, kind: Kind, verdict: Verdict) {
        let labels = [("kind", kind.word()), ("result", verdict.word())];
        self.metrics.counter(JOBS, "Jobs that have ended.", &labels).increment();
    }

    pub(super) fn show(&self, brains: &BTreeMap<String, Status>) {
        self.loaded.set(brains.values().filter(|it| it.is_loaded).count());
        self.writes.set(brains.values().map(|it| it.writes).sum::<usize>());
        let mut remarks = Vec::new();
        for ((word, applies), gauge) in TROUBLES.iter().zip(&self.troubled) {
            let troubled = Vec::from_iter(brains.iter().filter(|it| applies(it.1)));
            gauge.set(troubled.len());
            remarks.extend(troubled.iter().map(|(name, status)| match &status.job {
                Some(job) if status.is_late => {
                    format!("{name}: {word} ({} {})", job.kind.word(), job.id)
                }
                _ => format!("{name}: {word}"),
            }));
        }
        match remarks.is_empty() {
            true => self.condition.met(),
            false => self.condition.noted(remarks.join(", ")),
        }
    }
}
