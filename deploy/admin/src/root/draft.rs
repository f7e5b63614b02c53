//! The draft of an act of the root, for `root draft` and `recover draft`.
//!
//! `ActChanges` holds the command's options, and applies them to the kernel and roster in force. The result is a
//! complete, unsigned act. `ActDraft` is the file in which this act travels to the root's offline machine.

use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::{file, text};
use redlatch_client::Failure;
use redlatch_client::in_force::InForce;
use redlatch_client::propose::key_record;
use redlatch_client::propose::subject::SubjectDefinition;
use redlatch_terminal::{pasted, proposal};
use redlatch_types::builds::BootPolicy;
use redlatch_types::limits::{APPROVAL_LEVEL, FOUNDED_RULE_LEVEL, SCOPE_LEVEL};
use redlatch_types::records::{
    ActorKind, AttestationClass, ClientIdentity, EnrolledKey, PinnedParty, ReplacedPersons, RootAct, Roster,
    SafetyKernel, Text,
};
use redlatch_types::{Canonical, Digest, OrganismId, PublicKey, SignatureScope, VerifierId};
use serde::{Deserialize, Serialize};

use super::additions::{Addition, AdditionKind, Additions};
use crate::found::act_file::HostSetup;

/// The changes in an act. Everything that is not named stays the same.
#[derive(Args, Default)]
pub struct ActChanges {
    /// Reason for the act, for people.
    #[arg(long)]
    pub reason: String,
    /// New public key of the root itself.
    #[arg(long, value_name = "HEX")]
    pub root_key: Option<PublicKey>,
    /// Public record of a person's new approval key, as written by `redlatch authenticator`; may be repeated. The act
    /// revokes all earlier approval keys. A class of keys instead allows this class: hardware (device-bound), platform
    /// (synced) or software (file).
    #[arg(long = "person-key", value_name = "FILE|CLASS", value_parser = person_key)]
    pub person_keys: Vec<PersonKey>,
    /// New client key of a person or operator, or a new person; may be repeated. One value has all arguments of
    /// `redlatch propose subject enrol`: "NAME --key HEX", and for a new person also --kind human and --scope.
    #[arg(long = "person-subject", value_name = "SUBJECT", value_parser = proposal::SubjectArguments::from_words)]
    pub person_subjects: Vec<SubjectDefinition>,
    /// Whether a party with an unlisted build only raises an alarm, or refuses to permit effects.
    #[arg(long, value_name = "alarm|refuse", value_parser = boot_policy, conflicts_with = "verified_boot")]
    pub boot_policy: Option<BootPolicy>,
    /// Digest of the verified-boot policy.
    #[arg(long, value_name = "HEX")]
    pub verified_boot: Option<Digest>,
    /// Whether the constitution must have an evidence rule. After `false`, persons can remove the rule.
    #[arg(long, value_name = "BOOL")]
    pub require_evidence_rule: Option<bool>,
    /// Public signing key of a new sentinel, which replaces the current one.
    #[arg(long, value_name = "HEX")]
    pub sentinel_key: Option<PublicKey>,
    /// Public signing key of a new actuator, which replaces the current one.
    #[arg(long, value_name = "HEX")]
    pub actuator_key: Option<PublicKey>,
    /// Digest of the list of builds that the sentinel may run.
    #[arg(long, value_name = "HEX")]
    pub sentinel_builds: Option<Digest>,
    /// Digest of the sentinel's policy.
    #[arg(long, value_name = "HEX")]
    pub sentinel_policy: Option<Digest>,
    /// Digest of the list of builds that the actuator may run.
    #[arg(long, value_name = "HEX")]
    pub actuator_builds: Option<Digest>,
    /// Digest of the actuator's policy.
    #[arg(long, value_name = "HEX")]
    pub actuator_policy: Option<Digest>,
    /// Digest of the list of builds that a verifier may run; may be repeated.
    #[arg(long = "verifier-builds", value_name = "NAME=HEX", value_parser = verifier_digest)]
    pub verifier_builds: Vec<(VerifierId, Digest)>,
    /// Digest of a verifier's policy; may be repeated.
    #[arg(long = "verifier-policy", value_name = "NAME=HEX", value_parser = verifier_digest)]
    pub verifier_policies: Vec<(VerifierId, Digest)>,
    /// Builds and repositories to add.
    #[command(flatten)]
    pub additions: Additions,
}

