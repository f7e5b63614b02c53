//! Checks which crates may depend on which, with Cargo's own output.
//!
//! `deny.toml` bans packages for the whole workspace. The rules here need what its bans cannot express: an exception
//! for tests, the features of one build, or everything that one crate reaches.

use std::collections::BTreeSet;
use std::process::Command;

use serde_json::Value;

use crate::finding::{Finding, assert_no_findings};
use crate::mutants::BINARIES;
use crate::source::{self, Source};

/// The workspace's crates, each with those of our crates that it may depend on. The simulator and
/// the test crate may use all of them, and no crate may use these two.
const EDGES: [(&str, &[&str]); 44] = [
    ("redlatch-fakes", &["types", "proto", "base", "journal", "kit"]),
    ("redlatch-kit", &["types", "journal", "ballot", "watch"]),
    ("redlatch-types", &[]),
    ("redlatch-proto", &["types"]),
    ("redlatch-base", &["types", "proto"]),
    ("redlatch-service", &["types", "proto", "base"]),
    ("redlatch-link", &["types", "proto", "base"]),
    ("redlatch-cedar", &["types"]),
    ("redlatch-promises", &["types"]),
    ("redlatch-old-tests", &[]),
    ("redlatch-project", &[]),
    ("redlatch-test-reports", &[]),
    ("redlatch-reference", &[]),
    ("redlatch-journal", &["types"]),
    ("redlatch-ballot", &["types"]),
    ("redlatch-change", &["types", "base", "link"]),
    ("redlatch-watch", &["types"]),
    ("redlatch-store", &["types", "journal"]),
    ("redlatch-tiles", &["types", "base", "service", "journal"]),
    ("redlatch-raft", &["types", "proto", "base", "service", "journal", "store", "tiles", "model"]),
    (
        "redlatch-verifier",
        &["types", "proto", "base", "link", "service", "cedar", "ballot", "change", "brain-model", "old-tests"],
    ),
    ("redlatch-sentinel", &["types", "proto", "base", "link", "service", "cedar", "watch"]),
    ("redlatch-actuator", &["types", "proto", "base", "link", "service"]),
    (
        "redlatch-node",
        &["types", "proto", "base", "link", "service", "journal", "raft", "store", "tiles", "ballot", "model"],
    ),
    ("redlatch-gate", &["types", "proto", "base", "link", "journal"]),
    ("redlatch-model", &["types", "proto", "base", "journal"]),
    (
        "redlatch-client",
        &[
            "types",
            "proto",
            "base",
            "link",
            "journal",
            "ballot",
            "tiles",
            "model",
            "gate",
            "brain-model",
            "old-tests",
            "test-reports",
        ],
    ),
    ("redlatch-terminal", &["types", "base", "journal", "client"]),
    (
        "redlatch-console",
        &["types", "proto", "base", "link", "journal", "gate", "model", "client", "terminal", "admin"],
    ),
    ("redlatch-effector", &["types", "proto", "base", "link", "service", "gate", "client", "executor", "terminal"]),
    ("redlatch-door", &["types", "base", "link", "client", "terminal"]),
    ("redlatch-compare", &["types", "base", "change", "client", "terminal", "admin", "runner"]),
    ("redlatch-executor", &["types", "proto", "base", "link", "service", "gate", "client", "terminal"]),
    ("redlatch-relay", &["types", "base", "link", "service", "gate", "client", "terminal", "executor"]),
    ("redlatch-hooks", &["types", "base", "service", "gate", "client", "terminal", "executor", "relay"]),
    ("redlatch-runner", &["types", "proto", "base", "link", "service", "gate", "client", "relay"]),
    ("redlatch-brain-model", &[]),
    ("redlatch-brain-extract", &["brain-model"]),
    ("redlatch-brain-graph", &["brain-model"]),
    ("redlatch-brain-memory", &["types", "base", "service", "brain-model", "brain-graph"]),
    (
        "redlatch-brain",
        &[
            "types",
            "proto",
            "base",
            "service",
            "client",
            "terminal",
            "brain-model",
            "brain-extract",
            "brain-graph",
            "brain-memory",
        ],
    ),
    (
        "redlatch-admin",
        &[
            "types", "proto", "base", "link", "service", "journal", "tiles", "model", "node", "gate", "client",
            "terminal", "project",
        ],
    ),
    (
        "redlatch-lab",
        &[
            "types", "proto", "base", "link", "service", "journal", "ballot", "model", "gate", "client", "terminal",
            "admin", "promises",
        ],
    ),
    (
        "redlatch",
        &[
            "types", "base", "model", "client", "terminal", "compare", "console", "door", "effector", "hooks", "admin",
            "lab",
        ],
    ),
];

