//! `redlatch bench verify`: measures offline checks of a receipt per second.
//!
//! ```text
//!   nodes ─▶ one receipt, one trust policy ─▶ each client checks them again and again, without any network
//! ```
//!
//! One check does what `redlatch receipt verify` does after it has read its files: it parses the receipt, verifies the
//! signatures of the tree head, and checks the Merkle path from the leaf to its root. The clients run in parallel
//! on all processors.

use std::sync::Arc;

use clap::Args;
use redlatch_base::exit::ExitCode;
use redlatch_client::config::read_policy;
use redlatch_client::{Failure, receipt};
use redlatch_journal::IndexKey;
use redlatch_proto::v1::leaf_at::At;
use redlatch_terminal::{CommonOptions, ExitResult};
use redlatch_types::policy::Policy;

use super::append;
use super::load::{self, Load, LoadOperation};

#[derive(Args)]
pub(super) struct VerifyBenchArguments {
    #[command(flatten)]
    load: Load,
}

pub(super) async fn run(arguments: &VerifyBenchArguments, common: &CommonOptions) -> ExitResult {
    let load = &arguments.load;
    let files = Arc::new(ReceiptAndPolicy::fetch(common).await?);
    let clients = (0..load.clients).map(|_| VerifyClient(Arc::clone(&files)));
    let measured = load::run(load, clients.collect(), "verify").await?;
    load::report("verify", load, &measured, common)
}

struct ReceiptAndPolicy {
    receipt: String,
    policy: Policy,
}

impl ReceiptAndPolicy {
    /// Fetches the receipt of a new intent, and checks it once.
    async fn fetch(common: &CommonOptions) -> Result<ReceiptAndPolicy, Failure> {
        let client = common.current_client("agent").await?;
        let intent = append::withdrawn_intent(&client).await?;
        let at = At::IndexKey(IndexKey::Frozen(intent).to_bytes());
        let receipt = client.ask(async |left| client.nodes.receipt(at, left).await);
        let receipt = receipt.await?;
        client.verify_receipt(&receipt)?;
        let configured = read_policy(client.policy_file())?;
        let policy = client.rosters().policy(&configured);
        let policy = policy.map_err(|error| Failure::new(ExitCode::Usage, error.to_string()))?;
        Ok(ReceiptAndPolicy { receipt, policy })
    }

    fn check(&self) -> Result<(), String> {
        // Empty the cache of valid signatures, so that each check verifies them again.
        redlatch_types::sign::forget_valid_signatures();
        let verdict = receipt::judge(&self.receipt, &self.policy);
        verdict.map(drop).map_err(|_| "invalid".to_owned())
    }
}

/// Checks the same receipt again and again.
struct VerifyClient(Arc<ReceiptAndPolicy>);

impl LoadOperation for VerifyClient {
    async fn perform(&mut self) -> Result<(), String> {
        self.0.check()
    }
}
