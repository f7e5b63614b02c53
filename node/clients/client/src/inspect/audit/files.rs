//! Reads, verifies and writes the files in `refs/redlatch/receipts`, for the auditor and for the publishing git gate.
//!
//! Each file is an ordinary receipt of one leaf, and its path gives the leaf's position. A receipt proves that its leaf
//! is included in a signed tree head. Agents may be able to write to the ref, so no file is trusted.

use std::collections::HashMap;
use std::time::Duration;

use redlatch_types::event::Event;
use redlatch_types::note::Note;
use redlatch_types::policy::{Policy, RequiredSigners};
use redlatch_types::receipt::{
    RECEIPT_BYTES_MAX, RECEIPT_FILE_EXTENSION, Receipt, ReceiptError, VerifiedReceipt, verify_for,
};
use redlatch_types::{Canonical, merkle, proven};

use crate::git::{Git, GitError};
use crate::receipt::Rejection;

/// The limit for git's listing of the files, enough for ten million receipts. A limit is needed, because a small
/// crafted tree can expand to a practically endless listing.
const LIST_BYTES_MAX: u64 = 1 << 30;
const LIST_TIMEOUT: Duration = Duration::from_secs(600);
/// How many files one call of git reads.
const BATCH_LENGTH: usize = 128;

/// An entry of the ref's tree.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReceiptFile {
    pub(super) path: String,
    pub(super) blob: String,
    /// The size in bytes. `None` if the entry is not a regular file, or is too large to be a receipt.
    size: Option<usize>,
}

/// A leaf that a file proves.
pub(super) struct ReceiptLeaf {
    pub(super) position: u64,
    /// The time of the signed tree head that includes the leaf, in seconds.
    pub(super) time_s: u64,
    pub(super) event: Event,
}

/// The path of the receipt for the leaf at `position`. Two levels of folders keep each git tree small.
pub(super) fn path_of(position: u64) -> String {
    format!("{}/{:03}/{position}.{RECEIPT_FILE_EXTENSION}", position / 1_000_000, position / 1_000 % 1_000)
}

/// The position of the leaf whose receipt belongs at this path.
pub(super) fn position_of(path: &str) -> Option<u64> {
    let position = path.rsplit('/').next()?.split('.').next()?.parse().ok()?;
    (path_of(position) == path).then_some(position)
}

/// Runs a command of git that lists files. `None` if the listing is over its limit.
async fn listing(git: &Git, arguments: &[&str]) -> Result<Option<String>, GitError> {
    let (listed, is_cut) = git.run_limited(arguments, LIST_BYTES_MAX, LIST_TIMEOUT).await?;
    Ok((!is_cut).then(|| String::from_utf8_lossy(&listed).into_owned()))
}

/// Lists the files of `commit` in these folders, or all files. Fails if the listing is over its limit, or has a line
/// that cannot be parsed.
pub(super) async fn list(git: &Git, commit: &str, folders: &[&str]) -> Result<Vec<ReceiptFile>, GitError> {
    let listed = listing(git, &[&["ls-tree", "-r", "-l", "-z", "--full-tree", commit], folders].concat()).await?;
    let file = |line: &str| {
        let (fields, path) = line.split_once('\t')?;
        let [mode, _, blob, size] = Vec::from_iter(fields.split_whitespace())[..] else {
            return None;
        };
        let size = if mode == "100644" { Some(size.parse().ok()?) } else { None };
        Some(ReceiptFile {
            path: path.to_owned(),
            blob: blob.to_owned(),
            size: size.filter(|it| *it <= RECEIPT_BYTES_MAX),
        })
    };
    listed.and_then(|text| text.split_terminator('\0').map(file).collect()).ok_or(GitError::Unreadable("ls-tree"))
}

