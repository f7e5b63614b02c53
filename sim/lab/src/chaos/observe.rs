//! `redlatch chaos --observe`: lands commits on the user's own organism, and records what happens, so that the promises
//! can be checked afterwards. This mode injects no faults. The user injects them during the run.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use futures::future::join_all;
use redlatch_admin::dev;
use redlatch_base::exit::ExitCode;
use redlatch_base::world;
use redlatch_client::git::Git;
use redlatch_client::{Client, Failure};
use redlatch_terminal::CommonOptions;
use redlatch_terminal::output::note;
use redlatch_types::Name;
use tokio::sync::Notify;

use super::agent::{self, CommandPrefix, LandingAgent, ReceiptSource};
use super::observer::{ChaosObserver, read_tips};
use super::page;
use super::race::{RedRace, RedScopeKind};
use super::record::{Gap, RunRecord, RunRecorder};
use super::system::{self, failed};

/// The default of a gate's `freshness_ms`.
pub(super) const FRESHNESS_MS: u64 = 2_000;
const AGENT_PAUSE: Duration = Duration::from_secs(1);
const TIPS_INTERVAL: Duration = Duration::from_millis(500);
/// With `--red-by`: how long the officer waits for each step of the landing that its RED is to race.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);
const HEADING: &str = "On your own organism";

#[derive(Args)]
#[command(next_help_heading = HEADING)]
pub(super) struct ObserveOptions {
    /// Inject no fault. Land empty commits as the agent of your configuration, and check the promises.
    #[arg(long, requires_all = ["repo", "branches"])]
    pub(super) observe: bool,
    /// Path or URL of the gated repository.
    #[arg(long, value_name = "URL_OR_PATH", requires = "observe")]
    repo: Option<String>,
    /// The repository's name in grants. Not needed if the agent may use only one repository.
    #[arg(long, value_name = "NAME", requires = "observe")]
    repository: Option<Name>,
    /// A branch on which nothing else lands during the run; may be repeated.
    #[arg(long = "branch", value_name = "NAME", requires = "observe")]
    branches: Vec<String>,
    /// Configuration of a runner that attests each commit. With --dir, the organism's runner does.
    #[arg(long, value_name = "PATH", requires = "observe")]
    runner: Option<PathBuf>,
    /// At the end, raise one RED on the agent, as the operator with this configuration. Persons must reset it.
    #[arg(long, value_name = "PATH", requires = "observe")]
    red_by: Option<PathBuf>,
    /// The git gate's freshness_ms.
    #[arg(long, value_name = "MS", default_value_t = FRESHNESS_MS, requires = "observe")]
    freshness_ms: u64,
}

/// Lets the agents land commits for `time`, and returns the record of the run.
pub(super) async fn run(
    arguments: &ObserveOptions,
    time: Duration,
    common: &CommonOptions,
) -> Result<RunRecord, Failure> {
    let client = common.current_client("agent").await?;
    let officer = arguments.red_by.as_ref().map(|it| officer(it, common)).transpose()?;
    let (signer, in_force) = client.signer().await?;
    if !in_force.stops.is_empty() {
        let failure = Failure::new(ExitCode::Refused, "refused: frozen: something is stopped already");
        return Err(failure.hint("see redlatch status, and reset the stop first"));
    }
    let first_position = client.signed_status().await?.record().tree_size;
    let record = RunRecord { freshness: arguments.freshness_ms, ..RunRecord::default() };
    let observer = ChaosObserver::start(&client, first_position, record)?;
    let recorder = &observer.recorder;
    let folder = tempfile::tempdir().map_err(|error| failed(format!("cannot create a temporary folder: {error}")))?;
    let agents = agents(arguments, common, attester(arguments, common).await?.as_ref(), folder.path())?;
    // Fail at once if the repository cannot be read. The later reads of the tips ignore errors.
    tips(&agents).await?;
    read_tips(recorder, async || tips(&agents).await.ok()).await;
    note("landing; inject your faults now");
    let race = officer.as_ref().map(|officer| RedRace {
        officer,
        resource: &agents[0].branch,
        subject: signer.subject.subject_id.clone(),
        scope: RedScopeKind::Subject,
        gap: Gap::Claim,
        step_timeout: STEP_TIMEOUT,
    });
    let is_interrupted = tokio::select! {
        biased;
        () = dev::stopped() => true,
        () = watch_tips(recorder, &agents) => false,
        played = play(recorder, &agents, time, race) => played.map(|()| false)?,
    };
    note("checking the journals");
    read_tips(recorder, async || tips(&agents).await.ok()).await;
    recorder.write(|record| record.is_interrupted = is_interrupted);
    observer.read_journals().await;
    Ok(recorder.finish())
}

