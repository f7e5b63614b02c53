//! Fetches the receipts of a gated repository into a clone, so that the clone can be audited.
//!
//! A git gate publishes the receipts some seconds after each landing, so the fetch can wait for them.

use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_link::fetch_checks::checked_fetch;

use super::RECEIPTS;
use super::files::{self, path_of};
use crate::answer::{Decimal, PublishedReceipts};
use crate::clone::without_login;
use crate::failure::Failure;
use crate::git::{Git, listed_refs};

/// Pause between two queries of the gated repository.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Replaces the receipts of the clone in `source` with those of the repository at `address`. Verifies no receipt.
///
/// Waits at most `wait` until that repository has receipts. If `position` is given, they must include the receipt of
/// the leaf at that position.
///
/// # Errors
/// [`Failure`] if git fails, or if the time is over.
pub async fn fetch_receipts(
    source: &Path,
    address: &str,
    position: Option<u64>,
    wait: Duration,
) -> Result<PublishedReceipts, Failure> {
    let git = Git::in_folder(source);
    // Fails if the folder is not a git repository.
    git.format()?;
    let remote = git.for_remote();
    let spec = format!("+{RECEIPTS}:{RECEIPTS}");
    let started = Monotonic::now();
    loop {
        if listed_refs(&remote.run(&["ls-remote", "--end-of-options", address, RECEIPTS])?).contains_key(RECEIPTS) {
            let options = ["-q", "--no-tags", "--no-write-fetch-head", "--end-of-options", address, &spec];
            remote.run(&checked_fetch(&options))?;
            let listed = files::list(&git, RECEIPTS, &[]).await?;
            if position.map(path_of).is_none_or(|path| listed.iter().any(|it| it.path == path)) {
                return Ok(PublishedReceipts { receipts: Decimal(listed.len() as u64) });
            }
        }
        if started.elapsed() >= wait {
            let missing = position.map_or("journal receipts".to_owned(), |it| format!("receipt of leaf {it}"));
            return Err(Failure::new(
                ExitCode::Unavailable,
                format!("{} has no {missing} yet", without_login(address)),
            )
            .hint(
                "the git gate's service publishes them: start redlatch dev, gate watch or gate relay, and try again",
            ));
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn succeeds_only_once_the_repository_has_the_receipt_of_the_leaf() {
        let folder = tempfile::tempdir().unwrap();
        redlatch_fakes::git::script(folder.path(), "git init -q gated; git init -q clone");
        let gated = Git::in_folder(&folder.path().join("gated"));
        let clone = folder.path().join("clone");
        let fetch = async |position| {
            let fetched = fetch_receipts(&clone, "../gated", position, Duration::ZERO).await;
            fetched.map(|it| it.receipts.0).map_err(|it| it.code)
        };
        let publish = |positions: &[u64]| {
            let added = Vec::from_iter(
                positions.iter().map(|it| files::NewReceipt { path: path_of(*it), text: "a receipt".to_owned() }),
            );
            gated
                .run(&[
                    "update-ref",
                    RECEIPTS,
                    &files::commit(&gated, &[], files::StartingTree::Empty, &[], &added).unwrap(),
                ])
                .unwrap();
        };
        assert_eq!(fetch(None).await, Err(ExitCode::Unavailable));
        publish(&[7]);
        assert_eq!(fetch(None).await, Ok(1));
        assert_eq!(fetch(Some(9)).await, Err(ExitCode::Unavailable));
        publish(&[7, 9]);
        assert_eq!(fetch(Some(9)).await, Ok(2));
    }
}
