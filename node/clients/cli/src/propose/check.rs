//! The options of `redlatch propose check`, and their conversion into the check to propose. The command either defines
//! or removes a whole check, or changes a few options of a check that is already in force.

use clap::Args;
use redlatch_client::propose::{self, CHECK_SECONDS, Check};
use redlatch_client::{ExitCode, Failure};
use redlatch_terminal::Common;
use redlatch_types::Name;
use redlatch_types::limits::CHECK_TRIES_MAX;
use redlatch_types::records::{CheckOptions, ForgeCiV1, TestProtection};

/// A named check.
#[derive(Args)]
pub(super) struct NamedCheck {
    /// Name of the check, such as test.
    name: Name,
    /// The command, such as "make test". Without it, --report, --no-report, --tries and --try change the check of this name.
    #[arg(long, required_unless_present_any = ["remove", "ci", "report", "no_report", "tries", "is_tried"], value_parser = clap::builder::NonEmptyStringValueParser::new())]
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
    /// How long the command may run.
    #[arg(long, value_name = "SECONDS", default_value_t = CHECK_SECONDS)]
    time_limit: u64,
    /// A runner whose gate receipts count; may be repeated. Default: all runners of the repository.
    #[arg(long = "runner", value_name = "NAME")]
    runners: Vec<String>,
    /// A file or folder that defines the check; may be repeated. Persons decide a landing that changes one. Adds to
    /// the default: the scripts in command and setup, and the usual settings of their programs in every folder.
    #[arg(long = "path", value_name = "PATTERN")]
    paths: Vec<String>,
    /// The command that installs the dependencies, such as "npm ci". It runs before the check, with the network.
    #[arg(long, value_name = "COMMAND")]
    setup: Option<String>,
    /// A file that the setup reads; may be repeated. Runners cache the setup's result by these files. Default: the usual
    /// files of the setup's programs.
    #[arg(long = "dependency-path", value_name = "PATTERN", requires = "setup")]
    dependency_paths: Vec<String>,
    /// A host that the setup may reach, such as a package registry; may be repeated. It then has no other network.
    #[arg(long = "setup-host", value_name = "HOST[:PORT]", requires = "setup")]
    setup_hosts: Vec<String>,
    /// A host that the command may reach; may be repeated. The default port is 443.
    #[arg(long = "host", value_name = "HOST[:PORT]", requires = "command")]
    hosts: Vec<String>,
    #[command(flatten)]
    tests: TestOptions,
    /// Read which tests have passed. Persons then decide a landing after which one of them no longer does. Default: as
    /// before, and off for a new check.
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
    /// Try the check on this machine first: on the default branch, and on a copy with broken source files. Persons see the result.
    /// If the check passes in an overlay of the checkout, runners use one in place of the slower copy.
    #[arg(long = "try", conflicts_with = "remove")]
    pub(super) is_tried: bool,
    #[command(flatten)]
    by_ci: CiOptions,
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
    fn named(self) -> Option<propose::Ci> {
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
    /// The check to propose. With `--command`, `--ci` or `--remove`, the options describe the whole check. Otherwise
    /// this fetches the check that is in force, and changes only its report and its tries.
    pub(super) async fn check(self, common: &Common) -> Result<Check, Failure> {
        let is_whole = self.command.is_some() || self.remove || self.by_ci.ci.is_some();
        let protection = if self.report {
            Some(TestProtection::Report)
        } else if self.no_report {
            Some(TestProtection::Scripts)
        } else {
            None
        };
        let tries = self.tries;
        let mut check = Check::from(self);
        if !is_whole {
            check = check_in_force(&check, common).await?;
        }
        let current_options = check.options();
        let options =
            CheckOptions::new(protection.unwrap_or(current_options.protection), tries.or(current_options.tries));
        Ok(check.with_options(options.with_overlay(current_options.allows_overlay)))
    }
}

/// Fetches the check in force that has the name and repository of `typed`. Fails if `typed` sets any other field,
/// because that setting would be ignored.
async fn check_in_force(typed: &Check, common: &Common) -> Result<Check, Failure> {
    let usage = |text: String| Failure::new(ExitCode::Usage, text);
    let Check { repository, name, .. } = typed.clone();
    if *typed != (Check { repository, name, time_limit: CHECK_SECONDS, ..Check::default() }) {
        return Err(usage("these options need --command, because they replace the whole check".to_owned()));
    }
    let rules = common.current_client("operator").await?.in_force().await?;
    let repository = rules.named_repository(&typed.repository)?;
    let mut checks = rules.constitution.checks.iter();
    let found = checks.find(|it| it.repository.as_str() == repository && it.name.as_str() == typed.name);
    let missing = || usage(format!("{repository} has no check named {}", typed.name)).hint("define it with --command");
    Ok(Check::with_same_paths(found.ok_or_else(missing)?))
}

impl From<NamedCheck> for Check {
    fn from(it: NamedCheck) -> Check {
        let ci = it.by_ci.named();
        Check {
            repository: it.repository.map(|it| it.to_string()).unwrap_or_default(),
            name: it.name.to_string(),
            command: if ci.is_some() { ForgeCiV1::COMMAND.to_owned() } else { it.command.unwrap_or_default() },
            refs: it.refs,
            time_limit: it.time_limit,
            runners: it.runners,
            paths: it.paths,
            setup: it.setup.unwrap_or_default(),
            hosts: it.hosts,
            setup_hosts: it.setup_hosts,
            dependency_paths: it.dependency_paths,
            test_paths: it.tests.test_paths,
            no_test_paths: it.tests.no_test_paths,
            old_tests_may_change: it.tests.old_tests_may_change,
            lfs: it.lfs,
            ci,
            ..Check::default()
        }
    }
}
