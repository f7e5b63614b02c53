//! Reads, verifies and writes the files in the ref of receipts. Each file is an ordinary receipt of one leaf.

use std::collections::HashMap;
use std::time::Duration;

use redlatch_types::event::Event;
use redlatch_types::note::Note;
use redlatch_types::policy::{Policy, RequiredSigners};
use redlatch_types::receipt::{RECEIPT_BYTES_MAX, RECEIPT_FILE_EXTENSION, Receipt, ReceiptError, Verified, verify_for};
use redlatch_types::{Canonical, merkle, proven};

use crate::git::{Git, GitError};
use crate::receipt::Rejection;

/// Longest list of files, enough for two million receipts. A small crafted tree can have an endless list.
const LIST_BYTES_MAX: u64 = 256 * 1024 * 1024;
const LIST_TIMEOUT: Duration = Duration::from_secs(120);
/// How many files one call of git reads.
const BATCH_LENGTH: usize = 128;

/// An entry of the ref's tree.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct File {
    pub(super) path: String,
    pub(super) blob: String,
    /// `None` unless it is a regular file that is small enough for a receipt.
    size: Option<usize>,
}

/// A leaf that a file proves.
pub(super) struct Leaf {
    pub(super) position: u64,
    pub(super) time_s: u64,
    pub(super) event: Event,
}

/// The file of a leaf. The folders keep each tree small.
pub(super) fn path_of(position: u64) -> String {
    format!("{}/{:03}/{position}.{RECEIPT_FILE_EXTENSION}", position / 1_000_000, position / 1_000 % 1_000)
}

pub(super) async fn list(git: &Git, commit: &str) -> Result<Vec<File>, GitError> {
    let arguments = ["ls-tree", "-r", "-l", "-z", "--full-tree", commit];
    let (listed, is_cut) = git.run_limited(&arguments, LIST_BYTES_MAX, LIST_TIMEOUT).await?;
    let file = |line: &str| {
        if is_cut {
            return None;
        }
        let (fields, path) = line.split_once('\t')?;
        let [mode, _, blob, size] = Vec::from_iter(fields.split_whitespace())[..] else {
            return None;
        };
        let size = if mode == "100644" { Some(size.parse().ok()?) } else { None };
        Some(File { path: path.to_owned(), blob: blob.to_owned(), size: size.filter(|it| *it <= RECEIPT_BYTES_MAX) })
    };
    let files: Option<_> = String::from_utf8_lossy(&listed).split_terminator('\0').map(file).collect();
    files.ok_or(GitError::Unreadable("ls-tree"))
}

/// Calls `each` with what a file proves, or with the reason why it proves nothing.
pub(super) fn verify(
    git: &Git,
    files: &[File],
    policy: &Policy,
    mut each: impl FnMut(&File, Result<Leaf, Rejection>),
) -> Result<(), GitError> {
    for batch in files.chunks(BATCH_LENGTH) {
        let blobs: String = batch.iter().filter(|it| it.size.is_some()).map(|it| it.blob.clone() + "\n").collect();
        let read = git.run_with_input(&["cat-file", "--batch="], blobs.as_bytes())?;
        let mut rest = &read[..];
        let mut checker = Checker::new(policy);
        for file in batch {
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

/// Verifies receipts. The receipts of a move mostly share a head, whose signatures are verified once.
pub(super) struct Checker<'a> {
    policy: &'a Policy,
    heads: HashMap<(Note, RequiredSigners), Verified>,
}

impl Checker<'_> {
    pub(super) fn new(policy: &Policy) -> Checker<'_> {
        Checker { policy, heads: HashMap::new() }
    }

    pub(super) fn check(&mut self, path: &str, content: &[u8]) -> Result<Leaf, Rejection> {
        let receipt = Receipt::parse(content).map_err(ReceiptError::from)?;
        let proof = &receipt.proof;
        let event = Event::from_canonical(&receipt.leaf).ok();
        let signers = proven::required_signers(event.as_ref());
        let hash = merkle::leaf_hash(&receipt.leaf);
        let head = (proof.head.clone(), signers);
        let has_leaf =
            |it: &&Verified| merkle::verify_inclusion(proof.index, it.size, &hash, &proof.hashes, &it.root).is_ok();
        let time_s = match self.heads.get(&head).filter(has_leaf) {
            Some(verified) => verified.time_s,
            None => self.heads.entry(head).or_insert(verify_for(&receipt, self.policy, signers)?).time_s,
        };
        if path != path_of(proof.index) {
            return Err(Rejection::Invalid(format!("the receipt is for another leaf, at position {}", proof.index)));
        }
        let event =
            event.ok_or_else(|| Rejection::Invalid("this version of redlatch cannot read the leaf".to_owned()))?;
        Ok(Leaf { position: proof.index, time_s, event })
    }
}

/// Writes a commit with new receipts, and with `kept` or else all files of `parent`. Moves no ref.
pub(super) fn commit(
    git: &Git,
    parent: Option<&str>,
    kept: Option<&[File]>,
    added: &[(String, String)],
) -> Result<String, GitError> {
    const UNUSED_REF: &str = "refs/redlatch/import";
    // Git's search for the new objects of a push does not walk commits as old as this.
    let mut script =
        format!("commit {UNUSED_REF}\nmark :1\ncommitter redlatch <redlatch@localhost> 0 +0000\ndata 9\nReceipts\n");
    script.extend(parent.map(|it| format!("from {it}\n")));
    if let Some(kept) = kept {
        script += "deleteall\n";
        script.extend(kept.iter().map(|it| format!("M 100644 {} {}\n", it.blob, it.path)));
    }
    script.extend(added.iter().map(|(path, text)| format!("M 100644 inline {path}\ndata {}\n{text}\n", text.len())));
    script += &format!("\nget-mark :1\nreset {UNUSED_REF}\n\n");
    let id = git.run_with_input(&["fast-import", "--quiet"], script.as_bytes())?;
    Ok(String::from_utf8_lossy(id.trim_ascii_end()).into_owned())
}
