//! C2SP signed notes (c2sp.org/signed-note, c2sp.org/tlog-cosignature).
//!
//! A note is a text, a blank line and signature lines. A signed tree head is a note whose text is a checkpoint.
//!
//! This module supports two algorithms: `0x01` is a log's Ed25519 signature over the text, and `0x04` is a cosignature
//! with a time (`cosignature/v1`). Signature lines of other algorithms or unknown keys are kept and ignored.
//!
//! This module does not know which keys are trusted: [`crate::policy`] does. It accepts a note only
//! if the note is spelled exactly as this module writes it.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use thiserror::Error;

use crate::sign::{NO_SIGNATURE, SigningKey};

mod key;

pub use key::{
    Algorithm, COSIGNATURE_TIME_S_MAX, KEY_NAME_BYTES_MAX, KeyError, KeyId, KeyName, SignatureError, SignatureMeaning,
    VerifierKey,
};

use key::{KEY_ID_BYTES, cosigned_message};

/// Longest note that is accepted, in bytes.
pub const NOTE_BYTES_MAX: usize = 256 * 1024;
/// Most signature lines in a note. A policy has at most 32 logs and 32 witnesses.
pub const NOTE_SIGNATURES_MAX: usize = 64;

const LINE_START: &str = "\u{2014} ";

/// The text is not a signed note exactly as this module writes it.
#[derive(Clone, Debug, Eq, Error, PartialEq)]
pub enum NoteError {
    /// Longer than [`NOTE_BYTES_MAX`].
    #[error("the note has more than {NOTE_BYTES_MAX} bytes")]
    TooLong,
    /// A control character other than a newline, for example a carriage return.
    #[error("the note contains a control character")]
    ControlCharacter,
    /// The blank line, the text or the last newline is missing. The note may be truncated.
    #[error("the note is not text, a blank line and signature lines that end in a newline")]
    NotWhole,
    /// A line after the blank line is not a signature line.
    #[error("signature line {line} is malformed")]
    MalformedSignature {
        /// Number of the signature line, starting at 1.
        line: usize,
    },
    /// More than [`NOTE_SIGNATURES_MAX`] lines.
    #[error("the note has more than {NOTE_SIGNATURES_MAX} signatures")]
    TooManySignatures,
}

/// One line `— name base64(key id || signature)`.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct SignatureLine {
    /// Name of the key.
    pub name: KeyName,
    /// Id of the key.
    pub key_id: KeyId,
    /// The bytes after the key id. The algorithm defines their meaning. Never empty.
    pub signature: Vec<u8>,
}

impl SignatureLine {
    /// Signs `text` as the log (algorithm `0x01`).
    pub fn by_log(name: KeyName, key: &SigningKey, text: &str) -> SignatureLine {
        let key_id = KeyId::of(&name, Algorithm::Ed25519, &key.public_key());
        let signature = key.sign(text.as_bytes()).0.to_vec();
        SignatureLine { name, key_id, signature }
    }

    /// Cosigns `text` (algorithm `0x04`). `time_s` is when the cosigner saw it, in seconds since
    /// 1970.
    ///
    /// # Errors
    /// [`SignatureError::BadTime`] if the time is 0 or out of range.
    pub fn by_cosigner(
        name: KeyName,
        key: &SigningKey,
        text: &str,
        time_s: u64,
    ) -> Result<SignatureLine, SignatureError> {
        let key_id = KeyId::of(&name, Algorithm::Cosignature, &key.public_key());
        let message = cosigned_message(text, time_s)?;
        let mut signature = time_s.to_be_bytes().to_vec();
        signature.extend_from_slice(&key.sign(message.as_bytes()).0);
        Ok(SignatureLine { name, key_id, signature })
    }

    /// Whether the line has only a placeholder for its signature, because an external key, such as a hardware token,
    /// failed to sign. Such a line never verifies.
    pub fn lacks_signature(&self) -> bool {
        self.signature.ends_with(&NO_SIGNATURE.0)
    }

