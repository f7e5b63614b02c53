//! The steps by which a person creates passkeys. This file has only the logic: the routes of `console enrol` and of an
//! invitation call it, and pass its JSON options to the browser.
//!
//! ```text
//!   start ─▶ create a passkey ─▶ registered ─▶ sign with it once ─▶ signed ─▶ file in the folder
//! ```
//!
//! A new passkey comes without a signature. So the person signs with it once before the file is written. A
//! passkey that cannot sign here is never enrolled. A failed step ends the attempt, and the person starts again.

use redlatch_base::exit::ExitCode;
use redlatch_client::Failure;
use redlatch_client::client::random;
use redlatch_journal::development::authenticator::SoftAssertion;
use redlatch_journal::webauthn::{Assertion, Credential, Registration, VerifiedAssertion, read_registration, verify};
use redlatch_types::records::{ActionClass, AttestationClass, EnrolledKey, Text};
use redlatch_types::{Bytes, Digest, SubjectId};
use serde::Deserialize;
use serde_json::{Value, json};

use super::folder::PasskeyFolder;
use crate::webauthn_json::{Base64Url, base64url, descriptor, signature_options};

/// How many passkeys a person needs, so that one lost device does not lock them out.
const PASSKEYS_PER_PERSON: usize = 2;
/// Algorithms of the passkey, the preferred one first: ES256, EdDSA, RS256 (RFC 9053 §2, RFC 8812 §2).
const ALGORITHMS: [i32; 3] = [-7, -8, -257];

/// What the browser returns for a new passkey.
#[derive(Deserialize)]
pub(crate) struct NewPasskey {
    #[serde(rename = "clientDataJSON")]
    pub(super) client_data_json: Base64Url,
    #[serde(rename = "authenticatorData")]
    pub(super) authenticator_data: Base64Url,
}

/// The enrolment of one person.
pub(super) struct PasskeyEnrolment {
    pub(super) creation: PasskeyCreator,
    pub(super) folder: PasskeyFolder,
}

/// Creates a person's passkeys, one at a time.
pub(crate) struct PasskeyCreator {
    pub(super) person: SubjectId,
    /// The relying party: the site for which the passkeys are made.
    rp_id: String,
    origin: String,
    /// The user id under which an authenticator stores the passkey. The id is random for each session, because an
    /// authenticator replaces a passkey that has the same id, and that passkey may belong to another organism on this
    /// machine.
    user: Digest,
    pending: Option<PendingPasskey>,
}

/// A passkey that is being created.
struct PendingPasskey {
    device: Text,
    challenge: Digest,
    /// `None` until the browser has returned the passkey.
    registration: Option<Registration>,
}

impl PasskeyEnrolment {
    pub(super) fn new(person: SubjectId, rp_id: String, origin: String, folder: PasskeyFolder) -> PasskeyEnrolment {
        PasskeyEnrolment { creation: PasskeyCreator::new(person, rp_id, origin), folder }
    }

    /// Whether the person has enough passkeys.
    pub(super) fn is_complete(&self) -> bool {
        self.folder.keys.len() >= PASSKEYS_PER_PERSON
    }

    /// As [`PasskeyCreator::start`], for a device that has none of the folder's passkeys.
    pub(super) fn start(&mut self, device: &str) -> Result<Value, Failure> {
        self.creation.start(device, &self.folder.keys)
    }

    /// As [`PasskeyCreator::signed`], and writes the record.
    pub(super) fn signed(&mut self, trial: &SoftAssertion) -> Result<EnrolledKey, Failure> {
        let key = self.creation.signed(trial)?;
        self.folder.add(key.clone())?;
        Ok(key)
    }
}

impl PasskeyCreator {
    pub(crate) fn new(person: SubjectId, rp_id: String, origin: String) -> PasskeyCreator {
        PasskeyCreator { person, rp_id, origin, user: random(), pending: None }
    }

    /// Starts with a new passkey. Returns the options for `navigator.credentials.create`. With these options, the
    /// browser refuses a device that holds one of the `existing` passkeys.
    ///
    /// # Errors
    /// [`Failure`] if the device's name cannot be used.
    pub(crate) fn start(&mut self, device: &str, existing: &[EnrolledKey]) -> Result<Value, Failure> {
        let usage = |text: String| Failure::new(ExitCode::Usage, text).hint("type a short name, such as Anna's phone");
        let device = Text::new(device.trim())
            .map_err(|error| usage(format!("the name of the device cannot be used: {error}")))?;
        if device.as_str().is_empty() {
            return Err(usage("the device has no name".into()));
        }
        let challenge = random();
        self.pending = Some(PendingPasskey { device, challenge, registration: None });
        Ok(self.creation_options(&challenge, existing))
    }

