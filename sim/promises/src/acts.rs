//! Finds the events of a journal that permit or advance something ([`StoppableAct`]), and the stops that cover each.
//! `latches.rs` then checks that none has happened while one of its stops was in force.
//!
//! This file defines the scope of a stop a second time, from the events alone. It never calls the product's `Reach` or
//! `covers`, so that a gap in those functions is detected.
//!
//! | act | stopped by `everything`, and by a RED on |
//! |---|---|
//! | a step of an intent | the intent, its class, its subjects, its realm, the source of its release, and its mission |
//! | a step of a mission | the mission, its proposer, agents and repositories; for a release, all promotions |
//! | a step of a run | its mission, the class of landings, and the worker or reviewer |
//! | a proof, a release test, a review | its mission, and the signer |
//! | a check | its repository, the class of landings, and the signer |
//!
//! A person's approval is stopped only by a RED on that person. A RED on a signer also voids the signer's earlier
//! results and approvals, such as a passed check, so no later act may rely on them.
//!
//! Below [`SCOPE_LEVEL`] the journal promises less, so only the steps of intents and missions are acts.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::event::{DecisionBasis, Event};
use redlatch_types::limits::SCOPE_LEVEL;
use redlatch_types::records::{
    ActionClass, ActionPayload, EnrolledKey, EvidenceAct, GateReceipt, GateVerdict, Intent, MissionBasis,
    MissionChange, MissionDisposition, MissionEventRecord, MissionScope, RedScope, ReviewVerdict, RunChange,
    RunnerEvidence,
};
use redlatch_types::{
    Digest, HumanKeyId, IntentDigest, MissionNumber, Name, PublicKey, StopNumber, SubjectId, TransactionId,
};

use crate::facts::{covering_scopes, involved_subjects};

/// An event that a stop must prevent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoppableAct {
    /// For error messages.
    pub description: String,
    /// The stops that cover it.
    pub cover: CoveringStops,
    /// A void result or approval on which the act relies. That is a violation.
    pub void_prerequisite: Option<SignedLeaf>,
}

/// The stops that cover an act.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CoveringStops {
    /// A stop of one of these scopes.
    Scopes(BTreeSet<RedScope>),
    /// Every stop. The act changes the organism, or its intent is unknown.
    AnyStop,
    /// The act is a step of a reset that ends these stops.
    Reset(BTreeSet<StopNumber>),
    /// The act is a person's approval of a reset. A stop of the person covers it only if enough others are not stopped.
    ResetApproval {
        /// The person who approves.
        person: SubjectId,
        /// The number of approvals that the reset needs.
        required: u64,
        /// All persons who could approve.
        eligible: BTreeSet<SubjectId>,
    },
}

/// A result or approval in the journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignedLeaf {
    /// Who has signed it.
    pub signer: SubjectId,
    /// The position of its leaf.
    pub position: u64,
}

/// Reads the acts of a journal.
#[derive(Clone, Debug, Default)]
pub struct ActTracker {
    /// The acts so far.
    pub by_position: BTreeMap<u64, StoppableAct>,
    /// The journal's feature level. It starts at 0 if the events begin after the genesis.
    feature_level: u64,
    approvals_required: u64,
    subjects: BTreeMap<PublicKey, SubjectId>,
    passkeys: BTreeMap<HumanKeyId, EnrolledKey>,
    /// By subject: the position of the last latch that names it.
    last_latched_at: BTreeMap<SubjectId, u64>,
    intents: BTreeMap<IntentDigest, ObservedIntent>,
    transactions: BTreeMap<TransactionId, IntentDigest>,
    /// By digest of a passed check's receipt: the runner and the position of its first report.
    checks: BTreeMap<Digest, SignedLeaf>,
    /// By digest of a check's definition: its repository.
    repositories: BTreeMap<Digest, Name>,
    missions: BTreeMap<MissionNumber, ObservedMission>,
}

/// The results and approvals on which an act relies. Each entry lists alternatives, of which one must not be void.
type Prerequisites = Vec<Vec<SignedLeaf>>;

/// An act whose prerequisites are not checked yet.
struct ObservedAct {
    description: String,
    cover: CoveringStops,
    prerequisites: Prerequisites,
}

#[derive(Clone, Debug)]
struct ObservedIntent {
    cover: CoveringStops,
    involved: BTreeSet<SubjectId>,
    /// By person: the position of the last approval.
    approvals: BTreeMap<SubjectId, u64>,
    prerequisites: Prerequisites,
}

