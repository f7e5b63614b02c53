//! The constitution as an editable file: printed by `redlatch constitution`, read by `redlatch propose constitution`.
//!
//! The file contains only what an amendment may change. Epoch, previous digest and kernel are taken from the current
//! constitution. The verifiers come from the roster.

use std::collections::BTreeSet;
use std::path::Path;

use redlatch_base::config::{self, Sources};
use redlatch_base::text::pasted_id;
use redlatch_link::spelling::pattern_flaw;
use redlatch_types::records::{
    ActionClass, CALLS, Constitution, Mode, PasskeySite, PolicyClause, ResourceScope, RiskClass, Text,
};
use redlatch_types::{Digest, Name, PublicKey};
use serde::{Deserialize, Serialize};

use super::check::Check;
use super::forge::{ForgeRules, check_new_rules};
use super::parse;
use super::refs::Protection;
use super::served_paths::ServedPaths;
use crate::client::Client;
use crate::failure::Failure;
use crate::in_force::InForce;
use crate::progress::Reporter;

/// The part of the constitution that an amendment may change.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ConstitutionFile {
    /// State time in milliseconds after which no autonomous action is allowed. If absent, there is no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at: Option<u64>,
    /// The modes that may be activated.
    allowed_autonomy_modes: Vec<String>,
    /// How many persons must approve. At least one.
    human_approvals_required: u64,
    /// How many verifiers must approve.
    quorum_threshold: u64,
    /// In how many failure domains the approving verifiers must be.
    minimum_failure_domains: u64,
    /// Whether a decision of the verifiers needs the group's signature besides the votes. This build always requires
    /// it.
    quorum_signature_required: bool,
    /// The first relying party of the persons' passkeys. It never changes.
    webauthn_rp_id: String,
    /// The web origins in which a person may sign with a key of that relying party.
    webauthn_origins: Vec<String>,
    /// Objectives and non-goals, for people.
    objectives_non_goals: Vec<String>,
    /// How the constitution may be amended, for people.
    amendment_rules: Vec<String>,
    /// Refs on which only missions land, as realm:path-prefix.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    mission_refs: Vec<String>,
    /// Resources whose effects only persons decide, as realm:path-prefix.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    reserved_resources: Vec<String>,
    /// More relying parties.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    relying_parties: Vec<RelyingParty>,
    /// Repositories in which persons approve a change rather than one exact commit, so that the approval still counts
    /// after the branch has moved.
    #[serde(default)]
    change_approvals: Vec<String>,
    /// What a policy may decide alone, and which evidence it needs.
    #[serde(default)]
    policy_clauses: Vec<Clause>,
    /// The named checks that landings must pass.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    checks: Vec<Check>,
    /// Which refs are protected. In a repository without an entry, all refs are protected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    protections: Vec<Protection>,
    /// Which files the brain serves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    served_paths: Vec<ServedPaths>,
    /// Who may ask for a landing on a forge.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    forges: Vec<ForgeRules>,
}

/// A policy clause, as people write it.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Clause {
    /// Name of the clause.
    name: String,
    /// The classes of actions that it may decide. None of them may change the organism.
    actions: Vec<String>,
    /// The risk classes that it may decide.
    risks: Vec<String>,
    /// The resources that it covers, as realm:path-prefix.
    resources: Vec<String>,
    /// The checks for which the candidate needs a gate receipt.
    required_gates: Vec<String>,
    /// The public keys of the runners whose receipts count, hexadecimal.
    runners: Vec<String>,
}

/// A relying party in addition to the first one.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RelyingParty {
    /// Its WebAuthn id, which is a domain.
    rp_id: String,
    /// The web origins in which a person may sign with its keys.
    origins: Vec<String>,
}

impl Client {
    /// Returns the current constitution as the text of a file. Edit that file, and propose it to amend the
    /// constitution.
    pub async fn constitution(&self) -> Result<String, Failure> {
        let client = &self.for_call().await?;
        let in_force = client.in_force().await?;
        Ok(config::print(&ConstitutionFile::of(&in_force.constitution))?)
    }
}

