//! The landing queue, with the real service of a gate.

mod outages;

use redlatch_client::client::request::RequestIdentity;
use redlatch_client::{Client, ClientConfig};
use redlatch_proto::v1::QueueRequest;
use redlatch_types::records::{BuildResult, CandidateBuild, LandingContents, QueueAct};
use redlatch_types::{Bytes, Digest};

use super::*;

/// Commits one file on the commit that the clone has fetched, and asks for its landing. Returns the request.
fn detach(clone: &Checkout, options: &str, file: &str, content: &str) -> String {
    clone.git("reset -q --hard origin/main");
    clone.commit(file, content);
    text(&clone.json(&clone.subject, format!("land --detach {options}").trim())["request"])
}

fn text(value: &Value) -> String {
    value.as_str().expect("a text").to_owned()
}

/// Waits until a request has this state.
#[track_caller]
fn until(clone: &Checkout, request: &str, state: &str) -> Value {
    eventually(state, STEP_TIMEOUT, || {
        let answer = Answer::of(&mut clone.command("operator", &format!("-o json queue show {request}")));
        let entry = (answer.code == Some(0)).then(|| answer.json())?;
        let is_open =
            ["gate", "checks", "behind", "reserved", "persons", "decision"].iter().any(|it| entry["state"] == *it);
        assert!(is_open || entry["state"] == state, "not {state}: {entry:#}");
        (entry["state"] == state).then_some(entry)
    })
}

/// Waits until `status` has this state, and its problems have all these words.
#[track_caller]
fn until_status(organism: &Organism, state: &str, words: &[&str]) {
    eventually(&format!("status {state}: {words:?}"), STEP_TIMEOUT, || {
        let status = organism.status();
        let problems = status["problems"].to_string();
        (status["state"] == state && words.iter().all(|it| problems.contains(it))).then_some(())
    });
}

fn try_to_approve(clone: &Checkout, id: &str) -> Answer {
    Answer::of(&mut clone.command("approver", &format!("approve {id} --yes")))
}

fn approve(clone: &Checkout, request: &str) -> String {
    let intent = text(&until(clone, request, "persons")["intent"]);
    try_to_approve(clone, &intent).assert_exit(0, &[]);
    intent
}

/// The subjects of the commits on `main` that the clone has not fetched, the oldest first.
fn landed(organism: &Organism, clone: &Checkout) -> String {
    let range = format!("{}..main", clone.git("rev-parse origin/main"));
    git(&organism.bare(), &["log", "--reverse", "--topo-order", "--no-merges", "--format=%s", &range])
        .replace('\n', " ")
}

/// A test that runs until [`release`].
fn held(organism: &Organism, name: &str) -> String {
    format!("until [ -e {} ]; do sleep 0.1; done\n", organism.path(&format!("signals/{name}")))
}

fn release(organism: &Organism, name: &str) {
    std::fs::write(organism.path(&format!("signals/{name}")), "").expect("writable");
}

#[test]
fn requests_land_in_order_and_only_the_faulty_ones_leave() {
    let (organism, clone) = checked_organism("queue", &[]);
    let _runners = ["one", "two"].map(|it| Runner::start(&organism, "runner", it));
    let _service = organism.watch();
    let first = detach(&clone, "--rebase", "a.test", &held(&organism, "a"));
    let repeated = clone.run("land --detach --rebase");
    assert!(repeated.out.contains(&format!("redlatch queue show {first}")), "{repeated:#?}");
    assert!(!repeated.err.contains("--event-id") && !repeated.err.contains("no grant"), "{repeated:#?}");
    let failing = detach(&clone, "--rebase", "b.test", "false\n");
    let conflicting = detach(&clone, "--rebase", "a.test", "true\n");
    let exact = detach(&clone, "", "exact", "");
    let removed = detach(&clone, "--rebase", "removed", "");
    let squashed = detach(&clone, "--squash", "c", "");
    detach(&clone, "--merge", "d", "");
    let last = clone.landing("--merge", "continuing your open request");
    until(&clone, &failing, "checks");
    clone.run("queue").assert_exit(0, &[]);
    clone.json("approver", &format!("queue remove {} --reason later", &removed[..12]));
    release(&organism, "a");

    last.assert_exit(0, &["built on", "check test: passed", "the same command continues it"]);
    assert_eq!(landed(&organism, &clone), "a.test c d");
    assert!(text(&until(&clone, &failing, "check_failed")["summary"]).contains("redlatch check log"));
    assert!(text(&until(&clone, &conflicting, "conflict")["summary"]).ends_with("in a.test"));
    assert!(text(&until(&clone, &exact, "refused")["summary"]).starts_with("stale_head"));
    assert!(text(&until(&clone, &removed, "removed")["summary"]).ends_with(": later"));
    assert_eq!(clone.json("agent", "queue")["entries"], json!([]));
    assert!(
        text(&until(&clone, &conflicting, "conflict")["next"]).contains("git pull --rebase origin refs/heads/main")
    );
    assert!(text(&until(&clone, &exact, "refused")["next"]).contains("land --rebase"));
    assert!(clone.run("queue").out.contains(&exact[..12]), "it has ended recently");
    a_repeat_says_why_it_cannot_land(&organism, &clone, [&first, &squashed, &conflicting, &failing]);
    clone.git("fetch -q");
    persons_approve_a_change_once(&organism, &clone);
}

