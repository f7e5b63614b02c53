//! Checks an act of the root that replaces nodes, verifiers, the sentinel or the actuator.
//!
//! Such an act states each replaced party with its old and new keys. The root signs offline, so it learns the old keys
//! only from this statement. The journal therefore compares the statement with its roster.

use redlatch_types::VerifierId;
use redlatch_types::limits::REPLACEMENT_LEVEL;
use redlatch_types::records::{PartyRole, ReplacedParty, RootAct, Roster, TlsAdmission};

use crate::authority::Governance;
use crate::planted::Bug;

/// Whether the act's statement lists exactly the parties that the act replaces. An act without a statement must replace
/// no verifier, and must leave the previous statement in the roster unchanged.
pub(super) fn is_stated(governance: &Governance, act: &RootAct) -> bool {
    if governance.feature_level < REPLACEMENT_LEVEL || Bug::ReplacementUnchecked.planted() {
        return true;
    }
    let before = &governance.roster;
    let after = &act.roster;
    let replaced = after.replaced_since(before);
    let Some(stated) = act.replacement() else {
        return after.replacement() == before.replacement() && replaced.iter().all(|it| it.role != PartyRole::Verifier);
    };
    let recovery = act.recovery.as_ref();
    // If leaves are lost, the new roster also repeats changes that persons have made in those leaves. Such changes
    // follow other rules, so `is_new_party` is not demanded.
    let has_lost_leaves = recovery.is_some_and(|recovery| recovery.last_seen.size > recovery.kept.size);
    stated.parties == replaced
        && recovery.map_or_else(|| raft_can_follow(before, after), |it| it.kept == stated.kept)
        // Once the roster has a TLS key for the sentinel or the actuator, each later statement must have one too.
        && (stated.sentinel.is_some() || before.sentinel_admission().is_none())
        && (stated.actuator.is_some() || before.actuator_admission().is_none())
        && (has_lost_leaves || replaced.iter().all(|it| is_new_party(it, before, after)))
}

/// Whether the running Raft group can switch to the roster `after`. Replaced nodes are refused at once, so the
/// remaining voters must be a majority. A new node must also have a new number: under an old number, Raft would treat
/// its empty disk as if it had the old log.
fn raft_can_follow(before: &Roster, after: &Roster) -> bool {
    before.voters().filter(|it| after.node(it.node_id).is_some()).count() >= before.majority()
        && after.nodes.iter().all(|new| before.node(new.node_id).is_none_or(|old| old.record_key == new.record_key))
}

/// Whether the replacing party keeps no old key, and its new admission, if it has one, names its role, name and keys. A
/// party with an old key and an empty disk could vote twice.
fn is_new_party(party: &ReplacedParty, before: &Roster, after: &Roster) -> bool {
    let new_admission = admission(after, party).filter(|new| Some(new) != admission(before, party).as_ref());
    party.new_keys.iter().all(|it| !party.old_keys.contains(it))
        && new_admission
            .is_none_or(|admission| admission.describes(party.role.word(), party.name.as_str(), &party.new_keys))
}

fn admission(roster: &Roster, party: &ReplacedParty) -> Option<TlsAdmission> {
    let name = &party.name;
    match party.role {
        PartyRole::Node => roster.nodes.iter().find(|it| it.name == *name)?.admission.as_deref().cloned(),
        PartyRole::Verifier => roster.verifier(&VerifierId(name.clone()))?.admission.as_deref().cloned(),
        PartyRole::Sentinel => roster.sentinel_admission().filter(|_| roster.sentinel.name == *name),
        PartyRole::Actuator => roster.actuator_admission().filter(|_| roster.actuator.name == *name),
    }
}
