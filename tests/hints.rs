//! Provokes refusals of `land` whose hints need other commands, follows each hint, and lands.

use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::eventually;
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};

const REFUSED: i32 = 3;

#[test]
fn a_used_up_grant_and_missing_evidence_have_hints_that_lead_to_a_landing() {
    let mut organism = Organism::start("hints");
    renew_grant(&organism, "1");
    let first = organism.commit("first");
    organism.land(&first, LAND_TIMEOUT_S).assert_exit(0, &[]);

    let second = organism.commit("second");
    let refused = organism.land(&second, LAND_TIMEOUT_S);
    refused.assert_exit(REFUSED, &["budget_exceeded", "propose grant renew"]);
    await_warnings(&organism, true);
    renew_grant(&organism, "50");
    await_warnings(&organism, false);

    organism.reconfigure("sentinel", |text| text.replacen("[rules]\n", "[rules]\nevidence_min = 2\n", 1));
    let refused = organism.land(&second, LAND_TIMEOUT_S);
    refused.assert_exit(REFUSED, &["2 are needed", "pass each gate receipt"]);
    let author = organism.author("main");
    let receipts = [author.attest(&second), author.attest_as("lint", &second)];
    let evidence = ["--evidence", &receipts[0], &receipts[1]];
    let landed = author.land_with(&[], &second, LAND_TIMEOUT_S, &evidence);
    landed.assert_exit(0, &[]);
    assert_eq!(organism.head(), Some(second));
}

fn renew_grant(organism: &Organism, budget: &str) {
    let data = organism.file("dataset", "100 drills\n");
    let files = ["--dataset", &data, "--rollback-plan", &data];
    organism.propose_and_approve(&[&["grant", "renew", "agent", "--budget", budget], &files[..]].concat());
}

/// Waits until both `status` and the metrics warn of a grant that runs out, or neither does.
fn await_warnings(organism: &Organism, expected: bool) {
    eventually(&format!("warnings: {expected}"), STEP_TIMEOUT, || {
        let in_status = organism.status()["hints"].to_string().contains("propose grant renew");
        let in_metrics = organism.metric("n1", "redlatch_grants_running_out_count") > 0.0;
        ([in_status, in_metrics] == [expected; 2]).then_some(())
    });
}
