//! Releases with faults that docs/guides/releases.md cannot stage in its one release: failed gates and builds, missing
//! services, stops, and damage at the effector. They use a real runner, reviewer and effector, and the shipped action.

use std::fs;

use redlatch_fakes::model;

use super::*;

/// The build fails if it sees `signals`, a folder of the agent's machine. The artifact needs several messages, and
/// is the same each time.
const BRIEF: &str = r#"
branch = "main"
name = "app"
build = "! ls SIGNALS && mkdir dist && seq 400000 >dist/app-$REDLATCH_VERSION && echo SPDXVersion >sbom"
artifacts = ["dist/*"]
sbom = "sbom"
rollback_plan = "check.sh"
budget = 40
gates = [
    { name = "test", command = "grep 400000 $REDLATCH_ARTIFACTS/app-$REDLATCH_VERSION" },
    { name = "rehearsal", command = "cat SIGNALS/rehearsed" },
    { name = "windows" },
]
"#;
const REVIEWER: &str = r#"[reviewer]
provider = "script"
model_name = "grep"
command = """test -s $REDLATCH_ARTIFACTS/sbom || exit
grep -qx 'a leaked key' && answer='none found'
printf '{"verdict": "APPROVE", "summary": "fine", "threats": ["%s"]}' "$answer" """
"#;
/// Two runners build it. The test chooses what the artifact contains, and the SBOM differs each time.
const BUILT_BRIEF: &str = r#"
branch = "main"
name = "app"
build = "mkdir dist && sh SIGNALS/content >dist/app-$REDLATCH_VERSION && date +SPDX%s%N >sbom"
builders = 2
artifacts = ["dist/*"]
sbom = "sbom"
rollback_plan = "check.sh"
threats = ["a leaked key"]

[[gates]]
name = "rehearsal"
command = "echo coverage=81.5"
metric = "coverage"
at_least = 80

[[gates]]
name = "sample"
command = "echo wrong=1/93 $(printf '' | sha256sum)"
metric = "wrong"
corpus = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

[[gates]]
name = "windows"
"#;

struct Product {
    clone: Checkout,
    organism: Organism,
}

impl Product {
    fn start_effector(&self) -> Process {
        let line = format!("admit effector --new effector --realm ops=127.0.0.1:{} --for agent", free_port());
        self.clone.json("operator", &line);
        let folder = self.organism.organism_folder().join("clients/effector");
        let definition = include_str!("../../deploy/actions/channels.toml")
            .replace("/srv/releases/app", &self.organism.path("channels"));
        fs::create_dir_all(folder.join("actions")).expect("writable");
        fs::write(folder.join("actions/channels.toml"), definition).expect("writable");
        fs::write(folder.join("actions/channels.sh"), include_str!("../../deploy/actions/channels.sh"))
            .expect("writable");
        let effector = Process::start(&mut self.clone.command("effector", "effect serve"), &folder.join("log"));
        eventually("the effector answers", STEP_TIMEOUT, || {
            (self.clone.json("agent", "effect actions")["unanswered"] == json!({})).then_some(())
        });
        effector
    }

    fn start_reviewer(&self) -> Runner {
        Runner::start_with(&self.organism, "reviewer", "reviewer", REVIEWER)
    }

    /// Starts `release new`, and waits until it has printed `progress`.
    #[track_caller]
    fn release(&self, words: &str, progress: &str) -> Landing {
        let (log, line) = (self.organism.file("release.log", ""), format!("release new {words}"));
        let mut release = Landing(Process::start(&mut self.clone.command("agent", &line), Path::new(&log)));
        release.wait_for(progress);
        release
    }

    #[track_caller]
    fn confirmed(&self, mission: &str, words: &str) -> Landing {
        let confirm = format!("mission confirm {mission}");
        let release = self.release(words, &confirm);
        Answer::of(&mut self.clone.command("approver", &format!("{confirm} --yes")))
            .assert_exit(0, &["NOT RUN: windows"]);
        release
    }

