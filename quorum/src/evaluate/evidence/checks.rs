//! Compares the gate receipts of a landing with the checks that the constitution requires. The evaluator `evidence`
//! calls this module after it has verified the signatures of the receipts.
//!
//! The verifier trusts a runner only for the results of commands. From its own clone, it computes again which blocks
//! the landing touches, whether it changes what a check does, whether it changes guarded files, and whether it weakens
//! the tests of the base commit.

use redlatch_old_tests::Criteria;
use redlatch_types::records::{BlockScope, CheckReport, CheckRule, LandPayload, NoteKind, path_matcher};

use super::{EvaluatorInput, EvaluatorReport, LandingRefs, ObjectId, PassedReceipt, Quarantine};
use crate::evaluate::EvaluatorError;

/// A required check, what its runner has signed, and how to compare the check's files.
#[derive(Clone, Copy)]
struct ReportedCheck<'a> {
    check: &'a CheckRule,
    runner_report: &'a CheckReport,
    criteria: Criteria<'a>,
}

/// Adds sentences about each required check to `report`. `passed` holds the receipts that this verifier accepts.
pub(super) async fn judge(
    quarantine: &Quarantine,
    input: &EvaluatorInput,
    land: &LandPayload,
    landing: LandingRefs<'_>,
    passed: &[PassedReceipt],
    report: &mut EvaluatorReport,
) -> Result<(), EvaluatorError> {
    let intent = input.intent();
    let base = land.base_commit(intent.base.as_ref());
    if let Some(unprotected) = intent.base.as_ref().filter(|branch| input.is_unprotected(branch.reference.as_str())) {
        report.objections.push(format!("the base {} is not protected", unprotected.reference));
    }
    let paths = quarantine.paths_against_base(intent, landing, &base.0).await?;
    let scopes = quarantine.resolve_blocks(&input.blocks, landing.candidate, &paths).await?;
    let unneeded = judge_blocks(input, land, &scopes, report);
    for (check, runners) in input.checks.iter().filter(|(it, _)| !unneeded.contains(&it)) {
        let name = &check.name;
        if intent.waived_checks.contains(name) {
            report.objections.push(format!("check {name} is waived"));
            continue;
        }
        let by_its_runners = passed.iter().filter(|it| runners.contains(&it.signer));
        let mut results = by_its_runners.filter_map(|it| it.receipt.check.as_ref());
        let Some(runner_report) =
            results.find(|result| result.definition_digest == check.digest() && result.base_commit == *base)
        else {
            report.objections.push(format!("check {name} has no passed receipt that this verifier counts"));
            continue;
        };
        if runner_report.blocks != scopes {
            report
                .objections
                .push(format!("the runner of check {name} has signed other touched blocks or resolution hashes"));
        }
        let is_test = path_matcher(&check.terms.test_paths);
        let is_defining = path_matcher(&check.defining_paths);
        let criteria = Criteria {
            is_test: &is_test,
            is_defining: &is_defining,
            reads_sources: check.reads_sources(),
            // From the feature level of these rules on, the journal accepts only receipts with typed notes.
            has_level12_rules: runner_report.notes.is_some(),
        };
        let reported = ReportedCheck { check, runner_report, criteria };
        judge_definition(quarantine, input, landing, reported, &paths, report).await?;
        judge_tests(quarantine, input, landing, reported, &paths, report).await?;
    }
    Ok(())
}

