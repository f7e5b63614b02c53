//! The environment of ballot tests: a real journal, and four verifiers with simulated disks and a
//! quorum key.
//!
//! Votes, nonces, the key ceremony and the journal's rules are the real code. Only the network is
//! replaced by function calls.

#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    reason = "a world for tests: each file uses another part of it"
)]

pub use redlatch_kit::journal;

use std::collections::{BTreeMap, VecDeque};

use journal::{ACTUATOR, AGENT, MAIN, SENTINEL, START, VERIFIERS, World, id, key, seal_genesis};
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng;
use redlatch_ballot::coordinator::Deadlines;
use redlatch_ballot::messages::*;
use redlatch_ballot::records::*;
use redlatch_ballot::verifier::{CommitmentRequest, Evaluation, StartupState};
use redlatch_ballot::*;
use redlatch_types::command::{Authorization, RawCommand};
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::*;
use redlatch_types::*;

pub fn rng(seed: u8) -> ChaCha20Rng {
    ChaCha20Rng::from_seed([seed; 32])
}
pub fn approve(_: usize) -> Evaluation {
    Evaluation { verdict: VoteVerdict::Approve, findings_digest: Digest::of(b"clean") }
}
pub fn reject(_: usize) -> Evaluation {
    Evaluation { verdict: VoteVerdict::Reject, findings_digest: Digest::of(b"too large") }
}
pub fn commitment_request(term: u64) -> CommitmentRequest {
    CommitmentRequest { term, fresh: Digest::of(&term.to_be_bytes()) }
}
pub fn name(member: usize) -> VerifierId {
    id(VERIFIERS[member].0)
}
pub fn member(verifier: &VerifierId) -> usize {
    VERIFIERS.iter().position(|v| v.0 == verifier.as_str()).unwrap()
}
pub const DEADLINES: Deadlines =
    Deadlines { seal_by: 1_000, decide_by: 10_000, share_ms: 500, last_answer_wait_ms: 100 };

/// The data that survives a crash.
#[derive(Default, Clone)]
pub struct Disk(pub BTreeMap<Vec<u8>, Vec<u8>>);

impl Disk {
    pub fn write(&mut self, rows: &[Row]) {
        for row in rows {
            self.0.insert(row.key(), row.value().to_vec());
        }
    }
    pub fn ballot(&self, intent: &IntentDigest) -> Option<BallotRecord> {
        let bytes = self.0.get(&Row::ballot_key(intent))?;
        Some(BallotRecord::from_canonical(bytes).unwrap())
    }
    pub fn boot(&self) -> Option<BootRecord> {
        let bytes = self.0.get(&Row::boot_key())?;
        Some(BootRecord::from_canonical(bytes).unwrap())
    }
    pub fn shares(&self) -> Vec<Vec<u8>> {
        let share = |(k, v): (&Vec<u8>, &Vec<u8>)| (k[0] == Row::SHARES).then(|| v.clone());
        let boot = Row::boot_key();
        self.0.iter().filter(|(k, _)| **k != boot).filter_map(share).collect()
    }
}

/// One verifier, with its disk and its state in memory.
pub struct TestVerifier {
    pub seat: OwnSeat,
    pub disk: Disk,
    pub verifier: Option<Verifier>,
    pub rng: ChaCha20Rng,
}

