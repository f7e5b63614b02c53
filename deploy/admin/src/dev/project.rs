//! Creates a development organism for the user's own repository, as `redlatch dev --repo` asks. On a later start,
//! compares the options with the existing organism.
//!
//! The organism gets one check, and runners for it. Commits land in a protected copy of the repository, or with
//! `--relay` in the repository on its forge.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use clap::Args;
use clap::builder::RangedU64ValueParser;
use redlatch_base::Ignore;
use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, FileError};
use redlatch_client::Failure;
use redlatch_client::git::Git;
use redlatch_client::propose::{CHECK_SECONDS, Check, Protection};
use redlatch_terminal::output;
use redlatch_types::limits::RUN_PARTIES_MAX;
use redlatch_types::records::{CheckOptions, TestProtection};

use super::clone_link::{REPO_FILE, identity, is_made_for};
use super::copy::copy;
use crate::check::survey::{CheckCommands, ProjectSurvey};
use crate::found::configs::FORGE_FILE;
use crate::found::configs::verifiers::GitHost;
use crate::found::init::{self, InitOptions, RelayedRepository};
use crate::kinds::names;

use crate::services::binary;

pub(super) const DEV_CHECK_NAME: &str = "test";

/// The user's repository, and its check. On an organism that exists, each option changes it or is refused.
#[derive(Args, Default)]
pub(super) struct ProjectOptions {
    /// Make the organism for a protected copy of this repository, and start a runner for it.
    #[arg(long, value_name = "PATH_OR_URL")]
    pub(super) repo: Option<String>,
    /// The command that every landing must pass, such as "make test". Default: the usual one for the project's files.
    #[arg(long, value_name = "COMMAND")]
    check: Option<String>,
    /// The command that installs the dependencies before the check; '' for none. Default: the usual one
    /// for the project's files.
    #[arg(long, value_name = "COMMAND")]
    setup: Option<String>,
    /// A file or folder that defines the check; may be repeated. Persons decide a landing that changes one. Adds to the
    /// default: the scripts in the commands, and the settings of their programs.
    #[arg(long = "check-path", value_name = "PATTERN")]
    paths: Vec<String>,
    /// A file or folder that may change without persons although no check reads it; may be repeated. '' removes
    /// the list.
    #[arg(long = "exempt", value_name = "PATTERN")]
    exempt_paths: Vec<String>,
    /// Read which tests have passed, and let persons decide a landing after which one of them no longer does. This is the
    /// default for a new organism.
    #[arg(long)]
    report: bool,
    /// Read no report of the tests.
    #[arg(long, conflicts_with = "report")]
    no_report: bool,
    /// Give the check the content of Git LFS files in place of their pointers.
    #[arg(long)]
    lfs: bool,
    /// A host that the setup may reach, such as a package registry; may be repeated. Default: the hosts that it
    /// uses in its trial. '' learns them again.
    #[arg(long = "setup-host", value_name = "HOST[:PORT]", conflicts_with = "network")]
    setup_hosts: Vec<String>,
    /// A host that the check itself may reach; may be repeated. '' removes the list.
    #[arg(long = "host", value_name = "HOST[:PORT]", conflicts_with = "network")]
    hosts: Vec<String>,
    /// Let the check itself use the network, and not only its setup.
    #[arg(long)]
    network: bool,
    /// Take the network from the check again.
    #[arg(long, conflicts_with = "network")]
    no_network: bool,
    /// How many runners to start, each of a person of its own. An evidence rule needs 2 to measure an agent. Default: 1.
    #[arg(long, value_name = "NUMBER",
        value_parser = RangedU64ValueParser::<usize>::new().range(1..=RUN_PARTIES_MAX as u64))]
    runners: Option<usize>,
    /// Protect only the refs that begin so, such as main; may be repeated. Default: all branches and tags.
    #[arg(long, value_name = "PREFIX")]
    protect: Vec<String>,
    /// Make no copy: protect the repository on its forge, and start a relay for it.
    #[arg(long, requires_all = ["repo", "connect"])]
    pub(super) relay: bool,
    /// File with the access token with which relay and verifiers log in to the forge.
    #[arg(long, value_name = "FILE", requires = "relay")]
    token_file: Option<PathBuf>,
    /// PEM file with the authority that issued the forge's certificate. Default: the authorities of the system.
    #[arg(long, value_name = "PEM", requires = "relay")]
    authority: Option<PathBuf>,
    /// The other options of `redlatch gate connect`, such as --admin-token-file FILE.
    #[arg(last = true, value_name = "OPTIONS", requires = "relay")]
    connect: Vec<String>,
}

