//! Stores the links of the chain of rosters (see [`crate::heads::chain`]), for the tasks in `tasks/exchange.rs`.
//!
//! A node stores a link once enough nodes have signed it, or takes the link from a peer. Later it replaces the link by
//! one that witnesses have signed too.

use redlatch_store::{Durability, Engine, StorageFault, WriteBatch};
use redlatch_types::chain::{TrustedRoster, replaces_parties};
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::Receipt;

use super::{StateMachine, corrupt};
use crate::heads::chain;

/// How far `witness_links` has got in the chain of this history, so that its next call can continue there.
/// Links of an earlier history are left out, because they get no more signatures.
#[derive(Debug)]
pub(crate) struct WitnessProgress {
    /// Number of links at the start of the chain that need no more signatures.
    finished: usize,
    /// The roster that these links lead to.
    trust: TrustedRoster,
}

impl WitnessProgress {
    /// Starts with the first roster of this history and no links.
    pub(crate) fn new(first: TrustedRoster) -> WitnessProgress {
        WitnessProgress { finished: 0, trust: first }
    }
}

impl<E: Engine> StateMachine<E> {
    /// Stores a link for each roster change that a majority of the previous roster has signed since
    /// the last call.
    pub(crate) async fn store_proven_links(&self) -> Result<(), StorageFault> {
        let proven = self.inner.cosigner.take_proven_links()?;
        if proven.is_empty() {
            return Ok(());
        }
        let mut batch = WriteBatch::new();
        for (epoch, link) in &proven {
            chain::put_link(&mut batch, *epoch, link);
        }
        self.inner.engine.write(batch, Durability::Synced).await
    }

    /// Replaces links that only nodes have signed by links that witnesses have signed too.
    ///
    /// Readers outside the cluster accept only witnessed links. The exception is a link that is followed, later in the
    /// chain, by an act of the root that replaces parties.
    pub(crate) async fn witness_links(&self, progress: &mut WitnessProgress) -> Result<(), StorageFault> {
        let links = self.links()?;
        let mut finished = progress.finished;
        let mut trust = progress.trust.clone();
        let mut batch = WriteBatch::new();
        for link in links.iter().skip(progress.finished) {
            trust = match chain::follow(&trust, link, RequiredSigners::Quorum) {
                // Witnesses have already signed the stored link.
                Some(next) => next,
                None => {
                    if let Some(witnessed) = self.inner.cosigner.receipt(link.proof.index, RequiredSigners::Quorum)?
                        && let Some(next) = chain::follow(&trust, &witnessed, RequiredSigners::Quorum)
                    {
                        chain::put_link(&mut batch, next.roster().roster_epoch, &witnessed);
                        next
                    } else if links[finished + 1..].iter().any(replaces_parties)
                        && let Some(next) = chain::follow(&trust, link, RequiredSigners::Nodes)
                    {
                        // The root replaces parties later, so the signatures of the nodes suffice.
                        next
                    } else {
                        // Too few witnesses have signed yet. The next call continues with this link.
                        break;
                    }
                }
            };
            finished += 1;
        }
        if !batch.is_empty() {
            self.inner.engine.write(batch, Durability::Synced).await?;
        }
        *progress = WitnessProgress { finished, trust };
        Ok(())
    }

    /// Trust in the first roster of this history.
    pub(crate) fn first_roster(&self) -> &TrustedRoster {
        &self.inner.first_trust
    }

    /// The stored links of this history.
    fn links(&self) -> Result<Vec<Receipt>, StorageFault> {
        let first_epoch = self.inner.first_trust.roster().roster_epoch;
        chain::links_from(&self.inner.engine, first_epoch)
    }

    /// Stores those links of a peer that continue this node's chain.
    pub(crate) async fn store_peer_links(&self, links: Vec<Receipt>) -> Result<(), StorageFault> {
        let mut trust = self.inner.first_trust.clone();
        let own_links = self.links()?;
        for link in &own_links {
            let next = chain::follow(&trust, link, RequiredSigners::Nodes);
            trust = next.ok_or_else(|| {
                let detail = "it does not follow from the roster before it";
                corrupt(&self.inner.engine, "roster link", detail)
            })?;
        }
        let last_own_epoch = own_links.last().map(|_| trust.roster().roster_epoch);
        // Take links only up to the applied roster. This node creates later links itself when it applies their entries.
        let applied_epoch = self.roster().roster_epoch;
        let mut links = chain::links_after(trust, applied_epoch, links);
        // Do not overwrite a stored link. A peer may send the first link of this history again, and its copy may lack
        // the witnesses' signatures.
        links.retain(|(epoch, _)| Some(*epoch) > last_own_epoch);
        let Some(last_new_epoch) = links.last().map(|(epoch, _)| *epoch) else {
            return Ok(());
        };
        let mut batch = WriteBatch::new();
        for (epoch, link) in &links {
            chain::put_link(&mut batch, *epoch, link);
        }
        self.inner.engine.write(batch, Durability::Synced).await?;
        self.inner.cosigner.forget_roster_changes(last_new_epoch);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
