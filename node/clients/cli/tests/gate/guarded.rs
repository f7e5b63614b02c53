//! Tests that redlatch reports every reason why git would not run the gate. docs/operate/gate.md lists the
//! reasons.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use crate::bench::{Bench, CommandResult, git_in, redlatch};

const MAIN: &str = "refs/heads/main";
const REINSTALL_HINT: &str = "run redlatch gate install again";

impl Bench {
    fn gate(&self, verb: &str, repository: &str) -> CommandResult {
        let (config, repository) = (self.path("gate.toml"), self.path(repository));
        redlatch(&["--config", &config, "gate", verb, "--repo", &repository])
    }

    /// Pushes the second commit to the main branch, without an intent.
    fn push_to(&self, repository: &str) -> CommandResult {
        let spec = format!("{}:{MAIN}", self.commits[1]);
        self.git(&["push", &self.path(repository), &spec])
    }

    /// Converts the repository to the setup of the first release. There git moves refs if it does
    /// not find the gate.
    fn as_of_first_release(&self) {
        self.bare(&["config", "--unset-all", "receive.procReceiveRefs"]).ok();
        fs::remove_file(self.at("repo.git/hooks/proc-receive")).expect("removed");
    }

    /// Runs a shell script that may mount file systems. `$1` is the folder of this bench.
    fn with_mounts(&self, script: &str) -> CommandResult {
        let mut unshare = Command::new("unshare");
        if !rustix::process::geteuid().is_root() {
            unshare.args(["--user", "--map-root-user"]);
        }
        let program = Path::new(env!("CARGO_BIN_EXE_redlatch"));
        let tools = program.parent().expect("a folder").display();
        let path = std::env::var("PATH").expect("a path");
        let script = format!("set -eu; export PATH='{tools}':\"$PATH\"; cd \"$1\"; {script}");
        let output = unshare
            .args(["--mount", "sh", "-c", &script, "sh"])
            .arg(self.folder.path())
            .env("PATH", path)
            .env("HOME", self.folder.path())
            .env_remove("REDLATCH_DIR")
            .output();
        CommandResult::of(&output.expect("unshare (util-linux) is installed"))
    }
}

