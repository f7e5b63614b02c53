//! Renders named checks, blocks and the notes of a landing, for the summary that persons read before they decide.
//!
//! Persons sign the text, so the wording of a line must not change.

use redlatch_types::endpoint::as_typed;
use redlatch_types::limits::NOTE_LEVEL;
use redlatch_types::records::{BlockReceipt, CheckOptions, CheckRule, CheckTerms, Intent, NoteKind, RepositoryBlock};

use crate::summary::records::{SummaryLine, line, list};

/// The name of a setup without hosts below feature level 12, where a runner could give it the host's network.
const SETUP_WITH_NETWORK: &str = "  setup, with the network";
const SETUP: &str = "  setup";
const SETUP_HOSTS: &str = "  setup may reach";

/// Words the lines for an intent of this feature level. From level 12 on, they say that a setup without hosts reaches
/// no host. Earlier intents keep the text that their approvals cover.
pub(crate) fn at_level(lines: Vec<SummaryLine>, feature_level: Option<u64>) -> Vec<SummaryLine> {
    if feature_level.is_none_or(|it| it < NOTE_LEVEL) {
        return lines;
    }
    let reword = |(name, value): SummaryLine| match name {
        SETUP_WITH_NETWORK => vec![(SETUP, value), network_line(SETUP_HOSTS, "no host")],
        _ => vec![(name, value)],
    };
    lines.into_iter().flat_map(reword).collect()
}

fn network_line(name: &'static str, hosts: &str) -> SummaryLine {
    line(name, format!("{hosts} (any host on a runner with network = true)"))
}

/// The lines of one named check.
pub(crate) fn check(rule: &CheckRule) -> Vec<SummaryLine> {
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
    } = rule;
    let mut shown = vec![
        line("check", format!("{name} in {repository}")),
        line("  for refs", list(ref_prefixes)),
        line("  command", command),
        line("  seconds", time_limit_seconds),
        line("  runners", list(runners)),
        line("  defined by", list(defining_paths)),
    ];
    shown.extend(terms_lines(terms));
    let CheckOptions { protection, tries, allows_overlay } = *options;
    if rule.reads_sources() {
        shown.push(line("  protection", format!("{protection}: {}", protection.meaning())));
    }
    shown.extend(tries.map(|tries| line("  tries", format!("{tries} for each tree; persons decide a later pass"))));
    shown.extend(allows_overlay.then(|| line("  checkout", "an overlay, if the runner can mount one")));
    shown
}

/// The lines about the redefined checks of a landing, and about its notes.
pub(crate) fn notes(intent: &Intent) -> Vec<SummaryLine> {
    // A redefined check gets a bare line only if no note explains the redefinition.
    let unexplained =
        intent.redefined_checks.iter().filter(|check| !intent.has_note(check.as_str(), NoteKind::Redefined));
    let mut lines = Vec::from_iter(unexplained.map(|check| line(NoteKind::Redefined.label(), check)));
    let Some(statements) = intent.only_old_tests() else {
        lines.extend(intent.notes().into_iter().map(|(name, note)| line(note.kind.label(), format!("{name}: {note}"))));
        return lines;
    };
    for (name, tests) in statements {
        lines.extend(
            tests.reasons().into_iter().map(|reason| line(NoteKind::Weakened.label(), format!("{name}: {reason}"))),
        );
    }
    lines
}

/// Whether a landing has a warning in a note. A note about owners does not count. The statements from below feature
/// level 11 do not count either, because their summaries must stay as they are.
pub(crate) fn has_warning(intent: &Intent) -> bool {
    intent.only_old_tests().is_none()
        && intent.notes().iter().any(|(_, note)| note.kind.is_warning() && note.kind != NoteKind::Owners)
}

fn terms_lines(terms: &CheckTerms) -> Vec<SummaryLine> {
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
    } = terms;
    let paths_line = |name, paths: &Vec<_>| (!paths.is_empty()).then(|| line(name, list(paths)));
    let hosts_line = |name, hosts: &Vec<_>| (!hosts.is_empty()).then(|| network_line(name, &list(&as_typed(hosts))));
    let setup_label = if setup_hosts.is_empty() { SETUP_WITH_NETWORK } else { SETUP };
    let lines = [
        hosts_line("  command may reach", hosts),
        ci.as_ref().map(|it| line("  passes by", it)),
        setup.as_ref().map(|it| line(setup_label, it)),
        hosts_line(SETUP_HOSTS, setup_hosts),
        paths_line("  setup cached by", dependency_paths),
        paths_line("  tests", test_paths),
        paths_line("  may change untested", exempt_paths),
        cannot_fail.then(|| line("  cannot fail", "it counts as having tested no file")),
        old_tests_may_change.then(|| line("  old tests", "may change without persons, if the commit passes them")),
        needs_lfs.then(|| line("  Git LFS files", "have their content")),
    ];
    lines.into_iter().flatten().collect()
}

pub(crate) fn block(block: &RepositoryBlock) -> Vec<SummaryLine> {
    let RepositoryBlock { name, branch, paths, checks, boundary_version, contract_version, risk } = block;
    let mut lines = vec![
        line("block", format!("{name} in {}", branch.repository)),
        line("  paths", list(paths)),
        line("  receipts kept for", &branch.reference),
        line("  boundary version", boundary_version),
        line("  contract version", contract_version),
    ];
    lines.extend(risk.map(|it| line("  risk of its cases", it)));
    lines.extend(checks.iter().flat_map(check));
    lines
}

/// One line about a block that a landing touches: the block's versions, and the checks that have passed.
pub(crate) fn block_receipt(BlockReceipt { scope, checks }: &BlockReceipt) -> String {
    let passed = Vec::from_iter(checks.iter().map(|(name, _)| name));
    format!(
        "{}, boundary {}, contract {}; passed: {}",
        scope.name,
        scope.boundary_version,
        scope.contract_version,
        list(&passed)
    )
}
