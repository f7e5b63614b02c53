//! Recognises the calls that matter in a test: assertions, and those that end a run.

use crate::syntax::Language::{self, Go, Java, JavaScript, Python, Rust};
use crate::syntax::{Node, flat};

/// Whether the nodes contain an assertion.
pub(crate) fn asserts(statement: &[Node<'_>]) -> bool {
    let is_assertion = |token: &&str| {
        let word = token.to_lowercase();
        let starts = ["expect", "require", "verify", "should", "raises", "error", "fatal"];
        let is_string = word.starts_with(['"', '\'', '`']);
        (word.contains("assert") && !is_string) || starts.iter().any(|it| word.starts_with(it))
    };
    // A call on the test's handle, such as `t.Fail()` or `t.is(a, b)`, counts too.
    statement.first().is_some_and(|it| it.text == "t") || flat(statement, None).iter().any(is_assertion)
}

/// The first call among the tokens that ends a test run early, or selects some of its tests.
pub(crate) fn switch_in(tokens: &[&str], language: Language) -> Option<&'static str> {
    let switches = match language {
        Python => "os . _exit|pytest . exit",
        JavaScript => ". only|[ 'only'|[ \"only\"|only : true|fit (|fdescribe (|process . exit",
        Rust => "process : : exit",
        Go => "func TestMain|os . Exit|FIt (|FDescribe (",
        Java => "System . exit",
    };
    switches.split('|').find(|it| has(tokens, it))
}

/// Whether the tokens contain those of `row`, which are separated by spaces.
fn has(tokens: &[&str], row: &str) -> bool {
    let row = Vec::from_iter(row.split(' '));
    tokens.windows(row.len()).any(|it| it == row)
}
