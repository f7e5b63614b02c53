//! Tests the shell around every process: command line, start, signals, supervisor and exit codes.
//!
//! The process under test is this test binary itself: [`child`] becomes a service if [`ARGUMENTS`] is set. The mode of
//! [`Toy`] decides what the service does. The tests wait for its output, never for a fixed time.

#![cfg(not(madsim))]

use std::ffi::OsString;
use std::future::Future;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::os::unix::net::UnixDatagram;
use std::process::{Child, ChildStderr, Command, Output, Stdio};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::file::{Access, replace_file};
use redlatch_base::log_config::Logs;
use redlatch_base::transport::{Credentials, Tls};
use redlatch_base::world;
use redlatch_fakes::certificates::{self, Authority, leaf, peer, uri};
use redlatch_service::diagnostics::{Condition, Diagnostics, Readiness};
use redlatch_service::shell::{self, Service, ShellSettings};
use serde::{Deserialize, Serialize};
use tempfile::TempDir;

/// The variable that turns [`child`] into a service. It has the arguments, one per line.
const ARGUMENTS: &str = "SHELL_TEST_ARGUMENTS";
/// How long the child may take for its next notification.
const NOTIFICATION_TIMEOUT: Duration = Duration::from_secs(60);

struct Toy;

#[derive(Deserialize, Serialize)]
#[serde(default)]
struct ToyConfig {
    mode: String,
    diagnostics: SocketAddr,
    logs: Logs,
    tls: Tls,
}

impl Default for ToyConfig {
    fn default() -> ToyConfig {
        ToyConfig {
            mode: "serve".into(),
            diagnostics: SocketAddr::from(([127, 0, 0, 1], 0)),
            logs: Logs::default(),
            tls: Tls::default(),
        }
    }
}

impl Service for Toy {
    const NAME: &'static str = "toy";
    const ABOUT: &'static str = "What tests start";
    const EXAMPLE_SETTING: &'static str = "mode=serve";

    type Config = ToyConfig;
    type Files = Credentials;
    type Process = (String, Readiness);

    fn settings(config: &ToyConfig) -> ShellSettings<'_> {
        ShellSettings { logs: &config.logs, diagnostics: config.diagnostics }
    }

    fn read(config: &ToyConfig) -> Result<Credentials, Failure> {
        Ok(Credentials::load(&config.tls)?)
    }

    fn credentials(files: &Credentials) -> &Credentials {
        files
    }

    async fn start(
        config: ToyConfig,
        _: Credentials,
        diagnostics: Diagnostics,
        _: &Condition,
    ) -> Result<(String, Readiness), Failure> {
        let states = diagnostics.readiness.states();
        assert!(states.iter().any(|it| it.unmet.is_some()), "not ready yet");
        eprintln!("toy: starting");
        match config.mode.as_str() {
            "hang" => std::future::pending().await,
            "unable" => Err(Failure::new(ExitCode::Unavailable, "the disk is busy")),
            _ => Ok((config.mode, diagnostics.readiness)),
        }
    }

    async fn run((mode, readiness): (String, Readiness), stop: impl Future<Output = ()> + Send) -> Result<(), Failure> {
        if mode == "fault" {
            // Simulates a disk that never answers.
            let (hang, hangs) = tokio::sync::oneshot::channel();
            world::spawn(world::blocking(|| {
                hang.send(()).ignore("the receiver has stopped waiting");
                std::thread::park();
            }));
            hangs.await.ignore("a dropped sender ends the wait too");
            return Err(Failure::new(ExitCode::Error, "a write failed").hint("look at the disk"));
        }
        assert!(readiness.is_ready());
        stop.await;
        if !readiness.is_ready() {
            eprintln!("toy: not ready any more");
        }
        Ok(())
    }
}

#[test]
fn child() {
    let Ok(arguments) = std::env::var(ARGUMENTS) else {
        return;
    };
    let arguments = std::iter::once("toy").chain(arguments.lines());
    let code = match shell::run::<Toy>(arguments.map(OsString::from)) {
        Ok(()) => ExitCode::Ok,
        Err(failure) => {
            assert_ne!(failure.report(), std::process::ExitCode::SUCCESS);
            failure.code
        }
    };
    std::process::exit(i32::from(code as u8));
}

