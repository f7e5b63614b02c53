//! Shows operators the free space on the disks of this process, and warns before one is full.
//!
//! Low space leaves the process ready, because a sentinel or an actuator must stay reachable for a stop.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::world;

use super::{Condition, Diagnostics, GaugeName, Registry};

/// Free space on the volume of a data folder. Labels: `folder`.
const FREE: GaugeName = GaugeName::new("redlatch_disk_free_bytes");
/// Size of the volume of a data folder. Labels: `folder`.
const SIZE: GaugeName = GaugeName::new("redlatch_disk_size_bytes");
/// 1 if less than 1 GiB and less than a quarter of the volume is free. See docs/runbook/full-disk.md. Labels: `folder`.
const LOW: GaugeName = GaugeName::new("redlatch_disk_low_count");

const LOW_BYTES: u64 = 1 << 30;
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The watched folders, and whether each is low on space. A simulated process watches no folder.
static FOLDERS: Mutex<BTreeMap<PathBuf, bool>> = Mutex::new(BTreeMap::new());

fn folders() -> MutexGuard<'static, BTreeMap<PathBuf, bool>> {
    FOLDERS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The warning for `redlatch status`, if a watched folder is low on space. Never waits for a disk.
pub fn warning() -> Option<String> {
    let is_low = folders().values().any(|is_low| *is_low);
    is_low.then(|| "disk nearly full: make space on its host".to_owned())
}

/// Keeps a folder's metrics and its readiness condition `space` current, until the process ends. Does nothing if the
/// process watches the folder already.
pub fn watch(diagnostics: &Diagnostics, folder: &Path) {
    if folders().contains_key(folder) {
        return;
    }
    let condition = diagnostics.readiness.condition("space", "not measured yet");
    condition.met();
    let watched = WatchedFolder { folder: folder.to_owned(), metrics: diagnostics.metrics.clone(), condition };
    watched.update();
    world::spawn(async move {
        loop {
            world::sleep(POLL_INTERVAL).await;
            let watched = watched.clone();
            world::blocking(move || watched.update()).await;
        }
    });
}

#[derive(Clone)]
struct WatchedFolder {
    folder: PathBuf,
    metrics: Registry,
    condition: Condition,
}

impl WatchedFolder {
    fn update(&self) {
        let Some(VolumeSpace { free, size }) = volume_space(&self.folder) else {
            return;
        };
        let is_low = is_low(free, size);
        let folder = self.folder.display().to_string();
        let labels = [("folder", folder.as_str())];
        self.metrics.gauge(FREE, "Free space on the volume of a data folder.", &labels).set(free);
        self.metrics.gauge(SIZE, "Size of the volume of a data folder.", &labels).set(size);
        self.metrics.gauge(LOW, "Whether the volume of a data folder is nearly full.", &labels).set(is_low);
        let was_low = folders().insert(self.folder.clone(), is_low) == Some(true);
        if !is_low {
            return self.condition.met();
        }
        let text = format!("disk nearly full: {} MiB are free for {folder}", free >> 20);
        if !was_low {
            tracing::warn!("{text}");
        }
        self.condition.noted(text);
    }
}

/// Whether a volume is low on space. The limit is lower on a small volume, which would otherwise be reported as nearly
/// full from its first day.
fn is_low(free: u64, size: u64) -> bool {
    free < LOW_BYTES.min(size / 4)
}

/// In bytes.
struct VolumeSpace {
    free: u64,
    size: u64,
}

/// Measures the volume that holds a folder. Before the first start, the folder does not exist, so this measures its
/// nearest existing parent.
#[cfg(not(madsim))]
fn volume_space(folder: &Path) -> Option<VolumeSpace> {
    let folder = std::path::absolute(folder).ok()?;
    let space = folder.ancestors().find_map(|it| rustix::fs::statvfs(it).ok())?;
    Some(VolumeSpace {
        free: space.f_bavail.saturating_mul(space.f_frsize),
        size: space.f_blocks.saturating_mul(space.f_frsize),
    })
}

#[cfg(madsim)]
fn volume_space(_: &Path) -> Option<VolumeSpace> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warns_below_a_gibibyte_or_a_quarter_of_a_small_volume() {
        for (size, limit) in [(100 << 30, 1 << 30), (400 << 20, 100 << 20)] {
            assert!(is_low(limit - 1, size) && !is_low(limit, size), "{size}");
        }
    }
}
