//! Receipts: a text file that proves that an event is in the journal. Verification needs a trust
//! policy but no network.
//!
//! A receipt is a C2SP `tlog-proof`. Its `extra` line has the leaf: the canonical bytes of the
//! event, in base64. The format says that extra data is not authenticated. In a receipt it is authenticated, because
//! the inclusion proof starts from the leaf's hash.
//!
//! ```text
//! c2sp.org/tlog-proof@v1
//! extra <base64 of the leaf>              required, never empty
//! index <position of the leaf>
//! <base64 hash>                           0 to 63 lines, from the leaf's sibling upwards
//!                                         a blank line
//! redlatch/<organism id>/<history>        the checkpoint and its signature lines,
//! <tree size>                             c2sp.org/tlog-checkpoint and
//! <base64 root>                           c2sp.org/tlog-cosignature
//!
//! — <key name> <base64 signature>         log, nodes and witnesses
//! ```
//!
//! This module does not interpret the leaf. The caller knows the leaf's kind and chooses the
//! [`RequiredSigners`].

use std::fmt;

use thiserror::Error;

use crate::bytes::Digest;
use crate::checkpoint::{Checkpoint, CheckpointError, Origin, decode_hash};
use crate::merkle::{self, PROOF_HASHES_MAX, ProofError};
use crate::note::{Note, NoteError, decode_base64, decode_decimal, encode_base64};
use crate::policy::{InvalidTreeHead, NotMet, Policy, RequiredSigners, TreeHeadError};

/// Longest receipt that is accepted, in bytes.
pub const RECEIPT_BYTES_MAX: usize = 4 * 1024 * 1024;
/// File name extension of receipts.
pub const RECEIPT_FILE_EXTENSION: &str = "tlog-proof";

const HEADER: &str = "c2sp.org/tlog-proof@v1";
const EXTRA: &str = "extra ";
const INDEX: &str = "index ";

