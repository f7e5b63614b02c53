//! Commands that no person, quorum or policy decides: acts of the offline root key, the nodes'
//! common feature level, and the rejoin of a node that lost its disk. None of them permits an
//! effect.

use std::collections::BTreeSet;

use redlatch_types::event::{Acceptance, Event, StopCause, StopInForce};
use redlatch_types::limits::{LATEST_LEVEL, TEAM_LEVEL};
use redlatch_types::limits::{NODES_MAX, STOP_LEVEL, VERIFIER_SEATS, VOTERS_MAX, VOTERS_MIN};
use redlatch_types::records::{
    ActorKind, AddedPin, FeatureSupport, KeyPayload, NodeSeat, RedScope, Rejoin, ReplacedPersons, RootAct,
    SubjectPayload,
};
use redlatch_types::{Refusal, Signed, StopNumber, SubjectId};

use super::activate::{key_changes, revocation_of, subject_changes};
use super::deciders::OrganismAfter;
use super::payload::{key_can_be_enrolled, subject_can_be_enrolled, subject_can_be_rotated};
use super::recovery::revoke_again;
use super::{check_signer, class, replacement, requirements, roster};
use crate::authority::{Authority, Governance};
use crate::evolve::evolve;
use crate::guard::{Decision, check_scope, governance, require};
use crate::planted::Bug;
use crate::stops::fence::fence;
use crate::stops::scope::PositiveAct;

/// Decides an act that the offline root key has signed. The act replaces the kernel and the roster, and also the
/// persons if it names new ones. It stops everything, so persons must reset that stop afterwards. The exception is
/// an act that only adds builds or repositories, which stops nothing. An act that begins a new history is refused
/// here: see [`super::recovery`].
pub(super) fn act(state: &Authority, act: &Signed<RootAct>) -> Decision {
    let before = governance(state)?;
    check_signer(before, act, &before.kernel.pinned_external_root_key)?;
    let record = act.record();
    if record.number != before.root_acts + 1 || record.previous_kernel_digest != before.kernel.digest() {
        return Err(Refusal::WrongState);
    }
    require(record.recovery.is_none(), Refusal::WrongState, Bug::RecoveredWhileRunning)?;
    if record.only_adds_pins() {
        return add_pins(before, act);
    }
    let is_next_roster = record.roster.roster_epoch == before.roster.roster_epoch.next();
    if !is_next_roster || !is_allowed(before, record) {
        return Err(Refusal::KernelFloor);
    }
    put_into_force(state, act, state.issued.stop.next())
}

/// Puts a checked act into force. The act stops everything, under `stop_number`.
pub(super) fn put_into_force(state: &Authority, act: &Signed<RootAct>, stop_number: StopNumber) -> Decision {
    let before = governance(state)?;
    let record = act.record();
    let stop = StopInForce {
        number: stop_number,
        scopes: vec![RedScope::Everything],
        cause: StopCause::RootAct { number: record.number },
    };
    let signed = act.envelope().clone();
    let event = Event::RootActed { act: Box::new(record.clone()), stop: Some(stop), envelope: signed };
    let mut after = state.without_actions();
    let mut events = apply(&mut after, vec![event]);
    if let Some(recovery) = &record.recovery {
        events.extend(revoke_again(&mut after, recovery)?);
    }
    if let Some(persons) = &record.persons {
        events.extend(replace_persons(&mut after, persons)?);
    }
    // Enough persons must be able to govern the organism after the act. This is not demanded if they could not govern
    // before the act either, because the root must still be able to stop everything. But an act that replaces
    // persons must always name enough of them.
    let needs_deciders = record.persons.is_some() || OrganismAfter::unchanged(before).can_be_governed();
    let can_be_governed = OrganismAfter::unchanged(governance(&after)?).can_be_governed();
    let keeps_deciders = can_be_governed || !needs_deciders;
    require(keeps_deciders, Refusal::KernelFloor, Bug::NobodyLeft)?;
    Ok((events, Acceptance::RootActed { number: record.number }))
}

