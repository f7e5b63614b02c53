//! Checks that no shipped binary contains test hooks: mutants, symbolic values or planted bugs.
//!
//! A hook for the model checker or for mutation tests has a name that contains `symbolic` or
//! `mutant`. Shipped sources may contain such a hook only behind `#[cfg(test)]` or a feature, and
//! no manifest may enable that feature.
//!
//! A planted bug is a check that a test can switch off. Shipped sources declare planted bugs with
//! `planted_bugs!` and ask for them with `planted()`, which is always `false` in a shipped build.
//! They never plant one. Builds in which bugs can be planted contain a mark, so the tests search
//! the binaries for it.

use std::path::{Path, PathBuf};

use redlatch_types::planted::MARK;

use crate::finding::{Finding, assert_no_findings};
use crate::source::{self, Source};

const NAMES: [&str; 2] = ["symbolic", "mutant"];

fn names_a_test_hook(code: &str) -> bool {
    NAMES.iter().any(|name| code.to_lowercase().contains(name))
}

fn is_gate(raw: &str) -> bool {
    let raw = raw.trim_start();
    let cfg = raw.starts_with("#[cfg(") || raw.starts_with("#![cfg(");
    cfg && !raw.contains("not(") && (NAMES.iter().any(|name| raw.contains(name)) || raw.contains("test"))
}

/// Finds production lines that name a test hook outside a gated item.
fn ungated_test_hooks(sources: &[Source]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for source in sources.iter().filter(|it| it.shipped()) {
        let mut closed_until = 0;
        for (index, line) in source.lines.iter().enumerate() {
            if is_gate(&line.raw) {
                let whole_file = line.raw.starts_with("#![");
                let end = source::item_end(&source.lines, index) + 1;
                closed_until = closed_until.max(if whole_file { usize::MAX } else { end });
            }
            if !line.test && index >= closed_until && names_a_test_hook(&line.code) {
                findings.push(Finding::new(&source.path, index + 1, line.code.trim()));
            }
        }
    }
    findings
}

/// Finds lines of a manifest that enable a test hook outside development dependencies.
fn opened_gates(path: &str, text: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut section = "";
    for (index, line) in text.lines().enumerate() {
        if line.starts_with('[') {
            section = line;
        }
        let comment = line.trim_start().starts_with('#');
        let declares = section == "[features]" && !line.starts_with("default");
        let development = section.contains("dev-dependencies") || section.contains("lints");
        if !comment && !declares && !development && names_a_test_hook(line) {
            findings.push(Finding::new(path, index + 1, line));
        }
    }
    findings
}

#[test]
fn no_mutant_and_no_symbolic_constructor_is_shipped() {
    assert_no_findings(
        ungated_test_hooks(&source::all()),
        "Gate the item by #[cfg(test)] or #[cfg(feature = \"symbolic\")].",
    );
    let root = redlatch_tests::repository();
    let manifests = source::files();
    let opened = manifests
        .iter()
        .filter(|path| path.ends_with("Cargo.toml") && *path != "sim/Cargo.toml")
        .flat_map(|path| opened_gates(path, &source::read(&root, path)))
        .collect();
    assert_no_findings(opened, "Only a dev-dependency may name this feature.");
}

/// The file that implements planted bugs.
const PLANTED: &str = "proto/types/src/planted.rs";
/// All that other shipped sources may write about planted bugs.
const MENTIONS: [&str; 7] = [
    ".planted()",
    "planted_bugs!",
    "mod planted;",
    "crate::planted::Bug;",
    "crate::planted::{self, Bug};",
    "crate::planted::Hostile;",
    "crate::planted::{Bug, Hostile};",
];

/// Finds production lines that do more with planted bugs than declare them and ask for them.
fn lines_that_plant_bugs(sources: &[Source]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let shipped = sources.iter().filter(|it| it.shipped() && it.path != PLANTED);
    for source in shipped {
        for (line, code) in source.production() {
            let rest = MENTIONS.iter().fold(code.to_owned(), |rest, it| rest.replace(it, ""));
            let lists = ["Bug::ALL", "Bug::by_name"].iter().any(|it| rest.contains(it));
            if lists || rest.to_lowercase().contains("plant") {
                findings.push(Finding::new(&source.path, line, code.trim()));
            }
        }
    }
    findings
}

