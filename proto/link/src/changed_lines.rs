//! Lists the lines that differ between two commits. Proposers, gates and verifiers all use this code, and must agree.
//!
//! The journal compares these lists to notice when a landing brings back work that persons have refused. Each line and
//! path is stored as the first 32 bits of its hash.
//!
//! Git only lists the changed files. This code then counts how often each line occurs in both versions of a file, and
//! runs no diff algorithm. So the result does not depend on the version or the settings of git.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::limits::CHANGED_FILES_MAX;
use redlatch_types::records::{ChangedLines, FileLines};
use redlatch_types::{Bytes, Digest};

use crate::rebuild::Objects;

/// Largest file that is split into lines. A larger file counts as one line, like a binary file.
const FILE_BYTES_MAX: u64 = 4 << 20;
/// Most bytes that are read for one landing.
const READ_BYTES_MAX: u64 = 64 << 20;
/// The mode of a submodule's entry. Its commit is in another repository.
const SUBMODULE: &str = "160000";
/// The mode that git prints if the path does not exist in that version.
const NO_FILE: &str = "000000";

/// One changed path, as `git diff-tree --raw` prints it.
struct ChangedPath<'a> {
    path: &'a [u8],
    new_mode: &'a str,
    /// The ids of the old and the new blob. `None` if that version has no file at the path.
    old: Option<&'a str>,
    new: Option<&'a str>,
    /// The id of the new object, even if it is a submodule's commit. All zeros if the path was deleted.
    new_id: &'a str,
}

impl<'a> ChangedPath<'a> {
    fn parse(header: &'a [u8], path: &'a [u8]) -> Option<ChangedPath<'a>> {
        let words = Vec::from_iter(str::from_utf8(header).ok()?.strip_prefix(':')?.split(' '));
        let [old_mode, new_mode, old, new, _] = words[..] else {
            return None;
        };
        let blob = |mode: &str, id: &'a str| if mode == SUBMODULE || mode == NO_FILE { None } else { Some(id) };
        Some(ChangedPath { path, new_mode, old: blob(old_mode, old), new: blob(new_mode, new), new_id: new })
    }
}

/// The changed lines from `old` to `new`. `None` if there are too many, or if the repository lacks a file.
///
/// # Errors
/// Git's reason, if it fails.
pub async fn between(objects: &dyn Objects, old: &Bytes, new: &Bytes) -> Result<Option<ChangedLines>, String> {
    let [old, new] = [old, new].map(|it| hex::encode(&it.0));
    let diff = ["diff-tree", "-r", "-z", "--raw", "--no-renames", "--ignore-submodules=none", &old, &new];
    let listed = run_git(objects, &diff, b"").await?;
    let fields = Vec::from_iter(listed.split(|it| *it == 0));
    // Each change has two fields: its header and its path.
    if fields.len() / 2 > CHANGED_FILES_MAX {
        return Ok(None);
    }
    let changes: Option<Vec<_>> =
        fields.as_chunks::<2>().0.iter().map(|pair| ChangedPath::parse(pair[0], pair[1])).collect();
    let mut changes = changes.ok_or("cannot parse the output of git diff-tree")?;
    skip_moved_blobs(&mut changes);
    let blobs = BTreeSet::from_iter(changes.iter().flat_map(|change| [change.old, change.new]).flatten());
    let Some(texts) = read_texts(objects, &blobs).await? else {
        return Ok(None);
    };
    let lines = ChangedLines { files: changes.iter().map(|it| compare(it, &texts)).collect() };
    Ok(Some(lines).filter(ChangedLines::is_within_limits))
}

