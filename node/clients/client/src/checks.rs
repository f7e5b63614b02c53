//! Lists the named checks of a commit, and reads their logs, for `check show`, `check log` and `land`.
//!
//! The leader lists each run of a check with the runner's receipt, which has only the digest of the log. The log itself
//! is in the gated repository: first under a ref of its own, and later in an archive commit that holds many logs. While
//! a check runs, the leader has the end of its output.

pub(crate) mod cause;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_gate::push::{LOG_BYTES_MAX, LOGS};
use redlatch_types::event::Event;
use redlatch_types::records::{GateReceipt, LandingNote, candidate_digest};
use redlatch_types::{Bytes, Canonical, Digest, Envelope, Name};

use crate::answer::{CheckLog, CheckTry, CommitChecks, Decimal};
use crate::checkout::{self, source};
use crate::client::Client;
use crate::clone::{self, GatedRemote};
use crate::escape;
use crate::failure::Failure;
use crate::git::{Git, GitError, ObjectId, listed_refs};
use crate::progress::Reporter;

/// How many lines of a log a failure shows.
const END_LINES: usize = 30;
/// How many characters of each of these lines a failure shows.
const LINE_CHARS_MAX: usize = 300;
/// How long git may take to print a log that is already fetched.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Prefix of the refs of the archives: the commits into which `gate watch` moves logs.
pub const LOG_ARCHIVES: &str = "refs/redlatch/logs/";

/// Which commit's checks to look at.
#[derive(Clone, Debug)]
pub struct CheckedCommit {
    /// The commit's full id, or a name that the clone in `source` can resolve.
    pub commit: String,
    /// The repository's name in grants. Not needed if the clone's remote identifies the repository, or if the subject
    /// may use only one repository.
    pub repository: Option<Name>,
    /// Path or URL of the gated repository. If empty, the address comes from the configuration, or from the remote of
    /// `source`.
    pub repo: String,
    /// A clone, or any folder.
    pub source: PathBuf,
}

impl Client {
    /// All tries of the named checks of a commit, as the leader lists them.
    ///
    /// # Errors
    /// [`Failure`] if the commit or its repository is unknown, or if no leader answers.
    pub async fn checks(&self, target: &CheckedCommit) -> Result<CommitChecks, Failure> {
        let client = &self.for_call().await?;
        let (signer, in_force) = client.signer().await?;
        let git = Git::in_folder(&target.source);

        let name = GatedRemote::name(&signer, &in_force, &git, target.repository.as_ref(), &target.repo)?;
        let (commit, _) = source::commit(&target.commit, &target.source.to_string_lossy(), &Reporter::default())
            // `source::commit` refuses a short id, and a branch such as `a1` that looks like a short id. Accept both
            // here, because this call signs nothing.
            .or_else(|failure| git.named_commit(&target.commit).ok().ok_or(failure))?;
        let candidate = candidate_digest(&name, &Bytes(commit.bytes().to_vec()));
        let listed = client.ask(async |left| client.nodes.checks(candidate, left).await).await?;

        let mut tries: Vec<CheckTry> = Vec::new();
        let mut add_try =
            |check: String, state: String, runner: String, receipt: Option<GateReceipt>, running_ms: Option<u64>| {
                let plain = receipt.iter().flat_map(GateReceipt::plain_findings).map(str::to_owned);
                let reasons = receipt.iter().flat_map(reasons_for_persons).map(|it| it.to_string());
                tries.push(CheckTry {
                    number: Decimal(tries.iter().filter(|it| it.check == check).count() as u64 + 1),
                    check,
                    state,
                    runner: Some(runner).filter(|it| !it.is_empty()),
                    findings: plain.chain(reasons).collect(),
                    log_digest: receipt.as_ref().map(|receipt| receipt.verdict_and_findings.log_digest.to_string()),
                    running_ms: running_ms.map(Decimal),
                });
            };
        for result in listed.results {
            if let Some(receipt) = receipt_in(&result.receipt) {
                let state = receipt.verdict_and_findings.verdict.to_string();
                add_try(receipt.gate_id.to_string(), state, result.runner, Some(receipt), None);
            }
        }
        for job in listed.jobs.into_iter().filter(|job| matches!(job.state.as_str(), "waiting" | "running")) {
            add_try(job.name, job.state, job.runner, None, job.running_ms);
        }
        Ok(CommitChecks { repository: name.to_string(), commit: commit.to_string(), tries, is_cut: listed.is_cut })
    }

