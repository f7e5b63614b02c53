//! The hosts that the checks of a run have asked for.

use redlatch_types::limits::CHECK_HOSTS_MAX;

use super::runs::failure;
use super::*;

fn traffic(contacted: &str, refused: usize) -> HostTraffic {
    let refused = (0..refused).map(|it| id(&format!("host{it}"))).collect();
    HostTraffic { contacted: [id(contacted)].into(), refused, is_cut: false }
}

/// Requests the check, and returns its report.
fn report(world: &mut World, commit: u8, verdict: GateVerdict, traffic: HostTraffic) -> RawCommand {
    let proposal = world.run_proposal(commit);
    let request = world.request_check(&proposal);
    world.ok(request);
    RawCommand::ReportCheck(world.check_receipt(&proposal, RUNNER, |it| {
        it.verdict_and_findings.verdict = verdict;
        it.check.as_mut().unwrap().traffic = Some(Box::new(traffic));
    }))
}

#[test]
fn only_the_checks_of_a_run_add_to_the_privacy_receipt_also_after_its_end() {
    for (verdict, is_late) in [(GateVerdict::Passed, false), (GateVerdict::Failed, false), (GateVerdict::Failed, true)]
    {
        let mut world = World::awaiting_check_with_host();
        let commit = world.run_commit();
        let own = report(&mut world, commit, verdict, traffic("listed", 1));
        let other = report(&mut world, 99, verdict, traffic("listed", CHECK_HOSTS_MAX));
        world.ok(other);
        if is_late {
            world.report_as("worker", failure(RunEnd::Refused)).unwrap();
        }
        world.ok(own);
        assert_eq!(world.mission(WORK).work.usage.traffic, traffic("listed", 1));
        assert_replays(&world);
    }
}

#[test]
fn refuses_traffic_outside_the_terms() {
    for traffic in [traffic("unlisted", 0), traffic("listed", CHECK_HOSTS_MAX + 1), HostTraffic::default()] {
        let mut world = World::awaiting_check_with_host();
        let command = report(&mut world, 99, GateVerdict::Passed, traffic);
        assert_eq!(world.apply(command).reply.err(), Some(Refusal::StaleScope));
    }
}
