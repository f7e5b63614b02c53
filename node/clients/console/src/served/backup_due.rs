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
/// The file with the last [`rules_version`] that this console has seen, so that it also notices a change during its own
/// outage.
const LAST_CHANGE: &str = "last-change";

/// Follows the views for ever.
pub(super) async fn announce(folder: &Path, mut views: Receiver<Arc<LiveView>>, routines: &Routines) -> ! {
    let routine = routines.add(crate::routines::on_demand("backup", "ask for a backup"), "");
    let mut stored = None;
    while views.changed().await.is_ok() {
        let rules_version = views.borrow_and_update().rules.as_deref().map(rules_version);
        let Some(rules_version) = rules_version.filter(|it| stored.as_ref() != Some(it)) else { continue };
        let result = ask_if_changed(folder, &rules_version);
        stored = result.is_ok().then_some(rules_version);
        routine.note(result);
    }
    std::future::pending().await
}

/// A text that changes with every stop and every change of the organism.
fn rules_version(rules: &InForce) -> String {
    format!("{} {} {}\n", rules.epoch.autonomy_epoch, rules.stops.len(), rules.feature_level)
}

/// Asks for a backup if the version has changed. The first is no change, because the founding makes its own backup.
fn ask_if_changed(folder: &Path, rules_version: &str) -> Result<(), FileError> {
    let last_change = folder.join(LAST_CHANGE);
    if last_change.exists() && file::read_file(&last_change)? != rules_version.as_bytes() {
        file::replace_file(&folder.join(DUE), b"", Access::Public)?;
    }
    file::replace_file(&last_change, rules_version.as_bytes(), Access::Public)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_changed_mark_asks_for_a_backup() {
        let folder = tempfile::tempdir().unwrap();
        for (rules_version, is_due) in [("2 0", false), ("2 0", false), ("2 1", true)] {
            ask_if_changed(folder.path(), rules_version).unwrap();
            assert_eq!(folder.path().join(DUE).exists(), is_due, "{rules_version}");
        }
    }
}
