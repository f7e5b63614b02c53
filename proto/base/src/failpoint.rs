//! Failpoints: named steps at which a test can pause a process, to stop or kill it exactly there.
//!
//! ```text
//!   shipped binary   reach("verifier.open") ─▶ no observer: nothing happens
//!   test binary      observe(…) in its main; reach("verifier.open") ─▶ the observer, on the thread that does the step
//! ```
//!
//! Only the process's own `main` can install an observer. No setting, variable or cargo feature can do it. So users
//! cannot pause a shipped binary, and tests run the same compiled code. `redlatch-failpoints` in `tests/` is the binary
//! that installs an observer. Its `--version` output says that it is observed. Step names are `process.step`.

use std::sync::OnceLock;

use crate::Ignore;

type Observer = Box<dyn Fn(&'static str) + Send + Sync>;

static OBSERVER: OnceLock<Observer> = OnceLock::new();

/// Calls `observer` at every step that this process reaches from now on. Only the first call installs an observer.
pub fn observe(observer: impl Fn(&'static str) + Send + Sync + 'static) {
    OBSERVER.set(Box::new(observer)).ignore("only the first value counts");
}

/// Whether an observer is installed.
pub fn is_observed() -> bool {
    OBSERVER.get().is_some()
}

/// Announces that this process is about to do `step`. Returns at once unless a test observes.
#[inline]
pub fn reach(step: &'static str) {
    if let Some(observer) = OBSERVER.get() {
        observer(step);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    #[test]
    fn calls_only_the_first_observer_at_each_step() {
        static HEARD: Mutex<Vec<&str>> = Mutex::new(Vec::new());
        reach("nobody.hears");
        assert!(!is_observed());
        observe(|step| HEARD.lock().expect("one thread").push(step));
        observe(|_| panic!("the first one stays"));
        assert!(is_observed());
        reach("verifier.open");
        assert_eq!(*HEARD.lock().expect("one thread"), ["verifier.open"]);
    }
}
