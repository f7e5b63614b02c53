//! The setup of `--week` and `--sweep`: a temporary folder with a development organism, and a git work tree for each
//! agent.
//!
//! It runs git and the `redlatch` under test for the agents and persons. The judge sees only their output.

pub(super) mod contents;
pub(super) mod gitea;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::config::ENV_PREFIX;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::environment;
use redlatch_terminal::CommonOptions;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;
use tokio::process::{Child, Command};

use super::system::{self, failed};
use contents::{BlobsByPath, CommitWithEdits, PathEdit};
use gitea::Gitea;

/// The first agent exists from the organism's founding, and the others are admitted later. The last agent gets no
/// grant, so persons decide its landings.
pub(super) const AGENTS: [&str; 4] = ["agent", "bob", "carol", "dave"];
/// The check takes a moment, so that requests overlap.
const CHECK: &str = "sleep 0.3 && ls";
/// A proposal for a grant must refer to a dataset and a rollback plan. These options give the README as both.
const JUSTIFICATION: &str = "--dataset README --rollback-plan README";
/// How long the organism may take to start, or to work through all open requests.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(300);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);
const LOG: &str = "dev.log";
/// The work tree from which persons act. All work trees share its objects.
pub(super) const SHARED_TREE: &str = "shared";
/// The path of the gated repository relative to a work tree, if the run is played without Gitea.
const GATED_COPY: &str = "../organism/repositories/demo.git";

pub(super) struct TeamWorkspace {
    /// The program `redlatch` under test.
    tool: PathBuf,
    folder: TempDir,
    /// The repository on Gitea. With `None`, the repository is local, and the git gate consists of hooks.
    gitea: Option<Gitea>,
    /// The process `redlatch dev`.
    services: Option<Child>,
    /// Replaces `PATH` for the tool and the services.
    search_path: Option<OsString>,
}

impl TeamWorkspace {
    /// Creates the repository and its organism, and admits the agents.
    pub(super) async fn open(tool: PathBuf, gitea: Option<Gitea>) -> Result<TeamWorkspace, Failure> {
        let tool = tool.canonicalize().map_err(|error| failed(format!("cannot find {}: {error}", tool.display())))?;
        let folder = tempfile::Builder::new().prefix("redlatch-office-").tempdir();
        let folder = folder.map_err(|error| failed(format!("cannot create a temporary folder: {error}")))?;
        let mut workspace = TeamWorkspace { tool, folder, gitea, services: None, search_path: None };
        if let Err(failure) = workspace.set_up().await {
            workspace.stop().await;
            return Err(failure);
        }
        Ok(workspace)
    }

    async fn set_up(&mut self) -> Result<(), Failure> {
        self.git("", &format!("init -q -b main {SHARED_TREE}")).await?;
        self.write(SHARED_TREE, "README", "A team's week\n")?;
        self.git(SHARED_TREE, "add README").await?;
        self.git(SHARED_TREE, "commit -q -m Begin").await?;
        if let Some(gitea) = &self.gitea {
            self.push_first_commit(&gitea.url).await?;
        }
        self.start().await?;
        for agent in AGENTS {
            self.git(SHARED_TREE, &format!("worktree add -q --detach ../{agent}")).await?;
        }
        for agent in &AGENTS[1..] {
            system::succeed(&mut self.command(SHARED_TREE, &format!("admit --new agent {agent}"))).await?;
        }
        let promote = format!("grant promote {JUSTIFICATION}");
        let reach = "--budget 100000 --action land --risk low --resource demo:refs/heads/";
        // Give the second and the third agent a grant, and raise it tier by tier to A3, at which an agent lands alone.
        for agent in &AGENTS[1..3] {
            self.decide(&format!("{promote} --subject {agent} {reach}")).await?;
            for _tier in ["A2", "A3"] {
                self.decide(&format!("{promote} --replaces {agent}")).await?;
            }
        }
        Ok(())
    }

