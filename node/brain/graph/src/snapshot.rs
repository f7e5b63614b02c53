//! The brain's index of one commit. An ingest builds it, queries read it, and it never changes. It is stored in pages:
//!
//! | number of pages | content |
//! |---|---|
//! | 1 | the commit, its files and the calibration |
//! | 2 | the latest commits: as git has them, and as queries need them |
//! | `SEGMENTS` × `BUCKETS` | the word index |
//! | 1 for each file | its [`IndexedContent`] |
//! | 1 for `LINK_GROUP` files | their references to each other |
//!
//! The word index maps each term to the files that have it. It is split into segments by a hash of the file's path, so
//! a commit that changes one file rebuilds only one segment. Each segment is split into buckets by a hash of the term,
//! so a lookup reads one page of each segment.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::OnceLock;

use minicbor::{Decode, Decoder, Encode};
use redlatch_brain_model::{Extraction, ExtractionOutcome, Extractor};

use crate::calibration::{Calibration, CalibrationBase};
use crate::error::Error;
use crate::git::ObjectId;
use crate::kinds::FileRole;
use crate::pages::SnapshotPages;
use crate::words;

pub(crate) const SEGMENTS: usize = 32;
pub(crate) const BUCKETS: usize = 32;
pub(crate) const LINK_GROUP: usize = 16;
pub(crate) const COMMITS_PAGE: usize = 1;
const CHANGES_PAGE: usize = 2;
pub(crate) const FIRST_INDEX_PAGE: usize = 3;
pub(crate) const FIRST_FILE_PAGE: usize = FIRST_INDEX_PAGE + SEGMENTS * BUCKETS;

/// The position of a file in [`Snapshot::files`].
pub type FileId = usize;

/// A file of the commit.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CommittedFile {
    /// Its path.
    #[n(0)]
    pub path: String,
    /// Its content.
    #[n(1)]
    pub blob: ObjectId,
    /// How much of it was read.
    #[n(2)]
    pub outcome: ExtractionOutcome,
    /// Its purpose.
    #[n(3)]
    pub role: FileRole,
    /// The number of its terms.
    #[n(4)]
    pub(crate) length: u32,
    /// Its segment of the word index.
    #[n(5)]
    pub(crate) segment: usize,
}

/// The first page of a snapshot.
#[derive(Encode, Decode)]
pub(crate) struct SnapshotHeader {
    #[n(0)]
    pub(crate) commit: ObjectId,
    /// The patterns of the permitted paths.
    #[n(1)]
    pub(crate) patterns: Vec<String>,
    #[n(2)]
    pub(crate) is_shallow: bool,
    /// One example path for each extension, with the name and version of the parser that read it.
    #[n(3)]
    pub(crate) parser_versions: Vec<(String, String)>,
    #[n(4)]
    pub(crate) files: Vec<CommittedFile>,
    /// The commit at which the calibration was measured. `None` if the history is too short.
    #[n(5)]
    pub(crate) base: Option<CalibrationBase>,
    #[n(6)]
    pub(crate) calibration: Calibration,
}

/// The page of one file: what its parser found in it. Each list is a string with one item on each line, so that an
/// ingest can read it without copying.
#[derive(Encode, Decode)]
pub(crate) struct IndexedContent<'a> {
    #[b(0)]
    pub(crate) parser: &'a str,
    /// The file's entries for the word index. Each line has a term behind the prefix of its field, a space, and a
    /// count.
    #[b(1)]
    pub(crate) keys: &'a str,
    #[b(2)]
    pub(crate) defines: &'a str,
    #[b(3)]
    pub(crate) uses: &'a str,
    #[b(4)]
    pub(crate) imports: &'a str,
    /// Links and paths that a document cites. Cited symbols are in `uses`.
    #[b(5)]
    pub(crate) cites: &'a str,
    /// The whole `Extraction`, as CBOR.
    #[cbor(b(6), with = "minicbor::bytes")]
    pub(crate) extraction: &'a [u8],
}

/// The result of a lookup in the word index. For each term, it lists the files that have the term, sorted by file, and
/// how often the term occurs in each.
pub(crate) type Postings = BTreeMap<(IndexField, String), Vec<(FileId, u32)>>;

/// The parts of the word index.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum IndexField {
    /// Terms of the text.
    Text,
    /// Terms of the path.
    Path,
    /// Terms of the names that the file defines.
    Names,
    /// The whole names that it defines, normalized by `words::fold`.
    Defines,
    /// The names that it uses.
    Uses,
}

