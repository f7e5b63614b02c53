//! Proposes a change to the organism, or an external effect other than landing a commit.
//!
//! ```text
//!   change, current rules ─▶ payload ─▶ FreezeIntent ─▶ intent ─▶ redlatch approve, or the quorum
//! ```
//!
//! The journal carries out a change to the organism. An enrolled effector carries out an external effect.
//!
//! The action and the current mode determine who decides: persons, a policy or the verifiers. The answer says which.

mod block;
mod builds;
mod change;
mod check;
mod check_edit;
mod ci;
mod constitution;
mod defining_paths;
mod dependency_paths;
mod evidence;
mod forge;
pub mod grants;
mod mode;
mod overlay;
mod owners;
mod refs;
mod safe_defaults;
mod served_paths;
mod test_paths;
mod unmatched;

pub mod parse;
pub mod subject;
pub mod verifiers;

use std::path::Path;

use redlatch_base::file;
use redlatch_base::world::Monotonic;
use redlatch_journal::IndexKey;
use redlatch_journal::decide::names_every_stop;
use redlatch_link::nodes::CallError;
use redlatch_proto::v1;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::INTENT_TTL_MS_MAX;
use redlatch_types::records::{
    ActionPayload, AmendPayload, AuthorityVariant, AutonomyGrant, ClientIdentity, EnrolledKey, ExternalResource,
    GrantPayload, KeyPayload, Mode, PromotionPayload, ResetPayload, SubjectPayload, SwapPayload, Text, Tier,
};
use redlatch_types::{AutonomyEpoch, Canonical, Digest, EventId, IntentDigest, Name, StopNumber, SubjectId};

use crate::answer::ProposedIntent;
use crate::client::Client;
use crate::client::SubjectSigner;
use crate::client::request::{RequestContent, RequestIdentity};
use crate::failure::{Failure, refused, unexpected_answer};
use crate::follow_up::{FollowUp, WithFollowUp};
use crate::in_force::InForce;
use crate::intent::frozen::fetch_intent;
use crate::intent::watch::IntentWatch;
use crate::progress::Reporter;
use crate::trial_result::Trial;

use crate::govern::deciders;
use crate::intent;

pub use block::BlockDefinition;
pub use builds::{BuildArgument, BuildListChange};
pub use change::{GrantPromotion, HeadSwap, ProposedChange};
pub use check::{CHECK_SECONDS, Check, Protects, lacks_setup_hosts};
pub use check_edit::CheckEdit;
pub use ci::Ci;
pub use defining_paths::usual_paths;
pub use evidence::{EvidenceEdit, ThresholdsEdit};
pub use forge::ForgeRules;
pub use overlay::ChosenCheckout;
pub use owners::{OwnersEdit, OwnersProposal, find_codeowners};
pub use refs::{Adoption, Protection};
pub use served_paths::ServedPaths;
pub use test_paths::usual_test_paths;

/// Lifetime and event id of a proposal.
#[derive(Clone, Copy, Debug)]
pub struct ProposalOptions {
    /// How long the proposal is valid, in seconds of state time.
    pub ttl: u64,
    /// Event id of an earlier attempt: get its outcome instead of proposing again.
    pub event_id: Option<EventId>,
    /// Whether a rule may name a path, a ref or a realm that does not exist yet.
    pub is_for_future: bool,
}

impl Default for ProposalOptions {
    fn default() -> ProposalOptions {
        ProposalOptions { ttl: 86_400, event_id: None, is_for_future: false }
    }
}

/// The proposed action, and its executor if the caller named one.
pub type ProposedAction = (ActionPayload, Option<SubjectId>);

impl Client {
    /// Proposes a change, and says who decides on it.
    ///
    /// # Errors
    /// [`Failure`] if the change is not valid, if the journal refuses it, or if no node answers.
    pub async fn propose(
        &self,
        change: &ProposedChange,
        terms: ProposalOptions,
    ) -> Result<WithFollowUp<ProposedIntent>, Failure> {
        self.propose_with(change, change.content(), Vec::new(), terms).await
    }

