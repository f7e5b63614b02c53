//! Finds the tests inside a Rust source file, such as a `#[cfg(test)] mod tests`, and can replace them with others.
//!
//! `sources.rs` uses this to compare the tests of two versions, and to *restore* the base's tests in the candidate's
//! file for a second run. An *outer* item is a test item at the top level of the file, and not inside another module.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::syntax::Language::Rust;
use crate::syntax::{Node, flat, is_among, parse, statements};

/// The items of a file that only a build of its tests compiles.
pub(crate) struct InlineTests<'a> {
    text: &'a str,
    /// The byte range of each item in `text`, and whether it lies inside a module of the file.
    items: Vec<(Range<usize>, bool)>,
}

impl<'a> InlineTests<'a> {
    /// Finds the tests in the text of a file. `None` if the syntax is not understood.
    pub(crate) fn of(text: &'a str) -> Option<InlineTests<'a>> {
        let mut tests = InlineTests { text, items: Vec::new() };
        if text.contains("test") {
            tests.collect(&parse(text, Rust)?, false);
        }
        Some(tests)
    }

    /// Records the tests among the nodes, and in their modules. `is_nested` says whether the nodes are in a module.
    fn collect(&mut self, nodes: &[Node<'_>], is_nested: bool) {
        for item in statements(nodes, Rust) {
            let last = &item[item.len() - 1];
            if is_test(item) {
                let end = last.range_in(self.text).end;
                let after = &self.text[end..];
                // `statements` leaves out a final `;`, but it belongs to the item.
                let bytes_to_semicolon =
                    after.trim_start().strip_prefix(';').map_or(0, |rest| after.len() - rest.len());
                self.items.push((item[0].range_in(self.text).start..end + bytes_to_semicolon, is_nested));
            } else if item.iter().any(|it| it.text == "mod") {
                self.collect(&last.inner, true);
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Returns the file with only its tests. All line breaks before a test stay, so that it keeps its line numbers.
    pub(crate) fn text(&self) -> String {
        let mut text = String::new();
        let mut copied = 0;
        for (range, _) in &self.items {
            text.extend(self.text[copied..range.start].matches('\n'));
            text.push_str(&self.text[range.clone()]);
            copied = range.end;
        }
        text
    }

    /// The text of each outer item. Only outer items can be restored.
    pub(crate) fn outer(&self) -> Vec<&'a str> {
        self.outer_ranges().map(|it| &self.text[it.clone()]).collect()
    }

    fn outer_ranges(&self) -> impl Iterator<Item = &Range<usize>> {
        self.items.iter().filter(|(_, is_nested)| !is_nested).map(|(range, _)| range)
    }

    /// Returns the file with `items` in place of its own outer items.
    ///
    /// An item of the file that is not in `items` is disabled, and not deleted, because a doc comment above it would
    /// otherwise be left without its item. An item that both have stays in its place. The missing items that precede it
    /// in `items` are inserted before it, because the order matters for macros. The other missing items go to the end.
    pub(crate) fn replaced_by(&self, items: &[&str]) -> String {
        let present = BTreeSet::from_iter(self.outer());
        let positions = BTreeMap::from_iter(items.iter().copied().zip(0..));
        let mut missing = items.iter().zip(0..).filter(|(it, _)| !present.contains(*it)).peekable();
        let mut text = String::new();
        let mut copied = 0;
        for range in self.outer_ranges() {
            text.push_str(&self.text[copied..range.start]);
            copied = range.start;
            let Some(position) = positions.get(&self.text[range.clone()]) else {
                text.push_str("#[cfg(any())] ");
                continue;
            };
            while let Some((item, _)) = missing.next_if(|(_, at): &(_, usize)| at < position) {
                text.extend([item, "\n"]);
            }
        }
        let rest = Vec::from_iter(missing.map(|(it, _)| *it)).join("\n");
        format!("{text}{}\n{rest}\n", &self.text[copied..])
    }
}

/// Whether an item has an attribute such as `#[cfg(test)]`, `#[test]` or `#[tokio::test]`.
fn is_test(item: &[Node<'_>]) -> bool {
    let mut attributes = item.as_chunks::<2>().0.iter().take_while(|it| it[0].text == "#" && it[1].text == "[");
    attributes.any(|attribute| {
        let words = flat(&attribute[1].inner, None);
        match words.split_first() {
            Some((&"cfg", rest)) => rest.contains(&"test") && !rest.iter().any(|it| is_among(it, "not any")),
            _ => words.iter().take_while(|it| **it != "(").last().is_some_and(|it| is_among(it, "test rstest")),
        }
    })
}
