//! REDs in force. A RED *stands* from its signature until a reset. The journal gives each latched
//! RED a *ground*, a numbered reason for the freeze, and the reset must name it.
//!
//! ```text
//!   RED chained ─▶ stands ──latch, proven──▶ on ground g ──acknowledged──▶ over, and still stands
//!                                                 GroundsReset naming g, proven ─▶ gone
//! ```
//!
//! Nothing else ends a RED: neither the end of its stop, nor the reset of another ground, nor the
//! word of a person. A RED without a proven latch has no ground yet, so no reset can end it.

use redlatch_types::mandate::covers;
use redlatch_types::records::{Intent, RedScope};
use redlatch_types::{GroundNumber, OutboxEpoch, SubjectId};

use super::request::RedRequest;
use super::request::stops;
use super::{Health, Outbox, RedInForce};

/// Most REDs in force that are judged one by one. With more of them, everything counts as stopped.
pub const STANDING_MAX: usize = 256;
/// Most REDs in force that are remembered. One more is remembered as a RED of scope everything without a
/// ground, so no reset can end it. The root must then replace the sentinel.
pub const STANDING_KEPT_MAX: usize = 2 * STANDING_MAX;

/// The part of the outbox that the judge needs.
#[derive(Debug, Clone, Copy)]
pub struct OutboxStatus<'a> {
    /// Whether the outbox allows a GREEN.
    pub health: Health,
    /// REDs in force.
    pub standing: &'a [RedInForce],
}

impl<'a> OutboxStatus<'a> {
    /// Whether a standing RED covers `intent`. If the intent is a reset, `named` has the grounds that it would
    /// end, and the REDs on those grounds are ignored. Also returns `true` if too many other REDs stand.
    pub fn covers(&self, intent: &Intent, named: &[GroundNumber]) -> bool {
        let not_named = || self.standing.iter().filter(|it| !is_on(it, named));
        not_named().any(|it| covers(&it.scope, intent)) || not_named().count() > STANDING_MAX
    }

    /// Whether a standing RED stops everything that a RED on `asked` would stop.
    pub fn stops(&self, asked: &RedScope) -> bool {
        let are_too_many = self.standing.len() > STANDING_MAX;
        are_too_many || self.standing.iter().any(|it| stops(&it.scope, asked))
    }

    /// Finds a standing RED that was triggered by an intent of `subject`, and that stops at least the scope
    /// `asked`. Returns its number.
    pub fn red_triggered_by(&self, subject: &SubjectId, asked: &RedScope) -> Option<OutboxEpoch> {
        let mut standing = self.standing.iter();
        let found = standing.find(|it| {
            // A RED on an intent also freezes its proposer.
            let is_on_intent = matches!(it.scope, RedScope::Intent(_));
            let freezes_asked = is_on_intent && *asked == RedScope::Subject(subject.clone());
            it.proposer.as_ref() == Some(subject) && (freezes_asked || stops(&it.scope, asked))
        });
        found.map(|it| it.number)
    }

    /// The standing REDs whose ground is in `named`.
    pub fn on(&self, named: &'a [GroundNumber]) -> impl Iterator<Item = &'a RedInForce> {
        self.standing.iter().filter(|it| is_on(it, named))
    }
}

fn is_on(standing: &RedInForce, named: &[GroundNumber]) -> bool {
    standing.ground.is_some_and(|ground| named.contains(&ground))
}

impl Outbox {
    /// Adds a RED to those in force. If there is no room, one RED of scope everything replaces the
    /// last one and the new one.
    pub(super) fn add_standing(&mut self, number: OutboxEpoch, red: &RedRequest) {
        let standing = &mut self.state.standing;
        let mut added = RedInForce {
            number,
            scope: red.scope.clone(),
            ground: None,
            is_over: false,
            proposer: red.proposer.clone(),
            repeats: None,
        };
        if standing.len() >= STANDING_KEPT_MAX {
            standing.pop();
            // No entry has this number, so no latch ever gives this RED a ground.
            added.number = OutboxEpoch(0);
            added.scope = RedScope::Everything;
            added.proposer = None;
        }
        standing.push(added);
    }

    /// Ends the REDs on these grounds, after a proven reset.
    pub(super) fn reset(&mut self, grounds: &[GroundNumber]) {
        let before = self.state.standing.len();
        self.state.standing.retain(|it| !is_on(it, grounds));
        if self.state.standing.len() != before {
            self.plan_write(None);
        }
    }

    /// Whether a RED of scope everything is in force. Its entry may have been closed and deleted long ago.
    pub(super) fn has_red_on_everything(&self) -> bool {
        let everything = |it: &RedInForce| it.scope == RedScope::Everything;
        self.state.standing.iter().any(everything)
    }

    /// The RED in force with this number.
    pub(super) fn standing_mut(&mut self, number: OutboxEpoch) -> Option<&mut RedInForce> {
        self.state.standing.iter_mut().find(|it| it.number == number)
    }
}
