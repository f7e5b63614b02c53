//! One story for the organism of each stored format.
//!
//! ```text
//!   open ─▶ read ─▶ back up ─▶ RED ─▶ reset ─▶ raise ─▶ open work ends ─▶ land ─▶ verify ─▶ restore ─▶ reset ─▶ raise
//! ```

use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::eventually;
use redlatch_types::limits::{FIRST_LEVEL, LATEST_LEVEL, WORK_LEVEL};
use serde_json::{Value, json};

use super::released_text;
use super::saved::{SavedOrganism, assert_contains};

const REFUSED: i32 = 3;
const NEXT_STEP: &str = "redlatch upgrade check";

/// The organism that a release has left.
struct Format {
    archive: &'static str,
    /// The clock of its machine: about an hour after it was saved. So no grant, request or call has ended.
    time: i64,
    level: u64,
    /// The number of leaves in its folder `backup`, if it has one.
    backup_leaves: Option<usize>,
    /// What `journal tail` printed.
    journal: Option<&'static str>,
    /// What `status` printed.
    status: Option<&'static str>,
    /// Its journal receipts, and the trust policy for them.
    receipts: (&'static [&'static str], &'static str),
    /// Finishes the work that the release has left open.
    finish_open_work: fn(&SavedOrganism),
    /// Lands the clone's commit.
    land: fn(&SavedOrganism),
}

/// An organism after `redlatch demo`, whose stop is still in force.
const FIRST: Format = Format {
    archive: "organism.tar.gz",
    time: 1_798_077_900,
    level: 6,
    backup_leaves: None,
    journal: Some("journal.jsonl"),
    status: None,
    receipts: (&["auditor/commit", "auditor/latch", "auditor/stop"], "auditor/trust-policy.txt"),
    finish_open_work: |saved| {
        let altered = saved.run("receipt verify ../auditor/altered.tlog-proof --policy ../auditor/trust-policy.txt");
        assert_eq!(altered.code, Some(1), "{altered:#?}");
        // Below level 9 a reset keeps no tier to restore, so persons promote the agent step by step.
        for _ in ["A1", "A2", "A3"] {
            let grants = saved.ask("governance")["grants"].as_array().expect("a list").clone();
            let grant = grants.iter().find(|it| it["subject"] == "agent").and_then(|it| it["grant"].as_str());
            let plan = "../auditor/trust-policy.txt";
            let grant = grant.expect("a grant");
            saved.decide(&format!("grant promote --replaces {grant} --dataset {plan} --rollback-plan {plan}"));
        }
    },
    land: land_with_evidence,
};

/// An organism after `redlatch demo --mission`. Mission m1 is complete and exported, and m2 has the slot.
const SECOND: Format = Format {
    archive: "7760cd70/missions.tar.gz",
    time: 1_798_206_100,
    level: 8,
    backup_leaves: Some(84),
    journal: None,
    status: None,
    receipts: (&[], ""),
    finish_open_work: finish_mission_by_hand,
    land: land_with_evidence,
};

/// An organism with a runner, a worker, a reviewer, an effector and a brain. Its journal has a call, a failed check, and
/// a RED with its reset. Mission m1 is complete, and m2 is proposed.
const THIRD: Format = Format {
    archive: "18f018a7/organism.tar.xz",
    time: 1_798_552_800,
    level: 9,
    backup_leaves: Some(170),
    journal: Some("18f018a7/journal.jsonl"),
    status: None,
    receipts: (&["landing"], "trust-policy.txt"),
    finish_open_work: |saved| {
        assert_shows_first_mission(saved);
        assert!(saved.insist("brain recall").to_string().contains("The upstream throttles bursts"));
        saved.ask("mission confirm m2 --yes");
        accept_second_mission(saved);
    },
    land: land_after_check,
};

