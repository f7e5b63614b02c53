//! Activate: a committed change of the organism takes effect by a command of its own.
//!
//! ```text
//!   COMMIT ──▶ pending ──▶ Activate, judged like a COMMIT at its own position
//!                             └─▶ Activated(receipt) · what changed · EpochPublished(next epoch)
//! ```
//!
//! Nothing becomes active merely because time passes. A stop that comes first refuses the
//! activation. The stop then publishes a new epoch, and the activation is void for good. Every
//! activation raises the autonomy epoch, so everything issued earlier is void.
//!
//! This file checks the command, and turns each kind of payload into the events that make the change.

use redlatch_types::event::{Acceptance, Event, StopInForce};
use redlatch_types::limits::{ADMISSION_LEVEL, KEY_ROTATION_WAIT_MS};
use redlatch_types::records::{
    ActionPayload, AuthorityVariant, AutonomyActivationReceipt, AutonomyGrant, ClientIdentity, CommitMarker,
    Constitution, EnrolledKey, EpochRecord, GrantPayload, Intent, KeyPayload, Mode, RedScope, ResetPayload,
    RestoredGrant, SafetyState, SubjectPayload, Tier, grants_digest,
};
use redlatch_types::{Canonical, Digest, GrantId, IntentDigest, KeyEpoch, Refusal, SubjectId, TransactionId};

use super::payload::check_payload;
use super::recheck::check_still_authorised;
use super::{bundled, effects, requirements, roster};
use crate::authority::{Authority, EffectStage, Governance, IntentStage, TrackedIntent, Transaction, TransactionStage};
use crate::evolve::evolve;
use crate::guard::{Decision, governance, require};
use crate::planted::Bug;
use crate::stops::fence::{fence, one_step_per_entry};
use crate::stops::scope::PositiveAct;
use crate::{evidence, queue};

/// Puts a committed change into force.
pub(super) fn activate(state: &Authority, id: &TransactionId) -> Decision {
    let governance = governance(state)?;
    let transaction = state.transactions.get(id).ok_or(Refusal::UnknownTransaction)?;
    let digest = transaction.transaction.binding.intent_digest;
    let tracked = state.intents.get(&digest).ok_or(Refusal::UnknownIntent)?;
    let TransactionStage::Committed { marker, effect } = &transaction.stage else {
        return Err(Refusal::WrongState);
    };
    if tracked.intent.action.is_external() {
        return Err(Refusal::WrongState);
    }
    let accepted = Acceptance::Activated { transaction_id: *id, autonomy_epoch: tracked.intent.autonomy_epoch.next() };
    match effect {
        EffectStage::Unclaimed => {}
        // The change is in force already, so this command is a repeat.
        EffectStage::Done(_) => return Ok((Vec::new(), accepted)),
        EffectStage::Claimed { .. }
        | EffectStage::Failed(..)
        | EffectStage::Unknown
        | EffectStage::Withheld(..)
        | EffectStage::RolledBack(..) => return Err(Refusal::WrongState),
    }
    if !Bug::ActivationUnfenced.planted() {
        fence(state, PositiveAct::Intent(tracked))?;
    }
    one_step_per_entry(state, &digest)?;
    let is_due = state.clock.state_time >= tracked.intent.payload.activates_at();
    require(is_due, Refusal::NotDue, Bug::ActivatedBeforeItsTime)?;
    if !ballots_may_end(state, governance, &tracked.intent, marker) {
        return Err(Refusal::NotDue);
    }
    let in_time = state.clock.state_time < marker.effect_deadline;
    require(in_time, Refusal::EffectLapsed, Bug::ActivatedAfterItsTime)?;
    check_still_authorised(state, tracked)?;
    effects::check(state, governance, &tracked.intent)?;
    let proposer = governance.enrolled(&tracked.intent.proposer_subject_id).ok_or(Refusal::Unauthorized)?;
    check_payload(state, governance, proposer, &tracked.intent.payload)?;
    let events = activation_events(state, governance, tracked, transaction, marker)?;
    Ok((events, accepted))
}

