//! Turns a command line into a running process, and the end of the process into an exit code.
//!
//! ```text
//!   --config, REDLATCH_…, --set ─▶ Config ─┬─ config print: 0
//!                                          └─▶ Files ─┬─ config check: tries folder and addresses, 0
//!                                                     └─▶ logs ─▶ diagnostics ─▶ start ─▶ run ─▶ SIGTERM: drain, 0
//!                                                                                          └─ fatal: at once, not 0
//! ```
//!
//! Nodes, verifiers, actuator and sentinel share this shell. Each implements [`Service`] for what differs. The
//! simulator does not use the shell: its processes have no command line, signals or supervisor.

mod preflight;
mod token;

use std::ffi::OsString;
use std::future::Future;
use std::io::Write;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use redlatch_base::Ignore;
use redlatch_base::config::{self, Sources};
use redlatch_base::exit::{self, ExitCode, Failure};
use redlatch_base::flaw::Flaw;
use redlatch_base::log_config::Logs;
use redlatch_base::transport::{Credentials, loopback_only};
use redlatch_base::validity::CertificateHealth;
use redlatch_base::{failpoint, private_memory};
use redlatch_base::{version, world};
use redlatch_types::pins::ReportedPins;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::diagnostics::{self, CertificateStatus, Condition, Diagnostics, GaugeName, Readiness};
use crate::logs;
use crate::supervisor::{self, Notification};

pub use preflight::HostResources;

/// How often a process that is not ready checks whether its reasons have changed, and logs new ones.
const READINESS_LOG_INTERVAL: Duration = Duration::from_secs(5);
/// How often the certificate's expiry is compared with the clock.
const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// Settings that have no effect. See docs/operate/deployment.md#settings-without-effect.
const FLAWS: GaugeName = GaugeName::new("redlatch_config_flaws_count");
/// What `config check` prints if the configured key differs from the key in the genesis (the first roster). The key may
/// belong to a later roster, or be wrong.
pub const LATER_ROSTER: &str = "the genesis names another key for this process: the start waits until the nodes show a later roster that \
     names this one";

/// One kind of process, for example a node or a verifier.
pub trait Service {
    /// The name of the binary.
    const NAME: &'static str;
    /// The description in `--help`.
    const ABOUT: &'static str;
    /// An existing setting as `KEY=VALUE`: the example in the help of `--set`.
    const EXAMPLE_SETTING: &'static str;
    /// After a fatal error, the process waits at most this long for threads that are blocked on a disk.
    const FATAL_SHUTDOWN_TIMEOUT: Duration = Duration::ZERO;

    /// The configuration file.
    type Config: DeserializeOwned + Serialize;
    /// The content of the files that the configuration names, checked.
    type Files;
    /// The process after its start.
    type Process;

    /// Returns the settings that the shell itself uses.
    fn settings(config: &Self::Config) -> ShellSettings<'_>;

    /// Returns the data folder and the addresses that `config check` tries.
    fn host_resources(_: &Self::Config) -> HostResources<'_> {
        HostResources::default()
    }

    /// Reads and checks every file that the configuration names. Changes nothing. Refuses everything that the start
    /// would refuse, so that `config check` can report it.
    ///
    /// # Errors
    /// [`Failure`] for the first file that is missing or contradicts the others.
    fn read(config: &Self::Config) -> Result<Self::Files, Failure>;

    /// Returns the process's certificate and key.
    fn credentials(files: &Self::Files) -> &Credentials;

    /// Returns additional lines for a successful `config check`.
    fn remarks(_: &Self::Files) -> Vec<String> {
        Vec::new()
    }

    /// Returns the settings with which the process can run, but which cannot work as written.
    fn flaws(_: &Self::Config, _: &Self::Files) -> Vec<Flaw> {
        Vec::new()
    }

    /// Returns the build and policy of the process, if the roster pins them.
    fn reported_pins(_: &Self::Files) -> Option<ReportedPins> {
        None
    }

    /// Returns the text whose SHA-256 the roster pins as the policy of the process. `None` if the process has no rules.
    ///
    /// # Errors
    /// [`Failure`] if a rule, or a file with rules, cannot be used.
    fn policy(_: &Self::Config) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    /// Starts the process and resolves when it serves. The shell drops this future if it receives a stop signal first.
    /// During the start, `/readyz` reports the condition `starting` as unmet. The service should keep that condition's
    /// text up to date with what the start waits for.
    ///
    /// # Errors
    /// [`Failure`], which ends the process.
    fn start(
        config: Self::Config,
        files: Self::Files,
        diagnostics: Diagnostics,
        starting: &Condition,
    ) -> impl Future<Output = Result<Self::Process, Failure>>;

    /// Serves until `stop` resolves, then lets open calls finish.
    ///
    /// # Errors
    /// [`Failure`] at once, if the process must not continue.
    fn run(process: Self::Process, stop: impl Future<Output = ()> + Send) -> impl Future<Output = Result<(), Failure>>;
}

