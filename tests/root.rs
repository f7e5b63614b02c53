//! Tests acts of the offline root on nine real processes: draft, offline signature, the freeze that
//! follows, and the reset by persons.

use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use redlatch_tests::{binary, eventually};
use redlatch_types::Digest;

const USAGE: i32 = 2;
const REFUSED: i32 = 3;

#[test]
fn an_act_of_the_root_freezes_everything_until_persons_reset() {
    let mut organism = Organism::start("root");
    let first = organism.commit("before");
    organism.land(&first, LAND_TIMEOUT_S).assert_exit(0, &[]);
    let place = |name: &str| organism.organism_folder().join(name).display().to_string();
    let (draft, act, root) = (place("act.toml"), place("act"), place("authority/root.key"));

    // A draft needs a reason and a change.
    let sentinel = std::fs::read(binary("redlatch-sentinel")).expect("built");
    let listed = format!("{}\n", Digest::of(&sentinel));
    let list = organism.file("builds.txt", &listed);
    let builds = Digest::of(listed.as_bytes()).to_string();
    let drafted = |more: &[&str]| organism.tool(&[&["root", "draft", "--out", &draft], more].concat());
    drafted(&["--reason", "", "--sentinel-builds", &builds]).assert_exit(USAGE, &["says why"]);
    drafted(&["--reason", "none"]).assert_exit(USAGE, &["nothing would change"]);
    drafted(&["--reason", "caution", "--forbid", "agents-alone"]).assert_exit(USAGE, &["propose mode"]);
    let made = drafted(&["--reason", "a new build", "--sentinel-builds", &builds]);
    made.assert_exit(0, &["root sign"]);

    // Any key can sign the draft, but the journal accepts only the root's signature.
    let stranger = place("clients/operator/signing.key");
    let forged = place("forged");
    let sign = |key: &str, out: &str| organism.tool(&["root", "sign", &draft, "--key", key, "--out", out, "--yes"]);
    sign(&stranger, &forged).assert_exit(0, &[&builds, "a new build", "RED is an absolute veto: yes"]);
    organism.tool(&["root", "bring", &forged]).assert_exit(REFUSED, &["unauthorized"]);
    sign(&root, &act).assert_exit(0, &[&builds]);
    organism.tool(&["root", "bring", &act]).assert_exit(0, &["everything is stopped"]);
    // A repeat of the act succeeds. The forged act is still refused.
    organism.tool(&["root", "bring", &act]).assert_exit(0, &["everything is stopped"]);
    assert_eq!(organism.tool(&["root", "bring", &forged]).code, Some(REFUSED));

    let stopped = organism.commit("stopped");
    assert_ne!(organism.land(&stopped, 5).code, Some(0), "frozen");
    for name in ["sentinel", "actuator", "v1", "v2", "v3", "v4"] {
        organism.wait_for_failure(name);
    }
    // The sentinel runs only with the list of builds that the root has pinned.
    organism.spawn_with("sentinel", &[]);
    let (code, log) = organism.wait_for_exit("sentinel");
    assert_eq!(code, Some(REFUSED), "{log}");
    assert!(log.contains("the roster pins the list of builds"), "{log}");
    organism.spawn_with("sentinel", &[&format!("builds={list}")]);
    organism.start_all();
    organism.propose_and_approve(&["reset", "--cause", "the new build is known"]);
    organism.wait_until_green();
    // This node may be behind the nodes that answered above.
    eventually("n1 counts one reset and one act of the root", STEP_TIMEOUT, || {
        let bumps = |cause| organism.epoch_bumps("n1", cause);
        let counted = ["stop", "reset", "root_act"].map(bumps);
        (counted == [0.0, 1.0, 1.0]).then_some(())
    });
    pins_are_shown(&organism, &builds);
    // The gate knows only the first roster, and must follow the change of the root.
    organism.promote_step_by_step("agent");
    let landed = organism.land(&stopped, LAND_TIMEOUT_S);
    landed.assert_exit(0, &["votes opened"]);
    assert_eq!(organism.head(), Some(stopped));
    a_later_build_freezes_nothing(&organism, &list);
    the_root_allows_served_passkeys(&organism);
}

