//! The coordinator's instructions for its caller, and its reasons for ignoring an answer.

use redlatch_types::command::Authorization;
use redlatch_types::records::SealList;
use redlatch_types::{Digest, Envelope, Refusal, VerifierId};

use crate::messages::SigningRequest;
use crate::tally::TallyFault;

/// The coordinator's time limits in milliseconds. The caller's clock starts at 0 with the ballot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deadlines {
    /// When the coordinator stops waiting for seals. It then needs at least three.
    pub seal_by: u64,
    /// When the ballot ends without a decision.
    pub decide_by: u64,
    /// How long a verifier may take to open its vote or to answer a package.
    pub share_ms: u64,
    /// Shortest wait for the last verifier after the others have answered.
    pub last_answer_wait_ms: u64,
}

/// An instruction for the caller. The caller must not send an `Open` whose seal list has stopped being the
/// current one ([`super::Coordinator::seal_list`]).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CoordinatorStep {
    /// Ask this verifier for its sealed vote.
    Ask {
        /// The verifier.
        to: VerifierId,
        /// The term of the request. A higher term asks for fresh commitments.
        term: u64,
    },
    /// Ask the sentinel for its verdict.
    Sentinel,
    /// Ask this verifier to reveal its vote.
    Open {
        /// The verifier.
        to: VerifierId,
        /// The seal list.
        seal_list: SealList,
    },
    /// Ask this verifier for its signature share.
    Sign {
        /// The verifier.
        to: VerifierId,
        /// The package.
        package: Box<SigningRequest>,
    },
    /// Report that a verifier gave a bad share.
    Blame(Box<Blame>),
    /// The ballot has decided. Submit this command.
    Authorize(Box<Authorization>),
    /// The ballot has ended without a decision. This is final.
    Abstain(Abstention),
}

impl CoordinatorStep {
    /// The verifier and the request of this step. `None` if the step asks no verifier.
    pub fn request(&self) -> Option<(&VerifierId, BallotRequestId)> {
        match self {
            CoordinatorStep::Ask { to, term } => Some((to, BallotRequestId::Vote(*term))),
            CoordinatorStep::Open { to, seal_list } => Some((to, BallotRequestId::Open(seal_list.digest()))),
            CoordinatorStep::Sign { to, package } => Some((to, BallotRequestId::Sign(package.digest()))),
            CoordinatorStep::Sentinel
            | CoordinatorStep::Blame(_)
            | CoordinatorStep::Authorize(_)
            | CoordinatorStep::Abstain(_) => None,
        }
    }
}

/// Identifies a request to a verifier. So the coordinator can tell whether a refusal answers the current request or an
/// earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BallotRequestId {
    /// To send the sealed vote, with this term.
    Vote(u64),
    /// To open the seal list with this digest.
    Open(Digest),
    /// To sign the package with this digest.
    Sign(Digest),
}

/// Evidence for a bad share: the package and the signed share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Blame {
    /// The verifier that gave the share.
    pub verifier_id: VerifierId,
    /// The package.
    pub package: SigningRequest,
    /// The signed share.
    pub share: Envelope,
}

/// Why a ballot ended without a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Abstention {
    /// Fewer than three verifiers approved, answered or opened.
    InsufficientQuorum,
    /// The approvals come from too few failure domains.
    InsufficientIndependence,
    /// The sentinel gave no GREEN.
    SentinelRequired,
    /// The roster or the quorum key has changed during the ballot.
    StaleRoster,
    /// A voter of the seal list has a role in the intent.
    SelfAuthorization,
}

impl Abstention {
    /// The refusal code for clients.
    pub fn refusal(self) -> Refusal {
        match self {
            Abstention::InsufficientQuorum => Refusal::InsufficientQuorum,
            Abstention::InsufficientIndependence => Refusal::InsufficientIndependence,
            Abstention::SentinelRequired => Refusal::SentinelRequired,
            Abstention::StaleRoster => Refusal::StaleRoster,
            Abstention::SelfAuthorization => Refusal::SelfAuthorization,
        }
    }
}

impl From<TallyFault> for Abstention {
    fn from(fault: TallyFault) -> Abstention {
        match fault {
            TallyFault::InsufficientIndependence => Abstention::InsufficientIndependence,
            TallyFault::StaleRoster => Abstention::StaleRoster,
            TallyFault::SelfAuthorization => Abstention::SelfAuthorization,
            TallyFault::BadSealList
            | TallyFault::Unauthorized
            | TallyFault::NotOnSealList
            | TallyFault::InsufficientQuorum => Abstention::InsufficientQuorum,
        }
    }
}

/// Why an answer is ignored. The sender may still send a correct one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AnswerFault {
    /// The sender does not vote in this ballot, or the answer belongs to another verifier or
    /// ballot.
    #[error("the sender has not signed the answer, does not vote here, or answers another ballot")]
    NotAuthorised,
    /// The seal equals another verifier's, so one of them is a copy.
    #[error("another verifier has sent the same seal")]
    CopiedSeal,
    /// The verifier has sealed another vote before.
    #[error("the verifier has sealed another vote before")]
    Equivocation,
    /// The opened vote differs from the sealed one, or is not on the seal list.
    #[error("the opened vote does not match the seal on the seal list")]
    NotTheSeal,
    /// The opened vote does not count. Its seal stays unopened.
    #[error("the opened vote does not count: {0}")]
    NotCounted(TallyFault),
    /// The share belongs to another package.
    #[error("the share answers another package")]
    OtherPackage,
    /// The pinned sentinel did not sign this verdict about this intent.
    #[error("this is no verdict of the sentinel about this intent")]
    NotAVerdict,
    /// The public key package does not belong to the key in force.
    #[error("the public key package does not belong to the quorum key in force")]
    OtherKey,
}
