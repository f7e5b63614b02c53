//! Follows revocations and stopped subjects in the leaves, without the journal's own rules, and notes each leaf that
//! breaks a promise about them.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::event::Event;
use redlatch_types::limits::STOP_LEVEL;
use redlatch_types::records::{ActionPayload, ActorKind, ClientIdentity, Intent, KeyPayload, RedScope, SubjectPayload};
use redlatch_types::{HumanKeyId, IntentDigest, StopNumber, SubjectId};

/// What a revocation ends.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Revoked {
    Subject(SubjectId),
    Key(HumanKeyId),
}

/// What the leaves so far say.
#[derive(Clone, Debug, Default)]
pub(crate) struct Revocations {
    level: u64,
    subjects: BTreeMap<SubjectId, ClientIdentity>,
    stops: BTreeMap<StopNumber, Vec<RedScope>>,
    /// The latest intent of each proposed revocation that is not in force yet.
    waiting: BTreeMap<Revoked, IntentDigest>,
    /// Those whose intent a change or a stop has voided.
    voided: BTreeSet<Revoked>,
    /// Revocations that have not returned.
    pub(crate) lost: Vec<String>,
    /// Clients and proposals that a stop or a revocation should have covered.
    pub(crate) uncovered: Vec<String>,
}

impl Revocations {
    pub(crate) fn take(&mut self, position: u64, event: &Event) {
        match event {
            Event::Bootstrapped { genesis, .. } => {
                self.level = genesis.feature_level;
                self.subjects
                    .extend(genesis.subjects.iter().map(|subject| (subject.subject_id.clone(), subject.clone())));
            }
            Event::FeatureLevelRaised { level, .. } => self.level = *level,
            Event::RedLatched { stop, .. } | Event::RootActed { stop: Some(stop), .. } => {
                self.stops.insert(stop.number, stop.scopes.clone());
                self.voided.extend(self.waiting.keys().cloned());
            }
            Event::StopsReset { stops: reset } => self.stops.retain(|it, _| !reset.contains(it)),
            Event::SubjectChanged { subject } => {
                self.subjects.insert(subject.subject_id.clone(), (**subject).clone());
                if subject.revoked_at.is_some() {
                    self.end(&Revoked::Subject(subject.subject_id.clone()));
                }
            }
            Event::HumanKeyChanged { key } if key.revoked_at.is_some() => self.end(&Revoked::Key(key.id())),
            Event::Voided { intent_digest: intent, .. } => self.voided.extend(self.revoked_by(intent)),
            Event::Withdrawn { intent_digest: intent, .. } | Event::Declined { intent_digest: intent, .. } => {
                self.revoked_by(intent).iter().for_each(|it| self.end(it))
            }
            Event::Frozen { digest, intent, origination: origin, .. } if self.level >= STOP_LEVEL => {
                if origin.is_some() {
                    self.check_settled(position);
                }
                self.check_proposer(position, intent);
                if let Some(revoked) = revoked_in(&intent.payload) {
                    self.voided.remove(&revoked);
                    self.waiting.insert(revoked, *digest);
                }
            }
            Event::Ticked { .. } if self.level >= STOP_LEVEL => self.check_settled(position),
            _ => {}
        }
    }

    fn revoked_by(&self, intent: &IntentDigest) -> Option<Revoked> {
        self.waiting.iter().find(|(_, it)| *it == intent).map(|(revoked, _)| revoked.clone())
    }

    fn end(&mut self, revoked: &Revoked) {
        self.waiting.remove(revoked);
        self.voided.remove(revoked);
    }

    /// Checks what must hold before the next command.
    fn check_settled(&mut self, position: u64) {
        if self.stops.is_empty() {
            let voided = std::mem::take(&mut self.voided);
            self.lost.extend(
                voided.iter().map(|revoked| format!("the revocation of {revoked:?} has not returned by {position}")),
            );
        }
        let is_revoked = |id: &SubjectId| self.subjects.get(id).is_some_and(|it| it.revoked_at.is_some());
        let computers = self
            .subjects
            .values()
            .filter(|subject| subject.actor_kind == ActorKind::Human && !is_revoked(&subject.subject_id));
        let left_over = computers.filter(|computer| computer.person.as_ref().is_some_and(is_revoked));
        self.uncovered.extend(
            left_over.map(|computer| format!("{} outlives its revoked person at {position}", computer.subject_id)),
        );
    }

    fn check_proposer(&mut self, position: u64, intent: &Intent) {
        let proposer = &intent.proposer_subject_id;
        let is_stopped = self.stops.values().any(|scopes| scopes.contains(&RedScope::Subject(proposer.clone())));
        if is_stopped && !matches!(intent.payload, ActionPayload::ResetFrozen(_)) {
            self.uncovered.push(format!("{proposer} is stopped, and has proposed the intent at {position}"));
        }
    }
}

fn revoked_in(payload: &ActionPayload) -> Option<Revoked> {
    match payload {
        ActionPayload::SubjectChange(change) if let SubjectPayload::Revoke(subject) = &**change => {
            Some(Revoked::Subject(subject.clone()))
        }
        ActionPayload::KeyChange(change)
            if let KeyPayload::Revoke(key) | KeyPayload::Rotate { old_id: key, .. } = &**change =>
        {
            Some(Revoked::Key(*key))
        }
        _ => None,
    }
}
