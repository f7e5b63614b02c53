//! Makes sure that what lands is what its author meant.
//!
//! The journal's memory of landed commits is only a hint for a build: the branch may have reverted them since, and the
//! author may have amended them. So the contents decide. In a file that only the author has changed, the result must
//! equal the author's tree. A file is the author's alone if the branch has it as at the fork, or if only earlier
//! versions of the author's own commits have changed it there.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use redlatch_base::file;
use redlatch_base::text::cut_list;

use crate::escape::{self, shell_word};
use crate::failure::Failure;
use crate::git::{Git, GitError};

/// Most files that a refusal names.
const NAMED_MAX: usize = 5;
/// The file by which git knows of each unfinished operation, and the operation. `rebase-apply` also serves `git am`.
const OPERATIONS: [(&str, &str); 7] = [
    ("rebase-apply/applying", "am"),
    ("rebase-apply", "rebase"),
    ("rebase-merge", "rebase"),
    ("MERGE_HEAD", "merge"),
    ("CHERRY_PICK_HEAD", "cherry-pick"),
    ("REVERT_HEAD", "revert"),
    ("BISECT_START", "bisect"),
];

/// Refuses `HEAD` while git has an operation open, because `HEAD` then has only a part of the work.
///
/// # Errors
/// [`Failure`] that names the command which ends the operation.
pub fn check_finished(git: &Git) -> Result<(), Failure> {
    let folder = git.line(&["rev-parse", "--absolute-git-dir"])?;
    let folder = Path::new(&folder);
    // Between two commits of a series, only its list shows whether it picks or reverts.
    let series = file::read_if_exists(&folder.join("sequencer/todo"))?;
    let series = series.map(|todo| if todo.starts_with(b"revert") { "revert" } else { "cherry-pick" });
    let open = OPERATIONS.iter().find(|(name, _)| folder.join(name).exists()).map(|(_, it)| *it);
    let Some(operation) = open.or(series) else {
        return Ok(());
    };
    let hint = match operation {
        "bisect" => "run git bisect reset, and land again".to_owned(),
        _ => format!("resolve any conflicts, run git {operation} --continue (or --abort), and land again"),
    };
    Err(Failure::usage(format!("git {operation} has not ended, so HEAD may have only a part of your work")).hint(hint))
}

/// A commit without a second parent.
struct CommitChanges {
    /// Name, address and date. An amendment, a rebase and a squash keep them.
    author: String,
    subject: String,
    /// The new content of each changed path.
    changes: BTreeMap<String, String>,
}

impl CommitChanges {
    /// Agents often share a name, and commit in the same second. So the commits must also have work in common.
    fn is_version_of(&self, own: &CommitChanges) -> bool {
        let is_shared = |(path, content): (&String, &String)| {
            own.changes.get(path).is_some_and(|own_content| own_content == content || own.subject == self.subject)
        };
        self.author == own.author && self.changes.iter().any(is_shared)
    }
}

/// The commits of one build.
pub(crate) struct BuildCommits<'a> {
    /// The author's commit.
    pub(crate) authored: &'a str,
    /// The tip of the branch.
    pub(crate) onto: &'a str,
    /// The commit that would land. `onto` itself if the build has found nothing to add.
    pub(crate) result: &'a str,
    /// The author's newest commit that the journal remembers as landed.
    pub(crate) landed: Option<&'a str>,
}

