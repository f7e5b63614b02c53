//! `evolve`: applies one event to the state. It checks nothing and cannot fail.
//!
//! Nodes call it for each event that `decide` returns, and readers call it when they replay leaves. Most functions here
//! are named after the event that they apply.
//!
//! If an event names a record that the state does not have, that record is skipped. So even a replay of damaged
//! leaves ends in some state and never in a panic.

use std::collections::BTreeMap;

use redlatch_types::event::{Acceptance, AuthorizationRecord, DecisionBasis, Event, Origination, StopInForce};
use redlatch_types::limits::{
    COMPENSATION_WINDOW_MS, DAY_MS, MISSION_LEVEL, REPLACEMENT_LEVEL, SCOPE_LEVEL, TEAM_LEVEL,
};
use redlatch_types::records::{
    AddedRepository, ApprovalChallenge, AutonomyGrant, BootClaim, ClientIdentity, CommitMarker, Constitution,
    EnrolledKey, EpochRecord, Genesis, HumanApproval, HumanDecline, Intent, JournalRecovery, Mode, OutcomeKind,
    PartyRole, RootAct, RootAllowance, Roster, SafetyState, Text,
};
use redlatch_types::{
    AutonomyEpoch, Bytes, ChallengeId, Digest, Envelope, GrantId, HumanKeyId, IntentDigest, KeyEpoch, LatchNumber,
    MarkerNumber, MissionNumber, OutboxEpoch, PublicKey, SubjectId, TickNumber, TransactionId,
};

use crate::authority::{
    Authority, EffectStage, Governance, Grant, HumanKey, IntentStage, Latch, LatchState, LatestBoot, OutboxWatermark,
    QuorumKey, RecordedAnswer, StateClock, TrackedIntent, TrackedResource, Transaction, TransactionStage,
    UnspentPermit, intent_index,
};
use crate::evidence::Canary;
use crate::planted::Bug;
use crate::stops::evolve::{
    attempt_prepared, attempt_stored, latch_claimed, red_chained, red_latched, rollback_ordered, stop_finished,
    stops_reset,
};
use crate::updates::{end_intent, raise_counter, release_challenges, release_resource, store_first_outcome};
use crate::{checks, declined, evidence, gates, heads, mission, old_defaults, queue, repeats, revocations};

/// Applies `event` to `state`.
pub fn evolve(state: &mut Authority, event: &Event) {
    intent_index::refresh(state);
    evidence::void_stale(state, event);
    old_defaults::update_due_answers(state, event);
    revocations::before_event(state, event);
    dispatch(state, event);
    revocations::after_event(state, event);
}

