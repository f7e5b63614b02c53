//! Tests what `redlatch install` writes, refuses and repeats.

use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use rcgen::PublicKeyData;
use redlatch_base::config::{self, Sources};
use redlatch_base::keys::store_key;
use redlatch_base::world;
use redlatch_client::config::ClientConfig;
use redlatch_gate::config::GateConfig;
use redlatch_model::config::NodeConfig;
use redlatch_node::NodeFiles;
use redlatch_types::{Bytes, Digest, Envelope, SigningKey};
use serde::de::DeserializeOwned;
use tempfile::TempDir;

use super::super::bundle::Bundle;
use super::super::plan::Plan;
use super::super::{certificates, genesis, samples};
use super::options::repository;
use super::*;
use crate::found::authority::{AuthorityFiles, CertificateAuthority};

/// An enrolled host, and the bundle of its organism.
struct Host {
    folder: TempDir,
    system: HostSystem,
    party: Enrolment,
    bundle: Bundle,
}

impl Host {
    fn new(role: PartyRole) -> Host {
        Host::founded_at(role, world::now_unix_ms())
    }

    /// The first host with this role, in an organism that was created at this time.
    fn founded_at(role: PartyRole, created_at: u64) -> Host {
        let mut plan = samples::plan();
        if role == PartyRole::Brain {
            let number = u8::try_from(plan.parties.len() + 1).expect("few parties");
            plan.parties.push(samples::party(number, role, "brain"));
        }
        let mut parties = plan.parties.iter_mut().zip(1..);
        let (party, number) = parties.find(|(party, _)| party.role == role).expect("a party with this role");
        let tls = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        party.tls_key = BASE64_STANDARD.encode(tls.subject_public_key_info());
        if role.is_roster_member() {
            party.address = "192.0.2.1".to_owned();
        }
        let party = party.clone();
        let folder = tempfile::tempdir().expect("a folder");
        for name in ["keys", "tls"] {
            file::create_private_folder(&folder.path().join(name)).expect("created");
        }
        for (name, purpose) in role.key_names().iter().zip(0..) {
            let path = folder.path().join(format!("keys/{name}.key"));
            store_key(&path, &samples::signing_key(number, purpose)).expect("stored");
        }
        let system = HostSystem { root: folder.path().to_owned(), is_privileged: true };
        let host = Host { bundle: bundle(&plan, created_at), party, folder, system };
        host.write_private("tls/tls.key", &tls.serialize_pem());
        host.write_private("keys/share.passphrase", "correct horse battery staple");
        host.enrol(&host.party);
        host
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn write_private(&self, name: &str, text: &str) {
        let written = file::replace_file(&self.path(name), text.as_bytes(), Access::Private);
        written.expect("written");
    }

    /// Writes the public file of this host.
    fn enrol(&self, party: &Enrolment) {
        let text = enrolment::print(party).expect("an enrolment");
        self.write_private("host.enrol", &text);
    }

    fn arguments(&self) -> Install {
        Install {
            folder: self.folder.path().to_owned(),
            data: Some(self.path("data")),
            fingerprint: Some(self.bundle.fingerprint()),
            no_firewall: true,
            ..Install::default()
        }
    }

    /// Creates a package's account, and moves the enrolment to the unit's folder. Returns arguments and the account's id.
    fn packaged(&self, account: &str, folder: &Path) -> (Install, u32) {
        let own = self.folder.path().metadata().expect("a folder");
        let (uid, gid) = if own.uid() == 0 { (64_321, 64_321) } else { (own.uid(), own.gid()) };
        let script = format!(
            "umask 022; chmod 755 .; mkdir -p var/lib etc \"$0\"; mv keys tls host.enrol \"$0\"; echo {account}:x:{uid}:{gid} >etc/passwd"
        );
        let moved = Command::new("sh").args(["-ec", &script]).arg(folder).current_dir(self.folder.path()).status();
        assert!(moved.expect("a shell").success());
        self.write_private("token", "\u{feff}secret\r\n");
        (Install { folder: folder.to_owned(), data: None, ..self.arguments() }, uid)
    }

    fn assert_private(&self, uid: u32, names: &[&str]) {
        for name in names {
            let found = self.path(name).metadata().expect(name);
            assert_eq!((found.uid(), found.mode() & 0o077), (uid, 0), "{name}");
        }
    }

    fn install_with(&self, arguments: &Install) -> Result<InstalledFiles, Failure> {
        let public = PublicFile::Bundle(Box::new(self.bundle.clone()));
        let installation = PartyInstallation::new(&self.system, arguments, &public)?;
        installation.confirm(&Reporter::default(), |_| Ok(false))?;
        installation.write()
    }

    fn install(&self) -> InstalledFiles {
        let installed = self.install_with(&self.arguments());
        installed.expect("the bundle must be installed")
    }

    fn text(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).expect("a text file")
    }

