//! A software authenticator: a file that replaces a person's passkey, so that the person can approve and
//! decline in a terminal. Only development organisms accept it (`attestation_class` software).
//!
//! As with a hardware authenticator, each signature contains a rising counter. The counter is written to disk before
//! the signature leaves the process. So a copy of the file can be detected, because it repeats a counter that the
//! original has already used.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use rand_core::RngCore;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, Destination};
use redlatch_base::world;
use redlatch_journal::development::authenticator::{SoftAssertion, SoftAuthenticator};
use redlatch_types::records::{EnrolledKey, OrganismKind};
use redlatch_types::{Canonical, Digest, SubjectId};
use serde::{Deserialize, Serialize};
use zeroize::{Zeroize, ZeroizeOnDrop, Zeroizing};

use crate::answer::CreatedAuthenticator;
use crate::failure::Failure;

/// Name of the file in a person's folder.
pub const FILE: &str = "authenticator.toml";

/// Length of a credential id, in bytes.
const CREDENTIAL_ID_LEN: usize = 16;

/// The content of the file. Wiped from memory when dropped.
#[derive(Serialize, Deserialize, Zeroize, ZeroizeOnDrop)]
#[serde(deny_unknown_fields)]
struct AuthenticatorFile {
    /// The owner of the authenticator.
    person: String,
    /// Credential id, hexadecimal.
    credential_id: String,
    /// The private scalar of an ES256 key, hexadecimal.
    secret: String,
    /// Counter of the last signature.
    counter: u32,
}

/// Returns the command to suggest to a person who must decide: `in_terminal` in a development organism, and `redlatch
/// console` in a production organism.
pub fn command_for_person(kind: OrganismKind, in_terminal: String) -> String {
    match kind {
        OrganismKind::Development => in_terminal,
        OrganismKind::Production => "redlatch console".to_owned(),
    }
}

/// The failure of a command that needs an authenticator, if no authenticator is configured.
pub(crate) fn missing(kind: OrganismKind) -> Failure {
    let text = "`authenticator` is not set in the configuration";
    Failure::usage(text).hint(match kind {
        OrganismKind::Development => "act as a person who has an authenticator, for example with --as approver",
        OrganismKind::Production => "decide in a browser with redlatch console: this organism accepts only passkeys",
    })
}

/// Creates an authenticator in a new file. Returns the public record for its enrolment.
pub fn create(file: &Path, person: SubjectId, rng: &mut impl RngCore) -> Result<EnrolledKey, Failure> {
    let mut credential_id = vec![0; CREDENTIAL_ID_LEN];
    rng.fill_bytes(&mut credential_id);
    // Almost every 256-bit value is a valid P-256 scalar. Generate another value in the rare other case.
    let (secret, authenticator) = loop {
        let mut secret = Zeroizing::new([0; 32]);
        rng.fill_bytes(&mut *secret);
        let counter = 0;
        if let Ok(authenticator) = SoftAuthenticator::es256(&secret, credential_id.clone(), counter) {
            break (secret, authenticator);
        }
    };
    let stored = AuthenticatorFile {
        person: person.to_string(),
        credential_id: hex::encode(&credential_id),
        secret: hex::encode(*secret),
        counter: 0,
    };
    file::create_file(file, to_toml(&stored)?.as_bytes(), Access::Private)?;
    let created_at = 0;
    authenticator.enrolled(person, created_at).map_err(|error| invalid_file(file, &error))
}

/// Whose authenticator a file is.
#[derive(Debug, PartialEq)]
pub(crate) struct AuthenticatorIdentity {
    pub(crate) owner: SubjectId,
    pub(crate) credential_id: Vec<u8>,
}

pub(crate) fn identity(file: &Path) -> Result<AuthenticatorIdentity, Failure> {
    let stored = read(file)?;
    let credential_id = hex::decode(&stored.credential_id).map_err(|error| invalid_file(file, &error))?;
    let owner = stored.person.parse().map_err(|error| invalid_file(file, &error))?;
    Ok(AuthenticatorIdentity { owner, credential_id })
}

/// Signs a challenge as a browser would for a page at `origin`, with the relying party `rp_id`. Writes the new counter
/// to disk before it returns the signature.
///
/// # Errors
/// [`Failure`] if the file cannot be read or written. Then there is no signature.
pub(crate) fn sign(file: &Path, rp_id: &str, origin: &str, challenge: &Digest) -> Result<SoftAssertion, Failure> {
    let _lock = AuthenticatorLock::acquire(file)?;
    let mut stored = read(file)?;
    let invalid = |error: &dyn std::fmt::Display| invalid_file(file, error);
    let id = hex::decode(&stored.credential_id).map_err(|error| invalid(&error))?;
    let mut secret = Zeroizing::new([0; 32]);
    hex::decode_to_slice(&stored.secret, &mut *secret).map_err(|error| invalid(&error))?;
    let loaded = SoftAuthenticator::es256(&secret, id, stored.counter);
    let mut authenticator = loaded.map_err(|error| invalid(&error))?;
    let assertion = authenticator.assert(rp_id, origin, challenge);
    stored.counter = authenticator.counter();
    file::replace_file(file, to_toml(&stored)?.as_bytes(), Access::Private)?;
    Ok(assertion)
}