#[derive(Clone, Debug)]
struct ObservedMission {
    scope: MissionScope,
    proposer: Option<SubjectId>,
    agent: SubjectId,
    /// The agent for which workers act.
    principal: Option<SubjectId>,
    confirmations: Vec<SignedLeaf>,
    /// The latest proof or person's answer. The mission's next opening or advance relies on it.
    proof: Option<SignedLeaf>,
    /// The result of the open run, and its approval.
    run: Vec<SignedLeaf>,
    /// By test of its release: the last pass.
    release_tests: BTreeMap<Name, SignedLeaf>,
    reviews: Vec<SignedLeaf>,
}

impl ActTracker {
    /// Reads the next event of the journal. If the event is an act, adds it to `by_position`.
    pub fn take(&mut self, position: u64, event: &Event) {
        self.track_parties(position, event);
        let act = match event {
            Event::Mission { record } => self.mission_act(position, record),
            _ => self
                .intent_act(position, event)
                .or_else(|| self.result_act(position, event).filter(|_| self.has_full_scopes())),
        };
        let Some(ObservedAct { description, cover, prerequisites }) = act else {
            return;
        };
        let is_void = |leaf: &SignedLeaf| self.last_latched_at.get(&leaf.signer).is_some_and(|at| *at > leaf.position);
        let void_entries = prerequisites.into_iter().filter(|alternatives| alternatives.iter().all(is_void));
        let void_prerequisite = void_entries.flatten().next().filter(|_| self.has_full_scopes());
        self.by_position.insert(position, StoppableAct { description, cover, void_prerequisite });
    }

    /// Whether the journal promises the full scope of stops, as in the table above.
    fn has_full_scopes(&self) -> bool {
        self.feature_level >= SCOPE_LEVEL
    }

    /// Keeps the feature level, the required approvals, the keys and the stopped subjects up to date.
    fn track_parties(&mut self, position: u64, event: &Event) {
        match event {
            Event::Bootstrapped { genesis, .. } => {
                self.feature_level = genesis.feature_level;
                self.approvals_required = genesis.constitution.human_approvals_required;
                let subjects = genesis.subjects.iter();
                let keys = genesis.human_keys.iter();
                self.subjects = subjects.map(|subject| (subject.public_key, subject.subject_id.clone())).collect();
                self.passkeys = keys.map(|key| (key.id(), key.clone())).collect();
            }
            Event::FeatureLevelRaised { level, .. } => {
                // A latch from below `SCOPE_LEVEL` voids no results, so forget those latches.
                if !self.has_full_scopes() {
                    self.last_latched_at.clear();
                }
                self.feature_level = *level;
            }
            Event::ConstitutionAmended { constitution } => {
                self.approvals_required = constitution.human_approvals_required
            }
            Event::SubjectChanged { subject } => {
                self.subjects.insert(subject.public_key, subject.subject_id.clone());
            }
            Event::HumanKeyChanged { key } => drop(self.passkeys.insert(key.id(), (**key).clone())),
            Event::RedLatched { stop, .. } => {
                for scope in &stop.scopes {
                    if let RedScope::Subject(subject) = scope {
                        self.last_latched_at.insert(subject.clone(), position);
                    }
                }
            }
            _ => {}
        }
    }

