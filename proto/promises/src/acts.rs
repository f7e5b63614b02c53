//! Finds the *acts* among the events of a journal, and the stops that cover each act. An act here is any event that
//! permits or advances something, so that a stop must prevent it. It is not an act of the root. `latches.rs` then
//! checks that no act has happened while one of its stops was in force.
//!
//! This file defines the scope of a stop a second time, from the events alone. It never calls the product's `Reach` or
//! `covers`, so that a gap in those functions is detected.
//!
//! | act | stopped by `everything`, and by a RED on |
//! |---|---|
//! | a step of an intent | the intent, its class, its subjects, its realm, the source of its release, and its mission |
//! | a step of a mission | the mission, its proposer and agents, its places, and the class of promotions if it is a release |
//! | a step of a run | its mission, the class of landings, and the worker or reviewer |
//! | a proof, a gate, a review | its mission, and the signer |
//! | a check | its repository, the class of landings, and the signer |
//!
//! A person's approval is stopped only by a RED on that person. An act can also *rest on* earlier results and
//! approvals, such as a passed check. A RED on a signer *voids* all earlier results and approvals of that signer, so no
//! later act may rest on them.
//!
//! Below [`SCOPE_LEVEL`] the journal promises less, so only the steps of intents and missions are acts.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_types::event::{Basis, Event};
use redlatch_types::limits::SCOPE_LEVEL;
use redlatch_types::records::{
    ActionClass, ActionPayload, EnrolledKey, EvidenceAct, GateReceipt, GateVerdict, Intent, MissionBasis,
    MissionChange, MissionDisposition, MissionEventRecord, MissionScope, RedScope, ReviewVerdict, RunChange,
    RunnerEvidence,
};
use redlatch_types::{
    Digest, GroundNumber, HumanKeyId, IntentDigest, MissionNumber, Name, PublicKey, SubjectId, TransactionId,
};

use crate::facts::{covering_scopes, involved_subjects};

/// An event that a stop must prevent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Act {
    /// A description of the act, for error messages.
    pub what: String,
    /// The stops that cover it.
    pub cover: Cover,
    /// If the act rests on a void result or approval: its signer and its position. That is a violation.
    pub void: Option<Signed>,
}

/// The stops that cover an act.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cover {
    /// A stop of one of these scopes.
    Scopes(BTreeSet<RedScope>),
    /// Every stop. The act changes the organism, or its intent is unknown.
    AnyStop,
    /// The act is a step of a reset that names these grounds.
    Reset(BTreeSet<GroundNumber>),
    /// The act is a person's approval of a reset. Holds that person, the number of approvals that the reset needs, and
    /// all persons who could approve. A stop of the person covers the act only if enough other persons are not stopped.
    ResetApproval(SubjectId, u64, BTreeSet<SubjectId>),
}

/// The signer of a result or approval, and its position.
pub type Signed = (SubjectId, u64);

/// Reads the acts of a journal.
#[derive(Clone, Debug, Default)]
pub struct Acts {
    /// The acts so far.
    pub by_position: BTreeMap<u64, Act>,
    /// The journal's feature level. It starts at 0 if the events begin after the genesis.
    feature_level: u64,
    approvals_required: u64,
    subjects: BTreeMap<PublicKey, SubjectId>,
    passkeys: BTreeMap<HumanKeyId, EnrolledKey>,
    /// By subject: the position of the last latch that names it.
    latched: BTreeMap<SubjectId, u64>,
    intents: BTreeMap<IntentDigest, ObservedIntent>,
    transactions: BTreeMap<TransactionId, IntentDigest>,
    /// By digest of a passed check's receipt: the runner and the position of its first report.
    checks: BTreeMap<Digest, Signed>,
    /// By digest of a check's definition: its repository.
    repositories: BTreeMap<Digest, Name>,
    missions: BTreeMap<MissionNumber, Mission>,
}

