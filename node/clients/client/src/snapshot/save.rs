//! Adds the new leaves of the journal to a folder, as a backup or as an export.
//!
//! ```text
//!   earlier files whole? ─▶ new leaves and hashes ─▶ do they lead to the signed root? ─▶ all leaves replayed
//!                        ─▶ rosters ─▶ checkpoint ─▶ old partial tiles are removed
//! ```
//!
//! The file `checkpoint` holds the signed tree head. It is replaced only after everything that the new tree head covers
//! was read back and checked. So a run that fails or is interrupted leaves the earlier backup complete. The next run
//! reuses the full bundles that the interrupted run has written.
//!
//! A backup replays every leaf. An export only checks the hashes, so that an auditor can also obtain
//! a journal with a bad leaf.

use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use redlatch_base::exit::ExitCode;
use redlatch_base::file;
use redlatch_base::world::{self, Monotonic};
use redlatch_link::nodes::{CallError, Nodes};
use redlatch_proto::v1::PartyReport;
use redlatch_proto::v1::leaf_at::At;
use redlatch_tiles::TileFolder;
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::note::Note;
use redlatch_types::receipt::Receipt;
use redlatch_types::records::Genesis;
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::{Canonical, OrganismId, RosterEpoch};

use super::folder::{self, Lock, VerifiedTreeHead, WithTreeHead};
use super::meter::LeafProgress;
use super::verify::{check_hashes, check_leaves};
use super::writer::LeafWriter;
use crate::answer::SavedJournal;
use crate::client::Client;
use crate::environment::blocking;
use crate::failure::{Failure, refused};
use crate::progress::Reporter;
use crate::tail::{Tail, TailPoll};

/// How long a node may take to report the length of its signed journal. The wait is short, because another node may
/// have the same tree head.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause before the nodes are asked again for the proof of a new roster.
const ROSTER_RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Printed after an interruption.
const REPEAT: &str = "run the same command again: it continues where this one stopped";
/// What to do with a folder that a save cannot continue.
const NEW_FOLDER: &str = "save to a new folder, and keep this one for an investigation";

/// Where the saved journal ends.
#[derive(Clone, Copy, Debug)]
pub enum SaveSource<'a> {
    /// At a new leaf, in which the journal records the digest of its state for this backup.
    Checkpoint,
    /// At the last tree head that nodes and witnesses have signed. This is an export: the leaves are not replayed.
    Export,
    /// At the last signed tree head that this node has. It needs no other node.
    Node(&'a str),
    /// As [`SaveSource::Export`], but a bad leaf fails the save. Every client that may read the journal can make such a
    /// backup.
    ReadOnlyBackup,
}

/// What to save, and where.
#[derive(Clone, Copy, Debug)]
pub struct Save<'a> {
    path: &'a Path,
    source: SaveSource<'a>,
}

impl<'a> Save<'a> {
    /// Saves to this folder. It is created if it does not exist.
    ///
    /// # Errors
    /// [`Failure`] if the folder is the archive of a node.
    pub fn new(path: &'a Path, source: SaveSource<'a>) -> Result<Save<'a>, Failure> {
        TileFolder::new(path).check_unclaimed()?;
        Ok(Save { path, source })
    }
}

impl Client {
    /// Adds the new leaves to a folder, and checks the whole folder.
    ///
    /// # Errors
    /// [`Failure`] if too few nodes answer, or if the folder has another journal. The earlier backup stays complete.
    pub async fn save(&self, request: Save<'_>) -> Result<WithTreeHead<SavedJournal>, Failure> {
        // Only the failure of the regular backup concerns the organism.
        let is_regular = self.backup() == Some(request.path);
        let saved = Box::pin(self.add_to_folder(request)).await;
        if let Some(failure) = saved.as_ref().err().filter(|_| is_regular) {
            self.report_failed_backup(failure).await;
        }
        saved
    }

    /// Makes `status` show this failure, until this subject reports a newer backup.
    pub async fn report_failed_backup(&self, failure: &Failure) {
        self.send_report(PartyReport { backup_error: failure.text.clone(), ..PartyReport::default() }).await;
    }

