//! `redlatch init --dev`: creates a complete development organism in one folder.
//!
//! ```text
//!   genesis.cbor  trust-policy.txt           public; what an auditor needs
//!   authority/    ca.pem ca.key root.key     kept offline in production
//!   nodes/n1/     node.toml, keys, data/     one folder per process, readable only by its owner
//!   verifiers/v1/ sentinel/ actuator/        NAME.toml, keys, data/
//!   clients/agent/ operator/ runner/ gate/   client.toml, keys; the gate also has gate.toml
//!   clients/approver/ deputy/                persons: client.toml, keys, and a software authenticator;
//!                                            with --person-key the persons of the given passkeys instead
//!   logs/ run/                               written by `redlatch dev`
//! ```
//!
//! The keys of all parties are on one disk. So the origin of this organism begins with `redlatch-dev`, and production
//! policies reject its receipts. The command never changes a folder that is not empty.
//!
//! The keys, certificates and configurations come from the same code as in `enrol`, `found sign` and `install`. This
//! module only chooses the parties, the first rules, the paths and the ports.

pub mod certificates;
pub mod configs;
mod keys;
mod options;
pub(crate) mod party;

use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::keys::create_key;
use redlatch_base::world;
use redlatch_client::Failure;
use redlatch_journal::development::{genesis_for_benchmarks, genesis_with};
use redlatch_types::Canonical;
use redlatch_types::records::{Genesis, grants_digest};

use super::genesis;
pub use super::genesis::origin;
use super::provider::REVIEWER;
pub(crate) use super::system::is_empty;
use certificates::CertificateAuthority;
use keys::PartyKeys;
pub(crate) use options::{AgentServiceName, RelayedRepository};
pub use options::{HostOf, InitOptions};
use party::identity;

/// What people must know about a development organism.
pub const WARNING: &str = "WARNING: this DEVELOPMENT installation keeps all its secret keys in one folder. Do not protect anything real with it.";

/// Creates a development organism.
///
/// # Errors
/// [`Failure`] if the folder is not empty, if the options are invalid, or if a file cannot be written. Existing files
/// are never changed.
pub fn make(folder: &Path, options: &InitOptions) -> Result<Genesis, Failure> {
    if !is_empty(folder)? {
        let text = format!("{} is not empty", folder.display());
        return Err(Failure::new(ExitCode::Usage, text)
            .hint("choose an empty folder; an existing organism is never written over"));
    }
    if !matches!(options.nodes, 3 | 5) {
        return Err(Failure::new(ExitCode::Usage, "an organism needs 3 or 5 nodes")
            .hint("four nodes tolerate no more failures than three"));
    }
    let passkeys = keys::read_passkeys(options)?;
    file::create_private_folder(folder)?;
    let folder = folder
        .canonicalize()
        .map_err(|error| Failure::new(ExitCode::Error, format!("cannot find {}: {error}", folder.display())))?;
    let keys = PartyKeys::create(&folder, options, passkeys)?;
    let authority = CertificateAuthority::create(&folder.join("authority"))?;
    let root = create_key(&folder.join("authority/root.key"), &mut world::rng())?;
    let parties = keys.for_genesis(options, root.public_key())?;
    let mut new_genesis = if options.for_benchmarks {
        genesis_for_benchmarks(parties)
    } else {
        genesis_with(parties, options.checks.clone(), options.protections.clone())
    };
    remove_grants_of_reviewers(&mut new_genesis, options);
    let hint =
        format!("delete {}, and check each --person-key: it must be new and made for localhost", folder.display());
    let signed = genesis::sign(&new_genesis, &root).map_err(|failure| failure.hint(hint))?;
    write_public(&folder.join("genesis.cbor"), &signed.to_canonical())?;
    let policy = genesis::policy(&new_genesis)?;
    write_public(&folder.join("trust-policy.txt"), policy.to_string().as_bytes())?;
    write_public(&folder.join("DEVELOPMENT"), NOTICE.as_bytes())?;
    let organism = new_genesis.organism_id();
    for party in keys.parties() {
        party.certify(&authority, &identity(organism, party.enrolment.role, &party.enrolment.name)?)?;
    }
    configs::write(&folder, &new_genesis, &keys, options)?;
    for name in ["logs", "run"] {
        file::create_private_folder(&folder.join(name))?;
    }
    Ok(new_genesis)
}

/// Removes the reviewers' grants. A development genesis gives every agent a grant, and a reviewer is enrolled as an
/// agent, but it never lands anything.
fn remove_grants_of_reviewers(genesis: &mut Genesis, options: &InitOptions) {
    let is_reviewer =
        |name: &str| options.agent_services.iter().any(|service| service.name == name && service.role == REVIEWER);
    genesis.grants.retain(|grant| !is_reviewer(grant.subject_id.as_str()));
    if let Some(activation) = genesis.activations.last_mut() {
        activation.grants_digest = grants_digest(genesis.grants.iter());
    }
}

const NOTICE: &str = "This folder contains a redlatch development organism. The keys of all parties are on this disk.\n\
    Its signatures prove nothing to anybody else.\n";

/// Writes a new public file.
fn write_public(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    Ok(file::create_file(path, bytes, Access::Public)?)
}

/// Creates a development organism for tests of other modules.
#[cfg(test)]
pub(crate) fn make_for_tests(folder: &Path) -> Genesis {
    make(folder, &InitOptions::default()).expect("made")
}

#[cfg(test)]
mod tests {
    use redlatch_base::Ignore;

    use std::path::PathBuf;

