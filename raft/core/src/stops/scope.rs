//! The one definition of what a stop covers.
//!
//! ```text
//!   command ─acts_of─▶ PositiveAct ─reach─▶ realms, missions and parties ◀─ the scopes of latches and stops
//! ```
//!
//! A stop covers an act if the stop's scope names a realm, mission or party that the act involves.
//!
//! The fence, the dispatch of jobs and the status for gates all ask [`Authority::reach`]. A new command does not
//! compile until `main_act` says what it does. A command without an act only records, declines or stops something.

use redlatch_types::limits::{SCOPE_LEVEL, STOP_LEVEL};
use redlatch_types::reach::Reach;
use redlatch_types::records::{
    ActionPayload, ActorKind, EvidenceAct, Intent, LandPayload, LandingRequest, MissionAct, MissionAnswer,
    MissionCommand, MissionDecision, QueueAct, ReleaseTerms, ReviewVerdict, RunAct,
};
use redlatch_types::{IntentDigest, MissionNumber, Name, PublicKey, SubjectId, TransactionId};

use crate::admit::Command;
use crate::authority::{Authority, TrackedIntent};
use crate::mission::Mission;
use crate::persons::needs_stopped_persons;
use crate::planted::Bug;

/// Something that a command would permit, and that a stop can forbid.
#[derive(Debug, Clone, Copy)]
pub enum PositiveAct<'a> {
    /// A step of an intent. If the intent changes the organism, every stop covers it, even a narrow one.
    Intent(&'a TrackedIntent),
    /// A change of the organism without an intent. Every stop covers it.
    Organism,
    /// A step of a mission, or a test or review of its release.
    Mission {
        /// The mission.
        mission: MissionNumber,
        /// The subject that acts.
        party: &'a SubjectId,
    },
    /// A runner's evidence about a mission's claim.
    Proof {
        /// The mission.
        mission: MissionNumber,
        /// The runner.
        runner: &'a SubjectId,
    },
    /// Work in a run or panel of a mission.
    Run {
        /// The mission.
        mission: MissionNumber,
        /// The repository.
        repository: &'a Name,
        /// The subject that works.
        party: &'a SubjectId,
    },
    /// A named check.
    Check {
        /// The repository.
        repository: &'a Name,
        /// The check's proposer or its runner.
        party: &'a SubjectId,
    },
    /// A landing request.
    Request {
        /// The agent that asks for the landing.
        agent: &'a SubjectId,
        /// The request.
        request: &'a LandingRequest,
        /// One of its intents, or `None` for the request alone.
        intent: Option<&'a Intent>,
    },
    /// The build of a release.
    Build {
        /// The terms of the release.
        terms: &'a ReleaseTerms,
        /// The agent of the release.
        agent: &'a SubjectId,
        /// The subject that orders or reports the build.
        party: &'a SubjectId,
    },
    /// This party's measurement, its request for a measurement, or its receipt for a policy's decision.
    Statement(&'a SubjectId),
    /// A proposal, or a person's yes to an intent or in a mission. Only a stop that names the subject covers it.
    Consent {
        /// The proposer or the person.
        subject: &'a SubjectId,
        /// The intent that the person approves, if any.
        intent: Option<&'a Intent>,
    },
}

impl Authority {
    /// The realms, missions and parties that an act involves, by the rules of a feature level.
    pub fn reach<'a>(&self, act: PositiveAct<'a>, level: u64) -> Reach<'a> {
        let has_scope_level = level >= SCOPE_LEVEL;
        let only = |party: &SubjectId| Reach { parties: vec![party.clone()], ..Reach::default() };
        let mut reach = match act {
            PositiveAct::Intent(live) => self.reach_of_intent(live, level),
            // The fence refuses this act under every stop, so it needs no reach.
            PositiveAct::Organism => Reach::default(),
            PositiveAct::Proof { mission, .. } if Bug::StoppedRunnerProves.planted() => {
                self.reach_of_mission(mission, level)
            }
            PositiveAct::Mission { mission, party } | PositiveAct::Proof { mission, runner: party } => {
                let mut reach = self.reach_of_mission(mission, level);
                reach.add(only(party));
                reach
            }
            PositiveAct::Run { mission, repository, party } => {
                let mut reach = self.reach_of_mission(mission, level);
                reach.add(Reach::of_landing_work(std::slice::from_ref(repository), party));
                reach.parties.extend(self.mission(mission).and_then(|it| it.work.principal.clone()));
                reach
            }
            PositiveAct::Check { repository, party } => Reach::of_landing_work(std::slice::from_ref(repository), party),
            PositiveAct::Request { agent, request, intent } => {
                let mut reach = Reach::of_landing_work(std::slice::from_ref(&request.land.resource.repository), agent);
                reach.add(only(&request.executor_subject_id));
                if let Some(number) = request.mission_id.as_ref().and_then(|it| it.number()) {
                    reach.add(self.reach_of_mission(number, level));
                }
                Reach { intent, ..reach }
            }
            PositiveAct::Build { terms, agent, party } => {
                Reach { parties: vec![agent.clone(), party.clone()], ..Reach::of_release(terms) }
            }
            PositiveAct::Statement(runner) => only(runner),
            PositiveAct::Consent { subject: person, intent } => {
                // An exempt yes has an empty reach, so it counts even from a stopped person.
                let is_exempt = !has_scope_level
                    || intent.is_some_and(|it| needs_stopped_persons(self, it))
                    || Bug::StoppedPersonDecides.planted();
                if is_exempt { Reach::default() } else { only(person) }
            }
        };
        if let Some(governance) = self.governance.as_ref().filter(|_| has_scope_level) {
            let clients = reach.parties.iter().filter_map(|it| governance.subjects.get(it));
            let principals = Vec::from_iter(clients.map(|it| it.principal().clone()));
            reach.parties.extend(principals);
        }
        reach
    }

    fn reach_of_intent<'a>(&self, live: &'a TrackedIntent, level: u64) -> Reach<'a> {
        let intent = &live.intent;
        if Bug::SourceUnfenced.planted() && intent.promoted_manifest().is_some() {
            return Reach::of_intent_at(intent, SCOPE_LEVEL - 1);
        }
        let mut reach = Reach::of_intent_at(intent, level);
        reach.parties.extend_from_slice(&live.deciders);
        if let Some((land, governance)) = intent.payload.land().zip(self.governance.as_ref()) {
            let checks = governance.constitution.possible_checks_of(&land.resource);
            reach.listed.extend(checks.flat_map(|it| it.runners.clone()));
            // The journal cannot see who has signed the receipts among the evidence.
            if governance.feature_level >= STOP_LEVEL && !intent.evidence.is_empty() {
                reach.listed.extend(governance.runners().map(|it| it.subject_id.clone()));
            }
        }
        let number = intent.mission_id.as_ref().and_then(|it| it.number());
        if let Some((number, mission)) = number.and_then(|number| Some((number, self.mission(number)?))) {
            let run = mission.open_run().into_iter();
            let reviewer_and_worker = run.flat_map(|run| run.approver.iter().chain([&run.worker]));
            reach.listed.extend(reviewer_and_worker.chain(&mission.work.principal).cloned());
            reach.add(self.reach_of_mission(number, level));
        }
        if Bug::SubjectUnfenced.planted() {
            reach.parties.clear();
        }
        reach
    }

    /// The reach of a mission. The state does not record which repository or host each step uses, so every one in the
    /// brief counts for all steps.
    fn reach_of_mission<'a>(&self, number: MissionNumber, level: u64) -> Reach<'a> {
        let mut reach = Reach { missions: vec![number.id()], ..Reach::default() };
        if let Some(mission) = self.mission(number).filter(|_| level >= SCOPE_LEVEL) {
            reach.parties.extend(mission.work.principal.iter().chain([&mission.agent, &mission.proposer]).cloned());
            if let Some(manifest) = mission.manifest() {
                reach.add(Reach::of_release(&manifest.terms));
            }
            if !Bug::MissionIgnoresRepository.planted() {
                reach.realms.extend_from_slice(&mission.scope.places);
            }
        }
        reach
    }
}

