//! Reads the text of Word, Excel, PowerPoint and OpenDocument files, which are zip archives of XML.
//!
//! A *part* is one file inside such an archive. In the extracted text, each paragraph or spreadsheet row becomes a
//! line. Headings, sheets and slides become sections.

use std::collections::BTreeMap;
use std::io::{Cursor, Read};

use redlatch_brain_model::{Extraction, Outcome};
use zip::ZipArchive;
use zip::result::ZipError;

use crate::bounds::{self, Outline, TEXT_BYTES_MAX, line_after};
use crate::text;
use crate::xml::{self, Item, attribute};

/// The most bytes that are unpacked from one archive. The sizes that the archive states are not trusted.
const UNPACKED_BYTES_MAX: u64 = 64 << 20;
/// The first bytes of Microsoft's compound file format, which holds encrypted files and the formats before 2007.
const COMPOUND_FILE: &[u8] = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1";

/// Why a file is not read.
enum Refusal {
    Corrupt(String),
    Encrypted,
    TooLarge,
}

pub(crate) fn read(bytes: &[u8]) -> Extraction {
    let unsupported = |reason: &str| Extraction::empty(Outcome::Unsupported, reason);
    match document(bytes) {
        Ok(document) if document.text.trim().is_empty() => unsupported("the document has no text"),
        Ok(document) => Extraction {
            symbols: document.outline.into_sections(),
            text: Some(document.text),
            ..Extraction::empty(Outcome::Ingested, "parsed")
        },
        Err(Refusal::Corrupt(what)) => Extraction::empty(Outcome::Failed, format!("corrupt: {what}")),
        Err(Refusal::Encrypted) => unsupported("encrypted, or in a format of Office 2003"),
        Err(Refusal::TooLarge) => {
            unsupported(&format!("too large: it unpacks to more than {} MiB", UNPACKED_BYTES_MAX >> 20))
        }
    }
}

fn document(bytes: &[u8]) -> Result<Document, Refusal> {
    if bytes.starts_with(COMPOUND_FILE) {
        return Err(Refusal::Encrypted);
    }
    let zip = ZipArchive::new(Cursor::new(bytes)).map_err(|_| Refusal::Corrupt("not a zip archive".to_owned()))?;
    let mut archive = Archive { zip, budget: UNPACKED_BYTES_MAX };
    let mut document = Document::default();
    if archive.has("word/document.xml") {
        for part in ["word/document.xml", "word/footnotes.xml", "word/endnotes.xml"] {
            if archive.has(part) {
                paragraphs(&mut archive, part, &mut document)?;
            }
        }
    } else if archive.has("xl/workbook.xml") {
        workbook(&mut archive, &mut document)?;
    } else if archive.has("ppt/presentation.xml") {
        for (number, (_, part)) in archive.listed("ppt", "presentation.xml", "sldId")?.iter().enumerate() {
            document.begin(&format!("Slide {}", number + 1));
            paragraphs(&mut archive, part, &mut document)?;
        }
    } else if archive.has("META-INF/manifest.xml") {
        open_document(&mut archive, &mut document)?;
    } else {
        return Err(Refusal::Corrupt("the archive holds no document".to_owned()));
    }
    Ok(document)
}

struct Archive<'a> {
    zip: ZipArchive<Cursor<&'a [u8]>>,
    /// The bytes that may still be unpacked.
    budget: u64,
}

