//! Tests changes of the nodes on real processes: a node joins, is promoted, leaves, and returns
//! after it has lost its disk. The roster lists builds.

use std::path::{Path, PathBuf};

use std::io::Write;

use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::organism::Organism;
use redlatch_tests::{binary, eventually};

use crate::calls::an_unlisted_effector_starts_no_call;
use crate::checks::{Runner, unlisted};

const USAGE: i32 = 2;
const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;

/// Returns a node's seat in the current roster.
fn seat(organism: &Organism, node: &str) -> Option<String> {
    let shown = organism.tool(&["-o", "json", "governance"]).json();
    let nodes = shown["nodes"].as_array().expect("a list").clone();
    let found = nodes.into_iter().find(|it| it["node"] == node)?;
    found["seat"].as_str().map(str::to_owned)
}

/// Whether a node reports that it is a voter.
fn is_voter(organism: &Organism, node: &str) -> bool {
    organism.metric(node, "redlatch_raft_is_voter") > 0.0
}

/// Freezes a landing. This needs a majority of the voters.
#[track_caller]
fn freeze_landing(organism: &Organism, reference: &str) {
    let new = "5a1e0c4fd2b38e5b6b1b2f6c3a4d5e6f70818283";
    let freeze = ["intent", "freeze", "--repo", "demo", "--ref", reference];
    let frozen = organism.tool_as("agent", &[], &[&freeze[..], &["--new", new]].concat());
    assert_eq!(frozen.code, Some(0), "{frozen:#?}");
}

/// Creates and starts a fourth node that is in no roster. Restarts the others, so that they know
/// its address.
fn start_fourth_node(organism: &mut Organism) -> String {
    let created = organism.tool(&["-o", "json", "node", "new"]);
    assert_eq!(created.code, Some(0), "{created:#?}");
    assert_eq!((&created.json()["node"], &created.json()["number"]), (&"n4".into(), &"4".into()));
    organism.kill_all();
    organism.start_all();
    organism.spawn_with("n4", &[]);
    let described = organism.tool(&["node", "describe", &organism.config("n4")]);
    assert_eq!(described.code, Some(0), "{described:#?}");
    organism.file("n4.toml", &described.out)
}

#[test]
fn a_fourth_node_joins_is_promoted_and_needed_and_another_one_leaves() {
    let mut organism = Organism::start("roster");
    let record = start_fourth_node(&mut organism);
    eventually("n4 waits for a majority", STEP_TIMEOUT, || {
        let waits = organism.unready_reason("n4");
        waits.contains("a majority has not answered").then_some(())
    });
    let early = organism.tool(&["node", "promote", "n4"]);
    early.assert_exit(USAGE, &["no node of the roster is named n4"]);
    organism.approve_command(&["node", "join", &record]);
    organism.wait_ready("n4");
    assert_eq!(seat(&organism, "n4").as_deref(), Some("learner"));
    assert!(!is_voter(&organism, "n4"));
    let again = organism.tool(&["node", "join", &record]);
    again.assert_exit(USAGE, &["the roster already has a node n4 with number 4"]);

    organism.approve_command(&["node", "promote", "n4"]);
    eventually("n4 is a voter", STEP_TIMEOUT, || is_voter(&organism, "n4").then_some(()));
    freeze_landing(&organism, "refs/heads/four");
    let voter = organism.tool(&["node", "promote", "n4"]);
    voter.assert_exit(USAGE, &["n4 is already a voter"]);

    // Three of four votes are needed. Without n1, the fourth node is one of them.
    organism.stop("n1");
    freeze_landing(&organism, "refs/heads/needed");
    organism.start_again("n1");

    organism.approve_command(&["node", "remove", "n2"]);
    assert_eq!(seat(&organism, "n2"), None);
    eventually("n2 notices its removal", STEP_TIMEOUT, || {
        let waits = organism.unready_reason("n2");
        waits.contains("outside the roster").then_some(())
    });
    assert!(!is_voter(&organism, "n2"));
    organism.stop("n2");
    freeze_landing(&organism, "refs/heads/three");

    organism.stop("n1");
    let unsafe_removal = organism.tool(&["node", "remove", "n3"]);
    unsafe_removal.assert_exit(3, &["no majority of the nodes would run", "n1"]);
}

