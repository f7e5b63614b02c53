//! The methods of `Client` that fetch single leaves of the journal, with or without a receipt. Without one, the caller
//! has to trust the node that answers.

use std::time::Duration;

use redlatch_base::exit::ExitCode;
use redlatch_base::world::{self, Monotonic};
use redlatch_journal::IndexKey;
use redlatch_link::nodes::CallError;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::checkpoint::Origin;
use redlatch_types::event::Event;
use redlatch_types::receipt::{Receipt, ReceiptError, verify_for};
use redlatch_types::{Canonical, proven};

use super::Client;
use crate::config::read_policy;
use crate::failure::Failure;

/// Pause before asking again for a leaf that the node does not have yet.
const LEAF_RETRY_PAUSE: Duration = Duration::from_millis(100);

impl Client {
    /// Fetches a leaf with its receipt, and verifies the receipt with the configured trust policy. Returns the event,
    /// and the journal that it belongs to.
    ///
    /// # Errors
    /// [`Failure`] if no majority signs the leaf in time, or if the proof is invalid.
    pub async fn proven_event(&self, at: At) -> Result<(Event, Origin), Failure> {
        let receipt = self.ask(async |time_left| self.nodes.receipt(at, time_left).await);
        self.verify_receipt(&receipt.await?)
    }

    /// Fetches position and bytes of a leaf, without a proof. If a node does not have the leaf yet, asks the next node.
    ///
    /// # Errors
    /// [`CallError`]; [`CallError::Absent`] if no node had it in time.
    pub async fn leaf(&self, key: &IndexKey) -> Result<(u64, Vec<u8>), CallError> {
        self.ask(async |time_left| {
            let until = Monotonic::now().plus(time_left);
            loop {
                let time_left = until.since(Monotonic::now());
                let found = self.nodes.leaf(At::IndexKey(key.to_bytes()), time_left);
                match found.await {
                    Err(CallError::Absent(_)) if time_left > LEAF_RETRY_PAUSE => {
                        self.nodes.prefer_next_node();
                        world::sleep(LEAF_RETRY_PAUSE).await;
                    }
                    found => return found,
                }
            }
        })
        .await
    }

    /// The event that a receipt proves under the configured trust policy, and the journal that it belongs to.
    ///
    /// # Errors
    /// [`Failure`]. [`ExitCode::Error`] means that the proof is invalid; other codes mean that it could not be checked.
    pub fn verify_receipt(&self, receipt: &str) -> Result<(Event, Origin), Failure> {
        let invalid = |what: String| {
            Failure::new(ExitCode::Error, format!("invalid receipt from a node: {what}"))
                .hint("stop here, and show this message to the operators of the nodes")
        };
        let policy = read_policy(&self.config.policy)?;
        let policy = self.rosters.policy(&policy).map_err(|error| {
            Failure::usage(error.to_string()).hint("update the trust policy: redlatch trust-policy update")
        })?;
        let proof = Receipt::parse(receipt.as_bytes()).map_err(|error| invalid(error.to_string()))?;
        let event = Event::from_canonical(&proof.leaf).map_err(|error| invalid(error.to_string()))?;
        let required_signers = proven::required_signers(Some(&event));
        let verified = verify_for(&proof, &policy, required_signers).map_err(|error| match error {
            ReceiptError::Invalid(why) => invalid(why.to_string()),
            // Too few signatures count as an outage, because more nodes may still sign.
            ReceiptError::NotMet(why) => {
                let text = format!("the receipt has too few signatures so far: {why}");
                Failure::new(ExitCode::Unavailable, text).hint("try again in a moment")
            }
        })?;
        Ok((event, verified.origin))
    }
}
