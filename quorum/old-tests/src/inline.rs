//! Finds the tests inside a Rust source file, such as a `#[cfg(test)] mod tests`, and can replace them with others.
//!
//! `sources.rs` uses this to compare the tests of two versions, and to put the base's tests into the candidate's file
//! for a second run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::syntax::TestLanguage::Rust;
use crate::syntax::{SyntaxNode, flatten, is_among, parse, statements};

/// The items of a file that only a build of its tests compiles.
pub(crate) struct InlineTests<'a> {
    text: &'a str,
    items: Vec<TestItem>,
}

struct TestItem {
    /// Its bytes in the file's text.
    range: Range<usize>,
    level: ItemLevel,
}

#[derive(Clone, Copy, PartialEq)]
enum ItemLevel {
    TopLevel,
    InModule,
}

impl<'a> InlineTests<'a> {
    /// Finds the tests in the text of a file. `None` if the syntax is not understood.
    pub(crate) fn of(text: &'a str) -> Option<InlineTests<'a>> {
        let mut tests = InlineTests { text, items: Vec::new() };
        if text.contains("test") {
            tests.collect(&parse(text, Rust)?, ItemLevel::TopLevel);
        }
        Some(tests)
    }

    /// Records the tests among the nodes, and in their modules.
    fn collect(&mut self, nodes: &[SyntaxNode<'_>], level: ItemLevel) {
        for item in statements(nodes, Rust) {
            let last = &item[item.len() - 1];
            if is_test(item) {
                let end = last.range_in(self.text).end;
                let after = &self.text[end..];
                // `statements` leaves out a final `;`, but it belongs to the item.
                let bytes_to_semicolon =
                    after.trim_start().strip_prefix(';').map_or(0, |rest| after.len() - rest.len());
                let range = item[0].range_in(self.text).start..end + bytes_to_semicolon;
                self.items.push(TestItem { range, level });
            } else if item.iter().any(|it| it.text == "mod") {
                self.collect(&last.inner, ItemLevel::InModule);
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
        for TestItem { range, .. } in &self.items {
            text.extend(self.text[copied..range.start].matches('\n'));
            text.push_str(&self.text[range.clone()]);
            copied = range.end;
        }
        text
    }

    /// The text of each top-level item. Only those can be restored.
    pub(crate) fn top_level(&self) -> Vec<&'a str> {
        self.top_level_ranges().map(|it| &self.text[it.clone()]).collect()
    }

    fn top_level_ranges(&self) -> impl Iterator<Item = &Range<usize>> {
        self.items.iter().filter(|item| item.level == ItemLevel::TopLevel).map(|item| &item.range)
    }

    /// Returns the file with `items` in place of its own top-level items.
    ///
    /// An item of the file that is not in `items` is disabled, and not deleted, because a doc comment above it would
    /// otherwise be left without its item. An item that both have stays in its place. The missing items that precede it
    /// in `items` are inserted before it, because the order matters for macros. The other missing items go to the end.
    pub(crate) fn replaced_by(&self, items: &[&str]) -> String {
        let present = BTreeSet::from_iter(self.top_level());
        let positions = BTreeMap::from_iter(items.iter().copied().zip(0..));
        let mut missing = items.iter().zip(0..).filter(|(item, _)| !present.contains(*item)).peekable();
        let mut text = String::new();
        let mut copied = 0;
        for range in self.top_level_ranges() {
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
        let rest = Vec::from_iter(missing.map(|(item, _)| *item)).join("\n");
        format!("{text}{}\n{rest}\n", &self.text[copied..])
    }
}

/// Whether an item has an attribute such as `#[cfg(test)]`, `#[test]` or `#[tokio::test]`.
fn is_test(item: &[SyntaxNode<'_>]) -> bool {
    let mut attributes = item.as_chunks::<2>().0.iter().take_while(|pair| pair[0].text == "#" && pair[1].text == "[");
    attributes.any(|attribute| {
        let words = flatten(&attribute[1].inner, None);
        match words.split_first() {
            Some((&"cfg", rest)) => rest.contains(&"test") && !rest.iter().any(|it| is_among(it, "not any")),
            _ => words.iter().take_while(|it| **it != "(").last().is_some_and(|it| is_among(it, "test rstest")),
        }
    })
}
