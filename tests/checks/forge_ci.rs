//! Checks by the CI of GitHub's test server. `tests/interop/gitea/ci.sh` has one on a real Gitea.

use std::os::unix::fs::PermissionsExt;

use redlatch_tests::forge::Forge;

use super::*;

const USAGE: i32 = 2;
const WORKFLOW: &str = "--ci github --workflow test.yml --path check.sh";
const PAGE: &str = "https://ci.example/runs/1";

struct Team {
    organism: Organism,
    clone: Checkout,
    forge: Forge,
}

impl Team {
    fn runner(&self) -> Runner {
        let (token, api) = (self.organism.file("token", "reads"), &self.forge.api);
        std::fs::set_permissions(&token, PermissionsExt::from_mode(0o600)).expect("private");
        let section = format!("[ci.demo]\nurl='file:///team/demo'\nforge='github'\napi='{api}'\ntoken_file='{token}'");
        Runner::start_with(&self.organism, "runner", "runner", &section)
    }

    fn define(&self, options: &str) {
        self.organism.propose_and_approve(&Vec::from_iter(["check", "test"].into_iter().chain(options.split(' '))));
    }

    /// Approves a landing whose check has failed before, and passes now.
    fn approve_late_pass(&self, mut landing: Landing) {
        landing.wait_for("waiting for 1 approval");
        assert!(self.clone.approve().contains("it has passed only in try"));
        landing.assert_exit(0, &["CI reports success"]);
    }

    fn branches(&self) -> String {
        let format = "--format=%(objectname) %(refname:lstrip=2)";
        git(&self.organism.bare(), &["for-each-ref", format, "refs/heads/redlatch-ci"])
    }

    /// Waits for the push of a commit other than `earlier`. Returns a passed run for that push.
    fn started_run(&self, earlier: &str) -> Value {
        eventually("the runner pushes a branch", STEP_TIMEOUT, || {
            let listed = self.branches();
            let (commit, branch) = listed.split_once(' ').filter(|(it, _)| *it != earlier)?;
            Some(json!({
                "id": 2, "head_sha": commit, "head_branch": branch, "event": "push", "html_url": PAGE,
                "path": ".github/workflows/test.yml", "status": "completed", "conclusion": "success",
            }))
        })
    }

    /// Lists one copy of `item` for each set of changed members. Later copies are newer.
    fn show(&self, list: &str, item: &Value, changes: Value) {
        let copies = changes.as_array().expect("a list").iter().zip(1..).map(|(change, id)| {
            let mut copy = item.clone();
            copy["id"] = json!(id);
            copy.as_object_mut().expect("an object").extend(change.as_object().expect("an object").clone());
            copy
        });
        self.forge.stored().lists.insert(list.to_owned(), copies.collect());
    }
}

#[test]
fn only_the_pinned_result_of_the_forge_passes_a_check() {
    let (organism, clone) = checked_organism("forge-ci", &[]);
    for (options, words) in [
        (WORKFLOW, "redlatch propose protect"),
        ("--ci gitea --workflow test.yml --path ci", "proves no workflow"),
        ("--ci gitlab --status test --from 9 --path ci", "proves no pipeline"),
        ("--ci github --check-run test --from 15368 --path ci", "every workflow"),
        ("--ci github --status test --from 9", "--path"),
        ("--ci github --workflow test.yml", "--path"),
        ("--ci github --workflow test.yml --try", "--try"),
    ] {
        Answer::of(&mut clone.command("operator", &format!("propose check test {options}")))
            .assert_exit(USAGE, &[words]);
    }
    organism.propose_and_approve(&["protect", "main"]);
    let team = Team { forge: Forge::start(false, &organism.bare(), "reads"), organism, clone };
    let _runner = team.runner();
    only_the_pinned_writer_counts(&team);
    team.define(&format!("{WORKFLOW} --test-path *.test --future --time-limit 1800"));
    only_the_workflow_of_the_push_counts(&team);
    the_ci_runs_the_old_tests_too(&team);
    a_changed_workflow_does_not_start(&team);

    team.clone.commit("stopped", "");
    let landing = team.clone.landing("", "check test: ");
    team.started_run("");
    team.clone.json("operator", "red raise --scope subject:agent --reason test");
    landing.assert_exit(REFUSED, &[]);
    eventually("the stop removes the branch", STEP_TIMEOUT, || team.branches().is_empty().then_some(()));
}