    /// The states of the gates and of the review, and then the channels.
    fn results(&self, mission: &str) -> String {
        let shown = self.clone.json("operator", &format!("release show {mission}"));
        let list = |name: &str| shown[name].as_array().expect("a list").iter();
        let states = list("gates").chain([&shown["review"]]).map(|it| &it["state"]);
        Vec::from_iter(states.chain(list("channels")).filter_map(Value::as_str)).join(" ")
    }

    /// Runs without any configuration.
    fn verify(&self, options: &[&str]) -> Answer {
        let mut tool = command(&binary("redlatch"));
        tool.args(["release", "verify"]).arg(self.clone.folder.join("out"));
        Answer::of(tool.arg("--policy").arg(self.organism.organism_folder().join("trust-policy.txt")).args(options))
    }

    fn published(&self, channel: &str) -> Option<Vec<u8>> {
        fs::read(self.organism.path(&format!("channels/{channel}/app-1.0"))).ok()
    }
}

/// The first file below a folder whose name contains a text.
fn find(folder: &Path, text: &str) -> Option<PathBuf> {
    let mut entries = fs::read_dir(folder).ok()?.flatten();
    entries.find_map(|it| match it.file_name().to_string_lossy().contains(text) {
        true => Some(it.path()),
        false => find(&it.path(), text),
    })
}

fn flip_one_bit(path: &Path) {
    let mut content = fs::read(path).expect("readable");
    content[50] ^= 1;
    fs::write(path, content).expect("writable");
}

#[test]
fn a_release_promotes_only_the_bytes_that_were_tested_and_reviewed() {
    let (organism, clone) = checked_organism("release", &[]);
    let product = Product { clone, organism };
    let (organism, clone) = (&product.organism, &product.clone);
    clone.json("operator", "admit reviewer --new agent");
    let _services = (product.start_effector(), Runner::start(organism, "runner", "runner"));
    let mut reviewer = product.start_reviewer();
    let brief = BRIEF.replace("SIGNALS", &organism.path("signals"));
    let path = organism.file("agent/release.toml", &brief);

    with_a_commit_that_has_not_landed(&product, || {
        product.confirmed("m1", "1.0").assert_exit(REFUSED, &["gate test has failed", "refs/heads/main"]);
    });
    organism.propose_and_approve(&["evidence", "--release", &path]);
    let weaker = organism.file("weaker.toml", &brief.replace("cat ", "echo "));
    clone.run(&format!("release new 1.0 --brief {weaker}")).assert_exit(REFUSED, &["other gates"]);

    product.confirmed("m2", "1.0").assert_exit(REFUSED, &["gate rehearsal has failed", "rehearsed: No such file"]);
    organism.file("signals/rehearsed", "ok");
    reviewer.process.kill();
    silence_is_no_approval_and_a_red_ends_the_wait(&product);
    assert_eq!(product.results("m2"), "passed failed not_run not_run");

    let _reviewer = product.start_reviewer();
    the_effector_hashes_the_files_before_each_promotion(&product);
    a_rollback_ends_the_next_release(&product);
    clone.run("release new 1.0 --out out").assert_exit(0, &["nothing is built"]);
    clone.run("release show m2 --out out").assert_exit(2, &["other files"]);
    clone.json("agent", "release show m2 --out previous");
    the_offline_check_rejects_a_receipt_of_another_candidate(&product);
}

