//! The one rule for build files and CI definitions: apart from comments and layout, only versions may differ.
//!
//! A reader for each syntax turns a file into [`FilePart`]s. What a reader does not understand is a fixed part, so an
//! unknown construct can only make persons decide.

use crate::manifests;
use crate::syntax::is_among;

/// Languages, as settings and images name them.
const LANGUAGES: &str = "python pypy node nodejs node_js deno bun go golang rust toolchain msrv ruby rvm java jdk \
    openjdk php perl dotnet elixir erlang otp swift scala kotlin dart julia ghc lua zig";
/// Keys for the version of a language that are not named like one.
const LANGUAGE_KEYS: &str = "python_requires basepython edition channel sourcecompatibility targetcompatibility \
    jvmtoolchain maven.compiler.source maven.compiler.target maven.compiler.release";
/// What can precede the number of a version.
const PREFIXES: &str = " v py python pypy pypy- graalpy- jruby- truffleruby- ruby- go openjdk";
/// Versions of a language that have no number.
const CHANNELS: &str = "stable oldstable beta nightly latest current head tip lts/* pypy jruby truffleruby";
/// Test tools of the ecosystems that only these rules read.
const TEST_TOOLS: &str = "junit testng surefire failsafe spock kotest rspec minitest cucumber gtest googletest catch2 \
    doctest phpunit xunit nunit mstest";
/// The numbers of a version that a build file sets one by one.
const COMPONENTS: &str = "major minor patch micro tweak";
/// Most entries of a list of versions that is compared.
const ENTRIES_MAX: usize = 64;

/// A piece of a file, with the way in which it may change.
#[derive(PartialEq, Eq)]
pub(crate) enum FilePart {
    /// Text that must stay.
    Fixed(String),
    /// A value that may change freely, such as a description.
    Free,
    /// Text in which only numbers may change, and only upwards.
    Version(String),
    /// A package, and its version, which may rise.
    Dependency { name: String, version: String },
    /// The project's own version. It may also get or lose a suffix such as `-rc.1`.
    OwnVersion(String),
    /// A list of a language's versions. They may rise, and the list may have one more or one less.
    Languages(Vec<String>),
    /// An action's commit, and the version that a comment gives it. The commit may change if that version rises.
    Pin { name: String, commit: String, version: String },
}

impl FilePart {
    pub(crate) fn fixed(text: &str) -> FilePart {
        FilePart::Fixed(text.to_owned())
    }

    /// The part for a value that a build file gives to `key`.
    pub(crate) fn setting(key: &str, value: &str) -> FilePart {
        let key = key.to_lowercase();
        let words = Vec::from_iter(key.split(|it: char| !it.is_ascii_alphanumeric()).filter(|it| !it.is_empty()));
        let has_version = words.iter().any(|it| it.ends_with("version"));
        let is_component = words.iter().any(|it| is_among(it, COMPONENTS)) && (has_version || words.len() == 1);
        let names_version = words.last().is_some_and(|it| it.ends_with("version"))
            || is_among(&key, LANGUAGE_KEYS)
            || is_among(&key, LANGUAGES);
        // `-DA_VERSION=1` is a flag, and `$VERSION = 1` is a comparison.
        if key.starts_with('-') || key.contains('$') || is_test_tool(&key) || !is_version(value) {
            FilePart::fixed(value)
        } else if is_component && value.bytes().all(|it| it.is_ascii_digit()) {
            // The lower components begin again at 0 when a higher one rises.
            FilePart::Free
        } else if is_among(&key, "version __version__ s.version spec.version gem.version current_version") {
            FilePart::OwnVersion(value.to_owned())
        } else if names_version {
            FilePart::Version(value.to_owned())
        } else {
            FilePart::fixed(value)
        }
    }

    /// The part for a text that may name a package with its version, as `six>=1.1` and `org.a:b:1.2` do.
    pub(crate) fn dependency(text: &str) -> FilePart {
        let at = text.find(['<', '>', '=', '~']).filter(|at| !text[*at..].starts_with('=') || text.contains("=="));
        let at = at.or_else(|| text.rfind(':').filter(|_| text.matches(':').count() == 2).map(|it| it + 1));
        let (name, version) = text.split_at(at.unwrap_or(0));
        let is_name = name.starts_with(|it: char| it.is_ascii_alphabetic())
            && name.trim_end().chars().all(|letter| letter.is_ascii_alphanumeric() || "._-:[],".contains(letter));
        if is_name && is_version(version) && !is_test_tool(name) {
            FilePart::Dependency { name: name.to_owned(), version: version.to_owned() }
        } else {
            FilePart::fixed(text)
        }
    }