/// The settings that the shell itself uses.
#[derive(Clone, Copy, Debug)]
pub struct ShellSettings<'a> {
    /// Format and filter of the log.
    pub logs: &'a Logs,
    /// The loopback address for health and metrics.
    pub diagnostics: SocketAddr,
}

#[derive(Parser)]
struct Arguments {
    /// The configuration file (or REDLATCH_CONFIG).
    #[arg(long, global = true, value_name = "PATH")]
    config: Option<PathBuf>,
    // `command` adds the help, with an example from the service.
    #[arg(long = "set", global = true, value_name = "KEY=VALUE")]
    settings: Vec<String>,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    /// Run the process (the default).
    Run,
    /// Look at the configuration without running.
    Config {
        #[command(subcommand)]
        what: ConfigCommand,
    },
}

#[derive(Clone, Copy, Subcommand)]
enum ConfigCommand {
    /// Check the configuration and every file it names.
    Check,
    /// Print the effective configuration.
    Print,
    /// Print the rules of the sentinel in the form that the roster pins.
    Policy,
}

/// The complete `main` of a service's binary.
pub fn main<S: Service>() -> std::process::ExitCode {
    match run::<S>(std::env::args_os()) {
        Ok(()) => ExitCode::Ok.into(),
        Err(failure) => failure.report(),
    }
}

/// Runs a command line that begins with the binary's name. Exits the process directly for `--help`, `--version` and an
/// invalid command line.
///
/// # Errors
/// [`Failure`], which must become the exit code.
pub fn run<S: Service>(arguments: impl IntoIterator<Item = OsString>) -> Result<(), Failure> {
    private_memory::protect()?;
    redlatch_base::sha256::use_ring();
    let matches = command::<S>().get_matches_from(arguments);
    let arguments =
        Arguments::from_arg_matches(&matches).map_err(|error| Failure::new(ExitCode::Usage, error.to_string()))?;
    let config: S::Config = config::load(&sources(&arguments)?)?;
    match arguments.command {
        Some(Command::Config { what }) => run_config_command::<S>(&config, what),
        Some(Command::Run) | None => serve::<S>(config),
    }
}

fn command<S: Service>() -> clap::Command {
    let help = format!("Sets one key above file and environment, e.g. {}", S::EXAMPLE_SETTING);
    let version: &str = if failpoint::is_observed() {
        format!("{} (test build: stops at failpoints)", version::text()).leak()
    } else {
        version::text()
    };
    Arguments::command()
        .name(S::NAME)
        .version(version)
        .about(S::ABOUT)
        .mut_arg("settings", |settings| settings.help(help))
}

fn sources(arguments: &Arguments) -> Result<Sources, Failure> {
    let mut sources = Sources::of_process(arguments.config.as_deref(), &[])?;
    for setting in &arguments.settings {
        let (key, value) = setting.split_once('=').ok_or_else(|| {
            let text = format!("--set {setting} is not KEY=VALUE");
            Failure::new(ExitCode::Usage, text)
        })?;
        sources = sources.flag(key, value);
    }
    Ok(sources)
}

