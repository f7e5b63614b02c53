//! Builds the change that `redlatch admit` proposes to the persons, from the newcomer's enrolment, the operator's
//! options and the rules in force. The only I/O is hashing the files of `--dataset` and `--rollback-plan`.
//!
//! All times are computed from the beginning of the day. So a command that is repeated on the same day builds the same
//! change, and finds the intent that already waits.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_base::file;
use redlatch_base::transport::check_address;
use redlatch_client::Failure;
use redlatch_client::in_force::InForce;
use redlatch_client::propose::grants::{BUDGET, LIFE_S};
use redlatch_types::limits::DAY_MS;
use redlatch_types::records::{
    ActionClass, ActionPayload, ActorKind, AddedRepository, AdmitPayload, AutonomyGrant, ClientIdentity,
    EFFECTOR_SCHEME, EnrolledKey, KeyPayload, NodeJoining, NodeSeat, ORGANISM_REALM, PromotionPayload,
    RepositoryPayload, ResourceScope, RiskClass, RosterNode, RosterPayload, SubjectPayload, Text, Tier, TlsAdmission,
};
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::{Bytes, Digest, Name, SubjectId};

use super::first_rules::FirstRules;
use super::subjects::active_subject;
use crate::found::configs::{NodePorts, port};
use crate::found::enrolment::{Enrolment, PartyRole};
use crate::found::{certificates, genesis};

/// Default validity of an admission.
const DAYS: u64 = 365;
/// An admission must be valid for fewer days than this.
const DAYS_LIMIT: u64 = 3_650;

/// What the operator says about the newcomer.
#[derive(Args, Clone, Debug)]
pub struct AdmitOptions {
    /// Repository on which the party acts; may be repeated. Default: the only one, or all for a person or operator. Then a
    /// person governs only if you name `organism` too. With a git gate, NAME=URL adds a new repository.
    #[arg(long = "repository", value_name = "NAME[=URL]", value_parser = repository)]
    pub repositories: Vec<NamedRealm>,
    /// Realm of an effector in which the party acts; may be repeated. With an effector, NAME=HOST:PORT adds its realm.
    #[arg(long = "realm", value_name = "NAME[=HOST:PORT]", value_parser = realm)]
    pub realms: Vec<NamedRealm>,
    /// Agent, runner or brain that may act on the new repository or realm; may be repeated. Persons and operators always may.
    #[arg(long = "for", value_name = "SUBJECT")]
    pub subjects: Vec<SubjectId>,
    /// The rules of the new repository.
    #[command(flatten)]
    pub first_rules: FirstRules,
    /// The node or verifier whose place the newcomer takes. A runner, git gate or other service that has lost its keys
    /// names itself, and keeps its name, its repositories and its checks.
    #[arg(long, value_name = "NAME")]
    pub replaces: Option<String>,
    /// Give an agent a first grant at tier A1, with this file as the data that justifies it.
    #[arg(long, value_name = "FILE", requires = "rollback_plan")]
    pub dataset: Option<PathBuf>,
    /// File that describes how to take that grant back.
    #[arg(long, value_name = "FILE", requires = "dataset")]
    pub rollback_plan: Option<PathBuf>,
    /// Days for which the admission is valid.
    #[arg(long, value_name = "DAYS", default_value_t = DAYS, value_parser = clap::value_parser!(u64).range(1..DAYS_LIMIT))]
    pub days: u64,
    /// Give a party of the organism a new end. Nothing else changes.
    #[arg(long, conflicts_with_all = ["repositories", "realms", "subjects", "replaces", "dataset"])]
    pub renew: bool,
}

impl Default for AdmitOptions {
    fn default() -> AdmitOptions {
        AdmitOptions {
            repositories: Vec::new(),
            realms: Vec::new(),
            subjects: Vec::new(),
            first_rules: FirstRules::default(),
            replaces: None,
            dataset: None,
            rollback_plan: None,
            days: DAYS,
            renew: false,
        }
    }
}

impl AdmitOptions {
    /// The values of `--repository` and `--realm`.
    fn named_realms(&self) -> Vec<NamedRealm> {
        [&self.repositories[..], &self.realms].concat()
    }
}

