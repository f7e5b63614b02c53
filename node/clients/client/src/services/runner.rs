//! The calls of a runner service: run a named check and report it, and fill a cache from a landed commit.
//!
//! The runner verifies the journal's receipt for each request before it runs a command. If that command must not start,
//! the job gets a failed result, not an error.
//!
//! `judge` finds out whether persons must decide about a commit although it has passed. Three modules have a runner's
//! other work: `measure` counts cases, `release` checks a release candidate, and `review` fetches what a reviewer
//! judges outside a run. `dry_run` takes the steps of a job without an organism.

mod base;
mod candidate;
mod coverage;
mod dry_run;
mod early_fetch;
mod expected;
mod history;
mod judge;
mod measure;
mod not_run;
mod old_tests;
mod release;
mod reports;
mod review;
mod scripts;

use std::sync::Arc;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::build_id::build_id;
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_gate::push::LOG_BYTES_MAX;
use redlatch_link::rebuild::{BuildError, Rebuild};
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::limits::COVERAGE_LEVEL;
use redlatch_types::reach::Reach;
use redlatch_types::records::{
    BlockScope, CheckAssignment, CheckReport, CheckRequest, EvidenceAct, GateReceipt, GateVerdict, GitRef,
    RefProtection, TestProtection, Text,
};
use redlatch_types::{Bytes, Canonical, Digest, EventId, PublicKey, Refusal};

pub use base::RecentResults;
pub use candidate::LocalCandidate;
pub use dry_run::{DryRun, DryRunEnd};
pub use early_fetch::fetch_history;
pub use measure::Measurer;
pub use redlatch_journal::evidence::EvidenceJob;
pub use release::ProvenRelease;
pub use review::{ProvenLanding, ReviewMaterial};

use crate::checkout::source;
use crate::checks::cause::{ENDED_EARLY, has_finding, setup_outage};
use crate::client::Client;
use crate::failure::{Culprit, Failure, refused};
use crate::services::attest::isolated::{CheckRun, SetupCacheScope, Workspace};
use crate::services::attest::setup::SETUP_FAILED;
use crate::services::attest::{Attest, CacheUse, CiReader, Sandbox, ci};
use crate::services::duty::through_outage;

/// Most attempts to deliver a result while the git gate or the nodes are down.
const DELIVERIES_MAX: usize = 12;
/// Pause between two deliveries.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Most attempts to run a check whose setup has an outage.
const SETUP_TRIES_MAX: u32 = 3;
/// Pause between two of these tries.
const SETUP_PAUSE: Duration = Duration::from_secs(10);

/// A request for a named check, proven by a receipt of the journal.
#[derive(Clone, Debug)]
pub struct ProvenJob {
    /// The request, and the definition of the check.
    pub job: CheckAssignment,
    request_id: EventId,
    /// Path or URL of the repository.
    address: String,
    /// Says which tags the checkout gets.
    protection: RefProtection,
    /// The keys of the check's runners. A test report for the base is accepted if one of these keys has signed it.
    runner_keys: Vec<PublicKey>,
    /// The feature level of the journal when the job was read.
    feature_level: u64,
    /// The commit from which the runner has last filled the [cache](ProvenJob::cache_key) of this job.
    pub cached_commit: Option<Bytes>,
    /// What the runner knows from its earlier jobs.
    pub recent: RecentResults,
    /// Reads the CI of the repository's forge, if the runner's operator has configured that.
    pub ci: Option<Arc<dyn CiReader>>,
}

/// All that a job has found out about its commit.
struct JobFindings {
    run: CheckRun,
    objections: judge::LandingObjections,
    blocks: Vec<BlockScope>,
    /// The paths in which the commit differs from its base.
    paths: Vec<String>,
}

/// An unsigned receipt, and the logs that it names.
struct ReceiptWithLogs {
    receipt: GateReceipt,
    logs: Vec<Vec<u8>>,
}

impl ProvenJob {
    fn attest(&self, commit: &str) -> Attest {
        let check = &self.job.check;
        Attest::of(
            check.name.clone(),
            &check.repository,
            &self.address,
            commit,
            &check.command,
            check.time_limit_seconds,
        )
    }

