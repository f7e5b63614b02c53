//! `redlatch propose`: proposes a change to the organism, or an external effect other than landing a commit.
//!
//! ```text
//!   arguments, current rules ─▶ payload ─▶ FreezeIntent ─▶ intent ─▶ redlatch approve, or the quorum
//! ```
//!
//! An organism is one installation of redlatch, with its nodes, its keys and its rules. The journal carries out a
//! change to it; an enrolled effector carries out an external effect.
//!
//! The action and the current mode determine who decides: persons, a policy or the verifiers. The answer says which.

pub(crate) mod constitution;
pub(crate) mod level;
pub(crate) mod parse;
pub(crate) mod subject;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use redlatch_journal::IndexKey;
use redlatch_journal::decide::names_every_ground;
use redlatch_link::exit::{ExitCode, Failure};
use redlatch_link::file;
use redlatch_link::nodes::CallError;
use redlatch_types::event::{Accepted, Event};
use redlatch_types::records::{
    ActionClass, ActionPayload, AmendPayload, AuthorityVariant, AutonomyGrantV1, ExternalResource,
    GrantPayload, HumanKeyV1, KeyPayload, Mode, ModePayload, OutcomeKind, PromotionPayload,
    ResetPayload, ResolvePayload, ResourceScope, RiskClass, SubjectPayload, SwapPayload, Text,
    Tier,
};
use redlatch_types::{
    AutonomyEpoch, Bytes, Canonical, Digest, EventId, GrantId, GroundNumber, HumanKeyId,
    IntentDigest, Name, SubjectId, TransactionId,
};

use crate::answer::Proposed;
use crate::approve::authenticator;
use crate::client::{Client, refused, unexpected_answer};
use crate::in_force::InForce;
use crate::{Common, Done, deciders, intent, output};
use parse::{hexadecimal, scope};
use subject::Subject;

/// Lifetime and event id of a proposal.
#[derive(Args)]
pub(crate) struct Proposal {
    /// How long the proposal is valid, in seconds of state time.
    #[arg(long, value_name = "SECONDS", default_value_t = 86_400)]
    pub(crate) ttl: u64,
    /// Event id of an earlier attempt: get its outcome instead of proposing again.
    #[arg(long, value_name = "HEX")]
    pub(crate) event_id: Option<EventId>,
}

#[derive(Args)]
pub(crate) struct Propose {
    #[command(subcommand)]
    change: Kind,
    /// How long the proposal is valid, in seconds of state time.
    #[arg(long, global = true, value_name = "SECONDS", default_value_t = 86_400)]
    ttl: u64,
    /// Event id of an earlier attempt: get its outcome instead of proposing again.
    #[arg(long, global = true, value_name = "HEX")]
    event_id: Option<EventId>,
}

#[derive(Subcommand)]
enum Kind {
    /// Activate a mode.
    Mode(ModeChange),
    /// Promote, demote or revoke a grant.
    #[command(subcommand)]
    Grant(GrantChange),
    /// Enrol, rotate or revoke a subject.
    #[command(subcommand)]
    Subject(SubjectChange),
    /// Enrol, rotate or revoke a person's key.
    #[command(subcommand)]
    Key(KeyChange),
    /// Replace the constitution. Edit the output of `redlatch constitution` for it.
    Constitution {
        /// The edited constitution.
        file: PathBuf,
    },
    /// Reopen what a stop or an act of the root has frozen.
    Reset {
        /// What went wrong, and how it was repaired.
        #[arg(long)]
        cause: String,
        /// Number of a ground to reset, from `redlatch governance`; may be repeated. Default: all.
        #[arg(long = "ground", value_name = "NUMBER")]
        grounds: Vec<u64>,
    },
    /// Record how a claimed effect or a rollback ended, if its executor does not know.
    Resolve {
        /// Id of the transaction.
        transaction: TransactionId,
        /// Outcome: `done` or `failed`.
        #[arg(value_parser = parse::resolution)]
        outcome: OutcomeKind,
        /// Current head of the resource, hexadecimal.
        #[arg(long, value_name = "HEX", value_parser = hexadecimal, default_value = "")]
        head: Bytes,
    },
    /// Promote a release to a channel.
    Release(Swap),
    /// Ratify a block.
    BlockRatify(Swap),
    /// Archive a block.
    BlockArchive(Swap),
    /// Any other effect that an enrolled effector carries out.
    Effect(Swap),
}

