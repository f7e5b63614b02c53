//! Checks a founding plan, `founding.toml`, before the root signs it.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_client::answer::AbsenceTolerance;
use redlatch_client::deciders::{RECOVERY_ACTIONS, SECOND_KEY};
use redlatch_journal::decide::origin_is_sound;
use redlatch_journal::webauthn::{CREDENTIAL_ID_LEN_MAX, CredentialKey};
use redlatch_link::prefix::Realms;
use redlatch_types::builds::BootPolicy;
use redlatch_types::limits::{APPROVALS_PER_INTENT_MAX, RUN_PARTIES_MAX};
use redlatch_types::records::{AttestationClass, ORGANISM_REALM, Text};
use redlatch_types::sentinel_rules::EVERY_ADDED;
use redlatch_types::{Digest, Name};

use super::configs::stops::own_resources;
use super::enrolment::{Enrolment, PartyRole};
use super::genesis;
use super::plan::{Passkey, Plan};

/// How many verifiers must approve a decision, and in how many failure domains they must be. This is the kernel's
/// minimum.
const VOTES_REQUIRED: usize = 3;
const VERIFIERS: usize = 4;
/// Longest validity of a certificate, in days.
const CERTIFICATE_DAYS_MAX: u32 = 3_650;

/// The mistakes that prevent signing, one sentence each: the nodes would refuse the plan, or the organism could never
/// decide anything.
pub(crate) fn problems(plan: &Plan) -> Vec<String> {
    let mut problems = number_problems(plan);
    for party in &plan.parties {
        if let Err(mistake) = party.check() {
            problems.push(format!("{}: {mistake}", party.party()));
        }
    }
    problems.extend(duplicate_problems(plan));
    problems.extend(build_problems(plan));
    problems.extend(setting_problems(plan));
    problems.extend(sentinel_problems(plan));
    problems.extend(evidence_problems(plan));
    problems.extend(relying_party_problems(plan));
    problems.extend(passkey_problems(plan));
    problems.extend(approval_problems(plan));
    problems
}

/// One warning for each person who has only one passkey, and so could not approve after losing it.
pub(crate) fn warnings(plan: &Plan) -> Vec<String> {
    let approvers = approvers(plan);
    let with_one_passkey = approvers.iter().filter(|(_, keys)| **keys == 1);
    with_one_passkey.map(|(person, _)| format!("person/{person} has one passkey; {SECOND_KEY}")).collect()
}

/// Wrong numbers of parties.
fn number_problems(plan: &Plan) -> Vec<String> {
    let count = |role| plan.of_role(role).count();
    let mut problems = Vec::new();
    let nodes = count(PartyRole::Node);
    if nodes != 3 && nodes != 5 {
        problems.push(format!("the plan has {nodes} nodes: enrol 3 or 5"));
    }
    let verifiers = count(PartyRole::Verifier);
    let domains: BTreeSet<&str> = plan.of_role(PartyRole::Verifier).map(|it| it.domain.as_str()).collect();
    if verifiers != VERIFIERS {
        problems.push(format!("the plan has {verifiers} verifiers: enrol exactly 4"));
    } else if domains.len() < VOTES_REQUIRED && !plan.is_one_server() {
        problems.push(format!("the 4 verifiers are in {} failure domains: place them in at least 3", domains.len()));
    }
    for role in [PartyRole::Sentinel, PartyRole::Actuator] {
        let found = count(role);
        if found != 1 {
            problems.push(format!("the plan has {found} parties with the role {role}: enrol exactly one"));
        }
    }
    let mut needed = vec![PartyRole::Operator];
    if !plan.repositories.is_empty() {
        needed.extend([PartyRole::Gate, PartyRole::Runner]);
    }
    for role in needed.into_iter().filter(|it| count(*it) == 0) {
        problems
            .push(format!("the plan has no party with the role {role}: create one with redlatch enrol {role} NAME"));
    }
    if count(PartyRole::Person) < 2 {
        problems.push(
            "the plan has fewer than two persons: enrol another one, because no person approves their own proposals"
                .to_owned(),
        );
    }
    problems
}

