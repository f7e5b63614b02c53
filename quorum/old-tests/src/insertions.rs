//! Recognises statements that may precede the old assertions of a test, because they only read values.
//!
//! Such a statement is an assertion, or it gives a value a new name. It may call the assertions of the test framework,
//! a few functions without effects, and the functions whose result the old test uses.

use std::collections::BTreeSet;

use crate::calls::is_unittest_assertion;
use crate::chains::{CHAIN_NODES_MAX, assigns, chain_text, has_any, last_chain};
use crate::syntax::TestLanguage::{self, Go, Java, JavaScript, Python, Rust};
use crate::syntax::{BLOCK, SyntaxNode, flatten, is_among, statements};

/// Functions and methods that change nothing.
const PURE: &str = "len isinstance issubclass type str repr abs int float bool hasattr startswith endswith DeepEqual \
    Sprintf Error String string is_empty is_ok is_err is_some is_none Some Ok Err vec matches size length isEmpty \
    isArray";
/// The assertions of Java's and Rust's frameworks that unittest lacks.
const ASSERTIONS: &str = "assert assert_eq assert_ne assertEquals assertNotEquals assertNull assertNotNull assertSame \
    assertArrayEquals";
/// The assertions on a test's handle `t`.
const HANDLE_ASSERTIONS: &str = "Error Errorf Fatal Fatalf Fail FailNow is not equal notEqual deepEqual strictEqual \
    same ok notOk true false truthy falsy match assert";
/// Words with which an expression can have an effect, or can run code that it does not call by name.
const EFFECTS: &str = "await yield lambda function func return break continue delete mut for go unsafe";
/// Parts of the names of functions that replace something, or that call their argument.
const RISKY: &str =
    "patch mock stub spy raises throw panic warn reject eventually never condition change snapshot satisfy";
/// Parts of the names of helpers that assert.
const ASSERTING_HELPERS: &str = "assert check compare expect verify";
/// Words of a test in which one more assertion or exception can stand in for a missing one.
const COUNTING_WORDS: &str = "recover plan assertions hasAssertions";

/// What may be inserted into one old test.
pub(crate) struct InsertionRules<'a> {
    language: TestLanguage,
    words: BTreeSet<&'a str>,
    /// The functions whose result the old test uses, and the helpers with which it asserts.
    callees: BTreeSet<String>,
}

/// Whether nodes lie inside brackets, where Python's `=` only names an argument.
#[derive(Clone, Copy, PartialEq)]
enum Bracketing {
    Outside,
    Inside,
}

