//! Builds the commands that simulated agents, a runner, a person and an operator send for missions. The workload calls
//! `next_mission_command` repeatedly, and sends what it returns. Each command follows from the present state alone, so
//! any session of an agent can continue the work.
//!
//! ```text
//!   agent: propose ▸ ready ─▶ runner: prove ─▶ person: confirm ─▶ agent: land, claim, branch ─▶ runner, person: prove
//!                                                                                                       │
//!                                                     operator: confirm the record ◀── agent: complete ◀┘
//! ```
//!
//! All signatures are real.

use redlatch_journal::Authority;
use redlatch_journal::mission::{Mission, MissionPosition};
use redlatch_types::command::RawCommand;
use redlatch_types::limits::MINUTE_MS;
use redlatch_types::records::*;
use redlatch_types::*;

use crate::organism::{AGENTS, OFFICER, Organism, PERSON, REPOSITORY, agent_name, agent_number};
use crate::policies::RUNNER;
use crate::seed::Rng;

/// Number of missions that are live at the same time. All but one wait for the slot.
const LIVE: usize = 2;
/// Number of branches that each mission opens.
pub const BRANCHES: u64 = 4;
/// After this time an agent proposes a landing again.
const LANDING_TIMEOUT_MS: u64 = 10_000;
/// The percentage of commands in which an agent names an outdated event number of its mission.
const OLD_EVENT_PERCENT: u64 = 5;
/// The chance in percent that a person tries to confirm a mission that has not proven its readiness.
const EARLY_CONFIRMATIONS_PERCENT: u64 = 50;
/// The chance in percent that the operator confirms that people can read the records of the ended missions.
const RECORDS_PERCENT: u64 = 30;

/// The next command for a mission.
#[derive(Clone, Debug)]
pub enum NextMissionCommand {
    /// Propose this command.
    Send(RawCommand),
    /// Freeze this landing, decide it and put it into effect.
    Land(RawCommand),
}

/// A live mission, as the parties see it.
#[derive(Clone, Copy)]
struct Work<'a> {
    state: &'a Authority,
    number: MissionNumber,
    mission: &'a Mission,
}

impl Organism {
    /// The next command for any mission. `None` if the journal or another party has to act first, or if all
    /// missions have ended. No more than `missions_max` missions are proposed.
    pub fn next_mission_command(
        &self,
        state: &Authority,
        missions_max: u64,
        rng: &mut Rng,
    ) -> Option<NextMissionCommand> {
        let all_missions = state.missions.as_ref();
        let unrecorded = all_missions.filter(|missions| missions.ended() > missions.recorded);
        if let Some(missions) = unrecorded
            && rng.percent(RECORDS_PERCENT)
        {
            let command = MissionCommand {
                mission: MissionNumber(0),
                event_number: missions.recorded,
                act: MissionAct::Record { count: missions.ended() },
            };
            return Some(self.command(state, OFFICER, ActorKind::Operator, &command, rng));
        }
        let last = all_missions.map_or(MissionNumber(0), |it| it.last);
        let live = all_missions.into_iter().flat_map(|it| &it.live);
        let live: Vec<Work<'_>> = live.map(|(number, mission)| Work { state, number: *number, mission }).collect();
        if live.len() < LIVE && last.0 < missions_max {
            let command = MissionCommand {
                mission: last.next(),
                event_number: 0,
                act: MissionAct::New(Box::new(brief(last.next()))),
            };
            let agent = first_agent(last.next());
            return Some(self.command(state, agent.as_str(), ActorKind::Agent, &command, rng));
        }
        let work = rng.one_of(&live)?;
        match state.mission_in_slot() == Some(work.number) {
            true => self.work(work, rng),
            false => self.prepare(work, rng),
        }
    }

    /// The next command before the mission opens.
    fn prepare(&self, work: Work<'_>, rng: &mut Rng) -> Option<NextMissionCommand> {
        if work.mission.readiness.is_none() {
            let readiness = MissionReadiness {
                tools: vec![Text::lossy("git")],
                access: Vec::new(),
                cost: 0,
                fallbacks: Vec::new(),
                consents: Vec::new(),
                expires_at: work.state.clock.state_time + 60 * MINUTE_MS,
            };
            return Some(self.act(work, MissionAct::Ready(readiness), rng));
        }
        // A confirmed mission only waits for the slot.
        if !work.mission.confirmed_by.is_empty() {
            return None;
        }
        if work.mission.lacks_readiness() && !rng.percent(EARLY_CONFIRMATIONS_PERCENT) {
            let is_claimed = work.mission.path.last()?.claim.is_some();
            let contract = work.mission.current_contract()?;
            return match is_claimed {
                true => self.read_back(work, contract.digest),
                false => Some(self.claim_proof(work, rng)),
            };
        }
        self.answer_mission(work, MissionDecision::Confirm)
    }

