//! Writes files that survive power loss, and keeps private files private.
//!
//! [`replace_file`] is the only way in which this product replaces a file. A crash leaves the old file or the new one,
//! never half of a file. The function follows all symbolic links, and writes and syncs a temporary file beside the
//! target. Then it renames that file, and syncs the folder. The target keeps its owner and its mode.
//!
//! For a file that a user names on the command line, use [`Destination`]: it can also be a pipe or a device.

mod credentials;
mod destination;
pub mod tpm_encrypted;

use std::fs::{self, DirBuilder, File, Metadata, OpenOptions, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, FileTypeExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use digest_io::IoWrapper;
use redlatch_types::Digest;
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

use crate::Ignore;
use crate::exit::{ExitCode, ProcessError};
use crate::platform;
use crate::waiting::{WaitNotice, waiting_for};

pub use credentials::{CREDENTIALS, credentials_folder};
pub use destination::Destination;

/// Most symbolic links to follow from a name to its file. Linux has the same limit.
const LINKS_MAX: usize = 40;

/// Largest file that [`read_file`] and [`read_private`] read. Keys, receipts and records are much smaller.
pub const FILE_BYTES_MAX: u64 = 16 << 20;
/// Largest file that [`read_if_exists`] reads. A backup's bundle of 256 leaves can be larger than [`FILE_BYTES_MAX`].
const STORED_BYTES_MAX: u64 = 512 << 20;

/// Who may read a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Everyone may read it (mode 0644).
    Public,
    /// Only its owner may read it (mode 0600).
    Private,
}

impl Access {
    const fn mode(self) -> u32 {
        match self {
            Access::Public => 0o644,
            Access::Private => 0o600,
        }
    }

    /// The permission bits that a new file may take over from the file that it replaces.
    const fn inherited_mask(self) -> u32 {
        match self {
            Access::Public => 0o777,
            Access::Private => 0o700,
        }
    }
}

