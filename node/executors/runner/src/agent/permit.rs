//! Which hosts a worker's or reviewer's program may reach, and what it may spend. Each start of the program gets its
//! own permit.

use std::sync::Arc;

use futures::FutureExt;
use redlatch_client::Failure;
use redlatch_client::duty::Assignment;
use redlatch_types::records::{RunAct, StepAccess};

use crate::proxy::{ExhaustedLimit, JournalReporter, TokenAllowance, UsageMeter};

/// The access that persons have confirmed, and the meter. Dropping the permit settles the meter, so even a cancelled
/// job reports its cost.
pub(super) struct ProgramPermit {
    pub(super) access: StepAccess,
    pub(super) meter: Arc<UsageMeter>,
    /// Whether the journal calls a founder when a limit ends the program. Otherwise the program just fails.
    calls_founder: bool,
}

impl ProgramPermit {
    pub(super) fn new(
        assignment: &Arc<Assignment>,
        access: &StepAccess,
        allowance: Option<TokenAllowance>,
    ) -> ProgramPermit {
        let shared_assignment = Arc::clone(assignment);
        let report_to_journal: JournalReporter = Arc::new(move |act| {
            let assignment = Arc::clone(&shared_assignment);
            async move { assignment.report_proven(act).await }.boxed()
        });
        ProgramPermit {
            access: access.clone(),
            meter: UsageMeter::with_allowance(Some(report_to_journal), allowance),
            calls_founder: true,
        }
    }

    /// The permit for work that the operator has configured. It allows only the provider's hosts, and no mission's
    /// budget applies.
    pub(super) fn outside_mission(allowance: Option<TokenAllowance>) -> ProgramPermit {
        ProgramPermit {
            access: StepAccess::default(),
            meter: UsageMeter::with_allowance(None, allowance),
            calls_founder: false,
        }
    }

    /// The limit that has ended the program. `None` if no limit was reached, or if the journal would not call a founder
    /// about it.
    pub(super) fn exhausted_limit(&self) -> Option<ExhaustedLimit> {
        self.meter.exhausted_limit().filter(|_| self.calls_founder)
    }

    /// Reports the cost. If a limit has ended the program, it calls a founder and fails.
    pub(super) async fn settle(self, assignment: &Assignment) -> Result<(), Failure> {
        self.meter.settle().await;
        let limit = match self.exhausted_limit() {
            None => return Ok(()),
            Some(ExhaustedLimit::Budget(needed)) => {
                assignment.report(RunAct::OverBudget { needed }).await?;
                "the mission's budget"
            }
            Some(ExhaustedLimit::Tokens) => {
                assignment.report_token_limit().await?;
                "`tokens_max`"
            }
        };
        Err(super::failure(format!("{limit} has ended the program, and a founder is called")))
    }
}

impl Drop for ProgramPermit {
    fn drop(&mut self) {
        let meter = Arc::clone(&self.meter);
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { meter.settle().await });
        }
    }
}