/// Mistakes in the evidence rule.
fn evidence_problems(plan: &Plan) -> Vec<String> {
    let Some(rule) = &plan.evidence_rule else {
        return Vec::new();
    };
    let unknown = rule.runners.iter().filter(|name| plan.of_role(PartyRole::Runner).all(|it| it.name != **name));
    let mut problems = Vec::from_iter(
        unknown.map(|runner| format!("the evidence rule lists {runner}, which is no runner of the plan")),
    );
    let has_duplicate = BTreeSet::from_iter(&rule.runners).len() < rule.runners.len();
    if has_duplicate || rule.runners.len() > RUN_PARTIES_MAX {
        problems.push(format!(
            "the evidence rule can list {RUN_PARTIES_MAX} runners, each once: choose them with --runner"
        ));
    }
    if !plan.sentinel.demotes {
        problems.push("the evidence rule needs a sentinel that demotes: set demotes = true".to_owned());
    }
    problems
}

/// Groups names by a value, and returns the groups with several names.
fn duplicates<K: Ord>(values: impl IntoIterator<Item = (K, String)>) -> Vec<(K, Vec<String>)> {
    let mut groups: BTreeMap<K, Vec<String>> = BTreeMap::new();
    for (value, name) in values {
        groups.entry(value).or_default().push(name);
    }
    groups.into_iter().filter(|(_, names)| names.len() > 1).collect()
}

/// Names, keys and addresses that several parties share, but must not.
fn duplicate_problems(plan: &Plan) -> Vec<String> {
    let mut problems = Vec::new();
    let names = plan.parties.iter().map(|party| (party.name.as_str(), party.party()));
    for (name, parties) in duplicates(names) {
        problems.push(format!(
            "{} have the same name: keep one {name}, and enrol the others again with other names",
            parties.join(" and ")
        ));
    }
    let keys = plan.parties.iter().flat_map(|party| {
        let keys = party.keys.values().chain([&party.tls_key]);
        keys.map(move |key| (key.as_str(), party.party()))
    });
    let holders: BTreeSet<Vec<String>> = duplicates(keys).into_iter().map(|(_, names)| names).collect();
    for parties in holders {
        problems.push(format!(
            "{} have the same key: draw a new one on its own host with redlatch enrol, in an empty folder",
            parties.join(" and ")
        ));
    }
    let members = plan.parties.iter().filter(|it| it.role.is_roster_member());
    for (index, first) in members.clone().enumerate() {
        for second in members.clone().skip(index + 1).filter(|it| it.address == first.address) {
            problems.extend(sharing_remedy(plan, first, second).map(|remedy| {
                format!("{} and {} have the same address {}: {remedy}", first.party(), second.party(), first.address)
            }));
        }
    }
    problems
}

/// Says what must change about two parties of the roster that have the same address. `None` if they may share that
/// server.
fn sharing_remedy(plan: &Plan, first: &Enrolment, second: &Enrolment) -> Option<&'static str> {
    let are_both = |roles: &[PartyRole]| roles.contains(&first.role) && roles.contains(&second.role);
    let must_be_apart = are_both(&[PartyRole::Node]) || are_both(&[PartyRole::Sentinel, PartyRole::Actuator]);
    if must_be_apart && !plan.is_one_server() {
        Some("each needs a host of its own")
    } else if first.domain != second.domain {
        Some("they fail together, so give them the same --domain")
    } else if first.role == second.role && first.port_offset == second.port_offset {
        Some("enrol one of them with another --port-offset")
    } else {
        None
    }
}

/// Mistakes in the lists of allowed builds, such as a list with which a party would not start.
fn build_problems(plan: &Plan) -> Vec<String> {
    let mut problems = Vec::new();
    for (role, builds) in &plan.builds {
        let has_process =
            plan.parties.iter().any(|party| party.role.is_roster_member() && party.role.to_string() == *role);
        if !has_process {
            problems.push(format!(
                "builds has a list for {role}, but the plan has no process of this role: delete the list"
            ));
        }
        for build in builds.iter().filter(|it| it.parse::<Digest>().is_err()) {
            problems
                .push(format!("the build {build:?} of {role} is no SHA-256: write 64 lower-case hexadecimal digits"));
        }
    }
    for party in plan.parties.iter().filter(|it| it.role.is_roster_member()) {
        let allowed = plan.builds.get(&party.role.to_string());
        if allowed.is_some_and(|builds| !builds.is_empty() && !builds.contains(&party.build)) {
            problems.push(format!(
                "{} runs a build that is not allowed: add {} to the builds of its role",
                party.party(),
                party.build
            ));
        }
    }
    for role in [PartyRole::Node, PartyRole::Verifier] {
        let lacks_list = plan.of_role(role).next().is_some() && genesis::builds(plan, role).is_none();
        if lacks_list && plan.boot_policy() == BootPolicy::Refuse {
            problems.push(format!(
                "the boot policy would refuse every {role}: list the builds of this role, or set boot_policy = \"alarm\""
            ));
        }
    }
    problems
}