/// Why a file could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file does not exist.
    #[error("{} does not exist", path.display())]
    Missing {
        /// The file.
        path: PathBuf,
    },
    /// The file exists, and must not be replaced.
    #[error("{} already exists", path.display())]
    Exists {
        /// The file.
        path: PathBuf,
    },
    /// The path is a folder, a device or a pipe, but must be a regular file.
    #[error("{} is not a regular file", path.display())]
    NotRegular {
        /// The path.
        path: PathBuf,
    },
    /// The filesystem, such as FAT, would let every user read a secret.
    #[error("{} would be readable by others: its filesystem keeps no permissions", path.display())]
    NotPrivate {
        /// The file that was not written.
        path: PathBuf,
    },
    /// Other users can read a private file.
    #[error("{} can be read by others (mode {mode:04o})", path.display())]
    TooOpen {
        /// The file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The file is larger than its purpose allows.
    #[error("{} has {} bytes, and the limit is {bytes_max}", path.display(), size(*bytes, *bytes_max))]
    TooLarge {
        /// The file.
        path: PathBuf,
        /// Its size. `None` for a pipe or a device, which is not read to its end.
        bytes: Option<u64>,
        /// The limit.
        bytes_max: u64,
    },
    /// A system call failed.
    #[error("cannot {verb} {}", path.display())]
    Io {
        /// The operation that failed.
        verb: &'static str,
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
}

fn size(bytes: Option<u64>, bytes_max: u64) -> String {
    bytes.map_or_else(|| format!("more than {bytes_max}"), |it| it.to_string())
}

impl FileError {
    /// Returns a function that turns the system's error into [`FileError::Io`]. If `verb` is `read` and the file does
    /// not exist, the result is [`FileError::Missing`] instead.
    pub fn io(verb: &'static str, path: &Path) -> impl FnOnce(io::Error) -> FileError {
        let path = path.to_owned();
        move |source| match source.kind() {
            io::ErrorKind::NotFound if verb == "read" => FileError::Missing { path },
            _ => FileError::Io { verb, path, source },
        }
    }
}

impl ProcessError for FileError {
    fn code(&self) -> ExitCode {
        match self {
            FileError::Missing { .. }
            | FileError::NotRegular { .. }
            | FileError::NotPrivate { .. }
            | FileError::TooLarge { .. }
            | FileError::TooOpen { .. } => ExitCode::Usage,
            FileError::Exists { .. } | FileError::Io { .. } => ExitCode::Error,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            FileError::TooOpen { path, .. } => Some(format!("chmod 600 {}", path.display())),
            FileError::Exists { .. } => Some("move or delete the existing file first".into()),
            FileError::NotRegular { .. } => Some("name a regular file".into()),
            FileError::NotPrivate { .. } => Some("write it to another filesystem".into()),
            FileError::TooLarge { .. } => Some("check that this is the right file".into()),
            FileError::Io { verb: tpm_encrypted::DECRYPT_VERB, .. } => {
                Some("it opens only for root, on its own host, after the same boot: see docs/operate/boot.md".into())
            }
            FileError::Missing { .. } | FileError::Io { .. } => None,
        }
    }
}

/// Replaces or creates a file, atomically and durably.
///
/// Follows links. An existing file keeps its owner and its mode. A private file never gets permissions for other users.
///
/// # Errors
/// [`FileError::NotRegular`] without a change, or [`FileError::Io`]. After an I/O error the file is either old or new,
/// never in between.
pub fn replace_file(path: &Path, bytes: &[u8], access: Access) -> Result<(), FileError> {
    let LinkTarget { path, metadata: old } = follow_links(path)?;
    if old.as_ref().is_some_and(|old| !old.is_file()) {
        return Err(FileError::NotRegular { path });
    }
    let temporary = write_temporary(&path, bytes, access, old.as_ref())?;
    fs::rename(&temporary, &path).map_err(|error| {
        fs::remove_file(&temporary).ignore("the first error is reported, and the next write replaces the file");
        FileError::io("rename into", &path)(error)
    })?;
    sync_folder(&path)
}

/// Creates a file, atomically and durably, if it does not exist. Follows a link to a file that does not exist yet.
///
/// # Errors
/// [`FileError::Exists`] without a change, or [`FileError::Io`].
pub fn create_file(path: &Path, bytes: &[u8], access: Access) -> Result<(), FileError> {
    let LinkTarget { path: target, metadata: old } = follow_links(path)?;
    if old.is_some() {
        return Err(FileError::Exists { path: path.to_owned() });
    }
    let temporary = write_temporary(&target, bytes, access, None)?;
    // Unlike a rename, a hard link fails if the name is taken.
    let placed = fs::hard_link(&temporary, &target).or_else(|error| match error.kind() {
        io::ErrorKind::PermissionDenied | io::ErrorKind::Unsupported => create_without_hard_link(&temporary, &target),
        _ => Err(error),
    });
    fs::remove_file(&temporary).ignore("the first error is reported, and the next write replaces the file");
    match placed {
        Ok(()) => sync_folder(&target),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Err(FileError::Exists { path: path.to_owned() }),
        Err(error) => Err(FileError::io("create", path)(error)),
    }
}

/// Puts a temporary file in place on a filesystem without hard links, such as FAT on a USB stick. First reserves the
/// name with an empty file, and then renames the file over it. A crash between the two steps leaves the empty file.
fn create_without_hard_link(temporary: &Path, path: &Path) -> io::Result<()> {
    OpenOptions::new().write(true).create_new(true).open(path)?;
    fs::rename(temporary, path)
}

struct LinkTarget {
    path: PathBuf,
    /// `None` if the target does not exist.
    metadata: Option<Metadata>,
}

fn follow_links(path: &Path) -> Result<LinkTarget, FileError> {
    // Let the system follow the links of the given name. It refuses links that another user left in a shared folder.
    let metadata = match fs::metadata(path) {
        Ok(metadata) => Some(metadata),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(FileError::io("find", path)(error)),
    };
    Ok(LinkTarget { path: end_of_links(path)?, metadata })
}

/// Follows links to a name that is not a link. Stops at an open descriptor (`/dev/fd/1`), because its file may
/// have no name any more.
fn end_of_links(path: &Path) -> Result<PathBuf, FileError> {
    let canonical = |path: &Path| match path.canonicalize() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(FileError::Missing { path: path.to_owned() }),
        found => found.map_err(FileError::io("find", path)),
    };
    let mut path = path.to_owned();
    for _ in 0..LINKS_MAX {
        let Some(name) = path.file_name() else {
            return canonical(&path);
        };
        let folder = canonical(folder_of(&path))?;
        let candidate = folder.join(name);
        if folder.starts_with(platform::VIRTUAL_FILES) {
            return Ok(candidate);
        }
        match fs::read_link(&candidate) {
            Ok(target) => path = folder.join(target),
            Err(_) => return Ok(candidate),
        }
    }
    Err(FileError::io("find", &path)(io::Error::other("too many links")))
}

