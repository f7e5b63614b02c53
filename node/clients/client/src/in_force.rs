//! The current rules and parties, as a node reports them. The client builds proposals from them, and uses them to
//! explain in advance what the journal would refuse.
//!
//! The client does not verify the node's report. That is safe, because the journal judges every proposal itself.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_base::exit::ExitCode;
use redlatch_journal::decide::reset_lowers;
use redlatch_journal::evidence::Canary;
use redlatch_journal::registry::{Classification, classify};
use redlatch_proto::v1;
use redlatch_types::HumanKeyId;
use redlatch_types::event::StopInForce;
use redlatch_types::limits::{ADMISSION_LEVEL, LATEST_LEVEL, TEAM_LEVEL, WORK_LEVEL};
use redlatch_types::records::{
    ActionClass, ActionPayload, ActorKind, AddedRepository, AuthorityVariant, AutonomyGrant, ClientIdentity,
    Constitution, EnrolledKey, EpochRecord, EvidenceRequirements, Genesis, Ingress, KeyPayload, ORGANISM_REALM,
    OwnerRule, ResetPayload, RootAllowance, Roster, SafetyKernel, SafetyState,
};
use redlatch_types::time::rfc3339;
use redlatch_types::{Canonical, Digest, GrantId, KeyEpoch, Name, NotCanonical, Refusal, SubjectId};

use crate::failure::Failure;

/// The current rules and parties.
#[derive(Clone, Debug)]
pub struct InForce {
    /// What only the root can change.
    pub kernel: SafetyKernel,
    /// What persons can amend.
    pub constitution: Constitution,
    /// Nodes, verifiers, sentinel and actuator.
    pub roster: Roster,
    /// The mode, and the epochs in force.
    pub epoch: EpochRecord,
    /// Enrolled subjects, also revoked ones.
    pub subjects: Vec<ClientIdentity>,
    /// Grants, each with the number of actions committed under it.
    pub grants: Vec<(AutonomyGrant, u64)>,
    /// Keys of persons, also revoked ones.
    pub human_keys: Vec<EnrolledKey>,
    /// The stops in force, each with the scopes that it blocks.
    pub stops: Vec<StopInForce>,
    /// The version of the journal's rules that applies.
    pub feature_level: u64,
    /// Number of root acts so far.
    pub root_acts: u64,
    /// The digest at the end of the current sentinel's hash chain of REDs.
    pub outbox_root: Option<Digest>,
    /// How many actions of today count against each grant's daily budget. A grant with no such action has no entry.
    pub committed_today: BTreeMap<GrantId, u64>,
    /// The canaries that still limit their grants.
    pub canaries: BTreeMap<GrantId, Canary>,
    /// The repositories that persons have added.
    pub repositories: Vec<AddedRepository>,
    /// The repositories whose gates are relays.
    pub relayed: BTreeSet<String>,
    /// Whether persons have yet to accept or refuse `propose safe-defaults`.
    pub persons_review_is_due: bool,
    /// Whether the root has yet to answer about the unsafe defaults in the kernel.
    pub root_review_is_due: bool,
}

