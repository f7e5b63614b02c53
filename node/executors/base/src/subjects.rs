//! Stores the subjects that changed after the genesis, in one file of the gate's state folder.
//!
//! ```text
//!   genesis ─▶ stored changes ─▶ known subjects ─▶ answer of a majority of the nodes ─▶ stored, if it is new
//! ```
//!
//! Because of this file, a revoked subject stays revoked even while no node answers. A gate that was enrolled after the
//! genesis also finds its own name here.

use std::path::Path;

use minicbor::{Decode, Encode};
use redlatch_base::exit::{ExitCode, Failure};
use redlatch_base::file;
use redlatch_client::rosters;
use redlatch_gate::rules::subjects::KnownSubjects;
use redlatch_types::records::{ClientIdentity, Genesis};
use redlatch_types::{Canonical, OrganismId};

/// Name of the file in the state folder.
pub(super) const FILE: &str = "subjects";
/// Locked while the file is replaced.
const LOCK: &str = "subjects.lock";

/// The content of the file.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
struct StoredSubjects {
    /// The organism to which the subjects belong.
    #[n(0)]
    organism: OrganismId,
    /// Subjects that differ from the genesis, sorted by name.
    #[n(1)]
    subjects: Vec<ClientIdentity>,
}

/// Reads the stored subjects. Without a file, these are the subjects of the genesis.
///
/// # Errors
/// [`Failure`] if the file is damaged or belongs to another organism.
pub(super) fn read(folder: &Path, genesis: &Genesis) -> Result<KnownSubjects, Failure> {
    let path = folder.join(FILE);
    let mut subjects = KnownSubjects::of_genesis(&genesis.subjects);
    let Some(bytes) = file::read_if_exists(&path)? else {
        return Ok(subjects);
    };
    let unusable = |what: &str| {
        let text = format!("{} must not be used: {what}", path.display());
        Failure::new(ExitCode::Error, text)
            .hint("move the file away; the executor then asks the nodes again, and needs answers from a majority")
    };
    let stored = StoredSubjects::from_canonical(&bytes).map_err(|error| unusable(&error.to_string()))?;
    if stored.organism != genesis.organism_id() {
        return Err(unusable("it belongs to another organism"));
    }
    subjects.update(&stored.subjects);
    Ok(subjects)
}

/// Durably stores the subjects on which a majority of the nodes has `agreed`. Returns all known subjects.
///
/// # Errors
/// [`Failure`] if the file cannot be read or written.
pub(super) fn store<'a>(
    folder: &Path,
    genesis: &Genesis,
    agreed: impl IntoIterator<Item = &'a ClientIdentity>,
) -> Result<KnownSubjects, Failure> {
    file::create_private_folder(folder)?;
    let _lock = rosters::lock(&folder.join(LOCK))?;
    let mut subjects = read(folder, genesis)?;
    let has_changed = subjects.update(agreed);
    if !has_changed {
        return Ok(subjects);
    }
    let changed = subjects.all().filter(|it| !genesis.subjects.contains(it));
    let record = StoredSubjects { organism: genesis.organism_id(), subjects: changed.cloned().collect() };
    rosters::write(&folder.join(FILE), &record.to_canonical())?;
    Ok(subjects)
}
