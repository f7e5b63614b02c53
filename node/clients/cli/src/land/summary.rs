//! The short output of `land`, which is printed without `--verbose`. `LandingSummary` sorts the client's progress
//! reports into three groups:
//!
//! ```text
//!   progress ─┬─ the target, a warning, a call for persons ─▶ printed at once, and only once
//!             ├─ passed checks, the decision ───────────────▶ kept for the final answer
//!             └─ what the landing waits for ────────────────▶ one line that a terminal redraws
//! ```
//!
//! A landing can be checked and decided several times. The final answer has only the last results.

use std::collections::{BTreeMap, BTreeSet};

use redlatch_client::answer::{LandedCommit, Location};
use redlatch_client::{Failure, Progress, Step, escape};
use redlatch_terminal::output::progress::{short_id, short_line};
use redlatch_types::Name;

use super::wording;

const WAITS_FOR_DECISION: &str = "waiting for the decision";
const WAITS_FOR_PERSONS: &str = "waiting for persons";
/// The hexadecimal digits of a digest.
const DIGEST_DIGITS: usize = 64;

/// What one command has learned about its landing.
#[derive(Default)]
pub(super) struct LandingSummary {
    /// What the landing is waiting for.
    pub(super) waits_for: String,
    has_reported_target: bool,
    /// The line of each check that has not ended.
    running: BTreeMap<Name, String>,
    /// The line of each passed check that is not printed yet.
    passed: BTreeMap<Name, String>,
    /// Who has decided.
    decision: Option<String>,
    /// Who has declined, and why. Printed only if the landing succeeds, because a refusal's own text has them already.
    declines: BTreeSet<String>,
    /// The urgent lines that were printed already, so that none is repeated.
    printed: BTreeSet<String>,
}

impl LandingSummary {
    /// Records one step, and returns the lines to print now. If the step has a new urgent line, the checks that have
    /// passed so far are printed before it.
    pub(super) fn add(&mut self, progress: &Progress) -> Vec<String> {
        match self.urgent_line(progress) {
            Some(line) if self.printed.insert(line.clone()) => self.take_checks().into_iter().chain([line]).collect(),
            _ => Vec::new(),
        }
    }

    /// Records a step, and returns its line if that line must be printed at once. Each arm of the `match` either gives
    /// the new text of `waits_for`, or returns early.
    fn urgent_line(&mut self, progress: &Progress) -> Option<String> {
        self.waits_for = match progress {
            Progress::Landing { .. } => {
                self.waits_for = "uploading the commit".to_owned();
                let is_repeat = std::mem::replace(&mut self.has_reported_target, true);
                return short_line(progress).filter(|_| !is_repeat);
            }
            Progress::Check { name, state } => return self.add_check(name, state),
            Progress::Detail(text) => text.clone(),
            Progress::Queued(_) => "waiting in the queue".to_owned(),
            Progress::WaitingForPersons(_) => WAITS_FOR_PERSONS.to_owned(),
            Progress::Step { step: Step::Frozen(_), .. } if self.waits_for != WAITS_FOR_PERSONS => {
                WAITS_FOR_DECISION.to_owned()
            }
            Progress::Step { step: Step::Declined(text), .. } => {
                self.declines.insert(escape::line(text));
                format!("{WAITS_FOR_PERSONS}; {text}")
            }
            Progress::Step { step: Step::Authorized(basis), .. } => {
                self.decision = Some(decision(basis));
                "approved; waiting for the branch to move".to_owned()
            }
            Progress::WaitingForNodes if self.waits_for.is_empty() => progress.to_string(),
            Progress::Ballot(line) if line.ends_with(" received for the policy") => return None,
            Progress::Ballot(_) => return short_line(progress).and_then(wording::note),
            Progress::Step { step: Step::Frozen(_), .. }
            | Progress::WaitingForNodes
            | Progress::CommitNamed { .. }
            | Progress::LfsUploaded(_)
            | Progress::Rebased { .. }
            | Progress::Built { .. }
            | Progress::SentBefore(_)
            | Progress::Withdrawn(_) => return None,
            other => return short_line(other),
        };
        None
    }

    /// Records the new state of a check. Returns the check's line only if the check has ended without passing.
    fn add_check(&mut self, name: &Name, state: &str) -> Option<String> {
        let line = wording::check_line(name, state);
        if state.starts_with("running ") || state.starts_with("waiting ") {
            self.waits_for.clone_from(&line);
            self.running.insert(name.clone(), line);
            return None;
        }
        self.running.remove(name);
        self.waits_for = self.running.values().next().map_or(WAITS_FOR_DECISION, String::as_str).to_owned();
        if !state.starts_with("passed ") {
            return Some(line);
        }
        self.passed.insert(name.clone(), line);
        None
    }

    /// Removes the passed checks that are not printed yet, and returns one line for all of them. `None` if there are
    /// none.
    fn take_checks(&mut self) -> Option<String> {
        let passed = std::mem::take(&mut self.passed);
        if passed.len() < 2 {
            return passed.into_values().next();
        }
        Some(format!("checks {} passed", Vec::from_iter(passed.keys().map(|it| format!("\"{it}\""))).join(", ")))
    }

