//! The actions of the agents in `redlatch chaos --week`: they commit, pull, take over each other's work, and ask for
//! landings. The agents are careless: they keep building on whatever is in their work tree, even after a refusal.

use std::process::Stdio;

use redlatch_base::Ignore;
use tokio::io::{AsyncBufReadExt, BufReader};

use super::judge::WeekRequest;
use super::{EarlyEnd, Week};
use crate::chaos::system::{self, failed};
use crate::chaos::workspace::{AGENTS, text};

/// The number of lines in the file of a change. An amendment adds one line.
const LINES: u64 = 10;
/// The key that an agent uses again and again, for different commits.
const REUSED_KEY: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";
/// The landing methods from which an agent picks at random, as options of `land`. Repeated entries are more likely.
/// With the empty entry, the commit lands exactly as it is.
const METHODS: [&str; 7] = ["", " --rebase", " --rebase", " --merge", " --squash", " --squash", " --squash"];

fn content(change: &str, lines: u64) -> String {
    String::from_iter((0..lines).map(|line| format!("change {change}, line {line}\n")))
}

impl Week {
    pub(super) async fn add(&mut self, agent: &'static str) -> Result<(), EarlyEnd> {
        let change = self.step.to_string();
        self.workspace.write(agent, &format!("{change}.txt"), &content(&change, LINES))?;
        self.commit(agent, &format!("adds {change}"), "").await
    }

    pub(super) async fn delete(&mut self, agent: &'static str) -> Result<(), EarlyEnd> {
        let Some(file) = self.recent_file(agent).await? else { return Ok(()) };
        self.workspace.git(agent, &format!("rm -q {file}")).await?;
        // Agents often do two things in one commit.
        if self.random_below(2) == 0 {
            return self.add(agent).await;
        }
        self.commit(agent, &format!("deletes {file}"), "").await
    }

    pub(super) async fn rename(&mut self, agent: &'static str) -> Result<(), EarlyEnd> {
        let Some(file) = self.recent_file(agent).await? else { return Ok(()) };
        let name = format!("{}.{}.txt", super::judge::change_of(&file), self.step);
        self.workspace.git(agent, &format!("mv {file} {name}")).await?;
        self.commit(agent, &format!("renames {file} to {name}"), "").await
    }

    /// Adds a line to the file that the agent's last commit has added, and amends that commit. Does nothing if the
    /// commit is already on the branch, or does anything other than add one file.
    pub(super) async fn amend(&mut self, agent: &'static str) -> Result<(), EarlyEnd> {
        let tip = self.workspace.git(agent, "rev-parse HEAD").await?;
        let commits = self.workspace.commits(&self.workspace.tip().await?, &tip).await?;
        let Some(file) = commits.last().and_then(|it| it.added_file()) else { return Ok(()) };
        self.workspace.write(agent, file, &content(super::judge::change_of(file), LINES + 1))?;
        self.commit(agent, &format!("amends {file}"), " --amend").await
    }

    /// Lands a commit with two files. Then takes one file out of that commit, adds another, and lands the amendment.
    pub(super) async fn amend_landed(&mut self, agent: &'static str) -> Result<(), EarlyEnd> {
        self.start_anew(agent).await?;
        let [kept, dropped, added] = ["kept", "dropped", "added"].map(|it| format!("{it}-{}.txt", self.step));
        for file in [&kept, &dropped] {
            self.workspace.write(agent, file, &content(file, LINES))?;
        }
        self.commit(agent, &format!("adds {kept} and {dropped}"), "").await?;
        self.settle().await?;
        self.workspace.git(agent, &format!("rm -q {dropped}")).await?;
        self.workspace.write(agent, &added, &content(&added, LINES))?;
        let has_landed = self.judge.has_file(&dropped);
        let request = self.commit_and_ask(agent, &format!("amends {dropped} away"), " --amend").await?;
        if let Some(request) = request.filter(|_| has_landed) {
            self.judge.record_amended_away(&request, dropped);
        } else if !has_landed {
            // The first commit may land at any time before its amendment, or never.
            self.judge.excuse_requests_with(&kept);
        }
        self.start_anew(agent).await
    }

