//! Prepares C++ for a parser that has no preprocessor.

/// How the names of macros end that only mark a declaration, as in `class SHOP_API Till`.
const MARK_ENDINGS: &str = "_API _EXPORT _EXTERN _INLINE _CONSTEXPR _NOEXCEPT _NODISCARD _NORETURN _OVERRIDE";
const BEGINNINGS: [&str; 6] = ["namespace ", "class ", "template <", "template<", "using ", "virtual "];

/// Whether a header is C++ and not C.
pub(crate) fn is_cpp(header: &str) -> bool {
    let mut code = header.lines().map(|it| it.split(['/', '*', '"']).next().unwrap_or_default().trim_start());
    code.any(|line| line.contains("::") || BEGINNINGS.iter().any(|it| line.starts_with(it)))
}

/// The text without the macros that would derail the parser, and those macros with their rows. No byte moves.
pub(super) fn without_marks(text: &str) -> (Vec<u8>, Vec<(&str, usize)>) {
    let mut plain = Vec::with_capacity(text.len());
    let mut marks = Vec::new();
    let is_outside_name = |it: char| !it.is_alphanumeric() && it != '_';
    for (row, line) in text.split_inclusive('\n').enumerate() {
        let start = plain.len();
        let mut at = 0;
        plain.extend(line.bytes());
        if line.trim_start().starts_with(['#', '/', '*']) {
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
                // `TEST_CASE("a") {` becomes a call and a block.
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

fn is_mark(before: &str, word: &str, after: &str) -> bool {
    if !is_macro(word) || after.starts_with('(') {
        return false;
    }
    let before = before.trim_end();
    let after = after.trim_start();
    let name = word.trim_end_matches(|it: char| it.is_ascii_digit() || it == '_');
    let is_known = MARK_ENDINGS.split(' ').any(|it| name.ends_with(it));
    if before.is_empty() && after.is_empty() {
        return is_known || name.contains("_NAMESPACE");
    }
    let follows_head = before.ends_with(')') || before.ends_with(") const");
    is_known && (follows_head || after.starts_with(char::is_alphabetic))
}
