//! Finds where the symbolic links of a tree lead, without a checkout. The evaluator `git` uses this if the operator
//! allows links that stay inside the repository.
//!
//! ```text
//!   link ─ target ─▶ path in the tree ─ another link on this path? ─ its target ─▶ … ─▶ inside
//! ```
//!
//! A valid target first goes up (`..`) and then only down. This rule keeps combinations of links safe too: if a folder
//! is later replaced by a valid link, no other link can lead out of the repository through it.

use std::collections::BTreeMap;

use super::{MODE_FILE, MODE_KIND, MODE_SYMLINK, MODE_TREE, PathState, RawTreeEntry, read_commit, read_tree};
use crate::command::GitFault;
use crate::names::is_git_folder;
use crate::objects::{ObjectId, Objects};

/// Longest target, in bytes, as on Linux.
const TARGET_BYTES_MAX: u64 = 4_096;
/// Longest chain of links, as on Linux.
const LINKS_MAX: usize = 40;
/// Memory limit for the cached folders on the links' paths, in bytes.
const FOLDERS_BYTES_MAX: u64 = 32 << 20;
/// Estimated memory of a folder, and of each entry, without the name.
const FOLDER_BYTES: u64 = 1_024;
const ENTRY_BYTES: u64 = 100;

/// Where a link leads. A link can lead to further links, so `Ok` lists the path that is reached after each link of that
/// chain. The repository's root is the empty path. `Err` says why the chain may leave the repository.
pub(crate) type LinkDestination = Result<Vec<String>, String>;

/// Follows each link among `paths`. Older links are checked only if a changed link leads to them.
pub(crate) async fn targets(
    objects: &mut Objects,
    new: &ObjectId,
    paths: &BTreeMap<String, PathState>,
) -> Result<BTreeMap<String, LinkDestination>, GitFault> {
    let root = read_commit(objects, new).await?.tree;
    let mut follower = LinkFollower { objects, root, folders: BTreeMap::new(), bytes: 0 };
    let mut targets = BTreeMap::new();
    for (path, _) in paths.iter().filter(|(_, state)| **state == PathState::Symlink) {
        targets.insert(path.clone(), follower.follow(path).await?);
    }
    Ok(targets)
}

struct LinkFollower<'a> {
    objects: &'a mut Objects,
    root: ObjectId,
    /// Folders that were read. Links of one change often share them.
    folders: BTreeMap<ObjectId, BTreeMap<Vec<u8>, RawTreeEntry>>,
    /// Memory of `folders`, in bytes.
    bytes: u64,
}

/// The first symbolic link or submodule that lies on a path.
enum FirstLink {
    /// No link. The path ends in this tree.
    Inside,
    /// `rest` is the part of the path after the link.
    Link { entry_path: String, target: Vec<u8>, rest: String },
    /// A commit of another repository at this path.
    Gitlink(String),
}

impl LinkFollower<'_> {
    /// Follows the link at `path`, and all further links, to the end.
    async fn follow(&mut self, path: &str) -> Result<LinkDestination, GitFault> {
        // In `path`, invalid UTF-8 has been replaced. So the text could name another link than the one that changed.
        if path.contains(char::REPLACEMENT_CHARACTER) {
            return Ok(Err("its path is not UTF-8".to_owned()));
        }
        let mut targets = Vec::new();
        let mut current = path.to_owned();
        for _ in 0..LINKS_MAX {
            let (entry_path, target, rest) = match self.first_link(&current).await? {
                FirstLink::Link { entry_path, target, rest } => (entry_path, target, rest),
                FirstLink::Inside => return Ok(Ok(targets)),
                FirstLink::Gitlink(entry_path) => {
                    return Ok(Err(format!("{entry_path} is a commit of another repository")));
                }
            };
            let resolved = match resolve(&entry_path, &target) {
                Ok(resolved) => resolved,
                Err(why) => {
                    let target = String::from_utf8_lossy(&target);
                    return Ok(Err(format!("{entry_path} links to {target:?}, which {why}")));
                }
            };
            current = join(&resolved, &rest);
            targets.push(current.clone());
        }
        Ok(Err(format!("it leads through more than {LINKS_MAX} links")))
    }

    /// Finds the first link on `path`.
    async fn first_link(&mut self, path: &str) -> Result<FirstLink, GitFault> {
        let mut folder = self.root.clone();
        let mut entry_path = String::new();
        let mut rest = path;
        while !rest.is_empty() {
            let (name, after) = rest.split_once('/').unwrap_or((rest, ""));
            entry_path = join(&entry_path, name);
            rest = after;
            let Some(RawTreeEntry { mode, id }) = self.entry(&folder, name).await? else {
                return Ok(FirstLink::Inside);
            };
            match mode & MODE_KIND {
                MODE_TREE => folder = id,
                MODE_FILE => return Ok(FirstLink::Inside),
                MODE_SYMLINK => {
                    let target = self.objects.read("blob", &id, TARGET_BYTES_MAX).await?;
                    return Ok(FirstLink::Link { entry_path, target, rest: rest.to_owned() });
                }
                _ => return Ok(FirstLink::Gitlink(entry_path)),
            }
        }
        Ok(FirstLink::Inside)
    }

    /// An entry of a folder. Keeps the folder in memory.
    async fn entry(&mut self, folder: &ObjectId, name: &str) -> Result<Option<RawTreeEntry>, GitFault> {
        if !self.folders.contains_key(folder) {
            let entries = read_tree(self.objects, Some(folder)).await?;
            let names = entries.keys().map(|name| name.len() as u64 + ENTRY_BYTES);
            self.bytes += FOLDER_BYTES + names.sum::<u64>();
            if self.bytes > FOLDERS_BYTES_MAX {
                return Err(GitFault::TooMany {
                    what: "bytes of folders that symbolic links lead through",
                    max: FOLDERS_BYTES_MAX,
                });
            }
            self.folders.insert(folder.clone(), entries);
        }
        let entries = self.folders.get(folder);
        Ok(entries.and_then(|it| it.get(name.as_bytes())).cloned())
    }
}

