//! Recognises statements that may stand before the old assertions of a test, because they only look at values.
//!
//! Such a statement is an assertion, or it gives a value a new name. It may call the assertions of the test framework,
//! a few functions without effects, and the *queries* of the old test: the functions whose result the old test uses.

use std::collections::BTreeSet;

use crate::calls::is_unittest_assertion;
use crate::chains::{CHAIN_MAX, assigns, has_any, last_chain, written};
use crate::syntax::Language::{self, Go, Java, JavaScript, Python, Rust};
use crate::syntax::{BLOCK, Node, flat, is_among, statements};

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
const CHECKING: &str = "assert check compare expect verify";
/// Words of a test in which one more assertion or exception can stand in for a missing one.
const COUNTING: &str = "recover plan assertions hasAssertions";

/// What may be inserted into one old test.
pub(crate) struct Insertions<'a> {
    language: Language,
    words: BTreeSet<&'a str>,
    /// The queries of the old test, and the helpers with which it asserts.
    callees: BTreeSet<String>,
}

impl<'a> Insertions<'a> {
    /// Reads the body of an old test. `None` if nothing may be inserted.
    pub(crate) fn of(body: &Node<'a>, language: Language) -> Option<Insertions<'a>> {
        let words = BTreeSet::from_iter(flat(&body.inner, None));
        let is_counting = words.iter().any(|it| is_among(it, COUNTING));
        let mut insertions = Insertions { language, words, callees: BTreeSet::new() };
        insertions.collect(body);
        (!is_counting).then_some(insertions)
    }

    fn collect(&mut self, group: &Node<'_>) {
        for statement in statements(&group.inner, self.language) {
            let is_expression = statement[0].text == "await" || last_chain(statement).len() == statement.len();
            let is_for_effect = matches!(group.text, "{" | BLOCK) && is_expression;
            let names = callees(statement).map(written);
            self.callees.extend(names.filter(|it| !is_for_effect || has_part(it, CHECKING)));
            statement.iter().filter(|it| it.is_group()).for_each(|it| self.collect(it));
        }
    }

    /// Whether a new statement may follow the old statement `previous`.
    pub(crate) fn allows(&self, previous: Option<&[Node<'_>]>, statement: &[Node<'_>]) -> bool {
        // After `if (a)` without braces, the new statement would take the place of the old body.
        let awaits_body =
            |it: &[Node]| is_among(it[0].text, "if else for while do") && !has_any(&it[it.len() - 1..], "{ \t");
        if previous.is_some_and(awaits_body) {
            return false;
        }
        match statement {
            _ if let Some(value) = self.newly_named(statement) => self.only_looks(value, false),
            // `statements` ends a statement at the `;` of `if a := f(); a != 1 { … }`, so the `if` may be missing.
            [condition @ .., block] if self.language == Go && block.text == "{" => {
                let reports = statements(&block.inner, Go);
                self.only_looks(condition, false)
                    && !has_any(condition, "{ else switch select")
                    && reports.iter().all(|it| self.is_assertion(it))
            }
            _ => self.is_assertion(statement),
        }
    }

    /// If a statement gives a value a name that the old test does not use, returns the value.
    fn newly_named<'n, 'b>(&self, statement: &'n [Node<'b>]) -> Option<&'n [Node<'b>]> {
        let at = (0..statement.len()).find(|at| assigns(statement, *at))?;
        let is_new = |it: &Node| is_among(it.text, ", _") || (it.is_word() && !self.words.contains(it.text));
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

    fn is_assertion(&self, statement: &[Node<'_>]) -> bool {
        let is_checking = |it: &[Node]| self.is_of_framework(it) || has_part(&written(it), CHECKING);
        let is_call = statement[statement.len() - 1].text == "(" && callees(statement).any(is_checking);
        (is_call || is_among(statement[0].text, "assert expect")) && self.only_looks(statement, false)
    }

    /// Whether the nodes assign nothing, and call only what is known to be harmless.
    fn only_looks(&self, nodes: &[Node<'_>], is_in_group: bool) -> bool {
        let has_effect = |at: usize| {
            let node = &nodes[at];
            let pair = [node.text, nodes.get(at + 1).map_or("", |it| it.text)].concat();
            let is_keyword_argument = self.language == Python && is_in_group;
            let interpolates = node.text.starts_with('`') || (at > 0 && nodes[at - 1].is_word());
            is_among(node.text, EFFECTS)
                || is_among(&pair, "++ -- => -> <- := ..")
                || (assigns(nodes, at) && !is_keyword_argument)
                || (node.is_string() && interpolates && node.text.contains('{') && self.language != Go)
                || (self.language == Python && matches!(node.text, ";" | BLOCK))
                || (self.language == Go && node.text == "&" && (at == 0 || nodes[at - 1].text == ","))
        };
        let is_harmless = |callee: &[Node]| {
            let name = written(callee);
            let last = callee.last().map_or("", |it| it.text);
            let is_known = is_among(last, PURE) || self.is_of_framework(callee) || self.callees.contains(&name);
            is_known && !has_part(&name, RISKY) && !last.to_lowercase().starts_with("set")
        };
        !(0..nodes.len()).any(has_effect)
            && callees(nodes).all(is_harmless)
            && nodes.iter().all(|it| self.only_looks(&it.inner, true))
    }

    /// Whether a callee is an assertion of the language's usual test frameworks.
    fn is_of_framework(&self, callee: &[Node<'_>]) -> bool {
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
pub(crate) fn inner_block<'n, 'a>(statement: &'n [Node<'a>], language: Language) -> Option<&'n Node<'a>> {
    let last = statement.last()?;
    let is_subtest = language == Go && written(statement) == "t.Run()";
    let block = if is_subtest { last.inner.last()? } else { last };
    ((is_subtest || statement[0].text == "for") && matches!(block.text, "{" | BLOCK)).then_some(block)
}

/// The chain before each call among the nodes, without the `!` of a macro. It does not look into groups.
fn callees<'n, 'a>(nodes: &'n [Node<'a>]) -> impl Iterator<Item = &'n [Node<'a>]> {
    let chains = (1..nodes.len()).filter(|at| nodes[*at].is_group()).filter_map(|at| {
        let before = &nodes[at.saturating_sub(CHAIN_MAX)..at];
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