/// A folder with one client's certificate, key and configuration, and its supervisor's socket.
struct Scene {
    folder: TempDir,
    supervisor: UnixDatagram,
}

impl Scene {
    fn new() -> Scene {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let supervisor = UnixDatagram::bind(folder.path().join("notify")).expect("the socket must be bound");
        supervisor.set_read_timeout(Some(NOTIFICATION_TIMEOUT)).expect("a timeout");
        let scene = Scene { folder, supervisor };
        let organism = certificates::organism().to_string();
        let (authority, key) = (Authority::root(), certificates::key());
        let name = uri(peer(redlatch_base::Role::Client, "a"));
        let certificate = authority.sign(&leaf(vec![name]), &key);
        scene.write("tls.crt", &certificate.pem());
        scene.write("tls.key", &key.serialize_pem());
        scene.write("authority.crt", &authority.pem);
        let path = |name| scene.folder.path().join(name).display().to_string();
        let tls = format!(
            "[tls]\norganism = {organism:?}\ncertificate = {:?}\nkey = {:?}\nauthority = {:?}\n",
            path("tls.crt"),
            path("tls.key"),
            path("authority.crt")
        );
        scene.write("toy.toml", &tls);
        scene
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.folder.path().join(name);
        replace_file(&path, text.as_bytes(), Access::Private).expect("the write must succeed");
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(std::env::current_exe().expect("this binary"));
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("REDLATCH_") {
                command.env_remove(name);
            }
        }
        command
            .args(["--exact", "child", "--nocapture"])
            .env(ARGUMENTS, arguments.join("\n"))
            .env("REDLATCH_CONFIG", self.folder.path().join("toy.toml"))
            .env_remove("WATCHDOG_USEC")
            .env("NOTIFY_SOCKET", self.folder.path().join("notify"))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Runs the child to its end.
    fn run(&self, arguments: &[&str]) -> Output {
        self.command(arguments).output().expect("the start must succeed")
    }

    fn start(&self, arguments: &[&str]) -> RunningProcess {
        let mut child = self.command(arguments).spawn().expect("the start must succeed");
        let errors = BufReader::new(child.stderr.take().expect("piped"));
        RunningProcess { child, errors }
    }

    /// Waits for the child's next notification to its supervisor.
    fn next_notification(&self) -> String {
        let mut bytes = [0; 32];
        let len = self.supervisor.recv(&mut bytes).expect("in time");
        String::from_utf8_lossy(&bytes[..len]).into_owned()
    }
}

/// A child process. Dropping this value kills it.
struct RunningProcess {
    child: Child,
    errors: BufReader<ChildStderr>,
}

impl RunningProcess {
    fn signal(&self, name: &str) {
        let id = self.child.id().to_string();
        let sent = Command::new("kill").args([name, &id]).status();
        assert!(sent.expect("kill is installed").success());
    }

    /// Reads the child's output until it contains `words`.
    fn wait_for_output(&mut self, words: &str) {
        let mut all = String::new();
        while !all.contains(words) {
            let more = self.errors.read_line(&mut all).expect("readable");
            assert!(more > 0, "the child ended without {words:?}: {all}");
        }
    }

    /// Waits for the child's end. Returns its exit code.
    fn wait(&mut self) -> Option<i32> {
        self.child.wait().expect("it is a child process").code()
    }
}

impl Drop for RunningProcess {
    fn drop(&mut self) {
        self.child.kill().ignore("fails only if the process has ended");
        self.child.wait().ignore("fails only if the process has ended");
    }
}

/// Checks the exit code, and that standard error contains `words` once.
#[track_caller]
fn assert_exit(output: &Output, code: i32, words: &str) {
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{errors}");
    assert_eq!(errors.matches(words).count(), 1, "{words:?} in {errors}");
}

#[test]
fn the_configuration_is_checked_and_printed_without_running() {
    let scene = Scene::new();
    let output = scene.run(&["config", "check"]);
    let out = String::from_utf8_lossy(&output.stdout);
    let expected = format!("ok: client/a of organism {}\n", "ab".repeat(32));
    assert!(out.ends_with(&expected), "{out}");
    assert_eq!(output.status.code(), Some(0));
    let output = scene.run(&["--set", "mode=x", "config", "print"]);
    let out = String::from_utf8_lossy(&output.stdout);
    assert!(out.contains("mode = \"x\"\n"), "{out}");
    assert_eq!(output.status.code(), Some(0));
    assert!(!String::from_utf8_lossy(&output.stderr).contains("toy: starting"));
}

