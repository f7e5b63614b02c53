//! Rewords the messages about checks and refusals for the short output of `land`. Receipts and the journal keep the
//! original words, and `--verbose` and JSON show those.

use redlatch_client::describe::quote_item;
use redlatch_client::{Failure, FailureCause};
use redlatch_terminal::output::progress::short_id;
use redlatch_types::Name;

/// Findings of a runner, and their short form. An empty form leaves the finding out.
const FINDINGS: [(&str, &str); 6] = [
    ("exit code 0", ""),
    ("setup from the cache", ""),
    ("its base passes", "the branch passes without your change"),
    ("its base fails too", "the branch fails without your change too"),
    ("no time was left to try its base", "no time was left to try the branch without your change"),
    (
        "to avoid that, install only dependencies in the setup, and the project in the check",
        "if it also installs your project, move that to the check",
    ),
];

/// The line for the check `name`. `state` is the text in a `Progress::Check`, such as `passed on RUNNER after 1 s`.
pub(super) fn check_line(name: &Name, state: &str) -> String {
    let (phase, rest) = state.split_once(": ").unwrap_or((state, ""));
    let words = match state.strip_prefix("passed on ").and_then(short_result) {
        Some(found) => format!("passed in {found}"),
        None if phase.starts_with("running the setup on ") => format!("is running its setup: {rest}"),
        None if phase.starts_with("running on ") => format!("is running: {rest}"),
        None if phase == "waiting for a runner" => "is waiting to start".to_owned(),
        None if phase == "persons decide" => {
            let reason = rest.replacen("fails the base's tests", "fails the tests that are now on the branch", 1);
            format!("needs a person's approval: {}", quote_item(&reason))
        }
        None => state.to_owned(),
    };
    format!("check \"{name}\" {words}")
}

/// Shortens `RUNNER after 1 s: FINDING; FINDING` to the duration and the reworded findings. `None` for any other text.
fn short_result(text: &str) -> Option<String> {
    let (_runner, rest) = text.split_once(" after ")?;
    let (duration, found) = rest.split_once(": ").unwrap_or((rest, ""));
    let kept = Vec::from_iter(found.split("; ").map(short_finding).filter(|it| !it.is_empty()));
    Some(if kept.is_empty() { duration.to_owned() } else { format!("{duration}: {}", kept.join("; ")) })
}

fn short_finding(text: &str) -> String {
    // The runner says "has changed" both for a changed file and for a new file in a folder that the setup lists. The
    // new wording fits both cases.
    let cause = text.strip_prefix("the setup ran again, because ");
    if let Some(path) = cause.and_then(|it| it.strip_suffix(" has changed")) {
        return format!("the setup ran again, because it may read {path} or list its folder");
    }
    FINDINGS.iter().find(|(long, _)| *long == text).map_or(text, |(_, short)| *short).to_owned()
}

/// The line for a note that a node has reported. Returns `None` if the note only repeats that a check has passed
/// without a failed try. If the note suggests `redlatch approve`, adds the command to decline.
pub(super) fn note(line: String) -> Option<String> {
    // "0 of the latest N tries failed" does not rule out an earlier failure.
    let has_no_failed_try = line.contains("; 0 of ") && !line.contains("; 0 of the latest ");
    if line.starts_with("check ") && line.contains(": passed on ") && has_no_failed_try {
        return None;
    }
    let waiting = line.strip_prefix("waiting for ").and_then(|rest| rest.split_once(": redlatch approve "));
    let decline = waiting.map(|(_, id)| format!(" (or: redlatch decline {} --reason TEXT)", short_id(&id)));
    Some(line + decline.as_deref().unwrap_or_default())
}

/// Rewords the most common refusals: a stop, a commit that has already landed, and a failed check. Keeps the exit code.
pub(super) fn refusal(mut failure: Failure) -> Failure {
    match failure.cause {
        Some(FailureCause::Stopped) => {
            failure.text = failure.text.replacen("a RED or another stop covers this intent", "a stop is in force", 1);
        }
        Some(FailureCause::AlreadyLanded) => {
            "this commit has already landed".clone_into(&mut failure.text);
            failure.hint = Some("nothing is left to do; to land more, commit it first".to_owned());
        }
        Some(FailureCause::CheckFailed) => failure.text = failed_check(&failure.text).unwrap_or(failure.text),
        _ => {}
    }
    failure
}

/// Rewords the first line of the refusal for a failed check. The other lines are the end of the check's log, and stay
/// as they are. `None` if the text has another form.
fn failed_check(text: &str) -> Option<String> {
    let (first, log) = text.split_at(text.find('\n').unwrap_or(text.len()));
    let (name, rest) = first.strip_prefix("refused: check ")?.split_once(" has failed on ")?;
    Some(format!("refused: check \"{name}\" has failed after {}{log}", short_result(rest)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_names_no_runner_and_no_base() {
        for (state, words) in [
            ("passed on r1 after 1 s: exit code 0", "passed in 1 s"),
            ("passed on r1 after 1 s: exit code 0; 2 tests passed", "passed in 1 s: 2 tests passed"),
            (
                "passed on r1 after 1 s: the setup ran again, because a.md has changed",
                "passed in 1 s: the setup ran again, because it may read a.md or list its folder",
            ),
            (
                "persons decide: a.py changes equal of line 13",
                "needs a person's approval: a.py changes `equal` in line 13",
            ),
            ("running the setup on r1: npm ci", "is running its setup: npm ci"),
            (
                "persons decide: the commit fails the base's tests: a",
                "needs a person's approval: the commit fails the tests that are now on the branch: a",
            ),
        ] {
            assert_eq!(check_line(&"test".parse().unwrap(), state), format!("check \"test\" {words}"));
        }
    }

    #[test]
    fn a_note_offers_both_answers_and_hides_no_failed_try() {
        let noted = |line: &str| note(line.to_owned());
        let waiting = "waiting for 1 approval: redlatch approve ab";
        assert_eq!(noted(waiting).unwrap(), format!("{waiting} (or: redlatch decline ab --reason TEXT)"));
        assert_eq!(noted("check test: passed on r1; 0 of 1 tries failed"), None);
        assert!(noted("check test: passed on r1; 1 of 2 tries failed").is_some());
    }

    #[test]
    fn a_refusal_keeps_its_log() {
        for (cause, long, short) in [
            (
                FailureCause::CheckFailed,
                "refused: check a has failed on r1 after 3 s: setup from the cache; its base passes\n  | its base passes",
                "refused: check \"a\" has failed after 3 s: the branch passes without your change\n  | its base passes",
            ),
            (FailureCause::Stopped, "frozen: a RED or another stop covers this intent", "frozen: a stop is in force"),
            (
                FailureCause::AlreadyLanded,
                "refused: the commit is already the head of the branch",
                "this commit has already landed",
            ),
        ] {
            assert_eq!(refusal(Failure { cause: Some(cause), ..Failure::usage(long) }).text, short);
        }
    }
}