impl TestVerifier {
    /// Starts the verifier from its disk.
    pub fn boot(&mut self, rules: &BallotRules) {
        let sealed = self.stored_share();
        let share = sealed.as_ref().zip(rules.quorum_key()).map(|(s, k)| s.activate(k).unwrap());
        let stored = StartupState {
            boot: self.disk.boot(),
            share_epoch: sealed.map_or(KeyEpoch(0), |s| s.epoch()),
            remembered_boot_number: None,
            was_rolled_back: false,
        };
        let (verifier, effects) = Verifier::start(rules.clone(), self.seat.clone(), share, &stored).unwrap();
        self.verifier = Some(verifier);
        assert!(self.carry_out(effects).is_empty());
    }
    pub fn stored_share(&self) -> Option<InactiveShare> {
        let bytes = self.disk.shares().pop()?;
        let organism = self.disk.boot().unwrap().organism_id;
        Some(InactiveShare::from_bytes(&bytes, organism, self.seat.identifier).unwrap())
    }
    pub fn carry_out(&mut self, effects: Vec<VerifierEffect>) -> Vec<BallotAnswer> {
        let mut answers = Vec::new();
        for effect in effects {
            match effect {
                VerifierEffect::Persist(rows) => self.disk.write(&rows),
                VerifierEffect::Send(answer) => answers.push(answer),
            }
        }
        answers
    }
    pub fn packet(
        &mut self,
        frozen: &FrozenIntent,
        commitment_request: CommitmentRequest,
        evaluation: Evaluation,
    ) -> Result<SealedAnswer, BallotRefusal> {
        let stored = self.disk.ballot(&frozen.digest());
        let verifier = self.verifier.as_mut().unwrap();
        let effects = match verifier.handle_vote_request(frozen, commitment_request, stored.as_ref(), &mut self.rng)? {
            VoteProgress::Effects(effects) => effects,
            VoteProgress::Evaluate => {
                verifier.cast(frozen, evaluation, commitment_request, stored.as_ref(), &mut self.rng)?
            }
        };
        match self.carry_out(effects).pop() {
            Some(BallotAnswer::Sealed(answer)) => Ok(*answer),
            other => panic!("{other:?}"),
        }
    }
    pub fn open(&mut self, seal_list: &SealList) -> Result<Envelope, BallotRefusal> {
        let stored = self.disk.ballot(&seal_list.intent_digest);
        let effects = self.verifier.as_mut().unwrap().open(seal_list, stored.as_ref())?;
        match self.carry_out(effects).pop() {
            Some(BallotAnswer::Opened(vote)) => Ok(vote),
            other => panic!("{other:?}"),
        }
    }
    pub fn sign(&mut self, package: &SigningRequest) -> Result<Envelope, BallotRefusal> {
        let stored = self.disk.ballot(&package.intent_digest);
        let effects = self.verifier.as_mut().unwrap().sign(package, stored.as_ref())?;
        match self.carry_out(effects).pop() {
            Some(BallotAnswer::Share(share)) => Ok(share),
            other => panic!("{other:?}"),
        }
    }
}

/// The journal and the four verifiers.
pub struct TestQuorum {
    pub world: World,
    pub rules: BallotRules,
    pub voters: Vec<TestVerifier>,
    pub public: GroupKeyPackage,
}

pub fn ceremony_id(n: u8) -> CeremonyId {
    CeremonyId { nonce: Digest::of(&[n]), roster_epoch: RosterEpoch(1), quorum_key_epoch: KeyEpoch(1) }
}

/// A journal whose verifiers have these failure domains.
pub fn journal_with(domains: [&str; 4]) -> (World, Genesis) {
    let mut parties = journal::parties();
    for (verifier, domain) in parties.verifiers.iter_mut().zip(domains) {
        verifier.failure_domain = id(domain);
    }
    let genesis = redlatch_journal::development::genesis(parties);
    let mut world = World::before_genesis();
    world.ok(seal_genesis(&genesis));
    world.tick(START + 1_000);
    (world, genesis)
}

pub fn voters(rules: &BallotRules) -> Vec<TestVerifier> {
    let voter = |(n, v): (u8, &(&str, u8, &str))| {
        let mut voter = TestVerifier {
            seat: OwnSeat::find(rules, key(v.1)).unwrap(),
            disk: Disk::default(),
            verifier: None,
            rng: rng(n),
        };
        voter.boot(rules);
        voter
    };
    (50..).zip(VERIFIERS.iter()).map(voter).collect()
}

