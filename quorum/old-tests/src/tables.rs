//! Finds the tables of cases in an old file: the lists that a test loops over, with an assertion for each row.
//!
//! A new row in such a table only adds a case, so `growth.rs` accepts it. A new element in any other list may weaken a
//! test, for example if the list holds the allowed results.

use std::collections::BTreeSet;

use crate::calls::asserts;
use crate::syntax::TestLanguage::{self, Go, Java, JavaScript, Python};
use crate::syntax::{BREAK, SyntaxNode, flatten, is_among, statements};

/// Calls and annotations that run a test once for each element of a list.
const CASE_CALLS: &str = "parametrize expand each ValueSource CsvSource";
/// Most nodes before the list of an assignment that are examined.
const NODES_BEFORE_MAX: usize = 16;

/// The tables of one file.
pub(crate) struct CaseTables<'a> {
    language: TestLanguage,
    /// The opening brackets and names from which a loop or one of `CASE_CALLS` takes its cases. Each is stored as the
    /// address of its token in the file's text, which identifies that one occurrence.
    token_addresses: BTreeSet<*const u8>,
    /// The names of the variables that hold a table.
    names: BTreeSet<&'a str>,
}

impl<'a> CaseTables<'a> {
    pub(crate) fn of(old: &[SyntaxNode<'a>], language: TestLanguage) -> CaseTables<'a> {
        let mut tables = CaseTables { language, token_addresses: BTreeSet::new(), names: BTreeSet::new() };
        tables.collect(old);
        // A list that is also searched, as in `a in KNOWN`, is not a table, because it allows more results when it
        // grows.
        // The `in` of the loop itself is in `token_addresses`, and is not a search.
        let all = flatten(old, None);
        for name in (0..all.len()).filter_map(|at| searched_name(&all[at..])) {
            if !tables.token_addresses.contains(&name.as_ptr()) {
                tables.names.remove(name);
            }
        }
        tables
    }

    fn collect(&mut self, nodes: &[SyntaxNode<'a>]) {
        for statement in statements(nodes, self.language) {
            self.add(self.asserting_loop(statement).unwrap_or_default());
        }
        for call in nodes.windows(2).filter(|pair| is_among(pair[0].text, CASE_CALLS) && pair[1].text == "(") {
            for argument in call[1].inner.split(|it| it.text == ",") {
                self.add(argument.rsplit(|it| it.text == "=").next().unwrap_or_default());
            }
        }
        for node in nodes.iter().filter(|it| it.is_group()) {
            self.collect(&node.inner);
        }
    }

    /// If the statement is a loop with an assertion, returns the expression that it loops over. That is the `cases` of
    /// `for it in cases: assert f(it)` or `cases.forEach((it) => expect(it))`.
    fn asserting_loop<'n>(&self, statement: &'n [SyntaxNode<'a>]) -> Option<&'n [SyntaxNode<'a>]> {
        let (loop_header, body) = match (self.language, statement) {
            (_, [list @ .., dot, call, body]) if dot.text == "." && call.text == "forEach" => {
                return asserts(&body.inner).then_some(list);
            }
            _ if statement[0].text != "for" => return None,
            (Python, _) => statement.split_at(statement.iter().position(|it| it.text == ":")?),
            (Java | JavaScript, [_, loop_header, body @ ..]) => (&loop_header.inner[..], body),
            _ => statement.split_at(statement.len() - 1),
        };
        let keywords = if self.language == Java { ":" } else { "in of range" };
        let list = &loop_header[loop_header.iter().position(|it| is_among(it.text, keywords))? + 1..];
        // In Go, any use of the test's handle `t` counts as an assertion, because a helper that gets `t` can fail the
        // test.
        let passes_t = || self.language == Go && flatten(body, None).contains(&"t");
        (asserts(body) || passes_t()).then_some(list)
    }

    /// Records an expression as a table if it is a whole list, such as `[1, 2]` or `cases`, but not `cfg.Servers` or
    /// `range(9)`.
    fn add(&mut self, expression: &[SyntaxNode<'a>]) {
        match expression {
            [name] if name.is_word() => {
                self.names.insert(name.text);
                self.token_addresses.insert(name.text.as_ptr());
            }
            [list] if self.is_list(list) => {
                self.token_addresses.insert(list.text.as_ptr());
            }
            [kind, .., list] if self.language == Go && is_go_collection(kind) && self.is_list(list) => {
                self.token_addresses.insert(list.text.as_ptr());
            }
            [first, rest @ ..] if first.text == "&" => self.add(rest),
            [owner, dot, rest @ ..] if is_among(owner.text, "self this") && dot.text == "." => self.add(rest),
            [call, arguments] if call.text == "enumerate" => self.add(&arguments.inner),
            [rest @ .., _, call, _] if is_among(call.text, "iter into_iter enumerate entries") => self.add(rest),
            _ => {}
        }
    }

    /// Whether `nodes[at]`, a node of the old file, is a table: a list that is looped over directly, or that is
    /// assigned to the variable of a table.
    pub(crate) fn contains(&self, nodes: &[&SyntaxNode<'_>], at: usize) -> bool {
        if self.token_addresses.contains(&nodes[at].text.as_ptr()) {
            return true;
        }
        self.is_list(nodes[at]) && ends_statement(nodes, at) && self.assigns_to_table(nodes_before(nodes, at))
    }

    /// Whether a bracket can enclose a list: `[1, 2]`, Python's `(1, 2)`, or `{1, 2}` in Go and Java.
    fn is_list(&self, node: &SyntaxNode<'_>) -> bool {
        match self.language {
            Go | Java => node.text == "{",
            Python => is_among(node.text, "[ ("),
            _ => node.text == "[",
        }
    }

    /// Whether the nodes before a list are like `CASES =`, `let cases = vec!` or `tests := []row`, and assign to the
    /// variable of a table.
    fn assigns_to_table(&self, before: &[&SyntaxNode<'_>]) -> bool {
        let Some(at) = before.iter().position(|it| it.text == "=") else { return false };
        let value = &before[at + 1..];
        let is_literal = match self.language {
            Go => value.first().is_some_and(|it| is_go_collection(it)),
            Java => value.last().is_none_or(|it| it.text == "["),
            _ => value.iter().all(|it| is_among(it.text, "& vec !")),
        };
        is_literal && before[..at].iter().any(|it| self.names.contains(it.text))
    }
}

/// Whether a type of Go begins like `[]row` or `map[string]row`, and not like `Config`.
fn is_go_collection(first: &SyntaxNode<'_>) -> bool {
    is_among(first.text, "[ map")
}

/// Whether the statement ends at this node, as in `a = [1]` but not in `a = [1][0]`.
fn ends_statement(nodes: &[&SyntaxNode<'_>], at: usize) -> bool {
    let Some(next) = nodes.get(at + 1) else { return true };
    matches!(next.text, ";" | BREAK) || (next.begins_line() && next.text != ".")
}

/// The nodes of the statement before `nodes[at]`: `a =` in `a = [1]`.
fn nodes_before<'s, 'n, 'a>(nodes: &'s [&'n SyntaxNode<'a>], at: usize) -> &'s [&'n SyntaxNode<'a>] {
    let is_start = |position: &usize| {
        nodes[*position].begins_line() || *position == 0 || matches!(nodes[position - 1].text, ";" | BREAK)
    };
    &nodes[(0..=at).rev().take(NODES_BEFORE_MAX).find(is_start).unwrap_or(at)..at]
}

/// If the tokens begin with a search in a list, such as `in KNOWN` or `KNOWN.includes`, returns the name of the list.
fn searched_name<'a>(tokens: &[&'a str]) -> Option<&'a str> {
    match tokens {
        ["in", "self", ".", name, ..] | ["in", name, ..] | [name, ".", "includes" | "contains", ..] => Some(name),
        _ => None,
    }
}