#[derive(Args)]
struct ModeChange {
    /// The mode to activate.
    mode: Mode,
    /// File that proves that the mode was tested; may be repeated.
    #[arg(long = "evidence", value_name = "FILE", required = true)]
    evidence: Vec<PathBuf>,
    /// File that describes how to return to the previous mode.
    #[arg(long, value_name = "FILE")]
    rollback_plan: PathBuf,
}

#[derive(Subcommand)]
enum GrantChange {
    /// Give a first grant (tier A1 at most), or raise an existing grant by one tier.
    Promote(Box<Promotion>),
    /// Lower the tier of a grant.
    Demote {
        /// Id of the grant.
        grant: GrantId,
        /// The new, lower tier.
        tier: Tier,
    },
    /// Revoke a grant.
    Revoke {
        /// Id of the grant.
        grant: GrantId,
    },
}

#[derive(Args)]
struct Promotion {
    /// Subject that gets the grant. Not needed with --replaces.
    #[arg(long, required_unless_present = "replaces")]
    subject: Option<SubjectId>,
    /// Id of an existing grant to raise by one tier. Everything else in it stays the same.
    #[arg(
        long,
        value_name = "GRANT",
        conflicts_with_all = ["subject", "role", "actions", "risks", "resources", "mode", "tier", "budget"]
    )]
    replaces: Option<GrantId>,
    /// Role of the subject, for information only.
    #[arg(long, default_value = "developer")]
    role: Name,
    /// Class of actions that the grant allows; may be repeated.
    #[arg(long = "action")]
    actions: Vec<ActionClass>,
    /// Class of risks that the grant allows; may be repeated.
    #[arg(long = "risk")]
    risks: Vec<RiskClass>,
    /// Resources that the grant covers, as realm:path-prefix; may be repeated.
    #[arg(long = "resource", value_parser = scope)]
    resources: Vec<ResourceScope>,
    /// Mode in which the grant applies. Default: the current mode.
    #[arg(long)]
    mode: Option<Mode>,
    /// Tier of a first grant.
    #[arg(long, default_value = "A1")]
    tier: Tier,
    /// How many actions may be committed under the grant.
    #[arg(long, default_value_t = 100)]
    budget: u64,
    /// How long the grant is valid, in seconds of state time.
    #[arg(long, value_name = "SECONDS", default_value_t = 30 * 86_400)]
    life: u64,
    /// File with the data that justifies the promotion.
    #[arg(long, value_name = "FILE")]
    dataset: PathBuf,
    /// File that describes how to take the promotion back.
    #[arg(long, value_name = "FILE")]
    rollback_plan: PathBuf,
}

#[derive(Subcommand)]
enum SubjectChange {
    /// Enrol a new subject.
    Enrol(Subject),
    /// Replace the key and the scopes of a subject.
    Rotate(Subject),
    /// Revoke a subject permanently.
    Revoke {
        /// Name of the subject.
        subject: SubjectId,
    },
}

#[derive(Subcommand)]
enum KeyChange {
    /// Enrol a new key.
    Enrol {
        /// Public record of the key, as written by `redlatch authenticator`.
        file: PathBuf,
    },
    /// Replace a key with another key of the same person.
    Rotate {
        /// Id of the key to replace.
        key: HumanKeyId,
        /// Public record of the new key, as written by `redlatch authenticator`.
        file: PathBuf,
    },
    /// Revoke a key permanently.
    Revoke {
        /// Id of the key.
        key: HumanKeyId,
    },
}