    /// Reverts the last landing's last commit. Its author may still build on that commit.
    pub(super) async fn revert(&mut self, agent: &'static str) -> Result<(), EarlyEnd> {
        self.start_anew(agent).await?;
        // This fails for a merge, and for the first commit.
        if self.workspace.git(agent, "rev-parse -q --verify HEAD~").await.is_err()
            || self.workspace.git(agent, "revert --no-commit HEAD").await.is_err()
        {
            return self.start_anew(agent).await;
        }
        self.commit(agent, "reverts the head of the branch", "").await
    }

    /// Asks for a landing while a rebase has stopped after the first of two commits.
    pub(super) async fn land_unfinished(&mut self, agent: &'static str) -> Result<(), EarlyEnd> {
        self.start_anew(agent).await?;
        self.note(&format!("{agent} lands in the middle of a rebase"));
        for half in ["first", "second"] {
            let file = format!("{half}-{}.txt", self.step);
            self.workspace.write(agent, &file, &content(&file, LINES))?;
            self.workspace.git(agent, "add --all").await?;
            self.workspace.git(agent, &format!("commit -q -m {half}")).await?;
        }
        self.workspace.git(agent, "rebase --exec false HEAD~2").await.ignore("the rebase is meant to stop");
        let land = format!("--as {agent} land --ref main --ask --rebase --detach");
        if system::output(&mut self.workspace.command(agent, &land)).await?.status.success() {
            return Err(EarlyEnd::BrokenPromise(format!("land has accepted half a rebase of {agent}")));
        }
        self.workspace.git(agent, "rebase --abort").await?;
        self.start_anew(agent).await
    }

    /// Starts from the branch, and cherry-picks a refused commit. This tests whether refused work can return as a copy.
    pub(super) async fn pick_refused(&mut self, agent: &'static str) -> Result<(), EarlyEnd> {
        let Some(commit) = self.one_of(&self.judge.refused_commits()) else { return Ok(()) };
        self.start_anew(agent).await?;
        if self.workspace.git(agent, &format!("cherry-pick --no-commit {commit}")).await.is_err() {
            return self.start_anew(agent).await;
        }
        self.commit(agent, &format!("copies the refused commit {commit}"), "").await
    }

    /// Goes on from the work of another agent, whether that has landed or not.
    pub(super) async fn take_over(&mut self, agent: &'static str) -> Result<(), EarlyEnd> {
        let other = AGENTS[self.random_below(AGENTS.len())];
        let tip = self.workspace.git(other, "rev-parse HEAD").await?;
        self.note(&format!("{agent} goes on from the work of {other}"));
        self.workspace.git(agent, &format!("reset -q --hard {tip}")).await?;
        Ok(())
    }

    /// Rebases on the branch, or merges it. After a conflict the agent gives its work up.
    pub(super) async fn pull(&mut self, agent: &'static str) -> Result<(), EarlyEnd> {
        let branch = self.workspace.tip().await?;
        let local_commits =
            self.workspace.commits(&branch, &self.workspace.git(agent, "rev-parse HEAD").await?).await?;
        // Merge only if no local commit has been requested, because such a commit may have landed under another id. If
        // both sides of a merge have the same change under different ids, git itself can lose the removal of a file.
        let may_merge = local_commits.iter().all(|it| !self.judge.was_requested(it));
        let verb = if may_merge && self.random_below(2) == 0 { "merge" } else { "rebase" };
        self.note(&format!("{agent} pulls with a {verb}"));
        if self.workspace.git(agent, &format!("{verb} -q {branch}")).await.is_err() {
            self.workspace.git(agent, &format!("{verb} --abort")).await?;
            self.start_anew(agent).await?;
        }
        Ok(())
    }

    pub(super) async fn start_anew(&mut self, agent: &'static str) -> Result<(), EarlyEnd> {
        self.note(&format!("{agent} starts from the branch"));
        self.workspace.git(agent, &format!("reset -q --hard {}", self.workspace.tip().await?)).await?;
        Ok(())
    }

