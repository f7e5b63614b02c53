//! A founded organism loses every server with its keys, as in docs/operate/recovery.md. Each successor has a new address,
//! so the lost servers can return at the addresses that the configurations still have.

use redlatch_tests::hosts::PEOPLE as PEOPLES_ADDRESS;

use super::*;

/// The host of each successor.
pub(super) const HOSTS: [&str; 9] =
    ["new-n1", "new-n2", "new-n3", "new-v1", "new-v2", "new-v3", "new-v4", "new-sentinel", "new-actuator"];
const SIGN: &str = "redlatch root sign /srv/act.toml --key /media/a/root.key --out /srv/act --yes";
const BRING: &str = "redlatch root bring /srv/act";
const SAVE: &str = "redlatch snapshot save /srv/backup";
const RECEIPTS: &str = "refs/redlatch/receipts";

/// Role and failure domain of a founder, and the host of its successor.
fn seat(name: &str) -> (&'static str, &'static str, &'static str) {
    let found = super::HOSTS.into_iter().zip(HOSTS).find(|(founder, _)| founder.1 == name);
    found.map(|((role, _, domain), host)| (role, domain, host)).expect("a founder")
}

impl Story {
    /// Starts a process again whenever it ends, as its unit does.
    fn start_unit(&mut self, role: &str, host: &'static str) {
        let process = format!("setpriv --pdeathsig KILL redlatch-{role} --config /etc/redlatch/{role}.toml");
        let unit = format!("sh -c 'while :; do {process}; sleep 1; done'");
        self.running.insert(host, self.machines[host].start(&unit, "service.log"));
    }

    /// Repeats a command until it succeeds. The output of its last run stays in the user's home folder.
    #[track_caller]
    fn retries(&self, who: &str, command: &str) {
        let line = format!("({command}) > retry.log 2>&1");
        eventually(command, STEP_TIMEOUT, || (self.machines[who].run(&line).code == Some(0)).then_some(()));
    }

    /// Ends these parties, and enrols their successors. Returns the options for the draft.
    fn burn(&mut self, names: &[&str]) -> String {
        self.machines["olga"].done("rm -f /srv/act /srv/act.toml");
        let mut options = "--reason burnt --out /srv/act.toml".to_owned();
        for name in names {
            let (role, domain, host) = seat(name);
            self.running.remove(*name);
            self.machines.insert(host, self.network.machine(host, Link::Host));
            let enrol = format!("redlatch enrol {role} {name} --address {host}.example.com --domain {domain}");
            self.enrol_newcomer(host, &enrol, &self.machines[host].settings().join(format!("{name}.enrol")));
            options += &format!(" --replace {name}.enrol");
        }
        options
    }

    /// Drafts, signs and installs the act, each twice. Starts the successors that are not nodes.
    fn install_act(&mut self, draft: &str, names: &[&str]) {
        let drafted = self.ask(draft);
        assert_eq!(self.ask(draft), drafted);
        assert_eq!(drafted["must_replace"], Value::Null);
        let signed = self.types(VAULT, SIGN);
        for party in drafted["replaced"].as_array().unwrap_or_else(|| panic!("{drafted}")) {
            let digits = |text: &str| text.replace(char::is_whitespace, "");
            assert!(digits(&signed).contains(&digits(party["fingerprint"].as_str().expect("a text"))), "{signed}");
        }
        assert_eq!(fingerprint(&self.types(VAULT, SIGN)), fingerprint(&signed));
        let install = format!("redlatch -o json install /srv/act {}", fingerprint_option(&signed));
        for name in names {
            let (role, _, host) = seat(name);
            self.machines[*name].run(&install).assert_exit(3, &["the act does not name"]);
            let install = match role {
                "node" => install.clone(),
                "verifier" => format!("{install} --repository demo={BARE}"),
                _ => format!("{install} --allow {PEOPLES_ADDRESS} --allow r1.example.com --allow r2.example.com"),
            };
            self.machines[host].done(&install);
            assert_eq!(self.machines[host].run(&install).json()["written"], json!([]));
            if role != "node" {
                self.start_unit(role, host);
            }
        }
    }

    fn end_the_stop(&self, page: &Page<'_>) {
        self.retries("olga", "redlatch upgrade check");
        eventually("the stop path works again", STEP_TIMEOUT, || {
            let is_proven = self.ask("status")["stop_path_proven"] == true;
            (is_proven && self.ask("red show")["outbox"]["open"] == json!([])).then_some(())
        });
        self.machines["olga"].run("redlatch status").assert_exit(2, &[]);
        self.decide(page, "redlatch propose reset --cause replaced");
        eventually("the verifiers have a key", STEP_TIMEOUT, || {
            (self.ask("key status")["confirmed"] == true).then_some(())
        });
    }

