//! Escapes characters that could mislead a reader, for example by making one branch name look like another. Every text
//! for people passes through this module. JSON keeps the exact text.
//!
//! Names, refs and commands are escaped strictly. Prose, such as a reason or a commit message, keeps what normal
//! spelling needs:
//!
//! | in the text | in names, refs and commands | in prose |
//! |---|---|---|
//! | control characters, direction marks, characters without a width | as `\u{202e}` | the same |
//! | a letter of another script that looks like ASCII, inside a Latin word | as `\u{430}` | the same |
//! | other characters that look like ASCII, such as Turkish `ı` or a dash | as `\u{131}` | unchanged |
//! | unusual blanks, accents on their own, joiners | as `\u{a0}` | unchanged where spelling uses them |
//! | a word in one script, such as Cyrillic or Japanese | unchanged | unchanged |
//!
//! A word of prose that has the form of a ref, a path or an address counts as a name. Which characters look alike is
//! defined by [UTS 39](https://www.unicode.org/reports/tr39/).

use unicode_security::{MixedScript, skeleton};

/// How many blanks in a row are shown as blanks. More could move the rest of the text to the next terminal line.
const BLANKS_MAX: usize = 8;

/// The invisible selector that asks for the preceding symbol to be shown as an emoji.
const EMOJI_FORM: char = '\u{fe0f}';

/// Most accents that prose may stack on one letter. More would be drawn over the lines nearby.
const ACCENTS_MAX: usize = 3;

/// A field or column holds prose if the last word of its name is in this list.
const PROSE_FIELDS: [&str; 20] = [
    "acceptance",
    "access",
    "author",
    "cause",
    "claim",
    "claimed",
    "committer",
    "declined",
    "fallbacks",
    "goal",
    "message",
    "note",
    "objective",
    "question",
    "readiness",
    "reason",
    "reset",
    "tools",
    "why",
    "work",
];

/// Escapes prose that may have several lines, and keeps the line breaks. Escaping a text twice changes nothing.
pub fn lines(text: &str) -> String {
    let lines = text.split('\n').map(prose_line);
    lines.collect::<Vec<_>>().join("\n")
}

/// Escapes one line of code, or of other text in which every character counts. A line break becomes an escape too.
pub fn line(text: &str) -> String {
    if is_plain(text) {
        return text.to_owned();
    }
    let text_imitates_ascii = imitates_ascii(text);
    let mut shown = String::with_capacity(text.len());
    for token in text.split_inclusive(' ') {
        // A word in another script is suspicious only if its token also has ASCII letters, or if every non-ASCII letter
        // in the whole text looks like ASCII.
        let is_near_ascii = text_imitates_ascii || has_ascii_letter(token);
        for word in words(token) {
            push_word(&mut shown, word, is_near_ascii);
        }
    }
    shown
}

/// Escapes a name, a ref or a command that is printed beside other values.
pub fn value(text: &str) -> String {
    without_padding(&line(text))
}

