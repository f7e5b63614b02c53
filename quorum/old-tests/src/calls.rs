//! Recognises the calls that matter in a test: assertions, and calls that end the test run early or select only some
//! tests.

use crate::syntax::TestLanguage::{self, Go, Java, JavaScript, Python, Rust};
use crate::syntax::{SyntaxNode, flatten, is_among};

/// The assertions of unittest, without their prefix `assert`.
const UNITTEST_ASSERTIONS: &str = "Equal NotEqual True False Is IsNot IsNone IsNotNone In NotIn IsInstance \
    NotIsInstance AlmostEqual NotAlmostEqual Greater GreaterEqual Less LessEqual Regex NotRegex CountEqual \
    MultiLineEqual SequenceEqual ListEqual TupleEqual SetEqual DictEqual Raises RaisesRegex Warns WarnsRegex Logs \
    NoLogs IsSubclass NotIsSubclass HasAttr NotHasAttr StartsWith NotStartsWith EndsWith NotEndsWith";

/// Whether `unittest.TestCase` has an assertion of this name.
pub(crate) fn is_unittest_assertion(name: &str) -> bool {
    name.strip_prefix("assert").is_some_and(|it| is_among(it, UNITTEST_ASSERTIONS))
}

/// Whether the nodes contain an assertion.
pub(crate) fn asserts(statement: &[SyntaxNode<'_>]) -> bool {
    let is_assertion = |token: &&str| {
        let word = token.to_lowercase();
        let starts = ["expect", "require", "verify", "should", "raises", "error", "fatal"];
        let is_string = word.starts_with(['"', '\'', '`']);
        (word.contains("assert") && !is_string) || starts.iter().any(|it| word.starts_with(it))
    };
    // A call on the test's handle, such as `t.Fail()` or `t.is(a, b)`, counts too.
    statement.first().is_some_and(|it| it.text == "t") || flatten(statement, None).iter().any(is_assertion)
}

/// Finds a call that can switch off other tests. Returns its tokens, separated by spaces.
pub(crate) fn disabling_call(tokens: &[&str], language: TestLanguage) -> Option<&'static str> {
    // `|` separates the calls, and a space separates the tokens of one call.
    let calls = match language {
        Python => "os . _exit|pytest . exit",
        JavaScript => ". only|[ 'only'|[ \"only\"|only : true|fit (|fdescribe (|process . exit",
        Rust => "process : : exit",
        Go => "func TestMain|os . Exit|FIt (|FDescribe (",
        Java => "System . exit",
    };
    calls.split('|').find(|it| has_sequence(tokens, it))
}

/// Whether `tokens` contains this sequence of tokens. Spaces separate the tokens in `sequence`.
fn has_sequence(tokens: &[&str], sequence: &str) -> bool {
    let sequence = Vec::from_iter(sequence.split(' '));
    tokens.windows(sequence.len()).any(|it| it == sequence)
}
