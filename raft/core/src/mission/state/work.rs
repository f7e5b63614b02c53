//! What the state keeps about the runs, panels and deadlines of a mission.
//!
//! The terms of a step or branch can name the services that work on it: workers and reviewers, or the members of a
//! panel. Each service starts a program, such as a coding agent, that does the actual work. If the work stalls, the
//! journal opens a branch that a founder must answer.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};
use redlatch_types::limits::VERDICT_TRIES_MAX;
use redlatch_types::records::{
    BranchKind, ContractSummary, LandPayload, ModelUsage, PanelTerms, ProgramUsage, RunPhase, StallCause, TaskPacket,
    WorkTerms,
};
use redlatch_types::{Bytes, Digest, MissionNumber, Name, SubjectId};

use super::{Mission, MissionPosition};

/// What a mission keeps about its runs. Empty in a mission without terms.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct MissionWork {
    /// The last run. It may have ended.
    #[n(0)]
    pub run: Option<WorkerRun>,
    /// The progress at each position that has terms, from when the work reaches the position until the work leaves it.
    #[n(1)]
    pub progress: BTreeMap<PositionId, PositionProgress>,
    /// The worker of each started run whose checkout is not reported as removed yet, by the id of the run.
    #[n(2)]
    pub uncleaned: BTreeMap<Digest, SubjectId>,
    /// The agent for which the workers act. A RED on it stops them too.
    #[n(3)]
    pub principal: Option<SubjectId>,
    /// What an earlier mission has handed on to this one. Given as that mission and the number of the event that
    /// contains it.
    #[n(4)]
    pub received: Option<(MissionNumber, u64)>,
    /// Number of the event that has proposed the last carry-forward, and whether a founder has approved it.
    #[n(5)]
    pub carry_forward: Option<(u64, bool)>,
    /// The last report of each service about a program whose real cost has not been charged yet. Not encoded if empty.
    #[n(6)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub meters: BTreeMap<SubjectId, ProgramUsage>,
    /// The tokens and hosts that all programs together have used. Not encoded if empty.
    #[n(7)]
    #[cbor(skip_if = "ModelUsage::is_empty")]
    pub usage: ModelUsage,
    /// What the required workers have reported since the confirmation. `None` unless the mission waits in the queue for
    /// the slot.
    #[n(8)]
    pub preparation: Option<WorkerReadiness>,
}

/// The readiness of the required workers of a confirmed mission.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct WorkerReadiness {
    /// The id of the workers' task to prove their readiness: the digest of the event that has completed the
    /// confirmation.
    #[n(0)]
    pub id: Digest,
    /// The workers for which the mission waits, each with the number of its failed tries.
    #[n(1)]
    pub awaited: BTreeMap<SubjectId, u64>,
    /// The ready workers, and the founder who has waived the other proofs.
    #[n(2)]
    pub signers: BTreeSet<SubjectId>,
}

/// Names a step or a branch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum PositionId {
    /// The step with this index.
    #[n(1)]
    Step(#[n(0)] u64),
    /// The branch with this number.
    #[n(2)]
    Branch(#[n(0)] u64),
}

/// One attempt of a worker at the landing of a step or branch.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct WorkerRun {
    /// The execution id.
    #[n(0)]
    pub id: Digest,
    /// Its step or branch.
    #[n(1)]
    pub position: PositionId,
    /// The attempt at that position.
    #[n(2)]
    pub attempt: u64,
    /// The organism epoch of the dispatch. A recovery ends the run.
    #[n(3)]
    pub epoch: u64,
    /// The terms of its contract.
    #[n(4)]
    pub terms: WorkTerms,
    /// The worker to which the run was dispatched.
    #[n(5)]
    pub worker: SubjectId,
    /// The phase that the run has reached.
    #[n(6)]
    pub phase: RunPhase,
    /// State time at which that phase began.
    #[n(7)]
    pub since: u64,
    /// The task and context with which the worker has started.
    #[n(8)]
    pub packet: Option<TaskPacket>,
    /// The delivered commit.
    #[n(9)]
    pub commit: Option<Bytes>,
    /// The reviewer that has approved the commit.
    #[n(10)]
    pub approver: Option<SubjectId>,
}

