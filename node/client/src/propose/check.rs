//! A named check, as people write it: in the file of the constitution, and for `redlatch propose check`.

use std::collections::BTreeSet;

use redlatch_types::Digest;
use redlatch_types::limits::CHECKS_PER_REPOSITORY_MAX;
use redlatch_types::pattern::Pattern;
use redlatch_types::records::{ActorKind, CheckTermsV1, CheckV1, ConstitutionV1, Text};
use serde::{Deserialize, Serialize};

use crate::attest::check_passable;
use crate::client::request::Content;
use crate::failure::{Failure, usage};
use crate::git::full_ref;
use crate::in_force::InForce;

/// How long a check may run, unless people say otherwise.
pub const CHECK_SECONDS: u64 = 1_800;

/// A check that landings must pass.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Check {
    /// The repository. In a proposal it may be empty if the organism has only one.
    pub repository: String,
    /// Name of the check.
    pub name: String,
    /// The command.
    pub command: String,
    /// Beginnings of the names of the branches. If empty, all branches.
    #[serde(default)]
    pub refs: Vec<String>,
    /// How long the command may run, in seconds.
    pub time_limit: u64,
    /// The runners whose receipts count. In a proposal, an empty list means all runners of the repository.
    pub runners: Vec<String>,
    /// Patterns of the files and folders that define the check.
    #[serde(default)]
    pub paths: Vec<String>,
    /// The command that installs the dependencies, with the network. Empty: none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub setup: String,
    /// Patterns of the files that the setup reads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dependency_paths: Vec<String>,
    /// Patterns of the files and folders of the tests.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub test_paths: Vec<String>,
    /// Whether a landing may change or remove old tests without persons, if it still passes them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub old_tests_may_change: bool,
    /// Whether the checkout has the content of Git LFS files.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lfs: bool,
}

impl Check {
    pub(super) fn of(check: &CheckV1) -> Check {
        let texts = |list: &[Text]| list.iter().map(Text::to_string).collect();
        let terms = &check.terms;
        Check {
            repository: check.repository.to_string(),
            name: check.name.to_string(),
            command: check.command.to_string(),
            refs: texts(&check.ref_prefixes),
            time_limit: check.time_limit_seconds,
            runners: check.runners.iter().map(ToString::to_string).collect(),
            paths: texts(&check.defining_paths),
            setup: terms
                .setup_optional
                .as_ref()
                .map(Text::to_string)
                .unwrap_or_default(),
            dependency_paths: texts(&terms.dependency_paths),
            test_paths: texts(&terms.test_paths),
            old_tests_may_change: terms.old_tests_may_change,
            lfs: terms.needs_lfs,
        }
    }

    /// The record for the constitution.
    ///
    /// # Errors
    /// A sentence that names the check and the invalid value.
    pub fn record(&self) -> Result<CheckV1, String> {
        let about = |fault: &dyn std::fmt::Display| format!("check {}: {fault}", self.name);
        let text = |it: &str| Text::new(it).map_err(|fault| about(&fault));
        let all = ["refs/heads/".to_owned()];
        let refs = if self.refs.is_empty() {
            &all
        } else {
            &self.refs[..]
        };
        let paths = |list: &[String]| {
            let plain = list
                .iter()
                .map(|it| it.trim_start_matches("./").trim_end_matches('/'));
            plain.map(text).collect::<Result<Vec<_>, _>>()
        };
        let runners = self
            .runners
            .iter()
            .map(|it| it.parse().map_err(|fault| about(&fault)));
        let check = CheckV1 {
            repository: self.repository.parse().map_err(|fault| about(&fault))?,
            name: self.name.parse().map_err(|fault| about(&fault))?,
            ref_prefixes: refs
                .iter()
                .map(|it| text(&full_ref(it)))
                .collect::<Result<_, _>>()?,
            command: text(&self.command)?,
            time_limit_seconds: self.time_limit,
            runners: runners.collect::<Result<_, _>>()?,
            defining_paths: paths(&self.paths)?,
            terms: CheckTermsV1 {
                setup_optional: (!self.setup.is_empty())
                    .then(|| text(&self.setup))
                    .transpose()?,
                dependency_paths: paths(&self.dependency_paths)?,
                test_paths: paths(&self.test_paths)?,
                old_tests_may_change: self.old_tests_may_change,
                needs_lfs: self.lfs,
            },
        };
        check.validate().map_err(|fault| about(&fault))?;
        check_passable(&self.command)
            .map_err(|it| about(&format!("{}: {}", it.text, it.hint.unwrap_or_default())))?;
        Ok(check)
    }

    pub(super) fn content(&self) -> Content {
        Content::of("propose check")
            .text("repository", &self.repository)
            .text("name", &self.name)
            .text("command", &self.command)
            .texts("refs", &self.refs)
            .text("time_limit", self.time_limit)
            .texts("runners", &self.runners)
            .texts("paths", &self.paths)
            .unless("setup", &self.setup, "")
            .texts("dependency_paths", &self.dependency_paths)
            .texts("test_paths", &self.test_paths)
            .unless("old_tests_may_change", self.old_tests_may_change, "false")
            .unless("lfs", self.lfs, "false")
    }
}

