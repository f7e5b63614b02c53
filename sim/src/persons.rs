//! Collects what the leaves of the journal say about persons: their keys, their answers, and the end of each intent
//! that they decide. The invariant `persons_decide` checks these ends.
//!
//! This file repeats rules of the journal on purpose and calls none of its code, so that a defect in that code is
//! detected.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_promises::facts::involved_subjects;
use redlatch_types::event::{DecisionBasis, Event};
use redlatch_types::records::{ActionClass, EnrolledKey, OwnedTarget, OwnerRule, Owners, ResourceRef};
use redlatch_types::{HumanKeyId, IntentDigest, Name, SubjectId};

/// The end of an intent that persons had to decide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ending {
    /// The intent.
    pub intent: IntentDigest,
    /// Whether persons approved it. Otherwise they declined it.
    pub is_approved: bool,
    /// The last answer of each person before the end: whether the person approved.
    pub last_answers: BTreeMap<SubjectId, bool>,
    /// The persons whose approvals the decision counts.
    pub counted: BTreeSet<SubjectId>,
    /// The persons who have a key and the scope for the action, and are not involved in the intent.
    pub eligible: BTreeSet<SubjectId>,
    /// The number of persons who must approve.
    pub required: u64,
    /// The groups of owners that must approve too. They are derived from the constitution, and not from the intent's
    /// notes.
    pub owners: Vec<Owners>,
}

/// The persons of the organism, with their answers.
#[derive(Clone, Debug, Default)]
pub struct Persons {
    /// The number of approvals that the constitution requires.
    required: u64,
    keys: BTreeMap<HumanKeyId, EnrolledKey>,
    scopes: BTreeMap<SubjectId, Vec<Name>>,
    owner_rules: Vec<OwnerRule>,
    /// By intent: its action, its resource and the subjects that it names.
    intents: BTreeMap<IntentDigest, (ActionClass, ResourceRef, BTreeSet<SubjectId>)>,
    /// By intent and person: whether the person's last answer was an approval.
    answers: BTreeMap<IntentDigest, BTreeMap<SubjectId, bool>>,
    /// By intent that uses the approvals of a review in the landing queue: that review.
    reviews: BTreeMap<IntentDigest, IntentDigest>,
    /// By position: the ends of intents.
    pub endings: BTreeMap<u64, Ending>,
}

impl Persons {
    /// Records the first leaf that was written at a position.
    pub(crate) fn take(&mut self, position: u64, event: &Event) {
        match event {
            Event::Bootstrapped { genesis, .. } => {
                self.required = genesis.constitution.human_approvals_required;
                let keys = genesis.human_keys.iter();
                self.keys.extend(keys.map(|key| (key.id(), key.clone())));
                self.scopes.extend(
                    genesis.subjects.iter().map(|subject| (subject.subject_id.clone(), subject.scopes.clone())),
                );
            }
            Event::ConstitutionAmended { constitution } => {
                self.required = constitution.human_approvals_required;
                self.owner_rules = constitution.owner_rules();
            }
            Event::SubjectChanged { subject } => {
                _ = self.scopes.insert(subject.subject_id.clone(), subject.scopes.clone())
            }
            Event::HumanKeyChanged { key } => {
                self.keys.insert(key.id(), (**key).clone());
            }
            Event::Frozen { digest, intent, .. } => {
                let involved = involved_subjects(intent);
                self.intents.insert(*digest, (intent.action, intent.payload.resource(), involved));
                self.reviews.extend(intent.approved_review().map(|it| (*digest, it.intent_digest)));
            }
            Event::ApprovalRecorded { intent_digest: intent, person, .. } => self.answer(*intent, person, true),
            Event::DeclineRecorded { intent_digest: intent, person, .. } => self.answer(*intent, person, false),
            Event::Declined { intent_digest: intent, .. } => self.end(position, *intent, None),
            Event::Authorized { authorization: authorized } => {
                if let DecisionBasis::Human { decision, .. } = &authorized.basis {
                    let counted = decision.approvers.iter().cloned().collect();
                    self.end(position, decision.binding.intent_digest, Some(counted));
                }
            }
            _ => {}
        }
    }

    fn answer(&mut self, intent: IntentDigest, person: &SubjectId, approves: bool) {
        let answers = self.answers.entry(intent).or_default();
        answers.insert(person.clone(), approves);
    }

    /// Records the end of an intent. `counted` has the approvers, if persons approved it.
    fn end(&mut self, position: u64, intent: IntentDigest, counted: Option<BTreeSet<SubjectId>>) {
        // If the intent uses a review, the persons have answered that review.
        let answered_intent = self.reviews.get(&intent).unwrap_or(&intent);
        let ending = Ending {
            intent,
            is_approved: counted.is_some(),
            last_answers: self.answers.get(answered_intent).cloned().unwrap_or_default(),
            counted: counted.unwrap_or_default(),
            eligible: self.eligible(intent),
            required: self.required,
            owners: self.owners(intent),
        };
        self.endings.insert(position, ending);
    }

    /// The persons who could approve an intent.
    fn eligible(&self, intent: IntentDigest) -> BTreeSet<SubjectId> {
        let Some((action, resource, involved)) = self.intents.get(&intent) else {
            return BTreeSet::new();
        };
        let usable = self.keys.values().filter(|key| {
            key.revoked_at.is_none() && key.scopes.contains(action) && !involved.contains(&key.subject_id)
        });
        let is_in_scope = |person: &SubjectId| {
            let mut scopes = self.scopes.get(person).into_iter().flatten();
            scopes.any(|it| it.as_str() == resource.realm())
        };
        usable.map(|key| key.subject_id.clone()).filter(is_in_scope).collect()
    }

    /// The groups that own the resource of a guarded call. Empty for a landing, because no scenario has owner rules for
    /// anything but calls.
    fn owners(&self, intent: IntentDigest) -> Vec<Owners> {
        let Some((_, ResourceRef::External(resource), _)) = self.intents.get(&intent) else {
            return Vec::new();
        };
        let rules = self.owner_rules.iter().filter(|rule| {
            rule.realm == resource.realm
                && matches!(&rule.owned, OwnedTarget::Resources(prefix) if resource.path.as_str().starts_with(prefix.as_str()))
        });
        rules.map(|it| it.owners.clone()).collect()
    }
}