    /// Fetches a commit into a new clone. `protected_tip` is the landed tip of the base's branch. Only that commit
    /// may fill the cache of the check's setup.
    fn workspace<'a>(
        &self,
        sandbox: &'a dyn Sandbox,
        attest: &'a Attest,
        protected_tip: Option<Bytes>,
    ) -> Result<Workspace<'a>, Failure> {
        let mut workspace = Workspace::for_check(&self.job.check, sandbox, attest)?;
        workspace.ci = self.ci.clone();
        let owner = Digest::of(&(self.job.check.digest(), self.base_branch()).to_canonical());
        workspace.protection = Some(self.protection.clone());
        // A job of the queue may be built on a commit that does not contain the protected tip. The clone then lacks
        // it.
        let is_fetched = |tip: &Bytes| {
            self.job.requested.is_none() || workspace.git().run(&["cat-file", "-e", &hex::encode(&tip.0)]).is_ok()
        };
        workspace.setup_cache = protected_tip.filter(is_fetched).map(|tip| SetupCacheScope { owner, tip });
        Ok(workspace)
    }

    /// The job's branch. For a new branch, the existing branch from which it starts.
    fn base_branch(&self) -> GitRef {
        let CheckRequest { land, base, .. } = &self.job.request;
        let forked_from = base.as_ref().map(|it| &it.reference);
        GitRef { reference: forked_from.unwrap_or(&land.resource.reference).clone(), ..land.resource.clone() }
    }

    /// If a git gate has built the commit, builds it again from the landing request, and compares the two. Returns an
    /// obstacle if the job's commit is not what the request gives, and otherwise `None`.
    async fn check_build(&self, workspace: &Workspace<'_>) -> Result<Option<Failure>, Failure> {
        let land = &self.job.request.land;
        let git = workspace.git();
        let Some(request) = &self.job.requested else {
            return Ok(None);
        };
        if request.head != land.new {
            workspace.fetch_also(&hex::encode(&request.head.0))?;
        }
        match Rebuild::new(git, request, &land.old).check(&land.new).await {
            Err(fault @ BuildError::Git(_)) => Err(Failure::new(ExitCode::Error, fault.to_string())),
            checked => Ok(checked.err().map(|it| Failure::usage(it.to_string()))),
        }
    }

    /// Returns the reason why the forge's CI must not start, or `None` if it may. The CI has access to secrets, so it
    /// may run only if the commit's defining files are the same as on the branch.
    ///
    /// # Errors
    /// [`Failure`] if the commit inherits changed defining files from a base that has not landed. The job can run after
    /// that base has landed.
    async fn ci_obstacle(&self, workspace: &Workspace<'_>, changed: &[String]) -> Result<Option<Failure>, Failure> {
        let check = &self.job.check;
        let redefines = |paths: &[String]| check.first_defining(paths.iter().map(String::as_str)).is_some();
        if self.ci.is_none() {
            let text =
                format!("the runner cannot read the forge's CI: add [ci.{}] to its configuration", check.repository);
            return Ok(Some(Failure::usage(text)));
        }
        if self.protection.covers(ci::BRANCHES) {
            return Ok(Some(Failure::usage(format!(
                "the forge's CI cannot start, because {} is protected",
                ci::BRANCHES
            ))));
        }
        if redefines(changed) {
            let text =
                format!("a runner starts no CI with a changed definition: use redlatch land --waive {}", check.name);
            return Ok(Some(Failure::usage(text)));
        }
        let tip = self.tip_of(&self.base_branch())?.and_then(|it| hex::decode(it).ok()).unwrap_or_default();
        if redefines(&workspace.paths_against(&Bytes(tip)).await?) {
            Err(Failure::new(ExitCode::Unavailable, "the base changes the CI's definition, and has not landed"))
        } else {
            Ok(None)
        }
    }

    /// Runs the check's command on the commit. If that fails, also runs it on the base. Tries again only after an
    /// outage of the setup, in which case the command itself has not run.
    async fn run_command(
        &self,
        workspace: &Workspace<'_>,
        obstacle: Option<Failure>,
        cache: CacheUse,
    ) -> Result<CheckRun, Failure> {
        // The journal allows a job only a small multiple of the check's time limit. So start no new try after one time
        // limit has passed, as it has if the setup hangs.
        let until = Monotonic::now().plus(Duration::from_secs(self.job.check.time_limit_seconds));
        let mut tries = 1;
        loop {
            let mut run = workspace.run_on(workspace.commit(), None, obstacle.clone(), cache).await?;
            self.compare_with_base(workspace, cache, &mut run).await?;
            if tries == SETUP_TRIES_MAX || Monotonic::now() > until || setup_outage(&run.receipt).is_none() {
                return Ok(run);
            }
            tries += 1;
            world::sleep(SETUP_PAUSE).await;
        }
    }

    /// Runs the check, and judges the commit.
    async fn examine(&self, workspace: &mut Workspace<'_>) -> Result<JobFindings, Failure> {
        let CheckAssignment { request, check, blocks, .. } = &self.job;
        let compared = async {
            let paths = workspace.paths_against(request.base_commit()).await?;
            Ok::<_, Failure>((workspace.resolve(blocks, &paths).await?, paths))
        };
        let (blocks, paths, obstacle) = match compared.await {
            Ok((scopes, paths)) => (scopes, paths, self.check_build(workspace).await?),
            Err(failure) if failure.culprit() == Culprit::Machine => return Err(failure),
            Err(failure) => (blocks.iter().map(|it| it.scope_in(&[])).collect(), Vec::new(), Some(failure)),
        };
        workspace.is_watched = scripts::watched_files(check, &paths);
        let is_by_ci = check.terms.ci.is_some();
        let obstacle = match obstacle {
            None if is_by_ci => self.ci_obstacle(workspace, &paths).await?,
            other => other,
        };
        let cache = if workspace.may_reuse(self.cached_commit.as_ref(), request.base_commit()) {
            CacheUse::Copy(self.cache_key())
        } else {
            CacheUse::None
        };
        let run = if is_by_ci {
            workspace.run_on(workspace.commit(), None, obstacle, cache).await?
        } else {
            self.run_command(workspace, obstacle, cache).await?
        };
        let objections = Box::pin(self.judge(workspace, &run, &paths, cache)).await?;
        Ok(JobFindings { run, objections, blocks, paths })
    }

    /// Runs the check, and builds its receipt.
    async fn run(&self, workspace: &mut Workspace<'_>) -> Result<ReceiptWithLogs, Failure> {
        let JobFindings { run, objections, blocks, .. } = self.examine(workspace).await?;
        let test_list = self.keep_report(&run);
        let is_flaky = self.has_only_flaky_failures(&run);
        let mut receipt = run.receipt;
        receipt.check = Some(self.check_report(blocks, workspace));
        receipt.artifact_digests.extend(test_list.as_deref().map(Digest::of));
        if not_run::is_ended_early(&self.job.check, &receipt) {
            receipt.verdict_and_findings.verdict = GateVerdict::NotRun;
            receipt.verdict_and_findings.findings.push(Text::lossy(ENDED_EARLY));
        } else if self.is_try(&receipt) {
            // The journal counts the tries for each tree, so the receipt names the tree. There is no tree only if the
            // repository lacks the commit.
            match base::tree_of(workspace.git(), &self.job.request.land.new) {
                Ok(tree) => receipt.evidence_refs.push(Digest::of(tree.as_bytes())),
                Err(error) if receipt.environment_digest != Digest::ZERO => return Err(error.into()),
                lacking @ Err(_) => lacking.ignore("the receipt already says that the repository lacks the commit"),
            }
        }
        let mut logs = objections.add_to(&mut receipt, self.feature_level);
        if let Some(notes) = receipt.check.as_mut().and_then(|it| it.notes.as_mut()) {
            notes.is_flaky = is_flaky;
        }
        logs.push(run.log);
        logs.extend(test_list.filter(|list| (1..=LOG_BYTES_MAX).contains(&(list.len() as u64))));
        Ok(ReceiptWithLogs { receipt, logs })
    }

    /// Whether a run uses up a try. An outage never does. Unless persons have set the number of tries, only a run whose
    /// command has started does.
    fn is_try(&self, receipt: &GateReceipt) -> bool {
        let has_started = receipt.environment_digest != Digest::ZERO && !has_finding(receipt, SETUP_FAILED);
        match self.job.check.options.tries {
            Some(_) => setup_outage(receipt).is_none(),
            None => self.feature_level >= COVERAGE_LEVEL && has_started,
        }
    }

    /// The part of a receipt that ties it to this job. `LandingObjections::add_to` completes it.
    fn check_report(&self, blocks: Vec<BlockScope>, workspace: &Workspace<'_>) -> CheckReport {
        CheckReport {
            definition_digest: self.job.check.digest(),
            notes: None,
            base_commit: self.job.request.base_commit().clone(),
            is_redefined: true,
            request_id: self.request_id,
            blocks,
            traffic: Some(workspace.all_hosts.traffic()).filter(|it| !it.is_empty()).map(Box::new),
            old_tests: None,
        }
    }

    /// Keeps the report of a passed run, because its commit may become a base. Returns the list of its tests.
    fn keep_report(&self, run: &CheckRun) -> Option<Vec<u8>> {
        let check = &self.job.check;
        let is_wanted = run.has_passed() && check.options.protection == TestProtection::Report;
        let report = run.observations.report.as_ref().ok().filter(|_| is_wanted)?;
        self.recent.reports.insert(check, &self.job.request.land.new, report.clone());
        Some(report.to_list().into_bytes())
    }

    /// The key of the cache for the job's check on the job's branch. Each branch has its own cache, so that a branch
    /// with fewer checks cannot put files into the cache of a stricter branch.
    pub fn cache_key(&self) -> Digest {
        Digest::of(&(self.job.check.digest(), self.job.request.land.resource.clone()).to_canonical())
    }

    /// The tip that the job's branch had at the request.
    pub fn base_commit(&self) -> String {
        hex::encode(&self.job.request.land.old.0)
    }

    /// The present tip of the job's branch in the repository. [`Client::landed_tip`] says whether it has landed.
    ///
    /// # Errors
    /// [`Failure`] if the repository does not answer.
    pub fn landed_commit(&self) -> Result<Option<String>, Failure> {
        self.tip_of(&self.job.request.land.resource)
    }

    fn tip_of(&self, branch: &GitRef) -> Result<Option<String>, Failure> {
        let reference = branch.reference.to_string();
        let listed = source::refs(&self.address, std::slice::from_ref(&reference))?;
        Ok(listed.into_iter().find(|(name, _)| *name == reference).map(|(_, id)| id))
    }

    /// Runs the check on a landed commit, to fill the cache. Later checks begin with the files that this run leaves in
    /// its home folder.
    ///
    /// # Errors
    /// [`Failure`] if the repository does not answer, or if the sandbox does not work.
    pub async fn fill_cache(&self, landed: &str, sandbox: &dyn Sandbox) -> Result<GateVerdict, Failure> {
        let attest = self.attest(landed);
        let tip = Bytes(hex::decode(landed).unwrap_or_default());
        let workspace = self.workspace(sandbox, &attest, Some(tip.clone()))?;
        let cache = if workspace.may_reuse(self.cached_commit.as_ref(), &tip) {
            CacheUse::Fill(self.cache_key())
        } else {
            CacheUse::Replace(self.cache_key())
        };
        self.remember_landing(workspace.git(), &tip);
        let run = workspace.run_other(workspace.commit(), cache).await?;
        self.remember_run(workspace.git(), &tip, &run);
        Ok(run.receipt.verdict_and_findings.verdict)
    }
}

