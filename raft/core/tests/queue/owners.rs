//! Scopes bind approvals, and every way to land or to change a rule respects owners.

use redlatch_journal::authority::RecordedAnswer;

use super::super::calls;
use super::*;

fn rule(owned: OwnedTarget, persons: &[&str]) -> OwnerRule {
    OwnerRule { realm: id("repo"), owned, owners: Owners::new(1, persons.iter().map(|it| id(it))) }
}

fn paths(pattern: &str, persons: &[&str]) -> OwnerRule {
    rule(OwnedTarget::Paths(Text::lossy(pattern)), persons)
}

fn with_rules(rules: &[OwnerRule]) -> World {
    let mut world = World::with_queue();
    world.make_change(world.amendment(|it| it.set_owner_rules(rules)));
    world
}

/// Bob owns `pay` without its notes, and Alice owns `web`.
fn with_paths() -> World {
    with_rules(&[paths("/pay/", &["bob"]), paths("/pay/notes", &[]), paths("/web/", &["alice"])])
}

fn rescope(subject: &str, scopes: &[&str]) -> ActionPayload {
    let change = SubjectPayload::Rescope { subject_id: id(subject), scopes: scopes.iter().map(|it| id(it)).collect() };
    ActionPayload::SubjectChange(Box::new(change))
}

fn listing(world: &World, contents: LandingContents, changed: &str) -> LandingContents {
    let rules = world.governance().constitution.path_rules(&id("repo"));
    contents.with_touched_rules(&rules, &Vec::from_iter(changed.split(' ').map(str::to_owned)))
}

/// The gate builds a request, and lists these changed paths.
fn build(world: &mut World, request: Digest, changed: &str) {
    world.carry_to(request, "build");
    let act = world.build_act(request, |it| {
        if let BuildResult::Commit { contents, .. } = &mut it.result {
            *contents = listing(world, contents.clone(), changed);
        }
    });
    world.send("gate", &act).unwrap();
}

/// A checked landing outside the queue, with the agent's grant.
fn direct(world: &mut World, changed: Option<&str>) -> IntentDigest {
    let mut proposal = world.checked(world.proposal("agent", MAIN, BASE, BASE + 2), |_| {});
    proposal.contents = changed.map(|it| Box::new(listing(world, contents_of(BASE + 2, 2, 0), it)));
    world.freeze_as("agent", &proposal).unwrap()
}

/// The first call on a resource, without a grant.
fn freeze_call(world: &mut World, path: &str) -> IntentDigest {
    let proposal = ActionProposal { expected_store_version: 0, ..calls::proposal(world, calls::call(path), None) };
    world.freeze_as("agent", &proposal).unwrap()
}

fn approve(world: &mut World, intent: IntentDigest, mut person: Person) {
    let challenge = world.challenge(intent, &person);
    world.ok(record(&world.approve(challenge, &mut person)));
}

fn alice_approves(world: &mut World, intent: IntentDigest) {
    let alice = world.take_alice();
    approve(world, intent, alice);
}

fn decide(world: &mut World, intent: IntentDigest, confirmers: &[u8]) -> Result<(), Refusal> {
    let command = world.confirmed(intent, intent, confirmers);
    world.apply(command).reply.map(drop)
}

/// The owners that an intent names, or else its authority.
fn deciders(world: &World, digest: IntentDigest) -> String {
    let intent = world.intent(digest);
    let owners = Vec::from_iter(intent.needed_owners().iter().map(ToString::to_string));
    assert!(owners.is_empty() || intent.required_authority_variant == AuthorityVariant::Human);
    if owners.is_empty() { intent.required_authority_variant.to_string() } else { owners.join("; ") }
}

#[test]
fn a_person_answers_only_within_their_scopes_and_can_still_end_a_mission() {
    let mut world = World::with_queue();
    world.make_change(rescope("bob", &["organism"]));
    let call = freeze_call(&mut world, "calls/refunds");
    let challenge = world.challenge_command(call, &bob());
    assert_eq!(world.apply(challenge).reply, Err(Refusal::OutsideScope));
    assert_eq!(world.state.authority.awaited_persons(call), [id::<SubjectId>("alice")]);
    let mission = world.propose_mission(brief());
    let close = MissionDecision::Close(MissionDisposition::Cancelled);
    for (decision, expected) in [(MissionDecision::Confirm, Err(Refusal::OutsideScope)), (close, Ok(()))] {
        let answer = world.mission_answer(mission, &mut bob(), decision);
        assert_eq!(world.apply(RawCommand::AnswerMission(Box::new(answer))).reply.map(drop), expected);
    }
    assert_replays(&world);
}

