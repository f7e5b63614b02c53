//! Starts and stops `redlatch-runner`, as a `Service` in the frame that all of redlatch's services share.
//!
//! If a provider is configured, the process becomes a worker or reviewer. Otherwise it runs checks.

use std::io::Write;
use std::sync::{Arc, Weak};
use std::time::Duration;

use crate::agent::{AgentHandler, Provider, ProviderSettings};
use crate::config::{RunnerConfig, SandboxConfig};
use crate::handler::RunnerHandler;
use crate::job_loop::{JobHandler, JobLoop};
use crate::measure::MeasureLoop;
use crate::proxy::ProxyDialer;
use crate::sandbox::{Bubblewrap, listen_if_asked, probe};
use crate::trial::from_client_failure;
use futures::future::BoxFuture;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::flaw::{Addresses, Flaw};
use redlatch_base::transport::Credentials;
use redlatch_base::{Role, keys, setup, world};
use redlatch_client::Client;
use redlatch_client::client::random;
use redlatch_service::build_alarm::BuildAlarm;
use redlatch_service::diagnostics::{Condition, Diagnostics};
use redlatch_service::shell::{HostResources, Service, ShellSettings};
use redlatch_service::store::DataFolder;
use redlatch_types::records::Genesis;

/// Most jobs at a time.
const SLOTS_MAX: usize = 256;
/// How often the runner compares its build with the roster.
const BUILD_INTERVAL: Duration = Duration::from_secs(5);
/// How often a stopping runner checks whether its jobs have ended.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Runs the program `redlatch-runner` with the arguments of this process.
pub fn main() -> std::process::ExitCode {
    if let Some(code) = listen_if_asked() {
        return code;
    }
    match &Vec::from_iter(std::env::args_os())[..] {
        [_, command, request] if command == redlatch_client::trial::COMMAND => {
            match crate::trial::run(request.as_ref()) {
                Ok(()) => std::process::ExitCode::SUCCESS,
                Err(failure) => failure.report(),
            }
        }
        [_, command] if command == "probe" => match print_probe() {
            Ok(()) => std::process::ExitCode::SUCCESS,
            Err(error) => Failure::new(ExitCode::Error, format!("cannot print the result: {error}")).report(),
        },
        _ => redlatch_service::shell::main::<RunnerProgram>(),
    }
}

/// `redlatch-runner probe`, with which `redlatch dev` asks whether a sandbox starts on this host. Prints JSON: `null`
/// if it does, and otherwise the reason and the remedy.
fn print_probe() -> std::io::Result<()> {
    let obstacle =
        probe(&SandboxConfig::default(), &[]).err().map(|failure| (failure.text, failure.hint.unwrap_or_default()));
    std::io::stdout().write_all(&serde_json::to_vec(&obstacle)?)
}

struct RunnerProgram;

/// What the runner has read and checked before it starts.
struct RunnerFiles {
    genesis: Genesis,
    credentials: Credentials,
    provider: Option<ProviderSettings>,
}

struct RunnerProcess {
    job_loop: JobLoop,
    /// Each running job holds a strong reference, so the count tells a stopping runner when all jobs have ended.
    handler: Weak<dyn JobHandler>,
    background_tasks: BoxFuture<'static, ()>,
    build_watch: BoxFuture<'static, ()>,
    _data: DataFolder,
}

/// Regularly compares this executable's build with the builds that the roster lists, and updates the alarm. Never
/// returns.
async fn watch_build(client: Client, alarm: BuildAlarm) {
    loop {
        if let Some(warning) = client.for_call().await.ok().and_then(|current| alarm.update(current.rosters().roster()))
        {
            tracing::warn!("{warning}");
        }
        world::sleep(world::poll_pause(BUILD_INTERVAL)).await;
    }
}

impl Service for RunnerProgram {
    const NAME: &'static str = "redlatch-runner";
    const ABOUT: &'static str = "The runner of a redlatch organism: runs checks, workers and reviewers in a sandbox";
    const EXAMPLE_SETTING: &'static str = "slots=4";

    type Config = RunnerConfig;
    type Files = RunnerFiles;
    type Process = RunnerProcess;

