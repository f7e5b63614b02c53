//! The chain of rosters from the genesis to the last proven one, linked by the receipts of the roster changes.
//!
//! ```text
//!   genesis ─▶ roster 1 ─link─▶ roster 2 ─link─▶ … ─link─▶ last proven roster
//! ```
//!
//! Clients and gates store the chain, and so follow the journal from a trusted genesis. The stored chain only grows. So
//! it does not change if a node offers a shorter chain, an old chain or a chain of another journal. If two different
//! changes of one roster are proven, the journal has two histories, and nothing after the fork is trusted.
//!
//! A recovery after the loss of the journal begins a new history, whose first roster has a much higher version. Roster
//! changes may have been lost with the journal. A chain that contains their links and a chain that lacks them both
//! arrive at the same roster.
//!
//! [`crate::chain`] checks a single link. The chain does not prove that its last roster is still in
//! force. Only a fresh status proves that.

use thiserror::Error;

use crate::builds::BootPolicy;
use crate::chain::{BadLink, TrustedRoster, replaces_parties, roster_epoch_of};
use crate::checkpoint::Origin;
use crate::codec::Canonical;
use crate::event::{Event, GovernanceChange};
use crate::ids::RosterEpoch;
use crate::policy::{Policy, PolicyError, RequiredSigners};
use crate::receipt::Receipt;
use crate::records::{Genesis, Roster, RosterNode};
use crate::sign::SignatureScope;

/// Why a link is refused. The chain has not changed.
#[derive(Debug, Error)]
pub enum RefusedLink {
    /// The link does not prove a valid change of the previous roster.
    #[error("the change after roster {after} is not valid: {why}")]
    Broken {
        /// The previous roster.
        after: RosterEpoch,
        /// The reason.
        why: BadLink,
    },
    /// Another change of the same roster is proven too.
    #[error("roster {0} has two proven changes: the journal has two histories")]
    Forked(RosterEpoch),
}

/// Why a trust policy cannot be used with these rosters.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum PolicyMismatch {
    /// The policy is for another journal, or for a later history than the last proven roster.
    #[error("the trust policy is for {policy}, but the rosters are those of {rosters}")]
    OtherJournal {
        /// The journal that the policy is for.
        policy: Box<str>,
        /// The journal of the known rosters.
        rosters: Box<str>,
    },
    /// The policy's keys belong to no known roster. The policy is newer than the last proven
    /// roster, or it is for something else.
    #[error("the trust policy's keys belong to no roster up to {0}")]
    OtherKeys(RosterEpoch),
    /// The roster cannot be turned into a policy.
    #[error("the roster does not give a valid policy: {0}")]
    Policy(#[from] PolicyError),
}

/// What an accepted link has changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkOutcome {
    /// Nothing: the chain has this change already.
    Known,
    /// The chain has grown.
    Added,
}

struct ProvenLink {
    link: Receipt,
    next: TrustedRoster,
}

/// The rosters from the genesis on. Each is proven by its predecessor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RosterChain {
    /// All rosters before `last`. `links[n]` leads from `rosters[n]` to the next roster.
    rosters: Vec<TrustedRoster>,
    links: Vec<Receipt>,
    last: TrustedRoster,
    /// The boot policy before the first link.
    first_boot_policy: BootPolicy,
}

impl From<TrustedRoster> for RosterChain {
    /// A chain that starts at a trusted roster and has no links. It assumes the boot policy `alarm`.
    fn from(first: TrustedRoster) -> RosterChain {
        RosterChain { rosters: Vec::new(), links: Vec::new(), last: first, first_boot_policy: BootPolicy::Alarm }
    }
}

impl RosterChain {
    /// A chain that has only the roster of the genesis.
    ///
    /// # Errors
    /// [`PolicyError`] if the roster cannot be turned into a policy.
    pub fn of_genesis(genesis: &Genesis) -> Result<RosterChain, PolicyError> {
        let chain = RosterChain::from(TrustedRoster::of_genesis(genesis)?);
        Ok(RosterChain { first_boot_policy: BootPolicy::of(&genesis.kernel), ..chain })
    }

