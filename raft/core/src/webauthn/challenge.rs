//! Computes the challenge that a person's passkey signs. The challenge covers one decision on one intent, and the text
//! that the person has read about that intent.

use redlatch_types::records::Text;
use redlatch_types::{Digest, IntentDigest, SignatureScope, SubjectId};

/// The domain separator of an approval's hash. No other hash uses it.
const DOMAIN: &[u8] = b"redlatch/v1/human-challenge\0";
/// The domain separator of a decline. No other hash uses it.
const DECLINE_DOMAIN: &[u8] = b"redlatch/v1/human-decline\0";

/// Binds an approval to everything that it is about: the organism and its epoch, the nonce that
/// allows one use, the frozen intent, the exact bytes that the person read, and the approver. So an
/// approval counts for nothing else.
///
/// All parts but the last have a fixed length, and the last part is prefixed with its length. So two
/// different lists of parts never have the same bytes.
pub fn challenge(
    scope: &SignatureScope,
    nonce: &Digest,
    intent: &IntentDigest,
    summary: &Digest,
    approver: &SubjectId,
) -> Digest {
    let approver = approver.as_str().as_bytes();
    Digest::of_parts(&[
        DOMAIN,
        scope.organism_id.0.as_bytes(),
        &scope.organism_epoch.to_be_bytes(),
        nonce.as_bytes(),
        intent.0.as_bytes(),
        summary.as_bytes(),
        &(approver.len() as u64).to_be_bytes(),
        approver,
    ])
}

/// What a person signs to decline, instead of the approval's challenge. It binds the reason too.
/// The hash has a different domain, so a signed decline never counts as an approval, nor the other way round.
pub fn decline_challenge(approval_challenge: &Digest, reason: &Text) -> Digest {
    let reason = reason.as_str().as_bytes();
    Digest::of_parts(&[DECLINE_DOMAIN, approval_challenge.as_bytes(), &(reason.len() as u64).to_be_bytes(), reason])
}

#[cfg(test)]
mod tests {
    use super::*;
    use redlatch_types::OrganismId;

    /// The arguments, so that a test can change one.
    #[derive(Clone)]
    struct Parts {
        scope: SignatureScope,
        nonce: Digest,
        intent: IntentDigest,
        summary: Digest,
        approver: SubjectId,
    }

    impl Parts {
        fn challenge(&self) -> Digest {
            challenge(&self.scope, &self.nonce, &self.intent, &self.summary, &self.approver)
        }
    }

    fn parts() -> Parts {
        Parts {
            scope: SignatureScope { organism_id: OrganismId(Digest([0x11; 32])), organism_epoch: 7 },
            nonce: Digest([0x22; 32]),
            intent: IntentDigest(Digest([0x33; 32])),
            summary: Digest([0x44; 32]),
            approver: "ana".parse().unwrap(),
        }
    }

    /// Computed by Python's hashlib, from the parts that docs/internals/approvals.md lists.
    #[test]
    fn frozen_challenges() {
        let first = parts();
        let mut second = parts();
        second.scope.organism_epoch = u64::MAX;
        second.approver = format!("b{}", "o".repeat(63)).parse().unwrap();
        assert_eq!(first.challenge().to_string(), "aa5254083ab9c9b967d4085e1fc1c7c35ef176b0e6f83f00e80d30922d64f779");
        assert_eq!(second.challenge().to_string(), "2aaec79f5aa28fe144e2ff98302ecf552c101e3bd527483da73ef156087f5426");
    }

    /// Computed by Python's hashlib, from the parts that docs/internals/approvals.md lists.
    #[test]
    fn a_decline_signs_its_reason_and_is_no_approval() {
        let approval = parts().challenge();
        let decline = |reason| decline_challenge(&approval, &Text::new(reason).unwrap());
        assert_eq!(decline("too late").to_string(), "9aee5aff36d81c0e3f5916b9a8f971b2b643277c3d017afd499e726e8c9554cf");
        assert_eq!(decline("").to_string(), "16eeed7df7cff326c3d980f892aafef4572de50d45e9f2d8ef805c1c10c9ee80");
    }

    #[test]
    fn every_part_is_bound() {
        let changes: [fn(&mut Parts); 6] = [
            |p| p.scope.organism_id.0.0[31] ^= 1,
            |p| p.scope.organism_epoch += 1,
            |p| p.nonce.0[0] ^= 1,
            |p| p.intent.0.0[0] ^= 1,
            |p| p.summary.0[31] ^= 1,
            |p| p.approver = "bo".parse().unwrap(),
        ];
        let mut seen = std::collections::BTreeSet::from([parts().challenge()]);
        for change in changes {
            let mut changed = parts();
            change(&mut changed);
            assert!(seen.insert(changed.challenge()));
        }
        let mut swapped = parts();
        std::mem::swap(&mut swapped.nonce, &mut swapped.summary);
        assert!(seen.insert(swapped.challenge()));
    }
}