#[test]
fn a_verifier_gets_a_small_change_in_the_pack_of_the_gate() {
    let (organism, clone) = checked_organism("packs", &[]);
    let _runner = Runner::start(&organism, "runner", "one");
    let _service = organism.watch();
    let packs = organism.organism_folder().join("verifiers/v1/data/quarantine/sha1.git/objects/pack");
    // Git names a fetched pack by its SHA-1, and the verifier names a gate's pack by its SHA-256.
    let is_from_gate = |pack: std::fs::DirEntry| pack.file_name().len() == "pack-.pack".len() + 64;
    let mut landings = 0;
    // A landing may fall back to a fetch, for example before the verifier has the history.
    eventually("a pack of the gate", 5 * STEP_TIMEOUT, || {
        landings += 1;
        until(&clone, &detach(&clone, "--rebase", &format!("file-{landings}"), ""), "landed");
        clone.git("fetch -q");
        std::fs::read_dir(&packs).expect("a clone").flatten().any(is_from_gate).then_some(())
    });
}

#[test]
fn a_verifier_fetches_a_repository_when_it_is_admitted() {
    let organism = Organism::start("admitted-fetch");
    let clone = Checkout::new(organism.path("web").into(), organism.organism_folder());
    let bare = organism.bare().with_file_name("web.git").display().to_string();
    clone.git(&format!("clone -q --bare . {bare}"));
    clone.json("operator", &format!("admit web-gate --new gate --repository web={bare} --for agent"));
    let data = organism.organism_folder().join(format!("verifiers/v1/data/repositories/{}", Digest::of(b"web")));
    let history = data.join("quarantine/sha1.git/refs/redlatch/history");
    let fetched = eventually("the history is fetched", STEP_TIMEOUT, || std::fs::read_to_string(&history).ok());
    assert_eq!(fetched.trim(), clone.git("rev-parse HEAD").trim());
}

fn a_repeat_says_why_it_cannot_land(organism: &Organism, clone: &Checkout, requests: [&str; 4]) {
    let [ancestor, squashed, conflicting, failing] =
        requests.map(|it| clone.json("agent", &format!("queue show {it}")));
    let repeat = |entry: &Value| {
        clone.git(&format!("reset -q --hard {}", text(&entry["head"])));
        clone.run(&format!("land --rebase --repo {}", organism.bare().display()))
    };
    for entry in [ancestor, squashed] {
        repeat(&entry).assert_exit(REFUSED, &["unlandable_candidate: the branch has the change already"]);
    }
    repeat(&conflicting).assert_exit(REFUSED, &["git pull --rebase ", "demo.git refs/heads/main"]);

    clone.git(&format!("branch b1 {}", text(&failing["head"])));
    assert_ne!(failing["commit"], failing["head"]);
    assert_eq!(clone.json("agent", "check show --commit b1")["commit"], failing["commit"]);
    let failed = repeat(&failing);
    failed.assert_exit(REFUSED, &[&format!("ran on commit {}", text(&clone.json("agent", "check show")["commit"]))]);
    assert!(clone.run("check log").out.contains("FAILED b.test"));
    door::check_log_has(clone, "b1", "FAILED b.test");
}

