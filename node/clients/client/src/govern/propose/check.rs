//! A named check, as people write it in the file of the constitution.
//!
//! This module fills in a check's defaults, validates the check, and converts it to and from its record, `CheckRule`.
//!
//! A check has three lists of paths: its defining paths (the field `paths`), its dependency paths and its test paths.
//! The field `paths` also stores the check's options (test protection, tries, overlay), as marked entries at its end.

use redlatch_types::Digest;
use redlatch_types::endpoint::{self, as_typed};
use redlatch_types::limits::{CHECK_LISTED_MAX, CHECKS_PER_REPOSITORY_MAX, COVERAGE_LEVEL, STOP_LEVEL};

use redlatch_types::records::{ActorKind, CheckOptions, CheckRule, CheckTerms, Constitution, TestProtection, Text};
use serde::{Deserialize, Serialize};

use super::test_paths::usual_test_paths;
use super::{Ci, defining_paths, parse};
use crate::client::request::RequestContent;
use crate::failure::Failure;
use crate::git::Git;
use crate::in_force::InForce;
use crate::services::attest::{check_passable, ci};
use crate::trial_result::Trial;
use crate::unmatched::RulePatterns;

/// The default time limit of a check, in seconds.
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
    /// Prefixes of the names of the branches that need this check. If the list is empty, all branches need it.
    #[serde(default)]
    pub refs: Vec<String>,
    /// How long the command may run, in seconds.
    pub time_limit: u64,
    /// The runners whose receipts count. In a proposal, an empty list means all runners of the repository.
    pub runners: Vec<String>,
    /// Patterns of the files and folders that define the check. The list can end with the next three keys in another
    /// spelling, in this order: `/protection=WORD`, `/tries=NUMBER` and `/checkout=overlay`.
    #[serde(default)]
    pub paths: Vec<String>,
    /// What the check protects besides its paths and test files: `scripts`, or also the tests in its `report`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protection: Option<Protects>,
    /// How often the check may run for one tree before persons decide. Without this key it is not retried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tries: Option<u8>,
    /// Whether a runner may give the command an overlay of the checkout in place of a copy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overlay: bool,
    /// The command that installs the dependencies. Empty if the check has no setup.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub setup: String,
    /// The hosts that the command may reach, such as `example.org` or `example.org:8443`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<String>,
    /// The hosts that the setup may reach. It has no other network.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub setup_hosts: Vec<String>,
    /// Patterns of the files that the setup reads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dependency_paths: Vec<String>,
    /// Patterns of the files and folders of the tests.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub test_paths: Vec<String>,
    /// Patterns of the files that may change although no check reads them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exempt_paths: Vec<String>,
    /// Whether the check has passed its trial with broken sources. Then it counts as having tested no file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cannot_fail: bool,
    /// Whether a proposal adds no default test paths to `test_paths`.
    #[serde(skip)]
    pub no_test_paths: bool,
    /// Whether a proposal adds the default defining paths only to an empty `paths`. Persons may have shortened the list
    /// of a check that is in force.
    #[serde(skip)]
    pub keeps_paths: bool,
    /// Whether a landing may change or remove old tests without persons, if it still passes them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub old_tests_may_change: bool,
    /// Whether the checkout has the content of Git LFS files.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lfs: bool,
    /// Set if the forge's CI runs this check: names the CI result that counts. The command must then be
    /// `false # the CI of the forge runs this check`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ci: Option<Ci>,
}

/// What a check protects besides its paths and test files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Protects {
    /// The scripts that it starts, the tests in Rust's source files, and its lock files.
    Scripts,
    /// Also each test in its report.
    Report,
}

