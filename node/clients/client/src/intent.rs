//! Freezes an action, withdraws an intent, lists the live ones, and shows what happened to one.
//!
//! To freeze an intent is to store it in the journal, after which it cannot change.
//!
//! Besides the `redlatch intent` commands, other commands use `proposal` and `submit` to freeze their own actions.

pub mod cause;
pub(crate) mod frozen;
mod list;
mod objections;
mod outcome;
pub(crate) mod report;
pub(crate) mod request_end;
mod stopped;
mod votes;
pub(crate) mod watch;

use std::path::Path;

use redlatch_base::world;
use redlatch_link::nodes::SubmitOutcome;
use redlatch_link::spelling::ref_name_flaw;
use redlatch_types::event::Acceptance;
use redlatch_types::limits::{INTENT_TTL_MS_MAX, PROOF_TEST_EVERY_MS};
use redlatch_types::records::{
    ActionPayload, ActionProposal, AutonomyGrant, GitRef, GrantPayload, LandPayload, RollbackPlan, Text, Withdrawal,
};
use redlatch_types::{Bytes, EventId, IntentDigest, Name, SubjectId};

use crate::answer::{self, Decimal};
use crate::client::request::{RequestContent, RequestIdentity};
use crate::client::{Client, Stamp, SubjectSigner};
use crate::failure::{Failure, refused, unexpected_answer};
use crate::git::{self, Git};
use crate::in_force::InForce;

/// How long a command is valid, in state time.
const COMMAND_TTL_MS: u64 = 60 * 60 * 1_000;
/// How long after COMMIT the effect may be claimed.
const EFFECT_DEADLINE_MS: u64 = 60 * 60 * 1_000;

/// An intent to land a commit on a branch.
#[derive(Clone, Debug)]
pub struct LandingFreeze {
    /// Name of the repository, as used in grants.
    pub repo: Name,
    /// The branch: main, or refs/heads/main.
    pub reference: String,
    /// The branch's current tip, in one of the forms that `new` accepts. Leave it empty if the branch must not exist.
    pub old: String,
    /// The commit to land: a full id, or a name such as HEAD in the repository of the current folder.
    pub new: String,
    /// Subject name of the gate that moves the branch. Not needed if the repository has only one gate.
    pub executor: Option<SubjectId>,
    /// How long the intent is valid, in seconds of state time.
    pub ttl: u64,
    /// Event id of an earlier attempt: get its outcome instead of freezing again.
    pub event_id: Option<EventId>,
}

/// The default reason for a withdrawal.
pub const NOT_WANTED: &str = "not wanted any more";

impl LandingFreeze {
    /// Describes the request as a command and its values. The digest of this description identifies a repeated request.
    pub fn content(&self) -> RequestContent {
        RequestContent::of("intent freeze")
            .text("repo", &self.repo)
            .text("reference", &self.reference)
            .unless("old", &self.old, "")
            .text("new", &self.new)
            .texts("executor", &self.executor)
    }
}

impl Client {
    /// Freezes an intent to land a commit. The caller pushes the commit itself.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses it, or if no node answers.
    pub async fn freeze(&self, request: &LandingFreeze) -> Result<answer::SubmittedIntent, Failure> {
        let client = &self.for_call().await?;
        let answer = freeze(client, request).await;
        answer.map_err(|it| client.with_event_id(it))
    }

    /// Withdraws an intent that is not committed yet. With the event id of an earlier attempt, returns its outcome.
    ///
    /// # Errors
    /// [`Failure`] if the journal refuses it, or if no node answers.
    pub async fn withdraw(
        &self,
        intent: IntentDigest,
        reason: &str,
        event_id: Option<EventId>,
    ) -> Result<answer::SubmittedIntent, Failure> {
        let client = &self.for_call().await?;
        let answer = withdraw(client, intent, reason, event_id).await;
        answer.map_err(|it| client.with_event_id(it))
    }
}