    /// The act, if the event is a step or an approval of an intent.
    fn intent_act(&mut self, position: u64, event: &Event) -> Option<ObservedAct> {
        let digest = match event {
            Event::Frozen { digest, intent, .. } => {
                let intent = self.read_intent(*digest, intent);
                let prerequisites = intent.prerequisites.clone();
                self.intents.insert(*digest, intent);
                // A freeze permits nothing, so no stop covers it. It is still listed as an act, because the journal
                // checks the intent's results at the freeze, and must refuse void ones.
                let description = format!("the freeze of {digest}");
                return Some(ObservedAct { description, cover: CoveringStops::Scopes(BTreeSet::new()), prerequisites });
            }
            Event::ApprovalRecorded { intent_digest: digest, person, .. } => {
                let cover = self.approval_cover(position, digest, person);
                let description = format!("the approval of {digest} by {person}");
                return self.has_full_scopes().then_some(ObservedAct {
                    description,
                    cover: cover?,
                    prerequisites: Vec::new(),
                });
            }
            Event::Authorized { authorization } => {
                let digest = authorization.decision.binding.intent_digest;
                if let DecisionBasis::Human { decision, .. } = &authorization.basis
                    && let Some(intent) = self.intents.get_mut(&digest)
                {
                    let approvals = intent.approvals.clone().into_iter();
                    let counted = approvals.filter(|(person, _)| decision.approvers.contains(person));
                    intent
                        .prerequisites
                        .extend(counted.map(|(signer, position)| vec![SignedLeaf { signer, position }]));
                }
                Some(digest)
            }
            Event::Prepared { transaction_id, transaction } => {
                self.transactions.insert(*transaction_id, transaction.binding.intent_digest);
                Some(transaction.binding.intent_digest)
            }
            Event::Committed { marker } => Some(marker.intent_digest),
            Event::EffectClaimed { transaction_id, .. } | Event::Activated { transaction_id, .. } => {
                self.transactions.get(transaction_id).copied()
            }
            _ => return None,
        };
        let name = digest.map_or("an unknown intent".to_owned(), |it| it.to_string());
        let description = format!("the step {} of {name}", event.word());
        Some(match digest.and_then(|it| self.intents.get(&it)) {
            Some(intent) => {
                ObservedAct { description, cover: intent.cover.clone(), prerequisites: intent.prerequisites.clone() }
            }
            None => ObservedAct { description, cover: CoveringStops::AnyStop, prerequisites: Vec::new() },
        })
    }

    fn read_intent(&self, digest: IntentDigest, intent: &Intent) -> ObservedIntent {
        let mut scopes = covering_scopes(digest, intent);
        let checks = intent.evidence.iter().filter_map(|it| self.checks.get(it));
        let mut prerequisites: Prerequisites = checks.map(|it| vec![it.clone()]).collect();
        let number = intent.mission_id.as_ref();
        if let Some(number) = number.and_then(|it| it.number())
            && let Some(mission) = self.missions.get(&number).filter(|_| self.has_full_scopes())
        {
            scopes.extend(mission.full_scopes(number));
            if intent.promoted_manifest().is_some() {
                prerequisites.extend(mission.release_tests.values().map(|it| vec![it.clone()]));
                prerequisites.push(mission.reviews.clone());
            } else if intent.payload.land().is_some() {
                prerequisites.extend(mission.run.iter().map(|it| vec![it.clone()]));
            }
        }
        let review = intent.approved_review().and_then(|approved| self.intents.get(&approved.intent_digest));
        ObservedIntent {
            cover: match &intent.payload {
                ActionPayload::ResetFrozen(it) => CoveringStops::Reset(it.grounds.iter().copied().collect()),
                _ if intent.action.is_operational() => CoveringStops::Scopes(scopes),
                _ => CoveringStops::AnyStop,
            },
            involved: involved_subjects(intent),
            approvals: review.map(|it| it.approvals.clone()).unwrap_or_default(),
            prerequisites,
        }
    }

    /// Records a person's approval, and returns the stops that cover it. `None` if the intent is unknown.
    fn approval_cover(&mut self, position: u64, digest: &IntentDigest, person: &SubjectId) -> Option<CoveringStops> {
        let intent = self.intents.get_mut(digest)?;
        intent.approvals.insert(person.clone(), position);
        if !matches!(intent.cover, CoveringStops::Reset(_)) {
            return Some(stop_of_person(person));
        }
        let eligible = self.passkeys.values().filter(|key| {
            key.revoked_at.is_none()
                && key.scopes.contains(&ActionClass::ResetFrozen)
                && !intent.involved.contains(&key.subject_id)
        });
        let eligible = eligible.map(|it| it.subject_id.clone()).collect();
        let required = self.approvals_required;
        Some(CoveringStops::ResetApproval { person: person.clone(), required, eligible })
    }

