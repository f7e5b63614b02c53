//! Compares two versions of a source file. Each old statement must remain, and no added one may affect an old test.
//!
//! So an added statement must not redefine a name that old code uses, switch off tests, or define a framework's hook,
//! such as `setUp`. The text of a weakening is the end of a sentence, and the caller puts the file's path before it.

use std::collections::BTreeSet;

use crate::calls::{disabling_call, is_unittest_assertion};
use crate::growth::{GrowthRules, test_body};
use crate::matching::{BlockItem, UnmatchedItems};
use crate::quotes;
use crate::syntax::TestLanguage::{self, Go, Java, JavaScript, Python, Rust};
use crate::syntax::{BLOCK, SyntaxNode, flatten, is_among, parse, statements, tokens};

/// What unittest and pytest call or read by its name.
const PYTHON_HOOKS: &str = "pytestmark load_tests run fail failureException setUp setUpClass setUpModule setUpTestData \
    asyncSetUp setup setup_method setup_function setup_class setup_module";
/// What unittest's assertions call or read, and the hooks that could end a stub only after the old tests have run.
const PYTHON_LEVEL12_HOOKS: &str = "_baseAssertEqual _getAssertEqualityFunc _type_equality_funcs addTypeEqualityFunc \
    subTest tearDownClass tearDownModule teardown_class teardown_module";
/// Functions of JavaScript that group tests.
const SUITES: &str = "describe suite context";
/// Once this many old statements of one block have found no match, the comparison only counts the remaining statements.
const LOST_MAX: usize = 500;
/// The tokens of `#[cfg(test)]`. An empty token closes a bracket.
const CFG_TEST: [&str; 7] = ["#", "[", "cfg", "(", "test", "", ""];

/// One name that an import brings into scope.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ImportedName<'a> {
    /// The tokens of the module in JavaScript, which writes it after the names. Empty in other languages.
    source: Vec<&'a str>,
    /// The tokens of the import up to the imported name, which is the last token.
    path: Vec<&'a str>,
}

struct BlockContent<'n, 'a> {
    imports: BTreeSet<ImportedName<'a>>,
    items: Vec<BlockItem<'n, 'a>>,
}

/// One way in which a change weakens a test.
pub(crate) struct TestWeakening {
    pub(crate) is_removal: bool,
    pub(crate) text: String,
}

impl TestWeakening {
    pub(crate) fn change(text: impl Into<String>) -> TestWeakening {
        TestWeakening { is_removal: false, text: text.into() }
    }

    pub(crate) fn removal(text: String) -> TestWeakening {
        TestWeakening { is_removal: true, text }
    }

    /// Puts the name of the file before the text, which makes it a whole sentence.
    pub(crate) fn in_file(self, file: &str) -> TestWeakening {
        TestWeakening { text: format!("{file} {}", self.text), ..self }
    }
}

/// The comparison of one file.
#[derive(Clone, Copy)]
pub(crate) struct SourceComparison {
    pub(crate) language: TestLanguage,
    /// Whether the file has moved. It may then import its neighbours by other relative paths.
    pub(crate) is_moved: bool,
    /// Whether other quotes, another order of tests, more rows and more assertions are harmless.
    pub(crate) is_lenient: bool,
    /// Whether assertions may be inserted, and whether inherited methods are protected.
    pub(crate) has_level12_rules: bool,
}

impl SourceComparison {
    /// Lists the ways in which `new` weakens the tests in `old`.
    pub(crate) fn weakened(self, old: &str, new: &str) -> Vec<TestWeakening> {
        let unified = |text: &str| {
            if self.is_lenient { quotes::with_double_quotes(text, self.language) } else { text.to_owned() }
        };
        let old = unified(old);
        let new = unified(new);
        match (parse(&old, self.language), parse(&new, self.language)) {
            (Some(old), Some(new)) if flatten(&old, None) == flatten(&new, None) => Vec::new(),
            (Some(old), Some(new)) => {
                self.compare_block(&old, &new, &[], &GrowthRules::of(&old, self.language, self.has_level12_rules))
            }
            _ => vec![TestWeakening::change("has changed, and its syntax is not understood")],
        }
    }

