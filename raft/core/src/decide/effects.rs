//! One check for each kind of `Effect` that an action can have, such as writing source files or starting a process.
//!
//! FREEZE lists the action's kinds in the intent. The checks of all of them must pass when the intent is frozen, and
//! again at PREPARE, at COMMIT and at an activation.

use redlatch_types::Refusal;
use redlatch_types::records::{ActorKind, Effect, Intent};

use crate::authority::{Authority, Governance};
use crate::guard::{ensure, governance, require};
use crate::planted::Bug;

/// Refuses `intent` unless the check of each of its effects passes now.
pub(super) fn check(state: &Authority, governance: &Governance, intent: &Intent) -> Result<(), Refusal> {
    // An action without effects is incomplete and refused.
    if intent.effects.is_empty() {
        return Err(Refusal::UnknownAction);
    }
    intent.effects.iter().try_for_each(|effect| check_one(state, governance, intent, *effect))
}

fn check_one(state: &Authority, governance: &Governance, intent: &Intent, effect: Effect) -> Result<(), Refusal> {
    match effect {
        Effect::Read => check_caller_realm(governance, intent),
        Effect::RuntimeStoreWrite => check_version_and_head(state, intent),
        Effect::SourceFilesystemWrite => check_target(state, intent),
        Effect::CoordinationRecord => check_caller_realm(governance, intent),
        // The rest of `decide` checks decision, capability and transaction. This check only makes
        // sure that the constitution allows the mode in which the action is decided.
        Effect::SovereignMutation => {
            let mode_is_allowed = governance.constitution.allowed_autonomy_modes.contains(&intent.active_mode);
            ensure(mode_is_allowed, Refusal::WrongVariant)
        }
        Effect::ProcessSpawn | Effect::NetworkExpose => check_executor(governance, intent),
        // No action changes graphs or missions. Missions have commands of their own.
        Effect::GraphMutation | Effect::MissionStateWrite => Err(Refusal::UnknownAction),
    }
}

/// Checks that the caller is enrolled for the resource's realm. A caller without scopes may act in no realm.
fn check_caller_realm(governance: &Governance, intent: &Intent) -> Result<(), Refusal> {
    let caller = governance.enrolled(&intent.caller_subject_id).ok_or(Refusal::Unauthorized)?;
    let resource = intent.payload.resource();
    let has_realm = caller.scopes.iter().any(|scope| scope.as_str() == resource.realm());
    require(has_realm, Refusal::Unauthorized, Bug::RealmUnchecked)
}

/// Checks that the resource still has the version and the head that the intent expects.
fn check_version_and_head(state: &Authority, intent: &Intent) -> Result<(), Refusal> {
    ensure(governance(state)?.has_versions_of(intent), Refusal::StaleScope)?;
    let resource = state.resources.get(&intent.payload.resource().id());
    let version_fits = resource.map_or(0, |r| r.store_version) == intent.expected_store_version;
    let head = resource.and_then(|r| r.head.as_ref());
    let head_fits = match (head, intent.payload.old_and_new_head()) {
        // A review intent only collects approvals of a change, and stays valid when the branch moves.
        (Some(head), Some((old, _))) => head == old || intent.is_review(),
        _ => true,
    };
    let unchanged = version_fits && head_fits;
    require(unchanged, Refusal::StaleHead, Bug::StaleHeadAccepted)
}

/// Checks that the action writes exactly the frozen candidate onto the expected head.
fn check_target(state: &Authority, intent: &Intent) -> Result<(), Refusal> {
    if intent.candidate_digest != Some(intent.payload.candidate_digest()) {
        return Err(Refusal::CandidateMismatch);
    }
    check_version_and_head(state, intent)
}

/// Checks that the executor is an enrolled gate of the resource's realm. No other subject may start
/// processes or open network ports there.
fn check_executor(governance: &Governance, intent: &Intent) -> Result<(), Refusal> {
    let name = intent.executor_subject_id.as_ref();
    let executor = name.and_then(|name| governance.enrolled(name)).ok_or(Refusal::Unauthorized)?;
    let resource = intent.payload.resource();
    let is_gate_of_realm = executor.actor_kind == ActorKind::Gate
        && executor.scopes.iter().any(|scope| scope.as_str() == resource.realm());
    ensure(is_gate_of_realm, Refusal::Unauthorized)
}
