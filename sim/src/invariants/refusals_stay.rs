//! `refusals_stay`: work that a person has taken out of the queue lands neither inside a child nor as a copy.

use redlatch_types::records::{AuthorityVariant, RequestEnd};

use super::Invariant;
use crate::requests::{Request, Requests};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "refusals_stay",
    statement: "a child lands only after its parent, and only persons decide a later request with the lines of a removed one",
    reason: "otherwise another agent or a rebase overrules a person",
    check: |history| history.journal.requests.check(|it| find_contradiction(&history.journal.requests, it)),
};

fn find_contradiction(all: &Requests, request: &Request) -> Option<&'static str> {
    let claim = request.intents.values().find(|it| it.claimed_at.is_some())?;
    let parent = request.parent.and_then(|it| all.by_id.get(&it));
    if parent.is_some_and(|it| it.cause() != Some(RequestEnd::Landed)) {
        return Some("is claimed although its parent has not landed");
    }
    let files = &request.lines.as_ref()?.files;
    let removed = all.by_id.values().filter(|it| it.cause() == Some(RequestEnd::Removed));
    let earlier = removed.filter(|it| it.end.as_ref().is_some_and(|(at, _)| *at < request.requested_at));
    let repeats = earlier.flat_map(|it| &it.lines).flat_map(|it| &it.files).any(|it| files.contains(it));
    let is_alone = claim.record.required_authority_variant != AuthorityVariant::Human;
    (repeats && is_alone).then_some("lands removed work without persons")
}