/// Writes and syncs a temporary file beside `path`, and returns its name. The caller then moves that file to `path`.
/// `old` is the metadata of the file that will be replaced, or `None` if there is no such file.
fn write_temporary(path: &Path, bytes: &[u8], access: Access, old: Option<&Metadata>) -> Result<PathBuf, FileError> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{}.new", std::process::id()));
    let temporary = path.with_file_name(name);
    // A killed process with the same id may have left this file, perhaps with other permissions.
    match fs::remove_file(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            return Err(FileError::io("remove", &temporary)(error));
        }
        _ => {}
    }
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(access.mode());
    let failed = |error| FileError::io("write", &temporary)(error);
    let write = |mut file: File| {
        let mode = file.metadata().map_err(failed)?.mode();
        check_private(path, mode, access)?;
        file.write_all(bytes).map_err(failed)?;
        if let Some(old) = old {
            copy_owner_and_mode(&file, old, access).map_err(failed)?;
        }
        file.sync_all().map_err(failed)
    };
    match options.open(&temporary).map_err(failed).and_then(write) {
        Ok(()) => Ok(temporary),
        Err(error) => {
            fs::remove_file(&temporary).ignore("the target is in place, or its error is reported");
            Err(error)
        }
    }
}

/// Refuses to write a secret into a new file that other users can read.
fn check_private(path: &Path, mode: u32, access: Access) -> Result<(), FileError> {
    match access {
        Access::Private if mode & 0o077 != 0 => Err(FileError::NotPrivate { path: path.to_owned() }),
        _ => Ok(()),
    }
}

/// Gives a new file the owner and the mode of the file that it replaces.
fn copy_owner_and_mode(file: &File, old: &Metadata, access: Access) -> io::Result<()> {
    let new = file.metadata()?;
    let mut mode = old.mode() & access.inherited_mask();
    if (new.uid(), new.gid()) != (old.uid(), old.gid()) {
        // Only root may change the owner. Other users can keep the group if they belong to it.
        let group_kept =
            fchown(file, Some(old.uid()), Some(old.gid())).or_else(|_| fchown(file, None, Some(old.gid())));
        if group_kept.is_err() {
            // Drop the group's permissions, because they were meant for the old group.
            mode &= 0o707;
        }
    }
    if new.mode() & 0o7777 == mode {
        return Ok(());
    }
    file.set_permissions(Permissions::from_mode(mode))
}

/// Returns `path` with `ending` appended. The existing extension stays, so `a.one` and `a.two` give different results.
pub fn beside(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(ending);
    PathBuf::from(name)
}