    /// Like `intent_act`, for a requested or passed check, and for a passed test or an approving review of a release. A
    /// failed result permits nothing, so it is not an act.
    fn result_act(&mut self, position: u64, event: &Event) -> Option<ObservedAct> {
        let has_passed = |receipt: &GateReceipt| receipt.verdict_and_findings.verdict == GateVerdict::Passed;
        let check_scopes = |repository: &Name| {
            BTreeSet::from([
                RedScope::Everything,
                RedScope::Repository(repository.clone()),
                RedScope::ActionClass(ActionClass::Land),
            ])
        };
        let (signer, mut scopes) = match event {
            Event::CheckRequested { job, origination } => {
                let repository = &job.check.repository;
                self.repositories.insert(job.check.digest(), repository.clone());
                (&origination.subject_id, check_scopes(repository))
            }
            Event::CheckReported { runner, receipt, envelope } if has_passed(receipt) => {
                let report = self.checks.entry(envelope.evidence_digest());
                report.or_insert(SignedLeaf { signer: runner.clone(), position });
                let definition = &receipt.check.as_ref()?.definition_digest;
                (runner, check_scopes(self.repositories.get(definition)?))
            }
            Event::Evidence { act, origination } => {
                let signed = SignedLeaf { signer: origination.subject_id.clone(), position };
                let number = match &**act {
                    EvidenceAct::Gate { mission: number, receipt } if has_passed(receipt) => {
                        let release_tests = &mut self.missions.get_mut(number)?.release_tests;
                        release_tests.insert(receipt.gate_id.clone(), signed);
                        number
                    }
                    EvidenceAct::Review { mission: number, review: it, .. } if it.verdict == ReviewVerdict::Approve => {
                        self.missions.get_mut(number)?.reviews.push(signed);
                        number
                    }
                    _ => return None,
                };
                let mission = self.missions.get(number)?;
                (&origination.subject_id, mission.full_scopes(*number))
            }
            _ => return None,
        };
        scopes.insert(RedScope::Subject(signer.clone()));
        let description = format!("{} by {signer}", event.word());
        Some(ObservedAct { description, cover: CoveringStops::Scopes(scopes), prerequisites: Vec::new() })
    }

    /// Like `intent_act`, for an event of a mission. Also applies the event to the mission's state here.
    fn mission_act(&mut self, position: u64, event: &MissionEventRecord) -> Option<ObservedAct> {
        let signer = self.signer_of(&event.basis);
        let has_full_scopes = self.has_full_scopes();
        if let MissionChange::Drafted(scope) = &event.change {
            let mission = ObservedMission::new(scope, signer.clone());
            self.missions.insert(event.mission, mission);
        }
        let signed = signer.clone().map(|signer| SignedLeaf { signer, position });
        let mission = self.missions.get_mut(&event.mission)?;
        let mut prerequisites = mission.apply(&event.change, signed);
        let mut scopes =
            if has_full_scopes { mission.full_scopes(event.mission) } else { mission.basic_scopes(event.mission) };
        let description = format!("{} of mission {}", event.change.word(), event.mission);
        // An arm that does not return makes the event an act that the scopes of the mission and of the signer cover.
        match (&event.change, &event.basis) {
            (MissionChange::Opened | MissionChange::Advanced { .. }, _) => {}
            (MissionChange::Closed(it), _) if it.disposition == MissionDisposition::Complete => {}
            (MissionChange::Run { change, .. }, _) if is_progress(change) => {
                scopes.extend(has_full_scopes.then_some(RedScope::ActionClass(ActionClass::Land)));
                if let RunChange::Checked { receipts } = change {
                    let checks = receipts.iter().filter_map(|it| self.checks.get(it));
                    prerequisites.extend(checks.map(|it| vec![it.clone()]));
                }
            }
            // The remaining changes can be acts only from `SCOPE_LEVEL` on.
            _ if !has_full_scopes => return None,
            (
                MissionChange::Spent { .. }
                | MissionChange::Run { change: RunChange::Reserved { .. } | RunChange::Ready(_), .. },
                _,
            )
            | (MissionChange::Proven { .. }, MissionBasis::Evidence(_)) => {}
            (
                MissionChange::Confirmed { .. } | MissionChange::Proven { .. } | MissionChange::BranchUnblocked { .. },
                MissionBasis::Answer(_),
            ) => return Some(ObservedAct { description, cover: stop_of_person(&signer?), prerequisites }),
            (MissionChange::Run { change: RunChange::ReadinessWaived(_), .. }, _) => {
                return Some(ObservedAct { description, cover: stop_of_person(&signer?), prerequisites });
            }
            _ => return None,
        }
        scopes.extend(signer.map(RedScope::Subject));
        Some(ObservedAct { description, cover: CoveringStops::Scopes(scopes), prerequisites })
    }

