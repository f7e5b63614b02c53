//! Missions that run by themselves, with scripted workers and reviewers in real sandboxes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;

use redlatch_fakes::model;
use redlatch_journal::evidence::CaseLedger;
use serde_json::json;

use super::*;

const KEY: &str = "sk-0123456789abcdef";
const APPROVE: &str = r#"echo '{"verdict": "APPROVE", "summary": "fine"}'"#;

/// An organism with a runner, two workers and a reviewer. Each agent runs the script `signals/NAME.sh`.
struct Crew {
    services: BTreeMap<&'static str, Runner>,
    clone: Checkout,
    organism: Organism,
}

impl Crew {
    fn start(what: &str) -> Crew {
        let (organism, clone) = checked_organism(what, &[]);
        let key = organism.file("provider.key", &format!("{KEY}\r\n"));
        std::fs::set_permissions(key, PermissionsExt::from_mode(0o600)).expect("own");
        for name in ["first", "second", "reviewer"] {
            clone.json("operator", &format!("admit {name} --new agent"));
        }
        let services = BTreeMap::new();
        let mut crew = Crew { services, clone, organism };
        for name in ["runner", "first", "second"] {
            crew.start_service(name);
        }
        crew.clone.run(&crew.proposal("")).assert_exit(2, &["reviewer"]);
        crew.start_service("reviewer");
        crew.script("reviewer", APPROVE);
        crew
    }

    fn start_service(&mut self, name: &'static str) {
        let section = format!(
            "[{}]\ncommand = 'sh {}'\naccepts_delegation = {}\nbrain_seconds = 120\n\
             key_files.API_KEY = '{}'\n[sandbox]\nprivate_addresses = ['127.0.0.1']\n",
            if name == "reviewer" { name } else { "worker" },
            self.organism.path(&format!("signals/{name}.sh")),
            name == "second",
            self.organism.path("provider.key"),
        );
        let section = if name == "runner" { "" } else { &section };
        self.services.insert(name, Runner::start_with(&self.organism, name, name, section));
    }

