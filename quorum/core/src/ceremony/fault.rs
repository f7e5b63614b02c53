//! Why a message of a key ceremony is refused, or why the ceremony has failed. The number in a variant is the FROST
//! identifier of the verifier that has caused the fault.

use redlatch_types::Refusal;
use redlatch_types::sign::CannotSign;

/// Why a message is refused, or why the ceremony has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CeremonyFault {
    /// This ceremony was begun before, and is never resumed.
    #[error("the ceremony was begun before and cannot be resumed")]
    BegunBefore,
    /// The ceremony's id names a roster that is not in force, or a key epoch that is not the next one.
    #[error("the ceremony names another roster or another key epoch than the next one")]
    StaleRoster,
    /// The member that the message names did not sign it.
    #[error("the verifier that the message names did not sign it")]
    NotAuthorised,
    /// The message belongs to another ceremony.
    #[error("the message belongs to another ceremony")]
    OtherCeremony,
    /// The message is not for this member.
    #[error("the message is for another member")]
    OtherRecipient,
    /// The message cannot be decoded.
    #[error("the message cannot be decoded")]
    NotCanonical,
    /// Round 1 is not complete yet. Send the message again later.
    #[error("round 1 is not complete at this verifier: send the message again later")]
    TooEarly,
    /// The ceremony has ended for this participant.
    #[error("the ceremony has ended at this verifier")]
    Over,
    /// A member sent two different messages. The ceremony has failed.
    #[error("verifier {0} sent two different messages")]
    Equivocation(u16),
    /// Another member has not received the same round-1 messages as this member. The ceremony has failed.
    #[error("verifier {0} has received other messages in round 1")]
    OtherRound1(u16),
    /// A member's package is invalid. The ceremony has failed.
    #[error("the message of verifier {0} is invalid")]
    BadPackage(u16),
    /// The deadline has passed. The ceremony has failed.
    #[error("the ceremony timed out")]
    TimedOut,
    /// The FROST library has failed, or its result is invalid, and no member is to blame. The ceremony has failed.
    #[error("the result of the ceremony is invalid")]
    BadResult,
    /// The hardware token with this member's vote key has failed. If the ceremony has begun, it fails too.
    #[error(transparent)]
    CannotSign(#[from] CannotSign),
}

impl CeremonyFault {
    /// The stable code for the wire.
    pub fn refusal(&self) -> Refusal {
        match self {
            CeremonyFault::BegunBefore | CeremonyFault::Over => Refusal::AlreadySpent,
            CeremonyFault::StaleRoster => Refusal::StaleRoster,
            CeremonyFault::NotAuthorised | CeremonyFault::OtherRecipient => Refusal::Unauthorized,
            CeremonyFault::NotCanonical => Refusal::NotCanonical,
            CeremonyFault::TooEarly | CeremonyFault::CannotSign(_) => Refusal::TooEarly,
            CeremonyFault::TimedOut => Refusal::Expired,
            CeremonyFault::OtherCeremony
            | CeremonyFault::Equivocation(_)
            | CeremonyFault::OtherRound1(_)
            | CeremonyFault::BadPackage(_)
            | CeremonyFault::BadResult => Refusal::BadSignature,
        }
    }
}
