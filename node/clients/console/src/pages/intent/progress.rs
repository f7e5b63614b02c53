//! The parts of an intent's page that change: its state, the objections, the verifiers, and its steps in the journal.
//! The page fetches a new `IntentPageProgress` for each poll.
//!
//! Verifiers vote on an intent that they decide, and only give advice on a landing that persons decide.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};
use redlatch_client::answer::{EventView, FindingsView, IntentReport};
use redlatch_client::approve::fetch_intent;
use redlatch_client::{Client, Failure, describe};
use redlatch_proto::v1;
use redlatch_terminal::screen;
use redlatch_types::IntentDigest;
use redlatch_types::records::ActionPayload;
use redlatch_types::records::{ActionClass, AuthorityVariant, Intent};

use super::case;
use crate::ConsoleContext;
use crate::decision::UNDECIDED;
use crate::history::index::ActionOutcome;
use crate::html::{Tone, badge, list, plain, quoted, row, sentence, short_id, spaced, time_left};
use crate::live::{awaited, is_approved_landing};
use crate::page::STATUS_LINE_URL;
use crate::pages::actions;

/// The states of an intent that are not final, so that the page keeps polling.
const UNFINISHED_STATES: [&str; 6] = [UNDECIDED, "authorized", "prepared", "committed", "claimed", "being_undone"];
const APPROVE: &str = "APPROVE";
/// The evaluators that do not judge what code does, and what each examines.
const RULE_EVALUATORS: [(&str, &str); 5] = [
    ("git", "paths, sizes and history"),
    ("evidence", "the signed results of checks"),
    ("impact", "which files the change reaches"),
    ("cedar", "the operator's policies"),
    ("request", "that the commit is the requested change"),
];

/// An intent whose proof the console has verified, with the progress of its decision.
pub(super) struct IntentPageProgress<'a> {
    context: &'a ConsoleContext,
    pub(super) intent: Intent,
    report: IntentReport,
    /// The intent's entry in a node's list of live intents, which says who has answered. `None` if no node lists it.
    live: Option<v1::LiveIntent>,
    roster_verifiers: Vec<String>,
    /// The landing that has used this review.
    spent_by: Option<IntentDigest>,
}

/// The vote or the advice of one verifier.
struct VerifierOpinion<'a> {
    verifier: &'a str,
    verdict: VerifierVerdict<'a>,
    findings: &'a [FindingsView],
}

#[derive(Clone, Copy)]
enum VerifierVerdict<'a> {
    Approves,
    Rejects,
    /// The verifier has given no verdict, for this reason.
    Missing(&'a str),
}

impl VerifierVerdict<'_> {
    fn of_word(word: &str) -> Self {
        if word == APPROVE { VerifierVerdict::Approves } else { VerifierVerdict::Rejects }
    }

    fn is_missing(self) -> bool {
        matches!(self, VerifierVerdict::Missing(_))
    }
}