    /// The organism is green, lands a checked commit, and proves every move since the first commit.
    fn land_and_audit(&self, page: &Page<'_>, name: &str) {
        self.retries("olga", "redlatch status");
        let robin = &self.machines["robin"];
        commit(robin, name);
        let mut landing = robin.start(&LAND.replace("--evidence receipt", "--verbose"), &format!("{name}.log"));
        self.anna_approves(page);
        assert_eq!(landing.wait("the commit lands").code(), Some(0), "{}", landing.output());
        assert!(landing.output().contains("check test: passed on r1"), "{}", landing.output());
        self.retries("olga", "redlatch trust-policy update && cp redlatch/trust-policy.txt /srv");
        self.retries(
            GIT,
            &format!(
                "redlatch --config {GATE}/gate.toml gate receipts --repo {BARE} && redlatch audit main --source {BARE} \
                 --policy /srv/trust-policy.txt --since $(git -C {BARE} rev-list --max-parents=0 main)"
            ),
        );
    }

    fn assert_doctor_reaches_every_peer(&self, host: &str) {
        eventually(&format!("{host} reaches its peers"), STEP_TIMEOUT, || {
            let answer = self.machines[host].run("redlatch -o json doctor").json();
            answer["peers"].as_array()?.iter().all(|it| it["answered"] == true).then_some(())
        });
    }

    /// The root has added a build and a repository before. Only its act has the two new texts.
    fn lose_sentinel_and_actuator(&mut self, page: &Page<'_>) {
        let policy = "redlatch-sentinel --config /etc/redlatch/sentinel.toml config policy";
        self.machines["sentinel"].done(&format!(
            r#"cd /etc/redlatch && cp builds.txt /srv && {policy} > /srv/old && sed -i 's|^allowed = .|&"web:refs/",|' sentinel.toml && {policy} > /srv/new"#
        ));
        self.machines["olga"].done(
            "cd /srv && redlatch root draft --sentinel-builds-file builds.txt --add-sentinel-build /bin/sh \
             --sentinel-policy-file old --add-sentinel-policy new --reason upgrade --out act.toml",
        );
        self.types(VAULT, SIGN);
        self.types("olga", BRING);
        self.retries("olga", SAVE);

        let names = ["sentinel", "actuator"];
        let draft = format!("root draft {}", self.burn(&names));
        self.install_act(&draft, &names);
        self.machines["new-sentinel"]
            .done(&format!("{policy} | cmp - /srv/new && cmp /etc/redlatch/builds.txt /srv/builds.txt.new"));
        for (host, timer) in [("new-actuator", "actuator's timer"), ("new-sentinel", "sentinel's timer")] {
            self.running.insert(timer, self.machines[host].start(firewall::TIMER, "firewall.log"));
        }
        self.types("olga", BRING);
        self.types("olga", BRING);
        self.retries("olga", "redlatch upgrade check");
        self.machines["olga"].run(&format!("redlatch {draft}")).assert_exit(2, &["nothing would change"]);
        // Ben has run no command since the founding.
        self.retries("ben", "redlatch red raise --scope repository:demo --reason 'a drill'");
        self.end_the_stop(page);
        self.land_and_audit(page, "stop-path");
    }

    fn lose_two_nodes_with_their_verifiers(&mut self, page: &Page<'_>) {
        self.retries("olga", SAVE);
        let published = self.machines[GIT].done(&format!("git -C {BARE} rev-parse {RECEIPTS}"));
        let names = ["n2", "n3", "v2", "v3"];
        let draft = format!("recover draft /srv/backup {}", self.burn(&names));
        self.types("olga", "redlatch recover collect /srv/backup");
        let incomplete = self.ask("recover draft /srv/backup --replace v2.enrol --reason burnt --out incomplete.toml");
        assert_eq!(incomplete["must_replace"], json!(["verifier/v3"]), "{incomplete}");
        self.install_act(&draft, &names);
        self.running.remove("n1");
        for host in ["new-n2", "new-n3", "n1"] {
            self.retries(host, "redlatch restore /srv/backup /srv/act --yes");
            self.start_unit("node", host);
        }
        self.end_the_stop(page);
        self.land_and_audit(page, "recovered");
        self.machines[GIT].done(&format!("git -C {BARE} merge-base --is-ancestor {published} {RECEIPTS}"));
        self.assert_doctor_reaches_every_peer("v1");
    }

    /// Only two witnesses are left.
    fn lose_a_node_with_two_verifiers(&mut self, page: &Page<'_>) {
        self.retries("olga", SAVE);
        // Ben's configuration names no other running node.
        self.types("ben", "redlatch governance");
        let names = ["n1", "v1", "v4"];
        let draft = format!("root draft {}", self.burn(&names));
        self.retries("olga", "redlatch governance");
        self.install_act(&draft, &names);
        self.types("new-n1", "redlatch restore /srv/backup /srv/backup/act --yes");
        self.start_unit("node", "new-n1");
        self.types("olga", BRING);
        self.end_the_stop(page);
        self.land_and_audit(page, "two-verifiers");
        let audit = self.types(GIT, &format!("redlatch audit main --source {BARE} --policy /srv/trust-policy.txt"));
        assert!(["verifier/v2", "verifier/v4"].iter().all(|it| audit.contains(it)), "{audit}");
        self.assert_doctor_reaches_every_peer("new-n2");
    }

