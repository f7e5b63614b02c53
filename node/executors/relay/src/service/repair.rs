//! Makes the relay's copy of a repository again if it is damaged. The forge has everything that the copy has.
//!
//! The check reads the whole copy, so it runs only while another routine of the repository is overdue.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use redlatch_base::file::FileError;
use redlatch_base::routine::{RoutinePlan, Routines};
use redlatch_base::world;
use redlatch_client::Failure;
use redlatch_client::git::{Git, GitError};
use redlatch_link::leftovers;
use redlatch_terminal::output::note;

const PLAN: RoutinePlan =
    RoutinePlan { silence_max: Some(Duration::MAX), ..RoutinePlan::new("repair", "repair its copy of the repository") };
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The pause after a check. The trouble may be the forge's, and then lasts.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// A running git holds a lock for much less time.
const LOCK_AGE_MAX: Duration = Duration::from_secs(20);

pub(super) async fn run(routines: Routines, repository: String, folder: PathBuf) {
    let routine = routines.add(PLAN, &repository);
    loop {
        world::sleep(world::poll_pause(POLL_INTERVAL)).await;
        if routines.statuses().iter().any(|status| status.repository == repository && status.overdue_reason.is_some()) {
            let folder = folder.clone();
            routine.note(world::blocking(move || repair(&folder)).await.map_err(|it| it.text));
            world::sleep(CHECK_INTERVAL).await;
        }
    }
}

fn repair(folder: &Path) -> Result<(), Failure> {
    let folder = &std::path::absolute(folder).map_err(FileError::io("find", folder))?;
    if !folder.join("HEAD").exists() {
        return Ok(());
    }
    leftovers::remove(folder, LOCK_AGE_MAX).map_err(FileError::io("unlock", folder))?;
    match Git::in_folder(folder).with("GIT_DIR", folder).run(&leftovers::CHECK) {
        Err(damage @ GitError::Failed { .. }) => {
            note(&format!("redlatch: {} is damaged, and is made again: {damage}", folder.display()));
            Ok(empty(folder).map_err(FileError::io("empty", folder))?)
        }
        checked => Ok(checked.map(drop)?),
    }
}

/// Keeps the folder itself, which may be a disk. Without `HEAD` the relay creates a new copy, so that file goes last.
fn empty(folder: &Path) -> std::io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            fs::remove_dir_all(path)?;
        } else if !path.ends_with("HEAD") {
            fs::remove_file(path)?;
        }
    }
    fs::remove_file(folder.join("HEAD"))
}
