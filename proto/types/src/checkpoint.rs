//! C2SP checkpoints of a transparency log (c2sp.org/tlog-checkpoint), and the origin that names a
//! journal.
//!
//! A checkpoint is the text that nodes and witnesses sign. It states the size of the journal and
//! the root of its Merkle tree. A checkpoint of redlatch has exactly three lines. The format allows
//! extension lines, but this module refuses them, because no auditor checks them.

use std::fmt;
use std::str::FromStr;

use thiserror::Error;

use crate::bytes::Digest;
use crate::ids::OrganismId;
use crate::note::{KeyError, KeyName, decode_base64, decode_decimal, encode_base64};
use crate::records::{Genesis, OrganismClass, OrganismKind, SafetyKernel};

const PRODUCTION_PREFIX: &str = "redlatch";
const DEVELOPMENT_PREFIX: &str = "redlatch-dev";
const ONE_SERVER_PREFIX: &str = "redlatch-one-server";
/// In an origin, this prefix is followed by the number of leaves that were written on one server.
const GROWN_PREFIX: &str = "redlatch-one-server-until-";

/// Why a text is not a checkpoint of a redlatch journal.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
pub enum CheckpointError {
    /// The text does not have exactly three lines that each end in a newline. A checkpoint with
    /// extension lines also gets this error.
    #[error("a checkpoint has exactly three lines: origin, size, root")]
    NotThreeLines,
    /// The first line is not the origin of a redlatch journal.
    #[error(transparent)]
    Origin(#[from] OriginError),
    /// The second line is not a decimal number without leading zeros.
    #[error("the tree size is not a decimal number")]
    BadSize,
    /// The third line is not 32 bytes of base64.
    #[error("the root is not 32 bytes of base64")]
    BadRoot,
}

/// The text does not name a redlatch journal.
#[derive(Clone, Copy, Debug, Eq, Error, PartialEq)]
#[error("an origin is redlatch/<organism id>/<history>, or begins with redlatch-dev or redlatch-one-server")]
pub struct OriginError;

/// Whether an organism's journal may authorise real actions, and which leaves come from one server.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub enum DeploymentStage {
    /// Receipts need the signatures of nodes and witnesses.
    Production,
    /// A local organism. Its trust policy may have no witnesses.
    Development,
    /// Like production, but all nodes and witnesses share one server.
    OneServer,
    /// Production that began on one server and has moved to separate servers. The leaves before this position were
    /// written on one server.
    Grown(u64),
}

/// The name of a journal. In production it is `redlatch/<organism id>/<history>`. Each other stage has its own prefix
/// in place of `redlatch`. The nodes' log keys have this name too.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub struct Origin {
    /// Production, development or one server.
    pub stage: DeploymentStage,
    /// The organism that the journal belongs to.
    pub organism: OrganismId,
    /// Number of the journal's history. Starts at 0. Only restoring or recovering the journal
    /// raises it.
    pub history: u64,
}

impl Genesis {
    /// The name of the journal's first history.
    pub fn origin(&self) -> Origin {
        let stage = match self.kind {
            OrganismKind::Development => DeploymentStage::Development,
            OrganismKind::Production if self.kernel.is_one_server() => DeploymentStage::OneServer,
            OrganismKind::Production => DeploymentStage::Production,
        };
        Origin { stage, organism: self.organism_id(), history: 0 }
    }
}

impl Origin {
    /// Returns the origin of the same journal in history number `history`, in which `kernel` is in force. For a journal
    /// that began on one server, the kernel says whether it has moved to separate servers.
    #[must_use]
    pub fn under(&self, kernel: &SafetyKernel, history: u64) -> Origin {
        let stage = match self.stage {
            DeploymentStage::OneServer | DeploymentStage::Grown(_) => {
                kernel.grown_at().map_or(DeploymentStage::OneServer, DeploymentStage::Grown)
            }
            DeploymentStage::Production | DeploymentStage::Development => self.stage,
        };
        Origin { stage, organism: self.organism, history }
    }

