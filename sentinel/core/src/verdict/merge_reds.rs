//! Limits the REDs that one subject's intents can cause.
//!
//! Every stop raises the autonomy epoch, which voids every permission that was issued before, for
//! all subjects. So a subject must not cause a new stop with each of its intents. Otherwise it
//! could keep everyone from finishing. So the judge passes every *call*, a tripwire's demand for a RED,
//! through this file. A RED is *standing* until it is reset.
//!
//! A scope is *personal* if it has only one subject's work: an intent, a mission, or the subject itself. A RED
//! on an intent or on the subject freezes the subject, and so covers all its further intents. A RED on a mission
//! does not, so the subject's next call is widened to the subject itself. A rule may also stop more: a class of
//! actions, or everything. Such a RED affects other subjects too, and is raised once.

use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::RedScope;

use crate::outbox::{OutboxStatus, RedInForce, stops};
use crate::rules::RedCall;

/// The REDs among `calls` that must be raised in addition to the standing ones.
pub(super) fn new_reds(calls: Vec<RedCall>, outbox_status: OutboxStatus<'_>) -> Vec<RedCall> {
    let mut new_reds: Vec<RedCall> = Vec::new();
    for call in calls {
        if outbox_status.stops(&call.scope) {
            continue;
        }
        match new_reds.iter_mut().find(|it| is_one_stop(it, &call)) {
            Some(same) => merge(same, call),
            None => new_reds.push(call),
        }
    }
    new_reds.into_iter().filter_map(|call| adapt_to_standing(call, outbox_status.standing)).collect()
}

/// Whether two calls lead to one RED.
fn is_one_stop(one: &RedCall, other: &RedCall) -> bool {
    let is_same_subject = one.proposer.is_some() && one.proposer == other.proposer;
    let are_personal = is_personal(&one.scope) && is_personal(&other.scope);
    one.scope == other.scope || (is_same_subject && are_personal)
}

/// Whether this scope contains only the work of one subject.
const fn is_personal(scope: &RedScope) -> bool {
    matches!(scope, RedScope::Intent(_) | RedScope::Mission(_) | RedScope::Subject(_))
}

/// Merges `call` into `into`. The result has the verbs of both. It keeps the scope of `into` if that scope
/// freezes the subject, and otherwise gets the scope of `call`.
fn merge(into: &mut RedCall, mut call: RedCall) {
    let scope = if freezes_subject(&into.scope) { into.scope.clone() } else { call.scope.clone() };
    change_scope(into, &scope);
    change_scope(&mut call, &scope);
    into.verbs.extend(call.verbs);
    into.verbs.sort();
    into.verbs.dedup();
    into.source = into.source.or(call.source);
    into.rollback_plan = into.rollback_plan.or(call.rollback_plan);
}

/// Changes the scope of a call. A rollback is dropped, because it was meant for the original scope
/// only.
fn change_scope(call: &mut RedCall, scope: &RedScope) {
    if call.scope != *scope {
        call.scope = scope.clone();
        call.verbs.retain(|verb| *verb != NegativeVerb::Rollback);
        call.rollback_plan = None;
    }
}

/// Whether a RED on this scope freezes the subject. The mandate of a RED on an intent also covers
/// its proposer.
const fn freezes_subject(scope: &RedScope) -> bool {
    matches!(scope, RedScope::Intent(_) | RedScope::Subject(_))
}

/// Whether `standing` serves as the RED for `call`, so that its reset would also end the stop that `call` asks for.
pub(super) fn is_ended_with(standing: &RedInForce, call: &RedCall) -> bool {
    let is_same_subject = call.proposer.is_some() && standing.proposer == call.proposer;
    let are_personal = is_personal(&standing.scope) && is_personal(&call.scope);
    stops(&standing.scope, &call.scope) || (is_same_subject && are_personal)
}

/// Adapts a call with a personal scope to the standing REDs of its proposer. Other calls stay as they are.
///
/// Returns `None` if a standing RED already freezes the proposer. If the proposer's REDs stop only missions,
/// widens the call to the proposer itself. Without such REDs the call is unchanged.
fn adapt_to_standing(mut call: RedCall, standing: &[RedInForce]) -> Option<RedCall> {
    if !is_personal(&call.scope) {
        return Some(call);
    }
    let Some(proposer) = call.proposer.clone() else {
        return Some(call);
    };
    let has_same_proposer = |it: &&RedInForce| it.proposer.as_ref() == Some(&proposer);
    let mut earlier_reds = standing.iter().filter(has_same_proposer).filter(|it| is_personal(&it.scope)).peekable();
    let subject = RedScope::Subject(proposer.clone());
    let is_stopped = standing.iter().any(|it| stops(&it.scope, &subject));
    if earlier_reds.peek().is_none() && !is_stopped {
        return Some(call);
    }
    let is_frozen = is_stopped || earlier_reds.any(|it| freezes_subject(&it.scope));
    change_scope(&mut call, &subject);
    (!is_frozen).then_some(call)
}
