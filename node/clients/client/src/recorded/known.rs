//! Lists the development organisms of this user account, so that a clone without a record can find its organism.
//!
//! `redlatch dev` adds one private file for each organism. A clone matches if its `origin` is a URL or path of the
//! organism's repository, and if it contains the repository's first commit. Equal history alone is not enough, because
//! forks and templates share their history with other repositories.

use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use redlatch_base::Ignore;
use redlatch_base::file::{self, Access, FileError};
use redlatch_types::Digest;
use serde::{Deserialize, Serialize};

use super::GENESIS_FILE;
use crate::failure::Failure;
use crate::git::Git;
use crate::{environment, escape};

/// A folder that lists development organisms.
pub struct KnownOrganisms(pub(super) PathBuf);

#[derive(Serialize, Deserialize)]
struct KnownOrganism {
    folder: PathBuf,
    genesis: String,
    /// The URLs and paths of the repository. They are stored as digests, because a URL can contain a password.
    addresses: Vec<String>,
    /// The repository's root commit. `None` if this machine has no copy of the repository.
    first_commit: Option<String>,
}

impl KnownOrganisms {
    /// The list of this account. `None` without a home folder.
    pub fn of_account() -> Option<KnownOrganisms> {
        let folder_in = |name| environment::variable(name).map(PathBuf::from).filter(|it| it.is_absolute());
        let states = folder_in("XDG_STATE_HOME").or_else(|| Some(folder_in("HOME")?.join(".local/state")))?;
        Some(KnownOrganisms::below(&states))
    }

    /// The list of an account that has this folder as its `XDG_STATE_HOME`.
    pub fn below(states: &Path) -> KnownOrganisms {
        KnownOrganisms(states.join("redlatch/organisms"))
    }

    /// Adds an organism to the list, and removes the entries of organisms that are gone. `repo` is the path or URL of
    /// the repository for which the organism was created. `copy` is the organism's protected copy of that repository.
    ///
    /// # Errors
    /// [`Failure`] if the list cannot be written, or if another account could change it or the organism.
    pub fn add(&self, organism: &Path, repo: &str, copy: &Path) -> Result<(), Failure> {
        let folder = organism.canonicalize().map_err(FileError::io("find", organism))?;
        file::create_private_folder(&self.0)?;
        if let Some(shared) = [&self.0, &folder].into_iter().find(|it| !is_writable_only_by_account(it)) {
            return Err(Failure::usage(format!("another account can write to {}", shared.display())));
        }
        for (path, _) in self.entries().filter(|(_, entry)| !entry.folder.join(GENESIS_FILE).exists()) {
            std::fs::remove_file(path).ignore("what is left does no harm, and may be gone already");
        }
        let copy = copy.canonicalize().ok();
        let roots = ["rev-list", "-1", "--max-parents=0", "HEAD"];
        let first_commit = copy.as_deref().and_then(|path| Git::of_directory(path).line(&roots).ok());
        let clone = Git::in_folder(Path::new(repo));
        // Use the origin of `repo` only if `repo` has the first commit. The path may hold another project by now.
        let is_same_project = first_commit.as_deref().is_some_and(|it| has_commit(&clone, it));
        let origin = clone.line(&["config", "--local", "remote.origin.url"]).ok().filter(|_| is_same_project);
        let addresses = [
            address_digest(Path::new("."), repo),
            origin.and_then(|url| address_digest(Path::new(repo), &url)),
            copy.as_deref().and_then(local_address_digest),
        ];
        let path = self.0.join(Digest::of(folder.as_os_str().as_bytes()).to_string());
        let genesis = file::digest_file(&folder.join(GENESIS_FILE))?.to_string();
        let entry =
            KnownOrganism { folder, genesis, addresses: addresses.into_iter().flatten().collect(), first_commit };
        let bytes = serde_json::to_vec(&entry).map_err(|error| Failure::usage(error.to_string()))?;
        Ok(file::replace_file(&path, &bytes, Access::Private)?)
    }

