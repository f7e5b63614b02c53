//! The public record of a node as a text file: its number, its name and its three public keys.
//!
//! `node describe` writes it on the node's host, and `node join` reads it. It contains no secret. It needs no
//! signature, because persons must approve the node anyway.

use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_base::{file, text};
use redlatch_client::Failure;
use redlatch_node::NodeFiles;
use redlatch_terminal::pasted;
use redlatch_types::records::{NodeSeat, RosterNode};
use redlatch_types::sign::check_key;
use redlatch_types::{Name, NodeId, PublicKey};
use serde::Deserialize;

/// The content of the file. Unknown and missing keys are errors.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NodeFile {
    number: u64,
    name: String,
    log_key: String,
    cosigner_key: String,
    record_key: String,
}

/// Builds the record of a node from its files. A new node joins as a learner.
pub fn of(files: &NodeFiles) -> RosterNode {
    RosterNode {
        node_id: files.node_id,
        name: files.name.clone(),
        seat: NodeSeat::Learner,
        log_key: files.keys.log.public_key(),
        cosigner_key: files.keys.cosigner.public_key(),
        record_key: files.keys.record.public_key(),
        admission: None,
        joining: None,
    }
}

/// Formats the record as TOML.
pub fn text(node: &RosterNode) -> String {
    let RosterNode { node_id, name, log_key, cosigner_key, record_key, .. } = node;
    format!(
        "# The public record of a node, for `redlatch node join`. It contains no secret.\n\
         number = {node_id}\n\
         name = \"{name}\"\n\
         log_key = \"{log_key}\"\n\
         cosigner_key = \"{cosigner_key}\"\n\
         record_key = \"{record_key}\"\n"
    )
}

/// Reads a file written by [`text`].
///
/// # Errors
/// [`Failure`] that names the error in the file.
pub fn read(path: &Path) -> Result<RosterNode, Failure> {
    let bytes = file::read_file(path)?;
    text::parse(&bytes, "#", parse).map_err(|why| {
        let text = format!("{} is not the record of a node: {why}", path.display());
        Failure::new(ExitCode::Usage, text).hint("create it with redlatch node describe NODE.toml on the node's host")
    })
}

fn parse(text: &str) -> Result<RosterNode, String> {
    let file_content: NodeFile = toml::from_str(text).map_err(|it| it.message().to_owned())?;
    let key = |field: &str, text: &str| {
        let key: PublicKey = pasted::id(text).map_err(|error| format!("{field}: {error}"))?;
        check_key(&key).map_err(|error| format!("{field}: {error}"))?;
        Ok::<_, String>(key)
    };
    if file_content.number == 0 {
        return Err("number: must be 1 or higher".to_owned());
    }
    Ok(RosterNode {
        node_id: NodeId(file_content.number),
        name: Name::new(&file_content.name).map_err(|error| format!("name: {error}"))?,
        seat: NodeSeat::Learner,
        log_key: key("log_key", &file_content.log_key)?,
        cosigner_key: key("cosigner_key", &file_content.cosigner_key)?,
        record_key: key("record_key", &file_content.record_key)?,
        admission: None,
        joining: None,
    })
}

#[cfg(test)]
mod tests {
    use redlatch_types::SigningKey;

    use super::*;

    fn node() -> RosterNode {
        let key = |seed| SigningKey::from_seed([seed; 32]).public_key();
        RosterNode {
            node_id: NodeId(4),
            name: Name::new("n4").expect("a name"),
            seat: NodeSeat::Learner,
            log_key: key(1),
            cosigner_key: key(2),
            record_key: key(3),
            admission: None,
            joining: None,
        }
    }

    #[test]
    fn reads_back_a_written_record() {
        assert_eq!(parse(&text(&node())), Ok(node()));
    }

    #[test]
    fn names_the_invalid_field_of_a_record() {
        let good = text(&node());
        let zero = "00".repeat(32);
        let key = node().log_key.to_string();
        let cases = [
            (good.replace("number = 4", "number = 0"), "number"),
            (good.replace("\"n4\"", "\"No\""), "name"),
            (good.replace(&key, "00"), "log_key"),
            (good.replace(&key, &zero), "log_key"),
            (good.replace("cosigner_key", "cosigner"), "cosigner"),
            (good.clone() + "seat = \"voter\"\n", "seat"),
        ];
        for (text, names) in cases {
            let why = parse(&text).expect_err(&text);
            assert!(why.contains(names), "{why} for {text}");
        }
    }
}
