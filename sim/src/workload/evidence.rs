//! The steps of the scenario `evidence`: what people and an agent do under an evidence rule. They also try each step
//! too early, and expect the journal to refuse it.
//!
//! The scenario has three parts: `earn`, `lose` and `release`. The runners are in `evidence_workers.rs`.

use redlatch_base::Role;
use redlatch_base::world::sleep;
use redlatch_journal::Authority;
use redlatch_types::records::*;
use redlatch_types::{Bytes, Digest, IntentDigest, Refusal};

use super::evidence_workers::EvidenceWorker;
use super::people::{RETRY_PAUSE, is_undecided};
use super::runs::{MISSION, REVIEWER, branch};
use super::{Candidate, Workload};
use crate::goals::terms::{find_grant, restoration};
use crate::goals::{Goal, NextStep, members};
use crate::mission_acts::NextMissionCommand;
use crate::organism::{OFFICER, REPOSITORY, agent_name, parse_name};
use crate::policies::RUNNER;
use crate::seed::Rng;

/// The agent that is measured, and that proposes the release.
const AGENT: u64 = 2;
const SECOND_RUNNER: &str = "second-runner";
/// The track record that the agent needs. The upper bound of its error rate must stay below 70%. Three cases without an
/// error give a bound of 63%, which passes. One error in four actions gives 75%, which fails.
const SPEC: RequiredMetrics = RequiredMetrics {
    cases_min: 3,
    approvals_min: 3,
    error_ppm_max: 700_000,
    reversal_seconds: 0,
    ..RequiredMetrics::AGENT
};

/// An answer that the scenario does not expect.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum Surprise {
    #[error("the journal refuses a lawful step: {0}")]
    Refused(Refusal),
    #[error("expected the refusal {0}, and got {1:?}")]
    NotRefused(Refusal, Option<Refusal>),
}

/// Runs one part of the scenario. If the leader is killed during a step, the step continues with the next leader.
pub(crate) struct EvidenceSteps {
    load: Workload,
    rng: Rng,
}

impl EvidenceSteps {
    pub(crate) fn new(load: &Workload, part: &str) -> EvidenceSteps {
        EvidenceSteps { load: load.clone(), rng: load.rng(part) }
    }

    /// Takes the agent from A1 to A3. On the way, the journal must refuse the promotion three times: without a
    /// measurement, when one of three landings only repeats a commit on another branch, and when only one runner has
    /// reported.
    pub(crate) async fn earn(mut self) -> Result<(), Surprise> {
        self.set_rule().await;
        self.try_promotion().await?;
        EvidenceWorker::start(&self.load, RUNNER, ActorKind::Runner, &mut self.rng);
        let second = EvidenceWorker::start(&self.load, SECOND_RUNNER, ActorKind::Runner, &mut self.rng);
        for commit in [1, 2, 2] {
            self.land(commit).await?;
        }
        self.measure(2).await?;
        self.try_promotion().await?;
        second.abort();
        self.land(3).await?;
        self.measure(1).await?;
        self.try_promotion().await?;
        EvidenceWorker::start(&self.load, SECOND_RUNNER, ActorKind::Runner, &mut self.rng);
        self.wait_for_reports(2).await;
        // While nothing is stopped, the goal `Reset` only promotes agents back to their earlier tiers.
        let promote = |state: &Authority| Goal::Reset.next_step(&self.load.context.organism, state);
        self.load.change_until_done(promote, &mut self.rng).await;
        Ok(())
    }

    /// The agent lands without persons, and the landing is marked as wrong, which causes a stop. After the reset,
    /// people can restore the agent's grant to A2. The journal must refuse both a restoration and a new promotion to
    /// A3.
    pub(crate) async fn lose(mut self) -> Result<(), Surprise> {
        let (intent, agent) = (self.land(4).await?, parse_name(&agent_name(AGENT)));
        self.record(EvidenceAct::MarkWrong { intent, agent, reason: Text::lossy("simulated") }).await?;
        self.load.wait_for(|state| (grant(state).max_tier == Tier::A2).then_some(())).await;
        let reset = |state: &Authority| match state.stops.is_empty() {
            true => NextStep::Done,
            false => Goal::Reset.next_step(&self.load.context.organism, state),
        };
        self.load.change_until_done(reset, &mut self.rng).await;
        self.try_change(|it| restoration(grant(it), Tier::A3), Refusal::KernelFloor).await?;
        self.load.change_until_done(|it| restoration(grant(it), Tier::A2), &mut self.rng).await;
        self.measure(2).await?;
        self.try_promotion().await
    }

