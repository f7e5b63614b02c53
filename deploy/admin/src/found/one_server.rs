//! The plan and the bundle of an organism of the class "one server".

use std::collections::BTreeMap;
use std::path::Path;

use redlatch_base::file::{self, Access};
use redlatch_base::world;
use redlatch_client::{Failure, client};
use redlatch_journal::founding::on_one_server;
use redlatch_types::records::{Allowance, CheckV1, ForgeRulesV1, HumanKeyV1, ProtectionV1};
use redlatch_types::{OrganismId, SigningKey};

use super::authority::{Authority, AuthorityFiles};
use super::bundle::Bundle;
use super::enrolment::{Enrolment, PartyRole};
use super::plan::{BootChoice, EvidenceRule, Plan};
use super::{certificates, gather, genesis};

/// The authority's key is on the same disk as the certified keys, so a renewal would protect nothing.
const CERTIFICATE_DAYS: u32 = 3_650;

/// What the first constitution says about the repository.
pub(crate) struct RepositoryRules {
    pub(crate) check: CheckV1,
    pub(crate) protection: ProtectionV1,
    pub(crate) forge: ForgeRulesV1,
}

/// The organism gets the repository's name. Its console is at `origin`, on the host `site`.
pub(crate) fn plan(
    repository: &str,
    site: &str,
    origin: &str,
    parties: Vec<Enrolment>,
    keys: &[HumanKeyV1],
    boot_policy: BootChoice,
) -> Plan {
    let mut plan = gather::draft(repository, vec![repository.to_owned()], parties, keys);
    // The administrator is trusted, so sentinel and actuator get no list. An upgrade then needs no act of the root.
    plan.builds.retain(|role, _| boot_policy == BootChoice::Refuse && matches!(role.as_str(), "node" | "verifier"));
    let runners = plan.of_role(PartyRole::Runner).map(|it| it.name.clone()).collect();
    Plan {
        // A later person may have the other kind of passkey.
        passkey_classes: vec!["hardware".to_owned(), "platform".to_owned()],
        certificate_days: CERTIFICATE_DAYS,
        relying_parties: BTreeMap::from([(site.to_owned(), vec![origin.to_owned()])]),
        boot_policy: Some(boot_policy),
        evidence_rule: Some(EvidenceRule { runners }),
        ..plan
    }
}

/// Signs the organism, and writes its new certificate authority to the folder `authority`.
pub(crate) fn sign(
    plan: &Plan,
    rules: RepositoryRules,
    allows_autonomy: bool,
    root: &SigningKey,
    authority: &Path,
) -> Result<Bundle, Failure> {
    let mut made = genesis::of(plan, root.public_key(), world::now_unix_ms(), client::random())?;
    made.constitution.checks.push(rules.check);
    made.constitution.protections.push(rules.protection);
    made.constitution.forges.push(rules.forge);
    let mut allowances = vec![Allowance::ServedPasskeys];
    allowances.extend(allows_autonomy.then_some(Allowance::AgentsAlone));
    // This also computes the constitution's digest again.
    let made = on_one_server(made, &allowances);
    let files = AuthorityFiles::draw("redlatch authority")?;
    file::create_private_folder(authority)?;
    file::replace_file(&authority.join("ca.key"), files.key.as_bytes(), Access::Private)?;
    file::replace_file(&authority.join("ca.pem"), files.certificate.as_bytes(), Access::Public)?;
    let issued = certificates::issue(&Authority::open(authority)?, &made, plan)?;
    Bundle::seal(root, genesis::sign(&made, root)?, plan, files.certificate.into_bytes(), issued)
}

/// A certificate for a replaced party that lasts as long as those of the founding, as PEM.
pub(crate) fn certify(authority: &Path, organism: OrganismId, party: &Enrolment) -> Result<String, Failure> {
    let key = certificates::public_key(party)?;
    Authority::open(authority)?.issue_for(organism, party.role.tls_role(), &party.name, &key, CERTIFICATE_DAYS)
}
