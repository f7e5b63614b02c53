//! `redlatch dev`: runs all processes of a development organism until it is stopped.
//!
//! Each process has its own keys and state. This command starts them, writes their logs and stops them. If one process
//! ends, the others continue, as in a real cluster. Ctrl-C or a closed terminal stops all of them. Closing only standard
//! output stops nothing, so a script can read the addresses from the JSON answer and let the processes run.
//!
//! The first start creates the organism. A later start changes it as the options ask.

mod agent_services;
mod agents;
mod brain;
mod child;
mod clone_link;
mod copy;
mod first_check;
mod guests;
mod level;
mod local;
mod orphan_guard;
mod persons;
mod process;
mod processes;
mod project;
mod reconfigure;
mod trial;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use clap::Args;
use redlatch_base::build_id::build_id_of;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, FileError};
use redlatch_base::waiting::waiting_for;
use redlatch_base::world::{self, Monotonic};
use redlatch_client::answer::{self, RunningOrganism};
use redlatch_client::propose::{Check, key_record};
use redlatch_client::recorded::is_configured_by_variable;
use redlatch_client::{Failure, environment};
use redlatch_terminal::{CommonOptions, ExitResult, output};
use tokio::signal::unix::{SignalKind, signal};

use crate::found::configs::EFFECTOR_FILE;
use crate::found::init;
use crate::found::provider::WORKER;
use crate::kinds::{BRAIN, EFFECTOR, RELAY, RUNNER, configurations};
use crate::services::binary;
use process::{POLL_INTERVAL, run_tool};
use reconfigure::OperatorView;

pub use crate::kinds::nodes;
pub use agents::own_agent;
pub use child::{Child, stop_now};
pub use first_check::FirstCheck;
pub use local::local_settings;
pub use process::{DevProcess, ProcessCommand, check_sandbox};
#[cfg(feature = "host")]
pub(crate) use processes::start_without_nodes;
pub use processes::{Processes, start, stop};

/// How long the command waits for the service of a git gate before it prints "ready".
const GATE_WAIT: Duration = Duration::from_secs(10);

/// Options of `redlatch dev`.
#[derive(Args)]
pub struct DevArguments {
    /// Folder of the organism. If it is empty or does not exist, a new organism is created in it.
    folder: PathBuf,
    #[command(flatten)]
    init_options: init::InitOptions,
    #[command(flatten)]
    project: project::ProjectOptions,
    #[command(flatten)]
    agent_services: agent_services::AgentServiceOptions,
    /// Also run an effector with the definitions in this file or folder. Its realm is `ops`.
    #[arg(long, value_name = "PATH")]
    actions: Option<PathBuf>,
    /// Also run the brain's service, and let the clients ask it. It serves all paths, unless the constitution lists some.
    #[arg(long)]
    brain: bool,
    /// How long the processes may take to become ready, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    ready_within: u64,
}

/// How many times one process may be restarted while the organism starts.
const RESTARTS_MAX: usize = 3;

/// The realm of the effector that `--actions` adds.
const EFFECTOR_REALM: &str = "ops";

