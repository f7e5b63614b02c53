//! Finds the subjects that an admission names.

use redlatch_client::in_force::InForce;
use redlatch_types::records::ClientIdentity;

/// The subject with this name, unless it is revoked.
pub(super) fn active_subject<'a>(rules: &'a InForce, name: &str) -> Option<&'a ClientIdentity> {
    let mut subjects = rules.subjects.iter();
    subjects.find(|subject| subject.subject_id.as_str() == name && subject.revoked_at.is_none())
}
