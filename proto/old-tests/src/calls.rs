//! Recognises the calls that matter in a test: assertions, and those that end a run.

use crate::syntax::Language::{self, Go, Java, JavaScript, Python, Rust};
use crate::syntax::{Node, flat, is_among};

/// Whether the nodes contain an assertion.
pub(crate) fn asserts(statement: &[Node<'_>]) -> bool {
    let is_assertion = |token: &&str| {
        let word = token.to_lowercase();
        let starts = ["expect", "require", "verify", "should", "raises", "error", "fatal"];
        word.contains("assert") && !word.starts_with(['"', '\'', '`']) || starts.iter().any(|it| word.starts_with(it))
    };
    statement.first().is_some_and(|it| it.text == "t") || flat(statement, None).iter().any(is_assertion)
}

/// The tokens before the arguments of a statement that is one assertion, such as `self.assertEqual`. `None` if the
/// statement can also assign a value or leave its test.
pub(crate) fn assertion_kind<'a>(statement: &[Node<'a>], language: Language) -> Option<Vec<&'a str>> {
    let all = flat(statement, None);
    let assigns = |it: &[&str]| match language {
        Python => it[..2] == [":", "="],
        _ => it[1] == "=" && !is_among(it[0], "= ! < >") && !is_among(it[2], "= >"),
    };
    if all.iter().any(|it| is_among(it, "return ;")) || all.windows(3).any(assigns) {
        return None;
    }
    if language == Python && all[0] == "assert" {
        return Some(vec![all[0]]);
    }
    let callee = flat(&statement[..statement.iter().position(|it| it.text == "(")?], None);
    let is_assertion = callee == ["expect"] || callee.iter().any(|it| it.starts_with("assert") || *it == "require");
    let is_link = |it: &[Node]| is_among(it[1].text, ". ( !") || it[0].text == ".";
    let is_import = callee == ["require"];
    (is_assertion && !is_import && statement.windows(2).all(is_link)).then_some(callee)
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
