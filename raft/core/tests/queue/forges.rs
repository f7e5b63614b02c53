//! Rules 9 and 10: a relay asks for the accounts of its forge, and reports their approvals.

use super::*;

/// The account that asks as `agent`. All others ask in its name too, but without its grant.
const MAPPED: u64 = 12;

fn set_rules(world: &mut World, mapped_to: &str, approvals: u32) {
    let (accounts, others) = (vec![(MAPPED, id(mapped_to))], Some(id("agent")));
    let rules = PullRequestRules { repository: id("repo"), accounts, others, approvals };
    world.make_change(world.amendment(|it| it.forges = vec![rules]));
}

pub(super) fn relayed(approvals: u32) -> World {
    let mut world = World::with_queue();
    world.ok(world.gate_report(&GateReport { is_relay: true, ..GateReport::first(id("repo")) }, GATE));
    set_rules(&mut world, "agent", approvals);
    world
}

pub(super) fn for_account(account_id: u64, subject: &str, is_mapped: bool) -> impl Fn(&mut LandingRequest) {
    move |it| {
        let (account, subject_id) = (Text::lossy("ann"), id(subject));
        it.asker = Some(ForgeRequester {
            account_id,
            account,
            message: None,
            subject_id,
            is_mapped,
            asked_at: 1,
            order_id: 1,
        });
        it.pull_request = Some(PullRequestLink { number: 1, head: it.land.new.clone() });
    }
}

#[test]
fn a_mapped_account_uses_its_grant_and_persons_decide_for_any_other() {
    for (account, is_mapped) in [(MAPPED, true), (13, false)] {
        let mut world = relayed(0);
        let request = world.ask_with("gate", 2, for_account(account, "agent", is_mapped)).unwrap();
        if !is_mapped {
            // The account may belong to Alice, so Bob must approve too.
            world.carry_to(request, "persons");
            world.carry(request).unwrap();
            let (review, mut bob) = (world.intent_of(request), bob());
            assert_eq!(world.step_of(request), Some(QueueStep::Persons { intent: review, persons: vec![id("bob")] }));
            let challenge = world.challenge(review, &bob);
            world.ok(record(&world.approve(challenge, &mut bob)));
        }
        assert!(!world.carry_to(request, "prepare").contains("persons"));
        let intent = world.intent(world.intent_of(request));
        assert_eq!((intent.caller_subject_id.as_str(), intent.applicable_grant_id.is_some()), ("agent", is_mapped));
        let summary = redlatch_journal::summary::summary(&intent, &intent.digest());
        assert!(summary.contains(&format!("asked by: forge account {account} (ann)")), "{summary}");
        world.carry_to(request, "landed");
        assert_replays(&world);
    }
}

#[test]
fn only_the_relay_asks_for_an_account_and_only_as_persons_have_decided() {
    let mut world = relayed(0);
    for (signer, account, subject, is_mapped) in [
        (UNGRANTED, MAPPED, "agent", true),
        ("gate", 13, "agent", true),
        ("gate", MAPPED, "worker", true),
        ("gate", MAPPED, "agent", false),
    ] {
        assert_eq!(world.ask_with(signer, 2, for_account(account, subject, is_mapped)), Err(Refusal::Unauthorized));
    }
    let extras: [fn(&mut LandingRequest); 2] = [|it| it.land.new = object(9), |it| it.waived_checks = vec![id("test")]];
    for extra in extras {
        let asked = world.ask_with("gate", 2, |it| {
            for_account(MAPPED, "agent", true)(it);
            extra(it);
        });
        assert_eq!(asked, Err(Refusal::NotSupported));
    }
    let mut with_hooks = World::with_queue();
    set_rules(&mut with_hooks, "agent", 0);
    assert_eq!(with_hooks.ask_with("gate", 2, for_account(MAPPED, "agent", true)), Err(Refusal::Unauthorized));
}

#[test]
fn the_person_of_an_account_cannot_approve_its_landing() {
    let mut world = relayed(0);
    set_rules(&mut world, "bob", 0);
    world.governance_mut().subjects.get_mut(&id("bob")).unwrap().scopes.push(id("repo"));
    let request = world.ask_with("gate", 2, for_account(MAPPED, "bob", true)).unwrap();
    world.carry_to(request, "persons");
    assert_eq!(
        world.step_of(request),
        Some(QueueStep::Persons { intent: world.intent_of(request), persons: vec![id("alice")] })
    );
}

#[test]
fn a_new_mapping_or_a_stop_of_its_subject_ends_the_request_of_an_account() {
    let mut world = relayed(0);
    let [mapped, other] =
        [MAPPED, 13].map(|it| world.ask_with("gate", 2, for_account(it, "agent", it == MAPPED)).unwrap());
    set_rules(&mut world, "worker", 0);
    assert_eq!([mapped, other].map(|it| world.phase(it)), ["revoked", "list"]);
    world.latch(Outbox::new().red(&world, &id("subject:agent")));
    assert_eq!(world.phase(other), "stopped");
    assert_eq!(world.ask_with("gate", 4, for_account(13, "agent", false)), Err(Refusal::RedLatched));
    assert_replays(&world);
}

#[test]
fn a_request_that_waits_for_approvals_on_the_forge_blocks_no_other() {
    let mut world = relayed(1);
    let [waiting, approved] = [2, 4].map(|it| world.ask_with("gate", it, for_account(MAPPED, "agent", true)).unwrap());
    assert_eq!([waiting, approved].map(|it| world.carry_to(it, "forge")), ["list"; 2]);
    let ready =
        QueueAct::Forge { request_id: approved, observation: ForgeObservation { opened: None, is_ready: true } };
    assert_eq!(world.send("agent", &ready), Err(Refusal::Unauthorized));
    world.send("gate", &ready).unwrap();
    world.carry_to(approved, "landed");
    assert_eq!(world.phase(waiting), "forge");
    world.end_request("gate", waiting, RequestEnd::Withdrawn).unwrap();
    assert_replays(&world);
}
