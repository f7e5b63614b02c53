//! Evaluators decide how this verifier votes. Each checks the candidate in its own way.
//!
//! ```text
//!   frozen intent ─┐                 ┌▶ git · evidence · model · cedar · http · … ┐
//!   its grant ─────┼▶ EvaluatorInput ┤  (those of the action's class)             ├▶ APPROVE if all approve
//!   own ballots ───┘                 └▶ none: one finding that rejects ───────────┘
//! ```
//!
//! [`EvaluatorError`] says whether an evaluator's failure rejects. An evaluator that hangs or panics gives no verdict.
//! No evaluator asks a node, another verifier or the proposer for an opinion.
//!
//! Each evaluator has its own folder with its settings. [`config`] assigns evaluators to action classes. The simulation
//! has evaluators of its own, because it has no files, processes or networks.

#[cfg(not(madsim))]
pub mod cedar;
#[cfg(not(madsim))]
pub mod command;
#[cfg(not(madsim))]
pub mod config;
#[cfg(not(madsim))]
mod document;
mod evaluator_set;
#[cfg(not(madsim))]
pub mod evidence;
#[cfg(not(madsim))]
mod flaws;
#[cfg(not(madsim))]
pub mod git;
#[cfg(not(madsim))]
pub mod http;
#[cfg(not(madsim))]
pub mod impact;
mod input;
#[cfg(not(madsim))]
mod keys;
#[cfg(not(madsim))]
pub mod model;
#[cfg(not(madsim))]
pub mod repositories;
#[cfg(all(test, not(madsim)))]
pub(crate) mod testing;

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::BoxFuture;
use redlatch_link::candidate_pack::SignedPack;
#[cfg(not(madsim))]
use redlatch_link::json;
use redlatch_types::Name;
use redlatch_types::checkpoint::DeploymentStage;
use redlatch_types::records::{ActionClass, EvaluatorFinding, Text, VoteVerdict};

pub(crate) use evaluator_set::CombinedJudgement;
pub use evaluator_set::EvaluatorSet;
pub use input::{AnnouncedLanding, BallotCount, BallotHistory, EvaluatorInput};

/// Maximum number of an evaluator's sentences in one finding.
const SENTENCES_MAX: usize = 32;

/// The name of a repository, and a future that tests whether its path or URL can be read.
/// The name is empty if all repositories have this source.
pub type SourceProbe = (String, BoxFuture<'static, Result<(), String>>);

/// One way to judge a candidate.
pub trait Evaluator: Send + Sync + 'static {
    /// The evaluator's name in findings.
    fn name(&self) -> Name;

    /// Warnings about the settings, one sentence each, for `config check` and the log.
    fn remarks(&self) -> Vec<String> {
        Vec::new()
    }

    /// Whether this evaluator can judge actions of a class. If not, it rejects them in a ballot, and is left out of
    /// advice for persons.
    fn judges(&self, _class: ActionClass) -> bool {
        true
    }

    /// The only repositories whose landings this evaluator can judge. `None` if it can judge all. `added` has the URL
    /// of each repository that persons have added.
    fn repositories(&self, _added: &BTreeMap<Name, Text>) -> Option<Vec<String>> {
        None
    }

    /// A probe for each source from which this evaluator fetches. `added` is as for [`Evaluator::repositories`]. If a
    /// probe passes and the evaluator lacks that repository's history, the probe also starts to fetch the history.
    fn probes(&self, _added: &BTreeMap<Name, Text>, _stage: DeploymentStage) -> Vec<SourceProbe> {
        Vec::new()
    }

    /// The time that this evaluator gets, if it differs from that of the others.
    fn deadline(&self) -> Option<Duration> {
        None
    }

    /// The time after which this evaluator gives up by itself. The evaluator set treats a rejection that arrives after
    /// this time as a timeout, and not as a verdict.
    fn gives_up_after(&self) -> Option<Duration> {
        None
    }

    /// Whether this evaluator reads [`EvaluatorInput::past`]. If no evaluator does, the verifier does not count its
    /// ballots.
    fn reads_history(&self) -> bool {
        true
    }

    /// Fetches a landing before its ballot. `None` if this evaluator fetches nothing.
    fn prefetch<'a>(&'a self, _landing: &'a AnnouncedLanding) -> Option<BoxFuture<'a, Result<(), String>>> {
        None
    }

    /// Like [`Evaluator::prefetch`], with a pack that a git gate of the landing's repository has signed.
    fn receive_pack<'a>(
        &'a self,
        landing: &'a AnnouncedLanding,
        _pack: &'a SignedPack,
    ) -> Option<BoxFuture<'a, Result<(), String>>> {
        self.prefetch(landing)
    }

    /// Judges the candidate.
    fn evaluate<'a>(&'a self, input: &'a EvaluatorInput) -> BoxFuture<'a, Result<EvaluatorReport, EvaluatorError>>;
}

