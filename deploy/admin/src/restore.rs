//! `redlatch restore`: rebuilds the store of a node from a backup, in the new history that an act of the root begins.
//!
//! ```text
//!   one node host:            backup, signed act, node.toml ─▶ new store; the old one is moved aside
//!   a development organism:   backup ─▶ asks all parties ─▶ act, signed ─▶ new store of every node
//! ```
//!
//! Each node's host runs the restore by itself, and all hosts must get equal stores. The command prints the store's
//! digest, so that people can compare it between the hosts.

use std::path::Path;

use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_client::answer::RestoredStores;
use redlatch_client::snapshot::LeafProgress;
use redlatch_client::snapshot::folder::{Lock, lock_saved, signed_tree_head};
use redlatch_client::{Failure, Reporter};
use redlatch_model::config::NodeConfig;
use redlatch_node::restore::{RestoreOutcome, check_inputs, restore};
use redlatch_node::salvage::StoppedNode;
use redlatch_tiles::TileFolder;
use redlatch_types::Signed;
use redlatch_types::records::RootAct;

use crate::advised::{Advised, check_confirmed};
use crate::recover::development;
use crate::{dev, root};

/// Restores one node from a backup and the signed act in the file `act`, if `confirm` agrees.
///
/// # Errors
/// [`Failure`] if the node runs, or if the act does not belong to the backup.
pub fn node(
    node: &NodeConfig,
    backup: &Path,
    act: &Path,
    reporter: &Reporter,
    confirm: impl FnOnce() -> Result<bool, Failure>,
) -> Result<Advised<RestoredStores>, Failure> {
    let _lock = lock_saved(backup, Lock::Read, reporter)?;
    let act = root::read_act(act)?;
    let Some(recovery) = &act.record().recovery else {
        let text = "this act of the root begins no new history";
        return Err(Failure::new(ExitCode::Usage, text).hint("submit it to the running nodes: redlatch root bring ACT"));
    };
    node.check()?;
    // Refuse a folder that is not a backup.
    signed_tree_head(&TileFolder::new(backup))?;
    check_old_store(&node.data, recovery.kept.size, reporter)?;
    check_inputs(node, backup, &act)?;
    reporter.notice(format!(
        "act {} begins history {} after {} leaves. The journal in {} is moved aside. \
         Restore every node that lacks this history, and no other",
        act.record().number,
        recovery.history,
        recovery.kept.size,
        node.data.display()
    ));
    check_confirmed(confirm()?, "changed")?;
    let restored = restore_store(node, backup, &act, reporter)?;
    let next = if restored.is_named {
        "compare the digest on all hosts. When all are restored, start the nodes: systemctl start redlatch-node"
    } else {
        "the act does not name this node: start it; unless a later act or an admission names it, run redlatch node join"
    };
    Ok(Advised::new(answer(&[restored])?).and(next))
}

/// Refuses a node that is running. Warns if its store has more leaves than `kept`, the number that the act keeps.
fn check_old_store(data: &Path, kept: u64, reporter: &Reporter) -> Result<(), Failure> {
    let old = match StoppedNode::open(data).map_err(Failure::from) {
        Ok(old) => old,
        Err(failure) if failure.code == ExitCode::Unavailable => return Err(failure),
        // The store is lost or damaged. That is no obstacle, because the restore replaces the store.
        Err(_) => return Ok(()),
    };
    // A store without a log gets no warning. It was restored and has never run, so its last leaves come only from an
    // act.
    if let (Ok(true), Ok(size)) = (old.has_log(), old.size())
        && size > kept
    {
        reporter.notice(format!(
            "{data} has {} leaves more than the act keeps. If no node has begun the new history, you can keep them: \
             run redlatch recover collect BACKUP --store {data}, and draft another act",
            size - kept,
            data = data.display()
        ));
    }
    Ok(())
}

/// Restores every node of the development organism in `folder`, if `confirm` agrees.
///
/// # Errors
/// [`Failure`] if the organism runs, or if the backup is not of this organism.
pub async fn development_organism(
    folder: &Path,
    backup: &Path,
    reporter: &Reporter,
    confirm: impl FnOnce() -> Result<bool, Failure>,
) -> Result<Advised<RestoredStores>, Failure> {
    if !folder.join("DEVELOPMENT").is_file() {
        let text = format!("{} has no development organism", folder.display());
        return Err(Failure::new(ExitCode::Usage, text)
            .hint("restore a production host with redlatch restore BACKUP ACT --config NODE.toml"));
    }
    let _lock = dev::lock(folder)?;
    let mut nodes: Vec<(String, NodeConfig)> = Vec::new();
    for (name, file) in dev::nodes(folder)? {
        nodes.push((name, config::load(&Sources::none().file(&file))?));
    }
    let confirm = || check_confirmed(confirm()?, "changed");
    let act = development::sign_act(folder, backup, &nodes, reporter, confirm).await?;
    let mut restored = Vec::new();
    for (name, node) in &nodes {
        let mut seats = act.record().roster.nodes.iter();
        if !seats.any(|it| it.name.as_str() == name) {
            reporter.notice(format!("{name} is not in the roster of the backup, and is not restored"));
            continue;
        }
        restored.push(restore_store(node, backup, &act, reporter)?);
    }
    Ok(Advised::new(answer(&restored)?).and(format!(
        "next: redlatch dev {} --ready-within 600. Meanwhile end the stop: redlatch propose reset --cause TEXT",
        folder.display()
    )))
}

/// Restores one store, and shows the progress.
fn restore_store(
    node: &NodeConfig,
    backup: &Path,
    act: &Signed<RootAct>,
    reporter: &Reporter,
) -> Result<RestoreOutcome, Failure> {
    let recovery = act.record().recovery.as_ref();
    let size = recovery.map_or(0, |it| it.kept.size);
    let mut progress = LeafProgress::new("restored", 0, size, reporter);
    let restored = restore(node, backup, act, &mut |leaves| progress.show(leaves));
    Ok(restored?)
}

/// Builds the command's answer. Fails if no store was restored, or if the restored stores differ.
fn answer(restored: &[RestoreOutcome]) -> Result<RestoredStores, Failure> {
    let mut stores = restored.iter().map(|it| it.new_store);
    let Some(first) = stores.next() else {
        return Err(Failure::new(ExitCode::Error, "no node was restored"));
    };
    if stores.any(|it| it.digest != first.digest) {
        return Err(Failure::new(ExitCode::Error, "the restored stores differ")
            .hint("do not start the nodes, and report this as a bug of redlatch"));
    }
    let old = restored.iter().filter_map(|it| it.old_store.as_ref());
    Ok(RestoredStores {
        history: first.history.into(),
        leaves: first.leaves.into(),
        digest: first.digest.to_string(),
        old_stores: old.map(|it| it.display().to_string()).collect(),
    })
}