    fn config<T: DeserializeOwned>(&self, name: &str) -> T {
        config::load(&Sources::none().file(self.path(name))).expect("a valid configuration")
    }

    /// Checks that the command is refused for this reason, and writes nothing.
    fn assert_refused(&self, arguments: &Install, reason: &str) {
        let names = || {
            let entries = std::fs::read_dir(self.folder.path()).expect("a folder");
            let mut names: Vec<_> = entries.map(|it| it.expect("a file").file_name()).collect();
            names.sort();
            names
        };
        let before = names();
        let refused = self.install_with(arguments).expect_err("refused");
        assert!(refused.text.contains(reason), "{refused}");
        assert_eq!(names(), before, "{refused}");
    }
}

/// Signs the bundle of an organism that was created at this time.
fn bundle(plan: &Plan, created_at: u64) -> Bundle {
    let root = SigningKey::from_seed([9; 32]);
    let genesis = genesis::of(plan, root.public_key(), created_at, Digest::ZERO);
    let genesis = genesis.expect("a genesis");
    let files = AuthorityFiles::generate("test authority").expect("an authority");
    let authority = CertificateAuthority::of_pem(&files.certificate, &files.key).expect("an authority");
    let issued = certificates::issue(&authority, &genesis, plan).expect("certificates");
    let sealed = Envelope::sign(genesis.scope(), &root, &genesis);
    let authority = files.certificate.into_bytes();
    Bundle::sign(&root, sealed, plan, authority, issued).expect("a bundle")
}

#[test]
fn a_node_can_start_with_the_installed_files() {
    let host = Host::new(PartyRole::Node);
    let installed = host.install();
    assert_eq!(installed.written.last().map(String::as_str), Some("bundle"));
    let config: NodeConfig = host.config("node.toml");
    assert_eq!(config.listen.peers.to_string(), "192.0.2.1:7400");
    assert!(config.listen.diagnostics.ip().is_loopback());
    assert_eq!(config.peers.len(), 2);
    assert_eq!(config.peers["n2"], "n2.example:7400");
    assert_eq!(config.verifiers["v1"], "v1.example:7500");
    assert_eq!(config.tls.pins.len(), 9);
    let files = NodeFiles::read(&config).expect("complete");
    assert_eq!(files.credentials.identity().short(), "node/n1");
}

#[test]
fn subjects_can_use_their_configurations() {
    let host = Host::new(PartyRole::Operator);
    host.install();
    let client: ClientConfig = host.config("client.toml");
    assert_eq!(client.nodes["n1"], "n1.example:7401");
    assert_eq!(client.actuator, "actuator.example:7701");
    assert!(client.signing_key.is_file() && client.tls.certificate.is_file());
    let is_protected = || crate::found::PagesConfig::of_client(&client).map(|it| it.protect).ok();
    assert_eq!(is_protected(), Some(true));
    host.write_private("pages.toml", "protected = true");
    assert_eq!(is_protected(), None);
    host.write_private("pages.toml", "protect = false");
    assert_eq!(is_protected(), Some(false));
    let host = Host::new(PartyRole::Gate);
    host.install();
    let gate: GateConfig = host.config("gate.toml");
    assert_eq!(gate.repository, "shop");
    assert!(host.path("client.toml").is_file());
}