/// Reads an edited file and returns the successor of the current constitution.
pub(super) fn successor_from_file(
    path: &Path,
    in_force: &InForce,
    now: u64,
    reporter: &Reporter,
) -> Result<Constitution, Failure> {
    let current = &in_force.constitution;
    let invalid = |what: String| Failure::usage(format!("{}: {what}", path.display()));
    let edited: ConstitutionFile = config::load(&Sources::none().file(path))?;
    let next = edited.apply(current, now).map_err(invalid)?;
    let sets_rules_of_work = next.checks != current.checks
        || next.protections != current.protections
        || next.forges != current.forges
        || next.served_paths != current.served_paths
        || next.reserved_resources != current.reserved_resources;
    if sets_rules_of_work {
        in_force.check_not_held()?;
    }
    for added in next.change_approvals.iter().filter(|repository| !current.change_approvals.contains(repository)) {
        // Fails unless the repository has a git gate.
        in_force.named_repository(added.as_str())?;
    }
    check_new_rules(in_force, &next)?;
    for scope in next.reserved_resources.iter().filter(|scope| !current.reserved_resources.contains(scope)) {
        let prefix = scope.ref_prefix.as_str();
        // The resources of an effector that can be reserved are its calls, whose names begin with `CALLS`.
        let is_of_effector = in_force.effector_address(&scope.repository).is_some();
        let misses_calls = is_of_effector && !prefix.starts_with(CALLS);
        if prefix.starts_with("refs/") || prefix.contains('*') || misses_calls {
            return Err(invalid(format!(
                "reserved_resources: {} would reserve nothing: write a prefix such as ops:calls/npm/",
                parse::scope_text(scope)
            )));
        }
    }
    super::check::check_usable(&next, in_force).map_err(invalid)?;
    // A new flaw is an error. A flaw that is already in force is only a warning, so that it blocks no other amendment.
    let flaws_in_force = flaws(current);
    for flaw in flaws(&next) {
        if !flaws_in_force.contains(&flaw) {
            return Err(invalid(flaw));
        }
        reporter.notice(format!("warning: {flaw}"));
    }
    Ok(next)
}

/// Returns a sentence for each flaw of a constitution: a prefix or pattern that can never match, or another reason why
/// a definition could not be proposed.
fn flaws(constitution: &Constitution) -> Vec<String> {
    let mission_refs = &constitution.mission_refs;
    let clauses = Vec::from_iter(constitution.policy_clauses());
    let known_scopes = || clauses.iter().flat_map(|it| &it.resource_environment_scope).chain(mission_refs);
    let of_missions = parse::flaws(mission_refs, &[ActionClass::Land], known_scopes());
    let of_missions = of_missions.iter().map(|it| format!("mission_refs: {it}"));
    let of_clauses = clauses.iter().flat_map(|clause| {
        let flaws = parse::flaws(&clause.resource_environment_scope, &clause.action_classes, known_scopes());
        flaws.into_iter().map(|flaw| format!("clause {}: {flaw}", clause.clause_id))
    });
    let of_reserved = parse::flaws(&constitution.reserved_resources, &[], [].iter());
    let of_reserved = of_reserved.iter().map(|flaw| format!("reserved_resources: {flaw}"));
    let checks = constitution.all_checks().map(|it| Check::of(it).record().err());
    let protections = constitution.protections.iter().map(|it| Protection::of(it).record().err());
    let served = constitution.served_paths.iter().map(|it| ServedPaths::of(it).record().err());
    let blocks = constitution.blocks.iter().flat_map(|block| {
        let flaws = block.paths.iter().filter_map(|it| pattern_flaw(it.as_str()));
        flaws.map(|flaw| Some(format!("block {}: {flaw}", block.name)))
    });
    let of_records = checks.chain(blocks).chain(protections).chain(served).flatten();
    of_missions.chain(of_clauses).chain(of_reserved).chain(of_records).collect()
}

