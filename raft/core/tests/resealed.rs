//! Changes one item of a real command and signs every part again.
//!
//! ```text
//!   command ─▶ parts (the whole command · each signed record · payload · assertion)
//!                └─▶ tree of CBOR items ─▶ one item changed ─▶ signed again with the same keys
//! ```
//!
//! So the check of the changed field is tested, and not the check of the signature.

#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    reason = "shared by tests and the fuzz target: each uses another part of it"
)]

use std::collections::BTreeMap;

use redlatch_types::command::RawCommand;
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// One CBOR item of definite length.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Item {
    /// Major type 0 or 1 and its argument.
    Number(u8, u64),
    Bytes(Vec<u8>),
    Text(Vec<u8>),
    List(Vec<Item>),
    Map(Vec<(Item, Item)>),
    /// Major type 7: false, true, null.
    Simple(u64),
}

impl Item {
    /// Decodes `bytes` as one item. `None` for anything that no record contains.
    pub fn read(bytes: &[u8]) -> Option<Item> {
        let (item, rest) = Item::read_one(bytes)?;
        rest.is_empty().then_some(item)
    }

    fn read_one(bytes: &[u8]) -> Option<(Item, &[u8])> {
        let (first, rest) = bytes.split_first()?;
        let width = match first & 0x1f {
            24 => 1,
            25 => 2,
            26 => 4,
            27 => 8,
            28.. => return None,
            _ => 0,
        };
        let (argument_bytes, mut rest) = rest.split_at_checked(width)?;
        let argument = match width {
            0 => u64::from(first & 0x1f),
            _ => argument_bytes.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)),
        };
        let length = usize::try_from(argument).ok()?;
        Some(match first >> 5 {
            major @ (0 | 1) => (Item::Number(major, argument), rest),
            2 => {
                let (bytes, rest) = rest.split_at_checked(length)?;
                (Item::Bytes(bytes.to_vec()), rest)
            }
            3 => {
                let (text, rest) = rest.split_at_checked(length)?;
                (Item::Text(text.to_vec()), rest)
            }
            4 => {
                let mut items = Vec::new();
                for _ in 0..length {
                    let (item, after) = Item::read_one(rest)?;
                    items.push(item);
                    rest = after;
                }
                (Item::List(items), rest)
            }
            5 => {
                let mut pairs = Vec::new();
                for _ in 0..length {
                    let (name, after) = Item::read_one(rest)?;
                    let (value, after) = Item::read_one(after)?;
                    pairs.push((name, value));
                    rest = after;
                }
                (Item::Map(pairs), rest)
            }
            7 => (Item::Simple(argument), rest),
            _ => return None,
        })
    }

    /// The canonical bytes.
    pub fn write(&self) -> Vec<u8> {
        match self {
            Item::Number(major, argument) => cbor_head(*major, *argument),
            Item::Bytes(bytes) => [cbor_head(2, bytes.len() as u64), bytes.clone()].concat(),
            Item::Text(text) => [cbor_head(3, text.len() as u64), text.clone()].concat(),
            Item::List(items) => {
                let mut bytes = cbor_head(4, items.len() as u64);
                items.iter().for_each(|item| bytes.extend(item.write()));
                bytes
            }
            Item::Map(pairs) => {
                let mut bytes = cbor_head(5, pairs.len() as u64);
                for (name, value) in pairs {
                    bytes.extend(name.write());
                    bytes.extend(value.write());
                }
                bytes
            }
            Item::Simple(argument) => cbor_head(7, *argument),
        }
    }

    /// Every single change of this item: the path of the change as field numbers, and the changed
    /// item.
    pub fn changes(&self) -> Vec<(String, Item)> {
        let mut found: Vec<(String, Item)> = Vec::new();
        let this_item = |item| (String::new(), item);
        match self {
            Item::Number(major, n) => {
                found.extend(n.checked_add(1).map(|n| this_item(Item::Number(*major, n))));
                found.extend(n.checked_sub(1).map(|n| this_item(Item::Number(*major, n))));
            }
            Item::Bytes(bytes) => found.push(this_item(Item::Bytes(altered(bytes)))),
            Item::Text(text) => {
                let mut longer = text.clone();
                longer.push(b'x');
                found.push(this_item(Item::Text(longer)));
            }
            Item::Simple(argument) => found.push(this_item(Item::Simple(argument ^ 1))),
            Item::List(items) => {
                for (position, item) in items.iter().enumerate() {
                    found.extend(item.changes().into_iter().map(|(path, changed)| {
                        let mut items = items.clone();
                        items[position] = changed;
                        (path_below(position as u64, &path), Item::List(items))
                    }));
                    let mut fewer = items.clone();
                    fewer.remove(position);
                    found.push((path_below(position as u64, "gone"), Item::List(fewer)));
                }
            }
            Item::Map(pairs) => {
                for (position, (name, value)) in pairs.iter().enumerate() {
                    let Item::Number(_, number) = name else {
                        continue;
                    };
                    found.extend(value.changes().into_iter().map(|(path, changed)| {
                        let mut pairs = pairs.clone();
                        pairs[position].1 = changed;
                        (path_below(*number, &path), Item::Map(pairs))
                    }));
                    let mut fewer = pairs.clone();
                    fewer.remove(position);
                    found.push((path_below(*number, "gone"), Item::Map(fewer)));
                }
            }
        }
        found
    }
}

