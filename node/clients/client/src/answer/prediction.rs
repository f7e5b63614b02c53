//! JSON answers of `compare`: what would become of a commit in a new organism.

use serde::{Deserialize, Serialize};

use super::Decimal;

/// `compare`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Prediction {
    /// The commit on which the change would land.
    pub base: String,
    /// The last commit of the change.
    pub commit: String,
    /// The first line of that commit's message.
    pub subject: String,
    /// What would happen.
    pub verdict: PredictedOutcome,
    /// The command that has installed the dependencies. Empty if there is none.
    pub setup: String,
    /// The command of the check.
    pub check: String,
    /// What the run has shown, such as the number of passed tests.
    pub findings: Vec<String>,
    /// Why the change would not land alone.
    pub reasons: Vec<PredictionReason>,
    /// The output of the check. Empty unless the check has failed.
    pub log: String,
}

/// What would become of a change. A later value is worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PredictedOutcome {
    /// It would land without a person.
    Alone,
    /// A person would decide.
    Ask,
    /// It would be refused.
    Fails,
}

/// One reason why a change would not land alone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PredictionReason {
    /// The kind of reason.
    pub cause: ReasonCause,
    /// A sentence for people.
    pub text: String,
    /// The changed file that the sentence names.
    pub path: Option<String>,
}

/// A kind of reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReasonCause {
    /// The change does not apply to the base.
    Conflict,
    /// The check or its setup has failed.
    CheckFailed,
    /// Verifiers reject the change, as they do a link that leaves the repository.
    Rejected,
    /// The change is larger than verifiers accept without a person.
    TooLarge,
    /// A file that defines the check has changed.
    CheckChanged,
    /// An old test is changed or removed.
    TestChanged,
    /// The reports do not show that each test of the base still passes.
    TestLost,
    /// The new code fails the base's tests.
    OldTestsFail,
    /// A test has passed only when its tool has run it again.
    TestRetried,
    /// The change brings a package, or alters a CI definition or the settings of agents.
    Guarded,
    /// The check has not tested a changed file.
    Untested,
}

/// `compare --last`.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct Predictions {
    /// Each commit, compared with its first parent. The oldest is first.
    pub commits: Vec<Prediction>,
    /// How many would land alone.
    pub alone: Decimal,
    /// How many would ask a person.
    pub ask: Decimal,
    /// How many fail.
    pub fails: Decimal,
    /// Why commits would ask a person, the most frequent cause first. A commit can have several causes.
    pub causes: Vec<ReasonCount>,
}

/// How often a cause occurs.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ReasonCount {
    /// The cause.
    pub cause: ReasonCause,
    /// How many commits have it.
    pub commits: Decimal,
}

impl PredictedOutcome {
    /// What these reasons make of a change. If persons decide anyway, the verifiers only advise them.
    pub fn of(reasons: &[PredictionReason]) -> PredictedOutcome {
        let is_for_persons = reasons.iter().any(|reason| reason.cause.fate() == PredictedOutcome::Ask);
        let binding = reasons.iter().filter(|reason| !is_for_persons || reason.cause != ReasonCause::Rejected);
        binding.map(|it| it.cause.fate()).max().unwrap_or(PredictedOutcome::Alone)
    }
}

impl ReasonCause {
    /// What such a reason makes of a change.
    pub fn fate(self) -> PredictedOutcome {
        match self {
            ReasonCause::Conflict | ReasonCause::CheckFailed | ReasonCause::Rejected => PredictedOutcome::Fails,
            ReasonCause::TooLarge
            | ReasonCause::CheckChanged
            | ReasonCause::TestChanged
            | ReasonCause::TestLost
            | ReasonCause::OldTestsFail
            | ReasonCause::TestRetried
            | ReasonCause::Guarded
            | ReasonCause::Untested => PredictedOutcome::Ask,
        }
    }
}
