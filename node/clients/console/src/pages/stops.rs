//! The stops page: who has stopped what, why and when, and what was undone. Other pages use its banner and its cards.
//!
//! Work resumes after two proposals. The reset ends the stop and lowers the grants that it covers. The second proposal
//! returns those grants.

use maud::{Html, html};
use redlatch_client::answer::SourceReply;
use redlatch_client::in_force::InForce;
use redlatch_types::SubjectId;
use redlatch_types::event::StopCause;
use redlatch_types::mandate::NegativeVerb;
use redlatch_types::records::{ActionClass, RedScope};

use super::actions::{self, CommitTitles};
use crate::history::index::{ActionOutcome, ActionRow, HistoryIndex, StopRow};
use crate::html::{Tone, badge, list, plain, quoted, row, scopes, sentence, short_id, spaced, time};
use crate::live::{LiveView, OrganismCondition, waits_for_people};
use crate::page::console_link;
use crate::{ConsoleContext, reopen};

/// How many ended stops are listed.
const ENDED_MAX: usize = 50;
/// How many actions of one stop are listed.
const ACTIONS_MAX: usize = 100;

pub(super) fn parts(context: &ConsoleContext) -> Html {
    let view = context.live();
    let proposal_form = proposal_form(context, &view);
    let history = context.history.read();
    let index = &history.index;
    let ended = Vec::from_iter(index.stops.iter().rev().filter(|it| it.reset.is_some()));
    html! {
        div #live {
            @match view.condition() {
                OrganismCondition::Running | OrganismCondition::Degraded => p.empty { "Nothing is stopped." },
                // Outages of single repositories do not hide a stop.
                OrganismCondition::Unavailable if view.alarms().iter().all(|it| !it.repository.is_empty()) => p.empty { "Nothing is stopped." },
                OrganismCondition::Unknown | OrganismCondition::Unavailable => {
                    (sentinel_and_actuator(&view))
                    p.warning { "The nodes do not answer, so the console cannot tell what else is stopped now." }
                },
                OrganismCondition::Stopped => (progress(&view)),
            }
            (actions::gap_warnings(context, &history))
            @for stop in &view.stops {
                (card(context, &view, index, index.stops.iter().find(|it| it.record == stop.record).unwrap_or(stop)))
            }
        }
        div #way-back { (proposal_form) }
        div #ended {
            @if !ended.is_empty() { h2 { "Ended stops" } }
            @for stop in ended.iter().take(ENDED_MAX) { (card(context, &view, index, stop)) }
            @if ended.len() > ENDED_MAX { p { code { "redlatch red show" } " lists the older ones." } }
        }
    }
}

/// Each stop in one line, and the grants that wait for their return.
pub(super) fn banner(view: &LiveView) -> Html {
    html! {
        @for stop in &view.stops {
            p.alarm {
                a href="/stops" { "Stop " (stop.record.number) } " covers " strong { (sentence(&scopes(&stop.record.scopes))) }
                ". By " (author(view, stop)) @if let Some(at) = ordered_at(view, stop) { ", " (time(at)) } ": " (quoted(&stop.reason))
            }
        }
        @if view.condition() == OrganismCondition::Stopped {
            (progress(view))
        } @else if view.has_stop_outside_journal() {
            (sentinel_and_actuator(view))
        } @else if view.rules.as_ref().is_some_and(|rules| reopen::lowered_grants(rules).next().is_some()) {
            p.warning { "A reset has lowered grants. " a href="/stops" { "See Stops" } " for their return." }
        }
    }
}

/// Shows what nodes, sentinel and actuator report about stops in progress: a stop that is not complete or not in the
/// journal yet, what the actuator blocks, and unfinished rollbacks.
fn progress(view: &LiveView) -> Html {
    let lines = view.status.stops.iter().filter(|line| view.stops.is_empty() || is_pending(line));
    html! {
        @for line in lines { p.alarm { (sentence(line)) } }
        @if view.observed.outbox.is_none() {
            @for it in view.alarms().iter().filter(|it| it.is_open_red()) { p.alarm { (sentence(&it.text)) } }
        }
        (sentinel_and_actuator(view))
        @for line in open_rollbacks(view) { p.alarm { (line) } }
    }
}

