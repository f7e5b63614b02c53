//! Gives the clones and caches of each party a disk in memory. Fills these disks, leaves locks, and empties files.
//!
//! The stores of nodes, verifiers and sentinel are not here: the ordinary chaos run breaks those. Nor are stored rosters:
//! a service that replaced damaged ones would trust removed nodes again, so it waits for a person.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

use redlatch_base::file::{self, FileError};
use redlatch_client::{Failure, rosters};
use tokio::process::Command;

use super::cases::{KindOfFile, SweepParty};
use crate::chaos::system::{self, failed};
use crate::chaos::workspace::TeamWorkspace;

pub(super) const VERIFIERS: [&str; 4] = ["v1", "v2", "v3", "v4"];
/// Far more than a run needs. Only used space takes memory.
const DISK_BYTES: u64 = 16 << 30;
/// The free space of a disk just before it is filled. It covers what the services write meanwhile.
const MARGIN_BYTES: u64 = 8 << 20;

pub(super) struct Disks {
    folders: Vec<(SweepParty, PathBuf)>,
    mounted: Vec<PathBuf>,
    /// The fillers and locks that exist.
    obstacles: RefCell<Vec<PathBuf>>,
    /// The files that were emptied last, with their earlier content.
    emptied: Vec<(PathBuf, Vec<u8>)>,
}

async fn run(program: &str, options: &str, paths: &[&Path]) -> Result<(), Failure> {
    system::succeed(Command::new(program).args(options.split_whitespace()).args(paths)).await.map(drop)
}

async fn resize(folder: &Path, bytes: u64) -> Result<(), Failure> {
    run("mount", &format!("--options-source disable -o remount,size={bytes} memory"), &[folder]).await
}

/// Replaces the ids in a path: names of objects and packs, and temporary names.
fn pattern_of(path: &Path) -> String {
    let is_id =
        |word: &str| word.starts_with("tmp") || word.len() >= 2 && word.bytes().all(|it| it.is_ascii_hexdigit());
    let path = path.to_string_lossy();
    let parts = path.split_inclusive(['/', '-', '.']).map(|part| {
        let word = part.trim_end_matches(['/', '-', '.']);
        if is_id(word) { part.replacen(word, "*", 1) } else { part.to_owned() }
    });
    parts.collect()
}

/// All regular files below `folder`. One that a service removes meanwhile is left out.
fn files_below(folder: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let below = |entry: std::fs::DirEntry| match entry.file_type() {
        Ok(it) if it.is_dir() => files_below(&entry.path()),
        Ok(it) if it.is_file() => vec![entry.path()],
        _ => Vec::new(),
    };
    entries.flat_map(below).collect()
}

impl Disks {
    pub(super) fn of(workspace: &TeamWorkspace) -> Disks {
        let gate = if workspace.has_forge() { "clients/gate/state/forge" } else { "repositories" };
        let of_verifiers =
            VERIFIERS.map(|verifier| (SweepParty::Verifiers, format!("verifiers/{verifier}/data/quarantine")));
        let folders = [(SweepParty::Gate, gate.to_owned()), (SweepParty::Runner, "clients/runner/state".to_owned())];
        let folders = folders.into_iter().chain(of_verifiers);
        let folders = folders.map(|(party, folder)| (party, workspace.path("organism").join(folder))).collect();
        Disks { folders, mounted: Vec::new(), obstacles: RefCell::default(), emptied: Vec::new() }
    }

    /// Moves each folder to a disk of its own. The services must not run.
    pub(super) async fn mount(&mut self) -> Result<(), Failure> {
        for (_, folder) in &self.folders {
            let earlier = file::beside(folder, ".earlier");
            std::fs::rename(folder, &earlier).map_err(FileError::io("move", folder))?;
            std::fs::create_dir(folder).map_err(FileError::io("create", folder))?;
            run("mount", &format!("-t tmpfs -o size={DISK_BYTES} memory"), &[folder]).await?;
            self.mounted.push(folder.clone());
            run("cp", "-aT", &[&earlier, folder]).await?;
            std::fs::remove_dir_all(&earlier).map_err(FileError::io("remove", &earlier))?;
        }
        Ok(())
    }

    pub(super) async fn unmount(self) -> Result<(), Failure> {
        for folder in &self.mounted {
            run("umount", "--lazy", &[folder]).await?;
        }
        Ok(())
    }

    fn folders_of(&self, party: SweepParty) -> impl Iterator<Item = &PathBuf> {
        self.folders.iter().filter(move |(it, _)| *it == party).map(|(_, folder)| folder)
    }

