//! Recognises an old statement that has only grown: by rows in a table of cases, or by assertions at the end of a test.
//!
//! Such a test still demands all that it has demanded before, so a lenient comparison does not report it as changed.
//! A covering comparison also accepts the statements of `insertions.rs` before the end.

use crate::calls::{asserts, switch_in};
use crate::insertions::{Insertions, inner_block};
use crate::syntax::Language::{self, Go, Java, JavaScript, Python, Rust};
use crate::syntax::{BLOCK, Node, flat, is_among, statements};
use crate::tables::Tables;

/// Words that mark a test that is expected to fail. Such a test may not grow, because a new assertion could supply the
/// expected failure, and so hide that the old statements do not fail.
const FAILING_MARKS: &str = "should_panic xfail expectedFailure failing fails";
/// The first words of statements that also affect the lines above them, or that continue the previous statement.
const REACHING_BACK: &str = "except else elif finally catch fn function async class var use import struct enum impl trait \
    mod static type macro_rules global nonlocal";
/// Words that end or skip a test, or keep its body from running.
const ENDING_WORDS: &str = "yield done resolve exit skip skipTest Skip Skipf SkipNow assumeTrue assumeFalse";
/// The tokens of `Ok(())`. An empty token closes a bracket.
const OK_UNIT: [&str; 5] = ["Ok", "(", "(", "", ""];

/// Decides which growth is harmless in one file.
pub(crate) struct Growth<'a> {
    language: Language,
    tables: Tables<'a>,
    is_covering: bool,
}

/// A block of an old test that may get more statements.
#[derive(Clone, Copy)]
struct Block<'n> {
    node: &'n Node<'n>,
    /// Whether the test ends with this block, so that no old assertion runs after it.
    is_body: bool,
    insertions: Option<&'n Insertions<'n>>,
}

/// Returns the body, if the statement is a test that is expected to pass. `None` for every other statement.
pub(crate) fn test_body<'n, 'a>(nodes: &'n [Node<'a>], language: Language) -> Option<&'n Node<'a>> {
    let (last, head) = nodes.split_last()?;
    let head = flat(head, None);
    let follows = |word: &str, test: fn(&str) -> bool| head.windows(2).any(|it| it[0] == word && test(it[1]));
    let body = match language {
        Python => follows("def", |it| it.starts_with("test")).then_some(last),
        Go => follows("func", |it| it.starts_with("Test")).then_some(last),
        Java => follows("@", |it| it.ends_with("Test")).then_some(last),
        Rust => (head.contains(&"fn") && head.iter().any(|it| is_among(it, "test rstest"))).then_some(last),
        JavaScript => last.inner.last().filter(|_| is_among(nodes[0].text, "it test specify")),
    };
    let expects_exception = language == Java && follows("expected", |it| it == "=");
    let must_fail = expects_exception || head.iter().any(|it| is_among(it, FAILING_MARKS));
    body.filter(|it| matches!(it.text, "{" | BLOCK) && !must_fail)
}