/// Mistakes in the organism's name, the repositories' names, the passkey classes and the validity of certificates.
fn setting_problems(plan: &Plan) -> Vec<String> {
    let mut problems = Vec::new();
    if let Err(error) = Name::new(&plan.organism) {
        problems.push(format!("organism: {error}"));
    }
    let repositories = plan.repositories.iter();
    for (repository, _) in duplicates(repositories.clone().map(|it| (it, String::new()))) {
        problems.push(format!("the repository {repository} is listed twice: delete one"));
    }
    for repository in repositories {
        match Name::new(repository) {
            Err(error) => problems.push(format!("repositories: {error}")),
            Ok(_) if repository == ORGANISM_REALM => problems
                .push(format!("a repository cannot be named {ORGANISM_REALM}: the organism itself has this name")),
            Ok(_) => {}
        }
    }
    let known = [AttestationClass::Hardware, AttestationClass::Platform];
    for class in &plan.passkey_classes {
        if !known.iter().any(|it| it.word() == class) {
            problems
                .push(format!("the passkey class {class:?} is not possible here: use \"hardware\" or \"platform\""));
        }
    }
    if !(1..=CERTIFICATE_DAYS_MAX).contains(&plan.certificate_days) {
        problems.push(format!("certificate_days is {}: choose 1 to {CERTIFICATE_DAYS_MAX}", plan.certificate_days));
    }
    problems
}

/// Mistakes in the sentinel's rules, which have the form `REALM:PREFIX`. A rule may match nothing, or the rules may
/// make the sentinel stop every landing, or every repair of the organism.
fn sentinel_problems(plan: &Plan) -> Vec<String> {
    let allowed = &plan.sentinel.allowed;
    let forbidden = &plan.sentinel.forbidden;
    let mut problems = Vec::new();
    let repositories = plan.repositories.iter().map(|it| it.as_str());
    let realms = allowed.iter().filter_map(|it| Some(it.split_once(':')?.0));
    let realms = Realms::default().with_repositories(repositories.clone()).only(realms.chain(repositories));
    for rule in allowed.iter().chain(forbidden) {
        problems.extend(realms.flaw(rule).map(|flaw| format!("the sentinel's rule {flaw}")));
        let parts = rule.split_once(':');
        // Only an allowing rule may use the wildcard for all repositories that persons add later.
        let is_for_added = rule.starts_with(EVERY_ADDED) && !forbidden.contains(rule);
        let is_readable =
            parts.is_some_and(|(realm, prefix)| (is_for_added || Name::new(realm).is_ok()) && !prefix.is_empty());
        if !is_readable {
            problems.push(format!(
                "the sentinel cannot read the rule {rule:?}: write REPOSITORY:PREFIX, for example demo:refs/heads/"
            ));
        }
    }
    let covers = |rules: &[String], resource: &str| rules.iter().any(|it| resource.starts_with(it));
    for resource in own_resources() {
        if !covers(allowed, &resource) || covers(forbidden, &resource) {
            problems
                .push(format!("the sentinel must allow {resource}: without it, persons cannot repair the organism"));
        }
    }
    for repository in &plan.repositories {
        let start = format!("{repository}:");
        if !allowed.iter().any(|it| it.starts_with(&start)) {
            problems.push(format!(
                "the sentinel allows no branch of {repository}: add \"{start}refs/heads/\" to its allowed rules"
            ));
        }
    }
    problems
}

