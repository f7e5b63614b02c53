//! Tests for following roster changes: who must have signed a link, and in which order links are
//! accepted.

use super::*;
use crate::bytes::Digest;
use crate::checkpoint::DeploymentStage;
use crate::ids::{FailureDomain, Name, NodeId, OutboxEpoch, VerifierId};
use crate::merkle::definition::{path, root};
use crate::merkle::leaf_hash;
use crate::policy::fixtures::Organism;
use crate::receipt::TlogProof;
use crate::records::{JournalRecovery, NodeSeat, PinnedParty, RootAct, RosterNode, RosterVerifier, Text};
use crate::sign::{Envelope, SignatureScope, SigningKey};

/// Seed of the first root key.
const ROOT: [u8; 32] = [7; 32];
/// Seed of the root key that replaces it.
const SUCCESSOR: [u8; 32] = [8; 32];

fn name(text: &str) -> Name {
    Name::new(text).expect("a name")
}

/// A roster with these voters, by number. The organism has nodes 1 to 4.
pub(crate) fn roster(organism: &Organism, epoch: u64, voters: &[usize]) -> Roster {
    let node = |number: &usize| RosterNode {
        node_id: NodeId(*number as u64),
        name: name(&format!("node-{number}")),
        seat: NodeSeat::Voter,
        log_key: organism.logs[number - 1].public_key(),
        cosigner_key: organism.nodes[number - 1].public_key(),
        record_key: SigningKey::from_seed([90 + u8::try_from(*number).expect("small"); 32]).public_key(),
        admission: None,
        joining: None,
    };
    let verifier = |(index, key): (usize, &SigningKey)| RosterVerifier {
        verifier_id: VerifierId(name(&format!("verifier-{}", index + 1))),
        identifier: u16::try_from(index + 1).expect("small"),
        failure_domain: FailureDomain(name("d")),
        vote_key: key.public_key(),
        witness_key: key.public_key(),
        builds_digest: Digest::ZERO,
        policy_digest: Digest::ZERO,
        admission: None,
    };
    let party =
        PinnedParty::new(name("party"), SigningKey::from_seed([80; 32]).public_key(), Digest::ZERO, Digest::ZERO);
    Roster {
        roster_epoch: RosterEpoch(epoch),
        nodes: voters.iter().map(node).collect(),
        verifiers: organism.witnesses.iter().enumerate().map(verifier).collect(),
        sentinel: party.clone(),
        actuator: party,
        builds: Default::default(),
    }
}

pub(crate) fn trust(organism: &Organism, roster: Roster) -> TrustedRoster {
    let root = RootInForce {
        scope: scope(organism, 1),
        key: SigningKey::from_seed(ROOT).public_key(),
        kernel_digest: kernel().digest(),
        acts: 0,
        roster_epoch: roster.roster_epoch,
    };
    TrustedRoster::of_roster(organism.origin, roster, root).expect("a policy")
}

fn scope(organism: &Organism, organism_epoch: u64) -> SignatureScope {
    SignatureScope { organism_id: organism.origin.organism, organism_epoch }
}

/// A receipt of `event` in a journal of two leaves. `nodes` and `witnesses` are the positions of
/// the signers' keys in `organism`: position 0 is node 1.
pub(crate) fn link(organism: &Organism, event: &Event, nodes: &[usize], witnesses: &[usize]) -> Receipt {
    let leaf = event.to_canonical();
    let hashes = [leaf_hash(b"before"), leaf_hash(&leaf)];
    let head = organism.head(&organism.checkpoint(2, root(&hashes)), nodes, witnesses);
    Receipt { leaf, proof: TlogProof { index: 1, hashes: path(1, &hashes), tree_head: head } }
}

pub(crate) fn changed(roster: Roster) -> Event {
    Event::RosterChanged { roster: Box::new(roster) }
}