    /// The agent's claim that the runner will find what the current contract expects.
    fn claim_proof(&self, work: Work<'_>, rng: &mut Rng) -> NextMissionCommand {
        let claim = StepClaim { value: content(), note: LongText::lossy("simulated"), used: vec![name(REPOSITORY)] };
        self.act(work, MissionAct::Claim(claim), rng)
    }

    /// The next command for the mission that has the slot.
    fn work(&self, work: Work<'_>, rng: &mut Rng) -> Option<NextMissionCommand> {
        let position = work.mission.path.last()?;
        // The journal advances a proven step or branch by itself.
        if position.proof.is_some() {
            return None;
        }
        let Some(contract) = work.mission.current_contract() else {
            return Some(self.finish(work, rng));
        };
        match (contract.method, position.branch) {
            (ProofMethod::Landing, _) => self.land_for_mission(work, position, rng),
            // A person may also let the work go on without an answer. The branch then stays open.
            (ProofMethod::Judgement, Some(branch)) if rng.percent(30) => {
                self.answer_mission(work, MissionDecision::Unblock { branch })
            }
            (ProofMethod::Judgement, _) => self.answer_mission(work, MissionDecision::Approve),
            _ if position.claim.is_none() => Some(self.claim_proof(work, rng)),
            _ if work.mission.last_branch < BRANCHES => {
                let branch = branch(work.number, work.mission.last_branch + 1);
                Some(self.act(work, MissionAct::Branch(Box::new(branch)), rng))
            }
            _ => self.read_back(work, contract.digest),
        }
    }

    /// Completes the mission, or first parks an open branch. Half of the time it tries to complete the
    /// mission despite an open branch, which the journal must refuse.
    fn finish(&self, work: Work<'_>, rng: &mut Rng) -> NextMissionCommand {
        let open = work.mission.branches.keys().next().copied();
        let act = match open {
            Some(branch) if rng.percent(50) => MissionAct::Park { branch },
            _ => MissionAct::Complete { carry_forward: Vec::new() },
        };
        self.act(work, act, rng)
    }

    /// The next landing for the current step or branch. `None` while an earlier one may still take effect.
    fn land_for_mission(
        &self,
        work: Work<'_>,
        position: &MissionPosition,
        rng: &mut Rng,
    ) -> Option<NextMissionCommand> {
        let (state, now) = (work.state, work.state.clock.state_time);
        let earlier_landing = position.landing.and_then(|it| state.intents.get(&it));
        if earlier_landing.is_some_and(|landing| now < landing.frozen_at + LANDING_TIMEOUT_MS) {
            return None;
        }
        let resource = GitRef { repository: name(REPOSITORY), reference: reference(work.number) };
        let current = state.resources.get(&ResourceRef::GitRef(resource.clone()).id());
        let agent = agent_number(work.mission.agent.as_str())?;
        let key = EventId(rng.digest());
        let proposal = ActionProposal {
            payload: ActionPayload::Land(LandPayload {
                resource,
                old: current.and_then(|it| it.head.clone()).unwrap_or_default(),
                new: Bytes(key.0.0[..20].to_vec()),
            }),
            expected_store_version: current.map_or(0, |it| it.store_version),
            mission_id: Some(work.number.id()),
            ..self.proposal(agent, now, key)
        };
        Some(NextMissionCommand::Land(self.propose(agent, now, key, &proposal)))
    }

    /// The runner's evidence that the current contract is fulfilled. The full contract is rebuilt from its digest, by a
    /// search among the contracts that this file generates.
    fn read_back(&self, work: Work<'_>, contract: Digest) -> Option<NextMissionCommand> {
        let branches = (1..=BRANCHES).map(|number| branch(work.number, number).contract);
        let steps = brief(work.number).steps.into_iter();
        let contract = steps.chain(branches).find(|it| it.digest() == contract)?;
        let readback = Readback {
            mission: work.number,
            event_number: work.mission.event_number,
            scope_digest: work.mission.scope.scope_digest,
            contract_digest: contract.digest(),
            resolved_place: contract.place.clone(),
            resolved_target: contract.target.clone(),
            result: contract.expected.clone(),
            content_digest: content(),
            read_at_clock: 1,
        };
        let signed = Envelope::sign(self.scope(), &self.party_key(RUNNER), &readback);
        let reading = ContractEvidence {
            mission: work.number,
            event_number: work.mission.event_number,
            contract,
            evidence: RunnerEvidence::Readback(signed),
        };
        Some(NextMissionCommand::Send(RawCommand::VerifyMission(Box::new(reading))))
    }