impl BuildCommits<'_> {
    /// Returns the reason to refuse the result, which names the files and the command. `None` if it is as meant.
    pub(crate) fn objection(&self, git: &Git) -> Result<Option<String>, GitError> {
        let files = self.differing_files(git)?;
        if files.is_empty() {
            return Ok(None);
        }
        let named = cut_list(files.iter().map(|it| escape::value(it)), NAMED_MAX).join(", ");
        let authored = self.authored;
        // A command for only some of the files would lose the others. So with many files, the author chooses.
        let step = if files.len() <= NAMED_MAX {
            let words = Vec::from_iter(files.iter().map(|it| shell_word(it))).join(" ");
            format!(
                "run this after the pull, and commit: git restore --source={authored} --staged --worktree -- {words}"
            )
        } else {
            format!("choose your changes with this after the pull, and commit: git restore --source={authored} -p -SW")
        };
        Ok(Some(format!(
            "the branch would not get your version of {named}, because it has reverted your work, or has an earlier \
             version of your commit. To land your version, {step}"
        )))
    }

    fn differing_files(&self, git: &Git) -> Result<BTreeSet<String>, GitError> {
        let BuildCommits { authored, onto, result, landed } = *self;
        if result == authored || onto.is_empty() {
            return Ok(BTreeSet::new());
        }
        let mut differing = differing_paths(git, authored, result)?;
        if differing.is_empty() {
            return Ok(differing);
        }
        let fork = git.line(&["merge-base", onto, authored])?;
        let mut of_others = differing_paths(git, &fork, onto)?;
        // A commit that has landed with later commits above it is no amendment of them.
        if landed != Some(authored) {
            let own = commits(git, onto, authored)?;
            let (earlier, foreign): (Vec<_>, Vec<_>) = commits(git, authored, onto)?
                .into_iter()
                .partition(|commit| own.iter().any(|own| commit.is_version_of(own)));
            let has = |commits: &[CommitChanges], path: &String| commits.iter().any(|it| it.changes.contains_key(path));
            of_others.retain(|path| !has(&earlier, path) || has(&foreign, path));
        }
        if let Some(landed) = landed {
            // Others may have changed a file beside the reverted lines. A plain merge then brings those lines back.
            let merged = git.output(&["merge-tree", "--write-tree", "--no-messages", result, landed])?;
            if merged.status.success() {
                let restored = differing_paths(git, result, String::from_utf8_lossy(&merged.stdout).trim_end())?;
                let changed_since = differing_paths(git, landed, authored)?;
                of_others.retain(|path| !restored.contains(path) || changed_since.contains(path));
            }
        }
        differing.retain(|path| !of_others.contains(path));
        Ok(differing)
    }
}

/// The paths in which two commits or trees differ.
fn differing_paths(git: &Git, old: &str, new: &str) -> Result<BTreeSet<String>, GitError> {
    let listed =
        git.run(&["diff-tree", "-r", "-z", "--name-only", "--no-renames", "--ignore-submodules=none", old, new])?;
    Ok(String::from_utf8_lossy(&listed).split_terminator('\0').map(str::to_owned).collect())
}