    /// Says how a new file can switch off the tests of other files. `None` if it cannot.
    pub(crate) fn switches_off(self, new: &str) -> Option<String> {
        let Some(nodes) = tokens(new, self.language) else {
            return Some("is new, and its syntax is not understood".to_owned());
        };
        let texts = Vec::from_iter(nodes.iter().map(|it| it.text));
        let is_global_hook = |statement: &&[SyntaxNode]| {
            is_among(statement[0].text, "before beforeEach setup suiteSetup")
                && flatten(statement, None).contains(&"skip")
        };
        let nodes = parse(new, self.language).filter(|_| self.language == JavaScript).unwrap_or_default();
        let hook = statements(&nodes, JavaScript).into_iter().find(is_global_hook).map(|it| it[0].text);
        let found = hook.or(disabling_call(&texts, self.language))?;
        Some(format!("is new, and `{}` in it can switch off old tests", found.replace(" . ", ".").replace(". ", ".")))
    }

    /// Compares the statements of a file or of a body. `inherited` are further names that old code uses.
    fn compare_block(
        self,
        old: &[SyntaxNode<'_>],
        new: &[SyntaxNode<'_>],
        inherited: &[&str],
        growth: &GrowthRules<'_>,
    ) -> Vec<TestWeakening> {
        let BlockContent { imports: old_imports, items: old } = self.read(old);
        let BlockContent { imports: new_imports, items: new } = self.read(new);
        let mut unmatched = UnmatchedItems::of(&new);
        let mut found = Vec::new();
        let mut kept = Vec::new();
        // The old statements for which there is no equal or grown new statement.
        let mut lost = Vec::new();
        // The position in `new` after the last match whose order matters. A match before it has moved.
        let mut next = 0;
        let mut remaining = old.iter();
        while lost.len() < LOST_MAX {
            let Some(item) = remaining.next() else { break };
            let equal = unmatched.take_equal(item, next);
            // A strict comparison ends at the first statement that is missing or has moved.
            if !self.is_lenient && equal.is_none_or(|at| at < next) {
                found.push(first_loss(item, &new[next..]));
                return found;
            }
            let Some(at) = equal.or_else(|| unmatched.take_grown(item, next, growth)) else {
                lost.push(item);
                continue;
            };
            kept.push(item);
            // Only tests may change their order, and only in a lenient comparison.
            if !self.is_lenient || test_body(item.nodes, self.language).is_none() {
                if at < next {
                    found.push(TestWeakening::change(format!("moves {}", item.title())));
                }
                next = at + 1;
            }
            found.extend(self.compare_bodies(item, &new[at], &old, growth));
        }
        for item in lost {
            match unmatched.take_same_name(item) {
                Some(at) => {
                    kept.push(item);
                    found.push(TestWeakening::change(format!("changes {}", item.title())));
                    found.extend(self.compare_bodies(item, &new[at], &old, growth));
                }
                None if item.name.is_some() => found.push(TestWeakening::removal(format!("removes {}", item.title()))),
                None => found.push(TestWeakening::change(format!("removes or changes {}", item.title()))),
            }
        }
        let count = remaining.len();
        if count > 0 {
            found.push(TestWeakening::change(format!(
                "has many changes, and {count} more statements were not compared"
            )));
            return found;
        }
        // The unmatched statements are the added ones. Neither they nor new imports may redefine what old code uses.
        let mut used = BTreeSet::from_iter(kept.iter().flat_map(|it| used_names(it.nodes)));
        used.extend(old_imports.iter().filter_map(|it| it.path.last()).chain(inherited));
        used.remove("_");
        let harmful = unmatched.rest().filter_map(|it| self.harm_of(it, &used));
        found.extend(harmful.chain(self.changed_import(&old_imports, &new_imports, &used)).map(TestWeakening::change));
        found
    }

    /// Compares the bodies of two versions of a class, a module or a suite. `siblings` are the old statements around
    /// it. If a base class is among them, the new body must not redefine the names that the base class uses either.
    /// From feature level 12 on, the same holds for a subclass.
    fn compare_bodies(
        self,
        old: &BlockItem,
        new: &BlockItem,
        siblings: &[BlockItem],
        growth: &GrowthRules<'_>,
    ) -> Vec<TestWeakening> {
        let (Some(before), Some(after)) = (old.body, new.body) else { return Vec::new() };
        let is_base = |sibling: &&BlockItem| sibling.name.is_some_and(|name| old.tokens.contains(&name));
        let is_subclass = |sibling: &BlockItem| {
            self.has_level12_rules
                && sibling.name != old.name
                && old.name.is_some_and(|name| sibling.tokens.contains(&name))
        };
        let classes = siblings.iter().filter(|sibling| sibling.body.is_some() && self.language != JavaScript);
        let relatives = classes.filter(|class| is_base(class) || is_subclass(class));
        let names = Vec::from_iter(relatives.flat_map(|it| used_names(it.nodes)));
        self.compare_block(&before.inner, &after.inner, &names, growth)
    }

    /// Says how an added statement can affect the old tests, which use the names in `used`. `None` if it is harmless.
    fn harm_of(self, item: &BlockItem<'_, '_>, used: &BTreeSet<&str>) -> Option<String> {
        let line = item.nodes[0].line;
        let Some(defined) = self.names_if_harmless(item.nodes) else {
            return Some(format!(
                "adds {} in line {line}, which can switch off old tests",
                item.name.unwrap_or("code")
            ));
        };
        let name = defined.into_iter().find(|it| used.contains(it))?;
        Some(format!("defines {name} again in line {line}, which old tests use"))
    }

    /// Describes the first import that is lost, or else the first new import that can replace a name in `used` or a
    /// hook.
    fn changed_import(
        self,
        old: &BTreeSet<ImportedName>,
        new: &BTreeSet<ImportedName>,
        used: &BTreeSet<&str>,
    ) -> Option<String> {
        // In Java, `import a.*` can replace `import a.B`.
        let is_widened = |import: &ImportedName| {
            let path = [&import.path[..import.path.len() - 1], &["*"]].concat();
            self.language == Java && new.contains(&ImportedName { source: Vec::new(), path })
        };
        if let Some(lost) = old.difference(new).find(|it| !is_widened(it)) {
            return Some(format!("removes or changes the import of {}", lost.path.last()?));
        }
        // In Python, `import a.b` has imported `a` too.
        let is_implied = |import: &ImportedName| {
            self.language == Python
                && import.path.len() == 2
                && old.iter().any(|old| old.path.starts_with(&import.path))
        };
        let mut added = new.difference(old).filter(|it| !is_implied(it)).filter_map(|it| it.path.last().copied());
        let hiding = added.find(|name| match *name {
            "*" => self.language == Python,
            name => used.contains(name) || self.is_hook(name),
        });
        Some(format!("imports {}, which can replace what old tests use", hiding?))
    }

    /// Splits a block into its imports and its other statements.
    fn read<'n, 'a>(self, nodes: &'n [SyntaxNode<'a>]) -> BlockContent<'n, 'a> {
        let mut imports = BTreeSet::new();
        let mut items = Vec::new();
        for nodes in statements(nodes, self.language) {
            if let Some(found) = self.imports(nodes) {
                imports.extend(found);
            } else if !(matches!(self.language, Go | Java) && nodes[0].text == "package") {
                let body = self.body(nodes);
                items.push(BlockItem { nodes, name: self.name(nodes), body, tokens: flatten(nodes, body) });
            }
        }
        BlockContent { imports, items }
    }

    /// The names that a statement imports. `None` for other statements.
    fn imports<'a>(self, nodes: &[SyntaxNode<'a>]) -> Option<Vec<ImportedName<'a>>> {
        // A lenient comparison ignores a `#[cfg(test)]` before an import.
        let is_for_tests = self.is_lenient && nodes.len() > 2 && flatten(&nodes[..2], None) == CFG_TEST;
        let nodes = if is_for_tests { &nodes[2..] } else { nodes };
        let find = |word: &str| nodes.iter().position(|it| it.text == word);
        // The imported names are in `names_start..names_end`, and the module follows from `source_start` on.
        let (names_start, names_end, source_start) = match (self.language, nodes[0].text) {
            (Python, "from" | "import") if find(";").is_none() => (find("import")? + 1, nodes.len(), nodes.len()),
            (Rust, "use") | (Go | Java, "import") => (1, nodes.len(), nodes.len()),
            (JavaScript, "import") if nodes.len() > 2 => (1, find("from")?, find("from")? + 1),
            (JavaScript, "const" | "let" | "var") if nodes.len() == 5 && nodes[3].text == "require" => (1, 2, 4),
            _ => return None,
        };
        let mut source = flatten(&nodes[source_start..], None);
        // In a moved file, `'../a'` and `'./a'` count as the same module.
        for text in source.iter_mut().filter(|token| self.is_moved && token.get(1..2) == Some(".")) {
            *text = text[1..].trim_start_matches(['.', '/']);
        }
        let paths = self.expand(&flatten(&nodes[..names_start], None), &nodes[names_start..names_end]);
        Some(paths.into_iter().map(|path| ImportedName { source: source.clone(), path }).collect())
    }

    /// Expands a list of imports into one path for each name, such as `a::{b, c}` into `a::b` and `a::c`.
    fn expand<'a>(self, prefix: &[&'a str], list: &[SyntaxNode<'a>]) -> Vec<Vec<&'a str>> {
        let parts = list.split_inclusive(|node| node.text == "," || self.language == Go && node.is_string());
        let paths = parts.flat_map(|part| {
            let texts = part.iter().filter(|node| !node.is_group() && !is_among(node.text, ", ;")).map(|it| it.text);
            let path = Vec::from_iter(prefix.iter().copied().chain(texts));
            match part.iter().find(|it| it.is_group()) {
                // JavaScript tells a default import from a named one by the braces.
                Some(group) if self.language == JavaScript => self.expand(&[&path[..], &["{"]].concat(), &group.inner),
                Some(group) => self.expand(&path, &group.inner),
                None => vec![path.strip_suffix(&[":", ":", "self"]).unwrap_or(&path).to_vec()],
            }
        });
        paths.collect()
    }

    /// The block of a statement that groups others, such as a class, a module or a suite.
    fn body<'n, 'a>(self, nodes: &'n [SyntaxNode<'a>]) -> Option<&'n SyntaxNode<'a>> {
        let last = nodes.last()?;
        let block = match self.language {
            Python => word_after(nodes, "class").map(|_| last),
            Java => word_after(nodes, "class interface").map(|_| last),
            Rust if word_after(nodes, "fn").is_some() => None,
            Rust => nodes.iter().any(|node| is_among(node.text, "mod impl proptest")).then_some(last),
            JavaScript if is_call(nodes) && nodes.iter().any(|it| is_among(it.text, SUITES)) => last.inner.last(),
            JavaScript | Go => None,
        };
        block.filter(|node| matches!(node.text, "{" | BLOCK))
    }

    /// The name that a statement defines, or the title of a JavaScript test.
    fn name<'a>(self, nodes: &[SyntaxNode<'a>]) -> Option<&'a str> {
        let first_word = || nodes.first().filter(|it| it.is_word()).map(|it| it.text);
        let title = || nodes.iter().rev().filter_map(|it| it.inner.first()).find(|it| it.is_string()).map(|it| it.text);
        match self.language {
            Python => word_after(nodes, "def class")
                .or(first_word().filter(|_| nodes.get(1).is_some_and(|it| is_among(it.text, "= :")))),
            JavaScript => word_after(nodes, "function class const let var type interface enum").or_else(title),
            Rust => {
                word_after(nodes, "fn").or(word_after(nodes, "struct enum const static type mod trait macro_rules"))
            }
            Go => word_after(nodes, "func type var const"),
            Java => word_after(nodes, "class interface enum record").or_else(|| {
                // The name precedes the parameters or the value. Skip annotations, which have parameters too.
                let is_end = |at: &usize| nodes.get(at + 1).is_none_or(|it| is_among(it.text, "( ="));
                let mut ends = (1..nodes.len()).filter(is_end);
                let at = ends.find(|at| nodes[*at].is_word() && !is_among(nodes[at - 1].text, "@ ."))?;
                Some(nodes[at].text)
            }),
        }
    }

    /// Returns the names that an added statement defines, so that the caller can check them against the old code.
    /// `None` if the statement can affect old tests in some other way than by those names.
    fn names_if_harmless<'a>(self, nodes: &[SyntaxNode<'a>]) -> Option<Vec<&'a str>> {
        let all = flatten(nodes, None);
        let name = self.name(nodes);
        let first = nodes[0].text;
        let has_word = |list: &str| nodes.iter().any(|it| is_among(it.text, list));
        let mut names = Vec::from_iter(name);
        // A statement can assign further names, such as the `b` of `a = 1, b = 2`.
        let further = nodes.windows(4).filter(|window| is_among(window[0].text, ", = ;") && window[1].is_word());
        names.extend(
            further.filter(|window| window[2].text == "=" && !is_among(window[3].text, "= >")).map(|it| it[1].text),
        );
        let is_harmless = match self.language {
            // A lone string, such as a docstring.
            _ if nodes.len() == 1 && nodes[0].is_string() => true,
            Python => name.is_some_and(str::is_ascii) && !has_word(";") && !acts_on_import(nodes),
            JavaScript if is_call(nodes) => {
                names.clear();
                is_test_call(nodes)
            }
            // An entry of a snapshot file.
            JavaScript if first == "exports" => nodes.len() == 4 && name.is_some() && nodes[3].is_string(),
            JavaScript => {
                // Add the names of a pattern such as `const { a, b } = c`.
                names.extend(nodes.get(1).filter(|it| it.is_group()).iter().flat_map(|it| used_names(&it.inner)));
                is_among(first, "function async class const let var type interface enum export")
                    && !has_word("return throw if")
            }
            // An inner attribute `#![…]` may only set lints.
            Rust if all.starts_with(&["#", "!"]) => all.get(3).is_some_and(|it| is_among(it, "allow warn deny")),
            Rust => (name.is_some() || has_word("impl !")) && !all.contains(&"macro_use"),
            Go => {
                // Add the names in a group such as `var ( … )`.
                let listed = nodes.get(1).filter(|_| first != "func").into_iter();
                names.extend(listed.flat_map(|it| statements(&it.inner, Go)).map(|it| it[0].text));
                is_among(first, "func type var const") || first.starts_with("//go:embed")
            }
            Java => name.is_some() && !has_java_hook(nodes) && !all.contains(&"\\"),
        };
        let is_harmless =
            is_harmless && !names.iter().any(|it| self.is_hook(it)) && disabling_call(&all, self.language).is_none();
        // A Go method belongs to its type, so its name cannot hide a name that old code uses.
        if self.language == Go && all.starts_with(&["func", "("]) {
            names.clear();
        }
        is_harmless.then_some(names)
    }

    /// Whether a test framework calls or reads what has this name.
    fn is_hook(self, name: &str) -> bool {
        match self.language {
            Python => {
                ["__", "pytest_", "collect_ignore", "_call"].iter().any(|it| name.starts_with(it))
                    || is_among(name, PYTHON_HOOKS)
                    || self.has_level12_rules && (is_unittest_assertion(name) || is_among(name, PYTHON_LEVEL12_HOOKS))
            }
            Go => is_among(name, "init SetupSuite SetupTest BeforeTest"),
            Java => is_among(name, "setUp suite run runTest runBare"),
            JavaScript | Rust => false,
        }
    }
}

