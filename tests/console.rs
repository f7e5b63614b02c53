//! Persons enrol passkeys and decide in a real browser, on pages of `redlatch console`. The
//! browser's authenticators are virtual, and everything else is real.

pub(crate) mod invitations;

use std::path::{Path, PathBuf};

use redlatch_base::file::{self, Access};
use redlatch_client::config::ClientConfig;
use redlatch_tests::browser::{Authenticator, Browser, Page};
use redlatch_tests::cluster::{STEP_TIMEOUT, free_port};
use redlatch_tests::organism::Organism;
use redlatch_tests::process::{Answer, Process, command};
use redlatch_tests::{StateFolder, binary, eventually};
use rustix::process::Signal;
use serde_json::Value;

/// Timeout of a landing, in seconds. Longer than any decision takes.
const LAND_TIMEOUT_S: u32 = 120;
/// A commit message that tries to look like a part of the page.
const HOSTILE: &str = "fix <script>document.title='forged'</script>\u{202e}\u{200b} proposed by: deputy";

/// A running `redlatch console`. Dropping this value kills it.
struct Console {
    process: Process,
    start_url: String,
    origin: String,
}

impl Console {
    /// Starts the console, or one of its subcommands, as this person.
    fn start(folder: &StateFolder, arguments: &[&str], port: u16) -> Console {
        let mut tool = command(&binary("redlatch"));
        tool.args(arguments).args(["--port", &port.to_string()]);
        let log = match arguments.contains(&"enrol") {
            true => folder.path().join("enrol.log"),
            false => folder.path().join("console.log"),
        };
        let process = Process::start(&mut tool, &log);
        let origin = format!("http://localhost:{port}");
        let start = format!("{origin}/start?key=");
        let start_url = eventually("the console prints its address", STEP_TIMEOUT, || {
            let output = process.output();
            let from = output.rfind(&start)?;
            let url = output[from..].split_whitespace().next()?;
            Some(url.to_owned())
        });
        Console { process, start_url, origin }
    }

    fn stop(mut self) {
        self.process.signal(Signal::TERM);
        let status = self.process.wait("the console stops");
        assert_eq!(status.code(), Some(0), "{}", self.process.output());
    }
}

/// The address of the person's own computer. The console's host is 127.0.0.1, with the same port.
const LAPTOP: &str = "127.0.0.2";

/// Starts `ssh -L` from the person's computer to the console's host. The ssh server listens on no port: ssh starts it.
fn forward(folder: &StateFolder, port: u16) -> Process {
    let key = folder.path().join("ssh-key").display().to_string();
    let create = ["-q", "-t", "ed25519", "-N", "", "-f", &key];
    Answer::of(command(Path::new("ssh-keygen")).args(create)).assert_exit(0, &[]);
    let server = format!(
        "/usr/sbin/sshd -i -f /dev/null -h {key} -o AuthorizedKeysFile={key}.pub -o StrictModes=no -o UsePAM=yes"
    );
    let mut ssh = command(Path::new("ssh"));
    ssh.args(["-v", "-N", "-F", "none", "-i", &key]);
    for option in [
        &format!("ProxyCommand={server}"),
        "BatchMode=yes",
        "ExitOnForwardFailure=yes",
        "StrictHostKeyChecking=no",
        "UserKnownHostsFile=/dev/null",
    ] {
        ssh.args(["-o", option]);
    }
    ssh.args(["-L", &format!("{LAPTOP}:{port}:localhost:{port}"), "host"]);
    let ssh = Process::start(&mut ssh, &folder.path().join("ssh.log"));
    eventually("ssh forwards the port", STEP_TIMEOUT, || {
        ssh.output().contains("Local forwarding listening").then_some(())
    });
    ssh
}

/// An organism in which persons decide landings.
struct Fixture {
    organism: Organism,
    folder: StateFolder,
    port: u16,
}

