//! The results of an applied entry. The state machine creates them, and the proposer passes them to
//! the waiting callers.

use std::ops::Range;

use redlatch_journal::{CommandOutcome, EntryId};
use redlatch_types::event::Event;
use redlatch_types::records::MissionBasis;

/// The results of an applied entry.
#[derive(Clone, Debug, Default)]
pub struct AppliedEntry {
    /// Term, leader and index of the entry.
    pub entry: EntryId,
    /// One outcome per command, in the same order. Their events are left out, because they are in
    /// the journal at `positions`.
    pub outcomes: Vec<CommandOutcome>,
    /// Leaf positions of each command's own events, in the same order. After a command, the journal may
    /// advance a mission by itself. The events of such steps are in none of these ranges.
    pub positions: Vec<Range<u64>>,
    /// Number of leaves after the entry.
    pub size: u64,
}

impl AppliedEntry {
    /// The results of an entry that added `leaves` to the journal.
    pub(crate) fn new(entry: EntryId, mut outcomes: Vec<CommandOutcome>, leaves: Range<u64>) -> Self {
        let positions = leaf_positions(leaves.start, &outcomes);
        // Drop the events from the outcomes, and log each latch among them.
        for outcome in &mut outcomes {
            std::mem::take(&mut outcome.events).iter().for_each(log_latch);
        }
        Self { entry, outcomes, positions, size: leaves.end }
    }
}

fn log_latch(event: &Event) {
    if let Event::RedLatched { receipt, .. } = event {
        tracing::warn!(outbox_epoch = %receipt.sentinel_outbox_epoch, latch = %receipt.latch_epoch, "RED latched");
    }
}

/// Returns the leaf positions of each command's own events. In an outcome, these events come first, and the mission
/// steps that the journal has made by itself follow.
fn leaf_positions(first: u64, outcomes: &[CommandOutcome]) -> Vec<Range<u64>> {
    let mut next = first;
    let mut advance = |outcome: &CommandOutcome| {
        let from = next;
        next += outcome.events.len() as u64;
        let own = outcome.events.iter().filter(|it| !is_by_journal(it));
        from..from + own.count() as u64
    };
    outcomes.iter().map(&mut advance).collect()
}

/// Whether the event is a step of a mission that the journal has made by itself.
fn is_by_journal(event: &Event) -> bool {
    matches!(event, Event::Mission { record: event } if event.basis == MissionBasis::Journal)
}

#[cfg(test)]
mod tests {
    use redlatch_types::event::Acceptance;
    use redlatch_types::records::{MissionChange, MissionEventRecord};
    use redlatch_types::{Digest, MissionNumber, Refusal, SubjectId};

    use super::*;

    fn refused() -> Event {
        let agent: SubjectId = "agent".parse().expect("a name");
        Event::Refused { subject_id: agent, refusal: Refusal::WrongState, record_digest: Digest::ZERO }
    }

    fn opened() -> Event {
        Event::Mission {
            record: Box::new(MissionEventRecord {
                mission: MissionNumber(1),
                event_number: 4,
                change: MissionChange::Opened,
                basis: MissionBasis::Journal,
            }),
        }
    }

    /// Otherwise a repeated command would show the leaf of a mission as its own.
    #[test]
    fn steps_that_missions_make_by_themselves_belong_to_no_command() {
        let outcome = |events| CommandOutcome { events, reply: Ok(Acceptance::Checkpointed) };
        let outcomes = [outcome(vec![refused(), opened()]), outcome(vec![opened()]), outcome(vec![refused()])];
        assert_eq!(leaf_positions(10, &outcomes), [10..11, 12..12, 13..14]);
    }
}
