//! Adds the new leaves of the journal to a folder, as a backup or as an export.
//!
//! ```text
//!   earlier files whole? ─▶ new leaves and hashes ─▶ do they lead to the signed root? ─▶ all leaves decided again
//!                        ─▶ rosters ─▶ checkpoint ─▶ old partial tiles are removed
//! ```
//!
//! The checkpoint is replaced after everything that it covers was read back and checked. So a run that fails or is
//! interrupted leaves the earlier backup complete. The next run uses the full bundles that this one has written.
//!
//! An export checks the files and decides no leaf. So an auditor also gets a journal with a bad leaf.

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
use redlatch_types::records::GenesisV1;
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::{Canonical, OrganismId, RosterEpoch};

use super::folder::{self, Lock, SignedHead};
use super::meter::Meter;
use super::verify::{check_hashes, check_leaves};
use super::writer::LeafWriter;
use crate::answer::SavedJournal;
use crate::client::Client;
use crate::environment::blocking;
use crate::failure::{Failure, refused};
use crate::progress::Reporter;
use crate::tail::{Next, Tail};

/// How long a node may take to say what it has. Another node may have as much.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause before the nodes are asked again for the proof of a new roster.
const ROSTER_RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Printed after an interruption.
const REPEAT: &str = "run the same command again: it continues where this one stopped";
/// What to do with a folder that a save cannot continue.
const NEW_FOLDER: &str = "save to a new folder, and keep this one for an investigation";

/// Where the saved journal ends.
#[derive(Clone, Copy, Debug)]
pub enum Source<'a> {
    /// At a new checkpoint, which the journal records.
    Checkpoint,
    /// At the last head that nodes and witnesses have signed.
    LastHead,
    /// At the last signed head that this node has. It needs no other node.
    Node(&'a str),
    /// As [`Source::LastHead`], but a bad leaf fails the save. Every reader can make such a backup.
    CheckedHead,
}

/// What to save, and where.
#[derive(Clone, Copy, Debug)]
pub struct Save<'a> {
    path: &'a Path,
    source: Source<'a>,
}

impl<'a> Save<'a> {
    /// Saves to this folder. It is created if it does not exist.
    ///
    /// # Errors
    /// [`Failure`] if the folder is the archive of a node.
    pub fn new(path: &'a Path, source: Source<'a>) -> Result<Save<'a>, Failure> {
        TileFolder::new(path).check_unclaimed()?;
        Ok(Save { path, source })
    }
}

impl Client {
    /// Adds the new leaves to a folder, and checks the whole folder. Also returns its signed head.
    ///
    /// # Errors
    /// [`Failure`] if too few nodes answer, or if the folder has another journal. The earlier backup stays complete.
    pub async fn save(&self, request: Save<'_>) -> Result<(SavedJournal, SignedHead), Failure> {
        let Save { path, source } = request;
        let folder = TileFolder::new(path);
        let reporter = self.reporter();
        let mut client = self.for_call().await?;
        let nodes = match source {
            Source::Node(name) => client.node(name)?,
            Source::Checkpoint | Source::LastHead | Source::CheckedHead => client.nodes.clone(),
        };
        file::create_private_folder(path)?;
        let _lock = folder::lock(path, Lock::Write, reporter)?;
        let saved = check_saved(&folder, client.genesis.organism_id())?;
        let head = match source {
            Source::Checkpoint => checkpoint(&client).await.map_err(without_majority)?,
            Source::LastHead | Source::CheckedHead | Source::Node(_) => last_head(&client, &nodes).await?,
        };
        let before = saved.map_or(0, |it| it.size);
        let new = folder::checkpoint(&head)?;
        if is_covered(&folder, saved, &new)? {
            let head = folder::signed_head(&folder).map_err(unusable)?;
            check(&folder, &head, source, reporter)?;
        } else {
            let writer = LeafWriter::open(&folder, before)?;
            let writer = add_leaves(&client, &nodes, writer, &new).await?;
            let rosters = rosters(&mut client, &folder, new.size, writer.last_roster()).await?;
            finish(&folder, before, &head, &rosters, source, reporter)?;
        }
        let head = folder::signed_head(&folder).map_err(unusable)?;
        folder.check_act().map_err(unusable)?;
        if matches!(source, Source::Checkpoint | Source::CheckedHead) {
            client.send_report(PartyReport { backup_at_ms: head.signed_at_ms, ..PartyReport::default() }).await;
        }
        let size = head.checkpoint.size;
        let answer = SavedJournal {
            folder: path.display().to_string(),
            origin: head.checkpoint.origin.to_string(),
            leaves: size.into(),
            new_leaves: size.saturating_sub(before).into(),
            signed_at: head.signed_at(),
            signers: [&head.nodes[..], &head.witnesses].concat(),
        };
        Ok((answer, head))
    }
}

