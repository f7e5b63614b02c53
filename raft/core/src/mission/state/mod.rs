//! What the state keeps about missions that have not ended. [`crate::mission`] has their rules.
//!
//! Persons confirm a mission's scope: its goal, steps and limits. The mission then waits for the slot, and opens when
//! it gets it. It works on one step at a time, which a branch (an extra step for something unforeseen) can interrupt.
//! Each step and branch has a contract that says how it is proven.

pub(super) mod delivery;
pub(super) mod work;

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};
use redlatch_types::records::{
    CandidateManifest, ContractSummary, MissionDecision, MissionDisposition, MissionScope, OpenBranch, PendingCleanup,
    StepPhase,
};
use redlatch_types::{Canonical, Digest, IntentDigest, MissionNumber, Name, SubjectId};

use crate::authority::Authority;

use delivery::MissionDelivery;
use work::MissionWork;

/// The missions that have not ended, and their order.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default, Encode, Decode)]
#[cbor(map)]
pub struct Missions {
    /// The last number that the journal gave to a mission.
    #[n(0)]
    pub last: MissionNumber,
    /// Missions that have not ended.
    #[n(1)]
    pub live: BTreeMap<MissionNumber, Mission>,
    /// Confirmed missions that wait for the slot, the oldest first.
    #[n(2)]
    pub queue: Vec<MissionNumber>,
    /// The one mission that works.
    #[n(3)]
    pub slot: Option<MissionNumber>,
    /// How many ended missions an operator has exported as records for people to read. Missions are exported in the
    /// order in which they ended.
    #[n(4)]
    pub recorded: u64,
    /// How many of the numbers up to `last` belong to no mission, because a recovery has skipped them. Absent in a
    /// journal that was never recovered.
    #[n(5)]
    pub skipped: Option<u64>,
    /// What an earlier mission hands on to the next mission that opens, once approved. Given as the earlier mission and
    /// the number of the event that contains it.
    #[n(6)]
    pub carry_forward: Option<(MissionNumber, u64)>,
}

impl Missions {
    /// How many missions have ended.
    pub fn ended(&self) -> u64 {
        let without_mission = self.skipped.unwrap_or(0);
        let begun = self.last.0.saturating_sub(without_mission);
        begun.saturating_sub(self.live.len() as u64)
    }

    /// After a recovery, skips the mission numbers up to `last`, so that the next mission gets the number after it.
    pub(crate) fn skip_to(&mut self, last: MissionNumber) {
        let skipped = last.0.saturating_sub(self.last.0);
        self.skipped = Some(self.skipped.unwrap_or(0).saturating_add(skipped));
        self.last = last;
    }
}

/// A mission that has not ended.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Mission {
    /// Number of its last event.
    #[n(0)]
    pub event_number: u64,
    /// The scope. It never changes.
    #[n(1)]
    pub scope: MissionScope,
    /// The agent that does the work now.
    #[n(2)]
    pub agent: SubjectId,
    /// The last readiness record.
    #[n(3)]
    pub readiness: Option<StoredReadiness>,
    /// Persons who confirmed scope and readiness.
    #[n(4)]
    pub confirmed_by: BTreeSet<SubjectId>,
    /// Digest of the proof of each step.
    #[n(5)]
    pub proofs: Vec<Option<Digest>>,
    /// A stack of positions: the current step, and then each branch that has interrupted the position before it. The
    /// last entry is the current position. Before the mission opens, only a readiness step can be here.
    #[n(6)]
    pub path: Vec<MissionPosition>,
    /// Open branches by number.
    #[n(7)]
    pub branches: BTreeMap<u64, OpenBranch>,
    /// The last number that the mission gave to a branch.
    #[n(8)]
    pub last_branch: u64,
    /// Digest over all branches that ended, in order.
    #[n(9)]
    pub ended_branches: Digest,
    /// How much the mission may spend now.
    #[n(10)]
    pub budget: u64,
    /// How much it has reserved.
    #[n(11)]
    pub spent: u64,
    /// Repositories, hosts and exporters that the agent, its proposals and its verifiers have used.
    #[n(12)]
    pub used: BTreeSet<Name>,
    /// Who proposed the mission.
    #[n(13)]
    pub proposer: SubjectId,
    /// What it has landed, and what has passed. Not encoded if empty. It is always empty below the feature level that
    /// introduces checks.
    #[n(14)]
    #[cbor(skip_if = "MissionDelivery::is_empty")]
    pub delivery: MissionDelivery,
    /// Its runs, panels and deadlines. Not encoded if empty.
    #[n(15)]
    #[cbor(skip_if = "MissionWork::is_empty")]
    pub work: MissionWork,
    /// The runners and persons who have signed proofs on which the mission has not acted yet. A stop that names one of
    /// them voids those proofs. Not encoded if empty. It is always empty below feature level 10.
    #[n(16)]
    #[cbor(skip_if = "BTreeSet::is_empty")]
    pub provers: BTreeSet<SubjectId>,
    /// How the mission ends. Present once its work has ended and only the cleanup remains.
    #[n(17)]
    pub closing: Option<PendingClose>,
    /// Number of the last event that has changed what persons are asked. `None` if that is the last event, and below
    /// feature level 10.
    #[n(18)]
    pub asked_at: Option<u64>,
    /// Digest of the statement that nothing will be reset, which each confirmation signs. Absent if the brief has a reset
    /// step, or was proposed below feature level 11.
    #[n(19)]
    pub no_reset: Option<Digest>,
}

