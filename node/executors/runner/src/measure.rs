//! Measures the track records of agents, if the constitution's evidence rule lists this runner.
//!
//! The runner follows the journal, and counts each agent's good and bad actions. It answers each request for such a
//! count. It also reports agents with too many errors to the sentinel, so that they are demoted.
//!
//! This loop is a background task. It takes no job slot, so a long check delays neither a measurement nor a demotion.

use std::sync::Once;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::routine::RoutinePlan;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::in_force::InForce;
use redlatch_client::runner::Measurer;
use redlatch_client::{Client, Failure};
use redlatch_service::diagnostics::{Condition, Diagnostics, Gauge, GaugeName};
use redlatch_types::{Digest, EventId};
use tokio::sync::{Mutex, watch};

/// Pause between two reads of the journal.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The shortest pause between two passes while the evidence rule does not list this runner.
const UNLISTED_INTERVAL: Duration = Duration::from_secs(5);
/// Pause before the journal is read again, if it does not yet show the request that the leader's job refers to.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// How often the sentinel is asked whether it would accept a report.
const PROBE_INTERVAL: Duration = Duration::from_secs(60);

/// A runner that the evidence rule does not list ends no passes.
const PLAN: RoutinePlan =
    RoutinePlan { silence_max: Some(Duration::MAX), ..RoutinePlan::new("measuring", "measure agents") };

/// 1 while the runner cannot measure, or cannot report to the sentinel. See docs/operate/runner.md#measurements.
const FAILING: GaugeName = GaugeName::new("redlatch_runner_is_measuring_failed");

/// The measuring part of a runner.
pub struct MeasureLoop {
    runner: String,
    measurer: Mutex<Measurer>,
    condition: Condition,
    failing: Gauge,
    first_count: Once,
}

impl MeasureLoop {
    /// Registers the readiness condition and the gauge. Does not read the journal yet.
    pub fn new(client: Client, diagnostics: &Diagnostics) -> Result<MeasureLoop, Failure> {
        let condition = diagnostics.readiness.condition_of(diagnostics.readiness.routines().add(PLAN, ""), "");
        condition.met();
        Ok(MeasureLoop {
            runner: client.credentials().identity().name.clone(),
            measurer: Mutex::new(Measurer::new(client)?),
            condition,
            first_count: Once::new(),
            failing: diagnostics.metrics.gauge(
                FAILING,
                "1 while this runner cannot measure, or cannot report to the sentinel",
                &[],
            ),
        })
    }

    /// Runs the job for one request: waits until the journal shows the request, and then answers the open requests.
    ///
    /// The loop needs no time limit, because the leader ends this job if the request is replaced.
    pub(crate) async fn answer(&self, cohort: Digest, request: EventId) -> Result<(), Failure> {
        loop {
            let mut measurer = self.measurer.lock().await;
            if measurer.catch_up().await? && measurer.knows(&cohort, request) {
                return measurer.answer_requests().await;
            }
            drop(measurer);
            world::sleep(RETRY_PAUSE).await;
        }
    }

    /// Reports agents with too many errors and answers requests, in a loop. Never returns.
    ///
    /// After a failed pass, the runner stays ready for its checks.
    pub(crate) async fn follow(&self, mut rules: watch::Receiver<Option<InForce>>) {
        let mut probed_at = None;
        loop {
            let result = self.measure_once(&mut probed_at).await;
            match &result {
                Ok(_) => self.condition.met(),
                Err(failure) => {
                    self.condition
                        .failing(format!("agents with too many errors may keep their tier: {}", failure.text));
                }
            }
            self.failing.set(usize::from(result.is_err()));
            if result.is_ok_and(|is_listed| !is_listed) {
                world::sleep(UNLISTED_INTERVAL).await;
                // Sleep until the rule lists this runner. The wait fails only while the runner shuts down.
                rules
                    .wait_for(|latest| latest.as_ref().is_some_and(|in_force| self.is_listed_in(in_force)))
                    .await
                    .ignore("fails only while the runner shuts down");
            } else {
                world::sleep(world::poll_pause(POLL_INTERVAL)).await;
            }
        }
    }

    fn is_listed_in(&self, rules: &InForce) -> bool {
        let rule = rules.constitution.evidence.as_deref();
        rule.is_some_and(|rule| rule.runners.iter().any(|it| it.as_str() == self.runner))
    }

    /// Reads the new leaves, reports agents with too many errors, and answers the open requests.
    ///
    /// Returns whether the evidence rule lists this runner. If it does not, nothing is reported or answered.
    async fn measure_once(&self, probed_at: &mut Option<Monotonic>) -> Result<bool, Failure> {
        let mut measurer = self.measurer.lock().await;
        if !measurer.catch_up().await? {
            return Ok(false);
        }
        // `redlatch bench growth --count` reads the time of this record.
        self.first_count.call_once(|| tracing::info!(leaves_read = measurer.leaves_read(), "counted the cases"));
        let reported = measurer.report_errors().await;
        measurer.answer_requests().await?;
        for agent in reported? {
            tracing::warn!(%agent, "reported too many errors to the sentinel");
        }
        if probed_at.is_none_or(|it| it.elapsed() >= PROBE_INTERVAL) {
            measurer.probe_sentinel().await?;
            *probed_at = Some(Monotonic::now());
        }
        Ok(true)
    }
}
