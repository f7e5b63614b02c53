//! Checks the git objects and evidence files that a git gate sends for a landing, with its signed statement about them.
//! The leader forwards this pack, so that verifiers need not fetch from the repository. This module does no I/O.
//!
//! ```text
//!   git gate ─ pack, evidence files, statement ─▶ leader ─ hint ─▶ each verifier
//! ```
//!
//! A fetch proves that the repository has the candidate and its evidence. For a pack, the gate's signature proves the
//! same. So the node that forwards a pack cannot put anything of its own into a verifier's clone.

use minicbor::{Decode, Encode};
use redlatch_proto::v1;
use redlatch_types::limits::MINUTE_MS;
use redlatch_types::records::{ActorKind, ClientIdentity};
use redlatch_types::{Bytes, Canonical, Digest, Envelope, Name, OrganismId, PublicKey, Record, Signed};

/// Largest git pack, in bytes. The evidence files together have the same limit.
pub const PACK_BYTES_MAX: usize = 256 << 10;
/// Most evidence files.
pub const FILES_MAX: usize = 16;
/// Largest evidence file, in bytes. A fetch has the same limit.
pub const FILE_BYTES_MAX: usize = 64 << 10;
/// Most candidates: the commit of a request, and the commit that the gate has built from it.
const CANDIDATES_MAX: usize = 2;
/// Largest signed statement, in bytes.
const STATEMENT_BYTES_MAX: usize = 4 << 10;
/// How long a statement stays valid. It must expire, because a gate deletes the refs of a landing in the end, although
/// much later than this.
const STATEMENT_AGE_MAX_MS: u64 = 10 * MINUTE_MS;

/// A git gate states that its repository has these evidence files under their refs. If the git pack is not empty, the
/// gate states the same for the candidates. The statement does not depend on the organism's rules, so it is signed for
/// organism epoch 0.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(map)]
pub struct PackStatement {
    /// The repository's name in gates and grants.
    #[n(0)]
    pub repository: Name,
    /// Full object ids of the commits. The first one is to land.
    #[n(1)]
    pub candidates: Vec<Bytes>,
    /// SHA-256 of the git pack.
    #[n(2)]
    pub objects: Digest,
    /// SHA-256 of each evidence file.
    #[n(3)]
    pub evidence: Vec<Digest>,
    /// The gate's time, in milliseconds since 1970.
    #[n(4)]
    pub made_at: u64,
}

impl Record for PackStatement {
    const TYPE: &'static str = "pack-statement";
}

/// A pack within the limits, whose content matches its signed statement. The signer is not checked yet.
#[derive(Clone, Debug)]
pub struct SignedPack {
    statement: Signed<PackStatement>,
    objects: Vec<u8>,
    evidence: Vec<Vec<u8>>,
}

impl SignedPack {
    /// Checks the limits, the signature and the digests. Returns `None` if any check fails.
    pub fn open(pack: v1::CandidatePack) -> Option<SignedPack> {
        let v1::CandidatePack { statement, objects, evidence } = pack;
        let is_within_limits = statement.len() <= STATEMENT_BYTES_MAX
            && objects.len() <= PACK_BYTES_MAX
            && evidence.len() <= FILES_MAX
            && evidence.iter().all(|it| it.len() <= FILE_BYTES_MAX)
            && evidence.iter().map(Vec::len).sum::<usize>() <= PACK_BYTES_MAX;
        if !is_within_limits {
            return None;
        }
        let statement = Envelope::from_canonical(&statement).ok()?.open::<PackStatement>().ok()?;
        let stated = statement.record();
        let matches = (1..=CANDIDATES_MAX).contains(&stated.candidates.len())
            && stated.objects == Digest::of(&objects)
            && stated.evidence.iter().copied().eq(evidence.iter().map(|it| Digest::of(it)));
        matches.then_some(SignedPack { statement, objects, evidence })
    }

    /// Whether this subject has signed the pack for this organism, and is a git gate of its repository.
    pub fn is_from_gate(&self, subject: &ClientIdentity, organism: OrganismId) -> bool {
        self.statement.scope().organism_id == organism
            && subject.public_key == *self.statement.key()
            && subject.actor_kind == ActorKind::Gate
            && subject.revoked_at.is_none()
            && subject.scopes.contains(&self.statement().repository)
    }

    /// Whether the gate made the pack recently. Without this check, a node could replay an old pack whose refs the gate
    /// has deleted.
    pub fn is_fresh(&self, now_ms: u64) -> bool {
        self.statement().made_at.abs_diff(now_ms) <= STATEMENT_AGE_MAX_MS
    }