#[test]
fn a_node_with_a_wiped_disk_is_refused_and_comes_back_by_rejoin_and_promote() {
    let mut organism = Organism::start("rejoin");
    freeze_landing(&organism, "refs/heads/before");
    organism.kill("n1");
    organism.wipe("n1");
    organism.spawn_with("n1", &["quarantine=false"]);
    let (code, output) = organism.wait_for_exit("n1");
    assert_eq!(code, Some(REFUSED), "{output}");
    assert!(output.contains("rolled_back") && output.contains("rejoin=true"), "{output}");
    let absent = organism.tool(&["node", "rejoin", "n1", "--wait", "0"]);
    absent.assert_exit(UNAVAILABLE, &["n1 has not rejoined yet", "rejoin=true"]);

    organism.spawn_with("n1", &["rejoin=true"]);
    let back = organism.tool(&["-o", "json", "node", "rejoin", "n1"]);
    assert_eq!(back.code, Some(0), "{back:#?}");
    assert_eq!(back.json()["seat"], "learner");
    freeze_landing(&organism, "refs/heads/without");
    eventually("n1 has the journal, but no vote", STEP_TIMEOUT, || {
        let waits = organism.unready_reason("n1");
        waits.contains("counts for nothing until it is promoted").then_some(())
    });
    assert!(!is_voter(&organism, "n1"));
    // The node's disk records the rejoin. While the node is offline, the tool refuses to promote
    // it.
    organism.stop("n1");
    let unseen = organism.tool(&["node", "promote", "n1"]);
    unseen.assert_exit(UNAVAILABLE, &["n1 does not answer", "--unseen"]);
    organism.spawn_with("n1", &[]);
    promote(&mut organism, "n1");
    assert!(is_voter(&organism, "n1"));

    // The witnesses follow the promotion, although they did not know the first voter's log key.
    organism.land(&organism.commit("promoted"), 60).assert_exit(0, &[]);

    // The node's vote is needed now. It restarts without the `rejoin` setting.
    organism.stop("n2");
    freeze_landing(&organism, "refs/heads/needed");
    organism.start_again("n2");
    organism.stop("n1");
    organism.start_again("n1");
    assert!(is_voter(&organism, "n1"));
}

fn files_in(folder: &Path) -> Vec<PathBuf> {
    std::fs::read_dir(folder).expect("a folder").map(|it| it.expect("readable").path()).collect()
}

/// Flips a byte in the first block of the store's largest table. Returns the table's path in `data`, and its bytes.
fn flip_byte(data: &Path) -> (PathBuf, Vec<u8>) {
    let tables = files_in(&data.join("db")).into_iter().filter(|it| it.extension() == Some("sst".as_ref()));
    let table = tables.max_by_key(|it| it.metadata().expect("readable").len()).expect("a table");
    let mut bytes = std::fs::read(&table).expect("readable");
    bytes[40] ^= 0xff;
    std::fs::write(&table, &bytes).expect("writable");
    (table.strip_prefix(data).expect("below it").to_owned(), bytes)
}

