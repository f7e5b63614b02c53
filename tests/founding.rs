//! Founds a production organism as docs/operate/founding.md says: eleven hosts with a network and files of
//! their own, the machines of six people and programs, and a machine without a network for the root.
//!
//! Everything is typed as on the page, and the page is compared with it at the end. Then the organism lives through its
//! [`second_month`].

mod firewall;
mod replace;
mod second_month;
mod upgrade;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use redlatch_tests::browser::Page;
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::hosts::{Link, Machine, Network};
use redlatch_tests::process::{Answer, Process, command};
use redlatch_tests::tutorial::Typed;
use redlatch_tests::{eventually, repository};
use rustix::process::Signal;
use serde_json::{Value, json};

/// Role, name and failure domain of each host.
const HOSTS: [(&str, &str, &str); 9] = [
    ("node", "n1", "a"),
    ("node", "n2", "b"),
    ("node", "n3", "c"),
    ("verifier", "v1", "a"),
    ("verifier", "v2", "b"),
    ("verifier", "v3", "c"),
    ("verifier", "v4", "d"),
    ("sentinel", "sentinel", "e"),
    ("actuator", "actuator", "f"),
];
/// Role and name of those who have a machine of their own, but no seat.
const PEOPLE: [(&str, &str); 5] =
    [("operator", "olga"), ("person", "anna"), ("person", "ben"), ("agent", "robin"), ("runner", "ci")];
/// The hosts of the runner services that measure.
const RUNNERS: [&str; 2] = ["r1", "r2"];
/// The machine on which the root signs. It has no network.
const VAULT: &str = "vault";
/// The git server.
const GIT: &str = "git";
const BARE: &str = "/srv/git/demo.git";
/// The folders of the gate, as in its systemd unit.
const GATE: &str = "/etc/redlatch/gate-demo";
const GATE_STATE: &str = "/var/lib/redlatch-gate/demo";

const CONSOLE: &str = "http://localhost:7480";
const LAND: &str = "redlatch land --repo ssh://git.example.com/srv/git/demo.git --ref refs/heads/main \
                    --source work --commit HEAD --evidence receipt";

struct Story {
    /// Processes of the hosts, by the host's name.
    running: BTreeMap<&'static str, Process>,
    machines: BTreeMap<&'static str, Machine>,
    typed: RefCell<Typed>,
    /// Intents that Anna has approved.
    approved: RefCell<Vec<String>>,
    /// Must be dropped last.
    network: Network,
}

impl Story {
    fn begin() -> Story {
        let names =
            HOSTS.iter().map(|(_, name, _)| *name).chain(RUNNERS).chain(second_month::HOSTS).chain(firewall::HOSTS);
        let network = Network::of(&names.chain(replace::HOSTS).collect::<Vec<_>>());
        let hosts = HOSTS.map(|(_, name, _)| (name, Link::Host));
        let people = PEOPLE.map(|(_, name)| (name, Link::People));
        let others = [(GIT, Link::People), (VAULT, Link::None)];
        let runners = RUNNERS.map(|name| (name, Link::Host));
        let all = hosts.into_iter().chain(runners).chain(people).chain(others);
        let machines = all.map(|(name, link)| (name, network.machine(name, link)));
        Story {
            running: BTreeMap::new(),
            machines: machines.collect(),
            typed: RefCell::default(),
            approved: RefCell::default(),
            network,
        }
    }

    /// Types a command that must succeed. Returns what the user sees.
    #[track_caller]
    fn types(&self, who: &str, command: &str) -> String {
        self.answers(who, command, "")
    }

    /// Types a command that asks a question in a terminal. `answer` is the option that answers it.
    #[track_caller]
    fn answers(&self, who: &str, command: &str, answer: &str) -> String {
        let shown = self.machines[who].done(&format!("{command} {answer} 2>&1"));
        self.remember(who, command, &shown);
        shown
    }

    fn remember(&self, who: &str, command: &str, shown: &str) {
        let home = self.machines[who].home().display().to_string();
        let shown = shown.replace(&home, "~");
        self.typed.borrow_mut().add(command, shown);
    }

    /// Compares a page with the commands that were typed since the last page.
    fn assert_typed(&self, page: &str) {
        let text = std::fs::read_to_string(repository().join(page)).expect("readable");
        if let Some(difference) = self.typed.take().difference_to(&text) {
            panic!("{page}: {difference}");
        }
    }

    /// Asks the organism something, as the operator.
    #[track_caller]
    fn ask(&self, question: &str) -> Value {
        let line = format!("redlatch -o json {question}");
        self.machines["olga"].run(&line).json()
    }