impl InForce {
    /// Parses a node's answer.
    ///
    /// # Errors
    /// [`Failure`] if this version cannot read the answer.
    pub fn read(answer: &v1::GovernanceResponse) -> Result<InForce, Failure> {
        let outbox_root = answer.outbox_root.as_deref().map(<[u8; 32]>::try_from);
        let outbox_root = outbox_root.transpose().map_err(unreadable)?.map(Digest);
        let read = || -> Result<InForce, NotCanonical> {
            let grants = answer.grants.iter().map(|entry| {
                let grant = AutonomyGrant::from_canonical(&entry.grant)?;
                Ok((grant, entry.committed))
            });
            let used_today = answer.grants.iter().filter(|it| it.committed_today > 0);
            let used_today =
                used_today.map(|entry| Ok((AutonomyGrant::from_canonical(&entry.grant)?.id(), entry.committed_today)));
            let canaries = answer.grants.iter().filter_map(|entry| Some((&entry.grant, entry.canary.as_ref()?)));
            let canaries = canaries.map(|(grant, canary)| {
                Ok((AutonomyGrant::from_canonical(grant)?.id(), Canary::from_canonical(canary)?))
            });
            Ok(InForce {
                canaries: canaries.collect::<Result<_, NotCanonical>>()?,
                committed_today: used_today.collect::<Result<_, NotCanonical>>()?,
                repositories: decode_all(&answer.repositories)?,
                relayed: answer.relayed_repositories.iter().cloned().collect(),
                persons_review_is_due: answer.persons_review_is_due,
                root_review_is_due: answer.root_review_is_due,
                kernel: SafetyKernel::from_canonical(&answer.kernel)?,
                constitution: Constitution::from_canonical(&answer.constitution)?,
                roster: Roster::from_canonical(&answer.roster)?,
                epoch: EpochRecord::from_canonical(&answer.epoch)?,
                subjects: decode_all(&answer.subjects)?,
                grants: grants.collect::<Result<_, NotCanonical>>()?,
                human_keys: decode_all(&answer.human_keys)?,
                stops: decode_all(&answer.grounds)?,
                feature_level: answer.feature_level,
                root_acts: answer.root_acts,
                outbox_root,
            })
        };
        read().map_err(unreadable)
    }

