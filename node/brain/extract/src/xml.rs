//! Reads XML: `read` extracts the sections of an XML file, and the parser of Office files uses `walk` directly.
//! Entities that a document declares are not expanded, and no external file is loaded.

use quick_xml::Reader;
use quick_xml::escape::{resolve_xml_entity, unescape};
use quick_xml::events::{BytesStart, Event};
use redlatch_brain_model::{Extraction, ExtractionOutcome};

use crate::bounds::{self, ITEMS_MAX, one_line, section};
use crate::text::LineFinder;

/// One piece of an XML document. The names of elements are given without their namespace prefix.
pub(crate) enum XmlItem<'a> {
    Open {
        name: &'a str,
        tag: &'a BytesStart<'a>,
    },
    Close(&'a str),
    Text(&'a str),
    /// A reference to an entity that XML itself does not define.
    Entity,
}

/// Calls `visit` with each item and the offset of its first byte. At a syntax error, stops and returns the error's
/// offset as `Err`.
pub(crate) fn walk(text: &str, mut visit: impl FnMut(XmlItem<'_>, usize)) -> Result<(), usize> {
    let mut reader = Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;
    let mut depth = 0_usize;
    loop {
        let at = usize::try_from(reader.buffer_position()).unwrap_or(usize::MAX);
        match reader.read_event().map_err(|_| at)? {
            Event::Start(tag) => {
                depth += 1;
                visit(XmlItem::Open { name: tag.local_name().into_inner(), tag: &tag }, at);
            }
            Event::End(tag) => {
                depth = depth.checked_sub(1).ok_or(at)?;
                visit(XmlItem::Close(tag.local_name().into_inner()), at);
            }
            Event::Text(part) => visit(XmlItem::Text(&part), at),
            Event::CData(part) => visit(XmlItem::Text(&part), at),
            Event::GeneralRef(name) => match name.resolve_char_ref().map_err(|_| at)? {
                Some(letter) => visit(XmlItem::Text(letter.encode_utf8(&mut [0; 4])), at),
                None => visit(resolve_xml_entity(&name).map_or(XmlItem::Entity, XmlItem::Text), at),
            },
            Event::Eof if depth > 0 => return Err(at),
            Event::Eof => return Ok(()),
            _ => {}
        }
    }
}

/// The value of the first attribute whose full name `is_wanted` accepts.
pub(crate) fn find_attribute(tag: &BytesStart<'_>, is_wanted: impl Fn(&str) -> bool) -> Option<String> {
    let mut attributes = tag.attributes();
    let found = attributes.with_checks(false).map_while(Result::ok).find(|it| is_wanted(it.key.0))?;
    Some(unescape(&found.value).map_or_else(|_| found.value.to_string(), String::from))
}

/// The value of the attribute `name`, whatever its namespace prefix is.
pub(crate) fn attribute(tag: &BytesStart<'_>, name: &str) -> Option<String> {
    find_attribute(tag, |full_name| full_name.rsplit(':').next() == Some(name))
}

/// Extracts the root element and its direct children as sections. A section is named by its attribute `id` or `name`,
/// or else by its element.
pub(crate) fn read(text: &str) -> Extraction {
    let mut extraction = Extraction::empty(ExtractionOutcome::Ingested, "parsed");
    let mut lines = LineFinder::new(text);
    let mut depth = 0;
    // The depth of each open section, and its index in `extraction.symbols`.
    let mut open = Vec::new();
    let mut has_entity = false;
    let walked = walk(text, |item, at| match item {
        XmlItem::Open { name: element, tag } => {
            depth += 1;
            if depth <= 2 && extraction.symbols.len() <= ITEMS_MAX {
                let name = attribute(tag, "id").or_else(|| attribute(tag, "name")).filter(|it| !it.trim().is_empty());
                // The closing tag sets the last line.
                let mut part = section(name.as_deref().unwrap_or(element), lines.line(at), u32::MAX);
                part.signature = one_line(&format!("<{}>", &**tag));
                open.push((depth, extraction.symbols.len()));
                bounds::push(&mut extraction.symbols, part);
            }
        }
        XmlItem::Close(_) => {
            if let Some((_, index)) = open.pop_if(|(opened_at, _)| *opened_at == depth) {
                // For `<a/>`, the offset of the close is just past the element, so step back by one byte.
                let is_empty = text.as_bytes().get(..at).is_some_and(|it| it.ends_with(b"/>"));
                extraction.symbols[index].lines.last = lines.line(at - usize::from(is_empty));
            }
            depth -= 1;
        }
        XmlItem::Entity => has_entity = true,
        XmlItem::Text(_) => {}
    });
    if let Err(at) = walked {
        extraction.outcome = ExtractionOutcome::Degraded;
        extraction.reason = format!("syntax error on line {}", lines.line(at));
    } else if has_entity {
        extraction.outcome = ExtractionOutcome::Degraded;
        extraction.reason = "its entities are not expanded".to_owned();
    }
    extraction
}
