//! The agent's side of a release that runners build: puts a `BuildOrder` into the journal, and waits for the runners'
//! manifest. `sandboxed` is the runners' side.
//!
//! The manifest is read from one node, without a proof. That is enough, because the journal later compares the manifest
//! in the agent's mission with the manifest that the runners have signed.

use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::evidence::ReleaseBuild;
use redlatch_proto::v1;
use redlatch_types::reach::Reach;
use redlatch_types::records::{BuildOrder, CandidateManifest, EvidenceAct};
use redlatch_types::{Refusal, SubjectId};

use super::drive::is_temporary;
use super::stage::stopped;
use super::unreadable;
use crate::checks::{log_end, read_log};
use crate::client::{Client, TIME_LIMIT_MAX};
use crate::failure::Failure;
use crate::git::Git;
use crate::in_force::decode_all;
use crate::work::mission::hints::join;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const BUILD_AGAIN: &str = "remove the cause; a repeat of this command builds a new candidate";

/// The builds whose missions have not opened, as one node shows them.
pub(super) async fn builds(client: &Client) -> Result<Vec<ReleaseBuild>, Failure> {
    let client = &client.for_call().await?;
    let request = v1::EvidenceRequest { with_candidates: true, ..Default::default() };
    let answer = client.ask(async |time_left| client.nodes.evidence(request, time_left).await).await?;
    decode_all(&answer.builds).map_err(unreadable)
}

/// Sends the order, or returns an earlier one for the same candidate that has not failed.
async fn submit_order(client: &Client, agent: &SubjectId, order: BuildOrder) -> Result<BuildOrder, Failure> {
    let is_same =
        |build: &ReleaseBuild| build.order == BuildOrder { created_at: build.order.created_at, ..order.clone() };
    let earlier = builds(client)
        .await?
        .into_iter()
        .find(|build| build.agent == *agent && build.failure.is_none() && is_same(build));
    if let Some(earlier) = earlier {
        return Ok(earlier.order);
    }
    match client.deliver_evidence(&EvidenceAct::OrderBuild(Box::new(order.clone()))).await {
        Err(failure) if failure.refusal == Some(Refusal::SelfAuthorization) => {
            Err(failure.hint("the agent and each builder must belong to different persons: list more runners"))
        }
        result => result.map(|()| order),
    }
}

/// The current state of the ordered build. Fails if the build is void or has failed, or if a stop covers it. `url` is
/// the repository from which the log of a failed build is read.
async fn fetch_build(client: &Client, order: &BuildOrder, url: &str) -> Result<ReleaseBuild, Failure> {
    let build = builds(client).await?.into_iter().find(|it| it.order == *order).ok_or_else(|| {
        let text = "the build is void, after a stop of its runner, a change of the evidence rule or a later order";
        Failure::new(ExitCode::Refused, text).hint(BUILD_AGAIN)
    })?;
    if let Some((runner, reason, log)) = &build.failure {
        let end = read_log(&Git::in_folder(Path::new(".")), url, log).await.map(|it| log_end(&it)).unwrap_or_default();
        let failure = Failure::new(ExitCode::Error, format!("the build has failed on {runner}: {reason}{end}"));
        return Err(failure.hint(format!("read redlatch check log {log}, and {BUILD_AGAIN}")));
    }
    let stops = client.for_call().await?.in_force().await?.stops;
    let reach = Reach { parties: vec![build.agent.clone()], ..Reach::of_release(&order.terms) };
    if reach.meets(stops.iter().flat_map(|it| &it.scopes)) { Err(stopped()) } else { Ok(build) }
}

/// Submits the order, and returns the candidate's manifest once enough runners have built it.
pub(super) async fn build_by_runners(
    client: &Client,
    agent: &SubjectId,
    order: BuildOrder,
    url: &str,
    wait: Duration,
) -> Result<CandidateManifest, Failure> {
    let order = submit_order(client, agent, order).await?;
    let until = Monotonic::now().plus(wait.min(TIME_LIMIT_MAX));
    let mut shown = String::new();
    loop {
        let text = match fetch_build(client, &order, url).await {
            Ok(build) => {
                if let Some(manifest) = build.built().filter(|it| it.order() == order) {
                    return Ok(manifest.clone());
                }
                let mut remaining_runners = order.terms.runners.clone();
                remaining_runners.retain(|it| !build.builders.contains(it));
                format!(
                    "waiting for build {} of {} on {}",
                    build.builders.len() + 1,
                    order.terms.builders(),
                    join(&remaining_runners)
                )
            }
            Err(failure) if is_temporary(&failure) => failure.text,
            Err(failure) => return Err(failure),
        };
        if Monotonic::now() >= until {
            let failure = Failure::new(ExitCode::Unavailable, format!("the release is not built yet: {text}"));
            return Err(failure.hint("repeat this command to continue it"));
        }
        if shown != text {
            client.reporter().notice(text.clone());
            shown = text;
        }
        world::sleep(POLL_INTERVAL).await;
    }
}
