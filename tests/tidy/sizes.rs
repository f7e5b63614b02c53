//! Limits the length of functions and files.

use crate::finding::{Finding, assert_no_findings};
use crate::source::{self, Line, Source, indent};

/// Maximum lines of a function, unless its body is one `match`.
const FUNCTION_LINES: usize = 80;
/// Maximum lines of a file, with its tests.
const FILE_LINES: usize = 690;

/// Returns the name of the function that a line of code defines.
fn function_name(code: &str) -> Option<&str> {
    let code = code.trim_start();
    let at = code.find("fn ")?;
    let opens = code[..at]
        .split_whitespace()
        .all(|word| matches!(word, "pub" | "async" | "const" | "unsafe" | "extern") || word.starts_with("pub("));
    let name = code[at + 3..].split(['(', '<']).next()?;
    (opens && !name.is_empty()).then_some(name)
}

/// Returns the lines of the function that begins in the first line. Returns `None` if it has only one line.
fn function_at(lines: &[Line]) -> Option<&[Line]> {
    let first = &lines[0].code;
    if first.ends_with(['}', ';']) {
        return None;
    }
    let close = format!("{}}}", " ".repeat(indent(first)));
    let end = lines.iter().position(|it| it.code.starts_with(&close))?;
    Some(&lines[..=end])
}

/// Whether the body of a function is one `match`, with no statement before or after it.
fn is_one_match(function: &[Line]) -> bool {
    let depth = indent(&function[0].code) + 4;
    let body = function.iter().skip_while(|it| !it.code.ends_with('{')).skip(1);
    let mut outer = body.filter(|it| indent(&it.code) == depth).map(|it| it.code.trim()).filter(|it| !it.is_empty());
    // rustfmt puts the opening brace on its own line if the matched expression needs several lines.
    outer.next().is_some_and(|it| it.starts_with("match "))
        && outer.filter(|it| !it.ends_with('{') || it.starts_with(char::is_alphabetic)).eq(["}"])
}

fn long_functions(source: &Source) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (number, code) in source.production() {
        if let Some(name) = function_name(code)
            && let Some(function) = function_at(&source.lines[number - 1..])
            && function.len() > FUNCTION_LINES
            && !is_one_match(function)
        {
            let what = format!("fn {name}: {} lines, more than {FUNCTION_LINES}", function.len());
            findings.push(Finding::new(&source.path, number, what));
        }
    }
    findings
}

fn long_file(source: &Source) -> Option<Finding> {
    let lines = source.lines.len();
    (lines > FILE_LINES).then(|| Finding::new(&source.path, 0, format!("{lines} lines, more than {FILE_LINES}")))
}

#[test]
fn functions_and_files_stay_within_their_line_limits() {
    let sources = source::all();
    assert_no_findings(sources.iter().flat_map(long_functions).collect(), "Split the function by what it does.");
    assert_no_findings(sources.iter().filter_map(long_file).collect(), "Split the file by topic.");
}

mod bad_examples {
    use super::*;

    fn is_too_long(body: &str) -> bool {
        let text = format!("fn short() {{}}\npub(crate) async fn long<T>(\n    a: T,\n) {{\n{body}}}\n");
        !long_functions(&Source::parse("a/src/x.rs", &text)).is_empty()
    }

    #[test]
    fn allows_80_lines_and_rejects_81() {
        // The signature and the closing brace take four lines.
        assert!(!is_too_long(&"    step();\n".repeat(76)));
        assert!(is_too_long(&"    step();\n".repeat(77)));
    }

    #[test]
    fn exempts_a_function_only_if_it_is_one_match() {
        let arms = "        A => {\n            step();\n        }\n".repeat(30);
        let one = format!("    match a {{\n{arms}    }}\n");
        assert!(!is_too_long(&one));
        assert!(!is_too_long(&format!("    // Why.\n    match a\n        .kind()\n    {{\n{arms}    }}\n")));
        for body in [
            format!("    step();\n{one}"),
            format!("{one}    step();\n"),
            format!("{one}    .map(step)\n"),
            format!("{one}{one}"),
            format!("    loop {{\n{arms}    }}\n"),
        ] {
            assert!(is_too_long(&body), "{body}");
        }
    }

    #[test]
    fn rejects_a_long_file() {
        let file = |lines| long_file(&Source::parse("a/src/x.rs", &"//\n".repeat(lines)));
        assert!(file(FILE_LINES).is_none() && file(FILE_LINES + 1).is_some());
    }
}