#[test]
fn follows_a_change_signed_by_a_majority_of_the_previous_roster() {
    let organism = Organism::new(DeploymentStage::Development, 4, 0);
    let first = trust(&organism, roster(&organism, 1, &[1, 2, 3]));
    let joined = changed(roster(&organism, 2, &[1, 2, 3, 4]));
    // Node 4 is not in the first roster, so its signature does not count.
    let refused = first.follow(&link(&organism, &joined, &[0, 3], &[]), RequiredSigners::Quorum);
    assert!(matches!(refused, Err(BadLink::Receipt(_))), "{refused:?}");
    let second = first
        .follow(&link(&organism, &joined, &[0, 1], &[]), RequiredSigners::Quorum)
        .expect("two of three nodes must be enough");
    let left = changed(roster(&organism, 3, &[2, 3, 4]));
    let refused = second.follow(&link(&organism, &left, &[0, 1], &[]), RequiredSigners::Quorum);
    assert!(matches!(refused, Err(BadLink::Receipt(_))), "two of four nodes are no majority");
    let third = second
        .follow(&link(&organism, &left, &[0, 1, 2], &[]), RequiredSigners::Quorum)
        .expect("three of four nodes must be enough");
    assert_eq!(third.roster().roster_epoch, RosterEpoch(3));
    assert_eq!(third.policy(), &Policy::of(&organism.origin, third.roster()).expect("a policy"));
}

#[test]
fn rejects_old_and_skipped_changes() {
    let organism = Organism::new(DeploymentStage::Development, 4, 0);
    let second = trust(&organism, roster(&organism, 2, &[1, 2, 3, 4]));
    for epoch in [1, 2, 4] {
        let event = changed(roster(&organism, epoch, &[1, 2, 3]));
        let refused = second.follow(&link(&organism, &event, &[0, 1, 2], &[]), RequiredSigners::Quorum);
        assert!(matches!(refused, Err(BadLink::NotTheNext { .. })), "{epoch}");
    }
    let other = link(&organism, &Event::QuorumKeyVoided { epoch: crate::KeyEpoch(1) }, &[0, 1, 2], &[]);
    let refused = second.follow(&other, RequiredSigners::Quorum);
    assert!(matches!(refused, Err(BadLink::NotARosterChange)));
}

#[test]
fn a_production_policy_also_requires_the_witnesses() {
    let organism = Organism::new(DeploymentStage::Production, 4, 4);
    let first = trust(&organism, roster(&organism, 1, &[1, 2, 3]));
    let event = changed(roster(&organism, 2, &[1, 2, 3, 4]));
    let unwitnessed = link(&organism, &event, &[0, 1], &[]);
    assert!(first.follow(&unwitnessed, RequiredSigners::Quorum).is_err());
    assert!(first.follow(&unwitnessed, RequiredSigners::Nodes).is_ok());
    let witnessed = link(&organism, &event, &[0, 1], &[0, 1, 2]);
    assert!(first.follow(&witnessed, RequiredSigners::Quorum).is_ok());
}

/// The root's first act. It names nodes 1, 3 and 4 and a new root key.
fn act(organism: &Organism) -> RootAct {
    RootAct {
        number: 1,
        previous_kernel_digest: kernel().digest(),
        kernel: crate::records::SafetyKernel {
            pinned_external_root_key: SigningKey::from_seed(SUCCESSOR).public_key(),
            ..kernel()
        },
        roster: roster(organism, 2, &[1, 3, 4]),
        old_outbox_root: None,
        reason: Text::default(),
        persons: None,
        added_builds: Vec::new(),
        added_policies: Vec::new(),
        recovery: None,
    }
}

/// The leaf of an act that `signer` has signed.
fn acted(scope: SignatureScope, signer: [u8; 32], act: &RootAct) -> Event {
    let envelope = Envelope::sign(scope, &SigningKey::from_seed(signer), act);
    let ground = crate::event::StopInForce {
        number: crate::StopNumber(1),
        scopes: Vec::new(),
        cause: crate::event::StopCause::RootAct { number: act.number },
    };
    Event::RootActed { act: Box::new(act.clone()), stop: Some(ground), envelope }
}