#[test]
fn only_an_agent_becomes_a_worker_and_never_its_own_reviewer() {
    let as_worker = |host: &Host| Install {
        brain: Some("brain.example:7950".to_owned()),
        worker: Some("claude".to_owned()),
        repository: vec![repository("shop=/srv/shop.git").expect("a repository")],
        ..host.arguments()
    };
    let (runner, agent) = (Host::new(PartyRole::Runner), Host::new(PartyRole::Agent));
    runner.assert_refused(&as_worker(&runner), "an agent of their own");
    let both = Install { reviewer: Some("codex".to_owned()), ..as_worker(&agent) };
    agent.assert_refused(&both, "an agent of their own");

    let (arguments, public) = (as_worker(&agent), PublicFile::Bundle(Box::new(agent.bundle.clone())));
    let installation = PartyInstallation::new(&agent.system, &arguments, &public).expect("its bundle");
    installation.write().expect("written");
    let next = installation.next_step();
    // A repeat without the option keeps the service.
    agent.install();
    let service: serde_json::Value = agent.config("runner.toml");
    assert_eq!(service["worker"]["provider"], "claude");
    assert_eq!(service["brain"], "brain.example:7950");
    let key = service["worker"]["api"]["key_file"].as_str().and_then(|it| it.rsplit('/').next()).expect("a file");
    assert!(next.contains(&format!("/{key}; systemctl enable")), "{next}");
    assert_eq!(service["repositories"]["shop"], "/srv/shop.git");
    assert!(service["reviewer"].is_null());
}

#[test]
fn a_brain_gets_its_repositories_and_its_port_but_no_signing_key() {
    let host = Host::new(PartyRole::Brain);
    let with = |text| Install { repository: vec![repository(text).expect("a repository")], ..host.arguments() };
    host.assert_refused(&with("web=/srv/web.git"), "no repository named web");
    host.install_with(&with("shop=/srv/shop.git")).expect("installed");
    let service: serde_json::Value = host.config("brain.toml");
    assert_eq!(service["repositories"]["shop"], "/srv/shop.git");
    assert_eq!(service["listen"]["clients"], "0.0.0.0:7950");
    assert!(service["signing_key"].is_null() && !host.path("client.toml").exists());
}

/// The journal begins only with the words of all persons. So no person waits for the beginning.
#[test]
fn tells_persons_to_agree_and_operators_to_start() {
    for (role, command) in [(PartyRole::Person, "found agree"), (PartyRole::Operator, "found start")] {
        let host = Host::new(role);
        let arguments = host.arguments();
        let public = PublicFile::Bundle(Box::new(host.bundle.clone()));
        let installation = PartyInstallation::new(&host.system, &arguments, &public).expect("its bundle");
        let next = installation.next_step();
        assert!(next.contains(command), "{next}");
    }
}

#[test]
fn the_sentinel_gets_the_rules_of_the_plan() {
    let host = Host::new(PartyRole::Sentinel);
    host.install();
    let sentinel: toml::Table = host.text("sentinel.toml").parse().expect("TOML");
    let allowed = sentinel["rules"]["allowed"].as_array().expect("a list");
    assert_eq!(allowed.len(), host.bundle.plan.sentinel.allowed.len());
    assert_eq!(sentinel["actuator"].as_str(), Some("actuator.example:7700"));
}

#[test]
fn a_verifier_rejects_everything_until_its_source_is_known() {
    let host = Host::new(PartyRole::Verifier);
    host.install();
    let text = host.text("verifier.toml");
    assert!(text.contains("next line.\nevaluators = []\n"), "{text}");
    assert!(text.contains("\n# source = "), "{text}");
    let chosen = |text: &str| Install { repository: vec![repository(text).expect("a repository")], ..host.arguments() };
    let unknown = chosen("other=/srv/other.git");
    host.assert_refused(&unknown, "no repository named other");
    let installed = host.install_with(&chosen("shop=https://git.example/shop.git"));
    assert_eq!(installed.expect("installed").written, ["verifier.toml"]);
    let text = host.text("verifier.toml");
    assert!(text.contains("\nsource = \"https://git.example/shop.git\"\n"), "{text}");
    assert!(!text.contains("evaluators"), "{text}");
}

