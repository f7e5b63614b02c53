//! Describes a landing request that has ended, and says what to do next. Such a request has left the queue, so its
//! facts come from the journal's leaves.
//!
//! A request can have several intents, one after the other. This module also tells the reader of an old intent that the
//! request has gone on without it.

use std::path::Path;

use redlatch_base::world;
use redlatch_journal::IndexKey;
use redlatch_journal::queue::QueueStep;
use redlatch_types::event::Event;
use redlatch_types::records::{EndedRequest, Intent, LandPayload, RequestEnd};
use redlatch_types::{Canonical, Digest, Refusal};

use super::{RequestWithAgent, describe_end, entry_from_request};
use crate::answer::QueueEntry;
use crate::checks::{later_pass_hint, receipt_in};
use crate::client::Client;
use crate::failure::{Failure, FailureCause};
use crate::intent::cause::NODE_TIMEOUT;
use crate::intent::request_end::{conflict_hint, end_failure, freeze_failure};
use crate::lookup::PAGE_LEAVES;

/// How many ended requests are listed.
const LISTED_MAX: usize = 5;

impl Client {
    /// The last few requests that have ended recently, the newest first. A request that cannot be read from the nodes
    /// is left out.
    pub async fn ended_requests(&self) -> Vec<QueueEntry> {
        let Ok(client) = self.for_call().await else { return Vec::new() };
        let size = client.signed_status().await.map_or(0, |it| it.record().tree_size);
        let ends = client.search_leaves(size.saturating_sub(PAGE_LEAVES)..size, |event| match event {
            Event::Queue { record, .. } => Some((record.request_id, record.end()?.clone())),
            _ => None,
        });
        let mut entries = Vec::new();
        for (id, end) in ends.await.unwrap_or_default().into_iter().rev().take(LISTED_MAX) {
            entries.extend(client.ended_request(id, &end).await.ok());
        }
        entries
    }

    pub(super) async fn ended_request(&self, id: Digest, end: &EndedRequest) -> Result<QueueEntry, Failure> {
        let RequestWithAgent { agent, request } = self.signed_request(id).await?;
        // The commit that was built last is in the request's last intent, or else in the job of the failed check.
        let built = match end.intent.filter(|_| end.cause != RequestEnd::CheckFailed) {
            Some(intent) => match Event::from_canonical(&self.leaf(&IndexKey::Frozen(intent)).await?.1) {
                Ok(Event::Frozen { intent, .. }) => intent.payload.land().cloned(),
                _ => None,
            },
            None => self.failed_build(id, end).await,
        };
        let branch = &request.land.resource;
        let mut summary = describe_end(end);
        let next = match (end.cause, end.refusal) {
            (RequestEnd::Landed, _) => None,
            (RequestEnd::CheckFailed, _) => {
                let receipt = end.receipt.as_ref().and_then(|it| receipt_in(&it.to_canonical()));
                Some(format!(
                    "repair it, commit, and run redlatch land again{}",
                    receipt.as_ref().map_or("", later_pass_hint)
                ))
            }
            (RequestEnd::Conflict, _) => {
                let address = self.config().address_of(branch.repository.as_str()).unwrap_or("origin");
                Some(conflict_hint(Path::new("."), address, branch.reference.as_str()))
            }
            (RequestEnd::Refused, Some(refusal)) if end.remarks.is_empty() => {
                let failure = freeze_failure(refusal, request.mission_id.is_some(), request.asks_persons);
                if failure.cause == Some(FailureCause::NoGrant) {
                    summary = format!("{}: no grant reaches this landing", Refusal::Unauthorized.code());
                }
                failure.hint
            }
            _ => end_failure(end).hint,
        };
        let commit = built.map(|it| hex::encode(it.new.0));
        let intent = end.intent.map(|it| it.to_string());
        Ok(QueueEntry { commit, intent, next, ..entry_from_request(id, &agent, &request, end.cause.word(), summary) })
    }

    /// The landing (base and built commit) on which the check has failed that ended a request. The check's receipt has
    /// only a digest of the commit, so this searches the journal backwards for the job with that digest.
    pub(crate) async fn failed_build(&self, id: Digest, end: &EndedRequest) -> Option<LandPayload> {
        let candidate = receipt_in(&end.receipt.as_ref()?.to_canonical())?.release_candidate_digest;
        let (position, _) = self.leaf(&IndexKey::RequestEnded(id)).await.ok()?;
        let build = self.search_back(position, |event| match event {
            Event::CheckRequested { job, .. } => {
                Some(&job.request.land).filter(|it| it.candidate_digest() == candidate).cloned()
            }
            _ => None,
        });
        build.await
    }

    /// A hint for a user who looks at an intent whose landing request has gone on without that intent. `None` if the
    /// intent has no request, if it is still the request's intent, or if the nodes do not answer.
    pub(crate) async fn replacement_hint(&self, intent: &Intent) -> Option<String> {
        let id = intent.request.as_ref()?.request_id;
        let digest = intent.digest();
        let listing = world::timeout(NODE_TIMEOUT, self.listing("")).await.ok()?.ok()?;
        let is_replaced = match listing.find(id) {
            Some((_, QueueStep::Persons { intent: new, .. })) if *new != digest => {
                return Some(format!("its landing request is open, and persons now answer intent {new}"));
            }
            Some((entry, step)) => *step == QueueStep::Drop(digest) || entry.intents().all(|it| it != digest),
            None => self.request_end(id).await.ok()??.intent != Some(digest),
        };
        is_replaced.then(|| format!("its landing request has gone on without this intent: redlatch queue show {id}"))
    }
}
