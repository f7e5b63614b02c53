//! Stores the chain of rosters. Each link of the chain is a receipt: it proves that a majority of
//! one roster signed the change to the next roster.

use redlatch_types::chain::{TrustedRoster, replaces_parties};
use redlatch_types::policy::RequiredSigners;
use redlatch_types::receipt::Receipt;

use super::{StateMachine, corrupt};
use crate::engine::{Durability, Engine, StorageFault, WriteBatch};
use crate::heads::chain;

/// How far the chain of this history consists of links that witnesses have signed. Links of
/// an earlier history get no more signatures.
#[derive(Debug)]
pub(crate) struct WitnessProgress {
    /// Number of such links.
    finished: usize,
    /// The roster that they prove.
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
        let proven = self.inner.cosigner.proven_steps()?;
        if proven.is_empty() {
            return Ok(());
        }
        let mut batch = WriteBatch::new();
        for (step, receipt) in &proven {
            chain::put_link(&mut batch, step.epoch, receipt);
        }
        self.inner.engine.write(batch, Durability::Synced).await
    }

    /// Replaces links that only nodes have signed by links that witnesses have signed too. Readers
    /// outside the cluster accept no others, except on the way to a replacement by the root.
    pub(crate) async fn witness_links(&self, progress: &mut WitnessProgress) -> Result<(), StorageFault> {
        let links = self.links()?;
        let mut finished = progress.finished;
        let mut trust = progress.trust.clone();
        let mut batch = WriteBatch::new();
        for link in links.iter().skip(progress.finished) {
            trust = match chain::follow(&trust, link, RequiredSigners::Quorum) {
                Some(next) => next,
                None => {
                    if let Some((link, next)) = self.witnessed_link(link.proof.index, &trust)? {
                        chain::put_link(&mut batch, next.roster().roster_epoch, &link);
                        next
                    } else if links[finished + 1..].iter().any(replaces_parties)
                        && let Some(next) = chain::follow(&trust, link, RequiredSigners::Nodes)
                    {
                        next
                    } else {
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

    /// The witnessed link for the roster change at this leaf position, and the trust after it.
    /// `None` if too few witnesses have signed yet.
    fn witnessed_link(
        &self,
        position: u64,
        trust: &TrustedRoster,
    ) -> Result<Option<(Receipt, TrustedRoster)>, StorageFault> {
        let cosigner = &self.inner.cosigner;
        let receipt = cosigner.receipt(position, RequiredSigners::Quorum)?;
        Ok(receipt.and_then(|receipt| {
            let next = chain::follow(trust, &receipt, RequiredSigners::Quorum)?;
            Some((receipt, next))
        }))
    }

    /// Trust in the first roster of this history.
    pub(crate) fn first_roster(&self) -> &TrustedRoster {
        &self.inner.first
    }

    /// The stored links of this history.
    fn links(&self) -> Result<Vec<Receipt>, StorageFault> {
        let first = self.inner.first.roster().roster_epoch;
        chain::links_from(&self.inner.engine, first)
    }

    /// Stores those links of a peer that continue this node's chain.
    pub(crate) async fn store_peer_links(&self, links: Vec<Receipt>) -> Result<(), StorageFault> {
        let mut trust = self.inner.first.clone();
        let own_links = self.links()?;
        for link in &own_links {
            let next = chain::follow(&trust, link, RequiredSigners::Nodes);
            trust = next.ok_or_else(|| {
                let detail = "it does not follow from the roster before it";
                corrupt(&self.inner.engine, "roster link", detail)
            })?;
        }
        let last_own = own_links.last().map(|_| trust.roster().roster_epoch);
        // This node creates the links after the applied roster when it applies their entries.
        let applied = self.roster().roster_epoch;
        let mut links = chain::links_after(trust, applied, links);
        // A peer may repeat the first link of this history, without the witnesses of the own one.
        links.retain(|(epoch, _)| Some(*epoch) > last_own);
        let Some(last) = links.last().map(|(epoch, _)| *epoch) else {
            return Ok(());
        };
        let mut batch = WriteBatch::new();
        for (epoch, link) in &links {
            chain::put_link(&mut batch, *epoch, link);
        }
        self.inner.engine.write(batch, Durability::Synced).await?;
        self.inner.cosigner.forget_steps(last);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