/// An allowance alone is a change, and the root reads what it means.
fn the_root_allows_served_passkeys(organism: &Organism) {
    let place = |name: &str| organism.organism_folder().join(name).display().to_string();
    let [draft, act, root] = ["phones.toml", "phones.act", "authority/root.key"].map(place);
    let drafted =
        organism.tool(&["root", "draft", "--allow", "served-passkeys", "--reason", "phones", "--out", &draft]);
    drafted.assert_exit(0, &["root sign"]);
    let signed = organism.tool(&["root", "sign", &draft, "--key", &root, "--out", &act, "--yes"]);
    signed.assert_exit(0, &["can change and reset the organism"]);
    organism.tool(&["root", "bring", &act]).assert_exit(0, &["everything is stopped"]);
}

/// Adds a build to the sentinel's list. The processes go on, the sentinel with its earlier list, and
/// the organism decides without a reset.
#[track_caller]
fn a_later_build_freezes_nothing(organism: &Organism, list: &str) {
    let place = |name: &str| organism.organism_folder().join(name).display().to_string();
    let (draft, act, root) = (place("add.toml"), place("add"), place("authority/root.key"));
    let build = "ff".repeat(32);
    let command = ["root", "draft", "--out", &draft, "--reason", "a later build"];
    let added = ["--sentinel-builds-file", list, "--add-sentinel-build", &build];
    let drafted = organism.tool(&[&command[..], &added].concat());
    drafted.assert_exit(0, &["will freeze nothing"]);
    let signed = organism.tool(&["root", "sign", &draft, "--key", &root, "--out", &act, "--yes"]);
    signed.assert_exit(0, &[&build, "it only adds"]);
    for _ in 0..2 {
        let brought = organism.tool(&["root", "bring", &act]);
        brought.assert_exit(0, &["nothing is stopped"]);
    }
    let longer = std::fs::read(format!("{list}.new")).expect("`root draft` writes it");
    let builds = Digest::of(&longer).to_string();
    eventually("the new list is pinned", STEP_TIMEOUT, || {
        (organism.status()["parties"][0]["pins"]["builds"] == builds.as_str()).then_some(())
    });
    pins_are_shown(organism, &builds);
    organism.wait_until_green();
    // A verifier that has not read the new roster yet ends the first ballot.
    let mut attempts = 0;
    eventually("a change lands without a reset", STEP_TIMEOUT, || {
        attempts += 1;
        let commit = organism.commit(&format!("added-{attempts}"));
        (organism.land(&commit, LAND_TIMEOUT_S).code == Some(0)).then_some(())
    });
}

/// Checks that `redlatch status` shows the pinned key, builds and policy of sentinel and actuator,
/// and that both match.
#[track_caller]
fn pins_are_shown(organism: &Organism, sentinel_builds: &str) {
    let roster = organism.genesis().roster;
    let actuator_builds = roster.actuator.builds_digest.to_string();
    let expected = [(&roster.sentinel, sentinel_builds), (&roster.actuator, &actuator_builds)];
    let status = organism.status();
    for (at, (party, builds)) in expected.into_iter().enumerate() {
        let shown = &status["parties"][at];
        assert_eq!(shown["name"], party.name.as_str(), "{status}");
        let pins = serde_json::json!({
            "key": party.key.to_string(),
            "builds": builds,
            "policy": party.policy_digest.to_string(),
        });
        assert_eq!(shown["pins"], pins, "{}", party.name);
        assert_eq!(shown["as_pinned"], true, "{shown}");
    }
}

/// Returns a journal position of the first latch, as `red show` reports it.
fn latch(organism: &Organism, place: &str) -> Option<String> {
    let shown = organism.tool(&["-o", "json", "red", "show"]).json();
    shown["latches"][0][place].as_str().map(str::to_owned)
}

