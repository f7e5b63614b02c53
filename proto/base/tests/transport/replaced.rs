//! Tests that the roster overrides the configured pin and address of a replaced party.

use std::time::Duration;

use rcgen::{KeyPair, PublicKeyData};
use redlatch_base::Role;
use redlatch_base::transport::{Dialer, Limits, Link, Listener};
use redlatch_fakes::certificates::{Authority, Files, key, peer, pin};
use redlatch_types::in_force::AdmittedSubject;
use redlatch_types::records::{
    ActorKind, AllowedBuilds, JournalTreeHead, PinnedParty, Replacement, Roster, Text, TlsAdmission,
};
use redlatch_types::{Bytes, Digest, PublicKey, RosterEpoch, SubjectId};

use crate::service::{TestServer, any_free_port, is_identified_as};

/// A roster in which the root has replaced the sentinel.
fn roster_with_sentinel(name: &str, tls_key: &KeyPair, address: &str) -> Roster {
    let party =
        |name: &str| PinnedParty::new(name.parse().expect("a name"), PublicKey([0; 32]), Digest::ZERO, Digest::ZERO);
    let mut roster = Roster {
        roster_epoch: RosterEpoch(2),
        nodes: Vec::new(),
        verifiers: Vec::new(),
        sentinel: party(name),
        actuator: party("a"),
        builds: AllowedBuilds::default(),
    };
    let admission = TlsAdmission {
        tls_key: Bytes(tls_key.subject_public_key_info()),
        expires_at: u64::MAX,
        enrolment: Bytes(Vec::new()),
        address: Text::lossy(address),
        peer_address: Text::default(),
    };
    roster.set_replacement(&Replacement {
        roster_epoch: RosterEpoch(2),
        kept: JournalTreeHead { size: 0, root: Digest::ZERO },
        parties: Vec::new(),
        sentinel: Some(admission),
        actuator: None,
    });
    roster
}

async fn answers(link: &Link) -> bool {
    let call = tokio::time::timeout(Duration::from_secs(60), is_identified_as(link, ""));
    call.await.expect("the call must end").is_ok()
}

#[tokio::test]
async fn a_listener_refuses_a_replaced_key_also_on_an_open_connection() {
    for new_name in ["s", "successor"] {
        let root = Authority::root();
        let [node_key, old_key, new_key] = [key(), key(), key()];
        let node = peer(Role::Node, "n1");
        let server = Files::with_key(&root, &node, &node_key).pinned("sentinel/s", pin(&old_key)).load();
        let listener = Listener::bind(any_free_port(), &server, &[Role::Sentinel], Limits::default()).await;
        let running = TestServer::serve(listener.expect("the socket must be bound").on_red_line());
        let link = |name: &str, key: &KeyPair| {
            let files = Files::with_key(&root, &peer(Role::Sentinel, name), key).pinned("node/n1", pin(&node_key));
            Dialer::new(files.load()).red_line(&running.address.to_string(), &node).expect("an address")
        };
        let open = link("s", &old_key);
        assert!(answers(&open).await);
        assert!(!answers(&link(new_name, &new_key)).await);

        server.directory().learn_roster(&roster_with_sentinel(new_name, &new_key, ""));
        assert!(!answers(&open).await);
        assert!(!answers(&link("s", &old_key)).await);
        assert!(answers(&link(new_name, &new_key)).await);
    }
}

#[tokio::test]
async fn a_link_finds_the_new_key_at_the_admitted_or_the_configured_address() {
    let root = Authority::root();
    let [old_key, new_key] = [key(), key()];
    let sentinel = peer(Role::Sentinel, "s");
    let [old, new] = [&old_key, &new_key].map(|it| Files::with_key(&root, &sentinel, it).load());
    let old = TestServer::start(&old, &[Role::Client], Limits::default()).await;
    let new = TestServer::start(&new, &[Role::Client], Limits::default()).await;
    for (configured, admitted, is_found) in [(&old, &new, true), (&new, &old, true), (&old, &old, false)] {
        let dialer =
            Dialer::new(Files::of(&root, &peer(Role::Client, "sam")).pinned("sentinel/s", pin(&old_key)).load());
        let link = dialer.red_line(&configured.address.to_string(), &sentinel).expect("an address");
        dialer.directory().learn_roster(&roster_with_sentinel("s", &new_key, &admitted.address.to_string()));
        assert_eq!(answers(&link).await, is_found);
    }
}

#[tokio::test]
async fn a_node_that_pins_services_refuses_the_old_certificate_of_a_runner() {
    let root = Authority::root();
    let node_key = key();
    let node = peer(Role::Node, "n1");
    let server = Files::with_key(&root, &node, &node_key).load();
    let running = TestServer::start(&server, &[Role::Runner], Limits::default()).await;
    let old = Files::of(&root, &peer(Role::Runner, "ci")).pinned("node/n1", pin(&node_key)).load();
    let link = Dialer::new(old).channel(&running.address.to_string(), &node).expect("an address");
    let name: SubjectId = "ci".parse().expect("a name");
    let new = AdmittedSubject {
        position: 1,
        kind: ActorKind::Runner,
        pin: Digest::ZERO,
        expires_at: u64::MAX,
        is_revoked: false,
    };
    server.directory().learn_subjects([(&name, new)].into_iter());
    assert!(answers(&link).await);
    server.directory().pin_services();
    assert!(!answers(&link).await);
}
