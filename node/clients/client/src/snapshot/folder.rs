//! Reads the folder of a saved journal: checks its signed tree head, and replays its leaves.
//!
//! Each file of leaves is a bundle. All processors check signatures, and one thread replays in order.
//!
//! ```text
//!   bundle 0 ─▶ thread 0 ─┐
//!   bundle 1 ─▶ thread 1 ─┼─▶ in order: replay ─▶ state
//!   bundle 2 ─▶ thread 0 ─┘
//!     read, check signatures
//! ```
//!
//! However long the journal is, only one state and a few bundles are in memory. If the caller also counts cases, one
//! record for each action is added.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::sync::mpsc::sync_channel;
use std::thread;

use redlatch_base::exit::ExitCode;
use redlatch_base::file::FileError;
use redlatch_journal::State;
use redlatch_journal::evidence::Cases;
use redlatch_journal::replay::{CheckedLeaf, LeafFault, Replay};
use redlatch_journal::tiles::{self, Tile, TileContent, TileWriter};
use redlatch_tiles::{CHANGED_HINT, TileFolder};
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::event::Event;
use redlatch_types::merkle::leaf_hash;
use redlatch_types::note::Note;
use redlatch_types::policy::{CosignerGroup, Policy, RequiredSigners};
use redlatch_types::records::{Genesis, Roster};
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::time::rfc3339;
use redlatch_types::{Canonical, Digest};

use super::locate::no_journal;
use super::meter::LeafProgress;
use crate::environment::blocking;
use crate::failure::Failure;
use crate::progress::{Progress, Reporter};

/// How many bundles each thread checks ahead.
const BUNDLES_AHEAD: usize = 2;

/// The hint for a replay that fails although the files match the signed tree head.
const UNREPLAYABLE_HINT: &str = "the files are what the nodes have signed, and this redlatch cannot decide them again: use the newest version. If it fails too, report it, and keep the earlier backups";

/// A tree head that nodes and witnesses have signed.
#[derive(Clone, Debug)]
pub struct VerifiedTreeHead {
    /// Journal, size and root.
    pub checkpoint: Checkpoint,
    /// The roster whose parties have signed it.
    pub roster: Roster,
    /// When the nodes signed it, in milliseconds since 1970.
    pub signed_at_ms: u64,
    /// The nodes that have signed it.
    pub nodes: Vec<String>,
    /// The witnesses that have signed it.
    pub witnesses: Vec<String>,
}

impl VerifiedTreeHead {
    /// Checks the signatures of a tree head under the last roster of the chain.
    ///
    /// # Errors
    /// [`Failure`] if too few nodes or witnesses have signed it.
    pub fn of(tree_head: &Note, rosters: &RosterChain) -> Result<VerifiedTreeHead, Failure> {
        let unsigned = |why: &dyn std::fmt::Display| {
            let text = format!("the head of the journal is not signed as roster {} demands: {why}", rosters.epoch());
            Failure::new(ExitCode::Error, text)
        };
        let policy = Policy::of(rosters.origin(), rosters.roster());
        let policy = policy.map_err(|error| unsigned(&error))?;
        let accepted = policy.accept(tree_head, RequiredSigners::Quorum);
        let accepted = accepted.map_err(|error| unsigned(&error))?;
        Ok(VerifiedTreeHead {
            checkpoint: accepted.checkpoint,
            roster: rosters.roster().clone(),
            signed_at_ms: accepted.time_s.saturating_mul(1_000),
            nodes: signers(tree_head, Some(policy.nodes())),
            witnesses: signers(tree_head, policy.witnesses()),
        })
    }

    /// Checks that the tree head covers exactly the leaves that led to this state.
    ///
    /// # Errors
    /// [`Failure`] if it covers other leaves, or belongs to another journal or history.
    pub fn check(&self, state: &State) -> Result<(), Failure> {
        let tree_head = &self.checkpoint;
        let kept = state.size_and_root();
        if (kept.size, kept.root) != (tree_head.size, tree_head.root) {
            return Err(damaged("the signed head covers other leaves"));
        }
        let governance = state.authority.governance.as_ref();
        let journal = governance.map(|governance| (governance.organism_id, governance.history));
        if journal != Some((tree_head.origin.organism, tree_head.origin.history)) {
            return Err(damaged("the signed head belongs to another journal"));
        }
        Ok(())
    }

    /// When the nodes signed it, in RFC 3339.
    pub fn signed_at(&self) -> String {
        rfc3339(self.signed_at_ms)
    }

    /// Who has signed it, and when.
    pub fn signatures(&self) -> String {
        let nodes = self.nodes.len();
        let witnesses = self.witnesses.len();
        format!("signed by {nodes} nodes and {witnesses} witnesses, {}", self.signed_at())
    }
}

