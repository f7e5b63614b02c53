//! Tests of the cosigner: order, withholding, restarts.

use futures::executor::block_on;
use redlatch_store::{Durability, SimDisk, SimEngine, WriteBatch};
use redlatch_types::SigningKey;
use redlatch_types::chain::TrustedRoster;
use redlatch_types::checkpoint::DeploymentStage;
use redlatch_types::event::Event;
use redlatch_types::in_force::RootInForce;
use redlatch_types::records::{EpochRecord, Mode, NodeSeat, PinnedParty, Roster, RosterNode};
use redlatch_types::tree::Frontier;
use redlatch_types::{
    AutonomyEpoch, Canonical, ConstitutionEpoch, KeyEpoch, Name, NodeId, OrganismId, RosterEpoch, SignatureScope,
    merkle,
};
use std::sync::Arc;

use super::*;
use crate::apply::base::JournalStart;
use crate::apply::machine::StateMachine;
use crate::archive;
use crate::heads::{BadTreeHead, chain};
use crate::log::log_store::LogStore;
use crate::members::rejoined::RejoinRecord;

fn origin() -> Origin {
    Origin { stage: DeploymentStage::Development, organism: OrganismId(Digest::of(b"o")), history: 0 }
}

fn key(node: u64, purpose: u8) -> SigningKey {
    SigningKey::from_seed([u8::try_from(node).expect("small") * 10 + purpose; 32])
}

fn roster(voters: u64) -> Roster {
    let node = |id: u64| RosterNode {
        node_id: NodeId(id),
        name: Name::new(&format!("n{id}")).expect("a name"),
        seat: NodeSeat::Voter,
        log_key: key(id, 1).public_key(),
        cosigner_key: key(id, 2).public_key(),
        record_key: key(id, 3).public_key(),
        admission: None,
        joining: None,
    };
    let party = PinnedParty::new(
        Name::new("party").expect("a name"),
        key(9, 1).public_key(),
        Digest::of(b"b"),
        Digest::of(b"p"),
    );
    Roster {
        roster_epoch: RosterEpoch(1),
        nodes: (1..=voters).map(node).collect(),
        verifiers: vec![],
        sentinel: party.clone(),
        actuator: party,
        builds: Default::default(),
    }
}

fn head_keys(voters: u64) -> TreeHeadKeys {
    TreeHeadKeys::new(origin(), &roster(voters)).expect("keys")
}

fn cosigner(node: u64, engine: SimEngine) -> Cosigner<SimEngine> {
    let keys = NodeSigningKeys {
        log: Arc::new(key(node, 1)),
        cosigner: Arc::new(key(node, 2)),
        record: Arc::new(key(node, 3)),
    };
    let verifiers = head_keys(3);
    let name = origin().cosigner_name(&format!("n{node}")).expect("a name");
    Cosigner::open(node, keys, verifiers, name, Archive::new(engine)).expect("opens")
}

/// A journal of `count` leaves on a new disk, and the unsigned head after each leaf. Another `salt`
/// gives another history.
fn journal(count: u8, salt: u8) -> (SimDisk, SimEngine, Vec<UnsignedTreeHead>) {
    journal_of((0..count).map(|leaf| vec![leaf, salt]))
}

/// A journal of these leaves.
fn journal_of(leaves: impl IntoIterator<Item = Vec<u8>>) -> (SimDisk, SimEngine, Vec<UnsignedTreeHead>) {
    let disk = SimDisk::new();
    let engine = disk.open().expect("opens");
    let mut frontier = Frontier::new();
    let mut tree_heads = Vec::new();
    for bytes in leaves {
        let (first, mut nodes) = (frontier.size(), Vec::new());
        frontier.append(merkle::leaf_hash(&bytes), &mut nodes);
        let mut batch = WriteBatch::new();
        archive::put(&mut batch, first, [bytes], &nodes, []);
        block_on(engine.write(batch, Durability::Synced)).expect("written");
        tree_heads.push(UnsignedTreeHead {
            size: frontier.size(),
            root: frontier.root(),
            state_time_ms: 5_000,
            has_signing_time: false,
            kind: TreeHeadKind::Neutral,
        });
    }
    (disk, engine, tree_heads)
}

fn persist(engine: &SimEngine, signed: &SignedTreeHead) {
    let mut batch = WriteBatch::new();
    put_last_signed(&mut batch, signed);
    block_on(engine.write(batch, Durability::Synced)).expect("written");
}

