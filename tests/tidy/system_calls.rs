//! Calls to the operating system that only certain files may contain.

use crate::finding::{Finding, assert_no_findings};
use crate::source::{self, Source};

/// A restricted call, the files that may contain it, and what other files use instead.
struct RestrictedCall {
    call: &'static str,
    /// The rule applies only to files that also contain this text.
    with: &'static str,
    allowed_files: &'static [&'static str],
    instead: &'static str,
}

const CONFIG: &str = "proto/base/src/config/";
const SUPERVISOR: &str = "proto/service/src/supervisor.rs";

const RESTRICTED_CALLS: [RestrictedCall; 9] = [
    RestrictedCall {
        call: "SystemTime::now",
        with: "",
        allowed_files: &["proto/base/src/world.rs"],
        instead: "redlatch_base::world, which works in the simulated world too",
    },
    RestrictedCall {
        call: "Instant::now",
        with: "std::time::",
        // Simulated calls are ordered by the true clock, because the clock of a simulated process
        // may run at another speed.
        allowed_files: &[
            "proto/base/src/transport/simulated.rs",
            "proto/base/src/world.rs",
            "proto/base/src/world/",
            "raft/src/log/runtime.rs",
            // The deadline of a parser's process, which the simulator does not run.
            "node/brain/extract/src/process.rs",
            // The brain's benchmark, its ingest and its command line, which the simulator does not run.
            "node/brain/graph/src/ingest.rs",
            "node/brain/src/local.rs",
            "node/brain/graph/src/bench/speed.rs",
        ],
        instead: "redlatch_base::world::Monotonic",
    },
    RestrictedCall {
        call: "fs::write(",
        with: "",
        // The engine writes its stop record after the disk has failed, so a plain write must do. The files of a
        // cgroup cannot be replaced. The sweep damages files on purpose.
        allowed_files: &[
            "proto/base/src/file.rs",
            "raft/store/src/rocks.rs",
            "node/executors/runner/src/sandbox/cgroup.rs",
            "sim/lab/src/chaos/sweep/disks.rs",
        ],
        instead: "redlatch_base::file::replace_file: whole or not at all, synced",
    },
    RestrictedCall {
        call: "process::exit(",
        with: "",
        allowed_files: &[],
        instead: "an ExitCode returned from main: destructors run, state is closed",
    },
    RestrictedCall {
        call: "thread::spawn(",
        with: "",
        // This thread notices that the reader of standard output is gone. It must wait in a
        // blocking system call. Bubblewrap dies with its thread, so each sandbox has one. A benchmark
        // lowers the priority of one thread for good. A signal must show the event id while a command is blocked.
        allowed_files: &[
            "node/clients/terminal/src/output.rs",
            "node/clients/terminal/src/output/progress.rs",
            // The elapsed time must go on while a command is blocked.
            "node/clients/terminal/src/output/waiting.rs",
            "node/clients/door/src/input.rs",
            "node/executors/runner/src/sandbox/mod.rs",
            "sim/lab/src/bench/beside/stop.rs",
        ],
        instead: "redlatch_base::world::spawn: system threads do not exist in the simulated world",
    },
    RestrictedCall {
        call: "thread::Builder",
        with: "",
        // The engine's writer and the diagnostics endpoint must work while the runtime is blocked.
        allowed_files: &[
            "raft/store/src/rocks.rs",
            "proto/service/src/diagnostics/endpoint.rs",
            // This thread tells people what the blocked process waits for.
            "proto/base/src/waiting.rs",
            // A call into a token's library may never return.
            "proto/base/src/keys/token.rs",
            // The brain's parsers die with the thread that starts them.
            "node/brain/extract/src/pool.rs",
            // The thread that hashes a runner's kept files lowers its priority for good.
            "node/clients/client/src/checkout/kept.rs",
        ],
        instead: "redlatch_base::world::spawn: system threads do not exist in the simulated world",
    },
    RestrictedCall {
        call: "env::var(",
        with: "",
        allowed_files: &[CONFIG, SUPERVISOR],
        instead: "the configuration (flag over environment over file over default)",
    },
    RestrictedCall {
        call: "env::var_os(",
        with: "",
        // Git passes data to its hooks in environment variables.
        allowed_files: &[CONFIG, "proto/base/src/file/credentials.rs", "node/clients/client/src/environment.rs"],
        instead: "the configuration (flag over environment over file over default)",
    },
    RestrictedCall {
        call: "failpoint::observe(",
        with: "",
        allowed_files: &[],
        instead: "the test binary `redlatch-failpoints`: shipped binaries never stop at failpoints",
    },
];

fn calls_outside_their_files(sources: &[Source]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let shipped = |it: &&Source| it.shipped() && !it.path.ends_with("build.rs");
    for source in sources.iter().filter(shipped) {
        for restricted in &RESTRICTED_CALLS {
            let is_allowed = restricted.allowed_files.iter().any(|allowed| source.path.starts_with(allowed));
            let rule_applies = source.production().any(|(_, code)| code.contains(restricted.with));
            if is_allowed || !rule_applies {
                continue;
            }
            let calls = source.production().filter(|(_, code)| source::mentions(code, restricted.call));
            findings.extend(calls.map(|(line, _)| {
                Finding::new(&source.path, line, format!("{}: use {}", restricted.call, restricted.instead))
            }));
        }
    }
    findings
}

#[test]
fn system_calls_stay_in_their_listed_files() {
    assert_no_findings(
        calls_outside_their_files(&source::all()),
        "Use the named function instead, or add the file to RESTRICTED_CALLS with a reason.",
    );
}

mod bad_examples {
    use super::*;
    use crate::finding::places;

    #[test]
    fn a_restricted_call_is_found_outside_its_allowed_files() {
        let text = "use std::time::Instant;\nlet a = Instant::now();\nfs::write(p, b);\n#[cfg(test)]\nfn t() {\n    fs::write(p, b);\n}\n";
        let virtual_clock = "use tokio::time::Instant;\nlet a = Instant::now();\n";
        let sources = [
            Source::parse("node/src/a.rs", text),
            Source::parse("node/src/b.rs", virtual_clock),
            Source::parse("tests/a.rs", text),
            Source::parse("proto/base/src/world.rs", "std::time::Instant::now();\n"),
        ];
        let here = "node/src/a.rs";
        assert_eq!(places(&calls_outside_their_files(&sources)), [(here, 2), (here, 3)]);
    }
}