impl Check {
    /// Converts a record of the constitution into the form that people write.
    pub fn of(check: &CheckRule) -> Check {
        let texts = |list: &[Text]| list.iter().map(Text::to_string).collect();
        let terms = &check.terms;
        let plain = Check {
            repository: check.repository.to_string(),
            name: check.name.to_string(),
            command: check.command.to_string(),
            refs: texts(&check.ref_prefixes),
            time_limit: check.time_limit_seconds,
            runners: check.runners.iter().map(ToString::to_string).collect(),
            paths: texts(&check.defining_paths),
            setup: terms.setup.as_ref().map(Text::to_string).unwrap_or_default(),
            hosts: as_typed(&terms.hosts),
            setup_hosts: as_typed(&terms.setup_hosts),
            dependency_paths: texts(&terms.dependency_paths),
            test_paths: texts(&terms.test_paths),
            exempt_paths: texts(&terms.exempt_paths),
            cannot_fail: terms.cannot_fail,
            no_test_paths: false,
            keeps_paths: false,
            old_tests_may_change: terms.old_tests_may_change,
            lfs: terms.needs_lfs,
            ci: terms.ci.as_deref().map(Ci::of),
            protection: None,
            tries: None,
            overlay: false,
        };
        plain.with_options(check.options)
    }

    /// The record for the constitution.
    ///
    /// # Errors
    /// A sentence that names the check and the invalid value.
    pub fn record(&self) -> Result<CheckRule, String> {
        let with_check_name = |fault: &dyn std::fmt::Display| format!("check {}: {fault}", self.name);
        let text = |value: &str| Text::new(value).map_err(|fault| with_check_name(&fault));
        let all_branches = ["refs/heads/".to_owned()];
        let refs = if self.refs.is_empty() { &all_branches } else { &self.refs[..] };
        let paths = |list: &[String]| parse::patterns(list).map_err(|flaw| with_check_name(&flaw));
        let hosts = |list: &[String]| endpoint::parse_all(list).map_err(|fault| with_check_name(&fault));
        let runners = self.runners.iter().map(|runner| runner.parse().map_err(|fault| with_check_name(&fault)));
        let check = CheckRule {
            repository: self.repository.parse().map_err(|fault| with_check_name(&fault))?,
            name: self.name.parse().map_err(|fault| with_check_name(&fault))?,
            ref_prefixes: parse::ref_prefixes(refs).map_err(|flaw| with_check_name(&flaw))?,
            command: text(&self.command)?,
            time_limit_seconds: self.time_limit,
            runners: runners.collect::<Result<_, _>>()?,
            defining_paths: paths(&self.patterns())?,
            options: self.options(),
            terms: CheckTerms {
                setup: (!self.setup.is_empty()).then(|| text(&self.setup)).transpose()?,
                dependency_paths: paths(&self.dependency_paths)?,
                test_paths: paths(&self.test_paths)?,
                exempt_paths: paths(&self.exempt_paths)?,
                cannot_fail: self.cannot_fail,
                old_tests_may_change: self.old_tests_may_change,
                needs_lfs: self.lfs,
                hosts: hosts(&self.hosts)?,
                setup_hosts: hosts(&self.setup_hosts)?,
                ci: self.ci.as_ref().map(Ci::record).transpose().map_err(|it| with_check_name(&it))?.map(Box::new),
            },
        };
        check.validate().map_err(|fault| with_check_name(&fault))?;
        check_passable(&self.command)
            .map_err(|failure| with_check_name(&format!("{}: {}", failure.text, failure.hint.unwrap_or_default())))?;
        Ok(check)
    }

    /// The check's options: how it protects its tests, how many tries it gets, and whether it may run in an overlay.
    pub fn options(&self) -> CheckOptions {
        let in_paths = CheckOptions::take_from(&mut self.paths.clone());
        let protection = match self.protection {
            Some(Protects::Scripts) => TestProtection::Scripts,
            Some(Protects::Report) => TestProtection::Report,
            None => in_paths.protection,
        };
        CheckOptions {
            protection,
            tries: self.tries.or(in_paths.tries),
            allows_overlay: self.overlay || in_paths.allows_overlay,
        }
    }

    /// The check with these options.
    #[must_use]
    pub fn with_options(self, options: CheckOptions) -> Check {
        let protection = match options.protection {
            TestProtection::Paths => None,
            TestProtection::Scripts => Some(Protects::Scripts),
            TestProtection::Report => Some(Protects::Report),
        };
        Check { paths: self.patterns(), protection, tries: options.tries, overlay: options.allows_overlay, ..self }
    }