    /// Like [`Client::checks`]. If the latest check was of a commit that the queue has built from this one, the answer
    /// is about the built commit.
    ///
    /// # Errors
    /// As [`Client::checks`].
    pub async fn latest_checks(&self, target: &CheckedCommit) -> Result<CommitChecks, Failure> {
        let named = self.checks(target).await?;
        let client = self.for_call().await?;
        let size = client.signed_status().await?.record().tree_size;
        // Find the latest check job that was requested for the named commit, or runs on it. Take the commit that it
        // runs on.
        let checked = client.search_back(size, |event| {
            let Event::CheckRequested { job, .. } = event else { return None };
            let land = &job.request.land;
            let mut commits = job.requested.iter().map(|it| &it.head).chain([&land.new]);
            let is_for_named_commit = commits.any(|it| hex::encode(&it.0) == named.commit);
            (is_for_named_commit && land.resource.repository.as_str() == named.repository)
                .then(|| hex::encode(&land.new.0))
        });
        let Some(commit) = checked.await.filter(|it| *it != named.commit) else { return Ok(named) };
        self.reporter().notice(format!("the queue has checked this change as commit {commit}"));
        self.checks(&CheckedCommit { commit, ..target.clone() }).await
    }

    /// The output so far of the check that has run for the longest time on a commit. `None` if no check runs, or if the
    /// last try of another check has failed.
    async fn live_log(&self, checks: &CommitChecks) -> Result<Option<CheckLog>, Failure> {
        let last_tries = BTreeMap::from_iter(checks.tries.iter().map(|check_try| (&check_try.check, check_try)));
        let has_failed = last_tries.values().any(|last| last.log_digest.is_some() && last.state != "passed");
        let is_live = !has_failed && checks.tries.iter().any(|it| it.running_ms.is_some());
        let Some(candidate) = candidate_of(&checks.repository, &checks.commit).filter(|_| is_live) else {
            return Ok(None);
        };
        let client = &self.for_call().await?;
        let listed = client.ask(async |left| client.nodes.live_checks(candidate, left).await).await?;
        let running = listed.jobs.into_iter().filter_map(|job| Some((job.running_ms?, job)));
        Ok(running.max_by_key(|(running_ms, _)| *running_ms).map(|(running_ms, job)| {
            let text = format!(
                "check {} has run for {}; this is the end of its log so far",
                job.name,
                running_time(running_ms)
            );
            self.reporter().notice(text);
            CheckLog { log_digest: String::new(), log: String::from_utf8_lossy(&job.log_end).into_owned() }
        }))
    }

    /// Fetches the log with this digest. Without a digest, fetches the output so far of a running check, or else the
    /// log of the commit's last failed try, or else that of its last try.
    ///
    /// # Errors
    /// [`Failure`] if there is no such log, or if the log's bytes do not match the digest.
    pub async fn check_log(&self, target: &CheckedCommit, digest: Option<Digest>) -> Result<CheckLog, Failure> {
        let digest = match digest {
            Some(digest) => digest,
            None => {
                let checks = self.latest_checks(target).await?;
                if let Some(log) = self.live_log(&checks).await? {
                    return Ok(log);
                }
                let tries = checks.tries;
                // For each try that has ended: whether it has failed, and the digest of its log.
                let ended = tries.iter().filter_map(|check_try| {
                    Some((check_try.state != "passed", check_try.log_digest.as_ref()?.parse().ok()?))
                });
                // Among equal keys, `max_by_key` returns the last.
                let (_, digest) = ended.max_by_key(|(has_failed, _)| *has_failed).ok_or_else(|| {
                    Failure::usage("no check of this commit has ended").hint("redlatch land requests the checks")
                })?;
                digest
            }
        };
        let client = &self.for_call().await?;
        let (signer, in_force) = client.signer().await?;
        let git = Git::in_folder(&target.source);
        let remote = GatedRemote::find(client, &signer, &in_force, &git, target.repository.as_ref(), &target.repo)?;
        let bytes = read_log(&git, &remote.address, &digest).await?;
        Ok(CheckLog { log_digest: digest.to_string(), log: String::from_utf8_lossy(&bytes).into_owned() })
    }
}