/// Hands an event to the function that applies it.
fn dispatch(state: &mut Authority, event: &Event) {
    match event {
        Event::Bootstrapped { genesis, .. } => genesis_accepted(state, genesis),
        Event::Ticked { tick: number, state_time: time, .. } => ticked(state, *number, *time),
        Event::Frozen { digest, intent, origination: origin, .. } => {
            intent_frozen(state, digest, intent, origin.as_deref())
        }
        Event::Withdrawn { intent_digest: digest, origination: origin } => intent_withdrawn(state, digest, origin),
        Event::Refused { subject_id: subject, .. } => *state.audits.entry(subject.clone()).or_default() += 1,
        Event::StateRoot { .. } => {}
        Event::Mission { record: event } => mission::changed(state, event),
        Event::MissionsRecorded { count, origination: origin } => mission::records_confirmed(state, *count, origin),
        Event::CheckRequested { job, origination: origin } => checks::requested(state, job, origin),
        Event::CheckReported { runner, receipt, envelope } => checks::reported(state, runner, receipt, envelope),
        Event::GateReported { report, .. } => gates::reported(state, report),
        Event::HeadAdopted { land: moved } => gates::adopted(state, moved),
        Event::Evidence { act, origination: origin } => _ = evidence::recorded(state, act, origin),
        Event::Queue { record: event, origination: origin } => _ = queue::changed(state, event, origin.as_deref()),
        Event::ChallengeIssued { challenge_id: id, challenge, origination: by } => {
            challenge_issued(state, *id, challenge, by)
        }
        Event::ApprovalRecorded { intent_digest: intent, person, approval } => {
            answer_recorded(state, *intent, person, approval, None)
        }
        Event::DeclineRecorded { intent_digest: intent, person, decline } => {
            decline_recorded(state, *intent, person, decline)
        }
        Event::Declined { intent_digest: intent, .. } | Event::Voided { intent_digest: intent, .. } => {
            end_intent(state, intent)
        }
        // Positive transactions.
        Event::Authorized { authorization: body } => intent_authorized(state, body),
        Event::Prepared { transaction_id: id, transaction } => transaction_prepared(state, id, transaction),
        Event::Committed { marker } => committed(state, marker),
        Event::Aborted { transaction_id: id, intent_digest: intent, .. } => transaction_aborted(state, id, intent),
        Event::EffectClaimed { transaction_id: id, effect_key: key, envelope: claim, .. } => {
            effect_claimed(state, id, claim, *key)
        }
        Event::EffectReported { transaction_id: id, outcome, observed_head: head, .. } => {
            outcome_recorded(state, id, *outcome, head)
        }
        Event::EffectResolved { transaction_id: id, outcome, observed_head: head } => {
            outcome_recorded(state, id, *outcome, head)
        }
        Event::EffectWithheld { transaction_id: id, .. } => effect_withheld(state, id),
        Event::Activated { transaction_id: id, .. } => change_activated(state, id),
        // The stop path.
        Event::RedLatched { receipt, arrival, stop, envelope } => red_latched(state, receipt, *arrival, stop, envelope),
        Event::RedChained { outbox_epoch: number, outbox_root: root } => red_chained(&mut state.outbox, *number, *root),
        Event::SafetyIntentStored { attempt } => attempt_stored(state, attempt),
        Event::SafetyPrepared { transaction_id: id, capability, .. } => {
            attempt_prepared(state, capability.latch_epoch, *id)
        }
        Event::LatchCommitting { latch: number, transaction_id: id } => latch_claimed(state, *number, *id),
        Event::SafetyCommitted { marker } => state.issued.marker = marker.marker,
        Event::RollbackOrdered { order } => rollback_ordered(state, order),
        Event::SafetyTerminal { latch: number, transaction_id: id } => stop_finished(state, *number, *id),
        Event::OutboxAcknowledged { latch: number, .. } => _ = state.latches.remove(number),
        Event::StopPathProven { pulse_time: as_of, .. } => state.stop_path_proven_at = *as_of,
        Event::StopsReset { stops } => stops_reset(state, stops),
        // Parties and rules.
        Event::RootActed { act, stop: Some(stop), .. } => root_acted(state, act, stop),
        Event::RootActed { act, stop: None, .. } => pins_added(state, act),
        Event::BootCounted { claim, envelope } => boot_counted(state, claim, envelope.key),
        Event::QuorumKeyActivated { epoch, group_key, package_digest, .. } => {
            key_activated(state, *epoch, *group_key, *package_digest)
        }
        Event::QuorumKeyVoided { .. } => key_voided(state),
        Event::ConstitutionAmended { constitution: new } => constitution_amended(state, new),
        Event::RosterChanged { roster } | Event::NodeRejoined { roster, .. } => roster_changed(state, roster),
        Event::FeatureLevelRaised { level, .. } => level_raised(state, *level),
        Event::EpochPublished { record: epoch } => change_governance(state, |it| it.epoch = (**epoch).clone()),
        Event::SubjectChanged { subject } => change_governance(state, |it| subject_changed(it, subject)),
        Event::HumanKeyChanged { key } => change_governance(state, |it| human_key_changed(it, key)),
        Event::GrantGiven { replaces: old, grant } => change_governance(state, |it| grant_given(it, *old, grant)),
        Event::GrantDemoted { old_id: old, grant } => change_governance(state, |it| grant_given(it, Some(*old), grant)),
        Event::GrantRevoked { grant_id: id } => change_governance(state, |it| _ = it.grants.remove(id)),
        Event::RepositoryAdded { repository: added } => change_governance(state, |it| repository_added(it, added)),
    }
}

