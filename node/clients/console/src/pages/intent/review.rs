//! The parts of an intent's page that concern reviews. In the landing queue, persons approve a change in a *review*: an
//! intent that stays open when the branch moves. The final landing then uses the review's approvals.
//!
//! The page says what a review covers, what is new since an earlier review, and which review decides a landing.

use maud::{Html, html};
use redlatch_types::records::{ChangeApproval, Intent};

use crate::ConsoleContext;
use crate::change::compare::{CommitRange, Comparison};
use crate::change::view;
use crate::html::{problem, short_id};

/// For a review, says what an approval covers. For a final landing, links to the review that persons have approved.
pub(super) fn approval(change: &ChangeApproval) -> Html {
    html! {
        div #approval {
            @match change {
                ChangeApproval::Review { .. } => {
                    "It holds for this change, also on later heads of the branch, if all checks pass there."
                    span.about { "Persons decide again if a touched file, a commit message or a file that defines a check differs." }
                }
                ChangeApproval::Approved { review, .. } => {
                    "Persons have approved this change in " a href={ "/intents/" (review.intent_digest) } { "review " (short_id(review.intent_digest)) } "."
                    span.about { "Verifiers must confirm that this commit is the same change. No person is asked again." }
                }
            }
        }
    }
}

/// What is new since the request's earlier review. Empty if there was no earlier review, or if the current change
/// (`now`) could not be read.
pub(super) async fn since(context: &ConsoleContext, intent: &Intent, now: Option<&Comparison>) -> Html {
    let (Some(ChangeApproval::Review { previous: Some(earlier), .. }), Some(now)) = (intent.change.as_deref(), now)
    else {
        return Html::default();
    };
    let land = earlier.land.clone();
    let shown = view::since(context, &CommitRange { branch: land.resource, old: land.old, new: land.new }, now).await;
    html! {
        section #since {
            h2 { "New since " a href={ "/intents/" (earlier.intent_digest) } { "the earlier review" } }
            (shown.unwrap_or_else(|it| problem(&it)))
        }
        h2 { "The whole change" }
    }
}
