//! The settings and the health of a node's archive folder.
//!
//! A node can *offload* its oldest leaves: it moves them from the store into a folder of static files. The task in
//! `tasks/offload.rs` does that, and reports here if the folder cannot be used. The node's status shows the problem.

use redlatch_model::settings::ArchiveSettings;
use redlatch_store::{Engine, StorageFault};
use redlatch_tiles::TileFolder;
use tokio::sync::watch;

use super::Archive;

/// The archive folder as operators see it.
#[derive(Debug)]
pub(crate) struct Offload {
    /// `None` if no folder is configured.
    pub(crate) settings: Option<ArchiveSettings>,
    problem: watch::Sender<Option<String>>,
}

impl Offload {
    /// Returns the folder's settings and health, and an archive that reads from both the store and the folder.
    pub(crate) fn open<E: Engine>(
        engine: E,
        settings: Option<ArchiveSettings>,
    ) -> Result<(Offload, Archive<E>), StorageFault> {
        let folder = settings.as_ref().map(|it| TileFolder::new(&it.folder));
        let archive = Archive::with_folder(engine, folder);
        let moved = archive.moved()?;
        let lacks_needed_folder = settings.is_none() && moved > 0;
        let problem = lacks_needed_folder
            .then(|| format!("the oldest {moved} leaves are in a folder, but `archive.folder` is not set"));
        let offload = Offload { settings, problem: watch::Sender::new(problem) };
        Ok((offload, archive))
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
