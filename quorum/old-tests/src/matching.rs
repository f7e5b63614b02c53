//! Pairs each statement of an old block with a statement of the new block, for the comparison in `source.rs`.
//!
//! The new statements are indexed by tokens and by name, so that no lookup scans the whole block. A match
//! is removed from the index, so each new statement is matched at most once.

use std::collections::{BTreeMap, BTreeSet};

use crate::growth::GrowthRules;
use crate::syntax::SyntaxNode;

/// Most new statements of the same name with which a changed statement is compared, to see whether it has only grown.
const GROWTHS_TRIED_MAX: usize = 8;

/// A statement that is no import.
pub(crate) struct BlockItem<'n, 'a> {
    pub(crate) nodes: &'n [SyntaxNode<'a>],
    pub(crate) name: Option<&'a str>,
    /// The block of a class, a module or a suite. It is compared separately, because it may get more items.
    pub(crate) body: Option<&'n SyntaxNode<'a>>,
    /// The tokens outside `body`.
    pub(crate) tokens: Vec<&'a str>,
}

impl BlockItem<'_, '_> {
    pub(crate) fn title(&self) -> String {
        format!("{} of line {}", self.name.unwrap_or("the statement"), self.nodes[0].line)
    }
}

/// The positions of the new items that no old item has taken.
pub(crate) struct UnmatchedItems<'n> {
    items: &'n [BlockItem<'n, 'n>],
    by_tokens: BTreeMap<&'n [&'n str], BTreeSet<usize>>,
    by_name: BTreeMap<Option<&'n str>, BTreeSet<usize>>,
}

impl<'n> UnmatchedItems<'n> {
    pub(crate) fn of(items: &'n [BlockItem<'n, 'n>]) -> UnmatchedItems<'n> {
        let mut all = UnmatchedItems { items, by_tokens: BTreeMap::new(), by_name: BTreeMap::new() };
        for (at, item) in items.iter().enumerate() {
            all.by_tokens.entry(&item.tokens).or_default().insert(at);
            all.by_name.entry(item.name).or_default().insert(at);
        }
        all
    }

    /// Takes an item with the same tokens, and returns its position. The search begins at the position `next`, and
    /// wraps around.
    pub(crate) fn take_equal(&mut self, old: &BlockItem<'n, 'n>, next: usize) -> Option<usize> {
        let at = starting_at(self.by_tokens.get(&old.tokens[..])?, next).next()?;
        self.take(at)
    }

    /// Like `take_equal`, for an item that differs from `old` only by more rows in tables, or by more assertions.
    pub(crate) fn take_grown(
        &mut self,
        old: &BlockItem<'n, 'n>,
        next: usize,
        growth: &GrowthRules<'_>,
    ) -> Option<usize> {
        let has_grown = |new: &BlockItem| new.body.is_none() && growth.allows(old.nodes, new.nodes);
        let nearest = starting_at(self.by_name.get(&old.name)?, next);
        let at = nearest.take(GROWTHS_TRIED_MAX).find(|at| has_grown(&self.items[*at]))?;
        self.take(at)
    }

    /// Takes the first item with the same name.
    pub(crate) fn take_same_name(&mut self, old: &BlockItem<'n, 'n>) -> Option<usize> {
        let at = *self.by_name.get(&Some(old.name?))?.first()?;
        self.take(at)
    }

    fn take(&mut self, at: usize) -> Option<usize> {
        let item = &self.items[at];
        self.by_tokens.get_mut(&item.tokens[..])?.remove(&at);
        self.by_name.get_mut(&item.name)?.take(&at)
    }

    /// The remaining items, in the order of the file.
    pub(crate) fn rest(self) -> impl Iterator<Item = &'n BlockItem<'n, 'n>> {
        BTreeSet::from_iter(self.by_name.into_values().flatten()).into_iter().map(move |at| &self.items[at])
    }
}

/// The positions from `next` on, and then the earlier ones.
fn starting_at(positions: &BTreeSet<usize>, next: usize) -> impl Iterator<Item = usize> {
    positions.range(next..).chain(positions.range(..next)).copied()
}
