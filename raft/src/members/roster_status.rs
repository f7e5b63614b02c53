//! Whether a node is a voter, a learner or outside the roster that it has applied. Operators and
//! the readiness check use it.

use std::fmt;

/// What a node is in the roster that it has applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RosterStatus {
    /// A voter. It votes, cosigns and counts towards majorities.
    Voter,
    /// A learner. It receives the journal, and has no vote.
    Learner,
    /// It has come back after its disk lost data. It has no vote until it is promoted.
    Returning,
    /// The applied roster does not name it. It was removed, or has not joined yet.
    Outside,
}

impl RosterStatus {
    /// The name in a node's status.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            RosterStatus::Voter => "voter",
            RosterStatus::Learner => "learner",
            RosterStatus::Returning => "returning",
            RosterStatus::Outside => "outside",
        }
    }

    /// Whether the node votes, cosigns and counts towards majorities.
    #[must_use]
    pub fn is_voter(self) -> bool {
        self == RosterStatus::Voter
    }
}

impl fmt::Display for RosterStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RosterStatus::Voter => "voter",
            RosterStatus::Learner => "learner: it counts for nothing until it is promoted",
            RosterStatus::Returning => "returning with another disk: it counts for nothing until it is promoted",
            RosterStatus::Outside => "outside the roster: it was removed, or has not joined yet",
        })
    }
}
