//! Failpoints: the steps at which a process of `redlatch-failpoints` waits until the test lets it
//! continue.
//!
//! Test and process communicate by files: `STEP` arms a failpoint, `STEP.reached` says that the
//! process waits there.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use redlatch_base::Ignore;

/// The failpoints of one process.
pub struct Failpoints(PathBuf);

impl Failpoints {
    /// Uses the failpoints in this folder.
    pub fn of(folder: PathBuf) -> Failpoints {
        Failpoints(folder)
    }

    /// The folder with a file for each armed failpoint.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Makes the process wait when it reaches this step. The file has a new number each time, so a
    /// process that still waits there because of an earlier call continues.
    pub fn arm(&self, step: &str) {
        static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);
        let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed).to_string();
        // The rename makes the complete file appear at once.
        let temporary = self.0.join(format!("{step}.fresh"));
        let armed = std::fs::write(&temporary, number).and_then(|()| std::fs::rename(&temporary, self.0.join(step)));
        armed.expect("the folder of this test is writable");
    }

    /// Whether the process has reached this step since the last [`Failpoints::disarm`].
    pub fn is_reached(&self, step: &str) -> bool {
        self.0.join(format!("{step}.reached")).exists()
    }

    /// Lets a waiting process continue. The process does not wait at this step any more.
    pub fn disarm(&self, step: &str) {
        for name in [step, &format!("{step}.reached")] {
            std::fs::remove_file(self.0.join(name)).ignore("what is left does no harm, and may be gone already");
        }
    }
}