fn persons_approve_a_change_once(organism: &Organism, clone: &Checkout) {
    let waiting = detach(clone, "--rebase --waive test --wait 600", "e", "1\n2\n3\n4\n5\n");
    let review = until(clone, &waiting, "persons");
    let repeated = clone.run("land --detach --rebase --waive test");
    let expiry = text(&until(clone, &waiting, "persons")["expires_at"]);
    repeated.assert_exit(0, &[&format!("lives until {expiry}")]);
    assert!(expiry > text(&review["expires_at"]));
    try_to_approve(clone, &waiting).assert_exit(2, &["is a landing request", &text(&review["intent"])]);
    until(clone, &detach(clone, "--rebase", "f", ""), "landed");
    assert_eq!(until(clone, &waiting, "persons")["intent"], review["intent"]);
    try_to_approve(clone, &text(&review["intent"])).assert_exit(0, &["the last one needed", "the change is approved"]);
    let last = until(clone, &waiting, "landed");
    assert_ne!(last["commit"], review["commit"]);
    assert_eq!(clone.json("agent", &format!("intent show {}", text(&review["intent"])))["state"], "spent");
    assert_eq!(landed(organism, clone), "f e");
    let leaves = &clone.json("agent", &format!("intent show {}", text(&last["intent"])))["leaves"];
    let [frozen, decided] = [0, 1].map(|it| &leaves[it]["fields"]);
    assert_eq!((text(&frozen["request"]), &frozen["review"]), (waiting, &review["intent"]));
    assert!(decided["confirmations"].as_u64() >= Some(3) && decided["approvers"].is_string(), "{leaves:#}");

    clone.git("fetch -q");
    let overtaken = detach(clone, "--rebase --waive test", "e", "0\n2\n3\n4\n5\n");
    let landing = clone.landing("--rebase --waive test", "persons decide");
    // With the same author, second and subject, the commit would pass for an amendment of the waiting one.
    clone.git("reset -q --hard origin/main");
    clone.commit("e", "1\n2\n3\n4\n6\n");
    clone.git("commit -q --amend -m overtaking");
    until(clone, &text(&clone.json(&clone.subject, "land --detach --rebase")["request"]), "landed");
    let first = approve(clone, &overtaken);
    let second = text(&until(clone, &overtaken, "persons")["intent"]);
    assert_ne!(second, first, "the touched file has changed");
    let decline = |id: &str| Answer::of(&mut clone.command("approver", &format!("decline {id} --reason late --yes")));
    decline(&first).assert_exit(REFUSED, &["persons now answer intent", &second]);
    let comments = format!("queue send-back {overtaken} --comment e:1:why --comment shorter");
    clone.run(&comments).assert_exit(REFUSED, &["unauthorized"]);
    clone.json("approver", &comments);
    landing.assert_exit(REFUSED, &["e:1:why", "shorter"]);
    decline(&second).assert_exit(REFUSED, &["nothing is left to decline"]);
}

#[test]
fn each_request_lands_once_although_every_party_is_killed_at_each_step() {
    let (mut organism, clone) = checked_organism("queue-kills", &[]);
    let mut parties = (Runner::start(&organism, "runner", "runner"), organism.watch());
    for step in ["checks", "persons", "decision", "gate"] {
        // Persons decide a change of the script, and its check waits for a signal.
        let script = format!("{}{SCRIPT}", held(&organism, step));
        let request = detach(&clone, "--squash", "check.sh", &script);
        let landing = clone.landing("--squash", "continuing");
        if step != "checks" {
            release(&organism, step);
            until(&clone, &request, "persons");
        }
        let paused: &[&str] = match step {
            "decision" => &["sentinel"],
            "gate" => &["actuator"],
            _ => &[],
        };
        paused.iter().for_each(|it| organism.suspend(it));
        if !paused.is_empty() {
            approve(&clone, &request);
        }
        let is_there = || step != "gate" || text(&until(&clone, &request, step)["summary"]).contains("move the ref");
        eventually(step, STEP_TIMEOUT, || is_there().then(|| until(&clone, &request, step)));

        drop((landing, parties));
        paused.iter().for_each(|it| organism.resume(it));
        let leader = leader(&organism);
        organism.kill(leader);
        organism.start_again(leader);
        parties = (Runner::start(&organism, "runner", step), organism.watch());
        release(&organism, step);
        if paused.is_empty() {
            approve(&clone, &request);
        }
        eventually("the request lands", STEP_TIMEOUT, || {
            let state = clone.json("operator", &format!("queue show {request}"))["state"].clone();
            assert!(step != "gate" || state != "persons", "the approval must outlast the gate");
            (state == "landed").then_some(())
        });
        assert_eq!(landed(&organism, &clone), "check.sh");
        clone.git("fetch -q");
    }
}

