//! Checks a passkey's WebAuthn assertion. A valid assertion shows that a person was present,
//! was verified by the authenticator, and signed the expected challenge.
//!
//! ```text
//!   clientDataJSON ──json──▶ type, challenge, origin ──┐
//!   authenticatorData ─────▶ rpIdHash, flags, counter ─┼─▶ VerifiedAssertion | AssertionRefused
//!   signature ──CredentialKey── over both ─────────────┘
//! ```
//!
//! These are the steps of W3C Web Authentication Level 3 §7.2 for one enrolled [`Credential`].
//! Where the specification leaves a choice, this module is stricter (docs/internals/approvals.md). It
//! requires user verification and refuses requests from a frame of another site. Names in the
//! client data must be unique.
//!
//! Only the challenge inside the signed bytes counts. The caller names the expected one
//! ([`challenge()`]) and makes sure that it is used once. This module knows no state, time or
//! randomness. [`read_registration`] reads a new credential, and enrols nothing.

mod authenticator_data;
mod canonical_cbor;
mod challenge;
mod client_data;
mod json;
mod key;
mod registration;

use redlatch_types::Digest;

pub use challenge::{challenge, decline_challenge};
pub use key::{BadCredentialKey, CredentialKey};
pub use registration::{Registration, RegistrationRefused, read_registration};

use authenticator_data::AuthenticatorData;

/// Longest credential id (WebAuthn §4, "Credential ID").
pub const CREDENTIAL_ID_LEN_MAX: usize = 1_023;
/// Longest clientDataJSON that is read.
pub const CLIENT_DATA_LEN_MAX: usize = 4_096;
/// Longest authenticatorData that is read; without extensions it has 37 bytes.
pub const AUTHENTICATOR_DATA_LEN_MAX: usize = 1_024;

/// An enrolled credential of one person, as the state holds it.
#[derive(Debug, Clone, Copy)]
pub struct Credential<'a> {
    /// The id that the authenticator gave it.
    pub id: &'a [u8],
    /// Its public key.
    pub key: &'a CredentialKey,
    /// The relying party for which it was made, a domain name.
    pub rp_id: &'a str,
    /// Origins at which this person may approve, byte for byte as a browser writes them.
    pub origins: &'a [&'a str],
    /// Counter of the last accepted assertion, or of the enrolment.
    pub counter: u32,
    /// Whether the credential was enrolled as one that may be copied to other devices. This never
    /// changes.
    pub backup_eligible: bool,
}

/// The answer of an authenticator and a browser, not checked yet.
#[derive(Debug, Clone, Copy)]
pub struct Assertion<'a> {
    /// Which credential signed.
    pub credential_id: &'a [u8],
    /// The authenticator's data (§6.1).
    pub authenticator_data: &'a [u8],
    /// The browser's data (§5.8.1): exactly the bytes that it hashed.
    pub client_data_json: &'a [u8],
    /// The signature over `authenticator_data || SHA-256(client_data_json)`.
    pub signature: &'a [u8],
}

/// The result of an accepted assertion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VerifiedAssertion {
    /// The counter to keep with the credential.
    pub counter: u32,
    /// Whether the credential may be copied to other devices.
    pub backup_eligible: bool,
    /// Whether the credential has been copied.
    pub backed_up: bool,
}

macro_rules! refused {
    ($($variant:ident $code:literal $what:literal;)*) => {
        /// Why an assertion does not count. Every replica gives the same reason.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, thiserror::Error)]
        pub enum AssertionRefused {
            $(#[doc = $what] #[error($what)] $variant,)*
        }

        impl AssertionRefused {
            /// Every reason.
            pub const ALL: &'static [AssertionRefused] = &[$(AssertionRefused::$variant,)*];

            /// The stable snake_case code.
            pub fn code(self) -> &'static str {
                match self { $(AssertionRefused::$variant => $code,)* }
            }
        }
    };
}

refused! {
    OtherCredential "other_credential" "The assertion was made with another credential.";
    TooLong "too_long" "The client data or the authenticator data is longer than allowed.";
    ClientDataMalformed "client_data_malformed" "The client data is not a JSON object with the required members.";
    DuplicateName "duplicate_name" "An object in the client data names a member twice.";
    WrongType "wrong_type" "The client data belongs to another ceremony than an assertion.";
    ChallengeMalformed "challenge_malformed" "The challenge is not 32 bytes of canonical base64url without padding.";
    WrongChallenge "wrong_challenge" "The signed challenge differs from the expected one.";
    WrongOrigin "wrong_origin" "The origin is not one of the allowed origins.";
    CrossOrigin "cross_origin" "The assertion was requested inside a frame of another origin.";
    TopOrigin "top_origin" "The client data names the origin of an embedding page.";
    AuthenticatorDataTruncated "authenticator_data_truncated" "The authenticator data is shorter than its fixed part.";
    WrongRelyingParty "wrong_relying_party" "The authenticator signed for another relying party.";
    UserNotPresent "user_not_present" "The authenticator did not detect a person.";
    UserNotVerified "user_not_verified" "The authenticator did not verify the person.";
    ReservedFlags "reserved_flags" "A reserved flag is set.";
    AttestedCredential "attested_credential" "The authenticator data of an assertion contains a new credential.";
    BackedUpIneligible "backed_up_ineligible" "The credential is marked as backed up but not as eligible for backup.";
    EligibilityChanged "eligibility_changed" "The key's backup flag differs from its enrolment: enrol the key again.";
    ExtensionsMalformed "extensions_malformed" "The extensions are not one canonical CBOR map of names to values.";
    TrailingBytes "trailing_bytes" "Bytes follow the authenticator data.";
    SignatureMalformed "signature_malformed" "The signature is not in the canonical encoding for this kind of key.";
    BadSignature "bad_signature" "The signature is not valid for the enrolled key and these bytes.";
    CounterNotGreater "counter_not_greater" "The key's counter did not grow: another copy of it may exist.";
}

