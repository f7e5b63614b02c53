//! Renders named checks, blocks and the notes of a landing, for the summary that persons read before they decide.
//!
//! A *term* is one line of that summary: a name and a value. Persons sign the text, so the wording of a line must not
//! change.

use redlatch_types::endpoint::as_typed;
use redlatch_types::limits::NOTE_LEVEL;
use redlatch_types::records::{BlockReceipt, CheckOptions, CheckRule, CheckTerms, Intent, NoteKind, RepositoryBlock};

use super::terms::{Term, list, term};

/// The name of a setup without hosts below feature level 12, where a runner could give it the host's network.
const SETUP_WITH_NETWORK: &str = "  setup, with the network";
const SETUP: &str = "  setup";
const SETUP_HOSTS: &str = "  setup may reach";

/// Words the terms for an intent of this feature level. From level 12 on, they say that a setup without hosts reaches
/// no host. Earlier intents keep the text that their approvals cover.
pub(super) fn at_level(terms: Vec<Term>, feature_level: Option<u64>) -> Vec<Term> {
    if feature_level.is_none_or(|it| it < NOTE_LEVEL) {
        return terms;
    }
    let reword = |(name, value): Term| match name {
        SETUP_WITH_NETWORK => vec![(SETUP, value), reach_term(SETUP_HOSTS, "no host")],
        _ => vec![(name, value)],
    };
    terms.into_iter().flat_map(reword).collect()
}

fn reach_term(name: &'static str, hosts: &str) -> Term {
    term(name, format!("{hosts} (any host on a runner with network = true)"))
}

/// The terms of one named check.
pub(super) fn check(it: &CheckRule) -> Vec<Term> {
    let CheckRule {
        repository,
        name,
        ref_prefixes,
        command,
        time_limit_seconds,
        runners,
        defining_paths,
        options,
        terms,
    } = it;
    let mut shown = vec![
        term("check", format!("{name} in {repository}")),
        term("  for refs", list(ref_prefixes)),
        term("  command", command),
        term("  seconds", time_limit_seconds),
        term("  runners", list(runners)),
        term("  defined by", list(defining_paths)),
    ];
    shown.extend(check_terms(terms));
    let CheckOptions { protection, tries, allows_overlay } = *options;
    if it.reads_sources() {
        shown.push(term("  protection", format!("{protection}: {}", protection.meaning())));
    }
    shown.extend(tries.map(|tries| term("  tries", format!("{tries} for each tree; persons decide a later pass"))));
    shown.extend(allows_overlay.then(|| term("  checkout", "an overlay, if the runner can mount one")));
    shown
}

/// The lines about the redefined checks of a landing, and about its notes.
pub(super) fn notes(intent: &Intent) -> Vec<Term> {
    // A redefined check gets a bare line only if no note explains the redefinition.
    let unexplained = intent.redefined_checks.iter().filter(|it| !intent.has_note(it.as_str(), NoteKind::Redefined));
    let mut lines = Vec::from_iter(unexplained.map(|it| term(NoteKind::Redefined.label(), it)));
    let Some(statements) = intent.only_old_tests() else {
        lines.extend(intent.notes().into_iter().map(|(name, it)| term(it.kind.label(), format!("{name}: {it}"))));
        return lines;
    };
    for (name, tests) in statements {
        lines.extend(tests.reasons().into_iter().map(|it| term(NoteKind::Weakened.label(), format!("{name}: {it}"))));
    }
    lines
}

/// Whether a landing has a warning in a note. A note about owners does not count. The statements from below feature
/// level 11 do not count either, because their summaries must stay as they are.
pub(super) fn has_warning(intent: &Intent) -> bool {
    intent.only_old_tests().is_none()
        && intent.notes().iter().any(|(_, it)| it.kind.is_warning() && it.kind != NoteKind::Owners)
}

fn check_terms(it: &CheckTerms) -> Vec<Term> {
    let CheckTerms {
        setup,
        dependency_paths,
        test_paths,
        old_tests_may_change,
        needs_lfs,
        ci,
        hosts,
        setup_hosts,
        exempt_paths,
        cannot_fail,
    } = it;
    let paths_term = |name, paths: &Vec<_>| (!paths.is_empty()).then(|| term(name, list(paths)));
    let hosts_term = |name, hosts: &Vec<_>| (!hosts.is_empty()).then(|| reach_term(name, &list(&as_typed(hosts))));
    let setup_label = if setup_hosts.is_empty() { SETUP_WITH_NETWORK } else { SETUP };
    let terms = [
        hosts_term("  command may reach", hosts),
        ci.as_ref().map(|it| term("  passes by", it)),
        setup.as_ref().map(|it| term(setup_label, it)),
        hosts_term(SETUP_HOSTS, setup_hosts),
        paths_term("  setup cached by", dependency_paths),
        paths_term("  tests", test_paths),
        paths_term("  may change untested", exempt_paths),
        cannot_fail.then(|| term("  cannot fail", "it counts as having tested no file")),
        old_tests_may_change.then(|| term("  old tests", "may change without persons, if the commit passes them")),
        needs_lfs.then(|| term("  Git LFS files", "have their content")),
    ];
    terms.into_iter().flatten().collect()
}

pub(super) fn block(it: &RepositoryBlock) -> Vec<Term> {
    let RepositoryBlock { name, branch, paths, checks, boundary_version, contract_version, risk } = it;
    let mut terms = vec![
        term("block", format!("{name} in {}", branch.repository)),
        term("  paths", list(paths)),
        term("  receipts kept for", &branch.reference),
        term("  boundary version", boundary_version),
        term("  contract version", contract_version),
    ];
    terms.extend(risk.map(|it| term("  risk of its cases", it)));
    terms.extend(checks.iter().flat_map(check));
    terms
}

/// One line about a block that a landing touches: the block's versions, and the checks that have passed.
pub(super) fn block_receipt(BlockReceipt { scope, checks }: &BlockReceipt) -> String {
    let passed = Vec::from_iter(checks.iter().map(|(name, _)| name));
    format!(
        "{}, boundary {}, contract {}; passed: {}",
        scope.name,
        scope.boundary_version,
        scope.contract_version,
        list(&passed)
    )
}