#[test]
fn two_runners_build_the_same_bytes_from_the_landed_commit() {
    let (organism, clone) = checked_organism("built", &[]);
    let product = Product { clone, organism };
    let (organism, clone) = (&product.organism, &product.clone);
    clone.json("operator", "admit reviewer --new agent");
    clone.json("operator", "admit second --new runner");
    let _services = (product.start_effector(), Runner::start(organism, "runner", "runner"), product.start_reviewer());
    let path = organism.file("agent/release.toml", &BUILT_BRIEF.replace("SIGNALS", &organism.path("signals")));
    clone.run("release new 1.0").assert_exit(REFUSED, &["propose evidence --release"]);
    organism.propose_and_approve(&["evidence", "--release", &path]);

    organism.file("signals/content", "echo no compiler >&2; exit 7");
    clone.run("release new 1.0").assert_exit(1, &["failed on runner: exit code 7", "no compiler"]);
    with_a_commit_that_has_not_landed(&product, || {
        clone.run("release new 1.0").assert_exit(1, &["failed on runner", "has not landed"]);
    });

    organism.file("signals/content", "date +%s%N");
    let release = product.release("1.0", "waiting for build 2 of 2 on second");
    clone.run("release new 1.0 --wait 0").assert_exit(UNAVAILABLE, &["build 2 of 2"]);
    let _second = Runner::start(organism, "second", "second");
    release.assert_exit(1, &["failed on second", "app-1.0 differs"]);

    organism.file("signals/content", "printf $SOURCE_DATE_EPOCH");
    let mut release = product.confirmed("m1", "1.0 --to canary --out out");
    release.wait_for("canary waits for persons");
    clone.approve();
    release.assert_exit(0, &[]);
    assert_eq!(product.published("canary"), Some(clone.git("log -1 --format=%ct").into_bytes()));
    let shown = ["runner and second, with the same bytes", "and is 81.5", "reviewer, script, grep", "none found"];
    let verified = product.verify(&["--channel", "canary"]);
    verified.assert_exit(0, &[]);
    assert!(shown.iter().all(|it| verified.out.contains(it)), "{}", verified.out);
    assert!(verified.out.contains("with 95% confidence, and is 1/93"), "{}", verified.out);
    let file = |name| find(&clone.folder.join("out"), name).expect("saved");
    assert!(fs::read_to_string(file("provenance")).expect("readable").contains("runner-sandbox"));
    fs::remove_file(file("-build.")).expect("writable");
    product.verify(&["--channel", "canary"]).assert_exit(1, &["signature of a builder"]);
}

