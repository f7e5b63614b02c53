//! The demo's git repositories: a bare one behind a gate, and a work tree in which commits are made.

use std::path::{Path, PathBuf};

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, FileError};
use redlatch_client::Failure;
use redlatch_client::git::{self, Git, ObjectFormat, ObjectId};
use redlatch_gate::push::INTENT_OPTION;
use redlatch_types::IntentDigest;

use super::timeline::{expect, print_command};

/// The branch that the gate protects.
pub(super) const BRANCH: &str = "refs/heads/main";
/// The first of the git gate's hooks that git runs for a push.
const HOOK: &str = "hooks/pre-receive";
/// A copy of the original hook. It exists only while pushes are delayed.
const SAVED_HOOK: &str = "hooks/pre-receive.original";

/// The bare repository and the work tree.
pub(super) struct DemoRepository {
    bare: PathBuf,
    work: PathBuf,
}

/// The result of a push.
pub(super) struct DemoPush {
    pub(super) accepted: bool,
    /// The gate's error line, or else git's reason.
    pub(super) gate_answer: String,
}

impl DemoPush {
    /// Expects that the gate refused the push. A push can also fail because of git itself.
    pub(super) fn expect_refused(&self) -> Result<(), Failure> {
        let by_gate = !self.accepted && self.gate_answer.starts_with("refused ");
        expect(by_gate, "the git gate to refuse the push", &self.gate_answer)
    }
}

impl DemoRepository {
    /// Creates the work tree in `folder`. The bare repository is created later with the organism, as a copy of the work
    /// tree.
    pub(super) fn create(folder: &Path, organism: &Path) -> Result<DemoRepository, Failure> {
        let repository = DemoRepository { bare: organism.join("repositories/demo.git"), work: folder.join("work") };
        file::create_private_folder(&repository.work)?;
        repository.git().run(&["init", "-q", "--template=", "-b", "main", "."])?;
        Ok(repository)
    }

    /// Updates the work tree to the tip of the protected branch.
    pub(super) fn pull(&self) -> Result<(), Failure> {
        print_command("git pull demo.git main")?;
        self.git().run(&["pull", "-q", "--ff-only", &self.bare(), BRANCH])?;
        Ok(())
    }

    /// Takes the last commit out of the work tree, so that the next change does not build on it.
    pub(super) fn step_back(&self) -> Result<(), Failure> {
        self.git().run(&["reset", "-q", "--hard", "HEAD~"])?;
        Ok(())
    }

    /// Imitates a slow git server: the push of a committed landing waits before it reaches the git gate. It waits until
    /// [`DemoRepository::resume_pushes`], or until the demo has ended.
    ///
    /// The delay is added to the hook. The gate's service usually moves the ref directly, but it pushes if a hook was
    /// changed. So the service is delayed too.
    pub(super) fn delay_pushes(&self) -> Result<(), Failure> {
        let hook = self.bare.join(HOOK);
        std::fs::copy(&hook, self.bare.join(SAVED_HOOK)).map_err(FileError::io("copy", &hook))?;
        let wait = format!("while [ -e {SAVED_HOOK} ] && kill -0 {}; do sleep 1; done", std::process::id());
        let start = format!("#!/bin/sh\ncase $GIT_PUSH_OPTION_0 in {INTENT_OPTION}*) {wait} ;; esac\n");
        let script = [start.as_bytes(), &file::read_file(&hook)?[..]].concat();
        let executable = std::fs::metadata(&hook).map_err(FileError::io("read", &hook))?.permissions();
        // Git skips a hook that is not executable, so make the new file executable before it replaces the hook.
        let delayed = hook.with_extension("delayed");
        file::replace_file(&delayed, &script, Access::Public)?;
        std::fs::set_permissions(&delayed, executable).map_err(FileError::io("change", &delayed))?;
        std::fs::rename(&delayed, &hook).map_err(FileError::io("replace", &hook))?;
        Ok(())
    }

    /// Lets the delayed pushes reach the git gate.
    pub(super) fn resume_pushes(&self) -> Result<(), Failure> {
        let hook = self.bare.join(HOOK);
        std::fs::rename(self.bare.join(SAVED_HOOK), &hook).map_err(FileError::io("replace", &hook))?;
        Ok(())
    }

