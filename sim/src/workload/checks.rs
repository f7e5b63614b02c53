//! Named checks: the runner's real loop with a simulated sandbox, and an agent that asks for checks.
//!
//! No program runs. The first byte of a commit's id is a `Candidate`, which says how the commit's check ends. This file
//! also has the helpers with which other workloads freeze a changed proposal and submit commands.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_base::Role;
use redlatch_base::world::{JoinHandle, sleep, spawn};
use redlatch_journal::Authority;
use redlatch_link::nodes::{Nodes, Retry};
use redlatch_proto::v1::job::Kind;
use redlatch_proto::v1::leaf_at::At;
use redlatch_runner::job_loop::{JobHandler, JobLoop};
use redlatch_service::diagnostics::Diagnostics;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event, Reply};
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::Receipt;
use redlatch_types::records::{
    ActionPayload, ActionProposal, ActorKind, CheckAssignment, CheckNotes, CheckReport, CheckRequest, CheckRule,
    CheckTerms, GateVerdict, GitRef, LandPayload, OldTests, TestFinding, Text,
};
use redlatch_types::{Bytes, Canonical, Digest, Envelope, EventId, IntentDigest, Refusal};

use super::{SUBMIT_DEADLINE, Workload};
use crate::goals::NextStep;
use crate::goals::terms::amend_constitution;
use crate::organism::{Organism, REPOSITORY, agent_name};
use crate::policies::RUNNER;
use crate::seed::Rng;
use crate::trace::Who;

/// How long a check runs.
pub(crate) const RUN_TIME: Duration = Duration::from_secs(4);
/// Pause of the agent between two calls.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The prefix of the branches that need the check.
pub(super) const CHECKED: &str = "refs/heads/checked/";

/// How the check of a commit ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Candidate {
    /// It passes.
    Good,
    /// It fails.
    Broken,
    /// It passes, and the commit changes a defining path.
    Redefining,
    /// It passes, and the commit removes an old test.
    Weakening,
}

impl Candidate {
    /// Returns a landing on a new branch, of a random commit whose check ends in this way.
    pub fn landing(self, rng: &mut Rng) -> LandPayload {
        let id = rng.digest();
        LandPayload {
            resource: GitRef {
                repository: check().repository,
                reference: Text::lossy(&format!("{CHECKED}{}", &id.to_string()[..16])),
            },
            old: Bytes::default(),
            new: Bytes([&[self as u8], &id.0[..19]].concat()),
        }
    }
}

pub(super) fn check() -> CheckRule {
    CheckRule {
        repository: REPOSITORY.parse().expect("a name"),
        name: "test".parse().expect("a name"),
        ref_prefixes: vec![Text::lossy(CHECKED)],
        command: Text::lossy("make test"),
        time_limit_seconds: 60,
        runners: vec![RUNNER.parse().expect("a name")],
        defining_paths: vec![Text::lossy("Makefile")],
        options: redlatch_types::records::CheckOptions::NONE,
        terms: CheckTerms { test_paths: vec![Text::lossy("tests")], ..CheckTerms::default() },
    }
}

/// The runner's receipt for a request, in the form of this feature level.
pub(super) fn check_receipt(
    organism: &Organism,
    job: &CheckAssignment,
    request_id: EventId,
    candidate: Candidate,
    feature_level: u64,
) -> Envelope {
    organism.changed_gate_receipt(job.request.land.candidate_digest(), |receipt| {
        receipt.gate_id = job.check.name.clone();
        if candidate == Candidate::Broken {
            receipt.verdict_and_findings.verdict = GateVerdict::Failed;
        }
        receipt.check = Some(CheckReport {
            definition_digest: job.check.digest(),
            notes: None,
            base_commit: job.request.base_commit().clone(),
            is_redefined: candidate == Candidate::Redefining,
            traffic: None,
            old_tests: (candidate == Candidate::Weakening).then(|| {
                Box::new(OldTests {
                    paths_digest: Digest::of(b"tests/a"),
                    log_digest: Some(Digest::of(b"log")),
                    failure: None,
                    change: Some(TestFinding::lossy("tests/a is removed")),
                })
            }),
            request_id,
            blocks: job.blocks.iter().map(|block| block.scope_in(&[])).collect(),
        });
        receipt.set_notes(CheckNotes::default(), feature_level);
    })
}

