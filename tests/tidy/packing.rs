//! Refuses three dense forms in shipped code: several values in one `let`, and two substitutes for `if`.

use crate::finding::{Finding, assert_no_findings, places};
use crate::source::{self, Source, item_end};

/// Returns the text after the tuple with which `code` begins. Returns `None` if it begins with anything else.
fn after_tuple(code: &str) -> Option<&str> {
    let inside = code.trim_start().strip_prefix('(')?;
    let mut depth = 0;
    let mut has_comma = false;
    for (at, character) in inside.char_indices() {
        match character {
            ')' if depth == 0 => return has_comma.then_some(&inside[at + 1..]),
            ',' if depth == 0 => has_comma = true,
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
    }
    None
}

/// Returns the text after the `=` of a `let` with a tuple pattern.
fn value_of_tuple_pattern(statement: &str) -> Option<&str> {
    let after_pattern = after_tuple(statement.trim_start().strip_prefix("let ")?)?;
    let after_type = after_pattern.strip_prefix(':').and_then(after_tuple).unwrap_or(after_pattern);
    after_type.split_once('=').map(|(_, value)| value)
}

/// Whether the statement that begins in the line with this index assigns a tuple literal to a tuple pattern.
fn is_packed(source: &Source, index: usize) -> bool {
    let lines = &source.lines[index..=item_end(&source.lines, index)];
    let statement: String = lines.iter().map(|it| it.code.as_str()).collect();
    value_of_tuple_pattern(&statement).and_then(after_tuple).is_some_and(|rest| rest.starts_with(';'))
}

fn dense_forms(source: &Source) -> Vec<Finding> {
    if !source.shipped() {
        return Vec::new();
    }
    let mut findings = Vec::new();
    for (number, code) in source.production() {
        let code = code.trim_start();
        if code.starts_with("let (") && is_packed(source, number - 1) {
            findings.push(Finding::new(&source.path, number, "several values in one `let`"));
        }
        if code.contains("then_some(())?") {
            findings.push(Finding::new(&source.path, number, "`then_some(())?`"));
        }
        if code.starts_with("true =>") {
            findings.push(Finding::new(&source.path, number, "`match` on a boolean"));
        }
    }
    findings
}

#[test]
fn shipped_code_has_one_let_for_each_value_and_if_for_conditions() {
    let findings = source::all().iter().flat_map(dense_forms).collect();
    assert_no_findings(findings, "Write one `let` for each value, and `if` for a condition.");
}

mod bad_examples {
    use super::*;

    const PATH: &str = "a/src/x.rs";

    #[test]
    fn finds_each_dense_form() {
        for (text, line) in [
            ("let (a, mut b) = (f(x, y), \")\");", 1),
            ("let (a, b) =\n    (x, y);", 1),
            ("let (a, b) = (\n    x,\n    || {\n        y();\n    },\n);", 1),
            ("let (a, b): ([u8; 2], &dyn Iterator<Item = u8>) = (x, y);", 1),
            ("let (a, b): Pair = (x, y);", 1),
            ("(a > b).then_some(())?;", 1),
            ("match a {\n    false => x,\n    true => y,\n}", 3),
        ] {
            assert_eq!(places(&dense_forms(&Source::parse(PATH, text))), [(PATH, line)], "{text}");
        }
    }

    #[test]
    fn allows_other_uses_of_tuples_and_booleans() {
        for text in [
            "let (a, b) = split(x, y);",
            "let pair = (x, y);",
            "let (a, b) = (self.split)(x, y);",
            "let (a, b) = (x, y).sorted();",
            "let (a, b) = (x, y)\n    .sorted();",
            "let (Some(a), Some(b)) = (x, y) else {\n    return;\n};",
            "let (a, b) = if c { (x, y) } else { (y, x) };",
            "is_ready.then_some(())",
            "match (a, b) {\n    (true, _) => x,\n    _ => y,\n}",
            "// let (a, b) = (x, y);",
        ] {
            assert!(dense_forms(&Source::parse(PATH, text)).is_empty(), "{text}");
        }
    }

    #[test]
    fn ignores_tests_and_the_simulator() {
        let text = "fn a() {\n    let (a, b) = (x, y);\n}\n";
        assert!(dense_forms(&Source::parse("sim/src/x.rs", text)).is_empty());
        assert!(dense_forms(&Source::parse(PATH, &format!("#[cfg(test)]\n{text}"))).is_empty());
    }
}
