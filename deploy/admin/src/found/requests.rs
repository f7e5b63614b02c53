//! Gets the parties' certificates from a company's own certificate authority. The request for each party consists
//! of its public key (`.pub`), and the extensions that its certificate needs (`.ext`).
//!
//! ```text
//!   found sign --requests DIR ─▶ genesis.cbor, README.txt, and for each party NODE-n1.pub and NODE-n1.ext
//!   the authority             ─▶ NODE-n1.pem
//!   found sign --certificates DIR --authority ca.pem ─▶ the bundle
//! ```
//!
//! `certificate issue` writes the same requests for parties that join later.
//!
//! Each certificate names the organism, and the organism's id is the digest of its genesis. So the genesis is fixed
//! before the authority issues the certificates.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, FileError};
use redlatch_client::Failure;
use redlatch_types::records::{Genesis, PartyCertificate};
use redlatch_types::{Canonical, Envelope, OrganismId, Signed};

use super::enrolment::Enrolment;
use super::plan::Plan;
use super::{certificates, genesis};

const GENESIS: &str = "genesis.cbor";
/// What to do with the requests.
pub(crate) const NEXT: &str = "next: have the authority issue the certificates, as README.txt in this folder says";
/// Characters in a line of a PEM file.
const PEM_LINE_LEN: usize = 64;

/// Writes the requests of all parties, and then the signed genesis. The genesis marks the folder as complete,
/// so an interrupted command can be repeated.
///
/// # Errors
/// [`Failure`] if the folder already has a genesis, or if a file cannot be written.
pub(crate) fn write(folder: &Path, signed_genesis: &Envelope, plan: &Plan) -> Result<(), Failure> {
    let genesis_file = folder.join(GENESIS);
    if genesis_file.exists() {
        return Err(FileError::Exists { path: genesis_file }.into());
    }
    let organism = signed_genesis.scope.organism_id;
    write_parties(folder, organism, &plan.parties, plan.certificate_days)?;
    Ok(file::create_file(&genesis_file, &signed_genesis.to_canonical(), Access::Public)?)
}

/// Writes the requests of these parties, and says in README.txt how an authority issues the certificates.
pub(crate) fn write_parties(
    folder: &Path,
    organism: OrganismId,
    parties: &[Enrolment],
    days: u32,
) -> Result<(), Failure> {
    file::create_private_folder(folder)?;
    for party in parties {
        let identity = certificates::identity(organism, party)?;
        let extensions = format!(
            "subjectAltName = URI:{identity}\nkeyUsage = critical, digitalSignature\n\
             extendedKeyUsage = clientAuth, serverAuth\nbasicConstraints = critical, CA:FALSE\n"
        );
        let write = |ending: &str, text: String| {
            file::replace_file(&path(folder, party, ending), text.as_bytes(), Access::Public)
        };
        write("ext", extensions)?;
        write("pub", pem(&certificates::public_key(party)?))?;
    }
    let text = readme(days);
    file::replace_file(&folder.join("README.txt"), text.as_bytes(), Access::Public)?;
    Ok(())
}

fn readme(days: u32) -> String {
    format!(
        "Run this line with the files ca.pem and ca.key of your authority. It issues a certificate for each key:\n\n\
         for key in *.pub; do name=${{key%.pub}}; openssl x509 -new -force_pubkey \"$key\" -subj \"/CN=$name\" \
         -CA ca.pem -CAkey ca.key -days {days} -extfile \"$name.ext\" -out \"$name.pem\"; done\n"
    )
}

/// The public key as PEM.
fn pem(key: &[u8]) -> String {
    let digits = BASE64_STANDARD.encode(key);
    let mut text = "-----BEGIN PUBLIC KEY-----\n".to_owned();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && at % PEM_LINE_LEN == 0 {
            text.push('\n');
        }
        text.push(digit);
    }
    text + "\n-----END PUBLIC KEY-----\n"
}

/// Path of a file of one party, for example `node-n1.pub`.
pub(super) fn path(folder: &Path, party: &Enrolment, ending: &str) -> PathBuf {
    folder.join(format!("{}-{}.{ending}", party.role, party.name))
}

