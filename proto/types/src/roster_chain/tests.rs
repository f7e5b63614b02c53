//! Tests for the chain of rosters. It accepts only the next proven link.

use super::*;
use crate::chain::tests::{changed, link, recovered, recovery_link, roster, trust};
use crate::checkpoint::DeploymentStage;
use crate::codec::Canonical;
use crate::policy::fixtures::Organism;

/// A development organism of four nodes. The first three are the first voters. The chain has only
/// the first roster. The three links let node 4 join, node 2 leave and node 3 leave.
struct Fixture {
    organism: Organism,
    roster_chain: RosterChain,
    links: [Receipt; 3],
}

fn fixture() -> Fixture {
    let organism = Organism::new(DeploymentStage::Development, 4, 0);
    let change = |epoch: u64, voters: &[usize]| changed(roster(&organism, epoch, voters));
    let links = [
        link(&organism, &change(2, &[1, 2, 3, 4]), &[0, 1], &[]),
        link(&organism, &change(3, &[1, 3, 4]), &[0, 1, 3], &[]),
        link(&organism, &change(4, &[1, 4]), &[0, 3], &[]),
    ];
    let roster_chain = RosterChain::from(trust(&organism, roster(&organism, 1, &[1, 2, 3])));
    Fixture { organism, roster_chain, links }
}

/// Adds the first `valid_links` links. Then checks that `invalid` is refused and changes nothing.
fn assert_refused(mut fixture: Fixture, invalid: &Receipt, valid_links: usize) {
    for link in &fixture.links[..valid_links] {
        assert_eq!(fixture.roster_chain.add_link(link).ok(), Some(LinkOutcome::Added));
    }
    let before = fixture.roster_chain.clone();
    assert!(fixture.roster_chain.add_link(invalid).is_err());
    assert_eq!(fixture.roster_chain, before);
}

#[test]
fn grows_link_by_link_and_ignores_known_links() {
    let Fixture { mut roster_chain, links, .. } = fixture();
    for (link, epoch) in links.iter().zip(2..) {
        assert_eq!(roster_chain.add_link(link).ok(), Some(LinkOutcome::Added));
        assert_eq!(roster_chain.epoch(), RosterEpoch(epoch));
    }
    let whole = roster_chain.clone();
    for link in &links[..2] {
        assert_eq!(roster_chain.add_link(link).ok(), Some(LinkOutcome::Known));
    }
    assert_eq!(roster_chain, whole);
    assert_eq!(roster_chain.links(), links);
}

#[test]
fn refuses_links_in_the_wrong_order() {
    for order in [[0, 2, 1], [1, 0, 2], [2, 1, 0]] {
        let mut fixture = fixture();
        let mut accepted = 0;
        for position in order {
            let result = fixture.roster_chain.add_link(&fixture.links[position]);
            let Err(refused) = result else {
                accepted += 1;
                continue;
            };
            // Links in the wrong order fail in two ways: too few of the trusted roster's nodes have
            // signed, or the version does not follow.
            let RefusedLink::Broken { after, why } = refused else {
                panic!("{order:?}: {refused:?}");
            };
            assert_eq!(after, fixture.roster_chain.epoch(), "{order:?}");
            assert!(matches!(why, BadLink::NotTheNext { .. } | BadLink::Receipt(_)), "{order:?}: {why:?}");
        }
        assert_eq!(fixture.roster_chain.links().len(), accepted, "{order:?}");
        assert!(accepted < 3, "{order:?}");
    }
}

#[test]
fn refuses_forged_and_foreign_links() {
    let organism = Organism::new(DeploymentStage::Development, 4, 0);
    let change = |epoch, voters: &[usize]| changed(roster(&organism, epoch, voters));
    // Three wrong links: too few signatures, a replaced leaf, and a journal with the same nodes but
    // another name.
    let unsigned = link(&organism, &change(2, &[1, 2]), &[0], &[]);
    assert_refused(fixture(), &unsigned, 0);
    let mut altered = fixture().links[1].clone();
    altered.leaf = change(3, &[4]).to_canonical();
    assert_refused(fixture(), &altered, 1);
    let mut other_history = Organism::new(DeploymentStage::Development, 4, 0);
    other_history.origin.history = 1;
    let foreign = link(&other_history, &change(2, &[1, 2, 3, 4]), &[0, 1], &[]);
    let mut fixture = fixture();
    let refused = fixture.roster_chain.add_link(&foreign);
    let Err(RefusedLink::Broken { why, .. }) = refused else {
        panic!("{refused:?}");
    };
    assert!(why.to_string().contains("the policy is for"), "{why}");
}

