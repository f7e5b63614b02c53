//! Keeps a guarded call from running twice by accident. docs/internals/calls.md has the rules.
//!
//! Each call's `RepeatRule` says when two calls are the same, and within which time window a done call may not be
//! repeated. The state remembers the call for that long, and FREEZE refuses a forbidden repeat. If persons decide a
//! possible repeat, the intent gets a note that warns them.
//!
//! Functions return `Option<()>` only to leave early with `?`. `None` is no error.

use redlatch_types::limits::{CALL_MEMORY_SECONDS_MAX, CALLS_REMEMBERED_MAX, COMPENSATION_WINDOW_MS, TEAM_LEVEL};
use redlatch_types::records::{ActionProposal, CallPayload, IntentNote, LandingNote, NoteKind, RepeatRule};
use redlatch_types::time::rfc3339;
use redlatch_types::{IntentDigest, Refusal};

pub use crate::authority::calls::{CallMemory, DoneCall};
use crate::authority::{Authority, EffectStage, IntentStage, TrackedIntent, TransactionStage};
use crate::guard::require;
use crate::planted::Bug;

/// How far an earlier call has got. The variants are ordered by importance: if several earlier calls match, the one
/// with the greatest stage is reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CallStage {
    /// It was done at this state time.
    Done(u64),
    /// It runs, or still can.
    Open,
    /// Its outcome is unknown.
    Unknown,
}

/// The call that another one would repeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EarlierCall {
    /// How far it is.
    pub stage: CallStage,
    /// Its intent.
    pub intent: IntentDigest,
}

impl Authority {
    /// The earlier call that `payload` would repeat, by the rule in `payload`. If that rule has no window, a done call
    /// counts for one day.
    pub fn earlier_call(&self, payload: &CallPayload) -> Option<EarlierCall> {
        let rule = &payload.call.repeat_rule;
        let window = rule.window_ms().unwrap_or(COMPENSATION_WINDOW_MS);
        let is_same = |live: &TrackedIntent| live.intent.payload.call().is_some_and(|it| rule.are_same(payload, it));
        let live = self.intents.iter().filter(|(_, it)| is_same(it));
        let live = live
            .filter_map(|(intent, tracked)| Some(EarlierCall { stage: self.call_stage(tracked)?, intent: *intent }));
        let remembered = self.calls.done.get(&rule.identity(payload));
        let remembered =
            remembered.map(|done| EarlierCall { stage: CallStage::Done(done.done_at), intent: done.intent });
        let counts = |earlier: &EarlierCall| match earlier.stage {
            CallStage::Done(at) => self.clock.state_time < at.saturating_add(window),
            CallStage::Open | CallStage::Unknown => true,
        };
        live.chain(remembered).filter(counts).max()
    }

    /// The stage of the call in this intent. `None` if the call has left no effect, and never will.
    fn call_stage(&self, live: &TrackedIntent) -> Option<CallStage> {
        if let IntentStage::InTransaction(id) = &live.stage
            && let TransactionStage::Committed { effect, .. } = &self.transactions.get(id)?.stage
        {
            return match effect {
                EffectStage::Done(at) => Some(CallStage::Done(*at)),
                EffectStage::Unknown => Some(CallStage::Unknown),
                EffectStage::Unclaimed | EffectStage::Claimed { .. } => {
                    self.has_pending_effect(id).then_some(CallStage::Open)
                }
                EffectStage::Failed(_) | EffectStage::Withheld(_) | EffectStage::RolledBack(_) => None,
            };
        }
        // The intent is not committed. It can still run only if its epoch and its resource's version are current. Both
        // only grow, so an intent that has fallen behind is void for good.
        let intent = &live.intent;
        let version = self.resources.get(&intent.payload.resource().id()).map_or(0, |it| it.store_version);
        let is_current = intent.autonomy_epoch == self.governance.as_ref()?.epoch.autonomy_epoch;
        (is_current && intent.expected_store_version == version).then_some(CallStage::Open)
    }
}

/// Why a call may be a repeat.
pub(crate) struct RepeatWarning {
    /// Whether persons decide the call for this reason alone.
    pub(crate) needs_persons: bool,
    /// The note for the intent, if persons decide.
    pub(crate) note: IntentNote,
}

