//! Tests that `redlatch land` and `gate attest` reach other hosts like the caller's own git, and
//! report what prevents it.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::bench::{Bench, CommandResult, git_in};
use crate::https::{self, Https, PASSWORD, USER};

const MAIN: &str = "refs/heads/main";

/// A caller with its own home folder and environment variables, and without the configuration of
/// this machine.
struct Caller<'a> {
    bench: &'a Bench,
    folder: &'a str,
    variables: Vec<(&'a str, String)>,
}

impl<'a> Caller<'a> {
    fn new(bench: &'a Bench) -> Caller<'a> {
        fs::create_dir_all(bench.at("home")).expect("a home folder");
        Caller { bench, folder: "home", variables: Vec::new() }
    }

    fn with(mut self, name: &'a str, value: impl Into<String>) -> Caller<'a> {
        self.variables.push((name, value.into()));
        self
    }

    /// Writes `~/.gitconfig`.
    fn configured(self, text: &str) -> Caller<'a> {
        fs::write(self.bench.at("home/.gitconfig"), text).expect("written");
        self
    }

    fn redlatch(&self, arguments: &[&str]) -> CommandResult {
        let output = Command::new(env!("CARGO_BIN_EXE_redlatch"))
            .args(arguments)
            .current_dir(self.bench.at(self.folder))
            .env_clear()
            .env("PATH", std::env::var_os("PATH").expect("a path"))
            .env("HOME", self.bench.at("home"))
            .env("GIT_CONFIG_NOSYSTEM", "1")
            .envs(self.variables.iter().map(|(name, value)| (name, value)))
            .output();
        CommandResult::of(&output.expect("redlatch starts"))
    }

    fn land(&self, url: &str, source: &str, commit: &str) -> CommandResult {
        let (config, source) = (self.bench.path("agent.toml"), self.bench.path(source));
        self.redlatch(&[
            "--config", &config, "land", "--repo", url, "--source", &source, "--ref", MAIN, "--commit", commit,
        ])
    }

    fn attest(&self, url: &str, commit: &str, command: &str) -> CommandResult {
        let (config, out) = (self.bench.path("runner.toml"), self.bench.path("receipt"));
        self.redlatch(&[
            "--config",
            &config,
            "gate",
            "attest",
            "--repo",
            url,
            "--commit",
            commit,
            "--command",
            command,
            "--out",
            &out,
        ])
    }
}

/// Creates a replacement for ssh that runs its command on this machine.
fn ssh(bench: &Bench, name: &str, text: &str) -> String {
    let path = bench.at(name);
    fs::write(&path, format!("#!/bin/sh\n{text}\n")).expect("written");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("executable");
    bench.path(name)
}

fn ssh_url(bench: &Bench) -> String {
    format!("ssh://git@localhost{}", bench.path("repo.git"))
}

#[tokio::test(flavor = "multi_thread")]
async fn lands_by_the_callers_ssh_command() {
    let bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    let [_, b, c] = bench.first_commits();
    let command = ssh(&bench, "ssh-with-key", "for last; do :; done\nexec sh -c \"$last\"");
    let by_variable = Caller::new(&bench).with("GIT_SSH_COMMAND", &command).with("GIT_SSH_VARIANT", "ssh");
    by_variable.land(&ssh_url(&bench), "clone", b).ok();
    assert_eq!(bench.head(MAIN), *b);
    // The same settings from a configuration file, with a short name for the host.
    let path = bench.path("");
    let by_configuration = Caller::new(&bench).configured(&format!(
        "[core]\n\tsshCommand = {command}\n[ssh]\n\tvariant = ssh\n\
         [url \"ssh://git@localhost{path}\"]\n\tinsteadOf = work:\n"
    ));
    by_configuration.land("work:repo.git", "clone", c).ok();
    assert_eq!(bench.head(MAIN), *c);
}

#[tokio::test(flavor = "multi_thread")]
async fn distinguishes_a_failed_login_from_an_outage() {
    let bench = Bench::new().await;
    let b = &bench.commits[1];
    let url = ssh_url(&bench);
    let cases = [
        ("echo 'git@localhost: Permission denied (publickey).' >&2", 3, "Permission denied (publickey)"),
        ("echo 'Host key verification failed.' >&2", 3, "known_hosts"),
        ("printf 'ssh: connect to host localhost: \\033[2KConnection refused' >&2", 4, "\\u{1b}[2KConnection refused"),
    ];
    for (script, code, text) in cases {
        let command = ssh(&bench, "ssh", &format!("{script}\nexit 255"));
        let caller = Caller::new(&bench).with("GIT_SSH_COMMAND", command);
        let result = caller.land(&url, "clone", b);
        assert_eq!(result.code, code, "{}", result.text);
        result.refused(text);
        let result = caller.attest(&url, b, "ls");
        assert_eq!(result.code, code, "{}", result.text);
        result.refused(text);
    }
    let caller = Caller::new(&bench).with("GIT_SSH_COMMAND", bench.path("nowhere"));
    let result = caller.land(&url, "clone", b);
    assert_eq!(result.code, 1, "{}", result.text);
    result.refused("cannot");
}

#[tokio::test(flavor = "multi_thread")]
async fn uses_the_callers_authority_and_credentials() {
    let bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    let b = &bench.commits[1];
    let Https { url, certificate } = https::serve(bench.folder.path());
    fs::write(bench.at("authority.pem"), certificate).expect("written");
    let (url, authority) = (format!("{url}/repo.git"), bench.path("authority.pem"));

    let stranger = Caller::new(&bench);
    let result = stranger.land(&url, "clone", b);
    assert_eq!(result.code, 3, "{}", result.text);
    assert!(result.text.contains("certificate"), "{}", result.text);
    result.refused("GIT_SSL_CAINFO");

    let without_login = Caller::new(&bench).with("GIT_SSL_CAINFO", &authority);
    let result = without_login.land(&url, "clone", b);
    assert_eq!(result.code, 3, "{}", result.text);
    assert!(result.text.contains("could not read Username"), "{}", result.text);
    result.refused("credential helper");

    // The credential helper needs an environment variable of the caller.
    let caller = Caller::new(&bench).with("CI_TOKEN", PASSWORD).configured(&format!(
        "[http]\n\tsslCAInfo = {authority}\n[credential]\n\
             \thelper = \"!f() {{ echo username={USER}; echo \\\"password=$CI_TOKEN\\\"; }}; f\"\n"
    ));
    caller.land(&url, "clone", b).ok();
    assert_eq!(bench.head(MAIN), *b);
    caller.attest(&url, b, "ls").ok();

    // Continuous integration stores the login only in the configuration of the checkout.
    fs::remove_file(bench.at("home/.gitconfig")).expect("removed");
    let login = https::login();
    let settings = [("http.sslCAInfo", &authority), ("http.extraHeader", &format!("Authorization: {login}"))];
    for (key, value) in settings {
        bench.git(&["config", key, value]).ok();
    }
    let mut in_checkout = Caller::new(&bench);
    in_checkout.attest(&url, b, "ls").refused("certificate");
    in_checkout.folder = "clone";
    in_checkout.attest(&url, b, "ls").ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn lands_and_attests_in_a_clone_that_lacks_history_which_the_gate_needs() {
    for option in ["--depth=1", "--filter=blob:none", "--filter=tree:0"] {
        let mut bench = Bench::new().await;
        bench.cluster.lock().decides = true;
        bench.commit("replaced", "first");
        let commit = bench.commit("replaced", "second");
        bench.git(&["config", "uploadpack.allowFilter", "true"]).ok();
        let source = format!("file://{}", bench.path("clone"));
        for name in ["one", "other"] {
            git_in(bench.folder.path(), &["clone", "-q", option, &source, name]).ok();
        }
        let mut caller = Caller::new(&bench);
        let text = caller.land(&bench.path("repo.git"), "one", "HEAD").ok();
        assert_eq!(bench.head(MAIN), commit, "{option}");
        assert!(text.contains(&format!("git push origin {commit}:{MAIN}")), "{text}");
        caller.folder = "other";
        caller.attest(".", "HEAD", "cat replaced").ok();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn announces_a_new_branch_and_needs_an_option_for_a_slip_of_the_default_branch() {
    let bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    bench.bare(&["symbolic-ref", "HEAD", MAIN]).ok();
    let [config, repo, source] = ["agent.toml", "repo.git", "clone"].map(|it| bench.path(it));
    let land = |options: &[&str]| {
        let words = ["--config", &config, "land", "--verbose", "--repo", &repo, "--source", &source];
        Caller::new(&bench).redlatch(&[&words, options].concat())
    };
    land(&["--ref", "origin/main"]).refused("land with --ref main, or add --new-branch");
    let text = land(&["--ref", "origin/main", "--new-branch"]).ok();
    for part in ["this landing creates it", "created   refs/heads/origin/main, which is protected"] {
        assert!(text.contains(part), "{text}");
    }
    assert!(!land(&["--ref", "main"]).ok().contains("creat"));
}

#[tokio::test(flavor = "multi_thread")]
async fn shows_why_git_refuses_a_landing() {
    let bench = Bench::new().await;
    let caller = Caller::new(&bench);
    let repo = bench.path("repo.git");
    let base = bench.folder.path();
    let source = format!("file://{}", bench.path("clone"));
    git_in(base, &["clone", "-q", "--depth=1", &source, "shallow"]).ok();
    git_in(&bench.at("shallow"), &["remote", "remove", "origin"]).ok();
    let result = caller.land(&repo, "shallow", "HEAD");
    assert_eq!(result.code, 1, "{}", result.text);
    assert!(result.text.contains("shallow update not allowed"));
    result.refused("git fetch --unshallow");

    // An import from 2009 wrote file modes with a leading zero.
    let blob = bench.git(&["rev-parse", "HEAD:file1"]).ok();
    let blob = hex::decode(blob.trim()).expect("an id");
    fs::write(bench.at("tree"), [&b"0100644 a\0"[..], &blob].concat()).expect("written");
    let file = bench.path("tree");
    let tree = bench.git(&["hash-object", "-w", "-t", "tree", "--literally", &file]);
    let tree = tree.ok().trim().to_owned();
    let commit = bench.git(&["commit-tree", "-m", "import", &tree]).ok();
    let result = caller.land(&repo, "clone", commit.trim());
    assert_eq!(result.code, 1, "{}", result.text);
    result.refused("zero-padded file modes");
}
