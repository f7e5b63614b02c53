//! Checks the journal's limits on missions before a command is sent.

use std::path::Path;

use redlatch_types::limits::{MISSION_BYTES_MAX, MISSION_LISTED_MAX};
use redlatch_types::records::{MissionAct, MissionCommand};
use redlatch_types::{Canonical, Refusal};

use super::hints::because;
use crate::failure::Failure;

pub(super) use crate::limits::{bounded, check};

/// Refuses a list with too many entries.
pub(super) fn check_list<T>(field: &str, list: &[T]) -> Result<(), Failure> {
    let amount = list.len() as u64;
    let limit = MISSION_LISTED_MAX as u64;
    check(field, amount, "entries", limit)
}

/// Refuses a file that is too large, without reading it. The caller's read reports all other errors.
pub(super) fn check_file(path: &Path, limit: u64) -> Result<(), Failure> {
    let bytes = path.metadata().map_or(0, |it| it.len());
    check(&path.display().to_string(), bytes, "bytes", limit)
}

/// Refuses a command that is too large for the journal.
pub(super) fn check_command(command: &MissionCommand) -> Result<(), Failure> {
    let bytes = command.to_canonical().len();
    if bytes <= MISSION_BYTES_MAX {
        return Ok(());
    }
    let (field, hint) = match command.act {
        MissionAct::New(_) => ("the brief", "shorten the goal and the claims, or split the mission"),
        MissionAct::Ready(_) => ("readiness", "shorten the lists in [readiness]"),
        _ => ("the command with its notes", "shorten --note"),
    };
    let cause = format!("{field} has {bytes} bytes, but the limit is {MISSION_BYTES_MAX}");
    Err(because(Refusal::LimitExceeded, &cause).hint(hint))
}
