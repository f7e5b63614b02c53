//! Migrations under SIGKILL, changed input and damage.

use redlatch_service::store::SimDisk;
use redlatch_types::sign::SigningKey;

use super::*;
use crate::checkpoint::tests::{kill_at, suffering};
use crate::plain_note;

const STEPS: [&str; 6] = ["plan", "copy", "add", "verify", "switch", "finish"];

fn add(store: &RecordStore, texts: &[&str]) {
    for text in texts {
        store.add(&plain_note("repo", "agent", text, 1_000, &SigningKey::from_seed([7; 32]))).unwrap();
    }
}

fn backup_of(texts: &[&str]) -> Vec<u8> {
    let store = RecordStore::over(SimDisk::new().open().unwrap()).unwrap();
    add(&store, texts);
    store.backup().unwrap()
}

fn with_notes(path: &Path, texts: &[&str]) -> StoreFolder {
    let folder = StoreFolder::lock(path).unwrap();
    add(&folder.open().unwrap(), texts);
    folder
}

fn import(folder: &StoreFolder, backup: &[u8]) -> Result<u64, MigrationError> {
    folder.migrate(&folder.plan(backup)?, backup)
}

#[track_caller]
fn assert_has(folder: &StoreFolder, texts: &[&str]) {
    assert!(folder.open().unwrap().backup().unwrap() == backup_of(texts), "expected {texts:?}");
}

#[test]
fn a_kill_in_every_phase_of_a_migration_leaves_the_old_or_the_new_state_and_loses_no_note() {
    let backup = backup_of(&["b", "c"]);
    if let Some(path) = suffering() {
        return drop(import(&StoreFolder::lock(&path).unwrap(), &backup));
    }
    for (step, later) in STEPS.into_iter().flat_map(|it| [(it, &[][..]), (it, &["d"][..])]) {
        let path = tempfile::tempdir().unwrap();
        drop(with_notes(path.path(), &["a", "b"]));
        kill_at(path.path(), &format!("brain.migration.{step}"));
        // A later note voids the interrupted plan, so its copy must not be resumed.
        let folder = with_notes(path.path(), later);
        let (early, late) = match step {
            "finish" => (&["a", "b", "c"][..], &[][..]),
            _ => (&["a", "b"][..], &["c"][..]),
        };
        assert_has(&folder, &[early, later].concat());
        assert_eq!(import(&folder, &backup).unwrap(), late.len() as u64, "{step}");
        assert_has(&folder, &[early, later, late].concat());
    }
}

#[test]
fn changed_input_voids_the_plan() {
    let (path, backup) = (tempfile::tempdir().unwrap(), backup_of(&["c"]));
    let folder = with_notes(path.path(), &["a"]);
    let plan = folder.plan(&backup).unwrap();
    assert!(matches!(folder.migrate(&plan, &backup_of(&["d"])), Err(MigrationError::PlanOutdated)));
    add(&folder.open().unwrap(), &["b"]);
    assert!(matches!(folder.migrate(&plan, &backup), Err(MigrationError::PlanOutdated)));
    assert_has(&folder, &["a", "b"]);
}

#[test]
fn a_copy_with_other_records_is_never_switched_to() {
    let (path, backup) = (tempfile::tempdir().unwrap(), backup_of(&["b"]));
    let folder = with_notes(path.path(), &["a"]);
    add(&folder.store(1).unwrap(), &["a", "other"]);
    folder.save_progress(&folder.plan(&backup).unwrap(), MigrationPhase::Copied, 1).unwrap();
    assert!(matches!(import(&folder, &backup), Err(MigrationError::CopyDiffers)));
    assert_has(&folder, &["a"]);
    assert_eq!(import(&folder, &backup).unwrap(), 1);
    assert_has(&folder, &["a", "b"]);
}

#[test]
fn refuses_a_damaged_backup_an_open_store_and_a_lost_pointer() {
    let path = tempfile::tempdir().unwrap();
    let folder = with_notes(path.path(), &["a"]);
    assert!(matches!(import(&folder, b"no backup"), Err(MigrationError::Records(_))));
    assert_has(&folder, &["a"]);
    assert!(StoreFolder::lock(path.path()).is_err());
    let (backup, open) = (backup_of(&["b"]), folder.open().unwrap());
    assert!(matches!(import(&folder, &backup), Err(MigrationError::Store(StoreError::Locked { .. }))));
    drop((open, folder));
    std::fs::remove_file(path.path().join(CURRENT)).unwrap();
    assert!(matches!(StoreFolder::lock(path.path()).unwrap().open(), Err(MigrationError::NoStore(_))));
}
