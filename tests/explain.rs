//! Tests `redlatch intent show` on nine real processes: a landing, a refusal, a ballot with too few
//! verifiers, and a landing that persons decide.
//!
//! The output must match the examples in tests/explain.txt.

use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::organism::{LAND_TIMEOUT_S, Organism};
use redlatch_tests::process::Answer;
use redlatch_tests::{eventually, excerpt, repository};

const REFUSED: i32 = 3;
const UNAVAILABLE: i32 = 4;
/// With this wait, a landing is not proposed again after an outage of verifiers.
const ONE_BALLOT_S: u32 = 30;
/// The setting with which a verifier rejects larger files.
const STRICT: &str = "evaluate.git.file_bytes_max=20";
/// A ballot usually goes on without a fourth vote that is one second late. With this setting it waits a minute longer.
const PATIENT: &str = "evaluate.deadline_ms=80000";

/// Returns the last frozen intent.
fn last_intent(organism: &Organism) -> String {
    let frozen = organism.last_leaf("frozen").expect("the intent must be frozen");
    let intent = &frozen["fields"]["intent"];
    intent.as_str().expect("a digest").to_owned()
}

/// Shows the last intent until the output matches the example below this line of the page. A node waits only briefly
/// for a verifier's findings, and asks again for the next reader.
#[track_caller]
fn assert_shown_as_in(page: &str, opening: &str, organism: &Organism) {
    let block = excerpt::block(page, opening);
    // The first line is the command.
    let (command, printed) = block.split_first().expect("the page shows it");
    assert!(command.starts_with("$ redlatch intent show "), "{command}");
    let intent = last_intent(organism);
    eventually(&format!("tests/explain.txt, {opening}"), STEP_TIMEOUT, || {
        let shown: Answer = organism.tool(&["intent", "show", &intent]);
        assert_eq!(shown.code, Some(0), "{shown:#?}");
        let Some(difference) = excerpt::first_difference(printed, &shown.out) else {
            return Some(());
        };
        eprintln!("{difference}\n\n{}", shown.out);
        None
    });
}

fn restart_with_file_limit(organism: &mut Organism, name: &'static str) {
    organism.stop(name);
    organism.spawn_with(name, &[STRICT, PATIENT]);
    organism.wait_ready(name);
}

#[test]
fn intent_show_explains_the_outcome_of_an_intent() {
    let page = repository().join("tests/explain.txt");
    let page = std::fs::read_to_string(page).expect("readable");
    let mut organism = Organism::start("explain");
    restart_with_file_limit(&mut organism, "v4");
    let first = organism.commit("larger-than-v4-likes");
    let landed = organism.land(&first, LAND_TIMEOUT_S);
    assert_eq!(landed.code, Some(0), "{landed:#?}");
    assert_shown_as_in(&page, "A landing", &organism);

    restart_with_file_limit(&mut organism, "v3");
    let second = organism.commit("larger-than-two-of-them-like");
    organism.land(&second, LAND_TIMEOUT_S).assert_exit(REFUSED, &["refused: insufficient_quorum"]);
    assert_shown_as_in(&page, "A refusal", &organism);

    organism.stop("v3");
    organism.stop("v4");
    let third = organism.commit("small");
    organism.land(&third, ONE_BALLOT_S).assert_exit(UNAVAILABLE, &["unavailable: insufficient_quorum"]);
    assert_shown_as_in(&page, "Too few verifiers", &organism);

    organism.spawn_with("v4", &[STRICT]);
    organism.start_all();
    verifiers_advise_the_persons_who_decide(&organism, &page);
}

/// Persons see what the verifiers would vote, and may decide otherwise.
#[track_caller]
fn verifiers_advise_the_persons_who_decide(organism: &Organism, page: &str) {
    let proof = organism.file("proof", "every gate passed\n");
    let files = ["--evidence", &proof, "--rollback-plan", &proof];
    organism.propose_and_approve(&[&["mode", "HUMAN_GATED"], &files[..]].concat());
    // The example shows the first commit of a branch.
    let author = organism.author("release");
    let commit = author.commit("larger-than-v4-likes");
    let landed = std::thread::scope(|scope| {
        let landing = scope.spawn(|| author.land(&commit, LAND_TIMEOUT_S));
        let intent = eventually("all four verifiers advise", STEP_TIMEOUT, || {
            let intent = last_intent(organism);
            let shown = organism.tool(&["-o", "json", "intent", "show", &intent]);
            let advice = shown.json()["advice"].as_array()?.len();
            (advice == 4).then_some(intent)
        });
        assert_shown_as_in(page, "A landing that one person", organism);
        let approved = organism.approve("deputy", &intent);
        approved.assert_exit(0, &["v4 would reject:", "no objection from v1, v2, v3;"]);
        landing.join().expect("the task must end")
    });
    landed.assert_exit(0, &["approved by deputy"]);
    assert_eq!(author.head(), Some(commit));
}
