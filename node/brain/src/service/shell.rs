//! Starts, runs and stops the brain's service. It implements the trait `Service` for the *shell*: the common code of
//! all redlatch services, which handles the command line, the configuration, logs and diagnostics.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::flaw::{Addresses, Flaw};
use redlatch_base::routine::RoutinePlan;
use redlatch_base::transport::{self, Credentials};
use redlatch_base::{Role, setup, world};
use redlatch_brain_memory::BACKUP_BYTES_MAX;
use redlatch_client::Client;
use redlatch_client::config::is_unset;
use redlatch_service::build_alarm::BuildAlarm;
use redlatch_service::diagnostics::{Condition, Diagnostics, Gauge, GaugeName, Readiness, keep_reporting};
use redlatch_service::shell::{self, HostResources, Service, ShellSettings};
use redlatch_service::store::DataFolder;
use redlatch_types::records::Genesis;

use super::backend::Disk;
use super::config::BrainConfig;
use super::gardener;
use super::listener::Listener;
use super::runtime::Runtime;
use super::schedule::Limits;
use super::watch::Watch;

/// How often changed records are copied to the backup.
const BACKUP_INTERVAL: Duration = Duration::from_secs(10);
const BACKUP_PLAN: RoutinePlan = RoutinePlan::new("backup", "back up its records");
/// The most calls that one subject may have open at the same time.
const CALLS_PER_CALLER_MAX: usize = 32;

/// 1 if the last backup of the records has failed.
const BACKUP_FAILING: GaugeName = GaugeName::new("redlatch_brain_failing_backups_count");

/// Runs the command line that follows `serve`.
pub fn main(arguments: impl IntoIterator<Item = OsString>) -> std::process::ExitCode {
    let ended = shell::run::<BrainService>([BrainService::NAME.into()].into_iter().chain(arguments));
    ended.map_or_else(|failure| failure.report(), |()| ExitCode::Ok.into())
}

struct BrainService;

struct Process {
    runtime: Arc<Runtime<Disk>>,
    watch: Watch,
    socket: transport::Listener,
    listener: Listener,
    backup: Backup,
    client: Client,
    readiness: Readiness,
    _data: DataFolder,
}

/// Copies the records to the backup folder, and reports a failure.
struct Backup {
    folder: PathBuf,
    condition: Condition,
    failing: Gauge,
}

impl Backup {
    async fn update(&self, runtime: &Arc<Runtime<Disk>>) {
        if is_unset(&self.folder) {
            return self.condition.met();
        }
        let runtime = Arc::clone(runtime);
        let folder = self.folder.clone();
        let copied = world::blocking(move || runtime.backend().stores.back_up(&folder)).await;
        self.failing.set(u8::from(copied.is_err()));
        match copied {
            Ok(()) => self.condition.met(),
            Err(failure) => self.condition.failing(failure.text),
        }
    }

    async fn run(&self, runtime: &Arc<Runtime<Disk>>) {
        loop {
            self.update(runtime).await;
            world::sleep(BACKUP_INTERVAL).await;
        }
    }
}

impl Service for BrainService {
    const NAME: &'static str = "redlatch-brain serve";
    const ABOUT: &'static str = "The brain of a redlatch organism: answers questions about its repositories";
    const EXAMPLE_SETTING: &'static str = "workers=4";

    type Config = BrainConfig;
    type Files = (Genesis, Credentials);
    type Process = Process;