/// Relying parties that have no origin, or an origin that a browser would never send for them.
fn relying_party_problems(plan: &Plan) -> Vec<String> {
    let mut problems = Vec::new();
    for (site, origins) in &plan.relying_parties {
        if origins.is_empty() {
            problems.push(format!(
                "the relying party {site} has no origin: add the address of its console, such as https://{site}"
            ));
        }
        for origin in origins.iter().filter(|it| !origin_is_sound(it, site)) {
            problems.push(format!(
                "{origin} is no origin of the relying party {site}: write https://{site} without a path, or \
                 http://localhost:PORT for localhost"
            ));
        }
    }
    problems
}

/// Passkeys that cannot approve, and passkeys that two records share.
fn passkey_problems(plan: &Plan) -> Vec<String> {
    let mut problems = Vec::new();
    for passkey in &plan.passkeys {
        if let Some(obstacle) = obstacle(plan, passkey) {
            problems.push(format!("{} {obstacle}", shown(passkey)));
        }
    }
    // Two records are the same passkey if they share the credential id or the public key.
    let keys = plan.passkeys.iter().filter_map(|passkey| Some((passkey.key()?, shown(passkey))));
    let (ids, public_keys): (Vec<_>, Vec<_>) =
        keys.map(|(key, name)| ((key.credential_id.0, name.clone()), (key.public_key.0, name))).unzip();
    let groups = duplicates(ids).into_iter().chain(duplicates(public_keys));
    let holders: BTreeSet<Vec<String>> = groups.map(|(_, names)| names).collect();
    for names in holders {
        problems.push(format!("{} are the same passkey: keep one of them", names.join(" and ")));
    }
    problems
}

/// How a message names a passkey.
fn shown(passkey: &Passkey) -> String {
    format!("the passkey {:?} of person/{}", passkey.device, passkey.person)
}

/// Says why a passkey cannot approve, and what to do about that. `None` if the passkey can approve.
fn obstacle(plan: &Plan, passkey: &Passkey) -> Option<String> {
    let person = &passkey.person;
    let again = format!("create it again with redlatch console enrol --person {person}");
    let Some(key) = passkey.key() else {
        return Some(format!("has a damaged record: {again}"));
    };
    let class = key.attestation_class;
    let fits_class = match class {
        AttestationClass::Software => return Some(format!("is only a file: {again}")),
        AttestationClass::Hardware => !key.backup_eligible,
        AttestationClass::Platform => key.backup_eligible,
    };
    let is_sound = fits_class
        && CredentialKey::from_cose(&key.public_key.0).is_ok()
        && (1..=CREDENTIAL_ID_LEN_MAX).contains(&key.credential_id.0.len())
        && key.revoked_at.is_none()
        && key.rotated_at.is_none()
        && RECOVERY_ACTIONS.iter().all(|it| key.scopes.contains(it));
    let site = key.relying_party.as_ref().map(Text::as_str);
    if key.subject_id.as_str() != person {
        Some(format!("was made for {}: correct the person", key.subject_id))
    } else if !plan.of_role(PartyRole::Person).any(|it| it.name == *person) {
        Some(format!("belongs to an unknown person: add the file {person}.enrol from redlatch enrol person {person}"))
    } else if !plan.passkey_classes.iter().any(|it| it == class.word()) {
        Some(format!("has the class {class}: add \"{class}\" to passkey_classes, or delete the passkey"))
    } else if !is_sound {
        Some(format!("would be refused by the nodes: {again}"))
    } else {
        match site {
            None => Some(format!("names no relying party: {again}")),
            Some(site) if !plan.relying_parties.contains_key(site) => {
                Some(format!("was made for the relying party {site}: add it to relying_parties, with its origins"))
            }
            Some(_) => None,
        }
    }
}

/// The persons who can approve, and the number of their passkeys.
fn approvers(plan: &Plan) -> BTreeMap<&str, usize> {
    let mut approvers: BTreeMap<&str, usize> = BTreeMap::new();
    let usable = plan.passkeys.iter().filter(|it| obstacle(plan, it).is_none());
    for passkey in usable {
        *approvers.entry(passkey.person.as_str()).or_default() += 1;
    }
    approvers
}

