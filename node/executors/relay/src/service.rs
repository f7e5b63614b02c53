//! `redlatch gate relay`: the service that moves the protected refs of repositories on forges.
//!
//! ```text
//!   twice a second ─▶ land, move fences, undo, report     all the time ─▶ the landing queue
//!   every 2 s ─▶ pull requests: their orders, comments and statuses
//!   every 10 s ─▶ moved refs, unused refs, logs      every minute ─▶ the forge's rules
//!   every 40 s ─▶ a push that moves no ref, for `redlatch status`
//! ```
//!
//! Each repository has threads of its own, so a slow forge delays no other. Nothing that only informs people delays a
//! landing or a rollback. With many repositories, [`Pace`] lengthens the pauses. The threads of a disconnected gate idle.

mod repair;
mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::{FutureExt, LocalBoxFuture, select};
use futures::stream::{FuturesUnordered, StreamExt};
use redlatch_base::Ignore;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::routine::{Routine, RoutinePlan};
use redlatch_base::world::{self, Monotonic};
use redlatch_client::health::RELAY_UNREACHED;
use redlatch_executor::config::{self, LoadedGate};
use redlatch_executor::queue::{RepositoryLocation, run_queue};
use redlatch_executor::sentinel::{BYPASSED, drift_text};
use redlatch_executor::service::{ExecutorHandle, ExecutorProcess, PollLoop, endpoint};
use redlatch_gate::comparison::{Refs, UnusedRefs};
use redlatch_gate::relay::relay;
use redlatch_gate::{GateError, PendingWork};
use redlatch_service::diagnostics::{CertificateStatus, Diagnostics, Gauge, GaugeName, Probe, Probes};
use redlatch_terminal::output::note;
use redlatch_types::records::{LandPayload, PullRequestRules};
use tokio::runtime::Handle;

use crate::connect;
use crate::forge::rules::RulesReport;
use crate::forge::{self, ApiError, ForgeApi, ForgeConfig, ForgeStore, Pace, rules};
use requests::PullRequestSync;

/// How often the relay looks for work that is due, and for gates that were connected or disconnected.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Pause after the logs could not be archived.
const ARCHIVE_RETRY_PAUSE: Duration = Duration::from_secs(60);
/// How often the relay asks when its token expires.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(3_600);
/// The shares of the forge's rate limit that comments, and reads of the rules, leave unused.
const COMMENTS_RESERVE_PERCENT: u64 = 20;
const RULES_RESERVE_PERCENT: u64 = 5;
/// The refs that the relay looks at.
const COMPARED_PREFIXES: [&str; 3] = ["refs/heads/", "refs/tags/", "refs/redlatch/"];

const fn on_forge(name: &'static str, task: &'static str) -> RoutinePlan {
    RoutinePlan { quotes_servers: true, ..RoutinePlan::new(name, task) }
}

const LANDINGS: RoutinePlan = RoutinePlan { is_blocking: true, ..on_forge("landings", "move branches") };
/// With many repositories, or under the forge's rate limit, these routines pause for a long time.
const OBSERVING: RoutinePlan =
    RoutinePlan { silence_max: Some(Duration::from_secs(2 * 3_600)), ..on_forge("forge", "") };
const PULL_REQUESTS: RoutinePlan = RoutinePlan { name: "requests", task: "follow a pull request", ..OBSERVING };
const TOKEN: RoutinePlan =
    RoutinePlan { patience: Duration::ZERO, silence_max: Some(Duration::MAX), ..on_forge("token", "") };
const PRUNING: RoutinePlan = RoutinePlan { name: "pruning", task: "delete unused refs and archive logs", ..OBSERVING };

/// Claims without an outcome, and rollbacks that are not done. Labels: `repository`.
const UNSETTLED: GaugeName = GaugeName::new("redlatch_relay_unsettled_count");
/// Protected refs that have moved without the relay. Labels: `repository`.
const MOVED: GaugeName = GaugeName::new("redlatch_relay_moved_refs_count");
/// 0 if the forge does not answer, or shows a weakness of the protection. An outage of the nodes does not change it.
/// Labels: `repository`.
const PROTECTED: GaugeName = GaugeName::new("redlatch_relay_is_protected");