/// Why no one should trust a receipt: it is damaged or forged.
#[derive(Clone, Debug, Eq, Error, PartialEq)]
pub enum InvalidReceipt {
    /// The bytes are not UTF-8, or there are more than [`RECEIPT_BYTES_MAX`].
    #[error("a receipt is UTF-8 text of at most {RECEIPT_BYTES_MAX} bytes")]
    NotText,
    /// The first line is not that of a `tlog-proof`.
    #[error("the first line is not {HEADER:?}")]
    NotATlogProof,
    /// The `extra` line is missing, empty or malformed.
    #[error("the second line does not contain the leaf")]
    NoLeaf,
    /// The `index` line is missing or malformed.
    #[error("the line after the leaf does not contain its index")]
    NoIndex,
    /// A proof line is not 32 bytes of base64.
    #[error("line {line} of the inclusion proof is malformed")]
    BadHash {
        /// Number of the line after the index line, starting at 1.
        line: usize,
    },
    /// There are more than [`PROOF_HASHES_MAX`] proof lines.
    #[error("the inclusion proof has more than {PROOF_HASHES_MAX} lines")]
    TooManyHashes,
    /// The blank line and the checkpoint after the proof are missing.
    #[error("the receipt ends before the checkpoint")]
    NoCheckpoint,
    /// The signed note is malformed.
    #[error(transparent)]
    Note(#[from] NoteError),
    /// The note's text is not a checkpoint.
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    /// The proof does not show the leaf in the checkpoint's tree.
    #[error("the leaf is not in the tree: {0}")]
    Proof(#[from] ProofError),
    /// A signature of the tree head is invalid.
    #[error(transparent)]
    Head(#[from] InvalidTreeHead),
}

/// Why a receipt is not accepted.
#[derive(Clone, Debug, Eq, Error, PartialEq)]
pub enum ReceiptError {
    /// No one should trust the receipt (exit code 1 of `receipt verify`).
    #[error("invalid receipt: {0}")]
    Invalid(#[from] InvalidReceipt),
    /// The receipt is well-formed, but this policy requires other or more signatures (exit code 3 of `receipt verify`).
    #[error("policy not met: {0}")]
    NotMet(#[from] NotMet),
}

impl From<TreeHeadError> for ReceiptError {
    fn from(error: TreeHeadError) -> ReceiptError {
        match error {
            TreeHeadError::Invalid(why) => ReceiptError::Invalid(why.into()),
            TreeHeadError::NotMet(why) => ReceiptError::NotMet(why),
        }
    }
}

/// A `tlog-proof` without its extra line. It is not verified.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct TlogProof {
    /// Zero-based position of the leaf.
    pub index: u64,
    /// Inclusion proof. It starts with the leaf's sibling and ends with the root's child.
    pub hashes: Vec<Digest>,
    /// The signed checkpoint.
    pub tree_head: Note,
}

/// A leaf with its proof. It is not verified until [`verify`] accepts it.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Receipt {
    /// Canonical bytes of the event.
    pub leaf: Vec<u8>,
    /// Proof that the leaf is in the journal.
    pub proof: TlogProof,
}

/// What a receipt proves. Only [`verify`] and [`verify_for`] create one.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct VerifiedReceipt {
    /// The journal.
    pub origin: Origin,
    /// Zero-based position of the leaf.
    pub index: u64,
    /// Number of leaves in the tree that was signed.
    pub size: u64,
    /// Root of that tree.
    pub root: Digest,
    /// When the tree was seen, in seconds since 1970. See [`crate::policy::AcceptedTreeHead::time_s`].
    pub time_s: u64,
    /// The group of the policy that has signed.
    pub required_signers: RequiredSigners,
}

/// Verifies a receipt. The policy's quorum must have signed.
pub fn verify(receipt: &Receipt, policy: &Policy) -> Result<VerifiedReceipt, ReceiptError> {
    verify_for(receipt, policy, RequiredSigners::Quorum)
}

/// Verifies a receipt. `required_signers` must have signed its tree head.
///
/// # Errors
/// [`ReceiptError::Invalid`] or [`ReceiptError::NotMet`]. If the leaf is not in the tree, the
/// receipt is invalid under every policy.
pub fn verify_for(
    receipt: &Receipt,
    policy: &Policy,
    required_signers: RequiredSigners,
) -> Result<VerifiedReceipt, ReceiptError> {
    let TlogProof { index, hashes, tree_head } = &receipt.proof;
    let Checkpoint { size, root, .. } = Checkpoint::parse(tree_head.text()).map_err(InvalidReceipt::from)?;
    let leaf = merkle::leaf_hash(&receipt.leaf);
    merkle::verify_inclusion(*index, size, &leaf, hashes, &root).map_err(InvalidReceipt::from)?;
    let accepted = policy.accept(tree_head, required_signers)?;
    Ok(VerifiedReceipt {
        origin: accepted.checkpoint.origin,
        index: *index,
        size,
        root,
        time_s: accepted.time_s,
        required_signers,
    })
}

impl Receipt {
    /// Reads a receipt file.
    ///
    /// # Errors
    /// [`InvalidReceipt`] if the bytes are not exactly what `Display` writes.
    pub fn parse(bytes: &[u8]) -> Result<Receipt, InvalidReceipt> {
        if bytes.len() > RECEIPT_BYTES_MAX {
            return Err(InvalidReceipt::NotText);
        }
        let text = str::from_utf8(bytes).map_err(|_| InvalidReceipt::NotText)?;
        let mut lines = UnreadLines(text);
        if lines.next() != Some(HEADER) {
            return Err(InvalidReceipt::NotATlogProof);
        }
        let leaf = lines.next().and_then(|line| line.strip_prefix(EXTRA));
        let leaf = leaf.and_then(decode_base64).filter(|leaf| !leaf.is_empty());
        let leaf = leaf.ok_or(InvalidReceipt::NoLeaf)?;
        let index = lines.next().and_then(|line| line.strip_prefix(INDEX));
        let index = index.and_then(decode_decimal).ok_or(InvalidReceipt::NoIndex)?;
        let hashes = read_hashes(&mut lines)?;
        let tree_head = Note::parse(lines.0)?;
        Checkpoint::parse(tree_head.text())?;
        Ok(Receipt { leaf, proof: TlogProof { index, hashes, tree_head } })
    }
}

fn read_hashes(lines: &mut UnreadLines<'_>) -> Result<Vec<Digest>, InvalidReceipt> {
    let mut hashes = Vec::new();
    loop {
        match lines.next().ok_or(InvalidReceipt::NoCheckpoint)? {
            "" => return Ok(hashes),
            _ if hashes.len() == PROOF_HASHES_MAX => return Err(InvalidReceipt::TooManyHashes),
            line => {
                let bad = InvalidReceipt::BadHash { line: hashes.len() + 1 };
                hashes.push(decode_hash(line).ok_or(bad)?);
            }
        }
    }
}

/// A line without a newline does not count as a line.
struct UnreadLines<'a>(&'a str);

impl<'a> UnreadLines<'a> {
    fn next(&mut self) -> Option<&'a str> {
        let (line, rest) = self.0.split_once('\n')?;
        self.0 = rest;
        Some(line)
    }
}

/// Writes the receipt file.
impl fmt::Display for Receipt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TlogProof { index, hashes, tree_head } = &self.proof;
        writeln!(f, "{HEADER}\n{EXTRA}{}\n{INDEX}{index}", encode_base64(&self.leaf))?;
        hashes.iter().try_for_each(|hash| writeln!(f, "{}", encode_base64(&hash.0)))?;
        write!(f, "\n{tree_head}")
    }
}

#[cfg(test)]
mod tests;
