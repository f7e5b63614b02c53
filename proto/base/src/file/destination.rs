//! Writes to a destination that the user names: a file, a pipe, a device or standard output.
//!
//! ```text
//!   -, /dev/stdout ──────────────────────▶ standard output
//!   a device, a pipe, an open descriptor ▶ written into
//!   a regular file, or a free name ──────▶ replaced or created in one step
//! ```

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use super::{Access, FileError, LinkTarget, create_file, follow_links, replace_file};
use crate::platform;

/// Where to write. [`Destination::of`] only inspects the path, and does not open it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// Standard output of this process.
    StandardOutput,
    /// Standard error of this process.
    StandardError,
    /// A pipe, a device or an open descriptor. It is written to, never replaced.
    Stream(PathBuf),
    /// A regular file, or a name that does not exist yet.
    File(PathBuf),
}

impl Destination {
    /// Finds out what a path leads to. `-` is standard output.
    ///
    /// # Errors
    /// [`FileError::NotRegular`] for a folder, [`FileError::Missing`] if a folder of the path does not exist, or
    /// [`FileError::Io`].
    pub fn of(path: &Path) -> Result<Destination, FileError> {
        if path == Path::new("-") {
            return Ok(Destination::StandardOutput);
        }
        let LinkTarget { path: target, metadata: found } = follow_links(path)?;
        // A name such as `/dev/stdout` leads into the folder that lists this process's open descriptors by number.
        let descriptor_folder = fs::canonicalize(platform::OWN_DESCRIPTORS).ok();
        if target.parent() == descriptor_folder.as_deref() {
            return Ok(match target.file_name().and_then(|name| name.to_str()) {
                Some("1") => Destination::StandardOutput,
                Some("2") => Destination::StandardError,
                _ => Destination::Stream(target),
            });
        }
        match found {
            Some(found) if found.is_dir() => Err(FileError::NotRegular { path: path.to_owned() }),
            Some(found) if !found.is_file() || target.starts_with(platform::VIRTUAL_FILES) => {
                Ok(Destination::Stream(target))
            }
            _ => Ok(Destination::File(target)),
        }
    }

    /// The path, if the bytes go to a regular file and can be read again.
    pub fn file(&self) -> Option<&Path> {
        match self {
            Destination::File(path) => Some(path),
            _ => None,
        }
    }

    /// Whether it is a named pipe. Opening it waits for a reader.
    pub fn is_pipe(&self) -> bool {
        let pipe = |path: &PathBuf| fs::metadata(path).is_ok_and(|it| it.file_type().is_fifo());
        matches!(self, Destination::Stream(path) if pipe(path))
    }

    /// Writes the bytes. Replaces an existing file, as [`replace_file`] does.
    pub fn write(&self, bytes: &[u8], access: Access) -> Result<(), FileError> {
        match self {
            Destination::File(path) => replace_file(path, bytes, access),
            _ => self.send(bytes),
        }
    }

    /// Writes the bytes, but never replaces an existing file, as [`create_file`].
    ///
    /// # Errors
    /// [`FileError::Exists`] without a change, or [`FileError::Io`].
    pub fn create(&self, bytes: &[u8], access: Access) -> Result<(), FileError> {
        match self {
            Destination::File(path) => create_file(path, bytes, access),
            _ => self.send(bytes),
        }
    }

    fn send(&self, bytes: &[u8]) -> Result<(), FileError> {
        let name = match self {
            Destination::StandardOutput => Path::new("standard output"),
            Destination::StandardError => Path::new("standard error"),
            Destination::Stream(path) | Destination::File(path) => path,
        };
        self.open().and_then(|mut stream| stream.write_all(bytes)).map_err(FileError::io("write", name))
    }

    /// Opens the destination for writing. Standard output and standard error are duplicated instead of opened again. A
    /// second open would have its own write position, so the two would overwrite each other's output.
    fn open(&self) -> io::Result<File> {
        match self {
            Destination::StandardOutput => {
                let mut out = io::stdout().lock();
                out.flush()?;
                Ok(out.as_fd().try_clone_to_owned()?.into())
            }
            Destination::StandardError => Ok(io::stderr().lock().as_fd().try_clone_to_owned()?.into()),
            Destination::Stream(path) | Destination::File(path) => {
                // Append if the stream is the descriptor of a regular file, because that file may already have content.
                let append = fs::metadata(path).is_ok_and(|found| found.is_file());
                OpenOptions::new().write(true).append(append).open(path)
            }
        }
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::os::unix::fs::symlink;
    use std::process::Command;

    use super::*;

    fn pipe(path: &Path) {
        let made = Command::new("mkfifo").arg(path).status().expect("mkfifo");
        assert!(made.success());
    }

    #[test]
    fn writes_into_a_pipe_and_leaves_it_there() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let (path, link) = (folder.path().join("pipe"), folder.path().join("link"));
        pipe(&path);
        symlink("pipe", &link).expect("the link must be created");
        for named in [&path, &link] {
            let out = Destination::of(named).expect("a pipe");
            assert!(out.is_pipe() && out.file().is_none(), "{out:?}");
            let reader = std::thread::spawn({
                let path = path.clone();
                move || fs::read(path).expect("the read must succeed")
            });
            // A secret may go into an existing pipe: nothing is overwritten.
            out.create(b"through", Access::Private).expect("the write must succeed");
            assert_eq!(reader.join().expect("no panic"), b"through");
            assert!(fs::metadata(&path).expect("it must exist").file_type().is_fifo());
        }
    }

    #[test]
    fn follows_links_and_knows_the_names_of_standard_output() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let folder = folder.path().canonicalize().expect("it must exist");
        let (link, target) = (folder.join("link"), folder.join("later"));
        symlink("later", &link).expect("the link must be created");
        let found = Destination::of(&link).expect("it must be free");
        assert_eq!(found, Destination::File(target));
        let own = format!("{}/1", platform::OWN_DESCRIPTORS);
        for name in ["-", "/dev/stdout", "/dev/fd/1", &own] {
            let found = Destination::of(Path::new(name)).expect(name);
            assert_eq!(found, Destination::StandardOutput, "{name}");
        }
        let found = Destination::of(Path::new("/dev/stderr")).expect("it must exist");
        assert_eq!(found, Destination::StandardError);
        assert!(matches!(Destination::of(&folder), Err(FileError::NotRegular { .. })));
        assert!(matches!(
            Destination::of(&folder.join("no/file")),
            Err(FileError::Missing { path }) if path == folder.join("no")
        ));
    }

    #[test]
    fn appends_to_the_file_of_an_open_descriptor() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("log");
        fs::write(&path, "before ").expect("the write must succeed");
        let open = OpenOptions::new().write(true).open(&path).expect("open");
        let name = format!("/dev/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&open));
        let out = Destination::of(Path::new(&name)).expect("open");
        out.write(b"after", Access::Public).expect("the write must succeed");
        assert_eq!(fs::read(&path).expect("the read must succeed"), b"before after");
    }
}