#[test]
fn a_cosignature_has_the_time_of_signing_from_its_feature_level_on() {
    let (_disk, engine, tree_heads) = journal(1, 0);
    let cosigner = cosigner(1, engine);
    let time_of = |has_signing_time, state_time_ms| {
        let head = UnsignedTreeHead { has_signing_time, state_time_ms, ..tree_heads[0] };
        let signed = cosigner.try_sign(head).expect("signed");
        assert_eq!(head_keys(3).verify(&signed), Ok(()));
        signed.time_ms
    };
    let now = world::now_unix_ms();
    assert_eq!(time_of(false, 5_000), 5_000);
    assert!(time_of(true, 5_000) >= now);
    let later = now + 60 * 60 * 1_000;
    assert_eq!(time_of(true, later), later, "the clock is behind state time");
}

#[test]
fn a_receipt_needs_a_majority() {
    let (_disk, engine, tree_heads) = journal(6, 0);
    let (one, two) = (cosigner(1, engine.clone()), cosigner(2, engine));
    let tree_head = tree_heads[4];
    let own_head = one.try_sign(tree_head).expect("signed");
    one.announce(6, Some(own_head));
    assert_eq!(
        one.receipt(2, RequiredSigners::Nodes).expect("readable"),
        None,
        "one signature of three must not give a receipt"
    );
    let peer_head = two.try_sign(tree_head).expect("signed");
    one.receive(vec![peer_head]);
    let receipt = one.receipt(2, RequiredSigners::Nodes).expect("readable").expect("a majority has signed");
    assert_eq!(receipt.leaf, vec![2, 0]);
    let leaf = merkle::leaf_hash(&receipt.leaf);
    merkle::verify_inclusion(2, 5, &leaf, &receipt.proof.hashes, &tree_head.root).expect("proven");
    assert_eq!(
        one.receipt(5, RequiredSigners::Nodes).expect("readable"),
        None,
        "a leaf above the head must have no receipt"
    );
}

/// In an idle journal no entry follows a change of the roster.
#[test]
fn counts_repeated_heads_by_the_current_roster() {
    let (_disk, engine, tree_heads) = journal(3, 0);
    let (one, two) = (cosigner(1, engine.clone()), cosigner(2, engine));
    let own_head = one.try_sign(tree_heads[2]).expect("signed");
    one.announce(3, Some(own_head));
    let peer_head = two.try_sign(tree_heads[2]).expect("signed");
    one.receive(vec![peer_head.clone()]);
    assert!(one.cosigned().is_some(), "two of three are a majority");
    one.follow(head_keys(5));
    one.receive(vec![peer_head.clone()]);
    assert_eq!(one.cosigned(), None, "two of five are no majority");
    one.follow(head_keys(3));
    one.receive(vec![peer_head]);
    assert!(one.cosigned().is_some(), "two of three are a majority again");
}

#[test]
fn refuses_a_witnessed_head_without_witnesses() {
    let (_disk, engine, tree_heads) = journal(6, 0);
    let (one, two) = (cosigner(1, engine.clone()), cosigner(2, engine));
    let own_head = one.try_sign(tree_heads[4]).expect("signed");
    one.announce(6, Some(own_head));
    let peer_head = two.try_sign(tree_heads[4]).expect("signed");
    one.receive(vec![peer_head]);
    let head = one.cosigned().expect("a majority has signed");
    assert_eq!(one.receive_witnessed(&head.note), Err(BadTreeHead::Signature));
    assert_eq!(one.witnessed(), None);
}

/// Otherwise each node would send the same heads to all others after every COMMIT.
#[test]
fn only_the_leader_of_a_positive_entry_asks_for_its_head() {
    let (_disk, engine, _) = journal(1, 0);
    let one = cosigner(1, engine);
    one.expect_witnesses(1, 2);
    assert!(!one.is_tree_head_awaited(), "node 2 leads and asks");
    assert_eq!(*one.watch_witness_demand().borrow(), 1);
    one.expect_witnesses(2, 1);
    assert!(one.is_tree_head_awaited());
    assert_eq!(*one.watch_witness_demand().borrow(), 2);
}

#[test]
fn a_receipt_that_needs_witnesses_asks_for_a_head_on_every_node() {
    let (_disk, engine, _) = journal(1, 0);
    let one = cosigner(1, engine);
    one.expect_witnesses(1, 2);
    one.needs_witnesses(1);
    assert!(one.is_tree_head_awaited());
}

