//! The plain text search with which the benchmark compares the brain: the program `rg`, run on a copy of a snapshot's
//! files.
//!
//! The copy is one flat folder with numbers as names. So no path of the repository reaches the file system.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::error::Error;
use crate::git::{Blob, IndexedRepository, ObjectId};
use crate::snapshot::CommittedFile;
use crate::words;

/// Words that are left out of a search, because a person would not search for them. Words of one or two letters are
/// left out too.
const FILLERS: [&str; 12] = ["and", "are", "for", "from", "into", "not", "that", "the", "this", "when", "with", "use"];

struct FileCopy {
    /// Its name in the folder.
    number: usize,
    blob: ObjectId,
}

pub(super) struct Ripgrep {
    folder: TempDir,
    /// By path in the repository.
    copies: BTreeMap<String, FileCopy>,
    /// How many copies have been written. It gives each new path an unused number.
    written: usize,
    /// Whether `rg` is installed. If it is not, the benchmark leaves out the comparison with it.
    pub(super) is_installed: bool,
}

impl Ripgrep {
    pub(super) fn new() -> Result<Ripgrep, Error> {
        Ok(Ripgrep {
            folder: TempDir::new().map_err(Error::io("create a temporary folder"))?,
            copies: BTreeMap::new(),
            written: 0,
            is_installed: Command::new("rg").arg("--version").output().is_ok(),
        })
    }

    /// Makes the folder hold exactly these files.
    pub(super) fn copy<'a>(
        &mut self,
        repository: &IndexedRepository,
        files: impl Iterator<Item = &'a CommittedFile>,
    ) -> Result<(), Error> {
        let mut previous_copies = std::mem::take(&mut self.copies);
        for file in files {
            let number = match previous_copies.remove(&file.path) {
                Some(FileCopy { number, blob }) if blob == file.blob => number,
                other => {
                    self.written += 1;
                    let number = other.map_or(self.written, |it| it.number);
                    let bytes = match repository.read(file.blob)? {
                        Blob::Bytes(bytes) => bytes,
                        Blob::TooLarge | Blob::Missing => Vec::new(),
                    };
                    let copy = fs::File::create(self.folder.path().join(number.to_string()));
                    copy.and_then(|mut it| it.write_all(&bytes)).map_err(Error::io("copy a file for rg"))?;
                    number
                }
            };
            self.copies.insert(file.path.clone(), FileCopy { number, blob: file.blob });
        }
        for FileCopy { number, .. } in previous_copies.into_values() {
            let copy = self.folder.path().join(number.to_string());
            fs::remove_file(copy).map_err(Error::io("remove a temporary file"))?;
        }
        Ok(())
    }

    /// Whether any of the files contains `text`, in the same letter case.
    pub(super) fn contains(&self, text: &str) -> Result<bool, Error> {
        for FileCopy { number, .. } in self.copies.values() {
            let bytes =
                fs::read(self.folder.path().join(number.to_string())).map_err(Error::io("read a temporary file"))?;
            if String::from_utf8_lossy(&bytes).contains(text) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The paths with a match of any word of `question`, most matches first.
    pub(super) fn ranking(&self, question: &str) -> Result<Vec<&str>, Error> {
        let output = self.search(question)?;
        let counts = output.lines().filter_map(|line| {
            let (name, count) = line.trim_start_matches("./").split_once(':')?;
            Some((name.parse().ok()?, count.parse().ok()?))
        });
        let counts: BTreeMap<usize, u64> = counts.collect();
        let mut found: Vec<_> =
            self.copies.iter().filter_map(|(path, copy)| Some((path.as_str(), *counts.get(&copy.number)?))).collect();
        found.sort_by_key(|&(_, count)| Reverse(count));
        Ok(found.into_iter().map(|(path, _)| path).collect())
    }

    /// Runs `rg`, which prints the number of matches in each file.
    pub(super) fn search(&self, question: &str) -> Result<String, Error> {
        let all: Vec<&str> = words::identifiers(question).collect();
        let meaningful: Vec<&str> = all
            .iter()
            .copied()
            .filter(|word| word.len() > 2 && !FILLERS.contains(&word.to_lowercase().as_str()))
            .collect();
        if !self.is_installed || all.is_empty() || self.copies.is_empty() {
            return Ok(String::new());
        }
        let mut rg = Command::new("rg");
        rg.args(["--no-config", "--no-ignore", "--count-matches", "--ignore-case", "--fixed-strings"]);
        let searched = if meaningful.is_empty() { all } else { meaningful };
        rg.args(searched.into_iter().flat_map(|word| ["-e", word]));
        let failed = Error::io("run rg");
        let output = rg.arg(".").current_dir(self.folder.path()).stdin(Stdio::null()).output().map_err(&failed)?;
        // The code 1 means no match.
        match output.status.code() {
            Some(0 | 1) => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            _ => Err(failed(io::Error::other(String::from_utf8_lossy(&output.stderr).into_owned()))),
        }
    }
}