fn only_the_pinned_writer_counts(team: &Team) {
    team.define("--ci github --check-run e2e --from 9 --path check.sh --time-limit 1");
    let run = json!({
        "name": "e2e", "app": { "id": 9 }, "head_sha": team.clone.commit("by-app", ""),
        "status": "completed", "conclusion": "success",
    });
    let shared = json!({ "app": { "id": 9, "slug": "github-actions" } });
    team.show("check_runs", &run, json!([{}, { "status": "queued" }, { "app": { "id": 2 } }, { "name": "a" }, shared]));
    team.clone.run("land").assert_exit(REFUSED, &["time limit of 1 s", "still running"]);
    team.show("check_runs", &run, json!([{}]));
    team.forge.stored().faults.push_back((401, ""));
    team.clone.run("land").assert_exit(REFUSED, &["does not accept the token of the runner"]);
    // GitHub answers so for a commit that it does not have yet.
    team.forge.stored().faults.push_back((422, ""));
    team.approve_late_pass(team.clone.landing("", ""));

    team.define("--ci github --status e2e --from 9 --path check.sh --time-limit 1");
    let url = format!("/statuses/{}", team.clone.commit("by-account", ""));
    let status = json!({ "context": "e2e", "creator": { "id": 9 }, "url": url, "state": "success" });
    let shared = json!({ "creator": { "id": 9, "login": "github-actions[bot]" } });
    team.show("ci_statuses", &status, json!([{ "creator": { "id": 2 } }, { "context": "a" }, { "url": "" }, shared]));
    team.clone.run("land").assert_exit(REFUSED, &["time limit of 1 s", "no result"]);
    team.show("ci_statuses", &status, json!([{ "state": "failure" }, {}]));
    team.approve_late_pass(team.clone.landing("", ""));
}

fn only_the_workflow_of_the_push_counts(team: &Team) {
    let commit = team.clone.commit("by-workflow", "");
    for word in ["skipped", "neutral", "cancelled", "success"] {
        let landing = team.clone.landing("", "");
        let runs = json!([
            {}, { "conclusion": word }, { "event": "pull_request" }, { "path": ".github/workflows/other.yml" },
            { "head_sha": team.clone.landed("main") }, { "head_branch": "topic" },
        ]);
        team.show("workflow_runs", &team.started_run(""), runs);
        if word == "success" {
            team.approve_late_pass(landing);
        } else {
            landing.assert_exit(REFUSED, &[&format!("CI reports {word}")]);
        }
        assert_eq!(team.branches(), "");
    }
    assert_eq!(team.clone.landed("main"), commit);
    assert!(team.clone.json("agent", "check log")["log"].to_string().contains(PAGE));
}

fn the_ci_runs_the_old_tests_too(team: &Team) {
    let commit = team.clone.commit("first.test", "true\ntrue\n");
    let mut landing = team.clone.landing("", "");
    team.show("workflow_runs", &team.started_run(""), json!([{}]));
    let run = team.started_run(&commit);
    let restored = format!("{}:first.test", run["head_sha"].as_str().expect("an id"));
    assert_eq!(team.clone.landed(&restored), team.clone.landed("main:first.test"));
    team.show("workflow_runs", &run, json!([{ "conclusion": "failure" }]));
    landing.wait_for("waiting for 1 approval");
    assert!(team.clone.approve().contains("fails the base's tests"));
    landing.assert_exit(0, &["first.test has changed", "fails the base's tests"]);
}

fn a_changed_workflow_does_not_start(team: &Team) {
    let (clone, landed) = (&team.clone, team.clone.landed("main"));
    std::fs::create_dir_all(clone.folder.join(".github/workflows")).expect("writable");
    let changed = clone.commit(".github/workflows/other.yml", "on: push");
    clone.run("land").assert_exit(REFUSED, &["starts no CI", "--waive test"]);

    // The only slot is busy while the branch and the base of the next job come to differ in a workflow.
    clone.git("reset -q --hard HEAD~");
    clone.commit("busy", "");
    let (busy, run) = (clone.landing("", "workflow test.yml on GitHub"), team.started_run(""));
    drop(busy);
    clone.commit("next", "");
    let _next = clone.landing("", "check test: ");
    git(&team.organism.bare(), &["-c", "core.hooksPath=/dev/null", "update-ref", "refs/heads/main", &changed]);
    team.show("workflow_runs", &run, json!([{ "conclusion": "failure" }]));
    eventually("the runner leaves the job", STEP_TIMEOUT, || {
        let log = std::fs::read_to_string(clone.organism.join("logs/runner.log")).ok()?;
        log.contains("the base changes the CI's definition").then_some(())
    });
    assert_eq!(team.branches(), "");
    git(&team.organism.bare(), &["-c", "core.hooksPath=/dev/null", "update-ref", "refs/heads/main", &landed]);
}
