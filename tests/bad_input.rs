//! Tests invalid command lines, configurations and environments. Each error has its own message and
//! exit code, and leaves nothing half done.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use redlatch_base::Role;
use redlatch_base::transport::Tls;
use redlatch_tests::cluster::Cluster;
use redlatch_tests::identity::{Authority, issued};
use redlatch_tests::process::{Answer, Process, command, page};
use redlatch_tests::{StateFolder, binary, eventually};

const ERROR: i32 = 1;
const USAGE: i32 = 2;
const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;

fn tool(arguments: &[&str]) -> Answer {
    Answer::of(command(&binary("redlatch")).args(arguments))
}

/// Runs n1 with additional settings that must keep it from starting.
fn node(cluster: &Cluster, settings: &[(&str, &Path)]) -> Answer {
    let mut node = cluster.command_of("n1");
    for (key, value) in settings {
        node.arg("--set").arg(format!("{key}={}", value.display()));
    }
    let answer = Answer::of(&mut node);
    assert!(answer.out.is_empty(), "{answer:#?}");
    answer
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).expect("readable");
    let mut all: Vec<PathBuf> = entries.map(|it| it.expect("readable").path()).collect();
    all.sort();
    all
}

#[test]
fn suggests_the_nearest_key_for_an_unknown_key() {
    let cluster = Cluster::create("unknown-key");
    let nearest = ["unknown key `listen.client`", "`listen.clients`"];
    node(&cluster, &[("listen.client", Path::new("127.0.0.1:1"))]).assert_exit(USAGE, &nearest);
    let mut environment = cluster.command_of("n1");
    environment.env("REDLATCH_LISTEN__CLIENT", "127.0.0.1:1");
    Answer::of(&mut environment).assert_exit(USAGE, &nearest);
    let file = cluster.node_folder("n1").join("node.toml");
    let text = std::fs::read_to_string(&file).expect("`redlatch init` creates it");
    let wrong = text.replace("clients = ", "client = ");
    assert_ne!(wrong, text);
    std::fs::write(&file, wrong).expect("the folder of this test is writable");
    node(&cluster, &[]).assert_exit(USAGE, &nearest);
    assert!(!cluster.disk("n1").exists(), "n1 must not create its data folder");
}

#[test]
fn a_missing_or_wrong_certificate_is_named() {
    let cluster = Cluster::create("certificates");
    let other = Cluster::create("certificates-other");
    let place = |cluster: &Cluster, party: &str, file: &str| cluster.organism_folder().join(party).join(file);
    let certificate = |party: &str| place(&cluster, party, "tls.pem");
    let key = |party: &str| place(&cluster, party, "tls.key");
    let nowhere = PathBuf::from("/nowhere/tls.pem");
    node(&cluster, &[("tls.certificate", &nowhere)])
        .assert_exit(USAGE, &["certificate", "/nowhere/tls.pem does not exist"]);
    node(&cluster, &[("tls.certificate", &certificate("nodes/n2"))])
        .assert_exit(USAGE, &["does not belong to the certificate"]);
    let n2 = [("tls.certificate", &*certificate("nodes/n2")), ("tls.key", &*key("nodes/n2"))];
    node(&cluster, &n2).assert_exit(REFUSED, &["not the one in the roster"]);
    let agent = [("tls.certificate", &*certificate("clients/agent")), ("tls.key", &*key("clients/agent"))];
    node(&cluster, &agent).assert_exit(REFUSED, &["client/agent", "no node of the roster"]);
    let authority = other.organism_folder().join("authority/ca.pem");
    node(&cluster, &[("tls.authority", &authority)])
        .assert_exit(REFUSED, &["was not issued by the configured authority"]);
    let log_key = place(&other, "nodes/n1", "log.key");
    node(&cluster, &[("keys.log", &log_key)]).assert_exit(REFUSED, &["not the one in the roster"]);
    assert!(!cluster.disk("n1").exists(), "n1 must not create its data folder");
}

