//! A snapshot passes the whole log of a node. Power may be lost at any moment of its installation,
//! and writes that still wait on the node must end.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use redlatch_base::world::timeout;
use redlatch_raft::proposal_queues::{CommandClass, ProposeError};
use redlatch_store::SimDisk;

use super::world::{Cluster, StoppedCluster, run, try_run};

const LONG: Duration = Duration::from_secs(20);
/// Longer than any world lasts.
const FOREVER: Duration = Duration::from_secs(3_600);
/// How long a node may continue while its disk hangs.
const HANG: Duration = Duration::from_secs(1);
/// More moments than an installation has.
const MOMENTS_MAX: u64 = 300;
/// Most entries that a leader writes at once. The second one is only for REDs.
const IN_FLIGHT_MAX: usize = 2;

/// Commits entries until the other nodes have purged everything up to `last`.
async fn purge_beyond(cluster: &Cluster, away: u64, last: Option<u64>) {
    let others: Vec<u64> = (1..=3).filter(|id| *id != away).collect();
    let has_purged = |id: &u64| {
        let node = cluster.running(*id).expect("it runs");
        node.metrics().purged_index > last
    };
    while !others.iter().all(has_purged) {
        cluster.checkpoint_without(away).await;
    }
}

/// Stops a cluster in which one node lacks entries that the others have purged. Returns the node.
/// It has applied its log and has no snapshot yet, so it cannot start without its log.
async fn let_a_node_fall_behind() -> (u64, StoppedCluster) {
    let cluster = Cluster::start().await;
    cluster.wait_until_equal().await;
    let away = 1 + cluster.leader().await % 3;
    let last = cluster.node(away).await.metrics().last_log_index;
    cluster.power_loss_keeping(away, usize::MAX).await;
    purge_beyond(&cluster, away, last).await;
    (away, cluster.stop().await)
}

/// When a node loses power: its disk hangs after this many fsyncs, and the node continues as far as
/// it can. Of the unsynced writes, the oldest ones survive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Moment {
    fsyncs: usize,
    kept: usize,
}

/// Makes the disk hang after this many further fsyncs. Returns the number of fsyncs that have begun.
fn hang_after(disk: &SimDisk, fsyncs: usize) -> Arc<AtomicUsize> {
    let begun = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&begun);
    disk.set_sync_delay(Box::new(move || match counter.fetch_add(1, Ordering::Relaxed) < fsyncs {
        true => Duration::ZERO,
        false => FOREVER,
    }));
    begun
}

/// The node that is behind starts, loses power at this moment, and must come back. Returns how many
/// writes were unsynced at the moment, or `None` if the snapshot was installed earlier.
async fn lose_power(away: u64, stopped: StoppedCluster, moment: Moment) -> Option<usize> {
    let mut cluster = Cluster::resume(&stopped);
    for id in (1..=3).filter(|id| *id != away) {
        cluster.add_stopped(id, &stopped);
    }
    cluster.leader().await;
    cluster.add_stopped(away, &stopped);
    let disk = cluster.disk(away);
    // The node runs only once this task waits.
    let begun = hang_after(&disk, moment.fsyncs);
    let hangs = || begun.load(Ordering::Relaxed) > moment.fsyncs;
    let is_installed = || {
        let metrics = cluster.running(away).map(|node| node.metrics());
        metrics.is_some_and(|it| it.purged_index.is_some() && it.leaves_missing == 0)
    };
    cluster.until("the disk hangs or the snapshot is installed", || hangs() || is_installed()).await;
    if !hangs() {
        return None;
    }
    madsim::time::sleep(HANG).await;
    let unsynced = disk.unsynced();
    cluster.power_loss_keeping(away, moment.kept).await;
    disk.set_sync_delay(Box::new(|| Duration::ZERO));
    cluster.boot(away);
    cluster.node(away).await;
    cluster.checkpoint().await;
    cluster.wait_until_equal().await;
    Some(unsynced)
}

/// Tries every moment of an installation, each in its own world with its own seed. Returns the
/// first moment after which the node did not come back.
fn first_fatal_moment() -> Option<Moment> {
    let (away, stopped) = run(40, let_a_node_fall_behind());
    let mut moment = Moment { fsyncs: 0, kept: 0 };
    for seed in 0..MOMENTS_MAX {
        let story = lose_power(away, stopped.clone(), moment);
        match try_run(seed, None, story) {
            Err(_) => return Some(moment),
            Ok(None) => return None,
            Ok(Some(unsynced)) if moment.kept < unsynced => moment.kept += 1,
            Ok(Some(_)) => moment = Moment { fsyncs: moment.fsyncs + 1, kept: 0 },
        }
    }
    panic!("the installation does not end: {moment:?}");
}

#[test]
fn a_node_comes_back_from_a_power_loss_at_any_moment_of_an_installation() {
    assert_eq!(first_fatal_moment(), None);
}

/// Makes this node the leader. The others lose power until it is.
async fn make_leader(cluster: &Cluster, id: u64) {
    loop {
        cluster.wait_until_equal().await;
        let leader = cluster.leader().await;
        if leader == id {
            return;
        }
        cluster.power_loss(leader).await;
        cluster.leader().await;
        cluster.boot(leader);
        cluster.node(leader).await;
    }
}

/// A leader is cut off with as many writes as it may have at once. A snapshot then passes its log.
async fn return_to_lead_again() {
    let cluster = Cluster::start().await;
    cluster.checkpoint().await;
    cluster.wait_until_equal().await;
    let deposed = cluster.leader().await;
    let node = cluster.node(deposed).await;
    cluster.isolate(deposed);
    let last = || node.metrics().last_log_index;
    let mut writes = Vec::new();
    for _ in 0..IN_FLIGHT_MAX {
        let (proposer, command, before) = (node.clone(), cluster.command(), last());
        writes.push(madsim::task::spawn(async move { proposer.propose(CommandClass::Red, command, FOREVER).await }));
        cluster.until("the write is in the log", || last() > before).await;
    }
    purge_beyond(&cluster, deposed, last()).await;
    cluster.heal();
    cluster.wait_until_equal().await;
    for write in writes {
        let answer = timeout(LONG, write).await.expect("the write must end");
        let answer = answer.expect("the task lives");
        assert_eq!(answer.map(|_| ()), Err(ProposeError::Indeterminate));
    }
    make_leader(&cluster, deposed).await;
    let written = node.propose(CommandClass::Red, cluster.command(), LONG).await;
    written.expect("the returned leader must write");
    cluster.wait_until_equal().await;
}

#[test]
fn a_deposed_leader_whose_log_a_snapshot_has_passed_leads_and_writes_again() {
    run(41, return_to_lead_again());
}
