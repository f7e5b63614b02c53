//! Tests what a person sees in a pseudo-terminal: the help, and the progress of `redlatch land`.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Stdio};

use redlatch_proto::v1;
use rustix::fs::{Mode, OFlags};
use rustix::process::{Pid, Signal, kill_process};
use rustix::pty::{self, OpenptFlags};

use crate::bench::Bench;

/// A command whose standard error is a terminal.
struct Session {
    child: Child,
    screen: BufReader<File>,
    text: String,
}

impl Session {
    /// Standard output is the same terminal, unless `stdout` names another destination.
    fn start(mut command: Command, stdout: Option<Stdio>) -> Session {
        let screen = pty::openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC).unwrap();
        pty::grantpt(&screen).unwrap();
        pty::unlockpt(&screen).unwrap();
        let (name, flags) = (pty::ptsname(&screen, []).unwrap(), OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC);
        let terminal = || Stdio::from(rustix::fs::open(&name, flags, Mode::empty()).unwrap());
        command.stdin(Stdio::null()).stdout(stdout.unwrap_or_else(terminal)).stderr(terminal());
        Session { child: command.spawn().unwrap(), screen: BufReader::new(screen.into()), text: String::new() }
    }

    /// Returns `false` once the command has closed the terminal. Linux reports that as an error.
    fn read_line(&mut self) -> bool {
        self.screen.read_line(&mut self.text).is_ok_and(|bytes| bytes > 0)
    }

    fn await_text(&mut self, text: &str) {
        while !self.text.contains(text) {
            assert!(self.read_line(), "no {text} in:\n{}", self.text);
        }
    }

    fn finish(mut self) -> (ExitStatus, String) {
        while self.read_line() {}
        (self.child.wait().unwrap(), self.text.replace("\r\n", "\n"))
    }
}

fn land(bench: &Bench, commit: &str, options: &[&str]) -> Command {
    let mut land = Command::new(env!("CARGO_BIN_EXE_redlatch"));
    land.args(["--config", &bench.path("agent.toml"), "land", "--repo", &bench.path("repo.git")]);
    land.args(["--source", &bench.path("clone"), "--ref", "main", "--commit", commit]);
    land.args(options).env_remove("REDLATCH_DIR");
    land
}

#[test]
fn no_arguments_show_the_daily_commands_and_help_all_shows_the_rest() {
    let run = |words: &[&str]| {
        let mut tool = Command::new(env!("CARGO_BIN_EXE_redlatch"));
        tool.args(words).env("REDLATCH_DIR", "organism");
        let (status, text) = Session::start(tool, None).finish();
        (status.code(), text.contains("\n  land "), text.contains("snapshot"))
    };
    assert_eq!(run(&[]), (Some(2), true, false));
    assert_eq!(run(&["help", "--all"]), (Some(0), true, true));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_terminal_shows_a_landing_in_three_lines() {
    let bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    let commit = &bench.commits[1];
    let (status, text) = Session::start(land(&bench, commit, &[]), None).finish();
    assert!(status.success(), "{text}");
    // A slow machine adds a line about the wait.
    let lines = Vec::from_iter(text.lines().filter(|it| *it != "waiting for an answer from the nodes"));
    assert_eq!(lines[0], format!("landing commit {} on main of repo", &commit[..12]));
    for (line, start) in lines[1..4].iter().zip(["waiting for the decision on intent ", "decided: yes", "landed "]) {
        assert!(line.starts_with(start), "{text}");
    }
    assert!(!text.contains("event id") && !text.contains("position"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn verbose_and_redirected_output_have_every_step() {
    let bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    let [_, b, c] = bench.first_commits();
    for (commit, options, stdout) in [(b, &["--verbose"][..], None), (c, &[], Some(Stdio::null()))] {
        let (status, text) = Session::start(land(&bench, commit, options), stdout).finish();
        assert!(status.success(), "{text}");
        for part in ["event id ", "candidate pushed", "  frozen          intent ", "  committed       marker "] {
            assert!(text.contains(part), "no {part} in:\n{text}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signal_shows_the_event_id_and_an_ignored_signal_stays_ignored() {
    for (handling, signals) in [
        ("--default-signal", &[Signal::INT][..]),
        ("--default-signal", &[Signal::TERM]),
        ("--ignore-signal=INT", &[Signal::INT, Signal::TERM]),
    ] {
        let bench = Bench::new().await;
        let (land, mut tool) = (land(&bench, &bench.commits[1], &[]), Command::new("env"));
        tool.arg(handling).arg(land.get_program()).args(land.get_args()).env_remove("REDLATCH_DIR");
        let mut session = Session::start(tool, None);
        session.await_text("waiting for the decision");
        assert!(!session.text.contains("--event-id"), "{}", session.text);
        for signal in signals {
            kill_process(Pid::from_child(&session.child), *signal).unwrap();
        }
        let (status, text) = session.finish();
        assert_eq!(status.signal(), signals.last().map(|it| it.as_raw()), "{text}");

        let shared = bench.cluster.lock();
        let (digest, live) = shared.world.state.authority.intents.iter().next().expect("an intent");
        assert!(text.contains(&format!("  frozen          intent {digest}")), "{text}");
        assert!(text.contains(&format!("--event-id {}", live.intent.idempotency_key)), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_terminal_shows_the_notes_and_the_findings_of_a_rejected_landing() {
    let bench = Bench::new().await;
    let sentences = vec!["larger than 10 files".into()];
    let vote = v1::ProgressVote {
        verifier: "vb".into(),
        state: "opened".into(),
        verdict: "REJECT".into(),
        findings: vec![v1::ProgressFinding { evaluator: "git".into(), verdict: "REJECT".into(), sentences }],
        ..v1::ProgressVote::default()
    };
    bench.cluster.lock().progress = v1::ProgressResponse {
        refusal: "insufficient_quorum".into(),
        over: true,
        votes: vec![vote],
        notes: vec!["va sent a bad signature share".into()],
        ..v1::ProgressResponse::default()
    };
    let (status, text) = Session::start(land(&bench, &bench.commits[1], &["--wait", "30"]), None).finish();
    assert_eq!(status.code(), Some(3), "{text}");
    assert!(text.contains("vb git: larger than 10 files") && !text.contains("--event-id"), "{text}");
    // The note comes at once, before the withdrawal, and is not repeated with the findings.
    let (waiting, ended) = text.split_once("was withdrawn").expect(&text);
    assert!(waiting.contains("\nva sent a bad signature share\n") && !ended.contains("signature share"), "{text}");
}
