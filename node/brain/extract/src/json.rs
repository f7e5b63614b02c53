//! The parser for JSON files. Each top-level key becomes a section, which covers the lines of the key and its value.

use redlatch_brain_model::{Extraction, ExtractionOutcome, Symbol};
use serde::de::IgnoredAny;

use crate::bounds::{self, section};
use crate::text::LineFinder;

pub(crate) fn read(text: &str) -> Extraction {
    let mut extraction = match serde_json::from_str::<IgnoredAny>(text) {
        Ok(_) => Extraction::empty(ExtractionOutcome::Ingested, "parsed"),
        Err(error) => Extraction::empty(ExtractionOutcome::Degraded, format!("syntax error on line {}", error.line())),
    };
    extraction.symbols = key_sections(text);
    extraction
}

/// Returns a section for each top-level key. The scan tolerates comments and invalid JSON, because many configuration
/// files have them.
fn key_sections(text: &str) -> Vec<Symbol> {
    let mut sections: Vec<Symbol> = Vec::new();
    let mut lines = LineFinder::new(text);
    let mut at = 0;
    let mut depth = 0_usize;
    let mut last_string = 0..0;
    let mut is_in_value = false;
    while let rest @ [first, ..] = &text.as_bytes()[at..] {
        let length = token_length(rest);
        match first {
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.saturating_sub(1),
            b'"' => last_string = at..at + length,
            b',' if depth == 1 => is_in_value = false,
            b':' if depth == 1 => {
                // The string before a top-level colon is a key.
                let line = lines.line(last_string.start);
                let key =
                    serde_json::from_str::<String>(text.get(std::mem::take(&mut last_string)).unwrap_or_default());
                let key = key.ok().map(|it| section(&it, line, line)).filter(|it| !it.name.is_empty());
                is_in_value = key.is_some();
                if let Some(key) = key {
                    bounds::push(&mut sections, key);
                }
            }
            _ => {}
        }
        let extends_section = is_in_value && depth > 0 && !first.is_ascii_whitespace() && *first != b'/';
        if let Some(open) = sections.last_mut()
            && extends_section
        {
            open.lines.last = lines.line(at);
        }
        at += length;
    }
    sections
}

/// The length of the string or comment at the start of `rest`, or 1 for any other byte. A string or comment that is
/// never closed takes all of `rest`.
fn token_length(rest: &[u8]) -> usize {
    let length = match rest {
        [b'/', b'/', ..] => rest.iter().position(|it| *it == b'\n'),
        [b'/', b'*', inner @ ..] => inner.windows(2).position(|it| it == b"*/").map(|it| it + 4),
        [b'"', inner @ ..] => closing_quote(inner).map(|it| it + 2),
        _ => Some(1),
    };
    length.unwrap_or(rest.len())
}

/// The offset of the first quote that is not escaped.
fn closing_quote(bytes: &[u8]) -> Option<usize> {
    let mut is_escaped = false;
    for (offset, byte) in bytes.iter().enumerate() {
        if !is_escaped && *byte == b'"' {
            return Some(offset);
        }
        is_escaped = !is_escaped && *byte == b'\\';
    }
    None
}