    /// The answer of a successful landing: which checks have passed, who has decided, what has landed where, and what
    /// comes next.
    pub(super) fn answer(&mut self, landed: &LandedCommit) -> String {
        let Location { address, is_origin, push_command, pull_command } = &landed.location;
        let approval = self.decision.as_deref().unwrap_or("approved");
        let decision =
            Vec::from_iter([approval].into_iter().chain(self.declines.iter().map(String::as_str))).join("; ");
        let branch = escape::value(landed.r#ref.strip_prefix("refs/heads/").unwrap_or(&landed.r#ref));
        let origin = if *is_origin { ", which is origin" } else { "" };
        let has_proof = push_command.as_ref().is_some_and(|command| command.starts_with("redlatch receipt fetch "));
        let proof = if has_proof {
            format!(", with the proof of its approval (entry {} of redlatch's log)", landed.position)
        } else {
            String::new()
        };
        let lines = [
            self.take_checks(),
            Some(format!("{decision}; details: redlatch intent show {}", short_id(&landed.intent))),
            Some(format!("landed {} on {branch} in {}{origin}", short_id(&landed.new), escape::value(address))),
            push_command.as_ref().map(|command| {
                format!(
                    "origin has not changed; its owner can push the commit there{proof}: {}",
                    escape::value(command)
                )
            }),
            pull_command
                .as_ref()
                .map(|command| format!("your branch lacks this commit; to get it: {}", escape::value(command))),
        ];
        lines.into_iter().flatten().map(|it| it + "\n").collect()
    }
}

/// Who has decided, from the text of [`Step::Authorized`].
fn decision(basis: &str) -> String {
    if basis.ends_with(" votes opened") {
        return "approved by the verifiers".to_owned();
    }
    format!("approved {}", basis.strip_prefix("approved ").unwrap_or(basis))
}

/// Finds the full ids that follow one of `commands` in the failure's hint, and shortens them in the hint and in the
/// text.
pub(super) fn shorten_ids(mut failure: Failure, commands: &[&str]) -> Failure {
    let advice = failure.hint.clone().unwrap_or_default();
    let arguments = commands.iter().flat_map(|it| advice.split(*it).skip(1));
    let ids = arguments.filter_map(|argument| argument.trim_start().get(..DIGEST_DIGITS));
    for id in ids.filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit())) {
        failure.text = failure.text.replace(id, &short_id(&id));
        failure.hint = failure.hint.map(|it| it.replace(id, &short_id(&id)));
    }
    failure
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(name: &str, state: &str) -> Progress {
        Progress::Check { name: name.parse().unwrap(), state: state.to_owned() }
    }

    #[test]
    fn checks_that_run_again_after_a_rebase_share_one_line() {
        let mut summary = LandingSummary::default();
        for _ in 0..2 {
            for step in [check("test", "running on r1: make"), check("lint", "passed on r2 after 1 s")] {
                assert!(summary.add(&step).is_empty());
            }
            assert_eq!(summary.waits_for, "check \"test\" is running: make");
            assert!(summary.add(&check("test", "passed on r1 after 9 s")).is_empty());
            assert!(summary.add(&Progress::Rebased { onto: "a".to_owned(), commit: "b".to_owned() }).is_empty());
        }
        assert_eq!(summary.take_checks().unwrap(), "checks \"lint\", \"test\" passed");
    }

    #[test]
    fn what_persons_must_know_prints_at_once_and_only_once() {
        let mut summary = LandingSummary::default();
        summary.add(&check("test", "passed on r1 after 1 s"));
        let weakened = check("test", "persons decide: a.test is removed");
        let lines = ["check \"test\" passed in 1 s", "check \"test\" needs a person's approval: a.test is removed"];
        assert_eq!(summary.add(&weakened), lines);
        assert!(summary.add(&weakened).is_empty());
        let mut ballot = |line: &str| summary.add(&Progress::Ballot(line.to_owned()));
        assert_eq!(ballot("note   waiting for 1 approval"), ["waiting for 1 approval"]);
        assert!(ballot("note   1 gate receipts received for the policy").is_empty());
        assert!(ballot("finding   v1 git: fine").is_empty());
    }

    #[test]
    fn a_decline_is_left_to_the_refusal() {
        let mut summary = LandingSummary::default();
        assert!(
            summary.add(&Progress::Step { position: 7, step: Step::Declined("declined by bob".to_owned()) }).is_empty()
        );
        assert_eq!(summary.waits_for, "waiting for persons; declined by bob");
    }

    #[test]
    fn names_who_has_decided() {
        assert_eq!(decision("4 votes opened"), "approved by the verifiers");
        assert_eq!(decision("approved by anna, ben"), "approved by anna, ben");
        assert_eq!(decision("by policy tested"), "approved by policy tested");
    }

    #[test]
    fn shortens_only_the_ids_of_the_named_commands() {
        let [request, log] = ["a", "b"].map(|it| it.repeat(DIGEST_DIGITS));
        let failure =
            Failure::usage(format!("request {request}")).hint(format!("queue show {request}, check log {log}"));
        let failure = shorten_ids(failure, &["queue show"]);
        assert_eq!(failure.text, "request aaaaaaaaaaaa");
        assert_eq!(failure.hint.unwrap(), format!("queue show aaaaaaaaaaaa, check log {log}"));
    }
}