/// The commits of `last` that `other` lacks.
fn commits(git: &Git, other: &str, last: &str) -> Result<Vec<CommitChanges>, GitError> {
    let range = format!("{other}...{last}");
    let options = ["--no-merges", "--right-only", "--raw", "--no-abbrev", "--no-renames", "--no-show-signature", "-z"];
    let log = ["-c", "core.commitGraph=false", "log", "--format=%an <%ae> %at%n%s"];
    let listed = git.run(&[&log[..], &options, &[&range, "--"]].concat())?;
    let listed = String::from_utf8_lossy(&listed);
    // A commit has one field. Each change has two: `:OLD_MODE NEW_MODE OLD_ID NEW_ID STATUS`, and the path.
    let mut fields = listed.split_terminator('\0').map(|field| field.strip_prefix('\n').unwrap_or(field));
    let mut commits: Vec<CommitChanges> = Vec::new();
    while let Some(field) = fields.next() {
        match (field.split_once('\n'), commits.last_mut()) {
            (Some((author, subject)), _) => {
                commits.push(CommitChanges {
                    author: author.to_owned(),
                    subject: subject.to_owned(),
                    changes: BTreeMap::new(),
                });
            }
            (None, Some(commit)) => {
                let change = fields.next().zip(field.split(' ').nth(3)).ok_or(GitError::Unreadable("log"))?;
                commit.changes.insert(change.0.to_owned(), change.1.to_owned());
            }
            (None, None) => return Err(GitError::Unreadable("log")),
        }
    }
    Ok(commits)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::git::ObjectFormat;

    struct Clone {
        git: Git,
        folder: tempfile::TempDir,
    }

    impl Clone {
        /// Every commit has the same author and date, as those of two quick agents can.
        fn new() -> Clone {
            let folder = tempfile::tempdir().expect("a folder");
            let mut git = Git::init(folder.path(), ObjectFormat::Sha1).expect("git runs");
            for name in ["AUTHOR_NAME", "AUTHOR_EMAIL", "COMMITTER_NAME", "COMMITTER_EMAIL"] {
                git = git.with(format!("GIT_{name}"), "agent");
            }
            Clone { git: git.with("GIT_AUTHOR_DATE", "1800000000 +0000"), folder }
        }

        /// Commits exactly these files.
        fn commit(&self, parent: Option<&str>, subject: &str, files: &[(&str, &str)]) -> String {
            let entry = |(name, text): &(&str, &str)| {
                let blob = self.git.run_with_input(&["hash-object", "-w", "--stdin"], text.as_bytes()).expect("a blob");
                format!("100644 blob {}\t{name}\n", String::from_utf8_lossy(&blob).trim())
            };
            let tree = self.git.run_with_input(&["mktree"], String::from_iter(files.iter().map(entry)).as_bytes());
            let tree = String::from_utf8(tree.expect("a tree")).expect("an id");
            let parent = Vec::from_iter(parent.into_iter().flat_map(|it| ["-p", it]));
            self.git.line(&[&["commit-tree", "-m", subject, tree.trim()], &parent[..]].concat()).expect("a commit")
        }

        fn differing(&self, built: &BuildCommits<'_>) -> String {
            Vec::from_iter(built.differing_files(&self.git).expect("git runs")).join(" ")
        }
    }

    #[test]
    fn names_a_feature_that_the_branch_has_reverted() {
        let it = Clone::new();
        let plain = "1\n2\n3\n4\n5\n";
        let with_feature = "feature\n1\n2\n3\n4\n5\n";
        let beside = "1\n2\n3\n4\n5\n6\n";
        let root = it.commit(None, "Begin", &[("shared", plain)]);
        let feature = it.commit(Some(&root), "Feature", &[("new", "x"), ("shared", with_feature)]);
        let squashed = it.commit(Some(&root), "Feature, squashed", &[("new", "x"), ("shared", with_feature)]);
        let onto = it.commit(Some(&squashed), "Revert, and more", &[("shared", beside)]);
        let authored = it.commit(Some(&feature), "Repair", &[("new", "x"), ("repair", "r"), ("shared", with_feature)]);
        let result = it.commit(Some(&onto), "Repair", &[("repair", "r"), ("shared", beside)]);
        assert_eq!(
            it.differing(&BuildCommits { authored: &authored, onto: &onto, result: &result, landed: Some(&feature) }),
            "new shared"
        );
        assert_eq!(
            it.differing(&BuildCommits { authored: &feature, onto: &onto, result: &onto, landed: Some(&feature) }),
            "new shared"
        );
    }

    #[test]
    fn names_what_an_amendment_takes_back_but_not_the_work_of_another_agent() {
        let it = Clone::new();
        let root = it.commit(None, "Begin", &[("a", "a")]);
        let onto = it.commit(Some(&root), "Feature", &[("a", "a"), ("debug", "on"), ("feature", "f")]);
        let authored = it.commit(Some(&root), "Feature, reworded", &[("a", "a"), ("feature", "f")]);
        let amended = BuildCommits { authored: &authored, onto: &onto, result: &onto, landed: None };
        let objection = amended.objection(&it.git).expect("git runs").expect("an objection");
        assert!(
            objection.ends_with(&format!("git restore --source={authored} --staged --worktree -- debug")),
            "{objection}"
        );

        let authored = it.commit(Some(&root), "Feature", &[("a", "a"), ("other", "o")]);
        let result =
            it.commit(Some(&onto), "Feature", &[("a", "a"), ("debug", "on"), ("feature", "f"), ("other", "o")]);
        assert_eq!(it.differing(&BuildCommits { authored: &authored, onto: &onto, result: &result, landed: None }), "");
    }

    #[test]
    fn refuses_head_during_each_operation_of_git() {
        for (begin, operation) in [
            ("rebase other", "rebase"),
            ("rebase --apply other", "rebase"),
            ("merge other", "merge"),
            ("cherry-pick other", "cherry-pick"),
            ("revert other", "revert"),
            ("am patch", "am"),
            ("bisect start", "bisect"),
        ] {
            let it = Clone::new();
            let root = it.commit(None, "Begin", &[("a", "1")]);
            let [own, other] = ["2", "3"].map(|text| it.commit(Some(&root), "Change", &[("a", text)]));
            it.git.run(&["branch", "other", &other]).expect("a branch");
            it.git.run(&["checkout", "-q", "-b", "own", &own]).expect("a checkout");
            fs::write(
                it.folder.path().join("patch"),
                it.git.run(&["format-patch", "--stdout", "-1", "other"]).expect("a patch"),
            )
            .expect("written");
            check_finished(&it.git).expect("nothing is open");
            it.git.output(&Vec::from_iter(begin.split(' '))).expect("git runs");
            let failure = check_finished(&it.git).expect_err(begin);
            assert!(failure.hint.is_some_and(|it| it.contains(&format!("git {operation} "))), "{begin}");
        }
    }
}