/// What the loops of one repository share.
#[derive(Clone)]
struct RepositoryContext {
    config: PathBuf,
    name: String,
    /// The API for landings.
    api: Arc<ForgeApi>,
    comments_api: Arc<ForgeApi>,
    rules_api: Arc<ForgeApi>,
    pace: Arc<Pace>,
    diagnostics: Diagnostics,
    probes: Probes,
    /// Locked while a candidate is fetched.
    fetching: Arc<Mutex<()>>,
}

/// What the relay has last seen of a repository.
#[derive(Default)]
struct RepositoryHealth {
    /// The protected refs that have moved without the relay.
    moved: Vec<LandPayload>,
    /// The moves that have been reported to the sentinel.
    signalled: Vec<LandPayload>,
    /// Why others can move a protected ref. Empty if they cannot.
    weakness: String,
    /// What the relay cannot find out about the protection. `None` makes the next comparison read the rules again.
    unknown: Option<String>,
    /// Why the rules could not be read.
    fault: Option<ApiError>,
    unused: UnusedRefs,
    archive_failure: Option<ArchiveFailure>,
    /// Exists from the first pruning until the gate is disconnected.
    pruning: Option<Routine>,
    /// When the rules were read.
    rules_read_at: Option<Monotonic>,
    /// Whether the last try at listing the refs has failed.
    is_unreachable: bool,
    /// When the refs below `refs/redlatch/` are listed again. `None`: at the next comparison.
    listing_due: Option<Monotonic>,
}

/// The last failure to archive the logs.
struct ArchiveFailure {
    at: Monotonic,
    text: String,
}

impl RepositoryHealth {
    /// Whether the forge answers, and its rules protect the right refs. This depends only on the forge's answers, so an
    /// outage of the nodes raises no alert about a drift.
    fn is_protected(&self) -> bool {
        let is_outdated = self.unknown.as_deref() == Some(rules::OUTDATED);
        self.weakness.is_empty() && self.fault.is_none() && !self.is_unreachable && !is_outdated
    }

    /// Fails if the API has rejected the relay's token, or if the repository has moved. Other faults, such as a rate
    /// limit, are not errors here.
    fn check_login(&self) -> Result<(), String> {
        match &self.fault {
            Some(error @ (ApiError::Unauthorized(_) | ApiError::Moved)) => Err(format!("cannot use the API: {error}")),
            _ => Ok(()),
        }
    }
}

/// The configurations of the gates in `folder` that have a forge.
pub fn configurations(folder: &Path) -> Vec<PathBuf> {
    let folders = std::fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path());
    let connected = folders.chain([folder.to_owned()]).filter(|it| it.join(forge::FILE).exists());
    Vec::from_iter(BTreeSet::from_iter(connected.map(|it| it.join("gate.toml"))))
}

/// Runs the service for these gates until the process is asked to stop.
pub async fn run(configs: Vec<PathBuf>) -> Result<(), Failure> {
    serve(|| configs.clone()).await
}

/// Like [`run`] for the gates in `folder`, also for those that are connected later.
pub async fn run_folder(folder: &Path) -> Result<(), Failure> {
    serve(|| configurations(folder)).await
}

fn no_connected_gate() -> Failure {
    Failure::new(ExitCode::Usage, "no git gate with a forge was found").hint("run redlatch gate connect first")
}

/// Runs the service. `find` lists the configuration files of the gates, and is called again and again to find new ones.
async fn serve(find: impl Fn() -> Vec<PathBuf>) -> Result<(), Failure> {
    let shell = ExecutorProcess::new()?;
    let stopped = world::stop_signal();
    let configs = find();
    let mut gates = ServedGates {
        shell: shell.handle(),
        pace: Arc::default(),
        served: BTreeSet::new(),
        loops: FuturesUnordered::new(),
    };
    let mut addresses = BTreeSet::new();
    if configs.is_empty() {
        return Err(no_connected_gate());
    }
    for config in &configs {
        addresses.extend(gates.add(config).await?);
    }
    let following = gates.follow(find, addresses.clone());
    let work = async {
        tokio::select! {
            biased;
            () = stopped => Ok(()),
            ended = following => ended,
        }
    };
    shell.serve(addresses, work).await
}

#[derive(Clone, Copy)]
enum RelayLoop {
    Landings,
    Observing,
}

struct ServedGates {
    shell: ExecutorHandle,
    pace: Arc<Pace>,
    served: BTreeSet<PathBuf>,
    loops: FuturesUnordered<LocalBoxFuture<'static, ()>>,
}

