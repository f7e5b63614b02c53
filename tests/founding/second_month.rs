//! The founded organism lives through docs/operate/second-month.md while its agent lands commits. It ends with a backup
//! and a recovery.

use std::sync::atomic::{AtomicBool, Ordering};

use super::*;

/// The hosts that join.
pub(super) const HOSTS: [&str; 5] = ["n4", "v5", "build", "coder", "critic"];
const WEB: &str = "/srv/git/web.git";
const WEB_GATE: &str = "/etc/redlatch/gate-web";
const EFFECTOR: &str = "/etc/redlatch/effector";

/// Ends the agent's landings, also if the test fails.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Story {
    /// `doctor` also judges the organism, which one late beat makes unavailable for a moment.
    fn wait_until_sound(&self, host: &str) {
        eventually("doctor finds nothing", STEP_TIMEOUT, || {
            (self.machines[host].run("redlatch doctor").code == Some(0)).then_some(())
        });
    }

    pub(super) fn live_through_the_second_month(&mut self, page: &Page<'_>) {
        let people = [("sam", Link::People)];
        for (name, link) in HOSTS.map(|it| (it, Link::Host)).into_iter().chain(people) {
            self.machines.insert(name, self.network.machine(name, link));
        }
        self.decide(page, "redlatch propose grant restore");
        // The load has machines of its own, because the story changes those of the others.
        let [robin, ci] = ["robin", "ci"].map(|it| self.machines.remove(it).expect("a machine"));
        let is_over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let stop = Stop(&is_over);
            let load = scope.spawn(|| {
                let numbers = (0..).take_while(|_| !is_over.load(Ordering::Relaxed));
                numbers.map(|it| land_quietly(&robin, &ci, &format!("load-{it}"))).count()
            });
            self.decide(page, "redlatch propose grant renew robin --budget 2000 --daily-budget 500");
            self.add_agent(page, &ci);
            self.add_person(page);
            self.add_repository(page, &robin, &ci);
            self.replace_node(page);
            drop(stop);
            assert!(load.join().expect("every commit lands") > 0);
        });
        self.replace_verifier(page);
        self.assert_firewalls_follow_the_roster();
        land_quietly(&robin, &ci, "with-v5");
        self.renew_and_revoke(page);
        self.require_check(page, &robin);
        self.assert_typed("docs/operate/second-month.md");
        self.guard_a_call(page, &robin);
        self.run_a_mission(page, &robin);
        self.recover(page);
        land_checked(&robin, "recovered");
    }

    /// Olga proposes a change, and Anna approves it. Returns when it is in force.
    #[track_caller]
    pub(super) fn decide(&self, page: &Page<'_>, command: &str) {
        self.types("olga", command);
        self.anna_approves(page);
        let intent = self.approved.borrow().last().cloned().expect("approved");
        eventually(command, STEP_TIMEOUT, || {
            (self.ask(&format!("intent show {intent}"))["state"] == "in_force").then_some(())
        });
    }

    /// Enrols a party, and sends its file to Olga. Returns its fingerprint.
    pub(super) fn enrol_newcomer(&self, machine: &str, command: &str, file: &Path) -> String {
        let shown = self.types(machine, command);
        self.send(file, "olga", file.file_name().and_then(|it| it.to_str()).expect("a name"));
        fingerprint(&shown).to_owned()
    }

    /// Olga admits a party whose fingerprint Anna sees, and sends the file back. Returns the option for `install`.
    #[track_caller]
    pub(super) fn admit(&self, page: &Page<'_>, (name, machine): (&str, &str), options: &str, seen: &str) -> String {
        let command = format!("redlatch admit {name}.enrol {options}");
        let mut admit = self.machines["olga"].start(&command, &format!("admit-{}.log", self.approved.borrow().len()));
        self.anna_approves_if(page, seen);
        assert_eq!(admit.wait("the admission ends").code(), Some(0), "{}", admit.output());
        self.remember("olga", &command, &admit.output());
        let file = format!("{name}.admission");
        self.send(&self.machines["olga"].home().join(&file), machine, &file);
        fingerprint_option(&admit.output())
    }

    pub(super) fn own_file(&self, name: &str) -> PathBuf {
        self.machines[name].home().join(format!("redlatch/{name}.enrol"))
    }

    fn add_agent(&self, page: &Page<'_>, ci: &Machine) {
        let seen = self.enrol_newcomer("sam", "redlatch enrol agent sam --folder ~/redlatch", &self.own_file("sam"));
        let fingerprint = self.admit(page, ("sam", "sam"), "", &seen);
        self.answers("sam", "redlatch install sam.admission --folder ~/redlatch", &fingerprint);
        let sam = &self.machines["sam"];
        attest(sam, ci, &commit(sam, "first"), "");
        let land = LAND.replace("heads/main", "heads/sam");
        sam.run(&land).assert_exit(3, &["--ask"]);
        self.land_by_persons(page, sam, &land.replace(" land ", " land --ask "));
    }

    fn land_by_persons(&self, page: &Page<'_>, agent: &Machine, command: &str) -> String {
        let mut landing = agent.start(&format!("{command} --verbose"), "ask.log");
        let intent = eventually("the verifiers advise", STEP_TIMEOUT, || {
            let output = landing.output();
            let intent = output.split("frozen          intent ").nth(1)?.get(..64)?;
            let report = self.ask(&format!("intent show {intent}"));
            let advice = report["advice"].as_array()?.iter();
            (advice.filter(|it| it["verdict"] == "APPROVE").count() == 4).then(|| intent.to_owned())
        });
        page.open(&format!("{CONSOLE}/intents/{intent}"));
        page.evaluate("document.querySelector('#read-elsewhere')?.click() ?? null");
        page.click("#approve");
        assert_eq!(landing.wait("the commit lands").code(), Some(0), "{}", landing.output());
        self.approved.borrow_mut().push(intent);
        self.typed.borrow_mut().add(command, String::new());
        landing.output()
    }

    fn add_person(&self, page: &Page<'_>) {
        let seen =
            self.enrol_newcomer("cleo", "redlatch enrol person cleo --folder ~/redlatch", &self.own_file("cleo"));
        let fingerprint = self.admit(page, ("cleo", "cleo"), "passkeys/cleo-laptop.key passkeys/cleo-phone.key", &seen);
        self.answers("cleo", "redlatch install cleo.admission --folder ~/redlatch", &fingerprint);
    }

    fn add_repository(&self, page: &Page<'_>, robin: &Machine, ci: &Machine) {
        self.machines[GIT].done(&format!("git init -q --bare --template= {WEB}"));
        let file = self.machines[GIT].settings().join("gate-web/web-gate.enrol");
        let seen = self.enrol_newcomer(GIT, &format!("redlatch enrol gate web-gate --folder {WEB_GATE}"), &file);
        let fingerprint =
            self.admit(page, ("web-gate", GIT), &format!("--repository web={WEB} --for robin --for ci"), &seen);
        let install = format!("redlatch install web-gate.admission --repo {WEB}");
        self.answers(GIT, &install, &fingerprint);
        let who = "-c user.name=robin -c user.email=robin@example.com";
        let head = robin.done(&format!("git init -q -b main web && cd web && printf 'test:\\n' > Makefile && git add . && git {who} commit -q -m first && git rev-parse HEAD"));
        attest(robin, ci, &head, "web");
        let land = format!(
            "redlatch land --ask --repo ssh://git.example.com{WEB} --ref main --source web --commit HEAD --evidence web.receipt"
        );
        let shown = self.land_by_persons(page, robin, &land);
        assert!(shown.contains("refs/heads/main of web"), "{shown}");
    }

    pub(super) fn start_host(&mut self, role: &str, name: &'static str) {
        let line = format!("redlatch-{role} --config /etc/redlatch/{role}.toml");
        self.running.insert(name, self.machines[name].start(&line, "service.log"));
    }

    /// Enrols, admits and starts a host in the place of one that has died.
    fn replace(&mut self, page: &Page<'_>, role: &str, [old, new]: [&'static str; 2], options: &str) {
        self.running.remove(old);
        let enrol = format!("redlatch enrol {role} {new} --address {new}.example.com --domain b");
        let seen = self.enrol_newcomer(new, &enrol, &self.machines[new].settings().join(format!("{new}.enrol")));
        let fingerprint = self.admit(page, (new, new), &format!("--replaces {old}"), &seen);
        self.answers(new, &format!("redlatch install {new}.admission {options}"), &fingerprint);
        self.start_host(role, new);
    }

    fn replace_node(&mut self, page: &Page<'_>) {
        self.replace(page, "node", ["n2", "n4"], "");
        eventually("n4 has taken the place of n2", STEP_TIMEOUT, || {
            let status = self.ask("status");
            let voters = status["nodes"].as_array()?.iter().map(|it| json!([it["name"], it["standing"]]));
            let expected = ["n1", "n3", "n4"].map(|it| json!([it, "voter"]));
            voters.eq(expected).then_some(())
        });
        for host in ["n1", "v1", "sentinel"] {
            // A follower has the proof of the removal a moment after the leader.
            eventually(&format!("{host} calls n4 and not n2"), STEP_TIMEOUT, || {
                let peers = self.machines[host].run("redlatch -o json doctor").json()["peers"].to_string();
                (peers.contains("node/n4") && !peers.contains("node/n2")).then_some(())
            });
        }
    }

    fn replace_verifier(&mut self, page: &Page<'_>) {
        self.replace(page, "verifier", ["v2", "v5"], &format!("--repository demo={BARE}"));
        self.await_quorum_key();
        self.machines["olga"].done("redlatch upgrade check");
    }

    /// Waits for a key of the verifiers. Meanwhile, starts each one again that ends, as its unit does.
    fn await_quorum_key(&mut self) {
        eventually("the verifiers have a key", STEP_TIMEOUT, || {
            for name in ["v1", "v3", "v4", "v5"] {
                if self.running.get_mut(name).and_then(Process::ended).is_some() {
                    self.start_host("verifier", name);
                }
            }
            (self.ask("key status")["confirmed"] == true).then_some(())
        });
    }

    fn require_check(&mut self, page: &Page<'_>, robin: &Machine) {
        let file = self.machines["build"].settings().join("build.enrol");
        let seen = self.enrol_newcomer("build", "redlatch enrol runner build", &file);
        let fingerprint = self.admit(page, ("build", "build"), "--repository demo", &seen);
        let install = format!("redlatch install build.admission --repository demo=ssh://git.example.com{BARE}");
        self.answers("build", &install, &fingerprint);
        self.start_host("runner", "build");
        self.decide(page, r#"redlatch propose check test --repository demo --runner build --command "make test""#);
        land_checked(robin, "checked");
        self.wait_until_sound("build");
    }

    /// A worker and a reviewer join as in docs/operate/runner.md. Anna confirms their mission, and decides its landing.
    fn run_a_mission(&mut self, page: &Page<'_>, robin: &Machine) {
        let reviewer = r#"--reviewer 'echo "{\"verdict\": \"APPROVE\", \"summary\": \"fine\"}"'"#;
        for (name, role) in [("coder", "--worker 'echo new >feature'"), ("critic", reviewer)] {
            let file = self.machines[name].settings().join(format!("{name}.enrol"));
            let seen = self.enrol_newcomer(name, &format!("redlatch enrol agent {name}"), &file);
            let fingerprint = self.admit(page, (name, name), "--repository demo", &seen);
            let install =
                format!("redlatch install {name}.admission --repository demo=ssh://git.example.com{BARE} {role}");
            self.answers(name, &install, &fingerprint);
            self.start_host("runner", name);
        }
        let brief = "goal = 'a feature'\n[[steps]]\nplace = 'demo'\nland = 'main'\nwork = 'Add it'\n\
                     [[steps]]\nphase = 'acceptance'\nplace = 'demo'\ncommand = 'ls feature'\n";
        robin.done(&format!("echo \"{brief}\" >brief.toml"));
        eventually("both services ask for work", STEP_TIMEOUT, || {
            let answer = robin.run("redlatch mission new brief.toml");
            (answer.code == Some(0)).then_some(())
        });
        page.open(&format!("{CONSOLE}/missions/m1"));
        page.wait_for_text("main", "critic");
        page.click("[data-answer=confirm]");
        page.wait_for_text("#outcome", "confirmed: recorded as event");
        robin.run("timeout 300 redlatch mission watch m1").assert_exit(3, &[]);
        self.anna_approves_if(page, "coder");
        eventually("the mission completes", STEP_TIMEOUT, || {
            (self.ask("mission show m1")["state"] == "complete").then_some(())
        });
        robin.done("cd work && git pull -q origin main && ls feature");
        for name in ["coder", "critic"] {
            self.wait_until_sound(name);
            self.running.remove(name);
        }
    }

    /// The steps of docs/guides/calls.md. Anna reads the definition in the console.
    fn guard_a_call(&self, page: &Page<'_>, robin: &Machine) {
        let host = &self.machines["build"];
        let enrol = format!("redlatch enrol effector deployer --folder {EFFECTOR}");
        let seen = self.enrol_newcomer("build", &enrol, &host.settings().join("effector/deployer.enrol"));
        let fingerprint =
            self.admit(page, ("deployer", "build"), "--realm ops=build.example.com:7810 --for robin", &seen);
        // The program says hello only if it cannot read the credential of another action.
        let command = format!(r#"["sh", "-c", "cat {EFFECTOR}/credentials/token 2>&- || echo $0", "<hello>"]"#);
        let definition = format!(r#"[actions.greet]\nresource = "calls/greet"\ncommand = {command}\n"#);
        host.done(&format!("printf '{definition}' >actions.toml && echo secret >token"));
        self.answers(
            "build",
            "redlatch install deployer.admission --action actions.toml --credential token",
            &fingerprint,
        );
        host.done(&format!("cmp token {EFFECTOR}/credentials/token"));
        let _effector = host.start(&format!("redlatch --config {EFFECTOR}/gate.toml effect serve"), "effector.log");
        eventually("the effector answers", STEP_TIMEOUT, || {
            robin.run("redlatch effect actions").out.contains("ops:calls/greet").then_some(())
        });
        let mut call = robin.start("redlatch effect call greet", "call.log");
        self.anna_approves_if(page, "<hello>");
        assert_eq!(call.wait("the call ends").code(), Some(0), "{}", call.output());
        assert!(call.output().contains("| <hello>"), "{}", call.output());
    }

    fn renew_and_revoke(&self, page: &Page<'_>) {
        let sam = &self.machines["sam"];
        let fingerprint = self.admit(page, ("sam", "sam"), "--renew --days 730", "");
        let shown = self.answers("sam", "redlatch install sam.admission --folder ~/redlatch", &fingerprint);
        assert!(shown.contains("tls/tls.pem"), "{shown}");
        self.decide(page, "redlatch propose subject scopes sam demo web");
        sam.done("redlatch governance");
        let mut stream = sam.start("redlatch journal tail --follow --from 0", "tail.log");
        eventually("Sam reads the journal", STEP_TIMEOUT, || stream.output().contains("bootstrapped").then_some(()));
        self.decide(page, "redlatch propose subject revoke sam");
        assert_ne!(stream.wait("the stream ends").code(), Some(0));
        sam.run("redlatch journal export copy").assert_exit(3, &["sam is revoked"]);
    }

    /// Two of the three nodes lose their disks, and the root begins a new history.
    fn recover(&mut self, page: &Page<'_>) {
        let olga = self.machines["olga"].home();
        self.types("olga", "redlatch snapshot save /srv/backup");
        for name in ["n1", "n3"] {
            self.running.remove(name);
            self.machines[name].done("rm -r /var/lib/redlatch/data");
        }
        self.types("olga", "redlatch recover collect /srv/backup");
        self.types("olga", "redlatch recover draft /srv/backup --reason burnt --out act.toml");
        self.send(&olga.join("act.toml"), VAULT, "act.toml");
        self.answers(VAULT, "redlatch root sign act.toml --key /media/a/root.key --out act.signed", "--yes");
        self.running.remove("n4");
        self.assert_firewalls_return_without_nodes_and_names();
        // The sentinel has stored Cleo's admission, so her stop needs no node.
        self.types("cleo", "redlatch red raise --scope repository:web --reason 'no node runs'");
        for name in ["n1", "n3", "n4"] {
            self.send(&self.machines[VAULT].home().join("act.signed"), name, "act.signed");
            self.answers(name, "redlatch restore /srv/backup act.signed --config /etc/redlatch/node.toml", "--yes");
            self.start_host("node", name);
        }
        self.end_the_recovery(page);
    }

    fn end_the_recovery(&mut self, page: &Page<'_>) {
        eventually("the stop path works again", STEP_TIMEOUT, || {
            for (role, name) in [
                ("verifier", "v1"),
                ("verifier", "v3"),
                ("verifier", "v4"),
                ("verifier", "v5"),
                ("sentinel", "sentinel"),
                ("actuator", "actuator"),
            ] {
                if self.running.get_mut(name).and_then(Process::ended).is_some() {
                    self.start_host(role, name);
                }
            }
            let status = self.ask("status");
            let is_complete = self.ask("red show")["outbox"]["open"] == json!([]);
            (status["history"] == "1" && status["stop_path_proven"] == true && is_complete).then_some(())
        });
        page.open(&format!("{CONSOLE}/stops"));
        page.wait_for_text("#live", "the holder of the root key");
        page.wait_for_text("#ended", "the first drill");
        self.decide(page, "redlatch propose reset --cause recovered");
        self.decide(page, "redlatch propose grant restore");
        self.await_quorum_key();
        self.machines["cleo"].done("redlatch governance");
        self.machines["sam"].run("redlatch governance").assert_exit(3, &["sam is revoked"]);
    }
}

/// The runner checks a commit in the agent's folder `work`, or in the one with this name.
fn attest(agent: &Machine, ci: &Machine, commit: &str, name: &str) {
    let (folder, receipt) = match name {
        "" => ("work", "receipt".to_owned()),
        name => (name, format!("{name}.receipt")),
    };
    let (clone, out) = (agent.home().join(folder), format!("{commit}.receipt"));
    ci.done(&format!(
        "redlatch gate attest --repo {} --commit {commit} --command 'make test' --out {out}",
        clone.display()
    ));
    agent.receive(&ci.home().join(out), &receipt);
}

/// The agent lands a commit without evidence, and the runner service checks it.
fn land_checked(robin: &Machine, name: &str) {
    commit(robin, name);
    let shown = robin.done(&format!(
        "cd work && git config remote.origin.url ssh://git.example.com{BARE} && redlatch land --verbose --ref main 2>&1"
    ));
    assert!(shown.contains("check test: passed on build"), "{shown}");
}
