//! Checks that the container files and Kubernetes manifests fit the sample configurations.
//!
//! ```text
//!   deploy/config/ROLE.toml ── diagnostics, [keys] ─▶ deploy/container/seat
//!                           ── [listen] ────────────▶ network policies of deploy/kubernetes/shared.yaml
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;

use crate::finding::{Finding, assert_no_findings};
use crate::source;

const ROLES: [&str; 4] = ["node", "verifier", "sentinel", "actuator"];

fn text(path: &str) -> String {
    let text = source::read(&redlatch_tests::repository(), path);
    assert!(!text.is_empty(), "{path} is missing or empty");
    text
}

/// Returns the texts of a section in the sample configuration of a role.
fn section(role: &str, name: &str) -> BTreeMap<String, String> {
    let sample = text(&format!("deploy/config/{role}.toml"));
    let sample: toml::Table = sample.parse().expect("TOML");
    let section = sample[name].as_table().expect("a section").iter();
    let texts = section.filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())));
    texts.collect()
}

/// Returns the ports on which a role listens, by listener.
fn ports(role: &str) -> BTreeMap<String, String> {
    let port = |address: String| address.rsplit(':').next().unwrap_or_default().to_owned();
    let listeners = section(role, "listen").into_iter();
    listeners.map(|(name, address)| (name, port(address))).collect()
}

/// Reads all YAML documents of a file. Each must be a mapping, and no key may appear twice.
fn documents(text: &str) -> Result<Vec<Value>, Box<dyn std::error::Error>> {
    let options = serde_saphyr::options! { strict_booleans: true, skip_null_documents: false };
    let found: Vec<Value> = serde_saphyr::from_multiple_with_options(text, options)?;
    if found.iter().all(Value::is_object) { Ok(found) } else { Err("a document is not a mapping".into()) }
}

#[test]
fn a_repeated_key_an_empty_document_and_wrong_syntax_are_found() {
    assert_eq!(documents("a: 1\n---\nb: 2\n").expect("valid").len(), 2);
    for text in ["a: 1\na: 2\n", "a: 1\n---\n", "a: [b\n", "a: 1\n  b: 2\n"] {
        assert!(documents(text).is_err(), "{text}");
    }
}

#[test]
fn every_manifest_is_valid_yaml() {
    let files = source::files().into_iter();
    let manifests: Vec<String> = files.filter(|it| it.starts_with("deploy/") && it.ends_with(".yaml")).collect();
    assert!(!manifests.is_empty());
    let findings = manifests.iter().filter_map(|path| {
        let error = documents(&text(path)).err()?;
        Some(Finding::new(path, 0, error.to_string()))
    });
    assert_no_findings(findings.collect(), "Correct the syntax. Each document must be a mapping.");
}

/// Returns the callers that the network policies admit, by role and port.
fn callers(policies: &str) -> BTreeMap<(String, String), Vec<String>> {
    let word = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let mut found = BTreeMap::new();
    for policy in documents(policies).expect("YAML") {
        let role = word(&policy["spec"]["podSelector"]["matchLabels"]["role"]);
        for rule in policy["spec"]["ingress"].as_array().into_iter().flatten() {
            let port = rule["ports"][0]["port"].to_string();
            let roles = &rule["from"][0]["podSelector"]["matchExpressions"][0]["values"];
            let roles = roles.as_array().into_iter().flatten().map(word).collect();
            found.insert((role.clone(), port), roles);
        }
    }
    found
}

#[test]
fn network_policies_open_every_listener_to_its_callers_only() {
    let callers = callers(&text("deploy/kubernetes/shared.yaml"));
    let open: BTreeSet<(String, String)> = callers.keys().cloned().collect();
    let mut listeners = BTreeSet::from([("effector".to_owned(), "7810".to_owned())]);
    for role in ROLES {
        let mut ports = ports(role);
        ports.remove("diagnostics");
        listeners.extend(ports.into_values().map(|port| (role.to_owned(), port)));
    }
    assert_eq!(open, listeners);
    let of = |role: &str, port: &str| callers[&(role.to_owned(), port.to_owned())].join(" ");
    assert_eq!(of("actuator", "7700"), "sentinel");
    assert!(!of("sentinel", "7600").contains("agent"));
    assert_eq!(of("actuator", "7701"), "effector gate operator relay");
    assert!(["relay", "runner", "effector"].iter().all(|it| of("node", "7401").contains(it)));
    // `redlatch doctor` asks the sentinel from each service.
    assert!(["relay", "runner", "effector"].iter().all(|it| of("sentinel", "7600").contains(it)));
    assert!(callers.values().all(|it| !it.is_empty()));
}

