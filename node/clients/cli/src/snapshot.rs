//! `redlatch snapshot`: saves, verifies and lists backups of the journal. A backup is a folder with the journal's
//! leaves and a signed tree head.
//!
//! The client library does the work, and this file prints the answers. `journal export` and `journal verify` also use
//! `save` and `verify`.

use std::path::{Path, PathBuf};

use clap::Subcommand;
use redlatch_client::answer::{ListedJournal, ListedJournals, VerifiedJournal};
use redlatch_client::snapshot::folder::WithTreeHead;
use redlatch_client::snapshot::{self, Save, SaveSource};
use redlatch_client::{Failure, FailureWithAnswer};
use redlatch_terminal::{CommonOptions, ExitResult, output};

#[derive(Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Back up the journal to a folder, as an operator, and check every leaf. Repeat it to add the new leaves.
    Save {
        /// The folder. It is created if it does not exist.
        folder: PathBuf,
        /// Save what this node has. Use it if a majority of the nodes, or of the witnesses, is lost.
        #[arg(long, value_name = "NAME")]
        node: Option<String>,
        /// End at the last signed head, and write nothing to the journal. This needs no operator.
        #[arg(long)]
        read_only: bool,
    },
    /// Check that a backup can be restored, from its files alone. Unlike `journal verify`, it does not fail for a false
    /// measurement. Exit code 1 names the first bad leaf.
    Verify {
        /// The folder of the saved journal.
        folder: PathBuf,
    },
    /// List the saved journals in a folder.
    List {
        /// The folder that contains the folders of the saved journals.
        folder: PathBuf,
    },
}

pub(crate) async fn run(command: &SnapshotCommand, common: &CommonOptions) -> ExitResult {
    match command {
        SnapshotCommand::Save { folder, node, read_only } => {
            let default_source = if *read_only { SaveSource::ReadOnlyBackup } else { SaveSource::Checkpoint };
            let source = node.as_deref().map_or(default_source, SaveSource::Node);
            save(folder, source, common).await
        }
        SnapshotCommand::Verify { folder } => verify(folder, |_| None, common),
        SnapshotCommand::List { folder } => common.print(&snapshot::list(folder)?, list_text),
    }
}

/// Saves the journal to `folder`, up to the tree head that `source` selects, and prints a summary.
pub(crate) async fn save(folder: &Path, source: SaveSource<'_>, common: &CommonOptions) -> ExitResult {
    let request = Save::new(folder, source)?;
    let WithTreeHead { answer, tree_head } = common.client("operator")?.save(request).await?;
    common.print(&answer, |answer| {
        output::lines(&[
            ("journal", answer.origin.clone()),
            ("leaves", format!("{} ({} new)", answer.leaves, answer.new_leaves)),
            ("head", tree_head.signatures()),
            ("folder", answer.folder.clone()),
        ])
    })
}

/// Verifies a saved journal, and prints a summary.
///
/// If all leaves are valid, `extra_check` can still fail the command by returning a failure. `journal verify` uses this
/// to fail on a false measurement of a runner.
pub(crate) fn verify(
    folder: &Path,
    extra_check: fn(&VerifiedJournal) -> Option<Failure>,
    common: &CommonOptions,
) -> ExitResult {
    let WithTreeHead { answer, tree_head } = snapshot::verify(folder, &output::reporter())?;
    common.print_result(FailureWithAnswer::unless(extra_check(&answer), answer), |answer| {
        let mut lines = vec![
            ("journal", answer.origin.clone()),
            ("leaves", format!("{}, each follows from the leaves before it", answer.leaves)),
            ("head", tree_head.signatures()),
            ("digest", answer.digest.clone()),
        ];
        if answer.measurements.0 > 0 {
            let wrong = answer.false_measurements.len();
            lines.push(("measurements", format!("{} computed again, {wrong} false", answer.measurements)));
        }
        output::lines(&lines)
    })
}

fn list_text(answer: &ListedJournals) -> String {
    let or_empty = |it: &Option<String>| it.clone().unwrap_or_default();
    let row = |journal: &ListedJournal| {
        let [leaves, history] =
            [journal.leaves, journal.history].map(|number| number.as_ref().map(ToString::to_string));
        let [signed_at, problem] = [&journal.signed_at, &journal.problem].map(or_empty);
        vec![journal.name.clone(), or_empty(&leaves), or_empty(&history), signed_at, problem]
    };
    let rows: Vec<Vec<String>> = answer.journals.iter().map(row).collect();
    output::table(&["FOLDER", "LEAVES", "HISTORY", "SIGNED AT", "PROBLEM"], &rows)
}
