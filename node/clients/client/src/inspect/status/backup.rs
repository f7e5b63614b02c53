//! The last backup in the configured folder of this machine.

use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_tiles::TileFolder;
use redlatch_types::OrganismId;

use crate::failure::Failure;
use crate::snapshot::folder::{SignedHead, signed_head};

/// The head of the last backup. `None` if the folder has none yet.
///
/// # Errors
/// [`Failure`] if the head is damaged, or belongs to another organism.
pub(super) fn last(path: &Path, organism: OrganismId) -> Result<Option<SignedHead>, Failure> {
    let folder = TileFolder::new(path);
    if folder.checkpoint()?.is_none() {
        return Ok(None);
    }
    let head = signed_head(&folder)?;
    if head.checkpoint.origin.organism == organism {
        return Ok(Some(head));
    }
    let text = format!("{} has the journal of another organism", path.display());
    Err(Failure::new(ExitCode::Error, text))
}

#[cfg(test)]
mod tests {
    use redlatch_types::Digest;

    use super::*;
    use crate::snapshot::tests::saved;
    use redlatch_kit::World;

    #[test]
    fn reads_history_and_time_of_the_last_backup() {
        let world = World::new();
        let organism = world.scope().organism_id;
        let (place, _) = saved(&world);
        let found = last(place.path(), organism).expect("readable");
        let found = found.expect("a backup");
        assert_eq!(found.checkpoint.origin.history, 0);
        assert_eq!(found.signed_at_ms, 1_800_000_000_000);
        assert!(last(place.path(), OrganismId(Digest::ZERO)).is_err());
        let empty = tempfile::tempdir().expect("a folder");
        assert!(matches!(last(empty.path(), organism), Ok(None)));
    }
}