    /// Brings a public file from one machine to the home folder of another one.
    #[track_caller]
    fn send(&self, file: &Path, to: &str, name: &str) {
        self.machines[to].receive(file, name);
    }

    fn enrol(&self) {
        for (role, name, domain) in HOSTS {
            let place = format!("--address {name}.example.com --domain {domain}");
            self.types(name, &format!("redlatch enrol {role} {name} {place}"));
            let file = format!("{name}.enrol");
            self.send(&self.machines[name].settings().join(&file), "olga", &file);
        }
        for name in RUNNERS {
            let file = self.machines[name].settings().join(format!("{name}.enrol"));
            self.enrol_newcomer(name, &format!("redlatch enrol runner {name}"), &file);
        }
        self.types(GIT, &format!("redlatch enrol gate git --folder {GATE}"));
        let gate = self.machines[GIT].settings().join("gate-demo/git.enrol");
        self.send(&gate, "olga", "git.enrol");
        for (role, name) in PEOPLE {
            self.types(name, &format!("redlatch enrol {role} {name} --folder ~/redlatch"));
            let file = format!("{name}.enrol");
            let from = self.machines[name].home().join("redlatch").join(&file);
            self.send(&from, "olga", &file);
        }
    }

    /// A person creates two passkeys in a browser. Returns the first, private part included.
    fn create_passkeys(&self, page: &Page<'_>, person: &str) -> Value {
        let command = format!("redlatch console enrol --person {person} --out ~/passkeys");
        let (mut console, url) = self.open_page(person, &command, "enrol.log");
        page.open(&url);
        let keys = ["laptop", "phone"].map(|device| {
            let authenticator = page.add_authenticator(false);
            page.type_into("#device", device);
            page.click("#enrol");
            page.wait_for_text("#passkeys", device);
            let key = page.credentials(&authenticator).remove(0);
            page.remove_authenticator(&authenticator);
            key
        });
        let status = console.wait("the enrolment ends");
        assert_eq!(status.code(), Some(0), "{}", console.output());
        self.remember(person, &command, &console.output());
        for device in ["laptop", "phone"] {
            let file = format!("passkeys/{person}-{device}.key");
            self.send(&self.machines[person].home().join(&file), "olga", &file);
        }
        let [first, _] = keys;
        first
    }

    /// Starts a command that serves pages to a person. Returns its start URL.
    fn open_page(&self, person: &str, command: &str, log: &str) -> (Process, String) {
        let process = self.machines[person].start(command, log);
        let url = eventually("the console prints its address", STEP_TIMEOUT, || {
            let output = process.output();
            let from = output.find(&format!("{CONSOLE}/start?key="))?;
            let url = output[from..].split_whitespace().next()?;
            Some(url.to_owned())
        });
        (process, url)
    }

    /// Returns the option that compares the bundle's fingerprint.
    fn plan_and_sign(&self) -> String {
        self.types(
            "olga",
            "redlatch found plan *.enrol passkeys/*.key --name acme --repository demo --runner r1 --runner r2",
        );
        let plan = self.machines["olga"].home().join("founding.toml");
        self.send(&plan, VAULT, "founding.toml");
        let sign = "redlatch found sign founding.toml --root /media/a --root /media/b --out acme.bundle";
        let signed = self.answers(VAULT, sign, "--yes");
        fingerprint_option(&signed)
    }

    fn install(&self, fingerprint: &str) {
        let bundle = self.machines[VAULT].home().join("acme.bundle");
        self.machines[GIT].done(&format!("git init -q --bare --template= {BARE}"));
        let machines = self.machines.keys().filter(|it| **it != VAULT);
        machines.for_each(|it| self.send(&bundle, it, "acme.bundle"));
        for (role, name, _) in HOSTS {
            let options = match role {
                "verifier" => format!(" --repository demo={BARE}"),
                "sentinel" | "actuator" => " --allow 192.0.2.0/28".to_owned(),
                _ => String::new(),
            };
            let install = format!("redlatch install acme.bundle{options}");
            self.answers(name, &install, fingerprint);
        }
        self.remove_firewalls();
        for name in RUNNERS {
            let install = format!("redlatch install acme.bundle --repository demo=ssh://git.example.com{BARE}");
            self.answers(name, &install, fingerprint);
        }
        let install = format!("redlatch install acme.bundle --folder {GATE} --data {GATE_STATE}");
        self.answers(GIT, &install, fingerprint);
        for (_, name) in PEOPLE {
            let install = "redlatch install acme.bundle --folder ~/redlatch";
            self.answers(name, install, fingerprint);
        }
    }