impl<'a> IntentPageProgress<'a> {
    /// # Errors
    /// [`Failure`] if no node answers, or if the intent is unknown or not proven.
    pub(super) async fn fetch(
        context: &'a ConsoleContext,
        client: &Client,
        digest: IntentDigest,
    ) -> Result<IntentPageProgress<'a>, Failure> {
        let intent = fetch_intent(client, digest).await?;
        let mut report = client.intent(digest).await?;
        let listed = client.nodes.all_intents(client.deadline()).await.unwrap_or_default();
        let roster_verifiers = client.rosters().roster().verifiers.iter();
        let spent_by = context.history.read().index.action(&digest).and_then(|it| it.spent_by);
        // No leaf names a spent review until its request ends, so the report cannot tell that the review is spent. The
        // index of the history can.
        if spent_by.is_some() {
            report.state = ActionOutcome::Spent.word().to_owned();
        }
        Ok(IntentPageProgress {
            spent_by,
            context,
            intent,
            report,
            live: listed.into_iter().find(|it| it.intent_digest == digest.0.0),
            roster_verifiers: roster_verifiers.map(|it| it.verifier_id.to_string()).collect(),
        })
    }

    fn is_undecided(&self) -> bool {
        self.report.state == UNDECIDED
    }

    /// Whether persons have approved the change, and the queue does the rest.
    fn is_approved_change(&self) -> bool {
        let has_all_approvals = self.intent.is_review() && self.live.as_ref().is_some_and(is_approved_landing);
        let can_land = self.is_undecided() && self.report.decision.refusal.is_none();
        can_land && (has_all_approvals || self.intent.approved_review().is_some())
    }

    fn waits_for_persons(&self) -> bool {
        let needs_persons = self.intent.required_authority_variant == AuthorityVariant::Human
            && self.intent.approved_review().is_none();
        needs_persons && self.is_undecided() && !self.is_approved_change()
    }

    /// Whether the console's person can answer.
    pub(super) fn can_answer(&self) -> bool {
        self.waits_for_persons() && !self.context.live().is_mine(&self.report.proposer) && !self.is_outside_scopes()
    }

    /// Whether the console's person may not answer because their scopes lack the intent's realm. A person whom the
    /// intent needs as an owner may answer without that scope.
    fn is_outside_scopes(&self) -> bool {
        let view = self.context.live();
        let (Some(rules), Some(person)) = (&view.rules, &view.person) else { return false };
        let is_owner = self.intent.needed_owners().iter().flat_map(|it| &it.persons).any(|it| it.as_str() == person);
        !is_owner && !rules.may_answer_in(person, self.intent.payload.resource().realm())
    }

    /// The address that the page polls: the intent's own while anything on the page may still change, and
    /// afterwards the address that updates only the status line.
    pub(super) fn poll_url(&self, has_concerns: bool) -> String {
        let history = self.context.history.read();
        let action = history.index.action(&self.intent.digest());
        // Keep polling after the decision if the index of the history lags, or if a reviewer has not revealed its
        // verdict yet.
        let has_all_verdicts = action.is_some_and(|action| action.verdicts.values().all(Option::is_some));
        let is_incomplete = !history.is_caught_up || !has_all_verdicts;
        let may_be_spent = self.spent_by.is_none()
            && action.is_some_and(|action| {
                action.is_review && matches!(action.outcome, ActionOutcome::Open | ActionOutcome::Spent)
            });
        if is_incomplete || may_be_spent || UNFINISHED_STATES.contains(&&*self.report.state) {
            format!("/live/intents/{}?concerns={has_concerns}", self.report.intent)
        } else {
            STATUS_LINE_URL.to_owned()
        }
    }

    pub(super) fn state_badge(&self) -> Html {
        html! { span #state { (actions::state_badge(if self.is_approved_change() { "approved" } else { &self.report.state })) } }
    }

    /// All votes and advice, sorted by verifier. While advice is expected, a verifier that has given none gets an
    /// opinion with a missing verdict.
    fn opinions(&self) -> Vec<VerifierOpinion<'_>> {
        let votes = self.report.decision.votes.iter();
        let votes = votes.map(|vote| VerifierOpinion {
            verifier: &vote.verifier,
            verdict: vote.verdict.as_deref().map_or(VerifierVerdict::Missing(&vote.state), VerifierVerdict::of_word),
            findings: &vote.findings,
        });
        let advice = self.report.advice.iter();
        let advice = advice.map(|given| VerifierOpinion {
            verifier: &given.verifier,
            verdict: VerifierVerdict::of_word(&given.verdict),
            findings: &given.findings,
        });
        let mut opinions = Vec::from_iter(votes.chain(advice));
        for verifier in &self.roster_verifiers {
            if self.expects_advice() && opinions.iter().all(|it| it.verifier != verifier) {
                opinions.push(VerifierOpinion {
                    verifier,
                    verdict: VerifierVerdict::Missing("no advice yet"),
                    findings: &[],
                });
            }
        }
        opinions.sort_by_key(|it| it.verifier);
        opinions
    }

    fn expects_advice(&self) -> bool {
        self.waits_for_persons() && self.intent.payload.land().is_some()
    }

    /// The heading "What speaks against it", and the objections of verifiers, sentinel and persons. `has_concerns` says
    /// that the page lists concerns of its own below, which need the heading too.
    pub(super) fn objections(&self, has_concerns: bool) -> Html {
        let opinions = self.opinions();
        let items = self.objection_items(&opinions);
        let has_items = !crate::html::to_text(&items).is_empty();
        let judged = opinions.iter().filter(|it| !it.verdict.is_missing()).count();
        html! {
            div #objections {
                @if has_concerns || has_items { h2 { "What speaks against it" } }
                @else if self.is_undecided() && judged < self.roster_verifiers.len() {
                    p.quiet { @if opinions.is_empty() { "No" } @else { "Not every" } " verifier has judged this so far." }
                }
                @else if self.is_undecided() { p.good { "No check, verifier or person has objected." } }
                @if has_items { ul { (items) } }
            }
        }
    }

    /// One list item for each objection, and for each answer that is missing.
    fn objection_items(&self, opinions: &[VerifierOpinion<'_>]) -> Html {
        let sentinel = &self.report.decision.sentinel;
        let rejecting =
            Vec::from_iter(opinions.iter().filter(|opinion| matches!(opinion.verdict, VerifierVerdict::Rejects)));
        let silent =
            Vec::from_iter(opinions.iter().filter(|opinion| opinion.verdict.is_missing() && self.expects_advice()));
        let history = self.context.history.read();
        let action = history.index.action(&self.intent.digest());
        html! {
            @for group in group_by_findings(rejecting, |finding| finding.verdict != APPROVE) { li { strong { "Rejected by " (list(group.verifiers)) } (group.findings) } }
            @if let Some((by, reason)) = action.and_then(|it| it.error_report.as_ref()) { li { strong { "Marked as wrong by " (plain(by)) } ": " (quoted(reason)) } }
            @if !silent.is_empty() { li { "No advice yet from " (list(silent.iter().map(|it| it.verifier))) "." } }
            @if sentinel.verdict.as_ref().is_some_and(|it| it != "GREEN") { li { "The sentinel, which watches for reasons to stop, objects: " (quoted(&sentinel.reason)) } }
            @for person in self.live.iter().flat_map(|it| &it.decliners) {
                @let decline = action.and_then(|action| action.declines.iter().rfind(|(by, _)| by.as_str() == person));
                li { strong { "Declined by " (plain(person)) } @if let Some((_, reason)) = decline { ": " (quoted(reason)) } }
            }
            @if self.waits_for_persons() && self.live.is_none() { li { "The console could not find out how other persons have answered." } }
            @if self.is_undecided() && self.report.decision.refusal.is_some() { li { (quoted(&self.report.summary)) } }
            @for end in &self.report.earlier { li { "Earlier: " (quoted(end)) } }
        }
    }

    /// All verifiers in one row, and what they have found in a collapsed section.
    pub(super) fn verifiers(&self) -> Html {
        let opinions = self.opinions();
        let decision = &self.report.decision;
        let proof = match (decision.votes.is_empty(), decision.proven) {
            (true, _) => "advice, as a node reports it".to_owned(),
            (false, true) => format!("votes; the decision is signed by {}", list(&decision.signers)),
            (false, false) => "votes, as a node reports them".to_owned(),
        };
        html! {
            div #verifiers {
                @if opinions.is_empty() { span.quiet { "No votes and no advice." } } @else {
                    details #findings {
                        summary {
                            @for opinion in &opinions {
                                @match opinion.verdict {
                                    VerifierVerdict::Approves => (badge(Tone::Good, &format!("{} approves", opinion.verifier))),
                                    VerifierVerdict::Rejects => (badge(Tone::Bad, &format!("{} rejects", opinion.verifier))),
                                    VerifierVerdict::Missing(why) => (badge(Tone::Plain, &format!("{}: {why}", opinion.verifier))),
                                } " "
                            }
                            span.quiet { (proof) } " " span.link { "findings" }
                        }
                        @for group in group_by_findings(opinions.iter().filter(|it| !it.findings.is_empty()), |_| true) { strong { (list(group.verifiers)) } (group.findings) }
                    }
                    @if self.intent.payload.land().is_some() { (examined(&opinions)) }
                }
            }
        }
    }

    /// The reviewers' verdicts, and the form with which a person marks the action as wrong.
    pub(super) fn case(&self) -> Html {
        let view = self.context.live();
        let history = self.context.history.read();
        let intent = &self.intent;
        let rule = view.rules.as_ref().and_then(|it| it.constitution.evidence.as_ref());
        let is_unanswered =
            self.live.as_ref().is_some_and(|listed| listed.approvers.is_empty() && listed.decliners.is_empty());
        // A reviewer can seal a verdict only before any person has answered, and not for a mission's landing.
        let can_seal = self.expects_advice() && is_unanswered && intent.mission_id.is_none();
        let mut expected_reviewers = Vec::new();
        if can_seal
            && let Some(rule) = rule
            && rule.hides_verdicts
            && let Some(land) = intent.payload.land()
        {
            for subject in view.rules.iter().flat_map(|it| &it.subjects) {
                if rule.reviewers.contains(&subject.subject_id) && subject.scopes.contains(&land.resource.repository) {
                    expected_reviewers.push(&subject.subject_id);
                }
            }
        }
        let can_mark = rule.is_some() && intent.action.is_external() && self.report.state == "done";
        html! {
            dl #case {
                @if let Some(action) = history.index.action(&intent.digest()) {
                    (case::verdicts(action, &expected_reviewers, self.is_undecided()))
                    @if can_mark && action.error_report.is_none() { (case::error_form(action, intent.measured_subject())) }
                }
            }
        }
    }

    /// The text in the decision bar: what an approval would do, or what has happened if there is nothing to decide.
    pub(super) fn bar_text(&self) -> Html {
        let intent = &self.intent;
        let report = &self.report;
        let consequence = screen::consequence(&intent.payload, report.executor.as_deref().unwrap_or("the executor"));
        let is_reset = intent.action == ActionClass::ResetFrozen;
        // These summaries repeat what a proposer, a person or a verifier has written, so show them as quotes.
        let is_quoted =
            report.decision.refusal.is_some() || matches!(&*report.state, "withdrawn" | "declined" | "refused");
        let view = self.context.live();
        let mut unresolved = view.status.unresolved.iter();
        let resolved = match &intent.payload {
            ActionPayload::ResolveEffect(resolution) => {
                unresolved.clone().find(|open| open.transaction == resolution.transaction_id.to_string())
            }
            _ => None,
        };
        html! {
            div #prospect data-over[!self.can_answer()] {
                @if let Some(action) = resolved {
                    p { "This records the outcome of " a href={ "/intents/" (action.intent) } { (plain(&action.action)) } "." }
                }
                @if let Some(action) = unresolved.find(|action| action.intent == intent.digest().to_string()) {
                    (crate::pages::unresolved::form(self.context, action))
                } @else if self.waits_for_persons() {
                    p {
                        strong { "If approved: " }
                        @if is_reset { "the stop ends, but the agents that it covers cannot act alone until their grants are restored" }
                        @else if intent.is_review() { "the queue lands this change once, on this head or a later one" }
                        @else { (plain(consequence)) } "."
                    }
                    p.quiet {
                        @if let Some(listed) = &self.live {
                            (listed.approvers.len()) " of " (listed.required) " approved"
                            @if !listed.approvers.is_empty() { " (" (list(&listed.approvers)) ")" } " · "
                            @if !awaited(listed).is_empty() { "waits for " (list(awaited(listed))) " · " }
                        }
                        (time_left(intent.expires_at))
                        @if self.is_outside_scopes() { " · This is outside your scopes, so other persons decide it." }
                        @else if !self.can_answer() { " · You have proposed this, so another person must approve it." }
                    }
                } @else if let Some(landing_digest) = self.spent_by {
                    p { (actions::state_badge(&report.state)) " The " a href={ "/intents/" (landing_digest) } { "landing " (short_id(landing_digest)) } " has used this approval." }
                } @else if self.is_approved_change() {
                    p { (actions::state_badge("approved")) " Persons have approved this change. " a href="/queue" { "The queue" } " shows what it waits for." }
                } @else {
                    p { (actions::state_badge(&report.state)) " " @if is_quoted { (quoted(&report.summary)) } @else { (sentence(&report.summary)) } }
                    p.quiet {
                        @if self.is_undecided() { "Persons do not decide this intent. " } @else { "There is nothing to decide any more. " }
                        a href="/" { "Back to the inbox" }
                    }
                }
            }
        }
    }

    /// The leaves about the intent, each with its receipt.
    pub(super) fn steps(&self) -> Html {
        let decision = &self.report.decision;
        let deciders = list([&decision.approvers, &decision.signers, &decision.clauses].into_iter().flatten());
        html! {
            section #steps {
                h2 { "In the journal" }
                dl {
                    @for step in &self.report.leaves {
                        (row(&step_name(&step.leaf.event_view), html! {
                            @if step.proven { (actions::receipt(self.context, step.leaf.position.0)) } @else { "not proven yet" }
                            @match &step.leaf.event_view {
                                EventView::Frozen { frozen_at: at, .. } | EventView::Committed { committed_at: at, .. } => { " · " (sentence(at)) }
                                EventView::Authorized { .. } => { " · by " (deciders) }
                                EventView::EffectReported { detail, .. } if !detail.is_empty() => { " · " (quoted(detail)) }
                                _ => {}
                            }
                        }))
                    }
                }
                @if !decision.proven { p.quiet { "Until the decision, the advice and the answers are only a node's word." } }
            }
        }
    }
}

