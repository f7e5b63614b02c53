//! `redlatch-hooks`, the command `redlatch gate`. It protects a git repository, so that a branch moves only by a committed intent.
//!
//! ```text
//!   git push ─▶ receive-pack ─▶ pre-receive ──▶ nodes: receipt, claim, fresh statuses
//!                   │ reference-transaction: refuse stale answers  ▲
//!                   │ compare-and-swap of the ref                  │
//!                   └─▶ post-receive ── outcome ───────────────────┘ ◀── reconcile, watch: what a killed push
//!                                                                        left, and what a stop undoes
//! ```
//!
//! Before git moves the ref, the gate claims the effect in the journal. Afterwards it reports the outcome of that
//! claim. The crate `redlatch-gate` decides whether a ref may move. This crate connects it to git, with its hooks and
//! refs. The gate does not judge the content of a commit: the verifiers do that before COMMIT.
//!
//! A forge runs no hooks. `gate connect` and `gate relay` call the crate `redlatch-relay`.
//!
//! This crate must not judge a push itself: `redlatch-gate` does that. It runs only on Linux.

#![forbid(unsafe_code)]

mod account;
mod attest;
mod claims;
mod hooks;
mod install;
mod installed;
mod landing;
mod logs;
mod monitor;
mod mover;
mod pass;
mod probe;
mod proc_receive;
mod pusher;
mod rehearsal;
mod repair;
mod repository;
mod script;
mod senders;
mod update;
mod watch;

use std::path::{Path, PathBuf};

use clap::Subcommand;
use redlatch_base::exit::ExitCode;
use redlatch_client::answer::{GateIdentity, InstalledGate, OpenClaims, count};
use redlatch_client::attest::OpenSandbox;
use redlatch_client::audit::ReceiptPublisher;
use redlatch_client::{Failure, FailureWithAnswer};
use redlatch_executor::config::LoadedGate;
use redlatch_relay::{self as relay, Connect, Disconnect, ForgeConfig, Rehearse};
use redlatch_terminal::{CommonOptions, ExitResult, check_not_copied, output};

use crate::attest::AttestOptions;

/// Commands of a git gate. `--config` names the gate's own configuration.
#[derive(Subcommand)]
pub enum GateCommand {
    /// Git hook: accept or refuse a push.
    PreReceive,
    /// Git hook: let refs move only while the answers for the push are fresh.
    ReferenceTransaction,
    /// Git hook: refuse a push that the git gate has not checked.
    ProcReceive,
    /// Git hook: report which branches have moved.
    PostReceive,
    /// Report the outcome of every open claim (a push that the git gate has announced), and roll back what a stop has
    /// ordered.
    Reconcile {
        /// Path of the bare repository.
        #[arg(long, value_name = "PATH")]
        repo: PathBuf,
    },
    /// Publish the journal receipts that `redlatch audit` needs. `watch` and `relay` do this by themselves.
    Receipts {
        /// Path of the bare repository.
        #[arg(long, value_name = "PATH")]
        repo: PathBuf,
    },
    /// List the git gate's open claims, and those that the journal has lost.
    Claims,
    /// Run `reconcile` continuously, as a service on the repository's host.
    Watch {
        /// Path of the bare repository.
        #[arg(long, value_name = "PATH")]
        repo: PathBuf,
    },
    /// Try what the relay assumes of a forge, on a scratch repository, and clean up. Needs no organism.
    ///
    /// The options are those of `connect`. It asks only if the repository does not look like a scratch one. The exit code
    /// is 1 if an assumption or the cleanup fails, and 4 if a trial has no result.
    Rehearse(Box<Rehearse>),
    /// Protect a repository on GitHub, GitLab or Gitea, so that only the relay moves its protected refs.
    Connect(Box<Connect>),
    /// End an emergency: restore the protection of the repository, and show the commits that came without a decision.
    Repair(repair::Repair),
    /// Give a repository on a forge back: restore the rules that it had before `connect`.
    Disconnect(Disconnect),
    /// Land what is committed on the forges, as a service.
    Relay {
        /// Serve every connected git gate in this folder, such as /etc/redlatch. Default: only the gate of --config.
        #[arg(long, value_name = "DIR")]
        folder: Option<PathBuf>,
    },
    /// Install the git gate in a bare repository.
    Install {
        /// Path of the bare repository.
        #[arg(long, value_name = "PATH")]
        repo: PathBuf,
    },
    /// Check the git gate's configuration, its forge, and its installation if a repository is named.
    Check {
        /// Path of the bare repository.
        #[arg(long, value_name = "PATH")]
        repo: Option<PathBuf>,
    },
    /// Run a command on exactly one commit and sign the result.
    Attest(Box<AttestOptions>),
}

