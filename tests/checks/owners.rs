//! Owners, from a CODEOWNERS file to a receipt: who is asked for a landing, for a change of the rules and for a stop.

use super::*;

const USAGE: i32 = 2;

/// Waits until an intent waits for exactly these persons, and returns it.
#[track_caller]
fn awaiting(clone: &Checkout, persons: &[&str]) -> String {
    eventually(&format!("an intent waits for {persons:?}"), STEP_TIMEOUT, || {
        let listed = clone.json("operator", "intent list");
        let mut intents = listed["intents"].as_array()?.iter();
        let found = intents.find(|it| it["stage"] == "frozen" && it["awaited"] == json!(persons))?;
        found["intent"].as_str().map(str::to_owned)
    })
}

fn propose(clone: &Checkout, line: &str) -> Answer {
    Answer::of(&mut clone.command("operator", &format!("propose {line}")))
}

#[test]
fn an_owned_path_goes_to_its_owners_although_the_agent_has_a_grant() {
    let (organism, clone) = checked_organism("owners", &[]);
    let _runner = Runner::start(&organism, "runner", "runner");
    std::fs::create_dir(clone.folder.join(".github")).expect("writable");
    std::fs::write(clone.folder.join(".github/CODEOWNERS"), "*.pay @shop/money\n/free.pay\n!a @deputy\n")
        .expect("writable");
    propose(&clone, "owners").assert_exit(USAGE, &["@shop/money (line 1)", "line 3 is skipped"]);
    propose(&clone, "owners --map @shop/money=deputy").assert_exit(0, &["*.pay matches no file"]);
    let amendment = awaiting(&clone, &["approver", "deputy"]);
    organism.approve("approver", &amendment).assert_exit(0, &["+ owners of: *.pay in demo: 1 of deputy"]);
    assert_eq!(clone.json("agent", "governance")["owners"][0]["persons"], json!(["deputy"]));

    // The git gate's service does not run yet, so this landing bypasses the queue.
    clone.commit("prices.pay", "1\n");
    let landing = clone.landing("", ": redlatch approve");
    organism.approve("deputy", &awaiting(&clone, &["deputy"])).assert_exit(0, &["1 of deputy for *.pay"]);
    landing.assert_exit(0, &[]);

    let _service = organism.watch();
    let commit = clone.commit("free.pay", "2\n");
    clone.run("land").assert_exit(0, &[]);
    assert_eq!(clone.landed("main"), commit);

    another_person_cannot_approve_a_rename_for_the_owner(&organism, &clone);
    only_the_owner_gives_up_a_rule_or_widens_a_scope(&organism, &clone);
}

fn another_person_cannot_approve_a_rename_for_the_owner(organism: &Organism, clone: &Checkout) {
    clone.git("mv prices.pay prices");
    clone.git("commit -q -m rename");
    let landing = clone.landing("--merge", "persons decide: demo: 1 of deputy for *.pay");
    let review = awaiting(clone, &["deputy"]);
    organism.approve("approver", &review).assert_exit(0, &["needs more approvals"]);
    assert_eq!(awaiting(clone, &["deputy"]), review);
    organism.approve("deputy", &review).assert_exit(0, &[]);
    landing.assert_exit(0, &[]);
    let moves = audit::until_proven(clone, "landing landing landing landing");
    assert_eq!([&moves[2]["owners"], &moves[3]["owners"]], [&json!([]), &json!(["1 of deputy"])]);
}

fn only_the_owner_gives_up_a_rule_or_widens_a_scope(organism: &Organism, clone: &Checkout) {
    // The command approves for the persons in the folder, so it must choose the owner.
    clone.json("operator", "admit sam --new agent");
    let narrowed = organism.propose(&["subject", "scopes", "approver", "organism"]);
    organism.approve("deputy", &narrowed).assert_exit(0, &[]);
    propose(clone, "owners --person approver").assert_exit(USAGE, &["approver lacks the scope demo"]);
    propose(clone, "owners --path *.pay --remove").assert_exit(0, &["removes *.pay in demo"]);
    awaiting(clone, &["deputy"]);

    clone.json("approver", "red raise --scope everything --reason doubt");
    eventually("a person without the scope stops it", STEP_TIMEOUT, || {
        (organism.status()["state"] == "stopped").then_some(())
    });
}
