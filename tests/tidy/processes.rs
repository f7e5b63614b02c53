//! Checks that the simulator runs every process of the product, and that an invariant watches each.
//!
//! A process is a binary that runs until it is stopped. One table of the simulator lists the
//! invariants of each process. Another test checks that each invariant detects a planted fault.

use crate::finding::{Finding, assert_no_findings};
use crate::source;

const TABLE: &str = "sim/src/invariants/mod.rs";
const MANIFEST: &str = "sim/Cargo.toml";
/// Binaries that end after their answer, or that exist only for tests.
const TOOLS: [&str; 6] =
    ["redlatch", "redlatch-reference", "redlatch-sim", "poison", "redlatch-failpoints", "redlatch-hostile"];

/// Returns the binaries that a manifest declares. Without a declaration, `main.rs` makes one with
/// the package's name.
fn binaries(manifest: &str, has_main: bool) -> Vec<String> {
    let mut found = Vec::new();
    let (mut section, mut package) = ("", "");
    for line in manifest.lines() {
        if line.starts_with('[') {
            section = line;
        }
        let name = line.strip_prefix("name = \"").and_then(|rest| rest.strip_suffix('"'));
        match (section, name) {
            ("[package]", Some(name)) => package = name,
            ("[[bin]]", Some(name)) => found.push(name.to_owned()),
            _ => {}
        }
    }
    if found.is_empty() && has_main {
        found.push(package.to_owned());
    }
    found
}

/// Finds processes that are missing in the simulator's table or in its dependencies.
fn left_out(processes: &[String], table: &str, manifest: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    for process in processes.iter().filter(|it| !TOOLS.contains(&it.as_str())) {
        let watched = table.contains(&format!("\"{process}\","));
        if !watched {
            findings.push(Finding::new(TABLE, 1, format!("no invariant watches {process}")));
        }
        if !manifest.contains(&format!("\n{process}.workspace = true")) {
            findings.push(Finding::new(MANIFEST, 1, format!("{process} is not simulated")));
        }
    }
    findings
}

#[test]
fn every_process_is_simulated_and_watched() {
    let root = redlatch_tests::repository();
    let files = source::files();
    let manifests = files.iter().filter(|path| path.ends_with("Cargo.toml"));
    let mut processes = Vec::new();
    for path in manifests {
        let main = path.replace("Cargo.toml", "src/main.rs");
        processes.extend(binaries(&source::read(&root, path), files.contains(&main)));
    }
    // The tool's package declares the services a second time.
    processes.sort();
    processes.dedup();
    assert!(processes.len() >= 6, "{processes:?}");
    assert_no_findings(
        left_out(&processes, &source::read(&root, TABLE), &source::read(&root, MANIFEST)),
        "Add the process to the simulator, together with its first invariant.",
    );
}

mod bad_examples {
    use super::*;

    #[test]
    fn binaries_are_read_from_manifests() {
        let named = "[package]\nname = \"a\"\n[lib]\nname = \"b\"\n[[bin]]\nname = \"c\"\n";
        assert_eq!(binaries(named, true), ["c"]);
        let plain = "[package]\nname = \"a\"\n[lib]\nname = \"b\"\n";
        assert_eq!(binaries(plain, true), ["a"]);
        assert!(binaries(plain, false).is_empty());
    }

    #[test]
    fn a_process_without_a_watch_or_a_simulation_is_found() {
        let processes = ["redlatch", "one", "two"].map(str::to_owned);
        let table = "    (\"one\", &[\"nothing_lost\"]),\n";
        let manifest = "[dependencies]\none.workspace = true\n";
        assert!(left_out(&processes[..2], table, manifest).is_empty());
        assert_eq!(left_out(&processes, table, manifest).len(), 2);
    }
}
