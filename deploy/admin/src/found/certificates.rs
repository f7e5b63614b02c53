//! Issues and checks the TLS certificates of the parties of a new organism. Only public keys are needed here, because
//! every party has generated its private key on its own host.

use std::fmt::Display;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rcgen::SubjectPublicKeyInfo;
use redlatch_base::certificate::{ConnectionEnd, ProcessCertificate};
use redlatch_base::exit::ExitCode;
use redlatch_base::{PeerIdentity, Role, world};
use redlatch_client::Failure;
pub(crate) use redlatch_types::limits::DAY_MS;
use redlatch_types::records::{Genesis, PartyCertificate, Text};
use redlatch_types::{Bytes, Digest, OrganismId};

use super::enrolment::Enrolment;
use super::plan::Plan;

pub(super) use super::authority::CertificateAuthority;

/// The identity in the certificate of a party.
///
/// # Errors
/// [`Failure`] if no certificate can have the party's name.
pub(super) fn identity(organism: OrganismId, party: &Enrolment) -> Result<PeerIdentity, Failure> {
    let identity = PeerIdentity::new(organism, party.role.tls_role(), &party.name);
    identity.map_err(|error| wrong(party, &error))
}

/// The public TLS key of a party, as SubjectPublicKeyInfo in DER.
///
/// # Errors
/// [`Failure`] if the enrolment's key is not valid base64.
pub(crate) fn public_key(party: &Enrolment) -> Result<Vec<u8>, Failure> {
    let key = BASE64_STANDARD.decode(party.tls_key.trim());
    key.map_err(|error| wrong(party, &error))
}

impl CertificateAuthority {
    /// Issues a certificate for a public key (SubjectPublicKeyInfo in DER), as PEM. It is valid for `days` from now.
    ///
    /// # Errors
    /// [`Failure`] if the name or the key is invalid.
    pub(crate) fn issue_for(
        &self,
        organism: OrganismId,
        role: Role,
        name: &str,
        key: &[u8],
        days: u32,
    ) -> Result<String, Failure> {
        let refused = |error: &dyn Display| {
            let text = format!("cannot issue a certificate for {role}/{name}: {error}");
            Failure::new(ExitCode::Usage, text)
        };
        let identity = PeerIdentity::new(organism, role, name);
        let identity = identity.map_err(|error| refused(&error))?;
        self.issue_at(world::now_unix_ms(), &identity, key, days)
    }

    /// Issues a certificate that is valid for `days` from `now`. Its validity begins one day before `now`, because the
    /// clocks of hosts differ.
    fn issue_at(&self, now: u64, identity: &PeerIdentity, key: &[u8], days: u32) -> Result<String, Failure> {
        let key = SubjectPublicKeyInfo::from_der(key).map_err(|error| {
            let text = format!("the public TLS key of {} is invalid: {error}", identity.short());
            Failure::new(ExitCode::Usage, text)
        })?;
        let validity = now.saturating_sub(DAY_MS)..=now + u64::from(days) * DAY_MS;
        Ok(self.certify(identity, &key, Some(validity))?.pem())
    }
}

/// Issues a certificate for every party. The result is sorted by role and name.
///
/// # Errors
/// [`Failure`] if a name or a key in the plan is invalid.
pub(crate) fn issue(
    authority: &CertificateAuthority,
    genesis: &Genesis,
    plan: &Plan,
) -> Result<Vec<PartyCertificate>, Failure> {
    let organism = genesis.organism_id();
    let issue = |party: &Enrolment| -> Result<PartyCertificate, Failure> {
        let identity = identity(organism, party)?;
        let key = public_key(party)?;
        let days = plan.certificate_days;
        let pem = authority.issue_at(genesis.created_at, &identity, &key, days)?;
        Ok(of_party(party, pem.into_bytes()))
    };
    sorted(plan.parties.iter().map(issue))
}

/// Collects the certificates, and sorts them by role and name. Returns the first failure, if there is one.
pub(crate) fn sorted(
    certificates: impl Iterator<Item = Result<PartyCertificate, Failure>>,
) -> Result<Vec<PartyCertificate>, Failure> {
    let mut all: Vec<PartyCertificate> = certificates.collect::<Result<_, _>>()?;
    all.sort_by(|a, b| a.party.as_str().cmp(b.party.as_str()));
    Ok(all)
}

/// The record of a party's certificate.
pub(crate) fn of_party(party: &Enrolment, pem: Vec<u8>) -> PartyCertificate {
    PartyCertificate { party: Text::lossy(&party.party()), certificate: Bytes(pem) }
}

/// Checks that `authority` has issued the certificate for this party and its key, for both ends of a connection.
pub(super) fn check(
    authority: &[u8],
    organism: OrganismId,
    party: &Enrolment,
    certificate: &[u8],
) -> Result<ProcessCertificate, Failure> {
    let expected = identity(organism, party)?;
    let issued = ProcessCertificate::issued_by(authority, certificate).map_err(|error| wrong(party, &error))?;
    let leaf = issued.ok_or_else(|| wrong(party, &"another authority has issued it"))?;
    if leaf.identity != expected {
        let found = &leaf.identity;
        return Err(wrong(party, &format!("it is for {found}, not {expected}")));
    }
    if leaf.spki != Digest::of(&public_key(party)?) {
        return Err(wrong(party, &"it is for another key"));
    }
    if !leaf.usable_by(ConnectionEnd::Client) || !leaf.usable_by(ConnectionEnd::Server) {
        let text = "it lacks the extended key usage clientAuth or serverAuth";
        return Err(wrong(party, &text));
    }
    Ok(leaf)
}

fn wrong(party: &Enrolment, fault: &dyn Display) -> Failure {
    let text = format!("certificate of {}: {fault}", party.party());
    Failure::new(ExitCode::Usage, text)
}
