//! Recognises an old statement that has only grown: by rows in a table of cases, or by assertions at the end of a test.
//!
//! Such a test still demands all that it has demanded before, so a lenient comparison does not report it as changed.
//! Feature level 12 also accepts the statements of `insertions.rs` before the end.

use crate::calls::{asserts, disabling_call};
use crate::insertions::{InsertionRules, inner_block};
use crate::syntax::TestLanguage::{self, Go, Java, JavaScript, Python, Rust};
use crate::syntax::{BLOCK, SyntaxNode, flatten, is_among, statements};
use crate::tables::CaseTables;

/// Words that mark a test that is expected to fail. Such a test may not grow, because a new assertion could supply the
/// expected failure, and so hide that the old statements do not fail.
const EXPECTED_FAILURES: &str = "should_panic xfail expectedFailure failing fails";
/// The first words of statements that also affect the lines above them, or that continue the previous statement.
const BACKWARD_KEYWORDS: &str = "except else elif finally catch fn function async class var use import struct enum impl trait \
    mod static type macro_rules global nonlocal";
/// Words that end or skip a test, or keep its body from running.
const ENDING_WORDS: &str = "yield done resolve exit skip skipTest Skip Skipf SkipNow assumeTrue assumeFalse";
/// The tokens of `Ok(())`. An empty token closes a bracket.
const OK_UNIT: [&str; 5] = ["Ok", "(", "(", "", ""];

/// Decides which growth is harmless in one file.
pub(crate) struct GrowthRules<'a> {
    language: TestLanguage,
    tables: CaseTables<'a>,
    has_level12_rules: bool,
}

/// A block of an old test that may get more statements.
#[derive(Clone, Copy)]
struct GrowingBlock<'n> {
    node: &'n SyntaxNode<'n>,
    /// Whether the test ends with this block, so that no old assertion runs after it.
    is_body: bool,
    insertions: Option<&'n InsertionRules<'n>>,
}

struct CasesAndRest<'n, 'a> {
    cases: Vec<Vec<&'a str>>,
    rest: Vec<&'n SyntaxNode<'a>>,
}

/// Returns the body, if the statement is a test that is expected to pass. `None` for every other statement.
pub(crate) fn test_body<'n, 'a>(nodes: &'n [SyntaxNode<'a>], language: TestLanguage) -> Option<&'n SyntaxNode<'a>> {
    let (last, signature) = nodes.split_last()?;
    let signature = flatten(signature, None);
    let follows =
        |word: &str, test: fn(&str) -> bool| signature.windows(2).any(|pair| pair[0] == word && test(pair[1]));
    let body = match language {
        Python => follows("def", |it| it.starts_with("test")).then_some(last),
        Go => follows("func", |it| it.starts_with("Test")).then_some(last),
        Java => follows("@", |it| it.ends_with("Test")).then_some(last),
        Rust => (signature.contains(&"fn") && signature.iter().any(|it| is_among(it, "test rstest"))).then_some(last),
        JavaScript => last.inner.last().filter(|_| is_among(nodes[0].text, "it test specify")),
    };
    let expects_exception = language == Java && follows("expected", |it| it == "=");
    let must_fail = expects_exception || signature.iter().any(|it| is_among(it, EXPECTED_FAILURES));
    body.filter(|node| matches!(node.text, "{" | BLOCK) && !must_fail)
}