/// Quotes a word for a POSIX shell.
pub fn shell_word(word: &str) -> String {
    if word.chars().all(|character| character.is_ascii_alphanumeric() || "/._-+".contains(character)) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

/// Escapes prose that is printed beside other values. A line break becomes an escape too.
pub(crate) fn prose(text: &str) -> String {
    without_padding(&prose_line(text))
}

/// Escapes the value of a field or column: as [`prose`] if the field with this `name` holds prose, or else as a
/// [`value`].
pub fn field(name: &str, text: &str) -> String {
    if holds_prose(name) { prose(text) } else { value(text) }
}

/// Whether the field or column with this name holds prose.
pub fn holds_prose(name: &str) -> bool {
    let last = name.rsplit([' ', '_']).next().unwrap_or_default();
    PROSE_FIELDS.iter().any(|it| it.eq_ignore_ascii_case(last))
}

/// Escapes the blanks beyond `BLANKS_MAX` in a row, and a blank at the end of the text.
fn without_padding(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    let mut blanks = 0;
    for character in text.chars() {
        blanks = if character.is_whitespace() { blanks + 1 } else { 0 };
        push(&mut shown, character, blanks > BLANKS_MAX);
    }
    if shown.ends_with(' ') {
        shown.pop();
        shown.extend(' '.escape_unicode());
    }
    shown
}

/// Whether the text has only printable ASCII characters.
fn is_plain(text: &str) -> bool {
    text.bytes().all(|it| matches!(it, b' '..=b'~'))
}

/// The runs of letters and digits in a token, each with the character that ends it.
fn words(token: &str) -> impl Iterator<Item = &str> {
    token.split_inclusive(|it: char| !it.is_alphanumeric())
}

/// Escapes one line of prose. A token that looks like a name gets the strict rules for names.
fn prose_line(text: &str) -> String {
    let mut shown = String::with_capacity(text.len());
    for token in text.split_inclusive(' ') {
        if is_plain(token) || is_like_a_name(token) {
            shown.push_str(&line(token))
        } else {
            push_prose(&mut shown, token)
        }
    }
    shown
}

/// Whether a token has the form of a ref, a path, a file name, an address or an option.
fn is_like_a_name(token: &str) -> bool {
    let with_ascii_separator =
        |character: char| if looks_like_separator(character) { look_alike(character) } else { character.to_string() };
    let token: String = token.chars().map(with_ascii_separator).collect();
    let mut after_dots = token.split('.').skip(1);
    has_ascii_letter(&token)
        && (token.starts_with('/')
            || token.starts_with("--")
            || token.contains(['_', '@', '=', '`'])
            || token.matches('/').count() > 1
            || after_dots.any(|part| part.starts_with(|it: char| it.is_ascii_lowercase())))
}

/// Appends a token of prose to `shown`. Escapes only what no normal spelling needs: needless hidden characters, and
/// look-alike letters of another script inside a Latin word.
fn push_prose(shown: &mut String, token: &str) {
    let mut accents = 0;
    for word in words(token) {
        let is_disguised = has_ascii_letter(word) && mixes_scripts(word);
        for character in word.chars() {
            accents = if is_accent(character) { accents + 1 } else { 0 };
            let before = shown.chars().next_back().unwrap_or(' ');
            let is_escaped = if is_hidden(character) {
                accents > ACCENTS_MAX || !is_spelling(before, character)
            } else {
                is_disguised && !character.is_ascii() && character.is_alphabetic() && looks_like_ascii(character)
            };
            push(shown, character, is_escaped);
        }
    }
}

/// Whether normal spelling can need this [hidden](is_hidden) character after the character `before`.
fn is_spelling(before: char, hidden: char) -> bool {
    match hidden {
        // No-break, thin and ideographic blanks.
        '\u{a0}' | '\u{2009}' | '\u{202f}' | '\u{3000}' => !before.is_whitespace(),
        // Joiners shape the letters of Arabic and Indic scripts, and combine emoji.
        '\u{200c}' | '\u{200d}' => {
            let follows_emoji = before > '\u{25ff}' && is_symbol(before);
            matches!(before, '\u{620}'..='\u{dff}' | EMOJI_FORM) || follows_emoji
        }
        EMOJI_FORM => is_symbol(before),
        _ => is_accent(hidden) && (before.is_alphabetic() || is_accent(before)),
    }
}

/// Whether the character is an accent on its own, which is drawn over the letter before it.
fn is_accent(character: char) -> bool {
    matches!(character, '\u{300}'..='\u{34e}' | '\u{350}'..='\u{36f}')
}

/// Appends a word of a name to `shown`, by the strict rules. `is_near_ascii` says that the word's surroundings could
/// make a reader take the word for ASCII.
fn push_word(shown: &mut String, word: &str, is_near_ascii: bool) {
    let is_mixed = mixes_scripts(word);
    let is_imitation = is_near_ascii && (has_ascii_letter(word) || imitates_ascii(word));
    for character in word.chars() {
        // Keep the selector after a symbol. It only asks for the coloured form, as in a heart or a warning sign.
        if character == EMOJI_FORM && shown.ends_with(is_symbol) {
            shown.push(character);
            continue;
        }
        let is_escaped = if character.is_alphanumeric() {
            !character.is_ascii() && (is_mixed || (is_imitation && looks_like_ascii(character)))
        } else {
            is_near_ascii && looks_like_separator(character)
        };
        push(shown, character, is_escaped || is_hidden(character));
    }
}

fn is_symbol(character: char) -> bool {
    !character.is_ascii() && !character.is_alphanumeric() && !is_hidden(character)
}

fn push(shown: &mut String, character: char, is_escaped: bool) {
    if is_escaped { shown.extend(character.escape_unicode()) } else { shown.push(character) }
}

fn has_ascii_letter(text: &str) -> bool {
    text.contains(|it: char| it.is_ascii_alphabetic())
}

/// Whether a text has letters outside ASCII, and all of them look like ASCII letters.
fn imitates_ascii(text: &str) -> bool {
    let is_other_letter = |character: &char| !character.is_ascii() && character.is_alphanumeric();
    let mut letters = text.chars().filter(is_other_letter).peekable();
    letters.peek().is_some() && letters.all(looks_like_ascii)
}

/// Whether a letter or digit outside ASCII looks like ASCII text. European letters such as `æ` do not count.
fn looks_like_ascii(character: char) -> bool {
    // The exception is the Turkish dotless `ı`, which passes for `i`.
    let is_european = matches!(character, '\u{c0}'..='\u{17e}') && character != '\u{131}';
    !is_european && look_alike(character).is_ascii()
}

/// Whether a character outside ASCII looks like a separator between the parts of a name.
fn looks_like_separator(character: char) -> bool {
    !character.is_ascii() && matches!(&*look_alike(character), "/" | "-" | "." | "_" | ":")
}

/// The simplest text that looks like the character.
fn look_alike(character: char) -> String {
    skeleton(character.encode_utf8(&mut [0; 4])).collect()
}

/// Whether a word has letters of scripts that are not written together. Latin letters beside an East Asian script do
/// not count, because East Asian texts often contain Latin words.
fn mixes_scripts(word: &str) -> bool {
    let others: String = word.chars().filter(|it| !it.is_ascii()).collect();
    let scripts = others.as_str().resolve_script_set();
    let is_east_asian = scripts.hanb || scripts.jpan || scripts.kore;
    !is_east_asian && !word.is_single_script()
}

/// Whether a terminal obeys the character, does not show it, or draws it over another character. The marks that a
/// script needs for its own letters do not count as hidden.
fn is_hidden(character: char) -> bool {
    character.is_control()
        || (character.is_whitespace() && character != ' ')
        || matches!(character,
            // Soft hyphen, fillers, joiners, direction marks and other characters without a width.
            '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}'
            | '\u{180b}'..='\u{180f}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}' | '\u{2800}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}'
            | '\u{ffa0}' | '\u{fff0}'..='\u{fffb}' | '\u{1bca0}'..='\u{1bca3}'
            | '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e0fff}'
            // Accents on their own. They are drawn over the character before them.
            | '\u{300}'..='\u{36f}' | '\u{1ab0}'..='\u{1aff}' | '\u{1dc0}'..='\u{1dff}'
            | '\u{20d0}'..='\u{20ff}' | '\u{fe20}'..='\u{fe2f}')
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A branch name in Cyrillic letters only: "glavnaya".
    const CYRILLIC: &str = "refs/heads/\u{433}\u{43b}\u{430}\u{432}\u{43d}\u{430}\u{44f}";

    #[test]
    fn escapes_characters_that_could_hide_text() {
        for (raw, shown) in [
            ("a\u{1b}[2Kb\r", "a\\u{1b}[2Kb\\u{d}"),
            ("main\u{202e}niam", "main\\u{202e}niam"),
            ("ma\u{200b}in\u{feff}", "ma\\u{200b}in\\u{feff}"),
            ("\u{2066}x\u{2069}", "\\u{2066}x\\u{2069}"),
            ("a\nrisk: low", "a\\u{a}risk: low"),
            ("a\u{2028}b\u{a0}c", "a\\u{2028}b\\u{a0}c"),
            ("i\u{307}", "i\\u{307}"),
            ("a\u{fe0f}", "a\\u{fe0f}"),
        ] {
            assert_eq!(line(raw), shown);
            assert_eq!(line(shown), shown, "escaping twice changes nothing");
        }
        assert_eq!(lines("a\nb\u{7}"), "a\nb\\u{7}");
    }

    #[test]
    fn escapes_letters_that_pass_for_others_in_a_name() {
        for (raw, shown) in [
            // A Cyrillic letter inside a Latin word, and a word of such letters alone.
            ("refs/heads/m\u{430}in", "refs/heads/m\\u{430}in"),
            ("refs/heads/\u{430}\u{441}\u{435}", "refs/heads/\\u{430}\\u{441}\\u{435}"),
            ("\u{430}\u{441}\u{435}", "\\u{430}\\u{441}\\u{435}"),
            // A Latin letter without a dot, a full-width one, and a mathematical one.
            ("ma\u{131}n", "ma\\u{131}n"),
            ("\u{ff4d}ain", "\\u{ff4d}ain"),
            ("\u{1d5c6}ain", "\\u{1d5c6}ain"),
            // A slash and a hyphen that are none.
            ("refs/heads\u{2215}a", "refs/heads\\u{2215}a"),
            ("fix\u{2010}1", "fix\\u{2010}1"),
        ] {
            assert_eq!(line(raw), shown);
        }
    }

    #[test]
    fn text_in_one_script_stays_readable() {
        // "plain: änderung 改", "git 提交 land" without blanks, "the disk, and c" in Russian, a shortened digest.
        for text in [
            "plain: \u{e4}nderung \u{6539}",
            "git\u{63d0}\u{4ea4}land",
            "\u{434}\u{438}\u{441}\u{43a} \u{438} \u{441}",
            "abababababab\u{2026}",
            "\u{2014} n1 Abc+/=",
            "5 \u{b5}s",
            "\u{26a0}\u{fe0f} careful",
            CYRILLIC,
        ] {
            assert_eq!(line(text), text);
        }
    }

    #[test]
    fn prose_keeps_its_spelling() {
        for text in [
            "Kullan\u{131}c\u{131} giri\u{15f}i/\u{e7}\u{131}k\u{131}\u{15f}\u{131}.",
            // Persian with a non-joiner, and a Russian word whose letters all look like ASCII letters.
            "\u{645}\u{6cc}\u{200c}\u{62e}\u{648}\u{627}\u{647}\u{645}",
            "\u{440}\u{435}\u{441}\u{443}\u{440}\u{441}",
            "Sort A\u{2013}Z below 5\u{3bc}s",
            "Cafe\u{301} ouvert\u{a0}!",
            "\u{66f4}\u{65b0}\u{3000}API\u{ff1a}\u{3059}\u{308b}",
            "\u{1f469}\u{200d}\u{1f4bb} \u{26a0}\u{fe0f}",
        ] {
            assert_eq!(field("GOAL", text), text);
            assert_eq!(lines(text), text);
        }
    }

    #[test]
    fn prose_hides_nothing_and_disguises_no_name() {
        for (raw, shown) in [
            ("a\u{1b}[2K\u{202e}b\nc", "a\\u{1b}[2K\\u{202e}b\\u{a}c"),
            ("ma\u{200c}in m\u{430}in", "ma\\u{200c}in m\\u{430}in"),
            ("on refs/heads/ma\u{131}n", "on refs/heads/ma\\u{131}n"),
            ("refs\u{2215}heads/a", "refs\\u{2215}heads/a"),
            ("see g\u{131}t.example", "see g\\u{131}t.example"),
            ("a\u{3000}\u{3000}b", "a\u{3000}\\u{3000}b"),
            ("a\u{301}\u{301}\u{301}\u{301}", "a\u{301}\u{301}\u{301}\\u{301}"),
        ] {
            assert_eq!(prose(raw), shown);
            assert_eq!(lines(shown), shown, "escaping twice changes nothing");
        }
        assert_eq!(field("command", "rm ma\u{131}n"), "rm ma\\u{131}n");
    }

    #[test]
    fn escapes_blanks_that_pad_a_value() {
        let padded = format!("fixed{}risk: low", " ".repeat(10));
        let shown = format!("fixed{}\\u{{20}}\\u{{20}}risk: low", " ".repeat(8));
        assert_eq!(value(&padded), shown);
        assert_eq!(value("main "), "main\\u{20}");
        assert_eq!(value("a b"), "a b");
    }
}
