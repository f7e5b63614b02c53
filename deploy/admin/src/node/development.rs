//! `redlatch node new`: creates one more node for a development organism, and adds its address to all configurations.
//!
//! ```text
//!   authority/ ─▶ certificate ┐
//!   random     ─▶ three keys  ├─▶ nodes/NAME/node.toml ─▶ node describe ─▶ node join
//!   node.toml of another node ┘
//! ```
//!
//! In production, different people do these steps on different hosts. The new node is in no roster yet: `node join`
//! proposes that.

use std::path::{Path, PathBuf};

use clap::Args;
use redlatch_base::config::{self, Sources};
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access};
use redlatch_base::{Role, setup};
use redlatch_client::Failure;
use redlatch_client::answer::NewNode;
use redlatch_model::config::{ArchiveConfig, KeyFiles, Listen, NodeConfig};
use redlatch_types::records::Genesis;
use redlatch_types::{Digest, Name, Refusal};

use crate::Advised;
use crate::found::certificates::public_key;
use crate::found::enrolment::PartyRole;
use crate::found::init::certificates::CertificateAuthority;
use crate::found::init::configs::{ProcessFolder, listen};
use crate::found::init::party::{DevParty, identity};

/// Options of `redlatch node new`.
#[derive(Args, Default)]
pub struct CreateNode {
    /// Name of the new node. Default: `n` and its number.
    pub name: Option<Name>,
    /// Number of the new node. No node may ever have had it. Default: the next free number.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub number: Option<u64>,
}

/// Creates one more node in the folder of a development organism.
///
/// # Errors
/// [`Failure`] if the folder has no development organism, or already has a node with this name.
pub fn create(folder: &Path, request: &CreateNode) -> Result<Advised<NewNode>, Failure> {
    let folder = development_folder(folder)?;
    let genesis = genesis(&folder)?;
    let node_files = configurations(&folder.join("nodes"), "node.toml")?;
    let number = match request.number {
        Some(number) => number,
        None => next_number(&genesis, &node_files)?,
    };
    let name = match &request.name {
        Some(name) => name.clone(),
        None => Name::new(&format!("n{number}")).map_err(|error| Failure::usage(error.to_string()))?,
    };
    let node_folder = folder.join("nodes").join(name.as_str());
    if node_folder.exists() {
        return Err(Failure::usage(format!("{} exists already", node_folder.display()))
            .hint("choose another name: existing folders are never overwritten"));
    }
    let Some(template) = node_files.first() else {
        return Err(Failure::usage(format!("{} has no node", folder.display())));
    };
    let new_node = write_node_files(&folder, &genesis, template, number, &name)?;
    for NodeTable { file, table, address } in other_configurations(&folder, &new_node)? {
        announce_node(&file, table, &name, &address, &new_node)?;
    }
    let config = node_folder.join("node.toml");
    let answer = NewNode { node: name.to_string(), number: number.into(), config: config.display().to_string() };
    Ok(Advised::new(answer).and(
        "next: restart all processes of the organism, so that they know the address of the new node; then run\n      \
         redlatch node describe CONFIG > FILE, and redlatch node join FILE",
    ))
}

/// Returns the canonical path of `folder`. Refuses a folder without a development organism.
fn development_folder(folder: &Path) -> Result<PathBuf, Failure> {
    if !folder.join("DEVELOPMENT").is_file() {
        let text =
            format!("refused: {}: {} has no development organism", Refusal::NotSupported.code(), folder.display());
        return Err(Failure::new(ExitCode::Refused, text)
            .hint("on the node's host, run redlatch key new, get a certificate, and write node.toml with `number`"));
    }
    folder.canonicalize().map_err(|error| Failure::usage(format!("cannot find {}: {error}", folder.display())))
}

fn genesis(folder: &Path) -> Result<Genesis, Failure> {
    let genesis = setup::read_genesis(&folder.join("genesis.cbor"))?;
    Ok(genesis.record().clone())
}