async fn freeze(client: &Client, arguments: &LandingFreeze) -> Result<answer::SubmittedIntent, Failure> {
    let (signer, in_force) = client.signer().await?;
    let payload = ActionPayload::Land(land_payload(arguments)?);
    let digest = arguments.content().digest()?;
    let (request, earlier_outcome) = client.request(&signer, arguments.event_id, digest).await?;
    let submitted = match earlier_outcome {
        Some(outcome) => outcome,
        None => {
            let executor = arguments.executor.clone();
            let now = client.signed_status().await?.record().state_time;
            let proposal = proposal(&signer, &in_force, payload, executor, now)?;
            submit(client, &signer, proposal, &request, arguments.ttl).await?
        }
    };
    answer_of(submitted, request.event)
}

/// Freezes a proposal, based on the current version of its resource. It is valid for `ttl_s` seconds of state time.
///
/// # Errors
/// [`Failure`] if no node answers. A refusal by the journal is not an error here.
pub(crate) async fn submit(
    client: &Client,
    signer: &SubjectSigner,
    mut proposal: ActionProposal,
    request: &RequestIdentity,
    ttl_s: u64,
) -> Result<SubmitOutcome, Failure> {
    let resource = proposal.payload.resource().id();
    let resource_state = client.ask(async |left| client.nodes.resource(resource, left).await);
    let resource_state = resource_state.await?;
    proposal.expected_store_version = resource_state.store_version;
    let freeze = |stamp: &Stamp| {
        let lifetime_ms = ttl_s.saturating_mul(1_000);
        proposal.expires_at = expiry(stamp.state_time, world::now_unix_ms(), lifetime_ms);
        signer.freeze(stamp, request, &proposal)
    };
    let submitted = client.submit_stamped(signer, request, COMMAND_TTL_MS, freeze);
    submitted.await
}

/// Returns the state time at which a new intent expires. `clock_ms` is the local clock.
///
/// The state time of an idle journal lags behind until the next test pulse. That lag must not shorten the intent's
/// lifetime, so it is added, as far as the longest allowed lifetime leaves room. The lag counts at most as the interval
/// between two pulses, so a wrong local clock cannot add more.
fn expiry(state_time: u64, clock_ms: u64, lifetime_ms: u64) -> u64 {
    let lag_ms = clock_ms.saturating_sub(state_time).min(PROOF_TEST_EVERY_MS);
    let room_ms = INTENT_TTL_MS_MAX.saturating_sub(lifetime_ms);
    state_time.saturating_add(lifetime_ms).saturating_add(lag_ms.min(room_ms))
}

async fn withdraw(
    client: &Client,
    intent: IntentDigest,
    reason: &str,
    event_id: Option<EventId>,
) -> Result<answer::SubmittedIntent, Failure> {
    let (signer, _) = client.signer().await?;
    let content = RequestContent::of("intent withdraw").text("intent", intent);
    let digest = content.unless("reason", reason, NOT_WANTED).digest()?;
    let (request, earlier_outcome) = client.request(&signer, event_id, digest).await?;
    let withdrawal = Withdrawal { intent_digest: intent, reason: Text::lossy(reason) };
    let submitted = match earlier_outcome {
        Some(outcome) => outcome,
        None => {
            let withdraw = |stamp: &Stamp| signer.withdraw(stamp, &request, &withdrawal);
            let submitted = client.submit_stamped(&signer, &request, COMMAND_TTL_MS, withdraw);
            submitted.await?
        }
    };
    answer_of(submitted, request.event)
}

/// The result of a command, or its refusal.
fn answer_of(submitted: SubmitOutcome, event: EventId) -> Result<answer::SubmittedIntent, Failure> {
    let entry = submitted.entry;
    let leaves = submitted.leaves.clone();
    let accepted = submitted.accepted().map_err(refused)?;
    let (result, intent) = match accepted {
        Acceptance::Frozen(digest) => ("frozen", digest),
        Acceptance::Withdrawn(digest) => ("withdrawn", digest),
        other => return Err(unexpected_answer(&other)),
    };
    // A repeated command has no leaf of its own.
    let position = (!leaves.is_empty()).then_some(leaves.start);
    Ok(answer::SubmittedIntent {
        result: result.to_owned(),
        intent,
        event_id: event,
        position: position.map(Decimal),
        term: entry.map(|it| it.term.into()),
        index: entry.map(|it| it.index.into()),
    })
}

