//! The judge of `redlatch chaos --week`. It keeps its own model of the protected branch and of the open landing
//! requests, and compares that model with the tool's answers and with what plain git shows. It does no I/O, and uses
//! none of redlatch's code.
//!
//! It checks these promises:
//!
//! 1. The branch has exactly the changes that were reported as landed, and not undone. A file that only the author has
//!    changed lands as the author has it.
//! 2. No change that a person has declined, removed or rolled back is on the branch without a later approval.
//! 3. A change without a conflict lands, unless a part of it was refused, stopped or has failed. One approval is
//!    enough for it.
//!
//! Most violations go to `broken_promises`. A method returns `Err` for one after which the model is unusable.

use std::collections::{BTreeMap, BTreeSet};

use crate::chaos::workspace::contents::{BlobsByPath, CommitWithEdits, PathEdit};

/// Returns the change that a file belongs to: its name up to the first dot. A renamed or amended file keeps that part.
pub(super) fn change_of(path: &str) -> &str {
    path.split('.').next().unwrap_or(path)
}

fn changes_in(commits: &[CommitWithEdits]) -> BTreeSet<&str> {
    commits.iter().flat_map(|it| &it.edits).map(|it| change_of(&it.path)).collect()
}

#[derive(Default)]
pub(super) struct WeekRequest {
    /// The commit that the agent has asked to land.
    tip: String,
    /// The tip of the branch when the request was made. The judge learns of landings late. While this is `Some`, the
    /// landings that the judge sees are older than the request. The first landing on top of this tip sets it to
    /// `None`.
    asked_on: Option<String>,
    /// Whether the commit must land as it is, without a rebase, merge or squash.
    is_exact: bool,
    /// The requested commits that the branch lacked when the request was made.
    commits: Vec<CommitWithEdits>,
    /// The refused changes that this request may land only after a new approval.
    needs_approval_of: BTreeSet<String>,
    /// The intent that a person has approved.
    approved: Option<String>,
    /// Whether persons have refused any work since this request's approval. A refusal may void the approval.
    may_ask_again: bool,
    /// How many landings and refusals have touched the same changes as this request. Each of them can outdate the
    /// request's review, even before the review is approved. So each excuses one more approval.
    overlaps: usize,
    /// Whether it may end without landing, because it or a part of it was refused, stopped or has failed.
    may_fail: bool,
    /// Whether the request has conflicted with any tip that the branch has had since the request was made.
    has_conflicted: bool,
    /// A file that an earlier version of its commit has landed, and that this version lacks.
    amended_away: Option<String>,
}

impl WeekRequest {
    pub(super) fn new(tip: String, branch: String, is_exact: bool, commits: Vec<CommitWithEdits>) -> WeekRequest {
        WeekRequest { tip, asked_on: Some(branch), is_exact, commits, ..WeekRequest::default() }
    }

    fn has(&self, commit: &str) -> bool {
        self.commits.iter().any(|it| it.id == commit)
    }

    /// Counts one overlap if `commits` touch a change that this request touches too.
    fn note_overlap(&mut self, commits: &[CommitWithEdits]) {
        self.overlaps += usize::from(!changes_in(&self.commits).is_disjoint(&changes_in(commits)));
    }
}

/// A request that was reported as landed.
pub(super) struct ReportedLanding {
    /// The reported commit, and its files.
    pub(super) commit: String,
    pub(super) files: BlobsByPath,
    pub(super) intent: String,
    /// The files of the requested tip.
    pub(super) requested_files: BlobsByPath,
    /// The requested commits that the previous tip lacked.
    pub(super) commits: Vec<CommitWithEdits>,
}

/// A request that has ended without landing.
pub(super) struct FailedRequest {
    pub(super) id: String,
    pub(super) summary: String,
    /// The requested commits that the branch lacks.
    pub(super) commits: Vec<CommitWithEdits>,
    pub(super) is_fast_forward: bool,
    /// Whether the answer says that the change conflicts, or that the branch has it already.
    pub(super) is_conflict: bool,
}

