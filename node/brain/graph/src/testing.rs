//! A temporary git repository for this crate's tests, with helpers to commit files and to build a snapshot.

use std::ops::ControlFlow;
use std::path::Path;
use std::process::Command;

use redlatch_brain_extract::InProcessExtractor;

use crate::{IndexedRepository, IngestPlan, PermittedPaths, Snapshot, View, ingest};

/// A work tree in a temporary folder.
pub(crate) struct Project {
    folder: tempfile::TempDir,
    pub(crate) repository: IndexedRepository,
}

pub(crate) fn git(folder: &Path, arguments: &[&str]) -> String {
    let mut git = Command::new("git");
    git.env("GIT_CONFIG_GLOBAL", "/dev/null").current_dir(folder);
    let output =
        git.args(["-c", "user.name=agent", "-c", "user.email=agent@example.org"]).args(arguments).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

impl Project {
    pub(crate) fn new() -> Project {
        let folder = tempfile::tempdir().unwrap();
        git(folder.path(), &["init", "--quiet", "--initial-branch=main"]);
        Project { repository: IndexedRepository::open(folder.path()).unwrap(), folder }
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }

    pub(crate) fn git(&self, arguments: &[&str]) -> String {
        git(self.path(), arguments)
    }

    /// Writes the files, and commits everything in the work tree.
    pub(crate) fn commit(&self, subject: &str, files: &[(&str, &str)]) {
        for (path, text) in files {
            let path = self.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        self.git(&["add", "--all"]);
        self.git(&["commit", "--quiet", "--allow-empty", "--message", subject]);
    }

    /// The plan for `HEAD`.
    pub(crate) fn plan<'a>(&self, paths: &'a PermittedPaths) -> IngestPlan<'a> {
        let commit = self.repository.resolve("HEAD").unwrap();
        IngestPlan {
            commit,
            paths,
            previous: None,
            extractor: &InProcessExtractor,
            progress: &|_| ControlFlow::Continue(()),
        }
    }

    /// Builds the snapshot of `HEAD`, without reusing an earlier snapshot.
    pub(crate) fn snapshot(&self) -> Snapshot {
        ingest(&self.repository, &self.plan(&PermittedPaths::all())).unwrap().snapshot
    }

    pub(crate) fn view<'a>(&'a self, snapshot: &'a Snapshot) -> View<'a> {
        View { repository: &self.repository, snapshot, generation: 1, extractor: &InProcessExtractor }
    }
}
