//! Checks a saved journal from its files alone. This asks no node and needs no configuration.
//!
//! | check | finds |
//! |---|---|
//! | every leaf is replayed through the journal's rules | a changed, missing or invented leaf |
//! | nodes and witnesses have signed the tree head over these leaves | another journal, or a missing end |
//! | every tile of hashes belongs to the leaves | a changed tile, which would make proofs fail |
//! | every runner's count of cases is computed again | a runner that has reported other numbers |

use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_journal::State;
use redlatch_journal::evidence::Cases;
use redlatch_journal::replay::LeafFault;
use redlatch_journal::tiles::{self, Tile, TileContent, TileWriter};
use redlatch_tiles::TileFolder;
use redlatch_types::Digest;
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::merkle::leaf_hash;

use super::folder::{self, Lock, VerifiedTreeHead, WithTreeHead, damaged};
use crate::answer::{FalseMeasurement, ReplayedJournal, VerifiedJournal};
use crate::failure::Failure;
use crate::progress::Reporter;

/// Checks every leaf of a saved journal. The answer has the digest of its state.
///
/// # Errors
/// [`Failure`] that names the first bad leaf, or the part that is damaged.
pub fn verify(path: &Path, reporter: &Reporter) -> Result<WithTreeHead<VerifiedJournal>, Failure> {
    let _lock = folder::lock_saved(path, Lock::Read, reporter)?;
    let CheckedJournal { tree_head, state, cases } = check_all(&TileFolder::new(path), reporter)?;
    let reports = cases
        .false_reports
        .iter()
        .map(|(position, runner)| FalseMeasurement { position: (*position).into(), runner: runner.to_string() });
    let answer = VerifiedJournal {
        origin: tree_head.checkpoint.origin.to_string(),
        leaves: tree_head.checkpoint.size.into(),
        digest: state.digest().to_string(),
        signed_at: tree_head.signed_at(),
        signers: [&tree_head.nodes[..], &tree_head.witnesses].concat(),
        measurements: cases.recomputed.into(),
        false_measurements: reports.collect(),
    };
    Ok(WithTreeHead { answer, tree_head })
}

impl VerifiedJournal {
    /// The failure of an audit, if a runner's measurement differs from the numbers that the leaves give. Such a journal
    /// is still a good backup.
    pub fn audit_failure(&self) -> Option<Failure> {
        let FalseMeasurement { position, runner } = self.false_measurements.first()?;
        let text = format!("leaf {position}: the measurement of {runner} does not follow from the leaves before it");
        Some(
            Failure::new(ExitCode::Error, text)
                .hint("replace that runner, and compare the grants with redlatch autonomy"),
        )
    }
}

/// The digest of the state after the first `to` leaves, or after all.
pub fn replay(path: &Path, to: Option<u64>, reporter: &Reporter) -> Result<ReplayedJournal, Failure> {
    let _lock = folder::lock_saved(path, Lock::Read, reporter)?;
    let state = replay_to_state(&TileFolder::new(path), to, reporter)?;
    Ok(ReplayedJournal { leaves: state.log.frontier.size().into(), digest: state.digest().to_string() })
}

/// The tree head of a saved journal, and what its leaves lead to.
pub(super) struct CheckedJournal {
    pub(super) tree_head: VerifiedTreeHead,
    pub(super) state: State,
    cases: Cases,
}

/// Makes all checks of this module.
///
/// # Errors
/// [`Failure`] that names the first bad leaf, or the part that is damaged.
pub(super) fn check_all(folder: &TileFolder, reporter: &Reporter) -> Result<CheckedJournal, Failure> {
    let tree_head = folder::signed_tree_head(folder)?;
    folder.check_act()?;
    let missing = folder.first_missing(tree_head.checkpoint.size);
    if let Some(tile) = missing.filter(|tile| matches!(tile.content, TileContent::Hashes(_))) {
        // Reading the missing tile fails, which reports it before the long replay.
        folder.hashes(tile)?;
    }
    let mut cases = Cases::default();
    let state = check_leaves(folder, &tree_head, Some(&mut cases), reporter)?;
    check_hashes(folder, &tree_head.checkpoint)?;
    Ok(CheckedJournal { tree_head, state, cases })
}

/// Replays all leaves that a tree head covers. Returns the state that they lead to.
pub(super) fn check_leaves(
    folder: &TileFolder,
    tree_head: &VerifiedTreeHead,
    cases: Option<&mut Cases>,
    reporter: &Reporter,
) -> Result<State, Failure> {
    let state = folder::replay_counting(folder, tree_head, cases, reporter)?.finish();
    let state = state.map_err(|fault| cut_off(&fault))?;
    check_roster(tree_head, &state)?;
    Ok(state)
}

fn cut_off(fault: &LeafFault) -> Failure {
    damaged(format!("the journal is cut off: {fault}"))
}

fn replay_to_state(folder: &TileFolder, to: Option<u64>, reporter: &Reporter) -> Result<State, Failure> {
    let state = folder::replay(folder, to, reporter)?.finish();
    state.map_err(|fault| match to {
        // The size is the user's choice, so the folder can still be good.
        Some(to) => {
            let text = format!("the state after {to} leaves has no digest: {fault}");
            Failure::usage(text).hint("choose a larger size")
        }
        None => cut_off(&fault),
    })
}

/// Checks that the roster in force after all leaves has signed the tree head.
fn check_roster(tree_head: &VerifiedTreeHead, state: &State) -> Result<(), Failure> {
    let governance = state.authority.governance.as_ref();
    if governance.map(|it| &it.roster) == Some(&tree_head.roster) {
        return Ok(());
    }
    Err(damaged(format!("roster {} is not the last roster of the journal", tree_head.roster.roster_epoch)))
}

/// Checks that every tile of hashes belongs to the leaves, and that the leaves lead to the root of the tree head.
///
/// # Errors
/// [`Failure`] that names the first file that differs.
pub(super) fn check_hashes(folder: &TileFolder, tree_head: &Checkpoint) -> Result<(), Failure> {
    let check = |tile: Tile, hashes: &[Digest]| -> Result<(), Failure> {
        if folder.hashes(tile)? == hashes {
            return Ok(());
        }
        Err(damaged(format!("{tile} has hashes of other leaves")))
    };
    let mut writer = TileWriter::default();
    for bundle in tiles::bundles(0, tree_head.size) {
        for leaf in folder.leaves(bundle)? {
            for (tile, hashes) in writer.append(leaf_hash(&leaf)) {
                check(tile, &hashes)?;
            }
        }
    }
    writer.partial().try_for_each(|(tile, hashes)| check(tile, hashes))?;
    if writer.frontier().root() == tree_head.root {
        Ok(())
    } else {
        Err(damaged("the signed head covers other leaves"))
    }
}
