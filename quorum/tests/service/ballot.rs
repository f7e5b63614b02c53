//! Tests key ceremony, ballot and signature while verifiers stop, crash, or return with a rolled back disk.

use redlatch_ballot::coordinator::Abstention;
use redlatch_ballot::messages::SealedAnswer;
use redlatch_base::Role;
use redlatch_proto::v1;
use redlatch_proto::v1::voter_answer::Result as Wire;
use redlatch_service::store::SyncFailure;
use redlatch_types::command::RawCommand;
use redlatch_types::event::Acceptance;
use redlatch_types::records::{
    EvaluatorFindings, LandingMethod, QuorumDecision, RequestedLanding, SealLine, SealList, VerifierVote, VoteVerdict,
};
use redlatch_types::{Bytes, Canonical, Digest};
use redlatch_verifier::{FatalCause, StartFailure};

use crate::quorum::{NAMES, Quorum, id, packet};

#[tokio::test(flavor = "multi_thread")]
async fn the_journal_accepts_a_decision_with_one_dissent() {
    let mut quorum = Quorum::new().await;
    quorum.objections.insert("v4", "the file is too large");
    for name in NAMES {
        quorum.start(name).await.unwrap();
    }
    quorum.ready(&NAMES).await;
    let (intent, receipt) = quorum.journal.freeze(7);
    let decided = quorum.ballot(&intent, &receipt, 16).await.unwrap();
    let decision = decided.decision.open::<QuorumDecision>().unwrap();
    let counted = decision.record().signed_votes_dissents.clone();
    let verdicts: Vec<_> = counted.iter().map(|it| it.verdict).collect();
    use VoteVerdict::{Approve, Reject};
    assert_eq!(verdicts, [Approve, Approve, Approve, Reject]);
    let accepted = quorum.journal.apply(&RawCommand::Authorize(Box::new(decided.clone())));
    assert!(matches!(accepted, Ok(Acceptance::Authorized(_))), "{accepted:?}");
    // The vote is open, so the reason of the dissent can be read by its digest.
    let dissent = decided.votes[3].open::<VerifierVote>().unwrap().record().clone();
    let mut client = quorum.clients().remove(&id("v4")).unwrap();
    let request = v1::FindingsRequest { digest: dissent.findings_digest.0.to_vec() };
    let answer = client.findings(request).await.unwrap().into_inner();
    let bytes = answer.findings.expect("findings of an opened vote");
    assert_eq!(Digest::of(&bytes), dissent.findings_digest);
    let findings = EvaluatorFindings::from_canonical(&bytes).unwrap();
    let sentence = findings.findings[0].sentences[0].to_string();
    assert_eq!(sentence, "the file is too large");
}

