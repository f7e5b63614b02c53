//! Answers the questions of executors (git gates and effectors) from a node's state, and those of people who ask about
//! repositories.
//!
//! A git gate stores candidates and evidence under their digests. It asks which of them it can delete, because the
//! journal will not use them again.

use std::collections::BTreeSet;
use std::ops::Bound;

use redlatch_base::text::cut_list;
use redlatch_journal::Authority;
use redlatch_journal::authority::{EffectStage, IntentStage, TransactionStage};
use redlatch_proto::v1;
use redlatch_types::limits::{FORGE_LEVEL, MOVED_REFS_MAX};
use redlatch_types::records::{ActionPayload, BuildResult, CommitMarker, GateReport, Intent};
use redlatch_types::{Bytes, Canonical, Digest, Name, ResourceId};

/// Most landings, moved refs or unsettled pushes in one answer.
const LISTED_MAX: usize = 64;
/// Most heads in one page, and most digests in one question.
pub const REFS_MAX: usize = 4_096;

/// A committed effect that a gate can claim or has claimed.
struct UnreportedEffect<'a> {
    intent: &'a Intent,
    marker: &'a CommitMarker,
    is_claimed: bool,
}

#[derive(Default)]
struct RefPage {
    heads: Vec<v1::RefHead>,
    /// The `after` for the next page. Empty unless this page is full.
    next: Vec<u8>,
}

/// What the gate of a repository has to do: the effects that it must perform or report, and the stored digests that
/// are no longer needed. The answer also has a page of the journal's heads, if the request asks for them.
pub fn work(authority: &Authority, repository: &Name, request: &v1::GateWorkRequest) -> v1::GateWorkResponse {
    let epoch = authority.governance.as_ref().map(|it| it.epoch.autonomy_epoch);
    let list_open = |is_wanted: fn(&Intent) -> bool| {
        let of_realm = open_effects(authority).filter(|UnreportedEffect { intent, .. }| {
            is_wanted(intent) && intent.payload.resource().realm() == repository.as_str()
        });
        let mut effects: Vec<_> = of_realm.collect();
        // An unclaimed effect from an earlier epoch, for example from before a stop, can never be claimed. Sort such
        // effects last, so that they do not keep later effects out of the limited list.
        effects.sort_by_key(|UnreportedEffect { intent, marker, is_claimed }| {
            let is_left_over = !is_claimed && Some(intent.autonomy_epoch) != epoch;
            (is_left_over, marker.marker)
        });
        let listed = effects.into_iter().take(LISTED_MAX);
        listed
            .map(|UnreportedEffect { marker, is_claimed, .. }| v1::OpenLanding {
                intent_digest: marker.intent_digest.0.0.to_vec(),
                is_claimed,
            })
            .collect()
    };
    let RefPage { heads, next: next_heads } =
        if request.with_heads { heads(authority, repository, &request.heads_after) } else { RefPage::default() };
    let needed = if request.stored.is_empty() { BTreeSet::new() } else { needed(authority, repository) };
    let is_unneeded =
        |stored: &&Vec<u8>| <[u8; 32]>::try_from(&stored[..]).is_ok_and(|bytes| !needed.contains(&Digest(bytes)));
    let protection = authority
        .governance
        .as_ref()
        .filter(|it| it.feature_level >= FORGE_LEVEL)
        .map(|governance| governance.constitution.protection_of(repository));
    v1::GateWorkResponse {
        landings: list_open(|it| it.payload.land().is_some()),
        calls: list_open(|it| it.payload.call().is_some()),
        promotions: list_open(|it| it.promoted_manifest().is_some()),
        heads,
        next_heads,
        unneeded: request.stored.iter().take(REFS_MAX).filter(is_unneeded).cloned().collect(),
        report: authority.gates.get(repository).map(Canonical::to_canonical).unwrap_or_default(),
        protection: protection.map(|it| it.to_canonical()).unwrap_or_default(),
    }
}

/// The open requests of a repository, or of all repositories if the name is empty. Each element is the canonical
/// encoding of an entry and its next step. The list of a build's ancestors is left out.
pub fn queue(authority: &Authority, repository: &str) -> Vec<Vec<u8>> {
    let planned = authority.queue_plan(|request| repository.is_empty() || request.repository.as_str() == repository);
    let encoded = planned.into_iter().map(|(entry, step)| {
        let mut entry = entry.clone();
        if let Some(BuildResult::Commit { contents, .. }) = entry.built.as_mut().map(|it| &mut it.build.result) {
            contents.listing = None;
        }
        (entry, step).to_canonical()
    });
    encoded.collect()
}