/// Runs a complete ceremony and returns the four confirmations.
pub fn ceremony(rules: &BallotRules, voters: &mut [TestVerifier], n: u8) -> Vec<Envelope> {
    let mut runs = Vec::new();
    let mut round1 = Vec::new();
    for voter in voters.iter_mut() {
        let boot = voter.verifier.as_ref().unwrap().boot_record(KeyEpoch(0));
        let (run, effects) =
            Ceremony::begin(rules.clone(), voter.seat.clone(), ceremony_id(n), None, boot, 1_000, &mut voter.rng)
                .unwrap();
        runs.push(run);
        for effect in effects {
            match effect {
                CeremonyEffect::Persist(rows) => voter.disk.write(&rows),
                CeremonyEffect::Broadcast(message) => round1.push(message),
                _ => panic!("the beginning must only send round 1"),
            }
        }
    }
    let mut round2 = Vec::new();
    for run in &mut runs {
        for message in &round1 {
            for effect in run.handle_round1(message).unwrap() {
                match effect {
                    CeremonyEffect::SendTo { to, message } => round2.push((to, message)),
                    _ => panic!("round 1 must only lead to round 2"),
                }
            }
        }
    }
    let mut confirmations = Vec::new();
    for (to, message) in round2 {
        let at = usize::from(to) - 1;
        for effect in runs[at].handle_round2(&message).unwrap() {
            match effect {
                CeremonyEffect::Persist(rows) => voters[at].disk.write(&rows),
                CeremonyEffect::Confirm(confirmation) => confirmations.push(confirmation),
                _ => panic!("round 2 must only lead to the end"),
            }
        }
    }
    assert!(runs.iter().all(Ceremony::is_finished));
    confirmations
}

impl TestQuorum {
    pub fn new() -> TestQuorum {
        TestQuorum::with_domains(["east", "north", "south", "west"])
    }

    pub fn with_domains(domains: [&str; 4]) -> TestQuorum {
        let (mut world, genesis) = journal_with(domains);
        let rules = BallotRules::of_genesis(&genesis).unwrap();
        let mut voters = voters(&rules);
        let confirmations = ceremony(&rules, &mut voters, 1);
        assert_eq!(confirmations.len(), 4);
        let confirmed = confirmations[0].open::<KeyConfirmation>().unwrap();
        world.ok(RawCommand::ActivateQuorumKey(confirmations));
        let rules = rules.with_key(QuorumKey::of(confirmed.record()));
        for voter in &mut voters {
            voter.boot(&rules);
        }
        let public = voters[0].stored_share().unwrap().public().clone();
        TestQuorum { world, rules, voters, public }
    }

    pub fn freeze(&mut self, new: u8) -> FrozenIntent {
        let digest = self.world.freeze_landing(MAIN, 0, new);
        self.frozen(digest)
    }

    /// Reads a frozen intent from the journal's leaves.
    pub fn frozen(&self, digest: IntentDigest) -> FrozenIntent {
        let is_it =
            |leaf: &&Vec<u8>| matches!(Event::from_canonical(leaf), Ok(Event::Frozen { digest: d, .. }) if d == digest);
        let leaf = self.world.leaves.iter().find(is_it).unwrap();
        let proof = FreezeProof::of_verified_leaf(leaf).unwrap();
        let bytes = self.world.intent(digest).to_canonical();
        FrozenIntent::check(&proof, &bytes).unwrap()
    }

    pub fn green(&mut self, digest: IntentDigest) -> Envelope {
        let record = self.world.green_record(digest);
        Envelope::sign(self.world.scope(), &key(SENTINEL), &record)
    }

    pub fn coordinator(&self, frozen: &FrozenIntent, term: u64) -> (Coordinator, Vec<CoordinatorStep>) {
        Coordinator::begin(self.rules.clone(), frozen.clone(), &self.public, term, DEADLINES).unwrap()
    }

    pub fn crash(&mut self, at: usize) {
        self.voters[at].verifier = None;
        let rules = self.rules.clone();
        self.voters[at].boot(&rules);
    }

