//! `redlatch gate relay`: the service that moves the protected refs of repositories on forges.
//!
//! ```text
//!   twice a second ─▶ land, fence off, undo, report       all the time ─▶ the landing queue
//!   every 2 s ─▶ comments and statuses of pull requests
//!   every 10 s ─▶ moved refs, unused refs       every minute ─▶ the forge's rules
//! ```
//!
//! Each repository has threads of its own, so a slow forge delays no other. Nothing that only informs people delays a
//! landing or a rollback.

mod requests;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use redlatch_client::health::RELAY_UNREACHED;
use redlatch_executor::config::LoadedGate;
use redlatch_executor::queue::carry;
use redlatch_executor::sentinel::{BYPASSED, drift_text};
use redlatch_executor::service::{Rounds, Shell};
use redlatch_gate::relay::relay;
use redlatch_gate::survey::UnusedRefs;
use redlatch_gate::{GateError, PendingWork};
use redlatch_link::exit::{ExitCode, Failure};
use redlatch_link::world::{self, Monotonic};
use redlatch_service::diagnostics::{CertificateStatus, Diagnostics, Gauge, GaugeName};
use redlatch_terminal::output::note;
use redlatch_types::records::LandPayload;
use tokio::runtime::Handle;

use crate::connect;
use crate::forge::{self, Api, ApiError, ForgeConfig, Store, rules};
use requests::Requests;

/// Pause between two looks at the pull requests.
const REQUESTS_INTERVAL: Duration = Duration::from_secs(2);
/// How often the refs are compared with the journal.
const SURVEY_INTERVAL: Duration = Duration::from_secs(10);

const UNSETTLED: GaugeName = GaugeName::new("redlatch_relay_unsettled_count");
const MOVED: GaugeName = GaugeName::new("redlatch_relay_moved_refs_count");
const PROTECTED: GaugeName = GaugeName::new("redlatch_relay_is_protected");

/// One repository.
#[derive(Clone)]
struct RepositoryContext {
    config: PathBuf,
    name: String,
    api: Arc<Api>,
    diagnostics: Diagnostics,
    /// Locked while a candidate is fetched.
    fetching: Arc<Mutex<()>>,
}

/// What the relay has last seen of a repository.
#[derive(Default)]
struct Observation {
    moved: Vec<LandPayload>,
    /// The moves that the sentinel has.
    signalled: Vec<LandPayload>,
    /// Why others can move a protected ref. Empty if they cannot.
    weakness: String,
    /// What is unknown of the protection. `None` if the rules are to be read again.
    unknown: Option<String>,
    /// Why the rules could not be read.
    fault: Option<ApiError>,
    unused: UnusedRefs,
}

/// The configurations of the gates in `folder` that have a forge.
pub fn configurations(folder: &Path) -> Vec<PathBuf> {
    let folders = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path());
    let connected = folders.chain([folder.to_owned()]).filter(|it| it.join(forge::FILE).exists());
    Vec::from_iter(BTreeSet::from_iter(connected.map(|it| it.join("gate.toml"))))
}

/// Runs the service for these gates until the process is asked to stop.
pub async fn run(configs: Vec<PathBuf>) -> Result<(), Failure> {
    let unconnected =
        || Failure::new(ExitCode::Usage, "no gate with a forge was found").hint("run redlatch gate connect first");
    let (shell, stopped) = (Shell::new()?, world::stop_signal());
    let (mut addresses, mut threads, mut queues) = (BTreeSet::new(), Vec::new(), Vec::new());
    configs.first().ok_or_else(unconnected)?;
    for config in configs {
        let api = ForgeConfig::beside(&config)?.ok_or_else(unconnected)?.open()?;
        let loaded = LoadedGate::open(&config).await?;
        addresses.extend(loaded.diagnostics.clone());
        let name = loaded.gate.identity().repository.to_string();
        let served =
            RepositoryContext { config, name, api, diagnostics: shell.diagnostics.clone(), fetching: Arc::default() };
        for is_landing in [true, false] {
            let (served, runtime) = (served.clone(), Handle::current());
            let rounds = shell.rounds(if is_landing { "landings" } else { "forge" }, &served.config, &loaded);
            threads.push(world::blocking(move || runtime.block_on(served.run(is_landing, rounds))));
        }
        queues.push(served.carry_queue(loaded));
    }
    let work = async {
        tokio::select! {
            biased;
            () = stopped => Ok(()),
            _ = join_all(queues) => Ok(()),
            ended = try_join_all(threads) => ended.map(drop),
        }
    };
    shell.serve(addresses, work).await
}

impl RepositoryContext {
    fn gauge(&self, name: GaugeName, help: &'static str) -> Gauge {
        self.diagnostics.metrics.gauge(name, help, &[("repository", &self.name)])
    }

    /// Runs one of the two loops until the service ends.
    async fn run(mut self, is_landing: bool, rounds: Rounds) -> Result<(), Failure> {
        let loaded = LoadedGate::open(&self.config).await?;
        match is_landing {
            true => self.land(loaded, rounds).await,
            false => tokio::select! {
                biased;
                () = rounds.ended() => {}
                () = self.observe(loaded, rounds) => {}
            },
        }
        Ok(())
    }

