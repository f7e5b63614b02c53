//! Takes each process away while a landing is under way. The outage may delay the landing, but the
//! same command must land it, with one decision.

use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use redlatch_tests::caller::Caller;
use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT};
use redlatch_tests::eventually;
use redlatch_tests::journal::agreed_journal;
use redlatch_tests::organism::Organism;
use redlatch_types::event::Event;
use redlatch_types::records::OutcomeKind;

use super::{BRANCHES, DONE, assert_consistent};

/// Timeout of a landing, in seconds. Longer than its outages.
const LAND_TIMEOUT_S: u32 = 180;
/// Exit code of `status` while a needed party is down.
const NOT_AVAILABLE: i32 = 1;

/// Runs in place of the hook `pre-receive`. A push of a branch takes the file `armed`, and waits
/// while the file `waits` exists. If that file says `kill`, git dies after the gate's claim.
const HOOK: &str = r#"#!/bin/sh
# Written by redlatch gate install.
case "$GIT_PUSH_OPTION_0" in redlatch-intent=*) ;; *) exec "$0.real" ;; esac
[ -e armed ] || exec "$0.real"
fault=$(cat armed)
mv armed waits
while [ -e waits ]; do sleep 0.02; done
REDLATCH_DEADLINE_MS=1500 "$0.real"
code=$?
[ "$fault" = kill ] && kill -9 $PPID
touch judged
exit $code
"#;

/// An organism in which the test can pause the push of a committed landing.
struct Stage {
    organism: Organism,
    landings: usize,
}

impl Stage {
    fn start() -> Stage {
        let organism = Organism::start("outages");
        let hook = organism.bare().join("hooks/pre-receive");
        std::fs::rename(&hook, hook.with_extension("real")).expect("the gate is installed");
        std::fs::write(&hook, HOOK).expect("the folder of this test is writable");
        let executable = std::fs::Permissions::from_mode(0o755);
        std::fs::set_permissions(&hook, executable).expect("the file is ours");
        Stage { organism, landings: 0 }
    }

    /// A file by which test and hook communicate.
    fn file(&self, name: &str) -> PathBuf {
        self.organism.bare().join(name)
    }

    /// Lands a new commit with one command, and runs `outage` meanwhile.
    fn land(&mut self, what: &str, outage: impl FnOnce(&mut Stage)) {
        self.landings += 1;
        let author = self.organism.author(BRANCHES[0]);
        let commit = author.commit(&format!("file-{}", self.landings));
        let landing = std::thread::spawn(move || {
            let answer = author.land(&commit, LAND_TIMEOUT_S);
            assert_eq!(answer.code, Some(DONE), "{answer:#?}");
            assert_eq!(author.head(), Some(commit));
        });
        println!("outage of {what}");
        outage(self);
        landing.join().expect("the commit must land");
        assert_eq!(self.organism.reconcile(), 0);
    }

    /// Lands a commit. Runs `begin` after the COMMIT, and `end` after the gate has judged one push.
    fn land_with_paused_push(
        &mut self,
        fault: &str,
        begin: impl FnOnce(&mut Organism),
        end: impl FnOnce(&mut Organism),
    ) {
        std::fs::write(self.file("armed"), fault).expect("the folder of this test is writable");
        self.land(fault, |stage| {
            stage.take_file("waits", begin);
            stage.take_file("judged", end);
        });
    }

    /// Waits until the hook has created a file. Runs `then`, and removes the file.
    fn take_file(&mut self, name: &str, then: impl FnOnce(&mut Organism)) {
        let file = self.file(name);
        eventually(name, STEP_TIMEOUT, || file.exists().then_some(()));
        then(&mut self.organism);
        std::fs::remove_file(file).expect("the hook has created it");
    }