    /// Starts the brain's service with a note on `check.sh`, and gives its address to the first worker.
    fn start_brain_with_note(&mut self, word: &str) -> Process {
        self.clone.json("operator", "admit brain --new brain");
        self.organism.propose_and_approve(&["brain", "--repository", "demo", "--path", "**"]);
        let folder = self.organism.organism_folder();
        let [clients, diagnostics] = [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port())));
        let mut brain = command(&binary("redlatch-brain"));
        brain.args(["serve", "--config"]).arg(folder.join("clients/brain/brain.toml"));
        brain.args([format!("--set=listen.clients={clients}"), format!("--set=listen.diagnostics={diagnostics}")]);
        let mut brain = Process::start(&mut brain, &folder.join("logs/brain.log"));
        for name in ["agent", "first"] {
            let file = folder.join(format!("clients/{name}/client.toml"));
            let old = std::fs::read_to_string(&file).expect("a client");
            std::fs::write(file, format!("brain = '{clients}'\n{old}")).expect("writable");
        }
        self.kill("first");
        self.start_service("first");
        brain.wait_ready("the brain", diagnostics);
        eventually("the note is stored", STEP_TIMEOUT, || {
            (self.clone.run(&format!("brain note {word} --on check.sh")).code == Some(0)).then_some(())
        });
        brain
    }

    fn kill(&mut self, name: &str) {
        self.services.remove(name).expect("running").process.kill();
    }

    /// Kills the leader and all services, and starts them again.
    fn restart_all(&mut self) {
        let leader = leader(&self.organism);
        self.organism.kill(leader);
        for (_, mut service) in std::mem::take(&mut self.services) {
            service.process.kill();
        }
        self.organism.start_again(leader);
        for name in ["first", "runner", "reviewer"] {
            self.start_service(name);
        }
    }

    /// In a script, `told TEXT` says whether the prompt has that text.
    fn script(&self, name: &str, text: &str) {
        let text = format!("set -e\ntold() {{ grep -qF \"$1\" $REDLATCH_PROMPT; }}\n{text}\n");
        self.organism.file(&format!("signals/{name}.sh"), &text);
    }

    /// A line that waits for [`Crew::release`].
    fn hold(&self, signal: &str) -> String {
        let file = self.organism.path(&format!("signals/{signal}"));
        format!("echo holds {signal}; until [ -e {file} ]; do sleep 0.1; done")
    }

    fn release(&self, signal: &str) {
        self.organism.file(&format!("signals/{signal}"), "");
    }

    /// The command that proposes one step with work, and with these further keys.
    fn proposal(&self, keys: &str) -> String {
        let brief = format!(
            "goal = 'a feature'\n[[steps]]\nland = 'main'\nwork = 'Add the feature'\n{keys}\n\
             [[steps]]\nphase = 'acceptance'\ncommand = 'ls feature'\n"
        );
        format!("mission new {}", self.organism.file("brief.toml", &brief))
    }

    fn begin(&self, mission: &str, keys: &str) {
        self.clone.json("agent", &self.proposal(keys));
        self.clone.json("approver", &format!("mission confirm {mission} --yes"));
    }

    fn cancel(&self, mission: &str) {
        self.clone.json("approver", &format!("mission close {mission} --outcome cancelled --reason enough --yes"));
        self.watch(mission, "has ended");
    }

    /// Waits until `mission show` has this value.
    #[track_caller]
    fn wait_for(&self, mission: &str, pointer: &str, value: &str) -> Value {
        eventually(&format!("{pointer} is {value}"), 2 * STEP_TIMEOUT, || {
            let answer = self.clone.run(&format!("-o json mission show {mission}"));
            let shown = (answer.code == Some(0)).then(|| answer.json())?;
            let is_reached = shown.pointer(pointer).is_some_and(|it| it == value);
            assert!(is_reached || shown["next"] != "judge", "a founder is called: {:#}", shown["events"]);
            is_reached.then_some(shown)
        })
    }

    /// Waits until `mission watch` prints a text. Returns all that it has printed.
    fn watch(&self, mission: &str, text: &str) -> String {
        let (log, line) = (self.organism.file("watch.log", ""), format!("mission watch {mission}"));
        let mut watch = Landing(Process::start(&mut self.clone.command("approver", &line), Path::new(&log)));
        watch.wait_for(text);
        watch.0.output()
    }

    /// The workers have no grant, so a person decides each landing.
    fn approve_landing(&self, mission: &str) {
        self.wait_for(mission, "/run/phase", "merge_wait");
        let before = self.clone.landed("main");
        let sentence = format!("{mission} waits for approver or deputy to decide the landing");
        assert!(self.watch(mission, " approve ").contains(&sentence));
        self.clone.approve();
        eventually("the branch moves", STEP_TIMEOUT, || (self.clone.landed("main") != before).then_some(()));
    }
}

/// One member of each event of a kind, up to its first colon.
fn events<'a>(shown: &'a Value, change: &str, member: &str) -> Vec<&'a str> {
    let all = shown["events"].as_array().expect("a list").iter();
    let texts = all.filter(|it| it["change"] == change).filter_map(|it| it[member].as_str());
    texts.filter_map(|it| it.split([':', ' ', ';', ',']).next()).collect()
}