/// Whether the activation may happen now, although it ends all open ballots.
///
/// Only a key rotation waits, which gives the same four verifiers a new key. It waits until no ballot is open, but at
/// most ten minutes after its marker. A change of the verifiers waits for no ballot, because one of the old verifiers
/// may be the reason for the change.
fn ballots_may_end(state: &Authority, governance: &Governance, intent: &Intent, marker: &CommitMarker) -> bool {
    let is_key_rotation = matches!(&intent.payload, ActionPayload::VerifierSetChange(verifiers)
        if *verifiers == governance.roster.verifiers);
    if !is_key_rotation || governance.quorum_key.is_none() || Bug::RotationEndsBallots.planted() {
        return true;
    }
    let now = state.clock.state_time;
    let has_open_ballot = |tracked: &TrackedIntent| {
        tracked.stage == IntentStage::Frozen
            && tracked.intent.required_authority_variant == AuthorityVariant::AgentQuorum
            && tracked.intent.autonomy_epoch == governance.epoch.autonomy_epoch
            && now < tracked.intent.expires_at
    };
    !state.unfinished_intents().any(|(_, it)| has_open_ballot(it))
        || now >= marker.committed_at.saturating_add(KEY_ROTATION_WAIT_MS)
}

/// The events of an activation: the receipt, what changed, the next epoch.
fn activation_events(
    state: &Authority,
    governance: &Governance,
    tracked: &TrackedIntent,
    transaction: &Transaction,
    marker: &CommitMarker,
) -> Result<Vec<Event>, Refusal> {
    let changes = change_events(state, governance, tracked, transaction, marker)?;
    // The receipt and the next epoch describe the state after the change, so apply the change to a copy.
    let mut after = state.without_actions();
    for change in &changes {
        evolve(&mut after, change);
    }
    let next = after.governance.as_ref().ok_or(Refusal::NoGenesis)?;
    let mode = if let ActionPayload::ModeActivate(mode) = &tracked.intent.payload {
        mode.mode
    } else if let ActionPayload::ConstitutionAmend(amend) = &tracked.intent.payload
        && Bug::ConstitutionOwnsTheMode.planted()
    {
        amend.constitution.allowed_autonomy_modes[0]
    } else {
        governance.epoch.active_mode
    };
    let grants = grants_digest(next.grants.values().map(|stored| &stored.grant));
    let receipt = activation_receipt(state, governance, next, tracked, transaction, mode, grants);
    let epoch = EpochRecord {
        autonomy_epoch: receipt.activated_autonomy_epoch,
        active_mode: mode,
        activation_receipt_id: receipt.id(),
        grants_digest: grants,
        issuance_frozen: governance.epoch.issuance_frozen,
        constitution_epoch: next.constitution.constitution_epoch,
        constitution_digest: next.constitution.digest(),
        effective_at: state.clock.state_time,
        safety_state: SafetyState::Normal,
        quorum_key_epoch: next.quorum_key.as_ref().map_or(KeyEpoch(0), |k| k.epoch),
    };
    let activated =
        Event::Activated { transaction_id: marker.transaction_id, marker: marker.marker, receipt: Box::new(receipt) };
    let mut events = vec![activated];
    events.extend(changes);
    let kept = queue::kept_reviews(state, &tracked.intent.payload, epoch.autonomy_epoch);
    let (reviews, keep_events): (Vec<_>, Vec<_>) = kept.into_iter().unzip();
    events.push(Event::EpochPublished { record: Box::new(epoch) });
    events.extend(voiding_events(state, governance, marker, &reviews));
    events.extend(keep_events);
    Ok(events)
}

/// Returns the events that end the intents that wait for a decision or for PREPARE, because their epoch is over.
/// Intents of earlier epochs need no event, because a stop has already voided them. The review intents in `kept`
/// survive the change.
fn voiding_events(
    state: &Authority,
    governance: &Governance,
    marker: &CommitMarker,
    kept: &[IntentDigest],
) -> Vec<Event> {
    if governance.feature_level < ADMISSION_LEVEL {
        return Vec::new();
    }
    let waiting = state.unfinished_intents().filter(|(digest, tracked)| {
        !matches!(tracked.stage, IntentStage::InTransaction(_))
            && (tracked.intent.autonomy_epoch == governance.epoch.autonomy_epoch || state.keeps_review(&tracked.intent))
            && !kept.contains(digest)
    });
    waiting.map(|(digest, _)| Event::Voided { intent_digest: *digest, transaction_id: marker.transaction_id }).collect()
}

