//! Tracks stacked requests: landing requests that build on the commits of another request. They exist from
//! [`TEAM_LEVEL`] on.
//!
//! The git gate first lists a request's commits. If one of them belongs to another request, that request is the parent,
//! and only the commits above it are the child's own. The parent may still be open. Or it has landed as a rebase or
//! squash, which has rewritten its commits.
//!
//! ```text
//!   branch ◀─ parent's commits ◀─ own commits        the child waits, and ends unless the parent lands
//!      ▲
//!      └── the parent as it has landed ◀─ own commits, built again
//! ```

use std::collections::BTreeMap;

use redlatch_types::limits::TEAM_LEVEL;
use redlatch_types::records::{
    LandingContents, LandingMethod, ParentRequest, RequestEnd, RequestedLanding, ResourceRef, RollbackOrder,
};
use redlatch_types::{Bytes, Digest};

use super::QueuedRequest;
use super::state::RewrittenLanding;
use crate::authority::Authority;
use crate::planted::Bug;

/// How many commits of rebased and squashed requests the state keeps.
pub const REWRITTEN_COMMITS_MAX: usize = 4_096;

/// The listed commits below a tip, the newest first.
fn commits_in(contents: &LandingContents) -> impl Iterator<Item = &Bytes> {
    // The list has each commit and then its tree.
    contents.ancestors().unwrap_or_default().iter().step_by(2)
}

impl Authority {
    /// The parent of an open request.
    pub fn parent_of(&self, id: &Digest) -> Option<&ParentRequest> {
        self.request_facts.get(id)?.parent.as_ref()
    }

    /// The description of a request that its checks and intents contain. If the request has a parent and is not exact,
    /// the base is the parent's commit, so that the change covers only the request's own commits.
    pub fn requested(&self, entry: &QueuedRequest) -> RequestedLanding {
        match self.parent_of(&entry.id).filter(|_| entry.request.method != LandingMethod::Exact) {
            Some(parent) => RequestedLanding { base: parent.commit.clone(), ..entry.requested() },
            None => entry.requested(),
        }
    }

    /// Whether the gate must still list the commits of a request. A request that creates its ref is never listed,
    /// because it has no base at which the list would begin.
    pub(super) fn is_unlisted(&self, entry: &QueuedRequest) -> bool {
        self.feature_level() >= TEAM_LEVEL
            && !entry.request.land.old.0.is_empty()
            && self.request_facts.get(&entry.id).is_none_or(|it| it.own.is_none())
    }

    /// The parent of a request, if the parent has ended without landing, or if a stop has undone its landing.
    pub(super) fn lost_parent(&self, entry: &QueuedRequest) -> Option<&ParentRequest> {
        let parent = self.parent_of(&entry.id).filter(|_| !Bug::ChildOutlivesParent.planted())?;
        (parent.landed_as.is_none() && self.request(&parent.request_id).is_none()).then_some(parent)
    }

    /// The tip of a request, and its other own commits as far as they are listed.
    fn own_commits<'a>(&'a self, entry: &'a QueuedRequest) -> impl Iterator<Item = &'a Bytes> {
        let own = self.request_facts.get(&entry.id).and_then(|it| it.own.as_ref());
        [&entry.request.land.new].into_iter().chain(own.into_iter().flat_map(commits_in))
    }

    /// Whether the request `id` is `ancestor` itself, or waits for `ancestor` through its chain of parents.
    fn descends_from(&self, id: Digest, ancestor: Digest) -> bool {
        let chain = std::iter::successors(Some(id), |id| Some(self.parent_of(id)?.request_id));
        chain.take(self.queue.len()).any(|it| it == ancestor)
    }