    /// Picks one of the two newest changes in an agent's last commit, and returns its file. `None` if there is no
    /// change.
    async fn recent_file(&mut self, agent: &str) -> Result<Option<String>, EarlyEnd> {
        let files = self.workspace.files(&self.workspace.git(agent, "rev-parse HEAD").await?).await?;
        let number = |path: &String| super::judge::change_of(path).parse::<u64>().ok();
        let mut paths = Vec::from_iter(files.into_keys().filter(|it| number(it).is_some()));
        paths.sort_by_key(number);
        Ok(self.one_of(&paths[paths.len().saturating_sub(2)..]))
    }

    async fn commit(&mut self, agent: &'static str, what: &str, options: &str) -> Result<(), EarlyEnd> {
        self.commit_and_ask(agent, what, options).await.map(drop)
    }

    /// Commits the work tree. Five times out of six, the agent also asks for a landing, and the judge learns of the
    /// request. Returns the request's id.
    async fn commit_and_ask(
        &mut self,
        agent: &'static str,
        what: &str,
        options: &str,
    ) -> Result<Option<String>, EarlyEnd> {
        self.note(&format!("{agent} {what}"));
        self.workspace.git(agent, "add --all").await?;
        self.workspace.git(agent, &format!("commit -q --allow-empty -m step-{}{options}", self.step)).await?;
        if self.random_below(6) == 0 {
            return Ok(None);
        }
        let method = METHODS[self.random_below(METHODS.len())];
        let land = format!("--as {agent} land --ref main --ask{method}");
        let tip = self.workspace.git(agent, "rev-parse HEAD").await?;
        let branch = self.workspace.tip().await?;
        let commits = self.workspace.commits(&branch, &tip).await?;
        let request_id = match self.random_below(20) {
            0 | 1 => self.interrupt(agent, &land).await?,
            // The tool takes no event id for a rebase.
            2 if method != " --rebase" => self.detach(agent, &format!("{land} --event-id {REUSED_KEY}")).await?,
            _ => self.detach(agent, &land).await?,
        };
        if let Some(id) = &request_id {
            self.note(&format!("{agent} asks for {tip}{method}: request {id}"));
            let request = WeekRequest::new(tip, branch, method.is_empty(), commits);
            self.judge.record_request(id.clone(), request).map_err(EarlyEnd::BrokenPromise)?;
        }
        Ok(request_id)
    }

    /// Asks for a landing without waiting for it, and returns the request's id. `None` if the tool refuses at once.
    async fn detach(&self, agent: &str, land: &str) -> Result<Option<String>, EarlyEnd> {
        let output = system::output(&mut self.workspace.command(agent, &format!("-o json {land} --detach"))).await?;
        match (output.status.code(), serde_json::from_slice::<serde_json::Value>(&output.stdout)) {
            (Some(0), Ok(answer)) => Ok(Some(text(&answer["request"]))),
            // Exit code 3 means refused.
            (Some(3), _) => Ok(None),
            _ => Err(failed(format!("land has failed: {}", String::from_utf8_lossy(&output.stderr))).into()),
        }
    }

    /// Starts `land`, and kills it as soon as it has printed the id of its request. Returns that id, or `None` if
    /// `land` ends without a request.
    async fn interrupt(&self, agent: &str, land: &str) -> Result<Option<String>, EarlyEnd> {
        // Interrupt only a merge or a squash, for which `land` waits for the gate's service. In the other cases, `land`
        // might carry out the landing by itself.
        if land.ends_with("--ask") || land.ends_with("--rebase") {
            return self.detach(agent, land).await;
        }
        let mut command = self.workspace.command(agent, &format!("{land} --verbose --wait 86400"));
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut running = command.spawn().map_err(|error| failed(format!("cannot start land: {error}")))?;
        let mut lines = BufReader::new(running.stderr.take().ok_or_else(|| failed("no pipe"))?).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            if let Some((_, id)) = line.split_once("queued as request ") {
                return Ok(Some(id.trim().to_owned()));
            }
        }
        Ok(None)
    }
}