/// Builds the activation's receipt from the governance before and after the change.
fn activation_receipt(
    state: &Authority,
    before: &Governance,
    after: &Governance,
    tracked: &TrackedIntent,
    transaction: &Transaction,
    mode: Mode,
    grants: Digest,
) -> AutonomyActivationReceipt {
    let intent = &tracked.intent;
    let (gate_receipts, rollback) = if let ActionPayload::ModeActivate(mode) = &intent.payload {
        (mode.gate_receipts_digest, mode.rollback_plan_digest)
    } else {
        let evidence = Digest::of(&intent.evidence.to_canonical());
        (evidence, intent.rollback.digest(&intent.payload))
    };
    AutonomyActivationReceipt {
        previous_mode_epoch_digest: Digest::of(&(before.epoch.active_mode, before.epoch.autonomy_epoch).to_canonical()),
        previous_constitution_epoch: before.constitution.constitution_epoch,
        previous_autonomy_epoch: before.epoch.autonomy_epoch,
        target_constitution_digest: after.constitution.digest(),
        activated_autonomy_epoch: before.epoch.autonomy_epoch.next(),
        activated_mode: mode,
        gate_receipts_digest: gate_receipts,
        rollback_plan_digest: rollback,
        activates_at: state.clock.state_time,
        authority_decision_digest: transaction.transaction.authority_decision_digest,
        grants_digest: grants,
        safety_kernel_digest: before.kernel.digest(),
        previous_constitution_digest: before.constitution.digest(),
        quorum_policy_digest: after.quorum_policy_digest(),
        issued_at: state.clock.state_time,
    }
}

/// Returns the events that make the payload's change: one event for each changed record.
fn change_events(
    state: &Authority,
    governance: &Governance,
    tracked: &TrackedIntent,
    transaction: &Transaction,
    marker: &CommitMarker,
) -> Result<Vec<Event>, Refusal> {
    let now = state.clock.state_time;
    // The constitution in force approved the next one, and the new record names that decision.
    let amended = |next| Event::ConstitutionAmended {
        constitution: Box::new(Constitution {
            old_runtime_approval_digest: transaction.transaction.authority_decision_digest,
            ..next
        }),
    };
    Ok(match &tracked.intent.payload {
        ActionPayload::ConstitutionAmend(amend) => vec![amended(amend.constitution.clone())],
        ActionPayload::BlockChange(change) => vec![amended(requirements::with_block(governance, change)?)],
        ActionPayload::EvidenceChange(rule) => vec![amended(evidence::with_rule(governance, rule.as_deref())?)],
        ActionPayload::ModeActivate(_) => Vec::new(),
        ActionPayload::GrantChange(change) => grant_changes(governance, change, marker, now),
        ActionPayload::SubjectChange(change) => {
            // An added repository can bring its first rules. Their event comes first, so that no reader of the journal
            // sees the repository without its rules.
            let mut events = Vec::from_iter(tracked.intent.payload.bundled_constitution().cloned().map(amended));
            events.extend(subject_changes(governance, change, now));
            if let SubjectPayload::Admit(admit) = &**change {
                let keys = admit.human_keys.iter().cloned().map(KeyPayload::Enrol);
                events.extend(keys.flat_map(|it| key_changes(governance, &it, now)));
                let grant = admit.grant.iter().cloned().map(GrantPayload::Promote);
                events.extend(grant.flat_map(|promotion| grant_changes(governance, &promotion, marker, now)));
            }
            events
        }
        ActionPayload::KeyChange(change) => key_changes(governance, change, now),
        ActionPayload::RosterChange(change) => {
            let next = roster::after(governance, change).ok_or(Refusal::KernelFloor)?;
            vec![Event::RosterChanged { roster: Box::new(next) }]
        }
        ActionPayload::VerifierSetChange(verifiers) => {
            let next = roster::with_verifiers(governance, verifiers).ok_or(Refusal::KernelFloor)?;
            vec![
                Event::RosterChanged { roster: Box::new(next.roster) },
                amended(next.constitution),
                Event::QuorumKeyVoided { epoch: governance.last_key_epoch },
            ]
        }
        ActionPayload::ResetFrozen(reset) => reset_changes(state, governance, reset),
        ActionPayload::AdoptHead(moved) => vec![Event::HeadAdopted { land: Box::new(moved.clone()) }],
        ActionPayload::ResolveEffect(resolve) => {
            vec![Event::EffectResolved {
                transaction_id: resolve.transaction_id,
                outcome: resolve.outcome,
                observed_head: resolve.observed_head.clone(),
            }]
        }
        ActionPayload::Land(_)
        | ActionPayload::ReleasePromote(_)
        | ActionPayload::BlockRatify(_)
        | ActionPayload::BlockArchive(_)
        | ActionPayload::ExternalEffect(_)
        | ActionPayload::Call(_) => return Err(Refusal::WrongState),
    })
}

