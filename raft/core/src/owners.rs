//! Finds the owners who must approve an action. docs/internals/owners.md has the rules.
//!
//! FREEZE writes each needed group of owners into the intent, as a note. Any change of a rule or a person voids the
//! intent, so no later step has to look for owners again.

use std::collections::BTreeSet;

use redlatch_types::limits::TEAM_LEVEL;
use redlatch_types::records::{
    ActionPayload, ActionProposal, ActorKind, AuthorityVariant, ClientIdentity, Constitution, Intent, IntentNote,
    KeyPayload, OwnedTarget, OwnerRule, Owners, ResourceRef, SubjectPayload,
};
use redlatch_types::{IntentDigest, Name, Refusal, SubjectId, TransactionId};

use crate::authority::{Authority, Governance, IntentStage};
use crate::guard::ensure;
use crate::persons::{GroupTally, able_persons, is_usable_key, may_approve, members_among};
use crate::stops::scope::PositiveAct;

impl Authority {
    /// The approvals that a live intent still lacks, given those that are recorded.
    fn tally(&self, digest: IntentDigest) -> Option<GroupTally> {
        let approvers = Vec::from_iter(self.approvals_of(digest).map(|(person, _)| person));
        Some(GroupTally::of(self.governance.as_ref()?, &self.intents.get(&digest)?.intent, &approvers))
    }

    /// The least number of approvals that an intent needs in total, including those already recorded. The intent is
    /// approved exactly when its recorded approvals reach this number.
    pub fn approvals_needed(&self, digest: IntentDigest) -> u64 {
        let usual = self
            .governance
            .as_ref()
            .map_or(u64::MAX, |governance| governance.constitution.human_approvals_required.max(1));
        let recorded = self.approvals_of(digest).count() as u64;
        let tally = self.tally(digest).filter(|_| self.feature_level() >= TEAM_LEVEL);
        tally.map_or(usual, |tally| recorded.saturating_add(tally.missing()))
    }

    /// The persons who have not answered about an undecided intent, and whose approval would still help, ascending.
    pub fn awaited_persons(&self, digest: IntentDigest) -> Vec<SubjectId> {
        let undecided = self.intents.get(&digest).filter(|it| it.stage == IntentStage::Frozen).map(|it| &it.intent);
        let intent = undecided.filter(|intent| intent.required_authority_variant == AuthorityVariant::Human);
        let Some((intent, governance)) = intent.zip(self.governance.as_ref()) else {
            return Vec::new();
        };
        let mut persons = able_persons(governance, intent);
        persons.retain(|person| {
            self.stop_of(PositiveAct::Consent { subject: person, intent: Some(intent) }).is_none()
                && self.answers_of(digest).all(|(it, _)| it != *person)
        });
        self.tally(digest).into_iter().flat_map(|it| it.awaited(&persons)).collect()
    }
}

/// Returns the intent's notes about owners: one for each group that must approve the proposal.
pub(crate) fn notes(state: &Authority, governance: &Governance, proposal: &ActionProposal) -> Vec<IntentNote> {
    let payload = &proposal.payload;
    let mut rules = if payload.class().is_external() {
        governance.constitution.rules_owning(payload, proposal.contents.as_deref())
    } else {
        RulesInForce { state, governance, rules: governance.constitution.owner_rules() }.concerned_by(payload)
    };
    // Several rules can name the same group in one realm. Keep only the first of them.
    let mut groups = BTreeSet::new();
    rules.retain(|rule| groups.insert((rule.realm.clone(), rule.owners.clone())));
    rules.into_iter().map(IntentNote::Owners).collect()
}

/// Whether persons must decide an action even if it needs no owner's approval. There are two such cases.
///
/// An amendment changes the owner rules, which only persons may do. Or a policy would decide an action in a repository
/// whose paths have owners. A policy asks no verifier, so the proposer's list of touched paths would go unchecked.
pub(crate) fn needs_persons(governance: &Governance, payload: &ActionPayload, variant: AuthorityVariant) -> bool {
    let current = &governance.constitution;
    let changes_rules = matches!(payload, ActionPayload::ConstitutionAmend(amendment)
        if governance.feature_level >= TEAM_LEVEL && amendment.constitution.owner_rules() != current.owner_rules());
    changes_rules || (variant == AuthorityVariant::Policy && current.has_owned_paths(payload))
}