/// The members of a group that have signed a tree head.
fn signers(tree_head: &Note, group: Option<&CosignerGroup>) -> Vec<String> {
    let members = group.into_iter().flat_map(|it| &it.members);
    let signed = members.filter(|member| tree_head.signatures().iter().any(|line| member.key.is_named_by(line)));
    signed.map(|it| it.label.clone()).collect()
}

/// The answer about a saved journal, with the tree head at which that journal ends.
#[derive(Debug)]
pub struct WithTreeHead<T> {
    /// What the command prints.
    pub answer: T,
    /// The tree head, with its signers.
    pub tree_head: VerifiedTreeHead,
}

/// Who else may use a locked folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lock {
    /// Other readers.
    Read,
    /// No one.
    Write,
}

/// Locks the folder of a saved journal until the result is dropped. Waits for others that use it.
///
/// # Errors
/// [`Failure`] if the folder does not exist or cannot be locked.
pub(crate) fn lock(path: &Path, lock: Lock, reporter: &Reporter) -> Result<File, Failure> {
    let folder = File::open(path).map_err(FileError::io("read", path))?;
    // The first attempt only tells whether to report a wait.
    let tried = match lock {
        Lock::Read => folder.try_lock_shared(),
        Lock::Write => folder.try_lock(),
    };
    if matches!(tried, Err(TryLockError::WouldBlock)) {
        reporter.report(Progress::WaitingForFolder(path.to_owned()));
    }
    let locked = blocking(|| match lock {
        Lock::Read => folder.lock_shared(),
        Lock::Write => folder.lock(),
    });
    locked.map_err(FileError::io("lock", path))?;
    Ok(folder)
}

/// Locks a folder, and checks that it contains a saved journal.
///
/// # Errors
/// [`Failure`] if it contains no saved journal. The hint says which path is needed instead.
pub fn lock_saved(path: &Path, access: Lock, reporter: &Reporter) -> Result<File, Failure> {
    // Other errors, such as a missing permission, are reported by `lock`.
    if path.try_exists().is_ok() && !path.is_dir() {
        return Err(no_journal(path));
    }
    let locked = lock(path, access, reporter)?;
    stored_tree_head(&TileFolder::new(path))?;
    Ok(locked)
}

/// The signed tree head of a saved journal.
///
/// # Errors
/// [`Failure`] if the folder has no tree head, or if its signatures or the rosters are not valid.
pub fn signed_tree_head(folder: &TileFolder) -> Result<VerifiedTreeHead, Failure> {
    let tree_head = stored_tree_head(folder)?;
    let genesis = folder.genesis()?.open::<Genesis>();
    let genesis = genesis.map_err(|error| damaged(format!("the genesis is not signed: {error}")))?;
    let rosters = RosterChain::of_genesis(genesis.record());
    let mut rosters = rosters.map_err(|error| damaged(format!("the genesis has no valid roster: {error}")))?;
    // Use only the roster changes that the tree head covers. An interrupted save may have stored later ones.
    let size = checkpoint(&tree_head)?.size;
    let mut links = folder.rosters()?;
    links.retain(|it| it.proof.index < size);
    for link in &links {
        let added = rosters.add_link_among(link, &links);
        added.map_err(|error| damaged(error.to_string()))?;
    }
    VerifiedTreeHead::of(&tree_head, &rosters)
}

/// Replays the leaves of a saved journal, up to the size `to` or to the end. Checks their signatures on all
/// processors, and shows the progress. The caller compares the result with a signed tree head.
///
/// # Errors
/// [`Failure`] that names the first bad leaf, or the file that cannot be read.
pub fn replay(folder: &TileFolder, to: Option<u64>, reporter: &Reporter) -> Result<Replay, Failure> {
    let size = size(folder)?;
    let to = to.unwrap_or(size);
    if to > size {
        let text = format!("{} has only {size} leaves", folder.path().display());
        return Err(Failure::usage(text));
    }
    replay_first(folder, size, to, None, reporter)
}

/// Replays all leaves that a tree head covers, and compares the result with it. The tree head need not be stored in
/// the folder yet.
///
/// # Errors
/// As [`replay`], and if the tree head covers other leaves.
pub fn replay_under(folder: &TileFolder, tree_head: &VerifiedTreeHead, reporter: &Reporter) -> Result<Replay, Failure> {
    replay_counting(folder, tree_head, None, reporter)
}

