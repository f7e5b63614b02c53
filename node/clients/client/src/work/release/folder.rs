//! Writes the folder of a release (`--out`), and verifies such a folder offline, with only a trust policy. The folder
//! has:
//!
//! ```text
//!   manifest.json   for people and tools      files/NAME      receipts/POSITION-KIND.tlog-proof
//! ```
//!
//! The verification takes the manifest from a receipt, and only compares `manifest.json` with it. A forger gains
//! nothing by leaving out the receipt of a reviewer's objection: the journal never promotes a candidate with an
//! objection, so the receipt of the promotion would be missing too.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use redlatch_base::file::{self, Access, FileError};
use redlatch_base::text;
use redlatch_link::json;
use redlatch_proto::v1::leaf_at::At;
use redlatch_types::event::Event;
use redlatch_types::policy::Policy;
use redlatch_types::records::{CandidateManifest, ReleaseChannel};
use redlatch_types::{MissionNumber, Refusal};
use serde_json::Value;

use super::record::{self, ReleaseRecord, manifest_answer};
use crate::answer::VerifiedRelease;
use crate::client::Client;
use crate::config::read_policy;
use crate::environment::blocking;
use crate::failure::Failure;
use crate::receipt::{ProvenLeaf, Rejection, judge_bytes};
use crate::work::mission::facts::brief_in;

const MANIFEST: &str = "manifest.json";
pub(super) const FILES: &str = "files";
const RECEIPTS: &str = "receipts";
const RECEIPT_ENDING: &str = "tlog-proof";

/// The entries of a folder, ascending. Empty if the folder is missing.
pub(super) fn entries(folder: &Path) -> Vec<PathBuf> {
    let listed = fs::read_dir(folder).into_iter().flatten().flatten();
    let mut paths = Vec::from_iter(listed.map(|it| it.path()));
    paths.sort();
    paths
}

fn receipts(folder: &Path) -> Vec<PathBuf> {
    let mut paths = entries(&folder.join(RECEIPTS));
    paths.retain(|path| path.is_file() && path.extension().is_some_and(|ending| ending == RECEIPT_ENDING));
    paths
}

/// Whether the folder's `manifest.json` describes this manifest.
fn describes(folder: &Path, manifest: &CandidateManifest) -> bool {
    let path = folder.join(MANIFEST);
    let read = || {
        let bytes = file::read_file(&path).ok()?;
        let content = text::decode(&bytes).ok()?;
        json::read::<Value>(content.as_bytes()).ok()
    };
    path.is_file() && read() == Some(serde_json::json!(manifest_answer(manifest)))
}

/// The path of the subfolder `files`, if it contains exactly the manifest's files.
pub(super) fn intact_files(folder: &Path, manifest: &CandidateManifest) -> Option<PathBuf> {
    Some(folder.join(FILES)).filter(|files| blocking(|| check_files(files, manifest)).is_ok())
}

impl Client {
    /// Writes the manifest, the files and the receipts of a release into a folder. The folder must be new or empty, or
    /// have an earlier copy of the same candidate.
    ///
    /// # Errors
    /// [`Failure`] if the folder has other content, or if the nodes or the effector do not answer.
    pub async fn save_release(&self, mission: MissionNumber, folder: &Path) -> Result<(), Failure> {
        let client = &self.for_call().await?;
        let manifest = client.release_manifest(mission).await?;
        if !entries(folder).is_empty() && !describes(folder, &manifest) {
            return Err(Failure::usage(format!("{} has other files than those of {}", folder.display(), mission.id()))
                .hint("repeat the command with a new folder in --out"));
        }
        let record = record::fetch(client, mission, manifest.clone()).await?.record;
        let mut proofs = BTreeMap::new();
        for (position, kind) in record.leaves {
            client.restart_deadline();
            let proof = client.ask(async |left| client.nodes.receipt(At::Position(position), left).await).await?;
            client.verify_receipt(&proof)?;
            proofs.insert(folder.join(RECEIPTS).join(format!("{position}-{kind}.{RECEIPT_ENDING}")), proof);
        }
        let create = |path: &Path| fs::create_dir_all(path).map_err(FileError::io("create", path));
        create(folder)?;
        let described = format!("{:#}\n", serde_json::json!(manifest_answer(&manifest)));
        file::replace_file(&folder.join(MANIFEST), described.as_bytes(), Access::Public)?;
        create(&folder.join(RECEIPTS))?;
        for (path, proof) in &proofs {
            file::replace_file(path, proof.as_bytes(), Access::Public)?;
        }
        for voided in receipts(folder).into_iter().filter(|it| !proofs.contains_key(it)) {
            fs::remove_file(&voided).map_err(FileError::io("remove", &voided))?;
        }
        let files = folder.join(FILES);
        create(&files)?;
        // Fetch the files only if the folder lacks them. So the receipts can be updated even after the effector has
        // deleted its copies.
        if intact_files(folder, &manifest).is_none() {
            client.fetch_release_files(&manifest, &files).await?;
        }
        Ok(())
    }
}