/// Runs every command that calls nodes, with this configuration and additional settings, and checks
/// each answer.
fn run_every_command(config: &Path, settings: &[(&str, PathBuf)], mut check: impl FnMut(&str, Answer)) {
    const INTENT: &str = "abababababababababababababababababababababababababababababababab";
    const COMMANDS: [&str; 8] = [
        "status",
        "journal tail",
        "receipt get --position 0",
        "intent freeze --repo demo --ref refs/heads/main --new 5a1e0c4fd2b38e5b6b1b2f6c3a4d5e6f70818283",
        "intent withdraw --intent",
        "intent show",
        "red show",
        "bench append --seconds 1",
    ];
    for words in COMMANDS {
        let mut tool = command(&binary("redlatch"));
        for (key, value) in settings {
            tool.env(format!("REDLATCH_TLS__{key}"), value);
        }
        tool.arg("--config").arg(config).args(words.split(' '));
        if words.ends_with("--intent") || words.ends_with("intent show") {
            tool.arg(INTENT);
        }
        check(words, Answer::of(&mut tool));
    }
}

/// Writes a configuration in which every node has the address of another node.
fn swapped_addresses(cluster: &Cluster, config: &Path) -> PathBuf {
    let text = std::fs::read_to_string(config).expect("`redlatch init` creates it");
    let [n1, n2, n3] = Cluster::names().map(|name| cluster.address(name, "clients").to_string());
    let text = text.replace(&n1, "first").replace(&n2, &n1);
    let text = text.replace(&n3, &n2).replace("first", &n3);
    let swapped_addresses = config.with_file_name("turned.toml");
    std::fs::write(&swapped_addresses, text).expect("the folder of this test is writable");
    swapped_addresses
}

#[test]
fn exits_with_3_and_names_the_rejected_certificate() {
    let cluster = Cluster::start("not-accepted");
    let organism = cluster.organism_folder();
    let agent = organism.join("clients/agent/client.toml");
    let files = |tls: Tls| vec![("CERTIFICATE", tls.certificate), ("KEY", tls.key), ("AUTHORITY", tls.authority)];
    let (ours, stranger) = (Authority::of(&organism), Authority::stranger());
    let id = cluster.genesis().organism_id();
    let issue = |what: &str, authority: &Authority, trusted: &Authority| {
        let folder = cluster.folder().process(what);
        files(authority.issue(id, Role::Client, "agent", &folder, trusted))
    };
    let swapped_addresses = swapped_addresses(&cluster, &agent);
    /// What is wrong, the configuration, its settings, and the expected messages.
    type Case<'a> = (&'a str, &'a Path, Vec<(&'a str, PathBuf)>, [&'a str; 2]);
    let cases: [Case<'_>; 5] = [
        (
            "issued by a stranger",
            &agent,
            issue("stranger", &stranger, &ours),
            [
                "does not accept this process's certificate: it was not issued by the authority",
                "hint: use a certificate of the organism that runs there",
            ],
        ),
        (
            "a node's own",
            &agent,
            files(issued(&organism, id, "nodes/n1")),
            [
                "does not accept this process's certificate: its organism, role or key is not admitted there",
                "hint: use a certificate of this organism whose role may call there",
            ],
        ),
        (
            "nodes of a stranger",
            &agent,
            issue("believer", &stranger, &stranger),
            ["is not accepted here: it was not issued by the configured authority", "hint: check the address"],
        ),
        (
            "nodes at each other's addresses",
            &swapped_addresses,
            Vec::new(),
            ["is not accepted here: expected node/n", "hint: check the address"],
        ),
        (
            "expired",
            &agent,
            files(ours.issue_expired(id, Role::Client, "agent", &cluster.folder().process("old"))),
            ["tls.pem has expired", "hint: issue a new certificate"],
        ),
    ];
    for (what, config, settings, words) in &cases {
        run_every_command(config, settings, |command, answer| {
            println!("{what}: {command}");
            answer.assert_exit(REFUSED, words);
            assert!(answer.out.is_empty(), "{answer:#?}");
        });
    }
    let nowhere = vec![("CERTIFICATE", PathBuf::from("/nowhere/tls.pem"))];
    run_every_command(&agent, &nowhere, |_, answer| {
        answer.assert_exit(USAGE, &["/nowhere/tls.pem does not exist"]);
    });
    cluster.assert_nodes_work();
}

