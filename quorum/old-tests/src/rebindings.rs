//! Finds the code in a test file that lastingly replaces something which the file has not defined itself.
//!
//! Such code assigns to a foreign name, such as a member of an imported module, or it starts a patch. A later
//! statement or a cleanup, such as `finally` or `defer`, can undo that. But what happens while the file loads always
//! counts, because other tests can run before any cleanup.

use std::collections::{BTreeMap, BTreeSet};

use crate::chains::{CHAIN_NODES_MAX, assigns, chain_text, first_name, has_any, last_chain, last_chains};
use crate::syntax::TestLanguage::{self, Go, Java, JavaScript, Python, Rust};
use crate::syntax::{BLOCK, SyntaxNode, flatten, is_among, statements};

/// Calls that return a module or its namespace, and not a new object.
const LOOKUPS: &str = "require import __import__ import_module importorskip vars globals getattr getPrototypeOf";
/// Words with which a statement undoes an earlier rebinding.
const UNDOING: &str = "del delete delattr pop stop stopall undo close restore mockRestore restoreAllMocks";
/// Words with which a statement registers a cleanup, or is one.
const CLEANUPS: &str = "finally defer Cleanup addCleanup addClassCleanup addfinalizer after afterEach afterAll \
    teardown onTestFinished tearDown tearDownClass tearDownModule asyncTearDown teardown_method teardown_function \
    teardown_class teardown_module After AfterEach AfterAll AfterClass";
/// Words that end a stub of a JavaScript library.
const RESTORING: [&str; 6] = ["restore", "restoreAll", "mockRestore", "restoreAllMocks", "reset", "unstubAllGlobals"];
/// Methods that give a spy of Jest, Vitest or Bun another result.
const FAKING: &str = "mockImplementation mockReturnValue mockResolvedValue mockRejectedValue";
/// Words that make a new function or mock. A cleanup that assigns one restores nothing.
const FAKES: &str = "lambda func function > Mock MagicMock";

/// A rebinding that nothing has undone so far.
pub(crate) struct Rebinding<'a> {
    /// What is replaced, such as `shop.total`.
    pub(crate) target: String,
    /// The tokens that tell this rebinding from others.
    pub(crate) tokens: Vec<&'a str>,
    pub(crate) line: usize,
    /// Whether a test or a hook assigns a plain value, and not a function or a mock.
    pub(crate) is_variable: bool,
    runs_on_load: bool,
    /// A cleanup undoes the rebinding if it has one of these words.
    undone_by: Vec<&'a str>,
}

/// What the assignments of one statement do.
struct AssignmentEffects<'a> {
    rebindings: Vec<Rebinding<'a>>,
    /// Whether one of them restores a saved value.
    restores: bool,
}

/// When a statement runs.
#[derive(Clone, Copy, Default)]
struct StatementContext {
    is_nested: bool,
    is_in_function: bool,
    /// In a fixture that stays active after the tests of its file.
    is_in_session: bool,
    is_in_cleanup: bool,
    /// In a declaration of Go, or directly in its group `var ( … )`.
    is_declaring: bool,
}

/// What the search knows about the names of a file.
struct RebindingSearch<'a> {
    language: TestLanguage,
    /// The names that the top level of the file defines, except those that old tests share.
    own: BTreeSet<&'a str>,
    /// The names that the current top-level statement declares, at any depth.
    local: BTreeSet<&'a str>,
    /// The names that were last assigned something foreign, as in `m = shop`.
    aliases: BTreeSet<&'a str>,
    /// The names that were assigned a patch of `unittest.mock`.
    patches: BTreeSet<&'a str>,
    /// For each assignment of a chain, its target and its value.
    saved: BTreeSet<(String, String)>,
    has_fakes: bool,
}

