//! Reads source text into tokens, brackets and statements. White space remains only where it has a meaning.
//!
//! One rough parser serves all languages, so that a test can be compared regardless of its layout and comments.

use std::ops::Range;

/// Most levels of brackets, blocks or template strings.
const DEPTH_MAX: usize = 100;
/// Text of the node that holds an indented block of Python.
pub(crate) const BLOCK: &str = "\t";
/// Text of the node for a line break that ends a statement.
pub(crate) const BREAK: &str = "\n";

/// A language whose tests are compared statement by statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TestLanguage {
    Python,
    JavaScript,
    Rust,
    Go,
    Java,
}
use TestLanguage::{Go, Java, JavaScript, Python, Rust};

/// A token, or an opening bracket with its content.
#[derive(Debug, Default)]
pub(crate) struct SyntaxNode<'a> {
    pub(crate) text: &'a str,
    pub(crate) line: usize,
    /// The column, if the token begins a line.
    indent: Option<usize>,
    pub(crate) inner: Vec<SyntaxNode<'a>>,
    /// The closing bracket, as a part of the file's text.
    close: Option<&'a str>,
}

impl<'a> SyntaxNode<'a> {
    fn of(text: &'a str) -> SyntaxNode<'a> {
        SyntaxNode { text, ..SyntaxNode::default() }
    }

    pub(crate) fn begins_line(&self) -> bool {
        self.indent.is_some()
    }

    /// The byte range of the node in `file`, which must be the very text from which the node was read.
    pub(crate) fn range_in(&self, file: &str) -> Range<usize> {
        let offset = |part: &str| part.as_ptr().addr() - file.as_ptr().addr();
        let last = self.close.unwrap_or(self.text);
        offset(self.text)..offset(last) + last.len()
    }

    pub(crate) fn is_word(&self) -> bool {
        self.text.chars().all(is_letter)
    }

    pub(crate) fn is_string(&self) -> bool {
        self.text.len() > 1 && self.text.starts_with(['"', '\'', '`'])
    }

    /// Whether the node has content: it is a pair of brackets, or an indented block of Python.
    pub(crate) fn is_group(&self) -> bool {
        matches!(self.text, "(" | "[" | "{" | BLOCK)
    }
}

fn is_letter(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_' || letter == '$'
}

/// Whether `text` is in a list whose entries are separated by spaces.
pub(crate) fn is_among(text: &str, list: &str) -> bool {
    list.split(' ').any(|it| it == text)
}

/// Splits a text into tokens. Drops white space, and all comments except those that a tool reads. `None` if a string or
/// a comment does not end, or if the text has an unusual line break.
pub(crate) fn tokens(text: &str, language: TestLanguage) -> Option<Vec<SyntaxNode<'_>>> {
    // Some compilers end a comment or an indentation at these characters.
    if text.contains(['\r', '\x0c', '\u{2028}', '\u{2029}']) {
        return None;
    }
    let mut rest = text.trim_start_matches('\u{feff}');
    let mut line = 1;
    // The indentation of the current line so far. `None` once the line has a token.
    let mut indent = Some(0);
    let mut nodes = Vec::<SyntaxNode>::new();
    let mut in_example = false;
    while !rest.is_empty() {
        let last = nodes.last().map_or("", |it| it.text);
        let (text, after) = rest.split_at_checked(token_length(rest, last, language, 0)?)?;
        // Go compares the output of an `Example` function with the comments in its body, so those comments must stay.
        let is_expectation = in_example && indent != Some(0);
        match text {
            "\n" => indent = Some(0),
            " " => indent = indent.map(|it| it + 1),
            "\t" => indent = indent.map(|it| it / 8 * 8 + 8),
            "\\\n" => {}
            _ if is_comment(text, language) && !is_expectation && !is_directive(text, line, language) => {
                indent = indent.or(text.contains('\n').then_some(0));
            }
            _ => {
                if language == Go && last == "func" && nodes.last().is_some_and(|it| it.indent == Some(0)) {
                    in_example = text.starts_with("Example");
                }
                // A line break directly after `return` ends the statement.
                if last == "return" && indent.is_some() && matches!(language, JavaScript | Go) && text != "}" {
                    nodes.push(SyntaxNode::of(BREAK));
                }
                nodes.push(SyntaxNode { line, indent: indent.take(), ..SyntaxNode::of(text) });
            }
        }
        line += text.matches('\n').count();
        rest = after;
    }
    Some(nodes)
}

fn is_comment(text: &str, language: TestLanguage) -> bool {
    match language {
        Python => text.starts_with('#'),
        _ => text.starts_with("//") || text.starts_with("/*"),
    }
}

/// Whether a comment can change what a test does.
fn is_directive(comment: &str, line: usize, language: TestLanguage) -> bool {
    let has = |directives: &str| directives.split(' ').any(|it| comment.contains(it));
    match language {
        Python => line <= 2 && has("coding") && !comment.to_lowercase().contains("utf-8"),
        JavaScript => has("@ts- @jest- @vitest-"),
        Rust => has("//~ //@"),
        Go => has("//go: +build"),
        Java => has("\\u"),
    }
}