/// The events that give, demote or revoke grants. A promotion, a renewal and a restoration each give a new grant, which
/// can replace an old one.
fn grant_changes(governance: &Governance, change: &GrantPayload, marker: &CommitMarker, now: u64) -> Vec<Event> {
    let given = |replaced: Option<GrantId>, terms: AutonomyGrant| {
        let grant = AutonomyGrant {
            promotion_receipt_id: Digest::of(&marker.to_canonical()),
            issued_at: now,
            constitution_epoch: governance.constitution.constitution_epoch,
            autonomy_epoch: governance.epoch.autonomy_epoch.next(),
            ..terms
        };
        Event::GrantGiven { replaces: replaced, grant: Box::new(grant) }
    };
    match change {
        GrantPayload::Promote(promotion) => vec![given(promotion.replaces, promotion.grant.clone())],
        GrantPayload::Demote { grant_id: id, tier } => {
            let stored = governance.grants.get(id).into_iter();
            let demoted = stored.map(|stored| lowered(governance, &stored.grant, *tier, now));
            demoted.map(|grant| Event::GrantDemoted { old_id: *id, grant: Box::new(grant) }).collect()
        }
        GrantPayload::Revoke(id) => vec![Event::GrantRevoked { grant_id: *id }],
        GrantPayload::Renew(renewal) => {
            let stored = governance.grants.get(&renewal.grant_id).into_iter();
            // The new grant inherits the old grant's count of committed actions, so its budget must include that count.
            let renewed = stored.map(|stored| AutonomyGrant {
                budget: stored.committed.saturating_add(renewal.budget),
                daily_budget: renewal.daily_budget,
                expires_at: renewal.expires_at,
                ..stored.grant.clone()
            });
            renewed.map(|it| given(Some(renewal.grant_id), it)).collect()
        }
        GrantPayload::Restore(restoration) => {
            let restore = |restored: &RestoredGrant| {
                let terms = AutonomyGrant {
                    max_tier: restored.tier,
                    restorable_tier: None,
                    ..governance.grants.get(&restored.grant_id)?.grant.clone()
                };
                Some(given(Some(restored.grant_id), terms))
            };
            restoration.grants.iter().filter_map(restore).collect()
        }
    }
}

/// Returns the grant after a demotion to `tier`. If a reset has lowered the grant before, a later restoration can raise
/// it to `tier` at most.
pub(crate) fn lowered(governance: &Governance, grant: &AutonomyGrant, tier: Tier, now: u64) -> AutonomyGrant {
    let restorable = grant.restorable_tier.map(|it| it.min(tier));
    AutonomyGrant {
        max_tier: tier.min(grant.max_tier),
        restorable_tier: restorable.filter(|it| *it > grant.max_tier),
        issued_at: now,
        autonomy_epoch: governance.epoch.autonomy_epoch.next(),
        ..grant.clone()
    }
}

/// The events that change a subject.
pub(super) fn subject_changes(governance: &Governance, change: &SubjectPayload, now: u64) -> Vec<Event> {
    let enrolled = |subject: &ClientIdentity| {
        // A new record without an admission keeps the admission of the previous record. Readers learn of a later
        // revocation only if the record still has its admission.
        let previous = governance.subjects.get(&subject.subject_id);
        let admission = subject.admission.as_ref();
        let admission = admission.or_else(|| previous?.admission.as_ref());
        Event::SubjectChanged {
            subject: Box::new(ClientIdentity { created_at: now, admission: admission.cloned(), ..subject.clone() }),
        }
    };
    match change {
        SubjectPayload::Enrol(_)
        | SubjectPayload::Rotate(_)
        | SubjectPayload::Admit(_)
        | SubjectPayload::Rescope { .. }
        | SubjectPayload::Readmit { .. } => {
            let record = change.record(|id| governance.enrolled(id));
            let clients = Vec::from_iter(record.iter().flat_map(|person| clients_with_scopes_of(governance, person)));
            record.iter().chain(&clients).map(enrolled).collect()
        }
        SubjectPayload::AddRepository(added) => {
            let repository = Event::RepositoryAdded { repository: Box::new(added.repository.clone()) };
            let mut events = vec![repository, enrolled(&added.gate)];
            events.extend(bundled::scope_events(governance, added, now));
            events
        }
        SubjectPayload::Revoke(subject) => {
            let revoked = Vec::from_iter(governance.acting_for(subject));
            let is_revoked = |id: &SubjectId| revoked.iter().any(|it| it.subject_id == *id);
            let grants = governance.grants.iter().filter(|(_, stored)| is_revoked(&stored.grant.subject_id));
            let events = grants.map(|(id, _)| Event::GrantRevoked { grant_id: *id });
            events.chain(revoked.iter().map(|it| revocation_of(it, now))).collect()
        }
    }
}