#[test]
fn shipped_sources_declare_planted_bugs_and_plant_none() {
    assert_no_findings(
        lines_that_plant_bugs(&source::all()),
        "Declare bugs by planted_bugs! in planted.rs, ask by `Bug::X.planted()`; only a test plants.",
    );
}

/// The shipped binaries.
pub(crate) const BINARIES: [&str; 5] =
    ["redlatch", "redlatch-node", "redlatch-verifier", "redlatch-sentinel", "redlatch-actuator"];

/// Whether a binary was built so that bugs can be planted.
fn is_marked(file: &Path) -> bool {
    let bytes = std::fs::read(file).expect("the binary is readable");
    let mark = MARK.as_bytes();
    bytes.windows(mark.len()).any(|window| window == mark)
}

/// Returns the same binary from other build profiles, if there is one.
fn of_other_profiles(binary: &Path) -> Vec<PathBuf> {
    let (Some(name), Some(target)) = (binary.file_name(), binary.parent().and_then(Path::parent)) else {
        return Vec::new();
    };
    ["debug", "quick", "release"]
        .iter()
        .map(|profile| target.join(profile).join(name))
        .filter(|path| path != binary && path.is_file())
        .collect()
}

#[test]
fn no_shipped_binary_can_have_a_bug_planted() {
    for name in BINARIES {
        let built = redlatch_tests::binary(name);
        let others = of_other_profiles(&built);
        for binary in [built].iter().chain(&others) {
            let shown = binary.display();
            assert!(!is_marked(binary), "{shown} can have a bug planted");
        }
    }
}

mod bad_examples {
    use super::*;
    use crate::finding::places;

    #[test]
    fn a_source_that_plants_a_bug_is_found() {
        let fine = "pub mod planted;\nuse crate::planted::Bug;\nif a && !Bug::A.planted() {}\nredlatch_types::planted_bugs! {}\n";
        let bad = "let _a = Bug::A.plant();\nBug::ALL[0];\nlet a = PLANTED;\n#[cfg(test)]\nfn t() {\n    Bug::A.plant();\n}\n";
        let sources = [
            Source::parse("raft/src/a.rs", fine),
            Source::parse("raft/src/b.rs", bad),
            Source::parse("sim/src/b.rs", bad),
            Source::parse(PLANTED, bad),
        ];
        let here = "raft/src/b.rs";
        assert_eq!(places(&lines_that_plant_bugs(&sources)), [(here, 1), (here, 2), (here, 3)]);
    }

    #[test]
    fn a_marked_binary_is_found() {
        // This test binary contains the mark, because this file names it.
        let own = std::env::current_exe().expect("a running test has a path");
        assert!(is_marked(&own), "the binary must contain {MARK}");
    }

    #[test]
    fn an_ungated_test_hook_is_found() {
        let text = "pub fn symbolic() {}\n#[cfg(feature = \"symbolic\")]\npub fn symbolic_vote() {\n    a(mutant);\n}\n#[cfg(not(test))]\npub fn mutant() {}\n";
        let sources = [Source::parse("proto/types/src/a.rs", text), Source::parse("sim/src/a.rs", text)];
        let here = "proto/types/src/a.rs";
        let found = ungated_test_hooks(&sources);
        assert_eq!(places(&found), [(here, 1), (here, 7)]);
    }

    #[test]
    fn a_manifest_that_opens_a_gate_is_found() {
        let text = "[features]\nsymbolic = []\ndefault = [\"symbolic\"]\n[dependencies]\na = { features = [\"mutant\"] }\n[dev-dependencies]\na = { features = [\"mutant\"] }\n";
        let lines: Vec<usize> = opened_gates("Cargo.toml", text).iter().map(|it| it.line).collect();
        assert_eq!(lines, [3, 5]);
    }
}
