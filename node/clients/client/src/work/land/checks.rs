//! Requests the named checks of a landing, and collects their receipts.
//!
//! A direct landing calls `collect`, which requests a job for each check and waits for the runners. In a queued landing
//! the git gate requests the jobs, and `CheckCollector::observe` only reports their progress to the user.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_link::nodes::CallError;
use redlatch_proto::v1;
use redlatch_types::limits::CHECKS_OPEN_PER_SUBJECT_MAX;
use redlatch_types::records::{
    BaseBranch, BlockScope, CheckRequest, CheckRule, EndedRequest, GateReceipt, GateVerdict, GitRef, LandPayload,
    RedScope, Text,
};
use redlatch_types::{Bytes, Canonical, Digest, Name, Refusal, SubjectId};

use super::COMMAND_TTL_MS;
use super::evidence::EvidenceFile;
use super::plan::{LandingCaller, LandingPlan};
use crate::checks::cause::{BASE_FAILS, ENDED_EARLY, FLAKY, has_finding, likely_cause, setup_outage};
use crate::checks::{later_pass_hint, log_end, read_log, reasons_for_persons, receipt_in, running_time};
use crate::client::request::RequestIdentity;
use crate::failure::{Failure, FailureCause, refused};
use crate::intent::cause::RefusalCause;
use crate::progress::Progress;

/// Pause between two questions about the checks.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long a landing waits while no runner asks for work, or no node answers.
pub(super) const OUTAGE_WAIT: Duration = Duration::from_secs(30);
/// How long a check waits before the user learns that it has no runner. A new leader must first hear the runners.
const NO_RUNNER_NOTICE_DELAY: Duration = Duration::from_secs(3);
/// How often a check that takes long is reported again.
const REPORT_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct PassedChecks {
    pub(super) base: Option<BaseBranch>,
    pub(super) evidence: Vec<EvidenceFile>,
    /// Whether persons decide, because a check is waived or redefined, or its tests are weakened.
    pub(super) is_for_persons: bool,
}

/// Requests the checks of one landing and waits for them, or reports on the checks that a git gate has requested.
pub(super) struct CheckCollector<'a> {
    caller: &'a LandingCaller,
    plan: &'a LandingPlan<'a>,
    /// The checks without a passed receipt.
    open: Vec<(&'a CheckRule, CheckRequest)>,
    /// What was last reported about each check.
    reported: BTreeMap<Name, ReportedState>,
    /// The passed jobs that were reported, and the receipts of the flaky failures that were reported.
    shown: BTreeSet<Vec<u8>>,
    warned_of_no_runner: BTreeSet<Name>,
    passed: PassedChecks,
    /// What the passed receipts say about the blocks.
    scopes: Vec<BlockScope>,
}

struct ReportedState {
    text: String,
    at: Monotonic,
}

/// Waits until the checks of the ref have passed, and then those of the blocks that the landing touches.
///
/// # Errors
/// [`Failure`] with the end of the log, as soon as one check has failed.
pub(super) async fn collect(caller: &LandingCaller, plan: &LandingPlan<'_>) -> Result<PassedChecks, Failure> {
    let mut collector = CheckCollector::new(caller, plan);
    collector.passed.base = checked_base(caller, plan).await?;
    let constitution = &caller.rules.constitution;
    let branch = &plan.land.resource;
    let started = Monotonic::now();
    collector.add(constitution.checks_of(branch));
    collector.run(started).await?;
    for block in constitution.touched_blocks(branch, &collector.scopes) {
        collector.add(block.checks_of(branch));
    }
    collector.run(started).await?;
    Ok(collector.passed)
}

/// Verifies that each waived name is a check of the branch. If the landing creates its branch, returns the existing
/// branch and commit from which the new branch starts. Otherwise returns `None`.
pub(super) async fn checked_base(
    caller: &LandingCaller,
    plan: &LandingPlan<'_>,
) -> Result<Option<BaseBranch>, Failure> {
    let rules = &caller.rules;
    let required: Vec<&CheckRule> = rules.constitution.possible_checks_of(&plan.land.resource).collect();
    if let Some(name) = plan.waived.iter().find(|name| required.iter().all(|it| it.name != **name)) {
        return Err(Failure::usage(format!("--waive: {} needs no check named {name}", plan.land.resource.reference))
            .hint("redlatch constitution lists the checks"));
    }
    if plan.creates_ref() { nearest_base(caller, plan, &required).await } else { Ok(None) }
}

