//! The folder with the public records of a person's passkeys: one file for each passkey, for `propose key enrol`.

use std::fs;
use std::path::{Path, PathBuf};

use redlatch_base::exit::ExitCode;
use redlatch_base::file::{self, Access, FileError};
use redlatch_client::Failure;
use redlatch_types::records::EnrolledKey;
use redlatch_types::{Canonical, SubjectId};

/// The extension of the record files. `redlatch authenticator` uses the same extension.
const EXTENSION: &str = "key";
/// Most characters of the device's name in a file name.
const DEVICE_LEN_MAX: usize = 40;

/// The folder, with the records in it that belong to one person.
pub(super) struct PasskeyFolder {
    path: PathBuf,
    /// The person's keys, including those that earlier runs of the command have written.
    pub(super) keys: Vec<EnrolledKey>,
    /// The files that this command has written.
    pub(super) written: Vec<WrittenRecord>,
}

/// The file of a passkey's record, and the passkey's fingerprint.
pub(super) struct WrittenRecord {
    pub(super) path: PathBuf,
    pub(super) fingerprint: String,
}

impl PasskeyFolder {
    /// Opens the folder, or creates it. Ignores files that are not records of this person's keys.
    ///
    /// # Errors
    /// [`Failure`] if the folder cannot be created or read.
    pub(super) fn open(path: &Path, person: &SubjectId) -> Result<PasskeyFolder, Failure> {
        let failed = |error: std::io::Error| {
            let text = format!("cannot use the folder {}: {error}", path.display());
            Failure::new(ExitCode::Usage, text).hint("name a folder that you can write to")
        };
        fs::create_dir_all(path).map_err(failed)?;
        let mut keys = Vec::new();
        for entry in fs::read_dir(path).map_err(failed)? {
            let file = entry.map_err(failed)?.path();
            if file.extension().is_none_or(|it| it != EXTENSION) || !file.is_file() {
                continue;
            }
            let record = EnrolledKey::from_canonical(&file::read_file(&file)?);
            keys.extend(record.ok().filter(|key| key.subject_id == *person));
        }
        Ok(PasskeyFolder { path: path.to_owned(), keys, written: Vec::new() })
    }

    /// Writes the record of a new key. Never replaces a file.
    pub(super) fn add(&mut self, key: EnrolledKey) -> Result<(), Failure> {
        let bytes = key.to_canonical();
        let mut number = 1;
        let path = loop {
            let path = self.path.join(file_name(&key, number));
            match file::create_file(&path, &bytes, Access::Public) {
                Ok(()) => break path,
                Err(FileError::Exists { .. }) => number += 1,
                Err(error) => return Err(error.into()),
            }
        };
        self.written.push(WrittenRecord { path, fingerprint: key.fingerprint() });
        self.keys.push(key);
        Ok(())
    }
}

/// A file name from person and device, of characters that every system allows. A number tells equal names apart.
fn file_name(key: &EnrolledKey, number: u32) -> String {
    let person = key.subject_id.as_str();
    let device = key.platform.as_str();
    let mut name = slug(person);
    let device: String = slug(device).chars().take(DEVICE_LEN_MAX).collect();
    if !device.is_empty() {
        name = format!("{name}-{device}");
    }
    match number {
        1 => format!("{name}.{EXTENSION}"),
        _ => format!("{name}-{number}.{EXTENSION}"),
    }
}

/// Keeps the ASCII letters and digits of a text, in lower case. One `-` replaces each run of other characters between
/// them.
fn slug(text: &str) -> String {
    let words = text.split(|it: char| !it.is_ascii_alphanumeric());
    let words: Vec<String> = words.filter(|word| !word.is_empty()).map(str::to_ascii_lowercase).collect();
    words.join("-")
}
