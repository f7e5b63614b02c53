//! Reads the text of Word, Excel, PowerPoint and OpenDocument files, which are zip archives of XML.
//!
//! Each paragraph or spreadsheet row becomes a line of text. Headings, sheets and slides become sections.

use std::collections::BTreeMap;
use std::io::{Cursor, Read};

use redlatch_brain_model::{Extraction, ExtractionOutcome};
use zip::ZipArchive;
use zip::result::ZipError;

use crate::bounds::{self, DocumentOutline, TEXT_BYTES_MAX, line_after};
use crate::text;
use crate::xml::{self, XmlItem, attribute};

/// The most bytes that are unpacked from one archive. The sizes that the archive states are not trusted.
const UNPACKED_BYTES_MAX: u64 = 64 << 20;
/// The first bytes of Microsoft's compound file format, which holds encrypted files and the formats before 2007.
const COMPOUND_FILE: &[u8] = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1";

enum OfficeError {
    Corrupt(String),
    Encrypted,
    TooLarge,
}

pub(crate) fn read(bytes: &[u8]) -> Extraction {
    let unsupported = |reason: &str| Extraction::empty(ExtractionOutcome::Unsupported, reason);
    match read_document(bytes) {
        Ok(document) if document.text.trim().is_empty() => unsupported("the document has no text"),
        Ok(document) => Extraction {
            symbols: document.outline.into_sections(),
            text: Some(document.text),
            ..Extraction::empty(ExtractionOutcome::Ingested, "parsed")
        },
        Err(OfficeError::Corrupt(what)) => Extraction::empty(ExtractionOutcome::Failed, format!("corrupt: {what}")),
        Err(OfficeError::Encrypted) => unsupported("encrypted, or in a format of Office 2003"),
        Err(OfficeError::TooLarge) => {
            unsupported(&format!("too large: it unpacks to more than {} MiB", UNPACKED_BYTES_MAX >> 20))
        }
    }
}

fn read_document(bytes: &[u8]) -> Result<OfficeText, OfficeError> {
    if bytes.starts_with(COMPOUND_FILE) {
        return Err(OfficeError::Encrypted);
    }
    let zip = ZipArchive::new(Cursor::new(bytes)).map_err(|_| OfficeError::Corrupt("not a zip archive".to_owned()))?;
    let mut archive = OfficeArchive { zip, budget: UNPACKED_BYTES_MAX };
    let mut document = OfficeText::default();
    if archive.has("word/document.xml") {
        for entry in ["word/document.xml", "word/footnotes.xml", "word/endnotes.xml"] {
            if archive.has(entry) {
                append_paragraphs(&mut archive, entry, &mut document)?;
            }
        }
    } else if archive.has("xl/workbook.xml") {
        append_workbook(&mut archive, &mut document)?;
    } else if archive.has("ppt/presentation.xml") {
        for (number, slide) in archive.sheets_or_slides("ppt", "presentation.xml", "sldId")?.iter().enumerate() {
            document.begin_sheet_or_slide(&format!("Slide {}", number + 1));
            append_paragraphs(&mut archive, &slide.entry, &mut document)?;
        }
    } else if archive.has("META-INF/manifest.xml") {
        append_open_document(&mut archive, &mut document)?;
    } else {
        return Err(OfficeError::Corrupt("the archive holds no document".to_owned()));
    }
    Ok(document)
}

struct SheetOrSlide {
    name: String,
    /// Its file in the archive.
    entry: String,
}

struct OfficeArchive<'a> {
    zip: ZipArchive<Cursor<&'a [u8]>>,
    /// The bytes that may still be unpacked.
    budget: u64,
}

