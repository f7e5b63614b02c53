//! Suggestions and drift on small repositories.

use std::process::Command;

use super::*;
use crate::testing::Project;

fn block_report(project: &Project, ratified: &[(&str, &[&str])]) -> BlockReport {
    let block = |(name, paths): &(&str, &[&str])| Block {
        name: (*name).to_owned(),
        paths: paths.iter().map(|it| (*it).to_owned()).collect(),
    };
    let covers =
        |block: &Block, path: &str| block.paths.iter().any(|it| path == it || path.starts_with(&format!("{it}/")));
    let (snapshot, ratified) = (project.snapshot(), Vec::from_iter(ratified.iter().map(block)));
    project.view(&snapshot).block_report(&Blocks::default(), &ratified, &covers).unwrap().xray.unwrap()
}

fn shop() -> Project {
    let project = Project::new();
    let files = [
        ("src/pay/card.py", "from pay.fee import card_fee\nfrom store.rows import load_rows\n"),
        ("src/pay/fee.py", "def card_fee():\n    pass\n"),
        ("src/store/rows.py", "def load_rows():\n    pass\n"),
        ("tests/test_fee.py", "from pay.fee import card_fee\n"),
        ("tools/Cargo.toml", "[package]\n"),
        ("tools/build.rs", "fn main() {}\n"),
        ("tools/src/lib.rs", "fn a() {}\n"),
        ("tools/store/Cargo.toml", "[package]\n"),
        ("tools/store/src/lib.rs", "fn b() {}\n"),
    ];
    project.commit("Start", &files);
    project
}

#[test]
fn suggests_packages_and_folders_with_their_tests() {
    let found = block_report(&shop(), &[]);
    let blocks = Vec::from_iter(found.suggestions.iter().map(|it| format!("{}: {}", it.name, it.paths.join(" "))));
    assert_eq!(
        blocks,
        ["pay: src/pay tests", "tools: tools/*.rs tools/src", "store: src/store", "tools-store: tools/store"]
    );
    let command =
        "redlatch block ratify tools --path='tools/*.rs' --path=tools/src --check='test=cd ./tools && cargo test'";
    assert_eq!(found.suggestions[1].command, command);
    assert_eq!(found.drift, []);
}

#[test]
fn a_shell_takes_a_folders_name_as_text() {
    let (project, folder) = (Project::new(), "-It's $(echo a) `b`");
    project.commit("Start", &[(&format!("{folder}/a.go"), "package a\n"), (&format!("{folder}/go.mod"), "module a\n")]);
    let shell = |script: String| {
        let output = Command::new("sh").arg("-c").arg(script).current_dir(project.path()).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let words = shell(block_report(&project, &[]).suggestions[0].command.replacen("redlatch", r"printf '%s\n'", 1));
    let words: Vec<&str> = words.lines().collect();
    assert_eq!(words[..4], ["block", "ratify", "it-s-echo-a-b", &format!("--path={folder}")]);
    assert_eq!(shell(words[4].replacen("--check=test=", "", 1).replace("go test ./...", "ls")), "a.go\ngo.mod\n");
}

#[test]
fn reports_each_kind_of_drift_until_the_blocks_fit() {
    let project = shop();
    project.git(&["mv", "src/pay/fee.py", "src/fee.py"]);
    project.commit("Move", &[]);
    let others: (&str, &[&str]) = ("store", &["src/store", "tools", "tests"]);
    let found = block_report(&project, &[("pay", &["src/pay", "src/bills"]), others]);
    let expected = [
        (DriftKind::MovedMember, Some("pay"), "src/fee.py"),
        (DriftKind::EmptyPath, Some("pay"), "src/bills"),
        (DriftKind::Unowned, None, "src"),
        (DriftKind::UndeclaredDependency, Some("pay"), "src/store/rows.py"),
    ];
    assert_eq!(Vec::from_iter(found.drift.iter().map(|it| (it.kind, it.block.as_deref(), it.path.as_str()))), expected);
    assert_eq!(Vec::from_iter(found.suggestions.iter().map(|it| it.paths.join(" "))), ["src/*.py"]);
    assert_eq!(
        block_report(&project, &[("pay", &["src/pay", "src/fee.py", "src/store/rows.py"]), others]),
        BlockReport::default()
    );
}

#[test]
fn a_dependency_between_crates_needs_an_import_and_not_only_a_name() {
    let project = Project::new();
    let files = [
        ("a/Cargo.toml", "[package]\r\nname = \"shop-rows\"\r\n"),
        ("a/src/lib.rs", "pub fn load_rows() {}\n"),
        ("b/src/lib.rs", "use shop_rows::load_rows;\nfn b() { load_rows() }\n"),
        ("c/src/lib.rs", "use elsewhere::load_rows;\nfn c() { load_rows() }\n"),
    ];
    project.commit("Start", &files);
    let drift = block_report(&project, &[("a", &["a"]), ("b", &["b"]), ("c", &["c"])]).drift;
    assert_eq!(
        Vec::from_iter(drift.iter().map(|it| (it.block.as_deref(), it.path.as_str()))),
        [(Some("b"), "a/src/lib.rs")]
    );
}