impl Client {
    /// Checks that this service may begin a job: the proven boot policy accepts its build, and the organism is not
    /// held. Work that serves a stop must not call this, because nothing may prevent a stop.
    pub async fn check_may_work(&self) -> Result<(), Failure> {
        let client = self.for_call().await?;
        if client.rosters().refuses_service(build_id) {
            return Err(Failure::new(ExitCode::Refused, "the boot policy refuses the build of this service")
                .hint("install a listed build, or list this one: redlatch propose builds --service"));
        }
        client.in_force().await?.check_not_held()
    }

    /// Records the result of a job in the journal, and retries during an outage. Also succeeds if the journal has a
    /// result already.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses the act, or after a long outage.
    pub async fn deliver_evidence(&self, act: &EvidenceAct) -> Result<(), Failure> {
        match through_outage(move || async move { self.for_call().await?.record_evidence(act).await }).await {
            Err(failure) if failure.refusal == Some(Refusal::AlreadySpent) => Ok(()),
            result => result,
        }
    }

    /// Reads the request under an index key that the leader has named, and verifies its receipt. So one node alone
    /// cannot make a runner run a command.
    ///
    /// # Errors
    /// [`Failure`] if no receipt proves the request, or if this runner does not know where its repository is.
    pub async fn proven_job(&self, key: Vec<u8>) -> Result<ProvenJob, Failure> {
        let client = self.for_call().await?;
        let (event, _) = client.proven_event(At::IndexKey(key)).await?;
        let Event::CheckRequested { job, origination: origin } = event else {
            return Err(Failure::new(ExitCode::Error, format!("unexpected leaf from a node: {}", event.word())));
        };
        let name = job.check.repository.as_str();
        let address = self.config().address_of(name).or(job.url.as_ref().map(Text::as_str));
        let address = address.ok_or_else(|| {
            Failure::usage(format!("this runner does not know where the repository {name} is"))
                .hint(format!("set `repositories.{name}` to its path or URL"))
        })?;
        let rules = client.in_force().await?;
        let runners = rules.subjects.iter().filter(|subject| job.check.runners.contains(&subject.subject_id));
        Ok(ProvenJob {
            address: address.to_owned(),
            protection: rules.constitution.protection_of(&job.check.repository),
            runner_keys: runners.filter(|it| it.revoked_at.is_none()).map(|it| it.public_key).collect(),
            feature_level: rules.feature_level,
            job: *job,
            request_id: origin.event_id,
            cached_commit: None,
            recent: RecentResults::default(),
            ci: None,
        })
    }

