//! Tests of the report and of the audit, on journals without nodes.

use redlatch_kit::{MAIN, MEASURERS, NO_COMMIT, World};
use redlatch_types::records::{Mode, ReviewVerdict, Tier};

use super::report;
use crate::answer::AutonomyRow;
use crate::progress::Reporter;
use crate::snapshot::{tests::saved, verify};

fn standing(world: &World, subject: &str) -> AutonomyRow {
    let all = report(&world.ledger()).expect("a rule").standings;
    all.into_iter().find(|it| it.subject == subject).expect("measured")
}

#[test]
fn names_a_next_command_only_if_the_numbers_allow_it() {
    let mut world = World::with_rule(|_| {});
    world.land_cases(1..=2);
    let early = standing(&world, "agent");
    assert_eq!(early.missing, ["1 more case without an error"]);
    assert_eq!((early.upper_bound.as_str(), early.next), ("77.6394%", None));

    let cases = world.land_cases(3..=6);
    world.measure("agent");
    for tier in [Tier::A2, Tier::A3] {
        let ready = standing(&world, "agent");
        assert!(ready.proven && !ready.acts_alone);
        assert_eq!(ready.next.as_deref(), Some("redlatch propose grant promote --replaces agent"));
        world.make_change(world.promotion_to(tier));
    }
    world.land(MAIN, NO_COMMIT, 7);
    let alone = standing(&world, "agent");
    assert_eq!(alone.summary, "acts alone in its canary (1 left)");
    assert_eq!((alone.cases.0, alone.recent.0, alone.next), (6, 7, None));
    assert_eq!(standing(&world, "other").cases.0, 0);

    world.mark_wrong(cases[0]);
    let closed = standing(&world, "agent");
    assert!(!closed.acts_alone && closed.summary.contains("an error has closed the canary"), "{closed:?}");
    assert_eq!(closed.next.as_deref(), Some("redlatch propose grant renew agent"));

    cases[1..].iter().for_each(|it| world.mark_wrong(*it));
    let hints = report(&world.ledger()).expect("a rule").hints;
    assert!(hints[0].starts_with("agent has too many errors"), "{hints:?}");
}

#[test]
fn says_what_the_next_tier_lacks() {
    let mut world = World::with_rule(|_| {});
    world.land_cases(1..=2);
    let early = standing(&world, "agent");
    assert_eq!(early.next_tier.as_deref(), Some("A2"));
    assert_eq!(early.next_tier_lacks, ["agent needs 1 more case without an error for land on repo:refs/heads/"]);

    world.land_cases([3]);
    world.measure("agent");
    for tier in [Tier::A2, Tier::A3] {
        assert_eq!(standing(&world, "agent").next_tier_lacks, [""; 0]);
        world.make_change(world.promotion_to(tier));
    }
    let alone = standing(&world, "agent");
    assert_eq!((alone.proven, alone.next_tier.as_deref()), (true, Some("A4")));
    let lacks = alone.next_tier_lacks.join("; ");
    assert!(lacks.contains("a record for release_promote") && lacks.contains("block of high risk"), "{lacks}");
}

#[test]
fn a_proven_agent_on_one_server_waits_for_the_root() {
    let mut world = World::with_rule(|_| {});
    world.land_cases(1..=6);
    world.measure("agent");
    for tier in [Tier::A2, Tier::A3] {
        world.make_change(world.promotion_to(tier));
    }
    let mut ledger = world.ledger();
    let governance = ledger.state.authority.governance.as_mut().expect("a genesis");
    governance.kernel.set_one_server(&[]);
    governance.epoch.active_mode = Mode::HumanGated;
    let all = report(&ledger).expect("a rule").standings;
    let waiting = all.into_iter().find(|it| it.subject == "agent").expect("measured");
    assert_eq!(waiting.summary, "does not act alone: the root has not allowed that on one server");
    assert!(waiting.next.is_some_and(|it| it.contains("root draft --allow agents-alone")));
}

#[test]
fn a_reviewer_needs_hidden_verdicts_and_approvals() {
    let shown = standing(&World::with_rule(|it| it.hides_verdicts = false), "reviewer");
    assert_eq!(shown.next.as_deref(), Some("redlatch propose evidence --hide-verdicts"));

    let mut world = World::with_rule(|_| {});
    for commit in 1..=3 {
        world.land_judged(&world.case_proposal(commit), ReviewVerdict::Reject);
    }
    let strict = standing(&world, "reviewer");
    assert_eq!((strict.cases.0, strict.upper_bound.as_str()), (3, "100%"));
    assert_eq!(strict.missing, ["3 more approvals without an error"]);
}

#[test]
fn an_audit_finds_two_runners_that_agree_on_false_numbers() {
    let audit = |world: &World| verify(saved(world).0.path(), &Reporter::default()).expect("a good backup").answer;
    let mut world = World::with_rule(|_| {});
    world.land_cases(1..=2);
    world.measure("agent");
    let honest = audit(&world);
    assert_eq!((honest.measurements.0, honest.audit_failure()), (2, None));

    let mut inflated = world.request_measurement(&world.cohort("agent"));
    inflated.counts[0].cases += 1;
    let position = world.leaves.len();
    for runner in MEASURERS {
        world.report_measurement(runner, &inflated).expect("recorded");
    }
    let found = audit(&world);
    assert_eq!((found.measurements.0, found.false_measurements.len()), (4, 2));
    let text = found.audit_failure().expect("false").text;
    assert!(text.starts_with(&format!("leaf {position}: the measurement of runner ")), "{text}");
    assert!(report(&world.ledger()).expect("a rule").hints[0].contains("does not follow"));
}
