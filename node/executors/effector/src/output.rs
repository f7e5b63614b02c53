//! Collects the output of a call's program, and masks the credentials in it. Of a long output, only the start and the
//! end are kept. This file does no I/O.

use std::collections::VecDeque;
use std::ops::Range;

use redlatch_client::secret::{MASK, spellings};
use zeroize::Zeroizing;

/// How much of the beginning of an output is kept, and of its end.
const START_BYTES: usize = 768 << 10;
const END_BYTES: usize = 256 << 10;

/// The output of one program. Its memory is bounded, however much the program writes.
pub(crate) struct MaskedOutput {
    /// The byte strings to mask: each credential as it is, each of its lines, and its usual encodings.
    forms: Vec<Zeroizing<Vec<u8>>>,
    /// How many extra bytes are kept on each side of an omitted middle. They are not shown, but let `masked` find a
    /// credential that lies partly in the omitted part.
    margin: usize,
    start: Vec<u8>,
    end: VecDeque<u8>,
    total: u64,
}

impl MaskedOutput {
    pub(crate) fn new<'a>(secrets: impl Iterator<Item = &'a str>) -> MaskedOutput {
        let forms = spellings(secrets);
        MaskedOutput {
            margin: forms.iter().map(|it| it.len()).max().unwrap_or(0),
            forms,
            start: Vec::new(),
            end: VecDeque::new(),
            total: 0,
        }
    }

    pub(crate) fn push(&mut self, bytes: &[u8]) {
        let (start, rest) = bytes.split_at(bytes.len().min(START_BYTES + self.margin - self.start.len()));
        self.start.extend(start);
        self.end.extend(rest);
        self.end.drain(..self.end.len().saturating_sub(END_BYTES + self.margin));
        self.total += bytes.len() as u64;
    }

    /// Whether a part is left out.
    pub(crate) fn is_cut(&self) -> bool {
        self.total > (self.start.len() + self.end.len()) as u64
    }

    /// The masked text.
    pub(crate) fn text(&self) -> String {
        let end = Vec::from(self.end.clone());
        if !self.is_cut() {
            let all = [&self.start[..], &end].concat();
            return self.masked(&all, 0..all.len());
        }
        let left_out = self.total - (START_BYTES + END_BYTES) as u64;
        let start = self.masked(&self.start, 0..START_BYTES);
        let end = self.masked(&end, self.margin..end.len());
        format!("{start}\n[{left_out} bytes are left out]\n{end}")
    }

    /// Returns the range `shown` of `bytes`, with each run of credential bytes replaced by one mask. This also masks a
    /// credential that begins before the range, or ends after it.
    fn masked(&self, bytes: &[u8], shown: Range<usize>) -> String {
        let mut text = Vec::new();
        let mut hidden_until = 0;
        let mut is_masking = false;
        for (at, byte) in bytes[..shown.end].iter().enumerate() {
            let found = self.forms.iter().filter(|form| form[0] == *byte && bytes[at..].starts_with(form));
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
        let mut output = MaskedOutput::new([SECRET].into_iter());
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
            let filler = [START_BYTES - across, 3 << 20, END_BYTES - across].map(|it| vec![b'.'; it]);
            let text = text_of(&[&filler[0], SECRET.as_bytes(), &filler[1], SECRET.as_bytes(), &filler[2]]);
            let rest = text.replace('.', "");
            assert!(rest.starts_with("[masked]\n[") && rest.ends_with("left out]\n[masked]"), "{rest}");
            assert!(text.len() < START_BYTES + END_BYTES + 100);
        }
    }
}
