//! Parses the values that people type in a proposal: durations, percentages, resource scopes, patterns of paths and
//! prefixes of refs.

use redlatch_link::prefix::Realms;
use redlatch_link::spelling::{pattern_flaw, plain_pattern, ref_prefix_flaw};
use redlatch_types::Name;
use redlatch_types::records::{ActionClass, ResourceScope, Text};

use crate::git::full_ref;

/// The units of a duration with their seconds, the largest first.
const UNITS: [(char, u64); 4] = [('d', 86_400), ('h', 3_600), ('m', 60), ('s', 1)];

/// Parses a duration such as `12h` into seconds. A number alone means seconds.
pub fn duration(text: &str) -> Result<u64, String> {
    let with_unit = UNITS.iter().find_map(|(unit, seconds)| Some((text.strip_suffix(*unit)?, *seconds)));
    let (number, unit) = with_unit.unwrap_or((text, 1));
    let seconds = number.parse().ok().and_then(|it| unit.checked_mul(it));
    seconds.ok_or_else(|| "write a whole number with s, m, h or d, such as 12h".to_owned())
}

/// Seconds in the form that [`duration`] reads.
pub fn duration_text(seconds: u64) -> String {
    let largest_exact_unit = UNITS.into_iter().find(|(_, size)| seconds > 0 && seconds.is_multiple_of(*size));
    let (unit, size) = largest_exact_unit.unwrap_or(('s', 1));
    format!("{}{unit}", seconds / size)
}

/// Parses a percentage such as `2.5` or `5%` into parts per million.
pub fn percent(text: &str) -> Result<u64, String> {
    let number = text.strip_suffix('%').unwrap_or(text);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    // One percent is 10,000 ppm, so pad the fraction to four digits and drop the point: 2.5 becomes 25000.
    let ppm = format!("{whole}{fraction:0<4}").parse().ok();
    ppm.filter(|_| !whole.is_empty() && fraction.len() <= 4)
        .ok_or_else(|| "write a percentage with at most four decimals, such as 2.5".to_owned())
}

/// Parses a resource scope, written as `realm:path-prefix`.
pub fn scope(text: &str) -> Result<ResourceScope, String> {
    let parts = text.split_once(':').filter(|(_, path)| !path.is_empty());
    let (realm, path) = parts.ok_or("write it as realm:path-prefix, e.g. demo:refs/heads/")?;
    Ok(ResourceScope {
        repository: Name::new(realm).map_err(|error| error.to_string())?,
        ref_prefix: Text::new(path).map_err(|error| error.to_string())?,
    })
}

/// Parses patterns of paths, and refuses one that can never match.
pub(super) fn patterns(typed: &[String]) -> Result<Vec<Text>, String> {
    let read = |pattern: &String| match pattern_flaw(pattern) {
        Some(flaw) => Err(flaw),
        None => Text::new(plain_pattern(pattern)).map_err(|fault| format!("{pattern:?}: {fault}")),
    };
    typed.iter().map(read).collect()
}

/// Parses prefixes of refs, either short (`main`) or full (`refs/heads/main`). Refuses a prefix that can never match.
pub(super) fn ref_prefixes(typed: &[String]) -> Result<Vec<Text>, String> {
    let read = |prefix: &String| match ref_prefix_flaw(prefix) {
        Some(flaw) => Err(flaw),
        None => Text::new(&full_ref(prefix)).map_err(|fault| format!("{prefix:?}: {fault}")),
    };
    typed.iter().map(read).collect()
}

/// Converts definitions as people write them, such as checks, into records of the constitution.
///
/// An unchanged definition keeps its `current` record, even if this build would refuse it as a new one.
pub(super) fn records<'a, Written: PartialEq + 'a, Record: Clone>(
    typed: impl IntoIterator<Item = &'a Written>,
    current: &[Record],
    to_written: fn(&Record) -> Written,
    to_record: fn(&Written) -> Result<Record, String>,
) -> Result<Vec<Record>, String> {
    let read = |definition: &Written| match current.iter().find(|old| to_written(old) == *definition) {
        Some(old) => Ok(old.clone()),
        None => to_record(definition),
    };
    typed.into_iter().map(read).collect()
}

/// A scope as people write it.
pub(crate) fn scope_text(scope: &ResourceScope) -> String {
    format!("{}:{}", scope.repository, scope.ref_prefix)
}

/// Explains each of `scopes` that can never match. `actions` are the action classes that the scopes are for.
///
/// `known` has further scopes. They are not checked, and only help to tell which realms are repositories.
pub(super) fn flaws<'a>(
    scopes: &'a [ResourceScope],
    actions: &[ActionClass],
    known: impl Iterator<Item = &'a ResourceScope>,
) -> Vec<String> {
    let to_check: Vec<String> = scopes.iter().map(scope_text).collect();
    let known: Vec<String> = known.map(scope_text).collect();
    let mut realms = Realms::of_rules(to_check.iter().chain(&known).map(String::as_str));
    if actions == [ActionClass::Land] {
        // A scope that is only for landings must name a repository.
        realms = realms.with_repositories(scopes.iter().map(|it| it.repository.as_str()));
    }
    to_check.iter().filter_map(|it| realms.flaw(it)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_durations_and_percentages_exactly() {
        assert_eq!(["0", "90", "30m", "7d"].map(duration), [0, 90, 1_800, 604_800].map(Ok));
        assert_eq!([0, 90, 129_600].map(duration_text), ["0s", "90s", "36h"]);
        assert_eq!(["5", "2.5%", "0.0001"].map(percent), [50_000, 25_000, 1].map(Ok));
        for bad in ["", "-1", "1.5h", "1w", "0.00001", "1,5", "999999999999999999d"] {
            assert!(duration(bad).is_err() && percent(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn refuses_a_scope_without_a_path() {
        assert!(scope("demo").is_err() && scope("demo:").is_err() && scope("No:x").is_err());
        let scope = scope("demo:refs/heads/").expect("a scope");
        assert_eq!(scope.repository.as_str(), "demo");
        assert_eq!(scope.ref_prefix.as_str(), "refs/heads/");
    }

    #[test]
    fn takes_a_realm_for_a_repository_by_the_actions_or_by_other_scopes() {
        let typed = [scope("demo:main").expect("a scope")];
        let known = [scope("demo:refs/heads/").expect("a scope")];
        let (land, both) = ([ActionClass::Land], [ActionClass::Land, ActionClass::ReleasePromote]);
        assert!(flaws(&typed, &land, [].iter())[0].ends_with("\"demo:refs/heads/main\""));
        assert_eq!(flaws(&typed, &both, known.iter()).len(), 1);
        assert_eq!(flaws(&typed, &both, [].iter()).len(), 0);
    }
}
