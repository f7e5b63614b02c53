//! Rules 1, 2 and 4: the gate has no authority of its own, and lands the requested commit once.

use super::*;

#[test]
fn the_intent_names_the_request_and_spends_the_agents_grant() {
    let mut world = World::with_queue();
    let request = world.ask("worker", 2);
    assert_eq!(world.carry_to(request, "authorize"), "list build request_check checks freeze");
    let (intent, requested) = (world.intent(world.intent_of(request)), world.entry(request).requested());
    assert_eq!((intent.proposer_subject_id, intent.applicable_grant_id), (id("worker"), Some(world.grant("worker"))));
    assert_eq!(intent.request.as_deref(), Some(&requested));
    let job = world.state.authority.checks.values().find(|it| it.requester == id("worker")).unwrap();
    assert_eq!(job.queued, Some((id("gate"), requested)));
    assert_eq!(world.carry_to(request, "landed"), "authorize prepare commit claim outcome");
    assert_eq!((world.main_head(), world.held_grant("worker").committed), (BASE + 2, 1));
}

#[test]
fn the_gate_lands_nothing_beyond_the_agents_grant_and_budget() {
    let mut world = World::with_queue();
    let grant = world.grant("worker");
    world.governance_mut().grants.get_mut(&grant).unwrap().committed = world.held_grant("worker").grant.budget;
    let [ungranted, spent] = [(UNGRANTED, 2), ("worker", 4)]
        .map(|(agent, change)| world.ask_with(agent, change, |it| it.asks_persons = false).unwrap());
    world.carry_to(ungranted, "refused");
    assert_eq!(world.end_of(ungranted).refusal, Some(Refusal::Unauthorized));
    world.carry_to(spent, "authorize");
    assert_eq!(world.carry(spent), Err(Refusal::BudgetExceeded));
}

#[test]
fn refuses_malformed_and_unauthorized_requests() {
    type Change = fn(&mut LandingRequest);
    let mut world = World::with_queue();
    let cases: [(Change, Refusal); 11] = [
        (|it| it.executor_subject_id = id("worker"), Refusal::Unauthorized),
        (|it| it.land.resource.repository = id("elsewhere"), Refusal::Unauthorized),
        (|it| it.land.new = Bytes(vec![2]), Refusal::UnlandableCandidate),
        (|it| it.land.new = object(BASE), Refusal::UnlandableCandidate),
        (|it| it.land.old = Bytes::default(), Refusal::UnlandableCandidate),
        (|it| it.evidence = vec![Digest::ZERO], Refusal::NotSupported),
        (|it| it.waived_checks = vec![id("unit"); 2], Refusal::NotCanonical),
        (|it| it.waived_checks = vec![id("unit"); CHECK_LISTED_MAX + 1], Refusal::LimitExceeded),
        (|it| it.expires_at -= DAY_MS, Refusal::Expired),
        (|it| it.expires_at += REQUEST_TTL_MS_MAX - DAY_MS + 1, Refusal::TimeStale),
        (|it| it.mission_id = Some(WORK.id()), Refusal::UnknownMission),
    ];
    for (index, (change, refusal)) in cases.into_iter().enumerate() {
        assert_eq!(world.ask_with("agent", 2, change), Err(refusal), "case {index}");
    }
    for subject in ["gate", "runner"] {
        assert_eq!(world.ask_with(subject, 2, |_| {}), Err(Refusal::Unauthorized));
    }
}

#[test]
fn a_repeat_finds_the_first_request_and_extends_it_to_at_most_seven_days() {
    let mut world = World::with_queue();
    let (first, start) = (world.ask("agent", 2), world.now());
    world.carry_to(first, "checks");
    world.pass_seconds(1);
    for (asked, expected) in [(MINUTE, DAY_MS), (REQUEST_TTL_MS_MAX + 1, REQUEST_TTL_MS_MAX)] {
        assert_eq!(world.ask_with("agent", 2, |it| it.expires_at = start + asked), Ok(first));
        assert_eq!(world.entry(first).request.expires_at, start + expected);
    }
    assert_eq!(world.phase(first), "checks");
    assert_ne!(world.ask("worker", 2), first);
}

#[test]
pub(crate) fn only_the_named_gate_carries_a_request_and_another_gate_blocks_nothing() {
    let mut world = World::with_queue();
    world.make_change(enrol(ClientIdentity { actor_kind: ActorKind::Gate, ..new_subject("gate2", NEW_KEY) }));
    world.ask_with("worker", 4, |it| it.executor_subject_id = id("gate2")).unwrap();
    let request = world.ask("agent", 2);
    world.carry_to(request, "build");
    for subject in ["agent", "alice", "gate2"] {
        for act in [world.build_act(request, |_| {}), QueueAct::Advance { request_id: request }] {
            assert_eq!(world.send(subject, &act), Err(Refusal::Unauthorized));
        }
    }
    world.carry_to(request, "landed");
}