impl ServedGates {
    /// Adds the loops of a gate. Returns the address of its diagnostics.
    async fn add(&mut self, config: &Path) -> Result<Option<String>, Failure> {
        let api = ForgeConfig::beside(config)?.ok_or_else(no_connected_gate)?.open()?;
        let open = || LoadedGate::open(config);
        // The three loops that have a thread each get their own copy of the gate. The other two share `loaded`.
        let loaded = open().await?;
        let of_landings = open().await?;
        let of_forge = open().await?;
        let of_pulls = open().await?;
        let context = RepositoryContext {
            config: config.to_owned(),
            name: loaded.gate.identity().repository.to_string(),
            comments_api: api.in_background(&self.pace, COMMENTS_RESERVE_PERCENT),
            rules_api: api.in_background(&self.pace, RULES_RESERVE_PERCENT),
            api,
            pace: Arc::clone(&self.pace),
            diagnostics: self.shell.diagnostics.clone(),
            probes: Probes::new(self.shell.diagnostics.readiness.routines()),
            fetching: Arc::default(),
        };
        let mut pulls_context = context.clone();
        let runtime = Handle::current();
        let ended = self.shell.ended();
        let follow =
            move || _ = runtime.block_on(select(pin!(ended), pin!(pulls_context.follow_pull_requests(of_pulls))));
        self.loops.push(world::blocking(follow).boxed_local());
        for (kind, plan, loaded) in
            [(RelayLoop::Landings, LANDINGS, of_landings), (RelayLoop::Observing, OBSERVING, of_forge)]
        {
            let context = context.clone();
            let runtime = Handle::current();
            let poll_loop = self.shell.poll_loop(plan, config, &loaded);
            let thread = world::blocking(move || runtime.block_on(context.run(kind, loaded, poll_loop)));
            self.loops.push(thread.boxed_local());
        }
        let address = loaded.diagnostics.clone();
        let routines = self.shell.diagnostics.readiness.routines().clone();
        self.loops
            .push(repair::run(routines, context.name.clone(), loaded.state.join(ForgeStore::FOLDER)).boxed_local());
        let loaded = Arc::new(loaded);
        self.loops.push(context.clone().probe_access(Arc::clone(&loaded)).boxed_local());
        self.loops.push(context.run_landing_queue(loaded).boxed_local());
        self.served.insert(config.to_owned());
        Ok(address)
    }

    /// Runs the loops, and adds each new gate. A fault of a new gate does not disturb the others.
    async fn follow(mut self, find: impl Fn() -> Vec<PathBuf>, mut addresses: BTreeSet<String>) -> Result<(), Failure> {
        let mut endpoints = Vec::new();
        let mut faults = BTreeMap::new();
        // The timeout is the usual case. When one of the loops ends, the service ends.
        while world::timeout(POLL_INTERVAL, self.loops.next()).await.is_err() {
            let mut configs = find();
            self.pace.set_repositories(configs.len());
            configs.retain(|it| !self.served.contains(it));
            for config in configs {
                let added = async {
                    let address = self.add(&config).await?.filter(|it| addresses.insert(it.clone()));
                    note(&format!("redlatch: now also serving {}", config.display()));
                    endpoint(address.as_deref(), &self.shell.diagnostics).await
                };
                match added.await {
                    Ok(endpoint) => endpoints.push(endpoint),
                    Err(failure) if faults.get(&config) == Some(&failure) => {}
                    Err(failure) => {
                        note(&format!("redlatch: {}: {}", config.display(), failure.text));
                        faults.insert(config, failure);
                    }
                }
            }
        }
        Ok(())
    }
}

async fn until_connected(config: PathBuf) {
    while !forge::is_connected(&config) {
        world::sleep(POLL_INTERVAL).await;
    }
}

async fn until_disconnected(config: PathBuf) {
    while forge::is_connected(&config) {
        world::sleep(POLL_INTERVAL).await;
    }
}

impl RepositoryContext {
    fn gauge(&self, name: GaugeName, help: &'static str) -> Gauge {
        self.diagnostics.metrics.gauge(name, help, &[("repository", &self.name)])
    }

    fn routine(&self, plan: RoutinePlan) -> Routine {
        self.diagnostics.readiness.routines().add(plan, &self.name)
    }