/// Saves a journal that the caller has in memory: all its leaves, and the signed head over them.
///
/// # Errors
/// [`Failure`] if the leaves do not lead to the head, or if the folder has another journal.
pub fn store(folder: &TileFolder, leaves: &[Vec<u8>], head: &Note, rosters: &RosterChain) -> Result<(), Failure> {
    let saved = check_saved(folder, rosters.origin().organism)?;
    let before = saved.map_or(0, |it| it.size);
    let mut writer = LeafWriter::open(folder, before)?;
    for (_, leaf) in (0..).zip(leaves).filter(|(position, _)| *position >= before) {
        writer.add(leaf.clone())?;
    }
    writer.finish()?;
    finish(folder, before, head, rosters, Source::Checkpoint, &Reporter::default())
}

/// Reads all files of the earlier backup. Returns its head, or `None` if the folder has no backup yet.
pub(super) fn check_saved(folder: &TileFolder, organism: OrganismId) -> Result<Option<Checkpoint>, Failure> {
    let path = folder.path().display();
    // A folder that has lost its checkpoint still has its genesis.
    let genesis = folder.genesis().ok();
    let genesis = genesis.and_then(|it| it.open::<GenesisV1>().ok());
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

/// Whether the earlier backup already has all leaves of the new head. A node that lags has an earlier head.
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

/// Checks the leaves under the new head. Only then replaces the head over the first `before` leaves.
pub(super) fn finish(
    folder: &TileFolder,
    before: u64,
    head: &Note,
    rosters: &RosterChain,
    source: Source<'_>,
    reporter: &Reporter,
) -> Result<(), Failure> {
    let signed = SignedHead::of(head, rosters)?;
    check_hashes(folder, &signed.checkpoint).map_err(unusable)?;
    check(folder, &signed, source, reporter)?;
    folder.store_rosters(rosters.links())?;
    folder.store_checkpoint(head)?;
    Ok(folder.remove_outdated(before, signed.checkpoint.size)?)
}

/// Decides the leaves of a backup again, as a restore will.
fn check(folder: &TileFolder, head: &SignedHead, source: Source<'_>, reporter: &Reporter) -> Result<(), Failure> {
    match source {
        Source::LastHead => Ok(()),
        Source::Checkpoint | Source::CheckedHead | Source::Node(_) => {
            blocking(|| check_leaves(folder, head, None, reporter)).map(drop)
        }
    }
}

/// The failure for a folder whose files are not what was saved.
fn unusable(failure: impl Into<Failure>) -> Failure {
    failure.into().hint(NEW_FOLDER)
}

/// Adds the leaves up to a head, and checks that they lead to its root.
async fn add_leaves<'a>(
    client: &Client,
    nodes: &Nodes,
    begin: LeafWriter<'a>,
    head: &Checkpoint,
) -> Result<LeafWriter<'a>, Failure> {
    let mut writer = begin.clone();
    let is_resumed = writer.resume(head.size)?;
    fetch(client, nodes, &mut writer, head.size).await?;
    if is_resumed && writer.root() != head.root {
        // The interrupted run may have left damaged files.
        writer = begin;
        fetch(client, nodes, &mut writer, head.size).await?;
    }
    if writer.root() != head.root {
        return Err(other_journal(writer.folder(), head));
    }
    writer.finish()?;
    Ok(writer)
}

