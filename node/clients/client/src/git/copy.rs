//! Builds a temporary commit that differs from a given commit in a few files. A runner uses it to run a check on a
//! variant of the candidate, for example with the base's tests restored.

use super::{Git, GitError, ObjectId};

impl Git {
    /// Creates a child of the commit `parent` with these changes, and returns its id. `changes` is input for `git
    /// update-index -z --index-info`. The checkout and its index stay as they are.
    pub(crate) fn changed_copy(&self, parent: &ObjectId, changes: &[u8]) -> Result<ObjectId, GitError> {
        let (_, format) = ObjectId::of_bytes(parent.bytes()).ok_or(GitError::Unreadable("an id"))?;
        let folder = tempfile::tempdir().map_err(GitError::Start)?;
        let git = self.clone().with("GIT_INDEX_FILE", folder.path().join("index"));
        let parent = parent.to_string();
        git.run(&["read-tree", &parent])?;
        git.run_with_input(&["update-index", "-z", "--index-info"], changes)?;
        let tree = git.line(&["write-tree"])?;
        let author = ["-c", "user.name=redlatch", "-c", "user.email=redlatch@invalid"];
        let commit = ["commit-tree", "-p", &parent, "-m", "Change files for another run", &tree];
        git.resolve(&git.line(&[&author[..], &commit].concat())?, format)
    }

    /// Stores a file's content as a blob. Returns the entry that sets this file in the `changes` of
    /// [`Git::changed_copy`].
    pub(crate) fn index_line(&self, mode: &str, path: &[u8], content: &[u8]) -> Result<Vec<u8>, GitError> {
        let blob = self.run_with_input(&["hash-object", "-w", "--stdin"], content)?;
        Ok([mode.as_bytes(), b" ", blob.trim_ascii(), b"\t", path, b"\0"].concat())
    }
}
