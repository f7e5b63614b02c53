//! The brain's served paths, and the brain as a subject.

use redlatch_journal::summary::action_lines;
use redlatch_types::limits::*;
use redlatch_types::records::*;
use redlatch_types::*;

use super::world::*;

/// Number of the brain's key.
const BRAIN: u8 = 90;

fn served(repository: &str, paths: &[&str]) -> ServedFiles {
    ServedFiles { repository: id(repository), paths: paths.iter().map(|it| Text::lossy(it)).collect() }
}

fn serving(world: &World, all: Vec<ServedFiles>) -> ActionPayload {
    world.amendment(|it| it.served_paths = all)
}

fn enrolment(actor_kind: ActorKind) -> ActionPayload {
    enrol(ClientIdentity { actor_kind, scopes: vec![id("organism"), id("repo")], ..new_subject("brain", BRAIN) })
}

#[test]
fn only_a_decision_of_persons_widens_the_served_paths() {
    let mut world = World::new();
    let serves = |world: &World, path| {
        let constitution = world.governance().constitution;
        constitution.served_in(&id("repo")).is_some_and(|it| it.matcher()(path))
    };
    let change = serving(&world, vec![served("repo", &["src", "*.md"])]);
    assert!(action_lines(&change, None).contains(&("the brain serves", "*.md in repo".to_owned())));

    // In this mode a grant could carry any other amendment.
    let mut autonomous = World::at(world.state.authority.clone(), 1_000);
    autonomous.governance_mut().epoch.active_mode = Mode::FullAutonomy;
    let mut with_grant = |payload| {
        let proposal =
            ActionProposal { applicable_grant_id: Some(autonomous.grant("agent")), ..autonomous.change(payload) };
        let command = autonomous.freeze_command(GOVERNOR, "governor", &proposal);
        autonomous.apply(command).reply
    };
    assert_eq!(with_grant(change.clone()), Err(Refusal::WrongVariant));
    assert_ne!(with_grant(world.amendment(|_| {})), Err(Refusal::WrongVariant));

    let intent = world.freeze_change(change.clone());
    assert_eq!(world.intent(intent).required_authority_variant, AuthorityVariant::Human);
    assert!(!serves(&world, "src/a.rs"));
    world.make_change(change);
    let paths = ["src/a/b.rs", "README.md", "docs/a.md", "src2/a.rs", "SRC/a.rs"];
    assert_eq!(paths.map(|it| serves(&world, it)), [true, true, false, false, false]);
    world.make_change(serving(&world, Vec::new()));
    assert!(!serves(&world, "src/a.rs"));
}

#[test]
fn refuses_served_paths_that_are_invalid_or_too_many() {
    let mut world = World::new();
    let long = "a".repeat(1_024);
    for all in [
        vec![served("repo", &["../a"])],
        vec![served("repo", &["/a"])],
        vec![served("repo", &[""])],
        vec![served("repo", &[])],
        vec![served("repo", &["a"; SERVED_PATHS_MAX + 1])],
        vec![served("repo", &[long.as_str(); SERVED_BYTES_MAX / 1_024])],
        vec![served("repo", &["a"]), served("repo", &["**"])],
    ] {
        assert_eq!(world.refused_change(serving(&world, all)), Refusal::KernelFloor);
    }
    world.make_change(serving(&world, vec![served("repo", &["a"; SERVED_PATHS_MAX])]));
}

#[test]
fn a_brain_cannot_propose_what_an_agent_with_its_scopes_can() {
    for (kind, refusal) in [(ActorKind::Agent, None), (ActorKind::Brain, Some(Refusal::Unauthorized))] {
        let mut world = World::new();
        world.make_change(enrolment(kind));
        let proposal = world.change(serving(&world, vec![served("repo", &["**"])]));
        let command = world.freeze_command(BRAIN, "brain", &proposal);
        assert_eq!(world.apply(command).reply.err(), refusal);
    }
}
