//! Decodes text files that people edit, in every form in which editors save them. Also cleans up pasted ids, and
//! shortens lists for messages.
//!
//! ```text
//!   bytes ─▶ UTF-8, no byte-order mark, lines end in LF ─▶ parser ─▶ value
//!     └─ UTF-16 or another encoding: refused by name          └─ refused: the parser's error, and a typographic
//!                                                                character that may have caused it
//! ```
//!
//! A byte-order mark, CRLF line ends and a missing last line end have no meaning in the files that this product reads.
//! Nothing else is changed. A caller that needs a digest or a signature must take it over the original bytes.

use std::borrow::Cow;
use std::fmt;

use redlatch_types::policy::Policy;

/// The byte-order mark that Windows editors put before UTF-8.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Why bytes are not text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// The file is in UTF-16, which Windows editors call "Unicode".
    #[error("the file is encoded in UTF-16: save it as UTF-8")]
    Utf16,
    /// Another encoding, or not text at all.
    #[error("{position}: byte {byte:02x} is not UTF-8: save the file as UTF-8")]
    Encoding {
        /// Where the byte is.
        position: Position,
        /// The byte.
        byte: u8,
    },
}

impl NotText {
    /// The line of the error.
    pub fn line(&self) -> usize {
        match self {
            NotText::Utf16 => 1,
            NotText::Encoding { position, .. } => position.line,
        }
    }
}

/// A position in a text. Both numbers count from 1, and the column counts characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The line.
    pub line: usize,
    /// The character in the line.
    pub column: usize,
}

impl Position {
    /// The position of the character that follows the text `before`.
    fn after(before: &str) -> Position {
        let line = before.rsplit('\n').next().unwrap_or_default();
        Position { line: 1 + before.matches('\n').count(), column: 1 + line.chars().count() }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}", self.line, self.column)
    }
}

/// Whether bytes are UTF-16 text.
pub fn is_utf16(bytes: &[u8]) -> bool {
    let has_byte_order_mark = bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff");
    // In UTF-16, every second byte of ASCII text is zero. That reveals a file without a byte-order mark.
    has_byte_order_mark || matches!(bytes, [0, 1..=255, ..] | [1..=255, 0, ..])
}

/// Removes a byte-order mark. PEM needs no further decoding, and this function never copies a secret.
pub fn without_byte_order_mark(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes)
}

/// Decodes the text of a file.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    if is_utf16(bytes) {
        return Err(NotText::Utf16);
    }
    let bytes = without_byte_order_mark(bytes);
    let text = std::str::from_utf8(bytes).map_err(|error| {
        let (before, rest) = bytes.split_at(error.valid_up_to());
        NotText::Encoding {
            position: Position::after(&String::from_utf8_lossy(before)),
            byte: rest.first().copied().unwrap_or_default(),
        }
    })?;
    let mut text = if text.contains("\r\n") { Cow::Owned(text.replace("\r\n", "\n")) } else { Cow::Borrowed(text) };
    if !text.is_empty() && !text.ends_with('\n') {
        text.to_mut().push('\n');
    }
    Ok(text)
}

/// Parses the bytes of a file with `parser`. `comment` is the text that begins a comment in the format.
///
/// # Errors
/// The message of the decoder or the parser. If the text has a typographic character, the message names it too.
pub fn parse<T, E: fmt::Display>(
    bytes: &[u8],
    comment: &str,
    parser: impl FnOnce(&str) -> Result<T, E>,
) -> Result<T, String> {
    let text = decode(bytes).map_err(|error| error.to_string())?;
    parser(&text).map_err(|error| explain(&error.to_string(), &text, comment))
}

/// Adds the first typographic character in `text`, if any, to a parser's error. The character is only a possible cause,
/// because a parser accepts it in some places, for example in a string of several lines.
pub(crate) fn explain(error: &str, text: &str, comment: &str) -> String {
    let error = error.trim_end();
    match find_typographic(text, comment) {
        Some(found) => format!("{error}; also check {}: {found}", found.position),
        None => error.to_owned(),
    }
}

/// Parses a trust policy.
pub fn trust_policy(bytes: &[u8]) -> Result<Policy, String> {
    parse(bytes, "#", |text| Policy::parse(text.as_bytes()))
}

/// A character that word processors, chat programs and web pages put in place of a plain one, such as a curly quote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TypographicChar {
    position: Position,
    character: char,
}

/// What to type instead of a typographic character.
enum PlainForm {
    Text(char),
    Blank,
    Nothing,
}

impl PlainForm {
    /// Returns `None` if the character is not typographic.
    fn of(character: char) -> Option<PlainForm> {
        Some(match character {
            '“' | '”' | '„' | '‟' | '«' | '»' | '″' => PlainForm::Text('"'),
            '‘' | '’' | '‚' | '‛' | '‹' | '›' | '′' => PlainForm::Text('\''),
            '\u{2010}'..='\u{2015}' | '\u{2212}' => PlainForm::Text('-'),
            '\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{205f}' | '\u{3000}' => PlainForm::Blank,
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' => PlainForm::Nothing,
            // Full-width forms of ASCII.
            '\u{ff01}'..='\u{ff5e}' => {
                let plain = u32::from(character) - 0xfee0;
                PlainForm::Text(char::from_u32(plain)?)
            }
            _ => return None,
        })
    }
}

impl fmt::Display for TypographicChar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = self.character;
        let code = u32::from(self.character);
        match PlainForm::of(found) {
            Some(PlainForm::Text(plain)) => write!(f, "type {plain} instead of {found} (U+{code:04X})"),
            Some(PlainForm::Blank) => write!(f, "type a plain space instead of U+{code:04X}"),
            _ => write!(f, "delete the invisible character U+{code:04X}"),
        }
    }
}