    /// Finds the parent of `entry`, whose listed commits are in `contents`. The parent is the open or rewritten request
    /// that has the newest of those commits.
    pub(crate) fn find_parent(&self, entry: &QueuedRequest, contents: &LandingContents) -> Option<ParentRequest> {
        let land = &entry.request.land;
        let commits = Vec::from_iter([&land.new].into_iter().chain(commits_in(contents)));
        // A commit's depth is its index in that list: 0 for the tip, and higher for older commits.
        let depths = BTreeMap::from_iter(commits.iter().enumerate().map(|(depth, it)| (*it, depth)));
        // Each possible parent is a tuple: the depth of its newest shared commit, its id, and the commit as which it
        // has landed.
        let landed = self.rewritten.iter().rev().filter(|it| it.branch == land.resource).filter_map(|landing| {
            let depth = landing.commits.iter().filter_map(|commit| depths.get(commit)).min()?;
            Some((*depth, landing.request_id, Some(&landing.landed_as)))
        });
        let others = self.queue.iter().filter(|other| other.request.land.resource == land.resource);
        let open = others.filter(|other| !self.descends_from(other.id, entry.id)).filter_map(|other| {
            // At depth 0 the other request contains this request's tip, and so its whole change. It is then no parent.
            let depth =
                self.own_commits(other).filter_map(|commit| depths.get(commit)).min().filter(|depth| **depth > 0)?;
            Some((*depth, other.id, None))
        });
        let (depth, request_id, landed_as) = landed.chain(open).min_by_key(|(depth, ..)| *depth)?;
        Some(ParentRequest { request_id, commit: commits[depth].clone(), landed_as: landed_as.cloned() })
    }
}

/// Updates the other requests when the request `id` ends. Call this while that request is still in the queue.
///
/// Its children record the commit as which it has landed, if it has. If it has ended as empty, they must be listed
/// again instead. If it has been rewritten, the state remembers its commits, and other requests that share those
/// commits must be listed again.
///
/// `None` is only an early return, and no error.
pub(super) fn request_ending(state: &mut Authority, id: Digest, cause: RequestEnd) -> Option<()> {
    if state.feature_level() < TEAM_LEVEL {
        return None;
    }
    let entry = state.request(&id)?.clone();
    // A stop can order the rollback while the gate still moves the ref.
    let is_undone = state.rollbacks.values().any(|rollback| Some(rollback.order.intent_digest) == entry.intent);
    let landed_as = entry.landing().map(|it| it.new).filter(|_| cause == RequestEnd::Landed && !is_undone);
    let commits = Vec::from_iter(state.own_commits(&entry).cloned());
    let is_rewritten = entry.request.method != LandingMethod::Merge
        && landed_as.as_ref().is_some_and(|it| *it != entry.request.land.new);
    let mut to_list_again = Vec::new();
    for other in state.queue.iter().filter(|other| other.request.land.resource == entry.request.land.resource) {
        let is_child = state.parent_of(&other.id).is_some_and(|it| it.request_id == id);
        let shares_commits = || state.own_commits(other).any(|it| commits.contains(it));
        let is_list_stale = if is_child { cause == RequestEnd::Empty } else { is_rewritten && shares_commits() };
        if is_list_stale {
            to_list_again.push(other.id);
        }
    }
    for (other, facts) in &mut state.request_facts {
        if to_list_again.contains(other) {
            facts.own = None;
            facts.parent = None;
        } else if let Some(parent) = facts.parent.as_mut().filter(|it| it.request_id == id) {
            parent.landed_as.clone_from(&landed_as);
        }
    }
    state.request_facts.remove(&id);
    if is_rewritten {
        let branch = entry.request.land.resource;
        remember(state, RewrittenLanding { request_id: id, branch, commits, landed_as: landed_as? });
    }
    Some(())
}

/// Stores a rewritten request, and forgets the oldest ones while the stored commits exceed the limit.
fn remember(state: &mut Authority, rewritten: RewrittenLanding) {
    state.rewritten.push(rewritten);
    while state.rewritten.iter().map(|it| it.commits.len()).sum::<usize>() > REWRITTEN_COMMITS_MAX {
        state.rewritten.remove(0);
    }
}

/// Forgets that a request has landed, when a stop orders its rollback. So its children end.
pub(crate) fn rollback_ordered(state: &mut Authority, order: &RollbackOrder) {
    let ResourceRef::GitRef(branch) = &order.resource else {
        return;
    };
    state.rewritten.retain(|landing| landing.branch != *branch || landing.landed_as != order.new);
    for entry in state.queue.iter().filter(|entry| entry.request.land.resource == *branch) {
        if let Some(parent) = state.request_facts.get_mut(&entry.id).and_then(|it| it.parent.as_mut()) {
            parent.landed_as.take_if(|it| *it == order.new);
        }
    }
}
