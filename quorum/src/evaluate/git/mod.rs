//! Evaluator `git`: fetches the candidate (the commit that an agent wants to land), verifies its objects by hash, and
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
use redlatch_change::rules::Judgement;
use redlatch_change::{command, objects, walk};
use redlatch_link::changed_lines;
use redlatch_types::Name;
use redlatch_types::records::{ActionClass, LandPayload};

use super::{Case, Evaluator, NoReport, Report};
pub(super) use base::Patch;
pub use hosts::HostConfig;
pub use objects::{ObjectFormat, ObjectId};
pub(super) use quarantine::LandingRefs;
pub use quarantine::{Quarantine, QuarantineConfig};
pub use redlatch_change::limits::Limits;
pub use redlatch_change::rules::{Rules, Symlinks};
pub(super) use request::RequestEvaluator;
pub use settings::GitConfig;

impl From<command::GitFault> for NoReport {
    fn from(fault: command::GitFault) -> NoReport {
        let reason = fault.to_string();
        if fault.is_of_commit() { NoReport::Unfit(reason) } else { NoReport::Trouble(reason) }
    }
}

/// The evaluator.
pub struct GitEvaluator {
    quarantine: Arc<Quarantine>,
    /// The repository whose landings this evaluator judges. With `None`, it rejects every landing.
    repository: Option<Name>,
    rules: Rules,
}

impl GitEvaluator {
    /// Checks changes of `repository` by `rules`. `quarantine` must fetch from that repository.
    pub fn new(quarantine: Arc<Quarantine>, repository: Name, rules: Rules) -> GitEvaluator {
        GitEvaluator { quarantine, repository: Some(repository), rules }
    }

    async fn judge(&self, case: &Case) -> Result<Report, NoReport> {
        let Some(land) = case.intent().payload.land() else {
            return Ok(Report::against("this evaluator judges landings only"));
        };
        if Some(&land.resource.repository) != self.repository.as_ref() {
            return Ok(Report::against(format!(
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
            return Ok(Report::against("old and new head have different object formats"));
        }
        let landing = LandingRefs { candidate: &new, evidence: &case.intent().evidence };
        self.quarantine.clone_with(landing).await?;
        let is_new_ref = old.is_none();
        let base = match old {
            Some(old) => Some(old),
            None => self.quarantine.fork_point(case, &new).await?,
        };
        // A new branch that points at its own fork point adds no commit, so there is no change to judge.
        if is_new_ref && base.as_ref() == Some(&new) {
            return Ok(Report {
                seen: vec![format!("commit {new} has landed on another branch")],
                ..Report::default()
            });
        }
        let mut change = self.quarantine.repairing(new.format(), || self.read_change(landing, base.as_ref())).await?;
        if case.allows_submodules {
            change.allow_submodules();
        }
        let Judgement { seen, against, is_only_too_large } = self.rules.judge(base.as_ref(), &new, &change);
        let mut report = Report { seen, against, is_only_too_large };
        // Check the listed lines only if the change could still land. Persons can approve one that is only too large.
        let could_land = report.against.is_empty() || report.is_only_too_large;
        if could_land && !self.has_listed_lines(case, land, new.format()).await? {
            report.is_only_too_large = false;
            report.against.push("the commit changes other lines than its proposal lists".to_owned());
        }
        Ok(report)
    }

    async fn read_change(
        &self,
        landing: LandingRefs<'_>,
        base: Option<&ObjectId>,
    ) -> Result<walk::Change, command::GitFault> {
        let mut objects = self.quarantine.candidate(landing).await?;
        let change = self.rules.read(&mut objects, base, landing.candidate).await?;
        self.quarantine.keep(objects);
        Ok(change)
    }

    /// Whether the changed lines that the intent lists are the lines that the commit really changes. Also `true` if the
    /// intent has no such list. The journal compares the list with refused work, so a false list could hide such work.
    async fn has_listed_lines(&self, case: &Case, land: &LandPayload, format: ObjectFormat) -> Result<bool, NoReport> {
        let Some(listed) = case.intent().contents.as_ref().and_then(|it| it.lines()) else {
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

    fn evaluate<'a>(&'a self, case: &'a Case) -> BoxFuture<'a, Result<Report, NoReport>> {
        Box::pin(self.judge(case))
    }
}
