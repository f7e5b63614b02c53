//! The setup in which `redlatch bench repository` times landings and the matching git commands: a temporary organism
//! with a runner, and three repositories with the same content.
//!
//! The git gate protects one repository. `plain.git` has no gate, and receives the `git push` for comparison. The
//! commits are made in `clone`. The benchmarks `land` and `queue` use some of these functions too.

use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_admin::found::init::InitOptions;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::client::random;
use redlatch_client::git::Git;
use redlatch_client::{Client, Failure};
use redlatch_gate::push::{CANDIDATES, EVIDENCE, LOGS};
use redlatch_terminal::CommonOptions;
use redlatch_types::records::{CheckOptions, CheckRule, GateReceipt, Text, candidate_digest};
use redlatch_types::{Bytes, Canonical, Envelope, Name};
use tokio::process::{Child, Command};

use crate::bench::decide::candidate::{commit_file, create_two_commits, redlatch, run};
use crate::bench::log;
use crate::bench::organism::BenchOrganism;

/// The repository of a development organism.
pub(in crate::bench) const REPOSITORY: &str = "demo";

/// The only branch that needs a named check.
const CHECKED_BRANCH: &str = "refs/heads/checked";

/// The runner's log record of a finished check.
pub(in crate::bench) const CHECK_RECORD: &str = "reported a check";

/// The pause between two polls, and the number of polls after which a wait fails.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const POLLS_MAX: usize = 2_400;

/// `gate watch` moves the logs of checks into archives. It leaves at most this many logs unarchived.
const SINGLE_LOGS_MAX: usize = 9;

/// Files in each folder of a generated repository.
const FILES_PER_FOLDER: u32 = 100;

/// The branch of the clone that has the commits of a long rebase.
const LONG_BRANCH: &str = "long";

#[derive(Clone, Copy)]
pub(in crate::bench) enum InitialContent<'a> {
    /// The history of the current commit of this repository.
    Copy(&'a Path),
    /// One commit with this many files of 8 kB.
    Generated(u32),
    /// One commit with this many files of 1 kB.
    SmallFiles(u32),
}

/// The time of a command of redlatch, and the time of git for the same work.
pub(super) struct TimePair {
    pub(super) redlatch: Duration,
    pub(super) git: Duration,
}

/// The times of `redlatch land`, of the runner's check, and of `git worktree add`.
struct CheckedLandingTimes {
    landing: Duration,
    check: Duration,
    work_tree: Duration,
}

pub(super) struct BenchProject {
    /// `gate watch`, which serves the landing queue.
    service: Child,
    organism: BenchOrganism,
    clone: PathBuf,
    runner: Client,
    /// The gate receipt of one real check. `land` signs a copy of it for each commit, because running a check each time
    /// would take longer than the landing.
    receipt: GateReceipt,
    /// The input for `git update-ref --stdin` that deletes the evidence of the previous simulated day.
    old_evidence: Vec<u8>,
}

impl BenchProject {
    pub(super) async fn start(content: InitialContent<'_>, common: &CommonOptions) -> Result<BenchProject, Failure> {
        let organism = BenchOrganism::start_as(&InitOptions::default().with_checks(vec![empty_check()?])).await?;
        let folder = organism.folder();
        let clone = folder.join("clone");
        create_gated(folder, content).await?;
        clone_gated(folder, &["clone"])?;
        clone_gated(folder, &["plain.git", "--bare", "-c", "core.fsync=committed,reference"])?;

        // Each landing replaces the commit in the receipt, so it does not matter which commit is checked here. A tiny
        // repository avoids a large checkout.
        let tiny = folder.join("tiny");
        file::create_private_folder(&tiny)?;
        create_two_commits(&tiny)?;
        let mut attest = redlatch(folder, &["gate", "attest", "--repo", ".", "--commit", "HEAD"])?;
        attest.args(["--command", "ls", "--out", "../receipt"]).current_dir(&tiny);
        run("redlatch gate attest", attest).await?;
        let envelope = Envelope::from_canonical(&file::read_file(&folder.join("receipt"))?).map_err(failed)?;
        Ok(BenchProject {
            service: watch(folder, &gated(folder)).await?,
            receipt: GateReceipt::from_canonical(&envelope.body.0).map_err(failed)?,
            runner: organism.common(common).current_client("runner").await?,
            old_evidence: Vec::new(),
            organism,
            clone,
        })
    }