    /// Whether a file may have `new` in the place of this part.
    pub(crate) fn allows(&self, new: &FilePart) -> bool {
        match (self, new) {
            _ if self == new => true,
            (FilePart::Version(old), FilePart::Version(new)) => is_raised(old, new),
            (FilePart::Dependency { name, version: old }, FilePart::Dependency { name: new_name, version: new }) => {
                name == new_name && is_raised(old, new)
            }
            (FilePart::OwnVersion(old), FilePart::OwnVersion(new)) => {
                let is_plain = |version: &str| {
                    version.chars().all(|letter| letter.is_ascii_alphanumeric() || ".-+".contains(letter))
                };
                is_raised(old, new)
                    || (is_plain(old)
                        && is_plain(new)
                        && is_raised(manifests::without_suffix(old), manifests::without_suffix(new)))
            }
            (FilePart::Languages(old), FilePart::Languages(new)) => are_raised(old, new),
            (
                FilePart::Pin { name, commit, version: old },
                FilePart::Pin { name: new_name, commit: new_commit, version: new },
            ) => name == new_name && (commit == new_commit || (is_raised(old, new) && !is_raised(new, old))),
            _ => false,
        }
    }
}

/// Whether two files differ only as their parts allow. `false` if a reader has not understood one of them.
pub(crate) fn only_versions_differ(old: Option<Vec<FilePart>>, new: Option<Vec<FilePart>>) -> bool {
    let (Some(old), Some(new)) = (old, new) else { return false };
    old.len() == new.len() && old.iter().zip(&new).all(|(old, new)| old.allows(new))
}

/// Whether only `\n` ends the lines of a text. After any other line break, a comment could hide code.
pub(crate) fn has_plain_lines(text: &str) -> bool {
    !text.contains(|letter: char| {
        (letter.is_control() && !"\n\t".contains(letter)) || "\u{2028}\u{2029}".contains(letter)
    })
}

pub(crate) fn is_test_tool(name: &str) -> bool {
    let mut words = name.split(|it: char| !it.is_ascii_alphanumeric());
    manifests::is_test_tool(name) || words.any(|word| is_among(&word.to_lowercase(), TEST_TOOLS))
}

/// Whether a key is like `python`, `node-version`, `GO_VERSION` or tox's `envlist`.
pub(crate) fn is_language(key: &str) -> bool {
    let key = key.to_lowercase();
    let name = key.strip_suffix("versions").or(key.strip_suffix("version")).unwrap_or(&key);
    is_among(name.trim_end_matches(['-', '_']), LANGUAGES) || is_among(&key, "envlist env_list target-version")
}

/// Whether a text is like `1.2`, `v3`, `py310`, `20.x` or `>= 1.2, < 2`.
pub(crate) fn is_version(text: &str) -> bool {
    let is_one = |text: &str| {
        let text = text.trim_matches(|it: char| "^~=<>! ".contains(it));
        let has_prefix = text.find(|it: char| it.is_ascii_digit()).is_some_and(|at| is_among(&text[..at], PREFIXES));
        has_prefix && text.chars().all(|letter| letter.is_ascii_alphanumeric() || ".-+*".contains(letter))
    };
    text.split(',').all(is_one)
}

/// Whether the texts are equal except for their dotted numbers, and no number of `new` is lower.
pub(crate) fn is_raised(old: &str, new: &str) -> bool {
    let (Some(old), Some(new)) = (split_numbers(old), split_numbers(new)) else { return false };
    old.pieces == new.pieces && old.numbers.iter().zip(&new.numbers).all(|(old, new)| old <= new)
}

/// A text, split at its dotted numbers.
struct NumberedText<'a> {
    /// What lies around the numbers.
    pieces: Vec<&'a str>,
    numbers: Vec<Vec<u32>>,
}

/// `None` if a number is too large.
fn split_numbers(mut text: &str) -> Option<NumberedText<'_>> {
    let mut pieces = Vec::new();
    let mut numbers = Vec::new();
    while let Some(start) = text.find(|it: char| it.is_ascii_digit()) {
        let rest = &text[start..];
        let dotted = rest.split(|letter: char| !letter.is_ascii_digit() && letter != '.').next()?;
        let dotted = dotted.split("..").next()?.trim_end_matches('.');
        let number: Result<Vec<u32>, _> = dotted.split('.').map(str::parse).collect();
        numbers.push(number.ok()?);
        pieces.push(&text[..start]);
        text = &rest[dotted.len()..];
    }
    pieces.push(text);
    Some(NumberedText { pieces, numbers })
}

/// Whether each entry is the same or raised, apart from one version that only the longer list has.
fn are_raised(old: &[String], new: &[String]) -> bool {
    // An entry can also map one name of a version to another, as in `3.12: py312`.
    let is_plain = |entry: &str| entry.split(": ").all(|name| is_version(name) || is_among(name, CHANNELS));
    let is_kept = |(old, new): (&String, &String)| old == new || (is_plain(old) && is_raised(old, new));
    let all_kept = |old: &[String], new: &[String]| old.iter().zip(new).all(is_kept);
    if new.is_empty() || old.is_empty() || new.len() > ENTRIES_MAX || old.len().abs_diff(new.len()) > 1 {
        return false;
    }
    if old.len() == new.len() {
        return all_kept(old, new);
    }
    let longer = if old.len() > new.len() { old } else { new };
    (0..longer.len()).filter(|at| is_plain(&longer[*at])).any(|at| {
        let rest = [&longer[..at], &longer[at + 1..]].concat();
        if old.len() > new.len() { all_kept(&rest, new) } else { all_kept(old, &rest) }
    })
}