    /// Pushes the first commit to Gitea. Refuses a repository that already has a ref, so that a wrong URL cannot spoil
    /// a real project.
    async fn push_first_commit(&self, url: &str) -> Result<(), Failure> {
        Gitea::write_settings(self.folder.path())?;
        if !self.git(SHARED_TREE, &format!("ls-remote -- {url}")).await?.is_empty() {
            let failure = Failure::new(ExitCode::Usage, format!("the repository {url} is not empty"));
            return Err(failure.hint("create a new repository without files for each run"));
        }
        self.git(SHARED_TREE, &format!("push -q -- {url} main")).await.map(drop)
    }

    pub(super) fn has_forge(&self) -> bool {
        self.gitea.is_some()
    }

    /// Starts all services, and waits until they are ready.
    pub(super) async fn start(&mut self) -> Result<(), Failure> {
        self.spawn()?;
        self.until_ready().await
    }

    pub(super) fn spawn(&mut self) -> Result<(), Failure> {
        let path = self.path(LOG);
        let log = std::fs::File::create(&path).and_then(|file| Ok((file.try_clone()?, file)));
        let (out, err) = log.map_err(|error| failed(format!("cannot create {}: {error}", path.display())))?;
        let mut dev = self.tool_in(SHARED_TREE, &[]);
        dev.arg("dev").arg(self.organism()).args(["--ready-within", "300", "--check", CHECK]);
        if let Some(gitea) = &self.gitea {
            gitea.add_relay(&mut dev);
        } else {
            dev.args(["--repo", "."]);
        }
        let started = dev.stdin(Stdio::null()).stdout(out).stderr(err).spawn();
        self.services = Some(started.map_err(|error| failed(format!("cannot start redlatch dev: {error}")))?);
        Ok(())
    }

