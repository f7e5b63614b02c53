//! Decides whether a change of a package's manifest, such as `Cargo.toml`, is a harmless *update*.
//!
//! An update changes only descriptions, the list of published files, and version numbers, which may only rise. It does
//! not change the version of a test tool. An update does not count as a new definition of a check.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::syntax::is_among;

pub(crate) const NAMES: &str = "Cargo.toml go.mod pyproject.toml package.json";
/// A package with one of these words in its name runs tests, or decides whether they pass.
const TEST_TOOLS: &str = "pytest tox nox nose nose2 jest vitest mocha chai ava tap tape jasmine nextest rstest libtest \
    testify gotestsum ginkgo gomega gotest karma qunit uvu cypress";
/// Keys of a package that only describe it, or say which versions of its language it supports.
const DESCRIPTIVE: &str = "description keywords categories classifiers author authors maintainers \
    contributors license homepage repository documentation urls bugs funding license-files license-file readme badges \
    rust-version requires-python engines";
/// Keys that only choose the files of a published archive.
const ARCHIVE_KEYS: [&[&str]; 4] = [
    &["files"],
    &["package", "include"],
    &["package", "exclude"],
    &["tool", "hatch", "build", "targets", "sdist", "include"],
];
/// The tables that describe the package itself.
const OWN_TABLES: [&[&str]; 5] = [&[], &["package"], &["project"], &["workspace", "package"], &["tool", "poetry"]];

pub(crate) fn is_test_tool(package: &str) -> bool {
    let mut words = package.split(|it: char| !it.is_ascii_alphanumeric());
    // Type definitions run no code, and `jest-worker` is only a library that webpack uses for its threads.
    let is_exempt = package.starts_with("@types/") || package == "jest-worker";
    package == "@playwright/test" || !is_exempt && words.any(|it| is_among(&it.to_lowercase(), TEST_TOOLS))
}

/// Reads JSON or TOML, by the file's name.
pub(crate) fn document(name: &str, text: &str) -> Option<Value> {
    let text = text.trim_start_matches('\u{feff}');
    if name.ends_with(".json") { serde_json::from_str(text).ok() } else { toml::from_str(text).ok() }
}

/// Whether the change of the manifest with this name is only an update. `false` if a version cannot be parsed.
pub(crate) fn is_update(name: &str, old: &str, new: &str) -> bool {
    if name == "go.mod" {
        return is_update_of_modules(old, new);
    }
    let (Some(old), Some(new)) = (document(name, old), document(name, new)) else { return false };
    is_kept(&[], Some(&old), Some(&new))
}

/// Whether the value under these keys is unchanged, except for descriptions, archive lists and higher versions.
pub(crate) fn is_kept(keys: &[&str], old: Option<&Value>, new: Option<&Value>) -> bool {
    // The last key, if it is in a table that describes the package itself.
    let own_key = keys.split_last().filter(|(_, table)| OWN_TABLES.contains(table)).map(|(key, _)| *key);
    match (old, new) {
        _ if old == new || ARCHIVE_KEYS.contains(&keys) || own_key.is_some_and(|it| is_among(it, DESCRIPTIVE)) => true,
        (Some(Value::Object(old)), Some(Value::Object(new))) => {
            let mut all_keys = old.keys().chain(new.keys().filter(|it| !old.contains_key(*it)));
            all_keys.all(|key| is_kept(&[keys, &[key]].concat(), old.get(key), new.get(key)))
        }
        (Some(Value::Array(old)), Some(Value::Array(new))) => {
            old.len() == new.len() && old.iter().zip(new).all(|(old, new)| is_kept(keys, Some(old), Some(new)))
        }
        (Some(Value::String(old)), Some(Value::String(new))) if own_key == Some("version") => {
            is_higher(release(old), release(new))
        }
        (Some(Value::String(old)), Some(Value::String(new))) => is_raised(keys, old, new),
        _ => false,
    }
}

/// The packages on which only the new version of a manifest in JSON or TOML depends.
pub(crate) fn added_packages(name: &str, old: &str, new: &str) -> Vec<String> {
    let [old, new] = [old, new].map(|text| document(name, text).map(|it| packages(&it, false)).unwrap_or_default());
    new.difference(&old).cloned().collect()
}

/// The names in all lists of dependencies below a value. `is_list` says that the value is such a list, or groups them.
fn packages(value: &Value, is_list: bool) -> BTreeSet<String> {
    let of_entry = |(key, inner): (&String, &Value)| {
        if is_list && !inner.is_array() {
            BTreeSet::from([key.clone()])
        } else {
            packages(inner, is_list || key.to_lowercase().contains("dependenc"))
        }
    };
    match value {
        Value::Object(entries) => entries.iter().flat_map(of_entry).collect(),
        Value::Array(entries) if is_list => {
            entries.iter().filter_map(Value::as_str).map(|it| requirement(it).0.to_owned()).collect()
        }
        _ => BTreeSet::new(),
    }
}

