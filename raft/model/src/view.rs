//! Answers the questions of clients and executors about intents, effects and stops, from a node's applied state.
//!
//! A stop counts from the moment at which the node knows its RED, then as a latch in the journal, and then until
//! persons reset it. If the state no longer contains an intent, every stop counts as covering it.

use std::collections::BTreeSet;

use redlatch_journal::authority::{
    EffectStage, Governance, IntentStage, LatchState, OrderedRollback, TrackedIntent, TransactionStage,
};
use redlatch_journal::stops::scope::PositiveAct;
use redlatch_journal::{Authority, summary};
use redlatch_proto::v1;
use redlatch_types::event::StopInForce;
use redlatch_types::limits::LATEST_LEVEL;
use redlatch_types::mandate::covers;
use redlatch_types::reach::Reach;
use redlatch_types::records::{
    ActionPayload, AddedRepository, AuthorityVariant, Effect, EffectState, EpochRecord, Intent, Mode, NodeStatement,
    ORGANISM_REALM, RedScope, ScopeState,
};
use redlatch_types::{
    Canonical, Digest, IntentDigest, KeyEpoch, MarkerNumber, MissionId, NodeId, NotCanonical, Refusal, SubjectId,
};

/// Most rollbacks in one answer, as `authority.proto` says.
pub const ROLLBACKS_MAX: usize = 64;
/// Most live intents in one answer, as `authority.proto` says.
pub const INTENTS_MAX: usize = 256;
/// Most characters of a text about a live intent, so that the answer fits into one message.
const TEXT_CHARS_MAX: usize = 1024;

/// The stage that the list of intents shows for an open intent that can never commit.
pub const VOID_STAGE: &str = "void";

/// The question of a status request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatusQuery {
    /// The caller's nonce.
    pub nonce: Digest,
    /// The intent, if the request names one.
    pub intent: Option<IntentDigest>,
}

/// Milliseconds since the last successful test of the stop path, which leads from the sentinel's
/// RED to the actuator. `None` if the path is not tested. Uses this node's clock too, because state
/// time stands still while the journal is idle.
pub fn stop_path_age_ms(authority: &Authority, clock_ms: u64) -> Option<u64> {
    authority.stop_path_age_ms(authority.clock.state_time.max(clock_ms))
}

/// The answer to a status request. `None` before genesis. `pending_reds` are the scopes of stops
/// that the journal has not latched yet.
pub fn status(
    authority: &Authority,
    tree_size: u64,
    node_id: NodeId,
    query: StatusQuery,
    pending_reds: &[RedScope],
) -> Option<NodeStatement> {
    let governance = authority.governance.as_ref()?;
    let EffectStatus { effect, marker } = effect_status(authority, query.intent);
    Some(NodeStatement {
        node_id,
        nonce: query.nonce,
        intent_digest: query.intent,
        scope: scope(authority, governance, query.intent, pending_reds),
        effect,
        marker,
        active_mode: governance.epoch.active_mode,
        autonomy_epoch: governance.epoch.autonomy_epoch,
        constitution_epoch: governance.constitution.constitution_epoch,
        roster_epoch: governance.roster.roster_epoch,
        quorum_key_epoch: governance.quorum_key.as_ref().map_or(KeyEpoch(0), |key| key.epoch),
        latch_epoch: authority.issued.latch,
        history: governance.history,
        tree_size,
        tick: authority.clock.tick,
        state_time: authority.clock.state_time,
    })
}

