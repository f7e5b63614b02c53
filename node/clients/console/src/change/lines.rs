//! Shows the lines of a patch, with their changed words and syntax colours.
//!
//! A sign before each line says what is added and what is removed, so the page is readable without colours.
//! Characters that could mislead the reader, such as control characters, appear as highlighted escapes.

use maud::{Html, html};
use redlatch_client::escape;
use similar::{Algorithm, DiffTag, capture_diff_slices};

use super::diff::{DiffSign, PatchRow};
use super::syntax::SyntaxHighlighter;

/// Longer lines are not compared word by word, because that takes quadratic time.
const COMPARED_BYTES_MAX: usize = 500;

/// The table of a patch, with a row for each line: its old and new number, its sign and its text.
pub(super) fn table(hunks: &[Vec<PatchRow>], syntax: &mut SyntaxHighlighter) -> Html {
    html! {
        @if !hunks.is_empty() {
            table.lines {
                @for hunk in hunks {
                    tbody {
                        @for (line, changed) in hunk.iter().zip(changed_words(hunk)) {
                            (row(line, &styles(&changed, &syntax.classes(&line.text))))
                        }
                    }
                }
            }
        }
    }
}

fn row(line: &PatchRow, styles: &[TextStyle]) -> Html {
    let (class, sign) = match line.sign {
        DiffSign::Same => ("same", " "),
        DiffSign::Added => ("added", "+"),
        DiffSign::Removed => ("removed", "-"),
    };
    html! {
        tr class=(class) {
            @for number in [line.old, line.new] { td.number { @if let Some(number) = number { (number) } } }
            td.sign { (sign) }
            td.text {
                (text(&line.text, Tabs::Kept, styles))
                @if !line.has_line_feed { " " mark { "no line feed at the end" } }
            }
        }
    }
}

/// For each byte of each line, whether the byte is in a changed word. Pairs each run of removed lines, in order, with
/// the added lines that follow it. A line without a partner gets an empty list.
fn changed_words(hunk: &[PatchRow]) -> Vec<Vec<bool>> {
    let mut changed = vec![Vec::new(); hunk.len()];
    // The indexes of the latest removed lines that are not paired with an added line yet.
    let mut removed = 0..0;
    for (at, line) in hunk.iter().enumerate() {
        match line.sign {
            DiffSign::Same => removed = 0..0,
            DiffSign::Removed if removed.end == at => removed.end += 1,
            DiffSign::Removed => removed = at..at + 1,
            DiffSign::Added => {
                if let Some(old) = removed.next() {
                    [changed[old], changed[at]] = compare(&hunk[old].text, &line.text);
                }
            }
        }
    }
    changed
}

/// For each byte of two texts, whether the byte is in a changed word. Both lists are empty if a text is too long, or if
/// the texts have too little in common.
fn compare(old: &[u8], new: &[u8]) -> [Vec<bool>; 2] {
    let mut changed = [Vec::new(), Vec::new()];
    if old.len().max(new.len()) > COMPARED_BYTES_MAX {
        return changed;
    }
    let is_word = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_' || !byte.is_ascii();
    let words = [old, new].map(|text| Vec::from_iter(text.chunk_by(|a, b| is_word(a) && is_word(b))));
    for step in capture_diff_slices(Algorithm::Myers, &words[0], &words[1]) {
        for (side, range) in [step.old_range(), step.new_range()].into_iter().enumerate() {
            let bytes = words[side][range].iter().copied().flatten();
            changed[side].extend(bytes.map(|_| step.tag() != DiffTag::Equal));
        }
    }
    let unchanged_bytes =
        old.iter().zip(&changed[0]).filter(|(byte, is_changed)| !**is_changed && !byte.is_ascii_whitespace());
    let shorter_length = old.trim_ascii().len().min(new.trim_ascii().len());
    // Mark words only if the unchanged bytes make up at least a third of the shorter text.
    let is_similar = unchanged_bytes.count() * 3 >= shorter_length;
    if is_similar { changed } else { Default::default() }
}

/// Two values, each with its changed words marked.
pub(crate) fn before_and_after(old: &str, new: &str) -> [Html; 2] {
    let [in_old, in_new] = compare(old.as_bytes(), new.as_bytes());
    [
        text(old.as_bytes(), Tabs::Escaped, &styles(&in_old, &[])),
        text(new.as_bytes(), Tabs::Escaped, &styles(&in_new, &[])),
    ]
}

/// Shows the path of a file, with unusual characters escaped.
pub(crate) fn escaped_path(path: &[u8]) -> Html {
    text(path, Tabs::Escaped, &[])
}

