//! `redlatch bench read`: measures fresh signed statuses per second.
//!
//! This is the read that users make most: every command of every client begins with it, because only the status says
//! what time it is in the journal. The node signs each status for the nonce of the request, and the client checks the
//! signature. Every node answers, so the clients are spread over all nodes.

use std::time::Duration;

use clap::Args;
use redlatch_client::Failure;
use redlatch_client::client::random;
use redlatch_link::nodes::Nodes;
use redlatch_terminal::{CommonOptions, ExitResult};

use super::load::{self, Load, LoadOperation};

#[derive(Args)]
pub(super) struct ReadBenchArguments {
    #[command(flatten)]
    load: Load,
}

pub(super) async fn run(arguments: &ReadBenchArguments, common: &CommonOptions) -> ExitResult {
    let load = &arguments.load;
    let clients = clients(common, load.clients).await?;
    let measured = load::run(load, clients, "read").await?;
    load::report("read", load, &measured, common)
}

/// Creates clients that read signed statuses.
pub(super) async fn clients(common: &CommonOptions, count: u16) -> Result<Vec<ReadClient>, Failure> {
    let client = common.current_client("agent").await?;
    // Read one status first, so that an error ends the benchmark before it measures.
    client.signed_status().await?;
    let names: Vec<String> = client.nodes.members().map(|it| it.name.clone()).collect();
    let connections = super::connections(&client, &names, count).await?;
    let deadline = client.deadline();
    let new_client = |nodes| ReadClient { nodes, deadline };
    Ok(connections.into_iter().map(new_client).collect())
}

/// Fetches one status after another.
pub(super) struct ReadClient {
    nodes: Nodes,
    deadline: Duration,
}

impl LoadOperation for ReadClient {
    async fn perform(&mut self) -> Result<(), String> {
        let status = self.nodes.fetch_any_status(random(), self.deadline).await;
        status.map(drop).map_err(|error| super::kind(&error))
    }
}
