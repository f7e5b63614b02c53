//! Continues the outbox in a new history of the journal, after the nodes have lost leaves. The sentinel calls this when
//! it starts. The root's act of recovery names the last RED that the new journal counts as known.
//!
//! ```text
//!   REDs up to the one that the root's act names ─▶ closed ─ still in force? ─▶ signed again, as the next REDs
//!   REDs after it ────────────────────────────────▶ stay, and are delivered again
//! ```
//!
//! The lost leaves may have held latches, and the new journal ignores a RED that the act counts as
//! known. So every RED in force gets a new number, a new latch and a new stop. This is the safe
//! choice: latching a scope twice does no harm, but a forgotten RED would stop nothing.
//!
//! The outbox stores all of this in one write, together with the number of the new history. So after a crash
//! the outbox is wholly in the old or in the new history. If it is in the old one, the next start tries again.

use minicbor::{Decode, Encode};
use redlatch_types::in_force::HistoryStart;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::{RedScope, Text};
use redlatch_types::{Digest, OutboxEpoch};

use super::request::lost_request;
use super::{
    EntryLink, EntryProgress, Outbox, OutboxDamage, OutboxEffect, OutboxPosition, RedInForce, RedRequest,
    is_stop_incomplete, record_of,
};
use crate::planted::Bug;

/// The history of the journal that an outbox has entered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct OutboxHistory {
    /// Its number.
    #[n(0)]
    pub history: u64,
    /// Position of the act that began it. Earlier leaves say nothing about the present REDs.
    #[n(1)]
    pub position: u64,
}

impl Outbox {
    /// The number of the journal's history that this outbox has entered. 0 before the first recovery.
    pub fn history(&self) -> u64 {
        self.state.history.map_or(0, |it| it.history)
    }

    /// Enters a later history. Does nothing if the outbox has entered it before.
    ///
    /// The outbox is marked as damaged if it does not fit the RED that the act names. If it lacks REDs up to that
    /// one, its disk went back in time. If it has already deleted a later RED, the journal would
    /// wait for that RED for ever.
    pub fn enter_history(&mut self, start: &HistoryStart, now: u64, out: &mut Vec<OutboxEffect>) {
        let recovery = &start.recovery;
        if recovery.history <= self.history() {
            return;
        }
        self.state.history = Some(OutboxHistory { history: recovery.history, position: start.position() });
        self.plan_write(None);
        // Only the sentinel to whose outbox the recovery refers has a chain to continue. A sentinel
        // that the root has named later has begun its chain in this history.
        if start.sentinel == self.writer.key.public_key() {
            self.continue_after(OutboxPosition::named_by(recovery), out);
            self.schedules.make_due(now);
        }
        self.write_and_deliver(now, out);
    }

    /// Whether the leaf at `position` is from before the present history. Such a leaf says nothing about the
    /// present REDs.
    pub(super) fn is_before_history(&self, position: u64) -> bool {
        let is_before = self.state.history.is_some_and(|it| position < it.position);
        is_before && !Bug::EarlierLeavesCount.planted()
    }

    /// Continues the chain after the last RED that the journal knows, and signs the REDs in force again.
    fn continue_after(&mut self, named_by_act: OutboxPosition, out: &mut Vec<OutboxEffect>) {
        let closed = self.last_closed(named_by_act, out);
        let reds_in_force = std::mem::take(&mut self.state.reds_in_force);
        let is_closed = |red: &RedInForce| {
            // The RED with number 0 replaces the REDs for which there was no room. It stays as it is, because
            // only the root can end it.
            red.number != OutboxEpoch(0) && red.number <= closed.number
        };
        let (closed_reds, later_reds): (Vec<_>, Vec<_>) = reds_in_force.into_iter().partition(is_closed);
        let requests: Vec<RedRequest> = closed_reds.iter().map(|it| self.request_to_repeat(it)).collect();
        let in_new_history = |red: RedInForce| RedInForce { stop_number: None, is_stop_complete: false, ..red };
        self.state.reds_in_force = later_reds.into_iter().map(in_new_history).collect();
        self.close_through(closed);
        if !Bug::StandingForgotten.planted() {
            for (red, request) in closed_reds.into_iter().zip(requests) {
                self.sign_again(red, request);
            }
        }
        if self.state.damage.is_some() && !self.has_red_on_everything() {
            self.append(&lost_request(), EntryLink::Previous);
        }
    }

