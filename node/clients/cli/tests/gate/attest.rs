//! Tests `redlatch gate attest`: a receipt is for exactly one commit, and only for commands that
//! ran.

use std::process::{Command, Stdio};

use redlatch_types::records::{GateReceipt, GateVerdict};
use redlatch_types::{Canonical, Digest, Envelope};
use rustix::process::{Pid, Signal, kill_process};

use crate::bench::{Bench, CommandResult, git_in, redlatch};
use crate::cluster::RUNNER;
use crate::world::key;

impl Bench {
    pub fn attest(&self, config_file: &str, commit: &str, command: &str, more: &[&str]) -> CommandResult {
        self.attest_from("clone", config_file, commit, command, more)
    }

    fn attest_from(
        &self,
        source: &str,
        config_file: &str,
        commit: &str,
        command: &str,
        more: &[&str],
    ) -> CommandResult {
        let (config, source, out) = (self.path(config_file), self.path(source), self.path("receipt"));
        let mut arguments = vec!["--config", &config, "gate", "attest", "--repo", &source];
        arguments.extend(["--commit", commit, "--command", command, "--out", &out]);
        arguments.extend(more);
        redlatch(&arguments)
    }

    pub fn receipt(&self) -> GateReceipt {
        let bytes = std::fs::read(self.at("receipt")).expect("a receipt");
        let envelope = Envelope::from_canonical(&bytes).expect("an envelope");
        assert_eq!(envelope.key, key(RUNNER).public_key());
        envelope.open::<GateReceipt>().expect("signed").record().clone()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_is_signed_with_its_log_and_its_commit() {
    let bench = Bench::new().await;
    let b = &bench.commits[1];
    // The command must see the commit, and not the caller's work tree, index or environment.
    std::fs::write(bench.at("clone/file9"), "not committed").expect("written");
    let command = "ls; git rev-parse HEAD; echo secret=${SECRET-none}";
    bench.attest("runner.toml", b, command, &[]).ok();
    let log = std::fs::read_to_string(bench.at("receipt.log")).expect("a log");
    assert_eq!(log, format!("file1\nfile2\n{b}\nsecret=none\n"));
    let receipt = bench.receipt();
    let findings = &receipt.verdict_and_findings;
    assert_eq!(findings.verdict, GateVerdict::Passed);
    assert_eq!(findings.exit_code, Some(0));
    assert_eq!(findings.log_digest, Digest::of(log.as_bytes()));
    assert_eq!(receipt.command.as_str(), command);
    assert_eq!(receipt.check(&bench.candidate(b)), Ok(()));
    assert!(receipt.check(&bench.candidate(&bench.commits[2])).is_err());
    // A name means the commit that the source repository knows by it.
    bench.git(&["tag", "-a", "-m", "v1", "v1", b]).ok();
    for (name, commit) in [("HEAD", &bench.commits[2]), ("v1", b)] {
        let command = "seq 200000 | grep -q 1 && echo found";
        bench.attest("runner.toml", name, command, &[]).ok();
        assert_eq!(bench.receipt().check(&bench.candidate(commit)), Ok(()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_gets_the_callers_programs_but_no_key_and_no_other_variable() {
    let bench = Bench::new().await;
    let [folder, config, tools] = ["", "runner.toml", "tools"].map(|it| bench.path(it));
    std::fs::create_dir(&tools).expect("made");
    std::fs::copy("/bin/sh", bench.at("tools/own-shell")).expect("copied");
    // The script uses the host's paths. `tools` shows that such a path works if the sandbox shows it.
    let command = format!(
        "own-shell -c 'echo $WANTED ${{OTHER-none}} ${{NPM_TOKEN-none}}'; ls -A {folder}; \
         cat {config} {key} 2>/dev/null; grep -ls OTHER= /proc/*/environ; touch {folder}/written 2>/dev/null; \
         touch {tools}/written 2>/dev/null || echo read-only",
        key = bench.path("runner.key"),
    );
    let mut tool = Command::new(env!("CARGO_BIN_EXE_redlatch"));
    tool.args(["--config", &config, "gate", "attest", "--repo", &bench.path("clone"), "--commit", "HEAD"]);
    tool.args(["--command", &command, "--out", &bench.path("receipt")]);
    tool.args(["--pass-env", "WANTED", "--pass-env", "NPM_TOKEN"]);
    tool.envs([("WANTED", "given"), ("OTHER", "leaked"), ("NPM_TOKEN", "a-login")]).env_remove("REDLATCH_DIR");
    // The sandbox shows the folders of PATH, but must leave out the one with the keys.
    tool.env("PATH", format!("{tools}:{folder}:{}", std::env::var("PATH").expect("a path")));
    CommandResult::of(&tool.output().expect("it starts")).ok();
    let log = std::fs::read_to_string(bench.at("receipt.log")).expect("a log");
    assert_eq!(log, "given none none\ntools\nread-only\n");
    assert!(!bench.at("written").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_runs_on_a_history_whose_flaws_are_harmless() {
    let bench = Bench::new().await;
    let attest = |folder: &str| {
        let old = redlatch_fakes::git::flawed_commit(&bench.at("clone"), folder);
        let child = ["commit-tree", "-m", "new", "-p", &old, "HEAD^{tree}"];
        let new = bench.git(&child).ok();
        bench.git(&["branch", "-f", "flawed", new.trim()]).ok();
        bench.attest("runner.toml", "flawed", "ls", &[])
    };
    attest("src").ok();
    attest(".git").refused("hasDotgit");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_check_leaves_no_process_and_no_checkout() {
    let bench = Bench::new().await;
    let temporary = bench.path("tmp");
    std::fs::create_dir(&temporary).expect("made");
    // The daemon leaves its parent and its process group. No other process sleeps for exactly this time.
    let seconds = format!("600.{}", std::process::id());
    let command = format!("mkdir -p kept/a; chmod a-w kept; (setsid sleep {seconds} &); exec sleep {seconds}");
    let sleepers = || {
        let lines = std::fs::read_dir("/proc").expect("listed").flatten();
        let lines = lines.filter_map(|it| std::fs::read_to_string(it.path().join("cmdline")).ok());
        lines.filter(|it| *it == format!("sleep\0{seconds}\0")).count()
    };
    for (signal, handling) in
        [(Signal::INT, "--default-signal"), (Signal::HUP, "--default-signal"), (Signal::TERM, "--ignore-signal=HUP")]
    {
        let mut tool = Command::new("env");
        tool.args([handling, env!("CARGO_BIN_EXE_redlatch"), "gate", "attest"]);
        tool.args(["--config", &bench.path("runner.toml"), "--commit", "HEAD"]);
        tool.args(["--repo", &bench.path("clone"), "--command", &command]);
        tool.args(["--time-limit", "120", "--out", &bench.path("receipt")]);
        tool.env("TMPDIR", &temporary).env_remove("REDLATCH_DIR");
        let mut tool = tool.stderr(Stdio::piped()).spawn().expect("it starts");
        while sleepers() < 2 {
            assert!(tool.try_wait().expect("a child").is_none(), "it must run");
            std::thread::yield_now();
        }
        let status = std::fs::read_to_string(format!("/proc/{}/status", tool.id()));
        let status = status.expect("it runs");
        let ignored = status.lines().find(|it| it.starts_with("SigIgn"));
        let survives_hangup = ignored.is_some_and(|it| it.ends_with(['1', '3', '5', '7']));
        assert_eq!(survives_hangup, signal == Signal::TERM, "nohup must work");
        kill_process(Pid::from_child(&tool), signal).expect("sent");
        let result = CommandResult::of(&tool.wait_with_output().expect("it ends"));
        result.refused("cancelled");
        assert_eq!(sleepers(), 0, "{signal:?}");
        assert_eq!(std::fs::read_dir(&temporary).expect("a folder").count(), 0);
        assert!(!bench.at("receipt").exists());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn signs_failed_and_empty_runs_as_such() {
    let bench = Bench::new().await;
    let b = &bench.commits[1];
    let cases: [(&str, &[&str], GateVerdict, Option<u64>); 7] = [
        ("(echo no; exit 7) | tee log", &[], GateVerdict::Failed, Some(7)),
        ("echo a; ! seq 200000 | grep -q 1", &[], GateVerdict::Failed, Some(1)),
        ("echo no; exit 7", &[], GateVerdict::Failed, Some(7)),
        ("true", &[], GateVerdict::NothingChecked, Some(0)),
        ("echo 0 tests", &["--expect", "1 test"], GateVerdict::NothingChecked, Some(0)),
        ("kill -9 $$", &[], GateVerdict::Failed, Some(137)),
        ("echo long; sleep 600 & sleep 600", &["--time-limit", "1"], GateVerdict::Failed, None),
    ];
    for (command, more, verdict, code) in cases {
        let result = bench.attest("runner.toml", b, command, more);
        assert_eq!(result.code, 1, "{command}: {}", result.text);
        let findings = bench.receipt().verdict_and_findings;
        assert_eq!(findings.verdict, verdict, "{command}");
        assert_eq!(findings.exit_code, code, "{command}");
        assert!(bench.receipt().check(&bench.candidate(b)).is_err());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_no_receipt_if_a_commit_cannot_be_attested() {
    let bench = Bench::new().await;
    let b = &bench.commits[1];
    let absent = "1234567890123456789012345678901234567890";
    let cases = [
        (bench.attest("runner.toml", absent, "true", &[]), 3, "does not exist"),
        (bench.attest("runner.toml", &b[..12], "true", &[]), 2, "not a full object id"),
        (bench.attest("runner.toml", b, " ", &[]), 2, "--command"),
        (bench.attest("runner.toml", "none", "ls", &[]), 2, "no commit named none"),
        (bench.attest("runner.toml", b, "sh -c 'ls | cat'", &[]), 2, "outside the quotes"),
        (bench.attest("agent.toml", b, "true", &[]), 3, "not as runner"),
        (bench.attest("runner.toml", b, "true", &["--repository", "other"]), 3, "not enrolled"),
    ];
    for (result, code, text) in cases {
        assert_eq!(result.code, code, "{}", result.text);
        result.refused(text);
    }
    assert!(!bench.at("receipt").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn attests_exactly_the_committed_bytes() {
    let mut bench = Bench::new().await;
    let files = [
        ("app.csproj", "one\r\ntwo\r\n"),
        ("run.bat", "one\n"),
        ("keyword", "$Id$\n"),
        ("wide", "one\n"),
        ("filtered", "one\n"),
        ("left-out", "one\n"),
    ];
    std::os::unix::fs::symlink("run.bat", bench.at("clone/link")).expect("a link");
    for (name, content) in files {
        bench.commit(name, content);
    }
    // The attributes are newer than the files. So a plain clone reports some files as modified, and
    // converts others.
    let attributes = "*.csproj text\n*.bat text eol=crlf\nkeyword ident\n\
        wide text working-tree-encoding=UTF-16LE\nfiltered filter=upper\nleft-out export-ignore\n";
    std::fs::write(bench.at("clone/.gitattributes"), attributes).expect("written");
    bench.git(&["add", ".gitattributes"]).ok();
    bench.git(&["commit", "-q", "-m", "attributes"]).ok();
    let commit = bench.git(&["rev-parse", "HEAD"]).ok().trim().to_owned();
    bench.git(&["config", "filter.upper.smudge", "tr a-z A-Z"]).ok();
    let command = "for f in $(git ls-files); do [ -L $f ] || \
        [ $(git rev-parse HEAD:$f) = $(git hash-object --no-filters $f) ] || echo $f differs; done; \
        readlink link; git check-attr eol run.bat";
    bench.attest("runner.toml", &commit, command, &[]).ok();
    let log = std::fs::read_to_string(bench.at("receipt.log")).expect("a log");
    assert_eq!(log, "run.bat\nrun.bat: eol: crlf\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partial_clone_gets_a_hint_to_fetch_the_missing_objects() {
    let bench = Bench::new().await;
    let commit = &bench.commits[2];
    bench.git(&["config", "uploadpack.allowFilter", "true"]).ok();
    let source = format!("file://{}", bench.path("clone"));
    let base = bench.folder.path();
    let clone = ["clone", "-q", "--no-checkout", "--filter=blob:none"];
    git_in(base, &[&clone[..], &[&source, "partial"]].concat()).ok();
    let attest = |source| bench.attest_from(source, "runner.toml", commit, "ls", &[]);
    let text = attest("partial").refused("git fetch --refetch --no-filter");
    assert!(text.contains("from promisor remote"), "{text}");
    git_in(&bench.at("partial"), &["fetch", "--refetch", "--no-filter"]).ok();
    attest("partial").ok();
    // A shallow clone contains the commit, but not the history that a command may need.
    git_in(base, &["clone", "-q", "--depth=1", &source, "shallow"]).ok();
    assert!(attest("shallow").ok().contains("git fetch --unshallow"));
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_a_receipt_into_a_named_pipe() {
    use std::os::unix::fs::FileTypeExt;

    let bench = Bench::new().await;
    let (config, clone, pipe) = (bench.path("runner.toml"), bench.path("clone"), bench.path("pipe"));
    let made = std::process::Command::new("mkfifo").arg(&pipe).status();
    assert!(made.expect("mkfifo must start").success());
    let attest = |more: &[&str]| {
        let commit = ["--commit", &bench.commits[1], "--command", "echo checked"];
        let gate_attest = ["--config", &config, "gate", "attest", "--repo", &clone];
        redlatch(&[&gate_attest[..], &commit, &["--out", &pipe], more].concat())
    };
    attest(&[]).refused("--log");
    let reader = std::thread::spawn({
        let pipe = pipe.clone();
        move || std::fs::read(pipe).expect("read")
    });
    let log = bench.path("log");
    attest(&["--log", &log]).ok();
    let receipt = reader.join().expect("no panic");
    let envelope = Envelope::from_canonical(&receipt).expect("an envelope");
    assert_eq!(envelope.key, key(RUNNER).public_key());
    let kind = std::fs::metadata(&pipe).expect("the pipe must still exist").file_type();
    assert!(kind.is_fifo());
}
