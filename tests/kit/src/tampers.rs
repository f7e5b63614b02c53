//! All ways in which a hostile coordinator can alter a signing package, with the verifier's expected answer.
//!
//! The table serves the tests of the ballot and the tests over real sockets (`tests/hostile.rs`). The coordinator has
//! stolen all keys except the one of the verifier that it asks, so its altered records have valid signatures.

#![allow(
    dead_code,
    unreachable_pub,
    clippy::unwrap_used,
    reason = "a table for tests: each user needs another part of it"
)]

use redlatch_ballot::messages::{SigningCommitments, SigningRequest};
use redlatch_ballot::tally::TallyFault;
use redlatch_ballot::{BallotRefusal, SignerSubset};
use redlatch_types::records::*;
use redlatch_types::*;

/// A verdict is valid for at most ten minutes.
const MINUTE: u64 = 60_000;

/// The keys that the coordinator has stolen.
pub struct StolenKeys {
    /// Vote keys, in the order of members.
    pub verifiers: [SigningKey; 4],
    pub sentinel: SigningKey,
    /// A key of another party.
    pub stranger: SigningKey,
    /// A GREEN about another intent.
    pub other_green: Envelope,
}

/// Changes a record and signs it again.
pub fn resign<T: Record + Clone>(envelope: &Envelope, by: &SigningKey, change: impl FnOnce(&mut T)) -> Envelope {
    let mut record = T::from_canonical(&envelope.body.0).unwrap();
    change(&mut record);
    Envelope::sign(envelope.scope, by, &record)
}

/// Encoded subsets that are not three of the four members: they leave out member 0, 5 or 65535.
pub fn no_subsets() -> [SignerSubset; 3] {
    [0, 5, u16::MAX].map(|left_out| SignerSubset::from_canonical(&left_out.to_canonical()).unwrap())
}

/// One way to alter a package.
pub type Tamper = fn(&StolenKeys, &mut SigningRequest);

