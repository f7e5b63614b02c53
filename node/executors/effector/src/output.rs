//! Collects the output of a call's program, limits its size, and masks the credentials in it. This file does no I/O.
//!
//! Of a long output, only the beginning (the *head*) and the end (the *tail*) are kept. The middle is *cut* out.

use std::collections::VecDeque;
use std::ops::Range;

use redlatch_client::secret::{MASK, forms};
use zeroize::Zeroizing;

/// How much of the beginning of an output is kept, and of its end.
const HEAD_BYTES: usize = 768 << 10;
const TAIL_BYTES: usize = 256 << 10;

/// The output of one program. Its memory is bounded, however much the program writes.
pub(crate) struct Output {
    /// The byte strings to mask: each credential as it is, each of its lines, and its usual encodings.
    forms: Vec<Zeroizing<Vec<u8>>>,
    /// How many extra bytes are kept after the head and before the tail. They are not shown if the output is cut. They
    /// let `masked` find a credential that lies partly in the cut part.
    margin: usize,
    head: Vec<u8>,
    tail: VecDeque<u8>,
    total: u64,
}

impl Output {
    pub(crate) fn new<'a>(secrets: impl Iterator<Item = &'a str>) -> Output {
        let forms = forms(secrets);
        Output {
            margin: forms.iter().map(|it| it.len()).max().unwrap_or(0),
            forms,
            head: Vec::new(),
            tail: VecDeque::new(),
            total: 0,
        }
    }

    pub(crate) fn push(&mut self, bytes: &[u8]) {
        let (head, rest) = bytes.split_at(bytes.len().min(HEAD_BYTES + self.margin - self.head.len()));
        self.head.extend(head);
        self.tail.extend(rest);
        self.tail.drain(..self.tail.len().saturating_sub(TAIL_BYTES + self.margin));
        self.total += bytes.len() as u64;
    }

    /// Whether a part is left out.
    pub(crate) fn is_cut(&self) -> bool {
        self.total > (self.head.len() + self.tail.len()) as u64
    }

    /// The masked text.
    pub(crate) fn text(&self) -> String {
        let tail = Vec::from(self.tail.clone());
        if !self.is_cut() {
            let all = [&self.head[..], &tail].concat();
            return self.masked(&all, 0..all.len());
        }
        let left_out = self.total - (HEAD_BYTES + TAIL_BYTES) as u64;
        let head = self.masked(&self.head, 0..HEAD_BYTES);
        let tail = self.masked(&tail, self.margin..tail.len());
        format!("{head}\n[{left_out} bytes are left out]\n{tail}")
    }

    /// Returns the range `shown` of `bytes`, with each run of credential bytes replaced by one mask. This also masks a
    /// credential that begins before the range, or ends after it.
    fn masked(&self, bytes: &[u8], shown: Range<usize>) -> String {
        let mut text = Vec::new();
        let mut hidden_until = 0;
        let mut is_masking = false;
        for (at, byte) in bytes[..shown.end].iter().enumerate() {
            let found = self.forms.iter().filter(|it| it[0] == *byte && bytes[at..].starts_with(it));
            hidden_until = found.map(|it| at + it.len()).fold(hidden_until, usize::max);
            if at < shown.start {
                continue;
            }
            let is_hidden = at < hidden_until;
            if !is_hidden {
                text.push(*byte);
            } else if !is_masking {
                text.extend(MASK);
            }
            is_masking = is_hidden;
        }
        String::from_utf8_lossy(&text).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine as _;
    use base64::prelude::BASE64_STANDARD;

    use super::*;

    const SECRET: &str = "ZQ/ZQ\"ZQ+ZQZQ-ZQ";

    fn text_of(parts: &[&[u8]]) -> String {
        let mut output = Output::new([SECRET].into_iter());
        parts.iter().for_each(|it| output.push(it));
        output.text()
    }

    #[test]
    fn masks_a_credential_in_its_usual_encodings_and_across_writes() {
        assert_eq!(text_of(&[b"a ZQ/ZQ\"", b"ZQ+ZQZQ-ZQ b"]), "a [masked] b");
        assert_eq!(text_of(&[br#"ZQ/ZQ\"ZQ+ZQZQ-ZQ ZQ%2FZQ%22ZQ%2BZQZQ-ZQ"#]), "[masked] [masked]");
        for user in ["a:", "ab:", "abc:"] {
            let header = BASE64_STANDARD.encode(format!("{user}{SECRET}"));
            assert!(text_of(&[header.as_bytes()]).contains("[masked]"), "{user}");
        }
    }

    #[test]
    fn keeps_both_ends_of_an_endless_output_and_no_part_of_a_credential_at_a_cut() {
        for across in [1, 7, SECRET.len() - 1] {
            let filler = [HEAD_BYTES - across, 3 << 20, TAIL_BYTES - across].map(|it| vec![b'.'; it]);
            let text = text_of(&[&filler[0], SECRET.as_bytes(), &filler[1], SECRET.as_bytes(), &filler[2]]);
            let rest = text.replace('.', "");
            assert!(rest.starts_with("[masked]\n[") && rest.ends_with("left out]\n[masked]"), "{rest}");
            assert!(text.len() < HEAD_BYTES + TAIL_BYTES + 100);
        }
    }
}
