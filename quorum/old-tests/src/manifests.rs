//! Decides whether a change of a package's manifest, such as `Cargo.toml`, is harmless, and so redefines no check.
//!
//! Only descriptions and the list of published files may change, and versions may rise, except those of test tools.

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
    package == "@playwright/test" || !is_exempt && words.any(|word| is_among(&word.to_lowercase(), TEST_TOOLS))
}

/// Reads JSON or TOML, by the file's name.
pub(crate) fn parse_document(name: &str, text: &str) -> Option<Value> {
    let text = text.trim_start_matches('\u{feff}');
    if name.ends_with(".json") { serde_json::from_str(text).ok() } else { toml::from_str(text).ok() }
}

/// Whether the change of the manifest with this name is harmless. `false` if a version cannot be parsed.
pub(crate) fn is_harmless_update(name: &str, old: &str, new: &str) -> bool {
    if name == "go.mod" {
        return only_raises_modules(old, new);
    }
    let (Some(old), Some(new)) = (parse_document(name, old), parse_document(name, new)) else { return false };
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
            is_higher(without_suffix(old), without_suffix(new))
        }
        (Some(Value::String(old)), Some(Value::String(new))) => is_raised(keys, old, new),
        _ => false,
    }
}

/// The packages on which only the new version of a manifest in JSON or TOML depends.
pub(crate) fn added_packages(name: &str, old: &str, new: &str) -> Vec<String> {
    let [old, new] =
        [old, new].map(|text| parse_document(name, text).map(|it| packages(&it, ValueRole::Other)).unwrap_or_default());
    new.difference(&old).cloned().collect()
}

/// What a value of a manifest is.
#[derive(Clone, Copy, PartialEq)]
enum ValueRole {
    /// A list of dependencies, or a group of such lists.
    Dependencies,
    Other,
}

/// The names in all lists of dependencies below a value.
fn packages(value: &Value, role: ValueRole) -> BTreeSet<String> {
    let is_list = role == ValueRole::Dependencies;
    let of_entry = |(key, inner): (&String, &Value)| {
        if is_list && !inner.is_array() {
            BTreeSet::from([key.clone()])
        } else if key.to_lowercase().contains("dependenc") {
            packages(inner, ValueRole::Dependencies)
        } else {
            packages(inner, role)
        }
    };
    match value {
        Value::Object(entries) => entries.iter().flat_map(of_entry).collect(),
        Value::Array(entries) if is_list => {
            entries.iter().filter_map(Value::as_str).map(|it| requirement(it).name.to_owned()).collect()
        }
        _ => BTreeSet::new(),
    }
}

/// The version without a suffix such as `.dev` or `-rc.1`.
pub(crate) fn without_suffix(version: &str) -> &str {
    let end = version.find(|letter: char| !letter.is_ascii_digit() && !".v".contains(letter));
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
            let RequirementParts { name, version: old_version, marker } = requirement(old);
            let RequirementParts { name: new_name, version: new_version, marker: new_marker } = requirement(new);
            let old_version = if old_version.is_empty() { ">=0" } else { old_version };
            (name, marker) == (new_name, new_marker) && !is_test_tool(name) && is_higher(old_version, new_version)
        }
        [.., table, name, "version"] | [.., table, name] if is_table(table) => {
            *name != "python" && !is_test_tool(name) && is_higher(old, new)
        }
        _ => false,
    }
}

pub(crate) struct RequirementParts<'a> {
    /// With its extras.
    pub(crate) name: &'a str,
    /// The version bounds.
    pub(crate) version: &'a str,
    /// The environment marker after the `;`.
    pub(crate) marker: &'a str,
}

/// Splits a Python requirement such as `a[b]>=1.2; python_version<"3.9"`.
pub(crate) fn requirement(text: &str) -> RequirementParts<'_> {
    let (text, marker) = text.split_once(';').unwrap_or((text, ""));
    let (name, version) = text.split_at(text.find(['<', '>', '=', '~', '!', '@']).unwrap_or(text.len()));
    RequirementParts { name: name.trim(), version, marker }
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
fn only_raises_modules(old: &str, new: &str) -> bool {
    fn lines(text: &str) -> Vec<Vec<&str>> {
        let lines = text.lines().map(|line| line.split("//").next().unwrap_or(line));
        lines.map(|line| Vec::from_iter(line.split_whitespace())).filter(|it| !it.is_empty()).collect()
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
