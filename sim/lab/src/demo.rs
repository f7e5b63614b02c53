//! `redlatch demo`: plays the README's example on a temporary development organism, and prints a timeline.
//!
//! ```text
//!   the processes of `dev` ◀── land, red raise, audit: this tool, as an agent or a person would call it
//!        │
//!        └─ leaves of the journal, signed records ─▶ timeline, assertions ─▶ exit code
//! ```
//!
//! The timeline shows some events with their position in the journal. The demo has read each of these events back from
//! the nodes. The demo starts the organism with the code of `redlatch dev`, and then uses only commands that any user
//! can run. Its exit code is 0 only if every assertion held.

mod cluster;
mod evidence;
mod journal;
mod landing;
mod mission;
mod repository;
mod shop;
mod stop;
mod strict;
mod team;
mod timeline;
mod tool;
mod worker;

use clap::Args;
use redlatch_admin::dev;
use redlatch_base::exit::ExitCode;
use redlatch_client::Failure;
use redlatch_client::git::Git;
use redlatch_terminal::output::{self, Format};
use redlatch_terminal::{CommonOptions, ExitResult};

use cluster::DemoCluster;
use timeline::print_scene;

/// How many verifiers may reject a landing that still succeeds.
const DISSENTS_MAX: u8 = 1;

/// Options of `redlatch demo`.
#[derive(Args)]
pub struct DemoArguments {
    /// How many verifiers get a stricter file-size limit. With 2 or more, the landing is refused.
    #[arg(long, value_name = "VERIFIERS", default_value_t = 1, value_parser = clap::value_parser!(u8).range(0..=4))]
    strict: u8,
    /// Show a mission instead: work that advances only on proof, through a branch, a lost leader and a RED.
    #[arg(long, conflicts_with = "strict")]
    mission: bool,
    /// Show a mission that runs by itself: scripted workers repair a failing test, and a scripted reviewer judges it.
    #[arg(long, conflicts_with_all = ["strict", "mission"])]
    worker: bool,
    /// Keep the organism's folder and print its path.
    #[arg(long)]
    keep: bool,
}

/// Runs `redlatch demo`.
pub async fn run(arguments: &DemoArguments, common: &CommonOptions) -> ExitResult {
    if common.output == Format::Json {
        return Err(Failure::new(ExitCode::Usage, "the demo has no JSON output")
            .hint("redlatch -o json journal tail prints a journal as JSON"));
    }
    dev::check_sandbox().await?;
    let folder = tempfile::Builder::new()
        .prefix("redlatch-demo-")
        .tempdir()
        .map_err(|error| Failure::new(ExitCode::Error, format!("cannot create a temporary folder: {error}")))?;
    // Fail before anything is started if git is missing.
    Git::in_folder(folder.path()).run(&["version"])?;
    let mut cluster = DemoCluster::new(folder.path())?;
    let played = tokio::select! {
        biased;
        () = dev::stopped() => Err(Failure::new(ExitCode::Error, "interrupted")),
        () = output::reader_gone() => Err(Failure::new(ExitCode::Error, "the demo's output was closed")),
        played = play(&mut cluster, arguments) => played,
    };
    let closed = cluster.close().await;
    let kept = if arguments.keep || played.is_err() || closed.is_err() { Some(folder.keep()) } else { None };
    if let Err(failure) = played.and(closed) {
        let logs = kept.map(|folder| folder.join("organism/logs").display().to_string());
        return Err(failure.hint(format!("the logs are in {}", logs.unwrap_or_default())));
    }
    if let Some(kept) = kept {
        output::write_text(&format!("\nthe organism's folder is {}\n", kept.display()))?;
    }
    output::write_text("\nevery assertion held\n")?;
    Ok(0)
}

async fn play(cluster: &mut DemoCluster, arguments: &DemoArguments) -> Result<(), Failure> {
    if arguments.worker {
        return worker::play(cluster).await;
    }
    print_scene("start an organism for a small shop: each process has its own keys, and a git gate protects main")?;
    let repository = shop::create(cluster)?;
    let strict = if arguments.mission { 0 } else { arguments.strict };
    cluster.create(repository.work(), &shop::OPTIONS)?;
    cluster.configure_verifiers(strict)?;
    cluster.start(shop::SERVICES).await?;
    if strict > DISSENTS_MAX {
        // So many verifiers reject the landing that it must be refused. Show that without the landing queue, because
        // the queue does not refuse a change that is only too large, but asks persons.
        return strict::play(cluster, &repository, strict).await;
    }
    cluster.start_queue().await?;
    if arguments.mission {
        return mission::play(cluster, &repository).await;
    }
    landing::land_first_commit(cluster, &repository, strict).await?;
    team::play(cluster, &repository).await?;
    landing::land_while_leader_dies(cluster, &repository).await?;
    shop::cheat(cluster, &repository).await?;
    stop::play(cluster, &repository).await?;
    evidence::audit(cluster, &repository).await
}