impl ConstitutionFile {
    fn of(constitution: &Constitution) -> ConstitutionFile {
        let spec = &constitution.independence_spec;
        ConstitutionFile {
            expires_at: constitution.expires_at,
            allowed_autonomy_modes: texts_of(&constitution.allowed_autonomy_modes),
            human_approvals_required: constitution.human_approvals_required,
            quorum_threshold: spec.quorum_threshold,
            minimum_failure_domains: spec.minimum_failure_domains,
            quorum_signature_required: constitution.quorum_signature_required,
            webauthn_rp_id: constitution.webauthn_rp_id.to_string(),
            webauthn_origins: texts_of(&constitution.webauthn_origins),
            objectives_non_goals: texts_of(&constitution.objectives_non_goals),
            amendment_rules: texts_of(&constitution.amendment_rules),
            policy_clauses: constitution.policy_clauses().map(Clause::of).collect(),
            relying_parties: constitution.relying_parties.iter().map(RelyingParty::of).collect(),
            mission_refs: scopes_of(&constitution.mission_refs),
            reserved_resources: scopes_of(&constitution.reserved_resources),
            checks: constitution.checks.iter().map(Check::of).collect(),
            protections: constitution.protections.iter().map(Protection::of).collect(),
            change_approvals: constitution.change_approvals.iter().map(ToString::to_string).collect(),
            forges: constitution.forges.iter().map(ForgeRules::of).collect(),
            served_paths: constitution.served_paths.iter().map(ServedPaths::of).collect(),
        }
    }

    /// Returns the successor of `current`, with the values of this file.
    fn apply(&self, current: &Constitution, now: u64) -> Result<Constitution, String> {
        let mut next = current.clone();
        next.constitution_epoch = current.constitution_epoch.next();
        next.previous_constitution_digest = current.digest();
        next.old_runtime_approval_digest = Digest::ZERO;
        next.effective_at = now;
        next.expires_at = self.expires_at;
        next.allowed_autonomy_modes = parse_all::<Mode>(&self.allowed_autonomy_modes)?;
        next.human_approvals_required = self.human_approvals_required;
        next.independence_spec.quorum_threshold = self.quorum_threshold;
        next.independence_spec.minimum_failure_domains = self.minimum_failure_domains;
        next.quorum_signature_required = self.quorum_signature_required;
        next.webauthn_rp_id = text(&self.webauthn_rp_id)?;
        next.webauthn_origins = texts(&self.webauthn_origins)?;
        next.objectives_non_goals = texts(&self.objectives_non_goals)?;
        next.amendment_rules = texts(&self.amendment_rules)?;
        let clauses = self.policy_clauses.iter().map(Clause::read);
        next.set_policy_clauses(clauses.collect::<Result<_, _>>()?);
        let relying_parties = self.relying_parties.iter().map(RelyingParty::read);
        next.relying_parties = relying_parties.collect::<Result<_, _>>()?;
        let mission_refs = self.mission_refs.iter().map(|it| parse::scope(it));
        next.mission_refs = mission_refs.collect::<Result<_, _>>()?;
        let reserved = self.reserved_resources.iter().map(|it| parse::scope(it));
        next.reserved_resources = reserved.collect::<Result<_, _>>()?;
        next.checks = parse::records(&self.checks, &current.checks, Check::of, Check::record)?;
        next.protections = parse::records(&self.protections, &current.protections, Protection::of, Protection::record)?;
        next.protections.sort_by(|a, b| a.repository.cmp(&b.repository));
        next.forges.clear();
        self.forges.iter().try_for_each(|it| it.apply(&mut next))?;
        ServedPaths::replace(&self.served_paths, &mut next)?;
        let repositories: Result<BTreeSet<Name>, _> = self.change_approvals.iter().map(|it| it.parse()).collect();
        next.change_approvals = Vec::from_iter(repositories.map_err(|it| format!("change_approvals: {it}"))?);
        Ok(next)
    }
}