fn ticked(state: &mut Authority, tick: TickNumber, state_time: u64) {
    state.clock = StateClock { tick, state_time };
    state.audits.clear();
    checks::drop_expired(state);
    repeats::ticked(state);
    drop_expired_records(state);
}

fn intent_frozen(state: &mut Authority, digest: &IntentDigest, intent: &Intent, origin: Option<&Origination>) {
    if let Some(origin) = origin {
        store_first_outcome(state, origin, Acceptance::Frozen(*digest));
    }
    // The freeze is a step of its own. No decision may be in the same entry.
    state.stepped.insert(*digest);
    let live = TrackedIntent {
        intent: intent.clone(),
        frozen_at: state.clock.state_time,
        stage: IntentStage::Frozen,
        deciders: Vec::new(),
        lines: origin.and_then(|origin| declined::lines_of_intent(state, intent, origin)),
    };
    state.intents.insert(*digest, live);
    intent_index::update(state, digest);
    mission::intent_frozen(state, digest);
    queue::intent_frozen(state, *digest, intent);
}

fn intent_withdrawn(state: &mut Authority, digest: &IntentDigest, origin: &Origination) {
    store_first_outcome(state, origin, Acceptance::Withdrawn(*digest));
    // A waiting revocation can be withdrawn after its activation has lapsed. Its COMMIT still ends as each one does.
    if state.intents.get(digest).is_some_and(|tracked| intent_index::is_open(state, &tracked.stage)) {
        end_intent(state, digest);
    }
}

fn challenge_issued(state: &mut Authority, id: ChallengeId, challenge: &ApprovalChallenge, origin: &Origination) {
    store_first_outcome(state, origin, Acceptance::ChallengeIssued(id));
    state.challenges.insert(id, challenge.clone());
}

fn decline_recorded(state: &mut Authority, intent: IntentDigest, person: &SubjectId, decline: &HumanDecline) {
    declined::remember(state, intent, person);
    let reason = Some(decline.reason.clone());
    answer_recorded(state, intent, person, &decline.assertion, reason);
}

fn intent_authorized(state: &mut Authority, body: &AuthorizationRecord) {
    let digest = body.decision.binding.intent_digest;
    state.stepped.insert(digest);
    if let DecisionBasis::Human { approvals, .. } = &body.basis {
        use_up_approvals(state, &digest, approvals);
    }
    let deciders = deciders(state, &body.basis);
    if let Some(intent) = state.intents.get_mut(&digest) {
        intent.deciders = deciders;
        intent.stage = IntentStage::Authorized(Box::new(UnspentPermit {
            decision: body.decision.clone(),
            capability: body.capability.clone(),
            verdict_expires_at: body.verdict_expires_at,
        }));
    }
    intent_index::update(state, &digest);
}

/// Returns the subjects on which a decision relies: the persons who have approved, or the runners whose receipts a
/// policy has used. A stop of one of them then covers the intent. Empty for the quorum, because verifiers are not
/// subjects.
fn deciders(state: &Authority, basis: &DecisionBasis) -> Vec<SubjectId> {
    let Some(governance) = state.governance.as_ref().filter(|it| it.feature_level >= SCOPE_LEVEL) else {
        return Vec::new();
    };
    match basis {
        DecisionBasis::Human { decision, .. } if !Bug::StoppedPersonDecides.planted() => decision.approvers.clone(),
        DecisionBasis::Policy { receipts, .. } => {
            let runners = receipts.iter().filter_map(|it| governance.subject_by_key(&it.key));
            runners.map(|it| it.subject_id.clone()).collect()
        }
        DecisionBasis::Human { .. } | DecisionBasis::Quorum(_) => Vec::new(),
    }
}