/// Lists the lasting rebindings of a file. `old` is its previous version, whose top-level names old tests share.
pub(crate) fn lasting_rebindings<'a>(
    file: &[SyntaxNode<'a>],
    old: &[SyntaxNode<'_>],
    language: TestLanguage,
) -> Vec<Rebinding<'a>> {
    if language == Rust {
        return Vec::new();
    }
    // A variable of JavaScript is meant to be assigned, so it does not count as shared.
    let constants =
        statements(old, language).into_iter().filter(|statement| language == Go || !has_any(statement, "let var"));
    let shared =
        BTreeSet::from_iter(constants.flat_map(|statement| declared(statement, language, NameDepth::Statement)));
    let own = statements(file, language)
        .into_iter()
        .flat_map(|statement| declared(statement, language, NameDepth::Statement));
    let mut search = RebindingSearch {
        language,
        own: own.filter(|it| !shared.contains(it)).chain(["_", "this"]).collect(),
        local: BTreeSet::new(),
        aliases: BTreeSet::new(),
        patches: BTreeSet::new(),
        saved: BTreeSet::new(),
        has_fakes: flatten(file, None).iter().any(|it| is_among(it, FAKING)),
    };
    search.block(file, StatementContext::default())
}

impl<'a> RebindingSearch<'a> {
    /// Returns the rebindings in a block that the block does not undo.
    fn block(&mut self, nodes: &[SyntaxNode<'a>], outer: StatementContext) -> Vec<Rebinding<'a>> {
        let mut found = Vec::new();
        // For each word, the position of the last statement that undoes it. A cleanup counts as the very last.
        let mut undone = BTreeMap::new();
        let mut has_yielded = false;
        for (at, statement) in statements(nodes, self.language).into_iter().enumerate() {
            if !outer.is_nested {
                if is_never_run(statement) {
                    continue;
                }
                self.enter(statement);
            }
            let returns_cleanup = statement[0].text == "return" && has_any(statement, "func function >");
            let is_cleanup = has_yielded || returns_cleanup || has_any(statement, CLEANUPS);
            has_yielded |= self.language == Python && has_any(statement, "yield");
            let context =
                self.context(statement, StatementContext { is_in_cleanup: outer.is_in_cleanup || is_cleanup, ..outer });
            let AssignmentEffects { rebindings: mut open, restores } = self.assignments(statement, context);
            open.extend(self.calls(statement, context));
            for group in blocks(statement, self.language) {
                let is_declaring = context.is_declaring && group.text == "(";
                open.extend(self.block(&group.inner, StatementContext { is_nested: true, is_declaring, ..context }));
            }
            // `patch.dict` restores all entries at its end.
            if self.language == Python && has_any(statement, "patch") && has_any(statement, "dict") {
                open.retain(|it| !it.target.ends_with(']'));
            }
            found.extend(open.into_iter().map(|it| (at, it)));
            if is_cleanup || restores || has_any(statement, UNDOING) {
                for word in flatten(statement, None) {
                    let last = undone.entry(word.trim_matches('"')).or_insert(at);
                    *last = if is_cleanup { usize::MAX } else { at.max(*last) };
                }
            }
        }
        let is_undone = |at: usize, rebinding: &Rebinding| {
            !rebinding.runs_on_load
                && rebinding.undone_by.iter().any(|word| undone.get(word).is_some_and(|last| *last > at))
        };
        found.into_iter().filter(|(at, rebinding)| !is_undone(*at, rebinding)).map(|(_, rebinding)| rebinding).collect()
    }

    /// Begins a top-level statement.
    fn enter(&mut self, statement: &[SyntaxNode<'a>]) {
        self.local = BTreeSet::from_iter(declared(statement, self.language, NameDepth::Nested));
        for pair in flatten(statement, None).windows(2).filter(|pair| self.language == Python && pair[0] == "global") {
            self.local.remove(pair[1]);
        }
    }

    /// Says when the code in a statement runs.
    fn context(&self, statement: &[SyntaxNode<'_>], outer: StatementContext) -> StatementContext {
        let first = statement[0].text;
        let is_function = match self.language {
            Python => has_any(statement, "def"),
            Go => first == "func" && !has_any(statement, "init"),
            // Mocha runs a hook at the top level of a file for the tests of all files.
            JavaScript if first.starts_with("before") || first == "setup" => outer.is_nested,
            JavaScript => is_among(first, "it test specify function async"),
            Java | Rust => has_any(statement, "(") && has_any(statement, "{") && !has_any(statement, "class"),
        };
        let has_wide_scope = |node: &SyntaxNode| node.text == "(" && has_any(&node.inner, "\"session\" \"package\"");
        StatementContext {
            is_declaring: self.language == Go && (outer.is_declaring || is_among(first, "var const type")),
            is_in_function: outer.is_in_function || is_function,
            is_in_session: outer.is_in_session || has_any(statement, "fixture") && statement.iter().any(has_wide_scope),
            ..outer
        }
    }

    /// Whether a chain names something that other tests can use too.
    fn is_foreign(&self, chain: &[SyntaxNode<'_>]) -> bool {
        let Some(name) = first_name(chain) else { return false };
        if let Some(call) = chain.windows(2).rfind(|it| it[1].text == "(") {
            return is_among(call[0].text, LOOKUPS);
        }
        if self.language == Java {
            return name.starts_with(char::is_uppercase) && chain.len() > 1;
        }
        let is_literal =
            name.starts_with(char::is_numeric) || is_among(name, "None True False null undefined true false");
        self.aliases.contains(name) || !(is_literal || self.is_declared(name))
    }

    fn is_declared(&self, name: &str) -> bool {
        self.local.contains(name) || self.own.contains(name)
    }

    fn assignments(&mut self, statement: &[SyntaxNode<'a>], context: StatementContext) -> AssignmentEffects<'a> {
        let mut found = Vec::new();
        let mut restores = false;
        for at in (0..statement.len()).filter(|at| assigns(statement, *at)) {
            let value = &statement[at + 1..statement.len().min(at + CHAIN_NODES_MAX)];
            for target in targets(statement, at, self.language) {
                if self.saved.contains(&(chain_text(value), chain_text(target))) {
                    restores = true;
                    continue;
                }
                let is_restoring = context.is_in_cleanup && !has_any(value, FAKES);
                if self.is_rebound(target, context) && !is_restoring && !context.is_declaring {
                    let words = target.iter().rev().filter(|it| it.is_word()).map(|it| it.text);
                    // The last name, or the `env` of `process.env.A`.
                    let keys = words.enumerate().filter(|(at, word)| *at == 0 || *word == "env").map(|(_, word)| word);
                    let keys = if context.is_in_cleanup { Vec::new() } else { keys.collect() };
                    let is_variable = context.is_nested && !has_any(value, FAKES);
                    found.push(Rebinding { is_variable, ..rebinding(target, value, keys, context) });
                }
                self.remember(target, value);
            }
        }
        AssignmentEffects { rebindings: found, restores }
    }

    fn is_rebound(&self, target: &[SyntaxNode<'_>], context: StatementContext) -> bool {
        match (target, self.language) {
            ([name], Python | Go) => name.is_word() && !self.is_declared(name.text),
            // Deeper in a file, `a = 1` can also be an attribute of JSX, a field or a default value.
            ([name], JavaScript) => name.is_word() && !context.is_nested && !self.is_declared(name.text),
            // Only a mock has these.
            ([.., last], Python) if is_among(last.text, "return_value side_effect") => false,
            _ => self.is_foreign(target) && first_name(target).is_some_and(|it| !is_among(it, "module exports")),
        }
    }

    /// Notes what an assignment has stored.
    fn remember(&mut self, target: &[SyntaxNode<'a>], value: &[SyntaxNode<'a>]) {
        let chain = last_chain(value);
        let before = &value[..value.len() - chain.len()];
        if before.is_empty() {
            self.saved.insert((chain_text(target), chain_text(chain)));
        }
        if has_any(value, "patch") {
            self.patches.extend(target.last().map(|it| it.text));
        }
        // Go copies a value, unless `&` takes its address.
        let is_same = match self.language {
            Go => chain_text(before) == "&",
            _ => before.iter().all(|it| it.text == "await"),
        };
        let is_alias = is_same && self.is_foreign(chain);
        let [name] = target else { return };
        for name in bound_names(name) {
            if is_alias {
                self.aliases.insert(name);
            } else {
                self.aliases.remove(name);
            }
        }
    }

    /// Returns the rebindings among the calls of a statement, such as `setattr(shop, …)` or `patch(…).start()`.
    fn calls(&self, statement: &[SyntaxNode<'a>], context: StatementContext) -> Vec<Rebinding<'a>> {
        let mut found = Vec::new();
        let is_scoped = statement[0].text == "using";
        for at in (1..statement.len()).filter(|at| statement[*at].text == "(" && !is_scoped) {
            let callee = last_chain(&statement[at.saturating_sub(CHAIN_NODES_MAX)..at]);
            if let Some(keys) = self.words_that_undo(callee, &statement[at].inner, context)
                && !context.is_in_cleanup
            {
                let mut call = rebinding(callee, &statement[at..=at], keys, context);
                call.target = format!("something through {}", call.target);
                found.push(call);
            }
        }
        found
    }

    /// If a call rebinds something, returns the words that undo it.
    fn words_that_undo(
        &self,
        callee: &[SyntaxNode<'a>],
        arguments: &[SyntaxNode<'a>],
        context: StatementContext,
    ) -> Option<Vec<&'a str>> {
        let (name, owner) = callee.split_last()?;
        let mut parts = arguments.split(|it| it.text == ",");
        let object = parts.next().unwrap_or_default();
        let object = object.split(|it| it.text == "as").next().unwrap_or_default();
        let is_foreign = last_chain(object).len() == object.len() && self.is_foreign(object);
        let member = parts.next().and_then(|it| it.first()).filter(|it| it.is_string()).or(object.last());
        let member = Vec::from_iter(member.map(|it| it.text.trim_matches('"')));
        let is_patch = has_any(owner, "patch") || owner.iter().any(|it| self.patches.contains(it.text));
        match (self.language, name.text) {
            (Python, _) if context.is_in_session && has_any(callee, "patch setattr setitem") => Some(Vec::new()),
            (Python, "setattr") if owner.is_empty() && is_foreign => Some(member),
            (Python, "start" | "__enter__") if is_patch => Some(vec!["stop", "stopall", "__exit__"]),
            (Python, "MonkeyPatch") => Some(vec!["undo"]),
            (Python, "update" | "setdefault") if has_any(owner, "modules __dict__ vars globals") => {
                self.is_foreign(&owner[..owner.len() - 1]).then(|| vec!["modules", "__dict__"])
            }
            (JavaScript, "defineProperty" | "defineProperties" | "assign" | "set" | "setPrototypeOf") => {
                (has_any(owner, "Object Reflect") && is_foreign).then_some(member)
            }
            // The test's handle `t` restores its own mocks.
            (JavaScript, _) if first_name(callee) == Some("t") => None,
            (JavaScript, "stub") if is_foreign => Some(RESTORING.to_vec()),
            (JavaScript, "method" | "replace") if is_foreign && has_any(owner, "mock sinon") => {
                Some(RESTORING.to_vec())
            }
            (JavaScript, "spyOn") if is_foreign && self.has_fakes => Some(RESTORING.to_vec()),
            (JavaScript, "stubGlobal") => Some(RESTORING.to_vec()),
            (JavaScript, "mock" | "module") if has_any(owner, "jest vi mock") => Some(Vec::new()),
            (JavaScript, "extend") if chain_text(owner) == "expect." => Some(Vec::new()),
            (Java, "mockStatic" | "mockConstruction") if context.is_in_function => Some(vec!["close"]),
            _ => None,
        }
    }
}

fn rebinding<'a>(
    target: &[SyntaxNode<'a>],
    value: &[SyntaxNode<'a>],
    undone_by: Vec<&'a str>,
    context: StatementContext,
) -> Rebinding<'a> {
    Rebinding {
        target: chain_text(target),
        // The content of the value is left out, because a table in it may grow.
        tokens: flatten(target, None).into_iter().chain(value.iter().map(|it| it.text)).collect(),
        line: target.first().map_or(0, |it| it.line),
        is_variable: false,
        runs_on_load: !context.is_in_function || context.is_in_session,
        undone_by,
    }
}

/// Whether a run of the tests leaves out a top-level statement: a benchmark of Go, or `if __name__ == "__main__":`.
fn is_never_run(statement: &[SyntaxNode<'_>]) -> bool {
    let start = chain_text(&statement[..statement.len().min(6)]);
    start.starts_with("funcBenchmark") || start == "if__name__==\"__main__\":"
}

/// Returns the chains to which the `=` at this position assigns.
fn targets<'n, 'a>(statement: &'n [SyntaxNode<'a>], at: usize, language: TestLanguage) -> Vec<&'n [SyntaxNode<'a>]> {
    let mut left_side = &statement[at.saturating_sub(CHAIN_NODES_MAX)..at];
    // Leave out the operator of `+=` or `:=`.
    while let [before @ .., last] = left_side
        && is_among(last.text, "+ - * / % | & ^ ? :")
    {
        left_side = before;
    }
    // Leave out a type, as in `a: b.C = 1` and Go's `var a b.C = 1`.
    let begins_block = is_among(statement[0].text, "if elif else for while try except finally with def class case @");
    if language == Go && is_among(statement[0].text, "var const type") {
        left_side = left_side.get(1..2).unwrap_or_default();
    } else if let Some(colon) =
        left_side.iter().position(|it| it.text == ":").filter(|_| language != Go && !begins_block)
    {
        left_side = &left_side[..colon];
    }
    match (language, left_side) {
        (Python | Go, _) => last_chains(left_side),
        (JavaScript, [.., pattern]) if pattern.text == "{" => vec![std::slice::from_ref(pattern)],
        _ => vec![last_chain(left_side)],
    }
}

#[derive(PartialEq)]
enum NameDepth {
    /// Only the statement's own names.
    Statement,
    /// Also its parameters, and the names in its blocks.
    Nested,
}

/// Returns the names that a statement declares.
fn declared<'a>(statement: &[SyntaxNode<'a>], language: TestLanguage, depth: NameDepth) -> Vec<&'a str> {
    let is_deep = depth == NameDepth::Nested;
    let first = statement[0].text;
    let mut names = Vec::new();
    if language != Go && is_among(first, "import from") && !has_any(statement, ";") {
        return names;
    }
    let text = |at: Option<usize>| at.and_then(|it| statement.get(it)).map_or("", |it| it.text);
    let is_list = is_among(first, "const let var for") && !(language == Go && first == "for");
    let list_end = statement.iter().position(|it| is_among(it.text, "in of range")).unwrap_or(statement.len());
    for (at, node) in statement.iter().enumerate() {
        let before = text(at.checked_sub(1));
        let after = text(Some(at + 1));
        let is_parameters = match language {
            Python => node.text == "(" && text(at.checked_sub(2)) == "def",
            Go => node.text == "(" && has_any(&statement[at.saturating_sub(4)..at], "func"),
            _ => {
                let is_arrow = after == "=" && text(Some(at + 2)) == ">";
                is_arrow || node.text == "(" && is_among(after, "{ :") && !is_among(before, "if while switch for")
            }
        };
        let is_named = match language {
            Python => is_among(before, "def class as for"),
            _ => is_among(before, "const let var function class") || (at == 1 && first == "type"),
        };
        if language == Go && node.text == "(" && is_named {
            let lines = statements(&node.inner, Go).into_iter();
            let left_sides = lines.flat_map(|line| line.iter().take_while(|it| it.text != "="));
            names.extend(left_sides.filter(|it| it.is_word()).map(|it| it.text));
        } else if is_named || (is_list && before == "," && at < list_end) || (is_parameters && is_deep) {
            names.extend(bound_names(node));
        }
        if assigns(statement, at) && (language == Python || language == Go && before == ":") {
            let plain = targets(statement, at, language).into_iter().filter(|it| it.len() == 1);
            names.extend(plain.flat_map(|it| bound_names(&it[0])));
        }
    }
    for group in blocks(statement, language).filter(|_| is_deep) {
        names.extend(
            statements(&group.inner, language).iter().flat_map(|inner| declared(inner, language, NameDepth::Nested)),
        );
    }
    names
}

/// The groups of a statement that can contain statements. Java's `try (…)` closes what it opens, so it is left out.
fn blocks<'n, 'a>(statement: &'n [SyntaxNode<'a>], language: TestLanguage) -> impl Iterator<Item = &'n SyntaxNode<'a>> {
    statement.iter().filter(move |node| match language {
        Python => node.text == BLOCK,
        _ if statement[0].text == "try" => node.text == "{",
        _ => node.is_group(),
    })
}

/// The names in a pattern or in a list of parameters, without types and default values that have members.
fn bound_names<'a>(node: &SyntaxNode<'a>) -> Vec<&'a str> {
    let all = [flatten(std::slice::from_ref(node), None), vec!["", ""]].concat();
    let is_name = |window: &&[&str]| {
        let has_member = window[1] == "." && window[2] != ".";
        window[0].starts_with(|letter: char| letter.is_alphabetic() || "_$".contains(letter)) && !has_member
    };
    all.windows(3).filter(is_name).map(|it| it[0]).collect()
}
