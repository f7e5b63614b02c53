//! What agents, runners and persons sign about a mission: a whole piece of work that advances only on proof.
//!
//! ```text
//!   agent ──MissionCommand──▶ brief · readiness · claim · branch · spending · completion
//!   runner ──ContractEvidence─▶ what it found at the target of the current contract
//!   person ──MissionAnswer──▶ confirm · approve · decline · unblock · close
//! ```
//!
//! Each of these records has the number of the mission's last event, so a repeated record changes nothing. Texts are
//! stored only in the leaf of their command, and the journal's state keeps their digests.
//!
//! A mission's *branch* is an extra step for something unforeseen, and not a git branch.

use std::fmt;

use minicbor::{Decode, Encode};

use super::action::{GitRef, ResourceRef};
use super::base::{LongText, Text, words};
use super::human::HumanApproval;
use super::mission_event::ContractSummary;
use super::release::BadRelease;
use super::run::RunAct;
use super::step_terms::{BadTerms, StepTerms, ensure};
use crate::bytes::{Bytes, Digest};
use crate::codec::Canonical;
use crate::ids::{ChallengeId, HumanKeyId, MissionNumber, Name, ResourceId, SubjectId};
use crate::limits::{MISSION_LISTED_MAX, MISSION_STEPS_MAX};
use crate::sign::{Envelope, SignatureScope};

words! {
    /// The part of a mission that a step belongs to. Steps are in this order.
    StepPhase {
        /// Shows that the work can begin. It is proven before persons confirm the scope.
        4 Readiness "readiness",
        /// The work itself.
        1 Work "work",
        /// Shows that the goal is reached.
        2 Acceptance "acceptance",
        /// Shows that something outside the journal is gone: a token, lock, timer, cache or memory.
        3 Reset "reset",
    }
}

words! {
    /// How a contract is proven.
    ProofMethod {
        /// The gate reports that it moved the ref. The expected value is `done`.
        1 Landing "landing",
        /// A runner signs a gate receipt for the claimed commit. The target is the command, and the
        /// expected value is `passed`.
        2 Command "command",
        /// A runner reads a file, a ref or a URL.
        3 Readback "readback",
        /// A person signs that the claim is true. The expected value is `yes`.
        4 Judgement "judgement",
    }
}

words! {
    /// What a branch is about.
    BranchKind {
        /// A problem that the agent found.
        1 Issue "issue",
        /// The work would need manual work by a person, because a tool is missing.
        2 ToolGap "tool_gap",
        /// Only a person can consent, for example to a contract or a login.
        3 Consent "consent",
        /// The mission needs a larger budget.
        4 Spending "spending",
        /// A person must judge something.
        5 Judgement "judgement",
        /// A RED has undone a landing of this mission. Only the journal opens such a branch.
        6 Undone "undone",
        /// The work cannot go on by itself. Only the journal opens such a branch, with a [`super::StallCause`] as its
        /// cause.
        7 Stalled "stalled",
        /// Another worker lands a part of the work.
        8 Delegation "delegation",
        /// A founder decides whether the next mission receives these notes.
        9 CarryForward "carry_forward",
    }
}

words! {
    /// How a mission ended.
    MissionDisposition {
        /// Every step is proven.
        1 Complete "complete",
        /// The work failed.
        2 Failed "failed",
        /// The work is no longer wanted.
        3 Cancelled "cancelled",
        /// Another mission replaces this one.
        4 Superseded "superseded",
    }
}

impl BranchKind {
    /// Whether only the journal opens such a branch. Its contract has no text.
    pub fn is_by_journal(self) -> bool {
        matches!(self, BranchKind::Undone | BranchKind::Stalled)
    }

    /// Whether this kind of branch is about workers, and so needs `RUN_LEVEL`. Such a branch ends as soon as it no
    /// longer blocks the work.
    pub fn is_about_runs(self) -> bool {
        matches!(self, BranchKind::Stalled | BranchKind::Delegation | BranchKind::CarryForward)
    }
}

impl ProofMethod {
    /// The only expected value that this method can have. `None` if the brief chooses it.
    pub fn fixed_result(self) -> Option<&'static str> {
        match self {
            ProofMethod::Landing => Some("done"),
            ProofMethod::Command => Some("passed"),
            ProofMethod::Judgement => Some("yes"),
            ProofMethod::Readback => None,
        }
    }

    /// Whether a runner verifies the contract.
    pub fn needs_runner(self) -> bool {
        matches!(self, ProofMethod::Command | ProofMethod::Readback)
    }
}