    /// Lands a new commit on main. Returns the time of `redlatch land`.
    pub(super) async fn land(&mut self) -> Result<Duration, Failure> {
        let commit = Bytes(commit_file(&self.clone)?.bytes().to_vec());
        self.receipt.release_candidate_digest = candidate_digest(&name(REPOSITORY)?, &commit);
        let receipt = Envelope::sign(self.runner.rosters().scope(), &self.runner.key()?, &self.receipt);
        file::replace_file(&self.organism.folder().join("receipt"), &receipt.to_canonical(), Access::Public)?;
        self.time_landing(&["--evidence", "../receipt"]).await
    }

    /// The times of a landing, and of a push of the same commit.
    pub(super) async fn land_and_push(&mut self) -> Result<TimePair, Failure> {
        Ok(TimePair {
            redlatch: self.land().await?,
            git: self.time_git(&["push", "-q", "../plain.git", "main"]).await?,
        })
    }

    /// Lands one new commit with the empty check. The first pair compares the whole landing with `git worktree add`
    /// plus `git push`. The second pair compares the runner's check with `git worktree add` alone.
    pub(super) async fn land_checked_and_check_out(&mut self) -> Result<[TimePair; 2], Failure> {
        let CheckedLandingTimes { landing, check, work_tree } = self.land_checked().await?;
        let push = self.time_git(&["push", "-q", "../plain.git", "main"]).await?;
        Ok([TimePair { redlatch: landing, git: work_tree + push }, TimePair { redlatch: check, git: work_tree }])
    }

    /// The times of `land --rebase` with the empty check, and of `git rebase`, for the same new commits.
    pub(super) async fn land_rebased_and_rebase(&mut self, commits: u32) -> Result<TimePair, Failure> {
        let git = Git::in_folder(&self.clone);
        git.run_with_input(&["fast-import", "--quiet", "--force"], long_branch(commits).as_bytes())?;
        // Another landing moves the branch first.
        commit_file(&self.clone)?;
        self.time_landing(&["--ref", CHECKED_BRANCH]).await?;
        git.run(&["switch", "-q", LONG_BRANCH])?;
        let landing = self.time_landing(&["--rebase", "--ref", CHECKED_BRANCH]).await?;
        let settings = ["user.name=bench", "user.email=bench@localhost", "maintenance.auto=false"];
        let settings = settings.map(|it| ["-c", it]).concat();
        let rebase = self.time_git(&[&settings[..], &["rebase", "-q", "main"]].concat()).await?;
        git.run(&["fetch", "-q", "origin", CHECKED_BRANCH])?;
        git.run(&["switch", "-q", "-C", "main", "FETCH_HEAD"])?;
        Ok(TimePair { redlatch: landing, git: rebase })
    }

    /// The ids of all services.
    pub(super) fn pids(&self) -> Vec<u32> {
        self.organism.pids().into_iter().chain(self.service.id()).collect()
    }

    /// Lands a new commit with the empty check.
    async fn land_checked(&mut self) -> Result<CheckedLandingTimes, Failure> {
        let times = |organism: &BenchOrganism| {
            let log = organism.log("runner");
            let times = log::records(&log, CHECK_RECORD).filter_map(|it| it.number("microseconds"));
            times.map(Duration::from_micros).collect::<Vec<_>>()
        };
        let earlier_checks = times(&self.organism).len();
        commit_file(&self.clone)?;
        let landing = self.time_landing(&["--ref", CHECKED_BRANCH]).await?;
        // Wait for the runner's log record of this check. The runner may still be removing its checkout.
        for _ in 0..POLLS_MAX {
            if let Some(check) = times(&self.organism).get(earlier_checks) {
                let work_tree = self.time_git(&["worktree", "add", "-q", "--detach", "../tree"]).await?;
                self.time_git(&["worktree", "remove", "--force", "../tree"]).await?;
                return Ok(CheckedLandingTimes { landing, check: *check, work_tree });
            }
            world::sleep(POLL_INTERVAL).await;
        }
        Err(failed("the runner's log does not show the check"))
    }

