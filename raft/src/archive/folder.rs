//! The settings of a node's archive folder, and the problem that keeps the node from using it.

use tokio::sync::watch;

use super::Archive;
use crate::engine::{Engine, StorageFault};
use crate::tile_folder::TileFolder;

pub use redlatch_model::settings::ArchiveSettings;

/// The archive folder as operators see it.
#[derive(Debug)]
pub(crate) struct Offload {
    /// `None` if no folder is configured.
    pub(crate) settings: Option<ArchiveSettings>,
    problem: watch::Sender<Option<String>>,
}

impl Offload {
    /// The archive of a node with these settings.
    pub(crate) fn open<E: Engine>(
        engine: E,
        settings: Option<ArchiveSettings>,
    ) -> Result<(Offload, Archive<E>), StorageFault> {
        let folder = settings.as_ref().map(|it| TileFolder::new(&it.folder));
        let archive = Archive::with_folder(engine, folder);
        let moved = archive.moved()?;
        let is_unset = settings.is_none() && moved > 0;
        let problem =
            is_unset.then(|| format!("the oldest {moved} leaves are in a folder, but `archive.folder` is not set"));
        let offload = Offload { settings, problem: watch::Sender::new(problem) };
        Ok((offload, archive))
    }

    /// Why this node cannot use its folder. `None` if it can, or needs none.
    pub(crate) fn problem(&self) -> Option<String> {
        self.problem.borrow().clone()
    }

    pub(crate) fn report(&self, problem: Option<String>) {
        self.problem.send_if_modified(|known| {
            let is_new = *known != problem;
            if let Some(problem) = problem.as_ref()
                && is_new
            {
                tracing::warn!(problem, "the archive folder cannot be used");
            }
            *known = problem;
            is_new
        });
    }
}