/// Runs `redlatch dev`.
pub async fn run(arguments: &DevArguments, common: &CommonOptions) -> ExitResult {
    let folder = &arguments.folder;
    let actions = arguments
        .actions
        .as_deref()
        .map(|path| path.canonicalize().map_err(FileError::io("read", path)))
        .transpose()?;
    let operator = &CommonOptions { config: None, dir: Some(folder.to_owned()), subject: None, ..common.clone() };
    let agent_services = arguments.agent_services.services(folder, &environment::text)?;
    let mut passkeys =
        arguments.init_options.person_keys.iter().map(|it| key_record(it)).collect::<Result<Vec<_>, _>>()?;
    if arguments.project.repo.is_some() || configurations(folder, &RUNNER).is_ok_and(|it| !it.is_empty()) {
        check_sandbox().await?;
    }
    let is_new = arguments.create_or_check(&agent_services, operator)?;
    output::note(init::WARNING);
    let _lock = lock(folder)?;
    agent_services::configure(folder, &agent_services)?;
    if !is_new {
        copy::renew_hooks(folder)?;
    }
    let binary = binary("redlatch-node")?;
    let mut processes = Processes::new(folder);
    processes.start()?;
    output::note(&format!("starting the processes; their logs are in {}", folder.join("logs").display()));
    let ready_within = Duration::from_secs(arguments.ready_within);
    let mut raise_obstacle = None;
    let starting = async {
        supervise_until_ready(&mut processes.started, folder, operator, ready_within).await?;
        check_builds(operator, &binary).await?;
        raise_obstacle = level::raise_at_start(operator).await;
        arguments.project.connect(folder).await?;
        if agent_services::is_service(folder, RUNNER.role) {
            arguments.apply_options(is_new, &agent_services, &mut processes, operator).await?;
        }
        let due_trial = trial::DueTrial::prepare(folder, &mut processes, operator).await?;
        persons::add_at_start(folder, &mut passkeys, operator).await?;
        arguments.add_services(actions.as_deref(), &mut processes, operator).await?;
        let needs_dir = !arguments.record_in_clone(operator);
        let verdict = match due_trial {
            Some(trial) => Some(trial.run(folder, &mut processes, operator, ready_within).await?),
            None => None,
        };
        print_running(folder, needs_dir, processes.all(), common).map(|_| verdict)
    };
    // `Ok(None)` if the user stops the command during the start.
    let started = tokio::select! {
        biased;
        () = stopped() => Ok(None),
        started = starting => started.map(Some),
    };
    let mut all_ended = false;
    if let Ok(Some(verdict)) = started {
        let trials = trial::repeat_while_tip_fails(folder, operator, verdict);
        // Adds the passkeys that had to wait for persons, or for the end of a stop.
        let adding = async {
            if let Err(failure) = persons::add(folder, &passkeys, operator).await {
                output::note(&format!("warning: a passkey of --person-key is not added: {}", failure.text));
            }
        };
        let background =
            async { futures::future::join3(trials, adding, level::raise_later(operator, raise_obstacle)).await.0 };
        let watching = report_exits(&mut processes.started);
        // `trials` never returns, so the result is always that of `watching`.
        (all_ended, _) = futures::future::select(pin!(watching), pin!(background)).await.factor_first();
    }
    output::note(&format!("stopping {} processes", processes.all().len()));
    processes.stop().await;
    output::note(&format!("stopped; the data stays in {}, and the same command starts it again", folder.display()));
    // The exit code is 1 if all processes have ended on their own, and 0 if the user has stopped the command.
    started.map(|_| u8::from(all_ended))
}

impl DevArguments {
    /// Creates the organism as `redlatch dev` does, but starts nothing. [`Processes`] can then run it.
    pub fn create(&self) -> Result<(), Failure> {
        let agent_services = self.agent_services.services(&self.folder, &environment::text)?;
        self.create_or_check(&agent_services, &CommonOptions::of_folder(&self.folder))?;
        agent_services::configure(&self.folder, &agent_services)
    }

    /// Creates the organism if the folder is empty. Otherwise refuses the options that cannot be applied to the
    /// existing organism. Returns whether the organism is new.
    fn create_or_check(
        &self,
        agent_services: &[agent_services::AgentService],
        operator: &CommonOptions,
    ) -> Result<bool, Failure> {
        let folder = &self.folder;
        if self.brain {
            // Fail early if the brain's executable is missing.
            binary(BRAIN.binary)?;
        }
        let is_new = init::is_empty(folder)?;
        if is_new {
            let mut options = self.init_options.clone();
            options.agent_services = agent_services::names_and_roles(agent_services);
            self.project.make(folder, &options)?;
            output::note(&format!(
                "created an organism, which is one installation of redlatch, in {}",
                folder.display()
            ));
        } else {
            self.project.check_existing(folder, !agent_services.is_empty())?;
            nodes(folder)?;
            reconfigure::check_init_options(folder, &self.init_options, operator)?;
        }
        Ok(is_new)
    }