/// Runs a command of the gate. Only `attest` calls `open_sandbox`.
///
/// # Errors
/// [`Failure`] with the exit code for the kind of error.
pub async fn run(command: &GateCommand, common: &CommonOptions, open_sandbox: OpenSandbox) -> ExitResult {
    match command {
        GateCommand::PreReceive => hooks::pre_receive(&hook_config(common)?).await.map_err(hooks::hook_failure)?,
        GateCommand::ReferenceTransaction => {
            hooks::reference_transaction(&config(common)?).await.map_err(hooks::hook_failure)?;
        }
        GateCommand::ProcReceive => hooks::proc_receive().map_err(hooks::hook_failure)?,
        GateCommand::PostReceive => hooks::post_receive(&config(common)?).await.map_err(hooks::hook_failure)?,
        GateCommand::Reconcile { repo } => {
            let pending = hooks::reconcile_now(&hook_config(common)?, repo).await?;
            let answer = OpenClaims { open: count(pending.claims), not_undone: count(pending.rollbacks) };
            let probe_failure = probe_repository(repo).await.err();
            common.print_result(FailureWithAnswer::unless(probe_failure, answer), |open_claims| {
                output::lines(&[
                    ("open claims", open_claims.open.to_string()),
                    ("not undone", open_claims.not_undone.to_string()),
                ])
            })?;
        }
        GateCommand::Receipts { repo } => return publish_receipts(repo, common).await,
        GateCommand::Claims => claims::run(&config(common)?, common.output).await?,
        GateCommand::Watch { repo } => watch::run(&hook_config(common)?, repo).await?,
        GateCommand::Install { repo } => {
            let config = hook_config(common)?;
            LoadedGate::load(&config).await?;
            install::install(repo, &config).await?;
            let answer = InstalledGate { installed: repo.display().to_string() };
            output::print(common.output, &answer, |gate| format!("installed  {}\n", gate.installed))?;
        }
        GateCommand::Rehearse(arguments) => return common.print_result(arguments.run().await, rehearsal::table),
        GateCommand::Connect(arguments) => {
            let config = config(common)?;
            arguments.run(&config).await?;
            print_identity(&LoadedGate::load(&config).await?, common)?;
            output::note("connected; redlatch gate relay lands there (unit redlatch-relay)");
        }
        GateCommand::Repair(arguments) => Box::pin(arguments.run(&config(common)?, common)).await?,
        GateCommand::Disconnect(arguments) => {
            print_identity(&arguments.run(&config(common)?).await?, common)?;
            output::note("disconnected; the refs below refs/redlatch/ stay");
        }
        GateCommand::Relay { folder: Some(folder) } => relay::run_folder(folder).await?,
        GateCommand::Relay { folder: None } => relay::run(vec![config(common)?]).await?,
        GateCommand::Check { repo } => check(&config(common)?, repo.as_deref(), common).await?,
        GateCommand::Attest(arguments) => {
            return attest::run(AttestOptions::clone(arguments), common, open_sandbox).await;
        }
    }
    Ok(0)
}

async fn publish_receipts(path: &Path, common: &CommonOptions) -> ExitResult {
    let config = hook_config(common)?;
    let gated = repository::BareRepository::open(path)?.gated()?;
    let mut publisher = ReceiptPublisher::new(LoadedGate::load(&config).await?.gate.identity().repository.clone());
    let client = redlatch_executor::config::client(&config)?.for_call().await?;
    common.print(&publisher.publish(&client, &gated).await?, |published| format!("receipts  {}\n", published.receipts))
}

async fn check(config: &Path, repository: Option<&Path>, common: &CommonOptions) -> Result<(), Failure> {
    let loaded = LoadedGate::load(config).await?;
    match (repository, ForgeConfig::beside(config)?) {
        (Some(repository), _) => install::check(repository, config).await?,
        (None, Some(forge)) => relay::check(&LoadedGate::open(config).await?, &forge).await?,
        (None, None) => {}
    }
    print_identity(&loaded, common)
}

fn print_identity(loaded: &LoadedGate, common: &CommonOptions) -> Result<(), Failure> {
    let identity = loaded.gate.identity();
    let answer = GateIdentity { subject: identity.subject.to_string(), repository: identity.repository.to_string() };
    output::print(common.output, &answer, |gate| format!("ok: {} of repository {}\n", gate.subject, gate.repository))?;
    Ok(())
}

/// Like [`config`], but refuses a gate that is connected to a forge. Hooks and a relay that shared one gate would
/// misread each other's claims.
fn hook_config(common: &CommonOptions) -> Result<PathBuf, Failure> {
    let file = config(common)?;
    if relay::is_connected(&file) {
        Err(Failure::new(ExitCode::Usage, "this git gate is connected to a forge, so it has no hooks")
            .hint("redlatch gate relay does its work; to go back to hooks, run redlatch gate disconnect"))
    } else {
        Ok(file)
    }
}

fn config(common: &CommonOptions) -> Result<PathBuf, Failure> {
    gate_config(common, "gate")
}

/// Returns the path of the executor's configuration file: the value of `--config`, or else a `gate.toml` below the
/// folder `--dir`. There it picks the file of the subject `--as` if that file exists, and otherwise the file of
/// `default_subject`.
///
/// # Errors
/// [`Failure`] if neither `--config` nor `--dir` is given, or if the file refers to the files of another folder.
pub fn gate_config(common: &CommonOptions, default_subject: &str) -> Result<PathBuf, Failure> {
    if let Some(file) = &common.config {
        return Ok(file.clone());
    }
    let folder = common.dir.as_ref().ok_or_else(|| {
        Failure::new(ExitCode::Usage, "no executor configuration")
            .hint("pass --config PATH with the executor's configuration file")
    })?;
    let file_of = |gate: &str| folder.join("clients").join(gate).join("gate.toml");
    let named = common.subject.as_ref().map(|it| file_of(it.as_str()));
    let file = named.filter(|it| it.is_file()).unwrap_or_else(|| file_of(default_subject));
    if file.is_file() {
        check_not_copied(folder, &file)?;
    }
    Ok(file)
}

/// Checks that git still asks the gate.
async fn probe_repository(path: &Path) -> Result<(), Failure> {
    let repository = repository::BareRepository::open(path)?;
    Ok(probe::probe(&repository).await.map_err(|it| it.failure)?)
}
