//! Tries a check before it judges a landing: it must pass on the branch's head, and fail if the sources are broken.

use std::path::{Path, PathBuf};

use redlatch_types::records::{CheckV1, GateReceiptV1, GateVerdict, ProtectionV1, Text, path_matcher};
use redlatch_types::{Bytes, Digest};
use serde::{Deserialize, Serialize};

use crate::attest::isolated::Workspace;
use crate::attest::setup::{SETUP_CACHED, SETUP_FAILED};
use crate::attest::{Attest, Cache, Sandbox};
use crate::checks::cause::likely_cause;
use crate::checks::log_end;
use crate::failure::{Failure, usage};
use crate::git::{Git, ObjectId};

pub use redlatch_journal::summary::TrialVerdict;

/// The argument with which `redlatch-runner` runs a trial. The next one is a file with the [`Request`].
pub const COMMAND: &str = "try";
/// The file in a development organism that has the last [`Trial`].
pub const FILE: &str = "trial.json";

/// The endings of the files that a trial breaks. It also breaks executable files.
const SOURCE_ENDINGS: [&str; 30] = [
    "py", "pyx", "js", "mjs", "cjs", "jsx", "ts", "mts", "cts", "tsx", "vue", "svelte", "rs", "go", "java", "kt",
    "scala", "groovy", "c", "h", "cc", "cpp", "hpp", "cs", "rb", "php", "pl", "pm", "swift", "sh",
];
/// Not valid in any of these languages.
const BROKEN: &[u8] = b") ] } redlatch has broken this file on purpose\n";

/// What `redlatch-runner` needs for a trial.
#[derive(Serialize, Deserialize)]
pub struct Request<S> {
    /// The canonical bytes of the check.
    pub check: Vec<u8>,
    /// The canonical bytes of the repository's protection, which says what tags a checkout gets.
    pub protection: Vec<u8>,
    /// Path or URL of the repository.
    pub repo: String,
    /// The section `[sandbox]` of a runner.
    pub sandbox: S,
    /// A folder for the trial alone.
    pub folder: PathBuf,
}

/// The result of a trial.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    /// Digest of the check's definition.
    pub check: String,
    /// What the trial has shown.
    #[serde(with = "Verdict")]
    pub verdict: TrialVerdict,
    /// The same for people. Further lines are the end of a log.
    pub text: String,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "TrialVerdict", rename_all = "snake_case")]
enum Verdict {
    Sound,
    NoSources,
    HeadFails,
    BrokenPasses,
}

impl Trial {
    /// The last trial in the folder of a development organism.
    pub fn stored(organism: &Path) -> Option<Trial> {
        serde_json::from_slice(&std::fs::read(organism.join(FILE)).ok()?).ok()
    }
}

/// Runs a check on the default branch of a repository, and on a copy with broken sources. The sandbox must be the trial's own,
/// because the branch fills its cache.
///
/// # Errors
/// [`Failure`] if the repository does not answer, or if the sandbox does not work.
pub async fn run(
    check: &CheckV1,
    protection: ProtectionV1,
    repo: &str,
    sandbox: &dyn Sandbox,
) -> Result<Trial, Failure> {
    let (branch, id) = crate::clone::default_branch(&Git::in_folder(Path::new(".")), repo)?
        .ok_or_else(|| usage(&format!("{repo} has no default branch")))?;
    let (branch, id) = (branch.trim_start_matches("refs/heads/"), hex::encode(id));
    let attest = Attest::of(check.name.clone(), &check.repository, repo, &id, &check.command, check.time_limit_seconds);
    let mut workspace = Workspace::fetch(sandbox, &attest)?;
    workspace.terms = check.terms.clone();
    workspace.protection = Some(protection);
    workspace.setup_cache = Some((Digest::ZERO, Bytes(workspace.commit().bytes().to_vec())));
    let head = format!("{branch} ({id:.12})");
    let result = |verdict, text: String| Trial {
        check: check.digest().to_string(),
        text: format!("check {} {text}", check.name),
        verdict,
    };
    let (receipt, log) = workspace.run(None, None, Cache::None).await?;
    if !has_passed(&receipt) {
        return Ok(result(TrialVerdict::HeadFails, failure_text(&head, &receipt, &log)));
    }
    let Some(broken) = broken_copy(&workspace, check).await? else {
        return Ok(result(
            TrialVerdict::NoSources,
            format!("passes on {head}, which has no source file that the trial could break"),
        ));
    };
    Ok(match has_passed(&workspace.run_other(&broken, Cache::None).await?.0) {
        true => result(
            TrialVerdict::BrokenPasses,
            format!(
                "does not test the commit: it passes on {head}, and also if every source file is broken on purpose. \
             It may test an installed copy of the project, or find no tests."
            ),
        ),
        false => result(TrialVerdict::Sound, format!("passes on {head}, and fails if the source files are broken")),
    })
}

