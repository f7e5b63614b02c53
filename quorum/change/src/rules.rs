//! The operator's rules for the evaluator `git`: which paths a candidate may change, which symbolic links it may add,
//! and how large it may be. The module `walk` finds what the candidate changes, and this module judges the result.

use redlatch_link::rebuild::has_conflict;
use redlatch_types::pattern::{BadPattern, Pattern};
use serde::{Deserialize, Serialize};

use super::command::GitFault;
use super::limits::ChangeLimits;
use super::objects::{ObjectId, Objects};
use super::walk::links::{self, LinkDestination};
use super::walk::{self, CommitChange, PathState};

/// What the rules say about a change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangeJudgement {
    /// What was checked.
    pub observations: Vec<String>,
    /// The violations.
    pub objections: Vec<String>,
    /// Whether each violation is about the size of the change, so that persons can accept it.
    pub is_only_too_large: bool,
}

/// Which symbolic links may be added or changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Symlinks {
    /// No links.
    #[default]
    Reject,
    /// Links whose target is in the same repository.
    Inside,
}

/// The rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeRules {
    allowed: Vec<Pattern>,
    forbidden: Vec<Pattern>,
    /// Which symbolic links may be added or changed.
    pub symlinks: Symlinks,
    /// Size limits of a change.
    pub limits: ChangeLimits,
}

fn file_sizes(change: &CommitChange) -> impl Iterator<Item = (&String, u64)> {
    change
        .paths
        .iter()
        .filter_map(|(path, state)| if let PathState::File(size) = state { Some((path, *size)) } else { None })
}

impl ChangeRules {
    /// Each changed path must match one of `allowed` and neither match nor lie below one of `forbidden`. An
    /// empty `allowed` allows no path.
    pub fn new(
        allowed: &[String],
        forbidden: &[String],
        symlinks: Symlinks,
        limits: ChangeLimits,
    ) -> Result<ChangeRules, BadPattern> {
        let allowed = allowed.iter().map(|it| Pattern::new(it)).collect::<Result<_, _>>()?;
        let forbidden: Vec<_> = forbidden.iter().map(|it| Pattern::with_content(it)).collect::<Result<_, _>>()?;
        Ok(ChangeRules { allowed, forbidden: forbidden.into_flattened(), symlinks, limits })
    }

    /// Reads the change from `old` to `new`, as far as these rules need it.
    pub async fn read(
        &self,
        objects: &mut Objects,
        old: Option<&ObjectId>,
        new: &ObjectId,
    ) -> Result<CommitChange, GitFault> {
        if has_conflict(&objects.read("commit", new, walk::OBJECT_BYTES_MAX).await?) {
            return Err(GitFault::Conflicted(new.clone()));
        }
        let mut change = walk::change(objects, old, new, &self.limits.for_reading()).await?;
        // If the list of paths was cut, the change is too large and is rejected anyway.
        if self.symlinks == Symlinks::Inside && !change.truncated {
            change.links = links::targets(objects, new, &change.paths).await?;
        }
        Ok(change)
    }

    /// Checks a change, and reports all violations.
    pub fn judge(&self, old: Option<&ObjectId>, new: &ObjectId, change: &CommitChange) -> ChangeJudgement {
        if !change.descends {
            let old = old.map_or_else(String::new, ObjectId::to_string);
            let objections = vec![format!("commit {new} does not descend from {old}")];
            return ChangeJudgement { objections, ..ChangeJudgement::default() };
        }
        let mut objections = Vec::new();
        for (path, state) in &change.paths {
            objections.extend(self.check_path(path, *state, change.links.get(path)));
        }
        let bytes = file_sizes(change).map(|(_, size)| size).fold(0, u64::saturating_add);
        let files = change.paths.len();
        let too_large = self.check_sizes(change, bytes);
        // If the list of paths was cut, some paths are unchecked. Then size may not be the only objection.
        let is_only_too_large = objections.is_empty() && !too_large.is_empty() && !change.truncated;
        objections.extend(too_large);
        let files = if files == 1 { "1 file".to_owned() } else { format!("{files} files") };
        let commits = if change.commits == 1 { String::new() } else { format!(", over {} commits", change.commits) };
        let observations = vec![format!("commit {new} changes {files} ({bytes} bytes after the change){commits}")];
        ChangeJudgement { observations, objections, is_only_too_large }
    }

