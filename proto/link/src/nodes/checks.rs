//! Calls to the nodes about checks: the results for a commit, the evidence for an action, and the next job of a runner.

use std::time::Duration;

use redlatch_proto::v1;
use redlatch_types::Digest;

use super::waiting::{idle_wait, with_wait};
use super::{ATTEMPT_TIMEOUT, CallError, Client, Nodes};

impl Nodes {
    /// Returns the leader's jobs and results for a candidate, unproven.
    pub async fn checks(&self, candidate: Digest, time_left: Duration) -> Result<v1::ChecksResponse, CallError> {
        self.ask_checks(v1::ChecksRequest { candidate: candidate.0.to_vec(), with_logs: false }, time_left).await
    }

    /// Like [`Nodes::checks`], with the output of the running jobs.
    pub async fn live_checks(&self, candidate: Digest, time_left: Duration) -> Result<v1::ChecksResponse, CallError> {
        self.ask_checks(v1::ChecksRequest { candidate: candidate.0.to_vec(), with_logs: true }, time_left).await
    }

    async fn ask_checks(
        &self,
        request: v1::ChecksRequest,
        time_left: Duration,
    ) -> Result<v1::ChecksResponse, CallError> {
        let ask = async |client: &mut Client, request| client.checks(request).await;
        Ok(self.ask(request, time_left, ask).await?.answer)
    }

    /// Returns the evidence for an action, or the release candidates, unproven.
    pub async fn evidence(
        &self,
        request: v1::EvidenceRequest,
        time_left: Duration,
    ) -> Result<v1::EvidenceResponse, CallError> {
        let ask = async |client: &mut Client, request| client.evidence(request).await;
        Ok(self.ask(request, time_left, ask).await?.answer)
    }

    /// Tells the leader what a runner is doing, and returns the runner's next job, unproven. If the runner is idle, the
    /// leader may delay its answer until it has a job.
    pub async fn work(&self, request: v1::WorkRequest, time_left: Duration) -> Result<v1::WorkResponse, CallError> {
        let is_idle = request.running.is_empty() && request.skipped.is_empty() && request.announcement.is_none();
        let wait = idle_wait(is_idle, time_left);
        let ask = async |client: &mut Client, request| client.work(with_wait(request)).await;
        Ok(self.ask_with_timeout((request, wait), time_left, ATTEMPT_TIMEOUT, wait, ask).await?.answer)
    }

    /// Returns the workers and reviewers that ask the leader for work, unproven.
    pub async fn crew(&self, time_left: Duration) -> Result<v1::CrewResponse, CallError> {
        let ask = async |client: &mut Client, request| client.crew(request).await;
        Ok(self.ask(v1::CrewRequest {}, time_left, ask).await?.answer)
    }
}