/// One value of `--repository` or `--realm`.
#[derive(Clone, Debug)]
pub struct NamedRealm {
    /// The name of the repository, or of the effector's realm.
    pub name: Name,
    /// Set if the admission adds the realm to the organism.
    pub url: Option<Text>,
}

/// Parses `NAME[=HOST:PORT]`. The effector's address becomes a URL, so that a realm is stored like a repository.
fn realm(text: &str) -> Result<NamedRealm, String> {
    let Some((name, address)) = text.split_once('=') else {
        return repository(text);
    };
    check_address(address).map_err(|it| it.to_string())?;
    repository(&format!("{name}={EFFECTOR_SCHEME}{address}"))
}

const UNFIT_URL: &str = "write a path or a URL without a login, because every party can read it";

/// Whether the URL is empty, or may contain a secret: a password, or any login in an HTTP URL.
fn is_unfit_url(url: &str) -> bool {
    let host = url.split_once("://").and_then(|(_, rest)| rest.split('/').next());
    let login = host.and_then(|it| it.rsplit_once('@'));
    url.is_empty() || login.is_some_and(|(login, _)| url.starts_with("http") || login.contains(':'))
}

/// Parses `NAME[=URL]`.
fn repository(text: &str) -> Result<NamedRealm, String> {
    let (name, url) = text.split_once('=').map_or((text, None), |(name, url)| (name, Some(url)));
    if url.is_some_and(is_unfit_url) {
        return Err(UNFIT_URL.to_owned());
    }
    let url = url.map(Text::new).transpose().map_err(|it| it.to_string())?;
    Ok(NamedRealm { name: Name::new(name).map_err(|it| it.to_string())?, url })
}

/// The public files of a party that joins.
pub(super) struct Newcomer {
    pub(super) enrolment: Enrolment,
    passkeys: Vec<EnrolledKey>,
    pub(super) node_ports: NodePorts,
}

impl Newcomer {
    pub(super) fn new(enrolment: Enrolment, mut passkeys: Vec<EnrolledKey>) -> Newcomer {
        passkeys.sort_by_key(EnrolledKey::id);
        passkeys.dedup();
        Newcomer { enrolment, passkeys, node_ports: NodePorts::USUAL }
    }

    /// If the newcomer is another computer of a person, returns that person. For example, the newcomer `anna-laptop`
    /// belongs to `anna` if its passkeys are those of `anna`.
    fn existing_person(&self) -> Option<&SubjectId> {
        let person = &self.passkeys.first()?.subject_id;
        self.enrolment.name.starts_with(&format!("{person}-")).then_some(person)
    }

    fn admission(&self, expires_at: u64) -> Result<TlsAdmission, Failure> {
        let party = &self.enrolment;
        let address_with = |port: u16| Text::lossy(&format!("{}:{}", party.address, party.port(port)));
        let [peer_address, address] = match party.role {
            PartyRole::Node => [self.node_ports.peers, self.node_ports.clients].map(address_with),
            PartyRole::Verifier => [Text::default(), address_with(port::VERIFIER)],
            _ => Default::default(),
        };
        Ok(TlsAdmission {
            tls_key: Bytes(certificates::public_key(party)?),
            expires_at,
            enrolment: Bytes(party.to_json()),
            address,
            peer_address,
        })
    }
}

/// The admission that the rules record under this party's name. `None` if there is none, or if the party is revoked.
pub(super) fn admission_of<'a>(party: &Enrolment, rules: &'a InForce) -> Option<&'a TlsAdmission> {
    let name = party.name.as_str();
    let roster = &rules.roster;
    let admission = match party.role {
        PartyRole::Node => &roster.nodes.iter().find(|it| it.name.as_str() == name)?.admission,
        PartyRole::Verifier => &roster.verifiers.iter().find(|it| it.verifier_id.as_str() == name)?.admission,
        _ => &active_subject(rules, name)?.admission,
    };
    admission.as_deref()
}

pub(super) struct PreparedAdmission {
    pub(super) admission: TlsAdmission,
    /// The next change to propose. `None` if the admission is already in force.
    pub(super) payload: Option<ActionPayload>,
}

