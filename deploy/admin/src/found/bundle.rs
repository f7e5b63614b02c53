//! The one file that the root gives to every host of a new organism. `redlatch found sign` writes it, and
//! `redlatch install` reads it.
//!
//! ```text
//!   Envelope signed by the root ─▶ FoundingBundle ─┬▶ genesis, signed by the same root
//!                                            ├▶ founding plan: addresses, rules, builds
//!                                            └▶ authority, and one certificate for each party
//! ```
//!
//! The bundle contains no private key. A bundle is checked in the same way before it is written and after it is read.

use std::collections::BTreeMap;
use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_base::file;
use redlatch_client::Failure;
use redlatch_types::builds::BootPolicy;
use redlatch_types::records::{FoundingBundle, Genesis, PartyCertificate, fingerprint};
use redlatch_types::{Bytes, Canonical, Digest, Envelope, SigningKey};

use super::genesis::try_genesis;
use super::plan::{self, Plan};
use super::{certificates, genesis};

/// A bundle whose parts fit together.
#[derive(Clone, Debug)]
pub(crate) struct Bundle {
    pub envelope: Envelope,
    pub record: FoundingBundle,
    pub genesis: Genesis,
    pub(crate) plan: Plan,
}

impl Bundle {
    /// Reads a bundle, and checks it as [`Bundle::of`] does.
    pub(crate) fn read(path: &Path) -> Result<Bundle, Failure> {
        let bytes = file::read_file(path)?;
        let envelope = Envelope::from_canonical(&bytes)
            .map_err(|_| wrong(&"it is no file of redlatch found sign or redlatch admit, or it was cut off"));
        let bundle = envelope.and_then(Bundle::of);
        bundle
            .map_err(|failure| Failure { text: format!("cannot use {}: {}", path.display(), failure.text), ..failure })
    }

    /// Signs a bundle.
    ///
    /// # Errors
    /// [`Failure`] if a host would refuse it.
    pub(crate) fn sign(
        root: &SigningKey,
        genesis: Envelope,
        plan: &Plan,
        authority: Vec<u8>,
        certificates: Vec<PartyCertificate>,
    ) -> Result<Bundle, Failure> {
        let record = FoundingBundle {
            plan: Bytes(plan::print(plan)?.into_bytes()),
            authority: Bytes(authority),
            certificates,
            genesis,
        };
        Bundle::of(Envelope::try_sign(record.genesis.scope, root, &record)?)
    }

    /// Opens a bundle. One root must have signed it and its genesis. Genesis and plan must name the same parties and
    /// keys, and each party must have a certificate.
    ///
    /// # Errors
    /// [`Failure`] with the first part that does not fit.
    pub(crate) fn of(envelope: Envelope) -> Result<Bundle, Failure> {
        let signed = envelope.open::<FoundingBundle>();
        let record = signed.map_err(|error| wrong(&error))?.record().clone();
        let genesis = record.genesis.open::<Genesis>();
        let genesis = genesis.map_err(|error| wrong(&format!("genesis: {error}")))?;
        if genesis.key() != &envelope.key || genesis.scope() != &envelope.scope {
            return Err(wrong(&"another root has signed its genesis"));
        }
        try_genesis(&record.genesis)?;
        let genesis = genesis.record().clone();
        let plan = plan::parse(&record.plan.0);
        let plan = plan.map_err(|why| wrong(&format!("plan: {why}")))?;
        check_plan(&plan, &genesis)?;
        check_certificates(&record, &plan, &genesis)?;
        Ok(Bundle { envelope, record, genesis, plan })
    }

    /// Digest of the whole file. Each party names this digest when it agrees to begin the journal.
    pub(crate) fn digest(&self) -> Digest {
        self.envelope.evidence_digest()
    }

    /// A short form of the digest, which two people compare by voice: 24 hexadecimal digits in groups of four.
    pub(crate) fn fingerprint(&self) -> String {
        fingerprint(&self.digest())
    }
}

/// Checks that the genesis matches the plan. Builds a genesis from the plan, and compares the values that the plan
/// states. The other values are not compared, because they may depend on the release that built the genesis.
fn check_plan(plan: &Plan, genesis: &Genesis) -> Result<(), Failure> {
    let root = genesis.kernel.pinned_external_root_key;
    let planned = genesis::of(plan, root, genesis.created_at, genesis.nonce)?;
    let evidence_rule = |genesis: &Genesis| {
        let runners = genesis.constitution.evidence.clone().map(|rule| rule.runners);
        (genesis.kernel.evidence_rule_required, runners)
    };
    let differences = [
        ("kind", planned.kind != genesis.kind),
        ("name", planned.organism_name != genesis.organism_name),
        ("nodes, verifiers, sentinel or actuator", planned.roster != genesis.roster),
        ("subjects", planned.subjects != genesis.subjects),
        ("evidence rule", evidence_rule(&planned) != evidence_rule(genesis)),
        ("boot policy", plan.boot_policy() != BootPolicy::of(&genesis.kernel)),
        ("passkeys", planned.human_keys != genesis.human_keys),
        (
            "number of approvals",
            planned.constitution.human_approvals_required != genesis.constitution.human_approvals_required,
        ),
    ];
    match differences.iter().find(|(_, differs)| *differs) {
        None => Ok(()),
        Some((what, _)) => Err(wrong(&format!("plan and genesis differ: {what}"))),
    }
}

