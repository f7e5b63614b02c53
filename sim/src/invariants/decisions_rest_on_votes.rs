//! `decisions_rest_on_votes`: a decision of the quorum has three approvals of verifiers in three failure
//! domains. All its votes are on one seal list, and the leaf of the decision shows every vote that counts. A frozen
//! intent says who must decide it: the quorum, people or a policy. Exactly that party must decide, and the leaf's label
//! must name it.
//!
//! The check identifies voters by the keys that the leaves enrol. An organism on one server has only one domain, so its
//! domains are not counted.

use std::collections::BTreeSet;

use redlatch_types::records::{AuthorityVariant, RatificationLabel};

use super::Invariant;
use crate::journal::{DecisionSeen, Journal, KeyRole};
use crate::observations::RunObservations;

/// The least number of approvals, and of failure domains among them.
const APPROVALS_MIN: usize = 3;

pub(super) const INVARIANT: Invariant = Invariant {
    id: "decisions_rest_on_votes",
    statement: "three verifiers in three domains approve on one seal list, the leaf shows every vote, and the right party decides",
    reason: "no single verifier or node may decide, or hide a dissent",
    check,
};

fn check(observed: &RunObservations) -> Result<(), String> {
    let decisions = &observed.journal.decisions;
    decisions.iter().try_for_each(|(position, decision)| {
        check_decision(&observed.journal, decision).map_err(|what| format!("the decision at {position}: {what}"))
    })
}

fn check_decision(journal: &Journal, decision: &DecisionSeen) -> Result<(), String> {
    let DecisionSeen { by, asked, .. } = decision;
    if let Some(required) = asked
        && required != by
    {
        return Err(format!("{by:?} decided, but the intent requires {required:?}"));
    }
    let expected_label = match by {
        AuthorityVariant::AgentQuorum => RatificationLabel::QuorumRatified,
        AuthorityVariant::Human => RatificationLabel::HumanRatified,
        AuthorityVariant::Policy => RatificationLabel::PolicyRatified,
    };
    if decision.label != (*by, expected_label) {
        return Err(format!("its labels are {:?}", decision.label));
    }
    if *by == AuthorityVariant::AgentQuorum { check_quorum(journal, decision) } else { Ok(()) }
}

fn check_quorum(journal: &Journal, decision: &DecisionSeen) -> Result<(), String> {
    let (mut voters, mut domains) = (BTreeSet::new(), BTreeSet::new());
    for vote in decision.votes.iter().filter(|it| it.approves) {
        match journal.key_roles.get(&vote.key) {
            Some(KeyRole::Verifier(id, domain)) if vote.intent == decision.intent => {
                voters.insert(id);
                domains.insert(domain);
            }
            None => return Err(format!("an unknown key cast {vote:?}")),
            Some(signer) => return Err(format!("{signer:?} may not cast {vote:?}")),
        }
    }
    if voters.len() < APPROVALS_MIN || (domains.len() < APPROVALS_MIN && !journal.is_on_one_server) {
        return Err(format!("only {voters:?} in the domains {domains:?} approve"));
    }
    let leaf_votes: BTreeSet<_> = decision.votes.iter().map(|it| it.digest).collect();
    if !leaf_votes.is_subset(&decision.seal_list) {
        return Err("a vote counts that is not on the seal list".into());
    }
    if leaf_votes != decision.counted {
        return Err("the votes in the leaf differ from those that the quorum has signed".into());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use redlatch_types::{Digest, IntentDigest, PublicKey};

    use super::*;
    use crate::journal::VoteCast;

    /// Checks three honest votes after `change` has altered them.
    fn verdict(change: impl FnOnce(&mut DecisionSeen)) -> Result<(), String> {
        let mut observed = RunObservations::default();
        let mut votes = Vec::new();
        for (at, name) in [(1, "va"), (2, "vb"), (3, "vc")] {
            let (key, name) = (PublicKey([at; 32]), name.parse().unwrap());
            let office = KeyRole::Verifier(name, format!("domain-{at}").parse().unwrap());
            observed.journal.key_roles.insert(key, office);
            let (intent, digest) = (IntentDigest(Digest::ZERO), Digest([at; 32]));
            votes.push(VoteCast { key, intent, approves: true, digest });
        }
        let digests: BTreeSet<Digest> = votes.iter().map(|it| it.digest).collect();
        let mut decision = DecisionSeen {
            intent: IntentDigest(Digest::ZERO),
            by: AuthorityVariant::AgentQuorum,
            asked: Some(AuthorityVariant::AgentQuorum),
            label: (AuthorityVariant::AgentQuorum, RatificationLabel::QuorumRatified),
            green: None,
            votes,
            seal_list: digests.clone(),
            counted: digests,
        };
        change(&mut decision);
        observed.journal.decisions.insert(1, decision);
        check(&observed)
    }

    #[test]
    fn rejects_a_decision_without_three_sealed_votes() {
        assert_eq!(verdict(|_| {}), Ok(()));
        let lapses: [fn(&mut DecisionSeen); 7] = [
            |it| it.votes[0].approves = false,
            |it| it.votes[0].key = it.votes[1].key,
            |it| it.votes[0].intent = IntentDigest(Digest::of(b"other")),
            |it| {
                it.seal_list.pop_first();
            },
            |it| {
                it.counted.insert(Digest::of(b"hidden dissent"));
            },
            |it| it.label.1 = RatificationLabel::HumanRatified,
            |it| it.asked = Some(AuthorityVariant::Human),
        ];
        for lapse in lapses {
            assert!(verdict(lapse).is_err());
        }
    }

    #[test]
    fn rejects_a_decision_by_another_party_than_required() {
        let by = |by, asked, label| {
            verdict(|it| {
                (it.by, it.asked, it.label) = (by, Some(asked), (by, label));
                it.votes.clear();
            })
        };
        let (human, policy) = (AuthorityVariant::Human, AuthorityVariant::Policy);
        assert_eq!(by(human, human, RatificationLabel::HumanRatified), Ok(()));
        assert_eq!(by(policy, policy, RatificationLabel::PolicyRatified), Ok(()));
        assert!(by(human, human, RatificationLabel::PolicyRatified).is_err());
        assert!(by(policy, human, RatificationLabel::PolicyRatified).is_err());
    }
}
