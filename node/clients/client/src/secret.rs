//! Masks credentials in the output of a program, also if the program prints them encoded or line by line. Runners and
//! effectors use it. It does no I/O.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::prelude::{BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD};
use zeroize::Zeroizing;

/// What is shown in place of a credential.
pub const MASK: &[u8] = b"[masked]";
/// A spelling with fewer bytes than this, such as a short line of a credential, is not masked.
const PART_BYTES_MIN: usize = 8;

/// Each credential, in each spelling that is masked.
pub fn spellings<'a>(secrets: impl Iterator<Item = &'a str>) -> Vec<Zeroizing<Vec<u8>>> {
    let spellings: BTreeSet<String> = secrets.flat_map(spellings_of).filter(|it| it.len() >= PART_BYTES_MIN).collect();
    spellings.into_iter().map(|it| Zeroizing::new(it.into_bytes())).collect()
}

/// A credential as it is, each of its lines, and its usual encodings.
fn spellings_of(secret: &str) -> Vec<String> {
    let json = serde_json::Value::from(secret).to_string();
    let percent_encode = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    let mut spellings = vec![
        secret.to_owned(),
        json[1..json.len() - 1].to_owned(),
        secret.bytes().map(percent_encode).collect(),
        hex::encode(secret),
    ];
    spellings.extend(secret.lines().map(|it| it.trim().to_owned()));
    // Base64 encodes groups of three bytes. In a longer text, such as `user:password`, the credential can begin at any
    // offset within a group. So encode its whole groups for each of the three offsets.
    for rest in (0..3).filter_map(|it| secret.as_bytes().get(it..)) {
        let whole_groups = &rest[..rest.len() / 3 * 3];
        spellings.extend([BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD].map(|it| it.encode(whole_groups)));
    }
    spellings
}

/// Masks an output that is shown while it arrives.
#[derive(Clone, Default)]
pub struct Masker {
    spellings: Vec<Zeroizing<Vec<u8>>>,
    /// The end of the output so far. It is held back because it may be the beginning of a credential.
    pending: Vec<u8>,
}

impl Masker {
    /// A masker for these credentials.
    pub fn new<'a>(secrets: impl Iterator<Item = &'a str>) -> Masker {
        Masker { spellings: spellings(secrets), pending: Vec::new() }
    }

    /// The same masker, for these credentials too.
    #[must_use]
    pub fn with<'a>(mut self, secrets: impl Iterator<Item = &'a str>) -> Masker {
        self.spellings.extend(spellings(secrets));
        self
    }

    /// Takes the next bytes of the output, and returns the masked bytes that can be shown now. If `is_last` is set, the
    /// output ends here, and nothing is held back.
    pub fn push(&mut self, bytes: &[u8], is_last: bool) -> Vec<u8> {
        if self.spellings.is_empty() {
            return bytes.to_vec();
        }
        let all = [&self.pending[..], bytes].concat();
        let mut rest = &all[..];
        let mut shown = Vec::new();
        while let Some(byte) = rest.first() {
            let spellings = self.spellings.iter().filter(|it| it[0] == *byte);
            if !is_last && spellings.clone().any(|it| it.starts_with(rest)) {
                break;
            }
            let longest_match = spellings.filter(|it| rest.starts_with(it)).map(|it| it.len()).max();
            if let Some(length) = longest_match {
                shown.extend_from_slice(MASK);
                rest = &rest[length..];
            } else {
                shown.push(*byte);
                rest = &rest[1..];
            }
        }
        self.pending = rest.to_vec();
        shown
    }

    /// Masks a complete text.
    pub fn masked(&self, bytes: &[u8]) -> Vec<u8> {
        let is_last = true;
        self.clone().push(bytes, is_last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn masks_a_credential_wherever_the_output_is_split() {
        let text = b"key sk-0123456789, not sk-0";
        for at in 0..text.len() {
            let mut masker = Masker::new(["sk-0123456789"].into_iter());
            let shown = [masker.push(&text[..at], false), masker.push(&text[at..], true)];
            assert_eq!(shown.concat(), b"key [masked], not sk-0");
        }
    }
}
