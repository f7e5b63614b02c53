//! Types every command of docs/runbook on nine real processes, while the fault of the page is there.
//!
//! ```text
//!   page ─▶ blocks ─▶ first line: where? ─▶ a machine of people ─▶ sh
//!                                       └─▶ a host ─▶ sh, or its systemd, journal and clock: see below
//! ```
//!
//! All hosts of the organism are folders on one machine. So the test replaces this:
//!
//! | on the page | here |
//! |---|---|
//! | `systemctl`, `journalctl -u` | the process of the host, and its log |
//! | `journalctl --vacuum-size`, `timedatectl set-ntp` | end the fault that a library of `tests/preload` causes |
//! | `/etc/redlatch`, `/var/lib/redlatch` | the folder of the host's process |
//! | `/media/a`, `/backup` | other folders of the organism and the test |
//! | a word that a person types to confirm | `--yes` |
//! | the console of another person | `redlatch approve`, which only a development organism accepts |

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use redlatch_base::Role;
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::identity::Authority;
use redlatch_tests::organism::Organism;
use redlatch_tests::process::{Answer, command, preload};
use redlatch_tests::tutorial::{Shown, commands};
use redlatch_tests::{binary, eventually, repository};
use rustix::process::Signal;

const USAGE: i32 = 2;
const REFUSED: i32 = 3;
const PAGES: &str = "docs/runbook";
/// The folder in which people type. All machines of people share it, as if everyone had sent their files to the others.
const DESK: &str = "desk";
/// While this file exists, the library that is loaded into n3 causes its fault.
const FAULT: &str = "fault";
/// A time in the year 2001, in milliseconds.
const LONG_AGO_MS: u64 = 1_000_000_000_000;
const VERIFIERS: [&str; 4] = ["v1", "v2", "v3", "v4"];

/// What the first line of a block can say, and the hosts that it means. None: a machine of people.
const PLACES: [(&str, &[&str]); 9] = [
    ("on your machine", &[]),
    ("on the root's machine", &[]),
    ("on the host, as root", &["n1"]),
    ("on the host of n2, as root", &["n2"]),
    ("on the host of n3, as root", &["n3"]),
    ("on the host of v2, as root", &["v2"]),
    ("on the host of the sentinel, as root", &["sentinel"]),
    ("on the host of the actuator, as root", &["actuator"]),
    ("on every node host, as root", &["n1", "n2", "n3"]),
];

/// Causes the fault of a page, and types its commands.
type Situation = fn(&mut Organism, &mut Page);

/// Pages for an organism that keeps working. The last two raise a RED and end it, which lowers the agent's grant.
const COMMON: [(&str, Situation); 6] = [
    ("expired-certificate", expired_certificate),
    ("wrong-clock", wrong_clock),
    ("full-disk", full_disk),
    ("lost-node", lost_node),
    ("README", begin),
    ("mistaken-red", mistaken_red),
];
/// Pages for the other processes.
const PARTIES: [(&str, Situation); 3] =
    [("lost-actuator", lost_actuator), ("lost-verifier", lost_verifier), ("lost-sentinel", lost_sentinel)];
/// The page that leads to a new history of the journal, and a page that has more steps afterwards.
const WORST: [(&str, Situation); 2] = [("lost-majority", lost_majority), ("lost-node", lost_node_after_recovery)];

/// A page, with the commands that were not typed yet.
struct Page {
    name: &'static str,
    /// Its words, on one line.
    text: String,
    commands: std::vec::IntoIter<Shown>,
    /// What the words in capitals stand for.
    values: BTreeMap<&'static str, String>,
}

impl Page {
    fn open(name: &'static str) -> Page {
        let path = repository().join(PAGES).join(format!("{name}.md"));
        let text = std::fs::read_to_string(path).expect("readable");
        Page {
            name,
            commands: commands(&text).into_iter(),
            text: text.split_whitespace().collect::<Vec<_>>().join(" "),
            values: BTreeMap::new(),
        }
    }

    /// The next command, which must begin like this.
    #[track_caller]
    fn next(&mut self, begins: &str) -> Shown {
        let next = self.commands.next();
        let shown = next.unwrap_or_else(|| panic!("{}: the page does not end with {begins}", self.name));
        assert!(
            shown.command.starts_with(begins),
            "{}: the page has another command than {begins}: {}",
            self.name,
            shown.command
        );
        shown
    }