fn usage(text: impl Into<String>) -> Failure {
    Failure::new(ExitCode::Usage, text)
}

impl ProjectOptions {
    /// Creates the organism in an empty folder. After a failure the folder is empty again.
    ///
    /// # Errors
    /// [`Failure`] if the check is invalid, or if the repository cannot be copied.
    pub(super) fn make(&self, folder: &Path, init_options: &InitOptions) -> Result<(), Failure> {
        let Some(repo) = &self.repo else {
            self.refuse_without_runner(!init_options.agent_services.is_empty())?;
            return init::make(folder, init_options).map(drop);
        };
        // Fail early if the runner's executable is missing.
        binary("redlatch-runner")?;
        let mut init_options = init_options.clone();
        init_options.forge = self.relay.then(|| self.relayed_repository(repo)).transpose()?;
        let mut survey = ProjectSurvey::of(repo);
        let requested = self.first_check(&mut survey, init_options.repository.as_str())?;
        if self.check.is_none() {
            survey.notes().iter().for_each(|it| output::note(it));
        }
        let check = requested.clone().with_defaults();
        init_options.more_runners = self.runner_names().skip(1).collect();
        init_options.checks = vec![check.record().map_err(usage)?];
        let absolute = std::path::absolute(folder).map_err(FileError::io("find", folder))?;
        init_options.sandbox = Some(survey.sandbox(&absolute, &check, self.network, &output::reporter()));
        if let Some(protection) = self.protection(&check.repository) {
            init_options.protections = vec![protection.record().map_err(usage)?];
        }
        init::make(folder, &init_options)?;
        let copy_path = absolute.join(format!("repositories/{}.git", init_options.repository));
        if !self.relay {
            copy(repo, &copy_path, folder).inspect_err(|_| {
                std::fs::remove_dir_all(folder)
                    .and_then(|()| std::fs::create_dir(folder))
                    .ignore("the next start names what is left");
            })?;
            for warning in requested.unmatched(&Git::of_directory(&copy_path)) {
                output::note(&format!("warning: {warning}"));
            }
        }
        Ok(file::create_file(&folder.join(REPO_FILE), identity(repo).as_bytes(), Access::Public)?)
    }

    /// The options of a user who names at most the commands.
    pub(super) fn with_commands(check: Option<&str>, setup: Option<&str>) -> ProjectOptions {
        ProjectOptions { check: check.map(str::to_owned), setup: setup.map(str::to_owned), ..ProjectOptions::default() }
    }

    /// The check for a new organism: the project's own with the user's options, but still without default paths.
    pub(super) fn first_check(&self, survey: &mut ProjectSurvey, repository: &str) -> Result<Check, Failure> {
        if self.check.is_none() {
            survey.accept_guess();
        }
        let CheckCommands { command, setup } = survey.usual_commands();
        let proposed = Check {
            repository: repository.to_owned(),
            name: DEV_CHECK_NAME.to_owned(),
            command,
            setup,
            time_limit: CHECK_SECONDS,
            runners: self.runner_names().collect(),
            ..Check::default()
        };
        let requested = self.apply_to(proposed.with_options(CheckOptions::new(TestProtection::Report, None)));
        if requested.command.is_empty() {
            survey.notes().iter().for_each(|it| output::note(it));
            return Err(usage("cannot tell how the tests of the repository run")
                .hint("name the command that runs them, such as --check \"sh test.sh\""));
        }
        Ok(requested)
    }