/// Stores the marker, and charges the action to its grant: to the budget, the canary and the daily budget.
fn committed(state: &mut Authority, marker: &CommitMarker) {
    state.issued.marker = marker.marker;
    state.stepped.insert(marker.intent_digest);
    let Some(transaction) = state.transactions.get_mut(&marker.transaction_id) else {
        return;
    };
    let stored = Box::new(marker.clone());
    transaction.stage = TransactionStage::Committed { marker: stored, effect: EffectStage::Unclaimed };
    let grant = transaction.transaction.applicable_grant_id;
    if let Some(governance) = &mut state.governance
        && let Some(grant) = grant.and_then(|id| governance.grants.get_mut(&id))
    {
        grant.committed += 1;
        if let Some(canary) = &mut grant.canary {
            canary.spend(marker.committed_at);
        }
        if grant.grant.daily_budget.is_some() {
            let now = marker.committed_at;
            grant.today = Some((now / DAY_MS, grant.committed_today(now) + 1));
        }
    }
    intent_index::update(state, &marker.intent_digest);
    queue::committed(state, &marker.intent_digest);
}

/// Ends a prepared transaction. The intent's challenges were released when it was decided.
fn transaction_aborted(state: &mut Authority, id: &TransactionId, intent: &IntentDigest) {
    release_resource(state, id);
    state.transactions.remove(id);
    state.intents.remove(intent);
    intent_index::update(state, intent);
}

fn effect_claimed(state: &mut Authority, id: &TransactionId, claim: &Envelope, key: Digest) {
    if let Some(intent) = set_effect(state, id, EffectStage::Claimed { claim_digest: claim.digest(), effect_key: key })
    {
        state.stepped.insert(intent);
    }
}

fn outcome_recorded(state: &mut Authority, id: &TransactionId, outcome: OutcomeKind, head: &Bytes) {
    if state.rollbacks.contains_key(id) {
        rolled_back(state, id, outcome, head);
    } else {
        effect_reported(state, id, outcome, head);
    }
}

fn effect_withheld(state: &mut Authority, id: &TransactionId) {
    let now = state.clock.state_time;
    set_effect(state, id, EffectStage::Withheld(now));
    release_resource(state, id);
}

/// Changes the governance in force. Does nothing before the genesis.
fn change_governance(state: &mut Authority, change: impl FnOnce(&mut Governance)) {
    if let Some(governance) = &mut state.governance {
        change(governance);
    }
}

fn constitution_amended(state: &mut Authority, next: &Constitution) {
    checks::amended(state, next);
    heads::forget_unprotected(state);
}

fn level_raised(state: &mut Authority, level: u64) {
    // Below level 11, the state does not record that a recovery has lost leaves. But such leaves may have raised the
    // level and contained guarded calls. So after any earlier recovery, assume that calls were lost.
    let may_have_lost_calls = state
        .governance
        .as_ref()
        .is_some_and(|governance| governance.feature_level < TEAM_LEVEL && governance.history > 0);
    change_governance(state, |it| it.feature_level = level);
    if may_have_lost_calls {
        repeats::leaves_lost(state);
    }
    heads::forget_unprotected(state);
}

fn key_activated(state: &mut Authority, epoch: KeyEpoch, group_key: PublicKey, package: Digest) {
    if let Some(governance) = &mut state.governance {
        governance.epoch.quorum_key_epoch = epoch;
        governance.last_key_epoch = epoch;
        governance.awaits_key = false;
        governance.quorum_key = Some(QuorumKey { epoch, group_key, public_key_package_digest: package });
    }
}

/// Removes the quorum's key. `epoch.quorum_key_epoch` needs no change here: an `EpochPublished` event in the same entry
/// resets it.
fn key_voided(state: &mut Authority) {
    change_governance(state, |it| it.quorum_key = None);
}

