//! Evaluator `request`. For a landing request in the queue, the git gate builds the commit that lands: a merge, rebase
//! or squash. This evaluator builds that commit again, and compares the two commits.
//!
//! It also checks that every landing, in the queue or not, names the owners of its changed paths. No setting turns this
//! evaluator off.

use std::sync::Arc;

use futures::future::BoxFuture;
use redlatch_link::rebuild::{BuildError, Rebuild};
use redlatch_types::limits::{LATEST_LEVEL, WORK_LEVEL};
use redlatch_types::records::{AuthorityVariant, ChangeApproval, CheckRule, LandingMethod};
use redlatch_types::{Bytes, Digest, Name};

use super::command::Git;
use super::{LandingRefs, ObjectId, Quarantine};
use crate::evaluate::{Evaluator, EvaluatorError, EvaluatorInput, EvaluatorReport};

/// The evaluator.
pub(in crate::evaluate) struct RequestEvaluator(pub(in crate::evaluate) Arc<Quarantine>);

impl RequestEvaluator {
    /// Fetches a commit and its evidence, and returns the settings that run git in the clone.
    async fn fetch(&self, commit: &Bytes, evidence: &[Digest]) -> Result<Git, EvaluatorError> {
        let candidate = &ObjectId::new(&commit.0).ok_or("a commit is not a full object id")?;
        self.0.clone_with_candidate(LandingRefs { candidate, evidence }).await?;
        Ok(self.0.git(candidate.format()).await?)
    }

    async fn judge(&self, input: &EvaluatorInput) -> Result<EvaluatorReport, EvaluatorError> {
        // An exact request lands the agent's own commit, so the gate has built nothing.
        let is_built = input.intent().request.as_ref().is_some_and(|it| it.method != LandingMethod::Exact);
        let mut report = if is_built { self.judge_build(input).await? } else { EvaluatorReport::default() };
        if report.objections.is_empty() && input.path_rules.has_owners() {
            match self.0.missing_owners(input).await? {
                Some(objection) => report.objections.push(objection),
                None => report.observations.push("the intent names the owners of all changed paths".to_owned()),
            }
        }
        Ok(report)
    }

    /// Checks that the candidate is the commit that the request asks for. If the intent states the digest of a change
    /// for persons to approve, also checks that the commit has this digest.
    async fn judge_build(&self, input: &EvaluatorInput) -> Result<EvaluatorReport, EvaluatorError> {
        let intent = input.intent();
        let land = intent.payload.land().ok_or("no request")?;
        let request = intent.request.as_ref().ok_or("no request")?;
        let mut observations =
            vec![format!("the commit is the requested {} of {}", request.method, hex::encode(&request.head.0))];
        let checks = Vec::from_iter(input.checks.iter().map(|(it, _)| it));
        self.fetch(&land.new, &intent.evidence).await?;
        self.fetch(&request.head, &[]).await?;
        let persons_decide = intent.required_authority_variant == AuthorityVariant::Human;
        // Check the final commit, and also the commit that persons have reviewed. The digest in the review comes from
        // the gate alone, so it might not match the commit that the persons have seen.
        for land in [Some(land), intent.approved_review().map(|it| &it.land)].into_iter().flatten() {
            let git = self.fetch(&land.new, &[]).await?;
            let rebuild = Rebuild::new(&git, request, &land.old);
            // This call rebuilds the commit, and fails if the result is a different commit.
            match rebuild.restores_undone(&land.new).await {
                // Only persons may restore work that a rollback has undone. The journal cannot always enforce that: it
                // does not remember a rollback from before feature level 11, or a rollback that a recovery has lost.
                Ok(true) if !persons_decide => {
                    return Ok(EvaluatorReport::rejecting(
                        "the commit restores work that a stop has undone".to_owned(),
                    ));
                }
                Ok(_) => {}
                Err(fault @ BuildError::Git(_)) => {
                    let format = ObjectId::new(&land.new.0).ok_or("a commit is not a full object id")?.format();
                    return Err(self.0.after_trouble(format, fault.to_string()).await);
                }
                Err(other) => return Ok(EvaluatorReport::rejecting(other.to_string())),
            }
            if let Some(
                ChangeApproval::Review { change_digest: stated_digest, .. }
                | ChangeApproval::Approved { change_digest: stated_digest, .. },
            ) = intent.change.as_deref()
                && !has_digest(&rebuild, &land.new, &checks, stated_digest)
                    .await
                    .map_err(|fault| EvaluatorError::Trouble(fault.to_string()))?
            {
                return Ok(EvaluatorReport::rejecting(format!(
                    "commit {} is another change than {stated_digest}",
                    hex::encode(&land.new.0)
                )));
            }
        }
        if intent.approved_review().is_some() {
            observations.push("it is the change that persons have approved".to_owned());
        }
        Ok(EvaluatorReport { observations, ..EvaluatorReport::default() })
    }
}

/// Whether the change of a commit has this digest. The git gate may have built the commit before a raise of the feature
/// level, so the digest of either level counts.
async fn has_digest(
    rebuild: &Rebuild<'_>,
    commit: &Bytes,
    checks: &[&CheckRule],
    digest: &Digest,
) -> Result<bool, BuildError> {
    Ok(rebuild.change_digest(commit, checks, LATEST_LEVEL).await? == *digest
        || rebuild.change_digest(commit, checks, WORK_LEVEL).await? == *digest)
}

impl Evaluator for RequestEvaluator {
    fn name(&self) -> Name {
        Name::new("request").expect("a name")
    }

    fn reads_history(&self) -> bool {
        false
    }

    fn evaluate<'a>(&'a self, input: &'a EvaluatorInput) -> BoxFuture<'a, Result<EvaluatorReport, EvaluatorError>> {
        Box::pin(self.judge(input))
    }
}
