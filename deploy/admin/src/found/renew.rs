//! `redlatch certificate`: renews certificates without a restart.
//!
//! ```text
//!   NAME.enrol ─▶ issue, on the machine with the authority's key ─▶ ROLE-NAME.pem ─▶ install, on the host ─▶ reload
//! ```
//!
//! The private key stays on its host. The new certificate is for the same key, so all pins stay valid. Without the
//! authority's key, `issue` writes requests for another authority.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::certificate::ProcessCertificate;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::transport::{Credentials, Tls, read_certificate};
use redlatch_base::{setup, world};
use redlatch_client::Failure;
use redlatch_client::answer::{InstalledCertificate, IssuedCertificate, IssuedCertificates};
use redlatch_types::OrganismId;

use super::certificates::{self, CertificateAuthority};
use super::enrolment::{self, Enrolment};
use super::requests;
use crate::Advised;
use crate::doctor::configuration::{self, Configuration};
use crate::instance::with_unit_of;

/// The longest validity of a certificate.
const DAYS_MAX: i64 = 3_650;

/// Options of `redlatch certificate issue`.
#[derive(Args)]
pub struct IssueCertificates {
    /// The enrolment file of each party.
    #[arg(required = true, value_name = "ENROLMENT")]
    pub enrolments: Vec<PathBuf>,
    /// Folder with the authority's key (ca.key). Without it, --out gets requests for your own authority.
    #[arg(long, value_name = "DIR")]
    pub authority: Option<PathBuf>,
    /// The organism's genesis.
    #[arg(long, value_name = "GENESIS")]
    pub organism: PathBuf,
    /// Folder for the certificates or the requests. Existing ones are replaced.
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// Days for which the certificates are valid.
    #[arg(long, value_name = "DAYS", default_value_t = 365, value_parser = clap::value_parser!(u32).range(1..=DAYS_MAX))]
    pub days: u32,
}

/// Options of `redlatch certificate install`.
#[derive(Args)]
pub struct InstallCertificate {
    /// The new certificate.
    #[arg(value_name = "CERTIFICATE")]
    pub certificate: PathBuf,
    /// Folder with the configuration of this host. The command also searches the folders below it.
    #[arg(long, value_name = "DIR", default_value = "/etc/redlatch")]
    pub folder: PathBuf,
}

/// Issues certificates for enrolled parties, or writes requests for another authority.
///
/// # Errors
/// [`Failure`] if a file cannot be read. Nothing is written then.
pub fn issue(arguments: &IssueCertificates) -> Result<Advised<IssuedCertificates>, Failure> {
    if !(1..=DAYS_MAX).contains(&arguments.days.into()) {
        let text = format!("a certificate is valid for 1 to {DAYS_MAX} days");
        return Err(Failure::new(ExitCode::Usage, text));
    }
    let organism = setup::read_genesis(&arguments.organism)?;
    let organism = organism.record().organism_id();
    // Read all before writing any, so that a wrong enrolment leaves nothing half done.
    let parties = arguments.enrolments.iter().map(|it| enrolment::read(it));
    let parties: Vec<Enrolment> = parties.collect::<Result<_, _>>()?;
    let out = &arguments.out;
    let days = arguments.days;
    let ending = match &arguments.authority {
        Some(folder) => {
            write_certificates(&CertificateAuthority::open(folder)?, organism, &parties, days, out)?;
            "pem"
        }
        None => {
            requests::write_parties(out, organism, &parties, days)?;
            "pub"
        }
    };
    let certificates = parties.iter().map(|party| IssuedCertificate {
        party: party.party(),
        fingerprint: party.fingerprint(),
        file: requests::path(out, party, ending).display().to_string(),
    });
    let answer = IssuedCertificates { certificates: certificates.collect() };
    Ok(Advised::new(answer).and_if(arguments.authority.is_none(), requests::NEXT))
}

/// Issues all certificates, and then writes them.
fn write_certificates(
    authority: &CertificateAuthority,
    organism: OrganismId,
    parties: &[Enrolment],
    days: u32,
    out: &Path,
) -> Result<(), Failure> {
    let issue = |party: &Enrolment| {
        let key = certificates::public_key(party)?;
        authority.issue_for(organism, party.role.tls_role(), &party.name, &key, days)
    };
    let issued: Vec<String> = parties.iter().map(issue).collect::<Result<_, Failure>>()?;
    file::create_private_folder(out)?;
    for (party, pem) in parties.iter().zip(&issued) {
        let path = requests::path(out, party, "pem");
        file::replace_file(&path, pem.as_bytes(), Access::Public)?;
    }
    Ok(())
}