/// Refuses a call that its rule forbids, or that the memory has no room for. Returns a warning if the call is allowed
/// but may be a repeat, and `None` if there is nothing to warn of.
pub(crate) fn check_proposal(state: &Authority, proposal: &ActionProposal) -> Result<Option<RepeatWarning>, Refusal> {
    let Some(payload) = proposal.payload.call().filter(|call| state.feature_level() >= TEAM_LEVEL && call.is_valid())
    else {
        return Ok(None);
    };
    let rule = &payload.call.repeat_rule;
    let asks_second_run = payload.call.is_again;
    if *rule == RepeatRule::Repeatable && !asks_second_run {
        return Ok(None);
    }
    let earlier = state.earlier_call(payload);
    if rule.window_ms().is_some() {
        require(earlier.is_none() || asks_second_run, Refusal::RepeatedCall, Bug::CallRepeats)?;
        require(has_room(state), Refusal::LimitExceeded, Bug::CallMemoryOverflows)?;
    }
    // The same call may have been done in leaves that a recovery has lost. That doubt lasts for one window.
    let doubtful_until = state.calls.lost_until.zip(rule.window_ms()).map(|(at, window)| at.saturating_add(window));
    let may_be_lost = doubtful_until.is_some_and(|it| state.clock.state_time < it);
    let fact = match earlier {
        Some(EarlierCall { stage, intent }) => match stage {
            CallStage::Done(at) => format!("the same call was done at {}, as intent {intent}", rfc3339(at)),
            CallStage::Open => format!("the same call is still open, as intent {intent}"),
            CallStage::Unknown => format!("the same call has an unknown outcome, as intent {intent}"),
        },
        None if may_be_lost => "a recovery has lost leaves, so check that the same call was not done before".to_owned(),
        None if asks_second_run => "the journal remembers no first run".to_owned(),
        None => return Ok(None),
    };
    let text = if asks_second_run { format!("the proposer asks for a second run; {fact}") } else { fact };
    let note = LandingNote::new(NoteKind::Repeat, &text, None);
    let needs_persons =
        (asks_second_run && !Bug::GrantDecidesSecondRun.planted()) || (may_be_lost && !Bug::LostCallsRepeat.planted());
    Ok(Some(RepeatWarning { needs_persons, note: IntentNote::Remark { name: payload.call.action.clone(), note } }))
}

/// Whether the memory can take one more call, even if all unfinished ones are done first.
fn has_room(state: &Authority) -> bool {
    let unfinished = state.unfinished_intents().filter(|(_, tracked)| {
        tracked.intent.payload.call().is_some_and(|payload| payload.call.repeat_rule.window_ms().is_some())
            && matches!(state.call_stage(tracked), Some(CallStage::Open | CallStage::Unknown))
    });
    state.calls.done.len() + unfinished.count() < CALLS_REMEMBERED_MAX
}

/// Adds an intent that has just been done to the memory, if the intent is a call whose rule has a window.
pub(crate) fn remember_done(state: &mut Authority, intent: &IntentDigest) -> Option<()> {
    let payload = state.intents.get(intent)?.intent.payload.call()?;
    let rule = &payload.call.repeat_rule;
    let done_at = state.clock.state_time;
    let expires_at = done_at.saturating_add(rule.window_ms()?);
    if !Bug::DoneCallIsForgotten.planted() {
        state.calls.done.insert(rule.identity(payload), DoneCall { intent: *intent, done_at, expires_at });
    }
    Some(())
}

/// Notes that a recovery has lost leaves. The state time is still that of the backup, which is too early. So this
/// stores `u64::MAX`, and the next tick replaces that by the current time.
pub(crate) fn leaves_lost(state: &mut Authority) {
    if state.feature_level() >= TEAM_LEVEL {
        state.calls.lost_until = Some(u64::MAX);
    }
}

/// Runs on each tick. Forgets the done calls whose window has passed. Also dates a new loss of leaves, and forgets a
/// loss that is older than the longest possible window.
pub(crate) fn ticked(state: &mut Authority) {
    let now = state.clock.state_time;
    let memory = &mut state.calls;
    memory.done.retain(|_, it| now < it.expires_at);
    let lost_until = memory.lost_until.map(|it| it.min(now));
    memory.lost_until = lost_until.filter(|lost_at| now - lost_at < CALL_MEMORY_SECONDS_MAX * 1_000);
}