    /// The defining paths without the options.
    fn patterns(&self) -> Vec<String> {
        let mut patterns = self.paths.clone();
        CheckOptions::take_from(&mut patterns);
        patterns
    }

    /// The check in force, for a proposal that changes none of its paths.
    pub fn with_same_paths(check: &CheckRule) -> Check {
        Check { no_test_paths: true, keeps_paths: true, ..Check::of(check) }
    }

    /// The check with what its trial has found: the hosts of a setup that had none, and whether the check can fail.
    #[must_use]
    pub fn with_result_of(mut self, trial: &Trial, feature_level: u64) -> Check {
        if self.setup_hosts.is_empty() {
            self.setup_hosts.clone_from(&trial.setup_hosts);
        }
        Check { cannot_fail: trial.cannot_fail_at(feature_level).unwrap_or(self.cannot_fail), ..self }
    }

    /// Adds the default defining paths and test paths to the typed ones, and fills an empty list of dependency paths.
    #[must_use]
    pub fn with_defaults(mut self) -> Check {
        if self.patterns().is_empty() || !self.keeps_paths {
            let missing = Vec::from_iter(self.usual_paths().into_iter().filter(|it| !self.paths.contains(it)));
            // Insert after the patterns, because the options end the list.
            let end = self.patterns().len();
            self.paths.splice(end..end, missing);
        }
        if self.dependency_paths.is_empty() {
            self.dependency_paths = super::dependency_paths::of_setup(&self.setup);
        }
        if !self.no_test_paths {
            let missing = Vec::from_iter(usual_test_paths().into_iter().filter(|it| !self.test_paths.contains(it)));
            self.test_paths.extend(missing);
        }
        self
    }

    /// The default defining paths, for the command and the setup.
    pub fn usual_paths(&self) -> Vec<String> {
        self.ci.as_ref().map_or_else(|| defining_paths::of_commands(&self.command, &self.setup), Ci::paths)
    }

    /// Returns a sentence for each typed pattern and prefix that matches nothing in the repository `git` today.
    pub fn unmatched(&self, git: &Git) -> Vec<String> {
        self.definition().unmatched(git, ".").unwrap_or_default()
    }

    /// Returns the typed prefixes and patterns, so that the caller can find those that match nothing.
    ///
    /// Default patterns are left out, because most of them match nothing in any one project.
    pub(super) fn definition(&self) -> RulePatterns {
        let defaults =
            [self.usual_paths(), usual_test_paths(), super::dependency_paths::of_setup(&self.setup)].concat();
        let defining = self.patterns();
        let patterns = defining.iter().chain(&self.dependency_paths).chain(&self.test_paths);
        RulePatterns {
            repository: self.repository.clone(),
            name: format!("check {}", self.name),
            prefixes: self.refs.clone(),
            patterns: patterns.filter(|it| !defaults.contains(it)).cloned().collect(),
            ignores_case: true,
            is_guard: true,
            old_prefixes: Vec::new(),
        }
    }

    pub(super) fn content(&self) -> RequestContent {
        RequestContent::of("propose check")
            .text("repository", &self.repository)
            .text("name", &self.name)
            .text("command", &self.command)
            .texts("refs", &self.refs)
            .text("time_limit", self.time_limit)
            .texts("runners", &self.runners)
            .texts("paths", [self.patterns(), self.options().as_paths()].concat())
            .unless("setup", &self.setup, "")
            .texts("hosts", &self.hosts)
            .texts("setup_hosts", &self.setup_hosts)
            .texts("dependency_paths", &self.dependency_paths)
            .texts("test_paths", &self.test_paths)
            .texts("exempt_paths", &self.exempt_paths)
            .unless("cannot_fail", self.cannot_fail, "false")
            .unless("no_test_paths", self.no_test_paths, "false")
            .unless("old_tests_may_change", self.old_tests_may_change, "false")
            .unless("lfs", self.lfs, "false")
            .unless("ci", serde_json::json!(self.ci), "null")
    }
}