/// An exclusive lock on the authenticator, held until this value is dropped. Without it, two simultaneous signatures
/// would have the same counter, and the second would seem to come from a copy of the file.
struct AuthenticatorLock {
    _lock: File,
}

impl AuthenticatorLock {
    fn acquire(file: &Path) -> Result<AuthenticatorLock, Failure> {
        let path = file::beside(file, ".lock");
        let locked = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(&path)
            .and_then(|lock| lock.lock().map(|()| lock));
        match locked {
            Ok(lock) => Ok(AuthenticatorLock { _lock: lock }),
            Err(error) => {
                let text = format!("cannot lock {}: {error}", path.display());
                Err(Failure::new(ExitCode::Error, text))
            }
        }
    }
}

fn read(file: &Path) -> Result<AuthenticatorFile, Failure> {
    let bytes = file::read_private(file)?;
    let text = std::str::from_utf8(&bytes).map_err(|error| invalid_file(file, &error))?;
    toml::from_str(text).map_err(|error| invalid_file(file, &error))
}

fn to_toml(stored: &AuthenticatorFile) -> Result<Zeroizing<String>, Failure> {
    toml::to_string(stored).map(Zeroizing::new).map_err(|error| Failure::new(ExitCode::Error, error.to_string()))
}

fn invalid_file(file: &Path, error: &dyn std::fmt::Display) -> Failure {
    let text = format!("{} is not an authenticator file: {error}", file.display());
    Failure::usage(text).hint("redlatch dev creates one for each person of a new organism")
}

/// Creates an authenticator in a new file, and writes its public record beside it. The journal accepts the
/// authenticator only after that record is enrolled.
pub fn create_with_record(out: &Path, person: SubjectId) -> Result<CreatedAuthenticator, Failure> {
    if Destination::of(out)?.file().is_none() {
        let text = format!("{} is not a regular file", out.display());
        return Err(
            Failure::usage(text).hint("the authenticator stores a counter in its file: name a new, regular file")
        );
    }
    let key = create(out, person, &mut world::rng())?;
    let record = file::beside(out, ".key");
    file::create_file(&record, &key.to_canonical(), Access::Public)?;
    Ok(CreatedAuthenticator {
        person: key.subject_id.to_string(),
        key: key.id().to_string(),
        authenticator: out.display().to_string(),
        record: record.display().to_string(),
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use redlatch_base::world;

    use redlatch_types::records::AttestationClass;

    use super::*;

    #[test]
    fn sends_persons_of_a_production_organism_to_the_console() {
        for (kind, command) in
            [(OrganismKind::Development, "--as approver"), (OrganismKind::Production, "redlatch console")]
        {
            let hint = missing(kind).hint.expect("a hint");
            assert!(hint.contains(command), "{hint}");
        }
    }

    #[test]
    fn stores_the_counter_before_each_answer() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join(FILE);
        let person: SubjectId = "approver".parse().expect("a name");
        let key = create(&file, person.clone(), &mut world::rng()).expect("made");
        assert_eq!(key.attestation_class, AttestationClass::Software);
        assert_eq!(
            identity(&file).expect("read"),
            AuthenticatorIdentity { owner: person, credential_id: key.credential_id.0.clone() }
        );
        let challenge = Digest::of(b"challenge");
        for counter in 1..=3 {
            let answer = sign(&file, "localhost", "https://localhost", &challenge).expect("answered");
            assert_eq!(answer.credential_id, key.credential_id.0);
            assert_eq!(answer.authenticator_data[33..37], u32::to_be_bytes(counter));
            assert_eq!(read(&file).expect("read").counter, counter);
        }
        // Answers at the same time must have different counters, too.
        let answers = std::thread::scope(|scope| {
            let ask = || sign(&file, "localhost", "https://localhost", &challenge);
            let calls: Vec<_> = (0..8).map(|_| scope.spawn(ask)).collect();
            let counter = |it: SoftAssertion| it.authenticator_data[33..37].to_vec();
            let answered = calls.into_iter().map(|it| it.join().expect("no panic"));
            answered.map(|it| counter(it.expect("answered"))).collect::<BTreeSet<_>>()
        });
        assert_eq!(answers, (4..12).map(|n: u32| n.to_be_bytes().to_vec()).collect());
        std::fs::write(&file, "person = 1").expect("written");
        assert!(sign(&file, "localhost", "https://localhost", &challenge).is_err());
    }
}