/// Builds the newcomer's admission at state time `now`.
///
/// # Errors
/// [`Failure`] if the name is used, or if the options do not fit the party or the organism.
pub(super) fn prepare(
    newcomer: &Newcomer,
    options: &AdmitOptions,
    rules: &InForce,
    rosters: &RosterChain,
    now: u64,
) -> Result<PreparedAdmission, Failure> {
    let party = &newcomer.enrolment;
    let today = now - now % DAY_MS;
    check_options(newcomer, options)?;
    let admission = newcomer.admission(today + (options.days + 1) * DAY_MS)?;
    let current = admission_of(party, rules).filter(|recorded| recorded.enrolment == admission.enrolment);
    // A party that is admitted with this enrolment needs no change, unless `--renew` would alter its admission.
    if let Some(current) = current.filter(|recorded| !options.renew || **recorded == admission) {
        for NamedRealm { name, .. } in &options.repositories {
            options.first_rules.check_in_force(name, &options.subjects, rules)?;
        }
        return Ok(PreparedAdmission { admission: current.clone(), payload: None });
    }
    let change = AdmissionBuilder { newcomer, options, rules, admission: Box::new(admission.clone()), today };
    // The change for a verifier lists all four seats. The other three are copied from one node's answer, so they must
    // match the roster that the witnesses have signed.
    if party.role == PartyRole::Verifier && rules.roster.verifiers != rosters.roster().verifiers {
        let text = "a node shows other verifiers than those that the witnesses have signed";
        return Err(
            Failure::new(ExitCode::Unavailable, text).hint("bring three verifiers back, then run this command again")
        );
    }
    let payload = if options.renew {
        change.renewal()?
    } else if options.replaces.is_some() && !party.role.is_roster_member() {
        change.new_keys()?
    } else {
        check_name_is_new(party, rules, rosters)?;
        match (newcomer.existing_person(), party.role.actor_kind()) {
            (Some(person), _) => change.computer_of(person)?,
            (None, Some(kind)) => ActionPayload::SubjectChange(Box::new(change.subject(kind)?)),
            (None, None) if party.role == PartyRole::Node => change.node(rosters)?,
            (None, None) => change.verifier()?,
        }
    };
    Ok(PreparedAdmission { admission, payload: Some(payload) })
}

/// If the change only adds a signing key or a passkey, describes that key for the user. The admission itself then
/// follows in another change.
pub(super) fn new_key(payload: &ActionPayload) -> Option<String> {
    if let ActionPayload::SubjectChange(change) = payload
        && let SubjectPayload::Rotate(subject) = &**change
    {
        return Some(format!("key {}", subject.public_key));
    }
    if let ActionPayload::KeyChange(change) = payload
        && let KeyPayload::Enrol(passkey) = &**change
    {
        return Some(format!("passkey {}", passkey.fingerprint()));
    }
    None
}

/// Refuses options that do not fit each other, or the newcomer's role.
fn check_options(newcomer: &Newcomer, options: &AdmitOptions) -> Result<(), Failure> {
    let role = newcomer.enrolment.role;
    let name = &newcomer.enrolment.name;
    if matches!(role, PartyRole::Sentinel | PartyRole::Actuator) {
        let text = format!("persons cannot admit the {role}: only the root changes it");
        return Err(Failure::new(ExitCode::Refused, text)
            .hint("run redlatch root draft --replace FILE; to renew its certificate, redlatch certificate issue"));
    }
    let realms = options.named_realms();
    let has_url = realms.iter().any(|it| it.url.is_some());
    let person = newcomer.existing_person().map_or(name.as_str(), SubjectId::as_str);
    let mut passkeys = newcomer.passkeys.iter();
    let mut urls = realms.iter().filter_map(|it| it.url.as_ref());
    let has_other_changes = !realms.is_empty() || options.replaces.is_some() || options.dataset.is_some();
    let replaced_subject = options.replaces.as_ref().filter(|_| !role.is_roster_member());
    // Each entry is a condition that reveals a mistake, and the message for that mistake.
    let mistakes = [
        (urls.any(|it| is_unfit_url(it.as_str())), UNFIT_URL),
        (!(1..DAYS_LIMIT).contains(&options.days), "--days must be at least 1, and less than ten years"),
        (options.renew && has_other_changes, "--renew changes nothing but the end"),
        (
            options.dataset.is_some() != options.rollback_plan.is_some(),
            "a first grant needs --dataset and --rollback-plan",
        ),
        (
            replaced_subject.is_some_and(|replaced| replaced != name || role == PartyRole::Person),
            "--replaces is for a node or verifier, or for a service under its own name",
        ),
        (
            replaced_subject.is_some() && (!realms.is_empty() || options.dataset.is_some()),
            "--replaces changes nothing but the keys",
        ),
        (!realms.is_empty() && role.is_roster_member(), "--repository or --realm is not for a node or verifier"),
        (
            has_url && (role != PartyRole::Gate || realms.len() > 1),
            "a new repository needs a git gate of its own: enrol one, and name only this repository",
        ),
        (!options.subjects.is_empty() && !has_url, "--for needs --repository NAME=URL, or --realm NAME=HOST:PORT"),
        (
            !options.first_rules.is_empty() && options.repositories.iter().all(|it| it.url.is_none()),
            "--protect, --check and --approve-changes need --repository NAME=URL",
        ),
        (options.dataset.is_some() && role != PartyRole::Agent, "only an agent gets a first grant"),
        (
            passkeys.any(|passkey| role != PartyRole::Person || passkey.subject_id.as_str() != person || options.renew),
            "passkeys belong to the first admission of their own person, or of a computer named PERSON-laptop",
        ),
        (
            newcomer.existing_person().is_some() && !realms.is_empty(),
            "a person's computer gets the scopes of that person",
        ),
        (
            role == PartyRole::Person && newcomer.passkeys.is_empty() && !options.renew,
            "a person needs a passkey: also name the files from redlatch console enrol",
        ),
    ];
    match mistakes.iter().find(|(is_made, _)| *is_made) {
        Some((_, text)) => Err(Failure::usage(format!("cannot admit {role}/{name}: {text}"))),
        None => Ok(()),
    }
}

