//! What one start of a program may reach and spend.

use std::sync::Arc;

use futures::FutureExt;
use redlatch_client::Failure;
use redlatch_client::duty::Assignment;
use redlatch_types::records::{AccessV1, RunActV1};

use crate::proxy::{Ledger, Meter};

/// The confirmed access, and the count. A job that is cancelled still reports its count when it drops this.
pub(super) struct Permit {
    pub(super) access: AccessV1,
    pub(super) meter: Arc<Meter>,
}

impl Permit {
    pub(super) fn new(assignment: &Arc<Assignment>, access: &AccessV1) -> Permit {
        let own = Arc::clone(assignment);
        let ledger: Ledger = Arc::new(move |act| {
            let assignment = Arc::clone(&own);
            async move { assignment.report_proven(act).await }.boxed()
        });
        Permit { access: access.clone(), meter: Meter::new(assignment.records_usage().then_some(ledger)) }
    }

    /// For what the operator has asked for outside missions: only the provider's hosts, and no budget.
    pub(super) fn of_operator() -> Permit {
        Permit { access: AccessV1::default(), meter: Meter::new(None) }
    }

    /// Reports the cost. If the budget has ended the program, it calls a founder and fails.
    pub(super) async fn settle(self, assignment: &Assignment) -> Result<(), Failure> {
        self.meter.settle().await;
        let Some(needed) = self.meter.needed() else {
            return Ok(());
        };
        assignment.report(RunActV1::OverBudget(needed)).await?;
        Err(super::failure("the mission's budget has ended the program, and a founder is called"))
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