fn executable(path: &Path, text: &str) {
    fs::write(path, text).expect("written");
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("changed");
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_reports_a_repository_on_a_noexec_volume() {
    let bench = Bench::new().await;
    bench.cluster.lock().decides = true;
    let commit = &bench.commits[1];
    let text = bench
        .with_mounts(&format!(
            "mkdir volume; mount -t tmpfs -o noexec tmpfs volume; cp -a repo.git volume/
             for verb in check install reconcile; do
                 redlatch --config gate.toml gate $verb --repo volume/repo.git && code=0 || code=$?
                 echo \"$verb ends with $code\"
             done
             before=$(git -C volume/repo.git rev-parse {MAIN})
             git -C clone push \"$1/volume/repo.git\" {commit}:{MAIN} && exit 1
             [ $before = $(git -C volume/repo.git rev-parse {MAIN}) ]
             # The first release left it to the hooks alone.
             git -C volume/repo.git config --unset-all receive.procReceiveRefs
             redlatch --config agent.toml land --repo \"$1/volume/repo.git\" --source clone \
                 --ref {MAIN} --commit {commit} && code=0 || code=$?
             echo \"land ends with $code\""
        ))
        .ok();
    for word in ["check", "install", "reconcile", "land"] {
        assert!(text.contains(&format!("{word} ends with 1")), "{word}: {text}");
    }
    assert_eq!(text.matches("git may not execute hook").count(), 3, "{text}");
    assert!(text.contains("has moved WITHOUT its git gate"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn gate_check_reports_a_full_disk() {
    let bench = Bench::new().await;
    let text = bench
        .with_mounts(
            "mkdir volume; mount -t tmpfs -o size=1m tmpfs volume; cp -a repo.git volume/
             redlatch --config gate.toml gate check --repo volume/repo.git
             cat /dev/zero >volume/zeros 2>/dev/null || true
             redlatch --config gate.toml gate check --repo volume/repo.git && exit 1 || true",
        )
        .ok();
    assert!(text.contains("no push passes the git gate of"), "{text}");
    assert!(text.contains("No space left on device"), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_gate_moves_with_its_repository() {
    let bench = Bench::new().await;
    fs::rename(bench.at("repo.git"), bench.at("moved.git")).expect("moved");
    bench.push_to("moved.git").refused("intent_missing");
    bench.gate("check", "moved.git").ok();
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_a_moved_repository_that_lost_its_first_release_gate() {
    let bench = Bench::new().await;
    let hooks = bench.path("repo.git/hooks");
    bench.as_of_first_release();
    bench.bare(&["config", "core.hooksPath", &hooks]).ok();
    bench.push_to("repo.git").refused("intent_missing");
    assert_eq!(bench.gate("check", "repo.git").code, 1, "old hooks fail open if one is missing");
    fs::rename(bench.at("repo.git"), bench.at("moved.git")).expect("moved");
    let text = bench.gate("check", "moved.git").refused(REINSTALL_HINT);
    assert!(text.contains(&hooks), "{text}");
    bench.gate("reconcile", "moved.git").refused("there is no git gate in front of");
    bench.gate("install", "moved.git").ok();
    bench.push_to("moved.git").refused("intent_missing");
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_every_push_if_the_hooks_are_gone() {
    let bench = Bench::new().await;
    let hooks = bench.at("repo.git/hooks");
    fs::remove_file(hooks.join("pre-receive")).expect("removed");
    fs::remove_file(hooks.join("reference-transaction")).expect("removed");
    bench.push_to("repo.git").refused("the gate was not asked");
    fs::remove_dir_all(&hooks).expect("removed");
    bench.push_to("repo.git").refused("fail to run proc-receive hook");
    assert_eq!(bench.head(MAIN), bench.commits[0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn names_the_included_file_that_redirects_the_hooks() {
    let bench = Bench::new().await;
    fs::write(bench.at("extra"), "[core]\n\thooksPath = /dev/null\n").expect("written");
    bench.bare(&["config", "include.path", &bench.path("extra")]).ok();
    for verb in ["check", "install", "reconcile"] {
        let text = bench.gate(verb, "repo.git").refused(REINSTALL_HINT);
        assert!(text.contains(&bench.path("extra")), "{verb}: {text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn hooks_survive_an_upgrade_that_moves_the_program() {
    let bench = Bench::new().await;
    for folder in ["1.0", "1.1", "bin"] {
        fs::create_dir(bench.at(folder)).expect("made");
    }
    let link = bench.at("bin/redlatch");
    fs::copy(env!("CARGO_BIN_EXE_redlatch"), bench.at("1.0/redlatch")).expect("copied");
    std::os::unix::fs::symlink("../1.0/redlatch", &link).expect("linked");
    let gate = |verb: &str| {
        let (config, repository) = (bench.path("gate.toml"), bench.path("repo.git"));
        let arguments = ["--config", &config, "gate", verb, "--repo", &repository];
        let output = Command::new(&link).args(arguments).output();
        CommandResult::of(&output.expect("redlatch starts"))
    };
    gate("install").ok();
    fs::rename(bench.at("1.0/redlatch"), bench.at("1.1/redlatch")).expect("moved");
    fs::remove_file(&link).expect("removed");
    std::os::unix::fs::symlink("../1.1/redlatch", &link).expect("linked");
    gate("check").ok();
    bench.push_to("repo.git").refused("intent_missing");
    // Now the program is gone, and the PATH has no other one.
    fs::remove_file(&link).expect("removed");
    let missing = format!("failed cannot run redlatch: tried {}", link.display());
    bench.push_to("repo.git").refused(&missing);
    bench.gate("check", "repo.git").refused("cannot run redlatch");
    assert_eq!(bench.head(MAIN), bench.commits[0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn reconcile_reports_a_gate_that_cannot_answer() {
    let bench = Bench::new().await;
    let probe = || bench.gate("reconcile", "repo.git");
    let hook = bench.at("repo.git/hooks/pre-receive");
    let original = fs::read_to_string(&hook).expect("read");
    executable(&hook, "#!/no/interpreter\n# Written by redlatch gate install.\n");
    probe().refused("cannot exec 'hooks/pre-receive'");
    executable(&hook, "#!/bin/sh\nexit 0\n");
    probe().refused("was not written by redlatch");
    // The configuration that the hook names is missing. The command's own configuration is valid.
    let elsewhere = original.replace("gate.toml", "gone.toml");
    executable(&hook, &elsewhere);
    probe().refused("gone.toml: No such file");
    executable(&hook, &original);
    let passes = bench.at("repo.git/redlatch-passes");
    fs::remove_dir_all(&passes).expect("removed");
    fs::write(&passes, "").expect("written");
    probe().refused("redlatch-passes");
    fs::remove_file(&passes).expect("removed");
    probe().ok();
    // The probes have not moved any ref.
    let refs = bench.bare(&["for-each-ref", "--format=%(refname)"]).ok();
    assert_eq!(refs.trim(), MAIN);
}

#[tokio::test(flavor = "multi_thread")]
async fn reconcile_probes_an_empty_repository() {
    let bench = Bench::new().await;
    for format in ["sha1", "sha256"] {
        let format = format!("--object-format={format}");
        git_in(bench.folder.path(), &["init", "-q", "--bare", &format, "new.git"]).ok();
        bench.gate("install", "new.git").ok();
        let refs = git_in(&bench.at("new.git"), &["for-each-ref"]).ok();
        assert_eq!(refs, "");
        for hook in ["pre-receive", "reference-transaction"] {
            fs::remove_file(bench.at("new.git/hooks").join(hook)).expect("removed");
        }
        bench.gate("reconcile", "new.git").refused("no push passes the git gate of");
        fs::remove_dir_all(bench.at("new.git")).expect("removed");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_git_versions_before_2_36() {
    let bench = Bench::new().await;
    let tools = bench.at("tools");
    fs::create_dir(&tools).expect("made");
    let path = std::env::var("PATH").expect("a path");
    executable(
        &tools.join("git"),
        &format!("#!/bin/sh\n[ \"$1\" = version ] && echo git version 2.35.8 && exit\nPATH='{path}' exec git \"$@\"\n"),
    );
    for verb in ["install", "check"] {
        let output = Command::new(env!("CARGO_BIN_EXE_redlatch"))
            .env("PATH", format!("{}:{path}", tools.display()))
            .args(["--config", &bench.path("gate.toml")])
            .args(["gate", verb, "--repo", &bench.path("repo.git")])
            .output();
        let ended = CommandResult::of(&output.expect("redlatch starts"));
        ended.refused("a git gate needs git 2.36 or later");
    }
}
