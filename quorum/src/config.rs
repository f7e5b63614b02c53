//! The verifier's configuration file, and the files that it names.
//!
//! Only this configuration sets the verifier's evaluation rules. No node, other verifier or proposer can change them.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use redlatch_ballot::BallotRules;
use redlatch_ballot::missing::Tolerance;
use redlatch_base::log_config::Logs;
use redlatch_base::setup::SetupFailure;
use redlatch_base::transport::{self, Credentials, Tls};
use redlatch_base::{file, setup};
use redlatch_service::passphrase::Passphrase;
use redlatch_service::store::is_new;
use redlatch_types::policy::Policy;
use redlatch_types::records::{Genesis, OrganismKind, Roster};
use redlatch_types::{Envelope, SigningKey};
use serde::{Deserialize, Serialize};

use crate::evaluate::EvaluatorSet;
use crate::evaluate::config::EvaluateConfig;
use crate::process::own_genesis;
use crate::start::StartFailure;

/// The verifier's configuration. Relative paths start at the folder of the configuration file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct VerifierConfig {
    /// Folder of the store and of the git clones. It is created if it does not exist.
    pub data: PathBuf,
    /// File of the genesis: the signed record that founded the organism and names its verifiers.
    pub genesis: PathBuf,
    /// File of the trust policy: the keys that must sign a journal receipt.
    pub policy: PathBuf,
    /// `host:port` of the nodes' client listeners, by name.
    pub nodes: BTreeMap<String, String>,
    /// `host:port` of the three other verifiers, by name.
    #[serde(alias = "fellows")]
    pub peers: BTreeMap<String, String>,
    /// `host:port` of the sentinel. The verifier tells the sentinel if the nodes sign two histories of the journal. It
    /// also sends the last state of the sentinel's outbox that it remembers, so that an outbox that was rolled back
    /// behind that state is detected. Only a development verifier may lack it.
    pub sentinel: String,
    /// The signing keys.
    pub keys: KeyFiles,
    /// The addresses on which the verifier listens.
    pub listen: Listen,
    /// The evaluators, which judge each intent.
    pub evaluate: EvaluateConfig,
    /// What the verifier writes to its log.
    pub logs: Logs,
    /// TLS: own certificate, certificate authority, and pinned keys of peers.
    pub tls: Tls,
}

/// Files of the signing keys, and the passphrase for the share of the quorum's key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct KeyFiles {
    /// File of the key that signs votes, commitments, shares and ceremony messages. PKCS#8 PEM, readable only by its
    /// owner.
    pub vote: PathBuf,
    /// File of the key that cosigns heads of the journal as a witness. The same format and access.
    pub witness: PathBuf,
    /// File of the passphrase that encrypts the key shares in the store. Readable only by its owner.
    pub share_passphrase: PathBuf,
    /// Name of the service manager credential with that passphrase. Set either this or `share_passphrase`.
    pub share_credential: String,
}

/// The addresses on which the verifier listens.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Listen {
    /// For the nodes, the other verifiers and operators.
    pub ballots: SocketAddr,
    /// For health checks and metrics of this machine.
    pub diagnostics: SocketAddr,
}

impl Default for Listen {
    fn default() -> Listen {
        let loopback = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        Listen { ballots: loopback(7500), diagnostics: loopback(7501) }
    }
}

/// The content of the configured files. `read` checks the files for contradictions before the verifier starts.
pub struct VerifierFiles {
    /// TLS certificate, key, authority and pins.
    pub credentials: Credentials,
    /// The signed genesis.
    pub genesis: Envelope,
    /// The trust policy for receipts.
    pub policy: Policy,
    /// Signs votes, commitments, shares and ceremony messages.
    pub vote_key: SigningKey,
    /// Cosigns heads of the journal.
    pub witness_key: SigningKey,
    /// Decrypts the key shares in the store.
    pub passphrase: Passphrase,
    /// The evaluators.
    pub evaluator_set: EvaluatorSet,
    /// Which of the verifiers in the genesis may be offline.
    pub tolerance: Tolerance,
    /// Whether the genesis names this verifier's keys. If not, a later roster must.
    pub is_in_genesis: bool,
}