    /// Proposes a new or changed check, with the verdict of its trial and the hosts that the trial has learned. Persons
    /// see the verdict as a statement of the proposer, not as a proof.
    ///
    /// `edit` is the tried edit, which may add to the `typed` one. Only `typed` identifies the request, so a repeat
    /// with the same event id gets the first outcome, whatever its own trial shows.
    ///
    /// # Errors
    /// [`Failure`] if the trial has run another check, or the errors of [`Client::propose`].
    pub async fn propose_tried(
        &self,
        typed: &CheckEdit,
        edit: &CheckEdit,
        trial: Option<&Trial>,
        terms: ProposalOptions,
    ) -> Result<WithFollowUp<ProposedIntent>, Failure> {
        let Some(trial) = trial else {
            return self
                .propose_with(&ProposedChange::EditCheck(edit.clone()), typed.content(), Vec::new(), terms)
                .await;
        };
        let in_force = self.for_call().await?.in_force().await?;
        let edit = edit.with_result_of(trial, &in_force);
        let record = check::completed(edit.applied(&in_force)?, &in_force)?;
        let evidence = trial.verdict_on(&record)?.evidence(&record);
        if record.terms.is_empty() {
            self.reporter().notice("warning: persons do not see the trial of a check without a setup and test paths");
        }
        self.propose_with(&ProposedChange::EditCheck(edit), typed.content(), vec![evidence], terms).await
    }

    async fn propose_with(
        &self,
        change: &ProposedChange,
        content: RequestContent,
        evidence: Vec<Digest>,
        terms: ProposalOptions,
    ) -> Result<WithFollowUp<ProposedIntent>, Failure> {
        let client = &self.for_call().await?;
        let action = async |in_force: &InForce| {
            if change.sets_rules_of_work() {
                in_force.check_not_held()?;
            }
            if let Some(feature) = change.later_feature() {
                in_force.check_admission_level(feature)?;
            }
            let now = client.signed_status().await?.record().state_time;
            let (proposed, executor) = build_action(client, change, in_force, now).await?;
            let unmatched = unmatched::guards(client, change, &proposed, in_force);
            if !unmatched.is_empty() && !terms.is_for_future {
                let text = format!("a new rule would guard nothing: {}", unmatched.join("; "));
                return Err(Failure::usage(text).hint("correct the name, or add --future if it comes later"));
            }
            Ok((proposed, executor))
        };
        let answer = freeze(client, content, action, evidence, terms).await;
        answer.map_err(|it| client.with_event_id(it))
    }
}

/// Proposes an action for which [`ProposedChange`] has no variant. The callback `action` builds it from the current
/// rules. If the same event id was already used, returns the first outcome instead, whatever the current rules are.
///
/// # Errors
/// [`Failure`], also if the journal refuses the action.
pub async fn propose_action(
    client: &Client,
    content: RequestContent,
    action: impl AsyncFnOnce(&InForce) -> Result<ProposedAction, Failure>,
    terms: ProposalOptions,
) -> Result<WithFollowUp<ProposedIntent>, Failure> {
    let answer = freeze(client, content, action, Vec::new(), terms).await;
    answer.map_err(|it| client.with_event_id(it))
}

/// Builds the action, and has the journal freeze it as an intent. If an earlier attempt with the same event id has an
/// outcome, uses that outcome instead. If persons decide the intent, the next step is their approval.
async fn freeze(
    client: &Client,
    content: RequestContent,
    action: impl AsyncFnOnce(&InForce) -> Result<ProposedAction, Failure>,
    evidence: Vec<Digest>,
    terms: ProposalOptions,
) -> Result<WithFollowUp<ProposedIntent>, Failure> {
    let (signer, in_force) = client.signer().await?;
    let digest = content.digest()?;
    let (request, earlier_outcome) = client.request(&signer, terms.event_id, digest).await?;
    let submitted = match earlier_outcome {
        Some(outcome) => outcome,
        None => {
            let (mut payload, executor) = action(&in_force).await?;
            let ProposalTimes { now, ttl_seconds } =
                prepare(client, &signer, &in_force, &mut payload, terms.ttl).await?;
            let mut proposed = intent::proposal(&signer, &in_force, payload, executor, now)?;
            proposed.evidence = evidence;
            intent::submit(client, &signer, proposed, &request, ttl_seconds).await?
        }
    };
    let digest = match submitted.accepted().map_err(refused)? {
        Acceptance::Frozen(digest) => digest,
        other => return Err(unexpected_answer(&other)),
    };
    let variant = authority_variant(client, digest).await?;
    let answer = ProposedIntent { intent: digest, decided_by: variant.to_string(), event_id: request.event };
    let next = FollowUp::Approve { intent: digest, others: 0, kind: client.genesis.kind };
    let next = (variant == AuthorityVariant::Human).then_some(next);
    Ok(WithFollowUp { answer, next })
}

