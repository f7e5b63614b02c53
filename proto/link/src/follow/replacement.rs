//! Lets a reader of the journal reach an act of the root that replaces parties, although earlier changes lack a proof.
//!
//! A reader applies changes of the governance in order, and most changes need the signatures of witnesses. If those
//! witnesses are lost, an unproven change *blocks* the act that replaces them. But the act names a *kept head*: the
//! length and hash of the journal that the root keeps. So the root's signature proves all leaves up to that head.
//! A *search* fetches those leaves, and applies their changes.
//!
//! ```text
//!   the act is blocked, or this host was installed with it ─▶ fetch the act ─▶ hash the leaves up to its kept head
//!        ─▶ apply their changes ─▶ the ordinary reading proves the rest, and the act itself
//! ```
//!
//! A dishonest node can invent an act, and then send an endless stream of leaves. So a search reads in short *rounds*,
//! one before each ordinary read, and has a limited number of rounds. If it uses them up, the next search gets twice as
//! many. Each search asks another node first.

use std::time::Duration;

use redlatch_base::world::{self, Monotonic};
use redlatch_types::event::Event;
use redlatch_types::in_force::{GovernanceInForce, VouchedLeaves};
use redlatch_types::policy::Policy;
use redlatch_types::receipt::Receipt;
use redlatch_types::{Canonical, RosterEpoch};

use super::{CALL_DEADLINE, Follower, misbehaved};
use crate::nodes::{CallError, Nodes};

/// Longest time that one round takes.
const ROUND_TIME_MAX: Duration = Duration::from_secs(1);
/// How many rounds the first search gets.
const ROUNDS_MIN: u32 = 16;
/// Shortest time between the beginnings of two searches.
const SEARCH_INTERVAL: Duration = Duration::from_secs(5);

/// The searches of one reader.
#[derive(Default)]
pub(super) struct ReplacementSearch {
    /// Whether the reader has seen an act that replaces parties, and that waits for an earlier deferred change.
    pub(super) is_act_blocked: bool,
    current: Option<Box<Search>>,
    last_begun: Option<Monotonic>,
    /// How many searches have begun.
    begun: usize,
    /// How many searches have used up their rounds.
    expired: u32,
    /// The roster epoch of the last act for which a search has succeeded.
    finished: Option<RosterEpoch>,
}

struct Search {
    nodes: Nodes,
    /// The reader's governance when the search began.
    known: GovernanceInForce,
    leaves: VouchedLeaves,
    rounds_left: u32,
    /// Whether a roster among the leaves has the keys of the reader's policy.
    has_passed_policy: bool,
}

impl Follower {
    /// Runs one round of the search, if the reader needs it.
    pub(super) async fn approach_replacement(&mut self) {
        let search = match self.replacement.current.take() {
            None if self.needs_search() => self.begin_search().await,
            current => current,
        };
        // Drop the search if the reader has applied a change since it began. Its result could undo that change.
        let Some(mut search) = search.filter(|it| it.known == *self.trust.in_force()) else {
            return;
        };
        let round = world::timeout(ROUND_TIME_MAX, read_leaves(&mut search, self.trust.policy())).await;
        match round {
            Ok(Ok(in_force)) => self.finish_search(in_force, &search),
            Ok(Err(error)) => tracing::warn!(%error, "a node does not show the leaves that the root has kept"),
            Err(world::DeadlinePassed) if search.rounds_left == 0 => self.replacement.expired += 1,
            Err(world::DeadlinePassed) => {
                search.rounds_left -= 1;
                self.replacement.current = Some(search);
            }
        }
    }

    /// Whether a search is in progress or due.
    pub(super) fn seeks_replacement(&self) -> bool {
        self.replacement.current.is_some() || self.needs_search()
    }

    /// Whether a new search is due. The reader needs one if an act is blocked, or if this host already knows a later
    /// roster that comes from a replacement which the reader has not reached.
    fn needs_search(&self) -> bool {
        let own_epoch = self.trust.in_force().roster.roster_epoch;
        let later_roster = self.dialer.directory().roster().filter(|it| it.roster_epoch > own_epoch);
        let expects_act = later_roster.and_then(|it| it.replacement()).is_some_and(|it| it.roster_epoch > own_epoch);
        (expects_act || self.replacement.is_act_blocked)
            && self.replacement.last_begun.is_none_or(|at| at.elapsed() >= SEARCH_INTERVAL)
    }

    /// Begins a search. `None` if no act is found in time, or if an earlier search has already succeeded for that act.
    async fn begin_search(&mut self) -> Option<Box<Search>> {
        let state = &mut self.replacement;
        let nodes = self.nodes.with_own_preference();
        // Ask another node first in each search.
        for _ in 0..state.begun % nodes.members().count().max(1) {
            nodes.prefer_next_node();
        }
        state.begun += 1;
        state.is_act_blocked = false;
        state.last_begun = Some(Monotonic::now());
        let known = self.trust.in_force().clone();
        let leaves = world::timeout(CALL_DEADLINE, latest_act(&nodes, &known)).await.ok()??;
        let rounds_left = ROUNDS_MIN.saturating_mul(2_u32.saturating_pow(state.expired));
        (Some(leaves.roster_epoch()) != state.finished)
            .then(|| Box::new(Search { nodes, known, leaves, rounds_left, has_passed_policy: false }))
    }

    fn finish_search(&mut self, in_force: GovernanceInForce, search: &Search) {
        if let Err(error) = self.trust.take_vouched(in_force, search.has_passed_policy) {
            tracing::error!(%error, "cannot apply the changes that the root has kept");
            return;
        }
        self.replacement.finished = Some(search.leaves.roster_epoch());
        self.trust_changed = true;
        // The deferred changes are applied now. Read them again, so that they block nothing.
        self.rewind(self.deferred.first().unwrap_or(self.next));
        self.call_nodes_in_force();
    }
}

/// Finds the last act after the roster of `known` that replaces parties, and prepares the check of its kept leaves.
/// The act is unproven. `None` if there is no such act, if a link is malformed, or if a recovery has ended this
/// history.
async fn latest_act(nodes: &Nodes, known: &GovernanceInForce) -> Option<VouchedLeaves> {
    let mut latest = None;
    let mut epoch = known.roster.roster_epoch.next();
    while let Ok(link) = nodes.roster_link(epoch, CALL_DEADLINE).await {
        let event = Event::from_canonical(&Receipt::parse(link.as_bytes()).ok()?.leaf).ok()?;
        if event.recovery().is_some() {
            return None;
        }
        latest = VouchedLeaves::new(&event, known).or(latest);
        epoch = epoch.next();
    }
    latest
}

/// Reads on from the search's position up to the kept head. Returns the governance that the kept leaves lead to.
async fn read_leaves(search: &mut Search, policy: &Policy) -> Result<GovernanceInForce, CallError> {
    let Search { nodes, leaves, has_passed_policy, .. } = search;
    let unavailable = |text: &str| CallError::Unavailable(text.to_owned());
    let follow = false;
    let mut stream = nodes.journal(leaves.size(), follow, CALL_DEADLINE).await?;
    loop {
        let leaf = stream.message().await.map_err(|status| unavailable(status.message()))?;
        let leaf = leaf.ok_or_else(|| unavailable("the node has too few leaves"))?;
        let proven = leaves.take(&leaf.leaf).map_err(|fault| misbehaved(fault.to_string()))?;
        *has_passed_policy = *has_passed_policy || policy.has_keys_of(leaves.roster());
        if let Some(in_force) = proven {
            return Ok(in_force);
        }
    }
}
