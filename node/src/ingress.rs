//! Checks which role may send which kind of command, and in which queue the command waits.
//!
//! The certificate only opens the connection. The authority is the signature inside the command,
//! and the journal judges it. Commands that the node creates itself, such as ticks, PREPARE
//! and COMMIT, are never accepted from outside.

use redlatch_base::Role;
use redlatch_raft::proposal_queues::CommandClass;
use redlatch_types::command::CommandKind;

/// Returns the queue in which a command waits. REDs go first, then the commands of a stop, then client commands.
///
/// A test pulse (`ProveStopPath`) waits with the client commands. The journal compares the pulse with state time, so
/// the pulse needs the tick that precedes each batch of client commands.
pub const fn queue_class(kind: CommandKind) -> CommandClass {
    match kind {
        CommandKind::LatchRed => CommandClass::Red,
        CommandKind::StoreSafetyIntent
        | CommandKind::PrepareSafety
        | CommandKind::ClaimSafety
        | CommandKind::FinishSafety
        | CommandKind::AcknowledgeOutbox => CommandClass::Safety,
        _ => CommandClass::Client,
    }
}

/// The commands that a role may send. All others are denied.
pub const fn allowed_commands(role: Role) -> &'static [CommandKind] {
    match role {
        Role::Client => &[
            CommandKind::FreezeIntent,
            CommandKind::Withdraw,
            CommandKind::OpenChallenge,
            CommandKind::Mission,
            CommandKind::AnswerMission,
            CommandKind::RequestCheck,
            CommandKind::Evidence,
            CommandKind::Queue,
        ],
        Role::Operator => &[
            CommandKind::FreezeIntent,
            CommandKind::Withdraw,
            CommandKind::OpenChallenge,
            CommandKind::Checkpoint,
            CommandKind::RaiseFeatureLevel,
            CommandKind::RootAct,
            CommandKind::Mission,
            CommandKind::AnswerMission,
            CommandKind::RequestCheck,
            CommandKind::Evidence,
            CommandKind::Queue,
        ],
        Role::Gate => {
            &[CommandKind::ClaimEffect, CommandKind::ReportOutcome, CommandKind::ReportGate, CommandKind::Queue]
        }
        Role::Verifier => &[CommandKind::ActivateQuorumKey, CommandKind::CountBoot],
        Role::Sentinel => &[CommandKind::LatchRed, CommandKind::AcknowledgeOutbox],
        Role::Actuator => &[
            CommandKind::StoreSafetyIntent,
            CommandKind::PrepareSafety,
            CommandKind::ClaimSafety,
            CommandKind::FinishSafety,
            CommandKind::ProveStopPath,
        ],
        Role::Runner => &[CommandKind::VerifyMission, CommandKind::ReportCheck, CommandKind::Evidence],
        Role::Node | Role::Brain => &[],
    }
}

/// Whether `role` may send a command of this kind.
pub fn may_send(role: Role, kind: CommandKind) -> bool {
    allowed_commands(role).contains(&kind)
}

/// Roles that may connect to the client listener. Nodes have a separate listener.
pub const CLIENT_LISTENER_ROLES: [Role; 8] = [
    Role::Verifier,
    Role::Sentinel,
    Role::Actuator,
    Role::Client,
    Role::Gate,
    Role::Operator,
    Role::Runner,
    Role::Brain,
];

#[cfg(test)]
mod tests {
    use redlatch_types::command::RawCommand;
    use redlatch_types::records::AbortReason;
    use redlatch_types::{
        Bytes, Canonical, CapabilityId, Digest, Envelope, IntentDigest, OrganismId, PublicKey, Signature,
        SignatureScope, TickNumber, TransactionId,
    };

    use super::*;

    /// One row per kind, one column per role in the order of `Role::ALL`:
    /// node, verifier, sentinel, actuator, client, gate, operator, runner, brain.
    const EXPECTED: [(CommandKind, &str); 38] = [
        (CommandKind::Bootstrap, "........."),
        (CommandKind::Tick, "........."),
        (CommandKind::ActivateQuorumKey, ".x......."),
        (CommandKind::FreezeIntent, "....x.x.."),
        (CommandKind::Authorize, "........."),
        (CommandKind::Prepare, "........."),
        (CommandKind::Commit, "........."),
        (CommandKind::Abort, "........."),
        (CommandKind::Withdraw, "....x.x.."),
        (CommandKind::ClaimEffect, ".....x..."),
        (CommandKind::ReportOutcome, ".....x..."),
        (CommandKind::LatchRed, "..x......"),
        (CommandKind::StoreSafetyIntent, "...x....."),
        (CommandKind::PrepareSafety, "...x....."),
        (CommandKind::ClaimSafety, "...x....."),
        (CommandKind::FinishSafety, "...x....."),
        (CommandKind::AcknowledgeOutbox, "..x......"),
        (CommandKind::Checkpoint, "......x.."),
        (CommandKind::OpenChallenge, "....x.x.."),
        (CommandKind::AuthorizeHuman, "........."),
        (CommandKind::AuthorizePolicy, "........."),
        (CommandKind::Activate, "........."),
        (CommandKind::RootAct, "......x.."),
        (CommandKind::RaiseFeatureLevel, "......x.."),
        (CommandKind::Rejoin, "........."),
        (CommandKind::ProveStopPath, "...x....."),
        (CommandKind::CountBoot, ".x......."),
        (CommandKind::RecordApproval, "........."),
        (CommandKind::RecordDecline, "........."),
        (CommandKind::Mission, "....x.x.."),
        (CommandKind::VerifyMission, ".......x."),
        (CommandKind::AnswerMission, "....x.x.."),
        (CommandKind::AdvanceRoster, "........."),
        (CommandKind::RequestCheck, "....x.x.."),
        (CommandKind::ReportCheck, ".......x."),
        (CommandKind::ReportGate, ".....x..."),
        (CommandKind::Evidence, "....x.xx."),
        (CommandKind::Queue, "....xxx.."),
    ];