/// The acts of a command that `decide` has accepted.
pub(crate) fn acts_of<'a>(state: &'a Authority, command: &'a Command) -> Vec<PositiveAct<'a>> {
    let mut acts = Vec::from_iter(main_act(state, command));
    if let Command::AuthorizePolicy(authorization) = command {
        // A policy relies on runners' receipts, so a stop of one of those runners also blocks the decision.
        let runners = authorization.receipts.iter().filter_map(|receipt| signer(state, receipt.key()));
        acts.extend(runners.map(PositiveAct::Statement));
    }
    if state.feature_level() >= STOP_LEVEL && !Bug::StoppedSubjectProposes.planted() {
        acts.extend(proposer(state, command).map(|subject| PositiveAct::Consent { subject, intent: None }));
    }
    acts
}

/// The subject that proposes something with this command. A stop that names the subject refuses the command, although a
/// proposal permits nothing. A stopped person can still propose a reset.
fn proposer<'a>(state: &'a Authority, command: &Command) -> Option<&'a SubjectId> {
    let caller = state.governance.as_ref()?.subject_by_key(command.client()?.key())?;
    let is_person = matches!(caller.actor_kind, ActorKind::Human | ActorKind::Operator);
    let proposes = if let Command::FreezeIntent(freeze) = command {
        !(is_person && matches!(freeze.payload.payload, ActionPayload::ResetFrozen(_)))
    } else if let Command::Mission(mission) = command {
        matches!(mission.payload.act, MissionAct::New(_) | MissionAct::Ready(_) | MissionAct::Branch(_))
    } else {
        matches!(command, Command::Queue(it) if matches!(it.payload, QueueAct::Front { .. }))
    };
    proposes.then_some(&caller.subject_id)
}