impl Clause {
    fn of(clause: &PolicyClause) -> Clause {
        Clause {
            name: clause.clause_id.to_string(),
            actions: texts_of(&clause.action_classes),
            risks: texts_of(&clause.risk_domains),
            resources: scopes_of(&clause.resource_environment_scope),
            required_gates: texts_of(&clause.required_gates),
            runners: clause.runners.iter().map(|it| hex::encode(it.0)).collect(),
        }
    }

    fn read(&self) -> Result<PolicyClause, String> {
        let scopes = self.resources.iter().map(|it| parse::scope(it));
        let runners = self.runners.iter().map(|it| public_key(it));
        Ok(PolicyClause {
            clause_id: self.name.parse().map_err(|error| invalid_value(&self.name, &error))?,
            action_classes: parse_all::<ActionClass>(&self.actions)?,
            risk_domains: parse_all::<RiskClass>(&self.risks)?,
            resource_environment_scope: scopes.collect::<Result<Vec<ResourceScope>, _>>()?,
            required_gates: parse_all::<Name>(&self.required_gates)?,
            runners: runners.collect::<Result<Vec<PublicKey>, _>>()?,
        })
    }
}

impl RelyingParty {
    fn of(party: &PasskeySite) -> RelyingParty {
        RelyingParty { rp_id: party.rp_id.to_string(), origins: texts_of(&party.origins) }
    }

    fn read(&self) -> Result<PasskeySite, String> {
        Ok(PasskeySite { rp_id: text(&self.rp_id)?, origins: texts(&self.origins)? })
    }
}

fn scopes_of(scopes: &[ResourceScope]) -> Vec<String> {
    scopes.iter().map(parse::scope_text).collect()
}

fn texts_of<T: ToString>(values: &[T]) -> Vec<String> {
    values.iter().map(ToString::to_string).collect()
}

fn parse_all<T: std::str::FromStr>(values: &[String]) -> Result<Vec<T>, String>
where
    T::Err: std::fmt::Display,
{
    let parse_word = |word: &String| word.parse().map_err(|error| invalid_value(word, &error));
    values.iter().map(parse_word).collect()
}

fn text(value: &str) -> Result<Text, String> {
    Text::new(value).map_err(|error| invalid_value(value, &error))
}

fn texts(values: &[String]) -> Result<Vec<Text>, String> {
    values.iter().map(|it| text(it)).collect()
}

fn invalid_value(value: &str, error: &dyn std::fmt::Display) -> String {
    format!("{value:?}: {error}")
}