/// The digests of the commits, the evidence and the commit messages of the open landing requests.
fn needed_by_requests(authority: &Authority) -> Vec<Digest> {
    let mut needed = Vec::new();
    for entry in &authority.queue {
        let built = entry.landing();
        let earlier_reviewed = entry.earlier_review.iter().map(|it| &it.land);
        needed.extend(earlier_reviewed.chain(&built).chain([&entry.request.land]).map(|it| it.candidate_digest()));
        let jobs = authority.checks.values().filter(|job| Some(&job.request.land) == built.as_ref());
        needed.extend(jobs.filter_map(|job| Some(job.result.as_ref()?.receipt.evidence_digest())));
        needed.extend(&entry.request.evidence);
        needed.extend(entry.requested().message_digest());
    }
    needed
}

/// Returns one page of the repository's heads, beginning after the resource id `after`. Refs that the gate may be
/// moving are left out.
fn heads(authority: &Authority, repository: &Name, after: &[u8]) -> RefPage {
    let after = after.try_into().map(|it| ResourceId(Digest(it)));
    let start = after.map_or(Bound::Unbounded, Bound::Excluded);
    let resources = authority.resources.range((start, Bound::Unbounded));
    let heads = resources.filter_map(|(id, state)| {
        let branch = state
            .resource
            .git_ref()
            .filter(|branch| branch.repository == *repository && !authority.is_moving(branch))?;
        let head = v1::RefHead {
            reference: branch.reference.to_string(),
            head: state.head.clone()?.0,
            store_version: state.store_version,
        };
        Some((id, head))
    });
    let (ids, heads): (Vec<&ResourceId>, _) = heads.take(REFS_MAX).unzip();
    let last = ids.get(REFS_MAX - 1);
    RefPage { heads, next: last.map_or(Vec::new(), |id| id.0.0.to_vec()) }
}

fn open_effects(authority: &Authority) -> impl Iterator<Item = UnreportedEffect<'_>> {
    authority.unfinished_intents().filter_map(|(_, live)| {
        let IntentStage::InTransaction(id) = &live.stage else {
            return None;
        };
        let (marker, effect) = match &authority.transactions.get(id)?.stage {
            TransactionStage::Committed { marker, effect } => (marker, effect),
            TransactionStage::Prepared => return None,
        };
        let is_claimed = matches!(effect, EffectStage::Claimed { .. });
        let is_claimable = *effect == EffectStage::Unclaimed && authority.clock.state_time < marker.effect_deadline;
        (is_claimed || is_claimable).then_some(UnreportedEffect { intent: &live.intent, marker, is_claimed })
    })
}

/// The digests of the candidates and the evidence that an open intent, a recent landing or refusal, a check or a
/// mission needs.
fn needed(authority: &Authority, repository: &Name) -> BTreeSet<Digest> {
    let intents = authority.unfinished_intents().map(|(_, it)| &it.intent);
    let of_intents = intents.flat_map(|intent| intent.evidence.iter().copied().chain(intent.candidate_digest));
    let checks = authority.checks.values().filter(|it| authority.open_check(it).is_some());
    let missions = authority.missions.iter().flat_map(|it| it.live.values());
    let delivered =
        missions.clone().filter_map(|mission| Some(mission.work.run.as_ref()?.landing()?.candidate_digest()));
    let claims = missions.flat_map(|it| &it.path).filter_map(|it| Some(it.claim.as_ref()?.value));
    of_intents
        .chain(needed_by_landings(authority, repository))
        .chain(checks.map(|it| it.request.land.candidate_digest()))
        .chain(needed_by_requests(authority))
        .chain(authority.declined.candidates(repository))
        .chain(claims)
        .chain(delivered)
        .collect()
}

/// The digests that persons need to examine a landing while it can be rolled back, and after a rollback. The state
/// keeps such an intent for 24 hours.
///
/// The gate keeps each candidate under a ref, and each ref slows every push. So a landed candidate is no longer needed
/// once the branch has moved on, because the later landing contains it.
fn needed_by_landings<'a>(authority: &'a Authority, repository: &'a Name) -> impl Iterator<Item = Digest> {
    let landings = authority.intents.values().filter_map(move |live| {
        let land = live.intent.payload.land();
        let land = land.filter(|land| land.resource.repository == *repository)?;
        let IntentStage::InTransaction(id) = &live.stage else {
            return None;
        };
        let needs_candidate = match &authority.transactions.get(id)?.stage {
            TransactionStage::Committed { effect: EffectStage::RolledBack(_), .. } => true,
            TransactionStage::Committed { effect: EffectStage::Done(_), .. } => {
                authority.tip_of(&land.resource) == Some(&land.new)
            }
            TransactionStage::Committed { .. } | TransactionStage::Prepared => return None,
        };
        let candidate = needs_candidate.then(|| land.candidate_digest());
        Some(live.intent.evidence.iter().copied().chain(candidate))
    });
    landings.flatten()
}