/// Replaces the certificate of this host with a newer one. A repeat writes nothing.
///
/// # Errors
/// [`Failure`] if the host's processes would refuse it, or if it expires no later than the certificate in use.
pub fn install(arguments: &InstallCertificate) -> Result<InstalledCertificate, Failure> {
    let path = &arguments.certificate;
    let folder = &arguments.folder;
    let new = read_certificate(path)?;
    let bytes = file::read_file(path)?;
    let holder = new.identity.short();
    // Find the configurations whose certificate has the same identity: in `folder`, or else in the folders below it.
    let mut configurations = Vec::new();
    for (_, found) in configuration::find(folder) {
        let configuration = found?;
        if read_certificate(&configuration.tls.certificate)?.identity == new.identity {
            configurations.push(configuration);
        }
    }
    if configurations.is_empty() {
        let below = configuration::find_below(folder).into_iter().filter_map(|(_, found)| found.ok());
        configurations.extend(below.filter(|candidate| {
            read_certificate(&candidate.tls.certificate).is_ok_and(|old| old.identity == new.identity)
        }));
    }
    if configurations.is_empty() {
        let text = format!("no configuration in {} is that of {holder}", folder.display());
        return Err(Failure::new(ExitCode::Refused, text)
            .hint("install the certificate on the host of its holder, or name another --folder"));
    }
    // Several configurations may name the same file.
    let mut files = BTreeSet::new();
    for Configuration { tls, .. } in &configurations {
        let now_ms = world::now_unix_ms();
        let is_repeat = file::read_file(&tls.certificate)? == bytes && now_ms < new.validity().expires_at_ms;
        if !is_repeat {
            check_renewal(path, &new, &read_certificate(&tls.certificate)?, tls, now_ms)?;
            files.insert(tls.certificate.as_path());
        }
    }
    for target in &files {
        file::replace_file(target, &bytes, Access::Public)?;
    }
    Ok(InstalledCertificate {
        holder,
        files: files.iter().map(|it| it.display().to_string()).collect(),
        expires_at_ms: new.validity().expires_at_ms.into(),
        reload: configurations.iter().filter_map(reload_command).collect(),
    })
}

/// The command that makes the running process read its certificate again. `None` if its kind has no such command.
fn reload_command(configuration: &Configuration) -> Option<String> {
    Some(with_unit_of(configuration.path.parent()?, configuration.kind.reload?))
}

