//! Checks that systemd units, binaries and sample configurations fit together.
//!
//! ```text
//!   deploy/systemd/X.service ── ExecStart ─▶ a binary of the workspace, /etc/redlatch/Y.toml
//!                            ── Environment=REDLATCH_A__B=%d/C, LoadCredential=C:F ─▶ a.b = F in deploy/config/Y.toml
//!                            ── StateDirectory ─▶ data or state of the process
//! ```

use std::collections::BTreeMap;

use crate::finding::{Finding, assert_no_findings};
use crate::source;

const UNITS: &str = "deploy/systemd/";
const SAMPLES: &str = "deploy/config/";
/// These units run as root, and have no configuration of their own.
const FIREWALL: [&str; 2] =
    ["deploy/systemd/redlatch-firewall.service", "deploy/systemd/redlatch-firewall-boot.service"];
/// This unit has a folder of its own, and no readiness to report.
const WATCHER: &str = "deploy/systemd/redlatch-watcher.service";
/// Lines that every other unit must have.
const HARDENED: [&str; 8] = [
    "Type=notify",
    "LimitCORE=0",
    "NoNewPrivileges=yes",
    "CapabilityBoundingSet=",
    "ProtectSystem=strict",
    "PrivateDevices=yes",
    "RestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX",
    "SystemCallFilter=@system-service",
];

/// The last lines of [`HARDENED`] would break bubblewrap, which restricts each check in their place.
const BREAK_BUBBLEWRAP: usize = 3;

/// Line for a unit that runs commands of the tool and ends, instead of [`HARDENED`]'s first line.
const RUNS_COMMANDS: &str = "Type=oneshot";
/// Line for processes that become ready only after their peers.
const START_WITHOUT_TIMEOUT: &str = "TimeoutStartSec=infinity";
/// System calls for the sandbox of the verifier's external programs and of the brain's parsers.
const SANDBOX: &str = "SystemCallFilter=landlock_create_ruleset landlock_add_rule landlock_restrict_self seccomp";
/// Groups of system calls that units may name. systemd 252 (Debian 12) knows them, and ignores
/// unknown groups.
const GROUPS: [&str; 3] = ["@system-service", "@privileged", "@resources"];
/// Line for units that write to a repository: other accounts must still be able to read its refs.
const READABLE_FILES: &str = "UMask=0022";
/// Line that such a unit must not have: git sets the setgid bit on each new folder of the repository.
const NO_SETGID: &str = "RestrictSUIDSGID=yes";
/// Line for the processes of the stop path. The benchmark measures stops with this weight.
const FIRST_ON_A_CORE: &str = "CPUWeight=1000";

/// The folder for roster changes, if a unit does not use the one in the configuration.
const OWN_STATE: &str = "REDLATCH_STATE=";

/// Returns the lines that a unit needs because of its binary, beside [`HARDENED`].
fn lines_for_binary(unit: &str, binary: &str) -> Vec<&'static str> {
    let mut lines = Vec::new();
    // The command-line tool runs the gate's service, and it gives up at its own deadline.
    if binary != "redlatch" {
        lines.push(START_WITHOUT_TIMEOUT);
    }
    if ["redlatch-verifier", "redlatch-brain"].contains(&binary) {
        lines.push(SANDBOX);
    }
    if ["redlatch-sentinel", "redlatch-actuator"].contains(&binary) {
        lines.push(FIRST_ON_A_CORE);
    }
    if values(unit, "ReadWritePaths").iter().any(|it| it.ends_with(".git")) {
        lines.push(READABLE_FILES);
    }
    lines
}

/// Returns groups of system calls that systemd 252 does not know.
fn unknown_groups(unit: &str) -> Vec<&str> {
    let filters = values(unit, "SystemCallFilter").into_iter();
    let words = filters.flat_map(|it| it.trim_start_matches('~').split(' '));
    words.filter(|it| it.starts_with('@') && !GROUPS.contains(it)).collect()
}

/// Returns the values of a directive, in the order of the file.
fn values<'a>(unit: &'a str, directive: &str) -> Vec<&'a str> {
    let lines = unit.lines();
    let found = lines.filter_map(|it| it.strip_prefix(directive)?.strip_prefix('='));
    found.collect()
}

