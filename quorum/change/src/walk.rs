//! Finds what a candidate commit changes: compares two trees, and checks that the new commit descends from the old one.
//!
//! The comparison skips equal folders. [`super::objects::Objects`] verifies the hash of each commit and tree.

pub(crate) mod links;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use redlatch_types::limits::{COMPARED_DEPTH_MAX, COMPARED_FOLDERS_MAX, COMPARED_PATH_BYTES_MAX, LANDING_FILES_MAX};

use super::command::GitFault;
use super::limits::ChangeLimits;
use super::names::is_git_folder;
use super::objects::{ObjectFormat, ObjectId, Objects};

/// Largest commit or tree, in bytes.
pub(crate) const OBJECT_BYTES_MAX: u64 = 16 << 20;

/// The bits of an entry's mode from which git takes its kind. The other bits do not change the kind in a checkout.
const MODE_KIND: u32 = 0o170_000;
const MODE_TREE: u32 = 0o040_000;
const MODE_FILE: u32 = 0o100_000;
const MODE_SYMLINK: u32 = 0o120_000;

/// The new state of a changed path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PathState {
    Deleted,
    /// A file of this size, in bytes. Includes all modes that git treats as files.
    File(u64),
    Symlink,
    /// A commit of another repository.
    Gitlink,
}

/// All changes of a candidate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommitChange {
    /// Changed paths. Invalid UTF-8 is replaced.
    pub(crate) paths: BTreeMap<String, PathState>,
    /// Targets of changed symbolic links, by path. Empty if the rules allow no links.
    pub(crate) links: BTreeMap<String, links::LinkDestination>,
    /// Whether the old tip is an ancestor of the candidate. True if there is no old tip.
    pub(crate) descends: bool,
    /// Number of commits that were read.
    pub(crate) commits: u64,
    /// Whether the list of paths was cut at its limit.
    pub(crate) truncated: bool,
}

impl CommitChange {
    /// Lets each submodule count as an empty file, so that the rules about paths still apply to it.
    pub fn allow_submodules(&mut self) {
        let entries = self.paths.values_mut().filter(|it| **it == PathState::Gitlink);
        entries.for_each(|it| *it = PathState::File(0));
    }
}

/// One entry of a git tree.
#[derive(Clone, PartialEq, Eq)]
struct RawTreeEntry {
    mode: u32,
    id: ObjectId,
}

impl RawTreeEntry {
    fn is_tree(&self) -> bool {
        self.mode & MODE_KIND == MODE_TREE
    }
}

struct CommitHeader {
    tree: ObjectId,
    parents: Vec<ObjectId>,
}

/// Compares the trees of `old` and `new`, and looks for `old` among the ancestors of `new`.
pub(crate) async fn change(
    objects: &mut Objects,
    old: Option<&ObjectId>,
    new: &ObjectId,
    limits: &ChangeLimits,
) -> Result<CommitChange, GitFault> {
    let CommitHeader { tree: new_tree, parents } = read_commit(objects, new).await?;
    let mut change = CommitChange { descends: true, commits: 1, ..CommitChange::default() };
    let old_tree = match old {
        None => None,
        Some(old) => {
            change.descends = descends(objects, old, parents, limits, &mut change.commits).await?;
            if !change.descends {
                return Ok(change);
            }
            Some(read_commit(objects, old).await?.tree)
        }
    };
    compare(objects, old_tree, new_tree, limits, &mut change).await?;
    Ok(change)
}

/// The paths that differ between two commits, which need not be related. Reads no file's content, because
/// its limit for the size of a file is 0.
pub async fn differing_paths(
    objects: &mut Objects,
    old: Option<&ObjectId>,
    new: &ObjectId,
) -> Result<Vec<String>, GitFault> {
    let limits =
        ChangeLimits { file_bytes_max: 0, changed_bytes_max: 0, changed_files_max: LANDING_FILES_MAX, commits_max: 0 };
    let old_tree = match old {
        Some(old) => Some(read_commit(objects, old).await?.tree),
        None => None,
    };
    let new_tree = read_commit(objects, new).await?.tree;
    let mut change = CommitChange::default();
    compare(objects, old_tree, new_tree, &limits, &mut change).await?;
    if change.truncated {
        Err(GitFault::TooMany { what: "changed paths", max: LANDING_FILES_MAX })
    } else {
        Ok(change.paths.into_keys().collect())
    }
}