#[test]
fn never_signs_a_lower_head() {
    let (_disk, engine, tree_heads) = journal(6, 0);
    let one = cosigner(1, engine);
    assert!(one.try_sign(tree_heads[4]).is_some());
    assert!(one.try_sign(tree_heads[2]).is_none());
    assert!(one.try_sign(tree_heads[4]).is_some(), "signing the same head again must be allowed");
    assert!(one.try_sign(tree_heads[5]).is_some());
}

#[test]
fn signs_nothing_after_a_restart_until_the_tree_has_caught_up() {
    let (_disk, engine, tree_heads) = journal(6, 0);
    let signed = cosigner(1, engine.clone()).try_sign(tree_heads[4]).expect("signed");
    persist(&engine, &signed);
    let restarted = cosigner(1, engine);
    assert!(restarted.try_sign(tree_heads[2]).is_none(), "a smaller tree must wait");
    assert_eq!(restarted.fork(), None, "a smaller tree is no fork");
    assert!(restarted.try_sign(tree_heads[4]).is_some());
    assert!(restarted.try_sign(tree_heads[5]).is_some());
}

/// The sentinel gets a head of each history.
#[test]
fn proves_a_fork_once_it_has_a_head_of_its_own_tree() {
    let (_disk, engine, tree_heads) = journal(6, 0);
    let (_other_disk, other, other_heads) = journal(6, 1);
    let (one, liar) = (cosigner(1, engine.clone()), cosigner(2, other));
    one.announce(6, None);
    assert_eq!(one.contradiction(), None);
    let foreign = liar.try_sign(other_heads[3]).expect("signed");
    one.receive(vec![foreign.clone()]);
    assert!(one.fork().is_some());
    assert_eq!(one.contradiction(), None, "a node that has signed nothing has no proof yet");
    let peers = [2, 3].map(|node| cosigner(node, engine.clone()));
    let heads = peers.iter().map(|it| it.try_sign(tree_heads[4]));
    let heads = heads.map(|it| it.expect("signed"));
    one.receive(heads.collect());
    let ForkEvidence { other: found, own: own_head } =
        one.contradiction().expect("the heads of its peers must complete the proof");
    let text = |size, root: &Digest| head_keys(3).text(size, root);
    assert_eq!(found.text(), text(foreign.size, &foreign.root));
    assert_eq!(own_head.text(), text(tree_heads[4].size, &tree_heads[4].root));
}

#[test]
fn signs_nothing_if_the_journal_differs_from_the_signed_one() {
    let (_disk, engine, tree_heads) = journal(6, 0);
    let signed = cosigner(1, engine).try_sign(tree_heads[4]).expect("signed");
    let (_other_disk, other, other_heads) = journal(6, 1);
    persist(&other, &signed);
    let restarted = cosigner(1, other);
    assert!(restarted.try_sign(other_heads[5]).is_none());
    assert!(restarted.fork().is_some());
    assert!(restarted.try_sign(other_heads[5]).is_none(), "the node must never sign again");
}

#[test]
fn a_held_red_withholds_positive_markers_until_a_stop() {
    let (_disk, engine, tree_heads) = journal(6, 0);
    let one = cosigner(1, engine);
    let tree_head_of = |at: usize, kind| UnsignedTreeHead { kind, ..tree_heads[at] };
    one.set_withhold_reason(WithholdReason::RedHeld);
    assert!(one.try_sign(tree_head_of(0, TreeHeadKind::Neutral)).is_some(), "a neutral head must be signed");
    assert!(one.try_sign(tree_head_of(1, TreeHeadKind::Positive)).is_none());
    assert!(
        one.try_sign(tree_head_of(2, TreeHeadKind::Neutral)).is_none(),
        "a head above the withheld marker must be withheld too"
    );
    assert!(one.try_sign(tree_head_of(3, TreeHeadKind::Stop)).is_some(), "the head of a stop must be signed");
    assert!(one.try_sign(tree_head_of(4, TreeHeadKind::Positive)).is_none());
    let lifted = one.set_withhold_reason(WithholdReason::None).expect("the withheld head");
    assert_eq!(lifted.size, 5);
}

