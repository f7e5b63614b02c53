//! Reads the build files that are programs: those of CMake, Meson, Gradle, Python and Ruby.
//!
//! The reader knows only strings, comments and brackets. From the first construct that could hide one of these, such as
//! a here document, comments and layout count too.

use crate::paths;
use crate::syntax::is_among;
use crate::versions::{FilePart, is_test_tool, is_version};

/// The last words of keys whose values only describe.
const DESCRIPTIVE: &str = "description summary homepage author contact license";
/// In a line with one of these words, a version can choose what runs.
const CONDITIONS: &str = "if elif elsif elseif unless when while case ?";
/// How Ruby names a dependency.
const GEM_CALLS: &str = "gem add_dependency add_runtime_dependency add_development_dependency";
/// How many earlier tokens of its line decide what a value is. A value after more tokens is fixed.
const LINE_TOKENS_MAX: usize = 64;

/// The syntax of a build file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScriptSyntax {
    Cmake,
    Gradle,
    /// Meson's syntax is a part of it.
    Python,
    Ruby,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum LexemeKind {
    Word,
    /// A string without escapes or code, and without its quotes.
    Literal,
    Punctuation,
    /// Any other string, or a comment that counts.
    Opaque,
    Space,
    /// The indentation of a new line.
    LineBreak,
}

#[derive(Clone, Copy)]
struct ScriptToken<'a> {
    kind: LexemeKind,
    text: &'a str,
    /// Whether comments and layout count at this token.
    is_verbatim: bool,
}

struct Lexeme {
    kind: LexemeKind,
    length: usize,
}

impl ScriptSyntax {
    pub(crate) fn of(name: &str) -> Option<ScriptSyntax> {
        match (paths::file_stem(name), paths::extension_of(name)) {
            ("CMakeLists", "txt") | (_, "cmake") => Some(ScriptSyntax::Cmake),
            (_, "gradle" | "kts") => Some(ScriptSyntax::Gradle),
            ("setup" | "noxfile" | "conanfile", "py") | ("meson", "build" | "options") | ("meson_options", "txt") => {
                Some(ScriptSyntax::Python)
            }
            ("Gemfile" | "Rakefile" | "Podfile", "") | (_, "gemspec" | "gemfile") => Some(ScriptSyntax::Ruby),
            _ => None,
        }
    }