/// What all attempts at one position share.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PositionProgress {
    /// State time from which the deadline counts.
    #[n(0)]
    pub since: Option<u64>,
    /// Number of runs since a founder was last asked.
    #[n(1)]
    pub runs: u64,
    /// The worker of the next run.
    #[n(2)]
    pub worker: Option<SubjectId>,
    /// Failures of that worker in a row.
    #[n(3)]
    pub failures: u64,
    /// Numbers of the last events with findings, debriefs or a founder's answer.
    #[n(4)]
    pub findings: Vec<u64>,
    /// Why a founder must be asked now.
    #[n(5)]
    pub stall: Option<StallCause>,
    /// The open panel.
    #[n(6)]
    pub panel: Option<OpenPanel>,
    /// Number of the event in which the chair of the panel has decided.
    #[n(7)]
    pub plan: Option<u64>,
    /// The amount that a program needed when the budget ran out.
    #[n(8)]
    pub needed: Option<u64>,
    /// How often each service has tried and failed to give its verdict on the open run, panel or release. Not encoded
    /// if empty.
    #[n(9)]
    #[cbor(skip_if = "BTreeMap::is_empty")]
    pub failed_tries: BTreeMap<SubjectId, u64>,
}

/// A panel whose chair has not decided yet.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct OpenPanel {
    /// Its id.
    #[n(0)]
    pub id: Digest,
    /// What it waits for.
    #[n(1)]
    pub stage: PanelStage,
    /// State time at which that stage began.
    #[n(2)]
    pub since: u64,
    /// The seal (a hash of the answer) of each member that has answered.
    #[n(3)]
    pub seals: BTreeMap<SubjectId, Digest>,
    /// Number of the event in which each member has revealed its answer.
    #[n(4)]
    pub answers: BTreeMap<SubjectId, u64>,
    /// The organism epoch in which the panel was opened. After a recovery a new panel is opened, because members may
    /// have revealed their answers in the leaves that were lost.
    #[n(5)]
    pub epoch: u64,
}

/// What a panel waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(index_only)]
pub enum PanelStage {
    /// The members seal their answers.
    #[n(1)]
    Sealing,
    /// The members reveal their answers.
    #[n(2)]
    Revealing,
    /// The chair decides.
    #[n(3)]
    Choosing,
}

impl MissionWork {
    /// Whether the passing of state time can change something.
    pub fn has_deadline(&self) -> bool {
        !self.uncleaned.is_empty() || self.progress.values().any(|it| it.since.is_some())
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == MissionWork::default()
    }
}

impl WorkerRun {
    /// The only landing that the run can lead to. `None` until the worker has delivered its commit.
    pub fn landing(&self) -> Option<LandPayload> {
        Some(LandPayload {
            resource: self.terms.branch.clone(),
            old: self.packet.as_ref()?.base.clone(),
            new: self.commit.clone()?,
        })
    }
}

impl Mission {
    /// The run that has not ended.
    pub fn open_run(&self) -> Option<&WorkerRun> {
        self.work.run.as_ref().filter(|it| it.phase.is_open())
    }

    /// The terms of the current position, if workers make its landing.
    pub fn current_work(&self) -> Option<&WorkTerms> {
        self.current_contract()?.terms.work.as_deref()
    }

    /// The progress at the current position, if it has terms.
    pub fn current_progress(&self) -> Option<&PositionProgress> {
        self.work.progress.get(&self.current_id()?)
    }