impl OfficeArchive<'_> {
    fn has(&self, entry: &str) -> bool {
        self.zip.index_for_name(entry).is_some()
    }

    /// Unpacks `entry` within the budget, and calls `visit` for each tag and text of its XML.
    fn walk(&mut self, entry: &str, mut visit: impl FnMut(XmlItem<'_>)) -> Result<(), OfficeError> {
        let corrupt = |what| OfficeError::Corrupt(format!("{entry} {what}"));
        let file = self.zip.by_name(entry).map_err(|error| match error {
            ZipError::UnsupportedArchive(ZipError::PASSWORD_REQUIRED) => OfficeError::Encrypted,
            ZipError::FileNotFound => corrupt("is missing"),
            _ => corrupt("cannot be unpacked"),
        })?;
        let mut bytes = Vec::new();
        file.take(self.budget + 1).read_to_end(&mut bytes).map_err(|_| corrupt("cannot be unpacked"))?;
        self.budget = self.budget.checked_sub(bytes.len() as u64).ok_or(OfficeError::TooLarge)?;
        let text = text::decode(&bytes).ok_or_else(|| corrupt("is not text"))?;
        xml::walk(&text, |item, _| visit(item)).map_err(|_| corrupt("has a syntax error"))
    }

    /// The sheets or slides, in the order of the document.
    ///
    /// The entry `folder/index` has one `element` with an id for each. Its `.rels` file maps these ids to entries.
    fn sheets_or_slides(&mut self, folder: &str, index: &str, element: &str) -> Result<Vec<SheetOrSlide>, OfficeError> {
        let mut targets = BTreeMap::new();
        self.walk(&format!("{folder}/_rels/{index}.rels"), |item| {
            if let XmlItem::Open { name: "Relationship", tag } = item {
                targets.extend(attribute(tag, "Id").zip(attribute(tag, "Target")));
            }
        })?;
        let mut listed = Vec::new();
        self.walk(&format!("{folder}/{index}"), |item| {
            if let XmlItem::Open { name, tag } = item
                && name == element
                && let Some(id) = xml::find_attribute(tag, |it| it.ends_with(":id"))
            {
                bounds::push(&mut listed, (attribute(tag, "name").unwrap_or_default(), targets.remove(&id)));
            }
        })?;
        let locate = |(name, target): (String, Option<String>)| {
            let target = target.ok_or_else(|| OfficeError::Corrupt(format!("{index} lists an unknown part")))?;
            let entry = target.strip_prefix('/').map_or_else(|| format!("{folder}/{target}"), str::to_owned);
            Ok(SheetOrSlide { name, entry })
        };
        listed.into_iter().map(locate).collect()
    }
}

/// The text and the sections so far.
#[derive(Default)]
struct OfficeText {
    text: String,
    /// The number of line breaks in `text`.
    breaks: usize,
    /// Where the current line begins.
    line_start: usize,
    outline: DocumentOutline,
}

