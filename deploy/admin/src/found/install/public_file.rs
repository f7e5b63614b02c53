//! The public file that `redlatch install` takes as its argument. This module checks the file against the host's
//! enrolment from `redlatch enrol`, and derives the content of the files in the party's folder.

use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_base::{file, world};
use redlatch_client::Failure;
use redlatch_terminal::output;
use redlatch_types::limits::DAY_MS;
use redlatch_types::records::{Genesis, fingerprint};
use redlatch_types::{Canonical, Digest, OrganismId};

use crate::found::act_file::{ActFile, EncodedActFile, PinnedFiles};
use crate::found::admission::{AdmissionFile, EncodedAdmissionFile};
use crate::found::authority::self_signed;
use crate::found::bundle::Bundle;
use crate::found::configs::{self, HostSettings, OrganismSettings};
use crate::found::enrolment::Enrolment;
use crate::found::plan::Plan;
use crate::found::{certificates, enrol, genesis};

/// Name of the party's certificate in its folder.
pub(super) const CERTIFICATE: &str = "tls/tls.pem";
/// Validity of the first certificate of a party that is installed from an act of the root.
const FIRST_CERTIFICATE_MS: u64 = 365 * DAY_MS;

/// A file without secrets that tells a party about its organism.
#[derive(Clone, Debug)]
pub(crate) enum PublicFile {
    /// Installs the parties of a founding.
    Bundle(Box<Bundle>),
    /// Installs a party that joins later.
    Admission(Box<AdmissionFile>),
    /// An act of the root. Installs a party that replaces a lost one.
    Act(Box<ActFile>),
}

impl PublicFile {
    /// Reads the file, and detects its kind.
    pub(super) fn read(path: &Path) -> Result<PublicFile, Failure> {
        let bytes = file::read_file(path)?;
        if let Ok(record) = EncodedActFile::from_canonical(&bytes) {
            return Ok(PublicFile::Act(Box::new(ActFile::of(record)?)));
        }
        Ok(match EncodedAdmissionFile::from_canonical(&bytes) {
            Ok(record) => PublicFile::Admission(Box::new(AdmissionFile::of(record)?)),
            Err(_) => PublicFile::Bundle(Box::new(Bundle::read(path)?)),
        })
    }

