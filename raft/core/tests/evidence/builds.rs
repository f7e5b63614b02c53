//! The roster's lists of builds.

use super::*;

fn of_nodes(builds: &[u8]) -> AllowedBuilds {
    AllowedBuilds { nodes: builds.iter().map(|it| Digest([*it; 32])).collect(), ..AllowedBuilds::default() }
}

fn of_services(builds: &[u8]) -> AllowedBuilds {
    AllowedBuilds { services: of_nodes(builds).nodes, ..AllowedBuilds::default() }
}

fn listing(builds: &[u8]) -> ActionPayload {
    ActionPayload::RosterChange(Box::new(RosterPayload::Builds(of_nodes(builds))))
}

#[test]
fn persons_list_builds_and_the_quorum_keeps_its_key() {
    let mut world = World::new();
    for invalid in [&[][..], &[2, 1], &[1, 1]] {
        assert_eq!(world.refused_change(listing(invalid)), Refusal::KernelFloor);
    }
    let with_grant = ActionProposal { applicable_grant_id: Some(world.grant("agent")), ..world.change(listing(&[1])) };
    assert_eq!(world.freeze_as("agent", &with_grant), Err(Refusal::WrongVariant));
    let intent = world.freeze_change(listing(&[1]));
    assert_says(&world, intent, &format!("build of a node: {}", Digest([1; 32])));
    world.make_change(listing(&[1, 2]));
    world.land(MAIN, NO_COMMIT, 1);
    world.make_change(ActionPayload::VerifierSetChange(world.governance().roster.verifiers));
    assert_eq!(world.governance().roster.builds, of_nodes(&[1, 2]));
    world.make_change(listing(&[]));
    assert_replays(&world);
}

#[test]
fn a_genesis_lists_builds_in_ascending_order() {
    for (builds, is_accepted) in [(of_nodes(&[1, 2]), true), (of_nodes(&[2, 1]), false), (of_services(&[2, 1]), false)]
    {
        let mut genesis = development_genesis();
        genesis.roster.builds = builds;
        assert_eq!(World::before_genesis().apply(seal_genesis(&genesis)).reply.is_ok(), is_accepted);
    }
}

#[test]
fn a_recovery_can_list_builds_from_their_level_on() {
    for (level, builds, is_accepted) in [
        (EVIDENCE_LEVEL, of_nodes(&[1, 2]), true),
        (EVIDENCE_LEVEL, of_nodes(&[2, 1]), false),
        (EVIDENCE_LEVEL - 1, of_nodes(&[1, 2]), false),
        (SERVICE_BUILDS_LEVEL, of_services(&[1, 2]), true),
        (SERVICE_BUILDS_LEVEL, of_services(&[2, 1]), false),
        (SERVICE_BUILDS_LEVEL - 1, of_services(&[1, 2]), false),
        (LATEST_LEVEL, of_services(&[1, 2]), true),
        (LATEST_LEVEL, of_services(&[2, 1]), false),
    ] {
        let mut world = World::at_level(level);
        let plain = recovery_act(&world, |_| {});
        let mut act = plain.record().clone();
        act.roster.builds = builds.clone();
        let act = Envelope::sign(*plain.scope(), &key(ROOT), &act).open().unwrap();
        assert_eq!(world.state.begin_history(&act).is_ok(), is_accepted, "{level} {builds:?}");
    }
}

#[test]
fn the_root_reads_that_an_unknown_boot_policy_allows_unlisted_builds() {
    let mut act = next_root_act(&World::new());
    act.kernel.verified_boot_policy_digest = digest("another policy");
    assert!(redlatch_journal::summary::root_act(&act).contains("(allows unlisted builds)"));
}