/// Reports the first lost statement of a strict comparison. `rest` is the new statements after the last match. The
/// wording must stay that of feature level 10, where an approval lasts only while each runner signs the same words.
fn first_loss(item: &BlockItem, rest: &[BlockItem]) -> TestWeakening {
    let is_kept = item.name.is_some() && rest.iter().any(|it| it.name == item.name);
    let how = if is_kept { "changes" } else { "removes or changes" };
    TestWeakening::change(format!("{how} {}", item.title()))
}

/// The first word that follows one of the keywords.
fn word_after<'a>(nodes: &[SyntaxNode<'a>], keywords: &str) -> Option<&'a str> {
    let is_keyword = |at: &usize| {
        is_among(nodes[*at].text, keywords) && at.checked_sub(1).is_none_or(|it| !is_among(nodes[it].text, ". '"))
    };
    let mut rest = nodes[(0..nodes.len()).find(is_keyword)? + 1..].iter();
    let name = rest.find(|it| !is_among(it.text, "mut ! * ("))?;
    name.is_word().then_some(name.text)
}

/// Returns all tokens that could be a use of a name. Leaves out members of other objects and modules, such as the `b`
/// of `a.b` or `a::b`. Members of `self`, `this` and `cls` stay.
fn used_names<'a>(nodes: &[SyntaxNode<'a>]) -> Vec<&'a str> {
    // The padding gives each token two predecessors.
    let all = [vec!["", ""], flatten(nodes, None)].concat();
    let is_member =
        |window: &[&str]| (window[1] == "." && !is_among(window[0], "self this cls .")) || window[..2] == [":", ":"];
    all.windows(3).filter(|it| !is_member(it)).map(|it| it[2]).collect()
}

