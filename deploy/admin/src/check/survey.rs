//! Reads the files on the default branch of the user's project, to derive the commands and the sandbox of its check.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use redlatch_client::git::{Git, USUAL_DEFAULTS};
use redlatch_client::propose::Check;
use redlatch_client::{Reporter, environment, escape};
use redlatch_project::{
    DetectedProject, InstalledNames, JobOrigin, Omission, OmissionReason, ProjectCommands, ProjectFiles,
};
use redlatch_types::records::TEXT_LEN_MAX;

use super::toolchains::UserMachine;
use crate::found::configs::runner::SandboxSection;

/// How many omissions a note names for one reason.
const LISTED_MAX: usize = 6;
/// How many characters of a command a note shows.
const SHOWN_CHARS_MAX: usize = 80;

/// What was found on the default branch of a project. A repository that cannot be read gives an empty survey.
#[derive(Default)]
pub(crate) struct ProjectSurvey {
    pub(crate) commands: ProjectCommands,
    /// The job of a CI file from which the commands come.
    origin: Option<JobOrigin>,
    omissions: Vec<Omission>,
    /// Commands for a project without a build file. They may be wrong, so they need a trial.
    guess: Option<ProjectCommands>,
    names: InstalledNames,
    /// Those of the user's clone.
    work_trees: Vec<PathBuf>,
}

/// The commands of a check. An empty text means no command.
#[derive(Default)]
pub(crate) struct CheckCommands {
    pub(crate) command: String,
    pub(crate) setup: String,
}

impl ProjectSurvey {
    /// Surveys the repository at a path or URL. A URL is cloned into a temporary folder.
    pub(crate) fn of(repo: &str) -> ProjectSurvey {
        if Path::new(repo).is_dir() {
            let git = Git::in_folder(Path::new(repo));
            return ProjectSurvey { work_trees: work_trees(&git), ..ProjectSurvey::of_clone(&git) };
        }
        let cloned = tempfile::tempdir().ok().and_then(|folder| {
            let clone = [
                "clone",
                "-q",
                "--bare",
                "--depth=1",
                "--template=",
                "--end-of-options",
                repo,
                folder.path().to_str()?,
            ];
            Git::in_folder(Path::new(".")).for_remote().run(&clone).ok()?;
            Some(ProjectSurvey::of_clone(&Git::of_directory(folder.path())))
        });
        // The current folder may be a clone of that URL. Its remote may use another protocol, so compare only the last
        // part of the URLs.
        let here = Git::in_folder(Path::new("."));
        let name = |url: &str| url.trim_end_matches('/').trim_end_matches(".git").rsplit('/').next().map(str::to_owned);
        let urls = here.line(&["config", "--get-regexp", r"^remote\..*\.url$"]).unwrap_or_default();
        let is_clone = urls.lines().any(|it| name(it) == name(repo));
        ProjectSurvey {
            work_trees: if is_clone { work_trees(&here) } else { Vec::new() },
            ..cloned.unwrap_or_default()
        }
    }

    fn of_clone(git: &Git) -> ProjectSurvey {
        let tracked = git.line(&["symbolic-ref", "refs/remotes/origin/HEAD"]).unwrap_or_default();
        let usual = USUAL_DEFAULTS.map(|it| format!("refs/heads/{it}"));
        // The candidates for the default branch, best first: the local branch that `origin/HEAD` names, its remote
        // branch, the usual names, and HEAD. The first candidate that exists is read.
        let branches =
            [&[tracked.replacen("remotes/origin", "heads", 1), tracked][..], &usual, &["HEAD".to_owned()]].concat();
        let branch = branches.iter().find(|branch| git.run(&["cat-file", "-e", &format!("{branch}^{{tree}}")]).is_ok());
        // Fall back to HEAD, because a partial clone has file contents only for the branch that is checked out.
        branch.map(|branch| ProjectSurvey::of_files(git, branch, "HEAD")).unwrap_or_default()
    }

    /// Surveys one commit of a clone.
    pub(crate) fn of_commit(git: &Git, commit: &str) -> ProjectSurvey {
        ProjectSurvey { work_trees: work_trees(git), ..ProjectSurvey::of_files(git, commit, commit) }
    }