/// The results and approvals on which an act rests. Each entry lists alternatives, and at least one of them must not be
/// void.
type Results = Vec<Vec<Signed>>;

#[derive(Clone, Debug)]
struct ObservedIntent {
    cover: Cover,
    involved: BTreeSet<SubjectId>,
    /// By person: the position of the last approval.
    approvals: BTreeMap<SubjectId, u64>,
    rests_on: Results,
}

#[derive(Clone, Debug)]
struct Mission {
    scope: MissionScope,
    proposer: Option<SubjectId>,
    agent: SubjectId,
    /// The agent for which workers act.
    principal: Option<SubjectId>,
    confirmations: Vec<Signed>,
    /// The latest proof or person's answer. The mission's next opening or advance rests on it.
    proof: Option<Signed>,
    /// The result of the open run, and its approval.
    run: Vec<Signed>,
    /// By gate of its release: the last pass.
    gates: BTreeMap<Name, Signed>,
    reviews: Vec<Signed>,
}

impl Acts {
    /// Reads the next event of the journal. If the event is an act, adds it to `by_position`.
    pub fn take(&mut self, position: u64, event: &Event) {
        self.follow_parties(position, event);
        let act = match event {
            Event::Mission(it) => self.mission_act(position, it),
            _ => self
                .intent_act(position, event)
                .or_else(|| self.result_act(position, event).filter(|_| self.is_strict())),
        };
        let Some((what, cover, rests_on)) = act else {
            return;
        };
        let is_void = |(signer, at): &Signed| self.latched.get(signer).is_some_and(|latched_at| latched_at > at);
        let void_entries = rests_on.into_iter().filter(|alternatives| alternatives.iter().all(is_void));
        let void = void_entries.flatten().next().filter(|_| self.is_strict());
        self.by_position.insert(position, Act { what, cover, void });
    }

    /// Whether the journal promises the full scope of stops, as in the table above.
    fn is_strict(&self) -> bool {
        self.feature_level >= SCOPE_LEVEL
    }

    /// Keeps the feature level, the required approvals, the keys and the stopped subjects up to date.
    fn follow_parties(&mut self, position: u64, event: &Event) {
        match event {
            Event::Bootstrapped(genesis, _) => {
                self.feature_level = genesis.feature_level;
                self.approvals_required = genesis.constitution.human_approvals_required;
                let subjects = genesis.subjects.iter();
                let keys = genesis.human_keys.iter();
                self.subjects = subjects.map(|it| (it.public_key, it.subject_id.clone())).collect();
                self.passkeys = keys.map(|it| (it.id(), it.clone())).collect();
            }
            Event::FeatureLevelRaised(level, _) => {
                // A latch from below `SCOPE_LEVEL` voids no results, so forget those latches.
                if !self.is_strict() {
                    self.latched.clear();
                }
                self.feature_level = *level;
            }
            Event::ConstitutionAmended(it) => self.approvals_required = it.human_approvals_required,
            Event::SubjectChanged(it) => {
                self.subjects.insert(it.public_key, it.subject_id.clone());
            }
            Event::HumanKeyChanged(it) => drop(self.passkeys.insert(it.id(), (**it).clone())),
            Event::RedLatched(_, _, ground, _) => {
                for scope in &ground.scopes {
                    if let RedScope::Subject(it) = scope {
                        self.latched.insert(it.clone(), position);
                    }
                }
            }
            _ => {}
        }
    }