fn officer(config: &Path, common: &CommonOptions) -> Result<Client, Failure> {
    let config = Some(config.to_owned());
    CommonOptions { config, ..common.clone() }.client("operator")
}

/// The runner that signs for the empty commits, if the options name one.
async fn attester(arguments: &ObserveOptions, common: &CommonOptions) -> Result<Option<ReceiptSource>, Failure> {
    if arguments.runner.is_none() && common.dir.is_none() {
        return Ok(None);
    }
    let options = CommonOptions { config: arguments.runner.clone(), subject: None, ..common.clone() };
    let runner = options.current_client("runner").await?;
    let (signer, _) = runner.signer().await?;
    let repository = match (&arguments.repository, &signer.subject.scopes[..]) {
        (Some(name), _) | (None, [name]) => name.clone(),
        (None, _) => return Err(Failure::usage("choose one of the runner's repositories with --repository")),
    };
    Ok(Some(ReceiptSource::Key { runner: Box::new(runner), repository }))
}

/// Creates one simulated agent for each branch. All of them act as the same subject.
fn agents(
    arguments: &ObserveOptions,
    common: &CommonOptions,
    runner: Option<&ReceiptSource>,
    folder: &Path,
) -> Result<Vec<LandingAgent>, Failure> {
    let tool = system::sibling("redlatch")?;
    let caller = |config: Option<&PathBuf>, subject: &str| -> Option<CommandPrefix> {
        let options: Vec<OsString> = match (config, &common.dir) {
            (Some(config), _) => vec!["--config".into(), config.into()],
            (None, Some(dir)) => vec!["--dir".into(), dir.into(), "--as".into(), subject.into()],
            (None, None) => return None,
        };
        Some([tool.clone().into()].into_iter().chain(options).collect())
    };
    let repo = arguments.repo.clone().unwrap_or_default();
    // Git runs in other folders, where a relative path would name another repository.
    let repo = std::fs::canonicalize(&repo).map_or(repo, |it| it.display().to_string());
    let mut destination = vec!["--repo".to_owned(), repo.clone()];
    destination.extend(arguments.repository.iter().flat_map(|name| ["--repository".to_owned(), name.to_string()]));
    let subject = common.subject.as_deref().unwrap_or("agent");
    let agent = |(number, branch): (usize, &String)| LandingAgent {
        caller: caller(common.config.as_ref(), subject).unwrap_or_else(|| vec![tool.clone().into()]),
        runner: runner.cloned(),
        branch: format!("refs/heads/{}", branch.trim_start_matches("refs/heads/")),
        file: None,
        source: repo.clone(),
        destination: destination.clone(),
        folder: folder.join(number.to_string()),
        wake: Notify::new(),
    };
    arguments.branches.iter().enumerate().map(agent).map(LandingAgent::begin).collect()
}

/// Lets all agents land commits until `time` has passed. Each agent makes at least one attempt, and finishes the
/// attempt that it has begun. If there is a `race`, its RED then races one more landing of the first agent.
async fn play(
    recorder: &RunRecorder,
    agents: &[LandingAgent],
    time: Duration,
    race: Option<RedRace<'_>>,
) -> Result<(), Failure> {
    let attempt = async |agent: &LandingAgent| {
        agent.attempt(recorder, &[]).await;
        let last = recorder.read(|record| record.attempts.iter().rfind(|it| it.branch == agent.branch).cloned());
        if let Some(last) = last {
            let took = page::span(Some((last.ended - last.begun).into()));
            let result = last.answer.map_or_else(|why| why, |_| "landed".to_owned());
            note(&format!("{:>6}  {}  {took:>7}  {result}", page::clock(last.ended), last.branch));
        }
    };
    let land = async |agent| {
        attempt(agent).await;
        while recorder.elapsed() + AGENT_PAUSE < time {
            world::sleep(AGENT_PAUSE).await;
            attempt(agent).await;
        }
    };
    join_all(agents.iter().map(land)).await;
    match race {
        Some(race) => {
            let (raced, ()) = tokio::join!(race.run(recorder), attempt(&agents[0]));
            raced
        }
        None => Ok(()),
    }
}

async fn watch_tips(recorder: &RunRecorder, agents: &[LandingAgent]) {
    loop {
        world::sleep(TIPS_INTERVAL).await;
        read_tips(recorder, async || tips(agents).await.ok()).await;
    }
}

/// Reads the branch of each agent. Returns pairs of branch and commit.
async fn tips(agents: &[LandingAgent]) -> Result<Vec<(String, String)>, Failure> {
    let mut tips = Vec::new();
    for agent in agents {
        let git = Git::in_folder(&agent.folder);
        let source = agent.source.clone();
        let branch = agent.branch.clone();
        let tip = world::blocking(move || agent::tip(&git, &source, &branch)).await?;
        tips.push((agent.branch.clone(), tip));
    }
    Ok(tips)
}