/// What the sentinel and the actuator know. They answer while the nodes are down.
fn sentinel_and_actuator(view: &LiveView) -> Html {
    html! {
        @if let Some(SourceReply::Seen(outbox)) = &view.observed.outbox {
            @for red in outbox.open.iter().filter(|it| it.latch.is_none()) {
                p.alarm {
                    "The sentinel has a RED on " (sentence(&red.scope)) " that is not in the journal yet"
                    @if let Some((by, at)) = red.ordered_by.as_ref().zip(red.ordered_at.as_ref()) { ". By " strong { (plain(by)) } ", " (plain(at)) }
                    ": " (quoted(&red.reason))
                }
            }
        }
        @if let Some(SourceReply::Seen(hold)) = &view.observed.hold {
            @for scope in &hold.held { p.alarm { "The actuator blocks " (sentence(scope)) "." } }
        }
    }
}

/// Whether a line of the status is about a stop that the actuator has not completed.
fn is_pending(line: &str) -> bool {
    line.starts_with("latch ") && !line.contains("(terminal)")
}

/// Whether the status lists every stop, and the actuator has completed all of them. A reset must wait until then,
/// because the completion of a stop voids all proposals.
fn are_stops_complete(view: &LiveView, rules: &InForce) -> bool {
    let lines = &view.status.stops;
    let is_listed = |number| lines.iter().any(|line| line.starts_with(&format!("freeze {number} ")));
    rules.stops.iter().all(|it| is_listed(it.number)) && !lines.iter().any(|it| is_pending(it))
}

/// One line for each rollback that is not done.
pub(super) fn open_rollbacks(view: &LiveView) -> impl Iterator<Item = Html> {
    let open = view.status.rollbacks.iter().filter(|it| it.state != "done");
    open.map(|rollback| {
        html! {
            "The rollback on " code { (plain(&rollback.resource)) } " is not done: " (spaced(&rollback.state)) "."
            @if rollback.state == "ordered" { " A git gate with hooks needs " code { "redlatch gate watch" } " for it." }
            @else if rollback.resource.contains(" refs/heads/") {
                " After the reset, run this in a clone: " code { "redlatch land --revert " (plain(&rollback.intent)) }
            }
        }
    })
}

fn orderer<'a>(view: &'a LiveView, stop: &StopRow) -> Option<&'a SubjectId> {
    let mut subjects = view.rules.iter().flat_map(|it| &it.subjects).map(|it| &it.subject_id);
    stop.red.as_ref().and_then(|red| subjects.find(|subject| red.is_ordered_by(subject)))
}

/// When the stop was ordered. The time of its latch is too early after an outage, in which the journal's clock stands
/// still.
fn ordered_at(view: &LiveView, stop: &StopRow) -> Option<u64> {
    orderer(view, stop).and(stop.red.as_ref()).map(|it| it.issued_at).or(stop.at)
}

/// Who has ordered the stop: a person or operator, the root, or the sentinel by itself.
fn author(view: &LiveView, stop: &StopRow) -> Html {
    html! {
        @match (orderer(view, stop), &stop.record.cause) {
            (Some(orderer), _) => strong { (plain(orderer)) },
            (None, StopCause::RootAct { .. }) => "the holder of the root key",
            (None, _) => "the sentinel, which names no person",
        }
    }
}