/// Reads the genesis for which the requests were written.
///
/// # Errors
/// [`Failure`] if the plan has changed since then.
pub(super) fn read_genesis(folder: &Path, plan: &Plan) -> Result<Signed<Genesis>, Failure> {
    let file = folder.join(GENESIS);
    let refused = |reason: &str| {
        let text = format!("cannot use {}: {reason}", file.display());
        Failure::new(ExitCode::Usage, text)
            .hint("write new requests with redlatch found sign --requests, and have them signed")
    };
    let envelope = Envelope::from_canonical(&file::read_file(&file)?).ok();
    let signed = envelope.and_then(|it| it.open::<Genesis>().ok());
    let signed = signed.ok_or_else(|| refused("it is not a signed genesis"))?;
    let record = signed.record();
    let planned = genesis::of(plan, *signed.key(), record.created_at, record.nonce)?;
    if planned != *record {
        return Err(refused("the plan has changed since the requests were written"));
    }
    Ok(signed)
}

/// Reads and checks the certificates that the authority has issued.
///
/// # Errors
/// [`Failure`] if a certificate is missing, does not fit its party, or is not valid at `now`.
pub(crate) fn issued(
    folder: &Path,
    authority: &[u8],
    signed_genesis: &Envelope,
    plan: &Plan,
    now: u64,
) -> Result<Vec<PartyCertificate>, Failure> {
    let read = |party: &Enrolment| -> Result<PartyCertificate, Failure> {
        let file = path(folder, party, "pem");
        let pem = file::read_file(&file)?;
        let leaf = certificates::check(authority, signed_genesis.scope.organism_id, party, &pem)?;
        let validity = leaf.validity();
        if !(validity.starts_at_ms..validity.expires_at_ms).contains(&now) {
            let text = format!("{} is not valid now", file.display());
            return Err(Failure::new(ExitCode::Usage, text).hint("issue it again, and check the clock of this machine"));
        }
        Ok(certificates::of_party(party, pem))
    };
    certificates::sorted(plan.parties.iter().map(read))
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, SigningKey};

    use super::super::bundle::Bundle;
    use super::super::samples;
    use super::*;

    #[test]
    fn certificates_of_another_authority_complete_the_bundle() {
        let root = SigningKey::from_seed([9; 32]);
        let plan = samples::plan();
        let made = genesis::of(&plan, root.public_key(), samples::CREATED_AT, Digest::ZERO);
        let made = made.expect("a genesis");
        let signed_genesis = Envelope::sign(made.scope(), &root, &made);
        let folder = tempfile::tempdir().expect("a folder");
        let folder = folder.path();
        // A command that fails halfway can be repeated.
        let obstacle = folder.join("person-anna.ext");
        std::fs::create_dir(&obstacle).expect("created");
        assert!(write(folder, &signed_genesis, &plan).is_err(), "a folder is there");
        std::fs::remove_dir(&obstacle).expect("removed");
        write(folder, &signed_genesis, &plan).expect("written");
        assert!(write(folder, &signed_genesis, &plan).is_err(), "requests are kept");
        let extensions = std::fs::read_to_string(folder.join("person-anna.ext")).expect("a file");
        let uri = format!("URI:spiffe://{}/client/anna\n", made.organism_id());
        assert!(extensions.contains(&uri), "{extensions}");

        let own = samples::bundle(&plan, &root).record;
        for certificate in &own.certificates {
            let name = certificate.party.as_str().replace('/', "-") + ".pem";
            std::fs::write(folder.join(name), &certificate.certificate.0).expect("written");
        }
        let authority = own.authority.0;
        let read = read_genesis(folder, &plan).expect("the same genesis");
        let read = read.envelope();
        let at = |now| issued(folder, &authority, read, &plan, now);
        assert!(at(samples::CREATED_AT + 400 * certificates::DAY_MS).is_err());
        let certificates = at(samples::CREATED_AT).expect("valid");
        assert_eq!(certificates, own.certificates);
        Bundle::sign(&root, read.clone(), &plan, authority.clone(), certificates).expect("fits");

        let mut other = plan.clone();
        other.approvals = 2;
        let refused = read_genesis(folder, &other).expect_err("changed");
        assert!(refused.text.contains("has changed"), "{refused}");
        std::fs::remove_file(folder.join("node-n1.pem")).expect("removed");
        let refused = issued(folder, &authority, read, &plan, samples::CREATED_AT);
        assert!(refused.expect_err("missing").text.contains("node-n1.pem"));
    }

    #[test]
    fn a_public_key_has_the_lines_of_pem() {
        let text = pem(&[0; 91]);
        let lines: Vec<usize> = text.lines().map(str::len).collect();
        assert_eq!(lines, [26, 64, 60, 24]);
    }
}