/// Adds a commit to the clone, and reports it as the build of a request, with the key of the gate.
fn build_another_commit(organism: &Organism, clone: &Checkout, request: &str) {
    let id = |name: &str| Bytes(hex::decode(clone.git(&format!("rev-parse {name}"))).expect("an id"));
    let (commit, source) = (clone.commit("extra", request), clone.folder.display().to_string());
    git(&organism.bare(), &["fetch", "-q", &source, &format!("HEAD:refs/redlatch/candidate/{commit}")]);
    let ancestors = Some(vec![id("HEAD~"), id("HEAD~^{tree}")]);
    let contents = LandingContents::new(id("HEAD^{tree}"), ancestors);
    let build = CandidateBuild {
        onto: id("origin/main"),
        result: BuildResult::Commit { commit: id("HEAD"), contents, change_digest: Digest::ZERO },
    };
    let request = request.parse().expect("an id");
    let config = ClientConfig::read(&organism.organism_folder().join("clients/gate/client.toml")).expect("valid");
    let submitted = async {
        let client = Client::open(config).expect("valid");
        let (signer, _) = client.signer().await.expect("the gate");
        for act in [QueueAct::Advance { request_id: request }, QueueAct::Build { request_id: request, build }] {
            let command = RequestIdentity::unrepeatable();
            let answer = client.submit_stamped(&signer, &command, 60_000, |it| signer.queue(it, &command, &act)).await;
            answer.expect("an answer").accepted().expect("the journal cannot read git");
        }
    };
    tokio::runtime::Runtime::new().expect("a runtime").block_on(submitted);
}

#[test]
fn runners_and_verifiers_refuse_another_commit_than_the_requested_one() {
    let (organism, clone) = checked_organism("queue-swap", &[]);
    let mut service = organism.watch();
    for (options, end) in [("--rebase", "check_failed"), ("--rebase --waive test", "refused")] {
        let request = detach(&clone, options, "wanted", options);
        until(&clone, &request, if end == "refused" { "persons" } else { "checks" });
        service.stop();
        // A new epoch voids the honest build and its review.
        clone.json("operator", &format!("admit {} --new agent", end.replace('_', "-")));
        build_another_commit(&organism, &clone, &request);
        service = organism.watch();
        let _runner = Runner::start(&organism, "runner", end);
        if end == "refused" {
            approve(&clone, &request);
        }
        let said = text(&until(&clone, &request, end)["summary"]) + &clone.run("check show").out;
        assert!(said.contains("the gate has not built the requested change"), "{said}");
    }
    assert_eq!(landed(&organism, &clone), "");
}

#[test]
fn a_stop_ends_the_requests_in_its_scope_and_the_others_go_on_after_its_rollback() {
    let (organism, clone) = checked_organism("queue-stop", &[]);
    clone.json("operator", "admit second --new agent");
    let (second, _runner) = (Checkout::of(&organism, "second"), Runner::start(&organism, "runner", "runner"));
    clone.commit("undone", "");
    clone.run("land --detach").assert_exit(UNAVAILABLE, &["no git gate's service runs", "gate watch"]);
    let service = organism.watch();
    let undone = until(&clone, &detach(&clone, "", "undone", ""), "landed");
    let stopped = detach(&clone, "--rebase --waive test", "stopped", "");
    let other = detach(&second, "--rebase --ask", "other", "");
    let void = until(&clone, &other, "persons");
    let scope = format!("--deadline 600 --scope intent:{} --verb rollback", text(&undone["intent"]));
    for options in [&scope, "--scope subject:agent"] {
        clone.json("operator", &format!("red raise {options} --reason drill"));
        organism.wait_until_stops_end("after the RED");
    }
    until(&clone, &stopped, "stopped");
    eventually("the rollback", STEP_TIMEOUT, || landed(&organism, &clone).is_empty().then_some(()));
    organism.propose_and_approve(&["reset", "--cause", "drill"]);
    let (old, new) = (text(&void["intent"]), text(&until(&clone, &other, "persons")["intent"]));
    try_to_approve(&clone, &old).assert_exit(REFUSED, &[&new]);
    assert!(text(&clone.json("operator", &format!("intent show {old}"))["next"]).contains(&new));
    assert_ne!(approve(&clone, &other), void["intent"]);
    until(&clone, &other, "landed");
    assert_eq!(landed(&organism, &clone), "other");

    drop(service);
    second.commit("alone", "");
    let landing = second.landing("--rebase --ask", "waiting for 1 approval");
    clone.approve();
    landing.assert_exit(0, &["pushed: the git gate accepted it"]);
}