/// Everything about one stop.
pub(super) fn card(context: &ConsoleContext, view: &LiveView, index: &HistoryIndex, stop: &StopRow) -> Html {
    let mut affected =
        Vec::from_iter(index.actions.iter().rev().filter(|action| action.stop_number == Some(stop.record.number.0)));
    // The actions that the stop has only prevented come last.
    affected.sort_by_key(|action| action.outcome == ActionOutcome::Stopped);
    let listed = Vec::from_iter(affected.iter().copied().take(ACTIONS_MAX).cloned());
    let measures = stop.verbs.iter().map(|verb| match verb {
        NegativeVerb::Freeze => "blocks all that it covers",
        NegativeVerb::FenceEpoch => "voids all unused permissions",
        NegativeVerb::Revoke => "revokes the grants",
        NegativeVerb::AbortPrepare => "aborts what is prepared",
        NegativeVerb::Demote => "lowers the grants",
        NegativeVerb::Rollback => "undoes effects",
    });
    let has_rollback = stop.verbs.contains(&NegativeVerb::Rollback);
    html! {
        article.card.stop {
            h2 { "Stop " (stop.record.number) " " @if stop.reset.is_some() { (badge(Tone::Plain, "ended")) } @else { (badge(Tone::Bad, "in force")) } }
            dl {
                (row("why", html! { (quoted(&stop.reason)) " " span.quiet { "(" (stop.record.cause) ")" } }))
                (row("who", author(view, stop)))
                @if let (Some(at), Some(position)) = (ordered_at(view, stop), stop.position) { (row("when", html! { (time(at)) " · " (actions::receipt(context, position)) })) }
                (row("covers", html! { @for it in &stop.record.scopes { div { (scope(context, it)) } } }))
                @if !stop.verbs.is_empty() { (row("does", html! { (list(measures)) @if !has_rollback { "; it undoes nothing" } })) }
                @if let Some((intent, at)) = stop.reset {
                    (row("reset", html! {
                        (console_link(context, &format!("/intents/{intent}"), time(at)))
                        @if let Some(reset) = index.action(&intent) { ", proposed by " (plain(&reset.proposer)) ": " (quoted(&reset.reason)) }
                    }))
                }
            }
            @if !affected.is_empty() {
                h3 { "What it has undone or prevented" }
                (actions::table(context, &CommitTitles::default(), &listed))
                @if affected.len() > ACTIONS_MAX { p { "The history lists " (affected.len() - ACTIONS_MAX) " more." } }
            }
            @if stop.reset.is_some() { (reverts(&listed, &index.actions)) }
        }
    }
}

/// For each landing whose rollback has failed, the command that reverts it, or the landing that has closed the order.
/// This uses the index of the history, because the nodes list such a rollback only until the reset.
fn reverts(affected: &[ActionRow], all: &[ActionRow]) -> Html {
    let closing =
        |intent| all.iter().find(|action| action.closes == Some(intent) && action.outcome == ActionOutcome::Done);
    let not_undone = affected
        .iter()
        .filter(|action| action.class == ActionClass::Land && action.outcome == ActionOutcome::NotUndone);
    html! {
        @for landing in not_undone {
            p {
                @if let Some(closing) = closing(landing.intent) {
                    "Persons have reverted or kept the work of intent " (short_id(landing.intent)) " with intent " (short_id(closing.intent)) "."
                } @else {
                    "If the branch still has the work of intent " (short_id(landing.intent)) ", run this in a clone: "
                    code { "redlatch land --revert " (landing.intent) }
                }
            }
        }
    }
}

fn scope(context: &ConsoleContext, scope: &RedScope) -> Html {
    match scope {
        RedScope::Everything => html! { "everything" },
        RedScope::Intent(it) => console_link(context, &format!("/intents/{it}"), html! { "intent " (short_id(it)) }),
        RedScope::Mission(it) => html! { "mission " (plain(it)) },
        RedScope::Subject(it) => html! { "all that " strong { (plain(it)) } " does" },
        RedScope::ActionClass(it) => html! { "all actions of the class " code { (it) } },
        RedScope::Repository(it) => html! { "all actions in " strong { (plain(it)) } },
    }
}