fn run_config_command<S: Service>(config: &S::Config, what: ConfigCommand) -> Result<(), Failure> {
    let text = match what {
        ConfigCommand::Print => config::print(config)?,
        ConfigCommand::Policy => S::policy(config)?.ok_or_else(|| {
            let text = format!("{} has no rules, so it has no policy to print", S::NAME);
            Failure::new(ExitCode::Usage, text).hint("redlatch-sentinel config policy")
        })?,
        ConfigCommand::Check => {
            let files = S::read(config)?;
            let warnings = warnings(S::flaws(config, &files))?;
            let settings = S::settings(config);
            logs::filter(settings.logs)?;
            let diagnostics = loopback_only(settings.diagnostics)?;
            let already_running = preflight::run(&S::host_resources(config), diagnostics)?;
            let identity = S::credentials(&files).identity();
            let name = identity.short();
            let organism = identity.organism;
            let remarks = warnings.into_iter();
            let remarks = remarks.chain(certificate_remark(S::credentials(&files)));
            let remarks = remarks.chain(S::remarks(&files)).chain(already_running);
            let remarks = remarks.map(|it| it + "\n");
            format!("ok: {name} of organism {organism}\n{}{}", remarks.collect::<String>(), roster_pins::<S>(&files))
        }
    };
    std::io::stdout().lock().write_all(text.as_bytes()).ignore("a closed standard output is not an error of the check");
    Ok(())
}

/// Returns a warning for each flaw, for `config check`. If any flaw is not tolerated, fails with all flaws instead.
fn warnings(flaws: Vec<Flaw>) -> Result<Vec<String>, Failure> {
    let are_tolerated = flaws.iter().all(|it| it.is_tolerated);
    let texts = flaws.into_iter().map(|it| it.text);
    if are_tolerated {
        Ok(texts.map(|it| format!("warning: {it}")).collect())
    } else {
        Err(Failure::new(ExitCode::Usage, texts.collect::<Vec<_>>().join("\n")))
    }
}

/// Logs each flaw as an error, and counts the flaws for an alert.
fn report_flaws(flaws: &[Flaw], diagnostics: &Diagnostics) {
    for flaw in flaws {
        tracing::error!("a setting has no effect: {}", flaw.text);
    }
    let help = "Settings that cannot do what they say";
    diagnostics.metrics.gauge(FLAWS, help, &[]).set(flaws.len());
}

/// Returns a warning if the certificate has expired or soon will.
fn certificate_remark(credentials: &Credentials) -> Option<String> {
    match credentials.validity().health(world::now_unix_ms()) {
        CertificateHealth::Good => None,
        CertificateHealth::Warning(text) | CertificateHealth::Expired(text) => Some(format!("certificate: {text}")),
    }
}

/// Returns build and policy in the form that `redlatch root draft` reads. The offline root pins them in the roster.
fn roster_pins<S: Service>(files: &S::Files) -> String {
    S::reported_pins(files).map_or_else(String::new, |pins| {
        let build = pins.build;
        let builds = pins.builds;
        let policy = pins.policy;
        format!("build   {build}\nbuilds  {builds}\npolicy  {policy}\n")
    })
}

fn serve<S: Service>(config: S::Config) -> Result<(), Failure> {
    let files = S::read(&config)?;
    let settings = S::settings(&config);
    logs::install(settings.logs)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().map_err(|error| {
        let text = format!("cannot start the async runtime: {error}");
        Failure::new(ExitCode::Error, text)
    })?;
    let diagnostics = Diagnostics { descriptors: vec![redlatch_proto::FILE_DESCRIPTOR_SET], ..Diagnostics::default() };
    report_flaws(&S::flaws(&config, &files), &diagnostics);
    // Add this condition before the endpoint starts, because a process without conditions counts as ready.
    let starting = diagnostics.readiness.condition("start", "opening the store");
    let validity = S::credentials(&files).validity();
    let certificate_status = CertificateStatus::new(&diagnostics, &validity, world::now_unix_ms());
    // The endpoint starts outside `runtime`, because it has a runtime of its own.
    let _endpoint = diagnostics::start(settings.diagnostics, diagnostics.clone())?;
    let result = runtime.block_on(run_until_stopped::<S>(config, files, diagnostics, starting, certificate_status));
    if result.is_err() {
        // After a fatal error no task may acknowledge anything more.
        runtime.shutdown_timeout(S::FATAL_SHUTDOWN_TIMEOUT);
    }
    result
}