/// Sentinel, actuator and all persons lose their keys during a stop. The root names new ones, which
/// complete the stop and reset it.
#[test]
fn the_root_replaces_lost_keys_while_a_stop_is_under_way() {
    let mut organism = Organism::start("replace");
    let first = organism.commit("before");
    organism.land(&first, LAND_TIMEOUT_S).assert_exit(0, &[]);
    organism.stop("actuator");
    let scope = ["--scope", "subject:agent", "--reason", "all keys are lost"];
    let raised = organism.tool(&[&["red", "raise"], &scope[..]].concat());
    raised.assert_exit(0, &[]);
    eventually("latched", STEP_TIMEOUT, || (organism.status()["state"] == "stopped").then_some(()));
    assert_eq!(latch(&organism, "terminal_at"), None);

    let folder = organism.organism_folder();
    let place = |name: &str| folder.join(name).display().to_string();
    let (draft, act, root) = (place("act.toml"), place("act"), place("authority/root.key"));
    let (sentinel, actuator) = (organism.new_key("sentinel"), organism.new_key("actuator"));
    let approvals = ["approver", "deputy"].map(|it| replace_authenticator(&organism, it));
    let client = replace_client_key(&organism, "approver");
    let subject = format!("approver --key {client}");
    let command = ["root", "draft", "--out", &draft, "--reason", "a fire"];
    let parties = ["--sentinel-key", &sentinel, "--actuator-key", &actuator];
    let keys = ["--person-key", &approvals[0], "--person-key", &approvals[1]];
    let subject = ["--person-subject", &subject];
    let made = organism.tool(&[&command[..], &parties, &keys, &subject].concat());
    made.assert_exit(0, &["root sign"]);
    let signed = organism.tool(&["root", "sign", &draft, "--key", &root, "--out", &act, "--yes"]);
    signed.assert_exit(0, &[&sentinel, &actuator, "end of the old outbox"]);
    signed.assert_exit(0, &[&client, "earlier approval keys: all are revoked"]);

    // Before the act, the new key is not accepted.
    let keys = [
        format!("keys.sentinel={}", organism.key_file("sentinel")),
        format!("keys.actuator={}", organism.key_file("actuator")),
    ];
    organism.spawn_with("actuator", &[&keys[1]]);
    let (code, said) = organism.wait_for_exit("actuator");
    assert_eq!(code, Some(REFUSED), "{said}");
    assert!(said.contains("not the one in the roster"), "{said}");
    organism.tool(&["root", "bring", &act]).assert_exit(0, &["everything is stopped"]);
    for name in ["sentinel", "v1", "v2", "v3", "v4"] {
        organism.wait_for_failure(name);
    }
    // After the act, the old key is not accepted, and the new sentinel cannot use the old one's
    // folder.
    for (keys, text) in
        [(&[][..], "not the one in the roster"), (&[keys[0].as_str()], "that of a sentinel with another key")]
    {
        organism.spawn_with("sentinel", keys);
        let (code, said) = organism.wait_for_exit("sentinel");
        assert_eq!(code, Some(REFUSED), "{said}");
        assert!(said.contains(text), "{said}");
    }
    for (name, key) in [("sentinel", &keys[0]), ("actuator", &keys[1])] {
        let data = format!("data={}", place(&format!("{name}/next")));
        organism.spawn_with(name, &[key, &data]);
    }
    organism.start_all();
    eventually("the stop is terminal", STEP_TIMEOUT, || latch(&organism, "terminal_at"));
    organism.propose_and_approve(&["reset", "--cause", "all keys are replaced"]);
    organism.wait_until_green();
    organism.promote_step_by_step("agent");
    let landed = organism.commit("after");
    organism.land(&landed, LAND_TIMEOUT_S).assert_exit(0, &["votes opened"]);
    assert_eq!(organism.head(), Some(landed));
}

/// Gives a person a new authenticator in place of a lost one. Returns the file with its public
/// record.
fn replace_authenticator(organism: &Organism, person: &str) -> String {
    let folder = organism.organism_folder().join("clients").join(person);
    let file = folder.join("authenticator.toml").display().to_string();
    std::fs::remove_file(&file).expect("`redlatch init` creates it");
    let made = organism.tool(&["authenticator", "--person", person, "--out", &file]);
    made.assert_exit(0, &[]);
    format!("{file}.key")
}

/// Gives a person a new client key in place of a lost one. Returns the public key.
fn replace_client_key(organism: &Organism, person: &str) -> String {
    let folder = organism.organism_folder().join("clients").join(person);
    let file = folder.join("signing.key").display().to_string();
    std::fs::remove_file(&file).expect("`redlatch init` creates it");
    let created = organism.tool(&["-o", "json", "key", "new", "--out", &file]);
    let created = created.json();
    created["public_key"].as_str().expect("a key").to_owned()
}
