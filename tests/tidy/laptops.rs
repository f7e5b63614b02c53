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

/// The modules that redlatch-link re-exports only with its feature `service`.
const SERVICE_MODULES: [&str; 10] =
    ["alarm", "diagnostics", "logs", "passphrase", "pins", "running", "shell", "store", "stored_state", "supervisor"];

/// The items of redlatch-base that redlatch-link re-exports for outside users.
const BASE_ITEMS: &str = "PeerIdentity Role build_id certificate client_type config exit failpoint file flaw identity \
    key_value keys log_config metric_name party platform private_memory server_type setup short_id text transport \
    validity version waiting world";

/// The programs in this folder are frozen, and keep the paths of their release.
const RELEASED: &str = "tests/released/";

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

fn is_reexported(name: &str) -> bool {
    SERVICE_MODULES.contains(&name) || BASE_ITEMS.split(' ').any(|it| it == name)
}

/// Finds base and service modules that are imported through redlatch-link. Such an import hides where a module is. For
/// a service module, it also compiles only in a build of the whole workspace, which turns the feature on.
fn imports_through_link(sources: &[Source]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for source in sources.iter().filter(|it| !it.path.starts_with(RELEASED)) {
        for (index, line) in source.lines.iter().enumerate() {
            for rest in line.code.split("redlatch_link::").skip(1) {
                let mut names = rest.split(|it: char| !it.is_alphanumeric() && it != '_');
                let found = if rest.starts_with('{') {
                    names.find(|it| is_reexported(it))
                } else {
                    names.next().filter(|it| is_reexported(it))
                };
                findings.extend(found.map(|it| Finding::new(&source.path, index + 1, it)));
            }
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

#[test]
fn base_and_service_modules_are_imported_from_their_own_crate() {
    assert_no_findings(
        imports_through_link(&source::all()),
        "Import the module from redlatch_base or redlatch_service.",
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

    #[test]
    fn a_service_module_is_found_behind_the_link() {
        let text =
            "use redlatch_link::store::Store;\nuse redlatch_link::{pins, world};\nredlatch_link::json::read(store);\n";
        let found = imports_through_link(&[Source::parse("a.rs", text)]);
        assert_eq!(places(&found), [("a.rs", 1), ("a.rs", 2)]);
    }

    #[test]
    fn a_base_module_is_found_behind_the_link_except_in_released_programs() {
        let text = "use redlatch_link::exit::ExitCode;\nuse redlatch_link::{Role, nodes};\nuse redlatch_base::file;\n";
        let found = imports_through_link(&["a.rs", "tests/released/programs/a.rs"].map(|it| Source::parse(it, text)));
        assert_eq!(places(&found), [("a.rs", 1), ("a.rs", 2)]);
    }
}