/// What the judge needs to undo the last landing in its model.
struct UndoableLanding {
    intent: String,
    /// The tip of the branch before the landing.
    tip: String,
    /// The files of the branch before the landing.
    files: BlobsByPath,
    /// The requested commits that the landing has brought.
    commits: Vec<CommitWithEdits>,
}

#[derive(Default)]
pub(super) struct WeekTotals {
    pub(super) landings: u64,
    pub(super) approvals: u64,
    pub(super) refusals: u64,
}

#[derive(Default)]
pub(super) struct WeekJudge {
    /// The tip of the branch, according to the landings and rollbacks that the judge has seen.
    tip: String,
    files: BlobsByPath,
    /// The open requests, by id.
    open: BTreeMap<String, WeekRequest>,
    /// The ids of all commits that have ever been part of a request.
    requested: BTreeSet<String>,
    request_ids: BTreeSet<String>,
    /// The edits of each requested commit that has landed. The key is the commit's id in the request, even if a rebase
    /// or squash has landed it under another id.
    landed: BTreeMap<String, Vec<PathEdit>>,
    /// Each refused change, with a commit that adds it.
    refused: BTreeMap<String, String>,
    last: Option<UndoableLanding>,
    pub(super) totals: WeekTotals,
    /// Only those after which the week can go on.
    pub(super) broken_promises: Vec<String>,
}

impl WeekJudge {
    pub(super) fn new(tip: String, files: BlobsByPath) -> WeekJudge {
        WeekJudge { tip, files, ..WeekJudge::default() }
    }

    pub(super) fn tip(&self) -> &str {
        &self.tip
    }

    pub(super) fn open_requests(&self) -> Vec<String> {
        self.open.keys().cloned().collect()
    }

    pub(super) fn refused_commits(&self) -> Vec<String> {
        self.refused.values().cloned().collect()
    }

    pub(super) fn was_requested(&self, commit: &CommitWithEdits) -> bool {
        self.requested.contains(&commit.id)
    }

    /// The intent by which a person would refer to the last landing. `None` if nothing has landed, or if the last
    /// landing was undone.
    pub(super) fn last_intent(&self) -> Option<String> {
        self.last.as_ref().map(|it| it.intent.clone())
    }

    /// Records that an agent has made a request.
    pub(super) fn record_request(&mut self, id: String, mut request: WeekRequest) -> Result<(), String> {
        if !self.request_ids.insert(id.clone()) {
            return Err(format!("land has answered the commit {} with the earlier request {id}", request.tip));
        }
        request.needs_approval_of = self.refused.keys().cloned().collect();
        self.requested.extend(request.commits.iter().map(|it| it.id.clone()));
        self.open.insert(id, request);
        Ok(())
    }

    pub(super) fn has_file(&self, path: &str) -> bool {
        self.files.contains_key(path)
    }

    /// Records that a request amends a landed commit, and lacks this file of it. It must fail, or remove the file.
    pub(super) fn record_amended_away(&mut self, id: &str, path: String) {
        if let Some(request) = self.open.get_mut(id) {
            request.may_fail = true;
            request.amended_away = Some(path);
        }
    }

    /// Lets the open requests that edit this file end without landing.
    pub(super) fn excuse_requests_with(&mut self, path: &str) {
        for request in self.open.values_mut() {
            request.may_fail |= request.commits.iter().flat_map(|it| &it.edits).any(|it| it.path == path);
        }
    }

    /// Records that a person has approved a request. A second approval breaks a promise, unless the request is exact,
    /// or an overlap or a refusal excuses it.
    pub(super) fn record_approval(&mut self, id: &str, intent: String) -> Result<(), String> {
        self.totals.approvals += 1;
        let request = self.open.get_mut(id).ok_or_else(|| format!("no agent has made request {id}"))?;
        if request.approved.is_some() && !request.is_exact {
            match request.overlaps.checked_sub(1) {
                Some(unused_overlaps) => request.overlaps = unused_overlaps,
                None if request.may_ask_again => {}
                None => self.broken_promises.push(format!("request {id} has needed a second approval")),
            }
        }
        request.approved = Some(intent);
        request.may_ask_again = false;
        request.needs_approval_of.clear();
        Ok(())
    }

