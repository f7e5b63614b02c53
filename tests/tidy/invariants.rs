//! Checks that every invariant in docs/invariants.md has a test, and that every id in a test's
//! name has a row there. Other pages, comments and messages must say the rule in words.
//!
//! The name of a test contains the id in lower case: `m1_i24` for `M1-I24`.

use crate::finding::{Finding, assert_no_findings};
use crate::source::{self, Source};

const TABLE: &str = "docs/invariants.md";

/// Tests whose tables name their planted faults, rules or examples by id.
const TEST_TABLES: [&str; 3] =
    ["raft/core/tests/explore/rules.rs", "raft/core/tests/planted.rs", "tests/tidy/invariants.rs"];

/// Every signed kernel contains the digest of these bytes, so they cannot change.
const SIGNED: &str = "b\"M1-I1..36, M1-L1..16\"";

/// Returns line and id of each table row below a heading with the word *invariants*.
fn rows(document: &str) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    let mut inside = None;
    for (index, line) in document.lines().enumerate() {
        let level = line.chars().take_while(|c| *c == '#').count();
        if level > 0 {
            let named = line.to_lowercase().contains("invariants");
            inside = match inside {
                Some(outer) if level > outer => Some(outer),
                _ => named.then_some(level),
            };
        }
        let cell = line.strip_prefix('|').and_then(|rest| rest.split('|').next());
        if inside.is_some()
            && let Some(id) = cell.and_then(id_of)
        {
            found.push((index + 1, id));
        }
    }
    found
}

/// Reads the id at the beginning of a cell: capitals, digits and dashes, ending with a digit.
fn id_of(cell: &str) -> Option<String> {
    let word = cell.split_whitespace().next()?;
    let word = word.trim_matches(['*', '`']);
    let letters = word.starts_with(|c: char| c.is_ascii_uppercase());
    let known = word.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '-');
    let numbered = word.ends_with(|c: char| c.is_ascii_digit());
    (letters && known && numbered).then(|| word.to_lowercase().replace('-', "_"))
}

/// Returns file, line and name of every test function.
fn tests(sources: &[Source]) -> Vec<(String, usize, String)> {
    let mut found = Vec::new();
    for source in sources {
        let mut marked = false;
        for (index, line) in source.lines.iter().enumerate() {
            let code = line.code.trim();
            if code.starts_with("#[") {
                marked |= code.contains("test]") || code.contains("test(");
            } else if let Some((_, rest)) = code.split_once("fn ") {
                let name = rest.split(['(', '<']).next().unwrap_or_default();
                if marked {
                    found.push((source.path.clone(), index + 1, name.to_owned()));
                }
                marked = false;
            } else if !code.is_empty() {
                marked = false;
            }
        }
    }
    found
}

/// Whether `name` contains `id` as whole words.
fn names(name: &str, id: &str) -> bool {
    format!("_{name}_").contains(&format!("_{id}_"))
}

/// Returns an id without its number.
fn family(id: &str) -> &str {
    id.trim_end_matches(|c: char| c.is_ascii_digit())
}

/// Returns the ids of `family` in a test's name.
fn ids_in(name: &str, family: &str) -> Vec<String> {
    let padded = format!("_{name}_");
    let prefix = format!("_{family}");
    let starts = padded.match_indices(&prefix);
    let number = |at: usize| -> String {
        let rest = padded[at + prefix.len()..].chars();
        rest.take_while(char::is_ascii_digit).collect()
    };
    starts
        .map(|(at, _)| number(at))
        .filter(|digits| !digits.is_empty())
        .map(|digits| format!("{family}{digits}"))
        .filter(|id| names(name, id))
        .collect()
}

fn mismatches(document: &str, sources: &[Source]) -> Vec<Finding> {
    let rows = rows(document);
    let tests = tests(sources);
    let mut findings = Vec::new();
    for (line, id) in &rows {
        if !tests.iter().any(|(_, _, name)| names(name, id)) {
            findings.push(Finding::new(TABLE, *line, format!("no test is named {id}_…")));
        }
    }
    let mut families: Vec<&str> = rows.iter().map(|(_, id)| family(id)).collect();
    families.sort_unstable();
    families.dedup();
    for (path, line, name) in &tests {
        let ids = families.iter().flat_map(|family| ids_in(name, family));
        for id in ids.filter(|id| !rows.iter().any(|(_, row)| row == id)) {
            findings.push(Finding::new(path, *line, format!("{id} has no row in {TABLE}")));
        }
    }
    findings
}

#[test]
fn every_invariant_has_a_test_and_every_tested_id_a_row() {
    let document = source::read(&redlatch_tests::repository(), TABLE);
    assert_no_findings(
        mismatches(&document, &source::all()),
        "Name the test after the invariant it checks (M1-I24: m1_i24_…), or add the row.",
    );
    assert!(
        !rows(&document).is_empty(),
        "{TABLE} has no table of invariants: a heading with that word, ids in the first column"
    );
}

/// Whether a word has the form of an id, such as `M1-I24` or `KSP-G1`.
fn is_id(word: &str) -> bool {
    family(word).split_once('-').is_some_and(|(group, kind)| {
        let known = group == "KSP" || family(group) == "M";
        known && family(word) != word && !kind.is_empty() && kind.chars().all(|c| c.is_ascii_uppercase())
    })
}

fn stray_ids(path: &str, text: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (index, line) in text.replace(SIGNED, "").lines().enumerate() {
        let words = line.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
        findings.extend(words.filter(|word| is_id(word)).map(|id| Finding::new(path, index + 1, id)));
    }
    findings
}

#[test]
fn ids_appear_only_on_their_page_and_in_test_names() {
    let root = redlatch_tests::repository();
    let mut findings = Vec::new();
    for path in source::files() {
        let written = [".rs", ".md", ".proto", ".toml", ".sh", ".yml"].iter().any(|end| path.ends_with(end));
        if written && path != TABLE && !TEST_TABLES.contains(&path.as_str()) {
            findings.extend(stray_ids(&path, &source::read(&root, &path)));
        }
    }
    assert_no_findings(findings, "Say the rule in words: the reader does not know the id.");
}

mod bad_examples {
    use super::*;
    use crate::finding::places;

    const DOCUMENT: &str = "# A\n\n| M1-I1 | not here |\n\n## Invariants\n\n| ID | statement |\n|---|---|\n| M1-I24 | a |\n| `M1-I2` freeze | b |\n\n## Next\n\n| M1-I9 | c |\n";

    #[test]
    fn an_id_in_a_comment_or_a_message_is_found() {
        let text = "// Once (M1-I13).\nfn m1_i13_once() {}\n// SHA-256, M1-2, M1-MAX\nfail(\"KSP-G1\");\n";
        assert_eq!(places(&stray_ids("a.rs", text)), [("a.rs", 1), ("a.rs", 4)]);
    }

    #[test]
    fn rows_are_read_below_their_heading_only() {
        let ids: Vec<String> = rows(DOCUMENT).into_iter().map(|(_, id)| id).collect();
        assert_eq!(ids, ["m1_i24", "m1_i2"]);
    }

    #[test]
    fn a_row_without_test_and_a_test_without_row_are_found() {
        let text = "#[test]\nfn m1_i24_freeze() {}\n\n#[tokio::test(start_paused = true)]\nasync fn red_m1_i7() {}\nfn m1_i2_no_test() {}\n#[test]\nfn m1_issue() {}\n";
        let sources = [Source::parse("a/src/x.rs", text)];
        let found = mismatches(DOCUMENT, &sources);
        assert_eq!(places(&found), [(TABLE, 10), ("a/src/x.rs", 5)]);
    }
}