/// An end without success that waits for the cleanup: the reset steps, and the removal of the workers' checkouts.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PendingClose {
    /// How the mission will end.
    #[n(0)]
    pub disposition: MissionDisposition,
    /// The branches that were open when the work ended, ascending.
    #[n(1)]
    pub open_branches: Vec<u64>,
}

/// The agent's statement that the work can begin, as the journal keeps it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct StoredReadiness {
    /// Digest of the record.
    #[n(0)]
    pub digest: Digest,
    /// State time until which the record is valid.
    #[n(1)]
    pub expires_at: u64,
}

/// A step or a branch that the mission works on.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct MissionPosition {
    /// The branch. `None` for the current step.
    #[n(0)]
    pub branch: Option<u64>,
    /// Number of the attempt. The first one is 1.
    #[n(1)]
    pub attempt: u64,
    /// Digest of the tips of the refs on which the mission lands, taken when a branch interrupted the work here. If a
    /// ref has moved when the work returns, the position may have to begin a new attempt.
    #[n(2)]
    pub tips: Option<Digest>,
    /// What the agent claimed last.
    #[n(3)]
    pub claim: Option<AgentClaim>,
    /// The landing that the agent proposed last.
    #[n(4)]
    pub landing: Option<IntentDigest>,
    /// Digest of the proof. The work advances when no RED stops it.
    #[n(5)]
    pub proof: Option<Digest>,
    /// Digest of the evidence that shows that the last claim does not hold.
    #[n(6)]
    pub failure: Option<Digest>,
}

/// An agent's claim that a contract is fulfilled.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct AgentClaim {
    /// The agent.
    #[n(0)]
    pub by: SubjectId,
    /// What the agent says the runner will find: the digest of the candidate, or of the content that is read back.
    #[n(1)]
    pub value: Digest,
}

/// The two digests that identify what a person is asked.
struct QuestionDigests {
    topic: Digest,
    detail: Digest,
}

impl MissionPosition {
    pub(crate) fn new(branch: Option<u64>, attempt: u64) -> MissionPosition {
        MissionPosition { branch, attempt, tips: None, claim: None, landing: None, proof: None, failure: None }
    }

    /// Begins the next attempt. Keeps `tips`, because a branch may be interrupting the position.
    pub(crate) fn restart(&mut self) {
        *self = MissionPosition { tips: self.tips, ..MissionPosition::new(self.branch, self.attempt + 1) };
    }
}

impl Mission {
    /// Index of the current step: the first one without proof. `None` if all are proven. In a closing mission, only
    /// the reset steps count.
    pub fn current_step(&self) -> Option<usize> {
        match self.closing {
            Some(_) => self.open_reset_steps().next(),
            None => self.proofs.iter().position(Option::is_none),
        }
    }

    fn open_reset_steps(&self) -> impl Iterator<Item = usize> {
        let steps = self.scope.steps.iter().zip(&self.proofs).enumerate();
        steps.filter(|(_, (step, proof))| step.phase == StepPhase::Reset && proof.is_none()).map(|(index, _)| index)
    }

    /// The cleanup that would remain if the mission ended without success now. `None` if nothing remains, or if the
    /// mission has never opened.
    pub fn open_cleanup(&self) -> Option<PendingCleanup> {
        let has_opened = !self.path.is_empty() && !self.lacks_readiness();
        let steps = Vec::from_iter(self.open_reset_steps().map(|it| it as u64));
        let workers = Vec::from_iter(BTreeSet::from_iter(self.work.uncleaned.values().cloned()));
        (has_opened && steps.len() + workers.len() > 0).then_some(PendingCleanup { steps, workers })
    }

    /// The oldest event number that a person's answer may name. Each recorded answer raises this number, so no answer
    /// can be replayed.
    pub fn question_event_number(&self) -> u64 {
        self.asked_at.unwrap_or(self.event_number)
    }

