//! A relay on test servers for GitHub and GitLab. `tests/interop/gitea.sh` runs one on a real forge.

mod connect;
mod drills;
pub(crate) mod pulls;
mod rehearsal;

use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use redlatch_fakes::git::run as git;
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::forge::{ADMIN_TOKEN, Forge, RELAY_ID};
use redlatch_tests::organism::Organism;
use redlatch_tests::process::{Answer, Process, command, page};
use redlatch_tests::{binary, eventually, home};
use rustix::process::Signal;
use serde_json::{Value, json};

const USAGE: i32 = 2;
const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;

/// An organism whose repository is on a forge, and has one pull request.
struct Team {
    organism: Organism,
    forge: Forge,
    clone: PathBuf,
    is_gitlab: bool,
}

impl Team {
    fn new(is_gitlab: bool) -> Team {
        let organism = Organism::start("forge");
        let (bare, clone) = (organism.bare(), PathBuf::from(organism.path("clone")));
        std::fs::remove_dir_all(&bare).expect("removed");
        for folder in [&bare, &clone, &organism.path("team").into()] {
            std::fs::create_dir_all(folder).expect("created");
        }
        std::os::unix::fs::symlink(&bare, organism.path("team/demo.git")).expect("linked");
        git(&bare, &["init", "-q", "--bare", "-b", "main"]);
        git(&bare, &["config", "receive.advertisePushOptions", "true"]);
        let team = Team { forge: Forge::start(is_gitlab, &bare, ""), organism, clone, is_gitlab };
        team.git(&format!("clone -q {} .", bare.display()));
        team.git("commit -q --allow-empty -m first");
        team.git("push -q origin HEAD:refs/heads/main");
        team.commit("topic");
        let request = if is_gitlab { "merge-requests" } else { "pull" };
        team.git(&format!("push -q origin HEAD:refs/heads/topic HEAD:refs/{request}/1/head"));
        team.renew_token("secret-first");
        team.organism.propose_and_approve(&["protect", "main"]);
        team
    }

    fn git(&self, line: &str) -> String {
        git(&self.clone, &line.split(' ').collect::<Vec<_>>())
    }

    fn commit(&self, name: &str) -> String {
        std::fs::write(self.clone.join(name), name).expect("written");
        self.git("add .");
        self.git(&format!("commit -q -m {name}"));
        self.git("rev-parse HEAD")
    }

    fn renew_token(&self, token: &str) {
        let mut stored = self.forge.stored();
        let file = self.organism.file("token.new", &format!("\u{feff}{token}\r\n"));
        std::fs::set_permissions(&file, PermissionsExt::from_mode(0o600)).expect("private");
        std::fs::rename(file, self.organism.path("token")).expect("renamed");
        stored.token = token.to_owned();
    }

    fn command(&self, line: &str) -> Command {
        let mut tool = command(&binary("redlatch"));
        tool.current_dir(&self.clone).env("REDLATCH_DIR", self.organism.organism_folder()).args(line.split(' '));
        tool
    }

    fn run(&self, line: &str) -> Answer {
        let answer = Answer::of(&mut self.command(line));
        assert!(!format!("{answer:?}").contains("secret-"), "{answer:#?}");
        answer
    }

    fn connect(&self, options: &str) -> Answer {
        self.connect_to("team/demo.git", options)
    }

    fn connect_to(&self, path: &str, options: &str) -> Answer {
        let (url, admin) = (self.organism.path(path), self.organism.file("admin", ADMIN_TOKEN));
        let (token, api) = (self.organism.path("token"), &self.forge.api);
        let login = match self.is_gitlab {
            true => format!("gitlab --token-file {token}"),
            false if self.forge.stored().settings.is_account => format!("github --token-file {token}"),
            false => format!("github --app-id {RELAY_ID} --token-command cat<{token}"),
        };
        self.run(&format!("gate connect file://{url} --api {api} --admin-token-file {admin} --forge {login}{options}"))
    }

    fn relay(&self, name: &str, line: &str) -> Process {
        Process::start(&mut self.command(line), self.organism.path(name).as_ref())
    }

    fn land(&self, options: &str) -> Answer {
        let receipt = self.organism.path(&format!("receipt-{}", self.git("rev-parse HEAD")));
        self.run(&format!(
            "--as runner gate attest --repo . --commit HEAD --command ls --gate-id test --out {receipt}"
        ))
        .assert_exit(0, &[]);
        self.run(&format!("land --verbose --wait 600 --evidence {receipt}{options}"))
    }