impl OfficeText {
    /// Extends the current line. Once the text is over the limit, nothing is added, and `bounds::apply` later refuses
    /// the file.
    fn write(&mut self, piece: &str) {
        if self.text.len() <= TEXT_BYTES_MAX {
            self.text
                .extend(piece.chars().map(|letter| if letter.is_control() && letter != '\t' { ' ' } else { letter }));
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

    /// Writes `name` as a heading on a line of its own.
    fn begin_sheet_or_slide(&mut self, name: &str) {
        self.end_line(None);
        self.write(name);
        self.end_line(Some(0));
    }
}

/// Appends the paragraphs in one entry of a Word or PowerPoint file. In their XML, `p` is a paragraph, `t` holds text,
/// and `pStyle` gives the paragraph's style.
fn append_paragraphs(
    archive: &mut OfficeArchive<'_>,
    entry: &str,
    document: &mut OfficeText,
) -> Result<(), OfficeError> {
    let mut is_text = false;
    let mut level = None;
    archive.walk(entry, |item| match item {
        XmlItem::Open { name: "t", .. } => is_text = true,
        XmlItem::Close("t") => is_text = false,
        XmlItem::Text(text) if is_text => document.write(text),
        XmlItem::Open { name: "tab" | "br", .. } if document.text.len() > document.line_start => document.write(" "),
        XmlItem::Open { name: "pStyle", tag } => level = attribute(tag, "val").and_then(|it| heading_level(&it)),
        XmlItem::Close("p") => document.end_line(level.take()),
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
fn append_workbook(archive: &mut OfficeArchive<'_>, document: &mut OfficeText) -> Result<(), OfficeError> {
    const STRINGS: &str = "xl/sharedStrings.xml";
    let mut strings = Vec::<String>::new();
    let mut is_text = false;
    if archive.has(STRINGS) {
        archive.walk(STRINGS, |item| match (item, strings.last_mut()) {
            (XmlItem::Open { name: "si", .. }, _) => strings.push(String::new()),
            (XmlItem::Open { name: "t", .. }, _) => is_text = true,
            (XmlItem::Close("t"), _) => is_text = false,
            (XmlItem::Text(text), Some(string)) if is_text => string.push_str(text),
            _ => {}
        })?;
    }
    for SheetOrSlide { name, entry } in archive.sheets_or_slides("xl", "workbook.xml", "sheet")? {
        document.begin_sheet_or_slide(&name);
        let mut is_shared = false;
        let mut is_complete = true;
        archive.walk(&entry, |item| match item {
            XmlItem::Open { name: "c", tag } => is_shared = attribute(tag, "t").is_some_and(|it| it == "s"),
            XmlItem::Open { name: "v" | "t", .. } => is_text = true,
            XmlItem::Close("v" | "t") => is_text = false,
            XmlItem::Text(index) if is_text && is_shared => {
                match index.trim().parse().ok().and_then(|it: usize| strings.get(it)) {
                    Some(string) => document.write(string),
                    None => is_complete = false,
                }
            }
            XmlItem::Text(text) if is_text => document.write(text),
            XmlItem::Close("c") => document.write("\t"),
            XmlItem::Close("row") => document.end_line(None),
            _ => {}
        })?;
        if !is_complete {
            return Err(OfficeError::Corrupt(format!("{entry} refers to a missing string")));
        }
    }
    Ok(())
}

/// Appends the content of an OpenDocument file. In its XML, `p` is a paragraph, `h` is a heading, and `s` is a space.
fn append_open_document(archive: &mut OfficeArchive<'_>, document: &mut OfficeText) -> Result<(), OfficeError> {
    let mut is_encrypted = false;
    archive.walk("META-INF/manifest.xml", |item| {
        is_encrypted |= matches!(item, XmlItem::Open { name: "encryption-data", .. })
    })?;
    if is_encrypted {
        return Err(OfficeError::Encrypted);
    }
    let mut paragraph_depth = 0_usize;
    let mut level = None;
    let mut is_spreadsheet = false;
    archive.walk("content.xml", |item| match item {
        XmlItem::Open { name: "spreadsheet", .. } => is_spreadsheet = true,
        XmlItem::Open { name: "table", tag } if is_spreadsheet => {
            document.begin_sheet_or_slide(&attribute(tag, "name").unwrap_or_default())
        }
        XmlItem::Open { name: "page", tag } => {
            document.begin_sheet_or_slide(&attribute(tag, "name").unwrap_or_default())
        }
        XmlItem::Open { name: "p", .. } => paragraph_depth += 1,
        XmlItem::Open { name: "h", tag } => {
            paragraph_depth += 1;
            level = attribute(tag, "outline-level").and_then(|it| it.parse().ok()).or(Some(1));
        }
        XmlItem::Text(text) if paragraph_depth > 0 => document.write(text),
        XmlItem::Open { name: "s" | "tab" | "line-break", .. } => document.write(" "),
        XmlItem::Close("p" | "h") => {
            paragraph_depth -= 1;
            if is_spreadsheet { document.write("\t") } else { document.end_line(level.take()) }
        }
        XmlItem::Close("table-row") => document.end_line(None),
        _ => {}
    })
}