/// Changes the head of an external resource from `old` to `new`.
#[derive(Args)]
struct Swap {
    /// Environment or system that contains the resource.
    #[arg(long)]
    realm: Name,
    /// Name of the resource in its realm.
    #[arg(long)]
    path: String,
    /// Current head of the resource, hexadecimal. Empty if the resource must not exist yet.
    #[arg(long, value_name = "HEX", value_parser = hexadecimal, default_value = "")]
    old: Bytes,
    /// New head of the resource, hexadecimal.
    #[arg(long, value_name = "HEX", value_parser = hexadecimal)]
    new: Bytes,
    /// Effector that carries out the change. Not needed if the realm has only one.
    #[arg(long, value_name = "NAME")]
    executor: Option<SubjectId>,
}

/// The proposed action, and its executor if the user named one.
pub(crate) type Change = (ActionPayload, Option<SubjectId>);

pub(crate) async fn run(arguments: &Propose, common: &Common) -> Done {
    let client = Client::current(common, "operator").await?;
    let proposal = Proposal {
        ttl: arguments.ttl,
        event_id: arguments.event_id,
    };
    let change = async |in_force: &InForce| {
        let now = client.status().await?.record().state_time;
        payload(&arguments.change, in_force, now)
    };
    propose_change(&client, change, &proposal, common).await
}

/// Freezes a change and prints who decides on it. `change` builds the payload from the current rules. If the same event
/// id was already used, the first outcome is printed instead, whatever the current rules are.
///
/// # Errors
/// [`Failure`], also if the journal refuses the change.
pub(crate) async fn propose_change(
    client: &Client,
    change: impl AsyncFnOnce(&InForce) -> Result<Change, Failure>,
    proposal: &Proposal,
    common: &Common,
) -> Done {
    let (signer, in_force) = client.signer().await?;
    let digest = common.request_content.digest()?;
    let (request, first) = client.request(&signer, proposal.event_id, digest).await?;
    let submitted = match first {
        Some(first) => first,
        None => {
            let (payload, executor) = change(&in_force).await?;
            for text in deciders::notes(&in_force, &payload) {
                output::note(&text);
            }
            let now = client.status().await?.record().state_time;
            let proposed = intent::proposal(&signer, &in_force, payload, executor, now)?;
            intent::submit(client, &signer, proposed, &request, proposal.ttl).await?
        }
    };
    let digest = match submitted.accepted().map_err(refused)? {
        Accepted::Frozen(digest) => digest,
        other => return Err(unexpected_answer(&other)),
    };
    let variant = variant(client, digest).await?;
    let answer = Proposed {
        intent: digest.to_string(),
        decided_by: variant.to_string(),
        event_id: request.event.to_string(),
    };
    output::print(common.output, &answer, |answer| {
        output::lines(&[
            ("proposed", answer.intent.clone()),
            ("decided by", answer.decided_by.clone()),
            ("event id", answer.event_id.clone()),
        ])
    })?;
    if variant == AuthorityVariant::Human {
        let approve = format!("redlatch approve {digest}");
        let next = authenticator::command_for_person(client.genesis.kind, approve);
        output::note(&format!("next: {next}"));
    }
    Ok(0)
}

/// Who decides the frozen intent, according to the journal.
async fn variant(client: &Client, digest: IntentDigest) -> Result<AuthorityVariant, Failure> {
    let absent = || CallError::Absent(format!("the freeze of {digest}"));
    let (_, bytes) = client.leaf(&IndexKey::Frozen(digest)).await?;
    match Event::from_canonical(&bytes) {
        Ok(Event::Frozen(_, _, intent, _)) => Ok(intent.required_authority_variant),
        _ => Err(absent().into()),
    }
}

