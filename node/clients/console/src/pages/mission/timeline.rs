//! The table of steps and the timeline of events on a mission's page, each with its evidence. Also finds the ranges of
//! commits that the mission has landed, for the page's diff.

use maud::{Html, html};
use redlatch_client::mission::show::position;
use redlatch_client::mission::timeline::{EventEvidence, Timeline};
use redlatch_types::MissionNumber;
use redlatch_types::records::{GateVerdict, MissionChange, RELEASES};

use crate::ConsoleContext;
use crate::change::{self, compare::CommitRange};
use crate::html::{plain, quoted, quoted_title, short_id, table, time};
use crate::pages::actions::{branch, state_badge};

/// The table of the mission's steps, followed by its branches (extra steps). Each row shows the step's latest evidence,
/// or how the step must be proven if it has no evidence.
pub(super) fn steps(timeline: &Timeline) -> Html {
    let report = &timeline.report;
    let rows = (1..).zip(report.steps.iter().chain(&report.branches)).map(|(number, step)| {
        let latest = timeline.entries.iter().rfind(|entry| entry.step == Some(number));
        let claim = html! {
            (quoted(&step.claim))
            @if let Some(task) = &step.task { " " (quoted_title(task)) }
            span.about { (position(step)) " · " (plain(step.kind.as_ref().unwrap_or(&step.phase))) }
        };
        let is_promotion = step.method == "landing" && step.target.starts_with(RELEASES);
        let proof = match latest.and_then(|entry| entry.evidence.as_ref()) {
            Some(found) => evidence(found),
            None => html! {
                @if is_promotion { "promotion to " } @else { (step.method) " of " }
                code { (plain(&step.target)) }
            },
        };
        [claim, state_badge(&step.state), proof]
    });
    html! {
        section #steps {
            h2 { "Steps" } (table(["Claim", "State", "Proof"], rows))
            @if let Some(notes) = &report.received { p { "Notes of an earlier mission: " (quoted(notes)) } }
        }
    }
}

pub(super) fn events(context: &ConsoleContext, number: MissionNumber, timeline: &Timeline) -> Html {
    let history = context.history.read();
    let times = history.index.missions.get(&number.0).map_or(&[][..], |it| &it.times);
    // Number the events before filtering them, because `times` has an element for every event.
    let events = timeline.entries.iter().zip(&timeline.report.events).enumerate();
    let events = events.filter(|(_, (_, event))| !event.is_reservation());
    let events = events.filter(|(_, (entry, _))| !matches!(entry.change, MissionChange::Advanced { .. }));
    html! {
        section #timeline {
            h2 { "Timeline" }
            ol.timeline {
                @for (index, (entry, event)) in events {
                    li {
                        span.quiet { @if let Some(at) = times.get(index) { (time(*at)) } }
                        div {
                            (state_badge(&event.change)) " "
                            @if let Some(step) = entry.step { "step " (step) " " }
                            @if event.by != "journal" { "by " strong { (plain(&event.by)) } " " }
                            @match (&entry.evidence, &entry.change) {
                                (Some(it), MissionChange::Run { .. }) => { (quoted(&event.note)) (evidence(it)) },
                                (Some(it), _) => (evidence(it)),
                                (_, MissionChange::ProofVoided(it)) => a href={ "/intents/" (it) } { "intent " (short_id(it)) },
                                (_, MissionChange::Repeated { .. } | MissionChange::Distrusted(_)) => (plain(&event.note)),
                                _ if event.note.is_empty() => {}
                                _ => (quoted(&event.note)),
                            }
                        }
                    }
                }
            }
            p.quiet { "A node reports these events. " code { "redlatch mission export" } " proves them after the end." }
        }
    }
}

fn evidence(evidence: &EventEvidence) -> Html {
    match evidence {
        EventEvidence::Landing { digest, intent } => html! {
            @if let Some(land) = intent.payload.land() {
                a href={ "/intents/" (digest) } { "commit " (short_id(hex::encode(&land.new.0))) } " on " (branch(land.resource.reference.as_str()))
            } @else {
                a href={ "/intents/" (digest) } { "promotion" } " to " code { (plain(intent.payload.resource())) }
            }
        },
        EventEvidence::Log { repository, base, digest } => change::log(repository, base, digest, html! { "Stored" }),
        EventEvidence::Readback(readback) => {
            html! { "read " (quoted(readback.result.as_str())) " from " code { (plain(&readback.resolved_target)) } }
        }
        EventEvidence::Command { repository, commit, receipt } => {
            let found = &receipt.verdict_and_findings;
            // Show findings only for a command that has not passed. Leave out the finding that ends with the log's
            // digest, because it only says how to get the log.
            let failures = found.findings.iter().filter(|finding| {
                found.verdict != GateVerdict::Passed && !finding.as_str().ends_with(&found.log_digest.to_string())
            });
            change::log(
                repository,
                commit.as_deref().unwrap_or_default(),
                &found.log_digest,
                html! {
                    code { (plain(&receipt.command)) } " " (found.verdict)
                    @if let Some(commit) = commit { " on " (short_id(commit)) }
                    @for it in failures { " " (quoted(it.as_str())) }
                },
            )
        }
    }
}

/// The commits of one landing, or of several consecutive landings.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LandedRange {
    pub(super) range: CommitRange,
    /// Whether a stop has voided it.
    pub(super) is_voided: bool,
}

/// One range for each landing.
pub(super) fn landings(timeline: &Timeline) -> impl Iterator<Item = LandedRange> {
    timeline.entries.iter().filter_map(|entry| {
        let Some(EventEvidence::Landing { digest, intent }) = &entry.evidence else {
            return None;
        };
        let is_voided = timeline.entries.iter().any(|other| other.change == MissionChange::ProofVoided(*digest));
        Some(LandedRange { range: CommitRange::of_intent(intent)?, is_voided })
    })
}

/// Joins landings into one range if the later landing starts at the commit where the earlier landing ends. So no range
/// includes the work of others. A voided landing is joined only with other voided landings.
pub(super) fn join_ranges(landings: impl Iterator<Item = LandedRange>) -> Vec<LandedRange> {
    let mut ranges: Vec<LandedRange> = Vec::new();
    for next in landings {
        let preceding = ranges.iter_mut().rfind(|earlier| {
            earlier.range.branch == next.range.branch
                && earlier.range.new == next.range.old
                && earlier.is_voided == next.is_voided
        });
        match preceding {
            Some(earlier) => earlier.range.new = next.range.new,
            None => ranges.push(next),
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use redlatch_types::Bytes;
    use redlatch_types::records::{GitRef, Text};

    use super::*;

    #[test]
    fn the_whole_diff_leaves_out_the_work_of_others_and_keeps_undone_work_apart() {
        let range = |(repository, old, new, is_voided): (&str, u8, u8, bool)| {
            let branch = GitRef { repository: redlatch_kit::id(repository), reference: Text::default() };
            LandedRange { range: CommitRange { branch, old: Bytes(vec![old]), new: Bytes(vec![new]) }, is_voided }
        };
        let landed =
            [("a", 1, 2, false), ("b", 2, 9, false), ("a", 2, 8, true), ("a", 2, 3, false), ("a", 4, 5, false)];
        let joined = [("a", 1, 3, false), landed[1], landed[2], landed[4]];
        assert_eq!(join_ranges(landed.into_iter().map(range)), joined.map(range));
    }
}