    async fn carry_queue(mut self, loaded: LoadedGate) {
        let (config, repository) = (self.config.clone(), loaded.gate.identity().repository.clone());
        let open = move || {
            self.reload();
            self.store(&loaded)?.for_queue()
        };
        carry(config, repository, open, std::future::pending()).await;
    }

    /// Reads the forge's settings again.
    fn reload(&mut self) {
        let changed = ForgeConfig::beside(&self.config)
            .and_then(|it| it.filter(|it| *it != self.api.config).map(|it| it.open()).transpose());
        match changed {
            Ok(Some(api)) => self.api = api,
            Ok(None) => {}
            Err(failure) => {
                note(&format!("redlatch: {}: keeping the previous settings of the forge: {}", self.name, failure.text))
            }
        }
    }

    fn store(&self, loaded: &LoadedGate) -> Result<Store, GateError> {
        Store::open(Arc::clone(&self.api), &loaded.state, loaded.gate.identity().organism)
    }

    async fn land(&mut self, loaded: LoadedGate, rounds: Rounds) {
        let unsettled = self.gauge(UNSETTLED, "Claims without an outcome, and rollbacks that are not done.");
        let mut is_idle = false;
        let round = async |loaded: &mut LoadedGate, is_reloaded: bool| {
            if is_reloaded {
                self.reload();
            }
            let pending = self.round(loaded, is_idle).await;
            is_idle = pending.as_ref().is_ok_and(|it| it.claims == 0);
            pending.map(|it| unsettled.set(it.claims + it.rollbacks))
        };
        rounds.repeat(loaded, round).await;
    }

    async fn round(&self, loaded: &mut LoadedGate, is_idle: bool) -> Result<PendingWork, GateError> {
        if is_idle && !loaded.gate.has_work().await? {
            return Ok(PendingWork::default());
        }
        let (mut store, state) = (self.store(loaded)?, loaded.state(loaded.gate.bounds().deadline).await?);
        // Without the nodes nothing lands, but a push without an answer must still be fenced off.
        let protections = loaded.gate.protections().await.ok();
        store.allows_submodules = protections.map(|all| all.iter().all(|it| it.allows_submodules));
        store.fetching = Arc::clone(&self.fetching);
        relay(&mut loaded.gate, &store, &state).await
    }

    async fn observe(&mut self, mut loaded: LoadedGate, mut rounds: Rounds) {
        let moved = self.gauge(MOVED, "Protected refs that have moved without the relay.");
        let is_protected = self.gauge(PROTECTED, "Whether the forge shows no weakness of the protection.");
        let certificate =
            CertificateStatus::new(&self.diagnostics, &loaded.credentials.validity(), world::now_unix_ms());
        let mut surveyed = Monotonic::now();
        let (mut requests, mut seen) = (Requests::default(), Observation::default());
        loop {
            let is_refreshed = rounds.reload(&mut loaded).await;
            if is_refreshed {
                self.reload();
                certificate.show(&loaded.credentials.validity(), world::now_unix_ms());
                seen.unknown = None;
            }
            if is_refreshed || surveyed.elapsed() >= SURVEY_INTERVAL {
                surveyed = Monotonic::now();
                let fault = self.survey(&loaded, &mut seen).await.err().map(|it| it.to_string());
                let weakness = Some(seen.weakness.clone()).filter(|it| !it.is_empty());
                moved.set(seen.moved.len());
                is_protected.set(usize::from(fault.is_none() && weakness.is_none()));
                if let Some(sentinel) = &loaded.sentinel {
                    let value = if weakness.is_some() { BYPASSED } else { fault.is_some().into() };
                    // The sentinel notices a missing signal.
                    let _ = sentinel.report(value, &seen.moved, &mut seen.signalled).await;
                }
                let drift = weakness.or(drift_text(&seen.moved));
                rounds.show(drift.map(|it| format!("ALARM: {it}")).or(fault));
            }
            requests.update(&self.config, &self.api, &self.name).await;
            world::sleep(REQUESTS_INTERVAL).await;
        }
    }

    async fn survey(&self, loaded: &LoadedGate, seen: &mut Observation) -> Result<(), GateError> {
        let (gate, store) = (&loaded.gate, self.store(loaded)?);
        let mut is_reached = true;
        let survey = gate.survey(|| store.refs(true).inspect_err(|_| is_reached = false)).await;
        if !is_reached {
            seen.unknown = None;
            gate.report_unknown(RELAY_UNREACHED).await?;
        }
        let survey = survey?;
        seen.moved.clone_from(&survey.moved);
        if seen.unknown.is_none() {
            seen.fault = None;
            let observed = rules::observe(&self.api, &survey.protection, &survey.refs).await;
            // A weakness lasts until a successful read shows that it is gone.
            seen.unknown = Some(match observed {
                Ok((weakness, unknown)) => {
                    seen.weakness = weakness;
                    unknown
                }
                Err(error) => format!("the protection is unknown: {}", seen.fault.insert(error)),
            });
        }
        let unknown = seen.unknown.clone().unwrap_or_default();
        connect::report(loaded, &survey, &seen.weakness, &unknown).await?;
        store.remove(&seen.unused.due(gate, &survey.refs, loaded.unused_refs).await?, &survey.refs)?;
        if unknown == rules::OUTDATED {
            return Err(GateError::Unavailable(unknown));
        }
        seen.fault.clone().map_or(Ok(()), |it| Err(it.into()))
    }
}