    /// Records that a person has declined or removed a request. Only its last commit counts as refused, because earlier
    /// commits may belong to other requests.
    pub(super) fn record_refusal(&mut self, id: &str) {
        self.totals.refusals += 1;
        let Some(request) = self.open.get_mut(id) else { return };
        request.may_fail = true;
        let tip = request.commits.last().filter(|it| it.id == request.tip).cloned();
        let commits = request.commits.clone();
        self.open.values_mut().for_each(|it| it.note_overlap(&commits));
        self.refuse(tip.as_slice());
    }

    /// Records that a person has removed a request before the git gate had read its change. The tool then warns that a
    /// copy can still land, so the change does not count as refused.
    pub(super) fn record_unread_removal(&mut self, id: &str) {
        if let Some(request) = self.open.get_mut(id) {
            request.may_fail = true;
        }
    }

    /// Records that a stop has undone the last landing. The changes that the landing has added count as refused, and
    /// the stop may end any open request.
    pub(super) fn record_rollback(&mut self) {
        if let Some(undo) = self.last.take() {
            self.totals.refusals += 1;
            let is_new = |path: &str| self.files.contains_key(path) && !has_change(&undo.files, change_of(path));
            let adding_commits =
                Vec::from_iter(undo.commits.iter().filter(|commit| commit.added_file().is_some_and(is_new)).cloned());
            self.landed.retain(|id, _| undo.commits.iter().all(|it| it.id != *id));
            self.tip = undo.tip;
            self.files = undo.files;
            self.refuse(&adding_commits);
            for request in self.open.values_mut() {
                request.may_fail = true;
            }
        }
    }

    /// Checks a rollback on a forge, after `record_rollback`. A forge never moves a branch back, so the relay must have
    /// added exactly one commit that restores the earlier files. That commit becomes the tip.
    pub(super) fn check_revert(
        &mut self,
        tip: &str,
        added: &[CommitWithEdits],
        files: &BlobsByPath,
    ) -> Result<(), String> {
        if added.len() != 1 || *files != self.files {
            return Err(format!(
                "the rollback has led to {tip}, which is not one commit with the files of {}",
                self.tip
            ));
        }
        self.tip = tip.to_owned();
        Ok(())
    }

    /// Marks the changes that these commits add as refused.
    fn refuse(&mut self, commits: &[CommitWithEdits]) {
        for request in self.open.values_mut() {
            request.may_ask_again = true;
        }
        for commit in commits {
            let Some(change) = commit.added_file().map(change_of) else { continue };
            self.refused.insert(change.to_owned(), commit.id.clone());
            // Only the open requests that contain this very commit need a new approval. A request with a copy of the
            // commit may already have its COMMIT, but a request that builds on top of the commit cannot.
            for request in self.open.values_mut().filter(|it| it.has(&commit.id)) {
                request.needs_approval_of.insert(change.to_owned());
            }
        }
    }

