//! Keeps a proposed revocation until it is in force, or until persons or its proposer end it. Every change that takes
//! a key, a scope or a tier away counts as a revocation.
//!
//! Every change of the organism and every stop voids the intents that wait, and an intent also expires. That is the
//! safe outcome for an action that gives power, but not for one that takes power away. So the journal freezes such an
//! action again by itself, as a new intent that persons decide.

use std::collections::BTreeSet;

use redlatch_types::event::Event;
use redlatch_types::limits::{DAY_MS, HOUR_MS, INTENTS_OPEN_PER_SUBJECT_MAX, STOP_LEVEL};
use redlatch_types::records::{
    ActionPayload, ActionProposal, ActorKind, ClientIdentity, GrantPayload, Intent, KeyPayload, ORGANISM_REALM,
    RollbackPlan, SubjectPayload,
};
use redlatch_types::{EventId, IntentDigest, Name, Refusal, SubjectId};

use crate::authority::revocations::WaitingRevocation;
use crate::authority::{Authority, Governance, IntentStage, TransactionStage};
use crate::guard::{ensure, governance};
use crate::persons::{GroupTally, able_persons};
use crate::planted::Bug;
use crate::updates::end_intent;

/// How long persons have for an intent that the journal has frozen again.
const LIFETIME_MS: u64 = DAY_MS;
/// How long its activation may take after its COMMIT.
const ACTIVATION_MS: u64 = HOUR_MS;

impl Authority {
    /// Whether the latest intent of a revocation can still take effect.
    pub fn has_open_intent(&self, revocation: &WaitingRevocation) -> bool {
        let Some((live, governance)) = self.intents.get(&revocation.intent).zip(self.governance.as_ref()) else {
            return false;
        };
        let deadline = match &live.stage {
            IntentStage::InTransaction(id) => match self.transactions.get(id).map(|it| &it.stage) {
                Some(TransactionStage::Committed { marker, .. }) => marker.effect_deadline,
                Some(TransactionStage::Prepared) | None => u64::MAX,
            },
            IntentStage::Frozen | IntentStage::Authorized(_) => u64::MAX,
        };
        live.intent.autonomy_epoch == governance.epoch.autonomy_epoch
            && self.clock.state_time < deadline.min(live.intent.expires_at)
    }

    /// Whether `subject` may end the waiting revocation whose latest intent is `intent`. Its proposer may. Once that
    /// proposer is revoked, so may every person and operator with the scope `organism`.
    pub(crate) fn may_end_revocation(&self, intent: IntentDigest, subject: &ClientIdentity) -> bool {
        let governs =
            matches!(subject.actor_kind, ActorKind::Human | ActorKind::Operator) && subject.has_scope(ORGANISM_REALM);
        let is_enrolled = |id| self.governance.as_ref().is_some_and(|it| it.enrolled(id).is_some());
        let mut without_intent = self
            .revocations
            .iter()
            .filter(|revocation| revocation.intent == intent && !self.has_open_intent(revocation));
        without_intent.any(|revocation| {
            revocation.proposer == subject.subject_id || (governs && !is_enrolled(&revocation.proposer))
        })
    }
}

/// Whether the action would end a subject, a key, a scope, a grant or a tier that is still in force. The replacement of
/// a key ends the old one.
fn takes_power_away(governance: &Governance, payload: &ActionPayload) -> bool {
    if let ActionPayload::SubjectChange(change) = payload {
        takes_from_subject(governance, change)
    } else if let ActionPayload::KeyChange(change) = payload
        && let KeyPayload::Revoke(id) | KeyPayload::Rotate { old_id: id, .. } = &**change
    {
        let key = governance.human_keys.get(id).map(|it| &it.key);
        key.is_some_and(|key| key.revoked_at.is_none() && governance.enrolled(&key.subject_id).is_some())
    } else if let ActionPayload::GrantChange(change) = payload {
        match &**change {
            GrantPayload::Revoke(id) => governance.grants.contains_key(id),
            GrantPayload::Demote { grant_id: id, tier } => {
                let grant = governance.grants.get(id).map(|it| &it.grant);
                grant.is_some_and(|grant| *tier < grant.restorable_tier.unwrap_or(grant.max_tier))
            }
            GrantPayload::Promote(_) | GrantPayload::Renew(_) | GrantPayload::Restore(_) => false,
        }
    } else {
        false
    }
}

