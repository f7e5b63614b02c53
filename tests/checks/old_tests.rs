//! Persons decide a landing that weakens the tests of its check.

use super::*;

#[test]
fn an_added_test_lands_alone_and_persons_decide_a_deleted_one() {
    let (organism, clone) = checked_organism("old-tests", &[]);
    organism.propose_and_approve(&["check", "test", "--command", "sh check.sh", "--test-path", "*.test"]);
    let _runner = Runner::start(&organism, "runner", "runner");
    clone.commit("sum", "3\n");
    clone.commit("sum.test", "grep 3 sum\n");
    clone.run("land").assert_exit(0, &[]);

    clone.git("rm -q sum.test");
    clone.commit("sum", "4\n");
    let landing = clone.landing("", "0 of 1 persons approve");
    let (output, reasons) = (landing.0.output(), ["sum.test is removed", "FAILED sum.test"]);
    let digest_after = |text: &str| &output.split_once(text).expect(text).1[..64];
    let log = clone.run(&format!("check log {}", digest_after("(redlatch check log ")));
    assert!(log.out.contains("FAILED sum.test"), "{log:#?}");
    let shown = clone.run(&format!("intent show {}", digest_after("redlatch approve ")));
    for text in [shown.out, clone.run("check show").out, clone.approve()] {
        // The approval text wraps long lines.
        let text = text.replace("\n  > ", " ");
        assert!(reasons.iter().all(|it| text.contains(it)), "{text}");
    }
    landing.assert_exit(0, &reasons);
}
