//! Compares the commands on a page with the commands that a test has typed, and what both show.
//!
//! The page has the commands in shell blocks, and below them what the last one prints:
//!
//! ````text
//!   ```sh
//!   redlatch found plan *.enrol --repository demo     # a comment
//!   ```
//!   ```text
//!   …
//!   persons    any single person may be missing
//!   ```
//! ````
//!
//! The test may type more than the page shows, but in the same order. A word in capitals, such as
//! `INTENT`, stands for any text.
//!
//! A test can also take the commands from the page: see [`commands`].

use crate::excerpt::first_difference;

/// The program whose commands are compared. Other lines depend on the machine.
const PROGRAM: &str = "redlatch ";

/// The commands that a test has typed, each with its output.
#[derive(Debug, Default)]
pub struct Typed(Vec<(String, String)>);

/// A command on a page.
#[derive(Debug, PartialEq, Eq)]
pub struct Shown {
    /// The comment line above it in its block, which says where to type it. Empty if there is none.
    pub place: String,
    /// The command, on one line.
    pub command: String,
    /// The lines that the page shows below it.
    output: Vec<String>,
}

impl Typed {
    /// Adds a command.
    pub fn add(&mut self, command: &str, output: String) {
        self.0.push((command.to_owned(), output));
    }

    /// Returns the first difference between the page and what was typed, or `None` if they agree.
    pub fn difference_to(&self, page: &str) -> Option<String> {
        let mut typed = self.0.iter();
        let shown = commands(page).into_iter();
        for shown in shown.filter(|it| it.command.starts_with(PROGRAM)) {
            let Some((_, output)) = typed.find(|(it, _)| is_same(&shown.command, it)) else {
                return Some(format!("the test does not type this after the commands above it: {}", shown.command));
            };
            let lines: Vec<String> = shown.output.iter().map(|it| plain(it)).collect();
            let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
            let printed: Vec<String> = output.lines().map(plain).collect();
            if let (false, Some(difference)) = (lines.is_empty(), first_difference(&lines, &printed.join("\n"))) {
                return Some(format!("{}\n{difference}\n\n{output}", shown.command));
            }
        }
        None
    }
}

/// Reads the commands in the shell blocks of a page.
pub fn commands(page: &str) -> Vec<Shown> {
    let mut found: Vec<Shown> = Vec::new();
    let (mut block, mut line, mut place) = (None, String::new(), "");
    for text in page.lines() {
        if let Some(language) = text.trim_start().strip_prefix("```") {
            block = block.is_none().then_some(language);
            place = "";
            continue;
        }
        if block == Some("text") {
            if let Some(last) = found.last_mut() {
                last.output.push(text.to_owned());
            }
            continue;
        }
        if block != Some("sh") {
            continue;
        }
        let code = text.trim_start().split("  #").next().unwrap_or_default();
        let code = code.trim_end();
        if let Some(comment) = code.strip_prefix("# ") {
            place = comment;
            continue;
        }
        line.push_str(code.trim_end_matches('\\'));
        if !code.is_empty() && !code.ends_with('\\') {
            found.push(Shown { place: place.to_owned(), command: std::mem::take(&mut line), output: Vec::new() });
        }
    }
    found
}

/// Whether a typed command is the one on the page.
fn is_same(shown: &str, typed: &str) -> bool {
    let (shown, typed) = (shown.split_whitespace(), typed.split_whitespace());
    shown.clone().count() == typed.clone().count()
        && shown.zip(typed).all(|(shown, typed)| {
            let (name, value) = shown.split_at(shown.rfind('=').map_or(0, |at| at + 1));
            let stands_for_any = value.len() > 1 && value.bytes().all(|it| it.is_ascii_uppercase() || it == b'-');
            shown == typed || stands_for_any && typed.starts_with(name)
        })
}

/// Removes the groups of a fingerprint, which differ between runs.
fn plain(line: &str) -> String {
    let is_group = |it: &str| it.len() == 4 && it.bytes().all(|it| it.is_ascii_hexdigit());
    let indent = &line[..line.len() - line.trim_start().len()];
    let words = line.split_whitespace().filter(|it| !is_group(it));
    indent.to_owned() + &words.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = "Type:\n\n```sh\ncd work                # not compared\nredlatch one --to \\\n  INTENT --from a=URL   # why\n```\n\n```text\nfingerprint  0a1b 2c3d\n…\nend\n```\n\n```sh\nredlatch two\n```\n";

    fn difference(typed: &[(&str, &str)]) -> Option<String> {
        let mut all = Typed::default();
        for (command, output) in typed {
            all.add(command, (*output).to_owned());
        }
        all.difference_to(PAGE)
    }

    #[test]
    fn a_page_may_leave_out_commands_and_lines() {
        let one = ("redlatch one --to 0a1b --from a=/srv", "fingerprint ffff 0000\nx\nend");
        assert_eq!(difference(&[("redlatch zero", ""), one, ("redlatch two", "x")]), None);
    }

    #[test]
    fn a_comment_line_says_where_to_type_the_rest_of_its_block() {
        let page =
            "1. Type:\n\n   ```sh\n   # on n1\n   one \\\n     --two   # why\n   three\n   ```\n\n```sh\nfour\n```\n";
        let found = commands(page);
        let found = found.iter().map(|it| (it.place.as_str(), it.command.as_str()));
        let expected = [("on n1", "one --two"), ("on n1", "three"), ("", "four")];
        assert_eq!(found.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn finds_another_command_order_or_output() {
        let one = "redlatch one --to 0a1b --from a=/srv";
        let printed = "fingerprint ffff 0000\nx\nend";
        let cases: [&[(&str, &str)]; 4] = [
            &[(one, printed)],
            &[("redlatch two", ""), (one, printed)],
            &[(one, "fingerprint\nx\nother"), ("redlatch two", "")],
            &[("redlatch one --to 0a1b --from b=/srv", printed), ("redlatch two", "")],
        ];
        for typed in cases {
            assert!(difference(typed).is_some(), "{typed:?}");
        }
    }
}
