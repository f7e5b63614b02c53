//! `redlatch audit` behind a gate with hooks: rollbacks, adoptions, damaged receipts and a misleading clone.
//! docs/guides/audit.md audits a plain landing and a commit without a decision.

use std::path::Path;

use redlatch_client::audit::RECEIPTS;
use redlatch_types::Canonical;
use redlatch_types::event::Event;
use redlatch_types::receipt::Receipt;

use super::*;

pub(super) fn audit(clone: &Checkout, options: &str) -> Answer {
    audit_with(clone, &format!("origin/main {options}"), &clone.organism.join("trust-policy.txt"))
}

/// `err` of the answer has both outputs, as a terminal shows them.
fn audit_with(clone: &Checkout, arguments: &str, policy: &Path) -> Answer {
    let answer = clone.run(format!("audit --policy {} {arguments}", policy.display()).trim());
    Answer { err: format!("{}{}", answer.out, answer.err), ..answer }
}

pub(super) fn fetch(clone: &Checkout) {
    clone.git("fetch -q origin +refs/redlatch/rec*:refs/redlatch/rec* +main:refs/remotes/origin/main");
}

/// Waits until the audit passes with these kinds of moves, and returns the moves.
#[track_caller]
pub(super) fn until_proven(clone: &Checkout, kinds: &str) -> Vec<Value> {
    eventually(kinds, STEP_TIMEOUT, || {
        fetch(clone);
        let answer = audit(clone, "-o json");
        let moves = answer.json()["moves"].as_array()?.clone();
        (answer.code == Some(0) && moves.iter().map(|it| &it["kind"]).eq(kinds.split(' '))).then_some(moves)
    })
}

/// Moves a ref as an administrator can, without the hooks.
fn bypass(organism: &Organism, clone: &Checkout, spec: &str) {
    git(&organism.bare(), &["fetch", "-q", &clone.folder.display().to_string(), spec]);
}

#[test]
fn an_audit_follows_rollbacks_and_adoptions_and_notices_damaged_receipts() {
    let (mut organism, clone) = checked_organism("audit", &[]);
    let (_runner, service) = (Runner::start(&organism, "runner", "runner"), organism.watch());
    let undone = clone.commit("undone", "");
    let landed = clone.json("agent", "land --wait 600 --rebase");
    let moves = until_proven(&clone, "landing landing");
    assert!(moves[1]["deciders"].as_array().is_some_and(|it| it.len() >= 3), "{moves:#?}");

    let intent = landed["intent"].as_str().expect("a digest");
    clone.json("operator", &format!("--deadline 600 red raise --scope intent:{intent} --verb rollback --reason test"));
    until_proven(&clone, "landing landing rollback");
    organism.wait_until_stops_end("after the rollback");
    organism.propose_and_approve(&["reset", "--cause", "test"]);
    bypass(&organism, &clone, "main:main");
    fetch(&clone);
    assert_eq!(audit(&clone, "-o json").json()["unproven"], json!([{ "commit": undone, "summary": "undone" }]));
    clone.json("operator", "propose adopt main");
    clone.approve();

    clone.commit("reviewed", "");
    let landing = clone.landing("--rebase --ask --waive test", "persons decide");
    organism.approve("approver", &organism.waiting_intent()).assert_exit(0, &[]);
    landing.assert_exit(0, &[]);
    let moves = until_proven(&clone, "landing landing rollback adoption landing");
    assert_eq!(moves[3]["commits"][0]["commit"], undone);
    audit(&clone, "").assert_exit(0, &["adopted", "stop: latch 1", "persons: ", "verifiers confirm", "test waived"]);
    service.stop();

    notices_each_changed_or_missing_receipt(&clone);
    bypass(&organism, &clone, &format!("+{RECEIPTS}:{RECEIPTS}"));
    let repair = || {
        clone.json("gate", &format!("gate receipts --repo {}", organism.bare().display()));
        clone.landed(RECEIPTS)
    };
    assert_eq!(repair(), repair(), "a complete ref stays");
    organism.kill_all();
    fetch(&clone);
    audit(&clone, "--repository demo").assert_exit(0, &[]);
    trusts_nothing_in_the_clone(&clone);
}

/// Leaves a damaged ref in the clone.
fn notices_each_changed_or_missing_receipt(clone: &Checkout) {
    let complete = clone.git(&format!("rev-parse {RECEIPTS}"));
    let restore = || clone.git(&format!("checkout -q --detach {complete}"));
    let audit_commit = || {
        clone.git(&format!("update-ref {RECEIPTS} HEAD"));
        audit(clone, "")
    };
    let audit_without = |files: &[(Receipt, &str)]| {
        restore();
        clone.git(&format!("rm -q {}", Vec::from_iter(files.iter().map(|it| it.1)).join(" ")));
        clone.git("commit -q -m removed");
        audit_commit()
    };
    restore();
    let listed = clone.git("ls-files");
    let read = |path| Receipt::parse(&std::fs::read(clone.folder.join(path)).expect("a file")).expect("a receipt");
    let mut files = Vec::from_iter(listed.lines().map(|it| (read(it), it)));
    files.sort_by_key(|(it, _)| it.proof.index);
    for file in files.chunks(1) {
        audit_without(file).assert_exit(1, &["PROBLEM"]);
    }
    // The rollback and the adoption end where they began, so only the branch's version shows them.
    let [ordered, adopted] = ["rollback_ordered", "activated"].map(|word| {
        files.iter().position(|(it, _)| Event::from_canonical(&it.leaf).is_ok_and(|it| it.word() == word)).expect(word)
    });
    audit_without(&files[ordered..=adopted]).assert_exit(1, &["receipts are missing for 2 of the changes"]);

    let (receipt, path) = &files[2];
    let changed = Receipt { leaf: files[1].0.leaf.clone(), proof: receipt.proof.clone() };
    clone.commit(path, &changed.to_string());
    clone.commit("foreign", &receipt.to_string());
    audit_commit().assert_exit(1, &[&format!("{path}: invalid"), "foreign: the receipt is for another leaf"]);
}

fn trusts_nothing_in_the_clone(clone: &Checkout) {
    audit(clone, "--repository other").assert_exit(1, &["are for demo, and not for other"]);
    audit(clone, "--since HEAD").assert_exit(2, &["HEAD is not a commit of origin/main"]);
    let foreign = redlatch_tests::repository().join("tests/frozen/receipt-development.policy");
    audit_with(clone, "main", &foreign).assert_exit(1, &["policy not met", "NO PROOF"]);
    clone.git("checkout -q -b other origin/main");
    audit_with(clone, "other", &clone.organism.join("trust-policy.txt")).assert_exit(1, &["NO PROOF"]);

    let (decided, hidden, head) = (clone.landed("main"), clone.commit("hidden", ""), clone.commit("top", ""));
    clone.git("update-ref refs/remotes/origin/main origin/main~");
    audit(clone, "").assert_exit(1, &["the clone is behind"]);
    clone.git("update-ref refs/remotes/origin/main HEAD");
    clone.git(&format!("tag origin/main {decided}"));
    clone.git(&format!("replace --graft {head} {decided}"));
    std::fs::create_dir_all(clone.folder.join(".git/info")).expect("writable");
    std::fs::write(clone.folder.join(".git/info/grafts"), format!("{head} {decided}\n")).expect("writable");
    audit(clone, &format!("--since {decided}")).assert_exit(1, &[&format!("{hidden} hidden")]);
    std::fs::write(clone.folder.join(".git/shallow"), head + "\n").expect("writable");
    audit(clone, "").assert_exit(2, &["git fetch --unshallow"]);
}
