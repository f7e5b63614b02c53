//! `redlatch chaos --sweep`: lets each git call and each kind of file operation fail in turn.
//!
//! ```text
//!   each job once, undisturbed ─▶ its calls and files ─▶ cases ─▶ job + trouble ─▶ answers, plain git ─▶ faults
//! ```
//!
//! Each case runs one ordinary job, such as a landing, with one trouble of the machine. The cases come from what the
//! build under test does, so no list here names its calls or files.
//!
//! Each case checks these promises:
//!
//! 1. Nothing is lost or done twice.
//! 2. No good change is refused, and no try or approval is used up.
//! 3. `status` names a trouble that holds the job up.
//! 4. The job ends after the trouble, and `status` is green again.

mod cases;
mod disks;
mod git_calls;
mod jobs;
mod system_calls;

use std::path::PathBuf;
use std::time::Duration;

use redlatch_admin::dev;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::answer::ChaosSweep;
use redlatch_terminal::output;
use redlatch_types::Digest;

use super::workspace::gitea::{Gitea, GiteaOptions};
use super::workspace::{POLL_INTERVAL, TeamWorkspace};
use super::{summary, system};
use cases::{MachineTrouble, SweepCase, SweepJob};
use disks::Disks;
use git_calls::GitCalls;
use jobs::JobDriver;

/// A lasting trouble stays at least this long, so that retries can run out.
const LASTS_MIN: Duration = Duration::from_secs(15);
/// How long a trouble may hold up a job before `status` must name it, and how long `status` may name it afterwards.
const STATUS_TIMEOUT: Duration = Duration::from_secs(150);
const STATUS_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct CaseSelection<'a> {
    pub(super) seed: Option<u64>,
    /// `None` for all.
    pub(super) cases: Option<usize>,
    /// If there are any, a case's name must contain one.
    pub(super) name_parts: &'a [String],
}

struct Sweep {
    workspace: TeamWorkspace,
    git_calls: GitCalls,
    disks: Disks,
    /// The number of jobs so far, which names the file of the next change.
    number: u64,
    answer: ChaosSweep,
}

/// Plays the sweep. It must run in a mount namespace of its own.
pub(super) async fn play(
    selection: &CaseSelection<'_>,
    tool: Option<PathBuf>,
    gitea: &GiteaOptions,
) -> Result<ChaosSweep, Failure> {
    let seed = selection.seed.unwrap_or_else(world::now_unix_ms);
    let tool = tool.map_or_else(|| system::sibling("redlatch"), Ok)?;
    let workspace = TeamWorkspace::open(tool, Gitea::of(gitea)?).await?;
    let answer = ChaosSweep {
        verdict: summary::HELD.to_owned(),
        seed: seed.into(),
        known: 0.into(),
        cases: 0.into(),
        missed: 0.into(),
        faults: Vec::new(),
        folder: None,
    };
    let mut sweep =
        Sweep { git_calls: GitCalls::of(&workspace), disks: Disks::of(&workspace), workspace, number: 0, answer };
    let ended = tokio::select! {
        biased;
        () = dev::stopped() => Err(system::failed("the sweep was interrupted")),
        ended = Box::pin(sweep.run(selection, seed)) => ended,
    };
    let Sweep { mut workspace, disks, mut answer, .. } = sweep;
    workspace.stop().await;
    disks.unmount().await?;
    match ended {
        Ok(()) => {}
        Err(failure) if answer.faults.is_empty() => return Err(failure),
        Err(failure) => answer.faults.push(format!("the sweep has ended early: {}", failure.text)),
    }
    if !answer.faults.is_empty() {
        "broken".clone_into(&mut answer.verdict);
        answer.folder = Some(workspace.keep().display().to_string());
    }
    Ok(answer)
}

pub(super) fn text(sweep: &ChaosSweep) -> String {
    let mut lines = vec![
        ("verdict", sweep.verdict.clone()),
        ("seed", sweep.seed.to_string()),
        ("cases", format!("{} of {}", sweep.cases, sweep.known)),
        ("missed", sweep.missed.to_string()),
    ];
    lines.extend(sweep.faults.iter().map(|it| ("fault", it.clone())));
    lines.extend(sweep.folder.iter().map(|it| ("files", it.clone())));
    output::lines(&lines)
}

impl Sweep {
    async fn run(&mut self, selection: &CaseSelection<'_>, seed: u64) -> Result<(), Failure> {
        // With one try, a job notices each try that a trouble uses up.
        self.workspace.decide("check test --tries 1").await?;
        self.workspace.stop().await;
        if !self.workspace.has_forge() {
            // Git makes the file `packed-refs` sooner or later, and its lock needs a case.
            self.workspace.git(jobs::GATED_REPOSITORY, "pack-refs").await?;
        }
        self.git_calls.install(&mut self.workspace)?;
        self.disks.mount().await?;
        self.workspace.start().await?;

        let mut cases = self.discover_cases().await?;
        self.answer.known = (cases.len() as u64).into();
        cases.retain(|case| {
            selection.name_parts.is_empty() || selection.name_parts.iter().any(|it| case.to_string().contains(it))
        });
        // A case keeps its rank if timing adds or removes another case.
        cases.sort_by_cached_key(|case| Digest::of(format!("{seed} {case}").as_bytes()));
        cases.truncate(selection.cases.unwrap_or(usize::MAX));
        for (position, case) in cases.iter().enumerate() {
            output::note(&format!("case {} of {}: {case}", position + 1, cases.len()));
            self.answer.cases.0 += 1;
            if let Err(fault) = self.play_case(case).await {
                output::note(&format!("FAULT: {}", fault.text));
                self.answer.faults.push(format!("{case}: {}", fault.text));
                self.clean_up().await?;
            }
        }
        Ok(())
    }

