//! Lets a runner keep the track records of agents and reviewers, if the evidence rule lists that runner.
//!
//! The runner reads the journal's leaves with their proofs, and counts the cases. On request, it signs the count for
//! one cohort: the cases of one subject with certain actions, risks and resources. It also reports an agent with too
//! many errors to the sentinel, so that the agent is demoted.

use std::time::Duration;

use redlatch_journal::evidence::{CaseLedger, EvidenceJob};
use redlatch_proto::v1;
use redlatch_types::records::{CaseRole, DEMOTION_SIGNAL, EvidenceAct, EvidenceRequirements};
use redlatch_types::{Digest, EventId, Refusal, SubjectId};

use crate::client::Client;
use crate::failure::Failure;

/// How long the sentinel may take. Measurements wait meanwhile.
const SENTINEL_DEADLINE: Duration = Duration::from_secs(3);
/// The refusals that are ignored, because they mean that the request for a measurement is answered, replaced or void by
/// now.
const OUTDATED: [Refusal; 4] =
    [Refusal::AlreadySpent, Refusal::SelfAuthorization, Refusal::StaleScope, Refusal::Expired];

/// One runner's count of all cases. After a restart it continues from the stored count.
pub struct Measurer {
    client: Client,
    runner: SubjectId,
    ledger: CaseLedger,
    leaves_read: u64,
}

impl Measurer {
    /// A measurer that has read nothing.
    ///
    /// # Errors
    /// [`Failure`] if the client's certificate names no subject.
    pub fn new(client: Client) -> Result<Measurer, Failure> {
        let runner = client.credentials().identity().name.parse();
        Ok(Measurer {
            runner: runner.map_err(|error| Failure::usage(format!("the name in the certificate: {error}")))?,
            client,
            ledger: CaseLedger::default(),
            leaves_read: 0,
        })
    }

    fn is_listed_in(&self, rule: Option<&EvidenceRequirements>) -> bool {
        rule.is_some_and(|it| it.runners.contains(&self.runner))
    }

    /// Reads and proves the new leaves. Returns whether the evidence rule lists this runner. If it does not, no leaves
    /// are read.
    /// Use the other methods only after this one has returned `true`.
    ///
    /// # Errors
    /// [`Failure`] if the nodes do not prove the leaves.
    pub async fn catch_up(&mut self) -> Result<bool, Failure> {
        let client = self.client.for_call().await?;
        if !self.is_listed_in(self.ledger.state.authority.evidence_rule()) {
            let constitution = client.in_force().await?.constitution;
            if !self.is_listed_in(constitution.evidence.as_deref()) {
                return Ok(false);
            }
        }
        self.leaves_read += client.update_ledger(&mut self.ledger).await?;
        Ok(self.is_listed_in(self.ledger.state.authority.evidence_rule()))
    }

    /// How many leaves the successful calls have read from the nodes.
    pub fn leaves_read(&self) -> u64 {
        self.leaves_read
    }

    /// Whether the leaves that were read so far contain this request for a measurement.
    pub fn knows(&self, cohort: &Digest, request: EventId) -> bool {
        self.ledger.cases.answer(cohort, request).is_some()
    }

    /// Answers each request that waits for this runner. An agent is measured only if the sentinel would accept a report
    /// of errors. Otherwise the agent could be promoted, but never demoted.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses a measurement, or if the sentinel or the nodes do not answer.
    pub async fn answer_requests(&self) -> Result<(), Failure> {
        let state = &self.ledger.state.authority;
        let cases = &self.ledger.cases;
        let runner = state.governance.as_ref().and_then(|it| it.enrolled(&self.runner));
        let mut probe = Ok(());
        for job in runner.map(|it| state.evidence_jobs(it)).unwrap_or_default() {
            if let EvidenceJob::Measure { cohort, request } = job
                && let Some(measurement) = cases.answer(&cohort, request)
            {
                if measurement.cohort.role == CaseRole::Agent {
                    if probe.is_ok() {
                        probe = self.probe_sentinel().await;
                    }
                    if probe.is_err() {
                        continue;
                    }
                }
                self.client.check_may_work().await?;
                let act = EvidenceAct::Measure(Box::new(measurement.clone()));
                match self.client.for_call().await?.record_evidence(&act).await {
                    Err(failure) if failure.refusal.is_some_and(|it| OUTDATED.contains(&it)) => {}
                    result => result?,
                }
            }
        }
        probe
    }

    /// Reports each agent that acts alone and has too many errors. Returns these agents.
    ///
    /// # Errors
    /// The first [`Failure`], after all agents were tried.
    pub async fn report_errors(&self) -> Result<Vec<SubjectId>, Failure> {
        let mut results = Vec::new();
        for (agent, errors) in self.ledger.cases.demotions(&self.ledger.state.authority) {
            results.push(self.report(&agent, errors).await.map(|()| agent));
        }
        results.into_iter().collect()
    }

    /// Tests whether the sentinel would accept a report. The test reports 0 errors for the runner itself, which stops
    /// nothing.
    ///
    /// # Errors
    /// [`Failure`] if the sentinel does not accept the report. No agent could then be demoted.
    pub async fn probe_sentinel(&self) -> Result<(), Failure> {
        self.report(&self.runner, 0).await
    }

    async fn report(&self, subject: &SubjectId, errors: u64) -> Result<(), Failure> {
        let errors = i64::try_from(errors).unwrap_or(i64::MAX);
        let governance = self.ledger.state.authority.governance.as_ref();
        let reading = v1::Reading {
            name: DEMOTION_SIGNAL.to_owned(),
            lowest: errors,
            highest: errors,
            subject: subject.to_string(),
            autonomy_epoch: governance.map_or(0, |it| it.epoch.autonomy_epoch.0),
        };
        let client = self.client.for_call().await?.with_deadline(SENTINEL_DEADLINE);
        client.send_readings(vec![reading]).await.map(drop)
    }
}