/// The usual files that define what a command checks: the scripts that it names, and the settings of its programs.
pub fn usual_paths(command: &str) -> Vec<String> {
    let words = command.split(|it: char| it.is_whitespace() || ";&|()".contains(it));
    let paths = words.flat_map(|word| match word.rsplit('/').next().unwrap_or(word) {
        "make" => vec!["Makefile", "GNUmakefile", "**/*.mk"],
        "pytest" | "tox" => vec![
            "**/conftest.py",
            "pytest.*",
            ".pytest.*",
            "pyproject.toml",
            "setup.cfg",
            "tox.ini",
        ],
        "npm" | "pnpm" | "yarn" => vec!["package.json", ".npmrc"],
        "cargo" => vec![".cargo", ".config/nextest.toml", "rust-toolchain*"],
        _ if word.starts_with("./") || word.ends_with(".sh") => vec![word.trim_start_matches("./")],
        _ => Vec::new(),
    });
    let paths = paths.filter(|it| Pattern::new(it).is_ok() && !it.contains("..."));
    Vec::from_iter(BTreeSet::from_iter(paths.map(str::to_owned)))
}

/// The next constitution, with this check in place of the one of its name. Without a command, it only removes that one.
pub(super) fn amended(
    check: &Check,
    in_force: &InForce,
    now: u64,
) -> Result<ConstitutionV1, Failure> {
    let check = Check {
        repository: in_force.named_repository(&check.repository)?,
        ..check.clone()
    };
    let mut next = ConstitutionV1 {
        old_runtime_approval_digest: Digest::ZERO,
        effective_at: now,
        ..in_force.constitution.successor()
    };
    next.checks.retain(|it| {
        (it.repository.as_str(), it.name.as_str()) != (&check.repository, &check.name)
    });
    if check.command.is_empty() {
        let is_removed = next.checks != in_force.constitution.checks;
        let text = format!("{} has no check named {}", check.repository, check.name);
        return is_removed
            .then_some(next)
            .ok_or_else(|| usage(&text).hint("redlatch constitution lists the checks"));
    }
    next.checks.push(completed(check, in_force)?);
    check_usable(&next, in_force).map_err(|it| usage(&it))?;
    Ok(next)
}

/// The record of a proposed check, with the default runners and defining paths.
pub(super) fn completed(mut check: Check, in_force: &InForce) -> Result<CheckV1, Failure> {
    if check.runners.is_empty() {
        check.runners = runners(in_force, &check.repository);
    }
    if check.runners.is_empty() {
        return Err(usage(&format!("{} has no runner", check.repository))
            .hint("enrol one with redlatch enrol, and admit it"));
    }
    if check.paths.is_empty() {
        check.paths = usual_paths(&check.command);
    }
    check.record().map_err(|it| usage(&it))
}

/// The enrolled runners of a repository.
fn runners(in_force: &InForce, repository: &str) -> Vec<String> {
    let subjects = in_force
        .subjects
        .iter()
        .filter(|it| it.actor_kind == ActorKind::Runner && it.revoked_at_optional.is_none());
    let own = subjects.filter(|it| it.scopes.iter().any(|it| it.as_str() == repository));
    own.map(|it| it.subject_id.to_string()).collect()
}

/// Refuses a new check that could never pass, or that the journal would refuse without naming it.
pub(super) fn check_usable(next: &ConstitutionV1, in_force: &InForce) -> Result<(), String> {
    let is_new = |check: &&CheckV1| in_force.constitution.all_checks().all(|it| it != *check);
    for check in next.all_checks().filter(is_new) {
        let (name, repository) = (&check.name, &check.repository);
        let siblings = || next.all_checks().filter(|it| it.repository == *repository);
        let enrolled = runners(in_force, repository.as_str());
        if let Some(other) = check
            .runners
            .iter()
            .find(|it| !enrolled.contains(&it.to_string()))
        {
            return Err(format!(
                "check {name}: {other} is not an enrolled runner of {repository}"
            ));
        }
        if siblings().filter(|it| it.name == *name).count() > 1
            || siblings().count() > CHECKS_PER_REPOSITORY_MAX
        {
            return Err(format!(
                "{repository} can have {CHECKS_PER_REPOSITORY_MAX} checks, each with a name of its own"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_usual_paths_of_a_command() {
        assert_eq!(usual_paths("./ci/run && sh test.sh"), ["ci/run", "test.sh"]);
        assert_eq!(
            usual_paths("npm test;go test ./..."),
            [".npmrc", "package.json"]
        );
        assert!(usual_paths(".venv/bin/pytest -q").contains(&"**/conftest.py".to_owned()));
    }
}
