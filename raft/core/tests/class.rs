//! The class "one server": its floors, the root's allowance for agents, and the growth.

use redlatch_journal::development::genesis_at;
use redlatch_journal::founding::on_one_server;
use redlatch_journal::replay::decide_again;
use redlatch_journal::summary::root_act as root_act_text;
use redlatch_types::checkpoint::DeploymentStage;
use redlatch_types::command::RawCommand;
use redlatch_types::limits::ONE_SERVER_LEVEL;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

fn trial() -> Genesis {
    development_genesis()
}

fn founded(genesis: Genesis, allowance: RootAllowance) -> World {
    World::founded_by(&on_one_server(genesis, &[allowance]))
}

fn autonomous_mode() -> ActionPayload {
    ActionPayload::ModeActivate(ModePayload {
        mode: Mode::PolicyAutonomous,
        activates_at: 0,
        gate_receipts_digest: digest("evidence"),
        rollback_plan_digest: digest("rollback"),
    })
}

fn allow_agents(world: &mut World, is_allowed: bool) {
    let mut act = next_root_act(world);
    act.kernel.set_allowance(RootAllowance::AgentsAlone, is_allowed);
    assert_eq!(root_act_text(&act).contains("never act alone"), !is_allowed);
    world.ok(sealed_root_act(world, &act, ROOT));
    world.make_change(reset(&[act.number]));
}

#[test]
fn a_founding_on_one_server_keeps_the_rules_of_production() {
    let mut file_keys = production(trial());
    file_keys.kernel.human_attestation_classes.push(AttestationClass::Software);
    for (case, genesis) in [
        ("a key in a file", file_keys),
        ("a lower level", production(genesis_at(parties(), ONE_SERVER_LEVEL - 1))),
        ("an autonomous mode", trial()),
    ] {
        let command = seal_genesis(&on_one_server(genesis, &[]));
        assert_eq!(World::before_genesis().refused(command), Refusal::BadGenesis, "{case}");
    }
    assert_eq!(on_one_server(production(trial()), &[]).origin().stage, DeploymentStage::OneServer);
}

#[test]
fn persons_decide_on_one_server_unless_the_root_allows_more() {
    let mut world = founded(production(trial()), RootAllowance::ServedPasskeys);
    assert_eq!(world.refused_change(autonomous_mode()), Refusal::KernelFloor);
    allow_agents(&mut world, true);
    world.make_change(autonomous_mode());
    allow_agents(&mut world, false);
    assert_eq!(world.governance().epoch.active_mode, Mode::HumanGated);
    assert_eq!(world.refused_change(autonomous_mode()), Refusal::KernelFloor);
    decide_again(&world.leaves).expect("an auditor must get the same leaves");
}

#[test]
fn three_verifiers_decide_and_claim_only_one_domain() {
    let mut world = founded(trial(), RootAllowance::AgentsAlone);
    let intent = world.freeze_landing(MAIN, NO_COMMIT, 1);
    let by_two = world.authorization(intent, &approvals()[..2]);
    assert_eq!(world.refused(RawCommand::Authorize(Box::new(by_two))), Refusal::InsufficientQuorum);
    world.authorize(intent);
    let mut act = next_root_act(&world);
    act.roster.verifiers[0].failure_domain = id("elsewhere");
    assert_eq!(world.refused(sealed_root_act(&world, &act, ROOT)), Refusal::KernelFloor);
}

#[test]
fn a_growth_needs_new_keys_outside_the_first_server() {
    let world = founded(production(trial()), RootAllowance::ServedPasskeys);
    for (case, act) in [
        ("two old nodes", growth_act(&world, |it| it.roster.nodes[1] = roster_node(2, NodeSeat::Voter))),
        ("old keys in two domains", growth_act(&world, |it| it.roster.verifiers[3].failure_domain = id("d"))),
        ("the old stop path", growth_act(&world, |it| it.roster.actuator.key = key(ACTUATOR).public_key())),
        ("two domains", growth_act(&world, |it| it.roster.verifiers[1].failure_domain = id("b"))),
        ("no mark", growth_act(&world, |it| it.kernel.kernel_id = KernelName::default())),
        (
            "an earlier position",
            growth_act(&world, |it| {
                it.kernel.kernel_id = id::<redlatch_types::Name>("redlatch-kernel-1.grown-at-1").into()
            }),
        ),
    ] {
        assert_eq!(world.state.clone().begin_history(&act).err(), Some(Refusal::KernelFloor), "{case}");
    }
}