/// Says which kind of stop covers the intent, or `Free` if no stop does. If `digest` is `None`, or the intent is not in
/// the state, every stop counts.
fn scope(
    authority: &Authority,
    governance: &Governance,
    digest: Option<IntentDigest>,
    pending_reds: &[RedScope],
) -> ScopeState {
    let intent = digest.and_then(|digest| authority.intents.get(&digest));
    let reach = intent.map(|live| authority.reach(PositiveAct::Intent(live), LATEST_LEVEL));
    let reach_while_pending = reach.clone().map(Reach::while_pending);
    let mut latches = authority.pending_latches();
    if latches.any(|latch| meets(reach_while_pending.as_ref(), &latch.receipt.mandate.scopes)) {
        return ScopeState::Latched;
    }
    if meets(reach_while_pending.as_ref(), pending_reds) {
        return ScopeState::RedHeld;
    }
    let waits_for_rollback = match intent {
        Some(live) => authority.has_open_rollback(&live.intent.payload.resource()),
        None => authority.rollbacks.values().any(|it| !it.is_done()),
    };
    let is_stopped = governance.epoch.issuance_frozen
        || waits_for_rollback
        || authority.stops.values().any(|stop| meets(reach.as_ref(), &stop.scopes));
    if is_stopped { ScopeState::Frozen } else { ScopeState::Free }
}

/// Whether one of the scopes covers the intent. Without a live intent, whether there is any scope.
fn meets(reach: Option<&Reach<'_>>, scopes: &[RedScope]) -> bool {
    reach.map_or(!scopes.is_empty(), |it| it.meets(scopes))
}

/// Whether the journal knows what this scope names, such as a live intent, a live mission or an enrolled subject.
pub fn has_target(authority: &Authority, scope: &RedScope) -> bool {
    let is_enrolled = |subject| {
        let governance = authority.governance.as_ref();
        governance.is_some_and(|it| it.enrolled(subject).is_some())
    };
    let is_live = |id: &MissionId| id.number().and_then(|it| authority.mission(it)).is_some();
    match scope {
        RedScope::ActionClass(_) | RedScope::Everything => true,
        // A stop of the realm in which persons govern would cover no landing.
        RedScope::Repository(name) if name.as_str() == ORGANISM_REALM => false,
        RedScope::Repository(name) => {
            let mut subjects = authority.governance.iter().flat_map(|it| it.subjects.values());
            subjects.any(|it| it.scopes.contains(name))
        }
        RedScope::Subject(subject) if is_enrolled(subject) => true,
        RedScope::Intent(digest) => authority.intents.contains_key(digest),
        RedScope::Mission(id) if is_live(id) => true,
        RedScope::Subject(_) | RedScope::Mission(_) => {
            let mut live = authority.intents.values();
            live.any(|it| covers(scope, &it.intent))
        }
    }
}

struct EffectStatus {
    effect: EffectState,
    /// 0 if there is no commit marker.
    marker: MarkerNumber,
}

fn effect_status(authority: &Authority, digest: Option<IntentDigest>) -> EffectStatus {
    let no_marker = MarkerNumber(0);
    let Some(digest) = digest else {
        return EffectStatus { effect: EffectState::NotAsked, marker: no_marker };
    };
    let intent = authority.intents.get(&digest);
    let transaction = intent.and_then(|live| match &live.stage {
        IntentStage::InTransaction(id) => authority.transactions.get(id),
        IntentStage::Frozen | IntentStage::Authorized(_) => None,
    });
    match transaction.map(|it| &it.stage) {
        Some(TransactionStage::Committed { marker, effect }) => {
            let is_in_time = authority.clock.state_time < marker.effect_deadline;
            let state = match effect {
                EffectStage::Unclaimed if is_in_time => EffectState::Outstanding,
                EffectStage::Claimed { .. } => EffectState::Claimed,
                EffectStage::Unclaimed
                | EffectStage::Done(_)
                | EffectStage::Failed(_)
                | EffectStage::Unknown
                | EffectStage::Withheld(_)
                | EffectStage::RolledBack(_) => EffectState::NotOutstanding,
            };
            EffectStatus { effect: state, marker: marker.marker }
        }
        Some(TransactionStage::Prepared) | None => {
            EffectStatus { effect: EffectState::NotOutstanding, marker: no_marker }
        }
    }
}