    fn punctuation(self) -> &'static str {
        if self == ScriptSyntax::Cmake { "()" } else { "()[]{},=:" }
    }

    fn is_quote(self, letter: char) -> bool {
        letter == '"'
            || (letter == '\'' && self != ScriptSyntax::Cmake)
            || (letter == '`' && self == ScriptSyntax::Ruby)
    }

    /// The length of the comment with which `text` begins.
    fn comment_length(self, text: &str) -> Option<usize> {
        if self == ScriptSyntax::Gradle && text.starts_with("/*") {
            return text[2..].find("*/").map(|it| it + 4);
        }
        let start = if self == ScriptSyntax::Gradle { "//" } else { "#" };
        text.starts_with(start).then(|| text.find('\n').unwrap_or(text.len()))
    }

    /// Whether the reader can be wrong about strings and comments after this token. `rest` begins with the token.
    fn is_unclear(self, kind: LexemeKind, token: &str, rest: &str) -> bool {
        if kind == LexemeKind::Opaque {
            // The string may have ended at a quote inside interpolated code.
            return token.matches('{').count() != token.matches('}').count();
        }
        let is_code = kind != LexemeKind::Literal;
        let hides = match self {
            ScriptSyntax::Cmake => token.contains("[[") || token.contains("[="),
            ScriptSyntax::Gradle => token.contains('/'),
            ScriptSyntax::Python => false,
            ScriptSyntax::Ruby => {
                token.contains(['/', '%', '$'])
                    || token.starts_with('?')
                    || (token.contains("<<") && !rest.starts_with("<< "))
                    || rest.starts_with("=begin")
                    || token == "__END__"
            }
        };
        is_code && (hides || token.contains('\\'))
    }

    /// Measures the token with which `text` begins. A comment is opaque.
    fn next_lexeme(self, text: &str, first: char) -> Lexeme {
        let is_blank = |it: char| " \t\n".contains(it);
        let (kind, length) = if let Some(length) = self.comment_length(text) {
            (LexemeKind::Opaque, length)
        } else if is_blank(first) {
            let length = text.find(|it| !is_blank(it)).unwrap_or(text.len());
            (if text[..length].contains('\n') { LexemeKind::LineBreak } else { LexemeKind::Space }, length)
        } else if self.is_quote(first) {
            let is_long = matches!(self, ScriptSyntax::Python | ScriptSyntax::Gradle)
                && text.bytes().take(3).eq(text[..1].repeat(3).bytes());
            let quote = &text[..if is_long { 3 } else { 1 }];
            let length = string_length(text, quote);
            let inner = text[quote.len()..length].strip_suffix(quote).filter(|_| !is_long && first != '`');
            let is_plain =
                inner.is_some_and(|content| !content.contains(['"', '\'', '`', '\\', '#', '{', '}', '$', ';', '\n']));
            (if is_plain { LexemeKind::Literal } else { LexemeKind::Opaque }, length)
        } else if self.punctuation().contains(first) {
            (LexemeKind::Punctuation, 1)
        } else {
            let ends = |(at, letter): &(usize, char)| {
                let is_comment = *letter == '#' || text[*at..].starts_with("//") || text[*at..].starts_with("/*");
                is_blank(*letter) || self.is_quote(*letter) || self.punctuation().contains(*letter) || is_comment
            };
            (LexemeKind::Word, text.char_indices().skip(1).find(ends).map_or(text.len(), |(at, _)| at))
        };
        Lexeme { kind, length }
    }

    /// Splits a text into tokens, without the comments that cannot have an effect.
    fn tokens(self, mut rest: &str) -> Vec<ScriptToken<'_>> {
        let mut tokens = Vec::new();
        let mut is_verbatim = false;
        while let Some(first) = rest.chars().next() {
            let Lexeme { kind, length } = self.next_lexeme(rest, first);
            let text = &rest[..length];
            let is_comment = kind == LexemeKind::Opaque && !self.is_quote(first);
            is_verbatim |= if is_comment { can_have_effect(text) } else { self.is_unclear(kind, text, rest) };
            if is_verbatim || !is_comment {
                tokens.push(ScriptToken { kind, text, is_verbatim });
            } else if text.starts_with("/*") {
                tokens.push(ScriptToken {
                    kind: if text.contains('\n') { LexemeKind::LineBreak } else { LexemeKind::Space },
                    text,
                    is_verbatim,
                });
            }
            rest = &rest[length..];
        }
        tokens
    }

    /// Reads a build file of this syntax.
    pub(crate) fn parts(self, text: &str) -> Vec<FilePart> {
        let mut parts = Vec::new();
        // The earlier tokens of the current line, without white space.
        let mut line: Vec<ScriptToken<'_>> = Vec::new();
        let mut previous: Option<ScriptToken<'_>> = None;
        let mut gap: Option<ScriptToken<'_>> = None;
        let mut depth = 0_usize;
        for token in self.tokens(text) {
            if matches!(token.kind, LexemeKind::Space | LexemeKind::LineBreak) {
                if token.is_verbatim {
                    parts.push(FilePart::fixed(token.text));
                }
                gap = gap
                    .filter(|earlier| earlier.kind == LexemeKind::LineBreak && token.kind == LexemeKind::Space)
                    .or(Some(token));
                continue;
            }
            if let (Some(gap), Some(previous)) = (gap.take(), previous) {
                let continues = self == ScriptSyntax::Cmake
                    || (depth > 0 && (is_among(previous.text, "( [ ,") || is_among(token.text, ") ]")));
                if gap.kind == LexemeKind::LineBreak && !continues {
                    let is_indented = self == ScriptSyntax::Python && depth == 0;
                    let indentation = gap.text.rsplit('\n').next().filter(|_| is_indented);
                    parts.push(FilePart::Fixed(format!("\n{}", indentation.unwrap_or_default())));
                } else if previous.kind != LexemeKind::Punctuation && token.kind != LexemeKind::Punctuation {
                    parts.push(FilePart::fixed(" "));
                }
                if gap.kind == LexemeKind::LineBreak && (self != ScriptSyntax::Cmake || depth == 0) {
                    line.clear();
                }
            }
            match token.text {
                "(" | "[" => depth += 1,
                ")" | "]" => depth = depth.saturating_sub(1),
                _ => {}
            }
            if token.kind == LexemeKind::Literal {
                parts.push(FilePart::fixed(if token.is_verbatim { &token.text[..1] } else { "'" }));
            }
            parts.push(classify(&line, token));
            line.push(token);
            previous = Some(token);
        }
        parts
    }
}