    /// Collects the sealed votes of all members, with their commitments.
    pub fn seals(&mut self, frozen: &FrozenIntent, evaluate: impl Fn(usize) -> Evaluation) -> Vec<SealedAnswer> {
        (0..4).map(|i| self.voters[i].packet(frozen, commitment_request(1), evaluate(i)).unwrap()).collect()
    }

    /// A package that every honest member of `subset` signs: four votes are sealed and open, and
    /// the sentinel says GREEN.
    pub fn package(
        &mut self,
        frozen: &FrozenIntent,
        subset: SignerSubset,
        evaluate: impl Fn(usize) -> Evaluation,
    ) -> SigningRequest {
        let answers = self.seals(frozen, evaluate);
        let seal_list = sheet_of(frozen, &answers);
        let votes = (0..4).map(|i| self.voters[i].open(&seal_list).unwrap()).collect();
        let commitments =
            subset.members().iter().map(|m| answers[usize::from(*m) - 1].commitments.clone().unwrap()).collect();
        SigningRequest {
            intent_digest: frozen.digest(),
            subset,
            seal_list,
            votes,
            green: self.green(frozen.digest()),
            commitments,
        }
    }
}

pub fn sheet_of(frozen: &FrozenIntent, answers: &[SealedAnswer]) -> SealList {
    let mut seals: Vec<SealLine> =
        answers.iter().map(|a| SealLine { verifier_id: a.sealed.verifier_id.clone(), seal: a.sealed.seal }).collect();
    seals.sort();
    SealList { intent_digest: frozen.digest(), seals }
}

/// The outcome of a ballot.
#[derive(Debug, Default)]
pub struct Verdicts {
    pub authorization: Option<Authorization>,
    pub abstained: Option<Abstention>,
    pub blamed: Vec<VerifierId>,
}

/// Called before a step.
pub type Before<'a> = Box<dyn FnMut(&mut TestQuorum, &CoordinatorStep) + 'a>;

/// The behaviour of verifiers and sentinel during a ballot. Members are counted from 0.
pub struct Script<'a> {
    pub evaluate: &'a dyn Fn(usize) -> Evaluation,
    /// Members that never answer.
    pub down: Vec<usize>,
    /// Members that open no seal list.
    pub closed: Vec<usize>,
    /// Members that answer no package.
    pub mute: Vec<usize>,
    pub sentinel: bool,
    /// Called before each step. May crash members.
    pub before: Before<'a>,
    /// Called for each signature share. May alter it.
    pub share: Box<dyn FnMut(usize, Envelope) -> Envelope + 'a>,
}

/// All members approve and answer.
impl Default for Script<'_> {
    fn default() -> Self {
        Script {
            evaluate: &approve,
            down: vec![],
            closed: vec![],
            mute: vec![],
            sentinel: true,
            before: Box::new(|_, _| {}),
            share: Box::new(|_, share| share),
        }
    }
}

impl TestQuorum {
    /// Executes steps until none is left. When idle, the clock advances to the next deadline.
    pub fn drive(
        &mut self,
        frozen: &FrozenIntent,
        coordinator: &mut Coordinator,
        steps: Vec<CoordinatorStep>,
        script: &mut Script<'_>,
    ) -> Verdicts {
        let mut queue: VecDeque<CoordinatorStep> = steps.into();
        let mut verdicts = Verdicts::default();
        let mut now = 0;
        loop {
            while let Some(step) = queue.pop_front() {
                (script.before)(self, &step);
                let next = self.step(frozen, coordinator, step, script, now, &mut verdicts);
                queue.extend(next);
            }
            let Some(at) = coordinator.next_timeout() else {
                return verdicts;
            };
            now = now.max(at);
            queue.extend(coordinator.handle_timeout(now));
        }
    }

