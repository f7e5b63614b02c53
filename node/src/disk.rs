//! Watches the space of the store, so that the node refuses new work before its disk is full.
//!
//! ```text
//!   0 ──────────────── alarm ──────── limit ── reserve ── end of the volume
//!     everything                note         only stops
//! ```
//!
//! Above the alarm level, the node shows operators a note. Above the limit, it accepts only stops and commands that
//! finish work, until there is space again. If the volume fills up completely, the store ends the process.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use redlatch_base::world;
use redlatch_model::settings::DiskLimits;
use redlatch_raft::proposal_queues::CommandClass;
use redlatch_service::running::RunningService;
use redlatch_store::{Engine, VolumeUsage};
use redlatch_types::command::CommandKind;

use crate::context::NodeContext;
use crate::ingress::queue_class;

/// How often the space is measured.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);
/// Space on the volume that only stops may use. The store also needs it to tidy up its files.
const RESERVE_BYTES: u64 = 256 << 20;

/// The space that the store takes and may take. Both are 0 before the first measurement, and if the
/// store has no volume.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskSpace {
    /// Bytes of all files.
    pub(crate) used: u64,
    /// From this number of bytes on, the node accepts only stops.
    pub(crate) limit: u64,
}

impl DiskSpace {
    fn of(usage: VolumeUsage, limits: DiskLimits) -> DiskSpace {
        let usable = usage.free.saturating_sub(RESERVE_BYTES);
        let on_volume = usage.used.saturating_add(usable);
        let limit = limits.max_bytes.unwrap_or(u64::MAX).min(on_volume);
        DiskSpace { used: usage.used, limit }
    }

    fn is_full(self) -> bool {
        self.used > 0 && self.used >= self.limit
    }

    /// How many percent of the limit are used.
    fn percent(self) -> u64 {
        self.used.saturating_mul(100) / self.limit.max(1)
    }
}

/// The disk of one node.
pub(crate) struct DiskMonitor {
    limits: DiskLimits,
    space: Mutex<DiskSpace>,
}

impl DiskMonitor {
    pub(crate) fn new(limits: DiskLimits) -> DiskMonitor {
        DiskMonitor { limits, space: Mutex::default() }
    }

    /// The last measurement.
    pub(crate) fn space(&self) -> DiskSpace {
        *self.space.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Why the node refuses a command of this kind now. `None` if it does not.
    pub(crate) fn refuses(&self, kind: CommandKind) -> Option<String> {
        self.full().filter(|_| !is_always_accepted(kind))
    }

    /// Why the node accepts only stops. `None` if it accepts everything.
    pub(crate) fn full(&self) -> Option<String> {
        let space = self.space();
        let why = || format!("disk full, only stops are accepted: {}", describe(space));
        space.is_full().then(why)
    }

    /// The warning that the disk is nearly full. `None` if there is enough space, or if the disk is already full.
    pub(crate) fn warning(&self) -> Option<String> {
        let space = self.space();
        let is_due = space.used > 0 && space.percent() >= self.limits.alarm_percent;
        (is_due && !space.is_full()).then(|| format!("disk nearly full: {}", describe(space)))
    }

    fn record_usage(&self, usage: VolumeUsage) {
        let space = DiskSpace::of(usage, self.limits);
        let mut previous = self.space.lock().unwrap_or_else(PoisonError::into_inner);
        if previous.is_full() != space.is_full() {
            let DiskSpace { used, limit } = space;
            tracing::warn!(used, limit, full = space.is_full(), "space for the store");
        }
        *previous = space;
    }
}

fn describe(space: DiskSpace) -> String {
    let megabytes = |bytes: u64| bytes / 1_000_000;
    let used = megabytes(space.used);
    let limit = megabytes(space.limit);
    format!("the store takes {used} MB of {limit} MB")
}

/// Whether a node accepts a command even if its disk is full. These commands stop something, belong
/// to the stop path, or end work that has begun.
fn is_always_accepted(kind: CommandKind) -> bool {
    let ends_work = matches!(
        kind,
        CommandKind::ProveStopPath
            | CommandKind::RootAct
            | CommandKind::Withdraw
            | CommandKind::ReportOutcome
            | CommandKind::AnswerMission
    );
    ends_work || queue_class(kind) != CommandClass::Client
}

/// Begins to watch the disk of a node.
pub(crate) fn start<E: Engine>(context: &Arc<NodeContext<E>>, running: &mut RunningService) {
    // In the simulator the store has no volume, so there is nothing to watch.
    if measure(context) {
        running.spawn(watch(Arc::clone(context)));
    }
}

async fn watch<E: Engine>(context: Arc<NodeContext<E>>) {
    loop {
        world::sleep(world::poll_pause(MEASURE_INTERVAL)).await;
        let context = Arc::clone(&context);
        world::blocking(move || measure(&context)).await;
    }
}

/// Measures the space. Returns whether the store has a volume.
fn measure<E: Engine>(context: &NodeContext<E>) -> bool {
    match context.raft.disk_usage() {
        Ok(Some(usage)) => context.disk.record_usage(usage),
        Ok(None) => return false,
        Err(error) => tracing::warn!(%error, "the space for the store is unknown"),
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    fn monitor(max_mb: Option<u64>) -> DiskMonitor {
        DiskMonitor::new(DiskLimits { max_bytes: max_mb.map(|max| max * MB), alarm_percent: 80 })
    }

    fn usage(used: u64, free: u64) -> VolumeUsage {
        VolumeUsage { used: used * MB, free: free * MB }
    }

    #[test]
    fn warns_before_the_limit_and_recovers_when_there_is_space() {
        let disk = monitor(Some(1_000));
        let freeze = CommandKind::FreezeIntent;
        assert_eq!(disk.refuses(freeze), None, "nothing is measured yet");
        for (used, is_warned, is_full) in
            [(799, false, false), (800, true, false), (999, true, false), (1_000, false, true), (700, false, false)]
        {
            disk.record_usage(usage(used, 50_000));
            let found = (disk.warning().is_some(), disk.full().is_some());
            assert_eq!(found, (is_warned, is_full), "{used} MB");
            assert_eq!(disk.refuses(freeze).is_some(), is_full, "{used} MB");
        }
    }

    #[test]
    fn keeps_a_reserve_on_the_volume_even_without_a_limit() {
        let disk = monitor(None);
        disk.record_usage(usage(1_000, 50_000));
        assert_eq!((disk.warning(), disk.full()), (None, None));
        for max in [None, Some(90_000)] {
            let disk = monitor(max);
            disk.record_usage(usage(1_000, 200));
            assert!(disk.full().is_some(), "200 MB are left for stops");
        }
    }

    #[test]
    fn a_full_disk_keeps_no_stop_out() {
        let disk = monitor(Some(1));
        disk.record_usage(usage(2, 50_000));
        for kind in CommandKind::ALL.iter().copied() {
            let is_stop = queue_class(kind) != CommandClass::Client;
            assert!(disk.refuses(kind).is_none() || !is_stop, "{kind:?}");
        }
        for new_work in [CommandKind::FreezeIntent, CommandKind::ClaimEffect] {
            assert!(disk.refuses(new_work).is_some(), "{new_work:?}");
        }
    }
}
