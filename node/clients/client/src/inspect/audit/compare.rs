//! The last step of an audit: compares the moves that receipts prove with the commits of the branch. This module reads
//! no file and verifies no signature.
//!
//! The audit begins at the commit `since`, which the auditor accepts without proof, together with its ancestors. From
//! there on, the branch is proven if:
//!
//! 1. Each move begins where the previous move has ended, and the last move ends at the tip.
//! 2. Each commit was added by a move. A landing that a stop has moved back does not count as adding its commits.
//! 3. Each ordered rollback is done, or was closed by a later landing that persons decided.
//!
//! Commit ids are hexadecimal. An empty id means that the branch does not exist.

use std::collections::{BTreeSet, HashMap, HashSet};

use crate::answer::{AuditedBranch, AuditedCommit, AuditedMove};

/// The word for [`MoveKind::OpenRollback`] in an answer.
pub(super) const OPEN_ROLLBACK: &str = "rollback_ordered";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MoveKind {
    /// A landing. `base` is the old tip, or the commit at which a new branch begins.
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
    OpenRollback,
}

/// A landing, an adoption or a rollback of the branch.
pub(super) struct BranchMove {
    pub(super) kind: MoveKind,
    /// The move as the answer shows it.
    pub(super) view: AuditedMove,
    /// A sentence for each case of missing receipts that this move reveals.
    pub(super) problems: Vec<String>,
}

impl BranchMove {
    /// The commit from which a landing or an adoption was decided to start. `None` for a rollback.
    fn base(&self) -> Option<&str> {
        match &self.kind {
            MoveKind::Landing { base } => Some(base),
            MoveKind::Adoption => Some(&self.view.old),
            MoveKind::MoveBack | MoveKind::Revert { .. } | MoveKind::OpenRollback => None,
        }
    }

    fn word(&self) -> &'static str {
        match self.kind {
            MoveKind::Landing { .. } => "landing",
            MoveKind::Adoption => "adoption",
            MoveKind::MoveBack | MoveKind::Revert { .. } => "rollback",
            MoveKind::OpenRollback => OPEN_ROLLBACK,
        }
    }
}

struct GraphCommit {
    tree: String,
    parents: Vec<String>,
    summary: String,
}

/// The tip of a branch and its ancestors.
pub(super) struct CommitGraph(HashMap<String, GraphCommit>);

impl CommitGraph {
    /// The git arguments that produce the input of `parse`. They make git read the commits themselves, and not its
    /// commit-graph cache.
    pub(super) const REV_LIST: [&str; 5] =
        ["-c", "core.commitGraph=false", "rev-list", "--encoding=none", "--format=%H %T %P%x09%s"];

    pub(super) fn parse(listed: &str) -> CommitGraph {
        let commit = |line: &str| {
            let (ids, summary) = line.split_once('\t')?;
            let mut ids = ids.split_whitespace().map(str::to_owned);
            Some((ids.next()?, GraphCommit { tree: ids.next()?, parents: ids.collect(), summary: summary.to_owned() }))
        };
        CommitGraph(listed.lines().filter_map(commit).collect())
    }

    /// Whether one of the moves is a landing of `since`, or of one of its ancestors.
    pub(super) fn accepts_a_landing(&self, since: &str, moves: &[BranchMove]) -> bool {
        let mut accepted = HashSet::new();
        self.visit(since, &mut accepted);
        moves
            .iter()
            .any(|step| matches!(step.kind, MoveKind::Landing { .. }) && accepted.contains(step.view.new.as_str()))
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

struct MovesToAudit<'a> {
    moves: &'a [BranchMove],
    /// The commit at which the branch was before the first of the moves.
    start: &'a str,
}

/// Returns the moves after the branch first reached `since`. `accepted` has `since` and its ancestors.
fn moves_since<'a>(
    graph: &CommitGraph,
    moves: &'a [BranchMove],
    since: &'a str,
    accepted: &HashSet<&str>,
) -> MovesToAudit<'a> {
    for (index, step) in moves.iter().enumerate().filter(|(_, it)| it.kind != MoveKind::OpenRollback) {
        if step.base() == Some(since) {
            return MovesToAudit { moves: &moves[index..], start: since };
        } else if step.view.new == since {
            return MovesToAudit { moves: &moves[index + 1..], start: since };
        }
    }
    // No move begins or ends exactly at `since`. Continue after the last move that ends at an accepted commit.
    let last_accepted =
        moves.iter().rposition(|step| step.kind != MoveKind::OpenRollback && accepted.contains(step.view.new.as_str()));
    let later = &moves[last_accepted.map_or(0, |it| it + 1)..];
    // The next move may add several commits. If `since` is one of them, the audit begins at that move's base.
    let base = later.first().and_then(|next| {
        let base = next.base()?;
        let mut seen = HashSet::new();
        graph.visit(base, &mut seen);
        let added = graph.visit(&next.view.new, &mut seen);
        added.iter().any(|it| it.commit == since).then_some(base)
    });
    MovesToAudit { moves: later, start: base.unwrap_or(since) }
}