    fn check_sizes(&self, change: &CommitChange, bytes: u64) -> Vec<String> {
        let ChangeLimits { file_bytes_max, changed_bytes_max, changed_files_max, commits_max } = self.limits;
        let mut objections = Vec::new();
        for (path, size) in file_sizes(change).filter(|(_, size)| *size > file_bytes_max) {
            objections.push(format!(
                "file {path} has {size} bytes; at most {file_bytes_max} are allowed (evaluate.git.file_bytes_max)"
            ));
        }
        if change.truncated || change.paths.len() as u64 > changed_files_max {
            objections.push(format!("more than {changed_files_max} files change (evaluate.git.changed_files_max)"));
        }
        if bytes > changed_bytes_max {
            objections.push(format!(
                "the changed files have {bytes} bytes; at most {changed_bytes_max} are allowed (evaluate.git.changed_bytes_max)"
            ));
        }
        if change.commits > commits_max.max(1) {
            objections.push(format!("the landing has more than {commits_max} commits (evaluate.git.commits_max)"));
        }
        objections
    }

    fn check_path(&self, path: &str, state: PathState, link: Option<&LinkDestination>) -> Vec<String> {
        let mut objections = Vec::new();
        if let Some(pattern) = self.forbidden.iter().find(|it| it.matches(path)) {
            objections.push(format!("path {path} is forbidden by {}", pattern.text()));
        }
        if !self.allowed.iter().any(|it| it.matches(path)) {
            objections.push(format!("path {path} matches no allowed pattern"));
        }
        match state {
            PathState::Gitlink => objections.push(format!("path {path} is a commit of another repository")),
            PathState::Symlink => objections.extend(self.check_link(path, link)),
            PathState::File(_) | PathState::Deleted => {}
        }
        objections
    }

    /// Returns the objection to the symbolic link at `path`, or `None` if the link is allowed. `link` is where the link
    /// leads, and is `None` if its target was not read.
    fn check_link(&self, path: &str, link: Option<&LinkDestination>) -> Option<String> {
        let what = match link {
            None if self.symlinks == Symlinks::Inside => " whose target was not read".to_owned(),
            None => "; evaluate.git.symlinks allows none".to_owned(),
            Some(Err(why)) => format!(" that may lead out of the repository: {why}"),
            // If no target causes an objection, the `?` returns `None`.
            Some(Ok(targets)) => targets.iter().find_map(|target| {
                let why = self.check_linked_folder(path, target)?;
                Some(format!(" to {target:?}: {why}"))
            })?,
        };
        Some(format!("path {path} is a symbolic link{what}"))
    }