    /// The person's answer to the mission's current question.
    fn answer_mission(&self, work: Work<'_>, decision: MissionDecision) -> Option<NextMissionCommand> {
        let governance = work.state.governance.as_ref()?;
        let question = work.mission.question(&decision)?;
        let (event_number, reason) = (work.mission.event_number, Text::lossy("simulated"));
        let mut answer = MissionAnswer::unsigned(work.number, event_number, question, decision, reason);
        let value = answer.to_sign(&governance.scope());
        answer.assertion = self.assertion(governance, PERSON, ChallengeId(value), &value)?;
        let command = RawCommand::AnswerMission(Box::new(answer));
        Some(NextMissionCommand::Send(command))
    }

    /// An act of the mission's agent. It sometimes names an outdated event number, as an agent would that has lost
    /// its context.
    fn act(&self, work: Work<'_>, act: MissionAct, rng: &mut Rng) -> NextMissionCommand {
        let command = MissionCommand {
            mission: work.number,
            event_number: work.mission.event_number - u64::from(rng.percent(OLD_EVENT_PERCENT)),
            act,
        };
        self.command(work.state, work.mission.agent.as_str(), ActorKind::Agent, &command, rng)
    }

    /// Signs a command as this subject.
    fn command(
        &self,
        state: &Authority,
        subject: &str,
        kind: ActorKind,
        command: &MissionCommand,
        rng: &mut Rng,
    ) -> NextMissionCommand {
        let payload = command.to_canonical();
        let (now, key) = (state.clock.state_time, EventId(rng.digest()));
        let signed = self.originate_as(subject, kind, now, key, &payload);
        NextMissionCommand::Send(RawCommand::Mission { envelope: signed, payload: Bytes(payload) })
    }
}

/// The agent that begins a mission.
fn first_agent(mission: MissionNumber) -> String {
    agent_name(1 + mission.0 % AGENTS)
}

/// The ref on which a mission lands.
pub(crate) fn reference(mission: MissionNumber) -> Text {
    Text::lossy(&format!("refs/heads/mission-{mission}"))
}

/// Digest of everything that the runner reads.
fn content() -> Digest {
    Digest::of(b"content")
}

fn name(text: &str) -> Name {
    Name::new(text).expect("a constant name is valid")
}

/// The brief of a simulated mission. Its five steps are: a readiness test for a tool, a landing, a readback, a person's
/// judgement, and a reset step.
pub(crate) fn brief(mission: MissionNumber) -> MissionBrief {
    let reference = reference(mission);
    MissionBrief {
        goal: LongText::lossy("simulated"),
        steps: vec![
            contract(StepPhase::Readiness, ProofMethod::Readback, "tool"),
            contract(StepPhase::Work, ProofMethod::Landing, reference.as_str()),
            contract(StepPhase::Work, ProofMethod::Readback, "report"),
            contract(StepPhase::Acceptance, ProofMethod::Judgement, "report"),
            contract(StepPhase::Reset, ProofMethod::Readback, "token"),
        ],
        agent: SubjectId(name(&first_agent(mission))),
        contacts: Vec::new(),
        budget: 0,
        places: vec![name(REPOSITORY)],
        supersedes: None,
    }
}

/// The branch with this number. The second and the third interrupt the first one. The third moves the
/// mission's ref, so the work starts again after it. The last one blocks nothing.
fn branch(mission: MissionNumber, number: u64) -> MissionBranch {
    let reference = reference(mission);
    let (kind, method, target) = match number {
        2 => (BranchKind::Judgement, ProofMethod::Judgement, "question"),
        3 => (BranchKind::ToolGap, ProofMethod::Landing, reference.as_str()),
        _ => (BranchKind::Issue, ProofMethod::Readback, "notes"),
    };
    MissionBranch {
        kind,
        is_blocking: number < BRANCHES,
        cause: name(&format!("cause-{number}")),
        contract: contract(StepPhase::Work, method, target),
        amount: 0,
    }
}

pub(crate) fn contract(phase: StepPhase, method: ProofMethod, target: &str) -> Contract {
    let verifiers = match method.needs_runner() {
        true => vec![SubjectId(name(RUNNER))],
        false => Vec::new(),
    };
    Contract {
        phase,
        claim: Text::lossy("simulated"),
        method,
        place: name(REPOSITORY),
        target: Text::lossy(target),
        expected: Text::lossy(method.fixed_result().unwrap_or("as claimed")),
        verifiers,
        task: None,
        terms: StepTerms::default(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn briefs_and_branches_are_complete() {
        let mission = MissionNumber(7);
        let brief = brief(mission);
        assert_eq!(brief.check(), Ok(()));
        for number in 1..=BRANCHES {
            let contract = branch(mission, number).contract;
            assert_eq!(contract.check(&brief.places), Ok(()));
        }
    }
}