    /// Returns the position up to which all entries count as closed. That is `named_by_act`, if the
    /// stored chain contains it. Otherwise this marks the outbox as damaged, and all entries count as closed.
    fn last_closed(&mut self, named_by_act: OutboxPosition, out: &mut Vec<OutboxEffect>) -> OutboxPosition {
        let keeps_all_later_entries = named_by_act.number >= self.state.last_deleted.number;
        if keeps_all_later_entries && self.hash_at(named_by_act.number) == Some(named_by_act.hash) {
            return named_by_act;
        }
        let is_rolled_back = named_by_act.number > self.state.last_red.number;
        if !Bug::LostRedsIgnored.planted() {
            let damage = if is_rolled_back {
                OutboxDamage::RolledBack(named_by_act)
            } else {
                OutboxDamage::Forked(named_by_act)
            };
            self.mark_damaged(damage, out);
        }
        if is_rolled_back { named_by_act } else { self.state.last_red }
    }

    /// Signs a RED in force as the next entry. If there is no room, it joins the RED on everything.
    fn sign_again(&mut self, red: RedInForce, request: RedRequest) {
        let number =
            if self.has_room() { self.append(&request, EntryLink::Previous) } else { self.entry_for(&request) };
        if let Some(new_red) = self.red_in_force_mut(number) {
            let repeats = new_red.repeats.get_or_insert_default();
            repeats.push(red.number);
            repeats.extend(red.repeats.into_iter().flatten());
        }
    }

    /// The request that repeats a RED in force. If the RED's stop is complete, the request has no verbs:
    /// they were carried out already, and only the scope must stay stopped.
    fn request_to_repeat(&self, red: &RedInForce) -> RedRequest {
        let entry = self.entries.get(&red.number);
        let entry = entry.filter(|it| is_stop_incomplete(it.progress));
        let record = entry.and_then(|it| record_of(&it.envelope));
        // `record` and `verdict` are `None` if the stop is complete.
        let verdict = if record.is_some() { self.verdicts.get(&red.number) } else { None };
        let scope = match (&red.scope, &red.proposer) {
            // The intent has ended with its stop, and the journal would stop everything for an
            // intent that it does not know. The RED also stops the intent's proposer, so repeat only that part.
            (RedScope::Intent(_), Some(proposer)) if verdict.is_none() => RedScope::Subject(proposer.clone()),
            (scope, _) => scope.clone(),
        };
        let intent_in_scope = match scope {
            RedScope::Intent(intent) => Some(intent),
            RedScope::Mission(..)
            | RedScope::Subject(..)
            | RedScope::ActionClass(..)
            | RedScope::Repository(..)
            | RedScope::Everything => None,
        };
        let number = red.number;
        let reason = verdict.map_or("its stop was complete", |it| it.reason.as_str());
        RedRequest {
            verdict_id: Digest::of_parts(&[b"redlatch/v1/red-repeated\0", &number.0.to_be_bytes()]),
            scope,
            verbs: verdict.map_or_else(Vec::new, |verdict| {
                let verbs = verdict.negative_verbs.iter();
                verbs.filter_map(|verb| NegativeVerb::from_number(*verb)).collect()
            }),
            rollback_plan: verdict.and_then(|it| it.rollback_candidate_plan_digest),
            source: record.map_or(intent_in_scope, |it| it.source_intent_digest),
            proposer: red.proposer.clone(),
            reason: Text::lossy(&format!("repeats RED {number} in a new history of the journal: {reason}")),
            issued_at: verdict.map_or(0, |it| it.issued_at),
        }
    }

    /// Deletes the entries up to `closed`. The journal does not know the later ones, so they are
    /// delivered again.
    fn close_through(&mut self, closed: OutboxPosition) {
        let later = self.entries.split_off(&closed.number.next());
        let deleted = std::mem::replace(&mut self.entries, later);
        self.verdicts.retain(|number, _| *number > closed.number);
        for entry in self.entries.values_mut() {
            entry.progress = EntryProgress::Chained;
        }
        self.state.last_deleted = closed;
        if self.state.last_red.number < closed.number {
            self.state.last_red = closed;
        }
        let remaining: Vec<OutboxEpoch> = self.entries.keys().copied().collect();
        let pending_write = self.plan_write(None);
        pending_write.put.retain(|number| *number > closed.number);
        pending_write.put.extend(remaining);
        pending_write.delete.extend(deleted.into_keys());
    }
}

#[cfg(test)]
mod tests;