    /// The name under which the party's folder keeps a copy of this file.
    pub(super) fn name(&self) -> &'static str {
        match self {
            PublicFile::Bundle(_) => "bundle",
            PublicFile::Admission(_) => "admission",
            PublicFile::Act(_) => "act",
        }
    }

    pub(super) fn is_for_effector(&self) -> bool {
        matches!(self, PublicFile::Admission(it) if it.record.effector_port.is_some())
    }

    /// The person who sends this file, and reads its fingerprint aloud for comparison.
    pub(super) fn sender(&self) -> &'static str {
        match self {
            PublicFile::Bundle(_) | PublicFile::Act(_) => "the root's holder",
            PublicFile::Admission(_) => "the operator",
        }
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        match self {
            PublicFile::Bundle(it) => it.envelope.to_canonical(),
            PublicFile::Admission(it) => it.to_bytes(),
            PublicFile::Act(it) => it.record.to_canonical(),
        }
    }

    pub(crate) fn fingerprint(&self) -> String {
        match self {
            PublicFile::Bundle(it) => it.fingerprint(),
            PublicFile::Admission(_) | PublicFile::Act(_) => fingerprint(&Digest::of(&self.to_bytes())),
        }
    }

    pub(super) fn genesis(&self) -> &Genesis {
        match self {
            PublicFile::Bundle(it) => &it.genesis,
            PublicFile::Admission(it) => &it.genesis,
            PublicFile::Act(it) => &it.genesis,
        }
    }

    /// Checks that the file is for exactly this enrolment.
    pub(super) fn check_party(&self, party: &Enrolment) -> Result<(), Failure> {
        match self {
            PublicFile::Bundle(it) => check_enrolled(party, &it.plan),
            PublicFile::Act(it) if it.admits(party) => Ok(()),
            PublicFile::Act(_) => {
                let text =
                    format!("the act does not name {} with the fingerprint {}", party.party(), party.fingerprint());
                Err(Failure::new(ExitCode::Refused, text)
                    .hint("only a replaced party installs an act; name its --folder, or draft an act with --replace"))
            }
            PublicFile::Admission(it) if it.record.admission.enrolment.0 == party.to_json() => Ok(()),
            PublicFile::Admission(admission_file) => {
                let admitted = admission_file.record.admission.fingerprint();
                let enrolled = party.fingerprint();
                let text = format!(
                    "the file admits the party with the fingerprint {admitted}, but {} has {enrolled}",
                    party.party()
                );
                Err(Failure::new(ExitCode::Refused, text).hint("name the folder of the admitted party with --folder, or get this party's own file from the operator"))
            }
        }
    }

    /// Checks that the other parties would accept this party now.
    pub(super) fn check_validity(&self, party: &Enrolment) -> Result<(), Failure> {
        match self {
            PublicFile::Bundle(it) => check_certificate(party, it),
            PublicFile::Act(_) => Ok(()),
            PublicFile::Admission(it) if world::now_unix_ms() < it.record.admission.expires_at => Ok(()),
            PublicFile::Admission(admission_file) => {
                let text =
                    format!("the admission has ended at {}", output::time(admission_file.record.admission.expires_at));
                Err(Failure::new(ExitCode::Refused, text)
                    .hint("check the clock of this host; if it is right, ask the operator for redlatch admit --renew"))
            }
        }
    }

    /// Returns the name and content of each file to install in `folder`. The copy of this public file comes last, so
    /// the copy exists only after a complete installation. `issued` is a certificate that a company's authority has
    /// issued for an admitted party.
    ///
    /// # Errors
    /// [`Failure`] if a setting or the certificate does not fit.
    pub(crate) fn files(
        &self,
        party: &Enrolment,
        folder: &Path,
        host: &HostSettings,
        issued: Option<&Path>,
    ) -> Result<Vec<(&'static str, Vec<u8>)>, Failure> {
        let mut settings = toml::Table::new();
        let (mut files, organism_settings) = match self {
            PublicFile::Bundle(bundle) => {
                let mut files = vec![
                    ("genesis.cbor", bundle.record.genesis.to_canonical()),
                    ("tls/ca.pem", bundle.record.authority.0.clone()),
                    (CERTIFICATE, certificate(bundle, party)?.to_vec()),
                ];
                files.extend(configs::builds(&bundle.plan, party.role).map(|list| ("builds.txt", list.into_bytes())));
                (files, OrganismSettings::of_bundle(bundle)?)
            }
            PublicFile::Admission(admission_file) => {
                let files = vec![
                    ("genesis.cbor", admission_file.record.genesis.to_canonical()),
                    ("tls/ca.pem", admission_file.record.authority.0.clone()),
                    (CERTIFICATE, admitted_certificate(admission_file, party, folder, issued)?),
                    ("tls/roster.cbor", admission_file.roster.to_canonical()),
                ];
                (files, admission_file.organism_settings(party.port_offset))
            }
            PublicFile::Act(act_file) => {
                let setup = &act_file.record.setup;
                let expires_at = world::now_unix_ms() + FIRST_CERTIFICATE_MS;
                let pinned = PinnedFiles::find(party.role, &act_file.act.roster, &setup.pinned)?;
                let mut files = vec![
                    ("genesis.cbor", setup.genesis.to_canonical()),
                    ("tls/ca.pem", setup.authority.0.clone()),
                    (CERTIFICATE, self_signed_certificate(act_file.genesis.organism_id(), party, folder, expires_at)?),
                    ("tls/roster.cbor", act_file.act.roster.to_canonical()),
                ];
                files.extend(pinned.files);
                settings = pinned.settings;
                (files, act_file.organism_settings(party))
            }
        };
        files.insert(1, ("trust-policy.txt", genesis::policy(self.genesis())?.to_string().into_bytes()));
        for (name, text) in configs::print(party, &organism_settings, host)? {
            files.push((name, configs::with_settings(text, &settings)?.into_bytes()));
        }
        files.push((self.name(), self.to_bytes()));
        Ok(files)
    }
}

