//! Lets a runner fetch the history of a repository before its first job, so that the job starts sooner.

use std::time::Duration;

use crate::checkout::{self, history::HistoryCache};
use crate::clone::default_branch;
use crate::environment::blocking;
use crate::failure::{Failure, failed};
use crate::git::{Git, ObjectId};
use crate::progress::Reporter;
use crate::services::attest::Sandbox;

/// How long the repository may take to name its default branch.
const LIST_TIMEOUT: Duration = Duration::from_secs(20);

/// Stores the history of a repository's default branch in the sandbox's folder, so that a job fetches only the
/// remaining commits. The call blocks.
///
/// # Errors
/// [`Failure`] if the repository does not answer, or has no default branch yet.
pub fn fetch_history(sandbox: &dyn Sandbox, address: &str) -> Result<(), Failure> {
    let tip = default_branch(&Git::in_folder(".".as_ref()).within(LIST_TIMEOUT), address)?;
    let tip = tip.and_then(|(_, id)| ObjectId::of_bytes(&id));
    let (id, format) = tip.ok_or_else(|| Failure::usage("the repository has no default branch yet"))?;
    let work = tempfile::tempdir_in(sandbox.folder()).map_err(|error| failed("make a folder", &error))?;
    let history = HistoryCache::of(sandbox.folder(), address, format);
    checkout::clone_commit(work.path(), address, &id, format, Some(&history), &Reporter::default())?;
    blocking(|| drop(work));
    Ok(())
}