/// Whether the check has a setup, but lists no hosts for it. Such a setup has no network until a trial learns them.
pub fn lacks_setup_hosts(check: &CheckRule) -> bool {
    check.terms.setup.is_some() && check.terms.setup_hosts.is_empty()
}

/// Returns the next constitution, in which `check` is added or replaces the check of the same name.
///
/// If `check` has no command and no `ci`, the check of that name is removed instead.
pub(super) fn amended(check: &Check, in_force: &InForce, now: u64) -> Result<Constitution, Failure> {
    let check = Check { repository: in_force.named_repository(&check.repository)?, ..check.clone() };
    let mut next = Constitution {
        old_runtime_approval_digest: Digest::ZERO,
        effective_at: now,
        ..in_force.constitution.successor()
    };
    next.checks.retain(|old| (old.repository.as_str(), old.name.as_str()) != (&check.repository, &check.name));
    if check.command.is_empty() && check.ci.is_none() {
        if next.checks == in_force.constitution.checks {
            let text = format!("{} has no check named {}", check.repository, check.name);
            return Err(Failure::usage(text).hint("redlatch constitution lists the checks"));
        }
        return Ok(next);
    }
    next.checks.push(completed(check, in_force)?);
    check_usable(&next, in_force).map_err(Failure::usage)?;
    Ok(next)
}

/// The record of a proposed check, with the default runners, defining paths, test paths and protection.
pub(super) fn completed(mut check: Check, in_force: &InForce) -> Result<CheckRule, Failure> {
    // A trial may follow, so refuse before it and not only with the proposal.
    in_force.check_not_held()?;
    if check.runners.is_empty() {
        check.runners = runners(in_force, &check.repository);
    }
    if check.runners.is_empty() {
        return Err(Failure::usage(format!("{} has no runner", check.repository))
            .hint("enrol one with redlatch enrol, and admit it"));
    }
    let mut options = check.options();
    if options.protection == TestProtection::Paths && check.ci.is_none() {
        // `Paths` is the value if the user has chosen no protection. Raise it to `Scripts`, or keep the higher
        // protection of the check in force, so that proposing a check again does not drop `Report` by an oversight.
        let mut checks_in_force = in_force.constitution.all_checks();
        let replaced =
            checks_in_force.find(|old| old.repository.as_str() == check.repository && old.name.as_str() == check.name);
        options.protection =
            replaced.map_or(TestProtection::Scripts, |old| old.options.protection.max(TestProtection::Scripts));
        check = check.with_options(options);
    }
    check.with_defaults().record().map_err(Failure::usage)
}

/// The enrolled runners of a repository.
pub(super) fn runners(in_force: &InForce, repository: &str) -> Vec<String> {
    let enrolled = in_force
        .subjects
        .iter()
        .filter(|subject| subject.actor_kind == ActorKind::Runner && subject.revoked_at.is_none());
    let of_repository = enrolled.filter(|runner| runner.scopes.iter().any(|scope| scope.as_str() == repository));
    of_repository.map(|it| it.subject_id.to_string()).collect()
}