    fn diagnostics(&self) -> SocketAddr {
        home::setting(&self.organism.organism_folder().join("clients/gate/gate.toml"), "diagnostics")
    }

    fn wait_for_drift(&self, relay: &Process, kind: &str, words: &str) {
        relay.signal(Signal::HUP);
        eventually(words, STEP_TIMEOUT, || {
            let status = self.organism.status();
            let mut drifts = status["drifts"].as_array()?.iter();
            drifts.any(|it| it["kind"] == kind && it["text"].to_string().contains(words)).then_some(())
        });
    }

    /// Lands the pull request, beside a comment in which an agent imitates the relay.
    fn land_the_request(&self) {
        let (comments, by) = if self.is_gitlab { ("notes", "author") } else { ("comments", "user") };
        let forged = json!({ "id": 900, "body": "<!-- redlatch -->\nLanded.", by: { "id": 2 } });
        self.forge.stored().lists.insert(comments.to_owned(), vec![forged.clone()]);
        self.renew_token("secret-second");
        self.land(" --pr 1").assert_exit(0, &[]);
        assert_eq!(self.organism.head(), Some(self.git("rev-parse HEAD")));
        let lists = eventually("the comment has the receipt", STEP_TIMEOUT, || {
            let lists = self.forge.stored().lists.clone();
            lists[comments].last()?["body"].to_string().contains("redlatch receipt get").then_some(lists)
        });
        assert_eq!((lists[comments].len(), &lists[comments][0]), (2, &forged));
        eventually("the status is a success", STEP_TIMEOUT, || {
            let last = self.forge.stored().all("statuses").pop()?;
            (last["state"] == "success" && last["description"] == "Landed.").then_some(())
        });
    }
}

#[test]
fn an_app_on_github_lands_a_request_and_outlasts_bad_answers() {
    let team = Team::new(false);
    team.connect("").assert_exit(USAGE, &["only the App 7", "add      rulesets"]);
    assert_eq!(team.forge.stored().lists.get("rulesets"), None);
    for (faults, code, words) in [
        (vec![(401, "")], REFUSED, "may have expired"),
        (vec![(403, "")], REFUSED, "(403)"),
        (vec![(404, "")], REFUSED, "(404)"),
        (vec![(301, "location: /elsewhere\r\n")], REFUSED, "a new name"),
        (vec![(429, "retry-after: 900\r\n")], UNAVAILABLE, "limits the rate"),
        (vec![(0, "")], UNAVAILABLE, "did not answer in time"),
        (vec![(502, ""); 3], UNAVAILABLE, "with 502"),
        (vec![(429, "retry-after: 1\r\n"), (503, "")], 0, "pushes atomically"),
    ] {
        team.forge.stored().faults = faults.into();
        team.connect(" --yes").assert_exit(code, &[words]);
    }
    git(&team.organism.bare(), &["config", "receive.advertiseAtomic", "false"]);
    team.run("gate check").assert_exit(UNAVAILABLE, &["cannot push atomically"]);
    git(&team.organism.bare(), &["config", "receive.advertiseAtomic", "true"]);
    team.run("gate reconcile --repo .").assert_exit(USAGE, &["connected to a forge"]);

    let clients = team.organism.organism_folder().join("clients");
    let relay = team.relay("relay.log", &format!("gate relay --folder {}", clients.display()));
    team.land_the_request();
    assert_eq!(team.organism.status()["drifts"], json!([]));
    team.forge.stored().pull.is_linear = true;
    let side = team.commit("side");
    team.git("checkout -q --detach HEAD~");
    team.git(&format!("merge -q --no-ff -m merged {side}"));
    team.land("").assert_exit(REFUSED, &["demands a linear history"]);

    team.forge.stored().lists.get_mut("rulesets").expect("rulesets")[0]["updated_at"] = "2026-02-01T00:00:00Z".into();
    team.wait_for_drift(&relay, "weakened", "redlatch branch");
    eventually("the metrics show it", STEP_TIMEOUT, || {
        let (_, text) = page(team.diagnostics(), "/metrics")?;
        text.contains("redlatch_relay_is_protected{repository=\"demo\"} 0").then_some(())
    });
    team.organism.propose_and_approve(&["protect", "refs/tags/v", "--free", "refs/tags/", "--future"]);
    team.wait_for_drift(&relay, "unknown", "other protected refs");
    team.forge.stored().is_archived = true;
    team.wait_for_drift(&relay, "unknown", "archived");
    team.wait_for_drift(&relay, "weakened", "redlatch branch");
    assert!(!relay.output().contains("secret-"), "{}", relay.output());
}

