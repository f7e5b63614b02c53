//! The test bench: a bare repository with a gate, a clone, and an organism in the test's process.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use redlatch_base::file::{Access, replace_file};
use redlatch_base::keys::store_key;
use redlatch_base::transport::{Credentials, Tls};
use redlatch_base::{PeerIdentity, Role};
use redlatch_fakes::certificates::{self, Authority, leaf, pin, uri};
pub use redlatch_fakes::git::command as git_command;
use redlatch_types::records::*;
use redlatch_types::*;

use crate::cluster::{Cluster, RUNNER};
use crate::hold_line::FakeActuator;
use crate::watched::FakeSentinel;
use crate::world::{AGENT, GATE, ROOT, assert_replays, id, key, seal_genesis};

pub struct Bench {
    pub folder: tempfile::TempDir,
    pub cluster: Cluster,
    /// The actuator. The gate asks it after [`Bench::configure`] has set its address.
    pub actuator: FakeActuator,
    /// The sentinel. The gate's service reports to it after [`Bench::configure`] has set its
    /// address.
    pub sentinel: FakeSentinel,
    pub commits: Vec<String>,
    pub addresses: BTreeMap<String, String>,
    pub pins: BTreeMap<String, Vec<String>>,
}

/// Every test ends with the check that a backup of its journal would verify.
impl Drop for Bench {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            assert_replays(&self.cluster.lock().world);
        }
    }
}

/// Exit code and output of a command.
#[derive(Debug)]
pub struct CommandResult {
    pub code: i32,
    pub text: String,
}

impl CommandResult {
    pub fn of(output: &Output) -> CommandResult {
        let text = [&output.stdout[..], &output.stderr[..]].concat();
        CommandResult { code: output.status.code().unwrap_or(-1), text: String::from_utf8_lossy(&text).into_owned() }
    }

    #[track_caller]
    pub fn ok(self) -> String {
        assert_eq!(self.code, 0, "{}", self.text);
        self.text
    }

    #[track_caller]
    pub fn refused(self, code: &str) -> String {
        assert_ne!(self.code, 0, "{}", self.text);
        assert!(self.text.contains(code), "no {code} in:\n{}", self.text);
        self.text
    }
}

pub fn git_in(folder: &Path, arguments: &[&str]) -> CommandResult {
    let output = git_command(folder).args(arguments).output();
    CommandResult::of(&output.expect("git starts"))
}

pub fn redlatch(arguments: &[&str]) -> CommandResult {
    let output = Command::new(env!("CARGO_BIN_EXE_redlatch"))
        .args(arguments)
        .env_remove("REDLATCH_DIR")
        .output()
        .expect("redlatch starts");
    CommandResult::of(&output)
}

impl Bench {
    /// Creates three nodes and one that may join, a gated bare repository, and a clone with three
    /// commits.
    pub async fn new() -> Bench {
        Bench::with_format("sha1").await
    }

    pub async fn with_format(format: &str) -> Bench {
        Bench::found(format, redlatch_types::limits::LATEST_LEVEL).await
    }

    pub async fn found(format: &str, feature_level: u64) -> Bench {
        let folder = tempfile::tempdir().expect("a folder");
        let cluster = crate::cluster::start(feature_level);
        let mut bench = Bench {
            folder,
            cluster,
            actuator: FakeActuator::default(),
            sentinel: FakeSentinel::default(),
            commits: Vec::new(),
            addresses: BTreeMap::new(),
            pins: BTreeMap::new(),
        };
        bench.organism().await;
        bench.repositories(format);
        let repo = bench.path("repo.git");
        let config = bench.path("gate.toml");
        redlatch(&["--config", &config, "gate", "install", "--repo", &repo]).ok();
        redlatch(&["--config", &config, "gate", "check", "--repo", &repo]).ok();
        bench
    }