struct ProposalTimes {
    /// The current state time.
    now: u64,
    /// The requested lifetime, plus the delay.
    ttl_seconds: u64,
}

/// Gets the measurements and the delay that the evidence rule requires, and reports what the proposer should know.
async fn prepare(
    client: &Client,
    signer: &SubjectSigner,
    in_force: &InForce,
    payload: &mut ActionPayload,
    ttl: u64,
) -> Result<ProposalTimes, Failure> {
    deciders::check_not_second_voice(in_force, payload)?;
    for text in deciders::notes(in_force, payload) {
        client.reporter().notice(text);
    }
    let mut now = client.signed_status().await?.record().state_time;
    let is_measured = matches!(payload, ActionPayload::GrantChange(_) | ActionPayload::ModeActivate(_));
    if is_measured && in_force.evidence_rule().is_some() {
        // Write a provisional activation time into the payload: the measurements must stay valid until then.
        mode::apply_delay(payload, in_force, now);
        let grant = in_force.grant(&signer.subject.subject_id, payload, now);
        // Persons decide, unless the proposer has a grant for the change and the mode is FULL_AUTONOMY.
        let by_persons = grant.is_none() || in_force.epoch.active_mode != Mode::FullAutonomy;
        client.measure_for(payload, by_persons).await?;
        now = client.signed_status().await?.record().state_time;
    }
    // Write the final activation time of a higher mode into the payload. Its delay begins after any measurements.
    let delay = mode::apply_delay(payload, in_force, now);
    mode::report_delays(client, payload, in_force).await;
    // The limit cuts only the added delay, and never the lifetime that the caller has asked for.
    let with_delay = ttl.saturating_add(delay).min(INTENT_TTL_MS_MAX / 1_000);
    Ok(ProposalTimes { now, ttl_seconds: with_delay.max(ttl) })
}

/// Freezes a change to the organism, and returns the digest of the intent. If this subject's intent for the same change
/// is still waiting, returns that intent instead. So an interrupted command can be repeated.
///
/// # Errors
/// [`Failure`], also if the journal refuses the change.
pub async fn propose_once(client: &Client, mut payload: ActionPayload) -> Result<IntentDigest, Failure> {
    let (signer, in_force) = client.signer().await?;
    if let Some((digest, _)) = waiting_intent(client, &signer, &in_force, &payload).await? {
        return Ok(digest);
    }
    let ProposalTimes { ttl_seconds, .. } =
        prepare(client, &signer, &in_force, &mut payload, ProposalOptions::default().ttl).await?;
    // `intent::proposal` uses the state time only to choose a grant. At time 0, no grant counts as expired.
    let state_time = 0;
    let proposal = intent::proposal(&signer, &in_force, payload, None, state_time)?;
    let request = RequestIdentity::unrepeatable();
    match intent::submit(client, &signer, proposal, &request, ttl_seconds).await?.accepted().map_err(refused)? {
        Acceptance::Frozen(digest) => Ok(digest),
        other => Err(unexpected_answer(&other)),
    }
}

