//! Finds the intent or landing request of an earlier `land` command, so that a repeated command continues it.
//!
//! The caller can name the earlier command with `--intent` or `--event-id`, which `earlier` resolves. Without these
//! options, `open_intent` searches the subject's open intents for the same landing.

use redlatch_base::exit::ExitCode;
use redlatch_journal::IndexKey;
use redlatch_link::nodes::{CallError, SubmitOutcome};
use redlatch_model::view::VOID_STAGE;
use redlatch_proto::v1;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::records::{AuthorityVariant, GitRef, Intent, LandPayload};
use redlatch_types::{Canonical, Digest, EventId, IntentDigest, Refusal};

use super::Land;
use super::plan::{LandingCaller, LandingOrigin, LandingPlan};
use crate::client::Client;
use crate::client::request::stored_digest;
use crate::failure::{Failure, refused, unexpected_answer};
use crate::git::ObjectId;

#[derive(Clone, Copy)]
pub(super) struct OpenIntent {
    pub(super) intent: IntentDigest,
    /// The event id of the command that froze the intent.
    pub(super) event_id: EventId,
}

/// Finds an intent that this subject has frozen for the same plan, and that can still land. Continuing that intent is
/// better than freezing a second intent, which would wait for the first one, and ask persons again.
///
/// One node lists the intents, without a proof. That is enough, because the gate checks the decision.
pub(super) async fn open_intent(caller: &LandingCaller, plan: &LandingPlan<'_>) -> Result<Option<OpenIntent>, Failure> {
    let client = &caller.client;
    let mut listed = own_intents(caller).await;
    let commit = plan.commit.to_string();
    listed.retain(|(_, it)| it.change.contains(&commit));
    // Try a committed intent first. It has reserved the branch, so no other intent can land before it.
    listed.sort_by_key(|(_, it)| it.stage != "committed");
    for (digest, _) in listed {
        let leaf = match client.leaf(&IndexKey::Frozen(digest)).await {
            Err(CallError::Absent(_)) => continue,
            found => found?.1,
        };
        if let Ok(Event::Frozen { intent, .. }) = Event::from_canonical(&leaf)
            && intent.digest() == digest
            && stored_digest(&leaf)?.0 == plan.request_digest
            && has_terms_of(&intent, plan)
            && can_continue(&client.intent(digest).await?.state, intent.required_authority_variant)
        {
            return Ok(Some(OpenIntent { intent: digest, event_id: intent.idempotency_key }));
        }
    }
    Ok(None)
}

/// Whether an earlier command has rebased or merged this change locally, outside the queue, and still has an open
/// intent. The landing must then stay on the direct route, because the queue would not continue that intent.
pub(super) async fn has_own_build(caller: &LandingCaller, arguments: &Land, commit: &ObjectId) -> bool {
    if !arguments.rebase && arguments.pull_request.is_none() {
        return false;
    }
    for (digest, _) in own_intents(caller).await.into_iter().filter(|(_, it)| it.stage != VOID_STAGE) {
        let leaf = caller.client.leaf(&IndexKey::Frozen(digest)).await.map(|(_, it)| Event::from_canonical(&it));
        let Ok(Ok(Event::Frozen { intent, .. })) = leaf else { continue };
        let is_same_change = match &intent.pull_request {
            Some(link) => arguments.pull_request == Some(link.number),
            None => intent.contents.and_then(|it| it.rebased_from).is_some_and(|it| it.0 == commit.bytes()),
        };
        if is_same_change && intent.request.is_none() {
            return true;
        }
    }
    false
}

/// The subject's live intents, as one node lists them.
async fn own_intents(caller: &LandingCaller) -> Vec<(IntentDigest, v1::LiveIntent)> {
    let LandingCaller { client, signer, .. } = caller;
    let listed = client.ask(async |time_left| client.nodes.all_intents(time_left).await).await.unwrap_or_default();
    let of_subject = listed.into_iter().filter(|live| live.proposer == signer.subject.subject_id.as_str());
    of_subject.filter_map(|live| Some((IntentDigest(Digest(live.intent_digest[..].try_into().ok()?)), live))).collect()
}