/// Returns the value of a sample configuration that the environment variable overrides.
fn setting<'a>(sample: &'a toml::Table, variable: &str) -> Option<&'a str> {
    let key = variable.strip_prefix("REDLATCH_")?.to_lowercase();
    let mut parts = key.split("__");
    let mut value = sample.get(parts.next()?)?;
    for part in parts {
        value = value.get(part)?;
    }
    value.as_str()
}

/// Returns the folder in which the process of a unit stores its data or state.
fn data_folder<'a>(unit: &'a str, sample: &'a toml::Table) -> Option<&'a str> {
    let variables = values(unit, "Environment");
    let own = variables.into_iter().find_map(|it| it.strip_prefix(OWN_STATE));
    let mut keys = ["data", "state"].iter();
    // The comment of a unit may name the option for `redlatch install`.
    let installed = unit.split_once("--data ").and_then(|(_, it)| it.split_whitespace().next());
    own.or(installed).or_else(|| keys.find_map(|it| sample.get(*it)?.as_str()))
}

/// Finds what does not fit in one unit. `samples` contains the sample configurations by their
/// installed names.
fn unit_mismatches(
    path: &str,
    unit: &str,
    binaries: &[String],
    samples: &BTreeMap<String, toml::Table>,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut report = |what: String| findings.push(Finding::new(path, 0, what));
    let starts = values(unit, "ExecStart");
    let words: Vec<&str> = starts.iter().flat_map(|it| it.split(' ')).collect();
    let binary = words.first().and_then(|it| it.strip_prefix("/usr/bin/"));
    let for_binary = lines_for_binary(unit, binary.unwrap_or_default());
    let has = |line: &str| unit.lines().any(|it| it == line);
    let runs_commands = binary == Some("redlatch") && has(RUNS_COMMANDS);
    let left_out = if binary == Some("redlatch-runner") { BREAK_BUBBLEWRAP } else { 0 };
    let hardened = HARDENED[usize::from(runs_commands)..HARDENED.len() - left_out].iter();
    for line in hardened.copied().chain(for_binary) {
        if !has(line) {
            report(format!("lacks the line {line}"));
        }
    }
    if has(READABLE_FILES) && has(NO_SETGID) {
        report(format!("has the line {NO_SETGID}, so git cannot create folders"));
    }
    for group in unknown_groups(unit) {
        report(format!("names {group}, which systemd 252 does not know"));
    }
    if !binary.is_some_and(|it| binaries.iter().any(|known| known == it)) {
        let started = words.first().unwrap_or(&"nothing");
        report(format!("starts {started}, which is not a binary of this workspace"));
    }
    let config = words.iter().position(|it| *it == "--config");
    let config = config.and_then(|at| words.get(at + 1)?.strip_prefix("/etc/redlatch/"));
    // Each instance of a template, and each gate of a relay, has a folder of its own, and all use the same sample.
    let config = config.map(|it| it.trim_start_matches("gate-%i/").trim_start_matches("effector/").to_owned());
    let config = config.or(words.contains(&"relay").then(|| "gate.toml".to_owned()));
    let Some(sample) = config.as_ref().and_then(|it| samples.get(it)) else {
        let config = config.unwrap_or_else(|| "below /etc/redlatch".to_owned());
        report(format!("its configuration {config} has no sample in {SAMPLES}"));
        return findings;
    };
    let credentials = credentials(unit);
    let variables = values(unit, "Environment").into_iter();
    for variable in variables.filter(|it| !it.starts_with(OWN_STATE)) {
        let (name, value) = variable.split_once('=').unwrap_or((variable, ""));
        let credential = value.strip_prefix("%d/");
        let credential = credentials.iter().find(|(it, _)| Some(*it) == credential);
        if setting(sample, name) != credential.map(|(_, file)| *file) {
            report(format!("{name} is not the credential of the same file"));
        }
    }
    let data = data_folder(unit, sample);
    let data = data.unwrap_or("its data folder, which the sample does not name");
    let writable = values(unit, "StateDirectory");
    let writable = writable.first().map(|it| format!("/var/lib/{it}"));
    if !writable.is_some_and(|it| data.starts_with(&it)) {
        report(format!("may not write to {data}"));
    }
    findings
}