#[test]
fn a_repeat_changes_nothing() {
    let host = Host::new(PartyRole::Node);
    host.install();
    // The process has started, and its certificate was renewed.
    file::create_private_folder(&host.path("data/store")).expect("created");
    host.write_private("tls/tls.pem", "renewed");
    assert_eq!(host.install(), InstalledFiles::default());
    assert_eq!(host.text("tls/tls.pem"), "renewed");
}

#[test]
fn a_repeat_accepts_a_replaced_signing_key() {
    let host = Host::new(PartyRole::Sentinel);
    host.install();
    std::fs::remove_file(host.path("keys/signing.key")).expect("removed");
    let new = SigningKey::from_seed([99; 32]);
    store_key(&host.path("keys/signing.key"), &new).expect("stored");
    std::fs::remove_file(host.path("sentinel.toml")).expect("removed");
    assert_eq!(host.install().written, ["sentinel.toml"]);
    std::fs::remove_file(host.path("bundle")).expect("removed");
    host.assert_refused(&host.arguments(), "signing.key is not the key");
}

#[test]
fn a_repeat_finishes_what_was_cut_off() {
    let host = Host::new(PartyRole::Node);
    host.install();
    for name in ["bundle", "node.toml"] {
        std::fs::remove_file(host.path(name)).expect("removed");
    }
    file::create_private_folder(&host.path(STAGING_FOLDER).join("tls")).expect("created");
    assert_eq!(host.install().written, ["node.toml", "bundle"]);
    assert!(!host.path(STAGING_FOLDER).exists());
}

#[test]
fn keeps_a_configuration_that_a_person_has_changed() {
    let host = Host::new(PartyRole::Node);
    host.install();
    let written = host.text("node.toml");
    let edited = written.replace("192.0.2.1", "192.0.2.9");
    host.write_private("node.toml", &edited);
    let installed = host.install();
    assert_eq!(installed.kept, ["node.toml"]);
    assert_eq!(host.text("node.toml"), edited);
    assert_eq!(host.text("node.toml.new"), written);
}

#[test]
fn compares_the_fingerprint_without_blanks_and_capitals() {
    let host = Host::new(PartyRole::Operator);
    let fingerprint = host.bundle.fingerprint();
    let given = |text: String| Install { fingerprint: Some(text), ..host.arguments() };
    let wrong = given(format!("{fingerprint} 0"));
    host.assert_refused(&wrong, "the fingerprint is not the one");
    let unconfirmed = Install { fingerprint: None, ..host.arguments() };
    host.assert_refused(&unconfirmed, "the fingerprint is not the one");
    let typed = fingerprint.replace(' ', "").to_uppercase();
    host.install_with(&given(typed)).expect("the same");
}

#[test]
fn refuses_a_bundle_for_another_host() {
    let host = Host::new(PartyRole::Node);
    let moved = Enrolment { address: "192.0.2.2".to_owned(), ..host.party.clone() };
    host.enrol(&moved);
    host.assert_refused(&host.arguments(), "differs from what the root has signed");
    let renamed = Enrolment { name: "n9".to_owned(), ..host.party.clone() };
    host.enrol(&renamed);
    host.assert_refused(&host.arguments(), "it does not name node/n9");
    std::fs::remove_file(host.path("host.enrol")).expect("removed");
    host.assert_refused(&host.arguments(), "has no enrolment of this host");
}

#[test]
fn refuses_keys_that_are_open_or_not_enrolled() {
    for name in ["keys/vote.key", "keys/share.passphrase", "tls/tls.key"] {
        let host = Host::new(PartyRole::Verifier);
        let open = Permissions::from_mode(0o644);
        std::fs::set_permissions(host.path(name), open).expect("changed");
        host.assert_refused(&host.arguments(), "can be read by others");
    }
    let host = Host::new(PartyRole::Verifier);
    let other = host.text("keys/witness.key");
    host.write_private("keys/vote.key", &other);
    host.assert_refused(&host.arguments(), "vote.key is not the key");
    let host = Host::new(PartyRole::Node);
    let other = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
    host.write_private("tls/tls.key", &other.serialize_pem());
    host.assert_refused(&host.arguments(), "tls.key is not the key");
}