    /// Runs a loop until the service ends.
    async fn run(mut self, kind: RelayLoop, loaded: LoadedGate, poll_loop: PollLoop) {
        match kind {
            RelayLoop::Landings => self.land(loaded, poll_loop).await,
            RelayLoop::Observing => {
                tokio::select! {
                biased;
                () = poll_loop.ended() => {}
                () = self.observe(loaded, poll_loop) => {}
                }
            }
        }
    }

    /// Regularly tests that the relay may still push, and that its token does not expire soon. Fetching needs no such
    /// test, because each comparison reads the refs.
    async fn probe_access(mut self, loaded: Arc<LoadedGate>) {
        let mut pause = Probes::RETRY_PAUSE;
        let expiry = self.routine(TOKEN);
        let mut asked_at: Option<Monotonic> = None;
        loop {
            world::sleep(pause).await;
            until_connected(self.config.clone()).await;
            self.reload();
            let context = self.clone();
            let loaded = Arc::clone(&loaded);
            let probe = move || context.store(&loaded).map_or_else(|_| Err("cannot fetch".to_owned()), |it| it.probe());
            self.probes.note(&self.name, Probe::Git, world::blocking(probe).await);
            if expiry.is_failing() || asked_at.is_none_or(|it| it.elapsed() >= EXPIRY_INTERVAL) {
                asked_at = Some(Monotonic::now());
                expiry.note(self.rules_api.check_expiry(world::now_unix_ms()).await);
            }
            pause = self.probes.pause(self.pace.repositories());
        }
    }

    async fn run_landing_queue(mut self, loaded: Arc<LoadedGate>) {
        let config = self.config.clone();
        let repository = loaded.gate.identity().repository.clone();
        let routines = self.diagnostics.readiness.routines().clone();
        let open = move || {
            self.reload();
            self.store(&loaded)?.for_queue()
        };
        loop {
            let stopped = until_disconnected(config.clone());
            run_queue(
                config.clone(),
                repository.clone(),
                RepositoryLocation::Forge,
                routines.clone(),
                open.clone(),
                stopped,
            )
            .await;
            until_connected(config.clone()).await;
        }
    }

    /// Reads the forge's settings again.
    fn reload(&mut self) {
        let changed = ForgeConfig::beside(&self.config)
            .and_then(|stored| stored.filter(|it| *it != self.api.config).map(|it| it.open()).transpose());
        match changed {
            Ok(Some(api)) => {
                self.comments_api = api.in_background(&self.pace, COMMENTS_RESERVE_PERCENT);
                self.rules_api = api.in_background(&self.pace, RULES_RESERVE_PERCENT);
                self.api = api;
            }
            Ok(None) => {}
            Err(failure) => {
                note(&format!("redlatch: {}: keeping the previous settings of the forge: {}", self.name, failure.text))
            }
        }
    }

    fn store(&self, loaded: &LoadedGate) -> Result<ForgeStore, GateError> {
        ForgeStore::open(Arc::clone(&self.api), &loaded.state, loaded.gate.identity().organism)
    }

    /// The loop that lands, rolls back and reports outcomes.
    async fn land(&mut self, loaded: LoadedGate, poll_loop: PollLoop) {
        let unsettled = self.gauge(UNSETTLED, "Claims without an outcome, and rollbacks that are not done.");
        let mut is_idle = false;
        let mut is_connected = true;
        let step = async |loaded: &mut LoadedGate, is_reloaded: bool| {
            let was_connected = std::mem::replace(&mut is_connected, forge::is_connected(&self.config));
            if !is_connected {
                return Ok(());
            }
            if is_reloaded || !was_connected {
                self.reload();
            }
            let pending = self.land_once(loaded, is_idle).await;
            is_idle = pending.as_ref().is_ok_and(|it| it.claims == 0);
            pending.map(|pending| unsettled.set(pending.claims + pending.rollbacks))
        };
        poll_loop.repeat(loaded, step).await;
    }