#[test]
fn a_buried_landing_is_reverted_with_one_command_and_the_audit_fails_until_then() {
    let (organism, clone) = checked_organism("queue-revert", &[]);
    let (_runner, _service) = (Runner::start(&organism, "runner", "runner"), organism.watch());
    let request = detach(&clone, "--rebase --waive test", "harmful", "1");
    let signed = approve(&clone, &request);
    let harmful = text(&until(&clone, &request, "landed")["intent"]);
    assert_ne!(signed, harmful);
    until(&clone, &detach(&clone, "--rebase", "later", "2"), "landed");
    let mut order = organism.order_rollback(&signed);
    assert_eq!(order.wait("the rollback fails").code(), Some(1));
    assert!(order.output().contains(&format!("land --revert {harmful}")), "{}", order.output());
    let rollback = || {
        let shown = clone.json("operator", "red show");
        let mut rollbacks = shown["latches"].as_array().into_iter().flatten().map(|it| it["rollbacks"][0].clone());
        rollbacks.find(|it| !it.is_null()).unwrap_or_default()
    };
    let command =
        eventually("the failed rollback", STEP_TIMEOUT, || rollback()["revert_command"].as_str().map(str::to_owned));
    organism.wait_until_stops_end("after the RED");
    eventually("the advice", STEP_TIMEOUT, || {
        let status = organism.tool(&["status"]);
        (status.out + &status.err).contains("has failed: persons must repair it").then_some(())
    });
    organism.propose_and_approve(&["reset", "--cause", "drill"]);
    until_status(&organism, "green", &["a rollback of refs/heads/main is still open"]);
    let audit_says = |code, words: &str| {
        eventually(words, STEP_TIMEOUT, || {
            audit::fetch(&clone);
            let answer = audit::audit(&clone, "");
            (answer.code == Some(code) && answer.err.contains(words)).then_some(())
        })
    };
    audit_says(1, &format!("after the reset: {command}"));
    // A backup verifies only if its replay reaches the nodes' state, which has the open rollback.
    let backup = organism.path("backup");
    organism.tool(&["snapshot", "save", &backup]).assert_exit(0, &[]);
    organism.tool(&["snapshot", "verify", &backup]).assert_exit(0, &[]);
    assert!(organism.status()["reported_backups"]["operator/operator"].is_string());

    let revert = text(&clone.json("agent", &format!("{} --detach", &command["redlatch ".len()..]))["request"]);
    let review = text(&until(&clone, &revert, "persons")["intent"]);
    try_to_approve(&clone, &review)
        .assert_exit(0, &["OPEN rollback: a stop has ordered", "work was stopped: it leaks"]);
    until(&clone, &revert, "landed");
    let files = git(&organism.bare(), &["ls-tree", "--name-only", "main"]);
    assert!(files.contains("later") && !files.contains("harmful"), "{files}");
    assert_eq!(rollback()["revert_command"], Value::Null);
    audit_says(0, "by persons with intent");
    clone.run(&command["redlatch ".len()..]).assert_exit(REFUSED, &["the branch has the change already"]);
}

