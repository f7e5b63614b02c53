//! The texts about a mission that ends without success.
//!
//! Such a mission does no more work, but ends only after its cleanup: its reset steps are proven, and its workers have
//! removed their checkouts and processes. A founder can waive the cleanup, and so end the mission at once.

use redlatch_journal::IndexKey;
use redlatch_journal::mission::Mission;
use redlatch_types::event::Event;
use redlatch_types::records::{MissionChange, PendingCleanup};
use redlatch_types::{Canonical, MissionNumber};

use super::hints::join;
use crate::client::Client;
use crate::failure::Failure;

/// Lists the reset steps and the workers of a cleanup, in words.
pub(super) fn describe_cleanup(cleanup: &PendingCleanup) -> String {
    let steps = cleanup.steps.iter().map(|index| format!("reset step {}", index.saturating_add(1)));
    join(&Vec::from_iter(
        steps.chain(cleanup.workers.iter().map(|worker| format!("the checkouts and processes of {worker}"))),
    ))
}

/// What a closing mission waits for, and how a founder ends it at once. `None` for any other mission.
pub(super) fn position(number: MissionNumber, state: &Mission) -> Option<String> {
    let id = number.id();
    let outcome = state.closing.as_ref()?.disposition;
    let open = state.open_cleanup().map_or_else(String::new, |cleanup| format!(" ({})", describe_cleanup(&cleanup)));
    Some(format!(
        "{id} does no more work, and ends as {outcome} after its cleanup{open}: see redlatch mission next {id}. \
         A founder can end it now: redlatch mission close {id} --outcome {outcome} --waive-cleanup --reason TEXT"
    ))
}

/// The note to show for an event. It is the event's `reason`, plus a remark if the cleanup is pending, if a founder has
/// waived the cleanup, or if the mission resets nothing.
pub(super) fn note(change: &MissionChange, reason: String) -> String {
    let note = match change {
        MissionChange::Closing { disposition: outcome, .. } => {
            format!("ends as {outcome} after its cleanup. {reason}").trim_end().to_owned()
        }
        MissionChange::Closed(packet) if let Some(cleanup) = &packet.waived => {
            format!("a founder has waived {}: {reason}", describe_cleanup(cleanup))
        }
        _ => reason,
    };
    if matches!(change, MissionChange::Closed(packet) if packet.cites_no_reset()) {
        return format!("a founder has confirmed that nothing will be reset. {note}").trim_end().to_owned();
    }
    note
}

/// Finds out what a command to end a mission has achieved. `event_number` is that of the command's event.
///
/// Returns the mission's outcome if it has ended, `asked` if a founder must agree first, and otherwise `closing`.
pub(super) async fn result(client: &Client, number: MissionNumber, event_number: u64) -> Result<&'static str, Failure> {
    client.restart_deadline();
    let Ok((_, leaf)) = client.leaf(&IndexKey::Mission { mission: number, event_number }).await else {
        let text = "the journal has accepted the command, and no node says whether the mission has ended";
        let hint = format!("redlatch mission show {}", number.id());
        return Err(Failure::new(crate::ExitCode::Indeterminate, text).hint(hint));
    };
    let (result, awaited) = match change_in(&leaf) {
        Some(MissionChange::Closed(packet)) => return Ok(packet.disposition.word()),
        Some(MissionChange::BranchOpened { .. }) => ("asked", "if a founder agrees, because a blocking branch is open"),
        _ => ("closing", "after its cleanup, unless a founder uses mission close --waive-cleanup"),
    };
    client.reporter().notice(format!("{id} ends only {awaited}: see redlatch mission next {id}", id = number.id()));
    Ok(result)
}

/// The change in the leaf of a mission's event.
pub(super) fn change_in(leaf: &[u8]) -> Option<MissionChange> {
    match Event::from_canonical(leaf) {
        Ok(Event::Mission { record: event }) => Some(event.change),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;
    use redlatch_types::records::{MissionDisposition, MissionEnd};

    use super::super::question::tests::mission;
    use super::*;

    #[test]
    fn the_record_names_a_confirmation_without_reset_only_if_the_packet_cites_it() {
        let scope = mission(true).state.scope;
        let note_with = |proofs| {
            let packet = MissionEnd {
                disposition: MissionDisposition::Complete,
                scope_digest: scope.scope_digest,
                proofs,
                ended_branches: Digest::ZERO,
                open_branches: Vec::new(),
                ended_intents: Vec::new(),
                spent: 0,
                used: Vec::new(),
                carry_forward: Vec::new(),
                end_number: 1,
                ended_at: 0,
                usage: Default::default(),
                waived: None,
            };
            note(&MissionChange::Closed(Box::new(packet)), "done".to_owned())
        };
        assert_eq!(note_with(vec![Some(Digest::ZERO)]), "done");
        let cited = note_with(vec![Some(Digest::ZERO), scope.no_reset_statement()]);
        assert_eq!(cited, "a founder has confirmed that nothing will be reset. done");
    }
}
