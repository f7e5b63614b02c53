//! Tests that a verifier does not sign after its disk has lost data. It could otherwise vote twice or reuse a nonce.

use redlatch_ballot::Row;
use redlatch_ballot::records::BootRecord;
use redlatch_ballot::verifier::StartFault;
use redlatch_base::Role;
use redlatch_base::key_value::{Store, StoreError, Table, Writer};
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_service::store::SimDisk;
use redlatch_types::event::Acceptance;
use redlatch_types::{Canonical, KeyEpoch, Refusal};
use redlatch_verifier::store::StorageError;
use redlatch_verifier::{FatalCause, StartFailure, VaultError};

use crate::quorum::{NAMES, Quorum, packet};

const SIGNER: Table = Table("signer");
const FELLOWS: Table = Table("fellows");

/// Changes a store while no process uses it.
fn tamper(disk: &SimDisk, change: impl Fn(&mut dyn Writer) -> Result<(), StoreError>) {
    disk.open().unwrap().write(change).unwrap();
}

fn boot(disk: &SimDisk) -> BootRecord {
    let row = disk.open().unwrap().get(SIGNER, &Row::boot_key()).unwrap();
    BootRecord::from_canonical(&row.unwrap()).unwrap()
}

/// The row key of the first share.
fn first_share(disk: &SimDisk) -> Vec<u8> {
    let (from, to) = ([Row::SHARES], [Row::SHARES + 1]);
    let rows = disk.open().unwrap().range(SIGNER, &from, Some(&to), 1);
    rows.unwrap().remove(0).0
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_to_start_from_an_incomplete_store() {
    let mut quorum = Quorum::with_key().await;
    for name in NAMES {
        quorum.stop(name).await;
    }
    // Votes and nonces are lost. The share still exists.
    tamper(&quorum.disks["v1"], |view| view.delete(SIGNER, &Row::boot_key()));
    // The boot record is older than the share.
    let older = BootRecord { key_epoch: KeyEpoch(0), ..boot(&quorum.disks["v2"]) };
    tamper(&quorum.disks["v2"], |view| view.put(SIGNER, &Row::boot_key(), &older.to_canonical()));
    // The share is lost.
    let share = first_share(&quorum.disks["v3"]);
    tamper(&quorum.disks["v3"], |view| view.delete(SIGNER, &share));
    // The vault row is lost.
    tamper(&quorum.disks["v4"], |view| view.delete(Table("vault"), b"sealed"));

    for (name, fault) in
        [("v1", StartFault::KeyWithoutState), ("v2", StartFault::StateOlderThanKey), ("v3", StartFault::ShareMissing)]
    {
        let refused = quorum.start(name).await.expect_err(name);
        assert!(matches!(refused, StartFailure::Start(found) if found == fault), "{name}: {refused}");
    }
    let refused = quorum.start("v4").await.expect_err("v4");
    let gone = matches!(refused, StartFailure::Storage(StorageError::Vault(VaultError::Gone)));
    assert!(gone, "{refused}");
}

/// The vote key is a separate file. With an empty disk, it must not become a second voter of the same name.
#[tokio::test(flavor = "multi_thread")]
async fn a_known_vote_key_on_an_empty_disk_never_votes() {
    let mut quorum = Quorum::with_key().await;
    quorum.stop("v1").await;
    quorum.disks.insert("v1", SimDisk::new());
    // No peer or node is online to remember the earlier boot. The verifier answers nothing until two peers have answered.
    quorum.journal.cluster.set_down(true);
    for peer in ["v2", "v3", "v4"] {
        quorum.stop(peer).await;
    }
    quorum.start("v1").await.unwrap();
    let (intent, receipt) = quorum.journal.freeze(1);
    let mut client = quorum.client(Role::Node, "n1", "v1");
    let asked = client.ballot(packet(&intent, &receipt, 16)).await;
    let silent = asked.expect_err("its boot is not confirmed");
    assert_eq!(NoAnswer::of(&silent), Some(NoAnswer::Unavailable));
    // It does not cosign either, because it has forgotten the last cosigned head.
    let head = v1::WitnessRequest::default();
    let silent = client.witness(head).await.expect_err("likewise");
    assert_eq!(NoAnswer::of(&silent), Some(NoAnswer::Unavailable));
    quorum.start("v2").await.unwrap();
    let cause = quorum.ended("v1").await;
    let rolled_back = matches!(cause, StartFailure::Fatal(FatalCause::RolledBack { .. }));
    assert!(rolled_back, "{cause}");
    // No peer remembers the number of the next boot, so the store itself must be marked.
    let again = quorum.start("v1").await.expect_err("the store is marked as rolled back");
    let known = matches!(again, StartFailure::Start(StartFault::WasRolledBack));
    assert!(known, "{again}");
}

/// An attacker who rolls back one disk may roll back the others too. Then only the journal remembers the boot.
#[tokio::test(flavor = "multi_thread")]
async fn the_journal_detects_a_rollback_that_all_peers_have_forgotten() {
    let mut quorum = Quorum::with_key().await;
    let earlier = quorum.disks["v1"].syncs();
    quorum.stop("v1").await;
    quorum.start("v1").await.unwrap();
    quorum.ready(&["v1"]).await;
    for name in NAMES {
        quorum.stop(name).await;
    }
    let disk = &quorum.disks["v1"];
    disk.rollback(disk.syncs() - earlier);
    for peer in ["v2", "v3", "v4"] {
        tamper(&quorum.disks[peer], |view| view.delete(FELLOWS, b"v1"));
        quorum.start(peer).await.unwrap();
    }
    quorum.start("v1").await.unwrap();
    let cause = quorum.ended("v1").await;
    let said = cause.to_string();
    assert!(said.contains("the journal remembers boot 2"), "{said}");
    let again = quorum.start("v1").await.expect_err("the store is marked as rolled back");
    let known = matches!(again, StartFailure::Start(StartFault::WasRolledBack));
    assert!(known, "{again}");
}

/// A single node can claim that a boot is counted, or that it is outdated. The verifier believes neither without a
/// proof.
#[tokio::test(flavor = "multi_thread")]
async fn an_unproven_reply_of_a_node_neither_enables_nor_stops_a_verifier() {
    let mut quorum = Quorum::with_key().await;
    quorum.stop("v1").await;
    let (intent, receipt) = quorum.journal.freeze(1);
    for lie in [Ok(Acceptance::BootCounted { boot: 2 }), Err(Refusal::RolledBack)] {
        quorum.journal.answer_commands_with(Some(lie));
        quorum.start("v1").await.unwrap();
        // The peers have confirmed the boot, and the verifier has a share of the key.
        quorum.wait_for_only_unmet("v1", "boot").await;
        let mut client = quorum.client(Role::Node, "n1", "v1");
        let asked = client.ballot(packet(&intent, &receipt, 16)).await;
        let silent = asked.expect_err("its boot is not counted");
        assert_eq!(NoAnswer::of(&silent), Some(NoAnswer::Unavailable));
        quorum.stop("v1").await;
    }
    quorum.journal.answer_commands_with(None);
    quorum.start("v1").await.unwrap();
    quorum.ready(&["v1"]).await;
    let mut client = quorum.client(Role::Node, "n1", "v1");
    let asked = client.ballot(packet(&intent, &receipt, 16)).await;
    asked.expect("it is counted");
}