    /// Kills these processes between COMMIT and push. `status` must then give this hint, or be green
    /// if there is none.
    fn land_without(&mut self, names: &[&'static str], hint: Option<&str>) {
        let begin = |organism: &mut Organism| {
            names.iter().for_each(|it| organism.kill(it));
            wait_for_status(organism, hint);
            if names == ["actuator"] {
                // An agent may not ask the actuator. Without the sentinel's address it has only the leader's word.
                eventually("the agent learns of it", STEP_TIMEOUT, || {
                    let status = organism.tool_as("agent", &[("REDLATCH_SENTINEL", "")], &["status"]);
                    status.out.contains("the actuator does not answer it").then_some(())
                });
                assert_status_of(organism, "gate", NOT_AVAILABLE);
            }
        };
        self.land_with_paused_push(&names.join(" "), begin, |organism| {
            // Without a majority, the gate can settle nothing.
            if names != ["n1", "n2"] {
                organism.reconcile();
            }
            organism.start_all();
        });
    }

    /// Returns the leader and a follower.
    fn leader_and_follower(&self) -> [&'static str; 2] {
        eventually("a leader and a follower", STEP_TIMEOUT, || {
            let status = self.organism.status();
            let with_role = |role: &str| {
                let mut nodes = status["nodes"].as_array()?.iter();
                let name = &nodes.find(|it| it["role"] == role)?["name"];
                Cluster::names().into_iter().find(|it| name == it)
            };
            Some([with_role("leader")?, with_role("follower")?])
        })
    }

    /// Lands a commit while sentinel, two verifiers and leader are away before its decision.
    fn land_with_outages_in_the_ballot(&mut self) {
        let [leader, _] = self.leader_and_follower();
        let earlier = self.organism.last_leaf("frozen");
        let verifiers = ["v1", "v2"];
        // To an agent, a hung sentinel looks like the firewall. A dead one refuses the connection.
        self.organism.suspend("sentinel");
        assert_status_of(&self.organism, "approver", NOT_AVAILABLE);
        self.organism.kill("sentinel");
        assert_status_of(&self.organism, "agent", NOT_AVAILABLE);
        verifiers.iter().for_each(|it| self.organism.suspend(it));
        self.land("the ballot", |Stage { organism, .. }| {
            eventually("the intent is frozen", STEP_TIMEOUT, || {
                (organism.last_leaf("frozen") != earlier).then_some(())
            });
            organism.kill(leader);
            verifiers.iter().for_each(|it| organism.resume(it));
            organism.start_all();
        });
    }
}

#[track_caller]
fn assert_status_of(organism: &Organism, caller: &str, code: i32) {
    let status = organism.tool_as(caller, &[], &["status"]);
    status.assert_exit(code, &[]);
}

/// Waits until `status` is unavailable with this hint, or green if there is none.
fn wait_for_status(organism: &Organism, hint: Option<&str>) {
    let (code, state) = match hint {
        Some(_) => (NOT_AVAILABLE, "unavailable"),
        None => (DONE, "green"),
    };
    eventually(&format!("status {state}: {hint:?}"), STEP_TIMEOUT, || {
        let status = organism.tool(&["-o", "json", "status"]);
        let report = status.json();
        let has_hint = report["hints"].to_string().contains(hint.unwrap_or(""));
        (status.code == Some(code) && report["state"] == state && has_hint).then_some(())
    });
}

#[test]
fn a_short_outage_of_any_process_loses_no_decision() {
    let mut stage = Stage::start();
    stage.land_without(&["actuator"], Some("actuator/actuator is down"));
    stage.land_without(&["sentinel"], Some("sentinel/sentinel is down"));
    stage.land_without(&["v3", "v4"], Some("Start v3, v4,"));
    let [_, follower] = stage.leader_and_follower();
    stage.land_without(&["v1", follower], None);
    let [leader, _] = stage.leader_and_follower();
    stage.land_without(&[leader], None);
    stage.land_without(&["n1", "n2"], Some("2 of 3 voters do not answer"));
    stage.land_with_paused_push("kill", |_| (), |_| ());
    stage.land_with_outages_in_the_ballot();

    let Stage { mut organism, landings } = stage;
    let journal = agreed_journal(&organism, &Caller::of(&organism, "clients/agent"));
    assert_consistent(&organism, &journal);
    let count = |wanted: fn(&Event) -> bool| journal.events.iter().filter(|it| wanted(it)).count();
    assert_eq!(count(|it| matches!(it, Event::Committed { .. })), landings);
    let done = count(|it| matches!(it, Event::EffectReported { outcome: OutcomeKind::Done, .. }));
    assert_eq!(done, landings);
    let governance = organism.tool(&["-o", "json", "governance"]).json();
    let mut grants = governance["grants"].as_array().expect("a list").iter();
    let grant = grants.find(|it| it["subject"] == "agent").expect("a grant");
    assert_eq!(grant["committed"], landings.to_string(), "{grant}");
    status_sees_what_the_journal_does_not(&mut organism);
}

fn status_sees_what_the_journal_does_not(organism: &mut Organism) {
    for name in ["v1", "v2"] {
        organism.kill(name);
        organism.spawn_with(name, &["evaluate.evaluators="]);
    }
    wait_for_status(organism, Some("judge it without v1, v2"));

    for name in ["actuator", "n1", "n2", "n3"] {
        organism.kill(name);
    }
    let raise = ["red", "raise", "--scope", "everything", "--reason", "test"];
    organism.tool(&raise).assert_exit(DONE, &[]);
    for caller in ["operator", "agent"] {
        eventually("the undelivered RED is a stop", STEP_TIMEOUT, || {
            let status = organism.tool_as(caller, &[], &["status"]);
            (status.json()["state"] == "stopped").then_some(())
        });
    }
}
