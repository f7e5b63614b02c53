//! Tests backups of the journal on nine real processes, with the commands of docs/operate/backup.md. The
//! journal is saved, checked, damaged, and saved from the only node that is left.

use std::path::Path;

use redlatch_journal::tiles;
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use redlatch_tests::process::Answer;
use redlatch_tests::{eventually, repository};
use redlatch_tiles::TileFolder;
use redlatch_types::Canonical;
use redlatch_types::checkpoint::Checkpoint;
use redlatch_types::event::Event;

const BAD: i32 = 1;
const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;
/// The folder of backups in the manual.
const BACKUPS: &str = "/tmp/backups";

/// Runs a command that must succeed. Returns its answer in JSON.
#[track_caller]
fn answer(organism: &Organism, arguments: &[&str]) -> serde_json::Value {
    let answer = organism.tool(&[&["-o", "json"], arguments].concat());
    assert_eq!(answer.code, Some(0), "{answer:#?}");
    answer.json()
}

/// Types the words after `redlatch`.
fn typed(organism: &Organism, command: &str) -> Answer {
    let words: Vec<&str> = command.split_whitespace().collect();
    organism.tool(&words)
}

/// The two commands of the nightly unit, for another folder. The unit fails if one of them fails.
#[track_caller]
fn unit_commands(folder: &str) -> [String; 2] {
    let unit = repository().join("deploy/systemd/redlatch-backup.service");
    let unit = std::fs::read_to_string(unit).expect("readable");
    let commands = unit.lines().filter_map(|it| it.split_once("=/usr/bin/redlatch "));
    let commands = commands.map(|(_, command)| {
        let command = command.replace("--config /etc/redlatch/client.toml ", "");
        command.replace("/var/lib/redlatch-backup/organism", folder)
    });
    let commands: Vec<String> = commands.collect();
    commands.try_into().expect("the unit must save and check")
}

/// Reads a 64-bit integer of an answer.
fn number(answer: &serde_json::Value, field: &str) -> u64 {
    let text = answer[field].as_str().expect("a text");
    text.parse().expect("a number")
}

#[test]
fn a_backup_proves_itself_and_names_a_bad_leaf() {
    let mut organism = Organism::start("backup");
    the_commands_of_the_manual_work(&organism);
    let folder = organism.path("backups/organism");
    the_nightly_unit_saves_and_checks(&organism, &folder);
    a_second_save_adds_only_new_leaves(&organism, &folder);
    readers_may_export(&organism);
    a_replay_leads_to_the_digest_of_the_nodes(&organism, &folder);
    one_node_is_enough(&mut organism, &folder);
    names_the_first_bad_leaf(&organism, &folder);
}

/// The receipt of a stop needs no witnesses, but the head of a backup does.
#[test]
fn saves_a_journal_whose_last_witnessed_leaf_is_a_stop() {
    let mut organism = Organism::start("backup-stop");
    let stop = |organism: &Organism, scope| {
        answer(organism, &["red", "raise", "--reason=a", "--scope", scope]);
        organism.wait_until_stops_end("a RED was raised");
    };
    stop(&organism, "mission:first");
    let witnessed = eventually("n1 has witnesses for the stop", STEP_TIMEOUT, || {
        let node = &organism.status()["nodes"][0];
        let size: u64 = node["tree_size"].as_str()?.parse().ok()?;
        (number(node, "witnessed_size") == size).then_some(size)
    });
    organism.kill("v1");
    organism.kill("v2");
    stop(&organism, "mission:second");
    let folder = organism.path("saved");
    let saved = answer(&organism, &["snapshot", "save", &folder, "--node", "n1"]);
    assert!(number(&saved, "leaves") >= witnessed, "{saved}");
    answer(&organism, &["journal", "export", &organism.path("export")]);
}

#[track_caller]
fn the_commands_of_the_manual_work(organism: &Organism) {
    let page = repository().join("docs/operate/backup.md");
    let page = std::fs::read_to_string(page).expect("readable");
    let backups = organism.path("backups");
    let shown = page.lines().filter_map(|it| it.strip_prefix("redlatch "));
    let mut commands = 0;
    for command in shown {
        let command = command.replace(BACKUPS, &backups);
        let answer = typed(organism, &command);
        assert_eq!(answer.code, Some(0), "{command}: {answer:#?}");
        commands += 1;
    }
    assert!(commands >= 6, "the manual must show the commands");
}

/// Both commands show their progress. The backup has the record of the state that `save` has ordered.
#[track_caller]
fn the_nightly_unit_saves_and_checks(organism: &Organism, folder: &str) {
    let records = recorded_states(folder);
    for command in unit_commands(folder) {
        typed(organism, &command).assert_exit(0, &[" leaves, ", " per second"]);
    }
    assert!(recorded_states(folder) > records, "no record of this save");
}