#[test]
fn a_flipped_byte_leads_to_quarantine_and_a_rejoin_while_landings_go_on() {
    let mut organism = Organism::start("quarantine");
    let land = |organism: &Organism, name| organism.land(&organism.commit(name), 60).assert_exit(0, &[]);
    // A start turns the write-ahead log into tables.
    organism.stop("n1");
    organism.start_again("n1");
    organism.stop("n1");
    let data = organism.disk("n1");
    let (table, damaged) = flip_byte(&data);
    // A forgotten `rejoin` does not prevent a quarantine, and a restart does not end it.
    organism.spawn_with("n1", &["rejoin=true"]);
    organism.wait_for_quarantine("n1", "damaged");
    organism.kill("n1");
    organism.spawn_with("n1", &["quarantine=false"]);
    organism.wait_for_quarantine("n1", "damaged");

    land(&organism, "in-quarantine");
    let signs = ["n1 is quarantined: the store is damaged", "the evidence is in", "redlatch node rejoin n1"];
    let status = organism.wait_until_green();
    assert!(signs.iter().all(|it| status.out.contains(it) || status.err.contains(it)), "{status:#?}");
    assert_eq!(organism.status()["nodes"][0]["role"], "quarantined");
    assert!(std::net::TcpStream::connect(organism.address("n1", "peers")).is_err(), "no peer can ask for a vote");
    organism.tool_as("agent", &[], &["node", "rejoin", "n1"]).assert_exit(REFUSED, &["only an operator"]);

    let back = organism.tool(&["-o", "json", "node", "rejoin", "n1"]);
    assert_eq!(back.json()["seat"], "learner", "{back:#?}");
    land(&organism, "beside-a-learner");
    assert!(!is_voter(&organism, "n1"));
    promote(&mut organism, "n1");
    let status = organism.wait_until_green();
    assert!(status.out.contains("with damaged data, n1 would exit"), "only n1 lacks the setting: {status:#?}");
    organism.stop("n2");
    land(&organism, "with-its-vote");
    let kept = files_in(&data.join("quarantine")).into_iter().map(|it| std::fs::read(it.join(&table)).ok());
    assert!(kept.eq([Some(damaged)]), "there must be one unchanged copy");
}

/// Gives a learner its vote. The node reports its own progress, and the tool refuses until it has caught up.
fn promote(organism: &mut Organism, node: &'static str) {
    let promotion = eventually("the learner has caught up", STEP_TIMEOUT, || {
        let asked = organism.tool_as("operator", &[], &["node", "promote", node]);
        let intent = (asked.code == Some(0)).then(|| asked.json()["intent"].clone())?;
        intent.as_str().map(str::to_owned)
    });
    let approved = organism.approve("approver", &promotion);
    assert_eq!(approved.json()["stage"], "in_force", "{approved:#?}");
    organism.wait_ready(node);
}

/// Waits until `status` names a refused build of this party as a reason why nothing lands.
#[track_caller]
fn await_refused(organism: &Organism, party: &str) {
    eventually(&format!("{party} is refused"), STEP_TIMEOUT, || {
        let status = organism.status();
        let mut problems = status["problems"].as_array()?.iter();
        let problem = problems.find(|it| it["party"] == party && it["effect"] == "unavailable")?;
        problem["text"].as_str()?.contains("boot policy").then_some(())
    });
}

/// Waits until the builds of the git gate and the runner are the only reasons why nothing lands.
fn await_only_services_refused(organism: &Organism) {
    eventually("only the services are refused", STEP_TIMEOUT, || {
        let status = organism.status();
        let outages = status["problems"].as_array()?.iter().filter(|it| it["effect"] != "degraded");
        let names_remedy = |it: &serde_json::Value| it["next"].to_string().contains("propose builds --service");
        (Vec::from_iter(outages.map(names_remedy)) == [true; 2]).then_some(())
    });
    await_alarm(organism, "runner runner");
}

/// Waits until `status` shows the alarm of a service, which is named by its role and name.
#[track_caller]
pub(crate) fn await_alarm(organism: &Organism, service: &str) {
    let line = format!("UNLISTED BUILD on {service}; if you have installed it, run redlatch propose builds --service ");
    eventually(&line, STEP_TIMEOUT, || organism.tool(&["status"]).out.contains(&line).then_some(()));
}

