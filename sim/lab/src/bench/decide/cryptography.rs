//! Measures the cryptography of a decision: a whole ballot on one thread, without disk and network.
//!
//! ```text
//!   a frozen intent of the journal ─┐
//!   the rules in force, with new    ├─▶ four verifiers, one coordinator, all in memory ─▶ signature of the quorum
//!   keys for verifiers and sentinel ┘
//! ```
//!
//! `parts.rs` uses this time as one part of a decision. The ballot runs the same state machines as the real verifiers
//! and nodes. The verifiers first create their quorum key in a key ceremony, which is not timed. The new keys exist
//! only in this process, so no organism accepts a signature that is made here.

use std::collections::VecDeque;
use std::fmt::Display;
use std::time::Duration;

use rand_chacha::ChaCha20Rng;
use redlatch_ballot::coordinator::Deadlines;
use redlatch_ballot::messages::{CeremonyId, GroupKeyPackage};
use redlatch_ballot::records::BootRecord;
use redlatch_ballot::verifier::{CommitmentRequest, Evaluation, StartupState};
use redlatch_ballot::{
    BallotAnswer, BallotRules, Ceremony, CeremonyEffect, Coordinator, CoordinatorStep, FreezeProof, FrozenIntent,
    InactiveShare, OwnSeat, QuorumKey, Row, Verifier, VerifierEffect, VoteProgress,
};
use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::Failure;
use redlatch_client::client::random;
use redlatch_types::event::Event;
use redlatch_types::in_force::GovernanceInForce;
use redlatch_types::limits::MINUTE_MS;
use redlatch_types::records::{KeyConfirmation, SentinelVerdict, VerdictKind, VoteVerdict};
use redlatch_types::{Canonical, Digest, Envelope, KeyEpoch, SigningKey, VerifierId};

/// The time that these ballots give the coordinator. It never advances, so no deadline passes.
const NOW_MS: u64 = 0;
const DEADLINES: Deadlines = Deadlines { seal_by: 1_000, decide_by: 10_000, share_ms: 500, last_answer_wait_ms: 100 };

/// What is needed to start one verifier: its seat in the roster, its boot record, and its share of the quorum key.
struct VerifierSetup {
    own: OwnSeat,
    boot: BootRecord,
    share: InactiveShare,
}

/// An intent, and four verifiers that can decide it again and again.
pub(super) struct InMemoryBallot {
    rules: BallotRules,
    key: QuorumKey,
    seats: Vec<VerifierSetup>,
    public: GroupKeyPackage,
    frozen: FrozenIntent,
    green: Envelope,
    rng: ChaCha20Rng,
}

impl InMemoryBallot {
    /// Replaces the keys of the verifiers and the sentinel in `in_force` by new keys, and creates a quorum key for
    /// these verifiers. `leaf` is the journal's leaf that froze an intent under these rules.
    ///
    /// # Errors
    /// [`Failure`] if the leaf is not a freeze, or if the rules do not have four verifiers.
    pub(super) fn new(mut in_force: GovernanceInForce, leaf: &[u8]) -> Result<InMemoryBallot, Failure> {
        let new_key = || SigningKey::from_seed(random().0);
        let sentinel = new_key();
        in_force.roster.sentinel.key = sentinel.public_key();
        let mut keys = Vec::new();
        for verifier in &mut in_force.roster.verifiers {
            let key = new_key();
            verifier.vote_key = key.public_key();
            keys.push(key);
        }
        in_force.quorum_key = None;
        in_force.last_key_epoch = KeyEpoch(0);
        let rules = BallotRules::in_force(&in_force).map_err(unexpected)?;
        let seats = keys.into_iter().map(|key| OwnSeat::find(&rules, key));
        let seats: Option<Vec<OwnSeat>> = seats.collect();
        let seats = seats.ok_or_else(|| unexpected("a verifier has no seat"))?;
        let mut rng = world::rng();
        let CeremonyResult { seats, key } = create_quorum_key(&rules, seats, &mut rng)?;
        let public = seats.first().map(|seat| seat.share.public().clone());
        let frozen = frozen_intent(leaf)?;
        Ok(InMemoryBallot {
            green: green(&rules, &sentinel, &frozen),
            rules: rules.with_key(key.clone()),
            public: public.ok_or_else(|| unexpected("there are no verifiers"))?,
            key,
            seats,
            frozen,
            rng,
        })
    }