    /// If the event is a step or an approval of an intent, returns the act's description, the stops that cover it, and
    /// the results on which it rests.
    fn intent_act(&mut self, position: u64, event: &Event) -> Option<(String, Cover, Results)> {
        let digest = match event {
            Event::Frozen(digest, _, intent, _) => {
                let intent = self.read_intent(*digest, intent);
                let rests_on = intent.rests_on.clone();
                self.intents.insert(*digest, intent);
                // A freeze permits nothing, so no stop covers it. It is still listed as an act, because the journal
                // checks the intent's results at the freeze, and must refuse void ones.
                let what = format!("the freeze of {digest}");
                return Some((what, Cover::Scopes(BTreeSet::new()), rests_on));
            }
            Event::ApprovalRecorded(digest, person, _) => {
                let cover = self.approval_cover(position, digest, person);
                let what = format!("the approval of {digest} by {person}");
                return self.is_strict().then_some((what, cover?, Vec::new()));
            }
            Event::Authorized(it) => {
                let digest = it.decision.binding.intent_digest;
                if let Basis::Human(decision, _) = &it.basis
                    && let Some(intent) = self.intents.get_mut(&digest)
                {
                    let counted = intent.approvals.clone().into_iter();
                    let counted = counted.filter(|(it, _)| decision.approvers.contains(it));
                    intent.rests_on.extend(counted.map(|it| vec![it]));
                }
                Some(digest)
            }
            Event::Prepared(id, it) => {
                self.transactions.insert(*id, it.binding.intent_digest);
                Some(it.binding.intent_digest)
            }
            Event::Committed(it) => Some(it.intent_digest),
            Event::EffectClaimed(id, ..) | Event::Activated(id, ..) => self.transactions.get(id).copied(),
            _ => return None,
        };
        let name = digest.map_or("an unknown intent".to_owned(), |it| it.to_string());
        let what = format!("the step {} of {name}", event.word());
        Some(match digest.and_then(|it| self.intents.get(&it)) {
            Some(it) => (what, it.cover.clone(), it.rests_on.clone()),
            None => (what, Cover::AnyStop, Vec::new()),
        })
    }

    fn read_intent(&self, digest: IntentDigest, intent: &Intent) -> ObservedIntent {
        let mut scopes = covering_scopes(digest, intent);
        let checks = intent.evidence.iter().filter_map(|it| self.checks.get(it));
        let mut rests_on: Results = checks.map(|it| vec![it.clone()]).collect();
        let number = intent.mission_id.as_ref();
        if let Some(number) = number.and_then(|it| it.number())
            && let Some(mission) = self.missions.get(&number).filter(|_| self.is_strict())
        {
            scopes.extend(mission.scopes(number, true));
            if intent.promoted_manifest().is_some() {
                rests_on.extend(mission.gates.values().map(|it| vec![it.clone()]));
                rests_on.push(mission.reviews.clone());
            } else if intent.payload.land().is_some() {
                rests_on.extend(mission.run.iter().map(|it| vec![it.clone()]));
            }
        }
        let review = intent.approved_review().and_then(|it| self.intents.get(&it.intent_digest));
        ObservedIntent {
            cover: match &intent.payload {
                ActionPayload::ResetFrozen(it) => Cover::Reset(it.grounds.iter().copied().collect()),
                _ if intent.action.is_operational() => Cover::Scopes(scopes),
                _ => Cover::AnyStop,
            },
            involved: involved_subjects(intent),
            approvals: review.map(|it| it.approvals.clone()).unwrap_or_default(),
            rests_on,
        }
    }

    /// Records a person's approval, and returns the stops that cover it. `None` if the intent is unknown.
    fn approval_cover(&mut self, position: u64, digest: &IntentDigest, person: &SubjectId) -> Option<Cover> {
        let intent = self.intents.get_mut(digest)?;
        intent.approvals.insert(person.clone(), position);
        if !matches!(intent.cover, Cover::Reset(_)) {
            return Some(stop_of_person(person));
        }
        let able = self.passkeys.values().filter(|it| {
            it.revoked_at.is_none()
                && it.scopes.contains(&ActionClass::ResetFrozen)
                && !intent.involved.contains(&it.subject_id)
        });
        let able = able.map(|it| it.subject_id.clone()).collect();
        let required = self.approvals_required;
        Some(Cover::ResetApproval(person.clone(), required, able))
    }

