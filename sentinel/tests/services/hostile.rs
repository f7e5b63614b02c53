//! Tests the stop path with bad connections: dead ones that look alive, and many at once on the
//! actuator's port.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use redlatch_base::Ignore;
use redlatch_types::records::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use crate::parties::Parties;
use crate::wait_until;

/// How many silent connections are opened at once.
const CROWD: usize = 300;

fn agent() -> RedScope {
    RedScope::Subject("agent".parse().unwrap())
}

/// Forwards bytes. While `dead` is set, it drops them and keeps the connections open.
async fn forward(from: impl AsyncReadExt + Unpin, to: impl AsyncWriteExt + Unpin, dead: Arc<AtomicBool>) {
    let (mut from, mut to) = (from, to);
    let mut bytes = vec![0; 16 * 1_024];
    while let Ok(read) = from.read(&mut bytes).await {
        let is_dead = dead.load(Ordering::Relaxed);
        if read == 0 || (!is_dead && to.write_all(&bytes[..read]).await.is_err()) {
            return;
        }
    }
}

/// A proxy to `target`, and a switch that makes its connections dead.
async fn proxy_to(target: SocketAddr) -> (SocketAddr, Arc<AtomicBool>) {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    let dead = Arc::new(AtomicBool::new(false));
    let shared = Arc::clone(&dead);
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            let Ok(far) = TcpStream::connect(target).await else {
                continue;
            };
            let ((near_in, near_out), (far_in, far_out)) = (near.into_split(), far.into_split());
            tokio::spawn(forward(near_in, far_out, Arc::clone(&shared)));
            tokio::spawn(forward(far_in, near_out, Arc::clone(&shared)));
        }
    });
    (address, dead)
}

/// The state of the line to the sentinel, as the actuator tells gates.
async fn line_state(parties: &Parties) -> SentinelHealth {
    parties.permit().await.unwrap().sentinel
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_connection_denies_gates_and_delays_no_latch() {
    let mut parties = Parties::new().await;
    let (proxy, dead) = proxy_to(parties.red_line).await;
    parties.red_line_proxy = Some(proxy);
    let (_actuator, _) = parties.actuator().await;
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    let is_beating = || async { line_state(&parties).await == SentinelHealth::Beating };
    wait_until("beating", is_beating).await;
    // Neither end sees a reset of its connection.
    dead.store(true, Ordering::Relaxed);
    wait_until("silent", || async { line_state(&parties).await == SentinelHealth::Silent }).await;
    parties.raise(1, agent()).await.unwrap();
    wait_until("latched through the nodes", || async { parties.cluster.count("red_latched") == 1 }).await;
    dead.store(false, Ordering::Relaxed);
    wait_until("beating again", is_beating).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_red_gets_through_a_crowded_port() {
    let mut parties = Parties::new().await;
    let (_actuator, _) = parties.actuator().await;
    let mut crowd = Vec::new();
    for n in 0..CROWD {
        let socket = TcpSocket::new_v4().unwrap();
        // An address other than the sentinel's.
        socket.bind(([127, 0, 0, 2], 0).into()).unwrap();
        let mut stranger = socket.connect(parties.red_line).await.unwrap();
        if n % 2 == 0 {
            stranger.write_all(b"GET / HTTP/1.1\r\n\r\n").await.ignore("the other side may close the connection early");
        }
        crowd.push(stranger);
    }
    let (_sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    parties.cluster.set_down(true);
    parties.raise(1, agent()).await.unwrap();
    wait_until("held", || async {
        let beat = parties.permit().await.unwrap();
        beat.seen_outbox_epoch.0 == 1
    })
    .await;
    drop(crowd);
}