    /// Decides the intent once. Returns the time from the first request to the signature of the quorum.
    ///
    /// # Errors
    /// [`Failure`] if the ballot does not decide.
    pub(super) fn decide(&mut self) -> Result<Duration, Failure> {
        // Restarted verifiers have forgotten the previous ballot, so each of them votes again.
        let mut verifiers = self.start_verifiers()?;
        let begun = Monotonic::now();
        let rules = self.rules.clone();
        let frozen = self.frozen.clone();
        let first_term = 1;
        let (mut coordinator, steps) =
            Coordinator::begin(rules, frozen, &self.public, first_term, DEADLINES).map_err(unexpected)?;
        let mut steps = VecDeque::from(steps);
        while let Some(step) = steps.pop_front() {
            if matches!(step, CoordinatorStep::Authorize(_)) {
                return Ok(begun.elapsed());
            }
            // Clear the cache of verified signatures. Real parties are separate processes, so each must verify a
            // signature itself.
            redlatch_types::sign::forget_valid_signatures();
            steps.extend(self.execute(step, &mut verifiers, &mut coordinator)?);
        }
        Err(unexpected("the ballot ended without a decision"))
    }

    fn start_verifiers(&self) -> Result<Vec<(VerifierId, Verifier)>, Failure> {
        let start = |seat: &VerifierSetup| -> Result<(VerifierId, Verifier), Failure> {
            let share = seat.share.activate(&self.key).map_err(unexpected)?;
            let stored = StartupState {
                boot: Some(seat.boot.clone()),
                share_epoch: seat.share.epoch(),
                ..StartupState::default()
            };
            let rules = self.rules.clone();
            let own = seat.own.clone();
            let (verifier, _) = Verifier::start(rules, own, Some(share), &stored).map_err(unexpected)?;
            Ok((seat.own.verifier_id.clone(), verifier))
        };
        self.seats.iter().map(start).collect()
    }

    /// Executes one step of the coordinator. Returns the steps that the coordinator asks for next.
    fn execute(
        &mut self,
        step: CoordinatorStep,
        verifiers: &mut [(VerifierId, Verifier)],
        coordinator: &mut Coordinator,
    ) -> Result<Vec<CoordinatorStep>, Failure> {
        match step {
            CoordinatorStep::Ask { to, term } => {
                let answer = match self.vote(find(verifiers, &to)?, term)? {
                    Some(BallotAnswer::Sealed(answer)) => *answer,
                    _ => return Err(unexpected("a verifier did not seal its vote")),
                };
                coordinator.handle_sealed(&to, answer, NOW_MS).map_err(unexpected)
            }
            CoordinatorStep::Sentinel => coordinator.handle_verdict(&self.green, NOW_MS).map_err(unexpected),
            CoordinatorStep::Open { to, seal_list } => {
                let effects = find(verifiers, &to)?.open(&seal_list, None).map_err(unexpected)?;
                let Some(BallotAnswer::Opened(vote)) = answer(effects) else {
                    return Err(unexpected("a verifier did not open its vote"));
                };
                let opened = coordinator.handle_opened(&to, seal_list.digest(), &vote, NOW_MS);
                opened.map_err(unexpected)
            }
            CoordinatorStep::Sign { to, package } => {
                let effects = find(verifiers, &to)?.sign(&package, None).map_err(unexpected)?;
                let Some(BallotAnswer::Share(share)) = answer(effects) else {
                    return Err(unexpected("a verifier did not sign"));
                };
                coordinator.handle_share(&to, &share, NOW_MS).map_err(unexpected)
            }
            CoordinatorStep::Authorize(_) | CoordinatorStep::Blame(_) | CoordinatorStep::Abstain(_) => {
                Err(unexpected("the ballot ended without a decision"))
            }
        }
    }

    /// Lets a verifier approve the intent.
    fn vote(&mut self, verifier: &mut Verifier, term: u64) -> Result<Option<BallotAnswer>, Failure> {
        let request = CommitmentRequest { term, fresh: random() };
        let frozen = &self.frozen;
        let rng = &mut self.rng;
        let next = verifier.handle_vote_request(frozen, request, None, rng);
        let effects = match next.map_err(unexpected)? {
            VoteProgress::Effects(effects) => effects,
            VoteProgress::Evaluate => {
                let approval =
                    Evaluation { verdict: VoteVerdict::Approve, findings_digest: Digest::of(b"no findings") };
                let cast = verifier.cast(frozen, approval, request, None, rng);
                cast.map_err(unexpected)?
            }
        };
        Ok(answer(effects))
    }
}

fn find<'a>(verifiers: &'a mut [(VerifierId, Verifier)], name: &VerifierId) -> Result<&'a mut Verifier, Failure> {
    let found = verifiers.iter_mut().find(|(id, _)| id == name);
    let found = found.map(|(_, verifier)| verifier);
    found.ok_or_else(|| unexpected("the coordinator asks an unknown verifier"))
}

/// The answer among a verifier's effects. The rows to store are dropped, because these verifiers have no disk.
fn answer(effects: Vec<VerifierEffect>) -> Option<BallotAnswer> {
    effects.into_iter().find_map(|effect| match effect {
        VerifierEffect::Send(answer) => Some(answer),
        VerifierEffect::Persist(_) => None,
    })
}

