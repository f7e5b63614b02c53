//! Reads the text of a policy (c2sp.org/tlog-policy). [`Policy::new`] then checks whether the
//! policy may be used.
//!
//! The parent module shows an example. A `witness` line declares any cosigner, whether node or verifier. A later
//! `group` line assigns the cosigner to the group `nodes` or `witnesses`.

use std::collections::BTreeMap;

use thiserror::Error;

use super::{CosignerGroup, GroupMember, POLICY_MEMBERS_MAX, Policy, PolicyError};
use crate::note::{KeyError, VerifierKey, decode_decimal};

/// Longest policy that is accepted, in bytes.
pub const POLICY_BYTES_MAX: usize = 64 * 1024;

pub(super) const NODES: &str = "nodes";
pub(super) const WITNESSES: &str = "witnesses";
pub(super) const BOTH: &str = "both";
const NONE: &str = "none";

/// Why the bytes are not a policy of redlatch.
#[derive(Clone, Debug, Eq, Error, PartialEq)]
pub enum ParseError {
    /// The bytes are not UTF-8, or there are more than [`POLICY_BYTES_MAX`].
    #[error("a policy is UTF-8 text of at most {POLICY_BYTES_MAX} bytes")]
    NotText,
    /// The last line has no newline, so the file may be truncated.
    #[error("the last line does not end in a newline")]
    CutOff,
    /// One line is wrong.
    #[error("line {line}: {why}")]
    Line {
        /// Number of the line, starting at 1.
        line: usize,
        /// What is wrong with it.
        why: LineError,
    },
    /// A required line is missing: the group of nodes, or the quorum.
    #[error("the policy has no line `{0}`")]
    Lacks(&'static str),
    /// A witness is in no group, so its signature would have no meaning.
    #[error("witness {0:?} belongs to no group")]
    Ungrouped(String),
    /// Each line is valid, but the policy is not.
    #[error(transparent)]
    Policy(#[from] PolicyError),
}

/// What is wrong with one line of a policy.
#[derive(Clone, Debug, Eq, Error, PartialEq)]
pub enum LineError {
    /// The line has a carriage return or another control character.
    #[error("contains a control character")]
    ControlCharacter,
    /// The line is not a complete `log`, `witness`, `group` or `quorum` line.
    #[error("is not a log, witness, group or quorum line of this product")]
    Malformed,
    /// The line's key is invalid.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// A witness or group already has this name, or the name is reserved.
    #[error("the name {0:?} is taken")]
    NameTaken(String),
    /// The name is not defined above, or it already belongs to a group.
    #[error("{0:?} is not a witness or group that is defined above and still free")]
    UnknownName(String),
    /// The threshold is not `all`, `any` or a number from 1 to the number of members.
    #[error("{0:?} is not a valid threshold for this number of members")]
    BadThreshold(String),
    /// The quorum must be `both`, or `nodes` if the policy has no witnesses.
    #[error("the quorum must be the group of nodes and witnesses, if there are any, or nodes")]
    BadQuorum,
    /// There are more than [`POLICY_MEMBERS_MAX`] logs, or more than that many witnesses in one group.
    #[error("too many members (at most {POLICY_MEMBERS_MAX} per group)")]
    TooMany,
    /// The line comes after the quorum line, which must be the last one.
    #[error("comes after the quorum line")]
    AfterQuorum,
}

/// Whether a witness may have this label.
pub(super) fn is_label(label: &str) -> bool {
    let is_word = !label.is_empty() && !label.contains(|c: char| c == ' ' || c.is_control());
    is_word && ![NODES, WITNESSES, BOTH, NONE].contains(&label)
}

impl Policy {
    /// Reads a policy file.
    ///
    /// # Errors
    /// [`ParseError`] if the policy must not be used.
    pub fn parse(bytes: &[u8]) -> Result<Policy, ParseError> {
        if bytes.len() > POLICY_BYTES_MAX {
            return Err(ParseError::NotText);
        }
        let text = str::from_utf8(bytes).map_err(|_| ParseError::NotText)?;
        let text = text.strip_suffix('\n').ok_or(ParseError::CutOff)?;
        let mut partial = PartialPolicy::default();
        for (index, line) in text.split('\n').enumerate() {
            let line_number = index + 1;
            partial.read(line).map_err(|why| ParseError::Line { line: line_number, why })?;
        }
        partial.finish()
    }
}

/// The lines that were read so far.
#[derive(Default)]
struct PartialPolicy {
    logs: Vec<VerifierKey>,
    /// Witnesses that are not in a group yet.
    ungrouped: BTreeMap<String, VerifierKey>,
    nodes: Option<CosignerGroup>,
    witnesses: Option<CosignerGroup>,
    /// Whether the group `both` was read.
    has_both: bool,
    /// Whether the quorum line was read.
    has_quorum: bool,
}

impl PartialPolicy {
    fn read(&mut self, line: &str) -> Result<(), LineError> {
        if line.chars().any(|c| c.is_ascii_control() && c != '\t') {
            return Err(LineError::ControlCharacter);
        }
        let words: Vec<&str> = line.split([' ', '\t']).filter(|word| !word.is_empty()).collect();
        match words[..] {
            [] => Ok(()),
            [first, ..] if first.starts_with('#') => Ok(()),
            _ if self.has_quorum => Err(LineError::AfterQuorum),
            // The optional last word of these two lines is a URL, which is ignored.
            ["log", key] | ["log", key, _] => self.read_log(key),
            ["witness", name, key] | ["witness", name, key, _] => self.read_witness(name, key),
            ["group", name, threshold, ref members @ ..] if !members.is_empty() => {
                self.read_group(name, threshold, members)
            }
            ["quorum", name] => self.read_quorum(name),
            _ => Err(LineError::Malformed),
        }
    }

    fn read_log(&mut self, key: &str) -> Result<(), LineError> {
        if self.logs.len() == POLICY_MEMBERS_MAX {
            return Err(LineError::TooMany);
        }
        self.logs.push(key.parse()?);
        Ok(())
    }

    fn read_witness(&mut self, name: &str, key: &str) -> Result<(), LineError> {
        if !is_label(name) || self.is_witness(name) {
            return Err(LineError::NameTaken(name.to_owned()));
        }
        // The members of both groups may be declared before the first `group` line.
        if self.ungrouped.len() == 2 * POLICY_MEMBERS_MAX {
            return Err(LineError::TooMany);
        }
        self.ungrouped.insert(name.to_owned(), key.parse()?);
        Ok(())
    }

    fn is_witness(&self, name: &str) -> bool {
        let groups = self.nodes.iter().chain(&self.witnesses);
        let grouped = groups.flat_map(|group| &group.members).any(|member| member.label == name);
        grouped || self.ungrouped.contains_key(name)
    }

    fn read_group(&mut self, name: &str, threshold: &str, members: &[&str]) -> Result<(), LineError> {
        let bad_threshold = || LineError::BadThreshold(threshold.to_owned());
        let threshold = read_threshold(threshold, members.len()).ok_or_else(bad_threshold)?;
        if name == BOTH {
            return self.read_both(threshold, members);
        }
        let target = match name {
            NODES => &mut self.nodes,
            WITNESSES => &mut self.witnesses,
            _ => return Err(LineError::Malformed),
        };
        if target.is_some() {
            return Err(LineError::NameTaken(name.to_owned()));
        }
        if members.len() > POLICY_MEMBERS_MAX {
            return Err(LineError::TooMany);
        }
        let mut group = CosignerGroup { threshold, members: Vec::new() };
        for label in members {
            let unknown = || LineError::UnknownName((*label).to_owned());
            let (label, key) = self.ungrouped.remove_entry(*label).ok_or_else(unknown)?;
            group.members.push(GroupMember { label, key });
        }
        *target = Some(group);
        Ok(())
    }

    /// Reads the group `both`. It must require both of the groups `nodes` and `witnesses`, which must be defined above.
    fn read_both(&mut self, threshold: usize, members: &[&str]) -> Result<(), LineError> {
        if self.has_both {
            return Err(LineError::NameTaken(BOTH.to_owned()));
        }
        if !matches!(members, [NODES, WITNESSES] | [WITNESSES, NODES]) || threshold != 2 {
            return Err(LineError::Malformed);
        }
        for (name, group) in [(NODES, &self.nodes), (WITNESSES, &self.witnesses)] {
            if group.is_none() {
                return Err(LineError::UnknownName(name.to_owned()));
            }
        }
        self.has_both = true;
        Ok(())
    }

    fn read_quorum(&mut self, name: &str) -> Result<(), LineError> {
        self.has_quorum = match name {
            BOTH => self.has_both,
            NODES => self.nodes.is_some() && self.witnesses.is_none(),
            _ => false,
        };
        if !self.has_quorum {
            return Err(LineError::BadQuorum);
        }
        Ok(())
    }

    fn finish(self) -> Result<Policy, ParseError> {
        let nodes = self.nodes.ok_or(ParseError::Lacks("group nodes"))?;
        if !self.has_quorum {
            return Err(ParseError::Lacks("quorum"));
        }
        if let Some((label, _)) = self.ungrouped.into_iter().next() {
            return Err(ParseError::Ungrouped(label));
        }
        Ok(Policy::new(self.logs, nodes, self.witnesses)?)
    }
}

fn read_threshold(text: &str, members: usize) -> Option<usize> {
    let threshold = match text {
        "all" => members,
        "any" => 1,
        number => usize::try_from(decode_decimal(number)?).ok()?,
    };
    (1..=members).contains(&threshold).then_some(threshold)
}
