//! Reads a new credential, as a browser returns it from `navigator.credentials.create`.
//!
//! ```text
//!   clientDataJSON ──────▶ type, challenge, origin ─────────────┐
//!   authenticatorData ───▶ rpIdHash, flags, credential id, key ─┴─▶ Registration | RegistrationRefused
//! ```
//!
//! These are the steps of W3C Web Authentication Level 3 §7.1 for attestation `none`. Such a
//! registration is not signed: it does not prove that its sender has the private key. So ask for an
//! assertion of the new credential before you enrol it.

use redlatch_types::Digest;

use super::authenticator_data::{AuthenticatorData, FIXED_LEN, Flags};
use super::{AssertionRefused, CLIENT_DATA_LEN_MAX, CREDENTIAL_ID_LEN_MAX, CredentialKey, client_data};

/// Longest authenticatorData of a registration. The longest credential id and key need less.
const REGISTRATION_DATA_LEN_MAX: usize = 4_096;
/// Index of the flags byte in the authenticator data.
const FLAGS: usize = 32;

/// A new credential, not enrolled yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Registration {
    /// The id that the authenticator gave it.
    pub credential_id: Vec<u8>,
    /// Its public key.
    pub key: CredentialKey,
    /// The signature counter.
    pub counter: u32,
    /// Whether the credential may be copied to other devices.
    pub backup_eligible: bool,
}

/// Why a new credential cannot be used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, thiserror::Error)]
pub enum RegistrationRefused {
    /// Client data or authenticator data is too long.
    #[error("The client data or the authenticator data is longer than allowed.")]
    TooLong,
    /// The client data cannot be read.
    #[error("The client data is not a JSON object with the required members.")]
    ClientDataMalformed,
    /// The client data's type is not that of a registration.
    #[error("The client data belongs to another ceremony than a registration.")]
    WrongType,
    /// The challenge is malformed, or is not the expected challenge.
    #[error("The registration answers another challenge.")]
    WrongChallenge,
    /// The page's origin is not one of the allowed origins.
    #[error("The passkey was created on a page of another origin.")]
    WrongOrigin,
    /// The page was inside a frame of another page.
    #[error("The passkey was created inside a frame of another page.")]
    CrossOrigin,
    /// The authenticator data cannot be read.
    #[error("The authenticator data is incomplete or malformed.")]
    AuthenticatorDataMalformed,
    /// The credential belongs to another relying party.
    #[error("The passkey was created for another relying party.")]
    WrongRelyingParty,
    /// No person touched the authenticator.
    #[error("The authenticator did not detect a person.")]
    UserNotPresent,
    /// The authenticator asked for no PIN, finger or face.
    #[error("The authenticator did not verify the person: set up a PIN, a fingerprint or a face.")]
    UserNotVerified,
    /// The backup flags contradict each other.
    #[error("The passkey is marked as copied, but not as one that may be copied.")]
    BackedUpIneligible,
    /// The data contains no credential.
    #[error("The authenticator data contains no new credential.")]
    NoCredential,
    /// The credential id is empty or too long.
    #[error("The credential id does not have 1 to {CREDENTIAL_ID_LEN_MAX} bytes.")]
    CredentialIdLength,
    /// The key has an algorithm or an encoding that redlatch does not accept.
    #[error("The passkey's public key is not of a kind that redlatch accepts.")]
    BadKey,
    /// Bytes follow the credential, although no flag announces extensions.
    #[error("Bytes follow the new credential.")]
    TrailingBytes,
}

/// Reads the credential in `authenticator_data` (WebAuthn Level 3 §7.1). Extensions are ignored.
pub fn read_registration(
    client_data_json: &[u8],
    authenticator_data: &[u8],
    challenge: &Digest,
    rp_id: &str,
    origins: &[&str],
) -> Result<Registration, RegistrationRefused> {
    if client_data_json.len() > CLIENT_DATA_LEN_MAX || authenticator_data.len() > REGISTRATION_DATA_LEN_MAX {
        return Err(RegistrationRefused::TooLong);
    }
    client_data::check(client_data_json, client_data::REGISTRATION, challenge, origins).map_err(client_data_refused)?;
    let (fixed, rest) =
        authenticator_data.split_first_chunk::<FIXED_LEN>().ok_or(RegistrationRefused::AuthenticatorDataMalformed)?;
    let data = read_fixed(*fixed, rp_id)?;
    if fixed[FLAGS] & Flags::ATTESTED == 0 {
        return Err(RegistrationRefused::NoCredential);
    }
    let (credential_id, rest) = split_credential_id(rest)?;
    let (key, rest) = CredentialKey::split_cose(rest).map_err(|_| RegistrationRefused::BadKey)?;
    if !rest.is_empty() && fixed[FLAGS] & Flags::EXTENSIONS == 0 {
        return Err(RegistrationRefused::TrailingBytes);
    }
    Ok(Registration {
        credential_id: credential_id.to_vec(),
        key,
        counter: data.counter,
        backup_eligible: data.flags.backup_eligible(),
    })
}

