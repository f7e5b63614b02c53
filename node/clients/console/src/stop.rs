//! The route behind the stop button, which is on every page on which a person can act.
//! The route asks the sentinel to raise a RED in the person's name.
//!
//! The page's script gives each stop order an id, and keeps that id until the sentinel has answered. So a repeated
//! order never raises a second RED.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response;
use axum::routing::post;
use redlatch_base::exit::ExitCode;
use redlatch_client::answer::RedConfirmation;
use redlatch_client::{Failure, red};
use redlatch_types::Digest;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{ConsoleContext, Routes, page};

/// What the page sends.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Order {
    order_id: String,
    scope: String,
    reason: String,
}

pub(super) fn routes() -> Routes {
    Router::new().route("/red", post(raise))
}

async fn raise(State(context): State<Arc<ConsoleContext>>, body: Bytes) -> Response {
    page::json_answer(order_red(&context, &body).await)
}

async fn order_red(context: &ConsoleContext, body: &[u8]) -> Result<Value, Failure> {
    let order = read_order(body)?;
    let stopped = context.client()?.stop(&order).await.map_err(with_next_step)?;
    Ok(json!({ "outcome": outcome(&stopped.answer) }))
}

/// Says what the RED stops, which can be more than the person has chosen.
fn outcome(raised: &RedConfirmation) -> String {
    let RedConfirmation { outbox_epoch, organism, stopped, note, open, .. } = raised;
    let open = String::from_iter(open.iter().map(|it| format!("{it}. ")));
    let why = note.as_ref().map(|it| format!("Note: {it}. ")).unwrap_or_default();
    format!(
        "{open}{why}RED {outbox_epoch} stops {} in the organism {organism}. The sentinel has stored it. The page Stops shows \
         when the stop is complete.",
        stopped.join(" and ")
    )
}

/// Says how to repeat an order whose outcome is unknown.
fn with_next_step(failure: Failure) -> Failure {
    match failure.code {
        ExitCode::Unavailable | ExitCode::Indeterminate => {
            failure.hint("press the button again with the same reason: this cannot raise the same RED twice")
        }
        _ => failure,
    }
}

/// Reads the order of a page.
fn read_order(body: &[u8]) -> Result<red::StopOrder, Failure> {
    let Order { order_id, scope: name, reason } = page::read_json(body)?;
    let order_id = order_id.parse::<Digest>().map_err(|error| {
        Failure::new(ExitCode::Usage, format!("the order has no valid id: {error}")).hint("load the page again")
    })?;
    Ok(red::StopOrder { name, reason, verbs: Vec::new(), order_id: Some(order_id) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn says_that_an_unanswered_order_can_be_repeated() {
        let late = with_next_step(Failure::new(ExitCode::Indeterminate, "no answer"));
        assert!(late.hint.is_some_and(|it| it.contains("press the button again")));
        let refused = with_next_step(Failure::new(ExitCode::Refused, "unauthorized"));
        assert_eq!(refused.hint, None);
    }

    #[test]
    fn an_order_needs_an_id() {
        let read = |id: &str| read_order(json!({ "order_id": id, "scope": "x", "reason": "y" }).to_string().as_bytes());
        assert_eq!(read(&"ab".repeat(32)).expect("valid").order_id, Some(Digest([0xab; 32])));
        assert_eq!(read("").expect_err("no id").code, ExitCode::Usage);
    }
}