impl<'a> InsertionRules<'a> {
    /// Reads the body of an old test. `None` if nothing may be inserted.
    pub(crate) fn of(body: &SyntaxNode<'a>, language: TestLanguage) -> Option<InsertionRules<'a>> {
        let words = BTreeSet::from_iter(flatten(&body.inner, None));
        let is_counting = words.iter().any(|it| is_among(it, COUNTING_WORDS));
        let mut insertions = InsertionRules { language, words, callees: BTreeSet::new() };
        insertions.collect(body);
        (!is_counting).then_some(insertions)
    }

    fn collect(&mut self, group: &SyntaxNode<'_>) {
        for statement in statements(&group.inner, self.language) {
            let is_expression = statement[0].text == "await" || last_chain(statement).len() == statement.len();
            let is_for_effect = matches!(group.text, "{" | BLOCK) && is_expression;
            let names = callees(statement).map(chain_text);
            self.callees.extend(names.filter(|name| !is_for_effect || has_part(name, ASSERTING_HELPERS)));
            statement.iter().filter(|it| it.is_group()).for_each(|it| self.collect(it));
        }
    }

    /// Whether a new statement may follow the old statement `previous`.
    pub(crate) fn allows(&self, previous: Option<&[SyntaxNode<'_>]>, statement: &[SyntaxNode<'_>]) -> bool {
        // After `if (a)` without braces, the new statement would take the place of the old body.
        let awaits_body = |nodes: &[SyntaxNode]| {
            is_among(nodes[0].text, "if else for while do") && !has_any(&nodes[nodes.len() - 1..], "{ \t")
        };
        if previous.is_some_and(awaits_body) {
            return false;
        }
        match statement {
            _ if let Some(value) = self.value_with_new_name(statement) => self.is_read_only(value, Bracketing::Outside),
            // `statements` ends a statement at the `;` of `if a := f(); a != 1 { … }`, so the `if` may be missing.
            [condition @ .., block] if self.language == Go && block.text == "{" => {
                let reports = statements(&block.inner, Go);
                self.is_read_only(condition, Bracketing::Outside)
                    && !has_any(condition, "{ else switch select")
                    && reports.iter().all(|it| self.is_assertion(it))
            }
            _ => self.is_assertion(statement),
        }
    }

    /// If a statement gives a value a name that the old test does not use, returns the value.
    fn value_with_new_name<'n, 'b>(&self, statement: &'n [SyntaxNode<'b>]) -> Option<&'n [SyntaxNode<'b>]> {
        let at = (0..statement.len()).find(|at| assigns(statement, *at))?;
        let is_new =
            |node: &SyntaxNode| is_among(node.text, ", _") || (node.is_word() && !self.words.contains(node.text));
        let is_declaration = match (self.language, &statement[..at]) {
            (Python, [name]) => is_new(name),
            (JavaScript | Rust, [keyword, name]) => is_among(keyword.text, "const let") && is_new(name),
            (Java, [kind, name]) => kind.is_word() && is_new(name),
            // The names of an `if` end with it.
            (Go, [names @ .., colon]) => colon.text == ":" && (statement[0].text == "if" || names.iter().all(is_new)),
            _ => false,
        };
        is_declaration.then(|| &statement[at + 1..])
    }

    fn is_assertion(&self, statement: &[SyntaxNode<'_>]) -> bool {
        let is_checking = |callee: &[SyntaxNode]| {
            self.is_framework_assertion(callee) || has_part(&chain_text(callee), ASSERTING_HELPERS)
        };
        let is_call = statement[statement.len() - 1].text == "(" && callees(statement).any(is_checking);
        (is_call || is_among(statement[0].text, "assert expect")) && self.is_read_only(statement, Bracketing::Outside)
    }

    /// Whether the nodes assign nothing, and call only what is known to be harmless.
    fn is_read_only(&self, nodes: &[SyntaxNode<'_>], bracketing: Bracketing) -> bool {
        let has_effect = |at: usize| {
            let node = &nodes[at];
            let pair = [node.text, nodes.get(at + 1).map_or("", |it| it.text)].concat();
            let is_keyword_argument = self.language == Python && bracketing == Bracketing::Inside;
            let interpolates = node.text.starts_with('`') || (at > 0 && nodes[at - 1].is_word());
            is_among(node.text, EFFECTS)
                || is_among(&pair, "++ -- => -> <- := ..")
                || (assigns(nodes, at) && !is_keyword_argument)
                || (node.is_string() && interpolates && node.text.contains('{') && self.language != Go)
                || (self.language == Python && matches!(node.text, ";" | BLOCK))
                || (self.language == Go && node.text == "&" && (at == 0 || nodes[at - 1].text == ","))
        };
        let is_harmless = |callee: &[SyntaxNode]| {
            let name = chain_text(callee);
            let last = callee.last().map_or("", |it| it.text);
            let is_known = is_among(last, PURE) || self.is_framework_assertion(callee) || self.callees.contains(&name);
            is_known && !has_part(&name, RISKY) && !last.to_lowercase().starts_with("set")
        };
        !(0..nodes.len()).any(has_effect)
            && callees(nodes).all(is_harmless)
            && nodes.iter().all(|node| self.is_read_only(&node.inner, Bracketing::Inside))
    }

    /// Whether a callee is an assertion of the language's usual test frameworks.
    fn is_framework_assertion(&self, callee: &[SyntaxNode<'_>]) -> bool {
        let (Some(first), Some(last)) = (callee.first(), callee.last()) else { return false };
        match (self.language, first.text) {
            (Python, "self") => is_unittest_assertion(last.text),
            (Go | JavaScript, "t") => is_among(last.text, HANDLE_ASSERTIONS) || has_any(callee, "assert"),
            (Go | JavaScript, "assert") | (Go, "require") => true,
            (JavaScript, "expect") => callee.get(1).is_none_or(|it| it.text == "("),
            (Java | Rust, _) => is_among(last.text, ASSERTIONS) || is_unittest_assertion(last.text),
            _ => false,
        }
    }
}

/// If a statement of a test is a loop or a subtest, returns its block. A failure in that block fails the test.
pub(crate) fn inner_block<'n, 'a>(
    statement: &'n [SyntaxNode<'a>],
    language: TestLanguage,
) -> Option<&'n SyntaxNode<'a>> {
    let last = statement.last()?;
    let is_subtest = language == Go && chain_text(statement) == "t.Run()";
    let block = if is_subtest { last.inner.last()? } else { last };
    ((is_subtest || statement[0].text == "for") && matches!(block.text, "{" | BLOCK)).then_some(block)
}

/// The chain before each call among the nodes, without the `!` of a macro. It does not look into groups.
fn callees<'n, 'a>(nodes: &'n [SyntaxNode<'a>]) -> impl Iterator<Item = &'n [SyntaxNode<'a>]> {
    let chains = (1..nodes.len()).filter(|at| nodes[*at].is_group()).filter_map(|at| {
        let before = &nodes[at.saturating_sub(CHAIN_NODES_MAX)..at];
        match before {
            [name @ .., bang] if bang.text == "!" => Some(last_chain(name)),
            // A call such as `a::<B>()` or `a?.()` has no chain, so its last token stands for it.
            [.., last] if nodes[at].text == "(" && is_among(last.text, "> .") => Some(std::slice::from_ref(last)),
            _ => (nodes[at].text == "(").then(|| last_chain(before)),
        }
    });
    chains.filter(|it| !it.is_empty())
}

/// Whether a name contains one of the parts, in any letter case.
fn has_part(name: &str, parts: &str) -> bool {
    let name = name.to_lowercase();
    parts.split(' ').any(|it| name.contains(it))
}