/// The form for the next proposal: the reset while a stop is in force, and afterwards the return of the grants. Empty
/// on the shared page.
fn proposal_form(context: &ConsoleContext, view: &LiveView) -> Html {
    let Some(rules) = view.rules.as_ref().filter(|_| !context.is_read_only) else {
        return html! {};
    };
    let lowered = Vec::from_iter(reopen::lowered_grants(rules));
    html! {
        @if !rules.stops.is_empty() {
            form.card data-propose="/stops/reset" {
                h2 { "Reset" }
                p { "A reset ends the stop. The grants that it covers drop to tier A0, where agents cannot act alone. You can then propose their earlier tiers here." }
                @for it in &rules.stops { (choice(it.number, html! { "Stop " (it.number) ": " (sentence(&scopes(&it.scopes))) })) }
                label { "What went wrong, and how was it repaired?" input #cause type="text" required maxlength="500" autocomplete="off"; }
                (submit(context, view, rules, ActionClass::ResetFrozen, "Propose the reset"))
            }
        } @else if !lowered.is_empty() && reopen::last_reset(context).is_ok() {
            form.card data-propose="/stops/restore" {
                h2 { "Return the grants" }
                p { "A reset has lowered these grants. The proposal names the latest reset as its evidence." }
                @if rules.constitution.evidence.is_some() { p { "Tier A3 and above also need " a href="/autonomy" { "cases that meet the rule" } "." } }
                @for it in &lowered { (choice(it.grant_id, html! { strong { (plain(&it.subject_id)) } " back to " (it.tier) ", grant " (short_id(it.grant_id)) })) }
                (submit(context, view, rules, ActionClass::GrantChange, "Propose the return"))
            }
        }
    }
}

fn choice(value: impl ToString, text: Html) -> Html {
    let value = value.to_string();
    html! { label.tick { input id={ "choice-" (value) } type="checkbox" value=(value) checked; span { (text) } } }
}

/// The button, the persons who could approve, and the proposals that wait already.
pub(super) fn submit(
    context: &ConsoleContext,
    view: &LiveView,
    rules: &InForce,
    class: ActionClass,
    text: &str,
) -> Html {
    let required = rules.constitution.human_approvals_required.max(1);
    let command = match class {
        ActionClass::ResetFrozen => "reset --cause TEXT",
        ActionClass::ResolveEffect => "adopt",
        _ => "grant restore",
    };
    html! {
        @for proposal in view.intents.iter().filter(|intent| waits_for_people(intent) && intent.action == class.word()) {
            p.warning { a href={ "/intents/" (hex::encode(&proposal.intent_digest)) } { "A proposal by " (plain(&proposal.proposer)) } " waits already." }
        }
        @if !are_stops_complete(view, rules) {
            p.warning { "A stop is not complete yet. If that lasts, see whether the " a href="/organism" { "actuator" } " runs." }
        } @else if let Some(others) = reopen::other_approvers(view, rules, class) {
            p { button.yes #propose type="submit" { (text) } " " span.quiet { "Then " (required) " of these must approve: " (list(others)) } }
        } @else if reopen::may_propose_as_operator(context, rules) {
            p { button.yes #propose type="submit" { (text) } " " span.quiet { "Your approval is needed too, so the console proposes in its own name." } }
        } @else {
            p.warning { "Too few other persons could approve your proposal. Let an operator run " code { "redlatch propose " (command) } ", and approve that." }
        }
        p #problem role="alert" {}
    }
}

#[cfg(test)]
mod tests {
    use redlatch_kit::{MAIN, World};

    use super::*;

    #[test]
    fn offers_the_revert_only_for_a_landing_that_is_not_undone() {
        let mut world = World::new();
        let intent = world.freeze_landing(MAIN, 0, 1);
        let landing = ActionRow::new(intent, 0, &world.intent(intent), 0);
        let shown = |outcome, of_revert| {
            let revert = ActionRow { outcome: of_revert, closes: Some(intent), ..landing.clone() };
            reverts(&[ActionRow { outcome, ..landing.clone() }], &[revert]).into_string()
        };
        assert!(
            shown(ActionOutcome::NotUndone, ActionOutcome::Open).contains(&format!("redlatch land --revert {intent}"))
        );
        assert!(!shown(ActionOutcome::NotUndone, ActionOutcome::Done).contains("--revert"));
        assert_eq!(shown(ActionOutcome::Undone, ActionOutcome::Open), "");
    }
}