#[test]
fn the_last_person_who_can_reset_keeps_the_scope_of_the_organism() {
    let mut world = World::with_queue();
    world.make_change(rescope("bob", &["repo"]));
    assert_eq!(world.refused_change(rescope("alice", &["repo"])), Refusal::KernelFloor);
}

#[test]
fn the_level_rises_only_with_an_approver_for_each_realm_and_voids_approvals_outside_a_scope() {
    let mut world = World::with_queue_at(TEAM_LEVEL - 1);
    let owned = world.amendment(|it| it.set_owner_rules(&[rule(OwnedTarget::Realm, &["bob"])]));
    assert_eq!(world.refused_change(owned), Refusal::KernelFloor);
    for person in ["alice", "bob"] {
        world.make_change(rescope(person, &["organism"]));
    }
    let raise = RawCommand::RaiseFeatureLevel((1..=3).map(|it| feature_support(&world, it, TEAM_LEVEL)).collect());
    assert_eq!(world.refused(raise), Refusal::NoApprover);
    world.make_change(rescope("alice", &["organism", "repo"]));
    let call = freeze_call(&mut world, "calls/refunds");
    approve(&mut world, call, bob());
    world.raise_level(TEAM_LEVEL);
    assert_eq!(decide(&mut world, call, &[]), Err(Refusal::InsufficientQuorum));
}

#[test]
fn the_owners_of_an_intent_are_a_sentence_at_level_11_and_a_value_afterwards() {
    let at = |level| {
        let mut world = World::with_queue_at(level);
        world.make_change(world.amendment(|it| it.set_owner_rules(&[rule(OwnedTarget::Realm, &["bob"])])));
        let digest = direct(&mut world, Some("a"));
        let intent = world.intent(digest);
        world.raise_level(limits::LATEST_LEVEL);
        alice_approves(&mut world, digest);
        assert_eq!(decide(&mut world, digest, &[]), Err(Refusal::InsufficientQuorum), "{level}");
        approve(&mut world, digest, bob());
        assert_eq!(decide(&mut world, digest, &[]), Ok(()), "{level}");
        assert_replays(&world);
        intent
    };
    let [marked, typed] = [TEAM_LEVEL, limits::LATEST_LEVEL].map(at);
    let has_sentence = |it: &Intent| String::from_utf8_lossy(&it.to_canonical()).contains("1 of bob");
    assert!(has_sentence(&marked) && !has_sentence(&typed));
    assert_eq!(marked.notes(), typed.notes(), "persons read the same text");
}

#[test]
fn an_owned_path_goes_to_its_owners_in_spite_of_a_grant_and_an_unlisted_landing_to_all() {
    let both = "1 of bob; 1 of alice";
    for (changed, expected) in [
        (Some("a pay/notes"), "AGENT_QUORUM"),
        (Some("a pay/a"), "1 of bob"),
        (Some("web/a pay/a"), both),
        (None, both),
    ] {
        let mut world = with_paths();
        let intent = direct(&mut world, changed);
        assert_eq!(deciders(&world, intent), expected);
    }
}

#[test]
fn a_landing_needs_its_owners_and_three_verifiers_who_confirm_them() {
    let mut world = with_paths();
    let intent = direct(&mut world, Some("pay/a"));
    let text = redlatch_journal::summary::summary(&world.intent(intent), &intent);
    assert!(text.contains("NEEDS owners in: repo: 1 of bob for /pay/\n"), "{text}");
    alice_approves(&mut world, intent);
    assert_eq!(world.state.authority.approvals_needed(intent), 2);
    assert_eq!(decide(&mut world, intent, &CONFIRMERS), Err(Refusal::InsufficientQuorum));
    approve(&mut world, intent, bob());
    for too_few in [0, 2] {
        assert_eq!(decide(&mut world, intent, &CONFIRMERS[..too_few]), Err(Refusal::InsufficientQuorum));
    }
    assert_eq!(decide(&mut world, intent, &CONFIRMERS), Ok(()));
    assert_replays(&world);
}