    pub(super) async fn until_ready(&mut self) -> Result<(), Failure> {
        let begun = Monotonic::now();
        loop {
            let printed = std::fs::read_to_string(self.path(LOG)).unwrap_or_default();
            if printed.lines().any(|it| it.starts_with("ready")) {
                return self.until_queue_is_served().await;
            }
            let is_running = self.services.as_mut().is_some_and(|it| matches!(it.try_wait(), Ok(None)));
            if !is_running || begun.elapsed() > WAIT_TIMEOUT {
                return Err(failed(format!("redlatch dev did not become ready: {printed}")));
            }
            world::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the git gate serves the queue. `redlatch dev` does not wait for a relay.
    async fn until_queue_is_served(&self) -> Result<(), Failure> {
        let begun = Monotonic::now();
        while self.answer("queue").await?["carriers"][0].is_null() {
            if begun.elapsed() > WAIT_TIMEOUT {
                return Err(failed("the git gate's service has not taken the queue"));
            }
            world::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Stops all services, and waits until they have ended.
    pub(super) async fn stop(&mut self) {
        let Some(mut services) = self.services.take() else { return };
        if let Some(pid) = services.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?)) {
            kill_process(pid, Signal::TERM).ignore("fails only if the process has ended already");
            services.wait().await.ignore("fails only if the process has ended");
        }
    }

    /// Leaves the folder behind, and returns its path.
    pub(super) fn keep(&mut self) -> &Path {
        self.folder.disable_cleanup(true);
        self.folder.path()
    }

    /// A file or folder of the run.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn organism(&self) -> PathBuf {
        self.path("organism")
    }

    /// Makes the tool, and the services from their next start, find their programs by this `PATH`.
    pub(super) fn search_in(&mut self, search_path: OsString) {
        self.search_path = Some(search_path);
    }

    /// Builds a command that runs the tool, under the program in `wrapper` if that is not empty.
    fn tool_in(&self, work_tree: &str, wrapper: &[OsString]) -> Command {
        let arguments = [wrapper, &[self.tool.clone().into()]].concat();
        let mut command = self.program(Path::new(&arguments[0]), work_tree);
        command.args(&arguments[1..]).envs(self.search_path.iter().map(|it| ("PATH", it)));
        command
    }

    /// Builds a command that runs `program` in a work tree, without the user's settings for redlatch and git.
    fn program(&self, program: &Path, work_tree: &str) -> Command {
        let mut command = Command::new(program);
        for (name, _) in environment::all() {
            if [ENV_PREFIX, "GIT_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
                command.env_remove(name);
            }
        }
        for role in ["AUTHOR", "COMMITTER"] {
            command.env(format!("GIT_{role}_NAME"), "team").env(format!("GIT_{role}_EMAIL"), "team@localhost");
        }
        command.env("GIT_CONFIG_GLOBAL", "/dev/null").current_dir(self.folder.path().join(work_tree));
        command.env("XDG_STATE_HOME", self.folder.path());
        if let Some(gitea) = &self.gitea {
            gitea.add_login(&mut command, self.folder.path());
        }
        command
    }

    /// Builds a command that runs the tool in a work tree. Spaces separate the `arguments`.
    pub(super) fn command(&self, work_tree: &str, arguments: &str) -> Command {
        self.wrapped(work_tree, &[], arguments)
    }

    /// Like [`TeamWorkspace::command`], under a program such as strace.
    pub(super) fn wrapped(&self, work_tree: &str, wrapper: &[OsString], arguments: &str) -> Command {
        let mut command = self.tool_in(work_tree, wrapper);
        command.arg("--dir").arg(self.organism()).args(arguments.split(' '));
        command
    }

    /// Runs the tool as a person, and returns its answer. `None` if the command is refused.
    pub(super) async fn ask(&self, arguments: &str) -> Result<Option<Value>, Failure> {
        let output = system::output(&mut self.command(SHARED_TREE, &format!("-o json {arguments}"))).await?;
        match (output.status.code(), serde_json::from_slice(&output.stdout)) {
            (Some(0), Ok(answer)) => Ok(Some(answer)),
            // Exit code 3 means refused.
            (Some(3), _) => Ok(None),
            _ => Err(failed(format!("redlatch {arguments} failed: {}", String::from_utf8_lossy(&output.stderr)))),
        }
    }

    /// Like [`TeamWorkspace::ask`], for a command that must succeed.
    pub(super) async fn answer(&self, arguments: &str) -> Result<Value, Failure> {
        let printed = system::succeed(&mut self.command(SHARED_TREE, &format!("-o json {arguments}"))).await?;
        serde_json::from_str(&printed)
            .map_err(|error| failed(format!("redlatch {arguments} has printed no JSON: {error}")))
    }

    /// Waits until `is_settled` accepts the queue's entries, the queue cannot be read, or `WAIT_TIMEOUT` has passed.
    /// The caller then reads the queue with the tool. This wait uses the client library, because polling with the tool
    /// would take a fifth of a core for process starts and handshakes.
    pub(super) async fn wait_for_queue(&self, is_settled: fn(&[Value]) -> bool) {
        let begun = Monotonic::now();
        world::sleep(POLL_INTERVAL).await;
        let Ok(client) = CommonOptions::of_folder(&self.organism()).client("operator") else { return };
        while let Ok(queue) = client.queue().await {
            let entries = Vec::from_iter(queue.entries.iter().filter_map(|it| serde_json::to_value(it).ok()));
            if is_settled(&entries) || begun.elapsed() > WAIT_TIMEOUT {
                return;
            }
            world::sleep(POLL_INTERVAL).await;
        }
    }

    /// Proposes a change of the organism, and approves it.
    pub(super) async fn decide(&self, change: &str) -> Result<(), Failure> {
        let proposed = self.answer(&format!("propose {change}")).await?;
        self.answer(&format!("approve --yes {}", text(&proposed["intent"]))).await.map(drop)
    }

    pub(super) fn write(&self, work_tree: &str, name: &str, content: &str) -> Result<(), Failure> {
        let path = self.folder.path().join(work_tree).join(name);
        Ok(file::replace_file(&path, content.as_bytes(), Access::Public)?)
    }

    /// Runs git with these arguments in a work tree, and returns what it prints.
    pub(super) async fn git(&self, work_tree: &str, arguments: &str) -> Result<String, Failure> {
        let printed = system::succeed(self.program(Path::new("git"), work_tree).args(arguments.split(' '))).await?;
        Ok(printed.trim_end().to_owned())
    }

    /// Fetches the protected branch, and returns its tip.
    pub(super) async fn tip(&self) -> Result<String, Failure> {
        self.fetch("refs/heads/main").await
    }

    /// Fetches a ref of the gated repository, and returns its commit.
    pub(super) async fn fetch(&self, reference: &str) -> Result<String, Failure> {
        let remote = self.gitea.as_ref().map_or(GATED_COPY, |it| it.url.as_str());
        // With one copy for all refs, git would fetch each history again and again.
        let copy = format!("refs/protected/{reference}");
        self.git(SHARED_TREE, &format!("fetch -q {remote} +{reference}:{copy}")).await?;
        self.git(SHARED_TREE, &format!("rev-parse {copy}")).await
    }

    /// Approves a reset of all stops. Fails until they are complete.
    pub(super) async fn reset(&self) -> Result<(), Failure> {
        self.decide("reset --cause repaired").await
    }

    /// Restores the grants that a reset has lowered. A failed proposal is no error: there may be no grant to restore.
    pub(super) async fn restore_grants(&self) -> Result<(), Failure> {
        if let Ok(Some(proposed)) = self.ask(&format!("propose grant restore {JUSTIFICATION}")).await {
            self.answer(&format!("approve --yes {}", text(&proposed["intent"]))).await?;
        }
        Ok(())
    }

    /// The files of a commit.
    pub(super) async fn files(&self, commit: &str) -> Result<BlobsByPath, Failure> {
        let listed = self.git(SHARED_TREE, &format!("ls-tree -r {commit}")).await?;
        let entries = listed.lines().filter_map(|it| it.split_once('\t'));
        Ok(entries.filter_map(|(entry, path)| Some((path.to_owned(), entry.rsplit(' ').next()?.to_owned()))).collect())
    }

    /// The commits of `tip` that `base` lacks, the oldest first. A merge has no edits.
    pub(super) async fn commits(&self, base: &str, tip: &str) -> Result<Vec<CommitWithEdits>, Failure> {
        // With two dots, git also lists commits of `base` if their dates are out of order.
        let range = format!("--right-only {base}...{tip}");
        let log = format!("log --reverse --topo-order --raw --no-abbrev --no-renames --format=%H {range}");
        let mut commits: Vec<CommitWithEdits> = Vec::new();
        // With a commit graph, some versions of git ignore `--right-only` here.
        for line in self.git(SHARED_TREE, &format!("-c core.commitGraph=false {log}")).await?.lines() {
            // A line is either a commit's id, or one edit of that commit. A blob id of only zeros means that there is
            // no file.
            let blob = |id: &str| Some(id.to_owned()).filter(|id| id.bytes().any(|digit| digit != b'0'));
            match (&Vec::from_iter(line.split_whitespace())[..], commits.last_mut()) {
                ([id], _) => commits.push(CommitWithEdits { id: (*id).to_owned(), edits: Vec::new() }),
                ([_, _, old, new, _, path], Some(commit)) => {
                    commit.edits.push(PathEdit { path: (*path).to_owned(), old: blob(old), new: blob(new) });
                }
                _ => {}
            }
        }
        Ok(commits)
    }

    /// Whether the commit `older` is `newer` or one of its ancestors.
    pub(super) async fn contains(&self, newer: &str, older: &str) -> Result<bool, Failure> {
        Ok(self.git(SHARED_TREE, &format!("rev-list -1 --right-only {newer}...{older}")).await?.is_empty())
    }
}

/// A member of an answer as text. Empty if it is absent.
pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
