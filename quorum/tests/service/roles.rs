//! Tests that each call refuses each wrong role. The table has one row for each call and one column for each role.

use redlatch_base::Role;
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use tonic::Status;

use crate::quorum::{Client, Quorum};

const CALLS: [(&str, Role); 11] = [
    ("key", Role::Node),
    ("ballot", Role::Node),
    ("open", Role::Node),
    ("sign", Role::Node),
    ("findings", Role::Node),
    ("advise", Role::Node),
    ("prefetch", Role::Node),
    ("witness", Role::Node),
    ("boot", Role::Verifier),
    ("ceremony", Role::Verifier),
    ("last", Role::Operator),
];

async fn call(client: &mut Client, name: &str) -> Result<(), Status> {
    match name {
        "key" => client.key(v1::KeyRequest {}).await.map(drop),
        "ballot" => client.ballot(v1::BallotRequest::default()).await.map(drop),
        "open" => client.open(v1::OpenRequest::default()).await.map(drop),
        "sign" => client.sign(v1::SignRequest::default()).await.map(drop),
        "findings" => client.findings(v1::FindingsRequest::default()).await.map(drop),
        "advise" => client.advise(v1::AdviseRequest::default()).await.map(drop),
        "prefetch" => client.prefetch(v1::PrefetchRequest::default()).await.map(drop),
        "witness" => client.witness(v1::WitnessRequest::default()).await.map(drop),
        "boot" => client.boot(v1::BootRequest::default()).await.map(drop),
        "ceremony" => client.ceremony(v1::CeremonyRequest::default()).await.map(drop),
        "last" => client.last(v1::LastRequest {}).await.map(drop),
        other => panic!("no call {other}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_call_accepts_only_its_own_role() {
    let mut quorum = Quorum::new().await;
    quorum.start("v1").await.unwrap();
    let mut cells = 0;
    for role in Role::ALL {
        let caller = match role {
            Role::Node => "n1",
            Role::Verifier => "v2",
            Role::Sentinel => "sentinel",
            Role::Actuator => "actuator",
            _ => "client",
        };
        let mut client = quorum.client(role, caller, "v1");
        for (name, allowed) in CALLS {
            let answer = call(&mut client, name).await;
            let denied = answer.as_ref().err().is_some_and(|it| NoAnswer::of(it) == Some(NoAnswer::Denied));
            match role {
                _ if role == allowed => assert!(!denied, "{role} {name}"),
                Role::Node | Role::Verifier | Role::Operator => {
                    assert!(denied, "{role} {name}: {answer:?}")
                }
                // The connection itself is refused, so the status comes from no service.
                _ => {
                    let status = answer.expect_err("the connection must be refused");
                    assert_eq!(NoAnswer::of(&status), None, "{role} {name}: {status}");
                }
            }
            cells += 1;
        }
    }
    assert_eq!(cells, 9 * 11);
}
