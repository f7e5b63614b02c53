//! The part of an intent's page that concerns track records: the verdicts of reviewers, and the form with which a
//! person marks the action as wrong.
//!
//! A reviewer records only the hash of its verdict before any person answers, and reveals the verdict after the
//! decision. So the verdict cannot influence the persons with whose decision it is compared.

use maud::{Html, html};
use redlatch_types::SubjectId;
use redlatch_types::records::ReviewVerdict;

use crate::history::index::ActionRow;
use crate::html::{Tone, badge, plain, quoted, row, short_id};

/// The row with the reviewers' verdicts, or nothing if there is nothing to show. `expected` are the reviewers that can
/// still seal a verdict. A sealed verdict stays hidden while the intent is undecided, even if a node has sent it.
pub(super) fn verdicts(action: &ActionRow, expected: &[&SubjectId], is_undecided: bool) -> Html {
    let verdict_badge = |verdict: ReviewVerdict| {
        badge(if verdict == ReviewVerdict::Approve { Tone::Good } else { Tone::Bad }, verdict.word())
    };
    let lines = html! {
        @if let Some(review) = &action.run_verdict {
            div {
                strong { (plain(&review.reviewer)) } " " (verdict_badge(review.answer.verdict)) " on the run's commit " (short_id(hex::encode(&review.commit.0)))
                @for text in review.answer.summary.as_str().lines().chain(review.answer.findings.iter().map(|it| it.as_str())) {
                    @if !text.is_empty() { div.finding { (quoted(text)) } }
                }
            }
        }
        @for (reviewer, verdict) in &action.verdicts {
            div {
                strong { (plain(reviewer)) } " "
                @match verdict.as_ref().filter(|_| !is_undecided) {
                    Some((it, summary)) => { (verdict_badge(*it)) " " (quoted(summary)) }
                    None => { (badge(Tone::Plain, "sealed")) " Only the reviewer knows its verdict, and shows it after the decision." }
                }
            }
        }
        @for reviewer in expected.iter().filter(|reviewer| !action.verdicts.contains_key(**reviewer)) {
            div { strong { (plain(reviewer)) } " has sealed no verdict yet. If you answer now, this landing is no case for that reviewer." }
        }
    };
    html! { @if !crate::html::to_text(&lines).is_empty() { (row("Reviewers", lines)) } }
}

/// The form with which a person records an error of `agent`.
pub(super) fn error_form(action: &ActionRow, agent: &SubjectId) -> Html {
    row(
        "An error?",
        html! {
            details #mark {
                summary { span.link { "Mark it as wrong" } }
                form data-propose={ "/intents/" (action.intent) "/wrong" } {
                    p {
                        "This records an error of " strong { (plain(agent)) } ", and of each reviewer that has approved it, unless it is older than the evidence rule or the agent's last demotion. "
                        "Too many errors stop an agent of tier A3 or above, and lower its tier. A mark undoes nothing, and cannot be taken back."
                    }
                    label { "What was wrong?" input #cause type="text" required maxlength="500" autocomplete="off"; }
                    button #propose type="submit" { "Record the error" }
                }
            }
        },
    )
}

#[cfg(test)]
mod tests {
    use redlatch_kit::{MAIN, World, id, work_contract};
    use redlatch_types::records::RunPhase;

    use super::*;
    use crate::history::index::HistoryIndex;

    #[test]
    fn all_verdicts_look_the_same_until_the_decision() {
        let mut world = World::new();
        let digest = world.freeze_landing(MAIN, 0, 1);
        let shown = |verdict: Option<ReviewVerdict>, is_undecided| {
            let mut action = ActionRow::new(digest, 0, &world.intent(digest), 0);
            action.verdicts.insert(id("rita"), verdict.map(|it| (it, "<b>".to_owned())));
            verdicts(&action, &[], is_undecided).into_string()
        };
        for &verdict in ReviewVerdict::ALL {
            assert_eq!(shown(Some(verdict), true), shown(None, true));
            let later = shown(Some(verdict), false);
            assert!(later.contains(verdict.word()) && later.contains("&lt;b&gt;"));
        }
    }

    #[test]
    fn the_landing_of_a_run_shows_its_reviewers_verdict_before_the_decision() {
        let (mut world, mut index) = (World::with_work(work_contract(|_| {})), HistoryIndex::default());
        world.run_until(RunPhase::MergeWait);
        let landing = world.freeze_run().unwrap();
        (0..).zip(&world.events).for_each(|(position, event)| index.apply(position, event));
        let shown = verdicts(index.action(&landing).unwrap(), &[], true).into_string();
        assert!([">reviewer<", "APPROVE", "read it", "a finding"].iter().all(|it| shown.contains(it)), "{shown}");
    }
}
