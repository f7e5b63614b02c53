//! `gate connect` and `gate disconnect` beside the rules that a team has, and the chores of a running relay.

use redlatch_tests::forge::Settings;
use redlatch_types::Digest;

use super::*;

const ERROR: i32 = 1;

fn ruleset(id: u64, name: &str, pattern: &str, rule: &str) -> Value {
    json!({
        "id": id, "name": name, "target": "branch", "enforcement": "active", "source_type": "Organization",
        "source": "team", "bypass_actors": [], "rules": [{ "type": rule }],
        "conditions": { "ref_name": { "include": [pattern], "exclude": [] } },
    })
}

impl Team {
    fn set(&self, list: &str, items: &[Value]) {
        self.forge.stored().lists.insert(list.to_owned(), items.to_vec());
    }

    fn gate_file(&self, name: &str) -> PathBuf {
        self.organism.organism_folder().join("clients/gate").join(name)
    }

    /// All that `gate connect` changes.
    fn footprint(&self) -> Value {
        let stored = self.forge.stored();
        let lists =
            ["rulesets", "keys", "deploy_keys", "protected_branches", "protected_tags"].map(|it| stored.all(it));
        let refs =
            git(&self.organism.bare(), &["for-each-ref", "--format=%(refname)", "refs/heads", "refs/redlatch/trial"]);
        let files = ["forge.toml", "forge-undo.json"].map(|it| std::fs::read_to_string(self.gate_file(it)).ok());
        json!([lists, stored.role, refs, files])
    }

    #[track_caller]
    fn assert_fails_cleanly(&self, options: &str, code: i32, words: &[&str]) -> Answer {
        let (before, answer) = (self.footprint(), self.connect(options));
        answer.assert_exit(code, words);
        assert_eq!(self.footprint(), before);
        answer
    }

    fn disconnect(&self, options: &str) -> Answer {
        self.run(&format!("gate disconnect --admin-token-file {}{options}", self.organism.path("admin")))
    }

    fn agent_pushes(&self, name: &str) -> bool {
        let mut push = redlatch_fakes::git::command(&self.clone);
        push.args(["push", "origin", &format!("HEAD:refs/{name}")]).output().expect("git runs").status.success()
    }

    fn key_options(&self) -> String {
        self.organism.file("key.pub", "ssh-ed25519 AAAA relay\n");
        format!(" --yes --ssh-key {}", self.organism.path("key"))
    }
}

#[test]
fn github_names_each_rule_in_the_way_and_is_given_back() {
    let team = Team::new(false);
    let mut reviews = ruleset(801, "reviews", "~DEFAULT_BRANCH", "pull_request");
    let unrelated = ruleset(802, "unrelated", "refs/heads/docs/*", "pull_request");
    team.set("rulesets", &[reviews.clone(), unrelated, ruleset(803, "signed", "~ALL", "required_signatures")]);
    team.forge.stored().settings.other_rule = Some(json!({ "required_linear_history": { "enabled": true } }));
    let named = ["reviews of team (pull_request)", "signed of team", "protection of main (required_linear_history)"];
    assert!(!format!("{:?}", team.assert_fails_cleanly(" --yes", USAGE, &named)).contains("unrelated"));

    reviews["bypass_actors"] = json!([{ "actor_type": "Integration", "actor_id": RELAY_ID, "bypass_mode": "always" }]);
    team.set("rulesets", &[reviews]);
    team.forge.stored().settings.other_rule = None;
    git(&team.organism.bare(), &["config", "receive.hideRefs", "refs/redlatch"]);
    team.assert_fails_cleanly(" --yes", ERROR, &["does not keep candidates"]);
    assert_eq!(team.forge.stored().calls.iter().find(|it| it["method"] != "GET"), None);
    git(&team.organism.bare(), &["config", "--unset", "receive.hideRefs"]);
    team.forge.stored().settings.forbids_workflows = true;
    team.assert_fails_cleanly(" --yes", ERROR, &["permission Workflows", "as before"]);
    team.forge.stored().settings.forbids_workflows = false;
    team.forge.stored().lost_answer = Some("POST");
    team.assert_fails_cleanly(" --yes", UNAVAILABLE, &["did not answer"]);

    let before = team.footprint();
    team.connect(" --yes").assert_exit(0, &["stops counting: ruleset reviews"]);
    assert!(!team.agent_pushes("heads/main-2") && !team.agent_pushes("tags/main"));
    let relay = team.relay("relay.log", "gate relay");
    team.forge.stored().push_fault = Some("Internal Server Error");
    team.land("").assert_exit(0, &[]);

    // The relay's own bypass does not cover a later ruleset.
    let own = team.forge.stored().all("rulesets");
    team.set("rulesets", &[own.clone(), vec![ruleset(804, "later", "refs/heads/m*", "pull_request")]].concat());
    team.run("gate check").assert_exit(ERROR, &["would refuse the relay: ruleset later"]);
    team.commit("refused");
    team.land("").assert_exit(REFUSED, &["GH013"]);
    team.set("rulesets", &own);

    team.disconnect("").assert_exit(USAGE, &["remove   rulesets redlatch branch"]);
    team.forge.stored().lost_answer = Some("DELETE");
    team.disconnect(" --yes").assert_exit(UNAVAILABLE, &["again to finish"]);
    team.disconnect(" --yes").assert_exit(0, &["disconnected"]);
    assert_eq!(team.footprint(), before);
    assert!(team.agent_pushes("heads/main-2"));
    team.wait_for_drift(&relay, "unknown", "is disconnected");
    eventually("the relay idles", STEP_TIMEOUT, || relay.output().contains("is disconnected").then_some(()));
    assert!(!relay.output().contains("ALARM"), "{}", relay.output());
    team.connect(" --yes").assert_exit(0, &[]);
    team.commit("again");
    team.land("").assert_exit(0, &[]);
}

