//! Stores proof marks, and checks whether a mark is still valid. `prove` adds a mark when it has shown an agent what
//! depends on a file. `apply` uses the mark up when it commits that agent's change of the file.

use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use redlatch_base::file::{self, Access};
use redlatch_brain_model::record::ProofMark;

use crate::error::Error;
use crate::store::lock;

/// How long a mark is valid.
pub(crate) const MARK_SECONDS: u64 = 600;
const FILE: &str = "marks.json";

/// The unused proof marks of one brain. The default keeps them in memory, so a restart voids them.
#[derive(Debug, Default)]
pub struct ProofMarks {
    /// The marks, if there is no `folder`.
    in_memory: Mutex<Vec<ProofMark>>,
    folder: Option<PathBuf>,
}

impl ProofMarks {
    /// Keeps the marks in a file in `folder`. A clone needs this, because each command there is a new process.
    pub fn in_folder(folder: &Path) -> ProofMarks {
        ProofMarks { folder: Some(folder.to_owned()), ..ProofMarks::default() }
    }

    pub(crate) fn all(&self) -> Result<Vec<ProofMark>, Error> {
        let Some(folder) = &self.folder else {
            return Ok(self.in_memory.lock().unwrap_or_else(PoisonError::into_inner).clone());
        };
        // A missing or damaged file is treated as an empty list.
        let bytes = file::read_if_exists(&folder.join(FILE))?;
        Ok(bytes.and_then(|it| serde_json::from_slice(&it).ok()).unwrap_or_default())
    }

    /// Runs `work` with exclusive access to the marks. Its changes are kept only if it succeeds.
    pub(crate) fn change<R>(&self, work: impl FnOnce(&mut Vec<ProofMark>) -> Result<R, Error>) -> Result<R, Error> {
        let mut in_memory = self.in_memory.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(folder) = &self.folder else {
            let mut marks = in_memory.clone();
            let result = work(&mut marks)?;
            *in_memory = marks;
            return Ok(result);
        };
        let _lock = lock(folder, "marks.lock")?;
        let mut marks = self.all()?;
        let result = work(&mut marks)?;
        file::replace_file(&folder.join(FILE), serde_json::json!(marks).to_string().as_bytes(), Access::Private)?;
        Ok(result)
    }
}

/// The brain keeps only the later of two such marks.
pub(crate) fn has_same_agent_and_path(one: &ProofMark, other: &ProofMark) -> bool {
    one.agent == other.agent && one.path == other.path
}

/// Why `marks` has no valid mark for a file, or `None` if it has one. The stored mark is compared with `new`, the mark
/// that `prove` would give for that file now.
pub(crate) fn why_invalid(marks: &[ProofMark], new: &ProofMark) -> Option<&'static str> {
    let Some(mark) = marks.iter().find(|it| has_same_agent_and_path(it, new)) else {
        return Some("you have no mark for it");
    };
    // All marks last equally long, so the difference between their expiry times is the stored mark's age.
    let age = new.expires.checked_sub(mark.expires);
    let differences = [
        (mark.digest != new.digest, "the file has changed since your mark"),
        (mark.generation != new.generation, "the brain has read another commit since your mark"),
        (mark.scope != new.scope, "your mark is for another mission, or other served paths"),
        (age.is_none(), "the clock has gone back since your mark"),
        (age >= Some(MARK_SECONDS), "your mark has expired"),
    ];
    differences.into_iter().find(|(differs, _)| *differs).map(|(_, reason)| reason)
}
