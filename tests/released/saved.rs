//! Runs the development organism that a release has left, with today's programs.

use redlatch_node::salvage::StoppedNode;
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::hosts::{Link, Machine, Network};
use redlatch_tests::process::{Answer, Process};
use redlatch_tests::{binary, eventually};
use rustix::process::Signal;
use serde_json::Value;

use super::{leaves_of, released, released_text};

/// The program and the folder of each party that has a seat.
const PARTIES: [(&str, &str); 9] = [
    ("node", "nodes/n1"),
    ("node", "nodes/n2"),
    ("node", "nodes/n3"),
    ("verifier", "verifiers/v1"),
    ("verifier", "verifiers/v2"),
    ("verifier", "verifiers/v3"),
    ("verifier", "verifiers/v4"),
    ("actuator", "actuator"),
    ("sentinel", "sentinel"),
];

/// A running `redlatch dev`. It is asked to stop, because only then it stops its processes.
pub(super) struct Dev(Process);

impl Drop for Dev {
    fn drop(&mut self) {
        self.0.signal(Signal::TERM);
        self.0.wait("redlatch dev stops");
    }
}

/// A saved organism in the folder `organism` of a laptop, with a clone in the folder `app`.
pub(super) struct SavedOrganism {
    pub(super) laptop: Machine,
    /// In a network of its own, the organism keeps its ports. Must be dropped last.
    _network: Network,
}

impl SavedOrganism {
    /// Unpacks the organism on a machine whose clock shows `time`, in seconds since 1970.
    pub(super) fn unpack(archive: &str, time: i64) -> SavedOrganism {
        let mut network = Network::of(&[]);
        network.set_clocks(time);
        let laptop = network.machine("laptop", Link::People);
        // From format 3 on, an archive has one top folder, and the release made the organism in that folder of /tmp.
        let archive = released(archive);
        laptop.done(&format!("tar --transform 's|^redlatch-[0-9a-f]*|.|' --no-same-owner -xf {}", archive.display()));
        let tool = binary("redlatch");
        laptop.done(&format!(
            r"old='@FOLDER@|/tmp/redlatch-[0-9a-f]{{8}}' && grep -rlIE --exclude-dir data $old'|@REDLATCH@' . |
              xargs sed -Ei -e s,$old,$HOME,g -e s,@REDLATCH@,{},g",
            tool.display()
        ));
        laptop.done(
            "link=organism/clients/effector/actions && if [ -L $link ]; then ln -sfn ~/$(basename $(readlink $link)) $link; fi \
             && if [ ! -d app ]; then git clone -q organism/repositories/demo.git app; fi",
        );
        SavedOrganism { laptop, _network: network }
    }

    /// Runs the tool in the clone.
    pub(super) fn run(&self, line: &str) -> Answer {
        self.laptop.run(&format!("cd app && redlatch --dir ../organism -o json {line}"))
    }

    /// Runs the tool in the clone. It must succeed. Returns its JSON.
    #[track_caller]
    pub(super) fn ask(&self, line: &str) -> Value {
        let answer = self.run(line);
        assert_eq!(answer.code, Some(0), "{line}: {answer:#?}");
        answer.json()
    }

    /// Repeats a command until it succeeds. Returns its JSON.
    pub(super) fn insist(&self, line: &str) -> Value {
        eventually(line, STEP_TIMEOUT, || Some(self.run(line)).filter(|it| it.code == Some(0))).json()
    }

    /// Repeats a command until a member of its answer has the value. Returns that answer.
    pub(super) fn wait_for(&self, line: &str, member: &str, value: &str) -> Value {
        eventually(&format!("{line} shows {value}"), STEP_TIMEOUT, || {
            Some(self.run(line).json()).filter(|it| it[member] == value)
        })
    }

    /// Proposes a change, and lets a person approve it. Both wait until the organism is able to.
    pub(super) fn decide(&self, change: &str) {
        let proposed = self.insist(&format!("propose {change}"));
        self.insist(&format!("approve --yes {}", proposed["intent"].as_str().expect("a digest")));
    }

    /// Starts nodes, verifiers, actuator and sentinel. Unlike `dev`, they never raise the feature level.
    pub(super) fn start_parties(&self) -> [Process; 9] {
        PARTIES.map(|(role, folder)| {
            let log = format!("{}.log", folder.replace('/', "-"));
            self.laptop.start(&format!("redlatch-{role} --config organism/{folder}/{role}.toml"), &log)
        })
    }

    /// Starts all processes of the organism.
    pub(super) fn start_dev(&self, log: &str) -> Dev {
        Dev(self.laptop.start("redlatch -o json dev organism --ready-within 600", log))
    }

