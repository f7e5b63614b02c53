//! Makes the founding plan and signs the bundle of an organism of the class "one server", for `redlatch server found`.
//!
//! On separate servers, people do that with `found plan` and `found sign`. Here one command does both, and the key of
//! the certificate authority stays on the server.

use std::collections::BTreeMap;
use std::path::Path;

use redlatch_base::file::{self, Access};
use redlatch_base::world;
use redlatch_client::{Failure, client};
use redlatch_journal::founding::on_one_server;
use redlatch_types::records::{CheckRule, EnrolledKey, PullRequestRules, RefProtection, RootAllowance};
use redlatch_types::{OrganismId, SigningKey};

use super::authority::{AuthorityFiles, CertificateAuthority};
use super::bundle::Bundle;
use super::enrolment::{Enrolment, PartyRole};
use super::plan::{BootChoice, EvidenceRule, Plan};
use super::{certificates, gather, genesis};

/// Certificates last ten years. The authority's key is on the same disk as the certified keys, so a renewal would
/// protect nothing.
const CERTIFICATE_DAYS: u32 = 3_650;

/// What the first constitution says about the repository.
pub(crate) struct RepositoryRules {
    pub(crate) check: CheckRule,
    pub(crate) protection: RefProtection,
    pub(crate) forge: PullRequestRules,
}

/// Returns the plan of an organism that is named after the repository. `site` is the host name of its console, and
/// `origin` is the console's web origin.
pub(crate) fn plan(
    repository: &str,
    site: &str,
    origin: &str,
    parties: Vec<Enrolment>,
    keys: &[EnrolledKey],
    boot_policy: BootChoice,
) -> Plan {
    let mut plan = gather::draft(repository, vec![repository.to_owned()], parties, keys);
    // Only nodes and verifiers get a list of approved builds, and only if the boot policy refuses other builds. The
    // server's administrator is trusted, so sentinel and actuator get no list, and an upgrade needs no act of the root.
    plan.builds.retain(|role, _| boot_policy == BootChoice::Refuse && matches!(role.as_str(), "node" | "verifier"));
    let runners = plan.of_role(PartyRole::Runner).map(|it| it.name.clone()).collect();
    Plan {
        // Accept both kinds of passkey, because a person who joins later may have another kind than the first persons.
        passkey_classes: vec!["hardware".to_owned(), "platform".to_owned()],
        certificate_days: CERTIFICATE_DAYS,
        relying_parties: BTreeMap::from([(site.to_owned(), vec![origin.to_owned()])]),
        boot_policy: Some(boot_policy),
        evidence_rule: Some(EvidenceRule { runners }),
        ..plan
    }
}

/// Signs the genesis, and returns the bundle. Also generates the certificate authority, in the folder `authority`.
pub(crate) fn sign(
    plan: &Plan,
    rules: RepositoryRules,
    allows_autonomy: bool,
    root: &SigningKey,
    authority: &Path,
) -> Result<Bundle, Failure> {
    let mut unsigned = genesis::of(plan, root.public_key(), world::now_unix_ms(), client::random())?;
    unsigned.constitution.checks.push(rules.check);
    unsigned.constitution.protections.push(rules.protection);
    unsigned.constitution.forges.push(rules.forge);
    let mut allowances = vec![RootAllowance::ServedPasskeys];
    allowances.extend(allows_autonomy.then_some(RootAllowance::AgentsAlone));
    // This also computes the constitution's digest again.
    let unsigned = on_one_server(unsigned, &allowances);
    let files = AuthorityFiles::generate("redlatch authority")?;
    file::create_private_folder(authority)?;
    file::replace_file(&authority.join("ca.key"), files.key.as_bytes(), Access::Private)?;
    file::replace_file(&authority.join("ca.pem"), files.certificate.as_bytes(), Access::Public)?;
    let issued = certificates::issue(&CertificateAuthority::open(authority)?, &unsigned, plan)?;
    Bundle::sign(root, genesis::sign(&unsigned, root)?, plan, files.certificate.into_bytes(), issued)
}

/// Issues a certificate, as PEM, for a party that replaces a lost one. It lasts as many days as those of the founding.
pub(crate) fn certify(authority: &Path, organism: OrganismId, party: &Enrolment) -> Result<String, Failure> {
    let key = certificates::public_key(party)?;
    CertificateAuthority::open(authority)?.issue_for(
        organism,
        party.role.tls_role(),
        &party.name,
        &key,
        CERTIFICATE_DAYS,
    )
}