impl Fixture {
    fn start() -> Fixture {
        let organism = Organism::start("console");
        let port = free_port();
        // The test has a port of its own, so that it can run beside a person's console.
        let printed = organism.tool(&["constitution"]).out;
        let edited = printed.replace("localhost:7480", &format!("localhost:{port}\", \"https://localhost:{port}"));
        assert_ne!(edited, printed);
        let file = organism.file("constitution.toml", &edited);
        organism.propose_and_approve(&["constitution", &file]);
        let proof = organism.file("proof", "every gate passed\n");
        let files = ["--evidence", &proof, "--rollback-plan", &proof];
        organism.propose_and_approve(&[&["mode", "HUMAN_GATED"], &files[..]].concat());
        Fixture { organism, folder: StateFolder::new("console"), port }
    }

    /// Starts the console of the person `approver`.
    fn console(&self, port: u16) -> Console {
        let dir = self.organism.organism_folder().display().to_string();
        let repository = format!("demo={}", self.organism.bare().display());
        let arguments = ["--dir", &dir, "--as", "approver", "console", "--repository", &repository];
        Console::start(&self.folder, &arguments, port)
    }

    /// Enrols two passkeys of the person `approver`, each on a device of its own. Returns the keys
    /// of both devices.
    fn enrol(&self, page: &Page<'_>) -> [Value; 2] {
        let keys = self.folder.process("keys");
        let out = keys.display().to_string();
        let arguments = ["console", "enrol", "--person", "approver", "--out", &out];
        let mut console = Console::start(&self.folder, &arguments, self.port);
        page.open(&console.start_url);
        page.renew_picture("enrol", 340);
        let devices = ["Anna's phone", "Anna's laptop"].map(|device| {
            let is_synced = device.ends_with("phone");
            let authenticator = page.add_authenticator(is_synced);
            page.type_into("#device", device);
            page.click("#enrol");
            page.wait_for_text("#passkeys", device);
            let mut credentials = page.credentials(&authenticator);
            page.remove_authenticator(&authenticator);
            assert_eq!(credentials.len(), 1, "{credentials:?}");
            credentials.remove(0)
        });
        let status = console.process.wait("the enrolment ends");
        assert_eq!(status.code(), Some(0), "{}", console.process.output());
        let files: Vec<PathBuf> =
            std::fs::read_dir(&keys).expect("a folder").map(|it| it.expect("readable").path()).collect();
        assert_eq!(files.len(), 2, "{files:?}");
        for file in files {
            let file = file.display().to_string();
            let intent = self.organism.propose(&["key", "enrol", &file]);
            let approved = self.organism.approve("deputy", &intent);
            assert_eq!(approved.code, Some(0), "{approved:#?}");
        }
        devices
    }

    /// Proposes a change that persons must decide, for this many seconds. Returns the intent.
    fn propose(&self, name: &str, ttl_s: u32) -> String {
        let key = self.organism.new_key(name);
        let subject = ["subject", "enrol", name, "--kind", "runner", "--key", &key];
        self.organism.propose(&[&subject[..], &["--scope", "demo", "--ttl", &ttl_s.to_string()]].concat())
    }
}

/// Connects a device with this key.
fn connect(page: &Page<'_>, credential: &Value) -> Authenticator {
    let authenticator = page.add_authenticator(false);
    page.add_credential(&authenticator, credential);
    authenticator
}

/// Opens the page of an intent.
fn open_intent(page: &Page<'_>, console: &Console, intent: &str) {
    page.open(&format!("{}/intents/{intent}", console.origin));
}

/// Keeps the page as it is, as if the person were faster than its next update.
fn pause_updates(page: &Page<'_>) {
    page.evaluate("void (replace = () => {})");
}

/// Waits for an intent that persons must decide, in the inbox. Opens its page.
fn open_waiting_intent(page: &Page<'_>, console: &Console) {
    page.open(&console.origin);
    page.click("[data-waiting] a");
    // The button precedes the diff and the signed terms, so it exists before the browser has parsed them.
    page.wait_for("its page has loaded", "document.querySelector('#approve') && document.readyState === 'complete'");
}