fn roster_changed(state: &mut Authority, roster: &Roster) {
    change_governance(state, |it| it.roster = roster.clone());
}

fn subject_changed(governance: &mut Governance, subject: &ClientIdentity) {
    let id = subject.subject_id.clone();
    governance.subjects.insert(id, subject.clone());
}

fn repository_added(governance: &mut Governance, added: &AddedRepository) {
    governance.repositories.insert(added.name.clone(), added.url.clone());
}

fn human_key_changed(governance: &mut Governance, key: &EnrolledKey) {
    // A key that is already enrolled keeps its signature counter.
    let previous = governance.human_keys.get(&key.id());
    let stored = HumanKey { key: key.clone(), counter: previous.map_or(key.counter, |stored| stored.counter) };
    governance.human_keys.insert(key.id(), stored);
}

/// Puts a grant into force. It takes over the spent budget of the grant that it replaces.
fn grant_given(governance: &mut Governance, replaced: Option<GrantId>, grant: &AutonomyGrant) {
    let replaced = replaced.and_then(|old| governance.grants.remove(&old));
    let stored = Grant {
        grant: grant.clone(),
        committed: replaced.as_ref().map_or(0, |stored| stored.committed),
        canary: Canary::of(governance, replaced.as_ref(), grant),
        today: replaced.and_then(|stored| stored.today),
    };
    governance.grants.insert(grant.id(), stored);
}

fn boot_counted(state: &mut Authority, claim: &BootClaim, key: PublicKey) {
    if let Some(governance) = &state.governance {
        // Forget the boots of verifiers that have left the roster. That is safe, because ballots end with their roster.
        // So a verifier that returns to its seat later cannot have forgotten a vote that still counts.
        let is_seated = |key: &PublicKey| governance.roster.verifier_by_vote_key(key).is_some();
        state.boots.retain(|key, _| is_seated(key));
    }
    let boot = LatestBoot { generation: claim.generation, boot: claim.boot, tick: state.clock.tick };
    state.boots.insert(key, boot);
}

fn genesis_accepted(state: &mut Authority, genesis: &Genesis) {
    let last = genesis.activations.last();
    state.clock.state_time = genesis.created_at;
    state.governance = Some(Governance {
        organism_id: genesis.organism_id(),
        organism_epoch: 1,
        history: 0,
        kind: genesis.kind,
        kernel: genesis.kernel.clone(),
        constitution: genesis.constitution.clone(),
        roster: genesis.roster.clone(),
        epoch: EpochRecord {
            autonomy_epoch: last.map(|receipt| receipt.activated_autonomy_epoch).unwrap_or_default(),
            active_mode: last.map_or(Mode::HumanGated, |receipt| receipt.activated_mode),
            activation_receipt_id: last.map_or(Digest::ZERO, |receipt| receipt.id()),
            grants_digest: last.map_or(Digest::ZERO, |receipt| receipt.grants_digest),
            issuance_frozen: false,
            constitution_epoch: genesis.constitution.constitution_epoch,
            quorum_key_epoch: KeyEpoch(0),
            constitution_digest: genesis.constitution.digest(),
            effective_at: genesis.created_at,
            safety_state: SafetyState::Normal,
        },
        grants: genesis
            .grants
            .iter()
            .map(|grant| {
                let stored = Grant { grant: grant.clone(), committed: 0, today: None, canary: None };
                (grant.id(), stored)
            })
            .collect(),
        subjects: genesis.subjects.iter().map(|subject| (subject.subject_id.clone(), subject.clone())).collect(),
        quorum_key: None,
        human_keys: genesis.human_keys.iter().map(human_key_entry).collect(),
        feature_level: genesis.feature_level,
        root_acts: 0,
        repositories: BTreeMap::new(),
        last_key_epoch: KeyEpoch(0),
        awaits_key: false,
    });
}

fn human_key_entry(key: &EnrolledKey) -> (HumanKeyId, HumanKey) {
    let stored = HumanKey { key: key.clone(), counter: key.counter };
    (key.id(), stored)
}