/// The name of a step. The first step is called "proposed", because the journal's word `frozen` would read as a stop.
fn step_name(event: &EventView) -> String {
    if matches!(event, EventView::Frozen { .. }) { "proposed".to_owned() } else { spaced(describe::word(event)) }
}

/// What the verifiers have examined. Most evaluators only apply rules, so their approval is not a code review.
fn examined(opinions: &[VerifierOpinion<'_>]) -> Html {
    let mut evaluators: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for opinion in opinions {
        // An evaluator that fails also rejects, so only an approval shows that it has examined something.
        for finding in opinion.findings.iter().filter(|it| it.verdict == APPROVE) {
            evaluators.entry(&finding.evaluator).or_default().insert(opinion.verifier);
        }
    }
    let rule_topic = |name: &str| RULE_EVALUATORS.iter().find(|(known, _)| *known == name).map(|(_, subject)| *subject);
    let has_all_findings = opinions.iter().all(|opinion| opinion.verdict.is_missing() || !opinion.findings.is_empty());
    let is_rejected = opinions.iter().any(|opinion| matches!(opinion.verdict, VerifierVerdict::Rejects));
    let heading = if is_rejected { "Despite the rejection, these parts passed: " } else { "They examined: " };
    html! {
        span.about {
            @for (index, (name, verifiers)) in evaluators.iter().enumerate() {
                @if index == 0 { (heading) } @else { "; " }
                @if let Some(subject) = rule_topic(name) { (subject) }
                @else if *name == "model" { "the change, by a language model" }
                @else { "what the evaluator " code { (plain(name)) } " checks" }
                @if verifiers.len() < opinions.len() { " (" (list(verifiers)) ")" }
                @if index + 1 == evaluators.len() { ". " }
            }
            @if !has_all_findings { "The node does not know what each verifier has examined." }
            @else if !evaluators.is_empty() && evaluators.keys().all(|it| rule_topic(it).is_some()) { "This is not a code review." }
        }
    }
}

struct FindingsGroup<'a> {
    verifiers: Vec<&'a str>,
    findings: Html,
}