    fn signer_of(&self, basis: &MissionBasis) -> Option<SubjectId> {
        let signer = match basis {
            MissionBasis::Journal => return None,
            MissionBasis::Command(origination) => &origination.subject_id,
            MissionBasis::Answer(it) => &self.passkeys.get(&it.assertion.key_id)?.subject_id,
            MissionBasis::Evidence(reading) => {
                let (RunnerEvidence::Receipt(signed)
                | RunnerEvidence::Readback(signed)
                | RunnerEvidence::Failure(signed)) = &reading.evidence;
                self.subjects.get(&signed.key)?
            }
        };
        Some(signer.clone())
    }
}

impl ObservedMission {
    fn new(scope: &MissionScope, proposer: Option<SubjectId>) -> ObservedMission {
        ObservedMission {
            scope: scope.clone(),
            proposer,
            agent: scope.first_agent.clone(),
            principal: None,
            confirmations: Vec::new(),
            proof: None,
            run: Vec::new(),
            release_tests: BTreeMap::new(),
            reviews: Vec::new(),
        }
    }

    /// Applies a change, whose signer and position are in `signed`. Returns the earlier results and approvals on which
    /// the change relies.
    fn apply(&mut self, change: &MissionChange, signed: Option<SignedLeaf>) -> Prerequisites {
        match change {
            MissionChange::Opened => {
                return vec![self.confirmations.clone(), Vec::from_iter(self.proof.take())];
            }
            MissionChange::Advanced { .. } => return vec![Vec::from_iter(self.proof.take())],
            MissionChange::Confirmed { .. } => self.confirmations.extend(signed),
            MissionChange::Proven { .. } | MissionChange::Landed(_) | MissionChange::BranchUnblocked { .. } => {
                self.proof = signed
            }
            MissionChange::Run { change: RunChange::Delivered { .. }, .. } => self.run = Vec::from_iter(signed),
            MissionChange::Run { change: RunChange::Approved(_), .. } => self.run.extend(signed),
            MissionChange::Run { change: RunChange::Ended { .. }, .. } => self.run.clear(),
            MissionChange::Closing { .. } => self.proof = None,
            MissionChange::Assigned(agent) => {
                let previous = std::mem::replace(&mut self.agent, agent.clone());
                if !self.is_worker(agent) {
                    self.principal = None;
                } else if !self.is_worker(&previous) {
                    self.principal = Some(previous);
                }
            }
            _ => {}
        }
        if let MissionChange::Landed(_) = change {
            self.run.clear();
        }
        Vec::new()
    }

    fn is_worker(&self, agent: &SubjectId) -> bool {
        let steps = self.scope.steps.iter();
        let mut work = steps.filter_map(|it| it.terms.work.as_ref());
        work.any(|it| it.workers.contains(agent))
    }

    /// The scopes whose stop covers a step of the mission below `SCOPE_LEVEL`.
    fn basic_scopes(&self, number: MissionNumber) -> BTreeSet<RedScope> {
        let agents = self.principal.iter().chain([&self.agent]).cloned();
        let mut scopes = BTreeSet::from([RedScope::Everything, RedScope::Mission(number.id())]);
        scopes.extend(agents.map(RedScope::Subject));
        scopes
    }

    /// The scopes whose stop covers a step of the mission from `SCOPE_LEVEL` on.
    fn full_scopes(&self, number: MissionNumber) -> BTreeSet<RedScope> {
        let mut scopes = self.basic_scopes(number);
        let is_release = self.scope.steps.iter().any(|it| it.terms.release.is_some());
        scopes.extend(is_release.then_some(RedScope::ActionClass(ActionClass::ReleasePromote)));
        scopes.extend(self.scope.places.iter().cloned().map(RedScope::Repository));
        scopes.extend(self.proposer.clone().map(RedScope::Subject));
        scopes
    }
}

/// Whether a run or panel begins, or comes closer to its landing.
fn is_progress(change: &RunChange) -> bool {
    matches!(
        change,
        RunChange::Dispatched(_)
            | RunChange::Started(_)
            | RunChange::Delivered { .. }
            | RunChange::Checked { .. }
            | RunChange::Approved(_)
            | RunChange::PanelOpened(_)
    )
}

fn stop_of_person(person: &SubjectId) -> CoveringStops {
    CoveringStops::Scopes(BTreeSet::from([RedScope::Subject(person.clone())]))
}