/// A value of `--person-key`.
#[derive(Clone, Debug, PartialEq)]
pub enum PersonKey {
    /// An allowed class of protection.
    Class(AttestationClass),
    /// The file with the public record of a key.
    Record(PathBuf),
}

fn person_key(text: &str) -> Result<PersonKey, String> {
    match text.parse() {
        Ok(class) => Ok(PersonKey::Class(class)),
        Err(_) if text.is_empty() => Err("expected a file or a class".to_owned()),
        Err(_) => Ok(PersonKey::Record(text.into())),
    }
}

fn boot_policy(text: &str) -> Result<BootPolicy, String> {
    match text {
        "alarm" => Ok(BootPolicy::Alarm),
        "refuse" => Ok(BootPolicy::Refuse),
        _ => Err("expected alarm or refuse".to_owned()),
    }
}

/// Checks a change of the boot policy from `alarm` to `refuse`. Fails if builds of this feature level would ignore the
/// policy, or if a missing list of builds would make it refuse every build.
fn check_boot_policy(in_force: &InForce, next: &SafetyKernel) -> Result<(), Failure> {
    if BootPolicy::of(next) == BootPolicy::Alarm || BootPolicy::of(&in_force.kernel) == BootPolicy::Refuse {
        return Ok(());
    }
    if in_force.feature_level < SCOPE_LEVEL {
        let text = format!("builds below feature level {SCOPE_LEVEL} ignore the boot policy");
        return Err(Failure::usage(text).hint("upgrade every party, and run redlatch raise-level"));
    }
    let listed = &in_force.roster.builds;
    if listed.nodes.is_empty() || listed.verifiers.is_empty() {
        let text = "this boot policy needs a list of builds for nodes, and one for verifiers";
        return Err(Failure::usage(text).hint("list them first with redlatch propose builds"));
    }
    Ok(())
}

/// Parses `NAME=HEX`: the name of a verifier, and a digest.
fn verifier_digest(text: &str) -> Result<(VerifierId, Digest), String> {
    let (name, digest) = text.split_once('=').ok_or("expected NAME=HEX")?;
    let name = name.parse().map_err(|_| "invalid verifier name".to_owned())?;
    let digest = pasted::id(digest)?;
    Ok((name, digest))
}

struct ActWithoutAdditions {
    act: RootAct,
    changes_nothing: bool,
}

impl ActChanges {
    /// An act that names only its reason.
    pub fn with_reason(reason: &str) -> ActChanges {
        ActChanges { reason: reason.to_owned(), ..ActChanges::default() }
    }

    /// Builds the next root act from the current settings, these changes and the additions. `now` is the state time.
    ///
    /// # Errors
    /// [`Failure`] if the reason is empty, nothing changes, a verifier is not in the roster, or a person or key cannot
    /// be enrolled. Also if the act adds builds or repositories and changes anything else.
    pub(super) fn act(&self, in_force: &InForce, additions: &[Addition], now: u64) -> Result<RootAct, Failure> {
        let ActWithoutAdditions { act, changes_nothing } = self.without_additions(in_force, now)?;
        if !additions.is_empty() {
            if !changes_nothing {
                let text = "an act that adds builds or repositories cannot change anything else";
                return Err(
                    Failure::usage(text).hint("draft one act for the additions, and another for the other changes")
                );
            }
            return self.additions_act(in_force, additions, act.reason);
        }
        // An act that changes nothing is how the root keeps the defaults of an earlier release.
        if changes_nothing && !in_force.root_review_is_due {
            return Err(
                Failure::usage("nothing would change").hint("redlatch root draft --help lists what an act can change")
            );
        }
        Ok(act)
    }

