//! Reads the difference of two commits from git's output. Runs nothing, and knows no HTML.
//!
//! ```text
//!   diff-tree --raw -z       names, modes, ids ─┐
//!   diff-tree --numstat -z   numbers of lines  ─┼─▶ FileChange, one for each file
//!   diff-tree --patch        lines             ─┘
//! ```
//!
//! The three lists have the same order. Names come only from the first two, where git does not quote them. So no name
//! and no line of a file can pass for a header of the patch.

/// Most added and removed lines that are read from a patch.
pub(super) const CHANGED_LINES_MAX: u32 = 2_000;

/// What git stores under a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Absent,
    File,
    Executable,
    Link,
    Submodule,
}

/// What a line of a patch means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sign {
    Same,
    Added,
    Removed,
}

/// A line of a patch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) sign: Sign,
    /// Its number before the change. `None` for an added line.
    pub(super) old: Option<u32>,
    /// Its number after the change. `None` for a removed line.
    pub(super) new: Option<u32>,
    pub(super) text: Vec<u8>,
    /// Whether a line feed follows. Only the last line of a file may have none.
    pub(super) has_line_feed: bool,
}

/// How much of a file's change was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Extent {
    Whole,
    Beginning,
    Nothing,
}

/// The change of one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FileChange {
    /// The name before the change. The same as `path`, unless the file was renamed.
    pub(super) old_path: Vec<u8>,
    pub(super) path: Vec<u8>,
    pub(super) old_kind: Kind,
    pub(super) new_kind: Kind,
    /// Numbers of added and removed lines. `None` for a binary file.
    pub(super) counts: Option<(u64, u64)>,
    /// Neighbouring lines, part by part.
    pub(super) hunks: Vec<Vec<Line>>,
    pub(super) extent: Extent,
}

impl FileChange {
    /// Whether a person can read the whole content of the change here. Git shows no content of binary files and
    /// submodules.
    pub(super) fn is_readable(&self) -> bool {
        let is_submodule = [self.old_kind, self.new_kind].contains(&Kind::Submodule);
        self.extent == Extent::Whole && self.counts.is_some() && !is_submodule
    }

    /// In how many parts the patch describes the change. Git deletes and creates a file that becomes another kind.
    fn parts(&self) -> usize {
        let is_file = |kind| matches!(kind, Kind::File | Kind::Executable);
        let (old, new) = (self.old_kind, self.new_kind);
        let is_replaced = old != Kind::Absent && new != Kind::Absent && old != new;
        if is_replaced && !(is_file(old) && is_file(new)) {
            2
        } else {
            1
        }
    }
}

/// Reads git's three lists. `is_cut` says that the patch was not read to its end. `None` if a list is malformed, or if
/// the lists contradict each other.
pub(super) fn read(
    raw: &[u8],
    counts: &[u8],
    patch: &[u8],
    is_cut: bool,
) -> Option<Vec<FileChange>> {
    let mut files = names(raw)?;
    add_counts(&mut files, counts)?;
    let mut reader = PatchReader::new(is_cut);
    reader.read(patch)?;
    let is_cut = reader.is_cut;
    let mut parts = reader.parts.into_iter();
    for file in &mut files {
        let mut missing = file.parts();
        while missing > 0
            && let Some(hunks) = parts.next()
        {
            file.hunks.extend(hunks);
            missing -= 1;
        }
        if missing > 0 && !is_cut {
            return None;
        }
        // The cut is in the last part that was read.
        file.extent = match (missing == 0 && !(is_cut && parts.len() == 0), &*file.hunks) {
            (true, _) => Extent::Whole,
            (false, []) => Extent::Nothing,
            (false, _) => Extent::Beginning,
        };
    }
    parts.next().is_none().then_some(files)
}

/// Reads `:OLD_MODE NEW_MODE OLD_ID NEW_ID STATUS`, then one name, or two for a rename. A zero byte follows each.
fn names(raw: &[u8]) -> Option<Vec<FileChange>> {
    let mut words = raw.split(|byte| *byte == 0);
    let mut files = Vec::new();
    loop {
        let head = std::str::from_utf8(words.next()?).ok()?;
        if head.is_empty() {
            return Some(files);
        }
        let parts: Vec<&str> = head.strip_prefix(':')?.split(' ').collect();
        let [old_mode, new_mode, _, _, status] = parts[..] else {
            return None;
        };
        let old_path = words.next()?;
        let path = match status.starts_with(['R', 'C']) {
            true => words.next()?,
            false => old_path,
        };
        files.push(FileChange {
            old_path: old_path.to_vec(),
            path: path.to_vec(),
            old_kind: kind(old_mode)?,
            new_kind: kind(new_mode)?,
            counts: None,
            hunks: Vec::new(),
            extent: Extent::Nothing,
        });
    }
}

