//! Starts, signals and stops one process of the product. Its output goes to a file.
//!
//! This module does not know what the process does. It waits for conditions, and never for a fixed
//! time.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use redlatch_admin::dev::Child;
use rustix::process::{Pid, Resource, Rlimit, Signal, prlimit};

use crate::{eventually, repository};

/// Timeout for a start, an election or a restart on a busy machine.
pub const STEP_TIMEOUT: Duration = Duration::from_secs(90);

/// Prefix of the environment variables that configure the product.
const SETTINGS: &str = "REDLATCH_";
/// Timeout for a diagnostics page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Creates a command without the product's environment variables of this machine.
pub fn command(binary: &Path) -> Command {
    let mut command = Command::new(binary);
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with(SETTINGS) {
            command.env_remove(name);
        }
    }
    // `redlatch dev` lists its organisms there, and must not write to the home folder.
    command.env("XDG_STATE_HOME", std::env::current_exe().expect("the test has a path").with_file_name("state"));
    // Cargo sets this path for tests. Every git that the product starts would search it for its libraries.
    command.env_remove("LD_LIBRARY_PATH").stdin(Stdio::null());
    command
}

/// Compiles a library of `tests/preload` into a folder. A process that is started with it in
/// `LD_PRELOAD` sees other answers of the system: the comment in the source says which.
pub fn preload(name: &str, folder: &Path) -> PathBuf {
    let library = folder.join(format!("{name}.so"));
    let source = repository().join(format!("tests/preload/{name}.c"));
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-O2", "-o"]);
    compiler.arg(&library).arg(source).arg("-ldl");
    Answer::of(&mut compiler).assert_exit(0, &[]);
    library
}

/// The answer of a command that has ended.
#[derive(Debug)]
pub struct Answer {
    /// Exit code, or `None` if a signal ended the command.
    pub code: Option<i32>,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
}

impl Answer {
    /// Runs a command and waits for its end.
    pub fn of(command: &mut Command) -> Answer {
        let output = command.output().expect("the command can be started");
        Answer {
            code: output.status.code(),
            out: String::from_utf8_lossy(&output.stdout).into_owned(),
            err: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }

    /// Checks the exit code, and that standard error contains all `words`.
    ///
    /// # Panics
    /// With the whole answer, if a check fails.
    #[track_caller]
    pub fn assert_exit(&self, code: i32, words: &[&str]) {
        assert_eq!(self.code, Some(code), "{self:#?}");
        for word in words {
            assert!(self.err.contains(word), "no {word:?} in {self:#?}");
        }
    }

    /// Returns standard output as JSON.
    ///
    /// # Panics
    /// With the whole answer, if the output is not one JSON value.
    #[track_caller]
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("{error}: {self:#?}"))
    }

    /// Returns the failure that the tool has printed as JSON.
    ///
    /// # Panics
    /// With the whole answer, if the failure differs from the exit code or from standard error.
    #[track_caller]
    pub fn failure(&self) -> serde_json::Value {
        let error = self.json()["error"].clone();
        assert_eq!(error["exit_code"], serde_json::json!(self.code), "{self:#?}");
        let cause = error["cause"].as_str().expect("a cause");
        assert!(self.err.contains(&format!("error: {cause}")), "{self:#?}");
        error
    }
}

/// The product's [`Child`], with the assertions and faults that tests need. Dropping this value kills the process.
pub struct Process(Child);

impl Process {
    /// Starts a command. Appends its output to the file `output`.
    pub fn start(command: &mut Command, output: &Path) -> Process {
        Process(Child::spawn(command, output).expect("the process can be started"))
    }

    /// Returns the content of the output file, which may include earlier processes.
    pub fn output(&self) -> String {
        std::fs::read_to_string(self.0.log()).unwrap_or_default()
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.0.pid()
    }

    /// Sends a signal, unless the process has ended.
    pub fn signal(&self, signal: Signal) {
        self.0.signal(signal);
    }

    /// Limits the number of open file descriptors.
    pub fn limit_descriptors(&self, max: u64) {
        let pid = i32::try_from(self.id()).ok().and_then(Pid::from_raw).expect("a child has a valid id");
        let limit = Rlimit { current: Some(max), maximum: Some(max) };
        prlimit(Some(pid), Resource::Nofile, limit).expect("it is a child process");
    }

    /// Whether a signal has suspended every thread.
    pub fn is_stopped(&self) -> bool {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.id())).expect("the process must be running");
        threads.into_iter().all(|thread| {
            let path = thread.expect("readable").path().join("stat");
            let stat = std::fs::read_to_string(path).unwrap_or_default();
            // The state follows the process name, which ends with the last parenthesis.
            stat.rsplit(')').next().is_some_and(|rest| rest.trim_start().starts_with('T'))
        })
    }

    /// Returns the exit status if the process has ended.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.0.ended()
    }

    /// Waits until the process has ended by itself.
    pub fn wait(&mut self, what: &str) -> ExitStatus {
        eventually(what, Duration::from_secs(60), || self.ended())
    }

    /// Waits until the diagnostics endpoint at `address` says that the process is ready. Panics if the process ends.
    pub fn wait_ready(&mut self, name: &str, address: SocketAddr) {
        eventually(&format!("{name} is ready"), STEP_TIMEOUT, || {
            if let Some(status) = self.ended() {
                panic!("{name} ended ({status}): {}", self.output());
            }
            page(address, "/readyz").filter(|(code, _)| *code == 200)
        });
    }

    /// Asks the process to stop, and checks that it ends with 0.
    #[track_caller]
    pub fn stop(&mut self, name: &str) {
        self.signal(Signal::TERM);
        let status = self.wait(&format!("{name} stops"));
        assert_eq!(status.code(), Some(0), "{name}: {}", self.output());
    }

    /// Kills the process at once.
    pub fn kill(&mut self) {
        self.0.kill_now();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Wait for the end, because the test next opens the stores that the process has locked.
        self.kill();
    }
}

/// Requests a page of a diagnostics endpoint. Returns status code and body, or `None` without an
/// answer.
pub fn page(address: SocketAddr, path: &str) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect_timeout(&address, PAGE_TIMEOUT).ok()?;
    stream.set_read_timeout(Some(PAGE_TIMEOUT)).ok()?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
}

/// Returns the metrics page of a running process.
pub(crate) fn metrics(address: SocketAddr) -> String {
    let (code, body) = page(address, "/metrics").expect("the process must be running");
    assert_eq!(code, 200, "{body}");
    body
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::StateFolder;

    #[test]
    fn a_process_does_not_outlive_its_value() {
        let folder = StateFolder::new("process");
        let mut sleep = Command::new("sleep");
        let process = Process::start(sleep.arg("600"), &folder.path().join("out"));
        let place = PathBuf::from(format!("/proc/{}", process.id()));
        assert!(place.exists());
        drop(process);
        assert!(!place.exists());
    }

    #[test]
    fn an_answer_has_its_code_and_both_texts() {
        let mut shell = Command::new("sh");
        let answer = Answer::of(shell.args(["-c", "echo '{\"a\":1}'; echo no >&2; exit 3"]));
        answer.assert_exit(3, &["no"]);
        assert_eq!(answer.json()["a"], 1);
    }
}
