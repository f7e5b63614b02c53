//! Checks the journal's limits before a command is sent. Each failure names the field, the amount and the limit.

use std::path::Path;

use redlatch_link::exit::Failure;
use redlatch_types::limits::{MISSION_BYTES_MAX, MISSION_LISTED_MAX};
use redlatch_types::records::{BoundedText, MissionActV1, MissionCommandV1};
use redlatch_types::{Canonical, Refusal};

use super::brief::usage;
use super::hints::because;

/// Refuses an amount above its limit.
pub(super) fn check(field: &str, amount: u64, unit: &str, limit: u64) -> Result<(), Failure> {
    if amount <= limit {
        return Ok(());
    }
    Err(usage(&format!(
        "{field} has {amount} {unit}, but the limit is {limit}"
    )))
}

/// Refuses a list with too many entries.
pub(super) fn check_list<T>(field: &str, list: &[T]) -> Result<(), Failure> {
    let (amount, limit) = (list.len() as u64, MISSION_LISTED_MAX as u64);
    check(field, amount, "entries", limit)
}

/// Refuses a file that is too large, without reading it. The caller's read reports all other errors.
pub(super) fn check_file(path: &Path, limit: u64) -> Result<(), Failure> {
    let bytes = path.metadata().map_or(0, |it| it.len());
    check(&path.display().to_string(), bytes, "bytes", limit)
}

/// A text for a record.
///
/// # Errors
/// [`Failure`] if the text is too long, or has a control character.
pub(crate) fn bounded<const MAX: usize>(
    field: &str,
    value: &str,
) -> Result<BoundedText<MAX>, Failure> {
    check(field, value.len() as u64, "bytes", MAX as u64)?;
    BoundedText::new(value).map_err(|_| {
        let control = value.chars().find(|it| it.is_control());
        let control = control.unwrap_or_default().escape_default();
        usage(&format!("{field} has the control character {control}"))
            .hint("remove it, or write a blank")
    })
}

/// Refuses a command that is too large for the journal.
pub(super) fn check_command(command: &MissionCommandV1) -> Result<(), Failure> {
    let bytes = command.to_canonical().len();
    if bytes <= MISSION_BYTES_MAX {
        return Ok(());
    }
    let (field, hint) = match command.act {
        MissionActV1::New(_) => (
            "the brief",
            "shorten the goal and the claims, or split the mission",
        ),
        MissionActV1::Ready(_) => ("readiness", "shorten the lists in [readiness]"),
        _ => ("the command with its notes", "shorten --note"),
    };
    let cause = format!("{field} has {bytes} bytes, but the limit is {MISSION_BYTES_MAX}");
    Err(because(Refusal::LimitExceeded, &cause).hint(hint))
}
