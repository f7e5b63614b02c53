//! Changes one field of every real command, or empties one record. The journal must refuse all of
//! them.
//!
//! The original keys sign the changed records, so the check of the field is tested and not the
//! check of the signature. `FREE` lists the fields that a signer may choose freely.

use std::collections::BTreeSet;

use redlatch_journal::{CommandOutcome, admit, decide};
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::*;
use redlatch_types::*;

use super::empty::empty_of;
use super::resealed::*;
use super::world::*;

/// The journal's reply to `bytes` in the state before the recorded command. The state stays
/// unchanged.
fn decide_bytes(recorded: &RecordedCommand, bytes: &[u8]) -> Result<Acceptance, Refusal> {
    let command = admit(bytes)?;
    decide(&recorded.state.authority, &command).reply
}

/// A name for the kind of a command. For a proposal it includes the kind of the change.
fn kind(command: &RawCommand) -> String {
    let text = format!("{command:?}");
    let name: String = text.chars().take_while(|c| c.is_alphanumeric()).collect();
    match command {
        RawCommand::FreezeIntent { payload, .. } => {
            let proposal = ActionProposal::from_canonical(&payload.0).expect("an accepted proposal must decode");
            format!("{name} {}", proposal.payload.class())
        }
        _ => name,
    }
}

/// One recorded command of each kind, and one for each of its parts.
fn one_of_each() -> Vec<RecordedCommand> {
    let mut seen = BTreeSet::new();
    let recorded_list = recorded_commands().into_iter();
    recorded_list.filter(|recorded| seen.insert((kind(&recorded.command), parts(&recorded.command).len()))).collect()
}

/// Fields that the signer may choose freely: record, field number, and meaning.
const FREE_FIELDS: &[(&str, &str, &str)] = &[
    ("boot-claim", "1", "generation: number of a later boot"),
    ("boot-claim", "2", "boot: random for each boot"),
    ("boot-claim", "3", "key_epoch: of the verifier's key share"),
    ("causal-envelope", "0", "event_id: another request"),
    ("causal-envelope", "8", "correlation_id: for the client's own use"),
    ("causal-envelope", "10", "issued_at: earlier"),
    ("causal-envelope", "11", "expires_at"),
    ("challenge-request", "2", "nonce: chosen by the client"),
    ("clock-reading", "3", "clock_ms: one of several clocks"),
    ("command", "1.0.14", "attempt_idempotency_key of a stop's attempt"),
    ("command", "1.0.15", "nonce of a stop's attempt"),
    ("effect-claim", "3", "effect_key: chosen by the executor"),
    ("effect-outcome", "3", "outcome: what the executor saw"),
    ("effect-outcome", "4", "observed_head: what the executor saw"),
    ("effect-outcome", "5", "detail: text"),
    ("rejoin", "2", "incarnation"),
    ("sentinel-verdict", "0", "verdict_id"),
    ("sentinel-verdict", "11", "nonce"),
    ("sentinel-verdict", "13", "expires_at"),
    ("withdrawal", "1", "reason: text"),
];

/// Records whose whole content the signer may choose freely, within the rules.
const FREE_RECORDS: [&str; 2] = ["proposal", "root-act"];

/// The events of the command. Empty if it is refused.
fn events(recorded: &RecordedCommand, bytes: &[u8]) -> Vec<Event> {
    admit(bytes).map_or_else(
        |_| Vec::new(),
        |command| match decide(&recorded.state.authority, &command) {
            CommandOutcome { reply: Ok(_), events } => events,
            _ => Vec::new(),
        },
    )
}

