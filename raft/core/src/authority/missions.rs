//! What the state keeps about live missions. [`crate::mission`] has their rules.

use std::collections::{BTreeMap, BTreeSet};

use minicbor::{Decode, Encode};
use redlatch_types::records::{
    CleanupV1, FrozenContractV1, ManifestV1, MissionDecision, MissionDisposition, MissionScopeV1, OpenBranchV1,
    StepPhase,
};
use redlatch_types::{Canonical, Digest, IntentDigest, MissionNumber, Name, SubjectId};

use super::Authority;
use super::delivery::Delivery;
use super::work::Work;

/// The live missions.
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
    /// Of how many ended missions people can read the record. Missions count in the order
    /// of their ends.
    #[n(4)]
    pub recorded: u64,
    /// How many numbers up to `last` no mission has, because a new history skipped them. Absent in a
    /// journal that was never recovered.
    #[n(5)]
    pub skipped: Option<u64>,
    /// The event with the approved carry-forward that the next mission receives when it opens.
    #[n(6)]
    pub carried: Option<(MissionNumber, u64)>,
}

impl Missions {
    /// How many missions have ended.
    pub fn ended(&self) -> u64 {
        let without_mission = self.skipped.unwrap_or(0);
        let begun = self.last.0.saturating_sub(without_mission);
        begun.saturating_sub(self.live.len() as u64)
    }

    /// Continues after the number `last` in a new history.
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
    pub head: u64,
    /// The scope. It never changes.
    #[n(1)]
    pub scope: MissionScopeV1,
    /// The agent that does the work now.
    #[n(2)]
    pub agent: SubjectId,
    /// The last readiness record.
    #[n(3)]
    pub readiness: Option<Readiness>,
    /// Persons who confirmed scope and readiness.
    #[n(4)]
    pub confirmed_by: BTreeSet<SubjectId>,
    /// Digest of the proof of each step.
    #[n(5)]
    pub proofs: Vec<Option<Digest>>,
    /// The current step, then the branches that are open one inside the other. The last one is the
    /// current position. Before the mission opens, only a readiness step can be here.
    #[n(6)]
    pub path: Vec<Position>,
    /// Open branches by number.
    #[n(7)]
    pub branches: BTreeMap<u64, OpenBranchV1>,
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
    /// What it has landed, and what has passed. Not encoded if empty, as it is below the feature level of checks.
    #[n(14)]
    #[cbor(skip_if = "Delivery::is_empty")]
    pub delivery: Delivery,
    /// Its runs, panels and deadlines. Not encoded if empty.
    #[n(15)]
    #[cbor(skip_if = "Work::is_empty")]
    pub work: Work,
    /// The runners and persons on whose word the mission would advance next. Not encoded if empty, as it is below
    /// feature level 10.
    #[n(16)]
    #[cbor(skip_if = "BTreeSet::is_empty")]
    pub provers: BTreeSet<SubjectId>,
    /// Its end, if only the cleanup remains.
    #[n(17)]
    pub closing: Option<Closing>,
    /// The last event that has changed a person's question, if that is not the head. Absent below feature level 10.
    #[n(18)]
    pub asked_at: Option<u64>,
    /// Digest of the statement that nothing will be reset, which each confirmation signs. Absent if the brief has a reset
    /// step, or was proposed below feature level 11.
    #[n(19)]
    pub no_reset: Option<Digest>,
}

/// An end without success that waits for the cleanup.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Closing {
    /// How the mission will end.
    #[n(0)]
    pub disposition: MissionDisposition,
    /// The branches that were open when the work ended, ascending.
    #[n(1)]
    pub open_branches: Vec<u64>,
}

/// A readiness record that the journal has stored.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Readiness {
    /// Digest of the record.
    #[n(0)]
    pub digest: Digest,
    /// State time until which it holds.
    #[n(1)]
    pub expires_at: u64,
}

/// One place in the work: a step or a branch.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Position {
    /// The branch. `None` for the current step.
    #[n(0)]
    pub branch: Option<u64>,
    /// Number of the attempt. The first one is 1.
    #[n(1)]
    pub attempt: u64,
    /// Digest of the mission's heads when a branch interrupted the work here.
    #[n(2)]
    pub heads: Option<Digest>,
    /// What the agent claimed last.
    #[n(3)]
    pub claim: Option<Claim>,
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
pub struct Claim {
    /// The agent.
    #[n(0)]
    pub by: SubjectId,
    /// What the verifier will find.
    #[n(1)]
    pub value: Digest,
}

