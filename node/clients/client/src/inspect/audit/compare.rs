//! The last step of an audit: compares the moves that receipts prove with the commits of the branch. This module reads
//! no file and verifies no signature.
//!
//! A *move* is a landing, an adoption or a rollback of the branch. The audit begins at the commit `since`, which the
//! auditor accepts without proof, together with its ancestors. From there on, the branch is proven if:
//!
//! 1. Each move begins where the previous move has ended, and the last move ends at the head.
//! 2. Each commit was added by a move. A landing that a stop has moved back does not count as adding its commits.
//! 3. Each ordered rollback is done, or was closed by a later landing that persons decided.
//!
//! Commit ids are hexadecimal. An empty id means that the branch does not exist.

use std::collections::{BTreeSet, HashMap, HashSet};

use crate::answer::{AuditedBranch, AuditedCommit, AuditedMove};

/// The word for [`Kind::Ordered`] in an answer.
pub(super) const ORDERED: &str = "rollback_ordered";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A landing. `base` is the old head, or the commit at which a new branch begins.
    Landing {
        base: String,
    },
    Adoption,
    /// A rollback that has moved the branch back to its commit before the landing.
    MoveBack,
    /// A rollback by a new commit, which should have the same files as the commit `restored`.
    Revert {
        restored: String,
    },
    /// A rollback that was ordered, but that no receipt shows as done. It does not move the branch.
    Ordered,
}

pub(super) struct Move {
    pub(super) kind: Kind,
    /// The move as the answer shows it.
    pub(super) view: AuditedMove,
    /// A sentence for each case of missing receipts that this move reveals.
    pub(super) problems: Vec<String>,
}

impl Move {
    /// The commit from which a landing or an adoption was decided to start. `None` for a rollback.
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
    /// The git arguments that produce the input of `parse`. They make git read the commits themselves, and not its
    /// commit-graph cache.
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

    /// Whether one of the moves is a landing of `since`, or of one of its ancestors.
    pub(super) fn accepts_a_landing(&self, since: &str, moves: &[Move]) -> bool {
        let mut accepted = HashSet::new();
        self.visit(since, &mut accepted);
        moves.iter().any(|it| matches!(it.kind, Kind::Landing { .. }) && accepted.contains(it.view.new.as_str()))
    }

    fn has(&self, id: &str) -> bool {
        self.0.contains_key(id)
    }

    fn tree(&self, id: &str) -> Option<&str> {
        self.0.get(id).map(|it| it.tree.as_str())
    }

    /// Adds a commit and its ancestors to `seen`. Returns the commits that were not in `seen` before.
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

    /// Checks the revert commit of a rollback, and returns its parent if the commit is a true revert.
    ///
    /// A true revert has exactly one parent. That parent has the same files as the undone landing, and the revert has
    /// the same files as `restored`.
    fn parent_of_revert(&self, rollback: &AuditedMove, restored: &str) -> Option<&str> {
        let revert = self.0.get(&rollback.new)?;
        let [parent] = &revert.parents[..] else {
            return None;
        };
        let restores_files = revert.tree == self.tree(restored)? && self.tree(parent)? == self.tree(&rollback.old)?;
        restores_files.then_some(parent)
    }
}

/// Returns the moves that must be audited, and the commit at which the branch was before the first of them.
///
/// These are the moves after the branch first reached `since`. `accepted` has `since` and its ancestors.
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
    // No move begins or ends exactly at `since`. Continue after the last move that ends at an accepted commit.
    let last_accepted =
        moves.iter().rposition(|it| it.kind != Kind::Ordered && accepted.contains(it.view.new.as_str()));
    let later = &moves[last_accepted.map_or(0, |it| it + 1)..];
    // The next move may add several commits. If `since` is one of them, the audit begins at that move's base.
    let base = later.first().and_then(|next| {
        let base = next.base()?;
        let mut seen = HashSet::new();
        graph.visit(base, &mut seen);
        let brought = graph.visit(&next.view.new, &mut seen);
        brought.iter().any(|it| it.commit == since).then_some(base)
    });
    (later, base.unwrap_or(since))
}

/// Applies the three rules of this module, and writes the moves, the problems, the unproven commits and the verdict
/// into `answer`. The caller has set `answer.head`, and may have set `answer.since`.
pub(super) fn compare(graph: &Graph, moves: &[Move], answer: &mut AuditedBranch) {
    // A landing says how many changes came before it, which reveals missing receipts. An adoption does not. So the
    // moves may begin with an adoption only if the auditor has chosen `since`.
    let first_decided = moves.iter().find(|it| it.base().is_some());
    if answer.since.is_none() && first_decided.is_some_and(|it| it.kind == Kind::Adoption) {
        answer.problems.push("receipts are missing before the first adoption".to_owned());
    }
    let since = answer.since.take().unwrap_or_else(|| moves.iter().find_map(Move::base).unwrap_or_default().to_owned());
    let mut seen = HashSet::new();
    graph.visit(&since, &mut seen);
    // `at` is the commit at which the branch is after the moves so far.
    let (moves, mut at) = moves_since(graph, moves, &since, &seen);
    let moved_back = BTreeSet::from_iter(moves.iter().filter(|it| it.kind == Kind::MoveBack).map(|it| &it.view.intent));
    let gap = |from: &str, to: &str| {
        let [from, to] = [from, to].map(|it| if it.is_empty() { "no commit" } else { it });
        format!("no receipt proves the move from {from} to {to}")
    };
    for step in moves {
        let mut view = AuditedMove { kind: step.word().to_owned(), ..step.view.clone() };
        let old = step.view.old.as_str();
        let new = step.view.new.as_str();
        let (from, to) = match &step.kind {
            Kind::Ordered => (at, at),
            // The branch is already at the rollback's target: the landing never moved it, or was undone before.
            Kind::MoveBack | Kind::Revert { .. } if new == at => (at, at),
            // Only the gate's report names the revert commit, so check its files. If they are wrong, report a gap
            // below.
            Kind::Revert { restored } => (graph.parent_of_revert(&step.view, restored).unwrap_or(new), new),
            Kind::Landing { base } => (base.as_str(), new),
            Kind::Adoption | Kind::MoveBack => (old, new),
        };
        let creates_branch = at.is_empty() && old.is_empty();
        if from != at && !creates_branch {
            answer.problems.push(gap(at, from));
        }
        // A revert that adds no commit is wrong, unless the landed commit already has the files to restore.
        if matches!(&step.kind, Kind::Revert { restored } if new == old && graph.tree(new) != graph.tree(restored)) {
            answer.problems.push(format!("the rollback of {old} has left that commit at the head"));
        }
        if step.kind == Kind::Ordered && view.closed_by.is_none() {
            answer.problems.push(format!(
                "the rollback of {old} is open: run redlatch land --revert {}, or accept a later commit with --since",
                view.intent
            ));
        }
        let adds_commits = !matches!(step.kind, Kind::Ordered | Kind::MoveBack) && !moved_back.contains(&view.intent);
        if adds_commits {
            // Unseen commits up to `from` have no proof. The further commits up to `to` belong to this move.
            answer.unproven.extend(graph.visit(from, &mut seen));
            view.commits = graph.visit(to, &mut seen);
        }
        answer.problems.extend_from_slice(&step.problems);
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
