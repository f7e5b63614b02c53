//! A pass is a file that says until when an accepted push may move its ref.
//!
//! ```text
//!   pre-receive ── until when the answers are fresh ──▶ pass of its receive-pack ◀── reference-transaction
//! ```
//!
//! `receive-pack` is the git process that serves one push. After pre-receive, it may wait for the client. Without a
//! time limit, a client could hold an accepted push open until after a stop. So pre-receive writes a pass with an
//! expiry time, and the last hook before the ref moves checks it. If the pass has expired, that hook asks nodes and
//! actuator again. Once the gate has deleted the pass, the push cannot move the ref, even if its process still runs.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use redlatch_base::Ignore;
use redlatch_base::exit::Failure;
use redlatch_base::file::{Access, FileError, create_private_folder, replace_file};
use redlatch_base::world::Monotonic;
use redlatch_gate::GateError;
use redlatch_gate::state::PusherId;
use redlatch_types::records::Text;

/// Folder of the passes, in the repository.
const PASSES: &str = "redlatch-passes";

/// The machine's uptime at which the answers of nodes and actuator about a push expire. The uptime also advances while
/// the machine is suspended.
#[derive(Clone, Copy)]
pub(crate) struct Expiry(Duration);

impl Expiry {
    /// Converts a time of this process's clock to an uptime, which other processes can compare too.
    pub(crate) fn of(until: Monotonic) -> Result<Expiry, GateError> {
        // Read the clocks in this order, so that a delay between them can only shorten the time.
        let now = uptime().map_err(|error| io_error("read", Path::new(UPTIME), error))?;
        Ok(Expiry(now + until.since(Monotonic::now())))
    }

    /// Fails if the answers have expired. This is the last check before a ref moves, so git must hold the ref's lock.
    pub(crate) fn check(self) -> Result<(), GateError> {
        if uptime().is_ok_and(|now| now < self.0) {
            return Ok(());
        }
        let text = "status_stale: the gate's answers expired before git moved the ref";
        Err(GateError::Unavailable(text.into()))
    }
}

/// Allows a push to move its ref until `until`.
///
/// # Errors
/// [`GateError::Failed`] if the pass cannot be written. The ref then does not move.
pub(crate) fn issue(repository: &Path, push: &PusherId, until: Monotonic) -> Result<(), GateError> {
    let folder = repository.join(PASSES);
    let path = pass_file(repository, push);
    let expiry = Expiry::of(until)?;
    create_private_folder(&folder).map_err(Failure::from)?;
    uptime().and_then(|now| remove_old(&folder, now)).map_err(|error| io_error("clear", &folder, error))?;
    let until = expiry.0.as_millis().to_string();
    replace_file(&path, until.as_bytes(), Access::Private).map_err(Failure::from)?;
    Ok(())
}

/// The id under which a push gets its pass if all of its refs are unprotected.
pub(crate) fn for_unprotected_refs(push: &PusherId) -> PusherId {
    PusherId { boot: Text::lossy(&format!("free-{}", push.boot)), ..push.clone() }
}

/// Checks that the push may still move its ref.
///
/// # Errors
/// [`GateError::Unavailable`] if the push has no pass, or if the pass has expired.
pub(crate) fn check(repository: &Path, push: &PusherId) -> Result<(), GateError> {
    // A missing or unreadable pass counts as expired.
    Expiry(read_expiry(&pass_file(repository, push)).unwrap_or_default()).check()
}

/// Whether a push has a pass, which may have expired.
pub(crate) fn exists(repository: &Path, push: &PusherId) -> bool {
    read_expiry(&pass_file(repository, push)).is_some()
}

/// Returns whether the last hook will refuse this push from now on, and deletes the push's pass if it has expired.
/// Call this only while `pre-receive` judges no push. A push that is being judged has no pass yet, and would look
/// expired.
pub(crate) fn is_expired(repository: &Path, push: &PusherId) -> bool {
    let path = pass_file(repository, push);
    if check(repository, push).is_ok() {
        return false;
    }
    // Delete the pass, so that the last hook cannot ask nodes and actuator again for this push.
    match fs::remove_file(&path) {
        Ok(()) => true,
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

fn pass_file(repository: &Path, push: &PusherId) -> PathBuf {
    let name = format!("{}-{}-{}", push.boot, push.pid, push.started);
    repository.join(PASSES).join(name)
}

fn read_expiry(path: &Path) -> Option<Duration> {
    let text = fs::read_to_string(path).ok()?;
    text.parse().ok().map(Duration::from_millis)
}

/// Removes expired and unreadable passes. Keeps the temporary file that another push has not filled yet.
fn remove_old(folder: &Path, now: Duration) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        let is_temporary = path.extension().is_some_and(|it| it == "new");
        if read_expiry(&path).map_or(!is_temporary, |until| until < now) {
            fs::remove_file(path).ignore("another push may already have removed it");
        }
    }
    Ok(())
}

const UPTIME: &str = "/proc/uptime";

/// Time since this machine started. It is the same for all its processes.
fn uptime() -> io::Result<Duration> {
    let text = fs::read_to_string(UPTIME)?;
    let seconds = text.split(' ').next().and_then(|it| it.parse().ok());
    let seconds = seconds.and_then(|number| Duration::try_from_secs_f64(number).ok());
    seconds.ok_or_else(|| io::ErrorKind::InvalidData.into())
}

fn io_error(verb: &'static str, path: &Path, source: io::Error) -> GateError {
    let path = path.to_owned();
    GateError::Failed(FileError::Io { verb, path, source }.into())
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::Text;

    use super::*;

    fn push(pid: u64) -> PusherId {
        PusherId { boot: Text::lossy("boot"), namespace: Text::lossy("namespace"), pid, started: 7 }
    }

    #[test]
    fn keeps_the_pass_that_another_push_is_writing() {
        let repository = tempfile::tempdir().expect("a folder");
        let repository = repository.path();
        issue(repository, &push(1), Monotonic::now()).expect("written");
        let unfilled = pass_file(repository, &push(2)).with_extension("9.new");
        fs::write(&unfilled, "").expect("created");
        issue(repository, &push(3), Monotonic::now()).expect("written");
        assert!(unfilled.exists());
    }

    #[test]
    fn a_pass_is_valid_for_one_push_and_expires() {
        let repository = tempfile::tempdir().expect("a folder");
        let repository = repository.path();
        let may = |pid| check(repository, &push(pid)).is_ok();
        let later = Monotonic::now().plus(Duration::from_secs(3_600));
        assert!(!may(1));
        issue(repository, &push(1), later).expect("written");
        assert!(may(1) && !may(2));
        assert!(!is_expired(repository, &push(1)) && is_expired(repository, &push(2)));
        assert!(may(1));
        // An altered pass is invalid, and an expired one is removed.
        let path = pass_file(repository, &push(1));
        fs::write(&path, "soon").expect("written");
        assert!(!may(1));
        fs::write(&path, "1").expect("written");
        assert!(!may(1));
        issue(repository, &push(2), later).expect("written");
        assert!(may(2) && !path.exists());
        // Answers that have already expired lead to no valid pass.
        issue(repository, &push(3), Monotonic::now()).expect("written");
        assert!(!may(3));
        // After `is_expired`, the pass is gone for every process.
        assert!(is_expired(repository, &push(3)) && !pass_file(repository, &push(3)).exists());
    }
}
