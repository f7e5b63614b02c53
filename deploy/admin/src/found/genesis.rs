//! Builds the genesis of a production organism from the founding plan, for `redlatch found sign`.
//!
//! The organism starts in HUMAN_GATED at epoch 1 and has no grants. Its roster pins two digests for the verifiers, the
//! sentinel and the actuator: that of the list of allowed builds, and that of the rules that `redlatch install` writes.
//! Only the sentinel has such rules, so the others get the digest of no rules. The processes compute these digests
//! about themselves, so this module must compute them in the same way.
//!
//! A development organism has other first rules. But it uses the same code for the entries of its roster, for the
//! root's signature and for its trust policy.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::str::FromStr;

use redlatch_base::config::{self, ExplicitSettings};
use redlatch_base::exit::ExitCode;
use redlatch_client::Failure;
use redlatch_journal::founding::{self, FoundingTerms};
use redlatch_journal::{EntryId, State};
use redlatch_service::pins::{self, SentinelPolicy};
use redlatch_types::checkpoint::Origin;
use redlatch_types::command::RawCommand;
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::pins::any_build;
use redlatch_types::policy::Policy;
use redlatch_types::records::{
    ActorKind, AllowedBuilds, AttestationClass, ClientIdentity, EnrolledKey, EvidenceRequirements, Genesis, NodeSeat,
    ORGANISM_REALM, OrganismKind, PasskeySite, PinnedParty, Roster, RosterNode, RosterVerifier, Text,
};
use redlatch_types::{Canonical, Digest, Envelope, Name, NodeId, PublicKey, RosterEpoch, SigningKey, SubjectId};
use serde::Serialize;

use super::configs::stops::signals;
use super::enrolment::{Enrolment, PartyRole};
use super::plan::{EvidenceRule, Passkey, Plan, SentinelRules};

/// Builds the genesis. The caller then signs it with the private key that belongs to `root`.
///
/// # Errors
/// [`Failure`] if the plan has a value that no record can hold, or not exactly one sentinel and one actuator.
pub(crate) fn of(plan: &Plan, root: PublicKey, created_at: u64, nonce: Digest) -> Result<Genesis, Failure> {
    let relying_parties = relying_parties(plan)?;
    let first_site = relying_parties.first().map(|it| it.rp_id.clone());
    let terms = FoundingTerms {
        organism_name: parsed("organism", &plan.organism)?,
        kind: OrganismKind::Production,
        created_at,
        nonce,
        root,
        roster: roster(plan)?,
        subjects: subjects(plan, created_at)?,
        human_keys: plan.passkeys.iter().map(human_key).collect::<Result<_, _>>()?,
        human_attestation_classes: passkey_classes(plan)?,
        human_approvals_required: plan.approvals,
        webauthn_rp_id: first_site.ok_or_else(|| wrong("relying_parties", &"no site is named"))?,
        // No default origins are needed: every passkey names its relying party, and `relying_parties` has its origins.
        webauthn_origins: Vec::new(),
        relying_parties,
        objectives: Vec::new(),
        grants: Vec::new(),
        policy_clauses: Vec::new(),
        feature_level: LATEST_LEVEL,
        checks: Vec::new(),
        protections: Vec::new(),
        evidence_rule: plan.evidence_rule.as_ref().map(evidence_rule).transpose()?,
        boot_policy: plan.boot_policy(),
    };
    Ok(founding::genesis(terms))
}

/// Signs a genesis with the root's key.
///
/// # Errors
/// [`Failure`] if the root's token fails, or if the nodes would refuse the genesis.
pub(super) fn sign(genesis: &Genesis, root: &SigningKey) -> Result<Envelope, Failure> {
    let signed = Envelope::try_sign(genesis.scope(), root, genesis)?;
    try_genesis(&signed)?;
    Ok(signed)
}

/// Tests whether the nodes would accept a signed genesis, by applying it to an empty state.
///
/// # Errors
/// [`Failure`] with the reason for which the nodes would refuse it.
pub(crate) fn try_genesis(signed: &Envelope) -> Result<(), Failure> {
    let command = RawCommand::Bootstrap(signed.clone()).to_canonical();
    let applied = State::new().apply(EntryId::default(), &[command]);
    let reply = &applied.outcomes[0].reply;
    let accepted = reply.as_ref().map(|_| ());
    accepted.map_err(|refusal| {
        let text = format!("the nodes would refuse this organism: {refusal}");
        Failure::new(ExitCode::Usage, text)
    })
}

