//! Checks that the crates which laptops build stay portable and small.

use crate::finding::{Finding, assert_no_findings, places};
use crate::source::{self, Source};

/// Source folders of the crates that are also built for macOS.
const PORTABLE: [&str; 12] = [
    "proto/base/src/",
    "proto/service/src/",
    "proto/link/src/",
    "raft/tiles/src/",
    "node/executors/gate/src/",
    "raft/model/src/",
    "node/clients/client/src/",
    "node/clients/terminal/src/",
    "node/clients/console/src/",
    "node/clients/door/src/",
    "deploy/admin/src/",
    "node/clients/cli/src/",
];

/// The only module of these crates that may depend on the system.
const PLATFORM: &str = "proto/base/src/platform/";

/// Text that ties a file to one system.
const SYSTEM_WORDS: [&str; 4] = ["/proc", "target_os", "os::linux", "os::macos"];

/// Whether `text` contains `word`, and no letter follows it.
fn has_word(text: &str, word: &str) -> bool {
    let mut rests = text.split(word).skip(1);
    rests.any(|rest| !rest.starts_with(char::is_alphanumeric))
}

fn system_words_outside_the_platform(sources: &[Source]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for source in sources {
        let is_portable = PORTABLE.iter().any(|it| source.path.starts_with(it));
        if !is_portable || source.path.starts_with(PLATFORM) {
            continue;
        }
        for (index, line) in source.lines.iter().enumerate() {
            let words = SYSTEM_WORDS.iter().filter(|it| has_word(&line.raw, it));
            findings.extend(words.map(|it| Finding::new(&source.path, index + 1, *it)));
        }
    }
    findings
}

#[test]
fn only_the_platform_module_names_a_system() {
    assert_no_findings(
        system_words_outside_the_platform(&source::all()),
        "Move the call to proto/base/src/platform, with a Linux and a macOS side.",
    );
}

mod bad_examples {
    use super::*;

    #[test]
    fn a_system_word_is_found_outside_the_platform() {
        let text = "read(\"/proc/uptime\");\n// tests/processes.rs\n#[cfg(target_os = \"linux\")]\n";
        let here = "proto/link/src/a.rs";
        let paths = [here, "proto/base/src/platform/linux.rs", "quorum/src/a.rs"];
        let found = system_words_outside_the_platform(&paths.map(|it| Source::parse(it, text)));
        assert_eq!(places(&found), [(here, 1), (here, 3)]);
    }
}
