//! The main function of `redlatch effect serve`, and the checks of its configuration.
//!
//! Three things run concurrently: the listener that answers agents and persons, the poller that asks the nodes for
//! committed calls, and the calls themselves. The poller also keeps the listener's data up to date.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use futures::StreamExt;
use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use redlatch_base::Ignore;
use redlatch_base::config::{self, Sources};
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::routine::RoutinePlan;
use redlatch_base::transport::{self, Credentials, Limits};
use redlatch_base::world::{self, Monotonic};
use redlatch_base::{Role, private_memory, setup};
use redlatch_executor::config::LoadedGate;
use redlatch_executor::queue::report;
use redlatch_executor::service::{ExecutorProcess, RETRY_PAUSE};
use redlatch_gate::effector::{candidates, execute_call, open_calls, release_builds};
use redlatch_gate::state::GateState;
use redlatch_gate::{GateError, gate_config_error};
use redlatch_service::diagnostics::{CertificateStatus, Gauge, GaugeName};
use redlatch_service::store::RedbStore;
use redlatch_terminal::output::note;
use redlatch_types::IntentDigest;
use redlatch_types::records::OrganismKind;

use crate::actions::{CONFIG_FILE, EffectorConfig, to_text};
use crate::folder::EffectorFolder;
use crate::listener::EffectorService;
use crate::programs::{CallExecutor, CallFolder};

/// Most calls that run at the same time. The journal allows one for each resource.
const CALLS_MAX: usize = 8;
/// How often the effector asks who is enrolled.
const SUBJECTS_INTERVAL: Duration = Duration::from_secs(2);

/// Committed calls without an outcome.
const OPEN_CALLS: GaugeName = GaugeName::new("redlatch_effector_open_calls_count");

fn usage(text: String) -> Failure {
    Failure::new(ExitCode::Usage, text)
}

fn read_config(gate_config: &Path) -> Result<EffectorConfig, Failure> {
    let file = gate_config.with_file_name(CONFIG_FILE);
    if !file.exists() {
        return Err(usage(format!("{} does not exist", file.display()))
            .hint("pass --config with the gate.toml that redlatch install has written for an effector"));
    }
    let mut config: EffectorConfig = config::load(&Sources::none().file(file))?;
    let gate = redlatch_executor::config::read(gate_config)?;
    // In a development organism, agents can read all these files anyway.
    if setup::read_genesis(&gate.genesis)?.record().kind != OrganismKind::Development {
        config.hidden_paths = vec![gate.signing_key, gate.tls.key, gate.state, config.credentials.clone()];
    }
    Ok(config)
}

/// Checks the definitions and their credentials, and compares each tool with its server. Returns the names of the actions.
pub async fn check(gate_config: &Path) -> Result<Vec<String>, Failure> {
    let config = read_config(gate_config)?;
    let mut names = Vec::new();
    for (name, action) in config.actions().map_err(usage)? {
        let checked =
            async { CallFolder::new(&config, action, tempfile::tempdir().map_err(to_text)?)?.connect().await };
        checked.await.map_err(|reason| usage(format!("action {name}: {reason}")))?;
        names.push(name.to_string());
    }
    Ok(names)
}

/// What the poller and the calls share.
struct RunningCalls<'a> {
    gate_config: &'a Path,
    executor: CallExecutor,
    state: GateState<RedbStore>,
    running: RefCell<BTreeSet<IntentDigest>>,
    /// The last logged error of each open call.
    faults: RefCell<BTreeMap<IntentDigest, String>>,
}

impl RunningCalls<'_> {
    /// Runs the calls that the poller finds. Once `stopped` resolves, stops polling, and waits for the running calls.
    async fn run_all(
        &self,
        due: UnboundedReceiver<IntentDigest>,
        polling: impl Future<Output = ()>,
        stopped: impl Future<Output = ()>,
    ) {
        // The poller owns the sender, so its end closes the channel.
        let asking = async {
            tokio::select! {
             biased;
             () = stopped => {}
             () = polling => {}
            }
        };
        futures::join!(asking, due.for_each_concurrent(None, |intent| self.run(intent)));
    }

    /// Carries out one call. After an error, pauses before a later poll may try the call again.
    ///
    /// Each call loads a gate of its own, because following a roster change during the call modifies the gate.
    async fn run(&self, intent: IntentDigest) {
        let carried_out = async {
            execute_call(&mut LoadedGate::open(self.gate_config).await?.gate, &self.executor, &self.state, intent).await
        };
        if let Err(fault) = carried_out.await.map_err(|it| it.to_string()) {
            let last_logged = self.faults.borrow_mut().insert(intent, fault.clone());
            if last_logged.as_ref() != Some(&fault) {
                note(&format!("redlatch: intent {intent}: {fault}"));
            }
            world::sleep(RETRY_PAUSE).await;
        }
        self.running.borrow_mut().remove(&intent);
    }
}

struct CallPoller<'a> {
    calls: &'a RunningCalls<'a>,
    /// Passes each call that must run to `RunningCalls::run_all`.
    due: UnboundedSender<IntentDigest>,
    listener: EffectorService,
    /// The credentials of the listener.
    credentials: Credentials,
    certificate: CertificateStatus,
    open: Gauge,
    subjects_asked: Option<Monotonic>,
}

