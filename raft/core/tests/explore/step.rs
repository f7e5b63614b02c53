//! The steps: every command that a party may send, valid or not, on time or late.

use std::fmt;

use redlatch_types::records::{AbortReason, OutcomeKind};

/// One command. Goals and REDs are numbered from 0, attempts from 1.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Move {
    /// The proposer freezes the intent of a goal.
    Freeze(usize),
    /// A challenge is issued to a person.
    Challenge(usize),
    /// The person approves, and the journal records it.
    Approve(usize),
    /// Honest parties decide, with a verdict signed at this moment.
    Authorize(usize, Moment),
    /// Honest parties decide again, with another verdict.
    AuthorizeAgain(usize),
    /// An invalid decision.
    AuthorizeBadly(usize, Flaw),
    /// PREPARE of the first goal's intent, with the last capability of the second goal.
    Prepare(usize, usize),
    Commit(usize),
    /// ABORT for this reason, true or not.
    Abort(usize, AbortReason),
    /// The proposer withdraws the intent.
    Withdraw(usize),
    Activate(usize),
    /// The executor or another party claims the effect.
    Claim(usize, Claimer),
    /// The executor reports the outcome.
    Report(usize, OutcomeKind),
    /// The sentinel's entries of this range arrive in one command.
    Red(usize, usize),
    /// The actuator's attempt at the stop of this RED.
    Store(usize),
    /// An invalid attempt.
    StoreBadly(usize, Distortion),
    /// The capability of an attempt, signed by the actuator or by another party.
    PrepareSafety(usize, u64, Signer),
    /// An attempt's transaction claims the latch.
    ClaimSafety(usize, u64),
    /// The transaction ends the latch.
    FinishSafety(usize, u64),
    /// The sentinel acknowledges the end.
    Acknowledge(usize),
    /// Time moves to the next point.
    Tick,
    /// Sentinel and actuator prove the stop path.
    Pulse,
    /// A command that was accepted before arrives again.
    Again(Box<Move>),
}

/// When a verdict was signed: point of time and autonomy epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Moment {
    pub(super) point: usize,
    pub(super) epoch: u64,
}

/// A flaw of a decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Flaw {
    /// There is no GREEN.
    Withheld,
    /// Only two of four verifiers approve.
    TwoVotes,
    /// The variant differs from the frozen one.
    WrongVariant,
    /// The verdict is older than the intent.
    BeforeTheFreeze,
}

impl Flaw {
    pub(super) const ALL: [Flaw; 4] = [Flaw::Withheld, Flaw::TwoVotes, Flaw::WrongVariant, Flaw::BeforeTheFreeze];
}

/// The party that claims an effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Claimer {
    /// The executor.
    Gate,
    /// The executor, with another effect key.
    GateAgain,
    /// The proposer.
    Agent,
}

impl Claimer {
    pub(super) const ALL: [Claimer; 3] = [Claimer::Gate, Claimer::GateAgain, Claimer::Agent];
}

/// A flaw of an attempt at a stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Distortion {
    /// It reuses the nonce of the previous attempt.
    ReusedNonce,
    /// Its mandate is wider than the latch's.
    Wider,
    /// It names an old autonomy epoch.
    OldEpoch,
    /// It skips an attempt number.
    Skipped,
}

impl Distortion {
    pub(super) const ALL: [Distortion; 4] =
        [Distortion::ReusedNonce, Distortion::Wider, Distortion::OldEpoch, Distortion::Skipped];
}

/// The party that signs the capability of a stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Signer {
    /// The pinned actuator.
    Actuator,
    /// A gate.
    Gate,
}

impl fmt::Display for Move {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let n = |goal: &usize| goal + 1;
        match self {
            Move::Freeze(w) => write!(f, "freeze intent {}", n(w)),
            Move::Challenge(w) => write!(f, "challenge a person about intent {}", n(w)),
            Move::Approve(w) => write!(f, "a person approves intent {}", n(w)),
            Move::Authorize(w, m) => {
                write!(f, "authorize intent {} by a verdict of time {} and epoch {}", n(w), m.point, m.epoch)
            }
            Move::AuthorizeAgain(w) => write!(f, "authorize intent {} by another verdict", n(w)),
            Move::AuthorizeBadly(w, flaw) => write!(f, "authorize intent {} ({flaw:?})", n(w)),
            Move::Prepare(w, c) if w == c => write!(f, "prepare intent {}", n(w)),
            Move::Prepare(w, c) => {
                write!(f, "prepare intent {} with intent {}'s capability", n(w), n(c))
            }
            Move::Commit(w) => write!(f, "commit intent {}", n(w)),
            Move::Abort(w, reason) => write!(f, "abort intent {} ({reason:?})", n(w)),
            Move::Withdraw(w) => write!(f, "withdraw intent {}", n(w)),
            Move::Activate(w) => write!(f, "activate intent {}", n(w)),
            Move::Claim(w, who) => write!(f, "claim the effect of intent {} ({who:?})", n(w)),
            Move::Report(w, how) => write!(f, "report the effect of intent {} ({how:?})", n(w)),
            Move::Red(first, last) if first == last => write!(f, "RED {}", n(first)),
            Move::Red(first, last) => write!(f, "REDs {} to {} together", n(first), n(last)),
            Move::Store(r) => write!(f, "store an attempt for RED {}", n(r)),
            Move::StoreBadly(r, how) => write!(f, "store an attempt for RED {} ({how:?})", n(r)),
            Move::PrepareSafety(r, a, who) => {
                write!(f, "prepare attempt {a} for RED {} ({who:?})", n(r))
            }
            Move::ClaimSafety(r, a) => write!(f, "claim the latch of RED {}, attempt {a}", n(r)),
            Move::FinishSafety(r, a) => write!(f, "finish the stop of RED {}, attempt {a}", n(r)),
            Move::Acknowledge(r) => write!(f, "acknowledge RED {}", n(r)),
            Move::Tick => f.write_str("time moves on"),
            Move::Pulse => f.write_str("prove the stop path"),
            Move::Again(step) => write!(f, "again: {step}"),
        }
    }
}