/// Persons without a usable passkey, and a required number of approvals that the persons cannot reach.
fn approval_problems(plan: &Plan) -> Vec<String> {
    let approvers = approvers(plan);
    let mut problems = Vec::new();
    for person in plan.of_role(PartyRole::Person) {
        let name = &person.name;
        if !approvers.contains_key(name.as_str()) {
            problems.push(format!(
                "person/{name} has no passkey that may approve: create one with redlatch console enrol --person {name}"
            ));
        }
    }
    let approvals = plan.approvals;
    // If a person proposes, that person cannot approve.
    let reachable = approvers.len().saturating_sub(1).min(APPROVALS_PER_INTENT_MAX) as u64;
    if approvals == 0 {
        problems.push("approvals is 0: at least one person must approve".to_owned());
    } else if approvals > reachable {
        problems.push(format!(
            "approvals is {approvals}, but at most {reachable} can be reached when one of the persons proposes: lower \
             it, or enrol more persons"
        ));
    }
    problems
}

/// Which hosts, failure domains and persons may be missing, one at a time, and which are needed for every decision.
#[derive(Debug, PartialEq)]
pub(crate) struct TolerableLosses {
    /// The nodes, verifiers, sentinel and actuator.
    pub(crate) hosts: AbsenceTolerance,
    pub(crate) domains: AbsenceTolerance,
    pub(crate) persons: AbsenceTolerance,
}

/// Tests for each host, failure domain and person whether the organism can still decide without it.
pub(crate) fn tolerances(plan: &Plan) -> TolerableLosses {
    let members: Vec<&Enrolment> = plan.parties.iter().filter(|it| it.role.is_roster_member()).collect();
    let decides_without = |is_absent: &dyn Fn(&Enrolment) -> bool| {
        let present: Vec<&Enrolment> = members.iter().copied().filter(|it| !is_absent(it)).collect();
        can_decide(plan.of_role(PartyRole::Node).count(), &present)
    };
    let domains: BTreeSet<String> = members.iter().map(|it| it.domain.clone()).collect();
    let approvers = approvers(plan);
    // Assume that one of the remaining persons proposes, and so cannot approve.
    let persons_decide_without = |name: &str| {
        let others = approvers.len() - usize::from(approvers.contains_key(name));
        others.saturating_sub(1) as u64 >= plan.approvals.max(1)
    };
    let persons = plan.of_role(PartyRole::Person);
    TolerableLosses {
        hosts: partition_by_need(members.iter().map(|it| it.party()), |party| {
            decides_without(&|it: &Enrolment| it.party() == party)
        }),
        domains: partition_by_need(domains, |domain| decides_without(&|it: &Enrolment| it.domain == domain)),
        persons: partition_by_need(persons.map(|it| it.name.clone()), persons_decide_without),
    }
}

fn partition_by_need(
    names: impl IntoIterator<Item = String>,
    may_be_missing: impl Fn(&str) -> bool,
) -> AbsenceTolerance {
    let (may_be_missing, needed) = names.into_iter().partition(|it: &String| may_be_missing(it));
    AbsenceTolerance { may_be_missing, needed }
}

/// Whether these processes can decide: a majority of all nodes, three verifiers in three failure domains, the sentinel
/// and the actuator.
pub(super) fn can_decide(all_nodes: usize, present: &[&Enrolment]) -> bool {
    let of_role = |role: PartyRole| present.iter().filter(move |it| it.role == role);
    let domains: BTreeSet<&str> = of_role(PartyRole::Verifier).map(|it| it.domain.as_str()).collect();
    2 * of_role(PartyRole::Node).count() > all_nodes
        && of_role(PartyRole::Verifier).count() >= VOTES_REQUIRED
        && domains.len() >= VOTES_REQUIRED
        && of_role(PartyRole::Sentinel).count() > 0
        && of_role(PartyRole::Actuator).count() > 0
}

#[cfg(test)]
pub(crate) mod tests {
    use redlatch_journal::development::authenticator::SoftAuthenticator;
    use redlatch_types::records::EnrolledKey;

    use super::*;
    use crate::found::enrolment::tests::party;
    use crate::found::gather::draft;

    /// The record of a device-bound passkey. Every `number` has another key.
    pub(crate) fn passkey(person: &str, number: u8) -> EnrolledKey {
        let authenticator = SoftAuthenticator::ed_dsa([number; 32], vec![number], 0);
        let person = person.parse().expect("a name");
        EnrolledKey {
            attestation_class: AttestationClass::Hardware,
            platform: Text::lossy(&format!("device {number}")),
            relying_party: Some(Text::lossy("localhost")),
            ..authenticator.enrolled(person, 0).expect("a valid key")
        }
    }

