//! Decides whether the cached result of a setup can be reused for another commit.
//!
//! When `setup.sh` fills the cache, it prints the files that the setup has read, the folders that it has listed, and
//! the paths that it has looked for. Each commit that changes none of these can reuse the result.

use std::collections::BTreeSet;

use redlatch_client::attest::SetupEnd;
use redlatch_client::git::{Git, GitError};

/// The line of `setup.sh` after which it prints the used paths.
pub(super) const HEADING: &str = "\nredlatch: the setup has used:\n";
/// The checkout inside the sandbox.
const TREE: &str = "/check/tree";

/// One path in which two commits differ.
pub(super) struct PathChange {
    path: String,
    /// Whether only one of the commits has the file or folder.
    is_added_or_removed: bool,
}

/// The paths in which two commits differ.
pub(super) fn changes(git: &Git, old: &str, new: &str) -> Result<Vec<PathChange>, GitError> {
    let listed = git.run(&["diff-tree", "-r", "-t", "-z", "--name-status", "--no-renames", old, new])?;
    let listed = String::from_utf8_lossy(&listed);
    // Git prints a status and a path for each change.
    let fields = Vec::from_iter(listed.split('\0'));
    let (pairs, _) = fields.as_chunks::<2>();
    Ok(pairs
        .iter()
        .map(|&[status, path]| PathChange { path: path.to_owned(), is_added_or_removed: status != "M" })
        .collect())
}

/// The list that `setup.sh` has printed.
#[derive(Default)]
pub(super) struct UsedPaths {
    /// Files whose content the setup has read.
    read: BTreeSet<String>,
    /// Folders that the setup has listed. The root of the checkout is the empty string.
    listed: BTreeSet<String>,
    /// Paths that the setup has passed to a system call, whether they exist or not.
    sought: BTreeSet<String>,
    /// Like `sought`, but relative to an unknown folder. Each entry matches every path that ends with it.
    endings: BTreeSet<String>,
    /// Whether the setup ran without strace, so that `listed`, `sought` and `endings` are unknown.
    is_untraced: bool,
    /// Whether every path counts as used, because the list is incomplete.
    uses_everything: bool,
    /// Whether a path in the list contains a backslash escape. Such a path cannot be compared with git's paths, so
    /// every changed path with an unusual character counts as used.
    has_escapes: bool,
}

/// A path without empty, `.` and `..` parts.
fn normalized(path: &str) -> String {
    let mut parts = Vec::new();
    for part in path.split('/').filter(|part| !matches!(*part, "" | ".")) {
        if part == ".." {
            parts.pop();
        } else {
            parts.push(part);
        }
    }
    parts.join("/")
}

impl UsedPaths {
    /// Parses the list. Each line has a kind and, for most kinds, a path.
    pub(super) fn of(path_list: &str) -> UsedPaths {
        let mut uses = UsedPaths { has_escapes: path_list.contains('\\'), ..UsedPaths::default() };
        for line in path_list.lines() {
            let (kind, path) = line.split_once(' ').unwrap_or((line, ""));
            let path = normalized(path.strip_prefix(TREE).unwrap_or(path));
            match kind {
                "read" => drop(uses.read.insert(path)),
                "listed" => drop(uses.listed.insert(path)),
                "sought" => drop(uses.sought.insert(path)),
                "ending" => drop(uses.endings.insert(path)),
                "untraced" => uses.is_untraced = true,
                _ => uses.uses_everything = true,
            }
        }
        uses
    }

    /// The files of the checkout that the setup is known to have read.
    pub(super) fn into_reads(self) -> BTreeSet<String> {
        self.read.into_iter().filter(|it| !it.starts_with(".git/")).collect()
    }