    /// Returns the check `old` with the changes that the options ask for. If a command changes, the default paths that
    /// were derived from it are cleared, so that `with_defaults` computes them again.
    pub(super) fn apply_to(&self, old: Check) -> Check {
        let mut options = old.options();
        if self.report || self.no_report {
            options.protection = if self.report { TestProtection::Report } else { TestProtection::Scripts };
        }
        let has_usual_paths = old.paths == old.usual_paths();
        let mut check = Check { lfs: old.lfs || self.lfs, ..old.clone() };
        check.command = self.check.clone().unwrap_or(check.command);
        check.setup = self.setup.clone().unwrap_or(check.setup);
        if check.setup != old.setup {
            check.dependency_paths.clear();
        }
        if check.setup.is_empty() {
            check.setup_hosts.clear();
        }
        for (list, given) in [
            (&mut check.hosts, &self.hosts),
            (&mut check.setup_hosts, &self.setup_hosts),
            (&mut check.exempt_paths, &self.exempt_paths),
        ] {
            if !given.is_empty() {
                *list = given.iter().filter(|it| !it.is_empty()).cloned().collect();
            }
        }
        let commands_differ = check.command != old.command || check.setup != old.setup;
        if !self.paths.is_empty() || (has_usual_paths && commands_differ) {
            check.paths.clone_from(&self.paths);
        }
        check.keeps_paths &= self.paths.is_empty() && !commands_differ;
        check.cannot_fail &= !commands_differ;
        check.with_options(options)
    }

    /// Whether the user has given any option that defines the check.
    pub(super) fn defines_check(&self) -> bool {
        let has_list =
            [&self.paths, &self.hosts, &self.setup_hosts, &self.exempt_paths].iter().any(|it| !it.is_empty());
        self.check.is_some() || self.setup.is_some() || has_list || self.lfs || self.report || self.no_report
    }

    /// Whether the check may use the network. `None` if neither `--network` nor `--no-network` is given.
    pub(super) fn network(&self) -> Option<bool> {
        (self.network || self.no_network).then_some(self.network)
    }

    pub(super) fn protection(&self, repository: &str) -> Option<Protection> {
        (!self.protect.is_empty()).then(|| {
            Protection { repository: repository.to_owned(), refs: self.protect.clone(), submodules: false }.with_tags()
        })
    }

    /// For an organism without a runner: refuses the options that need a runner. Only `--repo` creates one.
    fn refuse_without_runner(&self, has_agent_services: bool) -> Result<(), Failure> {
        let is_needed = has_agent_services
            || self.defines_check()
            || self.network().is_some()
            || self.runners.is_some()
            || !self.protect.is_empty();
        if is_needed {
            Err(usage("these options need an organism that is made with --repo")
                .hint("add --repo . and choose an empty folder"))
        } else {
            Ok(())
        }
    }

    fn runner_names(&self) -> impl Iterator<Item = String> {
        names("runner").take(self.runners.unwrap_or(1))
    }

    fn relayed_repository(&self, url: &str) -> Result<RelayedRepository, Failure> {
        let absolute = |option: &Option<PathBuf>| {
            option
                .as_deref()
                .map_or(Ok(PathBuf::new()), |path| path.canonicalize().map_err(FileError::io("find", path)))
        };
        let has_login =
            url.strip_prefix("https://").and_then(|it| it.split('/').next()).is_some_and(|it| it.contains('@'));
        let last_slash = url.trim_end_matches('/').rfind('/').filter(|_| url.contains(':') && !has_login);
        let last_slash =
            last_slash.ok_or_else(|| usage("with --relay, --repo must be the URL that git clones, without a login"))?;
        let host = GitHost {
            prefix: url[..=last_slash].to_owned(),
            token_file: absolute(&self.token_file)?,
            authority: absolute(&self.authority)?,
            ..GitHost::default()
        };
        if let Some(option) = self.connect.iter().find(|argument| {
            ["--token-file", "--authority"].iter().any(|option_name| argument.starts_with(option_name))
        }) {
            return Err(usage(format!("the verifiers need {option} too")).hint("put it before the --"));
        }
        if let Some(path) = &self.token_file {
            // Only checks that the file is readable and private.
            file::read_private(path)?;
        }
        Ok(RelayedRepository { url: url.to_owned(), host })
    }

