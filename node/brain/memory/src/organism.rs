//! The facts of an organism that a brain needs, and the caller of a request.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_brain_graph::Paths;
use redlatch_brain_model::Block;
use redlatch_types::PublicKey;

use crate::error::Error;

/// What the journal says about one repository. The default is a clone without an organism.
#[derive(Clone, Default)]
pub struct Organism {
    /// Whether there is an organism. Without one, every caller is a maintainer and every key counts.
    pub is_founded: bool,
    /// The ratified blocks.
    pub blocks: Vec<Block>,
    /// The open missions, and the ended ones that have a carry-forward. Oldest first.
    pub missions: Vec<Mission>,
    /// The subjects whose notes need no verification.
    pub maintainers: BTreeSet<String>,
    /// The keys of each subject.
    pub keys: BTreeMap<String, Vec<PublicKey>>,
    /// The served paths of every repository. They decide whether its shared notes are shown.
    pub served: BTreeMap<String, Paths>,
}

/// A mission.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mission {
    /// Its id.
    pub id: String,
    /// The subjects that work in it.
    pub agents: Vec<String>,
    /// Where it stands, in one line.
    pub position: String,
    /// When it has ended, in milliseconds since 1970.
    pub ended_at: Option<u64>,
    /// The approved notes for later missions.
    pub carry_forward: Vec<String>,
}

/// The authenticated sender of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Caller {
    /// The subject.
    pub subject: String,
    /// The mission that the caller works in. Default: the subject's latest open mission.
    pub mission: Option<String>,
    /// Whether the caller has another clone than the brain. `apply` then answers with a pack.
    pub is_remote: bool,
}

impl Organism {
    pub(crate) fn is_maintainer(&self, subject: &str) -> bool {
        !self.is_founded || self.maintainers.contains(subject)
    }

    pub(crate) fn is_key_of(&self, subject: &str, key: &PublicKey) -> bool {
        !self.is_founded || self.keys.get(subject).is_some_and(|it| it.contains(key))
    }

    pub(crate) fn is_open(&self, mission: &str) -> bool {
        self.missions.iter().any(|it| it.id == mission && it.ended_at.is_none())
    }

    pub(crate) fn mission_of(&self, caller: &Caller) -> Result<Option<&Mission>, Error> {
        let mut open =
            self.missions.iter().rev().filter(|it| it.ended_at.is_none() && it.agents.contains(&caller.subject));
        match &caller.mission {
            None => Ok(open.next()),
            Some(id) => {
                let refusal = || Error::Refused(format!("{} works in no open mission {id}", caller.subject));
                open.find(|it| it.id == *id).map(Some).ok_or_else(refusal)
            }
        }
    }
}