/// The epoch of an amendment permits something, although a stop publishes the same kind of record.
#[test]
fn an_amendment_does_not_release_withheld_heads() {
    let published = |safety_state| Event::EpochPublished {
        record: Box::new(EpochRecord {
            autonomy_epoch: AutonomyEpoch(2),
            active_mode: Mode::HumanGated,
            activation_receipt_id: Digest::ZERO,
            grants_digest: Digest::ZERO,
            issuance_frozen: false,
            constitution_epoch: ConstitutionEpoch(1),
            quorum_key_epoch: KeyEpoch(1),
            constitution_digest: Digest::ZERO,
            effective_at: 0,
            safety_state,
        }),
    };
    let kind = |safety_state| TreeHeadKind::of(&[published(safety_state)]);
    assert_eq!(kind(SafetyState::Stopped), TreeHeadKind::Stop);
    assert_eq!(kind(SafetyState::Normal), TreeHeadKind::Neutral);
}

/// A reader that knows only the earlier nodes needs this head to learn of the new ones.
#[test]
fn a_hold_never_withholds_a_changed_roster() {
    let changed = Event::RosterChanged { roster: Box::new(roster(3)) };
    assert_eq!(TreeHeadKind::of(&[changed]), TreeHeadKind::Stop);
}

#[test]
fn a_fork_by_a_peer_stops_all_signing() {
    let (_disk, engine, tree_heads) = journal(6, 0);
    let (_other_disk, other, other_heads) = journal(6, 1);
    let one = cosigner(1, engine);
    let own_head = one.try_sign(tree_heads[3]).expect("signed");
    one.announce(6, Some(own_head));
    let forked = cosigner(2, other).try_sign(other_heads[3]).expect("signed");
    one.receive(vec![forked.clone()]);
    assert_eq!(one.fork().map(|fork| *fork.found), Some(forked));
    assert!(one.try_sign(tree_heads[5]).is_none());
}

#[test]
fn a_node_without_a_vote_signs_no_heads() {
    let (_disk, engine, tree_heads) = journal(6, 0);
    let one = cosigner(1, engine);
    one.set_withhold_reason(WithholdReason::RedHeld);
    let positive = UnsignedTreeHead { kind: TreeHeadKind::Positive, ..tree_heads[1] };
    assert!(one.try_sign(positive).is_none());
    one.lose_vote();
    assert!(one.set_withhold_reason(WithholdReason::None).is_none(), "the withheld head must be forgotten");
    assert!(one.try_sign(tree_heads[3]).is_some(), "a node that has its vote back must sign");
}

/// Trust in the first roster, which has three voters.
fn trusted_roster() -> TrustedRoster {
    let root = RootInForce {
        scope: SignatureScope { organism_id: origin().organism, organism_epoch: 1 },
        key: key(9, 9).public_key(),
        kernel_digest: Digest::ZERO,
        acts: 0,
        roster_epoch: RosterEpoch(1),
    };
    TrustedRoster::of_roster(origin(), roster(3), root).expect("a valid policy")
}

#[test]
fn a_peer_without_new_links_causes_no_fsync() {
    let (disk, engine, _) = journal(0, 0);
    let log_store = LogStore::open(engine.clone()).expect("a new log");
    let rejoined = Arc::new(RejoinRecord::open(engine.clone()).expect("readable"));
    let cosigner = Arc::new(cosigner(1, engine));
    let journal_start = JournalStart::of_genesis(trusted_roster());
    let opening = StateMachine::open(&log_store, NodeId(1), journal_start, cosigner, rejoined);
    let machine = block_on(opening).expect("an empty journal");
    let syncs = disk.syncs();
    block_on(machine.store_peer_links(Vec::new())).expect("readable");
    assert_eq!(disk.syncs(), syncs);
}

#[test]
fn takes_only_links_up_to_the_applied_roster() {
    let changed = |epoch| {
        let next = Roster { roster_epoch: RosterEpoch(epoch), ..roster(3) };
        Event::RosterChanged { roster: Box::new(next) }.to_canonical()
    };
    let (_disk, engine, tree_heads) = journal_of((2..=4).map(changed));
    let (one, two) = (cosigner(1, engine.clone()), cosigner(2, engine));
    let own_head = one.try_sign(tree_heads[2]).expect("signed");
    one.announce(3, Some(own_head));
    let peer_head = two.try_sign(tree_heads[2]).expect("signed");
    one.receive(vec![peer_head]);
    let link = |at| one.receipt(at, RequiredSigners::Nodes).expect("readable").expect("a majority has signed");
    let accepted_epochs = |applied, links: Vec<Receipt>| {
        let links = chain::links_after(trusted_roster(), RosterEpoch(applied), links);
        links.iter().map(|(epoch, _)| epoch.0).collect::<Vec<_>>()
    };
    let all = || (0..3).map(link).collect::<Vec<_>>();
    assert_eq!(accepted_epochs(4, all()), [2, 3, 4]);
    assert_eq!(accepted_epochs(3, all()), [2, 3]);
    assert_eq!(accepted_epochs(1, all()), [0; 0]);
    // A missing link ends the chain. Another link before the chain does not.
    assert_eq!(accepted_epochs(4, vec![link(0), link(2)]), [2]);
    assert_eq!(accepted_epochs(4, vec![link(2), link(0), link(1)]), [2, 3]);
}

