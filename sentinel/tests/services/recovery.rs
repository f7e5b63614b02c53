//! Tests that a RED stays in force if the nodes lose it with the journal.

use redlatch_types::records::*;
use redlatch_types::{Digest, OutboxEpoch};
use redlatch_watch::outbox::OutboxPosition;

use crate::parties::{Parties, reserve_port};
use crate::wait_until;
use crate::world::recovery::{Backup, recover};
use crate::world::{key, subject};

const ALL_BRANCHES: &str = "repo:refs/heads/";

async fn closed(parties: &Parties, head: u64) -> bool {
    let outbox = parties.outbox().await;
    outbox.is_ok_and(|it| it.entries.is_empty() && it.head == head)
}

async fn holds(parties: &Parties, scope: RedScope) -> bool {
    let beat = parties.permit().await;
    beat.is_ok_and(|beat| beat.held.contains(&scope))
}

/// The sentinel is offline during the recovery. The actuator enters the new history before it.
#[tokio::test(flavor = "multi_thread")]
async fn a_red_in_lost_leaves_stays_in_force() {
    let mut parties = Parties::new().await;
    let (actuator, _) = parties.actuator().await;
    let (sentinel, _) = parties.sentinel(ALL_BRANCHES).await;
    let backup = parties.cluster.world(|world| Backup::of(world));
    parties.raise(1, subject("agent")).await.unwrap();
    wait_until("closed", || closed(&parties, 1)).await;
    let outbox = parties.outbox().await.unwrap();
    assert_eq!(outbox.sentinel_key, key(parties.sentinel_key).public_key().0);
    let last_red =
        OutboxPosition { number: OutboxEpoch(outbox.head), hash: Digest(outbox.head_root.try_into().unwrap()) };
    sentinel.stop().await;
    parties.cluster.world(|world| recover(world, &backup, last_red));
    assert_eq!(parties.cluster.count("red_latched"), 0);

    assert!(actuator.ended().await.contains("root"));
    parties.actuator_disk.crash();
    let (_actuator, narrowed) = parties.actuator().await;
    assert!(holds(&parties, RedScope::Everything).await);

    parties.service = reserve_port();
    let (sentinel, _) = parties.sentinel(ALL_BRANCHES).await;
    assert!(sentinel.ended().await.contains("root"));
    parties.sentinel_disk.crash();
    parties.service = reserve_port();
    let (_sentinel, _) = parties.sentinel(ALL_BRANCHES).await;
    wait_until("closed again", || closed(&parties, 2)).await;
    assert_eq!(parties.cluster.count("red_latched"), 1);
    wait_until("narrowed", || async { narrowed.is_ready() }).await;
    assert!(holds(&parties, subject("agent")).await);
    // The stop of the root's act stays until a person resets it.
    assert!(holds(&parties, RedScope::Everything).await);
}