impl IndexField {
    pub(crate) fn prefix(self) -> &'static str {
        match self {
            IndexField::Text => "",
            IndexField::Path => "/",
            IndexField::Names => "#",
            IndexField::Defines => "=",
            IndexField::Uses => ">",
        }
    }
}

/// An earlier commit that has changed a few files.
#[derive(Clone, Debug, Encode, Decode)]
pub struct PastChange {
    /// The terms of its subject, sorted, with blanks between them.
    #[n(0)]
    pub(crate) terms: String,
    /// Those of its files that still exist.
    #[n(1)]
    pub files: Vec<FileId>,
    /// The number of later commits. This includes merges and large commits, which have no `PastChange`.
    #[n(2)]
    pub(crate) position: usize,
}

/// A reference between two files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct FileLink {
    /// The other file.
    #[n(0)]
    pub file: FileId,
    /// Grows with the number of names that are used.
    #[n(1)]
    pub weight: u32,
    /// Whether an import, a package or a cited path confirms it. Otherwise only a name matches.
    #[n(2)]
    pub is_certain: bool,
}

#[derive(Clone, Default, Encode, Decode)]
pub(crate) struct FileLinks {
    #[n(0)]
    pub(crate) dependencies: Vec<FileLink>,
    #[n(1)]
    pub(crate) dependants: Vec<FileLink>,
}

/// Maps `text` to a number below `slots`. The hash is FNV-1a, which gives the same result on every machine.
pub(crate) fn slot(text: &str, slots: usize) -> usize {
    let hash = text.bytes().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
    (hash >> 8) as usize % slots
}

/// The files of each segment.
pub(crate) fn segments(files: &[CommittedFile]) -> Vec<Vec<FileId>> {
    let mut segments = vec![Vec::new(); SEGMENTS];
    for (id, file) in files.iter().enumerate() {
        segments[file.segment % SEGMENTS].push(id);
    }
    segments
}

/// Files, symbols, references, words and history of one commit.
pub struct Snapshot {
    pub(crate) pages: SnapshotPages,
    pub(crate) header: SnapshotHeader,
    pub(crate) segments: Vec<Vec<FileId>>,
    changes: OnceLock<Vec<PastChange>>,
}

impl Snapshot {
    pub(crate) fn of_pages(pages: SnapshotPages) -> Result<Snapshot, Error> {
        let header: SnapshotHeader = minicbor::decode(&pages.read(0)?)?;
        Ok(Snapshot { segments: segments(&header.files), pages, header, changes: OnceLock::new() })
    }

    /// Opens a file with the [`Snapshot::bytes`] of a snapshot. Queries read only the parts that they need.
    pub fn open(path: &Path) -> Result<Snapshot, Error> {
        Snapshot::of_pages(SnapshotPages::of_file(std::fs::File::open(path).map_err(Error::io("open the snapshot"))?)?)
    }

