//! What the journal records about a mission. A mission's events are numbered without gaps.
//!
//! The module `mission` has the records that parties sign. The journal's state keeps a shorter form of them, with
//! digests in place of their texts.

use minicbor::{Decode, Encode};

use super::base::LongText;
use super::mission::{BranchKind, ContractEvidence, MissionAnswer, MissionDisposition, ProofMethod, StepPhase};
use super::run::RunChange;
use super::step_terms::StepTerms;
use super::usage::ModelUsage;
use crate::bytes::Digest;
use crate::event::Origination;
use crate::ids::{IntentDigest, MissionNumber, Name, ResourceId, SubjectId};

/// What the state keeps of a contract.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ContractSummary {
    /// Digest of the contract.
    #[n(0)]
    pub digest: Digest,
    /// The part of the mission.
    #[n(1)]
    pub phase: StepPhase,
    /// How it is proven.
    #[n(2)]
    pub method: ProofMethod,
    /// The ref that must move, if a landing proves it.
    #[n(3)]
    pub landing: Option<ResourceId>,
    /// Workers, panel and deadline. Not encoded if empty.
    #[n(4)]
    #[cbor(skip_if = "StepTerms::is_empty")]
    pub terms: StepTerms,
}

/// What the state keeps of a brief.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct MissionScope {
    /// Digest of the brief: the version of the scope.
    #[n(0)]
    pub scope_digest: Digest,
    /// The steps.
    #[n(1)]
    pub steps: Vec<ContractSummary>,
    /// The agent that the brief names. The work can later be assigned to another agent.
    #[n(2)]
    pub first_agent: SubjectId,
    /// Persons who also confirm, ascending.
    #[n(3)]
    pub contacts: Vec<SubjectId>,
    /// The budget in the brief. Branches can add to it later.
    #[n(4)]
    pub budget: u64,
    /// Every repository, host and exporter that the mission may use, ascending.
    #[n(5)]
    pub places: Vec<Name>,
    /// The mission that this one replaces.
    #[n(6)]
    pub supersedes: Option<MissionNumber>,
}

/// What the state keeps of an open branch.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct OpenBranch {
    /// Its number in the mission.
    #[n(0)]
    pub number: u64,
    /// What it is about.
    #[n(1)]
    pub kind: BranchKind,
    /// Whether the work stops until the branch has ended.
    #[n(2)]
    pub is_blocking: bool,
    /// Names the cause.
    #[n(3)]
    pub cause: Name,
    /// What ends the branch.
    #[n(4)]
    pub contract: ContractSummary,
    /// What the branch adds to the budget when it ends.
    #[n(5)]
    pub amount: u64,
}

/// The end of a mission.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct MissionEnd {
    /// How the mission ended.
    #[n(0)]
    pub disposition: MissionDisposition,
    /// The version of the scope.
    #[n(1)]
    pub scope_digest: Digest,
    /// Digest of each step's proof, including the reset steps. Absent for an unproven step. From feature level 11 on, a
    /// mission without reset steps can have one more entry: the digest of the confirmed statement that nothing will be
    /// reset.
    #[n(2)]
    pub proofs: Vec<Option<Digest>>,
    /// Digest over all branches that ended, in order.
    #[n(3)]
    pub ended_branches: Digest,
    /// The branches that are still open, ascending. Empty after success.
    #[n(4)]
    pub open_branches: Vec<u64>,
    /// The intents that end now, with their capabilities, challenges and reservations. Nothing of
    /// the mission remains afterwards.
    #[n(5)]
    pub ended_intents: Vec<IntentDigest>,
    /// What the mission spent.
    #[n(6)]
    pub spent: u64,
    /// The privacy receipt: repositories, hosts and exporters that were used, ascending.
    #[n(7)]
    pub used: Vec<Name>,
    /// What later missions should know.
    #[n(8)]
    pub carry_forward: Vec<LongText>,
    /// How many missions have ended, including this one. Records for people are written in this order.
    #[n(9)]
    pub end_number: u64,
    /// State time at the end.
    #[n(10)]
    pub ended_at: u64,
    /// What runners have measured: the hosts for the privacy receipt, and the tokens that models have used. Not encoded
    /// if empty.
    #[n(11)]
    #[cbor(skip_if = "ModelUsage::is_empty")]
    pub usage: ModelUsage,
    /// The unfinished cleanup that a founder has waived. The event has that founder's answer.
    #[n(12)]
    pub waived: Option<PendingCleanup>,
}

impl MissionScope {
    /// What persons confirm about a brief without reset steps. Signatures cover these words, so they never change.
    pub const NO_RESET: &str = "nothing will be reset, because the brief has no reset step";

