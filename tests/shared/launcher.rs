//! Starts, awaits and stops the processes of a development organism, each by its name.
//!
//! ```text
//!   redlatch init --dev ─▶ folder ─▶ n1 … n3, v1 … v4, actuator, sentinel ─▶ /readyz ─▶ the test ─▶ all killed in drop
//! ```
//!
//! Every port stays [reserved](free_port) until the test ends. So a restarted process finds its own port free, even
//! while other tests run.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;

use redlatch_base::exit::ExitCode;
use redlatch_types::records::Genesis;
use rustix::process::Signal;
use tokio::net::TcpSocket;

use crate::process::{Answer, Process, STEP_TIMEOUT, command, metrics, page};
use crate::steps::Failpoints;
use crate::{StateFolder, binary, eventually, home};

const LOOPBACK: &str = "127.0.0.1:";

thread_local! {
    /// The sockets that reserve the ports of this test.
    static RESERVED: RefCell<Vec<TcpSocket>> = RefCell::default();
}

/// How a test takes a process down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Loss {
    /// Killed by SIGKILL.
    Killed,
    /// Suspended by SIGSTOP, as if it hung.
    Hung,
}

/// The folder of an organism, with the processes that currently run.
pub struct Launcher {
    /// The processes that [`Launcher::start_all`] starts.
    names: Vec<&'static str>,
    running: BTreeMap<String, Process>,
    /// Environment variables with which a process is started.
    variables: BTreeMap<&'static str, BTreeMap<String, String>>,
    /// Whether the processes can wait at failpoints, and the verifiers approve everything.
    has_failpoints: bool,
    /// Must be dropped last.
    folder: StateFolder,
}