    pub fn at(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn path(&self, name: &str) -> String {
        self.at(name).to_str().expect("text").to_owned()
    }

    fn write(&self, name: &str, bytes: &[u8]) {
        replace_file(&self.at(name), bytes, Access::Private).expect("written");
    }

    async fn organism(&mut self) {
        let genesis = self.cluster.genesis();
        let command::RawCommand::Bootstrap(envelope) = seal_genesis(&genesis) else {
            panic!("a genesis");
        };
        assert_eq!(envelope.key, key(ROOT).public_key());
        self.write("genesis.cbor", &envelope.to_canonical());
        let policy = policy::Policy::of(&self.cluster.lock().origin(), &genesis.roster);
        let policy = policy.expect("a policy").to_string();
        self.write("policy.txt", policy.as_bytes());
        let authority = Authority::root();
        self.write("ca.pem", authority.pem.as_bytes());
        let organism = genesis.organism_id();
        for n in 1..=4u64 {
            let name = format!("n{n}");
            let tls = self.identity(&authority, organism, Role::Node, &name);
            let credentials = Credentials::load(&tls).expect("credentials");
            let address = self.cluster.serve(n, &credentials, &[Role::Gate, Role::Client]).await;
            self.addresses.insert(name, address.to_string());
        }
        let tls = self.identity(&authority, organism, Role::Actuator, "actuator");
        self.actuator.serve(&Credentials::load(&tls).expect("credentials"), genesis.scope()).await;
        let tls = self.identity(&authority, organism, Role::Sentinel, "sentinel");
        self.sentinel.serve(&Credentials::load(&tls).expect("credentials")).await;
        for (role, name, n) in
            [(Role::Gate, "gate", GATE), (Role::Client, "agent", AGENT), (Role::Runner, "runner", RUNNER)]
        {
            store_key(&self.at(&format!("{name}.key")), &key(n)).expect("stored");
            let tls = self.identity(&authority, organism, role, name);
            self.config(name, &tls);
        }
    }

    fn identity(&mut self, authority: &Authority, organism: OrganismId, role: Role, name: &str) -> Tls {
        let who = PeerIdentity::new(organism, role, name).expect("an identity");
        let key = certificates::key();
        let certificate = authority.sign(&leaf(vec![uri(&who)]), &key).pem();
        if role.is_in_roster() {
            self.pins.insert(who.short(), vec![pin(&key)]);
        }
        self.write(&format!("{name}.tls.pem"), certificate.as_bytes());
        self.write(&format!("{name}.tls.key"), key.serialize_pem().as_bytes());
        Tls {
            organism: organism.to_string(),
            certificate: self.at(&format!("{name}.tls.pem")),
            key: self.at(&format!("{name}.tls.key")),
            authority: self.at("ca.pem"),
            pins: self.pins.clone(),
            roster: PathBuf::new(),
        }
    }

    /// Writes `gate.toml`, `agent.toml` or `runner.toml`. The gate's file has additional keys, and
    /// paths relative to itself.
    fn config(&self, name: &str, tls: &Tls) {
        let mut text = String::new();
        let file = |name: &str| {
            if tls.organism.is_empty() { name.to_owned() } else { self.path(name) }
        };
        if name == "gate" {
            text.push_str("repository = \"repo\"\nstate = \"state\"\ngenesis = \"genesis.cbor\"\n");
            text.push_str("policy = \"policy.txt\"\nsigning_key = \"gate.key\"\n");
            text.push_str("freshness_ms = 1500\ndeadline_ms = 5000\n");
        } else {
            let (genesis, policy) = (file("genesis.cbor"), file("policy.txt"));
            let signing = file(&format!("{name}.key"));
            write!(text, "genesis = {genesis:?}\npolicy = {policy:?}\nsigning_key = {signing:?}\n").expect("text");
            let state = file(&format!("{name}.state"));
            writeln!(text, "state = {state:?}").expect("text");
        }
        text.push_str("[nodes]\n");
        for (node, address) in &self.addresses {
            writeln!(text, "{node} = {address:?}").expect("text");
        }
        writeln!(
            text,
            "[tls]\norganism = {:?}\ncertificate = {:?}\nkey = {:?}\nauthority = {:?}",
            tls.organism, tls.certificate, tls.key, tls.authority
        )
        .expect("text");
        text.push_str("[tls.pins]\n");
        for (who, pins) in &tls.pins {
            writeln!(text, "{who:?} = {pins:?}").expect("text");
        }
        self.write(&format!("{name}.toml"), text.as_bytes());
    }

    /// Edits the gate's configuration.
    pub fn configure(&self, change: impl FnOnce(String) -> String) {
        let text = std::fs::read_to_string(self.at("gate.toml")).expect("written before");
        self.write("gate.toml", change(text).as_bytes());
    }

    fn repositories(&mut self, format: &str) {
        let base = self.folder.path().to_owned();
        let object_format = format!("--object-format={format}");
        git_in(&base, &["init", "-q", "--bare", &object_format, "repo.git"]).ok();
        git_in(&base, &["init", "-q", "-b", "work", &object_format, "clone"]).ok();
        for n in 1..=3 {
            self.commit(&format!("file{n}"), "content");
        }
        self.git(&["remote", "add", "origin", &self.path("repo.git")]).ok();
        // Create the branch before the gate is installed.
        self.git(&["push", "-q", "origin", &format!("{}:refs/heads/main", self.commits[0])]).ok();
    }

    pub fn commit(&mut self, file: &str, content: &str) -> String {
        std::fs::write(self.at("clone").join(file), content).expect("written");
        self.git(&["add", "-A"]).ok();
        self.git(&["commit", "-q", "-m", file]).ok();
        let commit = self.git(&["rev-parse", "HEAD"]).ok().trim().to_owned();
        self.commits.push(commit.clone());
        commit
    }

    /// Returns the first three commits of the clone.
    pub fn first_commits(&self) -> [&String; 3] {
        std::array::from_fn(|n| &self.commits[n])
    }

    pub fn git(&self, arguments: &[&str]) -> CommandResult {
        git_in(&self.at("clone"), arguments)
    }

    pub fn bare(&self, arguments: &[&str]) -> CommandResult {
        git_in(&self.at("repo.git"), arguments)
    }

    /// Returns the commit of a ref in the bare repository. Empty if the ref does not exist.
    pub fn head(&self, reference: &str) -> String {
        let result = self.bare(&["rev-parse", "--verify", "--quiet", reference]);
        result.text.trim().to_owned()
    }

    pub fn candidate_option(&self, signer: u8, repository: &str, commit: &str) -> String {
        let record = CandidatePush { repository: id(repository), object: Bytes(hex::decode(commit).expect("hex")) };
        let scope = self.cluster.lock().world.scope();
        let envelope = Envelope::sign(scope, &key(signer), &record);
        let text = base64::Engine::encode(&base64::prelude::BASE64_URL_SAFE_NO_PAD, envelope.to_canonical());
        format!("redlatch-candidate={text}")
    }

    pub fn push_candidate(&self, commit: &str) -> CommandResult {
        let option = self.candidate_option(AGENT, "repo", commit);
        self.push(&[&option], &format!("{commit}:refs/redlatch/candidate/{commit}"))
    }

    pub fn push(&self, options: &[&str], spec: &str) -> CommandResult {
        let mut arguments = vec!["push"];
        for option in options {
            arguments.extend(["-o", option]);
        }
        arguments.extend(["origin", spec]);
        self.git(&arguments)
    }

    pub fn land(&self, intent: IntentDigest, commit: &str, reference: &str) -> CommandResult {
        self.push(&[&format!("redlatch-intent={intent}")], &format!("{commit}:{reference}"))
    }

    /// Raises the freshness limit, so that a slow machine does not break the test.
    pub fn keep_answers_fresh(&self) {
        self.configure(|text| text.replace("freshness_ms = 1500", "freshness_ms = 60000"));
    }

    /// Lands a commit. Git waits between the gate's permission and the move of the ref until
    /// `meanwhile` returns.
    pub fn land_with_paused_git(&self, landing: (IntentDigest, &str, &str), meanwhile: impl FnOnce()) {
        self.keep_answers_fresh();
        self.push_with_paused_git("pre-receive", landing, meanwhile).ok();
    }

    /// Pushes a commit. After this hook has succeeded, git waits until `meanwhile` returns. Other
    /// pushes do not wait.
    pub fn push_with_paused_git(
        &self,
        hook: &str,
        (intent, commit, reference): (IntentDigest, &str, &str),
        meanwhile: impl FnOnce(),
    ) -> CommandResult {
        let hook = self.at("repo.git/hooks").join(hook);
        let real = hook.with_extension("real");
        std::fs::rename(&hook, &real).expect("moved");
        let (paused, go, timed_out) = (self.at("waits"), self.at("go"), self.at("gone"));
        // The script has the mark of redlatch's own hooks. It forwards only pushes (no argument)
        // and prepared ref transactions.
        let script = format!(
            "#!/bin/sh\n# Written by redlatch gate install.\n[ \"${{1:-prepared}}\" = prepared ] || exit 0\n\
             '{}' \"$@\" || exit 1\n[ -e '{paused}' ] && exit 0\ntouch '{paused}'\n\
             n=0; while ! [ -e '{go}' ] && [ $n -lt 6000 ]; do n=$((n+1)); sleep 0.01; done\n\
             touch '{timed_out}'\nexit 0\n",
            real.display(),
            paused = paused.display(),
            go = go.display(),
            timed_out = timed_out.display(),
        );
        std::fs::write(&hook, script).expect("written");
        let mode = std::fs::Permissions::from_mode(0o755);
        std::fs::set_permissions(&hook, mode).expect("executable");
        std::thread::scope(|scope| {
            let landing = scope.spawn(|| self.land(intent, commit, reference));
            while !paused.exists() {
                assert!(!landing.is_finished(), "git must wait in the hook");
                std::thread::yield_now();
            }
            meanwhile();
            assert!(!timed_out.exists(), "git must wait until the test has finished its step");
            std::fs::write(&go, "").expect("written");
            landing.join().expect("ended")
        })
    }

    pub fn freeze(&self, reference: &str, old: &str, new: &str) -> IntentDigest {
        let mut shared = self.cluster.lock();
        let mut proposal = shared.world.proposal("agent", reference, 0, 1);
        let ActionPayload::Land(land) = &mut proposal.payload else { unreachable!("the bench lands") };
        land.old = Bytes(hex::decode(old).expect("hex"));
        land.new = Bytes(hex::decode(new).expect("hex"));
        let command = shared.world.freeze_command(AGENT, "agent", &proposal);
        shared.world.freeze(command)
    }

    /// Freezes, decides and commits a landing.
    pub fn committed(&self, reference: &str, old: &str, new: &str) -> IntentDigest {
        let intent = self.freeze(reference, old, new);
        self.cluster.lock().world.commit(intent);
        intent
    }

    /// Returns the state of an intent's effect in the journal.
    pub fn effect(&self, intent: IntentDigest) -> String {
        let shared = self.cluster.lock();
        let of_intent = |it: &&redlatch_journal::authority::Transaction| it.transaction.binding.intent_digest == intent;
        let found = shared.world.state.authority.transactions.values().find(of_intent);
        match found.map(|it| &it.stage) {
            Some(redlatch_journal::authority::TransactionStage::Committed { effect, .. }) => {
                let text = format!("{effect:?}");
                text.split(['(', ' ']).next().unwrap_or_default().to_owned()
            }
            other => format!("{other:?}"),
        }
    }

    pub fn reconcile(&self) -> CommandResult {
        let (config, repo) = (self.path("gate.toml"), self.path("repo.git"));
        redlatch(&["--config", &config, "gate", "reconcile", "--repo", &repo, "-o", "json"])
    }
}