/// Refuses a certificate that the running process would refuse at its reload, or that is no newer than the old one.
fn check_renewal(
    path: &Path,
    new: &ProcessCertificate,
    old: &ProcessCertificate,
    tls: &Tls,
    now_ms: u64,
) -> Result<(), Failure> {
    let refuse = |why: &str, hint: &str| {
        let text = format!("{} {why}", path.display());
        Err(Failure::new(ExitCode::Refused, text).hint(hint))
    };
    // Loading the credentials checks the certificate's key, organism and issuer, and this party's own pin.
    Credentials::load(&Tls { certificate: path.to_owned(), ..tls.clone() })?;
    let validity = new.validity();
    if now_ms < validity.starts_at_ms || now_ms >= validity.expires_at_ms {
        return refuse("is not valid now", "set the clock of this host, or have a new certificate issued");
    }
    if validity.expires_at_ms <= old.validity().expires_at_ms {
        return refuse(
            "expires no later than the certificate in use",
            "nothing has to be done, or have one issued for more --days",
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rcgen::{KeyPair, date_time_ymd};
    use redlatch_base::{PeerIdentity, Role};
    use redlatch_fakes::certificates::{Authority as FakeAuthority, leaf, uri};
    use redlatch_types::{Digest, Envelope, SigningKey};

    use super::super::{genesis, samples};
    use super::*;

    /// A host with the certificate of `operator/anna`, and the authority that issued it.
    struct Host {
        folder: tempfile::TempDir,
        authority: FakeAuthority,
        key: KeyPair,
    }

    impl Host {
        fn new() -> Host {
            let folder = tempfile::tempdir().expect("a temporary folder");

            let host = Host {
                folder,
                authority: FakeAuthority::root(),
                key: KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key"),
            };
            host.write("ca.pem", &host.authority.pem);
            host.write("tls.key", &host.key.serialize_pem());
            host.write("tls.pem", &host.issue("anna", 2090));
            let organism = Digest::of(b"organism");
            let tls = format!(
                "[tls]\norganism = \"{organism}\"\ncertificate = \"tls.pem\"\nkey = \"tls.key\"\n\
                 authority = \"ca.pem\"\n"
            );
            host.write("client.toml", &tls);
            host
        }

        fn write(&self, name: &str, text: &str) {
            let path = self.folder.path().join(name);
            file::replace_file(&path, text.as_bytes(), Access::Private).expect("written");
        }

        fn issue(&self, name: &str, until: i32) -> String {
            let organism = OrganismId(Digest::of(b"organism"));
            let identity = PeerIdentity::new(organism, Role::Operator, name).expect("a name");
            let mut params = leaf(vec![uri(identity)]);
            params.not_after = date_time_ymd(until, 1, 1);
            self.authority.sign(&params, &self.key).pem()
        }

        fn install(&self, certificate: &str) -> Result<InstalledCertificate, Failure> {
            self.write("new.pem", certificate);
            let arguments = InstallCertificate {
                certificate: self.folder.path().join("new.pem"),
                folder: self.folder.path().to_owned(),
            };
            install(&arguments)
        }

        fn in_use(&self) -> Vec<u8> {
            file::read_file(&self.folder.path().join("tls.pem")).expect("readable")
        }
    }

    #[test]
    fn a_later_party_gets_the_same_request_as_at_the_founding() {
        let root = SigningKey::from_seed([9; 32]);
        let plan = samples::plan();
        let made = genesis::of(&plan, root.public_key(), samples::CREATED_AT, Digest::ZERO);
        let made = made.expect("a genesis");
        let sealed = Envelope::sign(made.scope(), &root, &made);
        let folder = tempfile::tempdir().expect("a folder");
        let path = |name: &str| folder.path().join(name);
        requests::write(&path("founding"), &sealed, &plan).expect("written");
        let party = &plan.parties[0];
        let text = enrolment::print(party).expect("an enrolment");
        std::fs::write(path("later.enrol"), text).expect("written");
        let arguments = IssueCertificates {
            enrolments: vec![path("later.enrol")],
            authority: None,
            organism: path("founding/genesis.cbor"),
            out: path("later"),
            days: plan.certificate_days,
        };
        issue(&arguments).expect("requests");
        let names = ["README.txt", "node-n1.ext", "node-n1.pub"];
        for name in names {
            let read = |of: &str| std::fs::read_to_string(path(of).join(name)).expect("a file");
            assert_eq!(read("later"), read("founding"), "{name}");
        }
        let endless = IssueCertificates { days: u32::MAX, ..arguments };
        assert_eq!(issue(&endless).expect_err("too long").code, ExitCode::Usage);
        let written = std::fs::read_dir(path("later")).expect("a folder");
        assert_eq!(written.count(), names.len());
    }

    #[test]
    fn installs_a_certificate_that_expires_later() {
        let host = Host::new();
        let newer = host.issue("anna", 2095);
        host.install(&newer).expect("installed");
        assert_eq!(host.in_use(), newer.as_bytes());
        assert!(host.install(&newer).expect("a repeat").files.is_empty());
    }

    #[test]
    fn refuses_an_older_certificate_one_of_another_party_and_one_for_another_key() {
        let mut host = Host::new();
        let before = host.in_use();
        let refused = |host: &Host, certificate: &str, words: &str| {
            let failure = host.install(certificate).expect_err("refused");
            assert!(failure.text.contains(words), "{failure}");
            assert_eq!(host.in_use(), before);
        };
        refused(&host, &host.issue("anna", 2090), "expires no later");
        refused(&host, &host.issue("anna", 2020), "expired");
        refused(&host, &host.issue("bob", 2095), "no configuration");
        host.key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        refused(&host, &host.issue("anna", 2095), "does not belong");
    }
}
