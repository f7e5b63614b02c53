//! `redlatch restore`: rebuilds the store of a node from a backup, in the new history that an act of the root begins.
//!
//! ```text
//!   one node host:            backup, signed act, node.toml ─▶ new store; the old one is moved aside
//!   a development organism:   backup ─▶ asks all parties ─▶ act, signed ─▶ new store of every node
//! ```
//!
//! Every node host does the same on its own, and all stores are equal. So two people compare one digest.

use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_client::Failure;
use redlatch_client::answer::RestoredStores;
use redlatch_client::snapshot::Meter;
use redlatch_client::snapshot::folder::{Lock, lock_saved, signed_head};
use redlatch_link::config::{self, Sources};
use redlatch_link::exit::ExitCode;
use redlatch_model::config::NodeConfig;
use redlatch_node::restore::{Restored, check_inputs, restore};
use redlatch_node::salvage::StoppedNode;
use redlatch_terminal::output::{self, note};
use redlatch_terminal::{Common, Done, RESERVED, screen};
use redlatch_tiles::TileFolder;
use redlatch_types::Signed;
use redlatch_types::records::RootActV1;

use crate::recover::development;
use crate::{dev, root};

/// Options of `redlatch restore`.
#[derive(Args)]
pub struct Restore {
    /// Folder with the backup.
    backup: PathBuf,
    /// The signed act of the root that begins the new history. Pass the node's configuration with --config. A
    /// development organism (--dir) needs no act.
    act: Option<PathBuf>,
    /// Do not ask for confirmation.
    #[arg(long)]
    yes: bool,
}

/// Runs `redlatch restore`.
pub async fn run(arguments: &Restore, common: &Common) -> Done {
    match (&arguments.act, &common.dir) {
        (Some(act), _) => restore_node(arguments, act, common),
        (None, Some(folder)) => restore_organism(folder, arguments, common).await,
        (None, None) => {
            let text = "no act of the root: it says which leaves stay, and what was revoked";
            Err(Failure::new(ExitCode::Usage, text).hint(
                "make one: redlatch recover collect BACKUP, then redlatch recover draft and redlatch root sign",
            ))
        }
    }
}

/// Restores the node of this host.
fn restore_node(arguments: &Restore, act: &Path, common: &Common) -> Done {
    let _lock = lock_saved(&arguments.backup, Lock::Read, &output::reporter())?;
    let act = root::read_act(act)?;
    let Some(recovery) = &act.record().recovery_optional else {
        let text = "this act of the root begins no new history";
        return Err(Failure::new(ExitCode::Usage, text)
            .hint("submit it to the running nodes: redlatch root bring ACT"));
    };
    let sources = Sources::of_process(common.config.as_deref(), RESERVED)?;
    let node: NodeConfig = config::load(&sources)?;
    node.check()?;
    signed_head(&TileFolder::new(&arguments.backup))?;
    check_old_store(&node.data, recovery.kept.size)?;
    check_inputs(&node, &arguments.backup, &act)?;
    note(&format!(
        "act {} begins history {} after {} leaves. The journal in {} is moved aside. Every node host must do the same",
        act.record().number,
        recovery.history,
        recovery.kept.size,
        node.data.display()
    ));
    confirm(arguments)?;
    let restored = restore_store(&node, &arguments.backup, &act)?;
    let is_named = restored.is_named;
    print(&[restored], common)?;
    if is_named {
        note(
            "compare the digest on all hosts. When all are restored, start the nodes: systemctl start redlatch-node",
        );
    } else {
        note("the act does not name this node: start it, and then run redlatch node join");
    }
    Ok(0)
}

