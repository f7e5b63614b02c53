//! Gives `due` the time limit and the outcome of `RunPhase::Gate`. In that phase, all named checks must pass on a run's
//! commit before a reviewer sees it.

use redlatch_types::records::{CheckRule, RunChange, RunEnd, WorkTerms};

use super::WorkerRun;
use crate::authority::{Authority, Governance};
use crate::checks::CheckJob;

/// Whether the constitution still requires each confirmed check.
pub(in crate::mission) fn has_checks(governance: &Governance, terms: &WorkTerms) -> bool {
    let required = || governance.constitution.checks_of(&terms.branch);
    terms.checks.iter().all(|name| required().any(|it| it.name == *name))
}

/// Whether the rules have changed since the run began: a confirmed check is no longer required, or the repository's
/// blocks have new versions.
pub(super) fn is_scope_stale(governance: &Governance, run: &WorkerRun) -> bool {
    let versions = governance.constitution.block_versions(&run.terms.branch.repository);
    !has_checks(governance, &run.terms) || run.packet.iter().any(|packet| packet.block_versions != Some(versions))
}

/// How long all checks of the repository may take if they run one after the other, in seconds.
///
/// Each check counts with a multiple of its own time limit. A plain check runs once, and a check with terms can run
/// twice. If the check has a setup, two setups precede each of those two runs: one for the cache, and one for the run
/// itself. That makes six. A check that reads sources gets its limit twice more, for the base commit.
pub(super) fn time_limit_seconds(governance: &Governance, run: &WorkerRun) -> u64 {
    let checks = governance.constitution.all_checks();
    let repository_checks = checks.filter(|check| check.repository == run.terms.branch.repository);
    let runs = |check: &CheckRule| match check.terms.setup {
        Some(_) => 6_u64,
        None if check.terms.is_empty() => 1,
        None => 2,
    };
    let base_runs = |check: &CheckRule| -> u64 { if check.reads_sources() { 2 } else { 0 } };
    repository_checks.map(|check| (runs(check) + base_runs(check)) * check.time_limit_seconds).sum()
}

/// Returns the change that ends the phase: `Checked` if all checks have passed, or `Ended` as soon as one has failed.
/// Otherwise returns `None`, because a result is still missing.
pub(super) fn outcome(state: &Authority, run: &WorkerRun) -> Option<RunChange> {
    let governance = state.governance.as_ref()?;
    let land = run.landing()?;
    let constitution = &governance.constitution;
    let branch = &land.resource;
    let job = |check: &CheckRule| state.check_job(&land, None, check);
    // The commit can contain changes of every worker, so a result counts only if its runner may check each of them.
    let is_independent =
        |job: &&CheckJob| run.terms.workers.iter().all(|worker| state.passed_check(job, worker).is_some());
    // Returns the results of the checks, or `None` unless all of them have passed.
    let passed = |checks: &[&CheckRule]| -> Option<Vec<_>> {
        checks.iter().map(|check| state.passed_check(job(check).filter(is_independent)?, &run.worker)).collect()
    };
    let mut checks = Vec::from_iter(constitution.checks_of(branch));
    // The results of the ref's own checks list the blocks that the commit touches. Those blocks' checks must pass too.
    if let Some(results) = passed(&checks) {
        let signed_blocks = Vec::from_iter(results.iter().flat_map(|it| it.blocks.clone()));
        let touched = constitution.touched_blocks(branch, &signed_blocks);
        checks.extend(touched.into_iter().flat_map(|it| it.checks_of(branch)));
    }
    let mut results = checks.iter().filter_map(|it| job(it)?.result.as_ref());
    if let Some(failed) = results.find(|it| !it.has_passed) {
        return Some(RunChange::Ended {
            end: RunEnd::CheckFailed,
            failed_check: Some(Box::new(failed.receipt.clone())),
        });
    }
    let receipts = passed(&checks)?.into_iter().map(|it| it.receipt.evidence_digest());
    Some(RunChange::Checked { receipts: receipts.collect() })
}