/// Like [`replay_under`], and can also count the cases.
pub(super) fn replay_counting(
    folder: &TileFolder,
    tree_head: &VerifiedTreeHead,
    cases: Option<&mut Cases>,
    reporter: &Reporter,
) -> Result<Replay, Failure> {
    let Checkpoint { size, root, .. } = tree_head.checkpoint;
    let missing = folder.first_missing(size);
    if let Some(bundle) = missing.filter(|it| it.content == TileContent::Leaves) {
        // Reading the missing bundle fails, which reports it before the long replay.
        folder.leaves(bundle)?;
    }
    let replay = replay_first(folder, size, size, cases, reporter).map_err(|failure| {
        if root_after(folder, size, size) == Ok(root) { failure.hint(UNREPLAYABLE_HINT) } else { failure }
    })?;
    tree_head.check(replay.state())?;
    Ok(replay)
}

/// The root over the first `count` leaves of a saved journal of `size` leaves.
pub(super) fn root_after(folder: &TileFolder, size: u64, count: u64) -> Result<Digest, Failure> {
    let mut tree = TileWriter::default();
    for bundle in tiles::bundles(0, size).take_while(|it| it.first() < count) {
        for (_, leaf) in (bundle.first()..count).zip(folder.leaves(bundle)?) {
            tree.append(leaf_hash(&leaf));
        }
    }
    Ok(tree.frontier().root())
}

/// Replays the first `to` leaves of a saved journal of `size` leaves.
fn replay_first(
    folder: &TileFolder,
    size: u64,
    to: u64,
    mut cases: Option<&mut Cases>,
    reporter: &Reporter,
) -> Result<Replay, Failure> {
    let bundles = || tiles::bundles(0, size).take_while(move |bundle| bundle.first() < to);
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let mut progress = LeafProgress::new("checked", 0, to, reporter);
    thread::scope(|scope| {
        let mut receivers = Vec::new();
        for first in 0..threads {
            let (sender, receiver) = sync_channel(BUNDLES_AHEAD);
            let mut bundles = bundles().skip(first).step_by(threads);
            // If the replay fails, it drops the receiver. Sending then fails, which ends the thread.
            scope.spawn(move || bundles.all(|bundle| sender.send(check(folder, bundle)).is_ok()));
            receivers.push(receiver);
        }
        let mut replay = Replay::default();
        for (bundle, receiver) in bundles().zip(receivers.iter().cycle()) {
            let leaves = receiver.recv().expect("a thread sends each of its bundles")?;
            for (position, leaf) in (bundle.first()..to).zip(leaves) {
                let leaf = leaf?;
                let event = leaf.event().word();
                if let Some(cases) = &mut cases {
                    cases.follow(replay.state(), leaf.event());
                }
                let taken = replay.take(leaf);
                taken.map_err(|fault| bad_leaf(position, Some(event), &fault))?;
            }
            progress.show(to.min(bundle.first() + bundle.width));
        }
        progress.end(to);
        Ok(replay)
    })
}

/// Reads a bundle, and checks the signatures in its leaves.
fn check(folder: &TileFolder, bundle: Tile) -> Result<Vec<Result<CheckedLeaf, Failure>>, Failure> {
    let leaves = folder.leaves(bundle)?;
    let checked = |(position, leaf): (u64, &Vec<u8>)| {
        CheckedLeaf::of(leaf).map_err(|fault| {
            let event = Event::from_canonical(leaf).ok();
            bad_leaf(position, event.as_ref().map(Event::word), &fault)
        })
    };
    Ok((bundle.first()..).zip(&leaves).map(checked).collect())
}

fn bad_leaf(position: u64, event: Option<&str>, fault: &LeafFault) -> Failure {
    let event = event.map(|event| format!(" ({event})")).unwrap_or_default();
    damaged(format!("leaf {position}{event} is bad: {fault}"))
}

/// The failure for a saved journal that is not what was saved.
pub(crate) fn damaged(text: impl Into<String>) -> Failure {
    Failure::new(ExitCode::Error, text).hint(CHANGED_HINT)
}

/// The tree head of a saved journal, without a check of its signatures.
fn stored_tree_head(folder: &TileFolder) -> Result<Note, Failure> {
    let tree_head = folder.checkpoint()?;
    tree_head.ok_or_else(|| no_journal(folder.path()))
}

/// Number of leaves of a saved journal.
///
/// # Errors
/// [`Failure`] if the folder has no saved journal.
pub(crate) fn size(folder: &TileFolder) -> Result<u64, Failure> {
    Ok(checkpoint(&stored_tree_head(folder)?)?.size)
}

/// Parses the text of a tree head: the journal's name, length and root hash. Checks no signature.
///
/// # Errors
/// [`Failure`] if it is not the tree head of a journal.
pub(crate) fn checkpoint(tree_head: &Note) -> Result<Checkpoint, Failure> {
    let checkpoint = Checkpoint::parse(tree_head.text());
    checkpoint.map_err(|error| damaged(format!("the head of the journal is not valid: {error}")))
}
