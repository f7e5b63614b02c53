//! Asks persons to adopt a ref that has moved without a decision. Nothing lands on it until they do.

use maud::{Html, html};
use redlatch_client::answer::{Drift, MovedRef};
use redlatch_types::records::ActionClass;

use super::actions::branch;
use crate::html::{plain, short_id};
use crate::live::{LiveView, waits_for_people};

/// The value by which the form names a move.
pub(crate) fn choice(drift: &Drift, moved: &MovedRef) -> String {
    format!("{} {} {} {}", drift.repository, moved.r#ref, moved.from, moved.to)
}

/// Each moved ref with its drift.
pub(crate) fn all(view: &LiveView) -> impl Iterator<Item = (&Drift, &MovedRef)> {
    view.status.drifts.iter().filter_map(|it| Some((it, it.moved.as_ref()?)))
}

/// The form of the inbox. `None` if no ref has moved, or if persons must first decide an earlier proposal: adoptions
/// and resolutions share one resource, so each makes the other waiting ones stale.
pub(super) fn form(view: &LiveView) -> Option<Html> {
    let is_proposed =
        view.intents.iter().any(|it| it.action == ActionClass::ResolveEffect.word() && waits_for_people(it));
    if is_proposed || all(view).next().is_none() {
        return None;
    }
    Some(html! {
        h2 { "Moved without a decision" }
        form.card data-propose="/adopt" {
            p { "Nothing lands there until persons adopt the new head. They read its commits before they approve." }
            @for (position, (drift, moved)) in all(view).enumerate() {
                label.tick {
                    input type="radio" name="moved" required checked[position == 0] value=(choice(drift, moved));
                    span {
                        (branch(&moved.r#ref)) " in " (plain(&drift.repository))
                        @if moved.to.is_empty() { " is deleted" } @else { " is at " (short_id(&moved.to)) }
                    }
                }
            }
            p { button.yes #propose type="submit" { "Propose the adoption" } }
            p #problem role="alert" {}
        }
    })
}
