//! Temporary folders for tests, and a function that waits for a condition.
//!
//! This module does not start or stop processes: each test owns its own.

use std::path::Path;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use crate::stores::assert_stores_replay;

/// Shortest and longest pause between two checks of a condition.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(20);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(400);

/// The folder of one test. It is deleted at the end. If the test failed, it is kept and its path is
/// printed.
///
/// Dropping it replays the journals that nodes have left in it. So stop the nodes first.
pub struct StateFolder {
    folder: KeptAfterFailure,
    /// Why the journals are not replayed.
    skip_reason: OnceLock<&'static str>,
}

/// A temporary folder that is deleted unless the thread panics.
struct KeptAfterFailure(Option<tempfile::TempDir>);

impl StateFolder {
    /// Creates an empty folder whose name begins with `redlatch-<what>-`.
    pub fn new(what: &str) -> StateFolder {
        let folder = tempfile::Builder::new()
            .prefix(&format!("redlatch-{what}-"))
            .tempdir()
            .expect("the system's temporary folder is writable");
        StateFolder { folder: KeptAfterFailure(Some(folder)), skip_reason: OnceLock::new() }
    }

    /// The path of the folder.
    pub fn path(&self) -> &Path {
        let folder = self.folder.0.as_ref();
        folder.expect("taken in drop only").path()
    }

    /// Creates a subfolder for one process.
    pub fn process(&self, name: &str) -> std::path::PathBuf {
        let path = self.path().join(name);
        std::fs::create_dir_all(&path).expect("the folder of this test is writable");
        path
    }

    /// Turns off the replay at the end, for a test that leaves no sound journal in a node's store.
    pub fn skip_replay(&self, reason: &'static str) {
        self.skip_reason.get_or_init(|| reason);
    }
}

impl Drop for StateFolder {
    fn drop(&mut self) {
        if let Some(reason) = self.skip_reason.get() {
            eprintln!("journals are not replayed: {reason}");
        } else if !std::thread::panicking() {
            assert_stores_replay(self.path());
        }
    }
}

impl Drop for KeptAfterFailure {
    fn drop(&mut self) {
        if std::thread::panicking()
            && let Some(folder) = self.0.take()
        {
            eprintln!("state kept in {}", folder.keep().display());
        }
    }
}

/// The pause after a probe that took this long. Many probes start the tool, and would otherwise take
/// a whole processor from the processes that they wait for.
fn pause_after(probe_time: Duration) -> Duration {
    (probe_time * 2).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX)
}

/// Waits until `probe` returns `Some`. The limit only ends a test that hangs. It counts the pauses,
/// and not the time of the probes.
///
/// # Panics
/// After `limit`, with `what` in the message.
#[expect(clippy::disallowed_methods, reason = "other processes are observed from outside, there is nothing to await")]
pub fn eventually<T>(what: &str, limit: Duration, mut probe: impl FnMut() -> Option<T>) -> T {
    let mut waited = Duration::ZERO;
    loop {
        let started = Instant::now();
        if let Some(answer) = probe() {
            return answer;
        }
        assert!(waited < limit, "{what}: timed out after {limit:?}");
        let pause = pause_after(started.elapsed());
        std::thread::sleep(pause);
        waited += pause;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_folder_is_gone_after_use_and_kept_after_a_failure() {
        let used = StateFolder::new("gone");
        let path = used.process("node-1");
        assert!(path.is_dir());
        drop(used);
        assert!(!path.exists());

        let (send, receive) = std::sync::mpsc::channel();
        let failed = std::thread::spawn(move || {
            let folder = StateFolder::new("kept");
            send.send(folder.path().to_path_buf()).expect("received below");
            panic!("a test that fails");
        });
        assert!(failed.join().is_err());
        let kept = receive.recv().expect("sent above");
        assert!(kept.is_dir());
        std::fs::remove_dir_all(kept).expect("the folder must be writable");
    }

    #[test]
    fn a_condition_is_waited_for() {
        let mut rounds = 0;
        let answer = eventually("third round", Duration::from_secs(5), || {
            rounds += 1;
            (rounds == 3).then_some(rounds)
        });
        assert_eq!(answer, 3);
    }

    #[test]
    fn a_slow_probe_is_repeated_less_often() {
        let pauses = [0, 50, 60_000].map(|ms| pause_after(Duration::from_millis(ms)).as_millis());
        assert_eq!(pauses, [20, 100, 400]);
    }

    #[test]
    #[should_panic(expected = "never true: timed out after 40ms")]
    fn a_condition_that_never_holds_ends_the_test() {
        eventually("never true", Duration::from_millis(40), || None::<()>);
    }
}
