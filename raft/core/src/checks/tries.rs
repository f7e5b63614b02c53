//! The tries of a check count for each tree. So neither a new request nor an amended commit gets more of them.

use redlatch_types::limits::TRIED_TREES_MAX;
use redlatch_types::records::{GateReceiptV1, LandingNote, NoteKind};
use redlatch_types::{Canonical, Digest};

use super::CheckResult;
use crate::authority::Authority;
use crate::authority::checks::TriedTree;
use crate::planted::Bug;

/// How many failed tries a landing lists.
const LISTED_MAX: usize = 8;

/// Counts a result of a check that has this many tries, and adds to the result what the earlier tries mean for it.
/// An outage is no try: its receipt names no tree.
/// The result only serves `?`: `None` is no failure.
pub(super) fn count(state: &mut Authority, receipt: &GateReceiptV1, tries: u8, result: &mut CheckResult) -> Option<()> {
    let checked = receipt.check_optional.as_ref()?;
    let key = Digest::of_parts(&[&checked.definition_digest.0, &receipt.evidence_refs.first()?.0]);
    let log = receipt.verdict_and_findings.log_digest;
    let mut tried = take(state, key);
    if result.has_passed {
        repeat_warning(state, Digest::of_parts(&[&key.0, &checked.base_commit.0]), log, result);
        if tried.failures >= tries.into() {
            let text = format!("it has passed only in try {}, but persons allow {tries}", tried.failures + 1);
            result.notes.push(LandingNote::new(NoteKind::Retried, &text, None));
        }
        result.notes.extend(tried.failed_logs.iter().copied().map(LandingNote::failed_try));
    } else {
        tried.failures += 1;
        tried.failed_logs.push(log);
        tried.failed_logs.truncate(LISTED_MAX);
        result.has_try_left = tried.failures < tries.into();
    }
    put_back(state, tried);
    Some(())
}

/// Remembers the first pass that has weakened the tests, and names it in each later pass that says something else.
fn repeat_warning(state: &mut Authority, key: Digest, log: Digest, result: &mut CheckResult) {
    let mut tried = take(state, key);
    let weakenings = result.notes.iter().filter(|it| it.kind == NoteKind::Weakened);
    let sentences = Vec::from_iter(weakenings.map(|it| it.text.clone()));
    let digest = Digest::of(&sentences.to_canonical());
    match tried.warned {
        Some((earlier, log)) if earlier != digest => {
            let text = "an earlier try on the same files has passed only with a warning";
            result.notes.push(LandingNote::new(NoteKind::Retried, text, Some(log)));
        }
        None if !sentences.is_empty() => tried.warned = Some((digest, log)),
        Some(_) | None => {}
    }
    put_back(state, tried);
}

/// Removes the record of a tree from the state, or starts an empty one.
fn take(state: &mut Authority, key: Digest) -> TriedTree {
    let known = state.tried_trees.iter().position(|it| it.key == key).map(|it| state.tried_trees.remove(it));
    let known = known.filter(|_| !Bug::TriesAreForgotten.planted());
    known.unwrap_or(TriedTree { key, failures: 0, failed_logs: Vec::new(), warned: None })
}

/// Stores the record as the newest, unless it is empty. Drops the oldest one beyond the limit.
fn put_back(state: &mut Authority, tried: TriedTree) {
    if tried.failures > 0 || tried.warned.is_some() {
        state.tried_trees.push(tried);
    }
    if state.tried_trees.len() > TRIED_TREES_MAX {
        state.tried_trees.remove(0);
    }
}