#[test]
fn only_a_replacement_by_the_root_leads_past_lost_witnesses() {
    use crate::roster_chain::RosterChain;
    let organism = Organism::new(DeploymentStage::Production, 4, 4);
    let mut chain = RosterChain::from(trust(&organism, roster(&organism, 1, &[1, 2, 3])));
    let before = roster(&organism, 2, &[1, 2, 3, 4]);
    let unwitnessed = link(&organism, &changed(before.clone()), &[0, 1], &[]);
    let plain = RootAct { roster: roster(&organism, 3, &[1, 3, 4]), ..act(&organism) };
    let mut replacing = plain.clone();
    replacing.roster.verifiers[0].witness_key = SigningKey::from_seed([201; 32]).public_key();
    replacing.roster.verifiers[1].witness_key = SigningKey::from_seed([202; 32]).public_key();
    replacing.record_replacement(&before, crate::records::JournalTreeHead { size: 1, root: Digest::ZERO }, None, None);
    for (signer, act, nodes, reached) in [
        (ROOT, &plain, [0, 2], 1),
        (SUCCESSOR, &replacing, [0, 2], 1),
        (ROOT, &replacing, [0, 1], 1),
        (ROOT, &replacing, [0, 2], 3),
    ] {
        let all = [unwitnessed.clone(), link(&organism, &acted(scope(&organism, 1), signer, act), &nodes, &[])];
        assert_eq!(all.iter().all(|it| chain.add_link_among(it, &all).is_ok()), reached == 3);
        assert_eq!(chain.epoch(), RosterEpoch(reached));
    }
    let witnessed = link(&organism, &changed(roster(&organism, 2, &[1, 2, 4])), &[0, 1], &[0, 1, 2]);
    assert!(chain.add_link(&witnessed).is_ok(), "an unwitnessed link proves no fork");
    let by_old_witnesses = link(&organism, &changed(roster(&organism, 4, &[1, 2, 3, 4])), &[0, 2], &[0, 1, 2, 3]);
    assert!(chain.add_link(&by_old_witnesses).is_err());
}

#[test]
fn follows_an_act_of_the_root_to_its_successor() {
    let organism = Organism::new(DeploymentStage::Development, 4, 0);
    let first = trust(&organism, roster(&organism, 1, &[1, 2, 3]));
    let (scope, act) = (scope(&organism, 1), act(&organism));
    let follow = |scope: SignatureScope, signer| {
        let link = link(&organism, &acted(scope, signer, &act), &[0, 2], &[]);
        first.follow(&link, RequiredSigners::Quorum)
    };
    let forged = follow(scope, [9; 32]);
    assert!(matches!(forged, Err(BadLink::NotTheRoot)), "{forged:?}");
    let foreign = SignatureScope { organism_id: crate::OrganismId(Digest::of(b"another")), ..scope };
    assert!(matches!(follow(foreign, ROOT), Err(BadLink::NotTheRoot)));
    let second = follow(scope, ROOT).expect("an act of the first root must be accepted");
    assert_eq!(second.roster().voters().count(), 3);
    let again = link(&organism, &acted(scope, ROOT, &act), &[0, 2], &[]);
    let again = second.follow(&again, RequiredSigners::Quorum);
    assert!(matches!(again, Err(BadLink::NotTheRoot)), "the old root key must no longer count");
    // The next act of the new root must follow: next number, kernel, roster and organism epoch.
    let next = RootAct {
        number: 2,
        previous_kernel_digest: act.kernel.digest(),
        roster: roster(&organism, 3, &[1, 2, 3]),
        ..act.clone()
    };
    let next = acted(self::scope(&organism, 2), SUCCESSOR, &next);
    let third = second.follow(&link(&organism, &next, &[0, 1], &[]), RequiredSigners::Quorum);
    assert_eq!(third.expect("an act of the new root must be accepted").roster().roster_epoch, RosterEpoch(3));
}

#[test]
fn rejects_an_act_of_the_root_out_of_order() {
    let organism = Organism::new(DeploymentStage::Development, 4, 0);
    let first = trust(&organism, roster(&organism, 1, &[1, 2, 3]));
    let changes: [fn(&mut RootAct); 4] = [
        |it| it.number = 2,
        |it| it.number = 0,
        |it| it.previous_kernel_digest = Digest::of(b"another"),
        |it| it.roster.roster_epoch = RosterEpoch(3),
    ];
    for change in changes {
        let mut other = act(&organism);
        change(&mut other);
        let event = acted(scope(&organism, 1), ROOT, &other);
        let refused = first.follow(&link(&organism, &event, &[0, 2], &[]), RequiredSigners::Quorum);
        assert!(matches!(refused, Err(BadLink::NotTheNextAct)), "{refused:?}");
    }
    let later = acted(scope(&organism, 2), ROOT, &act(&organism));
    let refused = first.follow(&link(&organism, &later, &[0, 2], &[]), RequiredSigners::Quorum);
    assert!(matches!(refused, Err(BadLink::NotTheNextAct)));
    // The event contains another act than the signed one.
    let mut altered = acted(scope(&organism, 1), ROOT, &act(&organism));
    if let Event::RootActed { act, .. } = &mut altered {
        act.roster.nodes.pop();
    }
    let refused = first.follow(&link(&organism, &altered, &[0, 2], &[]), RequiredSigners::Quorum);
    assert!(matches!(refused, Err(BadLink::NotTheRoot)), "{refused:?}");
}