/// Verifies that the files in a release's folder have passed their tests and review, and were promoted to `channel`.
/// Asks no node.
///
/// # Errors
/// [`Failure`] if the folder is missing, or if the policy is not valid. The inner error rejects the release.
pub fn verify(
    folder: &Path,
    policy: &Path,
    channel: ReleaseChannel,
) -> Result<Result<VerifiedRelease, Rejection>, Failure> {
    let policy = read_policy(policy)?;
    if !folder.is_dir() {
        return Err(Failure::usage(format!("{} is no folder", folder.display()))
            .hint("redlatch release show --out DIR writes the folder of a release"));
    }
    Ok(verify_folder(folder, &policy, channel))
}

fn invalid(reason: impl std::fmt::Display) -> Rejection {
    Rejection::Invalid(format!("invalid release: {reason}"))
}

/// Verifies each receipt, finds the manifest among them, replays their events, and then compares the files.
fn verify_folder(folder: &Path, policy: &Policy, channel: ReleaseChannel) -> Result<VerifiedRelease, Rejection> {
    let mut leaves = BTreeMap::new();
    let mut origin = String::new();
    for path in receipts(folder) {
        let name = path.display().to_string();
        let ProvenLeaf { verified, event } =
            judge_bytes(&file::read_file(&path).map_err(invalid)?, policy).map_err(|rejection| match rejection {
                Rejection::Invalid(reason) => invalid(format!("{name}: {reason}")),
                Rejection::PolicyNotMet(reason) => Rejection::PolicyNotMet(format!("{name}: {reason}")),
            })?;
        let event = event.ok_or_else(|| invalid(format!("this version cannot read {name}")))?;
        origin = verified.origin.to_string();
        leaves.insert(verified.index, (name, event));
    }
    let drafted = leaves.values().find_map(|(_, event)| match event {
        Event::Mission { record: event } => {
            let manifest = brief_in(event).ok()?.manifest()?.clone();
            describes(folder, &manifest).then_some((event.mission, manifest))
        }
        _ => None,
    });
    let (mission, manifest) =
        drafted.ok_or_else(|| invalid(format!("no receipt proves {}", folder.join(MANIFEST).display())))?;
    let mut record = ReleaseRecord::new(mission, manifest);
    for (position, (name, event)) in &leaves {
        record.add(*position, event).map_err(|refusal| match refusal {
            Refusal::UnknownIntent => invalid(format!("{name} lacks the receipt of its intent")),
            _ => invalid(format!("{name} does not count for this candidate: {}", refusal.code())),
        })?;
    }
    let candidate = &record.candidate;
    candidate.check_passed().map_err(|missing| invalid(format!("by its receipts, {missing}")))?;
    let mut needed = ReleaseChannel::ALL.iter().filter(|it| **it <= channel);
    if let Some(missing) = needed.find(|channel| !candidate.promoted.contains_key(*channel)) {
        return Err(invalid(format!("no receipt proves its promotion to {missing}")));
    }
    check_files(&folder.join(FILES), &candidate.manifest)?;
    Ok(VerifiedRelease { valid: true, origin, has_rule: record.has_rule, release: record.report("verified", None) })
}

/// Checks that a folder has exactly the manifest's files. An additional file is refused, because a user would take it
/// for verified.
fn check_files(folder: &Path, manifest: &CandidateManifest) -> Result<(), Rejection> {
    let mut others = entries(folder);
    for listed in manifest.files() {
        let path = folder.join(listed.name.as_str());
        let bytes = path.metadata().map_err(FileError::io("read", &path)).map_err(invalid)?.len();
        if bytes != listed.bytes || file::digest_file(&path).map_err(invalid)? != listed.digest {
            return Err(invalid(format!("{} differs from the manifest", path.display())));
        }
        others.retain(|it| *it != path);
    }
    others.first().map_or(Ok(()), |other| Err(invalid(format!("{} is not in the manifest", other.display()))))
}