/// Finds an intent of this subject that has the same payload and can still take effect. Returns its digest and its
/// event id.
pub(crate) async fn waiting_intent(
    client: &Client,
    signer: &SubjectSigner,
    in_force: &InForce,
    payload: &ActionPayload,
) -> Result<Option<(IntentDigest, EventId)>, Failure> {
    let live = client.ask(async |left| client.nodes.all_intents(left).await).await?;
    let is_similar = |listed: &&v1::LiveIntent| {
        listed.proposer == signer.subject.subject_id.as_str() && listed.action == payload.class().word()
    };
    for listed in live.iter().filter(is_similar) {
        let Ok(digest) = listed.intent_digest[..].try_into().map(|it| IntentDigest(Digest(it))) else {
            continue;
        };
        let intent = fetch_intent(client, digest).await?;
        // An intent from an earlier autonomy epoch is void, except for a call that may be running: a claimed call
        // outlives a change of the organism.
        let is_running = payload.call().is_some() && listed.stage == "committed";
        if intent.payload == *payload && (is_running || intent.autonomy_epoch == in_force.epoch.autonomy_epoch) {
            return Ok(Some((digest, intent.idempotency_key)));
        }
    }
    Ok(None)
}

/// Waits until a proposed change is in force.
///
/// # Errors
/// [`Failure`] if the intent ends, or if the time is up. If the time is up, the intent still waits.
pub async fn await_change(client: &Client, intent: IntentDigest, until: Monotonic) -> Result<(), Failure> {
    IntentWatch::new(client, intent).await?.await_effect(until).await.map(drop)
}

/// Who decides the frozen intent, according to the journal.
async fn authority_variant(client: &Client, digest: IntentDigest) -> Result<AuthorityVariant, Failure> {
    let absent = || CallError::Absent(format!("the freeze of {digest}"));
    let (_, bytes) = client.leaf(&IndexKey::Frozen(digest)).await?;
    match Event::from_canonical(&bytes) {
        Ok(Event::Frozen { intent, .. }) => Ok(intent.required_authority_variant),
        _ => Err(absent().into()),
    }
}