    fn parse(line: &str) -> Option<SignatureLine> {
        let (name, encoded) = line.strip_prefix(LINE_START)?.split_once(' ')?;
        let name = KeyName::new(name).ok()?;
        let bytes = decode_base64(encoded)?;
        let (key_id, signature) = bytes.split_first_chunk::<KEY_ID_BYTES>()?;
        if signature.is_empty() {
            return None;
        }
        Some(SignatureLine { name, key_id: KeyId(*key_id), signature: signature.to_vec() })
    }
}

/// Writes the line without its newline.
impl fmt::Display for SignatureLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut bytes = self.key_id.0.to_vec();
        bytes.extend_from_slice(&self.signature);
        write!(f, "{LINE_START}{} {}", self.name, encode_base64(&bytes))
    }
}

impl FromStr for SignatureLine {
    type Err = NoteError;

    fn from_str(line: &str) -> Result<SignatureLine, NoteError> {
        if line.len() > NOTE_BYTES_MAX {
            return Err(NoteError::TooLong);
        }
        SignatureLine::parse(line).ok_or(NoteError::MalformedSignature { line: 1 })
    }
}

/// A text with at least one signature line. Its signatures are not verified.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Note {
    text: String,
    signatures: Vec<SignatureLine>,
}

impl Note {
    /// Creates a note with one signature line. The text must end in a newline.
    ///
    /// # Errors
    /// [`NoteError`] if the text is not allowed in a note.
    pub fn new(text: String, signature: SignatureLine) -> Result<Note, NoteError> {
        check_characters(&text)?;
        if !text.ends_with('\n') {
            return Err(NoteError::NotWhole);
        }
        let mut note = Note { text, signatures: Vec::new() };
        note.add(signature)?;
        Ok(note)
    }

    /// Adds a signature line at the end. A line that the note already has is not added again.
    pub fn add(&mut self, signature: SignatureLine) -> Result<(), NoteError> {
        if self.signatures.contains(&signature) {
            return Ok(());
        }
        if self.signatures.len() == NOTE_SIGNATURES_MAX {
            return Err(NoteError::TooManySignatures);
        }
        let bytes = self.to_string().len() + signature.to_string().len() + 1;
        if bytes > NOTE_BYTES_MAX {
            return Err(NoteError::TooLong);
        }
        self.signatures.push(signature);
        Ok(())
    }

    /// Reads a note.
    ///
    /// # Errors
    /// [`NoteError`] if the text is not exactly what [`Note`]'s `Display` writes.
    pub fn parse(note: &str) -> Result<Note, NoteError> {
        check_characters(note)?;
        // The text ends at the last blank line, and keeps its own newline.
        let blank = note.rfind("\n\n").ok_or(NoteError::NotWhole)?;
        let text = note.get(..=blank).ok_or(NoteError::NotWhole)?;
        let lines = note.get(blank + 2..).and_then(|it| it.strip_suffix('\n')).ok_or(NoteError::NotWhole)?;
        let mut signatures = Vec::new();
        for (index, line) in lines.split('\n').enumerate() {
            if index == NOTE_SIGNATURES_MAX {
                return Err(NoteError::TooManySignatures);
            }
            let malformed = NoteError::MalformedSignature { line: index + 1 };
            signatures.push(SignatureLine::parse(line).ok_or(malformed)?);
        }
        Ok(Note { text: text.to_owned(), signatures })
    }

    /// The signed text, including its last newline.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The signature lines, in order.
    pub fn signatures(&self) -> &[SignatureLine] {
        &self.signatures
    }
}

fn check_characters(text: &str) -> Result<(), NoteError> {
    if text.len() > NOTE_BYTES_MAX {
        return Err(NoteError::TooLong);
    }
    if text.bytes().any(|byte| byte < b' ' && byte != b'\n') {
        return Err(NoteError::ControlCharacter);
    }
    Ok(())
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.text)?;
        self.signatures.iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}

/// Standard base64 with padding (RFC 4648 §4).
pub(crate) fn encode_base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Accepts only the canonical spelling: with padding, without unused bits and without other
/// characters.
pub(crate) fn decode_base64(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

/// Accepts a decimal number only in its canonical spelling: ASCII digits, no sign, no leading zero.
pub(crate) fn decode_decimal(text: &str) -> Option<u64> {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    let leading_zero = text.len() > 1 && text.starts_with('0');
    if digits && !leading_zero { text.parse().ok() } else { None }
}

#[cfg(test)]
mod tests;
