//! Tests of all that needs no systemd. `tests/interop/one-server.sh` tests the rest.

use std::fs;
use std::path::Path;

use redlatch_client::in_force::InForce;
use redlatch_client::propose::{CHECK_SECONDS, Check};
use redlatch_types::Digest;
use redlatch_types::builds::BootPolicy;
use redlatch_types::pins::any_build;
use redlatch_types::records::{EnrolledKey, ONE_SERVER_DOMAIN, RootAllowance, Text};

use super::settings::{FoundingPhase, ServerSettings};
use super::{backup, builds, forge, founding, host, parties, root_key, units};
use crate::found::check::tests::passkey;
use crate::found::{BootChoice, one_server, samples};

fn given(text: &str) -> ServerSettings {
    toml::from_str(text).unwrap()
}

fn founded() -> ServerSettings {
    given("name='ci.example'\nrepository='https://git.example/team/Demo.git'\nperson=['anna','ben']\nagent=['robin=7']")
}

#[test]
fn a_repeat_changes_only_what_the_root_has_not_signed() {
    for same in [given(""), founded()] {
        assert_eq!(founded().updated(&same, FoundingPhase::Signed), Ok(founded()));
    }
    assert!(!founded().updated(&given("runners='elsewhere'"), FoundingPhase::Signed).unwrap().has_runners());
    let declined = ServerSettings { allow_autonomy: true, ..founded() };
    assert_eq!(declined.updated(&founded(), FoundingPhase::Unsigned), Ok(founded()));
    for signed in
        ["allow-autonomy=true", "person=['anna','eve']", "name='other.example'", "check='true'", "boot-policy='alarm'"]
    {
        assert!(founded().updated(&given(signed), FoundingPhase::Unsigned).is_ok(), "{signed}");
        assert!(founded().updated(&given(signed), FoundingPhase::Signed).is_err(), "{signed}");
    }
}

#[test]
fn refuses_options_that_cannot_work() {
    for wrong in [
        "name='192.0.2.1'",
        "person=['anna']",
        "person=['anna','anna']",
        "person=['anna','console']",
        "person=['anna','../ben']",
        "agent=['robin']",
        "agent=['robin=1','kim=1']",
        "repository='https://me:secret@git.example/team/demo.git'",
        "repository='http://git.example/team/demo.git'",
        r#"notify="https://chat.example\nUser=root""#,
    ] {
        assert!(
            founded().updated(&given(wrong), FoundingPhase::Unsigned).and_then(|it| parties::all(&it)).is_err(),
            "{wrong}"
        );
    }
}

#[test]
fn the_nodes_accept_a_genesis_with_all_rules_and_autonomy_only_on_request() {
    let settings = founded();
    let enrolments = parties::all(&settings).unwrap().into_iter().zip(0..).map(|(party, number)| {
        let mut enrolment = samples::party(number, party.role, &party.name);
        if party.role.is_roster_member() {
            enrolment.domain = ONE_SERVER_DOMAIN.to_owned();
        }
        enrolment
    });
    let keys = [passkey("anna", 1), passkey("ben", 2)]
        .map(|it| EnrolledKey { relying_party: Some(Text::lossy("ci.example")), ..it });
    let enrolments = Vec::from_iter(enrolments);
    let check = Check {
        repository: settings.repository_name(),
        name: "test".to_owned(),
        command: "make test".to_owned(),
        time_limit: CHECK_SECONDS,
        runners: vec!["r1".to_owned()],
        ..Check::default()
    };
    let folder = tempfile::tempdir().unwrap();
    let default = settings.boot_policy.unwrap_or_default();
    for (allows_autonomy, choice, refuses) in [(false, default, true), (true, BootChoice::Alarm, false)] {
        let plan = one_server::plan("demo", "ci.example", &settings.origin(), enrolments.clone(), &keys, choice);
        let rules = forge::rules(&settings, check.clone(), vec!["refs/heads/main".to_owned()]).unwrap();
        let made =
            one_server::sign(&plan, rules, allows_autonomy, &root_key::generate(), folder.path()).unwrap().genesis;
        assert!(made.kernel.is_one_server() && made.kernel.evidence_rule_required);
        assert_eq!(made.kernel.allows(RootAllowance::AgentsAlone), allows_autonomy);
        assert_eq!(BootPolicy::of(&made.kernel) == BootPolicy::Refuse, refuses);
        let roster = &made.roster;
        assert_eq!([&roster.builds.nodes, &roster.builds.verifiers].map(Vec::len), [usize::from(refuses); 2]);
        assert_eq!([roster.sentinel.builds_digest, roster.actuator.builds_digest], [any_build(); 2]);
        assert_eq!(made.constitution.forges[0].accounts, settings.accounts().unwrap());
        assert_eq!(made.constitution.evidence.unwrap().runners.len(), 2);
    }
}

