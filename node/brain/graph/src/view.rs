//! `View`, the snapshot and repository on which every query runs, and the helpers that the queries share.
//!
//! A request points to code with a text such as `PATH:SYMBOL`, which resolves to `CodeLocation`s. An answer reports
//! each location as an `Anchor`: its commit, path and lines, with a digest of those lines.

use redlatch_brain_model::{
    Anchor, BrainAnswer, Confidence, ExtractionOutcome, Extractor, Hit, HitKind, Limit, LimitKind, Lines, Symbol,
};
use sha2::{Digest, Sha256};

use crate::error::Error;
use crate::git::{Blob, IndexedRepository};
use crate::kinds::{self, FileRole};
use crate::snapshot::{FileId, Snapshot};
use crate::words;

/// The most bytes of the words of a question, and of an anchor.
pub const QUESTION_BYTES_MAX: usize = 8_192;

/// Everything that a query reads to give its answer.
#[derive(Clone, Copy)]
pub struct View<'a> {
    /// The clone from which the files' contents are read.
    pub repository: &'a IndexedRepository,
    /// The snapshot.
    pub snapshot: &'a Snapshot,
    /// The number of ingests up to this snapshot.
    pub generation: u64,
    /// Reads the old versions of changed files.
    pub extractor: &'a dyn Extractor,
}

/// A file, or a part of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CodeLocation {
    /// The file.
    pub file: FileId,
    /// The part. `None` is the whole file.
    pub lines: Option<Lines>,
    /// The name of the symbol or section in these lines.
    pub name: Option<String>,
}

impl CodeLocation {
    /// A whole file.
    pub fn whole(file: FileId) -> CodeLocation {
        CodeLocation { file, lines: None, name: None }
    }

    pub(crate) fn of(file: FileId, symbol: &Symbol) -> CodeLocation {
        CodeLocation { file, lines: Some(symbol.lines), name: Some(symbol.name.clone()) }
    }
}

/// The text of a file's bytes, without a byte-order mark.
pub fn text_of(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes)).into_owned()
}

/// The given range of lines of a text, without their line endings.
pub fn lines_of(text: &str, lines: Lines) -> impl Iterator<Item = &str> {
    text.lines().take(lines.last as usize).skip(lines.first.saturating_sub(1) as usize)
}

/// The digest of an anchor: SHA-256 of the lines, each with a line feed.
pub fn digest_of(text: &str, lines: Lines) -> String {
    let hash = lines_of(text, lines).fold(Sha256::new(), |hash, line| hash.chain_update(line).chain_update("\n"));
    hex::encode(hash.finalize())
}

pub(crate) fn all_lines(text: &str) -> Lines {
    Lines { first: 1, last: u32::try_from(text.lines().count()).unwrap_or(u32::MAX).max(1) }
}

pub(crate) fn check_question(text: &str) -> Result<(), Error> {
    match text.trim().len() {
        0 => Err(Error::Invalid("the question is empty".to_owned())),
        bytes if bytes > QUESTION_BYTES_MAX => {
            Err(Error::Invalid(format!("the question has {bytes} bytes, and at most {QUESTION_BYTES_MAX} are allowed")))
        }
        _ => Ok(()),
    }
}

/// The value of a request's option `name`, or `default` if it is not set. Fails unless the value is from 1 to `most`.
pub(crate) fn bounded(name: &str, number: Option<u32>, default: u32, most: u32) -> Result<usize, Error> {
    match number.unwrap_or(default) {
        number if (1..=most).contains(&number) => Ok(number as usize),
        _ => Err(Error::Invalid(format!("the {name} must be 1 to {most}"))),
    }
}

/// A count with its noun in the singular or plural: `1 file`, `2 files`.
pub(crate) fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// The warning that an answer leaves out `count` items. Returns `None` if `count` is 0.
pub(crate) fn not_listed(count: usize, noun: &str, hint: &str) -> Option<Limit> {
    (count > 0)
        .then(|| Limit { kind: LimitKind::Truncated, text: format!("{} not listed: {hint}", counted(count, noun)) })
}