    /// Returns whether the leaf at `position` was written on one server or on separate servers.
    pub fn class_at(&self, position: u64) -> OrganismClass {
        match self.stage {
            DeploymentStage::OneServer => OrganismClass::OneServer,
            DeploymentStage::Grown(grown_at) if position < grown_at => OrganismClass::OneServer,
            DeploymentStage::Grown(_) | DeploymentStage::Production | DeploymentStage::Development => {
                OrganismClass::SeparateServers
            }
        }
    }

    /// Name of the nodes' log keys. It equals the origin.
    pub fn log_name(&self) -> KeyName {
        KeyName::new(self.to_string()).expect("an origin has no space, plus or control character")
    }

    /// Name of a cosigner key of a node or witness: `redlatch/<organism id>/cosigner/<label>`. The
    /// name has no history, because the key stays the same when the history changes.
    ///
    /// # Errors
    /// [`KeyError::BadName`] if the label is empty or has a character that key names do not allow.
    pub fn cosigner_name(&self, label: &str) -> Result<KeyName, KeyError> {
        if label.is_empty() {
            return Err(KeyError::BadName);
        }
        KeyName::new(format!("{}/{}/cosigner/{label}", self.stage.prefix(), self.organism.0))
    }
}

impl DeploymentStage {
    /// Whether a later history of the same journal can have the stage `later`.
    pub fn leads_to(self, later: DeploymentStage) -> bool {
        self == later || matches!((self, later), (DeploymentStage::OneServer, DeploymentStage::Grown(_)))
    }

    fn prefix(self) -> String {
        match self {
            DeploymentStage::Production => PRODUCTION_PREFIX.to_owned(),
            DeploymentStage::Development => DEVELOPMENT_PREFIX.to_owned(),
            DeploymentStage::OneServer => ONE_SERVER_PREFIX.to_owned(),
            DeploymentStage::Grown(grown_at) => format!("{GROWN_PREFIX}{grown_at}"),
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.stage.prefix(), self.organism.0, self.history)
    }
}

impl FromStr for Origin {
    type Err = OriginError;

    fn from_str(text: &str) -> Result<Origin, OriginError> {
        let mut parts = text.splitn(3, '/');
        let stage = match parts.next() {
            Some(PRODUCTION_PREFIX) => DeploymentStage::Production,
            Some(DEVELOPMENT_PREFIX) => DeploymentStage::Development,
            Some(ONE_SERVER_PREFIX) => DeploymentStage::OneServer,
            other => {
                let grown_at = other.and_then(|it| it.strip_prefix(GROWN_PREFIX)).and_then(decode_decimal);
                DeploymentStage::Grown(grown_at.ok_or(OriginError)?)
            }
        };
        let organism = parts.next().and_then(|part| part.parse::<Digest>().ok());
        let history = parts.next().and_then(decode_decimal);
        match (organism, history) {
            (Some(organism), Some(history)) => Ok(Origin { stage, organism: OrganismId(organism), history }),
            _ => Err(OriginError),
        }
    }
}

/// A tree head: the content of a checkpoint.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub struct Checkpoint {
    /// The journal.
    pub origin: Origin,
    /// Number of leaves.
    pub size: u64,
    /// RFC 6962 root over those leaves.
    pub root: Digest,
}

impl Checkpoint {
    /// Parses the text of a signed note, without the signature lines. The text must include its last newline.
    ///
    /// # Errors
    /// [`CheckpointError`] if the text is not exactly what `Display` writes.
    pub fn parse(text: &str) -> Result<Checkpoint, CheckpointError> {
        let lines = text.strip_suffix('\n').ok_or(CheckpointError::NotThreeLines)?;
        let mut lines = lines.split('\n');
        let (Some(origin), Some(size), Some(root), None) = (lines.next(), lines.next(), lines.next(), lines.next())
        else {
            return Err(CheckpointError::NotThreeLines);
        };
        Ok(Checkpoint {
            origin: origin.parse()?,
            size: decode_decimal(size).ok_or(CheckpointError::BadSize)?,
            root: decode_hash(root).ok_or(CheckpointError::BadRoot)?,
        })
    }
}