/// Puts new pins, new parties and a new organism epoch into force. Everything issued earlier is
/// void, and everything is stopped until persons reset it.
fn root_acted(state: &mut Authority, act: &RootAct, stop: &StopInForce) {
    state.issued.stop = stop.number;
    state.stops.insert(stop.number, stop.clone());
    let Some(governance) = &mut state.governance else {
        return;
    };
    governance.constitution = governance.constitution.after_root_act(act);
    if governance.roster.sentinel.key != act.roster.sentinel.key {
        // The new sentinel starts a new chain of REDs. It will not acknowledge the old sentinel's completed latches, so
        // they are removed here.
        state.outbox = OutboxWatermark { begins_after: state.issued.latch, ..OutboxWatermark::default() };
        let is_terminal = |latch: &Latch| matches!(latch.state, LatchState::Terminal(_));
        state.latches.retain(|_, latch| !is_terminal(latch));
    }
    let replaces_verifier = act
        .replacement()
        .is_some_and(|replacement| replacement.parties.iter().any(|party| party.role == PartyRole::Verifier));
    governance.awaits_key |= replaces_verifier && governance.feature_level >= REPLACEMENT_LEVEL;
    if governance.roster.verifiers != act.roster.verifiers && !Bug::OldQuorumKeyKept.planted() {
        governance.quorum_key = None;
        governance.epoch.quorum_key_epoch = KeyEpoch(0);
    }
    if !act.kernel.allows(RootAllowance::AgentsAlone) {
        governance.epoch.active_mode = Mode::HumanGated;
    }
    governance.kernel = act.kernel.clone();
    governance.roster = act.roster.clone();
    governance.root_acts = act.number;
    governance.organism_epoch += 1;
    // The new roster may have other parties on the stop path.
    state.stop_path_proven_at = 0;
    governance.epoch.autonomy_epoch = governance.epoch.autonomy_epoch.next();
    governance.epoch.constitution_epoch = governance.constitution.constitution_epoch;
    governance.epoch.constitution_digest = governance.constitution.digest();
    governance.epoch.effective_at = state.clock.state_time;
    governance.epoch.safety_state = SafetyState::Stopped;
    if let Some(recovery) = &act.recovery {
        history_begun(state, recovery);
    }
}

/// Begins a new history after a recovery. All counters continue after the recovery's `last_number`.
fn history_begun(state: &mut Authority, recovery: &JournalRecovery) {
    let last = recovery.last_number;
    state.clock.tick = TickNumber(last);
    state.issued.marker = MarkerNumber(last);
    state.issued.latch = LatchNumber(last);
    let has_entries = recovery.outbox_epoch > OutboxEpoch(0);
    state.outbox = OutboxWatermark {
        number: recovery.outbox_epoch,
        root: has_entries.then_some(recovery.outbox_root),
        // The sentinel has closed its entries for all earlier latches, and acknowledges none.
        begins_after: LatchNumber(last),
        ..OutboxWatermark::default()
    };
    let is_terminal = |latch: &Latch| matches!(latch.state, LatchState::Terminal(_));
    state.latches.retain(|_, latch| !is_terminal(latch));
    if recovery.last_seen.size > recovery.kept.size {
        // An effect in the lost leaves may have changed any resource. So forget all heads, and let the next action
        // start from the head that the resource really has.
        let resources = state.resources.values_mut();
        resources.for_each(|resource| resource.head = None);
        repeats::leaves_lost(state);
    }
    let Some(governance) = &mut state.governance else {
        return;
    };
    if governance.feature_level >= MISSION_LEVEL {
        let missions = state.missions.get_or_insert_default();
        missions.skip_to(MissionNumber(last));
    }
    governance.history = recovery.history;
    governance.organism_epoch = last.saturating_add(1);
    governance.epoch.autonomy_epoch = AutonomyEpoch(last).next();
    // The verifiers make a new key.
    governance.quorum_key = None;
    governance.epoch.quorum_key_epoch = KeyEpoch(0);
    governance.last_key_epoch = KeyEpoch(last);
}