fn payload(change: &Kind, in_force: &InForce, now: u64) -> Result<Change, Failure> {
    let payload = match change {
        Kind::Mode(change) => ActionPayload::ModeActivate(mode(change)?),
        Kind::Grant(change) => ActionPayload::GrantChange(Box::new(grant(change, in_force, now)?)),
        Kind::Subject(change) => {
            ActionPayload::SubjectChange(Box::new(subject(change, in_force, now)?))
        }
        Kind::Key(change) => ActionPayload::KeyChange(Box::new(key(change)?)),
        Kind::Constitution { file } => {
            let constitution = constitution::edited(file, &in_force.constitution, now)?;
            ActionPayload::ConstitutionAmend(Box::new(AmendPayload { constitution }))
        }
        Kind::Reset { cause, grounds } => {
            ActionPayload::ResetFrozen(reset(cause, grounds, in_force)?)
        }
        Kind::Resolve {
            transaction,
            outcome,
            head,
        } => ActionPayload::ResolveEffect(ResolvePayload {
            transaction_id: *transaction,
            outcome: *outcome,
            observed_head: head.clone(),
        }),
        Kind::Release(it) => return swap(it, ActionPayload::ReleasePromote),
        Kind::BlockRatify(it) => return swap(it, ActionPayload::BlockRatify),
        Kind::BlockArchive(it) => return swap(it, ActionPayload::BlockArchive),
        Kind::Effect(it) => return swap(it, ActionPayload::ExternalEffect),
    };
    Ok((payload, None))
}

fn swap(swap: &Swap, action: impl FnOnce(SwapPayload) -> ActionPayload) -> Result<Change, Failure> {
    let payload = SwapPayload {
        resource: ExternalResource {
            realm: swap.realm.clone(),
            path: text("--path", &swap.path)?,
        },
        old: swap.old.clone(),
        new: swap.new.clone(),
    };
    Ok((action(payload), swap.executor.clone()))
}

fn text(what: &str, value: &str) -> Result<Text, Failure> {
    Text::new(value).map_err(|error| Failure::new(ExitCode::Usage, format!("{what}: {error}")))
}

fn mode(change: &ModeChange) -> Result<ModePayload, Failure> {
    let evidence = change.evidence.iter().map(|it| digest_of(it));
    let mut evidence: Vec<Digest> = evidence.collect::<Result<_, _>>()?;
    evidence.sort();
    Ok(ModePayload {
        mode: change.mode,
        activates_at: 0,
        gate_receipts_digest: Digest::of(&evidence.to_canonical()),
        rollback_plan_digest: digest_of(&change.rollback_plan)?,
    })
}

/// SHA-256 of a file.
fn digest_of(path: &Path) -> Result<Digest, Failure> {
    Ok(file::digest_file(path)?)
}

fn grant(change: &GrantChange, in_force: &InForce, now: u64) -> Result<GrantPayload, Failure> {
    Ok(match change {
        GrantChange::Promote(promotion) => {
            let dataset_digest = digest_of(&promotion.dataset)?;
            let rollback_digest = digest_of(&promotion.rollback_plan)?;
            GrantPayload::Promote(PromotionPayload {
                grant: promoted(promotion, in_force, now)?,
                replaces_optional: promotion.replaces,
                dataset_digest,
                rollback_digest,
            })
        }
        GrantChange::Demote { grant, tier } => GrantPayload::Demote(*grant, *tier),
        GrantChange::Revoke { grant } => GrantPayload::Revoke(*grant),
    })
}

