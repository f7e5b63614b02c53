//! Decodes a file's bytes into text before a parser reads it, and recognises files that are not worth parsing, such as
//! binary, encrypted and generated ones. It also finds the line number of a byte offset for the parsers.

use std::borrow::Cow;

use crate::bounds::line_after;

/// How many of its first bytes classify a file. Git searches as many for a zero to recognise a binary file.
const CLASSIFIED_BYTES: usize = 8000;
const MINIFIED_BYTES_MIN: usize = 2048;
const MINIFIED_AVERAGE_LINE_BYTES: usize = 500;
const ENCRYPTED_PREFIXES: [&[u8]; 5] = [
    b"\0GITCRYPT",
    b"-----BEGIN PGP MESSAGE-----",
    b"-----BEGIN AGE ENCRYPTED FILE-----",
    b"age-encryption.org/",
    b"$ANSIBLE_VAULT;",
];

/// If the bytes are a Git LFS pointer or are encrypted, returns the reason why the real content cannot be read.
pub(crate) fn unreadable_reason(bytes: &[u8]) -> Option<&'static str> {
    if bytes.len() < 1024 && bytes.starts_with(b"version https://git-lfs.github.com/spec/") {
        return Some("a Git LFS pointer: the content is not in the repository");
    }
    ENCRYPTED_PREFIXES.iter().any(|it| bytes.starts_with(it)).then_some("encrypted")
}

/// The text without a byte-order mark, or `None` for a binary file. The text is borrowed if the file is valid UTF-8 and
/// its line breaks need no change. It is owned if it had to be converted.
pub(crate) fn decode(bytes: &[u8]) -> Option<Cow<'_, str>> {
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        _ if is_wide_ascii(bytes, u16::from_le_bytes) => utf16(bytes, u16::from_le_bytes),
        _ if is_wide_ascii(bytes, u16::from_be_bytes) => utf16(bytes, u16::from_be_bytes),
        _ if first_bytes(bytes).contains(&0) => return None,
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => str::from_utf8(rest).map_or_else(|_| latin1(rest), Cow::Borrowed),
    };
    // A converted text counts as binary if more than 2 % of its first bytes are control characters.
    if matches!(text, Cow::Owned(_)) {
        let start = first_bytes(text.as_bytes());
        let controls = start.iter().filter(|byte| byte.is_ascii_control() && !byte.is_ascii_whitespace());
        if controls.count() * 50 > start.len() {
            return None;
        }
    }
    let has_lone_return = text.split('\r').skip(1).any(|it| !it.starts_with('\n'));
    Some(if has_lone_return { Cow::Owned(text.replace("\r\n", "\n").replace('\r', "\n")) } else { text })
}

fn first_bytes(bytes: &[u8]) -> &[u8] {
    &bytes[..bytes.len().min(CLASSIFIED_BYTES)]
}

/// Whether the bytes begin like UTF-16 without a byte-order mark.
fn is_wide_ascii(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> bool {
    let (units, rest) = bytes.as_chunks();
    units.len() >= 4 && rest.is_empty() && units.iter().take(16).all(|pair| matches!(unit(*pair), 9..=13 | 32..=255))
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Cow<'static, str> {
    let letters = char::decode_utf16(bytes.as_chunks().0.iter().map(|it| unit(*it)));
    letters.map(|decoded| decoded.unwrap_or(char::REPLACEMENT_CHARACTER)).collect()
}

/// Decodes each byte that is not valid UTF-8 as Latin-1. The valid parts are kept, because one stray byte must not
/// change the other letters.
fn latin1(bytes: &[u8]) -> Cow<'static, str> {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().copied().map(char::from));
    }
    Cow::Owned(text)
}

/// If the text looks minified or generated, returns the reason for reading only its words.
pub(crate) fn generated_reason(text: &str) -> Option<&'static str> {
    let count = |byte| text.bytes().filter(|it| *it == byte).count();
    let has_long_lines =
        text.len() >= MINIFIED_BYTES_MIN && text.len() / (count(b'\n') + 1) > MINIFIED_AVERAGE_LINE_BYTES;
    // Prose can have long lines too, so the text counts as minified only if less than a tenth of it is spaces.
    if has_long_lines && count(b' ') * 10 < text.len() {
        return Some("minified: only its words are read");
    }
    let lines = || text[..text.floor_char_boundary(CLASSIFIED_BYTES)].lines().map(str::trim);
    let is_comment = |line: &&str| {
        line.is_empty() || ["//", "/*", "*", "#", "<!--", "<?", "--", ";"].iter().any(|it| line.starts_with(it))
    };
    let is_lock_file = lines().take(5).any(|line| line.starts_with("\"lockfileVersion\":"));
    let is_generated = is_lock_file || lines().take_while(is_comment).any(is_generator_notice);
    is_generated.then_some("generated: only its words are read")
}

fn is_generator_notice(comment: &str) -> bool {
    let comment = comment.to_ascii_lowercase();
    let has_any = |words: &[&str]| words.iter().any(|it| comment.contains(it));
    has_any(&["generated"])
        && (has_any(&["@generated", "do not edit", "do not modify"])
            || (has_any(&["this file"]) && has_any(&["autogenerated", "auto-generated", "automatically generated"])))
}

/// Finds the line number of a byte offset. It counts line breaks from the previous offset, so it is fast if successive
/// offsets are close together.
pub(crate) struct LineFinder<'a> {
    text: &'a [u8],
    offset: usize,
    breaks: usize,
}

impl<'a> LineFinder<'a> {
    pub(crate) fn new(text: &'a str) -> LineFinder<'a> {
        LineFinder { text: text.as_bytes(), offset: 0, breaks: 0 }
    }

    /// The line of the byte at `offset`.
    pub(crate) fn line(&mut self, offset: usize) -> u32 {
        let offset = offset.min(self.text.len().saturating_sub(1));
        let between = &self.text[offset.min(self.offset)..offset.max(self.offset)];
        let breaks = between.iter().filter(|it| **it == b'\n').count();
        self.breaks = if offset < self.offset { self.breaks - breaks } else { self.breaks + breaks };
        self.offset = offset;
        line_after(self.breaks)
    }
}