    use redlatch_journal::development::authenticator::SoftAuthenticator;
    use redlatch_journal::registry::classify;
    use redlatch_journal::{Command, EntryId, State, admit};
    use redlatch_types::command::RawCommand;
    use redlatch_types::event::Acceptance;
    use redlatch_types::records::{
        ActionPayload, ActorKind, AttestationClass, AuthorityVariant, EnrolledKey, GitRef, Ingress, LandPayload, Mode,
        Text,
    };
    use redlatch_types::{Bytes, Envelope, Name};

    use super::*;

    fn options(nodes: u8) -> InitOptions {
        InitOptions { nodes, name: Name::new("test").expect("a name"), ..InitOptions::default() }
    }

    /// A folder that is deleted at the end of the test.
    struct TemporaryFolder(PathBuf);

    impl TemporaryFolder {
        fn new(name: &str) -> TemporaryFolder {
            let unique = format!("redlatch-init-{name}-{}", std::process::id());
            TemporaryFolder(std::env::temp_dir().join(unique))
        }
    }

    impl Drop for TemporaryFolder {
        fn drop(&mut self) {
            std::fs::remove_dir_all(&self.0).ignore("what is left does no harm, and may be gone already");
        }
    }

    #[test]
    fn creates_a_valid_genesis_and_complete_nodes() {
        let folder = TemporaryFolder::new("made");
        make(&folder.0, &options(3)).expect("made");
        let bytes = file::read_file(&folder.0.join("genesis.cbor")).expect("genesis");
        let envelope = Envelope::from_canonical(&bytes).expect("an envelope");
        let command = RawCommand::Bootstrap(envelope).to_canonical();
        assert!(matches!(admit(&command), Ok(Command::Bootstrap(_))));
        let applied = State::new().apply(EntryId::default(), &[command]);
        assert_eq!(applied.outcomes[0].reply, Ok(Acceptance::Bootstrapped));
        for name in ["n1", "n2", "n3"] {
            let file = folder.0.join("nodes").join(name).join("node.toml");
            let sources = redlatch_base::config::Sources::none().file(file);
            let config: redlatch_model::config::NodeConfig = redlatch_base::config::load(&sources).expect("valid");
            let files = redlatch_node::NodeFiles::read(&config).expect("complete");
            assert_eq!(files.credentials.identity().name, name);
        }
    }

    /// Writes the record of a passkey for `person` into `folder`.
    fn passkey(folder: &Path, person: &str, relying_party: &str) -> PathBuf {
        let authenticator = SoftAuthenticator::ed_dsa([1; 32], vec![1], 0);
        let person = person.parse().expect("a name");
        let key = EnrolledKey {
            attestation_class: AttestationClass::Hardware,
            relying_party: Some(Text::lossy(relying_party)),
            ..authenticator.enrolled(person, 0).expect("a valid key")
        };
        let file = folder.join("passkey.key");
        std::fs::write(&file, key.to_canonical()).expect("written");
        file
    }

    #[test]
    fn given_passkeys_replace_the_default_persons() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = passkey(folder.path(), "anna", "localhost");
        let organism = folder.path().join("organism");
        let with_passkey = InitOptions { person_keys: vec![file], ..options(3) };
        let made = make(&organism, &with_passkey).expect("made");
        let persons = made.subjects.iter();
        let persons = persons.filter(|it| it.actor_kind == ActorKind::Human);
        let names: Vec<&str> = persons.map(|it| it.subject_id.as_str()).collect();
        assert_eq!(names, ["anna"]);
        let clients = organism.join("clients");
        assert!(clients.join("anna/client.toml").exists());
        assert!(!clients.join("approver").exists());
    }

    #[test]
    fn refuses_passkeys_that_the_organism_could_not_use() {
        for (person, relying_party) in
            [("operator", "localhost"), ("anna/../../../b", "localhost"), ("anna", "ops.example")]
        {
            let folder = tempfile::tempdir().expect("a folder");
            let file = passkey(folder.path(), person, relying_party);
            let with_passkey = InitOptions { person_keys: vec![file], ..options(3) };
            let failure = make(&folder.path().join("organism"), &with_passkey);
            let failure = failure.expect_err("refused");
            assert_eq!(failure.code, ExitCode::Usage, "{person} {relying_party}");
        }
    }

    #[test]
    fn a_policy_decides_only_the_landings_of_benchmarks() {
        let folder = tempfile::tempdir().expect("a folder");
        let options = InitOptions::for_benchmarks().expect("valid names");
        let made = make(&folder.path().join("organism"), &options).expect("made");
        let decided_by = |reference: &str| {
            let landing = ActionPayload::Land(LandPayload {
                resource: GitRef { repository: options.repository.clone(), reference: Text::lossy(reference) },
                old: Bytes::default(),
                new: Bytes(vec![1; 20]),
            });
            let clauses = &made.constitution.policy;
            let mode = Mode::PolicyAutonomous;
            let classified = classify(Ingress::Cli, &landing, mode, clauses);
            classified.expect("a known action").variant
        };
        assert_eq!(decided_by("refs/bench/1"), AuthorityVariant::Policy);
        assert_eq!(decided_by("refs/heads/main"), AuthorityVariant::AgentQuorum);
    }

    #[test]
    fn does_not_change_a_folder_that_is_not_empty() {
        let folder = TemporaryFolder::new("taken");
        std::fs::create_dir(&folder.0).expect("made");
        std::fs::write(folder.0.join("mine"), b"x").expect("written");
        let failure = make(&folder.0, &options(3)).expect_err("taken");
        assert_eq!(failure.code, ExitCode::Usage);
        let left = std::fs::read_dir(&folder.0).expect("readable").count();
        assert_eq!(left, 1);
    }

    #[test]
    fn refuses_other_numbers_of_nodes_than_3_and_5() {
        for nodes in [1, 4, 7] {
            let failure = make(&TemporaryFolder::new("number").0, &options(nodes)).expect_err("no");
            assert_eq!(failure.code, ExitCode::Usage);
        }
    }
}
