//! Tests that sentinel and actuator run only with their pinned build and policy, and check each
//! other.

use std::time::Duration;

use redlatch_base::party::meet;
use redlatch_base::transport::{Dialer, Limits, Listener, Routes, serve};
use redlatch_base::{Role, exit::chain};
use redlatch_service::diagnostics::Readiness;
use redlatch_service::pins::PartyService;
use redlatch_types::records::AddedPin;
use redlatch_types::{Bytes, Digest};

use crate::cluster;
use crate::parties::Parties;
use crate::wait_until;
use crate::world::journal::{ROOT, root_act, sealed_root_act};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

#[tokio::test(flavor = "multi_thread")]
async fn refuses_to_start_with_a_policy_that_the_roster_does_not_pin() {
    let mut parties = Parties::new().await;
    parties.policy_digest = Some(Digest::ZERO);
    let refused = parties.try_actuator().await.err().expect("the policy must be refused");
    assert!(chain(&refused).contains("the roster pins the policy"));
    let refused = parties.try_sentinel(Default::default()).await.err();
    let refused = refused.expect("the policy must be refused");
    assert!(chain(&refused).contains("the roster pins the policy"));
    parties.policy_digest = None;
    let (_actuator, _) = parties.actuator().await;
    let (_sentinel, readiness) = parties.sentinel("repo:refs/").await;
    wait_until("both are as pinned", || async { pins_fault(&readiness).is_none() }).await;
}

/// The root pins the policy that both processes have now. Both were down at that time.
#[tokio::test(flavor = "multi_thread")]
async fn starts_after_a_root_act_that_changed_its_pin() {
    let mut parties = Parties::new().await;
    parties.policy_digest = Some(Digest::ZERO);
    parties.cluster.world(|world| {
        let old = world.governance().roster.clone();
        let act = root_act(world, |act| {
            act.roster.sentinel.key = old.sentinel.key;
            act.old_outbox_root = None;
            for party in [&mut act.roster.sentinel, &mut act.roster.actuator] {
                party.policy_digest = Digest::ZERO;
            }
            let (kernel, roster) = (&mut act.kernel, &act.roster);
            kernel.sentinel_identity_binary_policy_digest = roster.sentinel.pin_digest();
            kernel.safety_actuator_identity_binary_policy_digest = roster.actuator.pin_digest();
        });
        world.ok(sealed_root_act(world, &act, ROOT));
    });
    let (_actuator, _) = parties.actuator().await;
    let (_sentinel, readiness) = parties.sentinel("repo:refs/").await;
    wait_until("both are as pinned", || async { pins_fault(&readiness).is_none() }).await;
}

/// The first act pins a policy. The second only adds a repository to it.
#[tokio::test(flavor = "multi_thread")]
async fn starts_with_a_policy_that_a_root_act_added() {
    let first = b"[rules]\nallowed = [\"repo:a/\"]\n".to_vec();
    let second = b"[rules]\nallowed = [\n    \"repo:a/\",\n    \"repo:b/\",\n]\n".to_vec();
    let mut parties = Parties::of(cluster::with_real_pulses()).await;
    parties.policy_digest = Some(Digest::of(&second));
    parties.cluster.world(|world| {
        let old = world.governance().roster.clone();
        let act = root_act(world, |act| {
            act.roster.sentinel.key = old.sentinel.key;
            act.old_outbox_root = None;
            act.roster.sentinel.policy_digest = Digest::of(&first);
            act.roster.actuator.policy_digest = Digest::of(&second);
            let (kernel, roster) = (&mut act.kernel, &act.roster);
            kernel.sentinel_identity_binary_policy_digest = roster.sentinel.pin_digest();
            kernel.safety_actuator_identity_binary_policy_digest = roster.actuator.pin_digest();
        });
        world.ok(sealed_root_act(world, &act, ROOT));
        let before = world.governance();
        let added =
            vec![AddedPin { party: before.roster.sentinel.name.clone(), earlier: Bytes(first), later: Bytes(second) }];
        let act = root_act(world, |act| {
            act.number = 2;
            act.kernel = before.kernel.clone();
            let roster = before.roster.with_added_pins(&[], &added);
            act.roster = roster.expect("it must follow the pinned policy");
            act.old_outbox_root = None;
            act.added_policies = added;
        });
        world.ok(sealed_root_act(world, &act, ROOT));
    });
    let (_actuator, _) = parties.actuator().await;
    let (_sentinel, readiness) = parties.sentinel("repo:refs/").await;
    wait_until("both are as pinned", || async { pins_fault(&readiness).is_none() }).await;
}

/// Why the sentinel does not accept the actuator as the pinned one.
fn pins_fault(readiness: &Readiness) -> Option<String> {
    let states = readiness.states();
    let pins = states.into_iter().find(|it| it.name == "pins");
    pins.expect("the condition must exist").unmet
}

#[tokio::test(flavor = "multi_thread")]
async fn sentinel_is_not_ready_if_the_actuator_differs_from_its_pin() {
    let mut parties = Parties::new().await;
    let roster = parties.cluster.genesis().roster;
    let mut runs_as = parties.runs_as(&roster.actuator);
    runs_as.builds = Digest::ZERO;
    let credentials = parties.identities.credentials(Role::Actuator, "actuator");
    let wrong_actuator =
        PartyService { credentials: credentials.clone(), own: runs_as, caller: None, routines: Default::default() };
    let callers = [Role::Sentinel];
    let listener = Listener::bind(parties.red_line, &credentials, &callers, Limits::default());
    let routes = Routes::new().service(wrong_actuator.server());
    tokio::spawn(serve(listener.await.expect("the port must be free"), routes, std::future::pending()));
    let (_sentinel, readiness) = parties.sentinel("repo:refs/").await;
    wait_until("the sentinel reports another build list", || async {
        pins_fault(&readiness).is_some_and(|it| it.contains("the roster pins the list of builds"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn actuator_objects_to_a_sentinel_that_differs_from_its_pin() {
    let mut parties = Parties::new().await;
    let (_actuator, _) = parties.actuator().await;
    let credentials = parties.identities.credentials(Role::Sentinel, "sentinel");
    let peer = parties.identities.peer(Role::Actuator, "actuator");
    let link = Dialer::new(credentials).channel(&parties.red_line.to_string(), &peer);
    let link = link.expect("the address must be valid");
    let roster = parties.cluster.genesis().roster;
    let pinned = parties.runs_as(&roster.sentinel);
    let answer = meet(&link, Some(&pinned), ANSWER_TIMEOUT).await.expect("the actuator must answer");
    assert!(answer.certificate.is_some(), "the answer contains its expiry");
    assert_eq!((answer.runs_as, answer.objection.as_str()), (parties.runs_as(&roster.actuator), ""));
    let mut changed = pinned;
    changed.policy = Digest::ZERO;
    let answer = meet(&link, Some(&changed), ANSWER_TIMEOUT).await.expect("the actuator must answer");
    assert!(answer.objection.contains("the roster pins the policy"), "{answer:?}");
    let answer = meet(&link, None, ANSWER_TIMEOUT).await.expect("the actuator must answer");
    assert!(!answer.objection.is_empty(), "an actuator must not accept a missing pin");
}
