//! What the search for a project's commands has taken and left out, as values. The caller makes the sentences.

/// The job of a CI file from which the commands come.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobOrigin {
    /// The path of the CI file.
    pub file: String,
    /// The job's key in that file.
    pub job: String,
    /// The row of the job's matrix, as `KEY=VALUE`. Empty without a matrix.
    pub row: Vec<String>,
}

/// A part of a CI file that the commands do not have.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Omission {
    /// Why the part is left out.
    pub reason: OmissionReason,
    /// The command, action, variable, program, job or file.
    pub what: String,
}

impl Omission {
    pub(crate) fn new(what: &str, reason: OmissionReason) -> Omission {
        Omission { reason, what: what.trim().to_owned() }
    }
}

/// Why a part of a CI file is left out. The gravest reasons come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OmissionReason {
    /// The commands start a program that this machine lacks.
    MissingProgram,
    /// The job has a service that this machine cannot start.
    MissingService,
    /// The file is not valid YAML, or is too large.
    Unreadable,
    /// The workflow or included file lies in another repository.
    Remote,
    /// The step needs files that another job builds, or another repository.
    OtherFiles,
    /// The command does not fit into the line.
    TooLong,
    /// The step cannot be written as one line for a shell.
    NotOneLine,
    /// The command or variable needs a secret.
    Secret,
    /// The command or variable needs a value that only a run on the forge has.
    UnknownValue,
    /// The command needs root or a container, as `sudo apt-get` does.
    Root,
    /// The command needs another toolchain or target than this machine's.
    OtherToolchain,
    /// The action has no translation.
    UnknownAction,
    /// The step installs a toolchain. The commands use this machine's instead.
    OwnToolchain,
    /// The step runs only after a push to the default branch.
    OnlyDefaultBranch,
    /// The job ignores a failure of this step.
    MayFail,
    /// The step runs no tests: it lints, uploads, publishes or reports coverage.
    NoTest,
    /// The command follows the tests, and is no build.
    AfterTests,
    /// No command of the job is known to run tests.
    NoKnownTest,
    /// The job also tests, but only one job is taken.
    OtherJob,
}