    /// Types the next command, whatever its exit code is.
    #[track_caller]
    fn tries(&mut self, organism: &mut Organism, begins: &str) -> Answer {
        let shown = self.next(begins);
        self.run(organism, &shown)
    }

    /// Types the next command, which must succeed.
    #[track_caller]
    fn types(&mut self, organism: &mut Organism, begins: &str) -> Answer {
        let answer = self.tries(organism, begins);
        assert_eq!(answer.code, Some(0), "{}: {begins}: {answer:#?}", self.name);
        self.note_intent(&answer);
        answer
    }

    /// Lets another person approve what the last command has proposed, as the page says.
    #[track_caller]
    fn is_approved(&self, organism: &Organism) {
        let approval = "Another person approves it in [their console]";
        assert!(self.text.contains(approval), "{}: {approval}", self.name);
        let answer = organism.approve("approver", &self.values["INTENT"]);
        assert_eq!(answer.code, Some(0), "{}: {answer:#?}", self.name);
    }

    /// Repeats the next command until its answer is good. Systemd runs on all hosts meanwhile.
    #[track_caller]
    fn repeats(&mut self, organism: &mut Organism, begins: &str, is_good: impl Fn(&Answer) -> bool) -> Answer {
        let shown = self.next(begins);
        let what = format!("{}: {}", self.name, shown.command);
        let answer = eventually(&what, STEP_TIMEOUT, || {
            organism.restart_ended();
            Some(self.run(organism, &shown)).filter(&is_good)
        });
        self.note_intent(&answer);
        answer
    }

    /// The hosts on which a command is typed. None: a machine of people.
    fn hosts(&self, shown: &Shown) -> &'static [&'static str] {
        let place = PLACES.iter().find(|(place, _)| *place == shown.place);
        let hosts = place.map(|(_, hosts)| *hosts);
        hosts.unwrap_or_else(|| panic!("{}: unknown place: {shown:?}", self.name))
    }

    fn run(&self, organism: &mut Organism, shown: &Shown) -> Answer {
        let hosts = self.hosts(shown);
        let mut line = shown.command.clone();
        for (word, value) in &self.values {
            line = line.replace(word, value);
        }
        if hosts.is_empty() {
            return in_shell(organism, None, &line);
        }
        let answers: Vec<Answer> = hosts.iter().copied().map(|host| on_host(organism, host, &line)).collect();
        let text = |part: fn(&Answer) -> &str| answers.iter().map(part).collect::<String>();
        let failed = answers.iter().find(|it| it.code != Some(0));
        Answer { code: failed.map_or(Some(0), |it| it.code), out: text(|it| &it.out), err: text(|it| &it.err) }
    }

    /// Remembers the intent that a command has proposed.
    fn note_intent(&mut self, answer: &Answer) {
        let mut lines = answer.out.lines();
        if let Some(intent) = lines.find_map(|it| it.strip_prefix("proposed")) {
            self.values.insert("INTENT", intent.trim().to_owned());
        }
    }

    /// Checks that an answer shows what the page says.
    #[track_caller]
    fn mentions(&self, sign: &str, answer: &Answer) {
        let is_on_page = self.text.contains(sign);
        assert!(is_on_page, "{} does not mention {sign}", self.name);
        let is_shown = answer.out.contains(sign) || answer.err.contains(sign);
        assert!(is_shown, "{}: no {sign} in {answer:#?}", self.name);
    }

    /// Waits until `redlatch status` shows the sign with which the page begins.
    #[track_caller]
    fn is_found_by(&self, organism: &mut Organism, sign: &str) {
        let what = format!("{}: {sign}", self.name);
        let status = eventually(&what, STEP_TIMEOUT, || {
            organism.restart_ended();
            Some(organism.tool(&["status"])).filter(|it| it.out.contains(sign))
        });
        self.mentions(sign, &status);
    }
}

/// The value beside a label in an answer.
#[track_caller]
fn value<'a>(answer: &'a Answer, label: &str) -> &'a str {
    let mut lines = answer.out.lines();
    let value = lines.find_map(|it| it.strip_prefix(label));
    value.unwrap_or_else(|| panic!("no {label} in {answer:#?}")).trim()
}

