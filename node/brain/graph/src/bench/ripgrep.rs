//! The baseline: the program `rg` on a copy of a snapshot's files.
//!
//! The copy is one flat folder with numbers as names. So no path of the repository reaches the file system.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::error::Error;
use crate::git::{Blob, ObjectId, Repository};
use crate::snapshot::File;
use crate::words;

/// A person would not search for these words, or for shorter ones.
const FILLERS: [&str; 12] = ["and", "are", "for", "from", "into", "not", "that", "the", "this", "when", "with", "use"];

pub(super) struct Ripgrep {
    folder: TempDir,
    /// For each path, the number of its copy and its blob.
    copies: BTreeMap<String, (usize, ObjectId)>,
    written: usize,
    /// Without the program, the benchmark leaves this baseline out.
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
        repository: &Repository,
        files: impl Iterator<Item = &'a File>,
    ) -> Result<(), Error> {
        let mut old = std::mem::take(&mut self.copies);
        for file in files {
            let number = match old.remove(&file.path) {
                Some((number, blob)) if blob == file.blob => number,
                other => {
                    self.written += 1;
                    let number = other.map_or(self.written, |(number, _)| number);
                    let bytes = match repository.read(file.blob)? {
                        Blob::Bytes(bytes) => bytes,
                        Blob::TooLarge | Blob::Missing => Vec::new(),
                    };
                    let copy = fs::File::create(self.folder.path().join(number.to_string()));
                    copy.and_then(|mut it| it.write_all(&bytes)).map_err(Error::io("copy a file for rg"))?;
                    number
                }
            };
            self.copies.insert(file.path.clone(), (number, file.blob));
        }
        for (number, _) in old.into_values() {
            let copy = self.folder.path().join(number.to_string());
            fs::remove_file(copy).map_err(Error::io("remove a temporary file"))?;
        }
        Ok(())
    }

    /// Whether any of the files has exactly this text.
    pub(super) fn has(&self, text: &str) -> Result<bool, Error> {
        for (number, _) in self.copies.values() {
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
            self.copies.iter().filter_map(|(path, (number, _))| Some((path.as_str(), *counts.get(number)?))).collect();
        found.sort_by_key(|&(_, count)| Reverse(count));
        Ok(found.into_iter().map(|(path, _)| path).collect())
    }

    /// Runs `rg`, which prints the number of matches in each file.
    pub(super) fn search(&self, question: &str) -> Result<String, Error> {
        let all: Vec<&str> = words::identifiers(question).collect();
        let telling: Vec<&str> =
            all.iter().copied().filter(|it| it.len() > 2 && !FILLERS.contains(&it.to_lowercase().as_str())).collect();
        if !self.is_installed || all.is_empty() || self.copies.is_empty() {
            return Ok(String::new());
        }
        let mut rg = Command::new("rg");
        rg.args(["--no-config", "--no-ignore", "--count-matches", "--ignore-case", "--fixed-strings"]);
        let searched = if telling.is_empty() { all } else { telling };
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
