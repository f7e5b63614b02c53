//! The jobs of the sweep, and their judge. The judge reads only the tool's answers and plain git.
//!
//! A job is prepared without a trouble, does its work under the trouble, and is checked afterwards. As people do, it
//! repeats a command that ends with an error. A refusal is a fault.

use std::ffi::OsString;
use std::io::Write;
use std::time::Duration;

use rand_chacha::ChaCha20Rng;
use rand_chacha::rand_core::{RngCore, SeedableRng};
use redlatch_base::Ignore;
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use super::cases::SweepJob;
use super::{STATUS_INTERVAL, STATUS_TIMEOUT};
use crate::chaos::system::{self, failed};
use crate::chaos::workspace::contents::BlobsByPath;
use crate::chaos::workspace::{POLL_INTERVAL, SHARED_TREE, TeamWorkspace, WAIT_TIMEOUT, text};

/// An agent that lands alone.
const TRUSTED: &str = "bob";
/// An agent whose landings persons decide.
const SUPERVISED: &str = "dave";
/// Too large to travel with a ballot, so that each verifier must fetch the change.
const LARGE_BYTES: usize = 300_000;
const SMALL_BYTES: usize = 16;
const RECEIPTS: &str = "refs/redlatch/receipts";
pub(super) const GATED_REPOSITORY: &str = "organism/repositories/demo.git";
const BACKUP: &str = "../backup";
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct JobDriver<'a> {
    pub(super) workspace: &'a TeamWorkspace,
    /// Names the files of this job.
    pub(super) number: u64,
}

pub(super) struct PreparedSweepJob {
    job: SweepJob,
    /// The tip of the branch before the work.
    tip: String,
    /// The files that the branch must have afterwards.
    expected: BlobsByPath,
    /// The entry of the request to approve or to roll back.
    entry: Value,
    /// The commit of the published receipts before the work. `None` if there are none yet.
    receipts: Option<String>,
}

/// Repeats `poll` until it finds something. `what` says what has not happened, after a timeout.
async fn until<T>(what: &str, mut poll: impl AsyncFnMut() -> Result<Option<T>, Failure>) -> Result<T, Failure> {
    let begun = Monotonic::now();
    while begun.elapsed() < WAIT_TIMEOUT {
        if let Some(found) = poll().await? {
            return Ok(found);
        }
        world::sleep(POLL_INTERVAL.max(begun.elapsed() / 10).min(STATUS_INTERVAL)).await;
    }
    Err(failed(what))
}

/// Runs the tool until it succeeds, and returns its answer.
async fn run_until_success(workspace: &TeamWorkspace, work_tree: &str, arguments: &str) -> Result<Value, Failure> {
    let begun = Monotonic::now();
    loop {
        let output = system::output(&mut workspace.command(work_tree, &format!("-o json {arguments}"))).await?;
        let messages = String::from_utf8_lossy(&output.stderr);
        match (output.status.code(), serde_json::from_slice(&output.stdout)) {
            (Some(0), Ok(answer)) => return Ok(answer),
            (Some(3), _) => return Err(failed(format!("redlatch {arguments} is refused: {}", messages.trim()))),
            _ if begun.elapsed() > WAIT_TIMEOUT => {
                return Err(failed(format!("redlatch {arguments}: {}", messages.trim())));
            }
            _ => world::sleep(RETRY_PAUSE).await,
        }
    }
}

/// What keeps `status` from being green.
pub(super) async fn problems(workspace: &TeamWorkspace) -> Result<Vec<String>, Failure> {
    let output = system::output(&mut workspace.command(SHARED_TREE, "-o json status")).await?;
    let status: Value = serde_json::from_slice(&output.stdout).map_err(|it| failed(format!("status: {it}")))?;
    if status["state"] == "green" {
        return Ok(Vec::new());
    }
    let problems = status["problems"].as_array().into_iter().flatten().map(|it| text(&it["text"]));
    Ok([text(&status["state"])].into_iter().chain(problems).collect())
}

