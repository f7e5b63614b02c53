//! Makes a development organism for the user's own repository: a gated copy or a relay, a named check, and a runner.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use clap::Args;
use clap::builder::RangedU64ValueParser;
use redlatch_client::git::Git;
use redlatch_client::propose::{CHECK_SECONDS, Check, Protection, usual_paths};
use redlatch_client::{Failure, environment};
use redlatch_link::exit::ExitCode;
use redlatch_link::file::{self, FileError};
use redlatch_terminal::output;
use redlatch_types::limits::RUN_PARTIES_MAX;

use super::FORGE_FILE;
use super::copy::copy;
use crate::found::init::runner::Sandbox;
use crate::found::init::verifiers::GitHost;
use crate::found::init::{self, Shape};
use crate::found::provider::WORKER;
use crate::services::binary;

/// The user's repository, and its check.
#[derive(Args)]
pub(super) struct Project {
    /// Make the new organism for a gated copy of this repository, and start a runner for it.
    #[arg(long, value_name = "PATH_OR_URL", requires = "check")]
    repo: Option<String>,
    /// The command that every landing must pass, such as "make test".
    #[arg(long, value_name = "COMMAND", requires = "repo")]
    check: Option<String>,
    /// A file or folder that defines the check; may be repeated. Persons decide a landing that changes one. Default: the
    /// scripts in the command, and the usual settings of make, pytest, npm and cargo.
    #[arg(long = "check-path", value_name = "PATTERN", requires = "check")]
    paths: Vec<String>,
    /// Let the check use the network, for example to install dependencies.
    #[arg(long, requires = "check")]
    network: bool,
    /// How many runners to start, each of a person of its own. An evidence rule needs 2 to measure an agent.
    #[arg(long, value_name = "NUMBER", default_value_t = 1, requires = "check",
        value_parser = RangedU64ValueParser::<usize>::new().range(1..=RUN_PARTIES_MAX as u64))]
    runners: usize,
    /// Protect only the refs that begin so, such as main; may be repeated. Default: all branches and tags.
    #[arg(long, value_name = "PREFIX", requires = "repo")]
    protect: Vec<String>,
    /// Make no copy: protect the repository on its forge, and start a relay for it.
    #[arg(long, requires_all = ["repo", "connect"])]
    relay: bool,
    /// File with the token with which relay and verifiers log in to the forge.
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

impl Project {
    /// Creates the organism in an empty folder. After a failure the folder is empty again.
    ///
    /// # Errors
    /// [`Failure`] if the check is invalid, or if the repository cannot be copied.
    pub(super) fn make(&self, folder: &Path, shape: &Shape) -> Result<(), Failure> {
        let (Some(repo), Some(command)) = (&self.repo, &self.check) else {
            return init::make(folder, shape).map(drop);
        };
        binary("redlatch-runner")?;
        let check = Check {
            repository: shape.repository.to_string(),
            name: "test".to_owned(),
            command: command.clone(),
            refs: Vec::new(),
            time_limit: CHECK_SECONDS,
            runners: self.runner_names().collect(),
            paths: if self.paths.is_empty() {
                usual_paths(command)
            } else {
                self.paths.clone()
            },
            ..Check::default()
        };
        let mut shape = shape.clone();
        shape.more_runners = self.runner_names().skip(1).collect();
        shape.checks = vec![check.record().map_err(usage)?];
        let absolute = std::path::absolute(folder).map_err(FileError::io("find", folder))?;
        shape.sandbox = Some(self.sandbox(command, &absolute));
        if !self.protect.is_empty() {
            let protection = Protection {
                repository: check.repository.clone(),
                refs: self.protect.clone(),
                submodules: false,
            };
            shape.protections = vec![protection.record().map_err(usage)?];
        }
        shape.forge = self.relay.then(|| self.forge(repo)).transpose()?;
        init::make(folder, &shape)?;
        let gated = absolute.join(format!("repositories/{}.git", shape.repository));
        if !self.relay {
            copy(repo, &gated, folder).inspect_err(|_| {
                let _ = std::fs::remove_dir_all(folder).and_then(|()| std::fs::create_dir(folder));
            })?;
        }
        if shape.crew.iter().any(|(_, role)| *role == WORKER) {
            let head = Git::of_directory(&gated).line(&["symbolic-ref", "--short", "HEAD"]);
            super::crew::write_brief(folder, head.as_deref().unwrap_or("main"), command)?;
        }
        if !check.paths.is_empty() {
            output::note(&format!(
                "persons decide a landing that changes the check: {}",
                check.paths.join(", ")
            ));
        }
        Ok(())
    }

    fn runner_names(&self) -> impl Iterator<Item = String> {
        super::crew::names("runner").take(self.runners)
    }