fn takes_from_subject(governance: &Governance, change: &SubjectPayload) -> bool {
    let loses_scope = |current: &ClientIdentity, next: &[Name]| current.scopes.iter().any(|it| !next.contains(it));
    match change {
        SubjectPayload::Revoke(subject) => governance.enrolled(subject).is_some(),
        SubjectPayload::Rescope { subject_id: subject, scopes } => {
            governance.enrolled(subject).is_some_and(|it| loses_scope(it, scopes))
        }
        SubjectPayload::Rotate(next) => governance
            .enrolled(&next.subject_id)
            .is_some_and(|current| current.public_key != next.public_key || loses_scope(current, &next.scopes)),
        SubjectPayload::Enrol(_)
        | SubjectPayload::Admit(_)
        | SubjectPayload::AddRepository(_)
        | SubjectPayload::Readmit { .. } => false,
    }
}

/// Whether these declines end a revocation. A thief with the lost passkey can decline, and can stop all other persons.
/// So the decline of the revoked person alone ends nothing, and stopped persons count as able to approve.
pub(crate) fn is_declined(governance: &Governance, intent: &Intent, decliners: &BTreeSet<&SubjectId>) -> bool {
    let revoked_person = if let ActionPayload::SubjectChange(change) = &intent.payload
        && let SubjectPayload::Revoke(subject) = &**change
    {
        governance.subjects.get(subject).map(ClientIdentity::principal)
    } else if let ActionPayload::KeyChange(change) = &intent.payload
        && let KeyPayload::Revoke(key) = &**change
    {
        governance.human_keys.get(key).map(|it| &it.key.subject_id)
    } else {
        None
    };
    let remaining = Vec::from_iter(able_persons(governance, intent).difference(decliners).copied());
    decliners.iter().any(|it| Some(*it) != revoked_person)
        && !GroupTally::of(governance, intent, &remaining).is_complete()
}

/// Refuses a further revocation of a proposer who has too many waiting, so that the state stays bounded.
pub(crate) fn check_room(state: &Authority, intent: &Intent) -> Result<(), Refusal> {
    let of_proposer = state.revocations.iter().filter(|revocation| revocation.proposer == intent.proposer_subject_id);
    let others = of_proposer.filter(|it| it.payload != intent.payload).count();
    let has_room = others < INTENTS_OPEN_PER_SUBJECT_MAX || !takes_power_away(governance(state)?, &intent.payload);
    ensure(has_room, Refusal::LimitExceeded)
}

/// Keeps a waiting change of a subject from undoing the change in this event: it gives back neither a scope that the
/// subject loses now, nor a key that is superseded. Must run before the event is applied.
pub(crate) fn before_event(state: &mut Authority, event: &Event) {
    let (Event::SubjectChanged { subject: next }, Some(governance)) = (event, &state.governance) else { return };
    let Some(current) = governance.subjects.get(&next.subject_id) else { return };
    let is_kept = |scope: &Name| next.scopes.contains(scope) || !current.scopes.contains(scope);
    for revocation in &mut state.revocations {
        let ActionPayload::SubjectChange(change) = &mut revocation.payload else { continue };
        if let SubjectPayload::Rotate(rotated) = &**change
            && rotated.subject_id == next.subject_id
            && current.public_key != next.public_key
        {
            **change =
                SubjectPayload::Rescope { subject_id: rotated.subject_id.clone(), scopes: rotated.scopes.clone() };
        }
        if let SubjectPayload::Rescope { subject_id, scopes }
        | SubjectPayload::Rotate(ClientIdentity { subject_id, scopes, .. }) = &mut **change
            && *subject_id == next.subject_id
        {
            scopes.retain(is_kept);
        }
    }
}