/// Returns the length in bytes of the token with which `rest` begins. `None` if that token does not end. `last` is the
/// previous token, and `depth` is the number of JavaScript template strings around this token.
fn token_length(rest: &str, last: &str, language: TestLanguage, depth: usize) -> Option<usize> {
    let first = rest.chars().next()?;
    // If a raw string of Rust begins here, `raw` is the text after its `r`.
    let raw = rest.trim_start_matches(['b', 'c']).strip_prefix('r').filter(|_| language == Rust);
    let raw = raw.filter(|rest| rest.trim_start_matches('#').starts_with('"'));
    let until = |from: usize, end: &str| Some(from + rest.get(from..)?.find(end)? + end.len());
    let is_character = || rest[1..].starts_with('\\') || rest.chars().nth(2) == Some('\'');
    match first {
        '/' if language != Python && rest.starts_with("/*") => block_comment_length(rest, language),
        _ if is_comment(rest, language) => Some(rest.find('\n').unwrap_or(rest.len())),
        '\\' if language == Python && rest.starts_with("\\\n") => Some(2),
        '"' | '\'' if matches!(language, Python | Java) && (rest.starts_with("\"\"\"") || rest.starts_with("'''")) => {
            string_length(rest, &rest[..3], LineBreaks::Allowed, None)
        }
        // A lifetime or a label.
        '\'' if language == Rust && !is_character() => Some(1),
        // In JavaScript, a quote without an end is a token of its own, because the text between JSX tags can have one.
        '"' | '\'' => {
            let line_breaks = if language == Rust { LineBreaks::Allowed } else { LineBreaks::Forbidden };
            string_length(rest, &rest[..1], line_breaks, None).or((language == JavaScript).then_some(1))
        }
        '`' if language == Go => until(1, "`"),
        '`' if language == JavaScript => string_length(rest, "`", LineBreaks::Allowed, Some(depth)),
        // After these tokens, a slash begins a regular expression, and is not a division.
        '/' if language == JavaScript && is_among(last, "( [ { , ; : = > ! & | ? + return") => {
            Some(regex_length(rest).unwrap_or(1))
        }
        _ if raw.is_some() => {
            let hashes = raw?.find('"')?;
            until(rest.find('"')? + 1, &format!("\"{}", "#".repeat(hashes)))
        }
        _ if is_letter(first) => Some(rest.find(|it| !is_letter(it)).unwrap_or(rest.len())),
        _ => Some(first.len_utf8()),
    }
}

/// Returns the length in bytes of a comment `/* … */`. Only Rust nests such comments.
fn block_comment_length(rest: &str, language: TestLanguage) -> Option<usize> {
    let mut at = 2;
    let mut open = 1;
    while open > 0 {
        match rest.as_bytes().get(at..at + 2)? {
            b"*/" => (at, open) = (at + 2, open - 1),
            b"/*" if language == Rust => (at, open) = (at + 2, open + 1),
            _ => at += 1,
        }
    }
    Some(at)
}

/// Whether a string may span lines.
#[derive(PartialEq)]
enum LineBreaks {
    Allowed,
    Forbidden,
}

/// Returns the length in bytes of the string with which `rest` begins. `None` if the string does not end.
/// `template_depth` is set only for a template string of JavaScript, and counts the template strings around it.
fn string_length(rest: &str, quote: &str, line_breaks: LineBreaks, template_depth: Option<usize>) -> Option<usize> {
    let mut at = quote.len();
    loop {
        match (rest.as_bytes().get(at..)?, template_depth) {
            (bytes, _) if bytes.starts_with(quote.as_bytes()) => return Some(at + quote.len()),
            ([b'\\', ..], _) => at += 2,
            ([b'\n', ..], _) if line_breaks == LineBreaks::Forbidden => return None,
            ([b'$', b'{', ..], Some(depth)) => {
                if depth >= DEPTH_MAX {
                    return None;
                }
                let mut open = 1;
                let mut last = "{";
                at += 2;
                while open > 0 {
                    let text = rest.get(at..at + token_length(rest.get(at..)?, last, JavaScript, depth + 1)?)?;
                    open = open + usize::from(text == "{") - usize::from(text == "}");
                    if !text.trim().is_empty() {
                        last = text;
                    }
                    at += text.len();
                }
            }
            _ => at += 1,
        }
    }
}

/// Returns the length in bytes of a JavaScript regular expression. `None` unless it ends in its line, within 1,000
/// bytes.
fn regex_length(rest: &str) -> Option<usize> {
    let mut at = 1;
    let mut in_class = false;
    loop {
        match rest.as_bytes().get(at).filter(|_| at < 1_000)? {
            b'\n' => return None,
            b'/' if !in_class => return Some(at + 1),
            b'\\' => at += 1,
            bracket @ (b'[' | b']') => in_class = *bracket == b'[',
            _ => {}
        }
        at += 1;
    }
}