    async fn add_to_folder(&self, request: Save<'_>) -> Result<WithTreeHead<SavedJournal>, Failure> {
        let Save { path, source } = request;
        let folder = TileFolder::new(path);
        let reporter = self.reporter();
        let mut client = self.for_call().await?;
        let nodes = match source {
            SaveSource::Node(name) => client.node(name)?,
            SaveSource::Checkpoint | SaveSource::Export | SaveSource::ReadOnlyBackup => client.nodes.clone(),
        };
        file::create_private_folder(path)?;
        let _lock = folder::lock(path, Lock::Write, reporter)?;
        let saved = check_saved(&folder, client.genesis.organism_id())?;
        let tree_head = match source {
            SaveSource::Checkpoint => checkpoint(&client).await.map_err(without_majority)?,
            SaveSource::Export | SaveSource::ReadOnlyBackup | SaveSource::Node(_) => {
                last_tree_head(&client, &nodes).await?
            }
        };
        let saved_size = saved.map_or(0, |it| it.size);
        let new_checkpoint = folder::checkpoint(&tree_head)?;
        if is_covered(&folder, saved, &new_checkpoint)? {
            let tree_head = folder::signed_tree_head(&folder).map_err(unusable)?;
            check(&folder, &tree_head, source, reporter)?;
        } else {
            let writer = LeafWriter::open(&folder, saved_size)?;
            let writer = add_leaves(&client, &nodes, writer, &new_checkpoint).await?;
            let rosters = rosters(&mut client, &folder, new_checkpoint.size, writer.last_roster()).await?;
            finish(&folder, saved_size, &tree_head, &rosters, source, reporter)?;
        }
        let tree_head = folder::signed_tree_head(&folder).map_err(unusable)?;
        folder.check_act().map_err(unusable)?;
        if matches!(source, SaveSource::Checkpoint | SaveSource::ReadOnlyBackup) {
            client.send_report(PartyReport { backup_at_ms: tree_head.signed_at_ms, ..PartyReport::default() }).await;
        }
        let size = tree_head.checkpoint.size;
        let answer = SavedJournal {
            folder: path.display().to_string(),
            origin: tree_head.checkpoint.origin.to_string(),
            leaves: size.into(),
            new_leaves: size.saturating_sub(saved_size).into(),
            signed_at: tree_head.signed_at(),
            signers: [&tree_head.nodes[..], &tree_head.witnesses].concat(),
        };
        Ok(WithTreeHead { answer, tree_head })
    }
}

/// Saves a journal that the caller has in memory: all its leaves, and the signed tree head over them.
///
/// # Errors
/// [`Failure`] if the leaves do not lead to the tree head, or if the folder has another journal.
pub fn store(folder: &TileFolder, leaves: &[Vec<u8>], tree_head: &Note, rosters: &RosterChain) -> Result<(), Failure> {
    let saved = check_saved(folder, rosters.origin().organism)?;
    let saved_size = saved.map_or(0, |it| it.size);
    let mut writer = LeafWriter::open(folder, saved_size)?;
    for (_, leaf) in (0..).zip(leaves).filter(|(position, _)| *position >= saved_size) {
        writer.add(leaf.clone())?;
    }
    writer.finish()?;
    finish(folder, saved_size, tree_head, rosters, SaveSource::Checkpoint, &Reporter::default())
}

/// Reads all files of the earlier backup. Returns its tree head, or `None` if the folder has no backup yet.
pub(super) fn check_saved(folder: &TileFolder, organism: OrganismId) -> Result<Option<Checkpoint>, Failure> {
    let path = folder.path().display();
    // Identify the organism by the genesis, which is there even if the folder has lost its checkpoint.
    let genesis = folder.genesis().ok();
    let genesis = genesis.and_then(|it| it.open::<Genesis>().ok());
    let genesis = genesis.map(|it| it.record().organism_id());
    if genesis.is_some_and(|it| it != organism) {
        let text = format!("{path} has the journal of another organism");
        return Err(Failure::new(ExitCode::Error, text).hint("save to another folder"));
    }
    let Some(saved) = folder.checkpoint().map_err(unusable)? else {
        return Ok(None);
    };
    let saved = folder::checkpoint(&saved).map_err(unusable)?;
    if let Some(tile) = folder.first_missing(saved.size) {
        let missing = folder::damaged(format!("{tile} is missing in {path}"));
        return Err(unusable(missing));
    }
    if genesis.is_none() {
        let text = format!("the genesis in {path} is missing or damaged");
        return Err(unusable(folder::damaged(text)));
    }
    check_hashes(folder, &saved).map_err(unusable)?;
    Ok(Some(saved))
}