    /// The URL of a repository on a forge, and the verifiers' login there.
    fn forge(&self, url: &str) -> Result<(String, GitHost), Failure> {
        let absolute = |it: &Option<PathBuf>| {
            it.as_deref().map_or(Ok(PathBuf::new()), |it| {
                it.canonicalize().map_err(FileError::io("find", it))
            })
        };
        let has_login = url
            .strip_prefix("https://")
            .and_then(|it| it.split('/').next())
            .is_some_and(|it| it.contains('@'));
        let prefix = url
            .trim_end_matches('/')
            .rfind('/')
            .filter(|_| url.contains(':') && !has_login);
        let prefix = prefix.ok_or_else(|| {
            usage("with --relay, --repo must be the URL that git clones, without a login")
        })?;
        let host = GitHost {
            prefix: url[..=prefix].to_owned(),
            token_file: absolute(&self.token_file)?,
            authority: absolute(&self.authority)?,
            ..GitHost::default()
        };
        if let Some(option) = self.connect.iter().find(|it| {
            ["--token-file", "--authority"]
                .iter()
                .any(|own| it.starts_with(own))
        }) {
            return Err(
                usage(format!("the verifiers need {option} too")).hint("put it before the --")
            );
        }
        self.token_file
            .iter()
            .try_for_each(|it| file::read_private(it).map(drop))?;
        Ok((url.to_owned(), host))
    }

    /// Runs `redlatch gate connect` on this terminal, unless the gate has its forge already.
    pub(super) async fn connect(&self, folder: &Path) -> Result<(), Failure> {
        let Some(url) = self
            .repo
            .as_ref()
            .filter(|_| self.relay && !folder.join("clients/gate").join(FORGE_FILE).exists())
        else {
            return Ok(());
        };
        let mut connect = tokio::process::Command::new(binary("redlatch")?);
        connect
            .env_remove("REDLATCH_CONFIG")
            .arg("--dir")
            .arg(folder)
            .args(["gate", "connect", url])
            .args(&self.connect);
        let has_command = self
            .connect
            .iter()
            .any(|it| it.starts_with("--token-command"));
        for (option, file) in [
            (
                "--token-file",
                self.token_file.as_ref().filter(|_| !has_command),
            ),
            ("--authority", self.authority.as_ref()),
        ] {
            connect.args(file.iter().flat_map(|it| [option.as_ref(), it.as_os_str()]));
        }
        match connect
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .status()
            .await
        {
            Ok(status) if status.success() => Ok(()),
            _ => Err(Failure::new(ExitCode::Error, "the forge is not connected")
                .hint("remove the cause above, and run this command again")),
        }
    }

    /// Refuses the options for an organism that exists and has too few runners or another forge, because they would do nothing.
    pub(super) fn check_existing(&self, folder: &Path) -> Result<(), Failure> {
        if let Some(url) = self.repo.as_ref().filter(|_| self.relay) {
            let (url, host) = self.forge(url)?;
            let configured = std::fs::read_to_string(folder.join("verifiers/v1/verifier.toml"))
                .unwrap_or_default();
            let given = [
                url,
                host.token_file.display().to_string(),
                host.authority.display().to_string(),
            ];
            if let Some(other) = given.iter().find(|it| !configured.contains(*it)) {
                return Err(usage(format!(
                    "the organism in {} was made without {other}",
                    folder.display()
                ))
                .hint("delete that folder, and run this command again"));
            }
        }
        let is_missing =
            |name: &String| !folder.join(format!("clients/{name}/runner.toml")).exists();
        match (&self.repo, self.runner_names().find(is_missing).as_deref()) {
            (Some(_), Some("runner")) => Err(usage(format!(
                "{} is not empty, and --repo needs a new organism",
                folder.display()
            ))
            .hint("choose an empty folder")),
            (Some(_), Some(name)) => Err(usage(format!("the organism in {} has no {name}", folder.display()))
                .hint(format!("start it without --runners, and run redlatch admit {name} --new runner --repository NAME"))),
            (Some(_), None) => {
                output::note(
                    "the organism exists and keeps its repository and its check; redlatch propose check changes a check",
                );
                Ok(())
            }
            (None, _) => Ok(()),
        }
    }