#[test]
fn a_request_shows_its_last_error_and_lands_behind_a_slow_hook() {
    let (organism, clone) = checked_organism("queue-hook", &[]);
    organism.propose_and_approve(&["check", "test", "--tries", "2"]);
    let (_runner, _service) = (Runner::start(&organism, "runner", "runner"), organism.watch());
    let ready = organism.path("signals/ready");
    // The hook first reports an outage, and then lets the gate's answers expire.
    let hook = format!(
        "#!/bin/sh\n[ \"$1\" = refs/heads/main ] || exit 0\n\
         [ -e {ready} ] || {{ echo 'error: unavailable the archive is down' >&2; exit 1; }}\n\
         for pass in redlatch-passes/*; do printf 1 >\"$pass\"; done\n"
    );
    let path = organism.bare().join("hooks/update");
    std::fs::write(&path, hook).expect("writable");
    std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o755)).expect("executable");
    let request = detach(&clone, "--rebase", "slow", "");
    eventually("the last error", STEP_TIMEOUT, || {
        let summary = text(&until(&clone, &request, "gate")["summary"]);
        (summary.contains("last error: ") && summary.contains("the archive is down")).then_some(())
    });
    release(&organism, "ready");
    until(&clone, &request, "landed");
    std::fs::remove_file(&path).expect("removed");
    clone.git("fetch -q");
    persons_decide_a_late_pass_and_the_audit_shows_every_try(&organism, &clone);
}

/// The check has two tries. Both fail in the first request, and the second request passes on the same tree.
fn persons_decide_a_late_pass_and_the_audit_shows_every_try(organism: &Organism, clone: &Checkout) {
    let flaky = format!("[ -e {} ]\n", organism.path("signals/repaired"));
    until(clone, &detach(clone, "--rebase", "flaky.test", &flaky), "check_failed");
    release(organism, "repaired");
    let request = text(&clone.json("agent", "land --detach --rebase")["request"]);
    let review = text(&until(clone, &request, "persons")["intent"]);
    try_to_approve(clone, &review).assert_exit(0, &["only in try 3, but persons allow 2"]);
    until(clone, &request, "landed");
    let moves = audit::until_proven(clone, "landing landing landing");
    assert_eq!(moves[2]["checks"][0]["failed_tries"].as_array().map(Vec::len), Some(2), "{moves:#?}");
    audit::audit(clone, "").assert_exit(0, &["test passed on runner in try 3"]);
}

#[test]
fn a_setup_that_fails_on_the_base_too_is_an_outage() {
    let (organism, clone) = checked_organism("queue-setup", &[]);
    organism.propose_and_approve(&["check", "test", "--command", "sh check.sh", "--setup", "echo no registry; exit 1"]);
    let (_runner, _service) = (Runner::start(&organism, "runner", "runner"), organism.watch());
    clone.commit("notes", "");
    clone.run("land --wait 600").assert_exit(UNAVAILABLE, &["the setup fails on its base too", "no registry"]);
}

#[test]
fn persons_decide_a_copy_of_removed_work() {
    let (organism, clone) = checked_organism("queue-removal", &[]);
    let service = organism.watch();
    let remove = |id: &str| clone.json("approver", &format!("queue remove {id} --reason duplicate"));
    a_huge_change_is_refused_before_its_check(&clone);
    let removed = detach(&clone, "--rebase", "unwanted", "an unwanted line\n");
    until(&clone, &removed, "checks");
    let postponed = detach(&clone, "--rebase", "wanted", "a line for later\n");
    until(&clone, &postponed, "checks");
    let first = || text(&clone.json("agent", "queue")["entries"][0]["request"]);
    assert_eq!(first(), removed);
    clone.json("approver", &format!("queue front {postponed}"));
    assert_eq!(first(), postponed);

    remove(&removed);
    clone.json("approver", &format!("queue remove {postponed} --may-ask-again"));
    let _runner = Runner::start(&organism, "runner", "runner");
    until(&clone, &text(&clone.json("agent", "land --detach --rebase")["request"]), "landed");
    clone.git("fetch -q");
    let copy = detach(&clone, "--rebase", "unwanted", "an unwanted line\nand another\n");
    let review = text(&until(&clone, &copy, "persons")["intent"]);

    // The open request lets the agent ask for its commit again, although no service can list it.
    service.stop();
    let unlisted = text(&clone.json("agent", "land --detach --squash")["request"]);
    try_to_approve(&clone, &review).assert_exit(0, &["the refused work was removed by approver: duplicate"]);
    remove(&unlisted);
    let _service = organism.watch();
    let other = detach(&clone, "--rebase", "other", "another line\n");
    let review = text(&until(&clone, &other, "persons")["intent"]);
    try_to_approve(&clone, &review).assert_exit(0, &["may be a copy of refused work"]);
}

