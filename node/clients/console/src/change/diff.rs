//! Reads the difference of two commits from git's output. Runs nothing, and knows no HTML.
//!
//! ```text
//!   diff-tree --raw -z       names, modes, ids ─┬─▶ FileChange, one for each file
//!   diff-tree --numstat -z   numbers of lines  ─┘
//!   diff of two ids          lines ───────────────▶ FilePatch
//! ```
//!
//! File names come only from the two `diff-tree` lists, where git does not quote them. Each patch compares two object
//! ids, so it covers one file and contains no file name. So neither a crafted name nor a crafted line can appear to
//! belong to another file.

/// Most rows, and about the most bytes, that are read from a patch at a time.
const ROWS_MAX: usize = 2_000;
const BYTES_MAX: usize = 256 << 10;
/// Most bytes of a row. A longer line continues in further rows with the same line number.
const ROW_BYTES_MAX: usize = 64 << 10;

/// What a path is in one commit, according to its git mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PathKind {
    Absent,
    File,
    Executable,
    Link,
    Submodule,
}

/// Whether a line of a patch is unchanged, added or removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DiffSign {
    Same,
    Added,
    Removed,
}

/// One row of the page's table: a line of a patch, or a part of a very long line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PatchRow {
    pub(super) sign: DiffSign,
    /// Its number before the change. `None` for an added line.
    pub(super) old: Option<u32>,
    /// Its number after the change. `None` for a removed line.
    pub(super) new: Option<u32>,
    pub(super) text: Vec<u8>,
    /// Whether a line feed follows. Only the last line of a file may lack a line feed.
    pub(super) has_line_feed: bool,
}

/// A part of one file's patch.
#[derive(Debug, Default)]
pub(super) struct FilePatch {
    /// The rows that were read. Each hunk is a run of consecutive lines.
    pub(super) hunks: Vec<Vec<PatchRow>>,
    pub(super) rest: PatchRemainder,
}

impl FilePatch {
    pub(super) fn rows(&self) -> usize {
        self.hunks.iter().map(Vec::len).sum()
    }
}

/// What follows the rows that were read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum PatchRemainder {
    #[default]
    Nothing,
    MoreRows,
    /// Git's output was cut off at the size limit, so the remaining rows cannot be read.
    Cut,
}

/// How many lines a change adds to a file, and how many it removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LineCounts {
    pub(super) added: u64,
    pub(super) removed: u64,
}

/// The change of one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FileChange {
    /// The name before the change. The same as `path`, unless the file was renamed.
    pub(super) old_path: Vec<u8>,
    pub(super) path: Vec<u8>,
    pub(super) old_kind: PathKind,
    pub(super) new_kind: PathKind,
    /// `None` for a binary file.
    pub(super) counts: Option<LineCounts>,
    pub(super) old_id: String,
    pub(super) new_id: String,
}

impl FileChange {
    pub(super) fn is_submodule(&self) -> bool {
        self.old_kind == PathKind::Submodule || self.new_kind == PathKind::Submodule
    }

    /// The object ids of the content before and after the change. `None` for a side on which the file is absent or is a
    /// submodule, because the repository has no content for that side.
    pub(super) fn blobs(&self) -> [Option<&str>; 2] {
        let sides = [(self.old_kind, &*self.old_id), (self.new_kind, &*self.new_id)];
        sides.map(|(kind, id)| (!matches!(kind, PathKind::Absent | PathKind::Submodule)).then_some(id))
    }
}

/// Combines the output of `--raw` and of `--numstat`. `None` if a list is malformed, or if they contradict each other.
pub(super) fn files(raw: &[u8], counts: &[u8]) -> Option<Vec<FileChange>> {
    let mut files = parse_raw_list(raw)?;
    add_counts(&mut files, counts)?;
    Some(files)
}

/// Reads `:OLD_MODE NEW_MODE OLD_ID NEW_ID STATUS`, then one name, or two for a rename. A zero byte follows each.
fn parse_raw_list(raw: &[u8]) -> Option<Vec<FileChange>> {
    let mut fields = raw.split(|byte| *byte == 0);
    let mut files = Vec::new();
    loop {
        let header = std::str::from_utf8(fields.next()?).ok()?;
        if header.is_empty() {
            return Some(files);
        }
        let parts: Vec<&str> = header.strip_prefix(':')?.split(' ').collect();
        let [old_mode, new_mode, old_id, new_id, status] = parts[..] else {
            return None;
        };
        let old_path = fields.next()?;
        let path = if status.starts_with(['R', 'C']) { fields.next()? } else { old_path };
        files.push(FileChange {
            old_path: old_path.to_vec(),
            path: path.to_vec(),
            old_kind: kind(old_mode)?,
            new_kind: kind(new_mode)?,
            counts: None,
            old_id: old_id.to_owned(),
            new_id: new_id.to_owned(),
        });
    }
}

fn kind(mode: &str) -> Option<PathKind> {
    Some(match mode {
        "000000" => PathKind::Absent,
        "100644" => PathKind::File,
        "100755" => PathKind::Executable,
        "120000" => PathKind::Link,
        "160000" => PathKind::Submodule,
        _ => return None,
    })
}

