//! Reads in-toto attestations: signed statements of build systems about a commit, in DSSE envelopes (in-toto
//! Attestation Framework 1.0).
//!
//! ```text
//!   file ─▶ DsseEnvelope ─▶ whose signatures count? ─▶ Statement ─▶ about this commit?
//! ```
//!
//! Only the digest of an in-toto subject binds an attestation to a commit. Its names and paths are ignored.
//!
//! Agents check a file with this module before they submit it as evidence. Verifiers check the file before they accept
//! it. Each verifier configures the keys and predicate types that it accepts.

mod dsse;

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::json;
pub use dsse::{DsseEnvelope, message_to_sign};

/// Payload type of a statement in JSON.
pub const PAYLOAD_TYPE: &str = "application/vnd.in-toto+json";
/// The `_type` of a statement.
pub const STATEMENT: &str = "https://in-toto.io/Statement/v1";

/// Whether an evidence file is JSON, and so an attestation. Otherwise it is a record of redlatch, whose first byte
/// opens a CBOR map.
pub fn is_json(bytes: &[u8]) -> bool {
    bytes.trim_ascii_start().starts_with(b"{")
}

/// The statement inside an envelope. Unknown members are ignored, as in-toto requires.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Statement {
    #[serde(rename = "_type")]
    kind: String,
    subject: Vec<Subject>,
    /// The type of its predicate, a URI.
    pub predicate_type: String,
    /// The claim about the subjects.
    #[serde(default)]
    pub predicate: Value,
}

#[derive(Debug, Deserialize)]
struct Subject {
    /// Digests in lower-case hex, by algorithm.
    digest: BTreeMap<String, String>,
}

impl DsseEnvelope {
    /// Checks the type of the payload.
    ///
    /// # Errors
    /// A message that names the type, if it is not [`PAYLOAD_TYPE`].
    pub fn check_type(&self) -> Result<(), String> {
        if self.payload_type == PAYLOAD_TYPE {
            return Ok(());
        }
        let found = &self.payload_type;
        Err(format!("its payload is {found}, not {PAYLOAD_TYPE}"))
    }
}

impl Statement {
    /// Reads the payload of an envelope.
    ///
    /// # Errors
    /// A message if the payload is not a statement of this version.
    pub fn read(payload: &[u8]) -> Result<Statement, String> {
        let statement: Statement = json::read(payload)?;
        if statement.kind != STATEMENT {
            return Err(format!("it is {}, not {STATEMENT}", statement.kind));
        }
        Ok(statement)
    }

    /// The commits that its subjects name.
    pub fn commits(&self) -> impl Iterator<Item = &str> {
        let named = self.subject.iter().map(|it| it.digest.get("gitCommit"));
        named.flatten().map(String::as_str)
    }

    /// Whether one of the subjects is the commit with this full id, in lower-case hex.
    ///
    /// # Errors
    /// If one digest of a subject is this commit and another digest is not.
    pub fn is_about(&self, commit: &str) -> Result<bool, String> {
        // The id of a commit is its hash. So a subject may also give the id under the name of the hash algorithm.
        let algorithm = if commit.len() == 64 { "sha256" } else { "sha1" };
        let mut found = false;
        for subject in &self.subject {
            let digests = ["gitCommit", algorithm].map(|it| subject.digest.get(it));
            let (same, other): (Vec<&String>, Vec<&String>) =
                digests.into_iter().flatten().partition(|it| *it == commit);
            if !same.is_empty() && !other.is_empty() {
                return Err("one of its subjects names two commits at once".to_owned());
            }
            found |= !same.is_empty();
        }
        Ok(found)
    }
}
