//! The storage media, such as USB sticks, that hold the private keys of the root and of the certificate authority.
//! `redlatch found sign` opens them. Each `--root` names the folder of one medium.
//!
//! Each medium has the same files: `root.key`, `ca.key` and `ca.pem`. A file that one medium lacks is copied from
//! another medium. An existing file is never changed.

use std::path::{Path, PathBuf};

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, FileError};
use redlatch_base::{keys, world};
use redlatch_client::Failure;
use redlatch_types::SigningKey;
use zeroize::Zeroizing;

use super::authority::AuthorityFiles;

const ROOT_KEY: &str = "root.key";
const AUTHORITY_KEY: &str = "ca.key";
const AUTHORITY: &str = "ca.pem";

/// Name of the authority in its certificate.
const AUTHORITY_NAME: &str = "redlatch authority";

/// The fewest media that must hold the keys.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum RequiredCopies {
    One,
    Two,
}

/// The folders of all media.
pub(super) struct RootKeyMedia(Vec<PathBuf>);

impl RootKeyMedia {
    /// Checks the media, and changes nothing. All copies of a file must be equal.
    ///
    /// # Errors
    /// [`Failure`] if a folder does not exist, if two copies differ, or if there are too few media.
    pub(super) fn open(folders: &[PathBuf], required: RequiredCopies) -> Result<RootKeyMedia, Failure> {
        let mut distinct: Vec<PathBuf> = Vec::new();
        for folder in folders {
            let real = folder.canonicalize().ok().filter(|it| it.is_dir());
            let real = real.ok_or_else(|| {
                let text = format!("there is no folder {}", folder.display());
                Failure::new(ExitCode::Usage, text).hint("mount the medium, and name a folder that exists on it")
            })?;
            if !distinct.contains(&real) {
                distinct.push(real);
            }
        }
        if distinct.len() < 2 && required == RequiredCopies::Two {
            let text = "the second copy of the root's key is missing";
            return Err(Failure::new(ExitCode::Usage, text).hint(
                "name a folder on another medium with a second --root, or pass --one-copy: without this key you cannot \
                 replace a lost sentinel or actuator",
            ));
        }
        let media = RootKeyMedia(distinct);
        // Reading compares the copies.
        media.read(ROOT_KEY)?;
        let has_key = media.read(AUTHORITY_KEY)?.is_some();
        if has_key != media.read(AUTHORITY)?.is_some() {
            let (kept, lost) = if has_key { (AUTHORITY_KEY, AUTHORITY) } else { (AUTHORITY, AUTHORITY_KEY) };
            let text = format!("the media have {kept}, but not {lost}");
            return Err(Failure::new(ExitCode::Usage, text)
                .hint(format!("copy {lost} back; if no organism uses this authority, delete {kept}")));
        }
        Ok(media)
    }

    /// Returns the root's key, and generates it if no medium has one. Afterwards every medium has `root.key`. If the
    /// key is in a hardware token, that file holds only a reference to the key.
    ///
    /// # Errors
    /// [`Failure`] if a medium cannot be written, or reads back other bytes.
    pub(crate) fn root_key(&self, token: Option<&keys::TokenUri>) -> Result<SigningKey, Failure> {
        let existing = self.0.iter().map(|it| it.join(ROOT_KEY)).find(|it| it.exists());
        let path = existing.map_or_else(|| self.path_on_first(ROOT_KEY), Ok)?;
        let key = keys::open_or_create_key(&path, token, "root", &mut world::rng())?;
        self.copy_to_all(ROOT_KEY)?;
        Ok(key)
    }

    /// Returns the key and certificate of the certificate authority, as PEM, and generates them if no medium has them.
    /// Afterwards every medium has both files.
    pub(super) fn authority(&self) -> Result<AuthorityFiles, Failure> {
        if self.read(AUTHORITY_KEY)?.is_none() {
            let generated = AuthorityFiles::generate(AUTHORITY_NAME)?;
            let key = generated.key.as_bytes();
            let certificate = generated.certificate.as_bytes();
            file::create_file(&self.path_on_first(AUTHORITY_KEY)?, key, Access::Private)?;
            file::create_file(&self.path_on_first(AUTHORITY)?, certificate, Access::Public)?;
        }
        let key = self.copy_to_all(AUTHORITY_KEY)?;
        let certificate = self.copy_to_all(AUTHORITY)?;
        Ok(AuthorityFiles {
            certificate: String::from_utf8_lossy(&certificate).into_owned(),
            key: Zeroizing::new(String::from_utf8_lossy(&key).into_owned()),
        })
    }

    /// Path of a file on the first medium.
    fn path_on_first(&self, name: &str) -> Result<PathBuf, Failure> {
        let first = self.0.first().map(|folder| folder.join(name));
        first.ok_or_else(|| Failure::new(ExitCode::Usage, "no medium is named: pass --root"))
    }

