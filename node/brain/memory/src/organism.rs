//! What the brain needs to know about the organism (blocks, missions, subjects) and about the caller of a request. This
//! crate calls no node, so the service or the command line reads these facts from the journal and passes them in.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_brain_graph::PermittedPaths;
use redlatch_brain_model::Block;
use redlatch_types::PublicKey;

use crate::error::Error;

/// What the journal says about one repository. The default is a clone without an organism.
#[derive(Clone, Default)]
pub struct OrganismFacts {
    /// Whether the organism's maintainers and keys apply. If not, as in a clone, every caller is a maintainer and every
    /// key is accepted.
    pub is_founded: bool,
    /// The ratified blocks.
    pub blocks: Vec<Block>,
    /// The open missions, and the ended missions that have left notes for later ones. Oldest first.
    pub missions: Vec<BrainMission>,
    /// The subjects with extra rights over records. For example, their notes can be shared without a check by a second
    /// subject. These are the organism's persons.
    pub maintainers: BTreeSet<String>,
    /// The keys of each subject.
    pub keys: BTreeMap<String, Vec<PublicKey>>,
    /// The served paths of each repository, by its name. A shared note is shown only if its own repository serves the
    /// note's files.
    pub served: BTreeMap<String, PermittedPaths>,
}

/// A mission.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrainMission {
    /// Its id.
    pub id: String,
    /// The subjects that work in it.
    pub agents: Vec<String>,
    /// Its progress, as one line of text.
    pub position: String,
    /// When it has ended, in milliseconds since 1970.
    pub ended_at: Option<u64>,
    /// The approved notes for later missions.
    pub carry_forward: Vec<String>,
}

/// The authenticated sender of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrainCaller {
    /// The subject.
    pub subject: String,
    /// The mission that the caller works in. Default: the subject's latest open mission.
    pub mission: Option<String>,
    /// Whether the caller works in a different clone from the brain's. `apply` then sends the new commit as a git pack.
    pub is_remote: bool,
}

impl OrganismFacts {
    pub(crate) fn is_maintainer(&self, subject: &str) -> bool {
        !self.is_founded || self.maintainers.contains(subject)
    }

    pub(crate) fn is_key_of(&self, subject: &str, key: &PublicKey) -> bool {
        !self.is_founded || self.keys.get(subject).is_some_and(|it| it.contains(key))
    }

    pub(crate) fn is_open(&self, mission: &str) -> bool {
        self.missions.iter().any(|known| known.id == mission && known.ended_at.is_none())
    }

    /// The open mission that the caller has asked for, or else the caller's latest open mission. `None` if the caller
    /// works in no mission. Fails if the caller asks for a mission that it does not work in.
    pub(crate) fn mission_of(&self, caller: &BrainCaller) -> Result<Option<&BrainMission>, Error> {
        let mut open = self
            .missions
            .iter()
            .rev()
            .filter(|mission| mission.ended_at.is_none() && mission.agents.contains(&caller.subject));
        match &caller.mission {
            None => Ok(open.next()),
            Some(id) => {
                let refusal = || Error::Refused(format!("{} works in no open mission {id}", caller.subject));
                open.find(|it| it.id == *id).map(Some).ok_or_else(refusal)
            }
        }
    }
}
