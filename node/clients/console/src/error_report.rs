//! The route by which a person reports a past action as wrong, from the page of its intent. The report counts as an
//! error in the agent's track record. That can only lower the agent's autonomy, so it needs no passkey.

use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::Response;
use axum::routing::post;
use redlatch_base::Ignore;
use redlatch_base::world;
use serde::Deserialize;
use serde_json::json;

use crate::Routes;
use crate::page::{json_answer, read_json};
use crate::request::{ConsoleState, parse, run_blocking};

/// How long the response waits for the report to reach the index of the history, from which the next page reads it.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// What the page sends.
#[derive(Deserialize)]
struct Form {
    cause: String,
}

pub(crate) fn routes() -> Routes {
    Router::new().route("/intents/{digest}/wrong", post(report_error))
}

async fn report_error(State(context): ConsoleState, Path(digest): Path<String>, body: Bytes) -> Response {
    json_answer(run_blocking(async {
        let intent = parse(&digest, "intent")?;
        let form = read_json::<Form>(&body)?;
        let client = context.client()?;
        client.mark_wrong(intent, form.cause.trim()).await?;
        let is_indexed = || context.history.read().index.action(&intent).is_some_and(|it| it.error_report.is_some());
        let until_indexed = async {
            while !is_indexed() {
                world::sleep(POLL_INTERVAL).await;
            }
        };
        world::timeout(HISTORY_TIMEOUT, until_indexed).await.ignore("the caller goes on after the timeout");
        Ok(json!({ "page": format!("/intents/{intent}") }))
    }))
}