/// Refuses a name that a party has or had. Configurations and the journal may still refer to the old party by that
/// name.
fn check_name_is_new(party: &Enrolment, rules: &InForce, rosters: &RosterChain) -> Result<(), Failure> {
    let name = party.name.as_str();
    let roster = &rules.roster;
    let is_used = rules.subjects.iter().any(|it| it.subject_id.as_str() == name)
        || roster.has_seat(name)
        || rosters.has_removed(name)
        || [&roster.sentinel, &roster.actuator].iter().any(|it| it.name.as_str() == name);
    if !is_used {
        return Ok(());
    }
    let text = format!("the organism has or had a party named {name}");
    if party.role == PartyRole::Person
        && active_subject(rules, name).is_some_and(|it| it.actor_kind == ActorKind::Human)
    {
        let hint = format!(
            "for another computer of this person, enrol it as {name}-laptop, with the same passkey files; another person \
             needs a new name"
        );
        return Err(Failure::new(ExitCode::Refused, text).hint(hint));
    }
    Err(Failure::new(ExitCode::Refused, text)
        .hint("enrol the newcomer under a new name; for a party that is still in the organism, add --renew; if it has lost its \
               keys, see docs/runbook/lost-server.md"))
}

/// Everything that the change is built from.
struct AdmissionBuilder<'a> {
    newcomer: &'a Newcomer,
    options: &'a AdmitOptions,
    rules: &'a InForce,
    admission: Box<TlsAdmission>,
    /// The state time at the beginning of the day.
    today: u64,
}