/// Reports whether a landing that changes `paths` redefines the check or changes guarded files, and objects if the
/// intent does not declare that. The runner can know further reasons, because it runs the check.
async fn judge_definition(
    quarantine: &Quarantine,
    input: &EvaluatorInput,
    landing: LandingRefs<'_>,
    ReportedCheck { check, runner_report, criteria }: ReportedCheck<'_>,
    paths: &[String],
    report: &mut EvaluatorReport,
) -> Result<(), EvaluatorError> {
    let name = &check.name;
    let intent = input.intent();
    let defining = check.first_defining(paths.iter().map(String::as_str));
    let mut redefinition = defining.map(|path| format!("{path} defines check {name} and has changed"));
    // Some files are judged by their content, because a higher version is not a redefinition.
    let has_definition = criteria.compares_definition(paths);
    if let Some(base) = ObjectId::new(&runner_report.base_commit.0)
        && (has_definition || criteria.compares_guarded(paths))
    {
        let compared = quarantine.compare_files(criteria, landing, &base).await?;
        if has_definition {
            redefinition = compared.redefinition.map(|reason| format!("check {name} has changed: {reason}"));
        }
        match compared.guarded {
            Some(cause) if intent.has_note(name.as_str(), NoteKind::Guarded) => report.observations.push(cause),
            Some(cause) => report.objections.push(format!("{cause}, but the intent does not say so for check {name}")),
            None => {}
        }
    }
    // Both the receipt and the intent must declare a redefinition. The intent repeats what the receipt in the journal
    // says, and the evidence can contain other receipts for the same check.
    let is_declared = runner_report.is_redefined && intent.redefined_checks.contains(name);
    match redefinition {
        Some(cause) if !is_declared => {
            report.objections.push(format!("{cause}, but the runner has signed that it has not"))
        }
        Some(cause) => report.observations.push(cause),
        None if defining.is_some() => {
            report
                .observations
                .push(format!("the files that define check {name} only have higher versions or other descriptions"));
        }
        None => report.observations.push(format!("no file that defines the check \"{name}\" has changed")),
    }
    Ok(())
}

/// Reports whether the landing weakens the old tests of a check, and objects if the intent does not declare that.
/// Computes again everything that the runner has signed about the old tests, except the result of running them.
async fn judge_tests(
    quarantine: &Quarantine,
    input: &EvaluatorInput,
    landing: LandingRefs<'_>,
    ReportedCheck { check, runner_report, criteria }: ReportedCheck<'_>,
    paths: &[String],
    report: &mut EvaluatorReport,
) -> Result<(), EvaluatorError> {
    let name = &check.name;
    let signed = runner_report.old_tests.as_deref();
    if signed.map(|it| it.paths_digest) != check.changed_tests(paths) {
        report.objections.push(format!("the runner of check {name} has signed other changed test paths"));
        return Ok(());
    }
    let signed_base = ObjectId::new(&runner_report.base_commit.0);
    let base = match &signed_base {
        // A proposer that names no base for a new branch must not escape the comparison.
        None if !check.terms.test_paths.is_empty() => quarantine.fork_point(input, landing.candidate).await?,
        Some(base) if signed.is_some() => Some(base.clone()),
        // The check has no test paths, or no test has changed. There is nothing to compare.
        _ => None,
    };
    let Some(base) = base else {
        return Ok(());
    };
    let compared = quarantine.compare_files(criteria, landing, &base).await?;
    // In the second run, the runner runs the base's tests against the candidate. It then signs the digest of the log.
    let lacks_second_run =
        signed_base.is_some() && compared.needs_second_run && signed.is_some_and(|it| it.log_digest.is_none());
    let missing_run = lacks_second_run.then(|| "the base's tests have not run".to_owned());
    let weakening = compared.weakening.filter(|_| !check.terms.old_tests_may_change);
    let reason = weakening.or_else(|| signed?.reasons().pop()).or(missing_run);
    let is_declared = input.intent().has_note(name.as_str(), NoteKind::Weakened);
    match reason {
        Some(reason) if is_declared => {
            report.observations.push(format!("the tests of check {name} are weakened: {reason}"))
        }
        Some(reason) => report
            .objections
            .push(format!("the tests of check {name} are weakened, but the intent does not say so: {reason}")),
        None => report.observations.push(format!("the tests of check {name} are not weakened")),
    }
    Ok(())
}

/// Compares the intent's block receipts with `scopes`, which is what this verifier has computed for each block. Returns
/// the checks that the landing does not need, because it leaves their block untouched or they do not cover its branch.
fn judge_blocks<'a>(
    input: &'a EvaluatorInput,
    land: &LandPayload,
    scopes: &[BlockScope],
    report: &mut EvaluatorReport,
) -> Vec<&'a CheckRule> {
    let mut unneeded = Vec::new();
    for (block, scope) in input.blocks.iter().zip(scopes) {
        let name = &block.name;
        let is_needed = scope.is_touched && block.checks_of(&land.resource).next().is_some();
        match input.intent().blocks.iter().find(|it| it.scope.name == *name) {
            None if !is_needed => unneeded.extend(&block.checks),
            Some(receipt) if receipt.scope == *scope => {
                report.observations.push(format!("block {name} has the files of its receipt"))
            }
            _ => report.objections.push(format!("the intent has no receipt for the files of block {name}")),
        }
    }
    unneeded
}