#[test]
fn work_lands_once_although_every_party_dies_in_every_phase() {
    let mut crew = Crew::start("runs-outages");
    let (base, own_key) = (crew.clone.landed("main"), crew.organism.organism_folder().join("clients"));
    let (work, check) = (crew.hold("work"), crew.hold("check"));
    let script =
        format!("[ ! -e {} ]; echo key $API_KEY; {work}; touch feature; echo '{check}' >held.test", own_key.display());
    crew.script("first", &script);
    crew.script(
        "reviewer",
        &format!("[ ! -e feature ]; told held.test; rm check.sh; {}; {APPROVE}", crew.hold("review")),
    );
    crew.clone.json("agent", &crew.proposal(""));
    crew.kill("first");
    crew.kill("second");
    crew.clone.json("approver", "mission confirm m1 --yes");

    crew.wait_for("m1", "/run/phase", "dispatching");
    crew.restart_all();
    let watched = crew.watch("m1", "holds work");
    assert!(watched.contains("key [masked]") && !watched.contains(KEY), "{watched}");
    crew.restart_all();
    crew.release("work");
    crew.wait_for("m1", "/run/phase", "gate");
    crew.services["runner"].wait_for_metric("redlatch_runner_running_count 1");
    crew.restart_all();
    crew.release("check");
    crew.watch("m1", "holds review");
    crew.restart_all();
    crew.release("review");
    crew.watch("m1", " approve ");
    crew.restart_all();

    // The fallback lands the reviewed commit, and starts no program.
    crew.kill("first");
    crew.start_service("second");
    crew.wait_for("m1", "/agent", "second");
    crew.start_service("first");
    crew.approve_landing("m1");
    let shown = crew.wait_for("m1", "/state", "complete");
    assert_eq!(events(&shown, "run_ended", "note"), ["lost"]);
    assert_eq!(events(&shown, "run_cleaned", "by"), ["first", "first"]);
    // A recovered journal can ask for the same reports again.
    let inbox = std::fs::read_dir(crew.organism.path("first/inbox"));
    assert_eq!(inbox.expect("a folder").count(), 2);
    for once in ["run_delivered", "run_approved", "landed"] {
        assert_eq!(events(&shown, once, "by").len(), 1, "{once}");
    }
    assert_eq!(crew.clone.landed("main^"), base);
    assert_eq!(shown["run"]["commit"], crew.clone.landed("main"));
}

#[test]
fn runs_learn_from_findings_and_obey_their_terms_and_a_red() {
    let mut crew = Crew::start("runs-findings");
    let setup = "ls >installed && env >>installed";
    crew.organism.propose_and_approve(&["check", "test", "--command", "sh check.sh", "--setup", setup]);
    a_panel_plans_and_a_delegate_lands_a_part(&crew);
    each_failure_is_a_finding_until_a_founder_is_called(&crew);
    a_red_ends_the_program_and_the_work_goes_on_after_the_reset(&crew);
    a_reviewer_shows_its_verdicts_only_after_persons_decide(&mut crew);
    only_an_intact_count_of_the_proven_leaves_is_used(&crew.clone);
    a_runner_that_cannot_demote_measures_no_agent(&crew);
}

#[test]
fn a_cancelled_mission_ends_after_its_worker_has_cleaned_and_claimed_the_reset() {
    let mut crew = Crew::start("runs-cancelled");
    let _brain = crew.start_brain_with_note("walrus");
    crew.script("first", &format!("if told walrus; then echo has the note; fi; {}", crew.hold("work")));
    crew.begin("m1", "[[steps]]\nphase = 'reset'\nread = 'token'\nexpected = 'absent'");
    let watched = crew.watch("m1", "holds work");
    assert!(watched.contains("has the note"), "{watched}");
    crew.clone.json("approver", "mission close m1 --outcome cancelled --reason unwanted --yes");
    crew.watch("m1", "run_cleaned");
    crew.wait_for("m1", "/next", "verify");
    crew.clone.json("runner", &format!("mission verify m1 --folder {}", crew.organism.path("signals")));
    assert_eq!(events(&crew.wait_for("m1", "/state", "cancelled"), "run_ended", "note"), ["interrupted"]);
}