    /// Like `intent_act`, for a requested or passed check, and for a passed gate or an approving review of a release. A
    /// failed result permits nothing, so it is not an act.
    fn result_act(&mut self, position: u64, event: &Event) -> Option<(String, Cover, Results)> {
        let has_passed = |it: &GateReceipt| it.verdict_and_findings.verdict == GateVerdict::Passed;
        let check_scopes = |repository: &Name| {
            BTreeSet::from([
                RedScope::Everything,
                RedScope::Repository(repository.clone()),
                RedScope::ActionClass(ActionClass::Land),
            ])
        };
        let (signer, mut scopes) = match event {
            Event::CheckRequested(job, by) => {
                let repository = &job.check.repository;
                self.repositories.insert(job.check.digest(), repository.clone());
                (&by.subject_id, check_scopes(repository))
            }
            Event::CheckReported(runner, receipt, signed) if has_passed(receipt) => {
                let report = self.checks.entry(signed.evidence_digest());
                report.or_insert((runner.clone(), position));
                let definition = &receipt.check.as_ref()?.definition_digest;
                (runner, check_scopes(self.repositories.get(definition)?))
            }
            Event::Evidence(act, by) => {
                let signed = (by.subject_id.clone(), position);
                let number = match &**act {
                    EvidenceAct::Gate(number, it) if has_passed(it) => {
                        let gates = &mut self.missions.get_mut(number)?.gates;
                        gates.insert(it.gate_id.clone(), signed);
                        number
                    }
                    EvidenceAct::Review(number, _, it) if it.verdict == ReviewVerdict::Approve => {
                        self.missions.get_mut(number)?.reviews.push(signed);
                        number
                    }
                    _ => return None,
                };
                let mission = self.missions.get(number)?;
                (&by.subject_id, mission.scopes(*number, true))
            }
            _ => return None,
        };
        scopes.insert(RedScope::Subject(signer.clone()));
        let what = format!("{} by {signer}", event.word());
        Some((what, Cover::Scopes(scopes), Vec::new()))
    }

    /// Like `intent_act`, for an event of a mission. Also applies the event to the mission's state here.
    fn mission_act(&mut self, position: u64, event: &MissionEventRecord) -> Option<(String, Cover, Results)> {
        let signer = self.signer_of(&event.basis);
        let is_strict = self.is_strict();
        if let MissionChange::Drafted(scope) = &event.change {
            let mission = Mission::new(scope, signer.clone());
            self.missions.insert(event.mission, mission);
        }
        let signed = signer.clone().map(|it| (it, position));
        let mission = self.missions.get_mut(&event.mission)?;
        let mut rests_on = mission.follow(&event.change, signed);
        let mut scopes = mission.scopes(event.mission, is_strict);
        let what = format!("{} of mission {}", event.change.word(), event.mission);
        // An arm that does not return makes the event an act that the scopes of the mission and of the signer cover.
        match (&event.change, &event.basis) {
            (MissionChange::Opened | MissionChange::Advanced(_), _) => {}
            (MissionChange::Closed(it), _) if it.disposition == MissionDisposition::Complete => {}
            (MissionChange::Run(_, change), _) if is_progress(change) => {
                scopes.extend(is_strict.then_some(RedScope::ActionClass(ActionClass::Land)));
                if let RunChange::Checked(receipts) = change {
                    let checks = receipts.iter().filter_map(|it| self.checks.get(it));
                    rests_on.extend(checks.map(|it| vec![it.clone()]));
                }
            }
            // The remaining changes can be acts only from `SCOPE_LEVEL` on.
            _ if !is_strict => return None,
            (MissionChange::Spent(_) | MissionChange::Run(_, RunChange::Reserved(..) | RunChange::Ready(_)), _)
            | (MissionChange::Proven(_), MissionBasis::Reading(_)) => {}
            (
                MissionChange::Confirmed(..) | MissionChange::Proven(_) | MissionChange::BranchUnblocked(_),
                MissionBasis::Answer(_),
            ) => return Some((what, stop_of_person(&signer?), rests_on)),
            (MissionChange::Run(_, RunChange::ReadinessWaived(_)), _) => {
                return Some((what, stop_of_person(&signer?), rests_on));
            }
            _ => return None,
        }
        scopes.extend(signer.map(RedScope::Subject));
        Some((what, Cover::Scopes(scopes), rests_on))
    }

