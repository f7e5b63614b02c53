//! Renders the lines of a summary that concern the landing queue: an intent's landing request, the review in which
//! persons approve its change, and the rules for pull requests on a forge.

use redlatch_types::records::{ChangeApproval, Intent, PullRequestRules};

use crate::summary::head_text;
use crate::summary::records::SummaryLine;

/// Tells persons where their approval of a change stays valid. They sign this sentence, so it must never change.
const HOLDS: &str = "on any head where the touched paths, the commit messages and the files that define checks are the \
                     same, if all checks pass there";

pub(crate) fn lines(intent: &Intent) -> Vec<SummaryLine> {
    let request = intent.request.iter();
    let mut lines = Vec::from_iter(request.map(|request| {
        ("request", format!("{} ({} {})", request.request_id, request.method, head_text(&request.head)))
    }));
    lines.extend(intent.asker().map(|it| ("asked by", it.signed_text())));
    match intent.change.as_deref() {
        // The intent is a review. `earlier` is the request's previous review, if it had one.
        Some(ChangeApproval::Review { change_digest: change, previous: earlier }) => {
            lines.extend([("change", change.to_string()), ("approval holds", HOLDS.to_owned())]);
            let shown = earlier
                .iter()
                .map(|review| format!("{}..{}", head_text(&review.land.old), head_text(&review.land.new)));
            lines.extend(shown.map(|it| ("shown before as", it)));
        }
        // The intent is the final landing, and relies on an approved review.
        Some(ChangeApproval::Approved { change_digest: change, review }) => {
            lines.extend([("change", change.to_string()), ("approved in", review.intent_digest.to_string())]);
        }
        None => {}
    }
    lines
}

/// The rules for the pull requests of one repository.
pub(crate) fn forge_rules(rules: &PullRequestRules) -> Vec<SummaryLine> {
    let PullRequestRules { repository, accounts, others, approvals } = rules;
    let named = accounts.iter().map(|(id, subject)| format!("forge account {id} asks as {subject}, with its grant"));
    let others = others.iter().map(|subject| format!("other writers ask as {subject}, and persons decide"));
    let texts = named.chain(others).chain([format!("approvals on the forge: {approvals}")]);
    texts.map(|rule| ("pull requests", format!("in {repository}, {rule}"))).collect()
}
