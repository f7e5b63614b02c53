//! The brain as the command line runs it in a user's clone, without the service. One folder holds its records (such as
//! notes), the key that signs them, and its proof marks.

use std::path::{Path, PathBuf};

use redlatch_base::{keys, world};
use redlatch_brain_graph::{PermittedPaths, View};
use redlatch_brain_model::{BrainAnswer, Request};
use redlatch_types::SigningKey;

use crate::brain::Brain;
use crate::entry::sign;
use crate::error::Error;
use crate::marks::ProofMarks;
use crate::organism::{BrainCaller, OrganismFacts};
use crate::patch::git_setting;
use crate::store::{RecordStore, lock};

/// The repository's name in a clone's records. Also the subject's name if no other name is known.
const LOCAL: &str = "local";

/// The records and marks of a clone. Several processes may use them at once.
pub struct LocalBrain {
    folder: PathBuf,
    store: RecordStore,
    marks: ProofMarks,
    organism: OrganismFacts,
}

impl LocalBrain {
    /// The brain in `folder`. Nothing is created before the first write.
    pub fn new(folder: &Path) -> LocalBrain {
        LocalBrain {
            folder: folder.to_owned(),
            store: RecordStore::in_folder(&folder.join("records")),
            marks: ProofMarks::in_folder(folder),
            organism: OrganismFacts::default(),
        }
    }

    /// Adds the blocks and missions of an organism. Its keys and maintainers do not apply to a clone, so `is_founded`
    /// is turned off.
    #[must_use]
    pub fn with_organism(self, organism: OrganismFacts) -> LocalBrain {
        LocalBrain { organism: OrganismFacts { is_founded: false, ..organism }, ..self }
    }

    /// The records.
    pub fn store(&self) -> &RecordStore {
        &self.store
    }

    /// Answers a request, and signs a new record with the folder's key. The default subject is git's `user.name`.
    pub fn answer(
        &self,
        view: View<'_>,
        subject: Option<&str>,
        request: &Request,
        now_ms: u64,
    ) -> Result<BrainAnswer, Error> {
        let has_author = matches!(request, Request::Remember(_) | Request::Prove(_) | Request::Apply(_));
        let subject = subject
            .map(str::to_owned)
            .or_else(|| has_author.then(|| git_setting(view.repository, "user.name")).flatten());
        let caller = BrainCaller { subject: subject.unwrap_or_else(|| LOCAL.to_owned()), ..BrainCaller::default() };
        let brain = Brain {
            view,
            name: LOCAL,
            paths: &PermittedPaths::all(),
            store: &self.store,
            shared: &self.store,
            marks: &self.marks,
            organism: &self.organism,
        };
        let answer = brain.answer(request, &caller, now_ms)?;
        match request {
            // The first answer is only a draft. Sign it, and ask again to store it.
            Request::Remember(asked) => {
                brain.answer(&sign(asked, &answer, &caller.subject, &self.key()?)?, &caller, now_ms)
            }
            _ => Ok(answer),
        }
    }

    /// Loads the folder's signing key, and creates it on first use.
    fn key(&self) -> Result<SigningKey, Error> {
        let _lock = lock(&self.folder, "author.lock")?;
        let path = self.folder.join("author.key");
        Ok(if path.exists() { keys::load_key(&path) } else { keys::create_key(&path, &mut world::rng()) }?)
    }
}
