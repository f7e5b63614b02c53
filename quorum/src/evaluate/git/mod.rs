//! Evaluator `git`: fetches the candidate commit, verifies its objects by hash, and
//! checks the change against this verifier's rules.
//!
//! ```text
//!   refs/redlatch/candidate/<id> ─fetch─▶ own clone ─▶ objects, each hashed again ─▶ changed paths ─▶ rules
//! ```
//!
//! `redlatch-change` reads the objects, and checks paths, sizes and ancestry. Other evaluators judge the content.

mod base;
mod hosts;
mod old_tests;
mod owners;
mod quarantine;
mod request;
mod settings;
mod upkeep;

#[cfg(all(test, not(madsim)))]
pub(crate) mod tests;

use std::sync::Arc;

use futures::future::BoxFuture;
use redlatch_change::rules::ChangeJudgement;
use redlatch_change::{command, objects, walk};
use redlatch_link::changed_lines;
use redlatch_types::Name;
use redlatch_types::records::{ActionClass, LandPayload};

use super::{Evaluator, EvaluatorError, EvaluatorInput, EvaluatorReport};
pub(super) use base::Patch;
pub use hosts::HostConfig;
pub use objects::{ObjectFormat, ObjectId};
pub(super) use quarantine::LandingRefs;
pub use quarantine::{Quarantine, QuarantineConfig};
pub use redlatch_change::limits::ChangeLimits;
pub use redlatch_change::rules::{ChangeRules, Symlinks};
pub(super) use request::RequestEvaluator;
pub use settings::GitConfig;

impl From<command::GitFault> for EvaluatorError {
    fn from(fault: command::GitFault) -> EvaluatorError {
        let reason = fault.to_string();
        if fault.is_caused_by_commit() { EvaluatorError::Unusable(reason) } else { EvaluatorError::Trouble(reason) }
    }
}

/// The evaluator.
pub struct GitEvaluator {
    quarantine: Arc<Quarantine>,
    /// The repository whose landings this evaluator judges. With `None`, it rejects every landing.
    repository: Option<Name>,
    rules: ChangeRules,
}

impl GitEvaluator {
    /// Checks changes of `repository` by `rules`. `quarantine` must fetch from that repository.
    pub fn new(quarantine: Arc<Quarantine>, repository: Name, rules: ChangeRules) -> GitEvaluator {
        GitEvaluator { quarantine, repository: Some(repository), rules }
    }

    async fn judge(&self, input: &EvaluatorInput) -> Result<EvaluatorReport, EvaluatorError> {
        let Some(land) = input.intent().payload.land() else {
            return Ok(EvaluatorReport::rejecting("this evaluator judges landings only"));
        };
        if Some(&land.resource.repository) != self.repository.as_ref() {
            return Ok(EvaluatorReport::rejecting(format!(
                "this verifier does not judge the repository {}",
                land.resource.repository
            )));
        }
        let new = ObjectId::new(&land.new.0).ok_or("the candidate is not a full object id")?;
        let old = match land.old.0.as_slice() {
            [] => None,
            bytes => Some(ObjectId::new(bytes).ok_or("the old head is not a full object id")?),
        };
        if old.as_ref().is_some_and(|old| old.format() != new.format()) {
            return Ok(EvaluatorReport::rejecting("old and new head have different object formats"));
        }
        let landing = LandingRefs { candidate: &new, evidence: &input.intent().evidence };
        self.quarantine.clone_with_candidate(landing).await?;
        let is_new_ref = old.is_none();
        let base = match old {
            Some(old) => Some(old),
            None => self.quarantine.fork_point(input, &new).await?,
        };
        // A new branch that points at its own fork point adds no commit, so there is no change to judge.
        if is_new_ref && base.as_ref() == Some(&new) {
            return Ok(EvaluatorReport {
                observations: vec![format!("commit {new} has landed on another branch")],
                ..EvaluatorReport::default()
            });
        }
        let mut change = self.quarantine.repairing(new.format(), || self.read_change(landing, base.as_ref())).await?;
        if input.allows_submodules {
            change.allow_submodules();
        }
        let ChangeJudgement { observations, objections, is_only_too_large } =
            self.rules.judge(base.as_ref(), &new, &change);
        let mut report = EvaluatorReport { observations, objections, is_only_too_large };
        // Check the listed lines only if the change could still land. Persons can approve one that is only too large.
        let could_land = report.objections.is_empty() || report.is_only_too_large;
        if could_land && !self.has_listed_lines(input, land, new.format()).await? {
            report.is_only_too_large = false;
            report.objections.push("the commit changes other lines than its proposal lists".to_owned());
        }
        Ok(report)
    }

    async fn read_change(
        &self,
        landing: LandingRefs<'_>,
        base: Option<&ObjectId>,
    ) -> Result<walk::CommitChange, command::GitFault> {
        let mut objects = self.quarantine.candidate_reader(landing).await?;
        let change = self.rules.read(&mut objects, base, landing.candidate).await?;
        self.quarantine.release_reader(objects);
        Ok(change)
    }

    /// Whether the changed lines that the intent lists are the lines that the commit really changes. Also `true` if the
    /// intent has no such list. The journal compares the list with refused work, so a false list could hide such work.
    async fn has_listed_lines(
        &self,
        input: &EvaluatorInput,
        land: &LandPayload,
        format: ObjectFormat,
    ) -> Result<bool, EvaluatorError> {
        let Some(listed) = input.intent().contents.as_ref().and_then(|it| it.lines()) else {
            return Ok(true);
        };
        let git = self.quarantine.git(format).await?;
        match changed_lines::between(&git, &land.old, &land.new).await {
            Ok(lines) => Ok(lines.as_ref() == Some(listed)),
            Err(trouble) => Err(self.quarantine.after_trouble(format, trouble).await),
        }
    }
}

impl Evaluator for GitEvaluator {
    fn name(&self) -> Name {
        Name::new("git").expect("a name")
    }

    fn judges(&self, class: ActionClass) -> bool {
        class == ActionClass::Land
    }

    fn reads_history(&self) -> bool {
        false
    }

    fn evaluate<'a>(&'a self, input: &'a EvaluatorInput) -> BoxFuture<'a, Result<EvaluatorReport, EvaluatorError>> {
        Box::pin(self.judge(input))
    }
}