/// The event that revokes one subject.
pub(super) fn revocation_of(subject: &ClientIdentity, now: u64) -> Event {
    Event::SubjectChanged { subject: Box::new(ClientIdentity { revoked_at: Some(now), ..subject.clone() }) }
}

/// The new records of the clients whose scopes change with those of their person. `next` is the person's next record. A
/// client gains the scopes that the person gains, and keeps no scope that the person lacks.
fn clients_with_scopes_of(governance: &Governance, next: &ClientIdentity) -> Vec<ClientIdentity> {
    let Some(before) = governance.enrolled(&next.subject_id).filter(|it| it.scopes != next.scopes) else {
        return Vec::new();
    };
    let with_scopes = |client: &ClientIdentity| {
        let mut scopes = next.scopes.clone();
        scopes.retain(|scope| client.scopes.contains(scope) || !before.scopes.contains(scope));
        (scopes != client.scopes).then(|| ClientIdentity { scopes, ..client.clone() })
    };
    let clients = governance.acting_for(&next.subject_id).filter(|it| it.subject_id != next.subject_id);
    clients.filter_map(with_scopes).collect()
}

/// The events that change a person's keys.
pub(super) fn key_changes(governance: &Governance, change: &KeyPayload, now: u64) -> Vec<Event> {
    let retired_key = |id, rotated: Option<u64>, revoked: Option<u64>| {
        governance.human_keys.get(id).map(|stored| Event::HumanKeyChanged {
            key: Box::new(EnrolledKey { rotated_at: rotated, revoked_at: revoked, ..stored.key.clone() }),
        })
    };
    let enrolled =
        |key: &EnrolledKey| Event::HumanKeyChanged { key: Box::new(EnrolledKey { created_at: now, ..key.clone() }) };
    match change {
        KeyPayload::Enrol(key) => vec![enrolled(key)],
        // The replaced key is marked as rotated and also as revoked, so that it decides nothing any more.
        KeyPayload::Rotate { old_id: old, key } => {
            retired_key(old, Some(now), Some(now)).into_iter().chain([enrolled(key)]).collect()
        }
        KeyPayload::Revoke(old) => retired_key(old, None, Some(now)).into_iter().collect(),
    }
}

/// The events of a reset, which ends the named stops. After a stop, autonomy starts again at tier A0, so every grant in
/// the scopes of these stops falls to A0.
fn reset_changes(state: &Authority, governance: &Governance, reset: &ResetPayload) -> Vec<Event> {
    let mut events = vec![Event::StopsReset { stops: reset.grounds.clone() }];
    for (id, stored) in &governance.grants {
        if reset_lowers(state.stops.values(), reset, &stored.grant) && !Bug::ResetKeepsTiers.planted() {
            let can_restore = governance.feature_level >= ADMISSION_LEVEL;
            let grant = AutonomyGrant {
                restorable_tier: can_restore.then_some(stored.grant.max_tier),
                ..lowered(governance, &stored.grant, Tier::A0, state.clock.state_time)
            };
            events.push(Event::GrantDemoted { old_id: *id, grant: Box::new(grant) });
        }
    }
    events
}

/// Whether the reset lowers the grant to tier A0. `stops` are all stops in force.
pub fn reset_lowers<'a>(
    stops: impl Iterator<Item = &'a StopInForce>,
    reset: &ResetPayload,
    grant: &AutonomyGrant,
) -> bool {
    let named = stops.filter(|it| reset.grounds.contains(&it.number));
    let is_in_scope = named.flat_map(|it| &it.scopes).any(|scope| match scope {
        RedScope::Everything => true,
        RedScope::Subject(subject) => grant.subject_id == *subject,
        RedScope::ActionClass(class) => grant.action_classes.contains(class),
        RedScope::Repository(name) => grant.reaches_into(name),
        // A stop of an intent also has the proposer as a scope, which the `Subject` arm handles. Missions have no
        // grants.
        RedScope::Intent(_) | RedScope::Mission(_) => false,
    });
    is_in_scope && grant.max_tier > Tier::A0
}
