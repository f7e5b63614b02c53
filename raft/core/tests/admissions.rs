//! Admissions, added repositories, joinings, renewed and restored grants, and
//! landings for which the proposer asks persons.

use redlatch_journal::decide::roster_after_step;
use redlatch_journal::summary::action_lines;
use redlatch_types::command::RawCommand;
use redlatch_types::event::{Acceptance, Event};
use redlatch_types::limits::DAY_MS;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

const MAIN: &str = "refs/heads/main";
/// The key of the newcomer.
const SAM: u8 = 201;

fn subject_change(change: SubjectPayload) -> ActionPayload {
    ActionPayload::SubjectChange(Box::new(change))
}

fn grant_change(change: GrantPayload) -> ActionPayload {
    ActionPayload::GrantChange(Box::new(change))
}

fn grant_of(world: &World, subject: &str) -> AutonomyGrant {
    world.governance().grants[&world.grant(subject)].grant.clone()
}

/// The admission of the agent Sam with a first grant, after `change` has altered it.
fn admit(world: &World, change: impl FnOnce(&mut AdmitPayload)) -> ActionPayload {
    let grant =
        AutonomyGrant { subject_id: id("sam"), max_tier: Tier::A1, issued_at: world.now(), ..grant_of(world, "agent") };
    let admission = admission("agent", "sam", &[key(SAM).public_key()], world.now() + DAY_MS);
    let mut admit = AdmitPayload {
        subject: ClientIdentity { admission: Some(admission), ..new_subject("sam", SAM) },
        human_keys: Vec::new(),
        grant: Some(PromotionPayload {
            grant,
            replaces: None,
            dataset_digest: digest("data"),
            rollback_digest: digest("plan"),
        }),
    };
    change(&mut admit);
    subject_change(SubjectPayload::Admit(Box::new(admit)))
}

fn renewal(world: &World, budget: u64, daily_budget: Option<u64>) -> RenewalPayload {
    RenewalPayload {
        grant_id: world.grant("agent"),
        subject_id: id("agent"),
        budget,
        daily_budget,
        expires_at: world.now() + 30 * DAY_MS,
        dataset_digest: digest("data"),
        rollback_digest: digest("plan"),
    }
}

fn restoration(world: &World, tier: Tier) -> ActionPayload {
    let grants = vec![RestoredGrant { grant_id: world.grant("agent"), subject_id: id("agent"), tier }];
    grant_change(GrantPayload::Restore(RestorationPayload {
        grants,
        dataset_digest: digest("data"),
        rollback_digest: digest("plan"),
    }))
}

fn stop(world: &mut World, scope: &RedScope) {
    let red = Outbox::new().red(world, scope);
    let latch = world.latch(red);
    world.stop(latch);
}

/// The agent's landing, for which it asks persons.
fn ask(world: &mut World, reference: &str) -> RawCommand {
    let proposal = ActionProposal {
        applicable_grant_id: None,
        asks_persons: Some(true),
        ..world.proposal("agent", reference, NO_COMMIT, 1)
    };
    world.freeze_command(AGENT, "agent", &proposal)
}

/// Why the journal refuses Alice's decision on an intent.
fn refused_decision(world: &mut World, intent: IntentDigest) -> Refusal {
    let mut person = alice();
    person.authenticator = world.alice.take().unwrap_or(person.authenticator);
    let challenge = world.challenge(intent, &person);
    let approval = world.approve(challenge, &mut person);
    world.ok(record(&approval));
    let command = world.human_authorization(intent, Vec::new());
    world.refused(command)
}

/// Why the agent's next landing does not commit.
fn refused_landing(world: &mut World, reference: &str) -> Refusal {
    let proposal = world.proposal("agent", reference, NO_COMMIT, 1);
    let command = world.freeze_command(AGENT, "agent", &proposal);
    let intent = world.freeze(command);
    let authorization = world.authorization(intent, &approvals());
    world.refused(RawCommand::Authorize(Box::new(authorization)))
}

#[test]
fn one_decision_admits_an_agent_with_a_first_grant_of_at_most_a1() {
    let mut world = World::new();
    let higher = admit(&world, |it| it.grant.iter_mut().for_each(|it| it.grant.max_tier = Tier::A2));
    assert_eq!(world.refused_change(higher), Refusal::KernelFloor);
    let for_another = admit(&world, |it| it.grant.iter_mut().for_each(|it| it.grant.subject_id = id("other")));
    assert_eq!(world.refused_change(for_another), Refusal::KernelFloor);
    world.make_change(admit(&world, |_| ()));
    assert!(world.governance().subjects[&id("sam")].admission.is_some());
    assert_eq!(grant_of(&world, "sam").max_tier, Tier::A1);
    assert_eq!(world.refused_change(admit(&world, |_| ())), Refusal::KernelFloor, "the name is used");
}