#[test]
fn refuses_a_certificate_that_peers_would_reject() {
    let now = world::now_unix_ms();
    let old = Host::founded_at(PartyRole::Node, now - 400 * certificates::DAY_MS);
    old.assert_refused(&old.arguments(), "expired at");
    let early = Host::founded_at(PartyRole::Node, now + 3 * certificates::DAY_MS);
    early.assert_refused(&early.arguments(), "is not valid before");
    let mut host = Host::new(PartyRole::Node);
    let other = AuthorityFiles::generate("other authority").expect("an authority");
    host.bundle.record.authority = Bytes(other.certificate.into_bytes());
    host.assert_refused(&host.arguments(), "another authority");
}

#[test]
fn refuses_another_bundle_over_existing_data() {
    let mut host = Host::new(PartyRole::Node);
    host.install();
    host.bundle = bundle(&host.bundle.plan, world::now_unix_ms() + 1);
    let installed = host.install_with(&host.arguments());
    assert!(installed.is_ok(), "the process has never started");
    file::create_private_folder(&host.path("data/store")).expect("created");
    host.bundle = bundle(&host.bundle.plan, world::now_unix_ms() + 2);
    host.assert_refused(&host.arguments(), "has the data of another installation");
}

#[test]
fn listens_where_the_operator_says() {
    let host = Host::new(PartyRole::Actuator);
    let everywhere = Install { listen: Some(Ipv4Addr::UNSPECIFIED.into()), ..host.arguments() };
    host.install_with(&everywhere).expect("installed");
    let text = host.text("actuator.toml");
    assert!(text.contains("red = \"0.0.0.0:7700\""), "{text}");
    assert!(text.contains("diagnostics = \"127.0.0.1:7702\""), "{text}");
}

#[test]
fn a_worker_gets_its_key_and_a_login_for_one_server() {
    let host = Host::new(PartyRole::Agent);
    let (mut arguments, uid) = host.packaged("redlatch-runner", &host.system.default_folder());
    arguments.repository = vec![repository("shop=https://git.example/team/shop.git").expect("a repository")];
    arguments.worker = Some("../providers/codex.toml".to_owned());
    (arguments.token_file, arguments.key_file) = (Some(host.path("token")), Some(host.path("token")));
    host.install_with(&arguments).expect("installed");
    host.assert_private(uid, &["var/lib/redlatch", "etc/redlatch/codex.key"]);
    assert_eq!(host.install_with(&arguments).expect("repeated"), InstalledFiles::default());
    host.write_private("token", "renewed\r\n");
    host.install_with(&arguments).expect("renewed");
    let account = host.system.account("redlatch-runner", &host.path("var/lib/redlatch")).expect("an account");
    for (server, is_known) in [("git.example", true), ("other.example", false)] {
        let script = format!("echo url=https://{server}/a.git | GIT_TERMINAL_PROMPT=0 git credential fill");
        let login = account.command("sh").args(["-c", &script]).output().expect("a shell");
        assert_eq!(login.stdout.ends_with(b"password=renewed\n"), is_known, "{login:?}");
    }
}