fn join(folder: &str, name: &str) -> String {
    let slash = if folder.is_empty() || name.is_empty() { "" } else { "/" };
    format!("{folder}{slash}{name}")
}

/// Resolves the target of the link at `path`, or says what is wrong with it.
fn resolve(path: &str, target: &[u8]) -> Result<String, &'static str> {
    let target = str::from_utf8(target).map_err(|_| "is not UTF-8")?;
    if target.is_empty() || target.chars().any(char::is_control) {
        return Err("is empty or has control characters");
    }
    if target.contains('\\') {
        return Err("has a backslash, which Windows reads as a slash");
    }
    let has_drive = matches!(target.as_bytes(), [disk, b':', ..] if disk.is_ascii_alphabetic());
    if target.starts_with('/') || has_drive {
        return Err("is absolute");
    }
    let mut parts: Vec<&str> = path.split('/').collect();
    parts.pop();
    let mut goes_down = false;
    for part in target.split('/') {
        match part {
            "" | "." => {}
            ".." if goes_down => return Err("goes up after a name, which may be a link itself"),
            ".." => {
                parts.pop().ok_or("leads out of the repository")?;
            }
            _ if part.trim_matches(['.', ' ']).is_empty() => {
                return Err("has a part that Windows reads as `.` or `..`");
            }
            _ if is_git_folder(part.as_bytes()) => return Err("names git's own folder"),
            _ => {
                goes_down = true;
                parts.push(part);
            }
        }
    }
    Ok(parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resolves_a_target_from_the_folder_of_its_link() {
        for (path, target, named) in [
            ("link", "a", "a"),
            ("link", ".", ""),
            ("a/b/link", "c/d", "a/b/c/d"),
            ("a/b/link", "../c//./d/", "a/c/d"),
            ("a/b/link", "../..", ""),
            ("a/b/link", "../../x y/File::Spec.3pm", "x y/File::Spec.3pm"),
            ("link", ".github/..hidden", ".github/..hidden"),
        ] {
            assert_eq!(resolve(path, target.as_bytes()), Ok(named.to_owned()));
        }
    }

    #[test]
    fn refuses_a_target_outside_the_repository_with_the_reason() {
        for (target, why) in [
            ("/etc/passwd", "is absolute"),
            ("C:/x", "is absolute"),
            ("c:x", "is absolute"),
            ("..\\..\\x", "backslash"),
            ("", "empty"),
            ("x\ny", "control characters"),
            ("../..", "leads out of the repository"),
            ("../../folder/x", "leads out of the repository"),
            ("x/../y", "goes up after a name"),
            (".. /x", "Windows reads"),
            ("../...", "Windows reads"),
            ("../.git/hooks", "git's own folder"),
            ("../.GIT. ", "git's own folder"),
            ("../git~1/config", "git's own folder"),
            ("../.g\u{200c}it/config", "git's own folder"),
        ] {
            let reason = resolve("folder/link", target.as_bytes()).expect_err(target);
            assert!(reason.contains(why), "{target:?}: {reason}");
        }
        assert_eq!(resolve("link", b"\xff"), Err("is not UTF-8"));
    }
}
