//! The options of `redlatch propose check`, and their conversion into the change to propose. The command defines or
//! removes a check, or changes the named settings of a check that is in force.

use clap::{Args, ValueEnum};
use redlatch_admin::check::TrialChoice;
use redlatch_client::Failure;
use redlatch_client::propose::{self, Check, CheckEdit, ProposedChange};
use redlatch_types::Name;
use redlatch_types::limits::CHECK_TRIES_MAX;

/// A named check.
#[derive(Args)]
pub(super) struct NamedCheck {
    /// Name of the check, such as test. If that check is in force, it keeps every setting that no option names. An
    /// option that may be repeated replaces its whole list, and '' returns the list to its default.
    name: Name,
    /// The command, such as "make test". Default for a new check: the project's own, with its setup.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    command: Option<String>,
    /// Remove the check.
    #[arg(long, conflicts_with = "command")]
    remove: bool,
    /// The repository. Not needed if the organism has only one.
    #[arg(long, value_name = "NAME")]
    repository: Option<Name>,
    /// The beginning of the names of its branches, such as main or release/; may be repeated. Default: all branches.
    #[arg(long = "ref", value_name = "PREFIX")]
    refs: Vec<String>,
    /// How long the command may run. Default: 1800.
    #[arg(long, value_name = "SECONDS")]
    time_limit: Option<u64>,
    /// A runner whose gate receipts count; may be repeated. Default: all runners that the repository has now.
    #[arg(long = "runner", value_name = "NAME")]
    runners: Vec<String>,
    /// A file or folder that defines the check; may be repeated. Persons decide a landing that changes one. Adds to
    /// the default: the scripts in command and setup, and the usual settings of their programs in every folder.
    #[arg(long = "path", value_name = "PATTERN")]
    paths: Vec<String>,
    /// The command that installs the dependencies, such as "npm ci". It runs before the check. ''
    /// removes the setup.
    #[arg(long, value_name = "COMMAND")]
    setup: Option<String>,
    /// A file that the setup reads; may be repeated. Runners cache the setup's result by these files. Default: the usual
    /// files of the setup's programs.
    #[arg(long = "dependency-path", value_name = "PATTERN", conflicts_with = "ci")]
    dependency_paths: Vec<String>,
    /// A host that the setup may reach, such as a package registry; may be repeated. Default: the hosts that it
    /// uses in its trial.
    #[arg(long = "setup-host", value_name = "HOST[:PORT]", conflicts_with = "ci")]
    setup_hosts: Vec<String>,
    /// A host that the command may reach; may be repeated. The default port is 443.
    #[arg(long = "host", value_name = "HOST[:PORT]", conflicts_with = "ci")]
    hosts: Vec<String>,
    #[command(flatten)]
    tests: TestOptions,
    /// A file or folder that may change without persons although no check reads it; may be repeated.
    #[arg(long = "exempt", value_name = "PATTERN", conflicts_with = "ci")]
    exempt_paths: Vec<String>,
    /// Read which tests have passed. Persons then decide a landing after which one of them no longer does. This is the
    /// default for a new check.
    #[arg(long, conflicts_with_all = ["remove", "ci"])]
    report: bool,
    /// Read no report of the tests.
    #[arg(long, conflicts_with_all = ["remove", "ci", "report"])]
    no_report: bool,
    /// How often the queue runs the check on the same files before it fails. Persons decide a later pass.
    #[arg(long, value_name = "NUMBER", conflicts_with = "remove")]
    #[arg(value_parser = clap::value_parser!(u8).range(1..=i64::from(CHECK_TRIES_MAX)))]
    tries: Option<u8>,
    /// Give the check the content of Git LFS files in place of their pointers.
    #[arg(long)]
    lfs: bool,
    /// Take this setting from the check in force; may be repeated.
    #[arg(long, value_name = "SETTING", conflicts_with = "remove")]
    unset: Vec<UnsettableSetting>,
    /// Try the check on this machine even if its commands and hosts are unchanged, and fail if no trial can run. If the
    /// check passes in an overlay of the checkout, runners use one in place of the slower copy.
    #[arg(long = "try", conflicts_with = "remove")]
    is_tried: bool,
    /// Propose the check without a trial. Its setup then reaches only the hosts that you name.
    #[arg(long, conflicts_with = "is_tried")]
    no_try: bool,
    #[command(flatten)]
    by_ci: CiOptions,
}

// The settings that an empty value cannot remove.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum UnsettableSetting {
    Tries,
    Lfs,
    OldTestsMayChange,
    Overlay,
}

