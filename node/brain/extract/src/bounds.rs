//! The limits of an extraction. The child applies them before it replies, and the parent applies them to the reply.

use redlatch_brain_model::{Extraction, Lines, Outcome, Symbol, SymbolKind};

/// The most bytes of a file's text.
pub(crate) const TEXT_BYTES_MAX: usize = 16 << 20;
/// The most bytes of a name, a signature or a reason.
pub(crate) const NAME_BYTES_MAX: usize = 200;
/// The most bytes of an import or a citation.
pub(crate) const TARGET_BYTES_MAX: usize = 400;
/// The most symbols, used names, imports and citations of a file, each.
pub(crate) const ITEMS_MAX: usize = 20_000;
/// The most lines of one used name.
const USES_MAX: usize = 200;

/// Adds an item. A full list takes one more, so that [`apply`] reports the loss.
pub(crate) fn push<T>(list: &mut Vec<T>, item: T) {
    if list.len() <= ITEMS_MAX {
        list.push(item);
    }
}

/// The number of the line that follows `breaks` line breaks.
pub(crate) fn line_after(breaks: usize) -> u32 {
    u32::try_from(breaks + 1).unwrap_or(u32::MAX)
}

/// The number of lines. A final line break begins no line.
pub(crate) fn line_count(text: &[u8]) -> u32 {
    let text = text.strip_suffix(b"\n").unwrap_or(text);
    line_after(text.iter().filter(|it| **it == b'\n').count())
}

/// The beginning of `text` on one line, with single spaces and without control characters.
pub(crate) fn one_line(text: &str) -> String {
    let mut line = String::new();
    for word in text.split(|it: char| it.is_whitespace() || it.is_control()).filter(|it| !it.is_empty()) {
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

/// A part of a document.
pub(crate) fn section(name: &str, first: u32, last: u32) -> Symbol {
    let name = one_line(name);
    Symbol { signature: name.clone(), name, kind: SymbolKind::Section, lines: Lines { first, last } }
}

/// The headings of a document. A section ends before the next heading of its own or a higher level.
#[derive(Default)]
pub(crate) struct Outline {
    sections: Vec<Symbol>,
    /// Level and index of the sections that have not ended.
    open: Vec<(u8, usize)>,
}

impl Outline {
    /// Begins a section. Level 1 is the highest.
    pub(crate) fn begin(&mut self, level: u8, name: &str, line: u32) {
        while let Some((_, at)) = self.open.pop_if(|(open_level, _)| *open_level >= level) {
            let lines = &mut self.sections[at].lines;
            lines.last = line.saturating_sub(1).max(lines.first);
        }
        if self.sections.len() <= ITEMS_MAX && !name.trim().is_empty() {
            self.open.push((level, self.sections.len()));
            self.sections.push(section(name, line, u32::MAX));
        }
    }

    /// The sections. [`apply`] ends the open ones at the last line.
    pub(crate) fn into_sections(self) -> Vec<Symbol> {
        self.sections
    }
}

/// The extraction of a file whose text is over the limit.
pub(crate) fn too_much_text() -> Extraction {
    Extraction::empty(Outcome::Unsupported, format!("too large: its text has more than {} MiB", TEXT_BYTES_MAX >> 20))
}

fn is_plain(text: &str, bytes_max: usize) -> bool {
    (1..=bytes_max).contains(&text.len()) && !text.contains(char::is_control)
}

/// Returns whether the list has lost an item.
fn keep<T>(list: &mut Vec<T>, is_valid: impl FnMut(&mut T) -> bool) -> bool {
    let before = list.len();
    list.retain_mut(is_valid);
    list.truncate(ITEMS_MAX);
    list.len() < before
}

/// Makes any extraction of `bytes` keep the promises of its type: sizes, order, and lines within the text.
pub(crate) fn apply(mut read: Extraction, bytes: &[u8]) -> Extraction {
    read.reason = one_line(&read.reason);
    if read.reason.is_empty() {
        return Extraction::empty(Outcome::Failed, "the parser gave no reason");
    }
    if !read.outcome.is_read() {
        return Extraction::empty(read.outcome, read.reason);
    }
    if read.text.as_ref().is_some_and(|it| it.len() > TEXT_BYTES_MAX) {
        return too_much_text();
    }
    let last = line_count(read.text.as_ref().map_or(bytes, String::as_bytes));
    let all = Lines { first: 1, last };
    let mut has_lost = keep(&mut read.symbols, |it| {
        it.lines.last = it.lines.last.min(last).max(it.lines.first);
        it.signature = one_line(&it.signature);
        all.contains(it.lines.first) && is_plain(&it.name, NAME_BYTES_MAX)
    });
    has_lost |= keep(&mut read.references, |it| {
        it.lines.retain(|line| all.contains(*line));
        it.lines.sort_unstable();
        it.lines.dedup();
        it.lines.truncate(USES_MAX);
        !it.lines.is_empty() && is_plain(&it.name, NAME_BYTES_MAX)
    });
    has_lost |= keep(&mut read.imports, |it| all.contains(it.line) && is_plain(&it.target, TARGET_BYTES_MAX));
    has_lost |= keep(&mut read.citations, |it| all.contains(it.line) && is_plain(&it.text, TARGET_BYTES_MAX));
    read.symbols.sort_by_key(|it| it.lines.first);
    read.references.sort_by(|one, other| one.name.cmp(&other.name));
    read.references.dedup_by(|one, other| one.name == other.name);
    read.imports.sort_by_key(|it| it.line);
    read.citations.sort_by_key(|it| it.line);

    let items = read.symbols.len() + read.references.len() + read.imports.len() + read.citations.len();
    if read.outcome == Outcome::Ingested && has_lost {
        read.outcome = Outcome::Degraded;
        read.reason = format!("some names are left out: they are too long, or there are more than {ITEMS_MAX}");
    } else if read.outcome == Outcome::Ingested && items == 0 && !bytes.is_empty() {
        read.outcome = Outcome::Degraded;
        read.reason = "words without structure: the file has no definition, section or reference".to_owned();
    }
    read
}