#[test]
fn a_person_decides_and_stops_in_a_browser() {
    let mut fixture = Fixture::start();
    // The person enrols and decides through `ssh -L`. The second console is on the browser's own computer.
    let ssh = forward(&fixture.folder, fixture.port);
    let port = fixture.port;
    let browser = Browser::start_with(&[&format!("--host-resolver-rules=MAP localhost:{port} {LAPTOP}:{port}")]);
    let page = browser.page();
    let [phone, laptop] = fixture.enrol(&page);
    let console = fixture.console(fixture.port);
    page.open(&console.start_url);
    a_person_reads_a_commit_and_lands_it(&fixture.organism, &page, &console, &phone);
    let laptop = a_person_answers_about_a_mission(&fixture.organism, &page, &console, &laptop);
    a_person_declines(&fixture, &page, &console, &laptop);
    let intent = each_refusal_says_why(&fixture, &page, &console, &phone);
    assert!(ssh.output().contains("direct-tcpip"), "{}", ssh.output());
    // The port differs from that of the first console, which still runs.
    let other_port = free_port();
    console.stop();

    // At an address that the constitution does not list, persons can stop and not decide.
    let console = fixture.console(other_port);
    page.open(&console.start_url);
    page.wait_for_text("body", "Approving will not work at");
    open_intent(&page, &console, &intent);
    page.click("#approve");
    page.wait_for_text("#problem", "do not work at");
    fixture.organism.kill("v3");
    page.wait_for_text("#strip", "verifier v3: silent");
    the_button_stops_everything(&fixture.organism, &page, &console);
    console.stop();

    a_protected_shared_page_refuses_to_start(&fixture.organism);
    let console = serve(&fixture);
    a_person_resets_and_stops_on_a_phone(&fixture.organism, &console, phone);
    console.stop();
}

#[track_caller]
fn a_protected_shared_page_refuses_to_start(organism: &Organism) {
    let watch = ["--as", "deputy", "console", "watch", "--listen", "0.0.0.0:0", "--origin", "http://localhost"];
    organism.tool(&watch).assert_exit(2, &["needs a login and TLS"]);
}

/// Starts the served console as the operator, with the client key of the person `approver`.
fn serve(fixture: &Fixture) -> Console {
    let dir = fixture.organism.organism_folder();
    let folder = fixture.folder.process("served");
    let person = ClientConfig::read(&dir.join("clients/approver/client.toml")).expect("valid");
    let key = redlatch_admin::invite::person_key(&folder, &redlatch_kit::id("approver"));
    file::create_private_folder(key.parent().expect("a folder")).expect("created");
    std::fs::copy(&person.signing_key, key).expect("copied");
    let origin = format!("https://localhost:{}", fixture.port);
    let listen = format!("127.0.0.1:{}", fixture.port);
    let arguments = ["--as", "operator", "console", "serve", "--listen", &listen, "--origin", &origin];
    let without_tls = || {
        let mut tool = command(&binary("redlatch"));
        tool.arg("--dir").arg(&dir).args(arguments).arg("--folder").arg(&folder);
        tool
    };
    Answer::of(&mut without_tls()).assert_exit(2, &["never starts without TLS"]);
    let mut tool = without_tls();
    let tls = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
    for (option, pem) in [("tls-certificate", tls.cert.pem()), ("tls-key", tls.signing_key.serialize_pem())] {
        let path = fixture.folder.path().join(option);
        file::create_file(&path, pem.as_bytes(), Access::Private).expect("written");
        tool.arg(format!("--{option}")).arg(path);
    }
    let process = Process::start(&mut tool, &fixture.folder.path().join("served.log"));
    eventually("the console listens", STEP_TIMEOUT, || process.output().contains("persons log in").then_some(()));
    Console { process, start_url: format!("{origin}/stops"), origin }
}