/// Reads the intent from the leaf that froze it.
fn frozen_intent(leaf: &[u8]) -> Result<FrozenIntent, Failure> {
    let proof = FreezeProof::of_verified_leaf(leaf).map_err(unexpected)?;
    match Event::from_canonical(leaf) {
        Ok(Event::Frozen { intent, .. }) => FrozenIntent::check(&proof, &intent.to_canonical()).map_err(unexpected),
        _ => Err(unexpected("the leaf is not a freeze")),
    }
}

/// The sentinel's permission for the intent.
fn green(rules: &BallotRules, key: &SigningKey, frozen: &FrozenIntent) -> Envelope {
    let intent = frozen.intent();
    let digest = frozen.digest();
    let verdict = SentinelVerdict {
        verdict_id: random(),
        sentinel_identity_key_binary_policy_digest: rules.roster().sentinel.pin_digest(),
        metric_evidence_rollback_digest: intent.metric_evidence_rollout_rollback_digest,
        verdict: VerdictKind::Green,
        intent_digest: digest,
        intent_core_ref: digest,
        intent_canonicalization_version: intent.intent_canonicalization_version,
        constitution_epoch: intent.constitution_epoch,
        autonomy_epoch: intent.autonomy_epoch,
        risk_scope_digest: intent.risk_scope_digest,
        candidate_digest: intent.candidate_digest,
        nonce: random(),
        issued_at: frozen.state_time(),
        expires_at: frozen.state_time() + MINUTE_MS,
        reason: None,
    };
    Envelope::sign(rules.scope(), key, &verdict)
}

struct CeremonyParticipant {
    own: OwnSeat,
    ceremony: Ceremony,
    boot: Option<BootRecord>,
    share: Option<InactiveShare>,
}

impl CeremonyParticipant {
    /// Keeps the rows that a verifier needs for its next start.
    fn keep(&mut self, rules: &BallotRules, rows: Vec<Row>) -> Result<(), Failure> {
        for row in rows {
            match row {
                Row::Boot(boot) => self.boot = Some(boot),
                Row::Share(row) => {
                    let organism = rules.scope().organism_id;
                    let seat = self.own.identifier;
                    let share = InactiveShare::from_bytes(&row.bytes, organism, seat);
                    self.share = Some(share.map_err(unexpected)?);
                }
                Row::Ballot(_) | Row::Ceremony(_) => {}
            }
        }
        Ok(())
    }
}

struct CeremonyResult {
    seats: Vec<VerifierSetup>,
    key: QuorumKey,
}

/// Lets the four verifiers create a key together.
fn create_quorum_key(
    rules: &BallotRules,
    seats: Vec<OwnSeat>,
    rng: &mut ChaCha20Rng,
) -> Result<CeremonyResult, Failure> {
    let id = CeremonyId {
        nonce: random(),
        roster_epoch: rules.roster().roster_epoch,
        quorum_key_epoch: rules.next_key_epoch(),
    };
    let mut participants = Vec::new();
    let mut round1 = Vec::new();
    for own in seats {
        let (verifier, _) =
            Verifier::start(rules.clone(), own.clone(), None, &StartupState::default()).map_err(unexpected)?;
        let boot = verifier.boot_record(KeyEpoch(0));
        let rules = rules.clone();
        let seat = own.clone();
        let deadline_ms = 1_000;
        let (ceremony, effects) = Ceremony::begin(rules, seat, id, None, boot, deadline_ms, rng).map_err(unexpected)?;
        round1.extend(effects.into_iter().filter_map(|effect| match effect {
            CeremonyEffect::Broadcast(message) => Some(message),
            _ => None,
        }));
        participants.push(CeremonyParticipant { own, ceremony, boot: None, share: None });
    }
    let confirmation = exchange(rules, &mut participants, &round1)?;
    let confirmed = confirmation.open::<KeyConfirmation>().map_err(unexpected)?;
    let seats = participants.into_iter().map(|participant| {
        Some(VerifierSetup { own: participant.own, boot: participant.boot?, share: participant.share? })
    });
    let seats: Option<Vec<VerifierSetup>> = seats.collect();
    let seats = seats.ok_or_else(|| unexpected("a verifier has no share of the key"))?;
    Ok(CeremonyResult { seats, key: QuorumKey::of(confirmed.record()) })
}

