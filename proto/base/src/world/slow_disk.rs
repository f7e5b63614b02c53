//! Slow disks for simulated processes.
//!
//! ```text
//!   set_disk(process, span) ─▶ blocking work:  ── up to span ── the work ── up to span ──▶ its value
//! ```
//!
//! A process that is killed meanwhile has written everything or nothing, and cannot know which. A process without a
//! setting has a disk that takes no time.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use madsim::rand::RngCore;
use madsim::task::NodeId;

thread_local! {
    static DISKS: RefCell<BTreeMap<NodeId, Duration>> = const { RefCell::new(BTreeMap::new()) };
}

/// Sets how long the disk of a simulated process may take before and after each piece of blocking work.
pub fn set_disk(process: NodeId, at_most: Duration) {
    DISKS.with_borrow_mut(|disks| {
        if at_most.is_zero() {
            disks.remove(&process);
        } else {
            disks.insert(process, at_most);
        }
    });
}

/// Waits for as long as the calling process's disk takes.
pub(super) async fn wait() {
    let at_most = DISKS.with_borrow(|disks| {
        // `madsim::plugin::node` fails outside a task, so call it only if some process has a slow disk.
        let has_slow_disk = !disks.is_empty();
        has_slow_disk.then(|| disks.get(&madsim::plugin::node()).copied()).flatten()
    });
    let Some(at_most) = at_most else { return };
    let max_micros = u64::try_from(at_most.as_micros()).unwrap_or(u64::MAX);
    let delay_micros = madsim::rand::thread_rng().next_u64() % max_micros.saturating_add(1).max(1);
    madsim::time::sleep(Duration::from_micros(delay_micros)).await;
}

#[cfg(test)]
mod tests {
    use madsim::runtime::{Handle, Runtime};

    use super::super::blocking;
    use super::*;

    #[test]
    fn delays_blocking_work_only_of_the_process_with_a_slow_disk() {
        Runtime::new().block_on(async {
            let process = Handle::current().create_node().build();
            set_disk(process.id(), Duration::from_secs(2));
            let begun = madsim::time::Instant::now();
            assert_eq!(blocking(|| 7).await, 7);
            assert!(begun.elapsed() < Duration::from_millis(1), "another's disk");
            let theirs = process.spawn(blocking(|| 7)).await;
            assert_eq!(theirs.ok(), Some(7));
            assert!(begun.elapsed() > Duration::from_millis(10));
            set_disk(process.id(), Duration::ZERO);
            let begun = madsim::time::Instant::now();
            process.spawn(blocking(|| 7)).await.expect("the process must be running");
            assert!(begun.elapsed() < Duration::from_millis(10));
        });
    }
}
