//! Runs the actuator as a program. Tells `redlatch_service::shell` how to read the actuator's files, and how to start
//! and run it.

use std::future::Future;

use crate::config::ActuatorFiles;
use crate::store::knows_no_journal;
use crate::{ActuatorConfig, ActuatorParts, ActuatorProcess};
use redlatch_base::exit::Failure;
use redlatch_base::flaw::{Addresses, Flaw};
use redlatch_base::transport::{Credentials, Dialer};
use redlatch_base::{build_id, world};
use redlatch_link::founding;
use redlatch_service::diagnostics::{Condition, Diagnostics};
use redlatch_service::shell::{HostResources, LATER_ROSTER, Service, ShellSettings};
use redlatch_service::store::{DataFolder, RedbStore};
use redlatch_types::pins::ReportedPins;

/// Runs the program `redlatch-actuator` with the arguments of this process.
pub fn main() -> std::process::ExitCode {
    redlatch_service::shell::main::<Actuator>()
}

/// The actuator as a service of the operating system.
pub struct Actuator;

impl Service for Actuator {
    const NAME: &'static str = "redlatch-actuator";
    const ABOUT: &'static str = "The actuator of a redlatch organism";
    const EXAMPLE_SETTING: &'static str = "listen.red=127.0.0.1:7700";

    type Config = ActuatorConfig;
    type Files = ActuatorFiles;
    type Process = ActuatorProcess;

    fn settings(config: &ActuatorConfig) -> ShellSettings<'_> {
        ShellSettings { logs: &config.logs, diagnostics: config.listen.diagnostics }
    }

    fn host_resources(config: &ActuatorConfig) -> HostResources<'_> {
        HostResources { data: Some(&config.data), addresses: vec![config.listen.red, config.listen.hold] }
    }

    fn read(config: &ActuatorConfig) -> Result<ActuatorFiles, Failure> {
        Ok(ActuatorFiles::read(config)?)
    }

    fn flaws(config: &ActuatorConfig, _: &ActuatorFiles) -> Vec<Flaw> {
        Addresses::default().table("nodes", &config.nodes).flaws(&config.genesis)
    }

    fn credentials(files: &ActuatorFiles) -> &Credentials {
        &files.credentials
    }

    fn remarks(files: &ActuatorFiles) -> Vec<String> {
        let key_remark = (!files.is_in_genesis).then(|| LATER_ROSTER.to_owned());
        key_remark.into_iter().collect()
    }

    fn reported_pins(files: &ActuatorFiles) -> Option<ReportedPins> {
        Some(files.reported_pins)
    }

    async fn start(
        config: ActuatorConfig,
        files: ActuatorFiles,
        diagnostics: Diagnostics,
        _: &Condition,
    ) -> Result<ActuatorProcess, Failure> {
        let data = config.data;
        let store = world::blocking(move || RedbStore::open_reserved(DataFolder::open(&data)?)).await?;
        let dialer = Dialer::new(files.credentials.clone());
        let shared_store = store.clone();
        let is_empty = move || knows_no_journal(&shared_store);
        founding::agree(&config.genesis, &files.genesis, dialer, &config.nodes, files.key.clone(), is_empty)?;
        let name = files.credentials.identity().short();
        let process = ActuatorProcess::start(ActuatorParts {
            store,
            genesis: files.genesis,
            policy: files.policy,
            key: files.key,
            reported_pins: files.reported_pins,
            credentials: files.credentials,
            red_line: config.listen.red,
            hold_line: config.listen.hold,
            nodes: config.nodes,
            rng: world::rng(),
            metrics: diagnostics.metrics,
            readiness: diagnostics.readiness,
        })
        .await?;
        tracing::info!(
            actuator = %name,
            red = %process.red_line(),
            hold = %process.hold_line(),
            build_id = build_id::build_id(),
            "running"
        );
        Ok(process)
    }

    async fn run(process: ActuatorProcess, stop: impl Future<Output = ()> + Send) -> Result<(), Failure> {
        Ok(process.run(stop).await?)
    }
}