#[test]
fn an_invalid_command_line_or_configuration_exits_with_2() {
    let scene = Scene::new();
    assert_exit(&scene.run(&["--set", "mode"]), 2, "--set mode is not KEY=VALUE");
    assert_exit(&scene.run(&["--set", "mod=x"]), 2, "did you mean `mode`?");
    assert_exit(&scene.run(&["--sett", "mode=x"]), 2, "'--sett'");
    assert_exit(&scene.run(&["--config", "/nowhere"]), 2, "/nowhere");
    let help = scene.run(&["--help"]);
    let out = String::from_utf8_lossy(&help.stdout);
    assert!(out.contains("What tests start") && out.contains("e.g. mode=serve"));
    let version = scene.run(&["--version"]);
    let out = String::from_utf8_lossy(&version.stdout);
    assert!(out.contains(concat!("toy ", env!("CARGO_PKG_VERSION"))));
}

#[test]
fn a_process_that_cannot_start_says_why_once_and_keeps_its_code() {
    let scene = Scene::new();
    let output = scene.run(&["--set", "mode=unable"]);
    assert_exit(&output, 4, "error: the disk is busy");
    scene.write("tls.crt", "none");
    let output = scene.run(&[]);
    assert_exit(&output, 2, "has no PEM block");
    assert!(!String::from_utf8_lossy(&output.stderr).contains("toy: starting"));
}

#[test]
fn a_stop_right_after_the_start_notifies_the_supervisor_and_exits_with_0() {
    let scene = Scene::new();
    for name in ["-TERM", "-INT"] {
        let mut running = scene.start(&["run"]);
        assert_eq!(scene.next_notification(), "READY=1");
        running.signal(name);
        assert_eq!(scene.next_notification(), "STOPPING=1");
        running.wait_for_output("toy: not ready any more");
        running.wait_for_output("stopped");
        assert_eq!(running.wait(), Some(0), "{name}");
    }
}

#[test]
fn a_stop_during_the_start_exits_with_0() {
    let scene = Scene::new();
    let mut running = scene.start(&["--set", "mode=hang"]);
    running.wait_for_output("toy: starting");
    running.signal("-TERM");
    assert_eq!(running.wait(), Some(0));
}

#[test]
fn a_hangup_reloads_the_certificates_or_keeps_the_old_ones() {
    let scene = Scene::new();
    let mut running = scene.start(&[]);
    assert_eq!(scene.next_notification(), "READY=1");
    running.signal("-HUP");
    running.wait_for_output("certificates are read again");
    scene.write("tls.crt", "none");
    running.signal("-HUP");
    running.wait_for_output("the old certificates stay");
    running.wait_for_output("certificate: the last reload was refused");
    running.signal("-TERM");
    assert_eq!(running.wait(), Some(0));
}

#[test]
fn a_hangup_during_the_start_reloads_the_certificates() {
    let scene = Scene::new();
    let mut running = scene.start(&["--set", "mode=hang"]);
    running.wait_for_output("toy: starting");
    running.signal("-HUP");
    running.wait_for_output("certificates are read again");
    running.signal("-TERM");
    assert_eq!(running.wait(), Some(0));
}

#[test]
fn a_fatal_error_ends_the_process_while_the_disk_hangs() {
    let scene = Scene::new();
    let output = scene.run(&["--set", "mode=fault"]);
    assert_exit(&output, 1, "error: a write failed\n hint: look at the disk");
    assert_eq!(scene.next_notification(), "READY=1");
}

#[test]
fn sends_watchdog_notifications() {
    let scene = Scene::new();
    let mut child = scene.command(&[]);
    let mut child = child.env("WATCHDOG_USEC", "2000").spawn().expect("the start must succeed");
    let notifications = std::iter::repeat_with(|| scene.next_notification());
    let third = notifications.filter(|it| it == "WATCHDOG=1").nth(2);
    assert!(third.is_some(), "the child must repeat its notification");
    child.kill().expect("it is a child process");
    child.wait().expect("it is a child process");
}