#[test]
fn one_request_serves_a_node_and_a_verifier_for_later_repositories() {
    let (node, mut host) = (Host::new(PartyRole::Node), Host::new(PartyRole::Verifier));
    let (mut plan, settings) = (host.bundle.plan.clone(), host.system.default_folder());
    plan.parties.iter_mut().find(|it| it.name == "n1").expect("a node").tls_key.clone_from(&node.party.tls_key);
    node.enrol(plan.parties.iter().find(|it| it.name == "n1").expect("a node"));
    host.bundle = bundle(&plan, world::now_unix_ms());
    node.write_private("keys/party", "node/n1");
    node.packaged("redlatch-node", &settings);
    let (arguments, uid) = host.packaged("redlatch-verifier", &host.system.folder_for(PartyRole::Verifier, &settings));
    let arguments = Install { folder: settings, fetch_from: vec!["https://git.example/team".to_owned()], ..arguments };
    let HostRequests { main: first, verifier: second } =
        requests(&host.system, &arguments, &PublicFile::Bundle(Box::new(host.bundle.clone())));
    assert!(first.folder == arguments.folder && first.fetch_from.is_empty());
    host.install_with(&second.expect("a verifier")).expect("installed");
    host.assert_private(uid, &["var/lib/redlatch-verifier"]);
    let text = host.text("etc/redlatch/verifier/verifier.toml");
    assert!(text.contains("/var/lib/redlatch-verifier/data") && !text.contains("evaluators"), "{text}");
    assert!(host.path("etc/systemd/system/redlatch-verifier.service.d/beside-a-node.conf").is_file());
}

#[test]
fn a_relay_owns_its_files_and_keeps_no_token_of_the_administrator() {
    let host = Host::new(PartyRole::Gate);
    let (mut arguments, uid) = host.packaged("redlatch-relay", &host.path("etc/redlatch/gate-shop"));
    arguments.connect = Some("https://git.example/team/shop.git".to_owned());
    arguments.connect_options = vec!["--admin-token-file".to_owned(), host.path("token").display().to_string()];
    host.install_with(&arguments).expect("installed");
    host.assert_private(
        uid,
        &["var/lib/redlatch-gate", "etc/redlatch/gate-shop/tls/tls.key", "etc/redlatch/gate-shop/bundle"],
    );
    let service = ServiceSetup::new(&host.system, &arguments, PartyRole::Gate, None).expect("a service");
    let connect_call = service.connect_call().expect("options");
    let options = connect_call.options.clone();
    let (_, token) = options[0].split_once('=').expect("a file");
    host.assert_private(uid, &[token]);
    drop(connect_call);
    assert!(!Path::new(token).exists());
}

#[test]
fn a_new_token_of_a_relay_does_not_replace_the_one_in_use() {
    let host = Host::new(PartyRole::Gate);
    let (mut arguments, _) = host.packaged("redlatch-relay", &host.path("etc/redlatch/gate-shop"));
    arguments.connect = Some("https://git.example/team/shop.git".to_owned());
    // Root owns these files, so they are copied for every account.
    let mut written = |source: &str| {
        arguments.connect_options = vec![format!("--token-file={source}")];
        host.install_with(&arguments).expect("installed").written
    };
    written("/etc/passwd");
    for (used, same, other, free) in [
        ("git.token", "/etc/passwd", "/etc/group", "git.token.2"),
        ("git.token.2", "/etc/group", "/bin/sh", "git.token"),
    ] {
        let used = host.path("etc/redlatch/gate-shop").join(used);
        host.write_private("etc/redlatch/gate-shop/forge.toml", &format!("token_file = \"{}\"", used.display()));
        assert_eq!(written(same), [""; 0]);
        assert_eq!(written(other), [free]);
    }
}

#[test]
fn a_runner_gets_its_ssh_login_and_a_data_folder_outside_the_unit() {
    let host = Host::new(PartyRole::Runner);
    let (mut arguments, uid) = host.packaged("redlatch-runner", &host.system.default_folder());
    (arguments.fetch_from, arguments.data) = (vec!["git@git.example:team".to_owned()], Some(host.path("disk/data")));
    (arguments.ssh_key, arguments.known_hosts) = (Some(host.path("token")), Some(host.path("token")));
    host.install_with(&arguments).expect("installed");
    assert_eq!(host.install_with(&arguments).expect("repeated"), InstalledFiles::default());
    let service = ServiceSetup::new(&host.system, &arguments, PartyRole::Runner, None).expect("a service");
    assert!(service.data_warning().expect("a warning").contains("ReadWritePaths="));
    let mut git = service.account.expect("an account").command("git");
    let ssh = String::from_utf8(git.args(["config", "core.sshCommand"]).output().expect("git").stdout).expect("text");
    assert!(ssh.contains("ControlPersist"), "{ssh}");
    let key = ssh.split('\'').nth(1).expect("a key");
    host.assert_private(uid, &[key, "disk/data", "var/lib/redlatch/.ssh/known_hosts"]);
}