/// All latches and stops, one per line, for people.
pub fn describe_stops(authority: &Authority) -> Vec<String> {
    let mut lines: Vec<String> = authority
        .latches
        .values()
        .map(|latch| {
            let state = match latch.state {
                LatchState::Pending => "pending",
                LatchState::Committing(_) => "committing",
                LatchState::Terminal(_) => "terminal",
            };
            let scopes = describe_scopes(&latch.receipt.mandate.scopes);
            format!("latch {} ({state}): {scopes}", latch.receipt.latch_epoch)
        })
        .collect();
    lines.extend(authority.stops.values().map(|stop| {
        let scopes = describe_scopes(&stop.scopes);
        format!("freeze {} by {}: {scopes}", stop.number, stop.cause)
    }));
    let is_all_stopped = authority.governance.as_ref().is_some_and(|governance| governance.epoch.issuance_frozen);
    if is_all_stopped {
        lines.push("issuance is frozen everywhere".to_owned());
    }
    lines
}

/// Number of the latch behind a line of [`describe_stops`]. `None` if the line is about a stop that no latch has
/// caused.
pub fn latch_of_stop(line: &str) -> Option<u64> {
    let (cause, _) = line.split_once(": ")?;
    let (_, number) = cause.split_once("latch ")?;
    number.split(' ').next()?.parse().ok()
}

/// Describes the ordered rollbacks for people. A rollback is listed until a reset ends its stop. Rollbacks that are not
/// done come first, so that they are still shown if the list is cut off.
pub fn describe_rollbacks(authority: &Authority) -> Vec<v1::Rollback> {
    let (done, open): (Vec<_>, Vec<_>) = latest_first(authority).partition(|it| it.is_done());
    let rollbacks = open.into_iter().chain(done).take(ROLLBACKS_MAX);
    let rollbacks = rollbacks.map(|rollback| v1::Rollback {
        latch: rollback.order.latch_epoch.0,
        resource: rollback.order.resource.to_string(),
        state: rollback.answer.map_or("ordered", |answer| answer.word()).to_owned(),
        intent_digest: rollback.order.intent_digest.0.0.to_vec(),
    });
    rollbacks.collect()
}

/// The effects that `executor` must still undo, the latest first.
pub fn rollbacks_of(authority: &Authority, executor: &SubjectId) -> Vec<v1::OpenRollback> {
    let open = latest_first(authority)
        .filter(|rollback| rollback.order.executor_subject_id == *executor && !rollback.is_done());
    // Orders without an answer come first, so that failed ones do not push them out of the list.
    let (unanswered, answered): (Vec<_>, Vec<_>) = open.partition(|it| it.answer.is_none());
    let rollbacks = unanswered.into_iter().chain(answered).take(ROLLBACKS_MAX).map(|rollback| v1::OpenRollback {
        order: rollback.order.to_canonical(),
        answer: rollback.answer.map_or("", |answer| answer.word()).to_owned(),
    });
    rollbacks.collect()
}

fn latest_first(authority: &Authority) -> impl Iterator<Item = &OrderedRollback> {
    let mut all: Vec<&OrderedRollback> = authority.rollbacks.values().collect();
    all.sort_by_key(|it| it.order.undo_order());
    all.into_iter()
}

/// The stage of a live intent.
pub fn live_stage(authority: &Authority, intent: &IntentDigest) -> Option<&'static str> {
    Some(match &authority.intents.get(intent)?.stage {
        IntentStage::Frozen => "frozen",
        IntentStage::Authorized(_) => "authorized",
        IntentStage::InTransaction(id) => match &authority.transactions.get(id)?.stage {
            TransactionStage::Prepared => "prepared",
            TransactionStage::Committed { .. } => "committed",
        },
    })
}