/// Whether a statement of JavaScript is only a chain such as `a.b(c)(d)`.
fn is_call(nodes: &[SyntaxNode<'_>]) -> bool {
    let is_link =
        |pair: &[SyntaxNode]| is_among(pair[1].text, ". (") || pair[0].text == "." || pair[1].text.starts_with('`');
    nodes.len() > 1 && nodes[0].is_word() && !is_among(nodes[0].text, "if while for") && nodes.windows(2).all(is_link)
}

/// Whether a call defines a test or asserts something. `test.skip()` without a title does not count, because it skips
/// the tests around it.
fn is_test_call(nodes: &[SyntaxNode<'_>]) -> bool {
    let known = "it test specify xit xtest xdescribe t tap Deno QUnit each for skip skipIf runIf todo concurrent serial failing";
    let mut words = nodes.iter().filter(|it| it.is_word());
    let has_title = nodes.last().and_then(|it| it.inner.first()).is_some_and(SyntaxNode::is_string);
    let defines_test = words.all(|word| is_among(word.text, known) || is_among(word.text, SUITES));
    let skips_neighbours = !has_title && nodes.iter().any(|it| it.text == "skip");
    is_among(nodes[0].text, "assert expect") || (defines_test && !skips_neighbours)
}

/// Whether an annotation makes a member of a Java class run around its tests, or replace an inherited one.
fn has_java_hook(nodes: &[SyntaxNode<'_>]) -> bool {
    let hooks = || "Before Rule ClassRule RegisterExtension ExtendWith Override".split(' ');
    let mut annotations = nodes.windows(2).filter(|it| is_among(it[0].text, "@ ."));
    annotations.any(|pair| hooks().any(|hook| pair[1].text.starts_with(hook)))
}

/// Whether a statement of Python can skip or patch tests while its module is imported.
fn acts_on_import(nodes: &[SyntaxNode<'_>]) -> bool {
    let block = nodes.last().filter(|it| it.text == BLOCK);
    let class = block.filter(|_| word_after(nodes, "def").is_none());
    let words = "importorskip SkipTest allow_module_level autouse exit setattr delattr globals exec";
    flatten(nodes, block).iter().any(|it| is_among(it, words))
        || class.is_some_and(|block| statements(&block.inner, Python).into_iter().any(acts_in_class))
}

/// Like `acts_on_import`, for a statement in the body of a class. Methods are harmless, because even an automatic
/// fixture (`autouse`) of a new class affects only that class.
fn acts_in_class(nodes: &[SyntaxNode<'_>]) -> bool {
    word_after(nodes, "def").is_none() && acts_on_import(nodes)
}
