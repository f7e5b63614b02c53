//! A "no" stays: from [`SCOPE_LEVEL`] on, work that a person has declined never lands without persons.
//!
//! One decline is enough, however its intent ends. The state keeps the commit and the tree of each declined landing. If
//! the landing belongs to a mission, the mission's step is marked as declined too. The state forgets no decline: older
//! ones move into a Bloom filter of a fixed size. A false match in that filter only sends other work to persons too.
//!
//! A landing lists the ids of its commits and trees, and hashes of its changed lines. FREEZE compares these contents
//! with the refused work. If they match, the intent gets a warning, and persons decide it.
//!
//! From [`TEAM_LEVEL`] on, a person's removal from the queue and a stop's rollback are such a "no" too. The state also
//! keeps the changed lines, so it recognises the work under other ids. After a failed rollback, persons decide every
//! landing on the branch, until a landing that they have approved takes effect. That landing is either the revert, or
//! another landing with which persons choose to keep the work.
//!
//! Functions return `Option<()>` only to leave early with `?`. There, `None` is not an error.

use std::collections::BTreeSet;

use redlatch_types::event::Origination;
use redlatch_types::limits::{SCOPE_LEVEL, STOP_LEVEL, TEAM_LEVEL};
use redlatch_types::records::{
    ActionProposal, AuthorityVariant, ChangedLines, DeclineRelation, EarlierDecline, GitRef, Intent, LandPayload,
    LandingContents, LandingDecline, OutcomeKind, RollbackOrder,
};
use redlatch_types::{Bytes, Canonical, Digest, IntentDigest, MissionId, Refusal, SubjectId};

use crate::authority::Authority;
use crate::authority::declined::RefusedLanding;
pub use crate::authority::declined::{LINES_MAX, RECENT_MAX, RefusedWork};
use crate::guard::{ensure, require};
use crate::planted::Bug;

/// The name that is recorded in place of the declining person if a stop has undone the work.
const SENTINEL_NAME: &str = "sentinel";

/// Returns the warning because of which persons must decide a landing. `None` if neither refused work nor a failed
/// rollback concerns the landing.
fn earlier_decline(
    state: &Authority,
    land: &LandPayload,
    contents: Option<&LandingContents>,
    mission: Option<&MissionId>,
) -> Option<EarlierDecline> {
    let by_declined_step = || {
        let decliner = state.mission(mission?.number()?)?.decline_at_step()?;
        (!Bug::DeclinedStepLands.planted())
            .then(|| EarlierDecline { relation: DeclineRelation::Step, decliner: Some(decliner.clone()) })
    };
    let by_refused_work = || {
        if state.feature_level() >= TEAM_LEVEL {
            state.declined.match_by_ids_and_lines(land, contents)
        } else {
            state.declined.match_by_ids(land, contents)
        }
    };
    // These only say that a match cannot be ruled out, so a failed rollback takes precedence.
    let doubts = [DeclineRelation::Unlisted, DeclineRelation::Forgotten, DeclineRelation::Unread];
    match by_declined_step().or_else(by_refused_work) {
        Some(warning) if !doubts.contains(&warning.relation) => Some(warning),
        no_certain_match => failed_rollback(state, land, contents).or(no_certain_match),
    }
}

/// Returns the warning about the failed rollback that this landing would settle. That is the rollback whose work the
/// landing reverts, or else the oldest failed rollback on its branch. `None` if the branch has no failed rollback.
fn failed_rollback(
    state: &Authority,
    land: &LandPayload,
    contents: Option<&LandingContents>,
) -> Option<EarlierDecline> {
    let mut open = state.not_undone.iter().filter(|(branch, _)| *branch == land.resource).map(|(_, intent)| intent);
    let first = open.clone().next()?;
    let reverted = contents
        .and_then(LandingContents::lines)
        .map(|lines| state.declined.reverted_by(lines.clone()))
        .unwrap_or_default();
    let intent = open.find(|it| reverted.contains(it)).unwrap_or(first);
    let decliner = LandingDecline { person: SENTINEL_NAME.parse().ok()?, intent_digest: *intent };
    Some(EarlierDecline { relation: DeclineRelation::NotUndone, decliner: Some(decliner) })
}