    /// Publishes a release to canary and then to stable. On the way, the journal must refuse a promotion before the
    /// review, a promotion with another digest, and the promotion to stable before canary.
    pub(crate) async fn release(mut self) -> Result<(), Surprise> {
        let manifest = manifest();
        let brief = manifest.brief(parse_name(&agent_name(AGENT)), None);
        self.load.act(AGENT, 0, MissionAct::New(Box::new(brief)), &mut self.rng).await;
        self.work_on_mission(|it| it.open_candidate().is_some()).await;
        let [canary, stable, wrong_digest] = [
            (ReleaseChannel::Canary, manifest.head()),
            (ReleaseChannel::Stable, manifest.head()),
            (ReleaseChannel::Canary, Bytes(vec![1; 32])),
        ]
        .map(|(channel, new)| {
            let resource = manifest.terms.resource(channel);
            ActionPayload::ReleasePromote(SwapPayload { resource, old: Bytes::default(), new })
        });
        let rehearsal = &manifest.terms.rehearsal;
        self.load.wait_for(|state| state.open_candidate()?.tests.get(rehearsal).cloned()).await;
        expect_refusal(self.propose(&canary).await, Refusal::NotProven)?;
        EvidenceWorker::start(&self.load, &agent_name(REVIEWER), ActorKind::Agent, &mut self.rng);
        self.load.wait_for(|state| state.open_candidate()?.check_passed().ok()).await;
        expect_refusal(self.propose(&wrong_digest).await, Refusal::CandidateMismatch)?;
        expect_refusal(self.propose(&stable).await, Refusal::NotProven)?;
        for promotion in [canary, stable] {
            let channel = promotion.resource().id();
            let is_due =
                |state: &Authority| (state.mission(MISSION)?.current_contract()?.landing? == channel).then_some(());
            self.load.wait_for(is_due).await;
            self.achieve(&promotion).await?;
        }
        self.work_on_mission(|it| it.mission_in_slot().is_none()).await;
        Ok(())
    }

    /// Enrols the second runner, sets the rule, and lowers the agent to A1.
    async fn set_rule(&mut self) {
        let organism = &self.load.context.organism;
        let runner = ClientIdentity {
            subject_id: parse_name(SECOND_RUNNER),
            actor_kind: ActorKind::Runner,
            public_key: organism.party_key(SECOND_RUNNER).public_key(),
            ..members::client(organism, 0, 0)
        };
        let terms = manifest().terms;
        let rule = EvidenceRequirements {
            agent_spec: SPEC,
            releases: vec![terms.clone()],
            ..EvidenceRequirements::new(terms.runners)
        };
        let next_step = |state: &Authority| match &state.governance {
            Some(governance) if governance.enrolled(&runner.subject_id).is_none() => {
                NextStep::Change(ActionPayload::SubjectChange(Box::new(SubjectPayload::Enrol(runner.clone()))))
            }
            Some(governance) if governance.evidence_rule().is_none() => {
                NextStep::Change(ActionPayload::EvidenceChange(Some(Box::new(rule.clone()))))
            }
            _ => Goal::Demote(AGENT).next_step(organism, state),
        };
        self.load.change_until_done(next_step, &mut self.rng).await;
    }

    /// Asks for a measurement, and waits until this many runners have answered.
    async fn measure(&mut self, runners: usize) -> Result<(), Surprise> {
        let cohort = self.load.wait_for(|it| Some(Cohort::of_grant(grant(it)))).await;
        self.record(EvidenceAct::Request(cohort)).await?;
        self.wait_for_reports(runners).await;
        Ok(())
    }

    async fn wait_for_reports(&self, runners: usize) {
        let has_reports = |state: &Authority| {
            (state.evidence.measurement_requests.values().next()?.reports.len() == runners).then_some(())
        };
        self.load.wait_for(has_reports).await;
    }

    async fn record(&mut self, act: EvidenceAct) -> Result<(), Surprise> {
        let answer = self.load.submit_evidence(OFFICER, ActorKind::Operator, &act, &mut self.rng).await;
        answer.map_err(Surprise::Refused)
    }

    /// Proposes the agent's promotion, and expects the refusal `NotMeasured`.
    async fn try_promotion(&mut self) -> Result<(), Surprise> {
        let organism = self.load.context.organism.clone();
        self.try_change(|state| Goal::Reset.next_step(&organism, state), Refusal::NotMeasured).await
    }

    /// Proposes the change that `step` returns, and expects the journal to refuse it for the reason `expected`.
    async fn try_change(&mut self, step: impl Fn(&Authority) -> NextStep, expected: Refusal) -> Result<(), Surprise> {
        let (load, rng) = (&self.load, &mut self.rng);
        let propose = |state: &Authority| match step(state) {
            NextStep::Change(payload) => Some(load.context.organism.propose_change(state, payload, rng)),
            _ => None,
        };
        let command = load.wait_for(propose).await;
        expect_refusal(load.submit_by(Role::Operator, OFFICER, |_, _| command.clone(), rng).await, expected)
    }

