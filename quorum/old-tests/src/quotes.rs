//! Rewrites the strings of Python and JavaScript with double quotes, before a lenient comparison. So a test does not
//! count as changed if a formatter has only switched its quotes.

use crate::syntax::TestLanguage::{self, JavaScript, Python};
use crate::syntax::tokens;

/// Returns the text with double quotes wherever they do not change a string's value. Line numbers stay the same.
pub(crate) fn with_double_quotes(text: &str, language: TestLanguage) -> String {
    let nodes = tokens(text, language).filter(|_| matches!(language, Python | JavaScript)).unwrap_or_default();
    let mut rewritten = String::new();
    let mut copied_up_to = 0;
    for node in nodes.iter().filter(|node| node.is_string() && !node.text.starts_with('`')) {
        let range = node.range_in(text);
        let mut prefix = text[..range.start].chars().rev().take_while(char::is_ascii_alphabetic).take(2);
        let is_raw = language == Python && prefix.any(|it| it.eq_ignore_ascii_case(&'r'));
        if let Some(string) = double_quoted(node.text, is_raw) {
            rewritten.extend([&text[copied_up_to..range.start], &string]);
            copied_up_to = range.end;
        }
    }
    rewritten + &text[copied_up_to..]
}

/// Rewrites one string literal with double quotes. `None` for a raw or triple-quoted string that contains a quote,
/// because this function does not escape quotes in such strings.
fn double_quoted(string: &str, is_raw: bool) -> Option<String> {
    let quote_length = if string.starts_with("'''") || string.starts_with("\"\"\"") { 3 } else { 1 };
    let content = string.get(quote_length..string.len().checked_sub(quote_length)?)?;
    if quote_length == 3 || is_raw {
        let quote = "\"".repeat(quote_length);
        return (!content.contains(['\'', '"'])).then(|| format!("{quote}{content}{quote}"));
    }
    let mut rewritten = String::from('"');
    let mut letters = content.chars();
    while let Some(letter) = letters.next() {
        let escaped = if letter == '\\' { letters.next() } else { None };
        match (letter, escaped) {
            ('"', _) | (_, Some('"')) => rewritten.push_str("\\\""),
            (_, Some('\'')) => rewritten.push('\''),
            (letter, escaped) => rewritten.extend([letter].into_iter().chain(escaped)),
        }
    }
    Some(rewritten + "\"")
}