    /// The new tip of a job's protected branch, if the branch has moved since the request. `None` if it has not moved,
    /// or if the journal and the repository disagree about the tip. Also `None` during a stop, in which no check may
    /// start.
    ///
    /// # Errors
    /// [`Failure`] if the branch is not protected, or if the repository or the nodes do not answer.
    pub async fn landed_tip(&self, proven: &ProvenJob) -> Result<Option<Bytes>, Failure> {
        let request = &proven.job.request;
        let client = self.for_call().await?;
        let branch = &request.land.resource;
        if self.is_check_stopped(proven).await? {
            return Ok(None);
        }
        let tip = client.protected_head(branch).await?;
        let Some(tip) = tip.filter(|it| *it != request.land.old) else {
            return Ok(None);
        };
        Ok((proven.landed_commit()? == Some(hex::encode(&tip.0))).then_some(tip))
    }

    /// Whether a stop covers this runner, or the job's repository.
    ///
    /// # Errors
    /// [`Failure`] if the nodes do not answer.
    pub async fn is_check_stopped(&self, proven: &ProvenJob) -> Result<bool, Failure> {
        let client = self.for_call().await?;
        let repository = &proven.job.check.repository;
        let (signer, rules) = client.signer().await?;
        let reach = Reach::of_landing_work(std::slice::from_ref(repository), &signer.subject.subject_id);
        Ok(rules.stops.iter().any(|it| reach.meets(&it.scopes)))
    }

