//! Creates the signing keys of a development organism, each in the folder of its party, and collects the public keys
//! for the genesis.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use rand_chacha::ChaCha20Rng;
use redlatch_base::exit::ExitCode;
use redlatch_base::file;
use redlatch_base::keys::create_key;
use redlatch_base::{Role, world};
use redlatch_client::propose::key_record;
use redlatch_client::{Failure, authenticator};
use redlatch_journal::development::Subject;
use redlatch_types::pins::{any_build, any_policy};
use redlatch_types::records::{ActorKind, HumanKeyV1, PinnedParty, RosterNode, RosterVerifier, Seat};
use redlatch_types::{FailureDomain, Name, NodeId, SigningKey, SubjectId, VerifierId};

use crate::found::enrol::create_passphrase;

/// The subjects of every development organism, without its persons.
const SERVICES: [(&str, ActorKind); 4] = [
    ("agent", ActorKind::Agent),
    ("gate", ActorKind::Gate),
    ("operator", ActorKind::Operator),
    ("runner", ActorKind::Runner),
];
/// The persons of an organism that is created without passkeys. Each gets an authenticator in a file.
const PERSONS: [&str; 2] = ["approver", "deputy"];

/// The role in a subject's certificate.
pub(super) fn role(kind: ActorKind) -> Role {
    match kind {
        ActorKind::Agent | ActorKind::Human => Role::Client,
        ActorKind::Gate => Role::Gate,
        ActorKind::Operator => Role::Operator,
        ActorKind::Runner => Role::Runner,
        ActorKind::Brain => Role::Brain,
    }
}

/// Reads the public records of passkeys. Each person gets a folder with their name.
///
/// # Errors
/// [`Failure`] if a record cannot be read, or if its person's name cannot be used.
pub(super) fn read_passkeys(
    files: &[PathBuf],
    more_services: &[(&str, ActorKind)],
) -> Result<Vec<HumanKeyV1>, Failure> {
    let keys: Vec<HumanKeyV1> = files.iter().map(|file| key_record(file)).collect::<Result<_, _>>()?;
    let is_service = |name: &str| SERVICES.iter().chain(more_services).any(|(service, _)| *service == name);
    let mut names = keys.iter().map(|key| key.subject_id.as_str());
    match names.find(|name| name.contains('/') || is_service(name)) {
        None => Ok(keys),
        Some(name) => {
            let text = format!("a person of a development organism cannot be named {name}");
            Err(Failure::new(ExitCode::Usage, text).hint("create the passkey again with another --person"))
        }
    }
}

const VERIFIERS: u16 = 4;
/// Each verifier has its own failure domain, so any single one may be down.
const DOMAIN_PREFIX: &str = "domain";

/// The keys and records of all parties.
pub(super) struct Keys {
    pub(super) root: SigningKey,
    pub(super) nodes: Vec<RosterNode>,
    pub(super) verifiers: Vec<RosterVerifier>,
    pub(super) sentinel: PinnedParty,
    pub(super) actuator: PinnedParty,
    pub(super) subjects: Vec<Subject>,
    pub(super) human_keys: Vec<HumanKeyV1>,
}

/// Creates key files below one folder.
struct Maker<'a> {
    folder: &'a Path,
    rng: ChaCha20Rng,
}