#[test]
fn github_admits_an_account_or_one_deploy_key() {
    let team = Team::new(false);
    team.forge.stored().settings = Settings { is_account: true, is_old: true, ..Settings::default() };
    team.assert_fails_cleanly(" --yes", USAGE, &["add --app-id"]);
    let (before, with_key) = (team.footprint(), team.key_options());
    team.connect(&with_key).assert_exit(0, &["add the key by hand", "not read the deploy keys", "bypass list changes"]);
    let own = team.forge.stored().all("keys").remove(0);
    team.set("keys", &[own.clone(), json!({ "id": 800, "key": "ssh-ed25519 AAAAB", "read_only": false })]);
    team.forge.stored().settings = Settings { is_account: true, shows_keys: true, ..Settings::default() };
    team.run("gate check").assert_exit(ERROR, &["another deploy key"]);
    team.set("keys", &[own]);
    team.disconnect(" --yes").assert_exit(0, &[]);
    assert_eq!(team.footprint(), before);

    team.connect(" --yes").assert_exit(0, &["only the account user7"]);
    team.forge.stored().settings.forbids_workflows = true;
    team.connect(&with_key).assert_exit(ERROR, &["replace  rulesets", "as before"]);
    team.forge.stored().settings.forbids_workflows = false;
    // An earlier release has set one more pattern, and has kept no log.
    let mut rulesets = team.forge.stored().all("rulesets");
    rulesets[0]["conditions"]["ref_name"]["include"].as_array_mut().expect("a list").push("refs/heads/refs/*".into());
    team.set("rulesets", &rulesets);
    std::fs::remove_file(team.gate_file("forge-undo.json")).expect("removed");
    team.run("gate check").assert_exit(0, &[]);
    team.disconnect(" --yes").assert_exit(0, &["an earlier release"]);
    assert_eq!(team.footprint(), before);
    team.disconnect(" --yes").assert_exit(USAGE, &["not connected"]);
}

#[test]
fn gitlab_gets_its_own_rule_back() {
    let team = Team::new(true);
    let (developers, with_key) = (json!([{ "access_level": 30 }]), team.key_options());
    let rule = json!({ "name": "main", "push_access_levels": developers, "merge_access_levels": developers });
    team.set("protected_branches", &[rule]);
    team.set("approval_rules", &[json!({ "name": "two", "approvals_required": 2 })]);
    team.forge.stored().role = 40;
    team.assert_fails_cleanly(&with_key, USAGE, &["the role Developer"]);
    team.forge.stored().role = 0;
    team.forge.stored().settings.other_rule = Some(json!({ "reject_unsigned_commits": true }));
    team.assert_fails_cleanly(&with_key, USAGE, &["(reject_unsigned_commits)", "stops counting: approval rule two"]);
    team.forge.stored().settings.other_rule = None;
    team.assert_fails_cleanly(" --yes", USAGE, &["needs Premium"]);
    team.forge.stored().lost_answer = Some("DELETE");
    team.assert_fails_cleanly(&with_key, UNAVAILABLE, &["as before"]);

    let before = team.footprint();
    team.connect(&with_key).assert_exit(0, &[]);
    assert!(!team.agent_pushes("heads/main"));
    let connected = team.footprint();
    team.connect_to("lost/team/demo", &with_key).assert_exit(USAGE, &["lost/team/demo.git"]);
    assert_eq!(team.footprint(), connected);
    team.forge.stored().lost_answer = Some("DELETE");
    team.disconnect(" --yes").assert_exit(UNAVAILABLE, &["again to finish"]);
    assert!(team.forge.stored().all("protected_branches").iter().all(|it| it["name"] != "main"), "it comes first");
    assert!(!team.agent_pushes("heads/main"), "a failed restore must leave the branch protected");
    team.disconnect(" --yes").assert_exit(0, &["restore  protected_branches main"]);
    assert_eq!(team.footprint(), before);
    assert!(team.agent_pushes("heads/main"));
}