/// Refuses an intent if too few of its owners are able to approve it.
///
/// Also refuses an amendment that adds a rule which its owners could neither use nor change again. All owners in a new
/// rule must be enrolled persons. Enough of them must have the realm's scope, and a key that can approve an amendment.
pub(crate) fn check_intent(governance: &Governance, intent: &Intent) -> Result<(), Refusal> {
    let needed = intent.needed_owners();
    if !needed.is_empty() {
        let able = able_persons(governance, intent);
        ensure(
            needed.iter().all(|group| members_among(group, able.iter().copied()) >= group.approvals),
            Refusal::NoApprover,
        )?;
    }
    let ActionPayload::ConstitutionAmend(amendment) = &intent.payload else { return Ok(()) };
    let keys = governance.human_keys.values().map(|it| &it.key).filter(|key| may_approve(governance, intent, key));
    let key_holders = BTreeSet::from_iter(keys.map(|it| &it.subject_id));
    let current = governance.constitution.owner_rules();
    for rule in amendment.constitution.owner_rules().iter().filter(|it| !current.contains(it)) {
        let enrolled = rule.owners.persons.iter().filter_map(|it| governance.enrolled(it));
        let persons = Vec::from_iter(enrolled.filter(|it| is_person(it)));
        let able = persons
            .iter()
            .filter(|person| person.scopes.contains(&rule.realm) && key_holders.contains(&person.subject_id));
        let are_enough = able.count() as u64 >= rule.owners.approvals;
        ensure(persons.len() == rule.owners.persons.len() && are_enough, Refusal::NoApprover)?;
    }
    Ok(())
}

/// Whether the subject is a person, and not just a further client of a person.
fn is_person(subject: &ClientIdentity) -> bool {
    subject.actor_kind == ActorKind::Human && *subject.person() == subject.subject_id
}

/// From `TEAM_LEVEL` on, a person may approve only in the realms of their scopes. Refuses to raise the feature level
/// that far if some realm would then have too few approvers.
pub(crate) fn check_level(governance: &Governance, next_level: u64) -> Result<(), Refusal> {
    let subjects = Vec::from_iter(governance.subjects.values());
    let keys = governance.human_keys.values().map(|it| &it.key).filter(|it| is_usable_key(governance, it));
    let lacking = governance.constitution.realms_without_approvers(&subjects, &Vec::from_iter(keys));
    ensure(next_level < TEAM_LEVEL || lacking.is_empty(), Refusal::NoApprover)
}

/// The owner rules in force. Finds the rules whose owners must approve a change of the organism. Each `of_*` method
/// returns those rules for one kind of change.
struct RulesInForce<'a> {
    state: &'a Authority,
    governance: &'a Governance,
    rules: Vec<OwnerRule>,
}

