//! The effector's gRPC service for the files of release candidates.
//!
//! Subjects of the realm may upload and download these files. A runner that must build a release may upload. A
//! candidate's runners and reviewers may download its files.

use std::sync::PoisonError;

use redlatch_base::world;
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_proto::v1::artifacts_server::Artifacts;
use redlatch_terminal::output::note;
use redlatch_types::records::{CandidateManifest, RELEASES, ReleaseTerms, Text};
use redlatch_types::{Digest, SubjectId};
use tonic::{Request, Response, Status};

use super::{EffectorService, GrpcResult, invalid};
use crate::folder::artifacts::UploadError;

fn parse_digest(bytes: &[u8]) -> Result<Digest, Status> {
    bytes.try_into().map(Digest).map_err(|_| invalid("`digest` must have 32 bytes"))
}

/// Logs a disk error, and returns a general error for the caller. The real reason names files of this host.
fn disk_fault(reason: impl std::fmt::Display) -> Status {
    note(&format!("redlatch: the files of releases: {reason}"));
    NoAnswer::Unavailable.status("it cannot read or write its files")
}

impl EffectorService {
    /// Replaces the known candidates. `manifests` has the latest candidate of each release.
    pub(crate) fn set_candidates(&self, mut manifests: Vec<CandidateManifest>) {
        manifests.retain(|it| it.terms.realm == self.realm);
        *self.candidates.write().unwrap_or_else(PoisonError::into_inner) = manifests;
    }

    /// Replaces the known builders with the runners of the `open` builds in this realm.
    pub(crate) fn set_builders(&self, open: impl Iterator<Item = ReleaseTerms>) {
        let runners = open.filter(|it| it.realm == self.realm).flat_map(|it| it.runners);
        *self.builders.write().unwrap_or_else(PoisonError::into_inner) = runners.collect();
    }

    fn is_builder(&self, subject: &SubjectId) -> bool {
        self.builders.read().unwrap_or_else(PoisonError::into_inner).contains(subject)
    }

    /// Whether a subject tests or reviews a candidate that has this file.
    fn tests_or_reviews(&self, subject: &SubjectId, digest: Digest) -> bool {
        let candidates = self.candidates.read().unwrap_or_else(PoisonError::into_inner);
        let judged = candidates.iter().filter(|candidate| {
            candidate.terms.runners.contains(subject) || candidate.terms.reviewers.contains(subject)
        });
        judged.flat_map(CandidateManifest::files).any(|it| it.digest == digest)
    }
}

#[tonic::async_trait]
impl Artifacts for EffectorService {
    async fn put(&self, request: Request<v1::PutArtifactRequest>) -> GrpcResult<v1::PutArtifactResponse> {
        let caller = self.caller_or_guest(&request, |it| self.is_builder(it))?.subject_id;
        let store = self.executor.folder.artifacts();
        let upload = request.into_inner();
        let digest = parse_digest(&upload.digest)?;
        match world::blocking(move || store.put(&caller, digest, upload.size, upload.offset, &upload.piece)).await {
            Ok(stored) => Ok(Response::new(v1::PutArtifactResponse { stored })),
            Err(UploadError::BadPiece) => Err(invalid("a piece has at most 1 MiB, and must end within its file")),
            Err(UploadError::FolderFull) => {
                Err(NoAnswer::Limit.status("it keeps at most 16 GiB of one sender's release files, each for 7 days"))
            }
            Err(UploadError::DigestMismatch) => Err(invalid("a file has changed while it was sent")),
            Err(UploadError::Disk(reason)) => Err(disk_fault(reason)),
        }
    }

    async fn get(&self, request: Request<v1::GetArtifactRequest>) -> GrpcResult<v1::GetArtifactResponse> {
        let digest = parse_digest(&request.get_ref().digest)?;
        let offset = request.get_ref().offset;
        self.caller_or_guest(&request, |it| self.tests_or_reviews(it, digest))?;
        let store = self.executor.folder.artifacts();
        let piece = world::blocking(move || store.get(digest, offset)).await;
        let piece = piece.ok_or_else(|| {
            NoAnswer::Absent
                .status(format!("it does not have the file {digest}; it keeps earlier candidates for 7 days"))
        })?;
        Ok(Response::new(v1::GetArtifactResponse { piece: piece.map_err(disk_fault)? }))
    }

    /// Returns the digest of the definition of the action that promotes a release.
    async fn promoter(&self, request: Request<v1::PromoterRequest>) -> GrpcResult<v1::PromoterResponse> {
        self.caller(&request)?;
        let name = Text::lossy(&request.get_ref().release);
        let mut actions = self.executor.all_actions()?.into_values();
        let action = actions.find(|action| action.definition.release_name() == Some(name.as_str()));
        let action = action.ok_or_else(|| {
            invalid(format!("its operator must define the action {name} with the resource {RELEASES}{name}"))
        })?;
        Ok(Response::new(v1::PromoterResponse { definition_digest: action.digest().0.to_vec() }))
    }
}