/// Returns why an uncommitted intent can never commit, or `None` if no such reason is known. The reason is that a stop
/// covers the intent, that its epoch has ended, or that its resource has a later version. Even a stop is final for the
/// intent, because the reset begins a new epoch.
pub fn void_reason<'a>(
    intent: &Intent,
    epoch: &EpochRecord,
    mut stops: impl Iterator<Item = &'a StopInForce>,
    store_version: u64,
) -> Option<Refusal> {
    // The intent is newer than `epoch`. So the arguments come from a node that is behind, and prove nothing.
    if epoch.autonomy_epoch < intent.autonomy_epoch {
        return None;
    }
    let is_reset = matches!(intent.payload, ActionPayload::ResetFrozen(_));
    let covers_intent =
        |stop: &StopInForce| !intent.action.is_operational() || Reach::of_intent(intent).meets(&stop.scopes);
    if !is_reset && (epoch.issuance_frozen || stops.any(covers_intent)) {
        return Some(Refusal::Frozen);
    }
    if intent.autonomy_epoch < epoch.autonomy_epoch {
        return Some(Refusal::EpochFenced);
    }
    let writes = |effect: &Effect| matches!(effect, Effect::RuntimeStoreWrite | Effect::SourceFilesystemWrite);
    let is_stale = intent.expected_store_version < store_version && !intent.is_review();
    (is_stale && intent.effects.iter().any(writes)).then_some(Refusal::StaleHead)
}

/// Whether a live intent is not prepared yet, and has a [`void_reason`] or a stopped party.
pub fn is_void(authority: &Authority, live: &TrackedIntent) -> bool {
    let resource = authority.resources.get(&live.intent.payload.resource().id());
    let version = resource.map_or(0, |it| it.store_version);
    // A review that was taken over into the current epoch is not void just because its own epoch has ended.
    let is_kept_review = authority.keeps_review(&live.intent);
    let reason = |governance: &Governance| {
        let reason = void_reason(&live.intent, &governance.epoch, authority.stops.values(), version);
        if is_kept_review && reason == Some(Refusal::EpochFenced) { None } else { reason }
    };
    let is_stopped = || live.intent.action.is_operational() && authority.stop_of(PositiveAct::Intent(live)).is_some();
    !matches!(live.stage, IntentStage::InTransaction(_))
        && (authority.governance.as_ref().and_then(reason).is_some() || is_stopped())
}

/// Whether the intent's effect has its final outcome. The state keeps such an intent for rollbacks.
fn is_finished(authority: &Authority, live: &TrackedIntent) -> bool {
    let IntentStage::InTransaction(id) = &live.stage else {
        return false;
    };
    let Some(TransactionStage::Committed { effect, .. }) = authority.transactions.get(id).map(|it| &it.stage) else {
        return false;
    };
    !matches!(effect, EffectStage::Unclaimed | EffectStage::Claimed { .. } | EffectStage::Unknown)
}

/// The intents of the first [page](intents_page).
pub fn live_intents(
    authority: &Authority,
    kept_approvers: impl Fn(&IntentDigest) -> BTreeSet<SubjectId>,
) -> Vec<v1::LiveIntent> {
    intents_page(authority, &[], kept_approvers).intents
}

/// A page of the intents that are not over, for people. The most recently frozen intent comes first. `after` is the
/// `next` of the previous page, or empty for the first page.
///
/// At feature levels at which the journal does not record approvals, the node keeps them itself. `kept_approvers` then
/// returns the persons who have approved an intent.
pub fn intents_page(
    authority: &Authority,
    after: &[u8],
    kept_approvers: impl Fn(&IntentDigest) -> BTreeSet<SubjectId>,
) -> v1::IntentsResponse {
    let mut latest: Vec<(&IntentDigest, &TrackedIntent)> = authority.intents.iter().collect();
    latest.retain(|&(digest, live)| !is_finished(authority, live) && freeze_order(digest, live)[..] > *after);
    let sort_key = |&(digest, live): &(&IntentDigest, &TrackedIntent)| freeze_order(digest, live);
    // There may be many thousands, so sort only those that are shown.
    if latest.len() > INTENTS_MAX {
        latest.select_nth_unstable_by_key(INTENTS_MAX, sort_key);
        latest.truncate(INTENTS_MAX);
    }
    latest.sort_unstable_by_key(sort_key);
    let last = latest.get(INTENTS_MAX - 1).map(sort_key);
    let approvers = |digest: &IntentDigest| {
        if authority.records_approvals() {
            persons(authority.approvals_of(*digest).map(|(person, _)| person))
        } else {
            persons(&kept_approvers(digest))
        }
    };
    let intents =
        latest.into_iter().filter_map(|(digest, live)| live_intent(authority, digest, live, approvers(digest)));
    v1::IntentsResponse { intents: intents.collect(), next: last.map_or(Vec::new(), Vec::from) }
}

