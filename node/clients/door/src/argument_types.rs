//! The validated string types in the arguments of the agent's tools, such as a key, an id or a git name.
//!
//! Each type is checked when the arguments are deserialized. It accepts exactly the strings that match the pattern in
//! its JSON schema.

use std::borrow::Cow;
use std::fmt::Display;
use std::str::FromStr;

use redlatch_client::client::random;
use redlatch_client::{ExitCode, Failure};
use redlatch_types::{Digest, EventId, MissionNumber};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

const GENERATED_KEY_PREFIX: &str = "auto:";

/// Defines a string type from its name, the pattern for its schema, and a function that accepts the same strings.
macro_rules! validated_string {
    ($(#[$about:meta])* $name:ident, $pattern:literal, $accepts:expr) => {
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(try_from = "String")]
        pub(crate) struct $name(pub(crate) String);

        impl TryFrom<String> for $name {
            type Error = &'static str;

            fn try_from(text: String) -> Result<$name, &'static str> {
                let accepts: fn(&str) -> bool = $accepts;
                accepts(&text).then_some($name(text)).ok_or(concat!("a text must match ", $pattern))
            }
        }

        impl JsonSchema for $name {
            fn schema_name() -> Cow<'static, str> {
                stringify!($name).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({ "type": "string", "pattern": $pattern })
            }
        }
    };
}

validated_string!(
    /// The caller's name for a request. A repeat with the same key finds the first request.
    IdempotencyKey,
    "^[A-Za-z0-9._:-]{1,128}$",
    |text| consists_of(text, 128, |character| character.is_ascii_alphanumeric() || "._:-".contains(character))
);
validated_string!(
    /// The digest of an intent or a log.
    FullId,
    "^[0-9a-f]{64}$",
    |text| text.len() == 64 && consists_of(text, 64, |digit| matches!(digit, '0'..='9' | 'a'..='f'))
);
validated_string!(
    /// The digest of an intent or a log, or its first digits.
    IdPrefix,
    "^[0-9a-f]{4,64}…?$",
    |text| {
        let digits = text.strip_suffix('…').unwrap_or(text);
        digits.len() >= 4 && consists_of(digits, 64, |digit| matches!(digit, '0'..='9' | 'a'..='f'))
    }
);
validated_string!(
    /// A mission, such as m7.
    MissionName,
    "^m[0-9]{1,18}$",
    |text| text.strip_prefix('m').is_some_and(is_number)
);
validated_string!(
    /// A number that may be too large for a reader of JSON.
    NumberString,
    "^[0-9]{1,18}$",
    is_number
);
validated_string!(
    /// A name that git cannot take for an option.
    GitName,
    "^[^\\x00-\\x20-][^\\x00-\\x20]{0,254}$",
    |text| !text.starts_with('-') && consists_of(text, 255, |it| it > ' ')
);

fn consists_of(text: &str, chars_max: usize, is_allowed: fn(char) -> bool) -> bool {
    (1..=chars_max).contains(&text.chars().count()) && text.chars().all(is_allowed)
}

fn is_number(text: &str) -> bool {
    consists_of(text, 18, |it| it.is_ascii_digit())
}

impl IdempotencyKey {
    /// A key for a request that has none.
    pub(crate) fn generate() -> IdempotencyKey {
        IdempotencyKey(format!("{GENERATED_KEY_PREFIX}{}", &random().to_string()[..32]))
    }

    pub(crate) fn is_generated(&self) -> bool {
        self.0.starts_with(GENERATED_KEY_PREFIX)
    }

    /// Derives the event id from the key, so that the journal recognizes a repeat with this key as the same command.
    pub(crate) fn event_id(&self) -> EventId {
        EventId(Digest::of_parts(&[b"redlatch/v1/door-key\0", self.0.as_bytes()]))
    }
}

impl MissionName {
    pub(crate) fn number(&self) -> MissionNumber {
        MissionNumber(self.0[1..].parse().unwrap_or_default())
    }
}

impl NumberString {
    pub(crate) fn value(&self) -> u64 {
        self.0.parse().unwrap_or_default()
    }
}

/// Reads the argument `name` as a type of the client library.
pub(crate) fn parse<T: FromStr<Err: Display>>(name: &str, text: &str) -> Result<T, Failure> {
    text.parse().map_err(|error| usage(format!("`{name}`: {error}")))
}

pub(crate) fn usage(text: impl Into<String>) -> Failure {
    Failure::new(ExitCode::Usage, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_the_first_digits_of_an_id() {
        let accepts = |text: &str| IdPrefix::try_from(text.to_owned()).is_ok();
        assert!(["0a1b", "0a1b2c…", &"a".repeat(64)].into_iter().all(accepts));
        assert!(!["0a1", "0a1…", "0a1g", &"a".repeat(65)].into_iter().any(accepts));
    }

    #[test]
    fn refuses_a_name_that_looks_like_an_option_or_has_several_words() {
        let accepts = |text: &str| GitName::try_from(text.to_owned()).is_ok();
        assert!(["HEAD~1", "refs/heads/a-b", "größe"].into_iter().all(accepts));
        assert!(!["", "--upload-pack=x", "a b", "a\nb", &"a".repeat(256)].into_iter().any(accepts));
    }
}