impl CallPoller<'_> {
    /// Starts the calls that are due, and refreshes what the listener knows. Fails if another process has claimed a
    /// call.
    async fn poll(&mut self, loaded: &mut LoadedGate, is_reloaded: bool) -> Result<(), GateError> {
        if is_reloaded {
            self.credentials.reload().ignore("the certificate's status, shown next, says why a reload was refused");
            self.certificate.show(&self.credentials.validity(), world::now_unix_ms());
            self.calls.executor.folder.remove_old();
        }
        // Note the running calls before asking the nodes. A call that ends during the request may still be in their
        // answer, and must neither start again nor count as another process's.
        let running_before = self.calls.running.borrow().clone();
        let calls = self.calls;
        let mut open = open_calls(&loaded.gate, &self.calls.state).await?;
        self.open.set(open.due.len() + open.foreign.len());
        calls.faults.borrow_mut().retain(|it, _| open.due.contains(it));
        for intent in open.due.into_iter().filter(|it| !running_before.contains(it)) {
            let mut running = calls.running.borrow_mut();
            if running.len() < CALLS_MAX && running.insert(intent) {
                self.due.unbounded_send(intent).ignore("sending cannot fail, because the receiver outlives the rounds");
            }
        }
        if is_reloaded || self.subjects_asked.is_none_or(|it| it.elapsed() >= SUBJECTS_INTERVAL) {
            self.listener.set_subjects(loaded.subjects().await?, &self.credentials);
            self.subjects_asked = Some(Monotonic::now());
            let actions = calls.executor.config.actions().map_err(usage)?;
            if actions.values().any(|action| action.definition.release_name().is_some()) {
                let manifests = candidates(&loaded.gate).await?;
                if is_reloaded {
                    let needed = Vec::from_iter(manifests.iter().flat_map(|it| it.file_digests()));
                    calls.executor.folder.artifacts().remove_old(&needed);
                }
                self.listener.set_candidates(manifests);
                let builds = release_builds(&loaded.gate).await?.into_iter();
                self.listener.set_builders(builds.filter(|it| it.is_open()).map(|it| it.order.terms));
            }
        }
        open.foreign.retain(|it| !running_before.contains(it));
        match open.foreign.first() {
            None => Ok(()),
            Some(intent) => Err(usage(format!(
                "another process has claimed intent {intent}: if no second effector runs it, persons resolve it with redlatch propose resolve"
            )).into()),
        }
    }
}

/// Runs the effector until the process is asked to stop. Then it begins no call, and lets the running ones end.
///
/// # Errors
/// [`Failure`] if the configuration cannot be used, or if another effector has the same folder.
pub async fn serve(gate_config: &Path) -> Result<(), Failure> {
    private_memory::protect()?;
    let shell = ExecutorProcess::new()?;
    let stopped = world::stop_signal();
    let config = read_config(gate_config)?;
    let loaded = LoadedGate::open(gate_config).await?;
    if !loaded.gate.has_hold_line() {
        return Err(gate_config_error("an effector needs `hold_line`"));
    }
    let state = loaded.state(RETRY_PAUSE).await?;
    let credentials = loaded.credentials.clone();
    let limits = Limits { calls_per_caller_max: CALLS_MAX, ..Limits::default() };
    let socket =
        transport::Listener::bind(config.listen, &credentials, &[Role::Client, Role::Operator, Role::Runner], limits)
            .await?;
    let executor = CallExecutor { config, folder: EffectorFolder::new(&loaded.state)? };
    let listener = EffectorService::new(executor.clone(), loaded.gate.identity().repository.clone());
    let calls = &RunningCalls { gate_config, executor, state, running: RefCell::default(), faults: RefCell::default() };
    let (due, due_receiver) = unbounded();
    let routes = listener.routes();
    let mut poller = CallPoller {
        calls,
        due,
        listener,
        certificate: CertificateStatus::new(&shell.diagnostics, &credentials.validity(), world::now_unix_ms()),
        credentials,
        open: shell.diagnostics.metrics.gauge(OPEN_CALLS, "Committed calls without an outcome.", &[]),
        subjects_asked: None,
    };
    let poll_loop = shell.poll_loop(RoutinePlan::new("calls", "run calls"), gate_config, &loaded);
    let realm = loaded.gate.identity().repository.clone();
    let reports = report(gate_config.to_owned(), realm, shell.diagnostics.readiness.routines().clone());
    let addresses = loaded.diagnostics.clone();
    let polling = poll_loop.repeat(loaded, async move |loaded, is_reloaded| poller.poll(loaded, is_reloaded).await);
    let work = async {
        tokio::select! {
            biased;
            () = calls.run_all(due_receiver, polling, stopped) => Ok(()),
            ended = transport::serve(socket, routes, std::future::pending()) => Ok(ended?),
            () = Box::pin(reports) => Ok(()),
        }
    };
    shell.serve(addresses, work).await
}
