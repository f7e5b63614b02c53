//! Lets a follower reach an act of the root that replaces parties, although earlier changes lack a proof.
//!
//! A follower applies changes of the governance in order, and most changes need the signatures of witnesses. If those
//! witnesses are lost, an unproven change blocks the act that replaces them. But the act names a tree head, so the
//! root's signature proves all leaves up to there. A search fetches those leaves, and applies their changes.
//!
//! ```text
//!   the act is blocked, or this host was installed with it ─▶ fetch the act ─▶ hash the leaves up to its tree head
//!        ─▶ apply their changes ─▶ the ordinary reading proves the rest, and the act itself
//! ```
//!
//! A dishonest node can invent an act, and then send an endless stream of leaves. So a search takes one short step
//! before each ordinary read, and has a limited number of steps. If it uses them up, the next search gets twice as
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

/// Longest time that one step takes.
const STEP_TIME_MAX: Duration = Duration::from_secs(1);
/// How many steps the first search gets.
const STEPS_MIN: u32 = 16;
/// Shortest time between the beginnings of two searches.
const SEARCH_INTERVAL: Duration = Duration::from_secs(5);

/// The searches of one follower.
#[derive(Default)]
pub(super) struct ReplacementSearch {
    /// Whether the follower has seen an act that replaces parties, and that waits for an earlier deferred change.
    pub(super) is_act_blocked: bool,
    current: Option<Box<RunningSearch>>,
    last_begun: Option<Monotonic>,
    searches_begun: usize,
    /// How many searches have used up their steps.
    searches_expired: u32,
    /// The roster epoch of the last act for which a search has succeeded.
    finished_epoch: Option<RosterEpoch>,
}

struct RunningSearch {
    nodes: Nodes,
    /// The follower's governance when the search began.
    known: GovernanceInForce,
    leaves: VouchedLeaves,
    steps_left: u32,
    /// Whether a roster among the leaves has the keys of the follower's policy.
    has_passed_policy: bool,
}

impl Follower {
    /// Runs one step of the search, if the follower needs it.
    pub(super) async fn step_replacement_search(&mut self) {
        let search = match self.replacement_search.current.take() {
            None if self.needs_search() => self.begin_search().await,
            current => current,
        };
        // Drop the search if the follower has applied a change since it began. Its result could undo that change.
        let Some(mut search) = search.filter(|it| it.known == *self.trust.in_force()) else {
            return;
        };
        let step = world::timeout(STEP_TIME_MAX, read_leaves(&mut search, self.trust.policy())).await;
        match step {
            Ok(Ok(in_force)) => self.finish_search(in_force, &search),
            Ok(Err(error)) => tracing::warn!(%error, "a node does not show the leaves that the root has kept"),
            Err(world::DeadlinePassed) if search.steps_left == 0 => self.replacement_search.searches_expired += 1,
            Err(world::DeadlinePassed) => {
                search.steps_left -= 1;
                self.replacement_search.current = Some(search);
            }
        }
    }

    /// Whether a search is in progress or due.
    pub(super) fn has_replacement_search(&self) -> bool {
        self.replacement_search.current.is_some() || self.needs_search()
    }

    /// Whether a new search is due. The follower needs one if an act is blocked, or if this host already knows a later
    /// roster that comes from a replacement which the follower has not reached.
    fn needs_search(&self) -> bool {
        let own_epoch = self.trust.in_force().roster.roster_epoch;
        let later_roster = self.dialer.directory().roster().filter(|it| it.roster_epoch > own_epoch);
        let expects_act = later_roster.and_then(|it| it.replacement()).is_some_and(|it| it.roster_epoch > own_epoch);
        (expects_act || self.replacement_search.is_act_blocked)
            && self.replacement_search.last_begun.is_none_or(|at| at.elapsed() >= SEARCH_INTERVAL)
    }

    /// Begins a search. `None` if no act is found in time, or if an earlier search has already succeeded for that act.
    async fn begin_search(&mut self) -> Option<Box<RunningSearch>> {
        let state = &mut self.replacement_search;
        let nodes = self.nodes.with_own_preference();
        // Ask another node first in each search.
        for _ in 0..state.searches_begun % nodes.members().count().max(1) {
            nodes.prefer_next_node();
        }
        state.searches_begun += 1;
        state.is_act_blocked = false;
        state.last_begun = Some(Monotonic::now());
        let known = self.trust.in_force().clone();
        let leaves = world::timeout(CALL_DEADLINE, latest_act(&nodes, &known)).await.ok()??;
        let steps_left = STEPS_MIN.saturating_mul(2_u32.saturating_pow(state.searches_expired));
        (Some(leaves.roster_epoch()) != state.finished_epoch)
            .then(|| Box::new(RunningSearch { nodes, known, leaves, steps_left, has_passed_policy: false }))
    }

    fn finish_search(&mut self, in_force: GovernanceInForce, search: &RunningSearch) {
        if let Err(error) = self.trust.apply_vouched(in_force, search.has_passed_policy) {
            tracing::error!(%error, "cannot apply the changes that the root has kept");
            return;
        }
        self.replacement_search.finished_epoch = Some(search.leaves.roster_epoch());
        self.trust_changed = true;
        // The deferred changes are applied now. Read them again, so that they block nothing.
        self.rewind(self.deferred.first().unwrap_or(self.next));
        self.switch_to_current_roster();
    }
}

/// Finds the last act after the roster of `known` that replaces parties, and prepares the check of its kept leaves.
/// The act is unproven. `None` if there is no such act, if a receipt is malformed, or if a recovery has ended this
/// history.
async fn latest_act(nodes: &Nodes, known: &GovernanceInForce) -> Option<VouchedLeaves> {
    let mut latest = None;
    let mut epoch = known.roster.roster_epoch.next();
    while let Ok(receipt) = nodes.roster_receipt(epoch, CALL_DEADLINE).await {
        let event = Event::from_canonical(&Receipt::parse(receipt.as_bytes()).ok()?.leaf).ok()?;
        if event.recovery().is_some() {
            return None;
        }
        latest = VouchedLeaves::new(&event, known).or(latest);
        epoch = epoch.next();
    }
    latest
}

/// Reads on from the search's position up to the act's tree head. Returns the governance that the kept leaves lead to.
async fn read_leaves(search: &mut RunningSearch, policy: &Policy) -> Result<GovernanceInForce, CallError> {
    let RunningSearch { nodes, leaves, has_passed_policy, .. } = search;
    let unavailable = |text: &str| CallError::Unavailable(text.to_owned());
    let mut stream = nodes.existing_leaves(leaves.size(), CALL_DEADLINE).await?;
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