/// An organism with the same services, whose check has a setup. A landing request waits for persons.
const FOURTH: Format = Format {
    archive: "7d751239/organism.tar.xz",
    time: 1_798_795_020,
    level: 10,
    backup_leaves: Some(159),
    journal: Some("7d751239/journal.jsonl"),
    status: None,
    receipts: (&["marker-1"], "trust-policy.txt"),
    finish_open_work: |saved| {
        assert_eq!(saved.ask("mission show m1")["state"], "complete");
        approve_request(saved, REQUEST_OF_FOURTH, "approver");
        assert_eq!(saved.last_subject(), "Rename a test");
    },
    land: land_after_check,
};

/// The same organism after release 1.1.0 has run it at level 10. That release has added a landing, and a RED with its
/// reset. It has refused a raise during the stop, and a restarting node must refuse that command again.
const FOURTH_AFTER_FIFTH: Format =
    Format { archive: "c9f8cfd8/level-10.tar.xz", time: 1_799_134_400, backup_leaves: Some(211), ..FOURTH };

/// An organism with the same services, whose journal has [the marks](super::marks). Mission m1 is a complete release. A
/// landing request and a call wait for their owner `deputy`, and mission m2 waits for its acceptance.
const FIFTH: Format = Format {
    archive: "c9f8cfd8/organism.tar.xz",
    time: 1_799_134_300,
    level: 11,
    backup_leaves: Some(377),
    journal: Some("c9f8cfd8/journal.jsonl"),
    status: Some("c9f8cfd8/status.json"),
    receipts: (&["landing", "stop"], "trust-policy.txt"),
    finish_open_work: |saved| {
        assert_shows_first_mission(saved);
        approve_request(saved, OWNED_REQUEST, "deputy");
        accept_second_mission(saved);
    },
    // One of these commands is `land`.
    land: |saved| {
        saved.insist("brain note 'The total includes shipping' --on shop.py:total");
        saved.assert_answers_have_their_members("c9f8cfd8/answers.txt");
    },
};

const REQUEST_OF_FOURTH: &str = "c0a96695680e";

/// The open request of format 5, its intent, and the intent of the open call.
const OWNED_REQUEST: &str = "e0c8d5b71934";
const OWNED_REVIEW: &str = "5234ccaf6a06094181abc2380bf3e48f72dcadb9981280a8a28b47989ac172b0";
const OWNED_CALL: &str = "5ba4ff02e10fed5791caffeada1e0d1206a25fee2e2465dfcd36997e63834817";

impl Format {
    fn tell_story(&self) {
        let saved = SavedOrganism::unpack(self.archive, self.time);
        let old_leaves = saved.stored_leaves();
        self.verify_files(&saved, &old_leaves);

        let parties = saved.start_parties();
        self.read(&saved);
        if self.level < WORK_LEVEL {
            assert_is_held(&saved);
        }
        saved.back_up("before-raise", &old_leaves);
        stop(&saved);
        drop(parties);

        let dev = saved.start_dev("dev.log");
        self.reset_and_raise(&saved);
        saved.insist("status");
        (self.finish_open_work)(&saved);
        saved.commit_news();
        (self.land)(&saved);
        assert_eq!(saved.last_subject(), "news");
        saved.back_up("after-raise", &old_leaves);
        drop(dev);

        let backup = if self.backup_leaves.is_some() { "backup" } else { "before-raise" };
        let restored_leaves = saved.verify(backup);
        saved.laptop.done("rm -r organism/nodes/*/data");
        saved.ask(&format!("restore ../{backup} --yes"));
        let _dev = saved.start_dev("restored.log");
        saved.wait_for("status", "history", "1");
        self.reset_and_raise(&saved);
        saved.back_up("after-restore", &restored_leaves);
    }

    /// Checks the receipts and the backup, which needs no process.
    fn verify_files(&self, saved: &SavedOrganism, stored_leaves: &[Vec<u8>]) {
        let (receipts, policy) = self.receipts;
        for receipt in receipts {
            saved.ask(&format!("receipt verify ../{receipt}.tlog-proof --policy ../{policy}"));
        }
        if let Some(count) = self.backup_leaves {
            let leaves = saved.verify("backup");
            assert!(leaves.len() == count && stored_leaves.starts_with(&leaves), "the backup differs from the stores");
        }
    }

