//! Sends the verifiers the git objects and evidence files of a landing in one pack, so that they need not fetch them.
//! The git gate's service sends the pack to the leader before the ballot, and the leader forwards it.
//!
//! The gate signs a statement that its repository has the candidates and the evidence. To make that true, the gate
//! reads each of them by its ref, as a verifier's fetch would. A pack only saves time: the verifiers fetch whatever it
//! lacks.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::join;
use redlatch_base::Ignore;
use redlatch_base::world::{self, Monotonic};
use redlatch_gate::push::{CANDIDATES, EVIDENCE};
use redlatch_link::candidate_pack::{FILE_BYTES_MAX, FILES_MAX, PACK_BYTES_MAX, PackStatement};
use redlatch_proto::v1;
use redlatch_proto::v1::support_request::Support;
use redlatch_types::{Bytes, Canonical, Digest, Name, SignatureScope};
use tokio::io::AsyncWriteExt;

use crate::client::{Client, SubjectSigner};
use crate::git::{Git, ObjectId, read_at_most};

/// Time limit for each call of git, and for the leader's answer. The request waits meanwhile.
const TIMEOUT: Duration = Duration::from_millis(500);
/// How long no pack is sent after the leader has not accepted one.
const FAILURE_PAUSE: Duration = Duration::from_secs(60);
/// The git command that writes the objects. `--window=0` turns off the search for deltas, which would cost more time
/// than it saves.
const PACK_OBJECTS: [&str; 6] = ["pack-objects", "--revs", "--stdout", "-q", "--window=0", "--threads=1"];

/// What a pack is to contain.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct PackContents {
    pub(super) repository: Name,
    /// The commit to land, and the commit of its request if that differs.
    pub(super) candidates: Vec<Bytes>,
    /// A commit that the verifiers are expected to have already. Its objects are left out. If this is `None`, the pack
    /// has no git objects.
    pub(super) base: Option<ObjectId>,
    pub(super) evidence: Vec<Digest>,
}

/// Sends the packs of one repository.
#[derive(Default)]
pub(super) struct PackSender(Mutex<LastSend>);

#[derive(Default)]
struct LastSend {
    /// The contents of the last pack, if the leader has accepted it.
    last: Option<PackContents>,
    /// When the current `FAILURE_PAUSE` began.
    failed_at: Option<Monotonic>,
}

impl PackSender {
    /// Sends a pack, unless the same contents were just sent or sending is paused. Waits for the leader's answer, so
    /// that the pack reaches the verifiers before the ballot.
    pub(super) async fn send(&self, client: &Client, signer: &SubjectSigner, git: &Git, contents: PackContents) {
        if !self.is_due(&contents) {
            return;
        }
        let UnsignedPack { statement, pack } = build_pack(git, &contents, TIMEOUT).await;
        // The statement does not depend on the organism's rules, so its epoch is always 0.
        let scope = SignatureScope { organism_id: client.rosters().origin().organism, organism_epoch: 0 };
        let pack = v1::CandidatePack { statement: signer.sign(scope, &statement).to_canonical(), ..pack };
        let answer = client.nodes.support(Support::Pack(pack), TIMEOUT).await;
        let mut sent = self.sent();
        // Do not pause for the first failure after a success. One late answer does not mean an outage.
        let failed_at = (answer.is_err() && sent.last.is_none()).then(Monotonic::now);
        *sent = LastSend { last: answer.is_ok().then_some(contents), failed_at };
    }

    fn is_due(&self, contents: &PackContents) -> bool {
        let sent = self.sent();
        sent.last.as_ref() != Some(contents) && sent.failed_at.is_none_or(|it| it.elapsed() >= FAILURE_PAUSE)
    }

    fn sent(&self) -> MutexGuard<'_, LastSend> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct UnsignedPack {
    /// What the gate must sign.
    statement: PackStatement,
    /// Its `statement` is still empty.
    pack: v1::CandidatePack,
}

/// Leaves out what is too large, or is not in the repository.
async fn build_pack(git: &Git, contents: &PackContents, within: Duration) -> UnsignedPack {
    let (objects, evidence) =
        join(new_objects(git, contents, within), evidence_files(git, &contents.evidence, within)).await;
    let objects = objects.unwrap_or_default();
    let statement = PackStatement {
        repository: contents.repository.clone(),
        candidates: contents.candidates.clone(),
        objects: Digest::of(&objects),
        evidence: evidence.iter().map(|it| Digest::of(it)).collect(),
        made_at: world::now_unix_ms(),
    };
    UnsignedPack { statement, pack: v1::CandidatePack { statement: Vec::new(), objects, evidence } }
}

