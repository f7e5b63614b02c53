//! Checks the signed files that the caller passes with `--evidence`, before anything is sent:
//!
//! ```text
//!   file ─▶ gate receipt: signed by an enrolled runner? passed? for this commit?
//!        ─▶ in-toto attestation in a DSSE envelope: signed? for this commit?
//! ```
//!
//! Each verifier checks every file again, with the keys in its own configuration. The check here only finds an unsigned
//! or mismatched file early.

use std::path::{Path, PathBuf};

use redlatch_base::exit::ExitCode;
use redlatch_base::file;
use redlatch_gate::push::{EVIDENCE_BYTES_MAX, enrolled};
use redlatch_link::attestation::{self, Statement};
use redlatch_types::records::{ActorKind, ClientIdentity, GateReceipt, LandPayload};
use redlatch_types::{Canonical, Digest, Envelope, OrganismId};

use crate::failure::Failure;

/// Hint for a file that is neither kind of evidence.
const EVIDENCE_HINT: &str =
    "pass a gate receipt from redlatch gate attest, or an in-toto attestation in a DSSE envelope";

/// A file that is valid evidence for the commit.
pub(super) struct EvidenceFile {
    /// The content.
    pub(super) bytes: Vec<u8>,
    /// SHA-256 of the file. The intent refers to the evidence by this digest.
    pub(super) digest: Digest,
    /// The content of a gate receipt, which a policy may require. `None` for an attestation.
    pub(super) receipt: Option<Vec<u8>>,
}

impl EvidenceFile {
    /// Wraps the gate receipt that a runner has signed for a named check.
    pub(super) fn of_runner(receipt: Vec<u8>) -> EvidenceFile {
        EvidenceFile { bytes: receipt.clone(), digest: Digest::of(&receipt), receipt: Some(receipt) }
    }
}

/// Reads and checks every file. `subjects` are the enrolled subjects, as the nodes report them.
pub(super) fn read(
    files: &[PathBuf],
    land: &LandPayload,
    organism: OrganismId,
    subjects: &[ClientIdentity],
) -> Result<Vec<EvidenceFile>, Failure> {
    let files = files.iter();
    files
        .map(|path| {
            let bytes = read_bounded(path)?;
            let is_receipt = !attestation::is_json(&bytes);
            let checked = if is_receipt {
                check_receipt(&bytes, land, organism, subjects)
            } else {
                check_attestation(&bytes, &hex::encode(&land.new.0))
            };
            checked.map_err(|fault| fault.into_failure(path))?;
            Ok(EvidenceFile { bytes: bytes.clone(), digest: Digest::of(&bytes), receipt: is_receipt.then_some(bytes) })
        })
        .collect()
}

/// Why a file is not valid evidence for this landing.
#[derive(Debug)]
struct EvidenceFault {
    what: String,
    hint: &'static str,
}

impl EvidenceFault {
    fn into_failure(self, path: &Path) -> Failure {
        let text = format!("evidence {}: {}", path.display(), self.what);
        Failure::new(ExitCode::Refused, text).hint(self.hint)
    }
}

/// Reads a file. Fails if the file is larger than the git gate accepts.
fn read_bounded(path: &Path) -> Result<Vec<u8>, Failure> {
    // Check the size first, because the file may not fit into memory. An unreadable file fails below.
    let size = std::fs::metadata(path).map_or(0, |it| it.len());
    if size > EVIDENCE_BYTES_MAX {
        let what = format!("the file has {size} bytes; at most {EVIDENCE_BYTES_MAX} are allowed");
        return Err(EvidenceFault { what, hint: EVIDENCE_HINT }.into_failure(path));
    }
    Ok(file::read_file(path)?)
}

/// Checks a receipt of `redlatch gate attest`.
fn check_receipt(
    bytes: &[u8],
    land: &LandPayload,
    organism: OrganismId,
    subjects: &[ClientIdentity],
) -> Result<(), EvidenceFault> {
    let refuse = |what: String| EvidenceFault { what, hint: "run redlatch gate attest again on exactly this commit" };
    let envelope = Envelope::from_canonical(bytes).map_err(|_| EvidenceFault {
        what: "it is not a signed record; unsigned reports are no evidence".into(),
        hint: EVIDENCE_HINT,
    })?;
    let signed = envelope
        .open::<GateReceipt>()
        .map_err(|error| refuse(format!("the signature is missing or invalid: {error}")))?;
    if signed.scope().organism_id != organism {
        return Err(refuse("the gate receipt was signed for another organism".into()));
    }
    let repository = &land.resource.repository;
    let runner = enrolled(subjects, signed.key(), &[ActorKind::Runner], repository);
    if runner.is_none() {
        return Err(refuse("the signer is not an enrolled runner of this repository".into()));
    }
    let checked = signed.record().check(&land.candidate_digest());
    checked.map_err(|error| refuse(error.to_string()))
}

