//! Counts the tries of a check, whenever the journal stores a runner's result.
//!
//! The journal counts the tries for each git tree, so neither a new request nor an amended commit message gets more. A
//! pass after the allowed tries gets a note, and then persons decide the landing. Unless persons have set a number, a
//! check has one try, and a second one if only flaky tests have failed.

use redlatch_types::limits::TRIED_TREES_MAX;
use redlatch_types::records::{GateReceipt, LandingNote, NoteKind};
use redlatch_types::{Canonical, Digest};

use super::CheckResult;
use super::state::TriedTree;
use crate::authority::Authority;
use crate::planted::Bug;

/// How many failed tries a landing lists.
const LISTED_FAILURES_MAX: usize = 8;

/// Counts one result of a check. `tries` is the number that persons have set. A passed `result` gets notes about the
/// earlier tries, and a failed `result` is told whether a try is left. An outage is no try: its receipt names no tree.
///
/// The return type only allows early returns with `?`. `None` is not a failure.
pub(super) fn count(
    state: &mut Authority,
    receipt: &GateReceipt,
    tries: Option<u8>,
    result: &mut CheckResult,
) -> Option<()> {
    let details = receipt.check.as_ref()?;
    // The first of the `evidence_refs` is the digest of the tree.
    let key = Digest::of_parts(&[&details.definition_digest.0, &receipt.evidence_refs.first()?.0]);
    let log = receipt.verdict_and_findings.log_digest;
    let mut tried = take(state, key);
    if tried.failures == 0 {
        tried.is_flaky = receipt.is_flaky() && !result.has_passed;
    }
    let allowed = tries.map_or(1 + u64::from(tried.is_flaky), u64::from);
    if result.has_passed {
        let key_with_base = Digest::of_parts(&[&key.0, &details.base_commit.0]);
        repeat_warning(state, key_with_base, log, result);
        if tried.failures >= allowed {
            let why = match tries {
                Some(tries) => format!("persons allow {tries}"),
                None if tried.is_flaky => "flaky tests get only one more try".to_owned(),
                None => "its failure was not only that of flaky tests".to_owned(),
            };
            let text = format!("it has passed only in try {}, but {why}", tried.failures + 1);
            result.notes.push(LandingNote::new(NoteKind::Retried, &text, None));
        }
        result.notes.extend(tried.failed_logs.iter().copied().map(LandingNote::failed_try));
    } else {
        tried.failures += 1;
        tried.failed_logs.push(log);
        tried.failed_logs.truncate(LISTED_FAILURES_MAX);
        result.has_try_left = tried.failures < allowed;
    }
    put_back(state, tried);
    Some(())
}

/// Remembers the first pass that warns of weakened tests. If a later pass on the same tree and base has other warnings,
/// or no warning, its `result` gets a note that points to the log of that first pass.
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

/// Removes the record of a tree from the state and returns it. Returns an empty record if the state has none.
fn take(state: &mut Authority, key: Digest) -> TriedTree {
    let stored = state.tried_trees.iter().position(|it| it.key == key).map(|it| state.tried_trees.remove(it));
    let stored = stored.filter(|_| !Bug::TriesAreForgotten.planted());
    stored.unwrap_or(TriedTree { key, failures: 0, failed_logs: Vec::new(), warned: None, is_flaky: false })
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