/// Returns the first typographic character outside comments and strings. A string that does not end on its line does
/// not count as a string: the typographic character may be its intended end.
fn find_typographic(text: &str, comment: &str) -> Option<TypographicChar> {
    for (index, line) in text.split('\n').enumerate() {
        let mut quote = None;
        let mut escaped = false;
        let mut found_in_string = None;
        for (column, (at, character)) in line.char_indices().enumerate() {
            let found = PlainForm::of(character)
                .map(|_| TypographicChar { position: Position { line: index + 1, column: column + 1 }, character });
            // `quote` is the character that opened the current string, or `None` outside a string.
            match quote {
                None if line[at..].starts_with(comment) => break,
                None if found.is_some() => return found,
                None if matches!(character, '"' | '\'') => quote = Some(character),
                None => {}
                Some(_) if escaped => escaped = false,
                Some('"') if character == '\\' => escaped = true,
                Some(open) if open == character => (quote, found_in_string) = (None, None),
                Some(_) => found_in_string = found.or(found_in_string),
            }
        }
        if quote.is_some() && found_in_string.is_some() {
            return found_in_string;
        }
    }
    None
}

/// Normalizes an id that a user has pasted: 40 or 64 hexadecimal digits, possibly with capitals or spaces. Returns
/// `None` for any other text.
pub fn pasted_id(text: &str) -> Option<String> {
    let blank =
        |character: &char| character.is_whitespace() || matches!(PlainForm::of(*character), Some(PlainForm::Nothing));
    let digits: String = text.chars().filter(|it| !blank(it)).collect();
    let is_id = matches!(digits.len(), 40 | 64) && digits.bytes().all(|it| it.is_ascii_hexdigit());
    is_id.then(|| digits.to_ascii_lowercase())
}

/// Shortens a list to at most `max` lines. If it is longer, the last line of the result says how many lines are left
/// out. The first lines are kept, so the caller should sort the list.
pub fn cut_list(lines: impl IntoIterator<Item = String>, max: usize) -> Vec<String> {
    let mut lines = Vec::from_iter(lines);
    if lines.len() > max {
        let left_out = lines.split_off(max.saturating_sub(1)).len();
        lines.push(format!("and {left_out} more"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cut_list_counts_what_it_leaves_out() {
        let cut = |max| cut_list(["a", "b", "c"].map(str::to_owned), max).join(", ");
        assert_eq!([cut(3), cut(2)], ["a, b, c", "a, and 2 more"]);
    }

    #[test]
    fn reads_utf8_as_every_editor_saves_it() {
        for saved in [&b"one\ntwo\n"[..], b"one\ntwo", b"one\r\ntwo\r\n", b"\xef\xbb\xbfone\r\ntwo"] {
            assert_eq!(decode(saved).as_deref(), Ok("one\ntwo\n"), "{saved:?}");
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn names_other_encodings() {
        let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let cases: [Vec<u8>; 3] = [utf16("\u{feff}a = 1"), utf16("a = 1"), b"\0a\0b".to_vec()];
        for bytes in cases {
            assert_eq!(decode(&bytes), Err(NotText::Utf16), "{bytes:?}");
        }
        let latin = decode(b"one\nna\xefve\n").expect_err("Latin-1");
        let text = "line 2, column 3: byte ef is not UTF-8: save the file as UTF-8";
        assert_eq!((latin.to_string().as_str(), latin.line()), (text, 2));
    }

    #[test]
    fn names_a_typographic_character_and_what_to_type() {
        let hint = |text: &str| {
            let found = find_typographic(text, "#");
            found.map(|it| format!("{}: {it}", it.position))
        };
        for (text, expected) in [
            ("a = “b”", "line 1, column 5: type \" instead of “ (U+201C)"),
            ("a = \"b”\nc = 1", "line 1, column 7: type \" instead of ” (U+201D)"),
            ("# “fine”\na = ‘b’", "line 2, column 5: type ' instead of ‘ (U+2018)"),
            ("a\u{a0}= 1", "line 1, column 2: type a plain space instead of U+00A0"),
            ("a = \u{200b}1", "line 1, column 5: delete the invisible character U+200B"),
            ("a = –1", "line 1, column 5: type - instead of – (U+2013)"),
            ("a ＝ 1", "line 1, column 3: type = instead of ＝ (U+FF1D)"),
        ] {
            assert_eq!(hint(text).as_deref(), Some(expected), "{text}");
        }
        for text in ["a = \"“b”\"", "a = 'it’s' # “c”", "a = \"\\\"“\"", "ä = 1"] {
            assert_eq!(hint(text), None, "{text}");
        }
    }

    #[test]
    fn shows_the_parsers_error_and_a_typographic_character_that_may_have_caused_it() {
        let parser = |_: &str| Err::<(), _>("no rule\n");
        let error = |text: &str| parse(text.as_bytes(), "#", parser).expect_err("it must be refused");
        assert_eq!(error("“a”"), "no rule; also check line 1, column 1: type \" instead of “ (U+201C)");
        assert_eq!(error("a # “b”"), "no rule");
        assert_eq!(parse(b"\xef\xbb\xbfa", "#", |it| Ok::<_, String>(it.len())), Ok(2));
    }

    #[test]
    fn normalizes_pasted_ids() {
        let id = "0a1b".repeat(16);
        for pasted in
            [id.to_uppercase(), format!(" {id}\n"), format!("{} {}", &id[..32], &id[32..]), format!("\u{200b}{id}")]
        {
            assert_eq!(pasted_id(&pasted), Some(id.clone()), "{pasted}");
        }
        for other in ["", "main", "deadbeef", &id[1..], &"xy".repeat(32)] {
            assert_eq!(pasted_id(other), None, "{other}");
        }
    }
}
