//! What a runner signs about the changed files that its check has not tested.
//!
//! A repository can have several checks, each for its own part. So a file needs persons only if every check lists it.

use std::fmt;

use minicbor::{Decode, Encode};

use super::base::{BoundedText, words};
use super::notes::{LandingNote, NoteKind};
use crate::limits::UNTESTED_LISTED_MAX;

/// How many paths a note names.
const NAMED_MAX: usize = 3;

words! {
    /// Why a check has not tested a file. A lower value says more about the file.
    UntestedCause {
        /// Neither the setup nor the command has read it.
        1 Unread "unread",
        /// The sandbox could not see which files the check has read.
        2 UnknownReads "unknown_reads",
        /// No test has reported a pass.
        3 NoTests "no_tests",
        /// The check has passed its trial with broken sources.
        4 CannotFail "cannot_fail",
    }
}

/// The changed files that one check has not tested, without those that need no test.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct UntestedFiles {
    /// The cause.
    #[n(0)]
    pub cause: UntestedCause,
    /// The first paths. A long one is cut off.
    #[n(1)]
    pub paths: Vec<BoundedText<120>>,
    /// Whether there are further paths.
    #[n(2)]
    pub has_more: bool,
}

impl UntestedFiles {
    /// Lists as many of these paths as fit into a receipt.
    pub fn new(cause: UntestedCause, paths: &[String]) -> UntestedFiles {
        let listed = paths.iter().take(UNTESTED_LISTED_MAX).map(|it| BoundedText::lossy(it));
        UntestedFiles { cause, paths: listed.collect(), has_more: paths.len() > UNTESTED_LISTED_MAX }
    }

    /// The files that neither of two checks has tested. A list that is not complete may have any path.
    #[must_use]
    pub fn also_in(&self, other: &UntestedFiles) -> UntestedFiles {
        let shared = self.paths.iter().filter(|path| other.has_more || other.paths.contains(path));
        let only_of_other = other.paths.iter().filter(|path| self.has_more && !self.paths.contains(path));
        UntestedFiles {
            cause: self.cause.min(other.cause),
            paths: shared.chain(only_of_other).cloned().collect(),
            has_more: self.has_more && other.has_more,
        }
    }

    /// The note for persons. `None` if no file is untested.
    pub fn note(&self) -> Option<LandingNote> {
        if self.paths.is_empty() && !self.has_more {
            return None;
        }
        let named = Vec::from_iter(self.paths.iter().take(NAMED_MAX).map(BoundedText::as_str)).join(", ");
        let more = if self.has_more || self.paths.len() > NAMED_MAX { " and more" } else { "" };
        let text = match self.cause {
            UntestedCause::Unread => format!("the check has never read {named}{more}"),
            UntestedCause::UnknownReads => format!("the runner cannot see whether the check has read {named}{more}"),
            UntestedCause::NoTests => format!("no test has reported a pass, so nothing has tested {named}{more}"),
            UntestedCause::CannotFail => format!("the check cannot fail, so nothing has tested {named}{more}"),
        };
        Some(LandingNote::new(NoteKind::Untested, &text, None))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unread(paths: &str) -> UntestedFiles {
        UntestedFiles::new(UntestedCause::Unread, &Vec::from_iter(paths.split_whitespace().map(str::to_owned)))
    }

    fn text(untested: &UntestedFiles) -> Option<String> {
        untested.note().map(|it| it.text.to_string())
    }

    #[test]
    fn a_file_is_untested_only_if_both_checks_say_so() {
        assert_eq!(text(&unread("api.py").also_in(&unread("web.js"))), None);
        let linter = UntestedFiles { cause: UntestedCause::NoTests, ..unread("a.c b.c") };
        assert_eq!(text(&linter.also_in(&unread("b.c"))).as_deref(), Some("the check has never read b.c"));
    }

    #[test]
    fn a_list_that_is_cut_off_clears_no_file() {
        let many = unread(&String::from_iter((0..=UNTESTED_LISTED_MAX).map(|it| format!("{it} "))));
        for both in [many.also_in(&unread("z")), unread("z").also_in(&many)] {
            assert_eq!(text(&both).as_deref(), Some("the check has never read z"));
        }
        assert_eq!(text(&many.also_in(&many)).as_deref(), Some("the check has never read 0, 1, 2 and more"));
        assert_eq!(text(&many.also_in(&unread(""))), None);
    }
}