impl AdmissionBuilder<'_> {
    /// The next change for a subject that has lost its keys. The journal does not accept a new signing key and an
    /// admission in one change. So the first change replaces the key, and the second renews the admission.
    fn new_keys(self) -> Result<ActionPayload, Failure> {
        let party = &self.newcomer.enrolment;
        let existing = active_subject(self.rules, &party.name)
            .filter(|subject| Some(subject.actor_kind) == party.role.actor_kind());
        let existing = existing.ok_or_else(|| {
            Failure::usage(format!("cannot replace {}: the organism has no such party", party.party()))
                .hint("for a newcomer, leave out --replaces; a revoked party needs a new name")
        })?;
        let public_key = genesis::key(party, "signing")?;
        if existing.public_key == public_key {
            return self.renewal();
        }
        Ok(ActionPayload::SubjectChange(Box::new(SubjectPayload::Rotate(ClientIdentity {
            public_key,
            enrollment_evidence: Digest::of(party.fingerprint().as_bytes()),
            admission: None,
            ..existing.clone()
        }))))
    }

    /// The change that gives the new admission to an existing node, verifier or subject with the same name and keys.
    fn renewal(self) -> Result<ActionPayload, Failure> {
        let party = &self.newcomer.enrolment;
        let roster = &self.rules.roster;
        let role = party.role.to_string();
        let admission = self.admission;
        let is_same = |name: &str, keys: &[_]| admission.describes(&role, name, keys);
        let node = roster.nodes.iter().find(|node| {
            party.role == PartyRole::Node
                && is_same(node.name.as_str(), &[node.log_key, node.cosigner_key, node.record_key])
        });
        let verifier = roster.verifiers.iter().position(|verifier| {
            party.role == PartyRole::Verifier
                && is_same(verifier.verifier_id.as_str(), &[verifier.vote_key, verifier.witness_key])
        });
        let subject = active_subject(self.rules, &party.name).filter(|subject| {
            Some(subject.actor_kind) == party.role.actor_kind() && is_same(&party.name, &[subject.public_key])
        });
        Ok(match (node, verifier, subject) {
            (Some(node), ..) => {
                ActionPayload::RosterChange(Box::new(RosterPayload::Readmit { node_id: node.node_id, admission }))
            }
            (_, Some(seat), _) => {
                let mut seats = roster.verifiers.clone();
                seats[seat].admission = Some(admission);
                ActionPayload::VerifierSetChange(seats)
            }
            (.., Some(subject)) => {
                let renewed = SubjectPayload::Readmit { subject_id: subject.subject_id.clone(), admission };
                ActionPayload::SubjectChange(Box::new(renewed))
            }
            (None, None, None) => {
                let text = format!("cannot renew {}: the organism has no such party with these keys", party.party());
                return Err(Failure::usage(text)
                    .hint("use the enrolment with its current keys; for a newcomer, leave out --renew"));
            }
        })
    }

    /// The change that adds a node as a learner, with a number that no node has ever had.
    fn node(self, rosters: &RosterChain) -> Result<ActionPayload, Failure> {
        let nodes = &self.rules.roster.nodes;
        let find = |name: &String| {
            let found = nodes.iter().find(|it| it.name.as_str() == name);
            found.map(|it| it.node_id).ok_or_else(|| Failure::usage(format!("no node of the roster is named {name}")))
        };
        let replaces = self.options.replaces.as_ref().map(find).transpose()?;
        let highest = rosters.all_nodes().chain(nodes).map(|it| it.node_id.0).max();
        let node = RosterNode {
            seat: NodeSeat::Learner,
            admission: Some(self.admission),
            joining: Some(NodeJoining { replaces }),
            ..genesis::node(&self.newcomer.enrolment, highest.unwrap_or_default() + 1)?
        };
        Ok(ActionPayload::RosterChange(Box::new(RosterPayload::Join(node))))
    }

    /// The change that gives the newcomer the seat of the verifier that `--replaces` names.
    fn verifier(self) -> Result<ActionPayload, Failure> {
        let party = &self.newcomer.enrolment;
        let mut seats = self.rules.roster.verifiers.clone();
        let is_replaced = |name: &str| self.options.replaces.as_deref() == Some(name);
        let Some(seat) = seats.iter_mut().find(|seat| is_replaced(seat.verifier_id.as_str())) else {
            return Err(Failure::usage("a new verifier takes the seat of one of the four")
                .hint("name it with --replaces: redlatch key status lists them"));
        };
        seat.verifier_id = genesis::name(party)?;
        seat.failure_domain =
            party.domain.parse().map_err(|error| Failure::usage(format!("the failure domain {error}")))?;
        seat.vote_key = genesis::key(party, "vote")?;
        seat.witness_key = genesis::key(party, "witness")?;
        seat.admission = Some(self.admission);
        Ok(ActionPayload::VerifierSetChange(seats))
    }

    /// The next change for another computer of an enrolled person. Each new passkey is enrolled first, in a change of
    /// its own. Then the computer is admitted as a subject of that person, so the person still counts as one approver.
    fn computer_of(self, person: &SubjectId) -> Result<ActionPayload, Failure> {
        let is_person =
            |subject: &&ClientIdentity| subject.actor_kind == ActorKind::Human && subject.person() == person;
        let existing = active_subject(self.rules, person.as_str()).filter(is_person).ok_or_else(|| {
            Failure::usage(format!("the passkeys belong to {person}, but the organism has no such person"))
                .hint("for a newcomer, give redlatch enrol and redlatch console enrol the same name")
        })?;
        let is_enrolled = |passkey: &EnrolledKey| self.rules.human_keys.iter().any(|it| it.id() == passkey.id());
        if let Some(passkey) = self.newcomer.passkeys.iter().find(|it| !is_enrolled(it)) {
            return Ok(ActionPayload::KeyChange(Box::new(KeyPayload::Enrol(passkey.clone()))));
        }
        let subject = ClientIdentity {
            scopes: existing.scopes.clone(),
            person: Some(person.clone()),
            ..self.identity(ActorKind::Human)?
        };
        let admitted = AdmitPayload { subject, human_keys: Vec::new(), grant: None };
        Ok(ActionPayload::SubjectChange(Box::new(SubjectPayload::Admit(Box::new(admitted)))))
    }

    fn identity(&self, actor_kind: ActorKind) -> Result<ClientIdentity, Failure> {
        let party = &self.newcomer.enrolment;
        Ok(ClientIdentity {
            subject_id: genesis::name(party)?,
            actor_kind,
            public_key: genesis::key(party, "signing")?,
            app_host_identity: Text::lossy("redlatch admit"),
            enrollment_evidence: Digest::of(party.fingerprint().as_bytes()),
            scopes: self.scopes(actor_kind)?,
            issuer: genesis::name(party)?,
            created_at: self.today,
            revoked_at: None,
            person: None,
            admission: Some(self.admission.clone()),
        })
    }

    /// The change that admits a subject. If the options give a URL, the subject is a git gate or an effector, and the
    /// change also adds its repository or realm.
    fn subject(self, actor_kind: ActorKind) -> Result<SubjectPayload, Failure> {
        let subject = self.identity(actor_kind)?;
        if let [NamedRealm { name, url: Some(url) }] = &self.options.named_realms()[..] {
            let repository = AddedRepository { name: name.clone(), url: url.clone() };
            return Ok(SubjectPayload::AddRepository(Box::new(RepositoryPayload {
                repository,
                gate: subject,
                subjects: self.allowed_subjects(name)?,
                constitution: self.options.first_rules.constitution(name, &self.options.subjects, self.rules)?,
            })));
        }
        Ok(SubjectPayload::Admit(Box::new(AdmitPayload {
            grant: self.first_grant(&subject)?,
            human_keys: self.newcomer.passkeys.clone(),
            subject,
        })))
    }

    /// The realms in which the new subject may act: those that the options name, or else the default realms. Persons
    /// and operators also get the realm of the organism itself.
    fn scopes(&self, kind: ActorKind) -> Result<Vec<Name>, Failure> {
        let known_realms = repositories(self.rules);
        let named = &self.options.named_realms();
        let listed = || known_realms.iter().map(Name::as_str).collect::<Vec<_>>().join(", ");
        for NamedRealm { name, url } in named {
            let is_known = known_realms.contains(name) || name.as_str() == ORGANISM_REALM;
            let is_effector = |subject: &ClientIdentity| {
                subject.actor_kind == ActorKind::Gate && subject.revoked_at.is_none() && subject.scopes.contains(name)
            };
            if kind == ActorKind::Gate
                && self.rules.effector_address(name).is_some()
                && self.rules.subjects.iter().any(is_effector)
            {
                return Err(Failure::usage(format!("the realm {name} has an effector"))
                    .hint("to replace it, revoke it first, and then name the realm without an address"));
            }
            if is_known && url.is_some() {
                return Err(Failure::usage(format!("the name {name} is used"))
                    .hint("choose another name; for one more git gate of a repository, leave out the URL"));
            }
            if !known_realms.contains(name) && url.is_none() {
                return Err(Failure::usage(format!("the organism has no repository named {name}"))
                    .hint(format!("it has {}; a git gate with --repository NAME=URL adds one", listed())));
            }
        }
        let mut scopes: BTreeSet<Name> = named.iter().map(|it| it.name.clone()).collect();
        if scopes.is_empty() || (is_person_or_operator(kind) && self.options.repositories.is_empty()) {
            // By default, persons and operators get all realms. Other subjects get the only repository, and the realm
            // of an effector only if the options name that realm.
            let defaults = if is_person_or_operator(kind) {
                Vec::from_iter(known_realms.iter().cloned())
            } else {
                self.rules.repositories_among(&known_realms)
            };
            let is_ambiguous = defaults.len() > 1 && !is_person_or_operator(kind);
            if kind == ActorKind::Gate || is_ambiguous {
                return Err(Failure::usage("--repository is missing").hint(format!("name one of {}; a git gate with --repository NAME=URL adds a new one, and an effector with --realm NAME=HOST:PORT", listed())));
            }
            scopes.extend(defaults);
        }
        if kind == ActorKind::Operator || (is_person_or_operator(kind) && self.options.repositories.is_empty()) {
            scopes.extend(Name::new(ORGANISM_REALM).ok());
        }
        Ok(scopes.into_iter().collect())
    }

    /// The subjects that may act on a new repository: all persons and operators, and those that `--for` names.
    fn allowed_subjects(&self, repository: &Name) -> Result<Vec<SubjectId>, Failure> {
        let named = &self.options.subjects;
        if let Some(unknown) = named.iter().find(|subject_id| active_subject(self.rules, subject_id.as_str()).is_none())
        {
            return Err(Failure::usage(format!("--for: no subject is named {unknown}")));
        }
        let subjects = self
            .rules
            .subjects
            .iter()
            .filter(|subject| subject.revoked_at.is_none() && !subject.scopes.contains(repository));
        let allowed =
            subjects.filter(|subject| is_person_or_operator(subject.actor_kind) || named.contains(&subject.subject_id));
        let sorted: BTreeSet<SubjectId> = allowed.map(|it| it.subject_id.clone()).collect();
        Ok(sorted.into_iter().collect())
    }

    /// A grant at A1 for landings of low risk on all branches of the subject's repositories. `None` without
    /// `--dataset`.
    fn first_grant(&self, subject: &ClientIdentity) -> Result<Option<PromotionPayload>, Failure> {
        let (Some(dataset), Some(plan)) = (&self.options.dataset, &self.options.rollback_plan) else {
            return Ok(None);
        };
        let branches = |name: &Name| ResourceScope { repository: name.clone(), ref_prefix: Text::lossy("refs/heads/") };
        let grant = AutonomyGrant {
            subject_id: subject.subject_id.clone(),
            role_id: Name::new("developer").map_err(|error| Failure::usage(error.to_string()))?,
            mode: self.rules.epoch.active_mode,
            max_tier: Tier::A1,
            action_classes: vec![ActionClass::Land],
            risk_domains: vec![RiskClass::Low],
            resource_environment_scope: self.rules.repositories_among(&subject.scopes).iter().map(branches).collect(),
            budget: BUDGET,
            promotion_receipt_id: Digest::ZERO,
            issued_at: self.today,
            expires_at: self.today + DAY_MS + LIFE_S * 1_000,
            constitution_epoch: self.rules.constitution.constitution_epoch,
            autonomy_epoch: self.rules.epoch.autonomy_epoch.next(),
            delegate_subject_ids: Vec::new(),
            daily_budget: None,
            restorable_tier: None,
        };
        Ok(Some(PromotionPayload {
            grant,
            replaces: None,
            dataset_digest: file::digest_file(dataset)?,
            rollback_digest: file::digest_file(plan)?,
        }))
    }
}