/// The protected branch from which a new branch starts. The journal must know its head, and all `required` checks must
/// apply to it too. Among such branches, this picks the one to which the commit adds the fewest commits.
async fn nearest_base(
    caller: &LandingCaller,
    plan: &LandingPlan<'_>,
    required: &[&CheckRule],
) -> Result<Option<BaseBranch>, Failure> {
    let LandingCaller { client, rules, .. } = caller;
    let listed = plan.git.for_remote().line(&["ls-remote", "--heads", "--end-of-options", plan.remote])?;
    let branches = listed.lines().filter_map(|line| {
        let (tip, name) = line.split_once('\t')?;
        let branch = GitRef { repository: plan.land.resource.repository.clone(), reference: Text::new(name).ok()? };
        let is_eligible = rules.constitution.protects(&branch) && required.iter().all(|it| it.covers(&branch));
        is_eligible.then_some((tip, branch))
    });
    // The clone may lack a branch's tip. Such a branch comes last.
    let distance = |tip: &str| {
        let count = plan.git.line(&["rev-list", "--count", &format!("{tip}..{}", plan.commit)]);
        count.ok().and_then(|it| it.parse().ok()).unwrap_or(u64::MAX)
    };
    let mut branches: Vec<_> = branches.map(|(tip, branch)| (distance(tip), branch)).collect();
    branches.sort();
    for (_, branch) in branches {
        client.restart_deadline();
        let state = client.ask(async |left| client.nodes.resource(branch.id(), left).await);
        match state.await?.head {
            Some(head) if !head.is_empty() => {
                return Ok(Some(BaseBranch { reference: branch.reference, head: Bytes(head) }));
            }
            // The journal has no head for the nearest branch. Without checks no base is needed, because the verifiers
            // then compare with the default branch.
            _ if required.is_empty() => break,
            _ => {}
        }
    }
    Ok(None)
}

impl<'a> CheckCollector<'a> {
    pub(super) fn new(caller: &'a LandingCaller, plan: &'a LandingPlan<'a>) -> Self {
        let passed = PassedChecks { is_for_persons: !plan.waived.is_empty(), ..PassedChecks::default() };
        CheckCollector {
            caller,
            plan,
            open: Vec::new(),
            reported: BTreeMap::new(),
            shown: BTreeSet::new(),
            warned_of_no_runner: BTreeSet::new(),
            passed,
            scopes: Vec::new(),
        }
    }

    async fn fetch_jobs(&self, candidate: Digest) -> Result<v1::ChecksResponse, CallError> {
        let client = &self.caller.client;
        client.ask(async |left| client.nodes.checks(candidate, left).await).await
    }

    /// The failure for a check that no runner takes. A stop may be the cause, and then no restart helps.
    async fn no_runner(&self, check: &CheckRule) -> Failure {
        let present = self.caller.client.in_force().await;
        let stops = &present.as_ref().unwrap_or(&self.caller.rules).stops;
        let is_stopped =
            |runner: &&SubjectId| stops.iter().any(|stop| stop.scopes.contains(&RedScope::Subject((*runner).clone())));
        match check.runners.iter().find(is_stopped) {
            Some(runner) => stopped_runner(check, runner),
            None => absent_runner(check),
        }
    }

    /// Reports the checks of a queued landing. Returns a failure if a check has no runner.
    pub(super) async fn observe(&mut self, land: &LandPayload) -> Option<Failure> {
        let rules = &self.caller.rules;
        // A ref without checks needs no question to the nodes.
        rules.constitution.possible_checks_of(&land.resource).next()?;
        let listed = self.fetch_jobs(land.candidate_digest()).await.ok()?;
        let mut without_runner = None;
        for check in rules.constitution.possible_checks_of(&land.resource) {
            for job in listed.jobs.iter().filter(|it| it.name == check.name.as_str()) {
                match (job.state.as_str(), receipt_in(&job.receipt)) {
                    ("passed", Some(receipt)) => {
                        self.report_flaky(check, &listed);
                        self.report_passed(check, job, &listed, receipt);
                    }
                    ("waiting" | "running", _) => {
                        self.report_flaky(check, &listed);
                        if !job.has_runner && without_runner.is_none() {
                            without_runner = Some(self.no_runner(check).await);
                        }
                        self.report(check, job);
                    }
                    _ => {}
                }
            }
        }
        without_runner
    }