    fn creation_options(&self, challenge: &Digest, existing: &[EnrolledKey]) -> Value {
        let person = self.person.as_str();
        let algorithms = ALGORITHMS.map(|alg| json!({ "type": "public-key", "alg": alg }));
        let existing: Vec<Value> = existing.iter().map(|key| descriptor(&key.credential_id.0)).collect();
        json!({
            "challenge": base64url(challenge.as_bytes()),
            "rp": { "id": self.rp_id, "name": "redlatch" },
            "user": {
                "id": base64url(self.user.as_bytes()),
                "name": person,
                "displayName": person,
            },
            "pubKeyCredParams": algorithms,
            "excludeCredentials": existing,
            "authenticatorSelection": { "residentKey": "preferred", "userVerification": "required" },
            "attestation": "none",
        })
    }

    /// Reads the new passkey. Returns the options for `navigator.credentials.get`, which makes the trial signature.
    ///
    /// # Errors
    /// [`Failure`] with the rule that the passkey breaks.
    pub(crate) fn registered(&mut self, passkey: &NewPasskey) -> Result<Value, Failure> {
        let pending = self.pending.take().filter(|it| it.registration.is_none());
        let pending = pending.ok_or_else(out_of_order)?;
        let registration = read_registration(
            &passkey.client_data_json.0,
            &passkey.authenticator_data.0,
            &pending.challenge,
            &self.rp_id,
            &[self.origin.as_str()],
        )
        .map_err(|reason| not_accepted(&reason))?;
        let challenge = random();
        let ids = [registration.credential_id.as_slice()];
        let options = signature_options(&challenge, &self.rp_id, ids.into_iter());
        self.pending = Some(PendingPasskey { device: pending.device, challenge, registration: Some(registration) });
        Ok(options)
    }

    /// Checks the trial signature, and returns the passkey's public record.
    ///
    /// # Errors
    /// [`Failure`] with the rule that the signature breaks.
    pub(crate) fn signed(&mut self, trial: &SoftAssertion) -> Result<EnrolledKey, Failure> {
        let Some(PendingPasskey { device, challenge, registration: Some(registration) }) = self.pending.take() else {
            return Err(out_of_order());
        };
        let credential = Credential {
            id: &registration.credential_id,
            key: &registration.key,
            rp_id: &self.rp_id,
            origins: &[self.origin.as_str()],
            counter: registration.counter,
            backup_eligible: registration.backup_eligible,
        };
        let assertion = trial.as_assertion();
        let verified = verify(&credential, &challenge, &assertion).map_err(|reason| not_accepted(&reason))?;
        Ok(self.record(device, &registration, &assertion, &verified))
    }

    /// The public record of the passkey. The record lets the passkey sign for every class of action.
    fn record(
        &self,
        device: Text,
        registration: &Registration,
        trial: &Assertion<'_>,
        verified: &VerifiedAssertion,
    ) -> EnrolledKey {
        EnrolledKey {
            subject_id: self.person.clone(),
            credential_id: Bytes(registration.credential_id.clone()),
            public_key: Bytes(registration.key.to_cose()),
            platform: device,
            attestation_class: if verified.backup_eligible {
                AttestationClass::Platform
            } else {
                AttestationClass::Hardware
            },
            app_host_identity: Text::lossy(&self.origin),
            enrollment_evidence: signature_digest(trial),
            scopes: ActionClass::ALL.to_vec(),
            // The journal sets the time when it enrols the key.
            created_at: 0,
            rotated_at: None,
            revoked_at: None,
            counter: verified.counter,
            backup_eligible: verified.backup_eligible,
            relying_party: Some(Text::lossy(&self.rp_id)),
        }
    }
}

/// Digest of the three parts of a signature. Each part is hashed first, so that their boundaries are clear.
fn signature_digest(trial: &Assertion<'_>) -> Digest {
    Digest::of_parts(&[
        Digest::of(trial.authenticator_data).as_bytes(),
        Digest::of(trial.client_data_json).as_bytes(),
        Digest::of(trial.signature).as_bytes(),
    ])
}

fn not_accepted(reason: &dyn std::error::Error) -> Failure {
    Failure::new(ExitCode::Refused, format!("this passkey was not enrolled: {reason}"))
        .hint("try again; if that fails too, use another device or browser")
}

fn out_of_order() -> Failure {
    Failure::new(ExitCode::Refused, "the page and the command are at different steps")
        .hint("reload the page, and enrol the device from the start")
}
