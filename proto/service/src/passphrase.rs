//! Reads a passphrase from a file, or from a credential of the service manager.
//!
//! The caller derives a key from the passphrase (key stretching). A passphrase cannot be copied or printed. It is
//! erased from memory when dropped.

use std::path::{Path, PathBuf};

use redlatch_base::exit::{ExitCode, ProcessError};
use redlatch_base::file::CREDENTIALS;
use redlatch_base::file::{self, FileError};
use zeroize::Zeroizing;

/// Shortest passphrase, in bytes. Stretching cannot make up for a short one.
pub const PASSPHRASE_LEN_MIN: usize = 16;

/// Why a passphrase cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum PassphraseError {
    /// The file cannot be read, or others can read it.
    #[error(transparent)]
    File(#[from] FileError),
    /// The passphrase is too short.
    #[error("{} holds fewer than {PASSPHRASE_LEN_MIN} bytes", path.display())]
    TooShort {
        /// The file.
        path: PathBuf,
    },
    /// The service manager provides no credentials.
    #[error("{CREDENTIALS} is not set: the service manager provides no credentials")]
    NoCredentials,
    /// The name is not a plain file name.
    #[error("{name:?} is not the name of a credential")]
    NotAName {
        /// The given name.
        name: String,
    },
}

impl ProcessError for PassphraseError {
    fn code(&self) -> ExitCode {
        match self {
            PassphraseError::File(error) => error.code(),
            _ => ExitCode::Usage,
        }
    }

    fn hint(&self) -> Option<String> {
        match self {
            PassphraseError::File(error) => error.hint(),
            PassphraseError::TooShort { .. } => Some("generate one: head -c 32 /dev/urandom | base64".into()),
            PassphraseError::NoCredentials => Some("set LoadCredentialEncrypted= in the unit, or name a file".into()),
            PassphraseError::NotAName { .. } => None,
        }
    }
}

/// A passphrase. No `Clone`, `Debug` or serde.
pub struct Passphrase(Zeroizing<Vec<u8>>);

impl Passphrase {
    /// Wraps a passphrase that is already in memory. An operator's passphrase should be read from its file instead.
    pub fn new(bytes: Vec<u8>) -> Passphrase {
        Passphrase(Zeroizing::new(bytes))
    }

    /// Reads a file that only its owner may read. Ignores one final newline.
    pub fn read(path: &Path) -> Result<Passphrase, PassphraseError> {
        Passphrase::from_file_content(file::read_private(path)?, path)
    }

    /// Reads a credential by name. Does not check the file's mode, because the service manager restricts access with an
    /// access control list, which the mode does not show.
    pub fn of_credential(name: &str) -> Result<Passphrase, PassphraseError> {
        Passphrase::of_credential_in(file::credentials_folder().as_deref(), name)
    }

    fn of_credential_in(folder: Option<&Path>, name: &str) -> Result<Passphrase, PassphraseError> {
        let is_plain_name = !name.is_empty() && !name.starts_with('.') && !name.contains('/');
        if !is_plain_name {
            return Err(PassphraseError::NotAName { name: name.to_owned() });
        }
        let path = folder.ok_or(PassphraseError::NoCredentials)?.join(name);
        Passphrase::from_file_content(Zeroizing::new(file::read_file(&path)?), &path)
    }

    fn from_file_content(mut bytes: Zeroizing<Vec<u8>>, path: &Path) -> Result<Passphrase, PassphraseError> {
        if bytes.last() == Some(&b'\n') {
            bytes.pop();
        }
        if bytes.len() < PASSPHRASE_LEN_MIN {
            return Err(PassphraseError::TooShort { path: path.to_owned() });
        }
        Ok(Passphrase(bytes))
    }

    /// The bytes, for stretching.
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use redlatch_base::file::Access;

    use super::*;

    const TEXT: &[u8] = b"correct horse battery";

    #[test]
    fn reads_only_private_and_long_passphrases_without_their_line_end() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let path = folder.path().join("passphrase");
        let with_line_end = [TEXT, b"\n"].concat();
        file::create_file(&path, &with_line_end, Access::Private).expect("the write must succeed");
        assert_eq!(Passphrase::read(&path).expect("the read must succeed").bytes(), TEXT);

        fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).expect("the mode must change");
        let open = Passphrase::read(&path).err().expect("refused");
        assert!(matches!(open, PassphraseError::File(FileError::TooOpen { .. })));

        let short = folder.path().join("short");
        file::create_file(&short, b"fifteen bytes..\n", Access::Private).expect("the write must succeed");
        let refused = Passphrase::read(&short).err().expect("refused");
        assert!(matches!(refused, PassphraseError::TooShort { .. }));
    }

    #[test]
    fn reads_a_credential_only_from_the_service_managers_folder() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        fs::write(folder.path().join("share"), TEXT).expect("the write must succeed");
        let read = |name| Passphrase::of_credential_in(Some(folder.path()), name);
        assert_eq!(read("share").expect("the read must succeed").bytes(), TEXT);
        for name in ["", ".", "..", "../share", "/etc/hostname", "a/b"] {
            let refused = read(name).err().expect("refused");
            assert!(matches!(refused, PassphraseError::NotAName { .. }), "{name}");
        }
        let none = Passphrase::of_credential_in(None, "share").err();
        assert!(matches!(none, Some(PassphraseError::NoCredentials)));
    }
}