/// Returns the names of the binaries that the workspace installs.
fn binaries() -> Vec<String> {
    let root = redlatch_tests::repository();
    let manifest = source::read(&root, "Cargo.toml");
    let manifest: toml::Table = manifest.parse().expect("TOML");
    let members = manifest["workspace"]["members"].as_array().expect("a list");
    let mut found = Vec::new();
    for member in members.iter().filter_map(toml::Value::as_str) {
        let own: toml::Table = source::read(&root, &format!("{member}/Cargo.toml")).parse().expect("TOML");
        let named = own.get("bin").and_then(toml::Value::as_array);
        let named = named.into_iter().flatten().filter_map(|it| it["name"].as_str());
        found.extend(named.map(str::to_owned));
        if root.join(member).join("src/main.rs").exists() {
            found.extend(own["package"]["name"].as_str().map(str::to_owned));
        }
    }
    found
}

fn samples() -> BTreeMap<String, toml::Table> {
    let root = redlatch_tests::repository();
    let files = source::files().into_iter();
    let samples = files.filter_map(|path| {
        let name = path.strip_prefix(SAMPLES)?.to_owned();
        let text = name.ends_with(".toml").then(|| source::read(&root, &path))?;
        Some((name, text.parse().expect("TOML")))
    });
    samples.collect()
}

#[test]
fn units_fit_binaries_and_sample_configurations() {
    let root = redlatch_tests::repository();
    let (binaries, samples) = (binaries(), samples());
    let files = source::files();
    let units = files.iter().filter(|it| it.starts_with(UNITS) && it.ends_with(".service"));
    let (mut findings, mut accounts, mut started) = (Vec::new(), Vec::new(), String::new());
    for path in units.filter(|it| !FIREWALL.contains(&it.as_str())) {
        let mut unit = source::read(&root, path);
        if path.as_str() == WATCHER {
            unit = unit.replace("/redlatch/watcher/", "/redlatch/").replace("Type=exec", "Type=notify");
        }
        findings.extend(unit_mismatches(path, &unit, &binaries, &samples));
        accounts.extend(values(&unit, "User").into_iter().map(str::to_owned));
        started += &unit;
    }
    let all = accounts.len();
    accounts.sort();
    accounts.dedup();
    assert_eq!(accounts.len(), all, "each process needs its own account");
    for process in ["node", "verifier", "sentinel", "actuator"] {
        let start = format!("ExecStart=/usr/bin/redlatch-{process} ");
        assert!(started.contains(&start), "no unit starts redlatch-{process}");
    }
    assert_no_findings(
        findings,
        "Change the unit and its sample configuration together, because operators install both.",
    );
}

/// Returns name and file of each credential.
fn credentials(unit: &str) -> Vec<(&str, &str)> {
    let values = values(unit, "LoadCredential").into_iter();
    values.filter_map(|it| it.split_once(':')).collect()
}

/// `redlatch install` places an operator's state beside the configuration, where no unit may write.
#[test]
fn the_backup_has_a_state_folder_of_its_own() {
    let root = redlatch_tests::repository();
    let unit = source::read(&root, "deploy/systemd/redlatch-backup.service");
    let without_state = toml::Table::new();
    let own = data_folder(&unit, &without_state);
    assert_eq!(own, Some("/var/lib/redlatch-backup/state"));
}

#[test]
fn the_watcher_and_its_backup_get_only_a_tls_key() {
    for path in [WATCHER, "deploy/systemd/beside-a-watcher.conf"] {
        let unit = source::read(&redlatch_tests::repository(), path);
        assert_eq!(credentials(&unit), [("tls.key", "/etc/redlatch/watcher/tls/tls.key")], "{path}");
    }
}

#[test]
fn units_pass_the_keys_that_redlatch_enrol_draws() {
    let root = redlatch_tests::repository();
    let roles = source::read(&root, "deploy/admin/src/found/enrolment.rs");
    for process in ["node", "verifier", "sentinel", "actuator"] {
        let unit = source::read(&root, &format!("{UNITS}redlatch-{process}.service"));
        let keys = credentials(&unit).into_iter().filter_map(|(_, file)| {
            let name = file.strip_prefix("/etc/redlatch/keys/")?;
            Some(format!("\"{}\"", name.strip_suffix(".key")?))
        });
        let keys = format!("&[{}]", keys.collect::<Vec<_>>().join(", "));
        assert!(roles.contains(&keys), "{process}: no role has the keys {keys}");
        assert!(unit.contains("LoadCredential=tls.key:/etc/redlatch/tls/tls.key\n"));
    }
}