/// What must be true, and how it is proven. A mission's confirmation freezes its contracts.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Contract {
    /// The part of the mission that the contract belongs to. The contract of a branch has the phase `work`.
    #[n(0)]
    pub phase: StepPhase,
    /// What must be true, for people.
    #[n(1)]
    pub claim: Text,
    /// How it is proven.
    #[n(2)]
    pub method: ProofMethod,
    /// The repository or host of the target. The brief must list it.
    #[n(3)]
    pub place: Name,
    /// The ref, command, file or URL.
    #[n(4)]
    pub target: Text,
    /// The value that the proof must find at the target.
    #[n(5)]
    pub expected: Text,
    /// Runners that may verify the contract, ascending. Empty if the method needs no runner.
    #[n(6)]
    pub verifiers: Vec<SubjectId>,
    /// What a worker must do, what a panel is asked, or the notes of a carry-forward.
    #[n(7)]
    pub task: Option<LongText>,
    /// Workers, panel and deadline. Not encoded if empty.
    #[n(8)]
    #[cbor(skip_if = "StepTerms::is_empty")]
    pub terms: StepTerms,
}

impl Contract {
    /// Digest of the canonical bytes.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }

    /// The ref or channel that must move, if a landing proves the contract.
    pub fn landing(&self) -> Option<ResourceId> {
        if let Some(channel) = self.channel() {
            return Some(ResourceRef::External(channel).id());
        }
        let git_ref = GitRef { repository: self.place.clone(), reference: self.target.clone() };
        let is_landing = self.method == ProofMethod::Landing;
        is_landing.then(|| ResourceRef::GitRef(git_ref).id())
    }

    /// What the journal's state keeps of the contract.
    pub fn summary(&self) -> ContractSummary {
        ContractSummary {
            digest: self.digest(),
            phase: self.phase,
            method: self.method,
            landing: self.landing(),
            terms: self.terms.clone(),
        }
    }

    /// Checks that nothing is missing, and that the target is in the mission's scope.
    pub fn check(&self, places: &[Name]) -> Result<(), MissingField> {
        let is_empty = |text: &Text| text.as_str().trim().is_empty();
        let fixed_result = self.method.fixed_result();
        let has_runners = !self.verifiers.is_empty();
        if is_empty(&self.claim) {
            Err(MissingField::Claim)
        } else if is_empty(&self.target) {
            Err(MissingField::Target)
        } else if !places.contains(&self.place) {
            Err(MissingField::Place)
        } else if is_empty(&self.expected) || fixed_result.is_some_and(|it| it != self.expected.as_str()) {
            Err(MissingField::Expected)
        } else if has_runners != self.method.needs_runner() || !is_valid_list(&self.verifiers) {
            Err(MissingField::Verifiers)
        } else if self.phase == StepPhase::Reset && self.method != ProofMethod::Readback {
            Err(MissingField::Reset)
        } else if self.phase == StepPhase::Readiness && self.method == ProofMethod::Landing {
            Err(MissingField::Readiness)
        } else {
            self.check_terms(places).map_err(MissingField::Terms)
        }
    }

    /// Checks that the terms fit the contract. A readiness step has no terms. Workers need a task, and must land on the
    /// contract's target. A panel must work in the repository that is the contract's place.
    fn check_terms(&self, places: &[Name]) -> Result<(), BadTerms> {
        let terms = &self.terms;
        ensure(self.phase != StepPhase::Readiness || terms.is_empty(), BadTerms::Readiness)?;
        if let Some(work) = &terms.work {
            ensure(self.landing() == Some(work.branch.id()), BadTerms::Target)?;
            ensure(self.task.iter().any(|it| !it.as_str().trim().is_empty()), BadTerms::Task)?;
        }
        ensure(terms.panel.iter().all(|it| it.repository == self.place), BadTerms::Target)?;
        terms.check(places)
    }
}

/// Whether a list has at most `MISSION_LISTED_MAX` entries, in ascending order and without repeats.
fn is_valid_list<T: Ord>(list: &[T]) -> bool {
    list.len() <= MISSION_LISTED_MAX && list.windows(2).all(|pair| pair[0] < pair[1])
}

