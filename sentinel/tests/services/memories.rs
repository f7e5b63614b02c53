//! Tests the parties that remember the outbox besides journal and actuator: verifiers, and a
//! counter on other storage.

use redlatch_base::Role;
use redlatch_proto::answer::NoAnswer;
use redlatch_service::diagnostics::Readiness;
use redlatch_service::store::SimDisk;
use redlatch_types::records::*;
use redlatch_types::{Canonical, Digest, Envelope, OutboxEpoch};

use crate::parties::{Parties, RunningParty, last_red};
use crate::wait_until;
use crate::world::key;

/// Allows every branch.
const ALL_BRANCHES: &str = "repo:refs/heads/";

/// Why a condition of `/readyz` is not met.
fn unmet(readiness: &Readiness, condition: &str) -> Option<String> {
    let states = readiness.states();
    let found = states.into_iter().find(|it| it.name == condition);
    found.expect("the condition must exist").unmet
}

async fn raise(parties: &Parties, n: u8) {
    let scope = RedScope::Subject("agent".parse().unwrap());
    parties.raise(n, scope).await.unwrap();
}

/// Restarts the sentinel with an empty disk. The nodes are down and no actuator runs, so only
/// verifiers and counter remember its outbox.
async fn restart_with_empty_disk(parties: &mut Parties, sentinel: RunningParty) -> (RunningParty, Readiness) {
    sentinel.stop().await;
    parties.sentinel_disk = SimDisk::new();
    parties.sentinel(ALL_BRANCHES).await
}