#[test]
fn an_act_of_the_root_needs_signatures_of_the_nodes_it_names() {
    let organism = Organism::new(DeploymentStage::Production, 4, 4);
    let first = trust(&organism, roster(&organism, 1, &[1, 2, 3]));
    let event = acted(scope(&organism, 1), ROOT, &act(&organism));
    let follow = |nodes: &[usize], witnesses: &[usize], required_signers| {
        let followed = first.follow(&link(&organism, &event, nodes, witnesses), required_signers);
        match followed {
            Ok(_) => true,
            Err(BadLink::Receipt(_)) => false,
            Err(other) => panic!("{other}"),
        }
    };
    assert!(!follow(&[0, 1], &[], RequiredSigners::Nodes), "node 2 is not in the new roster");
    assert!(follow(&[0, 2], &[], RequiredSigners::Nodes));
    assert!(!follow(&[0, 2], &[], RequiredSigners::Quorum));
    assert!(follow(&[0, 2], &[0, 1, 2], RequiredSigners::Quorum));
}

/// A number that the first history has never reached.
const LAST: u64 = 1000;

/// The same nodes in the history that a recovery begins.
pub(crate) fn recovered(organism: &Organism) -> Organism {
    let witnesses = organism.witnesses.len();
    let mut recovered = Organism::new(organism.origin.stage, organism.nodes.len(), witnesses);
    recovered.origin.history = 1;
    recovered
}

/// A recovery into history 1. It names nodes 1, 3 and 4.
fn recovery(organism: &Organism) -> RootAct {
    let kept = crate::records::JournalTreeHead { size: 1, root: Digest::ZERO };
    let recovery = JournalRecovery {
        history: 1,
        kept,
        last_seen: kept,
        last_number: LAST,
        outbox_epoch: OutboxEpoch(0),
        outbox_root: Digest::ZERO,
        root_acts: 0,
        earlier_acts: Vec::new(),
        subjects: Vec::new(),
        revoked_keys: Vec::new(),
    };
    RootAct {
        number: LAST + 1,
        kernel: kernel(),
        roster: roster(organism, LAST + 1, &[1, 3, 4]),
        recovery: Some(recovery),
        ..act(organism)
    }
}

/// The receipt of a recovery. The nodes have signed it in the new history.
pub(crate) fn recovery_link(organism: &Organism) -> Receipt {
    let event = acted(scope(organism, LAST), ROOT, &recovery(organism));
    link(&recovered(organism), &event, &[0, 2], &[])
}

#[test]
fn follows_a_recovery_from_every_roster_of_the_earlier_history() {
    let organism = Organism::new(DeploymentStage::Development, 4, 0);
    let link_to_next = recovery_link(&organism);
    let follow = |epoch, voters: &[usize]| {
        let earlier = trust(&organism, roster(&organism, epoch, voters));
        earlier.follow(&link_to_next, RequiredSigners::Quorum)
    };
    let next = follow(1, &[1, 2, 3]).expect("the root has signed the recovery");
    // This client knows a roster that the nodes have lost.
    let same = follow(2, &[1, 2, 3, 4]).expect("the root has signed the recovery");
    assert_eq!(next, same);
    assert_eq!(next.policy().origin().history, 1);
    assert_eq!(next.scope(), scope(&organism, LAST + 1));
    let change = changed(roster(&organism, LAST + 2, &[1, 3]));
    let by_old_nodes = link(&organism, &change, &[0, 2, 3], &[]);
    let refused = next.follow(&by_old_nodes, RequiredSigners::Quorum);
    assert!(matches!(refused, Err(BadLink::Receipt(_))), "{refused:?}");
    let change = link(&recovered(&organism), &change, &[0, 2], &[]);
    assert!(next.follow(&change, RequiredSigners::Quorum).is_ok());
}

