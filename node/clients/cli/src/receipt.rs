//! `redlatch receipt`: gets and verifies journal receipts. A receipt proves offline that the journal contains a leaf
//! (one event).

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use redlatch_base::exit::ExitCode;
use redlatch_client::answer::{InvalidProof, ValidReceipt};
use redlatch_client::lookup::ShortId;
use redlatch_client::receipt::{self, LeafOf, Rejection};
use redlatch_client::{Client, Failure, audit, describe};
use redlatch_terminal::output::{self, Format};
use redlatch_terminal::{CommonOptions, ExitResult};

/// Exit codes of `receipt verify`. Invalid arguments end with 2.
const EXIT_INVALID: u8 = 1;
const EXIT_POLICY_NOT_MET: u8 = 3;

/// Printed below every valid receipt.
pub(crate) const HISTORY_ONLY: &str =
    "This proves history only. To see whether anything is stopped now, run redlatch status.\n";

/// The fields of an event that only the services need. They are printed only with `--verbose`.
const DETAILS: [&str; 2] = ["transaction", "effect_deadline"];

#[derive(Subcommand)]
pub(crate) enum ReceiptCommand {
    /// Print the journal receipt of a leaf, once a majority of the nodes has signed it.
    Get {
        #[command(flatten)]
        leaf: LeafSelection,
        /// How long to wait for the signatures, in seconds.
        #[arg(long, value_name = "SECONDS", default_value_t = 10)]
        wait: u64,
    },
    /// Fetch the journal receipts that a git gate has published into this clone, for `redlatch audit`. Asks no node.
    Fetch {
        /// Path or URL of the protected repository, or the name of a remote.
        #[arg(value_name = "REPOSITORY")]
        address: String,
        /// Wait until the git gate has published the receipt of this leaf.
        #[arg(long, value_name = "POSITION")]
        position: Option<u64>,
        /// How long to wait for the git gate, in seconds.
        #[arg(long, value_name = "SECONDS", default_value_t = 120)]
        wait: u64,
    },
    /// Verify a journal receipt offline. Exit code: 0 valid, 1 invalid, 2 usage error, 3 policy not met.
    Verify {
        /// The receipt file.
        receipt: PathBuf,
        /// The trust policy, which says whose signatures count.
        #[arg(long, value_name = "FILE")]
        policy: PathBuf,
    },
}

/// Selects a leaf.
#[derive(Args)]
#[group(required = true, multiple = false)]
pub(crate) struct LeafSelection {
    /// Digest of an intent, or its first digits. The leaf is its freeze.
    #[arg(long, value_name = "DIGEST")]
    intent: Option<ShortId>,
    /// Number of a commit marker.
    #[arg(long, value_name = "NUMBER")]
    marker: Option<u64>,
    /// Number of a latch.
    #[arg(long, value_name = "NUMBER")]
    latch: Option<u64>,
    /// Number of a tick.
    #[arg(long, value_name = "NUMBER")]
    tick: Option<u64>,
    /// Position of any leaf.
    #[arg(long, value_name = "POSITION")]
    position: Option<u64>,
}

impl LeafSelection {
    /// The selected leaf. Clap ensures that there is exactly one.
    async fn selected(&self, client: &Client) -> Result<LeafOf, Failure> {
        if let Some(typed) = &self.intent {
            return client.find_intent(typed).await.map(LeafOf::Intent);
        }
        self.marker
            .map(LeafOf::Marker)
            .or(self.latch.map(LeafOf::Latch))
            .or(self.tick.map(LeafOf::Tick))
            .or(self.position.map(LeafOf::Position))
            .ok_or_else(|| Failure::new(ExitCode::Usage, "no leaf selected"))
    }
}

pub(crate) async fn run(command: &ReceiptCommand, common: &CommonOptions) -> ExitResult {
    match command {
        ReceiptCommand::Get { leaf, wait } => {
            let client = common.client("operator")?;
            let proof = client.receipt(leaf.selected(&client).await?, Duration::from_secs(*wait)).await?;
            common.print(&proof, |it| it.receipt.clone())
        }
        ReceiptCommand::Fetch { address, position, wait } => {
            let fetched = audit::fetch_receipts(Path::new("."), address, *position, Duration::from_secs(*wait)).await?;
            common.print(&fetched, |answer| {
                format!("receipts in this clone: {} (a landing has several)\n", answer.receipts)
            })
        }
        ReceiptCommand::Verify { receipt, policy } => match receipt::verify(receipt, policy)? {
            Ok(valid) => common.print(&valid, |it| text(it, common.verbose)),
            Err(rejection) => reject(rejection, common.output),
        },
    }
}

/// Prints why a receipt or a release was rejected, and returns the exit code for that reason.
pub(crate) fn reject(rejection: Rejection, format: Format) -> ExitResult {
    let (reason, code) = match rejection {
        Rejection::Invalid(reason) => (reason, EXIT_INVALID),
        Rejection::PolicyNotMet(reason) => (reason, EXIT_POLICY_NOT_MET),
    };
    match format {
        Format::Json => {
            let answer = InvalidProof { valid: false, reason };
            output::print(format, &answer, |it| it.reason.clone())?;
        }
        Format::Table => output::note(&reason),
    }
    Ok(code)
}

fn text(answer: &ValidReceipt, is_verbose: bool) -> String {
    let mut pairs = vec![
        ("valid", format!("yes, by the policy's {}", answer.group)),
        ("origin", format!("{} (the journal's name)", answer.origin)),
        ("entry", format!("{} (the journal had {} entries)", answer.position, answer.tree_size)),
        ("journal hash", answer.root.clone()),
        ("signed at", answer.seen_at.clone()),
        ("event", describe::word(&answer.event_view)),
    ];
    if answer.one_server {
        pairs.insert(1, ("class", "one server, whose administrator could have forged this leaf".to_owned()));
    }
    let fields = describe::fields(&answer.event_view);
    for (key, text) in fields.iter().filter(|(key, _)| is_verbose || !DETAILS.contains(&key.as_str())) {
        pairs.push((key.as_str(), text.clone()));
    }
    output::lines(&pairs) + HISTORY_ONLY
}