/// The field of a brief or contract that is missing or contradicts the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MissingField {
    /// `goal`.
    #[error("goal is missing")]
    Goal,
    /// `steps`.
    #[error(
        "steps must be 1 to {MISSION_STEPS_MAX}, at least one of them work, in the order readiness, work, acceptance, reset"
    )]
    Steps,
    /// The step of the phase `acceptance`.
    #[error("a step with the phase acceptance is missing")]
    Acceptance,
    /// `contacts`.
    #[error("contacts must be in ascending order, without repeats")]
    Contacts,
    /// `places`.
    #[error("places must list every repository and host, in ascending order, without repeats")]
    Places,
    /// `claim` of a contract.
    #[error("the claim of a contract is missing")]
    Claim,
    /// `target` of a contract.
    #[error("the target of a contract is missing")]
    Target,
    /// `place` of a contract.
    #[error("places does not list the place of a contract")]
    Place,
    /// `expected` of a contract.
    #[error("the expected value of a contract is missing, or its method cannot give it")]
    Expected,
    /// `verifiers` of a contract.
    #[error("the verifiers of a contract are missing, or its method needs none")]
    Verifiers,
    /// `method` of a reset step.
    #[error("the method of a reset step must be readback")]
    Reset,
    /// `method` of a readiness step.
    #[error("the method of a readiness step cannot be landing")]
    Readiness,
    /// `tools` of a readiness record.
    #[error("tools must have no empty entry")]
    Tools,
    /// `access` of a readiness record.
    #[error("access must have no empty entry")]
    Access,
    /// `fallbacks` of a readiness record.
    #[error("fallbacks must have no empty entry")]
    Fallbacks,
    /// `consents` of a readiness record.
    #[error("consents must have no empty entry")]
    Consents,
    /// `terms` of a contract.
    #[error(transparent)]
    Terms(BadTerms),
    /// The manifest of a release, or its steps.
    #[error(transparent)]
    Release(BadRelease),
}

/// The scope of a mission. Once persons have confirmed it, only a new mission can change it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct MissionBrief {
    /// What the mission is for.
    #[n(0)]
    pub goal: LongText,
    /// The steps, in their order: readiness, work, acceptance, reset.
    #[n(1)]
    pub steps: Vec<Contract>,
    /// The agent that does the work.
    #[n(2)]
    pub agent: SubjectId,
    /// Persons who also confirm scope and acceptance, ascending. They cannot start the mission.
    #[n(3)]
    pub contacts: Vec<SubjectId>,
    /// How much the mission may spend.
    #[n(4)]
    pub budget: u64,
    /// Every repository, host and exporter that the mission may use, ascending.
    #[n(5)]
    pub places: Vec<Name>,
    /// The mission that this one replaces.
    #[n(6)]
    pub supersedes: Option<MissionNumber>,
}

impl MissionBrief {
    /// Digest of the canonical bytes: the version of the scope.
    pub fn digest(&self) -> Digest {
        Digest::of(&self.to_canonical())
    }

    /// Checks that nothing is missing.
    pub fn check(&self) -> Result<(), MissingField> {
        let has_phase = |phase| self.steps.iter().any(|step| step.phase == phase);
        let in_order = self.steps.windows(2).all(|pair| pair[0].phase <= pair[1].phase);
        if self.goal.as_str().trim().is_empty() {
            return Err(MissingField::Goal);
        }
        if self.steps.len() > MISSION_STEPS_MAX || !in_order || !has_phase(StepPhase::Work) {
            return Err(MissingField::Steps);
        }
        if !has_phase(StepPhase::Acceptance) {
            return Err(MissingField::Acceptance);
        }
        if !is_valid_list(&self.contacts) {
            return Err(MissingField::Contacts);
        }
        if !is_valid_list(&self.places) {
            return Err(MissingField::Places);
        }
        self.check_release().map_err(MissingField::Release)?;
        self.steps.iter().try_for_each(|it| it.check(&self.places))
    }
}

/// The agent's statement that the mission can begin. It records what the agent found out before persons confirm the
/// mission.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct MissionReadiness {
    /// Tools that are available.
    #[n(0)]
    pub tools: Vec<Text>,
    /// Access that works.
    #[n(1)]
    pub access: Vec<Text>,
    /// Expected spending.
    #[n(2)]
    pub cost: u64,
    /// What the agent does if a tool or an access fails.
    #[n(3)]
    pub fallbacks: Vec<Text>,
    /// What only a person can consent to. A person who confirms the mission gives that consent.
    #[n(4)]
    pub consents: Vec<Text>,
    /// State time until which this statement is valid. The mission must open before that time.
    #[n(5)]
    pub expires_at: u64,
}