fn public_key(text: &str) -> Result<PublicKey, String> {
    let pasted = pasted_id(text);
    let key = pasted.as_deref().unwrap_or(text).parse::<PublicKey>();
    key.map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use redlatch_base::file::{self, Access};
    use redlatch_types::records::{CheckRule, CheckTerms, OwnedTarget, OwnerRule, Owners, RefProtection, ServedFiles};

    use super::*;

    fn in_force(constitution: &Constitution) -> InForce {
        let first = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        InForce { constitution: constitution.clone(), ..first }
    }

    fn current() -> Constitution {
        let made = redlatch_kit::genesis_of_init();
        made.constitution
    }

    #[test]
    fn an_unchanged_file_keeps_the_rules_and_raises_the_epoch() {
        let current = current();
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("constitution.toml");
        let printed = config::print(&ConstitutionFile::of(&current)).expect("printed");
        file::create_file(&file, printed.as_bytes(), Access::Public).expect("written");
        let next = successor_from_file(&file, &in_force(&current), 7, &Reporter::default()).expect("read");
        assert_eq!(next.constitution_epoch, current.constitution_epoch.next());
        assert_eq!(next.previous_constitution_digest, current.digest());
        assert_eq!(ConstitutionFile::of(&next), ConstitutionFile::of(&current));
    }

    #[test]
    fn keeps_the_owners_and_shows_them_as_no_clause() {
        let mut current = current();
        let owners = Owners::new(1, [redlatch_kit::id("deputy")]);
        let rules = [OwnerRule { realm: redlatch_kit::id("demo"), owned: OwnedTarget::Realm, owners }];
        current.set_owner_rules(&rules);
        let edited = ConstitutionFile::of(&current);
        assert!(edited.policy_clauses.is_empty() && flaws(&current).is_empty());
        assert_eq!(edited.apply(&current, 0).expect("read").owner_rules(), rules);
    }

    #[test]
    fn keeps_relying_parties() {
        let current = current();
        let mut edited = ConstitutionFile::of(&current);
        edited
            .relying_parties
            .push(RelyingParty { rp_id: "ops.example".into(), origins: vec!["https://ops.example".into()] });
        let printed = config::print(&edited).expect("printed");
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("constitution.toml");
        file::create_file(&file, printed.as_bytes(), Access::Public).expect("written");
        let next = super::successor_from_file(&file, &in_force(&current), 0, &Reporter::default()).expect("read");
        assert_eq!(ConstitutionFile::of(&next).relying_parties, edited.relying_parties);
    }

    #[test]
    fn keeps_clauses_and_lists_valid_words_after_an_unknown_one() {
        let current = current();
        let mut edited = ConstitutionFile::of(&current);
        edited.policy_clauses.push(Clause {
            name: "tested".into(),
            actions: vec!["land".into()],
            risks: vec!["low".into()],
            resources: vec!["demo:refs/heads/".into()],
            required_gates: vec!["tests".into()],
            runners: vec!["11".repeat(32)],
        });
        let next = edited.apply(&current, 0).expect("read");
        assert_eq!(ConstitutionFile::of(&next).policy_clauses, edited.policy_clauses);
        edited.policy_clauses[0].actions = vec!["fly".into()];
        let fault = edited.apply(&current, 0).expect_err("unknown");
        assert!(fault.contains("\"fly\"") && fault.contains("land"), "{fault}");
    }

    #[test]
    fn refuses_a_new_prefix_that_matches_nothing_but_not_one_in_force() {
        let current = current();
        let mut typed = ConstitutionFile::of(&current);
        typed.mission_refs = vec!["demo:main".into()];
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("constitution.toml");
        std::fs::write(&file, config::print(&typed).expect("printed")).expect("written");
        let failure =
            successor_from_file(&file, &in_force(&current), 0, &Reporter::default()).expect_err("it reserves nothing");
        assert!(failure.text.ends_with("write \"demo:refs/heads/main\""), "{failure}");
        let flawed = typed.apply(&current, 0).expect("read");
        successor_from_file(&file, &in_force(&flawed), 0, &Reporter::default()).expect("only a warning");
    }

    #[test]
    fn keeps_an_old_definition_that_matches_nothing_and_refuses_it_as_a_new_one() {
        let (sound, mut flawed) = (current(), current());
        let (repository, listed) = (Name::new("demo").expect("a name"), |it| vec![Text::lossy(it)]);
        flawed.protections.push(RefProtection {
            repository: repository.clone(),
            ref_prefixes: listed("refs/heads/{a,b}"),
            allows_submodules: false,
        });
        flawed.served_paths.push(ServedFiles { repository: repository.clone(), paths: listed("src\\a") });
        flawed.checks.push(CheckRule {
            repository,
            name: "test".parse().expect("a name"),
            ref_prefixes: listed("refs/heads/release/*"),
            command: Text::lossy("ls"),
            time_limit_seconds: 1,
            runners: vec!["runner".parse().expect("a name")],
            defining_paths: Vec::new(),
            options: redlatch_types::records::CheckOptions::NONE,
            terms: CheckTerms::default(),
        });
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("constitution.toml");
        std::fs::write(&file, config::print(&ConstitutionFile::of(&flawed)).expect("printed")).expect("written");
        let next = successor_from_file(&file, &in_force(&flawed), 0, &Reporter::default()).expect("only warnings");
        assert_eq!((ConstitutionFile::of(&next), flaws(&next).len()), (ConstitutionFile::of(&flawed), 3));
        let failure = successor_from_file(&file, &in_force(&sound), 0, &Reporter::default()).expect_err("new");
        assert!(failure.text.ends_with("write \"refs/heads/release/\""), "{failure}");
    }
}
