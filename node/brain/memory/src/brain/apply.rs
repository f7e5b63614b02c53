//! `prove` gives a mark, and `apply` turns a patch and its marks into a candidate commit.

use redlatch_brain_model::record::{Apply, Candidate, Mark, Prove, Touched};
use redlatch_brain_model::{Answer, Impact, Verdict};
use redlatch_types::Digest;

use super::{Call, is_within};
use crate::entry::{TEXT_BYTES_MAX, plain_text};
use crate::error::{Error, at_most};
use crate::marks::{MARK_SECONDS, is_same_slot, why_void};
use crate::patch::{Difference, Patched, receive};
use crate::pin::plain_path;

/// The most unused marks of one agent.
const MARKS_MAX: usize = 1_024;
const TARGET_BYTES_MAX: usize = 4_096;

impl Call<'_> {
    /// The mark that the caller would get now for a file with this blob.
    fn mark(&self, path: &str, blob: Option<String>) -> Mark {
        let brain = &self.brain;
        // A clone counts generations again after its cache is removed, so the scope names the snapshot too.
        let scope =
            serde_json::json!([brain.name, brain.paths.patterns(), self.mission_id(), brain.view.snapshot.digest()]);
        Mark {
            agent: self.caller.subject.clone(),
            scope: Digest::of(scope.to_string().as_bytes()).to_string(),
            path: path.to_owned(),
            digest: blob.unwrap_or_else(|| "new".to_owned()),
            generation: brain.view.generation,
            expires: self.now_ms / 1_000 + MARK_SECONDS,
        }
    }

    pub(super) fn prove(&self, request: &Prove) -> Result<Answer, Error> {
        at_most("bytes in the target", request.target.len(), TARGET_BYTES_MAX)?;
        let view = self.brain.view;
        let target = request.target.trim();
        let (path, target) = if target.contains(':') && view.snapshot.find(target).is_none() {
            (view.anchor(target)?.path, target.to_owned())
        } else {
            plain_path(target).map(|it| (it.clone(), it))?
        };
        let file = view.snapshot.find(&path).map(|it| &view.snapshot.files()[it]);
        let answer = match file {
            Some(_) => self.impact(&Impact { target, limit: None })?,
            None => self.advise_on_change(self.new_file(&path)?, Some(&path))?,
        };
        let mark = self.mark(&path, file.map(|it| it.blob.to_string()));
        self.brain.marks.change(|marks| {
            marks.retain(|it| !is_same_slot(it, &mark) && it.expires > self.now_ms / 1_000);
            marks.push(mark.clone());
            at_most("unused marks", marks.iter().filter(|it| it.agent == mark.agent).count(), MARKS_MAX)
        })?;
        Ok(Answer { mark: Some(mark), ..answer })
    }

    fn new_file(&self, path: &str) -> Result<Answer, Error> {
        let view = self.brain.view;
        let reason = match view.snapshot.files().iter().find(|it| is_within(&it.path, path)) {
            Some(it) if it.path.len() == path.len() => {
                format!("{path} is a new file: {} differs in letter case", it.path)
            }
            Some(_) => {
                return Err(Error::Invalid(format!("{path} is a folder: prove each file")));
            }
            None => format!("{path} is a new file, so nothing depends on it"),
        };
        if self.brain.paths.permits(path) {
            Ok(view.answer(Verdict::Verify, reason))
        } else {
            Err(Error::Refused(format!("{path} is outside the served paths")))
        }
    }

    pub(super) fn apply(&self, request: &Apply) -> Result<Answer, Error> {
        let view = self.brain.view;
        let message = request.message.as_deref().map(plain_text);
        if message.as_ref().is_some_and(|it| it.is_empty() || it.len() > TEXT_BYTES_MAX || it.contains('\0')) {
            return Err(Error::Invalid(format!("the message must have 1 to {TEXT_BYTES_MAX} bytes, and no zero byte")));
        }
        let patched = Patched::new(view.repository, view.snapshot.commit(), self.brain.paths, &request.patch)?;
        let differences = patched.differences(self.brain.paths)?;
        let Some(message) = message else {
            let candidate =
                Candidate { files: self.touched(&differences, &self.brain.marks.all()?), ..Candidate::default() };
            return Ok(Answer {
                candidate: Some(candidate),
                ..view.answer(Verdict::Verify, "this is a preview: add a message to create the commit")
            });
        };
        self.brain.marks.change(|marks| {
            let files = self.touched(&differences, marks);
            let unproven: Vec<String> =
                files.iter().filter_map(|it| Some(format!("{}: {}", it.path, it.unproven.as_ref()?))).collect();
            if !unproven.is_empty() {
                return Err(Error::Unproven(unproven.join("; ")));
            }
            marks.retain(|mark| mark.agent != self.caller.subject || files.iter().all(|it| it.path != mark.path));
            let (commit, pack) = patched.commit(&message, &self.caller.subject, &self.email(), self.now_ms / 1_000)?;
            let candidate = Candidate { files, commit: Some(commit), pack: Some(hex::encode(pack)) };
            let mut answer = Answer {
                candidate: Some(candidate),
                ..view.answer(Verdict::Act, "the commit is on no branch: it lands by the ordinary decision")
            };
            if !self.caller.is_remote {
                receive(view.repository, &mut answer)?;
            }
            Ok(answer)
        })
    }

    fn touched(&self, differences: &[Difference], marks: &[Mark]) -> Vec<Touched> {
        let touched = |it: &Difference| {
            let change = match (&it.old, it.is_deleted) {
                (None, _) => "added",
                (_, true) => "deleted",
                _ => "changed",
            };
            let unproven = why_void(marks, &self.mark(&it.path, it.old.clone()));
            Touched { path: it.path.clone(), change: change.to_owned(), unproven: unproven.map(str::to_owned) }
        };
        differences.iter().map(touched).collect()
    }

    /// The address in a commit. On the caller's own clone it is git's.
    fn email(&self) -> String {
        let configured =
            if self.caller.is_remote { None } else { crate::patch::setting(self.brain.view.repository, "user.email") };
        configured.unwrap_or_else(|| format!("{}@redlatch.invalid", self.caller.subject))
    }
}
