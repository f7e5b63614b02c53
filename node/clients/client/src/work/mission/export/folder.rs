//! The folder into which `mission export` writes. It only grows, and each run continues where the last run stopped.
//!
//! The record of one mission takes three writes. The last one updates the count of complete records:
//!
//! ```text
//!   m7.md ─▶ line in missions.jsonl ─▶ cursor.json
//! ```
//!
//! Each write is durable before the next one begins. A crash leaves a Markdown file, and perhaps a part of its line,
//! which the cursor does not count yet. The next run generates the same texts, and writes only what is missing.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, FileError};
use serde::{Deserialize, Serialize};

use crate::answer::Decimal;
use crate::failure::Failure;
use crate::progress::Reporter;
use crate::snapshot::folder::{Lock, lock};

/// All records, one JSON object a line.
const LINES: &str = "missions.jsonl";
const CURSOR: &str = "cursor.json";

/// Where the next run continues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Cursor {
    /// The organism, and the history of its journal.
    journal: String,
    /// Number of records in the folder.
    records: Decimal,
    /// Length of the file [`LINES`] after the last of these records was appended.
    bytes: Decimal,
}

/// The locked folder. Another export to it waits.
pub(super) struct RecordFolder {
    path: PathBuf,
    cursor: Cursor,
    _lock: File,
}

impl RecordFolder {
    /// Opens and locks the folder, and creates it if it does not exist. `journal` identifies the journal that is
    /// exported, and `ended` is the number of missions that have ended in that journal.
    ///
    /// # Errors
    /// [`Failure`] if the folder cannot be used, or if it has the records of another journal.
    pub(super) fn open(path: &Path, journal: &str, ended: u64, reporter: &Reporter) -> Result<RecordFolder, Failure> {
        let created = file::create_private_folder(path);
        created.map_err(|error| Failure::from(error).hint("name a writable folder with --out"))?;
        let lock = lock(path, Lock::Write, reporter)?;
        let cursor = match file::read_if_exists(&path.join(CURSOR))? {
            Some(bytes) => serde_json::from_slice(&bytes).map_err(|error| {
                let text = format!("{CURSOR} in {} is not valid: {error}", path.display());
                Failure::usage(text).hint("export to a new folder")
            })?,
            None => Cursor { journal: journal.to_owned(), records: Decimal(0), bytes: Decimal(0) },
        };
        if cursor.journal != journal || cursor.records.0 > ended {
            let text = format!("{} has the records of another journal", path.display());
            return Err(Failure::usage(text).hint("export to a new folder"));
        }
        Ok(RecordFolder { path: path.to_owned(), cursor, _lock: lock })
    }

    /// Number of records in the folder.
    pub(super) fn records(&self) -> u64 {
        self.cursor.records.0
    }

    /// Adds the record of the next mission. `text` is its Markdown, and `line` is its JSON without a line break.
    ///
    /// # Errors
    /// [`Failure`] if a file cannot be written, or if it already has different content.
    pub(super) fn add(&mut self, mission: &str, text: &str, line: &str) -> Result<(), Failure> {
        let path = self.path.join(format!("{mission}.md"));
        let written = file::create_file(&path, text.as_bytes(), Access::Public);
        let exists = matches!(written, Err(FileError::Exists { .. }));
        // An interrupted run may have written the same text.
        if !(exists && file::read_file(&path)? == text.as_bytes()) {
            written?;
        }
        self.append(&format!("{line}\n"))?;
        self.cursor.records.0 += 1;
        self.store_cursor()
    }

    /// Appends a line, or the part of it that an interrupted run has not written.
    fn append(&mut self, line: &str) -> Result<(), Failure> {
        let path = self.path.join(LINES);
        let mut options = OpenOptions::new();
        let lines = options.create(true).read(true).append(true).open(&path);
        let mut lines = lines.map_err(FileError::io("open", &path))?;
        let length = lines.metadata().map_err(FileError::io("read", &path))?.len();
        if length == 0 {
            file::sync_folder(&path)?;
            // The user may have moved the old file away.
            if self.cursor.bytes != Decimal(0) {
                self.cursor.bytes = Decimal(0);
                self.store_cursor()?;
            }
        }
        let unwritten = unwritten_part(&mut lines, length, self.cursor.bytes.0, line);
        let unwritten = unwritten.map_err(FileError::io("read", &path))?.ok_or_else(|| {
            let text = format!("{} has other text than the exports wrote", path.display());
            Failure::new(ExitCode::Error, text).hint("move the file away: the next export then begins a new one")
        })?;
        let written = lines.write_all(unwritten).and_then(|()| lines.sync_all());
        written.map_err(FileError::io("write", &path))?;
        self.cursor.bytes.0 += line.len() as u64;
        Ok(())
    }