/// The origin of a new journal, which was never restored.
pub fn origin(genesis: &Genesis) -> Origin {
    genesis.origin()
}

/// The trust policy: a majority of the nodes, and three of the four verifiers as witnesses, must sign.
///
/// # Errors
/// [`Failure`] if a name cannot be written in a policy.
pub(crate) fn policy(genesis: &Genesis) -> Result<Policy, Failure> {
    Policy::of(&origin(genesis), &genesis.roster)
        .map_err(|error| Failure::new(ExitCode::Error, format!("cannot create the trust policy: {error}")))
}

fn evidence_rule(rule: &EvidenceRule) -> Result<EvidenceRequirements, Failure> {
    let runners = rule.runners.iter().map(|runner| parsed::<SubjectId>("evidence_rule.runners", runner));
    Ok(EvidenceRequirements::new(runners.collect::<Result<_, _>>()?))
}

/// The content of the file with the builds that a role may run. `None` if the plan allows every build.
pub(crate) fn builds(plan: &Plan, role: PartyRole) -> Option<String> {
    let listed = plan.builds.get(&role.to_string())?;
    let sorted: BTreeSet<String> = listed.iter().map(|it| it.to_lowercase()).collect();
    let lines: String = sorted.iter().map(|build| format!("{build}\n")).collect();
    (!lines.is_empty()).then_some(lines)
}

fn listed_builds(plan: &Plan, role: PartyRole) -> Result<Vec<Digest>, Failure> {
    let lines = builds(plan, role).unwrap_or_default();
    lines.lines().map(|line| line.parse::<Digest>().map_err(|fault| wrong("builds", &fault))).collect()
}

fn builds_digest(plan: &Plan, role: PartyRole) -> Digest {
    builds(plan, role).map_or_else(any_build, |lines| Digest::of(lines.as_bytes()))
}

/// The settings of the sentinel that a founding plan can change.
#[derive(Default, Serialize)]
struct RulesSection {
    allowed: Vec<String>,
    forbidden: Vec<String>,
}

/// The text whose digest a sentinel with exactly these rules computes at its start.
pub(crate) fn sentinel_policy(rules: &SentinelRules) -> Result<String, Failure> {
    let signals = signals(rules);
    let rules = RulesSection { allowed: rules.allowed.clone(), forbidden: rules.forbidden.clone() };
    let policy = SentinelPolicy {
        cedar: None,
        rules: ExplicitSettings::by(&rules)?,
        tripwires: Vec::new(),
        signals: signals.iter().map(ExplicitSettings::by).collect::<Result<_, _>>()?,
    };
    Ok(config::print(&policy)?)
}

/// The policy digest of a party that has no rules.
fn no_policy() -> Result<Digest, Failure> {
    Ok(pins::policy_digest(&BTreeMap::<String, String>::new())?)
}

fn roster(plan: &Plan) -> Result<Roster, Failure> {
    let nodes = plan.of_role(PartyRole::Node).zip(1..);
    let verifiers = plan.of_role(PartyRole::Verifier).zip(1..);
    let verifiers = verifiers
        .map(|(party, number)| verifier(party, number, builds_digest(plan, PartyRole::Verifier), no_policy()?));
    Ok(Roster {
        roster_epoch: RosterEpoch(1),
        nodes: nodes.map(|(party, number)| node(party, number)).collect::<Result<_, _>>()?,
        verifiers: verifiers.collect::<Result<_, _>>()?,
        sentinel: pinned_party(plan, PartyRole::Sentinel, Digest::of(sentinel_policy(&plan.sentinel)?.as_bytes()))?,
        actuator: pinned_party(plan, PartyRole::Actuator, no_policy()?)?,
        builds: AllowedBuilds {
            nodes: listed_builds(plan, PartyRole::Node)?,
            verifiers: listed_builds(plan, PartyRole::Verifier)?,
            services: Vec::new(),
        },
    })
}

