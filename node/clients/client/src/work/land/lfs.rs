//! Uploads the Git LFS content of a landing.
//!
//! A commit contains only pointers to that content. A normal `git push` uploads the content in a hook, but `land` runs
//! no hooks, so `send` calls this module. Without the content, the branch could not be cloned. The search for pointers
//! needs only git, and not the program git-lfs.

use std::collections::BTreeSet;

use redlatch_base::exit::ExitCode;

use super::plan::LandingPlan;
use crate::checkout::lfs::{LfsPointer, next_blob};
use crate::client::Client;
use crate::failure::Failure;
use crate::git::{Git, GitError};
use crate::progress::Progress;

/// Leaves out the blobs that are too large to be a pointer.
const SMALL_BLOBS: &str = "--filter=blob:limit=1024";
/// Leaves out commits and trees.
const ONLY_BLOBS: [&str; 2] = ["--filter=object:type=blob", "--filter-provided-objects"];
/// Most object ids on one command line.
const IDS_PER_CALL: usize = 512;
/// The name of a temporary remote, which is defined only on the command line of the upload. If the repository's address
/// is a local path, Git LFS finds the server only through a remote with that path.
const REMOTE: &str = "redlatch-land";

/// Whether [`upload`] may have work: the landing creates the branch, or adds a pointer to it. This test reads only the
/// local clone, and most landings add no pointer.
pub(super) fn may_add_content(plan: &LandingPlan<'_>) -> Result<bool, GitError> {
    let old = hex::encode(&plan.land.old.0);
    Ok(old.is_empty() || !pointers(plan, [old.as_str()].into_iter())?.is_empty())
}

/// Uploads the content of every pointer that the landing adds to the repository's branches.
///
/// # Errors
/// [`Failure`] if git-lfs or some content is missing, or if the upload fails.
pub(super) fn upload(client: &Client, plan: &LandingPlan<'_>) -> Result<(), Failure> {
    let ids = new_content(plan)?;
    if ids.is_empty() {
        return Ok(());
    }
    let git = plan.git.for_remote();
    let count = ids.len();
    if git.run(&["lfs", "version"]).is_err() {
        let text = format!("refused: the landing adds {count} files of Git LFS, and git-lfs is not installed");
        return Err(Failure::new(ExitCode::Refused, text).hint("install git-lfs, then run this command again"));
    }
    // A configured remote keeps its own settings for Git LFS.
    let configured = configured_remote(plan);
    let remote = configured.as_deref().unwrap_or(REMOTE);
    let setting = format!("remote.{REMOTE}.url={}", absolute(plan, plan.remote));
    for ids in ids.chunks(IDS_PER_CALL) {
        let mut arguments = vec!["-c", &setting, "-c", "lfs.allowincompletepush=false"];
        arguments.extend(["lfs", "push", "--object-id", "--", remote]);
        arguments.extend(ids.iter().map(String::as_str));
        git.run(&arguments).map_err(|error| upload_failure(plan, error))?;
    }
    client.report(Progress::LfsUploaded(count));
    Ok(())
}

/// Makes an address absolute if it is an existing local path. Any other address is returned unchanged.
fn absolute(plan: &LandingPlan<'_>, address: &str) -> String {
    let path = plan.arguments.source.join(address).canonicalize();
    path.map_or_else(|_| address.to_owned(), |it| it.display().to_string())
}

/// The name of the clone's remote that `--repo` refers to, by name or by address. `None` if no configured
/// remote matches.
fn configured_remote(plan: &LandingPlan<'_>) -> Option<String> {
    let list = ["config", "--get-regexp", r"^remote\..*\.url$"];
    let remotes = plan.git.line(&list).ok()?;
    let address = absolute(plan, plan.remote);
    remotes.lines().find_map(|line| {
        let (name, url) = line.strip_prefix("remote.")?.split_once(".url ")?;
        (name == plan.remote || absolute(plan, url) == address).then(|| name.to_owned())
    })
}

