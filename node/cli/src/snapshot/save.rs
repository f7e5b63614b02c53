//! `redlatch snapshot save` and `redlatch journal export`: add the new leaves of the journal to a folder.
//!
//! ```text
//!   signed head ─▶ new leaves and hashes ─▶ do they lead to its root? ─▶ rosters ─▶ checkpoint ─▶ old partial tiles
//!                                                                                                     are removed
//! ```
//!
//! The checkpoint is replaced after everything that it covers. So an interrupted run leaves the earlier backup complete.
//! The next run uses the full bundles that the interrupted one has written.

use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use redlatch_link::exit::{ExitCode, Failure};
use redlatch_link::file;
use redlatch_link::nodes::{CallError, Nodes};
use redlatch_link::world::{self, Monotonic};
use redlatch_node::tile_folder::TileFolder;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Event;
use redlatch_types::note::Note;
use redlatch_types::receipt::Receipt;
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::{Canonical, RosterEpoch};

use super::folder::{self, Lock, SignedHead};
use super::progress::Progress;
use super::writer::LeafWriter;
use crate::answer::SavedJournal;
use crate::client::{Client, refused};
use crate::tail::{Next, Tail};
use crate::{Common, Done, output};

/// How long a node may take to say what it has. Another node may have as much.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause before the nodes are asked again for the proof of a new roster.
const ROSTER_RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Printed after an interruption.
const REPEAT: &str = "run the same command again: it continues where this one stopped";

/// Where the saved journal ends.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Source<'a> {
    /// At a new checkpoint, which the journal records.
    Checkpoint,
    /// At the last head that nodes and witnesses have signed.
    LastHead,
    /// At the last signed head that this node has. It needs no other node.
    Node(&'a str),
}

pub(crate) async fn run(path: &Path, source: Source<'_>, common: &Common) -> Done {
    let folder = TileFolder::new(path);
    folder.check_unclaimed()?;
    let mut client = Client::current(common, "operator").await?;
    let nodes = match source {
        Source::Node(name) => client.node(name)?,
        Source::Checkpoint | Source::LastHead => client.nodes.clone(),
    };
    file::create_private_folder(path)?;
    let _lock = folder::lock(path, Lock::Write)?;
    let head = match source {
        Source::Checkpoint => checkpoint(&client).await.map_err(without_majority)?,
        Source::LastHead | Source::Node(_) => last_head(&client, &nodes).await?,
    };
    let before = add(&mut client, &nodes, &folder, &head).await?;
    let head = folder::signed_head(&folder)?;
    let size = head.checkpoint.size;
    let answer = SavedJournal {
        folder: path.display().to_string(),
        origin: head.checkpoint.origin.to_string(),
        leaves: size.into(),
        new_leaves: size.saturating_sub(before).into(),
        signed_at: head.signed_at(),
        signers: [&head.nodes[..], &head.witnesses].concat(),
    };
    output::print(common.output, &answer, |answer| {
        output::lines(&[
            ("journal", answer.origin.clone()),
            (
                "leaves",
                format!("{} ({} new)", answer.leaves, answer.new_leaves),
            ),
            ("head", head.signatures()),
            ("folder", answer.folder.clone()),
        ])
    })?;
    Ok(0)
}

/// Adds everything that the head covers to the folder. Returns the number of leaves that it had before.
async fn add(
    client: &mut Client,
    nodes: &Nodes,
    folder: &TileFolder,
    head: &Note,
) -> Result<u64, Failure> {
    let new = folder::checkpoint(head)?;
    let saved = folder.checkpoint()?;
    let saved = saved.map(|it| folder::checkpoint(&it)).transpose()?;
    let before = saved.map_or(0, |it| it.size);
    if let Some(saved) = saved {
        let is_same = saved.origin.organism == new.origin.organism;
        if !is_same || saved.origin.history > new.origin.history {
            return Err(other_journal(folder, &new));
        }
        if let Some(tile) = folder.first_missing(before) {
            let path = folder.path().display();
            return Err(folder::damaged(format!("{tile} is missing in {path}")));
        }
        if saved.origin == new.origin && saved.size >= new.size {
            return Ok(before);
        }
    }
    let writer = add_leaves(client, nodes, LeafWriter::open(folder, before)?, &new).await?;
    let rosters = rosters(client, folder, new.size, writer.last_roster()).await?;
    SignedHead::of(head, &rosters)?;
    folder.store_rosters(rosters.links())?;
    folder.store_checkpoint(head)?;
    folder.remove_outdated(before, new.size)?;
    Ok(before)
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
async fn fetch(
    client: &Client,
    nodes: &Nodes,
    writer: &mut LeafWriter<'_>,
    size: u64,
) -> Result<(), Failure> {
    let mut leaves = Tail::new(nodes, writer.size());
    let mut progress = Progress::new("saved", writer.size(), size);
    while writer.size() < size {
        // Each leaf gets the full deadline, however many leaves there are.
        match leaves
            .poll(Monotonic::now().plus(client.deadline()))
            .await?
        {
            Next::Leaf(leaf) => writer.add(leaf.leaf)?,
            Next::Nothing => {
                let text = format!(
                    "the nodes have sent only {} of {size} leaves",
                    writer.size()
                );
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
    let saved = folder.rosters()?;
    let until = Monotonic::now().plus(client.deadline());
    loop {
        let mut rosters =
            RosterChain::of_genesis(&client.genesis).map_err(|error| invalid(&error))?;
        let links = saved.iter().chain(client.rosters().links());
        for link in links.filter(|it| it.proof.index < size) {
            rosters.add_link(link).map_err(|error| invalid(&error))?;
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
        ExitCode::Unavailable | ExitCode::Indeterminate => Failure {
            code: ExitCode::Unavailable,
            ..failure
        }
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
    let mut failure = CallError::NotYet("no head has the signatures of the witnesses".to_owned());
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
    let (path, origin) = (folder.path().display(), head.origin);
    let text = format!("{path} has other leaves than the journal {origin} of the nodes");
    Failure::new(ExitCode::Error, text)
        .hint("save to a new folder, and keep this one for an investigation")
}