/// The folder that `/etc/redlatch` and `/var/lib/redlatch` of a host stand for.
fn folder_of(organism: &Organism, host: &str) -> PathBuf {
    let config = PathBuf::from(organism.config(host));
    config.parent().expect("a file in a folder").to_path_buf()
}

/// Types a line in a shell: on a host, or on a machine of people.
fn in_shell(organism: &Organism, host: Option<&str>, line: &str) -> Answer {
    let authority = organism.organism_folder().join("authority");
    let mut folders = vec![("/backup", organism.path("backup")), ("/media/a", authority.display().to_string())];
    let mut line = line.to_owned();
    if let Some(host) = host {
        let folder = folder_of(organism, host).display().to_string();
        for it in ["redlatch doctor", "redlatch certificate install", "redlatch key reset"] {
            if line.starts_with(it) {
                line += " --folder /etc/redlatch";
            }
        }
        if line.starts_with("redlatch restore") && !line.contains("--config") {
            line += " --config /etc/redlatch/node.toml";
        }
        for it in ["/etc/redlatch/keys", "/etc/redlatch", "/var/lib/redlatch"] {
            folders.push((it, folder.clone()));
        }
    }
    for (there, here) in folders {
        line = line.replace(there, &here);
    }
    for it in ["redlatch restore", "redlatch root sign"] {
        if line.starts_with(it) {
            line += " --yes";
        }
    }
    let desk = organism.path(DESK);
    std::fs::create_dir_all(&desk).expect("the folder of this test is writable");
    let programs = binary("redlatch").with_file_name("");
    let path = std::env::var("PATH").unwrap_or_default();
    let mut shell = command(Path::new("sh"));
    shell.env("PATH", format!("{}:{path}", programs.display()));
    shell.env("REDLATCH_DIR", organism.organism_folder());
    Answer::of(shell.current_dir(desk).args(["-c", &line]))
}

/// Types a line on a host.
fn on_host(organism: &mut Organism, host: &'static str, line: &str) -> Answer {
    let words: Vec<&str> = line.split_whitespace().collect();
    let mut shown = String::new();
    match words[..] {
        ["systemctl", "set-environment", variable] => {
            let (name, value) = variable.split_once('=').expect("NAME=VALUE");
            organism.set_variable(host, name, Some(value));
        }
        ["systemctl", "unset-environment", name] => organism.set_variable(host, name, None),
        ["systemctl", action, service] => {
            check_service(organism, host, service);
            control(organism, host, action);
        }
        ["journalctl", "-u", service, "-n", count] => {
            check_service(organism, host, service);
            shown = end_of_log(organism, host, count.parse().expect("a number"));
        }
        ["journalctl", "--vacuum-size=200M"] | ["timedatectl", "set-ntp", "true"] => {
            std::fs::remove_file(organism.path(FAULT)).expect("the fault is there");
        }
        ["timedatectl", "timesync-status"] => {}
        _ => return in_shell(organism, Some(host), line),
    }
    Answer { code: Some(0), out: shown, err: String::new() }
}

/// Checks that a host has this service.
#[track_caller]
fn check_service(organism: &Organism, host: &str, service: &str) {
    let config = PathBuf::from(organism.config(host));
    let kind = config.file_stem().expect("a file").display().to_string();
    assert_eq!(service, format!("redlatch-{kind}"), "the service of {host}");
}

/// Does what systemd does with the service of a host.
fn control(organism: &mut Organism, host: &'static str, action: &str) {
    match action {
        "reload" => organism.process(host).signal(Signal::HUP),
        "stop" => organism.end(host),
        "start" | "restart" => {
            organism.end(host);
            organism.spawn_with(host, &[]);
        }
        other => panic!("systemctl {other}"),
    }
}

fn end_of_log(organism: &Organism, host: &str, count: usize) -> String {
    let logs = organism.organism_folder().join("logs");
    let log = std::fs::read_to_string(logs.join(format!("{host}.log"))).expect("readable");
    let lines: Vec<&str> = log.lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}

