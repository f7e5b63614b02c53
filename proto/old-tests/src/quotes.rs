//! Gives the strings of Python and JavaScript one kind of quotes, so that a formatter's choice is no change.

use crate::syntax::Language::{self, JavaScript, Python};
use crate::syntax::tokens;

/// Uses double quotes wherever they do not change the string's value. Lines stay where they are.
pub(crate) fn unified(text: &str, language: Language) -> String {
    let nodes = tokens(text, language).filter(|_| matches!(language, Python | JavaScript)).unwrap_or_default();
    let mut written = String::new();
    let mut copied_up_to = 0;
    for node in nodes.iter().filter(|it| it.is_string() && !it.text.starts_with('`')) {
        let range = node.range_in(text);
        let mut prefix = text[..range.start].chars().rev().take_while(char::is_ascii_alphabetic).take(2);
        let is_raw = language == Python && prefix.any(|it| it.eq_ignore_ascii_case(&'r'));
        if let Some(string) = double_quoted(node.text, is_raw) {
            written.extend([&text[copied_up_to..range.start], &string]);
            copied_up_to = range.end;
        }
    }
    written + &text[copied_up_to..]
}

/// `None` if other quotes would need escapes that the string cannot have.
fn double_quoted(string: &str, is_raw: bool) -> Option<String> {
    let width = if string.starts_with("'''") || string.starts_with("\"\"\"") { 3 } else { 1 };
    let content = string.get(width..string.len().checked_sub(width)?)?;
    if width == 3 || is_raw {
        let quote = "\"".repeat(width);
        return (!content.contains(['\'', '"'])).then(|| format!("{quote}{content}{quote}"));
    }
    let mut written = String::from('"');
    let mut letters = content.chars();
    while let Some(letter) = letters.next() {
        let escaped = if letter == '\\' { letters.next() } else { None };
        match (letter, escaped) {
            ('"', _) | (_, Some('"')) => written.push_str("\\\""),
            (_, Some('\'')) => written.push('\''),
            (letter, escaped) => written.extend([letter].into_iter().chain(escaped)),
        }
    }
    Some(written + "\"")
}