/// Fails if a new or changed check in `next` could never pass, or if the journal would refuse it. The journal's own
/// refusal would not name the check.
pub(super) fn check_usable(next: &Constitution, in_force: &InForce) -> Result<(), String> {
    let is_new = |check: &&CheckRule| in_force.constitution.all_checks().all(|it| it != *check);
    for check in next.all_checks().filter(is_new) {
        let name = &check.name;
        let repository = &check.repository;
        let siblings = || next.all_checks().filter(|it| it.repository == *repository);
        if check.terms.ci.is_some() && next.protection_of(repository).covers(ci::BRANCHES) {
            return Err(format!(
                "check {name}: runners must push to {}: protect fewer refs, as with redlatch propose protect main",
                ci::BRANCHES
            ));
        }
        if check.terms.test_paths.len() > CHECK_LISTED_MAX && in_force.feature_level < STOP_LEVEL {
            return Err(format!(
                "check {name}: so many test paths need feature level {STOP_LEVEL}: run redlatch raise-level"
            ));
        }
        if !check.terms.exempt_paths.is_empty() && in_force.feature_level < COVERAGE_LEVEL {
            return Err(format!(
                "check {name}: exempt files need feature level {COVERAGE_LEVEL}: run redlatch raise-level"
            ));
        }
        let enrolled = runners(in_force, repository.as_str());
        if let Some(other) = check.runners.iter().find(|runner| !enrolled.contains(&runner.to_string())) {
            return Err(format!("check {name}: {other} is not an enrolled runner of {repository}"));
        }
        if siblings().filter(|it| it.name == *name).count() > 1 || siblings().count() > CHECKS_PER_REPOSITORY_MAX {
            return Err(format!(
                "{repository} can have {CHECKS_PER_REPOSITORY_MAX} checks, each with a name of its own"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::limits::{LATEST_LEVEL, WORK_LEVEL};

    use super::*;

    fn check() -> Check {
        Check {
            repository: "demo".to_owned(),
            name: "test".to_owned(),
            command: "make".to_owned(),
            time_limit: 1,
            runners: vec!["runner".to_owned()],
            setup: "./install".to_owned(),
            ..Check::default()
        }
    }

    #[test]
    fn refuses_a_prefix_or_pattern_that_can_never_match() {
        let lists: [fn(&mut Check) -> &mut Vec<String>; 4] =
            [|it| &mut it.refs, |it| &mut it.paths, |it| &mut it.dependency_paths, |it| &mut it.test_paths];
        for list in lists {
            let mut check = check();
            list(&mut check).push("{a,b}".to_owned());
            let fault = check.record().expect_err("braces");
            assert!(fault.ends_with(r#"write "a" and "b""#), "{fault}");
        }
    }

    #[test]
    fn typed_paths_add_to_the_defaults_and_a_check_in_force_keeps_its_own() {
        let typed = Check { paths: vec!["ci".to_owned()], ..check() };
        let paths = typed.clone().with_defaults().paths;
        assert_eq!(paths, [vec!["ci".to_owned()], typed.usual_paths()].concat());
        let in_force = typed.record().expect("valid");
        let again = Check::with_same_paths(&in_force).with_defaults();
        assert_eq!([again.paths, again.test_paths], [typed.paths, Vec::new()]);
    }

    #[test]
    fn names_the_typed_paths_that_match_nothing() {
        let folder = tempfile::tempdir().expect("a folder");
        let git = crate::unmatched::tests::repository(folder.path());
        let check = Check { paths: ["src", "**/*.mk", "cj"].map(str::to_owned).to_vec(), ..check() };
        assert_eq!(check.unmatched(&git), ["check test: \"cj\" matches no file on refs/heads/main today"]);
    }

    #[test]
    fn gives_a_check_the_usual_test_paths_and_refuses_it_in_a_held_organism() {
        let proposed = |level, test_paths: &[&str], no_test_paths| {
            let world = redlatch_kit::World::with_runner_at(level);
            let rules = redlatch_model::view::in_force(&world.state.authority).expect("founded");
            let check = Check {
                repository: "repo".to_owned(),
                setup: String::new(),
                test_paths: test_paths.iter().map(ToString::to_string).collect(),
                no_test_paths,
                ..check()
            };
            let next = amended(&check, &InForce::read(&rules).expect("readable"), 1);
            next.map(|it| it.checks[0].terms.test_paths.len()).map_err(|it| it.text)
        };
        assert_eq!(proposed(LATEST_LEVEL, &[], false), Ok(usual_test_paths().len()));
        assert_eq!(proposed(LATEST_LEVEL, &["a", "b", "c", "d"], false), Ok(usual_test_paths().len() + 4));
        assert_eq!(proposed(LATEST_LEVEL, &[], true), Ok(0));
        assert!(proposed(WORK_LEVEL - 1, &[], false).is_err_and(|it| it.contains("feature_level")));
    }
}