    /// Returns why a link from `path` to `target` is not allowed, or `None` if it is allowed.
    ///
    /// If the target is a folder, the link gives a second path to every file in it, also to files that are added later.
    /// No file may get a path that the rules do not allow.
    fn check_linked_folder(&self, path: &str, target: &str) -> Option<String> {
        let prefix = |folder: &str| match folder {
            "" => String::new(),
            _ => format!("{folder}/"),
        };
        // Each file has one path below the link, and one below the target.
        let link_prefix = prefix(path);
        let target_prefix = prefix(target);
        // A name that is forbidden below the link must also be forbidden below the target.
        let mut forbidden = self.forbidden.iter();
        if let Some(pattern) = forbidden.find(|pattern| !pattern.is_narrower_in(&link_prefix, &target_prefix)) {
            let pattern = pattern.text();
            return Some(format!("it could hold paths that {pattern} forbids"));
        }
        // Either everything below the link is allowed, or each name that is allowed below the target is also allowed
        // below the link.
        let mut allowed = self.allowed.iter();
        let is_allowed = allowed.any(|it| it.matches_all_in(&link_prefix))
            || self.allowed.iter().all(|pattern| pattern.is_narrower_in(&target_prefix, &link_prefix));
        (!is_allowed).then(|| "it could hold paths that are not allowed".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits() -> ChangeLimits {
        ChangeLimits { file_bytes_max: 100, changed_bytes_max: 150, changed_files_max: 2, commits_max: 10 }
    }

    fn rules() -> ChangeRules {
        ChangeRules::new(&["**".into()], &[".github/**".into(), "**/*.key".into()], Symlinks::Reject, limits())
            .expect("patterns")
    }

    fn judged(paths: &[(&str, PathState)]) -> Vec<String> {
        let change = CommitChange {
            paths: paths.iter().map(|(p, n)| ((*p).to_owned(), *n)).collect(),
            descends: true,
            commits: 1,
            ..CommitChange::default()
        };
        let new = ObjectId::new(&[1; 20]).expect("an id");
        rules().judge(None, &new, &change).objections
    }

    #[test]
    fn each_rule_rejects_only_its_own_violations() {
        assert_eq!(judged(&[("src/a.rs", PathState::File(100)), ("b", PathState::Deleted)]), [""; 0]);
        let cases: [(&[(&str, PathState)], &str); 6] = [
            (
                &[("a", PathState::File(101))],
                "file a has 101 bytes; at most 100 are allowed (evaluate.git.file_bytes_max)",
            ),
            (&[(".github/x", PathState::Deleted)], "path .github/x is forbidden by .github/**"),
            (&[("a/b.key", PathState::File(1))], "path a/b.key is forbidden by **/*.key"),
            (&[("a", PathState::Gitlink)], "path a is a commit of another repository"),
            (&[("a", PathState::Symlink)], "path a is a symbolic link; evaluate.git.symlinks allows none"),
            (
                &[("a", PathState::File(100)), ("b", PathState::File(51))],
                "the changed files have 151 bytes; at most 150 are allowed (evaluate.git.changed_bytes_max)",
            ),
        ];
        for (paths, says) in cases {
            assert_eq!(judged(paths), [says]);
        }
        let three = [("a", PathState::File(1)), ("b", PathState::File(1)), ("c", PathState::File(1))];
        assert_eq!(judged(&three), ["more than 2 files change (evaluate.git.changed_files_max)"]);
    }

    #[test]
    fn a_change_is_only_too_large_if_it_obeys_every_other_rule() {
        let is_only_too_large = |path: &str, size, truncated| {
            let paths = [(path.to_owned(), PathState::File(size))].into();
            let change = CommitChange { paths, descends: true, truncated, ..CommitChange::default() };
            rules().judge(None, &ObjectId::new(&[1; 20]).expect("an id"), &change).is_only_too_large
        };
        assert!(is_only_too_large("a", 101, false));
        assert!(
            !is_only_too_large("a", 100, false)
                && !is_only_too_large("a.key", 101, false)
                && !is_only_too_large("a", 101, true)
        );
    }

    #[test]
    fn a_forbidden_name_covers_its_folder() {
        let rules = ChangeRules::new(&["**".into()], &["deploy".into()], Symlinks::Reject, limits()).expect("patterns");
        let objections =
            ["deploy/a/b", "deployment/a"].map(|it| rules.check_path(it, PathState::File(1), None).concat());
        assert_eq!(objections, ["path deploy/a/b is forbidden by deploy", ""]);
    }

    #[test]
    fn an_empty_list_of_allowed_paths_allows_no_path() {
        let rules = ChangeRules::new(&[], &[], Symlinks::Reject, limits()).expect("no patterns");
        assert_eq!(rules.check_path("a", PathState::File(1), None).len(), 1);
    }

    #[test]
    fn refuses_a_link_that_gives_a_file_a_forbidden_path() {
        let says = |allowed: &[&str], forbidden: &[&str], path: &str, target: &str| {
            let texts = |all: &[&str]| -> Vec<String> { all.iter().map(ToString::to_string).collect() };
            let (allowed, forbidden) = (texts(allowed), texts(forbidden));
            let rules = ChangeRules::new(&allowed, &forbidden, Symlinks::Inside, limits());
            rules.expect("patterns").check_linked_folder(path, target)
        };
        let (all, ci) = (&["**"], &[".github/**", "**/*.key"]);
        assert_eq!(says(all, ci, "docs/latest", "docs/v2"), None);
        assert_eq!(says(all, ci, "here", ""), None);
        let reason = says(all, ci, ".github", "tools/ci").expect("against");
        assert_eq!(reason, "it could hold paths that .github/** forbids");
        assert_eq!(says(all, ci, ".github/old", ".github/new"), None);

        let some = &["src/**", "*.md"];
        assert_eq!(says(some, &[], "src/a", "src/b"), None);
        assert_eq!(says(some, &[], "a.md", "b.md"), None);
        let reason = says(&["src/**", "*"], &[], "ci", "src/ci").expect("against");
        assert_eq!(reason, "it could hold paths that are not allowed");
    }
}