fn signer<'a>(state: &'a Authority, key: &PublicKey) -> Option<&'a SubjectId> {
    Some(&state.governance.as_ref()?.subject_by_key(key)?.subject_id)
}

fn step_of<'a>(state: &'a Authority, id: &TransactionId) -> Option<PositiveAct<'a>> {
    let binding = &state.transactions.get(id)?.transaction.binding;
    state.intents.get(&binding.intent_digest).map(PositiveAct::Intent)
}

/// The act that a command performs. `None` if `fence_command` has nothing to check. The command's own checks can still
/// refuse it during a stop, as those of `GiveUp` do.
fn main_act<'a>(state: &'a Authority, command: &'a Command) -> Option<PositiveAct<'a>> {
    let signer = |key: &PublicKey| signer(state, key);
    let step = |digest: &IntentDigest| state.intents.get(digest).map(PositiveAct::Intent);
    let check = |land: &'a LandPayload, key| {
        Some(PositiveAct::Check { repository: &land.resource.repository, party: signer(key)? })
    };
    match command {
        Command::Authorize(it) => step(&it.intent_digest),
        Command::AuthorizeHuman(it) => step(&it.intent_digest),
        Command::AuthorizePolicy(it) => step(&it.intent_digest),
        Command::Prepare { intent, .. } => step(intent),
        Command::Activate(_) if Bug::ActivationUnfenced.planted() => None,
        Command::Commit(id) | Command::Activate(id) => step_of(state, id),
        Command::ClaimEffect(it) => step_of(state, &it.record().transaction_id),
        Command::ActivateQuorumKey(_) | Command::AdvanceRoster(_) | Command::RaiseFeatureLevel(_) => {
            Some(PositiveAct::Organism)
        }
        Command::RecordApproval(approval) => {
            let challenge = state.challenges.get(&approval.record().challenge_id)?;
            let live = state.intents.get(&challenge.binding.intent_digest)?;
            let person = &challenge.approver_subject_id;
            Some(PositiveAct::Consent { subject: person, intent: Some(&live.intent) })
        }
        Command::RequestCheck(it) => check(&it.payload.land, it.envelope.key()),
        Command::ReportCheck(receipt) => {
            let job = state.checks.get(&receipt.record().job_id()?)?;
            check(&job.request.land, receipt.key())
        }
        Command::Mission(it) => act_in_mission(state, &it.payload, signer(it.envelope.key())?),
        Command::VerifyMission(it) => {
            Some(PositiveAct::Proof { mission: it.record.mission, runner: signer(it.statement.key())? })
        }
        Command::AnswerMission(it) => act_of_answer(state, &it.record),
        Command::Evidence(it) => act_about_evidence(state, &it.payload, signer(it.envelope.key())?),
        Command::Queue(it) => act_in_queue(state, &it.payload, signer(it.envelope.key())?),
        // A frozen intent and a challenge permit nothing. They must stay possible during a stop, or no person could
        // propose a reset, or decline.
        Command::FreezeIntent(_) | Command::OpenChallenge(_) => None,
        // These say no, or report what has happened.
        Command::RecordDecline(_)
        | Command::Withdraw(_)
        | Command::Abort { .. }
        | Command::ReportOutcome(_)
        | Command::ReportGate(_) => None,
        // The stop path itself.
        Command::LatchRed(_)
        | Command::StoreSafetyIntent(_)
        | Command::PrepareSafety(_)
        | Command::ClaimSafety(_)
        | Command::FinishSafety(_)
        | Command::AcknowledgeOutbox(_)
        | Command::ProveStopPath { .. }
        | Command::RootAct(_) => None,
        // The cluster keeps running during a stop.
        Command::Bootstrap(_)
        | Command::Tick { .. }
        | Command::Rejoin(_)
        | Command::CountBoot(_)
        | Command::Checkpoint => None,
    }
}