    /// Does each job without a trouble, and derives the cases from what the programs have done.
    async fn discover_cases(&mut self) -> Result<Vec<SweepCase>, Failure> {
        let mut cases = Vec::new();
        for job in [SweepJob::Approval, SweepJob::Landing, SweepJob::Rollback] {
            self.number += 1;
            let jobs = JobDriver { workspace: &self.workspace, number: self.number };
            let prepared = jobs.prepare(job).await?;
            self.git_calls.forget()?;
            jobs.work(&prepared).await?;
            jobs.check(&prepared).await?;
            cases::add_git_calls(&mut cases, job, &self.git_calls.counts()?);
        }
        for job in [SweepJob::Backup, SweepJob::Restore] {
            let wrapper = system_calls::recording(&self.workspace);
            self.save_or_restore(job, &wrapper).await?;
            cases::add_system_calls(&mut cases, job, &system_calls::counts(&self.workspace)?);
        }
        // A restore has restarted the services, so let them make their files again.
        self.with_trouble(SweepJob::Landing, None).await?;
        cases::add_files(&mut cases, &self.disks.kinds_of_files()?, self.workspace.has_forge());
        Ok(cases)
    }

    async fn play_case(&mut self, SweepCase { job, trouble }: &SweepCase) -> Result<(), Failure> {
        match trouble {
            MachineTrouble::SystemCall(call) => {
                self.save_or_restore(*job, &system_calls::failing(&self.workspace, call)).await?;
                self.answer.missed.0 += u64::from(!system_calls::has_failed(&self.workspace)?);
            }
            // A power loss empties files, so the services restart. No person repairs the file.
            MachineTrouble::Emptied(kind) => {
                self.workspace.stop().await;
                self.disks.empty(kind)?;
                self.workspace.start().await?;
                self.with_trouble(*job, None).await?;
            }
            _ => self.with_trouble(*job, Some(trouble)).await?,
        }
        self.until_green().await
    }

    async fn with_trouble(&mut self, job: SweepJob, trouble: Option<&MachineTrouble>) -> Result<(), Failure> {
        self.number += 1;
        let jobs = JobDriver { workspace: &self.workspace, number: self.number };
        let prepared = jobs.prepare(job).await?;
        match trouble {
            Some(MachineTrouble::GitCall(call)) => self.git_calls.arm(call)?,
            Some(MachineTrouble::FullDisk(party)) => self.disks.fill(*party).await?,
            Some(MachineTrouble::Lock(kind)) => self.disks.lock(kind)?,
            _ => {}
        }
        let is_lasting = trouble.is_some_and(MachineTrouble::is_lasting);
        let worked = tokio::select! {
            biased;
            worked = jobs.work(&prepared) => worked,
            Err(fault) = self.heal_when_named(), if is_lasting => Err(fault),
        };
        // A trouble that comes only once may still hit the background work that follows the job.
        if is_lasting || worked.is_err() {
            self.heal().await?;
        }
        worked?;
        jobs.check(&prepared).await?;
        self.heal().await?;
        if matches!(trouble, Some(MachineTrouble::GitCall(_))) && !self.git_calls.has_failed()? {
            self.answer.missed.0 += 1;
        }
        Ok(())
    }

    async fn save_or_restore(&mut self, job: SweepJob, wrapper: &[std::ffi::OsString]) -> Result<(), Failure> {
        if job == SweepJob::Backup {
            return jobs::back_up(&self.workspace, wrapper).await;
        }
        jobs::restore(&mut self.workspace, wrapper).await?;
        self.with_trouble(SweepJob::Landing, None).await
    }

    async fn heal(&self) -> Result<(), Failure> {
        self.git_calls.disarm()?;
        self.disks.heal().await
    }

    /// Acts as an operator who watches `status`, and then removes the cause.
    async fn heal_when_named(&self) -> Result<(), Failure> {
        let begun = Monotonic::now();
        world::sleep(LASTS_MIN).await;
        while jobs::problems(&self.workspace).await?.is_empty() {
            if begun.elapsed() > STATUS_TIMEOUT {
                return Err(system::failed("the job is held up, but status is green"));
            }
            world::sleep(STATUS_INTERVAL).await;
        }
        self.heal().await
    }

    async fn until_green(&self) -> Result<(), Failure> {
        let begun = Monotonic::now();
        loop {
            let problems = jobs::problems(&self.workspace).await?;
            if problems.is_empty() {
                return Ok(());
            }
            if begun.elapsed() > STATUS_TIMEOUT {
                return Err(system::failed(format!("status does not become green: {}", problems.join("; "))));
            }
            world::sleep(POLL_INTERVAL * 5).await;
        }
    }

    /// Removes what a broken case has left, so that the next case shows only its own faults.
    async fn clean_up(&mut self) -> Result<(), Failure> {
        self.heal().await?;
        self.workspace.stop().await;
        self.disks.refill()?;
        self.workspace.start().await?;
        jobs::withdraw_all(&self.workspace).await
    }
}