/// Builds the action for a change from the current rules. Only an external effect can name an executor.
async fn build_action(
    client: &Client,
    change: &ProposedChange,
    in_force: &InForce,
    now: u64,
) -> Result<ProposedAction, Failure> {
    let reporter = client.reporter();
    let grant = |change| ActionPayload::GrantChange(Box::new(change));
    let subject = |change| ActionPayload::SubjectChange(Box::new(change));
    let key = |change| ActionPayload::KeyChange(Box::new(change));
    let amend = |constitution| ActionPayload::ConstitutionAmend(Box::new(AmendPayload { constitution }));
    let seats = || in_force.roster.verifiers.clone();
    let payload = match change {
        ProposedChange::Mode { mode, evidence, rollback_plan } => {
            mode::activation(*mode, evidence, rollback_plan.as_ref(), in_force)?
        }
        ProposedChange::PromoteGrant(it) => grant(promotion(it, in_force, now, reporter)?),
        ProposedChange::Evidence(it) => it.payload(client, in_force).await?,
        ProposedChange::RemoveEvidence => evidence::removal(in_force)?,
        ProposedChange::DemoteGrant { grant: name, tier } => {
            grant(GrantPayload::Demote { grant_id: grants::id_of(in_force, name)?, tier: *tier })
        }
        ProposedChange::RenewGrant(it) => grant(GrantPayload::Renew(it.payload(in_force, now)?)),
        ProposedChange::RestoreGrants(it) => grant(GrantPayload::Restore(it.payload(in_force)?)),
        ProposedChange::ScopeSubject { subject: name, scopes } => subject(rescoped(name, scopes, in_force, reporter)?),
        ProposedChange::RevokeGrant(name) => grant(GrantPayload::Revoke(grants::id_of(in_force, name)?)),
        ProposedChange::EnrolSubject(it) => subject(SubjectPayload::Enrol(it.record(None, now))),
        ProposedChange::RotateSubject(rotated) => {
            subject(SubjectPayload::Rotate(rotated.record(Some(find_subject(in_force, &rotated.subject)?), now)))
        }
        ProposedChange::RevokeSubject(id) => subject(SubjectPayload::Revoke(id.clone())),
        ProposedChange::EnrolKey(file) => key(KeyPayload::Enrol(key_record(file)?)),
        ProposedChange::RotateKey { key: id, file } => key(KeyPayload::Rotate { old_id: *id, key: key_record(file)? }),
        ProposedChange::RevokeKey(id) => key(KeyPayload::Revoke(*id)),
        ProposedChange::Constitution(file) => amend(constitution::successor_from_file(file, in_force, now, reporter)?),
        ProposedChange::Check(it) => amend(check::amended(it, in_force, now)?),
        ProposedChange::EditCheck(it) => amend(check::amended(&it.applied(in_force)?, in_force, now)?),
        ProposedChange::RatifyBlock(it) => it.ratification(in_force, reporter)?,
        ProposedChange::ArchiveBlock { repository, name } => block::archival(repository.as_ref(), name, in_force)?,
        ProposedChange::Forge(it) => amend(it.amended(in_force, now)?),
        ProposedChange::Owners(it) => amend(it.amended(in_force, now, reporter)?),
        ProposedChange::Protect { protection, free } => amend(protection.amended(free, in_force, now, client)?),
        ProposedChange::SafeDefaults => amend(safe_defaults::amended(in_force, now, reporter)?),
        ProposedChange::Serve(it) => amend(it.amended(in_force, now)?),
        ProposedChange::Reset { cause, stops } => {
            let reset = reset(cause, stops, in_force, reporter)?;
            super::red::show::until_complete(client, in_force, &reset).await?;
            ActionPayload::ResetFrozen(reset)
        }
        ProposedChange::Adopt(it) => ActionPayload::AdoptHead(it.payload(client).await?),
        ProposedChange::Resolve(it) => ActionPayload::ResolveEffect(it.clone()),
        ProposedChange::Release(it) => return swap(it, ActionPayload::ReleasePromote),
        ProposedChange::BlockRatify(it) => return swap(it, ActionPayload::BlockRatify),
        ProposedChange::BlockArchive(it) => return swap(it, ActionPayload::BlockArchive),
        ProposedChange::Effect(it) => return swap(it, ActionPayload::ExternalEffect),
        ProposedChange::Builds(it) => it.change(client, in_force).await?,
        ProposedChange::NewQuorumKey => ActionPayload::VerifierSetChange(seats()),
        ProposedChange::ReplaceVerifier(it) => ActionPayload::VerifierSetChange(verifiers::replaced(seats(), it)?),
    };
    Ok((payload, None))
}

/// Builds an external effect that moves a resource from an old head to a new head. `action` selects the kind of action.
fn swap(swap: &HeadSwap, action: impl FnOnce(SwapPayload) -> ActionPayload) -> Result<ProposedAction, Failure> {
    let payload = SwapPayload {
        resource: ExternalResource { realm: swap.realm.clone(), path: text("--path", &swap.path)? },
        old: swap.old.clone(),
        new: swap.new.clone(),
    };
    Ok((action(payload), swap.executor.clone()))
}

/// Builds the change of a subject's scopes. Warns of a scope that no subject has yet, because it may be a typing error.
fn rescoped(
    name: &SubjectId,
    scopes: &[Name],
    in_force: &InForce,
    reporter: &Reporter,
) -> Result<SubjectPayload, Failure> {
    find_subject(in_force, name)?;
    let is_new = |scope: &&Name| in_force.subjects.iter().all(|it| !it.scopes.contains(scope));
    for scope in scopes.iter().filter(is_new) {
        reporter.notice(format!("no subject has the scope {scope} yet: check its spelling"));
    }
    Ok(SubjectPayload::Rescope { subject_id: name.clone(), scopes: scopes.to_vec() })
}

fn find_subject<'a>(in_force: &'a InForce, name: &SubjectId) -> Result<&'a ClientIdentity, Failure> {
    let found = in_force.subjects.iter().find(|it| it.subject_id == *name);
    found.ok_or_else(|| Failure::usage(format!("no subject is named {name}")))
}

/// Converts the value of the option `what` into a `Text`.
fn text(what: &str, value: &str) -> Result<Text, Failure> {
    Text::new(value).map_err(|error| Failure::usage(format!("{what}: {error}")))
}