impl Launcher {
    fn new(folder: StateFolder, names: &[&'static str], has_failpoints: bool) -> Launcher {
        Launcher { names: names.to_vec(), running: BTreeMap::new(), variables: BTreeMap::new(), has_failpoints, folder }
    }

    /// Creates an organism, and starts nothing. `what` becomes part of the name of the temporary folder.
    pub(crate) fn create(what: &str, names: &[&'static str], has_failpoints: bool) -> Launcher {
        let launcher = Launcher::new(StateFolder::new(what), names, has_failpoints);
        let mut init = command(&binary("redlatch"));
        init.args(["init", "--dev"]).arg(launcher.organism_folder());
        Answer::of(&mut init).assert_exit(0, &["DEVELOPMENT"]);
        move_ports(&launcher.organism_folder());
        launcher
    }

    /// The test's folder, which contains the organism's folder.
    pub fn folder(&self) -> &StateFolder {
        &self.folder
    }

    /// The organism's folder.
    pub fn organism_folder(&self) -> PathBuf {
        self.folder.path().join("organism")
    }

    /// The path of a file next to the organism's folder.
    pub fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    /// Writes a file next to the organism. Returns its path.
    pub fn file(&self, name: &str, content: &str) -> String {
        let path = self.folder.path().join(name);
        std::fs::write(&path, content).expect("the folder of this test is writable");
        path.display().to_string()
    }

    /// The organism's genesis.
    pub fn genesis(&self) -> Genesis {
        home::genesis(&self.organism_folder())
    }

    fn config_of(&self, name: &str) -> PathBuf {
        let (kind, folder) = kind_and_folder(name);
        self.organism_folder().join(folder).join(format!("{kind}.toml"))
    }

    /// Returns the path of a process's configuration.
    pub fn config(&self, name: &str) -> String {
        self.config_of(name).display().to_string()
    }

    /// Returns the address of a process's listener.
    pub fn address(&self, name: &str, listener: &str) -> SocketAddr {
        home::address(&self.config_of(name), listener)
    }

    /// The folder in which a process stores its state.
    pub fn disk(&self, name: &str) -> PathBuf {
        let (_, folder) = kind_and_folder(name);
        self.organism_folder().join(folder).join("data")
    }

    /// Deletes the stored state of a process that does not run.
    pub fn wipe(&self, name: &str) {
        std::fs::remove_dir_all(self.disk(name)).expect("the folder must exist and be unused");
    }

    /// Sets an environment variable for the next starts of a process. `None` removes it.
    pub fn set_variable(&mut self, process: &'static str, variable: &str, value: Option<&str>) {
        let variables = self.variables.entry(process).or_default();
        match value {
            Some(value) => variables.insert(variable.to_owned(), value.to_owned()),
            None => variables.remove(variable),
        };
    }

    /// Returns the failpoints of a process, if the organism was started with failpoints.
    pub fn failpoints(&self, name: &str) -> Failpoints {
        Failpoints::of(self.folder.path().join("steps").join(name))
    }

    /// Returns the command that starts a process.
    pub fn command_of(&self, name: &str) -> Command {
        let (kind, _) = kind_and_folder(name);
        let mut process = if self.has_failpoints {
            let failpoints = self.failpoints(name);
            let folder = failpoints.path();
            std::fs::create_dir_all(folder).expect("the folder of this test is writable");
            let mut process = command(&binary("redlatch-failpoints"));
            let kind = if kind == "verifier" { "voter" } else { kind };
            process.arg(folder).arg(kind);
            process
        } else {
            command(&binary(&format!("redlatch-{kind}")))
        };
        process.envs(self.variables.get(name).into_iter().flatten());
        process.arg("--config").arg(self.config_of(name));
        process
    }

    /// Starts a process with this command, and does not wait for it.
    pub fn spawn(&mut self, name: &str, command: &mut Command) {
        let log = self.organism_folder().join("logs").join(format!("{name}.log"));
        self.running.insert(name.to_owned(), Process::start(command, &log));
    }

    /// Starts a process with additional settings, and does not wait for it.
    pub fn spawn_with(&mut self, name: &str, settings: &[&str]) {
        let mut command = self.command_of(name);
        command.args(settings.iter().flat_map(|it| ["--set", *it]));
        self.spawn(name, &mut command);
    }

    /// Starts every process that does not run, and waits until all are ready.
    pub fn start_all(&mut self) {
        let names = self.names.clone();
        for name in &names {
            if !self.running.contains_key(*name) {
                self.spawn_with(name, &[]);
            }
        }
        for name in names {
            self.wait_ready(name);
        }
    }

    /// Starts a stopped process again, with the state that it left.
    pub fn start_again(&mut self, name: &str) {
        self.spawn_with(name, &[]);
        self.wait_ready(name);
    }

    /// Starts every process again that has ended by itself, as its supervisor would.
    pub fn restart_ended(&mut self) {
        let running = self.running.iter_mut();
        let ended = running.filter_map(|(name, process)| process.ended().map(|_| name.clone()));
        for name in ended.collect::<Vec<_>>() {
            self.spawn_with(&name, &[]);
        }
    }

    /// Changes a process's configuration and restarts the process.
    pub fn reconfigure(&mut self, name: &str, change: impl FnOnce(&str) -> String) {
        let file = self.config_of(name);
        let text = std::fs::read_to_string(&file).expect("`redlatch init` creates it");
        self.stop(name);
        std::fs::write(&file, change(&text)).expect("writable");
        self.start_again(name);
    }

    /// Waits until a process is ready.
    pub fn wait_ready(&mut self, name: &str) {
        let address = self.address(name, "diagnostics");
        self.running.get_mut(name).expect("the process must be running").wait_ready(name, address);
    }

    /// Waits until these processes are ready, with a supervisor for all.
    pub fn supervise_until_ready(&mut self, names: &[&str]) {
        eventually(&format!("{names:?} are ready"), STEP_TIMEOUT, || {
            self.restart_ended();
            let mut names = names.iter();
            names.all(|name| self.unready_reason(name).is_empty()).then_some(())
        });
    }

    /// Returns the unmet conditions on `/readyz`. Empty if the process is ready.
    pub fn unready_reason(&self, name: &str) -> String {
        match page(self.address(name, "diagnostics"), "/readyz") {
            Some((200, _)) => String::new(),
            Some((_, waits)) => waits,
            None => "the process does not answer".to_owned(),
        }
    }

    /// Waits until a node is in quarantine for this cause.
    #[track_caller]
    pub fn wait_for_quarantine(&self, node: &str, cause: &str) {
        eventually(&format!("{node} is in quarantine"), STEP_TIMEOUT, || {
            self.unready_reason(node).contains("unmet quarantine").then_some(())
        });
        assert!(self.metric(node, &format!("redlatch_node_is_quarantined{{cause=\"{cause}\"}}")) > 0.0);
    }

    /// Returns the metrics page of a running process.
    pub fn metrics(&self, name: &str) -> String {
        metrics(self.address(name, "diagnostics"))
    }

    /// Returns the value of one metric. `series` is its name with its labels.
    #[track_caller]
    pub fn metric(&self, name: &str, series: &str) -> f64 {
        let metrics = self.metrics(name);
        let mut lines = metrics.lines();
        let value = lines.find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        let value = value.unwrap_or_else(|| panic!("no {series} of {name} in {metrics}"));
        value.parse().expect("a number")
    }

    /// Returns a running process.
    pub fn process(&self, name: &str) -> &Process {
        &self.running[name]
    }

    /// Suspends every thread of a process, as if it hung. Its connections stay open.
    pub fn suspend(&self, name: &str) {
        let process = &self.running[name];
        process.signal(Signal::STOP);
        eventually("every thread is suspended", STEP_TIMEOUT, || process.is_stopped().then_some(()));
    }

    /// Resumes a suspended process.
    pub fn resume(&self, name: &str) {
        self.running[name].signal(Signal::CONT);
    }

    /// Makes a process fail in this way. [`Launcher::bring_back`] ends the failure.
    pub fn take_down(&mut self, name: &str, loss: Loss) {
        match loss {
            Loss::Killed => self.kill(name),
            Loss::Hung => self.suspend(name),
        }
    }

    /// Restarts or resumes a process after [`Launcher::take_down`] with the same `loss`.
    pub fn bring_back(&mut self, name: &str, loss: Loss) {
        match loss {
            Loss::Killed => self.start_again(name),
            Loss::Hung => self.resume(name),
        }
    }

    /// Removes a process from the running ones.
    fn take(&mut self, name: &str) -> Process {
        self.running.remove(name).expect("the process must be running")
    }

    /// Kills a process.
    pub fn kill(&mut self, name: &str) {
        self.take(name).kill();
    }

    /// Kills all running processes at once.
    pub fn kill_all(&mut self) {
        for process in self.running.values() {
            process.signal(Signal::KILL);
        }
        self.running.clear();
    }

    /// Stops a process, and checks that it ends with 0.
    #[track_caller]
    pub fn stop(&mut self, name: &str) {
        self.take(name).stop(name);
    }

    /// Stops a process, unless it has ended already.
    pub fn end(&mut self, name: &str) {
        if let Some(mut process) = self.running.remove(name)
            && process.ended().is_none()
        {
            process.signal(Signal::TERM);
            process.wait(&format!("{name} stops"));
        }
    }

    /// Waits until a process has exited by itself. Returns its exit code and its output.
    pub fn wait_for_exit(&mut self, name: &str) -> (Option<i32>, String) {
        let mut process = self.take(name);
        let status = process.wait(&format!("{name} ends"));
        (status.code(), process.output())
    }

    /// Waits until a running process has exited by itself, with the exit code of an error.
    #[track_caller]
    pub fn wait_for_failure(&mut self, name: &str) {
        let (code, output) = self.wait_for_exit(name);
        assert!(is_failure_code(code), "{name} ({code:?}): {output}");
    }
}

/// Returns kind and folder of a process. Its binary is `redlatch-KIND`.
fn kind_and_folder(name: &str) -> (&str, String) {
    match name {
        // `redlatch node new` creates n4.
        "n1" | "n2" | "n3" | "n4" => ("node", format!("nodes/{name}")),
        "v1" | "v2" | "v3" | "v4" => ("verifier", format!("verifiers/{name}")),
        "actuator" | "sentinel" => (name, name.to_owned()),
        _ => panic!("the organism has no process {name}"),
    }
}

/// Replaces every port in the configurations of an organism by a [free one](free_port). Equal ports
/// stay equal.
fn move_ports(organism: &Path) {
    let mut new_ports: BTreeMap<String, u16> = BTreeMap::new();
    let files = files_below(organism).into_iter();
    for path in files.filter(|it| it.extension().is_some_and(|it| it == "toml")) {
        let text = std::fs::read_to_string(&path).expect("`redlatch init` creates it");
        // Each part after the first begins with a port.
        let mut parts = text.split(LOOPBACK);
        let mut new_text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let digits = part.find(|it: char| !it.is_ascii_digit());
            let (port, rest) = part.split_at(digits.unwrap_or(part.len()));
            let port = new_ports.entry(port.to_owned()).or_insert_with(free_port);
            new_text += &format!("{LOOPBACK}{port}{rest}");
        }
        std::fs::write(&path, new_text).expect("the folder of this test is writable");
    }
}

/// All files in a folder and in the folders below it.
pub fn files_below(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).expect("readable");
    let paths = entries.map(|entry| entry.expect("readable").path());
    let files = paths.flat_map(|path| match path.is_dir() {
        true => files_below(&path),
        false => vec![path],
    });
    files.collect()
}

/// Reserves a port until the test ends. The reserving socket never listens. So a process of the test
/// can listen on the port, and the system gives the port to no other socket.
///
/// # Panics
/// If no port is free.
pub fn free_port() -> u16 {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).expect("a new socket");
    let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    socket.bind(any_port).expect("a free port");
    let port = socket.local_addr().expect("it is bound").port();
    RESERVED.with_borrow_mut(|reserved| reserved.push(socket));
    port
}

/// Whether the product defines this exit code for an error. A panic has another code, and a signal
/// has none.
fn is_failure_code(code: Option<i32>) -> bool {
    let errors = ExitCode::Error as i32..=ExitCode::Indeterminate as i32;
    code.is_some_and(|code| errors.contains(&code))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_and_a_signal_are_no_failure_codes() {
        let codes = [Some(1), Some(3), Some(5), Some(0), Some(6), Some(101), None];
        let expected = [true, true, true, false, false, false, false];
        assert_eq!(codes.map(is_failure_code), expected);
    }
}