/// Dependencies that are allowed for tests only.
const TESTED_TOGETHER: [(&str, &str); 5] = [
    ("redlatch-gate", "redlatch-service"),
    ("redlatch-brain-graph", "redlatch-brain-extract"),
    ("redlatch-brain-memory", "redlatch-brain-extract"),
    ("redlatch-sentinel", "redlatch-actuator"),
    ("redlatch", "redlatch-proto"),
];

/// The services. The tool's package may depend on them only behind its feature `all-programs`, to build their binaries.
const SERVICES: [&str; 6] = [
    "redlatch-node",
    "redlatch-verifier",
    "redlatch-sentinel",
    "redlatch-actuator",
    "redlatch-runner",
    "redlatch-brain",
];

/// The folders whose crates must not depend on a crate in `node/`.
const BELOW_NODE: [&str; 4] = ["proto/", "raft/", "quorum/", "sentinel/"];

/// Fixtures. The tests of every crate may use them, and no product crate may.
const FIXTURES: [&str; 2] = ["redlatch-kit", "redlatch-fakes"];

/// Crates that may use every crate, and that no crate may use.
const OUTSIDE: [&str; 2] = ["redlatch-sim", "redlatch-tests"];

/// Crates without runtime, transport, storage and randomness.
const PURE: [&str; 4] = ["redlatch-types", "redlatch-journal", "redlatch-ballot", "redlatch-watch"];

/// Packages that a pure crate must not depend on, directly or indirectly.
const IMPURE: [&str; 19] = [
    "tokio",
    "madsim",
    "madsim-tokio",
    "madsim-tonic",
    "tonic",
    "hyper",
    "mio",
    "rustls",
    "rocksdb",
    "librocksdb-sys",
    "redb",
    "openraft",
    "rand",
    "rand_chacha",
    "getrandom",
    "redlatch-proto",
    "redlatch-base",
    "redlatch-service",
    "redlatch-link",
];

/// Packages that sentinel and actuator must not depend on. A fault in nodes, consensus or quorum
/// must not stop them from stopping the organism.
const POSITIVE: [&str; 16] = [
    "redlatch",
    "redlatch-client",
    "redlatch-model",
    "redlatch-gate",
    "redlatch-node",
    "redlatch-raft",
    "redlatch-store",
    "redlatch-journal",
    "redlatch-verifier",
    "redlatch-ballot",
    "openraft",
    "rocksdb",
    "librocksdb-sys",
    "frost-core",
    "frost-ed25519",
    "frost-rerandomized",
];

/// The only allowed version of openraft: redlatch relies on the order in which this version syncs
/// and replicates. The version ranges of `deny.toml` match no pre-release.
const OPENRAFT: &str = "0.10.2";

