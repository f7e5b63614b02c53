//! Recognises new tests in Ruby, C, C++, C# and PHP by their first line and their indentation.
//!
//! The crate has no parser for these languages. So a lenient comparison removes the new tests from the candidate's
//! file, and requires that the remaining lines equal those of the old file.

use std::collections::BTreeSet;

use crate::paths;
use crate::syntax::is_among;

/// The file extensions of these languages.
const EXTENSIONS: &str = "rb c cc cpp cxx cs php";
/// How a call begins that defines a test in Ruby.
const RUBY_STARTS: [&str; 7] = ["it ", "it(", "specify ", "describe ", "context ", "test ", "test("];
/// How a call begins that defines a test in PHP.
const PHP_STARTS: [&str; 2] = ["it(", "test("];
/// How a macro begins that defines a test in C or C++.
const C_STARTS: [&str; 6] = ["TEST(", "TEST_F(", "TEST_P(", "TEST_CASE", "SCENARIO(", "BOOST_AUTO_TEST_CASE("];
/// How a function begins that is a test in C or C++.
const C_FUNCTIONS: [&str; 4] = ["void test", "static void test", "int test", "static int test"];
/// Attributes that make the next method a test.
const TEST_ATTRIBUTES: &str = "Fact Theory Test TestCase TestCaseSource TestMethod DataTestMethod";
/// How the lines begin that a new test needs elsewhere in its file. They may be added too.
const SUPPORT_LINE_STARTS: [&str; 3] = ["RUN_TEST(", "#include <", "using System"];

pub(crate) fn is_known(path: &str) -> bool {
    let extension = paths::extension_of(path);
    is_among(extension, EXTENSIONS) && !paths::is_data(path)
}

/// Whether `new` has exactly the lines of `old`, and further tests.
pub(crate) fn only_adds_tests(path: &str, old: &[&str], new: &[&str]) -> bool {
    let extension = paths::extension_of(path);
    let old = after_copyright(old);
    let old_keys = BTreeSet::from_iter(old.iter().map(|it| line_key(it)));
    let is_new = |line: &str| !old_keys.contains(line_key(line));
    // The lines of `new` without the new tests and their support lines.
    let mut kept: Vec<&&str> = Vec::new();
    let mut rest = after_copyright(new);
    while !rest.is_empty() {
        let (annotations, from_header) = rest.split_at(rest.iter().take_while(|it| is_annotation(it)).count());
        let Some(header) = from_header.first() else { break };
        let is_test = starts_test(extension, header.trim()) || annotations.iter().any(|it| is_test_attribute(it));
        // Skip a new test with its annotations. A line that ends with `;` is only a declaration or a call.
        if is_test && !header.ends_with(';') && is_new(header) {
            rest = &from_header[block_length(from_header)..];
            continue;
        }
        let is_support_line = is_new(header) && SUPPORT_LINE_STARTS.iter().any(|it| header.trim().starts_with(it));
        kept.extend(annotations);
        if !is_support_line {
            kept.push(header);
        }
        rest = &from_header[1..];
    }
    kept.into_iter().chain(rest).eq(old)
}

/// Skips a copyright notice in a comment `/* … */` at the top of the file. Without such a notice, returns all lines.
pub(crate) fn after_copyright<'l, 'a>(lines: &'l [&'a str]) -> &'l [&'a str] {
    let Some(last) = lines.iter().position(|it| it.contains("*/")) else { return lines };
    let comment = lines[..=last].join("\n");
    let text = comment.strip_prefix("/*").and_then(|it| it.strip_suffix("*/")).unwrap_or_default();
    // The comment must not hide code. A backslash can join `*` and `/` across two lines, and PHP runs what follows
    // `<?`.
    let is_notice = text.contains("Copyright") && !["*/", "\\", "<?"].iter().any(|it| text.contains(it));
    if is_notice { &lines[last + 1..] } else { lines }
}

/// Returns the text by which a line is recognised as old: usually the whole trimmed line. For a `def` of Ruby it is
/// only the method's name, because a second method with the same name replaces the first.
pub(crate) fn line_key(line: &str) -> &str {
    line.trim().strip_prefix("def ").map_or(line.trim(), |it| first_word(it.trim_start()))
}

/// Whether a line begins a test in a file with this extension. `context = 1` and `int tests[] = {` do not.
pub(crate) fn starts_test(extension: &str, line: &str) -> bool {
    let is_call = |starts: &[&str]| starts.iter().any(|it| line.starts_with(it));
    let is_function =
        |start: &str| line.strip_prefix(start).is_some_and(|rest| after_first_word(rest).starts_with('('));
    let is_assignment = after_first_word(line).trim_start_matches(['|', '&', '+', '-']).starts_with('=');
    match extension {
        "rb" => (is_call(&RUBY_STARTS) && !is_assignment) || line.starts_with("def test_"),
        "php" => is_call(&PHP_STARTS) || is_function("public function test"),
        "cs" => false,
        _ => (is_call(&C_STARTS) && !is_assignment) || C_FUNCTIONS.into_iter().any(is_function),
    }
}

/// Whether a line is an attribute such as `[Fact]` or `#[Test]`, and not `[TestInitialize]`.
fn is_test_attribute(line: &str) -> bool {
    let attribute = line.trim().trim_start_matches('#').strip_prefix('[');
    attribute.is_some_and(|attribute| is_among(first_word(attribute), TEST_ATTRIBUTES))
}

/// The word with which a text begins. Empty if it begins with something else.
pub(crate) fn first_word(text: &str) -> &str {
    &text[..text.find(|letter: char| !letter.is_alphanumeric() && letter != '_').unwrap_or(text.len())]
}

/// The text after [`first_word`], without its leading spaces.
pub(crate) fn after_first_word(text: &str) -> &str {
    text[first_word(text).len()..].trim_start()
}

/// Whether a line is an attribute or a comment about the line below it.
fn is_annotation(line: &str) -> bool {
    let line = line.trim();
    ["[", "#[", "# ", "//", "/**", "* "].iter().any(|it| line.starts_with(it)) || matches!(line, "*" | "*/")
}

/// The width of the white space with which a line begins.
pub(crate) fn indent(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

/// Counts the lines of the block with which `lines` begins, including its closing line.
pub(crate) fn block_length(lines: &[&str]) -> usize {
    let level = indent(lines[0]);
    let inner = lines[1..].iter().take_while(|line| indent(line) > level || line.trim() == "{").count();
    let is_open = inner > 0 || lines[0].ends_with(['{', '|']) || lines[0].ends_with(" do");
    let closes = |line: &&str| is_open && indent(line) == level && is_among(line.trim(), "} }; }) }); end");
    1 + inner + usize::from(lines.get(1 + inner).is_some_and(closes))
}