    /// If the kernel allows no mode above HUMAN_GATED, returns the command that drafts the root's act to allow it.
    pub(crate) fn missing_allowance(&self) -> Option<&'static str> {
        let is_missing = !self.kernel.allows(RootAllowance::AgentsAlone);
        is_missing.then_some("redlatch root draft --allow agents-alone --reason TEXT --out DRAFT")
    }

    /// The rules that a genesis puts into force. `None` if it activates no mode.
    pub fn of_genesis(genesis: Genesis) -> Option<InForce> {
        let last = genesis.activations.last()?;
        let epoch = EpochRecord {
            autonomy_epoch: last.activated_autonomy_epoch,
            active_mode: last.activated_mode,
            activation_receipt_id: last.id(),
            grants_digest: last.grants_digest,
            issuance_frozen: false,
            constitution_epoch: genesis.constitution.constitution_epoch,
            quorum_key_epoch: KeyEpoch(0),
            constitution_digest: genesis.constitution.digest(),
            effective_at: genesis.created_at,
            safety_state: SafetyState::Normal,
        };
        Some(InForce {
            kernel: genesis.kernel,
            constitution: genesis.constitution,
            roster: genesis.roster,
            epoch,
            subjects: genesis.subjects,
            grants: genesis.grants.into_iter().map(|it| (it, 0)).collect(),
            human_keys: genesis.human_keys,
            stops: Vec::new(),
            feature_level: genesis.feature_level,
            root_acts: 0,
            outbox_root: None,
            committed_today: BTreeMap::new(),
            canaries: BTreeMap::new(),
            repositories: Vec::new(),
            relayed: BTreeSet::new(),
            persons_review_is_due: false,
            root_review_is_due: false,
        })
    }

    /// The owner rules that only the root can open again, once `revoked` is revoked. A new passkey of an owner needs the
    /// approvals of the rule's owners, and in these rules too few of them have a passkey.
    pub fn closed_owner_rules(&self, revoked: Option<HumanKeyId>) -> Vec<OwnerRule> {
        let is_enrolled = |person: &&SubjectId| {
            self.subjects.iter().any(|subject| subject.subject_id == **person && subject.revoked_at.is_none())
        };
        let has_key = |person: &&SubjectId| {
            self.human_keys
                .iter()
                .any(|key| key.subject_id == **person && self.is_usable(key) && Some(key.id()) != revoked)
        };
        let mut rules = self.constitution.owner_rules();
        rules.retain(|rule| {
            let enrolled = rule.owners.persons.iter().filter(is_enrolled);
            (enrolled.clone().filter(has_key).count() as u64) < rule.owners.approvals.min(enrolled.count() as u64)
        });
        rules
    }

    /// What those who decide a change must know, if it revokes the last passkey that an owner rule needs.
    pub fn last_owner_key_warning(&self, change: &ActionPayload) -> Option<String> {
        let ActionPayload::KeyChange(change) = change else { return None };
        let KeyPayload::Revoke(key) = **change else { return None };
        let closed_before = self.closed_owner_rules(None);
        let closed = self.closed_owner_rules(Some(key)).into_iter().filter(|it| !closed_before.contains(it));
        let closed = Vec::from_iter(closed.map(|rule| format!("{} in {}", rule.owned, rule.realm)));
        (!closed.is_empty()).then(|| {
            let closed = closed.join(", ");
            format!(
                "this is an owner's last passkey. Only the root can replace it, and until then {closed} stays closed"
            )
        })
    }

    /// Whether a person's approval or decline counts at present if it is signed with this key.
    pub fn is_usable(&self, key: &EnrolledKey) -> bool {
        let classes = &self.kernel.human_attestation_classes;
        key.revoked_at.is_none()
            && self.constitution.relying_party_of(key).is_some()
            && classes.contains(&key.attestation_class)
    }

    /// Whether the key is usable, and may decide this class of actions.
    pub fn may_decide(&self, key: &EnrolledKey, class: ActionClass) -> bool {
        self.is_usable(key) && self.constitution.lets_decide(key, class, &self.kernel, self.feature_level)
    }

    /// Returns advice if a passkey that can approve a reset today could not do so at this build's highest feature
    /// level.
    pub(crate) fn served_passkeys_suggestion(&self) -> Option<String> {
        let class = ActionClass::ResetFrozen;
        let mut keys_that_reset = self.human_keys.iter().filter(|it| self.may_decide(it, class));
        let limited =
            keys_that_reset.find(|key| !self.constitution.lets_decide(key, class, &self.kernel, LATEST_LEVEL))?;
        Some(format!(
            "at level {LATEST_LEVEL}, a passkey of {} cannot change or reset the organism, because its site is not \
             localhost; enrol a local one, or have the root sign redlatch root draft --allow served-passkeys",
            limited.subject_id
        ))
    }

    /// Returns the subject's grant that a proposal of this action should name at state time `now`.
    ///
    /// Returns `None` if only persons may decide the action, or if no grant applies. Persons then decide, where the
    /// mode lets them.
    pub fn grant(&self, subject: &SubjectId, payload: &ActionPayload, now: u64) -> Option<&AutonomyGrant> {
        if payload.needs_persons()
            || self.constitution.reserves(payload)
            || self.constitution.safeguards_are_changed_by(payload)
        {
            return None;
        }
        let mode = self.epoch.active_mode;
        let clauses = &self.constitution.policy;
        let action = classify(Ingress::Cli, payload, mode, clauses).ok()?;
        let grants = self.grants.iter();
        let mut covering =
            grants.filter(|(grant, _)| grant.subject_id == *subject && self.grant_covers(grant, payload, &action));
        let usable = covering.clone().find(|(grant, _)| self.allows_more(grant, now));
        // If persons can decide the action, never name an exhausted or expired grant: the journal would refuse the
        // intent. If persons cannot decide it, name such a grant anyway, because the journal's refusal then says what
        // is wrong with the grant.
        let by_persons = payload.call().is_some()
            || action.clone().without_grant(payload.class()).variant == AuthorityVariant::Human;
        let named = if by_persons { usable } else { usable.or_else(|| covering.next()) };
        named.map(|(grant, _)| grant)
    }

    /// Whether a grant allows another action at state time `now`: it has not expired, and neither its budget nor its
    /// canary is used up.
    pub(crate) fn allows_more(&self, grant: &AutonomyGrant, now: u64) -> bool {
        let used = self.grants.iter().find(|(it, _)| it == grant).map_or(0, |(_, committed)| *committed);
        let today = self.committed_today.get(&grant.id()).copied();
        now < grant.expires_at
            && grant.left(used, today.unwrap_or_default()) > 0
            && self.canary_pause(grant, now).is_none()
    }

    /// If the grant's canary allows no action at state time `now`, returns the reason.
    pub(crate) fn canary_pause(&self, grant: &AutonomyGrant, now: u64) -> Option<String> {
        let canary = self.canaries.get(&grant.id()).filter(|it| it.left(now) == 0)?;
        Some(match canary.ends_at {
            Some(end) => format!("the canary is used up until {}", rfc3339(end)),
            None => "an error has closed the canary until the grant is renewed".to_owned(),
        })
    }

    /// The evidence rule of the constitution.
    pub fn evidence_rule(&self) -> Option<&EvidenceRequirements> {
        self.constitution.evidence.as_deref()
    }

    /// Whether the feature level is too low for daily work. The organism can then only be stopped, governed and
    /// upgraded.
    pub fn is_held(&self) -> bool {
        self.feature_level < WORK_LEVEL
    }

    /// Checks that the organism does daily work. Code that runs after this check needs no other test of the level.
    ///
    /// # Errors
    /// [`Failure`] with [`Refusal::FeatureLevel`] if the organism is held.
    pub fn check_not_held(&self) -> Result<(), Failure> {
        self.check_level(WORK_LEVEL, "daily work")
    }

    /// Checks that the organism has reached the feature level `ADMISSION_LEVEL`. `feature` says in the error message
    /// what needs that level.
    ///
    /// # Errors
    /// [`Failure`] below the feature level of admissions.
    pub fn check_admission_level(&self, feature: &str) -> Result<(), Failure> {
        self.check_level(ADMISSION_LEVEL, feature)
    }

    fn check_level(&self, needed: u64, feature: &str) -> Result<(), Failure> {
        let level = self.feature_level;
        if level >= needed {
            return Ok(());
        }
        let refusal = Refusal::FeatureLevel;
        let code = refusal.code();
        let text = format!("refused: {code}: {feature} needs feature level {needed}, and the organism has {level}");
        Err(Failure::of_refusal(refusal, text).hint(refusal.hint()))
    }

    /// Whether a grant covers the action's mode, class, tier, risk and resource. The journal checks the same.
    fn grant_covers(&self, grant: &AutonomyGrant, payload: &ActionPayload, action: &Classification) -> bool {
        let resource = payload.resource();
        let mut scopes = grant.resource_environment_scope.iter();
        grant.mode == self.epoch.active_mode
            && grant.constitution_epoch <= self.constitution.constitution_epoch
            && grant.autonomy_epoch <= self.epoch.autonomy_epoch
            && grant.max_tier >= action.tier
            && grant.action_classes.contains(&payload.class())
            && grant.risk_domains.contains(&action.risk)
            && scopes.any(|scope| resource.covered_by(scope))
    }

    /// `host:port` of the realm's effector. `None` for a repository.
    pub fn effector_address(&self, realm: &Name) -> Option<&str> {
        self.repositories.iter().find(|it| it.name == *realm)?.effector_address()
    }

    /// The repositories among these realms: all except the organism, and the realms of effectors.
    pub fn repositories_among<'a>(&self, realms: impl IntoIterator<Item = &'a Name>) -> Vec<Name> {
        let is_repository = |realm: &&Name| realm.as_str() != ORGANISM_REALM && self.effector_address(realm).is_none();
        realms.into_iter().filter(is_repository).cloned().collect()
    }

    /// Whether a person's scopes let them approve and decline in this realm. Below feature level 11, every person may.
    pub fn may_answer_in(&self, person: &str, realm: &str) -> bool {
        self.feature_level < TEAM_LEVEL
            || self.subjects.iter().any(|subject| subject.subject_id.as_str() == person && subject.has_scope(realm))
    }

    /// The realms that too few persons have in their scopes.
    pub(crate) fn realms_without_approvers(&self) -> Vec<Name> {
        let keys = Vec::from_iter(self.human_keys.iter().filter(|it| self.is_usable(it)));
        self.constitution.realms_without_approvers(&Vec::from_iter(&self.subjects), &keys)
    }

    /// The realms that have a git gate, an effector or a script.
    pub(crate) fn realms_with_executor(&self) -> BTreeSet<&Name> {
        let executors = self
            .subjects
            .iter()
            .filter(|subject| subject.actor_kind == ActorKind::Gate && subject.revoked_at.is_none());
        executors.flat_map(|it| &it.scopes).collect()
    }

    /// The repositories that have a git gate, ascending.
    pub(crate) fn gated_repositories(&self) -> Vec<&Name> {
        self.realms_with_executor().into_iter().filter(|realm| self.effector_address(realm).is_none()).collect()
    }

    /// The gated repository with this name, or the only one if the name is empty.
    pub fn named_repository(&self, name: &str) -> Result<String, Failure> {
        let mut gated = self.gated_repositories();
        gated.retain(|repository| name.is_empty() || repository.as_str() == name);
        match gated[..] {
            [only] => Ok(only.to_string()),
            _ => Err(Failure::usage("name a repository that has a git gate with --repository")
                .hint("redlatch governance lists the git gates")),
        }
    }

    /// The only active executor of a realm.
    ///
    /// # Errors
    /// [`Failure`] if there is none, or more than one.
    pub(crate) fn only_executor(&self, realm: &Name) -> Result<SubjectId, Failure> {
        let mut executors = self.subjects.iter().filter(|subject| {
            subject.actor_kind == ActorKind::Gate && subject.revoked_at.is_none() && subject.scopes.contains(realm)
        });
        match (executors.next(), executors.next()) {
            (Some(executor), None) => Ok(executor.subject_id.clone()),
            (None, _) => Err(Failure::usage(format!("no executor is enrolled for {realm}"))),
            (Some(_), Some(_)) => {
                Err(Failure::usage(format!("{realm} has several executors")).hint("name one with --executor"))
            }
        }
    }

    /// The subjects whose grants need a restoration after this reset: those that it lowers, and those that are lowered
    /// already. So the answer is the same before and after the reset.
    pub fn subjects_to_restore(&self, reset: &ResetPayload) -> BTreeSet<&str> {
        let needs_restoration = |grant: &&AutonomyGrant| {
            let is_lowered = grant.restorable_tier.is_some();
            self.feature_level >= ADMISSION_LEVEL && (is_lowered || reset_lowers(self.stops.iter(), reset, grant))
        };
        let grants = self.grants.iter().map(|(it, _)| it);
        let found = grants.filter(needs_restoration);
        found.map(|it| it.subject_id.as_str()).collect()
    }

    /// If grants need a restoration after this reset, returns a notice that says so, with the command.
    pub(crate) fn restoration_notice(&self, reset: &ResetPayload) -> Option<String> {
        let subjects = Vec::from_iter(self.subjects_to_restore(reset)).join(", ");
        let text = format!("after the reset, a person must approve each landing of {subjects}");
        (!subjects.is_empty()).then(|| format!("{text} (land --ask), until you run: redlatch propose grant restore"))
    }
}

