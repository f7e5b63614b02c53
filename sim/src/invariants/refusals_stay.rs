//! `refusals_stay`: work that a person has removed from the landing queue does not land through another request.
//!
//! A request that builds on another request may land only after that one. A request that changes the same lines as a
//! removed request needs a decision of persons.

use redlatch_types::records::{AuthorityVariant, RequestEnd};

use super::Invariant;
use crate::requests::{Request, Requests};

pub(super) const INVARIANT: Invariant = Invariant {
    id: "refusals_stay",
    statement: "a child lands only after its parent, and only persons decide a later request with the lines of a removed one",
    reason: "otherwise another agent or a rebase overrules a person",
    check: |observed| {
        observed.journal.requests.check(|request| find_contradiction(&observed.journal.requests, request))
    },
};

fn find_contradiction(all: &Requests, request: &Request) -> Option<&'static str> {
    let claimed_intent = request.intents.values().find(|it| it.claimed_at.is_some())?;
    let parent = request.parent.and_then(|it| all.by_id.get(&it));
    if parent.is_some_and(|parent| parent.cause() != Some(RequestEnd::Landed)) {
        return Some("is claimed although its parent has not landed");
    }
    let files = &request.lines.as_ref()?.files;
    let removed = all.by_id.values().filter(|other| other.cause() == Some(RequestEnd::Removed));
    let earlier = removed.filter(|other| other.end.as_ref().is_some_and(|(at, _)| *at < request.requested_at));
    let repeats_removed_lines = earlier.flat_map(|it| &it.lines).flat_map(|it| &it.files).any(|it| files.contains(it));
    let is_without_persons = claimed_intent.record.required_authority_variant != AuthorityVariant::Human;
    (repeats_removed_lines && is_without_persons).then_some("lands removed work without persons")
}
