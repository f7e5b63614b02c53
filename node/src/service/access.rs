//! Refuses the calls of revoked subjects.
//!
//! A revoked gate may still have to undo effects and to report outcomes. So it may still make the calls that this
//! work needs, but it may never stream the journal.

use redlatch_base::{PeerIdentity, Role};
use redlatch_journal::authority::{EffectStage, TransactionStage};
use redlatch_journal::{Authority, IndexKey};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1::LeafAt;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::records::ClientIdentity;
use redlatch_types::{Digest, IntentDigest, SubjectId, TransactionId};
use tonic::Status;

/// Who may make a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RequiredAccess {
    /// Every caller that is not revoked.
    Enrolled,
    /// Also a revoked gate, while it has an effect or a rollback to finish.
    Finishing,
    /// Also any revoked gate. The gate needs these calls to find out whether it has work to finish.
    AnyGate,
}

/// The subject that the caller's certificate names, if it is revoked.
pub(super) fn revoked<'a>(authority: &'a Authority, caller: &PeerIdentity) -> Option<&'a ClientIdentity> {
    let subjects = &authority.governance.as_ref()?.subjects;
    let subject = subjects.get(&caller.name.parse().ok()?)?;
    (!caller.role.is_in_roster() && subject.revoked_at.is_some()).then_some(subject)
}

/// Refuses a revoked caller, unless `access` includes it.
pub(super) fn check(authority: &Authority, caller: &PeerIdentity, access: RequiredAccess) -> Result<(), Status> {
    let Some(subject) = revoked(authority, caller) else {
        return Ok(());
    };
    let is_allowed = caller.role == Role::Gate
        && match access {
            RequiredAccess::Enrolled => false,
            RequiredAccess::Finishing => has_work(authority, &subject.subject_id),
            RequiredAccess::AnyGate => true,
        };
    if is_allowed { Ok(()) } else { Err(NoAnswer::Denied.status(format!("{} is revoked", subject.subject_id))) }
}

/// Whether this gate has a rollback that is not done, or an effect without an outcome.
fn has_work(authority: &Authority, gate: &SubjectId) -> bool {
    let mut open = authority.effects_in_world().filter_map(|(_, transaction)| match &transaction.stage {
        TransactionStage::Committed { marker, effect: EffectStage::Claimed { .. } | EffectStage::Unknown } => {
            authority.intents.get(&marker.intent_digest)
        }
        _ => None,
    });
    has_rollback(authority, gate.as_str())
        || open.any(|tracked| tracked.intent.executor_subject_id.as_ref() == Some(gate))
}

/// Whether this executor has a rollback that is not done.
pub(super) fn has_rollback(authority: &Authority, executor: &str) -> bool {
    authority
        .rollbacks
        .values()
        .any(|rollback| !rollback.is_done() && rollback.order.executor_subject_id.as_str() == executor)
}

/// Returns the access that is needed to read one leaf.
///
/// A revoked gate may read only the leaves of an action, and must ask by the action's digest. If it could ask by
/// position or number, it could read the whole journal.
pub(super) fn to_leaf(leaf: Option<&LeafAt>) -> RequiredAccess {
    let Some(At::IndexKey(key)) = leaf.and_then(|it| it.at.as_ref()) else {
        return RequiredAccess::Enrolled;
    };
    // The keys of an action have one byte for their kind, and then a digest.
    let Some(digest) = key.get(1..).and_then(|it| it.try_into().ok()).map(Digest) else {
        return RequiredAccess::Enrolled;
    };
    let action_keys = [
        IndexKey::Frozen(IntentDigest(digest)),
        IndexKey::Authorized(IntentDigest(digest)),
        IndexKey::Committed(TransactionId(digest)),
    ];
    if action_keys.into_iter().any(|it| it.to_bytes() == *key) {
        RequiredAccess::Finishing
    } else {
        RequiredAccess::Enrolled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revoked_gate_gets_no_leaf_that_it_could_count_up_to() {
        let access = |at| to_leaf(Some(&LeafAt { at: Some(at) }));
        let by_key = |key: IndexKey| access(At::IndexKey(key.to_bytes()));
        assert_eq!(access(At::Position(1)), RequiredAccess::Enrolled);
        assert_eq!(by_key(IndexKey::MissionEnd(1)), RequiredAccess::Enrolled);
        assert_eq!(by_key(IndexKey::Frozen(IntentDigest(Digest::ZERO))), RequiredAccess::Finishing);
    }
}