/// A git pack with the objects that the candidates add to the base. `None` if there is no base, if the pack is too
/// large, or if git fails or takes too long.
async fn new_objects(git: &Git, contents: &PackContents, within: Duration) -> Option<Vec<u8>> {
    let mut revisions = format!("^{}\n", contents.base.as_ref()?);
    for candidate in &contents.candidates {
        revisions += &format!("{CANDIDATES}{}\n", hex::encode(&candidate.0));
    }
    let mut process = git.start_dialogue(&PACK_OBJECTS).ok()?;
    let dialogue = async {
        let mut input = process.stdin.take()?;
        input.write_all(revisions.as_bytes()).await.ok()?;
        drop(input);
        let (pack, is_cut) = read_at_most(process.stdout.take()?, PACK_BYTES_MAX as u64).await.ok()?;
        (!is_cut && process.wait().await.ok()?.success()).then_some(pack)
    };
    let pack = world::timeout(within, dialogue).await.ok().flatten();
    process.kill().await.ignore("this fails if git has ended, which is normal");
    pack
}

/// The evidence files that the repository keeps under their refs, up to the limits of a pack.
async fn evidence_files(git: &Git, digests: &[Digest], within: Duration) -> Vec<Vec<u8>> {
    let mut files = Vec::new();
    let mut bytes_left = PACK_BYTES_MAX;
    for digest in digests.iter().take(FILES_MAX) {
        let arguments = ["cat-file", "blob", &format!("{EVIDENCE}{digest}")];
        let read = git.run_limited(&arguments, bytes_left.min(FILE_BYTES_MAX) as u64, within).await;
        // Comparing the digest also leaves out a file that was cut at the limit.
        if let Ok((bytes, _)) = read
            && Digest::of(&bytes) == *digest
        {
            bytes_left = bytes_left.saturating_sub(bytes.len());
            files.push(bytes);
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::git::ObjectFormat;

    const HOUR: Duration = Duration::from_secs(3_600);

    struct Repository {
        folder: tempfile::TempDir,
        git: Git,
    }

    impl Repository {
        fn new() -> Repository {
            let folder = tempfile::tempdir().expect("a folder");
            let git = Git::init(folder.path(), ObjectFormat::Sha1).expect("a repository");
            Repository { folder, git }
        }

        fn run(&self, arguments: &[&str]) -> String {
            self.git.line(arguments).expect("git runs")
        }

        fn commit(&self, content: &[u8]) -> ObjectId {
            std::fs::write(self.folder.path().join("file"), content).expect("written");
            self.run(&["add", "file"]);
            self.run(&["-c", "user.name=a", "-c", "user.email=a@b", "commit", "-q", "-m", "change"]);
            self.git.named_commit("HEAD").expect("a commit").0
        }

        fn offer(&self, commit: &ObjectId) {
            self.run(&["update-ref", &format!("{CANDIDATES}{commit}"), &commit.to_string()]);
        }

        /// Stores a blob under the ref of this digest.
        fn attach(&self, digest: Digest, content: &[u8]) {
            let blob = self.git.run_with_input(&["hash-object", "-w", "--stdin"], content).expect("written");
            self.run(&["update-ref", &format!("{EVIDENCE}{digest}"), String::from_utf8_lossy(&blob).trim()]);
        }
    }

    fn contents(base: &ObjectId, commit: &ObjectId) -> PackContents {
        PackContents {
            repository: "repo".parse().expect("a name"),
            candidates: vec![Bytes(commit.bytes().to_vec())],
            base: Some(base.clone()),
            evidence: Vec::new(),
        }
    }

    #[tokio::test]
    async fn packs_only_the_new_objects_of_a_small_candidate_that_has_its_ref() {
        let repository = Repository::new();
        let base = repository.commit(b"one");
        let small = repository.commit(b"two");
        assert_eq!(new_objects(&repository.git, &contents(&base, &small), HOUR).await, None);
        repository.offer(&small);
        let UnsignedPack { statement, pack } = build_pack(&repository.git, &contents(&base, &small), HOUR).await;
        assert_eq!(pack.objects[..12], *b"PACK\0\0\0\x02\0\0\0\x03", "a commit, its tree and one file");
        assert_eq!(statement.objects, Digest::of(&pack.objects));

        let noise = Vec::from_iter((0..PACK_BYTES_MAX / 16).flat_map(|it| Digest::of(&it.to_be_bytes()).0));
        let large = repository.commit(&noise);
        repository.offer(&large);
        assert_eq!(new_objects(&repository.git, &contents(&small, &large), HOUR).await, None);
    }

    #[tokio::test]
    async fn sends_only_the_evidence_that_the_repository_keeps() {
        let repository = Repository::new();
        let large = vec![1; FILE_BYTES_MAX + 1];
        let digests = [&b"missing"[..], b"altered", &large, b"kept"].map(Digest::of);
        repository.attach(digests[1], b"other");
        repository.attach(digests[2], &large);
        repository.attach(digests[3], b"kept");
        assert_eq!(evidence_files(&repository.git, &digests, HOUR).await, [b"kept"]);
    }
}