/// Types all commands of these pages, one page after the other.
fn play(organism: &mut Organism, situations: &[(&'static str, Situation)]) {
    for &(name, situation) in situations {
        let mut page = Page::open(name);
        situation(organism, &mut page);
        assert_eq!(page.commands.next(), None, "{name}: not typed");
    }
}

#[test]
fn every_page_has_a_situation() {
    let situations = [&COMMON[..], &PARTIES, &WORST].concat();
    let mut tested: BTreeSet<String> = situations.iter().map(|(name, _)| (*name).to_owned()).collect();
    // This page needs whole servers, so tests/interop/servers/losses.sh has its situation.
    tested.insert("lost-server".to_owned());
    // This page needs a git server, so the tests of the git gate and of Gitea have its situation.
    tested.insert("emergency-fix".to_owned());
    let folder = std::fs::read_dir(repository().join(PAGES)).expect("readable");
    let pages = folder.map(|it| it.expect("readable").path());
    let pages = pages.filter_map(|it| Some(it.file_stem()?.to_str()?.to_owned()));
    assert_eq!(tested, pages.collect());
    let alerts = repository().join("deploy/config/alerts.yml");
    let alerts = std::fs::read_to_string(alerts).expect("readable");
    let links = alerts.lines().filter_map(|it| it.split_once(PAGES));
    for (_, link) in links {
        let page = link.trim_matches('/').trim_end_matches(".md");
        assert!(tested.contains(page), "an alert links to {link}");
    }
}

#[test]
fn repairs_an_organism_that_still_works() {
    let mut organism = Organism::start("runbook");
    play(&mut organism, &COMMON);
}

fn begin(organism: &mut Organism, page: &mut Page) {
    page.types(organism, "export REDLATCH_CONFIG");
    page.repeats(organism, "redlatch status", |it| it.code == Some(0));
    // It also judges the temporary folder of this test.
    let doctor = page.tries(organism, "redlatch doctor");
    assert!(matches!(doctor.code, Some(0 | 1)), "{doctor:#?}");
    page.types(organism, "redlatch red raise");
}

fn mistaken_red(organism: &mut Organism, page: &mut Page) {
    page.is_found_by(organism, "stopped");
    organism.wait_until_stops_end("a RED was raised");
    let signs = ["everything is stopped", "I am not sure", "propose reset --cause TEXT"];
    eventually("status names the stop and the way out", STEP_TIMEOUT, || {
        Some(organism.tool(&["status"])).filter(|status| signs.iter().all(|it| status.out.contains(it)))
    });
    let shown = page.types(organism, "redlatch red show");
    page.mentions("COMPLETE AT", &shown);
    assert!(shown.out.contains("stops       everything is stopped"), "{shown:#?}");
    page.types(organism, "redlatch propose reset");
    page.is_approved(organism);
    let good = page.repeats(organism, "redlatch status", |it| it.code == Some(0));
    page.mentions("green", &good);
    assert!(!good.out.contains("can land    yes"), "the reset has lowered the grant: {good:#?}");
}

fn expired_certificate(organism: &mut Organism, page: &mut Page) {
    let folder = folder_of(organism, "n2");
    bring_enrolment(organism, &folder);
    organism.stop("n2");
    let log = end_of_log(organism, "n2", 5);
    assert!(!log.contains("ERROR"), "a requested stop is no error: {log}");
    let authority = Authority::of(&organism.organism_folder());
    let id = organism.genesis().organism_id();
    authority.renew(id, Role::Node, &folder, LONG_AGO_MS);
    organism.spawn_with("n2", &[]);
    page.is_found_by(organism, "unreachable");
    let doctor = page.tries(organism, "redlatch doctor");
    page.mentions("it expired at", &doctor);
    page.types(organism, "redlatch certificate issue");
    page.types(organism, "redlatch certificate install");
    page.types(organism, "systemctl reload");
    page.repeats(organism, "redlatch status", is_complete);
}

/// Puts the enrolment of n2 and the genesis on the desk. `redlatch init` creates no enrolment.
fn bring_enrolment(organism: &Organism, folder: &Path) {
    let desk = PathBuf::from(organism.path(DESK));
    let tls = folder.join("tls");
    for it in [&desk, &tls] {
        std::fs::create_dir_all(it).expect("the folder of this test is writable");
    }
    let copy = |from: PathBuf, to: PathBuf| std::fs::copy(from, to).expect("writable");
    copy(folder.join("tls.key"), tls.join("tls.key"));
    let place = folder.display().to_string();
    let party = ["node", "n2", "--folder", &place];
    let host = ["--address", "n2.example.com", "--domain", "b"];
    let enrolled = organism.tool(&[&["enrol"], &party[..], &host].concat());
    enrolled.assert_exit(0, &[]);
    copy(folder.join("n2.enrol"), desk.join("n2.enrol"));
    let genesis = organism.organism_folder().join("genesis.cbor");
    copy(genesis, desk.join("genesis.cbor"));
}

/// Whether a status shows that all processes answer, and all nodes vote.
fn is_complete(status: &Answer) -> bool {
    let signs = ["unreachable", "does not answer", "learner", "returning"];
    status.code == Some(0) && !signs.iter().any(|it| status.out.contains(it))
}

fn wrong_clock(organism: &mut Organism, page: &mut Page) {
    cause_fault(organism, "wrong_clock", "WRONG_CLOCK");
    page.is_found_by(organism, "unfit");
    page.types(organism, "timedatectl set-ntp");
    page.types(organism, "timedatectl timesync-status");
    add_entry(organism, "refs/heads/right-time");
    page.repeats(organism, "redlatch status", |it| !it.out.contains("unfit"));
}

fn full_disk(organism: &mut Organism, page: &mut Page) {
    cause_fault(organism, "full_disk", "FULL_DISK");
    page.is_found_by(organism, "unreachable");
    let log = page.repeats(organism, "journalctl -u", |it| it.out.contains("is full"));
    page.mentions("is full", &log);
    page.types(organism, "df");
    page.types(organism, "journalctl --vacuum-size");
    page.types(organism, "systemctl restart");
    page.repeats(organism, "redlatch status", is_complete);
}

/// Restarts n3 with a library that causes a fault, and lets the fault begin.
fn cause_fault(organism: &mut Organism, library: &str, variable: &str) {
    let path = preload(library, Path::new(&organism.path("")));
    organism.stop("n3");
    organism.set_variable("n3", "LD_PRELOAD", path.to_str());
    let fault = organism.path(FAULT);
    organism.set_variable("n3", variable, Some(&fault));
    organism.start_again("n3");
    organism.file(FAULT, "");
    add_entry(organism, &format!("refs/heads/{library}"));
}

/// Adds an entry to the journal. Each node writes it, and compares its clock.
#[track_caller]
fn add_entry(organism: &Organism, reference: &str) {
    let freeze = ["intent", "freeze", "--repo", "demo", "--ref", reference];
    let new = ["--new", "5a1e0c4fd2b38e5b6b1b2f6c3a4d5e6f70818283"];
    let frozen = organism.tool_as("agent", &[], &[&freeze[..], &new].concat());
    assert_eq!(frozen.code, Some(0), "{frozen:#?}");
}

fn lost_node(organism: &mut Organism, page: &mut Page) {
    replace_disk(organism, page, "rolled_back");
    page.is_found_by(organism, "quarantined");
    for skipped in ["systemctl set-environment", "systemctl restart", "systemctl unset-environment"] {
        page.next(skipped);
    }
    rejoin(organism, page);
}

/// The new disk also lacks the new history, so docs/operate/recovery.md has two more steps.
fn lost_node_after_recovery(organism: &mut Organism, page: &mut Page) {
    replace_disk(organism, page, "has replaced the one on this disk");
    let mut recovery = Page::open("../operate/recovery");
    recovery.types(organism, "systemctl stop");
    recovery.types(organism, "redlatch restore");
    page.types(organism, "systemctl set-environment");
    page.types(organism, "systemctl restart");
    page.types(organism, "systemctl unset-environment");
    rejoin(organism, page);
}

/// Gives n2 an empty disk. The log of n2 must then contain `sign`.
fn replace_disk(organism: &mut Organism, page: &mut Page, sign: &str) {
    organism.kill("n2");
    organism.wipe("n2");
    page.is_found_by(organism, "unreachable");
    page.tries(organism, "redlatch doctor").assert_exit(1, &[]);
    organism.spawn_with("n2", &[]);
    let log = page.repeats(organism, "journalctl -u", |it| it.out.contains(sign));
    page.mentions(sign, &log);
}

fn rejoin(organism: &mut Organism, page: &mut Page) {
    page.types(organism, "redlatch node rejoin");
    page.repeats(organism, "redlatch node promote", |it| it.code == Some(0));
    page.is_approved(organism);
    page.repeats(organism, "redlatch status", is_complete);
}

#[test]
fn replaces_actuator_verifier_and_sentinel() {
    let mut organism = Organism::start("runbook-parties");
    // Lost memories are noticed only if there was something to remember.
    let raise = ["red", "raise", "--scope", "subject:agent", "--reason", "a"];
    organism.tool(&raise).assert_exit(0, &[]);
    organism.wait_until_stops_end("a RED was raised");
    organism.propose_and_approve(&["reset", "--cause", "a drill"]);
    play(&mut organism, &PARTIES);
}

fn lost_actuator(organism: &mut Organism, page: &mut Page) {
    organism.kill("actuator");
    organism.wipe("actuator");
    page.is_found_by(organism, "unreachable");
    page.tries(organism, "redlatch doctor").assert_exit(1, &[]);
    page.types(organism, "systemctl start");
    let free = "the actuator holds nothing";
    let shown = page.repeats(organism, "redlatch red show", |it| it.out.contains(free));
    page.mentions(free, &shown);
    let waits = organism.unready_reason("sentinel");
    assert!(waits.contains("went back in time"), "{waits}");
    page.types(organism, "systemctl restart");
    organism.supervise_until_ready(&["sentinel", "actuator"]);
    page.repeats(organism, "redlatch status", is_complete);
    let good = organism.tool(&["status", "--verbose"]);
    assert!(good.out.contains("tested successfully"), "{good:#?}");
}

fn lost_verifier(organism: &mut Organism, page: &mut Page) {
    organism.kill("v2");
    organism.wipe("v2");
    page.is_found_by(organism, "does not answer");
    page.tries(organism, "redlatch doctor").assert_exit(1, &[]);
    // The host has a new disk.
    organism.spawn_with("v2", &[]);
    let log = page.repeats(organism, "journalctl -u", |it| it.out.contains("rolled back"));
    page.mentions("rolled back", &log);
    page.types(organism, "systemctl stop");
    let created = page.types(organism, "redlatch key reset");
    for (word, label) in [("VOTE", "vote key"), ("WITNESS", "witness key")] {
        page.values.insert(word, value(&created, label).to_owned());
    }
    page.types(organism, "redlatch key replace");
    page.is_approved(organism);
    page.types(organism, "systemctl start");
    let sign = "confirmed by all four";
    let good =
        page.repeats(organism, "redlatch key status", |it| it.out.contains(sign) && !it.out.contains("epoch 1,"));
    page.mentions(sign, &good);
    organism.supervise_until_ready(&VERIFIERS);
}

fn lost_sentinel(organism: &mut Organism, page: &mut Page) {
    organism.kill("sentinel");
    organism.wipe("sentinel");
    page.is_found_by(organism, "unreachable");
    page.tries(organism, "redlatch doctor").assert_exit(1, &[]);
    // The host has a new disk.
    organism.spawn_with("sentinel", &[]);
    let sign = "others remember another chain";
    let shown = page.repeats(organism, "redlatch red show", |it| it.out.contains(sign));
    page.mentions(sign, &shown);
    eventually("its RED on everything is complete", STEP_TIMEOUT, || {
        let shown = organism.tool(&["-o", "json", "red", "show"]).json();
        let latches = shown["latches"].as_array()?;
        let is_complete = latches.iter().all(|it| it["terminal_at"].is_string());
        (latches.len() > 1 && is_complete).then_some(())
    });
    page.types(organism, "systemctl stop");
    let created = page.types(organism, "redlatch key reset");
    let key = value(&created, "signing key").to_owned();
    page.values.insert("KEY", key);
    page.types(organism, "redlatch root draft");
    page.types(organism, "redlatch root sign");
    page.types(organism, "redlatch root bring");
    page.types(organism, "systemctl start");
    let ended = [&["actuator"], &VERIFIERS[..]].concat();
    organism.reopen(&ended, "the sentinel has a new disk");
}

#[test]
fn begins_a_new_history_after_the_loss_of_two_nodes() {
    let mut organism = Organism::start("runbook-majority");
    play(&mut organism, &WORST);
}

fn lost_majority(organism: &mut Organism, page: &mut Page) {
    let backup = organism.path("backup/organism");
    let saved = organism.tool(&["snapshot", "save", &backup]);
    saved.assert_exit(0, &[]);
    organism.propose_and_approve(&["subject", "revoke", "agent"]);
    eventually("n1 has every leaf", STEP_TIMEOUT, || {
        let status = organism.status();
        let mut nodes = status["nodes"].as_array()?.iter();
        let first = &nodes.next()?["tree_size"];
        nodes.all(|it| it["tree_size"] == *first).then_some(())
    });
    for lost in ["n2", "n3"] {
        organism.kill(lost);
        organism.wipe(lost);
    }
    page.is_found_by(organism, "voters do not answer");
    let early = ["recover", "draft", &backup, "--reason", "a", "--out", "-"];
    let early = organism.tool(&early);
    early.assert_exit(USAGE, &["were not asked yet", "recover collect"]);
    let unknown = organism.tool(&["recover", "collect", &backup, "--revoked", "nobody"]);
    unknown.assert_exit(USAGE, &["no subject nobody"]);

    let collected = page.types(organism, "redlatch recover collect");
    assert_eq!(value(&collected, "no answer"), "n2, n3");
    assert!(leaves(&collected, "kept") > leaves(&collected, "backup"));
    page.types(organism, "redlatch recover draft");
    let signed = page.types(organism, "redlatch root sign");
    signed.assert_exit(0, &["new history of the journal: 1", "redlatch restore"]);
    let act = organism.path(&format!("{DESK}/act.signed"));
    let brought = organism.tool(&["root", "bring", &act]);
    brought.assert_exit(USAGE, &["begins a new history"]);

    page.types(organism, "systemctl stop");
    let restore = page.next("redlatch restore");
    refuses_a_changed_backup_at_once(organism, &restore.command);
    let restored = page.run(organism, &restore);
    restored.assert_exit(0, &[]);
    let lines = restored.out.lines();
    let digests: Vec<&str> = lines.filter(|it| it.starts_with("digest")).collect();
    assert_eq!(digests, [digests[0]; 3], "all stores must be equal");
    assert_eq!(value(&restored, "history"), "1");
    let old_stores = restored.out.matches("moved to").count();
    assert_eq!(old_stores, 1, "the store of n1 is kept");
    start_restored_nodes(organism, page);
    let ended = [&["sentinel", "actuator"], &VERIFIERS[..]].concat();
    organism.reopen(&ended, "the new nodes are checked");
    page.types(organism, "redlatch snapshot save");

    let governance = organism.tool(&["-o", "json", "governance"]).json();
    let mut subjects = governance["subjects"].as_array().expect("a list").iter();
    let agent = subjects.find(|it| it["subject"] == "agent");
    assert_eq!(agent.expect("a subject")["revoked"], true);

    // A second log of this history would repeat its numbers.
    organism.stop("n1");
    let again = on_host(organism, "n1", &restore.command);
    again.assert_exit(REFUSED, &["has taken part in this history"]);
    organism.start_again("n1");
}

/// The restore notices a changed leaf before it writes anything to the empty disk of n2.
fn refuses_a_changed_backup_at_once(organism: &mut Organism, restore: &str) {
    let change = "cp -R /backup/organism /backup/changed && \
                  LC_ALL=C sed -i s/agent/agenT/ $(find /backup/changed/tile/entries -type f)";
    in_shell(organism, None, change).assert_exit(0, &[]);
    let restore = restore.replace("/backup/organism", "/backup/changed");
    let refused = on_host(organism, "n2", &restore);
    refused.assert_exit(REFUSED, &["has other leaves than the act keeps"]);
    assert!(!organism.disk("n2").exists(), "nothing may be written");
}

/// Types the next command on all hosts but the last. Types it there when people see which host was forgotten.
fn start_restored_nodes(organism: &mut Organism, page: &mut Page) {
    let start = page.next("systemctl start");
    let hosts = page.hosts(&start).split_last();
    let (forgotten, others) = hosts.expect("a page must name every node host");
    for host in others {
        on_host(organism, host, &start.command);
    }
    let sign = format!("waits for {forgotten}");
    let status =
        eventually(&sign, STEP_TIMEOUT, || Some(organism.tool(&["status"])).filter(|it| it.out.contains(&sign)));
    page.mentions(&sign, &status);
    on_host(organism, forgotten, &start.command);
}

/// The number of leaves beside a label.
#[track_caller]
fn leaves(answer: &Answer, label: &str) -> u64 {
    let text = value(answer, label).split(' ').next().expect("a word");
    text.parse().expect("a number")
}