#[test]
fn a_relay_archives_logs_and_keeps_a_reserve_for_landings() {
    let team = Team::new(false);
    team.connect(" --yes").assert_exit(0, &[]);
    let (bare, relay) = (team.organism.bare(), team.relay("relay.log", "gate relay"));
    let digest = |number: u32| Digest::of(number.to_string().as_bytes());
    let store = |name: u32, content: u32| {
        let blob = git(&bare, &["hash-object", "-w", &team.organism.file("log", &content.to_string())]);
        git(&bare, &["update-ref", &format!("refs/redlatch/log/{}", digest(name)), &blob]);
    };
    let wait_for_archives = || {
        let is_conditional = || team.forge.stored().calls.iter().any(|it| it["query"] != "" && it["status"] == 304);
        eventually("unchanged lists are not sent again", STEP_TIMEOUT, || is_conditional().then_some(()));
        relay.signal(Signal::HUP);
        let is_done = || git(&bare, &["for-each-ref", "refs/redlatch/log/"]).is_empty();
        eventually("the logs are archived", STEP_TIMEOUT, || is_done().then_some(()));
    };
    (0..10).for_each(|it| store(it, it));
    wait_for_archives();
    // The logs 0 and 26 share an archive. The new ref of log 1 has a wrong content.
    (20..29).for_each(|it| store(it, it));
    store(1, 2);
    wait_for_archives();
    for number in [0, 1, 26] {
        let name = format!("{}:{}", redlatch_client::checks::log_archive(&digest(number)), digest(number));
        assert_eq!(git(&bare, &["cat-file", "blob", &name]), number.to_string());
    }

    team.forge.stored().headers =
        "x-ratelimit-limit: 5000\r\nx-ratelimit-remaining: 250\r\nx-ratelimit-reset: 99999999999\r\n";
    team.wait_for_drift(&relay, "unknown", "limits the rate");
    team.land(" --pr 1").assert_exit(0, &[]);
}

#[test]
fn a_relay_deletes_many_unused_refs_in_small_pushes() {
    let team = Team::new(false);
    team.connect(" --yes").assert_exit(0, &[]);
    let bare = team.organism.bare();
    let config = team.organism.organism_folder().join("clients/gate/gate.toml");
    let mut settings: toml::Table = std::fs::read_to_string(&config).unwrap().parse().unwrap();
    settings.insert("unused_refs_ms".to_owned(), 0.into());
    std::fs::write(config, settings.to_string()).unwrap();
    // A forge starts a program for each ref, so on a busy one a large push never ends in time.
    let hook = bare.join("hooks/post-receive");
    std::fs::write(&hook, "#!/bin/sh\nwc -l >>refs-per-push\n").unwrap();
    std::fs::set_permissions(&hook, std::fs::Permissions::from_mode(0o755)).unwrap();
    for number in 0..30 {
        git(&bare, &["update-ref", &format!("refs/redlatch/evidence/{number:064x}"), "main"]);
    }

    let _relay = team.relay("relay.log", "gate relay");
    let sizes = eventually("the unused refs are gone", STEP_TIMEOUT, || {
        let lines = std::fs::read_to_string(bare.join("refs-per-push")).ok()?;
        let sizes = Vec::from_iter(lines.lines().map(|it| it.trim().parse::<usize>().unwrap()));
        let is_done = git(&bare, &["for-each-ref", "refs/redlatch/evidence/"]).is_empty();
        (is_done && sizes.iter().sum::<usize>() >= 30).then_some(sizes)
    });
    assert!(sizes.iter().all(|it| *it <= 10), "{sizes:?}");
}