#[test]
fn a_policy_for_separate_servers_refuses_a_receipt_of_one_server() {
    let organism = Organism::new(DeploymentStage::OneServer, 3, 4);
    let receipt = link(&organism, &changed(roster(&organism, 2, &[1, 2, 3])), &[0, 1], &[0, 1, 2]);
    assert!(verify_for(&receipt, &organism.policy(), RequiredSigners::Quorum).is_ok());
    for stage in [DeploymentStage::Production, DeploymentStage::Grown(0)] {
        let same_keys = Organism::new(stage, 3, 4).policy();
        assert!(matches!(verify_for(&receipt, &same_keys, RequiredSigners::Quorum), Err(ReceiptError::NotMet(_))));
    }
    assert_eq!(Policy::of_roster(&organism.origin, &organism.node_keys(), &[]), Err(PolicyError::WitnessesRequired));
}

#[test]
fn follows_the_growth_and_never_back() {
    let small = Organism::new(DeploymentStage::OneServer, 4, 4);
    let grown = Organism::new(DeploymentStage::Grown(1), 4, 4);
    let signed_in = |organism: &Organism, act: &RootAct| {
        link(&recovered(organism), &acted(scope(organism, LAST), ROOT, act), &[0, 2], &[0, 1, 2])
    };
    let mut act = recovery(&small);
    act.kernel.set_one_server(&[]);
    let back = trust(&grown, roster(&grown, 1, &[1, 2, 3])).follow(&signed_in(&small, &act), RequiredSigners::Quorum);
    assert!(matches!(back, Err(BadLink::NotTheNextAct)), "{back:?}");

    act.grow();
    let first = trust(&small, roster(&small, 1, &[1, 2, 3]));
    let mut chain = crate::roster_chain::RosterChain::from(first.clone());
    assert!(chain.add_link(&signed_in(&small, &act)).is_err());
    chain.add_link(&signed_in(&grown, &act)).expect("the root has signed the growth");
    let policy = chain.policy(first.policy()).expect("the founding's policy must follow");
    assert_eq!([0, 1].map(|it| policy.origin().class_at(it).word()), ["one server", "separate servers"]);
}

#[test]
fn a_second_recovery_leads_past_the_first_one() {
    let organism = Organism::new(DeploymentStage::Development, 4, 0);
    let first = acted(scope(&organism, LAST), ROOT, &recovery(&organism));
    let Event::RootActed { envelope, .. } = first else {
        panic!("another event");
    };
    let last = 10 * LAST;
    let mut act = recovery(&organism);
    act.number = last + 1;
    act.roster.roster_epoch = RosterEpoch(last + 1);
    if let Some(it) = &mut act.recovery {
        it.history = 2;
        it.last_number = last;
        it.root_acts = LAST + 1;
        it.earlier_acts = vec![envelope];
    }
    let mut in_second = recovered(&organism);
    in_second.origin.history = 2;
    let event = acted(scope(&organism, last), ROOT, &act);
    let link_to_second = link(&in_second, &event, &[0, 2], &[]);
    let genesis = trust(&organism, roster(&organism, 1, &[1, 2, 3]));
    let in_first = genesis.follow(&recovery_link(&organism), RequiredSigners::Quorum);
    let in_first = in_first.expect("the root has signed the first recovery");
    // No receipt proves the first recovery to a reader that has missed it.
    let next = genesis.follow(&link_to_second, RequiredSigners::Quorum);
    let same = in_first.follow(&link_to_second, RequiredSigners::Quorum);
    let next = next.expect("the second recovery names the first one");
    assert_eq!(next, same.expect("the root has signed the second recovery"));
    assert_eq!(next.policy().origin().history, 2);
}