impl ScriptToken<'_> {
    fn value(&self) -> &str {
        if self.kind == LexemeKind::Literal { &self.text[1..self.text.len() - 1] } else { self.text }
    }
}

/// The length of the string with which `text` begins. A string without an end takes all of `text`.
fn string_length(text: &str, quote: &str) -> usize {
    let mut rest = text.char_indices().skip(quote.len());
    while let Some((at, letter)) = rest.next() {
        if letter == '\\' {
            rest.next();
        } else if text[at..].starts_with(quote) {
            return at + quote.len();
        }
    }
    text.len()
}

/// Whether a comment can be more than a comment: it names an interpreter or another encoding, has an escape, or begins
/// a further comment with another end.
fn can_have_effect(comment: &str) -> bool {
    let encodings = comment.split("coding").skip(1).filter(|it| it.starts_with([':', '=']));
    let mut encodings = encodings.map(|rest| rest[1..].trim_start().to_lowercase());
    encodings.any(|it| !it.starts_with("utf-8"))
        || comment.starts_with("#[")
        || (comment.starts_with("#!") && !comment.starts_with("#!/usr/bin/env python"))
        || comment.contains("\\u")
        || comment.strip_prefix("/*").is_some_and(|it| it.contains("/*"))
}

/// Decides what a token is, by the earlier tokens of its line.
fn classify(line: &[ScriptToken<'_>], token: ScriptToken<'_>) -> FilePart {
    let value = token.value();
    if !matches!(token.kind, LexemeKind::Word | LexemeKind::Literal) || line.len() > LINE_TOKENS_MAX {
        return FilePart::fixed(value);
    }
    let words = Vec::from_iter(line.iter().map(ScriptToken::value));
    if words.iter().any(|word| is_among(word, CONDITIONS) || is_test_tool(word)) {
        return FilePart::fixed(value);
    }
    let key = match words[..] {
        [.., key, "=", ">"] | [.., key, "=" | ":" | "("] | [.., key] => key,
        [] => "",
    };
    let last_word = key.trim_end_matches("_URL").rsplit(['.', '_']).next().unwrap_or(key).to_lowercase();
    let is_literal = token.kind == LexemeKind::Literal;
    let is_gem = words.first().is_some_and(|call| is_among(call.rsplit('.').next().unwrap_or(call), GEM_CALLS));
    if is_literal && !token.is_verbatim && is_among(&last_word, DESCRIPTIVE) && !key.starts_with(['-', '$']) {
        FilePart::Free
    } else if is_literal && is_gem && key == "," && is_version(value) {
        FilePart::Version(value.to_owned())
    } else if is_literal && !is_version(value) {
        FilePart::dependency(value)
    } else {
        FilePart::setting(key, value)
    }
}
