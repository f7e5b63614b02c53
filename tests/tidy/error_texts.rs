//! Checks that shipped code decides by typed causes, and not by searching the text of an error.
//!
//! The rule sees no types. It finds a search by the name of the value that is searched.

use crate::finding::{Finding, assert_no_findings};
use crate::source::{self, Source};

/// Methods that search a text.
const SEARCHES: [&str; 7] =
    [".contains(", ".starts_with(", ".ends_with(", ".strip_prefix(", ".strip_suffix(", ".split_once(", ".rsplit_once("];

/// Names of values that hold the text of an error.
const ERROR_TEXTS: [&str; 13] = [
    "error",
    "gate_error",
    "failure",
    "hint",
    "reason",
    "why",
    "detail",
    "stderr",
    "messages",
    "complaints",
    "message()",
    ".what",
    ".cause",
];

/// The text of a failure. Other types have such a field too, so it counts only in files that name `Failure`.
const FAILURE_TEXT: &str = ".text";

/// The files that classify a text from another process or library, each with the one name that it may search.
const CLASSIFIERS: &[(&str, &str)] = &[
    // Git, and the gate's lines in git's output.
    ("deploy/admin/src/dev/copy.rs", "stderr"),
    ("deploy/admin/src/doctor/access.rs", "messages"),
    ("node/clients/client/src/checkout.rs", "messages"),
    ("node/clients/client/src/checkout.rs", "stderr"),
    ("node/clients/client/src/git.rs", "stderr"),
    ("node/clients/client/src/git/transport.rs", "messages"),
    ("node/clients/client/src/push.rs", "messages"),
    ("node/clients/client/src/services/access.rs", "messages"),
    ("node/executors/hooks/src/probe.rs", "gate_error"),
    ("node/executors/relay/src/forge/store.rs", "messages"),
    ("proto/link/src/fetch_checks.rs", "messages"),
    ("sim/lab/src/bench/decide/candidate.rs", "messages"),
    ("sim/lab/src/demo/repository.rs", "messages"),
    // Bubblewrap.
    ("node/executors/runner/src/sandbox/launch.rs", "messages"),
    // Git LFS.
    ("node/clients/client/src/checkout/lfs.rs", "reason"),
    ("node/clients/client/src/work/land/lfs.rs", "messages"),
    // Nodes, the sentinel and the journal. Released builds send only a text.
    ("node/clients/client/src/govern/approve/reason.rs", "reason"),
    ("node/clients/client/src/reported.rs", "reason"),
    // The hints of `status` are texts in its JSON answer.
    ("node/clients/cli/src/status.rs", "hint"),
    // The brain's parsers, and the reason that a snapshot stores for them.
    ("node/brain/extract/src/pdf.rs", "stderr"),
    ("node/brain/graph/src/kinds.rs", "reason"),
    // The simulated network.
    ("proto/base/src/transport/failure.rs", "message()"),
    // RocksDB.
    ("raft/store/src/rocks.rs", "detail"),
    // The log of etcd or of a service, which the failure quotes.
    ("sim/lab/src/bench/organism.rs", ".text"),
    // The demo checks what the tool prints.
    ("sim/lab/src/demo/mission.rs", "error"),
    ("sim/lab/src/demo/strict.rs", "error"),
];

/// Returns the production lines, with each chain of method calls joined into its first line.
fn chains(source: &Source) -> Vec<(usize, String)> {
    let mut chains: Vec<(usize, String)> = Vec::new();
    for (line, code) in source.production() {
        let code = code.trim();
        match chains.last_mut() {
            Some((_, chain)) if code.starts_with('.') && !code.starts_with("..") => chain.push_str(code),
            _ => chains.push((line, code.to_owned())),
        }
    }
    chains
}

/// The last of `names` in the expression with which `code` ends.
fn searched<'a>(code: &str, names: &[&'a str]) -> Option<&'a str> {
    let separators = ["&&", "||", "=>", " = ", ", ", "{", " if "];
    let start = separators.iter().filter_map(|it| code.rfind(it)).max();
    let expression = &code[start.unwrap_or(0)..];
    names.iter().copied().filter(|it| source::mentions(expression, it)).max_by_key(|it| expression.rfind(it))
}

/// Whether an argument can be a text. A character, bytes and an element of a collection are none.
fn is_text(argument: &str) -> bool {
    argument.starts_with("&format!") || !(argument.starts_with(['\'', '&']) || argument.starts_with("b\""))
}

/// Finds the searches of error texts. `what` is the searched name.
fn searches(sources: &[Source]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for source in sources.iter().filter(|it| it.shipped()) {
        let mut names = ERROR_TEXTS.to_vec();
        names.extend(source.production().any(|(_, code)| source::mentions(code, "Failure")).then_some(FAILURE_TEXT));
        for (line, chain) in chains(source) {
            for (at, method) in SEARCHES.iter().flat_map(|it| chain.match_indices(*it)) {
                let name = searched(&chain[..at], &names).filter(|_| is_text(&chain[at + method.len()..]));
                findings.extend(name.map(|it| Finding::new(&source.path, line, it)));
            }
        }
    }
    findings
}

/// Finds searches that `classifiers` does not list, and entries without a search.
fn mismatches(sources: &[Source], classifiers: &[(&str, &str)]) -> Vec<Finding> {
    let searches = searches(sources);
    let is_of = |search: &Finding, (path, name): (&str, &str)| search.path == path && search.what == name;
    let unlisted = searches.iter().filter(|search| !classifiers.iter().any(|it| is_of(search, *it)));
    let unlisted = unlisted.map(|it| Finding::new(&it.path, it.line, format!("searches the text in `{}`", it.what)));
    let unused = classifiers.iter().filter(|it| !searches.iter().any(|search| is_of(search, **it)));
    let unused = unused.map(|(path, name)| Finding::new(path, 0, format!("is listed, but does not search `{name}`")));
    unlisted.chain(unused).collect()
}

#[test]
fn no_decision_searches_the_text_of_an_error() {
    assert_no_findings(
        mismatches(&source::all(), CLASSIFIERS),
        "Match on a typed cause, such as FailureCause. Classify another program's text once, in a file of CLASSIFIERS.",
    );
}

mod bad_examples {
    use super::*;
    use crate::finding::places;

    #[test]
    fn a_search_of_an_error_text_is_found() {
        let text = r#"use crate::Failure;
let is_lost = failure.text.contains("refused");
let is_race = [MOVED, DRIFT].iter().any(|part| self.text.contains(part));
let is_declined = landed
    .hint
    .is_some_and(|it| it.starts_with(DECLINED));
let is_busy = error.to_string().ends_with(&format!("{port} is in use"));
let is_fine = failure.code == REFUSED && path.starts_with("refs/") && errors.contains(&code);
// failure.text.contains("a comment")
#[cfg(test)]
fn t() {
    assert!(failure.text.contains("refused"));
}
"#;
        let here = "node/src/a.rs";
        let found = mismatches(&[Source::parse(here, text), Source::parse("tests/a.rs", text)], &[]);
        assert_eq!(places(&found), [(here, 2), (here, 3), (here, 4), (here, 7)]);
    }

    #[test]
    fn a_listed_file_may_search_only_its_listed_name() {
        let here = "node/src/git.rs";
        let source = Source::parse(here, "stderr.contains(\"fatal\");\nfailure.text.contains(\"fatal\");\n");
        let found = mismatches(&[source], &[(here, "stderr"), ("node/src/gone.rs", "stderr")]);
        assert_eq!(places(&found), [(here, 2), ("node/src/gone.rs", 0)]);
    }
}
