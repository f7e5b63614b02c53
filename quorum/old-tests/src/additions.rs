//! Recognises what feature level 12 accepts in a test file of Ruby, C or C++, beyond the new tests of `indented.rs`:
//! helpers, the line that calls a new test, and assertions that only read values.

use std::collections::BTreeSet;

use crate::indented::{after_copyright, after_first_word, block_length, first_word, indent, line_key, starts_test};
use crate::line_stubs::{is_c, is_ruby, words};
use crate::paths;
use crate::syntax::is_among;

/// How further tests begin in Ruby.
const RUBY_STARTS: [&str; 5] = ["RSpec.describe", "its(", "should \"", "should '", "scenario "];
/// Further macros that define a test in C or C++.
const C_MACROS: &str = "TYPED_TEST TEMPLATE_TEST_CASE BOOST_FIXTURE_TEST_CASE START_TEST MU_TEST UTEST UTEST_F";
/// What a framework calls by its name.
const HOOKS: &str = "main setUp tearDown suiteSetUp suiteTearDown subject described_class";
/// How the name of an assertion begins, in lower case.
const ASSERTIONS: [&str; 8] = ["assert", "refute", "expect", "check", "require_", "test_assert", "mu_", "boost_check"];
/// Assertions, matchers and functions that change nothing.
const PURE: &str = "assert assert_equal assert_nil assert_empty assert_includes assert_match refute refute_equal \
    refute_nil expect to not_to eq eql be be_nil be_empty be_a include match nil true false size length empty sizeof \
    strlen strcmp";
/// Words with which an assertion replaces something, or ends a test.
const RISKY: &str =
    "receive receive_messages allow stub expects EXPECT_CALL skip pending exit return next throw do delete";
/// Most lines of a comment above a new test.
const COMMENT_LINES_MAX: usize = 50;

/// What the comparison knows about the old file.
struct OldTestFile<'a> {
    extension: &'a str,
    is_ruby: bool,
    line_keys: BTreeSet<&'a str>,
    words: BTreeSet<&'a str>,
    /// The words of its assertions, and in Ruby its variables.
    asserted_words: BTreeSet<&'a str>,
}

/// Whether `new` has exactly the lines of `old`, and harmless additions. Neither has empty lines.
pub(crate) fn only_adds(path: &str, old: &[&str], new: &[&str]) -> bool {
    if !is_ruby(path) && !is_c(path) {
        return false;
    }
    let mut old = after_copyright(old);
    let mut new = after_copyright(new);
    let file = OldTestFile::of(path, old);
    let functions = BTreeSet::from_iter(new.iter().filter_map(|it| file.new_function(it)));
    // The old lines that begin the blocks around this line, and the last old line.
    let mut open_blocks: Vec<&str> = Vec::new();
    let mut previous = "";
    while let Some(line) = new.first() {
        let comment = file.comment_length(new);
        let comment = if old.starts_with(&new[..comment]) { 0 } else { comment };
        let is_between_statements = file.is_complete(previous);
        if is_between_statements && new.get(comment).is_some_and(|it| file.starts_new_block(it)) {
            new = &new[comment + block_length(&new[comment..])..];
            continue;
        }
        if old.first() == Some(line) {
            old = &old[1..];
            if line.trim() != "{" && !line.starts_with('#') {
                while open_blocks.pop_if(|it| indent(it) >= indent(line)).is_some() {}
                open_blocks.push(line);
            }
            previous = line;
        } else {
            let parent = open_blocks.iter().rfind(|it| indent(it) < indent(line)).map_or("", |it| it.trim());
            let is_in_test = file.starts_test(parent);
            let is_assertion = (is_in_test || words(parent).any(|it| it == "main")) && file.is_read_only(line.trim());
            let is_support_line = !is_in_test && file.is_support_line(line.trim(), &functions);
            let is_row = previous.ends_with(',') && line.ends_with(',');
            if !(is_between_statements && is_assertion || (is_between_statements || is_row) && is_support_line) {
                return false;
            }
        }
        new = &new[1..];
    }
    old.is_empty()
}