#[test]
fn a_reviewer_spends_within_the_budget_and_its_failures_are_recorded() {
    let mut crew = Crew::start("runs-budget");
    let mut approval = model::completion(r#"{"verdict": "APPROVE", "summary": "fine"}"#, "stop");
    approval.1["usage"] = json!({"prompt_tokens": 9, "completion_tokens": 7});
    let (url, requests) = model::serve(vec![("401 No", json!({"error": "the key has expired"})), approval]);
    let priced = "prices.m = { input = 0, output = 1000000 }";
    // A new process tries at once.
    let restart = |crew: &mut Crew, prices: &str| {
        crew.kill("reviewer");
        let section =
            format!("[reviewer]\n{prices}\nmodel = {{ url = '{url}', model = 'm', output_tokens_max = 100 }}\n");
        crew.services.insert("reviewer", Runner::start_with(&crew.organism, "reviewer", "reviewer", &section));
    };
    restart(&mut crew, priced);
    let (registry, _downloads) = model::serve(vec![("200 OK", json!("a package")); 2]);
    let download = format!("curl -fsS -H 'content-length: 1' -d 1 {registry} >feature");
    crew.script("first", &format!("{download}; echo 'I am done.' >$REDLATCH_RESULT"));
    let host = registry.split('/').nth(2).expect("a host");
    crew.clone.run(&crew.proposal("")).assert_exit(2, &["set `budget`"]);
    let brief = format!("goal = 'g'\nbudget = 99\n[[steps]]\nland = 'main'\nwork = 'w'\nhosts = ['{host}']");
    let brief = crew.organism.file("brief.toml", &brief);
    crew.clone.json("agent", &format!("mission new {brief}"));
    restart(&mut crew, "");
    crew.clone.json("approver", "mission confirm m1 --yes");
    crew.watch("m1", "has failed to answer: persons have confirmed calls within the budget");

    restart(&mut crew, priced);
    let shown = crew.wait_for("m1", "/next", "judge");
    assert_eq!(events(&shown, "run_ended", "note"), ["over_budget"]);
    assert_eq!(shown["usage"]["contacted"], json!([host]));
    assert_eq!(requests.try_iter().count(), 0);
    crew.clone.json("approver", "mission answer m1 --yes");
    crew.watch("m1", "has failed to answer: the model's provider answered with status 401 (the key has expired)");
    restart(&mut crew, priced);
    let shown = crew.wait_for("m1", "/run/phase", "merge_wait");
    assert_eq!([&shown["spent"], &shown["budget"]], ["7", "299"]);
    assert_eq!(shown["usage"]["contacted"], json!(["127.0.0.1", host]));
    crew.cancel("m1");
    a_worker_at_its_limit_in_tokens_keeps_its_change(&mut crew);
    crew.cancel("m2");
    a_sealed_verdict_needs_tokens_too(&mut crew);
}

fn a_sealed_verdict_needs_tokens_too(crew: &mut Crew) {
    let (url, requests) = model::serve(vec![("200 OK", json!({}))]);
    let section = format!("[reviewer]\ntokens_max = 1\nmodel = {{ url = '{url}', model = 'm' }}\n");
    crew.kill("reviewer");
    crew.services.insert("reviewer", Runner::start_with(&crew.organism, "reviewer", "reviewer", &section));
    let rule = "evidence --reviewer reviewer --hide-verdicts --for reviewer --reversal-window 0";
    crew.organism.propose_and_approve(&Vec::from_iter(rule.split(' ')));
    let author = Checkout { subject: "first".to_owned(), ..Checkout::of(&crew.organism, "author") };
    author.commit("one", "a line\n");
    let _landing = author.landing("--ask", "waiting for 1 approval");
    eventually("the limit refuses the call", STEP_TIMEOUT, || {
        crew.services["reviewer"].process.output().contains("the rest of `tokens_max`").then_some(())
    });
    assert_eq!(requests.try_iter().count(), 0);
}

/// The limit covers one call. The first attempt makes two, and does not end by itself.
fn a_worker_at_its_limit_in_tokens_keeps_its_change(crew: &mut Crew) {
    let (url, requests) = model::serve(vec![("200 OK", json!({})); 3]);
    let script = crew.organism.path("signals/first.sh");
    let section = format!("[worker]\ncommand = 'sh {script}'\ntokens_max = 200000\napi.url = '{url}'\n");
    crew.kill("first");
    crew.services.insert("first", Runner::start_with(&crew.organism, "first", "first", &section));
    crew.kill("reviewer");
    crew.start_service("reviewer");
    let call = r#"curl -fsS -d '{"model": "m"}' $ANTHROPIC_BASE_URL/v1/messages"#;
    crew.script("first", &format!("{call}; [ ! -e half ] || exec cp half feature; touch half; {call} || sleep 600"));
    crew.begin("m2", "");
    let shown = crew.wait_for("m2", "/next", "judge");
    assert!(shown["events"].to_string().contains("first has reached its `tokens_max`"), "{shown:#}");
    assert_eq!(requests.try_iter().count(), 1);
    crew.clone.json("approver", "mission answer m2 --yes");
    let shown = crew.wait_for("m2", "/run/phase", "merge_wait");
    assert_eq!(events(&shown, "run_ended", "note"), ["over_budget"]);
    assert_eq!(shown["budget"], "0");
}

fn a_panel_plans_and_a_delegate_lands_a_part(crew: &Crew) {
    let member = |plan| {
        format!(
            r#"if [ $REDLATCH_ROLE = member ]; then echo '{{"verdict": "APPROVE", "summary": "{plan}"}}'; exit; fi"#
        )
    };
    let first = r#"told 'both plans'
        if told 'deviation: shorter'; then touch feature; echo '{"carry_forward": ["mind the gap"]}'
        else echo '{"delegate": {"work": "check.sh", "paths": ["manual"]}}'; fi >$REDLATCH_RESULT"#;
    let second = r#"grep -qF '"task":"check.sh"' $REDLATCH_PACKET; told 'FAILED $it'
        echo "read context $(grep -A1 '^context ' $REDLATCH_PROMPT | tail -n 1 | tr -d '\n' | sha256sum)"
        printf 'a\0b' >manual; echo '{"deviations": ["shorter"]}' >$REDLATCH_RESULT"#;
    let chair = r#"told 'plan a'; told 'plan b'; echo '{"verdict": "APPROVE", "summary": "both plans", "findings": ["they fit"]}'"#;
    crew.script("first", &format!("{}\n{first}", member("plan a")));
    crew.script("second", &format!("{}\n{second}", member("plan b")));
    crew.script("reviewer", &format!("if [ $REDLATCH_ROLE = chair ]; then {chair}; else {APPROVE}; fi"));
    crew.begin("m1", "panel = ['first', 'second']");
    crew.wait_for("m1", "/run/worker", "second");
    crew.approve_landing("m1");
    crew.wait_for("m1", "/run/worker", "first");
    crew.approve_landing("m1");
    crew.wait_for("m1", "/next", "judge");
    crew.clone.json("approver", "mission answer m1 --yes");
    let shown = crew.wait_for("m1", "/state", "complete");
    assert_eq!(events(&shown, "run_delivered", "by"), ["second", "first"]);
    the_log_names_the_context_that_the_program_has_read(crew, &shown);
}

/// The delegated task is the name of a file, so the brain has put that file into the prompt.
fn the_log_names_the_context_that_the_program_has_read(crew: &Crew, shown: &Value) {
    let digest_after = |text: &str, words: &str| {
        let (_, rest) = text.split_once(words).expect(words);
        rest[..64].to_owned()
    };
    let mut events = shown["events"].as_array().expect("a list").iter();
    let delivered = events.find(|it| it["change"] == "run_delivered");
    let log = digest_after(&delivered.expect("an event").to_string(), "check log ");
    let log = crew.clone.run(&format!("check log {log}")).out;
    assert_eq!(digest_after(&log, "the prompt has the brain's context "), digest_after(&log, "read context "));
}

fn each_failure_is_a_finding_until_a_founder_is_called(crew: &Crew) {
    let base = crew.clone.landed("main");
    // The check's setup has seen neither the key nor an earlier attempt, and its file is no part of the change.
    crew.script(
        "first",
        "told 'mind the gap'; grep -q check.sh installed; if grep -e API_KEY -e broken.test installed; then exit 1; fi
        if told 'be polite'; then true
        elif told 'FAILED broken.test'; then rm broken.test
        elif told 'outside the permitted'; then echo false >broken.test; echo more >feature
        else echo >check.sh; fi",
    );
    crew.script("reviewer", r#"echo '{"verdict": "CHANGE", "summary": "no", "findings": ["be polite"]}'"#);
    // The second worker gets the change of the first one, and takes it back.
    crew.script("second", "git reset -q --hard; told 'a key of the provider' || echo $API_KEY >feature");
    crew.begin("m2", "paths = ['feature', '*.test']\nattempts = 6");
    let shown = crew.wait_for("m2", "/next", "judge");
    assert_eq!(
        events(&shown, "run_ended", "note"),
        ["forbidden_path", "check_failed", "program_failed", "no_progress", "change_requested", "no_progress"]
    );
    assert_eq!(events(&shown, "run_started", "by"), ["first", "first", "second", "second", "first", "first"]);
    assert_eq!(crew.clone.landed("main"), base);
    wait_until_clean(crew, "m2");
}

fn wait_until_clean(crew: &Crew, mission: &str) -> Value {
    eventually("nothing of the runs remains", STEP_TIMEOUT, || {
        let shown = crew.clone.json("approver", &format!("mission show {mission}"));
        (events(&shown, "run_cleaned", "by").len() == events(&shown, "run_started", "by").len()).then_some(shown)
    })
}

fn a_red_ends_the_program_and_the_work_goes_on_after_the_reset(crew: &Crew) {
    crew.script("second", &format!("told say-please; setsid sleep 600 & {}; echo please >feature", crew.hold("work")));
    crew.script("reviewer", APPROVE);
    crew.clone.json("approver", "mission answer m2 --yes --reason say-please");
    crew.watch("m2", "holds work");
    crew.clone
        .run("mission delegate m2 --work part --path feature")
        .assert_exit(2, &["first takes no delegated tasks"]);
    crew.clone.json("operator", "red raise --scope repository:demo --reason drill");
    let shown = wait_until_clean(crew, "m2");
    assert_eq!(events(&shown, "run_ended", "note").last(), Some(&"stopped"));
    assert_eq!(shown["run"]["phase"], "failed");

    crew.release("work");
    crew.organism.wait_until_stops_end("after the drill");
    crew.organism.propose_and_approve(&["reset", "--cause", "drill"]);
    crew.wait_for("m2", "/run/phase", "merge_wait");
    let watched = crew.watch("m2", " approve ");
    let sentence = watched.lines().find(|it| it.contains("to decide the landing")).expect(&watched);
    for view in ["next", "show"] {
        assert!(crew.clone.run(&format!("mission {view} m2")).out.contains(sentence), "{view}");
    }
    assert_eq!(crew.clone.json("agent", "mission next m2")["who"][0], "approver");
    crew.approve_landing("m2");
    crew.wait_for("m2", "/state", "complete");
}

/// Waits until the journal has this many acts of one kind about evidence. Returns them.
fn evidence(crew: &Crew, act: &str, count: usize) -> Vec<Value> {
    eventually(&format!("{count} times {act}"), STEP_TIMEOUT, || {
        let leaves = crew.clone.run("-o json journal tail --from 0").out;
        let leaves = leaves.lines().filter_map(|it| serde_json::from_str::<Value>(it).ok());
        let acts = Vec::from_iter(leaves.map(|it| it["fields"].clone()).filter(|it| it["act"] == act));
        (acts.len() == count).then_some(acts)
    })
}

fn a_reviewer_shows_its_verdicts_only_after_persons_decide(crew: &mut Crew) {
    crew.clone.json("operator", "admit mute --new runner");
    let rule = "evidence --reviewer reviewer --hide-verdicts --for reviewer --reversal-window 0";
    crew.organism.propose_and_approve(&Vec::from_iter(rule.split(' ')));
    // This agent has no grant.
    let author = Checkout { subject: "first".to_owned(), ..Checkout::of(&crew.organism, "author") };
    author.commit("one", "early line\n");
    author.commit("two", "late line\n");
    crew.script(
        "reviewer",
        r#"[ -e feature ]; [ ! -e one ]; told '+early line'; told '+late line'; told 'first, commits'
        echo '{"verdict": "CHANGE", "summary": "hidden words"}'"#,
    );
    let landing = author.landing("--ask", "waiting for 1 approval");
    evidence(crew, "seal", 1);
    let log = crew.services["reviewer"].process.output();
    crew.kill("reviewer");
    evidence(crew, "reveal", 0);
    let readable = log + &author.approve();
    assert!(!readable.contains("hidden words"), "{readable}");
    landing.assert_exit(0, &[]);
    // After a restart the reviewer shows the stored verdict, and does not ask its program again.
    crew.script("reviewer", APPROVE);
    crew.start_service("reviewer");
    assert_eq!(evidence(crew, "reveal", 1)[0]["detail"], "CHANGE");

    author.commit("three", "wrong\n");
    let landing = author.landing("--ask", "waiting for 1 approval");
    let seals = evidence(crew, "seal", 2);
    let intent = seals[1]["about"].as_str().expect("an intent");
    for person in ["approver", "deputy"] {
        author.json(person, &format!("decline {intent} --reason wrong --yes"));
    }
    landing.assert_exit(REFUSED, &[]);
    assert_eq!(evidence(crew, "reveal", 2)[1]["detail"], "APPROVE");
    let shown = author.json("operator", "autonomy reviewer");
    let counts = ["cases", "approvals", "errors"].map(|it| shown["standings"][0][it].as_str());
    assert_eq!(counts, ["2", "1", "1"].map(Some), "{shown:#}");
}

/// Plants a false report in the stored count. The answer has it only if the tool continues from the file.
fn only_an_intact_count_of_the_proven_leaves_is_used(clone: &Checkout) {
    let path = clone.organism.join("clients/operator/state/count");
    let stored = std::fs::read(&path).expect("a stored count");
    let (old_digest, rest) = stored.split_at(32);
    let (label, ledger) = rest.split_at(rest.iter().position(|it| *it == b'\n').expect("a label") + 1);
    let mut ledger = CaseLedger::from_bytes(ledger).expect("a ledger");
    ledger.cases.false_reports.push((1, "planted".parse().expect("a name")));
    let is_used = |ledger: &CaseLedger, digest: Option<&[u8]>| {
        let rest = [label, &ledger.to_bytes()].concat();
        let intact = redlatch_types::Digest::of(&rest);
        std::fs::write(&path, [digest.unwrap_or(&intact.0), &rest].concat()).expect("writable");
        let answer = clone.json("operator", "autonomy reviewer");
        assert_eq!(answer["standings"][0]["cases"], "2");
        answer["hints"].to_string().contains("planted")
    };
    assert!(is_used(&ledger, None));
    assert!(!is_used(&ledger, Some(old_digest)), "damaged");
    for other_leaves in [1, 10_000] {
        for _ in 0..other_leaves {
            ledger.state.log.frontier.append(redlatch_types::Digest::of(b"another leaf"), &mut Vec::new());
        }
        assert!(!is_used(&ledger, None), "no prefix of the journal");
    }
    let repaired = std::fs::read(&path).expect("a stored count");
    assert!(!String::from_utf8_lossy(&repaired).contains("planted"));
}

fn a_runner_that_cannot_demote_measures_no_agent(crew: &Crew) {
    let file = crew.organism.organism_folder().join("clients/mute/client.toml");
    let text = std::fs::read_to_string(&file).expect("a client");
    std::fs::write(file, text.replace("\nsentinel =", "\n# sentinel =")).expect("writable");
    let mute = Runner::start(&crew.organism, "mute", "mute");
    mute.wait_for_metric("redlatch_runner_is_measuring_failed 1\n");
    let (_, readiness) = mute.page("/readyz").expect("an answer");
    assert!(readiness.contains("`sentinel` is not set"), "{readiness}");

    let log = crew.organism.file("restore.log", "");
    let _proposal = Process::start(&mut crew.clone.command("operator", "propose grant restore"), Path::new(&log));
    mute.wait_for_metric(r#"redlatch_runner_jobs_total{end="unreported"} 1"#);
    assert_eq!(evidence(crew, "measure", 1)[0]["by"], "runner");
}