    /// The manifest of the release candidate, if the mission is a release.
    pub fn manifest(&self) -> Option<&CandidateManifest> {
        self.scope.steps.iter().find_map(|it| it.terms.release.as_deref())
    }

    /// Whether the next step to prove is about readiness. Persons cannot confirm the mission until that step is proven.
    pub fn lacks_readiness(&self) -> bool {
        let step = self.current_step().and_then(|it| self.scope.steps.get(it));
        step.is_some_and(|it| it.phase == StepPhase::Readiness)
    }

    /// The contract of the current position. `None` if the mission has nothing to prove now: it
    /// waits for its confirmation or for the slot, or all steps are proven.
    pub fn current_contract(&self) -> Option<&ContractSummary> {
        self.contract_at(self.path.last()?)
    }

    /// Digest of what a person is asked before this decision. `None` if there is no such question.
    pub fn question(&self, decision: &MissionDecision) -> Option<Digest> {
        let scope = self.scope.scope_digest;
        let QuestionDigests { topic, detail } = match decision {
            // While the mission has a current position, a decline is about that position, and not about the scope.
            MissionDecision::Decline if !self.path.is_empty() => self.question_at_position()?,
            MissionDecision::Confirm | MissionDecision::Decline => {
                // Include the agent, because it may differ from the agent in the brief. Before the confirmation, the
                // only proofs are those of the readiness steps.
                let readiness = self.readiness.as_ref()?.digest;
                let detail = (readiness, self.agent.clone(), self.proofs.clone()).to_canonical();
                // The digest `no_reset` also covers the scope, so it can take the place of the scope's digest.
                QuestionDigests { topic: self.no_reset.unwrap_or(scope), detail: Digest::of(&detail) }
            }
            MissionDecision::WaiveReadiness => {
                QuestionDigests { topic: scope, detail: Digest::of(&self.awaited_workers().to_canonical()) }
            }
            // A person can unblock only the branch that they would judge.
            MissionDecision::Approve | MissionDecision::Unblock { .. } => self.question_at_position()?,
            MissionDecision::Close(_) | MissionDecision::WaiveCleanup(_) => {
                QuestionDigests { topic: scope, detail: Digest::ZERO }
            }
        };
        Some(Digest::of_parts(&[b"redlatch/v1/mission-question\0", topic.as_bytes(), detail.as_bytes()]))
    }

    /// What a runner's receipt must refer to, so that it proves the current contract: this attempt,
    /// this version of the scope, this readiness record, and what the mission has landed.
    /// `None` if there is no contract.
    pub fn receipt_reference(&self, mission: MissionNumber) -> Option<Digest> {
        let position = self.path.last()?;
        let attempt = (mission, position.branch, position.attempt).to_canonical();
        Some(Digest::of_parts(&[
            b"redlatch/v1/mission-receipt\0",
            self.scope.scope_digest.as_bytes(),
            self.readiness.as_ref()?.digest.as_bytes(),
            self.current_contract()?.digest.as_bytes(),
            &attempt,
            &self.delivery.reference(),
        ]))
    }

    /// What a person judges at the current position: the contract, and a digest of the claim, the
    /// branch's kind, and the amount that the branch adds to the budget.
    fn question_at_position(&self) -> Option<QuestionDigests> {
        let position = self.path.last()?;
        let claim = position.claim.as_ref().map(|it| it.value);
        let branch = position.branch.and_then(|it| self.branches.get(&it));
        let branch = branch.map(|branch| (branch.kind, branch.amount));
        let detail = Digest::of(&(claim, branch).to_canonical());
        Some(QuestionDigests { topic: self.current_contract()?.digest, detail })
    }

    /// Whether the work can leave a position: it is proven, or a person has unblocked its branch.
    pub(crate) fn may_leave(&self, position: &MissionPosition) -> bool {
        let branch = position.branch.and_then(|it| self.branches.get(&it));
        position.proof.is_some() || branch.is_some_and(|it| !it.is_blocking)
    }

    /// Whether the branch is on the way from the current step to the current position.
    pub(crate) fn is_on_path(&self, branch: u64) -> bool {
        self.path.iter().any(|it| it.branch == Some(branch))
    }
}

impl Authority {
    /// The mission with this number, unless it has ended.
    pub fn mission(&self, number: MissionNumber) -> Option<&Mission> {
        self.missions.as_ref()?.live.get(&number)
    }

    /// The mission that has the slot.
    pub fn mission_in_slot(&self) -> Option<MissionNumber> {
        self.missions.as_ref()?.slot
    }
}