fn an_unlisted_gate_claims_nothing(organism: &Organism) {
    organism.propose_and_approve(&["builds", "--service", &"ab".repeat(32)]);
    organism.land(&organism.commit("unclaimed"), 60).assert_exit(REFUSED, &["build_unlisted"]);
    assert_eq!((organism.head(), organism.reconcile()), (None, 0));
    organism.propose_and_approve(&["builds", "--service", &binary("redlatch").display().to_string()]);
}

fn an_unlisted_runner_reports_no_check(organism: &Organism) -> Runner {
    organism.propose_and_approve(&["check", "test", "--command", "ls", "--exempt=**", "--no-try"]);
    let runner = Runner::start(organism, "runner", "runner");
    organism.land(&organism.commit("unchecked"), 1).assert_exit(UNAVAILABLE, &[]);
    runner.wait_for_metric("redlatch_builds_unlisted_count 1");
    runner.wait_for_metric("redlatch_runner_jobs_total{end=\"unreported\"} 1");
    runner
}

fn one_listed_node_takes_the_lead_and_cannot_land_alone(organism: &mut Organism) {
    let other = organism.organism_folder().join("other-build");
    std::fs::copy(binary("redlatch-node"), &other).expect("copied");
    std::fs::File::options().append(true).open(&other).and_then(|mut it| it.write_all(b"other")).expect("changed");
    organism.propose_and_approve(&["builds", "--only", "--node", &other.display().to_string()]);
    organism.stop("n1");
    let mut command = redlatch_tests::process::command(&other);
    command.args(organism.command_of("n1").get_args());
    organism.spawn("n1", &mut command);
    eventually("n1 leads", STEP_TIMEOUT, || (organism.status()["nodes"][0]["role"] == "leader").then_some(()));
    let head = organism.head();
    organism.land(&organism.commit("refused"), 60).assert_exit(REFUSED, &["not_outstanding"]);
    assert_eq!(organism.head(), head);
}

#[test]
fn refused_builds_still_stop_roll_back_reset_and_list_a_build() {
    let mut organism = Organism::start("boot-policy");
    let [node, verifier] = ["redlatch-node", "redlatch-verifier"].map(|it| binary(it).display().to_string());
    let listing = ["builds", "--node", &node, "--verifier", &verifier];
    organism.propose_and_approve(&listing);
    let [draft, act, root] =
        ["act.toml", "act", "authority/root.key"].map(|it| organism.organism_folder().join(it).display().to_string());
    eventually("the roster is proven, and the act is drafted", STEP_TIMEOUT, || {
        let drafted =
            organism.tool(&["root", "draft", "--boot-policy", "refuse", "--reason", "strict", "--out", &draft]);
        (drafted.code == Some(0)).then_some(())
    });
    let signed = organism.tool(&["root", "sign", &draft, "--key", &root, "--out", &act, "--yes"]);
    signed.assert_exit(0, &["(refuses", "unlisted builds)"]);
    organism.tool(&["root", "bring", &act]).assert_exit(0, &[]);
    organism.reopen(&["sentinel", "actuator", "v1", "v2", "v3", "v4"], "a new boot policy");
    organism.promote_step_by_step("agent");
    an_unlisted_gate_claims_nothing(&organism);
    let kept = organism.commit("kept");
    organism.land(&kept, 60).assert_exit(0, &[]);
    organism.land(&organism.commit("undone"), 60).assert_exit(0, &[]);
    let frozen = organism.last_leaf("frozen").expect("a landing");
    let scope = format!("intent:{}", frozen["fields"]["intent"].as_str().expect("a digest"));

    one_listed_node_takes_the_lead_and_cannot_land_alone(&mut organism);
    let runner = an_unlisted_runner_reports_no_check(&organism);

    organism.tool(&["propose", "builds", "--node", "any"]).assert_exit(USAGE, &["--boot-policy alarm"]);
    let other = "ab".repeat(32);
    organism.propose_and_approve(&["builds", "--only", "--node", &other, "--verifier", &other, "--service", &other]);
    for (party, name) in [("node/n1", "n1"), ("verifier/v1", "v1")] {
        organism.stop(name);
        organism.start_again(name);
        await_refused(&organism, party);
    }
    let watch = organism.watch();
    eventually("the gate raises its alarm", STEP_TIMEOUT, || {
        watch.metrics().contains("redlatch_builds_unlisted_count 1").then_some(())
    });
    organism
        .tool(&["--deadline", "600", "red", "raise", "--scope", &scope, "--verb", "rollback", "--reason", "a drill"])
        .assert_exit(0, &[]);
    organism.wait_until_stops_end("every build is refused");
    eventually("the rollback is done", STEP_TIMEOUT, || {
        (organism.status()["rollbacks"][0]["state"] == "done").then_some(())
    });
    assert_eq!(organism.head(), Some(kept));

    organism.propose_and_approve(&["reset", "--cause", "the drill is over"]);
    organism.propose_and_approve(&listing);
    await_only_services_refused(&organism);
    unlisted::no_service_measures_reviews_or_works(&organism, &runner);
    drop(runner);
    watch.stop();
    an_unlisted_effector_starts_no_call(organism);
}