/// Checks the part that registrations and assertions have in common, by the rules of assertions.
fn read_fixed(mut fixed: [u8; FIXED_LEN], rp_id: &str) -> Result<AuthenticatorData, RegistrationRefused> {
    // The reader for assertions refuses a new credential. So clear the flags that announce data after the fixed part.
    fixed[FLAGS] &= !(Flags::ATTESTED | Flags::EXTENSIONS);
    let data = AuthenticatorData::read(&fixed).map_err(authenticator_data_refused)?;
    // A new credential has no enrolled backup flag to compare with, so pass its own flag.
    data.check(rp_id, data.flags.backup_eligible()).map_err(authenticator_data_refused)?;
    Ok(data)
}

/// Skips the model of the authenticator (AAGUID), which nothing proves. Returns the credential id
/// and the bytes after it (§6.5.1).
fn split_credential_id(bytes: &[u8]) -> Result<(&[u8], &[u8]), RegistrationRefused> {
    let truncated = RegistrationRefused::AuthenticatorDataMalformed;
    let (_, rest) = bytes.split_first_chunk::<16>().ok_or(truncated)?;
    let (len, rest) = rest.split_first_chunk::<2>().ok_or(truncated)?;
    let len = usize::from(u16::from_be_bytes(*len));
    if !(1..=CREDENTIAL_ID_LEN_MAX).contains(&len) {
        return Err(RegistrationRefused::CredentialIdLength);
    }
    rest.split_at_checked(len).ok_or(truncated)
}

/// Translates a fault of the client data into a reason for refusing a registration. Registrations share that check with
/// assertions, so the check reports `AssertionRefused`.
#[expect(clippy::wildcard_enum_match_arm, reason = "every other fault of this part makes it malformed")]
fn client_data_refused(reason: AssertionRefused) -> RegistrationRefused {
    match reason {
        AssertionRefused::WrongType => RegistrationRefused::WrongType,
        AssertionRefused::ChallengeMalformed | AssertionRefused::WrongChallenge => RegistrationRefused::WrongChallenge,
        AssertionRefused::WrongOrigin => RegistrationRefused::WrongOrigin,
        AssertionRefused::CrossOrigin | AssertionRefused::TopOrigin => RegistrationRefused::CrossOrigin,
        _ => RegistrationRefused::ClientDataMalformed,
    }
}

