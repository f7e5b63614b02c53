//! Requests to a verifier, its answers, and its reasons to refuse.

use redlatch_types::records::{SealList, VoteVerdict};
use redlatch_types::sign::CannotSign;
use redlatch_types::{Digest, Envelope, Refusal};

use crate::messages::SealedAnswer;
use crate::records::VerifierEffect;
use crate::tally::TallyFault;

/// The result of the evaluators, which run between [`super::Verifier::handle_vote_request`] and
/// [`super::Verifier::cast`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Evaluation {
    /// The verdict.
    pub verdict: VoteVerdict,
    /// Digest of the findings.
    pub findings_digest: Digest,
}

/// The parts of a coordinator's request besides the intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CommitmentRequest {
    /// The coordinator's term.
    pub term: u64,
    /// A fresh value that is mixed into the nonces.
    pub fresh: Digest,
}

/// The next step after a vote request.
pub enum VoteProgress {
    /// There is no vote yet. Run the evaluators on the frozen intent, then call
    /// [`super::Verifier::cast`].
    Evaluate,
    /// The vote exists. Execute these effects.
    Effects(Vec<VerifierEffect>),
}

/// An answer to a coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BallotAnswer {
    /// The answer to a vote request.
    Sealed(Box<SealedAnswer>),
    /// The answer to a seal list: the opened vote.
    Opened(Envelope),
    /// The answer to a package: the signed [`crate::messages::SignatureShare`].
    Share(Envelope),
}

/// Why a verifier refuses a request. It has stored and sent nothing then.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BallotRefusal {
    /// The quorum does not decide this intent.
    #[error("the intent is not decided by the quorum")]
    WrongVariant,
    /// This verifier has a role in the intent.
    #[error("this verifier has a role in the intent")]
    SelfAuthorization,
    /// The intent has expired.
    #[error("the intent has expired")]
    Expired,
    /// The intent belongs to an earlier autonomy epoch.
    #[error("the intent belongs to an earlier autonomy epoch")]
    EpochFenced,
    /// The verifier has no share of the key in force, or the vote or package names another roster
    /// or key.
    #[error("the roster or the quorum key has changed")]
    StaleRoster,
    /// This verifier has not voted on the intent.
    #[error("this verifier has not voted on the intent")]
    UnknownIntent,
    /// The seal list is invalid, or lacks this verifier's seal.
    #[error("the seal list is invalid or lacks this verifier's seal")]
    BadSealList,
    /// The verifier has opened this other seal list before.
    #[error("this verifier has opened another seal list for this intent")]
    AlreadyOpened(Box<SealList>),
    /// The nonce was used for another package, or belonged to an earlier boot.
    #[error("the nonce was used or lost")]
    AlreadySpent,
    /// This verifier rejected the intent.
    #[error("this verifier has rejected the intent")]
    NotApproved,
    /// The votes do not make a decision.
    #[error(transparent)]
    Tally(#[from] TallyFault),
    /// There is no valid GREEN.
    #[error("there is no valid GREEN of the sentinel about this intent")]
    SentinelRequired,
    /// A signature is invalid, or made with another key than the enrolled one.
    #[error("a signature is invalid or made with another key than the enrolled one")]
    BadSignature,
    /// The package contradicts itself.
    #[error("the package contradicts itself")]
    BadPackage,
    /// The hardware token with the verifier's vote key has failed. The request can be repeated.
    #[error(transparent)]
    CannotSign(#[from] CannotSign),
}

impl BallotRefusal {
    /// The stable code for the wire.
    pub fn refusal(&self) -> Refusal {
        match self {
            BallotRefusal::WrongVariant => Refusal::WrongVariant,
            BallotRefusal::SelfAuthorization | BallotRefusal::Tally(TallyFault::SelfAuthorization) => {
                Refusal::SelfAuthorization
            }
            BallotRefusal::Expired => Refusal::Expired,
            BallotRefusal::EpochFenced => Refusal::EpochFenced,
            BallotRefusal::StaleRoster | BallotRefusal::Tally(TallyFault::StaleRoster) => Refusal::StaleRoster,
            BallotRefusal::UnknownIntent => Refusal::UnknownIntent,
            BallotRefusal::AlreadyOpened(_) | BallotRefusal::AlreadySpent => Refusal::AlreadySpent,
            BallotRefusal::Tally(TallyFault::InsufficientIndependence) => Refusal::InsufficientIndependence,
            BallotRefusal::Tally(TallyFault::Unauthorized) => Refusal::Unauthorized,
            BallotRefusal::BadSealList | BallotRefusal::NotApproved | BallotRefusal::Tally(_) => {
                Refusal::InsufficientQuorum
            }
            BallotRefusal::SentinelRequired => Refusal::SentinelRequired,
            BallotRefusal::BadSignature => Refusal::BadSignature,
            BallotRefusal::BadPackage => Refusal::CandidateMismatch,
            BallotRefusal::CannotSign(_) => Refusal::TooEarly,
        }
    }
}