    /// Checks that the nodes show what the release has shown.
    fn read(&self, saved: &SavedOrganism) {
        let status = eventually("all parties answer", STEP_TIMEOUT, || {
            let upgrade = saved.run("upgrade check").json();
            // The first release gave the operator no addresses of verifiers.
            let is_unknown =
                |party: &Value| self.level == FIRST_LEVEL && party["party"].to_string().contains("verifier/");
            let has_all_parties = upgrade["parties"].as_array()?.iter().all(|it| it["note"] == "" || is_unknown(it));
            Some(saved.run("status").json()).filter(|it| has_all_parties && it["stop_path_proven"] == true)
        });
        assert_eq!(status["feature_level"], self.level.to_string());
        if let Some(file) = self.status {
            assert_contains(&status.to_string(), &released_text(file));
        }
        let earlier = self.journal.map(released_text).unwrap_or_default();
        let journal = eventually("the journal has its old length", STEP_TIMEOUT, || {
            Some(saved.run("journal tail --from 0").out).filter(|it| it.lines().count() >= earlier.lines().count())
        });
        for (now, earlier) in journal.lines().zip(earlier.lines()) {
            assert_contains(now, earlier);
        }
    }

    /// `dev` raises a held organism by itself. Any other organism needs the operator.
    fn reset_and_raise(&self, saved: &SavedOrganism) {
        saved.wait_for("status", "feature_level", &self.level.to_string());
        saved.decide("reset --cause 'the test goes on'");
        if self.level >= WORK_LEVEL {
            saved.insist("raise-level");
        }
        saved.wait_for("status", "feature_level", &LATEST_LEVEL.to_string());
    }
}