#[test]
fn a_growth_keeps_grants_and_mode_and_raises_the_floors_for_good() {
    let mut world = founded(trial(), RootAllowance::AgentsAlone);
    let before = world.governance();
    let size = world.state.size_and_root().size;
    let act = growth_act(&world, |_| {});
    world.state.begin_history(&act).expect("the act must follow");
    let after = world.governance();
    assert_eq!((after.kernel.class(), after.kernel.grown_at()), (OrganismClass::SeparateServers, Some(size)));
    assert_eq!(after.constitution.independence_spec.minimum_failure_domains, 3);
    assert_eq!(after.epoch.active_mode, Mode::PolicyAutonomous);
    assert!(after.grants.keys().eq(before.grants.keys()));

    let mut back = next_root_act(&world);
    back.kernel.set_one_server(&[]);
    back.roster.verifiers.iter_mut().for_each(|it| it.failure_domain = id(ONE_SERVER_DOMAIN));
    let mut unmarked = next_root_act(&world);
    unmarked.kernel.kernel_id = KernelName::default();
    for act in [back, unmarked] {
        assert_eq!(world.refused(sealed_root_act(&world, &act, ROOT)), Refusal::KernelFloor);
    }
    world.ok(sealed_root_act(&world, &next_root_act(&world), ROOT));
}

#[test]
fn a_backup_from_before_the_growth_does_not_lead_back() {
    let mut world = founded(production(trial()), RootAllowance::ServedPasskeys);
    let grown = growth_act(&world, |_| {});
    let recovery = recovery_act(&world, |it| {
        it.history = 2;
        it.last_number = 10 * LAST_NUMBER;
        it.root_acts = grown.record().number;
        it.earlier_acts = vec![grown.envelope().clone()];
    });
    let act = RootAct { previous_kernel_digest: grown.record().kernel.digest(), ..recovery.record().clone() };
    let act = Envelope::sign(*recovery.scope(), &key(ROOT), &act).open().expect("signed");
    assert_eq!(world.state.begin_history(&act).err(), Some(Refusal::KernelFloor));
    recover(&mut world, |_| {}).expect("a restore keeps the class");
}

#[test]
fn a_growth_keeps_the_track_record() {
    let mut world = founded(trial(), RootAllowance::AgentsAlone);
    for runner in MEASURERS {
        world.enrol_as(runner, ActorKind::Runner);
    }
    world.enrol_as("reviewer", ActorKind::Agent);
    world.make_change(world.demotion("agent", Tier::A1));
    world.make_change(rule_change(|it| it.releases.clear()));
    world.land_cases(1..=2);
    let act = growth_act(&world, |_| {});
    world.leaves.extend(world.state.begin_history(&act).expect("the act must follow").leaves);
    let standings = world.ledger().cases.track_records(&world.state.authority);
    let standing = standings.iter().find(|it| it.subject.as_str() == "agent").expect("measured");
    assert_eq!(standing.counts.cases, 2);
}

#[test]
fn separate_servers_keep_their_floors() {
    let mut world = World::new();
    let mut marked = next_root_act(&world);
    marked.kernel.set_one_server(&[RootAllowance::AgentsAlone]);
    marked.roster.verifiers.iter_mut().for_each(|it| it.failure_domain = id(ONE_SERVER_DOMAIN));
    let mut lowered = next_root_act(&world);
    lowered.kernel.minimum_failure_domains = 1;
    for act in [marked, lowered] {
        assert_eq!(world.refused(sealed_root_act(&world, &act, ROOT)), Refusal::KernelFloor);
    }
}