    /// The newest file of each kind in one folder.
    fn newest(folder: &Path) -> BTreeMap<String, PathBuf> {
        let mut files = files_below(folder);
        files.sort_by_cached_key(|file| file.metadata().and_then(|metadata| metadata.modified()).ok());
        // The name of the folder is part of a pattern, because it may be a repository.
        let pattern = |file: &Path| pattern_of(file.strip_prefix(folder.parent().unwrap_or(folder)).unwrap_or(file));
        files.into_iter().map(|file| (pattern(&file), file)).collect()
    }

    /// The kinds of files that outlast a job. A runner's work does not: each start begins in a new folder.
    pub(super) fn kinds_of_files(&self) -> Result<BTreeSet<KindOfFile>, Failure> {
        let kinds = self.folders.iter().flat_map(|(party, folder)| {
            Disks::newest(folder).into_keys().map(|pattern| KindOfFile { party: *party, pattern })
        });
        let kinds =
            kinds.filter(|kind| !kind.pattern.contains("/.*/") && !Path::new(&kind.pattern).ends_with(rosters::FILE));
        let kinds = BTreeSet::from_iter(kinds);
        if kinds.is_empty() { Err(failed("the services have left no files")) } else { Ok(kinds) }
    }

    fn files_of(&self, kind: &KindOfFile) -> Vec<PathBuf> {
        self.folders_of(kind.party).filter_map(|folder| Disks::newest(folder).remove(&kind.pattern)).collect()
    }

    pub(super) async fn fill(&self, party: SweepParty) -> Result<(), Failure> {
        for folder in self.folders_of(party) {
            let space = rustix::fs::statvfs(folder).map_err(|error| FileError::io("measure", folder)(error.into()))?;
            resize(folder, (space.f_blocks - space.f_bfree) * space.f_frsize + MARGIN_BYTES).await?;
            let path = folder.join("filler");
            let mut filler = std::fs::File::create(&path).map_err(FileError::io("create", &path))?;
            self.obstacles.borrow_mut().push(path.clone());
            match std::io::copy(&mut std::io::repeat(0).take(DISK_BYTES), &mut filler) {
                Err(error) if error.kind() == ErrorKind::StorageFull => {}
                other => return Err(failed(format!("cannot fill {}: {other:?}", folder.display()))),
            }
        }
        Ok(())
    }

    /// Leaves the lock that a killed git would leave.
    pub(super) fn lock(&self, kind: &KindOfFile) -> Result<(), Failure> {
        for path in self.files_of(kind).iter().map(|it| file::beside(it, ".lock")) {
            std::fs::write(&path, "").map_err(FileError::io("create", &path))?;
            self.obstacles.borrow_mut().push(path);
        }
        Ok(())
    }

    /// Removes fillers and locks, as far as the services have not.
    pub(super) async fn heal(&self) -> Result<(), Failure> {
        let obstacles = self.obstacles.take();
        for path in obstacles.iter().filter(|it| it.exists()) {
            std::fs::remove_file(path).map_err(FileError::io("remove", path))?;
        }
        for folder in self.mounted.iter().filter(|_| !obstacles.is_empty()) {
            resize(folder, DISK_BYTES).await?;
        }
        Ok(())
    }

    pub(super) fn empty(&mut self, kind: &KindOfFile) -> Result<(), Failure> {
        self.emptied.clear();
        for path in self.files_of(kind) {
            self.emptied.push((path.clone(), std::fs::read(&path).map_err(FileError::io("read", &path))?));
            std::fs::write(&path, "").map_err(FileError::io("empty", &path))?;
        }
        Ok(())
    }

    /// Repairs the emptied files that are still empty.
    pub(super) fn refill(&mut self) -> Result<(), Failure> {
        for (path, content) in
            self.emptied.drain(..).filter(|(path, _)| path.metadata().is_ok_and(|metadata| metadata.len() == 0))
        {
            std::fs::write(&path, content).map_err(FileError::io("write", &path))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_differ_only_in_ids_are_of_one_kind() {
        for (path, pattern) in [
            ("sha1.git/objects/pack/pack-0a1b2c.idx", "sha1.git/objects/pack/pack-*.idx"),
            ("demo.git/objects/0a/1b2c", "demo.git/objects/*/*"),
            ("work/.tmpRX3jhF/head", "work/.*/head"),
            ("demo.git/refs/heads/main", "demo.git/refs/heads/main"),
        ] {
            assert_eq!(pattern_of(Path::new(path)), pattern);
        }
    }
}
