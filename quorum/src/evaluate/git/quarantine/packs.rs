//! Receives the objects of a landing without a fetch. Before a ballot, a git gate can send the git objects of its
//! candidates as a signed pack, with their evidence files. If the pack cannot be used, the candidates are fetched.
//!
//! Git checks the pack at least as strictly as a fetched one, and the evaluators hash each object again. The clone gets
//! the ref of a candidate only if it has all objects of that candidate.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, Write};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use redlatch_base::Ignore;
use redlatch_base::world;
use redlatch_link::candidate_pack::SignedPack;
use redlatch_types::Digest;

use super::super::command::{Git, GitFault};
use super::super::objects::ObjectId;
use super::{CANDIDATES, EVIDENCE, LandingRefs, Quarantine, candidate_ref, has_packs};

/// Maximum number of evidence files that are kept in memory. Each has at most 64 KiB.
const FILES_KEPT: usize = 64;
/// How long git may take to check a pack. The limit is short, because ballots wait in the meantime, and a small pack
/// can expand to huge objects. After a timeout, the candidates are fetched instead.
const INDEX_TIMEOUT: Duration = Duration::from_secs(4);

/// The latest evidence files from packs. If a ballot needs a file that has been dropped, it fetches the file.
#[derive(Default)]
pub(super) struct ReceivedEvidence(Mutex<VecDeque<(Digest, Vec<u8>)>>);

impl ReceivedEvidence {
    pub(super) fn get(&self, digest: &Digest) -> Option<Vec<u8>> {
        self.files().iter().find(|(it, _)| it == digest).map(|(_, bytes)| bytes.clone())
    }

    fn insert(&self, digest: &Digest, bytes: &[u8]) {
        let mut files = self.files();
        files.retain(|(it, _)| it != digest);
        files.push_front((*digest, bytes.to_vec()));
        files.truncate(FILES_KEPT);
    }

    fn files(&self) -> MutexGuard<'_, VecDeque<(Digest, Vec<u8>)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Quarantine {
    /// Stores the candidates and the evidence of a pack. Fetches the candidates if the pack cannot supply them. The
    /// caller has checked that a gate of this repository has signed the pack.
    pub(in crate::evaluate) async fn receive(&self, pack: &SignedPack) -> Result<(), String> {
        pack.evidence().for_each(|(digest, bytes)| self.received.insert(digest, bytes));
        let candidates = pack.statement().candidates.iter().map(|it| ObjectId::new(&it.0));
        let candidates: Vec<ObjectId> = candidates.collect::<Option<_>>().ok_or("a candidate is not a full id")?;
        match self.store_pack(pack, &candidates).await {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(fault) => tracing::debug!(%fault, "cannot use the pack of a landing, so the verifier fetches it"),
        }
        for candidate in &candidates {
            self.run_prefetch(LandingRefs { candidate, evidence: &[] }).await.map_err(|fault| fault.to_string())?;
        }
        Ok(())
    }

    /// Adds the pack's objects to the clone, and creates the refs of its candidates. Returns `true` if the clone then
    /// has all candidates, and `false` if the caller must fetch them. Holds the lock `fetch_lock`, so ballots wait
    /// meanwhile.
    async fn store_pack(&self, pack: &SignedPack, candidates: &[ObjectId]) -> Result<bool, GitFault> {
        let Some(format) = candidates.first().map(ObjectId::format) else {
            return Ok(true);
        };
        let prefetched_refs = self.fetch_lock.lock().await;
        let git = self.clone_of(format).await?;
        let mut objects = self.objects(&git, format)?;
        let mut missing = Vec::new();
        let mut new_candidates = Vec::new();
        for candidate in candidates {
            let landing = LandingRefs { candidate, evidence: &[] };
            for reference in landing.missing_in(&mut objects).await? {
                new_candidates.push(candidate);
                missing.push(reference);
            }
        }
        self.release_reader(objects);
        if missing.is_empty() {
            return Ok(true);
        }
        // Leave the refs to a prefetch that is already getting one of them. That fetch would fail if its ref
        // appeared in the meantime.
        let is_being_fetched =
            self.running_prefetch.try_lock().is_err() && missing.iter().any(|it| prefetched_refs.contains(it));
        if is_being_fetched || pack.objects().is_empty() || !has_packs(&git) {
            return Ok(false);
        }
        index(&git, pack).await?;
        let mut objects = self.objects(&git, format)?;
        for candidate in new_candidates {
            // A pack need not contain the commit that its statement names. This call fails if the commit is missing.
            objects.size("commit", candidate).await?;
            create_ref(&git, candidate).map_err(|_| GitFault::Unreadable("refs"))?;
        }
        self.release_reader(objects);
        self.upkeep.after_fetch(&git, &missing, [CANDIDATES, EVIDENCE]).await;
        Ok(true)
    }
}

/// Writes the ref of a candidate directly, with the same lock file that `git update-ref` uses. That saves starting a
/// process before each ballot. Fails in a clone that stores its refs in reftables, where `refs/heads` is a file.
fn create_ref(git: &Git, candidate: &ObjectId) -> io::Result<()> {
    if git.folder.join("refs/heads").is_file() {
        return Err(io::ErrorKind::Unsupported.into());
    }
    let path = git.folder.join(candidate_ref(candidate));
    let lock = path.with_extension("lock");
    fs::create_dir_all(git.folder.join(CANDIDATES))?;
    let mut file = File::create_new(&lock)?;
    let written = file.write_all(format!("{candidate}\n").as_bytes());
    // Without the sync, a power loss could leave an empty ref, with which git fetches nothing.
    let written = written.and_then(|()| file.sync_data()).and_then(|()| fs::rename(&lock, &path));
    if written.is_err() {
        // A leftover lock file would block the fetch of this ref.
        fs::remove_file(&lock).ignore("the lock is usually absent");
    }
    written
}

/// Adds a pack to a clone. Git refuses it if an object is malformed, or names an object that the clone lacks.
///
/// The file is named after the digest of the pack, and a refused file is deleted. So a node cannot fill the disk by
/// repeating a pack.
async fn index(git: &Git, pack: &SignedPack) -> Result<(), GitFault> {
    let name = format!("objects/pack/pack-{}.pack", pack.statement().objects);
    let path = git.folder.join(&name);
    if path.exists() {
        // Do not trust an existing file. A crash may have interrupted git before it had checked that file completely.
        return Err(GitFault::Unreadable("index-pack"));
    }
    let arguments = ["index-pack", "--stdin", "--strict", "--no-rev-index", &name];
    let indexed = world::timeout(INDEX_TIMEOUT, git.run_with_input("index-pack", &arguments, pack.objects())).await;
    let indexed = indexed.unwrap_or(Err(GitFault::Unreadable("index-pack")));
    if indexed.is_err() {
        for path in [path.with_extension("idx"), path] {
            fs::remove_file(path).ignore("git may have failed before it created the file");
        }
    }
    indexed
}