    /// The longest journal in the stores of the nodes, which must not run.
    pub(super) fn stored_leaves(&self) -> Vec<Vec<u8>> {
        let journals = PARTIES.iter().filter(|it| it.0 == "node").map(|(_, folder)| {
            let node = StoppedNode::open(&self.laptop.home().join(format!("organism/{folder}/data")));
            node.and_then(|it| it.leaves(0)).expect("the store opens")
        });
        journals.max_by_key(Vec::len).expect("three nodes")
    }

    /// Checks a backup, which decides every leaf again. Returns its leaves.
    #[track_caller]
    pub(super) fn verify(&self, backup: &str) -> Vec<Vec<u8>> {
        self.ask(&format!("snapshot verify ../{backup}"));
        leaves_of(&self.laptop.home().join(backup))
    }

    /// Saves a new backup. It must verify, and begin with exactly these leaves.
    #[track_caller]
    pub(super) fn back_up(&self, backup: &str, old_leaves: &[Vec<u8>]) {
        eventually("a signed head covers the old leaves", STEP_TIMEOUT, || {
            self.insist(&format!("snapshot save ../{backup}"));
            (leaves_of(&self.laptop.home().join(backup)).len() >= old_leaves.len()).then_some(())
        });
        assert!(self.verify(backup).starts_with(old_leaves), "{backup} has changed an old leaf");
    }

    /// Commits a change with the subject "news" on the head of the branch.
    pub(super) fn commit_news(&self) {
        self.laptop.done(
            "cd app && git fetch -q ../organism/repositories/demo.git main && git reset -q --hard FETCH_HEAD \
             && echo good news >> value && git add value \
             && git -c user.name=agent -c user.email=agent@example.com commit -qm news",
        );
    }

    /// The subject of the branch's last commit.
    pub(super) fn last_subject(&self) -> String {
        self.laptop.done("git -C organism/repositories/demo.git log -1 --format=%s main")
    }

    /// Runs the commands of a file in their order. Each must succeed. Its answer must have each listed member, unless the
    /// parent of that member is `null` or an empty list.
    pub(super) fn assert_answers_have_their_members(&self, file: &str) {
        for line in released_text(file).lines().filter(|it| !it.starts_with('#')) {
            let (line, listed) = line.split_once(" => ").expect("a command and its members");
            let answer = self.ask(line);
            let missing = Vec::from_iter(listed.split(' ').filter(|path| lacks(&answer, path)));
            assert!(missing.is_empty(), "{line} lacks {missing:?}: {answer:#}");
        }
    }
}

/// Whether a value lacks the member with a path such as `.nodes[].name`.
fn lacks(value: &Value, path: &str) -> bool {
    if path.is_empty() || value.is_null() {
        return false;
    }
    if let Some(rest) = path.strip_prefix("[]") {
        return value.as_array().is_none_or(|items| items.iter().any(|it| lacks(it, rest)));
    }
    let path = path.strip_prefix('.').expect("a name follows");
    let (name, rest) = path.split_at(path.find(['.', '[']).unwrap_or(path.len()));
    value.get(name).is_none_or(|it| lacks(it, rest))
}

/// Whether `now` contains everything of `earlier`. It may have additional members, and `null` in
/// `earlier` accepts any value.
fn contains(now: &Value, earlier: &Value) -> bool {
    match (now, earlier) {
        (_, Value::Null) => true,
        (Value::Object(now), Value::Object(earlier)) => {
            earlier.iter().all(|(name, value)| now.get(name).is_some_and(|now| contains(now, value)))
        }
        (Value::Array(now), Value::Array(earlier)) => {
            let mut pairs = now.iter().zip(earlier);
            now.len() == earlier.len() && pairs.all(|(now, earlier)| contains(now, earlier))
        }
        _ => now == earlier,
    }
}

#[track_caller]
pub(super) fn assert_contains(now: &str, earlier: &str) {
    let parse = |text: &str| serde_json::from_str(text).expect("JSON");
    let (now, earlier): (Value, Value) = (parse(now), parse(earlier));
    assert!(contains(&now, &earlier), "{now:#} lacks a part of {earlier:#}");
}

#[test]
fn finds_a_member_that_an_answer_lacks() {
    let answer = serde_json::json!({ "nodes": [{ "name": "n1", "role": null }, { "name": "n2" }], "hold": null });
    let paths = [".nodes[].name", ".hold.held", ".nodes[].role", ".state", ".nodes.name"];
    assert_eq!(paths.map(|it| lacks(&answer, it)), [false, false, true, true, true]);
}
