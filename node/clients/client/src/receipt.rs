//! Fetches a journal receipt from the nodes, and verifies a receipt offline.
//!
//! A receipt proves that the journal contains one leaf. Verifying needs only two files: the receipt and a trust policy.

use std::path::Path;
use std::time::Duration;

use redlatch_base::text;
use redlatch_journal::IndexKey;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::Event;
use redlatch_types::policy::{Policy, RequiredSigners};
use redlatch_types::receipt::{Receipt, ReceiptError, VerifiedReceipt, verify_for};
use redlatch_types::records::OrganismClass;
use redlatch_types::time::rfc3339;
use redlatch_types::{Canonical, IntentDigest, LatchNumber, MarkerNumber, TickNumber, proven};

use crate::answer::{EventView, FetchedReceipt, ValidReceipt};
use crate::client::{Client, TIME_LIMIT_MAX};
use crate::config::{read_named, read_policy};
use crate::describe;
use crate::failure::Failure;

/// The leaf that a receipt is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeafOf {
    /// The freeze of an intent.
    Intent(IntentDigest),
    /// The commit marker with this number.
    Marker(u64),
    /// The latch with this number.
    Latch(u64),
    /// The tick with this number.
    Tick(u64),
    /// Any leaf, by its position.
    Position(u64),
}

/// A leaf whose receipt is valid.
#[derive(Debug)]
pub struct ProvenLeaf {
    /// What the receipt proves.
    pub verified: VerifiedReceipt,
    /// The event in the leaf. `None` if this build cannot decode it.
    pub event: Option<Event>,
}

/// Why a receipt proves nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// The receipt is damaged or forged.
    #[error("{0}")]
    Invalid(String),
    /// The receipt lacks signatures that the trust policy demands.
    #[error("{0}")]
    PolicyNotMet(String),
}

impl From<ReceiptError> for Rejection {
    fn from(error: ReceiptError) -> Rejection {
        match error {
            ReceiptError::Invalid(_) => Rejection::Invalid(error.to_string()),
            ReceiptError::NotMet(_) => Rejection::PolicyNotMet(error.to_string()),
        }
    }
}

impl Client {
    /// The receipt of a leaf. Waits at most `wait` until a majority of the nodes has signed it.
    ///
    /// # Errors
    /// [`Failure`] if the journal has no such leaf, or if no majority signs it in time.
    pub async fn receipt(&self, leaf: LeafOf, wait: Duration) -> Result<FetchedReceipt, Failure> {
        let client = &self.for_call().await?;
        let key = |key: IndexKey| At::IndexKey(key.to_bytes());
        let at = match leaf {
            LeafOf::Intent(digest) => key(IndexKey::Frozen(digest)),
            LeafOf::Marker(number) => key(IndexKey::Marker(MarkerNumber(number))),
            LeafOf::Latch(number) => key(IndexKey::Latch(LatchNumber(number))),
            LeafOf::Tick(number) => key(IndexKey::Tick(TickNumber(number))),
            LeafOf::Position(position) => At::Position(position),
        };
        if client.has_dev_ended() {
            // `redlatch dev` has ended, so probably no node runs. Asking for the status then fails at once, while
            // asking for the receipt would fail only after all of `wait`.
            client.signed_status().await?;
        }
        let receipt = client.nodes.receipt(at, wait.min(TIME_LIMIT_MAX)).await?;
        Ok(FetchedReceipt { receipt })
    }
}

/// Verifies a receipt file against a trust policy file. Asks no node.
///
/// # Errors
/// [`Failure`] if a file cannot be read, or if the policy is not valid. The inner error says why the receipt is
/// rejected.
///
/// # Examples
/// ```
/// use std::path::Path;
///
/// use redlatch_client::receipt::{self, Rejection};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let folder = Path::new("../../../tests/frozen");
/// let proof = folder.join("receipt-development.tlog-proof");
/// let valid = receipt::verify(&proof, &folder.join("receipt-development.policy"))??;
/// assert_eq!((valid.position.0, valid.tree_size.0), (4, 6));
///
/// // The receipt proves nothing about another organism.
/// let verdict = receipt::verify(&proof, &folder.join("receipt-production.policy"))?;
/// assert!(matches!(verdict, Err(Rejection::PolicyNotMet(_))));
/// # Ok(())
/// # }
/// ```
pub fn verify(receipt: &Path, policy: &Path) -> Result<Result<ValidReceipt, Rejection>, Failure> {
    let policy = read_policy(policy)?;
    let verdict = judge_bytes(&read_named(receipt)?, &policy);
    Ok(verdict.map(|leaf| valid(&leaf.verified, leaf.event.as_ref())))
}

/// Like [`judge`], for the content of a file.
pub(crate) fn judge_bytes(bytes: &[u8], policy: &Policy) -> Result<ProvenLeaf, Rejection> {
    let invalid = |error| Rejection::Invalid(format!("invalid receipt: {error}"));
    judge(&without_trailing_blanks(&text::decode(bytes).map_err(invalid)?), policy)
}

/// Builds the answer that describes a verified receipt.
fn valid(verified: &VerifiedReceipt, event: Option<&Event>) -> ValidReceipt {
    let group = match verified.required_signers {
        RequiredSigners::Quorum => "quorum",
        RequiredSigners::Nodes => "nodes",
    };
    let seen = rfc3339(verified.time_s.saturating_mul(1_000));
    ValidReceipt {
        valid: true,
        proves: "history only".to_owned(),
        origin: verified.origin.to_string(),
        one_server: verified.origin.class_at(verified.index) == OrganismClass::OneServer,
        position: verified.index.into(),
        tree_size: verified.size.into(),
        root: verified.root.to_string(),
        seen_at: seen,
        group: group.to_owned(),
        event_view: event.map_or(EventView::Unknown, describe::event_view),
    }
}

/// Removes trailing spaces and empty lines, which mail programs and editors add.
fn without_trailing_blanks(text: &str) -> String {
    let lines = text.trim_end().lines();
    lines.map(|line| line.trim_end().to_owned() + "\n").collect()
}

/// Verifies the text of a receipt.
pub fn judge(text: &str, policy: &Policy) -> Result<ProvenLeaf, Rejection> {
    let verdict = Receipt::parse(text.as_bytes()).map_err(ReceiptError::from).and_then(|receipt| {
        let event = Event::from_canonical(&receipt.leaf).ok();
        let required_signers = proven::required_signers(event.as_ref());
        verify_for(&receipt, policy, required_signers).map(|verified| ProvenLeaf { verified, event })
    });
    verdict.map_err(Rejection::from)
}