impl RulesInForce<'_> {
    /// Returns the rules that the action or one of its bundled parts concerns. Revoked owners are left out, and the
    /// number of approvals is capped at the owners who remain, so that those persons can still repair the rule.
    fn concerned_by(&self, payload: &ActionPayload) -> Vec<OwnerRule> {
        let parts = payload.parts();
        let mut rules = Vec::from_iter(parts.iter().chain([payload]).flat_map(|it| self.of_part(it)));
        for OwnerRule { owners, .. } in &mut rules {
            owners.persons.retain(|it| self.is_enrolled(it));
            owners.approvals = owners.approvals.min(owners.persons.len() as u64);
        }
        rules.retain(|it| it.owners.approvals > 0);
        rules
    }

    fn of_part(&self, payload: &ActionPayload) -> Vec<OwnerRule> {
        if let ActionPayload::ConstitutionAmend(amendment) = payload {
            let realms = BTreeSet::from_iter(self.rules.iter().map(|it| &it.realm));
            realms.into_iter().flat_map(|realm| self.of_amendment(realm, &amendment.constitution)).collect()
        } else if let ActionPayload::SubjectChange(change) = payload {
            self.of_subject_change(change)
        } else if let ActionPayload::AdoptHead(moved) = payload {
            self.of_realm(&moved.resource.repository)
        } else if let ActionPayload::ResolveEffect(resolved) = payload {
            self.of_resolution(&resolved.transaction_id).unwrap_or_default()
        } else if let ActionPayload::KeyChange(change) = payload
            && let KeyPayload::Enrol(key) | KeyPayload::Rotate { key, .. } = &**change
        {
            // The holder of a new key can approve in the owner's name. So each rule that names this owner is concerned.
            self.matching(|rule| rule.owners.persons.contains(&key.subject_id))
        } else {
            Vec::new()
        }
    }

    /// The rules for resolving an effect whose outcome is unknown. Resolving a landing can record any head, so it needs
    /// the same owners as an adoption. `None` for an unknown transaction, which FREEZE refuses anyway.
    fn of_resolution(&self, id: &TransactionId) -> Option<Vec<OwnerRule>> {
        let resource = if let Some(rollback) = self.state.rollbacks.get(id) {
            rollback.order.resource.clone()
        } else {
            let digest = self.state.transactions.get(id)?.transaction.binding.intent_digest;
            self.state.intents.get(&digest)?.intent.payload.resource()
        };
        Some(if let ResourceRef::GitRef(moved) = &resource {
            self.of_realm(&moved.repository)
        } else {
            self.matching(|it| it.covers(&resource))
        })
    }

    /// The rules of one realm that an amendment to the constitution `next` concerns.
    fn of_amendment(&self, realm: &Name, next: &Constitution) -> Vec<OwnerRule> {
        let current = &self.governance.constitution;
        // A push to an unprotected ref needs no approval. So changing which refs are protected concerns every rule.
        if next.protection_of(realm).ref_prefixes != current.protection_of(realm).ref_prefixes {
            return self.matching(|it| it.realm == *realm);
        }
        let next_rules = next.owner_rules();
        // The rules that are changed or removed, and the rules for paths that may lose files to another rule.
        let mut rules = self.matching(|rule| rule.realm == *realm && !next_rules.contains(rule));
        rules.extend(current.path_rules(realm).narrowed_by(&next.path_rules(realm)).into_iter().cloned());
        // Forge rules map accounts to subjects. So they decide which requests count as an owner's own, which that owner
        // may not approve.
        if next.forge_rules_of(realm) != current.forge_rules_of(realm) || self.adds_owners(realm, &next_rules) {
            rules.extend(self.of_realm(realm));
        }
        rules
    }

    /// Whether the next rules have a new owner in the realm, or a new rule for the whole realm. The persons in such a
    /// rule could then approve for the realm in place of its present owners.
    fn adds_owners(&self, realm: &Name, next: &[OwnerRule]) -> bool {
        let present_owners = self.enrolled_owners(realm);
        let mut added = next.iter().filter(|rule| rule.realm == *realm && !self.rules.contains(rule));
        added.any(|rule| {
            rule.owned == OwnedTarget::Realm || rule.owners.persons.iter().any(|it| !present_owners.contains(it))
        })
    }

    fn of_subject_change(&self, change: &SubjectPayload) -> Vec<OwnerRule> {
        // A revocation concerns the rules that it leaves with too few owners.
        if let SubjectPayload::Revoke(revoked) = change {
            return self.matching(|OwnerRule { owners, .. }| {
                let remaining = owners.persons.iter().filter(|person| *person != revoked && self.is_enrolled(person));
                owners.persons.contains(revoked) && (remaining.count() as u64) < owners.approvals
            });
        }
        let Some(next) = change.record(|it| self.governance.enrolled(it)) else { return Vec::new() };
        let enrolled_now = self.governance.enrolled(&next.subject_id);
        let gained_realms = next.scopes.iter().filter(|realm| enrolled_now.is_none_or(|it| !it.scopes.contains(realm)));
        let mut rules = Vec::from_iter(gained_realms.flat_map(|it| self.of_realm(it)));
        // An owner who loses a realm's scope can no longer approve there, so that owner's rules are concerned too.
        rules.extend(self.matching(|rule| {
            let loses_realm =
                enrolled_now.is_some_and(|it| it.scopes.contains(&rule.realm)) && !next.scopes.contains(&rule.realm);
            loses_realm && rule.owners.persons.contains(&next.subject_id)
        }));
        rules
    }

    /// Returns the rules for the whole realm. If those rules have no enrolled owner, returns a substitute rule, under
    /// which any one owner of a part of the realm can approve.
    fn of_realm(&self, realm: &Name) -> Vec<OwnerRule> {
        let whole = self.matching(|rule| rule.realm == *realm && rule.owned == OwnedTarget::Realm);
        if whole.iter().flat_map(|it| &it.owners.persons).any(|it| self.is_enrolled(it)) {
            return whole;
        }
        let mut owners = Owners::new(1, self.enrolled_owners(realm));
        while !owners.fits_a_note() {
            owners.persons.pop();
        }
        vec![OwnerRule { realm: realm.clone(), owned: OwnedTarget::Realm, owners }]
    }

    fn enrolled_owners(&self, realm: &Name) -> BTreeSet<SubjectId> {
        let persons = self.rules.iter().filter(|it| it.realm == *realm).flat_map(|it| &it.owners.persons);
        persons.filter(|it| self.is_enrolled(it)).cloned().collect()
    }

    fn matching(&self, is_concerned: impl Fn(&OwnerRule) -> bool) -> Vec<OwnerRule> {
        self.rules.iter().filter(|it| is_concerned(it)).cloned().collect()
    }

    fn is_enrolled(&self, person: &SubjectId) -> bool {
        self.governance.enrolled(person).is_some()
    }
}