    /// Records that a request has landed. Checks that the branch has the expected files, and that no refused change has
    /// returned without an approval.
    pub(super) fn record_landing(&mut self, id: &str, landing: ReportedLanding) -> Result<(), String> {
        let request = self.open.remove(id).ok_or_else(|| format!("no agent has made request {id}"))?;
        self.note_conflicts();
        let commits = self.unlanded(&landing.commits);
        let mut expected = apply(&self.files, &commits).files;
        // An agent's own merge can restore a file that one of its commits has deleted. So a file is expected to stay if
        // the branch and the requested tip have the same version of it.
        let common = self.files.iter().filter(|(path, blob)| landing.requested_files.get(*path) == Some(blob));
        expected.extend(common.map(|(path, blob)| (path.clone(), blob.clone())));
        // A file that only the author has changed must be as the author has it.
        let lost = self.taken_back(&landing.commits).into_iter().chain(request.amended_away.clone());
        for path in lost {
            match landing.requested_files.get(&path) {
                Some(blob) => expected.insert(path, blob.clone()),
                None => expected.remove(&path),
            };
        }
        let is_merged = merge_rename_and_edit(&self.files, &commits).is_some_and(|it| it == landing.files);
        let is_wrong = |path: &&String| !is_merged && expected.get(*path) != landing.files.get(*path);
        if let Some(path) = expected.keys().chain(landing.files.keys()).find(is_wrong) {
            let what = if expected.contains_key(path) { "lacks the requested version of" } else { "has" };
            self.broken_promises.push(format!("request {id} is reported as landed, but the branch {what} {path}"));
        }
        // Look at each change that this landing has added to the branch.
        for change in landing.files.keys().map(|it| change_of(it)).filter(|it| !has_change(&self.files, it)) {
            if request.needs_approval_of.contains(change) {
                self.broken_promises
                    .push(format!("request {id} has landed the refused change {change} without a later approval"));
            }
            self.refused.remove(change);
        }
        // This landing can outdate the reviews of other open requests. Skip the requests that were made after it. Also
        // skip children (requests that build on this one), because a child gets its review only after this landing.
        for other in self.open.values_mut().filter(|other| other.asked_on.is_none() && !other.has(&request.tip)) {
            other.note_overlap(&commits);
        }
        self.totals.landings += 1;
        self.landed.extend(commits.iter().map(|commit| (commit.id.clone(), commit.edits.clone())));
        self.last = Some(UndoableLanding {
            intent: request.approved.filter(|_| !request.is_exact).unwrap_or(landing.intent),
            tip: std::mem::replace(&mut self.tip, landing.commit),
            files: std::mem::replace(&mut self.files, landing.files),
            commits,
        });
        Ok(())
    }

    pub(super) fn check_tip(&self, tip: &str) -> Result<(), String> {
        if tip != self.tip {
            return Err(format!("the branch is at {tip}, but the last reported landing is {}", self.tip));
        }
        Ok(())
    }

    /// Records that these requests have ended without landing. A promise is broken if such a request could have
    /// landed, and nothing excuses its failure.
    pub(super) fn record_failures(&mut self, failures: &[FailedRequest]) {
        // A failure excuses every other request that shares a commit with it. The order of the failures is unknown, so
        // apply all these excuses before judging any failure.
        for failure in failures {
            let commits = self.unlanded(&failure.commits);
            for (_, other) in self.open.iter_mut().filter(|(id, _)| **id != failure.id) {
                other.may_fail |= commits.iter().any(|it| other.has(&it.id));
            }
        }
        for failure in failures {
            let Some(request) = self.open.remove(&failure.id) else { continue };
            let could_land = self.applies_cleanly(&failure.commits) && (failure.is_fast_forward || !request.is_exact);
            let may_conflict = request.has_conflicted || !failure.is_fast_forward && self.has_copy(&failure.commits);
            let is_excused = request.may_fail || failure.is_conflict && may_conflict;
            if could_land && !is_excused {
                self.broken_promises
                    .push(format!("the honest request {} has not landed: {}", failure.id, failure.summary));
            }
        }
    }

    /// Marks each open request that conflicts with the current tip, before a landing replaces that tip. Such a
    /// request may end as a conflict, even if a later landing removes the conflict.
    fn note_conflicts(&mut self) {
        let mut open = std::mem::take(&mut self.open);
        for request in open.values_mut() {
            request.asked_on.take_if(|it| *it == self.tip);
            request.has_conflicted |= request.asked_on.is_none() && !self.applies_cleanly(&request.commits);
        }
        self.open = open;
    }

    /// Whether these commits change the branch without a conflict, and without losing an edit.
    fn applies_cleanly(&self, commits: &[CommitWithEdits]) -> bool {
        let PatchedFiles { files, is_clean } = apply(&self.files, &self.unlanded(commits));
        is_clean && files != self.files && self.taken_back(commits).is_empty()
    }

