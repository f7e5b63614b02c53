//! The REDs in force. A RED is in force from its signature until a reset names the number of its stop.
//!
//! ```text
//!   RED chained ─▶ in force ──latch, proven──▶ has stop number n ──acknowledged──▶ complete, and still in force
//!                                                    reset naming n, proven ─▶ gone
//! ```
//!
//! Nothing else ends a RED: neither the completion of its stop, nor the reset of another stop, nor what a person says.
//! A RED without a proven latch has no stop number yet, so no reset can end it.

use redlatch_types::mandate::covers;
use redlatch_types::records::{Intent, RedScope};
use redlatch_types::{OutboxEpoch, StopNumber, SubjectId};

use super::request::RedRequest;
use super::request::scope_covers;
use super::{Outbox, OutboxHealth, RedInForce};

/// Most REDs in force that are judged one by one. With more of them, everything counts as stopped.
pub const REDS_IN_FORCE_MAX: usize = 256;
/// Most REDs in force that are remembered. One more is remembered as a RED of scope everything without a
/// stop number, so no reset can end it. The root must then replace the sentinel.
pub const REDS_IN_FORCE_KEPT_MAX: usize = 2 * REDS_IN_FORCE_MAX;

/// The part of the outbox that the judge needs.
#[derive(Debug, Clone, Copy)]
pub struct OutboxStatus<'a> {
    /// Whether the outbox allows a GREEN.
    pub health: OutboxHealth,
    /// REDs in force.
    pub reds_in_force: &'a [RedInForce],
}

impl<'a> OutboxStatus<'a> {
    /// Whether a RED in force covers `intent`. If the intent is a reset, the REDs of the stops that it names are
    /// ignored. Also returns `true` if too many other REDs are in force.
    pub fn covers(&self, intent: &Intent, named_stops: &[StopNumber]) -> bool {
        let not_named = || self.reds_in_force.iter().filter(|it| !belongs_to(it, named_stops));
        not_named().any(|it| covers(&it.scope, intent)) || not_named().count() > REDS_IN_FORCE_MAX
    }

    /// Whether a RED in force stops everything that a RED on `asked` would stop.
    pub fn covers_scope(&self, asked: &RedScope) -> bool {
        let are_too_many = self.reds_in_force.len() > REDS_IN_FORCE_MAX;
        are_too_many || self.reds_in_force.iter().any(|it| scope_covers(&it.scope, asked))
    }

    /// Finds a RED in force that was triggered by an intent of `subject`, and that stops at least the scope
    /// `asked`. Returns its number.
    pub fn red_triggered_by(&self, subject: &SubjectId, asked: &RedScope) -> Option<OutboxEpoch> {
        let mut reds_in_force = self.reds_in_force.iter();
        let found = reds_in_force.find(|red| {
            // A RED on an intent also stops its proposer.
            let is_on_intent = matches!(red.scope, RedScope::Intent(_));
            let stops_asked = is_on_intent && *asked == RedScope::Subject(subject.clone());
            red.proposer.as_ref() == Some(subject) && (stops_asked || scope_covers(&red.scope, asked))
        });
        found.map(|it| it.number)
    }

    /// The REDs in force that belong to these stops.
    pub fn reds_of_stops(&self, named_stops: &'a [StopNumber]) -> impl Iterator<Item = &'a RedInForce> {
        self.reds_in_force.iter().filter(|it| belongs_to(it, named_stops))
    }
}

fn belongs_to(red: &RedInForce, named_stops: &[StopNumber]) -> bool {
    red.stop_number.is_some_and(|it| named_stops.contains(&it))
}

impl Outbox {
    /// Adds a RED to those in force. If there is no room, one RED of scope everything replaces the
    /// last one and the new one.
    pub(super) fn add_red_in_force(&mut self, number: OutboxEpoch, red: &RedRequest) {
        let reds_in_force = &mut self.state.reds_in_force;
        let mut added = RedInForce {
            number,
            scope: red.scope.clone(),
            stop_number: None,
            is_stop_complete: false,
            proposer: red.proposer.clone(),
            repeats: None,
        };
        if reds_in_force.len() >= REDS_IN_FORCE_KEPT_MAX {
            reds_in_force.pop();
            // No entry has this number, so no latch ever gives this RED a stop number.
            added.number = OutboxEpoch(0);
            added.scope = RedScope::Everything;
            added.proposer = None;
        }
        reds_in_force.push(added);
    }

    /// Ends the REDs of these stops, after a proven reset.
    pub(super) fn reset(&mut self, stop_numbers: &[StopNumber]) {
        let before = self.state.reds_in_force.len();
        self.state.reds_in_force.retain(|it| !belongs_to(it, stop_numbers));
        if self.state.reds_in_force.len() != before {
            self.plan_write(None);
        }
    }

    /// Whether a RED of scope everything is in force. Its entry may have been closed and deleted long ago.
    pub(super) fn has_red_on_everything(&self) -> bool {
        self.state.reds_in_force.iter().any(|it| it.scope == RedScope::Everything)
    }

    /// The RED in force with this number.
    pub(super) fn red_in_force_mut(&mut self, number: OutboxEpoch) -> Option<&mut RedInForce> {
        self.state.reds_in_force.iter_mut().find(|it| it.number == number)
    }
}