#[test]
fn a_second_service_of_the_gate_repeats_no_step() {
    let mut world = World::with_queue();
    let request = world.ask("agent", 2);
    world.carry_to(request, "build");
    let build = world.build_act(request, |_| {});
    for phase in ["checks", "authorize", "commit", "claim", "outcome"] {
        world.carry_to(request, phase);
        assert_eq!(world.send("gate", &build), Err(Refusal::WrongState));
        let leaves = world.leaves.len();
        world.send("gate", &QueueAct::Advance { request_id: request }).unwrap();
        assert_eq!(world.leaves.len(), leaves, "{phase}");
    }
    world.carry_to(request, "landed");
    assert_eq!(world.send("gate", &QueueAct::Advance { request_id: request }), Err(Refusal::UnknownIntent));
}

#[test]
pub(crate) fn the_gate_replaces_only_an_undecided_intent() {
    let mut world = World::with_queue();
    let request = world.ask("agent", 2);
    world.carry_to(request, "authorize");
    let first = world.intent_of(request);
    world.send("gate", &QueueAct::Retry { request_id: request, intent: first }).unwrap();
    assert!(!world.state.authority.intents.contains_key(&first));
    for phase in ["prepare", "commit", "claim", "outcome"] {
        world.carry_to(request, phase);
        assert_eq!(
            world.send("gate", &QueueAct::Retry { request_id: request, intent: world.intent_of(request) }),
            Err(Refusal::WrongState)
        );
    }
}

#[test]
fn a_request_ends_after_too_many_intents() {
    let mut world = World::with_queue();
    let request = world.ask("agent", 2);
    for _ in 0..REQUEST_INTENTS_MAX {
        world.carry_to(request, "authorize");
        world.send("gate", &QueueAct::Retry { request_id: request, intent: world.intent_of(request) }).unwrap();
    }
    assert_eq!(world.carry_to(request, "refused"), "end");
}

#[test]
pub(crate) fn refuses_a_build_of_another_commit_or_on_another_base() {
    let swap = |ancestor: u8| {
        move |it: &mut CandidateBuild| {
            let BuildResult::Commit { commit, contents, .. } = &mut it.result else { unreachable!() };
            *commit = object(9);
            contents.listing =
                Some(ContentsListing { ancestors: vec![object(ancestor)], ..ContentsListing::default() });
        }
    };
    // For a rebase, the journal only demands that the contents list the head. Runners and verifiers build it again.
    for (method, ancestor) in [(LandingMethod::Exact, BASE + 2), (LandingMethod::Rebase, 8)] {
        let mut world = World::with_queue();
        let request = world.ask_with("agent", 2, |it| it.method = method).unwrap();
        world.carry_to(request, "build");
        assert_eq!(world.build(request, swap(ancestor)), Err(Refusal::CandidateMismatch));
        assert_eq!(world.build(request, |it| it.onto = object(8)), Err(Refusal::StaleHead));
        world.carry_to(request, "landed");
    }
}

#[test]
fn a_result_from_outside_the_queue_counts_only_for_an_exact_commit() {
    for (method, phases) in
        [(LandingMethod::Exact, "list build"), (LandingMethod::Squash, "list build request_check checks")]
    {
        let mut world = World::with_queue();
        world.checked(world.proposal("agent", MAIN, BASE, BASE + 2), |_| {});
        let request = world.ask_with("agent", 2, |it| it.method = method).unwrap();
        assert_eq!(world.carry_to(request, "freeze"), phases);
    }
}

#[test]
fn a_mission_has_one_request_of_its_agent_and_the_landing_proves_its_step() {
    let for_mission = |it: &mut LandingRequest| it.mission_id = Some(WORK.id());
    for needs_persons in [false, true] {
        let mut world = World::with_queue();
        if needs_persons {
            world.make_change(world.demotion("agent", Tier::A1));
        }
        world.start_mission(brief());
        assert_eq!(world.ask_with("worker", 2, for_mission), Err(Refusal::Unauthorized));
        let request = world.ask_with("agent", 2, for_mission).unwrap();
        assert_eq!(world.ask_with("agent", 4, for_mission), Err(Refusal::ResourceReserved));
        assert_eq!(world.carry_to(request, "landed").contains("persons"), needs_persons);
        assert_eq!(world.mission(WORK).current_step(), Some(1));
        assert_replays(&world);
    }
}