fn kind(mode: &str) -> Option<Kind> {
    Some(match mode {
        "000000" => Kind::Absent,
        "100644" => Kind::File,
        "100755" => Kind::Executable,
        "120000" => Kind::Link,
        "160000" => Kind::Submodule,
        _ => return None,
    })
}

/// Reads `ADDED REMOVED NAME` with tabs between them. For a rename the name is empty, and two names follow.
fn add_counts(files: &mut [FileChange], counts: &[u8]) -> Option<()> {
    let number = |text: &[u8]| -> Option<u64> { std::str::from_utf8(text).ok()?.parse().ok() };
    let mut words = counts.split(|byte| *byte == 0);
    for file in files {
        let mut parts = words.next()?.splitn(3, |byte| *byte == b'\t');
        let (added, removed, name) = (parts.next()?, parts.next()?, parts.next()?);
        let name = match name.is_empty() {
            true => {
                words.next()?;
                words.next()?
            }
            false => name,
        };
        if name != file.path {
            return None;
        }
        // Git prints hyphens for a binary file.
        file.counts = number(added).zip(number(removed));
    }
    Some(())
}

/// Reads a patch line by line.
struct PatchReader {
    /// The hunks of each part that begins with `diff --git`.
    parts: Vec<Vec<Vec<Line>>>,
    /// Numbers of the next line, before and after the change.
    next: (u32, u32),
    /// How many lines the current hunk still has, before and after the change.
    left: (u32, u32),
    changed_lines: u32,
    is_cut: bool,
}

impl PatchReader {
    fn new(is_cut: bool) -> PatchReader {
        PatchReader {
            parts: Vec::new(),
            next: (0, 0),
            left: (0, 0),
            changed_lines: 0,
            is_cut,
        }
    }

    fn read(&mut self, patch: &[u8]) -> Option<()> {
        // A cut patch ends inside a line.
        let end = patch.iter().rposition(|byte| *byte == b'\n').unwrap_or(0);
        for line in patch[..end].split(|byte| *byte == b'\n') {
            let is_content = self.left != (0, 0);
            if !is_content && line.starts_with(b"diff --git ") {
                self.parts.push(Vec::new());
            } else if !is_content && line.starts_with(b"@@ ") {
                self.begin_hunk(line)?;
            } else if line.starts_with(b"\\") {
                // "\ No newline at end of file" is about the line before it.
                let last = self.parts.last_mut()?.last_mut()?.last_mut()?;
                last.has_line_feed = false;
            } else if is_content {
                if !line.starts_with(b" ") && self.changed_lines == CHANGED_LINES_MAX {
                    self.is_cut = true;
                    return Some(());
                }
                self.add_line(line)?;
            }
        }
        (self.is_cut || self.left == (0, 0)).then_some(())
    }

    /// Reads `@@ -OLD,COUNT +NEW,COUNT @@`. A count of 1 is left out.
    fn begin_hunk(&mut self, line: &[u8]) -> Option<()> {
        let range = |text: &str| -> Option<(u32, u32)> {
            let (start, count) = text.split_once(',').unwrap_or((text, "1"));
            Some((start.parse().ok()?, count.parse().ok()?))
        };
        let line = String::from_utf8_lossy(line);
        let (ranges, _) = line.strip_prefix("@@ -")?.split_once(" @@")?;
        let (old, new) = ranges.split_once(" +")?;
        let (old, new) = (range(old)?, range(new)?);
        self.next = (old.0, new.0);
        self.left = (old.1, new.1);
        self.parts.last_mut()?.push(Vec::new());
        Some(())
    }