    /// Digest of the statement [`MissionScope::NO_RESET`] together with this scope's digest. `None` if the scope has
    /// a reset step.
    pub fn no_reset_statement(&self) -> Option<Digest> {
        self.steps.iter().all(|it| it.phase != StepPhase::Reset).then(|| no_reset_statement(&self.scope_digest))
    }
}

fn no_reset_statement(scope_digest: &Digest) -> Digest {
    Digest::of_parts(&[b"redlatch/v1/mission-no-reset\0", scope_digest.as_bytes(), MissionScope::NO_RESET.as_bytes()])
}

impl MissionEnd {
    /// Whether the last entry of `proofs` is the statement, which a founder has confirmed, that nothing will be reset.
    pub fn cites_no_reset(&self) -> bool {
        self.proofs.last() == Some(&Some(no_reset_statement(&self.scope_digest)))
    }
}

/// The cleanup that a mission must still prove before it ends.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct PendingCleanup {
    /// Indexes of the reset steps without proof, ascending.
    #[n(0)]
    pub steps: Vec<u64>,
    /// The workers that have not reported that their checkouts and processes are gone, ascending.
    #[n(1)]
    pub workers: Vec<SubjectId>,
}

/// An event of a mission.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct MissionEventRecord {
    /// The mission.
    #[n(0)]
    pub mission: MissionNumber,
    /// Number of the event in its mission. The first one is 1.
    #[n(1)]
    pub event_number: u64,
    /// What changed.
    #[n(2)]
    pub change: MissionChange,
    /// Who caused it.
    #[n(3)]
    pub basis: MissionBasis,
}