// The options of a check that the forge's CI runs.
#[derive(Args)]
#[command(group = clap::ArgGroup::new("result").requires("ci").conflicts_with_all(["command", "remove"]))]
struct CiOptions {
    /// Count a result of the CI on this forge in place of a command: github or gitea.
    #[arg(long, value_name = "FORGE", requires = "result")]
    #[arg(conflicts_with_all = ["command", "remove", "setup", "lfs", "is_tried"])]
    ci: Option<String>,
    /// The workflow of GitHub Actions that must pass, such as test.yml. Name the files that it runs with --path.
    #[arg(long, value_name = "FILE", group = "result", requires = "paths")]
    workflow: Option<String>,
    /// The commit status that must pass. Name the files of its CI with --path.
    #[arg(long, value_name = "NAME", group = "result", requires_all = ["from", "paths"])]
    status: Option<String>,
    /// The check run of a GitHub App that must pass. Name the files of its CI with --path.
    #[arg(long, value_name = "NAME", group = "result", requires_all = ["from", "paths"])]
    check_run: Option<String>,
    /// The id of the account that writes the status, or of the App that writes the check run.
    #[arg(long, value_name = "ID", conflicts_with_all = ["workflow", "command", "remove"])]
    from: Option<u64>,
}

impl CiOptions {
    /// The CI result that these options select. `None` if the check is not run by the forge's CI.
    fn required_result(self) -> Option<propose::Ci> {
        let kinds = [("workflow", self.workflow), ("status", self.status), ("check_run", self.check_run)];
        let (kind, name) = kinds.into_iter().find_map(|(kind, name)| Some((kind.to_owned(), name?)))?;
        Some(propose::Ci { forge: self.ci?, kind, name, from: self.from })
    }
}

// The options about the tests of a check. This is no doc comment, because clap would print that as the help of each
// command that includes these options.
#[derive(Args)]
pub(crate) struct TestOptions {
    /// A file or folder of the tests; may be repeated. Persons decide a landing that weakens them. Adds to the usual
    /// names of tests.
    #[arg(long = "test-path", value_name = "PATTERN")]
    pub(crate) test_paths: Vec<String>,
    /// Give the check no test paths, so that a landing can remove or change any test without persons.
    #[arg(long, conflicts_with_all = ["test_paths", "old_tests_may_change"])]
    pub(crate) no_test_paths: bool,
    /// Let a landing change or remove old tests without persons, if it still passes them.
    #[arg(long)]
    pub(crate) old_tests_may_change: bool,
}

impl NamedCheck {
    pub(super) fn trial_choice(&self) -> TrialChoice {
        match (self.is_tried, self.no_try) {
            (true, _) => TrialChoice::Always,
            (_, true) => TrialChoice::Never,
            _ => TrialChoice::IfNeeded,
        }
    }

    /// The change to propose.
    pub(super) fn change(self) -> Result<ProposedChange, Failure> {
        let repository = self.repository.map(|it| it.to_string()).unwrap_or_default();
        let name = self.name.to_string();
        if self.remove {
            // A check without a command removes the check of its name.
            return Ok(ProposedChange::Check(Check { repository, name, ..Check::default() }));
        }
        // `Some(true)` sets a setting, `Some(false)` unsets it, and `None` keeps it.
        let switch =
            |is_set: bool, setting: UnsettableSetting| match (is_set, self.unset.contains(&setting)) {
                (true, true) => Err(Failure::usage("--unset removes a setting that another option sets")
                    .hint("leave out one of the two")),
                (is_set, is_unset) => Ok((is_set || is_unset).then_some(is_set)),
            };
        // Only a trial allows an overlay.
        let overlay = switch(self.is_tried, UnsettableSetting::Overlay)?.filter(|_| !self.is_tried);
        let edit = CheckEdit {
            repository,
            name,
            command: self.command,
            ci: self.by_ci.required_result(),
            refs: self.refs,
            time_limit: self.time_limit,
            runners: self.runners,
            paths: self.paths,
            setup: self.setup,
            dependency_paths: self.dependency_paths,
            setup_hosts: self.setup_hosts,
            hosts: self.hosts,
            test_paths: self.tests.test_paths,
            exempt_paths: self.exempt_paths,
            no_test_paths: self.tests.no_test_paths,
            old_tests_may_change: switch(self.tests.old_tests_may_change, UnsettableSetting::OldTestsMayChange)?,
            report: (self.report || self.no_report).then_some(self.report),
            tries: switch(self.tries.is_some(), UnsettableSetting::Tries)?.map(|_| self.tries),
            lfs: switch(self.lfs, UnsettableSetting::Lfs)?,
            overlay,
            cannot_fail: None,
        };
        Ok(ProposedChange::EditCheck(edit))
    }
}