fn assert_is_held(saved: &SavedOrganism) {
    let status = saved.run("status");
    let code = if status.json()["state"] == "stopped" { 2 } else { 1 };
    assert!(status.code == Some(code) && status.out.contains(NEXT_STEP), "{status:#?}");
    saved.commit_news();
    saved.laptop.done(r#"printf 'goal = "More"\n[[steps]]\ncommand = "true"\n' > more.toml"#);
    for work in ["land --repo ../organism/repositories/demo.git --ref main", "mission new ../more.toml"] {
        saved.run(work).assert_exit(REFUSED, &["feature_level", NEXT_STEP]);
    }
}

/// Stops one person, because a stop of everything would end the open requests.
fn stop(saved: &SavedOrganism) {
    let earlier = saved.run("red show").json()["latches"].as_array().expect("a list").len();
    saved.ask("red raise --scope subject:deputy --reason 'a test'");
    eventually("the stop is complete", STEP_TIMEOUT, || {
        let stops = saved.run("red show").json();
        let is_acknowledged = stops["latches"][earlier]["acknowledged_at"].is_string();
        (is_acknowledged && stops["outbox"]["open"] == json!([])).then_some(())
    });
}

/// For an organism without a named check.
fn land_with_evidence(saved: &SavedOrganism) {
    saved.ask("gate attest --repo . --commit HEAD --command 'cat value' --out ../news.receipt");
    saved.ask("land --repo ../organism/repositories/demo.git --ref main --evidence ../news.receipt --wait 600");
}

fn land_after_check(saved: &SavedOrganism) {
    saved.ask("land --rebase --wait 600");
    let check = saved.ask("check show");
    assert_eq!([&check["tries"][0]["check"], &check["tries"][0]["state"]], ["test", "passed"]);
}

/// A reset has voided the request's first intent, so the queue asks persons again.
fn approve_request(saved: &SavedOrganism, request: &str, person: &str) {
    let show = format!("queue show {request}");
    let waiting = saved.wait_for(&show, "state", "persons");
    saved.ask(&format!("--as {person} approve --yes {}", waiting["intent"].as_str().expect("a digest")));
    saved.wait_for(&show, "state", "landed");
}

fn assert_shows_first_mission(saved: &SavedOrganism) {
    assert_contains(&saved.ask("mission show m1").to_string(), &saved.laptop.done("cat m1.json"));
}

fn accept_second_mission(saved: &SavedOrganism) {
    saved.wait_for("mission next m2", "next", "judge");
    saved.ask("mission answer m2 --yes");
    saved.wait_for("mission show m2", "state", "complete");
}

/// Mission m2 needs a command that passes, and the acceptance by a person. The organism has no service for either.
fn finish_mission_by_hand(saved: &SavedOrganism) {
    assert_shows_first_mission(saved);
    let commit = saved.laptop.done("git -C organism/repositories/demo.git rev-parse main");
    let steps = [
        ("claim", format!("--as agent mission claim m2 --commit {commit}")),
        ("verify", format!("--as runner mission verify m2 --repo . --commit {commit} --log ../m2.log")),
        ("judge", "--as deputy mission answer m2 --yes".to_owned()),
        ("complete", "--as agent mission close m2".to_owned()),
    ];
    for (next, line) in steps {
        saved.wait_for("mission next m2", "next", next);
        saved.ask(&line);
    }
    assert_eq!(saved.ask("mission show m2")["state"], "complete");
    assert_eq!(saved.ask("--as operator mission export --out ../records")["missions"], json!(["m2"]));
}

#[test]
fn upgrades_and_restores_format_1() {
    FIRST.tell_story();
}

#[test]
fn upgrades_and_restores_format_2() {
    SECOND.tell_story();
}

#[test]
fn upgrades_and_restores_format_3() {
    THIRD.tell_story();
}

#[test]
fn upgrades_and_restores_format_4() {
    FOURTH.tell_story();
}

#[test]
fn upgrades_and_restores_format_4_with_a_refused_raise_in_its_log() {
    FOURTH_AFTER_FIFTH.tell_story();
}

#[test]
fn upgrades_and_restores_format_5() {
    FIFTH.tell_story();
}

#[test]
fn a_person_ends_a_request_of_a_held_organism() {
    let saved = SavedOrganism::unpack(FOURTH.archive, FOURTH.time);
    let _parties = saved.start_parties();
    saved.wait_for(&format!("queue show {REQUEST_OF_FOURTH}"), "state", "persons");
    let ended = saved.insist(&format!("--as approver queue remove {REQUEST_OF_FOURTH} --may-ask-again --reason later"));
    assert_eq!(ended["state"], "removed");
}

/// A reset voids open intents, so this test raises the level without a stop.
#[test]
fn intents_of_level_11_still_need_their_owner_after_the_raise() {
    let saved = SavedOrganism::unpack(FIFTH.archive, FIFTH.time);
    let old_leaves = saved.stored_leaves();
    let _dev = saved.start_dev("dev.log");
    assert_eq!(saved.insist("status")["feature_level"], "11");
    assert_eq!(saved.insist("raise-level")["feature_level"], LATEST_LEVEL.to_string());

    let show = format!("queue show {OWNED_REQUEST}");
    for intent in [OWNED_REVIEW, OWNED_CALL] {
        eventually("the approval is not enough", STEP_TIMEOUT, || {
            let answer = saved.run(&format!("--as approver approve --yes {intent} --wait 2"));
            answer.err.contains("approval accepted: 1 more needed").then_some(())
        });
        assert_eq!(saved.ask(&format!("intent show {intent}"))["state"], "undecided");
    }
    assert_eq!(saved.ask(&show)["state"], "persons");
    for intent in [OWNED_REVIEW, OWNED_CALL] {
        saved.ask(&format!("--as deputy approve --yes {intent}"));
    }
    saved.wait_for(&show, "state", "landed");
    assert_eq!(saved.last_subject(), "Raise the rate again");
    assert_eq!(saved.ask(&format!("effect wait {OWNED_CALL}"))["state"], "done");
    saved.run("effect call refund --arg order=7 --arg comment=9").assert_exit(REFUSED, &["repeated_call"]);
    accept_second_mission(&saved);
    saved.back_up("after-raise", &old_leaves);
}