#[tokio::test(flavor = "multi_thread")]
async fn decides_with_one_verifier_offline_and_abstains_with_two() {
    let mut quorum = Quorum::with_key().await;
    quorum.stop("v2").await;
    let (intent, receipt) = quorum.journal.freeze(1);
    let decided = quorum.ballot(&intent, &receipt, 16).await.unwrap();
    quorum.journal.apply(&RawCommand::Authorize(Box::new(decided))).unwrap();
    quorum.stop("v3").await;
    let (intent, receipt) = quorum.journal.freeze(2);
    let abstained = quorum.ballot(&intent, &receipt, 16).await;
    assert_eq!(abstained, Err(Abstention::InsufficientQuorum));
    // Both return with a new boot. They have stored the key, so they need no node to learn it.
    quorum.start("v2").await.unwrap();
    quorum.start("v3").await.unwrap();
    quorum.ready(&["v2", "v3"]).await;
    assert_eq!(quorum.generation("v2"), 2);
    let (intent, receipt) = quorum.journal.freeze(3);
    quorum.ballot(&intent, &receipt, 16).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn repeats_a_rejection_in_the_same_request_after_a_restart() {
    let mut quorum = Quorum::new().await;
    quorum.objections.insert("v4", "the change is harmful");
    quorum.make_key().await;
    let (_, original) = quorum.journal.freeze(7);
    for (request, nonce, verdict) in
        [(1, 1, VoteVerdict::Reject), (1, 2, VoteVerdict::Reject), (2, 3, VoteVerdict::Approve)]
    {
        let (intent, receipt) = quorum.journal.freeze_copy(&original, |intent| {
            intent.nonce = Digest([nonce; 32]);
            intent.request = Some(Box::new(RequestedLanding {
                request_id: Digest([request; 32]),
                method: LandingMethod::Exact,
                base: Bytes::default(),
                head: Bytes(vec![7; 20]),
                requested_at: 0,
                pull_request: None,
                asker: None,
            }));
        });
        let decided = quorum.ballot(&intent, &receipt, 16).await.unwrap();
        assert_eq!(decided.votes[3].open::<VerifierVote>().unwrap().record().verdict, verdict, "intent {nonce}");
        // After the first ballot, the verifier restarts with an evaluator that approves.
        if quorum.objections.remove("v4").is_some() {
            quorum.stop("v4").await;
            quorum.start("v4").await.unwrap();
            quorum.ready(&["v4"]).await;
        }
    }
}

fn sealed(answer: v1::VoterAnswer) -> SealedAnswer {
    match answer.result {
        Some(Wire::Answer(bytes)) => SealedAnswer::from_canonical(&bytes).unwrap(),
        other => panic!("{other:?}"),
    }
}

/// A share needs the opened vote of its signer, so it cannot leave earlier than that vote.
#[tokio::test(flavor = "multi_thread")]
async fn no_vote_and_no_share_leaves_before_its_sheet_is_durable() {
    let mut quorum = Quorum::with_key().await;
    let (intent, receipt) = quorum.journal.freeze(5);
    let mut clients = quorum.clients();
    let mut seals = Vec::new();
    for (verifier_id, client) in &mut clients {
        let answer = client.ballot(packet(&intent, &receipt, 16)).await.unwrap();
        seals.push(SealLine { verifier_id: verifier_id.clone(), seal: sealed(answer.into_inner()).sealed.seal });
    }
    let sheet = SealList { intent_digest: intent.digest(), seals };
    quorum.disks["v3"].fail_next_sync(SyncFailure::Lost);
    let client = clients.get_mut(&id("v3")).unwrap();
    let request = v1::OpenRequest { sheet: sheet.to_canonical() };
    let asked = client.open(request).await;
    assert!(asked.is_err(), "the vote must stay sealed: {asked:?}");
    let cause = quorum.ended("v3").await;
    let is_storage = matches!(cause, StartFailure::Fatal(FatalCause::Storage(_)));
    assert!(is_storage, "{cause}");
    // The verifier has opened no seal list, so it can still open one.
    quorum.start("v3").await.unwrap();
    quorum.ready(&["v3"]).await;
    quorum.ballot(&intent, &receipt, 32).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_vote_survives_a_crash_and_its_nonces_do_not() {
    let mut quorum = Quorum::with_key().await;
    let (intent, receipt) = quorum.journal.freeze(5);
    let mut clients = quorum.clients();
    // The first write stores the vote. The next one reaches the disk and still reports an error.
    let client = clients.get_mut(&id("v3")).unwrap();
    let first = client.ballot(packet(&intent, &receipt, 16)).await.unwrap();
    let first = sealed(first.into_inner());
    quorum.disks["v3"].fail_next_sync(SyncFailure::Written);
    let asked = client.ballot(packet(&intent, &receipt, 17)).await;
    assert!(asked.is_err(), "a verifier must not answer after a failed write");
    let cause = quorum.ended("v3").await;
    assert!(matches!(cause, StartFailure::Fatal(FatalCause::Storage(_))), "{cause}");
    quorum.start("v3").await.unwrap();
    quorum.ready(&["v3"]).await;
    let mut clients = quorum.clients();
    let client = clients.get_mut(&id("v3")).unwrap();
    let again = client.ballot(packet(&intent, &receipt, 18)).await.unwrap();
    let again = sealed(again.into_inner());
    assert_eq!(again.sealed, first.sealed, "a verifier must cast one vote per intent");
    let commitments = |it: &SealedAnswer| it.commitments.clone().expect("issued");
    assert_ne!(commitments(&again), commitments(&first), "a new boot must use new nonces");
    quorum.ballot(&intent, &receipt, 32).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_verifier_stops_after_its_disk_was_rolled_back() {
    let mut quorum = Quorum::with_key().await;
    let (intent, receipt) = quorum.journal.freeze(9);
    quorum.ballot(&intent, &receipt, 16).await.unwrap();
    quorum.stop("v1").await;
    quorum.start("v1").await.unwrap();
    quorum.ready(&["v1"]).await;
    assert_eq!(quorum.generation("v1"), 2);
    quorum.stop("v1").await;
    // The record of boot 2 is lost, so the next boot gets its number again. The peers remember boot 2.
    quorum.disks["v1"].rollback(1);
    quorum.start("v1").await.unwrap();
    let cause = quorum.ended("v1").await;
    let rolled_back = matches!(cause, StartFailure::Fatal(FatalCause::RolledBack { .. }));
    assert!(rolled_back, "{cause}");
}

#[tokio::test(flavor = "multi_thread")]
async fn refuses_to_vote_on_an_intent_that_differs_from_the_frozen_one() {
    let quorum = Quorum::with_key().await;
    let (intent, receipt) = quorum.journal.freeze(1);
    let (_, other_receipt) = quorum.journal.freeze(2);
    let mut client = quorum.clients().remove(&id("v1")).unwrap();
    let mut altered = intent.clone();
    altered.expires_at += 1;
    let mut unsigned = receipt.clone();
    let last_line = unsigned.trim_end().rfind("\n— ").unwrap();
    unsigned.truncate(last_line + 1);
    for (intent, receipt, code) in [
        (&altered, &receipt, "candidate_mismatch"),
        (&intent, &other_receipt, "candidate_mismatch"),
        (&intent, &unsigned, "bad_signature"),
        (&intent, &String::new(), "bad_signature"),
    ] {
        let answer = client.ballot(packet(intent, receipt, 16)).await.unwrap();
        let refused = answer.into_inner().result.unwrap();
        assert_eq!(refused, Wire::Refusal(code.to_owned()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn verifiers_find_the_quorum_key_although_a_node_hides_it() {
    let mut quorum = Quorum::new().await;
    // All verifiers read from node 1 first.
    quorum.journal.cluster.hide_first(1, "quorum_key_activated");
    for name in NAMES {
        quorum.start(name).await.unwrap();
    }
    quorum.ready(&NAMES).await;
    let (intent, receipt) = quorum.journal.freeze(7);
    quorum.ballot(&intent, &receipt, 16).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn evaluators_get_the_grant_and_the_earlier_ballots() {
    let quorum = Quorum::with_key().await;
    let mut client = quorum.client(Role::Node, "n1", "v1");
    let genesis = quorum.journal.genesis().grants[0].clone();
    for new in 1..=2 {
        let (intent, receipt) = quorum.journal.freeze(new);
        client.ballot(packet(&intent, &receipt, 1)).await.unwrap();
    }
    let evaluated_cases = std::mem::take(&mut *quorum.evaluated_cases.lock().unwrap());
    let ballots = evaluated_cases.iter().map(|it| it.past.proposer_hour.ballots);
    assert_eq!(ballots.collect::<Vec<_>>(), [0, 1]);
    assert!(evaluated_cases.iter().all(|it| it.grant.as_ref() == Some(&genesis)));
    assert_ne!(evaluated_cases[0].nonce, evaluated_cases[1].nonce);

    let later = quorum.journal.give_grant(genesis.budget + 1);
    quorum.wait_for_grant("v1", &later, 3).await;
}
