//! The code behind each tool that an agent can call over MCP or REST.
//!
//! `catalog.rs` lists all these operations, and each submodule has those of one topic.
//! This file has only `wait`, because that operation serves landings, missions and guarded calls alike.

pub(crate) mod brain;
pub(crate) mod call;
mod dry_run;
pub(crate) mod inspect;
pub(crate) mod landing;
pub(crate) mod mission;
mod store;

use std::sync::Arc;

use redlatch_base::world::Monotonic;
use redlatch_client::Failure;
use redlatch_client::answer::CallOutcomeView;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::argument_types::{IdPrefix, IdempotencyKey, MissionName, parse, usage};
use crate::context::ToolContext;
use crate::reply::Reply;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Wait {
    /// The `landing` in the answer of `land`.
    landing: Option<IdempotencyKey>,
    /// Only if you were given a mission (a tracked task): its name, such as m7.
    mission: Option<MissionName>,
    /// Only if you have asked redlatch to run a command: the id `intent` in that answer.
    call: Option<IdPrefix>,
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Awaited {
    Landing(landing::Landing),
    Mission(Box<mission::Position>),
    Call(CallOutcomeView),
}

/// The operation `wait`. Waits for a limited time for the one landing, mission or guarded call that the arguments name.
pub(crate) async fn wait(context: Arc<ToolContext>, wait: Wait) -> Result<Reply<Awaited>, Failure> {
    match (wait.landing, wait.mission, wait.call) {
        (None, None, Some(intent)) => {
            let begun = Monotonic::now();
            let intent = context.client.find_intent(&parse("call", &intent.0)?).await?;
            Ok(call::wait(&context, intent, begun).await.map(Awaited::Call))
        }
        (Some(key), None, None) => Ok(landing::wait(&context, &key).await?.map(Awaited::Landing)),
        (None, Some(name), None) => Ok(mission::wait(&context, &name).await?.map(|it| Awaited::Mission(Box::new(it)))),
        _ => Err(usage("name one of `landing`, `mission` and `call`")),
    }
}
