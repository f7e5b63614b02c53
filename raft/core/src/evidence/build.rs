//! The rules by which runners build a release. `decide.rs` and `evolve.rs` call them.
//!
//! An agent orders a build. The release's terms say which runners may build it, and how many must. These runners build
//! it one after the other, and must all sign the same manifest. The agent then proposes the release's mission with that
//! manifest.
//!
//! ```text
//!   agent: OrderBuild ─▶ first runner: Build(manifest) ─▶ next runner: the same ─▶ agent: the mission of that manifest
//!                                └──────────── FailBuild, final ───┘
//! ```

use std::collections::BTreeSet;

use redlatch_types::limits::{RELEASE_BUILD_TTL_MS, RELEASE_BUILDS_MAX};
use redlatch_types::records::{ActorKind, BuildOrder, CandidateManifest, ClientIdentity, ReleaseTerms};
use redlatch_types::{Digest, Refusal, SubjectId};

use super::decide::{check_release_terms, is_independent};
use super::state::ReleaseBuild;
use crate::authority::Authority;
use crate::guard::{ensure, governance};

/// Whether the subject is a runner that the terms list, and that may work in the release's repository.
fn is_listed(runner: &ClientIdentity, terms: &ReleaseTerms) -> bool {
    runner.actor_kind == ActorKind::Runner
        && terms.runners.contains(&runner.subject_id)
        && runner.scopes.contains(&terms.branch.repository)
}

/// Whether the new `order` of `agent` replaces `build`. An agent has at most one build for each release.
fn is_replaced(build: &ReleaseBuild, agent: &SubjectId, order: &BuildOrder) -> bool {
    build.agent == *agent && build.order.terms.name == order.terms.name
}

/// Checks an order to build. Its terms must be in the evidence rule. No person has confirmed a mission yet, so runners
/// may run only a command that persons have approved as a part of that rule.
pub(super) fn check_order(state: &Authority, agent: &ClientIdentity, order: &BuildOrder) -> Result<(), Refusal> {
    let governance = governance(state)?;
    let terms = &order.terms;
    let name = &agent.subject_id;
    let may_release = matches!(agent.actor_kind, ActorKind::Agent | ActorKind::Operator | ActorKind::Human)
        && [&terms.branch.repository, &terms.realm].into_iter().all(|it| agent.scopes.contains(it));
    ensure(may_release, Refusal::Unauthorized)?;
    ensure(order.validate().is_ok() && terms.build.is_some(), Refusal::Incomplete)?;
    ensure(terms.has_specs_known_at(governance.feature_level), Refusal::Incomplete)?;
    ensure(governance.evidence_rule().is_some(), Refusal::NotMeasured)?;
    // The agent is passed twice, because it will both propose the mission and work on it.
    check_release_terms(governance, terms, [name, name])?;
    let enrolled = terms.runners.iter().filter_map(|id| governance.enrolled(id));
    let runners = enrolled.filter(|runner| is_listed(runner, terms));
    let persons = BTreeSet::from_iter(runners.map(|runner| runner.person()).filter(|person| *person != agent.person()));
    ensure(persons.len() as u64 >= terms.builders(), Refusal::SelfAuthorization)?;
    let builds = &state.evidence.builds;
    ensure(!builds.contains_key(&order.digest()), Refusal::AlreadySpent)?;
    ensure(
        builds.values().filter(|it| !is_replaced(it, name, order)).count() < RELEASE_BUILDS_MAX,
        Refusal::LimitExceeded,
    )
}

/// Stores an accepted order, in place of the agent's earlier build of the same release.
pub(super) fn ordered(state: &mut Authority, agent: SubjectId, order: &BuildOrder) {
    state.evidence.builds.retain(|_, it| !is_replaced(it, &agent, order));
    let expires_at = state.clock.state_time.saturating_add(RELEASE_BUILD_TTL_MS);
    let build =
        ReleaseBuild { order: order.clone(), agent, expires_at, manifest: None, builders: Vec::new(), failure: None };
    state.evidence.builds.insert(order.digest(), build);
}

/// Checks that a runner may build next. The agent and each builder belong to different persons.
pub(crate) fn check_builder(state: &Authority, runner: &ClientIdentity, build: &ReleaseBuild) -> Result<(), Refusal> {
    ensure(is_listed(runner, &build.order.terms), Refusal::Unauthorized)?;
    ensure(build.is_open() && !build.builders.contains(&runner.subject_id), Refusal::AlreadySpent)?;
    ensure(
        is_independent(governance(state)?, runner, build.builders.iter().chain([&build.agent])),
        Refusal::SelfAuthorization,
    )
}

/// Checks a runner's answer to an order. `built` is its manifest, or `None` if the build has failed. A manifest must
/// equal that of the first runner.
pub(super) fn check_answer(
    state: &Authority,
    runner: &ClientIdentity,
    order: &Digest,
    built: Option<&CandidateManifest>,
) -> Result<(), Refusal> {
    let build = state.evidence.builds.get(order).ok_or(Refusal::Expired)?;
    check_builder(state, runner, build)?;
    ensure(built.is_none_or(|it| it.validate().is_ok()), Refusal::Incomplete)?;
    if let (Some(first), Some(reported)) = (&build.manifest, built) {
        ensure(first == reported, Refusal::CandidateMismatch)?;
    }
    Ok(())
}

/// Returns the build in which enough runners have signed exactly this manifest.
pub(super) fn build_of<'a>(state: &'a Authority, manifest: &CandidateManifest) -> Option<&'a ReleaseBuild> {
    state.evidence.builds.get(&manifest.order().digest()).filter(|it| it.built() == Some(manifest))
}

/// Checks a new mission for a release. If the terms demand a build by runners, that build must be complete, and the
/// agent that has ordered it must both propose the mission and work on it.
pub(crate) fn check_built(
    state: &Authority,
    manifest: &CandidateManifest,
    proposer_and_agent: [&SubjectId; 2],
) -> Result<(), Refusal> {
    let is_built = || {
        build_of(state, manifest)
            .is_some_and(|build| proposer_and_agent.into_iter().all(|author| *author == build.agent))
    };
    ensure(manifest.terms.build.is_none() || is_built(), Refusal::NotProven)
}