/// Builds a first grant, or a copy of an existing grant with the next tier.
fn promoted(
    promotion: &Promotion,
    in_force: &InForce,
    now: u64,
) -> Result<AutonomyGrantV1, Failure> {
    let usage = |text: &str| Failure::new(ExitCode::Usage, text);
    let expires_at = now.saturating_add(promotion.life.saturating_mul(1_000));
    if let Some(replaced) = &promotion.replaces {
        let mut grants = in_force.grants.iter().map(|(grant, _)| grant);
        let old = grants
            .find(|grant| grant.id() == *replaced)
            .ok_or_else(|| usage("--replaces is not the id of an existing grant"))?;
        let next = Tier::ALL.iter().copied().find(|tier| *tier > old.max_tier);
        return Ok(AutonomyGrantV1 {
            max_tier: next.ok_or_else(|| usage("the grant already has the highest tier, A5"))?,
            promotion_receipt_id: Digest::ZERO,
            issued_at: now,
            expires_at,
            ..old.clone()
        });
    }
    let known = in_force
        .grants
        .iter()
        .flat_map(|(it, _)| &it.resource_environment_scope);
    if let Some(flaw) = parse::flaws(&promotion.resources, &promotion.actions, known).first() {
        return Err(usage(&format!("--resource {flaw}")));
    }
    let lists = [
        ("--action", promotion.actions.len()),
        ("--risk", promotion.risks.len()),
        ("--resource", promotion.resources.len()),
    ];
    for (option, _) in lists.iter().filter(|(_, count)| *count == 0) {
        output::note(&format!(
            "warning: without {option} this grant allows nothing"
        ));
    }
    let subject = promotion.subject.clone();
    Ok(AutonomyGrantV1 {
        subject_id: subject.ok_or_else(|| usage("--subject is missing"))?,
        role_id: promotion.role.clone(),
        mode: promotion.mode.unwrap_or(in_force.epoch.active_mode),
        max_tier: promotion.tier,
        action_classes: promotion.actions.clone(),
        risk_domains: promotion.risks.clone(),
        resource_environment_scope: promotion.resources.clone(),
        budget: promotion.budget,
        promotion_receipt_id: Digest::ZERO,
        issued_at: now,
        expires_at,
        constitution_epoch: in_force.constitution.constitution_epoch,
        autonomy_epoch: AutonomyEpoch(in_force.epoch.autonomy_epoch.0 + 1),
        delegate_subject_ids: Vec::new(),
    })
}

fn subject(
    change: &SubjectChange,
    in_force: &InForce,
    now: u64,
) -> Result<SubjectPayload, Failure> {
    Ok(match change {
        SubjectChange::Enrol(it) => SubjectPayload::Enrol(it.record(None, now)),
        SubjectChange::Rotate(it) => {
            let mut subjects = in_force.subjects.iter();
            let current = subjects.find(|current| current.subject_id == it.subject);
            let current = current.ok_or_else(|| {
                let text = format!("no subject is named {}", it.subject);
                Failure::new(ExitCode::Usage, text)
            })?;
            SubjectPayload::Rotate(it.record(Some(current), now))
        }
        SubjectChange::Revoke { subject } => SubjectPayload::Revoke(subject.clone()),
    })
}

/// Reads the public record of a person's key.
///
/// # Errors
/// [`Failure`] if the file cannot be read, or has no such record.
pub(crate) fn key_record(path: &Path) -> Result<HumanKeyV1, Failure> {
    let bytes = file::read_file(path)?;
    HumanKeyV1::from_canonical(&bytes).map_err(|error| {
        let text = format!("{} is not the record of a key: {error}", path.display());
        Failure::new(ExitCode::Usage, text)
    })
}

fn key(change: &KeyChange) -> Result<KeyPayload, Failure> {
    Ok(match change {
        KeyChange::Enrol { file } => KeyPayload::Enrol(key_record(file)?),
        KeyChange::Rotate { key, file } => KeyPayload::Rotate(*key, key_record(file)?),
        KeyChange::Revoke { key } => KeyPayload::Revoke(*key),
    })
}

fn reset(cause: &str, grounds: &[u64], in_force: &InForce) -> Result<ResetPayload, Failure> {
    let mut numbers: Vec<GroundNumber> = match grounds {
        [] => in_force.grounds.iter().map(|it| it.number).collect(),
        named => named.iter().map(|it| GroundNumber(*it)).collect(),
    };
    numbers.sort();
    numbers.dedup();
    if numbers.is_empty() {
        return Err(Failure::new(
            ExitCode::Usage,
            "there is nothing to reset: nothing is frozen",
        ));
    }
    let cause = text("--cause", cause)?;
    if cause.as_str().trim().is_empty() {
        return Err(Failure::new(
            ExitCode::Usage,
            "--cause is empty: say what went wrong and how it was repaired",
        ));
    }
    let reset = ResetPayload {
        grounds: numbers,
        cause,
    };
    if !names_every_ground(in_force.grounds.iter(), &reset) {
        output::note(
            "warning: the journal will not carry out this reset. Name only grounds in force, and all that share a \
             scope with them: redlatch governance lists them",
        );
    }
    Ok(reset)
}