impl<'a> OldTestFile<'a> {
    fn of(path: &'a str, lines: &[&'a str]) -> OldTestFile<'a> {
        let is_ruby = is_ruby(path);
        let assertions = lines.iter().filter(|it| is_assertion(it.trim())).flat_map(|it| words(it));
        let assignments = lines.iter().filter(|line| is_ruby && after_first_word(line.trim()).starts_with("= "));
        OldTestFile {
            extension: paths::extension_of(path),
            is_ruby,
            line_keys: lines.iter().map(|it| line_key(it)).collect(),
            words: lines.iter().flat_map(|it| words(it)).collect(),
            asserted_words: assertions.chain(assignments.map(|line| first_word(line.trim()))).collect(),
        }
    }

    fn is_new_name(&self, name: &str) -> bool {
        !name.is_empty() && !self.words.contains(name) && !is_among(name, HOOKS)
    }

    fn starts_test(&self, line: &str) -> bool {
        let is_further = if self.is_ruby {
            RUBY_STARTS.iter().any(|it| line.starts_with(it)) && !line.contains(" = ")
        } else {
            is_among(first_word(line), C_MACROS)
        };
        (is_further || starts_test(self.extension, line)) && !line.ends_with(';')
    }

    /// Whether a line begins a new test, a new function of C, or a `let` of RSpec with a new name.
    fn starts_new_block(&self, line: &str) -> bool {
        // Shared examples can use a name that this file never mentions.
        let has_no_shared_examples =
            !["it_behaves_like", "include_examples", "include_context"].iter().any(|it| self.words.contains(it));
        let is_let = line
            .trim()
            .strip_prefix("let(:")
            .is_some_and(|rest| has_no_shared_examples && self.is_new_name(first_word(rest)));
        let is_new_test = self.starts_test(line.trim()) && !self.line_keys.contains(line_key(line));
        is_new_test || (self.is_ruby && is_let) || self.new_function(line).is_some()
    }

    /// If a line begins a function of C that cannot replace another one, returns its name.
    fn new_function<'l>(&self, line: &'l str) -> Option<&'l str> {
        let (before_bracket, rest) =
            line.split_once('(').filter(|_| !self.is_ruby && indent(line) == 0 && !line.ends_with(';'))?;
        let is_macro = is_among(before_bracket, C_MACROS);
        let name = if is_macro { first_word(rest) } else { words(before_bracket).skip(1).last()? };
        // The linker would prefer any other function to the library's function of the same name.
        let is_private = is_macro || before_bracket.starts_with("static ") || name.to_lowercase().contains("test");
        let is_plain = !before_bracket.contains(['=', '#', ':', '/']) && !line.contains("__attribute__");
        (is_private && is_plain && self.is_new_name(name)).then_some(name)
    }

    /// Counts the lines of the whole comments with which `lines` begins.
    fn comment_length(&self, lines: &[&str]) -> usize {
        let mut length = 0;
        let mut is_open = false;
        for (line, count) in lines.iter().map(|it| it.trim()).zip(1..=COMMENT_LINES_MAX) {
            is_open |= !self.is_ruby && line.starts_with("/*");
            let hides_code = line.ends_with('\\') || line.find("*/").is_some_and(|at| at + 2 < line.len());
            if hides_code || !(is_open || line.starts_with(if self.is_ruby { "#" } else { "//" })) {
                break;
            }
            is_open &= !line.ends_with("*/");
            length = if is_open { length } else { count };
        }
        length
    }

    /// Whether a new statement can follow this line without becoming a part of it.
    fn is_complete(&self, line: &str) -> bool {
        let line = line.trim();
        if self.is_ruby {
            return !line.ends_with([',', '\\', '.', '(', '[', '=', '&', '+']) && !line.contains("<<");
        }
        let is_comment = line.starts_with(['#', '/']) || line.ends_with("*/") || line == "END_TEST";
        line.is_empty() || line.ends_with([';', '{', '}']) || (is_comment && !line.ends_with('\\'))
    }

    /// Whether a line loads a library, or declares, calls or registers one of the new `functions`.
    fn is_support_line(&self, line: &str, functions: &BTreeSet<&str>) -> bool {
        if self.is_ruby {
            return line.starts_with("require ") && line.ends_with(['"', '\'']) && line.split(' ').count() == 2;
        }
        let code = without_strings(line);
        let call = code.split_once("+=").or(code.split_once("|=")).map_or(&*code, |it| it.1);
        let is_harmless = |callee: &str| {
            let name = callee.to_lowercase();
            functions.contains(callee) || ((name.contains("test") || name.contains("run")) && !name.contains("only"))
        };
        let names_new_test = words(call).any(|it| functions.contains(it))
            && callees(call).all(is_harmless)
            && !words(call).any(|word| is_among(word, "return if else for while goto"))
            && is_one_statement(call.trim_end_matches([';', ',']))
            && call.ends_with([';', ',']);
        let is_known =
            (line.starts_with("RUN_TEST(") && !self.line_keys.contains(line)) || line.starts_with("#include <");
        names_new_test || is_known || line == "END_TEST"
    }

    /// Whether a line is an assertion that calls only what old assertions call too.
    fn is_read_only(&self, line: &str) -> bool {
        let code = without_strings(line);
        let is_known = |name: &str| is_among(name, PURE) || self.asserted_words.contains(name);
        let has_known_calls = if self.is_ruby {
            // Any word in lower case can be a call.
            let has_bang = code.replace(" !", "").contains('!');
            let is_whole = self.is_complete(line) && !line.contains("#{") && !code.contains(['{', '#', '%', '`']);
            is_whole && !has_bang && words(&code).filter(|it| it.starts_with(char::is_lowercase)).all(is_known)
        } else {
            let is_macro = |name: &str| is_assertion(name) && !name.contains(char::is_lowercase);
            line.ends_with(");")
                && !code.contains('{')
                && callees(&code).all(|callee| is_known(callee) || is_macro(callee))
        };
        // A failure in a test that is `pending` is expected.
        is_assertion(line)
            && has_known_calls
            && !self.words.contains("pending")
            && is_one_statement(code.trim_end_matches(';'))
            && !words(&code).any(|it| is_among(it, RISKY))
    }
}