/// Whether a tab is shown as it is, or as an escape.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Tabs {
    Kept,
    Escaped,
}

struct StyledText {
    text: String,
    style: TextStyle,
}

/// How a part of a text is shown.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TextStyle {
    Plain,
    /// Part of a changed word.
    Changed,
    /// The escape that replaces an unusual character or an invalid byte.
    Escape,
    /// Has the syntax colour of this CSS class.
    Coloured(&'static str),
}

/// The style of each byte. A changed word has no colour, because its background leaves too little contrast.
fn styles(changed: &[bool], classes: &[Option<&'static str>]) -> Vec<TextStyle> {
    let style = |at: usize| match (changed.get(at), classes.get(at)) {
        (Some(true), _) => TextStyle::Changed,
        (_, Some(&Some(class))) => TextStyle::Coloured(class),
        _ => TextStyle::Plain,
    };
    (0..changed.len().max(classes.len())).map(style).collect()
}

/// Bytes as text, with each unusual character as a marked escape.
fn text(bytes: &[u8], tabs: Tabs, styles: &[TextStyle]) -> Html {
    html! {
        @for piece in pieces(bytes, tabs, styles) {
            @match piece.style {
                TextStyle::Plain => (piece.text),
                TextStyle::Changed => b { (piece.text) },
                TextStyle::Escape => mark { (piece.text) },
                TextStyle::Coloured(class) => span class=(class) { (piece.text) },
            }
        }
    }
}

/// Splits the text into pieces that each have one style, and replaces unusual characters by escapes.
///
/// A letter's neighbours decide whether the letter is unusual. So this escapes the text as a whole, and then walks
/// through the original and the escaped text side by side, to find the characters that were escaped.
fn pieces(bytes: &[u8], tabs: Tabs, styles: &[TextStyle]) -> Vec<StyledText> {
    let mut pieces: Vec<StyledText> = Vec::new();
    let mut push = |text: &str, style: TextStyle| match pieces.last_mut() {
        Some(last) if last.style == style => last.text.push_str(text),
        _ => pieces.push(StyledText { text: text.to_owned(), style }),
    };
    let mut start = 0;
    for chunk in bytes.utf8_chunks() {
        let escaped = escape::line(chunk.valid());
        let mut rest = escaped.as_str();
        for (at, character) in chunk.valid().char_indices() {
            let style = styles.get(start + at).copied().unwrap_or(TextStyle::Plain);
            if let Some(after) = rest.strip_prefix(character) {
                push(character.encode_utf8(&mut [0; 4]), style);
                rest = after;
                continue;
            }
            let escape = character.escape_unicode().to_string();
            rest = rest.strip_prefix(escape.as_str()).unwrap_or_default();
            if character == '\t' && tabs == Tabs::Kept { push("\t", style) } else { push(&escape, TextStyle::Escape) }
        }
        for byte in chunk.invalid() {
            push(&format!("\\x{byte:02x}"), TextStyle::Escape);
        }
        start += chunk.valid().len() + chunk.invalid().len();
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &[u8]) -> String {
        self::text(text, Tabs::Kept, &[]).into_string()
    }

    #[test]
    fn unusual_characters_are_marked_and_code_stays_readable() {
        assert_eq!(shown(b"\tif a < b {"), "\tif a &lt; b {");
        assert_eq!(shown("ok\u{202e}\u{200b}x".as_bytes()), r"ok<mark>\u{202e}\u{200b}</mark>x");
        assert_eq!(shown("p\u{430}y()".as_bytes()), r"p<mark>\u{430}</mark>y()");
        assert_eq!(shown(b"caf\xe9\r"), r"caf<mark>\xe9\u{d}</mark>");
        // Only a real escape is marked, and not a text that looks like one.
        assert_eq!(shown(br"\u{202e}"), r"\u{202e}");
        assert_eq!(escaped_path(b"a\tb\n").into_string(), r"a<mark>\u{9}</mark>b<mark>\u{a}</mark>");
    }

    #[test]
    fn marks_changed_words_only_in_similar_lines() {
        let shown = |old, new| before_and_after(old, new).map(Html::into_string);
        assert_eq!(shown("é = max(a, 1)", "é = min(a, 1)"), ["é = <b>max</b>(a, 1)", "é = <b>min</b>(a, 1)"]);
        assert_eq!(shown("return pay()", "return p\u{430}y()")[1], r"return <b>p</b><mark>\u{430}</mark><b>y</b>()");
        assert_eq!(shown("one thing", "another matter"), ["one thing", "another matter"]);
    }
}