    /// The organism of a clone with this origin. `None` if no organism matches, and a failure if several do.
    pub(super) fn find(&self, clone: &Git, origin: &str) -> Option<Result<PathBuf, Failure>> {
        let wanted = address_digest(clone.folder(), origin)?;
        let is_match = |entry: &KnownOrganism| {
            entry.addresses.contains(&wanted) && entry.is_current() && entry.accepts_clone(clone, origin)
        };
        let mut folders = Vec::from_iter(self.entries().map(|(_, it)| it).filter(is_match).map(|it| it.folder));
        if folders.len() < 2 {
            return folders.pop().map(Ok);
        }
        folders.sort();
        let shown = Vec::from_iter(folders.iter().map(|folder| escape::line(&folder.to_string_lossy())));
        let text = format!("this repository has several development organisms: {}", shown.join(", "));
        Some(Err(Failure::usage(text).hint("choose one with --dir DIR, or delete the folders that you no longer need")))
    }

    /// The entries that no other account can have written, each with its file.
    fn entries(&self) -> impl Iterator<Item = (PathBuf, KnownOrganism)> {
        let files = std::fs::read_dir(&self.0).ok().filter(|_| is_writable_only_by_account(&self.0));
        let paths = files.into_iter().flatten().flatten().map(|it| it.path());
        // A name with a dot belongs to a write that has not finished.
        paths.filter(|path| path.extension().is_none() && is_writable_only_by_account(path)).filter_map(|path| {
            let entry: KnownOrganism = serde_json::from_slice(&file::read_private(&path).ok()?).ok()?;
            Some((path, entry))
        })
    }
}

impl KnownOrganism {
    /// Whether the folder still belongs to this account, and has the same organism.
    fn is_current(&self) -> bool {
        is_writable_only_by_account(&self.folder)
            && self.folder.canonicalize().is_ok_and(|it| it == self.folder)
            && file::digest_file(&self.folder.join(GENESIS_FILE)).is_ok_and(|it| it.to_string() == self.genesis)
    }

    /// Whether a clone may use this organism. The caller has checked that `origin` is one of the entry's addresses.
    ///
    /// The clone must contain the first commit, because a path can be reused for another project. If `origin` is a URL,
    /// that test is skipped for a shallow clone, and for an entry without a first commit.
    fn accepts_clone(&self, clone: &Git, origin: &str) -> bool {
        let is_remote = host_and_path(origin).is_some();
        let is_same_project = match &self.first_commit {
            Some(commit) => has_commit(clone, commit) || (is_remote && clone.is_shallow()),
            None => is_remote,
        };
        // A clone whose own path is among the addresses never matches. The clone for which the organism was created has
        // a record, and gets here only if the user has removed that record.
        let common = clone.line(&["rev-parse", "--path-format=absolute", "--git-common-dir"]);
        let clone_address = common.ok().and_then(|path| local_address_digest(Path::new(&path)));
        is_same_project && clone_address.is_some_and(|it| !self.addresses.contains(&it))
    }
}

/// Whether only this account can write to a file or folder. Always `false` for a symbolic link.
fn is_writable_only_by_account(path: &Path) -> bool {
    let account = rustix::process::geteuid().as_raw();
    path.symlink_metadata()
        .is_ok_and(|metadata| !metadata.is_symlink() && metadata.uid() == account && metadata.mode() & 0o022 == 0)
}

fn has_commit(git: &Git, id: &str) -> bool {
    git.run(&["cat-file", "-e", id]).is_ok()
}

/// One digest for all spellings of a repository's URL or path. A relative path is resolved against `base`.
fn address_digest(base: &Path, url: &str) -> Option<String> {
    match host_and_path(url) {
        Some(remote) => Some(Digest::of(format!("remote {remote}").as_bytes()).to_string()),
        None => local_address_digest(&base.join(url.strip_prefix("file://").unwrap_or(url))),
    }
}

/// The address of a repository on this machine. A work tree and its `.git` folder have the same address. `None` if the
/// path does not exist.
fn local_address_digest(path: &Path) -> Option<String> {
    let real = path.canonicalize().ok()?;
    let top = real.parent().filter(|_| real.ends_with(".git")).unwrap_or(&real);
    Some(Digest::of(top.as_os_str().as_bytes()).to_string())
}

/// A URL without its protocol, its login and the ending `.git`. `None` for a repository on this machine.
fn host_and_path(url: &str) -> Option<String> {
    let (server, path) = match url.split_once("://") {
        Some(("file", _)) => return None,
        Some((_, rest)) => rest.split_once('/')?,
        None => url.split_once(':').filter(|(server, _)| !server.contains('/'))?,
    };
    let host = server.rsplit_once('@').map_or(server, |(_, host)| host);
    Some(format!("{}/{}", host.to_ascii_lowercase(), path.trim_matches('/').trim_end_matches(".git")))
}
