//! Reads Rust sources line by line: raw text, code without comments and string contents, and
//! whether the line belongs to tests.
//!
//! This is not a parser. It knows comments, strings, character literals and the indentation of
//! rustfmt.

use std::path::Path;

/// One line of a source file.
#[derive(Debug, Clone)]
pub(crate) struct Line {
    /// The line as it is in the file.
    pub(crate) raw: String,
    /// The line without comments and string contents.
    pub(crate) code: String,
    /// Whether the line belongs to an item under `#[cfg(test)]` or to a test file.
    pub(crate) test: bool,
}

/// One source file.
#[derive(Debug, Clone)]
pub(crate) struct Source {
    /// Path from the repository's root, with `/`.
    pub(crate) path: String,
    pub(crate) lines: Vec<Line>,
}

impl Source {
    pub(crate) fn parse(path: &str, text: &str) -> Source {
        let code = strip(text);
        let raw = text.split('\n').map(str::to_owned);
        let mut lines: Vec<Line> = raw.zip(code).map(|(raw, code)| Line { raw, code, test: false }).collect();
        if text.ends_with('\n') {
            lines.pop();
        }
        let gated = lines.iter().any(|line| line.code.starts_with("#![cfg(test)]"));
        mark_tests(&mut lines, gated || is_test_path(path));
        Source { path: path.to_owned(), lines }
    }

    /// Returns number and code of every production line.
    pub(crate) fn production(&self) -> impl Iterator<Item = (usize, &str)> {
        let numbered = self.lines.iter().enumerate();
        numbered.filter(|(_, line)| !line.test).map(|(index, line)| (index + 1, line.code.as_str()))
    }

    /// Whether the file belongs to a shipped binary. Tests, benchmarks, fuzzers and the simulator
    /// do not.
    pub(crate) fn shipped(&self) -> bool {
        let outside = ["tests/", "sim/src/", "sim/tests/", "deploy/reference/"];
        let inside = outside.iter().any(|folder| self.path.starts_with(folder));
        let beside = ["/benches/", "/fuzz/", "/cross/"];
        !inside && !beside.iter().any(|folder| self.path.contains(folder))
    }
}

/// Reads every Rust file of the checkout.
pub(crate) fn all() -> Vec<Source> {
    let root = redlatch_tests::repository();
    let mut sources: Vec<Source> = files()
        .iter()
        .filter(|path| path.ends_with(".rs"))
        .map(|path| Source::parse(path, &read(&root, path)))
        .collect();
    mark_test_modules(&mut sources);
    sources
}

/// Returns the sorted paths of all files in the checkout.
pub(crate) fn files() -> Vec<String> {
    let root = redlatch_tests::repository();
    let mut found = files_below(&root);
    found.sort();
    found
}

/// Whether a folder contains build output. Such folders contain a tag file.
fn is_generated(folder: &Path) -> bool {
    let name = folder.file_name().unwrap_or_default();
    [".git", ".dev", "target"].iter().any(|it| name == *it) || folder.join("CACHEDIR.TAG").exists()
}

fn files_below(root: &Path) -> Vec<String> {
    let mut found = Vec::new();
    let mut open = vec![root.to_path_buf()];
    while let Some(folder) = open.pop() {
        for entry in std::fs::read_dir(&folder).expect("the checkout is readable") {
            let path = entry.expect("the checkout is readable").path();
            if path.is_symlink() {
                continue;
            }
            if path.is_dir() && !is_generated(&path) {
                open.push(path);
            } else if path.is_file() {
                let path = path.strip_prefix(root).expect("walked from the root");
                found.push(path.to_string_lossy().into_owned());
            }
        }
    }
    found
}

/// Reads one file. Returns an empty text if the file does not exist or is not text.
pub(crate) fn read(root: &Path, path: &str) -> String {
    std::fs::read_to_string(root.join(path)).unwrap_or_default()
}

/// Whether `code` contains `pattern` as whole words.
pub(crate) fn mentions(code: &str, pattern: &str) -> bool {
    let word = |c: char| c.is_alphanumeric() || c == '_';
    let opens = pattern.starts_with(word);
    let closes = pattern.ends_with(word);
    code.match_indices(pattern).any(|(at, _)| {
        let before = code[..at].chars().next_back();
        let after = code[at + pattern.len()..].chars().next();
        let inside = opens && before.is_some_and(word) || closes && after.is_some_and(word);
        !inside
    })
}

/// Counts the spaces at the beginning of a line.
pub(crate) fn indent(code: &str) -> usize {
    code.len() - code.trim_start().len()
}

fn is_test_path(path: &str) -> bool {
    path.starts_with("tests/") || path.contains("/tests/") || path.ends_with("_test.rs")
}

