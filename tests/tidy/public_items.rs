//! The comparison of public items notices each kind of break, on a library of a few lines.

use std::path::Path;
use std::process::Command;

use redlatch_tests::process::Answer;
use redlatch_tests::repository;

const RELEASED: &str = "
    pub struct Client;
    pub struct Land { pub commit: String }
    pub struct Landed { pub commit: String }
    pub enum Method { Rebase }
    impl Client { pub fn land(&self, _: &Land) -> Landed { loop {} } }
";

/// Describes a library with rustdoc, and runs the script on that description.
fn compare(folder: &Path, source: &str, arguments: &[&str]) -> Answer {
    std::fs::write(folder.join("lib.rs"), source).expect("the folder of this test is writable");
    let mut rustdoc = Command::new("rustdoc");
    rustdoc.args(
        "lib.rs --edition 2024 --crate-name redlatch_client -Z unstable-options --output-format json -o .".split(' '),
    );
    Answer::of(rustdoc.env("RUSTC_BOOTSTRAP", "1").current_dir(folder)).assert_exit(0, &[]);
    let mut script = Command::new("python3");
    script.arg(repository().join("deploy/lint/public-items.py")).arg(".").args(arguments);
    Answer::of(script.current_dir(folder))
}

#[test]
fn only_members_of_answers_and_variants_can_be_added() {
    let folder = tempfile::tempdir().expect("a folder");
    compare(folder.path(), RELEASED, &["--record", "list.xz"]).assert_exit(0, &[]);
    for (old, new, broken) in [
        ("pub fn land", "fn land", Some("Client::land")),
        ("_: &Land)", "_: Land)", Some("Client::land")),
        ("Land { pub", "Land { pub is_new: bool, pub", Some("Land has only commit")),
        ("Landed { pub", "Landed { pub is_new: bool, pub", None),
        ("Rebase", "Rebase, Squash", None),
    ] {
        let answer = compare(folder.path(), &RELEASED.replace(old, new), &["list.xz"]);
        answer.assert_exit(i32::from(broken.is_some()), broken.as_slice());
    }
}