    fn lose_runner_and_git_gate(&mut self, page: &Page<'_>) {
        self.running.remove("r1");
        for (role, name, folder, options) in [
            ("runner", "r1", "/etc/redlatch", format!("--repository demo=ssh://git.example.com{BARE}")),
            ("gate", GIT, GATE, format!("--data {GATE_STATE} --repo {BARE}")),
        ] {
            let enrol = format!("redlatch enrol {role} {name} --folder {folder}");
            self.machines[name].done(&format!("mkdir lost && mv /etc/redlatch/* /var/lib/redlatch* lost && {enrol}"));
            self.machines[name].done(&format!("cp {folder}/{name}.enrol /srv"));
            let admit = format!("redlatch admit /srv/{name}.enrol --replaces {name} --out /srv/admission");
            let mut waiting = self.machines["olga"].start(&admit, &format!("{name}.log"));
            self.anna_approves(page);
            self.anna_approves(page);
            assert_eq!(waiting.wait("the admission ends").code(), Some(0), "{}", waiting.output());
            let fingerprint = fingerprint_option(&self.types("olga", &admit));
            self.answers(name, &format!("redlatch install /srv/admission --folder {folder} {options}"), &fingerprint);
        }
        self.start_host("runner", "r1");
    }

    /// The authority renews a certificate that the party has signed itself. A repeated `install` keeps it.
    fn renew_the_new_sentinel(&mut self) {
        let host = &self.machines["new-sentinel"];
        host.done("cp /etc/redlatch/sentinel.enrol /etc/redlatch/genesis.cbor /srv");
        let issue = "redlatch certificate issue sentinel.enrol --authority /media/a --organism genesis.cbor --days 400";
        self.types(VAULT, &format!("cd /srv && {issue} --out renewed"));
        let issued = "/srv/renewed/sentinel-sentinel.pem";
        host.done(&format!("redlatch certificate install {issued} && redlatch install /etc/redlatch/act"));
        host.done(&format!("cmp {issued} /etc/redlatch/tls/tls.pem"));
        self.running.remove("new-sentinel");
        self.start_unit("sentinel", "new-sentinel");
    }

    /// The founders neither disturb their successors, nor stand in for them.
    fn let_the_lost_servers_return(&mut self, page: &Page<'_>) {
        self.start_processes();
        for node in ["n2", "n3"] {
            self.retries("olga", &format!("bash -c ': < /dev/tcp/{node}.example.com/7401'"));
        }
        self.land_and_audit(page, "returned");
        self.retries("ben", "redlatch governance");
        let head = format!("git -C {BARE} rev-parse main");
        let before = self.machines[GIT].done(&head);
        for host in ["new-n1", "new-n2", "new-n3"] {
            self.running.remove(host);
        }
        self.retries("olga", "! redlatch --deadline 3 governance");
        commit(&self.machines["robin"], "refused");
        let landing = self.machines["robin"].run(&LAND.replace("--evidence receipt", "--deadline 3"));
        // The last node that the client tries either has a replaced key, or does not answer.
        assert!(matches!(landing.code, Some(3 | 4)), "{landing:#?}");
        assert_eq!(self.machines[GIT].done(&head), before);
        self.types("ben", "redlatch red raise --scope everything --reason 'no node runs'");
    }
}

#[test]
fn every_server_is_replaced_with_new_keys_and_the_lost_ones_permit_nothing() {
    let mut story = Story::begin();
    let browser = story.network.browser();
    let page = browser.page();
    story.enrol();
    let passkey = story.create_passkeys(&page, "anna");
    story.create_passkeys(&page, "ben");
    story.install(&story.plan_and_sign());
    for (role, name, _) in super::HOSTS {
        story.start_unit(role, name);
    }
    story.begin_journal();
    let (_console, url) = story.open_page("anna", &format!("redlatch console --repository demo={BARE}"), "console.log");
    page.open(&url);
    page.add_credential(&page.add_authenticator(false), &passkey);
    for name in RUNNERS {
        story.start_host("runner", name);
    }
    story.land_with_approval(&page);
    story.decide(&page, r#"redlatch propose check test --repository demo --runner r1 --command "make test""#);
    story.land_and_audit(&page, "founded");

    story.lose_sentinel_and_actuator(&page);
    story.lose_two_nodes_with_their_verifiers(&page);
    story.lose_a_node_with_two_verifiers(&page);
    story.lose_runner_and_git_gate(&page);
    story.renew_the_new_sentinel();
    story.let_the_lost_servers_return(&page);
}
