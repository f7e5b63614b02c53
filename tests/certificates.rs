//! Tests expiring certificates: redlatch warns a month ahead, and an expired one never blocks a
//! RED.

use redlatch_base::{Role, world};
use redlatch_tests::cluster::{Cluster, STEP_TIMEOUT};
use redlatch_tests::eventually;
use redlatch_tests::identity::Authority;
use redlatch_tests::organism::Organism;
use redlatch_tests::process::page;
use rustix::process::Signal;

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

#[test]
fn reports_an_expiring_certificate_and_a_refused_reload_while_ready() {
    let mut cluster = Cluster::create("certificates-expiring");
    let (organism, place) = (cluster.organism_folder(), cluster.node_folder("n1"));
    let expiry = world::now_unix_ms() + 20 * DAY_MS;
    let id = cluster.genesis().organism_id();
    Authority::of(&organism).renew(id, Role::Node, &place, expiry);
    cluster.start_all();

    let address = cluster.address("n1", "diagnostics");
    let shown = |path: &str| page(address, path).expect("the process must be running");
    let (code, ready) = shown("/readyz");
    assert_eq!(code, 200, "{ready}");
    assert!(ready.contains("met   certificate: it expires at "), "{ready}");
    let first_expired = (expiry / 1_000 + 1) * 1_000;
    let gauge = format!("redlatch_tls_certificate_expiry_milliseconds {first_expired}\n");
    assert!(shown("/metrics").1.contains(&gauge));
    let note_of = |holder: &str| {
        let status = cluster.tool(&["status"]).json();
        let mut certificates = status["certificates"].as_array().expect("a list").iter();
        let found = certificates.find(|it| it["holder"] == holder);
        found.expect("it answered")["note"].to_string()
    };
    assert!(note_of("node/n1").contains("in 19 days"));
    assert_eq!(note_of("node/n2"), "\"\"");

    std::fs::write(place.join("tls.pem"), "none").expect("the folder of this test is writable");
    cluster.process("n1").signal(Signal::HUP);
    eventually("the refused reload shows", STEP_TIMEOUT, || {
        let (code, ready) = page(address, "/readyz")?;
        assert_eq!(code, 200, "{ready}");
        ready.contains("the last reload was refused").then_some(())
    });
    let refused = "redlatch_tls_certificate_reloads_total{result=\"refused\"} 1\n";
    assert!(page(address, "/metrics").expect("the process must be running").1.contains(refused));
}

#[test]
fn latches_a_red_despite_expired_certificates() {
    let mut organism = Organism::start("certificates-expired");
    let (place, id) = (organism.organism_folder(), organism.genesis().organism_id());
    let authority = Authority::of(&place);
    for (name, role) in [("sentinel", Role::Sentinel), ("actuator", Role::Actuator)] {
        organism.stop(name);
        // This time is in the year 2001.
        authority.renew(id, role, &place.join(name), 1_000_000_000_000);
    }
    organism.spawn_with("actuator", &[]);
    organism.spawn_with("sentinel", &[]);
    let raise = ["red", "raise", "--scope", "everything", "--reason", "test"];
    eventually("the sentinel accepts an order", STEP_TIMEOUT, || (organism.tool(&raise).code == Some(0)).then_some(()));
    eventually("the journal latches it", STEP_TIMEOUT, || {
        let status = organism.tool(&["-o", "json", "status"]).json();
        status["stops"].to_string().contains("latch").then_some(())
    });
    eventually("the actuator holds it", STEP_TIMEOUT, || {
        let seen = organism.metric("actuator", "redlatch_actuator_reds_seen_total");
        (seen > 0.0).then_some(())
    });
    let waits = organism.unready_reason("sentinel");
    assert!(waits.contains("unmet certificate: it expired at "), "{waits}");
}
