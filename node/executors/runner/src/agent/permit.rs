//! A *permit* says which hosts a worker's or reviewer's program may reach, and limits what it may spend. Each start of
//! the program gets its own permit.
//!
//! The permit's *meter* counts the cost of the calls to the provider. To *settle* is to report the final cost to the
//! journal. A *shortage* means that the mission's budget or `tokens_max` has run out.

use std::sync::Arc;

use futures::FutureExt;
use redlatch_client::Failure;
use redlatch_client::duty::Assignment;
use redlatch_types::records::{RunAct, StepAccess};

use crate::proxy::{Allowance, Ledger, Meter, Shortage};

/// The access that persons have confirmed, and the meter. Dropping the permit settles the meter, so even a cancelled
/// job reports its cost.
pub(super) struct Permit {
    pub(super) access: StepAccess,
    pub(super) meter: Arc<Meter>,
    /// Whether the journal calls a founder when a limit ends the program. Otherwise the program just fails.
    calls_founder: bool,
}

impl Permit {
    pub(super) fn new(assignment: &Arc<Assignment>, access: &StepAccess, allowance: Option<Allowance>) -> Permit {
        let shared_assignment = Arc::clone(assignment);
        let ledger: Ledger = Arc::new(move |act| {
            let assignment = Arc::clone(&shared_assignment);
            async move { assignment.report_proven(act).await }.boxed()
        });
        Permit { access: access.clone(), meter: Meter::within(Some(ledger), allowance), calls_founder: true }
    }

    /// The permit for work outside missions, which the operator has configured. It allows only the provider's hosts,
    /// and no mission's budget applies.
    pub(super) fn of_operator(allowance: Option<Allowance>) -> Permit {
        Permit { access: StepAccess::default(), meter: Meter::within(None, allowance), calls_founder: false }
    }

    /// The limit that has ended the program. `None` if no limit was reached, or if the journal would not call a founder
    /// about it.
    pub(super) fn shortage(&self) -> Option<Shortage> {
        self.meter.shortage().filter(|_| self.calls_founder)
    }

    /// Reports the cost. If a limit has ended the program, it calls a founder and fails.
    pub(super) async fn settle(self, assignment: &Assignment) -> Result<(), Failure> {
        self.meter.settle().await;
        let limit = match self.shortage() {
            None => return Ok(()),
            Some(Shortage::Budget(needed)) => {
                assignment.report(RunAct::OverBudget { needed }).await?;
                "the mission's budget"
            }
            Some(Shortage::Tokens) => {
                assignment.report_token_limit().await?;
                "`tokens_max`"
            }
        };
        Err(super::failure(format!("{limit} has ended the program, and a founder is called")))
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let meter = Arc::clone(&self.meter);
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            runtime.spawn(async move { meter.settle().await });
        }
    }
}
