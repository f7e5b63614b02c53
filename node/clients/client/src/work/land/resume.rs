//! Finds the intent of an earlier attempt, and checks that it is the landing that the command line asks for.

use redlatch_base::exit::ExitCode;
use redlatch_journal::IndexKey;
use redlatch_link::nodes::{CallError, Submitted};
use redlatch_model::view::VOID_STAGE;
use redlatch_proto::v1;
use redlatch_types::event::{Accepted, Event};
use redlatch_types::records::{AuthorityVariant, GitRef, LandPayload, SovereignActionIntentV1};
use redlatch_types::{Canonical, Digest, EventId, IntentDigest, Refusal};

use super::Land;
use super::plan::{Caller, Origin, Plan};
use crate::client::Client;
use crate::client::request::stored_digest;
use crate::failure::{Failure, refused, unexpected_answer};
use crate::git::ObjectId;

/// Finds an intent that this subject has frozen for the same plan, and that can still land. A second intent would wait
/// for the first one, and ask persons again. Also returns the event id of the command that has frozen the intent.
///
/// One node lists the intents, without a proof. That is enough, because the gate checks the decision.
pub(super) async fn open_intent(caller: &Caller, plan: &Plan<'_>) -> Result<Option<(IntentDigest, EventId)>, Failure> {
    let client = &caller.client;
    let mut listed = own_intents(caller).await;
    let commit = plan.commit.to_string();
    listed.retain(|(_, it)| it.change.contains(&commit));
    // A committed intent has reserved the branch, so no other one can land before it.
    listed.sort_by_key(|(_, it)| it.stage != "committed");
    for (digest, _) in listed {
        let leaf = match client.leaf(&IndexKey::Frozen(digest)).await {
            Err(CallError::Absent(_)) => continue,
            found => found?.1,
        };
        if let Ok(Event::Frozen(_, _, intent, _)) = Event::from_canonical(&leaf)
            && intent.digest() == digest
            && stored_digest(&leaf)?.0 == plan.request_digest
            && has_terms_of(&intent, plan)
            && can_continue(&client.intent(digest).await?.state, intent.required_authority_variant)
        {
            return Ok(Some((digest, intent.idempotency_key)));
        }
    }
    Ok(None)
}

/// Whether an earlier command has rebased or merged the change by itself, and its intent is open. The queue would not
/// continue that intent.
pub(super) async fn has_own_build(caller: &Caller, arguments: &Land, commit: &ObjectId) -> bool {
    if !arguments.rebase && arguments.pull_request.is_none() {
        return false;
    }
    for (digest, _) in own_intents(caller).await.into_iter().filter(|(_, it)| it.stage != VOID_STAGE) {
        let leaf = caller.client.leaf(&IndexKey::Frozen(digest)).await.map(|(_, it)| Event::from_canonical(&it));
        let Ok(Ok(Event::Frozen(_, _, intent, _))) = leaf else { continue };
        let is_same = match &intent.pull_request_optional {
            Some(it) => arguments.pull_request == Some(it.number),
            None => intent
                .contents_optional
                .and_then(|it| it.rebased_from_optional)
                .is_some_and(|it| it.0 == commit.bytes()),
        };
        if is_same && intent.request_optional.is_none() {
            return true;
        }
    }
    false
}

/// The subject's live intents, as one node lists them.
async fn own_intents(caller: &Caller) -> Vec<(IntentDigest, v1::LiveIntent)> {
    let Caller { client, signer, .. } = caller;
    let (listed, _) = client.ask(async |left| client.nodes.all_intents(left).await).await.unwrap_or_default();
    let own = listed.into_iter().filter(|it| it.proposer == signer.subject.subject_id.as_str());
    own.filter_map(|it| Some((IntentDigest(Digest(it.intent_digest[..].try_into().ok()?)), it))).collect()
}

/// Whether an intent in this state of `intent show` can still land. Nodes also list intents whose effect has lapsed.
pub(super) fn can_continue(state: &str, variant: AuthorityVariant) -> bool {
    match state {
        // A policy needs the receipts that only the first command had.
        "undecided" => variant != AuthorityVariant::Policy,
        "authorized" | "prepared" | "committed" | "claimed" => true,
        _ => false,
    }
}

/// Whether the intent has everything that the plan asks for. Its evidence also has the receipts of named checks.
fn has_terms_of(intent: &SovereignActionIntentV1, plan: &Plan<'_>) -> bool {
    intent.payload.land() == Some(&plan.land)
        && intent.waived_checks == plan.waived
        && intent.pull_request_optional == plan.pull_request
        && plan.arguments.executor.as_ref().is_none_or(|it| intent.executor_subject_id_optional.as_ref() == Some(it))
        && plan.evidence.iter().all(|it| intent.evidence.contains(&it.digest))
}

/// Where a landing continues whose command has a first outcome, or names an intent.
pub(super) async fn earlier(
    client: &Client,
    first: Option<Submitted>,
    named: Option<IntentDigest>,
    branch: &GitRef,
    commit: &ObjectId,
) -> Result<Option<(Origin, LandPayload)>, Failure> {
    let accepted = first.map(|it| it.accepted().map_err(refused)).transpose()?;
    Ok(Some(match (accepted, named) {
        (Some(Accepted::Queued(id)), _) => {
            let (_, request) = client.signed_request(id).await?;
            (Origin::Request(id), request.land)
        }
        (Some(Accepted::Frozen(intent)), _) | (None, Some(intent)) => {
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
) -> Result<(Origin, LandPayload), Failure> {
    let leaf = match client.leaf(&IndexKey::Frozen(intent)).await {
        Ok((_, leaf)) => leaf,
        Err(CallError::Absent(_)) => {
            return Err(refused(Refusal::UnknownIntent)
                .hint("take the digest from redlatch intent list, or leave out --intent"));
        }
        Err(other) => return Err(other.into()),
    };
    let frozen = match Event::from_canonical(&leaf) {
        Ok(Event::Frozen(_, _, frozen, _)) if frozen.digest() == intent => frozen,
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
    let request = frozen.request_optional.as_ref();
    let is_same_commit = land.new.0 == commit.bytes() || request.is_some_and(|it| it.head.0 == commit.bytes());
    if land.resource == *branch && is_same_commit {
        return Ok((request.map_or(Origin::Intent(intent), |it| Origin::Request(it.request_id)), land.clone()));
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