    fn add_line(&mut self, line: &[u8]) -> Option<()> {
        let (first, text) = line.split_first()?;
        let sign = match first {
            b' ' => Sign::Same,
            b'+' => Sign::Added,
            b'-' => Sign::Removed,
            _ => return None,
        };
        let old = (sign != Sign::Added).then_some(self.next.0);
        let new = (sign != Sign::Removed).then_some(self.next.1);
        if old.is_some() {
            self.next.0 = self.next.0.checked_add(1)?;
            self.left.0 = self.left.0.checked_sub(1)?;
        }
        if new.is_some() {
            self.next.1 = self.next.1.checked_add(1)?;
            self.left.1 = self.left.1.checked_sub(1)?;
        }
        self.changed_lines += u32::from(sign != Sign::Same);
        self.parts.last_mut()?.last_mut()?.push(Line {
            sign,
            old,
            new,
            text: text.to_vec(),
            has_line_feed: true,
        });
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Output of git 2.47 for one changed file each. `ID` stands for the ids.
    fn read_one(raw: &str, counts: &str, patch: &str) -> FileChange {
        let raw = raw.replace("ID", &"0".repeat(40));
        let files = read(raw.as_bytes(), counts.as_bytes(), patch.as_bytes(), false);
        let mut files = files.expect("well-formed");
        assert_eq!(files.len(), 1);
        files.remove(0)
    }

    /// Sign, numbers and text of each line.
    fn shown(file: &FileChange) -> Vec<String> {
        let number = |it: Option<u32>| it.map_or("-".to_owned(), |it| it.to_string());
        let lines = file.hunks.iter().flatten().map(|line| {
            let text = String::from_utf8_lossy(&line.text);
            let sign = match line.sign {
                Sign::Same => ' ',
                Sign::Added => '+',
                Sign::Removed => '-',
            };
            let end = if line.has_line_feed { "" } else { "|" };
            format!(
                "{} {} {sign}{text}{end}",
                number(line.old),
                number(line.new)
            )
        });
        lines.collect()
    }

    #[test]
    fn lines_that_look_like_headers_are_content() {
        let file = read_one(
            ":100644 100644 ID ID M\0a.txt\0",
            "3\t1\ta.txt\0",
            "diff --git a/a.txt b/a.txt\nindex 4cb29ea..b55205f 100644\n--- a/a.txt\n+++ b/a.txt\n\
             @@ -1,3 +1,5 @@\n one\n-- two\n+++ b/other\n three\n+diff --git a/x b/x\n+@@ -1 +1 @@\n",
        );
        let expected = [
            "1 1  one",
            "2 - -- two",
            "- 2 +++ b/other",
            "3 3  three",
            "- 4 +diff --git a/x b/x",
            "- 5 +@@ -1 +1 @@",
        ];
        assert_eq!(shown(&file), expected);
        assert_eq!(file.counts, Some((3, 1)));
        assert!(file.is_readable());
    }

    #[test]
    fn a_name_with_quotes_and_line_feeds_stays_one_name() {
        let name = "q\"uote\nnl\tdiff --git a/x b/x";
        let file = read_one(
            &format!(":100644 100644 ID ID M\0{name}\0"),
            &format!("1\t1\t{name}\0"),
            "diff --git \"a/q\\\"uote\\nnl\\tdiff --git a/x b/x\" \"b/q\\\"uote\\nnl\\tdiff --git a/x b/x\"\n\
             index c693f13..bd93009 100644\n--- \"a/q\"\n+++ \"b/q\"\n@@ -1 +1 @@\n\
             -keep\n\\ No newline at end of file\n+kept\n",
        );
        assert_eq!(file.path, name.as_bytes());
        assert_eq!(shown(&file), ["1 - -keep|", "- 1 +kept"]);
    }

    #[test]
    fn reads_renames_and_modes() {
        let moved = read_one(
            ":100644 100644 ID ID R097\0moved.txt\0new name.txt\0",
            "1\t0\t\0moved.txt\0new name.txt\0",
            "diff --git a/moved.txt b/new name.txt\nsimilarity index 97%\nrename from moved.txt\n\
             rename to new name.txt\nindex 1c99002..6006ca4 100644\n--- a/moved.txt\n+++ b/new name.txt\t\n\
             @@ -38,3 +38,4 @@\n 38\n 39\n 40\n+41\n",
        );
        assert_eq!(moved.old_path, b"moved.txt");
        assert_eq!(moved.path, b"new name.txt");
        assert_eq!(shown(&moved)[3], "- 41 +41");
        let mode = read_one(
            ":100644 100755 ID ID M\0run.sh\0",
            "0\t0\trun.sh\0",
            "diff --git a/run.sh b/run.sh\nold mode 100644\nnew mode 100755\n",
        );
        assert_eq!(
            (mode.old_kind, mode.new_kind),
            (Kind::File, Kind::Executable)
        );
        assert!(mode.hunks.is_empty() && mode.is_readable());
        // Git describes this change in two parts.
        let link = read_one(
            ":100644 120000 ID ID T\0a\0",
            "1\t1\ta\0",
            "diff --git a/a b/a\ndeleted file mode 100644\nindex 6a69f92..0000000\n--- a/a\n+++ /dev/null\n\
             @@ -1 +0,0 @@\n-f\ndiff --git a/a b/a\nnew file mode 120000\nindex 0000000..2e65efe\n\
             --- /dev/null\n+++ b/a\n@@ -0,0 +1 @@\n+/etc/passwd\n\\ No newline at end of file\n",
        );
        assert_eq!(shown(&link), ["1 - -f", "- 1 +/etc/passwd|"]);
        assert_eq!(link.new_kind, Kind::Link);
    }

    #[test]
    fn a_binary_file_and_a_submodule_are_not_readable() {
        let binary = read_one(
            ":100644 100644 ID ID M\0bin\0",
            "-\t-\tbin\0",
            "diff --git a/bin b/bin\nindex 8352675..1592e5c 100644\nBinary files a/bin and b/bin differ\n",
        );
        assert!(binary.counts.is_none() && !binary.is_readable());
        let submodule = read_one(
            ":000000 160000 ID ID A\0sub\0",
            "1\t0\tsub\0",
            "diff --git a/sub b/sub\nnew file mode 160000\nindex 0000000..0745756\n--- /dev/null\n\
             +++ b/sub\n@@ -0,0 +1 @@\n+Subproject commit 0745756\n",
        );
        assert!(!submodule.is_readable());
    }

    /// Two new files. The second has `lines` lines.
    fn two_files(lines: u32) -> (String, String, String) {
        let id = "0".repeat(40);
        let head = |name: &str, lines: u32| {
            format!(
                "diff --git a/{name} b/{name}\nnew file mode 100644\nindex 0..1\n--- /dev/null\n\
                 +++ b/{name}\n@@ -0,0 +1,{lines} @@\n{}",
                "+x\n".repeat(usize::try_from(lines).expect("a small number"))
            )
        };
        (
            format!(":000000 100644 {id} {id} A\0a\0:000000 100644 {id} {id} A\0b\0"),
            format!("1\t0\ta\0{lines}\t0\tb\0"),
            head("a", 1) + &head("b", lines),
        )
    }

    #[test]
    fn says_what_was_not_read() {
        let extents = |patch: &str, lines: u32, is_cut: bool| -> Option<Vec<Extent>> {
            let (raw, counts, _) = two_files(lines);
            let files = read(raw.as_bytes(), counts.as_bytes(), patch.as_bytes(), is_cut)?;
            Some(files.iter().map(|it| it.extent).collect())
        };
        let (_, _, patch) = two_files(3);
        let whole = vec![Extent::Whole, Extent::Whole];
        assert_eq!(extents(&patch, 3, false), Some(whole));
        let beginning = vec![Extent::Whole, Extent::Beginning];
        assert_eq!(
            extents(&patch[..patch.len() - 1], 3, true),
            Some(beginning.clone())
        );
        let first = patch.find("diff --git a/b").expect("a second part");
        let nothing = vec![Extent::Beginning, Extent::Nothing];
        assert_eq!(extents(&patch[..first], 3, true), Some(nothing));
        // Without a cut, a missing part is a contradiction.
        assert_eq!(extents(&patch[..first], 3, false), None);
        let (_, _, long) = two_files(CHANGED_LINES_MAX);
        assert_eq!(extents(&long, CHANGED_LINES_MAX, false), Some(beginning));
    }

    #[test]
    fn refuses_lists_that_contradict_each_other() {
        let (raw, counts, patch) = two_files(1);
        let swapped = counts.replace("\ta\0", "\tc\0");
        assert_eq!(
            read(raw.as_bytes(), swapped.as_bytes(), patch.as_bytes(), false),
            None
        );
        assert_eq!(read(b"", b"", b"", false), Some(Vec::new()));
    }
}