fn path_below(number: u64, path: &str) -> String {
    match path {
        "" => number.to_string(),
        _ => format!("{number}.{path}"),
    }
}

/// Flips the last bit. Empty bytes get one byte.
fn altered(bytes: &[u8]) -> Vec<u8> {
    let mut altered = bytes.to_vec();
    match altered.last_mut() {
        Some(last) => *last ^= 1,
        None => altered.push(1),
    }
    altered
}

/// The CBOR head of an item: its major type and its argument in the shortest form.
fn cbor_head(major: u8, argument: u64) -> Vec<u8> {
    let all = argument.to_be_bytes();
    let (info, width) = match argument {
        0..=23 => (argument.to_be_bytes()[7], 0),
        24..=0xff => (24, 1),
        0x100..=0xffff => (25, 2),
        0x1_0000..=0xffff_ffff => (26, 4),
        _ => (27, 8),
    };
    [&[major << 5 | info], &all[8 - width..]].concat()
}

/// A part of a command that can be changed separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The bytes of the whole command. They are not signed.
    WholeCommand,
    /// The record in the n-th envelope.
    Record(usize),
    /// The payload of the client's envelope.
    Payload,
    /// The client data of the n-th approval.
    ClientData(usize),
    /// The authenticator data of the n-th approval.
    AuthenticatorData(usize),
}

/// The envelopes of a command, each with its record type. A new kind of command does not compile
/// until it is added here.
pub fn envelopes(command: &mut RawCommand) -> Vec<(&'static str, &mut Envelope)> {
    fn all<'a>(name: &'static str, envelopes: &'a mut [Envelope]) -> Vec<(&'static str, &'a mut Envelope)> {
        envelopes.iter_mut().map(|envelope| (name, envelope)).collect()
    }
    match command {
        RawCommand::Bootstrap(e) => vec![(Genesis::TYPE, e)],
        RawCommand::Tick { readings, .. } => all(ClockReading::TYPE, readings),
        RawCommand::ActivateQuorumKey(parts) => all(KeyConfirmation::TYPE, parts),
        RawCommand::FreezeIntent { envelope: e, .. }
        | RawCommand::Withdraw { envelope: e, .. }
        | RawCommand::OpenChallenge { envelope: e, .. }
        | RawCommand::RequestCheck { envelope: e, .. }
        | RawCommand::Evidence { envelope: e, .. }
        | RawCommand::Queue { envelope: e, .. }
        | RawCommand::Mission { envelope: e, .. } => vec![(CommandHeader::TYPE, e)],
        RawCommand::ReportGate(e) => vec![(GateReport::TYPE, e)],
        RawCommand::ReportCheck(e) => vec![(GateReceipt::TYPE, e)],
        RawCommand::VerifyMission(reading) => match &mut reading.evidence {
            RunnerEvidence::Receipt(e) | RunnerEvidence::Failure(e) => {
                vec![(GateReceipt::TYPE, e)]
            }
            RunnerEvidence::Readback(e) => vec![(Readback::TYPE, e)],
        },
        RawCommand::Authorize(authorization) => {
            let authorization = &mut **authorization;
            let mut found = vec![(SentinelVerdict::TYPE, &mut authorization.green)];
            found.extend(all(VerifierVote::TYPE, &mut authorization.votes));
            found.push((QuorumDecision::TYPE, &mut authorization.decision));
            found
        }
        RawCommand::ClaimEffect(e) => vec![(EffectClaim::TYPE, e)],
        RawCommand::ReportOutcome(e) => vec![(EffectOutcome::TYPE, e)],
        RawCommand::LatchRed(segment) => all(RedRecord::TYPE, segment),
        RawCommand::PrepareSafety(e) => vec![(SafetyCapability::TYPE, e)],
        RawCommand::AcknowledgeOutbox(e) => vec![(OutboxAck::TYPE, e)],
        RawCommand::AuthorizeHuman(authorization) => {
            let mut found = vec![(SentinelVerdict::TYPE, &mut authorization.green)];
            found.extend(all(ChangeConfirmation::TYPE, &mut authorization.confirmations));
            found
        }
        RawCommand::AuthorizePolicy(authorization) => {
            let authorization = &mut **authorization;
            let mut found = vec![(SentinelVerdict::TYPE, &mut authorization.green)];
            found.extend(all(GateReceipt::TYPE, &mut authorization.receipts));
            found
        }
        RawCommand::RootAct(e) => vec![(RootAct::TYPE, e)],
        RawCommand::RaiseFeatureLevel(supports) => all(FeatureSupport::TYPE, supports),
        RawCommand::Rejoin(e) => vec![(Rejoin::TYPE, e)],
        RawCommand::ProveStopPath { pulse, confirmation: heard } => {
            vec![(TestPulse::TYPE, pulse), (PulseConfirmation::TYPE, heard)]
        }
        RawCommand::CountBoot(e) => vec![(BootClaim::TYPE, e)],
        RawCommand::Prepare { .. }
        | RawCommand::Commit(..)
        | RawCommand::Abort { .. }
        | RawCommand::StoreSafetyIntent(..)
        | RawCommand::ClaimSafety(..)
        | RawCommand::FinishSafety(..)
        | RawCommand::Checkpoint
        | RawCommand::RecordApproval(..)
        | RawCommand::RecordDecline(..)
        | RawCommand::AnswerMission(..)
        | RawCommand::AdvanceRoster(..)
        | RawCommand::Activate(..) => Vec::new(),
    }
}