    /// Lands the commit with this number on a new branch.
    async fn land(&mut self, commit: u8) -> Result<IntentDigest, Surprise> {
        let land = LandPayload { new: Bytes(vec![commit; 20]), ..Candidate::Good.landing(&mut self.rng) };
        self.achieve(&ActionPayload::Land(land)).await
    }

    /// Proposes an effect again after each failure, until the gate or an effector reports it as done.
    async fn achieve(&mut self, payload: &ActionPayload) -> Result<IntentDigest, Surprise> {
        loop {
            let intent = self.propose(payload).await.map_err(Surprise::Refused)?;
            while self.outcome(intent).is_none() {
                if self.load.read_state(|it| is_undecided(it, &intent)).is_some() {
                    self.load.carry_out(intent, &mut self.rng).await;
                }
                sleep(RETRY_PAUSE).await;
            }
            if self.outcome(intent) == Some(OutcomeKind::Done) {
                return Ok(intent);
            }
        }
    }

    fn outcome(&self, intent: IntentDigest) -> Option<OutcomeKind> {
        let observed = self.load.context.observed();
        Some(observed.journal.reported.values().find(|it| it.intent == intent)?.outcome)
    }

    /// The agent proposes a landing or a promotion. Below A3 it asks persons.
    async fn propose(&mut self, payload: &ActionPayload) -> Result<IntentDigest, Refusal> {
        let read = |state: &Authority| {
            let resource = state.resources.get(&payload.resource().id());
            let grant = (grant(state).max_tier >= Tier::A3).then(|| grant(state).id());
            Some((resource.map_or(0, |it| it.store_version), grant))
        };
        let (version, grant) = self.load.wait_for(read).await;
        let change = |proposal: &mut ActionProposal| {
            (proposal.payload, proposal.rollback) = (payload.clone(), RollbackPlan::FreezeRef);
            (proposal.expected_store_version, proposal.applicable_grant_id) = (version, grant);
            match payload.land() {
                Some(_) => proposal.asks_persons = grant.is_none().then_some(true),
                None => proposal.mission_id = Some(MISSION.id()),
            }
        };
        self.load.freeze_changed(AGENT, change, &mut self.rng).await
    }

    /// Sends the next acts of the release's mission until `is_done` returns true.
    async fn work_on_mission(&mut self, is_done: impl Fn(&Authority) -> bool) {
        let (load, rng) = (&self.load, &mut self.rng);
        while !load.wait_for(|it| Some(is_done(it))).await {
            let act = load.read_state(|state| load.context.organism.next_mission_command(state, 0, rng));
            if let Some(NextMissionCommand::Send(command)) = act {
                load.propose_until_answered(command).await;
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

fn expect_refusal<T>(answer: Result<T, Refusal>, expected: Refusal) -> Result<(), Surprise> {
    let found = answer.err();
    (found == Some(expected)).then_some(()).ok_or(Surprise::NotRefused(expected, found))
}

fn grant(state: &Authority) -> &AutonomyGrant {
    let grant = state.governance.as_ref().and_then(|it| find_grant(it, &agent_name(AGENT)));
    grant.expect("the agent never loses its grant")
}

pub(super) fn manifest() -> CandidateManifest {
    let file = |name: &str| ManifestFile { name: Text::lossy(name), digest: Digest::of(name.as_bytes()), bytes: 1 };
    let gate = |name| ReleaseTest {
        name: parse_name(name),
        about: Text::lossy("simulated"),
        command: Some(Text::lossy("make test")),
        metric: None,
    };
    CandidateManifest {
        terms: ReleaseTerms {
            name: parse_name("product"),
            branch: branch(),
            realm: parse_name(REPOSITORY),
            gates: vec![gate("install"), gate("upgrade")],
            rehearsal: parse_name("upgrade"),
            final_gate: parse_name("final"),
            time_limit_seconds: 60,
            runners: vec![parse_name(RUNNER), parse_name(SECOND_RUNNER)],
            reviewers: vec![parse_name(&agent_name(REVIEWER))],
            hosts: Vec::new(),
            build: None,
            threats: Vec::new(),
        },
        version: Text::lossy("1"),
        commit: Bytes(vec![3; 20]),
        artifacts: vec![file("package")],
        sbom: file("sbom"),
        provenance: file("provenance"),
        rollback_plan: file("rollback"),
        definition_digest: Digest::of(b"definition"),
        created_at: 0,
    }
}