#[test]
fn no_policy_decides_where_paths_have_owners_and_verifiers_confirm_an_empty_list_too() {
    let mut world = with_paths();
    world.make_change(world.amendment(|it| it.policy.push(PolicyEntry::Clause(landing_clause()))));
    let intent = direct(&mut world, Some("a"));
    assert_eq!(deciders(&world, intent), "HUMAN");
    alice_approves(&mut world, intent);
    assert_eq!(decide(&mut world, intent, &[]), Err(Refusal::InsufficientQuorum));
}

#[test]
fn a_review_waits_for_its_owners_and_covers_no_further_owner() {
    let mut world = with_paths();
    let [owned, free] = [2, 4].map(|it| world.ask("agent", it));
    build(&mut world, owned, "web/a");
    world.carry_to(owned, "persons");
    assert_eq!(
        world.step_of(owned),
        Some(QueueStep::Persons { intent: world.intent_of(owned), persons: vec![id("alice")] })
    );
    build(&mut world, free, "a");
    assert!(!world.carry_to(free, "landed").contains("persons"));
    build(&mut world, owned, "web/a pay/a");
    world.carry_to(owned, "persons");
    world.carry(owned).unwrap();
    let review = world.intent_of(owned);
    assert_eq!(world.step_of(owned), Some(QueueStep::Persons { intent: review, persons: vec![id("bob")] }));
    approve(&mut world, review, bob());
    world.carry_to(owned, "landed");
    assert_replays(&world);
}

#[test]
fn a_gate_cannot_avoid_the_verifiers_by_calling_a_change_too_large() {
    let mut world = with_paths();
    let request = world.ask_with("agent", 2, |it| it.method = LandingMethod::Exact).unwrap();
    build(&mut world, request, "a");
    world.carry_to(request, "authorize");
    world
        .send(
            "gate",
            &QueueAct::TooLarge { request_id: request, intent: world.intent_of(request), limit: Text::lossy("2 MB") },
        )
        .unwrap();
    assert!(world.carry_to(request, "authorize").contains("persons"));
    let intent = world.intent_of(request);
    assert_eq!(decide(&mut world, intent, &[]), Err(Refusal::InsufficientQuorum));
    assert_eq!(decide(&mut world, intent, &CONFIRMERS), Ok(()));
}

#[test]
fn owners_decide_the_landing_of_a_mission_and_a_call_on_their_resource() {
    let mut world =
        with_rules(&[paths("*", &["bob"]), rule(OwnedTarget::Resources(Text::lossy("calls/pay")), &["bob"])]);
    for (resource, expected) in [("calls/pay/refund", "1 of bob"), ("calls/mail", "HUMAN")] {
        let call = freeze_call(&mut world, resource);
        assert_eq!(deciders(&world, call), expected);
    }
    let mission_id = Some(world.start_mission(brief()).id());
    let checked = world.checked(world.proposal("agent", MAIN, BASE, BASE + 2), |_| {});
    let landing = world.freeze_as("agent", &ActionProposal { mission_id, ..checked }).unwrap();
    assert_eq!(deciders(&world, landing), "1 of bob");
}

#[test]
fn owners_say_how_an_unknown_effect_has_ended() {
    let owned = [("calls/pay", "alice"), ("refs/", "alice"), ("calls/mail", "bob")];
    let rules = owned.map(|(prefix, person)| rule(OwnedTarget::Resources(Text::lossy(prefix)), &[person]));
    for (call, expected) in [(Some("calls/pay"), "1 of alice"), (Some("calls/web"), "HUMAN"), (None, "1 of alice, bob")]
    {
        let mut world = with_rules(&rules);
        let action = match call {
            Some(path) => freeze_call(&mut world, path),
            None => direct(&mut world, None),
        };
        let (transaction_id, marker) = world.commit_approved(action);
        world.ok(world.claim(transaction_id, marker));
        let resolved = ResolvePayload { transaction_id, outcome: OutcomeKind::Failed, observed_head: object(9) };
        let intent = world.freeze_change(ActionPayload::ResolveEffect(resolved));
        assert_eq!(deciders(&world, intent), expected);
    }
}