/// Waits until the sentinel knows that it has lost a RED, and has stopped everything.
async fn wait_for_detected_loss(parties: &Parties) {
    wait_until("damaged", || async {
        let outbox = parties.outbox().await.unwrap();
        outbox.health.contains("another chain")
    })
    .await;
    assert_eq!(last_red(parties).await.0, Some(RedScope::Everything));
    let head = parties.outbox().await.unwrap().head;
    assert_eq!(head, 2, "the new RED must follow the remembered one");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_green_waits_for_all_verifiers_but_one() {
    let mut parties = Parties::new().await;
    parties.verifiers = vec!["va", "vb"];
    let (_actuator, _) = parties.actuator().await;
    let (_sentinel, readiness) = parties.sentinel(ALL_BRANCHES).await;
    wait_until("the sentinel waits for two verifiers", || async {
        let why = unmet(&readiness, "outbox");
        why.is_some_and(|it| it.ends_with("remember: verifier vc, verifier vd"))
    })
    .await;
    let intent = parties.cluster.freeze_landing();
    let refused = parties.evaluate(intent).await.unwrap_err();
    assert!(refused.message().contains("not yet compared"), "{refused:?}");
    parties.remember("vd", Vec::new()).await.unwrap();
    wait_until("sound", || async { readiness.is_ready() }).await;
    let verdict = parties.evaluate(intent).await.unwrap();
    assert_eq!(verdict.verdict, VerdictKind::Green);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_verifier_detects_a_sentinel_that_lost_a_red() {
    let mut parties = Parties::new().await;
    parties.cluster.set_down(true);
    let (sentinel, _) = parties.sentinel(ALL_BRANCHES).await;
    raise(&parties, 1).await;
    let beat = parties.remember("va", Vec::new()).await.unwrap();
    let envelope = Envelope::from_canonical(&beat).unwrap();
    let signed = envelope.open::<SentinelBeat>().unwrap();
    assert_eq!(signed.record().outbox_epoch, OutboxEpoch(1));
    let (_sentinel, _) = restart_with_empty_disk(&mut parties, sentinel).await;
    assert_eq!(parties.outbox().await.unwrap().head, 0);
    // The sentinel does not ask a verifier to replace its memory by this outbox.
    let no_beat: Vec<u8> = Vec::new();
    assert_eq!(parties.remember("va", beat).await.unwrap(), no_beat);
    wait_for_detected_loss(&parties).await;
    assert_eq!(parties.remember("vb", Vec::new()).await.unwrap(), no_beat);
}

#[tokio::test(flavor = "multi_thread")]
async fn verifiers_get_one_signed_beat_until_the_outbox_grows() {
    let mut parties = Parties::new().await;
    parties.cluster.set_down(true);
    let (_sentinel, _) = parties.sentinel(ALL_BRANCHES).await;
    let beat = parties.remember("va", Vec::new()).await.unwrap();
    assert_eq!(parties.remember("vb", Vec::new()).await.unwrap(), beat);
    raise(&parties, 1).await;
    let beat = parties.remember("va", Vec::new()).await.unwrap();
    let signed = Envelope::from_canonical(&beat).unwrap().open::<SentinelBeat>().unwrap();
    assert_eq!(signed.record().outbox_epoch, OutboxEpoch(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forged_beat_does_not_mark_the_outbox_damaged() {
    let mut parties = Parties::new().await;
    let (_sentinel, _) = parties.sentinel(ALL_BRANCHES).await;
    let claim = SentinelBeat {
        sequence: 1,
        writer_generation: 1,
        outbox_epoch: OutboxEpoch(9),
        outbox_root_digest: Digest::of(b"lost"),
    };
    // The first beat has another signer, so it says nothing about this outbox. The second one is
    // forged.
    let signed = Envelope::sign(parties.scope(), &key(20), &claim);
    let forged = Envelope { key: key(parties.sentinel_key).public_key(), ..signed.clone() };
    assert!(parties.remember("va", signed.to_canonical()).await.is_ok());
    for (name, beat, refusal) in [
        ("va", forged.to_canonical(), NoAnswer::Invalid),
        ("va", b"no beat".to_vec(), NoAnswer::Invalid),
        ("without-a-seat", Vec::new(), NoAnswer::Denied),
    ] {
        let refused = parties.remember(name, beat).await.unwrap_err();
        assert_eq!(NoAnswer::of(&refused), Some(refusal), "{refused:?}");
    }
    let mut node = parties.sentinel_client(Role::Node, "n1");
    let refused = node.remember(redlatch_proto::v1::RememberRequest::default());
    let refused = refused.await.unwrap_err();
    assert_eq!(NoAnswer::of(&refused), Some(NoAnswer::Denied));
    assert_eq!(parties.outbox().await.unwrap().head, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_counter_alone_detects_a_lost_outbox() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("counter");
    std::fs::write(&file, "").unwrap();
    let mut parties = Parties::new().await;
    parties.counter = Some(file.clone());
    parties.cluster.set_down(true);
    let (sentinel, _) = parties.sentinel(ALL_BRANCHES).await;
    raise(&parties, 1).await;
    wait_until("counted", || async { !std::fs::read(&file).unwrap().is_empty() }).await;
    let (_sentinel, _) = restart_with_empty_disk(&mut parties, sentinel).await;
    wait_for_detected_loss(&parties).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_counter_that_cannot_be_read_stops_everything() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("mounted/counter");
    let mut parties = Parties::new().await;
    parties.counter = Some(file.clone());
    parties.cluster.set_down(true);
    let (_actuator, _) = parties.actuator().await;
    let (_sentinel, readiness) = parties.sentinel(ALL_BRANCHES).await;
    wait_until("stopped", || async { parties.outbox().await.unwrap().head == 1 }).await;
    let why = unmet(&readiness, "counter").unwrap();
    assert!(why.contains("mounted/counter"), "{why}");
    assert_eq!(last_red(&parties).await.0, Some(RedScope::Everything));
    parties.cluster.set_down(false);
    // The disk is mounted again. The stop stays until people reset it, and no second RED follows.
    std::fs::create_dir(file.parent().unwrap()).unwrap();
    std::fs::write(&file, "").unwrap();
    wait_until("counted", || async { readiness.is_ready() }).await;
    assert_eq!(parties.outbox().await.unwrap().head, 1);
}
