//! Builds the Cedar values that the schemas of verifiers and sentinel use.

use std::fmt::Display;

use cedar_policy::{EntityId, EntityTypeName, EntityUid};
use redlatch_types::SubjectId;
use redlatch_types::records::Tier;

pub use cedar_policy::RestrictedExpression as Value;

/// A record with these members.
///
/// # Errors
/// A message if a member occurs twice.
pub fn record<const N: usize>(members: [(&str, Value); N]) -> Result<Value, String> {
    let members = members.map(|(name, value)| (name.to_owned(), value));
    Value::new_record(members).map_err(to_message)
}

/// `Subject::"id"`.
///
/// # Errors
/// A message if Cedar rejects the name.
pub fn subject(id: &SubjectId) -> Result<Value, String> {
    entity("Subject", id.as_str()).map(Value::new_entity_uid)
}

/// A string.
pub fn text(text: &str) -> Value {
    Value::new_string(text.to_owned())
}

/// An integer.
///
/// # Errors
/// A message if the number does not fit in 64 signed bits.
pub fn number(number: u64) -> Result<Value, String> {
    let number = i64::try_from(number).map_err(|_| format!("{number} is too large: Cedar has 64-bit integers"))?;
    Ok(Value::new_long(number))
}

/// The tier as a number: A0 is 0.
pub fn tier(tier: Tier) -> Value {
    Value::new_long(tier_number(tier))
}

pub(crate) fn tier_number(tier: Tier) -> i64 {
    let below = Tier::ALL.iter().filter(|it| **it < tier).count();
    i64::try_from(below).unwrap_or(i64::MAX)
}

pub(crate) fn entity(kind: &str, id: &str) -> Result<EntityUid, String> {
    let kind: EntityTypeName = kind.parse().map_err(to_message)?;
    Ok(EntityUid::from_type_name_and_id(kind, EntityId::new(id)))
}

pub(crate) fn to_message(fault: impl Display) -> String {
    fault.to_string()
}
