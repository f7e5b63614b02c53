//! Starts, runs and stops the brain's service. [`shell`] handles its command line, configuration, logs and diagnostics.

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

use super::backend::DiskBackend;
use super::config::BrainConfig;
use super::garden_counts;
use super::listener::BrainEndpoint;
use super::runtime::Runtime;
use super::schedule::ScheduleLimits;
use super::watch::FactsWatcher;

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

struct BrainFiles {
    genesis: Genesis,
    credentials: Credentials,
}

struct BrainProcess {
    runtime: Arc<Runtime<DiskBackend>>,
    watch: FactsWatcher,
    socket: transport::Listener,
    listener: BrainEndpoint,
    backup: BackupTask,
    client: Client,
    readiness: Readiness,
    _data: DataFolder,
}

/// Copies the records to the backup folder, and reports a failure.
struct BackupTask {
    folder: PathBuf,
    condition: Condition,
    failing: Gauge,
}

impl BackupTask {
    async fn update(&self, runtime: &Arc<Runtime<DiskBackend>>) {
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

    async fn run(&self, runtime: &Arc<Runtime<DiskBackend>>) {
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
    type Files = BrainFiles;
    type Process = BrainProcess;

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
        Ok(BrainFiles { genesis, credentials })
    }

    fn flaws(config: &BrainConfig, _: &Self::Files) -> Vec<Flaw> {
        Addresses::default().table("nodes", &config.nodes).flaws(&config.genesis)
    }

    fn credentials(files: &Self::Files) -> &Credentials {
        &files.credentials
    }

    async fn start(
        config: BrainConfig,
        BrainFiles { genesis, credentials }: Self::Files,
        diagnostics: Diagnostics,
        _: &Condition,
    ) -> Result<BrainProcess, Failure> {
        let data = DataFolder::open(&config.data)?;
        let folder = config.data.clone();
        let parsers = crate::parsers();
        let mut disk = world::blocking(move || DiskBackend::open(&folder, parsers)).await?;
        disk.stores.quota_bytes = config.quota_bytes;
        let limits = ScheduleLimits {
            workers: config.workers,
            queue: config.queue,
            loaded_max: config.loaded_max,
            job_ms: config.job_seconds * 1_000,
        };
        let runtime = Runtime::new(disk, limits, &diagnostics);
        let limits = transport::Limits { calls_per_caller_max: CALLS_PER_CALLER_MAX, ..transport::Limits::default() };
        let roles = [Role::Client, Role::Operator, Role::Runner];
        let socket = transport::Listener::bind(config.listen.clients, &credentials, &roles, limits).await?;
        let client = Client::of_files(config.client(), genesis, credentials).map_err(|failure| Failure {
            code: failure.code,
            text: failure.text,
            hint: failure.hint,
        })?;
        let readiness = diagnostics.readiness.clone();
        let organism = readiness.condition("organism", "not asked yet");
        let (watch, facts_handle) =
            FactsWatcher::new(&client, Arc::clone(&runtime), organism, BuildAlarm::new(&diagnostics));
        let backup = BackupTask {
            folder: config.backup,
            condition: readiness.condition_of(readiness.routines().add(BACKUP_PLAN, ""), "not copied yet"),
            failing: diagnostics.metrics.gauge(BACKUP_FAILING, "1 if the last backup has failed.", &[]),
        };
        let listener = BrainEndpoint { runtime: Arc::clone(&runtime), facts_handle, metrics: diagnostics.metrics };
        tracing::info!(address = %config.listen.clients, "running");
        Ok(BrainProcess { runtime, watch, socket, listener, backup, client, readiness, _data: data })
    }

    async fn run(process: BrainProcess, stop: impl Future<Output = ()> + Send) -> Result<(), Failure> {
        let BrainProcess { runtime, watch, socket, listener, backup, client, readiness, _data } = process;
        let facts_handle = listener.facts_handle.clone();
        let ended = tokio::select! {
            biased;
            ended = transport::serve(socket, listener.routes(), stop) => ended,
            () = garden_counts::run(&runtime, &facts_handle, &readiness) => Ok(()),
            never = Box::pin(keep_reporting(readiness.routines(), |it| client.send_report(it))) => never,
            _ = async { futures::join!(Arc::clone(&runtime).run(), Box::pin(watch.run()), backup.run(&runtime)) } => Ok(()),
        };
        runtime.drain().await;
        backup.update(&runtime).await;
        Ok(ended?)
    }
}
