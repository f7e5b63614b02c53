//! The bar in which a person decides. It stays in view, and shows the result.

use maud::{Markup, html};
use redlatch_types::Digest;

use crate::page::outcome_lines;

/// The script sends the digest of `text` back, so that no other text is signed. `standing` says what a yes does.
pub(super) fn bar(text: &str, standing: Markup, controls: Markup) -> Markup {
    html! {
        section #decision tabindex="-1" aria-label="Your decision" data-summary=(Digest::of(text.as_bytes())) {
            div.standing { (outcome_lines()) (standing) }
            div #controls {
                label.tick #unread hidden {
                    input #read-elsewhere type="checkbox" autocomplete="off";
                    "A part is not on this page. I have read it elsewhere."
                }
                (controls)
            }
            noscript { p { "The buttons need JavaScript." } }
        }
        script src="/assets/ceremony.js" defer {}
        script src="/assets/comments.js" defer {}
        script src="/assets/decide.js" defer {}
    }
}

/// The script enables the buttons, because a click before it runs would do nothing.
pub(super) fn yes(answer: &str, text: &str) -> Markup {
    html! { button.yes id=(answer) type="button" disabled data-answer=(answer) { (text) } }
}

/// A button for an answer that needs a [`reason`].
pub(super) fn no(answer: &str, text: &str) -> Markup {
    html! { button id=(answer) type="button" disabled data-answer=(answer) data-needs-reason { (text) } }
}

/// The button that ends a landing request with the [`reason`] and the comments on lines.
pub(super) fn send_back(request: Digest) -> Markup {
    html! { button #send-back type="button" disabled data-path={ "/queue/" (request) "/send-back" } data-needs-reason { "Send back" } }
}

pub(super) fn reason(id: &str, label: &str) -> Markup {
    html! { input id=(id) type="text" aria-label=(label) placeholder=(label) maxlength="500" autocomplete="off"; }
}