#[track_caller]
fn a_person_resets_and_stops_on_a_phone(organism: &Organism, console: &Console, mut passkey: Value) {
    let browser = Browser::start_with(&["--ignore-certificate-errors"]);
    let page = browser.page();
    page.use_phone_screen();
    let fits = || assert_eq!(page.evaluate("document.documentElement.scrollWidth"), 390);
    // An invitation makes a passkey that the browser finds without its id.
    passkey["isResidentCredential"] = true.into();
    passkey["userHandle"] = "AQ==".into();
    passkey["signCount"] = 100.into();
    connect(&page, &passkey);
    page.open(&console.start_url);
    fits();
    page.click_and_leave("#login");
    page.wait_for("the stop is complete", "document.querySelector('#propose')");
    fits();

    a_person_declines_on_a_phone(organism, &page, console);

    // Another person can approve, so the person proposes.
    let reset = propose_reset(&page, console, "approver");
    organism.approve("approver", &reset).assert_exit(3, &[]);
    organism.approve("deputy", &reset).assert_exit(0, &[]);
    page.wait_for_text("#state", "in force");

    let both = organism.tool(&["constitution"]).out.replace("approvals_required = 1", "approvals_required = 2");
    organism.propose_and_approve(&["constitution", &organism.file("both.toml", &both)]);
    page.open(&console.start_url);
    // A stop that joins an open form is not ticked.
    page.wait_for("the page knows the reset", "!document.querySelector('#cause')");
    page.click("#red > summary");
    page.type_into("#red-reason", "seen on the train");
    fits();
    page.click("#raise-red");
    page.wait_for_text("#live", "seen on the train");
    let shown = organism.tool(&["-o", "json", "red", "show"]).json();
    let latches = shown["latches"].as_array().expect("a list");
    assert!(!latches.is_empty() && latches.iter().all(|it| it["ordered_by"] == "approver"), "{shown}");

    // Both persons must approve now, so the console proposes.
    let reset = propose_reset(&page, console, "operator");
    fits();
    page.click("#approve");
    page.wait_for_text("#outcome", "approved: it has 1 of 2 approvals");
    organism.approve("deputy", &reset).assert_exit(0, &[]);
    page.wait_for_text("#state", "in force");

    page.open(&console.start_url);
    page.click_and_leave("#logout");
    page.wait_for_text("main", "Log in to redlatch");
}

#[track_caller]
fn a_person_declines_on_a_phone(organism: &Organism, page: &Page<'_>, console: &Console) {
    let intent = organism.propose(&["reset", "--cause", "unknown"]);
    open_intent(page, console, &intent);
    page.type_into("#decline-reason", "find the cause first");
    page.click("#decline");
    page.wait_for_text("#outcome", "declined: other persons can still approve it");
    // The second decline ends the intent only if the journal has the first.
    organism.tool_as("deputy", &[], &["decline", &intent, "--yes", "--reason", "no"]).assert_exit(0, &[]);
    let shown = organism.tool(&["-o", "json", "intent", "show", &intent]);
    assert_eq!(shown.json()["state"], "declined", "{shown:#?}");
}

/// Finds the call with an unknown outcome in the inbox, and proposes that it has failed. Another person approves.
pub(crate) fn resolve_from_the_inbox(organism: &Organism) {
    let folder = StateFolder::new("console-resolve");
    let dir = organism.organism_folder().display().to_string();
    let console = Console::start(&folder, &["--dir", &dir, "--as", "approver", "console"], free_port());
    let browser = Browser::start();
    let page = browser.page();
    page.open(&console.start_url);
    page.wait_for_text("main", "Its outcome is unknown");
    let link = page.evaluate("document.querySelector('main li a[href*=\"/intents/\"]').href");
    page.open(link.as_str().expect("an address"));
    page.wait_for("the page has loaded", "document.readyState === 'complete'");
    page.click("#choice-failed");
    page.click("#propose");
    organism.approve("deputy", &organism.waiting_intent()).assert_exit(0, &[]);
    eventually("it is resolved", STEP_TIMEOUT, || organism.status()["unresolved"][0].is_null().then_some(()));
    console.stop();
}