/// Finds `file` in `folder` or in its subfolders, sorted by path.
fn configurations(folder: &Path, file: &str) -> Result<Vec<PathBuf>, Failure> {
    if folder.join(file).is_file() {
        return Ok(vec![folder.join(file)]);
    }
    let unreadable = |error: std::io::Error| Failure::usage(format!("{}: {error}", folder.display()));
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path().join(file);
        if path.is_file() {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

fn load(file: &Path) -> Result<NodeConfig, Failure> {
    Ok(config::load(&Sources::none().file(file))?)
}

/// One more than the highest node number in the genesis and in the folder.
fn next_number(genesis: &Genesis, node_files: &[PathBuf]) -> Result<u64, Failure> {
    let mut highest = genesis.roster.nodes.iter().map(|it| it.node_id.0).max();
    for file in node_files {
        highest = highest.max(Some(load(file)?.number));
    }
    Ok(highest.unwrap_or_default() + 1)
}

/// The new node.
struct CreatedNode {
    /// Path of its configuration file.
    file: PathBuf,
    listen: Listen,
    /// Digest of the public key in its certificate.
    pin: String,
}

/// Creates the new node's keys, certificate and configuration. Copies all other settings from `template`, which is the
/// configuration file of an existing node.
fn write_node_files(
    folder: &Path,
    genesis: &Genesis,
    template: &Path,
    number: u64,
    name: &Name,
) -> Result<CreatedNode, Failure> {
    let template = load(template)?;
    let node_folder = ProcessFolder::new(folder, &format!("nodes/{name}"));
    let authority = CertificateAuthority::open(&folder.join("authority"))?;
    let identity = identity(genesis.organism_id(), PartyRole::Node, name.as_str())?;
    let party = DevParty::enrol(folder, PartyRole::Node, name.as_str())?;
    party.certify(&authority, &identity)?;
    let pin = Digest::of(&public_key(&party.enrolment)?);
    let keys = KeyFiles {
        log: node_folder.own_file("log.key"),
        cosigner: node_folder.own_file("cosigner.key"),
        record: node_folder.own_file("record.key"),
    };
    let mut config = NodeConfig {
        data: node_folder.own_file("data"),
        genesis: node_folder.shared_file("genesis.cbor"),
        number,
        rejoin: false,
        keys,
        listen: listen()?,
        peers: peers(folder)?,
        // Do not copy the archive's settings: the template's archive folder belongs to the template's node.
        archive: ArchiveConfig::default(),
        ..template
    };
    config.tls.certificate = node_folder.own_file("tls.pem");
    config.tls.key = node_folder.own_file("tls.key");
    config.tls.authority = node_folder.shared_file("authority/ca.pem");
    let pinned = (format!("{}/{name}", Role::Node), vec![pin.to_string()]);
    config.tls.pins.extend([pinned]);
    let text = config::print(&config)?;
    let file = node_folder.full_path("node.toml");
    file::create_file(&file, text.as_bytes(), Access::Private)?;
    Ok(CreatedNode { file, listen: config.listen, pin: pin.to_string() })
}

/// The peer address of every node in the folder, by name.
fn peers(folder: &Path) -> Result<std::collections::BTreeMap<String, String>, Failure> {
    let mut peers = std::collections::BTreeMap::new();
    for file in configurations(&folder.join("nodes"), "node.toml")? {
        let name = file.parent().and_then(Path::file_name);
        let name = name.map(|name| name.to_string_lossy().into_owned());
        let address = load(&file)?.listen.peers.to_string();
        if let Some(name) = name {
            peers.insert(name, address);
        }
    }
    Ok(peers)
}

/// A configuration file that must learn the new node's address.
struct NodeTable {
    file: PathBuf,
    /// The name of the file's table that lists nodes.
    table: &'static str,
    /// The address of the new node that belongs in that table.
    address: String,
}

/// Returns every configuration file except the new node's.
fn other_configurations(folder: &Path, new_node: &CreatedNode) -> Result<Vec<NodeTable>, Failure> {
    // Each row: the subfolder, the name of the configuration file, and its table of nodes.
    let locations = [
        ("nodes", "node.toml", "peers"),
        ("verifiers", "verifier.toml", "nodes"),
        ("sentinel", "sentinel.toml", "nodes"),
        ("actuator", "actuator.toml", "nodes"),
        ("clients", "client.toml", "nodes"),
        ("clients", "gate.toml", "nodes"),
        ("clients", "runner.toml", "nodes"),
    ];
    let mut all = Vec::new();
    for (subfolder, file, table) in locations {
        let address = match table {
            "peers" => new_node.listen.peers,
            _ => new_node.listen.clients,
        };
        for found in configurations(&folder.join(subfolder), file)? {
            if found != new_node.file {
                all.push(NodeTable { file: found, table, address: address.to_string() });
            }
        }
    }
    Ok(all)
}

/// Adds the address and the certificate pin of the new node to a configuration file.
fn announce_node(file: &Path, table: &str, name: &Name, address: &str, new_node: &CreatedNode) -> Result<(), Failure> {
    let broken = |what: &dyn std::fmt::Display| Failure::usage(format!("{}: {what}", file.display()));
    let text = String::from_utf8(file::read_file(file)?).map_err(|error| broken(&error))?;
    let mut config: toml::Table = text.parse().map_err(|error| broken(&error))?;
    // Creates missing tables. Returns `None` if a part of the path is not a table.
    let mut insert_at = |path: &[&str], key: String, value: toml::Value| {
        let mut at = &mut config;
        for part in path {
            let below = at.entry(*part).or_insert_with(|| toml::Table::new().into());
            at = below.as_table_mut()?;
        }
        at.insert(key, value);
        Some(())
    };
    let pins = toml::Value::Array(vec![new_node.pin.clone().into()]);
    insert_at(&[table], name.to_string(), address.to_owned().into())
        .and_then(|()| insert_at(&["tls", "pins"], format!("{}/{name}", Role::Node), pins))
        .ok_or_else(|| broken(&format!("`{table}` or `tls.pins` is not a table")))?;
    let text = config::print(&config)?;
    Ok(file::replace_file(file, text.as_bytes(), Access::Private)?)
}

#[cfg(test)]
mod tests {
    use redlatch_base::Ignore;

    use redlatch_node::NodeFiles;

    use super::*;

    /// A folder that is deleted at the end of the test.
    struct TemporaryFolder(PathBuf);

    impl Drop for TemporaryFolder {
        fn drop(&mut self) {
            std::fs::remove_dir_all(&self.0).ignore("what is left does no harm, and may be gone already");
        }
    }

    #[test]
    fn creates_a_complete_node_and_adds_its_address_everywhere() {
        let unique = format!("redlatch-node-new-{}", std::process::id());
        let temporary = TemporaryFolder(std::env::temp_dir().join(unique));
        crate::found::init::make_for_tests(&temporary.0);
        create(&temporary.0, &CreateNode::default()).expect("made");
        create(&temporary.0, &CreateNode::default()).expect("a second node must be possible");
        let folder = temporary.0.canonicalize().expect("the folder must exist");
        for (name, number) in [("n4", 4), ("n5", 5)] {
            let config = load(&folder.join("nodes").join(name).join("node.toml")).expect("valid");
            assert_eq!(config.number, number);
            assert!(!config.peers.contains_key(name) && config.peers.len() == 4, "{name}");
            let files = NodeFiles::read(&config).expect("complete");
            assert_eq!((files.node_id.0, files.name.as_str()), (number, name));
        }
        let fourth = load(&folder.join("nodes/n4/node.toml")).expect("valid");
        let first = load(&folder.join("nodes/n1/node.toml")).expect("valid");
        assert_eq!(first.peers["n4"], fourth.listen.peers.to_string());
        assert_eq!(first.tls.pins["node/n4"], fourth.tls.pins["node/n4"]);
        for file in ["clients/gate/gate.toml", "sentinel/sentinel.toml", "verifiers/v1/verifier.toml"] {
            let bytes = file::read_file(&folder.join(file)).expect("made by init");
            let text = String::from_utf8(bytes).expect("text");
            let config: toml::Table = text.parse().expect("TOML");
            let address = config["nodes"]["n4"].as_str().expect("an address");
            assert_eq!(address, fourth.listen.clients.to_string(), "{file}");
            assert!(config["tls"]["pins"].get("node/n4").is_some(), "{file}");
        }
    }

    #[test]
    fn refuses_to_create_keys_of_a_production_organism() {
        let temporary =
            TemporaryFolder(std::env::temp_dir().join(format!("redlatch-node-none-{}", std::process::id())));
        std::fs::create_dir(&temporary.0).expect("made");
        let failure = development_folder(&temporary.0).expect_err("refused");
        assert_eq!(failure.code, ExitCode::Refused);
        assert!(failure.text.contains("not_supported"), "{failure}");
    }
}
