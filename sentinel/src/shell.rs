//! Runs the sentinel as a program. Tells `redlatch_service::shell` how to check the sentinel's configuration, and how
//! to start and run it.

use std::future::Future;

use crate::config::{SentinelFiles, policy_text};
use crate::store::knows_no_journal;
use crate::{SentinelConfig, SentinelParts, SentinelProcess};
use redlatch_base::exit::Failure;
use redlatch_base::flaw::{Addresses, Flaw};
use redlatch_base::transport::{Credentials, Dialer};
use redlatch_base::{build_id, setup, world};
use redlatch_link::founding;
use redlatch_service::diagnostics::{Condition, Diagnostics};
use redlatch_service::shell::{HostResources, LATER_ROSTER, Service, ShellSettings};
use redlatch_service::store::{DataFolder, RedbStore, is_new};
use redlatch_types::pins::ReportedPins;

/// Runs the program `redlatch-sentinel` with the arguments of this process.
pub fn main() -> std::process::ExitCode {
    redlatch_service::shell::main::<Sentinel>()
}

/// The sentinel as a service of the operating system.
pub struct Sentinel;

impl Service for Sentinel {
    const NAME: &'static str = "redlatch-sentinel";
    const ABOUT: &'static str = "The sentinel of a redlatch organism";
    const EXAMPLE_SETTING: &'static str = "listen.service=127.0.0.1:7600";

    type Config = SentinelConfig;
    type Files = SentinelFiles;
    type Process = SentinelProcess;

    fn settings(config: &SentinelConfig) -> ShellSettings<'_> {
        ShellSettings { logs: &config.logs, diagnostics: config.listen.diagnostics }
    }

    fn host_resources(config: &SentinelConfig) -> HostResources<'_> {
        HostResources { data: Some(&config.data), addresses: vec![config.listen.service] }
    }

    fn read(config: &SentinelConfig) -> Result<SentinelFiles, Failure> {
        Ok(SentinelFiles::read(config)?)
    }

    fn flaws(config: &SentinelConfig, files: &SentinelFiles) -> Vec<Flaw> {
        let addresses = Addresses::default().table("nodes", &config.nodes).single("actuator", &config.actuator);
        let mut flaws = addresses.flaws(&config.genesis);
        // If the rules may be pinned, the operator cannot correct them alone, so their flaws are only warnings.
        let is_tolerated = may_be_pinned(config, files);
        let texts = config.rules.flaws().into_iter();
        flaws.extend(texts.map(|text| Flaw { text, is_tolerated }));
        flaws
    }

    fn credentials(files: &SentinelFiles) -> &Credentials {
        &files.credentials
    }

    fn remarks(files: &SentinelFiles) -> Vec<String> {
        let key_remark = (!files.is_in_genesis).then(|| LATER_ROSTER.to_owned());
        let counter = files.counter.as_ref();
        let fault = counter.and_then(|it| it.fault(files.key.public_key()));
        let counter_remark = fault.map(|why| format!("everything will be stopped: {why}"));
        let remarks = key_remark.into_iter().chain(counter_remark);
        remarks.chain(policy_remarks(files).cloned()).collect()
    }

    fn reported_pins(files: &SentinelFiles) -> Option<ReportedPins> {
        Some(files.reported_pins)
    }

    fn policy(config: &SentinelConfig) -> Result<Option<String>, Failure> {
        Ok(Some(policy_text(config)?))
    }

    async fn start(
        config: SentinelConfig,
        files: SentinelFiles,
        diagnostics: Diagnostics,
        _: &Condition,
    ) -> Result<SentinelProcess, Failure> {
        for remark in policy_remarks(&files) {
            tracing::warn!("{remark}");
        }
        let data = config.data;
        let store = world::blocking(move || RedbStore::open_reserved(DataFolder::open(&data)?)).await?;
        let dialer = Dialer::new(files.credentials.clone());
        // In a new production organism, the sentinel sends the nodes its agreement to the founding bundle. Each such
        // message also states whether the sentinel's store is still empty.
        let shared_store = store.clone();
        let is_empty = move || knows_no_journal(&shared_store);
        founding::agree(&config.genesis, &files.genesis, dialer, &config.nodes, files.key.clone(), is_empty)?;
        let name = files.credentials.identity().short();
        let process = SentinelProcess::start(SentinelParts {
            store,
            genesis: files.genesis,
            policy: files.policy,
            key: files.key,
            reported_pins: files.reported_pins,
            rules: files.rules,
            policies: files.policies,
            signals: files.signals,
            verdict_ttl_ms: config.rules.verdict_ttl_ms,
            credentials: files.credentials,
            address: config.listen.service,
            nodes: config.nodes,
            actuator: config.actuator,
            counter: files.counter,
            rng: world::rng(),
            metrics: diagnostics.metrics,
            readiness: diagnostics.readiness,
        })
        .await?;
        tracing::info!(
            sentinel = %name,
            generation = process.generation(),
            service = %process.address(),
            build_id = build_id::build_id(),
            "running"
        );
        Ok(process)
    }

    async fn run(process: SentinelProcess, stop: impl Future<Output = ()> + Send) -> Result<(), Failure> {
        Ok(process.run(stop).await?)
    }
}

/// Whether a roster might pin the configured policy. Only the root can change a pinned policy.
///
/// Only the first roster, in the genesis, can be checked here. Later rosters are in the store, which a running sentinel
/// has locked. So the answer is also `true` if a later roster may exist: if the genesis does not have this sentinel's
/// key, or if the data folder has been used before.
fn may_be_pinned(config: &SentinelConfig, files: &SentinelFiles) -> bool {
    let genesis = setup::read_genesis(&config.genesis);
    let founding_policy = genesis.map(|genesis| genesis.record().roster.sentinel.policy_digest);
    founding_policy.is_ok_and(|it| it == files.reported_pins.policy) || !files.is_in_genesis || !is_new(&config.data)
}

/// Warnings about the Cedar policies.
fn policy_remarks(files: &SentinelFiles) -> impl Iterator<Item = &String> {
    files.policies.iter().flat_map(|it| it.remarks())
}