fn land_payload(arguments: &LandingFreeze) -> Result<LandPayload, Failure> {
    let object = |name: &str, text: &str| {
        // An empty id, or a full SHA-1 or SHA-256 id, needs no repository.
        let bytes = hex::decode(text).ok().filter(|id| matches!(id.len(), 0 | 20 | 32));
        let resolve = || {
            let git = Git::in_folder(Path::new("."));
            Some(git.resolve(text, git.format().ok()?).ok()?.bytes().to_vec())
        };
        bytes.or_else(resolve).map(Bytes).ok_or_else(|| {
            Failure::usage(format!("--{name}: {text} is not a full object id, and no commit in the current folder"))
                .hint("run this command in the repository, or give the full id that git rev-parse prints")
        })
    };
    // Refuse a flawed name only if it is a short name. A name that begins with `refs/` is frozen as it is, and the git
    // gate decides whether it moves such a ref.
    let flaw = ref_name_flaw(&arguments.reference);
    if let Some(flaw) = flaw.filter(|_| !arguments.reference.starts_with("refs/")) {
        return Err(Failure::usage(format!("--ref: {flaw}")));
    }
    let reference =
        Text::new(&git::full_ref(&arguments.reference)).map_err(|error| Failure::usage(format!("--ref: {error}")))?;
    Ok(LandPayload {
        resource: GitRef { repository: arguments.repo.clone(), reference },
        old: object("old", &arguments.old)?,
        new: object("new", &arguments.new)?,
    })
}

/// Builds the proposal of a subject for an action at state time `now`. It names a grant only if the grant covers the
/// action. Without a grant, only persons can decide. The caller sets the times and the resource's version.
///
/// # Errors
/// [`Failure`] if an external effect needs an executor and there is not exactly one.
pub fn proposal(
    signer: &SubjectSigner,
    in_force: &InForce,
    payload: ActionPayload,
    executor: Option<SubjectId>,
    now: u64,
) -> Result<ActionProposal, Failure> {
    let class = payload.class();
    let grant = in_force.grant(&signer.subject.subject_id, &payload, now);
    let realm = Name::new(payload.resource().realm()).map_err(|error| Failure::usage(error.to_string()))?;
    let executor = match (class.is_external(), executor) {
        (true, None) => Some(in_force.only_executor(&realm)?),
        (_, named) => named,
    };
    // A forge moves no ref back, so a relay undoes a landing with a revert commit.
    // For a tag or any other action, the plan only freezes the resource, and persons decide what to do.
    let rollback = match payload.land().filter(|it| !it.resource.is_tag()) {
        Some(_) if in_force.relayed.contains(realm.as_str()) => RollbackPlan::Revert,
        Some(_) => RollbackPlan::MoveRefBack,
        None => RollbackPlan::FreezeRef,
    };
    let (expected_boundary_version, expected_contract_version) = in_force.constitution.versions_for(&payload);
    // `submit` sets the real expiry time.
    let expires_at = 0;
    Ok(ActionProposal {
        applicable_grant_id: grant.map(AutonomyGrant::id),
        executor_subject_id: executor,
        promotion_target_subject_id: promoted_subject(&payload),
        expected_boundary_version,
        expected_contract_version,
        ingress: signer.ingress,
        ..ActionProposal::new(realm, payload, rollback, expires_at, EFFECT_DEADLINE_MS)
    })
}

/// The subject that a promotion would promote.
fn promoted_subject(payload: &ActionPayload) -> Option<SubjectId> {
    match payload {
        ActionPayload::GrantChange(change) => match &**change {
            GrantPayload::Promote(promotion) => Some(promotion.grant.subject_id.clone()),
            GrantPayload::Demote { .. }
            | GrantPayload::Revoke(_)
            | GrantPayload::Renew(_)
            | GrantPayload::Restore(_) => None,
        },
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_time_does_not_shorten_a_lifetime() {
        let clocks = [0, 51_000, u64::MAX];
        assert_eq!(clocks.map(|it| expiry(1_000, it, 60_000)), [61_000, 111_000, 121_000]);
        assert_eq!(expiry(0, 50_000, INTENT_TTL_MS_MAX), INTENT_TTL_MS_MAX);
    }
}