/// Groups the verifiers that have exactly the same findings, among those that `is_chosen` accepts.
fn group_by_findings<'a>(
    opinions: impl IntoIterator<Item = &'a VerifierOpinion<'a>>,
    is_chosen: fn(&&FindingsView) -> bool,
) -> Vec<FindingsGroup<'a>> {
    let mut groups: Vec<FindingsGroup<'a>> = Vec::new();
    for opinion in opinions {
        let found = html! {
            @for evaluated in opinion.findings.iter().filter(is_chosen) {
                @for text in &evaluated.sentences { div.finding { (plain(&evaluated.evaluator)) ": " (quoted(text)) } }
            }
        };
        match groups.iter_mut().find(|group| crate::html::to_text(&group.findings) == crate::html::to_text(&found)) {
            Some(group) => group.verifiers.push(opinion.verifier),
            None => groups.push(FindingsGroup { verifiers: vec![opinion.verifier], findings: found }),
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use redlatch_kit::{MAIN, World};
    use redlatch_types::Digest;
    use redlatch_types::records::{ChangeApproval, ReviewedCommits};

    use super::*;

    #[test]
    fn says_what_the_verifiers_have_examined_and_whether_that_is_a_review() {
        let shown = |second: &[&str]| {
            let finding = |name: &&str| FindingsView {
                evaluator: name.to_string(),
                verdict: APPROVE.into(),
                sentences: Vec::new(),
            };
            let findings = [&["git"][..], second].map(|it| Vec::from_iter(it.iter().map(finding)));
            let opinion =
                |verifier, findings| VerifierOpinion { verifier, verdict: VerifierVerdict::Approves, findings };
            examined(&[opinion("v1", &findings[0][..]), opinion("v2", &findings[1][..])]).into_string()
        };
        assert!(shown(&["git"]).contains("They examined: paths, sizes and history. This is not a code review."));
        for (second, part) in
            [(&["git", "model"][..], "language model (v2)"), (&["http"], "http"), (&[], "does not know")]
        {
            let text = shown(second);
            assert!(text.contains(part) && !text.contains("code review"), "{text}");
        }
        let findings = [FindingsView { evaluator: "git".into(), verdict: APPROVE.into(), sentences: Vec::new() }];
        let text =
            examined(&[VerifierOpinion { verifier: "v1", verdict: VerifierVerdict::Rejects, findings: &findings }])
                .into_string();
        assert!(text.contains("Despite the rejection, these parts passed: paths"), "{text}");
    }

    fn undecided(context: &ConsoleContext) -> IntentPageProgress<'_> {
        let report = r#"{
            "intent": "", "state": "undecided", "summary": "", "action": "land", "resource": "", "change": "",
            "proposer": "agent", "executor": null, "missing": [], "next": null, "leaves": [], "earlier": [],
            "checks": [],
            "decision": {
                "decided_by": "HUMAN", "proven": false, "sentinel": { "verdict": null, "reason": "" }, "votes": [],
                "signers": [], "approvers": [], "clauses": [], "refusal": null, "notes": []
            },
            "advice": [
                { "verifier": "v1", "failure_domain": "east", "verdict": "APPROVE", "findings": [] },
                { "verifier": "v2", "failure_domain": "west", "verdict": "REJECT", "findings": [
                    { "evaluator": "git", "verdict": "REJECT", "sentences": ["<b>a key</b>\u202e"] }
                ] }
            ]
        }"#;
        let mut world = World::new();
        let digest = world.freeze_landing(MAIN, 0, 7);
        IntentPageProgress {
            context,
            intent: Intent { required_authority_variant: AuthorityVariant::Human, ..world.intent(digest) },
            report: serde_json::from_str(report).expect("a report"),
            live: Some(v1::LiveIntent::default()),
            spent_by: None,
            roster_verifiers: ["v1", "v2", "v3"].map(str::to_owned).into(),
        }
    }

    #[test]
    fn a_review_asks_until_it_is_approved_and_its_landing_never_asks() {
        let context = crate::tests::context(false, Default::default());
        let mut progress = undecided(&context);
        progress.intent.change = Some(Box::new(ChangeApproval::Review { change_digest: Digest::ZERO, previous: None }));
        assert!(progress.can_answer() && progress.bar_text().into_string().contains("or a later one"));
        progress.live =
            Some(v1::LiveIntent { action: "land".into(), approvers: vec!["bob".into()], ..Default::default() });
        assert!(!progress.can_answer() && progress.state_badge().into_string().contains("approved"));
        let review = ReviewedCommits {
            intent_digest: progress.intent.digest(),
            land: progress.intent.payload.land().unwrap().clone(),
        };
        progress.intent.change = Some(Box::new(ChangeApproval::Approved { change_digest: Digest::ZERO, review }));
        progress.live = None;
        assert!(!progress.can_answer() && !progress.objections(false).into_string().contains("No advice"));
    }

    #[test]
    fn offers_no_answer_to_a_person_without_the_scope() {
        let mut view = crate::live::tests::running();
        view.person = Some("deputy".to_owned());
        view.rules = redlatch_client::in_force::InForce::of_genesis(redlatch_kit::genesis_of_init()).map(Into::into);
        let context = crate::tests::context(false, view);
        let progress = undecided(&context);
        assert!(!progress.can_answer() && progress.bar_text().into_string().contains("outside your scopes"));
    }

    #[test]
    fn a_dissent_is_open_and_silence_is_no_approval() {
        let context = crate::tests::context(false, Default::default());
        let mut progress = undecided(&context);
        let shown = progress.objections(false).into_string();
        for part in ["Rejected by v2", r"&lt;b&gt;a key&lt;/b&gt;\u{202e}</q>", "No advice yet from v3."] {
            assert!(shown.contains(part) && !shown.contains("<details"), "no {part:?} in {shown}");
        }
        assert!(progress.verifiers().into_string().contains("advice, as a node reports it"));
        progress.report.advice.truncate(1);
        progress.roster_verifiers.truncate(1);
        assert!(progress.objections(false).into_string().contains("has objected"));
        assert!(!progress.objections(true).into_string().contains("has objected"));
    }
}
