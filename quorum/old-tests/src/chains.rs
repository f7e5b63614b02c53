//! Finds assignments in a statement, and chains of members, indexes and calls, such as `a.b[0].c(d)`.

use crate::syntax::{SyntaxNode, is_among};

/// Most nodes of a statement that are searched for one chain.
pub(crate) const CHAIN_NODES_MAX: usize = 64;
/// Words that can precede a bracket without being a part of its chain.
const KEYWORDS: &str = "assert return const let var if else for while in not and or is await del delete typeof";

/// Returns the chain with which the nodes end. It is empty if they end with something else.
pub(crate) fn last_chain<'n, 'a>(nodes: &'n [SyntaxNode<'a>]) -> &'n [SyntaxNode<'a>] {
    let mut rest = nodes;
    loop {
        while let [before @ .., last] = rest
            && is_among(last.text, "( [")
        {
            rest = before;
        }
        match rest {
            [before @ .., dot, name] if dot.text == "." && name.is_word() => rest = before,
            // As in Go's `a.(B)` and JavaScript's `a?.[0]`.
            [before @ .., dot] if dot.text == "." && rest.len() < nodes.len() && nodes[rest.len()].is_group() => {
                rest = before;
            }
            [before @ .., name] if name.is_word() && !is_among(name.text, KEYWORDS) => return &nodes[before.len()..],
            _ => return &nodes[rest.len()..],
        }
    }
}

/// Returns the first name of a chain. It looks into a cast, such as `(a as any).b`.
pub(crate) fn first_name<'a>(chain: &[SyntaxNode<'a>]) -> Option<&'a str> {
    let first = chain.first()?;
    let name = if first.text == "(" { first.inner.iter().find(|it| it.text != "*")? } else { first };
    name.is_word().then_some(name.text)
}

/// Whether `nodes[at]` is the `=` of an assignment, and not a part of a comparison or of an arrow.
pub(crate) fn assigns(nodes: &[SyntaxNode<'_>], at: usize) -> bool {
    nodes[at].text == "="
        && nodes[..at].last().is_some_and(|it| !is_among(it.text, "= ! < >"))
        && nodes.get(at + 1).is_some_and(|it| !is_among(it.text, "= >"))
}

/// Returns the chains with which the nodes end, if commas separate them, as in `a, b.c`. The last one comes first.
pub(crate) fn last_chains<'n, 'a>(mut nodes: &'n [SyntaxNode<'a>]) -> Vec<&'n [SyntaxNode<'a>]> {
    let mut chains = Vec::new();
    loop {
        let chain = last_chain(nodes);
        chains.push(chain);
        match &nodes[..nodes.len() - chain.len()] {
            [before @ .., comma] if comma.text == "," => nodes = before,
            _ => return chains,
        }
    }
}

/// Whether one of the nodes is in the list. It does not look into groups.
pub(crate) fn has_any(nodes: &[SyntaxNode<'_>], list: &str) -> bool {
    nodes.iter().any(|it| is_among(it.text, list))
}

/// Writes a chain without the content of its brackets, such as `a.b[]`.
pub(crate) fn chain_text(chain: &[SyntaxNode<'_>]) -> String {
    String::from_iter(chain.iter().map(|node| match node.text {
        "(" => "()",
        "[" => "[]",
        text => text,
    }))
}
