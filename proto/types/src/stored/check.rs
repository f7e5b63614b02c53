//! A check stores its options as the last of its defining paths. No valid pattern begins with a slash.

use minicbor::{Decode, Encode};

use super::HasStoredForm;
use crate::ids::{Name, SubjectId};
use crate::records::{self, CheckOptions, CheckTerms, TestProtection, Text};

const PROTECTION: &str = "/protection=";
const TRIES: &str = "/tries=";
const OVERLAY: &str = "/checkout=overlay";

/// A check that every landing on some refs must pass. It is a part of the constitution.
#[derive(Encode, Decode)]
#[cbor(map)]
pub(super) struct CheckRule {
    /// The repository.
    #[n(0)]
    repository: Name,
    /// Name of the check, unique in the repository.
    #[n(1)]
    name: Name,
    /// Prefixes of the full names of the refs on which a landing needs the check.
    #[n(2)]
    ref_prefixes: Vec<Text>,
    /// The command, for `/bin/sh`.
    #[n(3)]
    command: Text,
    /// How long the command may run.
    #[n(4)]
    time_limit_seconds: u64,
    /// The runners whose receipts count.
    #[n(5)]
    runners: Vec<SubjectId>,
    /// Patterns of the files and folders that define what the command checks. The check's options follow, in this
    /// order: `/protection=scripts` or `/protection=report`, `/tries=NUMBER`, and `/checkout=overlay`.
    #[n(6)]
    defining_paths: Vec<Text>,
    /// Its setup and its tests.
    #[n(7)]
    #[cbor(skip_if = "CheckTerms::is_empty")]
    terms: CheckTerms,
}

impl HasStoredForm for records::CheckRule {
    type Form = CheckRule;

    fn from_stored(form: CheckRule) -> Self {
        let CheckRule {
            repository,
            name,
            ref_prefixes,
            command,
            time_limit_seconds,
            runners,
            mut defining_paths,
            terms,
        } = form;
        let options = CheckOptions::take_from(&mut defining_paths);
        Self { repository, name, ref_prefixes, command, time_limit_seconds, runners, defining_paths, options, terms }
    }

    fn to_stored(&self) -> CheckRule {
        let Self {
            repository,
            name,
            ref_prefixes,
            command,
            time_limit_seconds,
            runners,
            mut defining_paths,
            options,
            terms,
        } = self.clone();
        defining_paths.extend(options.as_paths().iter().map(|it| Text::lossy(it)));
        CheckRule { repository, name, ref_prefixes, command, time_limit_seconds, runners, defining_paths, terms }
    }
}

impl CheckOptions {
    /// Removes the options from the end of stored paths, and returns them.
    pub fn take_from(paths: &mut Vec<impl AsRef<str>>) -> CheckOptions {
        let allows_overlay = paths.pop_if(|it| it.as_ref() == OVERLAY).is_some();
        let tries = take_last(paths, TRIES, |_| true);
        let protection = take_last(paths, PROTECTION, |it| *it != TestProtection::Paths);
        CheckOptions { protection: protection.unwrap_or(TestProtection::Paths), tries, allows_overlay }
    }

    /// The paths that store these options. A default value has none.
    pub fn as_paths(self) -> Vec<String> {
        let protection = Some(self.protection).filter(|it| *it != TestProtection::Paths);
        let protection = protection.map(|it| format!("{PROTECTION}{it}"));
        let tries = self.tries.map(|it| format!("{TRIES}{it}"));
        let overlay = self.allows_overlay.then(|| OVERLAY.to_owned());
        [protection, tries, overlay].into_iter().flatten().collect()
    }
}

/// Removes the last path if it is `key` and then a value in the spelling of `Display`.
fn take_last<T: std::str::FromStr + ToString>(
    paths: &mut Vec<impl AsRef<str>>,
    key: &str,
    is_written: impl Fn(&T) -> bool,
) -> Option<T> {
    let text = paths.last()?.as_ref().strip_prefix(key)?;
    let value = text.parse().ok().filter(|value: &T| value.to_string() == text && is_written(value))?;
    paths.pop();
    Some(value)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::testing::{decoded, lists_of};
    use super::*;

    fn check(paths: &[&str]) -> records::CheckRule {
        decoded(&CheckRule {
            repository: "demo".parse().unwrap(),
            name: "test".parse().unwrap(),
            ref_prefixes: vec![Text::lossy("refs/heads/main")],
            command: Text::lossy("make test"),
            time_limit_seconds: 60,
            runners: vec!["runner".parse().unwrap()],
            defining_paths: paths.iter().map(|it| Text::lossy(it)).collect(),
            terms: CheckTerms::default(),
        })
    }

    #[test]
    fn lifts_the_options_out_of_the_paths() {
        let check = check(&["a", "/protection=report", "/tries=5", "/checkout=overlay"]);
        let options = CheckOptions { protection: TestProtection::Report, tries: Some(5), allows_overlay: true };
        assert_eq!((check.validate(), check.options), (Ok(()), options));
        assert_eq!(check.defining_paths, [Text::lossy("a")]);
    }

    #[test]
    fn options_in_another_place_or_spelling_leave_an_invalid_check() {
        let misplaced = [&["/tries=2", "a"][..], &["/checkout=overlay", "/tries=2"], &["/tries=2", "/tries=2"]];
        let misspelt = [&["/tries=0"][..], &["/tries=6"], &["/tries=02"], &["/tries=+2"], &["/protection=paths"]];
        for paths in misplaced.into_iter().chain(misspelt) {
            assert!(check(paths).validate().is_err(), "{paths:?}");
        }
    }

    proptest! {
        #[test]
        fn any_paths_keep_their_bytes(paths in lists_of(vec![
            "a", "/tries=2", "/tries=02", "/tries=256", "/protection=paths", "/protection=report", OVERLAY,
        ])) {
            let check = check(&paths);
            prop_assert_eq!(check.defining_paths.len() + check.options.as_paths().len(), paths.len());
        }
    }
}
