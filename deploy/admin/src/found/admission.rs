//! `NAME.admission`: the public file that `redlatch admit` writes and `redlatch install` reads.
//!
//! ```text
//!   genesis ─▶ roster changes with their proofs ─▶ keys and addresses of the admitted nodes and verifiers
//!   the operator's configuration ─▶ pins and addresses of the founding ones, the sentinel and the actuator
//! ```
//!
//! The file is not signed. Instead, the newcomer compares the file's fingerprint with the operator. The file itself
//! gives no rights, because every other party reads the admission from the journal.

use minicbor::{Decode, Encode};
use redlatch_base::exit::ExitCode;
use redlatch_client::Failure;
use redlatch_types::receipt::Receipt;
use redlatch_types::records::{Genesis, Roster, Text, TlsAdmission};
use redlatch_types::roster_chain::RosterChain;
use redlatch_types::{Bytes, Canonical, Envelope};

use super::configs::{MemberAddresses, MemberPins, NodePorts, OrganismSettings, port};
use super::plan::SentinelRules;

/// The content of the file.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub(crate) struct EncodedAdmissionFile {
    #[n(0)]
    pub(crate) genesis: Envelope,
    /// Certificate of the authority, as PEM.
    #[n(1)]
    pub(crate) authority: Bytes,
    /// The receipts of the roster changes as text, in order.
    #[n(2)]
    pub(crate) links: Vec<Bytes>,
    #[n(3)]
    pub(crate) admission: TlsAdmission,
    /// Addresses of the parties that have no admission, such as the founding nodes. The roster has all other addresses.
    #[n(4)]
    pub(crate) addresses: MemberAddresses,
    /// Pins of the same parties.
    #[n(5)]
    pub(crate) pins: MemberPins,
    /// See [`OrganismSettings::repositories`].
    #[n(6)]
    pub(crate) repositories: Vec<String>,
    /// See [`OrganismSettings::number`].
    #[n(7)]
    pub(crate) number: u64,
    /// See [`OrganismSettings::effector_port`].
    #[n(8)]
    pub(crate) effector_port: Option<u16>,
}

/// A file whose genesis and roster are proven.
#[derive(Clone, Debug)]
pub(crate) struct AdmissionFile {
    pub(crate) record: EncodedAdmissionFile,
    pub(crate) genesis: Genesis,
    pub(crate) roster: Roster,
}

impl AdmissionFile {
    /// Verifies the genesis and every change of the roster.
    pub(crate) fn of(record: EncodedAdmissionFile) -> Result<AdmissionFile, Failure> {
        let genesis = record.genesis.open::<Genesis>().map_err(|it| wrong(&it))?.record().clone();
        let mut chain = RosterChain::of_genesis(&genesis).map_err(|it| wrong(&it))?;
        let links: Result<Vec<_>, _> = record.links.iter().map(|text| Receipt::parse(&text.0)).collect();
        let links = links.map_err(|it| wrong(&it))?;
        for link in &links {
            chain.add_link_among(link, &links).map_err(|it| wrong(&it))?;
        }
        Ok(AdmissionFile { roster: chain.roster().clone(), record, genesis })
    }

    /// The bytes of the file.
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        self.record.to_canonical()
    }

    /// What the newcomer's host must know about the organism to write its configuration. `port_offset` is the number
    /// that the newcomer adds to its usual ports.
    pub(crate) fn organism_settings(&self, port_offset: u16) -> OrganismSettings<'_> {
        let record = &self.record;
        let admission = &self.record.admission;
        // The admitted addresses include the offset, but `node_ports` must not.
        let port_of =
            |address: &Text| address.as_str().rsplit_once(':')?.1.parse::<u16>().ok()?.checked_sub(port_offset);
        OrganismSettings {
            genesis: &self.genesis,
            addresses: record.addresses.clone(),
            pins: record.pins.clone(),
            repositories: &record.repositories,
            sentinel_rules: SentinelRules::default(),
            plan: None,
            number: record.number,
            effector_port: record.effector_port,
            node_ports: NodePorts {
                peers: port_of(&admission.peer_address).unwrap_or(port::NODE_PEERS),
                clients: port_of(&admission.address).unwrap_or(port::NODE_CLIENTS),
            },
        }
    }
}

fn wrong(fault: &dyn std::fmt::Display) -> Failure {
    Failure::new(ExitCode::Usage, format!("the file of the admission is wrong: {fault}"))
        .hint("have the operator repeat redlatch admit, and copy the file again")
}