    fn settings(config: &RunnerConfig) -> ShellSettings<'_> {
        ShellSettings { logs: &config.logs, diagnostics: config.listen.diagnostics }
    }

    fn host_resources(config: &RunnerConfig) -> HostResources<'_> {
        HostResources { data: Some(&config.data), addresses: Vec::new() }
    }

    fn read(config: &RunnerConfig) -> Result<RunnerFiles, Failure> {
        let usage = |text: String| Err(Failure::new(ExitCode::Usage, text));
        if config.data.as_os_str().is_empty() {
            return usage("`data` is not set".to_owned());
        }
        if !(1..=SLOTS_MAX).contains(&config.slots) {
            return usage(format!("`slots` must be 1 to {SLOTS_MAX}"));
        }
        let genesis = setup::read_genesis(&config.genesis)?.record().clone();
        let credentials = Credentials::load(&config.tls)?;
        let identity = credentials.identity();
        let provider = ProviderSettings::of(config).map_err(from_client_failure)?;
        let (role, name) = match provider {
            Some(_) => (Role::Client, "an agent"),
            None => (Role::Runner, "a runner"),
        };
        if identity.role != role {
            return usage(format!("the certificate is that of {}, and not of {name}", identity.short()));
        }
        keys::load_key(&config.signing_key)?;
        // The secrets that no sandboxed command may be able to read.
        let mut hidden = vec![config.signing_key.as_path(), &config.tls.key, &config.data];
        for (name, ci) in &config.ci {
            let invalid = |failure: Failure| Failure::new(ExitCode::Usage, format!("`ci.{name}`: {}", failure.text));
            ci.open().map_err(|failure| invalid(failure).hint("check its keys `url`, `forge` and `token_file`"))?;
            hidden.push(&ci.token_file);
        }
        hidden.extend(provider.iter().filter_map(ProviderSettings::key_file));
        // This only validates the addresses. The sandbox creates its own dialer later.
        ProxyDialer::new(&config.sandbox.private_addresses)?;
        probe(&config.sandbox, &hidden)?;
        Ok(RunnerFiles { genesis, credentials, provider })
    }

    fn flaws(config: &RunnerConfig, files: &RunnerFiles) -> Vec<Flaw> {
        let mut flaws = Addresses::default().table("nodes", &config.nodes).flaws(&config.genesis);
        flaws.extend(files.provider.iter().flat_map(ProviderSettings::flaws));
        flaws
    }

    fn credentials(files: &RunnerFiles) -> &Credentials {
        &files.credentials
    }

    async fn start(
        config: RunnerConfig,
        files: RunnerFiles,
        diagnostics: Diagnostics,
        _: &Condition,
    ) -> Result<RunnerProcess, Failure> {
        let data = DataFolder::open(&config.data)?;
        let mut sandbox = config.sandbox.clone();
        sandbox.network |= files.provider.as_ref().is_some_and(ProviderSettings::needs_network);
        sandbox.network &= !files.provider.as_ref().is_some_and(ProviderSettings::needs_proxy);
        let sandbox = Bubblewrap::new(sandbox, &[&config.data], &config.data)?;
        // A worker or reviewer has one slot, because the duties of a run must be done one after the other.
        let slots = if files.provider.is_some() { 1 } else { config.slots };
        let client =
            Client::of_files(config.client(), files.genesis, files.credentials).map_err(from_client_failure)?;
        let build_watch = Box::pin(watch_build(client.clone(), BuildAlarm::new(&diagnostics)));
        let (handler, background_tasks): (Arc<dyn JobHandler>, BoxFuture<'_, ()>) = match files.provider {
            Some(settings) => {
                let readiness = diagnostics.readiness.condition("provider", "not tried yet");
                let provider = Arc::new(Provider::start(settings, sandbox, readiness).await);
                let agent = AgentHandler::new(client.clone(), Arc::clone(&provider), &config.data)?;
                let background_tasks = async move {
                    futures::join!(provider.watch_readiness(), client.keep_reporting_build());
                };
                (Arc::new(agent), Box::pin(background_tasks))
            }
            None => {
                let measuring = MeasureLoop::new(client.clone(), &diagnostics).map_err(from_client_failure)?;
                let handler = Arc::new(RunnerHandler::new(client, sandbox, config, measuring));
                (handler.clone(), Box::pin(handler.run_background_tasks(diagnostics.readiness.routines().clone())))
            }
        };
        world::spawn(redlatch_client::git::report_slow_calls(diagnostics.readiness.routines().clone()));
        let job_loop = JobLoop::new(Arc::clone(&handler), slots, random(), &diagnostics);
        tracing::info!(slots, "running");
        Ok(RunnerProcess { job_loop, handler: Arc::downgrade(&handler), background_tasks, build_watch, _data: data })
    }

    async fn run(process: RunnerProcess, stop: impl Future<Output = ()> + Send) -> Result<(), Failure> {
        // A stop aborts the running jobs. The leader then gives them to other runners.
        tokio::select! {
            biased;
            () = stop => {}
            () = process.job_loop.run() => {}
            () = process.background_tasks => {}
            () = process.build_watch => {}
        }
        // Wait until all jobs are gone. An aborted job may still be waiting for git, and its next timer would panic if
        // the runtime had shut down by then.
        while process.handler.strong_count() > 0 {
            world::sleep(STOP_POLL_INTERVAL).await;
        }
        Ok(())
    }
}