fn is_person_or_operator(kind: ActorKind) -> bool {
    matches!(kind, ActorKind::Human | ActorKind::Operator)
}

/// The repositories and realms that have or had a gate.
pub(crate) fn repositories(rules: &InForce) -> BTreeSet<Name> {
    let gates = rules.subjects.iter().filter(|it| it.actor_kind == ActorKind::Gate);
    let scopes = gates.flat_map(|it| &it.scopes);
    scopes.filter(|it| it.as_str() != ORGANISM_REALM).cloned().collect()
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use redlatch_types::SigningKey;

    use super::*;
    use crate::found::enrolment::tests::party;
    use crate::found::samples::{self, CREATED_AT};

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        options: AdmitOptions,
    }

    #[test]
    fn refuses_from_a_program_what_the_command_line_refuses() {
        type Mistake<'a> = &'a dyn Fn(&mut AdmitOptions);
        let gate = Newcomer::new(party(PartyRole::Gate, "web-gate", 1), Vec::new());
        let url = Text::new("https://anna:secret@example.com/web").ok();
        let mistakes: [(Mistake<'_>, &str); 4] = [
            (
                &|it| it.repositories = vec![NamedRealm { name: Name::new("web").expect("a name"), url: url.clone() }],
                "without a login",
            ),
            (&|it| it.days = u64::MAX, "--days"),
            (&|it| (it.renew, it.replaces) = (true, Some("n1".to_owned())), "--renew"),
            (&|it| it.rollback_plan = Some("plan".into()), "--dataset"),
        ];
        assert_eq!(check_options(&gate, &AdmitOptions::default()), Ok(()));
        for (make, words) in mistakes {
            let mut options = AdmitOptions::default();
            make(&mut options);
            let failure = check_options(&gate, &options).expect_err(words);
            assert!(failure.text.contains(words), "{failure}");
        }
    }

    fn change_at(role: PartyRole, name: &str, options: &str, now: u64) -> Result<ActionPayload, String> {
        let root = SigningKey::from_seed([1; 32]).public_key();
        let genesis = genesis::of(&samples::plan(), root, CREATED_AT, Digest::ZERO).expect("a genesis");
        let rosters = RosterChain::of_genesis(&genesis).expect("a roster");
        let rules = InForce::of_genesis(genesis).expect("a mode");
        let line = Line::try_parse_from(format!("admit {options}").split_whitespace()).map_err(|it| it.to_string())?;
        let newcomer = Newcomer::new(party(role, name, 1), Vec::new());
        let PreparedAdmission { payload, .. } =
            prepare(&newcomer, &line.options, &rules, &rosters, now).map_err(|it| it.text)?;
        Ok(payload.expect("not admitted yet"))
    }

    #[test]
    fn a_repeat_on_the_same_day_builds_the_same_change() {
        let at = |now| change_at(PartyRole::Node, "n4", "--replaces n2", now).expect("a change");
        assert_eq!(at(CREATED_AT), at(CREATED_AT + DAY_MS - 1));
    }

    #[test]
    fn a_new_repository_goes_to_persons_operators_and_the_named_subjects() {
        let change = change_at(PartyRole::Gate, "web-gate", "--repository web=/srv/web.git --for runner", CREATED_AT);
        let Ok(ActionPayload::SubjectChange(change)) = change else { panic!("{change:?}") };
        let SubjectPayload::AddRepository(added) = *change else { panic!("{change:?}") };
        let users: Vec<&str> = added.subjects.iter().map(|it| it.as_str()).collect();
        assert_eq!(users, ["anna", "ben", "cleo", "operator", "runner"]);
        assert_eq!(added.constitution, None);
    }

    #[test]
    fn refuses_what_does_not_fit_with_its_reason() {
        use PartyRole::{Agent, Gate, Node, Person, Sentinel, Verifier};
        for (role, name, options, reason) in [
            (Agent, "anna", "", "has or had a party named anna"),
            (Node, "v1", "", "has or had a party named v1"),
            (Agent, "agent", "--renew", "no such party with these keys"),
            (Sentinel, "second", "", "only the root changes it"),
            (Gate, "second", "--replaces gate", "under its own name"),
            (Gate, "runner", "--replaces runner", "has no such party"),
            (Gate, "gate", "--replaces gate --repository shop", "nothing but the keys"),
            (Person, "dora", "", "needs a passkey"),
            (Node, "n4", "--replaces n9", "no node of the roster is named n9"),
            (Verifier, "v5", "", "takes the seat of one of the four"),
            (Agent, "sam", "--repository web", "no repository named web"),
            (Agent, "sam", "--repository web=/srv/web.git", "needs a git gate of its own"),
            (Gate, "second", "--repository shop --protect main", "need --repository NAME=URL"),
            (Gate, "second", "", "--repository is missing"),
            (Gate, "second", "--repository shop=/srv/other.git", "the name shop is used"),
            (Gate, "second", "--repository web=/srv/web.git --for zoe", "no subject is named zoe"),
            (Gate, "second", "--repository web=https://token@git.example/web.git", "without a login"),
        ] {
            let refused = change_at(role, name, options, CREATED_AT).expect_err(reason);
            assert!(refused.contains(reason), "{role} {name} {options}: {refused}");
        }
    }
}