    /// With `--relay`, runs `redlatch gate connect` on this terminal, unless the git gate is already connected to its
    /// forge.
    pub(super) async fn connect(&self, folder: &Path) -> Result<(), Failure> {
        let Some(url) = self.repo.as_ref().filter(|_| self.relay) else {
            return Ok(());
        };
        if folder.join("clients/gate").join(FORGE_FILE).exists() {
            output::note(
                "the forge is connected already, so the options after -- are not used; redlatch gate connect changes them",
            );
            return Ok(());
        }
        let mut connect = tokio::process::Command::new(binary("redlatch")?);
        connect
            .env_remove("REDLATCH_CONFIG")
            .arg("--dir")
            .arg(folder)
            .args(["gate", "connect", url])
            .args(&self.connect);
        let has_command = self.connect.iter().any(|it| it.starts_with("--token-command"));
        for (option, file) in [
            ("--token-file", self.token_file.as_ref().filter(|_| !has_command)),
            ("--authority", self.authority.as_ref()),
        ] {
            connect.args(file.iter().flat_map(|it| [option.as_ref(), it.as_os_str()]));
        }
        match connect.stdout(Stdio::null()).kill_on_drop(true).status().await {
            Ok(status) if status.success() => Ok(()),
            _ => Err(Failure::new(ExitCode::Error, "the forge is not connected")
                .hint("remove the cause above, and run this command again")),
        }
    }

    /// Refuses the options that contradict the existing organism: another repository, forge or number of runners.
    pub(super) fn check_existing(&self, folder: &Path, has_agent_services: bool) -> Result<(), Failure> {
        if let Some(url) = self.repo.as_ref().filter(|_| self.relay) {
            let RelayedRepository { url, host } = self.relayed_repository(url)?;
            let configured = std::fs::read_to_string(folder.join("verifiers/v1/verifier.toml")).unwrap_or_default();
            let given = [url, host.token_file.display().to_string(), host.authority.display().to_string()];
            if let Some(other) = given.iter().find(|it| !configured.contains(*it)) {
                return Err(usage(format!("the organism in {} was made without {other}", folder.display()))
                    .hint("delete that folder, and run this command again"));
            }
        }
        let is_missing = |name: &String| !folder.join(format!("clients/{name}/runner.toml")).exists();
        let shown = folder.display();
        // Find the first runner that is missing. If that is `runner`, the organism was created without `--repo`.
        match (&self.repo, self.runner_names().find(is_missing).as_deref()) {
            (Some(_), Some("runner")) => {
                return Err(usage(format!("{shown} is not empty, and --repo needs a new organism"))
                    .hint("choose an empty folder"));
            }
            (None, Some("runner")) => return self.refuse_without_runner(has_agent_services),
            (_, Some(name)) => {
                return Err(usage(format!("the organism in {shown} has no {name}")).hint(format!(
                    "start it without --runners, and run redlatch admit {name} --new runner --repository NAME"
                )));
            }
            (_, None) => {}
        }
        let surplus_runner = self.runners.and_then(|it| names("runner").nth(it));
        if let Some(name) = surplus_runner.filter(|it| !is_missing(it)) {
            return Err(usage(format!("the organism in {shown} also has {name}")).hint("start it without --runners"));
        }
        match self.repo.as_deref().filter(|repo| !self.relay && !is_made_for(folder, repo)) {
            Some(repo) => Err(usage(format!("the organism in {shown} is made for another repository than {repo}"))
                .hint("choose an empty folder for it, or leave out --repo")),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches;
    use redlatch_types::records::ActorKind;

    use super::*;

    #[test]
    fn founds_runners_of_different_persons_and_names_a_missing_one() {
        let project = |runners: &str| {
            let words = ["dev", "--repo", ".", "--check", "true", "--runners", runners];
            let matches = ProjectOptions::augment_args(clap::Command::new("dev")).try_get_matches_from(words)?;
            ProjectOptions::from_arg_matches(&matches)
        };
        assert!(project("0").is_err() && project("9").is_err());
        let [two, three] = ["2", "3"].map(|it| project(it).expect("valid"));
        let folder = tempfile::tempdir().expect("a folder");
        let organism = folder.path().join("organism");
        let mut init_options = InitOptions::default().with_checks(Vec::new());
        init_options.more_runners = two.runner_names().skip(1).collect();
        let genesis = init::make(&organism, &init_options).expect("made");
        let runners = genesis.subjects.iter().filter(|it| it.actor_kind == ActorKind::Runner);
        assert_eq!(Vec::from_iter(runners.map(|it| it.person().as_str())), ["runner", "runner-2"]);
        std::fs::write(organism.join(REPO_FILE), identity(".")).expect("written");
        let has_agent_services = false;
        two.check_existing(&organism, has_agent_services).expect("both are services");
        let failure = three.check_existing(&organism, has_agent_services).expect_err("too few");
        assert!(failure.text.ends_with("has no runner-3"), "{failure}");
    }
}