/// The private keys of all parties in these worlds.
pub struct Keyring(BTreeMap<PublicKey, SigningKey>);

impl Keyring {
    pub fn new() -> Keyring {
        let keys = (0..=u8::MAX).map(|n| (key(n).public_key(), key(n)));
        Keyring(keys.collect())
    }

    /// Gives `envelope` another body and a valid signature.
    fn reseal(&self, name: &str, envelope: &mut Envelope, body: Vec<u8>) {
        let preimage = sign::preimage(name, &envelope.scope, &Digest::of(&body));
        if let Some(key) = self.0.get(&envelope.key) {
            envelope.signature = key.sign(&preimage);
        }
        envelope.body = Bytes(body);
    }

    /// `command` with its n-th record signed as another type.
    pub fn with_record_type(&self, command: &RawCommand, n: usize, name: &str) -> Vec<u8> {
        let mut command = command.clone();
        let (_, envelope) = envelopes(&mut command).swap_remove(n);
        let body = envelope.body.0.clone();
        self.reseal(name, envelope, body);
        command.to_canonical()
    }

    /// `command` with its n-th record signed for another scope or with another key.
    pub fn with_envelope_change(&self, command: &RawCommand, n: usize, change: impl Fn(&mut Envelope)) -> Vec<u8> {
        let mut command = command.clone();
        let (name, envelope) = envelopes(&mut command).swap_remove(n);
        change(envelope);
        let body = envelope.body.0.clone();
        self.reseal(name, envelope, body);
        command.to_canonical()
    }

    /// `command` with `bytes` in place of the part, and every surrounding part signed again.
    pub fn with_part(&self, command: &RawCommand, part: Part, bytes: Vec<u8>) -> Vec<u8> {
        let mut command = command.clone();
        match part {
            Part::WholeCommand => return bytes,
            Part::Record(n) => {
                let (name, envelope) = envelopes(&mut command).swap_remove(n);
                self.reseal(name, envelope, bytes);
            }
            Part::Payload => self.with_payload(&mut command, bytes),
            Part::ClientData(n) | Part::AuthenticatorData(n) => match &mut command {
                RawCommand::AuthorizeHuman(authorization) => {
                    sign_assertion_again(&mut authorization.approvals[n], part, bytes);
                }
                RawCommand::RecordApproval(approval) => sign_assertion_again(approval, part, bytes),
                RawCommand::RecordDecline(decline) => {
                    sign_assertion_again(&mut decline.assertion, part, bytes);
                }
                RawCommand::AnswerMission(answer) => {
                    sign_assertion_again(&mut answer.assertion, part, bytes);
                }
                _ => {}
            },
        }
        command.to_canonical()
    }

    fn with_payload(&self, command: &mut RawCommand, bytes: Vec<u8>) {
        let (RawCommand::FreezeIntent { envelope, payload }
        | RawCommand::Withdraw { envelope, payload }
        | RawCommand::OpenChallenge { envelope, payload }
        | RawCommand::RequestCheck { envelope, payload }
        | RawCommand::Evidence { envelope, payload }
        | RawCommand::Queue { envelope, payload }
        | RawCommand::Mission { envelope, payload }) = command
        else {
            return;
        };
        let mut record = CommandHeader::from_canonical(&envelope.body.0).unwrap();
        record.payload_digest = Digest::of(&bytes);
        self.reseal(CommandHeader::TYPE, envelope, record.to_canonical());
        *payload = Bytes(bytes);
    }
}