/// Returns the name among `names` of the repository at `url`, which may also be a path.
///
/// If a repository in `added` has this URL, its name is looked up. Otherwise the last part of the URL is taken as the
/// name.
pub(crate) fn repository_at<'a>(url: &str, added: &[AddedRepository], names: &'a [Name]) -> Option<&'a Name> {
    let plain = |url: &str| url.trim_end_matches('/').trim_end_matches(".git").to_owned();
    let url = plain(url);
    let name = match added.iter().find(|it| plain(it.url.as_str()) == url) {
        Some(added) => added.name.as_str(),
        None => url.rsplit(['/', ':']).next()?,
    };
    names.iter().find(|known| known.as_str().eq_ignore_ascii_case(name))
}

pub(crate) fn unreadable(fault: impl std::fmt::Display) -> Failure {
    let text = format!("cannot read a node's answer: {fault}");
    Failure::new(ExitCode::Error, text).hint("install the same version of redlatch as on the nodes")
}

pub(crate) fn decode_all<T: Canonical>(records: &[Vec<u8>]) -> Result<Vec<T>, NotCanonical> {
    records.iter().map(|it| T::from_canonical(it)).collect()
}

#[cfg(test)]
mod tests {
    use redlatch_types::Bytes;
    use redlatch_types::records::{GitRef, LandPayload, Mode, Text, Tier};

