//! Uploads the files of a release candidate to the effector, and downloads them from there.
//!
//! Each message has one piece of a file, and only one piece is in memory at a time.

use std::fs::{File, Permissions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use redlatch_base::exit::ExitCode;
use redlatch_base::file::FileError;
use redlatch_proto::v1;
use redlatch_types::records::{CandidateManifest, ManifestFile};
use redlatch_types::{Digest, Name, Refusal};
use sha2::{Digest as _, Sha256};
use tempfile::NamedTempFile;

use super::effector::Effector;
use crate::client::Client;
use crate::environment::blocking;
use crate::failure::Failure;

/// Most bytes of a file in one message.
pub const PIECE_BYTES_MAX: u64 = 1 << 20;

/// The files at the effector of one realm.
pub(crate) struct ReleaseStore(Effector);

impl Client {
    /// Fetches all files of a candidate into an existing folder.
    ///
    /// # Errors
    /// [`Failure`], with [`Refusal::CandidateMismatch`] if the effector has other bytes than the manifest names.
    pub async fn fetch_release_files(&self, manifest: &CandidateManifest, folder: &Path) -> Result<(), Failure> {
        // Validate first. A valid manifest has no file name that points outside the folder.
        manifest.validate().map_err(|it| Failure::usage(it.to_string()))?;
        let store = ReleaseStore::of(self, &manifest.terms.realm).await?;
        for file in Vec::from_iter(manifest.files()) {
            store.save(file, folder).await?;
        }
        Ok(())
    }
}

impl ReleaseStore {
    pub(crate) async fn of(client: &Client, realm: &Name) -> Result<ReleaseStore, Failure> {
        let client = &client.for_call().await?;
        Ok(ReleaseStore(Effector::of(client, &client.in_force().await?, realm).await?))
    }

    fn unusable(&self) -> Failure {
        Failure::new(ExitCode::Error, format!("the effector of {} has given an unusable answer", self.0.realm))
            .hint("read its log, and run the command again")
    }

    /// The digest of the definition that promotes a release.
    pub(crate) async fn promoter(&self, release: &Name) -> Result<Digest, Failure> {
        let answer = self.0.ask_for_files(|mut connection| {
            let release = release.to_string();
            async move { connection.promoter(v1::PromoterRequest { release }).await }
        });
        answer.await?.definition_digest.try_into().map(Digest).map_err(|_| self.unusable())
    }

    /// Uploads a file. If the effector already has its beginning, sends only the rest.
    pub(crate) async fn put(&self, file: &ManifestFile, path: &Path) -> Result<(), Failure> {
        let mut source = File::open(path).map_err(FileError::io("read", path))?;
        // The first request has no bytes. Its answer says how much the effector already has.
        let mut request =
            v1::PutArtifactRequest { digest: file.digest.0.to_vec(), size: file.bytes, offset: 0, piece: Vec::new() };
        loop {
            let answer = self.0.ask_for_files(|mut connection| {
                let request = request.clone();
                async move { connection.put(request).await }
            });
            let stored = answer.await?.stored;
            if stored == file.bytes {
                return Ok(());
            } else if stored > file.bytes || stored < request.offset + request.piece.len() as u64 {
                return Err(self.unusable());
            }
            request.offset = stored;
            request.piece.clear();
            let read = blocking(|| {
                source.seek(SeekFrom::Start(stored))?;
                (&mut source).take(PIECE_BYTES_MAX.min(file.bytes - stored)).read_to_end(&mut request.piece)
            });
            if read.map_err(FileError::io("read", path))? == 0 {
                return Err(Failure::new(ExitCode::Error, format!("{} has changed while it was sent", file.name)));
            }
        }
    }

    /// Downloads the piece of a file that begins at `offset`. The piece is empty at the file's end.
    pub(crate) async fn piece(&self, file: &ManifestFile, offset: u64) -> Result<Vec<u8>, Failure> {
        let answer = self.0.ask_for_files(move |mut connection| {
            let digest = file.digest.0.to_vec();
            async move { connection.get(v1::GetArtifactRequest { digest, offset }).await }
        });
        Ok(answer.await?.piece)
    }

    /// Downloads a file into `target`, and checks its digest and size. After an error, the caller must discard what was
    /// written.
    pub(crate) async fn get(&self, file: &ManifestFile, target: &mut (impl Write + Send)) -> Result<(), Failure> {
        let mut hash = Sha256::new();
        let mut offset = 0;
        while offset < file.bytes {
            let piece = self.piece(file, offset).await?;
            if piece.is_empty() {
                break;
            }
            hash.update(&piece);
            offset += piece.len() as u64;
            blocking(|| target.write_all(&piece)).map_err(FileError::io("write", Path::new(file.name.as_str())))?;
        }
        if (Digest(hash.finalize().into()), offset) == (file.digest, file.bytes) {
            return Ok(());
        }
        let text = format!("{} at the effector of {} differs from the manifest", file.name, self.0.realm);
        Err(Failure::of_refusal(Refusal::CandidateMismatch, text).hint("tell the effector's operator"))
    }

    /// Downloads a file into a folder. The file gets its final name only after its digest has matched the manifest.
    async fn save(&self, file: &ManifestFile, folder: &Path) -> Result<(), Failure> {
        let path = folder.join(file.name.as_str());
        let mut fetched = NamedTempFile::new_in(folder).map_err(FileError::io("write", &path))?;
        self.get(file, &mut fetched).await?;
        let kept = fetched
            .persist(&path)
            .map_err(|it| it.error)
            .and_then(|saved| saved.set_permissions(Permissions::from_mode(0o644)));
        Ok(kept.map_err(FileError::io("write", &path))?)
    }
}