#[test]
fn reports_a_fork_for_two_proven_changes_of_one_roster() {
    let mut fixture = fixture();
    for link in &fixture.links {
        fixture.roster_chain.add_link(link).expect("a proven link must be accepted");
    }
    let (organism, roster_chain) = (&fixture.organism, &mut fixture.roster_chain);
    let change = |voters: &[usize]| changed(roster(organism, 2, voters));
    // The same leaf, but other nodes have cosigned the head.
    let again = link(organism, &change(&[1, 2, 3, 4]), &[1, 2], &[]);
    assert_eq!(roster_chain.add_link(&again).ok(), Some(LinkOutcome::Known));
    let other = change(&[1, 2]);
    let unproven = link(organism, &other, &[0], &[]);
    let refused = roster_chain.add_link(&unproven);
    assert!(
        matches!(refused, Err(RefusedLink::Broken { after, .. }) if after == RosterEpoch(1)),
        "a change that one node has signed is no second history: {refused:?}"
    );
    let proven = link(organism, &other, &[0, 1], &[]);
    let refused = roster_chain.add_link(&proven);
    assert!(matches!(refused, Err(RefusedLink::Forked(RosterEpoch(1)))), "{refused:?}");
}

#[test]
fn a_recovery_follows_with_and_without_the_lost_changes() {
    let Fixture { organism, roster_chain, links } = fixture();
    let recovery = recovery_link(&organism);
    let (mut behind, mut ahead) = (roster_chain.clone(), roster_chain.clone());
    assert_eq!(behind.add_link(&recovery).ok(), Some(LinkOutcome::Added));
    for link in links.iter().chain([&recovery]) {
        assert_eq!(ahead.add_link(link).ok(), Some(LinkOutcome::Added));
    }
    assert_eq!(behind.last, ahead.last);
    for known in [&mut behind, &mut ahead] {
        assert_eq!(known.add_link(&recovery).ok(), Some(LinkOutcome::Known));
    }
    let refused = behind.add_link(&links[0]);
    assert!(
        matches!(refused, Err(RefusedLink::Broken { .. })),
        "the nodes of the earlier history prove nothing more: {refused:?}"
    );
    // The policy of the first history is outdated. That of the new one is not valid in the first.
    let (earlier, later) = (roster_chain.last.policy(), ahead.last.policy());
    assert_eq!(ahead.policy(earlier).as_ref(), Ok(later));
    assert!(matches!(roster_chain.policy(later), Err(PolicyMismatch::OtherJournal { .. })));
}

#[test]
fn numbers_of_a_later_history_begin_at_its_recovery() {
    let Fixture { organism, mut roster_chain, links } = fixture();
    let mut add = |link: &Receipt| {
        let step = roster_chain.add_link(link);
        assert_eq!(step.ok(), Some(LinkOutcome::Added));
        (roster_chain.epoch(), roster_chain.first_number())
    };
    assert_eq!(add(&links[0]), (RosterEpoch(2), 0));
    let (recovery, first_number) = add(&recovery_link(&organism));
    assert_eq!(first_number, recovery.0);
    let change = changed(roster(&organism, recovery.next().0, &[1, 3]));
    let change = link(&recovered(&organism), &change, &[0, 2], &[]);
    assert_eq!(add(&change), (recovery.next(), recovery.0));
}

#[test]
fn a_production_link_needs_the_witnesses_of_the_previous_roster() {
    let organism = Organism::new(DeploymentStage::Production, 4, 4);
    let mut roster_chain = RosterChain::from(trust(&organism, roster(&organism, 1, &[1, 2, 3])));
    let event = changed(roster(&organism, 2, &[1, 2, 3, 4]));
    let unwitnessed = link(&organism, &event, &[0, 1, 2], &[0, 1]);
    assert!(roster_chain.add_link(&unwitnessed).is_err());
    let witnessed = link(&organism, &event, &[0, 1], &[0, 1, 2]);
    assert_eq!(roster_chain.add_link(&witnessed).ok(), Some(LinkOutcome::Added));
}

#[test]
fn replaces_a_policy_whose_roster_is_outdated() {
    let mut fixture = fixture();
    let policy_of = |roster_chain: &RosterChain| roster_chain.last.policy().clone();
    let first = policy_of(&fixture.roster_chain);
    // This policy requires more than a majority. It applies as long as its roster is in force.
    let mut strict = first.nodes().clone();
    strict.threshold = 3;
    let strict = Policy::new(first.logs().to_vec(), strict, None).expect("a stricter threshold must be valid");
    assert_eq!(fixture.roster_chain.policy(&strict), Ok(strict.clone()));
    let mut ahead = fixture.roster_chain.clone();
    for link in &fixture.links {
        ahead.add_link(link).expect("a proven link must be accepted");
    }
    assert_eq!(ahead.policy(&first), Ok(policy_of(&ahead)));
    assert_eq!(ahead.policy(&strict), Ok(policy_of(&ahead)));
    let refused = fixture.roster_chain.policy(&policy_of(&ahead));
    assert_eq!(refused, Err(PolicyMismatch::OtherKeys(RosterEpoch(1))));
    let mut other_history = Organism::new(DeploymentStage::Development, 4, 0);
    other_history.origin.history = 1;
    let foreign = RosterChain::from(trust(&other_history, roster(&other_history, 1, &[1, 2, 3])));
    assert!(matches!(fixture.roster_chain.policy(&policy_of(&foreign)), Err(PolicyMismatch::OtherJournal { .. })));
    fixture.roster_chain.add_link(&fixture.links[0]).expect("a proven link must be accepted");
    assert!(fixture.roster_chain.policy(&first).is_ok());
}