#[test]
fn rejects_a_recovery_that_does_not_follow() {
    let organism = Organism::new(DeploymentStage::Development, 4, 0);
    let follow = |epoch, signer, act: &RootAct, in_epoch| {
        let earlier = trust(&organism, roster(&organism, epoch, &[1, 2, 3]));
        let event = acted(scope(&organism, in_epoch), signer, act);
        let link = link(&recovered(&organism), &event, &[0, 2], &[]);
        earlier.follow(&link, RequiredSigners::Quorum).err()
    };
    let act = recovery(&organism);
    assert!(follow(LAST, ROOT, &act, LAST).is_none());
    let forged = follow(1, [9; 32], &act, LAST);
    assert!(matches!(forged, Some(BadLink::NotTheRoot)), "{forged:?}");
    let reached = follow(LAST + 1, ROOT, &act, LAST);
    let other_epoch = follow(1, ROOT, &act, 1);
    for refused in [reached, other_epoch] {
        assert!(matches!(refused, Some(BadLink::NotTheNextAct)), "{refused:?}");
    }
    let mut same_history = act.clone();
    if let Some(it) = &mut same_history.recovery {
        it.history = 0;
    }
    let refused = follow(1, ROOT, &same_history, LAST);
    assert!(matches!(refused, Some(BadLink::NotALaterHistory { .. })), "{refused:?}");
    let event = acted(scope(&organism, LAST), ROOT, &act);
    let in_old_history = link(&organism, &event, &[0, 2], &[]);
    let first = trust(&organism, roster(&organism, 1, &[1, 2, 3]));
    let refused = first.follow(&in_old_history, RequiredSigners::Quorum);
    assert!(matches!(refused, Err(BadLink::Receipt(_))), "{refused:?}");
}

#[test]
fn a_root_key_stays_replaced_if_its_act_was_lost() {
    let organism = Organism::new(DeploymentStage::Development, 4, 0);
    let replaced = act(&organism);
    let Event::RootActed { envelope, .. } = acted(scope(&organism, 1), ROOT, &replaced) else {
        panic!("another event");
    };
    let mut act = recovery(&organism);
    act.previous_kernel_digest = replaced.kernel.digest();
    act.kernel = replaced.kernel.clone();
    if let Some(it) = &mut act.recovery {
        it.root_acts = 1;
        it.earlier_acts = vec![envelope];
    }
    let first = trust(&organism, roster(&organism, 1, &[1, 2, 3]));
    let lost = acted(scope(&organism, 1), ROOT, &replaced);
    let second = first
        .follow(&link(&organism, &lost, &[0, 2], &[]), RequiredSigners::Quorum)
        .expect("an act of the first root must be accepted");
    let follow = |earlier: &TrustedRoster, signer, act: &RootAct| {
        let event = acted(scope(&organism, LAST), signer, act);
        let link = link(&recovered(&organism), &event, &[0, 2], &[]);
        earlier.follow(&link, RequiredSigners::Quorum)
    };
    let next = follow(&first, SUCCESSOR, &act).expect("the new root must count");
    let same = follow(&second, SUCCESSOR, &act).expect("the new root must count");
    assert_eq!(next, same);
    for earlier in [&first, &second] {
        let refused = follow(earlier, ROOT, &act);
        assert!(matches!(refused, Err(BadLink::NotTheRoot)), "{refused:?}");
    }
    // A recovery that does not know the act is refused by everyone who knows it.
    let refused = follow(&second, SUCCESSOR, &recovery(&organism));
    assert!(matches!(refused, Err(BadLink::NotTheNextAct)));
}

fn kernel() -> crate::records::SafetyKernel {
    crate::records::SafetyKernel {
        kernel_id: name("kernel").into(),
        verifier_binary_digest: Digest::ZERO,
        canonicalization_version: 1,
        pinned_external_root_key: SigningKey::from_seed(ROOT).public_key(),
        verified_boot_policy_digest: Digest::ZERO,
        immutable_invariants_digest: Digest::ZERO,
        minimum_verifier_seats: 4,
        minimum_quorum_threshold: 3,
        minimum_failure_domains: 3,
        proposer_executor_nonvoting: true,
        sentinel_required_and_nonvoting: true,
        sentinel_red_absolute_veto: true,
        sentinel_outbox_antirollback_required: true,
        sentinel_identity_binary_policy_digest: Digest::ZERO,
        safety_actuator_identity_binary_policy_digest: Digest::ZERO,
        required_sentinel_unavailable_fail_closed: true,
        human_attestation_classes: Vec::new(),
        evidence_rule_required: false,
    }
}