    /// Records the organism's folder in the clone of `--repo`, and in the account's list of organisms, where other
    /// clones find it. Returns whether commands in the user's clone find the organism without `--dir`.
    fn record_in_clone(&self, operator: &CommonOptions) -> bool {
        let repo = self.project.repo.as_deref();
        if let Some(note) = repo.and_then(|it| clone_link::write(it, &self.folder)) {
            output::note(&note);
        }
        if let Ok(client) = operator.client("operator")
            && let Some(warning) = clone_link::add_to_known_organisms(&self.folder, reconfigure::repository(&client))
        {
            output::note(&warning);
        }
        clone_link::is_recorded(repo, &self.folder) && !is_configured_by_variable()
    }

    /// Admits the effector and the brain that the options ask for. Then starts these two, the relay and the services of
    /// the git gates.
    async fn add_services(
        &self,
        actions: Option<&Path>,
        processes: &mut Processes,
        operator: &CommonOptions,
    ) -> Result<(), Failure> {
        let folder = &self.folder;
        if let Some(actions) = actions {
            add_effector(folder, actions).await?;
        }
        if self.project.relay {
            guests::allow(folder, operator).await?;
        }
        if self.brain {
            brain::add(folder, operator).await?;
        }
        processes.start_kinds(&[RELAY, EFFECTOR, BRAIN])?;
        processes.start_gates(operator, GATE_WAIT).await?;
        if let Some(process) = processes.started.iter_mut().find(|process| self.brain && process.role == BRAIN.role) {
            process.until_ready(Duration::from_secs(self.ready_within)).await?;
            brain::announce(folder, process)?;
        }
        brain::connect_workers(folder, processes, Duration::from_secs(self.ready_within)).await
    }

    /// Applies the options to a running organism that has a runner: changes its rules and sandboxes, and admits new
    /// workers and reviewers. Then prints what the check does, unless the forge's CI runs the check.
    async fn apply_options(
        &self,
        is_new: bool,
        agent_services: &[agent_services::AgentService],
        processes: &mut Processes,
        operator: &CommonOptions,
    ) -> Result<(), Failure> {
        let folder = &self.folder;
        let ready_within = Duration::from_secs(self.ready_within);
        if !is_new {
            reconfigure::change_rules(folder, &self.project, operator).await?;
        }
        let OperatorView { client, rules, dev_check } = OperatorView::fetch(operator).await?;
        let check = dev_check.as_ref().map(Check::of);
        let mut changed_files =
            if is_new { Vec::new() } else { reconfigure::change_sandboxes(folder, &self.project, check.as_ref())? };
        changed_files.extend(agent_services::admit_new(folder, agent_services, operator).await?);
        processes.restart_runners(&changed_files, ready_within).await?;
        let Some(check) = check.filter(|it| it.ci.is_none()) else { return Ok(()) };
        match client.default_branch(&rules, Some(&check.repository)) {
            Ok(branch) => {
                agent_services::write_brief(folder, branch.trim_start_matches("refs/heads/"), &check.command)?
            }
            Err(failure) => output::note(&format!("no sample brief was written: {}", failure.text)),
        }
        trial::describe(folder, &check)
    }
}

/// Admits the effector of `--actions`, unless an earlier start has done so, and links its definitions.
async fn add_effector(folder: &Path, actions: &Path) -> Result<(), Failure> {
    let name = EFFECTOR.role;
    let effector_folder = folder.join(EFFECTOR.subfolder).join(EFFECTOR.role);
    if !effector_folder.join(EFFECTOR_FILE).exists() {
        let realm = format!("{EFFECTOR_REALM}={}", init::configs::listen()?.clients);
        let attached = agents::attached(folder).await?;
        let mut arguments = vec!["admit", name, "--new", name, "--realm", &realm, "--for", "agent"];
        arguments.extend(attached.iter().flat_map(|it| ["--for", it.as_str()]));
        run_tool(folder, &arguments).await?;
    }
    let link = effector_folder.join("actions");
    let credentials = effector_folder.join("credentials");
    if link.canonicalize().ok().as_deref() != Some(actions) {
        if link.is_symlink() {
            std::fs::remove_file(&link).map_err(FileError::io("replace", &link))?;
        }
        std::os::unix::fs::symlink(actions, &link).map_err(FileError::io("create", &link))?;
    }
    file::create_private_folder(&credentials)?;
    output::note(&format!("put the credentials that your actions need in {}", credentials.display()));
    // The effector starts anyway, because it reads its files again at each use.
    if let Err(failure) = run_tool(folder, &["effect", "serve", "--check"]).await {
        output::note(&format!("WARNING: {}", failure.text));
    }
    Ok(())
}

