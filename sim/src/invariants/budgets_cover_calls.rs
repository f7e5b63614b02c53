//! `budgets_cover_calls`: a program reserves only what is left of its mission's budget.
//!
//! When the program of a worker or reviewer ends, its real cost replaces its reservation. Only a reservation that grows
//! is checked against the budget.

use std::collections::BTreeMap;

use redlatch_types::records::{MissionChange, RunChange};
use redlatch_types::{Digest, MissionNumber, SubjectId};

use super::Invariant;
use crate::observations::RunObservations;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "budgets_cover_calls",
    statement: "no reservation of a program takes its mission above the budget",
    reason: "only a person may allow spending above the budget",
    check,
};

/// The budget and the spending of one mission.
#[derive(Default)]
struct Account {
    /// The first budget, plus each further amount that a person was asked to allow.
    budget: u64,
    spent: u64,
    /// By service and program: the last reported cost. Each report replaces the previous one.
    programs: BTreeMap<(SubjectId, Digest), u64>,
}

fn check(observed: &RunObservations) -> Result<(), String> {
    let mut accounts: BTreeMap<MissionNumber, Account> = BTreeMap::new();
    for (position, event) in &observed.journal.missions {
        let account = accounts.entry(event.mission).or_default();
        match &event.change {
            MissionChange::Drafted(scope) => account.budget = scope.budget,
            MissionChange::BranchOpened { branch, .. } => account.budget += branch.amount,
            MissionChange::Spent { amount } => account.spent += *amount,
            MissionChange::Run { change: RunChange::Dispatched(it), .. } => account.spent += it.cost,
            MissionChange::Run {
                change:
                    change @ (RunChange::Reserved { service: by, usage: meter }
                    | RunChange::Settled { service: by, usage: meter }),
                ..
            } => {
                let earlier = account.programs.insert((by.clone(), meter.program), meter.cost).unwrap_or(0);
                account.spent = account.spent - earlier + meter.cost;
                if matches!(change, RunChange::Reserved { .. })
                    && meter.cost > earlier
                    && account.spent > account.budget
                {
                    return Err(format!("{by} reserves up to {} of {} at {position}", account.spent, account.budget));
                }
            }
            _ => {}
        }
    }
    Ok(())
}