/// Delivers the messages of both rounds of the key ceremony. Returns the last confirmation of the new key.
fn exchange(
    rules: &BallotRules,
    participants: &mut [CeremonyParticipant],
    round1: &[Envelope],
) -> Result<Envelope, Failure> {
    let mut round2 = Vec::new();
    for participant in participants.iter_mut() {
        for message in round1 {
            let effects = participant.ceremony.handle_round1(message);
            for effect in effects.map_err(unexpected)? {
                if let CeremonyEffect::SendTo { to, message } = effect {
                    round2.push((to, message));
                }
            }
        }
    }
    let mut confirmation = None;
    for (to, message) in round2 {
        let mut all = participants.iter_mut();
        let participant = all.find(|it| it.own.identifier == to);
        let participant = participant.ok_or_else(|| unexpected("a message has no recipient"))?;
        let effects = participant.ceremony.handle_round2(&message);
        for effect in effects.map_err(unexpected)? {
            match effect {
                CeremonyEffect::Persist(rows) => participant.keep(rules, rows)?,
                CeremonyEffect::Confirm(confirmed) => confirmation = Some(confirmed),
                CeremonyEffect::Broadcast(_) | CeremonyEffect::SendTo { .. } => {}
            }
        }
    }
    confirmation.ok_or_else(|| unexpected("the verifiers created no key"))
}

/// Builds the failure for an unexpected error. All parties of this ballot are honest, so no step should fail.
fn unexpected(what: impl Display) -> Failure {
    let text = format!("cannot measure the cryptography of a decision: {what}");
    Failure::new(ExitCode::Error, text)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use redlatch_base::keys::load_key;
    use redlatch_journal::{EntryId, State};
    use redlatch_types::command::RawCommand;
    use redlatch_types::records::{
        ActionPayload, ActionProposal, ActorKind, CommandHeader, Genesis, GitRef, LandPayload, RollbackPlan, Text,
    };
    use redlatch_types::{Bytes, EventId, SubjectId};

    use super::*;
    use redlatch_admin::found::init;

    fn proposal(genesis: &Genesis, now: u64) -> ActionProposal {
        let resource =
            GitRef { repository: "demo".parse().expect("a name"), reference: Text::lossy("refs/heads/main") };
        let audience = resource.repository.clone();
        let payload = ActionPayload::Land(LandPayload { resource, old: Bytes::default(), new: Bytes(vec![1; 20]) });
        ActionProposal {
            applicable_grant_id: genesis.grants.first().map(|grant| grant.id()),
            executor_subject_id: Some("gate".parse().expect("a name")),
            ..ActionProposal::new(audience, payload, RollbackPlan::MoveRefBack, now + MINUTE_MS, MINUTE_MS)
        }
    }

    /// Creates an organism, and freezes a landing in a journal in memory. Returns the leaf.
    fn freeze(folder: &Path) -> (Genesis, Vec<u8>) {
        let genesis = init::make(folder, &init::InitOptions::default()).expect("made");
        let mut state = State::new();
        let root = load_key(&folder.join("authority/root.key")).expect("a key");
        let bootstrap = RawCommand::Bootstrap(Envelope::sign(genesis.scope(), &root, &genesis));
        state.apply(EntryId::default(), &[bootstrap.to_canonical()]);
        let now = state.authority.clock.state_time;
        let payload = proposal(&genesis, now).to_canonical();
        let agent: SubjectId = "agent".parse().expect("a name");
        let (event, expires_at) = (EventId(random()), now + MINUTE_MS);
        let record = CommandHeader::new(event, agent, ActorKind::Agent, &payload, now, expires_at);
        let key = load_key(&folder.join("clients/agent/signing.key")).expect("a key");
        let envelope = Envelope::sign(genesis.scope(), &key, &record);
        let freeze = RawCommand::FreezeIntent { envelope, payload: Bytes(payload) };
        let entry = EntryId { index: 1, ..EntryId::default() };
        let applied = state.apply(entry, &[freeze.to_canonical()]);
        let outcome = applied.outcomes.first().expect("an outcome");
        assert!(outcome.reply.is_ok(), "{:?}", outcome.reply);
        let leaf = applied.leaves.into_iter().next().expect("a leaf");
        (genesis, leaf)
    }

    #[test]
    fn decides_the_same_intent_repeatedly() {
        let folder = tempfile::tempdir().expect("a folder");
        let (genesis, leaf) = freeze(&folder.path().join("organism"));
        let known = GovernanceInForce::of_genesis(&genesis);
        let mut ballot = InMemoryBallot::new(known, &leaf).expect("a ballot");
        for _ in 0..2 {
            ballot.decide().expect("a decision");
        }
    }

    #[test]
    fn refuses_a_leaf_that_is_no_freeze() {
        let folder = tempfile::tempdir().expect("a folder");
        let genesis = init::make(&folder.path().join("organism"), &init::InitOptions::default()).expect("made");
        let known = GovernanceInForce::of_genesis(&genesis);
        assert!(InMemoryBallot::new(known, b"no leaf").is_err());
    }
}