impl<'a> GrowthRules<'a> {
    pub(crate) fn of(old: &[SyntaxNode<'a>], language: TestLanguage, has_level12_rules: bool) -> GrowthRules<'a> {
        GrowthRules { language, tables: CaseTables::of(old, language), has_level12_rules }
    }

    /// Whether the statement `new` demands all that `old` demands.
    pub(crate) fn allows(&self, old: &[SyntaxNode<'_>], new: &[SyntaxNode<'_>]) -> bool {
        let CasesAndRest { cases: old_cases, rest: old_rest } = self.split_cases(old);
        let CasesAndRest { cases: new_cases, rest: new_rest } = self.split_cases(new);
        let body = test_body(old, self.language).filter(|it| !self.returns_its_result(old, it));
        let insertions =
            body.filter(|_| self.has_level12_rules).and_then(|node| InsertionRules::of(node, self.language));
        let body = body.map(|node| GrowingBlock { node, is_body: true, insertions: insertions.as_ref() });
        has_all(&old_cases, &new_cases) && self.is_same_or_grown(&old_rest, &new_rest, body)
    }

    /// Whether a test's last expression decides its result, as in `fn a() -> Result<()> { verify_that!(b) }`. Such a
    /// test may not get more statements, because the result of that expression would then be discarded.
    fn returns_its_result(&self, test: &[SyntaxNode<'_>], body: &SyntaxNode<'_>) -> bool {
        self.language == Rust
            && test.windows(2).any(|pair| pair[0].text == "-" && pair[1].text == ">")
            && statements(&body.inner, Rust).last().is_none_or(|it| flatten(it, None) != OK_UNIT)
    }

    /// Splits a statement into the tokens of its attributes `#[case(…)]` and `#[test_case(…)]`, and all other nodes. In
    /// Rust, each such attribute adds one case to a test.
    fn split_cases<'n, 'b>(&self, nodes: &'n [SyntaxNode<'b>]) -> CasesAndRest<'n, 'b> {
        let mut cases = Vec::new();
        let mut rest: Vec<&SyntaxNode> = Vec::new();
        for node in nodes {
            let is_case = node.inner.first().is_some_and(|first| is_among(first.text, "case test_case"));
            if self.language == Rust && is_case && rest.pop_if(|it| it.text == "#").is_some() {
                cases.push(flatten(&node.inner, None));
            } else {
                rest.push(node);
            }
        }
        CasesAndRest { cases, rest }
    }

    /// Whether the nodes differ only by more rows in tables, and by more statements in `body`.
    fn is_same_or_grown(
        &self,
        old: &[&SyntaxNode<'_>],
        new: &[&SyntaxNode<'_>],
        body: Option<GrowingBlock<'_>>,
    ) -> bool {
        let is_kept = |at: usize| {
            let before = old[at];
            let after = new[at];
            if before.text != after.text || !before.is_group() {
                return before.text == after.text;
            }
            if let Some(block) = body.filter(|it| std::ptr::addr_eq(it.node, before)) {
                return self.only_adds(block, after);
            }
            if self.tables.contains(old, at) && has_all(&rows(before), &rows(after)) {
                return true;
            }
            self.is_same_or_grown(&Vec::from_iter(&before.inner), &Vec::from_iter(&after.inner), body)
        };
        old.len() == new.len() && (0..old.len()).all(is_kept)
    }

    /// Whether the new block has all statements of the old block, and only allowed insertions between them. If
    /// statements were appended to a test, each must be harmless, and the last one must be an assertion.
    fn only_adds(&self, block: GrowingBlock<'_>, new: &SyntaxNode<'_>) -> bool {
        let mut old = statements(&block.node.inner, self.language);
        let mut new = statements(&new.inner, self.language);
        let is_result = |statement: &mut &[SyntaxNode]| self.language == Rust && flatten(statement, None) == OK_UNIT;
        // New assertions come before a final `Ok(())`.
        let old_has_result = old.pop_if(is_result).is_some();
        let new_has_result = new.pop_if(is_result).is_some();
        if old_has_result != new_has_result || new.len() < old.len() {
            return false;
        }
        let is_kept = |old: &[SyntaxNode], new: &[SyntaxNode]| {
            let inner = block.insertions.and(inner_block(old, self.language));
            let inner = inner.map(|node| GrowingBlock { node, is_body: false, ..block });
            old.len() == new.len() && self.is_same_or_grown(&Vec::from_iter(old), &Vec::from_iter(new), inner)
        };
        let may_insert = |previous, new: &[SyntaxNode]| {
            self.stays_local(new) && block.insertions.is_some_and(|it| it.allows(previous, new))
        };
        let mut rest = new.into_iter();
        let mut previous = None;
        for statement in old {
            loop {
                match rest.next() {
                    Some(next) if is_kept(statement, next) => break,
                    Some(next) if may_insert(previous, next) => {}
                    _ => return false,
                }
            }
            previous = Some(statement);
        }
        let added = rest.as_slice();
        let is_appended = added.iter().all(|it| self.stays_local(it)) && added.last().is_none_or(|it| asserts(it));
        (block.is_body && is_appended) || added.iter().all(|it| may_insert(previous, it))
    }

    /// Whether an appended statement can neither affect the lines above it nor end a test.
    fn stays_local(&self, statement: &[SyntaxNode<'_>]) -> bool {
        let first = &statement[0];
        let is_rust_item = self.language == Rust && is_among(first.text, "const pub");
        // Python binds a class only when its statement runs, as it does a function.
        let is_python_class = self.has_level12_rules && self.language == Python && first.text == "class";
        let reaches_back = is_rust_item || (is_among(first.text, BACKWARD_KEYWORDS) && !is_python_class);
        let all = flatten(statement, None);
        let ends_tests =
            all.iter().any(|it| is_among(it, ENDING_WORDS)) || disabling_call(&all, self.language).is_some();
        // In Go no line continues a complete statement, and a condition may follow the `;` of an `if`.
        let stands_alone = first.is_word() || (self.has_level12_rules && self.language == Go);
        stands_alone && !reaches_back && !ends_tests
    }
}

/// The tokens of each element of a list.
fn rows<'a>(list: &SyntaxNode<'a>) -> Vec<Vec<&'a str>> {
    list.inner.split(|it| it.text == ",").filter(|it| !it.is_empty()).map(|it| flatten(it, None)).collect()
}

/// Whether `new` has all rows of `old`, in their order.
fn has_all(old: &[Vec<&str>], new: &[Vec<&str>]) -> bool {
    let mut rest = new.iter();
    old.iter().all(|row| rest.any(|it| it == row))
}