/// The nodes of a file. `None` if its brackets or its indentation do not match.
pub(crate) fn parse(text: &str, language: TestLanguage) -> Option<Vec<SyntaxNode<'_>>> {
    // The groups that are not closed yet. The first entry collects the nodes of the file itself.
    let mut open = vec![SyntaxNode::default()];
    for node in tokens(text, language)? {
        if node.is_group() {
            open.push(node);
        } else if is_among(node.text, ") ] }") {
            let mut group = open.pop().filter(|opening| is_among(&[opening.text, node.text].concat(), "() [] {}"))?;
            // Drop a trailing comma, because formatters add one when they break a line. Keep it in Python's `(a,)`,
            // where it makes a tuple.
            let commas = group.inner.iter().filter(|it| it.text == ",").count();
            let comma_makes_tuple = language == Python && commas <= 1 && group.text == "(";
            group.inner.pop_if(|last| last.text == "," && !comma_makes_tuple);
            group.close = Some(node.text);
            open.last_mut()?.inner.push(group);
        } else {
            open.last_mut()?.inner.push(node);
        }
        if open.len() >= DEPTH_MAX {
            return None;
        }
    }
    let file = open.pop().filter(|_| open.is_empty())?.inner;
    if language == Python { indented(file) } else { Some(file) }
}

/// Puts each indented block into a node, and ends every other line with [`BREAK`].
fn indented(nodes: Vec<SyntaxNode<'_>>) -> Option<Vec<SyntaxNode<'_>>> {
    // The open blocks, each with its indentation.
    let mut open = vec![(0, SyntaxNode::default())];
    // An empty node in column 0 closes all blocks.
    let end = SyntaxNode { indent: Some(0), ..SyntaxNode::default() };
    for node in nodes.into_iter().chain([end]) {
        let (level, block) = open.last_mut()?;
        match node.indent {
            Some(indent) if indent > *level => open.push((indent, SyntaxNode::of(BLOCK))),
            Some(indent) if !block.inner.is_empty() => {
                block.inner.push(SyntaxNode::of(BREAK));
                while indent < open.last()?.0 {
                    let (_, block) = open.pop()?;
                    let (_, parent) = open.last_mut().filter(|(level, _)| *level >= indent)?;
                    parent.inner.push(block);
                }
            }
            _ => {}
        }
        if open.len() >= DEPTH_MAX {
            return None;
        }
        let (_, innermost) = open.last_mut()?;
        if !node.text.is_empty() {
            innermost.inner.push(node);
        }
    }
    let (_, file) = open.pop()?;
    Some(file.inner)
}

/// The statements of a file or of a block, each with its decorators, and without its final `;` or [`BREAK`].
pub(crate) fn statements<'n, 'a>(nodes: &'n [SyntaxNode<'a>], language: TestLanguage) -> Vec<&'n [SyntaxNode<'a>]> {
    let mut all = Vec::new();
    let mut start = 0;
    let mut is_decorator = false;
    let terminator = if language == Python { BREAK } else { ";" };
    for (at, node) in nodes.iter().enumerate() {
        if node.begins_line() {
            is_decorator = node.text == "@";
        }
        let is_end = nodes.get(at + 1).is_none_or(|next| match language {
            Python => node.text == BLOCK || node.text == BREAK && !is_decorator,
            _ => node.text == ";" || ends_before(&nodes[start..=at], next, language),
        });
        if is_end {
            let end = if node.text == terminator { at } else { at + 1 };
            all.push(&nodes[start..end]);
            start = at + 1;
        }
    }
    all.retain(|it| !it.is_empty());
    all
}

/// Whether `statement` ends before the node `next`, although there is no semicolon between them.
fn ends_before(statement: &[SyntaxNode<'_>], next: &SyntaxNode<'_>, language: TestLanguage) -> bool {
    let Some(last) = statement.last() else {
        return false;
    };
    let is_operand = |node: &SyntaxNode| node.is_word() || node.is_string() || is_comment(node.text, language);
    if is_among(next.text, "else catch finally instanceof in as from extends implements") {
        return false;
    }
    match language {
        Rust | Java => {
            let is_inner_attribute = matches!(statement, [hash, bang, _] if hash.text == "#" && bang.text == "!");
            let ends_with_block = last.text == "{" && !is_among(next.text, "; . , ?");
            is_inner_attribute || ends_with_block
        }
        // Go and JavaScript: within a line, only a block ends a statement. A line break ends it between two operands.
        _ if next.indent.is_none() => last.text == "{" && next.is_word(),
        _ => (is_operand(last) || last.is_group()) && is_operand(next) && !next.text.starts_with('`'),
    }
}

/// Flattens the nodes into a list of tokens, without the content of the group `omitted`. An empty token marks the end
/// of each group, in place of its closing bracket.
pub(crate) fn flatten<'a>(nodes: &[SyntaxNode<'a>], omitted: Option<&SyntaxNode<'a>>) -> Vec<&'a str> {
    let mut texts = Vec::new();
    for node in nodes {
        texts.push(node.text);
        if node.is_group() && !omitted.is_some_and(|it| std::ptr::eq(it, node)) {
            texts.extend(flatten(&node.inner, omitted));
            texts.push("");
        }
    }
    texts
}
