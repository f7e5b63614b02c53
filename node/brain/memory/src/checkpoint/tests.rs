//! Checkpoints under SIGKILL, damage and a full disk. A test starts its own binary again as the process that suffers.

use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Output};

use super::*;

const FOLDER: &str = "SUFFERING_FOLDER";
const STEP: &str = "SUFFERING_STEP";
const STEPS: [&str; 6] = ["snapshot", "manifest", "rename", "sync", "switch", "prune"];

/// In the process that suffers: its folder. The process gets SIGKILL when it reaches its step.
pub(crate) fn suffering() -> Option<PathBuf> {
    let (folder, fatal) = (std::env::var_os(FOLDER)?, std::env::var(STEP).ok()?);
    redlatch_base::failpoint::observe(move |step| {
        if step == fatal {
            drop(Command::new("sh").args(["-c", "kill -KILL $PPID"]).status());
        }
    });
    Some(folder.into())
}

/// The command that runs the current test as the process that suffers.
fn again(folder: &Path, step: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", std::thread::current().name().unwrap()]);
    command.env(FOLDER, folder).env(STEP, step);
    command
}

pub(crate) fn kill_at(folder: &Path, step: &str) {
    let output = again(folder, step).output().unwrap();
    assert_eq!(output.status.signal(), Some(9), "{step}: {output:?}");
}

/// Builds a library of `tests/preload` in `folder`.
#[cfg(target_os = "linux")]
fn preload(name: &str, folder: &Path) -> PathBuf {
    let library = folder.join(format!("{name}.so"));
    let source = format!("../../../tests/preload/{name}.c");
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", &source, "-ldl", "-o"]);
    assert!(compiler.arg(&library).status().unwrap().success());
    library
}

fn state(folder: &Path) -> Option<(String, u64, u64)> {
    let latest = Checkpoints::new(folder).latest().unwrap()?;
    Some((fs::read_to_string(latest.snapshot).unwrap(), latest.generation, latest.position))
}

fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap();
    let mut names = Vec::from_iter(entries.map(|it| it.unwrap().file_name().into_string().unwrap()));
    names.sort();
    names
}

#[test]
fn a_kill_in_every_phase_of_a_checkpoint_leaves_the_old_or_the_new_state() {
    if let Some(folder) = suffering() {
        return Checkpoints::new(&folder).write(b"new", 3, 30).unwrap();
    }
    for step in STEPS {
        let folder = tempfile::tempdir().unwrap();
        let checkpoints = Checkpoints::new(folder.path());
        checkpoints.write(b"older", 1, 10).unwrap();
        checkpoints.write(b"old", 2, 20).unwrap();
        kill_at(folder.path(), &format!("brain.checkpoint.{step}"));
        let expected = match step {
            "prune" => ("new".to_owned(), 3, 30),
            _ => ("old".to_owned(), 2, 20),
        };
        assert_eq!(state(folder.path()), Some(expected), "{step}");
        checkpoints.write(b"next", 4, 40).unwrap();
        assert_eq!(state(folder.path()), Some(("next".to_owned(), 4, 40)), "{step}");
        assert_eq!(names(folder.path()).len(), 3, "{step}: two checkpoints and CURRENT");
    }
}

#[test]
fn a_damaged_checkpoint_gives_way_to_the_previous_one() {
    for (file, damage) in [(SNAPSHOT, "nex"), (MANIFEST, "{}")] {
        let folder = tempfile::tempdir().unwrap();
        let checkpoints = Checkpoints::new(folder.path());
        checkpoints.write(b"old", 1, 10).unwrap();
        checkpoints.write(b"new", 2, 20).unwrap();
        fs::write(folder.path().join("2").join(file), damage).unwrap();
        assert_eq!(state(folder.path()), Some(("old".to_owned(), 1, 10)));
        fs::write(folder.path().join("1").join(file), damage).unwrap();
        assert_eq!(state(folder.path()), None);
        checkpoints.write(b"rebuilt", 3, 30).unwrap();
        assert_eq!(state(folder.path()), Some(("rebuilt".to_owned(), 3, 30)));
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_full_disk_fails_the_checkpoint_and_keeps_the_old_one() {
    if let Some(folder) = suffering() {
        let error = Checkpoints::new(&folder).write(b"new", 2, 20).unwrap_err();
        return assert!(redlatch_base::exit::chain(&error).contains("No space left"), "{error:?}");
    }
    let root = tempfile::tempdir().unwrap();
    let (library, folder) = (preload("full_disk", root.path()), root.path().join("data/db"));
    Checkpoints::new(&folder).write(b"old", 1, 10).unwrap();
    let mut full = again(&folder, "none");
    let Output { status, stdout, .. } = full.env("LD_PRELOAD", &library).env("FULL_DISK", &library).output().unwrap();
    let stdout = String::from_utf8_lossy(&stdout);
    assert!(status.success() && stdout.contains("1 passed"), "{stdout}");
    assert_eq!(state(&folder), Some(("old".to_owned(), 1, 10)));
    assert_eq!(names(&folder), ["1", CURRENT]);
}

/// A kill cannot show this, because the page cache outlives the process.
#[test]
#[cfg(target_os = "linux")]
fn a_checkpoint_and_its_name_are_synced_before_current_names_it() {
    if let Some(folder) = suffering() {
        return Checkpoints::new(&folder).write(b"new", 1, 10).unwrap();
    }
    let root = tempfile::tempdir().unwrap();
    let (folder, log) = (root.path().canonicalize().unwrap(), root.path().join("log"));
    let mut writer = again(&folder, "none");
    writer.env("LD_PRELOAD", preload("count_sync", &folder));
    assert!(writer.env("COUNT_SYNC_LOG", &log).output().unwrap().status.success());
    let partial = folder.join(PARTIAL);
    let name = |line: &str| match Path::new(line.splitn(3, ' ').last().unwrap()) {
        path if path == folder => "folder",
        path if path == partial => PARTIAL,
        path if path.starts_with(&partial) => "file",
        _ => CURRENT,
    };
    let synced = Vec::from_iter(fs::read_to_string(log).unwrap().lines().map(name));
    let expected = ["file", PARTIAL, "file", PARTIAL, "folder", CURRENT, "folder"];
    assert!(synced.ends_with(&expected), "{synced:?}");
}
