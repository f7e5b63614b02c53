//! Tests how many calls a hostile node can keep open, and how open calls end when the verifier stops.

use redlatch_base::{Role, world};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::voter_answer::Result as Wire;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use crate::quorum::{Client, Quorum, TEST_TIMEOUT, packet};

/// The limit of concurrent calls for one caller: two connections with all of their streams.
const CALLS_MAX: u8 = 128;
/// Calls on one connection.
const STREAMS: u8 = 64;

async fn is_limited(client: &mut Client) -> bool {
    let answer = client.key(v1::KeyRequest {}).await;
    answer.is_err_and(|it| NoAnswer::of(&it) == Some(NoAnswer::Limit))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flooding_node_uses_up_only_its_own_call_limit() {
    let quorum = Quorum::with_key().await;
    quorum.barrier.shut();
    let mut calls = JoinSet::new();
    for first in (1..CALLS_MAX).step_by(STREAMS.into()) {
        let connection = quorum.client(Role::Node, "n1", "v1");
        for number in first..first + STREAMS {
            let (intent, receipt) = quorum.journal.freeze(number);
            let (mut client, asked) = (connection.clone(), packet(&intent, &receipt, 16));
            // The probe below is a call too, and can take the place of the last ballot for a moment.
            calls.spawn(async move {
                while client.ballot(asked.clone()).await.is_err_and(|it| NoAnswer::of(&it) == Some(NoAnswer::Limit)) {}
            });
        }
    }
    let mut hostile = quorum.client(Role::Node, "n1", "v1");
    let mut honest = quorum.client(Role::Node, "n2", "v1");
    // Most calls wait for the evaluators, and count against the limit too.
    let limited = world::timeout(TEST_TIMEOUT, async {
        while !is_limited(&mut hostile).await {
            tokio::task::yield_now().await;
        }
    });
    limited.await.expect("the caller must reach its limit, on any connection");
    // The calls continue after the node disconnects, so they still count.
    calls.shutdown().await;
    assert!(is_limited(&mut hostile).await, "the calls must count after the disconnect too");
    let answer = honest.key(v1::KeyRequest {}).await.unwrap();
    assert!(answer.into_inner().can_sign, "other callers must be served");

    quorum.barrier.open();
    let served = world::timeout(TEST_TIMEOUT, async {
        while is_limited(&mut hostile).await {
            tokio::task::yield_now().await;
        }
    });
    served.await.expect("the caller must be served again");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_verifier_answers_its_open_ballot_first() {
    let mut quorum = Quorum::with_key().await;
    let (intent, receipt) = quorum.journal.freeze(1);
    quorum.barrier.shut();
    let mut client = quorum.client(Role::Node, "n1", "v1");
    let asked = packet(&intent, &receipt, 16);
    let calling = world::spawn(async move { client.ballot(asked).await });
    quorum.barrier.arrived(1).await;
    let ended = quorum.ask_to_stop("v1");
    let closed = world::timeout(TEST_TIMEOUT, async {
        while TcpListener::bind(&quorum.addresses["v1"]).await.is_err() {
            tokio::task::yield_now().await;
        }
    });
    closed.await.expect("the listener must close");
    quorum.barrier.open();
    let answer = calling.await.unwrap().unwrap().into_inner();
    assert!(matches!(answer.result, Some(Wire::Answer(_))), "{answer:?}");
    ended.await.unwrap().unwrap();
}
