//! Tests the recovery of a development organism that has lost all nodes, with the commands of
//! docs/operate/recovery.md, and stores with a torn log. `runbook.rs` tests the steps of an operator in production.

use std::path::Path;

use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use redlatch_tests::process::{Process, command};
use redlatch_tests::{binary, eventually, repository};
use rustix::process::Signal;

const NODES: [&str; 3] = ["n1", "n2", "n3"];
const USAGE: i32 = 2;
const REFUSED: i32 = 3;
/// The folders in the manual.
const MANUAL_ORGANISM: &str = "--dir /tmp/organism ";
const MANUAL_BACKUPS: &str = "/tmp/backups";

#[test]
fn a_development_organism_is_restored_by_one_command() {
    let mut organism = Organism::start("restore");
    assert_ne!(organism.grant_of("agent").1, "A0");
    let page = repository().join("docs/operate/recovery.md");
    let page = std::fs::read_to_string(page).expect("readable");
    let commands = page.lines().filter_map(|it| it.strip_prefix("redlatch "));
    let commands = commands.filter_map(|it| it.strip_prefix(MANUAL_ORGANISM));
    let backups = organism.path("backups");
    let commands: Vec<String> = commands.map(|it| it.replace(MANUAL_BACKUPS, &backups)).collect();
    let [save, restore] = &commands[..] else {
        panic!("the manual must show two commands: {commands:?}");
    };
    let run = |organism: &Organism, command: &str| {
        let words: Vec<&str> = command.split_whitespace().collect();
        let answer = organism.tool(&words);
        assert_eq!(answer.code, Some(0), "{command}: {answer:#?}");
        answer
    };
    let land = |organism: &Organism, file| organism.land(&organism.commit(file), LAND_TIMEOUT_S);
    land(&organism, "saved").assert_exit(0, &[]);
    run(&organism, save);
    // The backup lacks what follows, and no node keeps it.
    land(&organism, "lost").assert_exit(0, &[]);
    let lost = organism.head().expect("a commit");
    organism.tool(&["gate", "receipts", "--repo", &organism.bare().display().to_string()]).assert_exit(0, &[]);
    revoke_key_and_raise_red(&mut organism);
    organism.kill_all();
    for node in NODES {
        organism.wipe(node);
    }
    run(&organism, restore).assert_exit(0, &["leaves are lost", "tell the persons that refusals may be missing"]);

    let mut dev = command(&binary("redlatch"));
    dev.args(["dev", "--ready-within", "600"]).arg(organism.organism_folder());
    let mut dev = Process::start(&mut dev, Path::new(&organism.path("dev.log")));
    end_the_stop(&organism);
    eventually("all processes are ready", STEP_TIMEOUT, || dev.output().contains("ready; try").then_some(()));
    // People open each scope by itself: they raise the grant that covers it.
    land(&organism, "early").assert_exit(REFUSED, &["propose grant promote"]);
    organism.promote_step_by_step("agent");
    land(&organism, "new").assert_exit(0, &[]);
    an_audit_names_only_the_lost_landing(&organism, &lost);
    run(&organism, save);
    damage_is_noticed(&organism, &format!("{backups}/organism"));
    dev.signal(Signal::TERM);
    assert!(dev.wait("redlatch dev stops").success());
}

/// The gate's service replaces the receipts of the earlier history.
fn an_audit_names_only_the_lost_landing(organism: &Organism, lost: &str) {
    let updated = organism.tool(&["-o", "json", "trust-policy", "update"]).json();
    let (policy, bare) = (updated["policy"].as_str().expect("a path"), organism.bare().display().to_string());
    let audit = eventually("both kept landings are proven", STEP_TIMEOUT, || {
        let audit = organism.tool(&["-o", "json", "audit", "main", "--policy", policy, "--source", &bare]).json();
        (audit["moves"].as_array()?.len() == 2).then_some(audit)
    });
    assert_eq!(Vec::from_iter(audit["unproven"].as_array().expect("a list").iter().map(|it| &it["commit"])), [lost]);
}

/// A power loss tears the log of n3. No peer can show that n3 has lost anything.
#[test]
fn a_torn_log_can_be_read_and_its_node_returns_without_a_vote() {
    let mut organism = Organism::start("torn");
    let backup = organism.path("backup");
    let saved = organism.tool(&["snapshot", "save", &backup]);
    saved.assert_exit(0, &["checked"]);
    let landed = organism.land(&organism.commit("later"), LAND_TIMEOUT_S);
    landed.assert_exit(0, &[]);
    organism.kill("n3");
    tear_log(&organism, "n3");
    let data = organism.disk("n3").display().to_string();
    let read = organism.tool(&["recover", "collect", &backup, "--store", &data]);
    read.assert_exit(0, &["its log is damaged", "leaves more than the backup"]);
    organism.spawn_with("n3", &["quarantine=false"]);
    let (code, said) = organism.wait_for_exit("n3");
    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains("once with `--set rejoin=true`"), "{said}");
    organism.spawn_with("n3", &[]);
    organism.wait_for_quarantine("n3", "damaged_log");
    organism.stop("n3");

    // n3 cuts its log, and ends before a majority has answered. Only its disk knows of the cut.
    organism.kill("n2");
    organism.spawn_with("n3", &["rejoin=true"]);
    eventually("n3 has opened its store", STEP_TIMEOUT, || {
        let waits = organism.unready_reason("n3");
        waits.contains("waiting for a majority").then_some(())
    });
    organism.kill("n3");
    organism.start_again("n2");
    organism.spawn_with("n3", &[]);
    let back = organism.tool(&["-o", "json", "node", "rejoin", "n3"]);
    assert_eq!(back.json()["seat"], "learner", "{back:#?}");
    let promotion = eventually("n3 has caught up", STEP_TIMEOUT, || {
        let asked = organism.tool_as("operator", &[], &["node", "promote", "n3"]);
        let intent = (asked.code == Some(0)).then(|| asked.json()["intent"].clone())?;
        intent.as_str().map(str::to_owned)
    });
    organism.approve("approver", &promotion).assert_exit(0, &[]);
    organism.wait_ready("n3");

    organism.kill_all();
    tear_log(&organism, "n1");
    tear_log(&organism, "n2");
    restores_an_older_backup_beside_the_disks(&organism, &backup);
}