/// Waits until an agent's `status` names exactly these parties, and the metrics count as many.
#[track_caller]
fn await_unlisted(organism: &Organism, expected: &[&str]) {
    let count = f64::from(u8::try_from(expected.len()).expect("a few"));
    eventually(&format!("unlisted: {expected:?}"), STEP_TIMEOUT, || {
        let status = organism.tool_as("agent", &[], &["status"]).json();
        let names = status["unlisted_builds"].as_array()?.iter().filter_map(|it| it["name"].as_str());
        let counts = ["n1", "n2", "n3"].map(|it| organism.metric(it, "redlatch_builds_unlisted_count"));
        let is_counted = counts.iter().sum::<f64>().total_cmp(&count).is_eq();
        (Vec::from_iter(names) == expected && is_counted).then_some(())
    });
}

#[test]
fn a_build_raises_the_alarm_only_while_its_role_has_a_list_without_it() {
    let mut organism = Organism::start("builds");
    let other = "ab".repeat(32);
    organism.propose_and_approve(&["builds", "--verifier", &other]);
    await_unlisted(&organism, &["v1", "v2", "v3", "v4"]);
    organism.stop("v1");
    organism.start_again("v1");

    let verifier = binary("redlatch-verifier").display().to_string();
    organism.propose_and_approve(&["builds", "--verifier", &verifier, "--node", &other]);
    await_unlisted(&organism, &["n1", "n2", "n3"]);
    // The quorum keeps its key, and the alarm stops nothing.
    organism.land(&organism.commit("listed"), 60).assert_exit(0, &[]);
    let status = organism.wait_until_green();
    assert!(status.out.contains("UNLISTED BUILD on node n2"), "{status:#?}");
    let lists = organism.tool(&["-o", "json", "upgrade", "check"]).json();
    assert_eq!(lists["node_builds"], serde_json::json!([other]));
    let checked = eventually("an unlisted build is no obstacle", STEP_TIMEOUT, || {
        Some(organism.tool(&["upgrade", "check"])).filter(|it| it.code == Some(0))
    });
    let is_named = |party: &str| checked.out.contains(&format!("{party} runs an unlisted build"));
    assert!(is_named("node/n2") && !is_named("verifier/v1"), "{checked:#?}");
    let draft = organism.path("act.toml");
    let drafted = organism.tool(&["root", "draft", "--boot-policy", "refuse", "--reason", "strict", "--out", &draft]);
    drafted.assert_exit(0, &["this act refuses node/n2"]);

    organism.propose_and_approve(&["builds", "--node", "any"]);
    await_unlisted(&organism, &[]);
}
