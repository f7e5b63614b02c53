//! Tests how a follower trusts new rosters: the previous roster must prove each one.

use redlatch_link::follow::FollowerTrust;
use redlatch_types::event::Event;
use redlatch_types::in_force::GovernanceUpdate;
use redlatch_types::policy::Policy;
use redlatch_types::receipt::Receipt;
use redlatch_types::records::*;
use redlatch_types::*;

use crate::parties::{Parties, reserve_port};
use crate::wait_until;
use crate::world::journal::{AGENT, ROOT, World, learner, next_root_act};
use crate::world::{key, policy, receipt};

fn change(world: &mut World, change: RosterPayload) -> Event {
    world.make_change(ActionPayload::RosterChange(Box::new(change)));
    let events = world.events.iter().rev();
    let mut changes = events.filter(|it| matches!(it, Event::RosterChanged { .. }));
    changes.next().unwrap().clone()
}

/// Replaces the nodes n1, n2, n3 by n3, n4, n5 in single steps.
pub(crate) fn replacement_of_nodes() -> [RosterPayload; 6] {
    [
        RosterPayload::Join(learner(4)),
        RosterPayload::Promote(NodeId(4)),
        RosterPayload::Remove(NodeId(1)),
        RosterPayload::Join(learner(5)),
        RosterPayload::Promote(NodeId(5)),
        RosterPayload::Remove(NodeId(2)),
    ]
}

fn replace_nodes_stepwise(world: &mut World) -> Vec<Event> {
    replacement_of_nodes().map(|step| change(world, step)).into()
}

fn genesis(world: &World) -> Genesis {
    let Event::Bootstrapped { genesis, .. } = &world.events[0] else {
        panic!("the first event is the genesis");
    };
    (**genesis).clone()
}

struct Bench {
    world: World,
    genesis: Genesis,
}

impl Bench {
    fn new() -> Bench {
        let world = World::new();
        let genesis = genesis(&world);
        Bench { world, genesis }
    }
    /// The policy file, which names the nodes of the genesis.
    fn configured_policy(&self) -> Policy {
        policy(self.genesis.scope())
    }
    /// The trust of a process at its first start.
    fn first_trust(&self) -> FollowerTrust {
        FollowerTrust::resume(self.configured_policy(), &self.genesis, None).unwrap()
    }
    fn receipt(&self, event: &Event, nodes: &[u8]) -> Receipt {
        receipt(self.genesis.scope(), event, nodes)
    }
    /// Whether the trust takes the event, if these nodes sign it. Each receipt is for position 0 of
    /// its own tree, so the trust must start there again each time.
    fn follow(&self, trust: &mut FollowerTrust, event: &Event, nodes: &[u8]) -> bool {
        match trust.prove(&self.receipt(event, nodes)) {
            Ok(proven) => {
                let mut kept = trust.stored().clone();
                kept.in_force.next = 0;
                *trust = FollowerTrust::resume(trust.policy().clone(), &self.genesis, Some(kept)).unwrap();
                trust.apply(&proven).is_ok()
            }
            Err(_) => false,
        }
    }
    /// Whether the trust accepts a receipt that these nodes sign.
    fn accepts(&self, trust: &FollowerTrust, nodes: &[u8]) -> bool {
        trust.prove(&self.receipt(&self.world.events[1], nodes)).is_ok()
    }
}

#[test]
fn each_roster_is_proven_by_the_previous_one() {
    let mut bench = Bench::new();
    let steps = replace_nodes_stepwise(&mut bench.world);
    let mut trust = bench.first_trust();
    // A new node cannot prove its own roster. A single old node cannot prove it either.
    assert!(!bench.follow(&mut trust, &steps[0], &[3]));
    assert!(bench.follow(&mut trust, &steps[0], &[2, 3]));
    assert!(!bench.follow(&mut trust, &steps[2], &[2, 3]), "a step is missing");
    assert!(bench.follow(&mut trust, &steps[1], &[2, 3]));
    assert!(!bench.accepts(&trust, &[2, 3]), "two of four are not a majority");
    assert!(!bench.follow(&mut trust, &steps[2], &[3, 4]));
    for (step, nodes) in steps[2..].iter().zip([&[2, 3, 4][..], &[3, 4], &[3, 4], &[3, 4, 5]]) {
        assert!(bench.follow(&mut trust, step, nodes), "{nodes:?}");
    }
    // The first nodes are not trusted any more, even by a process that starts with their policy.
    let again = FollowerTrust::resume(bench.configured_policy(), &bench.genesis, Some(trust.stored().clone()));
    for trust in [trust, again.unwrap()] {
        assert!(bench.accepts(&trust, &[4, 5]));
        assert!(!bench.accepts(&trust, &[1, 2]));
        assert!(!bench.accepts(&trust, &[1, 2, 3]));
    }
}