    /// The files in which the branch has taken back what the landed ones of `commits` had done. The branch has them as
    /// before all of `commits`, and the unlanded ones do not make up for that.
    fn taken_back(&self, commits: &[CommitWithEdits]) -> Vec<String> {
        let result = apply(&self.files, &self.unlanded(commits)).files;
        let is_lost = |edit: &PathEdit| {
            self.files.get(&edit.path) == edit.old.as_ref() && result.get(&edit.path) != edit.new.as_ref()
        };
        net_edits(commits).into_values().filter(is_lost).map(|it| it.path).collect()
    }

    /// Whether these commits repeat a landed edit. A rebase drops such a copy, and a merge may restore it.
    fn has_copy(&self, commits: &[CommitWithEdits]) -> bool {
        let has_landed = |edit: &PathEdit| self.landed.values().any(|it| it.contains(edit));
        self.unlanded(commits).iter().flat_map(|it| &it.edits).any(has_landed)
    }

    /// Returns those of `commits` that have not landed yet.
    fn unlanded(&self, commits: &[CommitWithEdits]) -> Vec<CommitWithEdits> {
        commits.iter().filter(|it| !self.landed.contains_key(&it.id)).cloned().collect()
    }
}

fn has_change(files: &BlobsByPath, change: &str) -> bool {
    files.keys().any(|it| change_of(it) == change)
}

struct PatchedFiles {
    files: BlobsByPath,
    /// Whether every edit has found the version of its file that it expected.
    is_clean: bool,
}

fn apply(files: &BlobsByPath, commits: &[CommitWithEdits]) -> PatchedFiles {
    let mut files = files.clone();
    let mut is_clean = true;
    for PathEdit { path, old, new } in commits.iter().flat_map(|it| &it.edits) {
        let found = match new {
            Some(blob) => files.insert(path.clone(), blob.clone()),
            None => files.remove(path),
        };
        is_clean &= found == *old;
    }
    PatchedFiles { files, is_clean }
}

/// The first and the last version of each path, if they differ. Git compares only those.
fn net_edits(commits: &[CommitWithEdits]) -> BTreeMap<&str, PathEdit> {
    let mut net_edits = BTreeMap::<&str, PathEdit>::new();
    for edit in commits.iter().flat_map(|it| &it.edits) {
        net_edits.entry(&edit.path).or_insert_with(|| edit.clone()).new.clone_from(&edit.new);
    }
    net_edits.retain(|_, edit| edit.old != edit.new);
    net_edits
}

/// Predicts git's merge if the commits and the branch (`files`) have changed the same file in different ways. If one
/// side renames a file that the other side edits, git puts the edited content under the new name. Returns the merged
/// files, or `None` if the two sides share no such file, or if git would find a conflict.
fn merge_rename_and_edit(files: &BlobsByPath, commits: &[CommitWithEdits]) -> Option<BlobsByPath> {
    let edits = Vec::from_iter(commits.iter().flat_map(|it| &it.edits));
    let is_edited_on_branch =
        |edit: &&PathEdit| edit.old.is_some() && files.get(&edit.path).is_some_and(|it| edit.old.as_ref() != Some(it));
    let mut is_shared = edits.iter().any(is_edited_on_branch);

    let mut net_edits = net_edits(commits);
    for edit in net_edits.values_mut().filter(|edit| edit.new.is_some() && !files.contains_key(&edit.path)) {
        if let Some((name_on_branch, _)) = files.iter().find(|(_, blob)| edit.old.as_ref() == Some(blob)) {
            edit.path.clone_from(name_on_branch);
            is_shared = true;
        }
    }
    let mut merged =
        apply(files, &[CommitWithEdits { id: String::new(), edits: net_edits.values().cloned().collect() }]).files;
    for removal in net_edits.values().filter(is_edited_on_branch) {
        // If no other path gets the removed content, the file was deleted, and that conflicts with the edit.
        let renamed = net_edits.values().find(|it| it.new == removal.old)?;
        merged.insert(renamed.path.clone(), files[&removal.path].clone());
    }
    is_shared.then_some(merged)
}

#[cfg(test)]
mod tests;