#[test]
pub(super) fn an_admission_needs_the_keys_of_its_enrolment() {
    let mut world = World::new();
    let other_key = admit(&world, |it| it.subject.public_key = key(SAM + 1).public_key());
    let other_kind = admit(&world, |it| (it.subject.actor_kind, it.grant) = (ActorKind::Operator, None));
    let other_tls_key =
        admit(&world, |it| it.subject.admission.iter_mut().for_each(|it| it.tls_key = Bytes(vec![1; 3])));
    let ended = admit(&world, |it| it.subject.admission.iter_mut().for_each(|it| it.expires_at = START));
    for change in [other_key, other_kind, other_tls_key, ended] {
        assert_eq!(world.refused_change(change), Refusal::KernelFloor);
    }
}

#[test]
fn a_renewal_changes_only_the_admission_and_hides_in_no_rotation() {
    let mut world = World::new();
    world.make_change(admit(&world, |_| ()));
    let (sam, end) = (world.governance().subjects[&id("sam")].clone(), world.now() + 2 * DAY_MS);
    let later = |key_number| admission("agent", "sam", &[key(key_number).public_key()], end);
    let readmit = |it| subject_change(SubjectPayload::Readmit { subject_id: id("sam"), admission: it });
    let renewed = ClientIdentity { admission: Some(later(SAM)), ..sam };
    let rotation = subject_change(SubjectPayload::Rotate(renewed.clone()));
    assert_eq!(world.refused_change(rotation), Refusal::KernelFloor);
    assert_eq!(world.refused_change(readmit(later(SAM + 1))), Refusal::KernelFloor);

    world.make_change(readmit(later(SAM)));
    let stored = world.governance().subjects[&id("sam")].clone();
    assert_eq!(stored, ClientIdentity { created_at: stored.created_at, ..renewed });
}

#[test]
fn no_grant_replaces_the_key_of_an_admitted_subject() {
    let mut world = World::new();
    world.make_change(admit(&world, |_| ()));
    let rotation = subject_change(SubjectPayload::Rotate(new_subject("sam", SAM + 1)));
    let proposal = ActionProposal { applicable_grant_id: Some(world.grant("agent")), ..world.change(rotation) };
    let command = world.freeze_command(GOVERNOR, "governor", &proposal);
    assert_eq!(world.refused(command), Refusal::WrongVariant);
}

#[test]
fn a_red_on_a_part_of_an_admission_covers_the_whole() {
    for scope in [RedScope::ActionClass(ActionClass::GrantChange), RedScope::Subject(id("sam"))] {
        let mut world = World::new();
        stop(&mut world, &scope);
        let intent = world.freeze_change(admit(&world, |_| ()));
        assert_eq!(refused_decision(&mut world, intent), Refusal::Frozen, "{scope}");
    }
}

fn web() -> RepositoryPayload {
    let gate = ClientIdentity { actor_kind: ActorKind::Gate, scopes: vec![id("web")], ..new_subject("web-gate", SAM) };
    let repository = AddedRepository { name: id("web"), url: Text::lossy("https://git.example/web.git") };
    RepositoryPayload { repository, gate, subjects: vec![id("agent")], constitution: None }
}

/// Adds `web` with all three kinds of rules, after `change` has altered the next constitution.
fn web_with_rules(world: &World, change: fn(&mut Constitution)) -> ActionPayload {
    let mut next =
        Constitution { old_runtime_approval_digest: Digest::ZERO, ..world.governance().constitution.successor() };
    let ref_prefixes = vec![Text::lossy(MAIN)];
    next.protections.push(RefProtection { repository: id("web"), ref_prefixes, allows_submodules: false });
    next.checks.push(CheckRule { repository: id("web"), ..unit_check() });
    next.change_approvals.push(id("web"));
    change(&mut next);
    let added = RepositoryPayload { constitution: Some(Box::new(next)), ..web() };
    subject_change(SubjectPayload::AddRepository(Box::new(added)))
}

#[test]
fn one_decision_adds_a_repository_with_the_rules_that_persons_read() {
    let mut world = World::with_runner();
    let change = web_with_rules(&world, |_| ());
    let shown = action_lines(&change, None);
    for name in ["protected refs", "check", "an approval holds on a later head in"] {
        assert!(shown.iter().any(|it| it.0 == name && it.1.ends_with("web")), "{name}: {shown:?}");
    }
    world.make_change(change.clone());
    let governance = world.governance();
    assert!(governance.repositories.contains_key(&id("web")));
    assert_eq!(governance.epoch.constitution_digest, governance.constitution.digest());
    assert_ne!(governance.constitution.old_runtime_approval_digest, Digest::ZERO);
    let proposed = Constitution { old_runtime_approval_digest: Digest::ZERO, ..governance.constitution };
    assert_eq!(change.bundled_constitution(), Some(&proposed));
}

