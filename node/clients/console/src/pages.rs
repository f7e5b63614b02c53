//! The pages. They only read: each change has its route in `decision`, `mark`, `mission_decision`, `queue`,
//! `reopen` or `stop`.

mod actions;
mod autonomy;
mod bar;
mod blocks;
mod history;
mod inbox;
mod intent;
mod mission;
pub(crate) mod missions;
mod organism;
mod queue;
mod release;
mod stops;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::routing::get;
use maud::{Markup, html};
use redlatch_base::world;
use redlatch_client::{ExitCode, Failure};
use tokio::sync::Semaphore;

use crate::page::{STRIP, or_failure, page, update};
use crate::request::Context;
use crate::{ConsoleContext, Routes, change};

/// A browser opens six connections to the console, for all its tabs. A stop needs one of them.
const SLOW_REQUESTS_MAX: usize = 4;
const PLACE_TIMEOUT: Duration = Duration::from_secs(1);

/// The pages that the shared page has too.
pub(crate) fn lists() -> Routes {
    Router::new()
        .route(STRIP, get(async |State(context): Context| update(&context, STRIP, html! {})))
        .route("/", get(inbox::show))
        .route(inbox::LIVE, get(inbox::live))
        .route("/queue", get(queue::show))
        .route(queue::LIVE, get(queue::live))
        .route("/autonomy", get(autonomy::show))
        .route(autonomy::LIVE, get(autonomy::live))
        .route("/history", get(history::show))
        .merge(list("Missions", "/missions", "/live/missions", missions::parts))
        .route("/blocks", get(blocks::show))
        .route(blocks::LIVE, get(blocks::live))
        .merge(list("Stops", "/stops", "/live/stops", stops::parts))
        .merge(list("Organism", "/organism", "/live/organism", organism::parts))
}

/// The pages that only a person's own console has.
pub(crate) fn details(context: Arc<ConsoleContext>) -> Routes {
    let slow = change::routes()
        .route("/intents/{digest}", get(intent::show))
        .route("/missions/{id}", get(mission::show))
        .route("/receipts/{position}", get(history::receipt));
    limited(slow, context)
        .route("/live/intents/{digest}", get(intent::live))
        .route("/live/missions/{id}", get(mission::live))
}

/// Lets only a few of these requests wait for other computers at a time.
fn limited(routes: Routes, context: Arc<ConsoleContext>) -> Routes {
    let places = Arc::new(Semaphore::new(SLOW_REQUESTS_MAX));
    routes.route_layer(middleware::from_fn(move |request: Request, next: Next| {
        let places = Arc::clone(&places);
        let context = Arc::clone(&context);
        async move {
            let Ok(_place) = world::timeout(PLACE_TIMEOUT, places.acquire()).await else {
                let busy = Failure::new(ExitCode::Unavailable, "other pages are still loading")
                    .hint("load this one again in a moment");
                return or_failure(&context, Err(busy));
            };
            next.run(request).await
        }
    }))
}

/// A page whose `parts` all stay current.
fn list(title: &'static str, path: &str, live: &'static str, parts: fn(&ConsoleContext) -> Markup) -> Routes {
    let whole = move |State(context): Context| async move {
        context.wait_for_first_view().await;
        page(&context, title, live, html! { h1 { (title) } (parts(&context)) })
    };
    let changing = move |State(context): Context| async move { update(&context, live, parts(&context)) };
    Router::new().route(path, get(whole)).route(live, get(changing))
}

#[cfg(test)]
mod tests {
    use tower::ServiceExt;

    use super::*;

    #[tokio::test]
    async fn pages_that_hang_leave_the_browser_a_connection() {
        let context = crate::tests::context(false, Default::default());
        let hanging = Router::new().route("/", get(std::future::pending::<()>));
        let routes: Router = limited(hanging, Arc::clone(&context)).with_state(context);
        let requests = (0..5).map(|_| routes.clone().oneshot(<Request>::default()));
        let (first, ..) = futures::future::select_all(requests).await;
        assert_eq!(first.unwrap().status(), 503);
    }
}
