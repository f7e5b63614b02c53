//! Asks the voting nodes which rollbacks a stop has ordered from an executor.
//!
//! Only the orders that a majority reports are returned, so a minority can neither invent an order nor hide one. The
//! caller checks the receipt of each order before it acts.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use redlatch_link::nodes::{CallError, Nodes, OpenRollback};
use redlatch_types::SubjectId;

pub use crate::voters::NoMajority;
use crate::voters::answers;

/// Returns the rollbacks that `executor` must execute, in the order of execution.
///
/// # Errors
/// [`NoMajority`] if no majority answers `within` that time.
pub async fn fetch_orders<'a>(
    nodes: &Nodes,
    voters: impl Iterator<Item = &'a str>,
    majority: usize,
    executor: &SubjectId,
    within: Duration,
) -> Result<Vec<OpenRollback>, NoMajority> {
    agreed_orders(voters.map(|name| nodes.rollbacks(name, executor, within)), majority, within).await
}

/// Returns the orders that a majority of the answers report, in the order of execution.
pub(crate) async fn agreed_orders(
    questions: impl Iterator<Item = impl Future<Output = Result<Vec<OpenRollback>, CallError>>>,
    majority: usize,
    within: Duration,
) -> Result<Vec<OpenRollback>, NoMajority> {
    let mut reports: HashMap<OpenRollback, usize> = HashMap::new();
    for open in answers(questions, majority, within).await? {
        // Count each node once, even if its answer repeats an order.
        for rollback in HashSet::<OpenRollback>::from_iter(open) {
            *reports.entry(rollback).or_default() += 1;
        }
    }
    let agreed = reports.into_iter().filter(|(_, count)| *count >= majority);
    let mut agreed: Vec<OpenRollback> = agreed.map(|(rollback, _)| rollback).collect();
    agreed.sort_by_key(|it| it.order.undo_order());
    Ok(agreed)
}