/// Puts the added builds and policies into force. Everything issued earlier stays valid.
fn pins_added(state: &mut Authority, act: &RootAct) {
    if let Some(governance) = &mut state.governance {
        governance.roster = act.roster.clone();
        governance.root_acts = act.number;
    }
}

/// Records a person's answer in place of their earlier one. Uses up its challenge, and keeps the
/// key's highest counter.
fn answer_recorded(
    state: &mut Authority,
    intent: IntentDigest,
    person: &SubjectId,
    assertion: &HumanApproval,
    decline_reason: Option<Text>,
) {
    queue::answered(state, intent);
    state.challenges.remove(&assertion.challenge_id);
    let answer = RecordedAnswer { assertion: assertion.clone(), decline_reason };
    let answers = state.answers.entry(intent).or_default();
    answers.insert(person.clone(), answer);
    raise_counter(state, assertion);
}

/// Uses up the approvals: removes the intent's challenges with their nonces, and moves the keys'
/// counters.
fn use_up_approvals(state: &mut Authority, intent: &IntentDigest, approvals: &[HumanApproval]) {
    release_challenges(state, intent);
    // The counters of recorded approvals moved when the approvals arrived.
    if state.records_approvals() {
        return;
    }
    let Some(governance) = &mut state.governance else {
        return;
    };
    for approval in approvals {
        if let Some(stored) = governance.human_keys.get_mut(&approval.key_id) {
            stored.counter = approval.counter;
        }
    }
}

/// A change inside the journal took effect, so its resource gets the next version.
fn change_activated(state: &mut Authority, id: &TransactionId) {
    let now = state.clock.state_time;
    let Some(intent) = set_effect(state, id, EffectStage::Done(now)) else {
        return;
    };
    state.stepped.insert(intent);
    release_resource(state, id);
    let resource = state.intents.get(&intent).map(|it| it.intent.payload.resource().id());
    if let Some(resource) = resource.and_then(|id| state.resources.get_mut(&id)) {
        resource.store_version += 1;
    }
}

fn transaction_prepared(
    state: &mut Authority,
    id: &TransactionId,
    transaction: &redlatch_types::records::PositiveTransaction,
) {
    let digest = transaction.binding.intent_digest;
    state.stepped.insert(digest);
    let Some(intent) = state.intents.get_mut(&digest) else {
        return;
    };
    let verdict_expires_at = match &intent.stage {
        IntentStage::Authorized(permit) => permit.verdict_expires_at,
        IntentStage::Frozen | IntentStage::InTransaction(_) => transaction.expires_at,
    };
    intent.stage = IntentStage::InTransaction(*id);
    let resource = intent.intent.payload.resource();
    state
        .resources
        .entry(resource.id())
        .or_insert(TrackedResource { resource, head: None, store_version: 0, reserved_by: None })
        .reserved_by = Some(*id);
    state.transactions.insert(
        *id,
        Transaction { transaction: transaction.clone(), verdict_expires_at, stage: TransactionStage::Prepared },
    );
    intent_index::update(state, &digest);
}

/// Sets the state of a committed effect. Returns the effect's intent.
fn set_effect(state: &mut Authority, id: &TransactionId, stage: EffectStage) -> Option<IntentDigest> {
    let transaction = state.transactions.get_mut(id)?;
    if let TransactionStage::Committed { effect, .. } = &mut transaction.stage {
        *effect = stage;
    }
    let intent = transaction.transaction.binding.intent_digest;
    intent_index::update(state, &intent);
    Some(intent)
}

