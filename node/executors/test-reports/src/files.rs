//! Reads a report file: JUnit XML, the JSON of Jest, Vitest and RSpec, or a tool's printed output that was saved to
//! a file. The first character tells the format. A file in any other format is malformed, because it may hide a
//! failure.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};
use serde::Deserialize;

use crate::TestOutcome::{self, Failed, Passed, Skipped};
use crate::{ReportSource, TESTS_MAX, Test, TestReport, UnreadableReport, printed};

const UNKNOWN_FORMAT: &str =
    "it is no report in a known format; write JUnit XML or TAP, in UTF-8 and without other text";

pub(crate) fn read(file: &str, report: &mut TestReport) -> Result<(), UnreadableReport> {
    let file = file.trim_start_matches('\u{feff}');
    let text = file.trim_start();
    if text.starts_with('<') {
        read_junit(text, report).map_err(UnreadableReport::Malformed)
    } else if text.starts_with('{') && !printed::is_go_event(text) {
        read_json(text, report).map_err(UnreadableReport::Malformed)
    } else if printed::read(file, ReportSource::File, report)? {
        Ok(())
    } else {
        Err(UnreadableReport::Malformed(UNKNOWN_FORMAT.to_owned()))
    }
}

fn attribute(tag: &BytesStart<'_>, name: &str) -> String {
    let mut attributes = tag.attributes();
    let found = attributes.with_checks(false).map_while(Result::ok).find(|it| it.key.0 == name);
    found
        .map(|attribute| unescape(&attribute.value).map_or_else(|_| attribute.value.to_string(), String::from))
        .unwrap_or_default()
}

/// One element `testcase`.
struct JunitCase {
    outcome: TestOutcome,
    group: String,
    name: String,
    /// Whether it lists failed tries before its pass, as Maven and nextest do.
    is_flaky: bool,
}

impl JunitCase {
    fn new(tag: &BytesStart<'_>) -> JunitCase {
        let outcome = match attribute(tag, "status").as_str() {
            "disabled" | "notrun" | "skipped" => Skipped,
            "fail" | "failed" => Failed,
            _ => Passed,
        };
        JunitCase { outcome, group: attribute(tag, "classname"), name: attribute(tag, "name"), is_flaky: false }
    }

    fn add_to(&self, report: &mut TestReport) {
        report.add(self.outcome, &self.group, &self.name, 1);
        if self.is_flaky {
            report.note_retry(&self.group, &self.name);
        }
    }
}

/// The cases of one run of pytest, one for each id. pytest writes a further empty case for each try that has
/// failed.
#[derive(Default)]
struct PytestRun(BTreeMap<Test, JunitCase>);

impl PytestRun {
    fn insert(&mut self, mut case: JunitCase) {
        let test = Test { group: case.group.clone(), name: case.name.clone() };
        if let Some(earlier) = self.0.get(&test) {
            case.outcome = case.outcome.min(earlier.outcome);
            case.is_flaky = true;
        }
        if self.0.len() <= TESTS_MAX {
            self.0.insert(test, case);
        }
    }
}

fn read_junit(text: &str, report: &mut TestReport) -> Result<(), String> {
    let mut reader = Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;
    let mut open: Option<JunitCase> = None;
    let mut pytest: Option<PytestRun> = None;
    let mut is_junit = false;
    let mut depth = 0_usize;
    loop {
        match reader.read_event().map_err(|it| it.to_string())? {
            Event::Start(tag) => {
                depth += 1;
                let element = tag.local_name().into_inner();
                is_junit |= matches!(element, "testsuites" | "testsuite" | "testcase");
                match (element, &mut open) {
                    ("testsuite", _) if attribute(&tag, "name") == "pytest" => _ = pytest.get_or_insert_default(),
                    ("testcase", _) => open = Some(JunitCase::new(&tag)),
                    ("failure" | "error", Some(case)) => case.outcome = Failed,
                    ("flakyFailure" | "flakyError", Some(case)) => case.is_flaky = true,
                    // `Failed` is the lowest outcome, so a failure stays.
                    ("skipped", Some(case)) => case.outcome = Skipped.min(case.outcome),
                    _ => {}
                }
            }
            Event::End(tag) => {
                depth = depth.saturating_sub(1);
                let element = tag.local_name().into_inner();
                if let Some(case) = open.take_if(|_| element == "testcase") {
                    match &mut pytest {
                        Some(run) => run.insert(case),
                        None => case.add_to(report),
                    }
                } else if let Some(run) = pytest.take_if(|_| element == "testsuite") {
                    run.0.values().for_each(|it| it.add_to(report));
                }
            }
            Event::Eof if depth > 0 => return Err("its XML is cut off".to_owned()),
            Event::Eof if !is_junit => return Err(UNKNOWN_FORMAT.to_owned()),
            Event::Eof => return Ok(()),
            _ => {}
        }
    }
}

/// A report in JSON. Jest and Vitest fill `files`, and RSpec fills `examples` and `summary`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct JsonReport {
    #[serde(rename = "testResults")]
    files: Option<Vec<JestFile>>,
    examples: Option<Vec<JsonCase>>,
    summary: RspecSummary,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct JestFile {
    name: String,
    status: String,
    #[serde(rename = "assertionResults")]
    cases: Vec<JsonCase>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct JsonCase {
    #[serde(rename = "fullName", alias = "full_description")]
    name: String,
    file_path: String,
    status: String,
    /// Set by Jest's `test.failing`, for a test that is expected to fail. Its "pass" counts as skipped.
    failing: bool,
    /// How often the tool has tried the test.
    invocations: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct RspecSummary {
    errors_outside_of_examples_count: u64,
}

impl JsonCase {
    fn outcome(&self) -> TestOutcome {
        match self.status.as_str() {
            "passed" if !self.failing => Passed,
            "failed" => Failed,
            _ => Skipped,
        }
    }
}

/// Adds the cases of one run. Two of them may have the same name, so the failures come last.
fn add_cases<'a>(cases: &'a [JsonCase], group_of: impl Fn(&'a JsonCase) -> &'a str, report: &mut TestReport) {
    let mut cases = Vec::from_iter(cases);
    cases.sort_by_key(|it| Reverse(it.outcome()));
    for case in cases {
        report.add(case.outcome(), group_of(case), &case.name, 1);
        if case.invocations > Some(1) {
            report.note_retry(group_of(case), &case.name);
        }
    }
}

fn read_json(text: &str, report: &mut TestReport) -> Result<(), String> {
    let results: JsonReport = serde_json::from_str(text).map_err(|it| it.to_string())?;
    if results.files.is_none() && results.examples.is_none() {
        return Err(UNKNOWN_FORMAT.to_owned());
    }
    for file in results.files.iter().flatten() {
        // The path is absolute, and differs between checkouts. Keep only the part inside the checkout's folder `tree`.
        let group = file.name.split_once("/tree/").map_or(file.name.as_str(), |(_, inner)| inner);
        add_cases(&file.cases, |_| group, report);
        // A file can fail without a failed test, for example if it cannot be loaded. Count that as one failure.
        let is_broken = file.status == "failed" && file.cases.iter().all(|it| it.outcome() != Failed);
        if is_broken {
            report.add(Failed, group, "", 1);
        }
    }
    add_cases(&results.examples.unwrap_or_default(), |it| &it.file_path, report);
    report.add(Failed, "code outside the examples", "", results.summary.errors_outside_of_examples_count);
    Ok(())
}