/// Finds the moved branch in the inbox, reads its foreign commit, and proposes the adoption. Another person approves.
pub(crate) fn adopt_from_the_inbox(organism: &Organism, subject: &str) {
    let folder = StateFolder::new("console-adopt");
    let dir = organism.organism_folder().display().to_string();
    let repository = format!("demo={}", organism.bare().display());
    let arguments = ["--dir", &dir, "--as", "approver", "console", "--repository", &repository];
    let console = Console::start(&folder, &arguments, free_port());
    let browser = Browser::start();
    let page = browser.page();
    page.open(&console.start_url);
    page.wait_for_text("main", "Moved without a decision");
    page.click_and_leave("#propose");
    page.wait_for_text("main", subject);
    page.open(&console.origin);
    page.wait_for_text("main form", "waits already");
    organism.approve("deputy", &organism.waiting_intent()).assert_exit(0, &[]);
    eventually("it is adopted", STEP_TIMEOUT, || organism.status()["drifts"][0].is_null().then_some(()));
    console.stop();
}

/// Proposes the reset under Stops, and checks its proposer. Returns the intent, with its page open.
#[track_caller]
fn propose_reset(page: &Page<'_>, console: &Console, proposer: &str) -> String {
    page.open(&console.start_url);
    page.type_into("#cause", "a false alarm");
    page.click_and_leave("#propose");
    page.wait_for_text(".byline", &format!("{proposer} proposes"));
    page.wait_for("the page has loaded", "document.readyState === 'complete'");
    page.evaluate("location.pathname.split('/').pop()").as_str().expect("a digest").to_owned()
}

#[track_caller]
fn a_person_reads_a_commit_and_lands_it(organism: &Organism, page: &Page<'_>, console: &Console, phone: &Value) {
    let commit = organism.commit_with_message("greeting.txt", HOSTILE);
    std::thread::scope(|scope| {
        let landing = scope.spawn(|| organism.land(&commit, LAND_TIMEOUT_S));
        page.open(&console.origin);
        page.wait_for("it waits", "document.querySelector('[data-waiting]')");
        open_waiting_intent(page, console);
        let text = page.text("main");
        for part in [
            "agent",
            "refs/heads/main",
            "greeting.txt",
            "no named check",
            "<script>document.title='forged'</script>",
            "\\u{202e}\\u{200b}",
        ] {
            assert!(text.contains(part), "no {part:?} in {text}");
        }
        assert_ne!(page.evaluate("document.title"), "forged");
        let device = connect(page, phone);
        page.click("#approve");
        page.wait_for_text("#outcome", "approved: it has all the approvals");
        page.wait_for_text("#state", "done");
        page.remove_authenticator(&device);
        let landed = landing.join().expect("the task must end");
        landed.assert_exit(0, &["approved by approver"]);
    });
    assert_eq!(organism.head(), Some(commit));

    // The page of a decided intent has no buttons.
    page.open(&console.origin);
    page.click("a[href*='/intents/']");
    page.wait_for_text("main", "There is nothing to decide any more");
    assert_eq!(page.text("#approve"), "");
}

/// Returns the laptop's key with its new counter.
#[track_caller]
fn a_person_answers_about_a_mission(organism: &Organism, page: &Page<'_>, console: &Console, laptop: &Value) -> Value {
    let brief = "goal = '<b>a parser</b>'\n[[steps]]\ncommand = 'ls'\n";
    let brief = organism.file("brief.toml", brief);
    let proposed = organism.tool_as("agent", &[], &["mission", "new", &brief]);
    assert_eq!(proposed.code, Some(0), "{proposed:#?}");
    page.open(&console.origin);
    page.click("[data-waiting] a[href$='/missions/m1']");
    let device = connect(page, laptop);
    page.click("[data-answer=confirm]");
    page.wait_for_text("#outcome", "confirmed: recorded as event");
    let text = page.text("main");
    assert!(text.contains("<b>a parser</b>"), "{text}");

    // The mission goes on, so the page asks another question than before.
    page.open(&console.origin);
    page.wait_for_text("#live", "Mission m1, in the slot");
    page.open(&format!("{}/missions/m1", console.origin));
    page.type_into("#reason", "only a trial");
    page.click("#other-answers > summary");
    page.click("[data-answer=cancelled]");
    page.wait_for_text("#outcome", "cancelled: recorded as event");
    let shown = organism.tool_as("agent", &[], &["mission", "show", "m1"]);
    assert_eq!(shown.json()["state"], "cancelled", "{shown:#?}");
    let mut keys = page.credentials(&device);
    page.remove_authenticator(&device);
    keys.remove(0)
}

