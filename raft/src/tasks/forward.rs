//! Forwards REDs between nodes. A node that has received one and
//! does not lead sends it to its peers. So it is enough if the sentinel reaches any one node.
//!
//! This module checks nothing and stores nothing for long. The receiver checks a forwarded command
//! like any other. The sender repeats it until the RED is latched.

use std::time::Duration;

use futures::future::join_all;
use redlatch_proto::v1;
use redlatch_store::Engine;

use crate::shared::SharedNode;

/// Time limit for a peer to receive a command.
const FORWARD_TIMEOUT: Duration = Duration::from_millis(500);

/// Sends a command to every peer at the same time, once.
pub(crate) async fn forward<E: Engine>(shared: &SharedNode<E>, command: &[u8]) {
    let send = async |peer: u64| {
        let message = v1::RedsRequest { sender: shared.own_id, command: command.to_vec() };
        let connections = &shared.connections;
        let mut client = connections.control(peer)?;
        let sent =
            connections.call(peer, FORWARD_TIMEOUT, message, |request| async move { client.reds(request).await });
        sent.await
    };
    let sent = join_all(shared.connections.peers().into_iter().map(send)).await;
    for status in sent.into_iter().filter_map(Result::err) {
        tracing::debug!(%status, "a RED did not reach a peer");
    }
}