impl Maker<'_> {
    fn key(&mut self, subfolder: &Path, file_name: &str) -> Result<SigningKey, Failure> {
        let folder = self.folder.join(subfolder);
        file::create_private_folder(&folder)?;
        Ok(create_key(&folder.join(file_name), &mut self.rng)?)
    }

    fn node(&mut self, number: u8) -> Result<RosterNode, Failure> {
        let name = name(&format!("n{number}"))?;
        let subfolder = Path::new("nodes").join(name.as_str());
        Ok(RosterNode {
            node_id: NodeId(number.into()),
            seat: Seat::Voter,
            log_key: self.key(&subfolder, "log.key")?.public_key(),
            cosigner_key: self.key(&subfolder, "cosigner.key")?.public_key(),
            record_key: self.key(&subfolder, "record.key")?.public_key(),
            name,
            admission_optional: None,
            joining_optional: None,
        })
    }

    fn verifier(&mut self, identifier: u16) -> Result<RosterVerifier, Failure> {
        let name_text = format!("v{identifier}");
        let subfolder = Path::new("verifiers").join(&name_text);
        let folder = self.folder.join(&subfolder);
        file::create_private_folder(&folder)?;
        create_passphrase(&folder.join("share.passphrase"), &mut self.rng)?;
        Ok(RosterVerifier {
            verifier_id: VerifierId(name(&name_text)?),
            identifier,
            failure_domain: FailureDomain(name(&format!("{DOMAIN_PREFIX}-{identifier}"))?),
            vote_key: self.key(&subfolder, "vote.key")?.public_key(),
            witness_key: self.key(&subfolder, "witness.key")?.public_key(),
            builds_digest: any_build(),
            policy_digest: any_policy(),
            admission_optional: None,
        })
    }

    fn pinned(&mut self, party: &str) -> Result<PinnedParty, Failure> {
        Ok(PinnedParty::new(
            name(party)?,
            self.key(Path::new(party), "signing.key")?.public_key(),
            any_build(),
            any_policy(),
        ))
    }

    fn subject(&mut self, subject_id: SubjectId, kind: ActorKind) -> Result<Subject, Failure> {
        let subfolder = Path::new("clients").join(subject_id.as_str());
        Ok(Subject { subject_id, actor_kind: kind, public_key: self.key(&subfolder, "signing.key")?.public_key() })
    }

    /// Creates a person's authenticator beside their signing key.
    fn human_key(&mut self, person: SubjectId) -> Result<HumanKeyV1, Failure> {
        let folder = self.folder.join("clients").join(person.as_str());
        let file = folder.join(authenticator::FILE);
        authenticator::create(&file, person, &mut self.rng)
    }

    /// All subjects, and the keys of the persons among them.
    fn subjects(
        &mut self,
        more_services: &[(&str, ActorKind)],
        passkeys: Vec<HumanKeyV1>,
    ) -> Result<(Vec<Subject>, Vec<HumanKeyV1>), Failure> {
        let mut subjects = Vec::new();
        for &(service, kind) in SERVICES.iter().chain(more_services) {
            subjects.push(self.subject(SubjectId(name(service)?), kind)?);
        }
        let persons = passkeys.iter().map(|key| key.subject_id.clone());
        for person in persons.collect::<BTreeSet<_>>() {
            subjects.push(self.subject(person, ActorKind::Human)?);
        }
        if !passkeys.is_empty() {
            return Ok((subjects, passkeys));
        }
        let mut keys = Vec::new();
        for person in PERSONS {
            let person = SubjectId(name(person)?);
            subjects.push(self.subject(person.clone(), ActorKind::Human)?);
            keys.push(self.human_key(person)?);
        }
        Ok((subjects, keys))
    }
}

impl Keys {
    /// Creates all keys. Without `passkeys`, the persons get authenticators in files.
    pub(super) fn create(
        folder: &Path,
        nodes: u8,
        more_services: &[(&str, ActorKind)],
        passkeys: Vec<HumanKeyV1>,
    ) -> Result<Keys, Failure> {
        let rng = world::rng();
        let mut maker = Maker { folder, rng };
        let (subjects, human_keys) = maker.subjects(more_services, passkeys)?;
        Ok(Keys {
            root: maker.key(Path::new("authority"), "root.key")?,
            nodes: (1..=nodes).map(|number| maker.node(number)).collect::<Result<_, _>>()?,
            verifiers: (1..=VERIFIERS).map(|identifier| maker.verifier(identifier)).collect::<Result<_, _>>()?,
            sentinel: maker.pinned("sentinel")?,
            actuator: maker.pinned("actuator")?,
            subjects,
            human_keys,
        })
    }
}

fn name(text: &str) -> Result<Name, Failure> {
    Name::new(text).map_err(|error| Failure::new(ExitCode::Error, error.to_string()))
}