    /// Builds the basis of an act to which the caller adds a recovery, a replacement or allowances. That part is a
    /// change in itself, so it is no error if these options change nothing.
    ///
    /// # Errors
    /// As from [`ActChanges::act`]. Also if the act adds builds or repositories.
    pub(crate) fn base_act(&self, in_force: &InForce, now: u64) -> Result<RootAct, Failure> {
        if !self.additions.is_empty() {
            let text = "an act that replaces parties or begins a new history cannot add builds or repositories";
            return Err(Failure::usage(text)
                .hint("pin the whole list with --sentinel-builds, --actuator-builds or --sentinel-policy"));
        }
        Ok(self.without_additions(in_force, now)?.act)
    }

    /// Returns the act with all changes except the additions.
    fn without_additions(&self, in_force: &InForce, now: u64) -> Result<ActWithoutAdditions, Failure> {
        let reason = Text::new(&self.reason).map_err(|error| Failure::usage(format!("--reason: {error}")))?;
        if reason.as_str().trim().is_empty() {
            return Err(Failure::usage("--reason is empty: an act of the root says why"));
        }
        let roster = self.roster(&in_force.roster)?;
        let kernel = self.kernel(&in_force.kernel, &roster);
        if kernel.evidence_rule_required
            && (in_force.feature_level < FOUNDED_RULE_LEVEL || in_force.evidence_rule().is_none())
        {
            let text = format!(
                "the kernel can require only an evidence rule that is in force, from feature level {FOUNDED_RULE_LEVEL} on"
            );
            return Err(Failure::usage(text).hint(
                "run redlatch raise-level and redlatch propose evidence first; to recover from an earlier backup, add \
                 --require-evidence-rule false",
            ));
        }
        check_boot_policy(in_force, &kernel)?;
        let persons = self.persons(in_force, now)?;
        let at_current_epoch = Roster { roster_epoch: in_force.roster.roster_epoch, ..roster.clone() };
        let changes_nothing = kernel == in_force.kernel && at_current_epoch == in_force.roster && persons.is_none();
        let replaces_sentinel = roster.sentinel.key != in_force.roster.sentinel.key;
        let act = RootAct {
            number: in_force.root_acts.saturating_add(1),
            previous_kernel_digest: in_force.kernel.digest(),
            kernel,
            roster,
            // A sentinel that has never raised a RED has an empty outbox, whose root is zero.
            old_outbox_root: replaces_sentinel.then(|| in_force.outbox_root.unwrap_or(Digest::ZERO)),
            reason,
            persons,
            added_builds: Vec::new(),
            added_policies: Vec::new(),
            recovery: None,
        };
        Ok(ActWithoutAdditions { act, changes_nothing })
    }

    /// Builds the act that only adds builds or repositories. A journal below `APPROVAL_LEVEL` does not know such acts.
    /// There, an ordinary act pins the new texts in place of the old ones, and stops everything.
    fn additions_act(&self, in_force: &InForce, additions: &[Addition], reason: Text) -> Result<RootAct, Failure> {
        let mut added_builds = Vec::new();
        let mut added_policies = Vec::new();
        let (roster, kernel) = if in_force.feature_level >= APPROVAL_LEVEL {
            for addition in additions {
                match addition.kind {
                    AdditionKind::Builds => added_builds.push(addition.added.clone()),
                    AdditionKind::Policy => added_policies.push(addition.added.clone()),
                }
            }
            let before = &in_force.roster;
            let roster = before.with_added_pins(&added_builds, &added_policies);
            let too_many = || {
                let text = "the roster has too many added lists of builds or policies";
                Failure::usage(text).hint("pin one with --sentinel-builds, --actuator-builds or --sentinel-policy")
            };
            (roster.ok_or_else(too_many)?, in_force.kernel.clone())
        } else {
            let mut roster = in_force.roster.clone();
            roster.roster_epoch = roster.roster_epoch.next();
            for addition in additions {
                let latest = Digest::of(&addition.added.later.0);
                if let Some(party) = roster.pinned_party_mut(&addition.added.party) {
                    match addition.kind {
                        AdditionKind::Builds => party.builds_digest = latest,
                        AdditionKind::Policy => party.policy_digest = latest,
                    }
                }
            }
            let kernel = self.kernel(&in_force.kernel, &roster);
            (roster, kernel)
        };
        Ok(RootAct {
            number: in_force.root_acts.saturating_add(1),
            previous_kernel_digest: in_force.kernel.digest(),
            kernel,
            roster,
            old_outbox_root: None,
            reason,
            persons: None,
            added_builds,
            added_policies,
            recovery: None,
        })
    }