#[test]
fn refuses_any_change_of_a_field_that_the_signer_may_not_choose() {
    let keys = Keyring::new();
    let mut accepted = BTreeSet::new();
    let mut attempts = 0;
    for recorded in one_of_each() {
        let is_red = matches!(recorded.command, RawCommand::LatchRed(_));
        let honest = events(&recorded, &recorded.command.to_canonical());
        for (part, name, bytes) in parts(&recorded.command) {
            let Some(item) = Item::read(&bytes) else {
                continue;
            };
            for (path, changed) in item.changes() {
                let bytes = keys.with_part(&recorded.command, part, changed.write());
                let events = events(&recorded, &bytes);
                attempts += 1;
                if is_red && part != Part::WholeCommand {
                    assert!(!events.is_empty(), "a RED at {path} stops nothing");
                } else if !events.is_empty() {
                    assert_ne!(events, honest, "{name} {path}: the change has no effect on the events");
                    accepted.insert((name, path));
                }
            }
        }
    }
    accepted.retain(|(name, _)| !FREE_RECORDS.contains(name));
    let free: BTreeSet<(&str, String)> =
        FREE_FIELDS.iter().map(|(name, path, _)| (*name, (*path).to_owned())).collect();
    assert_eq!(accepted, free, "of {attempts} changes");
    assert!(attempts > 2_000, "{attempts}");
}

#[test]
fn refuses_a_command_with_one_empty_record() {
    let keys = Keyring::new();
    for recorded in one_of_each() {
        for (part, name, _) in parts(&recorded.command) {
            let empty = match part {
                Part::Record(_) => empty_of(name),
                Part::WholeCommand => continue,
                Part::Payload | Part::ClientData(_) | Part::AuthenticatorData(_) => Vec::new(),
            };
            let reply = decide_bytes(&recorded, &keys.with_part(&recorded.command, part, empty));
            let is_red = matches!(recorded.command, RawCommand::LatchRed(_));
            assert_eq!(reply.is_ok(), is_red, "{name} of {}", kind(&recorded.command));
        }
    }
}

/// This also tries record types that no command contains: beats, statuses and orders.
#[test]
fn refuses_records_signed_as_another_type() {
    let keys = Keyring::new();
    let mut attempts = 0;
    for recorded in one_of_each() {
        for (part, type_name, _) in parts(&recorded.command) {
            let Part::Record(n) = part else { continue };
            for name in TYPES.iter().filter(|name| **name != type_name) {
                let reply = decide_bytes(&recorded, &keys.with_record_type(&recorded.command, n, name));
                assert_eq!(reply, Err(Refusal::BadSignature), "{type_name} as {name}");
                attempts += 1;
            }
        }
    }
    assert!(attempts > 500, "{attempts}");
}

/// Signs the same record for another organism, for another epoch, or with another key.
#[test]
fn refuses_records_for_another_organism_epoch_or_signer() {
    type Change = fn(&mut Envelope);
    let changes: [(&str, Change); 5] = [
        ("organism", |e| e.scope.organism_id = OrganismId(digest("x"))),
        ("later epoch", |e| e.scope.organism_epoch += 1),
        ("earlier epoch", |e| e.scope.organism_epoch -= 1),
        ("unknown key", |e| e.key = key(77).public_key()),
        ("key of another party", |e| {
            let other = [OTHER_AGENT, GATE].map(|n| key(n).public_key());
            e.key = other[usize::from(e.key == other[0])];
        }),
    ];
    let keys = Keyring::new();
    for recorded in one_of_each() {
        let is_red = matches!(recorded.command, RawCommand::LatchRed(_));
        for (part, name, _) in parts(&recorded.command) {
            let Part::Record(n) = part else { continue };
            for (case, change) in changes {
                let command = keys.with_envelope_change(&recorded.command, n, change);
                let reply = decide_bytes(&recorded, &command);
                // A RED of another epoch still stops everything.
                let other_epoch = case.ends_with("epoch");
                let stops = is_red && other_epoch;
                assert_eq!(reply.is_ok(), stops, "{name}, {case}: {reply:?}");
                if !stops && !other_epoch && case != "organism" {
                    assert_ne!(reply, Err(Refusal::WrongOrganism), "{name} {case}");
                }
            }
        }
    }
}