    /// Does what `systemctl enable --now redlatch-ROLE` does.
    fn start_processes(&mut self) {
        for (role, name, _) in HOSTS {
            let line = format!("redlatch-{role} --config /etc/redlatch/{role}.toml");
            let process = self.machines[name].start(&line, "service.log");
            self.running.insert(name, process);
        }
    }

    fn begin_journal(&self) {
        let agree = "redlatch found agree acme.bundle";
        eventually("the nodes answer", STEP_TIMEOUT, || {
            (self.machines["anna"].run(agree).code == Some(0)).then_some(())
        });
        self.types("anna", agree);
        let both = "redlatch install acme.bundle --folder ~/redlatch --agree";
        assert!(!self.machines["ben"].run(&format!("{both} --fingerprint 0")).out.contains("agreed"));
        assert!(self.machines["ben"].done(both).contains("agreed"));
        self.types("olga", "redlatch found start acme.bundle");
        let install = format!("redlatch install acme.bundle --folder {GATE} --repo {BARE}");
        self.types(GIT, &install);
        self.network.serve_git(&self.machines[GIT]);
    }

    /// Anna reads the next proposal that waits for her, and approves it.
    #[track_caller]
    fn anna_approves(&self, page: &Page<'_>) {
        self.anna_approves_if(page, "");
    }

    /// The same, if its page shows this text.
    #[track_caller]
    fn anna_approves_if(&self, page: &Page<'_>, text: &str) {
        page.open(CONSOLE);
        let approved = json!(*self.approved.borrow());
        let next = format!(
            "[...document.querySelectorAll('[data-waiting]')].map(it => it.dataset.waiting)\
             .find(it => !{approved}.includes(it))"
        );
        page.wait_for("a proposal waits for Anna", &next);
        let intent = page.evaluate(&next);
        let intent = intent.as_str().expect("a digest");
        page.open(&format!("{CONSOLE}/intents/{intent}"));
        page.type_heard_code();
        page.wait_for_text("body", text);
        page.click("#approve");
        page.wait_for_text("#outcome", "approved: it has all the approvals");
        self.approved.borrow_mut().push(intent.to_owned());
    }

    /// The agent commits, and the runner checks the commit.
    fn prepare_landing(&self, name: &str) {
        let (robin, ci) = (&self.machines["robin"], &self.machines["ci"]);
        let attest = attest_line(robin, &commit(robin, name));
        let shown = ci.done(&format!("rm -f receipt* && {attest} 2>&1"));
        self.remember("ci", &attest, &shown);
        self.send(&ci.home().join("receipt"), "robin", "receipt");
    }

    fn land_with_approval(&self, page: &Page<'_>) {
        self.prepare_landing("first");
        let mut landing = self.machines["robin"].start(LAND, "land.log");
        self.anna_approves(page);
        let status = landing.wait("the commit lands");
        assert_eq!(status.code(), Some(0), "{}", landing.output());
        self.remember("robin", LAND, &landing.output());
    }

    /// Replaces the numbers of the founded rule by some that a single landing meets at once.
    fn set_evidence_rule(&mut self, page: &Page<'_>) {
        for name in RUNNERS {
            self.start_host("runner", name);
        }
        self.machines["olga"].run("redlatch propose evidence --remove").assert_exit(3, &["only the root"]);
        let missing = &self.ask("autonomy robin")["standings"][0]["missing"];
        assert_eq!(*missing, json!(["60 more cases without an error"]));
        let at_once = "--reversal-window 0 --canary-wait 0 --mode-delay 0";
        self.decide(page, &format!("redlatch propose evidence --cases 1 --error-bound 96 {at_once}"));
    }

    /// Olga types the commands that `redlatch autonomy` names: three tiers, the drill, and the mode.
    fn grant_autonomy(&self, page: &Page<'_>) {
        for _ in 0..5 {
            let shown = self.types("olga", "redlatch autonomy");
            let next = shown.lines().find_map(|it| it.strip_prefix("  next"));
            match next.expect(&shown).trim() {
                "redlatch red drill" => self.prove_rollback(page),
                proposal => self.decide(page, proposal),
            }
        }
    }

    /// Olga runs the drill in a clone. Anna approves its landing and its reset.
    fn prove_rollback(&self, page: &Page<'_>) {
        let olga = &self.machines["olga"];
        olga.done(&format!("git clone -q -b main ssh://git.example.com{BARE} clone"));
        let command = "redlatch red drill --source clone";
        let mut drill = olga.start(command, "drill.log");
        self.anna_approves_if(page, "redlatch-drill");
        // The git gate's service does not run in this story.
        let reconcile = format!("redlatch --config {GATE}/gate.toml gate reconcile --repo {BARE}");
        let status = eventually("the drill ends", STEP_TIMEOUT, || {
            self.machines[GIT].run(&reconcile);
            drill.ended()
        });
        assert_eq!(status.code(), Some(0), "{}", drill.output());
        self.remember("olga", command, &drill.output());
        self.anna_approves_if(page, "a drill");
        eventually("the stop is reset", STEP_TIMEOUT, || (olga.run("redlatch status").code == Some(0)).then_some(()));
    }

