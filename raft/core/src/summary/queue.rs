//! The lines about an intent's landing request, and about the approval of its change.

use redlatch_types::records::{ChangeApprovalV1, SovereignActionIntentV1};

use super::head;

/// Persons sign this sentence, so it must never change.
const HOLDS: &str = "on any head where the touched paths, the commit messages and the files that define checks are the \
                     same, if all checks pass there";

pub(super) fn terms(intent: &SovereignActionIntentV1) -> Vec<(&'static str, String)> {
    let request = intent.request_optional.iter();
    let mut terms =
        Vec::from_iter(request.map(|it| ("request", format!("{} ({} {})", it.request_id, it.method, head(&it.head)))));
    match intent.change_optional.as_deref() {
        Some(ChangeApprovalV1::Review(change, earlier)) => {
            terms.extend([("change", change.to_string()), ("approval holds", HOLDS.to_owned())]);
            let shown = earlier.iter().map(|it| format!("{}..{}", head(&it.land.old), head(&it.land.new)));
            terms.extend(shown.map(|it| ("shown before as", it)));
        }
        Some(ChangeApprovalV1::Approved(change, review)) => {
            terms.extend([("change", change.to_string()), ("approved in", review.intent_digest.to_string())]);
        }
        None => {}
    }
    terms
}
