//! A repository, an organism and a brain for the tests of this module.

mod garden;
mod marks;
mod quota;
mod records;
mod sharing;

use std::ops::ControlFlow;
use std::path::Path;
use std::process::Command;

use redlatch_brain_extract::InProcessExtractor;
use redlatch_brain_graph::{IndexedRepository, IngestPlan, Snapshot, ingest};
use redlatch_brain_model::record::{Record, RecordState};
use redlatch_service::store::SimDisk;
use redlatch_types::{Digest, SigningKey};
use serde_json::{Value, json};

use super::*;
use crate::sign;

const RETRY: &str = "def pause(attempt):\n    base = 2\n    return base ** attempt\n\n\ndef give_up(attempt):\n    return attempt > 5\n";
const CLIENT: &str = "from retry import pause\n\n\ndef fetch_page():\n    return pause(1)\n";
const FILES: [(&str, &str); 4] = [
    ("src/retry.py", RETRY),
    ("src/client.py", CLIENT),
    ("secret/keys.py", "def master_key():\n    return 7\n"),
    ("HANDOVER.md", "# Handover\n\nRead `src/retry.py`, and then [the plan](plan.md).\n"),
];

struct World {
    folder: tempfile::TempDir,
    repository: IndexedRepository,
    snapshot: Snapshot,
    generation: u64,
    name: &'static str,
    paths: PermittedPaths,
    store: RecordStore,
    shared: RecordStore,
    marks: ProofMarks,
    organism: OrganismFacts,
    now_ms: u64,
    is_remote: bool,
}

fn git(folder: &Path, arguments: &[&str]) -> String {
    let mut git = Command::new("git");
    git.env("GIT_CONFIG_GLOBAL", "/dev/null").current_dir(folder);
    let output =
        git.args(["-c", "user.name=agent", "-c", "user.email=agent@example.org"]).args(arguments).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn write(folder: &Path, files: &[(&str, &str)]) {
    for (path, text) in files {
        std::fs::create_dir_all(folder.join(path).parent().unwrap()).unwrap();
        std::fs::write(folder.join(path), text).unwrap();
    }
    git(folder, &["add", "--all"]);
}

fn snapshot_of(repository: &IndexedRepository, paths: &PermittedPaths) -> Snapshot {
    let commit = repository.resolve("HEAD").unwrap();
    let plan = IngestPlan {
        commit,
        paths,
        previous: None,
        extractor: &InProcessExtractor,
        progress: &|_| ControlFlow::Continue(()),
    };
    ingest(repository, &plan).unwrap().snapshot
}

fn key(subject: &str) -> SigningKey {
    SigningKey::from_seed(Digest::of(subject.as_bytes()).0)
}

fn empty_store() -> RecordStore {
    RecordStore::over(SimDisk::new().open().unwrap()).unwrap()
}

fn without_secrets() -> PermittedPaths {
    PermittedPaths::new(vec!["src".to_owned(), "HANDOVER.md".to_owned()], |it| {
        it.starts_with("src/") || it == "HANDOVER.md"
    })
}

fn mission(id: &str, agent: &str) -> BrainMission {
    BrainMission {
        id: id.to_owned(),
        agents: vec![agent.to_owned()],
        position: "step 1 of 2".to_owned(),
        ..BrainMission::default()
    }
}

fn states(answer: &BrainAnswer) -> Vec<(&str, RecordState)> {
    answer.records.iter().map(|it| (it.text.as_str(), it.state)).collect()
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(result: Result<T, Error>, words: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(words), "{error}");
}

impl World {
    /// The agents are ann and bob, and the maintainer is mia.
    fn new() -> World {
        let folder = tempfile::tempdir().unwrap();
        git(folder.path(), &["init", "--quiet", "--initial-branch=main"]);
        write(folder.path(), &FILES);
        git(folder.path(), &["commit", "--quiet", "--message", "Start"]);
        let repository = IndexedRepository::open(folder.path()).unwrap();
        let organism = OrganismFacts {
            is_founded: true,
            maintainers: ["mia".to_owned()].into(),
            keys: ["ann", "bob", "mia"].map(|it| (it.to_owned(), vec![key(it).public_key()])).into(),
            served: [("app".to_owned(), PermittedPaths::all())].into(),
            ..OrganismFacts::default()
        };
        World {
            snapshot: snapshot_of(&repository, &PermittedPaths::all()),
            folder,
            repository,
            generation: 1,
            name: "app",
            paths: PermittedPaths::all(),
            store: empty_store(),
            shared: empty_store(),
            marks: ProofMarks::default(),
            organism,
            now_ms: 1_800_000_000_000,
            is_remote: false,
        }
    }

    fn git(&self, arguments: &[&str]) -> String {
        git(self.folder.path(), arguments)
    }

    fn commit(&mut self, files: &[(&str, &str)]) {
        write(self.folder.path(), files);
        self.git(&["commit", "--quiet", "--message", "Change"]);
        self.serve(self.paths.clone());
    }

    fn serve(&mut self, paths: PermittedPaths) {
        self.snapshot = snapshot_of(&self.repository, &paths);
        (self.paths, self.generation) = (paths, self.generation + 1);
    }

    fn view(&self) -> View<'_> {
        View {
            repository: &self.repository,
            snapshot: &self.snapshot,
            generation: self.generation,
            extractor: &InProcessExtractor,
        }
    }

    fn answer(&self, subject: &str, request: &Request) -> Result<BrainAnswer, Error> {
        let World { name, paths, store, shared, marks, organism, .. } = self;
        let caller = BrainCaller { subject: subject.to_owned(), mission: None, is_remote: self.is_remote };
        Brain { view: self.view(), name, paths, store, shared, marks, organism }.answer(request, &caller, self.now_ms)
    }

    fn ask(&self, subject: &str, request: Value) -> Result<BrainAnswer, Error> {
        self.answer(subject, &serde_json::from_value(request).unwrap())
    }

    /// Gets a draft, and signs it.
    fn signed(&self, subject: &str, record: Value) -> Result<Request, Error> {
        let draft = self.ask(subject, json!({ "remember": record }))?;
        sign(&serde_json::from_value(record).unwrap(), &draft, subject, &key(subject))
    }

    fn remember(&self, subject: &str, record: Value) -> Result<String, Error> {
        Ok(self.answer(subject, &self.signed(subject, record)?)?.records.remove(0).id)
    }

    fn note(&self, subject: &str, text: &str, on: &str) -> String {
        self.remember(subject, json!({ "text": text, "on": [on] })).unwrap()
    }

    fn recall(&self, subject: &str, request: Value) -> BrainAnswer {
        self.ask(subject, json!({ "recall": request })).unwrap()
    }

    fn record(&self, id: &str) -> Record {
        self.recall("mia", json!({ "id": id })).records.into_iter().find(|it| it.id == id).unwrap()
    }

    fn seek(&self, subject: &str, words: &str) -> BrainAnswer {
        self.ask(subject, json!({ "seek": { "words": words } })).unwrap()
    }

    fn north(&self, subject: &str) -> BrainAnswer {
        self.ask(subject, json!({ "north": { "task": "change give_up" } })).unwrap()
    }
}
