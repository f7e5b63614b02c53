//! Reads a report file: JUnit XML, the JSON of Jest, Vitest and RSpec, or a tool's printed output that was saved to
//! a file. The first character tells the format.

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};
use serde::Deserialize;

use crate::Outcome::{self, Failed, Passed, Skipped};
use crate::{Report, Unreadable, printed};

pub(crate) fn read(text: &str, report: &mut Report) -> Result<(), Unreadable> {
    let text = text.trim_start_matches('\u{feff}').trim_start();
    if text.starts_with('<') {
        read_junit(text, report).map_err(Unreadable::Malformed)
    } else if text.starts_with('{') && !printed::is_go_event(text) {
        read_json(text, report).map_err(|it| Unreadable::Malformed(it.to_string()))
    } else {
        printed::read(text, report)
    }
}

fn attribute(tag: &BytesStart<'_>, name: &str) -> String {
    let mut attributes = tag.attributes();
    let found = attributes.with_checks(false).map_while(Result::ok).find(|it| it.key.0 == name);
    found.map(|it| unescape(&it.value).map_or_else(|_| it.value.to_string(), String::from)).unwrap_or_default()
}

fn read_junit(text: &str, report: &mut Report) -> Result<(), String> {
    let mut reader = Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;
    // Outcome, group and name of the test case that is being read.
    let mut open: Option<(Outcome, String, String)> = None;
    let mut depth = 0_usize;
    loop {
        match reader.read_event().map_err(|it| it.to_string())? {
            Event::Start(tag) => {
                depth += 1;
                match (tag.local_name().into_inner(), &mut open) {
                    ("testcase", _) => {
                        let outcome = match attribute(&tag, "status").as_str() {
                            "disabled" | "notrun" | "skipped" => Skipped,
                            "fail" | "failed" => Failed,
                            _ => Passed,
                        };
                        open = Some((outcome, attribute(&tag, "classname"), attribute(&tag, "name")));
                    }
                    ("failure" | "error", Some((outcome, ..))) => *outcome = Failed,
                    // `Failed` is the lowest outcome, so a failure stays.
                    ("skipped", Some((outcome, ..))) => *outcome = Skipped.min(*outcome),
                    _ => {}
                }
            }
            Event::End(tag) => {
                depth = depth.saturating_sub(1);
                if let Some((outcome, group, name)) = open.take_if(|_| tag.local_name().into_inner() == "testcase") {
                    report.add(outcome, &group, &name, 1);
                }
            }
            Event::Eof if depth > 0 => return Err("its XML is cut off".to_owned()),
            Event::Eof => return Ok(()),
            _ => {}
        }
    }
}

/// A report in JSON. Jest and Vitest fill `files`, and RSpec fills `examples` and `summary`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Results {
    #[serde(rename = "testResults")]
    files: Vec<File>,
    examples: Vec<Case>,
    summary: Summary,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct File {
    name: String,
    status: String,
    #[serde(rename = "assertionResults")]
    cases: Vec<Case>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Case {
    #[serde(rename = "fullName", alias = "full_description")]
    name: String,
    file_path: String,
    status: String,
    /// Set by Jest's `test.failing`, for a test that is expected to fail. Its "pass" counts as skipped.
    failing: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Summary {
    errors_outside_of_examples_count: u64,
}

impl Case {
    fn outcome(&self) -> Outcome {
        match self.status.as_str() {
            "passed" if !self.failing => Passed,
            "failed" => Failed,
            _ => Skipped,
        }
    }
}

fn read_json(text: &str, report: &mut Report) -> Result<(), serde_json::Error> {
    let results: Results = serde_json::from_str(text)?;
    for file in &results.files {
        // The path is absolute, and differs between checkouts. Keep only the part inside the checkout's folder `tree`.
        let group = file.name.split_once("/tree/").map_or(file.name.as_str(), |(_, inner)| inner);
        file.cases.iter().for_each(|it| report.add(it.outcome(), group, &it.name, 1));
        // A file can fail without a failed test, for example if it cannot be loaded. Count that as one failure.
        let is_broken = file.status == "failed" && file.cases.iter().all(|it| it.outcome() != Failed);
        if is_broken {
            report.add(Failed, group, "", 1);
        }
    }
    results.examples.iter().for_each(|it| report.add(it.outcome(), &it.file_path, &it.name, 1));
    report.add(Failed, "code outside the examples", "", results.summary.errors_outside_of_examples_count);
    Ok(())
}