fn check_certificates(bundle: &FoundingBundle, plan: &Plan, genesis: &Genesis) -> Result<(), Failure> {
    let issued = bundle.certificates.iter();
    let issued = issued.map(|entry| (entry.party.as_str(), &entry.certificate));
    let issued: BTreeMap<_, _> = issued.collect();
    if issued.len() != bundle.certificates.len() || issued.len() != plan.parties.len() {
        return Err(wrong(&"it has not exactly one certificate for each party"));
    }
    for party in &plan.parties {
        let name = party.party();
        let certificate = issued.get(name.as_str());
        let certificate = certificate.ok_or_else(|| wrong(&format!("{name} has no certificate")))?;
        let authority = &bundle.authority.0;
        let organism = genesis.organism_id();
        certificates::check(authority, organism, party, &certificate.0)?;
    }
    Ok(())
}

fn wrong(fault: &dyn std::fmt::Display) -> Failure {
    Failure::new(ExitCode::Usage, format!("the bundle is wrong: {fault}"))
        .hint("copy the bundle again from the machine of the root")
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::Text;

    use super::super::samples;
    use super::*;

    fn root() -> SigningKey {
        SigningKey::from_seed([9; 32])
    }

    /// The bundle with a change, signed by `root`.
    fn changed(bundle: &Bundle, root: &SigningKey, change: impl FnOnce(&mut FoundingBundle)) -> String {
        let mut record = bundle.record.clone();
        change(&mut record);
        let envelope = Envelope::sign(record.genesis.scope, root, &record);
        Bundle::of(envelope).expect_err("refused").text
    }

    #[test]
    fn a_bundle_survives_its_file() {
        let bundle = samples::bundle(&samples::plan(), &root());
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("acme.bundle");
        let bytes = bundle.envelope.to_canonical();
        std::fs::write(&path, &bytes).expect("written");
        let read = Bundle::read(&path).expect("a bundle");
        assert_eq!(read.record, bundle.record);
        assert_eq!(read.plan, bundle.plan);
        assert_eq!(read.fingerprint(), bundle.fingerprint());
        assert_eq!(read.fingerprint().len(), 29);
        std::fs::write(&path, &bytes[..bytes.len() - 1]).expect("written");
        let refused = Bundle::read(&path).expect_err("refused").text;
        assert!(refused.contains("acme.bundle"), "{refused}");
    }

    #[test]
    fn refuses_a_bundle_of_another_root() {
        let bundle = samples::bundle(&samples::plan(), &root());
        let other = SigningKey::from_seed([8; 32]);
        let text = changed(&bundle, &other, |_| {});
        assert!(text.contains("another root"), "{text}");
        let mut envelope = bundle.envelope.clone();
        envelope.signature.0[0] ^= 1;
        let text = Bundle::of(envelope).expect_err("refused").text;
        assert!(text.contains("signature"), "{text}");
    }

    #[test]
    fn refuses_parts_that_do_not_fit() {
        let plan = samples::plan();
        let bundle = samples::bundle(&plan, &root());
        let mut other = plan.clone();
        other.parties[0].keys = other.parties[1].keys.clone();
        let other = plan::print(&other).expect("a plan");
        let text = changed(&bundle, &root(), |it| it.plan = Bytes(other.into_bytes()));
        assert!(text.contains("nodes"), "{text}");
        let text = changed(&bundle, &root(), |it| drop(it.certificates.pop()));
        assert!(text.contains("one certificate"), "{text}");
        let text = changed(&bundle, &root(), |it| {
            it.certificates[0].party = Text::lossy("node/n9");
        });
        assert!(text.contains("has no certificate"), "{text}");
        let text = changed(&bundle, &root(), |it| {
            let first = it.certificates[0].certificate.clone();
            it.certificates[1].certificate = first;
        });
        assert!(text.contains("it is for"), "{text}");
        let foreign = samples::bundle(&plan, &root()).record.authority;
        let text = changed(&bundle, &root(), |it| it.authority = foreign);
        assert!(text.contains("another authority"), "{text}");
    }

    #[test]
    fn refuses_a_genesis_without_the_evidence_rule_of_its_plan() {
        let bundle = samples::bundle(&samples::plan(), &root());
        let promised = Plan { evidence_rule: Some(plan::EvidenceRule::default()), ..bundle.plan };
        let text = check_plan(&promised, &bundle.genesis).expect_err("refused").text;
        assert!(text.contains("evidence rule"), "{text}");
    }

    #[test]
    fn refuses_a_certificate_for_another_key() {
        let plan = samples::plan();
        let bundle = samples::bundle(&plan, &root());
        let mut other = plan.clone();
        other.parties[0].tls_key = plan.parties[1].tls_key.clone();
        let other = plan::print(&other).expect("a plan");
        let text = changed(&bundle, &root(), |it| it.plan = Bytes(other.into_bytes()));
        assert!(text.contains("another key"), "{text}");
    }
}