/// Allows more builds of the sentinel or the actuator, or more repositories in the sentinel's rules, and stops
/// nothing.
///
/// The act contains each list of builds or policy in two versions: the text that the roster pins, and a longer text.
/// The longer text must keep every build and rule, and the act must change nothing else. Otherwise the act is refused.
/// It is not treated as an ordinary act that stops everything, because its signer has read that it stops nothing.
fn add_pins(before: &Governance, act: &Signed<RootAct>) -> Decision {
    let record = act.record();
    let builds = &record.added_builds;
    let policies = &record.added_policies;
    let next_roster = before.roster.with_added_pins(builds, policies);
    let changes_nothing_else = record.kernel == before.kernel
        && next_roster.as_ref() == Some(&record.roster)
        && record.old_outbox_root.is_none()
        && record.persons.is_none();
    if !changes_nothing_else {
        return Err(Refusal::KernelFloor);
    }
    let keeps_builds = builds.iter().all(AddedPin::only_adds_builds);
    require(keeps_builds, Refusal::KernelFloor, Bug::AddedBuildsUnchecked)?;
    let keeps_rules = policies.iter().all(AddedPin::only_adds_repositories);
    require(keeps_rules, Refusal::KernelFloor, Bug::AddedPoliciesUnchecked)?;
    let stop = None;
    let event = Event::RootActed { act: Box::new(record.clone()), stop, envelope: act.envelope().clone() };
    Ok((vec![event], Acceptance::RootActed { number: record.number }))
}

/// Applies the events to `state`, and returns them.
pub(super) fn apply(state: &mut Authority, events: Vec<Event>) -> Vec<Event> {
    for event in &events {
        evolve(state, event);
    }
    events
}

/// Revokes all approval keys, and enrols the subjects and keys of the act. They pass the checks of
/// an enrolment. `after` is the state after the act, and gets each change.
fn replace_persons(after: &mut Authority, persons: &ReplacedPersons) -> Result<Vec<Event>, Refusal> {
    let now = after.clock.state_time;
    let names: BTreeSet<&SubjectId> = persons.subjects.iter().map(|it| &it.subject_id).collect();
    if names.len() != persons.subjects.len() {
        return Err(Refusal::KernelFloor);
    }
    let rules = governance(after)?;
    let keys = rules.human_keys.iter();
    let unrevoked = keys.filter(|(_, stored)| stored.key.revoked_at.is_none());
    let revoked = unrevoked.flat_map(|(id, _)| key_changes(rules, &KeyPayload::Revoke(*id), now));
    let revoked = revoked.collect();
    let mut events = apply(after, revoked);
    for subject in &persons.subjects {
        let rules = governance(after)?;
        let is_person = matches!(subject.actor_kind, ActorKind::Human | ActorKind::Operator);
        let is_sound = match rules.enrolled(&subject.subject_id) {
            Some(current) => subject_can_be_rotated(rules, current, subject),
            None => subject_can_be_enrolled(rules, subject),
        };
        if !is_person || !is_sound {
            return Err(Refusal::KernelFloor);
        }
        let change = SubjectPayload::Enrol(subject.clone());
        let changes = subject_changes(rules, &change, now);
        events.extend(apply(after, changes));
    }
    for key in &persons.human_keys {
        let rules = governance(after)?;
        if !key_can_be_enrolled(rules, key) {
            return Err(Refusal::KernelFloor);
        }
        let changes = key_changes(rules, &KeyPayload::Enrol(key.clone()), now);
        events.extend(apply(after, changes));
    }
    Ok(events)
}

/// Whether the contents of an act of the root are valid. The new kernel must meet the minimum requirements, and pin
/// the parties of the new roster. Every key and every name of the roster must appear once.
///
/// If the sentinel is replaced, its successor starts a new chain of REDs. The act then names the last hash of the old
/// outbox that its signer knew (`old_outbox_root`). That hash is not compared with the journal. Otherwise the
/// holder of the old sentinel's key could block the replacement by sending one more RED.
pub(super) fn is_allowed(governance: &Governance, act: &RootAct) -> bool {
    let roster = &act.roster;
    let voters = roster.voters().count();
    let replaces_sentinel = roster.sentinel.key != governance.roster.sentinel.key;
    let next = Governance { kernel: act.kernel.clone(), ..governance.clone() };
    let constitution = governance.constitution.after_root_act(act);
    requirements::is_valid_kernel(&act.kernel, governance.kind)
        && class::is_valid_in_act(governance, act)
        && requirements::pins_match(&act.kernel, roster)
        && roster::nodes_are_numbered(&roster.nodes)
        && roster.nodes.len() <= NODES_MAX
        && (VOTERS_MIN..=VOTERS_MAX).contains(&voters)
        && roster::verifiers_are_numbered(&roster.verifiers)
        && roster::keys_are_distinct(&next, roster)
        // The two further names are those of the sentinel and the actuator.
        && roster::names(roster).len() == roster.nodes.len() + VERIFIER_SEATS + 2
        && requirements::is_valid_constitution(&constitution, &act.kernel, roster)
        && (act.old_outbox_root.is_some() == replaces_sentinel)
        && replacement::is_stated(governance, act)
}

