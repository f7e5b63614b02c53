//! Proposals about the key that the four verifiers hold together.
//!
//! ```text
//!   dkg, replace ─▶ approve ─▶ in force: new roster epoch, the old quorum key is void
//!                                └─▶ all four verifiers restart ─▶ key ceremony ─▶ four confirmations: the new key
//! ```
//!
//! Two commands lead to a new key: `redlatch key dkg` (distributed key generation), and `redlatch key replace`, which
//! also replaces one of the roster's four verifiers.
//!
//! A client only proposes a new key. In every mode, persons decide on the proposal. Then the verifiers create the key
//! among themselves. Until all four have confirmed it there is no key, so the verifiers cannot decide anything.

use redlatch_types::records::RosterVerifier;
use redlatch_types::{FailureDomain, PublicKey, VerifierId};

use crate::failure::Failure;

/// A new verifier for an existing seat, or new keys for a verifier that lost its key share.
#[derive(Clone, Debug)]
pub struct VerifierReplacement {
    /// Name of the verifier to replace.
    pub verifier: VerifierId,
    /// Public key for the new verifier's votes.
    pub vote_key: PublicKey,
    /// Public key for the new verifier's witness signatures.
    pub witness_key: PublicKey,
    /// Name of the new verifier. Default: the old name.
    pub name: Option<VerifierId>,
    /// Failure domain of the new verifier. Default: the old one.
    pub domain: Option<FailureDomain>,
}

/// Replaces the verifier in one seat. The seat keeps its number and its pinned builds and policy.
pub(super) fn replaced(
    mut verifiers: Vec<RosterVerifier>,
    replacement: &VerifierReplacement,
) -> Result<Vec<RosterVerifier>, Failure> {
    let names: Vec<String> = verifiers.iter().map(|it| it.verifier_id.to_string()).collect();
    let seat = verifiers.iter_mut().find(|seat| seat.verifier_id == replacement.verifier).ok_or_else(|| {
        let text = format!("no verifier in the roster is named {}", replacement.verifier);
        Failure::usage(text).hint(format!("the roster has {}", names.join(", ")))
    })?;
    seat.vote_key = replacement.vote_key;
    seat.witness_key = replacement.witness_key;
    // Drop the seat's admission, because it was given for the old keys.
    seat.admission = None;
    if let Some(name) = &replacement.name {
        seat.verifier_id = name.clone();
    }
    if let Some(domain) = &replacement.domain {
        seat.failure_domain = domain.clone();
    }
    Ok(verifiers)
}

#[cfg(test)]
mod tests {
    use redlatch_base::exit::ExitCode;
    use redlatch_types::{Digest, SigningKey};

    use super::*;

    fn key(n: u8) -> PublicKey {
        SigningKey::from_seed([n; 32]).public_key()
    }

    fn four() -> Vec<RosterVerifier> {
        let verifier = |n: u8| RosterVerifier {
            verifier_id: format!("v{n}").parse().expect("a name"),
            identifier: n.into(),
            failure_domain: format!("domain-{n}").parse().expect("a name"),
            vote_key: key(n),
            witness_key: key(10 + n),
            builds_digest: Digest::ZERO,
            policy_digest: Digest::ZERO,
            admission: None,
        };
        (1..=4).map(verifier).collect()
    }

    fn replacement(verifier: &str) -> VerifierReplacement {
        VerifierReplacement {
            verifier: verifier.parse().expect("a name"),
            vote_key: key(21),
            witness_key: key(22),
            name: None,
            domain: None,
        }
    }

    #[test]
    fn replaces_one_verifier_and_keeps_the_others() {
        let after = replaced(four(), &replacement("v2")).expect("replaced");
        let mut expected = four();
        (expected[1].vote_key, expected[1].witness_key) = (key(21), key(22));
        assert_eq!(after, expected);
        let named = VerifierReplacement {
            name: Some("v5".parse().expect("a name")),
            domain: Some("domain-5".parse().expect("a name")),
            ..replacement("v2")
        };
        let after = replaced(four(), &named).expect("replaced");
        assert_eq!(after[1].verifier_id.as_str(), "v5");
        assert_eq!(after[1].identifier, 2, "the seat must keep its number");
        let unknown = replaced(four(), &replacement("v9")).expect_err("no verifier has this name");
        assert_eq!(unknown.code, ExitCode::Usage);
    }
}
