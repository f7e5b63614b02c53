//! The journal refuses every empty command, unsigned or signed with the correct key. In an empty
//! record all numbers are zero, all lists are empty, and all optional fields are missing.

#![allow(clippy::unwrap_used, reason = "a test that unwraps fails with its reason in sight")]

#[path = "../../../proto/types/tests/records/draw/mod.rs"]
mod draw;
use super::world::*;
use draw::{Draw, Gen, Ways};
use redlatch_types::command::{Authorization, RawCommand};
use redlatch_types::records::*;
use redlatch_types::*;

/// Commands that have no fields.
const EMPTY_BY_NATURE: [&str; 1] = ["Checkpoint"];

/// Three states: before the genesis, just started, and in use. The last one has a frozen, a
/// prepared and a committed intent, and a pending stop with an attempt.
fn worlds() -> Vec<World> {
    let mut busy = World::new();
    busy.freeze_landing("refs/heads/frozen", NO_COMMIT, 7);
    let prepared = busy.freeze_landing("refs/heads/prepared", NO_COMMIT, 8);
    busy.prepare(prepared);
    let committed = busy.freeze_landing("refs/heads/committed", NO_COMMIT, 9);
    busy.commit(committed);
    let red = Outbox::new().red(&busy, &RedScope::Mission(id("elsewhere")));
    let latch = busy.latch(red);
    busy.store_attempt(latch);
    vec![World::before_genesis(), World::new(), busy]
}

#[test]
fn the_empty_instance_of_every_command_is_refused() {
    for mut world in worlds() {
        let started = world.state.authority.governance.is_some();
        for (name, build) in RawCommand::ways() {
            let outcome = world.apply(build(&mut Gen::empty()));
            let accepted = started && EMPTY_BY_NATURE.contains(&name);
            assert_eq!(outcome.reply.is_ok(), accepted, "{name}: {outcome:?}");
        }
    }
}

/// An empty record with a valid signature.
fn sealed_empty<T: Record + Draw>(world: &World, signer: u8) -> Envelope {
    Envelope::sign(world.scope(), &key(signer), &T::draw(&mut Gen::empty()))
}

/// The same command with all signed parts empty, each signed by its party. A new kind of command
/// does not compile until it is added here.
fn with_signed_empty_records(world: &World, command: RawCommand) -> RawCommand {
    match command {
        RawCommand::Bootstrap(_) => {
            let genesis = Genesis::draw(&mut Gen::empty());
            RawCommand::Bootstrap(Envelope::sign(genesis.scope(), &key(ROOT), &genesis))
        }
        RawCommand::Tick { tick: number, .. } => {
            let readings = (1..=3).map(|n| sealed_empty::<ClockReading>(world, node_key(n)));
            RawCommand::Tick { tick: number, readings: readings.collect() }
        }
        RawCommand::ActivateQuorumKey(_) => {
            let confirmations = VERIFIERS.map(|(_, n, _)| sealed_empty::<KeyConfirmation>(world, n));
            RawCommand::ActivateQuorumKey(confirmations.to_vec())
        }
        RawCommand::FreezeIntent { payload, .. } => {
            RawCommand::FreezeIntent { envelope: sealed_empty::<CommandHeader>(world, AGENT), payload }
        }
        RawCommand::Authorize(_) => RawCommand::Authorize(Box::new(Authorization {
            intent_digest: IntentDigest(Digest::ZERO),
            green: sealed_empty::<SentinelVerdict>(world, SENTINEL),
            votes: VERIFIERS.map(|(_, n, _)| sealed_empty::<VerifierVote>(world, n)).to_vec(),
            sheet: SealList::draw(&mut Gen::empty()),
            decision: sealed_empty::<QuorumDecision>(world, GROUP),
        })),
        RawCommand::Withdraw { payload, .. } => {
            RawCommand::Withdraw { envelope: sealed_empty::<CommandHeader>(world, AGENT), payload }
        }
        RawCommand::ClaimEffect(_) => RawCommand::ClaimEffect(sealed_empty::<EffectClaim>(world, GATE)),
        RawCommand::ReportOutcome(_) => RawCommand::ReportOutcome(sealed_empty::<EffectOutcome>(world, GATE)),
        RawCommand::PrepareSafety(_) => RawCommand::PrepareSafety(sealed_empty::<SafetyCapability>(world, ACTUATOR)),
        RawCommand::AcknowledgeOutbox(_) => RawCommand::AcknowledgeOutbox(sealed_empty::<OutboxAck>(world, SENTINEL)),
        // An empty RED with a valid signature is latched. A test below covers it.
        RawCommand::LatchRed(_) => RawCommand::LatchRed(Vec::new()),
        RawCommand::OpenChallenge { payload, .. } => {
            RawCommand::OpenChallenge { envelope: sealed_empty::<CommandHeader>(world, AGENT), payload }
        }
        RawCommand::AuthorizeHuman(mut authorization) => {
            authorization.green = sealed_empty::<SentinelVerdict>(world, SENTINEL);
            RawCommand::AuthorizeHuman(authorization)
        }
        RawCommand::AuthorizePolicy(mut authorization) => {
            authorization.green = sealed_empty::<SentinelVerdict>(world, SENTINEL);
            RawCommand::AuthorizePolicy(authorization)
        }
        RawCommand::RootAct(_) => RawCommand::RootAct(sealed_empty::<RootAct>(world, ROOT)),
        RawCommand::RaiseFeatureLevel(_) => {
            let supports = (1..=3).map(|n| sealed_empty::<FeatureSupport>(world, node_key(n)));
            RawCommand::RaiseFeatureLevel(supports.collect())
        }
        RawCommand::Rejoin(_) => RawCommand::Rejoin(sealed_empty::<Rejoin>(world, node_key(1))),
        RawCommand::ProveStopPath { .. } => RawCommand::ProveStopPath {
            pulse: sealed_empty::<TestPulse>(world, SENTINEL),
            confirmation: sealed_empty::<PulseConfirmation>(world, ACTUATOR),
        },
        RawCommand::CountBoot(_) => RawCommand::CountBoot(sealed_empty::<BootClaim>(world, VERIFIERS[0].1)),
        RawCommand::Mission { payload, .. } => {
            RawCommand::Mission { envelope: sealed_empty::<CommandHeader>(world, AGENT), payload }
        }
        RawCommand::RequestCheck { payload, .. } => {
            RawCommand::RequestCheck { envelope: sealed_empty::<CommandHeader>(world, AGENT), payload }
        }
        RawCommand::Evidence { payload, .. } => {
            RawCommand::Evidence { envelope: sealed_empty::<CommandHeader>(world, AGENT), payload }
        }
        RawCommand::Queue { payload, .. } => {
            RawCommand::Queue { envelope: sealed_empty::<CommandHeader>(world, AGENT), payload }
        }
        RawCommand::ReportCheck(_) => RawCommand::ReportCheck(sealed_empty::<GateReceipt>(world, GATE)),
        RawCommand::ReportGate(_) => RawCommand::ReportGate(sealed_empty::<GateReport>(world, GATE)),
        RawCommand::VerifyMission(mut reading) => {
            let receipt = sealed_empty::<GateReceipt>(world, GATE);
            reading.evidence = RunnerEvidence::Receipt(receipt);
            RawCommand::VerifyMission(reading)
        }
        unsigned @ (RawCommand::RecordApproval(..)
        | RawCommand::AnswerMission(..)
        | RawCommand::AdvanceRoster(..)
        | RawCommand::RecordDecline(..)
        | RawCommand::Activate(..)
        | RawCommand::Prepare { .. }
        | RawCommand::Commit(..)
        | RawCommand::Abort { .. }
        | RawCommand::StoreSafetyIntent(..)
        | RawCommand::ClaimSafety(..)
        | RawCommand::FinishSafety(..)
        | RawCommand::Checkpoint) => unsigned,
    }
}