    /// Simulates the end of a day. Removes the refs that `gate watch` would have removed by then: the evidence of the
    /// day before, and the candidates that are ancestors of the branch's tip. Also adds a check log for each landing
    /// of this day, and uses the landing's receipt as the content of that log.
    pub(super) fn end_day(&mut self) -> Result<(), Failure> {
        let git = Git::of_directory(&gated(self.organism.folder()));
        let change = |commands: &[u8]| git.run_with_input(&["update-ref", "--stdin"], commands);
        let delete = "--format=delete %(refname)";
        change(&self.old_evidence)?;
        change(&git.run(&["for-each-ref", delete, "--merged=main~", CANDIDATES])?)?;
        self.old_evidence = git.run(&["for-each-ref", delete, EVIDENCE])?;
        let add_log = format!("--format=update {LOGS}%(refname:lstrip=3) %(objectname)");
        change(&git.run(&["for-each-ref", &add_log, EVIDENCE])?)?;
        // `gate watch` packs the refs every minute, but a simulated day is shorter than a minute, so pack them here.
        git.run(&["pack-refs", "--all"])?;
        // In normal use, git would pack the clone automatically from time to time.
        Git::in_folder(&self.clone).run(&["-c", "gc.auto=6700", "-c", "gc.autoDetach=false", "gc", "--auto", "-q"])?;
        Ok(())
    }

    /// Waits until `gate watch` has archived the logs of the last day, which `end_day` has added all at once.
    pub(super) async fn wait_for_archives(&self) -> Result<(), Failure> {
        let git = Git::of_directory(&gated(self.organism.folder()));
        for _ in 0..POLLS_MAX {
            if git.line(&["for-each-ref", LOGS])?.lines().count() <= SINGLE_LOGS_MAX {
                return Ok(());
            }
            world::sleep(POLL_INTERVAL).await;
        }
        Err(failed("gate watch has not archived the logs"))
    }

    async fn time_landing(&mut self, options: &[&str]) -> Result<Duration, Failure> {
        if !matches!(self.service.try_wait(), Ok(None)) {
            return Err(failed("gate watch has ended"));
        }
        self.time("redlatch land", redlatch(self.organism.folder(), &[&["land"], options].concat())?).await
    }

    async fn time_git(&self, arguments: &[&str]) -> Result<Duration, Failure> {
        let mut git = Command::new("git");
        git.args(arguments).env("GIT_CONFIG_GLOBAL", "/dev/null").kill_on_drop(true);
        self.time("git", git).await
    }

    async fn time(&self, name: &str, mut command: Command) -> Result<Duration, Failure> {
        command.current_dir(&self.clone);
        let begun = Monotonic::now();
        run(name, command).await?;
        Ok(begun.elapsed())
    }
}

/// The gated repository of an organism.
pub(in crate::bench) fn gated(folder: &Path) -> PathBuf {
    folder.join(format!("repositories/{REPOSITORY}.git"))
}

/// Starts `gate watch`, and waits until it serves the landing queue. Dropping the returned child kills the service.
pub(in crate::bench) async fn watch(folder: &Path, gated: &Path) -> Result<Child, Failure> {
    let log = std::fs::File::options().create(true).append(true).open(folder.join("logs/gate.log")).map_err(failed)?;
    let service = redlatch(folder, &["gate", "watch", "--repo"])?.arg(gated).stderr(log).spawn().map_err(failed)?;
    let is_served = true;
    until_queue_service(&CommonOptions::of_folder(folder).client("operator")?, is_served).await?;
    Ok(service)
}

/// Waits until the leader has noticed that `gate watch` has started (if `is_served`) or has ended (if not).
pub(in crate::bench) async fn until_queue_service(client: &Client, is_served: bool) -> Result<(), Failure> {
    for _ in 0..POLLS_MAX {
        let has_service = !client.queue().await?.carriers.is_empty();
        if has_service == is_served {
            return Ok(());
        }
        world::sleep(POLL_INTERVAL).await;
    }
    Err(failed(format!("gate watch has not {} the queue", if is_served { "taken" } else { "left" })))
}

