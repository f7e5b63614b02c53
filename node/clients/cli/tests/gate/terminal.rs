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

    /// Reads up to a carriage return, with which a line ends or is redrawn. Returns `false` once the command has closed
    /// the terminal. Linux reports that as an error.
    fn read_line(&mut self) -> bool {
        let mut bytes = Vec::new();
        let is_open = self.screen.read_until(b'\r', &mut bytes).is_ok_and(|count| count > 0);
        self.text += &String::from_utf8_lossy(&bytes);
        is_open
    }

    fn await_text(&mut self, text: &str) {
        while !self.text.contains(text) {
            assert!(self.read_line(), "no {text} in:\n{}", self.text);
        }
    }

    /// Returns the text that stays on the screen.
    fn finish(mut self) -> (ExitStatus, String) {
        while self.read_line() {}
        let lines = self.text.split("\r\n").filter_map(|it| it.rsplit("\r\x1b[K").next());
        (self.child.wait().unwrap(), Vec::from_iter(lines).join("\n"))
    }
}

fn land(bench: &Bench, commit: &str, options: &[&str]) -> Command {
    let mut land = Command::new(env!("CARGO_BIN_EXE_redlatch"));
    land.args(["--config", &bench.path("agent.toml"), "land", "--repo", &bench.path("repo.git")]);
    land.args(["--source", &bench.path("clone"), "--ref", "main", "--commit", commit]);
    land.args(options).env_remove("REDLATCH_DIR").env("TERM", "xterm");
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
async fn a_good_landing_prints_the_same_few_lines_in_a_terminal_and_redirected() {
    let bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    let [_, b, c] = bench.first_commits();
    let (status, on_screen) = Session::start(land(&bench, b, &[]), None).finish();
    assert!(status.success(), "{on_screen}");
    let output = land(&bench, c, &[]).output().unwrap();
    let redirected = String::from_utf8([output.stderr, output.stdout].concat()).unwrap();
    for (commit, text) in [(&b[..12], on_screen), (&c[..12], redirected)] {
        let lines = Vec::from_iter(text.lines());
        assert!((3..=6).contains(&lines.len()) && !text.contains(['\r', '\x1b']), "{text}");
        assert_eq!(lines[0], format!("landing commit {commit} on main"));
        assert!(lines[1].starts_with("approved by "), "{text}");
        assert!(lines[2].starts_with(&format!("landed {commit} on main in ")), "{text}");
        for word in ["event id", "position", "marker", "frozen", "outcome", "effect_"] {
            assert!(!text.contains(word), "{word} in:\n{text}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn verbose_output_and_redirected_json_have_every_step() {
    let bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    let [_, b, c] = bench.first_commits();
    for (commit, options, stdout) in [(b, &["--verbose"][..], None), (c, &["-o", "json"], Some(Stdio::null()))] {
        let (status, text) = Session::start(land(&bench, commit, options), stdout).finish();
        assert!(status.success(), "{text}");
        for part in ["event id ", "candidate pushed", "  frozen          intent ", "  committed       marker "] {
            assert!(text.contains(part), "no {part} in:\n{text}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_signal_shows_one_instruction_and_an_ignored_signal_stays_ignored() {
    for (handling, signals) in [
        ("--default-signal", &[Signal::INT][..]),
        ("--default-signal", &[Signal::TERM]),
        ("--ignore-signal=INT", &[Signal::INT, Signal::TERM]),
    ] {
        let bench = Bench::new().await;
        let (land, mut tool) = (land(&bench, &bench.commits[1], &[]), Command::new("env"));
        tool.arg(handling).arg(land.get_program()).args(land.get_args());
        tool.env_remove("REDLATCH_DIR").env("TERM", "xterm");
        let mut session = Session::start(tool, None);
        session.await_text("waiting for the decision (");
        for signal in signals {
            kill_process(Pid::from_child(&session.child), *signal).unwrap();
        }
        let (status, text) = session.finish();
        assert_eq!(status.signal(), signals.last().map(|it| it.as_raw()), "{text}");
        assert_eq!(text.matches("run the same command again").count(), 1, "{text}");
        assert!(!text.contains("waiting for") && !text.contains("--event-id"), "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn with_json_a_signal_shows_the_event_id() {
    let bench = Bench::new().await;
    let mut session = Session::start(land(&bench, &bench.commits[1], &["-o", "json"]), None);
    session.await_text("waiting for the decision");
    kill_process(Pid::from_child(&session.child), Signal::TERM).unwrap();
    let (_, text) = session.finish();

    let shared = bench.cluster.lock();
    let (digest, live) = shared.world.state.authority.intents.iter().next().expect("an intent");
    assert!(text.contains(&format!("  frozen          intent {digest}")), "{text}");
    assert!(text.contains(&format!("--event-id {}", live.intent.idempotency_key)), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_terminal_shows_the_notes_and_the_findings_of_a_rejected_landing() {
    let bench = Bench::new().await;
    let sentences = vec!["larger than 10 files".into()];
    let vote = v1::ProgressVote {
        verifier: "vb".into(),
        state: "opened".into(),
        verdict: "REJECT".into(),
        findings: vec![v1::ProgressFinding {
            evaluator: "git".into(),
            verdict: "REJECT".into(),
            sentences,
            is_only_too_large: false,
        }],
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
    assert!(text.contains("rejected by vb: git: larger than 10 files") && !text.contains("--event-id"), "{text}");
    assert_eq!(text.matches("larger than 10 files").count(), 1, "{text}");
    // The note comes at once, before the refusal, and is not repeated with the findings.
    let (waiting, ended) = text.split_once("error: refused").expect(&text);
    assert!(waiting.contains("\nva sent a bad signature share\n") && !ended.contains("signature share"), "{text}");
}
