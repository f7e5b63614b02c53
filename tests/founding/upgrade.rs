//! The production organism that commit 7760cd70 has left reaches the latest feature level, as docs/operate/upgrade.md
//! says, and admits an agent. `tests/released/7760cd70/hosts.tar.xz` has the files and disks of its machines.

use redlatch_types::limits::LATEST_LEVEL;

use super::*;

/// The clocks of its machines: 2027-06-01. Its certificates end on 2027-12-25.
const TODAY: i64 = 1_811_808_000;
/// Where its configurations expect the files.
const SAVED: &str = "/srv/saved/hosts";
/// The repository web was added after the founding, and no person got its scope.
const NO_APPROVER: &str = "at level 11, too few persons could approve in web";
/// Role, name and the last part of the address of each host.
const HOSTS: [(&str, &str, usize); 9] = [
    ("node", "n1", 11),
    ("node", "n3", 13),
    ("node", "n4", 14),
    ("verifier", "v1", 21),
    ("verifier", "v2", 22),
    ("verifier", "v3", 23),
    ("verifier", "v4", 24),
    ("sentinel", "sentinel", 31),
    ("actuator", "actuator", 32),
];

impl Story {
    fn unpack() -> Story {
        let name_at = |address| HOSTS.iter().find(|it| it.2 == address).map_or("unused", |it| it.1);
        let mut network = Network::of(&(11..=32).map(name_at).collect::<Vec<_>>());
        network.set_clocks(TODAY);
        let hosts = HOSTS.map(|(_, name, _)| (name, Link::Host));
        let people = ["olga", "anna", "zoe"].map(|it| (it, Link::People));
        let all = hosts.into_iter().chain(people).chain([(VAULT, Link::None)]);
        let machines: BTreeMap<_, _> = all.map(|(name, link)| (name, network.machine(name, link))).collect();
        let archive = repository().join("tests/released/7760cd70/hosts.tar.xz");
        machines[VAULT].done(&format!("mkdir /srv/saved && tar -C /srv/saved -xf {}", archive.display()));
        for name in ["olga", "anna"] {
            let files = network.folder().join(format!("srv/saved/hosts/{name}/etc"));
            std::os::unix::fs::symlink(files, machines[name].home().join("redlatch")).expect("writable");
        }
        Story { running: BTreeMap::new(), machines, typed: RefCell::default(), approved: RefCell::default(), network }
    }

    fn start_saved(&mut self, roles: [&str; 2]) {
        for (role, name, _) in HOSTS.into_iter().filter(|it| roles.contains(&it.0)) {
            let line = format!("redlatch-{role} --config {SAVED}/{name}/etc/{role}.toml");
            self.running.insert(name, self.machines[name].start(&line, "service.log"));
        }
    }

