//! The parties of the scenario `all_workloads`: agents, persons, a runner, the coordinator and executors that never
//! check for a stop, like agents that use the library without its checks. Each party sends whatever its work needs
//! next, so only the journal can refuse stopped work.
//!
//! Each command is derived from the present state, and its signatures are real. This file only builds commands, and
//! `red_exercise.rs` sends them. A function that builds a command returns `None` if the party has nothing to do.

use redlatch_journal::Authority;
use redlatch_journal::authority::{EffectStage, Governance, IntentStage, TrackedIntent, TransactionStage};
use redlatch_journal::mission::{Mission, NextAct};
use redlatch_types::command::RawCommand;
use redlatch_types::records::*;
use redlatch_types::*;

use super::Candidate;
use super::checks::{CHECKED, check, check_receipt};
use super::coordinator::build_claim;
use super::evidence::manifest;
use super::runs::{self, REVIEWER};
use crate::builds::listed_contents;
use crate::goals::members::{admission, client};
use crate::goals::terms::{amend_constitution, find_grant};
use crate::goals::{Goal, NextStep};
use crate::human_decisions::{Basis, LANDS};
use crate::mission_acts::{self, NextMissionCommand};
use crate::organism::{GATE, Organism, PERSONS, REPOSITORY, agent_name, parse_name};
use crate::policies::{RUNNER, passed_receipt};
use crate::seed::Rng;

/// The realm of calls and releases.
const REALM: &str = "ops";
/// The executor of that realm.
const EFFECTOR: &str = "effector";
/// The agent of every mission.
pub(super) const PRINCIPAL: &str = "agent-1";
/// The agent that lands changes outside missions.
const LANDER: &str = "agent-5";
/// The agent that asks for calls and proposes missions.
const CALLER: &str = "agent-6";
/// The person who approves intents. A random person approves resets instead, and another person answers about missions.
const APPROVER: &str = PERSONS[1];

/// A command with the name of its kind, such as `land commit`. The plans in `red_exercise.rs` refer to these names.
pub(super) type NamedCommand = (String, RawCommand);

/// All these parties, looking at one state of the journal.
pub(super) struct StopIgnoringParties<'a> {
    pub(super) organism: &'a Organism,
    pub(super) state: &'a Authority,
    pub(super) governance: &'a Governance,
    pub(super) rng: &'a mut Rng,
}

/// The branch with this name, among the branches that need the check. Releases come from `main`. The branch `topic` is
/// protected at some times, and unprotected at others.
fn branch(name: &str) -> GitRef {
    GitRef { repository: parse_name(REPOSITORY), reference: Text::lossy(&format!("{CHECKED}{name}")) }
}

fn named(kind: &str, command: RawCommand) -> Option<NamedCommand> {
    Some((kind.to_owned(), command))
}

impl<'a> StopIgnoringParties<'a> {
    /// The command of a random party. `None` if that party has nothing to do.
    pub(super) fn any_command(&mut self) -> Option<NamedCommand> {
        match self.rng.below(100) {
            0..45 => self.advance_intent(|_| true),
            45..80 => self.work_on_mission(),
            80..88 => self.run_check(),
            88..94 => self.land(),
            94..96 => self.call(),
            _ => self.roll_back(),
        }
    }

    /// Returns the next change that must be made before the work can begin. The first change adds the effector's realm,
    /// and the second adds the check. `None` if both are done.
    pub(super) fn preparation(&self) -> Option<ActionPayload> {
        if self.governance.repositories.is_empty() {
            let mut subjects = Vec::from_iter([PRINCIPAL, CALLER].into_iter().chain(PERSONS).map(parse_name));
            subjects.sort();
            let added = RepositoryPayload {
                repository: AddedRepository { name: parse_name(REALM), url: Text::lossy("simulated") },
                gate: ClientIdentity {
                    subject_id: parse_name(EFFECTOR),
                    actor_kind: ActorKind::Gate,
                    public_key: self.organism.party_key(EFFECTOR).public_key(),
                    scopes: vec![parse_name(REALM)],
                    ..client(self.organism, 0, 0)
                },
                subjects,
                constitution: None,
            };
            let change = SubjectPayload::AddRepository(Box::new(added));
            return Some(ActionPayload::SubjectChange(Box::new(change)));
        }
        let has_check = !self.governance.constitution.checks.is_empty();
        (!has_check).then(|| self.toggle_protection())
    }

