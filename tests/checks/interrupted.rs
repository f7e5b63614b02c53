//! A repeated `land` continues the intent of an interrupted one.

use super::*;

const INDETERMINATE: i32 = 5;
const CONTINUES: &str = "continuing your open intent";
const WAITS: &str = "waiting for 1 approval";

/// Starts a landing that persons decide, and kills it while it waits. Returns whether it has continued an intent.
fn interrupt(clone: &Checkout, options: &str) -> bool {
    let mut landing = clone.landing(options, WAITS);
    landing.0.signal(Signal::KILL);
    eventually("the landing ends", STEP_TIMEOUT, || landing.0.ended());
    landing.0.output().contains(CONTINUES)
}

#[test]
fn a_repeated_land_continues_its_open_intent_and_persons_approve_once() {
    let (organism, clone) = checked_organism("interrupted", &[]);
    let _runner = Runner::start(&organism, "runner", "runner");
    let commit = clone.commit("check.sh", &format!("echo begin\n{SCRIPT}"));
    assert!(!interrupt(&clone, "--waive test"));
    assert!(!interrupt(&clone, ""), "the first intent waives a check");
    clone.run("land --wait 1").assert_exit(INDETERMINATE, &[CONTINUES, "may still commit", "--intent"]);
    clone.approve();
    let landed = clone.run("land --wait 60");
    landed.assert_exit(0, &[CONTINUES]);
    clone.run("land").assert_exit(REFUSED, &["there is nothing to land"]);
    assert!(!landed.err.contains("reserved"), "{landed:#?}");
    assert_eq!(clone.landed("main"), commit);

    clone.git("reset -q --hard HEAD~");
    clone.commit("behind", "");
    assert!(!interrupt(&clone, "--rebase --waive test"));
    clone.run("land --wait 1 --rebase --waive test").assert_exit(INDETERMINATE, &["run the same command again"]);
    clone.approve();
    clone.run("land --wait 60 --rebase --waive test").assert_exit(0, &[CONTINUES]);
    assert_eq!(clone.landed("main~"), commit);

    a_stop_ends_the_approval_of_an_interrupted_landing(&organism, &clone);
}

fn a_stop_ends_the_approval_of_an_interrupted_landing(organism: &Organism, clone: &Checkout) {
    let head = clone.landed("main");
    clone.git(&format!("reset -q --hard {head}"));
    clone.commit("stopped", "");
    interrupt(clone, "--waive test");
    clone.approve();
    clone.json("operator", "red raise --scope repository:demo --reason drill");
    organism.wait_until_stops_end("after the RED");
    clone.run("land --wait 60 --waive test").assert_exit(REFUSED, &[]);
    organism.propose_and_approve(&["reset", "--cause", "drill"]);
    organism.propose_and_approve(&["grant", "restore"]);
    assert!(!interrupt(clone, "--waive test"), "persons decide again");
    assert_eq!(clone.landed("main"), head);
}