/// Locks the folder, so that a second `redlatch dev` cannot start the same processes again.
///
/// # Errors
/// [`Failure`] if another process uses the folder.
pub(crate) fn lock(folder: &Path) -> Result<File, Failure> {
    let run_folder = folder.join("run");
    file::create_private_folder(&run_folder)?;
    let path = run_folder.join("dev.lock");
    let in_use = |error: &dyn std::fmt::Display| {
        let text = format!("{} is in use: {error}", folder.display());
        Failure::new(ExitCode::Unavailable, text).hint("another redlatch dev uses this folder: stop it first")
    };
    let file = File::create(&path).map_err(|error| in_use(&error))?;
    while let Err(error) = file.try_lock() {
        // A client briefly takes a shared lock to find out whether `dev` runs, and then this loop retries. If even a
        // shared lock fails, the holder has the exclusive lock, so it is another `dev`.
        if !matches!(error, std::fs::TryLockError::WouldBlock) || file.try_lock_shared().is_err() {
            return Err(in_use(&error));
        }
        file.unlock().map_err(|error| in_use(&error))?;
        std::thread::yield_now();
    }
    Ok(file)
}

/// Waits until every process is ready. Verifiers, sentinel and actuator end when they learn of an act of the root, so
/// this function starts them again, as a service manager would.
async fn supervise_until_ready(
    processes: &mut [DevProcess],
    folder: &Path,
    operator: &CommonOptions,
    within: Duration,
) -> Result<(), Failure> {
    let started = Monotonic::now();
    let _notice = waiting_for("the processes, which are still starting");
    let mut restarts = vec![0; processes.len()];
    while let Err(failure) = until_ready(processes, operator, within.saturating_sub(started.elapsed())).await {
        let Some(index) = processes.iter_mut().position(DevProcess::is_ended_non_node) else {
            return Err(failure);
        };
        let process = &mut processes[index];
        restarts[index] += 1;
        if restarts[index] > RESTARTS_MAX {
            return Err(process.child.failure(&process.name).unwrap_or(failure));
        }
        output::note(&format!("{} stopped; starting it again", process.name));
        process.restart(folder)?;
    }
    Ok(())
}

/// Waits until every process is ready, except nodes that the roster does not name yet. Fails as soon as a verifier, the
/// sentinel or the actuator ends, because the others may wait for it.
async fn until_ready(processes: &mut [DevProcess], operator: &CommonOptions, within: Duration) -> Result<(), Failure> {
    let has_admitted_party = processes.iter().any(|it| it.is_admitted);
    let started = Monotonic::now();
    for index in 0..processes.len() {
        let mut others: Vec<&mut DevProcess> = processes.iter_mut().collect();
        let process = others.remove(index);
        if process.awaits_roster {
            output::note(&format!("the new node {} waits until persons approve it", process.name));
            continue;
        }
        let name = process.name.clone();
        tokio::select! {
            biased;
            failure = first_failure_except_nodes(others) => return Err(failure),
            // An admitted party may have replaced this process.
            () = until_removed(operator, &name), if has_admitted_party => {
                output::note(&format!("{name} has left the organism: you can delete its folder"));
                continue;
            }
            ready = process.until_ready(within.saturating_sub(started.elapsed())) => ready?,
        }
        if operator.verbose {
            output::note(&format!("{} is ready", process.name));
        }
    }
    Ok(())
}