#[test]
fn trusts_a_policy_of_a_later_roster_until_that_roster_is_reached() {
    let mut bench = Bench::new();
    let steps = replace_nodes_stepwise(&mut bench.world);
    let later = bench.configured_policy().with_roster(&bench.world.governance().roster).unwrap();
    let mut trust = FollowerTrust::resume(later.clone(), &bench.genesis, None).unwrap();
    for step in &steps {
        assert!(trust.stored().is_policy_ahead);
        let proven = trust.prove(&bench.receipt(step, &[4, 5])).unwrap();
        let mut kept = trust.stored().clone();
        kept.in_force.next = 0;
        trust = FollowerTrust::resume(later.clone(), &bench.genesis, Some(kept)).unwrap();
        assert_eq!(trust.apply(&proven), Ok(GovernanceUpdate::Roster));
    }
    assert!(!trust.stored().is_policy_ahead);
    assert_eq!(trust.policy(), &later);
    // From now on the policy file is only a starting point, like any old policy.
    let next = change(&mut bench.world, RosterPayload::Join(learner(6)));
    assert!(bench.follow(&mut trust, &next, &[4, 5]));
}

#[test]
fn only_a_root_act_may_replace_all_nodes() {
    let bench = Bench::new();
    let mut act = next_root_act(&bench.world);
    act.roster.nodes = (4..=6).map(learner).collect();
    let nodes = act.roster.nodes.iter_mut();
    nodes.for_each(|it| it.seat = NodeSeat::Voter);
    let acted = |signer: u8| {
        let ground = redlatch_types::event::StopInForce {
            number: StopNumber(1),
            scopes: vec![RedScope::Everything],
            cause: redlatch_types::event::StopCause::RootAct { number: 1 },
        };
        let envelope = Envelope::sign(bench.genesis.scope(), &key(signer), &act);
        Event::RootActed { act: Box::new(act.clone()), stop: Some(ground), envelope }
    };
    let mut trust = bench.first_trust();
    assert!(!bench.follow(&mut trust, &acted(AGENT), &[4, 5]));
    assert!(!bench.follow(&mut trust, &acted(ROOT), &[4]), "one new node is not a majority");
    assert!(bench.follow(&mut trust, &acted(ROOT), &[4, 5]));
    assert_eq!(trust.scope().organism_epoch, 2);
    assert!(bench.accepts(&trust, &[5, 6]));
    assert!(!bench.accepts(&trust, &[1, 2]));
}

#[tokio::test(flavor = "multi_thread")]
async fn both_processes_follow_the_roster_to_new_nodes() {
    let mut parties = Parties::new().await;
    let (sentinel, _) = parties.sentinel("repo:refs/heads/").await;
    parties.cluster.world(|world| {
        replace_nodes_stepwise(world);
    });
    // Nodes of every roster on the way sign the tree heads.
    parties.cluster.set_signers(&[3, 2, 4, 5]);
    // A follower asks the first node of its roster first. Only in the last roster this is n3.
    let read = || parties.cluster.received("read out", 3) > 0;
    wait_until("the sentinel follows the last roster", || async { read() }).await;
    let (actuator, narrowed) = parties.actuator().await;
    wait_until("narrowed", || async { narrowed.is_ready() }).await;
    sentinel.stop().await;
    actuator.stop().await;
    parties.sentinel_disk.crash();
    parties.actuator_disk.crash();
    // No node of the genesis signs tree heads any more.
    parties.cluster.set_signers(&[4, 5]);
    let reds_before = parties.cluster.received("latch_red", 1);
    parties.service = reserve_port();
    let (_sentinel, compared) = parties.sentinel("repo:refs/heads/").await;
    let (_actuator, narrowed) = parties.actuator().await;
    wait_until("ready", || async { compared.is_ready() }).await;
    let intent = parties.cluster.freeze_landing();
    wait_until("green", || async {
        let answer = parties.evaluate(intent).await;
        answer.is_ok_and(|it| it.verdict == VerdictKind::Green)
    })
    .await;
    parties.raise(1, RedScope::Everything).await.unwrap();
    wait_until("closed", || async {
        let outbox = parties.outbox().await;
        outbox.is_ok_and(|it| it.entries.is_empty() && it.head == 1)
    })
    .await;
    wait_until("narrowed again", || async { narrowed.is_ready() }).await;
    assert_eq!(parties.cluster.count("safety_terminal"), 1);
    assert_eq!(parties.cluster.received("latch_red", 1), reds_before, "a removed node must get no RED");
    for node in 3..=5 {
        assert!(parties.cluster.received("latch_red", node) > 0, "n{node}");
    }
}

#[test]
fn a_follower_keeps_the_origin_of_the_growth_after_a_restart() {
    use redlatch_types::checkpoint::DeploymentStage;
    use redlatch_types::in_force::{HistoryStart, NewHistory};
    let genesis = redlatch_journal::founding::on_one_server(redlatch_kit::production_genesis(), &[]);
    let configured = Policy::of(&genesis.origin(), &genesis.roster).unwrap();
    let first = FollowerTrust::resume(configured.clone(), &genesis, None).unwrap();
    let mut act = redlatch_kit::recovery_act(&redlatch_kit::World::new(), |_| {}).record().clone();
    act.grow();
    let mut in_force = first.in_force().clone();
    in_force.kernel = act.kernel;
    let recovery = act.recovery.unwrap();
    let stage = DeploymentStage::Grown(recovery.kept.size);
    let start = HistoryStart { recovery, sentinel: genesis.roster.sentinel.key, latch_gaps: Default::default() };
    let grown = first.in_history(NewHistory { start, in_force }).unwrap();
    assert_eq!(grown.policy().origin().stage, stage);
    assert_eq!(FollowerTrust::resume(configured, &genesis, Some(grown.stored().clone())).unwrap(), grown);
}
