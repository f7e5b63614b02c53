//! `redlatch intent`: freezes an action, withdraws an intent, lists the live ones, and shows what happened to one.
//!
//! An intent is a proposed action. The journal freezes it: from then on, its content can no longer change.

mod list;

use std::path::Path;

use clap::{Args, Subcommand};
use redlatch_link::exit::{ExitCode, Failure};
use redlatch_link::nodes::Submitted;
use redlatch_types::event::Accepted;
use redlatch_types::records::{
    ActionClass, ActionPayload, AutonomyGrantV1, GitRef, GrantPayload, Ingress, LandPayload,
    ProposalV1, RollbackPlan, Text, WithdrawalV1,
};
use redlatch_types::{Bytes, EventId, IntentDigest, Name, SubjectId};

use crate::answer::{self, Decimal};
use crate::client::{Client, Signer, Stamp, refused, unexpected_answer};
use crate::git::Git;
use crate::in_force::InForce;
use crate::request::Request;
use crate::{Common, Done, git, output, show};

/// How long a command is valid, in state time.
const COMMAND_TTL_MS: u64 = 60 * 60 * 1_000;
/// How long after COMMIT the effect may be claimed.
const EFFECT_DEADLINE_MS: u64 = 60 * 60 * 1_000;
/// The expected boundary and contract version of every proposal. This release has only one version of each.
const FIRST_VERSION: u64 = 1;

#[derive(Subcommand)]
pub(crate) enum IntentCommand {
    /// Freeze an intent to land a commit on a branch.
    Freeze(Freeze),
    /// Withdraw an intent that is not committed yet.
    Withdraw {
        /// Digest of the intent.
        #[arg(long, value_name = "DIGEST")]
        intent: IntentDigest,
        /// Reason for the withdrawal, for people.
        #[arg(long, default_value = "not wanted any more")]
        reason: String,
        /// Event id of an earlier attempt: get its outcome instead of withdrawing again.
        #[arg(long, value_name = "HEX")]
        event_id: Option<EventId>,
    },
    /// List the intents that are not over, the latest first.
    List,
    /// Show what happened to an intent: who decided what and why, and what is missing.
    Show {
        /// Digest of the intent.
        intent: IntentDigest,
    },
}

#[derive(Args)]
pub(crate) struct Freeze {
    /// Name of the repository, as used in grants.
    #[arg(long)]
    repo: Name,
    /// The branch: main, or refs/heads/main.
    #[arg(long = "ref")]
    reference: String,
    /// The branch's current head, named like --new. Leave it empty if the branch must not exist.
    #[arg(long, default_value = "")]
    old: String,
    /// The commit to land: a full id, or a name such as HEAD in the repository of the current folder.
    #[arg(long)]
    new: String,
    /// Subject name of the gate that moves the branch. Not needed if the repository has only one gate.
    #[arg(long)]
    executor: Option<SubjectId>,
    /// How long the intent is valid, in seconds of state time.
    #[arg(long, value_name = "SECONDS", default_value_t = 86_400)]
    ttl: u64,
    /// Event id of an earlier attempt: get its outcome instead of freezing again.
    #[arg(long, value_name = "HEX")]
    event_id: Option<EventId>,
}

pub(crate) async fn run(command: &IntentCommand, common: &Common) -> Done {
    let client = Client::current(common, "agent").await?;
    match command {
        IntentCommand::Freeze(arguments) => freeze(&client, arguments, common).await,
        IntentCommand::Withdraw {
            intent,
            reason,
            event_id,
        } => withdraw(&client, *intent, reason, *event_id, common).await,
        IntentCommand::List => list::run(&client, common).await,
        IntentCommand::Show { intent } => show::run(&client, *intent, common).await,
    }
}

async fn freeze(client: &Client, arguments: &Freeze, common: &Common) -> Done {
    let (signer, in_force) = client.signer().await?;
    let payload = ActionPayload::Land(land(arguments)?);
    let digest = common.request_content.digest()?;
    let (request, first) = client.request(&signer, arguments.event_id, digest).await?;
    let submitted = match first {
        Some(first) => first,
        None => {
            let executor = arguments.executor.clone();
            let now = client.status().await?.record().state_time;
            let proposal = proposal(&signer, &in_force, payload, executor, now)?;
            submit(client, &signer, proposal, &request, arguments.ttl).await?
        }
    };
    print_submitted(submitted, request.event, common)
}

/// Freezes a proposal, based on the current version of its resource. It is valid for `ttl_s` seconds of state time.
///
/// # Errors
/// [`Failure`] if no node answers. A refusal by the journal is not an error here.
pub(crate) async fn submit(
    client: &Client,
    signer: &Signer,
    mut proposal: ProposalV1,
    request: &Request,
    ttl_s: u64,
) -> Result<Submitted, Failure> {
    let resource = proposal.payload.resource().id();
    let resource_state = client.ask(async |left| client.nodes.resource(resource, left).await);
    let resource_state = resource_state.await?;
    proposal.expected_store_version = resource_state.store_version;
    let freeze = |stamp: &Stamp| {
        let lifetime_ms = ttl_s.saturating_mul(1_000);
        proposal.expires_at = stamp.state_time.saturating_add(lifetime_ms);
        signer.freeze(stamp, request, &proposal)
    };
    let submitted = client.submit_stamped(signer, request, COMMAND_TTL_MS, freeze);
    submitted.await
}

