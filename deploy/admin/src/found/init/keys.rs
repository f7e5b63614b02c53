//! Enrols all parties of a development organism, and collects their public keys for the genesis.

use std::collections::BTreeSet;
use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_base::world;
use redlatch_client::propose::key_record;
use redlatch_client::{Failure, authenticator};
use redlatch_journal::development::{Parties, Subject};
use redlatch_types::pins::{any_build, any_policy};
use redlatch_types::records::{EnrolledKey, PinnedParty};
use redlatch_types::{Name, PublicKey};

use super::party::Party;
use super::shape::Shape;
use crate::found::enrolment::{Enrolment, PartyRole};
use crate::found::genesis;

/// The subjects of every development organism, without its persons.
const SERVICES: [(&str, PartyRole); 4] = [
    ("agent", PartyRole::Agent),
    ("gate", PartyRole::Gate),
    ("operator", PartyRole::Operator),
    ("runner", PartyRole::Runner),
];
/// The persons of an organism that is created without passkeys. Each gets an authenticator in a file.
const PERSONS: [&str; 2] = ["approver", "deputy"];
const VERIFIERS: u16 = 4;

/// Name and role of each subject that is not a person.
fn services(shape: &Shape) -> Vec<(&str, PartyRole)> {
    let mut all = SERVICES.to_vec();
    all.extend(shape.crew.iter().map(|(name, _)| (name.as_str(), PartyRole::Agent)));
    all.extend(shape.more_agents.iter().map(|name| (*name, PartyRole::Agent)));
    all.extend(shape.more_runners.iter().map(|name| (name.as_str(), PartyRole::Runner)));
    all
}

/// Reads the public records of the passkeys of `--person-key`. Each person will get a folder with their name, so the
/// name must not contain `/`, or be that of a service.
///
/// # Errors
/// [`Failure`] if a record cannot be read, or if its person's name cannot be used.
pub(super) fn read_passkeys(shape: &Shape) -> Result<Vec<EnrolledKey>, Failure> {
    let keys: Vec<EnrolledKey> = shape.person_keys.iter().map(|file| key_record(file)).collect::<Result<_, _>>()?;
    let is_service = |name: &str| services(shape).iter().any(|(service, _)| *service == name);
    let mut names = keys.iter().map(|key| key.subject_id.as_str());
    match names.find(|name| name.contains('/') || is_service(name)) {
        None => Ok(keys),
        Some(name) => {
            let text = format!("a person of a development organism cannot be named {name}");
            Err(Failure::new(ExitCode::Usage, text).hint("create the passkey again with another --person"))
        }
    }
}

/// All parties, with their keys.
pub(super) struct Keys {
    nodes: Vec<Party>,
    verifiers: Vec<Party>,
    sentinel: Party,
    actuator: Party,
    subjects: Vec<Party>,
    human_keys: Vec<EnrolledKey>,
}

impl Keys {
    /// Enrols all parties. Without `human_keys`, the default persons get authenticators in files.
    pub(super) fn create(folder: &Path, shape: &Shape, mut human_keys: Vec<EnrolledKey>) -> Result<Keys, Failure> {
        let mut subjects = Vec::new();
        for (name, role) in services(shape) {
            Name::new(name).map_err(|error| Failure::new(ExitCode::Error, error.to_string()))?;
            subjects.push(Party::enrol(folder, role, name)?);
        }
        for name in BTreeSet::from_iter(human_keys.iter().map(|key| key.subject_id.as_str())) {
            subjects.push(Party::enrol(folder, PartyRole::Person, name)?);
        }
        if human_keys.is_empty() {
            for name in PERSONS {
                let person = Party::enrol(folder, PartyRole::Person, name)?;
                let file = person.folder.join(authenticator::FILE);
                human_keys.push(authenticator::create(&file, genesis::name(&person.enrolment)?, &mut world::rng())?);
                subjects.push(person);
            }
        }
        let mut verifiers = Vec::new();
        for number in 1..=VERIFIERS {
            let mut verifier = Party::enrol(folder, PartyRole::Verifier, &format!("v{number}"))?;
            // Each verifier has its own failure domain, so any single one may be down.
            verifier.enrolment.domain = format!("domain-{number}");
            verifiers.push(verifier);
        }
        let nodes = (1..=shape.nodes).map(|number| Party::enrol(folder, PartyRole::Node, &format!("n{number}")));
        Ok(Keys {
            nodes: nodes.collect::<Result<_, _>>()?,
            verifiers,
            sentinel: Party::enrol(folder, PartyRole::Sentinel, "sentinel")?,
            actuator: Party::enrol(folder, PartyRole::Actuator, "actuator")?,
            subjects,
            human_keys,
        })
    }

    pub(super) fn parties(&self) -> impl Iterator<Item = &Party> {
        self.nodes.iter().chain(&self.verifiers).chain([&self.sentinel, &self.actuator]).chain(&self.subjects)
    }

    /// The parties as the genesis lists them. No build and no policy is pinned, so each process may run any.
    pub(super) fn for_genesis(&self, shape: &Shape, root: PublicKey) -> Result<Parties, Failure> {
        let nodes = self.nodes.iter().zip(1..).map(|(it, number)| genesis::node(&it.enrolment, number));
        let verifiers = self.verifiers.iter().zip(1..);
        let verifiers =
            verifiers.map(|(it, number)| genesis::verifier(&it.enrolment, number, any_build(), any_policy()));
        let mut subjects = Vec::new();
        for Party { enrolment, .. } in self.parties() {
            if let Some(actor_kind) = enrolment.role.actor_kind() {
                let public_key = genesis::key(enrolment, "signing")?;
                subjects.push(Subject { subject_id: genesis::name(enrolment)?, actor_kind, public_key });
            }
        }
        Ok(Parties {
            organism_name: shape.name.clone(),
            created_at: world::now_unix_ms(),
            nonce: redlatch_client::client::random(),
            root,
            nodes: nodes.collect::<Result<_, _>>()?,
            verifiers: verifiers.collect::<Result<_, _>>()?,
            sentinel: pinned(&self.sentinel.enrolment)?,
            actuator: pinned(&self.actuator.enrolment)?,
            subjects,
            repository: shape.repository.clone(),
            human_keys: self.human_keys.clone(),
        })
    }
}

fn pinned(party: &Enrolment) -> Result<PinnedParty, Failure> {
    Ok(PinnedParty::new(genesis::name(party)?, genesis::key(party, "signing")?, any_build(), any_policy()))
}