    #[test]
    fn each_role_may_send_exactly_its_commands() {
        let mut cells = 0;
        for ((kind, row), expected_kind) in EXPECTED.iter().zip(CommandKind::ALL) {
            assert_eq!(kind, expected_kind);
            for (role, cell) in Role::ALL.into_iter().zip(row.chars()) {
                assert_eq!(may_send(role, *kind), cell == 'x', "{role} {kind:?}");
                cells += 1;
            }
        }
        assert_eq!(cells, CommandKind::ALL.len() * 9);
    }

    #[test]
    fn only_latch_red_uses_the_red_queue() {
        for kind in CommandKind::ALL.iter().copied() {
            let is_red = queue_class(kind) == CommandClass::Red;
            assert_eq!(is_red, kind == CommandKind::LatchRed);
        }
        assert_eq!(queue_class(CommandKind::FreezeIntent), CommandClass::Client);
        assert_eq!(queue_class(CommandKind::AcknowledgeOutbox), CommandClass::Safety);
    }

    fn envelope() -> Envelope {
        Envelope {
            scope: SignatureScope { organism_id: OrganismId(Digest::ZERO), organism_epoch: 1 },
            key: PublicKey([1; 32]),
            body: Bytes(vec![1]),
            signature: Signature([2; 64]),
        }
    }

    #[test]
    fn the_kind_is_read_from_the_canonical_bytes() {
        let intent = IntentDigest(Digest::ZERO);
        let transaction = TransactionId(Digest::ZERO);
        let commands = [
            (RawCommand::Bootstrap(envelope()), CommandKind::Bootstrap),
            (RawCommand::Tick { tick: TickNumber(1), readings: vec![] }, CommandKind::Tick),
            (RawCommand::ActivateQuorumKey(vec![]), CommandKind::ActivateQuorumKey),
            (RawCommand::FreezeIntent { envelope: envelope(), payload: Bytes(vec![]) }, CommandKind::FreezeIntent),
            (
                RawCommand::Prepare { intent_digest: intent, capability_id: CapabilityId(Digest::ZERO) },
                CommandKind::Prepare,
            ),
            (RawCommand::Commit(transaction), CommandKind::Commit),
            (RawCommand::Abort { transaction_id: transaction, reason: AbortReason::Expired }, CommandKind::Abort),
            (RawCommand::Withdraw { envelope: envelope(), payload: Bytes(vec![]) }, CommandKind::Withdraw),
            (RawCommand::ClaimEffect(envelope()), CommandKind::ClaimEffect),
            (RawCommand::ReportOutcome(envelope()), CommandKind::ReportOutcome),
            (RawCommand::LatchRed(vec![envelope()]), CommandKind::LatchRed),
            (RawCommand::PrepareSafety(envelope()), CommandKind::PrepareSafety),
            (RawCommand::ClaimSafety(transaction), CommandKind::ClaimSafety),
            (RawCommand::FinishSafety(transaction), CommandKind::FinishSafety),
            (RawCommand::AcknowledgeOutbox(envelope()), CommandKind::AcknowledgeOutbox),
            (RawCommand::Checkpoint, CommandKind::Checkpoint),
            (RawCommand::OpenChallenge { envelope: envelope(), payload: Bytes(vec![]) }, CommandKind::OpenChallenge),
            (RawCommand::Activate(transaction), CommandKind::Activate),
            (RawCommand::RootAct(envelope()), CommandKind::RootAct),
            (RawCommand::RaiseFeatureLevel(vec![]), CommandKind::RaiseFeatureLevel),
            (RawCommand::Rejoin(envelope()), CommandKind::Rejoin),
            (RawCommand::ProveStopPath { pulse: envelope(), confirmation: envelope() }, CommandKind::ProveStopPath),
            (RawCommand::CountBoot(envelope()), CommandKind::CountBoot),
            (RawCommand::Mission { envelope: envelope(), payload: Bytes(vec![]) }, CommandKind::Mission),
        ];
        for (command, kind) in commands {
            assert_eq!(CommandKind::peek(&command.to_canonical()), Some(kind));
        }
        let long = [0x82, 0x18, 4];
        let unknown = [0x82, 0x18, 200];
        for bytes in [&[][..], &[0x82], &[0x82, 0], &[0x82, 0x18], &long, &unknown, &[0x83, 4]] {
            assert_eq!(CommandKind::peek(bytes), None);
        }
    }
}
