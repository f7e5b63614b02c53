//! Asks persons how an action has ended if its executor does not know. Its resource stays blocked until they say.

use maud::{Html, html};
use redlatch_client::answer::UnresolvedAction;

use crate::ConsoleContext;
use crate::html::plain;
use crate::page::console_link;

/// The row of the inbox.
pub(super) fn row(context: &ConsoleContext, action: &UnresolvedAction) -> Html {
    html! {
        li {
            div {
                span.title { (console_link(context, &format!("/intents/{}", action.intent), html! { (plain(&action.action)) })) }
                span.about { "Its outcome is unknown. Look whether it has happened, and say so." }
            }
        }
    }
}

/// The form on the action's own page.
pub(super) fn form(context: &ConsoleContext, action: &UnresolvedAction) -> Html {
    let choice = |outcome: &str, text: &str| {
        html! { label.tick { input id={ "choice-" (outcome) } type="radio" name="outcome" required value={ (action.transaction) " " (outcome) }; span { (text) } } }
    };
    html! {
        p { "The outcome is unknown, so nothing else runs on this resource. Look whether it has happened." }
        @if context.is_read_only || action.moves_ref {
            p { code { (plain(action.command())) } }
        } @else {
            form.card data-propose="/resolve" {
                (choice("done", "It has happened"))
                (choice("failed", "It has not happened"))
                p { button.yes #propose type="submit" { "Propose this outcome" } }
                p #problem role="alert" {}
            }
        }
    }
}