#[cfg(not(madsim))]
mod in_a_token {
    use redlatch_kit::token::Token;

    use super::*;

    /// A cosigner that has deferred a head of each of these kinds.
    fn deferring(token: &Token, kinds: &[TreeHeadKind]) -> (Arc<Cosigner<SimEngine>>, Vec<UnsignedTreeHead>) {
        let (_disk, engine, heads) = journal(8, 0);
        let mut one = cosigner(1, engine);
        one.keys.log = Arc::new(token.holding(key(1, 1)));
        for (head, kind) in heads.iter().zip(kinds) {
            assert!(one.try_sign(UnsignedTreeHead { kind: *kind, ..*head }).is_none());
        }
        assert_eq!(token.calls(), 0, "apply must not call the token");
        (Arc::new(one), heads)
    }

    async fn signed_next(cosigner: &Arc<Cosigner<SimEngine>>) -> u64 {
        cosigner.sign_next_queued().await.expect("stored");
        *cosigner.signed.borrow()
    }

    #[tokio::test]
    async fn signs_a_written_stop_first_when_the_token_returns() {
        let token = Token::default();
        let (one, heads) =
            deferring(&token, &[TreeHeadKind::Positive, TreeHeadKind::Stop, TreeHeadKind::Stop, TreeHeadKind::Neutral]);
        assert_eq!(signed_next(&one).await, 0, "no leaf is written");
        one.announce(4, None);
        token.set_removed(true);
        assert_eq!(signed_next(&one).await, 0);
        assert!(one.key_fault().is_some());
        token.set_removed(false);
        for size in 2..=4 {
            assert_eq!(signed_next(&one).await, size);
        }
        assert!(one.recent(0).iter().all(|it| one.keys().verify(it).is_ok()));
        assert!(cosigner(1, one.archive.engine().clone()).try_sign(heads[2]).is_none(), "the head is stored");
    }

    #[tokio::test]
    async fn a_red_withholds_the_heads_that_already_wait() {
        let (one, _) =
            deferring(&Token::default(), &[TreeHeadKind::Neutral, TreeHeadKind::Positive, TreeHeadKind::Neutral]);
        one.announce(3, None);
        one.set_withhold_reason(WithholdReason::RedHeld);
        assert_eq!([signed_next(&one).await, signed_next(&one).await], [1, 1]);
        one.set_withhold_reason(WithholdReason::None);
        assert!(signed_next(&one).await > 1);
    }

    #[tokio::test]
    async fn a_second_red_withholds_the_head_that_waited_for_the_first() {
        let (one, heads) = deferring(&Token::default(), &[]);
        one.set_withhold_reason(WithholdReason::RedHeld);
        for (head, kind) in heads.iter().zip([TreeHeadKind::Positive, TreeHeadKind::Neutral]) {
            one.try_sign(UnsignedTreeHead { kind, ..*head });
        }
        one.announce(2, None);
        one.set_withhold_reason(WithholdReason::None);
        one.set_withhold_reason(WithholdReason::RedHeld);
        assert_eq!(signed_next(&one).await, 0);
        one.set_withhold_reason(WithholdReason::None);
        assert_eq!(signed_next(&one).await, 2);
    }

    #[tokio::test]
    async fn skips_to_the_lowest_root_and_signs_nothing_without_a_vote() {
        let (one, heads) = deferring(&Token::default(), &[TreeHeadKind::Neutral; 6]);
        one.announce(8, None);
        let lowest = heads[..6].iter().min_by_key(|it| it.root).expect("a head").size;
        assert_eq!(signed_next(&one).await, lowest);
        one.try_sign(heads[6]);
        one.lose_vote();
        assert_eq!(signed_next(&one).await, lowest);
    }
}