/// Reads `ADDED REMOVED NAME` with tabs between them. For a rename the name is empty, and two names follow.
/// `None` if the list does not match `files`.
fn add_counts(files: &mut [FileChange], counts: &[u8]) -> Option<()> {
    let number = |text: &[u8]| -> Option<u64> { std::str::from_utf8(text).ok()?.parse().ok() };
    let mut fields = counts.split(|byte| *byte == 0);
    for file in files {
        let mut parts = fields.next()?.splitn(3, |byte| *byte == b'\t');
        let added = parts.next()?;
        let removed = parts.next()?;
        let name = parts.next()?;
        let name = if name.is_empty() {
            // A rename: skip the old name, and take the new name.
            fields.next()?;
            fields.next()?
        } else {
            name
        };
        if name != file.path {
            return None;
        }
        // Git prints hyphens for a binary file.
        file.counts = number(added).zip(number(removed)).map(|(added, removed)| LineCounts { added, removed });
    }
    Some(())
}

/// Reads the rows that follow the first `skip`. `is_cut` says that `text` is not the whole patch. `None` if the
/// patch is malformed.
pub(super) fn patch(text: &[u8], is_cut: bool, skip: usize) -> Option<FilePatch> {
    // A cut patch can end inside a line, so drop a last line that has no line feed.
    let lines = text.split_inclusive(|it| *it == b'\n').filter_map(|it| it.strip_suffix(b"\n"));
    let mut lines = lines.skip_while(|it| !it.starts_with(b"@@ ")).peekable();
    let mut patch =
        FilePatch { hunks: Vec::new(), rest: if is_cut { PatchRemainder::Cut } else { PatchRemainder::Nothing } };
    // The line numbers that remain in the current hunk.
    let mut old = 0..0;
    let mut new = 0..0;
    let mut rows = 0_usize;
    let mut bytes = 0;
    let mut begins_hunk = true;
    while let Some(line) = lines.next() {
        let (sign, (old_number, new_number)) = match line.first()? {
            b' ' => (DiffSign::Same, (Some(old.next()?), Some(new.next()?))),
            b'+' => (DiffSign::Added, (None, Some(new.next()?))),
            b'-' => (DiffSign::Removed, (Some(old.next()?), None)),
            // The current hunk is complete, so this line must be the header of the next hunk.
            _ if old.is_empty() && new.is_empty() => {
                [old, new] = line_numbers(line)?;
                begins_hunk = true;
                continue;
            }
            _ => return None,
        };
        // "\ No newline at end of file" is about the line before it.
        let has_line_feed = lines.next_if(|it| it.starts_with(b"\\")).is_none();
        // Split the line into rows. Its text starts at byte 1, after the sign. `max(2)` gives an empty line a row too.
        for start in (1..line.len().max(2)).step_by(ROW_BYTES_MAX) {
            rows += 1;
            if rows <= skip {
                continue;
            }
            if rows - skip > ROWS_MAX || bytes >= BYTES_MAX {
                return Some(FilePatch { rest: PatchRemainder::MoreRows, ..patch });
            }
            if std::mem::take(&mut begins_hunk) {
                patch.hunks.push(Vec::new());
            }
            let end = line.len().min(start + ROW_BYTES_MAX);
            bytes += end - start;
            patch.hunks.last_mut()?.push(PatchRow {
                sign,
                old: old_number,
                new: new_number,
                text: line[start..end].to_vec(),
                has_line_feed: has_line_feed || end < line.len(),
            });
        }
    }
    let is_hunk_complete = old.is_empty() && new.is_empty();
    (is_cut || is_hunk_complete).then_some(patch)
}

/// Returns the old and the new line numbers of a hunk, from its header `@@ -OLD,COUNT +NEW,COUNT @@`. Git leaves out a
/// count of 1.
fn line_numbers(line: &[u8]) -> Option<[std::ops::Range<u32>; 2]> {
    let range = |text: &str| {
        let (start, count) = text.split_once(',').unwrap_or((text, "1"));
        let start: u32 = start.parse().ok()?;
        Some(start..start.checked_add(count.parse().ok()?)?)
    };
    let line = String::from_utf8_lossy(line);
    let (ranges, _) = line.strip_prefix("@@ -")?.split_once(" @@")?;
    let (old, new) = ranges.split_once(" +")?;
    Some([range(old)?, range(new)?])
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATCH: &[u8] = b"diff --git a/1 b/2\n--- a/1\n+++ b/2\n@@ -1,3 +1,5 @@\n one\n-- two\n+++ b/other\n \n\
        +diff --git a/x b/x\n+@@ -1 +1 @@\n\\ No newline at end of file\n";

    #[test]
    fn lines_that_look_like_headers_are_content() {
        let read = patch(PATCH, false, 0).unwrap();
        let lines = Vec::from_iter(
            read.hunks[0].iter().map(|it| (it.old, it.new, str::from_utf8(&it.text).unwrap(), it.has_line_feed)),
        );
        let expected = [
            (Some(1), Some(1), "one", true),
            (Some(2), None, "- two", true),
            (None, Some(2), "++ b/other", true),
            (Some(3), Some(3), "", true),
            (None, Some(4), "diff --git a/x b/x", true),
            (None, Some(5), "@@ -1 +1 @@", false),
        ];
        assert_eq!((lines, read.rest), (expected.into(), PatchRemainder::Nothing));
    }

    #[test]
    fn says_what_was_not_read() {
        assert_eq!(patch(&PATCH[..60], true, 0).unwrap().rest, PatchRemainder::Cut);
        assert!(patch(&PATCH[..60], false, 0).is_none());
    }

    #[test]
    fn refuses_lists_that_contradict_each_other() {
        let raw = b":000000 100644 0 1 A\0a\0";
        assert!(files(raw, b"1\t0\ta\0").is_some());
        assert_eq!(files(raw, b"1\t0\tc\0"), None);
        assert_eq!(files(b"", b""), Some(Vec::new()));
    }
}
