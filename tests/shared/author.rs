//! An author who lands commits on one branch, with a work tree and the command-line tool.
//!
//! ```text
//!   work tree ─▶ commit ─▶ gate attest ─▶ land ─▶ branch of the gated repository
//! ```
//!
//! This module does not check the result of a landing: it returns the tool's answer. It owns no
//! process, so a test may use it in a thread while it kills the organism's processes.

use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) use redlatch_fakes::git::run as git;

use crate::binary;
use crate::process::{Answer, command};

/// An author of one branch.
pub struct Author {
    /// The test's folder, which contains the organism's folder.
    folder: PathBuf,
    branch: String,
}

impl Author {
    /// Creates the author of a branch, without a work tree.
    pub(crate) fn of(folder: &Path, branch: &str) -> Author {
        Author { folder: folder.to_path_buf(), branch: branch.to_owned() }
    }

    /// Creates the work tree.
    pub(crate) fn begin(&self) {
        let work = self.work();
        std::fs::create_dir_all(&work).expect("the folder of this test is writable");
        git(&work, &["init", "-q", "--template=", "-b", "main", "."]);
    }

    fn organism_folder(&self) -> PathBuf {
        self.folder.join("organism")
    }

    fn bare(&self) -> PathBuf {
        self.organism_folder().join("repositories/demo.git")
    }

    fn work(&self) -> PathBuf {
        self.folder.join("work").join(&self.branch)
    }

    fn reference(&self) -> String {
        format!("refs/heads/{}", self.branch)
    }

    /// Runs the command-line tool against the organism.
    pub fn tool(&self, arguments: &[&str]) -> Answer {
        let mut tool = command(&binary("redlatch"));
        tool.arg("--dir").arg(self.organism_folder());
        Answer::of(tool.args(arguments))
    }

    /// Commits one new file. Returns the commit's id.
    pub fn commit(&self, name: &str) -> String {
        self.commit_with_message(name, name)
    }

    /// Commits one new file with this message. Returns the commit's id.
    pub fn commit_with_message(&self, name: &str, message: &str) -> String {
        let work = self.work();
        std::fs::write(work.join(name), format!("{name}\n")).expect("writable");
        git(&work, &["add", "--", name]);
        git(&work, &["commit", "-q", "-m", message]);
        git(&work, &["rev-parse", "HEAD"])
    }

    /// Attests a commit and lands it. Returns the tool's answer, in JSON if the commit landed.
    pub fn land(&self, commit: &str, wait_s: u32) -> Answer {
        self.attest(commit);
        self.land_attested(commit, wait_s, &[])
    }

    /// Lets the runner attest a commit. Returns the path of the gate receipt.
    #[track_caller]
    pub fn attest(&self, commit: &str) -> String {
        self.attest_to(self.receipt(commit), commit, &[])
    }

    /// Like [`Author::attest`], for the check with this name.
    #[track_caller]
    pub fn attest_as(&self, gate: &str, commit: &str) -> String {
        let receipt = self.receipt(&format!("{commit}.{gate}"));
        self.attest_to(receipt, commit, &["--gate-id", gate])
    }

    #[track_caller]
    fn attest_to(&self, receipt: String, commit: &str, more: &[&str]) -> String {
        let work = self.work().display().to_string();
        let attest = ["gate", "attest", "--repo", &work, "--commit", commit];
        let attest = [&attest[..], &["--command", "ls", "--out", &receipt], more].concat();
        let attested = self.tool(&attest);
        assert_eq!(attested.code, Some(0), "{attested:#?}");
        receipt
    }

    /// Resumes the landing of a commit whose intent is already frozen.
    pub fn resume_landing(&self, commit: &str, intent: &str, wait_s: u32) -> Answer {
        self.land_attested(commit, wait_s, &["--intent", intent])
    }

    fn land_attested(&self, commit: &str, wait_s: u32, more: &[&str]) -> Answer {
        let receipt = self.receipt(commit);
        let evidence = ["--evidence", &receipt];
        self.land_with(&[], commit, wait_s, &[&evidence[..], more].concat())
    }

    /// Lands a commit with these environment variables and additional arguments only.
    pub fn land_with(&self, settings: &[(&str, &str)], commit: &str, wait_s: u32, more: &[&str]) -> Answer {
        let (bare, work) = (self.bare(), self.work());
        let mut tool = command(&binary("redlatch"));
        tool.envs(settings.iter().copied());
        tool.arg("--dir").arg(self.organism_folder()).args(["-o", "json"]);
        tool.arg("land").arg("--repo").arg(bare);
        tool.arg("--source").arg(work);
        tool.args(["--ref", &self.reference(), "--commit", commit]);
        tool.args(["--wait", &wait_s.to_string()]);
        Answer::of(tool.args(more))
    }

    /// Pushes a commit with git itself, with the authority of an intent. Returns git's answer with
    /// the gate's messages.
    pub fn push(&self, commit: &str, intent: &str) -> Answer {
        let (bare, spec) = (self.bare(), format!("{commit}:{}", self.reference()));
        let option = format!("redlatch-intent={intent}");
        let mut push = git_in(&self.work(), &["push", "-o", &option]);
        Answer::of(push.arg(bare).arg(spec))
    }

    fn receipt(&self, commit: &str) -> String {
        let receipt = self.folder.join(format!("{commit}.receipt"));
        receipt.display().to_string()
    }

    /// Returns the branch's commit in the gated repository, or `None` if the branch does not exist.
    #[track_caller]
    pub fn head(&self) -> Option<String> {
        let reference = self.reference();
        let find = ["rev-parse", "--verify", "--quiet", &reference];
        let answer = Answer::of(&mut git_in(&self.bare(), &find));
        match answer.code {
            Some(0) => Some(answer.out.trim().to_owned()),
            Some(1) => None,
            _ => panic!("git cannot look for {reference}: {answer:#?}"),
        }
    }
}

/// A git command that may fail, even because `folder` does not exist.
fn git_in(folder: &Path, arguments: &[&str]) -> Command {
    let mut git = redlatch_fakes::git::command(Path::new("/"));
    git.arg("-C").arg(folder).args(arguments);
    git
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::StateFolder;

    #[test]
    fn a_missing_branch_has_no_head() {
        let folder = StateFolder::new("head");
        let author = Author::of(folder.path(), "main");
        std::fs::create_dir_all(author.bare()).expect("the folder of this test is writable");
        git(&author.bare(), &["init", "-q", "--bare", "--template=", "."]);
        assert_eq!(author.head(), None);
    }

    #[test]
    #[should_panic(expected = "git cannot look for refs/heads/main")]
    fn a_missing_repository_is_not_a_missing_branch() {
        Author::of(Path::new("/dev/null"), "main").head();
    }
}