/// Checks that `assertion` answers `challenge`, and was made with `credential` (WebAuthn Level 3 §7.2).
///
/// # Errors
/// [`AssertionRefused`] with the first rule that fails. The signature is checked before the
/// counter, so that only an authentic assertion can suggest a cloned authenticator.
pub fn verify(
    credential: &Credential<'_>,
    challenge: &Digest,
    assertion: &Assertion<'_>,
) -> Result<VerifiedAssertion, AssertionRefused> {
    let data = check_statements(credential, challenge, assertion)?;
    credential.key.verify(&signed_bytes(assertion), assertion.signature)?;
    check_counter(credential.counter, data.counter)?;
    Ok(VerifiedAssertion::of(&data))
}

/// Checks the parts of authenticator data that [`verify`] ignores. Below feature level 7 an
/// assertion counts only if these parts are well formed: reserved flags are clear, extensions are one canonical CBOR
/// map, and nothing else follows.
pub fn check_ignored_parts(authenticator_data: &[u8]) -> Result<(), AssertionRefused> {
    AuthenticatorData::check_ignored_parts(authenticator_data)
}

/// Flags and counter from authenticator data with a valid signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SignedState {
    /// The flags (§6.1).
    pub flags: u8,
    /// The counter.
    pub counter: u32,
}

/// Checks only the signature, with `key`. This is the costly part and needs no state.
///
/// # Errors
/// [`AssertionRefused`] if the data cannot be read or the signature is invalid.
pub fn check_signature(key: &CredentialKey, assertion: &Assertion<'_>) -> Result<SignedState, AssertionRefused> {
    check_lengths(assertion)?;
    let data = AuthenticatorData::read(assertion.authenticator_data)?;
    key.verify(&signed_bytes(assertion), assertion.signature)?;
    Ok(SignedState { flags: data.flags.byte(), counter: data.counter })
}

/// Checks everything that [`verify`] checks except the signature: credential, challenge, origin,
/// presence and counter.
pub fn check_claims(
    credential: &Credential<'_>,
    challenge: &Digest,
    assertion: &Assertion<'_>,
) -> Result<VerifiedAssertion, AssertionRefused> {
    let data = check_statements(credential, challenge, assertion)?;
    check_counter(credential.counter, data.counter)?;
    Ok(VerifiedAssertion::of(&data))
}

/// Checks everything except the signature and the counter, and returns the authenticator's data.
fn check_statements(
    credential: &Credential<'_>,
    challenge: &Digest,
    assertion: &Assertion<'_>,
) -> Result<AuthenticatorData, AssertionRefused> {
    if assertion.credential_id != credential.id {
        return Err(AssertionRefused::OtherCredential);
    }
    check_lengths(assertion)?;
    client_data::check(assertion.client_data_json, client_data::ASSERTION, challenge, credential.origins)?;
    let data = AuthenticatorData::read(assertion.authenticator_data)?;
    data.check(credential.rp_id, credential.backup_eligible)?;
    Ok(data)
}

fn check_lengths(assertion: &Assertion<'_>) -> Result<(), AssertionRefused> {
    let fits = assertion.client_data_json.len() <= CLIENT_DATA_LEN_MAX
        && assertion.authenticator_data.len() <= AUTHENTICATOR_DATA_LEN_MAX;
    if !fits {
        return Err(AssertionRefused::TooLong);
    }
    Ok(())
}

impl VerifiedAssertion {
    fn of(data: &AuthenticatorData) -> VerifiedAssertion {
        VerifiedAssertion {
            counter: data.counter,
            backup_eligible: data.flags.backup_eligible(),
            backed_up: data.flags.backed_up(),
        }
    }
}

/// The bytes that the signature covers (§6.3.3 step 11).
fn signed_bytes(assertion: &Assertion<'_>) -> Vec<u8> {
    let mut bytes = assertion.authenticator_data.to_vec();
    bytes.extend_from_slice(Digest::of(assertion.client_data_json).as_bytes());
    bytes
}

/// §7.2 step 22: the counter must grow. An authenticator without a counter always sends 0.
fn check_counter(last: u32, now: u32) -> Result<(), AssertionRefused> {
    if (last, now) == (0, 0) || now > last { Ok(()) } else { Err(AssertionRefused::CounterNotGreater) }
}

#[cfg(test)]
mod tests;
