//! The routes of the console's pages. Most pages have two routes: one for the whole page, and one under `/live` for the
//! parts that change, which the page's script polls.
//!
//! Pages only read. The routes that change something are in the crate's top-level modules `decision`, `error_report`,
//! `mission_decision`, `queue`, `reopen` and `stop`.

mod actions;
mod autonomy;
mod bar;
mod blocks;
mod history;
mod inbox;
mod intent;
mod mission;
pub(crate) mod missions;
mod moved;
mod organism;
mod queue;
mod release;
mod stops;
mod unresolved;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::routing::get;
use maud::{Html, html};
use redlatch_base::world;
use redlatch_client::{ExitCode, Failure};
use tokio::sync::Semaphore;

use crate::page::{STATUS_LINE_URL, or_failure, page, update};
use crate::request::ConsoleState;
use crate::{ConsoleContext, Routes, change};

/// Most slow requests that run at a time. A browser opens only six connections to the console, for all its tabs
/// together, and one connection must stay free for a stop.
const SLOW_REQUESTS_MAX: usize = 4;
/// How long a further slow request waits for its turn before it fails.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(1);

/// The list pages. Every kind of console has them, including the shared page.
pub(crate) fn lists() -> Routes {
    Router::new()
        .route(STATUS_LINE_URL, get(async |State(context): ConsoleState| update(&context, STATUS_LINE_URL, html! {})))
        .route("/", get(inbox::show))
        .route(inbox::POLL, get(inbox::poll))
        .route("/queue", get(queue::show))
        .route(queue::POLL, get(queue::poll))
        .route("/autonomy", get(autonomy::show))
        .route(autonomy::POLL, get(autonomy::poll))
        .route("/history", get(history::show))
        .merge(list_page("Missions", "/missions", "/live/missions", missions::parts))
        .route("/blocks", get(blocks::show))
        .route(blocks::POLL, get(blocks::poll))
        .merge(list_page("Stops", "/stops", "/live/stops", stops::parts))
        .merge(list_page("Organism", "/organism", "/live/organism", organism::parts))
}

/// The pages of one intent or mission, with diffs, logs and receipts. The shared page does not have them.
pub(crate) fn details(context: Arc<ConsoleContext>) -> Routes {
    let slow = change::routes()
        .route("/intents/{digest}", get(intent::show))
        .route("/missions/{id}", get(mission::show))
        .route("/receipts/{position}", get(history::receipt));
    limit_concurrency(slow, context)
        .route("/live/intents/{digest}", get(intent::poll))
        .route("/live/missions/{id}", get(mission::poll))
}

/// Lets at most `SLOW_REQUESTS_MAX` requests to these routes run at a time. The routes are slow because they wait for
/// nodes or repositories.
fn limit_concurrency(routes: Routes, context: Arc<ConsoleContext>) -> Routes {
    let permits = Arc::new(Semaphore::new(SLOW_REQUESTS_MAX));
    routes.route_layer(middleware::from_fn(move |request: Request, next: Next| {
        let permits = Arc::clone(&permits);
        let context = Arc::clone(&context);
        async move {
            let Ok(_permit) = world::timeout(PERMIT_TIMEOUT, permits.acquire()).await else {
                let busy = Failure::new(ExitCode::Unavailable, "other pages are still loading")
                    .hint("load this one again in a moment");
                return or_failure(&context, Err(busy));
            };
            next.run(request).await
        }
    }))
}

/// The two routes of a simple list page: `path` returns the whole page, and `poll_url` returns only its `parts`.
fn list_page(title: &'static str, path: &str, poll_url: &'static str, parts: fn(&ConsoleContext) -> Html) -> Routes {
    let whole = move |State(context): ConsoleState| async move {
        context.wait_for_first_view().await;
        page(&context, title, poll_url, html! { h1 { (title) } (parts(&context)) })
    };
    let changing = move |State(context): ConsoleState| async move { update(&context, poll_url, parts(&context)) };
    Router::new().route(path, get(whole)).route(poll_url, get(changing))
}

#[cfg(test)]
mod tests {
    use tower::ServiceExt;

    use super::*;

    #[tokio::test]
    async fn pages_that_hang_leave_the_browser_a_connection() {
        let context = crate::tests::context(false, Default::default());
        let hanging = Router::new().route("/", get(std::future::pending::<()>));
        let routes: Router = limit_concurrency(hanging, Arc::clone(&context)).with_state(context);
        let requests = (0..5).map(|_| routes.clone().oneshot(<Request>::default()));
        let (first, ..) = futures::future::select_all(requests).await;
        assert_eq!(first.unwrap().status(), 503);
    }
}