fn promotion(
    request: &GrantPromotion,
    in_force: &InForce,
    now: u64,
    reporter: &Reporter,
) -> Result<GrantPayload, Failure> {
    let digests = request.justification.digests(in_force)?;
    let replaced = request.replaces.as_ref().map(|name| grants::find_one(in_force, name)).transpose()?;
    Ok(GrantPayload::Promote(PromotionPayload {
        grant: promoted_grant(request, replaced, in_force, now, reporter)?,
        replaces: replaced.map(AutonomyGrant::id),
        dataset_digest: digests.dataset,
        rollback_digest: digests.rollback_plan,
    }))
}

/// Builds the grant that a promotion gives: a copy of the grant `old` with the next tier, or a first grant if there is
/// no `old`.
fn promoted_grant(
    promotion: &GrantPromotion,
    old: Option<&AutonomyGrant>,
    in_force: &InForce,
    now: u64,
    reporter: &Reporter,
) -> Result<AutonomyGrant, Failure> {
    let expires_at = now.saturating_add(promotion.life.saturating_mul(1_000));
    if let Some(old) = old {
        let next = Tier::ALL.iter().copied().find(|tier| *tier > old.max_tier);
        return Ok(AutonomyGrant {
            max_tier: next.ok_or_else(|| Failure::usage("the grant already has the highest tier, A5"))?,
            promotion_receipt_id: Digest::ZERO,
            issued_at: now,
            expires_at,
            restorable_tier: None,
            ..old.clone()
        });
    }
    let granted_resources = in_force.grants.iter().flat_map(|(it, _)| &it.resource_environment_scope);
    if let Some(flaw) = parse::flaws(&promotion.resources, &promotion.actions, granted_resources).first() {
        return Err(Failure::usage(format!("--resource {flaw}")));
    }
    let lists = [
        ("--action", promotion.actions.len()),
        ("--risk", promotion.risks.len()),
        ("--resource", promotion.resources.len()),
    ];
    for (option, _) in lists.iter().filter(|(_, count)| *count == 0) {
        reporter.notice(format!("warning: without {option} this grant allows nothing"));
    }
    let subject = promotion.subject.clone();
    Ok(AutonomyGrant {
        subject_id: subject.ok_or_else(|| Failure::usage("--subject is missing"))?,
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
        daily_budget: promotion.daily_budget,
        restorable_tier: None,
    })
}

/// Reads the public record of a person's key.
///
/// # Errors
/// [`Failure`] if the file cannot be read, or has no such record.
pub fn key_record(path: &Path) -> Result<EnrolledKey, Failure> {
    let bytes = file::read_file(path)?;
    EnrolledKey::from_canonical(&bytes).map_err(|error| {
        let text = format!("{} is not the record of a key: {error}", path.display());
        Failure::usage(text)
    })
}

/// Builds the reset of the stops with the numbers `stops`, or of all stops if that list is empty. Warns if the
/// journal will not carry out this reset.
fn reset(cause: &str, stops: &[u64], in_force: &InForce, reporter: &Reporter) -> Result<ResetPayload, Failure> {
    let mut numbers: Vec<StopNumber> = match stops {
        [] => in_force.stops.iter().map(|it| it.number).collect(),
        named => named.iter().map(|it| StopNumber(*it)).collect(),
    };
    numbers.sort();
    numbers.dedup();
    if numbers.is_empty() {
        return Err(Failure::usage("there is nothing to reset: nothing is stopped"));
    }
    let cause = text("--cause", cause)?;
    if cause.as_str().trim().is_empty() {
        return Err(Failure::usage("--cause is empty: say what went wrong and how it was repaired"));
    }
    let reset = ResetPayload { grounds: numbers, cause };
    if !names_every_stop(in_force.stops.iter(), &reset) {
        reporter.notice(
            "warning: the journal will not carry out this reset. Name only grounds in force, and all that share a \
             scope with them: redlatch governance lists them",
        );
    } else if let Some(step) = in_force.restoration_notice(&reset) {
        reporter.notice(step);
    }
    Ok(reset)
}