#[test]
fn another_organisms_certificate_genesis_or_nodes_are_refused() {
    let mut cluster = Cluster::start("organism");
    let other = Cluster::create("organism-other");
    let n1 = other.node_folder("n1");
    let foreign = [("tls.certificate", &*n1.join("tls.pem")), ("tls.key", &*n1.join("tls.key"))];
    node(&cluster, &foreign).assert_exit(REFUSED, &["belongs to organism", "tls.organism is"]);
    let genesis = other.organism_folder().join("genesis.cbor");
    node(&cluster, &[("genesis", &genesis)])
        .assert_exit(REFUSED, &["the genesis starts organism", "the certificate belongs to"]);
    // Let a client of the other organism call the nodes of this one.
    let config = other.organism_folder().join("clients/operator/client.toml");
    let mut text = std::fs::read_to_string(&config).expect("`redlatch init` creates it");
    for name in Cluster::names() {
        let theirs = other.address(name, "clients").to_string();
        text = text.replace(&theirs, &cluster.address(name, "clients").to_string());
    }
    std::fs::write(&config, text).expect("the folder of this test is writable");
    let mut stranger = command(&binary("redlatch"));
    stranger.arg("--config").arg(&config);
    let answer = Answer::of(stranger.args(["journal", "tail"]));
    answer.assert_exit(REFUSED, &["not issued by the configured authority", "check the address"]);
    assert!(answer.out.is_empty(), "{answer:#?}");
    cluster.assert_nodes_work();
    // Start a node with another genesis on existing data.
    cluster.stop("n1");
    let mut second = other.command_of("n1");
    let data = cluster.disk("n1");
    second.arg("--set").arg(format!("data={}", data.display()));
    Answer::of(&mut second).assert_exit(REFUSED, &["a second genesis", "is never accepted"]);
    cluster.start_again("n1");
    cluster.assert_nodes_work();
}

#[test]
fn reports_a_busy_port_and_a_busy_data_directory() {
    let mut cluster = Cluster::create("taken");
    for listener in ["diagnostics", "clients", "peers"] {
        let address = cluster.address("n1", listener);
        let occupied = TcpListener::bind(address).expect("free until now");
        let answer = node(&cluster, &[]);
        answer.assert_exit(UNAVAILABLE, &[&address.to_string(), "in use"]);
        drop(occupied);
    }
    cluster.start_all();
    let anywhere = Path::new("127.0.0.1:0");
    let elsewhere = [("listen.peers", anywhere), ("listen.clients", anywhere), ("listen.diagnostics", anywhere)];
    node(&cluster, &elsewhere).assert_exit(UNAVAILABLE, &["another process runs on this data directory"]);
    cluster.freeze("refs/heads/unharmed");
    cluster.assert_nodes_work();
}

#[test]
fn init_makes_a_whole_organism_or_touches_nothing() {
    let folder = StateFolder::new("init");
    let used_folder = folder.process("mine");
    std::fs::write(used_folder.join("thesis"), "mine").expect("writable");
    let text = used_folder.to_str().expect("ASCII");
    tool(&["init", "--dev", text]).assert_exit(USAGE, &["is not empty", "never written over"]);
    tool(&["dev", text]).assert_exit(USAGE, &["contains no organism"]);
    assert_eq!(entries(&used_folder), [used_folder.join("thesis")]);
    let fresh = folder.path().join("fresh");
    let fresh_text = fresh.to_str().expect("ASCII");
    tool(&["init"]).assert_exit(REFUSED, &["not_supported", "redlatch dev DIR"]);
    tool(&["init", "--dev", fresh_text, "--nodes", "4"]).assert_exit(USAGE, &["3 or 5 nodes"]);
    assert!(!fresh.exists());
}

