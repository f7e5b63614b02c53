//! What the operations of the catalog do.

pub(crate) mod inspect;
pub(crate) mod landing;
pub(crate) mod mission;
mod store;

use std::sync::Arc;

use redlatch_client::Failure;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::context::Door;
use crate::reply::Reply;
use crate::words::{Key, Mission, usage};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Wait {
    /// The landing, as `land` has named it.
    landing: Option<Key>,
    /// The mission, such as m7.
    mission: Option<Mission>,
}

#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
pub(crate) enum Awaited {
    Landing(landing::Landing),
    Mission(Box<mission::Position>),
}

pub(crate) async fn wait(door: Arc<Door>, wait: Wait) -> Result<Reply<Awaited>, Failure> {
    match (wait.landing, wait.mission) {
        (Some(key), None) => Ok(landing::wait(&door, &key).await?.map(Awaited::Landing)),
        (None, Some(name)) => Ok(mission::wait(&door, &name)
            .await?
            .map(|it| Awaited::Mission(Box::new(it)))),
        _ => Err(usage("name either `landing` or `mission`")),
    }
}
