//! Reads the folder that `redlatch init --dev` created.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use redlatch_types::records::Genesis;
use redlatch_types::{Canonical, Envelope};

/// A fixture with the folder of an organism (one deployment of redlatch).
pub trait Home {
    /// The folder that `redlatch init --dev` created.
    fn organism_folder(&self) -> PathBuf;
}

/// The organism's genesis.
pub fn genesis(organism: &Path) -> Genesis {
    let bytes = std::fs::read(organism.join("genesis.cbor")).expect("`redlatch init` creates it");
    let envelope = Envelope::from_canonical(&bytes).expect("an envelope");
    let signed = envelope.open::<Genesis>().expect("signed by the root");
    signed.record().clone()
}

/// Returns the address of a listener from a process's configuration.
pub fn address(config: &Path, listener: &str) -> SocketAddr {
    parsed(&table(config)["listen"][listener])
}

/// Returns an address from a top-level key of a configuration.
pub fn setting(config: &Path, key: &str) -> SocketAddr {
    parsed(&table(config)[key])
}

fn table(config: &Path) -> toml::Table {
    let text = std::fs::read_to_string(config).expect("`redlatch init` creates it");
    text.parse().expect("TOML")
}

fn parsed(address: &toml::Value) -> SocketAddr {
    let address = address.as_str().expect("a text");
    address.parse().expect("an address")
}

/// Returns the address at which a verifier listens for nodes and other verifiers.
pub fn verifier_address(organism: &Path, verifier: &str) -> SocketAddr {
    let place = organism.join("verifiers").join(verifier);
    address(&place.join("verifier.toml"), "ballots")
}

/// Returns the path of a node's configuration.
pub fn node_config(organism: &Path, node: &str) -> PathBuf {
    organism.join("nodes").join(node).join("node.toml")
}
