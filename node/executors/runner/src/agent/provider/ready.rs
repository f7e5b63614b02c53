//! A worker's proof that it is ready, before its mission opens. For the duty `Prepare`, the worker tests in advance
//! that it could do its steps: its configuration fits, it can check out the repository, and each step's setup succeeds.

use std::sync::Arc;
use std::time::Duration;

use redlatch_client::Failure;
use redlatch_client::duty::Assignment;
use redlatch_types::records::{Contract, RunAct, StepAccess, Text};

use super::{ProgramPermit, Provider, RunFault, failure};

impl Provider {
    /// Tries each step that requires this worker, and reports the result.
    pub(in crate::agent) async fn prove_ready(
        &self,
        assignment: &Arc<Assignment>,
        permit: impl Fn(&StepAccess) -> Result<ProgramPermit, Failure>,
    ) -> Result<(), Failure> {
        let steps = assignment.steps_to_prepare().await?;
        let tried = async {
            for step in steps {
                self.try_step(assignment, step, permit(&step.terms.access)?).await?;
            }
            self.check_ready().await
        };
        match tried.await {
            Ok(()) => assignment.report(RunAct::Ready).await,
            Err(failure) => assignment.report(RunAct::Unready(Text::lossy(&failure.text))).await.and(Err(failure)),
        }
    }

    async fn try_step(
        &self,
        assignment: &Arc<Assignment>,
        step: &Contract,
        permit: ProgramPermit,
    ) -> Result<(), Failure> {
        let work = step.terms.work.as_deref().ok_or_else(|| failure("the contract has no work"))?;
        let is_delegated = false;
        self.check_work(work, is_delegated)?;
        // Skip the checkout and the setup if an earlier step lands on the same branch. That landing may create the
        // branch, or the files that this step's setup needs.
        let mut earlier = assignment.facts.brief.steps.iter().take_while(|it| !std::ptr::eq(*it, step));
        if earlier.any(|it| it.landing() == step.landing()) {
            return Ok(());
        }
        let checkout = assignment.check_out_tip(self.folder(), step).await?;
        let Some(setup) = &step.terms.setup else {
            return Ok(());
        };
        let time_limit = Duration::from_secs(work.time_limit_seconds);
        let end = self.sandbox.run_program(self.program(checkout.tree(), setup.as_str(), time_limit, &permit)?).await?;
        permit.meter.settle().await;
        self.check_end(&end).map_err(|RunFault { reason, .. }| failure(format!("`setup`: {reason}")))
    }
}
