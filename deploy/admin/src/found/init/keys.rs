//! Enrols all parties of a development organism, and collects their public keys for the genesis.

use std::collections::BTreeSet;
use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_base::world;
use redlatch_client::propose::key_record;
use redlatch_client::{Failure, authenticator};
use redlatch_journal::development::{DevParties, DevSubject};
use redlatch_types::pins::{any_build, any_policy};
use redlatch_types::records::{EnrolledKey, PinnedParty};
use redlatch_types::{Name, PublicKey};

use super::options::InitOptions;
use super::party::DevParty;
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
fn services(options: &InitOptions) -> Vec<(&str, PartyRole)> {
    let mut all = SERVICES.to_vec();
    all.extend(options.agent_services.iter().map(|service| (service.name.as_str(), PartyRole::Agent)));
    all.extend(options.more_agents.iter().map(|name| (*name, PartyRole::Agent)));
    all.extend(options.more_runners.iter().map(|name| (name.as_str(), PartyRole::Runner)));
    all
}

/// Reads the public records of the passkeys of `--person-key`. Each person will get a folder with their name, so the
/// name must not contain `/`, or be that of a service.
///
/// # Errors
/// [`Failure`] if a record cannot be read, or if its person's name cannot be used.
pub(super) fn read_passkeys(options: &InitOptions) -> Result<Vec<EnrolledKey>, Failure> {
    let keys: Vec<EnrolledKey> = options.person_keys.iter().map(|file| key_record(file)).collect::<Result<_, _>>()?;
    let is_service = |name: &str| services(options).iter().any(|(service, _)| *service == name);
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
pub(super) struct PartyKeys {
    nodes: Vec<DevParty>,
    verifiers: Vec<DevParty>,
    sentinel: DevParty,
    actuator: DevParty,
    subjects: Vec<DevParty>,
    human_keys: Vec<EnrolledKey>,
}

impl PartyKeys {
    /// Enrols all parties. Without `human_keys`, the default persons get authenticators in files.
    pub(super) fn create(
        folder: &Path,
        options: &InitOptions,
        mut human_keys: Vec<EnrolledKey>,
    ) -> Result<PartyKeys, Failure> {
        let mut subjects = Vec::new();
        for (name, role) in services(options) {
            Name::new(name).map_err(|error| Failure::new(ExitCode::Error, error.to_string()))?;
            subjects.push(DevParty::enrol(folder, role, name)?);
        }
        for name in BTreeSet::from_iter(human_keys.iter().map(|key| key.subject_id.as_str())) {
            subjects.push(DevParty::enrol(folder, PartyRole::Person, name)?);
        }
        if human_keys.is_empty() {
            for name in PERSONS {
                let person = DevParty::enrol(folder, PartyRole::Person, name)?;
                let file = person.folder.join(authenticator::FILE);
                human_keys.push(authenticator::create(&file, genesis::name(&person.enrolment)?, &mut world::rng())?);
                subjects.push(person);
            }
        }
        let mut verifiers = Vec::new();
        for number in 1..=VERIFIERS {
            let mut verifier = DevParty::enrol(folder, PartyRole::Verifier, &format!("v{number}"))?;
            // Each verifier has its own failure domain, so any single one may be down.
            verifier.enrolment.domain = format!("domain-{number}");
            verifiers.push(verifier);
        }
        let nodes = (1..=options.nodes).map(|number| DevParty::enrol(folder, PartyRole::Node, &format!("n{number}")));
        Ok(PartyKeys {
            nodes: nodes.collect::<Result<_, _>>()?,
            verifiers,
            sentinel: DevParty::enrol(folder, PartyRole::Sentinel, "sentinel")?,
            actuator: DevParty::enrol(folder, PartyRole::Actuator, "actuator")?,
            subjects,
            human_keys,
        })
    }

    pub(super) fn parties(&self) -> impl Iterator<Item = &DevParty> {
        self.nodes.iter().chain(&self.verifiers).chain([&self.sentinel, &self.actuator]).chain(&self.subjects)
    }

    /// The parties as the genesis lists them. No build and no policy is pinned, so each process may run any.
    pub(super) fn for_genesis(&self, options: &InitOptions, root: PublicKey) -> Result<DevParties, Failure> {
        let nodes = self.nodes.iter().zip(1..).map(|(node, number)| genesis::node(&node.enrolment, number));
        let verifiers = self.verifiers.iter().zip(1..);
        let verifiers = verifiers
            .map(|(verifier, number)| genesis::verifier(&verifier.enrolment, number, any_build(), any_policy()));
        let mut subjects = Vec::new();
        for DevParty { enrolment, .. } in self.parties() {
            if let Some(actor_kind) = enrolment.role.actor_kind() {
                let public_key = genesis::key(enrolment, "signing")?;
                subjects.push(DevSubject { subject_id: genesis::name(enrolment)?, actor_kind, public_key });
            }
        }
        Ok(DevParties {
            organism_name: options.name.clone(),
            created_at: world::now_unix_ms(),
            nonce: redlatch_client::client::random(),
            root,
            nodes: nodes.collect::<Result<_, _>>()?,
            verifiers: verifiers.collect::<Result<_, _>>()?,
            sentinel: pinned_party(&self.sentinel.enrolment)?,
            actuator: pinned_party(&self.actuator.enrolment)?,
            subjects,
            repository: options.repository.clone(),
            human_keys: self.human_keys.clone(),
        })
    }
}

fn pinned_party(party: &Enrolment) -> Result<PinnedParty, Failure> {
    Ok(PinnedParty::new(genesis::name(party)?, genesis::key(party, "signing")?, any_build(), any_policy()))
}