#[test]
fn a_change_that_could_take_a_path_from_its_owners_needs_them() {
    let mut world = with_paths();
    let rules = world.governance().constitution.owner_rules();
    let adding = |rule| world.amendment(|it| it.set_owner_rules(&[rules.clone(), vec![rule]].concat()));
    let of_key = |change| ActionPayload::KeyChange(Box::new(change));
    let ref_prefixes = vec![Text::lossy("refs/tags/")];
    let only_tags = RefProtection { repository: id("repo"), ref_prefixes, allows_submodules: false };
    let adoption = LandPayload { resource: main_ref(), old: object(BASE), new: object(9) };
    let as_bob =
        PullRequestRules { repository: id("repo"), accounts: Vec::new(), others: Some(id("bob")), approvals: 0 };
    let cases = [
        (world.amendment(|it| it.forges = vec![as_bob]), "1 of alice, bob"),
        (adding(paths("/docs/", &["alice"])), "HUMAN"),
        (adding(paths("/pay/keys", &[])), "1 of bob"),
        (world.amendment(|it| it.set_owner_rules(&rules[1..])), "1 of bob"),
        (world.amendment(|it| it.protections = vec![only_tags]), "1 of bob; 1 of alice"),
        (of_key(KeyPayload::Enrol(human_key("bob", NEW_KEY))), "1 of bob"),
        (of_key(KeyPayload::Revoke(human_key("bob", DEPUTY).id())), "HUMAN"),
        (ActionPayload::SubjectChange(Box::new(SubjectPayload::Revoke(id("bob")))), "1 of bob"),
        (rescope("bob", &["organism"]), "1 of bob"),
        (rescope("agent", &["repo", "web"]), "HUMAN"),
        (enrol(new_subject("sam", NEW_KEY)), "1 of alice, bob"),
        (ActionPayload::AdoptHead(adoption), "1 of alice, bob"),
        (reset(&[1]), "HUMAN"),
    ];
    for (index, (change, expected)) in cases.into_iter().enumerate() {
        let intent = world.freeze_change(change);
        assert_eq!(deciders(&world, intent), expected, "case {index}");
    }
}

#[test]
fn an_owner_without_the_scope_of_the_organism_consents_to_a_new_rule_but_does_not_decide_it() {
    let mut world = with_rules(&[rule(OwnedTarget::Realm, &["bob"])]);
    world.make_change(rescope("bob", &["repo"]));
    let intent = world.freeze_change(world.amendment(|it| it.set_owner_rules(&[])));
    assert_eq!(world.state.authority.awaited_persons(intent), ["alice", "bob"].map(id::<SubjectId>));
    approve(&mut world, intent, bob());
    assert_eq!(decide(&mut world, intent, &[]), Err(Refusal::InsufficientQuorum));
    alice_approves(&mut world, intent);
    assert_eq!(decide(&mut world, intent, &[]), Ok(()));
}

#[test]
fn a_person_cannot_name_themselves_an_owner_to_speak_for_the_realm() {
    let pay = paths("/pay/", &["bob"]);
    for (current, added, expected) in [
        (vec![pay.clone()], paths("/unused/", &["alice"]), "1 of bob"),
        (vec![pay, paths("/web/", &["alice"])], rule(OwnedTarget::Realm, &["alice"]), "1 of alice, bob"),
    ] {
        let mut world = with_rules(&current);
        let next = [current, vec![added]].concat();
        let intent = world.freeze_change(world.amendment(|it| it.set_owner_rules(&next)));
        assert_eq!(deciders(&world, intent), expected);
    }
}

#[test]
fn the_owner_of_a_path_speaks_for_a_realm_whose_owner_is_revoked() {
    let mut world = with_rules(&[rule(OwnedTarget::Realm, &["alice"]), paths("/pay/", &["bob"])]);
    world.make_change(ActionPayload::SubjectChange(Box::new(SubjectPayload::Revoke(id("alice")))));
    let intent = world.freeze_change(enrol(new_subject("sam", NEW_KEY)));
    assert_eq!(deciders(&world, intent), "1 of bob");
}

