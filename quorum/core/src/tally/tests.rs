//! Tests when counted votes are enough, and which verifiers may sign together.

use super::*;
use redlatch_types::Digest;

fn vote(name: &str, verdict: VoteVerdict, domain: &str) -> CountedVote {
    CountedVote {
        verifier_id: name.parse().expect("a name"),
        verdict,
        findings_digest: Digest::ZERO,
        failure_domain: domain.parse().expect("a name"),
        vote_digest: Digest::of(name.as_bytes()),
    }
}

const FLOORS: QuorumMinimums = QuorumMinimums { threshold: 3, domains: 3 };

#[test]
fn a_decision_needs_enough_approvals_from_enough_domains() {
    // Verdicts (y: approve, n: reject) and failure domains, one letter for each verifier.
    let cases: &[(&str, &str, Result<(), TallyFault>)] = &[
        ("yyyy", "ensw", Ok(())),
        ("yyyn", "ensw", Ok(())),
        ("yyy", "ens", Ok(())),
        ("yyyy", "eens", Ok(())),
        ("yyyn", "eens", Err(TallyFault::InsufficientIndependence)),
        ("nyyy", "eens", Ok(())),
        ("yyy", "een", Err(TallyFault::InsufficientIndependence)),
        ("yyyy", "eeee", Err(TallyFault::InsufficientIndependence)),
        ("yynn", "ensw", Err(TallyFault::InsufficientQuorum)),
        ("yy", "en", Err(TallyFault::InsufficientQuorum)),
        ("nnnn", "ensw", Err(TallyFault::InsufficientQuorum)),
        ("", "", Err(TallyFault::InsufficientQuorum)),
    ];
    for (verdicts, domains, expected) in cases {
        let counted: Vec<CountedVote> = verdicts
            .chars()
            .zip(domains.chars())
            .zip(["va", "vb", "vc", "vd"])
            .map(|((v, d), name)| {
                let verdict = if v == 'y' { VoteVerdict::Approve } else { VoteVerdict::Reject };
                vote(name, verdict, &d.to_string())
            })
            .collect();
        let found = check_minimums(FLOORS, &counted);
        assert_eq!(found, *expected, "{verdicts} {domains}");
    }
}

#[test]
fn counts_each_verifier_once() {
    let same: Vec<_> = ["e", "n", "s"].iter().map(|d| vote("va", VoteVerdict::Approve, d)).collect();
    assert_eq!(check_minimums(FLOORS, &same), Err(TallyFault::InsufficientQuorum));
}

#[test]
fn a_stricter_threshold_applies() {
    let three: Vec<_> =
        ["va", "vb", "vc"].iter().zip(["e", "n", "s"]).map(|(v, d)| vote(v, VoteVerdict::Approve, d)).collect();
    let four = QuorumMinimums { threshold: 4, domains: 3 };
    assert_eq!(check_minimums(four, &three), Err(TallyFault::InsufficientQuorum));
}

#[test]
fn a_subset_is_three_of_the_four_members() {
    assert_eq!(SignerSubset::ALL.map(SignerSubset::members).concat().len(), 12);
    for left_out in 1..=MEMBERS {
        let subset = SignerSubset::without(left_out).expect("a member");
        assert!(!subset.contains(left_out));
        assert_eq!(subset.members().len(), usize::from(THRESHOLD));
    }
    assert_eq!(SignerSubset::without(0), None);
    assert_eq!(SignerSubset::without(5), None);
    for identifier in 1..=MEMBERS {
        assert_eq!(SignerSubset::of_member(identifier).count(), 3);
    }
}