pub(crate) fn node(party: &Enrolment, number: u64) -> Result<RosterNode, Failure> {
    Ok(RosterNode {
        node_id: NodeId(number),
        name: name(party)?,
        seat: NodeSeat::Voter,
        log_key: key(party, "log")?,
        cosigner_key: key(party, "cosigner")?,
        record_key: key(party, "record")?,
        admission: None,
        joining: None,
    })
}

pub(super) fn verifier(
    party: &Enrolment,
    identifier: u16,
    builds_digest: Digest,
    policy_digest: Digest,
) -> Result<RosterVerifier, Failure> {
    Ok(RosterVerifier {
        verifier_id: name(party)?,
        identifier,
        failure_domain: parsed(&format!("domain of {}", party.party()), &party.domain)?,
        vote_key: key(party, "vote")?,
        witness_key: key(party, "witness")?,
        builds_digest,
        policy_digest,
        admission: None,
    })
}

/// The roster's entry for the sentinel or the actuator.
fn pinned_party(plan: &Plan, role: PartyRole, policy_digest: Digest) -> Result<PinnedParty, Failure> {
    let mut parties = plan.of_role(role);
    let (Some(party), None) = (parties.next(), parties.next()) else {
        return Err(wrong("parties", &format!("there must be exactly one {role}")));
    };
    Ok(PinnedParty::new(name(party)?, key(party, "signing")?, builds_digest(plan, role), policy_digest))
}

/// The records of all parties that are not in the roster. Each may act in all repositories of the plan. Persons and
/// operators may also act on the organism itself.
fn subjects(plan: &Plan, created_at: u64) -> Result<Vec<ClientIdentity>, Failure> {
    let repositories = plan.repositories.iter();
    let repositories = repositories.map(|it| parsed::<Name>("repositories", it));
    let repositories: Vec<Name> = repositories.collect::<Result<_, _>>()?;
    let organism: Name = parsed("realm", ORGANISM_REALM)?;
    let mut subjects = Vec::new();
    for party in &plan.parties {
        let Some(actor_kind) = party.role.actor_kind() else {
            continue;
        };
        let mut scopes = repositories.clone();
        if matches!(actor_kind, ActorKind::Human | ActorKind::Operator) {
            scopes.push(organism.clone());
        }
        subjects.push(ClientIdentity {
            subject_id: name(party)?,
            actor_kind,
            public_key: key(party, "signing")?,
            app_host_identity: Text::lossy("founding plan"),
            enrollment_evidence: Digest::of(party.fingerprint().as_bytes()),
            scopes,
            issuer: parsed::<SubjectId>("issuer", "root")?,
            created_at,
            revoked_at: None,
            person: None,
            admission: None,
        });
    }
    Ok(subjects)
}

/// Reads the record of a passkey.
///
/// # Errors
/// [`Failure`] if the record cannot be read, or belongs to another person.
pub(crate) fn human_key(passkey: &Passkey) -> Result<EnrolledKey, Failure> {
    let record = passkey.key().filter(|key| key.subject_id.as_str() == passkey.person);
    record.ok_or_else(|| {
        let field = format!("passkey {} of {}", passkey.device, passkey.person);
        wrong(&field, &"it is not the record of a passkey of this person")
    })
}

fn passkey_classes(plan: &Plan) -> Result<Vec<AttestationClass>, Failure> {
    let classes = plan.passkey_classes.iter();
    let classes = classes.map(|class| parsed::<AttestationClass>("passkey_classes", class));
    let classes: BTreeSet<AttestationClass> = classes.collect::<Result<_, _>>()?;
    Ok(classes.into_iter().collect())
}

fn relying_parties(plan: &Plan) -> Result<Vec<PasskeySite>, Failure> {
    let text = |text: &str| Text::new(text).map_err(|error| wrong("relying_parties", &error));
    let party = |(domain, origins): (&String, &Vec<String>)| -> Result<PasskeySite, Failure> {
        Ok(PasskeySite { rp_id: text(domain)?, origins: origins.iter().map(|it| text(it)).collect::<Result<_, _>>()? })
    };
    plan.relying_parties.iter().map(party).collect()
}

