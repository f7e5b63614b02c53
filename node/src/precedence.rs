//! Briefly pauses the commands of clients while this node handles a RED, so that the RED gets the processor first.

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
pub(crate) struct RedPrecedence(watch::Sender<()>);

impl RedPrecedence {
    /// Pauses the commands of clients until the result is dropped.
    #[must_use]
    pub(crate) fn pause_clients(&self) -> watch::Receiver<()> {
        self.0.subscribe()
    }

    /// Waits until no RED is in progress, but at most for `PAUSE_MAX`.
    pub(crate) async fn wait_for_reds(&self) {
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
        let precedence = RedPrecedence::default();
        let waits = || precedence.wait_for_reds().now_or_never().is_none();
        assert!(!waits());
        let (first, second) = (precedence.pause_clients(), precedence.pause_clients());
        drop(first);
        assert!(waits());
        precedence.wait_for_reds().await;
        drop(second);
        assert!(!waits());
    }
}