/// Changes the statements of an assertion and signs them with the same authenticator. The approval
/// repeats the new statements.
fn sign_assertion_again(approval: &mut HumanApproval, part: Part, bytes: Vec<u8>) {
    let holder = [OWNER, DEPUTY].into_iter().map(authenticator).find(|a| {
        let cose = a.public_key().unwrap().to_cose();
        cose == approval.public_key.0
    });
    let mut data = approval.authenticator_data.0.clone();
    let mut client = approval.client_data_json.0.clone();
    match part {
        Part::ClientData(_) => client = bytes,
        _ => data = bytes,
    }
    if let Some(flags) = data.get(32) {
        approval.user_presence_flags = *flags;
    }
    if let Some(counter) = data.get(33..37) {
        approval.counter = u32::from_be_bytes(counter.try_into().unwrap());
    }
    if let Some(holder) = holder {
        approval.signature = Bytes(holder.sign(data.clone(), client.clone()).signature);
    }
    approval.authenticator_data = Bytes(data);
    approval.client_data_json = Bytes(client);
}

/// The parts of a command, each with its name and bytes.
pub fn parts(command: &RawCommand) -> Vec<(Part, &'static str, Vec<u8>)> {
    let mut found = vec![(Part::WholeCommand, "command", command.to_canonical())];
    let mut copy = command.clone();
    for (n, (name, envelope)) in envelopes(&mut copy).into_iter().enumerate() {
        found.push((Part::Record(n), name, envelope.body.0.clone()));
    }
    match command {
        RawCommand::FreezeIntent { payload, .. } => {
            found.push((Part::Payload, "proposal", payload.0.clone()));
        }
        RawCommand::Withdraw { payload, .. } => {
            found.push((Part::Payload, "withdrawal", payload.0.clone()));
        }
        RawCommand::OpenChallenge { payload, .. } => {
            found.push((Part::Payload, "challenge-request", payload.0.clone()));
        }
        RawCommand::Mission { payload, .. } => {
            found.push((Part::Payload, "mission-command", payload.0.clone()));
        }
        RawCommand::RequestCheck { payload, .. } => found.push((Part::Payload, "check-request", payload.0.clone())),
        RawCommand::Evidence { payload, .. } => found.push((Part::Payload, "evidence-act", payload.0.clone())),
        RawCommand::Queue { payload, .. } => found.push((Part::Payload, "queue-act", payload.0.clone())),
        RawCommand::AuthorizeHuman(authorization) => {
            let approvals = authorization.approvals.iter().enumerate();
            found.extend(approvals.flat_map(|(n, approval)| assertion_parts(n, approval)));
        }
        RawCommand::RecordApproval(approval) => found.extend(assertion_parts(0, approval)),
        RawCommand::RecordDecline(decline) => {
            found.extend(assertion_parts(0, &decline.assertion));
        }
        RawCommand::AnswerMission(answer) => {
            found.extend(assertion_parts(0, &answer.assertion));
        }
        _ => {}
    }
    found
}

/// The signed parts of the n-th approval of a command.
fn assertion_parts(n: usize, approval: &HumanApproval) -> [(Part, &'static str, Vec<u8>); 2] {
    let client = approval.client_data_json.0.clone();
    let data = approval.authenticator_data.0.clone();
    [(Part::ClientData(n), "client-data", client), (Part::AuthenticatorData(n), "authenticator-data", data)]
}

/// An accepted command with the state before it.
pub struct RecordedCommand {
    pub state: redlatch_journal::State,
    pub command: RawCommand,
}

/// Every accepted command of both histories with the state before it.
pub fn recorded_commands() -> Vec<RecordedCommand> {
    commands_of([full_history(LATEST_LEVEL), governed_history(LATEST_LEVEL)])
}

/// Every accepted command of these worlds with the state before it.
pub fn commands_of(worlds: impl IntoIterator<Item = World>) -> Vec<RecordedCommand> {
    let mut found = Vec::new();
    for world in worlds {
        let mut state = redlatch_journal::State::new();
        for (entry, index) in world.entries.iter().zip(1..) {
            let position = redlatch_journal::EntryId { term: 1, leader: 1, index };
            let mut before = state.clone();
            // Each command runs in an entry of its own.
            before.authority.stepped.clear();
            let outcomes = state.apply(position, entry).outcomes;
            if outcomes[0].reply.is_ok() {
                found.push(RecordedCommand { state: before, command: RawCommand::from_canonical(&entry[0]).unwrap() });
            }
        }
    }
    found
}