fn upload_failure(plan: &LandingPlan<'_>, error: GitError) -> Failure {
    let messages = error.to_string();
    let is_missing = ["Unable to stat local media", "(missing)", "(corrupt)"].iter().any(|it| messages.contains(it));
    let reason = Failure::from(error);
    if is_missing {
        let text = format!("refused: the source repository lacks content of Git LFS: {}", reason.text);
        return Failure::new(ExitCode::Refused, text)
            .hint(format!("run git lfs fetch --all REMOTE {} in it, with a remote that has the content", plan.commit));
    }
    let text = format!("cannot upload the content of Git LFS: {}", reason.text);
    let hint = "no intent was frozen; check that the repository's host serves Git LFS to this user";
    Failure::new(reason.code, text).hint(reason.hint.unwrap_or_else(|| hint.to_owned()))
}

/// The ids of the LFS content that is in the commit's history, but in no branch of the gated repository.
fn new_content(plan: &LandingPlan<'_>) -> Result<Vec<String>, Failure> {
    let list = ["ls-remote", "--heads", "--end-of-options", plan.remote];
    let mut branches = plan.git.for_remote().run(&list)?;
    // The clone may not have fetched the newest tips, so also use its remote-tracking branches.
    if let Some(name) = configured_remote(plan) {
        let tracked = format!("refs/remotes/{name}/");
        branches.extend(plan.git.run(&["for-each-ref", "--format=%(objectname)", &tracked])?);
    }
    let branches = String::from_utf8_lossy(&branches);
    let tips = branches.lines().filter_map(|it| it.split('\t').next());
    Ok(pointers(plan, tips)?.into_iter().collect())
}

/// The content ids in all pointers that are reachable from the plan's commit, but not from the `excluded` commits.
fn pointers<'a>(plan: &LandingPlan<'_>, excluded: impl Iterator<Item = &'a str>) -> Result<BTreeSet<String>, GitError> {
    let mut range = vec![plan.commit.to_string()];
    range.extend(excluded.map(|it| format!("^{it}")));
    let list = [
        "rev-list",
        "--objects",
        "--no-object-names",
        SMALL_BLOBS,
        "--missing=allow-any",
        "--ignore-missing",
        "--stdin",
    ];
    let range = range.join("\n") + "\n";
    let blobs = match plan.git.run_with_input(&[&list[..], &ONLY_BLOBS].concat(), range.as_bytes()) {
        Ok(blobs) => blobs,
        // Before git 2.32, `rev-list` cannot leave out commits and trees.
        Err(_) => blobs_among(&plan.git, &plan.git.run_with_input(&list, range.as_bytes())?)?,
    };
    if blobs.is_empty() {
        return Ok(BTreeSet::new());
    }
    let contents = plan.git.run_with_input(&["cat-file", "--batch=%(objectsize)"], &blobs)?;
    ids_in(&contents).ok_or(GitError::Unreadable("cat-file"))
}

/// Keeps only the blobs among `objects`. Input and result have one object id on each line.
fn blobs_among(git: &Git, objects: &[u8]) -> Result<Vec<u8>, GitError> {
    let kinds = git.run_with_input(&["cat-file", "--batch-check=%(objecttype) %(objectname)"], objects)?;
    let lines = kinds.split_inclusive(|byte| *byte == b'\n');
    Ok(Vec::from_iter(lines.filter_map(|it| it.strip_prefix(b"blob "))).concat())
}

/// The content ids in those of the blobs that are pointers. `None` if the input is malformed. For each blob, the input
/// has a line with the size, then the content, then a line feed.
fn ids_in(mut blobs: &[u8]) -> Option<BTreeSet<String>> {
    let mut ids = BTreeSet::new();
    while !blobs.is_empty() {
        ids.extend(LfsPointer::parse(next_blob(&mut blobs)?).map(|it| it.id.to_string()));
    }
    Some(ids)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_only_real_pointers() {
        let pointer = |id: &str| format!("version https://git-lfs.github.com/spec/v1\noid sha256:{id}\nsize 5\n");
        let id = "ab".repeat(32);
        let quoted = format!("A pointer looks like this:\n{}", pointer(&"cd".repeat(32)));
        let blobs = [quoted, String::new(), pointer("--all"), pointer(&id)];
        let batch = blobs.map(|it| format!("{}\n{it}\n", it.len())).concat();
        assert_eq!(ids_in(batch.as_bytes()), Some(BTreeSet::from([id])));
        assert_eq!(ids_in(b"9\ncut"), None);
    }
}