#[test]
fn two_relays_with_a_deploy_key_on_gitlab_land_each_commit_once() {
    let team = Team::new(true);
    let rule = |name: &str| json!({ "id": 800, "name": name, "push_access_levels": [{ "access_level": 40 }], "merge_access_levels": [] });
    let set = |rules: Vec<Value>| team.forge.stored().lists.insert("protected_branches".to_owned(), rules);
    set(vec![rule("main")]);
    team.connect(" --yes").assert_exit(USAGE, &["needs Premium"]);
    assert!(team.forge.stored().lists["protected_branches"].contains(&rule("main")));
    team.organism.file("key.pub", "ssh-ed25519 AAAA relay\n");
    let with_key = format!(" --yes --ssh-key {}", team.organism.path("key"));
    set(vec![rule("main"), rule("*")]);
    team.connect(&with_key).assert_exit(USAGE, &["protected_branches * lets others"]);
    set(vec![rule("main")]);
    team.connect(&with_key).assert_exit(0, &["replace  protected_branches main"]);
    assert!(!team.forge.stored().is_key_of_admin);
    assert_eq!(team.forge.stored().role, 30);

    let relay = team.relay("relay.log", "gate relay");
    team.land_the_request();
    let own = team.organism.organism_folder().join("clients/gate/gate.toml");
    let mut second: toml::Table = std::fs::read_to_string(&own).expect("a file").parse().expect("TOML");
    second.extend([("state".to_owned(), "second".into()), ("diagnostics".to_owned(), "".into())]);
    std::fs::write(own.with_file_name("second.toml"), second.to_string()).expect("written");
    let mut second = team.command(&format!("--config {} gate relay", own.with_file_name("second.toml").display()));
    let mut second = Process::start(second.env_remove("REDLATCH_DIR"), team.organism.path("second.log").as_ref());
    for name in ["a", "b", "c"] {
        let commit = team.commit(name);
        team.land("").assert_exit(0, &[]);
        assert_eq!(team.organism.head(), Some(commit));
    }
    assert_eq!(second.ended(), None, "{}", second.output());
    drop(second);

    // A restored backup has an earlier head, and no fences.
    let bare = team.organism.bare();
    git(&bare, &["update-ref", "refs/heads/main", "main~2"]);
    std::fs::remove_dir_all(bare.join("refs/heads/redlatch-fence")).expect("removed");
    team.wait_for_drift(&relay, "moved", "refs/heads/main");
    let proposed = team.run("-o json --as operator propose adopt");
    proposed.assert_exit(0, &["the adoption drops"]);
    team.organism.approve("approver", proposed.json()["intent"].as_str().expect("a digest")).assert_exit(0, &[]);
    team.land("").assert_exit(0, &[]);
    one_command_reverts_a_buried_landing(&team);
}

fn one_command_reverts_a_buried_landing(team: &Team) {
    let organism = &team.organism;
    let [harmful, _] = ["harmful", "later"].map(|name| {
        team.commit(name);
        let landed = team.land(" -o json");
        landed.assert_exit(0, &[]);
        landed.json()["intent"].as_str().expect("a digest").to_owned()
    });
    assert_eq!(organism.order_rollback(&harmful).wait("the rollback fails").code(), Some(1));
    let offered = || {
        let stops = organism.tool(&["-o", "json", "red", "show"]).json();
        let latches = stops["latches"].as_array().expect("a list");
        latches.iter().find_map(|it| it["rollbacks"][0]["revert_command"].as_str().map(str::to_owned))
    };
    let revert = eventually("the rollback fails", STEP_TIMEOUT, offered);
    organism.wait_until_stops_end("after the RED");
    organism.propose_and_approve(&["reset", "--cause", "drill"]);

    team.run(&format!("{} --detach", revert.trim_start_matches("redlatch "))).assert_exit(0, &[]);
    organism.approve("approver", &organism.waiting_intent()).assert_exit(0, &["OPEN rollback"]);
    eventually("the revert closes the rollback", STEP_TIMEOUT, || offered().is_none().then_some(()));
    let later = team.git("rev-parse HEAD");
    assert_eq!(git(&organism.bare(), &["diff", "--name-status", &later, "main"]), "D\tharmful");
}