impl Position {
    pub(crate) fn new(branch: Option<u64>, attempt: u64) -> Position {
        Position { branch, attempt, heads: None, claim: None, landing: None, proof: None, failure: None }
    }

    /// Begins the next attempt, also while a branch interrupts the position.
    pub(crate) fn restart(&mut self) {
        *self = Position { heads: self.heads, ..Position::new(self.branch, self.attempt + 1) };
    }
}

impl Mission {
    /// Index of the current step: the first one without proof. `None` if all are proven. A closing mission has only its
    /// reset steps.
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

    /// What an end without success would wait for. `None` if nothing remains, or if the mission has never opened.
    pub fn open_cleanup(&self) -> Option<CleanupV1> {
        let has_opened = !self.path.is_empty() && !self.lacks_readiness();
        let steps = Vec::from_iter(self.open_reset_steps().map(|it| it as u64));
        let workers = Vec::from_iter(BTreeSet::from_iter(self.work.uncleaned.values().cloned()));
        (has_opened && steps.len() + workers.len() > 0).then_some(CleanupV1 { steps, workers })
    }

    /// The oldest head that a person's answer may name. Each answer moves it, so no answer counts twice.
    pub fn question_head(&self) -> u64 {
        self.asked_at.unwrap_or(self.head)
    }

    /// The candidate, if the mission is a release.
    pub fn manifest(&self) -> Option<&ManifestV1> {
        self.scope.steps.iter().find_map(|it| it.terms.release_optional.as_deref())
    }

    /// Whether the next step to prove is about readiness. The mission cannot be confirmed before.
    pub fn lacks_readiness(&self) -> bool {
        let step = self.current_step().and_then(|it| self.scope.steps.get(it));
        step.is_some_and(|it| it.phase == StepPhase::Readiness)
    }

    /// The contract of the current position. `None` if the mission has nothing to prove now: it
    /// waits for its confirmation or for the slot, or all steps are proven.
    pub fn current_contract(&self) -> Option<&FrozenContractV1> {
        self.contract_at(self.path.last()?)
    }

    /// Digest of what a person is asked before this decision. `None` if there is no such question.
    pub fn question(&self, decision: &MissionDecision) -> Option<Digest> {
        let scope = self.scope.scope_digest;
        let (subject, detail) = match decision {
            MissionDecision::Decline if !self.path.is_empty() => self.judged()?,
            MissionDecision::Confirm | MissionDecision::Decline => {
                // The agent may be another one than in the brief. The proofs are about readiness.
                let readiness = self.readiness.as_ref()?.digest;
                let detail = (readiness, self.agent.clone(), self.proofs.clone()).to_canonical();
                // The statement covers the scope.
                (self.no_reset.unwrap_or(scope), Digest::of(&detail))
            }
            MissionDecision::WaiveReadiness => (scope, Digest::of(&self.awaited_workers().to_canonical())),
            // A person can unblock only the branch that they would judge.
            MissionDecision::Approve | MissionDecision::Unblock(_) => self.judged()?,
            MissionDecision::Close(_) | MissionDecision::WaiveCleanup(_) => (scope, Digest::ZERO),
        };
        Some(Digest::of_parts(&[b"redlatch/v1/mission-question\0", subject.as_bytes(), detail.as_bytes()]))
    }

    /// What a gate receipt must refer to, so that it proves the current contract: this attempt,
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
    fn judged(&self) -> Option<(Digest, Digest)> {
        let position = self.path.last()?;
        let claim = position.claim.as_ref().map(|it| it.value);
        let branch = position.branch.and_then(|it| self.branches.get(&it));
        let branch = branch.map(|it| (it.kind, it.amount));
        let detail = Digest::of(&(claim, branch).to_canonical());
        Some((self.current_contract()?.digest, detail))
    }

    /// Whether the work can leave a position: it is proven, or a person has unblocked its branch.
    pub(crate) fn may_leave(&self, position: &Position) -> bool {
        let branch = position.branch.and_then(|it| self.branches.get(&it));
        position.proof.is_some() || branch.is_some_and(|it| !it.is_blocking)
    }

    /// Whether the branch is on the way from the current step to the current position.
    pub(crate) fn is_on_path(&self, branch: u64) -> bool {
        self.path.iter().any(|it| it.branch == Some(branch))
    }
}

impl Authority {
    /// The live mission with this number.
    pub fn mission(&self, number: MissionNumber) -> Option<&Mission> {
        self.missions.as_ref()?.live.get(&number)
    }

    /// The mission that has the slot.
    pub fn mission_in_slot(&self) -> Option<MissionNumber> {
        self.missions.as_ref()?.slot
    }
}