/// Raises the feature level after every node of the roster has signed that it supports the level,
/// and if enough persons can decide at that level.
pub(super) fn raise_feature_level(state: &Authority, supports: &[Signed<FeatureSupport>]) -> Decision {
    let governance = governance(state)?;
    let level = supports.first().map(|s| s.record().feature_level).ok_or(Refusal::FeatureLevel)?;
    let accepted = Acceptance::FeatureLevelRaised { level };
    if level == governance.feature_level {
        return Ok((Vec::new(), accepted));
    }
    fence(state, PositiveAct::Organism)?;
    if level < governance.feature_level || level > LATEST_LEVEL {
        return Err(Refusal::FeatureLevel);
    }
    // Until every node has signed, a node of release 1.1.0 may decide this command too. It knows no level above 11.
    let compatible_refusal = |cause| if level > TEAM_LEVEL { Refusal::FeatureLevel } else { cause };
    let mut nodes = BTreeSet::new();
    for support in supports {
        let record = support.record();
        let node = governance.roster.node(record.node_id).ok_or(compatible_refusal(Refusal::Unauthorized))?;
        check_signer(governance, support, &node.record_key).map_err(compatible_refusal)?;
        let is_current_and_new = record.feature_level == level
            && record.roster_epoch == governance.roster.roster_epoch
            && nodes.insert(record.node_id);
        if !is_current_and_new {
            return Err(compatible_refusal(Refusal::StaleRoster));
        }
    }
    if nodes.len() != governance.roster.nodes.len() {
        return Err(Refusal::FeatureLevel);
    }
    // A higher level may have stricter rules about who may approve, so check that enough approvers remain.
    crate::owners::check_level(governance, level)?;
    let before = OrganismAfter::unchanged(governance);
    let organism_after = OrganismAfter { feature_level: level, ..before };
    let keeps_deciders = organism_after.can_be_governed() || !before.can_be_governed();
    require(keeps_deciders, Refusal::KernelFloor, Bug::NobodyLeft)?;
    let envelopes = supports.iter().map(|s| s.envelope().clone()).collect();
    // At lower levels, the revocation of a person has left that person's clients enrolled.
    let enrolled = governance.subjects.values().filter(|it| it.revoked_at.is_none());
    let left_over = enrolled.filter(|client| level >= STOP_LEVEL && governance.has_revoked_principal(client));
    let revocations = left_over.map(|client| revocation_of(client, state.clock.state_time));
    Ok((
        [Event::FeatureLevelRaised { level, statements: envelopes }].into_iter().chain(revocations).collect(),
        accepted,
    ))
}

/// Turns a node that has lost its disk into a learner. The node votes again after its next promotion.
pub(super) fn rejoin(state: &Authority, rejoin: &Signed<Rejoin>) -> Decision {
    let governance = governance(state)?;
    check_scope(governance, rejoin.scope())?;
    let record = rejoin.record();
    let node = governance.roster.node(record.node_id).ok_or(Refusal::Unauthorized)?;
    if node.record_key != *rejoin.key() || record.record_key != node.record_key {
        return Err(Refusal::Unauthorized);
    }
    let accepted = Acceptance::Rejoined(record.node_id);
    if node.seat == NodeSeat::Learner {
        return Ok((Vec::new(), accepted));
    }
    if record.roster_epoch != governance.roster.roster_epoch {
        return Err(Refusal::StaleRoster);
    }
    let next = roster::rejoined(governance, record.node_id).ok_or(Refusal::KernelFloor)?;
    let event = Event::NodeRejoined { roster: Box::new(next), envelope: rejoin.envelope().clone() };
    Ok((vec![event], accepted))
}
