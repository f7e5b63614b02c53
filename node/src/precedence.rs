//! Briefly pauses the commands of clients while this node handles a RED, so that the RED gets the processor first.
//!
//! `submit` calls `take` for a RED, and `give_way` for the commands of clients.

use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::world;
use tokio::sync::watch;

/// Longest pause of a client's command. A RED that takes longer is waiting for a disk or a peer, so a longer pause
/// would not help it.
const PAUSE_MAX: Duration = Duration::from_millis(50);

/// Counts the REDs that this node is latching. Each RED holds one receiver, so the channel is closed when no RED is in
/// progress.
#[derive(Debug, Default)]
pub(crate) struct Precedence(watch::Sender<()>);

impl Precedence {
    /// Pauses the commands of clients until the result is dropped.
    #[must_use]
    pub(crate) fn take(&self) -> watch::Receiver<()> {
        self.0.subscribe()
    }

    /// Waits until no RED is in progress, but at most for `PAUSE_MAX`.
    pub(crate) async fn give_way(&self) {
        if !self.0.is_closed() {
            world::timeout(PAUSE_MAX, self.0.closed()).await.ignore("the timeout only ends the wait");
        }
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_client_waits_for_every_red_but_not_for_ever() {
        let precedence = Precedence::default();
        let waits = || precedence.give_way().now_or_never().is_none();
        assert!(!waits());
        let (first, second) = (precedence.take(), precedence.take());
        drop(first);
        assert!(waits());
        precedence.give_way().await;
        drop(second);
        assert!(!waits());
    }
}
