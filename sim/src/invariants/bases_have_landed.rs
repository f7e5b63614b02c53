//! `bases_have_landed`: the result of a check counts for a landing request only after the request's base has landed.
//!
//! The landing queue builds and checks a request ahead of time, on top of earlier requests that may never land. The
//! commit below the build is its *base*. A request is *blamed* if it ends because of its build: the check fails, the
//! change conflicts or is empty, or the head is stale.

use redlatch_types::Refusal;
use redlatch_types::records::RequestEnd;

use super::Invariant;
use crate::requests::Request;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "bases_have_landed",
    statement: "an intent of a request is frozen, and a request is blamed, only on a base that has landed",
    reason: "otherwise an entry lands or fails for the work of another agent",
    check: |history| history.journal.requests.check(find_contradiction),
};

fn find_contradiction(request: &Request) -> Option<&'static str> {
    if request.intents.values().any(|it| !it.has_landed_base) {
        return Some("has an intent on a base that has not landed");
    }
    let (_, end) = request.end.as_ref()?;
    let is_blamed = [RequestEnd::CheckFailed, RequestEnd::Conflict, RequestEnd::Empty].contains(&end.cause)
        || end.refusal == Some(Refusal::StaleHead) && request.base.is_some();
    (is_blamed && !request.has_landed_base).then_some("is blamed on a base that has not landed")
}
