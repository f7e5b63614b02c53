//! Keeps nodes of different histories apart. A history begins with the genesis, or with an act of
//! the root after the nodes have lost the journal.
//!
//! ```text
//!   node of history 1 ── call, redlatch-history: 1/77ab… ──▶ node of history 0: refuses it
//!                     ◀── answer without that key ────────── refused here
//! ```
//!
//! A node that still has the old history could otherwise raise the term of the new nodes, or vote
//! with them. So each call and each answer states its history under the metadata key `redlatch-history`. Nodes of the
//! first history omit the key.
//!
//! The key's value is not signed, and proves nothing. A node that hears of a later history fetches the chain of
//! rosters. It ends its process only if the root has signed the act that begins that history.

use redlatch_types::Digest;
use tokio::sync::Notify;
use tonic::metadata::{AsciiMetadataValue, MetadataMap};
use tonic::{Response, Status};

use crate::planted::Bug;

/// The key in the metadata of calls and answers. Its value is the number of the history, and the
/// digest of the act that began it.
const HISTORY_KEY: &str = "redlatch-history";

/// The history of this node's journal, for calls and answers.
#[derive(Debug)]
pub(crate) struct HistoryGuard {
    number: u64,
    /// The value of [`HISTORY_KEY`]. `None` in the first history.
    own_value: Option<AsciiMetadataValue>,
    /// Notified when a peer names a later history.
    later_history: Notify,
}

impl HistoryGuard {
    /// `act` is the digest of the act that began history `number`. It is `None` in the first history.
    pub(crate) fn new(number: u64, act: Option<Digest>) -> Self {
        let value = |act: Digest| {
            let value = format!("{number}/{act}").parse::<AsciiMetadataValue>();
            value.expect("a number and a digest are plain ASCII")
        };
        Self { number, own_value: act.map(value), later_history: Notify::new() }
    }

    /// Adds this node's history to the metadata of a call or an answer.
    pub(crate) fn add_to(&self, metadata: &mut MetadataMap) {
        if let Some(value) = &self.own_value {
            metadata.insert(HISTORY_KEY, value.clone());
        }
    }

    /// Refuses a call or an answer of another history.
    ///
    /// # Errors
    /// `FAILED_PRECONDITION`, with this node's history in its metadata.
    pub(crate) fn check(&self, metadata: &MetadataMap) -> Result<(), Status> {
        if metadata.get(HISTORY_KEY) == self.own_value.as_ref() || Bug::AnyHistoryJoins.planted() {
            return Ok(());
        }
        self.note_later(metadata);
        let found = number_in(metadata);
        let own = self.number;
        let mut status = Status::failed_precondition(if found == own {
            format!("another act of the root has begun history {own} of the journal there")
        } else {
            format!("history {found} of the journal there, and history {own} here")
        });
        self.add_to(status.metadata_mut());
        Err(status)
    }

    /// Refuses the answer of a peer with another history.
    ///
    /// # Errors
    /// The peer's status, or as [`HistoryGuard::check`].
    pub(crate) fn check_answer<T>(&self, answer: Result<Response<T>, Status>) -> Result<Response<T>, Status> {
        let answer = answer.inspect_err(|status| self.note_later(status.metadata()))?;
        self.check(answer.metadata())?;
        Ok(answer)
    }

    /// Waits until a peer names a later history. The peer's claim is not verified.
    pub(crate) async fn later_history_named(&self) {
        self.later_history.notified().await;
    }

    fn note_later(&self, metadata: &MetadataMap) {
        if number_in(metadata) > self.number {
            self.later_history.notify_one();
        }
    }
}

/// The number of the history that a call or an answer names. 0 if it names none.
fn number_in(metadata: &MetadataMap) -> u64 {
    let value = metadata.get(HISTORY_KEY).and_then(|it| it.to_str().ok());
    let number = value.and_then(|it| it.split_once('/')?.0.parse().ok());
    number.unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn guard(number: u64, act: &str) -> HistoryGuard {
        HistoryGuard::new(number, Some(Digest::of(act.as_bytes())))
    }

    /// Whether `node` accepts an answer of `peer`.
    fn accepts(node: &HistoryGuard, peer: &HistoryGuard) -> bool {
        let mut answer = Response::new(());
        peer.add_to(answer.metadata_mut());
        node.check_answer(Ok(answer)).is_ok()
    }

    #[test]
    fn nodes_accept_only_answers_of_their_own_history() {
        let first = HistoryGuard::new(0, None);
        let (second, other, third) = (guard(1, "act"), guard(1, "other act"), guard(2, "act"));
        let all = [&first, &second, &other, &third];
        for (at, node) in all.iter().enumerate() {
            for (of, peer) in all.iter().enumerate() {
                assert_eq!(accepts(node, peer), at == of, "{at} and {of}");
            }
        }
        let _planted = Bug::AnyHistoryJoins.plant();
        assert!(accepts(&second, &first));
    }

    #[test]
    fn a_refusal_tells_the_older_node_about_the_later_history() {
        let (old, new) = (HistoryGuard::new(0, None), guard(1, "act"));
        let refused = new.check(&MetadataMap::new());
        assert!(new.later_history_named().now_or_never().is_none());
        let answer: Result<Response<()>, Status> = Err(refused.expect_err("another history"));
        assert!(old.check_answer(answer).is_err());
        assert!(old.later_history_named().now_or_never().is_some());
    }
}