/// Whether an intent can still land. `state` is the intent's state as `intent show` prints it. The test is needed
/// because the nodes' list of live intents also includes intents whose effect has lapsed.
pub(super) fn can_continue(state: &str, variant: AuthorityVariant) -> bool {
    match state {
        // A policy decides from gate receipts that only the first command had, so a later command cannot continue.
        "undecided" => variant != AuthorityVariant::Policy,
        "authorized" | "prepared" | "committed" | "claimed" => true,
        _ => false,
    }
}

/// Whether the intent has everything that the plan asks for. The intent may have more evidence than the plan, because
/// it also includes the receipts of named checks.
fn has_terms_of(intent: &Intent, plan: &LandingPlan<'_>) -> bool {
    intent.payload.land() == Some(&plan.land)
        && intent.waived_checks == plan.waived
        && intent.pull_request == plan.pull_request
        && plan.arguments.executor.as_ref().is_none_or(|executor| intent.executor_subject_id.as_ref() == Some(executor))
        && plan.evidence.iter().all(|file| intent.evidence.contains(&file.digest))
}

pub(super) struct EarlierLanding {
    pub(super) origin: LandingOrigin,
    pub(super) land: LandPayload,
}

/// Returns the intent or request that a repeated command continues. `None` if the command is new.
///
/// `first_outcome` is the journal's reply to the earlier command with the same `--event-id`. `named_intent` is the
/// value of `--intent`, and is used only if there is no such reply.
pub(super) async fn earlier(
    client: &Client,
    first_outcome: Option<SubmitOutcome>,
    named_intent: Option<IntentDigest>,
    branch: &GitRef,
    commit: &ObjectId,
) -> Result<Option<EarlierLanding>, Failure> {
    let accepted = first_outcome.map(|it| it.accepted().map_err(refused)).transpose()?;
    Ok(Some(match (accepted, named_intent) {
        (Some(Acceptance::Queued { request_id: id }), _) => {
            let request = client.signed_request(id).await?.request;
            EarlierLanding { origin: LandingOrigin::Request(id), land: request.land }
        }
        (Some(Acceptance::Frozen(intent)), _) | (None, Some(intent)) => {
            frozen_landing(client, intent, branch, commit).await?
        }
        (Some(other), _) => return Err(unexpected_answer(&other)),
        (None, None) => return Ok(None),
    }))
}

/// Fetches a frozen intent and returns its landing. An intent of a landing request continues as that request.
///
/// # Errors
/// [`Failure`] if there is no such intent, or if it does not move this branch to this commit.
async fn frozen_landing(
    client: &Client,
    intent: IntentDigest,
    branch: &GitRef,
    commit: &ObjectId,
) -> Result<EarlierLanding, Failure> {
    let leaf = match client.leaf(&IndexKey::Frozen(intent)).await {
        Ok((_, leaf)) => leaf,
        Err(CallError::Absent(_)) => {
            return Err(refused(Refusal::UnknownIntent)
                .hint("take the digest from redlatch intent list, or leave out --intent"));
        }
        Err(other) => return Err(other.into()),
    };
    let frozen = match Event::from_canonical(&leaf) {
        Ok(Event::Frozen { intent: frozen, .. }) if frozen.digest() == intent => frozen,
        _ => {
            let text = format!("cannot read intent {intent} in the journal");
            return Err(
                Failure::new(ExitCode::Error, text).hint("install the same version of redlatch as on the nodes")
            );
        }
    };
    let Some(land) = frozen.payload.land() else {
        let text = format!("intent {intent} lands no commit: its action is {}", frozen.action);
        return Err(Failure::usage(text));
    };
    let request = frozen.request.as_ref();
    let is_same_commit = land.new.0 == commit.bytes() || request.is_some_and(|it| it.head.0 == commit.bytes());
    if land.resource == *branch && is_same_commit {
        let origin = request.map_or(LandingOrigin::Intent(intent), |source| LandingOrigin::Request(source.request_id));
        return Ok(EarlierLanding { origin, land: land.clone() });
    }
    let GitRef { repository, reference } = &land.resource;
    let text = format!(
        "intent {intent} lands commit {} on {reference} of {repository}, not commit {commit} on {} of {}",
        hex::encode(&land.new.0),
        branch.reference,
        branch.repository
    );
    Err(Failure::usage(text).hint("name the commit and the branch of the intent, or leave out --intent"))
}
