//! What `redlatch propose check` asks for: a new check, or other values for some settings of a check in force.
//!
//! The check keeps every setting that the edit does not name. Only what belongs to a replaced command or setup goes
//! with it: the default paths, and what a trial has found.

use redlatch_types::records::{CheckRule, ForgeCi};

use super::check::{CHECK_SECONDS, Check, Protects, amended, lacks_setup_hosts, runners};
use super::{Ci, dependency_paths};
use crate::client::request::RequestContent;
use crate::failure::Failure;
use crate::in_force::InForce;
use crate::trial_result::Trial;

/// The settings that a proposal names for a check. They have the meaning of the fields of [`Check`].
///
/// `None` and an empty list keep the setting of the check in force, and give a new check the default. Any other list
/// replaces the check's list. A list with only an empty text returns to the default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckEdit {
    /// The repository. It may be empty if the organism has only one.
    pub repository: String,
    /// Name of the check.
    pub name: String,
    /// The command. It replaces a result of the forge's CI.
    pub command: Option<String>,
    /// The result of the forge's CI. It replaces the command, and all settings that need a sandbox.
    pub ci: Option<Ci>,
    /// Prefixes of the names of the branches.
    pub refs: Vec<String>,
    /// How long the command may run, in seconds.
    pub time_limit: Option<u64>,
    /// The runners whose receipts count.
    pub runners: Vec<String>,
    /// The defining paths, besides the default ones.
    pub paths: Vec<String>,
    /// The setup. An empty text removes it, with its hosts and dependency paths.
    pub setup: Option<String>,
    /// Patterns of the files that the setup reads.
    pub dependency_paths: Vec<String>,
    /// The hosts that the setup may reach.
    pub setup_hosts: Vec<String>,
    /// The hosts that the command may reach.
    pub hosts: Vec<String>,
    /// The test paths, besides the default ones.
    pub test_paths: Vec<String>,
    /// Patterns of the files that may change although no check reads them.
    pub exempt_paths: Vec<String>,
    /// Whether the check gets no default test paths, and loses those that it has.
    pub no_test_paths: bool,
    /// Whether a landing may change old tests without persons.
    pub old_tests_may_change: Option<bool>,
    /// Whether runners read the report of the tests. They do for a new command.
    pub report: Option<bool>,
    /// How often the check may run for one tree. `Some(None)` removes the number.
    pub tries: Option<Option<u8>>,
    /// Whether the checkout has the content of Git LFS files.
    pub lfs: Option<bool>,
    /// Whether the command may get an overlay of the checkout.
    pub overlay: Option<bool>,
    /// Whether the check has passed its trial with broken sources.
    pub cannot_fail: Option<bool>,
}

impl CheckEdit {
    /// Whether the edit names no setting.
    pub fn names_nothing(&self) -> bool {
        *self == CheckEdit { repository: self.repository.clone(), name: self.name.clone(), ..CheckEdit::default() }
    }