/// The end of the hint for a failed check, if the failure has used up a try. Only then does its receipt name a tree.
pub(crate) fn later_pass_hint(receipt: &GateReceipt) -> &'static str {
    if receipt.evidence_refs.is_empty() { "" } else { "; persons decide a later pass of the same files" }
}

/// The digest by which the leader lists the checks of a commit, from the texts of an answer.
pub(crate) fn candidate_of(repository: &str, commit: &str) -> Option<Digest> {
    Some(candidate_digest(&repository.parse::<Name>().ok()?, &Bytes(hex::decode(commit).ok()?)))
}

/// For how long a check has run, such as `2 min 5 s`.
pub fn running_time(running_ms: u64) -> String {
    match running_ms / 1_000 {
        seconds @ 0..60 => format!("{seconds} s"),
        seconds => format!("{} min {} s", seconds / 60, seconds % 60),
    }
}

/// Decodes a runner's receipt from the bytes of an envelope. `None` if the bytes are malformed, or the signature is
/// invalid.
pub(crate) fn receipt_in(bytes: &[u8]) -> Option<GateReceipt> {
    let signed = Envelope::from_canonical(bytes).ok()?.open::<GateReceipt>().ok()?;
    Some(signed.record().clone())
}

/// The reasons in this receipt why persons must decide the landing, even if the check has passed: the commit redefines
/// the check, weakens its tests, or changes guarded files.
pub(crate) fn reasons_for_persons(receipt: &GateReceipt) -> impl Iterator<Item = LandingNote> {
    let redefinition = receipt.redefinition().filter(|_| receipt.check.is_some());
    redefinition.into_iter().chain(receipt.weakenings()).chain(receipt.guarded())
}

/// The ref of the archive for the log with this digest. The first byte of the digest selects the archive, and the whole
/// digest is the name of the log's file in it.
pub fn log_archive(digest: &Digest) -> String {
    format!("{LOG_ARCHIVES}{:02x}", digest.0[0])
}

/// Fetches a log from a gated repository, and checks it against its digest. `git` is the caller's clone, which resolves
/// `address` if that is the name of a remote.
pub(crate) async fn read_log(git: &Git, address: &str, digest: &Digest) -> Result<Vec<u8>, Failure> {
    let unusable = |what: &str| Failure::new(ExitCode::Error, format!("the log {digest} {what}"));
    let missing = || unusable("is not in the repository").hint("redlatch check show lists the logs of a commit");
    let log_ref = format!("{LOGS}{digest}");
    let archive = log_archive(digest);
    let list = ["ls-remote", "--end-of-options", address, &log_ref, &archive];
    let refs = listed_refs(&git.for_remote().run(&list)?);
    // The log's own ref points directly at a blob. In an archive, `path` selects the log's file in the commit.
    let (id, path) = match refs.get(&log_ref) {
        Some(blob) => (blob, String::new()),
        None => (refs.get(&archive).ok_or_else(missing)?, format!(":{digest}")),
    };
    let (id, format) = ObjectId::of_bytes(id).ok_or_else(missing)?;
    let folder = tempfile::tempdir().map_err(GitError::Start)?;
    let scratch_clone = Git::init(folder.path(), format)?;
    let url = clone::url(git, address);
    let local_path = git.folder().join(&url);
    let url = if Path::exists(&local_path) { local_path.to_string_lossy().into_owned() } else { url };
    checkout::fetch(folder.path(), &url, &id, &Reporter::default())?;
    let name = format!("{id}{path}");
    scratch_clone.run(&["cat-file", "-e", &name]).map_err(|_| missing())?;
    let (bytes, _) = scratch_clone.run_limited(&["cat-file", "blob", &name], LOG_BYTES_MAX + 1, READ_TIMEOUT).await?;
    if Digest::of(&bytes) == *digest {
        Ok(bytes)
    } else {
        Err(unusable("is cut or changed: its content does not match its digest"))
    }
}

/// The last lines of a log. Each begins with a line break and a bar, so that none can pass for a line of redlatch.
pub fn log_end(log: &[u8]) -> String {
    let text = crate::logs::without_colours(&String::from_utf8_lossy(log));
    let lines: Vec<&str> = text.trim_end().lines().collect();
    let shown = lines[lines.len().saturating_sub(END_LINES)..].iter().map(|line| {
        let line: String = line.chars().take(LINE_CHARS_MAX).collect();
        format!("\n  | {}", escape::line(&line.replace('\t', "    ")))
    });
    shown.collect()
}