fn persons<'a>(persons: impl IntoIterator<Item = &'a SubjectId>) -> Vec<String> {
    persons.into_iter().map(ToString::to_string).collect()
}

/// A sort key that puts the most recently frozen intent first. It also serves as the cursor between pages.
fn freeze_order(digest: &IntentDigest, live: &TrackedIntent) -> [u8; 40] {
    let mut key = [0; 40];
    // Inverted bits reverse the order.
    key[..8].copy_from_slice(&(!live.frozen_at).to_be_bytes());
    key[8..].copy_from_slice(&digest.0.0);
    key
}

fn live_intent(
    authority: &Authority,
    digest: &IntentDigest,
    live: &TrackedIntent,
    approvers: Vec<String>,
) -> Option<v1::LiveIntent> {
    let intent = &live.intent;
    let stage = if is_void(authority, live) { VOID_STAGE } else { live_stage(authority, digest)? };
    let required = match intent.required_authority_variant {
        AuthorityVariant::Human => authority.approvals_needed(*digest),
        AuthorityVariant::Policy | AuthorityVariant::AgentQuorum => 0,
    };
    Some(v1::LiveIntent {
        intent_digest: digest.0.0.to_vec(),
        stage: stage.to_owned(),
        variant: intent.required_authority_variant.to_string(),
        action: intent.action.to_string(),
        change: shorten(summary::what(&intent.payload), TEXT_CHARS_MAX),
        resource: shorten(intent.payload.resource().to_string(), TEXT_CHARS_MAX),
        proposer: intent.proposer_subject_id.to_string(),
        risk: intent.risk.to_string(),
        expires_at_ms: intent.expires_at,
        approvers,
        required: u32::try_from(required).unwrap_or(u32::MAX),
        decliners: persons(authority.declines_of(*digest).map(|(person, _)| person)),
        awaited: Some(v1::Awaited { persons: persons(&authority.awaited_persons(*digest)) }),
    })
}

