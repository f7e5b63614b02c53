//! Fault cases of the journal, the quorum and the stop path, with the tests that cover them.
//!
//! A case is a fault that has happened in systems like this one. The tables name the tests of each
//! case, so a missing test is noticed.

#[path = "faults/journal.rs"]
mod journal;
#[path = "faults/quorum.rs"]
mod quorum;
#[path = "faults/stop_path.rs"]
mod stop_path;

use std::collections::BTreeSet;

use crate::finding::{Finding, assert_no_findings};
use crate::invariants::tests;
use crate::source::{self, Source};
use journal::JOURNAL;
use quorum::QUORUM;
use stop_path::STOP_PATH;

const TABLES: &str = "tests/tidy/faults";

/// The description of a fault; then what each test checks, with the name of the test.
type Case = (&'static str, &'static [(&'static str, &'static str)]);

/// Returns the names of the tests that a macro creates from the simulator's tables: the first word
/// of each row.
fn simulated_tests(sources: &[Source]) -> impl Iterator<Item = &str> {
    let tables = sources.iter().filter(|source| source.path.starts_with("sim/tests/simulated/"));
    let rows = tables.flat_map(|source| &source.lines);
    rows.filter_map(|line| {
        let row = line.code.trim();
        let (name, rest) = row.split_once(' ').unwrap_or((row, ""));
        let is_name = name.contains('_') && name.chars().all(|c| c.is_alphanumeric() || c == '_');
        // rustfmt may have put the description on the next line.
        (is_name && (rest.is_empty() || rest.starts_with('"'))).then_some(name)
    })
}

fn without_a_test(cases: &[Case], sources: &[Source]) -> Vec<Finding> {
    let mut tests: BTreeSet<String> = tests(sources).into_iter().map(|it| it.2).collect();
    tests.extend(simulated_tests(sources).map(str::to_owned));
    let mut findings = Vec::new();
    for (case, listed) in cases {
        let missing = listed.iter().filter(|(_, test)| !tests.contains(*test));
        findings.extend(
            missing.map(|(what, test)| Finding::new(TABLES, 0, format!("{case}: {what}: no test is named {test}"))),
        );
    }
    findings
}

#[test]
fn every_fault_case_has_its_tests() {
    assert_no_findings(
        without_a_test(&[&JOURNAL[..], &QUORUM, &STOP_PATH].concat(), &source::all()),
        "If you renamed the test, rename it in the table too. If you removed it, name another test of the case.",
    );
}

mod bad_examples {
    use super::*;

    #[test]
    fn a_case_without_its_test_is_found() {
        let text = "#[test]\nfn one() {}\nfn two() {}\n";
        let sources = [Source::parse("tests/a.rs", text)];
        let cases: [Case; 1] = [("a case", &[("this", "one"), ("that", "two")])];
        assert_eq!(without_a_test(&cases, &sources).len(), 1);
        let table = "rows! {\n    a_vote_counts \"story\" [1];\n}\n";
        let sources = [Source::parse("sim/tests/simulated/scenarios.rs", table)];
        let cases: [Case; 1] = [("a case", &[("this", "a_vote_counts"), ("that", "a_vote")])];
        assert_eq!(without_a_test(&cases, &sources).len(), 1);
    }
}
