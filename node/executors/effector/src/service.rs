//! The main function of `redlatch effect serve`, and the checks of its configuration.
//!
//! Three things run concurrently. The listener answers agents and persons. A loop of *rounds* asks the nodes for
//! committed calls, and keeps the listener's facts up to date. And each call that a round has found is carried out.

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
use redlatch_executor::service::{RETRY_PAUSE, Shell};
use redlatch_gate::effector::{candidates, carry_out, open_calls, release_builds};
use redlatch_gate::state::GateState;
use redlatch_gate::{GateError, gate_config_error};
use redlatch_service::diagnostics::{CertificateStatus, Gauge, GaugeName};
use redlatch_service::store::RedbStore;
use redlatch_terminal::output::note;
use redlatch_types::IntentDigest;
use redlatch_types::records::OrganismKind;

use crate::actions::{EffectorConfig, FILE, to_text};
use crate::folder::Folder;
use crate::listener::Listener;
use crate::programs::{Host, Workplace};

/// Most calls that run at the same time. The journal allows one for each resource.
const CALLS_MAX: usize = 8;
/// How often the effector asks who is enrolled.
const SUBJECTS_INTERVAL: Duration = Duration::from_secs(2);

/// Committed calls without an outcome.
const OPEN: GaugeName = GaugeName::new("redlatch_effector_open_calls_count");

fn usage(text: String) -> Failure {
    Failure::new(ExitCode::Usage, text)
}

fn read_config(gate_config: &Path) -> Result<EffectorConfig, Failure> {
    let file = gate_config.with_file_name(FILE);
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
        let checked = async { Workplace::new(&config, action, tempfile::tempdir().map_err(to_text)?)?.connect().await };
        checked.await.map_err(|it| usage(format!("action {name}: {it}")))?;
        names.push(name.to_string());
    }
    Ok(names)
}

/// What the rounds and the calls share.
struct Calls<'a> {
    gate_config: &'a Path,
    host: Host,
    state: GateState<RedbStore>,
    running: RefCell<BTreeSet<IntentDigest>>,
    /// The last logged error of each open call.
    faults: RefCell<BTreeMap<IntentDigest, String>>,
}

impl Calls<'_> {
    /// Runs the calls that the rounds find. Once `stopped` resolves, ends the rounds, and waits for the running calls.
    async fn run_all(
        &self,
        due: UnboundedReceiver<IntentDigest>,
        rounds: impl Future<Output = ()>,
        stopped: impl Future<Output = ()>,
    ) {
        // The rounds own the sender, so their end closes the channel.
        let asking = async {
            tokio::select! {
             biased;
             () = stopped => {}
             () = rounds => {}
            }
        };
        futures::join!(asking, due.for_each_concurrent(None, |intent| self.run(intent)));
    }

    /// Carries out one call. After an error, pauses before a later round may try the call again.
    ///
    /// Each call loads a gate of its own, because following a roster change during the call modifies the gate.
    async fn run(&self, intent: IntentDigest) {
        let carried_out = async {
            carry_out(&mut LoadedGate::open(self.gate_config).await?.gate, &self.host, &self.state, intent).await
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

/// What one round needs.
struct Round<'a> {
    calls: &'a Calls<'a>,
    /// Passes each call that must run to `Calls::run_all`.
    due: UnboundedSender<IntentDigest>,
    listener: Listener,
    /// The credentials of the listener.
    credentials: Credentials,
    certificate: CertificateStatus,
    open: Gauge,
    subjects_asked: Option<Monotonic>,
}

impl Round<'_> {
    /// Runs one round: starts the calls that are due, and refreshes what the listener knows. Fails if a call
    /// is *foreign*, which means that another process has claimed it.
    async fn run(&mut self, loaded: &mut LoadedGate, is_reloaded: bool) -> Result<(), GateError> {
        if is_reloaded {
            self.credentials.reload().ignore("the certificate's status, shown next, says why a reload was refused");
            self.certificate.show(&self.credentials.validity(), world::now_unix_ms());
            self.calls.host.folder.remove_old();
        }
        // Note the running calls before asking the nodes. A call that ends during the request may still be in their
        // answer, and must neither start again nor count as foreign.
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
            self.listener.learn(loaded.subjects().await?, &self.credentials);
            self.subjects_asked = Some(Monotonic::now());
            let actions = calls.host.config.actions().map_err(usage)?;
            if actions.values().any(|it| it.definition.release().is_some()) {
                let manifests = candidates(&loaded.gate).await?;
                if is_reloaded {
                    let needed = Vec::from_iter(manifests.iter().flat_map(|it| it.file_digests()));
                    calls.host.folder.artifacts().remove_old(&needed);
                }
                self.listener.learn_candidates(manifests);
                let builds = release_builds(&loaded.gate).await?.into_iter();
                self.listener.learn_builders(builds.filter(|it| it.is_open()).map(|it| it.order.terms));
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
    let shell = Shell::new()?;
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
    let host = Host { config, folder: Folder::new(&loaded.state)? };
    let listener = Listener::new(host.clone(), loaded.gate.identity().repository.clone());
    let calls = &Calls { gate_config, host, state, running: RefCell::default(), faults: RefCell::default() };
    let (due, due_receiver) = unbounded();
    let routes = listener.routes();
    let mut round = Round {
        calls,
        due,
        listener,
        certificate: CertificateStatus::new(&shell.diagnostics, &credentials.validity(), world::now_unix_ms()),
        credentials,
        open: shell.diagnostics.metrics.gauge(OPEN, "Committed calls without an outcome.", &[]),
        subjects_asked: None,
    };
    let rounds = shell.rounds(RoutinePlan::new("calls", "run calls"), gate_config, &loaded);
    let realm = loaded.gate.identity().repository.clone();
    let reports = report(gate_config.to_owned(), realm, shell.diagnostics.readiness.routines().clone());
    let addresses = loaded.diagnostics.clone();
    let rounds = rounds.repeat(loaded, async move |loaded, is_reloaded| round.run(loaded, is_reloaded).await);
    let work = async {
        tokio::select! {
            biased;
            () = calls.run_all(due_receiver, rounds, stopped) => Ok(()),
            ended = transport::serve(socket, routes, std::future::pending()) => Ok(ended?),
            () = Box::pin(reports) => Ok(()),
        }
    };
    shell.serve(addresses, work).await
}