#[test]
fn invalid_command_lines_are_usage_errors() {
    let cluster = Cluster::create("usage");
    tool(&["frobnicate"]).assert_exit(USAGE, &["unrecognized subcommand", "frobnicate"]);
    tool(&["status", "--frobnicate"]).assert_exit(USAGE, &["--frobnicate"]);
    // The clone of this repository may record an organism.
    let mut outside = command(&binary("redlatch"));
    Answer::of(outside.current_dir("/").arg("status")).assert_exit(USAGE, &["no configuration", "--dir DIR"]);
    let nowhere = ["--dir", "/nowhere/organism", "status"];
    tool(&nowhere).assert_exit(USAGE, &["/nowhere/organism"]);
    cluster.tool(&["receipt", "get"]).assert_exit(USAGE, &["--intent"]);
    let short = ["intent", "freeze", "--repo", "demo", "--ref", "refs/heads/main", "--new", "abc"];
    let answer = cluster.tool(&short);
    assert_ne!(answer.code, Some(0), "{answer:#?}");
}

#[test]
fn an_option_counts_more_than_a_variable() {
    let options = ["--config", "missing.toml", "status"];
    let mut by_variable = command(&binary("redlatch"));
    by_variable.env("REDLATCH_DIR", "/nowhere").args(options);
    Answer::of(&mut by_variable).assert_exit(USAGE, &["configuration file missing.toml"]);
    let both = [&["--dir", "/nowhere"][..], &options].concat();
    tool(&both).assert_exit(USAGE, &["'--config <PATH>' cannot be used with '--dir <DIR>'"]);
}

#[test]
fn reports_all_nodes_down_as_unavailable() {
    let cluster = Cluster::create("down");
    let answer = cluster.tool(&["--deadline", "2", "status"]);
    assert_eq!(answer.code, Some(ERROR), "{answer:#?}");
    let report = answer.json();
    assert_eq!(report["state"], "unavailable");
    let nodes = report["nodes"].as_array().expect("a list");
    assert!(nodes.iter().all(|node| node["unreachable"].is_string()), "{report}");
    assert_eq!(report["stop_path_proven"], false);
    let mut tool = command(&binary("redlatch"));
    tool.arg("--dir").arg(cluster.organism_folder());
    let shown = Answer::of(tool.args(["--deadline", "2", "status"])).out;
    assert!(shown.contains("unknown: no node answers"), "{shown}");
    assert!(!shown.contains("feature level"), "{shown}");
    let new = "5a1e0c4fd2b38e5b6b1b2f6c3a4d5e6f70818283";
    let freeze = ["intent", "freeze", "--repo", "demo", "--ref", "refs/heads/main", "--new", new];
    let mut arguments = vec!["--deadline", "2"];
    arguments.extend(freeze);
    let answer = cluster.tool(&arguments);
    answer.assert_exit(UNAVAILABLE, &["no node could answer", "redlatch status"]);
    let answer = cluster.tool(&["--deadline", "2", "receipt", "get", "--position", "0"]);
    answer.assert_exit(UNAVAILABLE, &["no node could answer"]);
}

/// The stream of the tool that has no reader.
enum Unread {
    Output,
    Errors,
}

/// Runs the tool while nothing reads one of its streams. Returns its exit code and standard error.
fn run_without_reader(mut tool: Command, unread: Unread) -> (Option<i32>, String) {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    match unread {
        Unread::Output => tool.stdout(writer).stderr(Stdio::piped()),
        Unread::Errors => tool.stderr(writer).stdout(Stdio::null()),
    };
    let output = tool.output().expect("the tool starts");
    let err = String::from_utf8_lossy(&output.stderr).into_owned();
    (output.status.code(), err)
}