/// Writes the text to be signed, including its last newline.
impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n{}\n{}", self.origin, self.size, encode_base64(&self.root.0))
    }
}

/// Decodes 32 bytes of base64.
pub(crate) fn decode_hash(text: &str) -> Option<Digest> {
    decode_base64(text)?.try_into().ok().map(Digest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(stage: DeploymentStage, history: u64) -> Origin {
        Origin { stage, organism: OrganismId(Digest::of(b"organism")), history }
    }

    #[test]
    fn origins_have_one_spelling() {
        let id = Digest::of(b"organism").to_string();
        for (stage, prefix) in [
            (DeploymentStage::Production, "redlatch"),
            (DeploymentStage::Development, "redlatch-dev"),
            (DeploymentStage::OneServer, "redlatch-one-server"),
            (DeploymentStage::Grown(12), "redlatch-one-server-until-12"),
        ] {
            let text = format!("{prefix}/{id}/7");
            assert_eq!(origin(stage, 7).to_string(), text);
            assert_eq!(text.parse(), Ok(origin(stage, 7)));
        }
        for bad in [
            String::new(),
            format!("redlatch/{id}"),
            format!("redlatch/{id}/"),
            format!("redlatch/{id}/07"),
            format!("redlatch/{id}/+7"),
            format!("redlatch/{id}/7/8"),
            format!("redlatch/{id}/18446744073709551616"),
            format!("redlatch/{}/7", id.to_uppercase()),
            format!("redlatch/{}/7", &id[1..]),
            format!("redlatch-devel/{id}/7"),
            format!("redlatch-one-server-until-/{id}/7"),
            format!("redlatch-one-server-until-012/{id}/7"),
            format!("Redlatch/{id}/7"),
            format!(" redlatch/{id}/7"),
        ] {
            assert_eq!(bad.parse::<Origin>(), Err(OriginError), "{bad:?}");
        }
    }

    #[test]
    fn a_checkpoint_has_three_lines_and_one_spelling() {
        let checkpoint =
            Checkpoint { origin: origin(DeploymentStage::Production, 0), size: 42, root: Digest::of(b"r") };
        let text = checkpoint.to_string();
        assert_eq!(Checkpoint::parse(&text), Ok(checkpoint));

        let lines: Vec<&str> = text.lines().collect();
        let [first, size, root] = lines[..] else { panic!("a checkpoint must have three lines") };
        use CheckpointError::{BadRoot, BadSize, NotThreeLines, Origin};
        for (bad, why) in [
            (String::new(), NotThreeLines),
            (text.trim_end().to_owned(), NotThreeLines),
            (format!("{first}\n{size}\n"), NotThreeLines),
            (format!("{text}extension\n"), NotThreeLines),
            (format!("{text}\n"), NotThreeLines),
            (format!("{size}\n{first}\n{root}\n"), Origin(OriginError)),
            (format!("{first}\n{root}\n{size}\n"), BadSize),
            (format!("{first}\n042\n{root}\n"), BadSize),
            (format!("{first}\n\n{root}\n"), BadSize),
            (format!("{first}\n-1\n{root}\n"), BadSize),
            (format!("{first}\n{size}\n{}\n", root.trim_end_matches('=')), BadRoot),
            (format!("{first}\n{size}\n{root} \n"), BadRoot),
            (format!("{first}\n{size}\nAAAA\n"), BadRoot),
            (text.replace('\n', "\r\n"), Origin(OriginError)),
        ] {
            assert_eq!(Checkpoint::parse(&bad), Err(why), "{bad:?}");
        }
    }
}