/// Marks each item under `#[cfg(test)]`, up to its closing brace.
fn mark_tests(lines: &mut [Line], whole_file: bool) {
    let mut index = 0;
    while index < lines.len() {
        let code = lines[index].code.trim_start().to_owned();
        let gated = code.starts_with("#[cfg(test)]") || code.starts_with("#[cfg(all(test");
        if !gated {
            lines[index].test = whole_file;
            index += 1;
            continue;
        }
        let end = item_end(lines, index);
        for line in &mut lines[index..=end] {
            line.test = true;
        }
        index = end + 1;
    }
}

/// Returns the last line of the item whose attributes begin at `from`.
pub(crate) fn item_end(lines: &[Line], from: usize) -> usize {
    let mut open_brackets = 0;
    for (index, line) in lines.iter().enumerate().skip(from) {
        let code = line.code.trim_end();
        open_brackets += code.matches(['(', '[', '{']).count();
        open_brackets = open_brackets.saturating_sub(code.matches([')', ']', '}']).count());
        // A comma ends a field or an arm. The commas of a `where` clause are indented further.
        let ends_element = code.ends_with(',') && indent(code) == indent(&lines[from].code);
        if open_brackets == 0 && (code.ends_with([';', '}']) || ends_element) {
            return index;
        }
    }
    lines.len() - 1
}

/// Marks the files of modules that are declared under `#[cfg(test)]`.
fn mark_test_modules(sources: &mut [Source]) {
    let mut files = Vec::new();
    for source in sources.iter() {
        for line in source.lines.iter().filter(|line| line.test) {
            let code = line.code.trim().trim_start_matches("pub(crate) ").trim_start_matches("pub(super) ");
            let name = code.strip_prefix("mod ").and_then(|it| it.strip_suffix(';'));
            if let Some(name) = name {
                files.push(module_stem(&source.path, name));
            }
        }
    }
    for source in sources {
        let stem = source.path.trim_end_matches(".rs");
        let inside = |file: &String| stem == file || stem.starts_with(&format!("{file}/"));
        if files.iter().any(inside) {
            for line in &mut source.lines {
                line.test = true;
            }
        }
    }
}

/// Returns the path, without `.rs`, of the module `name` that the file `path` declares.
fn module_stem(path: &str, name: &str) -> String {
    let stem = path.trim_end_matches(".rs");
    let (folder, file) = stem.rsplit_once('/').unwrap_or(("", stem));
    match file {
        "lib" | "main" | "mod" => format!("{folder}/{name}"),
        _ => format!("{stem}/{name}"),
    }
}

/// What the scanner is currently inside of.
#[derive(Clone, Copy, PartialEq)]
enum Inside {
    Code,
    Comment { depth: usize },
    Text,
    RawText { hashes: usize },
}

/// Returns the code of each line.
fn strip(text: &str) -> Vec<String> {
    let mut inside = Inside::Code;
    text.split('\n').map(|line| strip_line(line, &mut inside)).collect()
}

fn strip_line(line: &str, inside: &mut Inside) -> String {
    let chars: Vec<char> = line.chars().collect();
    let mut code = String::new();
    let mut at = 0;
    while at < chars.len() {
        let rest = &chars[at..];
        at += match *inside {
            Inside::Code if rest.starts_with(&['/', '/']) => break,
            Inside::Code => strip_code(rest, &mut code, inside),
            Inside::Comment { depth } => strip_comment(rest, depth, inside),
            Inside::Text if rest[0] == '\\' => 2,
            Inside::Text if rest[0] == '"' => close_text(&mut code, inside, 1),
            Inside::RawText { hashes } if ends_raw(rest, hashes) => close_text(&mut code, inside, 1 + hashes),
            Inside::Text | Inside::RawText { .. } => 1,
        };
    }
    code
}

/// Copies one piece of code, or enters a comment or a string. Returns the number of characters
/// read.
fn strip_code(rest: &[char], code: &mut String, inside: &mut Inside) -> usize {
    if rest.starts_with(&['/', '*']) {
        *inside = Inside::Comment { depth: 1 };
        return 2;
    }
    let after_word = code.ends_with(|c: char| c.is_alphanumeric() || c == '_');
    if rest[0] == 'r' && (!after_word || code.ends_with('b')) {
        let hashes = rest[1..].iter().take_while(|c| **c == '#').count();
        if rest.get(1 + hashes) == Some(&'"') {
            code.push('"');
            *inside = Inside::RawText { hashes };
            return 2 + hashes;
        }
    }
    if rest[0] == '"' {
        *inside = Inside::Text;
    }
    if let Some(length) = character_literal(rest) {
        code.push_str("' '");
        return length;
    }
    code.push(rest[0]);
    1
}