    /// `is_idle` says that the previous call has left no open claim. Then this call does nothing unless the journal has
    /// work for the gate.
    async fn land_once(&self, loaded: &mut LoadedGate, is_idle: bool) -> Result<PendingWork, GateError> {
        if is_idle && !loaded.gate.has_work().await? {
            return Ok(PendingWork::default());
        }
        let mut store = self.store(loaded)?;
        let state = loaded.state(loaded.gate.time_limits().deadline).await?;
        // Check again under the state's lock, because `gate disconnect` ends the connection while it holds that lock.
        if !forge::is_connected(&self.config) {
            return Ok(PendingWork::default());
        }
        // Go on even if the nodes do not answer. Nothing can land then, but an unanswered push must still be made to
        // fail by moving its fence.
        let protections = loaded.gate.protections().await.ok();
        store.rules = if protections.is_some() { self.forge_rules(loaded).await } else { None };
        store.allows_submodules = protections.map(|all| all.iter().all(|it| it.allows_submodules));
        store.fetching = Arc::clone(&self.fetching);
        relay(&mut loaded.gate, &store, &state).await
    }

    async fn forge_rules(&self, loaded: &LoadedGate) -> Option<PullRequestRules> {
        let in_force = config::client(&self.config).ok()?.for_call().await.ok()?.in_force().await.ok()?;
        Some(in_force.constitution.forge_rules_of(&loaded.gate.identity().repository))
    }

    async fn follow_pull_requests(&mut self, loaded: LoadedGate) {
        let mut requests = PullRequestSync::default();
        loop {
            until_connected(self.config.clone()).await;
            let routine = self.routine(PULL_REQUESTS);
            while forge::is_connected(&self.config) {
                self.reload();
                let repository = &loaded.gate.identity().repository;
                routine.note(match self.store(&loaded).and_then(|it| it.for_queue()) {
                    Ok(gated) => requests
                        .update(&self.config, &self.comments_api, &gated, repository)
                        .await
                        .map_err(|it| it.text),
                    Err(error) => Err(error.to_string()),
                });
                world::sleep(self.pace.requests_interval(self.api.config.kind)).await;
            }
        }
    }

    /// The loop that compares the refs and reads the forge's rules. It reports to journal, sentinel and metrics.
    async fn observe(&mut self, mut loaded: LoadedGate, mut poll_loop: PollLoop) {
        let moved = self.gauge(MOVED, "Protected refs that have moved without the relay.");
        let is_protected = self.gauge(PROTECTED, "Whether the forge shows no weakness of the protection.");
        let certificate =
            CertificateStatus::new(&self.diagnostics, &loaded.credentials.validity(), world::now_unix_ms());
        let mut compared_at = Monotonic::now();
        let mut health = RepositoryHealth::default();
        is_protected.set(usize::from(health.is_protected()));
        loop {
            if !forge::is_connected(&self.config) {
                note(&format!("redlatch: {}: the git gate is disconnected", self.name));
                poll_loop.record_result(None);
                is_protected.set(0_usize);
                // Retry until the journal has recorded the disconnection.
                while !forge::is_connected(&self.config)
                    && loaded.gate.report_unknown(forge::DISCONNECTED).await.is_err()
                {
                    world::sleep(self.pace.comparison_interval()).await;
                }
                health = RepositoryHealth::default();
                while !forge::is_connected(&self.config) {
                    poll_loop.record_result(None);
                    world::sleep(POLL_INTERVAL).await;
                }
            }
            let is_refreshed = poll_loop.reload(&mut loaded).await;
            let are_rules_due = poll_loop.has_seen_hangup
                || health.rules_read_at.is_none_or(|read_at| read_at.elapsed() >= self.pace.rules_interval());
            if is_refreshed || are_rules_due {
                let previous = Arc::clone(&self.api);
                self.reload();
                certificate.show(&loaded.credentials.validity(), world::now_unix_ms());
                if are_rules_due || health.fault.is_some() || previous.config != self.api.config {
                    health.unknown = None;
                    health.rules_read_at = Some(Monotonic::now());
                }
            }
            if are_rules_due || compared_at.elapsed() >= self.pace.comparison_interval() {
                compared_at = Monotonic::now();
                let fault = self.compare_refs(&loaded, &mut health).await.err().map(|it| it.to_string());
                let weakness = Some(health.weakness.clone()).filter(|it| !it.is_empty());
                moved.set(health.moved.len());
                is_protected.set(usize::from(health.is_protected()));
                self.probes.note(&self.name, Probe::Api, health.check_login());
                if let Some(sentinel) = &loaded.sentinel {
                    // The signal is `BYPASSED` for a weakness, 1 if the comparison has failed, and otherwise 0.
                    let value = if weakness.is_some() { BYPASSED } else { fault.is_some().into() };
                    let reported = sentinel.report(value, &health.moved, &mut health.signalled).await;
                    reported.ignore("the sentinel notices a missing signal by itself");
                }
                let drift = weakness.or(drift_text(&health.moved));
                poll_loop.record_result(
                    drift
                        .map(|drift| format!("raises an ALARM about the repository: {drift}"))
                        .or(fault.map(|fault| format!("cannot survey the forge yet: {fault}"))),
                );
            }
            world::sleep(POLL_INTERVAL).await;
        }
    }

