//! A block, from its ratification to its archival.

use super::{Checkout, REFUSED, STEP_TIMEOUT, eventually};

/// Proposes a change of a block, approves it, and waits until the list has `expected`.
fn change(clone: &Checkout, line: &str, expected: &str) {
    let proposed = clone.json("operator", &format!("block {line}"));
    let intent = proposed["intent"].as_str().expect("a digest");
    clone.json("approver", &format!("approve {intent} --yes"));
    wait_for_list(clone, expected);
}

fn wait_for_list(clone: &Checkout, expected: &str) {
    eventually(expected, STEP_TIMEOUT, || clone.run("block list").out.contains(expected).then_some(()));
}

pub(super) fn a_block_adds_its_checks_and_shows_their_receipts(clone: &Checkout) {
    change(
        clone,
        "ratify pay --path pay.* --check rules=sh<pay.rules --risk high --future",
        "0 of 1 required gate receipts are fresh",
    );
    assert_eq!(clone.json("agent", "block list")["blocks"][0]["risk"], "high");
    // The block's check would fail here, because its file is missing.
    clone.commit("elsewhere", "1\n");
    clone.run("land").assert_exit(0, &[]);

    clone.commit("pay.rules", "echo wrong; false\n");
    clone.run("land").assert_exit(REFUSED, &["check pay/rules has failed"]);
    clone.commit("pay.rules", "echo right\n");
    clone.run("land").assert_exit(0, &["check pay/rules: passed"]);
    wait_for_list(clone, "1 of 1 required gate receipts are fresh");
    the_manifest_has_the_receipt_the_modes_and_the_binaries(clone);

    clone.commit("pay.rules", "echo later\n");
    let waiting = clone.landing("--waive pay/rules", "waiting for 1 approval");
    change(clone, "archive pay", "there are no blocks");
    waiting.assert_exit(REFUSED, &["stale_scope"]);
}

fn the_manifest_has_the_receipt_the_modes_and_the_binaries(clone: &Checkout) {
    let listed = clone.json("agent", "block list");
    let receipt = listed["blocks"][0]["checks"][0]["receipt"].as_str().expect("a digest");
    let receipts = format!("1 of 1 required gate receipts are fresh; pay/rules: {receipt:.12}");
    let mut expected = vec![
        ("block:demo/pay".to_owned(), receipts.as_str()),
        ("proven_modes".to_owned(), "none"),
        ("unproven_modes".to_owned(), "POLICY_AUTONOMOUS (the constitution has no evidence rule)"),
        ("live".to_owned(), "runner/runner"),
    ];
    let parties = ["node/n1", "verifier/v1", "sentinel/sentinel", "actuator/actuator", "runner/runner"];
    expected.extend(parties.map(|it| (format!("binary:{it}"), env!("CARGO_PKG_VERSION"))));
    for (name, part) in expected {
        eventually(&name, STEP_TIMEOUT, || {
            let manifest = clone.json("operator", "manifest");
            let fact = manifest["facts"].as_array()?.iter().find(|it| it["name"] == name)?;
            fact["value"].as_str()?.contains(part).then_some(())
        });
    }
}
