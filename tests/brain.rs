//! Tests the brain's service beside a real organism: landings, scopes, served paths, a stop, a full disk and its death.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;

use redlatch_fakes::git;
use redlatch_tests::cluster::{STEP_TIMEOUT, free_port};
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use redlatch_tests::process::{Answer, Process, command, page, preload};
use redlatch_tests::{binary, eventually};
use serde_json::{Value, json};

const USAGE: i32 = 2;
const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;

/// An organism with an admitted brain.
struct Served {
    organism: Organism,
    folder: PathBuf,
    addresses: [SocketAddr; 2],
}

impl Served {
    fn new() -> Served {
        let organism = Organism::start("brain");
        organism.tool_as("operator", &[], &["admit", "brain", "--new", "brain"]).assert_exit(0, &[]);
        let clients = organism.organism_folder().join("clients");
        let addresses = [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], free_port())));
        for who in ["agent", "operator"] {
            let file = clients.join(who).join("client.toml");
            let old = fs::read_to_string(&file).expect("a configuration");
            fs::write(file, format!("brain = '{}'\n{old}", addresses[0])).expect("writable");
        }
        // The preloaded library fills only this folder.
        let (folder, fillable) = (clients.join("brain"), organism.path("data/db"));
        fs::create_dir_all(&fillable).and_then(|()| fs::create_dir(folder.join("own"))).expect("writable");
        std::os::unix::fs::symlink(fillable, folder.join("own/checkpoints")).expect("linked");
        Served { organism, folder, addresses }
    }

    fn start(&self) -> Process {
        let mut brain = command(&binary("redlatch-brain"));
        brain.args(["serve", "--config"]).arg(self.folder.join("brain.toml"));
        brain.arg(format!("--set=data={}", self.folder.join("own").display()));
        brain.arg(format!("--set=backup={}", self.organism.path("backup")));
        brain.arg(format!("--set=listen.clients={}", self.addresses[0]));
        brain.arg(format!("--set=listen.diagnostics={}", self.addresses[1]));
        brain.arg("--set=quota_bytes=8000");
        brain.env("LD_PRELOAD", preload("full_disk", &self.folder)).env("FULL_DISK", self.folder.join("full"));
        let mut process = Process::start(&mut brain, &self.organism.organism_folder().join("logs/brain.log"));
        process.wait_ready("the brain", self.addresses[1]);
        process
    }

    fn ask(&self, who: &str, options: &[&str], request: Value) -> Answer {
        let input = fs::File::open(self.organism.file("request.json", &request.to_string())).expect("written");
        let mut brain = command(&binary("redlatch-brain"));
        brain.current_dir(&self.folder).arg("--dir").arg(self.organism.organism_folder());
        Answer::of(brain.args(["--as", who, "-o", "json"]).args(options).arg("ask").stdin(input))
    }

    fn seek(&self, who: &str, options: &[&str]) -> Answer {
        self.ask(who, options, json!({"seek": {"words": "walrus"}}))
    }

    /// The files that the agent finds, once the brain has this commit. An earlier answer must name its lag.
    #[track_caller]
    fn files_at(&self, commit: &str) -> Vec<String> {
        let answer = eventually("the brain has the commit", STEP_TIMEOUT, || {
            let answer = self.seek("agent", &[]);
            answer.assert_exit(0, &[]);
            let answer = answer.json();
            assert!(answer["commit"] == commit || has_limit(&answer, "lag"), "{answer}");
            (answer["commit"] == commit).then_some(answer)
        });
        let hits = answer["hits"].as_array().expect("hits").iter();
        let mut files = Vec::from_iter(hits.filter_map(|it| it["anchor"]["path"].as_str()).map(str::to_owned));
        files.sort();
        files.dedup();
        files
    }

    /// Lands a new file. Returns the commit and the intent.
    fn land(&self, name: &str) -> (String, String) {
        let commit = self.organism.commit(name);
        let landed = self.organism.land(&commit, LAND_TIMEOUT_S);
        landed.assert_exit(0, &[]);
        (commit, landed.json()["intent"].as_str().expect("a digest").to_owned())
    }

    fn serve(&self, repository: &str, path: &str) {
        self.organism.propose_and_approve(&["brain", "--repository", repository, "--path", path]);
    }

    fn follows_a_landing_on_a_full_disk_and_its_rollback(&self, before: &str) {
        fs::write(self.folder.join("full"), "").expect("writable");
        let (third, intent) = self.land("walrus-three.md");
        assert_eq!(self.files_at(&third), ["walrus-one.md", "walrus-three.md", "walrus-two.md"]);
        eventually("the answer names the failed checkpoint", STEP_TIMEOUT, || {
            has_limit(&self.seek("agent", &[]).json(), "degraded_persistence").then_some(())
        });
        fs::remove_file(self.folder.join("full")).expect("its own file");

        let _gate = self.organism.watch();
        let scope = format!("intent:{intent}");
        let raise = ["--deadline", "600", "red", "raise", "--scope", &scope, "--verb", "rollback", "--reason", "drill"];
        self.organism.tool(&raise).assert_exit(0, &[]);
        self.organism.wait_until_stops_end("after the RED");
        eventually("the landing is undone", STEP_TIMEOUT, || self.organism.head().filter(|it| it == before));
        eventually("the brain follows the rollback", STEP_TIMEOUT, || {
            (self.seek("agent", &[]).json()["commit"] == before).then_some(())
        });
        self.organism.propose_and_approve(&["reset", "--cause", "drill"]);
    }

    /// Waits until the operator's manifest has these values.
    #[track_caller]
    fn manifest_has(&self, expected: &[(&str, Option<&str>)]) {
        eventually("the manifest has the facts", STEP_TIMEOUT, || {
            let mut tool = command(&binary("redlatch"));
            tool.arg("--dir").arg(self.organism.organism_folder()).args(["-o", "json", "manifest"]);
            let manifest = Answer::of(&mut tool).json();
            let facts = manifest["facts"].as_array()?;
            let has = |name: &str, value: Option<&str>| {
                facts.iter().any(|it| it["name"] == name && it["value"].as_str() == value)
            };
            expected.iter().all(|it| has(it.0, it.1)).then_some(())
        });
    }

    fn counts_without_a_question(&self, commit: &str) {
        eventually("the gardener has counted", STEP_TIMEOUT, || {
            let log = fs::read_to_string(self.organism.organism_folder().join("logs/brain.log")).ok()?;
            log.contains("the gardener has counted").then_some(())
        });
        self.manifest_has(&[
            ("source_commit:demo", Some(commit)),
            ("graph:demo", Some(format!("snapshot of commit {commit:.12}").as_str())),
            ("stale_notes:demo", Some("0")),
            ("blocks", Some("0 ratified")),
            ("missions", Some("0 live, 0 ended")),
            ("release", Some("none")),
        ]);
        let reads = || {
            let metrics = page(self.addresses[1], "/metrics").expect("metrics").1;
            metrics.lines().find(|it| it.contains(r#"wait_seconds_count{kind="read"}"#)).expect("a count").to_owned()
        };
        eventually("a poll needs no snapshot", STEP_TIMEOUT, || {
            let before = reads();
            self.ask("agent", &[], json!({"garden": {}})).says(0, &["stale_notes"]);
            (reads() == before).then_some(())
        });
        self.ask("agent", &[], json!({"fresh_notes": {"paths": ["*.md"]}})).says(0, &["sleeps at noon"]);
    }

    fn admits_that_a_change_lacks_the_shared_notes(&self, commit: &str) {
        let clone = format!("--repo={}", self.organism.bare().display());
        let cache = format!("--cache={}", self.organism.path("clone-cache"));
        let question = json!({"impact": {"target": format!("{commit}~..{commit}")}});
        self.ask("agent", &[&clone, &cache], question).says(0, &["locks of the service are missing"]);
    }

    fn shows_jobs_and_enforces_the_quota(&self) {
        let jobs = |who: &str, words: &[&str]| {
            let mut brain = command(&binary("redlatch-brain"));
            brain.current_dir(&self.folder).arg("--dir").arg(self.organism.organism_folder());
            Answer::of(brain.args(["--as", who, "jobs"]).args(words))
        };
        let started = jobs("agent", &["--refresh", "-o", "json"]).json();
        let id = started["jobs"][0]["id"].as_str().expect("an id");
        jobs("operator", &[id, "--cancel"]).says(REFUSED, &["does not belong to"]);
        eventually("the job ends", STEP_TIMEOUT, || jobs("agent", &[id]).out.contains("done").then_some(()));
        jobs("agent", &["--local"]).says(USAGE, &["a clone has no jobs", "--dir"]);
        self.ask("agent", &[], json!({"remember": {"text": "a".repeat(8_000)}})).says(REFUSED, &["quota_bytes"]);
    }

    fn status_names_a_failing_backup(&self) {
        let is_named = || self.organism.status()["problems"].to_string().contains("cannot back up its records");
        // A file takes the place of the backup's folder. The service may create that folder again meanwhile.
        let folder = self.organism.path("backup/demo");
        eventually("the backup is blocked", STEP_TIMEOUT, || {
            fs::remove_dir_all(&folder).and_then(|()| fs::write(&folder, "")).ok()
        });
        eventually("status names the backup", STEP_TIMEOUT, || is_named().then_some(()));
        assert_eq!(page(self.addresses[1], "/readyz").expect("an answer").0, 200);
        fs::remove_file(&folder).expect("its own file");
        eventually("the backup heals", STEP_TIMEOUT, || (!is_named()).then_some(()));
    }

    fn keeps_a_second_repository_apart(&self) {
        let bare = self.organism.bare();
        let web = bare.with_file_name("web.git");
        git::run(&bare, &["clone", "-q", "--bare", ".", &web.display().to_string()]);
        let added = format!("web={}", web.display());
        let admit = ["admit", "web-gate", "--new", "gate", "--repository", &added, "--for", "brain"];
        self.organism.tool_as("operator", &[], &admit).assert_exit(0, &[]);
        self.serve("web", "**");
        self.seek("agent", &["--repository", "web"]).says(REFUSED, &["serves only demo to agent"]);
        self.seek("operator", &[]).says(USAGE, &["ambiguous"]);
        let answer = self.seek("operator", &["--repository", "web"]);
        answer.says(0, &["walrus-secret.txt"]);
        assert_eq!(answer.json()["records"], Value::Null, "the note belongs to the first repository");
    }
}

trait Says {
    /// Checks the exit code, and that the output has all `words`.
    fn says(&self, code: i32, words: &[&str]);
}

impl Says for Answer {
    #[track_caller]
    fn says(&self, code: i32, words: &[&str]) {
        self.assert_exit(code, &[]);
        assert!(words.iter().all(|it| self.out.contains(it) || self.err.contains(it)), "{self:#?}");
    }
}

fn has_limit(answer: &Value, kind: &str) -> bool {
    answer["limits"].as_array().is_some_and(|all| all.iter().any(|it| it["kind"] == kind))
}

#[test]
fn the_brain_follows_its_organism_and_no_landing_needs_it() {
    let mut served = Served::new();
    let mut brain = served.start();
    served.organism.commit("walrus-secret.txt");
    let (first, _) = served.land("walrus-one.md");
    served.seek("agent", &[]).says(REFUSED, &["serves no repository"]);
    served.serve("demo", "**");
    assert_eq!(served.files_at(&first), ["walrus-one.md", "walrus-secret.txt"]);
    served.serve("demo", "*.md");
    assert_eq!(served.files_at(&first), ["walrus-one.md"]);

    let note = json!({"remember": {"text": "The walrus sleeps at noon.", "on": ["walrus-one.md"]}});
    let stored = served.ask("agent", &[], note);
    stored.assert_exit(0, &[]);
    assert_eq!(stored.json()["revision"], 1);
    served.seek("agent", &["--min-revision", "1"]).says(0, &["sleeps at noon"]);
    served.seek("agent", &["--min-revision", "2"]).says(UNAVAILABLE, &["revision 1"]);

    served.counts_without_a_question(&first);
    served.admits_that_a_change_lacks_the_shared_notes(&first);
    served.shows_jobs_and_enforces_the_quota();
    served.keeps_a_second_repository_apart();
    eventually("the note is in the backup", STEP_TIMEOUT, || {
        fs::read_dir(served.organism.path("backup/demo")).ok()?.find_map(Result::ok)
    });

    served.status_names_a_failing_backup();

    brain.kill();
    served.seek("agent", &[]).says(UNAVAILABLE, &["--local"]);
    let (second, _) = served.land("walrus-two.md");
    served.manifest_has(&[("stale_notes:demo", None), ("source_commit:demo", Some(second.as_str()))]);
    let mut brain = served.start();
    eventually("the restarted brain has the landing", STEP_TIMEOUT, || {
        (served.seek("agent", &[]).json()["commit"] == second).then_some(())
    });
    served.seek("agent", &["--min-revision", "1"]).says(0, &["sleeps at noon", "walrus-two.md"]);

    served.follows_a_landing_on_a_full_disk_and_its_rollback(&second);
    served.organism.kill_all();
    eventually("the brain is not ready without the nodes", STEP_TIMEOUT, || {
        page(served.addresses[1], "/readyz").filter(|it| it.0 != 200)
    });
    brain.signal(rustix::process::Signal::TERM);
    assert!(brain.wait("the brain stops").success());
}