/// Creates the organism's repository with its gate.
pub(in crate::bench) async fn create_gated(folder: &Path, content: InitialContent<'_>) -> Result<(), Failure> {
    let gated = gated(folder);
    file::create_private_folder(&gated)?;
    let git = Git::in_folder(&gated);
    git.run(&["init", "-q", "--bare", "--template=", "-b", "main", "."])?;
    let import = |input: String| git.run_with_input(&["fast-import", "--quiet"], input.as_bytes());
    match content {
        InitialContent::Copy(source) => {
            let source = std::path::absolute(source).map_err(failed)?;
            git.run(&["fetch", "-q", "--no-tags", &source.to_string_lossy(), "HEAD:main"])?
        }
        InitialContent::Generated(files) => import(generated(files, 256))?,
        InitialContent::SmallFiles(files) => import(generated(files, 32))?,
    };
    let mut install = redlatch(folder, &["gate", "install", "--repo"])?;
    install.arg(gated);
    run("redlatch gate install", install).await
}

/// Clones the gated repository into the organism's folder. The arguments begin with the name of the clone.
pub(in crate::bench) fn clone_gated(folder: &Path, arguments: &[&str]) -> Result<(), Failure> {
    let gated = gated(folder).display().to_string();
    Git::in_folder(folder).run(&[&["clone", "-q", "--template=", "--no-local", &gated], arguments].concat())?;
    Ok(())
}

/// The input of `git fast-import` for one commit with this many files. Each line has 32 bytes.
fn generated(files: u32, lines: usize) -> String {
    let file = |number: u32| {
        let folder = number / FILES_PER_FOLDER;
        let text = format!("a line of file {number:016}\n").repeat(lines);
        format!("M 644 inline source/{folder}/{number}\ndata {}\n{text}", text.len())
    };
    let header = "commit refs/heads/main\ncommitter bench <bench@localhost> 0 +0000\ndata 0\n".to_owned();
    std::iter::once(header).chain((0..files).map(file)).collect()
}

/// The input of `git fast-import` for new commits on top of main. Each changes one file of a folder.
fn long_branch(commits: u32) -> String {
    let commit = |number: u32| {
        let header = format!("commit refs/heads/{LONG_BRANCH}\ncommitter bench <bench@localhost> 0 +0000\n");
        let parent = if number == 0 { "from refs/heads/main\n" } else { "" };
        let file = number % FILES_PER_FOLDER;
        let text = format!("{}\n", random());
        format!("{header}data 7\nChange\n{parent}M 644 inline rebased/{file}\ndata {}\n{text}", text.len())
    };
    (0..commits).map(commit).collect()
}

/// Defines the empty check, which only prints `ok`. The check allows an overlay, as it would after
/// `redlatch propose check --try`.
fn empty_check() -> Result<CheckRule, Failure> {
    Ok(CheckRule {
        repository: name(REPOSITORY)?,
        name: name("empty")?,
        ref_prefixes: vec![Text::lossy(CHECKED_BRANCH)],
        command: Text::lossy("echo ok"),
        time_limit_seconds: 600,
        runners: vec!["runner".parse().map_err(failed)?],
        defining_paths: Vec::new(),
        options: CheckOptions { allows_overlay: true, ..CheckOptions::NONE },
        terms: redlatch_types::records::CheckTerms::default(),
    })
}

fn name(text: &str) -> Result<Name, Failure> {
    Name::new(text).map_err(failed)
}

pub(in crate::bench) fn failed(why: impl std::fmt::Display) -> Failure {
    Failure::new(ExitCode::Error, format!("cannot measure the repository: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_long_branch_starts_at_main() {
        let folder = tempfile::tempdir().expect("a folder");
        let git = Git::in_folder(folder.path());
        git.run(&["init", "-q", "--bare", "--template=", "-b", "main", "."]).expect("a repository");
        for input in [generated(2, 1), long_branch(5), long_branch(3)] {
            git.run_with_input(&["fast-import", "--quiet", "--force"], input.as_bytes()).expect("valid input");
        }
        assert_eq!(git.line(&["rev-list", "--count", LONG_BRANCH]).expect("a branch"), "4");
    }
}