#[track_caller]
fn a_person_declines(fixture: &Fixture, page: &Page<'_>, console: &Console, laptop: &Value) {
    let intent = fixture.propose("runner-2", 3_600);
    page.open(&console.origin);
    page.wait_for("the intent waits", "document.querySelector('[data-waiting]')");
    open_intent(page, console, &intent);

    // A device without a passkey, and a text that changed after it was read.
    let device = page.add_authenticator(false);
    page.click("#approve");
    page.wait_for_text("#problem", "Nothing was signed");
    page.remove_authenticator(&device);
    let device = connect(page, laptop);
    page.evaluate("document.querySelector('#decision').dataset.summary = '00'.repeat(32)");
    page.click("#approve");
    page.wait_for_text("#problem", "read it again");

    open_intent(page, console, &intent);
    page.type_into("#decline-reason", "not during the release");
    page.press_enter();
    page.wait_for_text("#outcome", "declined: other persons can still approve it");
    pause_updates(page);
    let declined = fixture.organism.tool_as("deputy", &[], &["decline", &intent, "--yes", "--reason", "no"]);
    assert_eq!(declined.code, Some(0), "{declined:#?}");

    // Others have decided meanwhile.
    page.click("#approve");
    page.wait_for_text("#problem", "is declined already");
    page.remove_authenticator(&device);
}

/// Returns an intent that is still undecided.
#[track_caller]
fn each_refusal_says_why(fixture: &Fixture, page: &Page<'_>, console: &Console, phone: &Value) -> String {
    let organism = &fixture.organism;
    // A copy of the phone's key, made before the phone approved the landing.
    connect(page, phone);
    let intent = fixture.propose("runner-3", 3_600);
    open_intent(page, console, &intent);
    page.click("#approve");
    page.wait_for_text("#problem", "another copy of it may exist");
    let shown = organism.tool(&["-o", "json", "intent", "show", &intent]);
    assert_eq!(shown.json()["state"], "undecided", "{shown:#?}");

    // An intent that ends while its page is open.
    let short = fixture.propose("runner-4", 10);
    open_intent(page, console, &short);
    pause_updates(page);
    eventually("the intent ends", STEP_TIMEOUT, || {
        let shown = organism.tool(&["-o", "json", "intent", "show", &short]);
        (shown.json()["state"] != "undecided").then_some(())
    });
    page.click("#approve");
    page.wait_for_text("#problem", "expired");
    intent
}

/// Orders a stop on the page, and refuses the same order of an agent.
#[track_caller]
fn the_button_stops_everything(organism: &Organism, page: &Page<'_>, console: &Console) {
    let raise = ["red", "raise", "--scope", "everything", "--reason", "x"];
    let refused = organism.tool_as("agent", &[], &raise);
    refused.assert_exit(3, &["not an enrolled operator or person"]);
    page.open(&console.origin);
    page.click("#red > summary");
    page.type_into("#red-reason", "strange deployments");
    page.click("#raise-red");
    page.wait_for_text("#stop-outcome", "RED 1 stops everything");
    page.wait_for_text("#live", "covers everything. By approver");
    page.wait_for_text("#live", "strange deployments");
    let shown = organism.tool(&["-o", "json", "red", "show"]).json();
    assert_eq!(shown["latches"][0]["ordered_by"], "approver", "{shown}");
}