/// Returns the settings that the start script of the image lacks for a role.
fn missing_in_script(script: &str, role: &str) -> Vec<String> {
    let begin = format!("\n    {role})");
    let branch = script.split(&begin).nth(1).unwrap_or_default();
    let branch = branch.split(";;").next().unwrap_or_default();
    let words: Vec<&str> = branch.split([' ', '\n', '"']).collect();
    let diagnostics = format!("diagnostics={}", ports(role)["diagnostics"]);
    let keys = section(role, "keys").into_iter().map(|(name, path)| {
        let file = path.rsplit('/').next().unwrap_or_default();
        format!("{}={file}", name.to_uppercase())
    });
    let expected = keys.chain([diagnostics]);
    expected.filter(|it| !words.contains(&&**it)).collect()
}

#[test]
fn the_image_passes_its_keys_to_every_role() {
    let script = text("deploy/container/seat");
    let image = text("deploy/container/Containerfile");
    for role in ROLES {
        assert_eq!(missing_in_script(&script, role), [""; 0], "{role}");
        let program = format!("/target/release/redlatch-{role}");
        assert!(image.split_whitespace().any(|it| it == program), "{role}");
    }
    let changed = script.replace("LOG=log.key", "LOG=record.key");
    assert_eq!(missing_in_script(&changed, "node"), ["LOG=log.key"]);
}

#[test]
fn the_trial_has_nine_seats_a_gate_and_a_runner_with_folders_of_their_own() {
    let trial = documents(&text("deploy/container/compose.yaml")).expect("YAML");
    let services = trial[0]["services"].as_object().expect("services");
    assert_eq!(services.len(), 11);
    for (name, service) in services {
        let folders =
            [format!("./organism/{name}/etc:/etc/redlatch"), format!("./organism/{name}/data:/var/lib/redlatch")];
        assert_eq!(service["volumes"], serde_json::json!(folders), "{name}");
        let is_on_stop_path = ["sentinel", "actuator"].contains(&name.as_str());
        assert_eq!(!service["cpu_shares"].is_null(), is_on_stop_path, "{name}");
        assert_eq!(service["security_opt"].to_string().contains("unconfined"), name == "runner", "{name}");
        let mut ports = service["ports"].as_array().into_iter().flatten();
        assert!(ports.all(|it| it.as_str().is_some_and(|it| it.starts_with("127."))), "{name}");
    }
}

#[test]
fn the_image_has_the_runner_and_its_sandbox() {
    let image = text("deploy/container/Containerfile");
    for words in ["-p redlatch-runner ", "/target/release/redlatch-runner ", " bubblewrap ", " git-lfs "] {
        assert!(image.contains(words), "{words}");
    }
}

#[test]
fn only_the_pod_of_a_runner_is_opened_for_bubblewrap() {
    for role in ["relay", "runner", "effector"] {
        let all = documents(&text("deploy/kubernetes/service.yaml").replace(&format!("#{role}: "), "")).expect("YAML");
        let pod = &all[1]["spec"]["template"]["spec"];
        assert_eq!(pod["hostUsers"] == false, role == "runner");
        for container in pod["containers"].as_array().expect("a list") {
            let rights = &container["securityContext"];
            assert_eq!(rights["procMount"] == "Unmasked", role == "runner");
            assert_eq!(rights["seccompProfile"]["type"] == "Unconfined", role == "runner");
            assert_eq!(rights["appArmorProfile"]["type"] == "Unconfined", role == "runner");
            assert_eq!(rights["capabilities"], serde_json::json!({"drop": ["ALL"]}));
            assert_eq!(rights["allowPrivilegeEscalation"], false);
        }
    }
}

/// Returns the `spec` of a seat's StatefulSet.
fn stateful_set() -> Value {
    let all = documents(&text("deploy/kubernetes/seat.yaml")).expect("YAML");
    let found = all.iter().find(|it| it["kind"] == "StatefulSet");
    found.expect("a StatefulSet")["spec"].clone()
}

/// Returns the item of a list whose `member` has this value.
fn item<'a>(list: &'a Value, member: &str, value: &str) -> &'a Value {
    let mut items = list.as_array().expect("a list").iter();
    let found = items.find(|it| it[member] == value);
    found.unwrap_or_else(|| panic!("no item has {member}: {value}"))
}

#[test]
fn a_seat_runs_the_image_that_the_operator_pushed() {
    let set = stateful_set();
    let container = &set["template"]["spec"]["containers"][0];
    assert_eq!(container["image"], "IMAGE");
    assert_eq!(container["imagePullPolicy"], "IfNotPresent");
    let manifest = text("deploy/kubernetes/seat.yaml");
    assert!(manifest.contains("docker push \"$image\""));
    assert!(manifest.contains("s|IMAGE|$image|"));
}

