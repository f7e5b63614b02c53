//! Decides whether a signal or an alarm needs a new RED, or whether a RED in force covers it. Remembers the last RED
//! of each signal and alarm, and who reported it.
//!
//! ```text
//!   RedTrigger ─▶ does a RED in force cover its scope, with the same cause or reporter? ── yes ─▶ that RED
//!                                                                                       └─ no ──▶ a new RED
//! ```
//!
//! Every RED raises the autonomy epoch, which voids every permission that was issued before, for
//! all subjects. So a reporter must not get a new RED for each of their signals. Otherwise they
//! could keep everyone from finishing. REDs of different reporters stay separate, because a person
//! who resets one of them has not checked the cause of the other.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use redlatch_types::records::RedScope;
use redlatch_types::{Name, OutboxEpoch, SubjectId};

use crate::outbox::{OutboxStatus, scope_covers};
use crate::rules::RedDemand;

/// Most causes that are remembered. Those with the oldest REDs are dropped first.
pub const CAUSES_MAX: usize = 512;

/// A signal or an alarm that demands a RED.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedTrigger {
    /// The name of the signal or alarm.
    pub cause: Name,
    /// The reporter. `None` if the sentinel measured the value itself, or was shown signed tree heads.
    pub reporter: Option<SubjectId>,
    /// The RED to raise.
    pub demand: RedDemand,
}

/// The RED of a cause.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct RaisedRed {
    /// Its number in the outbox.
    #[n(0)]
    pub red: OutboxEpoch,
    /// The reporter of the cause.
    #[n(1)]
    pub reporter: Option<SubjectId>,
}

/// The last RED of each cause, as stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct StoredCauses {
    /// The RED of each cause. Several causes may share one RED.
    #[n(0)]
    pub reds: BTreeMap<Name, RaisedRed>,
}

/// The last RED of each cause.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RedsByCause(StoredCauses);

impl RedsByCause {
    /// Resumes from the stored causes.
    pub fn resume(stored: StoredCauses) -> RedsByCause {
        RedsByCause(stored)
    }

    /// The last RED of a cause. 0 if there is none.
    pub fn last_red(&self, cause: &Name) -> OutboxEpoch {
        self.0.reds.get(cause).map(|it| it.red).unwrap_or_default()
    }

    /// Returns the RED in force that covers a trigger, or `None` if the trigger needs a new RED. A covering RED stops
    /// at least the trigger's scope. It also has the same cause or reporter, or comes from an intent of that reporter.
    pub fn covering_red(&self, trigger: &RedTrigger, outbox_status: OutboxStatus<'_>) -> Option<OutboxEpoch> {
        let same_cause = self.0.reds.get(&trigger.cause);
        let reporter = trigger.reporter.as_ref();
        let has_same_reporter = |raised: &&RaisedRed| reporter.is_some() && raised.reporter.as_ref() == reporter;
        let same_reporter = self.0.reds.values().filter(has_same_reporter);
        let mut reds = same_cause.into_iter().chain(same_reporter).map(|it| it.red);
        reds.find(|red| is_in_force_for(*red, &trigger.demand.scope, outbox_status))
            .or_else(|| outbox_status.red_triggered_by(reporter?, &trigger.demand.scope))
    }

    /// Whether a new RED for this trigger must wait until the current stop on the same scope ends.
    /// Otherwise the outbox would merge both, and one reset would end both.
    pub fn has_to_wait(&self, trigger: &RedTrigger, outbox_status: OutboxStatus<'_>) -> bool {
        let mut incomplete = outbox_status.reds_in_force.iter().filter(|it| !it.is_stop_complete);
        self.covering_red(trigger, outbox_status).is_none() && incomplete.any(|it| it.scope == trigger.demand.scope)
    }

    /// Every cause with a RED in force, and the present number of that RED. The number changes when a RED is
    /// signed again after a recovery of the journal.
    pub fn in_force<'a>(&'a self, outbox_status: OutboxStatus<'a>) -> impl Iterator<Item = (&'a Name, OutboxEpoch)> {
        self.0.reds.iter().filter_map(move |(cause, raised)| {
            let in_force = outbox_status.reds_in_force.iter().find(|it| it.is_or_repeats(raised.red))?;
            Some((cause, in_force.number))
        })
    }

    /// Records which RED covers a cause. That RED may be new, or in force already. Returns the record to store.
    pub fn record_red(&mut self, cause: Name, reporter: Option<SubjectId>, red: OutboxEpoch) -> &StoredCauses {
        let reds = &mut self.0.reds;
        reds.insert(cause, RaisedRed { red, reporter });
        while reds.len() > CAUSES_MAX {
            let oldest = reds.iter().min_by_key(|(_, it)| it.red);
            let Some(oldest) = oldest.map(|(cause, _)| cause.clone()) else {
                break;
            };
            reds.remove(&oldest);
        }
        &self.0
    }
}

/// Whether this RED is in force and stops at least this scope. A RED with number 0 matches every `red`,
/// because it replaces all REDs for which the outbox had no room.
fn is_in_force_for(red: OutboxEpoch, asked: &RedScope, outbox_status: OutboxStatus<'_>) -> bool {
    const NO_ROOM: OutboxEpoch = OutboxEpoch(0);
    let mut reds_in_force = outbox_status.reds_in_force.iter();
    reds_in_force.any(|in_force| {
        (in_force.is_or_repeats(red) || in_force.number == NO_ROOM) && scope_covers(&in_force.scope, asked)
    })
}

/// Prepares simultaneous triggers, so that they raise few REDs. Triggers on everything come first, because their RED
/// covers the others. Triggers with the same reporter and scope will share one RED, so each gets the verbs of all.
pub(crate) fn merge_triggers(mut triggers: Vec<RedTrigger>) -> Vec<RedTrigger> {
    let all = triggers.clone();
    for trigger in &mut triggers {
        let is_one_stop = |other: &&RedTrigger| {
            trigger.reporter.is_some()
                && other.reporter == trigger.reporter
                && other.demand.scope == trigger.demand.scope
        };
        let same_stop = all.iter().filter(is_one_stop);
        let verbs: Vec<_> = same_stop.flat_map(|it| it.demand.verbs.iter().copied()).collect();
        trigger.demand.verbs.extend(verbs);
        trigger.demand.verbs.sort();
        trigger.demand.verbs.dedup();
    }
    // `false` sorts first.
    triggers.sort_by_key(|trigger| trigger.demand.scope != RedScope::Everything);
    triggers
}
