//! Tests `deploy/file-times.sh` and `deploy/own-builds.sh`. A fault in them would let the tests run another build.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

fn set_time(path: &Path, time: SystemTime) {
    let file = File::open(path).expect("the file exists");
    file.set_modified(time).expect("the file is ours");
}

#[test]
fn only_an_unchanged_file_of_the_last_build_gets_its_earlier_time() {
    let place = tempfile::tempdir().expect("a folder");
    let [clone, target] = ["clone", "target"].map(|it| place.path().join(it));
    let fingerprints = target.join("debug/.fingerprint");
    fs::create_dir_all(&fingerprints).expect("writable");
    let init = Command::new("git").args(["init", "-q"]).arg(&clone).status();
    assert!(init.expect("git starts").success());
    let script = |verb: &str| {
        let mut script = Command::new(redlatch_tests::repository().join("deploy/file-times.sh"));
        script.arg(verb).current_dir(&clone).env("CARGO_TARGET_DIR", &target);
        let output = script.output().expect("the script starts");
        assert!(output.status.success(), "{output:?}");
    };
    let earlier = SystemTime::UNIX_EPOCH + Duration::new(1_000_000_000, 5);
    let has_earlier_time = |name: &str| {
        let time = clone.join(name).metadata().and_then(|it| it.modified());
        time.expect("the file exists") == earlier
    };
    let write = |name: &str, text: &str, time| {
        fs::write(clone.join(name), text).expect("writable");
        set_time(&clone.join(name), time);
    };
    write("same", "1", earlier);
    write("changed", "1", earlier);
    for folder in ["kept", "shrunk"] {
        fs::create_dir(clone.join(folder)).expect("writable");
        for name in ["a", "b"] {
            write(&format!("{folder}/{name}"), "1", earlier);
        }
        set_time(&clone.join(folder), earlier);
    }
    let owner = target.join("checkout");
    script("record");
    // The stored run was in another place.
    let stored = fs::read_to_string(target.join("file-times")).expect("recorded");
    let (this_place, times) = stored.split_once('\n').expect("a first line");
    fs::write(target.join("file-times"), format!("/other\n{times}")).expect("writable");

    write("same", "1", earlier + Duration::from_secs(1));
    write("changed", "2", earlier);
    write("new", "1", earlier);
    set_time(&clone.join("kept"), earlier + Duration::from_secs(1));
    fs::remove_file(clone.join("shrunk/b")).expect("it is there");
    fs::write(&owner, "/third").expect("writable");
    script("restore");
    assert!(!has_earlier_time("same"));
    fs::write(&owner, "/other").expect("writable");
    script("restore");
    assert_eq!(fs::read_to_string(&owner).expect("readable").trim_end(), this_place);
    assert_eq!(["kept", "shrunk"].map(has_earlier_time), [true, false]);
    assert_eq!(["same", "changed", "new"].map(has_earlier_time), [true, false, false]);

    // Another checkout has built other sources into the target directory.
    script("record");
    write("same", "1", earlier + Duration::from_secs(1));
    fs::write(fingerprints.join("crate"), "").expect("writable");
    set_time(&target.join("file-times"), earlier);
    script("restore");
    assert!(!has_earlier_time("same"));
}

#[test]
fn cargo_reuses_a_build_in_another_clone_and_watches_the_files_of_that_clone() {
    let story = r#"
        git init -q one && cd one && mkdir -p crate/src && echo first >outside
        printf '[package]\nname = "redlatch-a"\nedition = "2024"\n[workspace]\n' >crate/Cargo.toml
        echo 'pub const A: &str = include_str!("../../outside");' >crate/src/lib.rs
        is_fresh() { (cd crate && cargo check --offline --message-format json | grep -o '"fresh":[a-z]*'); }
        touch --date=@1000000000 outside crate/src/lib.rs
        "$0/own-builds.sh" "$(pwd -P)"; is_fresh; "$0/file-times.sh" record
        cp -r . ../another && cd ../another
        "$0/file-times.sh" restore; "$0/own-builds.sh" "$(pwd -P)"; is_fresh
        touch --date=tomorrow outside; is_fresh"#;
    let place = tempfile::tempdir().expect("a folder");
    let mut shell = Command::new("bash");
    shell.args(["-ec", story]).arg(redlatch_tests::repository().join("deploy")).current_dir(place.path());
    let output = shell.env("CARGO_TARGET_DIR", place.path().join("target")).output().expect("bash starts");
    let answers = String::from_utf8_lossy(&output.stdout).replace("\"fresh\":", "");
    assert_eq!(answers, "false\ntrue\nfalse\n", "{output:?}");
}

#[test]
fn another_checkout_builds_the_crates_of_this_repository_again() {
    let target = tempfile::tempdir().expect("a folder");
    let crates = ["redlatch-node-0a", "tokio-0b"];
    let fingerprints = crates.map(|it| target.path().join("debug/.fingerprint").join(it));
    let kept_for = |checkout: &str| {
        for folder in &fingerprints {
            fs::create_dir_all(folder).expect("writable");
        }
        let status = Command::new(redlatch_tests::repository().join("deploy/own-builds.sh"))
            .arg(checkout)
            .env("CARGO_TARGET_DIR", target.path())
            .status();
        assert!(status.expect("the script starts").success());
        fingerprints.each_ref().map(|it| it.exists())
    };
    let kept = ["one", "one", "two", "one"].map(kept_for);
    assert_eq!(kept.map(|[own, _]| own), [true, true, false, false]);
    assert!(kept.iter().all(|[_, dependency]| *dependency));
}

#[test]
fn no_program_contains_the_path_of_its_checkout() {
    let mut search = Command::new("git");
    search.args(["grep", "--untracked", "env!(.CARGO_MANIFEST_", "--", "*.rs", ":!tests/tidy/file_times.rs"]);
    let found = search.current_dir(redlatch_tests::repository()).output().expect("git starts");
    assert_eq!(found.status.code(), Some(1), "use a path relative to the package: {found:?}");
}