impl<'a> Growth<'a> {
    pub(crate) fn of(old: &[Node<'a>], language: Language, is_covering: bool) -> Growth<'a> {
        Growth { language, tables: Tables::of(old, language), is_covering }
    }

    /// Whether the statement `new` demands all that `old` demands.
    pub(crate) fn allows(&self, old: &[Node<'_>], new: &[Node<'_>]) -> bool {
        let (old_cases, old_rest) = self.split_cases(old);
        let (new_cases, new_rest) = self.split_cases(new);
        let body = test_body(old, self.language).filter(|it| !self.returns_its_verdict(old, it));
        let insertions = body.filter(|_| self.is_covering).and_then(|it| Insertions::of(it, self.language));
        let body = body.map(|node| Block { node, is_body: true, insertions: insertions.as_ref() });
        has_all(&old_cases, &new_cases) && self.is_same_or_grown(&old_rest, &new_rest, body)
    }

    /// Whether a test's last expression decides its result, as in `fn a() -> Result<()> { verify_that!(b) }`. Such a
    /// test may not get more statements, because the result of that expression would then be discarded.
    fn returns_its_verdict(&self, test: &[Node<'_>], body: &Node<'_>) -> bool {
        self.language == Rust
            && test.windows(2).any(|it| it[0].text == "-" && it[1].text == ">")
            && statements(&body.inner, Rust).last().is_none_or(|it| flat(it, None) != OK_UNIT)
    }

    /// Splits a statement into the tokens of its attributes `#[case(…)]` and `#[test_case(…)]`, and all other nodes. In
    /// Rust, each such attribute adds one case to a test.
    fn split_cases<'n, 'b>(&self, nodes: &'n [Node<'b>]) -> (Vec<Vec<&'b str>>, Vec<&'n Node<'b>>) {
        let mut cases = Vec::new();
        let mut rest: Vec<&Node> = Vec::new();
        for node in nodes {
            let is_case = node.inner.first().is_some_and(|it| is_among(it.text, "case test_case"));
            if self.language == Rust && is_case && rest.pop_if(|it| it.text == "#").is_some() {
                cases.push(flat(&node.inner, None));
            } else {
                rest.push(node);
            }
        }
        (cases, rest)
    }

    /// Whether the nodes differ only by more rows in tables, and by more statements in `body`.
    fn is_same_or_grown(&self, old: &[&Node<'_>], new: &[&Node<'_>], body: Option<Block<'_>>) -> bool {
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
    fn only_adds(&self, block: Block<'_>, new: &Node<'_>) -> bool {
        let mut old = statements(&block.node.inner, self.language);
        let mut new = statements(&new.inner, self.language);
        let is_result = |it: &mut &[Node]| self.language == Rust && flat(it, None) == OK_UNIT;
        // New assertions come before a final `Ok(())`.
        let old_has_result = old.pop_if(is_result).is_some();
        let new_has_result = new.pop_if(is_result).is_some();
        if old_has_result != new_has_result || new.len() < old.len() {
            return false;
        }
        let is_kept = |old: &[Node], new: &[Node]| {
            let inner = block.insertions.and(inner_block(old, self.language));
            let inner = inner.map(|node| Block { node, is_body: false, ..block });
            old.len() == new.len() && self.is_same_or_grown(&Vec::from_iter(old), &Vec::from_iter(new), inner)
        };
        let may_insert = |previous, new: &[Node]| {
            self.stays_local(new) && block.insertions.is_some_and(|it| it.allows(previous, new))
        };
        let mut rest = new.into_iter();
        let mut previous = None;
        for statement in old {
            loop {
                match rest.next() {
                    Some(it) if is_kept(statement, it) => break,
                    Some(it) if may_insert(previous, it) => {}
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
    fn stays_local(&self, statement: &[Node<'_>]) -> bool {
        let first = &statement[0];
        let is_rust_item = self.language == Rust && is_among(first.text, "const pub");
        // Python binds a class only when its statement runs, as it does a function.
        let is_python_class = self.is_covering && self.language == Python && first.text == "class";
        let reaches_back = is_rust_item || (is_among(first.text, REACHING_BACK) && !is_python_class);
        let all = flat(statement, None);
        let ends_tests = all.iter().any(|it| is_among(it, ENDING_WORDS)) || switch_in(&all, self.language).is_some();
        // In Go no line continues a complete statement, and a condition may follow the `;` of an `if`.
        let stands_alone = first.is_word() || (self.is_covering && self.language == Go);
        stands_alone && !reaches_back && !ends_tests
    }
}

/// The tokens of each element of a list.
fn rows<'a>(list: &Node<'a>) -> Vec<Vec<&'a str>> {
    list.inner.split(|it| it.text == ",").filter(|it| !it.is_empty()).map(|it| flat(it, None)).collect()
}

/// Whether `new` has all rows of `old`, in their order.
fn has_all(old: &[Vec<&str>], new: &[Vec<&str>]) -> bool {
    let mut rest = new.iter();
    old.iter().all(|row| rest.any(|it| it == row))
}