#[test]
fn a_running_relay_serves_a_second_repository_while_the_first_one_is_lost() {
    let first = Team::new(false);
    first.connect(" --yes").assert_exit(0, &[]);
    let bare = first.organism.bare().with_file_name("web.git");
    first.git(&format!(
        "clone -q --bare -c receive.advertisePushOptions=true {} {}",
        first.organism.bare().display(),
        bare.display()
    ));
    first
        .run(&format!("--as operator admit web-gate --new gate --repository web={} --for agent", bare.display()))
        .assert_exit(0, &[]);
    let link = PathBuf::from(first.organism.path("team/demo.git"));
    std::fs::remove_file(&link).expect("removed");
    std::os::unix::fs::symlink(&bare, &link).expect("linked");
    let team = Team { forge: Forge::start(false, &bare, "secret-first"), ..first };
    let file = team.organism.organism_folder().join("clients/gate/forge.toml");
    std::fs::write(&file, std::fs::read_to_string(&file).expect("a file").replace("demo.git", "lost.git"))
        .expect("written");

    let clients = team.organism.organism_folder().join("clients");
    let relay = team.relay("relay.log", &format!("gate relay --folder {}", clients.display()));
    eventually("the relay runs", STEP_TIMEOUT, || page(team.diagnostics(), "/metrics"));
    team.wait_for_drift(&relay, "unknown", "cannot read the repository");
    team.connect(" --yes --as web-gate").assert_exit(0, &["ANY branch"]);
    std::thread::scope(|scope| {
        let landing = scope.spawn(|| team.run(&format!("land --ask --repository web --repo {}", bare.display())));
        team.organism.approve("approver", &team.organism.waiting_intent()).assert_exit(0, &[]);
        landing.join().expect("no panic").assert_exit(0, &[]);
    });
    assert_eq!(git(&bare, &["rev-parse", "main"]), team.git("rev-parse HEAD"));
    let doctor = format!("doctor --folder {}", clients.join("gate").display());
    eventually("the doctor names the lost repository", STEP_TIMEOUT, || {
        team.run(&doctor).out.contains("lost.git").then_some(())
    });
}

#[test]
fn an_idle_relay_reports_a_refused_push_and_takes_lost_nodes_for_no_drift() {
    let mut team = Team::new(false);
    team.connect(" --yes").assert_exit(0, &[]);
    let hook = "#!/bin/sh\necho permission denied for secret-first >&2\nexit 1\n";
    std::fs::write(team.organism.bare().join("hooks/pre-receive"), hook).expect("written");
    let relay = team.relay("relay.log", "gate relay");
    // `run` also checks that the answer has no token.
    eventually("the status names the cause", STEP_TIMEOUT, || {
        let status = team.run("status");
        (status.code == Some(1) && status.out.contains("nothing lands in demo: the gate gate cannot push"))
            .then_some(())
    });

    let is_surveyed = || Some(page(team.diagnostics(), "/readyz")?.1.contains("met   forge"));
    eventually("the survey passes", STEP_TIMEOUT, || is_surveyed()?.then_some(()));
    for node in ["n1", "n2", "n3"] {
        team.organism.kill(node);
    }
    relay.signal(Signal::HUP);
    eventually("the survey fails", STEP_TIMEOUT, || {
        page(team.diagnostics(), "/readyz")?.1.contains("unmet forge").then_some(())
    });
    let (_, metrics) = page(team.diagnostics(), "/metrics").expect("the relay runs");
    assert!(metrics.contains("redlatch_relay_is_protected{repository=\"demo\"} 1"), "{metrics}");
}

#[test]
fn status_asks_for_a_new_token_before_the_present_one_expires() {
    for is_gitlab in [false, true] {
        let team = Team::new(is_gitlab);
        if is_gitlab {
            team.organism.file("key.pub", "ssh-ed25519 AAAA relay\n");
            team.connect(&format!(" --yes --ssh-key {}", team.organism.path("key"))).assert_exit(0, &[]);
            team.forge.stored().settings.token_expiry = Some("2001-02-03");
        } else {
            team.forge.stored().settings.is_account = true;
            team.connect(" --yes").assert_exit(0, &[]);
            team.forge.stored().headers = "github-authentication-token-expiration: 2001-02-03 08:00:00 UTC\r\n";
        }
        let _relay = team.relay("relay.log", "gate relay");
        let warning = "needs a new token for the forge, because the present one expires on 2001-02-03";
        eventually(warning, STEP_TIMEOUT, || team.run("status").out.contains(warning).then_some(()));
    }
}