#[test]
fn the_rules_of_a_new_repository_keep_the_floors_and_hide_no_other_change() {
    let mut world = World::with_runner();
    world.make_change(world.amendment(|it| it.checks = vec![unit_check()]));
    let changes: [fn(&mut Constitution); 5] = [
        |it| it.checks[0].command = Text::lossy("true"),
        |it| it.protections[0].repository = id("repo"),
        |it| it.objectives_non_goals.push(Text::lossy("hidden")),
        |it| it.checks[1].runners.clear(),
        |it| it.change_approvals.push(id("web")),
    ];
    for change in changes {
        assert_eq!(world.refused_change(web_with_rules(&world, change)), Refusal::KernelFloor);
    }
    world.freeze_change(web_with_rules(&world, |_| ()));
}

#[test]
fn the_rules_of_a_new_repository_need_a_key_for_amendments() {
    let mut world = World::with_runner();
    let mut partial_key = human_key("bob", 70);
    partial_key.scopes.retain(|it| *it != ActionClass::ConstitutionAmend);
    world.make_change(ActionPayload::KeyChange(Box::new(KeyPayload::Enrol(partial_key))));
    let mut person = Person { client_key: 70, authenticator: authenticator(70), ..bob() };
    let mut approval = |world: &mut World, change| {
        let intent = world.freeze_change(change);
        let challenge = world.challenge(intent, &bob());
        record(&world.approve(challenge, &mut person))
    };
    let without_rules = approval(&mut world, subject_change(SubjectPayload::AddRepository(Box::new(web()))));
    world.ok(without_rules);
    let change = web_with_rules(&world, |_| ());
    let with_rules = approval(&mut world, change);
    assert_eq!(world.refused(with_rules), Refusal::ApproverExcluded);
}

#[test]
fn one_decision_adds_a_repository_with_its_gate_and_its_users() {
    let (mut world, added) = (World::new(), web());
    let mut with_wider_gate = added.clone();
    with_wider_gate.gate.scopes.insert(0, id("repo"));
    let add = |it| subject_change(SubjectPayload::AddRepository(Box::new(it)));
    assert_eq!(world.refused_change(add(with_wider_gate)), Refusal::KernelFloor);
    world.make_change(add(added));
    let governance = world.governance();
    let has_web = |name: &str| governance.subjects[&id(name)].scopes.contains(&id("web"));
    assert_eq!(["web-gate", "agent", "other"].map(has_web), [true, true, false]);
    assert!(governance.repositories.contains_key(&id("web")));
}

#[test]
fn a_red_on_a_repository_stops_only_that_one() {
    let mut world = World::new();
    stop(&mut world, &RedScope::Repository(id("web")));
    world.land(MAIN, NO_COMMIT, 1);
    let mut world = self::World::new();
    stop(&mut world, &RedScope::Repository(id("repo")));
    assert_eq!(refused_landing(&mut world, MAIN), Refusal::Frozen);
    world.make_change(reset(&[1]));
    assert_eq!(grant_of(&world, "agent").max_tier, Tier::A0);
}

#[test]
fn scopes_change_without_a_new_key() {
    let mut world = World::new();
    world.make_change(subject_change(SubjectPayload::Rescope { subject_id: id("agent"), scopes: vec![id("web")] }));
    assert_eq!(world.governance().subjects[&id("agent")].scopes, [id("web")]);
}

#[test]
pub(super) fn a_node_replaces_another_only_in_the_decided_steps() {
    let mut world = World::new();
    let joining = NodeJoining { replaces: Some(NodeId(2)) };
    let node = RosterNode { joining: Some(joining), ..fourth_node() };
    world.make_change(ActionPayload::RosterChange(Box::new(RosterPayload::Join(node))));
    let waiting = world.freeze_landing(MAIN, NO_COMMIT, 1);
    let step = |world: &World| roster_after_step(&world.governance(), NodeId(4));
    let advance = |it| RawCommand::AdvanceRoster(Box::new(it));
    let promoted = step(&world).expect("the promotion");
    let mut undecided = promoted.clone();
    undecided.nodes.remove(0);
    assert_eq!(world.refused(advance(undecided)), Refusal::WrongState);
    world.ok(advance(promoted));
    world.ok(advance(step(&world).expect("the removal")));
    let voters: Vec<u64> = world.governance().roster.voters().map(|it| it.node_id.0).collect();
    assert_eq!((voters, step(&world)), (vec![1, 3, 4], None));
    assert!(world.state.authority.intents.contains_key(&waiting), "a step voids no intent");
}