    /// The terms of the panel that must decide before anything else happens at the current position.
    pub fn awaited_panel(&self) -> Option<&PanelTerms> {
        let terms = self.current_contract()?.terms.panel.as_deref();
        terms.filter(|_| self.closing.is_none() && self.current_progress().is_none_or(|it| it.plan.is_none()))
    }

    /// The repository of the awaited panel, or else of the last run.
    pub fn repository_of_work(&self) -> Option<&Name> {
        let of_run = || Some(&self.work.run.as_ref()?.terms.branch.repository);
        self.awaited_panel().map(|it| &it.repository).or_else(of_run)
    }

    /// Whether a service may still try to give its verdict at the current position.
    pub fn has_tries(&self, service: &SubjectId) -> bool {
        let failed = self.current_progress().and_then(|it| it.failed_tries.get(service));
        failed.is_none_or(|it| *it < VERDICT_TRIES_MAX)
    }

    /// The workers that must still prove their readiness before the mission opens.
    pub fn awaited_workers(&self) -> Vec<SubjectId> {
        self.work.preparation.iter().flat_map(|it| it.awaited.keys().cloned()).collect()
    }

    /// All workers that the confirmed scope names.
    pub fn workers(&self) -> BTreeSet<&SubjectId> {
        self.confirmed_work().flat_map(|it| &it.workers).collect()
    }

    /// Whether a worker has taken over as the mission's agent. That worker then also claims the later steps, and
    /// completes the mission.
    pub fn is_unattended(&self) -> bool {
        self.work.run.is_some() && self.workers().contains(&self.agent)
    }

    pub(crate) fn confirmed_work(&self) -> impl Iterator<Item = &WorkTerms> {
        self.scope.steps.iter().filter_map(|it| it.terms.work.as_deref())
    }

    /// Builds the packet for the current position: the task and context that a worker or panel receives. Its sources
    /// are events, each given as a mission and an event number.
    pub(crate) fn packet(&self, number: MissionNumber, base: Bytes) -> Option<TaskPacket> {
        let progress = self.current_progress()?;
        let own_events = progress.plan.iter().chain(&progress.findings).map(|event_number| (number, *event_number));
        Some(TaskPacket {
            scope_digest: self.scope.scope_digest,
            contract_digest: self.current_contract()?.digest,
            base,
            sources: self.work.received.into_iter().chain(own_events).collect(),
            block_versions: None,
        })
    }

    pub(crate) fn current_id(&self) -> Option<PositionId> {
        self.id_of(self.path.last()?)
    }

    pub(crate) fn id_of(&self, position: &MissionPosition) -> Option<PositionId> {
        let step = || Some(PositionId::Step(self.current_step()? as u64));
        position.branch.map(PositionId::Branch).or_else(step)
    }

    pub(crate) fn contract_at(&self, position: &MissionPosition) -> Option<&ContractSummary> {
        match position.branch {
            Some(number) => Some(&self.branches.get(&number)?.contract),
            None => self.scope.steps.get(self.current_step()?),
        }
    }

    pub(crate) fn kind_at(&self, position: &MissionPosition) -> Option<BranchKind> {
        Some(self.branches.get(&position.branch?)?.kind)
    }

    /// The index in `path` of the position for which a run works. `None` if that position has left the path, or has
    /// begun another attempt.
    pub(crate) fn depth_of(&self, run: &WorkerRun) -> Option<usize> {
        self.path
            .iter()
            .position(|position| self.id_of(position) == Some(run.position) && position.attempt == run.attempt)
    }

    /// Whether this position asks a founder to let the agent give up.
    pub(crate) fn asks_to_give_up(&self, position: &MissionPosition) -> bool {
        self.contract_at(position).is_some_and(|contract| contract.digest == StallCause::GiveUp.digest())
    }

    /// Whether the path has a branch that the journal itself has opened, after a stall or an undone landing.
    pub(crate) fn waits_for_founder(&self) -> bool {
        self.path.iter().any(|position| self.kind_at(position).is_some_and(BranchKind::is_by_journal))
    }
}