/// Whether `old` is among the commits `parents` and their ancestors. Adds each commit that it reads to `commits_read`.
async fn descends(
    objects: &mut Objects,
    old: &ObjectId,
    parents: Vec<ObjectId>,
    limits: &ChangeLimits,
    commits_read: &mut u64,
) -> Result<bool, GitFault> {
    let mut visited: BTreeSet<ObjectId> = parents.iter().cloned().collect();
    let mut pending: VecDeque<ObjectId> = parents.into();
    while let Some(id) = pending.pop_front() {
        if id == *old {
            return Ok(true);
        }
        *commits_read += 1;
        if *commits_read > limits.commits_max {
            return Err(GitFault::TooMany {
                what: "commits between the old and the new head",
                max: limits.commits_max,
            });
        }
        for parent in read_commit(objects, &id).await?.parents {
            if visited.insert(parent.clone()) {
                pending.push_back(parent);
            }
        }
    }
    Ok(false)
}

/// Compares two trees, folder by folder, and adds the differences to `change`.
async fn compare(
    objects: &mut Objects,
    old: Option<ObjectId>,
    new: ObjectId,
    limits: &ChangeLimits,
    change: &mut CommitChange,
) -> Result<(), GitFault> {
    // The folders that are still to be compared, each as its path prefix, its depth, its old tree and its new tree.
    let mut pairs = vec![(String::new(), 0, old, Some(new))];
    let mut folders = 0;
    while let Some((prefix, depth, old, new)) = pairs.pop() {
        folders += 1;
        if folders + pairs.len() as u64 > COMPARED_FOLDERS_MAX {
            return Err(GitFault::TooMany { what: "changed folders", max: COMPARED_FOLDERS_MAX });
        }
        if depth > COMPARED_DEPTH_MAX {
            return Err(GitFault::TooMany { what: "levels of folders", max: COMPARED_DEPTH_MAX as u64 });
        }
        let before = read_tree(objects, old.as_ref()).await?;
        let after = read_tree(objects, new.as_ref()).await?;
        let names: BTreeSet<&Vec<u8>> = before.keys().chain(after.keys()).collect();
        for name in names {
            let old_entry = before.get(name);
            let new_entry = after.get(name);
            if old_entry == new_entry {
                continue;
            }
            let path = format!("{prefix}{}", String::from_utf8_lossy(name));
            if path.len() > COMPARED_PATH_BYTES_MAX {
                return Err(GitFault::TooMany { what: "bytes in a path", max: COMPARED_PATH_BYTES_MAX as u64 });
            }
            let folder = |entry: Option<&RawTreeEntry>| entry.filter(|it| it.is_tree()).map(|it| it.id.clone());
            let old_folder = folder(old_entry);
            let new_folder = folder(new_entry);
            if old_folder.is_some() || new_folder.is_some() {
                pairs.push((format!("{path}/"), depth + 1, old_folder, new_folder));
            }
            let is_file = |entry: &&RawTreeEntry| !entry.is_tree();
            // A folder is not a changed path itself. Its files are compared later.
            if old_entry.filter(is_file).is_none() && new_entry.filter(is_file).is_none() {
                continue;
            }
            // One path above the limit is enough to reject.
            if change.paths.len() as u64 > limits.changed_files_max {
                change.truncated = true;
                return Ok(());
            }
            let state = state(objects, new_entry.filter(is_file), limits).await?;
            if change.paths.insert(path.clone(), state).is_some() {
                // Two names with invalid UTF-8 can look the same. Only one of them would be checked.
                return Err(GitFault::Ambiguous(path));
            }
        }
    }
    Ok(())
}

/// The new state of an entry. Verifies the hash of a file, unless the file exceeds the limit.
async fn state(
    objects: &mut Objects,
    entry: Option<&RawTreeEntry>,
    limits: &ChangeLimits,
) -> Result<PathState, GitFault> {
    let Some(entry) = entry else {
        return Ok(PathState::Deleted);
    };
    match entry.mode & MODE_KIND {
        MODE_SYMLINK => Ok(PathState::Symlink),
        MODE_FILE => {
            let size = objects.size("blob", &entry.id).await?;
            if size <= limits.file_bytes_max {
                objects.read("blob", &entry.id, limits.file_bytes_max).await?;
            }
            Ok(PathState::File(size))
        }
        _ => Ok(PathState::Gitlink),
    }
}