/// Cuts a text after `chars_max` characters, and puts `…` in place of the rest.
pub fn shorten(text: String, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

fn describe_scopes(scopes: &[RedScope]) -> String {
    let texts: Vec<String> = scopes
        .iter()
        .map(|scope| match scope {
            RedScope::Intent(digest) => format!("intent {digest}"),
            RedScope::Mission(mission) => format!("mission {mission}"),
            RedScope::Subject(subject) => format!("subject {subject}"),
            RedScope::ActionClass(class) => format!("action class {class}"),
            RedScope::Everything => "everything".to_owned(),
            RedScope::Repository(name) => format!("repository {name}"),
        })
        .collect();
    texts.join(", ")
}

/// Rules and parties in force. `None` before genesis.
pub fn in_force(authority: &Authority) -> Option<v1::GovernanceResponse> {
    let governance = authority.governance.as_ref()?;
    let stops = authority.stops.values();
    let grants = governance.grants.values();
    let keys = governance.human_keys.values();
    let repositories = governance.repositories.clone().into_iter();
    let repositories = repositories.map(|(name, url)| AddedRepository { name, url });
    Some(v1::GovernanceResponse {
        persons_review_is_due: authority.persons_review_is_due,
        root_review_is_due: authority.root_review_is_due,
        relayed_repositories: authority
            .gates
            .values()
            .filter(|it| it.is_relay)
            .map(|it| it.repository.to_string())
            .collect(),
        kernel: governance.kernel.to_canonical(),
        constitution: governance.constitution.to_canonical(),
        roster: governance.roster.to_canonical(),
        epoch: governance.epoch.to_canonical(),
        subjects: governance.subjects.values().map(Canonical::to_canonical).collect(),
        grants: grants
            .map(|tracked| v1::GrantInForce {
                grant: tracked.grant.to_canonical(),
                committed: tracked.committed,
                canary: tracked
                    .canary
                    .filter(|canary| !canary.has_ended(authority.clock.state_time))
                    .map(|canary| canary.to_canonical()),
                committed_today: tracked.committed_today(authority.clock.state_time),
            })
            .collect(),
        human_keys: keys.map(|it| it.key.to_canonical()).collect(),
        grounds: stops.map(Canonical::to_canonical).collect(),
        feature_level: governance.feature_level,
        root_acts: governance.root_acts,
        outbox_root: authority.outbox.root.map(|root| root.0.to_vec()),
        repositories: repositories.map(|it| it.to_canonical()).collect(),
    })
}

/// The evidence that an action needs and lacks, and the release candidates.
///
/// # Errors
/// [`NotCanonical`] if the request has no readable action.
pub fn evidence(authority: &Authority, request: &v1::EvidenceRequest) -> Result<v1::EvidenceResponse, NotCanonical> {
    let payload = request.payload.as_deref().map(ActionPayload::from_canonical).transpose()?;
    let cohorts = Vec::from_iter(payload.iter().flat_map(|payload| authority.cohorts_for(payload, request.by_persons)));
    let missing = payload.and_then(|payload| authority.evidence_for(&payload, request.by_persons).err());
    let measurings = cohorts.iter().filter_map(|cohort| authority.evidence.measurement_requests.get(&cohort.digest()));
    let candidates = authority.evidence.candidates.values().filter(|_| request.with_candidates);
    let builds = authority.evidence.builds.values().filter(|_| request.with_candidates);
    let modes = Mode::ALL.iter().filter(|mode| request.with_modes && **mode > Mode::HumanGated);
    Ok(v1::EvidenceResponse {
        cohorts: cohorts.iter().map(Canonical::to_canonical).collect(),
        measurings: measurings.map(Canonical::to_canonical).collect(),
        refusal: missing.as_ref().map_or("", |it| it.refusal().code()).to_owned(),
        missing: missing.map(|it| it.to_string()).unwrap_or_default(),
        candidates: candidates.map(Canonical::to_canonical).collect(),
        builds: builds.map(Canonical::to_canonical).collect(),
        modes: modes.map(|it| mode_evidence(authority, *it)).collect(),
    })
}

/// Says which evidence a mode still lacks. The text is empty if the mode is proven. Without an evidence rule, a mode
/// needs no evidence, but is not proven either, so the text says that the rule is missing.
fn mode_evidence(authority: &Authority, mode: Mode) -> v1::ModeEvidence {
    let missing = match authority.evidence_rule() {
        Some(_) => authority.missing_for_mode(mode).map(|it| it.to_string()).unwrap_or_default(),
        None => "the constitution has no evidence rule".to_owned(),
    };
    v1::ModeEvidence { mode: mode.to_string(), missing }
}

/// Number of grants that need a renewal.
pub fn grants_running_out(authority: &Authority) -> usize {
    let grants = authority.governance.iter().flat_map(|it| it.grants.values());
    let now = authority.clock.state_time;
    grants.filter(|tracked| tracked.grant.is_running_out(tracked.committed, now)).count()
}

/// Number of persons who must approve a human decision.
pub fn persons_required(authority: &Authority) -> u64 {
    let governance = authority.governance.as_ref();
    governance.map_or(u64::MAX, |governance| governance.constitution.human_approvals_required.max(1))
}

/// Whether something live can expire. Below feature level 10, state time must then move on without client commands.
pub fn needs_ticks(authority: &Authority) -> bool {
    let open_latch = authority.pending_latches().next().is_some();
    let mission = authority.mission_in_slot().and_then(|it| authority.mission(it));
    let has_deadline = mission.is_some_and(|it| it.work.has_deadline());
    open_latch
        || has_deadline
        || !authority.queue.is_empty()
        || !authority.intents.is_empty()
        || !authority.transactions.is_empty()
}