    /// Writes a file to every medium that lacks it, and reads all copies back.
    fn copy_to_all(&self, name: &str) -> Result<Zeroizing<Vec<u8>>, Failure> {
        let missing = || {
            let text = format!("{name} cannot be read back");
            Failure::new(ExitCode::Error, text).hint("use another medium")
        };
        let bytes = self.read(name)?.ok_or_else(missing)?;
        for folder in &self.0 {
            let path = folder.join(name);
            if read(&path)?.is_none() {
                file::create_file(&path, &bytes, access(name))?;
            }
        }
        self.read(name)?.ok_or_else(missing)
    }

    /// The content of a file, or `None` if no medium has it. Fails if two copies differ.
    fn read(&self, name: &str) -> Result<Option<Zeroizing<Vec<u8>>>, Failure> {
        let mut first_copy: Option<(PathBuf, Zeroizing<Vec<u8>>)> = None;
        for folder in &self.0 {
            let path = folder.join(name);
            let Some(bytes) = read(&path)? else { continue };
            match &first_copy {
                None => first_copy = Some((path, bytes)),
                Some((_, first_bytes)) if *first_bytes == bytes => {}
                Some((first_path, _)) => {
                    let text = format!("{} and {} differ", first_path.display(), path.display());
                    return Err(Failure::new(ExitCode::Usage, text)
                        .hint("use the media of one organism; nothing was signed, and both files are unchanged"));
                }
            }
        }
        Ok(first_copy.map(|(_, bytes)| bytes))
    }
}

fn access(name: &str) -> Access {
    match name {
        AUTHORITY => Access::Public,
        _ => Access::Private,
    }
}

/// Reads one copy of a file, or returns `None` if it is missing. Refuses a private key that other users can read.
fn read(path: &Path) -> Result<Option<Zeroizing<Vec<u8>>>, FileError> {
    let is_public = path.file_name().is_some_and(|name| name == AUTHORITY);
    let read = if is_public { file::read_file(path).map(Zeroizing::new) } else { file::read_private(path) };
    match read {
        Ok(bytes) => Ok(Some(bytes)),
        Err(FileError::Missing { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn two() -> (tempfile::TempDir, [PathBuf; 2]) {
        let folder = tempfile::tempdir().expect("a folder");
        let media = ["a", "b"].map(|name| folder.path().join(name));
        for medium in &media {
            std::fs::create_dir(medium).expect("created");
        }
        (folder, media)
    }

    #[test]
    fn both_media_get_the_same_private_key() {
        let (_folder, media) = two();
        let generated = RootKeyMedia::open(&media, RequiredCopies::Two).expect("media").root_key(None);
        let generated = generated.expect("a key").public_key();
        for medium in &media {
            let path = medium.join(ROOT_KEY);
            let mode = std::fs::metadata(&path).expect("a file").permissions();
            assert_eq!(mode.mode() & 0o777, 0o600);
            assert_eq!(keys::load_key(&path).expect("a key").public_key(), generated);
        }
        std::fs::remove_file(media[0].join(ROOT_KEY)).expect("removed");
        let again = RootKeyMedia::open(&media, RequiredCopies::Two).expect("media").root_key(None);
        assert_eq!(again.expect("copied").public_key(), generated);
    }

    #[test]
    fn refuses_two_media_with_different_keys() {
        let (_folder, media) = two();
        for medium in &media {
            let medium = std::slice::from_ref(medium);
            let media = RootKeyMedia::open(medium, RequiredCopies::One).expect("a medium");
            media.root_key(None).expect("a key");
        }
        let refused = RootKeyMedia::open(&media, RequiredCopies::Two).err().expect("refused");
        assert!(refused.text.contains("differ"), "{refused}");
    }

    #[test]
    fn a_single_medium_must_be_wanted() {
        let (_folder, [medium, _]) = two();
        for folders in [vec![medium.clone()], vec![medium.clone(), medium.clone()]] {
            let refused = RootKeyMedia::open(&folders, RequiredCopies::Two).err().expect("refused");
            assert!(refused.text.contains("second copy"), "{refused}");
            assert!(RootKeyMedia::open(&folders, RequiredCopies::One).is_ok());
        }
        let unmounted = [medium.join("unmounted")];
        assert!(RootKeyMedia::open(&unmounted, RequiredCopies::One).is_err());
    }

    #[test]
    fn an_authority_survives_the_loss_of_one_medium() {
        let (_folder, media) = two();
        let made = RootKeyMedia::open(&media, RequiredCopies::Two).expect("media").authority();
        let made = made.expect("an authority").certificate;
        std::fs::remove_file(media[0].join(AUTHORITY)).expect("removed");
        std::fs::remove_file(media[0].join(AUTHORITY_KEY)).expect("removed");
        let again = RootKeyMedia::open(&media, RequiredCopies::Two).expect("media").authority();
        assert_eq!(again.expect("copied").certificate, made);
        for medium in &media {
            std::fs::remove_file(medium.join(AUTHORITY)).expect("removed");
        }
        let refused = RootKeyMedia::open(&media, RequiredCopies::Two).err().expect("refused");
        assert!(refused.text.contains("not ca.pem"), "{refused}");
    }
}