/// The numbered folders in `parent`, the highest first. `parent` is empty, or ends with a slash.
async fn folders(git: &Git, commit: &str, parent: &str) -> Result<Vec<String>, GitError> {
    let tree = format!("{commit}:{parent}");
    let listed = listing(git, &["ls-tree", "-d", "-z", "--name-only", "--full-tree", &tree]).await?.unwrap_or_default();
    let mut numbered =
        Vec::from_iter(listed.split_terminator('\0').filter_map(|name| Some((name.parse::<u64>().ok()?, name))));
    numbered.sort_unstable();
    Ok(numbered.iter().rev().map(|(_, it)| format!("{parent}{it}/")).collect())
}

/// Lists the `count` receipts of the latest leaves, the oldest first. Returns `None` if there are no more than those.
pub(super) async fn newest(git: &Git, commit: &str, count: usize) -> Result<Option<Vec<ReceiptFile>>, GitError> {
    let mut files = Vec::new();
    for million in folders(git, commit, "").await? {
        for thousand in folders(git, commit, &million).await? {
            files.extend(list(git, commit, &[&thousand]).await?);
            if files.len() > count {
                files.sort_by_cached_key(|it| position_of(&it.path));
                return Ok(Some(files.split_off(files.len() - count)));
            }
        }
    }
    Ok(None)
}

/// A path at which two commits differ.
pub(super) struct ReceiptChange {
    pub(super) path: String,
    pub(super) is_in_old_commit: bool,
    /// The file of the new commit, if any.
    pub(super) file: Option<ReceiptFile>,
}

/// Compares two commits or trees. Git reads only the folders that differ. `None` if the listing is over its limit.
pub(super) async fn changes(git: &Git, old: &str, new: &str) -> Result<Option<Vec<ReceiptChange>>, GitError> {
    let arguments = ["diff-tree", "-r", "-z", "--raw", "--no-renames", "--ignore-submodules=none", old, new];
    let Some(listed) = listing(git, &arguments).await? else {
        return Ok(None);
    };
    // Each change has two fields: `:OLD_MODE NEW_MODE OLD_ID NEW_ID STATUS`, and the path.
    let fields = Vec::from_iter(listed.split_terminator('\0'));
    let mut changes = Vec::new();
    for pair in fields.as_chunks::<2>().0 {
        let [_, mode, _, blob, status] = Vec::from_iter(pair[0].split(' '))[..] else {
            return Err(GitError::Unreadable("diff-tree"));
        };
        let file =
            (mode == "100644").then(|| ReceiptFile { path: pair[1].to_owned(), blob: blob.to_owned(), size: None });
        changes.push(ReceiptChange { path: pair[1].to_owned(), is_in_old_commit: status != "A", file });
    }
    let files = Vec::from_iter(changes.iter_mut().filter_map(|it| it.file.as_mut()));
    if !files.is_empty() {
        let blobs = String::from_iter(files.iter().map(|it| it.blob.clone() + "\n"));
        let sizes = git.run_with_input(&["cat-file", "--batch-check=%(objectsize)"], blobs.as_bytes())?;
        for (file, size) in files.into_iter().zip(String::from_utf8_lossy(&sizes).lines()) {
            file.size = size.parse().ok().filter(|it| *it <= RECEIPT_BYTES_MAX);
        }
    }
    Ok(Some(changes))
}

/// Verifies the files. Calls `each` once for each file, with the leaf that the file proves or the reason for rejecting
/// it.
pub(super) fn verify(
    git: &Git,
    files: &[ReceiptFile],
    policy: &Policy,
    mut each: impl FnMut(&ReceiptFile, Result<ReceiptLeaf, Rejection>),
) -> Result<(), GitError> {
    for batch in files.chunks(BATCH_LENGTH) {
        let blobs: String = batch.iter().filter(|it| it.size.is_some()).map(|it| it.blob.clone() + "\n").collect();
        let read = git.run_with_input(&["cat-file", "--batch="], blobs.as_bytes())?;
        let mut rest = &read[..];
        let mut checker = ReceiptChecker::new(policy);
        for file in batch {
            // A file without a size was not read. Its content stays empty, so the checker rejects it.
            let mut content: &[u8] = &[];
            if let Some(size) = file.size {
                // Git prints a newline before and after each content.
                let (framed, after) = rest.split_at_checked(size + 2).ok_or(GitError::Unreadable("cat-file"))?;
                content = &framed[1..=size];
                rest = after;
            }
            each(file, checker.check(&file.path, content));
        }
    }
    Ok(())
}