    /// The journal's tip of the protected branch on which a job is based. `None` if it is unknown.
    async fn journal_tip(&self, proven: &ProvenJob) -> Option<Bytes> {
        self.for_call().await.ok()?.protected_head(&proven.base_branch()).await.ok()?
    }

    /// Fetches the commit of a job, and learns what the journal knows about its base.
    async fn job_workspace<'a>(
        &self,
        proven: &ProvenJob,
        sandbox: &'a dyn Sandbox,
        attest: &'a Attest,
    ) -> Result<Workspace<'a>, Failure> {
        let CheckAssignment { request, check, requested, .. } = &proven.job;
        let base = request.base_commit();
        let tip = self.journal_tip(proven).await;
        // The tip may fill the cache of the setup. For a job outside the queue, it must also be the job's base. A job
        // of the queue gets the tip even if its own base has not landed.
        let may_fill = |tip: &Bytes| check.terms.setup.is_some() && (tip == base || requested.is_some());
        let mut workspace = proven.workspace(sandbox, attest, tip.clone().filter(may_fill))?;
        workspace.test_protection = check.options.protection;
        if let Some(tip) = &tip {
            proven.remember_landing(workspace.git(), tip);
        }
        if workspace.test_protection == TestProtection::Report
            && proven.recent.reports.get(check, base).is_none()
            && let Some(report) = self.signed_report(proven, workspace.git()).await
        {
            proven.recent.reports.insert(check, base, report);
        }
        Ok(workspace)
    }

    /// Runs a named check, pushes its log and its receipt, and reports the result, whether it has passed or not.
    ///
    /// # Errors
    /// [`Failure`] if no result could be recorded in the journal.
    pub async fn run_check(&self, proven: &ProvenJob, sandbox: &dyn Sandbox) -> Result<GateVerdict, Failure> {
        let full_limit = proven.attest(&hex::encode(&proven.job.request.land.new.0));
        let usual_limit = Attest { time_limit: proven.seconds_allowed(), ..full_limit.clone() };
        let of_base = proven.attest(&hex::encode(&proven.job.request.base_commit().0));
        let finished = async {
            let mut attest = &usual_limit;
            loop {
                let mut workspace = self.job_workspace(proven, sandbox, attest).await?;
                let ReceiptWithLogs { receipt, logs } = proven.run(&mut workspace).await?;
                let is_ended_early = receipt.verdict_and_findings.verdict == GateVerdict::NotRun;
                // A setup has no usual time, because it rarely runs. And the usual time may have grown since the start.
                if is_ended_early
                    && (has_finding(&receipt, SETUP_FAILED) || proven.seconds_allowed() > usual_limit.time_limit)
                {
                    attest = &full_limit;
                } else if is_ended_early && !proven.has_sound_base(self.journal_tip(proven).await.as_ref()) {
                    let text = "the check takes far longer than usual, but its base has neither passed nor landed";
                    return Err(Failure::new(ExitCode::Unavailable, text));
                } else {
                    return Ok((workspace, receipt, logs));
                }
            }
        };
        let (workspace, receipt, logs) = match Box::pin(finished).await {
            Ok(finished) => finished,
            Err(failure) => {
                let not_run = Box::pin(proven.give_up(failure, sandbox, &of_base)).await?;
                (not_run.workspace, not_run.receipt, vec![not_run.log])
            }
        };
        let verdict = receipt.verdict_and_findings.verdict;
        let deliver = async || {
            let client = self.for_call().await?;
            let (signer, _) = client.signer().await?;
            let scope = *client.signed_status().await?.scope();
            let envelope = signer.sign(scope, &receipt);
            let passed = (verdict == GateVerdict::Passed).then_some(&envelope);
            workspace.push_all(&Vec::from_iter(logs.iter().map(Vec::as_slice)), passed, signer.in_scope(scope))?;
            match client.submit(&RawCommand::ReportCheck(envelope)).await?.accepted() {
                // Another runner was faster.
                Ok(_) | Err(Refusal::AlreadySpent) => Ok(verdict),
                Err(refusal) => Err(refused(refusal)),
            }
        };
        for _ in 1..DELIVERIES_MAX {
            match deliver().await {
                Err(Failure { code: ExitCode::Unavailable | ExitCode::Indeterminate, .. }) => {
                    world::sleep(RETRY_PAUSE).await
                }
                result => return result,
            }
        }
        deliver().await
    }
}