    /// The bytes of the whole snapshot, to be written to a file.
    pub fn bytes(&self) -> Result<Cow<'_, [u8]>, Error> {
        self.pages.bytes()
    }

    /// Compares every page with its digest.
    pub fn verify(&self) -> Result<(), Error> {
        (0..self.pages.count()).try_for_each(|page| self.pages.read(page).map(drop))
    }

    /// The commit.
    pub fn commit(&self) -> ObjectId {
        self.header.commit
    }

    /// SHA-256 over everything in the snapshot, in hex.
    pub fn digest(&self) -> String {
        self.pages.digest()
    }

    /// The patterns of the paths that its ingest has permitted.
    pub fn patterns(&self) -> &[String] {
        &self.header.patterns
    }

    /// Whether the clone lacked some of the commits that a snapshot reads.
    pub fn is_shallow(&self) -> bool {
        self.header.is_shallow
    }

    /// Whether `extractor` still has the parsers that have read the files.
    pub fn matches_parsers_of(&self, extractor: &dyn Extractor) -> bool {
        self.header.parser_versions.iter().all(|(path, parser)| extractor.provider(path) == parser)
    }

    /// All permitted files, sorted by path.
    pub fn files(&self) -> &[CommittedFile] {
        &self.header.files
    }

    /// The file with this path.
    pub fn find(&self, path: &str) -> Option<FileId> {
        self.files().binary_search_by(|it| it.path.as_str().cmp(path)).ok()
    }

    /// The name and version of the parser that has read a file.
    pub fn parser(&self, file: FileId) -> Result<String, Error> {
        Ok(minicbor::decode::<IndexedContent<'_>>(&self.pages.read(FIRST_FILE_PAGE + file)?)?.parser.to_owned())
    }

    /// What the parser has read from a file.
    pub fn extraction(&self, file: FileId) -> Result<Extraction, Error> {
        let page = self.pages.read(FIRST_FILE_PAGE + file)?;
        Ok(minicbor::decode(minicbor::decode::<IndexedContent<'_>>(&page)?.extraction)?)
    }

    /// The source files that define `name`, in any letter case and with any underscores.
    pub fn definitions(&self, name: &str) -> Result<Vec<FileId>, Error> {
        self.files_with(IndexField::Defines, &words::fold(name))
    }

    /// The files that use or cite exactly this name.
    pub fn users(&self, name: &str) -> Result<Vec<FileId>, Error> {
        self.files_with(IndexField::Uses, name)
    }

    /// The files whose text has `word`, in any spelling with the same terms.
    pub fn mentions(&self, word: &str) -> Result<Vec<FileId>, Error> {
        self.files_with(IndexField::Text, &words::terms(word).pop().unwrap_or_default())
    }

    fn files_with(&self, field: IndexField, term: &str) -> Result<Vec<FileId>, Error> {
        Ok(self.postings(field, term)?.into_iter().map(|(file, _)| file).collect())
    }

    /// The files that have a term, each with its count, sorted by file.
    pub(crate) fn postings(&self, field: IndexField, term: &str) -> Result<Vec<(FileId, u32)>, Error> {
        Ok(self.lookup([(field, term.to_owned())].into_iter())?.into_values().next().unwrap_or_default())
    }

    /// The postings of many terms. Reads each page at most once.
    pub(crate) fn lookup(&self, terms: impl Iterator<Item = (IndexField, String)>) -> Result<Postings, Error> {
        let mut all: Postings = terms.map(|it| (it, Vec::new())).collect();
        // Group the keys by bucket. Each key comes with a reference to its list in `all`, which the loop below fills.
        let mut buckets = BTreeMap::<usize, BTreeMap<String, _>>::new();
        for ((field, term), found) in &mut all {
            let key = format!("{}{term}", field.prefix());
            buckets.entry(slot(&key, BUCKETS)).or_default().insert(key, found);
        }
        for (bucket, mut wanted) in buckets {
            for (segment, files) in self.segments.iter().enumerate() {
                let page = self.pages.read(FIRST_INDEX_PAGE + segment * BUCKETS + bucket)?;
                let mut entries = Decoder::new(&page);
                let mut entry_key: &[u8] = &[];
                let mut entry_postings: &[u8] = &[];
                // The page and `wanted` are both sorted by key, so one pass finds all keys.
                for (key, found) in &mut wanted {
                    while entry_key < key.as_bytes() && entries.position() < page.len() {
                        entry_key = entries.bytes()?;
                        entry_postings = entries.bytes()?;
                    }
                    let mut reader = Decoder::new(entry_postings);
                    while entry_key == key.as_bytes() && reader.position() < entry_postings.len() {
                        let file = files.get(reader.u32()? as usize).ok_or(Error::Corrupt)?;
                        found.push((*file, reader.u32()?));
                    }
                }
            }
        }
        all.values_mut().for_each(|it| it.sort_unstable());
        Ok(all)
    }

    fn links(&self, file: FileId) -> Result<FileLinks, Error> {
        let page = self.pages.read(FIRST_FILE_PAGE + self.files().len() + file / LINK_GROUP)?;
        let group: Vec<FileLinks> = minicbor::decode(&page)?;
        group.into_iter().nth(file % LINK_GROUP).ok_or(Error::Corrupt)
    }

    /// The files that a file uses or cites.
    pub fn dependencies(&self, file: FileId) -> Result<Vec<FileLink>, Error> {
        Ok(self.links(file)?.dependencies)
    }

    /// The files that use or cite a file.
    pub fn dependants(&self, file: FileId) -> Result<Vec<FileLink>, Error> {
        Ok(self.links(file)?.dependants)
    }

    /// The latest commits that have changed a few files, newest first.
    pub fn changes(&self) -> Result<&[PastChange], Error> {
        if let Some(changes) = self.changes.get() {
            return Ok(changes);
        }
        let changes = minicbor::decode(&self.pages.read(CHANGES_PAGE)?)?;
        Ok(self.changes.get_or_init(|| changes))
    }

    /// The files that have changed together with a file, each with the number of commits, sorted by file.
    pub fn co_changes(&self, file: FileId) -> Result<Vec<(FileId, u32)>, Error> {
        let mut counts = BTreeMap::new();
        for change in self.changes()?.iter().filter(|it| it.files.contains(&file)) {
            for other in change.files.iter().filter(|it| **it != file) {
                *counts.entry(*other).or_default() += 1;
            }
        }
        Ok(counts.into_iter().collect())
    }
}