    /// Surveys the files of `commit`. If the clone lacks the content of a file, reads the file in `fallback`.
    fn of_files(git: &Git, commit: &str, fallback: &str) -> ProjectSurvey {
        let listed = git.run(&["ls-tree", "-r", "-z", "--full-tree", "--name-only", commit]).unwrap_or_default();
        let listed = String::from_utf8_lossy(&listed);
        let read = |path: &str| {
            let content = [commit, fallback]
                .iter()
                .find_map(|revision| git.run(&["cat-file", "blob", &format!("{revision}:{path}")]).ok());
            String::from_utf8_lossy(&content.unwrap_or_default()).into_owned()
        };
        let folders = environment::variable("PATH").unwrap_or_default();
        let files = ProjectFiles {
            paths: &BTreeSet::from_iter(listed.split_terminator('\0').map(str::to_owned)),
            read: &read,
            has_program: &|name| std::env::split_paths(&folders).any(|it| it.join(name).is_file()),
            python_version: &python_version,
            command_len_max: TEXT_LEN_MAX,
        };
        let DetectedProject { commands, origin, omissions } = DetectedProject::find(files);
        ProjectSurvey {
            commands,
            origin,
            omissions,
            guess: files.loose_python(),
            names: files.names(),
            work_trees: Vec::new(),
        }
    }

    /// Uses the guessed commands if the project's build files have yielded no check.
    pub(crate) fn accept_guess(&mut self) {
        if let Some(guess) = self.guess.take().filter(|_| self.commands.check.is_empty()) {
            self.commands = guess;
        }
    }

    pub(crate) fn usual_commands(&self) -> CheckCommands {
        CheckCommands { command: self.commands.check.clone(), setup: self.commands.setup.clone() }
    }

    /// The usual check and its setup, for a user who names no command. `setup` replaces the usual setup. Reports the
    /// commands, and what they leave out. `None` if the files do not tell how the tests run.
    pub(crate) fn take_commands(&mut self, setup: Option<&str>, reporter: &Reporter) -> Option<CheckCommands> {
        self.accept_guess();
        self.notes().into_iter().for_each(|it| reporter.notice(it));
        let CheckCommands { command, setup: usual_setup } = self.usual_commands();
        if command.is_empty() {
            return None;
        }
        if setup.is_none() && !usual_setup.is_empty() {
            reporter.notice(format!("setup, from the project's files: {}", escape::line(&usual_setup)));
        }
        reporter.notice(format!("check, from the project's files: {}", escape::line(&command)));
        Some(CheckCommands { command, setup: setup.map_or(usual_setup, str::to_owned) })
    }

    /// Sentences that say where the usual commands come from, and what they leave out.
    pub(crate) fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        match &self.origin {
            Some(JobOrigin { file, job, row }) => {
                let row = if row.is_empty() { String::new() } else { format!(" ({})", row.join(", ")) };
                notes.push(format!("the commands come from the job {job:?}{row} in {file}"));
            }
            None if self.omissions.is_empty() => {}
            None => {
                notes.push("the CI files give no tests that can run here, so only the build files count".to_owned())
            }
        }
        notes.extend(self.omissions.chunk_by(|a, b| a.reason == b.reason).map(describe_omissions));
        if !self.commands.left_out.is_empty() {
            let folders = self.commands.left_out.join(", ");
            notes.push(format!("WARNING: the check may not test the projects in {folders}; a command of your own can"));
        }
        if !self.commands.passed_over.is_empty() {
            notes.push(format!(
                "WARNING: the project also has {}, which is not used; if its tests need that, name the commands",
                self.commands.passed_over.join(", ")
            ));
        }
        notes
    }

    /// The sandbox for a runner service, which has only the system's programs.
    pub(crate) fn sandbox_of_service(&self, check: &Check) -> SandboxSection {
        let variables = |name: &str| match name {
            "PATH" => Some("/usr/local/bin:/usr/bin:/bin".to_owned()),
            "HOME" => Some("/nonexistent".to_owned()),
            _ => None,
        };
        let machine = UserMachine {
            variables: &variables,
            work_trees: &[],
            names: &self.names,
            organism: Path::new("/etc/redlatch"),
        };
        let may_download = false;
        let SandboxSection { cache, environment, .. } = machine.sandbox(&check.command, &check.setup, may_download);
        SandboxSection { cache, environment, ..SandboxSection::default() }
    }

    pub(crate) fn machine<'a>(&'a self, organism: &'a Path) -> UserMachine<'a> {
        UserMachine { variables: &environment::text, work_trees: &self.work_trees, names: &self.names, organism }
    }

    /// The sandbox for a check of this project. Tells the user which installed copies of the project it hides.
    pub(crate) fn sandbox(&self, organism: &Path, check: &Check, network: bool, reporter: &Reporter) -> SandboxSection {
        let may_download = network || !check.hosts.is_empty();
        let sandbox =
            SandboxSection { network, ..self.machine(organism).sandbox(&check.command, &check.setup, may_download) };
        for copy in sandbox.hidden.iter().filter(|it| !self.work_trees.contains(it)) {
            reporter.notice(format!(
                "the check does not see {}, which is an installed copy of the project",
                copy.display()
            ));
        }
        sandbox
    }
}