    fn step(
        &mut self,
        frozen: &FrozenIntent,
        coordinator: &mut Coordinator,
        step: CoordinatorStep,
        script: &mut Script<'_>,
        now: u64,
        verdicts: &mut Verdicts,
    ) -> Vec<CoordinatorStep> {
        let is_down = |to: &VerifierId| script.down.contains(&member(to));
        let request = step.request().map(|(_, request)| request);
        let superseded = |s: &CoordinatorStep| matches!(s, CoordinatorStep::Open { seal_list, .. } if coordinator.seal_list() != Some(seal_list));
        if superseded(&step) {
            return Vec::new();
        }
        let refuse = |coordinator: &mut Coordinator, to: &VerifierId, refused: &BallotRefusal| {
            coordinator.handle_refusal(to, request.unwrap(), refused.refusal(), now)
        };
        match step {
            CoordinatorStep::Ask { to, .. } | CoordinatorStep::Open { to, .. } | CoordinatorStep::Sign { to, .. }
                if is_down(&to) =>
            {
                Vec::new()
            }
            CoordinatorStep::Sign { to, .. } if script.mute.contains(&member(&to)) => Vec::new(),
            CoordinatorStep::Ask { to, term } => {
                let at = member(&to);
                let evaluation = (script.evaluate)(at);
                match self.voters[at].packet(frozen, commitment_request(term), evaluation) {
                    Ok(answer) => coordinator.handle_sealed(&to, answer, now).unwrap(),
                    Err(refused) => refuse(coordinator, &to, &refused),
                }
            }
            CoordinatorStep::Open { to, .. } if script.closed.contains(&member(&to)) => Vec::new(),
            CoordinatorStep::Open { to, seal_list } => match self.voters[member(&to)].open(&seal_list) {
                Ok(vote) => {
                    let opened = coordinator.handle_opened(&to, seal_list.digest(), &vote, now);
                    opened.unwrap()
                }
                Err(BallotRefusal::AlreadyOpened(seal_list)) => {
                    coordinator.handle_other_seal_list(&to, *seal_list, now)
                }
                Err(refused) => refuse(coordinator, &to, &refused),
            },
            CoordinatorStep::Sign { to, package } => {
                let at = member(&to);
                match self.voters[at].sign(&package) {
                    Ok(share) => {
                        let share = (script.share)(at, share);
                        coordinator.handle_share(&to, &share, now).unwrap_or_default()
                    }
                    Err(refused) => refuse(coordinator, &to, &refused),
                }
            }
            CoordinatorStep::Sentinel if script.sentinel => {
                let green = self.green(frozen.digest());
                coordinator.handle_verdict(&green, now).unwrap()
            }
            CoordinatorStep::Sentinel => Vec::new(),
            CoordinatorStep::Blame(blame) => {
                verdicts.blamed.push(blame.verifier_id);
                Vec::new()
            }
            CoordinatorStep::Authorize(authorization) => {
                verdicts.authorization = Some(*authorization);
                Vec::new()
            }
            CoordinatorStep::Abstain(why) => {
                verdicts.abstained = Some(why);
                Vec::new()
            }
        }
    }

    /// Runs one ballot with an honest coordinator.
    pub fn ballot(
        &mut self,
        frozen: &FrozenIntent,
        evaluate: &dyn Fn(usize) -> Evaluation,
        down: &[usize],
    ) -> Verdicts {
        let (mut coordinator, steps) = self.coordinator(frozen, 1);
        let mut script = Script { evaluate, down: down.to_vec(), ..Script::default() };
        self.drive(frozen, &mut coordinator, steps, &mut script)
    }

    /// Submits the authorization to the journal and returns the capability.
    pub fn accept(&mut self, authorization: Authorization) -> CapabilityId {
        match self.world.ok(RawCommand::Authorize(Box::new(authorization))) {
            Acceptance::Authorized(capability) => capability,
            other => panic!("{other:?}"),
        }
    }
}

/// Keys of other parties, for hostile messages.
pub fn strangers() -> [u8; 2] {
    [AGENT, ACTUATOR]
}
