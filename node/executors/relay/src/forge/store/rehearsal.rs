//! The pushes and fetches of `gate rehearse`. A rehearsal's commits share no history with the repository, so they
//! contain none of its CI workflows.

use redlatch_client::client::random;
use redlatch_gate::GateError;
use redlatch_gate::push::BRANCHES;
use redlatch_gate::relay::{Forge, PushFailure};
use redlatch_link::fetch_checks::checked_fetch;
use redlatch_types::records::{TAGS, Text};

use super::trial::{TRIAL, TRIAL_REFS};
use super::{ANSWER_TIMEOUT, ForgeStore, PushedRef, fence_of, id_bytes};
use crate::forge::rehearsal::{BASE, FOLDER};

pub(crate) struct BranchSize {
    pub(crate) commits: usize,
    pub(crate) files: usize,
}

impl ForgeStore {
    /// The name of the trial fence. Tests can use it as a protected branch on which no landing depends.
    pub(crate) fn trial_fence() -> String {
        fence_of(&Text::lossy(TRIAL))
    }

    /// The fences that a rehearsal creates.
    pub(crate) fn rehearsal_fences() -> [String; 2] {
        [ForgeStore::trial_fence(), fence_of(&Text::lossy(BASE))]
    }

    /// Counts at most `depth` commits, and makes this store shallow.
    pub(crate) fn size_of(&self, branch: &str, depth: usize) -> Result<BranchSize, GateError> {
        self.fetch(&format!("--depth={depth}"), &format!("+{branch}:refs/looked"))?;
        let count = |arguments: &[&str]| self.git.line(arguments).map(|it| it.lines().count());
        Ok(BranchSize {
            commits: count(&["rev-list", "refs/looked"])?,
            files: count(&["ls-tree", "-r", "refs/looked"])?,
        })
    }

    fn fetch(&self, option: &str, spec: &str) -> Result<(), GateError> {
        let options = ["-q", "--no-tags", option, "--end-of-options", &self.api.config.url, spec];
        self.remote(ANSWER_TIMEOUT)?.run(&checked_fetch(&options))?;
        Ok(())
    }

    fn new_blob(&self) -> Result<String, GateError> {
        self.write(&["hash-object", "-w", "--stdin"], &format!("{}\n", random()))
    }

    /// Creates a commit whose only file has new random content. If `parent` is empty, the commit has no parent.
    pub(crate) fn rehearsal_commit(&self, parent: &[u8]) -> Result<Vec<u8>, GateError> {
        let tree = self.write(&["mktree"], &format!("100644 blob {}\trehearsal.txt\n", self.new_blob()?))?;
        self.new_commit(&tree, parent, "Rehearse with redlatch [skip ci]")
    }

    /// Moves a ref from its present object to `new`, or deletes it if `new` is empty. Returns the forge's reason if
    /// the forge refuses, and `None` on success.
    pub(crate) fn try_move(&self, name: &str, new: &[u8]) -> Result<Option<String>, GateError> {
        let old = self.tip(&Text::lossy(name))?;
        match self.push_all(&[PushedRef { name, old: &old, new }], None) {
            Ok(()) => Ok(None),
            Err(PushFailure::Rejected(reason)) => Ok(Some(reason)),
            Err(failure) => Err(GateError::Unavailable(format!("cannot move {name}: {failure}"))),
        }
    }

    /// Tests that objects can be fetched by their ids. Pushes a new commit and a new blob below `refs/redlatch/`, and
    /// fetches both into the other local repository `reader`.
    pub(crate) fn try_fetch_by_id(&self, reader: &ForgeStore) -> Result<(), GateError> {
        let commit = self.rehearsal_commit(&[])?;
        let blob = self.new_blob()?;
        self.push_one(PushedRef { name: &format!("{TRIAL_REFS}{}", hex::encode(&commit)), old: &[], new: &commit })?;
        self.push_one(PushedRef { name: &format!("{TRIAL_REFS}{blob}"), old: &[], new: &id_bytes(&blob)? })?;
        reader.fetch_commit(&commit)?;
        reader.fetch("--no-write-fetch-head", &blob)
    }

    /// The branches and tags that git could mistake for the protected branch of a rehearsal.
    pub(crate) fn ambiguous_names() -> [String; 3] {
        [format!("{BRANCHES}{BASE}"), format!("{TAGS}{BASE}"), BASE.replacen(BRANCHES, TAGS, 1)]
    }

    /// Deletes each ref that a rehearsal can create, and no other.
    pub(crate) fn remove_rehearsal(&self) -> Result<(), GateError> {
        // Delete the ambiguous names first. While one of them exists, git refuses to delete the protected branch.
        let refs = self.all_refs()?;
        for name in ForgeStore::ambiguous_names().into_iter().filter(|it| refs.contains_key(it)) {
            self.remove(&[name], &refs)?;
        }
        let fences = ForgeStore::rehearsal_fences();
        let is_own = |name: &&String| fences.contains(name) || name.starts_with(FOLDER) || name.starts_with(TRIAL_REFS);
        self.remove(&Vec::from_iter(refs.keys().filter(is_own).cloned()), &refs)
    }
}