/// Ends every open request, and every stop.
pub(super) async fn withdraw_all(workspace: &TeamWorkspace) -> Result<(), Failure> {
    for entry in workspace.answer("queue").await?["entries"].as_array().into_iter().flatten() {
        workspace.ask(&format!("--as {} queue remove {}", text(&entry["agent"]), text(&entry["request"]))).await?;
    }
    if workspace.answer("governance").await?["grounds"][0].is_null() { Ok(()) } else { end_stops(workspace).await }
}

async fn end_stops(workspace: &TeamWorkspace) -> Result<(), Failure> {
    until("the stop cannot be reset", async || Ok(workspace.reset().await.ok())).await?;
    workspace.restore_grants().await
}

/// Saves the journal under `wrapper`, into the folder of all earlier backups. A failure must spoil none of them.
pub(super) async fn back_up(workspace: &TeamWorkspace, wrapper: &[OsString]) -> Result<(), Failure> {
    let save = format!("snapshot save {BACKUP}");
    let verify = format!("snapshot verify {BACKUP}");
    workspace.answer(&save).await?;
    system::output(&mut workspace.wrapped(SHARED_TREE, wrapper, &save)).await?;
    workspace.answer(&verify).await?;
    workspace.answer(&save).await?;
    workspace.answer(&verify).await.map(drop)
}

/// Restores a new backup under `wrapper`, and repeats the command if it fails.
pub(super) async fn restore(workspace: &mut TeamWorkspace, wrapper: &[OsString]) -> Result<(), Failure> {
    let tip = workspace.tip().await?;
    workspace.answer(&format!("snapshot save {BACKUP}")).await?;
    workspace.stop().await;
    let restore = format!("restore {BACKUP} --yes");
    // Strace ends only after all children of the command.
    let troubled =
        world::timeout(WAIT_TIMEOUT, system::output(&mut workspace.wrapped(SHARED_TREE, wrapper, &restore))).await;
    if !troubled.map_err(|_| failed("the restore hangs, or has left a process running"))??.status.success() {
        system::succeed(&mut workspace.command(SHARED_TREE, &restore)).await?;
    }
    workspace.spawn()?;
    until("the stop of the restore cannot be reset", async || Ok(workspace.reset().await.ok())).await?;
    workspace.until_ready().await?;
    workspace.restore_grants().await?;
    if workspace.tip().await? == tip { Ok(()) } else { Err(failed("the restore has moved the branch")) }
}

