//! Turns text into *terms*, the normalized words that the word index stores. Ingests and queries both use this module,
//! so that a question's terms match those of the files.
//!
//! `readFiles` and `read_files` both give the stems `read` and `file`, and the stem of the compound `readfiles`.
//! In text without spaces, such as Chinese, each pair of neighbouring letters is a term, so no dictionary is needed.

use rust_stemmers::{Algorithm, Stemmer};
use rustc_hash::FxHashMap;

/// Longer words are left out, because they are usually digests or encoded data.
const WORD_BYTES_MAX: usize = 64;
/// A `Splitter` clears its cache when it holds more words than this.
const CACHED_WORDS_MAX: usize = 200_000;

/// The words of a text, with their underscores and their letter case.
pub fn identifiers(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !(letter.is_alphanumeric() || letter == '_' || is_thai_mark(letter)))
        .flat_map(pieces)
        .filter(|it| it.len() <= WORD_BYTES_MAX)
}

/// Cuts a long sentence without spaces into pieces of at most `WORD_BYTES_MAX` bytes, so that it is not dropped as one
/// long word. The pieces overlap by one letter, so that no pair of letters is lost. A short word stays in one piece.
fn pieces(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let piece = match rest.len() {
            0 => return None,
            1..=WORD_BYTES_MAX => return Some(std::mem::take(&mut rest)),
            _ if rest.starts_with(is_unspaced) => runs(&rest[..rest.floor_char_boundary(WORD_BYTES_MAX)]).next()?,
            _ => runs(rest).next()?,
        };
        let is_followed_by_unspaced = rest[piece.len()..].starts_with(is_unspaced);
        let consumed = if is_followed_by_unspaced { piece.strip_suffix(is_unspaced).unwrap_or(piece) } else { piece };
        rest = &rest[consumed.len()..];
        Some(piece)
    })
}

/// Splits a word wherever text without spaces begins or ends, as around an English name in a Chinese sentence.
pub(crate) fn runs(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let starts_unspaced = is_unspaced(rest.chars().next()?);
        let (run, after) = rest.split_at(rest.find(|it| is_unspaced(it) != starts_unspaced).unwrap_or(rest.len()));
        rest = after;
        Some(run)
    })
}

/// The terms of a text, in order and with repeats.
pub fn terms(text: &str) -> Vec<String> {
    identifiers(text).flat_map(split).collect()
}

/// Whether a name consists of several words, as `read_file` and `HTTPServer` do.
pub fn is_compound(name: &str) -> bool {
    parts(name).len() > 1
}

/// The name in lower case and without underscores, so that `readFile` and `read_file` become equal.
pub fn fold(name: &str) -> String {
    name.to_lowercase().replace('_', "")
}

/// Quotes a word for a shell, unless it has only harmless characters.
pub fn quoted(word: &str) -> String {
    let is_plain =
        !word.is_empty() && word.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_./:@+=,".contains(letter));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}

/// Splits at underscores and before capitals: `HTTPServer_v2` has `HTTP`, `Server` and `v2`.
fn parts(name: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    for word in name.split('_').filter(|it| !it.is_empty()) {
        let mut start = 0;
        let mut previous = None::<char>;
        for (at, letter) in word.char_indices() {
            if let Some(previous) = previous
                && letter.is_uppercase()
            {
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

/// Whether a letter is Chinese, Japanese, Thai or Korean. The first three are written without spaces between words, and
/// Korean has no space before its particles.
pub(crate) fn is_unspaced(letter: char) -> bool {
    let is_han = matches!(letter, '\u{3005}'..='\u{3007}' | '\u{3400}'..='\u{9fff}' | '\u{20000}'..='\u{3ffff}');
    let is_kana = matches!(letter, '\u{3040}'..='\u{30ff}' | '\u{ff66}'..='\u{ff9f}');
    is_han || is_kana || matches!(letter, '\u{e01}'..='\u{e4e}' | '\u{ac00}'..='\u{d7a3}')
}

/// Whether a character is one of the Thai marks that occur inside words, although Unicode does not count them as
/// letters.
fn is_thai_mark(letter: char) -> bool {
    matches!(letter, '\u{e47}'..='\u{e4e}')
}

fn split(word: &str) -> Vec<String> {
    runs(word).flat_map(|run| if run.starts_with(is_unspaced) { pairs(run) } else { stems(run) }).collect()
}

/// Each pair of neighbouring letters. If there is only one letter, that letter is the term.
fn pairs(run: &str) -> Vec<String> {
    let letters: Vec<char> = run.chars().collect();
    letters.windows(letters.len().clamp(1, 2)).map(String::from_iter).collect()
}

/// The stem of each part of a word, except for parts of one byte. A compound also gets a last term for the whole word.
fn stems(word: &str) -> Vec<String> {
    let stemmer = Stemmer::create(Algorithm::English);
    let parts = parts(word);
    let words = parts.iter().filter(|it| it.len() > 1);
    let mut terms: Vec<String> = words.map(|word| stemmer.stem(&word.to_lowercase()).into_owned()).collect();
    if parts.len() > 1 {
        terms.push(stemmer.stem(&fold(word)).into_owned());
    }
    terms
}

/// Counts terms. It remembers how it has split each word, because stemming is slow.
#[derive(Default)]
pub(crate) struct Splitter {
    terms_by_word: FxHashMap<String, Vec<String>>,
}

impl Splitter {
    /// The terms of `words` with their counts, sorted by term.
    pub(crate) fn count<'a>(&mut self, words: impl Iterator<Item = &'a str>) -> Vec<(&str, u32)> {
        let mut distinct = FxHashMap::<&str, u32>::default();
        words.for_each(|word| *distinct.entry(word).or_default() += 1);
        if self.terms_by_word.len() > CACHED_WORDS_MAX {
            self.terms_by_word.clear();
        }
        for word in distinct.keys() {
            if !self.terms_by_word.contains_key(*word) {
                self.terms_by_word.insert((*word).to_owned(), split(word));
            }
        }
        let mut counts = FxHashMap::<&str, u32>::default();
        for (word, count) in distinct {
            for term in self.terms_by_word.get(word).into_iter().flatten() {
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
        assert_eq!(terms("先调用readFiles吧"), ["先调", "调用", "read", "file", "readfil", "吧"]);
        assert_eq!(terms("파일을 ไฟล์"), ["파일", "일을", "ไฟ", "ฟล", "ล์"]);
    }

    #[test]
    fn a_long_sentence_keeps_every_pair_once_and_no_digest() {
        let text = "连接中断以后客户端会自动重新上传𠮷接続が切れた場合は自動的に再試行します".repeat(2);
        for (start, _) in text.char_indices() {
            let sentence = &text[start..];
            assert_eq!(terms(sentence), pairs(sentence));
            let mixed = format!("{}{sentence}file{sentence}", "a".repeat(WORD_BYTES_MAX + 1));
            assert_eq!(terms(&mixed), [pairs(sentence), terms("file"), pairs(sentence)].concat());
        }
    }

    #[test]
    fn counts_the_terms_of_repeated_words() {
        let mut splitter = Splitter::default();
        let counts = splitter.count(identifiers("files, file; a open_file"));
        assert_eq!(counts, [("file", 3), ("open", 1), ("openfil", 1)]);
    }
}