fn has_passed(receipt: &GateReceiptV1) -> bool {
    receipt.verdict_and_findings.verdict == GateVerdict::Passed
}

fn failure_text(head: &str, receipt: &GateReceiptV1, log: &[u8]) -> String {
    let found = &receipt.verdict_and_findings;
    let findings = Vec::from_iter(found.findings.iter().map(Text::as_str).filter(|it| *it != SETUP_CACHED));
    let cause = likely_cause(log).unwrap_or(match found.verdict {
        GateVerdict::NothingChecked => "the command prints nothing: make it print what it checks",
        _ if findings.contains(&SETUP_FAILED) => "the setup does not fit this project: choose another one with --setup",
        _ => "a test fails on that commit, or needs what only your machine has, such as a service, a submodule, or your own \
              node_modules or .venv",
    });
    format!(
        "fails on {head}, so the environment or that commit is at fault: {}. Likely cause: {cause}.{}",
        findings.join("; "),
        log_end(log)
    )
}

/// The entries of `git ls-tree -r -z` that are source files: mode and path. Tests and defining paths are none.
fn sources<'a>(check: &CheckV1, listing: &'a str) -> Vec<(&'a str, &'a str)> {
    let is_kept = path_matcher(&[&check.defining_paths[..], &check.terms.test_paths].concat());
    let entries = listing.split_terminator('\0').filter_map(|it| Some((it.get(..6)?, it.split_once('\t')?.1)));
    let has_ending = |path: &str| path.rsplit_once('.').is_some_and(|(_, it)| SOURCE_ENDINGS.contains(&it));
    let is_source = |mode, path| mode == "100755" || mode == "100644" && has_ending(path);
    // The script that a command names is the check, whatever its name.
    let is_named = |path| check.command.as_str().split_whitespace().any(|it| it == path);
    entries.filter(|(mode, path)| is_source(*mode, path) && !is_kept(path) && !is_named(*path)).collect()
}

/// A child of the workspace's commit in which every source file is broken. `None` if there is no source file.
async fn broken_copy(workspace: &Workspace<'_>, check: &CheckV1) -> Result<Option<ObjectId>, Failure> {
    let head = workspace.commit().to_string();
    let listing = workspace.list(&["ls-tree", "-r", "-z", &head]).await?;
    let sources = sources(check, &listing);
    if sources.is_empty() {
        return Ok(None);
    }
    let git = workspace.git().clone().with("GIT_INDEX_FILE", workspace.folder.path().join("broken"));
    let blob = git.run_with_input(&["hash-object", "-w", "--stdin"], BROKEN)?;
    let blob = String::from_utf8_lossy(blob.trim_ascii());
    let entries = sources.iter().map(|(mode, path)| format!("{mode} {blob}\t{path}\0"));
    git.run(&["read-tree", &head])?;
    git.run_with_input(&["update-index", "-z", "--index-info"], String::from_iter(entries).as_bytes())?;
    let tree = git.line(&["write-tree"])?;
    let commit = git.line(&[
        "-c",
        "user.name=redlatch",
        "-c",
        "user.email=redlatch@localhost",
        "commit-tree",
        "-m",
        "Break the sources",
        "-p",
        &head,
        &tree,
    ])?;
    Ok(Some(git.resolve(&commit, git.format()?)?))
}
