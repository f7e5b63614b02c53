//! Limits the size of what a parser finds in a file: its text, symbols, used names, imports and citations.
//!
//! Parsers run in a sandboxed child process, which applies the limits before it replies. The parent process does not
//! trust the child, so it applies them to the reply again. This file also has helpers that the parsers share.

use redlatch_brain_model::{Extraction, ExtractionOutcome, Lines, Symbol, SymbolKind};

/// The most bytes of a file's text.
pub(crate) const TEXT_BYTES_MAX: usize = 16 << 20;
/// The most bytes of a name, a signature or a reason.
pub(crate) const NAME_BYTES_MAX: usize = 200;
/// The most bytes of an import or a citation.
pub(crate) const TARGET_BYTES_MAX: usize = 400;
/// The most entries in each of a file's lists: symbols, used names, imports and citations.
pub(crate) const ITEMS_MAX: usize = 20_000;
/// The most line numbers that are kept for the uses of one name.
const USES_MAX: usize = 200;

/// Adds an item, unless the list is already over the limit. The list may exceed `ITEMS_MAX` by one item, so that
/// [`apply`] notices the overflow and reports that items were lost.
pub(crate) fn push<T>(list: &mut Vec<T>, item: T) {
    if list.len() <= ITEMS_MAX {
        list.push(item);
    }
}

/// The number of the line that follows `breaks` line breaks.
pub(crate) fn line_after(breaks: usize) -> u32 {
    u32::try_from(breaks + 1).unwrap_or(u32::MAX)
}

/// The number of lines. A line break at the very end does not start another line.
pub(crate) fn line_count(text: &[u8]) -> u32 {
    let text = text.strip_suffix(b"\n").unwrap_or(text);
    line_after(text.iter().filter(|it| **it == b'\n').count())
}

/// The beginning of `text` on one line, with single spaces and without control characters.
pub(crate) fn one_line(text: &str) -> String {
    let mut line = String::new();
    for word in text.split(|letter: char| letter.is_whitespace() || letter.is_control()).filter(|it| !it.is_empty()) {
        if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(&word[..word.floor_char_boundary(NAME_BYTES_MAX)]);
        if line.len() >= NAME_BYTES_MAX {
            break;
        }
    }
    line.truncate(line[..line.floor_char_boundary(NAME_BYTES_MAX)].trim_end().len());
    line
}

/// Builds the symbol for a section of a document, which runs from line `first` to line `last`.
pub(crate) fn section(name: &str, first: u32, last: u32) -> Symbol {
    let name = one_line(name);
    Symbol { signature: name.clone(), name, kind: SymbolKind::Section, lines: Lines { first, last } }
}

/// The headings of a document. A section ends before the next heading of its own or a higher level.
#[derive(Default)]
pub(crate) struct DocumentOutline {
    sections: Vec<Symbol>,
    open: Vec<OpenSection>,
}

/// A section that has not ended.
struct OpenSection {
    level: u8,
    index: usize,
}

impl DocumentOutline {
    /// Begins a section. Level 1 is the highest.
    pub(crate) fn begin(&mut self, level: u8, name: &str, line: u32) {
        while let Some(ended) = self.open.pop_if(|open| open.level >= level) {
            let lines = &mut self.sections[ended.index].lines;
            lines.last = line.saturating_sub(1).max(lines.first);
        }
        if self.sections.len() <= ITEMS_MAX && !name.trim().is_empty() {
            self.open.push(OpenSection { level, index: self.sections.len() });
            self.sections.push(section(name, line, u32::MAX));
        }
    }

    /// Returns the sections. Those that are still open end at line `u32::MAX`, which [`apply`] lowers to the last line.
    pub(crate) fn into_sections(self) -> Vec<Symbol> {
        self.sections
    }
}

/// The extraction of a file whose text is over the limit.
pub(crate) fn too_much_text() -> Extraction {
    Extraction::empty(
        ExtractionOutcome::Unsupported,
        format!("too large: its text has more than {} MiB", TEXT_BYTES_MAX >> 20),
    )
}

fn is_printable_within(text: &str, bytes_max: usize) -> bool {
    (1..=bytes_max).contains(&text.len()) && !text.contains(char::is_control)
}

/// Keeps the first `ITEMS_MAX` valid items. Returns whether any item was removed.
fn retain_valid<T>(list: &mut Vec<T>, is_valid: impl FnMut(&mut T) -> bool) -> bool {
    let before = list.len();
    list.retain_mut(is_valid);
    list.truncate(ITEMS_MAX);
    list.len() < before
}

/// Corrects an extraction of the file `bytes` so that it meets the guarantees of `Extraction`: all sizes are within the
/// limits, the lists are sorted, and all line numbers are inside the text.
///
/// The outcome `Ingested` becomes `Degraded` if items had to be dropped, or if a file that is not empty has no items.
pub(crate) fn apply(mut extraction: Extraction, bytes: &[u8]) -> Extraction {
    extraction.reason = one_line(&extraction.reason);
    if extraction.reason.is_empty() {
        return Extraction::empty(ExtractionOutcome::Failed, "the parser gave no reason");
    }
    if !extraction.outcome.is_read() {
        return Extraction::empty(extraction.outcome, extraction.reason);
    }
    if extraction.text.as_ref().is_some_and(|it| it.len() > TEXT_BYTES_MAX) {
        return too_much_text();
    }
    let last_line = line_count(extraction.text.as_ref().map_or(bytes, String::as_bytes));
    let all_lines = Lines { first: 1, last: last_line };
    let mut has_lost_items = retain_valid(&mut extraction.symbols, |symbol| {
        symbol.lines.last = symbol.lines.last.min(last_line).max(symbol.lines.first);
        symbol.signature = one_line(&symbol.signature);
        all_lines.contains(symbol.lines.first) && is_printable_within(&symbol.name, NAME_BYTES_MAX)
    });
    has_lost_items |= retain_valid(&mut extraction.references, |reference| {
        reference.lines.retain(|line| all_lines.contains(*line));
        reference.lines.sort_unstable();
        reference.lines.dedup();
        reference.lines.truncate(USES_MAX);
        !reference.lines.is_empty() && is_printable_within(&reference.name, NAME_BYTES_MAX)
    });
    has_lost_items |= retain_valid(&mut extraction.imports, |import| {
        all_lines.contains(import.line) && is_printable_within(&import.target, TARGET_BYTES_MAX)
    });
    has_lost_items |= retain_valid(&mut extraction.citations, |citation| {
        all_lines.contains(citation.line) && is_printable_within(&citation.text, TARGET_BYTES_MAX)
    });
    extraction.symbols.sort_by_key(|it| it.lines.first);
    extraction.references.sort_by(|one, other| one.name.cmp(&other.name));
    extraction.references.dedup_by(|one, other| one.name == other.name);
    extraction.imports.sort_by_key(|it| it.line);
    extraction.citations.sort_by_key(|it| it.line);

    let items =
        extraction.symbols.len() + extraction.references.len() + extraction.imports.len() + extraction.citations.len();
    if extraction.outcome == ExtractionOutcome::Ingested && has_lost_items {
        extraction.outcome = ExtractionOutcome::Degraded;
        extraction.reason = format!("some names are left out: they are too long, or there are more than {ITEMS_MAX}");
    } else if extraction.outcome == ExtractionOutcome::Ingested && items == 0 && !bytes.is_empty() {
        extraction.outcome = ExtractionOutcome::Degraded;
        extraction.reason = "words without structure: the file has no definition, section or reference".to_owned();
    }
    extraction
}
