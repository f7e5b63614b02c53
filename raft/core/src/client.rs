//! The checks that are common to all client commands. Each handler of such a command calls `check_client` first.
//!
//! The signed envelope of a command names the caller, an event id, an expiry and the payload's digest. A command that
//! repeats a known event id with the same payload gets the first outcome, and changes nothing.

use redlatch_types::event::{Acceptance, Origination};
use redlatch_types::limits::{COMMAND_EXPIRY_AHEAD_MS_MAX, IDEMPOTENCY_PER_SUBJECT_MAX};
use redlatch_types::records::{ActionProposal, ActorKind, ChallengeRequest, ClientIdentity, CommandHeader, Withdrawal};
use redlatch_types::{Digest, MissionId, Refusal, SubjectId};

use crate::admit::ClientCommand;
use crate::authority::{Authority, Governance};
use crate::guard::{check_scope, ensure, governance, require};
use crate::planted::Bug;

/// The result of [`check_client`]: a new command, or the first outcome of a repeat.
pub(crate) enum ClientCheck<'a> {
    /// A new command of this subject.
    New(&'a ClientIdentity),
    /// A repeat, with the first outcome.
    Repeat(Acceptance),
}

/// The values of a payload that the signed envelope may state as well. If the envelope states a value, both must agree.
pub(crate) trait EnvelopeFields {
    fn target(&self) -> Digest;
    fn mission(&self) -> Option<&MissionId> {
        None
    }
    fn store_version(&self) -> Option<u64> {
        None
    }
    fn delegation(&self) -> Option<Digest> {
        None
    }
    fn block(&self) -> Option<Digest> {
        None
    }
}

impl EnvelopeFields for ActionProposal {
    fn mission(&self) -> Option<&MissionId> {
        self.mission_id.as_ref()
    }
    fn store_version(&self) -> Option<u64> {
        Some(self.expected_store_version)
    }
    fn target(&self) -> Digest {
        self.payload.candidate_digest()
    }
    fn delegation(&self) -> Option<Digest> {
        self.delegation_grant_digest
    }
    fn block(&self) -> Option<Digest> {
        self.block_id()
    }
}

impl EnvelopeFields for Withdrawal {
    fn target(&self) -> Digest {
        self.intent_digest.0
    }
}

impl EnvelopeFields for ChallengeRequest {
    fn target(&self) -> Digest {
        self.intent_digest.0
    }
}

/// Checks that the payload agrees with everything that the envelope names. Refuses fields that the
/// journal cannot compare, so that no signed field is ignored.
fn check_envelope_fields(
    governance: &Governance,
    envelope: &CommandHeader,
    payload: &impl EnvelopeFields,
) -> Result<(), Refusal> {
    let incomparable = envelope.capability_id.is_some()
        || envelope.mission_head_id.is_some()
        || (envelope.block_id.is_some() && governance.constitution.blocks.is_empty())
        || envelope.receipt_id.is_some()
        || envelope.presence_id.is_some();
    if incomparable {
        return Err(Refusal::NotSupported);
    }
    fn agrees<T: PartialEq>(named: Option<T>, payload: Option<T>) -> bool {
        named.is_none() || named == payload
    }
    let agree = agrees(envelope.mission_id.as_ref(), payload.mission())
        && agrees(envelope.store_version, payload.store_version())
        && envelope.target_digest.is_none_or(|named| named == payload.target())
        && agrees(envelope.block_id, payload.block())
        && agrees(envelope.delegation_id, payload.delegation());
    ensure(agree, Refusal::CandidateMismatch)
}

/// Checks that the caller may send commands, and that this command is within its lifetime. Returns the caller, or the
/// first outcome if the command is a repeat.
pub(crate) fn check_client<'a, T: EnvelopeFields>(
    state: &'a Authority,
    command: &ClientCommand<T>,
) -> Result<ClientCheck<'a>, Refusal> {
    let governance = governance(state)?;
    let envelope = command.envelope.record();
    check_scope(governance, command.envelope.scope())?;
    let subject = governance.subject_by_key(command.envelope.key()).ok_or(Refusal::Unauthorized)?;
    // The signing key says who the caller is. A name in the body must agree with it.
    let names_itself = envelope.actor_id == subject.subject_id
        && envelope.issuer == subject.subject_id
        && envelope.actor_kind == subject.actor_kind;
    require(names_itself, Refusal::Unauthorized, Bug::CallerFromTheBody)?;
    // A brain only advises, so it may send no command.
    if subject.actor_kind == ActorKind::Brain {
        return Err(Refusal::Unauthorized);
    }
    check_envelope_fields(governance, envelope, &command.payload)?;
    let now = state.clock.state_time;
    if envelope.expires_at <= now {
        return Err(Refusal::Expired);
    }
    if envelope.issued_at > now || envelope.expires_at - now > COMMAND_EXPIRY_AHEAD_MS_MAX {
        return Err(Refusal::TimeStale);
    }
    let remembered = state.idempotency.get(&subject.subject_id);
    if let Some(first) = remembered.and_then(|m| m.get(&envelope.event_id)) {
        let is_same_payload = first.payload_digest == envelope.payload_digest;
        return if is_same_payload && !Bug::RepeatRefused.planted() {
            Ok(ClientCheck::Repeat(first.accepted.clone()))
        } else {
            Err(Refusal::IdempotencyConflict)
        };
    }
    if remembered.is_some_and(|m| m.len() >= IDEMPOTENCY_PER_SUBJECT_MAX) {
        return Err(Refusal::LimitExceeded);
    }
    Ok(ClientCheck::New(subject))
}

/// Returns the record of who has sent the command, with its signed bytes. The command's event contains this record.
pub(crate) fn origination<T>(command: &ClientCommand<T>, subject: &SubjectId) -> Box<Origination> {
    let envelope = command.envelope.record();
    Box::new(Origination {
        subject_id: subject.clone(),
        event_id: envelope.event_id,
        payload_digest: envelope.payload_digest,
        expires_at: envelope.expires_at,
        envelope: command.envelope.envelope().clone(),
        payload: command.payload_bytes.clone(),
    })
}