/// Checks the form of a proposal's contents. Returns the warning because of which persons must decide the proposal, if
/// there is one.
pub(crate) fn check_proposal(state: &Authority, proposal: &ActionProposal) -> Result<Option<EarlierDecline>, Refusal> {
    let contents = proposal.contents.as_deref();
    let Some(land) = proposal.payload.land() else {
        return ensure(contents.is_none(), Refusal::NotSupported).map(|()| None);
    };
    if let Some(contents) = contents {
        check_contents(state, contents, &land.new)?;
    }
    Ok(earlier_decline(state, land, contents, proposal.mission_id.as_ref()))
}

/// Checks that the contents of `commit` list few enough ancestors, and that all ids have the length of `commit`.
pub(crate) fn check_contents(state: &Authority, contents: &LandingContents, commit: &Bytes) -> Result<(), Refusal> {
    let listed = contents.listing.iter();
    let ancestors = Vec::from_iter(listed.flat_map(|listing| listing.elements_checked_as_ids(state.feature_level())));
    // Each ancestor has two ids: its commit and its tree.
    ensure(ancestors.len() <= 2 * LandingContents::ANCESTORS_MAX, Refusal::LimitExceeded)?;
    let mut ids = ancestors.iter().chain([&contents.tree]).chain(&contents.rebased_from);
    ensure(ids.all(|it| it.0.len() == commit.0.len()), Refusal::UnlandableCandidate)
}

/// Returns the contents that the new intent stores. They are needed only if persons decide the intent and so can
/// decline it, or if its repository already has refused work to compare them with. Otherwise this returns `None`.
pub(crate) fn contents_of_intent(
    state: &Authority,
    proposal: &ActionProposal,
    variant: AuthorityVariant,
) -> Option<Box<LandingContents>> {
    let repository = &proposal.payload.land()?.resource.repository;
    let matters = variant == AuthorityVariant::Human || state.declined.repositories.contains(repository);
    proposal.contents.clone().filter(|_| matters)
}

/// Refuses the next step of a landing that would get a new warning now, because work was refused after its freeze. This
/// applies to a landing that persons do not decide, and to a landing that uses the approvals of an earlier review.
pub(crate) fn check_intent(state: &Authority, intent: &Intent) -> Result<(), Refusal> {
    let is_without_persons = intent.required_authority_variant != AuthorityVariant::Human;
    let contents = intent.contents.as_deref();
    let mission = intent.mission_id.as_ref();
    let land = intent.payload.land().filter(|_| is_without_persons || intent.approved_review().is_some());
    let earlier = land.and_then(|land| earlier_decline(state, land, contents, mission));
    require(
        earlier.is_none_or(|warning| intent.declined.as_deref() == Some(&warning)),
        Refusal::WrongVariant,
        Bug::DeclineComesTooLate,
    )
}

/// Records that a person has declined an intent, if it is a landing.
pub(crate) fn remember(state: &mut Authority, digest: IntentDigest, person: &SubjectId) -> Option<()> {
    if state.feature_level() < SCOPE_LEVEL {
        return None;
    }
    let tracked = state.intents.get(&digest)?;
    let intent = &tracked.intent;
    let land = intent.payload.land()?;
    let decliner = LandingDecline { person: person.clone(), intent_digest: digest };
    let contents = intent.contents.iter();
    let listed = contents.flat_map(|contents| [&contents.tree].into_iter().chain(&contents.rebased_from));
    // Remember the requested commit too. The candidate of a pull request is a merge commit that changes with the base.
    let requested = intent.pull_request.iter().map(|it| &it.head);
    let requested = requested.chain(intent.request.iter().map(|it| &it.head));
    let refused = RefusedLanding {
        repository: land.resource.repository.clone(),
        objects: [&land.new].into_iter().chain(listed).chain(requested).cloned().collect(),
        decliner: decliner.clone(),
        cause: None,
        lines: tracked.lines.clone(),
        common_files: BTreeSet::new(),
    };
    let mission = intent.mission_id.as_ref().and_then(MissionId::number);
    insert(state, &land.resource.clone(), refused);
    state.missions.as_mut()?.live.get_mut(&mission?)?.decline_step(decliner);
    Some(())
}

/// Remembers refused work. No copy can be compared with work whose lines are unknown, so from [`STOP_LEVEL`] on persons
/// then decide the repository's landings, until one has landed. A tag changes no lines.
fn insert(state: &mut Authority, target: &GitRef, refused: RefusedLanding) {
    if refused.lines.is_none() && !target.is_tag() && state.feature_level() >= STOP_LEVEL {
        state.declined.with_unknown_lines.insert(refused.repository.clone());
    }
    state.declined.insert(refused);
}

