//! Decides which persons may answer about an intent or a mission, with which keys, and how many must approve.
//!
//! `assertion` checks the answer of a passkey, and `tally` counts approvals.

mod assertion;
mod tally;

use std::collections::BTreeSet;

use redlatch_types::limits::{APPROVAL_LEVEL, TEAM_LEVEL};
use redlatch_types::records::{ActionPayload, ClientIdentity, EnrolledKey, Intent, RedScope};
use redlatch_types::{Refusal, SubjectId};

pub use assertion::explain_answer;
pub(crate) use assertion::{check_assertion, check_person_signed, to_sign};
pub(crate) use tally::{GroupTally, members_among};

use crate::authority::{Authority, Governance};
use crate::guard::{ensure, require};
use crate::planted::Bug;

/// Whether the subject can hold approval keys. From [`APPROVAL_LEVEL`] on, a further client of a person cannot hold
/// keys, because that person could then approve twice.
pub(crate) fn can_hold_keys(subject: &ClientIdentity, feature_level: u64) -> bool {
    feature_level < APPROVAL_LEVEL || *subject.person() == subject.subject_id
}

/// Whether the key is not revoked, the constitution lists its relying party, and the kernel allows its attestation
/// class.
pub(crate) fn is_usable_key(governance: &Governance, key: &EnrolledKey) -> bool {
    key.revoked_at.is_none()
        && governance.constitution.relying_party_of(key).is_some()
        && governance.kernel.human_attestation_classes.contains(&key.attestation_class)
}

/// Whether the key is usable, and may decide every class of action in the intent.
pub(crate) fn may_approve(governance: &Governance, intent: &Intent, key: &EnrolledKey) -> bool {
    let Governance { constitution, kernel, feature_level, .. } = governance;
    intent.classes().all(|class| constitution.lets_decide(key, class, kernel, *feature_level))
        && is_usable_key(governance, key)
}

/// Whether the person's scopes include the realm of the action. Below [`TEAM_LEVEL`], scopes do not restrict approvals,
/// so this is always true.
fn is_in_scope(governance: &Governance, intent: &Intent, person: &SubjectId) -> bool {
    governance.feature_level < TEAM_LEVEL
        || governance.enrolled(person).is_some_and(|identity| identity.has_scope(intent.payload.resource().realm()))
}

/// Whether the intent names the person as an owner.
pub(crate) fn is_owner(intent: &Intent, person: &SubjectId) -> bool {
    intent.needed_owners().iter().any(|it| it.persons.contains(person))
}

/// Refuses an approver who is involved in the action as its proposer, caller or subject, or who lacks its scope.
/// All clients of a person count as that person.
pub(crate) fn check_approver(governance: &Governance, intent: &Intent, approver: &SubjectId) -> Result<(), Refusal> {
    governance
        .enrolled(approver)
        .filter(|subject| can_hold_keys(subject, governance.feature_level))
        .ok_or(Refusal::ApproverExcluded)?;
    let has_involved_client =
        governance.subjects.values().any(|client| client.person() == approver && intent.involves(&client.subject_id));
    let excluded = has_involved_client || intent.involves(approver);
    require(!excluded, Refusal::ApproverExcluded, Bug::ProposerApproves)?;
    // An owner may answer about a change that concerns their rule, even without the scope `organism`. That approval
    // counts only for the group of owners, and not towards the usual number.
    let is_about_own_rule = || !intent.action.is_external() && is_owner(intent, approver);
    ensure(is_in_scope(governance, intent, approver) || is_about_own_rule(), Refusal::OutsideScope)
}

/// The persons who could approve the intent, if no stop named them.
pub(crate) fn able_persons<'a>(governance: &'a Governance, intent: &Intent) -> BTreeSet<&'a SubjectId> {
    let keys = governance.human_keys.values().map(|enrolled| &enrolled.key);
    keys.filter(|key| may_approve(governance, intent, key))
        .map(|key| &key.subject_id)
        .filter(|person| check_approver(governance, intent, person).is_ok())
        .collect()
}

/// The number of approvals that the constitution in force requires. An amendment that changes this number is still
/// decided under the old number.
pub(crate) fn approvals_required(governance: &Governance, intent: &Intent) -> u64 {
    let mut required = governance.constitution.human_approvals_required;
    if let ActionPayload::ConstitutionAmend(amend) = &intent.payload
        && Bug::AmendmentApprovesItself.planted()
    {
        required = amend.constitution.human_approvals_required;
    }
    required.max(1)
}

/// Whether the intent is a reset that stopped persons may approve. They may if too few unstopped persons are able to
/// approve it. Otherwise one person could stop all others for good.
///
/// The reset must also end every stop that names a person. Otherwise one person could use this exception to be freed
/// alone. A person who declines still counts as able, so a decline never hands the decision to the stopped persons.
pub(crate) fn needs_stopped_persons(state: &Authority, intent: &Intent) -> bool {
    let (ActionPayload::ResetFrozen(reset), Some(governance)) = (&intent.payload, &state.governance) else {
        return false;
    };
    let stops_of = |person: &SubjectId| {
        let scope = RedScope::Subject(person.clone());
        state.stops.values().filter(move |it| it.scopes.contains(&scope))
    };
    let able = able_persons(governance, intent);
    let unstopped = able.iter().filter(|it| stops_of(it).next().is_none());
    let mut persons = governance.human_keys.values().map(|it| &it.key.subject_id);
    persons.all(|person| stops_of(person).all(|it| reset.grounds.contains(&it.number)))
        && (unstopped.count() as u64) < approvals_required(governance, intent)
}