    /// The new approval keys and client records of persons. `None` if the act changes no person.
    fn persons(&self, in_force: &InForce, now: u64) -> Result<Option<ReplacedPersons>, Failure> {
        let mut human_keys = Vec::new();
        for person_key in &self.person_keys {
            if let PersonKey::Record(path) = person_key {
                human_keys.push(new_key(path, in_force)?);
            }
        }
        let subjects = self.person_subjects.iter();
        let subjects: Vec<ClientIdentity> = subjects.map(|it| person(it, in_force, now)).collect::<Result<_, _>>()?;
        if human_keys.is_empty() && !subjects.is_empty() {
            let text = "--person-subject needs --person-key FILE: the act revokes all approval keys";
            return Err(Failure::usage(text).hint(NEW_KEY_HINT));
        }
        Ok((!human_keys.is_empty()).then_some(ReplacedPersons { subjects, human_keys }))
    }

    /// The next roster, with the keys and digests that the options name.
    fn roster(&self, current: &Roster) -> Result<Roster, Failure> {
        let mut next = current.clone();
        next.roster_epoch = current.roster_epoch.next();
        let update =
            |party: &mut PinnedParty, key: Option<PublicKey>, builds: Option<Digest>, policy: Option<Digest>| {
                party.key = key.unwrap_or(party.key);
                if let Some(builds) = builds {
                    party.builds_digest = builds;
                    party.added_builds.clear();
                }
                if let Some(policy) = policy {
                    party.pin_policy(policy);
                }
            };
        update(&mut next.sentinel, self.sentinel_key, self.sentinel_builds, self.sentinel_policy);
        update(&mut next.actuator, self.actuator_key, self.actuator_builds, self.actuator_policy);
        for (name, builds) in &self.verifier_builds {
            verifier(&mut next, name)?.builds_digest = *builds;
        }
        for (name, policy) in &self.verifier_policies {
            verifier(&mut next, name)?.policy_digest = *policy;
        }
        Ok(next)
    }

    /// The kernel with these changes. Its pins are computed from the roster.
    fn kernel(&self, current: &SafetyKernel, roster: &Roster) -> SafetyKernel {
        let builds = roster.verifiers.iter().map(|it| it.builds_digest);
        let builds: Vec<Digest> = builds.collect();
        let mut next = SafetyKernel {
            verifier_binary_digest: Digest::of(&builds.to_canonical()),
            sentinel_identity_binary_policy_digest: roster.sentinel.pin_digest(),
            safety_actuator_identity_binary_policy_digest: roster.actuator.pin_digest(),
            ..current.clone()
        };
        next.pinned_external_root_key = self.root_key.unwrap_or(current.pinned_external_root_key);
        let boot = self.boot_policy.map(BootPolicy::digest).or(self.verified_boot);
        next.verified_boot_policy_digest = boot.unwrap_or(current.verified_boot_policy_digest);
        next.evidence_rule_required = self.require_evidence_rule.unwrap_or(current.evidence_rule_required);
        let classes = self.person_keys.iter().filter_map(|key| match key {
            PersonKey::Class(class) => Some(*class),
            PersonKey::Record(_) => None,
        });
        let classes: Vec<AttestationClass> = classes.collect();
        if !classes.is_empty() {
            next.human_attestation_classes = classes;
        }
        next
    }
}

/// How to get a key for `--person-key`.
const NEW_KEY_HINT: &str = "create a key for each person: redlatch authenticator --person NAME --out FILE";

/// Reads the record of a new approval key. Refuses a known key, because the journal never accepts a key a second time.
fn new_key(path: &Path, in_force: &InForce) -> Result<EnrolledKey, Failure> {
    let key = key_record(path)?;
    let mut known = in_force.human_keys.iter();
    if known.any(|enrolled| enrolled.credential_id == key.credential_id) {
        let text = format!("{} is a known key, and the act revokes all earlier keys", path.display());
        return Err(Failure::usage(text).hint(NEW_KEY_HINT));
    }
    Ok(key)
}

