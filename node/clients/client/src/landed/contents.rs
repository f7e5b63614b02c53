//! Lists the commits and trees that a landing adds to its branch, the lines that it changes, and the owner rules that
//! it touches.
//!
//! The proposer puts this list into the intent, so that the journal can recognise refused work and find the owners. The
//! git gate does not trust the proposer, and lists the commits, trees and lines again to compare them.

use std::collections::BTreeSet;

use futures::FutureExt;
use redlatch_link::changed_lines;
use redlatch_types::Bytes;
use redlatch_types::limits::{COMPARED_DEPTH_MAX, COMPARED_FOLDERS_MAX, COMPARED_PATH_BYTES_MAX, LANDING_FILES_MAX};
use redlatch_types::records::{ChangedLines, LandingContents, PathRules};

use crate::git::{Git, GitError, ObjectId};

fn parse_id(text: &str) -> Result<Bytes, GitError> {
    hex::decode(text).map(Bytes).map_err(|_| GitError::Unreadable("rev-list"))
}

/// Whether a change of these paths is within the limits of a verifier's comparison.
fn verifiers_can_compare(changed: &[String]) -> bool {
    let is_short =
        |path: &String| path.len() <= COMPARED_PATH_BYTES_MAX && path.matches('/').count() <= COMPARED_DEPTH_MAX;
    if changed.len() as u64 > LANDING_FILES_MAX || !changed.iter().all(is_short) {
        return false;
    }
    let folders = changed.iter().flat_map(|path| path.match_indices('/').map(|(end, _)| &path[..end]));
    (BTreeSet::from_iter(folders).len() as u64) < COMPARED_FOLDERS_MAX
}

pub(crate) struct NewestContents {
    pub(crate) contents: LandingContents,
    /// Whether the list lacks some ancestors.
    is_cut: bool,
}

impl Git {
    /// Lists the tree of `commit`, and those of its ancestors that are not in the history of `base`. If this repository
    /// lacks `base`, lists all ancestors.
    ///
    /// If the ancestors cannot all be listed, `listing` is `None`.
    pub fn contents(&self, commit: &ObjectId, base: Option<&ObjectId>) -> Result<LandingContents, GitError> {
        self.contents_above(commit, base.as_slice())
    }

    /// Like [`Git::contents`], but leaves out the histories of several bases.
    fn contents_above(&self, commit: &ObjectId, bases: &[&ObjectId]) -> Result<LandingContents, GitError> {
        let NewestContents { contents: newest, is_cut } = self.newest_contents(commit, bases)?;
        Ok(LandingContents { listing: newest.listing.filter(|_| !is_cut), ..newest })
    }

    /// Lists the tree of `commit` and its newest ancestors outside the histories of `bases`, at most `ANCESTORS_MAX` of
    /// them.
    pub(crate) fn newest_contents(&self, commit: &ObjectId, bases: &[&ObjectId]) -> Result<NewestContents, GitError> {
        let name = commit.to_string();
        // Ask for two more than the limit: the commit itself, and one extra ancestor that shows whether the list is
        // cut.
        let limit = format!("--max-count={}", LandingContents::ANCESTORS_MAX + 2);
        let excluded = Vec::from_iter(bases.iter().map(|it| format!("^{it}")));
        let mut arguments = vec!["rev-list", "--ignore-missing", "--format=%H %T %P", &limit, &name];
        arguments.extend(excluded.iter().map(String::as_str));
        let listed = self.line(&arguments)?;
        let mut tree = None;
        // Two ids for each ancestor: its commit and its tree.
        let mut ancestors = Vec::new();
        let mut has_root = false;
        for line in listed.lines().filter(|it| !it.starts_with("commit ")) {
            let ids = Vec::from_iter(line.split_whitespace());
            let [commit_id, tree_id, parents @ ..] = &ids[..] else {
                return Err(GitError::Unreadable("rev-list"));
            };
            has_root |= parents.is_empty();
            if *commit_id == name {
                tree = Some(parse_id(tree_id)?);
            } else {
                ancestors.extend([parse_id(commit_id)?, parse_id(tree_id)?]);
            }
        }
        let tree = match tree {
            Some(tree) => tree,
            // Git has not listed the commit itself, because it is in the history of a base.
            None => parse_id(&self.line(&["rev-parse", "--verify", &format!("{name}^{{tree}}")])?)?,
        };
        // A shallow clone shows its oldest commits without their parents. So there, a root commit may hide more
        // ancestors.
        let is_cut = ancestors.len() > 2 * LandingContents::ANCESTORS_MAX || (has_root && self.is_shallow());
        ancestors.truncate(2 * LandingContents::ANCESTORS_MAX);
        Ok(NewestContents { contents: LandingContents::new(tree, Some(ancestors)), is_cut })
    }

    /// Like [`Git::contents`], for a commit that is a rebase of `original`. The list also includes `original` and the
    /// commits and trees that it adds.
    ///
    /// `parent` is a commit on which `original` was built, and whose change has already landed under other ids. Its
    /// history is left out.
    pub(crate) fn rebased_contents(
        &self,
        commit: &ObjectId,
        original: &ObjectId,
        base: Option<&ObjectId>,
        parent: Option<&ObjectId>,
    ) -> Result<LandingContents, GitError> {
        let of_rebased = self.contents(commit, base)?;
        let of_original = self.contents_above(original, &Vec::from_iter(base.into_iter().chain(parent)))?;
        let original = Bytes(original.bytes().to_vec());
        let lists = of_rebased.ancestors().zip(of_original.ancestors());
        let all = lists.map(|(rebased_ids, original_ids)| {
            [rebased_ids, original_ids, &[original.clone(), of_original.tree.clone()]].concat()
        });
        let all = all.filter(|ids| ids.len() <= 2 * LandingContents::ANCESTORS_MAX);
        Ok(LandingContents { rebased_from: Some(original), ..LandingContents::new(of_rebased.tree, all) })
    }

