//! `redlatch bench growth --count`: times a repeated `autonomy` and a runner's restart, on a short and on a long journal.
//!
//! Both `redlatch autonomy` and the runner count the cases of each agent's track record in the journal.
//! They store their count, and later read only the new leaves. So neither should take much longer on a long journal.
//!
//! The runner reads every leaf, which would slow the other measurements of `bench growth`. So this benchmark has its
//! own organism.

use std::time::Duration;

use redlatch_admin::found::init::InitOptions;
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::answer::ComparedRow;
use redlatch_client::approve::Approve;
use redlatch_client::propose::{ProposalOptions, ProposedChange};
use redlatch_terminal::CommonOptions;
use redlatch_terminal::output::note;

use super::GrowingOrganism;
use crate::bench::beside::rows::{COUNT_TARGET, row};
use crate::bench::beside::until_witnessed;
use crate::bench::decide::candidate::{redlatch, run};
use crate::bench::load::{self, Load};
use crate::bench::{append, log, median, ms};

/// Leaves of the short journal.
const FIRST_LEAVES: u64 = 10_000;
/// Measured calls and restarts at each size.
const SAMPLES: usize = 9;
/// A light load that runs after the clients that fill the journal have stopped. During it, the commands of those
/// clients expire, and the journal removes them from its state.
const SETTLE: Load = Load { clients: 1, rate: Some(2.0), seconds: 6, warmup: 0 };
const RUNNER: &str = "runner";
/// The message that the runner logs when it has its first proven count of the cases after a start.
const COUNT_RECORD: &str = "counted the cases";
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const STEP_TIMEOUT: Duration = Duration::from_secs(600);

/// The median times at one size of the journal.
struct CaseCountTimes {
    leaves: u64,
    autonomy_ms: f64,
    restart_ms: f64,
}

pub(super) async fn rows(leaves: u64, common: &CommonOptions) -> Result<Vec<ComparedRow>, Failure> {
    let mut growing = GrowingOrganism::start(&InitOptions::for_benchmarks()?.with_checks(Vec::new()), common).await?;
    growing.set_evidence_rule().await?;
    let short = growing.count_times(FIRST_LEAVES).await?;
    let long = growing.count_times(leaves).await?;
    let compared = |measure: &str, time: fn(&CaseCountTimes) -> f64| {
        let measure = format!("{measure} at {} leaves", long.leaves);
        let reference = format!("{} leaves", short.leaves);
        row(measure, " ms", time(&long), time(&short), &reference, COUNT_TARGET)
    };
    Ok(vec![compared("a repeated autonomy", |it| it.autonomy_ms), compared("a runner's restart", |it| it.restart_ms)])
}

impl GrowingOrganism {
    /// Proposes and approves the default evidence rule. Without an evidence rule, neither `redlatch autonomy` nor the
    /// runner reads a leaf.
    async fn set_evidence_rule(&self) -> Result<(), Failure> {
        let change = ProposedChange::Evidence(Default::default());
        let options = ProposalOptions { ttl: STEP_TIMEOUT.as_secs(), ..ProposalOptions::default() };
        let client = |name| self.common.client(name).map(|client| client.with_reporter(Default::default()));
        let intent = client("operator")?.propose(&change, options).await?.answer.intent;
        let request = Approve { intent, wait: STEP_TIMEOUT, event_id: None };
        client("approver")?.approve(&request, |_: &_, _: &_| Ok(true)).await.map(drop)
    }

    /// Grows the journal to at least `wanted` leaves, and then measures the times at that size.
    async fn count_times(&mut self, wanted: u64) -> Result<CaseCountTimes, Failure> {
        // Each action has two leaves.
        self.write_actions(wanted.saturating_sub(self.leaves().await?).div_ceil(2)).await?;
        load::run(&SETTLE, append::clients(&self.common, SETTLE.clients).await?, "settle").await?;
        let leaves = self.leaves().await?;
        let first = self.time_autonomy().await?;
        note(&format!("the first autonomy at {leaves} leaves took {:.0} ms", ms(first)));
        until_witnessed(&self.common).await?;
        let mut calls = Vec::new();
        let mut restarts = Vec::new();
        for _ in 0..SAMPLES {
            restarts.push(self.time_runner().await?);
            calls.push(self.time_autonomy().await?);
        }
        Ok(CaseCountTimes { leaves, autonomy_ms: ms(median(calls)), restart_ms: ms(median(restarts)) })
    }

    async fn leaves(&self) -> Result<u64, Failure> {
        Ok(self.client.for_call().await?.signed_status().await?.record().tree_size)
    }

    async fn time_autonomy(&self) -> Result<Duration, Failure> {
        let begun = Monotonic::now();
        run("redlatch autonomy", redlatch(self.organism.folder(), &["autonomy"])?).await?;
        Ok(begun.elapsed())
    }

    /// Kills and restarts the runner. Returns the time from the restart until the runner has its proven count. The
    /// runner is ready for checks earlier than that, so the time is taken from its log.
    async fn time_runner(&mut self) -> Result<Duration, Failure> {
        self.organism.kill(RUNNER).await?;
        let begun = Monotonic::now();
        let started_at = Duration::from_millis(world::now_unix_ms());
        self.organism.restart(RUNNER).await?;
        while begun.elapsed() < STEP_TIMEOUT {
            let log = self.organism.log(RUNNER);
            // `checked_sub` skips the records of earlier starts.
            if let Some(time) = log::records(&log, COUNT_RECORD).find_map(|it| it.time()?.checked_sub(started_at)) {
                return Ok(time);
            }
            world::sleep(POLL_INTERVAL).await;
        }
        Err(Failure::new(ExitCode::Unavailable, "the runner has not counted the cases in time"))
    }
}