/// Updates the waiting revocations after an event has been applied.
pub(crate) fn after_event(state: &mut Authority, event: &Event) {
    if let Event::Frozen { digest, .. } = event {
        remember(state, *digest);
    } else if let Event::FeatureLevelRaised { .. } = event {
        let open = Vec::from_iter(state.unfinished_intents().map(|(digest, _)| *digest));
        open.into_iter().for_each(|digest| remember(state, digest));
    } else if let Event::Withdrawn { intent_digest: digest, .. } = event {
        state.revocations.retain(|it| it.intent != *digest);
    } else if let Event::Declined { intent_digest: digest, .. } = event {
        state
            .revocations
            .retain_mut(|revocation| revocation.intent != *digest || drop_new_passkey(&mut revocation.payload));
    } else if let Event::GrantGiven { replaces: Some(old), grant } | Event::GrantDemoted { old_id: old, grant } = event
    {
        // A grant's id is its digest, so a reset or a renewal gives the grant another id.
        for revocation in &mut state.revocations {
            if let ActionPayload::GrantChange(change) = &mut revocation.payload
                && let GrantPayload::Revoke(id) | GrantPayload::Demote { grant_id: id, .. } = &mut **change
                && id == old
            {
                *id = grant.id();
            }
        }
        forget_those_in_force(state);
    } else if let Event::SubjectChanged { .. } | Event::HumanKeyChanged { .. } | Event::GrantRevoked { .. } = event {
        forget_those_in_force(state);
    }
}

fn forget_those_in_force(state: &mut Authority) {
    if let Some(governance) = &state.governance {
        state.revocations.retain(|revocation| takes_power_away(governance, &revocation.payload));
    }
}

/// Turns the declined replacement of a passkey into the revocation of the old one, which is still lost. Returns whether
/// the action was a replacement.
fn drop_new_passkey(payload: &mut ActionPayload) -> bool {
    let ActionPayload::KeyChange(change) = payload else { return false };
    let KeyPayload::Rotate { old_id: old, .. } = **change else { return false };
    **change = KeyPayload::Revoke(old);
    true
}

/// Remembers a live intent if it is a revocation. It replaces an earlier intent of its proposer for the same action.
fn remember(state: &mut Authority, digest: IntentDigest) {
    let Some((live, governance)) = state.intents.get(&digest).zip(state.governance.as_ref()) else { return };
    if governance.feature_level < STOP_LEVEL
        || !takes_power_away(governance, &live.intent.payload)
        || Bug::RevocationIsLost.planted()
    {
        return;
    }
    let proposer = live.intent.proposer_subject_id.clone();
    let revocation = WaitingRevocation { payload: live.intent.payload.clone(), proposer, intent: digest };
    let is_same =
        |other: &WaitingRevocation| other.payload == revocation.payload && other.proposer == revocation.proposer;
    if let Some(index) = state.revocations.iter().position(is_same) {
        let earlier = state.revocations.remove(index);
        // A stop leaves its void intents in the state, where they would fill the proposer's quota.
        let is_undecided = state.intents.get(&earlier.intent).is_some_and(|it| it.stage == IntentStage::Frozen);
        if is_undecided && !state.has_open_intent(&earlier) {
            end_intent(state, &earlier.intent);
        }
    }
    state.revocations.push(revocation);
}

/// The revocations that need a new intent now. None does during a stop, because the reset would void that intent.
pub(crate) fn without_intent(state: &Authority) -> impl Iterator<Item = &WaitingRevocation> {
    state.revocations.iter().filter(|revocation| state.stops.is_empty() && !state.has_open_intent(revocation))
}

/// The proposal for the next intent of a revocation. It names no grant, so persons decide.
pub(crate) fn proposal(state: &Authority, revocation: &WaitingRevocation) -> Result<ActionProposal, Refusal> {
    let payload = revocation.payload.clone();
    let realm = Name::new(ORGANISM_REALM).map_err(|_| Refusal::NotCanonical)?;
    let expires_at = state.clock.state_time.saturating_add(LIFETIME_MS);
    Ok(ActionProposal {
        expected_store_version: state.resources.get(&payload.resource().id()).map_or(0, |it| it.store_version),
        ..ActionProposal::new(realm, payload, RollbackPlan::FreezeRef, expires_at, ACTIVATION_MS)
    })
}

/// The event id for the next intent of a revocation.
pub(crate) fn event_id(revocation: &WaitingRevocation) -> EventId {
    EventId(revocation.intent.0)
}