/// Checks an in-toto attestation. Only the verifiers know which signing keys count.
fn check_attestation(bytes: &[u8], commit: &str) -> Result<(), EvidenceFault> {
    let refuse = |what: String| EvidenceFault {
        what,
        hint: "create an attestation for exactly this commit; docs/operate/evaluators.md describes the format under `evidence`",
    };
    let envelope = attestation::DsseEnvelope::parse(bytes).map_err(|fault| EvidenceFault {
        what: format!("the file is JSON, but not a DSSE envelope: {fault}"),
        hint: EVIDENCE_HINT,
    })?;
    envelope.check_type().map_err(refuse)?;
    if !envelope.is_signed() {
        return Err(refuse("the envelope has no Ed25519 signature".into()));
    }
    let statement = Statement::read(&envelope.payload)
        .map_err(|fault| refuse(format!("the payload is not an in-toto statement: {fault}")))?;
    if statement.is_about(commit).map_err(refuse)? {
        return Ok(());
    }
    let named: Vec<&str> = statement.commits().collect();
    let named = match &named[..] {
        [] => "no commit".to_owned(),
        some => format!("commit {}", some.join(" and ")),
    };
    Err(refuse(format!("it is about {named}, not about {commit}")))
}

#[cfg(test)]
mod tests {
    use base64::prelude::{BASE64_STANDARD, Engine};
    use redlatch_types::SigningKey;
    use serde_json::{Value, json};

    use super::*;

    const COMMIT: &str = "abababababababababababababababababababab";

    fn statement(commit: &str) -> Value {
        json!({
            "_type": attestation::STATEMENT,
            "subject": [{ "name": "app", "digest": { "gitCommit": commit } }],
            "predicateType": "https://in-toto.io/attestation/test-result/v0.1",
            "predicate": { "result": "PASSED" },
        })
    }

    fn sealed(payload_type: &str, payload: &Value) -> Value {
        let payload = payload.to_string();
        let message = attestation::message_to_sign(payload_type, payload.as_bytes());
        let signature = SigningKey::from_seed([1; 32]).sign(&message);
        json!({
            "payload": BASE64_STANDARD.encode(payload),
            "payloadType": payload_type,
            "signatures": [{ "sig": BASE64_STANDARD.encode(signature.0) }],
        })
    }

    #[test]
    fn refuses_invalid_attestations() {
        let kind = attestation::PAYLOAD_TYPE;
        let check = |envelope: &Value| check_attestation(envelope.to_string().as_bytes(), COMMIT);
        check(&sealed(kind, &statement(COMMIT))).expect("an attestation for this commit must be accepted");
        let other = "cd".repeat(20);
        let mut unsigned = sealed(kind, &statement(COMMIT));
        unsigned["signatures"] = json!([]);
        let mut old = statement(COMMIT);
        old["_type"] = "https://in-toto.io/Statement/v0.1".into();
        let mut no_subject = statement(COMMIT);
        no_subject["subject"] = json!([]);
        for (envelope, says) in [
            (json!({ "result": "PASSED" }), "not a DSSE envelope: missing field"),
            (
                sealed("application/json", &statement(COMMIT)),
                "its payload is application/json, not application/vnd.in-toto+json",
            ),
            (unsigned, "no Ed25519 signature"),
            (sealed(kind, &old), "Statement/v0.1, not"),
            (sealed(kind, &json!({ "a": 1 })), "not an in-toto statement"),
            (sealed(kind, &statement(&other)), &format!("it is about commit {other}, not about {COMMIT}")),
            (sealed(kind, &no_subject), "it is about no commit, not"),
        ] {
            let fault = check(&envelope).expect_err(says);
            assert!(fault.what.contains(says), "{says}: {}", fault.what);
        }
    }
}