    /// The failure for a landing request that has ended because a check failed. `None` if the end has no receipt of a
    /// check.
    pub(super) async fn failure_in(&self, end: &EndedRequest) -> Option<Failure> {
        let bytes = end.receipt.as_ref()?.to_canonical();
        let receipt = receipt_in(&bytes)?;
        let listed = self.fetch_jobs(receipt.release_candidate_digest).await.unwrap_or_default();
        let runner = listed.results.iter().find(|it| it.receipt == bytes).map_or("a runner", |it| &it.runner);
        Some(self.check_failure(&receipt, &describe(&receipt, runner, &listed)).await)
    }

    /// Adds the checks that are not waived.
    fn add(&mut self, checks: impl Iterator<Item = &'a CheckRule>) {
        for check in checks.filter(|check| !self.plan.waived.contains(&check.name)) {
            let request = CheckRequest {
                land: self.plan.land.clone(),
                base: self.passed.base.clone(),
                definition_digest: check.digest(),
                pull_request: self.plan.pull_request.clone(),
            };
            self.open.push((check, request));
        }
    }

    /// Requests the open checks, and polls until all have passed. `--wait` is measured from `started`.
    async fn run(&mut self, started: Monotonic) -> Result<(), Failure> {
        for (_, request) in &self.open {
            self.request(request).await?;
        }
        let mut runner_seen_at = Monotonic::now();
        let candidate = self.plan.land.candidate_digest();
        while let Some((check, _)) = self.open.first().cloned() {
            self.caller.client.restart_deadline();
            let listed = self.fetch_jobs(candidate).await;
            // If no node answers, wait as for a missing runner.
            let without_runner = match &listed {
                Ok(listed) => self.advance(listed).await?,
                Err(_) => Some(check),
            };
            if self.open.is_empty() {
                break;
            }
            match without_runner {
                None => runner_seen_at = Monotonic::now(),
                Some(check) if runner_seen_at.elapsed() >= self.plan.wait.unwrap_or(OUTAGE_WAIT) => {
                    // If no node answers, report that outage, and not a missing runner.
                    listed?;
                    return Err(self.no_runner(check).await);
                }
                Some(_) => {}
            }
            if self.plan.wait.is_some_and(|it| started.elapsed() >= it) && without_runner.is_none() {
                let text = format!("unavailable: check {} has not ended within --wait", check.name);
                return Err(Failure::new(ExitCode::Unavailable, text).hint("the check goes on: run this command again"));
            }
            world::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn request(&self, check: &CheckRequest) -> Result<(), Failure> {
        let request = RequestIdentity::unrepeatable();
        let command = |stamp: &_| self.caller.signer.request_check(stamp, &request, check);
        let submitted = self.caller.client.submit_stamped(&self.caller.signer, &request, COMMAND_TTL_MS, command);
        submitted.await?.accepted().map(drop).map_err(refused_request)
    }

    /// Processes the nodes' list of jobs, and removes the passed checks from `open`. Fails if a check has failed.
    /// Returns the first open check that has no runner, if there is one.
    async fn advance(&mut self, listed: &v1::ChecksResponse) -> Result<Option<&'a CheckRule>, Failure> {
        let mut without_runner = None;
        for (check, request) in std::mem::take(&mut self.open) {
            let job = listed.jobs.iter().find(|it| it.id == request.job_id().0);
            let Some(job) = job.filter(|it| it.state != "void") else {
                // The job is gone or void, so request it again. If the journal refuses that, its refusal says why.
                self.request(&request).await?;
                self.open.push((check, request));
                continue;
            };
            if let Ok(stop) = job.stopped_by.parse() {
                return Err(refused_request(stop));
            }
            let Some(receipt) = receipt_in(&job.receipt) else {
                if !job.has_runner && without_runner.is_none() {
                    without_runner = Some(check);
                }
                self.report(check, job);
                self.open.push((check, request));
                continue;
            };
            if receipt.is_flaky() && check.options.tries.is_none() && tries_of(&check.name, listed).count() == 1 {
                // The journal allows one more try, as it does in the queue.
                self.report_flaky(check, listed);
                self.request(&request).await?;
                self.open.push((check, request));
                continue;
            }
            if job.state != "passed" {
                return Err(self.check_failure(&receipt, &describe(&receipt, &job.runner, listed)).await);
            }
            self.report_passed(check, job, listed, receipt);
            self.passed.evidence.push(EvidenceFile::of_runner(job.receipt.clone()));
        }
        Ok(without_runner)
    }

    /// Tells the user once that a check runs again, if only flaky tests have failed in its first try.
    fn report_flaky(&mut self, check: &CheckRule, listed: &v1::ChecksResponse) {
        let Some(first) = tries_of(&check.name, listed).next().filter(GateReceipt::is_flaky) else { return };
        if self.shown.insert(first.to_canonical()) {
            let names = first.plain_findings().find_map(|it| it.strip_prefix(FLAKY)).unwrap_or_default();
            let text = crate::escape::line(&format!("has failed only in flaky tests, so it runs again: {names}"));
            self.caller.client.report(Progress::Check { name: check.name.clone(), state: text });
        }
    }

    /// Reports a passed job to the user, and records its receipt. Does so only once for each job.
    fn report_passed(
        &mut self,
        check: &CheckRule,
        job: &v1::CheckJob,
        listed: &v1::ChecksResponse,
        receipt: GateReceipt,
    ) {
        if self.shown.insert(job.id.clone()) {
            let result = format!("passed {}", describe(&receipt, &job.runner, listed));
            self.caller
                .client
                .report(Progress::Check { name: check.name.clone(), state: crate::escape::line(&result) });
            self.record_receipt(check, receipt);
        }
    }

    /// Records what a passed receipt says about the landing.
    fn record_receipt(&mut self, check: &CheckRule, receipt: GateReceipt) {
        for reason in reasons_for_persons(&receipt) {
            self.passed.is_for_persons = true;
            let text = crate::escape::line(&format!("persons decide: {reason}"));
            self.caller.client.report(Progress::Check { name: check.name.clone(), state: text });
        }
        if let Some(details) = receipt.check {
            self.scopes.extend(details.blocks);
        }
    }

    /// Reports the state of a check when it changes, and now and then while it lasts. Warns once if it has no runner.
    fn report(&mut self, check: &CheckRule, job: &v1::CheckJob) {
        let setup = check.terms.setup.as_ref().filter(|_| job.is_in_setup);
        let state = match (job.runner.as_str(), setup) {
            ("", _) => "waiting for a runner".to_owned(),
            (runner, Some(setup)) => crate::escape::line(&format!("running the setup on {runner}: {setup}")),
            (runner, None) => {
                let what = check.terms.ci.as_ref().map_or(check.command.to_string(), ToString::to_string);
                format!("running on {}: {what}", crate::escape::line(runner))
            }
        };
        let last = self.reported.get(&check.name);
        let has_waited = last.is_some_and(|last| last.at.elapsed() >= NO_RUNNER_NOTICE_DELAY);
        if !job.has_runner && has_waited && self.warned_of_no_runner.insert(check.name.clone()) {
            let text = format!("waiting for a runner: none asks for the check {}; see redlatch status", check.name);
            self.caller.client.reporter().notice(text);
        }
        if last.is_none_or(|last| last.text != state || last.at.elapsed() >= REPORT_INTERVAL) {
            let long_ms = job.running_ms.filter(|ms| Duration::from_millis(*ms) >= REPORT_INTERVAL / 2);
            let time = long_ms.map(|ms| format!(" (for {}; see redlatch check log)", running_time(ms)));
            let text = format!("{state}{}", time.unwrap_or_default());
            self.caller.client.report(Progress::Check { name: check.name.clone(), state: text });
            self.reported.insert(check.name.clone(), ReportedState { text: state, at: Monotonic::now() });
        }
    }

    /// The failure for a check that has not passed, with the end of its log and advice. `result` is from `describe`.
    async fn check_failure(&self, receipt: &GateReceipt, result: &str) -> Failure {
        let found = &receipt.verdict_and_findings;
        let log = &found.log_digest;
        let (end, cause) = match read_log(&self.plan.git, self.plan.remote, log).await {
            Ok(bytes) => (log_end(&bytes), likely_cause(&bytes)),
            Err(failure) => (format!("\n{}", failure.text), None),
        };
        if setup_outage(receipt).is_some() {
            let text = format!("unavailable: check {} could not start {result}{end}", receipt.gate_id);
            let cause = cause.map(|it| format!("likely {it}; ")).unwrap_or_default();
            return Failure::new(ExitCode::Unavailable, text).hint(format!(
                "{cause}run redlatch land again when the setup works; the whole log: redlatch check log {log}"
            ));
        }
        let advice = match (has_finding(receipt, BASE_FAILS), cause) {
            (false, _) if receipt.is_flaky() => "only flaky tests have failed, so run redlatch land again".to_owned(),
            (false, _) => "repair it, commit, and run redlatch land again".to_owned(),
            (true, None) => {
                "the check fails without your change too, so the environment or the branch is at fault".to_owned()
            }
            (true, Some(cause)) => format!("the check fails without your change too; likely {cause}"),
        };
        check_failed(&receipt.gate_id, &format!("{result}{end}")).hint(match found.verdict {
            GateVerdict::NothingChecked => {
                "a command that prints nothing has checked nothing: make it print what it checks".to_owned()
            }
            GateVerdict::NotRun if has_finding(receipt, ENDED_EARLY) => format!(
                "repair a test that hangs, or else let persons decide: redlatch land --waive {}; the whole log: redlatch check log {log}",
                receipt.gate_id
            ),
            GateVerdict::NotRun => format!(
                "the runner is at fault, so let persons decide: redlatch land --waive {}; the whole log: redlatch check log {log}",
                receipt.gate_id
            ),
            _ => format!("{advice}{}; the whole log: redlatch check log {log}", later_pass_hint(receipt)),
        })
    }
}

/// The receipts of a check's tries, oldest first.
fn tries_of(check: &Name, listed: &v1::ChecksResponse) -> impl Iterator<Item = GateReceipt> {
    listed.results.iter().filter_map(|it| receipt_in(&it.receipt)).filter(move |it| it.gate_id == *check)
}

/// Where a check has run, how long it took, and what its runner has found.
fn describe(receipt: &GateReceipt, runner: &str, listed: &v1::ChecksResponse) -> String {
    let tries = tries_of(&receipt.gate_id, listed).count();
    let found = &receipt.verdict_and_findings;
    let seconds = found.ended_at_clock.saturating_sub(found.started_at_clock).div_ceil(1_000);
    let again = if tries > 1 { format!(", try {tries} of this commit") } else { String::new() };
    let sentences = Vec::from_iter(receipt.plain_findings());
    format!("on {runner} after {seconds} s{again}: {}", sentences.join("; "))
}

/// The refusal for a failed check. The journal uses the code `CheckMissing` for both a missing and a failed check.
/// Programs get that code, but the text leaves it out, because it would mislead a reader.
fn check_failed(name: &Name, details: &str) -> Failure {
    let text = format!("refused: check {name} has failed {details}");
    Failure::of_refusal(Refusal::CheckMissing, text).caused_by(FailureCause::CheckFailed)
}

fn stopped_runner(check: &CheckRule, runner: &SubjectId) -> Failure {
    let text = format!("unavailable: a stop covers {runner}, and no other runner takes the check {}", check.name);
    Failure::new(ExitCode::Unavailable, text)
        .hint("redlatch red show says why; run this command again after persons have ended the stop")
}

fn absent_runner(check: &CheckRule) -> Failure {
    let names: Vec<String> = check.runners.iter().map(ToString::to_string).collect();
    let text = format!("unavailable: no runner takes the check {}", check.name);
    Failure::new(ExitCode::Unavailable, text).hint(format!(
        "wait until redlatch dev says `ready`, or start redlatch-runner as {}, or read its log, and run this command \
         again; or let persons decide without the check: redlatch land --waive {}",
        names.join(" or "),
        check.name
    ))
}

fn refused_request(refusal: Refusal) -> Failure {
    match refusal {
        Refusal::StaleHead => RefusalCause::new(refusal, FailureCause::BranchMoved).failure(),
        Refusal::RedLatched | Refusal::Frozen => RefusalCause::of_refusal(refusal).failure(),
        Refusal::StaleScope => RefusalCause::over(Refusal::EpochFenced, "persons have changed the checks").failure(),
        Refusal::LimitExceeded => refused(refusal).hint(format!(
            "{CHECKS_OPEN_PER_SUBJECT_MAX} checks of this subject wait for a runner: run this command again when one has ended"
        )),
        _ => refused(refusal),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::answer::FailureAnswer;

    #[test]
    fn a_failed_check_is_check_missing_only_in_the_json_code() {
        let failure = check_failed(&"test".parse().expect("a name"), "on runner after 2 s");
        assert_eq!(failure.to_string(), "error: refused: check test has failed on runner after 2 s");
        assert_eq!(failure.cause, Some(FailureCause::CheckFailed));
        let error = FailureAnswer::from(&failure).error;
        assert_eq!((error.code.as_str(), error.exit_code), ("check_missing", 3));
    }
}