impl VerifierFiles {
    /// Reads and checks all files that the configuration names, and creates the evaluators.
    ///
    /// # Errors
    /// [`StartFailure`] with the first setting or file that is missing or contradicts the others.
    pub fn read(config: &VerifierConfig) -> Result<VerifierFiles, StartFailure> {
        let paths = [
            ("data", &config.data),
            ("genesis", &config.genesis),
            ("policy", &config.policy),
            ("keys.vote", &config.keys.vote),
            ("keys.witness", &config.keys.witness),
        ];
        setup::require_paths(paths)?;
        let credentials = Credentials::load(&config.tls)?;
        let genesis = setup::read_genesis(&config.genesis)?;
        let policy = setup::read_policy(&config.policy)?;
        let genesis_record = own_genesis(genesis.envelope(), &credentials, &policy)?;
        let organism = genesis_record.organism_id();
        let tolerance = tolerance(&genesis_record)?;
        check_addresses(config, &genesis_record.roster)?;
        if config.sentinel.is_empty() && genesis_record.kind == OrganismKind::Production {
            let what = "not set, so this verifier could report no fork of the journal: write the sentinel's host:port";
            return Err(SetupFailure::setting("sentinel", what).into());
        }
        let vote_key = setup::read_key("keys.vote", &config.keys.vote)?;
        let witness_key = setup::read_key("keys.witness", &config.keys.witness)?;
        let name = credentials.identity().name;
        let mut seats = genesis_record.roster.verifiers.iter();
        let is_in_genesis = seats.any(|seat| {
            seat.verifier_id.as_str() == name
                && seat.vote_key == vote_key.public_key()
                && seat.witness_key == witness_key.public_key()
        });
        Ok(VerifierFiles {
            credentials,
            genesis: genesis.envelope().clone(),
            policy,
            is_in_genesis,
            vote_key,
            witness_key,
            passphrase: passphrase(&config.keys)?,
            evaluator_set: config.evaluate.evaluator_set(&config.data, &unreadable_paths(config), organism)?,
            tolerance,
        })
    }
}

/// Checks the form of the configured addresses. On the first start, also requires the address of at least one node.
fn check_addresses(config: &VerifierConfig, roster: &Roster) -> Result<(), StartFailure> {
    let nodes = roster.nodes.iter().map(|it| it.name.as_str());
    // A verifier that was admitted after the founding needs no configured address: the file `tls.roster` has addresses.
    let needs_address = is_new(&config.data) && config.tls.roster.as_os_str().is_empty();
    transport::check_addresses(nodes, &config.nodes, needs_address)?;
    let verifiers = roster.verifiers.iter().map(|it| it.verifier_id.as_str());
    // Checks only the form: no address of a peer is required here.
    transport::check_optional_addresses(verifiers, &config.peers)?;
    if config.sentinel.is_empty() { Ok(()) } else { Ok(transport::check_address(&config.sentinel)?) }
}

/// Files and folders that no evaluator's program may read, even inside a folder that it may read.
fn unreadable_paths(config: &VerifierConfig) -> Vec<PathBuf> {
    let keys = [
        &config.keys.vote,
        &config.keys.witness,
        &config.keys.share_passphrase,
        &config.tls.key,
        &config.evaluate.http.key,
        &config.evaluate.model.key_file,
    ];
    let hosts = config.evaluate.git.hosts.iter();
    let logins = hosts.flat_map(|host| [&host.token_file, &host.ssh_key]);
    let files = keys.into_iter().chain(logins).chain([&config.data]).cloned();
    files.chain(file::credentials_folder()).collect()
}

/// Returns which verifiers of the genesis may be offline. Fails if even all four together could not decide.
fn tolerance(genesis: &Genesis) -> Result<Tolerance, StartFailure> {
    let rules = BallotRules::of_genesis(genesis)?;
    let tolerance = Tolerance::of(&rules.roster().verifiers, rules.minimums());
    if tolerance.missing.is_none() {
        Ok(tolerance)
    } else {
        Err(StartFailure::setting("genesis", tolerance.to_string()))
    }
}