/// The version without a suffix such as `.dev` or `-rc.1`.
pub(crate) fn release(version: &str) -> &str {
    let end = version.find(|it: char| !it.is_ascii_digit() && !".v".contains(it));
    version[..end.unwrap_or(version.len())].trim_end_matches('.')
}

/// Whether the value under these keys is a higher version of a dependency.
fn is_raised(keys: &[&str], old: &str, new: &str) -> bool {
    let is_table = |key: &str| key.to_lowercase().ends_with("dependencies");
    match keys {
        ["packageManager"] => {
            let Some((old_major, old_rest)) = old.split_once('.') else { return false };
            let Some((new_major, new_rest)) = new.split_once('.') else { return false };
            // The value is like `pnpm@9.1.0`. The major version must stay, because another one can skip scripts such as
            // `posttest`. Bun may not change at all, because it is also a test tool.
            old_major == new_major && !old_major.starts_with("bun") && is_higher(old_rest, new_rest)
        }
        // No lock file shows which packages a newer build tool pulls in. So only a lone lower bound (`>=`) may rise,
        // because that does not select another version.
        ["build-system", "requires"] if !new.contains(">=") || new.contains(',') => false,
        ["project", "dependencies"]
        | ["build-system", "requires"]
        | ["project", "optional-dependencies", _]
        | ["dependency-groups", _] => {
            let (name, old_version, marker) = requirement(old);
            let (new_name, new_version, new_marker) = requirement(new);
            let old_version = if old_version.is_empty() { ">=0" } else { old_version };
            (name, marker) == (new_name, new_marker) && !is_test_tool(name) && is_higher(old_version, new_version)
        }
        [.., table, name, "version"] | [.., table, name] if is_table(table) => {
            *name != "python" && !is_test_tool(name) && is_higher(old, new)
        }
        _ => false,
    }
}

/// Splits a Python requirement such as `a[b]>=1.2; python_version<"3.9"` into the name with its extras, the version
/// bounds, and the environment marker after the `;`.
pub(crate) fn requirement(text: &str) -> (&str, &str, &str) {
    let (text, marker) = text.split_once(';').unwrap_or((text, ""));
    let (name, versions) = text.split_at(text.find(['<', '>', '=', '~', '!', '@']).unwrap_or(text.len()));
    (name.trim(), versions, marker)
}

/// Whether no version in the requirement `new` is lower than its counterpart in `old`. Both requirements must have the
/// same operators, and only numeric versions such as `1.2.3`.
fn is_higher(old: &str, new: &str) -> bool {
    let is_operator = |it: char| "^~=<>, v".contains(it);
    let operators = |text: &str| String::from_iter(text.matches(is_operator));
    let versions = |text: &str| -> Option<Vec<Vec<u64>>> {
        let parts = text.split(is_operator).filter(|it| !it.is_empty());
        parts.map(|version| version.split('.').map(|number| number.parse().ok()).collect()).collect()
    };
    let (Some(lower), Some(higher)) = (versions(old), versions(new)) else {
        return false;
    };
    operators(old) == operators(new)
        && lower.len() == higher.len()
        && lower.iter().zip(&higher).all(|(old, new)| old <= new)
}

/// Whether two versions of a `go.mod` differ only in comments, layout, and higher versions of required modules.
fn is_update_of_modules(old: &str, new: &str) -> bool {
    fn lines(text: &str) -> Vec<Vec<&str>> {
        let lines = text.lines().map(|it| it.split("//").next().unwrap_or(it));
        lines.map(|it| Vec::from_iter(it.split_whitespace())).filter(|it| !it.is_empty()).collect()
    }
    let old = lines(old);
    let new = lines(new);
    let mut block = "";
    for (old, new) in old.iter().zip(&new) {
        let is_raised = match (block, &old[..], &new[..]) {
            ("require", [name, old], [new_name, new]) | ("", ["require", name, old], ["require", new_name, new]) => {
                name == new_name && !is_test_tool(name) && is_higher(old, new)
            }
            _ => false,
        };
        if old != new && !is_raised {
            return false;
        }
        match old[..] {
            [directive, "("] => block = directive,
            [")"] => block = "",
            _ => {}
        }
    }
    old.len() == new.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_only_the_new_packages() {
        let npm = r#"{"dependencies": {"ajv": "2", "left-pad": "1"}, "scripts": {"test": "true"}}"#;
        assert_eq!(added_packages("package.json", r#"{"dependencies": {"ajv": "1"}}"#, npm), ["left-pad"]);
        let python = "project.dependencies = ['six>=2', 'attrs']\ndependency-groups.test = ['tox>=4']";
        assert_eq!(added_packages("pyproject.toml", "project.dependencies = ['six>=1']", python), ["attrs", "tox"]);
        assert_eq!(added_packages("Cargo.toml", "", "dev-dependencies.syn = { version = '2' }"), ["syn"]);
    }
}