/// The folder that contains a path's last name.
fn folder_of(path: &Path) -> &Path {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// Syncs the folder of a file, so that the file's name is as durable as its bytes.
pub fn sync_folder(path: &Path) -> Result<(), FileError> {
    let folder = folder_of(path);
    File::open(folder).and_then(|folder| folder.sync_all()).map_err(FileError::io("sync", folder))
}

/// Reads a file of at most [`FILE_BYTES_MAX`].
pub fn read_file(path: &Path) -> Result<Vec<u8>, FileError> {
    read_at_most(path, FILE_BYTES_MAX)
}

/// Reads a file, and refuses it if it has more than `bytes_max` bytes.
pub fn read_at_most(path: &Path, bytes_max: u64) -> Result<Vec<u8>, FileError> {
    let _notice = notice_for_slow_input(path);
    let file = File::open(path).map_err(FileError::io("read", path))?;
    let mut bytes = Vec::new();
    read_into(&mut bytes, file, path, bytes_max)?;
    Ok(bytes)
}

fn read_into(bytes: &mut Vec<u8>, file: File, path: &Path, bytes_max: u64) -> Result<(), FileError> {
    let too_large = |bytes| FileError::TooLarge { path: path.to_owned(), bytes, bytes_max };
    let size = file.metadata().map_err(FileError::io("read", path))?.size();
    if size > bytes_max {
        return Err(too_large(Some(size)));
    }
    // Allocate the whole buffer at once: a growing buffer would leave copies of a secret in memory.
    bytes.reserve_exact(usize::try_from(size).unwrap_or(0).saturating_add(1));
    // A pipe or a device does not report its size. So read one byte more than the limit, to detect a longer input.
    let read = file.take(bytes_max.saturating_add(1)).read_to_end(bytes);
    let length = read.map_err(FileError::io("read", path))? as u64;
    if length > bytes_max { Err(too_large(None)) } else { Ok(()) }
}

/// Returns the SHA-256 of a file of any size, without holding the file in memory.
pub fn digest_file(path: &Path) -> Result<Digest, FileError> {
    let _notice = notice_for_slow_input(path);
    let mut hash = IoWrapper(Sha256::new());
    File::open(path).and_then(|mut file| io::copy(&mut file, &mut hash)).map_err(FileError::io("read", path))?;
    Ok(Digest(hash.0.finalize().into()))
}

/// Reads a file that redlatch has stored. `None` if it does not exist.
pub fn read_if_exists(path: &Path) -> Result<Option<Vec<u8>>, FileError> {
    match read_at_most(path, STORED_BYTES_MAX) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(FileError::Missing { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Prepares a notice that tells the user what the process is waiting for, in case the read takes long. A pipe or a
/// terminal is read until its writer closes it. Returns `None` for other files.
fn notice_for_slow_input(path: &Path) -> Option<WaitNotice> {
    let kind = fs::metadata(path).ok()?.file_type();
    let may_block = kind.is_fifo() || kind.is_char_device() || kind.is_socket();
    may_block.then(|| waiting_for(format!("the end of the input from {}", path.display())))
}

/// Reads a file that only its owner may read. The bytes are erased from memory when dropped.
///
/// # Errors
/// [`FileError::TooOpen`] if group or others have any permission, [`FileError::Missing`], [`FileError::Io`].
pub fn read_private(path: &Path) -> Result<Zeroizing<Vec<u8>>, FileError> {
    let _notice = notice_for_slow_input(path);
    // If only the file's TPM-encrypted form exists, read the secret from there.
    if tpm_encrypted::replaces(path) {
        return tpm_encrypted::decrypt(&tpm_encrypted::path_of(path));
    }
    let file = File::open(path).map_err(FileError::io("read", path))?;
    // Check the permissions of the open file and not of the path, because the path may lead to another file by now.
    let metadata = file.metadata().map_err(FileError::io("read", path))?;
    let mode = metadata.permissions().mode() & 0o7777;
    if mode & 0o077 != 0 && !is_credential(path, credentials_folder().as_deref()) {
        return Err(FileError::TooOpen { path: path.to_owned(), mode });
    }
    let mut bytes = Zeroizing::new(Vec::new());
    read_into(&mut bytes, file, path, FILE_BYTES_MAX)?;
    Ok(bytes)
}

/// Whether the file is in `folder`, where the service manager provides credentials. Such a file is private whatever its
/// mode says, because the manager restricts access with an access list.
fn is_credential(path: &Path, folder: Option<&Path>) -> bool {
    folder.is_some_and(|folder| path.parent() == Some(folder))
}

/// Creates a folder and its parents. Only the owner can access them.
pub fn create_private_folder(path: &Path) -> Result<(), FileError> {
    DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(FileError::io("create", path))
}

/// Whether the volume of a folder has room for ordinary work. `false` if that is unknown.
#[cfg(not(madsim))]
pub fn has_room(folder: &Path) -> bool {
    const FREE_BYTES_MIN: u64 = 64 << 20;
    rustix::fs::statvfs(folder).is_ok_and(|volume| volume.f_bavail.saturating_mul(volume.f_frsize) >= FREE_BYTES_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).expect("it must exist").permissions().mode() & 0o777
    }

    fn names(folder: &Path) -> Vec<String> {
        let entries = fs::read_dir(folder).expect("readable");
        entries.map(|entry| entry.expect("entry").file_name().into_string().expect("name")).collect()
    }

    #[test]
    fn replaces_a_file_and_leaves_no_temporary_file() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("epoch");
        for bytes in [&b"one"[..], b"three"] {
            replace_file(&path, bytes, Access::Private).expect("the file must be replaced");
            assert_eq!(fs::read(&path).expect("the read must succeed"), bytes);
        }
        assert_eq!(mode(&path), 0o600);
        assert_eq!(names(folder.path()), ["epoch"]);
    }

    #[test]
    fn a_leftover_of_a_killed_process_is_not_trusted() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("key");
        let left = folder.path().join(format!("key.{}.new", std::process::id()));
        fs::write(&left, "half").expect("the write must succeed");
        fs::set_permissions(&left, fs::Permissions::from_mode(0o666)).expect("the mode must change");
        replace_file(&path, b"whole", Access::Private).expect("the file must be replaced");
        assert_eq!((fs::read(&path).expect("the read must succeed"), mode(&path)), (b"whole".to_vec(), 0o600));
    }

    #[test]
    fn a_failed_replacement_leaves_the_old_file() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("taken");
        fs::create_dir(&path).expect("a folder stands in the way");
        assert!(matches!(replace_file(&path, b"x", Access::Public), Err(FileError::NotRegular { .. })));
        assert!(path.is_dir());
    }

    #[test]
    fn replacing_keeps_the_mode_but_never_opens_a_private_file() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("file");
        for (access, before, after) in [
            (Access::Public, 0o640, 0o640),
            (Access::Public, 0o600, 0o600),
            (Access::Private, 0o644, 0o600),
            (Access::Private, 0o400, 0o400),
        ] {
            fs::write(&path, "old").expect("the write must succeed");
            fs::set_permissions(&path, Permissions::from_mode(before)).expect("the mode must change");
            replace_file(&path, b"new", access).expect("the file must be replaced");
            assert_eq!(mode(&path), after, "{access:?} {before:o}");
            fs::remove_file(&path).expect("the file must be removed");
        }
    }

    #[test]
    fn refuses_to_write_a_secret_to_a_filesystem_without_permissions() {
        let path = Path::new("/media/stick/root.key");
        // FAT turns mode 0600 into this mode.
        let refused = check_private(path, 0o100_755, Access::Private);
        assert!(matches!(refused, Err(FileError::NotPrivate { .. })));
        assert!(check_private(path, 0o100_600, Access::Private).is_ok());
        assert!(check_private(path, 0o100_755, Access::Public).is_ok());
    }

    #[test]
    fn replaces_the_target_of_a_symlink_and_keeps_the_link() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let (managed, named) = (folder.path().join("managed"), folder.path().join("named"));
        fs::create_dir(&managed).expect("it must be created");
        fs::create_dir(&named).expect("it must be created");
        let link = named.join("policy");
        std::os::unix::fs::symlink("../managed/policy", &link).expect("the link must be created");
        create_file(&link, b"one", Access::Public).expect("it must be created");
        assert!(matches!(
            create_file(&link, b"two", Access::Public),
            Err(FileError::Exists { path }) if path == link
        ));
        replace_file(&link, b"three", Access::Public).expect("the file must be replaced");
        assert_eq!(fs::read(managed.join("policy")).expect("the read must succeed"), b"three");
        assert!(fs::symlink_metadata(&link).expect("it must exist").is_symlink());
        assert_eq!((names(&managed), names(&named)), (vec!["policy".into()], vec!["policy".into()]));
    }

    #[test]
    fn never_overwrites_a_file_on_a_filesystem_without_hard_links() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let (temporary, path) = (folder.path().join("staged"), folder.path().join("act"));
        for taken in [false, true] {
            fs::write(&temporary, "act").expect("the write must succeed");
            assert_eq!(create_without_hard_link(&temporary, &path).is_err(), taken);
            assert_eq!(fs::read(&path).expect("the read must succeed"), b"act");
        }
    }

    #[test]
    fn create_file_refuses_an_existing_file() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("key");
        create_file(&path, b"first", Access::Private).expect("it must be created");
        assert!(matches!(create_file(&path, b"second", Access::Private), Err(FileError::Exists { .. })));
        assert_eq!(fs::read(&path).expect("the read must succeed"), b"first");
        assert_eq!(names(folder.path()), ["key"]);
    }

    #[test]
    fn a_private_file_that_others_can_read_is_refused() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("key");
        replace_file(&path, b"secret", Access::Private).expect("the write must succeed");
        assert_eq!(read_private(&path).expect("private").as_slice(), b"secret");
        for open in [0o640, 0o604, 0o620, 0o601] {
            fs::set_permissions(&path, fs::Permissions::from_mode(open)).expect("the mode must change");
            assert!(matches!(read_private(&path), Err(FileError::TooOpen { mode, .. }) if mode == open), "{open:o}");
        }
        // A credential of the service manager has an access list, and a mode that looks too open.
        let managed = folder.path();
        assert!(is_credential(&path, Some(managed)));
        assert!(!is_credential(&managed.join("more/key"), Some(managed)));
        assert!(!is_credential(&managed.join("../key"), Some(managed)));
        assert!(!is_credential(&path, None));
        assert!(matches!(read_private(&folder.path().join("no")), Err(FileError::Missing { .. })));
    }

    #[test]
    fn names_size_and_limit_of_a_file_that_is_too_large() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("large");
        fs::write(&path, b"four").expect("written");
        assert_eq!(read_at_most(&path, 4).expect("it fits"), b"four");
        assert_eq!(digest_file(&path).expect("read"), Digest::of(b"four"));
        let text = |path: &Path| read_at_most(path, 3).expect_err("too large").to_string();
        assert!(text(&path).ends_with("large has 4 bytes, and the limit is 3"));
        assert_eq!(text(Path::new("/dev/zero")), "/dev/zero has more than 3 bytes, and the limit is 3");
    }
}