/// Takes the blob out of the changes of each file that has only moved, so that its lines count neither as removed nor
/// as added.
fn skip_moved_blobs(changes: &mut [ChangedPath<'_>]) {
    let deleted = BTreeSet::from_iter(changes.iter().filter(|it| it.new.is_none()).filter_map(|it| it.old));
    let created = BTreeSet::from_iter(changes.iter().filter(|it| it.old.is_none()).filter_map(|it| it.new));
    for change in changes {
        match (change.old, change.new) {
            (Some(blob), None) if created.contains(blob) => change.old = None,
            (None, Some(blob)) if deleted.contains(blob) => change.new = None,
            _ => {}
        }
    }
}

/// Returns the content of each blob, by id, but leaves out binary blobs and those above `FILE_BYTES_MAX`. Returns
/// `None` if a blob is missing, or if more than `READ_BYTES_MAX` would have to be read.
async fn read_texts<'a>(
    objects: &dyn Objects,
    blobs: &BTreeSet<&'a str>,
) -> Result<Option<BTreeMap<&'a str, Vec<u8>>>, String> {
    if blobs.is_empty() {
        return Ok(Some(BTreeMap::new()));
    }
    let one_per_line = |ids: &mut dyn Iterator<Item = &'a str>| String::from_iter(ids.flat_map(|it| [it, "\n"]));
    let listed = one_per_line(&mut blobs.iter().copied());
    let sizes = run_git(objects, &["cat-file", "--batch-check=%(objectsize)"], listed.as_bytes()).await?;
    let sizes: Option<Vec<u64>> = String::from_utf8_lossy(&sizes).lines().map(|it| it.parse().ok()).collect();
    let Some(sizes) = sizes.filter(|it| it.len() == blobs.len()) else {
        return Ok(None);
    };
    let small = Vec::from_iter(blobs.iter().copied().zip(sizes).filter(|(_, size)| *size <= FILE_BYTES_MAX));
    if small.iter().map(|(_, size)| size).sum::<u64>() > READ_BYTES_MAX {
        return Ok(None);
    }
    let listed = one_per_line(&mut small.iter().map(|(id, _)| *id));
    // With this format, git prints a line feed before and after each content.
    let output = run_git(objects, &["cat-file", "--batch="], listed.as_bytes()).await?;
    let mut rest = &output[..];
    let mut texts = BTreeMap::new();
    for (id, size) in small {
        let framed = usize::try_from(size + 2).ok().and_then(|it| rest.split_off(..it));
        let [b'\n', content @ .., b'\n'] = framed.unwrap_or_default() else {
            return Err("cannot parse the output of git cat-file".to_owned());
        };
        let is_binary = content.contains(&0);
        if !is_binary {
            texts.insert(id, content.to_vec());
        }
    }
    Ok(Some(texts))
}

/// Returns the hashes of the added and the removed lines of one path. Whitespace around a line is ignored, and so
/// are lines that have only punctuation, such as `}`.
fn compare(change: &ChangedPath<'_>, texts: &BTreeMap<&str, Vec<u8>>) -> FileLines {
    // For each line, how much more often the new version has it than the old one.
    let mut surplus: BTreeMap<&[u8], i64> = BTreeMap::new();
    for (blob, sign) in [(change.new, 1), (change.old, -1)] {
        let Some(blob) = blob else { continue };
        // A binary or large file counts as one line: its id.
        let text = texts.get(blob).map_or(blob.as_bytes(), Vec::as_slice);
        let lines = text.split(|it| *it == b'\n').map(<[u8]>::trim_ascii);
        for line in lines.filter(|line| line.iter().any(|byte| byte.is_ascii_alphanumeric() || !byte.is_ascii())) {
            *surplus.entry(line).or_default() += sign;
        }
    }
    let with_sign = |sign: i64| {
        let lines = surplus.iter().filter(|(_, count)| count.signum() == sign);
        Vec::from_iter(BTreeSet::from_iter(lines.map(|(line, _)| short_hash(&[line]))))
    };
    let mut file = FileLines { path: short_hash(&[change.path]), added: with_sign(1), removed: with_sign(-1) };
    // No line differs, so the change is a move, a new mode or a reordering, for example. Identify such a change by one
    // hash of its exact result.
    if file.added.is_empty() && file.removed.is_empty() {
        file.added.push(short_hash(&[change.path, change.new_mode.as_bytes(), change.new_id.as_bytes()]));
    }
    file
}

fn short_hash(parts: &[&[u8]]) -> u32 {
    let Digest([a, b, c, d, ..]) = Digest::of_parts(parts);
    u32::from_be_bytes([a, b, c, d])
}

async fn run_git(objects: &dyn Objects, arguments: &[&str], input: &[u8]) -> Result<Vec<u8>, String> {
    let output = objects.git(arguments, input).await?;
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).lines().take(1).collect());
    }
    Ok(output.stdout)
}
