//! What agents, gate, runner, persons and nodes do for a landing request.
//!
//! Commits and changes are numbers, and a build adds them. So the head of `main` shows which changes have landed.
//!
//! From level 11 on, each bit of a change is a commit that adds one file, and a higher bit lies on top of a lower one.
//! So change 6 is a child of change 2. The lowest bit adds no file, so change 3 is a copy of change 2 with another id.

use redlatch_journal::authority::{EffectStage, IntentStage, TransactionStage};
use redlatch_journal::queue::QueuedRequest;

use super::*;

/// The first head of `main`.
pub(crate) const BASE: u8 = 1;
/// The agent without a grant. Persons decide its landings.
pub(crate) const UNGRANTED: &str = "other";
/// The vote keys of three verifiers.
pub(crate) const CONFIRMERS: [u8; 3] = [VERIFIERS[0].1, VERIFIERS[1].1, VERIFIERS[2].1];
/// The key of a subject that a test enrols.
pub(crate) const NEW_KEY: u8 = 60;

pub(crate) fn object(commit: u8) -> Bytes {
    Bytes(vec![commit; 20])
}

pub(crate) fn main_ref() -> GitRef {
    GitRef { repository: id("repo"), reference: Text::lossy(MAIN) }
}

/// What `commit` brings, if it has the commits of `change` without those of `parent`.
pub(crate) fn contents_of(commit: u8, change: u8, parent: u8) -> LandingContents {
    let bits = || (0..8).rev().map(|it| 1u8 << it).filter(|it| change & !parent & it != 0);
    let heads = bits().map(|bit| BASE + (change & (bit | (bit - 1)))).filter(|it| *it != commit);
    let ancestors = heads.flat_map(|it| [object(it), object(!it)]).collect();
    let file = |bit: u8| FileLines { path: bit.into(), added: vec![bit.into()], removed: Vec::new() };
    let lines = ChangedLines { files: bits().filter(|it| *it > 1).map(file).collect() };
    LandingContents::new(object(!commit), Some(ancestors)).with_lines(Some(&lines))
}

pub(crate) fn conflict(build: &mut CandidateBuild) {
    build.result = BuildResult::Conflict(Text::lossy("both change a.txt"));
}

/// The change applies, but a touched path has another old object.
pub(crate) fn other_change(build: &mut CandidateBuild) {
    if let BuildResult::Commit { change_digest: change, .. } = &mut build.result {
        *change = digest("another change");
    }
}

pub(crate) fn failure(receipt: &mut GateReceipt) {
    receipt.verdict_and_findings.verdict = GateVerdict::Failed;
}

impl World {
    /// The organism of [`World::with_crew`], in which persons approve changes. `main` is at [`BASE`].
    pub(crate) fn with_queue() -> World {
        World::with_queue_at(LATEST_LEVEL)
    }

    pub(crate) fn with_queue_at(feature_level: u64) -> World {
        let mut world = World::with_crew_at(feature_level);
        world.make_change(revoke(&world, UNGRANTED));
        let proposal = world.checked(world.proposal("agent", MAIN, NO_COMMIT, BASE), |_| {});
        let intent = world.freeze_as("agent", &proposal).unwrap();
        world.finish_landing(intent);
        world
    }

    pub(crate) fn main_head(&self) -> u8 {
        self.state.authority.tip_of(&main_ref()).map_or(BASE, |it| it.0[0])
    }

    pub(crate) fn queue_command(&mut self, subject: &str, act: &QueueAct) -> RawCommand {
        let signer = private_key(&self.governance_mut().subjects[&id(subject)].public_key);
        let payload = act.to_canonical();
        let record = self.envelope_record(subject, &payload);
        RawCommand::Queue { envelope: Envelope::sign(self.scope(), &signer, &record), payload: Bytes(payload) }
    }

    pub(crate) fn send(&mut self, subject: &str, act: &QueueAct) -> Result<Acceptance, Refusal> {
        let command = self.queue_command(subject, act);
        self.apply(command).reply
    }

    /// A request to rebase a change of [`BASE`] onto `main`. It lives for a day.
    pub(crate) fn landing_request(&self, change: u8) -> LandingRequest {
        let land = LandPayload { resource: main_ref(), old: object(BASE), new: object(BASE + change) };
        let request = LandingRequest::new(land, LandingMethod::Rebase, id("gate"), self.now() + DAY_MS);
        LandingRequest { asks_persons: true, ..request }
    }