/// The version of the user's Python, such as `3.13`. Empty without Python.
fn python_version() -> String {
    let printed = Command::new("python3").arg("--version").output().map(|it| it.stdout).unwrap_or_default();
    let printed = String::from_utf8_lossy(&printed);
    Vec::from_iter(printed.trim().trim_start_matches("Python ").split('.').take(2)).join(".")
}

/// One sentence for omissions with the same reason.
fn describe_omissions(omissions: &[Omission]) -> String {
    let start = omissions.first().map_or("", |omission| match omission.reason {
        OmissionReason::MissingProgram => {
            "WARNING: install these programs, which the job starts and this machine lacks"
        }
        OmissionReason::MissingService => {
            "WARNING: the check cannot start these services here, so their tests may fail"
        }
        OmissionReason::Unreadable => "WARNING: not read, because it is too large or no valid YAML",
        OmissionReason::Remote => "not read, because it lies in another repository",
        OmissionReason::OtherFiles => "left out, because it needs files of another job or repository",
        OmissionReason::TooLong => {
            "WARNING: left out, because the command would be too long; move the steps into a script"
        }
        OmissionReason::NotOneLine => "left out, because it does not fit on one line of a shell",
        OmissionReason::Secret => "left out, because it needs a secret",
        OmissionReason::UnknownValue => "left out, because it needs a value that only the forge has",
        OmissionReason::Root => "left out, because it needs root; install on this machine what the tests need",
        OmissionReason::OtherToolchain => "left out, because it needs another toolchain",
        OmissionReason::UnknownAction => "left out, because redlatch does not know the action",
        OmissionReason::OwnToolchain => "replaced by the programs of this machine",
        OmissionReason::OnlyDefaultBranch => "left out, because it runs only on the default branch",
        OmissionReason::MayFail => "left out, because the job ignores its failure",
        OmissionReason::NoTest => "left out, because it runs no tests",
        OmissionReason::AfterTests => "left out, because it follows the tests and builds nothing",
        OmissionReason::NoKnownTest => "jobs in which redlatch recognises no test",
        OmissionReason::OtherJob => "other jobs with tests, for which redlatch propose check can add a check",
    });
    let shorten = |omission: &Omission| {
        let first_line = omission.what.lines().next().unwrap_or_default();
        let shown = String::from_iter(first_line.chars().take(SHOWN_CHARS_MAX));
        if shown == omission.what { shown } else { format!("{shown}…") }
    };
    let mut listed = Vec::from_iter(omissions.iter().take(LISTED_MAX).map(shorten));
    if omissions.len() > LISTED_MAX {
        listed.push(format!("and {} more", omissions.len() - LISTED_MAX));
    }
    format!("{start}: {}", listed.join("; "))
}

/// The canonical paths of all work trees of a clone.
fn work_trees(git: &Git) -> Vec<PathBuf> {
    let listed = git.line(&["worktree", "list", "--porcelain"]).unwrap_or_default();
    let top = git.line(&["rev-parse", "--show-toplevel"]).ok();
    let paths = listed.lines().filter_map(|it| it.strip_prefix("worktree ")).chain(top.as_deref());
    Vec::from_iter(BTreeSet::from_iter(paths.filter_map(|it| Path::new(it).canonicalize().ok())))
}