/// Whether the earlier backup already has all leaves of the new tree head. The backup can even be longer, because a
/// node that lags reports an earlier tree head. Fails if the two contradict each other.
pub(super) fn is_covered(folder: &TileFolder, saved: Option<Checkpoint>, new: &Checkpoint) -> Result<bool, Failure> {
    let Some(saved) = saved else {
        return Ok(false);
    };
    if saved.origin.organism != new.origin.organism || saved.origin.history > new.origin.history {
        return Err(other_journal(folder, new));
    }
    if saved.size < new.size {
        return Ok(false);
    }
    let root = folder::root_after(folder, saved.size, new.size)?;
    if saved.origin == new.origin && root == new.root { Ok(true) } else { Err(other_journal(folder, new)) }
}

/// Checks the leaves that the new tree head covers, and only then stores it. `saved_size` is the number of leaves in
/// the earlier backup, whose partial tiles are then removed.
pub(super) fn finish(
    folder: &TileFolder,
    saved_size: u64,
    tree_head: &Note,
    rosters: &RosterChain,
    source: SaveSource<'_>,
    reporter: &Reporter,
) -> Result<(), Failure> {
    let signed = VerifiedTreeHead::of(tree_head, rosters)?;
    check_hashes(folder, &signed.checkpoint).map_err(unusable)?;
    check(folder, &signed, source, reporter)?;
    folder.store_rosters(rosters.links())?;
    folder.store_checkpoint(tree_head)?;
    Ok(folder.remove_outdated(saved_size, signed.checkpoint.size)?)
}

/// Replays the leaves of a backup, as a restore will. Does nothing for an export.
fn check(
    folder: &TileFolder,
    tree_head: &VerifiedTreeHead,
    source: SaveSource<'_>,
    reporter: &Reporter,
) -> Result<(), Failure> {
    match source {
        SaveSource::Export => Ok(()),
        SaveSource::Checkpoint | SaveSource::ReadOnlyBackup | SaveSource::Node(_) => {
            blocking(|| check_leaves(folder, tree_head, None, reporter)).map(drop)
        }
    }
}

/// The failure for a folder whose files are not what was saved.
fn unusable(failure: impl Into<Failure>) -> Failure {
    failure.into().hint(NEW_FOLDER)
}

/// Adds the leaves up to a tree head, and checks that they lead to its root.
async fn add_leaves<'a>(
    client: &Client,
    nodes: &Nodes,
    begin: LeafWriter<'a>,
    tree_head: &Checkpoint,
) -> Result<LeafWriter<'a>, Failure> {
    let mut writer = begin.clone();
    let is_resumed = writer.resume(tree_head.size)?;
    fetch(client, nodes, &mut writer, tree_head.size).await?;
    if is_resumed && writer.root() != tree_head.root {
        // The interrupted run may have left damaged files, so fetch again without reusing them.
        writer = begin;
        fetch(client, nodes, &mut writer, tree_head.size).await?;
    }
    if writer.root() != tree_head.root {
        return Err(other_journal(writer.folder(), tree_head));
    }
    writer.finish()?;
    Ok(writer)
}

/// Fetches the leaves up to this size.
async fn fetch(client: &Client, nodes: &Nodes, writer: &mut LeafWriter<'_>, size: u64) -> Result<(), Failure> {
    let mut leaves = Tail::new(nodes, writer.size());
    let mut progress = LeafProgress::new("saved", writer.size(), size, client.reporter());
    while writer.size() < size {
        // Each leaf gets the full deadline, however many leaves there are.
        match leaves.poll(Monotonic::now().plus(client.deadline())).await? {
            TailPoll::Leaf(leaf) => writer.add(leaf.leaf)?,
            TailPoll::NoNewLeaf => {
                let text = format!("the nodes have sent only {} of {size} leaves", writer.size());
                return Err(Failure::new(ExitCode::Unavailable, text).hint(REPEAT));
            }
            TailPoll::Unreachable(error) => return Err(Failure::from(error).hint(REPEAT)),
        }
        progress.show(writer.size());
    }
    progress.end(size);
    Ok(())
}

