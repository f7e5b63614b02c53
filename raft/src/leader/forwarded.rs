//! Queue of REDs that peers have forwarded to this node.
//!
//! The server for peers adds each forwarded command unchecked. The node takes the commands from here, and checks them
//! like any other command. A follower that offers its leader a missing clock tick uses the same queue.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

/// The most forwarded commands that may wait. Further commands are refused, and the peers must send them again.
const WAITING_MAX: usize = 64;

#[derive(Debug, Default)]
pub(crate) struct ForwardedCommands {
    waiting: Mutex<VecDeque<Vec<u8>>>,
    arrived: Notify,
}

impl ForwardedCommands {
    /// Adds a command. Returns `false` if there is no room.
    pub(crate) fn push(&self, command: Vec<u8>) -> bool {
        let mut waiting = self.lock();
        if waiting.len() >= WAITING_MAX {
            return false;
        }
        waiting.push_back(command);
        drop(waiting);
        self.arrived.notify_one();
        true
    }

    /// Waits for the next command and removes it.
    pub(crate) async fn next(&self) -> Vec<u8> {
        loop {
            let next = self.lock().pop_front();
            if let Some(command) = next {
                return command;
            }
            self.arrived.notified().await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Vec<u8>>> {
        // The values are plain bytes, so they stay usable after a panic elsewhere.
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_forwarded_reds_in_order_up_to_a_limit() {
        let forwarded = ForwardedCommands::default();
        for number in 0..=WAITING_MAX {
            let room = forwarded.push(vec![u8::try_from(number).unwrap()]);
            assert_eq!(room, number < WAITING_MAX);
        }
        let first = futures::FutureExt::now_or_never(forwarded.next());
        assert_eq!(first, Some(vec![0]));
        assert!(forwarded.push(vec![200]));
    }
}
