//! Tests key shares at rest, and the change from one quorum key to the next.

use redlatch_base::key_value::{Store, Table};
use redlatch_service::store::SimDisk;
use redlatch_types::KeyEpoch;
use redlatch_verifier::store::StorageError;
use redlatch_verifier::{FatalCause, StartFailure, VaultError};

use crate::quorum::{NAMES, Quorum, key};

/// Waits until each verifier stops because the roster, key or organism epoch has changed.
pub(crate) async fn wait_for_restart_request(quorum: &mut Quorum, names: &[&'static str]) {
    for name in names {
        let cause = quorum.ended(name).await;
        let other_terms = matches!(cause, StartFailure::Fatal(FatalCause::NeedsRestart));
        assert!(other_terms, "{name}: {cause}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn verifiers_create_a_new_key_after_the_old_one_was_voided() {
    let mut quorum = Quorum::with_key().await;
    let first = quorum.journal.quorum_key().unwrap();
    let verifiers = quorum.journal.governance().roster.verifiers;
    quorum.journal.change_verifiers(verifiers);
    assert_eq!(quorum.journal.quorum_key(), None);
    wait_for_restart_request(&mut quorum, &NAMES).await;
    for name in NAMES {
        quorum.start(name).await.unwrap();
    }
    quorum.ready(&NAMES).await;
    let second = quorum.journal.quorum_key().unwrap();
    assert_eq!((first.epoch, second.epoch), (KeyEpoch(1), KeyEpoch(2)));
    assert_ne!(first.group_key, second.group_key);
    let (intent, receipt) = quorum.journal.freeze(9);
    quorum.ballot(&intent, &receipt, 16).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_verifier_replaces_one_and_joins_the_next_key() {
    let mut quorum = Quorum::with_key().await;
    let first = quorum.journal.quorum_key().unwrap();
    let grant = quorum.journal.give_grant(7);
    let mut verifiers = quorum.journal.governance().roster.verifiers;
    verifiers[1].vote_key = key(62).public_key();
    verifiers[1].witness_key = key(72).public_key();
    quorum.journal.change_verifiers(verifiers);
    wait_for_restart_request(&mut quorum, &NAMES).await;
    let refused = quorum.start("v2").await.expect_err("it has no seat");
    assert!(matches!(refused, StartFailure::WrongKey), "{refused}");

    // A new machine takes the second seat. The genesis does not contain its key.
    quorum.disks.insert("v2", SimDisk::new());
    quorum.vote_keys.insert("v2", 62);
    quorum.witness_keys.insert("v2", 72);
    for name in NAMES {
        quorum.start(name).await.unwrap();
    }
    quorum.ready(&NAMES).await;
    assert_eq!(quorum.generation("v2"), 1);
    let second = quorum.journal.quorum_key().unwrap();
    assert_eq!(second.epoch, KeyEpoch(2));
    assert_ne!(first.group_key, second.group_key);
    // The new verifier and two of the old ones can sign.
    quorum.stop("v3").await;
    let (intent, receipt) = quorum.journal.freeze(9);
    quorum.ballot(&intent, &receipt, 16).await.unwrap();
    // It has also read the grants from before it had a seat.
    quorum.wait_for_grant("v2", &grant, 10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_passphrase_decrypts_no_share_and_counts_no_boot() {
    let mut quorum = Quorum::with_key().await;
    quorum.stop("v1").await;
    let store = quorum.disks["v1"].open().unwrap();
    let shares = store.range(Table("signer"), b"s", Some(b"t"), 16).unwrap();
    assert_eq!(shares.len(), 1);
    for magic in [&b"RLQSHARE"[..], b"FROST-ED25519"] {
        let is_readable = shares[0].1.windows(magic.len()).any(|it| it == magic);
        assert!(!is_readable, "a key share must be stored encrypted");
    }
    drop(store);

    let right = std::mem::replace(&mut quorum.passphrase, "another passphrase");
    let refused = quorum.start("v1").await.expect_err("another passphrase");
    let wrong = matches!(refused, StartFailure::Storage(StorageError::Vault(VaultError::WrongPassphrase)));
    assert!(wrong, "{refused}");

    quorum.passphrase = right;
    quorum.start("v1").await.unwrap();
    assert_eq!(quorum.generation("v1"), 2, "a refused start must not be counted");
    quorum.ready(&["v1"]).await;
    quorum.stop("v4").await;
    let (intent, receipt) = quorum.journal.freeze(9);
    quorum.ballot(&intent, &receipt, 16).await.unwrap();
}
