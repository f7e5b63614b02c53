//! Prepares C++ source for tree-sitter, which has no preprocessor.
//!
//! The parser would take an annotation macro, such as `SHOP_API` in `class SHOP_API Till`, for a name. So such macros
//! are replaced by spaces before the parse.

use super::walk::NameUse;
use crate::bounds::line_after;

/// The usual endings of an annotation macro's name.
const ANNOTATION_ENDINGS: &str = "_API _EXPORT _EXTERN _INLINE _CONSTEXPR _NOEXCEPT _NODISCARD _NORETURN _OVERRIDE";
/// A line that begins with one of these is C++ and not C.
const CPP_LINE_PREFIXES: [&str; 6] = ["namespace ", "class ", "template <", "template<", "using ", "virtual "];

/// Whether a header is C++ and not C.
pub(crate) fn is_cpp(header: &str) -> bool {
    // Cut each line where a comment or a string may begin.
    let mut code = header.lines().map(|line| line.split(['/', '*', '"']).next().unwrap_or_default().trim_start());
    code.any(|line| line.contains("::") || CPP_LINE_PREFIXES.iter().any(|it| line.starts_with(it)))
}

/// Source with spaces instead of its annotation macros. All other bytes keep their offsets, so positions in the syntax
/// tree are valid for the original text too.
pub(super) struct BlankedSource<'t> {
    pub(super) bytes: Vec<u8>,
    pub(super) macros: Vec<NameUse<'t>>,
}

pub(super) fn blank_annotations(text: &str) -> BlankedSource<'_> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut macros = Vec::new();
    let is_outside_name = |letter: char| !letter.is_alphanumeric() && letter != '_';
    for (row, line) in text.split_inclusive('\n').enumerate() {
        let start = bytes.len();
        let mut at = 0;
        bytes.extend(line.bytes());
        let is_directive_or_comment = line.trim_start().starts_with(['#', '/', '*']);
        if is_directive_or_comment {
            continue;
        }
        for piece in line.split_inclusive(is_outside_name) {
            let word = piece.trim_end_matches(is_outside_name);
            let before = &line[..at];
            let after = &line[at + word.len()..];
            if is_annotation(before, word, after) {
                bytes[start + at..][..word.len()].fill(b' ');
                macros.push(NameUse { name: word, line: line_after(row) });
            } else if is_macro(word) && after.starts_with("(\"") && before.trim_end().is_empty() {
                // Rewrite `TEST_CASE("a") {` as `TEST_CASE("a");{`, which parses as a call followed by a block.
                if let Some(call) = line.trim_end().strip_suffix(") {") {
                    bytes[start + call.len() + 1] = b';';
                }
            }
            at += piece.len();
        }
    }
    BlankedSource { bytes, macros }
}

fn is_macro(word: &str) -> bool {
    word.starts_with(char::is_uppercase) && !word.contains(char::is_lowercase)
}

/// `before` and `after` are the rest of the line that has `word`.
fn is_annotation(before: &str, word: &str, after: &str) -> bool {
    if !is_macro(word) || after.starts_with('(') {
        return false;
    }
    let before = before.trim_end();
    let after = after.trim_start();
    let name = word.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '_');
    let has_annotation_ending = ANNOTATION_ENDINGS.split(' ').any(|it| name.ends_with(it));
    let is_alone_on_line = before.is_empty() && after.is_empty();
    if is_alone_on_line {
        return has_annotation_ending || name.contains("_NAMESPACE");
    }
    let follows_parameters = before.ends_with(')') || before.ends_with(") const");
    has_annotation_ending && (follows_parameters || after.starts_with(char::is_alphabetic))
}
