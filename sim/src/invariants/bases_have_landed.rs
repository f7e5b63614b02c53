//! `bases_have_landed`: the result of a check counts for a landing request only after the request's base has landed.
//!
//! The landing queue builds and checks a request ahead of time, on top of earlier requests that may never land.

use redlatch_types::Refusal;
use redlatch_types::records::RequestEnd;

use super::Invariant;
use crate::requests::Request;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "bases_have_landed",
    statement: "an intent of a request is frozen, and a request is blamed, only on a base that has landed",
    reason: "otherwise an entry lands or fails for the work of another agent",
    check: |observed| observed.journal.requests.check(find_contradiction),
};

fn find_contradiction(request: &Request) -> Option<&'static str> {
    if request.intents.values().any(|it| !it.has_landed_base) {
        return Some("has an intent on a base that has not landed");
    }
    let (_, end) = request.end.as_ref()?;
    let has_failed_for_its_build = [RequestEnd::CheckFailed, RequestEnd::Conflict, RequestEnd::Empty]
        .contains(&end.cause)
        || end.refusal == Some(Refusal::StaleHead) && request.base.is_some();
    (has_failed_for_its_build && !request.has_landed_base).then_some("is blamed on a base that has not landed")
}
