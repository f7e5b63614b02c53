//! The route behind the stop button, which is on every page on which a person can act.
//! The route sends the person's *order* to the sentinel, which raises a RED.
//!
//! The page's script gives each order an id, and keeps that id until the sentinel has answered. So a repeated order
//! never raises a second RED.

use std::sync::Arc;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response;
use axum::routing::post;
use redlatch_base::exit::ExitCode;
use redlatch_client::{Failure, red};
use redlatch_types::Digest;
use redlatch_types::records::{RaiseOrderV1, RedScope, Text};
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
    // Ask no node first: a stop must work while the whole cluster is down.
    let client = context.client()?;
    let raised = red::submit_order(&client, &order).await;
    let number = raised.map_err(with_next_step)?;
    let outcome = format!(
        "RED {number} stops {}. The sentinel has stored it. The page Stops shows when the stop is complete.",
        order.scope
    );
    Ok(json!({ "outcome": outcome }))
}

/// Says how to repeat an order whose outcome is unknown.
fn with_next_step(failure: Failure) -> Failure {
    match failure.code {
        ExitCode::Unavailable | ExitCode::Indeterminate => {
            failure.hint("press the button again with the same reason: this cannot raise a second RED")
        }
        _ => failure,
    }
}

/// Reads the order of a page.
fn read_order(body: &[u8]) -> Result<RaiseOrderV1, Failure> {
    let order: Order = page::read_json(body)?;
    if order.reason.trim().is_empty() {
        let text = "the reason is empty: an order says why";
        return Err(Failure::new(ExitCode::Usage, text).hint("describe the reason for the people who will read it"));
    }
    let usage = |error: String| Failure::new(ExitCode::Usage, error).hint("load the page again");
    let order_id =
        order.order_id.parse::<Digest>().map_err(|error| usage(format!("the order has no valid id: {error}")))?;
    let scope =
        order.scope.parse::<RedScope>().map_err(|error| usage(format!("the order has no valid scope: {error}")))?;
    Ok(RaiseOrderV1 {
        order_id,
        scope,
        verbs: Vec::new(),
        rollback_candidate_plan_digest_optional: None,
        reason: Text::lossy(order.reason.trim()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(order_id: &str, scope: &str, reason: &str) -> Result<RaiseOrderV1, Failure> {
        let order = json!({ "order_id": order_id, "scope": scope, "reason": reason });
        read_order(order.to_string().as_bytes())
    }

    #[test]
    fn says_that_an_unanswered_order_can_be_repeated() {
        let late = with_next_step(Failure::new(ExitCode::Indeterminate, "no answer"));
        assert!(late.hint.is_some_and(|it| it.contains("press the button again")));
        let refused = with_next_step(Failure::new(ExitCode::Refused, "unauthorized"));
        assert_eq!(refused.hint, None);
    }

    #[test]
    fn an_order_needs_an_id_a_scope_and_a_reason() {
        let id = "ab".repeat(32);
        let order = read(&id, "everything", " odd deploys ").expect("valid");
        assert_eq!(order.order_id, Digest([0xab; 32]));
        assert_eq!(order.scope, RedScope::Everything);
        assert_eq!(order.reason.as_str(), "odd deploys");
        let intent = format!("intent:{id}");
        assert!(read(&id, &intent, "wrong").is_ok());
        for (id, scope, reason) in [("", "everything", "x"), (id.as_str(), "", "x"), (id.as_str(), "everything", " ")] {
            let refused = read(id, scope, reason).expect_err("incomplete");
            assert_eq!(refused.code, ExitCode::Usage);
        }
    }
}
