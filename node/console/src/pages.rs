//! The pages. They only read: each change has its route in `decision`, `mission_decision`, `reopen` or `stop`.

mod actions;
mod bar;
mod history;
mod inbox;
mod intent;
mod mission;
pub(crate) mod missions;
mod organism;
mod stops;

use axum::Router;
use axum::extract::State;
use axum::routing::get;
use maud::{Markup, html};

use crate::page::{STRIP, page, update};
use crate::request::Context;
use crate::{ConsoleContext, Routes};

/// The pages that the shared page has too.
pub(crate) fn lists() -> Routes {
    Router::new()
        .route(
            STRIP,
            get(async |State(context): Context| update(&context, STRIP, html! {})),
        )
        .route("/", get(inbox::show))
        .route(inbox::LIVE, get(inbox::live))
        .route("/history", get(history::show))
        .merge(list(
            "Missions",
            "/missions",
            "/live/missions",
            missions::parts,
        ))
        .merge(list("Stops", "/stops", "/live/stops", stops::parts))
        .merge(list(
            "Organism",
            "/organism",
            "/live/organism",
            organism::parts,
        ))
}

/// The pages that only a person's own console has.
pub(crate) fn details() -> Routes {
    Router::new()
        .route("/intents/{digest}", get(intent::show))
        .route("/live/intents/{digest}", get(intent::live))
        .route("/missions/{id}", get(mission::show))
        .route("/live/missions/{id}", get(mission::live))
        .route("/receipts/{position}", get(history::receipt))
}

/// A page whose `parts` all stay current.
fn list(
    title: &'static str,
    path: &str,
    live: &'static str,
    parts: fn(&ConsoleContext) -> Markup,
) -> Routes {
    let whole = move |State(context): Context| async move {
        context.wait_for_first_view().await;
        page(
            &context,
            title,
            live,
            html! { h1 { (title) } (parts(&context)) },
        )
    };
    let changing =
        move |State(context): Context| async move { update(&context, live, parts(&context)) };
    Router::new()
        .route(path, get(whole))
        .route(live, get(changing))
}