/// Waits until the nodes prove that a party has left the roster. Such a party never becomes ready.
async fn until_removed(operator: &CommonOptions, name: &str) {
    loop {
        if let Ok(client) = operator.current_client("operator").await
            && client.rosters().has_removed(name)
        {
            return;
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Waits until one of these processes ends, and returns why it has ended.
async fn first_failure_except_nodes(mut processes: Vec<&mut DevProcess>) -> Failure {
    processes.retain(|it| it.role != "node");
    loop {
        if let Some(failure) = processes.iter_mut().find_map(|process| process.child.failure(&process.name)) {
            return failure;
        }
        world::sleep(POLL_INTERVAL).await;
    }
}

/// Checks that the running nodes are from the same build as the executable that was started.
async fn check_builds(common: &CommonOptions, binary: &Path) -> Result<(), Failure> {
    let expected_build = build_id_of(binary)
        .map_err(|error| Failure::new(ExitCode::Error, format!("cannot read {}: {error}", binary.display())))?;
    let client = common.client("operator")?;
    for member in client.nodes.members() {
        let status = client.nodes.cluster(&member.name, client.left()).await?;
        if status.build_id != expected_build {
            let text = format!("{} runs a different build than {}", member.name, binary.display());
            return Err(Failure::new(ExitCode::Error, text)
                .hint("another process is already running on this folder: stop it first"));
        }
    }
    Ok(())
}

/// Prints that the organism is ready, and what to do next. `needs_dir` says whether the suggested commands need
/// `--dir`.
fn print_running(
    folder: &Path,
    needs_dir: bool,
    processes: &[DevProcess],
    common: &CommonOptions,
) -> Result<output::ReaderState, Failure> {
    let process_answer = |process: &DevProcess| answer::StartedProcess {
        name: process.name.clone(),
        role: process.role.to_owned(),
        pid: process.child.pid(),
        log: process.child.log().display().to_string(),
        listen: process.listen.iter().map(|(key, address)| (key.clone(), address.to_string())).collect(),
    };
    let (nodes, parties): (Vec<_>, Vec<_>) = processes.iter().partition(|it| it.role == "node");
    let answer = RunningOrganism {
        ready: true,
        folder: folder.display().to_string(),
        nodes: nodes.into_iter().map(process_answer).collect(),
        parties: parties.into_iter().map(process_answer).collect(),
    };
    output::print(common.output, &answer, |_| {
        let rows: Vec<Vec<String>> = processes
            .iter()
            .map(|process| {
                let listens = process.listen.iter();
                let addresses = listens.map(|(key, address)| format!("{key} {address}"));
                vec![
                    process.name.clone(),
                    process.role.to_owned(),
                    process.child.pid().to_string(),
                    addresses.collect::<Vec<_>>().join(", "),
                    process.child.log().display().to_string(),
                ]
            })
            .collect();
        let headings = ["NAME", "ROLE", "PID", "LISTENS", "LOG"];
        let table = if common.verbose { output::table(&headings, &rows) + "\n" } else { String::new() };
        let absolute = folder.canonicalize().unwrap_or(folder.to_owned());
        if processes.iter().any(|it| it.role == WORKER) {
            let next = agent_services::next_commands(&absolute, needs_dir);
            return format!("{table}ready; Ctrl-C stops all processes. In another terminal, in your clone:\n{next}");
        }
        let next = if processes.iter().all(|it| it.role != RUNNER.role) {
            format!("try `redlatch --dir {} status`", folder.display())
        } else if needs_dir {
            format!("commit in your clone, and run `redlatch --dir {} land`", absolute.display())
        } else {
            "commit in your clone, and run `redlatch land`".to_owned()
        };
        format!("{table}ready; {next}. Ctrl-C stops all processes.\n")
    })
}

/// Reports each process that ends. Returns `true` once all have ended, `false` when the user stops the command.
async fn report_exits(processes: &mut [DevProcess]) -> bool {
    let report_end = async |process: &mut DevProcess| {
        let how = process.child.until_ended().await;
        let next = "To start it again, press Ctrl-C and repeat this command";
        output::note(&format!("{} stopped ({how}); the others continue. {next}", process.name));
    };
    let watching = async {
        futures::future::join_all(processes.iter_mut().map(&report_end)).await;
        output::note("all processes have stopped");
    };
    tokio::select! {
        biased;
        () = stopped() => false,
        () = watching => true,
    }
}

/// Waits until the user stops the command, or closes its terminal.
pub async fn stopped() {
    // If no handler can be installed, this future never ends: the default action of SIGHUP then ends the process.
    let hangup = async {
        match signal(SignalKind::hangup()) {
            Ok(mut hangup) => drop(hangup.recv().await),
            Err(_) => std::future::pending().await,
        }
    };
    tokio::select! {
        biased;
        () = world::stop_signal() => {}
        () = hangup => {}
    }
}
