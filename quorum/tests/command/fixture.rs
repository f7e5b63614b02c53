//! Runs programs in the sandbox as an ordinary user, even if the tests run as root.
//!
//! Linux has credentials for each thread, so one thread of the test gives up root. The verifier's files and the program
//! then have the same owner, as in production, and only the sandbox separates them.

use std::fs::{self, File};
use std::future::Future;
use std::os::fd::AsRawFd;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use redlatch_base::setup::SetupFailure;
use redlatch_verifier::evaluate::command::{CommandConfig, CommandEvaluator, SandboxHost};
use redlatch_verifier::evaluate::git::{Quarantine, QuarantineConfig};
use redlatch_verifier::evaluate::{Evaluator, EvaluatorError, EvaluatorReport};
use rustix::process::{Gid, Uid, getuid};
use rustix::thread::{
    CapabilitySet, CapabilitySets, configure_capability_in_ambient_set, set_capabilities, set_keep_capabilities,
    set_thread_gid, set_thread_groups, set_thread_res_uid,
};
use tempfile::TempDir;

/// A valid approval, as a line of a shell script.
pub(crate) const APPROVE: &str = r#"echo '{"verdict":"approve","reasons":["looked"]}'"#;

/// A folder, the binary with the sandbox, and the program's settings.
pub(crate) struct Fixture {
    /// Owned by the user, with all files in it.
    pub(crate) folder: TempDir,
    /// The verifier's private folder, which contains its vote key.
    pub(crate) hidden: PathBuf,
    pub(crate) key: PathBuf,
    /// Runs a shell. The script is its last argument.
    pub(crate) config: CommandConfig,
    pub(crate) quarantine: Arc<Quarantine>,
    binary: File,
}

/// Runs a test with its own fixture.
pub(crate) fn with_fixture<F: Future<Output = ()>>(test: impl FnOnce(Fixture) -> F + Send) {
    with_fixture_and_capabilities(CapabilitySet::empty(), test);
}

/// Like [`with_fixture`], with capabilities that a service manager may leave to the user. Only root can set any.
pub(crate) fn with_fixture_and_capabilities<F: Future<Output = ()>>(
    left: CapabilitySet,
    test: impl FnOnce(Fixture) -> F + Send,
) {
    std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            // Opened before the user changes, because that user may have no access to the build folder.
            let binary = File::open(env!("CARGO_BIN_EXE_redlatch-verifier")).unwrap();
            become_user(left);
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(test(Fixture::new(binary)));
        });
        if let Err(panic) = thread.join() {
            std::panic::resume_unwind(panic);
        }
    });
}

/// Gives up root, and keeps the capabilities `left`. Uses another user id for each test process, because the kernel
/// counts processes by user.
fn become_user(left: CapabilitySet) {
    if !getuid().is_root() {
        return;
    }
    let number = 1_000_000 + std::process::id();
    set_thread_groups(&[]).unwrap();
    set_thread_gid(Gid::from_raw(number)).unwrap();
    let user = Uid::from_raw(number);
    set_keep_capabilities(true).unwrap();
    set_thread_res_uid(user, user, user).unwrap();
    let sets = CapabilitySets { effective: left, permitted: left, inheritable: left };
    set_capabilities(None, sets).unwrap();
    for one in left.iter() {
        configure_capability_in_ambient_set(one, true).unwrap();
    }
}

impl Fixture {
    fn new(binary: File) -> Fixture {
        let folder = tempfile::tempdir().unwrap();
        let hidden = folder.path().join("verifier");
        fs::create_dir(&hidden).unwrap();
        let key = hidden.join("vote.key");
        fs::write(&key, "the vote key").unwrap();
        fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
        let quarantine = Arc::new(Quarantine::new(QuarantineConfig {
            folder: hidden.join("quarantine"),
            source: folder.path().join("source").display().to_string(),
            search_path: "/usr/local/bin:/usr/bin:/bin".into(),
            protocols: "file".into(),
            memory_bytes_max: 1 << 30,
        }));
        let config = CommandConfig { program: "/bin/bash".into(), deadline_ms: 60_000, ..CommandConfig::default() };
        Fixture { folder, hidden, key, config, quarantine, binary }
    }

    /// Creates the evaluator `command/test`.
    pub(crate) fn evaluator(&self, config: &CommandConfig) -> Result<CommandEvaluator, SetupFailure> {
        self.on_host(|host| config.evaluator("test", host))
    }

    /// Creates an evaluator with this fixture's binary, folders and clones.
    pub(crate) fn on_host<T>(&self, create: impl FnOnce(&SandboxHost<'_>) -> T) -> T {
        let binary = format!("/proc/self/fd/{}", self.binary.as_raw_fd());
        let host = SandboxHost {
            binary: binary.as_ref(),
            hidden: std::slice::from_ref(&self.hidden),
            quarantine: &self.quarantine,
            deadline: Duration::from_secs(120),
        };
        create(&host)
    }

    /// Commits files to the source repository and offers the commit as a candidate. Returns its id.
    pub(crate) fn candidate(&self, files: &[(&str, &str)]) -> Vec<u8> {
        let source = self.folder.path().join("source");
        let git = |arguments: &[&str]| redlatch_fakes::git::run(&source, arguments);
        fs::create_dir_all(&source).unwrap();
        for (name, text) in files {
            fs::write(source.join(name), text).unwrap();
        }
        git(&["init", "-q"]);
        git(&["add", "."]);
        git(&["commit", "-q", "-m", "change"]);
        let id = git(&["rev-parse", "HEAD"]);
        git(&["update-ref", &format!("refs/redlatch/candidate/{id}"), &id]);
        hex::decode(id).unwrap()
    }

    async fn evaluate(&self, script: &str) -> Result<EvaluatorReport, EvaluatorError> {
        let mut config = self.config.clone();
        config.arguments = vec!["-c".into(), script.into()];
        let evaluator = self.evaluator(&config).unwrap();
        evaluator.evaluate(&crate::case()).await
    }

    /// Runs a script in the sandbox.
    pub(crate) async fn run(&self, script: &str) -> EvaluatorReport {
        self.evaluate(script).await.unwrap()
    }

    /// Runs a script that must fail, and returns the verifier's trouble.
    pub(crate) async fn trouble_with(&self, script: &str) -> String {
        match self.evaluate(script).await {
            Err(EvaluatorError::Trouble(trouble)) => trouble,
            other => panic!("{script} must fail without a verdict: {other:?}"),
        }
    }

    /// Whether the script succeeds outside the sandbox.
    pub(crate) fn succeeds_outside(&self, script: &str) -> bool {
        let mut shell = Command::new("/bin/bash");
        shell.arg("-c").arg(script).current_dir(self.folder.path());
        shell.status().unwrap().success()
    }

    /// Checks that the sandbox refuses a script that succeeds outside.
    pub(crate) async fn refuses(&self, script: &str, says: &str) {
        let errors = self.trouble_with(&format!("{script} && {APPROVE}")).await;
        assert!(errors.contains(says), "{script}: {errors}");
        assert!(self.succeeds_outside(script), "{script} must succeed outside the sandbox");
    }
}

/// Whether a process with this argument is running.
pub(crate) fn runs(argument: &str) -> bool {
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let mut lines = processes.filter_map(|it| fs::read(it.path().join("cmdline")).ok());
    lines.any(|line| line.split(|it| *it == 0).any(|it| it == argument.as_bytes()))
}
