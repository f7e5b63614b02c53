//! Compares the root's statement about replaced parties with the roster. The root signs offline, and reads the old keys
//! only in this statement.

use redlatch_types::VerifierId;
use redlatch_types::limits::REPLACEMENT_LEVEL;
use redlatch_types::records::{AdmissionV1, PartyRole, ReplacedPartyV1, RootActV1, RosterV1};

use crate::authority::Governance;
use crate::planted::Bug;

/// Whether the act states truly what it replaces. An act without a statement keeps the verifiers and the last statement.
pub(super) fn is_stated(governance: &Governance, act: &RootActV1) -> bool {
    if governance.feature_level < REPLACEMENT_LEVEL || Bug::ReplacementUnchecked.planted() {
        return true;
    }
    let before = &governance.roster;
    let after = &act.roster;
    let replaced = after.replaced_since(before);
    let Some(stated) = act.replacement() else {
        return after.replacement() == before.replacement() && replaced.iter().all(|it| it.role != PartyRole::Verifier);
    };
    let recovery = act.recovery_optional.as_ref();
    // The act then also repeats changes that persons have made, by their own rules.
    let has_lost_leaves = recovery.is_some_and(|it| it.last_seen.size > it.kept.size);
    stated.parties == replaced
        && recovery.map_or_else(|| raft_can_follow(before, after), |it| it.kept == stated.kept)
        && (stated.sentinel_optional.is_some() || before.sentinel_admission().is_none())
        && (stated.actuator_optional.is_some() || before.actuator_admission().is_none())
        && (has_lost_leaves || replaced.iter().all(|it| is_new_party(it, before, after)))
}

/// Raft would count an empty disk under an old number as if it had the old log. Replaced nodes are refused at once, so
/// the remaining voters must be a majority.
fn raft_can_follow(before: &RosterV1, after: &RosterV1) -> bool {
    before.voters().filter(|it| after.node(it.node_id).is_some()).count() >= before.majority()
        && after.nodes.iter().all(|new| before.node(new.node_id).is_none_or(|old| old.record_key == new.record_key))
}

/// Whether a new admission describes the party, and no old key stays. With an empty disk, an old key could vote twice.
fn is_new_party(party: &ReplacedPartyV1, before: &RosterV1, after: &RosterV1) -> bool {
    let admitted = admission(after, party).filter(|it| Some(it) != admission(before, party).as_ref());
    party.new_keys.iter().all(|it| !party.old_keys.contains(it))
        && admitted.is_none_or(|it| it.describes(party.role.word(), party.name.as_str(), &party.new_keys))
}

fn admission(roster: &RosterV1, party: &ReplacedPartyV1) -> Option<AdmissionV1> {
    let name = &party.name;
    match party.role {
        PartyRole::Node => roster.nodes.iter().find(|it| it.name == *name)?.admission_optional.as_deref().cloned(),
        PartyRole::Verifier => roster.verifier(&VerifierId(name.clone()))?.admission_optional.as_deref().cloned(),
        PartyRole::Sentinel => roster.sentinel_admission().filter(|_| roster.sentinel.name == *name),
        PartyRole::Actuator => roster.actuator_admission().filter(|_| roster.actuator.name == *name),
    }
}