/// The name of a party, in the type that its record needs.
pub(crate) fn name<T: FromStr<Err: Display>>(party: &Enrolment) -> Result<T, Failure> {
    parsed(&format!("name of {}", party.party()), &party.name)
}

pub(crate) fn key(party: &Enrolment, purpose: &str) -> Result<PublicKey, Failure> {
    let field = format!("{purpose} key of {}", party.party());
    match party.keys.get(purpose) {
        Some(key) => parsed(&field, key),
        None => Err(wrong(&field, &"it is missing")),
    }
}

fn parsed<T: FromStr<Err: Display>>(field: &str, text: &str) -> Result<T, Failure> {
    text.parse::<T>().map_err(|error| wrong(field, &error))
}

fn wrong(field: &str, fault: &dyn Display) -> Failure {
    Failure::new(ExitCode::Usage, format!("the founding plan is wrong: {field}: {fault}"))
        .hint("create the plan again with redlatch found plan, from the parties' files")
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::Mode;

    use super::super::samples;
    use super::*;

    #[test]
    fn the_nodes_accept_the_genesis_of_a_full_plan() {
        let root = SigningKey::from_seed([9; 32]);
        let made = of(&samples::plan(), root.public_key(), samples::CREATED_AT, Digest::ZERO);
        let made = made.expect("a genesis");
        try_genesis(&Envelope::sign(made.scope(), &root, &made)).expect("accepted");
        assert_eq!(made.kind, OrganismKind::Production);
        assert!(made.grants.is_empty());
        let modes: Vec<Mode> = made.activations.iter().map(|it| it.activated_mode).collect();
        assert_eq!(modes, [Mode::HumanGated]);
    }

    #[test]
    fn pins_the_rules_as_the_sentinel_prints_them() {
        let digest = |allowed: &[&str], forbidden: &[&str]| {
            let texts = |list: &[&str]| -> Vec<String> { list.iter().map(|it| (*it).to_owned()).collect() };
            let (allowed, forbidden) = (texts(allowed), texts(forbidden));
            Digest::of(
                sentinel_policy(&SentinelRules { allowed, forbidden, demotes: false }).expect("a text").as_bytes(),
            )
        };
        let printed = "tripwires = []\nsignals = []\n\n[rules]\n";
        assert_eq!(digest(&[], &[]), Digest::of(printed.as_bytes()));
        let demoting = SentinelRules { demotes: true, ..SentinelRules::default() };
        let printed = b"tripwires = []\n\n[rules]\n\n[[signals]]\nname = \"autonomy/errors\"\n";
        assert_eq!(sentinel_policy(&demoting).expect("a text").as_bytes(), printed);
        assert_ne!(digest(&["a:b"], &[]), digest(&["a:b"], &["a:b/c"]));
        assert_eq!(no_policy().expect("a digest"), Digest::of(b""));
    }

    #[test]
    fn a_list_of_builds_has_the_form_that_processes_read() {
        let mut plan = samples::plan();
        let (a, b) = ("0a".repeat(32), "0b".repeat(32));
        let listed = vec![b.to_uppercase(), a.clone(), b.clone()];
        plan.builds = BTreeMap::from([("sentinel".to_owned(), listed)]);
        let text = builds(&plan, PartyRole::Sentinel);
        assert_eq!(text, Some(format!("{a}\n{b}\n")));
        assert_eq!(builds(&plan, PartyRole::Actuator), None);
        assert_eq!(builds_digest(&plan, PartyRole::Actuator), any_build());
        plan.builds.insert("node".to_owned(), vec![b, a]);
        let listed = roster(&plan).expect("a roster").builds;
        assert_eq!(listed.nodes, [Digest([0x0a; 32]), Digest([0x0b; 32])]);
        assert!(listed.verifiers.is_empty());
    }

    #[test]
    fn refuses_a_passkey_of_another_person() {
        let mut plan = samples::plan();
        plan.passkeys[0].person = "mallory".to_owned();
        let made = of(&plan, PublicKey([1; 32]), samples::CREATED_AT, Digest::ZERO);
        assert!(made.expect_err("refused").text.contains("mallory"));
    }
}