async fn run_until_stopped<S: Service>(
    config: S::Config,
    files: S::Files,
    diagnostics: Diagnostics,
    starting: Condition,
    certificate_status: CertificateStatus,
) -> Result<(), Failure> {
    let credentials = S::credentials(&files).clone();
    let identity = credentials.identity().short();
    // SIGHUP must already work during the start, because the start may wait for peers that accept this process only
    // with a new certificate.
    match signal(SignalKind::hangup()) {
        Ok(hangup) => drop(world::spawn(maintain_certificate(hangup, credentials, certificate_status))),
        Err(error) => tracing::warn!(%error, "SIGHUP will not reload the certificates"),
    }
    token::monitor(&diagnostics);
    if let Some(data) = S::host_resources(&config).data {
        diagnostics::disk::watch(&diagnostics, data);
    }
    let mut stop_signal = pin!(world::stop_signal());
    let readiness = diagnostics.readiness.clone();
    world::spawn(log_unmet_conditions(readiness.clone()));
    let process = tokio::select! {
        biased;
        () = &mut stop_signal => return Ok(()),
        started = S::start(config, files, diagnostics, &starting) => started?,
    };
    starting.met();
    world::spawn(supervisor::feed_watchdog());
    supervisor::notify(Notification::Ready).ignore("the process also works without its supervisor");
    let stop = async {
        stop_signal.await;
        supervisor::notify(Notification::Stopping).ignore("the process also works without a supervisor");
        // Add an unmet condition. The process is then not ready, so load balancers send no new calls while open calls
        // finish.
        readiness.condition("stop", "this process is stopping");
        tracing::info!("stopping: open calls may finish");
    };
    S::run(process, stop).await?;
    tracing::info!(%identity, "stopped");
    Ok(())
}

/// Logs each condition that keeps the process from being ready, until it is ready for the first time.
async fn log_unmet_conditions(readiness: Readiness) {
    let mut logged = Vec::new();
    loop {
        world::sleep(READINESS_LOG_INTERVAL).await;
        let unmet: Vec<_> = readiness.states().into_iter().filter(|it| it.unmet.is_some()).collect();
        if unmet.is_empty() {
            return;
        }
        for state in unmet.iter().filter(|it| !logged.contains(*it)) {
            let reason = state.unmet.as_deref().unwrap_or_default();
            tracing::warn!(condition = state.name, reason, "not ready yet");
        }
        logged = unmet;
    }
}

/// Reloads certificate, key and authority at every SIGHUP. Keeps logs and metrics current about the expiry.
async fn maintain_certificate(mut hangup: Signal, credentials: Credentials, certificate_status: CertificateStatus) {
    let mut logged = CertificateHealth::Good;
    loop {
        let validity = credentials.validity();
        let now_ms = world::now_unix_ms();
        certificate_status.show(&validity, now_ms);
        let health = validity.health(now_ms);
        // A warning is repeated once a day, because its text contains the remaining days, and so changes daily.
        if health != logged {
            match &health {
                CertificateHealth::Good => {}
                CertificateHealth::Warning(text) => tracing::warn!("certificate: {text}"),
                CertificateHealth::Expired(text) => tracing::error!("certificate: {text}"),
            }
            logged = health;
        }
        if let Ok(received) = world::timeout(CERTIFICATE_CHECK_INTERVAL, hangup.recv()).await {
            if received.is_none() {
                return;
            }
            let reloaded = credentials.reload();
            certificate_status.reloaded(reloaded.is_ok());
            match reloaded {
                Ok(()) => tracing::info!("certificates are read again"),
                Err(error) => {
                    tracing::error!(error = %exit::chain(&error), "the old certificates stay");
                }
            }
        }
    }
}