#[test]
fn shows_a_branch_name_for_what_it_is() {
    let cluster = Cluster::start("alike");
    // One letter is Cyrillic, and the last character is invisible.
    let name = "refs/heads/m\u{430}in\u{200b}";
    let (intent, _) = cluster.freeze(name);
    let exact = &cluster.ask(&["intent", "show", &intent])["resource"];
    assert_eq!(*exact, format!("demo {name}"), "JSON keeps the exact text");
    let organism = cluster.organism_folder();
    for arguments in [&["intent", "show", &intent][..], &["journal", "tail"]] {
        let mut tool = command(&binary("redlatch"));
        let shown = Answer::of(tool.arg("--dir").arg(&organism).args(arguments));
        assert!(shown.out.contains("refs/heads/m\\u{430}in\\u{200b}"), "{shown:#?}");
    }
}

#[test]
fn keeps_its_exit_code_if_its_output_pipe_is_closed() {
    let mut cluster = Cluster::start("unread");
    let (frozen, _) = cluster.freeze("refs/heads/read");
    let organism = cluster.organism_folder();
    let with = |arguments: &[&str]| {
        let mut tool = command(&binary("redlatch"));
        tool.arg("--dir").arg(&organism).args(arguments);
        tool
    };
    let assert_code = |arguments: &[&str], code: i32| {
        let without_output = run_without_reader(with(arguments), Unread::Output);
        let expected = (Some(code), String::new());
        assert_eq!(without_output, expected, "{arguments:?}");
        let (code_without_errors, _) = run_without_reader(with(arguments), Unread::Errors);
        assert_eq!(code_without_errors, Some(code), "{arguments:?}");
    };
    // Sentinel and actuator do not run.
    assert_code(&["status"], ERROR);
    assert_code(&["-o", "json", "status"], ERROR);
    assert_code(&["journal", "tail", "--from", "0"], 0);
    // With a reader, this command would never end.
    let follow = with(&["journal", "tail", "--from", "0", "--follow"]);
    let follow = run_without_reader(follow, Unread::Output);
    assert_eq!(follow, (Some(0), String::new()));
    assert_code(&["receipt", "get", "--intent", &frozen], 0);
    let config = cluster.node_folder("n1").join("node.toml");
    let config = config.to_str().expect("ASCII");
    assert_code(&["node", "config", "check", config], 0);
    assert_code(&["node", "config", "print", config], 0);
    let frozen = redlatch_tests::repository().join("tests/frozen");
    let policy = frozen.join("receipt-production.policy");
    let policy = policy.to_str().expect("ASCII");
    assert_code(&["-o", "json", "receipt", "verify", policy, "--policy", policy], 1);
    let fresh = cluster.folder().path().join("fresh");
    let mut init = command(&binary("redlatch"));
    init.args(["init", "--dev"]).arg(&fresh);
    assert_eq!(run_without_reader(init, Unread::Errors).0, Some(0));
    cluster.kill_all();
    assert_code(&["--deadline", "2", "status"], ERROR);
}