/// Requests 1,025 files of 1 MiB, which git stores as one blob. No runner runs, so a check would never end.
fn a_huge_change_is_refused_before_its_check(clone: &Checkout) {
    let write = |arguments: &[&str], input: &[u8]| {
        redlatch_fakes::git::output(redlatch_fakes::git::command(&clone.folder).args(arguments), input)
    };
    let blob = write(&["hash-object", "-w", "--stdin"], &vec![0; 1 << 20]);
    let files = String::from_iter((0..1_025).map(|it| format!("\n100644 blob {blob}\t{it}")));
    let tree = write(&["mktree"], format!("{}{files}\n", clone.git("ls-tree HEAD")).as_bytes());
    let commit = clone.git(&format!("commit-tree -p HEAD -m huge {tree}"));
    // The git gate measures a new branch in another step than an existing one.
    for branch in ["main", "topic"] {
        let request = clone.json("agent", &format!("land --detach --ref {branch} --commit {commit}"));
        let summary = text(&until(clone, &text(&request["request"]), "refused")["summary"]);
        assert!(summary.contains("the change has 1074790400 bytes"), "{summary}");
    }
    let waited = clone.run(&format!("land --wait 120 --commit {commit}"));
    waited.assert_exit(REFUSED, &["split it"]);
    assert!(!waited.err.contains("open work"), "{waited:#?}");
    assert_eq!(clone.json("agent", &format!("check show --commit {commit}"))["tries"], json!([]));
}

#[test]
fn a_request_gets_a_new_intent_until_slow_verifiers_answer_in_time() {
    let (mut organism, clone) = checked_organism("queue-outage", &[]);
    let _parties = (Runner::start(&organism, "runner", "runner"), organism.watch());
    for verifier in ["v3", "v4"] {
        organism.stop(verifier);
        organism.spawn_with(verifier, &["evaluate.deadline_ms=1"]);
        organism.start_all();
    }
    let request = detach(&clone, "--rebase", "patient", "");
    let intent = || until(&clone, &request, "decision")["intent"].clone();
    let first = intent();
    eventually("a second intent", STEP_TIMEOUT, || (intent() != first).then_some(()));
    organism.stop("v3");
    organism.start_again("v3");
    until(&clone, &request, "landed");
}

#[test]
fn nothing_is_built_ahead_of_the_first_landing_on_a_branch() {
    let organism = Organism::start("queue-first");
    let source = organism.path("work/main");
    Checkout::new(source.clone().into(), organism.organism_folder());
    git(&organism.bare(), &["-c", "core.hooksPath=/dev/null", "fetch", "-q", &source, "HEAD:refs/heads/main"]);
    organism.propose_and_approve(&["check", "test", "--command", "sh check.sh", "--no-report", "--exempt=**"]);
    let clone = Checkout::of(&organism, "agent");
    let _service = organism.watch();
    let [first, second] = ["a", "b"].map(|it| detach(&clone, "--rebase", it, it));
    until(&clone, &first, "checks");
    // This request takes several rounds, and the gate sees the second one in each.
    until(&clone, &detach(&clone, "--rebase --waive test", "c", "c"), "persons");
    assert_eq!(clone.json("agent", &format!("queue show {second}"))["commit"], Value::Null);
    clone.json("agent", &format!("queue remove {first}"));
    let _runner = Runner::start(&organism, "runner", "runner");
    until(&clone, &second, "landed");
    assert_eq!(landed(&organism, &clone), "b");
}

#[test]
fn two_services_of_one_gate_land_each_request_once() {
    let (organism, clone) = checked_organism("queue-twice", &[]);
    let (_runner, first) = (Runner::start(&organism, "runner", "runner"), organism.watch());
    let config = organism.organism_folder().join("clients/gate/gate.toml");
    let settings = std::fs::read_to_string(&config).expect("the gate");
    let mut settings: toml::Table = settings.parse().expect("TOML");
    settings["diagnostics"] = format!("127.0.0.1:{}", free_port()).into();
    std::fs::write(&config, settings.to_string()).expect("writable");
    let _second = organism.watch();
    for request in ["a", "b", "c"].map(|it| detach(&clone, "--squash", it, "")) {
        until(&clone, &request, "landed");
    }
    first.stop();
    until(&clone, &detach(&clone, "--squash", "d", ""), "landed");
    assert_eq!(landed(&organism, &clone), "a b c d");
}

