//! Fetches the commits that a shallow clone lacks, or the files that a partial clone lacks, from the clone's remote.
//!
//! These calls follow the clone's own configuration. So use them only on the caller's own clone. They add objects, and
//! change no ref.

use super::{Git, GitError, ObjectId};

/// Options of a fetch that only adds objects.
pub(crate) const FETCH_OBJECTS: [&str; 5] =
    ["fetch", "-q", "--no-tags", "--no-write-fetch-head", "--no-recurse-submodules"];

impl Git {
    /// Whether this repository is a shallow clone.
    pub fn is_shallow(&self) -> bool {
        let answer = self.line(&["rev-parse", "--is-shallow-repository"]);
        answer.is_ok_and(|it| it == "true")
    }

    /// The remote that has the missing objects, if this repository is a partial clone.
    pub fn promisor(&self) -> Option<String> {
        let listed = self.line(&["config", "--get-regexp", r"^remote\..*\.promisor$"]);
        let name = |line: &str| Some(line.strip_prefix("remote.")?.split_once(".promisor")?.0.to_owned());
        listed.ok()?.lines().find_map(name)
    }

    /// The command that fetches the missing history, if this repository is a shallow or partial clone.
    pub(crate) fn completing_command(&self) -> Option<&'static str> {
        if self.is_shallow() {
            Some("git fetch --unshallow")
        } else {
            self.promisor().map(|_| "git fetch --refetch --no-filter")
        }
    }

    /// Lets git fetch missing objects during calls to a remote repository, as it does for the user's own push.
    pub(crate) fn with_lazy_fetch(self) -> Git {
        Git { is_lazy: true, ..self }
    }

    /// Whether a shallow clone ends before the histories of two commits meet. The sign is a commit without parents in
    /// only one of the two histories, because git mistakes the last commit of a shallow clone for a root.
    pub(crate) fn is_cut_between(&self, one: &ObjectId, other: &ObjectId) -> Result<bool, GitError> {
        Ok(self.is_shallow() && !self.run(&["rev-list", "--max-parents=0", &format!("{one}...{other}")])?.is_empty())
    }

    /// Fetches the rest of a shallow clone's history.
    pub(crate) fn unshallow(&self, remote: &str) -> Result<(), GitError> {
        let options = ["--unshallow", "--refmap=", "--end-of-options", remote, "HEAD"];
        self.for_remote().run(&[&FETCH_OBJECTS[..], &options].concat()).map(drop)
    }

    /// Fetches the files of these commits that a partial clone lacks. Returns how many objects were missing.
    pub fn fetch_files(&self, commits: &[&str]) -> Result<usize, GitError> {
        let Some(remote) = self.promisor() else {
            return Ok(0);
        };
        // List the commits with their boundary, and remove the leading `-` with which git marks a boundary commit.
        let commits = self.line(&[&["rev-list", "--boundary"], commits].concat())?.replace('-', "") + "\n";
        let list_missing = ["rev-list", "--objects", "--quiet", "--missing=print", "--no-walk", "--stdin"];
        let options = ["--filter=blob:none", "--stdin", "--end-of-options", &remote];
        let fetch = [&["-c", "fetch.negotiationAlgorithm=noop"], &FETCH_OBJECTS[..], &options].concat();
        let mut count = 0;
        // Fetch twice, because the first fetch can bring trees that refer to further missing files.
        for _ in 0..2 {
            let listed = self.run_with_input(&list_missing, commits.as_bytes())?;
            let lines = listed.split_inclusive(|byte| *byte == b'\n');
            // Git marks each missing object with a leading `?`.
            let missing: Vec<&[u8]> = lines.filter_map(|it| it.strip_prefix(b"?")).collect();
            if missing.is_empty() {
                break;
            }
            self.for_remote().run_with_input(&fetch, &missing.concat())?;
            count += missing.len();
        }
        Ok(count)
    }
}