/// The canonical bytes of an empty record of this type.
pub(super) fn empty_of(name: &str) -> Vec<u8> {
    fn empty_record<T: Record + Draw>() -> (&'static str, Vec<u8>) {
        (T::TYPE, T::draw(&mut Gen::empty()).to_canonical())
    }
    let records = [
        empty_record::<Genesis>(),
        empty_record::<ClockReading>(),
        empty_record::<KeyConfirmation>(),
        empty_record::<CommandHeader>(),
        empty_record::<SentinelVerdict>(),
        empty_record::<VerifierVote>(),
        empty_record::<QuorumDecision>(),
        empty_record::<EffectClaim>(),
        empty_record::<EffectOutcome>(),
        empty_record::<RedRecord>(),
        empty_record::<SafetyCapability>(),
        empty_record::<OutboxAck>(),
        empty_record::<GateReceipt>(),
        empty_record::<GateReport>(),
        empty_record::<RootAct>(),
        empty_record::<FeatureSupport>(),
        empty_record::<Rejoin>(),
        empty_record::<TestPulse>(),
        empty_record::<PulseConfirmation>(),
        empty_record::<BootClaim>(),
        empty_record::<Readback>(),
        empty_record::<ChangeConfirmation>(),
    ];
    let found = records.into_iter().find(|(record, _)| *record == name);
    found.expect("the list above must have every record of a command").1
}

#[test]
fn an_empty_record_under_a_good_signature_is_refused() {
    for mut world in worlds().into_iter().skip(1) {
        for (name, build) in RawCommand::ways() {
            if EMPTY_BY_NATURE.contains(&name) {
                continue;
            }
            let command = with_signed_empty_records(&world, build(&mut Gen::empty()));
            let outcome = world.apply(command);
            assert!(outcome.reply.is_err(), "{name}: {outcome:?}");
        }
    }
}

/// The envelope is valid. Only its payload is empty.
#[test]
fn an_empty_payload_under_a_good_envelope_is_refused() {
    let mut world = World::new();
    let proposal = ActionProposal::draw(&mut Gen::empty()).to_canonical();
    let withdrawal = Withdrawal::draw(&mut Gen::empty()).to_canonical();
    let freeze_intent = |envelope, payload| RawCommand::FreezeIntent { envelope, payload };
    let withdraw = |envelope, payload| RawCommand::Withdraw { envelope, payload };
    type Wrap = fn(Envelope, Bytes) -> RawCommand;
    let cases: [(&[u8], Wrap); 4] =
        [(&proposal, freeze_intent), (&withdrawal, withdraw), (&[], freeze_intent), (&[], withdraw)];
    for (payload, wrap) in cases {
        let record = world.envelope_record("agent", payload);
        let envelope = Envelope::sign(world.scope(), &key(AGENT), &record);
        let outcome = world.apply(wrap(envelope, Bytes(payload.to_vec())));
        assert!(outcome.reply.is_err(), "{outcome:?}");
    }
}

/// An empty record never permits anything. A RED without content stops everything.
#[test]
fn an_empty_red_under_a_good_signature_stops_everything() {
    let mut world = World::new();
    let empty = sealed_empty::<RedRecord>(&world, SENTINEL);
    let latch = world.latch(RawCommand::LatchRed(vec![empty]));
    let receipt = &world.state.authority.latches[&latch].receipt;
    assert_eq!(receipt.mandate.scopes, [RedScope::Everything]);
}
