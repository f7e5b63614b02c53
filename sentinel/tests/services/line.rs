//! Tests that wrong roles, wrong signers and altered orders are refused on every call.

use redlatch_base::Role;
use redlatch_proto::answer::NoAnswer;
use redlatch_proto::v1;
use redlatch_types::records::*;
use redlatch_types::*;
use tonic::Status;

use crate::cluster::OPERATOR;
use crate::parties::Parties;
use crate::world::journal::{AGENT, OWNER, SENTINEL};
use crate::world::key;

const OTHERS: [(Role, &str); 7] = [
    (Role::Node, "n2"),
    (Role::Verifier, "va"),
    (Role::Actuator, "actuator"),
    (Role::Client, "agent"),
    (Role::Gate, "gate"),
    (Role::Operator, "operator"),
    (Role::Runner, "runner"),
];

/// Whether the call was denied, or the connection was refused. No method has read the request then.
fn is_kept_out(status: &Status) -> bool {
    matches!(NoAnswer::of(status), None | Some(NoAnswer::Denied))
}

#[tokio::test(flavor = "multi_thread")]
async fn every_wrong_role_is_refused_on_every_call_of_the_sentinel() {
    let mut parties = Parties::new().await;
    let (_sentinel, _) = parties.sentinel("repo:refs/").await;
    for (role, name) in OTHERS {
        let mut client = parties.sentinel_client(role, name);
        if role != Role::Node {
            let status = client.evaluate(v1::EvaluateRequest::default()).await;
            let status = status.unwrap_err();
            assert!(is_kept_out(&status), "{role}: {status:?}");
        }
        if role != Role::Node && role != Role::Verifier {
            let status = client.alarm(v1::AlarmRequest::default()).await;
            let status = status.unwrap_err();
            assert!(is_kept_out(&status), "{role}: {status:?}");
        }
        if ![Role::Operator, Role::Runner, Role::Gate].contains(&role) {
            let status = client.report(v1::ReportRequest::default()).await;
            let status = status.unwrap_err();
            assert!(is_kept_out(&status), "{role}: {status:?}");
        }
        if role != Role::Operator {
            // A client is refused only because its key belongs to an agent.
            let signer = if role == Role::Client { AGENT } else { OPERATOR };
            let order = Envelope::sign(parties.scope(), &key(signer), &parties.order(1, RedScope::Everything));
            let request = v1::RaiseRequest { order: order.to_canonical() };
            let status = client.raise(request).await.unwrap_err();
            assert!(is_kept_out(&status), "{role}: {status:?}");
            let status = client.outbox(v1::OutboxRequest {}).await.unwrap_err();
            assert!(is_kept_out(&status), "{role}: {status:?}");
        }
    }
    assert_eq!(parties.outbox().await.unwrap().head, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_may_order_and_read_a_stop_with_a_clients_certificate() {
    let mut parties = Parties::new().await;
    let (_sentinel, _) = parties.sentinel("repo:refs/").await;
    let scope = RedScope::Subject("agent".parse().unwrap());
    let order = Envelope::sign(parties.scope(), &key(OWNER), &parties.order(1, scope));
    let request = v1::RaiseRequest { order: order.to_canonical() };
    let mut client = parties.sentinel_client(Role::Client, "alice");
    let raised = client.raise(request).await.unwrap().into_inner();
    assert_eq!(raised.outbox_epoch, 1);
    assert_eq!(client.outbox(v1::OutboxRequest {}).await.unwrap().into_inner().head, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_sentinel_may_use_the_red_line() {
    let mut parties = Parties::new().await;
    let (_actuator, _) = parties.actuator().await;
    for (role, name) in OTHERS {
        let mut client = parties.red_line_client(role, name);
        let status = client.red(v1::RedRequest::default()).await.unwrap_err();
        assert!(is_kept_out(&status), "{role}: {status:?}");
        let status = client.beat(v1::BeatRequest::default()).await.unwrap_err();
        assert!(is_kept_out(&status), "{role}: {status:?}");
        let status = client.prove(v1::ProveRequest::default()).await.unwrap_err();
        assert!(is_kept_out(&status), "{role}: {status:?}");
    }
    let others = OTHERS.into_iter().chain([(Role::Sentinel, "sentinel")]);
    for (role, name) in others.filter(|(role, _)| !matches!(role, Role::Gate | Role::Operator)) {
        let mut client = parties.hold_line_client(role, name);
        let nonce = vec![0; 32];
        let status = client.permit(v1::PermitRequest { nonce }).await.unwrap_err();
        assert!(is_kept_out(&status), "{role}: {status:?}");
    }
    let mut gate = parties.hold_line_client(Role::Gate, "gate");
    let short = v1::PermitRequest { nonce: vec![0; 31] };
    assert!(gate.permit(short).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_the_sentinels_connection_with_a_wrong_signature() {
    let mut parties = Parties::new().await;
    let (_actuator, _) = parties.actuator().await;
    let beat = SentinelBeat {
        sequence: 1,
        writer_generation: 1,
        outbox_epoch: OutboxEpoch(0),
        outbox_root_digest: Digest::ZERO,
    };
    let mut elsewhere = parties.scope();
    elsewhere.organism_id = OrganismId(Digest::ZERO);
    let mut line = parties.red_line_client(Role::Sentinel, "sentinel");
    for envelope in
        [Envelope::sign(parties.scope(), &key(AGENT), &beat), Envelope::sign(elsewhere, &key(SENTINEL), &beat)]
    {
        let bytes = envelope.to_canonical();
        let request = v1::BeatRequest { beat: bytes.clone() };
        assert!(line.beat(request).await.is_err());
        let request = v1::RedRequest { segment: vec![bytes.clone()] };
        assert!(line.red(request).await.is_err());
        let request = v1::ProveRequest { pulse: bytes };
        assert!(line.prove(request).await.is_err());
    }
    // The metrics count these refusals. Another party may have the sentinel's certificate, but not
    // its key.
    let counted = parties.actuator_metrics.render();
    for line in ["wrong_key\"} 3", "wrong_organism\"} 3"] {
        assert!(counted.contains(line), "{line} in {counted}");
    }
    assert_eq!(parties.permit().await.unwrap().sentinel, SentinelHealth::Silent);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_authentic_order_is_obeyed_and_only_once() {
    let mut parties = Parties::new().await;
    let (_sentinel, _) = parties.sentinel("repo:refs/").await;
    let scope = RedScope::Subject("agent".parse().unwrap());
    let order = parties.order(1, scope.clone());
    let good = Envelope::sign(parties.scope(), &key(OPERATOR), &order);
    let mut altered = good.clone();
    altered.body = Bytes(parties.order(1, RedScope::Everything).to_canonical());
    let mut elsewhere = parties.scope();
    elsewhere.organism_id = OrganismId(Digest::ZERO);
    let mut unreasoned = order.clone();
    unreasoned.reason = Text::lossy(" ");
    for bad in [
        Envelope::sign(parties.scope(), &key(AGENT), &order),
        Envelope::sign(elsewhere, &key(OPERATOR), &order),
        Envelope::sign(parties.scope(), &key(OPERATOR), &unreasoned),
        altered,
    ] {
        let status = parties.raise_bytes(bad.to_canonical()).await.unwrap_err();
        assert!(NoAnswer::of(&status).is_some(), "{status:?}");
    }
    assert!(parties.raise_bytes(vec![0xff]).await.is_err());
    assert_eq!(parties.outbox().await.unwrap().head, 0);
    for _ in 0..2 {
        let raised = parties.raise_bytes(good.to_canonical()).await.unwrap();
        assert_eq!(raised.outbox_epoch, 1);
        let entry = Envelope::from_canonical(&raised.entry).unwrap();
        let entry = entry.open::<RedRecord>().unwrap().record().clone();
        let verdict = RedVerdict::from_canonical(&entry.red_verdict.0).unwrap();
        let stopped = RedScope::from_kind_and_value(verdict.scope_kind, &verdict.scope_value);
        assert_eq!(stopped, Some(scope.clone()));
    }
    assert_eq!(parties.outbox().await.unwrap().head, 1);
}
