//! The recovery of a development organism, for `redlatch restore`. The organism's folder has all stores and all keys,
//! even the root's. So one call does the work of `recover collect`, `recover draft` and `root sign`.

use std::path::Path;
use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::keys;
use redlatch_client::{Failure, Reporter};
use redlatch_model::config::NodeConfig;
use redlatch_terminal::CommonOptions;
use redlatch_tiles::TileFolder;
use redlatch_types::records::RootAct;
use redlatch_types::{Envelope, Signed};

use super::collect::{LockedBackup, RecoveryBasis, VerifiedBackup, check_organism, lock_backup, open_store};
use super::draft::{check, draft};
use super::known::KnownFacts;
use super::survivors::SurvivorAnswers;
use crate::dev;
use crate::root::draft::ActChanges;

/// How long verifiers and sentinel may take to start.
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// Asks all parties of the organism in `folder`, and signs the act that begins a new history after a backup. `nodes`
/// has the name and configuration of each node. No process of the organism may run. Calls `confirm` after checking
/// the inputs, and before the slow replay of the backup.
///
/// # Errors
/// [`Failure`] if the backup cannot be used, or if the stores contradict each other.
pub(crate) async fn sign_act(
    folder: &Path,
    backup: &Path,
    nodes: &[(String, NodeConfig)],
    reporter: &Reporter,
    confirm: impl FnOnce() -> Result<(), Failure>,
) -> Result<Signed<RootAct>, Failure> {
    let LockedBackup { _lock, tree_head } = lock_backup(backup, reporter)?;
    let client = CommonOptions::of_folder(folder).client("operator")?;
    let client = client.with_reporter(reporter.clone());
    check_organism(backup, &tree_head, &client)?;
    let root = keys::load_key(&folder.join("authority").join("root.key"))?;
    confirm()?;
    let backup_folder = TileFolder::new(backup);
    let backup = VerifiedBackup::read(backup, reporter)?;
    let mut answers = SurvivorAnswers::default();
    for (name, node) in nodes {
        match open_store(&node.data, tree_head.checkpoint.origin.organism, reporter) {
            Ok(store) => answers.tails.push(backup.read_store(&store).await?),
            // The node has lost its disk.
            Err(failure) if failure.code == ExitCode::Usage => {
                reporter.notice(format!("{name}: {}", failure.text));
            }
            Err(failure) if failure.code == ExitCode::Error => {
                let data = node.data.display();
                let hint = format!("to restore without this disk, move {data} aside and repeat");
                return Err(failure.hint(hint));
            }
            Err(failure) => return Err(failure),
        }
    }
    // Start the verifiers and the sentinel briefly, because they remember some facts from the lost leaves.
    let mut parties = dev::start_without_nodes(folder)?;
    answers.ask_parties(&client, START_TIMEOUT).await;
    dev::stop(&mut parties).await;
    let rosters = [client.rosters().roster().clone()];
    let collected = backup.collect(answers, &rosters, &KnownFacts::default())?;
    if collected.lost.0 > 0 {
        reporter.notice(format!("{} leaves are lost", collected.lost));
        reporter.notice(super::collect::REFUSALS_MAY_BE_LOST);
    }
    let RecoveryBasis { state, mut findings } = backup.into_basis()?;
    let changes = ActChanges::with_reason("restored from a backup");
    // The act replaces no node, and its history gets the next number.
    let draft = draft(&state, &findings, &changes, &[], None)?;
    check(state, &draft)?;
    let act = Envelope::sign(draft.scope, &root, &draft.act);
    // Store the act with the findings. If all nodes are lost again before the next backup, that is its only copy.
    findings.add_act(act.clone());
    findings.store(&backup_folder)?;
    act.open().map_err(|why| Failure::new(ExitCode::Error, why.to_string()))
}
