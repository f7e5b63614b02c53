//! Tests what the relay assumes of a forge, for `gate connect`, `gate check` and `gate rehearse`.
//!
//! The tests touch no branch of the users. They push refs below `refs/redlatch/trial/`, and a fence that no
//! landing uses. The forge's rules protect that branch like every fence.

use redlatch_client::client::random;
use redlatch_gate::GateError;
use redlatch_gate::relay::{Fence, Forge, PushFailure};
use redlatch_types::records::Text;

use super::{FENCE_SUBJECT, FenceState, ForgeStore, PushedRef, fence_of, id_bytes};
use crate::forge::ForgeKind;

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

impl ForgeStore {
    /// Moves the trial fence forward by one commit. Returns its new tip.
    pub(crate) fn try_fence(&self) -> Result<Vec<u8>, GateError> {
        let trial = Text::lossy(TRIAL);
        let from = self.fence(&Text::lossy(TRIAL))?;
        let next = self.fence_commit(&from, 0, FenceState::Open)?;
        self.push_one(PushedRef { name: &fence_of(&trial), old: &from.head.0, new: &next })?;
        Ok(next)
    }

    /// Deletes all refs whose names begin with `prefix`.
    pub(crate) fn remove_below(&self, prefix: &str) -> Result<(), GateError> {
        let refs = self.all_refs()?;
        self.remove(&Vec::from_iter(refs.keys().filter(|it| it.starts_with(prefix)).cloned()), &refs)
    }

    /// Tests that the forge stores commits and blobs below `refs/redlatch/`. Returns the reason if it does not. This
    /// test can run before the rules are set.
    pub(crate) fn broken_storage(&self) -> Result<Option<String>, GateError> {
        let commit = self.fence_commit(&Fence::default(), 0, FenceState::Open)?;
        let blob = id_bytes(&self.write(&["hash-object", "-w", "--stdin"], "redlatch trial\n")?)?;
        let folder = format!("{TRIAL_REFS}{}/", random());
        let [of_commit, of_blob] = ["commit", "blob"].map(|it| format!("{folder}{it}"));
        let updates = [
            PushedRef { name: &of_commit, old: &[], new: &commit },
            PushedRef { name: &of_blob, old: &[], new: &blob },
        ];
        let stored = self.push_all(&updates, Some("redlatch-trial=1"));
        let removed = self.remove_below(&folder);
        let fault = refusal(stored)?.map(|it| it.to_string()).or(removed.err().map(|it| it.to_string()));
        Ok(fault.map(|cause| format!("the forge does not keep candidates and evidence below refs/redlatch/: {cause}")))
    }

    /// Tests the assumptions about protected branches. Returns the first one that does not hold, or `None` if all do.
    pub(crate) fn broken_protection(&self) -> Result<Option<String>, GateError> {
        let fence = fence_of(&Text::lossy(TRIAL));
        let tip = self.try_fence()?;
        let unrelated = self.fence_commit(&Fence::default(), 0, FenceState::Open)?;
        let unprotected = format!("{TRIAL_REFS}{}", random());
        // One atomic push creates an unprotected ref, and rewrites the protected fence. The forge must refuse both.
        let creation = PushedRef { name: &unprotected, old: &[], new: &tip };
        let rewrite = PushedRef { name: &fence, old: &tip, new: &unrelated };
        let forced = self.push_all(&[creation, rewrite], None);
        let is_created = self.all_refs()?.contains_key(&unprotected);
        if is_created {
            self.remove_below(&unprotected)?;
        }
        Ok(match refusal(forced)? {
            None => Some("the forge lets the relay rewrite a protected branch".to_owned()),
            Some(_) if is_created => Some("the forge does not push atomically".to_owned()),
            Some(_) if self.api.config.kind == ForgeKind::Github => self.refused_workflow(&fence, &tip)?,
            Some(_) => None,
        })
    }

    /// Tests that GitHub lets the relay push a workflow: adds one to the fence, and removes it again. Returns the
    /// reason if GitHub refuses. The workflow's text is unique, because GitHub demands no permission for a file that
    /// another branch already has.
    fn refused_workflow(&self, fence: &str, tip: &[u8]) -> Result<Option<String>, GateError> {
        let mut id = self.write(&["hash-object", "-w", "--stdin"], &format!("# {}\n{WORKFLOW}", random()))?;
        for (kind, name) in [("100644 blob", "redlatch-trial.yml"), ("040000 tree", "workflows")] {
            id = self.write(&["mktree"], &format!("{kind} {id}\t{name}\n"))?;
        }
        let tree = self.fence_tree(&format!("040000 tree {id}\t.github\n"))?;
        let commit = self.new_commit(&tree, tip, &format!("{FENCE_SUBJECT}\n\nTest the permission Workflows."))?;
        match refusal(self.push_all(&[PushedRef { name: fence, old: tip, new: &commit }], None))? {
            Some(failure) => {
                Ok(Some(format!("the relay needs the permission Workflows to land or undo a workflow: {failure}")))
            }
            None => self.try_fence().map(|_| None),
        }
    }
}
