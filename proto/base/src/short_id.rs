//! Ids as people type them: the first digits of an id, or all of them.
//!
//! [`ShortId::select`] is the only rule that turns digits into an id. Its callers supply the candidates. Do not use
//! this type for a digest with which a user pins or confirms something. The lookup would fill in the very digits that
//! the user is meant to check.

use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::str::FromStr;

use crate::exit::{ExitCode, ProcessError};
use crate::text::{cut_list, pasted_id};

/// The fewest digits that name an id.
const DIGITS_MIN: usize = 4;
/// The digits of a whole id.
const DIGITS_MAX: usize = 64;
/// The most lines in a list of candidates.
const LISTED_MAX: usize = 10;

/// A whole id, or its first digits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShortId(String);

/// The text is neither an id nor the start of an id.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a hexadecimal id, or its first {DIGITS_MIN} digits or more")]
pub struct NotAnId;

/// A text does not name exactly one id.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LookupError {
    /// No id matches.
    #[error("no {kind} has an id that starts with {typed}")]
    Unknown {
        /// What the text must name, such as `intent`.
        kind: &'static str,
        /// The text.
        typed: String,
    },
    /// Several ids match.
    #[error("{typed} matches more than one {kind}:\n  {}", .candidates.join("\n  "))]
    Ambiguous {
        /// What the text must name.
        kind: &'static str,
        /// The text.
        typed: String,
        /// One line for each match.
        candidates: Vec<String>,
    },
}

impl LookupError {
    /// The error for a text that matches all these ids. Each id is paired with a short description.
    pub fn ambiguous<T: Display>(
        kind: &'static str,
        typed: &str,
        matches: impl IntoIterator<Item = (T, String)>,
    ) -> LookupError {
        let lines = matches.into_iter().map(|(id, about)| format!("{id}  {about}"));
        LookupError::Ambiguous { kind, typed: typed.to_owned(), candidates: cut_list(lines, LISTED_MAX) }
    }
}

impl ProcessError for LookupError {
    fn code(&self) -> ExitCode {
        ExitCode::Usage
    }

    fn hint(&self) -> Option<String> {
        matches!(self, LookupError::Ambiguous { .. }).then(|| "name one of them by more digits of its id".to_owned())
    }
}

impl FromStr for ShortId {
    type Err = NotAnId;

    /// Accepts capitals, and the `…` with which the tool ends a shortened id.
    fn from_str(text: &str) -> Result<ShortId, NotAnId> {
        let digits = pasted_id(text).unwrap_or_else(|| {
            let text = text.trim();
            text.strip_suffix('…').or(text.strip_suffix("...")).unwrap_or(text).to_ascii_lowercase()
        });
        let is_id =
            (DIGITS_MIN..=DIGITS_MAX).contains(&digits.len()) && digits.bytes().all(|it| it.is_ascii_hexdigit());
        is_id.then_some(ShortId(digits)).ok_or(NotAnId)
    }
}

impl Display for ShortId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl ShortId {
    /// The digits, in lower case.
    pub fn digits(&self) -> &str {
        &self.0
    }

    /// The id, if the user has typed all 64 digits. Such an id needs no lookup.
    pub fn whole<T: FromStr>(&self) -> Option<T> {
        self.0.parse().ok().filter(|_| self.0.len() == DIGITS_MAX)
    }

    /// Whether `id` starts with these digits.
    pub fn matches(&self, id: &impl Display) -> bool {
        id.to_string().starts_with(&self.0)
    }

    /// Returns the only candidate whose id starts with these digits. Each candidate is an id with a short description
    /// for the error message. The same id may occur several times.
    ///
    /// # Errors
    /// [`LookupError`] if no id matches, or if several ids match.
    pub fn select<T: Display + Ord>(
        &self,
        kind: &'static str,
        candidates: impl IntoIterator<Item = (T, String)>,
    ) -> Result<T, LookupError> {
        let matches = BTreeMap::from_iter(candidates.into_iter().filter(|(id, _)| self.matches(id)));
        if matches.len() > 1 {
            return Err(LookupError::ambiguous(kind, &self.0, matches));
        }
        matches.into_keys().next().ok_or_else(|| LookupError::Unknown { kind, typed: self.0.clone() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(typed: &str) -> Result<&'static str, String> {
        let candidates = [("0a1b22", "first"), ("0a1b33", "second"), ("0a1b33", "second"), ("ff0a1c", "third")];
        let candidates = candidates.map(|(id, about)| (id, about.to_owned()));
        typed.parse::<ShortId>().expect("an id").select("intent", candidates).map_err(|it| it.to_string())
    }

    #[test]
    fn selects_the_only_id_that_starts_with_the_digits() {
        for typed in ["0a1b3", "0a1b33", " 0A1B3\n", "0a1b3…", "0a1b3..."] {
            assert_eq!(select(typed), Ok("0a1b33"), "{typed}");
        }
    }

    #[test]
    fn lists_the_candidates_of_ambiguous_digits_and_reports_unknown_digits() {
        let listed = "0a1b matches more than one intent:\n  0a1b22  first\n  0a1b33  second";
        assert_eq!(select("0a1b"), Err(listed.to_owned()));
        assert_eq!(select("0a1c"), Err("no intent has an id that starts with 0a1c".to_owned()));
    }

    #[test]
    fn rejects_too_few_digits_too_many_digits_and_other_characters() {
        for typed in ["", "…", "0a1", "0a1…", "0a1g", "0a1b…2c", &"a".repeat(65)] {
            assert_eq!(typed.parse::<ShortId>(), Err(NotAnId), "{typed}");
        }
    }

    #[test]
    fn only_an_id_with_all_digits_is_whole() {
        let id = "0a1b".repeat(16);
        let whole = |typed: &str| typed.parse::<ShortId>().expect("an id").whole::<String>();
        assert_eq!(whole(&format!("{} {}", id[..32].to_uppercase(), &id[32..])), Some(id.clone()));
        assert_eq!(whole(&id[..63]), None);
    }
}