#[test]
fn the_gate_builds_again_if_its_list_is_for_other_rules() {
    let mut world = with_paths();
    let request = world.ask("agent", 2);
    world.carry_to(request, "build");
    let stale = world.build_act(request, |it| {
        if let BuildResult::Commit { contents, .. } = &mut it.result {
            let reordered = world.governance().constitution.owner_rules().into_iter().rev();
            *contents = contents.clone().with_touched_rules(&PathRules::new(reordered), &[]);
        }
    });
    assert_eq!(world.send("gate", &stale), Err(Refusal::WrongState));
    build(&mut world, request, "a");
    assert!(!world.carry_to(request, "landed").contains("persons"));
}

#[test]
fn the_approvals_of_other_persons_keep_out_no_owner() {
    let mut world = with_paths();
    let intent = direct(&mut world, Some("pay/a"));
    let mut alice = world.take_alice();
    let challenge = world.challenge(intent, &alice);
    let answer = RecordedAnswer { assertion: world.approve(challenge, &mut alice), decline_reason: None };
    let others = (0..APPROVALS_PER_INTENT_MAX).map(|n| (id(&format!("person{n}")), answer.clone()));
    world.state.authority.answers.insert(intent, others.collect());
    assert_eq!(world.refused(record(&answer.assertion)), Refusal::LimitExceeded);
    approve(&mut world, intent, bob());
    assert_eq!(decide(&mut world, intent, &CONFIRMERS), Ok(()));
}

#[test]
fn a_runner_cannot_name_owners_at_any_level() {
    for mut world in [TEAM_LEVEL - 1, TEAM_LEVEL, limits::LATEST_LEVEL].map(World::with_queue_at) {
        let mut check = unit_check();
        check.terms.test_paths = vec![Text::lossy("tests")];
        world.make_change(world.amendment(|it| it.checks = vec![check]));
        let proposal = world.checked(world.proposal("agent", MAIN, BASE, BASE + 2), |it| {
            let tagged_as_owners = OldTests {
                paths_digest: Digest::of(format!("redlatch/v1/note\0{}\0", NoteKind::Owners.word()).as_bytes()),
                log_digest: None,
                failure: None,
                change: Some(rule(OwnedTarget::Realm, &["bob"]).note().text),
            };
            it.check.as_mut().unwrap().old_tests = Some(Box::new(tagged_as_owners));
        });
        let intent = world.freeze_as("agent", &proposal).unwrap();
        let text = redlatch_journal::summary::summary(&world.intent(intent), &intent);
        assert!(text.contains("WEAKENS the tests") && !text.contains("NEEDS owners"), "{text}");
        alice_approves(&mut world, intent);
        assert_eq!(decide(&mut world, intent, &[]), Ok(()));
    }
}

#[test]
fn refuses_owners_who_could_not_approve() {
    let mut world = with_rules(&[rule(OwnedTarget::Realm, &["alice"])]);
    for stranger in ["agent", "unknown"] {
        let change = world.amendment(|it| it.set_owner_rules(&[rule(OwnedTarget::Realm, &["alice", stranger])]));
        assert_eq!(world.refused_change(change), Refusal::NoApprover);
    }
    let own = world.ask("alice", 2);
    world.carry_to(own, "refused");
    assert_eq!(world.end_of(own).refusal, Some(Refusal::NoApprover));
}

#[test]
fn an_unmapped_account_needs_a_second_person_if_there_is_one() {
    for (scopes, awaited) in [(&["organism", "repo"][..], 1), (&["organism"][..], 0)] {
        let mut world = forges::relayed(0);
        world.make_change(rescope("bob", scopes));
        let request = world.ask_with("gate", 2, forges::for_account(13, "agent", false)).unwrap();
        world.carry_to(request, "persons");
        world.carry(request).unwrap();
        assert_eq!(world.state.authority.awaited_persons(world.intent_of(request)).len(), awaited);
        world.latch(Outbox::new().red(&world, &id("subject:bob")));
        assert_eq!(world.phase(request) == "persons", awaited > 0, "a stop of Bob must not replace his approval");
    }
}
