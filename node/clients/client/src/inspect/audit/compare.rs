//! Compares proven moves with the commit graph. This module reads no file and verifies no signature.
//!
//! 1. Each move must begin where the previous one has ended, and the last one must end at the head.
//! 2. Each commit must have come with a move. A landing that a stop has moved back brings no commit.
//! 3. Each ordered rollback must be done, or closed by persons.
//!
//! Commit ids are hexadecimal. An empty id means that the branch does not exist.

use std::collections::{BTreeSet, HashMap, HashSet};

use crate::answer::{AuditedBranch, AuditedCommit, AuditedMove};

/// The word for [`Kind::Ordered`] in an answer.
pub(super) const ORDERED: &str = "rollback_ordered";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// `base` is the old head, or the commit at which a new branch begins.
    Landing {
        base: String,
    },
    Adoption,
    MoveBack,
    /// A new commit has the files of `restored`.
    Revert {
        restored: String,
    },
    /// A rollback that no receipt shows as done.
    Ordered,
}

pub(super) struct Move {
    pub(super) kind: Kind,
    pub(super) view: AuditedMove,
    /// The missing receipts that this move reveals.
    pub(super) problems: Vec<String>,
}

impl Move {
    /// The commit on which a landing or an adoption was decided.
    fn base(&self) -> Option<&str> {
        match &self.kind {
            Kind::Landing { base } => Some(base),
            Kind::Adoption => Some(&self.view.old),
            Kind::MoveBack | Kind::Revert { .. } | Kind::Ordered => None,
        }
    }

    fn word(&self) -> &'static str {
        match self.kind {
            Kind::Landing { .. } => "landing",
            Kind::Adoption => "adoption",
            Kind::MoveBack | Kind::Revert { .. } => "rollback",
            Kind::Ordered => ORDERED,
        }
    }
}

struct Commit {
    tree: String,
    parents: Vec<String>,
    summary: String,
}

/// The head of a branch and its ancestors.
pub(super) struct Graph(HashMap<String, Commit>);

impl Graph {
    /// The arguments with which git lists a graph. It reads the commits themselves, and not its cache of them.
    pub(super) const LIST: [&str; 5] =
        ["-c", "core.commitGraph=false", "rev-list", "--encoding=none", "--format=%H %T %P%x09%s"];

    pub(super) fn parse(listed: &str) -> Graph {
        let commit = |line: &str| {
            let (ids, summary) = line.split_once('\t')?;
            let mut ids = ids.split_whitespace().map(str::to_owned);
            Some((ids.next()?, Commit { tree: ids.next()?, parents: ids.collect(), summary: summary.to_owned() }))
        };
        Graph(listed.lines().filter_map(commit).collect())
    }

    pub(super) fn has(&self, id: &str) -> bool {
        self.0.contains_key(id)
    }

    fn tree(&self, id: &str) -> Option<&str> {
        self.0.get(id).map(|it| it.tree.as_str())
    }

    /// Adds a commit and its ancestors to `seen`. Returns those that were new.
    fn visit<'a>(&'a self, id: &'a str, seen: &mut HashSet<&'a str>) -> Vec<AuditedCommit> {
        let mut pending = vec![id];
        let mut found = Vec::new();
        while let Some(id) = pending.pop() {
            if let Some(commit) = self.0.get(id)
                && seen.insert(id)
            {
                found.push(AuditedCommit { commit: id.to_owned(), summary: commit.summary.clone() });
                pending.extend(commit.parents.iter().map(String::as_str));
            }
        }
        found.reverse();
        found
    }

    /// The only parent of a revert, if the revert replaces the files of the undone landing by those of `restored`.
    fn reverted(&self, rollback: &AuditedMove, restored: &str) -> Option<&str> {
        let revert = self.0.get(&rollback.new)?;
        let [parent] = &revert.parents[..] else {
            return None;
        };
        let restores_files = revert.tree == self.tree(restored)? && self.tree(parent)? == self.tree(&rollback.old)?;
        restores_files.then_some(parent)
    }
}

