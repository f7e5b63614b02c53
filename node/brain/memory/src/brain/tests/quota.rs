//! The quota of each subject.

use super::*;

const ADVICE: &str = "raise `quota_bytes`";

#[test]
fn a_full_subject_can_repeat_a_write_and_does_not_block_others() {
    let world = World { store: empty_store().with_quota(1_000), ..World::new() };
    let note = |letter: &str| json!({ "text": letter.repeat(600) });
    let [first, second] = ["a", "b"].map(|it| world.signed("ann", note(it)).unwrap());
    world.answer("ann", &first).unwrap();
    assert_fails(world.answer("ann", &second), ADVICE);
    assert_eq!(world.answer("ann", &first).unwrap().revision, Some(1));
    world.remember("bob", note("b")).unwrap();
}

#[test]
fn a_backup_over_the_quota_restores_and_each_lock_and_promotion_can_be_withdrawn_once() {
    let mut world = World::new();
    let lock = world.remember("ann", json!({"kind": "lock", "on": ["src"]})).unwrap();
    let note = world.note("ann", "It doubles.", "src/retry.py");
    let promotion = world.remember("bob", json!({"kind": "promotion", "of": note})).unwrap();
    for store in [&mut world.store, &mut world.shared] {
        let backup = store.backup().unwrap();
        *store = empty_store().with_quota(1);
        store.restore(&backup).unwrap();
    }
    let change = |of: &str, minutes: u32, text: &str| {
        world.remember("ann", json!({"kind": "lock", "of": of, "minutes": minutes, "text": text}))
    };
    assert_fails(change(&lock, 5, ""), ADVICE);
    assert_fails(change(&lock, 0, &"a".repeat(2_000)), ADVICE);
    let release = change(&lock, 0, "").unwrap();
    assert_fails(change(&release, 0, ""), ADVICE);
    assert_fails(change(&lock, 0, "again"), "later revision");
    let rejection = world.remember("bob", json!({"kind": "rejection", "of": promotion, "text": "Wrong."})).unwrap();
    assert_fails(world.remember("bob", json!({"kind": "promotion", "of": rejection})), ADVICE);
}