    /// Compares the refs with the journal, reads the forge's rules if that is due, and reports to the journal. Stores
    /// the results in `health`.
    async fn compare_refs(&self, loaded: &LoadedGate, health: &mut RepositoryHealth) -> Result<(), GateError> {
        let gate = &loaded.gate;
        let store = self.store(loaded).inspect_err(|_| health.is_unreachable = true)?;
        let mut is_reached = true;
        // List all refs only now and then. Git can list those below `refs/redlatch/` only together with all others, and
        // the forge has one ref for each past pull request.
        let lists_all = health.listing_due.is_none_or(|it| it <= Monotonic::now());
        let list_refs = || if lists_all { store.all_refs() } else { store.branches_and_tags() };
        let comparison = gate.compare_refs(|| list_refs().inspect_err(|_| is_reached = false)).await;
        if !is_reached {
            health.is_unreachable = true;
            health.unknown = None;
            gate.report_unknown(RELAY_UNREACHED).await?;
        }
        let comparison = comparison?;
        health.is_unreachable = false;
        health.moved.clone_from(&comparison.moved);
        if health.unknown.is_none() || health.check_login().is_err() {
            health.fault = None;
            let observed = rules::observe(&self.rules_api, &comparison.protection, &comparison.refs).await;
            // A weakness lasts until a successful read shows that it is gone.
            health.unknown = Some(match observed {
                Ok(RulesReport { weakness, unknown }) => {
                    health.weakness = weakness;
                    unknown
                }
                Err(error) => format!("the protection is unknown: {}", health.fault.insert(error)),
            });
        }
        if !forge::is_connected(&self.config) {
            // `gate disconnect` has run meanwhile, so missing rules are no weakness. Report nothing.
            *health = RepositoryHealth::default();
            return Ok(());
        }
        let unknown = health.unknown.clone().unwrap_or_default();
        connect::report(loaded, &comparison, &health.weakness, &unknown).await?;
        if lists_all {
            let tidied = self.tidy_refs(loaded, &store, &comparison.refs, health).await;
            health.pruning.get_or_insert_with(|| self.routine(PRUNING)).note(tidied);
        }
        if unknown == rules::OUTDATED {
            return Err(GateError::Unavailable(unknown));
        }
        health.fault.clone().map_or(Ok(()), |it| Err(it.into()))
    }

    /// Deletes the refs of candidates and evidence that nothing needs any more, and archives logs. `refs` must be the
    /// list of all refs.
    async fn tidy_refs(
        &self,
        loaded: &LoadedGate,
        store: &ForgeStore,
        refs: &Refs,
        health: &mut RepositoryHealth,
    ) -> Result<(), String> {
        let foreign = refs.keys().filter(|name| !COMPARED_PREFIXES.iter().any(|it| name.starts_with(it))).count();
        health.listing_due = Some(Monotonic::now().plus(Pace::listing_interval(foreign)));
        let unused = health.unused.due(&loaded.gate, refs, loaded.unused_refs).await;
        unused.and_then(|unused| store.remove(&unused, refs)).map_err(|it| it.to_string())?;
        // Skip archiving if there is an alarm to report, so that the alarm is not delayed.
        if health.moved.is_empty()
            && health.weakness.is_empty()
            && health.archive_failure.as_ref().is_none_or(|last| last.at.elapsed() >= ARCHIVE_RETRY_PAUSE)
        {
            health.archive_failure = store
                .archive_logs(refs)
                .err()
                .map(|error| ArchiveFailure { at: Monotonic::now(), text: error.to_string() });
        }
        health.archive_failure.as_ref().map_or(Ok(()), |it| Err(it.text.clone()))
    }
}
