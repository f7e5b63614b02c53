//! Tests how verifiers follow the root into a new history of the journal, after the nodes have lost it.

use redlatch_base::Role;
use redlatch_proto::v1;
use redlatch_proto::v1::witness_response::Result as Wire;
use redlatch_types::records::BootClaim;
use redlatch_types::{Canonical, Envelope, KeyEpoch};

use crate::keys::wait_for_restart_request;
use crate::node::LAST_NUMBER;
use crate::quorum::{NAMES, Quorum};
use crate::witness::present;

/// What a verifier tells an operator: its last cosigned head, and its boot.
async fn last(quorum: &Quorum, name: &str) -> (String, u64) {
    let mut client = quorum.client(Role::Operator, "operator", name);
    let answer = client.last(v1::LastRequest {}).await;
    let answer = answer.expect("the verifier must answer").into_inner();
    let claim = Envelope::from_canonical(&answer.claim).expect("an envelope");
    let claim = claim.open::<BootClaim>().expect("a signed boot");
    (answer.head, claim.record().generation)
}

#[tokio::test(flavor = "multi_thread")]
async fn verifiers_enter_a_new_history_and_make_a_key_by_themselves() {
    let mut quorum = Quorum::with_key().await;
    let (lost, size) = (quorum.journal.history(), quorum.journal.size());
    let cosigned = present(&quorum, "v1", &lost.presented(0, size)).await;
    assert!(matches!(cosigned, Wire::Cosignature(_)), "{cosigned:?}");
    assert_eq!(last(&quorum, "v1").await, (lost.head(size).to_string(), 1));

    // One verifier is away during the recovery.
    quorum.stop("v4").await;
    quorum.journal.recover();
    let others = ["v1", "v2", "v3"];
    wait_for_restart_request(&mut quorum, &others).await;
    for name in others {
        quorum.start(name).await.expect("it must start");
    }
    quorum.start("v4").await.expect("it must start");
    wait_for_restart_request(&mut quorum, &["v4"]).await;
    quorum.start("v4").await.expect("it must start");

    // The journal accepts the new key as soon as persons have reset the freeze.
    quorum.journal.reset_freezes();
    quorum.ready(&NAMES).await;
    let key = quorum.journal.quorum_key().expect("a key");
    assert_eq!(key.epoch, KeyEpoch(LAST_NUMBER + 1));
    assert_eq!(last(&quorum, "v4").await.1, LAST_NUMBER + 1);

    // The first proof begins at the last head of the earlier history.
    let (journal, end) = (quorum.journal.history(), quorum.journal.size());
    let elsewhere = present(&quorum, "v1", &journal.presented(0, end)).await;
    assert_eq!(elsewhere, Wire::Begin(size));
    let cosigned = present(&quorum, "v1", &journal.presented(size, end)).await;
    assert!(matches!(cosigned, Wire::Cosignature(_)), "{cosigned:?}");
    let old_head = present(&quorum, "v1", &lost.presented(size, size)).await;
    assert_eq!(old_head, Wire::Refused(v1::Unwitnessed::Head.into()));
}