    /// A sandbox that has the programs of this user's `PATH`.
    fn sandbox(&self, command: &str, organism: &Path) -> Sandbox {
        let home = PathBuf::from(environment::variable("HOME").unwrap_or_default());
        let folders = std::env::split_paths(&environment::variable("PATH").unwrap_or_default())
            .collect::<Vec<_>>();
        let folders: Vec<PathBuf> = folders
            .into_iter()
            .filter(|it| it.is_absolute() && it.is_dir())
            .collect();
        let path = std::env::join_paths(&folders).unwrap_or_default();
        let mut sandbox = Sandbox {
            network: self.network,
            ..Sandbox::default()
        };
        let mut set = |name: &str, value: &OsStr| {
            sandbox
                .environment
                .insert(name.to_owned(), value.to_string_lossy().into_owned())
        };
        set("PATH", &path);
        let mut found: Vec<PathBuf> = folders
            .iter()
            .flat_map(|it| installation(it, &home))
            .collect();
        for (name, default, parts) in [
            ("RUSTUP_HOME", ".rustup", &[""][..]),
            ("PYENV_ROOT", ".pyenv", &[""]),
            ("CARGO_HOME", ".cargo", &["registry", "git"]),
        ] {
            let folder = environment::variable(name).map_or(home.join(default), PathBuf::from);
            // With the network, cargo fills a home folder of its own.
            if folder.is_dir() && !(name == "CARGO_HOME" && self.network) {
                set(name, folder.as_os_str());
                found.extend(parts.iter().map(|it| folder.join(it)));
            }
        }
        let is_cargo = command.split_whitespace().any(|it| it == "cargo");
        if is_cargo {
            set("CARGO_TARGET_DIR", "$HOME/target".as_ref());
            set("CARGO_NET_OFFLINE", (!self.network).to_string().as_ref());
        }
        sandbox.cache = is_cargo || self.network;
        sandbox.toolchains = outermost(found, |it| {
            !organism.starts_with(it) && !home.starts_with(it)
        });
        sandbox
    }
}

/// What the programs in a folder of `PATH` need: the folder, the libraries beside it, and what its links point to.
fn installation(folder: &Path, home: &Path) -> Vec<PathBuf> {
    let with_parent = |folder: &Path| {
        let is_part = ["bin", "shims"].iter().any(|it| folder.ends_with(it));
        // These folders also hold credentials.
        let is_private =
            |it: &&Path| *it == home || it.ends_with(".cargo") || it.ends_with(".local");
        match folder.parent().filter(|_| is_part) {
            Some(parent) if is_private(&parent) => vec![folder.to_owned(), parent.join("lib")],
            Some(parent) => vec![folder.to_owned(), parent.to_owned()],
            None => vec![folder.to_owned()],
        }
    };
    // The interpreter of a virtual environment is a link to another installation.
    let interpreter = folder.join("python3").canonicalize().ok();
    let other = interpreter
        .iter()
        .filter_map(|it| it.parent())
        .flat_map(with_parent);
    with_parent(folder).into_iter().chain(other).collect()
}

/// The existing and allowed folders outside the system's own, without those that lie in another one.
pub(super) fn outermost(folders: Vec<PathBuf>, is_allowed: impl Fn(&Path) -> bool) -> Vec<PathBuf> {
    let is_system = |it: &PathBuf| {
        ["/usr", "/bin", "/sbin", "/lib"]
            .iter()
            .any(|system| it.starts_with(system))
    };
    let plain = folders
        .iter()
        .map(|it| it.components().collect::<PathBuf>());
    let folders: BTreeSet<PathBuf> = plain
        .filter(|it| it.exists() && !is_system(it) && is_allowed(it))
        .collect();
    let is_outermost = |it: &&PathBuf| !it.ancestors().skip(1).any(|above| folders.contains(above));
    folders.iter().filter(is_outermost).cloned().collect()
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches;
    use redlatch_types::records::ActorKind;

    use super::*;

    #[test]
    fn founds_runners_of_different_persons_and_names_a_missing_one() {
        let project = |runners: &str| {
            let words = [
                "dev",
                "--repo",
                ".",
                "--check",
                "true",
                "--runners",
                runners,
            ];
            let matches =
                Project::augment_args(clap::Command::new("dev")).try_get_matches_from(words)?;
            Project::from_arg_matches(&matches)
        };
        assert!(project("0").is_err() && project("9").is_err());
        let [two, three] = ["2", "3"].map(|it| project(it).expect("valid"));
        let folder = tempfile::tempdir().expect("a folder");
        let organism = folder.path().join("organism");
        let mut shape = Shape::default().with_checks(Vec::new());
        shape.more_runners = two.runner_names().skip(1).collect();
        let genesis = init::make(&organism, &shape).expect("made");
        let runners = genesis
            .subjects
            .iter()
            .filter(|it| it.actor_kind == ActorKind::Runner);
        assert_eq!(
            Vec::from_iter(runners.map(|it| it.person().as_str())),
            ["runner", "runner-2"]
        );
        two.check_existing(&organism).expect("both are services");
        let failure = three.check_existing(&organism).expect_err("too few");
        assert!(failure.text.ends_with("has no runner-3"), "{failure}");
    }

    #[test]
    fn finds_whole_installations_but_no_folder_with_credentials() {
        let home = tempfile::tempdir().expect("a folder");
        let inside = |name: &str| home.path().join(name);
        let path = [".cargo/bin", ".local/bin", "venv/bin", "venv/tools", "bin"].map(inside);
        path.iter()
            .for_each(|it| std::fs::create_dir_all(it).expect("made"));
        let found = path
            .iter()
            .flat_map(|it| installation(it, home.path()))
            .chain(["/usr/bin".into()]);
        assert_eq!(
            outermost(found.collect(), |_| true),
            [".cargo/bin", ".local/bin", "bin", "venv"].map(inside)
        );
    }
}
