//! Reads the build files that are programs: those of CMake, Meson, Gradle, Python and Ruby.
//!
//! The reader knows only strings, comments and brackets. From the first construct that could hide one of these, such as
//! a here document, it is *exact*: comments and layout count too.

use crate::paths;
use crate::syntax::is_among;
use crate::versions::{Part, is_test_tool, is_version};

/// The last words of keys whose values only describe.
const DESCRIPTIVE: &str = "description summary homepage author contact license";
/// In a line with one of these words, a version can choose what runs.
const CONDITIONS: &str = "if elif elsif elseif unless when while case ?";
/// How Ruby names a dependency.
const GEM_CALLS: &str = "gem add_dependency add_runtime_dependency add_development_dependency";
/// How many earlier tokens of its line decide what a value is. A value after more tokens is fixed.
const LINE_MAX: usize = 64;

/// The syntax of a build file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    Cmake,
    Gradle,
    /// Meson's syntax is a part of it.
    Python,
    Ruby,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Word,
    /// A string without escapes or code, and without its quotes.
    Literal,
    Punctuation,
    /// Any other string, or a comment that counts.
    Opaque,
    Space,
    /// The indentation of a new line.
    Break,
}

#[derive(Clone, Copy)]
struct Token<'a> {
    kind: Kind,
    text: &'a str,
    is_exact: bool,
}

impl Dialect {
    pub(crate) fn of(name: &str) -> Option<Dialect> {
        match paths::stem(name) {
            ("CMakeLists", "txt") | (_, "cmake") => Some(Dialect::Cmake),
            (_, "gradle" | "kts") => Some(Dialect::Gradle),
            ("setup" | "noxfile" | "conanfile", "py") | ("meson", "build" | "options") | ("meson_options", "txt") => {
                Some(Dialect::Python)
            }
            ("Gemfile" | "Rakefile" | "Podfile", "") | (_, "gemspec" | "gemfile") => Some(Dialect::Ruby),
            _ => None,
        }
    }

    fn punctuation(self) -> &'static str {
        if self == Dialect::Cmake { "()" } else { "()[]{},=:" }
    }

    fn is_quote(self, it: char) -> bool {
        it == '"' || (it == '\'' && self != Dialect::Cmake) || (it == '`' && self == Dialect::Ruby)
    }

    /// The length of the comment with which `text` begins.
    fn comment(self, text: &str) -> Option<usize> {
        if self == Dialect::Gradle && text.starts_with("/*") {
            return text[2..].find("*/").map(|it| it + 4);
        }
        let start = if self == Dialect::Gradle { "//" } else { "#" };
        text.starts_with(start).then(|| text.find('\n').unwrap_or(text.len()))
    }

    /// Whether the reader can be wrong about strings and comments after this token. `rest` begins with the token.
    fn is_unclear(self, kind: Kind, token: &str, rest: &str) -> bool {
        if kind == Kind::Opaque {
            // The string may have ended at a quote inside interpolated code.
            return token.matches('{').count() != token.matches('}').count();
        }
        let is_code = kind != Kind::Literal;
        let hides = match self {
            Dialect::Cmake => token.contains("[[") || token.contains("[="),
            Dialect::Gradle => token.contains('/'),
            Dialect::Python => false,
            Dialect::Ruby => {
                token.contains(['/', '%', '$'])
                    || token.starts_with('?')
                    || (token.contains("<<") && !rest.starts_with("<< "))
                    || rest.starts_with("=begin")
                    || token == "__END__"
            }
        };
        is_code && (hides || token.contains('\\'))
    }

    /// The kind and the length of the token with which `text` begins. A comment is opaque.
    fn next(self, text: &str, first: char) -> (Kind, usize) {
        let is_blank = |it: char| " \t\n".contains(it);
        if let Some(length) = self.comment(text) {
            (Kind::Opaque, length)
        } else if is_blank(first) {
            let length = text.find(|it| !is_blank(it)).unwrap_or(text.len());
            (if text[..length].contains('\n') { Kind::Break } else { Kind::Space }, length)
        } else if self.is_quote(first) {
            let is_long = matches!(self, Dialect::Python | Dialect::Gradle)
                && text.bytes().take(3).eq(text[..1].repeat(3).bytes());
            let quote = &text[..if is_long { 3 } else { 1 }];
            let length = string_length(text, quote);
            let inner = text[quote.len()..length].strip_suffix(quote).filter(|_| !is_long && first != '`');
            let is_plain = inner.is_some_and(|it| !it.contains(['"', '\'', '`', '\\', '#', '{', '}', '$', ';', '\n']));
            (if is_plain { Kind::Literal } else { Kind::Opaque }, length)
        } else if self.punctuation().contains(first) {
            (Kind::Punctuation, 1)
        } else {
            let ends = |(at, it): &(usize, char)| {
                let is_comment = *it == '#' || text[*at..].starts_with("//") || text[*at..].starts_with("/*");
                is_blank(*it) || self.is_quote(*it) || self.punctuation().contains(*it) || is_comment
            };
            (Kind::Word, text.char_indices().skip(1).find(ends).map_or(text.len(), |(at, _)| at))
        }
    }

    /// Splits a text into tokens, without the comments that cannot have an effect.
    fn tokens(self, mut rest: &str) -> Vec<Token<'_>> {
        let mut tokens = Vec::new();
        let mut is_exact = false;
        while let Some(first) = rest.chars().next() {
            let (kind, length) = self.next(rest, first);
            let text = &rest[..length];
            let is_comment = kind == Kind::Opaque && !self.is_quote(first);
            is_exact |= if is_comment { can_have_effect(text) } else { self.is_unclear(kind, text, rest) };
            if is_exact || !is_comment {
                tokens.push(Token { kind, text, is_exact });
            } else if text.starts_with("/*") {
                tokens.push(Token {
                    kind: if text.contains('\n') { Kind::Break } else { Kind::Space },
                    text,
                    is_exact,
                });
            }
            rest = &rest[length..];
        }
        tokens
    }

    /// Reads a build file of this syntax.
    pub(crate) fn parts(self, text: &str) -> Vec<Part> {
        let mut parts = Vec::new();
        // The earlier tokens of the current line, without white space.
        let mut line: Vec<Token<'_>> = Vec::new();
        let mut previous: Option<Token<'_>> = None;
        let mut gap: Option<Token<'_>> = None;
        let mut depth = 0_usize;
        for token in self.tokens(text) {
            if matches!(token.kind, Kind::Space | Kind::Break) {
                if token.is_exact {
                    parts.push(Part::fixed(token.text));
                }
                gap = gap.filter(|it| it.kind == Kind::Break && token.kind == Kind::Space).or(Some(token));
                continue;
            }
            if let (Some(gap), Some(previous)) = (gap.take(), previous) {
                let continues = self == Dialect::Cmake
                    || (depth > 0 && (is_among(previous.text, "( [ ,") || is_among(token.text, ") ]")));
                if gap.kind == Kind::Break && !continues {
                    let is_indented = self == Dialect::Python && depth == 0;
                    let indentation = gap.text.rsplit('\n').next().filter(|_| is_indented);
                    parts.push(Part::Fixed(format!("\n{}", indentation.unwrap_or_default())));
                } else if previous.kind != Kind::Punctuation && token.kind != Kind::Punctuation {
                    parts.push(Part::fixed(" "));
                }
                if gap.kind == Kind::Break && (self != Dialect::Cmake || depth == 0) {
                    line.clear();
                }
            }
            match token.text {
                "(" | "[" => depth += 1,
                ")" | "]" => depth = depth.saturating_sub(1),
                _ => {}
            }
            if token.kind == Kind::Literal {
                parts.push(Part::fixed(if token.is_exact { &token.text[..1] } else { "'" }));
            }
            parts.push(part(&line, token));
            line.push(token);
            previous = Some(token);
        }
        parts
    }
}

