//! Provokes refusals of `land` whose hints need other commands, follows each hint, and lands.

use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};

const REFUSED: i32 = 3;

#[test]
fn a_used_up_grant_and_missing_evidence_have_hints_that_lead_to_a_landing() {
    let mut organism = Organism::start("hints");
    let (founding_grant, _) = organism.grant_of("agent");
    organism.propose_and_approve(&["grant", "revoke", &founding_grant]);
    give_grant(&organism, "1");
    let first = organism.commit("first");
    organism.land(&first, LAND_TIMEOUT_S).assert_exit(0, &[]);

    let second = organism.commit("second");
    let hint = "--action land --risk low --resource";
    let refused = organism.land(&second, LAND_TIMEOUT_S);
    refused.assert_exit(REFUSED, &["budget_exceeded", hint]);
    give_grant(&organism, "5");

    organism.reconfigure("sentinel", |text| {
        text.replacen("[rules]\n", "[rules]\nevidence_min = 2\n", 1)
    });
    let refused = organism.land(&second, LAND_TIMEOUT_S);
    refused.assert_exit(REFUSED, &["2 are needed", "pass each receipt"]);
    let author = organism.author("main");
    let receipts = [author.attest(&second), author.attest_as("lint", &second)];
    let evidence = ["--evidence", &receipts[0], &receipts[1]];
    let landed = author.land_with(&[], &second, LAND_TIMEOUT_S, &evidence);
    landed.assert_exit(0, &[]);
    assert_eq!(organism.head(), Some(second));
}

/// Gives the agent a new grant with this budget, and raises it to tier A3.
fn give_grant(organism: &Organism, budget: &str) {
    let data = organism.file("dataset", "100 drills\n");
    let promote = [
        "grant",
        "promote",
        "--dataset",
        &data,
        "--rollback-plan",
        &data,
    ];
    let first = "--subject agent --action land --risk low --resource demo:refs/heads/ --budget";
    let first: Vec<&str> = first.split(' ').chain([budget]).collect();
    organism.propose_and_approve(&[&promote[..], &first].concat());
    for tier in ["A1", "A2"] {
        let governance = organism.tool(&["-o", "json", "governance"]).json();
        let mut grants = governance["grants"].as_array().expect("a list").iter();
        let grant = grants.find(|it| it["tier"] == tier).expect("the new grant");
        let grant = grant["grant"].as_str().expect("a text");
        organism.propose_and_approve(&[&promote[..], &["--replaces", grant]].concat());
    }
}
