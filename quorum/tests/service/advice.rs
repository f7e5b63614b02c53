//! Tests the advice that verifiers give on intents that persons decide.

use redlatch_base::{Role, world};
use redlatch_proto::v1;
use redlatch_proto::v1::advise_response::Result as Wire;
use redlatch_types::records::{EvaluatorFindings, Intent, VoteVerdict};
use redlatch_types::{Canonical, Digest, IntentDigest};
use tokio::task::JoinSet;

use crate::node::Journal;
use crate::quorum::{Client, NAMES, Quorum, packet};

/// Intents that a verifier evaluates for advice at the same time.
const CONCURRENT_ADVICE: u8 = 4;

async fn advice(client: &mut Client, intent: &Intent, receipt: &str) -> Wire {
    let request = v1::AdviseRequest {
        intent: intent.to_canonical(),
        freeze_receipt: receipt.to_owned(),
        wants_confirmation: false,
    };
    let answer = client.advise(request).await.unwrap();
    answer.into_inner().result.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_build_that_the_boot_policy_refuses_neither_advises_nor_votes() {
    let mut quorum = Quorum::of(Journal::refusing_builds()).await;
    quorum.start("v1").await.unwrap();
    let mut client = quorum.client(Role::Node, "n1", "v1");
    for refusal in [
        client.advise(v1::AdviseRequest::default()).await.unwrap_err(),
        client.ballot(v1::BallotRequest::default()).await.unwrap_err(),
        client.open(v1::OpenRequest::default()).await.unwrap_err(),
        client.sign(v1::SignRequest::default()).await.unwrap_err(),
    ] {
        assert!(refusal.message().contains("boot policy"), "{refusal}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_verifier_without_a_key_advises_and_evaluates_each_intent_once() {
    let mut quorum = Quorum::new().await;
    quorum.objections.insert("v1", "the file is too large");
    quorum.start("v1").await.unwrap();
    let mut client = quorum.client(Role::Node, "n1", "v1");
    let (intent, receipt) = quorum.journal.freeze_for_persons(1);
    let first = advice(&mut client, &intent, &receipt).await;
    let Wire::Findings(bytes) = &first else {
        panic!("{first:?}");
    };
    let findings = EvaluatorFindings::from_canonical(bytes).unwrap();
    assert_eq!(findings.intent_digest, intent.digest());
    assert_eq!(findings.verdict(), VoteVerdict::Reject);
    let sentence = findings.findings[0].sentences[0].to_string();
    assert_eq!(sentence, "the file is too large");
    assert_eq!(advice(&mut client, &intent, &receipt).await, first);
    assert_eq!(quorum.evaluated_cases.lock().unwrap().len(), 1);

    // Advice is no vote, so the findings are not stored under their digest.
    let request = v1::FindingsRequest { digest: findings.digest().0.to_vec() };
    let stored = client.findings(request).await.unwrap().into_inner();
    assert_eq!(stored.findings, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_advice_on_an_intent_of_the_quorum_or_without_its_freeze() {
    let mut quorum = Quorum::new().await;
    quorum.start("v1").await.unwrap();
    let mut client = quorum.client(Role::Node, "n1", "v1");
    let (landing, landing_receipt) = quorum.journal.freeze(1);
    let (intent, receipt) = quorum.journal.freeze_for_persons(2);
    for (intent, receipt, code) in [
        (&landing, &landing_receipt, "wrong_variant"),
        (&intent, &landing_receipt, "candidate_mismatch"),
        (&landing, &receipt, "candidate_mismatch"),
        (&intent, &String::new(), "bad_signature"),
    ] {
        let answer = advice(&mut client, intent, receipt).await;
        assert_eq!(answer, Wire::Refusal(code.to_owned()));
    }
    assert!(quorum.evaluated_cases.lock().unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn confirms_owners_only_under_the_constitution_of_the_intent() {
    let mut quorum = Quorum::new().await;
    quorum.start("v1").await.unwrap();
    let mut client = quorum.client(Role::Node, "n1", "v1");
    let known = quorum.journal.freeze_for_persons(1);
    let later = quorum.journal.freeze_copy(&known.1, |it| it.constitution_digest = Digest::of(b"with owners"));
    // This verifier has no builder, so a request fails there after it has passed the comparison.
    for ((intent, freeze_receipt), cause) in [(known, "cannot build"), (later, "another constitution")] {
        let request = v1::AdviseRequest { intent: intent.to_canonical(), freeze_receipt, wants_confirmation: true };
        let status = client.advise(request).await.unwrap_err();
        assert!(status.message().contains(cause), "{status}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn advice_leaves_evaluations_for_ballots() {
    let quorum = Quorum::with_key().await;
    quorum.barrier.shut();
    let connection = quorum.client(Role::Node, "n1", "v1");
    let mut advised: JoinSet<IntentDigest> = JoinSet::new();
    for number in 1..=3 * CONCURRENT_ADVICE {
        let (intent, receipt) = quorum.journal.freeze_for_persons(number);
        let mut client = connection.clone();
        advised.spawn(async move {
            let answer = advice(&mut client, &intent, &receipt).await;
            assert!(matches!(answer, Wire::Findings(_)), "{answer:?}");
            intent.digest()
        });
    }
    quorum.barrier.arrived(CONCURRENT_ADVICE.into()).await;
    // All other advice waits, and a ballot does not.
    let (intent, receipt) = quorum.journal.freeze(100);
    let mut client = quorum.client(Role::Node, "n2", NAMES[0]);
    let asked = packet(&intent, &receipt, 16);
    let ballot = world::spawn(async move { client.ballot(asked).await });
    quorum.barrier.arrived(usize::from(CONCURRENT_ADVICE) + 1).await;
    let is_ballot = |case: &redlatch_verifier::evaluate::EvaluatorInput| case.intent() == &intent;
    let evaluated = quorum.evaluated_cases.lock().unwrap().clone();
    assert!(evaluated.iter().any(is_ballot));
    assert_eq!(evaluated.len(), usize::from(CONCURRENT_ADVICE) + 1);
    quorum.barrier.open();
    ballot.await.unwrap().unwrap();
    assert_eq!(advised.join_all().await.len(), 3 * usize::from(CONCURRENT_ADVICE));
}
