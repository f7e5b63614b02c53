//! Asks persons to adopt a ref that has moved without a decision. Nothing lands on it until they do.

use maud::{Html, html};
use redlatch_types::records::ActionClass;

use super::actions::branch;
use super::stops::submit;
use crate::ConsoleContext;
use crate::html::{plain, short_id};
use crate::live::LiveView;
use crate::reopen::{moved_refs, name_of_move};

/// The form of the inbox. `None` if no ref has moved, and on the shared page.
pub(super) fn form(context: &ConsoleContext, view: &LiveView) -> Option<Html> {
    let rules = view.rules.as_ref().filter(|_| !context.is_read_only && moved_refs(view).next().is_some())?;
    Some(html! {
        form.card data-propose="/adopt" {
            h2 { "Moved without a decision" }
            p { "Nothing lands there until persons adopt the new head. They read its commits before they approve." }
            @for (position, (drift, moved)) in moved_refs(view).enumerate() {
                @let value = name_of_move(drift, moved);
                label.tick {
                    input id={ "choice-" (value) } type="radio" name="moved" required checked[position == 0] value=(value);
                    span {
                        (branch(&moved.r#ref)) " in " (plain(&drift.repository))
                        @if moved.to.is_empty() { " is deleted" } @else { " is at " (short_id(&moved.to)) }
                    }
                }
            }
            @if rules.stops.is_empty() {
                (submit(context, view, rules, ActionClass::ResolveEffect, "Propose the adoption"))
            } @else {
                p.warning { "A stop blocks the adoption, so " a href="/stops" { "end the stop" } " first." }
            }
        }
    })
}