    fn store_cursor(&self) -> Result<(), Failure> {
        let text = serde_json::to_vec(&self.cursor).expect("text and numbers are JSON");
        Ok(file::replace_file(&self.path.join(CURSOR), &text, Access::Public)?)
    }
}

/// The part of `line` that must still be appended. The file has `length` bytes, of which the cursor has `counted` the
/// first ones. Any further bytes must be the beginning of `line`. `None` if they are not, or if the file is too short.
fn unwritten_part<'a>(lines: &mut File, length: u64, counted: u64, line: &'a str) -> io::Result<Option<&'a [u8]>> {
    if length < counted {
        return Ok(None);
    }
    let mut tail = Vec::new();
    lines.seek(SeekFrom::Start(counted))?;
    // Read one byte more than the line has, to notice text that follows the line.
    lines.take(line.len() as u64 + 1).read_to_end(&mut tail)?;
    Ok(line.as_bytes().strip_prefix(tail.as_slice()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const LINE: &str = "{\"mission\":\"m2\"}";

    fn open(path: &Path) -> RecordFolder {
        RecordFolder::open(path, "organism/0", 9, &Reporter::default()).expect("usable")
    }

    /// Every file of the folder, by name.
    fn files(path: &Path) -> Vec<(String, String)> {
        let entries = fs::read_dir(path).expect("readable");
        let file = |entry: io::Result<fs::DirEntry>| {
            let path = entry.expect("an entry").path();
            let name = path.file_name().expect("a name").to_string_lossy();
            (name.into_owned(), fs::read_to_string(&path).expect("text"))
        };
        let mut files: Vec<(String, String)> = entries.map(file).collect();
        files.sort();
        files
    }

    fn add_both(folder: &mut RecordFolder) {
        for (mission, line) in [("m1", "{\"mission\":\"m1\"}"), ("m2", LINE)] {
            folder.add(mission, "a record", line).expect("written");
        }
    }

    #[test]
    fn an_interrupted_export_continues_without_a_loss_or_a_repeat() {
        let expected = tempfile::tempdir().expect("a folder");
        add_both(&mut open(expected.path()));
        let expected = files(expected.path());
        // The crash happens after this many bytes of the second line.
        for written in 0..=LINE.len() + 1 {
            let folder = tempfile::tempdir().expect("a folder");
            let path = folder.path();
            open(path).add("m1", "a record", "{\"mission\":\"m1\"}").expect("written");
            fs::write(path.join("m2.md"), "a record").expect("written");
            let lines = fs::read_to_string(path.join(LINES)).expect("text") + LINE + "\n";
            let cut = lines.len() - LINE.len() - 1 + written;
            fs::write(path.join(LINES), &lines[..cut]).expect("written");
            let mut continued = open(path);
            assert_eq!(continued.records(), 1);
            continued.add("m2", "a record", LINE).expect("continued");
            assert_eq!(files(path), expected, "{written} bytes");
        }
    }

    #[test]
    fn never_changes_what_others_wrote() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path();
        fs::write(path.join("m1.md"), "my notes").expect("written");
        let taken = open(path).add("m1", "a record", LINE);
        assert!(taken.is_err(), "the file is taken");
        fs::write(path.join(LINES), "my notes").expect("written");
        let changed = open(path).add("m2", "a record", LINE);
        let failure = changed.expect_err("other text");
        assert!(failure.text.contains(LINES), "{failure}");
        for name in ["m1.md", LINES] {
            assert_eq!(fs::read(path.join(name)).expect("kept"), b"my notes");
        }
    }

    #[test]
    fn begins_a_new_file_after_the_old_one_was_moved_away() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path();
        add_both(&mut open(path));
        fs::rename(path.join(LINES), path.join("old.jsonl")).expect("moved");
        open(path).add("m3", "a record", LINE).expect("written");
        let lines = fs::read_to_string(path.join(LINES)).expect("text");
        assert_eq!(lines, format!("{LINE}\n"));
        assert_eq!(open(path).records(), 3);
    }

    #[test]
    fn refuses_the_records_of_another_journal() {
        let folder = tempfile::tempdir().expect("a folder");
        add_both(&mut open(folder.path()));
        for (journal, ended) in [("another/0", 9), ("organism/0", 1)] {
            let refused = RecordFolder::open(folder.path(), journal, ended, &Reporter::default());
            let failure = refused.map(|it| it.records()).expect_err(journal);
            assert_eq!(failure.code, ExitCode::Usage, "{failure}");
        }
    }
}
