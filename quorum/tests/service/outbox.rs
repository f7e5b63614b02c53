//! Tests that verifiers remember the sentinel's outbox.

use redlatch_base::{Role, world};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_types::records::SentinelBeat;
use redlatch_types::{Canonical, Digest, Envelope, OutboxEpoch};

use crate::quorum::{NAMES, Quorum, TEST_TIMEOUT, key};
use crate::witness::{FakeSentinel, SentinelCalls};

/// A beat after this many REDs, signed by the sentinel.
fn beat(quorum: &Quorum, reds: u64) -> Vec<u8> {
    let genesis = quorum.journal.genesis();
    let beat = SentinelBeat {
        sequence: reds,
        writer_generation: 1,
        outbox_epoch: OutboxEpoch(reds),
        outbox_root_digest: Digest::of(&reds.to_be_bytes()),
    };
    Envelope::sign(genesis.scope(), &key(2), &beat).to_canonical()
}

/// The next beat that v1 sends.
async fn next_beat_of_v1(calls: &mut SentinelCalls) -> Vec<u8> {
    let by_v1 = async {
        loop {
            let (name, beat) = calls.remembered_beats.recv().await.expect("the fake sentinel must be running");
            if name == "v1" {
                return beat;
            }
        }
    };
    world::timeout(TEST_TIMEOUT, by_v1).await.expect("v1 must call the sentinel")
}

/// Whether v1 accepts calls for a signature.
async fn signs(quorum: &Quorum) -> bool {
    let mut client = quorum.client(Role::Node, "n1", "v1");
    match client.sign(v1::SignRequest::default()).await {
        Ok(_) => true,
        Err(status) => {
            assert_eq!(NoAnswer::of(&status), Some(NoAnswer::Unavailable));
            assert!(status.message().contains("lacks a RED"), "{status:?}");
            false
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_verifier_stops_signing_while_the_sentinel_misses_a_remembered_red() {
    let mut quorum = Quorum::new().await;
    let mut calls = FakeSentinel::serve(&mut quorum).await;
    let three = beat(&quorum, 3);
    *calls.beat.lock().unwrap() = Some(three.clone());
    for name in NAMES {
        quorum.start(name).await.unwrap();
    }
    quorum.ready(&NAMES).await;
    assert_eq!(next_beat_of_v1(&mut calls).await, b"", "v1 must remember no beat at first");
    assert_eq!(next_beat_of_v1(&mut calls).await, three);
    // The beat survives a power loss.
    quorum.stop("v1").await;
    while calls.remembered_beats.try_recv().is_ok() {}
    quorum.start("v1").await.unwrap();
    assert_eq!(next_beat_of_v1(&mut calls).await, three);
    quorum.ready(&["v1"]).await;
    assert!(signs(&quorum).await);
    // First the other verifiers remember another outbox, then the sentinel has fewer REDs.
    for another in [Vec::new(), beat(&quorum, 2)] {
        *calls.beat.lock().unwrap() = Some(another);
        quorum.unready("v1").await;
        assert!(!signs(&quorum).await);
        assert_eq!(next_beat_of_v1(&mut calls).await, three, "v1 must keep the beat as evidence");
        *calls.beat.lock().unwrap() = Some(three.clone());
        quorum.ready(&["v1"]).await;
        assert!(signs(&quorum).await);
    }
}
