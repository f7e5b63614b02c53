//! `doctor` tries files, a fetch and a push as the account of each service, and warns of an open shared page.

use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::eventually;
use redlatch_tests::hosts::{Link, Machine, Network};

/// Creates the files of a verifier, a runner and a relay. The stand-in for `systemctl` gives each unit a home folder.
const INSTALL: &str = r#"
set -e; umask 022; chmod 755 /etc /etc/redlatch /var/lib /media /srv
mount --bind "$(dirname "$(command -v redlatch)")" /media/a
printf '#!/bin/sh\necho "Environment=A=b \\"HOME=/srv/unit home\\""\n' > /media/b/systemctl; chmod +x /media/b/systemctl
redlatch init --dev /etc/redlatch; cd /etc/redlatch
find . -type d -exec chmod 755 {} +
find . -type f ! -name '*.key' ! -name '*.passphrase' -exec chmod 644 {} +
mkdir '/srv/unit home' verifiers/v1/data -p
printf '[safe]\ndirectory = *\n[url "/srv/"]\ninsteadOf = unit:\n' > '/srv/unit home/.gitconfig'
git init -qb main /srv/demo; git -C /srv/demo -c user.name=a -c user.email=a@example.org commit -qm first --allow-empty
(umask 077; echo hidden-token > token)
sed -i 's|^source = .*|source = "/srv/demo"|' verifiers/v1/verifier.toml
printf '[[evaluate.git.hosts]]\nprefix = "/srv/"\ntoken_file = "/etc/redlatch/token"\n' >> verifiers/v1/verifier.toml
printf 'url = "/srv/demo"\ntoken_file = "/etc/redlatch/token"\n' > clients/gate/forge.toml
rm clients/gate/client.toml
ln -s ../../verifiers/v1 nodes/n1/verifier
"#;

/// The findings for a folder below /etc/redlatch. Other accounts can run the programs in /media/a.
fn doctor(host: &Machine, folder: &str) -> String {
    let answer = host.run(&format!("PATH=/media/a:/media/b:$PATH redlatch doctor --folder /etc/redlatch/{folder}"));
    assert!(answer.out.contains("STATE") && !format!("{answer:?}").contains("hidden-token"), "{answer:#?}");
    answer.out
}

#[track_caller]
fn assert_shows(shown: &str, present: &[&str], absent: &[&str]) {
    assert!(present.iter().all(|it| shown.contains(it)) && !absent.iter().any(|it| shown.contains(it)), "{shown}");
}

#[test]
fn tries_files_a_fetch_and_a_push_as_the_account_of_the_service() {
    let network = Network::of(&["a"]);
    let host = network.machine("a", Link::Host);
    host.done(&format!("({INSTALL})"));
    let runner = |repositories: &str| {
        std::fs::write(host.settings().join("runner.toml"), format!("[repositories]\n{repositories}"))
            .expect("written");
        doctor(&host, ".")
    };
    let refs = || host.done("cd /srv/demo && git --git-dir=.git for-each-ref");
    let before = refs();
    let shown = runner("demo = '/srv/demo'\nlost = '/srv/lost'\nweb = 'https://hidden-token@127.0.0.1:1/web'");
    assert_shows(&shown, &["cannot fetch lost at /srv/lost", "cannot fetch web at https://127"], &["/srv/demo"]);
    assert_shows(&shown, &["could not try the added repositories"], &[]);
    let hook = "/srv/demo/.git/hooks/pre-receive";
    host.done(&format!("printf '#!/bin/sh\necho hidden-token; false\n' | install -D /dev/stdin {hook}"));
    assert_shows(&runner("demo = '/srv/demo'"), &["cannot push to demo", "hook declined"], &[]);
    assert_eq!(refs(), before);
    // The namespace of another user has only one account.
    if !rustix::process::geteuid().is_root() {
        return;
    }

    host.done(&format!("rm {hook}; chown 990 /etc/redlatch/verifiers/v1/data"));
    host.done("printf 'redlatch-%s:x:990:990::/var/lib/redlatch:/bin/false\n' verifier runner relay >> /etc/passwd");
    assert_shows(&runner("demo = 'unit:demo'"), &["the account redlatch-runner cannot push to demo"], &[]);
    assert_shows(
        &doctor(&host, "verifiers/v1"),
        &["cannot start redlatch-verifier", "redlatch-verifier cannot fetch demo", "token: Permission denied"],
        &[],
    );
    assert_shows(&doctor(&host, "clients/gate"), &["redlatch-relay cannot fetch demo", "signing.key"], &[]);
    assert_shows(&doctor(&host, "nodes/n1"), &["redlatch-verifier cannot fetch demo"], &[]);
    host.done("cd /etc/redlatch && chown -R 990 token clients/gate /srv/demo");
    for folder in [".", "verifiers/v1", "clients/gate"] {
        assert_shows(&doctor(&host, folder), &[], &["the account"]);
    }
    assert_eq!(refs(), before);
    host.done("chown 991 /etc/redlatch/runner.toml");
    assert_shows(&runner("lost = '/srv/lost'"), &["runner.toml belongs to another account"], &["cannot fetch lost"]);
}

#[test]
fn root_enrols_a_gate_as_the_owner_of_its_folder() {
    if !rustix::process::geteuid().is_root() {
        return;
    }
    let network = Network::of(&["a"]);
    let host = network.machine("a", Link::Host);
    host.done(r#"chmod 755 /etc /etc/redlatch /media && mount --bind "$(dirname "$(command -v redlatch)")" /media/a"#);
    for (role, folder) in [("gate", "/etc/redlatch/gate-app"), ("effector", "/etc/redlatch/effector")] {
        host.done(&format!("install -d -o 990 -g 990 {folder}"));
        let enrol = |name| format!("/media/a/redlatch enrol {role} {name} --folder {folder}");
        assert_eq!(host.done(&enrol("first")), host.done(&enrol("first")));
        host.run(&enrol("second")).assert_exit(2, &["has the keys of gate/first"]);
        assert_eq!(host.done(&format!("find {folder} ! -uid 990")), "");
    }
}

#[test]
fn warns_of_an_open_shared_page_while_it_runs_and_counts_no_trouble() {
    let network = Network::of(&["a"]);
    let host = network.machine("a", Link::Host);
    host.done("redlatch init --dev /srv/organism");
    let line = "redlatch --dir /srv/organism console watch --listen 0.0.0.0:7493 --origin http://a:7493";
    host.run(line).assert_exit(2, &[]);
    host.done("echo 'protect = false' >/srv/organism/pages.toml");
    let mut page = host.start(line, "page.log");
    eventually("the page starts", STEP_TIMEOUT, || page.output().contains("Ctrl-C").then_some(()));
    let warning = format!("warning: console watch (process {}) listens on 0.0.0.0:7493 WITHOUT", page.id());
    assert_shows(&doctor(&host, "."), &[&format!("{warning} TLS"), &format!("{warning} A LOGIN")], &[]);
    let troubles = || host.run("redlatch -o json doctor").json()["troubles"].clone();
    let with_page = troubles();
    page.kill();
    assert_shows(&doctor(&host, "."), &[], &[&warning]);
    assert_eq!(with_page, troubles());
}