/// Why an evaluator has no report.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvaluatorError {
    /// The candidate, or the answer of an operator's evaluator, cannot be used. The verifier rejects the intent.
    #[error("{0}")]
    Unusable(String),
    /// This verifier's own clone, disk or connection has failed. The verifier does not vote.
    #[error("{0}")]
    Trouble(String),
}

impl From<String> for EvaluatorError {
    fn from(reason: String) -> EvaluatorError {
        EvaluatorError::Unusable(reason)
    }
}

impl From<&str> for EvaluatorError {
    fn from(reason: &str) -> EvaluatorError {
        EvaluatorError::Unusable(reason.to_owned())
    }
}

impl std::ops::Deref for EvaluatorError {
    type Target = str;

    fn deref(&self) -> &str {
        let (EvaluatorError::Unusable(reason) | EvaluatorError::Trouble(reason)) = self;
        reason
    }
}

/// The last sentence of a finding that objects only to the size. Below feature level 12, git gates read its first word.
const ONLY_TOO_LARGE: &str = "size: nothing else speaks against the change";

/// The result of one evaluator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EvaluatorReport {
    /// What the evaluator has checked.
    pub observations: Vec<String>,
    /// Reasons to reject. If there are none, the evaluator approves.
    pub objections: Vec<String>,
    /// Whether every reason to reject is the size of the change.
    pub is_only_too_large: bool,
}

impl EvaluatorReport {
    /// A report with one reason to reject.
    pub fn rejecting(reason: impl Into<String>) -> EvaluatorReport {
        EvaluatorReport { objections: vec![reason.into()], ..EvaluatorReport::default() }
    }

    /// Converts the report to a finding. An evaluator that has checked nothing rejects.
    fn finding(mut self, evaluator: Name, input: &EvaluatorInput) -> EvaluatorFinding {
        if self.is_only_too_large {
            self.observations.push(ONLY_TOO_LARGE.to_owned());
            // Shorten the reasons, so that the cut below keeps that sentence.
            self.objections.truncate(SENTENCES_MAX.saturating_sub(self.observations.len()));
        }
        let verdict = if self.objections.is_empty() && !self.observations.is_empty() {
            VoteVerdict::Approve
        } else {
            VoteVerdict::Reject
        };
        let count = self.objections.len() + self.observations.len();
        let mut sentences: Vec<Text> = self
            .objections
            .iter()
            .chain(&self.observations)
            .take(SENTENCES_MAX)
            .map(|sentence| Text::lossy(sentence))
            .collect();
        if count > SENTENCES_MAX {
            sentences.push(Text::lossy(&format!("and {} more", count - SENTENCES_MAX)));
        }
        // A node of release 1.1.0 cannot read this member.
        let is_only_too_large = self.is_only_too_large && input.intent().feature_level.is_some();
        EvaluatorFinding { evaluator, verdict, sentences, is_only_too_large }
    }
}