/// Who caused an event of a mission, with what they signed.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
pub enum MissionBasis {
    /// The journal has derived the event from its state.
    #[n(1)]
    Journal,
    /// A command of an agent.
    #[n(2)]
    Command(#[n(0)] Box<Origination>),
    /// A runner's evidence.
    #[n(3)]
    Evidence(#[n(0)] Box<ContractEvidence>),
    /// A person's answer.
    #[n(4)]
    Answer(#[n(0)] Box<MissionAnswer>),
}

/// What changed in a mission.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode, strum::IntoStaticStr)]
#[cfg_attr(test, derive(strum::VariantNames))]
#[strum(serialize_all = "snake_case")]
pub enum MissionChange {
    /// The mission is proposed.
    #[n(1)]
    Drafted(#[n(0)] Box<MissionScope>),
    /// The agent has stored a readiness record.
    #[n(2)]
    Readied {
        /// Digest of the record.
        #[n(0)]
        digest: Digest,
        /// State time until which it is valid.
        #[n(1)]
        expires_at: u64,
    },
    /// A person confirmed the scope.
    #[n(3)]
    Confirmed {
        /// The person.
        #[n(0)]
        person: SubjectId,
        /// Whether no other person must confirm. The mission then joins the queue for the slot.
        #[n(1)]
        is_last: bool,
    },
    /// The mission has received the slot: the right to work, which one mission holds at a time.
    #[n(4)]
    Opened,
    /// The agent claimed that the current contract is fulfilled.
    #[n(5)]
    Claimed {
        /// What the runner will find.
        #[n(0)]
        value: Digest,
        /// The repositories and hosts that the agent used.
        #[n(1)]
        used: Vec<Name>,
    },
    /// The current contract is proven.
    #[n(6)]
    Proven {
        /// Digest of the evidence.
        #[n(0)]
        evidence: Digest,
    },
    /// This landing took effect, which proves the contract that it was for.
    #[n(7)]
    Landed(#[n(0)] IntentDigest),
    /// The work goes on after the current step or branch.
    #[n(8)]
    Advanced {
        /// Whether the interrupted work starts a new attempt, because a ref moved during the branch.
        #[n(0)]
        restarts: bool,
    },
    /// A branch is open.
    #[n(9)]
    BranchOpened {
        /// The branch.
        #[n(0)]
        branch: Box<OpenBranch>,
        /// One digest over the tips of the refs on which the mission lands, when the work stopped.
        #[n(1)]
        tips: Digest,
    },
    /// The cause of an open branch was reported again.
    #[n(10)]
    BranchJoined {
        /// Number of the branch.
        #[n(0)]
        branch: u64,
    },
    /// An open branch now blocks the work.
    #[n(11)]
    BranchEntered {
        /// Number of the branch.
        #[n(0)]
        branch: u64,
        /// One digest over the tips of the refs on which the mission lands, when the work stopped.
        #[n(1)]
        tips: Digest,
    },
    /// A branch is left to a later mission.
    #[n(12)]
    BranchParked {
        /// Number of the branch.
        #[n(0)]
        branch: u64,
    },
    /// A person decided that a branch no longer blocks the work.
    #[n(13)]
    BranchUnblocked {
        /// Number of the branch.
        #[n(0)]
        branch: u64,
    },
    /// A stop undoes this landing, so it proves nothing any more.
    #[n(14)]
    ProofVoided(#[n(0)] IntentDigest),
    /// A part of the budget is reserved.
    #[n(15)]
    Spent {
        /// How much.
        #[n(0)]
        amount: u64,
    },
    /// This agent does the work.
    #[n(16)]
    Assigned(#[n(0)] SubjectId),
    /// The mission ended.
    #[n(17)]
    Closed(#[n(0)] Box<MissionEnd>),
    /// This person said no. Before the mission opens, it needs a new readiness record. Afterwards a
    /// new attempt starts.
    #[n(18)]
    Declined(#[n(0)] SubjectId),
    /// The claim does not hold.
    #[n(19)]
    Failed {
        /// Digest of the evidence.
        #[n(0)]
        evidence: Digest,
    },
    /// The command of a step must pass again, on the commit that the mission has landed last.
    #[n(20)]
    Repeated {
        /// Index of the step.
        #[n(0)]
        step: u64,
        /// The candidate digest of that commit.
        #[n(1)]
        candidate: Digest,
    },
    /// A run or a panel has changed.
    #[n(21)]
    Run {
        /// Id of the run or panel.
        #[n(0)]
        id: Digest,
        /// The change.
        #[n(1)]
        change: RunChange,
    },
    /// The command has a work note. Nothing else changes.
    #[n(22)]
    Noted,
    /// A stop covers this party. Its proofs, confirmations and sealed answers are void, unless the mission has used
    /// them already.
    #[n(23)]
    Distrusted(#[n(0)] SubjectId),
    /// The work ends now. The mission itself ends after its cleanup.
    #[n(24)]
    Closing {
        /// How the mission will end.
        #[n(0)]
        disposition: MissionDisposition,
        /// The intents that end now.
        #[n(1)]
        ended_intents: Vec<IntentDigest>,
    },
}

impl MissionChange {
    /// A short, stable name for lists and logs.
    pub fn word(&self) -> &'static str {
        if let MissionChange::Run { change, .. } = self { change.word() } else { self.into() }
    }

    /// Whether the change only records something, and leaves the question to persons as it is. An answer that a person
    /// has signed before such a change is still valid after it.
    pub fn keeps_question(&self) -> bool {
        use RunChange::{Cleaned, NoVerdict, Reserved, Settled, Unready};
        if let Self::Run { change, .. } = self {
            return matches!(change, Reserved { .. } | Settled { .. } | NoVerdict(_) | Unready(_) | Cleaned);
        }
        *self == Self::Noted
    }

    /// Whether the change is progress that a RED would forbid: the mission opened, began work, advanced or succeeded.
    pub fn is_positive(&self) -> bool {
        match self {
            MissionChange::Opened | MissionChange::Advanced { .. } => true,
            MissionChange::Run { change, .. } => change.is_positive(),
            MissionChange::Closed(end) => end.disposition == MissionDisposition::Complete,
            MissionChange::Drafted(..)
            | MissionChange::Readied { .. }
            | MissionChange::Confirmed { .. }
            | MissionChange::Claimed { .. }
            | MissionChange::Proven { .. }
            | MissionChange::Landed(..)
            | MissionChange::BranchOpened { .. }
            | MissionChange::BranchJoined { .. }
            | MissionChange::BranchEntered { .. }
            | MissionChange::BranchParked { .. }
            | MissionChange::BranchUnblocked { .. }
            | MissionChange::ProofVoided(..)
            | MissionChange::Spent { .. }
            | MissionChange::Assigned(..)
            | MissionChange::Failed { .. }
            | MissionChange::Repeated { .. }
            | MissionChange::Noted
            | MissionChange::Closing { .. }
            | MissionChange::Distrusted(..)
            | MissionChange::Declined(..) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use strum::VariantNames;

    use super::*;

    #[test]
    fn the_words_of_changes_are_stable() {
        let words = [
            "drafted",
            "readied",
            "confirmed",
            "opened",
            "claimed",
            "proven",
            "landed",
            "advanced",
            "branch_opened",
            "branch_joined",
            "branch_entered",
            "branch_parked",
            "branch_unblocked",
            "proof_voided",
            "spent",
            "assigned",
            "closed",
            "declined",
            "failed",
            "repeated",
            "run",
            "noted",
            "distrusted",
            "closing",
        ];
        assert_eq!(MissionChange::VARIANTS, words);
    }
}