/// The first three items, and how many more there are.
pub(crate) fn some_of<'a>(items: impl IntoIterator<Item = &'a str>) -> String {
    let mut items = items.into_iter();
    let first = Vec::from_iter(items.by_ref().take(3)).join(", ");
    match items.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

impl View<'_> {
    /// The commit id to show in answers and anchors. For the snapshot of a work tree, this is the id of `HEAD`.
    pub fn commit(&self) -> String {
        self.repository.shown_commit(self.snapshot.commit()).to_string()
    }

    /// The number of files with uncommitted changes. `None` if the snapshot is that of a real commit.
    fn uncommitted(&self) -> Option<usize> {
        self.repository.work_tree_commit(self.snapshot.commit()).map(|it| it.paths.len())
    }

    /// The path of a file.
    pub fn path(&self, file: FileId) -> &str {
        &self.snapshot.files()[file].path
    }

    /// The text of a file. It is empty if the file was not read.
    ///
    /// # Errors
    /// If git or the snapshot cannot be read.
    pub fn text(&self, file: FileId) -> Result<String, Error> {
        let entry = &self.snapshot.files()[file];
        if !entry.outcome.is_read() {
            return Ok(String::new());
        }
        if let Some(text) = self.snapshot.extraction(file)?.text {
            return Ok(text);
        }
        match self.repository.read(entry.blob)? {
            Blob::Bytes(bytes) => Ok(text_of(&bytes)),
            Blob::TooLarge | Blob::Missing => {
                Err(Error::Git { command: "cat-file".to_owned(), cause: format!("the clone has lost {}", entry.path) })
            }
        }
    }

    /// Starts an answer. It has no hits yet, but already warns about unread files and a shallow history.
    pub fn answer(&self, verdict: Confidence, reason: impl Into<String>) -> BrainAnswer {
        let mut limits = Vec::new();
        let mut unread: Vec<_> = self.snapshot.files().iter().filter(|it| !it.outcome.is_read()).collect();
        if !unread.is_empty() {
            // Only the first few paths are shown, so put code first, and then files whose parser failed.
            unread.sort_by_key(|file| (file.role != FileRole::Code, file.outcome != ExtractionOutcome::Failed));
            let text = format!(
                "{} not read: {}",
                counted(unread.len(), "file"),
                some_of(unread.iter().map(|it| it.path.as_str()))
            );
            limits.push(Limit { kind: LimitKind::UnreadFiles, text });
        }
        if self.snapshot.is_shallow() {
            let text = if self.repository.is_treeless() {
                "the clone lacks old trees, so history counts for less: clone with `--filter=blob:none`"
            } else {
                "the clone is shallow, so history counts for less: run `git fetch --unshallow`"
            };
            limits.push(Limit { kind: LimitKind::ShallowHistory, text: text.to_owned() });
        }
        BrainAnswer {
            verdict,
            reason: reason.into(),
            commit: self.commit(),
            uncommitted: self.uncommitted(),
            snapshot: self.snapshot.digest(),
            generation: self.generation,
            limits,
            ..BrainAnswer::default()
        }
    }

    /// The one location that `spec` names: a path, `PATH:FIRST-LAST`, `PATH:SYMBOL` or a symbol.
    ///
    /// # Errors
    /// [`Error::NoAnchor`] if it names nothing, or locations in several files.
    pub fn anchor(&self, spec: &str) -> Result<Anchor, Error> {
        let locations = self.locations(spec)?;
        match locations.first() {
            Some(location) if locations.iter().all(|it| it.file == location.file) => {
                Ok(self.anchor_in(location, &self.text(location.file)?))
            }
            Some(_) => Err(Error::NoAnchor(self.ambiguity(spec, &locations))),
            None => Err(Error::NoAnchor(self.unknown(spec))),
        }
    }

    pub(crate) fn unknown(&self, spec: &str) -> String {
        match self.uncommitted() {
            Some(_) => format!("the work tree has no file or symbol {spec}"),
            None => format!("commit {:.12} has no file or symbol {spec}", self.commit()),
        }
    }

    pub(crate) fn ambiguity(&self, spec: &str, locations: &[CodeLocation]) -> String {
        let mut paths: Vec<&str> = locations.iter().map(|it| self.path(it.file)).collect();
        paths.dedup();
        format!("{spec} is in {}: {}", counted(paths.len(), "file"), some_of(paths))
    }

    /// The anchor of a location. `text` is the text of its file.
    pub fn anchor_in(&self, location: &CodeLocation, text: &str) -> Anchor {
        let file = &self.snapshot.files()[location.file];
        let lines = location.lines.unwrap_or_else(|| all_lines(text));
        // An unread file has no text, so hash its blob id instead. The digest must still change when the file does.
        let digest = if file.outcome.is_read() {
            digest_of(text, lines)
        } else {
            hex::encode(Sha256::digest(file.blob.to_string()))
        };
        Anchor { commit: self.commit(), path: file.path.clone(), lines, digest }
    }

    pub(crate) fn hit(&self, kind: HitKind, location: &CodeLocation, text: &str, reason: String) -> Hit {
        Hit {
            kind,
            anchor: self.anchor_in(location, text),
            name: location.name.clone(),
            score: 0,
            reason,
            hops: None,
            data: None,
        }
    }

    /// Every location that `spec` can mean, sorted by file.
    ///
    /// # Errors
    /// [`Error::Invalid`] for an empty or long `spec`, and for lines that the file lacks.
    pub fn locations(&self, spec: &str) -> Result<Vec<CodeLocation>, Error> {
        check_question(spec)?;
        let spec = spec.trim();
        let files = self.files_named(spec);
        // A revision such as `HEAD` is never looked up as a symbol.
        if !files.is_empty() || crate::git::is_head(spec) {
            return Ok(files.into_iter().map(CodeLocation::whole).collect());
        }
        let in_file = spec.split_once(':').map(|(path, part)| (self.files_named(path), part.trim_start_matches(':')));
        let (files, part) = match in_file.filter(|(files, _)| !files.is_empty()) {
            Some(named) => named,
            None => (self.snapshot.definitions(words::identifiers(spec).last().unwrap_or_default())?, spec),
        };
        let mut locations = Vec::new();
        for file in files {
            match parse_lines(part) {
                Some(lines) => locations.push(self.lines_in(file, lines)?),
                None => locations.extend(self.symbols_in(file, part)?),
            }
        }
        // Symbols match in any letter case. If some of them have exactly the requested spelling, keep only those.
        let is_exact = |location: &CodeLocation| location.name.as_deref().is_some_and(|name| part.ends_with(name));
        if locations.iter().any(is_exact) {
            locations.retain(is_exact);
        }
        Ok(self.narrow_to_outer_name(locations, part))
    }

    /// The file with this path, or else those whose paths end with it, in any letter case.
    fn files_named(&self, path: &str) -> Vec<FileId> {
        if let Some(file) = self.snapshot.find(path) {
            return vec![file];
        }
        let Some(path) = kinds::join("", &path.replace('\\', "/")).filter(|it| !it.is_empty()) else {
            return Vec::new();
        };
        if let Some(file) = self.snapshot.find(&path) {
            return vec![file];
        }
        // Search the endings only for text with a dot or slash. A plain word is more often a symbol than a file.
        let is_path = path.contains(['.', '/']);
        let ends_with_path = |other: &str| {
            let split = other.len().checked_sub(path.len()).and_then(|at| other.split_at_checked(at));
            split.is_some_and(|(start, end)| {
                end.eq_ignore_ascii_case(&path) && (start.is_empty() || start.ends_with('/'))
            })
        };
        (0..self.snapshot.files().len()).filter(|file| is_path && ends_with_path(self.path(*file))).collect()
    }

    fn lines_in(&self, file: FileId, lines: Lines) -> Result<CodeLocation, Error> {
        let last = all_lines(&self.text(file)?).last;
        if lines.first == 0 || lines.first > lines.last.min(last) {
            return Err(Error::Invalid(format!(
                "{} has the lines 1 to {last}, and not {} to {}",
                self.path(file),
                lines.first,
                lines.last
            )));
        }
        Ok(CodeLocation { file, lines: Some(Lines { last: lines.last.min(last), ..lines }), name: None })
    }

    /// The symbols with this name. For `Outer.name`, those inside `Outer` if there are any.
    fn symbols_in(&self, file: FileId, name: &str) -> Result<Vec<CodeLocation>, Error> {
        let symbols = self.snapshot.extraction(file)?.symbols;
        let parts: Vec<&str> = words::identifiers(name).collect();
        let whole = words::fold(name);
        let last = parts.last().filter(|_| !name.contains([' ', '/'])).map(|it| words::fold(it));
        let has_name = |symbol: &&Symbol| {
            let folded = words::fold(&symbol.name);
            folded == whole || last.as_ref() == Some(&folded)
        };
        let mut found: Vec<&Symbol> = symbols.iter().filter(has_name).collect();
        let outer = parts.iter().rev().nth(1);
        let is_inside = |symbol: &&Symbol| {
            symbols.iter().any(|other| Some(&other.name.as_str()) == outer && other.lines.contains(symbol.lines.first))
        };
        if found.iter().any(is_inside) {
            found.retain(is_inside);
        }
        Ok(found.into_iter().map(|it| CodeLocation::of(file, it)).collect())
    }

    /// For `Outer::name`, keeps the locations whose file defines `Outer` or is named after it, if there are any.
    fn narrow_to_outer_name(&self, mut locations: Vec<CodeLocation>, name: &str) -> Vec<CodeLocation> {
        let parts: Vec<&str> = words::identifiers(name).collect();
        let Some(outer) = parts.iter().rev().nth(1) else {
            return locations;
        };
        let defining = self.snapshot.definitions(outer).unwrap_or_default();
        let is_meant = |location: &CodeLocation| {
            defining.contains(&location.file)
                || words::identifiers(self.path(location.file)).any(|part| words::fold(part) == words::fold(outer))
        };
        if locations.iter().any(is_meant) {
            locations.retain(is_meant);
        }
        locations
    }
}

/// Parses a line or a range of lines, such as `7` or `7-12`.
fn parse_lines(text: &str) -> Option<Lines> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(Lines { first: first.parse().ok()?, last: last.parse().ok()? })
}