fn act_in_queue<'a>(state: &'a Authority, act: &'a QueueAct, caller: &'a SubjectId) -> Option<PositiveAct<'a>> {
    match act {
        QueueAct::Request(request) => {
            Some(PositiveAct::Request { agent: request.agent(caller), request, intent: None })
        }
        QueueAct::Build { request_id: id, .. }
        | QueueAct::Advance { request_id: id }
        | QueueAct::Forge { request_id: id, .. }
        | QueueAct::List { request_id: id, .. }
        | QueueAct::Front { request_id: id } => state.request(id).map(|entry| PositiveAct::Request {
            agent: &entry.agent,
            request: &entry.request,
            intent: None,
        }),
        QueueAct::Retry { .. } | QueueAct::TooLarge { .. } | QueueAct::End { .. } => None,
    }
}

fn act_of_answer<'a>(state: &'a Authority, answer: &MissionAnswer) -> Option<PositiveAct<'a>> {
    match answer.decision {
        MissionDecision::Confirm
        | MissionDecision::Approve
        | MissionDecision::Unblock { .. }
        | MissionDecision::WaiveCleanup(_)
        | MissionDecision::WaiveReadiness => {
            let keys = &state.governance.as_ref()?.human_keys;
            let person = &keys.get(&answer.assertion.key_id)?.key.subject_id;
            Some(PositiveAct::Consent { subject: person, intent: None })
        }
        MissionDecision::Decline | MissionDecision::Close(_) => None,
    }
}

fn act_in_mission<'a>(
    state: &'a Authority,
    command: &MissionCommand,
    caller: &'a SubjectId,
) -> Option<PositiveAct<'a>> {
    if Bug::MissionIgnoresRed.planted() || Bug::RunIgnoresRed.planted() {
        return None;
    }
    let number = command.mission;
    let act_in_run = || {
        Some(PositiveAct::Run {
            mission: number,
            repository: state.mission(number).and_then(Mission::repository_of_work)?,
            party: caller,
        })
    };
    match &command.act {
        MissionAct::Spend { .. } | MissionAct::Complete { .. } => {
            Some(PositiveAct::Mission { mission: number, party: caller })
        }
        // Founders and operators may take a stopped mission from its agent, so only a stop of the caller counts here.
        MissionAct::Assign(_) => Some(PositiveAct::Consent { subject: caller, intent: None }),
        MissionAct::Run { act, .. } => match &**act {
            RunAct::Review { answer, .. } if answer.verdict != ReviewVerdict::Approve => None,
            RunAct::Start { .. }
            | RunAct::Deliver { .. }
            | RunAct::Review { .. }
            | RunAct::TakeOver(_)
            | RunAct::Seal(_)
            | RunAct::Reveal { .. }
            | RunAct::Choose(_) => act_in_run(),
            // A program can also reserve without a run or panel, for example in the review of a release.
            RunAct::Reserve(_) => act_in_run().or(Some(PositiveAct::Mission { mission: number, party: caller })),
            RunAct::Ready => Some(PositiveAct::Mission { mission: number, party: caller }),
            RunAct::Fail { .. }
            | RunAct::Unready(_)
            | RunAct::Clean
            | RunAct::Settle(_)
            | RunAct::OverBudget { .. }
            | RunAct::NoVerdict(_) => None,
        },
        MissionAct::New(_)
        | MissionAct::Ready(_)
        | MissionAct::Claim(_)
        | MissionAct::Branch(_)
        | MissionAct::Enter { .. }
        | MissionAct::Park { .. }
        | MissionAct::Cancel
        | MissionAct::Record { .. }
        | MissionAct::GiveUp(_)
        | MissionAct::Note(_) => None,
    }
}

fn act_about_evidence<'a>(
    state: &'a Authority,
    act: &'a EvidenceAct,
    signer: &'a SubjectId,
) -> Option<PositiveAct<'a>> {
    match act {
        EvidenceAct::Request(_) | EvidenceAct::Measure(_) => Some(PositiveAct::Statement(signer)),
        EvidenceAct::Seal { intent, .. } => {
            let land = state.intents.get(intent)?.intent.payload.land()?;
            Some(PositiveAct::Check { repository: &land.resource.repository, party: signer })
        }
        EvidenceAct::Gate { mission, .. } | EvidenceAct::Review { mission, .. } => {
            Some(PositiveAct::Mission { mission: *mission, party: signer })
        }
        EvidenceAct::OrderBuild(it) => Some(PositiveAct::Build { terms: &it.terms, agent: signer, party: signer }),
        EvidenceAct::Build(manifest) => Some(PositiveAct::Build {
            terms: &manifest.terms,
            agent: &state.evidence.builds.get(&manifest.order().digest())?.agent,
            party: signer,
        }),
        EvidenceAct::FailBuild { .. } | EvidenceAct::MarkWrong { .. } | EvidenceAct::Reveal { .. } => None,
    }
}