    /// Submits [`World::landing_request`], after `alter` has changed it.
    pub(crate) fn ask_with(
        &mut self,
        agent: &str,
        change: u8,
        alter: impl FnOnce(&mut LandingRequest),
    ) -> Result<Digest, Refusal> {
        let mut request = self.landing_request(change);
        alter(&mut request);
        match self.send(agent, &QueueAct::Request(Box::new(request)))? {
            Acceptance::Queued { request_id: request } => Ok(request),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn ask(&mut self, agent: &str, change: u8) -> Digest {
        self.ask_with(agent, change, |_| {}).unwrap()
    }

    pub(crate) fn end_request(&mut self, subject: &str, request: Digest, cause: RequestEnd) -> Result<(), Refusal> {
        self.send(
            subject,
            &QueueAct::End { request_id: request, cause, refusal: None, remarks: vec![Text::lossy("a reason")] },
        )
        .map(drop)
    }

    pub(crate) fn entry(&self, request: Digest) -> &QueuedRequest {
        self.state.authority.request(&request).expect("the request must be open")
    }

    /// The intent that can commit, or else the review.
    pub(crate) fn intent_of(&self, request: Digest) -> IntentDigest {
        self.entry(request).intents().next().expect("the request must have an intent")
    }

    pub(crate) fn end_of(&self, request: Digest) -> &EndedRequest {
        let end = self.events.iter().find_map(|event| match event {
            Event::Queue { record: it, .. } if it.request_id == request => it.end(),
            _ => None,
        });
        end.expect("the request must have ended")
    }

    pub(crate) fn step_of(&self, request: Digest) -> Option<QueueStep> {
        self.state.authority.queue_plan(|_| true).into_iter().find(|it| it.0.id == request).map(|it| it.1)
    }

    /// One word for the next step of a request, or for the cause of its end.
    pub(crate) fn phase(&self, request: Digest) -> String {
        let word = match self.step_of(request) {
            None => return self.end_of(request).cause.to_string(),
            Some(QueueStep::List(_)) => "list",
            Some(QueueStep::Build { .. } | QueueStep::BuildChild { .. }) => "build",
            Some(QueueStep::RequestCheck(_)) => "request_check",
            Some(QueueStep::Checks(_)) => "checks",
            Some(QueueStep::Behind(_)) => "behind",
            Some(QueueStep::Reserved) => "reserved",
            Some(QueueStep::Forge(_)) => "forge",
            Some(QueueStep::Freeze(_)) => "freeze",
            Some(QueueStep::Persons { .. }) => "persons",
            Some(QueueStep::Decision(it) | QueueStep::Move(it)) => {
                self.after_decision(it).map_or("authorize", |it| it.0)
            }
            Some(QueueStep::Drop(_)) => "drop",
            Some(QueueStep::End(_)) => "end",
        };
        word.to_owned()
    }

    /// The next command for a decided intent, with its phase.
    pub(crate) fn after_decision(&self, intent: IntentDigest) -> Option<(&'static str, RawCommand)> {
        let state = &self.state.authority;
        let live = state.intents.get(&intent)?;
        let commit = live.intent.payload.land()?.new.0[0];
        Some(match &live.stage {
            IntentStage::Frozen => return None,
            IntentStage::Authorized(it) => {
                ("prepare", RawCommand::Prepare { intent_digest: intent, capability_id: it.capability.id() })
            }
            IntentStage::InTransaction(id) => match &state.transactions[id].stage {
                TransactionStage::Prepared => ("commit", RawCommand::Commit(*id)),
                TransactionStage::Committed { marker: it, effect: EffectStage::Unclaimed } => {
                    ("claim", self.claim(*id, it.marker))
                }
                TransactionStage::Committed { marker: it, .. } => {
                    ("outcome", self.outcome(*id, it.marker, OutcomeKind::Done, commit))
                }
            },
        })
    }

    /// The build that is due, after `alter` has changed it.
    pub(crate) fn build_act(&self, request: Digest, alter: impl FnOnce(&mut CandidateBuild)) -> QueueAct {
        let (onto, base) = match self.step_of(request) {
            Some(QueueStep::Build { onto, .. }) => (onto, BASE),
            Some(QueueStep::BuildChild { onto, parent, .. }) => (onto, parent.commit.0[0]),
            other => panic!("no build is due: {other:?}"),
        };
        let (onto, head) = (onto.unwrap_or(object(BASE)), &self.entry(request).request.land.new);
        let commit = onto.0[0] + (head.0[0] - base);
        let mut contents = contents_of(commit, head.0[0] - BASE, base - BASE);
        if self.governance().feature_level < TEAM_LEVEL {
            contents = LandingContents::new(contents.tree, Some(vec![head.clone()]));
        }
        let mut build = CandidateBuild {
            onto,
            result: BuildResult::Commit { commit: object(commit), contents, change_digest: Digest::of(&head.0) },
        };
        alter(&mut build);
        QueueAct::Build { request_id: request, build }
    }

    pub(crate) fn build(
        &mut self,
        request: Digest,
        alter: impl FnOnce(&mut CandidateBuild),
    ) -> Result<Acceptance, Refusal> {
        self.send("gate", &self.build_act(request, alter))
    }

    /// The runner reports that the last build has passed, after `alter` has changed the receipt.
    pub(crate) fn run_check(&mut self, request: Digest, alter: fn(&mut GateReceipt)) -> Result<Acceptance, Refusal> {
        let (state, land) = (&self.state.authority, self.entry(request).landing().unwrap());
        let job = state.checks.values().find(|it| it.request.land == land && state.open_check(it).is_some()).unwrap();
        let answer = |it: &mut GateReceipt| {
            it.check = Some(CheckReport {
                definition_digest: job.request.definition_digest,
                notes: None,
                base_commit: land.old,
                is_redefined: false,
                traffic: None,
                old_tests: None,
                blocks: Vec::new(),
                request_id: job.request_id,
            });
            alter(it);
        };
        let receipt = gate_receipt(self, land.new.0[0], answer, RUNNER);
        self.apply(RawCommand::ReportCheck(receipt)).reply
    }

    /// The persons' decision about `intent`, for which these keys confirm `named`.
    pub(crate) fn confirmed(&mut self, intent: IntentDigest, named: IntentDigest, keys: &[u8]) -> RawCommand {
        let RawCommand::AuthorizeHuman(mut command) = self.human_authorization(intent, Vec::new()) else {
            unreachable!()
        };
        let confirmation = ChangeConfirmation { intent_digest: named };
        command.confirmations = keys.iter().map(|it| Envelope::sign(self.scope(), &key(*it), &confirmation)).collect();
        RawCommand::AuthorizeHuman(command)
    }

    fn decision_of(&mut self, digest: IntentDigest) -> RawCommand {
        let intent = self.intent(digest);
        match intent.required_authority_variant {
            AuthorityVariant::Human if intent.approved_review().is_some() => {
                self.confirmed(digest, digest, &CONFIRMERS)
            }
            AuthorityVariant::Human => self.human_authorization(digest, Vec::new()),
            _ => RawCommand::Authorize(Box::new(self.authorization(digest, &approvals()))),
        }
    }

    fn approval_of_alice(&mut self, intent: IntentDigest) -> RawCommand {
        let mut alice = self.take_alice();
        let challenge = self.challenge(intent, &alice);
        let approval = self.approve(challenge, &mut alice);
        self.alice = Some(alice.authenticator);
        record(&approval)
    }

    /// The responsible party makes the next step of a request. Checks pass, and Alice approves.
    pub(crate) fn carry(&mut self, request: Digest) -> Result<Acceptance, Refusal> {
        let command = match self.step_of(request).ok_or(Refusal::UnknownIntent)? {
            QueueStep::Behind(_) | QueueStep::Reserved | QueueStep::Forge(_) => return Err(Refusal::NotDue),
            QueueStep::List(above) => {
                let head = self.entry(request).request.land.new.0[0];
                let parent = above.as_ref().map_or(0, |it| it.0[0] - BASE);
                self.queue_command(
                    "gate",
                    &QueueAct::List {
                        request_id: request,
                        parent_commit: above,
                        contents: contents_of(head, head - BASE, parent),
                    },
                )
            }
            QueueStep::Build { .. } | QueueStep::BuildChild { .. } => return self.build(request, |_| {}),
            QueueStep::Checks(_) => return self.run_check(request, |_| {}),
            QueueStep::Persons { intent, .. } => self.approval_of_alice(intent),
            QueueStep::Decision(it) | QueueStep::Move(it) => {
                self.after_decision(it).map_or_else(|| self.decision_of(it), |it| it.1)
            }
            QueueStep::RequestCheck(_) | QueueStep::Freeze(_) | QueueStep::Drop(_) | QueueStep::End(_) => {
                self.queue_command("gate", &QueueAct::Advance { request_id: request })
            }
        };
        self.apply(command).reply
    }

    /// Carries a request until it is in this phase. Returns the phases on the way.
    #[track_caller]
    pub(crate) fn carry_to(&mut self, request: Digest, phase: &str) -> String {
        let mut phases = Vec::new();
        while self.phase(request) != phase {
            phases.push(self.phase(request));
            let reply = self.carry(request);
            assert!(reply.is_ok() && phases.len() < 32, "{reply:?} after {phases:?}");
        }
        phases.join(" ")
    }
}
