//! Tests the quorum's decisions on nine real processes while verifiers fail at a certain step.
//!
//! - One verifier is killed, or hangs, before its vote, after its seal, before the opening or
//!   before its share. The other three decide.
//! - Two verifiers fail. The remaining two cannot decide.
//! - Three verifiers in only two failure domains cannot decide either.
//!
//! All verifiers approve at once, so only the failed one can delay a decision.

use std::collections::BTreeMap;

use redlatch_tests::ballots::Ballots;
use redlatch_tests::cluster::STEP_TIMEOUT;
use redlatch_tests::organism::{Loss, Organism};
use redlatch_tests::process::{Answer, command};
use redlatch_tests::{binary, eventually};
use redlatch_types::IntentDigest;

const VERIFIERS: [&str; 4] = ["v1", "v2", "v3", "v4"];
/// Before the vote, after the seal, before the opening, before the signature share.
const STEPS: [&str; 4] = ["verifier.vote", "verifier.sealed", "verifier.open", "verifier.sign"];
/// All pairs of verifiers.
const PAIRS: [[&str; 2]; 6] = [["v1", "v2"], ["v1", "v3"], ["v3", "v4"], ["v2", "v4"], ["v2", "v3"], ["v1", "v4"]];
/// The ways in which a pair fails.
const LOSSES: [[Loss; 2]; 3] = [[Loss::Killed, Loss::Killed], [Loss::Hung, Loss::Hung], [Loss::Killed, Loss::Hung]];

/// An organism whose verifiers can fail at a failpoint, and a client that starts ballots.
struct Quorum {
    organism: Organism,
    ballots: Ballots,
}

impl Quorum {
    fn start(what: &str) -> Quorum {
        let organism = Organism::start_with_failpoints(what);
        let ballots = Ballots::of(&organism);
        Quorum { organism, ballots }
    }

    /// Takes a verifier down when it reaches a step. Returns false if the ballot was decided before
    /// the verifier reached it.
    fn take_down(&mut self, verifier: &'static str, step: &str, loss: Loss, intent: IntentDigest) -> bool {
        let failpoints = self.organism.failpoints(verifier);
        let what = format!("{verifier} reaches {step}");
        let reached = eventually(&what, STEP_TIMEOUT, || {
            let reached = failpoints.is_reached(step);
            (reached || self.ballots.is_decided(intent)).then_some(reached)
        });
        if reached {
            self.organism.take_down(verifier, loss);
        }
        failpoints.disarm(step);
        reached
    }
}

#[test]
fn only_test_builds_report_failpoints_in_their_version() {
    for kind in ["node", "verifier", "sentinel", "actuator"] {
        let shipped = binary(&format!("redlatch-{kind}"));
        let shipped = Answer::of(command(&shipped).arg("--version"));
        let mut test_build = command(&binary("redlatch-failpoints"));
        let test_build = Answer::of(test_build.args(["/nowhere", kind, "--version"]));
        assert_eq!((shipped.code, test_build.code), (Some(0), Some(0)));
        assert!(shipped.out.starts_with(&format!("redlatch-{kind} ")), "{shipped:?}");
        assert_eq!(test_build.out, format!("{} (test build: stops at failpoints)\n", shipped.out.trim()));
    }
}

#[test]
fn decides_without_any_one_verifier_but_not_without_a_failure_domain() {
    let mut quorum = Quorum::start("ballots");
    decides_without_any_one_verifier(&mut quorum);
    needs_three_failure_domains(&mut quorum);
}

fn decides_without_any_one_verifier(quorum: &mut Quorum) {
    let mut decided_without = BTreeMap::new();
    for step in STEPS {
        for verifier in VERIFIERS {
            for loss in [Loss::Killed, Loss::Hung] {
                quorum.organism.failpoints(verifier).arm(step);
                let intent = quorum.ballots.begin();
                let lost = quorum.take_down(verifier, step, loss, intent);
                let refusal = quorum.ballots.wait_for_end(intent);
                assert_eq!(refusal, None, "{verifier} {loss:?} at {step}");
                if lost {
                    quorum.organism.bring_back(verifier, loss);
                    decided_without.insert(intent, (verifier, step));
                }
            }
        }
    }
    // The coordinator asks only three verifiers to sign, so the fourth never reaches that step.
    assert!(decided_without.len() >= 30, "{decided_without:?}");
    let decisions = quorum.ballots.decisions();
    for (intent, (verifier, step)) in decided_without {
        let decision = &decisions[&intent];
        let mut voted = decision.signed_votes_dissents.iter();
        let voted = voted.any(|it| it.verifier_id.as_str() == verifier);
        assert_eq!(voted, step == "verifier.sign", "{verifier} at {step}");
        let mut unopened = decision.unopened_seals.iter();
        let unopened = unopened.any(|it| it.verifier_id.as_str() == verifier);
        assert_eq!(unopened, step == "verifier.open", "{verifier} at {step}");
    }
}

/// Tests every pair at two of the steps. At each step one pair is killed, one pair hangs, and one
/// pair does both.
#[test]
fn refuses_a_ballot_if_any_two_verifiers_are_lost() {
    let mut quorum = Quorum::start("pairs");
    for (number, step) in STEPS.into_iter().enumerate() {
        let pairs = PAIRS.iter().skip(number % 2).step_by(2);
        for (pair, losses) in pairs.zip(LOSSES) {
            let pair: Vec<_> = pair.iter().copied().zip(losses).collect();
            pair.iter().for_each(|(it, _)| quorum.organism.failpoints(it).arm(step));
            let intent = quorum.ballots.begin();
            for (verifier, loss) in &pair {
                let lost = quorum.take_down(verifier, step, *loss, intent);
                assert!(lost, "{verifier} of {pair:?} at {step}");
            }
            let refusal = quorum.ballots.wait_for_end(intent);
            let expected = Some("insufficient_quorum");
            assert_eq!(refusal.as_deref(), expected, "{pair:?} at {step}");
            pair.iter().for_each(|(it, loss)| quorum.organism.bring_back(it, *loss));
        }
    }
    let intent = quorum.ballots.begin();
    assert_eq!(quorum.ballots.wait_for_end(intent), None, "the ballot decides with all four verifiers");
}

/// Moves v2 to the failure domain of v1. Now every decision needs both v3 and v4, because it needs
/// three failure domains.
fn needs_three_failure_domains(quorum: &mut Quorum) {
    let organism = &mut quorum.organism;
    let (vote, witness) = (organism.new_key("v2-vote"), organism.new_key("v2-witness"));
    let keys = ["--vote-key", &vote, "--witness-key", &witness];
    let moved = ["key", "replace", "v2", "--domain", "domain-1"];
    organism.approve_command(&[&moved[..], &keys[..]].concat());
    VERIFIERS.iter().for_each(|it| organism.wait_for_failure(it));
    organism.wipe("v2");
    let [vote, witness] = ["vote", "witness"].map(|it| organism.key_setting("v2", it));
    organism.spawn_with("v2", &[&vote, &witness]);
    organism.start_all();

    for (verifier, expected) in [("v1", None), ("v3", Some("insufficient_independence"))] {
        quorum.organism.suspend(verifier);
        let intent = quorum.ballots.begin();
        let refusal = quorum.ballots.wait_for_end(intent);
        assert_eq!(refusal.as_deref(), expected, "without {verifier}");
        quorum.organism.resume(verifier);
    }
}