/// The landings that a gate has claimed and not reported, the earliest first, for people.
pub fn unsettled(authority: &Authority) -> Vec<String> {
    let claimed = open_effects(authority).filter_map(|UnreportedEffect { intent, marker, is_claimed }| {
        is_claimed.then_some((intent.payload.land()?, marker))
    });
    let mut claimed = Vec::from_iter(claimed);
    claimed.sort_by_key(|(_, marker)| marker.marker);
    let texts = claimed.into_iter().map(|(land, marker)| {
        format!(
            "{} of {} may still move to {}: intent {}",
            land.resource.reference,
            land.resource.repository,
            describe_commit(&land.new),
            marker.intent_digest
        )
    });
    cut_list(texts, LISTED_MAX)
}

/// The actions whose executor has reported an unknown outcome. Each blocks its resource until persons resolve it.
pub fn unresolved(authority: &Authority) -> Vec<v1::Unresolved> {
    let unknown = authority.transactions.iter().filter_map(|(id, transaction)| {
        let TransactionStage::Committed { marker, effect: EffectStage::Unknown } = &transaction.stage else {
            return None;
        };
        let intent = &authority.intents.get(&marker.intent_digest)?.intent;
        let action = match &intent.payload {
            ActionPayload::Call(call) => {
                format!("the call {} on {}", call.call.action, call.swap.resource.path.as_str())
            }
            other => format!("{} by {}", other.class(), intent.proposer_subject_id),
        };
        let moves_ref = intent.payload.land().is_some();
        Some(v1::Unresolved {
            transaction: id.to_string(),
            intent: marker.intent_digest.to_string(),
            action,
            moves_ref,
        })
    });
    unknown.take(LISTED_MAX).collect()
}

/// The drifts that the gates have reported: refs that have moved without permission, weakened protection, and what a
/// gate could not check.
///
/// A move is left out once the journal's head of that ref has changed, as after an adoption. The repositories share the
/// limit on listed moves equally, but each may list at least two.
pub fn drifts(authority: &Authority) -> Vec<v1::Drift> {
    let with_moves = authority.gates.values().filter(|it| !it.moved.is_empty());
    let moves_per_repository = (LISTED_MAX / with_moves.count().max(1)).max(2);
    let of_gate = |report: &GateReport| {
        let drift = |kind: &str, text: String| v1::Drift {
            repository: report.repository.to_string(),
            kind: kind.to_owned(),
            text,
            moved: None,
        };
        let moves = report.moved.iter().filter(|moved| authority.tip_of(&moved.resource) == Some(&moved.old));
        let mut drifts = Vec::from_iter(moves.map(|change| {
            let reference = change.resource.reference.to_string();
            let text = format!(
                "{reference} has moved without its gate, from {} to {}",
                describe_commit(&change.old),
                describe_commit(&change.new)
            );
            let moved = v1::MovedRef { reference, recorded_head: change.old.0.clone(), head: change.new.0.clone() };
            v1::Drift { moved: Some(moved), ..drift("moved", text) }
        }));
        if drifts.len() > moves_per_repository {
            let left_out = drifts.split_off(moves_per_repository - 1).len();
            drifts.push(drift("moved", format!("and {left_out} more")));
        }
        if report.moved.len() >= MOVED_REFS_MAX {
            let text = format!("more refs may have moved: a gate reports only the first {MOVED_REFS_MAX}");
            drifts.push(drift("moved", text));
        }
        drifts.extend([drift("weakened", report.weakness.to_string()), drift("unknown", report.unknown.to_string())]);
        drifts.into_iter().filter(|it| !it.text.is_empty())
    };
    let mut drifts: Vec<_> = authority.gates.values().flat_map(of_gate).collect();
    // Drifts of the kind "unknown" come last.
    drifts.sort_by_key(|it| it.kind == "unknown");
    drifts
}

fn describe_commit(id: &Bytes) -> String {
    if id.0.is_empty() { "nothing".to_owned() } else { id.0.iter().map(|it| format!("{it:02x}")).collect() }
}