/// A guard that counts a check as ended early if its task is dropped. Setting the field to `None` disarms the guard.
struct Unfinished<'a>(Option<&'a Workload>);

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        self.0.inspect(|it| it.count("checks ended early"));
    }
}

impl JobHandler for Workload {
    fn nodes(&self) -> BoxFuture<'_, Nodes> {
        Box::pin(async { Workload::nodes(self, Role::Runner, RUNNER, None) })
    }

    fn run(&self, job: Kind) -> BoxFuture<'_, Result<bool, String>> {
        Box::pin(async move {
            match job {
                Kind::Check(key) => self.run_check(key).await,
                Kind::Mission(_) | Kind::Duty(_) | Kind::Evidence(_) => {
                    Err("other simulated parties work on missions".to_owned())
                }
            }
        })
    }
}

impl Workload {
    /// Has people add the check to the constitution, and waits until it is in force.
    pub async fn require_check(&self, rng: &mut Rng) {
        let next_step = |state: &Authority| match &state.governance {
            Some(governance) if governance.constitution.checks.is_empty() => {
                NextStep::Change(amend_constitution(governance, |it| it.checks = vec![check()]))
            }
            Some(_) => NextStep::Done,
            None => NextStep::Wait,
        };
        self.change_until_done(next_step, rng).await;
    }

    /// Starts a process of the runner. Aborting the task kills it.
    pub fn start_runner(&self, instance: Digest) -> JoinHandle<()> {
        spawn(JobLoop::new(Arc::new(self.clone()), 1, instance, &Diagnostics::default()).run())
    }

    /// Runs the check whose request has this index key in the journal, and reports its receipt. Returns whether the
    /// check has passed.
    async fn run_check(&self, key: Vec<u8>) -> Result<bool, String> {
        let nodes = self.nodes(Role::Runner, RUNNER, None);
        let text = nodes.receipt_for(At::IndexKey(key), RequiredSigners::Nodes, SUBMIT_DEADLINE).await;
        let text = text.map_err(|it| it.to_string())?;
        self.verify(&text)?;
        let leaf = Receipt::parse(text.as_bytes()).map_err(|it| it.to_string())?.leaf;
        let Ok(Event::CheckRequested { job, origination: origin }) = Event::from_canonical(&leaf) else {
            return Err("the leader has named another leaf".to_owned());
        };
        // The real runner also reads the level before the check begins.
        let level = self.wait_for(|it| Some(it.feature_level())).await;
        self.context.note(Who::World, "a runner begins a check");
        self.count("checks begun");
        let mut unfinished = Unfinished(Some(self));
        sleep(RUN_TIME).await;
        unfinished.0 = None;

        let mut candidates = [Candidate::Broken, Candidate::Redefining, Candidate::Weakening].into_iter();
        let candidate = candidates.find(|candidate| job.request.land.new.0[0] == *candidate as u8);
        let candidate = candidate.unwrap_or(Candidate::Good);
        let receipt = check_receipt(&self.context.organism, &job, origin.event_id, candidate, level);
        let report = RawCommand::ReportCheck(receipt).to_canonical();
        while nodes.submit(&report, &Retry::SameAnswer, SUBMIT_DEADLINE, Duration::ZERO).await.is_err() {
            sleep(POLL_INTERVAL).await;
        }
        Ok(candidate != Candidate::Broken)
    }

    pub(super) async fn request_check(
        &self,
        agent: u64,
        land: &LandPayload,
        check: &CheckRule,
        rng: &mut Rng,
    ) -> Result<Acceptance, Refusal> {
        let request =
            CheckRequest { pull_request: None, land: land.clone(), base: None, definition_digest: check.digest() };
        let (payload, name) = (request.to_canonical(), agent_name(agent));
        let command = |now, key| {
            let envelope = self.context.organism.originate_as(&name, ActorKind::Agent, now, key, &payload);
            RawCommand::RequestCheck { envelope, payload: Bytes(payload.clone()) }
        };
        self.submit_as(agent, command, rng).await
    }