/// Appends a record to the write-ahead log of a stopped node. Its header is whole, and its bytes are zeros.
fn tear_log(organism: &Organism, node: &str) {
    /// No record crosses the end of a block of RocksDB's log.
    const BLOCK_BYTES: usize = 32 << 10;
    let files = std::fs::read_dir(organism.disk(node).join("db")).expect("a store");
    let files = files.map(|it| it.expect("readable").path());
    let log = files.filter(|it| it.extension() == Some("log".as_ref()));
    let log = log.max().expect("a log");
    let mut bytes = std::fs::read(&log).expect("readable");
    if BLOCK_BYTES - bytes.len() % BLOCK_BYTES < 64 {
        bytes.resize(bytes.len().next_multiple_of(BLOCK_BYTES), 0);
    }
    // Checksum, length 32, and the type of a whole record.
    bytes.extend([1, 2, 3, 4, 32, 0, 1]);
    bytes.extend([0; 32]);
    std::fs::write(&log, bytes).expect("writable");
}

/// Wrong inputs are refused before the question to confirm. The new history keeps the leaves of the disks.
fn restores_an_older_backup_beside_the_disks(organism: &Organism, backup: &str) {
    let parent = organism.tool(&["restore", &organism.path("")]);
    parent.assert_exit(USAGE, &["name one of the backups in it", backup]);
    // Even root cannot write below a file.
    let findings = format!("{backup}/recovery");
    std::fs::remove_dir_all(&findings).expect("removable");
    std::fs::write(&findings, "").expect("writable");
    for command in [&["restore", backup][..], &["recover", "collect", backup]] {
        let refused = organism.tool(command);
        refused.assert_exit(1, &["cannot write there", "cp -RL"]);
        assert!(!refused.err.contains("checked"), "{refused:#?}");
    }
    std::fs::remove_file(&findings).expect("removable");
    let leaves = |command: &[&str]| -> u64 {
        let answer = organism.tool(&[&["-o", "json"], command].concat());
        answer.assert_exit(0, &[]);
        assert!(!answer.err.contains("leaves are lost"), "{answer:#?}");
        let leaves = answer.json()["leaves"].as_str().map(str::parse);
        leaves.expect("a text").expect("a number")
    };
    assert!(leaves(&["restore", backup, "--yes"]) > leaves(&["snapshot", "verify", backup]));
}

fn revoke_key_and_raise_red(organism: &mut Organism) {
    let rules = organism.tool(&["-o", "json", "governance"]).json();
    let mut keys = rules["human_keys"].as_array().expect("a list").iter();
    let key = keys.find(|it| it["person"] == "deputy").expect("a key");
    organism.propose_and_approve(&["key", "revoke", key["key"].as_str().expect("an id")]);
    // A verifier is ready only when it has read the whole journal.
    organism.stop("v1");
    organism.start_again("v1");
    let raise = ["red", "raise", "--scope", "subject:agent", "--reason", "a"];
    organism.tool(&raise).assert_exit(0, &[]);
    organism.wait_until_stops_end("a RED was raised");
}

/// The RED is in force again. It ends only together with the freeze, and not by the revoked key.
fn end_the_stop(organism: &Organism) {
    eventually("the RED is in force again", STEP_TIMEOUT, || {
        let status = organism.tool(&["status", "--verbose"]);
        let shown = status.out + &status.err;
        let signs = ["1 RED is in force again", "tested successfully"];
        signs.iter().all(|it| shown.contains(it)).then_some(())
    });
    organism.wait_until_stops_end("the sentinel has raised the RED again");
    let rules = organism.tool(&["-o", "json", "governance"]).json();
    let freeze = rules["grounds"][0]["ground"].as_str().expect("a number");
    let partial = organism.tool(&["propose", "reset", "--cause", "a", "--ground", freeze]);
    partial.assert_exit(0, &["will not carry out this reset"]);
    let reset = organism.propose(&["reset", "--cause", "the nodes are new"]);
    organism.approve("deputy", &reset).assert_exit(REFUSED, &[]);
    organism.approve("approver", &reset).assert_exit(0, &[]);
}

/// Damages a backup of the new history, one file after the other.
fn damage_is_noticed(organism: &Organism, backup: &str) {
    let snapshot = |verb| organism.tool(&["snapshot", verb, backup]);
    snapshot("verify").assert_exit(0, &[]);
    std::fs::write(format!("{backup}/act"), "cut off").expect("writable");
    snapshot("verify").assert_exit(1, &["act is damaged"]);
    std::fs::remove_dir_all(format!("{backup}/tile/entries")).expect("removable");
    snapshot("save").assert_exit(1, &["is missing in"]);
}