/// The number of leaves in a backup that record the digest of the state.
fn recorded_states(folder: &str) -> usize {
    let saved = TileFolder::new(Path::new(folder));
    let head = saved.checkpoint().expect("readable").expect("a head");
    let head = Checkpoint::parse(head.text()).expect("valid");
    let leaves = tiles::bundles(0, head.size).flat_map(|it| saved.leaves(it).expect("readable"));
    let is_record = |leaf: &Vec<u8>| matches!(Event::from_canonical(leaf), Ok(Event::StateRoot { .. }));
    leaves.filter(is_record).count()
}

#[track_caller]
fn a_second_save_adds_only_new_leaves(organism: &Organism, folder: &str) {
    let before = answer(organism, &["journal", "verify", folder]);
    let commit = organism.commit("later");
    let landed = organism.land(&commit, LAND_TIMEOUT_S);
    assert_eq!(landed.code, Some(0), "{landed:#?}");
    // The second command waits for the first, and then continues.
    let save = || organism.tool(&["-o", "json", "snapshot", "save", folder]);
    let both: [Answer; 2] = std::thread::scope(|scope| {
        let saves = [scope.spawn(save), scope.spawn(save)];
        saves.map(|it| it.join().expect("the task must end"))
    });
    let mut added = 0;
    for saved in &both {
        assert_eq!(saved.code, Some(0), "{saved:#?}");
        added += number(&saved.json(), "new_leaves");
    }
    let after = answer(organism, &["snapshot", "verify", folder]);
    assert_eq!(number(&before, "leaves") + added, number(&after, "leaves"));
    assert_ne!(before["digest"], after["digest"]);
}

#[track_caller]
fn readers_may_export(organism: &Organism) {
    let folder = organism.path("export");
    let refused = organism.tool_as("agent", &[], &["snapshot", "save", &folder]);
    refused.assert_exit(REFUSED, &["may not send Checkpoint"]);
    let exported = organism.tool_as("agent", &[], &["journal", "export", &folder]);
    assert_eq!(exported.code, Some(0), "{exported:#?}");
    answer(organism, &["journal", "verify", &folder]);
    let folder = organism.path("of-a-reader");
    let saved = organism.tool_as("agent", &[], &["snapshot", "save", "--read-only", &folder]);
    assert_eq!(saved.code, Some(0), "{saved:#?}");
    answer(organism, &["snapshot", "verify", &folder]);
}

/// An auditor's digest equals the digest that a node reports for the same number of leaves.
#[track_caller]
fn a_replay_leads_to_the_digest_of_the_nodes(organism: &Organism, folder: &str) {
    let node = organism.status()["nodes"][0].clone();
    let size = number(&node, "state_digest_size");
    eventually("the backup has these leaves", STEP_TIMEOUT, || {
        let saved = answer(organism, &["snapshot", "save", folder]);
        (number(&saved, "leaves") >= size).then_some(())
    });
    let replay = ["journal", "replay", folder, "--to", &size.to_string()];
    let replayed = answer(organism, &replay);
    assert_eq!(replayed["digest"], node["state_digest"]);
}

#[track_caller]
fn one_node_is_enough(organism: &mut Organism, folder: &str) {
    organism.kill("n2");
    organism.kill("n3");
    let save = ["--deadline", "3", "snapshot", "save", folder];
    let refused = organism.tool(&save);
    assert!(refused.err.contains("--node NAME"), "{refused:#?}");
    assert_eq!(refused.code, Some(UNAVAILABLE), "{refused:#?}");
    answer(organism, &["snapshot", "save", folder, "--node", "n1"]);
    let new = organism.path("one-node");
    let saved = answer(organism, &["snapshot", "save", &new, "--node", "n1"]);
    assert!(number(&saved, "leaves") > 0, "{saved}");
    answer(organism, &["snapshot", "verify", &new]);
}

#[track_caller]
fn names_the_first_bad_leaf(organism: &Organism, folder: &str) {
    let size = answer(organism, &["snapshot", "verify", folder]);
    let saved = TileFolder::new(Path::new(folder));
    let bundle = tiles::bundles(0, number(&size, "leaves")).next();
    let bundle = bundle.expect("a journal has leaves");
    let mut leaves = saved.leaves(bundle).expect("readable");
    leaves[5] = vec![0xff];
    leaves[7] = vec![0xff];
    saved.store_leaves(bundle, &leaves).expect("writable");
    let [_, check] = unit_commands(folder);
    let verified = typed(organism, &check);
    verified.assert_exit(BAD, &["leaf 5 is bad", "use another backup"]);
    assert!(verified.out.is_empty(), "{verified:#?}");
}
