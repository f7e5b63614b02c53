//! Tests of durability, backup and restore.

use redlatch_service::store::SimDisk;
use redlatch_types::SigningKey;

use super::*;
use crate::plain_note;

fn note(text: &str) -> AuthoredRecord {
    plain_note("app", "ann", text, 1, &SigningKey::from_seed([1; 32]))
}

fn store_with(texts: &[&str]) -> RecordStore {
    let store = RecordStore::over(SimDisk::new().open().unwrap()).unwrap();
    for text in texts {
        store.add(&note(text)).unwrap();
    }
    store
}

#[test]
fn an_answered_write_survives_a_crash_and_a_failed_one_is_not_shown() {
    let disk = SimDisk::new();
    let store = RecordStore::over(disk.open().unwrap()).unwrap();
    assert_eq!(store.add(&note("kept")).unwrap(), 1);
    disk.set_full(true);
    assert!(matches!(store.add(&note("lost")), Err(Error::Store(_))));
    let summary = store.summary().unwrap();
    assert_eq!(summary.records, 1);
    disk.crash();
    disk.set_full(false);
    assert_eq!(RecordStore::over(disk.open().unwrap()).unwrap().summary().unwrap(), summary);
}

#[test]
fn restore_adds_what_is_missing_also_after_an_editor_has_saved_the_backup() {
    let old = store_with(&["one", "two\nlines", "three"]);
    let backup = String::from_utf8(old.backup().unwrap()).unwrap();
    let new = store_with(&["one"]);
    assert_eq!(new.restore(format!("\u{feff}{}", backup.replace('\n', "\r\n")).as_bytes()).unwrap(), 2);
    assert_eq!(new.restore(backup.as_bytes()).unwrap(), 0);
    assert_eq!(new.summary().unwrap(), old.summary().unwrap());
}

#[test]
fn restore_takes_nothing_from_a_changed_or_cut_backup() {
    let lines = [note("one").to_string(), note("two").to_string().replace("two", "ten")];
    let forged = format!("{}\n{}\n", header_of(&summary_of(lines.iter().map(String::as_str))), lines.join("\n"));
    let backup = String::from_utf8(store_with(&["one", "two"]).backup().unwrap()).unwrap();
    let cut = backup.trim_end().rsplit_once('\n').unwrap().0;
    let store = store_with(&[]);
    for (text, words) in
        [(forged.as_str(), "line 3 of the backup: the signature"), (cut, "records are missing"), ("", "no backup")]
    {
        let error = store.restore(text.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(words), "{error}");
    }
    assert_eq!(store.revision().unwrap(), 0);
}