/// The certificate of an admitted party, as PEM: the file `issued` if given, or else a self-signed certificate. The
/// certificate must not outlast the admission.
fn admitted_certificate(
    admitted: &AdmissionFile,
    party: &Enrolment,
    folder: &Path,
    issued: Option<&Path>,
) -> Result<Vec<u8>, Failure> {
    let organism = admitted.genesis.organism_id();
    let expires_at = admitted.record.admission.expires_at;
    let Some(path) = issued else {
        return self_signed_certificate(organism, party, folder, expires_at);
    };
    let pem = file::read_file(path)?;
    let leaf = certificates::check(&admitted.record.authority.0, organism, party, &pem)?;
    if leaf.validity().expires_at_ms > expires_at {
        let text =
            format!("{} lasts longer than the admission, which ends at {}", path.display(), output::time(expires_at));
        return Err(Failure::new(ExitCode::Refused, text).hint("have it issued for fewer days"));
    }
    Ok(pem)
}

/// A certificate that the party signs itself.
fn self_signed_certificate(
    organism: OrganismId,
    party: &Enrolment,
    folder: &Path,
    expires_at: u64,
) -> Result<Vec<u8>, Failure> {
    let key = enrol::tls_key(&folder.join("tls/tls.key"))?;
    // The validity begins a day early, because clocks differ. It ends a second early, because a certificate stays valid
    // during its whole last second.
    let validity = world::now_unix_ms().saturating_sub(DAY_MS)..=expires_at.saturating_sub(1_000);
    Ok(self_signed(&certificates::identity(organism, party)?, &key, validity)?.into_bytes())
}

/// Checks that the organism was founded with exactly this enrolment.
fn check_enrolled(party: &Enrolment, plan: &Plan) -> Result<(), Failure> {
    let name = party.party();
    let refuse = |text: String, hint: &str| Err(Failure::new(ExitCode::Refused, text).hint(hint));
    match plan.parties.iter().find(|it| it.party() == name) {
        Some(enrolled) if enrolled == party => Ok(()),
        Some(_) => refuse(
            format!("{}.enrol differs from what the root has signed for {name}", party.name),
            "restore the file that was sent to the root's holder, or have a new bundle signed with this one; \
             in a running organism, see docs/runbook/lost-server.md",
        ),
        None => refuse(
            format!("the bundle is for other hosts: it does not name {name}"),
            "get the bundle of this host's organism from the root's holder",
        ),
    }
}

/// The certificate of a party in the bundle, as PEM.
fn certificate<'a>(bundle: &'a Bundle, party: &Enrolment) -> Result<&'a [u8], Failure> {
    let name = party.party();
    let entry = bundle.record.certificates.iter().find(|it| it.party.as_str() == name);
    entry.map(|it| it.certificate.as_ref()).ok_or_else(|| {
        let text = format!("the bundle has no certificate for {name}");
        Failure::new(ExitCode::Refused, text).hint("ask the root's holder for a complete bundle")
    })
}

/// Checks that the other parties would accept the certificate in the bundle now.
fn check_certificate(party: &Enrolment, bundle: &Bundle) -> Result<(), Failure> {
    let authority = &bundle.record.authority.0;
    let organism = bundle.genesis.organism_id();
    let pem = certificate(bundle, party)?;
    let validity = certificates::check(authority, organism, party, pem)?.validity();
    let now = world::now_unix_ms();
    let (what, at, hint) = if now >= validity.expires_at_ms {
        let hint = "check the clock of this host; if it is right, ask the root's holder for a new bundle";
        ("expired at", validity.expires_at_ms, hint)
    } else if now < validity.starts_at_ms {
        let hint = "set the clock of this host, then repeat the command";
        ("is not valid before", validity.starts_at_ms, hint)
    } else {
        return Ok(());
    };
    let name = party.party();
    let at = output::time(at);
    let text = format!("the certificate of {name} {what} {at}");
    Err(Failure::new(ExitCode::Refused, text).hint(hint))
}