    /// An agent requests the check, and waits for its result. Returns the digest of the receipt.
    ///
    /// # Errors
    /// The journal's refusal, or the stop that has ended the check.
    pub async fn get_checked(&self, agent: u64, land: &LandPayload, rng: &mut Rng) -> Result<Digest, Refusal> {
        self.request_check(agent, land, &check(), rng).await?;
        let nodes = self.nodes(Role::Client, &agent_name(agent), None);
        loop {
            let listed = nodes.checks(land.candidate_digest(), SUBMIT_DEADLINE).await;
            match listed.iter().flat_map(|it| &it.jobs).next() {
                Some(job) if !job.receipt.is_empty() => return Ok(Digest::of(&job.receipt)),
                Some(job) if !job.stopped_by.is_empty() => {
                    return Err(job.stopped_by.parse().expect("a refusal"));
                }
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// An agent proposes a landing with this evidence, whatever its check has found.
    pub async fn freeze_with(
        &self,
        agent: u64,
        land: &LandPayload,
        evidence: Digest,
        rng: &mut Rng,
    ) -> Result<IntentDigest, Refusal> {
        let change = |proposal: &mut ActionProposal| {
            (proposal.payload, proposal.evidence) = (ActionPayload::Land(land.clone()), vec![evidence])
        };
        self.freeze_changed(agent, change, rng).await
    }

    /// An agent freezes the usual landing, after `change` has altered it.
    pub async fn freeze_changed(
        &self,
        agent: u64,
        change: impl Fn(&mut ActionProposal),
        rng: &mut Rng,
    ) -> Result<IntentDigest, Refusal> {
        let organism = &self.context.organism;
        let command = |now, key| {
            let mut proposal = organism.proposal(agent, now, key);
            self.expect_block_versions(&mut proposal);
            proposal.applicable_grant_id = self.grant(agent).unwrap_or(proposal.applicable_grant_id);
            change(&mut proposal);
            organism.propose(agent, now, key, &proposal)
        };
        match self.submit_as(agent, command, rng).await? {
            Acceptance::Frozen(intent) => Ok(intent),
            other => unreachable!("a freeze was answered with {other:?}"),
        }
    }

    /// Sets the proposal's expected versions of blocks to the versions that are in force.
    pub(super) fn expect_block_versions(&self, proposal: &mut ActionProposal) {
        let versions =
            |state: &Authority| Some(state.governance.as_ref()?.constitution.versions_for(&proposal.payload));
        if let Some((boundary, contract)) = self.read_state(versions) {
            proposal.expected_boundary_version = boundary;
            proposal.expected_contract_version = contract;
        }
    }

    /// Submits a command as an agent, and repeats the same bytes until the journal answers. `command` builds it from
    /// the state time and a new event id.
    pub(super) async fn submit_as(
        &self,
        agent: u64,
        command: impl Fn(u64, EventId) -> RawCommand,
        rng: &mut Rng,
    ) -> Result<Acceptance, Refusal> {
        self.submit_by(Role::Client, &agent_name(agent), command, rng).await
    }

    /// Like [`Workload::submit_as`], for any subject.
    pub(super) async fn submit_by(
        &self,
        role: Role,
        name: &str,
        command: impl Fn(u64, EventId) -> RawCommand,
        rng: &mut Rng,
    ) -> Result<Acceptance, Refusal> {
        let nodes = self.nodes(role, name, None);
        let command = loop {
            match self.ask_status(&nodes, None, None, rng.digest()).await {
                Some((now, _)) => break command(now, EventId(rng.digest())).to_canonical(),
                None => sleep(POLL_INTERVAL).await,
            }
        };
        loop {
            match nodes.submit(&command, &Retry::SameAnswer, SUBMIT_DEADLINE, Duration::ZERO).await.map(|it| it.reply) {
                Ok(Reply::Accepted(accepted)) => return Ok(accepted),
                Ok(Reply::Refused(refusal)) => return Err(refusal),
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }
}