/// The chain of the rosters in the first `size` leaves. Keeps asking the nodes until the chain reaches the roster
/// `last`, or until the deadline.
async fn rosters(
    client: &mut Client,
    folder: &TileFolder,
    size: u64,
    last: RosterEpoch,
) -> Result<RosterChain, Failure> {
    let invalid = |error: &dyn std::fmt::Display| Failure::new(ExitCode::Error, error.to_string());
    let saved = folder.rosters().map_err(unusable)?;
    let until = Monotonic::now().plus(client.deadline());
    loop {
        let mut rosters = RosterChain::of_genesis(&client.genesis).map_err(|error| invalid(&error))?;
        let links = saved.iter().chain(client.rosters().links());
        let links = Vec::from_iter(links.filter(|it| it.proof.index < size).cloned());
        for link in &links {
            rosters.add_link_among(link, &links).map_err(|error| invalid(&error))?;
        }
        if rosters.epoch() >= last {
            return Ok(rosters);
        }
        if until.since(Monotonic::now()).is_zero() {
            let text = format!("no node has the proof of roster {last} yet");
            return Err(Failure::new(ExitCode::Unavailable, text).hint(REPEAT));
        }
        world::sleep(ROSTER_RETRY_PAUSE).await;
        client.restart_deadline();
        client.update_rosters().await?;
    }
}

/// Adds a hint to a failure that means that too few nodes or witnesses answer. An unknown outcome is reported as
/// unavailable, because repeating a checkpoint does no harm.
fn without_majority(failure: Failure) -> Failure {
    match failure.code {
        ExitCode::Unavailable | ExitCode::Indeterminate => Failure { code: ExitCode::Unavailable, ..failure }
            .hint("check the nodes and verifiers: redlatch status. To save what one node has: --node NAME"),
        _ => failure,
    }
}

/// Lets the journal record the digest of its state. Returns a signed tree head that covers this record.
async fn checkpoint(client: &Client) -> Result<Note, Failure> {
    let submitted = client.submit(&RawCommand::Checkpoint).await?;
    let first = submitted.leaves.start;
    submitted.accepted().map_err(refused)?;
    // Search for the leaf with the record, because other commands in the same Raft entry can come first.
    let mut leaves = Tail::new(&client.nodes, first);
    let until = Monotonic::now().plus(client.deadline());
    while let Some(leaf) = leaves.next(until).await? {
        if let Ok(Event::StateRoot { .. }) = Event::from_canonical(&leaf.leaf) {
            return tree_head_over(client, &client.nodes, leaf.position).await;
        }
    }
    let text = "no node has shown the recorded state in time";
    Err(Failure::new(ExitCode::Unavailable, text))
}

/// The last tree head that nodes and witnesses have signed, as far as these nodes know.
async fn last_tree_head(client: &Client, nodes: &Nodes) -> Result<Note, Failure> {
    let answers = client.ask(async |left| {
        let timeout = left.min(NODE_TIMEOUT);
        join_all(nodes.members().map(|it| nodes.cluster(&it.name, timeout))).await
    });
    let mut size = 0;
    let mut failure = CallError::NotYet("no head of the journal has the signatures of the witnesses".to_owned());
    for answer in answers.await {
        match answer {
            Ok(answer) if answer.witnessed_size > size => {
                size = answer.witnessed_size;
                nodes.prefer_node(&answer.node);
            }
            Ok(_) => {}
            Err(error) => failure = error,
        }
    }
    if size == 0 {
        return Err(failure.into());
    }
    // Ask for the receipt of the first leaf, which comes with the highest tree head that the witnesses have signed.
    // The last leaf would not do: it may be a stop or a freeze, whose receipt needs no witnesses.
    tree_head_over(client, nodes, 0).await
}

/// A node's highest tree head that covers this leaf and has the signatures that the leaf needs.
async fn tree_head_over(client: &Client, nodes: &Nodes, position: u64) -> Result<Note, Failure> {
    let receipt = client.ask(async |left| nodes.receipt(At::Position(position), left).await);
    let receipt = Receipt::parse(receipt.await?.as_bytes()).map_err(|error| {
        let text = format!("invalid receipt from a node: {error}");
        Failure::new(ExitCode::Error, text)
    })?;
    Ok(receipt.proof.tree_head)
}

fn other_journal(folder: &TileFolder, tree_head: &Checkpoint) -> Failure {
    let path = folder.path().display();
    let origin = tree_head.origin;
    let text = format!("{path} has other leaves than the journal {origin} of the nodes");
    Failure::new(ExitCode::Error, text).hint(NEW_FOLDER)
}
