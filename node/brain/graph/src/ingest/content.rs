//! Two steps of an ingest: `read` parses one file into its page of the snapshot, and `segment_pages` builds a part of
//! the word index from such pages.
//!
//! The word index maps normalized words and names to the files that have them. A key's prefix says where the word
//! occurs. The module `snapshot` describes the segments and buckets.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use minicbor::Encoder;
use redlatch_brain_model::{CitationKind, Extraction, ExtractionOutcome, Extractor, FILE_BYTES_MAX, SymbolKind};
use rustc_hash::FxHashMap;

use super::FileWithPage;
use crate::error::Error;
use crate::git::{Blob, CommitEntry, EntryMode, IndexedRepository};
use crate::kinds::FileRole;
use crate::pages::SnapshotPage;
use crate::snapshot::{BUCKETS, CommittedFile, IndexField, IndexedContent, SEGMENTS, slot};
use crate::words::{self, Splitter, identifiers};

/// The parser that is recorded for a symbolic link, a submodule or a missing blob. It matches no real parser, so
/// the next ingest looks at the file again.
const NO_PARSER: &str = "none";

/// Reads and parses one file.
pub(super) fn read(
    repository: &IndexedRepository,
    extractor: &dyn Extractor,
    entry: &CommitEntry,
    splitter: &mut Splitter,
) -> Result<FileWithPage<'static>, Error> {
    let unread = |provider, outcome, reason: &str| (provider, Extraction::empty(outcome, reason), Vec::new());
    let provider = extractor.provider(&entry.path);
    let (provider, mut extraction, bytes) = match entry.mode {
        EntryMode::Link => unread(NO_PARSER, ExtractionOutcome::Unsupported, "a symbolic link"),
        EntryMode::Submodule => unread(NO_PARSER, ExtractionOutcome::Unsupported, "a submodule"),
        EntryMode::File => match repository.read(entry.blob)? {
            Blob::Missing => unread(NO_PARSER, ExtractionOutcome::Failed, "the clone lacks its content"),
            Blob::TooLarge => {
                unread(provider, ExtractionOutcome::Unsupported, &format!("larger than {} MiB", FILE_BYTES_MAX >> 20))
            }
            Blob::Bytes(bytes) => {
                (provider, extractor.extract(&entry.path, &bytes).map_err(Error::io("run the parser"))?, bytes)
            }
        },
    };
    let text = if extraction.outcome.is_read() {
        extraction.text.as_deref().map_or_else(|| String::from_utf8_lossy(&bytes), Into::into)
    } else {
        extraction = Extraction::empty(extraction.outcome, extraction.reason);
        "".into()
    };
    let ContentPage { page, term_count } = content_page(provider, &extraction, &text, splitter);
    let file = CommittedFile {
        path: entry.path.clone(),
        blob: entry.blob,
        outcome: extraction.outcome,
        role: FileRole::of(&entry.path, &extraction.reason),
        length: term_count,
        segment: slot(&entry.path, SEGMENTS),
    };
    Ok(FileWithPage { file, page })
}

/// The distinct items in sorted order, one on each line.
fn sorted_lines<'a>(items: impl Iterator<Item = &'a str>) -> String {
    let items: BTreeSet<&str> = items.filter(|item| !item.is_empty() && !item.contains(['\n', '\r'])).collect();
    items.into_iter().flat_map(|it| [it, "\n"]).collect()
}

struct ContentPage {
    page: SnapshotPage<'static>,
    term_count: u32,
}

fn content_page(provider: &str, extraction: &Extraction, text: &str, splitter: &mut Splitter) -> ContentPage {
    let symbols = &extraction.symbols;
    let citations = &extraction.citations;
    let defines = sorted_lines(symbols.iter().filter(|it| it.kind != SymbolKind::Section).map(|it| it.name.as_str()));
    let cited_symbols =
        citations.iter().filter(|it| it.kind == CitationKind::Symbol).filter_map(|it| identifiers(&it.text).last());
    let uses = sorted_lines(extraction.references.iter().map(|it| it.name.as_str()).chain(cited_symbols));

    let mut keys = String::new();
    let mut add = |field: IndexField, term: &str, count: u32| {
        writeln!(keys, "{}{term} {count}", field.prefix()).unwrap_or_default()
    };
    let mut term_count = 0_u32;
    for (term, count) in splitter.count(identifiers(text)) {
        add(IndexField::Text, term, count);
        term_count = term_count.saturating_add(count);
    }
    for (term, count) in splitter.count(symbols.iter().flat_map(|it| identifiers(&it.name))) {
        add(IndexField::Names, term, count);
    }
    for name in defines.lines().map(words::fold).collect::<BTreeSet<_>>() {
        add(IndexField::Defines, &name, 1);
    }
    uses.lines().for_each(|name| add(IndexField::Uses, name, 1));

    let page = SnapshotPage::of(&IndexedContent {
        parser: provider,
        keys: &keys,
        defines: &defines,
        uses: &uses,
        imports: &sorted_lines(extraction.imports.iter().map(|it| it.target.as_str())),
        cites: &sorted_lines(citations.iter().filter(|it| it.kind != CitationKind::Symbol).map(|it| it.text.as_str())),
        extraction: &minicbor::to_vec(extraction).unwrap_or_default(),
    });
    ContentPage { page, term_count }
}

/// Builds the pages of one segment, one for each bucket. A page lists its keys in sorted order. After each key comes a
/// pair for every file that has the key: the file's position in the segment, and how often the key occurs there.
pub(super) fn segment_pages<'a>(
    files: impl Iterator<Item = (&'a CommittedFile, &'a IndexedContent<'a>)>,
    splitter: &mut Splitter,
) -> Vec<SnapshotPage<'static>> {
    let mut keys_by_file = Vec::new();
    for (file, content) in files {
        let terms = splitter.count(identifiers(&file.path));
        let path_keys: String =
            terms.iter().map(|(term, count)| format!("{}{term} {count}\n", IndexField::Path.prefix())).collect();
        keys_by_file.push((path_keys, content.keys));
    }
    let mut postings = FxHashMap::<&str, Vec<u8>>::default();
    for (position, (path_keys, keys)) in (0..).zip(&keys_by_file) {
        for (key, count) in path_keys.lines().chain(keys.lines()).filter_map(|it| it.rsplit_once(' ')) {
            // Encoding into a vector cannot fail.
            let mut encoder = Encoder::new(postings.entry(key).or_default());
            #[expect(clippy::let_underscore_must_use, reason = "encoding into memory cannot fail")]
            let _ = encoder.u32(position).and_then(|it| it.u32(count.parse().unwrap_or(1)));
        }
    }
    let mut postings: Vec<_> = postings.into_iter().collect();
    postings.sort_unstable_by_key(|&(key, _)| key);
    let mut buckets = vec![Vec::new(); BUCKETS];
    for (key, files) in postings {
        let mut encoder = Encoder::new(&mut buckets[slot(key, BUCKETS)]);
        #[expect(clippy::let_underscore_must_use, reason = "encoding into memory cannot fail")]
        let _ = encoder.bytes(key.as_bytes()).and_then(|it| it.bytes(&files));
    }
    buckets.into_iter().map(SnapshotPage::new).collect()
}