impl JobDriver<'_> {
    /// Commits a new file on `base`. A large file replaces the earlier large ones. Returns the branch's files after that.
    async fn commit(&self, agent: &str, base: &str, bytes: usize) -> Result<BlobsByPath, Failure> {
        let JobDriver { workspace, number } = self;
        workspace.git(agent, &format!("reset -q --hard {base}")).await?;
        if bytes == LARGE_BYTES {
            workspace.git(agent, &format!("rm -q --ignore-unmatch -- *-{LARGE_BYTES}.txt")).await?;
        }
        let name = format!("{number}-{agent}-{bytes}.txt");
        let mut content = vec![0; bytes];
        ChaCha20Rng::seed_from_u64(number * 2 + u64::from(agent == TRUSTED)).fill_bytes(&mut content);
        let lines = content.chunks(1_000).map(|it| hex::encode(it) + "\n");
        workspace.write(agent, &name, &String::from_iter(lines))?;
        workspace.git(agent, "add --all").await?;
        workspace.git(agent, &format!("commit -q -m {name}")).await?;
        self.files_after(agent).await
    }

    /// The files that the branch has once the agent's last commit has landed.
    async fn files_after(&self, agent: &str) -> Result<BlobsByPath, Failure> {
        let workspace = self.workspace;
        let commit = workspace.git(agent, "rev-parse HEAD").await?;
        let before = workspace.files(&format!("{commit}~")).await?;
        let after = workspace.files(&commit).await?;
        let mut files = workspace.files(&workspace.tip().await?).await?;
        files.retain(|path, _| before.get(path) == after.get(path));
        files.extend(after.into_iter().filter(|(path, blob)| before.get(path) != Some(blob)));
        Ok(files)
    }

    async fn ask(&self, agent: &str, method: &str) -> Result<String, Failure> {
        let land = format!("--as {agent} land --ref main --ask {method} --detach");
        Ok(text(&run_until_success(self.workspace, agent, &land).await?["request"]))
    }

    /// Waits until the request has ended, or waits for persons. `approved` is a review that they have answered.
    async fn settle(&self, request: &str, approved: &Value) -> Result<Value, Failure> {
        let is_settled = |entry: &Value| entry["state"] == "persons" && entry["intent"] != *approved;
        until("the request does not end", async || {
            let queue = self.workspace.answer("queue").await?;
            let open = queue["entries"].as_array().into_iter().flatten().find(|it| it["request"] == request);
            match open {
                Some(entry) => Ok(Some(entry.clone()).filter(is_settled)),
                None => self.workspace.answer(&format!("queue show {request}")).await.map(Some),
            }
        })
        .await
    }

    async fn until_landed(&self, request: &str, approved: &Value) -> Result<Value, Failure> {
        let entry = self.settle(request, approved).await?;
        match entry["state"].as_str() {
            Some("landed") => Ok(entry),
            Some("persons") => {
                Err(failed(format!("a good change needs another approval: {}", text(&entry["summary"]))))
            }
            _ => Err(failed(format!("a good change has not landed: {}", text(&entry["summary"])))),
        }
    }

    async fn land_small(&self) -> Result<Value, Failure> {
        let receipts = self.receipts().await;
        self.commit(TRUSTED, &self.workspace.tip().await?, SMALL_BYTES).await?;
        let entry = self.until_landed(&self.ask(TRUSTED, "--rebase").await?, &Value::Null).await?;
        self.until_published(receipts.as_deref()).await?;
        Ok(entry)
    }

    async fn receipts(&self) -> Option<String> {
        self.workspace.fetch(RECEIPTS).await.ok()
    }

    /// Waits for new receipts, which must continue the history of the `earlier` ones.
    async fn until_published(&self, earlier: Option<&str>) -> Result<(), Failure> {
        let Some(earlier) = earlier else { return Ok(()) };
        let newer = until("no receipts are published", async || Ok(self.receipts().await.filter(|it| it != earlier)));
        if self.workspace.contains(&newer.await?, earlier).await? {
            Ok(())
        } else {
            Err(failed("the history of the receipts is lost"))
        }
    }

    pub(super) async fn prepare(&self, job: SweepJob) -> Result<PreparedSweepJob, Failure> {
        let workspace = self.workspace;
        let tip = workspace.tip().await?;
        let (expected, entry) = match job {
            SweepJob::Landing => (self.commit(TRUSTED, &format!("{tip}~"), LARGE_BYTES).await?, Value::Null),
            SweepJob::Approval => {
                self.commit(SUPERVISED, &tip, SMALL_BYTES).await?;
                let request = self.ask(SUPERVISED, "--rebase").await?;
                self.settle(&request, &Value::Null).await?;
                self.land_small().await?;
                (self.files_after(SUPERVISED).await?, self.settle(&request, &Value::Null).await?)
            }
            SweepJob::Rollback => (workspace.files(&tip).await?, self.land_small().await?),
            SweepJob::Alarm | SweepJob::Backup | SweepJob::Restore => (workspace.files(&tip).await?, Value::Null),
        };
        Ok(PreparedSweepJob { job, tip: workspace.tip().await?, expected, entry, receipts: self.receipts().await })
    }

    pub(super) async fn work(
        &self,
        PreparedSweepJob { job, tip, entry, .. }: &PreparedSweepJob,
    ) -> Result<(), Failure> {
        let workspace = self.workspace;
        let intent = text(&entry["intent"]);
        match job {
            SweepJob::Landing => self.until_landed(&self.ask(TRUSTED, "--squash").await?, &Value::Null).await.map(drop),
            SweepJob::Approval => {
                run_until_success(workspace, SHARED_TREE, &format!("approve --yes {intent}")).await?;
                self.until_landed(&text(&entry["request"]), &entry["intent"]).await.map(drop)
            }
            SweepJob::Rollback => {
                run_until_success(
                    workspace,
                    SHARED_TREE,
                    &format!("red raise --scope intent:{intent} --verb rollback --reason no"),
                )
                .await?;
                until("the rollback does not move the branch", async || {
                    Ok(workspace.tip().await.ok().filter(|it| it != tip))
                })
                .await?;
                end_stops(workspace).await
            }
            SweepJob::Alarm => self.move_past_the_gate(tip).await,
            SweepJob::Backup | SweepJob::Restore => Ok(()),
        }
    }

    pub(super) async fn check(&self, prepared: &PreparedSweepJob) -> Result<(), Failure> {
        let workspace = self.workspace;
        if prepared.job == SweepJob::Alarm {
            return self.move_by_hand(&prepared.tip);
        }
        let tip = workspace.tip().await?;
        if workspace.files(&tip).await? != prepared.expected {
            return Err(failed(format!("the branch at {tip} has other files than the job has asked for")));
        }
        let added = workspace.commits(&prepared.tip, &tip).await?.len();
        if added != usize::from(prepared.job != SweepJob::Rollback || workspace.has_forge()) {
            return Err(failed(format!("the job has added {added} commits to the branch")));
        }
        self.until_published(prepared.receipts.as_deref()).await
    }

    /// Sets the branch as an administrator of the repository can, and starts the gate's next pass.
    fn move_by_hand(&self, commit: &str) -> Result<(), Failure> {
        // Git would refuse under some troubles. An existing file can be overwritten even on a full disk.
        let branch = self.workspace.path(GATED_REPOSITORY).join("refs/heads/main");
        let opened = std::fs::File::options().write(true).create(true).truncate(false).open(&branch);
        let written = opened.and_then(|mut file| file.write_all(format!("{commit}\n").as_bytes()));
        written.map_err(FileError::io("write", &branch))?;
        self.wake_gate()
    }

    fn wake_gate(&self) -> Result<(), Failure> {
        let gate = file::read_file(&self.workspace.path("organism/run/gate.pid"))?;
        let gate = String::from_utf8_lossy(&gate).trim().parse().ok().and_then(Pid::from_raw);
        let gate = gate.ok_or_else(|| failed("the git gate has no process id"))?;
        kill_process(gate, Signal::HUP).map_err(|error| failed(format!("cannot reach the git gate: {error}")))
    }

    /// Moves the branch back while the gate has refs to prune in every pass, as on a busy branch.
    async fn move_past_the_gate(&self, tip: &str) -> Result<(), Failure> {
        let workspace = self.workspace;
        let settings = workspace.path("organism/clients/gate/gate.toml");
        let usual = file::read_file(&settings)?;
        let lines = String::from_utf8_lossy(&usual);
        let others = lines.split_inclusive('\n').filter(|it| !it.starts_with("unused_refs_ms"));
        let busy = String::from_iter(["unused_refs_ms = 1\n"].into_iter().chain(others));
        file::replace_file(&settings, busy.as_bytes(), Access::Public)?;
        let noticed = self.until_drift_shows(tip).await;
        file::replace_file(&settings, &usual, Access::Public)?;
        noticed
    }

    async fn until_drift_shows(&self, tip: &str) -> Result<(), Failure> {
        let workspace = self.workspace;
        let parent = workspace.git(SHARED_TREE, &format!("rev-parse {tip}~")).await?;
        let begun = Monotonic::now();
        for pass in 0.. {
            let upload = async {
                let commit = workspace
                    .git(GATED_REPOSITORY, &format!("commit-tree -m {}-{pass} {tip}^{{tree}}", self.number))
                    .await?;
                workspace.git(GATED_REPOSITORY, &format!("update-ref refs/redlatch/candidate/{commit} {commit}")).await
            };
            upload.await.ignore("the trouble may prevent uploads");
            if pass == 3 {
                self.move_by_hand(&parent)?;
            }
            self.wake_gate()?;
            world::sleep(STATUS_INTERVAL).await;
            if pass >= 3 && !problems(workspace).await?.is_empty() {
                break;
            }
            if begun.elapsed() > STATUS_TIMEOUT / 2 {
                self.move_by_hand(tip)?;
                return Err(failed("the branch has moved past the git gate, but status is green"));
            }
        }
        Ok(())
    }
}
