//! Checks the WebAuthn assertion in a person's answer, by the rules of the organism's feature level.
//!
//! `admit` checks the signature. `decide` calls this module for the rest, which depends on the state: credential,
//! challenge, origin, presence and counter.

use redlatch_types::records::{ApprovalChallenge, HumanApproval, KeySite, Text};
use redlatch_types::{Digest, Refusal, SubjectId};

use super::{can_hold_keys, is_usable_key};
use crate::admit::SignedApproval;
use crate::authority::{Authority, Governance, HumanKey};
use crate::guard::require;
use crate::planted::Bug;
use crate::webauthn::{self, Assertion, AssertionRefused, Credential, CredentialKey, VerifiedAssertion};

/// [`webauthn::verify`], or [`webauthn::check_claims`] if the signature is checked already.
type AssertionCheck = fn(&Credential<'_>, &Digest, &Assertion<'_>) -> Result<VerifiedAssertion, AssertionRefused>;

/// Checks the contents of the assertion. `admit` has already checked the signature.
pub(crate) fn check_assertion(
    state: &Authority,
    governance: &Governance,
    expected: &Digest,
    enrolled: &HumanKey,
    approval: &SignedApproval,
) -> Result<(), Refusal> {
    let record = approval.record();
    let check = webauthn::check_claims;
    let result = run_check(state, governance, expected, enrolled, record, check);
    match result.ok_or(Refusal::BadAssertion)? {
        Ok(_) => Ok(()),
        Err(AssertionRefused::CounterNotGreater) if state.records_approvals() => {
            // Always refuses, unless the bug is planted.
            require(false, Refusal::CounterNotGreater, Bug::CounterIgnored)
        }
        Err(_) => Err(Refusal::BadAssertion),
    }
}

/// Checks that an enrolled person has signed `expected` with a usable key, and returns that person. This is for answers
/// that are not about an intent, such as those in a mission. They have no stored challenge, so the approval's challenge
/// id must be `expected` itself.
pub(crate) fn check_person_signed<'a>(
    state: &Authority,
    governance: &'a Governance,
    expected: &Digest,
    approval: &SignedApproval,
) -> Result<&'a SubjectId, Refusal> {
    let record = approval.record();
    let enrolled = governance
        .human_keys
        .get(&record.key_id)
        .filter(|stored| stored.key.public_key == record.public_key)
        .ok_or(Refusal::BadAssertion)?;
    let person = governance.enrolled(&enrolled.key.subject_id);
    let can_answer = person.is_some_and(|identity| can_hold_keys(identity, governance.feature_level))
        && is_usable_key(governance, &enrolled.key);
    if !can_answer {
        return Err(Refusal::ApproverExcluded);
    }
    if record.challenge_id.0 != *expected {
        return Err(Refusal::BadAssertion);
    }
    check_assertion(state, governance, expected, enrolled, approval)?;
    Ok(&enrolled.key.subject_id)
}

/// The exact reason why an authenticator's answer does not count. The journal's refusal only says
/// [`Refusal::BadAssertion`] or [`Refusal::CounterNotGreater`]. `None` if the answer is good, or if
/// the challenge or the key is unknown. Pass `decline_reason` for a decline, and `None` for an approval.
pub fn explain_answer(
    state: &Authority,
    record: &HumanApproval,
    decline_reason: Option<&Text>,
) -> Option<AssertionRefused> {
    let governance = state.governance.as_ref()?;
    let challenge = state.challenges.get(&record.challenge_id)?;
    let enrolled = governance.human_keys.get(&record.key_id)?;
    let expected = to_sign(governance, challenge, decline_reason);
    let check = webauthn::verify;
    run_check(state, governance, &expected, enrolled, record, check)?.err()
}

/// Runs `check` on the record's assertion and the enrolled key, and returns its result. `None` if the constitution no
/// longer lists the key's relying party, or if the key cannot be decoded.
fn run_check(
    state: &Authority,
    governance: &Governance,
    expected: &Digest,
    enrolled: &HumanKey,
    record: &HumanApproval,
    check: AssertionCheck,
) -> Option<Result<VerifiedAssertion, AssertionRefused>> {
    // A credential works for one relying party only (WebAuthn L3 §5.8.3).
    let KeySite { rp_id, origins } = governance.constitution.relying_party_of(&enrolled.key)?;
    let origins: Vec<&str> = origins.iter().map(Text::as_str).collect();
    let key = CredentialKey::from_cose(&enrolled.key.public_key.0).ok()?;
    let credential = Credential {
        id: &enrolled.key.credential_id.0,
        key: &key,
        rp_id: rp_id.as_str(),
        origins: &origins,
        counter: enrolled.counter,
        backup_eligible: enrolled.key.backup_eligible,
    };
    let assertion = SignedApproval::assertion(record, &enrolled.key.credential_id.0);
    // Below `APPROVAL_LEVEL`, the ignored parts must be well formed too. Builds for those levels refuse other
    // assertions in `admit` and write no leaf, and all nodes must reach the same result.
    if !state.records_approvals()
        && let Err(refused) = webauthn::check_ignored_parts(assertion.authenticator_data)
    {
        return Some(Err(refused));
    }
    Some(check(&credential, expected, &assertion))
}

/// What the authenticator must sign to approve, or to decline for this reason.
pub(crate) fn to_sign(governance: &Governance, challenge: &ApprovalChallenge, decline_reason: Option<&Text>) -> Digest {
    let approval = webauthn::challenge(
        &governance.scope(),
        &challenge.nonce,
        &challenge.binding.intent_digest,
        &Digest::of(&challenge.canonical_summary.0),
        &challenge.approver_subject_id,
    );
    match decline_reason {
        Some(reason) if !Bug::ApprovalDeclines.planted() => webauthn::decline_challenge(&approval, reason),
        _ => approval,
    }
}