#[test]
fn an_upgrade_lists_only_refused_builds_and_keeps_the_old_ones() {
    let mut rules = InForce::of_genesis(redlatch_kit::genesis_of_init()).unwrap();
    let longer = |rules: &InForce| builds::extended_lists(rules, |it| Ok(Digest::of(it.as_bytes()))).unwrap();
    rules.roster.builds.nodes = vec![Digest::ZERO];
    assert_eq!(longer(&rules), None, "the boot policy is alarm");
    rules.kernel.verified_boot_policy_digest = BootPolicy::Refuse.digest();
    rules.roster.builds = longer(&rules).unwrap();
    assert_eq!(rules.roster.builds.nodes, [Digest::ZERO, Digest::of(b"redlatch-node")]);
    assert_eq!(rules.roster.builds.verifiers, [Digest::of(b"redlatch-verifier")]);
    assert_eq!(longer(&rules), None, "every build is listed, and the services have no list");
    rules.roster.builds.services = vec![Digest::ZERO];
    assert!(longer(&rules).is_some_and(|it| it.services.len() == 3 && it.is_valid()));
}

#[test]
fn only_the_whole_code_confirms_a_passkey() {
    for (typed, is_same) in [("0A1B2c3d", true), ("0a1b", false), ("", false), ("0a1b 2c3e", false)] {
        assert_eq!(founding::is_same_code(typed, "0a1b 2c3d"), is_same, "{typed}");
    }
}

#[test]
fn each_unit_has_its_account_and_the_installed_program() {
    let settings = ServerSettings { notify: Some("https://chat.example/a%2F".to_owned()), ..founded() };
    let [relay, console, watcher, save, ..] = units::texts(&settings, Path::new("/opt/redlatch"));
    for (name, text) in [&relay, &console, &watcher, &save] {
        assert!(text.contains(&format!("\nUser={}\n", name.trim_end_matches(".service"))), "{text}");
        assert!(text.contains("\nProtectSystem=strict\n") && !text.contains("/usr/bin/"), "{text}");
    }
    assert!(console.1.contains("--notify %d/webhook.url ") && !console.1.contains("chat.example"));
    assert!(
        watcher.1.contains(host::LAST_COPY_FOLDER) && save.1.contains("watcher/client.toml snapshot save --read-only")
    );
}

#[test]
fn the_local_name_is_added_once_and_removed() {
    let added = host::with_local_name("127.0.0.1 localhost", Some("ci.example"));
    assert!(added.contains("\n127.0.0.1 ci.example "));
    assert_eq!(host::with_local_name(&added, Some("ci.example")), added);
    assert_eq!(host::with_local_name(&added, None), "127.0.0.1 localhost\n");
}

#[test]
fn a_backup_counts_only_after_its_command_has_succeeded() {
    let folder = tempfile::tempdir().unwrap();
    let copied = folder.path().join("copied");
    fs::write(folder.path().join("checkpoint"), "head").unwrap();
    assert!(backup::copy("false | true", folder.path(), &copied).is_err() && !copied.exists());
    backup::copy(r#"test -f "$1/checkpoint""#, folder.path(), &copied).unwrap();
    assert_eq!(fs::read(copied.join("checkpoint")).unwrap(), b"head");
}

#[test]
fn the_archive_has_no_token_and_no_key_of_a_replaced_party() {
    let top = tempfile::tempdir().unwrap();
    let person = crate::invite::person_key(Path::new("var/lib/redlatch-console"), &"anna".parse().unwrap());
    let files = [
        (person.to_str().unwrap(), true),
        ("etc/redlatch/node@n1/keys/log.key", true),
        ("etc/redlatch/verifier@v4/keys/vote.key", false),
        ("etc/redlatch/sentinel@sentinel/keys/signing.key", false),
        ("etc/redlatch/gate-demo/git.token.2", false),
        ("etc/redlatch/server/relay.token", false),
    ];
    for path in files.map(|(it, _)| top.path().join(it)) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, "secret").unwrap();
    }
    let archive = backup::archive(top.path()).unwrap();
    for (path, is_saved) in files {
        assert_eq!(String::from_utf8_lossy(&archive).contains(path), is_saved, "{path}");
    }
}
