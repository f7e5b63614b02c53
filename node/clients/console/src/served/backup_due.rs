//! Tells the host when a backup is due. A restore forgets everything after its backup, so it would undo a stop or a
//! revocation that no backup has. On one server, systemd starts the backup as soon as the file [`DUE`] exists.

use std::path::Path;
use std::sync::Arc;

use redlatch_base::file::{self, Access, FileError};
use redlatch_base::routine::Routines;
use redlatch_client::in_force::InForce;
use tokio::sync::watch::Receiver;

use crate::live::LiveView;

const DUE: &str = "backup-due";
/// The file with the last [`mark`] that this console has seen, so that it also notices a change during its own outage.
const SEEN: &str = "last-change";

/// Follows the views for ever.
pub(super) async fn announce(folder: &Path, mut views: Receiver<Arc<LiveView>>, routines: &Routines) -> ! {
    let routine = routines.add(crate::routines::on_demand("backup", "ask for a backup"), "");
    let mut noted = None;
    while views.changed().await.is_ok() {
        let mark = views.borrow_and_update().rules.as_deref().map(mark);
        let Some(mark) = mark.filter(|it| noted.as_ref() != Some(it)) else { continue };
        let result = note(folder, &mark);
        noted = result.is_ok().then_some(mark);
        routine.note(result);
    }
    std::future::pending().await
}

/// A text that changes with every stop and every change of the organism.
fn mark(rules: &InForce) -> String {
    format!("{} {} {}\n", rules.epoch.autonomy_epoch, rules.grounds.len(), rules.feature_level)
}

/// Asks for a backup if the mark has changed. The first mark is no change, because the founding makes its own backup.
fn note(folder: &Path, mark: &str) -> Result<(), FileError> {
    let seen = folder.join(SEEN);
    if seen.exists() && file::read_file(&seen)? != mark.as_bytes() {
        file::replace_file(&folder.join(DUE), b"", Access::Public)?;
    }
    file::replace_file(&seen, mark.as_bytes(), Access::Public)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_changed_mark_asks_for_a_backup() {
        let folder = tempfile::tempdir().unwrap();
        for (mark, is_due) in [("2 0", false), ("2 0", false), ("2 1", true)] {
            note(folder.path(), mark).unwrap();
            assert_eq!(folder.path().join(DUE).exists(), is_due, "{mark}");
        }
    }
}