#[test]
fn a_stop_of_everything_halts_a_joining() {
    let mut world = World::new();
    let node = RosterNode { joining: Some(NodeJoining { replaces: None }), ..fourth_node() };
    world.make_change(ActionPayload::RosterChange(Box::new(RosterPayload::Join(node))));
    stop(&mut world, &RedScope::Everything);
    let promoted = roster_after_step(&world.governance(), NodeId(4)).expect("the promotion");
    assert_eq!(world.refused(RawCommand::AdvanceRoster(Box::new(promoted))), Refusal::Frozen);
}

#[test]
fn an_activation_ends_the_waiting_intents_at_once() {
    let mut world = World::new();
    let waiting = world.freeze_landing(MAIN, NO_COMMIT, 1);
    world.make_change(revoke(&world, "other"));
    assert!(
        world.events.iter().any(|it| matches!(it, Event::Voided { intent_digest: intent, .. } if *intent == waiting))
    );
}

#[test]
fn a_renewal_gives_a_new_budget_and_a_limit_for_each_day() {
    let mut world = World::new();
    world.land(MAIN, NO_COMMIT, 1);
    world.make_change(grant_change(GrantPayload::Renew(renewal(&world, 2, Some(1)))));
    assert_eq!(grant_of(&world, "agent").budget, 3);
    for (today, too_many) in [("refs/heads/a", "refs/heads/b"), ("refs/heads/c", "refs/heads/d")] {
        world.land(today, NO_COMMIT, 1);
        assert_eq!(refused_landing(&mut world, too_many), Refusal::BudgetExceeded);
        world.tick(world.now() + DAY_MS);
    }
    assert_eq!(refused_landing(&mut world, "refs/heads/e"), Refusal::BudgetExceeded);
}

#[test]
fn a_renewal_needs_data_and_another_proposer_than_its_subject() {
    let mut world = World::new();
    let renew = |it| grant_change(GrantPayload::Renew(it));
    let without_data = RenewalPayload { dataset_digest: Digest::ZERO, ..renewal(&world, 5, None) };
    assert_eq!(world.refused_change(renew(without_data)), Refusal::KernelFloor);
    let agent = world.governance_mut().subjects.get_mut(&id("agent"));
    agent.expect("enrolled").scopes.push(id("organism"));
    let proposal = world.change(renew(renewal(&world, 5, None)));
    let own = world.freeze_command(AGENT, "agent", &proposal);
    assert_eq!(world.refused(own), Refusal::SelfAuthorization);
}

#[test]
fn a_person_does_not_approve_the_renewal_of_their_own_client() {
    let mut world = World::new();
    let agent = world.governance_mut().subjects.get_mut(&id("agent"));
    agent.expect("enrolled").person = Some(id("alice"));
    let intent = world.freeze_change(grant_change(GrantPayload::Renew(renewal(&world, 5, None))));
    let own = world.challenge_command(intent, &alice());
    assert_eq!(world.refused(own), Refusal::ApproverExcluded);
    world.challenge(intent, &bob());
}

#[test]
pub(super) fn restores_a_grant_to_at_most_what_a_reset_has_taken() {
    let mut world = World::new();
    world.make_change(grant_change(GrantPayload::Demote { grant_id: world.grant("agent"), tier: Tier::A2 }));
    assert_eq!(world.refused_change(restoration(&world, Tier::A3)), Refusal::KernelFloor, "a demotion stays");
    stop(&mut world, &RedScope::Everything);
    world.make_change(reset(&[1]));
    assert_eq!(grant_of(&world, "agent").max_tier, Tier::A0);
    assert_eq!(world.refused_change(restoration(&world, Tier::A3)), Refusal::KernelFloor);
    world.make_change(grant_change(GrantPayload::Demote { grant_id: world.grant("agent"), tier: Tier::A1 }));
    assert_eq!(world.refused_change(restoration(&world, Tier::A2)), Refusal::KernelFloor, "also after the reset");
    world.make_change(restoration(&world, Tier::A1));
    let grant = grant_of(&world, "agent");
    assert_eq!((grant.max_tier, grant.restorable_tier), (Tier::A1, None));
}

#[test]
pub(super) fn persons_decide_a_landing_only_if_no_grant_reaches_it() {
    let mut world = World::new();
    let asked = ask(&mut world, MAIN);
    assert_eq!(world.refused(asked), Refusal::WrongVariant);
    world.make_change(grant_change(GrantPayload::Demote { grant_id: world.grant("agent"), tier: Tier::A1 }));
    let asked = ask(&mut world, MAIN);
    let intent = world.freeze(asked);
    assert_eq!(world.intent(intent).required_authority_variant, AuthorityVariant::Human);
    let capability = world.decide(intent);
    assert!(matches!(
        world.ok(RawCommand::Prepare { intent_digest: intent, capability_id: capability }),
        Acceptance::Prepared(_)
    ));
    stop(&mut world, &RedScope::Subject(id("agent")));
    let asked = ask(&mut world, "refs/heads/other");
    assert_eq!(world.refused(asked), Refusal::Frozen, "asking is no way around a RED");
}