/// Like [`client_data_refused`], for the fixed part of the authenticator data.
#[expect(clippy::wildcard_enum_match_arm, reason = "every other fault of this part makes it malformed")]
fn authenticator_data_refused(reason: AssertionRefused) -> RegistrationRefused {
    match reason {
        AssertionRefused::WrongRelyingParty => RegistrationRefused::WrongRelyingParty,
        AssertionRefused::UserNotPresent => RegistrationRefused::UserNotPresent,
        AssertionRefused::UserNotVerified => RegistrationRefused::UserNotVerified,
        AssertionRefused::BackedUpIneligible => RegistrationRefused::BackedUpIneligible,
        _ => RegistrationRefused::AuthenticatorDataMalformed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::development::authenticator::{SoftAuthenticator, SoftRegistration};

    const RP_ID: &str = "localhost";
    const ORIGIN: &str = "http://localhost:7480";
    /// Where the length of the credential id and the id begin.
    const ID_LEN: usize = 53;
    const ID: usize = 55;

    fn challenge() -> Digest {
        Digest::of(b"a registration")
    }

    fn authenticator(id_len: usize) -> SoftAuthenticator {
        SoftAuthenticator::es256(&[7; 32], vec![9; id_len], 3).unwrap()
    }

    fn read(it: &SoftRegistration) -> Result<Registration, RegistrationRefused> {
        let (client, data) = (&it.client_data_json, &it.authenticator_data);
        read_registration(client, data, &challenge(), RP_ID, &[ORIGIN])
    }

    /// The result for a good registration with one change.
    fn altered(change: impl FnOnce(&mut SoftRegistration)) -> Result<Registration, RegistrationRefused> {
        let made = authenticator(4).register(RP_ID, ORIGIN, &challenge());
        let mut registration = made.unwrap();
        change(&mut registration);
        read(&registration)
    }

    fn with_client_data(was: &str, text: &str) -> Result<Registration, RegistrationRefused> {
        altered(|it| {
            let good = String::from_utf8(it.client_data_json.clone()).unwrap();
            assert!(good.contains(was), "{good} has no {was}");
            it.client_data_json = good.replace(was, text).into_bytes();
        })
    }

    fn with_data(change: impl FnOnce(&mut Vec<u8>)) -> Result<Registration, RegistrationRefused> {
        altered(|it| change(&mut it.authenticator_data))
    }

    #[test]
    fn reads_id_key_and_counter_of_every_kind_of_key() {
        let ed_dsa = SoftAuthenticator::ed_dsa([7; 32], vec![1], 3);
        for authenticator in [authenticator(1), authenticator(1_023), ed_dsa] {
            let made = authenticator.register(RP_ID, ORIGIN, &challenge());
            let expected = Registration {
                credential_id: authenticator.credential_id().to_vec(),
                key: authenticator.public_key().unwrap(),
                counter: 3,
                backup_eligible: false,
            };
            assert_eq!(read(&made.unwrap()), Ok(expected));
        }
    }

    #[test]
    fn refuses_client_data_of_another_ceremony_page_or_challenge() {
        use RegistrationRefused::*;
        for (was, text, reason) in [
            ("webauthn.create", "webauthn.get", WrongType),
            ("\"type\"", "\"kind\"", ClientDataMalformed),
            ("false}", "false,\"type\":\"webauthn.create\"}", ClientDataMalformed),
            ("\"challenge\":\"", "\"challenge\":\"A", WrongChallenge),
            (ORIGIN, "http://localhost:7481", WrongOrigin),
            (ORIGIN, "https://localhost:7480", WrongOrigin),
            ("false", "true", CrossOrigin),
            ("false}", "false,\"topOrigin\":\"https://top.test\"}", CrossOrigin),
        ] {
            assert_eq!(with_client_data(was, text), Err(reason), "{text}");
        }
        assert!(with_client_data(",\"crossOrigin\":false", "").is_ok());
        let other = authenticator(4).register(RP_ID, ORIGIN, &Digest::ZERO);
        assert_eq!(read(&other.unwrap()), Err(WrongChallenge));
    }

    /// Changes the authenticator data.
    type Change = fn(&mut Vec<u8>);

    #[test]
    fn refuses_authenticator_data_that_breaks_one_rule() {
        use RegistrationRefused::*;
        let changes: [(Change, RegistrationRefused); 13] = [
            (|data| data.truncate(36), AuthenticatorDataMalformed),
            (|data| data.truncate(ID_LEN - 1), AuthenticatorDataMalformed),
            (|data| data.truncate(ID + 3), AuthenticatorDataMalformed),
            (|data| data[0] ^= 1, WrongRelyingParty),
            (|data| data[FLAGS] &= !0x01, UserNotPresent),
            (|data| data[FLAGS] &= !0x04, UserNotVerified),
            (|data| data[FLAGS] |= 0x10, BackedUpIneligible),
            (|data| data[FLAGS] &= !0x40, NoCredential),
            (|data| data[ID_LEN + 1] = 0, CredentialIdLength),
            (|data| data[ID_LEN] = 4, CredentialIdLength),
            (|data| data.truncate(ID + 4 + 20), BadKey),
            (|data| data.push(0), TrailingBytes),
            (|data| data.resize(4_097, 0), TooLong),
        ];
        for (index, (change, reason)) in changes.into_iter().enumerate() {
            assert_eq!(with_data(change), Err(reason), "change {index}");
        }
        let long = altered(|it| it.client_data_json.resize(4_097, b' '));
        assert_eq!(long, Err(TooLong));
    }

    #[test]
    fn ignores_extensions_after_the_key() {
        let read = with_data(|data| {
            data[FLAGS] |= 0x80;
            data.extend_from_slice(b"\xa1\x6bcredProtect\x02");
        });
        assert!(read.is_ok(), "{read:?}");
    }

    #[test]
    fn reports_whether_the_passkey_may_be_copied() {
        for flags in [0x08, 0x18] {
            let read = with_data(|data| data[FLAGS] |= flags);
            assert!(read.unwrap().backup_eligible);
        }
    }
}
