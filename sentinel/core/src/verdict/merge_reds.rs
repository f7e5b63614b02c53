//! Limits the REDs that one subject's intents can cause.
//!
//! Every stop raises the autonomy epoch, which voids every permission that was issued before, for all subjects. So a
//! subject must not cause a new stop with each of its intents. Otherwise it could keep everyone from finishing. So the
//! judge passes the demands of all tripwires through this file.
//!
//! A RED on an intent or on a subject stops the subject, and so covers all its further intents. A RED on a mission
//! does not, so the next demand is widened to the subject itself. A rule may also stop more: a class of actions, or
//! everything. Such a RED affects other subjects too, and is raised once.

use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::RedScope;

use crate::outbox::{OutboxStatus, RedInForce, scope_covers};
use crate::rules::RedDemand;

/// The REDs among `demands` that must be raised in addition to those in force.
pub(super) fn new_reds(demands: Vec<RedDemand>, outbox_status: OutboxStatus<'_>) -> Vec<RedDemand> {
    let mut new_reds: Vec<RedDemand> = Vec::new();
    for demand in demands {
        if outbox_status.covers_scope(&demand.scope) {
            continue;
        }
        match new_reds.iter_mut().find(|it| is_one_stop(it, &demand)) {
            Some(same) => merge(same, demand),
            None => new_reds.push(demand),
        }
    }
    new_reds.into_iter().filter_map(|demand| adapt_to_reds_in_force(demand, outbox_status.reds_in_force)).collect()
}

/// Whether two demands lead to one RED.
fn is_one_stop(one: &RedDemand, other: &RedDemand) -> bool {
    let is_same_subject = one.proposer.is_some() && one.proposer == other.proposer;
    let are_one_subjects_work = is_one_subjects_work(&one.scope) && is_one_subjects_work(&other.scope);
    one.scope == other.scope || (is_same_subject && are_one_subjects_work)
}

const fn is_one_subjects_work(scope: &RedScope) -> bool {
    matches!(scope, RedScope::Intent(_) | RedScope::Mission(_) | RedScope::Subject(_))
}

/// Merges `demand` into `into`. The result has the verbs of both. It keeps the scope of `into` if that scope stops the
/// subject, and otherwise gets the scope of `demand`.
fn merge(into: &mut RedDemand, mut demand: RedDemand) {
    let scope = if stops_subject(&into.scope) { into.scope.clone() } else { demand.scope.clone() };
    change_scope(into, &scope);
    change_scope(&mut demand, &scope);
    into.verbs.extend(demand.verbs);
    into.verbs.sort();
    into.verbs.dedup();
    into.source = into.source.or(demand.source);
    into.rollback_plan = into.rollback_plan.or(demand.rollback_plan);
}

/// Changes the scope of a demand. A rollback is dropped, because it was meant for the original scope
/// only.
fn change_scope(demand: &mut RedDemand, scope: &RedScope) {
    if demand.scope != *scope {
        demand.scope = scope.clone();
        demand.verbs.retain(|verb| *verb != NegativeVerb::Rollback);
        demand.rollback_plan = None;
    }
}

/// Whether a RED on this scope stops the subject. The mandate of a RED on an intent also covers
/// its proposer.
const fn stops_subject(scope: &RedScope) -> bool {
    matches!(scope, RedScope::Intent(_) | RedScope::Subject(_))
}

/// Whether `red` serves as the RED for `demand`, so that its reset would also end the demanded stop.
pub(super) fn is_ended_with(red: &RedInForce, demand: &RedDemand) -> bool {
    let is_same_subject = demand.proposer.is_some() && red.proposer == demand.proposer;
    let are_one_subjects_work = is_one_subjects_work(&red.scope) && is_one_subjects_work(&demand.scope);
    scope_covers(&red.scope, &demand.scope) || (is_same_subject && are_one_subjects_work)
}

/// Adapts a demand about one subject's work to the REDs in force of its proposer. Other demands stay as they are.
///
/// Returns `None` if a RED already stops the proposer. If the proposer's REDs stop only missions, widens the demand to
/// the proposer itself. Without such REDs the demand is unchanged.
fn adapt_to_reds_in_force(mut demand: RedDemand, reds_in_force: &[RedInForce]) -> Option<RedDemand> {
    if !is_one_subjects_work(&demand.scope) {
        return Some(demand);
    }
    let Some(proposer) = demand.proposer.clone() else {
        return Some(demand);
    };
    let has_same_proposer = |red: &&RedInForce| red.proposer.as_ref() == Some(&proposer);
    let mut earlier_reds =
        reds_in_force.iter().filter(has_same_proposer).filter(|it| is_one_subjects_work(&it.scope)).peekable();
    let subject = RedScope::Subject(proposer.clone());
    let is_stopped = reds_in_force.iter().any(|it| scope_covers(&it.scope, &subject));
    if earlier_reds.peek().is_none() && !is_stopped {
        return Some(demand);
    }
    let is_covered = is_stopped || earlier_reds.any(|it| stops_subject(&it.scope));
    change_scope(&mut demand, &subject);
    (!is_covered).then_some(demand)
}