    fn settings(config: &BrainConfig) -> ShellSettings<'_> {
        ShellSettings { logs: &config.logs, diagnostics: config.listen.diagnostics }
    }

    fn host_resources(config: &BrainConfig) -> HostResources<'_> {
        HostResources { data: Some(&config.data), addresses: vec![config.listen.clients] }
    }

    fn read(config: &BrainConfig) -> Result<Self::Files, Failure> {
        let usage = |text: String| Err(Failure::new(ExitCode::Usage, text));
        if is_unset(&config.data) {
            return usage("`data` is not set".to_owned());
        }
        // Each entry is a configuration key, its value, and its maximum.
        let numbers = [
            ("workers", config.workers as u64, 64),
            ("queue", config.queue as u64, 4_096),
            ("loaded_max", config.loaded_max as u64, 1_024),
            ("job_seconds", config.job_seconds, 86_400),
            ("quota_bytes", config.quota_bytes, BACKUP_BYTES_MAX),
        ];
        if let Some((key, _, most)) = numbers.into_iter().find(|&(_, value, most)| !(1..=most).contains(&value)) {
            return usage(format!("`{key}` must be 1 to {most}"));
        }
        let genesis = setup::read_genesis(&config.genesis)?.record().clone();
        let credentials = Credentials::load(&config.tls)?;
        let identity = credentials.identity();
        if identity.role != Role::Brain {
            return usage(format!("the certificate is that of {}, and not of a brain", identity.short()));
        }
        Ok((genesis, credentials))
    }

    fn flaws(config: &BrainConfig, _: &Self::Files) -> Vec<Flaw> {
        Addresses::default().table("nodes", &config.nodes).flaws(&config.genesis)
    }

    fn credentials(files: &Self::Files) -> &Credentials {
        &files.1
    }

    async fn start(
        config: BrainConfig,
        (genesis, credentials): Self::Files,
        diagnostics: Diagnostics,
        _: &Condition,
    ) -> Result<Process, Failure> {
        let data = DataFolder::open(&config.data)?;
        let folder = config.data.clone();
        let parsers = crate::parsers();
        let mut disk = world::blocking(move || Disk::open(&folder, parsers)).await?;
        disk.stores.quota_bytes = config.quota_bytes;
        let limits = Limits {
            workers: config.workers,
            queue: config.queue,
            loaded_max: config.loaded_max,
            job_ms: config.job_seconds * 1_000,
        };
        let runtime = Runtime::new(disk, limits, &diagnostics);
        let limits = transport::Limits { calls_per_caller_max: CALLS_PER_CALLER_MAX, ..transport::Limits::default() };
        let roles = [Role::Client, Role::Operator, Role::Runner];
        let socket = transport::Listener::bind(config.listen.clients, &credentials, &roles, limits).await?;
        let client = Client::of_files(config.client(), genesis, credentials).map_err(|it| Failure {
            code: it.code,
            text: it.text,
            hint: it.hint,
        })?;
        let readiness = diagnostics.readiness.clone();
        let organism = readiness.condition("organism", "not asked yet");
        let (watch, asker) = Watch::new(&client, Arc::clone(&runtime), organism, BuildAlarm::new(&diagnostics));
        let backup = Backup {
            folder: config.backup,
            condition: readiness.condition_of(readiness.routines().add(BACKUP_PLAN, ""), "not copied yet"),
            failing: diagnostics.metrics.gauge(BACKUP_FAILING, "1 if the last backup has failed.", &[]),
        };
        let listener = Listener { runtime: Arc::clone(&runtime), asker, metrics: diagnostics.metrics };
        tracing::info!(address = %config.listen.clients, "running");
        Ok(Process { runtime, watch, socket, listener, backup, client, readiness, _data: data })
    }

    async fn run(process: Process, stop: impl Future<Output = ()> + Send) -> Result<(), Failure> {
        let Process { runtime, watch, socket, listener, backup, client, readiness, _data } = process;
        let asker = listener.asker.clone();
        let ended = tokio::select! {
            biased;
            ended = transport::serve(socket, listener.routes(), stop) => ended,
            () = gardener::run(&runtime, &asker, &readiness) => Ok(()),
            never = Box::pin(keep_reporting(readiness.routines(), |it| client.send_report(it))) => never,
            _ = async { futures::join!(Arc::clone(&runtime).run(), Box::pin(watch.run()), backup.run(&runtime)) } => Ok(()),
        };
        runtime.drain().await;
        backup.update(&runtime).await;
        Ok(ended?)
    }
}