impl Archive<'_> {
    fn has(&self, part: &str) -> bool {
        self.zip.index_for_name(part).is_some()
    }

    /// Unpacks `part` within the budget, and calls `visit` for each tag and text of its XML.
    fn walk(&mut self, part: &str, mut visit: impl FnMut(Item<'_>)) -> Result<(), Refusal> {
        let corrupt = |what| Refusal::Corrupt(format!("{part} {what}"));
        let file = self.zip.by_name(part).map_err(|error| match error {
            ZipError::UnsupportedArchive(ZipError::PASSWORD_REQUIRED) => Refusal::Encrypted,
            ZipError::FileNotFound => corrupt("is missing"),
            _ => corrupt("cannot be unpacked"),
        })?;
        let mut bytes = Vec::new();
        file.take(self.budget + 1).read_to_end(&mut bytes).map_err(|_| corrupt("cannot be unpacked"))?;
        self.budget = self.budget.checked_sub(bytes.len() as u64).ok_or(Refusal::TooLarge)?;
        let text = text::decode(&bytes).ok_or_else(|| corrupt("is not text"))?;
        xml::walk(&text, |item, _| visit(item)).map_err(|_| corrupt("has a syntax error"))
    }

    /// Returns the name and the part of each sheet or slide, in the order of the document.
    ///
    /// The part `folder/index` has one `element` with an id for each sheet or slide. Its `.rels` file maps these ids to
    /// parts.
    fn listed(&mut self, folder: &str, index: &str, element: &str) -> Result<Vec<(String, String)>, Refusal> {
        let mut targets = BTreeMap::new();
        self.walk(&format!("{folder}/_rels/{index}.rels"), |item| {
            if let Item::Open("Relationship", tag) = item {
                targets.extend(attribute(tag, "Id").zip(attribute(tag, "Target")));
            }
        })?;
        let mut listed = Vec::new();
        self.walk(&format!("{folder}/{index}"), |item| {
            if let Item::Open(name, tag) = item
                && name == element
                && let Some(id) = xml::find_attribute(tag, |it| it.ends_with(":id"))
            {
                bounds::push(&mut listed, (attribute(tag, "name").unwrap_or_default(), targets.remove(&id)));
            }
        })?;
        let locate = |(name, target): (String, Option<String>)| {
            let target = target.ok_or_else(|| Refusal::Corrupt(format!("{index} lists an unknown part")))?;
            Ok((name, target.strip_prefix('/').map_or_else(|| format!("{folder}/{target}"), str::to_owned)))
        };
        listed.into_iter().map(locate).collect()
    }
}

/// The text and the sections so far.
#[derive(Default)]
struct Document {
    text: String,
    /// The number of line breaks in `text`.
    breaks: usize,
    /// Where the current line begins.
    line_start: usize,
    outline: Outline,
}

impl Document {
    /// Extends the current line. Once the text is over the limit, nothing is added, and `bounds::apply` later refuses
    /// the file.
    fn write(&mut self, piece: &str) {
        if self.text.len() <= TEXT_BYTES_MAX {
            self.text.extend(piece.chars().map(|it| if it.is_control() && it != '\t' { ' ' } else { it }));
        }
    }

    /// Ends the current line unless it is empty. If `level` is given, the line is a heading of that level.
    fn end_line(&mut self, level: Option<u8>) {
        let line = self.text[self.line_start..].trim_end();
        if let Some(level) = level
            && !line.is_empty()
        {
            self.outline.begin(level, line, line_after(self.breaks));
        }
        self.text.truncate(self.line_start + line.len());
        if self.text.len() > self.line_start {
            self.text.push('\n');
            self.breaks += 1;
            self.line_start = self.text.len();
        }
    }

    /// Begins a sheet or a slide, with its name on a line.
    fn begin(&mut self, name: &str) {
        self.end_line(None);
        self.write(name);
        self.end_line(Some(0));
    }
}

/// Appends the paragraphs in one part of a Word or PowerPoint file. In their XML, `p` is a paragraph, `t` holds text,
/// and `pStyle` gives the paragraph's style.
fn paragraphs(archive: &mut Archive<'_>, part: &str, document: &mut Document) -> Result<(), Refusal> {
    let mut is_text = false;
    let mut level = None;
    archive.walk(part, |item| match item {
        Item::Open("t", _) => is_text = true,
        Item::Close("t") => is_text = false,
        Item::Text(text) if is_text => document.write(text),
        Item::Open("tab" | "br", _) if document.text.len() > document.line_start => document.write(" "),
        Item::Open("pStyle", tag) => level = attribute(tag, "val").and_then(|it| heading_level(&it)),
        Item::Close("p") => document.end_line(level.take()),
        _ => {}
    })
}