/// Waits until the service gives this reason for a request.
fn until_logged(organism: &Organism, request: &str, reason: &str) {
    eventually(reason, STEP_TIMEOUT, || {
        let log = std::fs::read_to_string(organism.organism_folder().join("logs/gate.log")).ok()?;
        log.lines().any(|it| it.contains(request) && it.contains(reason)).then_some(())
    });
}

#[test]
fn the_service_moves_the_ref_itself_and_obeys_the_actuator_and_an_operators_hook() {
    let (organism, clone) = checked_organism("queue-move", &[]);
    let (bare, folder) = (organism.bare(), organism.organism_folder());
    git(&bare, &["config", "core.logAllRefUpdates", "true"]);
    let _parties = (Runner::start(&organism, "runner", "runner"), organism.watch());
    until(&clone, &detach(&clone, "", "a", ""), "landed");

    let config = folder.join("clients/gate/gate.toml");
    let original = std::fs::read_to_string(&config).expect("the gate");
    let configure = |text: &str| {
        std::fs::write(config.with_extension("new"), text).expect("writable");
        std::fs::rename(config.with_extension("new"), &config).expect("writable");
    };
    let silent_actuator = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let mut settings: toml::Table = original.parse().expect("TOML");
    settings["hold_line"] = silent_actuator.local_addr().expect("bound").to_string().into();
    configure(&settings.to_string());
    let request = detach(&clone, "--rebase", "b", "");
    until_logged(&organism, &request, "unavailable hold_line");
    assert_eq!(landed(&organism, &clone), "a");
    configure(&original);
    until(&clone, &request, "landed");

    std::os::unix::fs::symlink("/bin/true", bare.join("hooks/update")).expect("writable");
    until(&clone, &detach(&clone, "--rebase", "c", ""), "landed");
    let moves = git(&bare, &["reflog", "--format=%gs", "main"]);
    assert_eq!(moves, "push\nredlatch: landed\nredlatch: landed");
}

#[test]
fn the_service_obeys_a_hold_that_no_node_knows() {
    let (mut organism, clone) = checked_organism("queue-hold", &[]);
    let _parties = (Runner::start(&organism, "runner", "runner"), organism.watch());
    // An actuator with a new store holds everything until the nodes answer.
    let silent_node = TcpListener::bind("127.0.0.1:0").expect("a port");
    let nodes = ["n1", "n2", "n3"].map(|it| format!("nodes.{it}={}", silent_node.local_addr().expect("bound")));
    organism.stop("actuator");
    organism.wipe("actuator");
    organism.spawn_with("actuator", &nodes.each_ref().map(String::as_str));
    until_logged(&organism, &detach(&clone, "", "a", ""), "refused held");
    assert_eq!(landed(&organism, &clone), "");
}

#[test]
fn an_idle_service_leaves_its_state_settled_and_the_leader_lets_it_wait() {
    let organism = Organism::start("queue-idle");
    let (_service, gate) = (organism.watch(), organism.organism_folder().join("clients/gate"));
    let settings = std::fs::read_to_string(gate.join("gate.toml")).expect("the gate");
    let settings: toml::Table = settings.parse().expect("TOML");
    let state = gate.join(settings["state"].as_str().expect("a path"));
    eventually("the state is settled", STEP_TIMEOUT, || state.join("settled").exists().then_some(()));

    tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        let client = Client::open(ClientConfig::read(&gate.join("client.toml")).expect("valid")).expect("valid");
        let version_after = async |known_version| {
            let request = QueueRequest { known_version, ..QueueRequest::default() };
            client.nodes.queue(request, STEP_TIMEOUT).await.expect("an answer").version
        };
        let (known, asked) = (version_after(Vec::new()).await, std::time::Instant::now());
        assert_eq!(version_after(known.clone()).await, known);
        // A slow machine only makes this time longer.
        assert!(!known.is_empty() && asked.elapsed() > Duration::from_millis(150));
    });
}
