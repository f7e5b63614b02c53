//! The decision bar on the page of an intent or a mission, with the buttons by which a person answers. The bar stays in
//! view while the page scrolls, and shows the result of the answer.

use maud::{Html, html};
use redlatch_types::Digest;

use crate::page::outcome_lines;

/// The whole bar. `text` is the text that the person is asked to sign. The script sends its digest back with each
/// click, so that no other text is signed. `explanation` says what an approval would do.
pub(super) fn bar(text: &str, explanation: Html, controls: Html) -> Html {
    html! {
        section #decision tabindex="-1" aria-label="Your decision" data-summary=(Digest::of(text.as_bytes())) {
            div.standing { (outcome_lines()) (explanation) }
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

/// A button for a positive answer. All buttons start disabled, and the script enables them, because a click before the
/// script runs would do nothing.
pub(super) fn yes(answer: &str, text: &str) -> Html {
    html! { button.yes id=(answer) type="button" disabled data-answer=(answer) { (text) } }
}

/// A button for an answer that needs a [`reason`].
pub(super) fn no(answer: &str, text: &str) -> Html {
    html! { button id=(answer) type="button" disabled data-answer=(answer) data-needs-reason { (text) } }
}

/// The button that ends a landing request with the [`reason`] and the comments on lines.
pub(super) fn send_back(request: Digest) -> Html {
    html! { button #send-back type="button" disabled data-path={ "/queue/" (request) "/send-back" } data-needs-reason { "Send back" } }
}

/// The field for the first two groups of a newcomer's code. Until they are typed, the script hides them on the page, and
/// allows no approval.
pub(super) fn heard_code(code: &str) -> Html {
    let start = Vec::from_iter(code.split(' ').take(2)).join(" ");
    html! {
        label #heard {
            "Call the newcomer, and type the first 8 characters of their code"
            input #heard-code data-code=(start) autocomplete="off" autocapitalize="none" spellcheck="false";
        }
    }
}

/// The text field in which the person gives a reason.
pub(super) fn reason(id: &str, label: &str) -> Html {
    html! { input id=(id) type="text" aria-label=(label) placeholder=(label) maxlength="500" autocomplete="off"; }
}