/// Verifies receipts, and remembers the verified tree heads. The receipts of one move mostly share a tree head, so its
/// signatures are verified only once.
pub(super) struct ReceiptChecker<'a> {
    policy: &'a Policy,
    tree_heads: HashMap<(Note, RequiredSigners), VerifiedReceipt>,
}

impl ReceiptChecker<'_> {
    pub(super) fn new(policy: &Policy) -> ReceiptChecker<'_> {
        ReceiptChecker { policy, tree_heads: HashMap::new() }
    }

    /// Returns the leaf that `content` proves, if it is a valid receipt and `path` is the right path for that leaf.
    pub(super) fn check(&mut self, path: &str, content: &[u8]) -> Result<ReceiptLeaf, Rejection> {
        let receipt = Receipt::parse(content).map_err(ReceiptError::from)?;
        let proof = &receipt.proof;
        let event = Event::from_canonical(&receipt.leaf).ok();
        let signers = proven::required_signers(event.as_ref());
        let hash = merkle::leaf_hash(&receipt.leaf);
        let tree_head = (proof.tree_head.clone(), signers);
        let has_leaf = |verified: &&VerifiedReceipt| {
            merkle::verify_inclusion(proof.index, verified.size, &hash, &proof.hashes, &verified.root).is_ok()
        };
        // If the tree head is verified already, check only the leaf's inclusion. Otherwise verify the whole receipt.
        let time_s = match self.tree_heads.get(&tree_head).filter(has_leaf) {
            Some(verified) => verified.time_s,
            None => self.tree_heads.entry(tree_head).or_insert(verify_for(&receipt, self.policy, signers)?).time_s,
        };
        if path != path_of(proof.index) {
            return Err(Rejection::Invalid(format!("the receipt is for another leaf, at position {}", proof.index)));
        }
        let event =
            event.ok_or_else(|| Rejection::Invalid("this version of redlatch cannot read the leaf".to_owned()))?;
        Ok(ReceiptLeaf { position: proof.index, time_s, event })
    }
}

/// A receipt that is not in git yet.
pub(super) struct NewReceipt {
    pub(super) path: String,
    pub(super) text: String,
}

/// The files with which a new commit begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StartingTree {
    FirstParent,
    Empty,
}

/// Writes a commit that has the files of `start`, `kept` and `added`, and returns its id. Moves no ref.
pub(super) fn commit(
    git: &Git,
    parents: &[&str],
    start: StartingTree,
    kept: &[ReceiptFile],
    added: &[NewReceipt],
) -> Result<String, GitError> {
    // `git fast-import` needs a ref for the commit. The script resets this ref at its end, so git never writes it.
    const UNUSED_REF: &str = "refs/redlatch/import";
    // The commit gets the time 0, because git does not walk such old commits when it looks for the new objects of a
    // push.
    let mut script =
        format!("commit {UNUSED_REF}\nmark :1\ncommitter redlatch <redlatch@localhost> 0 +0000\ndata 9\nReceipts\n");
    script.extend(["from", "merge"].iter().zip(parents).map(|(word, parent)| format!("{word} {parent}\n")));
    script += if start == StartingTree::Empty { "deleteall\n" } else { "" };
    script.extend(kept.iter().map(|file| format!("M 100644 {} {}\n", file.blob, file.path)));
    script.extend(
        added.iter().map(|NewReceipt { path, text }| format!("M 100644 inline {path}\ndata {}\n{text}\n", text.len())),
    );
    script += &format!("\nget-mark :1\nreset {UNUSED_REF}\n\n");
    let id = git.run_with_input(&["fast-import", "--quiet"], script.as_bytes())?;
    Ok(String::from_utf8_lossy(id.trim_ascii_end()).into_owned())
}
