//! The settings and the health of the folder into which a node moves its oldest leaves.
//!
//! The task in `tasks/offload.rs` reports here if the folder cannot be used. The node's status shows the problem.

use redlatch_model::settings::ArchiveSettings;
use redlatch_store::{Engine, StorageFault};
use redlatch_tiles::TileFolder;
use tokio::sync::watch;

use super::Archive;

/// The archive folder as operators see it.
#[derive(Debug)]
pub(crate) struct ArchiveFolderState {
    /// `None` if no folder is configured.
    pub(crate) settings: Option<ArchiveSettings>,
    problem: watch::Sender<Option<String>>,
}

/// Returns an archive that reads from both the store and the configured folder.
pub(crate) fn open_archive<E: Engine>(engine: E, settings: Option<&ArchiveSettings>) -> Archive<E> {
    Archive::with_folder(engine, settings.map(|settings| TileFolder::new(&settings.folder)))
}

impl ArchiveFolderState {
    pub(crate) fn new<E: Engine>(
        archive: &Archive<E>,
        settings: Option<ArchiveSettings>,
    ) -> Result<Self, StorageFault> {
        let moved = archive.moved()?;
        let lacks_needed_folder = settings.is_none() && moved > 0;
        let problem = lacks_needed_folder
            .then(|| format!("the oldest {moved} leaves are in a folder, but `archive.folder` is not set"));
        Ok(Self { settings, problem: watch::Sender::new(problem) })
    }

    /// Why this node cannot use its folder. `None` if the folder works, or the node needs no folder.
    pub(crate) fn problem(&self) -> Option<String> {
        self.problem.borrow().clone()
    }

    /// Sets the current problem, or clears it with `None`. A problem is logged only if it differs from the last one.
    pub(crate) fn report(&self, problem: Option<String>) {
        self.problem.send_if_modified(|last_problem| {
            let is_new = *last_problem != problem;
            if let Some(problem) = problem.as_ref()
                && is_new
            {
                tracing::warn!(problem, "the archive folder cannot be used");
            }
            *last_problem = problem;
            is_new
        });
    }
}