#[test]
fn the_review_of_a_release_spends_the_budget_of_its_brief() {
    let (organism, clone) = checked_organism("spent", &[]);
    let product = Product { clone, organism };
    let (organism, clone) = (&product.organism, &product.clone);
    clone.json("operator", "admit reviewer --new agent");
    let mut approval = model::completion(r#"{"verdict": "APPROVE", "summary": "fine"}"#, "stop");
    approval.1["usage"] = json!({"prompt_tokens": 9, "completion_tokens": 7});
    let (url, _requests) = model::serve(vec![approval]);
    let priced = "[reviewer]\nprices.m = { input = 0, output = 1000000 }";
    let section = format!("{priced}\nmodel = {{ url = '{url}', model = 'm', output_tokens_max = 30 }}\n");
    let _services = (product.start_effector(), Runner::start(organism, "runner", "runner"));
    let _reviewer = Runner::start_with(organism, "reviewer", "reviewer", &section);
    organism.file("signals/rehearsed", "ok");
    organism.file("agent/release.toml", &BRIEF.replace("SIGNALS", &organism.path("signals")));

    product.confirmed("m1", "1.0").wait_for("canary waits for persons");
    let shown = clone.json("approver", "mission show m1");
    assert_eq!([&shown["spent"], &shown["budget"]], ["7", "40"]);
}

fn with_a_commit_that_has_not_landed(product: &Product, release: impl FnOnce()) {
    let clone = &product.clone;
    let landed = clone.git("rev-parse HEAD");
    clone.commit("broken.test", "false\n");
    // The gated repository now has the commit, but its branch does not.
    clone.run("land").assert_exit(REFUSED, &[]);
    clone.run("release new 1.0").assert_exit(2, &["has not landed"]);
    // The agent's git reads another repository than the runner's.
    let redirect = format!("url.{}.insteadOf", clone.folder.display());
    clone.git(&format!("config {redirect} {}", product.organism.bare().display()));
    release();
    clone.git(&format!("config --unset {redirect}"));
    clone.git(&format!("reset -q --hard {landed}"));
}

fn silence_is_no_approval_and_a_red_ends_the_wait(product: &Product) {
    let (organism, clone) = (&product.organism, &product.clone);
    let mut release = product.confirmed("m3", "1.0");
    release.wait_for("waiting for the review");
    clone.run("release new 1.0 --wait 0").assert_exit(UNAVAILABLE, &["waiting for the review", "mission show m3"]);
    assert_eq!(product.results("m3"), "passed passed not_run not_run");

    clone.json("operator", "red raise --scope repository:ops --reason drill");
    release.assert_exit(REFUSED, &["a stop covers the release"]);
    organism.wait_until_stops_end("after the drill");
    organism.propose_and_approve(&["reset", "--cause", "drill"]);
}

fn the_effector_hashes_the_files_before_each_promotion(product: &Product) {
    let clone = &product.clone;
    let release = product.release("1.0 --to canary --out out", "canary waits for persons");
    let read = clone.approve();
    for text in ["meets the evidence rule", "for it in *.test", "channels.sh"] {
        assert!(read.contains(text), "no {text:?} in {read}");
    }
    release.assert_exit(0, &[]);

    let tested = product.published("canary").expect("promoted");
    let digest = redlatch_types::Digest::of(&tested).to_string();
    let effector = product.organism.organism_folder().join("clients/effector");
    let stored = find(&effector, &digest).expect("kept");
    flip_one_bit(&stored);
    let release = product.release("1.0", "stable waits for persons");
    clone.approve();
    release.assert_exit(REFUSED, &["not started: app-1.0 is gone, or differs"]);
    clone.run("release show --out damaged").assert_exit(REFUSED, &["differs from the manifest"]);
    assert!(product.published("stable").is_none());

    while let Some(link) = find(&effector, &digest) {
        fs::remove_file(link).expect("writable");
    }
    clone.run("release new 1.0").assert_exit(REFUSED, &["does not have the file"]);
    let release = product.release("1.0 --out out", "stable waits for persons");
    clone.approve();
    release.assert_exit(0, &["m3, complete", "not claimed"]);
    assert!(product.published("stable") == Some(tested));
    assert_eq!(product.results("m3"), "passed passed not_run passed canary stable");
}

fn a_rollback_ends_the_next_release(product: &Product) {
    let (organism, clone) = (&product.organism, &product.clone);
    let mut release = product.confirmed("m4", "1.1 --to canary");
    release.wait_for("canary waits for persons");
    let read = clone.approve();
    let intent = read.split_whitespace().nth(1).expect("the approved intent");
    release.assert_exit(0, &[]);
    assert_eq!(organism.order_rollback(intent).wait("the rollback fails").code(), Some(1));
    eventually("the effector answers the order", STEP_TIMEOUT, || {
        (clone.json("operator", &format!("intent show {intent}"))["state"] == "not_undone").then_some(())
    });
    organism.wait_until_stops_end("after the rollback");
    organism.propose_and_approve(&["reset", "--cause", "rollback"]);
    clone.run("release new 1.1").assert_exit(REFUSED, &["until a founder agrees", "rollback plan"]);
    clone.json("approver", "mission answer m4 --yes");
    let shown = clone.json("approver", "mission show m4");
    assert_eq!([&shown["state"], &shown["budget"]], ["failed", "40"]);
}

fn the_offline_check_rejects_a_receipt_of_another_candidate(product: &Product) {
    let verified = product.verify(&["-o", "json"]).json();
    assert_eq!(
        [&verified["valid"], &verified["has_rule"], &verified["release"]["is_final_gate_claimed"]],
        [true, true, false]
    );

    // The previous candidate has the same commit, version and files.
    let receipt = find(&product.clone.folder.join("previous"), "-gate.").expect("a receipt");
    fs::copy(receipt, product.clone.folder.join("out/receipts/old.tlog-proof")).expect("writable");
    product.verify(&[]).assert_exit(1, &["candidate_mismatch"]);
}