/// Applies the three rules of this module, and writes the moves, the problems, the unproven commits and the verdict
/// into `answer`. The caller has set `answer.head`, and may have set `answer.since`.
pub(super) fn compare(graph: &CommitGraph, moves: &[BranchMove], answer: &mut AuditedBranch) {
    // A landing says how many changes came before it, which reveals missing receipts. An adoption does not. So the
    // moves may begin with an adoption only if the auditor has chosen `since`.
    let first_decided = moves.iter().find(|it| it.base().is_some());
    if answer.since.is_none() && first_decided.is_some_and(|it| it.kind == MoveKind::Adoption) {
        answer.problems.push("receipts are missing before the first adoption".to_owned());
    }
    let since =
        answer.since.take().unwrap_or_else(|| moves.iter().find_map(BranchMove::base).unwrap_or_default().to_owned());
    let mut seen = HashSet::new();
    graph.visit(&since, &mut seen);
    let MovesToAudit { moves, start: mut tip } = moves_since(graph, moves, &since, &seen);
    let moved_back =
        BTreeSet::from_iter(moves.iter().filter(|it| it.kind == MoveKind::MoveBack).map(|it| &it.view.intent));
    let gap = |from: &str, to: &str| {
        let [from, to] = [from, to].map(|id| if id.is_empty() { "no commit" } else { id });
        format!("no receipt proves the move from {from} to {to}")
    };
    for step in moves {
        let mut view = AuditedMove { kind: step.word().to_owned(), ..step.view.clone() };
        let old = step.view.old.as_str();
        let new = step.view.new.as_str();
        let (from, to) = match &step.kind {
            MoveKind::OpenRollback => (tip, tip),
            // The branch is already at the rollback's target: the landing never moved it, or was undone before.
            MoveKind::MoveBack | MoveKind::Revert { .. } if new == tip => (tip, tip),
            // Only the gate's report names the revert commit, so check its files. If they are wrong, report a gap
            // below.
            MoveKind::Revert { restored } => (graph.parent_of_revert(&step.view, restored).unwrap_or(new), new),
            MoveKind::Landing { base } => (base.as_str(), new),
            MoveKind::Adoption | MoveKind::MoveBack => (old, new),
        };
        let creates_branch = tip.is_empty() && old.is_empty();
        if from != tip && !creates_branch {
            answer.problems.push(gap(tip, from));
        }
        // A revert that adds no commit is wrong, unless the landed commit already has the files to restore.
        if matches!(&step.kind, MoveKind::Revert { restored } if new == old && graph.tree(new) != graph.tree(restored))
        {
            answer.problems.push(format!("the rollback of {old} has left that commit at the head"));
        }
        if step.kind == MoveKind::OpenRollback && view.closed_by.is_none() {
            answer.problems.push(format!(
                "the rollback of {old} is open: run redlatch land --revert {}, or accept a later commit with --since",
                view.intent
            ));
        }
        let adds_commits =
            !matches!(step.kind, MoveKind::OpenRollback | MoveKind::MoveBack) && !moved_back.contains(&view.intent);
        if adds_commits {
            // Unseen commits up to `from` have no proof. The further commits up to `to` belong to this move.
            answer.unproven.extend(graph.visit(from, &mut seen));
            view.commits = graph.visit(to, &mut seen);
        }
        answer.problems.extend_from_slice(&step.problems);
        answer.moves.push(view);
        tip = to;
    }
    if tip != answer.head {
        let cause =
            if tip.is_empty() || graph.has(tip) { "" } else { ": the clone is behind, or the branch was moved back" };
        answer.problems.push(gap(tip, &answer.head) + cause);
    }
    answer.unproven.extend(graph.visit(&answer.head, &mut seen));
    answer.proven = answer.unproven.is_empty() && answer.problems.is_empty();
    answer.since = Some(since).filter(|it| !it.is_empty());
}