    /// Lands a commit that needs no approval. Returns the intent.
    fn land_alone(&self) -> String {
        self.prepare_landing("alone");
        let shown = self.types("robin", LAND);
        let details = shown.lines().find_map(|it| it.split_once("; details: redlatch "));
        let (_, question) = details.expect("the tool prints it");
        self.ask(question)["intent"].as_str().expect("a digest").to_owned()
    }

    /// Renews the certificate of a node while the agent lands three commits.
    fn renew_certificate(&self) {
        let expiry = || {
            let status = self.ask("status");
            let mut certificates = status["certificates"].as_array()?.iter();
            let own = certificates.find(|it| it["holder"] == "node/n1")?;
            Some(own["expires_at_ms"].clone())
        };
        let before = expiry().expect("the node answers");
        let (robin, ci) = (&self.machines["robin"], &self.machines["ci"]);
        std::thread::scope(|scope| {
            let landings = scope.spawn(|| ["x", "y", "z"].map(|name| land_quietly(robin, ci, name)));
            let n1 = self.machines["n1"].settings();
            self.send(&n1.join("n1.enrol"), VAULT, "n1.enrol");
            self.send(&n1.join("genesis.cbor"), VAULT, "genesis.cbor");
            let issue = "redlatch certificate issue n1.enrol --authority /media/a --organism genesis.cbor";
            self.types(VAULT, &format!("{issue} --out new --days 400"));
            let issued = self.machines[VAULT].home().join("new/node-n1.pem");
            self.send(&issued, "n1", "node-n1.pem");
            self.types("n1", "redlatch certificate install node-n1.pem");
            self.running["n1"].signal(Signal::HUP);
            eventually("the node uses it", STEP_TIMEOUT, || expiry().filter(|it| *it != before));
            landings.join().expect("every commit lands");
        });
    }

    /// Anna stops everything, and later approves that it goes on.
    fn drill(&self, page: &Page<'_>) {
        page.open(CONSOLE);
        page.click("#red > summary");
        page.type_into("#red-reason", "the first drill");
        page.click("#raise-red");
        page.wait_for_text("#stop-outcome", "RED 2 stops everything");
        eventually("the stop is complete", STEP_TIMEOUT, || {
            let stops = self.ask("red show");
            let open = stops["outbox"]["open"].as_array()?;
            let latches = stops["latches"].as_array()?;
            let complete = latches.iter().all(|it| it["acknowledged_at"].is_string());
            (open.is_empty() && complete && !latches.is_empty()).then_some(())
        });
        page.wait_for_text("#live", "By anna");
        self.types("olga", "redlatch propose reset --cause \"a drill\"");
        self.anna_approves_if(page, "the first drill");
        page.wait_for_text("#next-step", "the grants of robin are at tier A0");
        // The story lands without the gate's service, but without that service the organism is not green.
        let watch = format!("redlatch --config {GATE}/gate.toml gate watch --repo {BARE}");
        let mut service = self.machines[GIT].start(&watch, "watch.log");
        page.wait_for_text("#strip", "Running");
        let green = eventually("nothing is stopped", STEP_TIMEOUT, || {
            Some(self.machines["olga"].run("redlatch status 2>&1")).filter(|it| it.code == Some(0))
        });
        assert!(green.out.contains("propose builds --service"), "{}", green.out);
        self.remember("olga", "redlatch status", &green.out);
        service.stop("the gate's service");
    }

    /// Verifies a receipt on the machine without a network.
    fn verify_receipt(&self, intent: &str) {
        let olga = &self.machines["olga"];
        olga.done(&format!("redlatch receipt get --intent {intent} --wait 60 > landing.receipt"));
        self.send(&olga.home().join("landing.receipt"), VAULT, "landing.receipt");
        let policy = olga.home().join("redlatch/trust-policy.txt");
        self.send(&policy, VAULT, "trust-policy.txt");
        let verify = "redlatch receipt verify landing.receipt --policy trust-policy.txt";
        let shown = self.types(VAULT, verify);
        let mut lines = shown.lines();
        let origin = lines.find_map(|it| it.strip_prefix("origin"));
        assert!(origin.is_some_and(|it| it.trim().starts_with("redlatch/")), "{shown}");
    }
}