    /// A plan that can be signed: 3 nodes, 4 verifiers and 3 persons with two passkeys each.
    pub(crate) fn complete() -> Plan {
        let parties = [
            (PartyRole::Node, "n1"),
            (PartyRole::Node, "n2"),
            (PartyRole::Node, "n3"),
            (PartyRole::Verifier, "v1"),
            (PartyRole::Verifier, "v2"),
            (PartyRole::Verifier, "v3"),
            (PartyRole::Verifier, "v4"),
            (PartyRole::Sentinel, "sentinel"),
            (PartyRole::Actuator, "actuator"),
            (PartyRole::Gate, "gate"),
            (PartyRole::Runner, "runner"),
            (PartyRole::Operator, "operator"),
            (PartyRole::Person, "anna"),
            (PartyRole::Person, "ben"),
            (PartyRole::Person, "carla"),
        ];
        let parties = (1..).zip(parties);
        let parties = parties.map(|(number, (role, name))| party(role, name, number));
        let keys = ["anna", "ben", "carla", "anna", "ben", "carla"];
        let keys: Vec<EnrolledKey> = (1..).zip(keys).map(|(n, it)| passkey(it, n)).collect();
        draft("test", vec!["demo".to_owned()], parties.collect(), &keys)
    }

    /// Replaces the record of the first passkey, which belongs to anna.
    fn rerecord(plan: &mut Plan, change: fn(&mut EnrolledKey)) {
        let mut key = plan.passkeys[0].key().expect("a record");
        change(&mut key);
        plan.passkeys[0] = Passkey::of(&key);
    }

    type Change = fn(&mut Plan);

    /// Checks that each change leads to a problem with the text beside it.
    fn assert_found(cases: &[(Change, &str)]) {
        for (change, expected) in cases {
            let mut plan = complete();
            change(&mut plan);
            let problems = problems(&plan);
            assert!(problems.iter().any(|it| it.contains(*expected)), "{expected}: {problems:?}");
        }
    }

    #[test]
    fn a_complete_plan_has_no_problems() {
        assert_eq!(problems(&complete()), [""; 0]);
        assert_eq!(warnings(&complete()), [""; 0]);
    }

    #[test]
    fn finds_missing_and_surplus_parties() {
        assert_found(&[
            (|it| drop(it.parties.remove(0)), "has 2 nodes"),
            (|it| drop(it.parties.remove(3)), "has 3 verifiers"),
            (|it| it.parties[3..6].iter_mut().for_each(|v| v.domain = "same".into()), "in 2 failure domains"),
            (|it| drop(it.parties.remove(7)), "0 parties with the role sentinel"),
            (|it| drop(it.parties.remove(8)), "0 parties with the role actuator"),
            (|it| drop(it.parties.remove(9)), "no party with the role gate"),
            (|it| drop(it.parties.remove(10)), "no party with the role runner"),
            (|it| drop(it.parties.remove(11)), "no party with the role operator"),
            (|it| it.parties.truncate(13), "fewer than two persons"),
            (|it| it.parties[0].domain.clear(), "node/n1: domain: "),
            (|it| it.parties[0].address.push_str(":1"), "node/n1: address: "),
        ]);
    }

    #[test]
    fn finds_what_two_parties_share() {
        assert_found(&[
            (|it| it.parties[3].name = "n1".into(), "node/n1 and verifier/n1 have the same name"),
            (|it| it.parties[1].keys = it.parties[0].keys.clone(), "node/n1 and node/n2 have the same key"),
            (|it| it.parties[12].tls_key = it.parties[0].tls_key.clone(), "node/n1 and person/anna have the same key"),
            (
                |it| it.parties[7].address = it.parties[8].address.clone(),
                "sentinel/sentinel and actuator/actuator have the same address",
            ),
        ]);
    }

