//! Renders the lines of a summary that concern the landing queue: an intent's landing request, the review in which
//! persons approve its change, and the rules for pull requests on a forge.

use redlatch_types::records::{ChangeApproval, Intent, PullRequestRules};

use super::head;

/// Tells persons where their approval of a change stays valid. They sign this sentence, so it must never change.
const HOLDS: &str = "on any head where the touched paths, the commit messages and the files that define checks are the \
                     same, if all checks pass there";

pub(super) fn terms(intent: &Intent) -> Vec<(&'static str, String)> {
    let request = intent.request.iter();
    let mut terms =
        Vec::from_iter(request.map(|it| ("request", format!("{} ({} {})", it.request_id, it.method, head(&it.head)))));
    terms.extend(intent.asker().map(|it| ("asked by", it.signed_text())));
    match intent.change.as_deref() {
        // The intent is a review. `earlier` is the request's previous review, if it had one.
        Some(ChangeApproval::Review(change, earlier)) => {
            terms.extend([("change", change.to_string()), ("approval holds", HOLDS.to_owned())]);
            let shown = earlier.iter().map(|it| format!("{}..{}", head(&it.land.old), head(&it.land.new)));
            terms.extend(shown.map(|it| ("shown before as", it)));
        }
        // The intent is the final landing, and relies on an approved review.
        Some(ChangeApproval::Approved(change, review)) => {
            terms.extend([("change", change.to_string()), ("approved in", review.intent_digest.to_string())]);
        }
        None => {}
    }
    terms
}

/// The rules for the pull requests of one repository.
pub(super) fn forge_rules(it: &PullRequestRules) -> Vec<(&'static str, String)> {
    let PullRequestRules { repository, accounts, others, approvals } = it;
    let named = accounts.iter().map(|(id, subject)| format!("forge account {id} asks as {subject}, with its grant"));
    let others = others.iter().map(|it| format!("other writers ask as {it}, and persons decide"));
    let rules = named.chain(others).chain([format!("approvals on the forge: {approvals}")]);
    rules.map(|it| ("pull requests", format!("in {repository}, {it}"))).collect()
}