    fn signer_of(&self, basis: &MissionBasis) -> Option<SubjectId> {
        let signer = match basis {
            MissionBasis::Journal => return None,
            MissionBasis::Command(by) => &by.subject_id,
            MissionBasis::Answer(it) => &self.passkeys.get(&it.assertion.key_id)?.subject_id,
            MissionBasis::Reading(it) => {
                let (RunnerEvidence::Receipt(signed)
                | RunnerEvidence::Readback(signed)
                | RunnerEvidence::Failure(signed)) = &it.evidence;
                self.subjects.get(&signed.key)?
            }
        };
        Some(signer.clone())
    }
}

impl Mission {
    fn new(scope: &MissionScope, proposer: Option<SubjectId>) -> Mission {
        Mission {
            scope: scope.clone(),
            proposer,
            agent: scope.first_agent.clone(),
            principal: None,
            confirmations: Vec::new(),
            proof: None,
            run: Vec::new(),
            gates: BTreeMap::new(),
            reviews: Vec::new(),
        }
    }

    /// Applies a change, whose signer and position are in `signed`. Returns the earlier results and approvals on which
    /// the change rests.
    fn follow(&mut self, change: &MissionChange, signed: Option<Signed>) -> Results {
        match change {
            MissionChange::Opened => {
                return vec![self.confirmations.clone(), Vec::from_iter(self.proof.take())];
            }
            MissionChange::Advanced(_) => return vec![Vec::from_iter(self.proof.take())],
            MissionChange::Confirmed(..) => self.confirmations.extend(signed),
            MissionChange::Proven(_) | MissionChange::Landed(_) | MissionChange::BranchUnblocked(_) => {
                self.proof = signed
            }
            MissionChange::Run(_, RunChange::Delivered(_)) => self.run = Vec::from_iter(signed),
            MissionChange::Run(_, RunChange::Approved(_)) => self.run.extend(signed),
            MissionChange::Run(_, RunChange::Ended(..)) => self.run.clear(),
            MissionChange::Closing(..) => self.proof = None,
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

    /// The scopes whose stop covers a step of the mission. `is_strict` adds those that count only from `SCOPE_LEVEL`
    /// on.
    fn scopes(&self, number: MissionNumber, is_strict: bool) -> BTreeSet<RedScope> {
        let agents = self.principal.iter().chain([&self.agent]).cloned();
        let mut scopes = BTreeSet::from([RedScope::Everything, RedScope::Mission(number.id())]);
        scopes.extend(agents.map(RedScope::Subject));
        if is_strict {
            let mut steps = self.scope.steps.iter();
            let is_release = steps.any(|it| it.terms.release.is_some());
            scopes.extend(is_release.then_some(RedScope::ActionClass(ActionClass::ReleasePromote)));
            scopes.extend(self.scope.places.iter().cloned().map(RedScope::Repository));
            scopes.extend(self.proposer.clone().map(RedScope::Subject));
        }
        scopes
    }
}

/// Whether a run or panel begins, or comes closer to its landing.
fn is_progress(change: &RunChange) -> bool {
    matches!(
        change,
        RunChange::Dispatched(_)
            | RunChange::Started(_)
            | RunChange::Delivered(_)
            | RunChange::Checked(_)
            | RunChange::Approved(_)
            | RunChange::PanelOpened(_)
    )
}

fn stop_of_person(person: &SubjectId) -> Cover {
    Cover::Scopes(BTreeSet::from([RedScope::Subject(person.clone())]))
}