    use super::*;

    fn landing(reference: &str) -> ActionPayload {
        ActionPayload::Land(LandPayload {
            resource: GitRef {
                repository: Name::new("demo").expect("a name"),
                reference: Text::new(reference).expect("a text"),
            },
            old: Bytes::default(),
            new: Bytes(vec![1; 20]),
        })
    }

    #[test]
    fn names_a_grant_only_if_it_reaches_the_action() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let agent = rules.grants[0].0.subject_id.clone();
        let main = landing("refs/heads/main");
        let names_one = |rules: &InForce, payload: &ActionPayload| rules.grant(&agent, payload, 0).is_some();
        assert!(names_one(&rules, &main));
        assert!(!names_one(&rules, &landing("refs/tags/v1")));
        rules.epoch.active_mode = Mode::HumanGated;
        assert!(!names_one(&rules, &main), "a grant for another mode");
        rules.grants[0].0.mode = Mode::HumanGated;
        assert!(names_one(&rules, &main));
        rules.grants[0].0.max_tier = Tier::A1;
        assert!(!names_one(&rules, &main), "a first grant is too low for a landing");
    }

    #[test]
    fn an_ended_grant_does_not_keep_persons_from_deciding() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        let agent = rules.grants[0].0.subject_id.clone();
        let main = landing("refs/heads/main");
        let end = rules.grants[0].0.expires_at;
        // The verifiers decide here. The journal then says that the grant has expired.
        assert!(rules.grant(&agent, &main, end).is_some());
        rules.epoch.active_mode = Mode::HumanGated;
        rules.grants[0].0.mode = Mode::HumanGated;
        assert!(rules.grant(&agent, &main, end - 1).is_some());
        assert!(rules.grant(&agent, &main, end).is_none());
        rules.grants[0].1 = rules.grants[0].0.budget;
        assert!(rules.grant(&agent, &main, 0).is_none(), "used up");
    }

    #[test]
    fn a_held_organism_refuses_daily_work_and_names_the_command_that_helps() {
        let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).expect("a mode");
        assert_eq!(rules.check_not_held(), Ok(()));
        rules.feature_level = WORK_LEVEL - 1;
        let failure = rules.check_not_held().expect_err("held");
        assert_eq!((failure.code, failure.refusal), (ExitCode::Refused, Some(Refusal::FeatureLevel)));
        assert!(failure.to_string().contains("redlatch upgrade check"), "{failure}");
    }

    #[test]
    fn finds_the_name_of_a_repository_from_its_url() {
        let names: Vec<Name> = ["demo", "web"].iter().map(|it| it.parse().expect("a name")).collect();
        let added = [AddedRepository { name: names[1].clone(), url: Text::lossy("https://git.example/site/demo.git") }];
        let found = |url| repository_at(url, &added, &names).map(Name::as_str);
        assert_eq!(found("https://git.example/site/demo/"), Some("web"));
        assert_eq!(found("git@git.example:Demo.git"), Some("demo"));
        assert_eq!(found("/srv/git/web.git/"), Some("web"));
        assert_eq!(found("/srv/git/shop.git"), None);
    }
}
