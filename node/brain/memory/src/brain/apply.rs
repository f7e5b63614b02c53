//! Answers the requests `prove` and `apply`, with which an agent edits files through the brain.
//!
//! `prove` shows the agent what depends on a file, and records that in a [`ProofMark`]. `apply` turns a patch into a
//! candidate commit, but only if the agent has a valid proof mark for every file that the patch touches. The commit
//! uses those marks up.

use redlatch_brain_model::record::{Apply, Candidate, ProofMark, Prove, TouchedFile};
use redlatch_brain_model::{BrainAnswer, Confidence, Impact};
use redlatch_types::Digest;

use super::{RequestHandler, is_within};
use crate::entry::{TEXT_BYTES_MAX, plain_text};
use crate::error::{Error, at_most};
use crate::marks::{MARK_SECONDS, has_same_agent_and_path, why_invalid};
use crate::patch::{FileDifference, PackedCommit, PatchedTree, receive};
use crate::pin::plain_path;

/// The most unused marks that one agent may hold.
const MARKS_MAX: usize = 1_024;
const TARGET_BYTES_MAX: usize = 4_096;

impl RequestHandler<'_> {
    /// The mark that the caller would get now for the file at `path`. `blob` is the git id of the file's content, or
    /// `None` for a file that does not exist yet.
    fn mark(&self, path: &str, blob: Option<String>) -> ProofMark {
        let brain = &self.brain;
        // The generation alone does not identify a snapshot, because a clone restarts that counter when its cache is
        // removed. So the scope includes the snapshot's digest too.
        let scope =
            serde_json::json!([brain.name, brain.paths.patterns(), self.mission_id(), brain.view.snapshot.digest()]);
        ProofMark {
            agent: self.caller.subject.clone(),
            scope: Digest::of(scope.to_string().as_bytes()).to_string(),
            path: path.to_owned(),
            digest: blob.unwrap_or_else(|| "new".to_owned()),
            generation: brain.view.generation,
            expires: self.now_ms / 1_000 + MARK_SECONDS,
        }
    }

    /// Answers with the impact of changing the target, and stores a mark for the target's file.
    pub(super) fn prove(&self, request: &Prove) -> Result<BrainAnswer, Error> {
        at_most("bytes in the target", request.target.len(), TARGET_BYTES_MAX)?;
        let view = self.brain.view;
        let target = request.target.trim();
        // A target with a colon is a part of a file, such as `PATH:SYMBOL`, unless a file has exactly that name.
        let (path, target) = if target.contains(':') && view.snapshot.find(target).is_none() {
            (view.anchor(target)?.path, target.to_owned())
        } else {
            plain_path(target).map(|plain| (plain.clone(), plain))?
        };
        let file = view.snapshot.find(&path).map(|it| &view.snapshot.files()[it]);
        let answer = match file {
            Some(_) => self.impact(&Impact { target, limit: None })?,
            None => self.add_blocks_and_records(self.new_file(&path)?, Some(&path))?,
        };
        let mark = self.mark(&path, file.map(|it| it.blob.to_string()));
        self.brain.marks.change(|marks| {
            marks.retain(|earlier| !has_same_agent_and_path(earlier, &mark) && earlier.expires > self.now_ms / 1_000);
            marks.push(mark.clone());
            at_most("unused marks", marks.iter().filter(|it| it.agent == mark.agent).count(), MARKS_MAX)
        })?;
        Ok(BrainAnswer { mark: Some(mark), ..answer })
    }

    /// The answer of `prove` for a path that is not in the snapshot. Fails if the path is a folder or is not served.
    fn new_file(&self, path: &str) -> Result<BrainAnswer, Error> {
        let view = self.brain.view;
        let reason = match view.snapshot.files().iter().find(|it| is_within(&it.path, path)) {
            // `is_within` ignores letter case, so a match of equal length is the same path in another case.
            Some(file) if file.path.len() == path.len() => {
                format!("{path} is a new file: {} differs in letter case", file.path)
            }
            Some(_) => {
                return Err(Error::Invalid(format!("{path} is a folder: prove each file")));
            }
            None => format!("{path} is a new file, so nothing depends on it"),
        };
        if self.brain.paths.permits(path) {
            Ok(view.answer(Confidence::Verify, reason))
        } else {
            Err(Error::Refused(format!("{path} is outside the served paths")))
        }
    }

    /// Creates a commit from the patch, and uses up the caller's marks for the touched files. A request without a
    /// message is only a preview, which lists the touched files.
    pub(super) fn apply(&self, request: &Apply) -> Result<BrainAnswer, Error> {
        let view = self.brain.view;
        let message = request.message.as_deref().map(plain_text);
        if message
            .as_ref()
            .is_some_and(|message| message.is_empty() || message.len() > TEXT_BYTES_MAX || message.contains('\0'))
        {
            return Err(Error::Invalid(format!("the message must have 1 to {TEXT_BYTES_MAX} bytes, and no zero byte")));
        }
        let patched = PatchedTree::new(view.repository, view.snapshot.commit(), self.brain.paths, &request.patch)?;
        let differences = patched.differences(self.brain.paths)?;
        let Some(message) = message else {
            let candidate =
                Candidate { files: self.touched(&differences, &self.brain.marks.all()?), ..Candidate::default() };
            return Ok(BrainAnswer {
                candidate: Some(candidate),
                ..view.answer(Confidence::Verify, "this is a preview: add a message to create the commit")
            });
        };
        self.brain.marks.change(|marks| {
            let files = self.touched(&differences, marks);
            let unproven: Vec<String> =
                files.iter().filter_map(|file| Some(format!("{}: {}", file.path, file.unproven.as_ref()?))).collect();
            if !unproven.is_empty() {
                return Err(Error::Unproven(unproven.join("; ")));
            }
            // Use up the marks. If a later step fails, `change` discards this removal.
            marks.retain(|mark| mark.agent != self.caller.subject || files.iter().all(|it| it.path != mark.path));
            let PackedCommit { commit, pack } =
                patched.commit(&message, &self.caller.subject, &self.email(), self.now_ms / 1_000)?;
            let candidate = Candidate { files, commit: Some(commit), pack: Some(hex::encode(pack)) };
            let mut answer = BrainAnswer {
                candidate: Some(candidate),
                ..view.answer(Confidence::Act, "the commit is on no branch: it lands by the ordinary decision")
            };
            if !self.caller.is_remote {
                receive(view.repository, &mut answer)?;
            }
            Ok(answer)
        })
    }

    /// Describes each file that the patch touches: how it changes and, if the caller lacks a valid mark for it, why.
    fn touched(&self, differences: &[FileDifference], marks: &[ProofMark]) -> Vec<TouchedFile> {
        let touched = |difference: &FileDifference| {
            let change = match (&difference.old, difference.is_deleted) {
                (None, _) => "added",
                (_, true) => "deleted",
                _ => "changed",
            };
            let unproven = why_invalid(marks, &self.mark(&difference.path, difference.old.clone()));
            TouchedFile {
                path: difference.path.clone(),
                change: change.to_owned(),
                unproven: unproven.map(str::to_owned),
            }
        };
        differences.iter().map(touched).collect()
    }

    /// The author's email address for the commit: git's `user.email` if the brain runs in the caller's own clone and
    /// that setting exists, and otherwise a placeholder.
    fn email(&self) -> String {
        let configured = if self.caller.is_remote {
            None
        } else {
            crate::patch::git_setting(self.brain.view.repository, "user.email")
        };
        configured.unwrap_or_else(|| format!("{}@redlatch.invalid", self.caller.subject))
    }
}