#[test]
fn a_seat_requests_processor_and_memory() {
    let set = stateful_set();
    let requests = &set["template"]["spec"]["containers"][0]["resources"]["requests"];
    assert!(requests["cpu"].is_string());
    assert!(requests["memory"].is_string());
}

#[test]
fn a_corrected_manifest_replaces_a_pod_that_is_not_ready() {
    assert_eq!(stateful_set()["podManagementPolicy"], "Parallel");
}

#[test]
fn both_manifests_link_to_the_steps_for_seats_outside_the_cluster() {
    let steps = "docs/operate/deployment.md#seats-outside-the-cluster";
    for name in ["seat", "shared"] {
        let manifest = text(&format!("deploy/kubernetes/{name}.yaml"));
        assert!(manifest.contains(steps), "{name}");
    }
}

/// Returns the word after an option in a command.
fn option<'a>(command: &'a str, name: &str) -> &'a str {
    let mut words = command.split_whitespace().skip_while(|it| *it != name);
    words.nth(1).expect("the command has the option")
}

#[test]
fn a_verifier_in_a_pod_has_ssh_an_account_and_its_key() {
    let image = text("deploy/container/Containerfile");
    let last_stage = image.rsplit("\nFROM ").next().expect("a stage");
    assert!(last_stage.contains(" openssh-client "));
    let (_, account) = last_stage.split_once("useradd ").expect("an account");
    let set = stateful_set();
    let pod = &set["template"]["spec"];
    let user = &pod["securityContext"]["runAsUser"];
    assert_eq!(user.to_string(), option(account, "--uid"));
    let folder = format!("{}/.ssh", option(account, "--home-dir"));
    let mount = item(&pod["containers"][0]["volumeMounts"], "mountPath", &folder);
    let name = mount["name"].as_str().expect("a name");
    let secret = &item(&pod["volumes"], "name", name)["secret"];
    assert_eq!(secret["secretName"], "SEAT-ssh");
    assert_eq!(secret["optional"], true);
}

#[test]
fn a_verifier_beside_a_node_sees_its_own_folder_as_its_home() {
    let accounts = text("deploy/systemd/redlatch.sysusers");
    let mut lines = accounts.lines();
    let account = lines.find(|it| it.starts_with("u redlatch-verifier "));
    let mut fields = account.expect("an account").split_whitespace();
    let home = fields.nth_back(1).expect("a home folder");
    let unit = text("deploy/systemd/beside-a-node.conf");
    let (_, rest) = unit.rsplit_once("\nStateDirectory=").expect("a folder");
    let state = rest.lines().next().expect("a name");
    let mount = format!("BindReadOnlyPaths=/var/lib/{state}:{home}");
    assert!(unit.lines().any(|it| it == mount), "{mount} is missing");
}

/// Replaces `redlatch doctor --folder DIR`. Prints the configuration and the genesis in the folder,
/// and reports a finding by its exit code.
const FAKE_DOCTOR: &str = "redlatch() { cat \"$3\"/*.toml \"$3/genesis.cbor\"; return 1; }\n";

/// Runs `seat doctor` as in a pod, with `folder` in place of `/etc/redlatch`.
fn seat_doctor(folder: &Path) -> Output {
    let temporary = tempfile::tempdir().expect("a folder");
    let folder = folder.to_str().expect("UTF-8");
    let script = text("deploy/container/seat").replace("/etc/redlatch", folder);
    let script = format!("{FAKE_DOCTOR}{script}");
    let output = Command::new("bash")
        .args(["-c", script.as_str(), "seat", "doctor"])
        .env("CREDENTIALS_DIRECTORY", "/run/credentials")
        .env("TMPDIR", temporary.path())
        .output()
        .expect("bash starts");
    let leftovers = fs::read_dir(temporary.path()).expect("readable");
    assert_eq!(leftovers.count(), 0);
    output
}

#[test]
fn seat_doctor_checks_the_keys_that_the_pod_has() {
    for role in ROLES {
        let sample = text(&format!("deploy/config/{role}.toml"));
        // `redlatch install` writes relative paths.
        let installed = sample.replace("\"/etc/redlatch/", "\"./");
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join(format!("{role}.toml"));
        fs::write(&path, &installed).expect("writable");
        fs::write(folder.path().join("genesis.cbor"), "genesis").expect("writable");

        let output = seat_doctor(folder.path());
        let expected = installed
            .replace("\"./keys/", "\"/run/credentials/")
            .replace("\"./tls/tls.key", "\"/run/credentials/tls.key");
        assert_ne!(expected, installed, "{role}");
        let printed = String::from_utf8_lossy(&output.stdout);
        assert_eq!(printed, format!("{expected}genesis"), "{output:?}");
        assert_eq!(output.status.code(), Some(1), "{role}");
        assert_eq!(fs::read_to_string(&path).expect("readable"), installed);
    }
}
