//! Prepares C++ source for tree-sitter, which has no preprocessor.
//!
//! A *mark* is a macro that only annotates a declaration, such as `SHOP_API` in `class SHOP_API Till`. The parser would
//! take a mark for a name, so marks are replaced by spaces before the parse.

/// The usual endings of a mark's name.
const MARK_ENDINGS: &str = "_API _EXPORT _EXTERN _INLINE _CONSTEXPR _NOEXCEPT _NODISCARD _NORETURN _OVERRIDE";
/// A line that begins with one of these is C++ and not C.
const CPP_LINE_PREFIXES: [&str; 6] = ["namespace ", "class ", "template <", "template<", "using ", "virtual "];

/// Whether a header is C++ and not C.
pub(crate) fn is_cpp(header: &str) -> bool {
    // Cut each line where a comment or a string may begin.
    let mut code = header.lines().map(|it| it.split(['/', '*', '"']).next().unwrap_or_default().trim_start());
    code.any(|line| line.contains("::") || CPP_LINE_PREFIXES.iter().any(|it| line.starts_with(it)))
}

/// Returns the text with each mark replaced by spaces, and the marks with their rows (counted from 0). All other bytes
/// keep their offsets, so positions in the syntax tree are valid for the original text too.
pub(super) fn without_marks(text: &str) -> (Vec<u8>, Vec<(&str, usize)>) {
    let mut plain = Vec::with_capacity(text.len());
    let mut marks = Vec::new();
    let is_outside_name = |it: char| !it.is_alphanumeric() && it != '_';
    for (row, line) in text.split_inclusive('\n').enumerate() {
        let start = plain.len();
        let mut at = 0;
        plain.extend(line.bytes());
        let is_directive_or_comment = line.trim_start().starts_with(['#', '/', '*']);
        if is_directive_or_comment {
            continue;
        }
        for piece in line.split_inclusive(is_outside_name) {
            let word = piece.trim_end_matches(is_outside_name);
            let before = &line[..at];
            let after = &line[at + word.len()..];
            if is_mark(before, word, after) {
                plain[start + at..][..word.len()].fill(b' ');
                marks.push((word, row));
            } else if is_macro(word) && after.starts_with("(\"") && before.trim_end().is_empty() {
                // Rewrite `TEST_CASE("a") {` as `TEST_CASE("a");{`, which parses as a call followed by a block.
                if let Some(call) = line.trim_end().strip_suffix(") {") {
                    plain[start + call.len() + 1] = b';';
                }
            }
            at += piece.len();
        }
    }
    (plain, marks)
}

fn is_macro(word: &str) -> bool {
    word.starts_with(char::is_uppercase) && !word.contains(char::is_lowercase)
}

/// Whether `word` is a mark. `before` and `after` are the rest of its line.
fn is_mark(before: &str, word: &str, after: &str) -> bool {
    if !is_macro(word) || after.starts_with('(') {
        return false;
    }
    let before = before.trim_end();
    let after = after.trim_start();
    let name = word.trim_end_matches(|it: char| it.is_ascii_digit() || it == '_');
    let has_mark_ending = MARK_ENDINGS.split(' ').any(|it| name.ends_with(it));
    let is_alone_on_line = before.is_empty() && after.is_empty();
    if is_alone_on_line {
        return has_mark_ending || name.contains("_NAMESPACE");
    }
    let follows_parameters = before.ends_with(')') || before.ends_with(") const");
    has_mark_ending && (follows_parameters || after.starts_with(char::is_alphabetic))
}
