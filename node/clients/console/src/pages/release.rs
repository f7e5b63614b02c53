//! The tests, the review and the files of a release, for the pages of its mission and of its promotions.

use maud::{Html, html};
use redlatch_client::Failure;
use redlatch_client::answer::{ReleaseManifest, ReleaseReport, ReleaseResult};
use redlatch_journal::evidence::ReleaseTestState;

use super::actions::state_badge;
use crate::change;
use crate::html::{Tone, badge, list, plain, problem, quoted, short_id, spaced, table};

/// The section with all results, as a node reports them. Empty if `report` is `None`, which means that there is no
/// release.
pub(super) fn results(report: Option<&Result<ReleaseReport, Failure>>) -> Html {
    html! {
        @if let Some(report) = report {
            section #release {
                h2 { "Release gates and review" }
                @match report {
                    Ok(it) => { (test_table(it)) (files(&it.manifest)) p { "Built by " (plain(it.builders())) "." } }
                    Err(failure) => div data-unread { (problem(failure)) },
                }
            }
        }
    }
}

/// What speaks against the release: each test or review that has failed, and those that are not required and so never
/// run.
pub(super) fn concerns(report: &ReleaseReport) -> Vec<Html> {
    let results = || report.gates.iter().chain([&report.review]);
    let failed = results().filter(|test| test.state == ReleaseTestState::Failed.word());
    let failed = failed
        .map(|test| html! { strong { (plain(&test.name)) } " has failed, so this candidate cannot be promoted." });
    let skipped = list(results().filter(|it| !it.is_required).map(|it| &it.name));
    let skipped = (!skipped.is_empty()).then(|| html! { "Not required, and not run: " strong { (skipped) } "." });
    failed.chain(skipped).collect()
}

fn test_table(report: &ReleaseReport) -> Html {
    let results = report.gates.iter().chain([&report.review]);
    let rows = results.map(|it| test_row(it, &report.manifest));
    let final_gate_row = [
        html! { strong { (plain(&report.final_gate)) } span.about { "needs every release gate, and both channels" } },
        if report.is_final_gate_claimed { badge(Tone::Good, "claimed") } else { badge(Tone::Plain, "not claimed") },
        html! { "in " @if report.channels.is_empty() { "no channel" } @else { (list(&report.channels)) } },
    ];
    html! { div #gates { (table(["Gate", "Result", "Details"], rows.chain([final_gate_row]))) } }
}

/// The table row of one release test or of the review: its name, its state, and its log and findings.
fn test_row(test: &ReleaseResult, manifest: &ReleaseManifest) -> [Html; 3] {
    let by = html! { @if test.by.is_some() { "by " (plain(test.signer())) } };
    let log = test.log_digest.as_ref().and_then(|it| it.parse().ok());
    [
        html! { strong { (plain(&test.name)) } },
        html! { (state_badge(&test.state)) @if !test.is_required { span.about { "not required" } } },
        html! {
            @match (manifest.repository.parse(), log) {
                (Ok(repository), Some(log)) => (change::log(&repository, &manifest.commit, &log, by)),
                _ => (by),
            }
            @for text in [&test.about].into_iter().chain(&test.findings).filter(|it| !it.is_empty()) { div.finding { (quoted(text)) } }
        },
    ]
}

fn files(manifest: &ReleaseManifest) -> Html {
    let rows = manifest.files.iter().map(|file| {
        [
            html! { code { (plain(&file.name)) } },
            html! { (spaced(&file.kind)) },
            html! { (file.bytes) },
            short_id(&file.sha256),
        ]
    });
    html! {
        h2 { "Files" }
        p.byline { "Manifest " (short_id(&manifest.digest)) " · commit " (short_id(&manifest.commit)) " in " strong { (plain(&manifest.repository)) } }
        (table(["File", "Kind", "Bytes", "SHA-256"], rows))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tells_passed_failed_and_not_run_apart() {
        let gate = |name, state| json!({ "name": name, "state": state, "is_required": name != "g3", "about": "<b>", "findings": ["<b>"] });
        let report = json!({
            "mission": "m1", "state": "open", "channels": [], "final_gate": "g10", "is_final_gate_claimed": false,
            "manifest": { "digest": "", "name": "app", "version": "1", "repository": "app", "commit": "", "files": [] },
            "gates": [gate("g1", "passed"), gate("g2", "failed"), gate("g3", "not_run")], "review": gate("review", "not_run"),
        });
        let report = serde_json::from_value(report).unwrap();
        let page = test_table(&report).into_string();
        let parts = [">passed<", ">failed<", ">not run<", ">not claimed<", "<b>"];
        assert_eq!(parts.map(|it| page.matches(it).count()), [1, 1, 2, 1, 0]);
        let [failed, skipped] = concerns(&report).try_into().unwrap();
        assert!(failed.into_string().contains(">g2<") && skipped.into_string().contains(">g3<"));
    }
}
