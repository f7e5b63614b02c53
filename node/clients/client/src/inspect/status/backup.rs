//! Finds out how old the journal's backups are, so that `redlatch status` can warn if there is no recent backup.
//!
//! There are two sources: the backup folder in this machine's configuration, and the backups that subjects have
//! reported to the nodes. The time of a backup is the time at which its tree head was signed.

use std::collections::BTreeMap;
use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_proto::v1::PartyReport;
use redlatch_tiles::TileFolder;
use redlatch_types::OrganismId;
use redlatch_types::limits::DAY_MS;

use crate::answer::{Decimal, OrganismStatus};
use crate::client::Client;
use crate::failure::Failure;
use crate::inspect::health::ServiceObservations;
use crate::node_status::NODE_TIMEOUT;
use crate::snapshot::folder::{VerifiedTreeHead, signed_tree_head};

/// A backup that is older than this is not recent. Nightly backups stay within the limit even if one night fails.
const AGE_MS_MAX: u64 = 2 * DAY_MS;

/// Tells the nodes about the backup in the configured folder. Returns its time, in milliseconds since 1970.
/// Returns `None` if the folder has no usable backup of the journal's present history.
pub async fn report_backup(client: &Client) -> Option<u64> {
    let tree_head = last(client.backup()?, client.genesis.organism_id()).ok().flatten();
    let at_ms =
        tree_head.filter(|backup| backup.checkpoint.origin.history >= client.history()).map(|it| it.signed_at_ms);
    let report = PartyReport { backup_at_ms: at_ms.unwrap_or(0), ..PartyReport::default() };
    client.nodes.send_report(report, client.left().min(NODE_TIMEOUT)).await;
    at_ms
}

/// The age of each subject's reported backup, in milliseconds. Ignores the time 0, which means no backup, and a time
/// that is a day or more in the future, because such a backup would never look old.
pub(super) fn reported(observed: &ServiceObservations, now_ms: u64) -> BTreeMap<String, Decimal> {
    let reports = observed.reports.iter().filter(|(_, report)| (1..now_ms + DAY_MS).contains(&report.backup_at_ms));
    reports.map(|(party, report)| (party.clone(), now_ms.saturating_sub(report.backup_at_ms).into())).collect()
}

/// The warning, if no recent backup is known.
pub(super) fn hint(status: &OrganismStatus) -> Option<String> {
    let mut ages = status.reported_backups.values().chain(&status.backup_age_ms);
    let text = if status.one_server {
        "no backup has left this server in the last two days: run redlatch server found --backup-command COMMAND"
    } else {
        "no backup of the last two days is known: see docs/operate/backup.md"
    };
    ages.all(|it| it.0 > AGE_MS_MAX).then(|| text.to_owned())
}

/// The tree head of the last backup. `None` if the folder has none yet.
///
/// # Errors
/// [`Failure`] if the tree head is damaged, or belongs to another organism.
pub(super) fn last(path: &Path, organism: OrganismId) -> Result<Option<VerifiedTreeHead>, Failure> {
    let folder = TileFolder::new(path);
    if folder.checkpoint()?.is_none() {
        return Ok(None);
    }
    let tree_head = signed_tree_head(&folder)?;
    if tree_head.checkpoint.origin.organism == organism {
        return Ok(Some(tree_head));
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
    fn warns_unless_a_subject_has_a_recent_backup() {
        for (day, warns) in [(0, true), (7, true), (9, false), (99, true)] {
            let report = PartyReport { backup_at_ms: day * DAY_MS, ..PartyReport::default() };
            let observed = ServiceObservations {
                reports: [("client/watcher".to_owned(), report)].into(),
                ..ServiceObservations::default()
            };
            let status =
                OrganismStatus { reported_backups: reported(&observed, 10 * DAY_MS), ..OrganismStatus::default() };
            assert_eq!(hint(&status).is_some(), warns, "day {day}");
            assert_eq!(hint(&OrganismStatus { backup_age_ms: Some(Decimal(0)), ..status }), None);
        }
    }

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