/// The record of a person's client.
fn person(subject: &SubjectDefinition, in_force: &InForce, now: u64) -> Result<ClientIdentity, Failure> {
    let mut subjects = in_force.subjects.iter();
    let current = subjects.find(|it| it.subject_id == subject.subject);
    let record = subject.record(current, now);
    if !matches!(record.actor_kind, ActorKind::Human | ActorKind::Operator) {
        let text = format!(
            "{} is of kind {}: an act of the root replaces only persons and operators",
            record.subject_id, record.actor_kind
        );
        return Err(Failure::usage(text).hint("name a new person with --kind human"));
    }
    Ok(record)
}

fn verifier<'a>(
    roster: &'a mut Roster,
    name: &VerifierId,
) -> Result<&'a mut redlatch_types::records::RosterVerifier, Failure> {
    let mut verifiers = roster.verifiers.iter_mut();
    let found = verifiers.find(|it| it.verifier_id == *name);
    found.ok_or_else(|| Failure::usage(format!("no verifier is named {name}")))
}

/// A complete act, with the scope for its signature.
#[derive(Debug, PartialEq)]
pub(crate) struct ActDraft {
    pub scope: SignatureScope,
    pub(crate) act: RootAct,
    /// What the new hosts need for their installation. `None` unless the draft was made for replacing parties.
    pub(crate) setup: Option<HostSetup>,
}

/// The content of the file.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct DraftFile {
    organism: String,
    organism_epoch: String,
    /// The act's canonical bytes, hexadecimal.
    act: String,
    /// The canonical bytes of the new hosts' setup, hexadecimal.
    setup: Option<String>,
}

impl ActDraft {
    /// Formats the draft as a text file.
    pub(crate) fn text(&self) -> String {
        let setup = self.setup.as_ref().map(|setup| format!("setup = \"{}\"\n", hex::encode(setup.to_canonical())));
        format!(
            "# A draft of a root act. `redlatch root sign` shows its content.\n\
             organism = \"{}\"\norganism_epoch = \"{}\"\nact = \"{}\"\n{}",
            self.scope.organism_id.0,
            self.scope.organism_epoch,
            hex::encode(self.act.to_canonical()),
            setup.unwrap_or_default()
        )
    }

    /// Reads a file written by [`ActDraft::text`].
    ///
    /// # Errors
    /// [`Failure`] if the file is not a draft.
    pub(super) fn read(path: &Path) -> Result<ActDraft, Failure> {
        let bytes = file::read_file(path)?;
        text::parse(&bytes, "#", ActDraft::parse).map_err(|what| {
            Failure::usage(format!("{} is not a draft of a root act: {what}", path.display()))
                .hint("create one with redlatch root draft")
        })
    }

    fn parse(text: &str) -> Result<ActDraft, String> {
        let draft_file: DraftFile = toml::from_str(text).map_err(|error| error.to_string())?;
        let act = hex::decode(&draft_file.act).map_err(|error| format!("act: {error}"))?;
        let organism = draft_file.organism.parse();
        let epoch = draft_file.organism_epoch.parse();
        let setup = |digits: String| HostSetup::from_canonical(&hex::decode(digits).ok()?).ok();
        Ok(ActDraft {
            setup: draft_file.setup.map(|digits| setup(digits).ok_or("setup: it is damaged")).transpose()?,
            scope: SignatureScope {
                organism_id: OrganismId(organism.map_err(|_| "organism: not a digest")?),
                organism_epoch: epoch.map_err(|_| "organism_epoch: not a number")?,
            },
            act: RootAct::from_canonical(&act).map_err(|error| format!("act: {error}"))?,
        })
    }
}

#[cfg(test)]
mod tests {
    use redlatch_base::file::Access;
    use redlatch_base::world;
    use redlatch_types::SubjectId;

    use super::*;
    use redlatch_client::authenticator;

    fn changes() -> ActChanges {
        ActChanges::with_reason("a laptop is lost")
    }

