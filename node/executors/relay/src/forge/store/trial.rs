//! Tests what the relay assumes of a forge, for `gate connect`, `gate check` and `gate rehearse`.
//!
//! The tests touch no branch of the users. They push refs below `refs/redlatch/trial/`, and the *trial fence*. The
//! forge's rules protect that branch like every fence, but no landing uses it.

use redlatch_client::client::random;
use redlatch_gate::GateError;
use redlatch_gate::relay::{Fence, Forge, PushFailure};
use redlatch_types::records::Text;

use super::{FENCE_SUBJECT, Store, fence_of, id_bytes};
use crate::forge::Kind;

/// The made-up ref name from which the name of the trial fence is derived. No real ref has this name.
pub(super) const TRIAL: &str = "trial";
/// Where the other refs of a trial are.
pub(super) const TRIAL_REFS: &str = "refs/redlatch/trial/";
/// A workflow for GitHub Actions that no event starts.
const WORKFLOW: &str = "on: workflow_call\njobs: { trial: { runs-on: ubuntu-latest, steps: [{ run: 'true' }] } }\n";

/// Why the forge has refused a push. `None` if the push has succeeded, and an error if its outcome is unknown.
fn refusal(pushed: Result<(), PushFailure>) -> Result<Option<PushFailure>, GateError> {
    match pushed {
        Err(PushFailure::Lost(reason)) => Err(GateError::Unavailable(reason)),
        pushed => Ok(pushed.err()),
    }
}

impl Store {
    /// Moves the trial fence forward by one commit. Returns its new head.
    pub(crate) fn try_fence(&self) -> Result<Vec<u8>, GateError> {
        let trial = Text::lossy(TRIAL);
        let from = self.fence(&Text::lossy(TRIAL))?;
        let next = self.fence_commit(&from, 0, false)?;
        self.push_one((&fence_of(&trial), &from.head.0, &next))?;
        Ok(next)
    }

    /// Deletes all refs whose names begin with `prefix`.
    pub(crate) fn remove_below(&self, prefix: &str) -> Result<(), GateError> {
        let refs = self.refs(true)?;
        self.remove(&Vec::from_iter(refs.keys().filter(|it| it.starts_with(prefix)).cloned()), &refs)
    }

    /// Tests that the forge stores commits and blobs below `refs/redlatch/`. Returns the reason if it does not. This
    /// test can run before the rules are set.
    pub(crate) fn broken_storage(&self) -> Result<Option<String>, GateError> {
        let commit = self.fence_commit(&Fence::default(), 0, false)?;
        let blob = id_bytes(&self.write(&["hash-object", "-w", "--stdin"], "redlatch trial\n")?)?;
        let folder = format!("{TRIAL_REFS}{}/", random());
        let [of_commit, of_blob] = ["commit", "blob"].map(|it| format!("{folder}{it}"));
        let stored = self.push_all(&[(&of_commit, &[], &commit), (&of_blob, &[], &blob)], Some("redlatch-trial=1"));
        let removed = self.remove_below(&folder);
        let fault = refusal(stored)?.map(|it| it.to_string()).or(removed.err().map(|it| it.to_string()));
        Ok(fault.map(|it| format!("the forge does not keep candidates and evidence below refs/redlatch/: {it}")))
    }

    /// Tests the assumptions about protected branches. Returns the first one that does not hold, or `None` if all do.
    pub(crate) fn broken_protection(&self) -> Result<Option<String>, GateError> {
        let fence = fence_of(&Text::lossy(TRIAL));
        let head = self.try_fence()?;
        let unrelated = self.fence_commit(&Fence::default(), 0, false)?;
        let free = format!("{TRIAL_REFS}{}", random());
        // One atomic push creates an unprotected ref, and rewrites the protected fence. The forge must refuse both.
        let forced = self.push_all(&[(&free, &[], &head), (&fence, &head, &unrelated)], None);
        let is_free_moved = self.refs(true)?.contains_key(&free);
        if is_free_moved {
            self.remove_below(&free)?;
        }
        Ok(match refusal(forced)? {
            None => Some("the forge lets the relay rewrite a protected branch".to_owned()),
            Some(_) if is_free_moved => Some("the forge does not push atomically".to_owned()),
            Some(_) if self.api.config.kind == Kind::Github => self.refused_workflow(&fence, &head)?,
            Some(_) => None,
        })
    }

    /// Tests that GitHub lets the relay push a workflow: adds one to the fence, and removes it again. Returns the
    /// reason if GitHub refuses. The workflow's text is unique, because GitHub demands no permission for a file that
    /// another branch already has.
    fn refused_workflow(&self, fence: &str, head: &[u8]) -> Result<Option<String>, GateError> {
        let mut id = self.write(&["hash-object", "-w", "--stdin"], &format!("# {}\n{WORKFLOW}", random()))?;
        for (kind, name) in [("100644 blob", "redlatch-trial.yml"), ("040000 tree", "workflows")] {
            id = self.write(&["mktree"], &format!("{kind} {id}\t{name}\n"))?;
        }
        let tree = self.fence_tree(&format!("040000 tree {id}\t.github\n"))?;
        let commit = self.new_commit(&tree, head, &format!("{FENCE_SUBJECT}\n\nTest the permission Workflows."))?;
        match refusal(self.push_all(&[(fence, head, &commit)], None))? {
            Some(it) => Ok(Some(format!("the relay needs the permission Workflows to land or undo a workflow: {it}"))),
            None => self.try_fence().map(|_| None),
        }
    }
}
