//! `redlatch-trace` as a user runs it: a session of the debugger, a page, and an invalid trace.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use redlatch_base::Ignore;

const TRACE: &str = include_str!("shown/session.trace");
const SESSION: &str = include_str!("shown/session.txt");

fn run_tool(command: &str, trace: &str, input: &str) -> Output {
    let name = format!("{command}-{}-{}", trace.len(), std::process::id());
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    std::fs::write(&path, trace).expect("the target directory can be written");
    let mut tool = Command::new(env!("CARGO_BIN_EXE_redlatch-trace"))
        .arg(command)
        .arg(&path)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the tool must start");
    tool.stdin
        .take()
        .expect("the input must be a pipe")
        .write_all(input.as_bytes())
        .ignore("a tool that has exited reads nothing");
    let output = tool.wait_with_output().expect("the tool must end");
    std::fs::remove_file(path).expect("the trace must exist");
    output
}

/// In a session, the lines after `> ` are commands. All other lines are the output of the tool.
#[test]
fn a_session_prints_the_expected_output() {
    let commands = SESSION.lines().filter_map(|it| it.strip_prefix("> "));
    let input: String = commands.map(|it| format!("{it}\n")).collect();
    let output = run_tool("step", TRACE, &input);
    assert!(output.status.success());
    let answers = SESSION.lines().filter(|it| !it.starts_with("> "));
    let expected: String = answers.map(|it| format!("{it}\n")).collect();
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}

#[test]
fn a_page_and_a_picture_show_the_failure() {
    for command in ["html", "svg"] {
        let output = run_tool(command, TRACE, "");
        assert!(output.status.success());
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains("nothing_positive_after_latch"), "{command}");
    }
}

#[test]
fn rejects_an_invalid_trace_by_line_number() {
    let output = run_tool("html", "1 n1 starts\nand so on\n", "");
    assert_eq!(output.status.code(), Some(1));
    assert!(output.stdout.is_empty());
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(errors.contains("line 2 is not `microseconds process event`"), "{errors}");
}