#[test]
fn only_warns_of_options_that_scripts_pass_to_all_hosts() {
    for (role, option) in
        [(PartyRole::Node, "--repository"), (PartyRole::Gate, "the URL"), (PartyRole::Person, "--listen")]
    {
        let host = Host::new(role);
        let arguments = Install {
            listen: Some(Ipv4Addr::LOCALHOST.into()),
            repository: vec![repository("shop=https://git.example/shop.git").expect("a repository")],
            token_file: Some(host.path("missing")),
            ..host.arguments()
        };
        host.install_with(&arguments).expect("installed");
        let warnings = arguments.check(role, &PublicFile::Bundle(Box::new(host.bundle))).expect("warnings").concat();
        assert!(warnings.contains(&format!("warning: {option}")) && warnings.contains("--token-file"), "{warnings}");
    }
}

#[test]
fn refuses_options_without_effect() {
    let host = Host::new(PartyRole::Runner);
    let (file, fetch_from) = (|| Some(host.path("host.enrol")), || vec!["https://git.example/".to_owned()]);
    for (arguments, reason) in [
        (Install { key_file: file(), ..host.arguments() }, "--key-file is only"),
        (Install { agree: true, ..host.arguments() }, "--agree is only"),
        (Install { fetch_from: fetch_from(), token_file: file(), ..host.arguments() }, "cannot store"),
    ] {
        host.assert_refused(&arguments, reason);
    }
}

#[test]
fn a_repeat_with_other_options_keeps_the_data_folder() {
    let host = Host::new(PartyRole::Node);
    host.install();
    let arguments = Install { data: None, listen: Some(Ipv4Addr::UNSPECIFIED.into()), ..host.arguments() };
    host.install_with(&arguments).expect("installed");
    assert_eq!(host.config::<NodeConfig>("node.toml").data, host.path("data"));
}

#[test]
fn the_owner_of_a_repository_gets_neither_the_group_nor_the_session_of_root() {
    if !rustix::process::geteuid().is_root() {
        return;
    }
    let host = Host::new(PartyRole::Gate);
    let (Install { folder, .. }, git) = host.packaged("git", &host.path("shop.git"));
    for (uid, gid) in [(git, git), (git + 1, 65_534)] {
        std::os::unix::fs::chown(&folder, Some(uid), Some(0)).expect("changed");
        let mut shell = host.system.owner(&folder, &folder).expect("an account").command("sh");
        let output = shell.args(["-c", "[ $(ps -o sid= -p $$) = $$ ] && id -G"]).output().expect("a shell");
        assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{gid}\n"));
    }
}

#[test]
fn an_instance_gets_its_own_unit_data_and_ports() {
    let mut host = Host::new(PartyRole::Verifier);
    host.party.port_offset = 10;
    host.enrol(&host.party);
    let mut plan = host.bundle.plan.clone();
    plan.parties[3] = host.party.clone();
    host.bundle = bundle(&plan, world::now_unix_ms());
    let (arguments, uid) = host.packaged("redlatch-verifier-v1", &host.path("etc/redlatch/verifier@v1"));
    host.install_with(&arguments).expect("installed");
    host.assert_private(uid, &["var/lib/redlatch-verifier-v1"]);
    let config = host.text("etc/redlatch/verifier@v1/verifier.toml");
    for text in ["192.0.2.1:7510", "127.0.0.1:7511", "/redlatch-verifier-v1/data"] {
        assert!(config.contains(text), "{text}: {config}");
    }
    assert!(host.text("etc/systemd/system/redlatch-verifier@v1.service").contains("User=redlatch-verifier-v1"));
    assert_eq!(host.install_with(&arguments).expect("repeated"), InstalledFiles::default());
    let others = configs::OrganismSettings::of_bundle(&host.bundle).expect("valid keys");
    assert_eq!(others.addresses.verifiers["v1"], "192.0.2.1:7510");
}