/// The moves after the branch has first reached `since`, and its commit before them. `accepted` are the ancestors.
fn moves_since<'a>(
    graph: &Graph,
    moves: &'a [Move],
    since: &'a str,
    accepted: &HashSet<&str>,
) -> (&'a [Move], &'a str) {
    for (index, it) in moves.iter().enumerate().filter(|(_, it)| it.kind != Kind::Ordered) {
        if it.base() == Some(since) {
            return (&moves[index..], since);
        } else if it.view.new == since {
            return (&moves[index + 1..], since);
        }
    }
    let last = moves.iter().rposition(|it| it.kind != Kind::Ordered && accepted.contains(it.view.new.as_str()));
    let later = &moves[last.map_or(0, |it| it + 1)..];
    // The next landing may bring several commits, of which `since` is one.
    let base = later.first().and_then(|next| {
        let base = next.base()?;
        let mut seen = HashSet::new();
        graph.visit(base, &mut seen);
        let brought = graph.visit(&next.view.new, &mut seen);
        brought.iter().any(|it| it.commit == since).then_some(base)
    });
    (later, base.unwrap_or(since))
}

/// Completes an answer that has `head`, and perhaps `since`.
pub(super) fn compare(graph: &Graph, moves: &[Move], answer: &mut AuditedBranch) {
    // Unlike a landing, an adoption does not say how many changes came before it.
    let first_decided = moves.iter().find(|it| it.base().is_some());
    if answer.since.is_none() && first_decided.is_some_and(|it| it.kind == Kind::Adoption) {
        answer.problems.push("receipts are missing before the first adoption".to_owned());
    }
    let since = answer.since.take().unwrap_or_else(|| moves.iter().find_map(Move::base).unwrap_or_default().to_owned());
    let mut seen = HashSet::new();
    graph.visit(&since, &mut seen);
    let (moves, mut at) = moves_since(graph, moves, &since, &seen);
    let moved_back = BTreeSet::from_iter(moves.iter().filter(|it| it.kind == Kind::MoveBack).map(|it| &it.view.intent));
    let gap = |from: &str, to: &str| {
        let [from, to] = [from, to].map(|it| if it.is_empty() { "no commit" } else { it });
        format!("no receipt proves the move from {from} to {to}")
    };
    for it in moves {
        let mut view = AuditedMove { kind: it.word().to_owned(), ..it.view.clone() };
        let old = it.view.old.as_str();
        let new = it.view.new.as_str();
        let (from, to) = match &it.kind {
            Kind::Ordered => (at, at),
            // The landing has never moved the branch, or it is undone already.
            Kind::MoveBack | Kind::Revert { .. } if new == at => (at, at),
            // Only the gate's word names the revert. A commit with other files is a move without proof.
            Kind::Revert { restored } => (graph.reverted(&it.view, restored).unwrap_or(new), new),
            Kind::Landing { base } => (base.as_str(), new),
            Kind::Adoption | Kind::MoveBack => (old, new),
        };
        let creates_branch = at.is_empty() && old.is_empty();
        if from != at && !creates_branch {
            answer.problems.push(gap(at, from));
        }
        if matches!(&it.kind, Kind::Revert { restored } if new == old && graph.tree(new) != graph.tree(restored)) {
            answer.problems.push(format!("the rollback of {old} has left that commit at the head"));
        }
        if it.kind == Kind::Ordered && view.closed_by.is_none() {
            answer.problems.push(format!(
                "the rollback of {old} is open: run redlatch land --revert {}, or accept a later commit with --since",
                view.intent
            ));
        }
        if !matches!(it.kind, Kind::Ordered | Kind::MoveBack) && !moved_back.contains(&view.intent) {
            answer.unproven.extend(graph.visit(from, &mut seen));
            view.commits = graph.visit(to, &mut seen);
        }
        answer.problems.extend_from_slice(&it.problems);
        answer.moves.push(view);
        at = to;
    }
    if at != answer.head {
        let cause =
            if at.is_empty() || graph.has(at) { "" } else { ": the clone is behind, or the branch was moved back" };
        answer.problems.push(gap(at, &answer.head) + cause);
    }
    answer.unproven.extend(graph.visit(&answer.head, &mut seen));
    answer.proven = answer.unproven.is_empty() && answer.problems.is_empty();
    answer.since = Some(since).filter(|it| !it.is_empty());
}