    #[test]
    fn finds_terms_that_cannot_work() {
        assert_found(&[
            (|it| it.organism = "My organism".into(), "organism: "),
            (|it| it.approvals = 0, "approvals is 0"),
            (|it| it.approvals = 3, "at most 2 can be reached"),
            (|it| it.certificate_days = 0, "certificate_days is 0"),
            (|it| it.repositories.push("organism".into()), "cannot be named organism"),
            (|it| it.repositories.push("demo".into()), "demo is listed twice"),
            (|it| it.repositories.push("other".into()), "no branch of other"),
            (|it| it.passkey_classes.push("software".into()), "\"software\" is not possible"),
            (|it| it.sentinel.allowed.clear(), "must allow organism:grounds"),
            (|it| it.sentinel.forbidden.push("organism:k".into()), "must allow organism:keys"),
            (|it| it.sentinel.forbidden.push("demo:release/*".into()), "write \"demo:refs/heads/release/\""),
            (|it| it.sentinel.allowed.push("demo".into()), "cannot read the rule \"demo\""),
            (
                |it| drop(it.builds.insert("node".into(), vec!["00".repeat(32)])),
                "node/n1 runs a build that is not allowed",
            ),
            (|it| drop(it.builds.insert("nodes".into(), Vec::new())), "builds has a list for nodes"),
            (|it| drop(it.builds.remove("node")), "would refuse every node"),
            (|it| it.builds.values_mut().for_each(Vec::clear), "would refuse every verifier"),
        ]);
    }

    #[test]
    fn finds_passkeys_that_cannot_approve() {
        assert_found(&[
            (|it| it.passkeys.retain(|key| key.person != "ben"), "person/ben has no passkey"),
            (|it| it.passkeys[0].record.clear(), "has a damaged record"),
            (|it| it.passkeys[0].person = "ben".into(), "was made for anna"),
            (|it| drop(it.parties.remove(12)), "belongs to an unknown person"),
            (|it| it.passkey_classes.clear(), "has the class hardware"),
            (|it| it.relying_parties.clear(), "was made for the relying party localhost"),
            (|it| it.relying_parties.values_mut().for_each(Vec::clear), "localhost has no origin"),
            (|it| it.relying_parties.values_mut().for_each(|all| all.push("http://a".into())), "http://a is no origin"),
            (|it| rerecord(it, |key| key.attestation_class = AttestationClass::Software), "is only a file"),
            (|it| rerecord(it, |key| key.scopes.clear()), "would be refused by the nodes"),
            (|it| rerecord(it, |key| key.backup_eligible = true), "would be refused"),
            (|it| rerecord(it, |key| key.relying_party = None), "names no relying party"),
            (
                |it| {
                    let same = it.passkeys[0].key().expect("a record").credential_id;
                    let mut key = it.passkeys[2].key().expect("a record");
                    key.credential_id = same;
                    it.passkeys[2] = Passkey::of(&key);
                },
                "are the same passkey",
            ),
        ]);
    }

    #[test]
    fn warns_of_a_person_with_a_single_passkey() {
        let mut plan = complete();
        plan.passkeys.remove(0);
        assert_eq!(problems(&plan), [""; 0]);
        let warnings = warnings(&plan);
        assert!(warnings.len() == 1 && warnings[0].contains("person/anna"), "{warnings:?}");
    }

    #[test]
    fn says_which_single_host_domain_and_person_may_be_missing() {
        let found = tolerances(&complete());
        assert_eq!(found.hosts.needed, ["sentinel/sentinel", "actuator/actuator"]);
        assert_eq!(found.hosts.may_be_missing.len(), 7);
        assert_eq!(found.domains.needed.len(), 2);
        assert_eq!(found.persons.may_be_missing, ["anna", "ben", "carla"]);
        let mut plan = complete();
        // n1 to n3 in one data centre, and two verifiers in another.
        plan.parties[..3].iter_mut().for_each(|it| it.domain = "a".into());
        plan.parties[3..5].iter_mut().for_each(|it| it.domain = "b".into());
        plan.approvals = 2;
        let found = tolerances(&plan);
        assert_eq!(found.domains.needed.len(), 6);
        assert_eq!(found.domains.may_be_missing, [""; 0]);
        assert!(found.hosts.needed.contains(&"verifier/v3".to_owned()));
        assert!(found.hosts.may_be_missing.contains(&"verifier/v1".to_owned()));
        assert_eq!(found.persons.needed, ["anna", "ben", "carla"]);
    }
}