/// A process that is never started, with settings that each keep it from starting.
struct BadSettings {
    binary: &'static str,
    config: &'static str,
    settings: Vec<(&'static str, String)>,
}

/// Returns invalid settings for each kind of process. `busy` is an address in use, and `other` is
/// the folder of another organism.
fn bad_settings(busy: &str, other: &Path) -> [BadSettings; 4] {
    let text = str::to_owned;
    let of = |file: &str| other.join(file).display().to_string();
    let all = || {
        vec![
            ("logs.filter", text("redlatch=loud=er")),
            ("listen.diagnostics", text("0.0.0.0:1")),
            ("listen.diagnostics", text(busy)),
            ("data", text("/etc/hostname/data")),
            ("genesis", text("/nowhere")),
            ("genesis", of("genesis.cbor")),
            ("tls.authority", of("authority/ca.pem")),
        ]
    };
    let with_trust = |own: Vec<(&'static str, String)>| {
        let more = vec![("policy", of("trust-policy.txt")), ("nodes.n1", text("https://node:1"))];
        [all(), more, own].concat()
    };
    let process = |binary, config, settings| BadSettings { binary, config, settings };
    let node = vec![
        ("peers.n2", text("nowhere")),
        ("verifiers.v1", text("nowhere")),
        ("sentinel", text("nowhere")),
        ("timing.heartbeat_ms", text("700")),
        ("number", text("7")),
        ("keys.log", of("nodes/n1/log.key")),
        ("listen.peers", text(busy)),
        ("listen.clients", text(busy)),
    ];
    let verifier = vec![
        ("fellows.v2", text("nowhere")),
        ("sentinel", text("nowhere")),
        ("keys.vote", text("/nowhere")),
        ("keys.share_credential", text("share")),
        ("evaluate.deadline_ms", text("0")),
        ("evaluate.git.source", text("-x")),
        ("evaluate.evaluators", text("command/none")),
        ("listen.ballots", text(busy)),
    ];
    let sentinel = vec![
        ("actuator", text("nowhere")),
        ("builds", text("/nowhere")),
        ("rules.risk_max", text("huge")),
        ("rules.policies", text("/nowhere")),
        ("listen.service", text(busy)),
    ];
    let actuator = vec![("listen.red", text(busy)), ("listen.hold", text(busy))];
    [
        process("redlatch-node", "nodes/n1/node.toml", [all(), node].concat()),
        process("redlatch-verifier", "verifiers/v1/verifier.toml", with_trust(verifier)),
        process("redlatch-sentinel", "sentinel/sentinel.toml", with_trust(sentinel)),
        process("redlatch-actuator", "actuator/actuator.toml", with_trust(actuator)),
    ]
}

#[test]
fn config_check_reports_the_same_error_as_the_start() {
    let cluster = Cluster::create("config-check");
    let other = Cluster::create("config-check-other");
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let busy = listener.local_addr().expect("the socket must be bound").to_string();
    for process in bad_settings(&busy, &other.organism_folder()) {
        let run = |setting: Option<&(&str, String)>, what: &[&str]| {
            let mut command = command(&binary(process.binary));
            command.arg("--config").arg(cluster.organism_folder().join(process.config));
            if let Some((key, value)) = setting {
                command.arg("--set").arg(format!("{key}={value}"));
            }
            Answer::of(command.args(what))
        };
        run(None, &["config", "check"]).assert_exit(0, &[]);
        for setting in &process.settings {
            let (check, start) = (run(Some(setting), &["config", "check"]), run(Some(setting), &[]));
            let reason = check.err.lines().next().unwrap_or_default();
            let reason = reason.trim_start_matches("error: ");
            let same = check.code == start.code && !reason.is_empty() && start.err.contains(reason);
            assert!(same, "{} {setting:?}: {check:#?} {start:#?}", process.binary);
        }
    }
}

#[test]
fn config_check_refuses_two_peers_at_one_address() {
    let cluster = Cluster::create("one-address");
    let setting = format!("peers.n3={}", cluster.address("n2", "peers"));
    let mut node = cluster.command_of("n1");
    Answer::of(node.args(["--set", &setting, "config", "check"]))
        .assert_exit(USAGE, &["`peers.n2` and `peers.n3` are both"]);
}

#[test]
fn a_rule_that_forbids_nothing_is_refused_but_keeps_no_sentinel_from_starting() {
    let cluster = Cluster::create("forbids-nothing");
    let file = cluster.organism_folder().join("sentinel/sentinel.toml");
    let text = std::fs::read_to_string(&file).expect("`redlatch init` creates it");
    let text = text.replace("forbidden = []", "forbidden = [\"demo:main\"]");
    std::fs::write(&file, &text).expect("the folder of this test is writable");
    let sentinel = |arguments: &[&str]| {
        let mut sentinel = command(&binary("redlatch-sentinel"));
        sentinel.arg("--config").arg(&file).args(arguments);
        sentinel
    };
    let advice = "write \"demo:refs/heads/main\"";
    Answer::of(&mut sentinel(&["config", "check"])).assert_exit(USAGE, &[advice]);

    let process = Process::start(&mut sentinel(&[]), &file.with_file_name("log"));
    let config: toml::Table = text.parse().expect("TOML");
    let address = config["listen"]["diagnostics"].as_str().expect("a text");
    let address = address.parse().expect("an address");
    eventually("the sentinel opens its store", Duration::from_secs(60), || {
        let (_, reasons) = page(address, "/readyz")?;
        (reasons.contains("journal") && file.with_file_name("data").exists()).then_some(())
    });
    let (_, metrics) = page(address, "/metrics").expect("it answers");
    assert!(metrics.contains("\nredlatch_config_flaws_count 1\n"), "{metrics}");
    assert!(process.output().contains("matches nothing"), "{}", process.output());
    // Its store may hold a later roster, which pins this policy.
    let check = Answer::of(&mut sentinel(&["config", "check"]));
    assert!(check.code == Some(0) && check.out.contains(advice), "{check:#?}");
}

#[test]
fn refuses_a_huge_file_without_reading_it() {
    let cluster = Cluster::create("huge");
    let organism = cluster.organism_folder();
    let (huge, policy) = (organism.join("huge"), organism.join("trust-policy.txt"));
    let created = std::fs::File::create(&huge).and_then(|it| it.set_len(1 << 30));
    created.expect("the folder of this test is writable");
    let [huge, policy] = [&huge, &policy].map(|it| it.to_str().expect("Unicode"));
    for arguments in [
        &["receipt", "verify", huge, "--policy", policy][..],
        &["receipt", "verify", policy, "--policy", huge],
        &["--config", huge, "status"],
    ] {
        tool(arguments).assert_exit(USAGE, &["huge has 1073741824 bytes, and the limit is"]);
    }
}

#[test]
fn a_moved_organism_works_or_reports_its_old_paths() {
    let cluster = Cluster::create("moved");
    let (old, new) = (cluster.organism_folder(), cluster.folder().path().join("moved"));
    std::fs::rename(&old, &new).expect("the folder of this test is writable");
    let check = |config: &str| {
        let mut node = command(&binary("redlatch-node"));
        node.current_dir("/").arg("--config").arg(new.join(config));
        Answer::of(node.args(["config", "check"]))
    };
    check("nodes/n1/node.toml").assert_exit(0, &[]);
    // Write absolute paths, as the first release did.
    for config in ["nodes/n1/node.toml", "clients/operator/client.toml"] {
        let text = std::fs::read_to_string(new.join(config)).expect("`redlatch init` creates it");
        let whole = text.replace("\"../../", &format!("\"{}/", old.display()));
        assert_ne!(text, whole);
        std::fs::write(new.join(config), whole).expect("writable");
    }
    let named = [old.to_str().expect("ASCII"), "copied or moved", "sed -i"];
    let folder = new.to_str().expect("ASCII");
    tool(&["dev", folder]).assert_exit(USAGE, &named);
    tool(&["--dir", folder, "status"]).assert_exit(USAGE, &named);
}

#[test]
fn a_file_on_standard_output_does_not_mix_with_the_answer() {
    let made = tool(&["-o", "json", "key", "new", "--out", "-"]);
    assert_eq!(made.code, Some(0), "{made:#?}");
    let lines: Vec<&str> = made.out.lines().collect();
    assert_eq!(lines.first(), Some(&"-----BEGIN PRIVATE KEY-----"));
    assert_eq!(lines.last(), Some(&"-----END PRIVATE KEY-----"));
    let answer: serde_json::Value = serde_json::from_str(&made.err).expect("one line of JSON");
    assert_eq!(answer["file"], "-");
}