/// All ways, by name, with the answer of the first member. Each of them burns the nonce that the package names.
pub fn tampers() -> Vec<(&'static str, Tamper, BallotRefusal)> {
    vec![
        (
            "a commitment by another key",
            |stolen_keys, p| {
                p.commitments[2] = resign::<SigningCommitments>(&p.commitments[2], &stolen_keys.stranger, |_| {})
            },
            BallotRefusal::BadSignature,
        ),
        (
            "a commitment changed on its way",
            |_, p| {
                let mut record = SigningCommitments::from_canonical(&p.commitments[1].body.0).unwrap();
                record.commitments.swap(0, 1);
                p.commitments[1].body = Bytes(record.to_canonical());
            },
            BallotRefusal::BadSignature,
        ),
        ("commitments in another order", |_, p| p.commitments.swap(1, 2), BallotRefusal::BadSignature),
        ("one member for another", |_, p| p.commitments[2] = p.commitments[1].clone(), BallotRefusal::BadSignature),
        (
            "two signers",
            |_, p| {
                p.commitments.pop();
            },
            BallotRefusal::BadPackage,
        ),
        (
            "a fourth and a fifth signer",
            |_, p| {
                let more = p.commitments[1..].to_vec();
                p.commitments.extend(more);
            },
            BallotRefusal::BadPackage,
        ),
        (
            "commitments of another quorum key",
            |stolen_keys, p| {
                p.commitments[2] = resign::<SigningCommitments>(&p.commitments[2], &stolen_keys.verifiers[2], |c| {
                    c.quorum_key_epoch = KeyEpoch(2)
                });
            },
            BallotRefusal::StaleRoster,
        ),
        (
            "commitments for another vote",
            |stolen_keys, p| {
                p.commitments[2] = resign::<SigningCommitments>(&p.commitments[2], &stolen_keys.verifiers[2], |c| {
                    c.vote_digest = Digest::ZERO
                });
            },
            BallotRefusal::BadPackage,
        ),
        (
            "another sheet",
            |_, p| {
                p.seal_list.seals.pop();
                p.votes.pop();
            },
            BallotRefusal::BadSealList,
        ),
        (
            "a signer's vote left out",
            |_, p| {
                p.votes.remove(2);
            },
            BallotRefusal::Tally(TallyFault::InsufficientIndependence),
        ),
        ("two votes left out", |_, p| p.votes.truncate(2), BallotRefusal::Tally(TallyFault::InsufficientQuorum)),
        ("votes in another order", |_, p| p.votes.swap(0, 1), BallotRefusal::BadPackage),
        ("one vote twice", |_, p| p.votes[1] = p.votes[0].clone(), BallotRefusal::BadPackage),
        (
            "a verdict turned, signed by its own verifier",
            |stolen_keys, p| {
                p.votes[3] = resign::<VerifierVote>(&p.votes[3], &stolen_keys.verifiers[3], |v| {
                    v.verdict = VoteVerdict::Reject;
                });
            },
            BallotRefusal::Tally(TallyFault::NotOnSealList),
        ),
        (
            "a verdict turned on its way",
            |_, p| {
                let mut vote = VerifierVote::from_canonical(&p.votes[3].body.0).unwrap();
                vote.verdict = VoteVerdict::Reject;
                p.votes[3].body = Bytes(vote.to_canonical());
            },
            BallotRefusal::BadSignature,
        ),
        (
            "a vote by another key",
            |stolen_keys, p| p.votes[2] = resign::<VerifierVote>(&p.votes[2], &stolen_keys.stranger, |_| {}),
            BallotRefusal::Tally(TallyFault::Unauthorized),
        ),
        (
            "another organism's vote",
            |stolen_keys, p| {
                let vote = VerifierVote::from_canonical(&p.votes[2].body.0).unwrap();
                let scope = SignatureScope { organism_epoch: 2, ..p.votes[2].scope };
                p.votes[2] = Envelope::sign(scope, &stolen_keys.verifiers[2], &vote);
            },
            BallotRefusal::Tally(TallyFault::Unauthorized),
        ),
        (
            "GREEN by another key",
            |stolen_keys, p| p.green = resign::<SentinelVerdict>(&p.green, &stolen_keys.stranger, |_| {}),
            BallotRefusal::SentinelRequired,
        ),
        (
            "WITHHELD",
            |stolen_keys, p| {
                p.green = resign::<SentinelVerdict>(&p.green, &stolen_keys.sentinel, |v| {
                    v.verdict = VerdictKind::Withheld;
                });
            },
            BallotRefusal::SentinelRequired,
        ),
        (
            "GREEN about another intent",
            |stolen_keys, p| p.green = stolen_keys.other_green.clone(),
            BallotRefusal::SentinelRequired,
        ),
        (
            "GREEN under another autonomy epoch",
            |stolen_keys, p| {
                p.green = resign::<SentinelVerdict>(&p.green, &stolen_keys.sentinel, |v| {
                    v.autonomy_epoch = v.autonomy_epoch.next();
                });
            },
            BallotRefusal::SentinelRequired,
        ),
        (
            "GREEN under another constitution",
            |stolen_keys, p| {
                p.green = resign::<SentinelVerdict>(&p.green, &stolen_keys.sentinel, |v| {
                    v.constitution_epoch = v.constitution_epoch.next()
                });
            },
            BallotRefusal::SentinelRequired,
        ),
        (
            "GREEN about other bytes",
            |stolen_keys, p| {
                p.green = resign::<SentinelVerdict>(&p.green, &stolen_keys.sentinel, |v| {
                    v.intent_core_ref = IntentDigest(Digest::ZERO)
                });
            },
            BallotRefusal::SentinelRequired,
        ),
        (
            "GREEN under another canonicalization rule",
            |stolen_keys, p| {
                p.green = resign::<SentinelVerdict>(&p.green, &stolen_keys.sentinel, |v| {
                    v.intent_canonicalization_version = 2
                });
            },
            BallotRefusal::SentinelRequired,
        ),
        (
            "GREEN about another risk",
            |stolen_keys, p| {
                p.green =
                    resign::<SentinelVerdict>(&p.green, &stolen_keys.sentinel, |v| v.risk_scope_digest = Digest::ZERO);
            },
            BallotRefusal::SentinelRequired,
        ),
        (
            "GREEN about another candidate",
            |stolen_keys, p| {
                p.green = resign::<SentinelVerdict>(&p.green, &stolen_keys.sentinel, |v| v.candidate_digest = None);
            },
            BallotRefusal::SentinelRequired,
        ),
        (
            "GREEN about other evidence",
            |stolen_keys, p| {
                p.green = resign::<SentinelVerdict>(&p.green, &stolen_keys.sentinel, |v| {
                    v.metric_evidence_rollback_digest = Digest::ZERO
                });
            },
            BallotRefusal::SentinelRequired,
        ),
        (
            "GREEN of another sentinel build",
            |stolen_keys, p| {
                p.green = resign::<SentinelVerdict>(&p.green, &stolen_keys.sentinel, |v| {
                    v.sentinel_identity_key_binary_policy_digest = Digest::ZERO
                });
            },
            BallotRefusal::SentinelRequired,
        ),
        (
            "GREEN that lives too long",
            |stolen_keys, p| {
                p.green = resign::<SentinelVerdict>(&p.green, &stolen_keys.sentinel, |v| {
                    v.expires_at = v.issued_at + 60 * MINUTE;
                });
            },
            BallotRefusal::SentinelRequired,
        ),
        (
            "GREEN from before the freeze",
            |stolen_keys, p| {
                p.green = resign::<SentinelVerdict>(&p.green, &stolen_keys.sentinel, |v| v.issued_at -= 1_000);
            },
            BallotRefusal::SentinelRequired,
        ),
    ]
}
