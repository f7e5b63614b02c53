//! A person sends a landing request back, or takes it out of the queue. Neither permits an action, so neither needs a
//! passkey.

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::Response;
use axum::routing::post;
use serde::Deserialize;
use serde_json::json;

use crate::Routes;
use crate::page::{json_answer, read_json};
use crate::request::{ConsoleState, parse, run_blocking};

/// What the page of the queue sends.
#[derive(Deserialize)]
struct Removal {
    cause: String,
}

pub(crate) fn routes() -> Routes {
    Router::new().route("/queue/{id}/remove", post(remove)).route("/queue/{id}/send-back", post(send_back))
}

async fn remove(State(context): ConsoleState, Path(id): Path<String>, body: Bytes) -> Response {
    json_answer(run_blocking(async {
        let id = parse(&id, "request")?;
        let form = read_json::<Removal>(&body)?;
        let removed = context.client()?.remove_request(id, &form.cause).await?;
        Ok(json!({ "outcome": format!("The request has left the queue: {}", removed.summary) }))
    }))
}

/// The page sends the reason and the comments as one list.
async fn send_back(State(context): ConsoleState, Path(id): Path<String>, body: Bytes) -> Response {
    json_answer(run_blocking(async {
        let id = parse(&id, "request")?;
        let comments = read_json::<Vec<String>>(&body)?;
        context.client()?.send_back(id, &comments).await?;
        Ok(json!({ "outcome": "sent back: the agent gets all that you wrote", "ended": true }))
    }))
}