impl Token<'_> {
    fn value(&self) -> &str {
        if self.kind == Kind::Literal { &self.text[1..self.text.len() - 1] } else { self.text }
    }
}

/// The length of the string with which `text` begins. A string without an end takes all of `text`.
fn string_length(text: &str, quote: &str) -> usize {
    let mut rest = text.char_indices().skip(quote.len());
    while let Some((at, it)) = rest.next() {
        if it == '\\' {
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
    let mut encodings = encodings.map(|it| it[1..].trim_start().to_lowercase());
    encodings.any(|it| !it.starts_with("utf-8"))
        || comment.starts_with("#[")
        || (comment.starts_with("#!") && !comment.starts_with("#!/usr/bin/env python"))
        || comment.contains("\\u")
        || comment.strip_prefix("/*").is_some_and(|it| it.contains("/*"))
}

/// Decides what a token is, by the earlier tokens of its line.
fn part(line: &[Token<'_>], token: Token<'_>) -> Part {
    let value = token.value();
    if !matches!(token.kind, Kind::Word | Kind::Literal) || line.len() > LINE_MAX {
        return Part::fixed(value);
    }
    let words = Vec::from_iter(line.iter().map(Token::value));
    if words.iter().any(|it| is_among(it, CONDITIONS) || is_test_tool(it)) {
        return Part::fixed(value);
    }
    let key = match words[..] {
        [.., key, "=", ">"] | [.., key, "=" | ":" | "("] | [.., key] => key,
        [] => "",
    };
    let last_word = key.trim_end_matches("_URL").rsplit(['.', '_']).next().unwrap_or(key).to_lowercase();
    let is_literal = token.kind == Kind::Literal;
    let is_gem = words.first().is_some_and(|it| is_among(it.rsplit('.').next().unwrap_or(it), GEM_CALLS));
    if is_literal && !token.is_exact && is_among(&last_word, DESCRIPTIVE) && !key.starts_with(['-', '$']) {
        Part::Free
    } else if is_literal && is_gem && key == "," && is_version(value) {
        Part::Version(value.to_owned())
    } else if is_literal && !is_version(value) {
        Part::dependency(value)
    } else {
        Part::setting(key, value)
    }
}