    /// One act of the root adds the new builds, and lets the sentinel allow every added repository.
    fn pin_builds_and_added_repositories(&self) {
        let sentinel = format!("{SAVED}/sentinel/etc/sentinel.toml");
        let print_policy = format!("redlatch-sentinel --config {sentinel} config policy >");
        let olga = &self.machines["olga"];
        olga.done(&format!(r#"{print_policy} old.txt && sed -i 's|^allowed = .|&"*:refs/heads/",|' {sentinel} && {print_policy} new.txt"#));
        let builds = ["sentinel", "actuator"].map(|it| {
            format!("--{it}-builds-file {SAVED}/{it}/etc/builds.txt --add-{it}-build $(command -v redlatch-{it})")
        });
        let policy = "--sentinel-policy-file old.txt --add-sentinel-policy new.txt";
        olga.done(&format!("redlatch root draft {} {policy} --reason upgrade --out /srv/act.toml", builds.join(" ")));
        self.machines[VAULT]
            .done(&format!("redlatch root sign /srv/act.toml --key {SAVED}/root/a/root.key --out /srv/act --yes"));
        olga.done(&format!(
            "redlatch root bring /srv/act && for it in {SAVED}/*/etc/builds.txt; do mv $it.new $it; done"
        ));
    }

    /// Olga runs the command that `upgrade check` suggests. Below level 9, it needs a new signing key.
    fn give_ben_the_missing_scope(&self, page: &Page<'_>) {
        self.machines["olga"].run("redlatch raise-level").assert_exit(3, &[NO_APPROVER]);
        let rotate = "redlatch propose subject rotate ben --key NEW-KEY --scope demo --scope organism --scope web";
        let suggested = self.ask("upgrade check")["suggestions"].to_string();
        assert!(suggested.contains(rotate), "{suggested}");
        let key = self.ask("key new --out ben-next.key");
        self.decide(page, &rotate.replace("NEW-KEY", key["public_key"].as_str().expect("a key")));
    }
}

#[test]
fn the_production_organism_of_the_second_release_reaches_the_latest_level_and_admits_an_agent() {
    let mut story = Story::unpack();
    // The repository web has a gate, but no verifier has a source for it. Then the organism is not green.
    story.machines[VAULT].done(&format!(
        r#"for it in {SAVED}/v?/etc/verifier.toml; do printf '[evaluate.repositories.web]\nsource = "{SAVED}/git/web.git"\n' >> $it; done"#
    ));
    // The archive lacks the repositories. Verifiers report that after half a minute, and then it is not green either.
    story.machines[VAULT].done(&format!("for it in demo web; do git init --quiet --bare {SAVED}/git/$it.git; done"));
    story.start_saved(["node", "verifier"]);
    let check = "redlatch upgrade check";
    eventually("only sentinel, actuator and a scope are missing", STEP_TIMEOUT, || {
        let answer = story.machines["olga"].run(&format!("{check} -o json"));
        (answer.json()["obstacles"].as_array()?.len() == 3).then_some(())
    });
    story.pin_builds_and_added_repositories();
    story.start_saved(["sentinel", "actuator"]);
    let olga = &story.machines["olga"];
    let await_held_with = |obstacles: Value| {
        eventually("only the hold keeps the organism from being green", STEP_TIMEOUT, || {
            let is_expected = story.ask("upgrade check")["obstacles"] == obstacles;
            let status = story.ask("status");
            // The gates' services do not run here.
            let is_of_gate = |it: &Value| it["next"].as_str().is_some_and(|it| it.contains("gate watch"));
            let problems =
                status["problems"].as_array()?.iter().filter(|it| it["effect"] != "degraded" && !is_of_gate(it));
            let is_only_held = problems.map(|it| &it["next"]).eq([&json!("Run redlatch upgrade check")]);
            (is_expected && is_only_held && status["stop_path_proven"] == true).then_some(())
        });
    };
    await_held_with(json!([NO_APPROVER]));
    let status = olga.run("redlatch status");
    assert!(status.code == Some(1) && status.out.contains(check), "{status:#?}");
    assert_eq!(story.ask("upgrade check")["raise_obstacles"], json!([NO_APPROVER]));

    let browser = story.network.browser();
    let page = browser.page();
    let (_console, url) = story.open_page("anna", "redlatch console", "console.log");
    page.open(&url);
    let passkey = story.machines["anna"].done(&format!("cat {SAVED}/anna/virtual-laptop.json"));
    page.add_credential(&page.add_authenticator(false), &serde_json::from_str(&passkey).expect("JSON"));
    story.give_ben_the_missing_scope(&page);
    await_held_with(json!([]));
    assert!(olga.done(check).contains("then run redlatch raise-level"));

    let seen = story.enrol_newcomer("zoe", "redlatch enrol agent zoe --folder ~/redlatch", &story.own_file("zoe"));
    olga.run("redlatch admit zoe.enrol --repository demo").assert_exit(3, &["needs feature level 9"]);
    assert_eq!(story.ask("raise-level")["feature_level"], LATEST_LEVEL.to_string());
    eventually("the organism is green", STEP_TIMEOUT, || (olga.run("redlatch status").code == Some(0)).then_some(()));
    let fingerprint = story.admit(&page, ("zoe", "zoe"), "--repository demo", &seen);
    story.answers("zoe", "redlatch install zoe.admission --folder ~/redlatch", &fingerprint);
    assert!(story.types("zoe", "redlatch governance").contains("admitted until 2028-"));
}