/// Reads the passphrase of the key shares from the file or from the credential. Exactly one of them must be set.
fn passphrase(keys: &KeyFiles) -> Result<Passphrase, StartFailure> {
    let file = &keys.share_passphrase;
    let credential = &keys.share_credential;
    let lacks_file = file.as_os_str().is_empty();
    let lacks_credential = credential.is_empty();
    let (key, read) = match (lacks_file, lacks_credential) {
        (false, true) => ("keys.share_passphrase", Passphrase::read(file)),
        (true, false) => ("keys.share_credential", Passphrase::of_credential(credential)),
        (true, true) => {
            let what = "not set, and neither is keys.share_credential";
            return Err(StartFailure::setting("keys.share_passphrase", what));
        }
        (false, false) => {
            let what = "keys.share_passphrase is set as well; one of them is enough";
            return Err(StartFailure::setting("keys.share_credential", what));
        }
    };
    read.map_err(|source| StartFailure::Passphrase { key, source })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use redlatch_base::config::{Sources, load, print};
    use redlatch_base::file;

    use super::*;
    use crate::evaluate::testing;

    #[test]
    fn reads_the_passphrase_from_exactly_one_setting() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("passphrase");
        file::create_file(&path, b"correct horse battery", file::Access::Private).expect("written");
        let keys = |file: &std::path::Path, credential: &str| KeyFiles {
            share_passphrase: file.to_owned(),
            share_credential: credential.to_owned(),
            ..KeyFiles::default()
        };
        let no_file = std::path::Path::new("");
        assert!(passphrase(&keys(&path, "")).is_ok());
        let cases = [
            (keys(no_file, ""), "`keys.share_passphrase`: not set"),
            (keys(&path, "share"), "`keys.share_credential`: "),
            (keys(no_file, "../share"), "passphrase keys.share_credential: "),
            (keys(&folder.path().join("none"), ""), "passphrase keys.share_passphrase: "),
        ];
        for (keys, text) in cases {
            let failure = passphrase(&keys).err().expect("refused").to_string();
            assert!(failure.starts_with(text), "{failure}");
        }
    }

    #[test]
    fn the_genesis_must_allow_a_decision_and_shows_which_verifiers_may_be_down() {
        let with = |domains: [&str; 4]| {
            let mut genesis = testing::organism();
            let spec = &mut genesis.constitution.independence_spec;
            let seats = spec.four_voting_verifier_principals.iter_mut();
            let verifiers = genesis.roster.verifiers.iter_mut();
            for ((verifier, seat), domain) in verifiers.zip(seats).zip(domains) {
                verifier.failure_domain = domain.parse().expect("a name");
                seat.failure_domain = verifier.failure_domain.clone();
            }
            tolerance(&genesis).map(|it| it.to_string())
        };
        let any = with(["a", "b", "c", "d"]).expect("legal");
        assert_eq!(any, "any one verifier may be down");
        let pair = with(["a", "b", "c", "b"]).expect("legal");
        assert_eq!(pair, "only one of v2 and v4 may be down; without v1 or v3 nothing is decided");
        let two = with(["a", "b", "a", "b"]).expect_err("not legal");
        assert_eq!(two.to_string(), "`genesis`: nothing can be decided: the verifiers lack 1 failure domain");
    }

    /// Every setting of a configuration as `section.key`, including those that are commented out.
    fn settings(text: &str) -> BTreeSet<String> {
        let mut section = String::new();
        let mut found = BTreeSet::new();
        for line in text.lines().map(|it| it.trim_start_matches("# ")) {
            let name = line.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
            if let Some(name) = name {
                let name = name.trim_matches(['[', ']']);
                // A section's name also counts as a setting, and so do the names of its parents.
                let dots = name.match_indices('.').map(|(at, _)| at);
                found.extend(dots.chain([name.len()]).map(|end| name[..end].to_owned()));
                section = name.to_owned() + ".";
            } else if let Some((key, _)) = line.split_once(" = ") {
                found.insert(section.clone() + key);
            }
        }
        found
    }

    #[test]
    fn the_sample_file_is_valid_and_names_every_setting() {
        let sample = "../deploy/config/verifier.toml";
        let config: VerifierConfig = load(&Sources::none().file(sample)).expect("valid");
        assert_eq!((config.nodes.len(), config.peers.len()), (3, 3));
        let in_sample = settings(&std::fs::read_to_string(sample).expect("readable"));
        let all = settings(&print(&VerifierConfig::default()).expect("printable"));
        let missing: Vec<_> = all.difference(&in_sample).collect();
        assert!(
            missing.is_empty(),
            "{sample} lacks the settings {missing:?}: add each with a comment that explains it"
        );
    }

    #[test]
    fn accepts_the_peers_under_their_earlier_name() {
        let with = |keys: &[&'static str]| {
            let add = |sources: Sources, key: &&str| sources.flag(format!("{key}.v2"), "v2:7500");
            load::<VerifierConfig>(&keys.iter().fold(Sources::none(), add))
        };
        let addresses = with(&["fellows"]).expect("valid").peers;
        assert_eq!(addresses, with(&["peers"]).expect("valid").peers);
        let both = with(&["fellows", "peers"]).expect_err("set twice");
        assert!(both.to_string().contains("peers"), "{both}");
    }

    #[test]
    fn an_unknown_key_is_refused_with_the_nearest_known_key() {
        let sources = Sources::none().flag("evaluate.git.allowed_path", "x");
        let error = load::<VerifierConfig>(&sources).expect_err("unknown").to_string();
        assert!(error.contains("evaluate.git.allowed_paths"), "{error}");
    }
}