    /// The operator proposes to protect or unprotect `topic`.
    pub(super) fn propose_protection(&mut self) -> Option<NamedCommand> {
        self.propose_change(self.toggle_protection())
    }

    /// The operator proposes to admit an agent.
    pub(super) fn propose_admission(&mut self) -> Option<NamedCommand> {
        let mut subject = client(self.organism, self.governance.subjects.len() as u64, 1);
        let (name, keys) = (subject.subject_id.as_str(), [subject.public_key]);
        subject.admission = Some(Box::new(admission(self.organism, "agent", name, &keys)));
        let admit = SubjectPayload::Admit(Box::new(AdmitPayload { subject, human_keys: Vec::new(), grant: None }));
        self.propose_change(ActionPayload::SubjectChange(Box::new(admit)))
    }

    /// The operator proposes the reset, once every stop is complete.
    pub(super) fn reset(&mut self) -> Option<NamedCommand> {
        match Goal::Reset.next_step(self.organism, self.state) {
            NextStep::Change(payload) if payload.class() == ActionClass::ResetFrozen => self.propose_change(payload),
            _ => None,
        }
    }

    /// Returns the landing that has put the commit of the open release on `main`. `None` if no release is open.
    pub(super) fn released_landing(&self) -> Option<&'a Intent> {
        let commit = &self.state.open_candidate()?.manifest.commit;
        let mut landings = self.landings_on(&branch("main")).into_iter();
        landings.rfind(|landing| landing.payload.land().is_some_and(|land| land.new == *commit))
    }

    /// Returns an amendment that switches between no list of protected branches, and a list that leaves out `topic`.
    /// The amendment also requires the check.
    fn toggle_protection(&self) -> ActionPayload {
        amend_constitution(self.governance, |constitution| {
            let protected = ["main", "work", "new/"].map(|name| branch(name).reference);
            let protection = RefProtection {
                repository: parse_name(REPOSITORY),
                ref_prefixes: protected.into(),
                allows_submodules: false,
            };
            constitution.protections = Vec::from_iter(constitution.protections.is_empty().then_some(protection));
            constitution.checks = vec![check()];
        })
    }

    fn propose_change(&mut self, payload: ActionPayload) -> Option<NamedCommand> {
        self.check_idle(&payload.resource())?;
        let kind = format!("{} freeze", payload.class());
        Some((kind, self.organism.propose_change(self.state, payload, self.rng)))
    }

    /// Returns the intents that can still advance. An unclaimed intent must belong to the current autonomy epoch. A
    /// claimed intent still needs its outcome, even after its epoch has ended.
    fn open_intents(&self) -> Vec<(&'a IntentDigest, &'a TrackedIntent)> {
        let is_open = |tracked: &TrackedIntent| {
            let is_current = tracked.intent.autonomy_epoch == self.governance.epoch.autonomy_epoch;
            match self.effect_of(tracked) {
                None | Some(EffectStage::Unclaimed) => is_current,
                Some(effect) => matches!(effect, EffectStage::Claimed { .. }),
            }
        };
        let intents = self.state.unfinished_intents();
        intents.filter(|(_, it)| is_open(it)).collect()
    }

    /// Returns how far the intent's effect has come. `None` if the intent is not committed.
    fn effect_of(&self, intent: &TrackedIntent) -> Option<&'a EffectStage> {
        let IntentStage::InTransaction(id) = &intent.stage else {
            return None;
        };
        match &self.state.transactions.get(id)?.stage {
            TransactionStage::Committed { effect, .. } => Some(effect),
            TransactionStage::Prepared => None,
        }
    }

    /// Returns `Some` if the resource has no open intent. Callers use `?` to skip their command while the resource is
    /// busy.
    fn check_idle(&self, resource: &ResourceRef) -> Option<()> {
        let mut open = self.open_intents().into_iter().filter(|(_, it)| !self.has_lost_its_base(it));
        open.all(|(_, tracked)| tracked.intent.payload.resource() != *resource).then_some(())
    }

    /// Whether a rollback has taken back the commit that this landing builds on. Nobody waits for such a landing.
    fn has_lost_its_base(&self, intent: &TrackedIntent) -> bool {
        let is_stale = |land: &LandPayload| self.state.tip_of(&land.resource).is_some_and(|head| *head != land.old);
        self.effect_of(intent).is_none() && intent.intent.payload.land().is_some_and(is_stale)
    }

    /// Returns the landings that have moved a branch, oldest first. It includes landings that were undone later.
    fn landings_on(&self, branch: &GitRef) -> Vec<&'a Intent> {
        let mut landed = Vec::from_iter(self.state.intents.values().filter(|tracked| {
            tracked.intent.payload.land().is_some_and(|land| land.resource == *branch)
                && matches!(self.effect_of(tracked), Some(EffectStage::Done(_) | EffectStage::RolledBack(_)))
        }));
        landed.sort_by_key(|it| it.intent.expected_store_version);
        landed.into_iter().map(|it| &it.intent).collect()
    }

    /// Returns the commit at which a branch is. If the journal keeps no head for the branch, that is the commit of its
    /// last landing. Empty if the branch does not exist.
    fn head(&self, branch: &GitRef) -> Bytes {
        let landed = || Some(&self.landings_on(branch).pop()?.payload.land()?.new);
        let head = self.state.tip_of(branch).or_else(landed);
        head.cloned().unwrap_or_default()
    }

    /// Picks a random open intent of a wanted class, and returns its next step. A person, the coordinator or the
    /// executor takes that step.
    pub(super) fn advance_intent(&mut self, is_wanted: fn(ActionClass) -> bool) -> Option<NamedCommand> {
        let (organism, state) = (self.organism, self.state);
        let mut open = self.open_intents();
        open.retain(|(_, it)| is_wanted(it.intent.action));
        let (digest, live) = self.rng.one_of(&open)?;
        let (intent, resource) = (&live.intent, live.intent.payload.resource());
        let (step, command) = match (&live.stage, self.effect_of(live)) {
            (IntentStage::Frozen, _) => self.decide(*digest, intent)?,
            (IntentStage::Authorized(permit), _) => {
                ("prepare", RawCommand::Prepare { intent_digest: *digest, capability_id: permit.capability.id() })
            }
            (IntentStage::InTransaction(id), None) => ("commit", RawCommand::Commit(*id)),
            (IntentStage::InTransaction(id), Some(effect)) => {
                let TransactionStage::Committed { marker, .. } = &state.transactions.get(id)?.stage else {
                    return None;
                };
                let claim = build_claim(&resource, *id, marker.marker);
                match (&intent.executor_subject_id, effect) {
                    // An intent without an executor changes the organism itself.
                    (None, _) => ("activate", RawCommand::Activate(*id)),
                    (Some(by), EffectStage::Unclaimed) => ("claim", organism.claim_as(by.as_str(), &claim)),
                    (Some(by), _) => {
                        let head = intent.payload.old_and_new_head()?.1.clone();
                        ("report", organism.report_as(by.as_str(), &claim, marker.marker, head))
                    }
                }
            }
        };
        Some((format!("{} {step}", intent.action), command))
    }

    /// Returns the next step towards the decision on a frozen intent, with the step's name. If a person must decide,
    /// the steps are: ask for a challenge, approve, and authorize.
    fn decide(&mut self, digest: IntentDigest, intent: &Intent) -> Option<(&'static str, RawCommand)> {
        let (organism, state) = (self.organism, self.state);
        if intent.required_authority_variant != AuthorityVariant::Human {
            return Some(("authorize", organism.decide(state, digest, Basis::Votes, self.rng)?));
        }
        if state.approvals_of(digest).next().is_some() {
            let decision = organism.decide_by_persons(state, digest, self.rng)?;
            return Some(("authorize", decision));
        }
        let person = match intent.action {
            ActionClass::ResetFrozen => self.rng.one_of(&PERSONS)?,
            _ => APPROVER,
        };
        let challenge = state.challenges.iter().find(|(_, challenge)| {
            challenge.binding.intent_digest == digest && challenge.approver_subject_id.as_str() == person
        });
        Some(match challenge {
            Some((id, _)) => {
                let approval = Box::new(organism.approve(state, *id)?);
                ("approve", RawCommand::RecordApproval(approval))
            }
            None => ("ask", organism.ask_challenge(state, person, digest, self.rng)),
        })
    }

    /// The gate reports that it has carried out an open order for a rollback.
    fn roll_back(&mut self) -> Option<NamedCommand> {
        let mut rollbacks = self.state.rollbacks.values();
        let order = &rollbacks.find(|it| it.answer.is_none())?.order;
        let outcome = EffectOutcome {
            transaction_id: order.transaction_id,
            marker: order.marker,
            claim_digest: order.digest(),
            outcome: OutcomeKind::Done,
            observed_head: order.old.clone(),
            detail: Text::lossy("simulated"),
            result: None,
        };
        let signed = Envelope::sign(self.organism.scope(), &self.organism.party_key(GATE), &outcome);
        named("rollback", RawCommand::ReportOutcome(signed))
    }

    fn sign(&mut self, name: &str, payload: &impl Canonical) -> (Envelope, Bytes) {
        let kind = match name {
            RUNNER => ActorKind::Runner,
            _ => ActorKind::Agent,
        };
        let (now, key) = (self.state.clock.state_time, EventId(self.rng.digest()));
        let payload = payload.to_canonical();
        let signed = self.organism.originate_as(name, kind, now, key, &payload);
        (signed, Bytes(payload))
    }

    /// An agent proposes an effect, after `change` has adjusted the proposal. A landing uses the agent's grant if that
    /// grant still allows landings. Persons decide everything else.
    fn propose(
        &mut self,
        agent: &str,
        payload: ActionPayload,
        change: impl FnOnce(&mut ActionProposal),
    ) -> Option<NamedCommand> {
        let (resource, is_landing) = (payload.resource(), payload.land().is_some());
        self.check_idle(&resource)?;
        let grant = find_grant(self.governance, agent).filter(|it| is_landing && it.max_tier >= LANDS);
        let version = self.state.resources.get(&resource.id());
        let (now, kind) = (self.state.clock.state_time, payload.class());
        let mut proposal = ActionProposal {
            audience: parse_name(resource.realm()),
            contents: listed_contents(&payload),
            payload,
            applicable_grant_id: grant.map(AutonomyGrant::id),
            asks_persons: (is_landing && grant.is_none()).then_some(true),
            expected_store_version: version.map_or(0, |it| it.store_version),
            ..self.organism.proposal(1, now, EventId(Digest::ZERO))
        };
        if !is_landing {
            proposal.executor_subject_id = Some(parse_name(EFFECTOR));
            proposal.rollback = RollbackPlan::FreezeRef;
        }
        change(&mut proposal);
        let (signed, bytes) = self.sign(agent, &proposal);
        Some((format!("{kind} freeze"), RawCommand::FreezeIntent { envelope: signed, payload: bytes }))
    }

    /// The head of an effector's resource. Empty if the resource has none yet.
    fn external_head(&self, resource: &ExternalResource) -> Bytes {
        let id = ResourceRef::External(resource.clone()).id();
        let known = self.state.resources.get(&id);
        known.and_then(|it| it.head.clone()).unwrap_or_default()
    }

    fn call(&mut self) -> Option<NamedCommand> {
        let resource = ExternalResource { realm: parse_name(REALM), path: Text::lossy(&format!("{CALLS}deploy")) };
        let call = GuardedCall::new(parse_name("deploy"), Digest::of(b"definition"), Vec::new(), Vec::new());
        let payload = CallPayload::new(resource.clone(), self.external_head(&resource), call);
        self.propose(CALLER, ActionPayload::Call(Box::new(payload)), |_| {})
    }

    /// Lands on `main`, on `topic`, or on a new branch that begins at `topic`. Nothing lands on `main` while a release
    /// is open.
    fn land(&mut self) -> Option<NamedCommand> {
        let topic = branch("topic");
        let base = BaseBranch { head: self.head(&topic), reference: topic.reference.clone() };
        let resource = match self.rng.below(3) {
            0 if self.state.open_candidate().is_none() => branch("main"),
            1 if !base.head.0.is_empty() => branch(&format!("new/{}", Digest::of(&base.head.0))),
            _ => topic,
        };
        let (old, is_new) = (self.head(&resource), resource.reference.as_str().contains("new/"));
        let known = self.state.resources.get(&resource.id());
        // Derive the commit id from the branch's state, so that the agent tries the same commit until the ref has
        // moved.
        let branch_state = (resource.clone(), known.map(|it| it.store_version), old.clone());
        let new = Bytes(Digest::of(&branch_state.to_canonical()).0[..20].to_vec());
        let base = (is_new && old.0.is_empty()).then_some(base);
        self.check_and_land(LANDER, LandPayload { resource, old, new }, base, None)
    }

    /// Requests the check of a landing if the journal has no job for it. Once the job has a result, proposes the
    /// landing with that result, whatever it says.
    fn check_and_land(
        &mut self,
        agent: &str,
        land: LandPayload,
        base: Option<BaseBranch>,
        mission: Option<MissionNumber>,
    ) -> Option<NamedCommand> {
        let request = CheckRequest {
            land: land.clone(),
            base: base.clone(),
            definition_digest: check().digest(),
            pull_request: None,
        };
        let Some(job) = self.state.checks.get(&request.job_id()) else {
            let (signed, bytes) = self.sign(agent, &request);
            return named("request", RawCommand::RequestCheck { envelope: signed, payload: bytes });
        };
        let receipt = job.result.as_ref()?.receipt.evidence_digest();
        self.propose(agent, ActionPayload::Land(land), |proposal| {
            (proposal.evidence, proposal.base) = (vec![receipt], base);
            proposal.mission_id = mission.map(|number| number.id());
        })
    }

    /// The runner reports that a random open check has passed.
    fn run_check(&mut self) -> Option<NamedCommand> {
        let jobs = Vec::from_iter(self.state.checks.values().filter(|it| it.result.is_none()));
        let job = self.rng.one_of(&jobs)?;
        let check_job = CheckAssignment {
            request: job.request.clone(),
            check: check(),
            url: None,
            blocks: Vec::new(),
            requested: None,
        };
        let level = self.state.feature_level();
        let receipt = check_receipt(self.organism, &check_job, job.request_id, Candidate::Good, level);
        named("check", RawCommand::ReportCheck(receipt))
    }

    fn act(&mut self, kind: &str, agent: &str, command: &MissionCommand) -> Option<NamedCommand> {
        let (signed, bytes) = self.sign(agent, command);
        named(kind, RawCommand::Mission { envelope: signed, payload: bytes })
    }

    /// Returns the next command of the first live mission, or proposes a new mission if none is live.
    fn work_on_mission(&mut self) -> Option<NamedCommand> {
        let missions = self.state.missions.as_ref();
        let Some((&number, mission)) = missions.and_then(|it| it.live.first_key_value()) else {
            return self.draft(missions.map_or(MissionNumber(0), |it| it.last).next());
        };
        let command = |head, act| MissionCommand { mission: number, event_number: head, act };
        let agent = mission.agent.as_str();
        // A mission with an odd number gives up at its reset step. It must still prove that step afterwards.
        let is_at_reset = mission.current_contract().is_some_and(|it| it.phase == StepPhase::Reset);
        let gives_up_at_reset = is_at_reset && mission.closing.is_none() && number.0 % 2 == 1;
        // A mission also gives up now and then if a rollback has undone the commit of its release.
        if gives_up_at_reset || self.state.open_candidate().is_some_and(|it| it.is_undone) && self.rng.percent(20) {
            let give_up = MissionAct::GiveUp(Text::lossy("simulated"));
            return self.act("give up", agent, &command(mission.event_number, give_up));
        }
        match self.state.mission_next_act(number)? {
            NextAct::Run | NextAct::Clean => {
                let (kind, by, id, act) = match self.next_run_report(mission)? {
                    Ok(act) => act,
                    Err(land) => return self.check_and_land(agent, land, None, Some(number)),
                };
                self.act(kind, &by, &command(0, MissionAct::Run { id, act: Box::new(act) }))
            }
            NextAct::Land if self.state.open_candidate().is_some() => self.release(),
            NextAct::Land => {
                let resource = GitRef { reference: mission_acts::reference(number), ..branch("") };
                let (old, new) = (self.head(&resource), Candidate::Good.landing(self.rng).new);
                let land = ActionPayload::Land(LandPayload { resource, old, new });
                self.propose(agent, land, |it| it.mission_id = Some(number.id()))
            }
            next => match self.organism.next_mission_command(self.state, 0, self.rng)? {
                NextMissionCommand::Send(command @ RawCommand::VerifyMission(_)) => named("prove", command),
                NextMissionCommand::Send(command @ RawCommand::AnswerMission(_)) => named(next.word(), command),
                NextMissionCommand::Send(command) => named("mission", command),
                NextMissionCommand::Land(_) => None,
            },
        }
    }

    /// Proposes the mission with this number. Two of three missions are releases of one of the last two commits of
    /// `main`. Every third mission lands on an unprotected ref, and has branches, a run, and steps that a
    /// runner proves by reading their result.
    fn draft(&mut self, mission: MissionNumber) -> Option<NamedCommand> {
        let landings = self.landings_on(&branch("main"));
        let last_two = &landings[landings.len().saturating_sub(2)..];
        let is_release = mission.0 % 3 != 1;
        let brief = match is_release {
            true => {
                let landing = self.rng.one_of(last_two)?;
                let mut manifest = manifest();
                (manifest.terms.branch, manifest.terms.realm) = (branch("main"), parse_name(REALM));
                manifest.commit = landing.payload.land()?.new.clone();
                manifest.created_at = mission.0;
                manifest.brief(parse_name(PRINCIPAL), None)
            }
            false => {
                // Take a brief with one run. Put the first three steps of the usual brief before it, and the usual
                // reset step after it.
                let mut brief = runs::brief(1);
                let proven_steps = mission_acts::brief(mission).steps.into_iter().take(3);
                brief.steps.splice(..0, proven_steps);
                brief.steps.extend(mission_acts::brief(mission).steps.pop());
                brief
            }
        };
        let (head, act) = (0, MissionAct::New(Box::new(brief)));
        self.act("draft", CALLER, &MissionCommand { mission, event_number: head, act })
    }

    /// Returns the next report about a run of the mission. `Err` is no failure: it means that the run needs its check
    /// or its landing next, and contains that landing.
    fn next_run_report(&mut self, mission: &Mission) -> Option<Result<Report, LandPayload>> {
        let run = mission.open_run();
        let executing = run.filter(|it| it.phase == RunPhase::Executing);
        // First report the removal of a checkout, unless its run is still executing.
        if let Some((id, worker)) = mission.work.uncleaned.first_key_value()
            && executing.is_none_or(|it| it.id != *id)
        {
            return Some(Ok(("clean", worker.to_string(), *id, RunAct::Clean)));
        }
        let (run, worker) = (run?, mission.agent.to_string());
        let (kind, by, act) = match run.phase {
            RunPhase::Dispatching => {
                let head = self.state.tip_of(&run.terms.branch).cloned();
                ("start", worker, RunAct::Start { base: head.unwrap_or(Bytes(vec![1; 20])) })
            }
            RunPhase::Executing => {
                let commit = Candidate::Good.landing(self.rng).new;
                ("deliver", worker, RunAct::Deliver { commit, debrief: Debrief::default() })
            }
            RunPhase::Review => {
                let review = runs::review(run, ReviewVerdict::Approve)?;
                ("review", agent_name(REVIEWER), review)
            }
            _ => return run.landing().map(Err),
        };
        Some(Ok((kind, by, run.id, act)))
    }

    /// Returns the next command of the open release. Each release test passes, then the reviewer approves, and then the
    /// agent proposes the promotion to each channel.
    fn release(&mut self) -> Option<NamedCommand> {
        let candidate = self.state.open_candidate()?;
        let (mission, manifest) = (candidate.mission, &candidate.manifest);
        let mut gates = manifest.terms.gates.iter();
        let (kind, by, act) = match gates.find(|test| !candidate.tests.contains_key(&test.name)) {
            Some(gate) => {
                let receipt = GateReceipt {
                    gate_id: gate.name.clone(),
                    artifact_digests: manifest.file_digests(),
                    ..passed_receipt(manifest.digest())
                };
                ("gate", RUNNER.to_owned(), EvidenceAct::Gate { mission, receipt: Box::new(receipt) })
            }
            None if candidate.reviews.is_empty() => {
                let review = runs::review_with(ReviewVerdict::Approve);
                let act = EvidenceAct::Review { mission, manifest_digest: manifest.digest(), review };
                ("verdict", agent_name(REVIEWER), act)
            }
            None => {
                let mut channels = ReleaseChannel::ALL.iter();
                let channel = channels.find(|channel| !candidate.promoted.contains_key(channel))?;
                let resource = manifest.terms.resource(*channel);
                let (old, new) = (self.external_head(&resource), manifest.head());
                let payload = ActionPayload::ReleasePromote(SwapPayload { resource, old, new });
                return self.propose(PRINCIPAL, payload, |proposal| {
                    proposal.mission_id = Some(mission.id());
                });
            }
        };
        let (signed, bytes) = self.sign(&by, &act);
        named(kind, RawCommand::Evidence { envelope: signed, payload: bytes })
    }
}

/// A report about a run: the kind of command, the signer's name, the run's id, and the act.
type Report = (&'static str, String, Digest, RunAct);