    /// The changed lines from `old` to `new`. `None` for a new ref, or if the change is too large to list.
    pub(crate) fn changed_lines(&self, old: &Bytes, new: &Bytes) -> Result<Option<ChangedLines>, GitError> {
        if old.0.is_empty() {
            return Ok(None);
        }
        // Each call of git blocks, so the future is ready at its first poll, and `now_or_never` gets its result.
        let listed = changed_lines::between(self, old, new).now_or_never().ok_or(GitError::Unreadable("diff-tree"))?;
        listed.map_err(|stderr| GitError::Failed { command: "diff-tree".to_owned(), stderr })
    }

    /// Adds to `contents` the list of owner rules that the change from `base` to `new` touches. A moved file counts
    /// with both of its paths.
    ///
    /// Adds no list if `base` is empty, or if the change is too large for verifiers to check. The landing then needs
    /// the approval of all owners of paths.
    pub(crate) fn list_owned(
        &self,
        contents: LandingContents,
        rules: &PathRules,
        base: &Bytes,
        new: &Bytes,
    ) -> Result<LandingContents, GitError> {
        if base.0.is_empty() || !rules.has_owners() {
            return Ok(contents);
        }
        let [base, new] = [base, new].map(|it| hex::encode(&it.0));
        let diff = ["diff-tree", "-r", "-z", "--name-only", "--no-renames", "--ignore-submodules=none", &base, &new];
        let listed = self.run(&diff)?;
        let changed = Vec::from_iter(String::from_utf8_lossy(&listed).split_terminator('\0').map(str::to_owned));
        Ok(if verifiers_can_compare(&changed) { contents.with_touched_rules(rules, &changed) } else { contents })
    }

    /// Whether `commit` adds only the listed commits and trees, and changes exactly the listed lines.
    ///
    /// # Errors
    /// [`GitError`] if git cannot tell.
    pub fn adds_only(
        &self,
        commit: &ObjectId,
        base: Option<&ObjectId>,
        listed: &LandingContents,
    ) -> Result<bool, GitError> {
        if let Some(lines) = listed.lines() {
            let old = Bytes(base.map(|it| it.bytes().to_vec()).unwrap_or_default());
            if self.changed_lines(&old, &Bytes(commit.bytes().to_vec()))?.as_ref() != Some(lines) {
                return Ok(false);
            }
        }
        Ok(listed.covers(&self.contents(commit, base)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::git::ObjectFormat;

    #[test]
    fn lists_the_new_commits_with_their_trees_unless_the_clone_hides_some() {
        let folder = tempfile::tempdir().expect("a folder");
        let git = Git::init(folder.path(), ObjectFormat::Sha1).expect("git runs");
        let [base, middle, tip] = ["a", "b", "c"].map(|name| {
            std::fs::write(folder.path().join(name), name).expect("written");
            git.run(&["add", name]).expect("git runs");
            git.run(&["-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "-m", name]).expect("git runs");
            git.named_commit("HEAD").expect("a commit").0
        });
        let contents = |commit, base| git.contents(commit, base).expect("git runs");
        let (whole, of_middle) = (contents(&tip, Some(&base)), contents(&middle, Some(&middle)));
        let expected = [Bytes(middle.bytes().to_vec()), of_middle.tree.clone()];
        assert_eq!(whole.ancestors(), Some(&expected[..]));
        assert_eq!(of_middle.ancestors(), Some(&[][..]));

        let rebased = git.rebased_contents(&middle, &tip, Some(&base), None).expect("git runs");
        let original = Bytes(tip.bytes().to_vec());
        assert!(rebased.ancestors().is_some_and(|it| it.contains(&original) && it.contains(&whole.tree)));
        assert_eq!(rebased.rebased_from, Some(original));

        let (unknown, _) = ObjectId::of_bytes(&[1; 20]).expect("an id");
        assert!(contents(&tip, Some(&unknown)).covers(&whole));
        assert!(!contents(&tip, Some(&middle)).covers(&whole));
        assert!(!LandingContents { tree: of_middle.tree, ..whole.clone() }.covers(&whole));

        std::fs::write(folder.path().join(".git/shallow"), format!("{middle}\n")).expect("written");
        assert_eq!(contents(&tip, Some(&base)).ancestors(), None);
    }

    #[test]
    fn knows_the_limits_of_a_verifiers_comparison() {
        let in_folders = |count| Vec::from_iter((0..count).map(|it| format!("{it}/file")));
        assert!(verifiers_can_compare(&in_folders(COMPARED_FOLDERS_MAX - 1)));
        assert!(!verifiers_can_compare(&in_folders(COMPARED_FOLDERS_MAX)));
        let at_depth = |depth| ["a/".repeat(depth) + "file"];
        assert!(verifiers_can_compare(&at_depth(COMPARED_DEPTH_MAX)));
        assert!(!verifiers_can_compare(&at_depth(COMPARED_DEPTH_MAX + 1)));
        assert!(!verifiers_can_compare(&["a".repeat(COMPARED_PATH_BYTES_MAX + 1)]));
    }
}