fn heading_level(style: &str) -> Option<u8> {
    match style.to_ascii_lowercase().as_str() {
        "title" => Some(0),
        style => style.strip_prefix("heading")?.parse().ok(),
    }
}

/// Appends the sheets of an Excel file, with a tab between the cells of a row.
///
/// In its XML, `c` is a cell, and `v` or `t` holds the value. If the cell has the type `s`, the value is an index into
/// the table of shared strings, in which each `si` is one string.
fn workbook(archive: &mut Archive<'_>, document: &mut Document) -> Result<(), Refusal> {
    const STRINGS: &str = "xl/sharedStrings.xml";
    let mut strings = Vec::<String>::new();
    let mut is_text = false;
    if archive.has(STRINGS) {
        archive.walk(STRINGS, |item| match (item, strings.last_mut()) {
            (Item::Open("si", _), _) => strings.push(String::new()),
            (Item::Open("t", _), _) => is_text = true,
            (Item::Close("t"), _) => is_text = false,
            (Item::Text(text), Some(string)) if is_text => string.push_str(text),
            _ => {}
        })?;
    }
    for (name, part) in archive.listed("xl", "workbook.xml", "sheet")? {
        document.begin(&name);
        let mut is_shared = false;
        let mut is_complete = true;
        archive.walk(&part, |item| match item {
            Item::Open("c", tag) => is_shared = attribute(tag, "t").is_some_and(|it| it == "s"),
            Item::Open("v" | "t", _) => is_text = true,
            Item::Close("v" | "t") => is_text = false,
            Item::Text(index) if is_text && is_shared => {
                match index.trim().parse().ok().and_then(|it: usize| strings.get(it)) {
                    Some(string) => document.write(string),
                    None => is_complete = false,
                }
            }
            Item::Text(text) if is_text => document.write(text),
            Item::Close("c") => document.write("\t"),
            Item::Close("row") => document.end_line(None),
            _ => {}
        })?;
        if !is_complete {
            return Err(Refusal::Corrupt(format!("{part} refers to a missing string")));
        }
    }
    Ok(())
}

/// Appends the content of an OpenDocument file. In its XML, `p` is a paragraph, `h` is a heading, and `s` is a space.
fn open_document(archive: &mut Archive<'_>, document: &mut Document) -> Result<(), Refusal> {
    let mut is_encrypted = false;
    archive.walk("META-INF/manifest.xml", |item| is_encrypted |= matches!(item, Item::Open("encryption-data", _)))?;
    if is_encrypted {
        return Err(Refusal::Encrypted);
    }
    let mut paragraph_depth = 0_usize;
    let mut level = None;
    let mut is_spreadsheet = false;
    archive.walk("content.xml", |item| match item {
        Item::Open("spreadsheet", _) => is_spreadsheet = true,
        Item::Open("table", tag) if is_spreadsheet => document.begin(&attribute(tag, "name").unwrap_or_default()),
        Item::Open("page", tag) => document.begin(&attribute(tag, "name").unwrap_or_default()),
        Item::Open("p", _) => paragraph_depth += 1,
        Item::Open("h", tag) => {
            paragraph_depth += 1;
            level = attribute(tag, "outline-level").and_then(|it| it.parse().ok()).or(Some(1));
        }
        Item::Text(text) if paragraph_depth > 0 => document.write(text),
        Item::Open("s" | "tab" | "line-break", _) => document.write(" "),
        Item::Close("p" | "h") => {
            paragraph_depth -= 1;
            if is_spreadsheet { document.write("\t") } else { document.end_line(level.take()) }
        }
        Item::Close("table-row") => document.end_line(None),
        _ => {}
    })
}
