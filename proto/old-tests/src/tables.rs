//! Finds the tables of cases in an old file: the lists that a test loops over, with an assertion for each row.
//!
//! A new row in such a table only adds a case, so `growth.rs` accepts it. A new element in any other list may weaken a
//! test, for example if the list holds the allowed results.

use std::collections::BTreeSet;

use crate::calls::asserts;
use crate::syntax::Language::{self, Go, Java, JavaScript, Python};
use crate::syntax::{BREAK, Node, flat, is_among, statements};

/// Calls and annotations that run a test once for each element of a list.
const CASE_CALLS: &str = "parametrize expand each ValueSource CsvSource";
/// Most nodes of an assignment's *head*, the part before its list, that are examined.
const HEAD_MAX: usize = 16;

/// The tables of one file.
pub(crate) struct Tables<'a> {
    language: Language,
    /// The opening brackets and names from which a loop or one of `CASE_CALLS` takes its cases. Each is stored as the
    /// address of its token in the file's text, which identifies that one occurrence.
    places: BTreeSet<*const u8>,
    /// The names of the variables that hold a table.
    names: BTreeSet<&'a str>,
}

impl<'a> Tables<'a> {
    pub(crate) fn of(old: &[Node<'a>], language: Language) -> Tables<'a> {
        let mut tables = Tables { language, places: BTreeSet::new(), names: BTreeSet::new() };
        tables.collect(old);
        // A list that is also searched, as in `a in KNOWN`, is not a table, because it allows more results when it
        // grows.
        // The `in` of the loop itself is in `places`, and is not a search.
        let all = flat(old, None);
        for name in (0..all.len()).filter_map(|at| searched_name(&all[at..])) {
            if !tables.places.contains(&name.as_ptr()) {
                tables.names.remove(name);
            }
        }
        tables
    }

    fn collect(&mut self, nodes: &[Node<'a>]) {
        for statement in statements(nodes, self.language) {
            self.add(self.asserting_loop(statement).unwrap_or_default());
        }
        for call in nodes.windows(2).filter(|it| is_among(it[0].text, CASE_CALLS) && it[1].text == "(") {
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
    fn asserting_loop<'n>(&self, statement: &'n [Node<'a>]) -> Option<&'n [Node<'a>]> {
        let (head, body) = match (self.language, statement) {
            (_, [list @ .., dot, call, body]) if dot.text == "." && call.text == "forEach" => {
                return asserts(&body.inner).then_some(list);
            }
            _ if statement[0].text != "for" => return None,
            (Python, _) => statement.split_at(statement.iter().position(|it| it.text == ":")?),
            (Java | JavaScript, [_, head, body @ ..]) => (&head.inner[..], body),
            _ => statement.split_at(statement.len() - 1),
        };
        let keywords = if self.language == Java { ":" } else { "in of range" };
        let list = &head[head.iter().position(|it| is_among(it.text, keywords))? + 1..];
        // In Go, any use of the test's handle `t` counts as an assertion, because a helper that gets `t` can fail the
        // test.
        let passes_t = || self.language == Go && flat(body, None).contains(&"t");
        (asserts(body) || passes_t()).then_some(list)
    }

    /// Records an expression as a table if it is a whole list, such as `[1, 2]` or `cases`, but not `cfg.Servers` or
    /// `range(9)`.
    fn add(&mut self, expression: &[Node<'a>]) {
        match expression {
            [name] if name.is_word() => {
                self.names.insert(name.text);
                self.places.insert(name.text.as_ptr());
            }
            [list] if self.is_list(list) => {
                self.places.insert(list.text.as_ptr());
            }
            [kind, .., list] if self.language == Go && is_go_collection(kind) && self.is_list(list) => {
                self.places.insert(list.text.as_ptr());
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
    pub(crate) fn contains(&self, nodes: &[&Node<'_>], at: usize) -> bool {
        if self.places.contains(&nodes[at].text.as_ptr()) {
            return true;
        }
        self.is_list(nodes[at]) && ends_statement(nodes, at) && self.assigns_to_table(head_of(nodes, at))
    }

    /// Whether a bracket can enclose a list: `[1, 2]`, Python's `(1, 2)`, or `{1, 2}` in Go and Java.
    fn is_list(&self, node: &Node<'_>) -> bool {
        match self.language {
            Go | Java => node.text == "{",
            Python => is_among(node.text, "[ ("),
            _ => node.text == "[",
        }
    }

    /// Whether the nodes before a list are like `CASES =`, `let cases = vec!` or `tests := []row`, and assign to the
    /// variable of a table.
    fn assigns_to_table(&self, head: &[&Node<'_>]) -> bool {
        let Some(at) = head.iter().position(|it| it.text == "=") else { return false };
        let value = &head[at + 1..];
        let is_literal = match self.language {
            Go => value.first().is_some_and(|it| is_go_collection(it)),
            Java => value.last().is_none_or(|it| it.text == "["),
            _ => value.iter().all(|it| is_among(it.text, "& vec !")),
        };
        is_literal && head[..at].iter().any(|it| self.names.contains(it.text))
    }
}

/// Whether a type of Go begins like `[]row` or `map[string]row`, and not like `Config`.
fn is_go_collection(first: &Node<'_>) -> bool {
    is_among(first.text, "[ map")
}

/// Whether the statement ends at this place, as in `a = [1]` but not in `a = [1][0]`.
fn ends_statement(nodes: &[&Node<'_>], at: usize) -> bool {
    let Some(next) = nodes.get(at + 1) else { return true };
    matches!(next.text, ";" | BREAK) || (next.begins_line() && next.text != ".")
}

/// The nodes of the statement before this place: `a =` in `a = [1]`.
fn head_of<'s, 'n, 'a>(nodes: &'s [&'n Node<'a>], at: usize) -> &'s [&'n Node<'a>] {
    let is_start = |it: &usize| nodes[*it].begins_line() || *it == 0 || matches!(nodes[it - 1].text, ";" | BREAK);
    &nodes[(0..=at).rev().take(HEAD_MAX).find(is_start).unwrap_or(at)..at]
}

/// If the tokens begin with a search in a list, such as `in KNOWN` or `KNOWN.includes`, returns the name of the list.
fn searched_name<'a>(tokens: &[&'a str]) -> Option<&'a str> {
    match tokens {
        ["in", "self", ".", name, ..] | ["in", name, ..] | [name, ".", "includes" | "contains", ..] => Some(name),
        _ => None,
    }
}
