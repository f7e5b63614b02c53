//! Decides whether a landing repeats refused work, from short hashes of the changed lines and paths alone.
//!
//! Each refused file is compared with each file of the landing. The landing repeats a refused file if one of its files
//! shares enough of that file's changed lines, counted by weight.
//!
//! An added line weighs twice as much as a removed line. Every edit of a line removes the same old line, so with equal
//! weights any other edit of that line would share half of the weight, and count as a repeat.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::records::{ChangedLines, FileLines};

/// A file with the same path repeats a refused file if it shares at least this percentage of that file's weight.
const SAME_PATH_PERCENT: usize = 50;
/// The percentage for a file with another path. It is higher, because many files share a licence header and imports.
const OTHER_PATH_PERCENT: usize = 80;
/// A file with another path must also share this many lines, unless the shared lines are all of its changed lines.
const OTHER_PATH_LINES_MIN: usize = 3;

const ADDED_WEIGHT: usize = 2;
const REMOVED_WEIGHT: usize = 1;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct WeightedLine {
    hash: u32,
    weight: usize,
}

fn lines_of(file: &FileLines) -> BTreeSet<WeightedLine> {
    let added = file.added.iter().map(|&hash| WeightedLine { hash, weight: ADDED_WEIGHT });
    added.chain(file.removed.iter().map(|&hash| WeightedLine { hash, weight: REMOVED_WEIGHT })).collect()
}

/// The changed lines of a landing.
pub(super) struct LineIndex {
    files: Vec<IndexedFile>,
    /// For each line, the positions in `files` of the files that change it.
    files_by_line: BTreeMap<WeightedLine, Vec<usize>>,
}

struct IndexedFile {
    path_hash: u32,
    changed_lines: usize,
}

/// What one file of the landing shares with a refused file.
#[derive(Default)]
struct LineOverlap {
    lines: usize,
    weight: usize,
}

impl LineIndex {
    pub(super) fn of(landing: &ChangedLines) -> LineIndex {
        let mut index = LineIndex { files: Vec::new(), files_by_line: BTreeMap::new() };
        for (position, file) in landing.files.iter().enumerate() {
            let lines = lines_of(file);
            index.files.push(IndexedFile { path_hash: file.path, changed_lines: lines.len() });
            for line in lines {
                index.files_by_line.entry(line).or_default().push(position);
            }
        }
        index
    }

    /// Whether the landing repeats the change of any refused file. The `common_files` match only under their own path.
    pub(super) fn repeats(&self, refused: &ChangedLines, common_files: &BTreeSet<u32>) -> bool {
        refused.files.iter().any(|file| self.repeats_file(file, common_files))
    }

    /// Whether the refused change is as small as one that many files make, and the landing has all of it.
    pub(super) fn contains_tiny_change(&self, refused: &FileLines) -> bool {
        let lines = lines_of(refused);
        lines.len() < OTHER_PATH_LINES_MIN && lines.iter().all(|line| self.files_by_line.contains_key(line))
    }

    fn repeats_file(&self, refused: &FileLines, common_files: &BTreeSet<u32>) -> bool {
        let lines = lines_of(refused);
        let weight: usize = lines.iter().map(|line| line.weight).sum();
        let mut overlaps: BTreeMap<usize, LineOverlap> = BTreeMap::new();
        for line in &lines {
            for position in self.files_by_line.get(line).into_iter().flatten() {
                let overlap = overlaps.entry(*position).or_default();
                overlap.lines += 1;
                overlap.weight += line.weight;
            }
        }
        overlaps.into_iter().any(|(position, shared)| {
            let IndexedFile { path_hash, changed_lines } = self.files[position];
            let percent = 100 * shared.weight / weight;
            if path_hash == refused.path {
                return percent >= SAME_PATH_PERCENT;
            }
            !common_files.contains(&refused.path)
                && percent >= OTHER_PATH_PERCENT
                && (shared.lines >= OTHER_PATH_LINES_MIN || shared.lines == changed_lines)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(path: u32, added: &[u32], removed: &[u32]) -> ChangedLines {
        ChangedLines { files: vec![FileLines { path, added: added.to_vec(), removed: removed.to_vec() }] }
    }

    #[test]
    fn recognises_amended_and_renamed_work_and_no_other_edit_of_the_same_file() {
        let five = change(1, &[1, 2, 3, 4, 5], &[]);
        let edit = change(1, &[1], &[9]);
        for (what, refused, landing, repeats) in [
            ("inside more work", &five, change(1, &[1, 2, 3, 4, 5, 6, 7, 8], &[9]), true),
            ("with two lines amended", &five, change(1, &[1, 2, 3, 6, 7], &[]), true),
            ("renamed, with one line amended", &five, change(2, &[1, 2, 3, 4, 6], &[]), true),
            ("other lines of the file", &five, change(1, &[1, 6, 7], &[]), false),
            ("the same header in another file", &five, change(2, &[1, 2, 3, 6, 7], &[]), false),
            ("its removal", &five, change(1, &[], &[1, 2, 3, 4, 5]), false),
            ("the same edit", &edit, change(1, &[1, 2], &[9]), true),
            ("the same edit after a rename", &edit, change(2, &[1], &[9]), true),
            ("another edit of that line", &edit, change(1, &[2], &[9]), false),
            ("the same lines within another file's change", &edit, change(2, &[1, 2], &[9]), false),
        ] {
            assert_eq!(LineIndex::of(&landing).repeats(refused, &BTreeSet::new()), repeats, "{what}");
        }
    }
}