async fn read_commit(objects: &mut Objects, id: &ObjectId) -> Result<CommitHeader, GitFault> {
    let bytes = objects.read("commit", id, OBJECT_BYTES_MAX).await?;
    parse_commit(&bytes, id.format()).ok_or(GitFault::Malformed { kind: "commit", id: id.clone() })
}

fn parse_commit(bytes: &[u8], format: ObjectFormat) -> Option<CommitHeader> {
    let header = |line: &[u8], key: &str| -> Option<ObjectId> {
        let text = line.strip_prefix(key.as_bytes())?;
        ObjectId::new(&hex::decode(text).ok()?).filter(|id| id.format() == format)
    };
    let mut lines = bytes.split(|byte| *byte == b'\n');
    let tree = header(lines.next()?, "tree ")?;
    let mut parents = Vec::new();
    for line in lines {
        if !line.starts_with(b"parent ") {
            break;
        }
        parents.push(header(line, "parent ")?);
    }
    Some(CommitHeader { tree, parents })
}

async fn read_tree(
    objects: &mut Objects,
    tree: Option<&ObjectId>,
) -> Result<BTreeMap<Vec<u8>, RawTreeEntry>, GitFault> {
    let Some(id) = tree else {
        return Ok(BTreeMap::new());
    };
    let bytes = objects.read("tree", id, OBJECT_BYTES_MAX).await?;
    parse_tree(&bytes, id.format()).ok_or(GitFault::Malformed { kind: "tree", id: id.clone() })
}

/// Parses a tree. Each entry has an octal mode, a space, a name, NUL and an id. Refuses names that occur twice, leave
/// the folder, or name git's own folder.
fn parse_tree(mut bytes: &[u8], format: ObjectFormat) -> Option<BTreeMap<Vec<u8>, RawTreeEntry>> {
    let mut entries = BTreeMap::new();
    while !bytes.is_empty() {
        let space = bytes.iter().position(|byte| *byte == b' ')?;
        let mode = u32::from_str_radix(str::from_utf8(&bytes[..space]).ok()?, 8).ok()?;
        bytes = &bytes[space + 1..];
        let end = bytes.iter().position(|byte| *byte == 0)?;
        let name = bytes[..end].to_vec();
        bytes = &bytes[end + 1..];
        let id = ObjectId::new(bytes.get(..format.len())?)?;
        bytes = &bytes[format.len()..];
        let reserved = matches!(name.as_slice(), b"" | b"." | b"..") || name.contains(&b'/') || is_git_folder(&name);
        if reserved || entries.insert(name, RawTreeEntry { mode, id }).is_some() {
            return None;
        }
    }
    Some(entries)
}

#[cfg(test)]
mod parsing {
    use super::*;

    fn entry(mode: &str, name: &str) -> Vec<u8> {
        [mode.as_bytes(), b" ", name.as_bytes(), b"\0", &[7; 20]].concat()
    }

    #[test]
    fn refuses_trees_with_unsafe_names() {
        let good = [entry("100644", "a"), entry("40000", "b")].concat();
        let parsed = parse_tree(&good, ObjectFormat::Sha1).expect("a tree");
        assert_eq!(parsed[&b"b".to_vec()].mode, MODE_TREE);
        for name in ["", ".", "..", ".git", ".GIT", ".git .", "git~1", "a/b"] {
            assert!(parse_tree(&entry("100644", name), ObjectFormat::Sha1).is_none(), "{name}");
        }
        let twice = [entry("100644", "a"), entry("100644", "a")].concat();
        assert!(parse_tree(&twice, ObjectFormat::Sha1).is_none());
        for truncated in [&good[..good.len() - 1], b"x a\0", b"100644"] {
            assert!(parse_tree(truncated, ObjectFormat::Sha1).is_none());
        }
    }

    #[test]
    fn a_commit_names_its_tree_and_its_parents() {
        let id = "11".repeat(20);
        let text = format!("tree {id}\nparent {id}\nparent {id}\nauthor x\n\nparent {id}\n");
        let parents = parse_commit(text.as_bytes(), ObjectFormat::Sha1).expect("a commit").parents;
        assert_eq!(parents.len(), 2);
        assert!(parse_commit(b"author x\n", ObjectFormat::Sha1).is_none());
        assert!(parse_commit(format!("tree {id}11\n").as_bytes(), ObjectFormat::Sha1).is_none());
    }
}
