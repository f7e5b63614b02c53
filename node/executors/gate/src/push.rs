//! The refs and options of a push to a gate. Clients write them, and the hooks read them.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use redlatch_types::records::{ActorKind, ClientIdentity};
use redlatch_types::{Canonical, Envelope, Name, PublicKey};

/// Refs of candidate commits.
pub const CANDIDATES: &str = "refs/redlatch/candidate/";

/// Refs of evidence. Each points to a blob and is named by the SHA-256 of its content.
pub const EVIDENCE: &str = "refs/redlatch/evidence/";

/// Refs of the logs of checks. Like evidence, each points to a blob and is named by the SHA-256 of its content.
pub const LOGS: &str = "refs/redlatch/log/";
/// Refs that need a committed intent to move.
pub const BRANCHES: &str = "refs/heads/";

/// Push option that names the intent.
pub const INTENT_OPTION: &str = "redlatch-intent=";

/// Push option with the client's signed [`redlatch_types::records::CandidatePush`].
pub const CANDIDATE_OPTION: &str = "redlatch-candidate=";

/// Largest evidence file in bytes. Verifiers fetch no larger files.
pub const EVIDENCE_BYTES_MAX: u64 = 64 * 1024;
/// Largest log in bytes.
pub const LOG_BYTES_MAX: u64 = 1024 * 1024;

/// Builds the push option with a client's signed statement.
pub fn candidate_option(signed: &Envelope) -> String {
    let text = BASE64_URL_SAFE_NO_PAD.encode(signed.to_canonical());
    format!("{CANDIDATE_OPTION}{text}")
}

/// Whether a name looks like an object id. Git would confuse a ref of that name with the object.
pub fn is_like_an_id(name: &str) -> bool {
    matches!(name.len(), 40 | 64) && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The enrolled subject with this key, if it is not revoked, is one of `kinds`, and may use the repository.
pub fn enrolled<'a>(
    subjects: &'a [ClientIdentity],
    key: &PublicKey,
    kinds: &[ActorKind],
    repository: &Name,
) -> Option<&'a ClientIdentity> {
    subjects.iter().find(|subject| {
        subject.public_key == *key
            && kinds.contains(&subject.actor_kind)
            && subject.revoked_at.is_none()
            && subject.scopes.contains(repository)
    })
}
