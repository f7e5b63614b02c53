//! Whether a node is a voter, a learner or outside the roster that it has applied. Operators and
//! the readiness check use it.

use std::fmt;

/// A node's standing in the roster that it has applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// A voter. It votes, cosigns and counts towards majorities.
    Voter,
    /// A learner. It receives the journal, and has no vote.
    Learner,
    /// It has come back after its disk lost data. It has no vote until it is promoted.
    Returning,
    /// The applied roster does not name it. It was removed, or has not joined yet.
    Outside,
}

impl Standing {
    /// The standing as one word.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Standing::Voter => "voter",
            Standing::Learner => "learner",
            Standing::Returning => "returning",
            Standing::Outside => "outside",
        }
    }

    /// Whether the node votes, cosigns and counts towards majorities.
    #[must_use]
    pub fn counts(self) -> bool {
        self == Standing::Voter
    }
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Standing::Voter => "voter",
            Standing::Learner => "learner: it counts for nothing until it is promoted",
            Standing::Returning => "returning with another disk: it counts for nothing until it is promoted",
            Standing::Outside => "outside the roster: it was removed, or has not joined yet",
        })
    }
}