    /// The last proven roster.
    pub fn roster(&self) -> &Roster {
        self.last.roster()
    }

    /// Whether a gate, effector or runner is refused because of its executable: the boot policy is `refuse`, and the
    /// last proven roster has a list of service builds without this build. `build` returns the digest of the
    /// executable.
    pub fn refuses_service<'a>(&self, build: impl FnOnce() -> &'a str) -> bool {
        let listed = &self.roster().builds;
        !listed.services.is_empty() && self.boot_policy() == BootPolicy::Refuse && listed.lacks_service(build)
    }

    /// Returns the boot policy in the kernel of the root's latest act, or the first boot policy if the chain has no
    /// act. The links are enough to find it, because only an act of the root changes the kernel, and each act is a
    /// link.
    fn boot_policy(&self) -> BootPolicy {
        let boot_policy_of_act = |link: &Receipt| {
            let event = Event::from_canonical(&link.leaf).ok()?;
            let GovernanceChange::RootAct { act, .. } = event.governance_change()? else {
                return None;
            };
            Some(BootPolicy::of(&act.kernel))
        };
        self.links.iter().rev().find_map(boot_policy_of_act).unwrap_or(self.first_boot_policy)
    }

    /// The organism, and its epoch after the last act of the root.
    pub fn scope(&self) -> SignatureScope {
        self.last.scope()
    }

    /// Version of the last proven roster.
    pub fn epoch(&self) -> RosterEpoch {
        self.roster().roster_epoch
    }

    /// The journal's name. It contains the number of the history, so a recovery changes it.
    pub fn origin(&self) -> &Origin {
        self.last.policy().origin()
    }

    /// The lowest number that the journal can have issued in its current history. This bound holds for
    /// markers, epochs and all other counters, and is 0 in the first history. A recovery moves all counters above the
    /// highest number of the earlier history, and gives the first new number to its own roster. So the result is the
    /// version of the first roster of the current history.
    pub fn first_number(&self) -> u64 {
        let history = self.origin().history;
        let is_earlier = |trusted: &TrustedRoster| trusted.policy().origin().history != history;
        let Some(last_earlier) = self.rosters.iter().rposition(is_earlier) else {
            return 0;
        };
        let first = self.rosters.get(last_earlier + 1).unwrap_or(&self.last);
        first.roster().roster_epoch.0
    }

    /// All nodes that any of these rosters has named. A node appears once for each roster.
    pub fn all_nodes(&self) -> impl Iterator<Item = &RosterNode> {
        let rosters = self.rosters.iter().chain([&self.last]);
        rosters.flat_map(|it| &it.roster().nodes)
    }

    /// Whether an earlier roster has a node or verifier of this name, and the last roster does not.
    pub fn has_removed(&self, name: &str) -> bool {
        let mut earlier = self.rosters.iter();
        !self.roster().has_seat(name) && earlier.any(|it| it.roster().has_seat(name))
    }

    /// The links, in order. The first one follows the genesis.
    pub fn links(&self) -> &[Receipt] {
        &self.links
    }

    /// Adds a link if all signers that the previous roster's trust policy requires have signed it, witnesses included.
    ///
    /// # Errors
    /// [`RefusedLink`]. The chain has not changed then.
    pub fn add_link(&mut self, link: &Receipt) -> Result<LinkOutcome, RefusedLink> {
        self.add_link_among(link, &[])
    }

    /// Like [`RosterChain::add_link`], but can look ahead in `all`, the list of links from which `link` comes.
    ///
    /// If witnesses were lost, a link may never get their signatures. The signatures of the nodes are then enough,
    /// provided that `all` leads from this link to an act in which the root replaces parties. In that case, all links
    /// up to that act are added at once.
    ///
    /// # Errors
    /// [`RefusedLink`]. The chain has not changed then.
    pub fn add_link_among(&mut self, link: &Receipt, all: &[Receipt]) -> Result<LinkOutcome, RefusedLink> {
        if let Some(position) = self.position_of(link) {
            return self.check_known_link(position, link);
        }
        let after = self.epoch();
        let proven = match self.last.follow(link, RequiredSigners::Quorum) {
            Ok(next) => vec![ProvenLink { link: link.clone(), next }],
            Err(why) => self.links_to_replacement(link, all).ok_or(RefusedLink::Broken { after, why })?,
        };
        for ProvenLink { link, next } in proven {
            self.rosters.push(std::mem::replace(&mut self.last, next));
            self.links.push(link);
        }
        Ok(LinkOutcome::Added)
    }

    /// Follows the links from `first` up to an act that replaces parties, and requires only the signatures of the
    /// nodes. `None` if a link is invalid or `all` has no such act.
    fn links_to_replacement(&self, first: &Receipt, all: &[Receipt]) -> Option<Vec<ProvenLink>> {
        let later = all.iter().skip_while(|it| *it != first).skip(1);
        let mut trusted = self.last.clone();
        let mut proven = Vec::new();
        for link in std::iter::once(first).chain(later) {
            trusted = trusted.follow(link, RequiredSigners::Nodes).ok()?;
            proven.push(ProvenLink { link: link.clone(), next: trusted.clone() });
            if replaces_parties(link) {
                return Some(proven);
            }
        }
        None
    }

    /// Checks a link to a roster version that the chain already has. The link is either the same change,
    /// perhaps with another proof, or a second change.
    fn check_known_link(&self, position: usize, link: &Receipt) -> Result<LinkOutcome, RefusedLink> {
        let stored = &self.links[position];
        if stored.leaf == link.leaf {
            return Ok(LinkOutcome::Known);
        }
        let before = &self.rosters[position];
        // If the stored link was accepted without witnesses, a thief of node keys could have invented it. A later act
        // of the root has superseded its roster anyway. So a link that differs from it does not prove a fork.
        if !replaces_parties(stored) && before.follow(stored, RequiredSigners::Quorum).is_err() {
            return Ok(LinkOutcome::Known);
        }
        let after = self.rosters.get(position + 1).unwrap_or(&self.last);
        let epoch = before.roster().roster_epoch;
        match before.follow(link, RequiredSigners::Quorum) {
            Ok(other) if other == *after => Ok(LinkOutcome::Known),
            Ok(_) => Err(RefusedLink::Forked(epoch)),
            Err(why) => Err(RefusedLink::Broken { after: epoch, why }),
        }
    }

    /// The index of the stored link that leads to the same roster version as `link`. `None` if no stored link does.
    fn position_of(&self, link: &Receipt) -> Option<usize> {
        let epoch = roster_epoch_of(link)?;
        let all_rosters = self.rosters.iter().chain([&self.last]);
        let mut proven_by_a_link = all_rosters.skip(1);
        proven_by_a_link.position(|it| it.roster().roster_epoch == epoch)
    }

    /// The trust policy that receipts must meet now. `configured` is the policy that the user has. If its
    /// keys are those of the last roster, it still applies. If its keys are those of an earlier
    /// roster, or if it is for an earlier history, it is outdated, and the last roster's policy
    /// applies.
    ///
    /// # Errors
    /// [`PolicyMismatch`] if the policy must not be used.
    pub fn policy(&self, configured: &Policy) -> Result<Policy, PolicyMismatch> {
        let configured_origin = configured.origin();
        let origin = self.origin();
        let is_same_journal =
            configured_origin.stage.leads_to(origin.stage) && configured_origin.organism == origin.organism;
        if !is_same_journal || configured_origin.history > origin.history {
            return Err(PolicyMismatch::OtherJournal {
                policy: configured_origin.to_string().into(),
                rosters: origin.to_string().into(),
            });
        }
        let has_last_keys = configured.has_keys_of(self.roster());
        if has_last_keys && configured_origin == origin {
            return Ok(configured.clone());
        }
        let mut earlier = self.rosters.iter();
        if has_last_keys || earlier.any(|trusted| configured.has_keys_of(trusted.roster())) {
            return Ok(configured.for_roster(origin, self.roster())?);
        }
        Err(PolicyMismatch::OtherKeys(self.epoch()))
    }
}

#[cfg(test)]
mod tests;