/// The last fingerprint that a command shows.
fn fingerprint(shown: &str) -> &str {
    let found = shown.lines().rev().find_map(|line| line.strip_prefix("fingerprint"));
    found.expect("a fingerprint").trim()
}

fn fingerprint_option(shown: &str) -> String {
    format!("--fingerprint '{}'", fingerprint(shown))
}

/// Commits one new document in the agent's work tree. No check has to read it.
fn commit(robin: &Machine, name: &str) -> String {
    let who = "-c user.name=robin -c user.email=robin@example.com";
    robin.done(&format!(
        "git init -q -b main work && cd work && git config remote.origin.url {BARE} && echo {name} > {name}.txt \
         && printf 'test:\\n\\t@echo tested\\n' > Makefile && git add . \
         && git {who} commit -q -m 'add {name}' && git rev-parse HEAD"
    ))
}

/// The command with which the runner checks a commit of the agent.
fn attest_line(robin: &Machine, commit: &str) -> String {
    let clone = robin.home().join("work").display().to_string();
    format!("redlatch gate attest --repo {clone} --commit {commit} --command \"make test\" --out receipt")
}

fn land_quietly(robin: &Machine, ci: &Machine, name: &str) {
    let attest = attest_line(robin, &commit(robin, name));
    ci.done(&format!("rm -f receipt* && {attest}"));
    robin.receive(&ci.home().join("receipt"), "receipt");
    robin.done(LAND);
}

/// All private keys below a folder. Each is represented by its longest line.
fn private_keys(folder: &Path) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    for entry in std::fs::read_dir(folder).expect("readable") {
        let path: PathBuf = entry.expect("readable").path();
        let is_private = path.extension().is_some_and(|it| it == "key" || it == "passphrase");
        // The records of passkeys are public.
        if path.is_dir() && !path.ends_with("passkeys") {
            keys.extend(private_keys(&path));
        } else if is_private && path.is_file() {
            let text = std::fs::read_to_string(&path).expect("a text");
            let longest = text.lines().max_by_key(|it| it.len());
            keys.insert(longest.expect("a key").to_owned());
        }
    }
    keys
}

/// Checks that each private key is in the files of one machine only.
fn assert_no_key_travelled(folder: &Path) {
    let keys = private_keys(folder);
    // Three of each node and verifier, one of all others, a TLS key of each, and two of the root.
    assert_eq!(keys.len(), 7 * 3 + 10 + 17 + 2);
    let mut grep = command(Path::new("grep"));
    grep.current_dir(folder).args(["-raoF"]);
    for key in &keys {
        grep.arg("-e").arg(key);
    }
    let found = Answer::of(grep.arg("."));
    assert_eq!(found.code, Some(0), "{}", found.err);
    let mut machines: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for line in found.out.lines() {
        let (path, key) = line.rsplit_once(':').expect("a file and a key");
        let machine = path.split('/').nth(1).expect("a folder");
        machines.entry(key).or_default().insert(machine);
    }
    assert_eq!(machines.len(), keys.len());
    let travelled = machines.values().find(|it| it.len() > 1);
    assert_eq!(travelled, None, "machines with the same private key");
}

#[test]
fn founds_an_organism_on_hosts_of_their_own_and_lives_through_its_second_month() {
    let mut story = Story::begin();
    let browser = story.network.browser();
    let page = browser.page();
    story.enrol();
    let passkey = story.create_passkeys(&page, "anna");
    story.create_passkeys(&page, "ben");
    let fingerprint = story.plan_and_sign();
    story.install(&fingerprint);
    // Anna's console will take the port of this page.
    story.machines.insert("cleo", story.network.machine("cleo", Link::People));
    story.create_passkeys(&page, "cleo");
    story.start_processes();
    story.begin_journal();

    let command = format!("redlatch console --repository demo={BARE}");
    let (console, url) = story.open_page("anna", &command, "console.log");
    story.remember("anna", &command, &console.output());
    page.open(&url);
    let laptop = page.add_authenticator(false);
    page.add_credential(&laptop, &passkey);
    story.set_evidence_rule(&page);
    story.land_with_approval(&page);
    story.grant_autonomy(&page);
    let intent = story.land_alone();
    story.renew_certificate();
    story.load_firewalls();
    story.drill(&page);
    story.assert_firewalls_allow_only_the_named_servers();
    story.verify_receipt(&intent);

    assert_no_key_travelled(story.network.folder());
    story.assert_typed("docs/operate/founding.md");

    story.live_through_the_second_month(&page);
}
