//! Checks a value against a limit of the journal. Each failure names the field, the amount and the limit.

use redlatch_types::records::BoundedText;

use crate::failure::Failure;

/// Refuses an amount above its limit.
pub(crate) fn check(field: &str, amount: u64, unit: &str, limit: u64) -> Result<(), Failure> {
    if amount <= limit {
        return Ok(());
    }
    Err(Failure::usage(format!("{field} has {amount} {unit}, but the limit is {limit}")))
}

/// Converts `value` into a text of at most `MAX` bytes, as records store it. `field` names the value in an error
/// message.
///
/// # Errors
/// [`Failure`] if the text is too long, or has a control character.
pub(crate) fn bounded<const MAX: usize>(field: &str, value: &str) -> Result<BoundedText<MAX>, Failure> {
    check(field, value.len() as u64, "bytes", MAX as u64)?;
    BoundedText::new(value).map_err(|_| {
        let control = value.chars().find(|it| it.is_control());
        let control = control.unwrap_or_default().escape_default();
        Failure::usage(format!("{field} has the control character {control}")).hint("remove it, or write a blank")
    })
}
