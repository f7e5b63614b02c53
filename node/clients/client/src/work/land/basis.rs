//! Finds what the runners of a landing would get, for a dry run. It signs, pushes and requests nothing.

use redlatch_types::records::CheckRule;

use super::plan::LandingCaller;
use super::retries::AttemptOptions;
use super::route::AllowedRoutes;
use super::target::LandingTarget;
use super::{Land, branch};
use crate::client::Client;
use crate::failure::Failure;
use crate::git::ObjectId;

/// The commits and the checks of a landing. The source repository has both commits.
#[derive(Clone, Debug)]
pub struct LandingBasis {
    /// The full name of the branch.
    pub reference: String,
    /// The tip of the branch.
    pub base: ObjectId,
    /// The commit, after any rebase.
    pub commit: ObjectId,
    /// The checks of the branch, without those of blocks.
    pub checks: Vec<CheckRule>,
}

impl Client {
    /// Plans a landing as [`Client::land`] does, and stops before its first push.
    ///
    /// # Errors
    /// [`Failure`] if the branch does not exist, has the commit already, or has moved on and the request has no rebase.
    pub async fn landing_basis(&self, request: &Land) -> Result<LandingBasis, Failure> {
        let caller = &LandingCaller::new(self.for_call().await?).await?;
        let target = LandingTarget::resolve(caller, request)?;
        let candidate = target.candidate(caller, AllowedRoutes::Direct, None).await?;
        let plan = target.plan(caller, &candidate, AttemptOptions::first(request)).await?;
        let reference = plan.land.resource.reference.to_string();
        let Some((base, _)) = ObjectId::of_bytes(&plan.land.old.0) else {
            return Err(Failure::usage(format!("a dry run needs a base, and {reference} does not exist yet"))
                .hint("name the branch from which it starts"));
        };
        branch::check_moves(&plan)?;
        branch::complete_history(&plan, caller.client.reporter())?;
        branch::check_moves_forward(&plan)?;
        let checks = Vec::from_iter(caller.rules.constitution.checks_of(&plan.land.resource).cloned());
        Ok(LandingBasis { reference, base, commit: plan.commit.clone(), checks })
    }
}