async fn withdraw(
    client: &Client,
    intent: IntentDigest,
    reason: &str,
    event_id: Option<EventId>,
    common: &Common,
) -> Done {
    let (signer, _) = client.signer().await?;
    let digest = common.request_content.digest()?;
    let (request, first) = client.request(&signer, event_id, digest).await?;
    let withdrawal = WithdrawalV1 {
        intent_digest: intent,
        reason: Text::lossy(reason),
    };
    let submitted = match first {
        Some(first) => first,
        None => {
            let withdraw = |stamp: &Stamp| signer.withdraw(stamp, &request, &withdrawal);
            let submitted = client.submit_stamped(&signer, &request, COMMAND_TTL_MS, withdraw);
            submitted.await?
        }
    };
    print_submitted(submitted, request.event, common)
}

/// Prints the result of a command, or returns its refusal.
pub(crate) fn print_submitted(submitted: Submitted, event: EventId, common: &Common) -> Done {
    let (entry, leaves) = (submitted.entry, submitted.leaves.clone());
    let accepted = submitted.accepted().map_err(refused)?;
    let (result, intent) = match accepted {
        Accepted::Frozen(digest) => ("frozen", digest.to_string()),
        Accepted::Withdrawn(digest) => ("withdrawn", digest.to_string()),
        other => return Err(unexpected_answer(&other)),
    };
    // A repeated command has no leaf of its own.
    let position = (!leaves.is_empty()).then_some(leaves.start);
    let answer = answer::Submitted {
        result: result.to_owned(),
        intent,
        event_id: event.to_string(),
        position: position.map(Decimal),
        term: entry.map(|(term, _)| term.into()),
        index: entry.map(|(_, index)| index.into()),
    };
    output::print(common.output, &answer, |answer| {
        let mut pairs = vec![
            ("result", answer.result.clone()),
            ("intent", answer.intent.clone()),
            ("event id", answer.event_id.clone()),
        ];
        if let Some(position) = answer.position {
            pairs.push(("position", position.to_string()));
        }
        output::lines(&pairs)
    })?;
    Ok(0)
}

fn land(arguments: &Freeze) -> Result<LandPayload, Failure> {
    let usage = |text: String| Failure::new(ExitCode::Usage, text);
    let object = |name: &str, text: &str| {
        let bytes = hex::decode(text)
            .ok()
            .filter(|it| matches!(it.len(), 0 | 20 | 32));
        let resolve = || {
            let git = Git::in_folder(Path::new("."));
            Some(git.resolve(text, git.format().ok()?).ok()?.bytes().to_vec())
        };
        bytes.or_else(resolve).map(Bytes).ok_or_else(|| {
            usage(format!(
                "--{name}: {text} is not a full object id, and no commit in the current folder"
            ))
            .hint(
                "run this command in the repository, or give the full id that git rev-parse prints",
            )
        })
    };
    let reference = Text::new(&git::full_ref(&arguments.reference))
        .map_err(|error| usage(format!("--ref: {error}")))?;
    Ok(LandPayload {
        resource: GitRef {
            repository: arguments.repo.clone(),
            reference,
        },
        old: object("old", &arguments.old)?,
        new: object("new", &arguments.new)?,
    })
}

/// Builds the proposal of a subject for an action at state time `now`. It names a grant only if the grant reaches the
/// action. Without a grant, only persons can decide. The caller sets times and versions.
///
/// # Errors
/// [`Failure`] if an external effect needs an executor and there is not exactly one.
pub(crate) fn proposal(
    signer: &Signer,
    in_force: &InForce,
    payload: ActionPayload,
    executor: Option<SubjectId>,
    now: u64,
) -> Result<ProposalV1, Failure> {
    let class = payload.class();
    let grant = in_force.grant(&signer.subject.subject_id, &payload, now);
    let realm = Name::new(payload.resource().realm())
        .map_err(|error| Failure::new(ExitCode::Usage, error.to_string()))?;
    let executor = match (class.is_external(), executor) {
        (true, None) => Some(in_force.only_gate(&realm)?),
        (_, named) => named,
    };
    let rollback = match class {
        ActionClass::Land => RollbackPlan::MoveRefBack,
        _ => RollbackPlan::FreezeRef,
    };
    Ok(ProposalV1 {
        audience: realm,
        applicable_grant_id: grant.map(AutonomyGrantV1::id),
        executor_subject_id_optional: executor,
        delegation_grant_digest_optional: None,
        promotion_target_subject_id_optional: promoted(&payload),
        payload,
        expected_store_version: 0,
        expected_boundary_version: FIRST_VERSION,
        expected_contract_version: FIRST_VERSION,
        evidence: Vec::new(),
        rollback,
        expires_at: 0,
        effect_deadline_ms: EFFECT_DEADLINE_MS,
        mission_id_optional: None,
        ingress: Ingress::Cli,
    })
}

/// The subject that a promotion would promote.
fn promoted(payload: &ActionPayload) -> Option<SubjectId> {
    match payload {
        ActionPayload::GrantChange(change) => match &**change {
            GrantPayload::Promote(promotion) => Some(promotion.grant.subject_id.clone()),
            GrantPayload::Demote(..) | GrantPayload::Revoke(_) => None,
        },
        _ => None,
    }
}