/// Refuses a node that runs. Warns if its store has more than the `kept` leaves of the act.
fn check_old_store(data: &Path, kept: u64) -> Result<(), Failure> {
    let old = match StoppedNode::open(data).map_err(Failure::from) {
        Ok(old) => old,
        Err(failure) if failure.code == ExitCode::Unavailable => return Err(failure),
        // The store is lost or damaged, so a restore is the way back.
        Err(_) => return Ok(()),
    };
    // A restored store has no log yet, and its last leaves come from an act.
    if let (Ok(true), Ok(size)) = (old.has_log(), old.size())
        && size > kept
    {
        note(&format!(
            "{data} has {} leaves more than the act keeps. If no node has begun the new history, you can keep them: \
             run redlatch recover collect BACKUP --store {data}, and draft another act",
            size - kept,
            data = data.display()
        ));
    }
    Ok(())
}

/// Restores every node of a development organism.
async fn restore_organism(folder: &Path, arguments: &Restore, common: &Common) -> Done {
    if !folder.join("DEVELOPMENT").is_file() {
        let text = format!("{} has no development organism", folder.display());
        return Err(Failure::new(ExitCode::Usage, text).hint(
            "restore a production host with redlatch restore BACKUP ACT --config NODE.toml",
        ));
    }
    let _lock = dev::lock(folder)?;
    let mut nodes: Vec<(String, NodeConfig)> = Vec::new();
    for (name, file) in dev::nodes(folder)? {
        nodes.push((name, config::load(&Sources::none().file(&file))?));
    }
    let confirm = || confirm(arguments);
    let act = development::sign_act(folder, &arguments.backup, &nodes, common, confirm).await?;
    let mut restored = Vec::new();
    for (name, node) in &nodes {
        let mut seats = act.record().roster.nodes.iter();
        if !seats.any(|it| it.name.as_str() == name) {
            note(&format!(
                "{name} is not in the roster of the backup, and is not restored"
            ));
            continue;
        }
        restored.push(restore_store(node, &arguments.backup, &act)?);
    }
    print(&restored, common)?;
    note(&format!(
        "next: redlatch dev {} --ready-within 600. Meanwhile end the stop: redlatch propose reset --cause TEXT",
        folder.display()
    ));
    Ok(0)
}

/// Restores one store, and shows the progress.
fn restore_store(
    node: &NodeConfig,
    backup: &Path,
    act: &Signed<RootActV1>,
) -> Result<Restored, Failure> {
    let recovery = act.record().recovery_optional.as_ref();
    let size = recovery.map_or(0, |it| it.kept.size);
    let mut progress = Meter::new("restored", 0, size, &output::reporter());
    let restored = restore(node, backup, act, &mut |leaves| progress.show(leaves));
    Ok(restored?)
}

fn confirm(arguments: &Restore) -> Result<(), Failure> {
    if arguments.yes {
        return Ok(());
    }
    screen::check_terminal()?;
    match screen::is_confirmed("type `restore` to begin a new history", "restore")? {
        true => Ok(()),
        false => Err(Failure::new(
            ExitCode::Refused,
            "not confirmed: nothing was changed",
        )),
    }
}

/// Prints the result. All stores must be equal.
fn print(restored: &[Restored], common: &Common) -> Result<output::Reader, Failure> {
    let mut stores = restored.iter().map(|it| it.new_store);
    let Some(first) = stores.next() else {
        return Err(Failure::new(ExitCode::Error, "no node was restored"));
    };
    if stores.any(|it| it.digest != first.digest) {
        return Err(Failure::new(ExitCode::Error, "the restored stores differ")
            .hint("do not start the nodes, and report this as a bug of redlatch"));
    }
    let old = restored.iter().filter_map(|it| it.old_store.as_ref());
    let answer = RestoredStores {
        history: first.history.into(),
        leaves: first.leaves.into(),
        digest: first.digest.to_string(),
        old_stores: old.map(|it| it.display().to_string()).collect(),
    };
    output::print(common.output, &answer, |answer| {
        let old = match answer.old_stores.is_empty() {
            true => "none".to_owned(),
            false => format!("moved to {}", answer.old_stores.join(", ")),
        };
        output::lines(&[
            ("history", answer.history.to_string()),
            ("leaves", answer.leaves.to_string()),
            ("digest", answer.digest.clone()),
            ("old store", old),
        ])
    })
}
