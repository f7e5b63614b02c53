//! Tests the two promises of docs/compatibility.md: what release 1.1.0 shows keeps working, and stored data opens.
//!
//! `tests/released` has what each release wrote. The files of the first release are at its top, and each later release
//! has a folder with the name of its commit. Never change these files: they show what users have.
//!
//! ```text
//!   this file   commands, flags and configuration keys
//!   story       one story for the organism of each release
//!   marks       the marked entries of feature level 11, in the journals that release 1.1.0 wrote
//!   saved       runs a saved organism
//! ```

mod marks;
mod saved;
mod story;

use std::path::{Path, PathBuf};

use redlatch_journal::tiles;
use redlatch_tests::process::{Answer, command};
use redlatch_tests::{StateFolder, binary, repository};
use redlatch_tiles::TileFolder;
use redlatch_types::checkpoint::Checkpoint;
use serde_json::Value;

/// The folder of each release that has left sample configurations.
const RELEASES: [&str; 4] = [".", "7760cd70", "18f018a7", "7d751239"];

fn released(name: &str) -> PathBuf {
    repository().join("tests/released").join(name)
}

fn released_text(name: &str) -> String {
    std::fs::read_to_string(released(name)).expect("the file is part of the repository")
}

/// Unpacks an archive into a new folder.
fn unpack(archive: &str) -> StateFolder {
    let folder = StateFolder::new("released");
    let mut tar = command(Path::new("tar"));
    tar.arg("-xf").arg(released(archive));
    Answer::of(tar.arg("-C").arg(folder.path())).assert_exit(0, &[]);
    folder
}

/// Checks a backup from its files alone. Returns the answer of `snapshot verify`.
#[track_caller]
fn verify_backup(backup: &Path) -> Value {
    let mut tool = command(&binary("redlatch"));
    let answer = Answer::of(tool.args(["-o", "json", "snapshot", "verify"]).arg(backup));
    answer.assert_exit(0, &[]);
    answer.json()
}

/// The leaves of a backup, as its files have them.
fn leaves_of(backup: &Path) -> Vec<Vec<u8>> {
    let folder = TileFolder::new(backup);
    let head = folder.checkpoint().expect("readable").expect("a head");
    let size = Checkpoint::parse(head.text()).expect("valid").size;
    tiles::bundles(0, size).flat_map(|it| folder.leaves(it).expect("readable")).collect()
}

/// The flags that are gone, because they have become the default. The changelog has the step.
const DEFAULTS_NOW: [&str; 2] = ["--once", "--evidence-rule"];

#[test]
fn accepts_every_command_and_flag() {
    for line in released_text("c9f8cfd8/commands.txt").lines().filter(|line| !line.starts_with('#')) {
        let words = line.split_whitespace().filter(|word| !DEFAULTS_NOW.contains(word));
        let mut words = words.map(|word| word.replace('~', " "));
        let tool = words.next().expect("a program");
        // `--help` is last, so the arguments before it are checked and nothing is done.
        let answer = Answer::of(command(&binary(&tool)).args(words).arg("--help"));
        assert_eq!(answer.code, Some(0), "{line}: {answer:#?}");
    }
}

#[track_caller]
fn assert_accepts_configuration(process: &str, config: &Path) {
    let mut print = command(&binary(&format!("redlatch-{process}")));
    print.args((process == "brain").then_some("serve"));
    let answer = Answer::of(print.arg("--config").arg(config).args(["config", "print"]));
    assert_eq!(answer.code, Some(0), "{}: {answer:#?}", config.display());
}

#[test]
fn accepts_every_configuration_key() {
    let processes = ["actuator", "node", "verifier", "sentinel", "runner", "brain"];
    for (release, processes) in RELEASES.iter().zip([&processes[..4], &processes[..4], &processes, &processes[1..]]) {
        for process in processes {
            assert_accepts_configuration(process, &released(&format!("{release}/{process}.toml")));
        }
    }
    // The tool has no `config print`. It reads the genesis only after it has accepted every key.
    for (party, words) in [("client", "status"), ("gate", "gate check --repo .")] {
        for release in ["7760cd70", "18f018a7"] {
            let config = released(&format!("{release}/{party}.toml"));
            let mut tool = command(&binary("redlatch"));
            let answer = Answer::of(tool.arg("--config").arg(config).args(words.split(' ')));
            answer.assert_exit(2, &["/nonexistent/genesis.cbor"]);
        }
    }
}

/// The journal has a replaced node, three REDs with resets, two acts of the root, a revoked agent
/// and passkeys. `founding::upgrade` starts its processes.
#[test]
fn reads_the_production_organism_of_the_second_release() {
    let folder = unpack("7760cd70/production.tar.gz");
    let verified = verify_backup(&folder.path().join("backup"));
    assert_eq!(verified["leaves"], "1444");
    let hosts = folder.path().join("hosts");
    let processes = [("n4", "node"), ("v1", "verifier"), ("sentinel", "sentinel"), ("actuator", "actuator")];
    for (host, process) in processes {
        assert_accepts_configuration(process, &hosts.join(format!("{host}/etc/{process}.toml")));
    }
}

/// Release 1.1.0 founded this production organism on one server, and then let it grow to three servers.
#[test]
fn verifies_the_backup_and_the_receipts_of_an_organism_that_has_grown() {
    let folder = unpack("c9f8cfd8/backups.tar.xz");
    let grown = folder.path().join("grown");
    assert_eq!(verify_backup(&grown.join("backup"))["leaves"], "42");
    for stage in ["one-server", "grown"] {
        let line = format!("receipt verify {stage}.tlog-proof --policy {stage}-policy.txt");
        Answer::of(command(&binary("redlatch")).current_dir(&grown).args(line.split(' '))).assert_exit(0, &[]);
    }
}

#[test]
fn the_own_release_brief_has_every_gate_and_the_script_has_their_commands() {
    let script = std::fs::read_to_string(repository().join("deploy/release/gate.sh")).expect("readable");
    let brief = repository().join("deploy/release/brief.toml");
    let gates = redlatch_client::release::tests_of(&brief).expect("a valid brief");
    let mut names = Vec::from_iter(gates.iter().filter_map(|it| it.name.as_str().split('-').next()));
    names.dedup();
    assert_eq!(names.join(" "), "g0 g1 g2 g3 g4 g5 g6 g7 g8 g9 rehearsal");
    for command in gates.iter().filter_map(|it| it.command.as_ref()) {
        let function = command.as_str().split(' ').nth(1).expect("an argument");
        assert!(script.contains(&format!("gate_{function}()")), "{command}");
    }
}
