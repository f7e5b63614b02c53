//! What must hold for missions in every state and at every event. Tests that try many orders of
//! commands call these checks.

use redlatch_journal::Authority;
use redlatch_journal::authority::{EffectStage, TransactionStage};
use redlatch_journal::mission::{Mission, MissionPosition};
use redlatch_types::IntentDigest;
use redlatch_types::limits::{MISSION_BRANCHES_MAX, MISSION_NESTED_BRANCHES_MAX, MISSIONS_LIVE_MAX};

use super::*;

/// Checks what holds in every state.
pub(crate) fn check_state(authority: &Authority) {
    let Some(missions) = &authority.missions else {
        return;
    };
    assert!(missions.live.len() <= MISSIONS_LIVE_MAX);
    assert!(missions.recorded <= missions.ended());
    for (number, mission) in &missions.live {
        let has_slot = missions.slot == Some(*number);
        let proves_readiness = mission.readiness.is_some() && mission.lacks_readiness();
        let works = !mission.path.is_empty();
        let may_work = has_slot || proves_readiness;
        assert_eq!(works, may_work, "only one mission works");
        let is_confirmed = has_slot || missions.queue.contains(number);
        assert!(!(is_confirmed && proves_readiness), "confirmed too early");
        assert!(!(has_slot && missions.queue.contains(number)));
        // The journal itself may open one more branch.
        assert!(mission.branches.len() <= MISSION_BRANCHES_MAX + 1);
        assert!(mission.path.len() <= MISSION_NESTED_BRANCHES_MAX + 2);
    }
}

/// Checks an event against the states before and after it.
pub(crate) fn check_event(before: &Authority, event: &MissionEventRecord, after: &Authority) {
    let number = event.mission;
    let live = before.mission(number);
    let head = live.map_or(0, |it| it.event_number);
    assert_eq!(event.event_number, head + 1, "the heads must have no gap");
    if event.change.is_positive() {
        assert_eq!(before.mission_stopped_by(number), None, "a RED stops it");
        let scope = RedScope::Mission(number.id());
        let mut grounds = before.stops.values();
        let is_frozen = grounds.any(|it| it.scopes.contains(&scope));
        assert!(!is_frozen, "a RED names it");
    }
    match &event.change {
        MissionChange::Drafted(_) => {
            let last = before.missions.as_ref().map(|it| it.last);
            assert_eq!(number, last.unwrap_or_default().next());
        }
        MissionChange::Opened => assert_eq!(before.mission_in_slot(), None),
        MissionChange::Landed(intent) => {
            let is_done = |stage: &EffectStage| matches!(stage, EffectStage::Done(_));
            assert!(has_effect(before, *intent, is_done), "no gate reported it");
        }
        MissionChange::Advanced { restarts } => {
            let after = after.mission(number).expect("the mission must stay live");
            check_advance(live.expect("it must be live"), *restarts, after);
        }
        MissionChange::Closed(packet) => check_end(before, number, packet),
        _ => {}
    }
}

/// Checks that no effect of the mission is on its way, and that a success has all its proofs.
fn check_end(before: &Authority, number: MissionNumber, packet: &MissionEnd) {
    let id = Some(number.id());
    let own = before.intents.iter();
    let mut own = own.filter(|(_, it)| it.intent.mission_id == id);
    let is_claimed = |stage: &EffectStage| matches!(stage, EffectStage::Claimed { .. });
    let is_open = own.any(|(intent, _)| has_effect(before, *intent, is_claimed));
    assert!(!is_open, "the outcome of an effect is open");
    if packet.disposition == MissionDisposition::Complete {
        assert!(packet.proofs.iter().all(Option::is_some));
        assert!(packet.open_branches.is_empty());
    }
}

/// Whether an effect of this intent is at such a stage.
fn has_effect(state: &Authority, intent: IntentDigest, at: impl Fn(&EffectStage) -> bool) -> bool {
    state.transactions.values().any(|it| match &it.stage {
        TransactionStage::Committed { marker, effect: stage } => marker.intent_digest == intent && at(stage),
        TransactionStage::Prepared => false,
    })
}

/// Checks that the work left a proven position, and returned to exactly the interrupted one.
fn check_advance(before: &Mission, restarts: bool, after: &Mission) {
    let (left, interrupted) = before.path.split_last().expect("the mission must work");
    let branch = left.branch.and_then(|it| before.branches.get(&it));
    let is_unblocked = branch.is_some_and(|it| !it.is_blocking);
    assert!(left.proof.is_some() || is_unblocked, "no step without proof");
    let Some(interrupted) = interrupted.last() else {
        let proven = |mission: &Mission| mission.proofs.iter().flatten().count();
        assert_eq!(proven(after), proven(before) + 1);
        return;
    };
    let returned = after.path.last().expect("the work must return");
    if restarts {
        assert_eq!(returned.attempt, interrupted.attempt + 1);
        assert_eq!(returned.claim, None);
    } else {
        let expected = MissionPosition { tips: None, ..interrupted.clone() };
        assert_eq!(*returned, expected);
    }
}