fn is_assertion(line: &str) -> bool {
    let name = first_word(line);
    let is_macro = name == "REQUIRE" || (name == "TEST" && line.ends_with(';'));
    is_macro || (name != "require_relative" && ASSERTIONS.iter().any(|prefix| name.to_lowercase().starts_with(prefix)))
}

/// Whether code without strings has balanced brackets, and assigns nothing.
fn is_one_statement(code: &str) -> bool {
    let rest =
        ["==", "!=", "<=", ">=", "&&"].iter().fold(code.to_owned(), |code, operator| code.replace(operator, " "));
    let is_balanced = ["()", "[]", "{}"]
        .iter()
        .all(|brackets| code.matches(&brackets[..1]).count() == code.matches(&brackets[1..]).count());
    is_balanced && !["=", ";", "&", "++", "--", "<<", ">>", "/*", "//", "\\", "\""].iter().any(|it| rest.contains(it))
}

/// The word before each opening bracket.
fn callees(code: &str) -> impl Iterator<Item = &str> {
    let is_letter = |letter: char| letter.is_alphanumeric() || letter == '_';
    let before_brackets = code.split_inclusive('(').filter_map(|it| it.strip_suffix('('));
    before_brackets
        .filter_map(move |before| before.trim_end().rsplit(|letter| !is_letter(letter)).next())
        .filter(|it| !it.is_empty())
}

/// Returns a line without its strings. A string that does not end leaves a quote.
fn without_strings(line: &str) -> String {
    let mut code = String::new();
    let mut quote = None;
    let mut letters = line.chars();
    while let Some(letter) = letters.next() {
        match (quote, letter) {
            (None, '"' | '\'') => quote = Some(letter),
            (None, _) => code.push(letter),
            (Some(_), '\\') => drop(letters.next()),
            (Some(open), _) => quote = quote.filter(|_| letter != open),
        }
    }
    code.extend(quote.map(|_| '"'));
    code
}