impl MissionReadiness {
    /// Checks that no list has an empty entry. A list may be empty, but may not exceed `MISSION_LISTED_MAX` entries.
    pub fn check(&self) -> Result<(), MissingField> {
        let is_filled = |list: &[Text]| {
            let has_text = |text: &Text| !text.as_str().trim().is_empty();
            list.len() <= MISSION_LISTED_MAX && list.iter().all(has_text)
        };
        if !is_filled(&self.tools) {
            Err(MissingField::Tools)
        } else if !is_filled(&self.access) {
            Err(MissingField::Access)
        } else if !is_filled(&self.fallbacks) {
            Err(MissingField::Fallbacks)
        } else if !is_filled(&self.consents) {
            Err(MissingField::Consents)
        } else {
            Ok(())
        }
    }
}

/// The agent says that the current contract is fulfilled. This proves nothing.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct StepClaim {
    /// What the runner will find. For a command, this is the digest of the candidate. For a readback, it is the digest
    /// of the whole content, or of the expected line.
    #[n(0)]
    pub value: Digest,
    /// Explanation, for people.
    #[n(1)]
    pub note: LongText,
    /// Repositories, hosts and exporters that were used, ascending. The brief must list them.
    #[n(2)]
    pub used: Vec<Name>,
}

/// Something that the work did not foresee. A branch ends when its own contract is proven.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct MissionBranch {
    /// What it is about.
    #[n(0)]
    pub kind: BranchKind,
    /// Whether the work stops until the branch has ended.
    #[n(1)]
    pub is_blocking: bool,
    /// Names the cause. If an open branch has the same cause, the new report joins that branch and opens no second one.
    #[n(2)]
    pub cause: Name,
    /// What ends the branch.
    #[n(3)]
    pub contract: Contract,
    /// What the branch adds to the budget when it ends. 0 unless the kind is `spending`.
    #[n(4)]
    pub amount: u64,
}

/// A command of an agent about a mission, or of an operator about the records of ended missions.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct MissionCommand {
    /// The mission. A new mission has the next number. 0 for the act `Record`.
    #[n(0)]
    pub mission: MissionNumber,
    /// Number of the mission's last event. 0 for a new mission and for the act `Run`. For the act `Record`,
    /// it is the number of records that are confirmed already.
    #[n(1)]
    pub event_number: u64,
    /// The act.
    #[n(2)]
    pub act: MissionAct,
}

