//! Tests that a self-signed certificate counts only under an admission of its key, role, name and end.

use redlatch_base::Role;
use redlatch_base::transport::{Dialer, Limits, Listener};
use redlatch_fakes::certificates::{Authority, Files, key, leaf, peer, pin, uri};
use redlatch_types::SubjectId;
use redlatch_types::in_force::AdmittedSubject;
use redlatch_types::records::ActorKind;

use crate::service::{TestServer, any_free_port, is_identified_as};

#[tokio::test]
async fn accepts_a_self_signed_certificate_only_as_it_is_admitted() {
    let (root, node_key, own_key) = (Authority::root(), key(), key());
    let node = peer(Role::Node, "n1");
    let server = Files::with_key(&root, &node, &node_key).pinned("node/n1", pin(&node_key)).load();
    let listener = Listener::bind(any_free_port(), &server, &[Role::Client], Limits::default()).await;
    let running = TestServer::serve(listener.expect("the socket must be bound"));

    let files = Files::empty(&root).pinned("node/n1", pin(&node_key));
    let certificate = leaf(vec![uri(peer(Role::Client, "sam"))]).self_signed(&own_key);
    files.write_certificate(&certificate.expect("a certificate").pem());
    files.write_key(&own_key);
    let client = files.load();
    let pin_of = |key| pin(key).parse().expect("a digest");
    let end = client.validity().expires_at_ms;
    let admitted = AdmittedSubject {
        position: 1,
        kind: ActorKind::Agent,
        pin: pin_of(&own_key),
        expires_at: end,
        is_revoked: false,
    };
    for (name, admission, is_accepted) in [
        ("zoe", admitted, false),
        ("sam", AdmittedSubject { pin: pin_of(&node_key), ..admitted }, false),
        ("sam", AdmittedSubject { kind: ActorKind::Runner, ..admitted }, false),
        ("sam", AdmittedSubject { expires_at: end - 1, ..admitted }, false),
        ("sam", admitted, true),
    ] {
        let name: SubjectId = name.parse().expect("a name");
        server.directory().learn_subjects([(&name, admission)].into_iter());
        let link = Dialer::new(client.clone()).channel(&running.address.to_string(), &node);
        let answer = is_identified_as(&link.expect("an address"), "client/sam").await;
        assert_eq!(answer.is_ok_and(|it| it), is_accepted, "{name}: {admission:?}");
    }
}

#[tokio::test]
async fn only_the_roster_line_accepts_a_known_key_whose_renewal_was_missed() {
    let (root, node_key, node) = (Authority::root(), key(), peer(Role::Node, "n1"));
    let files = Files::empty(&root);
    let certificate = leaf(vec![uri(node.clone())]).self_signed(&node_key);
    files.write_certificate(&certificate.expect("a certificate").pem());
    files.write_key(&node_key);
    let listener = Listener::bind(any_free_port(), &files.load(), &[Role::Client], Limits::default()).await;
    let running = TestServer::serve(listener.expect("the socket must be bound"));
    let address = running.address.to_string();

    for (pinned, is_known) in [(&node_key, true), (&key(), false)] {
        let files = Files::with_key(&root, &peer(Role::Client, "sam"), &key());
        let dialer = Dialer::new(files.pinned("node/n1", pin(pinned)).load());
        let links = [(dialer.channel(&address, &node), false), (dialer.roster_channel(&address, &node), is_known)];
        for (link, is_accepted) in links {
            let answer = is_identified_as(&link.expect("an address"), "client/sam").await;
            assert_eq!(answer.is_ok_and(|it| it), is_accepted);
        }
    }
}
