//! Guarded calls, and reserved resources.

pub(super) mod repeats;

use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

pub(super) fn call(path: &str) -> CallPayload {
    let argument = |name| CallArgument { name: Text::lossy(name), value: Text::lossy("1") };
    let call = GuardedCall::new(id("deploy"), digest("definition"), vec![argument("a"), argument("b")], Vec::new());
    CallPayload::new(ExternalResource { realm: id("repo"), path: Text::lossy(path) }, Bytes::default(), call)
}

pub(super) fn proposal(world: &World, payload: CallPayload, grant: Option<GrantId>) -> ActionProposal {
    ActionProposal {
        payload: ActionPayload::Call(Box::new(payload)),
        applicable_grant_id: grant,
        rollback: RollbackPlan::FreezeRef,
        ..world.proposal("agent", MAIN, NO_COMMIT, 1)
    }
}

/// Who decides the call, or why the journal refuses it.
fn judge(world: &mut World, payload: CallPayload, grant: Option<GrantId>) -> Result<AuthorityVariant, Refusal> {
    let command = world.freeze_command(AGENT, "agent", &proposal(world, payload, grant));
    match world.apply(command).reply? {
        event::Acceptance::Frozen(intent) => Ok(world.intent(intent).required_authority_variant),
        other => panic!("{other:?}"),
    }
}

fn scope(prefix: &str) -> ResourceScope {
    ResourceScope { repository: id("repo"), ref_prefix: Text::lossy(prefix) }
}

#[test]
fn persons_decide_a_call_unless_a_grant_names_its_resource_and_it_is_not_reserved() {
    let mut world = World::new();
    let id = world.grant("agent");
    let grant = &mut world.governance_mut().grants.get_mut(&id).expect("a grant").grant;
    (grant.action_classes, grant.risk_domains) = (vec![ActionClass::ExternalEffect], vec![RiskClass::Medium]);
    grant.resource_environment_scope = vec![scope("calls/test/")];
    world.governance_mut().constitution.reserved_resources = vec![scope("calls/test/mail")];
    for (path, grant, expected) in [
        ("calls/live", None, Ok(AuthorityVariant::Human)),
        ("calls/live", Some(id), Err(Refusal::Unauthorized)),
        ("calls/test/web", Some(id), Ok(AuthorityVariant::AgentQuorum)),
        ("calls/test/web", None, Err(Refusal::WrongVariant)),
        ("calls/test/mail", None, Ok(AuthorityVariant::Human)),
        ("calls/test/mail", Some(id), Err(Refusal::WrongVariant)),
    ] {
        assert_eq!(judge(&mut world, call(path), grant), expected, "{path} {grant:?}");
    }
    let freed = world.amendment(|it| it.reserved_resources.clear());
    assert!(world.governance().constitution.safeguards_are_changed_by(&freed));
}

#[test]
fn refuses_a_call_with_another_head_or_a_name_that_could_mislead() {
    let mut world = World::new();
    let changes: [fn(&mut GuardedCall); 3] = [
        |it| it.arguments[1].name = Text::lossy("a"),
        |it| it.arguments[1].name = Text::lossy("b = 2, c"),
        |it| it.arguments.reverse(),
    ];
    let changed = changes.map(|change| {
        let mut payload = call("calls/a");
        change(&mut payload.call);
        CallPayload::new(payload.swap.resource, Bytes::default(), payload.call)
    });
    let mut other_head = call("calls/a");
    other_head.call.action = id("destroy");
    for payload in changed.into_iter().chain([other_head, call(MAIN)]) {
        assert_eq!(judge(&mut world, payload, None), Err(Refusal::UnlandableCandidate));
    }
}