    /// Why a commit with these changes cannot reuse the result. `None` if it can.
    pub(super) fn reason_to_rerun(&self, changes: &[PathChange]) -> Option<SetupEnd> {
        // The setup has read git's history, which differs for every commit.
        if self.read.contains(".git/objects") {
            return Some(SetupEnd::Read(".git/objects".to_owned()));
        }
        if let Some(used) = changes.iter().find(|it| self.has_used(it)) {
            return Some(SetupEnd::Read(used.path.clone()));
        }
        if !self.is_untraced {
            return None;
        }
        // Without a trace, the setup may have looked for any path that is added or removed.
        changes.iter().find(|it| it.is_added_or_removed).map(|change| SetupEnd::Untraced(change.path.clone()))
    }

    /// Whether the setup would install the same Python packages after these changes.
    ///
    /// This holds if every changed path that the setup has used is a Python module. `setup.py` does not count as a
    /// module, because it can list packages.
    pub(super) fn keeps_packages(&self, changes: &[PathChange]) -> bool {
        let is_module = |path: &str| {
            path.rsplit_once('.').is_some_and(|(stem, extension)| extension == "py" && !stem.ends_with("setup"))
        };
        let may_name_packages = |change: &PathChange| self.has_used(change) && !is_module(&change.path);
        !self.uses_everything && !changes.iter().any(may_name_packages)
    }

    /// Whether the setup may depend on this change: it has read the file, or has looked for a path that is added or
    /// removed.
    fn has_used(&self, PathChange { path, is_added_or_removed }: &PathChange) -> bool {
        let is_unusual = path.contains(|character: char| {
            !character.is_ascii() || character.is_ascii_control() || "\"\\<>".contains(character)
        });
        let folder = path.rsplit_once('/').map_or("", |(folder, _)| folder);
        let mut endings = path.match_indices('/').map(|(at, _)| &path[at + 1..]).chain([path.as_str()]);
        // Git's index lists every file, so a setup that has read the index has looked for every path.
        let is_sought = self.read.contains(".git/index")
            || self.listed.contains(folder)
            || self.sought.contains(path)
            || endings.any(|it| self.endings.contains(it));
        let may_be_escaped = self.has_escapes && is_unusual;
        let changes_a_lookup = *is_added_or_removed && is_sought;
        self.uses_everything || may_be_escaped || self.read.contains(path) || changes_a_lookup
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_of_what_the_setup_has_used_is_an_obstacle() {
        let uses =
            UsedPaths::of("read a/lock\nlisted /check/tree/gen\nsought /check/tree/b/../schema\nending ./conf/x\n");
        let reason_to_rerun = |uses: &UsedPaths, path: &str, is_added_or_removed| {
            uses.reason_to_rerun(&[PathChange { path: path.to_owned(), is_added_or_removed }])
        };
        for (path, is_added, counts) in [
            ("a/lock", false, true),
            ("gen/new", true, true),
            ("gen/old", false, false),
            ("gen/inner/new", true, false),
            ("schema", true, true),
            ("c/conf/x", true, true),
            ("notes", true, false),
        ] {
            assert_eq!(
                reason_to_rerun(&uses, path, is_added),
                counts.then(|| SetupEnd::Read(path.to_owned())),
                "{path}"
            );
        }
        assert_eq!(
            reason_to_rerun(&UsedPaths::of("untraced\n"), "notes", true),
            Some(SetupEnd::Untraced("notes".to_owned()))
        );
        assert_eq!(reason_to_rerun(&UsedPaths::of("untraced\n"), "notes", false), None);
        let keeps_packages = |path: &str| {
            UsedPaths::of(&format!("read {path}\n"))
                .keeps_packages(&[PathChange { path: path.to_owned(), is_added_or_removed: false }])
        };
        assert!(keeps_packages("a/version.py") && !keeps_packages("setup.py") && !keeps_packages("ci/deps.txt"));
        assert!(reason_to_rerun(&UsedPaths::of("everything\n"), "notes", false).is_some());
        assert!(reason_to_rerun(&UsedPaths::of("sought /check/tree/\\303\\244\n"), "ä", true).is_some());
    }
}