/// What an agent or an operator does with a mission.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum MissionAct {
    /// Propose a mission.
    #[n(1)]
    New(#[n(0)] Box<MissionBrief>),
    /// Store that the mission is ready to be confirmed.
    #[n(2)]
    Ready(#[n(0)] MissionReadiness),
    /// Claim that the current contract is fulfilled.
    #[n(3)]
    Claim(#[n(0)] StepClaim),
    /// Open a branch.
    #[n(4)]
    Branch(#[n(0)] Box<MissionBranch>),
    /// Work on an open branch now.
    #[n(5)]
    Enter {
        /// Number of the branch.
        #[n(0)]
        branch: u64,
    },
    /// Defer a branch to a later mission. The branch must not block the work.
    #[n(6)]
    Park {
        /// Number of the branch.
        #[n(0)]
        branch: u64,
    },
    /// Reserve a part of the budget before a paid action.
    #[n(7)]
    Spend {
        /// How much.
        #[n(0)]
        amount: u64,
        /// For what.
        #[n(1)]
        purpose: Text,
    },
    /// Give the work to another agent.
    #[n(8)]
    Assign(#[n(0)] SubjectId),
    /// Complete the mission.
    #[n(9)]
    Complete {
        /// Notes that later missions should know.
        #[n(0)]
        carry_forward: Vec<LongText>,
    },
    /// Cancel a mission that persons have not confirmed yet. Its proposer may do so too.
    #[n(10)]
    Cancel,
    /// Confirm, as an operator, that people can read the records of ended missions.
    #[n(11)]
    Record {
        /// How many missions, counted in the order of their ends.
        #[n(0)]
        count: u64,
    },
    /// End the mission as failed, and say why.
    #[n(12)]
    GiveUp(#[n(0)] Text),
    /// Report about a run or a panel.
    #[n(13)]
    Run {
        /// Id of the run or panel.
        #[n(0)]
        id: Digest,
        /// The report.
        #[n(1)]
        act: Box<RunAct>,
    },
    /// Keep a work note.
    #[n(14)]
    Note(#[n(0)] LongText),
}

/// A runner's statement about the target of a contract. Signed by the runner.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Readback {
    /// The mission.
    #[n(0)]
    pub mission: MissionNumber,
    /// Number of the mission's last event.
    #[n(1)]
    pub event_number: u64,
    /// Digest of the brief: the version of the scope.
    #[n(2)]
    pub scope_digest: Digest,
    /// Digest of the contract.
    #[n(3)]
    pub contract_digest: Digest,
    /// Repository or host that answered.
    #[n(4)]
    pub resolved_place: Name,
    /// The ref, file or URL that was read in the end.
    #[n(5)]
    pub resolved_target: Text,
    /// The part that the contract asks for. It must equal the expected value.
    #[n(6)]
    pub result: Text,
    /// Digest of the whole content, or of the expected line if only that line was claimed.
    #[n(7)]
    pub content_digest: Digest,
    /// When the runner read it, in milliseconds of the runner's clock.
    #[n(8)]
    pub read_at_clock: u64,
}

/// What the runner signed.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum RunnerEvidence {
    /// A gate receipt.
    #[n(1)]
    Receipt(#[n(0)] Envelope),
    /// A readback.
    #[n(2)]
    Readback(#[n(0)] Envelope),
    /// A gate receipt that says why the claim does not hold.
    #[n(3)]
    Failure(#[n(0)] Envelope),
}

/// A runner's evidence, with the contract that it is about.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ContractEvidence {
    /// The mission.
    #[n(0)]
    pub mission: MissionNumber,
    /// Number of the mission's last event.
    #[n(1)]
    pub event_number: u64,
    /// The current contract. The state has only its digest.
    #[n(2)]
    pub contract: Contract,
    /// The evidence.
    #[n(3)]
    pub evidence: RunnerEvidence,
}

/// What a person decides about a mission.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum MissionDecision {
    /// Confirm the scope.
    #[n(1)]
    Confirm,
    /// The claim of the current contract is true.
    #[n(2)]
    Approve,
    /// A branch no longer blocks the work.
    #[n(3)]
    Unblock {
        /// Number of the branch.
        #[n(0)]
        branch: u64,
    },
    /// Close the mission without success.
    #[n(4)]
    Close(#[n(0)] MissionDisposition),
    /// Answer the current question with no. Before the mission opens, the question is whether to confirm it. Afterwards
    /// the question is whether to approve the current contract.
    #[n(5)]
    Decline,
    /// Close the mission without success at once, although reset steps or the cleanup of workers are unfinished.
    #[n(6)]
    WaiveCleanup(#[n(0)] MissionDisposition),
    /// The mission may open although required workers have not proven that they are ready.
    #[n(7)]
    WaiveReadiness,
}

/// A person's answer. The person's authenticator signs [`MissionAnswer::to_sign`]. An answer
/// permits no action.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct MissionAnswer {
    /// The mission.
    #[n(0)]
    pub mission: MissionNumber,
    /// Number of the mission's last event. From feature level 10 on, the answer stays valid after later events that
    /// only record something, such as a note.
    #[n(1)]
    pub event_number: u64,
    /// Digest of what the person was asked.
    #[n(2)]
    pub question: Digest,
    /// The answer.
    #[n(3)]
    pub decision: MissionDecision,
    /// The reason. Only a confirmation or an approval needs none.
    #[n(4)]
    pub reason: Text,
    /// The WebAuthn assertion. Its `challenge_id` holds the digest that the authenticator has signed.
    #[n(5)]
    pub assertion: HumanApproval,
}

impl MissionAnswer {
    /// An answer without its assertion. The authenticator signs [`MissionAnswer::to_sign`], and
    /// the caller then adds the assertion.
    pub fn unsigned(
        mission: MissionNumber,
        event_number: u64,
        question: Digest,
        decision: MissionDecision,
        reason: Text,
    ) -> MissionAnswer {
        MissionAnswer {
            mission,
            event_number,
            question,
            decision,
            reason,
            assertion: HumanApproval {
                challenge_id: ChallengeId(Digest::ZERO),
                key_id: HumanKeyId(Digest::ZERO),
                authenticator_data: Bytes::default(),
                client_data_json: Bytes::default(),
                signature: Bytes::default(),
                public_key: Bytes::default(),
                user_presence_flags: 0,
                counter: 0,
            },
        }
    }

    /// What the authenticator signs: organism, mission, event number, question, answer and reason.
    pub fn to_sign(&self, scope: &SignatureScope) -> Digest {
        let answer = (self.decision.clone(), self.reason.clone()).to_canonical();
        Digest::of_parts(&[
            b"redlatch/v1/mission-answer\0",
            scope.organism_id.0.as_bytes(),
            &scope.organism_epoch.to_be_bytes(),
            &self.mission.0.to_be_bytes(),
            &self.event_number.to_be_bytes(),
            self.question.as_bytes(),
            &answer,
        ])
    }
}
