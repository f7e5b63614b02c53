//! Turns text into the terms of the word index.
//!
//! `readFiles` and `read_files` both give the stems `read` and `file`, and the compound `readfiles`.

use rust_stemmers::{Algorithm, Stemmer};
use rustc_hash::FxHashMap;

/// A longer word is a digest or encoded data.
const WORD_BYTES_MAX: usize = 64;
/// The splitter forgets its words when it has this many.
const KNOWN_WORDS_MAX: usize = 200_000;

/// The words of a text, with their underscores and their letter case.
pub fn identifiers(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !(it.is_alphanumeric() || it == '_'))
        .filter(|it| !it.is_empty() && it.len() <= WORD_BYTES_MAX)
}

/// The terms of a text, in order and with repeats.
pub fn terms(text: &str) -> Vec<String> {
    identifiers(text).flat_map(split).collect()
}

/// Whether a name consists of several words, as `read_file` and `HTTPServer` do.
pub fn is_compound(name: &str) -> bool {
    parts(name).len() > 1
}

/// A name without letter case and underscores.
pub fn fold(name: &str) -> String {
    name.to_lowercase().replace('_', "")
}

/// A word for a shell.
pub fn quoted(word: &str) -> String {
    let is_plain = !word.is_empty() && word.chars().all(|it| it.is_ascii_alphanumeric() || "-_./:@+=,".contains(it));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// Splits at underscores and before capitals: `HTTPServer_v2` has `HTTP`, `Server` and `v2`.
fn parts(name: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    for word in name.split('_').filter(|it| !it.is_empty()) {
        let (mut start, mut previous) = (0, None::<char>);
        for (at, letter) in word.char_indices() {
            if let (Some(previous), true) = (previous, letter.is_uppercase()) {
                let rest = &word[at + letter.len_utf8()..];
                // The `s` of `URLs` begins no word.
                let begins_word = rest != "s" && rest.starts_with(char::is_lowercase);
                if previous.is_lowercase() || begins_word {
                    parts.push(&word[start..at]);
                    start = at;
                }
            }
            previous = Some(letter);
        }
        parts.push(&word[start..]);
    }
    parts
}

/// Chinese and Japanese have no blanks between words.
fn is_unspaced(letter: char) -> bool {
    matches!(letter, '\u{3040}'..='\u{30ff}' | '\u{3400}'..='\u{9fff}')
}

fn split(word: &str) -> Vec<String> {
    if !word.is_ascii() && word.chars().any(is_unspaced) {
        let letters: Vec<char> = word.to_lowercase().chars().collect();
        return letters.windows(2).map(String::from_iter).collect();
    }
    let stemmer = Stemmer::create(Algorithm::English);
    let parts = parts(word);
    let words = parts.iter().filter(|it| it.len() > 1);
    let mut terms: Vec<String> = words.map(|it| stemmer.stem(&it.to_lowercase()).into_owned()).collect();
    if parts.len() > 1 {
        terms.push(stemmer.stem(&fold(word)).into_owned());
    }
    terms
}

/// Counts terms. It remembers how it has split each word, because stemming is slow.
#[derive(Default)]
pub(crate) struct Splitter {
    known: FxHashMap<String, Vec<String>>,
}

impl Splitter {
    /// The terms of `words` with their counts, sorted by term.
    pub(crate) fn count<'a>(&mut self, words: impl Iterator<Item = &'a str>) -> Vec<(&str, u32)> {
        let mut distinct = FxHashMap::<&str, u32>::default();
        words.for_each(|word| *distinct.entry(word).or_default() += 1);
        if self.known.len() > KNOWN_WORDS_MAX {
            self.known.clear();
        }
        for word in distinct.keys() {
            if !self.known.contains_key(*word) {
                self.known.insert((*word).to_owned(), split(word));
            }
        }
        let mut counts = FxHashMap::<&str, u32>::default();
        for (word, count) in distinct {
            for term in self.known.get(word).into_iter().flatten() {
                *counts.entry(term).or_default() += count;
            }
        }
        let mut counts: Vec<_> = counts.into_iter().collect();
        counts.sort_unstable();
        counts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_a_name_has_the_same_terms() {
        for name in ["readFiles", "read_files", "READ_FILE", "ReadFile"] {
            assert_eq!(terms(name), ["read", "file", "readfil"], "{name}");
        }
        assert_eq!(parts("HTTPServer_v2"), ["HTTP", "Server", "v2"]);
        assert!(!is_compound("URLs") && !is_compound("__init__"));
    }

    #[test]
    fn finds_words_in_text_without_blanks() {
        assert!(terms("打开配置文件").contains(&"配置".to_owned()));
    }

    #[test]
    fn counts_the_terms_of_repeated_words() {
        let mut splitter = Splitter::default();
        let counts = splitter.count(identifiers("files, file; a open_file"));
        assert_eq!(counts, [("file", 3), ("open", 1), ("openfil", 1)]);
    }
}