    #[test]
    fn the_refusing_boot_policy_needs_its_level_and_both_lists_and_can_always_end() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let with = |word| ActChanges { boot_policy: boot_policy(word).ok(), ..changes() };
        let refusal = |rules: &InForce| with("refuse").act(rules, &[], 5).expect_err("refused").to_string();
        rules.feature_level = SCOPE_LEVEL - 1;
        assert!(refusal(&rules).contains("raise-level"));
        (rules.feature_level, rules.roster.builds.nodes) = (SCOPE_LEVEL, vec![Digest::of(b"node")]);
        assert!(refusal(&rules).contains("propose builds"));
        rules.roster.builds.verifiers = vec![Digest::of(b"verifier")];
        let founded = rules.kernel.clone();
        rules.kernel = with("refuse").act(&rules, &[], 5).expect("an act").kernel;
        assert_eq!(BootPolicy::of(&rules.kernel), BootPolicy::Refuse);

        rules.roster.builds.nodes.clear();
        assert_eq!(changes().base_act(&rules, 5).expect("an act").kernel, rules.kernel);
        assert_eq!(with("alarm").base_act(&rules, 5).expect("an act").kernel, founded);
    }

    #[test]
    fn a_person_key_is_a_file_or_a_class() {
        let class = PersonKey::Class(AttestationClass::Hardware);
        assert_eq!(person_key("hardware"), Ok(class));
        let file = PersonKey::Record("alice.key".into());
        assert_eq!(person_key("alice.key"), Ok(file));
        assert!(person_key("").is_err());
    }

    #[test]
    fn requires_only_an_evidence_rule_that_is_in_force() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let requiring = |it| ActChanges { require_evidence_rule: Some(it), ..changes() };
        assert!(requiring(true).act(&rules, &[], 5).expect_err("no rule").text.contains("that is in force"));
        rules.constitution.evidence = Some(Box::new(redlatch_types::records::EvidenceRequirements::new(Vec::new())));
        for is_required in [true, false] {
            rules.kernel = requiring(is_required).act(&rules, &[], 5).expect("an act").kernel;
            assert_eq!(rules.kernel.evidence_rule_required, is_required);
        }
    }

    #[test]
    fn drafts_new_keys_for_persons() {
        let folder = tempfile::tempdir().expect("a folder");
        let rules = redlatch_client::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let person: SubjectId = "approver".parse().expect("a name");
        let path = folder.path().join("new.toml");
        let key = authenticator::create(&path, person.clone(), &mut world::rng()).expect("made");
        let record = folder.path().join("new.key");
        let store = |key: &EnrolledKey| {
            file::replace_file(&record, &key.to_canonical(), Access::Public).expect("written");
        };
        store(&key);

        let words = format!("approver --key {}", "11".repeat(32));
        let mut lost_client = changes();
        lost_client.person_subjects = vec![proposal::SubjectArguments::from_words(&words).expect("a subject")];
        let refused = lost_client.act(&rules, &[], 5).expect_err("no approval key");
        assert!(refused.to_string().contains("--person-key FILE"));
        lost_client.person_keys = vec![PersonKey::Record(record.clone())];
        let act = lost_client.act(&rules, &[], 5).expect("an act");
        let persons = act.persons.expect("persons");
        assert_eq!(persons.human_keys, [key]);
        assert_eq!(persons.subjects[0].subject_id, person);
        assert_eq!(persons.subjects[0].actor_kind, ActorKind::Human);
        assert_eq!(act.kernel, rules.kernel);

        store(&rules.human_keys[0]);
        let refused = lost_client.act(&rules, &[], 5).expect_err("a known key");
        assert!(refused.to_string().contains("is a known key"), "{refused}");
        let words = format!("agent --key {}", "11".repeat(32));
        lost_client.person_subjects = vec![proposal::SubjectArguments::from_words(&words).expect("a subject")];
        lost_client.person_keys.clear();
        let refused = lost_client.act(&rules, &[], 5).expect_err("an agent");
        assert!(refused.to_string().contains("is of kind agent"), "{refused}");
    }
}
