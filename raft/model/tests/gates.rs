//! Checks which commits the view of the state lets a git gate delete.

use redlatch_model::gates;
use redlatch_proto::v1;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::limits::DAY_MS;
use redlatch_types::records::*;
use redlatch_types::{Bytes, Canonical, Envelope};
use world::{AGENT, MAIN, OWNER, World, id, key};

#[path = "../../../tests/kit/src/journal/mod.rs"]
mod world;

fn send(world: &mut World, subject: &str, signer: u8, act: &QueueAct) -> Acceptance {
    let payload = act.to_canonical();
    let record = world.envelope_record(subject, &payload);
    world.ok(RawCommand::Queue {
        envelope: Envelope::sign(world.scope(), &key(signer), &record),
        payload: Bytes(payload),
    })
}

#[test]
fn the_gate_keeps_the_commit_of_a_removed_request_and_not_of_a_withdrawn_one() {
    let mut world = World::with_crew();
    let mut stored = Vec::new();
    for (commit, subject, signer, cause) in
        [(2, "agent", AGENT, RequestEnd::Withdrawn), (3, "alice", OWNER, RequestEnd::Removed)]
    {
        let resource = GitRef { repository: id("repo"), reference: Text::lossy(MAIN) };
        let land = LandPayload { resource, old: Bytes(vec![1; 20]), new: Bytes(vec![commit; 20]) };
        stored.push(land.candidate_digest().0.to_vec());
        let request = LandingRequest::new(land, LandingMethod::Rebase, id("gate"), world.now() + DAY_MS);
        let Acceptance::Queued { request_id: request } =
            send(&mut world, "agent", AGENT, &QueueAct::Request(Box::new(request)))
        else {
            panic!("the journal must queue the request")
        };
        send(
            &mut world,
            subject,
            signer,
            &QueueAct::End { request_id: request, cause, refusal: None, remarks: vec![Text::lossy("a reason")] },
        );
    }
    assert!(world.state.authority.queue.is_empty());
    let withdrawn = stored[0].clone();
    let question = v1::GateWorkRequest { stored, ..Default::default() };
    assert_eq!(gates::work(&world.state.authority, &id("repo"), &question).unneeded, [withdrawn]);
}
