//! Generates the OpenAPI description of the REST server from the catalog, which lists the agent's tools.
//!
//! `redlatch serve --openapi` prints the description, and `GET /v1/openapi.json` returns it.

use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Map, Value, json};

use super::routes::KEY_HEADER;
use crate::argument_types::{IdempotencyKey, NumberString};
use crate::catalog::{CATALOG, ToolOperation};

/// The error statuses that the description lists for every route, each with its meaning.
const PROBLEMS: [(&str, &str); 10] = [
    ("400", "The body is not one JSON object, or repeats a member."),
    ("401", "The token is missing or wrong."),
    ("403", "Host is foreign, or the request has an Origin."),
    ("408", "The body came too slowly."),
    ("409", "The operation is refused. `code` and `next` say more."),
    ("413", "The body is too large."),
    ("422", "An argument does not fit its schema."),
    ("429", "Too many requests."),
    ("503", "A party is unavailable. Repeat the call in `next`."),
    ("504", "The outcome is unknown. Repeat the call in `next`."),
];

pub(super) fn document() -> Value {
    let mut paths: Map<String, Value> =
        CATALOG.iter().map(|tool| (format!("/v1/{}", tool.name), json!({ "post": operation(tool) }))).collect();
    let stream = json!({ "description": "Each event has its position as id.", "content": { "text/event-stream": {} } });
    let events = json!({
        "operationId": "events",
        "summary": "Streams the journal's events from a cursor, for five minutes.",
        "parameters": [parameter::<NumberString>("cursor", "query"), parameter::<NumberString>("Last-Event-ID", "header")],
        "responses": with_problems(json!({ "200": stream })),
    });
    paths.insert("/v1/events".to_owned(), json!({ "get": events }));
    let problem = json!({
        "type": "object",
        "description": "RFC 9457. If an operation has failed, this also has the members of its answer.",
        "required": ["title", "status", "detail"],
        "properties": { "title": { "type": "string" }, "status": { "type": "integer" }, "detail": { "type": "string" } },
    });
    json!({
        "openapi": "3.1.0",
        "info": { "title": "redlatch", "version": env!("CARGO_PKG_VERSION") },
        "security": [{ "token": [] }],
        "paths": paths,
        "components": {
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
            "schemas": { "Problem": problem },
        },
    })
}

fn operation(operation: &ToolOperation) -> Value {
    let answer =
        |about| json!({ "description": about, "content": { "application/json": { "schema": operation.output } } });
    json!({
        "operationId": operation.name,
        "summary": operation.about,
        "x-effect": operation.side_effect.word(),
        "parameters": Vec::from_iter(operation.side_effect.has_key().then(|| parameter::<IdempotencyKey>(KEY_HEADER, "header"))),
        "requestBody": {
            "required": operation.input.contains_key("required"),
            "content": { "application/json": { "schema": operation.input } },
        },
        "responses": with_problems(json!({ "200": answer("The answer."), "202": answer("The work goes on.") })),
    })
}

fn parameter<T: JsonSchema>(name: &str, location: &str) -> Value {
    json!({ "name": name, "in": location, "schema": T::json_schema(&mut SchemaGenerator::default()) })
}

fn with_problems(mut responses: Value) -> Value {
    for (status, about) in PROBLEMS {
        let schema = json!({ "$ref": "#/components/schemas/Problem" });
        responses[status] =
            json!({ "description": about, "content": { "application/problem+json": { "schema": schema } } });
    }
    responses
}