    /// Path of the bare repository.
    pub(super) fn bare(&self) -> String {
        self.bare.display().to_string()
    }

    /// Path of the work tree.
    pub(super) fn work(&self) -> &Path {
        &self.work
    }

    fn git(&self) -> Git {
        Git::in_folder(&self.work)
    }

    /// Writes a file in the work tree.
    pub(super) fn write(&self, name: &str, content: &str) -> Result<(), Failure> {
        Ok(file::replace_file(&self.work.join(name), content.as_bytes(), Access::Public)?)
    }

    /// Deletes a file in the work tree.
    pub(super) fn remove(&self, name: &str) -> Result<(), Failure> {
        self.git().run(&["rm", "-q", "--", name])?;
        Ok(())
    }

    /// Creates a commit that adds one file.
    pub(super) fn commit(&self, name: &str, content: &str) -> Result<ObjectId, Failure> {
        self.write(name, content)?;
        self.commit_all(&format!("Add {name}"))
    }

    /// Commits all changes in the work tree.
    pub(super) fn commit_all(&self, message: &str) -> Result<ObjectId, Failure> {
        let git = self.git();
        git.run(&["add", "--all"])?;
        git.run(&[
            "-c",
            "user.name=demo",
            "-c",
            "user.email=demo@localhost",
            "-c",
            "commit.gpgSign=false",
            "commit",
            "-q",
            "-m",
            message,
        ])?;
        Ok(git.resolve("HEAD", ObjectFormat::Sha1)?)
    }

    /// Pushes a commit to the branch with plain git. Names the intent in a push option, if there is one.
    pub(super) fn push(&self, commit: &ObjectId, intent: Option<IntentDigest>) -> Result<DemoPush, Failure> {
        let spec = format!("{commit}:{BRANCH}");
        let bare = self.bare();
        let option = intent.map(|it| format!("{INTENT_OPTION}{it}"));
        let mut arguments = vec!["push", "--porcelain"];
        if let Some(option) = &option {
            arguments.extend(["-o", option]);
        }
        arguments.extend([bare.as_str(), spec.as_str()]);
        let option_text = option.as_ref().map_or(String::new(), |_| "-o redlatch-intent=… ".to_owned());
        print_command(&format!("git push {option_text}demo.git {BRANCH}"))?;
        let output = self.git().output(&arguments)?;
        let messages = String::from_utf8_lossy(&output.stderr).into_owned();
        let text_after = |prefix: &str| messages.lines().find_map(|line| Some(line.split_once(prefix)?.1.trim()));
        let gate_error = text_after("remote: error: ");
        Ok(DemoPush {
            accepted: output.status.success(),
            gate_answer: gate_error.map_or_else(|| git::reason(&messages), str::to_owned),
        })
    }

    /// The current tip of the protected branch, or `None` if the branch has no commit.
    pub(super) fn tip(&self) -> Result<Option<ObjectId>, Failure> {
        let bare = Git::of_directory(&self.bare);
        match bare.resolve(BRANCH, ObjectFormat::Sha1) {
            Ok(id) => Ok(Some(id)),
            Err(redlatch_client::git::GitError::NoCommit(_)) => Ok(None),
            Err(other) => Err(other.into()),
        }
    }

    /// Expects a certain tip of the protected branch.
    ///
    /// # Errors
    /// [`Failure`] if the tip differs.
    pub(super) fn expect_tip(&self, expected: Option<&ObjectId>) -> Result<(), Failure> {
        let id_text = |id: Option<&ObjectId>| id.map_or("nothing".to_owned(), ObjectId::to_string);
        let tip = self.tip()?;
        expect(tip.as_ref() == expected, format!("{BRANCH} at {}", id_text(expected)), id_text(tip.as_ref()))
    }
}

/// A path as a command-line argument.
pub(super) fn text(path: &Path) -> Result<&str, Failure> {
    path.to_str().ok_or_else(|| {
        let text = format!("the path {} is not valid Unicode", path.display());
        Failure::new(ExitCode::Usage, text).hint("set TMPDIR to a folder with an ASCII name")
    })
}