/// Runs a cargo subcommand on this workspace and returns its output.
fn cargo(arguments: &[&str]) -> Result<String, String> {
    let program = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(program)
        .args(arguments)
        // Check each crate with only the features that it requests itself.
        .env_remove("CARGO_RESOLVER_FEATURE_UNIFICATION")
        .current_dir(redlatch_tests::repository())
        .output()
        .map_err(|error| format!("cargo does not start: {error}"))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

/// Returns the workspace's own packages, without resolved dependencies.
fn packages() -> Vec<Value> {
    packages_of("Cargo.toml")
}

/// Like [`packages`], for the workspace with this manifest.
fn packages_of(manifest: &str) -> Vec<Value> {
    let text = cargo(&["metadata", "--no-deps", "--format-version", "1", "--manifest-path", manifest])
        .expect("cargo metadata");
    let metadata: Value = serde_json::from_str(&text).expect("cargo metadata writes JSON");
    metadata["packages"].as_array().cloned().unwrap_or_default()
}

/// Returns the path of a package's manifest, relative to the repository.
fn manifest(package: &Value) -> String {
    let path = package["manifest_path"].as_str().unwrap_or_default();
    let root = redlatch_tests::repository();
    let path = std::path::Path::new(path);
    path.strip_prefix(root).unwrap_or(path).display().to_string()
}

/// Whether this is a dependency of the tool's package on a service, and only the feature `all-programs` enables it.
fn is_for_all_programs(package: &Value, dependency: &Value) -> bool {
    let target = dependency["name"].as_str().unwrap_or_default();
    let enables = |item: &Value| item.as_str().is_some_and(|it| it.contains(target) || it == "all-programs");
    let features = package["features"].as_object().into_iter().flatten();
    let enabling = features.filter(|(_, items)| items.as_array().into_iter().flatten().any(enables));
    package["name"] == "redlatch"
        && SERVICES.contains(&target)
        && dependency["optional"] == true
        && enabling.map(|(name, _)| name.as_str()).eq(["all-programs"])
}

fn wrong_edges(packages: &[Value]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for package in packages {
        let name = package["name"].as_str().unwrap_or_default();
        if OUTSIDE.contains(&name) {
            continue;
        }
        let Some((_, allowed)) = EDGES.iter().find(|(owner, _)| *owner == name) else {
            findings.push(Finding::new(&manifest(package), 0, format!("unknown crate {name}")));
            continue;
        };
        for dependency in package["dependencies"].as_array().into_iter().flatten() {
            let target = dependency["name"].as_str().unwrap_or_default();
            let ours = target == "redlatch" || target.starts_with("redlatch-");
            let short = target.trim_start_matches("redlatch-");
            // Tests of every crate may use the pure crates and the fixtures.
            let tested =
                PURE.contains(&target) || FIXTURES.contains(&target) || TESTED_TOGETHER.contains(&(name, target));
            let tests_only = dependency["kind"] == "dev" && tested;
            if ours && !tests_only && !allowed.contains(&short) && !is_for_all_programs(package, dependency) {
                let what = format!("{name} depends on {target}");
                findings.push(Finding::new(&manifest(package), 0, what));
            }
        }
    }
    findings
}

/// Finds code of the tool that names a service. With `all-programs` such code would link the service into the tool.
fn services_in_the_tool(sources: &[Source]) -> Vec<Finding> {
    let services = SERVICES.map(|it| it.replace('-', "_"));
    let mut findings = Vec::new();
    for file in sources.iter().filter(|it| it.path.starts_with("node/clients/cli/src/")) {
        for (line, code) in file.production() {
            let named = services.iter().filter(|it| source::mentions(code, it));
            findings.extend(named.map(|it| Finding::new(&file.path, line, it)));
        }
    }
    findings
}

/// Finds crates in [`BELOW_NODE`] that reach a crate in `node/`, through dependencies of any kind.
fn upward_edges(packages: &[Value]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for owner in packages.iter().filter(|it| BELOW_NODE.iter().any(|folder| manifest(it).starts_with(folder))) {
        let (mut open, mut seen) = (vec![owner], BTreeSet::new());
        while let Some(package) = open.pop() {
            let dependencies = package["dependencies"].as_array().into_iter().flatten();
            let ours = dependencies.filter_map(|target| packages.iter().find(|it| it["name"] == target["name"]));
            for target in ours.filter(|it| seen.insert(manifest(it))) {
                if manifest(target).starts_with("node/") {
                    let what = format!("reaches {} through {}", manifest(target), manifest(package));
                    findings.push(Finding::new(&manifest(owner), 0, what));
                } else {
                    open.push(target);
                }
            }
        }
    }
    findings
}

/// Finds crates in the lists of this file that are not in the workspace.
fn missing_members(packages: &[Value]) -> Vec<Finding> {
    let listed = EDGES.iter().map(|(name, _)| *name);
    let listed: BTreeSet<&str> = listed.chain(OUTSIDE).chain(PURE).collect();
    let is_member = |name: &str| packages.iter().any(|it| it["name"] == name);
    let missing = listed.into_iter().filter(|name| !is_member(name));
    let what = missing.map(|name| format!("the workspace has no crate {name}"));
    what.map(|it| Finding::new("Cargo.toml", 0, it)).collect()
}

/// Returns the output of `cargo tree` for a crate: every package that is compiled into it, one a
/// line.
fn tree_of(owner: &str) -> String {
    tree_with(owner, &[])
}

/// Like [`tree_of`], with options that choose the features.
fn tree_with(owner: &str, features: &[&str]) -> String {
    let arguments = ["tree", "--locked", "-p", owner, "-e", "normal", "--prefix", "none"];
    let tree = cargo(&[&arguments, features].concat()).expect("cargo tree");
    assert!(tree.starts_with(&format!("{owner} ")), "cargo tree answered something else: {tree}");
    tree
}

/// Finds refused packages in the dependency tree of `owner`.
fn reached(owner: &str, tree: &str, refused: &[&str]) -> Vec<Finding> {
    let names = tree.lines().filter_map(|line| line.split(' ').next());
    names
        .filter(|name| *name != owner && refused.contains(name))
        .map(|name| Finding::new("Cargo.lock", 0, format!("{owner} reaches {name}")))
        .collect()
}

/// Counts the packages of a tree. A package that appears twice counts once.
fn packages_in(tree: &str) -> usize {
    let packages = tree.lines().map(|line| line.trim_end_matches(" (*)"));
    packages.collect::<BTreeSet<_>>().len()
}

/// Finds another version of openraft, and packages from outside crates.io, in the text of a Cargo.lock.
fn wrong_versions_and_sources(lock: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut name = "";
    for (index, line) in lock.lines().enumerate() {
        let value = |key: &str| Some(line.strip_prefix(key)?.trim_matches('"'));
        if let Some(found) = value("name = ") {
            name = found;
        }
        if let Some(version) = value("version = ")
            && name == "openraft"
            && version != OPENRAFT
        {
            let what = format!("openraft {version}, not {OPENRAFT}");
            findings.push(Finding::new("Cargo.lock", index + 1, what));
        }
        if let Some(origin) = value("source = ")
            && origin != "registry+https://github.com/rust-lang/crates.io-index"
        {
            findings.push(Finding::new("Cargo.lock", index + 1, format!("{name} from {origin}")));
        }
    }
    findings
}

/// Finds missing workspace settings (lints, licence, publish) in a manifest.
fn unlinted(path: &str, text: &str) -> Vec<Finding> {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    let lints = lines.windows(2).any(|it| it == ["[lints]", "workspace = true"]);
    let licence = lines.contains(&"license.workspace = true");
    let private = lines.contains(&"publish.workspace = true");
    let missing = [
        (lints, "[lints] workspace = true"),
        (licence, "license.workspace = true"),
        (private, "publish.workspace = true"),
    ];
    missing
        .into_iter()
        .filter(|(there, _)| !there)
        .map(|(_, what)| Finding::new(path, 0, format!("lacks {what}")))
        .collect()
}

#[test]
fn crates_have_only_the_listed_dependencies() {
    assert_no_findings(
        wrong_edges(&packages()),
        "Move the code to another crate, or change EDGES together with docs/ARCHITECTURE.md.",
    );
}

#[test]
fn the_tool_names_no_service() {
    assert_no_findings(services_in_the_tool(&source::all()), "Start the program of the service instead.");
}

#[test]
fn proto_raft_quorum_and_sentinel_depend_on_nothing_in_node() {
    let all = ["Cargo.toml", "raft/core/cross/Cargo.toml", "raft/core/fuzz/Cargo.toml"].map(packages_of).concat();
    assert!(all.iter().any(|it| manifest(it) == "node/Cargo.toml"), "the paths must start at the repository's root");
    assert_no_findings(upward_edges(&all), "Move the shared code to a crate outside node/.");
}

#[test]
fn every_listed_crate_is_in_the_workspace() {
    assert_no_findings(
        missing_members(&packages()),
        "Correct the name in EDGES, OUTSIDE or PURE, or remove the entry.",
    );
}

#[test]
fn pure_crates_reach_no_runtime_storage_or_randomness() {
    let mut findings = Vec::new();
    for owner in PURE {
        findings.extend(reached(owner, &tree_of(owner), &IMPURE));
    }
    assert_no_findings(
        findings,
        "A pure crate must not depend on these packages: remove the dependency or its default features.",
    );
}

#[test]
fn stopping_crates_do_not_depend_on_permitting_crates() {
    for owner in ["redlatch-actuator", "redlatch-sentinel"] {
        assert_no_findings(
            reached(owner, &tree_of(owner), &POSITIVE),
            "A stop must work while nodes, consensus and quorum fail: remove the dependency.",
        );
    }
    let size = |name| {
        let file = std::fs::metadata(redlatch_tests::binary(name));
        file.expect("the binary is readable").len()
    };
    let actuator = size("redlatch-actuator");
    println!(
        "redlatch-actuator: {} packages, itself included; {actuator} bytes in this profile",
        packages_in(&tree_of("redlatch-actuator")),
    );
    for other in BINARIES {
        assert!(actuator <= size(other), "{other} is smaller than the actuator");
    }
}

#[test]
fn services_without_outside_calls_have_no_client_for_them() {
    for owner in ["redlatch-actuator", "redlatch-sentinel", "redlatch-node"] {
        assert_no_findings(
            reached(owner, &tree_of(owner), &["reqwest", "rustls-native-certs"]),
            "Only the tool, the verifier and the runner may ask for the feature outside-http.",
        );
    }
}

#[test]
fn the_client_of_the_cluster_reaches_nothing_that_only_services_need() {
    let arguments = "tree --locked -p redlatch-link --features outside-http -e normal --prefix none";
    let tree = cargo(&arguments.split(' ').collect::<Vec<_>>()).expect("cargo tree");
    assert!(tree.contains("\nredlatch-base "), "{tree}");
    let refused = ["redlatch-service", "redb", "clap", "tracing-subscriber", "tonic-health", "tonic-reflection"];
    assert_no_findings(
        reached("redlatch-link", &tree, &refused),
        "Laptops build redlatch-link: move the code to redlatch-service.",
    );
}

#[test]
fn what_laptops_build_links_no_consensus_and_no_rocksdb() {
    for owner in ["redlatch-client", "redlatch-console", "redlatch"] {
        let tree = tree_with(owner, &["--no-default-features"]);
        assert_no_findings(
            reached(owner, &tree, &["openraft", "librocksdb-sys"]),
            "Laptops and other programs build this crate: use redlatch-model instead of redlatch-node.",
        );
    }
}

#[test]
fn the_client_library_links_nothing_that_only_services_need() {
    let refused = ["redlatch-service", "redb", "clap", "tracing-subscriber", "tonic-health", "tonic-reflection"];
    assert_no_findings(
        reached("redlatch-client", &tree_of("redlatch-client"), &refused),
        "Other programs link the client library: move what it needs to redlatch-base.",
    );
}

#[test]
fn openraft_has_the_tested_version_and_packages_come_from_crates_io() {
    let lock = source::read(&redlatch_tests::repository(), "Cargo.lock");
    assert!(lock.contains("name = \"openraft\""), "Cargo.lock is not readable");
    assert_no_findings(
        wrong_versions_and_sources(&lock),
        "Use the tested version of openraft, and take every package from crates.io.",
    );
}

#[test]
fn every_crate_takes_lints_and_licence_from_the_workspace() {
    let root = redlatch_tests::repository();
    let members = packages();
    assert_eq!(members.len(), EDGES.len() + OUTSIDE.len());
    let findings = members.iter().map(manifest).flat_map(|path| unlinted(&path, &source::read(&root, &path))).collect();
    assert_no_findings(findings, "Add the line to the manifest.");
}

mod bad_examples {
    use super::*;
    use crate::finding::places;
    use serde_json::json;

    fn package(name: &str, dependencies: &[&str]) -> Value {
        let list: Vec<Value> = dependencies.iter().map(|it| json!({ "name": it })).collect();
        json!({ "name": name, "manifest_path": "x/Cargo.toml", "dependencies": list })
    }

    fn tests_of(name: &str, dependency: &str) -> Value {
        let list = [json!({ "name": dependency, "kind": "dev" })];
        json!({ "name": name, "manifest_path": "x/Cargo.toml", "dependencies": list })
    }

    #[test]
    fn a_wrong_edge_and_an_unknown_crate_are_found() {
        let packages = [
            package("redlatch-actuator", &["redlatch-types", "redlatch-raft", "tokio"]),
            package("redlatch-node", &["redlatch-sim"]),
            package("redlatch-new", &[]),
            package("redlatch-sim", &["redlatch-node"]),
            tests_of("redlatch-ballot", "redlatch-journal"),
            tests_of("redlatch-sentinel", "redlatch-journal"),
            tests_of("redlatch-watch", "redlatch-raft"),
            tests_of("redlatch-raft", "redlatch-kit"),
            package("redlatch-raft", &["redlatch-kit"]),
        ];
        let found: Vec<String> = wrong_edges(&packages).into_iter().map(|it| it.what).collect();
        let expected = [
            "redlatch-actuator depends on redlatch-raft",
            "redlatch-node depends on redlatch-sim",
            "unknown crate redlatch-new",
            "redlatch-watch depends on redlatch-raft",
            "redlatch-raft depends on redlatch-kit",
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn a_dependency_on_node_is_found_in_tests_and_through_other_crates() {
        let placed = |folder: &str, mut package: Value| {
            package["manifest_path"] = format!("{folder}/Cargo.toml").into();
            package
        };
        let packages = [
            placed("node/clients/client", package("client", &["types"])),
            placed("proto/types", package("types", &["serde"])),
            placed("raft", package("raft", &["client"])),
            placed("sentinel", tests_of("sentinel", "fakes")),
            placed("tests/fakes", package("fakes", &["sentinel", "client"])),
        ];
        assert_eq!(places(&upward_edges(&packages)), [("raft/Cargo.toml", 0), ("sentinel/Cargo.toml", 0)]);
    }

    #[test]
    fn a_service_that_the_tool_could_link_is_found() {
        let findings = |is_optional: bool, default: &[&str]| {
            let mut tool = package("redlatch", &["redlatch-brain"]);
            tool["dependencies"][0]["optional"] = is_optional.into();
            tool["features"] = json!({ "all-programs": ["dep:redlatch-brain"], "default": default });
            wrong_edges(&[tool]).len()
        };
        assert_eq!(findings(true, &["host"]), 0);
        assert_eq!(findings(false, &["host"]), 1);
        assert_eq!(findings(true, &["all-programs"]), 1);
        assert_eq!(findings(true, &["dep:redlatch-brain"]), 1);
        let main =
            Source::parse("node/clients/cli/src/main.rs", "use redlatch_brain::cli;\nuse redlatch_brain_model;\n");
        assert_eq!(services_in_the_tool(&[main]).len(), 1);
    }

    #[test]
    fn a_listed_crate_that_does_not_exist_is_found() {
        let listed = EDGES.iter().map(|(name, _)| *name).chain(OUTSIDE);
        let mut packages: Vec<Value> = listed.map(|name| package(name, &[])).collect();
        assert!(missing_members(&packages).is_empty());
        packages.retain(|it| it["name"] != "redlatch-watch");
        let found = missing_members(&packages);
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0].what, "the workspace has no crate redlatch-watch");
    }

    #[test]
    fn an_impure_package_at_any_depth_is_found() {
        let tree = "redlatch-types v0.1.0 (x)\nrand_core v0.6.4\ngetrandom v0.2.17\nrand v0.8.5 (*)\n";
        let found: Vec<String> = reached("redlatch-types", tree, &IMPURE).into_iter().map(|it| it.what).collect();
        let expected = ["redlatch-types reaches getrandom", "redlatch-types reaches rand"];
        assert_eq!(found, expected);
        assert_eq!(packages_in(&format!("{tree}rand_core v0.6.4 (*)\n")), 4);
    }

    #[test]
    fn a_quorum_below_whoever_stops_is_found() {
        let tree = "redlatch-actuator v0.1.0 (x)\nredlatch-link v0.1.0 (y)\nfrost-core v3.0.0\n";
        assert_eq!(reached("redlatch-actuator", tree, &POSITIVE).len(), 1);
    }

    #[test]
    fn a_wrong_version_or_source_is_found() {
        let lock = "[[package]]\nname = \"openraft\"\nversion = \"0.10.0-alpha.37\"\nsource = \"git+https://example.org/x\"\n\n[[package]]\nname = \"other\"\nversion = \"0.10.0\"\n";
        let lines: Vec<usize> = wrong_versions_and_sources(lock).iter().map(|it| it.line).collect();
        assert_eq!(lines, [3, 4]);
    }

    #[test]
    fn a_manifest_without_lints_is_found() {
        let text = "[package]\nlicense.workspace = true\n[lints]\n[dependencies]\nworkspace = true\n";
        assert_eq!(unlinted("x/Cargo.toml", text).len(), 2);
    }
}
