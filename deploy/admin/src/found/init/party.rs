//! One party of a development organism. Unlike a production host, it keeps its keys and its certificate in one folder.

use std::path::{Path, PathBuf};

use rcgen::KeyPair;
use redlatch_base::PeerIdentity;
use redlatch_base::file::{self, Access};
use redlatch_client::Failure;
use redlatch_types::OrganismId;

use crate::found::authority::{self, CertificateAuthority};
use crate::found::enrol;
use crate::found::enrolment::{Enrolment, PartyRole};

/// A party whose keys exist.
pub(crate) struct DevParty {
    pub(crate) enrolment: Enrolment,
    pub(super) folder: PathBuf,
    tls_key: KeyPair,
}

impl DevParty {
    /// Generates the keys of a party below the organism's folder.
    pub(crate) fn enrol(organism: &Path, role: PartyRole, name: &str) -> Result<DevParty, Failure> {
        let mut enrolment = Enrolment::new(role, name);
        let folder = organism.join(subfolder(&enrolment));
        file::create_private_folder(&folder)?;
        let tls_key = enrol::add_keys(&mut enrolment, &folder, &folder, None)?;
        Ok(DevParty { enrolment, folder, tls_key })
    }

    /// Writes the party's certificate, which does not expire.
    pub(crate) fn certify(&self, authority: &CertificateAuthority, identity: &PeerIdentity) -> Result<(), Failure> {
        let certificate = authority.certify(identity, &self.tls_key, None)?.pem();
        Ok(file::create_file(&self.folder.join("tls.pem"), certificate.as_bytes(), Access::Public)?)
    }
}

/// The identity in the certificate of a party.
pub(crate) fn identity(organism: OrganismId, role: PartyRole, name: &str) -> Result<PeerIdentity, Failure> {
    PeerIdentity::new(organism, role.tls_role(), name).map_err(|error| authority::failed(&error))
}

/// The folder of a party, relative to the organism's folder.
pub(super) fn subfolder(party: &Enrolment) -> String {
    let name = &party.name;
    match party.role {
        PartyRole::Node => format!("nodes/{name}"),
        PartyRole::Verifier => format!("verifiers/{name}"),
        PartyRole::Sentinel | PartyRole::Actuator => name.clone(),
        _ => format!("clients/{name}"),
    }
}