/// Fetches the leaves up to this size.
async fn fetch(client: &Client, nodes: &Nodes, writer: &mut LeafWriter<'_>, size: u64) -> Result<(), Failure> {
    let mut leaves = Tail::new(nodes, writer.size());
    let mut progress = Meter::new("saved", writer.size(), size, client.reporter());
    while writer.size() < size {
        // Each leaf gets the full deadline, however many leaves there are.
        match leaves.poll(Monotonic::now().plus(client.deadline())).await? {
            Next::Leaf(leaf) => writer.add(leaf.leaf)?,
            Next::Nothing => {
                let text = format!("the nodes have sent only {} of {size} leaves", writer.size());
                return Err(Failure::new(ExitCode::Unavailable, text).hint(REPEAT));
            }
            Next::Silence(error) => return Err(Failure::from(error).hint(REPEAT)),
        }
        progress.show(writer.size());
    }
    progress.end(size);
    Ok(())
}

/// The rosters of the first `size` leaves. The last one must be `last` or later.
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
        client.follow().await?;
    }
}

/// Says what to do if too few nodes or witnesses answer. A checkpoint with an unknown outcome does no harm.
fn without_majority(failure: Failure) -> Failure {
    match failure.code {
        ExitCode::Unavailable | ExitCode::Indeterminate => Failure { code: ExitCode::Unavailable, ..failure }
            .hint("check the nodes and verifiers: redlatch status. To save what one node has: --node NAME"),
        _ => failure,
    }
}

/// Lets the journal record the digest of its state. Returns a signed head that covers this record.
async fn checkpoint(client: &Client) -> Result<Note, Failure> {
    let submitted = client.submit(&RawCommand::Checkpoint).await?;
    let first = submitted.leaves.start;
    submitted.accepted().map_err(refused)?;
    // Other commands of the same entry can come first.
    let mut leaves = Tail::new(&client.nodes, first);
    let until = Monotonic::now().plus(client.deadline());
    while let Some(leaf) = leaves.next(until).await? {
        if let Ok(Event::StateRoot(_)) = Event::from_canonical(&leaf.leaf) {
            return head_over(client, &client.nodes, leaf.position).await;
        }
    }
    let text = "no node has shown the recorded state in time";
    Err(Failure::new(ExitCode::Unavailable, text))
}

/// The last head that nodes and witnesses have signed, as far as these nodes know.
async fn last_head(client: &Client, nodes: &Nodes) -> Result<Note, Failure> {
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
    // The last leaf may be a stop or a freeze, whose receipt comes without witnesses.
    // So ask for the highest head over the first leaf.
    head_over(client, nodes, 0).await
}

/// A node's highest head that covers this leaf and has the signatures that the leaf needs.
async fn head_over(client: &Client, nodes: &Nodes, position: u64) -> Result<Note, Failure> {
    let receipt = client.ask(async |left| nodes.receipt(At::Position(position), left).await);
    let receipt = Receipt::parse(receipt.await?.as_bytes()).map_err(|error| {
        let text = format!("invalid receipt from a node: {error}");
        Failure::new(ExitCode::Error, text)
    })?;
    Ok(receipt.proof.head)
}

fn other_journal(folder: &TileFolder, head: &Checkpoint) -> Failure {
    let path = folder.path().display();
    let origin = head.origin;
    let text = format!("{path} has other leaves than the journal {origin} of the nodes");
    Failure::new(ExitCode::Error, text).hint(NEW_FOLDER)
}
