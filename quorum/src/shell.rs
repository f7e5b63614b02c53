//! Connects the verifier to the code that runs every redlatch process: configuration, logs, signals, exit codes.

use std::future::Future;

use crate::config::VerifierFiles;
use crate::store::knows_no_journal;
use crate::{StretchCost, VerifierConfig, VerifierParts, VerifierProcess};
use redlatch_base::exit::Failure;
use redlatch_base::flaw::{Addresses, Flaw};
use redlatch_base::transport::{Credentials, Dialer};
use redlatch_base::{build_id, world};
use redlatch_link::founding;
use redlatch_service::diagnostics::{Condition, Diagnostics};
use redlatch_service::shell::{HostResources, LATER_ROSTER, Service, ShellSettings};
use redlatch_service::store::{DataFolder, RedbStore};

/// Runs the program `redlatch-verifier` with the arguments of this process. With an internal subcommand, the program
/// runs as a stage of the evaluators' sandbox. Otherwise it starts the service.
pub fn main() -> std::process::ExitCode {
    crate::evaluate::command::sandbox::main(std::env::args_os())
        .unwrap_or_else(redlatch_service::shell::main::<Verifier>)
}

/// The verifier as a service of the operating system.
pub struct Verifier;

impl Service for Verifier {
    const NAME: &'static str = "redlatch-verifier";
    const ABOUT: &'static str = "One of the four verifiers of a redlatch organism";
    const EXAMPLE_SETTING: &'static str = "listen.ballots=127.0.0.1:7500";

    type Config = VerifierConfig;
    type Files = VerifierFiles;
    type Process = VerifierProcess;

    fn settings(config: &VerifierConfig) -> ShellSettings<'_> {
        ShellSettings { logs: &config.logs, diagnostics: config.listen.diagnostics }
    }

    fn host_resources(config: &VerifierConfig) -> HostResources<'_> {
        HostResources { data: Some(&config.data), addresses: vec![config.listen.ballots] }
    }

    fn read(config: &VerifierConfig) -> Result<VerifierFiles, Failure> {
        Ok(VerifierFiles::read(config)?)
    }

    fn flaws(config: &VerifierConfig, _: &VerifierFiles) -> Vec<Flaw> {
        let mut flaws = Addresses::default()
            .table("nodes", &config.nodes)
            .table("peers", &config.peers)
            .single("sentinel", &config.sentinel)
            .flaws(&config.genesis);
        flaws.extend(config.evaluate.flaws());
        flaws
    }

    fn credentials(files: &VerifierFiles) -> &Credentials {
        &files.credentials
    }

    fn remarks(files: &VerifierFiles) -> Vec<String> {
        let tolerance = format!("the genesis' verifiers: {}", files.tolerance);
        let later = (!files.is_in_genesis).then(|| LATER_ROSTER.to_owned());
        let remarks = std::iter::once(tolerance).chain(later);
        remarks.chain(files.evaluator_set.remarks()).collect()
    }

    async fn start(
        config: VerifierConfig,
        files: VerifierFiles,
        diagnostics: Diagnostics,
        _: &Condition,
    ) -> Result<VerifierProcess, Failure> {
        for remark in files.evaluator_set.remarks() {
            tracing::warn!("{remark}");
        }
        let data = config.data;
        let store = world::blocking(move || RedbStore::open(DataFolder::open(&data)?)).await?;
        let dialer = Dialer::new(files.credentials.clone());
        let shared_store = store.clone();
        let is_empty = move || knows_no_journal(&shared_store);
        // In a production organism, tell the nodes in the background that this verifier agrees to the founding bundle.
        founding::agree(&config.genesis, &files.genesis, dialer, &config.nodes, files.vote_key.clone(), is_empty)?;
        let name = files.credentials.identity().short();
        let process = VerifierProcess::start(VerifierParts {
            store,
            genesis: files.genesis,
            policy: files.policy,
            vote_key: files.vote_key,
            witness_key: files.witness_key,
            passphrase: files.passphrase,
            stretch_cost: StretchCost::STANDARD,
            evaluator_set: files.evaluator_set,
            credentials: files.credentials,
            address: config.listen.ballots,
            nodes: config.nodes,
            peers: config.peers,
            sentinel: Some(config.sentinel).filter(|address| !address.is_empty()),
            rng: world::rng(),
            metrics: diagnostics.metrics,
            readiness: diagnostics.readiness,
        })
        .await?;
        tracing::info!(
            verifier = %name,
            generation = process.boot_number(),
            ballots = %process.address(),
            build_id = build_id::build_id(),
            "running"
        );
        Ok(process)
    }

    async fn run(process: VerifierProcess, stop: impl Future<Output = ()> + Send) -> Result<(), Failure> {
        Ok(process.run(stop).await?)
    }
}
