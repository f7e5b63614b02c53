//! Keeps a node from starting with the data folder of another organism.
//!
//! The first start writes the organism's id into a file in the folder. Later starts compare that id with their own.

use std::path::Path;

use redlatch_base::file::{self, Access, FileError};
use redlatch_base::setup::SetupFailure;
use redlatch_types::OrganismId;

use crate::start::StartFailure;

/// File in the data folder that names its organism.
const ORGANISM_FILE: &str = "organism";

/// Creates the data folder if it is missing, and writes this organism's id into it, unless it has an id already.
///
/// # Errors
/// [`StartFailure::SecondGenesis`] if the folder belongs to another organism. [`SetupFailure::File`]
/// if it cannot be used.
pub fn claim(data: &Path, organism: OrganismId) -> Result<(), StartFailure> {
    if !data.is_dir() {
        file::create_private_folder(data).map_err(unusable)?;
    }
    let path = data.join(ORGANISM_FILE);
    match file::create_file(&path, format!("{organism}\n").as_bytes(), Access::Public) {
        Ok(()) => Ok(()),
        Err(FileError::Exists { .. }) => check(data, organism),
        Err(other) => Err(unusable(other)),
    }
}

/// Refuses a data folder that belongs to another organism. Accepts a folder without an id.
pub fn check(data: &Path, organism: OrganismId) -> Result<(), StartFailure> {
    let found = file::read_if_exists(&data.join(ORGANISM_FILE));
    let Some(found) = found.map_err(unusable)? else {
        return Ok(());
    };
    let found = String::from_utf8_lossy(&found).trim().to_owned();
    if found == organism.to_string() {
        Ok(())
    } else {
        Err(StartFailure::SecondGenesis { path: data.to_owned(), found, given: organism })
    }
}

fn unusable(source: FileError) -> StartFailure {
    let what = "data directory";
    SetupFailure::File { what, source }.into()
}

#[cfg(test)]
mod tests {
    use redlatch_base::exit::{ExitCode, ProcessError};
    use redlatch_types::Digest;

    use super::*;

    #[test]
    fn a_data_directory_belongs_to_the_first_genesis() {
        let folder = std::env::temp_dir().join(format!("redlatch-claim-{}", std::process::id()));
        let organism = |byte| OrganismId(Digest([byte; 32]));
        claim(&folder, organism(1)).expect("a new directory must be accepted");
        claim(&folder, organism(1)).expect("the same organism must be accepted again");
        let refused = claim(&folder, organism(2)).expect_err("another organism must be refused");
        assert!(matches!(refused, StartFailure::SecondGenesis { .. }));
        assert_eq!(refused.code(), ExitCode::Refused);
        std::fs::remove_dir_all(&folder).expect("removed");
    }
}