/// The lines that a new intent changes, as its gate or its proposer has listed them.
pub(crate) fn lines_of_intent(state: &Authority, intent: &Intent, origin: &Origination) -> Option<ChangedLines> {
    if state.feature_level() < TEAM_LEVEL || intent.payload.land().is_none() {
        return None;
    }
    match &intent.request {
        Some(requested) => state.request(&requested.request_id)?.contents()?.lines().cloned(),
        None => ActionProposal::from_canonical(&origin.payload.0).ok()?.contents?.lines().cloned(),
    }
}

/// Records that a person has taken an open request out of the queue.
pub(crate) fn remember_removal(state: &mut Authority, id: Digest, person: &SubjectId) -> Option<()> {
    if state.feature_level() < TEAM_LEVEL || Bug::RemovedWorkLands.planted() {
        return None;
    }
    let entry = state.request(&id)?;
    let listed_contents = state.request_facts.get(&id).and_then(|it| it.own.as_ref());
    let built = entry.landing().map(|it| it.new).filter(|it| *it != entry.request.land.new);
    let refused = RefusedLanding {
        repository: entry.request.land.resource.repository.clone(),
        objects: [entry.request.land.new.clone()].into_iter().chain(built).collect(),
        decliner: LandingDecline { person: person.clone(), intent_digest: IntentDigest(id) },
        cause: Some(DeclineRelation::Removed),
        lines: listed_contents.and_then(LandingContents::lines).cloned(),
        common_files: BTreeSet::new(),
    };
    insert(state, &entry.request.land.resource.clone(), refused);
    Some(())
}

/// Records that a stop has ordered the rollback of an intent, if it is a landing and no drill.
pub(crate) fn remember_rollback(state: &mut Authority, digest: IntentDigest) -> Option<()> {
    if state.feature_level() < TEAM_LEVEL || state.is_drill(&digest) || Bug::UndoneWorkLands.planted() {
        return None;
    }
    let tracked = state.intents.get(&digest)?;
    let land = tracked.intent.payload.land()?;
    let requested = tracked.intent.request.iter().map(|it| &it.head).filter(|it| **it != land.new);
    let refused = RefusedLanding {
        repository: land.resource.repository.clone(),
        objects: [&land.new].into_iter().chain(requested).cloned().collect(),
        decliner: LandingDecline { person: SENTINEL_NAME.parse().ok()?, intent_digest: digest },
        cause: Some(DeclineRelation::Undone),
        lines: tracked.lines.clone(),
        common_files: BTreeSet::new(),
    };
    insert(state, &land.resource.clone(), refused);
    Some(())
}

/// Records whether the rollback of a landing has failed. Skips tags, because a tag gets no later landing that could
/// settle its failed rollback.
pub(crate) fn rollback_answered(state: &mut Authority, order: &RollbackOrder, outcome: OutcomeKind) -> Option<()> {
    let branch = order.resource.git_ref().filter(|branch| !branch.is_tag() && state.feature_level() >= TEAM_LEVEL)?;
    state.not_undone.retain(|(_, it)| *it != order.intent_digest);
    if outcome != OutcomeKind::Done && !Bug::FailedRollbackIsForgotten.planted() {
        state.not_undone.push((branch.clone(), order.intent_digest));
    }
    Some(())
}

/// Called when a landing has taken effect. If persons have approved it with a warning about forgotten or unknown
/// lines, or with a warning about a failed rollback, later landings no longer get that warning. From [`STOP_LEVEL`]
/// on, a tiny refused change that it has brought no longer holds up other files.
pub(crate) fn landed(state: &mut Authority, digest: &IntentDigest) -> Option<()> {
    let tracks_common_files = state.feature_level() >= STOP_LEVEL;
    let tracked = state.intents.get(digest)?;
    let intent = &tracked.intent;
    let warning = intent.declined.as_ref()?;
    // Outside the queue the proposer lists the lines, and no party checks them if persons decide.
    let read_by_gate = tracked.lines.as_ref().filter(|_| tracks_common_files && intent.request.is_some());
    if let Some((decliner, lines)) = warning.decliner.as_ref().zip(read_by_gate) {
        state.declined.approved_despite(decliner, lines);
    }
    if warning.relation == DeclineRelation::Forgotten {
        state.declined.with_dropped_lines.remove(&intent.payload.land()?.resource.repository);
    } else if warning.relation == DeclineRelation::Unread {
        state.declined.with_unknown_lines.remove(&intent.payload.land()?.resource.repository);
    }
    state.not_undone.retain(|(_, intent)| Some(*intent) != warning.closed_rollback());
    Some(())
}