    /// The check in force that this edit changes. `None` for a new check.
    ///
    /// # Errors
    /// [`Failure`] if the edit names no repository of the organism.
    pub fn current<'a>(&self, in_force: &'a InForce) -> Result<Option<&'a CheckRule>, Failure> {
        let repository = in_force.named_repository(&self.repository)?;
        let mut checks = in_force.constitution.checks.iter();
        Ok(checks.find(|check| check.repository.as_str() == repository && check.name.as_str() == self.name))
    }

    /// The resulting check, if it needs a trial: its command, setup or hosts are new, or its setup has no hosts. `None`
    /// also for an invalid edit, because the proposal reports that fault.
    pub fn check_to_try(&self, in_force: &InForce) -> Option<CheckRule> {
        let any_time = 0;
        // `amended` puts the edited check last.
        let new = amended(&self.applied(in_force).ok()?, in_force, any_time).ok()?.checks.pop()?;
        let is_unchanged = self.current(in_force).ok()?.is_some_and(|old| {
            (&old.command, &old.terms.setup) == (&new.command, &new.terms.setup)
                && (&old.terms.hosts, &old.terms.setup_hosts) == (&new.terms.hosts, &new.terms.setup_hosts)
        });
        (new.terms.ci.is_none() && (!is_unchanged || lacks_setup_hosts(&new))).then_some(new)
    }

    /// This edit with what the trial has found: the hosts of the setup, and whether the check can fail.
    pub(super) fn with_result_of(&self, trial: &Trial, in_force: &InForce) -> CheckEdit {
        let hosts = if trial.setup_hosts.is_empty() { &self.setup_hosts } else { &trial.setup_hosts };
        let cannot_fail = trial.cannot_fail_at(in_force.feature_level).or(self.cannot_fail);
        CheckEdit { setup_hosts: hosts.clone(), cannot_fail, ..self.clone() }
    }

    /// The check that results from this edit under the rules in force. It may still lack default paths and runners.
    pub(super) fn applied(&self, in_force: &InForce) -> Result<Check, Failure> {
        let repository = in_force.named_repository(&self.repository)?;
        let mut old = match self.current(in_force)? {
            Some(check) => Check::with_same_paths(check),
            None => Check { repository, name: self.name.clone(), time_limit: CHECK_SECONDS, ..Check::default() },
        };
        // The journal refuses a changed check that lists a revoked runner.
        let enrolled = runners(in_force, &old.repository);
        old.runners.retain(|it| enrolled.contains(it));
        let check = self.applied_to(&old);
        if check.command.is_empty() {
            let text = format!("{} has no check named {}", check.repository, check.name);
            return Err(Failure::usage(text).hint("define it with --command"));
        }
        if check.setup.is_empty() && !(check.dependency_paths.is_empty() && check.setup_hosts.is_empty()) {
            let text = format!("--dependency-path and --setup-host need a setup, and the check {} has none", self.name);
            return Err(Failure::usage(text).hint("name one with --setup"));
        }
        Ok(check)
    }

    fn applied_to(&self, old: &Check) -> Check {
        let mut check = self.with_commands(old);
        for (list, named) in [
            (&mut check.refs, &self.refs),
            (&mut check.runners, &self.runners),
            (&mut check.paths, &self.paths),
            (&mut check.dependency_paths, &self.dependency_paths),
            (&mut check.setup_hosts, &self.setup_hosts),
            (&mut check.hosts, &self.hosts),
            (&mut check.test_paths, &self.test_paths),
            (&mut check.exempt_paths, &self.exempt_paths),
        ] {
            if !named.is_empty() {
                *list = named.iter().filter(|it| !it.is_empty()).cloned().collect();
            }
        }
        check.keeps_paths &= self.paths.is_empty();
        if self.no_test_paths && self.test_paths.is_empty() {
            check.test_paths.clear();
        }
        check.no_test_paths = self.no_test_paths || (old.no_test_paths && self.test_paths.is_empty());
        let protection =
            self.report.map(|reads_report| if reads_report { Protects::Report } else { Protects::Scripts });
        Check {
            time_limit: self.time_limit.unwrap_or(check.time_limit),
            old_tests_may_change: self.old_tests_may_change.unwrap_or(check.old_tests_may_change),
            protection: protection.or(check.protection),
            tries: self.tries.unwrap_or(check.tries),
            lfs: self.lfs.unwrap_or(check.lfs),
            overlay: self.overlay.unwrap_or(check.overlay),
            cannot_fail: self.cannot_fail.unwrap_or(check.cannot_fail),
            ..check
        }
    }

    /// Returns `old` with the named command, CI result and setup, and without what belongs to those that they replace.
    fn with_commands(&self, old: &Check) -> Check {
        let mut check = old.clone();
        if self.ci.is_some() {
            check = Check {
                command: ForgeCi::COMMAND.to_owned(),
                ci: self.ci.clone(),
                setup: String::new(),
                hosts: Vec::new(),
                exempt_paths: Vec::new(),
                lfs: false,
                protection: None,
                ..check
            };
        } else if let Some(command) = &self.command {
            let is_first_command = old.command.is_empty() || old.ci.is_some();
            let protection = if is_first_command { Some(Protects::Report) } else { old.protection };
            check = Check { command: command.clone(), ci: None, protection, ..check };
        }
        if let Some(setup) = &self.setup {
            check.setup.clone_from(setup);
        }
        if check.setup.is_empty() {
            check.setup_hosts.clear();
        }
        if check.setup.is_empty()
            || (check.setup != old.setup && old.dependency_paths == dependency_paths::of_setup(&old.setup))
        {
            check.dependency_paths.clear();
        }
        if (&check.command, &check.setup, &check.ci) != (&old.command, &old.setup, &old.ci) {
            let old_defaults = old.usual_paths();
            let new_defaults = check.usual_paths();
            check.paths.retain(|path| !old_defaults.contains(path) || new_defaults.contains(path));
            check.keeps_paths = false;
            check.overlay = false;
            check.cannot_fail = false;
        }
        check
    }

    /// Has only the named settings. So a repeat has the same digest, even if the check in force has changed since.
    pub(super) fn content(&self) -> RequestContent {
        RequestContent::of("propose check")
            .unless("repository", &self.repository, "")
            .text("name", &self.name)
            .texts("command", &self.command)
            .unless("ci", serde_json::json!(self.ci), "null")
            .texts("refs", &self.refs)
            .texts("time_limit", self.time_limit)
            .texts("runners", &self.runners)
            .texts("paths", &self.paths)
            .texts("setup", &self.setup)
            .texts("dependency_paths", &self.dependency_paths)
            .texts("setup_hosts", &self.setup_hosts)
            .texts("hosts", &self.hosts)
            .texts("test_paths", &self.test_paths)
            .texts("exempt_paths", &self.exempt_paths)
            .unless("no_test_paths", self.no_test_paths, "false")
            .texts("old_tests_may_change", self.old_tests_may_change)
            .texts("report", self.report)
            .texts("tries", self.tries.map(|it| serde_json::json!(it)))
            .texts("lfs", self.lfs)
            .texts("overlay", self.overlay)
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::limits::LATEST_LEVEL;

    use super::super::usual_test_paths;
    use super::*;

    fn texts(words: &str) -> Vec<String> {
        words.split(' ').map(str::to_owned).collect()
    }

    fn edit() -> CheckEdit {
        CheckEdit { repository: "repo".to_owned(), name: "edited".to_owned(), ..CheckEdit::default() }
    }

    fn command(line: &str) -> CheckEdit {
        CheckEdit { command: Some(line.to_owned()), ..edit() }
    }

    /// Defines a check that has no default setting.
    fn unusual() -> CheckEdit {
        CheckEdit {
            refs: texts("main"),
            time_limit: Some(60),
            paths: texts("ci"),
            setup: Some("npm ci".to_owned()),
            setup_hosts: texts("a.example"),
            hosts: texts("b.example"),
            test_paths: texts("golden"),
            exempt_paths: texts("**"),
            old_tests_may_change: Some(true),
            report: Some(false),
            tries: Some(Some(2)),
            lfs: Some(true),
            overlay: Some(true),
            ..command("sh old.sh")
        }
    }

    /// The rules once persons have approved these edits, one after the other.
    fn rules_after(edits: &[CheckEdit]) -> Result<InForce, Failure> {
        let world = redlatch_kit::World::with_runner_at(LATEST_LEVEL);
        let rules = redlatch_model::view::in_force(&world.state.authority).expect("founded");
        let mut in_force = InForce::read(&rules).expect("readable");
        for edit in edits {
            in_force.constitution = amended(&edit.applied(&in_force)?, &in_force, 1)?;
        }
        Ok(in_force)
    }

    fn after(edits: &[CheckEdit]) -> Result<Check, Failure> {
        Ok(Check::of(rules_after(edits)?.constitution.checks.last().expect("a check")))
    }

    #[test]
    fn only_new_commands_or_hosts_and_a_setup_without_hosts_need_a_trial() {
        let longer = CheckEdit { time_limit: Some(90), ..edit() };
        let without_hosts = CheckEdit { setup_hosts: texts(""), ..edit() };
        for (earlier, next, is_tried) in [
            (vec![], command("make"), true),
            (vec![unusual()], command("sh old.sh"), false),
            (vec![unusual()], longer.clone(), false),
            (vec![unusual()], command("make"), true),
            (vec![unusual()], CheckEdit { setup: Some("cargo fetch".to_owned()), ..edit() }, true),
            (vec![unusual()], CheckEdit { hosts: texts("c.example"), ..edit() }, true),
            (vec![unusual(), without_hosts], longer, true),
        ] {
            assert_eq!(next.check_to_try(&rules_after(&earlier).unwrap()).is_some(), is_tried, "{next:?}");
        }
    }

    #[test]
    fn a_new_check_reads_reports_unless_the_proposal_says_otherwise() {
        assert_eq!(after(&[command("make")]).unwrap().protection, Some(Protects::Report));
        let without = CheckEdit { report: Some(false), ..command("make") };
        assert_eq!(after(&[without, command("make test")]).unwrap().protection, Some(Protects::Scripts));
    }

    #[test]
    fn a_check_keeps_what_a_proposal_does_not_name() {
        let old = after(&[unusual()]).unwrap();
        assert_eq!(old.exempt_paths, ["**"]);
        assert_eq!(after(&[unusual(), command("sh old.sh")]).unwrap(), old);
        let longer = after(&[unusual(), CheckEdit { time_limit: Some(90), ..edit() }]).unwrap();
        assert_eq!(longer, Check { time_limit: 90, ..old });
    }

    #[test]
    fn another_command_or_setup_gets_its_own_default_paths_and_no_overlay() {
        let old = after(&[unusual()]).unwrap();
        let new = after(&[unusual(), command("sh new.sh")]).unwrap();
        let has = |path: &str| new.paths.iter().any(|it| it == path);
        assert!(has("ci") && has("new.sh") && !has("old.sh"), "{:?}", new.paths);
        assert_eq!(
            Check { command: old.command.clone(), paths: old.paths.clone(), ..new },
            Check { overlay: false, ..old }
        );

        let new = after(&[unusual(), CheckEdit { setup: Some("cargo fetch".to_owned()), ..edit() }]).unwrap();
        assert_eq!(new.dependency_paths, dependency_paths::of_setup("cargo fetch"));
        assert_eq!((new.setup_hosts.len(), new.overlay), (1, false));
    }

    #[test]
    fn an_empty_value_returns_a_setting_to_its_default() {
        let removal = CheckEdit {
            refs: texts(""),
            time_limit: Some(CHECK_SECONDS),
            runners: texts(""),
            paths: texts(""),
            setup: Some(String::new()),
            hosts: texts(""),
            test_paths: texts(""),
            exempt_paths: texts(""),
            old_tests_may_change: Some(false),
            report: Some(true),
            tries: Some(None),
            lfs: Some(false),
            ..edit()
        };
        assert_eq!(after(&[unusual(), removal]).unwrap(), after(&[command("sh old.sh")]).unwrap());
        let no_tests = CheckEdit { no_test_paths: true, ..edit() };
        assert!(after(&[unusual(), no_tests, command("make")]).unwrap().test_paths.is_empty());
        assert_eq!(after(&[command("make")]).unwrap().test_paths, usual_test_paths());
    }

    #[test]
    fn a_result_of_the_ci_and_a_command_replace_each_other() {
        let ci = Ci { forge: "github".to_owned(), kind: "workflow".to_owned(), name: "a.yml".to_owned(), from: None };
        let old = Check::with_same_paths(&after(&[unusual()]).unwrap().record().unwrap());
        let by_ci = CheckEdit { ci: Some(ci), ..edit() }.applied_to(&old).with_defaults().record().unwrap();
        assert_eq!((by_ci.time_limit_seconds, by_ci.options.tries), (60, Some(2)));
        let back = command("make").applied_to(&Check::with_same_paths(&by_ci));
        assert_eq!((back.ci, back.protection, back.paths), (None, Some(Protects::Report), texts("ci")));
    }

    #[test]
    fn refuses_an_edit_of_a_missing_check_and_hosts_of_a_missing_setup() {
        let hosts = CheckEdit { setup_hosts: texts("a.example"), ..edit() };
        assert!(after(std::slice::from_ref(&hosts)).unwrap_err().text.contains("has no check named edited"));
        assert!(after(&[command("make"), hosts]).unwrap_err().text.contains("need a setup"));
    }
}