    /// The key that has signed the statement.
    pub fn key(&self) -> &PublicKey {
        self.statement.key()
    }

    /// What the gate has signed.
    pub fn statement(&self) -> &PackStatement {
        self.statement.record()
    }

    /// The git pack. Empty if the gate has sent no objects.
    pub fn objects(&self) -> &[u8] {
        &self.objects
    }

    /// The evidence files with their digests.
    pub fn evidence(&self) -> impl Iterator<Item = (&Digest, &Vec<u8>)> {
        self.statement().evidence.iter().zip(&self.evidence)
    }
}

#[cfg(test)]
mod tests {
    use redlatch_types::records::Text;
    use redlatch_types::{SignatureScope, SigningKey};

    use super::*;

    const MADE_AT: u64 = 60 * MINUTE_MS;
    const ORGANISM: OrganismId = OrganismId(Digest([1; 32]));

    fn key(seed: u8) -> SigningKey {
        SigningKey::from_seed([seed; 32])
    }

    fn pack(objects: Vec<u8>, evidence: Vec<Vec<u8>>) -> v1::CandidatePack {
        let statement = PackStatement {
            repository: "repo".parse().unwrap(),
            candidates: vec![Bytes(vec![1; 20])],
            objects: Digest::of(&objects),
            evidence: evidence.iter().map(|it| Digest::of(it)).collect(),
            made_at: MADE_AT,
        };
        let scope = SignatureScope { organism_id: ORGANISM, organism_epoch: 0 };
        v1::CandidatePack { statement: Envelope::sign(scope, &key(1), &statement).to_canonical(), objects, evidence }
    }

    #[test]
    fn refuses_a_pack_that_is_altered_or_too_large() {
        let good = pack(vec![1; PACK_BYTES_MAX], vec![vec![2; FILE_BYTES_MAX]]);
        assert!(SignedPack::open(good.clone()).is_some());
        let mut forged = Envelope::from_canonical(&good.statement).unwrap();
        forged.key = key(2).public_key();
        let others = [
            v1::CandidatePack { statement: forged.to_canonical(), ..good.clone() },
            v1::CandidatePack { objects: vec![3], ..good.clone() },
            v1::CandidatePack { evidence: vec![vec![3]], ..good.clone() },
            v1::CandidatePack { evidence: Vec::new(), ..good },
            pack(vec![1; PACK_BYTES_MAX + 1], Vec::new()),
            pack(Vec::new(), vec![vec![2; FILE_BYTES_MAX + 1]]),
            pack(Vec::new(), vec![vec![2; FILE_BYTES_MAX]; 5]),
            pack(Vec::new(), vec![vec![2]; FILES_MAX + 1]),
        ];
        for (number, other) in others.into_iter().enumerate() {
            assert!(SignedPack::open(other).is_none(), "{number}");
        }
    }

    #[test]
    fn a_pack_is_fresh_only_near_its_time() {
        let pack = SignedPack::open(pack(vec![1], Vec::new())).unwrap();
        assert!(pack.is_fresh(MADE_AT + STATEMENT_AGE_MAX_MS));
        assert!(!pack.is_fresh(MADE_AT + STATEMENT_AGE_MAX_MS + 1));
        assert!(!pack.is_fresh(MADE_AT - STATEMENT_AGE_MAX_MS - 1));
    }

    #[test]
    fn only_a_current_gate_of_the_repository_can_sign_a_pack() {
        let pack = SignedPack::open(pack(vec![1], Vec::new())).unwrap();
        let gate = ClientIdentity {
            subject_id: "gate".parse().unwrap(),
            actor_kind: ActorKind::Gate,
            public_key: key(1).public_key(),
            app_host_identity: Text::lossy("host"),
            enrollment_evidence: Digest::ZERO,
            scopes: vec!["repo".parse().unwrap()],
            issuer: "root".parse().unwrap(),
            created_at: 0,
            revoked_at: None,
            person: None,
            admission: None,
        };
        assert!(pack.is_from_gate(&gate, ORGANISM));
        assert!(!pack.is_from_gate(&gate, OrganismId(Digest::ZERO)));
        let others = [
            ClientIdentity { public_key: key(2).public_key(), ..gate.clone() },
            ClientIdentity { actor_kind: ActorKind::Agent, ..gate.clone() },
            ClientIdentity { scopes: vec!["other".parse().unwrap()], ..gate.clone() },
            ClientIdentity { revoked_at: Some(1), ..gate },
        ];
        assert!(others.iter().all(|it| !pack.is_from_gate(it, ORGANISM)));
    }
}