#[test]
fn a_verifier_beside_a_node_has_other_files_and_the_same_credentials() {
    let root = redlatch_tests::repository();
    let alone = source::read(&root, "deploy/systemd/redlatch-verifier.service");
    let beside = source::read(&root, "deploy/systemd/beside-a-node.conf");
    let moved: Vec<(&str, String)> = credentials(&alone)
        .into_iter()
        .map(|(name, file)| (name, file.replace("/redlatch/", "/redlatch/verifier/")))
        .collect();
    let found = credentials(&beside).into_iter();
    let found: Vec<(&str, String)> = found.map(|(name, file)| (name, file.to_owned())).collect();
    assert_eq!(found, moved);
}

#[test]
fn the_units_of_the_firewall_have_only_the_capability_for_networks() {
    for name in FIREWALL {
        let unit = source::read(&redlatch_tests::repository(), name);
        assert_eq!(values(&unit, "CapabilityBoundingSet"), ["CAP_NET_ADMIN"], "{name}");
        assert_eq!(values(&unit, "NoNewPrivileges"), ["yes"], "{name}");
        assert_eq!(values(&unit, "ProtectSystem"), ["strict"], "{name}");
    }
}

mod bad_examples {
    use super::*;

    const UNIT: &str = "Type=notify\nLimitCORE=0\nTimeoutStartSec=infinity\nNoNewPrivileges=yes\nCapabilityBoundingSet=\nProtectSystem=strict\n\
        PrivateDevices=yes\nRestrictAddressFamilies=AF_INET AF_INET6 AF_UNIX\nSystemCallFilter=@system-service\n\
        ExecStart=/usr/bin/one --config /etc/redlatch/one.toml\nStateDirectory=one\n\
        LoadCredential=key:/etc/one.key\nEnvironment=REDLATCH_KEYS__ONE=%d/key\n";

    fn found(unit: &str) -> usize {
        let sample = "data = \"/var/lib/one/data\"\n[keys]\none = \"/etc/one.key\"\n";
        let samples = BTreeMap::from([("one.toml".to_owned(), sample.parse().expect("TOML"))]);
        unit_mismatches("x.service", unit, &["one".to_owned()], &samples).len()
    }

    #[test]
    fn each_mismatch_in_a_unit_is_found() {
        assert_eq!(found(UNIT), 0);
        for (good, bad) in [
            ("Type=notify", "Type=simple"),
            ("LimitCORE=0", "LimitCORE=infinity"),
            ("TimeoutStartSec=infinity", "TimeoutStartSec=90"),
            ("Type=notify\n", "Type=notify\nSystemCallFilter=@sandbox\n"),
            ("Type=notify\n", "Type=notify\nUMask=0022\nRestrictSUIDSGID=yes\n"),
            ("/usr/bin/one", "/usr/bin/two"),
            ("one.toml", "two.toml"),
            ("=/etc/one.key", "=/etc/two.key"),
            ("REDLATCH_KEYS__ONE", "REDLATCH_KEYS__TWO"),
            ("StateDirectory=one", "StateDirectory=two"),
            ("StateDirectory=one", "StateDirectory=one\nEnvironment=REDLATCH_STATE=/var/lib/two"),
            (":/etc/one.key", ":/etc/two.key"),
        ] {
            let changed = UNIT.replace(good, bad);
            let expected = usize::from(changed != UNIT);
            assert_eq!(found(&changed), expected, "{bad}");
        }
    }

    #[test]
    fn a_unit_says_what_its_binary_needs() {
        assert_eq!(lines_for_binary("", "redlatch-node"), [START_WITHOUT_TIMEOUT]);
        assert_eq!(lines_for_binary("", "redlatch-verifier"), [START_WITHOUT_TIMEOUT, SANDBOX]);
        let gate = "ReadWritePaths=/srv/git/%i.git\n";
        assert_eq!(lines_for_binary(gate, "redlatch"), [READABLE_FILES]);
    }
}