/// Returns the length of a character literal. Returns `None` for a lifetime.
fn character_literal(rest: &[char]) -> Option<usize> {
    if rest[0] != '\'' {
        return None;
    }
    if rest.get(1) == Some(&'\\') {
        let close = rest.iter().skip(3).position(|c| *c == '\'')?;
        return Some(close + 4);
    }
    (rest.get(2) == Some(&'\'')).then_some(3)
}

fn strip_comment(rest: &[char], depth: usize, inside: &mut Inside) -> usize {
    if rest.starts_with(&['/', '*']) {
        *inside = Inside::Comment { depth: depth + 1 };
        return 2;
    }
    if rest.starts_with(&['*', '/']) {
        *inside = match depth {
            1 => Inside::Code,
            _ => Inside::Comment { depth: depth - 1 },
        };
        return 2;
    }
    1
}

fn close_text(code: &mut String, inside: &mut Inside, length: usize) -> usize {
    code.push('"');
    *inside = Inside::Code;
    length
}

fn ends_raw(rest: &[char], hashes: usize) -> bool {
    rest[0] == '"' && rest[1..].iter().take_while(|c| **c == '#').count() >= hashes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code_of(text: &str) -> Vec<String> {
        Source::parse("x/src/a.rs", text).lines.into_iter().map(|line| line.code).collect()
    }

    #[test]
    fn comments_and_string_contents_are_not_code() {
        let text = "let a = \"tokio // \\\" \"; // tokio\n/* tokio\n/* x */ tokio */ let b = 'x';\nlet c = r#\"tokio \" \n tokio\"#; let d: &'a str;\n";
        let expected = ["let a = \"\"; ", "", " let b = ' ';", "let c = \"", "\"; let d: &'a str;"];
        assert_eq!(code_of(text), expected);
    }

    #[test]
    fn quotes_in_character_literals_do_not_open_a_string() {
        assert_eq!(code_of("f('\"', '\\'', '\\u{41}') // \"\nx"), ["f(' ', ' ', ' ') ", "x"]);
    }

    #[test]
    fn an_item_under_cfg_test_is_no_production() {
        let text = "fn a() {}\n#[cfg(test)]\nmod tests {\n    fn b() {\n    }\n}\n#[cfg(test)]\nuse x;\nfn c() {}\n";
        let source = Source::parse("x/src/a.rs", text);
        let production: Vec<usize> = source.production().map(|(number, _)| number).collect();
        assert_eq!(production, [1, 9]);
    }

    #[test]
    fn a_string_of_several_lines_does_not_end_the_tests() {
        let text = "#[cfg(test)]\nmod tests {\n    const A: &str = \"a\n        b\";\n    fn b() {}\n}\n";
        assert_eq!(Source::parse("x/src/a.rs", text).production().count(), 0);
    }

    #[test]
    fn a_wrapped_test_constant_does_not_hide_the_next_item() {
        let source = Source::parse("x/src/a.rs", "#[cfg(test)]\nconst A: [u8; 2] =\n    [1, 2];\nfn b() {}\n");
        assert_eq!(source.production().collect::<Vec<_>>(), [(4, "fn b() {}")]);
    }

    #[test]
    fn a_module_declared_under_cfg_test_is_a_file_of_tests() {
        let mut sources = [
            Source::parse("x/src/sign.rs", "#[cfg(test)]\nmod checks;\nmod real;\n"),
            Source::parse("x/src/sign/checks.rs", "fn a() {}\n"),
            Source::parse("x/src/sign/real.rs", "fn a() {}\n"),
        ];
        mark_test_modules(&mut sources);
        assert_eq!(sources.map(|it| it.production().count()), [1, 0, 1]);
    }

    #[test]
    fn a_word_is_not_found_inside_a_longer_one() {
        assert!(mentions("use tokio::time", "tokio"));
        assert!(!mentions("use my_tokio::time", "tokio"));
        assert!(!mentions("use tokio_util", "tokio"));
        assert!(mentions("x.unwrap()", ".unwrap()"));
    }

    #[test]
    fn the_checkout_has_sources() {
        let files = files();
        assert!(files.contains(&"tests/tidy.rs".to_owned()), "{files:?}");
        assert!(!files.iter().any(|path| path.starts_with(".git/")));
    }

    #[test]
    fn build_output_below_the_root_is_not_read() {
        let folder = redlatch_tests::StateFolder::new("walk");
        let output = folder.process("output");
        std::fs::write(output.join("CACHEDIR.TAG"), "").expect("the folder must be writable");
        std::fs::write(output.join("generated.rs"), "").expect("the folder must be writable");
        std::fs::write(folder.process("src").join("a.rs"), "").expect("the folder must be writable");
        assert_eq!(files_below(folder.path()), ["src/a.rs"]);
    }
}