/// Records the outcome of an effect. The next landing starts from the head that the executor saw.
fn effect_reported(state: &mut Authority, id: &TransactionId, outcome: OutcomeKind, head: &Bytes) {
    let now = state.clock.state_time;
    let stage = match outcome {
        OutcomeKind::Done => EffectStage::Done(now),
        OutcomeKind::Failed => EffectStage::Failed(now),
        OutcomeKind::OutcomeUnknown => EffectStage::Unknown,
    };
    let Some(intent) = set_effect(state, id, stage) else {
        return;
    };
    if outcome == OutcomeKind::OutcomeUnknown {
        return;
    }
    if outcome == OutcomeKind::Done {
        checks::landed(state, &intent);
        declined::landed(state, &intent);
        heads::landed(state, id);
        repeats::remember_done(state, &intent);
    }
    release_resource(state, id);
    let Some(intent) = state.intents.get(&intent) else {
        return;
    };
    let resource = intent.intent.payload.resource().id();
    heads::moved(state, &resource, head);
}

/// Records the executor's answer to a rollback. After `done` the next landing starts from the
/// restored head.
fn rolled_back(state: &mut Authority, id: &TransactionId, outcome: OutcomeKind, head: &Bytes) {
    let now = state.clock.state_time;
    let Some(rollback) = state.rollbacks.get_mut(id) else {
        return;
    };
    rollback.answer = Some(outcome);
    let order = rollback.order.clone();
    declined::rollback_answered(state, &order, outcome);
    if outcome == OutcomeKind::Done {
        release_resource(state, &order.compensates);
        if let Some(transaction) = state.transactions.get_mut(&order.compensates)
            && let TransactionStage::Committed { effect, .. } = &mut transaction.stage
            && matches!(effect, EffectStage::Done(_) | EffectStage::Unknown)
        {
            *effect = EffectStage::RolledBack(now);
            intent_index::update(state, &order.intent_digest);
        }
        heads::moved(state, &order.resource.id(), head);
    }
    // Persons have already reset the stop, so the order is not needed after this answer.
    if !state.is_stopped_by_latch(order.latch_epoch) {
        state.rollbacks.remove(id);
    }
}

/// Removes records that `decide` would refuse as expired, so that the state stays bounded. This is only cleanup:
/// `decide` checks expiry itself.
fn drop_expired_records(state: &mut Authority) {
    let now = state.clock.state_time;
    for outcomes in state.idempotency.values_mut() {
        outcomes.retain(|_, first| first.expires_at > now);
    }
    state.idempotency.retain(|_, outcomes| !outcomes.is_empty());
    state.challenges.retain(|_, challenge| challenge.expires_at > now);
    let mut ending = state.intent_index.take_closed(now);
    ending.extend(state.unfinished_intents().map(|(digest, _)| *digest));
    ending.retain(|digest| {
        let intent = state.intents.get(digest);
        intent.is_some_and(|intent| is_expired(state, intent, now))
    });
    for digest in ending {
        end_intent(state, &digest);
    }
}

/// Whether an intent can leave the state. A finished effect stays for `COMPENSATION_WINDOW_MS`, so that a stop can
/// still roll it back. A claimed effect stays until its outcome is known.
fn is_expired(state: &Authority, intent: &TrackedIntent, now: u64) -> bool {
    match &intent.stage {
        IntentStage::Frozen => now >= intent.intent.expires_at,
        IntentStage::Authorized(permit) => now >= permit.capability.expires_at,
        IntentStage::InTransaction(id) => match state.transactions.get(id).map(|it| &it.stage) {
            None => true,
            // A prepared transaction waits for its Abort. It is dropped here only after its intent
            // has expired.
            Some(TransactionStage::Prepared) => now >= intent.intent.expires_at,
            Some(TransactionStage::Committed { marker, effect }) => match effect {
                EffectStage::Unclaimed => now >= marker.effect_deadline + COMPENSATION_WINDOW_MS,
                EffectStage::Claimed { .. } | EffectStage::Unknown => false,
                EffectStage::Done(at)
                | EffectStage::Failed(at)
                | EffectStage::Withheld(at)
                | EffectStage::RolledBack(at) => now >= at + COMPENSATION_WINDOW_MS,
            },
        },
    }
}
